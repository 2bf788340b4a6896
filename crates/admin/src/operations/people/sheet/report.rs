//! The changes of an import, as people read them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::operations::people::account_rows::BadRow;
use crate::people_plan::{Consequence, ConsequenceKind};
use crate::{ControlError, OperationResult};

/// The changes that a spreadsheet makes to the list of people. No list of people in it is shortened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetReport {
    /// False for a preview.
    pub is_applied: bool,
    /// The value of `apply` that makes these changes. `null` if the file has bad rows.
    pub code: Option<String>,
    /// The domain of the people.
    pub host: String,
    /// The people who get an account or an invitation.
    pub added: Vec<SheetNewcomer>,
    /// The people who get another name.
    pub renamed: Vec<SheetRename>,
    /// The people who join or leave groups.
    pub moved: Vec<SheetMove>,
    /// The accounts that are disabled, because the file does not have them.
    pub disabled: Vec<SheetPerson>,
    /// The disabled accounts that are enabled, because the file has them. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub enabled: Vec<SheetPerson>,
    /// The invited people whose invitations are deleted, because the file does not have them.
    pub uninvited: Vec<SheetPerson>,
    /// The names of the groups that are created.
    pub new_groups: Vec<String>,
    /// The number of rows that change nothing.
    pub unchanged: u64,
    /// The effects on people that the file does not show, the gravest first. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub consequences: Vec<Consequence>,
    /// The warnings. They do not stop the import.
    pub warnings: Vec<String>,
    /// The number of bad rows. A file with one changes nothing.
    pub bad_rows: u64,
    /// The first 1,000 bad rows.
    pub bad: Vec<BadRow>,
}

/// A person in the list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetPerson {
    /// The person's address.
    pub jid: String,
    /// The person's name.
    pub name: Option<String>,
    /// The `kind` of each of the report's `consequences` that concerns the person. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(with = "Vec<String>")]
    pub consequences: Vec<ConsequenceKind>,
}

/// A person who is added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetNewcomer {
    /// The person.
    #[serde(flatten)]
    pub person: SheetPerson,
    /// The names of the person's groups.
    pub groups: Vec<String>,
    /// True if the person gets an invitation, and false for an account.
    pub is_invited: bool,
    /// True if the person was invited before, by a link that has expired. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_expired_link: bool,
}

/// A person who gets another name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetRename {
    /// The person, with the new name.
    #[serde(flatten)]
    pub person: SheetPerson,
    /// The name before the import.
    pub old_name: Option<String>,
}

/// A person who joins or leaves groups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SheetMove {
    /// The person.
    #[serde(flatten)]
    pub person: SheetPerson,
    /// The names of the groups that the person leaves.
    pub leaves: Vec<String>,
    /// The names of the groups that the person joins.
    pub joins: Vec<String>,
}

impl SheetPerson {
    fn describe(&self) -> String {
        match &self.name {
            Some(name) => format!("{name} ({})", self.jid),
            None => self.jid.clone(),
        }
    }

    /// The line for a change of the person: `verb`, the person, `details`, and each consequence in brackets.
    fn line(&self, verb: &str, details: &str) -> String {
        let consequences: String =
            self.consequences.iter().map(|kind| format!(" [{}]", kind.phrase())).collect();
        format!("{verb} {}{details}{consequences}", self.describe())
    }
}

impl SheetReport {
    /// The person of each change.
    pub fn people(&self) -> impl Iterator<Item = &SheetPerson> {
        let added = self.added.iter().map(|added| &added.person);
        let renamed = self.renamed.iter().map(|renamed| &renamed.person);
        let moved = self.moved.iter().map(|moved| &moved.person);
        added.chain(renamed).chain(moved).chain(&self.disabled).chain(&self.enabled).chain(&self.uninvited)
    }

    /// True if the import changes anything.
    pub fn has_changes(&self) -> bool {
        self.people().next().is_some()
    }

    /// A short hash of everything that the report shows.
    pub(super) fn digest(&self) -> OperationResult<String> {
        let json = serde_json::to_vec(self).map_err(ControlError::unexpected)?;
        Ok(format!("{:.16}", data_encoding::HEXLOWER.encode(&Sha256::digest(json))))
    }

    /// One line for each change, warning and bad row, and then the sums.
    pub(super) fn lines(&self) -> Vec<String> {
        let list = |groups: &[String]| if groups.is_empty() { "-".to_owned() } else { groups.join("; ") };
        let mut lines: Vec<String> =
            self.new_groups.iter().map(|name| format!("create the group {name}")).collect();
        for SheetNewcomer { person, groups, is_invited, has_expired_link } in &self.added {
            let verb = if *is_invited { "invite" } else { "create" };
            let expired = if *has_expired_link { ", whose link has expired" } else { "" };
            lines.push(person.line(verb, &format!("{expired}, groups: {}", list(groups))));
        }
        for SheetRename { person, old_name } in &self.renamed {
            lines.push(person.line("rename", &format!(", was: {}", old_name.as_deref().unwrap_or("-"))));
        }
        for SheetMove { person, leaves, joins } in &self.moved {
            lines.push(person.line("move", &format!(", leaves: {}, joins: {}", list(leaves), list(joins))));
        }
        lines.extend(self.enabled.iter().map(|person| person.line("enable", "")));
        lines.extend(self.disabled.iter().map(|person| person.line("disable", "")));
        lines.extend(self.uninvited.iter().map(|person| person.line("delete the invitation of", "")));
        lines.extend(self.warnings.iter().map(|warning| format!("warning: {warning}")));
        lines.extend(self.bad.iter().map(BadRow::describe));
        lines.push(format!(
            "added: {}; renamed: {}; moved: {}; disabled: {}; invitations deleted: {}; unchanged: {}; bad rows: {}",
            self.added.len(),
            self.renamed.len(),
            self.moved.len(),
            self.disabled.len(),
            self.uninvited.len(),
            self.unchanged,
            self.bad_rows
        ));
        lines
    }
}
