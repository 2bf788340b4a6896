//! The position of a stream's elements on its connection. Over TCP they are in one document (RFC 6120 4). Over
//! WebSocket, each is in a message of its own (RFC 7395 3.3). The rest of this crate reads and writes elements, and
//! does not know the difference.

use stentor_xml::{Framer, RawElement, XmlFrame, XmlLimits};
use stentor_xmpp::{Stanza, StreamCondition, ns};

use crate::rfc_6455;
use crate::stage::append;

/// The framing of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamFraming {
    /// RFC 6120: one document, from `<stream:stream>` to `</stream:stream>`.
    Document,
    /// RFC 7395: a document for each element, and `<open/>` and `<close/>` around them.
    Messages,
}

impl StreamFraming {
    /// The framer for the client's bytes. Over WebSocket, these are the payloads of its messages.
    pub(crate) fn framer(self, limits: XmlLimits) -> Framer {
        match self {
            Self::Document => Framer::new(limits),
            Self::Messages => Framer::fragments(limits, ns::CLIENT),
        }
    }

    /// The client begins another stream on the same connection.
    pub(crate) fn restart(self, framer: &mut Framer, limits: XmlLimits) {
        match self {
            Self::Document => framer.restart(),
            // RFC 7395 3.7: an `<open/>` follows, without a `<close/>` before it.
            Self::Messages => *framer = self.framer(limits),
        }
    }

    /// Converts `<open/>` to a header, and `<close/>` to the end of the stream.
    pub(crate) fn read(self, frame: XmlFrame<'_>) -> Result<XmlFrame<'_>, StreamCondition> {
        match frame {
            XmlFrame::Element(element) if self == Self::Messages && element.namespace() == ns::FRAMING => {
                match element.name() {
                    "open" => Ok(XmlFrame::Header(element)),
                    "close" => Ok(XmlFrame::End),
                    _ => Err(StreamCondition::InvalidXml),
                }
            }
            frame => Ok(frame),
        }
    }

    /// Checks the root element of a client's stream.
    pub(crate) fn check_root(self, root: &RawElement<'_>) -> Result<(), StreamCondition> {
        if self == Self::Messages {
            return Ok(());
        }
        // RFC 6120 4.8.1, 4.8.2
        if root.namespace() != ns::STREAM {
            return Err(StreamCondition::InvalidNamespace);
        }
        if root.name() != "stream" {
            return Err(StreamCondition::BadFormat);
        }
        // RFC 6120 4.9.3.2: "has sent no namespace prefix on an element that needs such a prefix".
        if root.prefix().is_empty() {
            return Err(StreamCondition::BadNamespacePrefix);
        }
        // RFC 6120 4.8.3: streams of servers have a port of their own.
        if root.default_namespace() != ns::CLIENT {
            return Err(StreamCondition::InvalidNamespace);
        }
        Ok(())
    }

    /// Appends the server's header with these attributes.
    pub(crate) fn open(self, attributes: &str, out: &mut Vec<u8>) {
        let parts: [&str; 3] = match self {
            Self::Document => [
                "<?xml version='1.0'?><stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'",
                attributes,
                ">",
            ],
            Self::Messages => ["<open xmlns='urn:ietf:params:xml:ns:xmpp-framing'", attributes, "/>"],
        };
        self.write_element(parts.concat().as_bytes(), out);
    }

    /// Appends the end of the server's stream.
    pub(crate) fn close(self, out: &mut Vec<u8>) {
        match self {
            Self::Document => out.extend_from_slice(b"</stream:stream>"),
            Self::Messages => {
                self.write_element(b"<close xmlns='urn:ietf:params:xml:ns:xmpp-framing'/>", out)
            }
        }
    }

    /// Appends the element that `write` writes, in its form inside `<stream:stream>`.
    pub(crate) fn write(self, out: &mut Vec<u8>, write: impl FnOnce(&mut String)) {
        match self {
            Self::Document => append(out, write),
            Self::Messages => {
                let mut element = String::new();
                write(&mut element);
                self.write_element(element.as_bytes(), out);
            }
        }
    }

    /// Appends a stanza.
    pub(crate) fn write_stanza(self, stanza: &Stanza, out: &mut Vec<u8>) {
        self.write_bytes(out, |out| stanza.write_to(out));
    }

    /// Appends the element that `write` writes as bytes. This allocates nothing for a document.
    pub(crate) fn write_bytes(self, out: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        match self {
            Self::Document => write(out),
            Self::Messages => {
                let mut element = Vec::new();
                write(&mut element);
                self.write_element(&element, out);
            }
        }
    }

    /// Appends an element in its form inside `<stream:stream>`.
    pub(crate) fn write_element(self, element: &[u8], out: &mut Vec<u8>) {
        match self {
            Self::Document => out.extend_from_slice(element),
            Self::Messages => {
                // RFC 7395 3.3.3: each message is a complete document.
                let name = element.iter().position(|byte| matches!(byte, b' ' | b'>' | b'/'));
                let (name, rest) = element.split_at(name.unwrap_or(element.len()));
                let declaration: &[u8] = match name {
                    b"<message" | b"<presence" | b"<iq" => b" xmlns='jabber:client'",
                    _ if name.starts_with(b"<stream:") => b" xmlns:stream='http://etherx.jabber.org/streams'",
                    _ => b"",
                };
                rfc_6455::write_text([name, declaration, rest], out);
            }
        }
    }
}
