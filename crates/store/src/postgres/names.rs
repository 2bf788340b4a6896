//! Names in the keys of the tables. An index accepts rows of at most 2,704 bytes, but a JID can have 3,071. So a long
//! name is cut, and a digest replaces the rest. Long names with the same beginning are ordered by their digests. All
//! others are ordered like strings in the program.

use crate::row::RowOwner;
use sha2::{Digest, Sha256};
use std::borrow::Cow;

/// The longest name of an owner that is stored unchanged, in bytes.
const OWNER_BYTES_MAX: usize = 500;
/// The longest name of a record that is stored unchanged, in bytes.
const KEY_BYTES_MAX: usize = 1_900;
/// The longest name of a collection, in bytes. The program has only fixed, short ones.
pub(super) const COLLECTION_BYTES_MAX: usize = 200;

const _: () = assert!(
    OWNER_BYTES_MAX + KEY_BYTES_MAX + COLLECTION_BYTES_MAX + 2 + 64 <= 2_704,
    "a row of an index with its headers must fit"
);

/// A cut name is one byte longer than the longest uncut one, so the two can never be equal.
const fn cut(max: usize) -> usize {
    max + 1 - 32
}

fn shortened(name: &[u8], max: usize) -> Cow<'_, [u8]> {
    if name.len() <= max {
        return Cow::Borrowed(name);
    }
    let mut short = name.get(..cut(max)).unwrap_or_default().to_vec();
    short.extend(Sha256::digest(name));
    Cow::Owned(short)
}

/// A key in its stored form.
pub(super) fn key(key: &str) -> Cow<'_, [u8]> {
    shortened(key.as_bytes(), KEY_BYTES_MAX)
}

/// The full key, if the stored form is cut.
pub(super) fn long_key(key: &str) -> Option<&[u8]> {
    (key.len() > KEY_BYTES_MAX).then_some(key.as_bytes())
}

/// An owner's name: the kind's letter and the address.
pub(super) fn name(kind: u8, address: &str) -> Vec<u8> {
    [&[kind], address.as_bytes()].concat()
}

/// An owner's name in its stored form.
pub(super) fn owner(name: &[u8]) -> Cow<'_, [u8]> {
    shortened(name, OWNER_BYTES_MAX)
}

/// The owner with this name. `None` if the name is invalid.
pub(super) fn parsed(name: &[u8]) -> Option<RowOwner> {
    let (kind, address) = name.split_first()?;
    Some(RowOwner { kind: *kind, address: std::str::from_utf8(address).ok()?.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_names_are_cut() {
        for (bytes, stored) in [(0, 0), (1, 1), (1_900, 1_900), (1_901, 1_901), (9_000, 1_901)] {
            let name = "x".repeat(bytes);
            assert_eq!(key(&name).len(), stored, "{bytes}");
            assert_eq!(long_key(&name).is_some(), bytes > KEY_BYTES_MAX, "{bytes}");
            assert_eq!(*key(&name) == *name.as_bytes(), bytes <= KEY_BYTES_MAX, "{bytes}");
        }
        let alike = [format!("{}a", "x".repeat(3_000)), format!("{}b", "x".repeat(3_000))];
        let [one, other] = &alike;
        assert_ne!(key(one), key(other));
        assert_eq!(owner(&[b'u'; 500]).len(), 500);
        assert_eq!(owner(&[b'u'; 501]).len(), 501);
    }
}
