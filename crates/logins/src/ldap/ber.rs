//! The limits for a directory's messages in BER (RFC 4511 5.1). The reader of `ldap3` has none: it recurses by the depth
//! of its input, and keeps a message of any size. So it gets only bytes that have passed here.

use std::io::{self, ErrorKind};

use futures_util::FutureExt as _;
use ldap3::asn1::{StructureTag, parse_tag};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::entry::LdapEntry;
use super::limits::{DEPTH_MAX, ELEMENTS_MAX, MESSAGE_BYTES_MAX};

const CONSTRUCTED: u8 = 0x20;
/// Set in the first byte of a length if its other bits count the bytes that follow.
const LONG_FORM: u8 = 0x80;

/// Reads one message, and no byte more. The error is `InvalidData` if it is malformed or above a limit.
pub(super) async fn read(from: &mut (impl AsyncRead + Unpin), bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut message = Vec::new();
    let length = loop {
        message.push(from.read_u8().await?);
        if let Some((_, length, _)) = header(&message) {
            break length;
        }
    };
    if length > bytes_max {
        return Err(invalid(&format!("has more than {bytes_max} bytes")));
    }
    if from.take(length as u64).read_to_end(&mut message).await? < length {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    check(&message, DEPTH_MAX, &mut { ELEMENTS_MAX }).map(|()| message)
}

/// The first element of these bytes. `None` if they are malformed or above a limit.
pub(super) fn parse(bytes: &[u8]) -> Option<StructureTag> {
    check(bytes, DEPTH_MAX, &mut { ELEMENTS_MAX }).ok()?;
    Some(parse_tag(bytes).ok()?.1)
}

/// The tag, the length and the bytes after them. `None` if the header is not whole.
fn header(bytes: &[u8]) -> Option<(u8, usize, &[u8])> {
    let ([tag, first], rest) = bytes.split_first_chunk()?;
    if first & LONG_FORM == 0 {
        return Some((*tag, usize::from(*first), rest));
    }
    let (digits, rest) = rest.split_at_checked(usize::from(first & !LONG_FORM))?;
    let length = digits.iter().fold(0_usize, |sum, digit| sum.saturating_mul(256) | usize::from(*digit));
    Some((*tag, length, rest))
}

/// Checks a sequence of elements. `depth_left` also bounds this function's own recursion.
fn check(mut bytes: &[u8], depth_left: usize, elements_left: &mut usize) -> io::Result<()> {
    while !bytes.is_empty() {
        let element =
            header(bytes).and_then(|(tag, length, rest)| Some((tag, rest.split_at_checked(length)?)));
        let (tag, (content, rest)) = element.ok_or_else(|| invalid("is not valid LDAP"))?;
        let too_many = || invalid(&format!("has more than {ELEMENTS_MAX} elements"));
        *elements_left = elements_left.checked_sub(1).ok_or_else(too_many)?;
        if tag & CONSTRUCTED != 0 {
            let too_deep = || invalid(&format!("is nested more than {DEPTH_MAX} levels deep"));
            check(content, depth_left.checked_sub(1).ok_or_else(too_deep)?, elements_left)?;
        }
        bytes = rest;
    }
    Ok(())
}

fn invalid(why: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("the response {why}"))
}

/// The fuzz target. For each accepted message, `ldap3` must find the same end, so that it reads nothing unchecked.
pub fn fuzz(mut bytes: &[u8]) {
    while let Some(Ok(message)) = read(&mut bytes, MESSAGE_BYTES_MAX).now_or_never() {
        let parsed = parse_tag(&message).ok();
        assert_eq!(parsed.as_ref().map(|(rest, _)| rest.len()), Some(0));
        let parts = parsed.and_then(|(_, message)| message.expect_constructed());
        for part in parts.into_iter().flatten() {
            drop(LdapEntry::parse(part));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header(tag: u8, length: usize) -> Vec<u8> {
        [&[tag, 0x84][..], &(length as u32).to_be_bytes()].concat()
    }

    #[tokio::test]
    async fn message_is_read_up_to_each_limit() {
        let nested = |depth| (0..depth).rev().flat_map(|left| header(0x30, 6 * left)).collect();
        let wide = |count: usize| [header(0x30, 2 * (count - 1)), [4, 0].repeat(count - 1)].concat();
        for (message, expected) in [
            (nested(DEPTH_MAX), ""),
            (nested(DEPTH_MAX + 1), "levels deep"),
            (nested(50_000), "levels deep"),
            (wide(ELEMENTS_MAX), ""),
            (wide(ELEMENTS_MAX + 1), "elements"),
            ([header(4, MESSAGE_BYTES_MAX), vec![0; MESSAGE_BYTES_MAX]].concat(), ""),
            (header(4, MESSAGE_BYTES_MAX + 1), "bytes"),
            ([&[4, 0x89, 1][..], &[0; 8]].concat(), "bytes"),
            (vec![0x30, 2, 4, 1], "not valid LDAP"),
        ] {
            match read(&mut &message[..], MESSAGE_BYTES_MAX).await {
                Ok(read) => assert!(expected.is_empty() && read == message, "{expected}"),
                Err(error) => {
                    assert!(!expected.is_empty() && error.to_string().ends_with(expected), "{error}")
                }
            }
        }
    }
}
