//! The characters and names of XML 1.0. Most checks use a lookup table of ASCII bytes.

/// Allowed as the first character of a name. `:` is excluded, because names are split at it (Namespaces in XML 1.0,
/// 4).
pub(crate) const NAME_START: u8 = 1;
/// Allowed in a name.
pub(crate) const NAME: u8 = 1 << 1;
/// Space, tab, line feed, carriage return.
pub(crate) const BLANK: u8 = 1 << 2;
/// Plain text that needs no check: all but `<`, `&`, `>`, carriage return, control characters, and bytes above ASCII.
pub(crate) const TEXT: u8 = 1 << 3;
/// Needs no check in an attribute value: all but `<`, `&`, quotes, control characters, and bytes above ASCII. Tabs and
/// line ends are control characters here, because they are read as spaces.
pub(crate) const VALUE: u8 = 1 << 4;
/// Needs no check in a CDATA section: all but `]`, control characters, and bytes above ASCII.
pub(crate) const CDATA: u8 = 1 << 5;

static CLASSES: [u8; 256] = classes();

#[expect(clippy::indexing_slicing, reason = "evaluated by the compiler")]
const fn classes() -> [u8; 256] {
    let mut table = [0; 256];
    let mut byte = 0;
    while byte < 128 {
        let b = byte as u8;
        if b.is_ascii_alphabetic() || b == b'_' {
            table[byte] |= NAME_START | NAME;
        }
        if b.is_ascii_digit() || b == b'-' || b == b'.' {
            table[byte] |= NAME;
        }
        let is_blank = matches!(b, b' ' | b'\t' | b'\n' | b'\r');
        if is_blank {
            table[byte] |= BLANK;
        }
        if is_blank || b >= b' ' {
            if !matches!(b, b'<' | b'&' | b'>' | b'\r') {
                table[byte] |= TEXT;
            }
            if b >= b' ' && !matches!(b, b'<' | b'&' | b'"' | b'\'') {
                table[byte] |= VALUE;
            }
            if b != b']' {
                table[byte] |= CDATA;
            }
        }
        byte += 1;
    }
    table
}

/// True if a byte belongs to a class.
#[inline]
#[expect(clippy::indexing_slicing, reason = "a byte is less than 256")]
pub(crate) fn has_class(byte: u8, class: u8) -> bool {
    CLASSES[byte as usize] & class != 0
}

/// The number of bytes at the beginning that belong to a class.
#[inline]
pub(crate) fn run(bytes: &[u8], class: u8) -> usize {
    let mut length = 0;
    while bytes.get(length).is_some_and(|&byte| has_class(byte, class)) {
        length += 1;
    }
    length
}

/// The number of bytes at the beginning that belong to TEXT.
#[inline]
pub(crate) fn text_run(bytes: &[u8]) -> usize {
    // `<` and `>` differ only in their second bit.
    word_run(bytes, TEXT, |word| bytes_equal_to(word | LOW_BITS << 1, b'>') | bytes_equal_to(word, b'&'))
}

/// The number of bytes at the beginning that belong to VALUE.
#[inline]
pub(crate) fn value_run(bytes: &[u8]) -> usize {
    // `&` and `'` differ only in their first bit.
    word_run(bytes, VALUE, |word| {
        bytes_equal_to(word, b'<') | bytes_equal_to(word | LOW_BITS, b'\'') | bytes_equal_to(word, b'"')
    })
}

const LOW_BITS: u64 = 0x0101_0101_0101_0101;
const HIGH_BITS: u64 = LOW_BITS << 7;

/// Marks the high bit of each zero byte. It may also mark other bytes above the first one.
#[inline]
const fn zero_bytes(word: u64) -> u64 {
    word.wrapping_sub(LOW_BITS) & !word & HIGH_BITS
}

/// Marks the bytes that equal `byte`, as `zero_bytes` marks zeros.
#[inline]
const fn bytes_equal_to(word: u64, byte: u8) -> u64 {
    zero_bytes(word ^ (LOW_BITS * byte as u64))
}

/// Marks control characters, as `zero_bytes` marks zeros, and bytes above ASCII.
#[inline]
const fn special_bytes(word: u64) -> u64 {
    let controls = word.wrapping_sub(LOW_BITS * 0x20) & !word;
    (controls | word) & HIGH_BITS
}

/// Like `run`, but eight bytes at a time. `others` marks the excluded bytes other than control characters and bytes
/// above ASCII. A marked byte is looked up in the table, because some control characters, such as a tab, may be
/// allowed.
#[inline]
fn word_run(bytes: &[u8], class: u8, others: impl Fn(u64) -> u64) -> usize {
    let mut rest = bytes;
    while let Some((chunk, tail)) = rest.split_first_chunk::<8>() {
        let word = u64::from_le_bytes(*chunk);
        let mask = special_bytes(word) | others(word);
        if mask == 0 {
            rest = tail;
            continue;
        }
        let offset = (mask.trailing_zeros() / 8) as usize;
        if !chunk.get(offset).is_some_and(|&byte| has_class(byte, class)) {
            return bytes.len() - rest.len() + offset;
        }
        rest = rest.get(offset + 1..).unwrap_or_default();
    }
    bytes.len() - rest.len() + run(rest, class)
}

/// The character at the beginning of some bytes.
#[derive(Debug)]
pub(crate) enum DecodedChar {
    /// A character, and its length in bytes.
    Char(char, usize),
    /// The bytes end before the character does.
    Partial,
    /// The bytes are not valid UTF-8.
    Invalid,
}

