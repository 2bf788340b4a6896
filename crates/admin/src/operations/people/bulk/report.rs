//! The result of `user bulk`, for the API, the command and the audit log.

use std::collections::{BTreeSet, HashSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

use super::checks::AMBIGUOUS_COLUMN;
use crate::audit::list_addresses;
use crate::cli::plural;
use crate::limits::BAD_ROWS_MAX;
use crate::operations::people::account_rows::BadRow;
use crate::operations::people::table_plan::TablePlan;
use crate::people_plan::warnings_of;

/// The result of a CSV import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BulkReport {
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// Accounts that were created, or would be.
    pub created: u64,
    /// Accounts that already existed. They keep their passwords.
    pub existing: u64,
    /// The number of rows that were skipped.
    pub bad_rows: u64,
    /// The first 1,000 skipped rows.
    pub bad: Vec<BadRow>,
    /// The columns that were not used.
    pub ignored_columns: Vec<String>,
    /// The groups that get members from the file, or would.
    #[serde(default)]
    pub groups: Vec<String>,
    /// The column from which the accounts were taken, in lower case and without separators.
    #[serde(default)]
    pub account_column: String,
    /// Accounts whose name was set from the file. Zero in a dry run.
    #[serde(default)]
    pub names_set: u64,
    /// Members that were added to groups. Zero in a dry run.
    #[serde(default)]
    pub members_added: u64,
    /// The first 1,000 warnings about groups, and about the names and passwords of new accounts. These accounts are still created.
    #[serde(default)]
    pub warnings: Vec<String>,
    #[serde(skip)]
    pub(super) changed: ChangedAccounts,
}

/// The accounts that an import has changed, for the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ChangedAccounts {
    pub created: Vec<BareJid>,
    pub named: Vec<BareJid>,
    /// The accounts that have joined a group.
    pub grouped: Vec<BareJid>,
    /// The domain that the input names. Its administrators can read the entry, so it names no other domain's account.
    pub host: Option<String>,
}

impl ChangedAccounts {
    pub(super) fn describe(&self) -> Option<String> {
        let is_visible = |jid: &&BareJid| self.host.as_deref().is_none_or(|host| host == jid.domain());
        let mut parts = Vec::new();
        for (label, accounts) in
            [("created", &self.created), ("names set", &self.named), ("in groups", &self.grouped)]
        {
            let addresses: Vec<&str> = accounts.iter().filter(is_visible).map(BareJid::as_str).collect();
            if !addresses.is_empty() {
                parts.push(format!("{label}: {}", list_addresses(&addresses)));
            }
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl BulkReport {
    /// Adds the counts that a dry run has too.
    pub(super) fn add_plan(&mut self, plan: &TablePlan<'_>) {
        let mut groups = BTreeSet::new();
        for person in plan.changed.iter().chain(&plan.unchanged) {
            if person.has_account() {
                self.existing += 1;
            } else {
                self.created += 1;
            }
            groups.extend(person.groups.iter().take(person.named_groups));
        }
        self.groups.extend(groups.into_iter().map(|id| format!("{id}@{}", plan.current.host)));
        self.bad.extend(plan.bad.iter().cloned());
        // The list is cut at its end, so the warnings of single rows come last.
        self.warnings.splice(..0, [warnings_of(&plan.consequences), plan.warnings.clone()].concat());
        self.warnings.extend(plan.row_warnings.iter().cloned());
    }

    /// Adds the changes that a plan has made. `taken` has its new accounts that somebody else has created first.
    pub(super) fn add_applied(&mut self, plan: &TablePlan<'_>, taken: &HashSet<BareJid>) {
        self.created -= taken.len() as u64;
        self.existing += taken.len() as u64;
        for person in &plan.changed {
            if !person.has_account() && !taken.contains(&person.jid) {
                self.changed.created.push(person.jid.clone());
            }
            if person.new_name.is_some() {
                self.names_set += 1;
                self.changed.named.push(person.jid.clone());
            }
            let joined =
                if person.has_account() { person.joined_groups().count() } else { person.groups.len() };
            if joined > 0 {
                self.members_added += joined as u64;
                self.changed.grouped.push(person.jid.clone());
            }
        }
    }

    /// Sorts the lists, and cuts them to their limits.
    pub(super) fn finish(mut self) -> Self {
        self.groups.sort();
        self.bad.sort_by_key(|row| row.line);
        self.bad_rows = self.bad.len() as u64;
        self.bad.truncate(BAD_ROWS_MAX);
        self.warnings.truncate(BAD_ROWS_MAX);
        self
    }

    /// The lines that the command prints.
    pub(super) fn lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = self.bad.iter().map(BadRow::describe).collect();
        let more = self.bad_rows - self.bad.len() as u64;
        lines.extend((more > 0).then(|| format!("and {}", plural(more, "more bad row"))));
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        if self.account_column == AMBIGUOUS_COLUMN {
            lines.push(
                "the column \"name\" was taken as the account; if it holds people's names, add a column \"username\"".to_owned(),
            );
        }
        let ignored = self.ignored_columns.join(", ");
        lines.extend((!ignored.is_empty()).then(|| format!("ignored columns: {ignored}")));
        if !self.groups.is_empty() {
            lines.push(format!("groups: {}", self.groups.join(", ")));
        }
        let Self { created, existing, bad_rows, names_set, members_added, .. } = self;
        if *names_set > 0 || *members_added > 0 {
            lines.push(format!("names set: {names_set}; group members added: {members_added}"));
        }
        let verb = if self.is_dry_run { "dry run: to create" } else { "created" };
        lines.push(format!("{verb}: {created}; exist already: {existing}; bad rows: {bad_rows}"));
        lines
    }
}
