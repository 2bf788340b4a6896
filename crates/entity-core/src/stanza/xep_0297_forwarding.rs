//! XEP-0297 Stanza Forwarding, version 1.0: a message inside another one. If it was received earlier, it has the
//! time. Copies (XEP-0280) and results of the archive (XEP-0313) use this.

use super::xep_0203_delay::write_timestamp;
use bytes::Bytes;
use stentor_xml::{Element, escape_attribute_to};
use stentor_xmpp::{FullJid, Jid, MessageType, Stanza, ns};

/// Room for the `<forwarded/>` and `<delay/>` around a message, and for its namespace.
const ENVELOPE_BYTES: usize = 144;
/// The length of a message's tags without its addresses and its type.
const MESSAGE_TAG_BYTES: usize = "<message to='' from=''></message>".len();

/// A serialized `<forwarded/>` element. It is serialized once for all messages that carry it.
pub struct ForwardedMessage(Vec<u8>);

impl ForwardedMessage {
    /// Serializes a message for forwarding. `at` is the time at which it was received, in milliseconds since 1970 UTC.
    pub fn new(message: &Stanza, at: Option<u64>) -> Self {
        let mut out = Vec::with_capacity(message.size() + ENVELOPE_BYTES);
        append(&["<forwarded xmlns='", ns::FORWARD, "'>"], &mut out);
        if let Some(at) = at {
            append(&["<delay xmlns='", ns::DELAY, "' stamp='"], &mut out);
            write_timestamp(at, &mut out);
            out.extend_from_slice(b"'/>");
        }
        message.write_with_namespace(&mut out);
        out.extend_from_slice(b"</forwarded>");
        Self(out)
    }

    /// The `<forwarded/>` element.
    pub fn element(&self) -> Option<Element> {
        Element::parse(std::str::from_utf8(&self.0).ok()?, "").ok()
    }

    /// Its size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.len()
    }

    /// The message that carries it to a client, from the client's own account or from a room. `start` has the parts of
    /// the start tag of the element around it, and `end` is the end tag.
    pub fn wrap(&self, kind: MessageType, from: &Jid, to: &FullJid, (start, end): (&[&str], &str)) -> Bytes {
        let tag_bytes = start.iter().map(|part| part.len()).sum::<usize>() + end.len();
        let address_bytes = from.as_str().len() + to.as_str().len();
        let type_bytes = kind.name().map_or(0, |kind| " type=''".len() + kind.len());
        // Without spare capacity, `Bytes` needs no second allocation.
        let mut out =
            Vec::with_capacity(self.0.len() + tag_bytes + address_bytes + type_bytes + MESSAGE_TAG_BYTES);
        out.extend_from_slice(b"<message to='");
        escape_attribute_to(to.as_str(), &mut out);
        out.extend_from_slice(b"' from='");
        escape_attribute_to(from.as_str(), &mut out);
        if let Some(kind) = kind.name() {
            append(&["' type='", kind], &mut out);
        }
        out.extend_from_slice(b"'>");
        append(start, &mut out);
        out.extend_from_slice(&self.0);
        append(&[end, "</message>"], &mut out);
        out.into()
    }
}

#[inline]
fn append(parts: &[&str], out: &mut Vec<u8>) {
    for part in parts {
        out.extend_from_slice(part.as_bytes());
    }
}
