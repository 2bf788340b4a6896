//! Words the errors of operations for people who fill in a form: with labels in place of keys, and without protocol terms.

use stentor_admin::{ControlError, ControlErrorKind, InputField};

use crate::humanize::{label, sentence};
use crate::inputs::label_of;
use crate::titles::without_command_hint;

/// The phrases of errors that use a term of the protocol, each with its replacement.
const PLAIN_PHRASES: [(&str, &str); 7] = [
    (
        "the localpart is empty, too long or has a character that is not allowed",
        "the part before the @ must be a short name without spaces and without any of \" & ' / : < >",
    ),
    (
        "the domainpart is empty, too long or not a domain name or IP address",
        "the domain must be a name such as example.org, without spaces",
    ),
    (
        "the resourcepart is empty, too long or has a character that is not allowed",
        "the part after the / is empty, too long or has a character that is not allowed",
    ),
    (", without a resource", ", without a /"),
    ("name@domain/resource", "name@domain/device"),
    ("specify an id from `stentor report list`", "it is not the id of a report"),
    (" (RFC 8265)", ""),
];

/// An error as sentences. `fields` are those of the form that has caused it, if there is one.
pub(crate) fn error_text(error: &ControlError, fields: &[InputField]) -> String {
    let label_for =
        |name: &str| fields.iter().find(|field| field.name == name).map_or_else(|| label(name), label_of);
    let mut text = input_error(&error.message, label_for).unwrap_or_else(|| error.message.clone());
    for (term, plain) in PLAIN_PHRASES {
        text = text.replace(term, plain);
    }
    let mut text = without_command_hint(&text).to_owned();
    // The console has its own lists. Other commands may be the only remedy, and stay.
    if error.kind == ControlErrorKind::NotFound {
        let sentences = text.split_inclusive(". ").filter(|sentence| !sentence.contains("`stentor "));
        text = sentences.collect::<String>().trim_end().to_owned();
    }
    sentence(&text)
}

/// Rewords an error about one field of an input, such as `members[0]: "a b": REASON`. `None` for another error.
fn input_error(message: &str, label_for: impl Fn(&str) -> String) -> Option<String> {
    if let Some(name) = message.strip_circumfix("missing field `", '`') {
        return Some(format!("fill in “{}”", label_for(name)));
    }
    let (path, rest) = message.split_once(": ")?;
    let (value, reason) = rest.strip_prefix('"')?.rsplit_once("\": ")?;
    let name = path.split('[').next()?;
    if !name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_') {
        return None;
    }
    let value = value.replace("\\\"", "\"");
    Some(format!("“{value}” is not possible in “{}”: {reason}", label_for(name)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use stentor_admin::OperationEntry;

    use super::*;

    #[test]
    fn error_of_an_input_names_the_label_and_no_protocol_term() {
        for (operation, input, expected) in [
            ("user.enable", json!({}), "Fill in “Account”."),
            (
                "user.enable",
                json!({ "jid": "a b@x" }),
                "“a b@x” is not possible in “Account”: the part before the @",
            ),
            (
                "user.enable",
                json!({ "jid": "a@x y" }),
                "“a@x y” is not possible in “Account”: the domain must be",
            ),
            (
                "group.add",
                json!({ "group": "a@x", "members": ["\"@x"] }),
                "“\"@x” is not possible in “Members”",
            ),
            (
                "session.kick",
                json!({ "jid": "a@x/" }),
                "“a@x/” is not possible in “Address”: the part after the /",
            ),
        ] {
            let entry = OperationEntry::find(operation).unwrap();
            let text = error_text(&entry.check_input(input).unwrap_err(), &entry.fields());
            assert!(text.starts_with(expected), "{text}");
        }
    }
}
