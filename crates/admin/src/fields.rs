//! The input of an operation as the fields of a form. They are read from its JSON schema.

use serde_json::{Map, Value};

use crate::json::too_many_values;
use crate::limits::INPUT_VALUES_MAX;
use crate::{ControlError, OperationEntry, OperationResult};

/// A field of a form.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputField {
    /// Its key in the input.
    pub name: String,
    /// Its help text.
    pub description: String,
    /// The kind of value that it takes.
    pub kind: FieldKind,
    /// The format of a text: `account`, `room`, `group`, `session`, `address`, `domain`, or another.
    pub format: String,
    /// True if it takes several values.
    pub is_list: bool,
    /// True if it needs a value.
    pub is_required: bool,
    /// The value that applies if it is left out.
    pub default: Option<String>,
    /// True for a typed setting of a room. Its description is its label. A form must show its current value.
    pub is_setting: bool,
}

/// The values of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldKind {
    /// Any text.
    Text,
    /// An XMPP address.
    Address,
    /// A password, which is not shown.
    Secret,
    /// The content of a file.
    File,
    /// Yes or no.
    Flag,
    /// A whole number.
    Number,
    /// One of these words.
    Choice(Vec<String>),
}

impl OperationEntry {
    /// The fields of its input, in the order of the command's arguments, without the deprecated ones.
    pub fn fields(&self) -> Vec<InputField> {
        let schema = self.input_schema();
        let is_required = |name: &str| list(schema.get("required")).any(|required| required == name);
        let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
        let current = properties.filter(|(_, property)| property.get("deprecated").is_none());
        let mut fields: Vec<_> =
            current.map(|(name, property)| field(name, property, is_required(name))).collect();
        let command = (self.arguments)(clap::Command::new(self.metadata.name));
        let position = |name: &str| command.get_arguments().position(|argument| argument.get_id() == name);
        let setting = |name: &str| schema.get("properties")?.get(name)?.get("x-setting")?.as_u64();
        fields.sort_by_key(|field| (setting(&field.name), position(&field.name).unwrap_or(usize::MAX)));
        fields
    }

    /// The input that a submitted form stands for. Unknown names are left out, and so are empty values except those of
    /// settings. A list takes a value for each line, and its name may be repeated.
    ///
    /// # Errors
    /// A number cannot be read, or a list is too long.
    pub fn parse_form(&self, form: &[(String, String)]) -> OperationResult<Value> {
        let mut input = Map::new();
        for field in self.fields() {
            let texts = form.iter().filter(|(name, _)| *name == field.name).map(|(_, text)| text.as_str());
            let is_sent = field.is_setting && texts.clone().next().is_some();
            let texts: Vec<&str> = match field.is_list {
                true => texts.flat_map(str::lines).map(str::trim).take(INPUT_VALUES_MAX + 1).collect(),
                false => texts.collect(),
            };
            if texts.len() > INPUT_VALUES_MAX {
                return Err(too_many_values());
            }
            let values = texts.into_iter().filter(|text| !text.is_empty()).map(|text| field.value(text));
            let mut values = values.collect::<OperationResult<Vec<_>>>()?;
            let value = match field.is_list {
                true => (is_sent || !values.is_empty()).then(|| values.into()),
                false => values.pop().or((is_sent && field.kind == FieldKind::Text).then(|| "".into())),
            };
            input.extend(value.map(|value| (field.name, value)));
        }
        Ok(input.into())
    }
}

impl InputField {
    fn value(&self, text: &str) -> OperationResult<Value> {
        let no_number = |_| ControlError::bad_request(format!("{} must be a whole number", self.name));
        Ok(match self.kind {
            FieldKind::Flag => (!matches!(text, "0" | "false" | "off" | "no")).into(),
            FieldKind::Number => text.trim().parse::<i64>().map_err(no_number)?.into(),
            FieldKind::Address => text.trim().into(),
            _ => text.into(),
        })
    }
}

fn list(value: Option<&Value>) -> impl Iterator<Item = &Value> {
    value.and_then(Value::as_array).into_iter().flatten()
}

fn field(name: &str, schema: &Value, is_required: bool) -> InputField {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let description = schema.get("description").map(text).unwrap_or_default().replace('\n', " ");
    let default = schema.get("default").filter(|value| !value.is_null() && !value.is_array()).map(text);
    let items = schema.get("items");
    let one = items.unwrap_or(schema);
    // An optional value is its own schema or null.
    let one = list(one.get("anyOf")).next().unwrap_or(one);
    let kind = kind(one);
    let format = one.get("format").map(text).unwrap_or_default();
    let is_list = items.is_some();
    let is_setting = schema.get("x-setting").is_some();
    InputField { name: name.to_owned(), description, kind, format, is_list, is_required, default, is_setting }
}

fn kind(schema: &Value) -> FieldKind {
    let documented = list(schema.get("oneOf"));
    let documented = documented.flat_map(|choice| list(choice.get("enum")).chain(choice.get("const")));
    let choices = list(schema.get("enum")).chain(documented).filter_map(Value::as_str);
    let choices: Vec<_> = choices.map(str::to_owned).collect();
    let types = schema.get("type");
    let is = |name: &str| types.into_iter().chain(list(types)).any(|found| found == name);
    match schema.get("format").and_then(Value::as_str) {
        _ if !choices.is_empty() => FieldKind::Choice(choices),
        _ if is("boolean") => FieldKind::Flag,
        _ if is("integer") => FieldKind::Number,
        Some("password") => FieldKind::Secret,
        Some("file") => FieldKind::File,
        Some("account" | "room" | "group" | "address" | "session") => FieldKind::Address,
        _ => FieldKind::Text,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fields_follow_the_arguments() {
        let check = |name: &str, expected: &[(&str, FieldKind, bool)]| {
            let fields = OperationEntry::find(name).unwrap().fields();
            let found: Vec<_> =
                fields.iter().map(|field| (&*field.name, field.kind.clone(), field.is_required)).collect();
            assert_eq!(found, expected, "{name}");
        };
        let address = FieldKind::Address;
        let text = FieldKind::Text;
        check("user.add", &[("jid", address.clone(), true), ("password", FieldKind::Secret, false)]);
        let [wait, force] = ["wait", "force"].map(|name| (name, FieldKind::Flag, false));
        check("domain.remove", &[("domain", text.clone(), true), wait, force]);
        let names = ["owner", "admin", "member", "outcast", "none"].map(str::to_owned).to_vec();
        let affiliation = ("affiliation", FieldKind::Choice(names), true);
        check("room.affiliate", &[("room", address.clone(), true), ("person", address, true), affiliation]);
    }

    #[test]
    fn form_becomes_the_input() {
        let check = |name: &str, form: &[(&str, &str)], expected: Option<Value>| {
            let form: Vec<_> = form.iter().map(|(name, text)| ((*name).into(), (*text).into())).collect();
            assert_eq!(OperationEntry::find(name).unwrap().parse_form(&form).ok(), expected, "{form:?}");
        };
        check("invite", &[("days", " 3"), ("name", ""), ("other", "x")], Some(json!({ "days": 3 })));
        check("invite", &[("days", "soon")], None);
        check(
            "domain.add",
            &[("domains", "a\r\nb\n"), ("domains", "c")],
            Some(json!({ "domains": ["a", "b", "c"] })),
        );
        check("domain.add", &[("domains", &"a\n".repeat(INPUT_VALUES_MAX + 1))], None);
        check("domain.remove", &[("wait", "on")], Some(json!({ "wait": true })));
    }
}
