//! Stored addresses depend on Unicode data. These tests fail if an upgrade of a library changes it.

use icu_properties::CodePointMapData;
use icu_properties::props::GeneralCategory;
use stentor_xmpp::{folded, lowercase, nickname_comparison_key, prepare_localpart};

/// The expected values are from `char::to_lowercase` of Rust 1.95, with which release 0.5.0 has prepared addresses.
#[test]
fn lower_case_is_that_of_unicode_17() {
    let mut count = 0;
    let mut checksum = 0_u64;
    for c in '\0'..=char::MAX {
        let lower = lowercase([c]);
        if lower.chars().ne([c]) {
            count += 1;
            for part in [c].into_iter().chain(lower.chars()) {
                checksum = checksum.wrapping_mul(31).wrapping_add(part.into());
            }
        }
    }
    assert_eq!((count, checksum), (1488, 0x9eec_1ab1_2fd3_019a));
}

#[test]
fn capital_letter_of_unicode_18_stays_in_an_address() {
    let name = "A\u{a7dd}";
    assert_eq!(prepare_localpart(name).unwrap(), "a\u{a7dd}");
    assert_eq!(nickname_comparison_key(name), "a\u{a7dd}");
    assert_eq!(folded(name), "a\u{a7dd}");
}

/// A resource or a foreign localpart may have a character that is unassigned today. Before you take newer data, check
/// whether it gives such a character a lower case or a decomposition, and keep the old result if it does.
#[test]
fn unicode_data_is_of_version_18() {
    let categories = CodePointMapData::<GeneralCategory>::new();
    let unassigned: usize =
        categories.iter_ranges_for_value(GeneralCategory::Unassigned).map(Iterator::count).sum();
    assert_eq!(unassigned, 801_723);
}
