//! PRECIS (RFC 8264): the two string classes, the profiles UsernameCaseMapped and OpaqueString (RFC 8265), and the
//! comparison of the profile Nickname (RFC 8266).
//!
//! The properties of characters are computed by the algorithm of RFC 8264 8, from the same Unicode data as in `idna`.
//! So recent letters and emoji are known, while IANA's registry ends with Unicode 6.3. The same algorithm checks the
//! labels of domain names (RFC 5892) after their mapping.

use super::{bidi, context, lowercase};
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use icu_properties::props::{
    DefaultIgnorableCodePoint, GeneralCategory as Category, HangulSyllableType as Hangul,
    NoncharacterCodePoint,
};
use icu_properties::{CodePointMapData, CodePointSetData};

/// A string class (RFC 8264 4).
#[derive(Clone, Copy, PartialEq, Eq)]
enum StringClass {
    Identifier,
    Freeform,
}

/// The property of a code point (RFC 8264 8). Unassigned code points are disallowed in both classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PrecisProperty {
    Valid,
    /// Valid only in the FreeformClass (FREE_PVAL, ID_DIS).
    Freeform,
    /// Valid only in some contexts (CONTEXTJ, CONTEXTO).
    Context,
    Disallowed,
}

/// UsernameCaseMapped (RFC 8265 3.3). `None` if the text is not allowed.
pub(super) fn username_case_mapped(text: &str) -> Option<String> {
    until_stable(text, |text| {
        let wide = DecomposingNormalizerBorrowed::new_nfkd();
        let mut mapped = String::with_capacity(text.len());
        for c in text.chars() {
            // RFC 8265 3.3.1: full-width and half-width forms become normal characters.
            match c {
                '\u{3000}' | '\u{ff01}'..='\u{ffee}' => {
                    mapped.extend(wide.normalize_iter(std::iter::once(c)))
                }
                _ => mapped.push(c),
            }
        }
        if !is_allowed(&mapped, StringClass::Identifier) {
            return None;
        }
        let lower = lowercase(mapped.chars());
        let composed = ComposingNormalizerBorrowed::new_nfc().normalize(&lower);
        bidi::is_satisfied(&composed).then(|| composed.into_owned())
    })
}

/// OpaqueString (RFC 8265 4.2). `None` if the text is not allowed.
pub(super) fn opaque_string(text: &str) -> Option<String> {
    until_stable(text, |text| {
        if !is_allowed(text, StringClass::Freeform) {
            return None;
        }
        let is_space = |c: char| category(c) == Category::SpaceSeparator;
        let mapped: String = text.chars().map(|c| if is_space(c) { ' ' } else { c }).collect();
        Some(ComposingNormalizerBorrowed::new_nfc().normalize(&mapped).into_owned())
    })
}

/// The form in which nicknames are compared (RFC 8266 2.4). `None` if the text keeps changing. It leaves out the
/// invisible characters that the profile disallows, because RFC 6122 admits some of them to an address.
pub(super) fn nickname_comparison_key(nick: &str) -> Option<String> {
    let is_invisible =
        |c: char| CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c) && !context::has_rule(c);
    until_stable(nick, |text| {
        let text = text.replace(is_invisible, "");
        let is_space = |c: char| category(c) == Category::SpaceSeparator;
        let words: Vec<&str> = text.split(is_space).filter(|word| !word.is_empty()).collect();
        let lower = lowercase(words.join(" ").chars());
        Some(ComposingNormalizerBorrowed::new_nfkc().normalize(&lower).into_owned())
    })
}

/// True if a label is a U-label (RFC 5892 3). UTS #46 has mapped it before, but accepts symbols such as emoji.
pub(super) fn is_u_label(label: &str) -> bool {
    !label.contains(is_in_ignorable_block) && is_allowed(label, StringClass::Identifier)
}

/// RFC 8264 7: the rules are applied until the text no longer changes. A text that keeps changing is refused.
pub(super) fn until_stable(text: &str, apply: impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut text = apply(text)?;
    for _ in 0..3 {
        let again = apply(&text)?;
        if again == text {
            return Some(text);
        }
        text = again;
    }
    None
}

fn is_allowed(text: &str, class: StringClass) -> bool {
    let in_class = |c| match property(c) {
        PrecisProperty::Valid | PrecisProperty::Context => true,
        PrecisProperty::Freeform => class == StringClass::Freeform,
        PrecisProperty::Disallowed => false,
    };
    !text.is_empty() && text.chars().all(in_class) && context::is_satisfied(text)
}

/// The algorithm of RFC 8264 8, in its order. The section numbers below are those of RFC 8264.
fn property(c: char) -> PrecisProperty {
    match c {
        // 9.6, Exceptions.
        'ß' | 'ς' | '\u{6fd}' | '\u{6fe}' | '\u{f0b}' | '〇' => return PrecisProperty::Valid,
        '\u{640}' | '\u{7fa}' | '\u{302e}' | '\u{302f}' | '\u{3031}'..='\u{3035}' | '\u{303b}' => {
            return PrecisProperty::Disallowed;
        }
        _ if context::has_rule(c) => return PrecisProperty::Context,
        // 9.11, ASCII7. The rest of ASCII are control characters and the space.
        '!'..='~' => return PrecisProperty::Valid,
        _ => {}
    }
    match CodePointMapData::<Hangul>::new().get(c) {
        Hangul::LeadingJamo | Hangul::VowelJamo | Hangul::TrailingJamo => return PrecisProperty::Disallowed,
        _ => {}
    }
    let category = category(c);
    let is_ignorable = CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c)
        || CodePointSetData::new::<NoncharacterCodePoint>().contains(c);
    if is_ignorable || matches!(category, Category::Unassigned | Category::Control) {
        return PrecisProperty::Disallowed;
    }
    // 9.17, HasCompat.
    let is_own_nfkc = || ComposingNormalizerBorrowed::new_nfkc().is_normalized(c.encode_utf8(&mut [0; 4]));
    match category {
        Category::Format | Category::PrivateUse | Category::Surrogate => PrecisProperty::Disallowed,
        Category::LineSeparator | Category::ParagraphSeparator => PrecisProperty::Disallowed,
        Category::LowercaseLetter
        | Category::UppercaseLetter
        | Category::OtherLetter
        | Category::DecimalNumber
        | Category::ModifierLetter
        | Category::NonspacingMark
        | Category::SpacingMark
            if is_own_nfkc() =>
        {
            PrecisProperty::Valid
        }
        _ => PrecisProperty::Freeform,
    }
}

fn category(c: char) -> Category {
    CodePointMapData::<Category>::new().get(c)
}

/// RFC 5892 2.4: combining marks for symbols, musical symbols, ancient Greek musical notation.
fn is_in_ignorable_block(c: char) -> bool {
    matches!(c, '\u{20d0}'..='\u{20ff}' | '\u{1d100}'..='\u{1d1ff}' | '\u{1d200}'..='\u{1d24f}')
}
