//! Explains a key that its section does not have.

use super::Config;
use super::suggest::suggestion;

/// The sections that can occur several times, and so have double brackets.
const REPEATED_SECTIONS: [&str; 6] = ["host", "profile", "webhook", "script", "block_list", "push_app"];

/// The message for `key` in a section that has the keys `known`, and the text for "allowed".
pub(super) fn explain<'a>(key: &str, known: impl Iterator<Item = &'a str> + Clone) -> (String, String) {
    // Prosody's name. The nearest of ours would be the section `admin`, which appoints nobody.
    if key == "admins" {
        return ("is not a known setting; run `stentor admin add ADDRESS` instead".to_owned(), String::new());
    }
    let hint = suggestion(key, known.clone(), "");
    let places = places(key);
    if hint.is_empty() && !places.is_empty() {
        return (format!("belongs {}", places.join(" or ")), String::new());
    }
    (format!("is not a known setting{hint}"), known.collect::<Vec<_>>().join(", "))
}

/// The places in the file at which a setting has this key.
fn places(key: &str) -> Vec<String> {
    let place = |name: &str| match name.rsplit_once('.') {
        None if name == key => Some("at the top of the file, before the first section".to_owned()),
        Some((section, last)) if last == key && REPEATED_SECTIONS.contains(&section) => {
            Some(format!("under [[{section}]]"))
        }
        Some((section, last)) if last == key => Some(format!("under [{section}]")),
        _ => None,
    };
    Config::settings().iter().filter_map(|setting| place(&setting.name)).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn errors(text: &str) -> String {
        Config::parse(Path::new("s"), text, &[]).err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn misplaced_setting_is_told_its_section() {
        for (line, expected) in [
            ("registration = 'open'", "registration: belongs under [[host]]"),
            ("keep_days = 3", "keep_days: belongs under [host.upload]"),
            ("mechanisms = []", "mechanisms: belongs under [auth] or under [[host]]"),
            ("data = 'd'", "data: belongs at the top of the file, before the first section"),
            (
                "admins = ['a@a.org']",
                "admins: is not a known setting; run `stentor admin add ADDRESS` instead",
            ),
        ] {
            let found = errors(&format!("[[host]]\ndomain = 'a.org'\n[backups]\n{line}\n"));
            assert_eq!(found, format!("s:4:1: backups.{expected}"));
        }
    }

    #[test]
    fn each_section_is_named_with_the_brackets_that_it_needs() {
        for setting in Config::settings() {
            let Some((section, _)) = setting.name.split_once('.') else { continue };
            let refuses_double_brackets = errors(&format!("[[{section}]]")).contains(": is a list;");
            assert_eq!(REPEATED_SECTIONS.contains(&section), !refuses_double_brackets, "{section}");
        }
    }
}
