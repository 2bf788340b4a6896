//! XEP-0115 Entity Capabilities, version 1.6.0, of a user's own clients: the nodes in which each is interested. A
//! client names them by features that end in `+notify` (XEP-0060 9.2).
//!
//! A client is asked once for the meaning of its hash. If the response matches the hash (5.4), it counts for all
//! clients with that hash, else only for this one. Not here: hashes other than SHA-1, which are never shared.
//!
//! Until a client has responded, its earlier interests apply, and other notifications are parked. Then it gets those that
//! it wants, and the last items of the nodes that it has added. XEP-0163 4.3.4 asks for these only with the first
//! presence. Other servers also send them later, and clients that load their modules one by one rely on it.

use super::PepView;
use crate::user::Resource;
use std::collections::BTreeSet;
use stentor_entity_core::hosts::NotifyInterests;
use stentor_entity_core::node_model::event;
use stentor_entity_core::stanza::xep_0115_caps::{DiscoForm, DiscoIdentity, DiscoInfo, verification_string};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, Stanza, ns};

/// Bytes of the interests of one client, and the overhead of each besides its name. This is room for about 250 nodes.
const INTERESTS_BYTES_MAX: usize = 16 * 1024;
const INTEREST_BYTES: usize = 32;
/// Notifications that are parked until a client responds, and their bytes. If there are more, the largest is dropped, and
/// the client gets the last items of all its nodes after its response.
const PARKED_MAX: usize = 256;
const PARKED_BYTES_MAX: usize = 256 * 1024;

/// The known capabilities of a client.
#[derive(Debug, Default)]
pub(super) struct ClientCapabilities {
    /// The hash in the client's presence.
    hash: Box<str>,
    /// True if the hash is SHA-1, so that a response can be checked against it.
    is_verifiable: bool,
    /// Its interests. While a request is pending, these are its earlier ones, if they were known.
    interests: Option<NotifyInterests>,
    request: Option<Box<PendingCapsRequest>>,
}

/// A pending request to a client.
#[derive(Debug, Default)]
struct PendingCapsRequest {
    id: Box<str>,
    /// Notifications that the client may turn out to want, with the names of their nodes.
    parked: Vec<(Box<str>, Stanza)>,
    has_overflowed: bool,
}

impl ClientCapabilities {
    /// True if the client has not responded yet.
    pub(super) fn is_request_pending(&self) -> bool {
        self.request.is_some()
    }

    /// Parks a notification that the client did not get, if it has not responded yet.
    pub(super) fn park(&mut self, node: &str, stanza: &Stanza) {
        let Some(request) = &mut self.request else { return };
        request.parked.push((node.into(), stanza.clone()));
        let sizes = request.parked.iter().map(|(_, stanza)| stanza.size());
        if (sizes.len() > PARKED_MAX || sizes.clone().sum::<usize>() > PARKED_BYTES_MAX)
            && let Some((largest, _)) = sizes.enumerate().rev().max_by_key(|(_, size)| *size)
        {
            request.parked.remove(largest);
            request.has_overflowed = true;
        }
    }
}

/// The known capabilities of a client, if any.
pub(super) fn capabilities(client: &Resource) -> Option<&ClientCapabilities> {
    client.listener_data.states.get()
}

