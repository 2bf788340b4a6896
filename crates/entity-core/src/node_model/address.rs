//! Addresses of nodes at a publish-subscribe service. People name a node in their requests (XEP-0060 4.6.2). The
//! entity of the node has an address that is made from this name: `princely_musings@pubsub.example`.

use super::action_element;
use crate::stanza::xep_0004_forms::SubmittedForm;
use std::fmt::Write as _;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaKind, ns};

/// Starts an escaped byte. Two hexadecimal digits follow.
const ESCAPE: char = '=';
/// Separates a node from the number of its relay. No node's address has it.
const RELAY_SEPARATOR: char = '+';

/// The address of a node. `None` if the name is empty, or too long for an address.
pub fn node_address(service: &BareJid, name: &str) -> Option<BareJid> {
    let mut local = String::with_capacity(name.len());
    for byte in name.bytes() {
        match byte {
            b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' => local.push(char::from(byte)),
            _ => write!(local, "{ESCAPE}{byte:02x}").ok()?,
        }
    }
    if local.is_empty() { None } else { BareJid::new(Some(&local), service.domain()).ok() }
}

/// The name of the node with this address. `None` if [`node_address`] does not make such an address.
pub fn node_name(address: &BareJid) -> Option<Box<str>> {
    let local = address.local().filter(|local| local.is_ascii())?;
    unescape(local).map(Into::into)
}

/// The address of a node's relay. `None` if it would be too long.
pub fn relay_address(node: &BareJid, number: u16) -> Option<BareJid> {
    BareJid::new(Some(&format!("{}{RELAY_SEPARATOR}{number:03}", node.local()?)), node.domain()).ok()
}

/// The node of the relay with this address. `None` for other addresses.
pub fn node_of_relay(address: &BareJid) -> Option<BareJid> {
    BareJid::new(Some(address.local()?.split_once(RELAY_SEPARATOR)?.0), address.domain()).ok()
}

/// The number of the relay with this address. `None` for other addresses.
pub fn relay_number(address: &BareJid) -> Option<u16> {
    address.local()?.split_once(RELAY_SEPARATOR)?.1.parse().ok()
}

/// Replaces [`ESCAPE`] and two hexadecimal digits by the byte that they stand for. `None` if the digits are missing, or the
/// result is not UTF-8.
fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split(ESCAPE);
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend_from_slice(rest.as_bytes());
    }
    String::from_utf8(bytes).ok()
}

/// The name of the node that the payload of a request is about.
pub fn named_node(payload: &Element) -> Option<&str> {
    match payload.namespace() {
        ns::PUBSUB | ns::PUBSUB_OWNER => action_element(payload)?.attribute("node"),
        ns::DISCO_INFO | ns::DISCO_ITEMS => payload.attribute("node").filter(|name| !is_command(name)),
        _ => None,
    }
}

/// The node that handles a stanza to the service. `None` if the stanza names no possible node. Requests to create a
/// node are handled by the service.
pub(crate) fn target_node(service: &BareJid, stanza: &Stanza) -> Option<BareJid> {
    match (stanza.kind(), stanza.iq_type()) {
        (StanzaKind::Iq, IqType::Get | IqType::Set) => {
            let payload = stanza.payload()?;
            if action_element(&payload).is_some_and(|verb| verb.name() == "create") {
                return None;
            }
            node_address(service, named_node(&payload)?)
        }
        // 8.6: an owner's response to a request for a subscription.
        (StanzaKind::Message, _) => {
            let form = SubmittedForm::parse(stanza.child("x", ns::DATA_FORMS)?.root())?;
            node_address(service, form.value("pubsub#node")?)
        }
        _ => None,
    }
}

/// The node of the command that lists pending subscriptions.
pub const GET_PENDING: &str = "http://jabber.org/protocol/pubsub#get-pending";

/// True if this name in a service discovery request means the service's commands, and not a node.
pub fn is_command(name: &str) -> bool {
    matches!(name, ns::COMMANDS | GET_PENDING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_name_has_its_own_address() {
        let service = BareJid::parse("pubsub.example").unwrap();
        let names = ["princely_musings", "Princely Musings", "http://a.example/x?y=1&z", "grüße", "=41", "A"];
        let addresses: Vec<_> = names.iter().map(|name| node_address(&service, name).unwrap()).collect();
        for (index, (name, address)) in names.iter().zip(&addresses).enumerate() {
            assert_eq!(node_name(address).as_deref(), Some(*name), "{address}");
            assert!(!addresses[..index].contains(address), "{address} is there twice");
            assert_eq!(BareJid::parse(address.as_str()).as_ref(), Ok(address));
        }
        assert_eq!(addresses[0].as_str(), "princely_musings@pubsub.example");
        assert_eq!((node_address(&service, ""), node_address(&service, &"ü".repeat(400))), (None, None));
    }
}
