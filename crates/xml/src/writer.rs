//! Escapes output.

use crate::char_class;
use crate::limits::{GROWTH_FACTOR_MAX, GROWTH_SLACK_BYTES};

/// Appends text with `<`, `>`, `&` and carriage return escaped.
///
/// A carriage return would be read as a line feed (XML 1.0 2.11). `>` must only be escaped after `]]`, but always is.
/// Characters that XML does not allow become U+FFFD.
pub fn escape_text(text: &str, out: &mut String) {
    escape(text, (char_class::text_run, char_class::text_run), in_text, |part| out.push_str(part));
}

/// Appends an attribute value for single or double quotes. Quotes, tab and line feed are escaped as well, because
/// white space would be read as spaces (XML 1.0 3.3.3). Characters that XML does not allow become U+FFFD.
pub fn escape_attribute(value: &str, out: &mut String) {
    escape(value, (char_class::value_run, no_run), in_attribute, |part| out.push_str(part));
}

/// Appends an attribute value to a byte buffer, escaped as by [`escape_attribute`].
#[inline]
pub fn escape_attribute_to(value: &str, out: &mut Vec<u8>) {
    escape(value, (char_class::value_run, no_run), in_attribute, |part| {
        out.extend_from_slice(part.as_bytes())
    });
}

/// Appends an attribute value with its quotes. It is escaped as by [`escape_attribute`] and in single quotes, unless
/// that would multiply its size.
#[inline]
pub fn quote_attribute_to(value: &str, out: &mut Vec<u8>) {
    let start = out.len();
    out.push(b'\'');
    escape_attribute_to(value, out);
    out.push(b'\'');
    if out.len() - start > GROWTH_FACTOR_MAX * value.len() + GROWTH_SLACK_BYTES {
        let mut quoted = String::new();
        quote_attribute_compactly(value, &mut quoted);
        out.truncate(start);
        out.extend_from_slice(quoted.as_bytes());
    }
}

/// Appends an attribute value in the quotes that it contains least, with only the escapes that XML requires.
#[cold]
pub(crate) fn quote_attribute_compactly(value: &str, out: &mut String) {
    let quote = if value.matches('"').count() < value.matches('\'').count() { b'"' } else { b'\'' };
    let replacement = |byte: u8| match byte {
        b'>' | b'\'' | b'"' if byte != quote => None,
        _ => in_attribute(byte),
    };
    out.push(quote.into());
    escape(value, (no_run, no_run), replacement, |part| out.push_str(part));
    out.push(quote.into());
}

/// Appends text with only the escapes that XML requires, and in CDATA sections where that is shorter.
#[cold]
pub(crate) fn escape_text_compactly(text: &str, out: &mut String) {
    // A section can contain neither a carriage return nor `]]>`, whose brackets may be the end of the previous text.
    let mut start = 0;
    for (position, found) in text.match_indices(['\r', '>']) {
        let before = text.get(..position).unwrap_or_default();
        if found == "\r" || before.ends_with("]]") || matches!(before, "" | "]") {
            write_section(text.get(start..position).unwrap_or_default(), out);
            escape_text(found, out);
            start = position + 1;
        }
    }
    write_section(text.get(start..).unwrap_or_default(), out);
}

/// Appends text that has no carriage return and no `]]>`.
fn write_section(text: &str, out: &mut String) {
    let is_cdata = 3 * text.matches('<').count() + 4 * text.matches('&').count() > "<![CDATA[]]>".len();
    let replacement = |byte: u8| match byte {
        b'>' => None,
        b'<' | b'&' if is_cdata => None,
        _ => in_text(byte),
    };
    let (start, end) = if is_cdata { ("<![CDATA[", "]]>") } else { ("", "") };
    out.push_str(start);
    escape(text, (no_run, no_run), replacement, |part| out.push_str(part));
    out.push_str(end);
}

/// Makes [`escape`] check every byte.
fn no_run(_: &[u8]) -> usize {
    0
}

fn in_text(byte: u8) -> Option<&'static str> {
    match byte {
        b'<' => Some("&lt;"),
        b'>' => Some("&gt;"),
        b'&' => Some("&amp;"),
        b'\r' => Some("&#xD;"),
        b'\t' | b'\n' => None,
        0..0x20 => Some("\u{FFFD}"),
        _ => None,
    }
}

fn in_attribute(byte: u8) -> Option<&'static str> {
    match byte {
        b'<' => Some("&lt;"),
        b'>' => Some("&gt;"),
        b'&' => Some("&amp;"),
        b'\'' => Some("&apos;"),
        b'"' => Some("&quot;"),
        b'\t' => Some("&#x9;"),
        b'\n' => Some("&#xA;"),
        b'\r' => Some("&#xD;"),
        0..0x20 => Some("\u{FFFD}"),
        _ => None,
    }
}

/// Passes the escaped text to `push`. `initial_run` returns the number of bytes at the beginning that need no check,
/// and `next_run` the number of such bytes after a replacement.
#[inline]
fn escape(
    text: &str,
    (initial_run, next_run): (impl Fn(&[u8]) -> usize, impl Fn(&[u8]) -> usize),
    replacement: impl Fn(u8) -> Option<&'static str>,
    mut push: impl FnMut(&str),
) {
    let bytes = text.as_bytes();
    let mut copied = 0;
    let mut position = initial_run(bytes);
    while let Some(&byte) = bytes.get(position) {
        // U+FFFE and U+FFFF are EF BF BE and EF BF BF.
        let (replacement, length) = match replacement(byte) {
            Some(replacement) => (replacement, 1),
            None if byte == 0xEF && is_noncharacter(bytes.get(position..)) => ("\u{FFFD}", 3),
            None => {
                position += 1;
                continue;
            }
        };
        push(text.get(copied..position).unwrap_or_default());
        push(replacement);
        position += length;
        copied = position;
        position += next_run(bytes.get(position..).unwrap_or_default());
    }
    push(text.get(copied..).unwrap_or_default());
}

fn is_noncharacter(bytes: Option<&[u8]>) -> bool {
    matches!(bytes, Some([0xEF, 0xBF, 0xBE | 0xBF, ..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_characters_that_a_parser_would_change() {
        let check = |input: &str, text: &str, attribute: &str| {
            let mut as_text = String::new();
            let mut as_attribute = String::new();
            escape_text(input, &mut as_text);
            escape_attribute(input, &mut as_attribute);
            assert_eq!((as_text.as_str(), as_attribute.as_str()), (text, attribute), "{input:?}");
        };
        check("", "", "");
        check("plain", "plain", "plain");
        check("a<b>&c]]>", "a&lt;b&gt;&amp;c]]&gt;", "a&lt;b&gt;&amp;c]]&gt;");
        check("'\"", "'\"", "&apos;&quot;");
        check("\t\n\r", "\t\n&#xD;", "&#x9;&#xA;&#xD;");
        check(
            "a\0b\u{1}\u{FFFF}\u{FFFE}\u{FFFD}",
            "a\u{FFFD}b\u{FFFD}\u{FFFD}\u{FFFD}\u{FFFD}",
            "a\u{FFFD}b\u{FFFD}\u{FFFD}\u{FFFD}\u{FFFD}",
        );
        check("\u{7F}é\u{1F600}", "\u{7F}é\u{1F600}", "\u{7F}é\u{1F600}");
    }
}
