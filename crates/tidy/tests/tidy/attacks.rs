//! `docs/security.md` identifies attacks by number. Each number must appear next to a test.

use std::collections::BTreeSet;

use crate::assert_none;
use crate::repository::texts;

/// The number in `S020`.
fn number(word: &str) -> Option<u16> {
    word.strip_prefix('S').filter(|digits| digits.len() == 3)?.parse().ok()
}

/// All numbers in a text. "S071 to S073" names three.
fn numbers(text: &str) -> BTreeSet<u16> {
    let words: Vec<&str> = text
        .split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
        .collect();
    let single = words.iter().filter_map(|word| number(word));
    let ranges = words.windows(3).filter_map(|part| match part {
        [first, "to", last] => Some(number(first)?..=number(last)?),
        _ => None,
    });
    single.chain(ranges.flatten()).collect()
}

#[test]
fn each_attack_has_a_test() {
    let (manual, sources): (Vec<_>, Vec<_>) =
        texts().iter().partition(|text| text.path == "docs/security.md");
    let tested: BTreeSet<u16> = sources
        .iter()
        .filter(|text| text.path.ends_with(".rs"))
        .flat_map(|text| numbers(&text.content))
        .collect();
    let listed: BTreeSet<u16> = manual.iter().flat_map(|text| numbers(&text.content)).collect();
    assert!(listed.len() > 100, "{listed:?}");
    let missing: Vec<String> = listed.difference(&tested).map(|number| format!("S{number:03}")).collect();
    assert_none("an attack whose number stands beside no test", &missing);
}
