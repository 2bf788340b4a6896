//! Finds the end of an element that is too complex for the scanner, in constant memory. The content is discarded, so it
//! is not validated.

use crate::XmlError;
use crate::char_class::{self, BLANK};
use crate::scanner::ScanProgress;

const CDATA_START: &[u8] = b"<![CDATA[";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum SkipperState {
    #[default]
    Text,
    StartTag,
    /// In an attribute's value, between these quotes.
    Value(u8),
    EndTag,
    Cdata,
}

/// The state of a search for an element's end. Positions count from its `<`.
#[derive(Debug, Default)]
pub(super) struct ElementSkipper {
    pub(super) position: usize,
    state: SkipperState,
    depth: usize,
    /// The position of the `>` of the element's own start tag.
    start_tag_end: Option<usize>,
}

impl ElementSkipper {
    /// Continues the search. `bytes` must begin with the element. `origin` is its position in the stream, for errors.
    pub(super) fn scan(&mut self, bytes: &[u8], origin: u64) -> Result<ScanProgress, XmlError> {
        while let Some((before, rest)) = bytes.split_at_checked(self.position) {
            self.state = match (self.state, rest) {
                (_, []) => break,
                (SkipperState::Text, [b'<', ..]) if rest.starts_with(CDATA_START) => SkipperState::Cdata,
                (SkipperState::Text, [b'<', ..]) if CDATA_START.starts_with(rest) => break,
                (SkipperState::Text, [b'<', b'!' | b'?', ..]) => {
                    return Err(XmlError::Restricted(origin + self.position as u64));
                }
                (SkipperState::Text, [b'<', b'/', ..]) => SkipperState::EndTag,
                (SkipperState::Text, [b'<', ..]) => SkipperState::StartTag,
                (SkipperState::StartTag, [quote @ (b'\'' | b'"'), ..]) => SkipperState::Value(*quote),
                (SkipperState::Value(quote), [byte, ..]) if *byte == quote => SkipperState::StartTag,
                (SkipperState::StartTag, [b'>', ..]) => {
                    self.start_tag_end.get_or_insert(self.position);
                    self.depth += usize::from(!before.ends_with(b"/"));
                    SkipperState::Text
                }
                (SkipperState::EndTag, [b'>', ..]) => {
                    self.depth = self.depth.saturating_sub(1);
                    SkipperState::Text
                }
                (SkipperState::Cdata, [b'>', ..]) if before.ends_with(b"]]") => SkipperState::Text,
                (state, _) => state,
            };
            self.position += 1;
            if self.state == SkipperState::Text && self.depth == 0 {
                return Ok(ScanProgress::Done);
            }
        }
        Ok(ScanProgress::More)
    }

    /// The skipped element without its content, and also without its attributes.
    pub(super) fn empty_forms(&self, bytes: &[u8]) -> [Vec<u8>; 2] {
        let tag = bytes.get(..self.start_tag_end.unwrap_or_default()).unwrap_or_default();
        let tag = tag.strip_suffix(b"/").unwrap_or(tag);
        let name = tag.split(|&byte| char_class::has_class(byte, BLANK)).next().unwrap_or_default();
        [tag, name].map(|start| [start, b"/>"].concat())
    }
}
