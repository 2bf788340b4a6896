//! Archived messages in the form of `compress_xml`. The format has no specification. Its codes are those that ejabberd
//! 23.01 and 26.07 write, and the trial `migration` compares each of them with a real ejabberd.
//!
//! A message is the byte 1 and an element. An element is its code, its attributes, the byte 2, its children, and the
//! byte 4. Frequent elements and attributes have codes of their own, and the others spell their names.

use crate::limits::DEPTH_MAX;
use crate::xml::{CLIENT, DELAY, STANZA_IDS, push_attribute, push_name};
use AttributeValue::{Fixed, Owner, OwnerAnd, Peer, PeerAnd, Spelled};
use stentor_xml::escape_text;

const VERSION: u8 = 1;

// The codes among children.
const TEXT: u8 = 1;
const ELEMENT_IN_SAME_NAMESPACE: u8 = 2;
const ELEMENT_IN_OTHER_NAMESPACE: u8 = 3;
const END_OF_CHILDREN: u8 = 4;
const OMEMO_FALLBACK: u8 = 9;

// The codes among attributes. Those of an element's frequent attributes follow, in the order of its list.
const ATTRIBUTE: u8 = 1;
const END_OF_ATTRIBUTES: u8 = 2;
const FIRST_FREQUENT_ATTRIBUTE: u8 = 3;

/// A length is stored modulo this number.
const LENGTH_MODULUS: usize = 1 << 16;

/// The body that [`OMEMO_FALLBACK`] stands for.
const OMEMO_FALLBACK_TEXT: &str = "I sent you an OMEMO encrypted message but your client doesn’t seem to support \
                                   that. Find more information on https://conversations.im/omemo";

/// Where the value of a frequent attribute comes from.
#[derive(Clone, Copy)]
enum AttributeValue {
    Fixed(&'static str),
    /// The string that follows.
    Spelled,
    /// The address of the archive.
    Owner,
    /// The address in the column `peer`.
    Peer,
    /// That address, and then the string that follows.
    OwnerAnd,
    PeerAnd,
}

type FrequentAttributes = &'static [(&'static str, AttributeValue)];

const AXOLOTL: &str = "eu.siacs.conversations.axolotl";
const ADDRESSES: &str = "http://jabber.org/protocol/address";
const CHAT_STATES: &str = "http://jabber.org/protocol/chatstates";
const EVENTS: &str = "http://jabber.org/protocol/pubsub#event";
const MARKERS: &str = "urn:xmpp:chat-markers:0";
const MUC_USER: &str = "http://jabber.org/protocol/muc#user";
const RECEIPTS: &str = "urn:xmpp:receipts";

const ID: FrequentAttributes = &[("id", Spelled)];
const BY_AND_ID: FrequentAttributes = &[("by", Spelled), ("id", Spelled)];
const OF_MESSAGE: FrequentAttributes = &[
    ("from", Peer),
    ("from", OwnerAnd),
    ("from", Spelled),
    ("id", Spelled),
    ("to", Owner),
    ("to", Peer),
    ("to", OwnerAnd),
    ("to", Spelled),
    ("type", Fixed("chat")),
    ("type", Fixed("groupchat")),
    ("type", Fixed("normal")),
    ("type", Spelled),
    ("xml:lang", Fixed("en")),
    ("xml:lang", Spelled),
];
const OF_ENCRYPTION: FrequentAttributes =
    &[("name", Fixed("OMEMO")), ("name", Spelled), ("namespace", Fixed(AXOLOTL)), ("namespace", Spelled)];
const OF_ADDRESS: FrequentAttributes =
    &[("jid", OwnerAnd), ("jid", Spelled), ("type", Fixed("ofrom")), ("type", Spelled)];
const OF_DISPLAYED: FrequentAttributes =
    &[("id", Spelled), ("sender", OwnerAnd), ("sender", PeerAnd), ("sender", Spelled)];

/// The code, the namespace, the name and the frequent attributes of each frequent element.
const FREQUENT_ELEMENTS: &[(u8, &str, &str, FrequentAttributes)] = &[
    (5, AXOLOTL, "key", &[("prekey", Fixed("true")), ("prekey", Spelled), ("rid", Spelled)]),
    (6, CLIENT, "message", OF_MESSAGE),
    (7, "urn:xmpp:hints", "store", &[]),
    (8, CLIENT, "body", &[]),
    (10, STANZA_IDS, "origin-id", ID),
    (11, MARKERS, "markable", &[]),
    (12, AXOLOTL, "encrypted", &[]),
    (13, AXOLOTL, "header", &[("sid", Spelled)]),
    (14, AXOLOTL, "iv", &[]),
    (15, AXOLOTL, "payload", &[]),
    (16, "urn:xmpp:eme:0", "encryption", OF_ENCRYPTION),
    (17, DELAY, "delay", &[("from", Owner), ("from", Spelled), ("stamp", Spelled)]),
    (18, ADDRESSES, "address", OF_ADDRESS),
    (19, ADDRESSES, "addresses", &[]),
    (20, MARKERS, "displayed", OF_DISPLAYED),
    (21, "urn:xmpp:mam:tmp", "archived", BY_AND_ID),
    (22, STANZA_IDS, "stanza-id", BY_AND_ID),
    (23, RECEIPTS, "request", &[]),
    (24, MARKERS, "received", ID),
    (25, RECEIPTS, "received", ID),
    (26, CHAT_STATES, "active", &[]),
    (27, MUC_USER, "invite", &[("from", OwnerAnd), ("from", Spelled)]),
    (28, MUC_USER, "reason", &[]),
    (29, MUC_USER, "x", &[]),
    (30, "jabber:x:conference", "x", &[("jid", Peer), ("jid", Spelled)]),
    (31, CLIENT, "subject", &[]),
    (32, CLIENT, "thread", &[]),
    (33, EVENTS, "event", &[]),
    (34, EVENTS, "item", ID),
    (35, EVENTS, "items", &[("node", Fixed("urn:xmpp:mucsub:nodes:messages")), ("node", Spelled)]),
    (36, "p1:push:custom", "x", &[("key", Spelled), ("value", Spelled)]),
    (37, "p1:pushed", "x", &[]),
    (38, "urn:xmpp:message-correct:0", "replace", ID),
    (39, CHAT_STATES, "composing", &[]),
];

