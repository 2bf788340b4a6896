//! One shape for all lists: `entries`, `has_more` and `next`. An output that is an object gets the keys that it lacks.
//! An array cannot get keys, so its operation has a second route.

use serde_json::{Map, Value, json};

use crate::OperationEntry;

/// The suffix of the paged route of an operation that returns an array.
pub(super) const PAGE_SUFFIX: &str = ".page";
/// The keys under which an output has its list.
const LIST_KEYS: [&str; 3] = ["entries", "webhooks", "scripts"];
/// The keys of an entry that can serve as `after` for the next page. The first one present is used.
const CURSOR_KEYS: [&str; 5] = ["id", "jid", "group", "domain", "name"];

impl OperationEntry {
    /// True if its output is a bare array.
    pub(super) fn returns_array(&self) -> bool {
        self.output_schema().get("items").is_some()
    }
}

/// The value of `after` that continues a list. `None` if the list is complete, or the output is not a list.
pub fn next_cursor(output: &Value) -> Option<&Value> {
    let of_last = || {
        output.get("has_more").filter(|has_more| **has_more == true)?;
        let last = output.get("entries")?.as_array()?.last()?;
        CURSOR_KEYS.into_iter().find_map(|key| last.get(key))
    };
    output.get("next").or_else(of_last).filter(|next| !next.is_null())
}

/// Adds the missing paging keys to an output, if it is a list.
pub(super) fn add_paging_keys(output: &mut Value) {
    let next = next_cursor(output).cloned();
    let Some((object, list)) = output.as_object_mut().and_then(with_list) else { return };
    object.entry("has_more").or_insert(next.is_some().into());
    object.insert("next".to_owned(), next.into());
    if let Some(list) = list {
        object.insert("entries".to_owned(), list);
    }
}

/// Adds the missing paging keys to the schema of an output, if it is a list.
pub(super) fn add_paging_schema(schema: &mut Value) {
    let properties = schema.get_mut("properties").and_then(Value::as_object_mut);
    let Some((properties, list)) = properties.and_then(with_list) else { return };
    properties.extend(list.map(|list| ("entries".to_owned(), list)));
    let has_more = json!({ "type": "boolean", "description": "True if more entries may follow." });
    properties.entry("has_more").or_insert(has_more);
    let next = json!({ "type": ["string", "integer", "null"], "description": "Pass this as `after` to get the next page." });
    properties.entry("next").or_insert(next);
    if let Some(Value::Array(required)) = schema.get_mut("required") {
        let missing = ["entries", "has_more", "next"].map(Value::from).into_iter();
        required.extend(missing.filter(|key| !required.contains(key)).collect::<Vec<_>>());
    }
}

/// The object if it has a list, and a copy of that list if its key is not `entries`.
fn with_list(object: &mut Map<String, Value>) -> Option<(&mut Map<String, Value>, Option<Value>)> {
    let key = LIST_KEYS.into_iter().find(|key| object.contains_key(*key))?;
    let list = if key == "entries" { None } else { object.get(key).cloned() };
    Some((object, list))
}

#[cfg(test)]
mod tests {
    use crate::OPERATIONS;

    #[test]
    fn manual_names_each_operation_that_returns_an_array() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/api.md");
        let manual = std::fs::read_to_string(path).unwrap();
        let paragraph = manual.split("\n\n").find(|paragraph| paragraph.contains("`.page`")).unwrap();
        for entry in OPERATIONS.iter().filter(|entry| !entry.metadata.is_local) {
            let name = entry.metadata.name;
            assert_eq!(paragraph.contains(&format!("`{name}`")), entry.returns_array(), "{name}");
        }
    }
}
