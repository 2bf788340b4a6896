//! Recognizes common addresses in one fast scan. These are in ASCII, and only need a change to lower case. Other
//! addresses may still be valid, and `JidRepr::parse_any` checks them.

use crate::limits::PART_BYTES_MAX;

/// The positions of an address's parts.
pub(super) struct JidOffsets {
    /// Bytes of the localpart, or 0 if there is none.
    pub(super) local_len: usize,
    /// Bytes before the resourcepart's `/`, or of the whole text.
    pub(super) bare_len: usize,
    /// True if the bare address has an upper-case letter.
    pub(super) has_upper_case: bool,
    /// True if the address needs no escapes in an XML attribute, with either kind of quotes.
    pub(super) is_plain: bool,
}

const LOCAL: u8 = 1;
/// Allowed in a domain between dots and hyphens.
const DOMAIN: u8 = 2;
const RESOURCE: u8 = 4;
const UPPER_CASE: u8 = 8;
const ALPHABETIC: u8 = 16;
/// Must be escaped in XML.
const ESCAPED: u8 = 32;

/// The classes of a byte.
const fn class(byte: u8) -> u8 {
    match byte {
        b'a'..=b'z' => LOCAL | DOMAIN | RESOURCE | ALPHABETIC,
        b'A'..=b'Z' => LOCAL | DOMAIN | RESOURCE | ALPHABETIC | UPPER_CASE,
        b'0'..=b'9' => LOCAL | DOMAIN | RESOURCE,
        // The characters of RFC 7622 3.3.1, and the space, which the IdentifierClass excludes.
        b'"' | b'&' | b'\'' | b'<' | b'>' => RESOURCE | ESCAPED,
        b'/' | b':' | b'@' | b' ' => RESOURCE,
        b'!'..=b'~' => LOCAL | RESOURCE,
        _ => 0,
    }
}

static CLASSES: [u8; 256] = classes();

#[expect(clippy::indexing_slicing, reason = "evaluated by the compiler")]
const fn classes() -> [u8; 256] {
    let mut classes = [0; 256];
    let mut byte = 0;
    while byte < 256 {
        classes[byte] = class(byte as u8);
        byte += 1;
    }
    classes
}

#[inline]
#[expect(clippy::indexing_slicing, reason = "a byte is less than 256")]
fn class_of(byte: u8) -> u8 {
    CLASSES[usize::from(byte)]
}

/// The number of bytes at the beginning that belong to a class, and all classes that any of them has.
#[inline]
fn run(bytes: &[u8], wanted: u8) -> (usize, u8) {
    let mut length = 0;
    let mut seen_classes = 0;
    for &byte in bytes {
        let class = class_of(byte);
        if class & wanted == 0 {
            break;
        }
        seen_classes |= class;
        length += 1;
    }
    (length, seen_classes)
}

/// The length of the domain at the beginning, and all classes that any of its bytes has. Its labels have letters,
/// digits and single hyphens inside. The last label begins with a letter, so it cannot belong to an IP address.
/// A-labels have two hyphens, and are not recognized.
#[inline]
fn domain(bytes: &[u8]) -> Option<(usize, u8)> {
    let mut length = 0;
    let mut seen_classes = 0;
    let mut first_of_label = class_of(*bytes.first()?);
    loop {
        let (part, part_classes) = run(bytes.get(length..)?, DOMAIN);
        if part == 0 {
            return None;
        }
        seen_classes |= part_classes;
        length += part;
        match bytes.get(length..) {
            Some([b'.', first, ..]) => first_of_label = class_of(*first),
            Some([b'-', ..]) => {}
            _ => break,
        }
        length += 1;
    }
    (first_of_label & ALPHABETIC != 0 && length <= PART_BYTES_MAX).then_some((length, seen_classes))
}

/// Splits `text` if it is a common address.
pub(super) fn scan(text: &str) -> Option<JidOffsets> {
    let part = 1..=PART_BYTES_MAX;
    let bytes = text.as_bytes();
    let (local, mut seen_classes) = run(bytes, LOCAL);
    let (local_len, bare_len) = match bytes.get(local..)? {
        [b'@', rest @ ..] if part.contains(&local) => {
            let (length, domain_classes) = domain(rest)?;
            seen_classes |= domain_classes;
            (local, local + 1 + length)
        }
        _ => {
            let (length, domain_classes) = domain(bytes)?;
            seen_classes = domain_classes;
            (0, length)
        }
    };
    let in_resource = match bytes.get(bare_len..)? {
        [] => 0,
        [b'/', resource @ ..] if part.contains(&resource.len()) => {
            let (length, seen_classes) = run(resource, RESOURCE);
            (length == resource.len()).then_some(seen_classes)?
        }
        _ => return None,
    };
    let has_upper_case = seen_classes & UPPER_CASE != 0;
    let is_plain = in_resource & ESCAPED == 0;
    Some(JidOffsets { local_len, bare_len, has_upper_case, is_plain })
}

/// True if `local` is a valid ASCII localpart, if upper case is ignored.
pub(super) fn is_localpart(local: &str) -> bool {
    local.bytes().all(|byte| class_of(byte) & LOCAL != 0)
}

/// True if `resource` is a valid ASCII resourcepart.
pub(super) fn is_resourcepart(resource: &str) -> bool {
    resource.bytes().all(|byte| class_of(byte) & RESOURCE != 0)
}
