//! The heading, the introduction and the button of an operation's form. They come from its help.

use serde_json::Value;
use stentor_admin::{OperationEffect, OperationEntry};

use crate::humanize::{capital, sentence};
use crate::limits::BUTTON_BYTES_MAX;

/// The title and button text of operations whose help mentions a terminal, or begins with a verb that says too little.
const TITLE_OVERRIDES: &[(&str, &str, &str)] = &[
    ("announce", "Send an announcement", "Send"),
    ("archive.export", "Show an account's archive", "Show"),
    ("block.list", "Addresses that an account has blocked", "Show"),
    ("cluster.dismiss", "Dismiss a crashed cluster member", "Dismiss"),
    ("cluster.slots", "Slots per cluster member", "Show"),
    ("cluster.drain", "Drain and stop this cluster member", "Drain and stop"),
    ("contact.list", "Contacts of an account", "Show"),
    ("domain.add", "Add domains", "Add domains"),
    ("domain.remove", "Delete a domain with all its data", "Delete"),
    ("file.delete", "Delete a file", "Delete"),
    ("file.list", "Files of an account", "Show"),
    ("group.move", "Move accounts to another group", "Move"),
    ("invitation.links", "Invitations to hand out", "Show"),
    ("invite", "Invite somebody", "Invite somebody"),
    ("ldap.status", "Last LDAP sync", "Show"),
    ("node.list", "Nodes", "Show"),
    ("report.dismiss", "Dismiss reports", "Dismiss"),
    ("room.config", "Settings of a room", "Save"),
    ("room.history", "History of a room", "Search"),
    ("room.set", "Create or change a room with its members", "Save"),
    ("room.set-defaults", "Settings of new rooms", "Save"),
    ("sheet.export", "Export the list of people", "Export"),
    ("sheet.import", "Import the list of people", "Preview the changes"),
    ("token.create", "Create a token", "Create a token"),
    ("trace", "Trace messages", "Trace"),
    ("user.ban-many", "Ban accounts", "Ban"),
    ("user.banned", "Banned addresses", "Show"),
    ("user.befriend", "Make two accounts contacts", "Make them contacts"),
    ("user.cleanups", "Clean-ups", "Show"),
    ("user.delete-many", "Delete accounts with their own chats and contacts", "Delete"),
    ("user.disable-many", "Disable accounts", "Disable"),
    ("user.enable-many", "Enable accounts", "Enable"),
    ("user.export", "Export an account's data", "Export"),
    ("user.mute", "Mute a person", "Mute"),
    ("user.muted", "Muted people", "Show"),
    ("user.onboard", "Create an account", "Create an account"),
    ("user.restore", "Restore accounts", "Restore"),
    ("user.set-groups", "Change the groups", "Save"),
    ("user.trash", "Delete accounts", "Delete"),
    ("user.unban", "Lift a ban", "Lift the ban"),
    ("user.unmute", "Lift a mute", "Lift the mute"),
    ("user.unrestrict", "Lift the restriction of accounts", "Lift the restriction"),
    ("welcome.change", "Welcome message", "Save"),
];

fn title_override(entry: &OperationEntry) -> Option<(&'static str, &'static str)> {
    TITLE_OVERRIDES
        .iter()
        .find(|(name, ..)| *name == entry.metadata.name)
        .map(|(_, title, button)| (*title, *button))
}

/// The text up to the first of these separators.
fn until<'a>(text: &'a str, separators: &[&str]) -> &'a str {
    let end = separators.iter().filter_map(|separator| text.find(separator)).min();
    text.get(..end.unwrap_or(text.len())).unwrap_or_default()
}

/// The first clause of an operation's help. If it destroys something, a later clause may say so, and stays.
pub(crate) fn title(entry: &OperationEntry) -> String {
    let separators: &[_] = if entry.metadata.effect == OperationEffect::Destroys {
        &[": ", ". ", " ("]
    } else {
        &[": ", ". ", " (", ", "]
    };
    title_override(entry)
        .map_or_else(|| until(&entry.summary(), separators).to_owned(), |(title, _)| title.to_owned())
}

/// The text of the button that calls an operation.
pub(crate) fn button(entry: &OperationEntry) -> String {
    let title = title(entry);
    match title_override(entry) {
        Some((_, button)) => button.to_owned(),
        _ if title.len() <= BUTTON_BYTES_MAX => title,
        _ => title.split(' ').take(1).collect(),
    }
}

/// True if a part of a help text is about the command line.
fn mentions_command(text: &str) -> bool {
    text.contains("`stentor ") || text.contains("--") || text.contains("JSON")
}

/// A field's help without the sentences and clauses that name a command.
pub(crate) fn without_commands(help: &str) -> String {
    let parts = help.split_inclusive(". ").flat_map(|sentence| sentence.split_inclusive(", "));
    let kept: String = parts.filter(|part| !part.contains("`stentor ")).collect();
    kept.trim_end_matches([',', ' ']).replace('`', "")
}

/// The heading, and the rest of the help. Sentences that name a command are left out.
pub(crate) fn heading(entry: &OperationEntry) -> (String, String) {
    let schema = entry.input_schema();
    let help = schema.get("description").and_then(Value::as_str).unwrap_or_default();
    let help =
        help.replace("\n\n", ". ").replace(".. ", ". ").replace('\n', " ").replace("--dry-run", "a dry run");
    let first = until(&help, &[": ", ". "]);
    let rest = help.get(first.len()..).unwrap_or_default().trim_start_matches([':', '.']).split(". ");
    let rest = rest.map(str::trim).filter(|part| !part.is_empty() && !mentions_command(part));
    let intro = rest.map(|part| sentence(&capital(&part.replace('`', "")))).collect::<Vec<_>>().join(" ");
    (title_override(entry).map_or(until(first, &[" ("]), |(title, _)| title).to_owned(), intro)
}

#[cfg(test)]
mod tests {
    use stentor_admin::OPERATIONS;

    use super::*;

    #[test]
    fn no_form_repeats_its_heading() {
        for entry in OPERATIONS {
            let (heading, intro) = heading(entry);
            assert!(!intro.starts_with(&heading) && !intro.contains("stentor "), "{heading}: {intro}");
        }
        assert!(TITLE_OVERRIDES.iter().all(|(name, ..)| OperationEntry::find(name).is_ok()));
    }

    #[test]
    fn no_form_mentions_the_shell() {
        let mut found = Vec::new();
        for entry in OPERATIONS.iter().filter(|entry| !entry.metadata.is_local) {
            let (heading, intro) = heading(entry);
            let helps = entry.fields().into_iter().map(|field| without_commands(&field.description));
            for text in helps.chain([heading, intro, button(entry)]) {
                let lower = text.to_lowercase();
                if ["stentor ", "--", "the command", "print ", "shell"]
                    .iter()
                    .any(|word| lower.contains(word))
                {
                    found.push(format!("{}: {text}", entry.metadata.name));
                }
            }
        }
        assert_eq!(found, [""; 0]);
    }
}
