//! The compression of short entries. A receipt or a read marker is little more than fixed phrases and two ids, so a byte
//! for each phrase is shorter and faster than LZ4.
//!
//! The text is a sequence of parts. A byte from [`FIRST_PHRASE`] on is one of the [`PHRASES`]. A lower byte is
//! followed by that number of literal bytes.

use super::phrase_table::PHRASES;
use std::cmp::Reverse;
use std::sync::LazyLock;

/// The byte of the first phrase.
const FIRST_PHRASE: u8 = 128;
/// The most literal bytes of a short entry. In a longer text, LZ4 finds repetitions of its own.
const LITERAL_BYTES_MAX: usize = 256;

const _: () = assert!(PHRASES.len() <= 256 - FIRST_PHRASE as usize, "each phrase has a byte");

/// The first three bytes of a phrase, by which it is looked up.
type PhraseStart = u32;

/// A phrase with its byte.
struct IndexedPhrase {
    start: PhraseStart,
    text: &'static [u8],
    byte: u8,
}

/// The phrases in the order of their starts, and then the longest first.
static INDEX: LazyLock<Vec<IndexedPhrase>> = LazyLock::new(|| {
    let indexed = |(phrase, byte): (&&'static str, u8)| {
        Some(IndexedPhrase { start: start_of(phrase.as_bytes())?, text: phrase.as_bytes(), byte })
    };
    let mut index: Vec<_> = PHRASES.iter().zip(FIRST_PHRASE..=u8::MAX).filter_map(indexed).collect();
    index.sort_by_key(|phrase| (phrase.start, Reverse(phrase.text.len())));
    index
});

/// Appends the parts of a text. `None` if it is not short; `out` then has a part of them.
pub(super) fn encode(mut rest: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let mut literal_bytes = 0;
    while !rest.is_empty() {
        let (length, phrase) = next_phrase(rest, LITERAL_BYTES_MAX - literal_bytes)?;
        literal_bytes += length;
        for literal in rest.split_off(..length)?.chunks(usize::from(FIRST_PHRASE - 1)) {
            out.push(literal.len() as u8);
            out.extend_from_slice(literal);
        }
        if let Some(phrase) = phrase {
            out.push(phrase.byte);
            rest = rest.get(phrase.text.len()..)?;
        }
    }
    Some(())
}

/// Appends the text that [`encode`] got. `None` if the parts are damaged, or `text` would exceed `bytes_max`.
pub(super) fn decode(mut parts: &[u8], bytes_max: usize, text: &mut Vec<u8>) -> Option<()> {
    while let Some(&byte) = parts.split_off_first() {
        let part = match byte.checked_sub(FIRST_PHRASE) {
            Some(number) => PHRASES.get(usize::from(number))?.as_bytes(),
            None => parts.split_off(..usize::from(byte))?,
        };
        if text.len() + part.len() > bytes_max {
            return None;
        }
        text.extend_from_slice(part);
    }
    Some(())
}

/// The length of the literal text before the next phrase or the end, and that phrase. `None` if it exceeds `length_max`.
fn next_phrase(text: &[u8], length_max: usize) -> Option<(usize, Option<&'static IndexedPhrase>)> {
    for (position, byte) in text.iter().enumerate().take(length_max + 1) {
        if matches!(byte, b'<' | b'@' | b'\'' | b'"')
            && let Some(phrase) = longest_phrase(text.get(position..)?)
        {
            return Some((position, Some(phrase)));
        }
    }
    (text.len() <= length_max).then_some((text.len(), None))
}

/// The longest phrase with which the text begins.
fn longest_phrase(text: &[u8]) -> Option<&'static IndexedPhrase> {
    let start = start_of(text)?;
    let first = INDEX.partition_point(|phrase| phrase.start < start);
    let mut candidates = INDEX.get(first..)?.iter().take_while(|phrase| phrase.start == start);
    candidates.find(|phrase| text.starts_with(phrase.text))
}

fn start_of(text: &[u8]) -> Option<PhraseStart> {
    let [a, b, c] = *text.first_chunk()?;
    Some(u32::from_be_bytes([0, a, b, c]))
}
