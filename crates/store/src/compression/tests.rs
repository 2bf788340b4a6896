//! The format and the sizes of compressed entries, the round trip, and damaged values.

use super::codec::{compress, decompress};
use super::dictionary::DICTIONARY;
use super::fuzz_entry;
use crate::limits::COMPRESSED_ENTRY_BYTES_MAX;
use data_encoding::HEXLOWER;
use proptest::prelude::*;
use sha2::{Digest, Sha256};
use stentor_engine::LogId;

const OWNER: &str = "juliet@example.org";
const TIME: u64 = 1_798_581_287_082;
const ID: LogId = LogId((TIME << LogId::SERIAL_BITS) + 3);

/// Entries of [`OWNER`] with the id [`ID`]. Each has three lines: its name, its XML, and its stored bytes.
const GOLDEN: &str = include_str!("../../tests/golden/compressed-entries.txt");

/// Text that has a placeholder, or nearly.
const PARTS: &[&str] = &[
    "='",
    "=\"",
    "'",
    "@",
    ">",
    "<",
    " ",
    "=",
    "-",
    "0",
    "é",
    "\x01",
    "\x05",
    OWNER,
    "example.org",
    "0123456789abcdef",
    "0123456789ABCDEF",
    "6f1c0a52-93be-4d17-a8c4-",
    "0b7e5d21f9a3",
    "QUJDREVGR0hJSktM",
    "QQ==",
    "QR==",
    "</message>",
];

fn golden() -> Vec<(&'static str, &'static str, Vec<u8>)> {
    let lines: Vec<&str> = GOLDEN.lines().collect();
    let (samples, _) = lines.as_chunks::<3>();
    samples.iter().map(|[name, xml, hex]| (*name, *xml, HEXLOWER.decode(hex.as_bytes()).unwrap())).collect()
}

fn entry(time: &str, text: &str) -> Vec<u8> {
    format!(
        "<log:entry xmlns:log='urn:stentor:log:1' xmlns='jabber:client' v='1' at='{time}{text}</log:entry>"
    )
    .into()
}

#[test]
fn dictionary_never_changes() {
    assert_eq!(
        HEXLOWER.encode(&Sha256::digest(DICTIONARY)),
        "66e7d5dd2b0ca03a51e64f372285984d2a945f67ef908824c108ab51d62aeca9"
    );
}

#[test]
fn golden_entries_stay_readable() {
    assert_eq!(golden().len(), 6);
    for (name, xml, stored) in golden() {
        assert_eq!(decompress(OWNER, ID, &stored).as_deref(), Some(xml.as_bytes()), "{name}");
    }
}

/// Another version of LZ4 may choose other matches, so the bytes themselves are not compared.
#[test]
fn golden_entries_get_no_larger() {
    for (name, xml, stored) in golden() {
        let compressed = compress(OWNER, ID, xml.as_bytes()).unwrap();
        assert!(compressed.len() <= stored.len(), "{name}: {} bytes, not {}", compressed.len(), stored.len());
        assert_eq!(decompress(OWNER, ID, &compressed).as_deref(), Some(xml.as_bytes()), "{name}");
    }
}

#[test]
fn result_has_no_spare_capacity_and_nothing_of_earlier_entries() {
    let short = entry("1", "'>");
    let first = compress(OWNER, ID, &short).unwrap();
    for (name, xml, _) in golden() {
        compress(OWNER, ID, xml.as_bytes()).unwrap();
        let again = compress(OWNER, ID, &short).unwrap();
        assert_eq!(again, first, "after {name}");
        assert_eq!(again.capacity(), again.len(), "after {name}");
    }
}

#[test]
fn other_values_are_stored_as_they_are() {
    let compressed = compress(OWNER, ID, &entry("1", "'>")).unwrap();
    for (name, value) in [
        ("empty", Vec::new()),
        ("JSON", b"{\"v\":1}".to_vec()),
        ("compressed already", compressed),
        ("no time", entry("", "'>")),
        ("a leading zero", entry("01", "'>")),
        ("a time of more than 64 bits", entry("18446744073709551616", "'>")),
        ("a placeholder", entry("1", "'>\x01")),
        ("too long", entry("1", &"x".repeat(COMPRESSED_ENTRY_BYTES_MAX))),
    ] {
        assert_eq!(compress(OWNER, ID, &value), None, "{name}");
    }
}

#[test]
fn longest_entry_is_read_back() {
    let text = "x".repeat(COMPRESSED_ENTRY_BYTES_MAX - entry("1", "").len());
    let longest = entry("1", &text);
    assert_eq!(decompress(OWNER, ID, &compress(OWNER, ID, &longest).unwrap()), Some(longest));
}

#[test]
fn value_that_would_expand_too_far_is_refused() {
    let stored = compress("a", ID, &entry("1", &"='a".repeat(10_000))).unwrap();
    assert_eq!(decompress(&"a".repeat(2_000), ID, &stored), None, "by its placeholders");
    assert_eq!(decompress(OWNER, ID, b"\xf8\0\0\xff\xff\xff\xff\xff\xff\xff\x7f\0"), None, "by its length");
}

#[test]
fn truncated_value_is_refused() {
    for (name, _, stored) in golden() {
        for length in 0..stored.len() {
            assert_eq!(decompress(OWNER, ID, stored.split_at(length).0), None, "{name}, {length} bytes");
        }
    }
}

#[test]
fn flipped_bit_causes_no_panic_and_no_large_result() {
    for (_, _, stored) in golden() {
        for bit in 0..8 * stored.len() {
            let mut damaged = stored.clone();
            *damaged.get_mut(bit / 8).unwrap() ^= 1 << (bit % 8);
            fuzz_entry(&damaged);
        }
    }
}

#[test]
fn fuzz_seeds_pass() {
    fuzz_entry(include_bytes!("../../../../fuzz/seeds/entry/content"));
    fuzz_entry(include_bytes!("../../../../fuzz/seeds/entry/stored"));
}

proptest! {
    #[test]
    fn any_entry_is_read_back_exactly(
        owner in prop::sample::select(vec![OWNER, "example.org", "", "0", "'@>"]),
        id in any::<u64>(),
        time in 1..=u64::MAX,
        parts in prop::collection::vec(prop::sample::select(PARTS), 0..24),
    ) {
        let text = format!("'{}", parts.concat());
        let entry = entry(&time.to_string(), &text);
        match compress(owner, LogId(id), &entry) {
            Some(stored) => prop_assert_eq!(decompress(owner, LogId(id), &stored), Some(entry)),
            None => prop_assert!(text.contains(['\x01', '\x05'])),
        }
    }
}
