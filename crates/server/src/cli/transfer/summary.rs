//! The outcome of an import or an export, as JSON and for people.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use stentor_import::{MigrationFinding, MigrationReport, for_people};

/// The number of names printed as text for one reason. The JSON has up to a thousand.
const NAMES_DISPLAYED_MAX: usize = 10;

const OMITTED_ADVICE: &str = "\
    These items are not transferred; the source still has them. If you do not need them, no action is needed.\n\
    Otherwise, fix the cause in the source or the settings, and run the command again. See docs/migrate.md.";
const CHANGED_ADVICE: &str =
    "No action is needed, unless a reason names one. Tell the users who are affected.";

/// The outcome of an import or an export.
#[derive(Debug, Default, Serialize)]
pub(super) struct TransferSummary {
    #[serde(flatten)]
    pub report: MigrationReport,
    /// The number of accounts, rooms, nodes and groups that were imported before, and have not changed. The counts
    /// include them.
    pub imported_before: u64,
    /// The number of accounts, rooms, nodes and groups that were imported before, and have changed since.
    pub renewed: u64,
    /// The imported rooms to which the sources give no owner who has an account.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub rooms_without_owner: BTreeSet<String>,
    /// The settings that the server lacks.
    pub settings: Vec<String>,
    pub notes: Vec<String>,
}

impl TransferSummary {
    /// Formats the summary as text. `title` is the heading of the counts.
    pub(super) fn lines(&self, title: &str) -> Vec<String> {
        let MigrationReport { sources, counts, left_out, changed, .. } = &self.report;
        let mut counts: Vec<_> = counts.iter().map(|(kind, count)| count_line(kind, *count)).collect();
        if self.imported_before > 0 {
            counts.push(format!(
                "{} of these accounts, rooms and nodes were already imported.",
                self.imported_before
            ));
        }
        if self.renewed > 0 {
            counts.push(format!(
                "Accounts, rooms and nodes that changed since the last import: {}",
                self.renewed
            ));
        }
        let sections = [
            ("Sources:", sources.clone()),
            (title, counts),
            ("Left out:", findings(left_out, OMITTED_ADVICE)),
            ("Different here:", findings(changed, CHANGED_ADVICE)),
            (
                "Rooms without an owner (`stentor room affiliate ROOM JID owner` gives them one):",
                self.rooms_without_owner.iter().cloned().collect(),
            ),
            ("Settings that are needed:", self.settings.clone()),
            ("Notes:", self.notes.clone()),
        ];
        let section = |(title, lines): (&str, Vec<String>)| {
            std::iter::once(title.to_owned())
                .chain(lines.into_iter().map(|line| format!("  {line}")))
                .collect::<Vec<_>>()
        };
        let sections = sections.into_iter().filter(|(_, lines)| !lines.is_empty());
        sections.flat_map(section).chain(self.missing_kinds_line()).collect()
    }

    /// The last line, if a whole kind of data is left out. The findings may have left the screen by then.
    fn missing_kinds_line(&self) -> Option<String> {
        let kinds: Vec<_> = self.report.missing_kinds().map(for_people).collect();
        let kinds = kinds.join(", no ");
        (!kinds.is_empty())
            .then(|| format!("This run transfers no {kinds}. The section \"Left out\" says why."))
    }
}

/// Formats the count of one kind. The kinds are plural, because they are also the keys of the JSON.
fn count_line(kind: &str, count: u64) -> String {
    let noun = match kind {
        _ if count != 1 => kind,
        "affiliations with nodes" => "affiliation with a node",
        "blocked addresses" => "blocked address",
        "items of nodes" => "item of a node",
        "members and bans of rooms" => "member or ban of a room",
        "members of groups" => "member of a group",
        "messages in rooms" => "message in a room",
        "names of removed accounts" => "name of a removed account",
        "nodes of services" => "node of a service",
        "subjects of rooms" => "subject of a room",
        "subscribers of rooms" => "subscriber of a room",
        "subscriptions to nodes" => "subscription to a node",
        _ => kind.trim_suffix('s'),
    };
    format!("{count:>9}  {}", for_people(noun))
}

/// Formats the findings of one section, followed by `advice` if there are any.
fn findings(findings: &BTreeMap<String, MigrationFinding>, advice: &str) -> Vec<String> {
    let mut lines = Vec::new();
    for (reason, MigrationFinding { count, names }) in findings {
        lines.push(format!("{count:>9}  {}", for_people(reason)));
        let more = (names.len() > NAMES_DISPLAYED_MAX).then(|| "and more; use --json to list all".to_owned());
        lines.extend(
            names
                .iter()
                .take(NAMES_DISPLAYED_MAX)
                .cloned()
                .chain(more)
                .map(|name| format!("{:13}{name}", "")),
        );
    }
    if !lines.is_empty() {
        lines.extend(advice.lines().map(str::to_owned));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_section_with_findings_has_advice() {
        let mut summary = TransferSummary::default();
        assert!(summary.lines("Imported:").is_empty());
        summary.report.record_omitted("juliet@example.org", "vCards: its XML is invalid");
        let text = summary.lines("Imported:").join("\n");
        assert!(text.contains("If you do not need them") && !text.contains(CHANGED_ADVICE), "{text}");
    }

    #[test]
    fn last_line_names_the_kinds_that_are_left_out_completely() {
        let mut summary = TransferSummary { notes: vec!["a note".to_owned()], ..TransferSummary::default() };
        summary.report.count("vCards", 1);
        summary.report.record_omitted("juliet@example.org", "vCards: its XML is invalid");
        assert_eq!(summary.lines("Imported:").last().unwrap(), "  a note");
        for kind in ["archived messages", "waiting messages"] {
            summary.report.record_omitted("juliet@example.org", &format!("{kind}: its XML is invalid"));
        }
        let last = summary.lines("Imported:").pop().unwrap();
        assert!(last.starts_with("This run transfers no archived messages, no offline messages. "), "{last}");
    }

    #[test]
    fn text_names_the_action_for_a_temporary_room_and_json_keeps_its_key() {
        let key = "the messages or items of a room or node that does not exist any more";
        let mut summary = TransferSummary::default();
        summary.report.record_omitted("hall@rooms.example.org", key);
        let text = summary.lines("Imported:").join("\n");
        assert!(text.contains("make it persistent") && !text.contains("does not exist"), "{text}");
        assert_eq!(serde_json::to_value(&summary).unwrap()["left_out"][key]["count"], 1);
    }

    #[test]
    fn text_says_offline_messages_and_json_keeps_its_key() {
        let mut summary = TransferSummary::default();
        summary.report.count("waiting messages", 1);
        summary.report.record_omitted("juliet@example.org", "waiting messages: its XML is invalid");
        let text = summary.lines("Imported:").join("\n");
        assert!(text.contains("1  offline message\n"), "{text}");
        assert!(text.contains("1  offline messages: its XML is invalid"), "{text}");
        let json = serde_json::to_value(&summary).unwrap();
        assert_eq!(json["counts"]["waiting messages"], 1);
    }
}