impl PepView<'_> {
    pub(super) fn capabilities(&mut self, index: usize) -> Option<&mut ClientCapabilities> {
        self.client_data(index)?.states.get_mut()
    }

    /// Finds out in which nodes the client at `index` is interested, if its presence has a hash that was not seen
    /// before.
    pub(super) fn discover_interests(&mut self, index: usize) -> Option<()> {
        let resource = self.clients().get(index)?;
        let caps = resource.presence.as_ref().and_then(|presence| presence.stanza.child("c", ns::CAPS));
        let Some((hash, node)) =
            caps.as_ref().and_then(|c| Some((c.attribute("ver")?, c.attribute("node")?)))
        else {
            let listener_data = self.client_data(index)?;
            listener_data.is_greeted = false;
            listener_data.states.remove::<ClientCapabilities>();
            return None;
        };
        if let Some(same) = capabilities(resource).filter(|known| *known.hash == *hash) {
            // The client may have been unavailable meanwhile.
            if same.is_request_pending() || resource.listener_data.is_greeted {
                return None;
            }
            let interests = same.interests.clone()?;
            return self.set_interests(index, interests);
        }
        let client = resource.jid.to_jid();
        let is_verifiable = caps.as_ref().and_then(|c| c.attribute("hash")) == Some("sha-1");
        let capabilities: &mut ClientCapabilities = self.client_data(index)?.states.entry();
        capabilities.hash = hash.into();
        capabilities.is_verifiable = is_verifiable;
        let cached = self.hosts().caps_cache.get(hash);
        if is_verifiable && let Some(known) = cached {
            return self.set_interests(index, known);
        }
        let id = self.next_iq_id(index)?;
        // 6.2, example 5.
        let query = ElementBuilder::new("query", ns::DISCO_INFO).attr("node", format!("{node}#{hash}"));
        let request = Stanza::iq(IqType::Get, &id).with(&query.build()).with_from(self.jid()).with_to(client);
        self.deliver(index, &request);
        self.capabilities(index)?.request.get_or_insert_default().id = id.into();
        Some(())
    }

    /// Sets the interests of a client, and sends it the notifications that it has missed.
    fn set_interests(&mut self, index: usize, interests: NotifyInterests) -> Option<()> {
        let capabilities = self.capabilities(index)?;
        let before = capabilities.interests.replace(interests.clone());
        let PendingCapsRequest { parked, has_overflowed, .. } =
            *capabilities.request.take().unwrap_or_default();
        let client = self.clients().get(index).filter(|resource| resource.presence.is_some())?.jid.to_jid();
        let is_initial = !std::mem::replace(&mut self.client_data(index)?.is_greeted, true);
        let needs_all = is_initial || has_overflowed;
        let mut delivered = Vec::new();
        for (node, mut stanza) in parked.into_iter().filter(|(node, _)| wants(&interests, node)) {
            stanza.set_to(Some(client.clone()));
            self.deliver(index, &stanza);
            let has_item =
                stanza.child("event", ns::PUBSUB_EVENT).is_some_and(|event| event::has_item(&event));
            if has_item && !has_overflowed {
                delivered.extend(stanza.from().map(|from| (from.to_bare(), node)));
            }
        }
        // Without earlier interests, the client has got its last items from the previous user.
        let is_new = |node: &&str| needs_all || before.as_ref().is_some_and(|before| !wants(before, node));
        let added: Vec<&str> = interests.iter().map(AsRef::as_ref).filter(is_new).collect();
        self.request_all_last_items(&client, &added, &delivered, is_initial);
        Some(())
    }

    /// Handles a client's response to a request of the server.
    pub(super) fn on_caps_response(&mut self, index: usize, response: &Stanza) -> Option<()> {
        let resource = self.clients().get(index)?;
        let known = capabilities(resource).filter(|known| {
            known.request.as_ref().is_some_and(|request| response.id() == Some(&request.id))
        })?;
        let is_result = response.iq_type() == IqType::Result;
        let info = if is_result { response.child("query", ns::DISCO_INFO) } else { None };
        let (interests, is_complete) =
            info.as_ref().map_or((NotifyInterests::default(), true), parse_interests);
        if !is_complete {
            let text = format!(
                "The client {} requests notifications for too many nodes. Only the first {INTERESTS_BYTES_MAX} bytes \
                 of node names are used.",
                resource.jid
            );
            self.notify_limit(&text);
        } else if known.is_verifiable && info.as_ref().and_then(caps_hash).as_deref() == Some(&known.hash) {
            self.hosts().caps_cache.put(&known.hash, interests.clone());
        }
        self.set_interests(index, interests)
    }

    /// The nodes in which the client is interested, if they are known. Requests them if this user entity has not done
    /// so since it was loaded.
    pub(super) fn interests(&mut self, index: usize) -> Option<NotifyInterests> {
        if self.capabilities(index).is_none() {
            self.discover_interests(index);
        }
        self.capabilities(index)?.interests.clone()
    }
}

/// True if the node is among these interests.
pub(super) fn wants(interests: &NotifyInterests, node: &str) -> bool {
    interests.binary_search_by(|interest| (**interest).cmp(node)).is_ok()
}

