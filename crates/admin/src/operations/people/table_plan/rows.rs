//! Finds the person and the groups that each row of a file means.

use std::collections::HashMap;

use stentor_entity_core::account_model::profile::single_line;
use stentor_jobs::limits::GROUP_NAME_BYTES_MAX;
use stentor_xmpp::BareJid;

use super::{CurrentPeople, CurrentPerson, TableMode};
use crate::groups::check_name;
use crate::limits::TABLE_GROUPS_MAX;
use crate::operations::people::account_rows::BadRow;
use crate::operations::shared::account_sheet::SheetRow;
use crate::operations::shared::group_membership::has_chosen_members;
use crate::operations::shared::group_names::GroupLookup;
use crate::{AdminContext, OperationResult};

/// The problem of a row whose account is deleted, and can still be restored.
const DELETED_ACCOUNT: &str = "this account is deleted. Restore it under “Deleted accounts” or with `stentor user restore`, or remove the row. \
     Another person with this name needs a username of their own";

/// A row, with the address that its operation reads from it.
pub(crate) struct AddressedRow<'a> {
    pub(crate) row: &'a SheetRow,
    /// The error says why the row has no valid address.
    pub(crate) jid: Result<BareJid, String>,
}

impl AddressedRow<'_> {
    pub(crate) fn to_bad(&self, problem: String) -> BadRow {
        BadRow { line: self.row.line, jid: self.jid.as_ref().ok().map(BareJid::to_string), problem }
    }
}

/// A row, with the person that it means.
pub(crate) struct ListedPerson<'a> {
    pub(crate) row: &'a SheetRow,
    pub(crate) jid: BareJid,
    /// `None` for a new person.
    pub(crate) current: Option<&'a CurrentPerson>,
    /// The name that the person gets. `None` if the row has none, or the person has it already.
    pub(crate) new_name: Option<String>,
    /// The ids of the person's groups after the import. Those that the row names come first, in its order.
    pub(crate) groups: Vec<String>,
    /// The number of groups that the row names.
    pub(crate) named_groups: usize,
}

impl ListedPerson<'_> {
    pub(crate) fn username(&self) -> &str {
        self.jid.local().unwrap_or_default()
    }

    /// The person's name after the import.
    pub(crate) fn name(&self) -> Option<String> {
        self.new_name.clone().or_else(|| self.current?.name.clone())
    }

    /// The ids of the groups that the person joins.
    pub(crate) fn joined_groups(&self) -> impl Iterator<Item = &String> {
        self.groups.iter().filter(|id| self.current.is_none_or(|current| !current.groups.contains(*id)))
    }

    /// The ids of the groups that the person leaves.
    pub(crate) fn left_groups(&self) -> impl Iterator<Item = &String> {
        self.current.into_iter().flat_map(|current| &current.groups).filter(|id| !self.groups.contains(id))
    }

    pub(crate) fn is_moved(&self) -> bool {
        self.joined_groups().chain(self.left_groups()).next().is_some()
    }

    pub(super) fn is_changed(&self) -> bool {
        self.current.is_none_or(CurrentPerson::has_expired_link) || self.new_name.is_some() || self.is_moved()
    }

    /// True if the person has an account before the import.
    pub(crate) fn has_account(&self) -> bool {
        self.current.is_some_and(|current| !current.is_invited())
    }
}

