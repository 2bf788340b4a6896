//! The XML declaration (XML 1.0 2.8), with which a stream may begin.

use crate::XmlError;
use crate::char_class::{self, BLANK};
use crate::limits::DECLARATION_BYTES_MAX;

const START: &[u8] = b"<?xml";
const END: &[u8] = b"?>";

/// The result of looking for a declaration.
pub(super) enum XmlDeclarationScan {
    Absent,
    /// The bytes end before the declaration does.
    Partial,
    /// A complete declaration. The value is its length in bytes.
    Complete(usize),
}

/// Reads the declaration at the first byte, if there is one.
pub(super) fn read(bytes: &[u8], offset: u64) -> Result<XmlDeclarationScan, XmlError> {
    let Some(rest) = bytes.strip_prefix(START) else {
        let is_partial = START.starts_with(bytes);
        return Ok(if is_partial { XmlDeclarationScan::Partial } else { XmlDeclarationScan::Absent });
    };
    match rest.first() {
        None => return Ok(XmlDeclarationScan::Partial),
        Some(&byte) if char_class::has_class(byte, BLANK) => {}
        // Another processing instruction, such as `<?xml-stylesheet`.
        Some(_) => return Ok(XmlDeclarationScan::Absent),
    }
    let window = rest.get(..DECLARATION_BYTES_MAX).unwrap_or(rest);
    let Some(end) = memchr::memmem::find(window, END) else {
        let is_partial = window.len() < DECLARATION_BYTES_MAX;
        return if is_partial {
            Ok(XmlDeclarationScan::Partial)
        } else {
            Err(XmlError::NotWellFormed(offset))
        };
    };
    check(window.get(..end).unwrap_or_default()).map_err(|error| match error {
        DeclarationError::Syntax => XmlError::NotWellFormed(offset),
        DeclarationError::Encoding => XmlError::UnsupportedEncoding,
    })?;
    Ok(XmlDeclarationScan::Complete(START.len() + end + END.len()))
}

#[derive(Clone, Copy)]
enum DeclarationError {
    Syntax,
    Encoding,
}

/// Checks the text between `<?xml` and `?>`: version, encoding and standalone, in this order.
fn check(mut rest: &[u8]) -> Result<(), DeclarationError> {
    // XML 1.0 2.8, production 26, accepts any 1.x as 1.0. Streams must use 1.0 (RFC 6120 11.5).
    let version = value(&mut rest, b"version")?.ok_or(DeclarationError::Syntax)?;
    if version != b"1.0" {
        return Err(DeclarationError::Syntax);
    }
    let encoding = value(&mut rest, b"encoding")?;
    let standalone = value(&mut rest, b"standalone")?;
    if !rest.iter().all(|&byte| char_class::has_class(byte, BLANK))
        || !matches!(standalone, None | Some(b"yes" | b"no"))
    {
        return Err(DeclarationError::Syntax);
    }
    match encoding {
        Some(encoding) if !encoding.eq_ignore_ascii_case(b"utf-8") => Err(DeclarationError::Encoding),
        _ => Ok(()),
    }
}

/// Reads ` name='value'` if it follows.
fn value<'a>(rest: &mut &'a [u8], name: &[u8]) -> Result<Option<&'a [u8]>, DeclarationError> {
    let after_blanks = skip_blanks(rest);
    let Some(after_name) = after_blanks.strip_prefix(name) else { return Ok(None) };
    if after_blanks.len() == rest.len() {
        return Err(DeclarationError::Syntax);
    }
    let after_equals = skip_blanks(after_name).strip_prefix(b"=").ok_or(DeclarationError::Syntax)?;
    let (&quote, quoted) = skip_blanks(after_equals).split_first().ok_or(DeclarationError::Syntax)?;
    if !matches!(quote, b'"' | b'\'') {
        return Err(DeclarationError::Syntax);
    }
    let end = memchr::memchr(quote, quoted).ok_or(DeclarationError::Syntax)?;
    let (value, tail) = quoted.split_at(end);
    *rest = tail.get(1..).unwrap_or_default();
    Ok(Some(value))
}

fn skip_blanks(bytes: &[u8]) -> &[u8] {
    bytes.get(char_class::run(bytes, BLANK)..).unwrap_or_default()
}
