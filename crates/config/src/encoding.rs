//! Finds characters of the configuration that are not UTF-8, as older editors save them.

use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::tree::{ConfigNode, ConfigTable, ConfigValue};

/// Adds an error for each text in `root` with invalid UTF-8, which was replaced by U+FFFD. Other diagnostics about
/// the same text only follow from it, so they are removed.
pub(super) fn check(root: &ConfigTable, diagnostics: &mut Vec<ConfigDiagnostic>) {
    let mut found = Vec::new();
    table(root, "", &mut found);
    diagnostics.retain(|other| found.iter().all(|one| one.location != other.location));
    diagnostics.append(&mut found);
}

// The recursion is as deep as the nesting, which toml limits to 80.
fn table(table: &ConfigTable, path: &str, diagnostics: &mut Vec<ConfigDiagnostic>) {
    for entry in &table.entries {
        node(&entry.node, &format!("{path}{}", entry.key), diagnostics);
    }
}

fn node(one: &ConfigNode, path: &str, diagnostics: &mut Vec<ConfigDiagnostic>) {
    match &one.value {
        ConfigValue::Text(text) if text.contains(char::REPLACEMENT_CHARACTER) => {
            diagnostics.push(ConfigDiagnostic {
                severity: DiagnosticSeverity::Error,
                location: one.location.clone(),
                setting: path.to_owned(),
                message: "has a character that is not valid UTF-8".to_owned(),
                allowed: "UTF-8 text; choose that encoding when you save the file".to_owned(),
            })
        }
        ConfigValue::List(items) => {
            for (index, item) in items.iter().enumerate() {
                node(item, &format!("{path}.{index}"), diagnostics);
            }
        }
        ConfigValue::Table(entries) => table(entries, &format!("{path}."), diagnostics),
        ConfigValue::Flag(_) | ConfigValue::Integer(_) | ConfigValue::Text(_) | ConfigValue::Other(_) => {}
    }
}
