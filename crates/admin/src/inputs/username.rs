//! Derives a username from a person's name.

use stentor_xmpp::{folded, prepare_localpart};

/// The most characters of a derived username. People have to type it.
const CHARACTERS_MAX: usize = 64;

/// The username for a person's name: its words in lower case, joined by dots. `Anna Müller` gives `anna.mueller`.
///
/// A name keeps its script. Characters that a username cannot have are left out, and so are words whose direction of
/// writing differs from that of the first word. `None` if the name has no letter or digit.
pub fn username_for(name: &str) -> Option<String> {
    let mut username = String::new();
    let mut separator = "";
    for character in folded(name).chars() {
        if character.is_whitespace() || ".,;/_・·".contains(character) {
            separator = ".";
        } else if character == '-' && separator.is_empty() {
            separator = "-";
        } else if let Some(longer) = appended(&username, separator, character) {
            username = longer;
            separator = "";
        }
        if username.chars().count() >= CHARACTERS_MAX {
            break;
        }
    }
    if username.is_empty() { None } else { Some(username) }
}

/// The username with a further character. `None` if the result is not a valid username.
fn appended(username: &str, separator: &str, character: char) -> Option<String> {
    // An accent or a vowel sign needs a letter before it.
    let needs_letter = character.is_ascii() || username.is_empty();
    if needs_letter && !character.is_alphanumeric() {
        return None;
    }
    let separator = if username.is_empty() { "" } else { separator };
    let longer = match character {
        'ä' => format!("{username}{separator}ae"),
        'ö' => format!("{username}{separator}oe"),
        'ü' => format!("{username}{separator}ue"),
        _ => format!("{username}{separator}{character}"),
    };
    prepare_localpart(&longer).ok().map(std::borrow::Cow::into_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_in_any_script_gives_valid_username() {
        for (name, expected) in [
            ("Anna Müller", Some("anna.mueller")),
            ("  Jean-Luc  O'Neill, Jr. ", Some("jean-luc.oneill.jr")),
            ("Jörg Strauß", Some("joerg.strauss")),
            ("José García", Some("josé.garcía")),
            ("Иван Петров", Some("иван.петров")),
            ("王 伟", Some("王.伟")),
            ("प्रिया शर्मा", Some("प्रिया.शर्मा")),
            ("محمد علي Smith", Some("محمد.علي")),
            ("<b>Eve</b> 🎉", Some("beve.b")),
            ("- 🎉 -", None),
            ("", None),
        ] {
            assert_eq!(username_for(name).as_deref(), expected, "{name:?}");
        }
        assert_eq!(username_for(&"a".repeat(5000)).map(|username| username.len()), Some(CHARACTERS_MAX));
    }
}
