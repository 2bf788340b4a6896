//! Finds characters of the configuration that are not UTF-8, as older editors save them.

use super::mistake::{Mistake, Severity};
use super::tree::{Node, Table, Value};

/// Adds a mistake for each text in `root` with such a character, which was replaced by U+FFFD. Other mistakes about
/// the same text only follow from it, so they are removed.
pub(super) fn check(root: &Table, mistakes: &mut Vec<Mistake>) {
    let mut found = Vec::new();
    table(root, "", &mut found);
    mistakes.retain(|other| found.iter().all(|one| one.place != other.place));
    mistakes.append(&mut found);
}

// The recursion is as deep as the nesting, which toml limits to 80.
fn table(table: &Table, path: &str, mistakes: &mut Vec<Mistake>) {
    for entry in &table.entries {
        node(&entry.node, &format!("{path}{}", entry.key), mistakes);
    }
}

fn node(one: &Node, path: &str, mistakes: &mut Vec<Mistake>) {
    match &one.value {
        Value::Text(text) if text.contains(char::REPLACEMENT_CHARACTER) => mistakes.push(Mistake {
            severity: Severity::Error,
            place: one.place.clone(),
            setting: path.to_owned(),
            what: "has a letter that is not UTF-8".to_owned(),
            allowed: "text in UTF-8, which editors offer where a file is saved".to_owned(),
        }),
        Value::List(items) => {
            for (index, item) in items.iter().enumerate() {
                node(item, &format!("{path}.{index}"), mistakes);
            }
        }
        Value::Table(entries) => table(entries, &format!("{path}."), mistakes),
        Value::Flag(_) | Value::Integer(_) | Value::Text(_) | Value::Other(_) => {}
    }
}
