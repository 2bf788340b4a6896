//! The languages of the pages for users. Each is a Fluent file in `languages/`. A message has text and at
//! most one variable.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use actix_web::HttpRequest;
use actix_web::http::header::{AcceptLanguage, Header as _, Quality};
use fluent_syntax::ast::{Entry, Pattern, PatternElement};
use fluent_syntax::parser::parse_runtime;

/// English comes first.
const FILES: [(&str, &str); 6] = [
    ("en", include_str!("languages/en.ftl")),
    ("de", include_str!("languages/de.ftl")),
    ("fr", include_str!("languages/fr.ftl")),
    ("es", include_str!("languages/es.ftl")),
    ("ru", include_str!("languages/ru.ftl")),
    ("ar", include_str!("languages/ar.ftl")),
];

static LANGUAGES: LazyLock<[PageLanguage; FILES.len()]> = LazyLock::new(|| FILES.map(PageLanguage::new));

/// The messages in one language.
pub struct PageLanguage {
    /// The language tag (BCP 47).
    pub(super) code: &'static str,
    /// True if it is written from right to left.
    pub(super) is_right_to_left: bool,
    messages: BTreeMap<&'static str, Pattern<&'static str>>,
}

impl PageLanguage {
    fn new((code, file): (&'static str, &'static str)) -> Self {
        let message = |entry: Entry<&'static str>| match entry {
            Entry::Message(message) => Some((message.id.name, message.value?)),
            _ => None,
        };
        let entries = parse_runtime(file).unwrap_or_else(|(readable, _)| readable).body;
        Self {
            code,
            is_right_to_left: code == "ar",
            messages: entries.into_iter().filter_map(message).collect(),
        }
    }

    fn english() -> &'static Self {
        let [english, ..] = &*LANGUAGES;
        english
    }

    /// The browser's preferred language, or else English.
    pub(super) fn from_request(request: &HttpRequest) -> &'static Self {
        let mut header = AcceptLanguage::parse(request).unwrap_or(AcceptLanguage(Vec::new()));
        // RFC 9110 12.4.2: a weight of 0 means "not acceptable".
        header.0.retain(|preference| preference.quality > Quality::ZERO);
        let preferences = header.ranked();
        let mut tags =
            preferences.iter().filter_map(|preference| Some(preference.item()?.primary_language()));
        tags.find_map(|tag| LANGUAGES.iter().find(|language| language.code.eq_ignore_ascii_case(tag)))
            .unwrap_or_else(Self::english)
    }

    /// The text of the message with this id.
    pub fn text(&self, id: &str) -> String {
        self.format(id, "")
    }

    /// A message with a value for its variable. It is HTML if the value is.
    pub fn format(&self, id: &str, value: &str) -> String {
        // Unicode isolate characters keep an address in its own text direction.
        let variable =
            if self.is_right_to_left { format!("\u{2068}{value}\u{2069}") } else { value.to_owned() };
        let parts =
            self.messages.get(id).into_iter().flat_map(|message| &message.elements).map(|part| match part {
                PatternElement::TextElement { value } => *value,
                PatternElement::Placeable { .. } => variable.as_str(),
            });
        parts.collect()
    }
}

#[cfg(test)]
mod tests {
    use actix_web::test::TestRequest;

    use super::*;

    #[test]
    fn language_with_weight_zero_is_not_chosen() {
        for (header, code) in [("de;q=0", "en"), ("de;q=0, fr;q=0.1", "fr"), ("de;q=0.1", "de")] {
            let request = TestRequest::default().insert_header(("Accept-Language", header)).to_http_request();
            assert_eq!(PageLanguage::from_request(&request).code, code, "{header}");
        }
    }

    #[test]
    fn each_language_has_all_messages_with_their_variables() {
        let variables = |file: &'static str| {
            let messages = file.lines().filter_map(|line| line.split_once(" = "));
            messages
                .map(|(id, text)| (id, text.split(' ').find(|word| word.starts_with('$'))))
                .collect::<Vec<_>>()
        };
        for ((code, file), language) in FILES.into_iter().zip(LANGUAGES.iter()) {
            assert_eq!(variables(file), variables(FILES[0].1), "{code}");
            assert_eq!(language.messages.len(), variables(file).len(), "{code}");
            assert!(
                !file.contains(['<', '>', '&', '"']) && (code == "en" || file.contains("Model-translated")),
                "{code}"
            );
        }
    }

    #[test]
    fn browser_gets_its_preferred_language() {
        for (header, expected) in [
            ("de-CH,de;q=0.9,en;q=0.8", "de"),
            ("ja, en;q=0.5, AR;q=0.7", "ar"),
            ("ja, *;q=0.5", "en"),
            (";;q=é", "en"),
        ] {
            let request = TestRequest::default()
                .insert_header(("accept-language", header.as_bytes()))
                .to_http_request();
            assert_eq!(PageLanguage::from_request(&request).code, expected, "{header}");
        }
    }
}
