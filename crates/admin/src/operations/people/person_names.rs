//! The names of a person as operators see them. A person can choose any name, also a classmate's, so the one that an
//! administrator has given comes first.

use std::collections::{BTreeSet, HashMap};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::profile::ProfileSummary;
use stentor_entity_core::names::equality_key;

use super::profiles::ListProfiles;
use crate::cli::{CliError, CliSession};
use crate::inputs::AccountJid;
use crate::limits::WALK_PAGE_SIZE;

/// The names of a person.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PersonNames {
    /// The name that an administrator has given the account. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assigned_name: Option<String>,
    /// The name in the person's profile, as far as it differs from `assigned_name`. Omitted otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub chosen_name: Option<String>,
}

impl PersonNames {
    pub(crate) fn new(profile: &ProfileSummary) -> Self {
        let Some(assigned) = &profile.assigned_name else {
            return Self { assigned_name: None, chosen_name: profile.name() };
        };
        let differing =
            |name: &Option<String>| name.clone().filter(|name| equality_key(name) != equality_key(assigned));
        let chosen = ProfileSummary {
            full_name: differing(&profile.full_name),
            nickname: differing(&profile.nickname),
            ..ProfileSummary::default()
        };
        Self { assigned_name: Some(assigned.clone()), chosen_name: chosen.name() }
    }

    /// The name that comes first.
    pub fn main(&self) -> Option<&str> {
        self.assigned_name.as_deref().or(self.chosen_name.as_deref())
    }

    /// The text beside the [main name](Self::main), if the person has chosen another one.
    pub fn remark(&self) -> Option<String> {
        let (_, chosen) = self.assigned_name.as_ref().zip(self.chosen_name.as_ref())?;
        Some(format!("own name: {chosen}"))
    }

    /// Both names in one line.
    pub fn label(&self) -> Option<String> {
        let main = self.main()?;
        Some(self.remark().map_or_else(|| main.to_owned(), |remark| format!("{main} ({remark})")))
    }
}

/// The names for the text output of a command, by address. The command asks for them separately, so that a program's
/// request for the same list does not read each profile.
#[derive(Debug, Default)]
pub(crate) struct NameTable(HashMap<String, PersonNames>);

impl NameTable {
    /// Reads the names of those addresses that are accounts, unless the output is JSON.
    pub(crate) fn fetch<'a>(
        cli_session: &mut CliSession,
        addresses: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, CliError> {
        let mut table = Self::default();
        if cli_session.output.is_json {
            return Ok(table);
        }
        let distinct: BTreeSet<&str> = addresses.into_iter().collect();
        let accounts: Vec<AccountJid> =
            distinct.into_iter().filter_map(|address| address.parse().ok()).collect();
        for batch in accounts.chunks(WALK_PAGE_SIZE) {
            let profiles = cli_session.call(&ListProfiles { accounts: batch.to_vec() })?;
            table.0.extend(profiles.into_iter().map(|profile| (profile.jid, profile.names)));
        }
        Ok(table)
    }

    /// The name that an administrator has given an account.
    pub(crate) fn assigned_name(&self, address: &str) -> Option<&str> {
        self.0.get(address)?.assigned_name.as_deref()
    }

    /// The [label](PersonNames::label) of an account.
    pub(crate) fn label(&self, address: &str) -> Option<String> {
        self.0.get(address)?.label()
    }

    /// The end of a line about an account: its label after a dash, or nothing.
    pub(crate) fn suffix(&self, address: &str) -> String {
        self.label(address).map(|label| format!(" - {label}")).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn label_has_the_assigned_name_and_those_that_differ() {
        let name = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        for (assigned, full_name, nickname, expected) in [
            ("Mia Roth", "Mia Roth", "mia  roth", "Mia Roth"),
            ("Mia Roth", "Noah Beck", "Noah Beck", "Mia Roth (own name: Noah Beck)"),
            ("Mia Roth", "Mia Roth", "Noah Beck", "Mia Roth (own name: Noah Beck)"),
            ("Mia Roth", "", "", "Mia Roth"),
            ("", "Noah Beck", "Nobby", "Noah Beck (Nobby)"),
            ("", "", "", ""),
        ] {
            let profile = ProfileSummary {
                assigned_name: name(assigned),
                full_name: name(full_name),
                nickname: name(nickname),
                picture_hash: None,
            };
            assert_eq!(PersonNames::new(&profile).label(), name(expected));
        }
    }
}
