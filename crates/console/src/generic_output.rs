//! Renders the output of any operation from its JSON and its schema.

use serde_json::Value;
use stentor_admin::{OperationEntry, next_cursor, qr};

use crate::humanize::{self, label};
use crate::view::{ConsolePage, NoticeBox, PropertyCard, SecretCard, StatusTone, TableCard, TableCell};

/// Keys that only serve paging and status, and are not displayed.
const PAGING_KEYS: [&str; 4] = ["done", "has_more", "is_dry_run", "next"];

/// The keys of an object in the order of its struct. Those that may be missing come last.
pub(crate) fn keys(schema: &Value) -> Vec<&str> {
    let required = schema.get("required").and_then(Value::as_array).into_iter().flatten();
    let mut keys: Vec<_> = required.filter_map(Value::as_str).collect();
    let all = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
    let optional: Vec<_> = all.map(|(key, _)| key.as_str()).filter(|key| !keys.contains(key)).collect();
    keys.extend(optional);
    keys
}

/// A part of a value or a schema. It is null if there is none.
pub(crate) fn at<'a>(value: &'a Value, path: &[&str]) -> &'a Value {
    path.iter().try_fold(value, |value, key| value.get(key)).unwrap_or(&Value::Null)
}

/// The value of `after` with which the operation continues. `None` if it is complete.
pub(crate) fn resume_cursor(entry: &OperationEntry, output: &Value) -> Option<String> {
    let cursor = next_cursor(output)?;
    let takes_cursor = entry.fields().iter().any(|field| field.name == "after");
    takes_cursor.then(|| plain(cursor))
}

/// A link or a token in the output, with its key. It is shown only once.
pub(crate) fn secret(output: &Value) -> Option<(&'static str, &str)> {
    ["url", "uri", "token", "secret"].into_iter().find_map(|key| Some((key, output.get(key)?.as_str()?)))
}

/// Adds an operation's output to a page.
pub(crate) fn add(page: &mut ConsolePage, entry: &OperationEntry, output: &Value) {
    let Some((key, secret)) = secret(output) else {
        add_value(page, "", output, &entry.output_schema());
        return;
    };
    let is_link = key.starts_with("ur");
    let time = |(key, unit)| {
        Some(format!(" It works once, within {}.", humanize::count(output.get(key)?.as_u64()?, unit)))
    };
    let time = [("days", "day"), ("hours", "hour"), ("minutes", "minute")].into_iter().find_map(time);
    let validity = if is_link { time.unwrap_or_default() } else { String::new() };
    page.add(SecretCard {
        title: if is_link { "Send this link" } else { "Copy this token" },
        hint: format!("It is shown only once.{validity}"),
        secret: secret.to_owned(),
        code: if is_link { qr::svg(secret) } else { String::new() },
    });
}

fn add_value(page: &mut ConsolePage, title: &str, value: &Value, schema: &Value) {
    if let Some(rows) = value.as_array() {
        page.add(table(title, rows, at(schema, &["items"])));
        return;
    }
    let Some(object) = value.as_object() else {
        page.add(NoticeBox::new(StatusTone::Plain, plain(value)));
        return;
    };
    let mut keys = keys(schema);
    if keys.is_empty() {
        keys.extend(object.keys().map(String::as_str));
    }
    let parts = keys.into_iter().filter(|key| !PAGING_KEYS.contains(key));
    let parts = parts.filter_map(|key| Some((key, object.get(key).filter(|value| !value.is_null())?)));
    let (nested, simple): (Vec<_>, Vec<_>) =
        parts.partition(|(key, value)| *key == "entries" || is_nested(value));
    let property = |(key, value)| {
        let help = at(schema, &["properties", key, "description"]).as_str().unwrap_or_default();
        let help = if help.starts_with("True if") {
            String::new()
        } else {
            help.split_inclusive(". ").next().unwrap_or_default().replace('`', "")
        };
        (label(key), cell(key, value).with_note(help))
    };
    if !simple.is_empty() {
        page.add(PropertyCard {
            title: title.to_owned(),
            facts: simple.iter().copied().map(property).collect(),
        });
    }
    for (key, value) in nested {
        let title = if key == "entries" { String::new() } else { label(key) };
        add_value(page, &title, value, at(schema, &["properties", key]));
    }
}

/// True if the value needs a card of its own. A list of single words fits into the property card.
fn is_nested(value: &Value) -> bool {
    let is_long = |value: &Value| value.is_object() || value.as_str().is_some_and(|text| text.contains(' '));
    value.is_object() || value.as_array().is_some_and(|values| values.iter().any(is_long))
}

fn table(title: &str, rows: &[Value], schema: &Value) -> TableCard {
    let keys = keys(schema);
    let mut table = TableCard::new(title, &[], "There is nothing to show.");
    table.columns =
        if keys.is_empty() { vec![String::new()] } else { keys.iter().map(|key| label(key)).collect() };
    for row in rows {
        let cells = keys.iter().map(|key| cell(key, at(row, &[key])));
        table.add(if keys.is_empty() { vec![cell("", row)] } else { cells.collect() }, []);
    }
    table
}

fn cell(key: &str, value: &Value) -> TableCell {
    if let ("time" | "ended" | "expires", Some(time)) = (key, value.as_str()) {
        return TableCell::time(time);
    }
    TableCell::text(match value.as_u64() {
        Some(seconds) if key.ends_with("_seconds") => humanize::duration(seconds),
        Some(bytes) if key.ends_with("bytes") => humanize::bytes(bytes),
        _ => plain(value),
    })
}

/// A value as text. Each object in a list has a line.
pub(crate) fn plain(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(is) => if *is { "yes" } else { "no" }.to_owned(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
        Value::Array(values) => {
            let between = if values.iter().any(Value::is_object) { "\n" } else { ", " };
            values.iter().map(plain).collect::<Vec<_>>().join(between)
        }
        Value::Object(object) => {
            let parts = object.iter().filter(|(_, value)| !value.is_null());
            parts.map(|(key, value)| format!("{key}: {}", plain(value))).collect::<Vec<_>>().join(", ")
        }
    }
}
