//! The words by which public rooms are indexed. The rules are part of the stored format: a room's records are removed
//! by computing its words again.

use super::listing::{RoomListing, localpart};
use std::collections::BTreeSet;
use stentor_engine::Collection;

/// An empty record for each word of each public room. Its name is the word, a space, and the address.
pub const WORDS: Collection = Collection("words");
/// The words of one room that are indexed: the first of its address, its name and its description.
const WORDS_MAX: usize = 64;
/// Bytes of a word that are indexed.
const WORD_BYTES_MAX: usize = 24;

/// True for the scripts that write no spaces between words: those of Thailand and Laos, and of East Asia. Each of
/// their characters can begin a word.
fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{e00}'..='\u{eff}' | '\u{2e80}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}')
}

/// The words of a text in lower case: its runs of letters and digits.
pub fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric()).flat_map(|run| {
        let starts = run.char_indices().filter(|(start, character)| *start == 0 || is_unspaced(*character));
        starts.filter_map(|(start, _)| {
            let word = run.get(start..)?;
            word.get(..word.floor_char_boundary(WORD_BYTES_MAX))
        })
    })
}

/// The indexed words of a room.
pub fn indexed_words(room: &str, listing: &RoomListing) -> BTreeSet<String> {
    let text = format!("{} {} {}", localpart(room), listing.name, listing.description).to_lowercase();
    let mut words = BTreeSet::new();
    for word in split(&text) {
        if words.len() < WORDS_MAX {
            words.insert(word.to_owned());
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_split_into_words() {
        for (text, expected) in [
            ("rust-lang, c++ 2024!", "rust lang c 2024"),
            ("größe", "größe"),
            ("東京都", "東京都 京都 都"),
            ("aяяяяяяяяяяяяя", "aяяяяяяяяяяя"),
            ("++", ""),
        ] {
            assert_eq!(split(text).collect::<Vec<_>>().join(" "), expected);
        }
    }
}
