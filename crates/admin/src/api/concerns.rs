//! The subjects of health alerts in responses. The description closes their list, and a generated client fails on a
//! value that its copy lacks. So `subject` is `other` for each later subject, and the open key `part` has its name.
//!
//! Commands, metrics and the reports of cluster members have no closed list, and keep the exact subject.

use serde_json::{Map, Value, json};
use stentor_engine::InterfaceVersion;

/// The list as 0.2.0 has released it. It must never grow.
const CLOSED_SUBJECTS: [&str; 14] = [
    "certificate",
    "disk",
    "database",
    "load",
    "webhook",
    "directory",
    "provider",
    "job",
    "report",
    "settings",
    "script",
    "push",
    "block-list",
    "other",
];

/// The further subjects in the list of 0.3.0. Only a token that declares this release gets them.
const SUBJECTS_OF_0_3: [&str; 5] = ["backup", "member", "component", "queue", "group"];

fn is_in_closed_list(subject: &Value) -> bool {
    CLOSED_SUBJECTS.iter().any(|name| subject == name)
}

fn entries<'a>(output: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    output.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Gives each alert of an output, and of its cluster members, a `part` and a subject of the closed list.
pub(super) fn close_subjects(output: &mut Value, written_for: Option<InterfaceVersion>) {
    for concern in entries(output, "concerns").filter_map(Value::as_object_mut) {
        let Some(subject) = concern.get_mut("subject") else { continue };
        let part = subject.clone();
        let is_declared =
            written_for == Some(InterfaceVersion::V0_3) && SUBJECTS_OF_0_3.iter().any(|name| part == *name);
        if !is_in_closed_list(subject) && !is_declared {
            *subject = "other".into();
        }
        concern.insert("part".to_owned(), part);
    }
    for member in entries(output, "members") {
        close_subjects(member, written_for);
    }
}

/// Makes the schemas describe the result of [`close_subjects`].
pub(super) fn close_subject_schema(schemas: &mut Map<String, Value>) {
    if let Some(Value::Array(choices)) = schemas.get_mut("Subject").and_then(|schema| schema.get_mut("oneOf"))
    {
        choices.retain(|choice| choice.get("const").is_some_and(is_in_closed_list));
    }
    if let Some(Value::Object(keys)) =
        schemas.get_mut("Concern").and_then(|schema| schema.get_mut("properties"))
    {
        let text =
            "The same as `subject`, or a more exact name for `other`, such as backup. Releases add names.";
        keys.insert("part".to_owned(), json!({ "type": "string", "description": text }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::openapi::description;
    use crate::monitor::AlertSubject;

    #[test]
    fn each_alert_has_a_subject_of_the_description_and_keeps_its_name() {
        let description = description();
        assert_eq!(description["components"]["schemas"]["Subject"]["enum"], json!(CLOSED_SUBJECTS));
        for (subject, name, _) in AlertSubject::ALL {
            let own = json!({ "concerns": [subject.urgent("text")] });
            let mut output = json!({ "concerns": own["concerns"], "members": [own] });
            close_subjects(&mut output, None);
            let closed = if CLOSED_SUBJECTS.contains(name) { name } else { "other" };
            let expected = json!([{ "subject": closed, "part": name, "is_urgent": true, "text": "text" }]);
            assert_eq!(output, json!({ "concerns": expected, "members": [{ "concerns": expected }] }));
        }
    }

    #[test]
    fn only_a_token_for_0_3_gets_the_subjects_of_that_release() {
        for (name, expected) in [("0.2", "other"), ("0.3", "backup"), ("0.4", "other")] {
            let mut output = json!({ "members": [{ "concerns": [{ "subject": "backup" }] }] });
            close_subjects(&mut output, InterfaceVersion::from_name(name));
            assert_eq!(
                output["members"][0]["concerns"],
                json!([{ "subject": expected, "part": "backup" }]),
                "{name}"
            );
        }
    }
}
