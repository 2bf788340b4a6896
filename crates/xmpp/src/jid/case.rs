//! Lower case for addresses. Prepared addresses are stored, so the mapping must never change. It therefore comes from
//! the Unicode data in `Cargo.lock`, and not from `std`, whose data changes with the compiler.

use icu_casemap::CaseMapper;

/// The capital letters of Unicode 18. Stored addresses may have them, because release 0.5.0 has accepted them without
/// knowing their lower case.
#[rustfmt::skip]
const KEPT_CAPITALS: [char; 20] = [
    '\u{a7dd}', '\u{a7e2}', '\u{ab6c}', '\u{ab6d}', '\u{1df40}', '\u{1df48}', '\u{1df4a}', '\u{1df4d}', '\u{1df51}',
    '\u{1df68}', '\u{1df6a}', '\u{1df6c}', '\u{1df6e}', '\u{1df72}', '\u{1df74}', '\u{1df76}', '\u{1df78}',
    '\u{1df7a}', '\u{1df7c}', '\u{1df7e}',
];

/// Maps each character to its lower case in Unicode 17, whatever its neighbours are. So a final `Σ` becomes `σ`.
pub fn lowercase(text: impl IntoIterator<Item = char>) -> String {
    let mut lower = String::new();
    for c in text {
        match c {
            _ if c.is_ascii() => lower.push(c.to_ascii_lowercase()),
            _ if KEPT_CAPITALS.contains(&c) => lower.push(c),
            // The only letter whose lower case has two characters.
            'İ' => lower.push_str("i\u{307}"),
            _ => lower.push(CaseMapper::new().simple_lowercase(c)),
        }
    }
    lower
}
