//! Turns names into the terms of the index, and matches search texts against them.
//!
//! An account's stored text is all that its terms depend on. So its old terms can be deleted by computing them again.

use std::collections::BTreeSet;

use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_entity_core::fold_for_search;
use stentor_entity_core::names::search_key;
use stentor_xmpp::BareJid;

use crate::limits::{NAME_TERM_BYTES_MAX, NAME_TERMS_MAX};
use crate::range::prepare_domain_prefix;

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// A text without case and accents. An umlaut gives two spellings, because addresses write `ü` as `u` or as `ue`.
/// So do an apostrophe and the dots of ё, which people leave out.
fn spellings(text: &str) -> BTreeSet<String> {
    let lower = stentor_xmpp::folded(text);
    let expanded = lower.replace('ä', "ae").replace('ö', "oe").replace('ü', "ue");
    let joined = lower.replace(['\'', '’', 'ʼ'], "");
    [fold_for_search(&lower), search_key(&lower), search_key(&expanded), search_key(&joined)].into()
}

/// The distinct words in all spellings of these names.
fn words_of(names: &[Option<&str>]) -> BTreeSet<String> {
    let spellings: Vec<String> = names.iter().copied().flatten().flat_map(spellings).collect();
    spellings.iter().flat_map(|spelling| words(spelling)).map(str::to_owned).collect()
}

/// The words by which an account is found, separated by spaces. Those of the assigned name come first, so that long
/// names of the person's choice cannot push them beyond the limit of terms.
pub(super) fn indexed_text(account: &BareJid, profile: &ProfileSummary) -> String {
    let assigned = words_of(&[profile.assigned_name.as_deref()]);
    let own = words_of(&[account.local(), profile.full_name.as_deref(), profile.nickname.as_deref()]);
    let all: Vec<&str> = assigned.iter().chain(own.difference(&assigned)).map(String::as_str).collect();
    all.join(" ")
}

fn term(word: &str) -> &str {
    word.get(..word.floor_char_boundary(NAME_TERM_BYTES_MAX)).unwrap_or(word)
}

/// The terms of an indexed text: each suffix of each word. So any part of a word is the beginning of a term.
pub(super) fn terms(text: &str) -> BTreeSet<&str> {
    let suffixes =
        words(text).flat_map(|word| word.char_indices().skip(1).filter_map(|(start, _)| word.get(start..)));
    words(text).chain(suffixes).map(term).take(NAME_TERMS_MAX).collect()
}

/// A search text.
pub(crate) struct NameQuery {
    /// The spellings of the part before an `@`.
    spellings: BTreeSet<String>,
    /// The beginning of the domain, if the text has an `@`.
    domain: String,
}

impl NameQuery {
    pub(crate) fn new(text: &str) -> Self {
        let (name, domain) = text.split_once('@').unwrap_or((text, ""));
        Self { spellings: spellings(name), domain: prepare_domain_prefix(domain.trim()) }
    }

    /// The beginnings of the terms to look up: the longest word of each spelling.
    pub(super) fn term_prefixes(&self) -> BTreeSet<&str> {
        let longest =
            self.spellings.iter().filter_map(|spelling| words(spelling).max_by_key(|word| word.len()));
        longest.map(term).collect()
    }

    /// True if the search finds the person with this address and these names.
    pub(crate) fn finds(&self, account: &BareJid, profile: &ProfileSummary) -> bool {
        // A text without a letter or a digit would match everybody.
        !self.term_prefixes().is_empty() && self.matches(account, &indexed_text(account, profile))
    }

    /// True if each word of one spelling is a part of the account's indexed text.
    pub(super) fn matches(&self, account: &BareJid, text: &str) -> bool {
        account.domain().starts_with(&self.domain)
            && self.spellings.iter().any(|spelling| words(spelling).all(|word| text.contains(word)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domain_is_found_in_any_spelling() {
        let account = BareJid::new(Some("anna"), "bücher.example").unwrap();
        for typed in ["anna@xn--bcher-kva.example", "anna@BU\u{308}", "anna@"] {
            assert!(NameQuery::new(typed).matches(&account, "anna"), "{typed}");
        }
    }

    #[test]
    fn any_part_of_a_name_or_address_is_found() {
        for (local, name, typed, expected) in [
            ("anna.mueller", "", "Müller", true),
            ("am", "Anna Müller", "mueller", true),
            ("am", "Anna Müller", "ULLE", true),
            ("am", "Anna Müller", "müller, ann", true),
            ("am", "Anna Müller", "ben müller", false),
            ("po", "Pat O’Brien", "obrien", true),
            ("po", "Pat O’Brien", "o'brien", true),
            ("jg", "José García", "garcia", true),
            ("pi", "Пётр Иванов", "петр", true),
            ("pi", "Петр Иванов", "Пётр", true),
            ("tt", "田中太郎", "太", true),
            ("sw", "Sabine Wolfeschlegelsteinhausen", "schlegelsteinhaus", true),
            ("anna.chen", "", "chen@example", true),
            ("anna.chen", "", "chen@other", false),
        ] {
            let account = BareJid::new(Some(local), "example.org").unwrap();
            let profile = ProfileSummary { full_name: Some(name.to_owned()), ..ProfileSummary::default() };
            let text = indexed_text(&account, &profile);
            let query = NameQuery::new(typed);
            let is_candidate = terms(&text)
                .iter()
                .any(|term| query.term_prefixes().iter().any(|prefix| term.starts_with(prefix)));
            assert_eq!(is_candidate && query.matches(&account, &text), expected, "{typed} in {text}");
        }
    }
}
