//! Finds the ends of the elements in a server's stream (RFC 6120 4). It checks no more than it needs, because the CPU
//! time of the generator must not influence the measurement.

use memchr::{memchr, memchr3, memmem};

/// The kind of the text between `start` and `end` of the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamItemKind {
    /// The start tag of the stream.
    Header,
    /// A whole first-level element: a child of the stream.
    Element,
    /// The end tag of the stream.
    End,
}

/// An item and its position in the buffer, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StreamItemSpan {
    pub(crate) item: StreamItemKind,
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// The stream contains XML that RFC 6120 11.1 forbids. The scanner cannot continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RestrictedXmlError;

/// Finds the items of a stream. It remembers how far it has read, so that input in small pieces is scanned only once.
#[derive(Debug, Default)]
pub(crate) struct ElementScanner {
    header_seen: bool,
    depth: usize,
    start: usize,
    at: usize,
}

const CDATA: &[u8] = b"<![CDATA[";

impl ElementScanner {
    /// Finds the next item of `buffer`. The first byte of `buffer` must be the one after the `end` of the last item.
    pub(crate) fn next_item(&mut self, buffer: &[u8]) -> Result<Option<StreamItemSpan>, RestrictedXmlError> {
        loop {
            let Some(open) = buffer.get(self.at..).and_then(|rest| memchr(b'<', rest)) else {
                self.at = buffer.len();
                return Ok(None);
            };
            self.at += open;
            if self.depth == 0 {
                self.start = self.at;
            }
            let rest = buffer.get(self.at..).unwrap_or_default();
            let Some(length) = tag_length(rest) else { return Ok(None) };
            let tag = rest.get(..length).unwrap_or_default();
            self.at += length;
            if let Some(item) = self.on_tag(tag)? {
                let span = StreamItemSpan { item, start: self.start, end: self.at };
                self.depth = 0;
                self.start = 0;
                self.at = 0;
                return Ok(Some(span));
            }
        }
    }

    /// Handles one whole tag. Returns an item if the tag ends one.
    fn on_tag(&mut self, tag: &[u8]) -> Result<Option<StreamItemKind>, RestrictedXmlError> {
        match tag.get(1) {
            Some(b'?') if !self.header_seen => Ok(None),
            Some(b'!') if tag.starts_with(CDATA) && self.depth > 0 => Ok(None),
            Some(b'?' | b'!') => Err(RestrictedXmlError),
            Some(b'/') if self.depth == 0 => Ok(Some(StreamItemKind::End)),
            Some(b'/') => {
                self.depth -= 1;
                Ok((self.depth == 0).then_some(StreamItemKind::Element))
            }
            _ if !self.header_seen => {
                self.header_seen = true;
                Ok(Some(StreamItemKind::Header))
            }
            _ if tag.ends_with(b"/>") => Ok((self.depth == 0).then_some(StreamItemKind::Element)),
            _ => {
                self.depth += 1;
                Ok(None)
            }
        }
    }
}

/// The length of a tag, from `<` to its `>`, or of a CDATA section. `None` if its end is not in the buffer yet.
fn tag_length(rest: &[u8]) -> Option<usize> {
    if rest.starts_with(CDATA) {
        return memmem::find(rest, b"]]>").map(|at| at + 3);
    }
    let mut at = 1;
    loop {
        let found = at + memchr3(b'>', b'"', b'\'', rest.get(at..)?)?;
        match rest.get(found)? {
            b'>' => return Some(found + 1),
            quote => at = found + 2 + memchr(*quote, rest.get(found + 1..)?)?,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scans `input` in pieces of `size` bytes, as they would come from a connection.
    fn items(input: &str, size: usize) -> Result<Vec<(StreamItemKind, String)>, RestrictedXmlError> {
        let mut scanner = ElementScanner::default();
        let mut buffer = Vec::new();
        let mut spans = Vec::new();
        for piece in input.as_bytes().chunks(size) {
            buffer.extend_from_slice(piece);
            while let Some(StreamItemSpan { item, start, end }) = scanner.next_item(&buffer)? {
                spans.push((item, String::from_utf8(buffer[start..end].to_vec()).unwrap()));
                buffer.drain(..end);
            }
        }
        Ok(spans)
    }

    fn check(input: &str, expected: &[(StreamItemKind, &str)]) {
        let expected: Vec<_> = expected.iter().map(|(item, text)| (*item, (*text).to_owned())).collect();
        for size in 1..=input.len() {
            assert_eq!(items(input, size).as_ref(), Ok(&expected), "{input} in pieces of {size}");
        }
    }

    #[test]
    fn any_split_gives_the_same_items() {
        check(
            "<?xml version='1.0'?><stream:stream to='a>b'> \n<a/>  <b x=\"/>\"><c/><b>t</b></b></stream:stream>",
            &[
                (StreamItemKind::Header, "<stream:stream to='a>b'>"),
                (StreamItemKind::Element, "<a/>"),
                (StreamItemKind::Element, "<b x=\"/>\"><c/><b>t</b></b>"),
                (StreamItemKind::End, "</stream:stream>"),
            ],
        );
        check(
            "<s><m><![CDATA[</m> ' <]]></m><n>'</n>",
            &[
                (StreamItemKind::Header, "<s>"),
                (StreamItemKind::Element, "<m><![CDATA[</m> ' <]]></m>"),
                (StreamItemKind::Element, "<n>'</n>"),
            ],
        );
    }

    #[test]
    fn forbidden_xml_is_an_error() {
        for input in ["<s><!-- c -->", "<s><a><?x?></a>", "<!DOCTYPE a><s>"] {
            assert_eq!(items(input, input.len()), Err(RestrictedXmlError), "{input}");
        }
    }
}