/// Decodes the character that begins with a byte above ASCII.
pub(crate) fn decode(bytes: &[u8]) -> DecodedChar {
    let Some(&lead) = bytes.first() else { return DecodedChar::Partial };
    let (length, second) = match lead {
        0xC2..=0xDF => (2, 0x80..=0xBF),
        0xE0 => (3, 0xA0..=0xBF),
        0xED => (3, 0x80..=0x9F),
        0xE1..=0xEF => (3, 0x80..=0xBF),
        0xF0 => (4, 0x90..=0xBF),
        0xF4 => (4, 0x80..=0x8F),
        0xF1..=0xF3 => (4, 0x80..=0xBF),
        _ => return DecodedChar::Invalid,
    };
    let lead_bits = u32::from(lead) & (0x7F >> length);
    let mut code = lead_bits;
    for index in 1..length {
        let Some(&byte) = bytes.get(index) else { return DecodedChar::Partial };
        if !(0x80..=0xBF).contains(&byte) || (index == 1 && !second.contains(&byte)) {
            return DecodedChar::Invalid;
        }
        code = code << 6 | u32::from(byte & 0x3F);
    }
    char::from_u32(code).map_or(DecodedChar::Invalid, |c| DecodedChar::Char(c, length))
}

/// The length of the common characters above ASCII at the beginning, in bytes. These are the characters of two and
/// three bytes that XML always allows. They include most of the world's scripts.
#[inline]
pub(crate) fn common_chars_run(bytes: &[u8]) -> usize {
    let mut length = 0;
    loop {
        length += match bytes.get(length..) {
            Some([0xC2..=0xDF, 0x80..=0xBF, ..]) => 2,
            Some([0xE1..=0xEC | 0xEE, 0x80..=0xBF, 0x80..=0xBF, ..]) => 3,
            _ => return length,
        };
    }
}

/// XML 1.0 (5th edition) 2.2, production 2.
pub(crate) const fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{D7FF}' | '\u{E000}'..='\u{FFFD}' | '\u{10000}'..)
}

/// XML 1.0 (5th edition) 2.3, production 4, without `:`.
pub(crate) const fn is_name_start(c: char) -> bool {
    matches!(c, 'A'..='Z' | 'a'..='z' | '_' | '\u{C0}'..='\u{D6}' | '\u{D8}'..='\u{F6}' | '\u{F8}'..='\u{2FF}'
        | '\u{370}'..='\u{37D}' | '\u{37F}'..='\u{1FFF}' | '\u{200C}'..='\u{200D}' | '\u{2070}'..='\u{218F}'
        | '\u{2C00}'..='\u{2FEF}' | '\u{3001}'..='\u{D7FF}' | '\u{F900}'..='\u{FDCF}' | '\u{FDF0}'..='\u{FFFD}'
        | '\u{10000}'..='\u{EFFFF}')
}

/// XML 1.0 (5th edition) 2.3, production 4a, without `:`.
pub(crate) const fn is_name_char(c: char) -> bool {
    is_name_start(c)
        || matches!(c, '0'..='9' | '-' | '.' | '\u{B7}' | '\u{300}'..='\u{36F}' | '\u{203F}'..='\u{2040}')
}

/// True if the text is a name without `:`.
pub(crate) fn is_ncname(name: &str) -> bool {
    let mut chars = name.chars();
    chars.next().is_some_and(is_name_start) && chars.all(is_name_char)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn text_runs_end_at_special_characters() {
        let filler: Vec<u8> = (0..40_u8).map(|n| b'a' + n % 26).collect();
        for special in 0..=255_u8 {
            for offset in 0..filler.len() {
                for next in [b'a', b'<', b'\t', 0x80, 0x1F] {
                    let mut bytes = filler.clone();
                    bytes[offset] = special;
                    bytes.insert(offset + 1, next);
                    assert_eq!(text_run(&bytes), run(&bytes, TEXT), "{bytes:?}");
                    assert_eq!(value_run(&bytes), run(&bytes, VALUE), "{bytes:?}");
                }
            }
        }
    }

    #[test]
    fn decodes_what_the_standard_library_decodes() {
        for code in (0x80..=0x10FFFF).filter_map(char::from_u32) {
            let mut buffer = [0; 4];
            let bytes = code.encode_utf8(&mut buffer).as_bytes();
            assert_matches!(decode(bytes), DecodedChar::Char(c, n) if c == code && n == bytes.len(), "{code:?}");
            for cut in 1..bytes.len() {
                assert_matches!(decode(&bytes[..cut]), DecodedChar::Partial, "{code:?}");
            }
        }
        for lead in 0x80..=0xFF_u8 {
            for second in 0..=0xFF_u8 {
                for third in [0x00, 0x7F, 0x80, 0x8F, 0x90, 0x9F, 0xA0, 0xBF, 0xC0] {
                    let bytes = [lead, second, third, 0x80];
                    let expected = std::str::from_utf8(&bytes);
                    let valid = expected.map_or_else(|e| e.valid_up_to() > 0, |_| true);
                    assert_eq!(matches!(decode(&bytes), DecodedChar::Char(..)), valid, "{bytes:x?}");
                    assert!(valid || common_chars_run(&bytes) == 0, "{bytes:x?}");
                }
            }
        }
    }
}
