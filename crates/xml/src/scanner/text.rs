//! Text, and references and CDATA sections in it.

use super::{ScanStep, ScannerState, XmlScanner};
use crate::XmlError;
use crate::char_class::{self, DecodedChar};
use crate::unescape::{CharReference, reference};

const CDATA_START: &[u8] = b"<![CDATA[";
const CDATA_END: &[u8] = b"]]>";

impl XmlScanner {
    /// Reads text between tags.
    pub(super) fn text(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        loop {
            let rest = bytes.get(self.position..).unwrap_or_default();
            let plain = char_class::text_run(rest);
            self.position += plain;
            let rest = rest.get(plain..).unwrap_or_default();
            let length = match rest.first() {
                None => return Ok(ScanStep::More),
                Some(b'<') => {
                    self.state = ScannerState::Markup;
                    return self.markup(bytes);
                }
                Some(b'&') => self.reference(rest)?,
                // XML 1.0 2.4: text must not contain `]]>`.
                Some(b'>') if bytes.get(..self.position).is_some_and(|before| before.ends_with(b"]]")) => {
                    return Err(self.malformed());
                }
                Some(b'>' | b'\r') => Some(1),
                Some(_) => self.character(rest)?,
            };
            match length {
                Some(length) => self.position += length,
                None => return Ok(ScanStep::More),
            }
        }
    }

    /// Reads an attribute's value up to its closing quote.
    pub(super) fn value(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        loop {
            let rest = bytes.get(self.position..).unwrap_or_default();
            let plain = char_class::value_run(rest);
            self.position += plain;
            let rest = rest.get(plain..).unwrap_or_default();
            let length = match rest.first() {
                None => return Ok(ScanStep::More),
                Some(&quote) if quote == self.quote => {
                    self.attribute(bytes)?;
                    self.position += 1;
                    self.state = ScannerState::AfterValue;
                    return Ok(ScanStep::Next);
                }
                Some(b'"' | b'\'') => {
                    self.is_plain = false;
                    Some(1)
                }
                Some(b'&') => {
                    self.is_plain = false;
                    self.reference(rest)?
                }
                Some(b'\t' | b'\n' | b'\r') => {
                    self.is_plain = false;
                    Some(1)
                }
                // Includes `<`, which XML 1.0 3.1 forbids in attribute values.
                Some(_) => self.character(rest)?,
            };
            match length {
                Some(length) => self.position += length,
                None => return Ok(ScanStep::More),
            }
        }
    }

    /// Reads a CDATA section up to its end.
    pub(super) fn cdata(&mut self, bytes: &[u8]) -> Result<ScanStep, XmlError> {
        loop {
            let rest = bytes.get(self.position..).unwrap_or_default();
            let plain = char_class::run(rest, char_class::CDATA);
            self.position += plain;
            let rest = rest.get(plain..).unwrap_or_default();
            let length = match rest.first() {
                None => return Ok(ScanStep::More),
                Some(b']') if rest.starts_with(CDATA_END) => {
                    self.position += CDATA_END.len();
                    self.state = ScannerState::Text;
                    return Ok(ScanStep::Next);
                }
                Some(b']') if CDATA_END.starts_with(rest) => return Ok(ScanStep::More),
                Some(b']') => Some(1),
                Some(_) => self.character(rest)?,
            };
            match length {
                Some(length) => self.position += length,
                None => return Ok(ScanStep::More),
            }
        }
    }

    /// After `<!`. Only a CDATA section is allowed on a stream (RFC 6120 11.1).
    pub(super) fn cdata_start(&mut self, rest: &[u8]) -> Result<ScanStep, XmlError> {
        if rest.starts_with(CDATA_START) {
            if self.open.is_empty() {
                return Err(self.malformed());
            }
            self.position += CDATA_START.len();
            self.state = ScannerState::Cdata;
            return Ok(ScanStep::Next);
        }
        if CDATA_START.starts_with(rest) {
            return Ok(ScanStep::More);
        }
        Err(self.restricted())
    }

    /// The length of the reference at the first byte. `None` if it is incomplete.
    fn reference(&self, rest: &[u8]) -> Result<Option<usize>, XmlError> {
        match reference(rest) {
            CharReference::Char(_, length) => Ok(Some(length)),
            CharReference::Partial => Ok(None),
            CharReference::OtherEntity => Err(self.restricted()),
            CharReference::Invalid => Err(self.malformed()),
        }
    }

    /// The length of the characters at the beginning. The first byte is above ASCII or not allowed. `None` if the
    /// first character is incomplete.
    fn character(&self, rest: &[u8]) -> Result<Option<usize>, XmlError> {
        if rest.first().is_some_and(u8::is_ascii) {
            return Err(self.malformed());
        }
        let common_length = char_class::common_chars_run(rest);
        if common_length > 0 {
            return Ok(Some(common_length));
        }
        match char_class::decode(rest) {
            DecodedChar::Char(c, length) if char_class::is_xml_char(c) => Ok(Some(length)),
            DecodedChar::Partial => Ok(None),
            DecodedChar::Char(..) | DecodedChar::Invalid => Err(self.malformed()),
        }
    }
}