/// Reads the rows of one file, in their order.
pub(super) struct RowReader<'a> {
    current: &'a CurrentPeople,
    mode: TableMode,
    pub(super) lookup: GroupLookup,
    /// The first line of each username, also if that row is bad.
    lines: HashMap<String, u64>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(current: &'a CurrentPeople, mode: TableMode) -> Self {
        let lookup = current.group_lookup();
        Self { current, mode, lookup, lines: HashMap::new() }
    }

    /// Reads a row. The inner error says why it is bad.
    pub(super) async fn read(
        &mut self,
        context: &AdminContext,
        addressed: &AddressedRow<'a>,
    ) -> OperationResult<Result<ListedPerson<'a>, String>> {
        let checked = self
            .read_person(addressed)
            .and_then(|person| Ok((self.check_groups(&person.row.groups)?, person)));
        let (names, person) = match checked {
            Ok(checked) => checked,
            Err(problem) => return Ok(Err(problem)),
        };
        let kept = match self.mode {
            TableMode::List { has_groups: true, .. } => Vec::new(),
            TableMode::List { has_groups: false, .. } | TableMode::Add => person.groups.clone(),
        };
        let named = self.resolve_groups(context, &names).await?;
        Ok(named.map(|named_groups| {
            let others = kept.into_iter().filter(|id| !named_groups.contains(id));
            let groups = named_groups.iter().cloned().chain(others).collect();
            ListedPerson { groups, named_groups: named_groups.len(), ..person }
        }))
    }

    /// The person of a row, with the groups that they have now.
    fn read_person(&mut self, addressed: &AddressedRow<'a>) -> Result<ListedPerson<'a>, String> {
        let row = addressed.row;
        let jid = addressed.jid.clone().map_err(|problem| row.problem.clone().unwrap_or(problem))?;
        let username = jid.local().unwrap_or_default();
        let first = *self.lines.entry(username.to_owned()).or_insert(row.line);
        if let Some(problem) = &row.problem {
            return Err(problem.clone());
        }
        if first != row.line {
            return Err(format!(
                "line {first} has the same username. If these are two people, give each their own in the column \
                 \"Username\"; otherwise remove one of the rows"
            ));
        }
        if self.current.is_deleted(addressed) {
            return Err(DELETED_ACCOUNT.to_owned());
        }
        let current = self.current.people.get(username);
        let old_name = current.and_then(|person| person.name.as_deref());
        let keeps_name = row.full_name.is_empty() || self.mode == TableMode::Add && old_name.is_some();
        let is_renamed = !keeps_name && single_line(&row.full_name) != old_name.and_then(single_line);
        if is_renamed && check_name(&row.full_name).is_err() {
            return Err("the name is too long, or has an invisible control character".to_owned());
        }
        let groups = current.into_iter().flat_map(|person| person.groups.clone()).collect();
        let new_name = is_renamed.then(|| row.full_name.clone());
        Ok(ListedPerson { row, jid, current, new_name, groups, named_groups: 0 })
    }

    /// Checks the names in a cell, and returns them.
    fn check_groups(&self, cell: &'a str) -> Result<Vec<&'a str>, String> {
        let names = self.lookup.split(cell);
        for name in &names {
            if self.lookup.is_ambiguous(name) {
                return Err(format!(
                    "several groups have the name \"{name}\"; rename one, or write the address from the group's page"
                ));
            }
            if !self.lookup.is_valid(name) {
                return Err(invalid_group(name));
            }
        }
        Ok(names)
    }

    /// True if the list of people could no longer be read after the import.
    fn has_too_many_groups(&self) -> bool {
        self.mode != TableMode::Add
            && self.current.groups.len() + self.lookup.new_groups.len() > TABLE_GROUPS_MAX
    }

    /// The ids of the groups with these names. The inner error says why the row is bad.
    async fn resolve_groups(
        &mut self,
        context: &AdminContext,
        names: &[&str],
    ) -> OperationResult<Result<Vec<String>, String>> {
        let mut ids = Vec::new();
        for name in names {
            let id = self.lookup.resolve(context, name).await?;
            match self.current.groups.get(&id) {
                // The account joins it by itself, unless it is restricted.
                Some(head) if head.has_everybody && self.mode == TableMode::Add => continue,
                Some(head) if !has_chosen_members(head) => {
                    return Ok(Err(format!(
                        "the members of \"{name}\" are kept automatically; remove it from the row"
                    )));
                }
                Some(_) => {}
                None if id.len() > GROUP_NAME_BYTES_MAX => return Ok(Err(invalid_group(name))),
                None if self.has_too_many_groups() => {
                    self.lookup.new_groups.remove(&id);
                    return Ok(Err(format!("the domain would have more than {TABLE_GROUPS_MAX} groups")));
                }
                None => {}
            }
            if !ids.contains(&id) {
                ids.push(id);
            }
        }
        Ok(Ok(ids))
    }
}

fn invalid_group(name: &str) -> String {
    format!("\"{name:.60}\" cannot be the name of a group; use a short name of letters and digits")
}
