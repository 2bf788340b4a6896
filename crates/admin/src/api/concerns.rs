//! The key `part` of the health alerts in responses, which is a second name for `subject`.

use serde_json::{Map, Value, json};

fn entries<'a>(output: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    output.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Gives each alert of an output, and of its cluster members, its `part`.
pub(super) fn add_parts(output: &mut Value) {
    for concern in entries(output, "concerns").filter_map(Value::as_object_mut) {
        if let Some(subject) = concern.get("subject").cloned() {
            concern.insert("part".to_owned(), subject);
        }
    }
    for member in entries(output, "members") {
        add_parts(member);
    }
}

/// Makes the schemas describe the result of [`add_parts`].
pub(super) fn add_part_schema(schemas: &mut Map<String, Value>) {
    if let Some(Value::Object(keys)) =
        schemas.get_mut("Concern").and_then(|schema| schema.get_mut("properties"))
    {
        keys.insert("part".to_owned(), json!({ "type": "string", "description": "The same as `subject`." }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::openapi::description;
    use crate::monitor::AlertSubject;

    #[test]
    fn each_alert_has_its_own_subject_which_the_description_knows() {
        let description = description();
        let schema = &description["components"]["schemas"]["Subject"];
        assert_eq!((&schema["type"], schema.get("enum")), (&json!("string"), None));
        for (subject, name, _) in AlertSubject::ALL {
            assert!(schema["examples"].as_array().unwrap().contains(&json!(name)), "{name}");
            let own = json!({ "concerns": [subject.urgent("text")] });
            let mut output = json!({ "concerns": own["concerns"], "members": [own] });
            add_parts(&mut output);
            let expected = json!([{ "subject": name, "part": name, "is_urgent": true, "text": "text" }]);
            assert_eq!(output, json!({ "concerns": expected, "members": [{ "concerns": expected }] }));
        }
    }
}