/// The nodes with a feature that ends in `+notify`, and whether there was room for all of them.
pub(super) fn parse_interests(info: &Element) -> (NotifyInterests, bool) {
    let features = info.children().filter(|child| child.is("feature", ns::DISCO_INFO));
    let nodes = features.filter_map(|feature| feature.attribute("var")?.strip_suffix("+notify"));
    let mut bytes = 0;
    let fits = |node: &&str| {
        bytes += node.len() + INTEREST_BYTES;
        bytes <= INTERESTS_BYTES_MAX
    };
    let nodes: BTreeSet<&str> = nodes.filter(|node| !node.is_empty()).take_while(fits).collect();
    (nodes.into_iter().map(Into::into).collect(), bytes <= INTERESTS_BYTES_MAX)
}

/// The hash of a response; `None` if the response is ill-formed (5.4, 3).
pub(super) fn caps_hash(info: &Element) -> Option<String> {
    let mut read = DiscoInfo::default();
    let texts: Vec<_> =
        info.children().filter(|child| child.is("x", ns::DATA_FORMS)).map(parse_caps_form).collect();
    for child in info.children() {
        let attribute = |name| child.attribute(name).unwrap_or_default();
        match child.name() {
            "identity" => {
                let lang = child.attribute_in(ns::XML, "lang").unwrap_or_default();
                let category = attribute("category");
                let kind = attribute("type");
                let name = attribute("name");
                let identity = DiscoIdentity { category, kind, lang, name };
                if read.identities.contains(&identity) {
                    return None;
                }
                read.identities.push(identity);
            }
            "feature" if !read.features.insert(attribute("var")) => return None,
            _ => {}
        }
    }
    for (form_type, fields) in texts.iter().flatten() {
        if read.forms.iter().any(|form| form.form_type == form_type) {
            return None;
        }
        let fields =
            fields.iter().map(|(name, values)| (name.as_str(), values.iter().map(String::as_str).collect()));
        read.forms.push(DiscoForm { form_type, fields: fields.collect() });
    }
    Some(verification_string(read))
}

type CapsForm = (String, Vec<(String, Vec<String>)>);

/// The `FORM_TYPE` of a form, and its other fields. `None` if the form has no hidden `FORM_TYPE`. A form without one
/// is ignored (5.4, 3.6).
fn parse_caps_form(form: ElementRef<'_>) -> Option<CapsForm> {
    let values = |field: ElementRef<'_>| {
        field.children().filter(|value| value.name() == "value").map(ElementRef::text).collect()
    };
    let fields = || form.children().filter(|field| field.name() == "field");
    let is_form_type = |field: &ElementRef<'_>| field.attribute("var") == Some("FORM_TYPE");
    let form_type =
        fields().find(|field| is_form_type(field) && field.attribute("type") == Some("hidden"))?;
    let form_type = Vec::into_iter(values(form_type)).next()?;
    let others = fields().filter(|field| !is_form_type(field));
    let others = others.map(|field| (field.attribute("var").unwrap_or_default().to_owned(), values(field)));
    Some((form_type, others.collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const INFO: &str = "<query xmlns='http://jabber.org/protocol/disco#info'>\
        <identity xml:lang='en' category='client' name='Psi 0.11' type='pc'/>\
        <identity xml:lang='el' category='client' name='Ψ 0.11' type='pc'/>\
        <feature var='http://jabber.org/protocol/caps'/>\
        <feature var='http://jabber.org/protocol/disco#info'/>\
        <feature var='http://jabber.org/protocol/disco#items'/>\
        <feature var='http://jabber.org/protocol/muc'/>\
        <x xmlns='jabber:x:data' type='result'>\
        <field var='FORM_TYPE' type='hidden'><value>urn:xmpp:dataforms:softwareinfo</value></field>\
        <field var='ip_version' type='text-multi'><value>ipv4</value><value>ipv6</value></field>\
        <field var='os'><value>Mac</value></field><field var='os_version'><value>10.5.1</value></field>\
        <field var='software'><value>Psi</value></field>\
        <field var='software_version'><value>0.11</value></field></x></query>";

    /// 5.3 and 5.4.
    #[test]
    fn capabilities_hash_matches_the_specification() {
        let hash = |xml: &str| caps_hash(&Element::parse(xml, "").unwrap());
        assert_eq!(hash(INFO).as_deref(), Some("q07IKJEyjvHSyhy//CH0CxmKi8w="));
        let twice = INFO.replace("<x ", "<feature var='http://jabber.org/protocol/muc'/><x ");
        assert_eq!(hash(&twice), None);
    }
}
