//! Checks the fields of a form before its operation is called, so that an error can use the words of the form.

use serde_json::Value;
use stentor_admin::inputs::{AddressError, EndTimeInput};
use stentor_admin::operations::moderation::reports::ReportId;
use stentor_admin::operations::people::invitation_list::InvitationId;
use stentor_admin::{ControlError, InputField, OperationResult};

use crate::inputs::label_of;

/// Refuses an input that lacks a required field, or has an invalid address, id or end.
pub(crate) fn check_fields(fields: &[InputField], input: &Value) -> OperationResult<()> {
    for field in fields {
        let label = label_of(field);
        let values = match input.get(&field.name) {
            None if field.is_required => return Err(ControlError::bad_request(format!("fill in “{label}”"))),
            None => continue,
            Some(Value::Array(values)) => values.as_slice(),
            Some(value) => std::slice::from_ref(value),
        };
        for text in values.iter().filter_map(Value::as_str) {
            if let Some(problem) = problem(text, &field.format) {
                return Err(ControlError::bad_request(format!(
                    "“{text:.200}” is not possible in “{label}”: {problem}"
                )));
            }
        }
    }
    Ok(())
}

fn problem(text: &str, format: &str) -> Option<&'static str> {
    match format {
        "report" => text.parse::<ReportId>().is_err().then_some("it is not the id of a report"),
        "invitation" => {
            text.parse::<InvitationId>().is_err().then_some("it is not the id or the link of an invitation")
        }
        "until" => text.parse::<EndTimeInput>().err(),
        _ => AddressError::find(text, format).map(AddressError::in_plain_words),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use stentor_admin::OperationEntry;

    use super::*;

    #[test]
    fn error_of_an_input_names_the_label_and_no_protocol_term() {
        for (operation, input, expected) in [
            ("user.enable", json!({}), "fill in “Account”"),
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
            (
                "report.dismiss",
                json!({ "id": "7" }),
                "“7” is not possible in “ID”: it is not the id of a report",
            ),
        ] {
            let error = check_fields(&OperationEntry::find(operation).unwrap().fields(), &input).unwrap_err();
            assert!(error.message.starts_with(expected), "{error}");
        }
    }
}