/// The XML of a compressed message in the archive of `owner`. `None` if it is damaged, or has an unknown code.
pub(super) fn decompress(stored: &str, owner: &str, peer: &str) -> Option<String> {
    let rest = stored.as_bytes().strip_prefix(&[VERSION])?;
    let mut decompressor = Decompressor { rest, owner, peer, xml: String::new() };
    let code = decompressor.byte()?;
    decompressor.element(code, CLIENT, 0)?;
    decompressor.rest.is_empty().then_some(decompressor.xml)
}

struct Decompressor<'a> {
    rest: &'a [u8],
    owner: &'a str,
    peer: &'a str,
    xml: String,
}

impl<'a> Decompressor<'a> {
    fn byte(&mut self) -> Option<u8> {
        self.rest.split_off_first().copied()
    }

    /// Up to three groups of six bits, the lowest first. The seventh bit says that another group follows.
    fn length(&mut self) -> Option<usize> {
        let mut length = 0;
        for shift in [0, 6, 12] {
            let group = self.byte()?;
            length |= usize::from(group & 0x3f) << shift;
            if group & 0x40 == 0 {
                return Some(length);
            }
        }
        None
    }

    fn take(&mut self, length: usize) -> Option<&'a str> {
        str::from_utf8(self.rest.split_off(..length)?).ok()
    }

    fn string(&mut self) -> Option<&'a str> {
        let length = self.length()?;
        self.take(length)
    }

    /// A text can be longer than its length says. It goes on while none of the codes follows that XML cannot contain.
    fn text(&mut self) -> Option<&'a str> {
        let mut length = self.length()?;
        let is_text = |bytes: &[u8]| bytes.iter().all(|byte| *byte > END_OF_CHILDREN);
        while self.rest.get(length..length + LENGTH_MODULUS).is_some_and(is_text) {
            length += LENGTH_MODULUS;
        }
        self.take(length)
    }

    fn element(&mut self, code: u8, parent_namespace: &'a str, depth: usize) -> Option<()> {
        if depth > DEPTH_MAX {
            return None;
        }
        let (namespace, name, attributes): (_, _, FrequentAttributes) = match code {
            ELEMENT_IN_SAME_NAMESPACE => (parent_namespace, self.string()?, &[]),
            ELEMENT_IN_OTHER_NAMESPACE => (self.string()?, self.string()?, &[]),
            _ => {
                let &(_, namespace, name, attributes) =
                    FREQUENT_ELEMENTS.iter().find(|(known, ..)| *known == code)?;
                (namespace, name, attributes)
            }
        };
        self.xml.push('<');
        push_name(name, &mut self.xml)?;
        if depth == 0 || namespace != parent_namespace {
            push_attribute("xmlns", namespace, &mut self.xml)?;
        }
        self.attributes(attributes)?;
        self.xml.push('>');
        loop {
            match self.byte()? {
                END_OF_CHILDREN => break,
                TEXT => escape_text(self.text()?, &mut self.xml),
                OMEMO_FALLBACK => self.xml.push_str(OMEMO_FALLBACK_TEXT),
                child => self.element(child, namespace, depth + 1)?,
            }
        }
        self.xml.extend(["</", name, ">"]);
        Some(())
    }

    fn attributes(&mut self, frequent: FrequentAttributes) -> Option<()> {
        loop {
            let (name, value) = match self.byte()? {
                END_OF_ATTRIBUTES => return Some(()),
                ATTRIBUTE => (self.string()?, Spelled),
                code => *frequent.get(usize::from(code.checked_sub(FIRST_FREQUENT_ATTRIBUTE)?))?,
            };
            let parts = match value {
                Fixed(value) => [value, ""],
                Spelled => [self.string()?, ""],
                Owner => [self.owner, ""],
                Peer => [self.peer, ""],
                OwnerAnd => [self.owner, self.string()?],
                PeerAnd => [self.peer, self.string()?],
            };
            push_attribute(name, &parts.concat(), &mut self.xml)?;
        }
    }
}
