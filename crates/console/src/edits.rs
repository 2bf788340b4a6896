//! Finds what a person has changed in a form that starts with current values.
//!
//! The form carries the values that it showed. Each field is compared in three versions: as shown, as submitted, and as
//! it is on the server now. So a form that was open for a while does not undo what others have changed meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use stentor_admin::{ControlError, FieldKind, InputField, OperationEntry, OperationResult};

use crate::generic_output::{at, plain};
use crate::inputs::{is_multi_line, label_of};
use crate::request::{ConsoleRequest, FormValues};

/// The hidden field with the values that the form showed, as JSON.
pub(crate) const SHOWN_FIELD: &str = "_shown";

/// The key in [`SHOWN_FIELD`] that says whose values they are.
const SUBJECT_KEY: &str = "_subject";

/// An operation whose form starts with the current values.
struct EditForm {
    operation: &'static str,
    /// The operation that shows the current values, and their path in its output. It may lead to a list of addresses.
    source: (&'static str, &'static [&'static str]),
    /// The text field that it edits. Without one, it edits a room's settings.
    text_field: Option<&'static str>,
}

const EDIT_FORMS: [EditForm; 6] = [
    EditForm { operation: "room.config", source: ("room.show", &["values"]), text_field: None },
    EditForm { operation: "room.set-defaults", source: ("room.defaults", &["values"]), text_field: None },
    EditForm { operation: "welcome.change", source: ("welcome.show", &[]), text_field: Some("text") },
    EditForm { operation: "profile.change", source: ("profile.show", &[]), text_field: Some("name") },
    EditForm {
        operation: "user.set-groups",
        source: ("user.groups", &["entries"]),
        text_field: Some("groups"),
    },
    EditForm { operation: "group.change", source: ("group.show", &[]), text_field: Some("name") },
];

/// A person's edit of a form field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FieldEdit {
    /// It must not be saved.
    Untouched,
    /// It must be saved.
    Changed,
    /// The person has changed it, and somebody else has changed it to another value.
    Conflict,
}

impl FieldEdit {
    fn compare<T: PartialEq>([shown, submitted, current]: [T; 3]) -> Self {
        if submitted == shown {
            Self::Untouched
        } else if current == shown || current == submitted {
            Self::Changed
        } else {
            Self::Conflict
        }
    }

    /// Compares the versions of a single-line field. Browsers remove line breaks from its value.
    pub(crate) fn of_line(shown: &str, submitted: &str, current: &str) -> Self {
        Self::compare([shown, submitted, current].map(|text| text.trim().replace(['\r', '\n'], "")))
    }

    fn of_field(field: &InputField, shown: &str, submitted: &str, current: &str) -> Self {
        let versions = [shown, submitted, current];
        if field.is_list {
            let entries = |text| str::lines(text).map(str::trim).filter(|line| !line.is_empty());
            Self::compare(versions.map(|text| entries(text).collect::<BTreeSet<_>>()))
        } else if is_multi_line(field) {
            Self::compare(versions.map(|text| text.replace("\r\n", "\n")))
        } else {
            Self::of_line(shown, submitted, current)
        }
    }
}

/// The values on the server that a form edits.
pub(crate) struct CurrentValues {
    /// The edited fields, each with its current value as the form shows it.
    fields: Vec<(InputField, String)>,
    /// The fields that say what is edited, such as the room.
    subject_fields: Vec<String>,
    /// Identifies what is edited: a domain, or the values of `subject_fields` as JSON.
    subject: String,
}

/// A submitted form, compared with what it showed.
#[derive(Default)]
pub(crate) struct FormEdits {
    /// The names of the fields that must not be saved.
    pub untouched: Vec<String>,
    /// The names of the fields that the person has changed.
    pub changed: Vec<String>,
    /// A sentence about each field whose current value the person has not seen, and would overwrite.
    pub conflicts: Vec<String>,
    /// True if the form showed the values of another subject, such as another room.
    pub is_other_subject: bool,
}

impl CurrentValues {
    /// Reads the current values. `None` if the form edits none, or does not name its subject yet.
    pub(crate) async fn load(
        request: &ConsoleRequest,
        entry: &OperationEntry,
        domain: &str,
        values: &FormValues,
    ) -> OperationResult<Option<Self>> {
        let Some(form) = EDIT_FORMS.iter().find(|form| form.operation == entry.metadata.name) else {
            return Ok(None);
        };
        let (source, path) = form.source;
        let source = OperationEntry::find(source)?;
        let input = request.parse_form(source, domain, values).await?;
        crate::group_forms::check_typed_names(&input)?;
        crate::field_checks::check_fields(&source.fields(), &input)?;
        let subject_fields: Vec<_> = source.fields().into_iter().map(|field| field.name).collect();
        // A form may name its domain or leave it out, and means the same one.
        let subject = if subject_fields == ["host"] {
            input.get("host").and_then(Value::as_str).unwrap_or(domain).to_owned()
        } else {
            input.to_string()
        };
        let output = request.dispatch(source.metadata.name, input).await?;
        if at(&output, &["has_more"]) == true {
            return Err(ControlError::refused(
                "the list is too long for this form; change its entries one by one",
            ));
        }
        let mut fields = Vec::new();
        for field in entry.fields() {
            let is_edited = field.is_setting || form.text_field == Some(field.name.as_str());
            if is_edited && field.kind != FieldKind::Secret {
                let text = match at(&output, path) {
                    Value::Array(entries) => {
                        field_text(&entries.iter().map(|entry| at(entry, &["jid"]).clone()).collect())
                    }
                    object => field_text(at(object, &[&field.name])),
                };
                fields.push((field, text));
            }
        }
        Ok(Some(Self { fields, subject_fields, subject }))
    }

