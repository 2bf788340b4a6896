//! Replaces what LZ4 cannot shorten by placeholders: the owner's address, which the row's key has, and binary data that
//! XML has as text, such as ids and encrypted messages. A placeholder is one control character that XML forbids. The
//! binary data is kept apart from the text, in the order of its placeholders.

use super::varint;
use crate::limits::COMPRESSED_ENTRY_BYTES_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The owner's address.
const OWNER: u8 = 1;
/// The owner's domain.
const DOMAIN: u8 = 2;
/// 32 hexadecimal digits in lower case. The data has their 16 bytes.
const HEX: u8 = 3;
/// A UUID in lower case. The data has its 16 bytes.
const UUID: u8 = 4;
/// Base64 with padding. The data has the number of its bytes as a varint, and the bytes.
const BASE64: u8 = 5;

/// The form of [`HEX`]. Each `x` is a digit.
const HEX_FORM: &[u8] = b"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx";
/// The form of [`UUID`]. Each `x` is a digit.
const UUID_FORM: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
/// The characters of the shortest Base64 that is replaced, which is an initialisation vector of OMEMO.
const BASE64_LENGTH_MIN: usize = 16;

/// A placeholder, and the number of bytes of text that it replaces.
type Replacement = (u8, usize);

/// Appends `rest` with placeholders to `text`, and their data to `data`. `None` if it has the byte of a placeholder, or
/// a NUL.
pub(super) fn insert(owner: &str, mut rest: &[u8], text: &mut Vec<u8>, data: &mut Vec<u8>) -> Option<()> {
    // The compiler vectorises this search, because it never ends early.
    let lowest = rest.iter().fold(u8::MAX, |lowest, byte| lowest.min(*byte));
    if lowest <= BASE64 {
        return None;
    }
    let domain = domain_of(owner);
    while let Some(position) = memchr::memchr3(b'=', b'@', b'>', rest) {
        let is_attribute = matches!(rest.get(position..)?, [b'=', b'\'' | b'"', ..]);
        let copied = rest.split_off(..=position + usize::from(is_attribute))?;
        text.extend_from_slice(copied);
        let replacement = match copied.last()? {
            b'\'' | b'"' => replace_name(OWNER, owner, rest).or_else(|| replace_id(rest, data)),
            b'@' => replace_name(DOMAIN, domain, rest),
            b'>' => replace_base64(rest, data),
            _ => None,
        };
        if let Some((placeholder, length)) = replacement {
            text.push(placeholder);
            rest = rest.get(length..)?;
        }
    }
    text.extend_from_slice(rest);
    Some(())
}

/// Appends the text that [`insert`] got. `None` if the data does not match the placeholders, or `out` gets too long.
pub(super) fn expand(owner: &str, mut text: &[u8], mut data: &[u8], out: &mut Vec<u8>) -> Option<()> {
    while let Some(position) = next_placeholder(text) {
        out.extend_from_slice(text.split_off(..position)?);
        match *text.split_off_first()? {
            OWNER => out.extend_from_slice(owner.as_bytes()),
            DOMAIN => out.extend_from_slice(domain_of(owner).as_bytes()),
            HEX => write_id(HEX_FORM, &mut data, out)?,
            UUID => write_id(UUID_FORM, &mut data, out)?,
            _ => out.extend_from_slice(STANDARD.encode(varint::read_bytes(&mut data)?).as_bytes()),
        }
        if out.len() > COMPRESSED_ENTRY_BYTES_MAX {
            return None;
        }
    }
    out.extend_from_slice(text);
    data.is_empty().then_some(())
}

/// Skips whole chunks first, in a search that the compiler vectorises.
fn next_placeholder(text: &[u8]) -> Option<usize> {
    const CHUNK: usize = 16;
    let (chunks, _) = text.as_chunks::<CHUNK>();
    let is_plain = |chunk: &&[u8; CHUNK]| chunk.iter().fold(true, |all, byte| all & (*byte > BASE64));
    let skipped = CHUNK * chunks.iter().take_while(is_plain).count();
    Some(skipped + text.get(skipped..)?.iter().position(|byte| (OWNER..=BASE64).contains(byte))?)
}

fn domain_of(owner: &str) -> &str {
    owner.split_once('@').map_or(owner, |(_, domain)| domain)
}

/// Replaces a name at the start of the text.
fn replace_name(placeholder: u8, name: &str, text: &[u8]) -> Option<Replacement> {
    let is_there = !name.is_empty() && text.starts_with(name.as_bytes());
    is_there.then_some((placeholder, name.len()))
}

/// Replaces a UUID or 32 hexadecimal digits at the start of the text.
fn replace_id(text: &[u8], data: &mut Vec<u8>) -> Option<Replacement> {
    let (placeholder, form) = if text.get(8) == Some(&b'-') { (UUID, UUID_FORM) } else { (HEX, HEX_FORM) };
    let mut id = 0_u128;
    for (expected, byte) in form.iter().zip(text.get(..form.len())?) {
        match (expected, byte) {
            (b'x', b'0'..=b'9') => id = (id << 4) | u128::from(byte - b'0'),
            (b'x', b'a'..=b'f') => id = (id << 4) | u128::from(byte - b'a' + 10),
            (b'-', b'-') => {}
            _ => return None,
        }
    }
    data.extend_from_slice(&id.to_be_bytes());
    Some((placeholder, form.len()))
}

/// Takes an id from the data, and appends it in this form.
fn write_id(form: &[u8], data: &mut &[u8], out: &mut Vec<u8>) -> Option<()> {
    let (bytes, rest) = data.split_first_chunk()?;
    *data = rest;
    let mut id = u128::from_be_bytes(*bytes);
    for character in form {
        if *character == b'x' {
            id = id.rotate_left(4);
            out.push(*b"0123456789abcdef".get((id & 0xf) as usize)?);
        } else {
            out.push(*character);
        }
    }
    Some(())
}

/// Replaces Base64 that reaches from the start of the text to a tag or a space.
/// The decoder accepts only the form that the encoder writes.
fn replace_base64(text: &[u8], data: &mut Vec<u8>) -> Option<Replacement> {
    // The search ends at the next `>` too, so that no byte is searched twice.
    let length = memchr::memchr3(b'<', b'>', b' ', text)?;
    if length < BASE64_LENGTH_MIN {
        return None;
    }
    let bytes = STANDARD.decode(text.get(..length)?).ok()?;
    varint::write_bytes(&bytes, data);
    Some((BASE64, length))
}
