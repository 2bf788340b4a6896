//! XEP-0297 Stanza Forwarding, version 1.0: a message inside another one. If it was received earlier, it has the
//! time. Copies (XEP-0280) and results of the archive (XEP-0313) use this.

use super::xep_0203_delay::timestamp;
use bytes::Bytes;
use stentor_xml::Element;
use stentor_xmpp::{FullJid, Jid, MessageType, Stanza, ns};

/// A serialized `<forwarded/>` element. It is serialized once for all messages that carry it.
pub struct ForwardedMessage(Vec<u8>);

impl ForwardedMessage {
    /// Serializes a message for forwarding. `at` is the time at which it was received, in milliseconds since 1970 UTC.
    pub fn new(message: &Stanza, at: Option<u64>) -> Self {
        let delay = at
            .map(|at| format!("<delay xmlns='{}' stamp='{}'/>", ns::DELAY, timestamp(at)))
            .unwrap_or_default();
        let start = format!("<forwarded xmlns='{}'>{delay}<message xmlns='{}'", ns::FORWARD, ns::CLIENT);
        let bytes = message.to_bytes();
        let rest = bytes.strip_prefix(b"<message").unwrap_or_default();
        Self([start.as_bytes(), rest, b"</forwarded>"].concat())
    }

    /// The `<forwarded/>` element.
    pub fn element(&self) -> Option<Element> {
        Element::parse(std::str::from_utf8(&self.0).ok()?, "").ok()
    }

    /// Its size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// The message that carries it to a client, from the client's own account or from a room. `start` and `end` are
    /// the tags of the element around it.
    pub fn wrap(&self, kind: MessageType, from: &Jid, to: &FullJid, (start, end): (&str, &str)) -> Bytes {
        let empty = Stanza::message(kind).with_from(from).with_to(to).to_bytes();
        let open = empty.strip_suffix(b"/>").unwrap_or_default();
        [open, b">", start.as_bytes(), &self.0, end.as_bytes(), b"</message>"].concat().into()
    }
}
