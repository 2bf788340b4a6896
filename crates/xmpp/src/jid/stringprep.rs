//! Nodeprep and Resourceprep (RFC 6122 appendices A and B), which ejabberd, Prosody and most client libraries still
//! use. They allow much that PRECIS refuses: symbols in a localpart, a middle dot in a nickname, and the invisible
//! characters with which phones write emoji.
//!
//! Characters added after Unicode 3.2 are allowed, as in the queries of RFC 3454 7. The rule for right-to-left text
//! is omitted: it only rejects addresses, and such an address exists at its own server regardless.

use super::lowercase;
use icu_normalizer::ComposingNormalizerBorrowed;
use stringprep::tables;

/// Nodeprep, without the check for the characters that separate the parts of an address.
pub(super) fn nodeprep(text: &str) -> Option<String> {
    prepare(text.chars().flat_map(tables::case_fold_for_nfkc)).filter(|prepared| !prepared.contains(' '))
}

/// Folds the case of a text and normalizes it (NFKC), for comparison with another text.
pub fn folded(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    // The tables lack the scripts that came after Unicode 3.2.
    let lower = lowercase(text.chars());
    let folded = lower.chars().flat_map(tables::case_fold_for_nfkc);
    ComposingNormalizerBorrowed::new_nfkc().normalize_iter(folded).collect()
}

/// Resourceprep.
pub(super) fn resourceprep(text: &str) -> Option<String> {
    prepare(text.chars())
}

fn prepare(text: impl Iterator<Item = char>) -> Option<String> {
    let mapped = text.filter(|c| !tables::commonly_mapped_to_nothing(*c));
    let prepared: String = ComposingNormalizerBorrowed::new_nfkc().normalize_iter(mapped).collect();
    (!prepared.is_empty() && !prepared.contains(is_prohibited)).then_some(prepared)
}

fn is_prohibited(c: char) -> bool {
    // These isolate the direction of text. They are newer than the tables, and deceive a reader as those of C.8 do.
    matches!(c, '\u{2066}'..='\u{2069}')
        || tables::non_ascii_space_character(c)
        || tables::ascii_control_character(c)
        || tables::non_ascii_control_character(c)
        || tables::private_use(c)
        || tables::non_character_code_point(c)
        || tables::inappropriate_for_plain_text(c)
        || tables::inappropriate_for_canonical_representation(c)
        || tables::change_display_properties_or_deprecated(c)
        || tables::tagging_character(c)
}
