//! The XML that the devices send. Addresses must be escaped by the caller.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use sha1::{Digest, Sha1};

use super::profile::{AVATAR_BYTES, TEXT_BYTES};
use crate::component::sha1_hex;
use crate::link::DISCO_INFO;
use crate::random::SplitMix64;

/// The clients' features, in the order in which they are hashed (XEP-0115 5.1).
const FEATURES: [&str; 5] = [
    "http://jabber.org/protocol/caps",
    DISCO_INFO,
    "urn:xmpp:avatar:metadata+notify",
    "urn:xmpp:chat-markers:0",
    "urn:xmpp:receipts",
];
/// The size of a message key that is encrypted for one device in an established OMEMO session.
const KEY_BYTES: usize = 98;
const IV_BYTES: usize = 12;
const PAGE_MESSAGES: u32 = 50;
const STORE_HINT: &str = "<store xmlns='urn:xmpp:hints'/>";

pub(super) const ENABLE_CARBONS: &str = "<enable xmlns='urn:xmpp:carbons:2'/>";
pub(super) const CONFIGURE_ROOM: &str = "<query xmlns='http://jabber.org/protocol/muc#owner'>\
    <x xmlns='jabber:x:data' type='submit'>\
    <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
    <field var='muc#roomconfig_persistentroom'><value>1</value></field></x></query>";

/// The identity and the features of a client (XEP-0030).
pub(super) fn disco_info() -> String {
    let features = FEATURES.map(|feature| format!("<feature var='{feature}'/>")).concat();
    format!("<identity category='client' type='phone' name='stentor-load'/>{features}")
}

/// Available presence with the client's capabilities (XEP-0115), for which the server notifies it of avatars.
pub(super) fn presence(is_away: bool) -> String {
    let hash = Sha1::digest(format!("client/phone//stentor-load<{}<", FEATURES.join("<")));
    let version = BASE64.encode(hash);
    let show = if is_away { "<show>away</show>" } else { "" };
    format!(
        "<presence>{show}<c xmlns='http://jabber.org/protocol/caps' hash='sha-1' \
         node='https://example.org/stentor-load' ver='{version}'/></presence>"
    )
}

pub(super) fn join(room: &str, nick: &str) -> String {
    format!(
        "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x>\
         </presence>"
    )
}

/// A random ID in the form of a UUID, as most clients make them.
pub(super) fn random_id(rng: &mut SplitMix64) -> String {
    let [a, b, c, d, e] = [32_u32, 16, 16, 16, 48].map(|bits| rng.within(0..1_u64 << bits));
    format!("{a:08x}-{b:04x}-{c:04x}-{d:04x}-{e:012x}")
}

/// A message with the form and size of OMEMO 0.3 (XEP-0384). Its keys and its payload are random bytes.
pub(super) struct EncryptedMessage {
    pub(super) id: String,
    pub(super) payload: String,
    pub(super) stanza: String,
}

impl EncryptedMessage {
    /// `kind` is `chat` or `groupchat`. The message has a key for each of `devices` devices.
    pub(super) fn new(rng: &mut SplitMix64, kind: &str, to: &str, devices: u32) -> Self {
        let id = random_id(rng);
        let payload = BASE64.encode(rng.bytes(TEXT_BYTES));
        let iv = BASE64.encode(rng.bytes(IV_BYTES));
        let keys: Vec<String> = (1..=devices)
            .map(|device| {
                format!("<key rid='{}'>{}</key>", 1_000_000_000 + device, BASE64.encode(rng.bytes(KEY_BYTES)))
            })
            .collect();
        let keys = keys.concat();
        let request = if kind == "chat" { "<request xmlns='urn:xmpp:receipts'/>" } else { "" };
        let stanza = format!(
            "<message type='{kind}' to='{to}' id='{id}'><encrypted xmlns='eu.siacs.conversations.axolotl'>\
             <header sid='1000000000'>{keys}<iv>{iv}</iv></header><payload>{payload}</payload></encrypted>\
             <body>This message is encrypted with OMEMO, which your client does not support.</body>\
             <encryption xmlns='urn:xmpp:eme:0' name='OMEMO' namespace='eu.siacs.conversations.axolotl'/>\
             {request}<markable xmlns='urn:xmpp:chat-markers:0'/>\
             <origin-id xmlns='urn:xmpp:sid:0' id='{id}'/>{STORE_HINT}</message>"
        );
        Self { id, payload, stanza }
    }
}

/// A delivery receipt (XEP-0184) for the message with the ID `of`.
pub(super) fn receipt(rng: &mut SplitMix64, to: &str, of: &str) -> String {
    bodiless_message(rng, to, &format!("<received xmlns='urn:xmpp:receipts' id='{of}'/>"))
}

/// A read marker (XEP-0333) for all messages up to the one with the ID `of`.
pub(super) fn read_marker(rng: &mut SplitMix64, to: &str, of: &str) -> String {
    bodiless_message(rng, to, &format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{of}'/>"))
}

fn bodiless_message(rng: &mut SplitMix64, to: &str, child: &str) -> String {
    format!("<message type='chat' to='{to}' id='{}'>{child}{STORE_HINT}</message>", random_id(rng))
}

/// The query for a page of an archive (XEP-0313). `position` is an element of XEP-0059, or empty for the first page.
pub(super) fn archive_query(position: &str) -> String {
    format!(
        "<query xmlns='urn:xmpp:mam:2' queryid='catch-up'><set xmlns='http://jabber.org/protocol/rsm'>\
         <max>{PAGE_MESSAGES}</max>{position}</set></query>"
    )
}

/// An avatar (XEP-0084) of random bytes.
pub(super) struct Avatar {
    pub(super) id: String,
    /// The payloads of the two requests that publish it.
    pub(super) requests: [String; 2],
}

impl Avatar {
    pub(super) fn new(rng: &mut SplitMix64) -> Self {
        let image = rng.bytes(AVATAR_BYTES);
        let id = sha1_hex(&image);
        let info = format!("<info id='{id}' bytes='{AVATAR_BYTES}' type='image/png'/>");
        let requests = [("data", BASE64.encode(image)), ("metadata", info)].map(|(name, content)| {
            format!(
                "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:avatar:{name}'>\
                 <item id='{id}'><{name} xmlns='urn:xmpp:avatar:{name}'>{content}</{name}></item></publish></pubsub>"
            )
        });
        Self { id, requests }
    }
}

/// The request for the image of a contact's avatar.
pub(super) fn fetch_avatar(contact: &str, id: &str) -> String {
    format!(
        "<iq type='get' id='avatar' to='{contact}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <items node='urn:xmpp:avatar:data'><item id='{id}'/></items></pubsub></iq>"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::element;

    #[test]
    fn features_are_in_the_order_of_their_hash() {
        assert!(FEATURES.is_sorted());
    }

    #[test]
    fn message_has_its_id_its_payload_and_a_key_for_each_device() {
        let message = EncryptedMessage::new(&mut SplitMix64::new(1, 0), "chat", "a@example.org", 3);
        let stanza = &message.stanza;
        assert_eq!(element::descendant_attribute(stanza, "origin-id", "id"), Some(message.id.as_str()));
        assert_eq!(element::text(stanza, "payload"), Some(message.payload.as_str()));
        assert_eq!(element::texts(stanza, "key").count(), 3);
    }
}