    /// The current value of a field, if the form edits it.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(field, _)| field.name == name).map(|(_, text)| text.as_str())
    }

    /// The value of [`SHOWN_FIELD`] for a form that shows these values.
    pub(crate) fn to_json(&self) -> String {
        let texts = self.fields.iter().map(|(field, text)| (field.name.clone(), Value::from(text.as_str())));
        let subject = (SUBJECT_KEY.to_owned(), Value::from(self.subject.as_str()));
        Value::Object(texts.chain([subject]).collect()).to_string()
    }

    /// Compares a submitted form with what it showed. A form that showed no values counts as a fresh one.
    /// If the person has chosen another subject, each value that differs from that subject's is a conflict.
    pub(crate) fn compare(&self, values: &FormValues) -> FormEdits {
        let shown: BTreeMap<String, String> =
            serde_json::from_str(values.get(SHOWN_FIELD)).unwrap_or_default();
        let is_other_subject = shown.get(SUBJECT_KEY).is_some_and(|subject| *subject != self.subject);
        let mut edits = FormEdits { is_other_subject, ..FormEdits::default() };
        for (field, current) in &self.fields {
            let submitted =
                if field.is_list { values.all(&field.name) } else { values.get(&field.name).to_owned() };
            let edit = match shown.get(&field.name) {
                _ if !values.contains(&field.name) => FieldEdit::Untouched,
                Some(_) if is_other_subject => match FieldEdit::of_field(field, current, &submitted, current)
                {
                    FieldEdit::Untouched => FieldEdit::Untouched,
                    FieldEdit::Changed | FieldEdit::Conflict => FieldEdit::Conflict,
                },
                Some(shown) => FieldEdit::of_field(field, shown, &submitted, current),
                None if submitted.is_empty() => FieldEdit::Untouched,
                None => FieldEdit::of_field(field, current, &submitted, current),
            };
            match edit {
                FieldEdit::Untouched => edits.untouched.push(field.name.clone()),
                FieldEdit::Changed => edits.changed.push(field.name.clone()),
                FieldEdit::Conflict => {
                    edits.conflicts.push(format!("“{}” is now “{current}”.", label_of(field)))
                }
            }
        }
        edits
    }

    /// True if an input only names its subject. A box that is not ticked asks for nothing.
    pub(crate) fn is_only_subject(&self, input: &Value) -> bool {
        let mut entries = input.as_object().into_iter().flatten();
        entries.all(|(name, value)| self.subject_fields.contains(name) || *value == false)
    }
}

/// A value as the text of its field. A list has a line for each entry.
fn field_text(value: &Value) -> String {
    match value {
        Value::Bool(is_set) => is_set.to_string(),
        Value::Array(entries) => entries.iter().map(plain).collect::<Vec<_>>().join("\n"),
        value => plain(value),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_own_changes_are_saved() {
        for (shown, submitted, current, expected) in [
            ("a", "a", "theirs", FieldEdit::Untouched),
            ("two\nlines", "twolines", "two\nlines", FieldEdit::Untouched),
            ("a", "", "a", FieldEdit::Changed),
            ("a", "same", "same", FieldEdit::Changed),
            ("a", "mine", "theirs", FieldEdit::Conflict),
        ] {
            assert_eq!(
                FieldEdit::of_line(shown, submitted, current),
                expected,
                "{shown} {submitted} {current}"
            );
        }
    }
}
