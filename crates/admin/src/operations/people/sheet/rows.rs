//! Finds the person and the groups that each row of a file means.

use std::collections::HashMap;

use stentor_entity_core::account_model::profile::single_line;
use stentor_jobs::limits::GROUP_NAME_BYTES_MAX;
use stentor_xmpp::{BareJid, prepare_localpart};

use super::current::{CurrentPeople, CurrentPerson};
use crate::groups::check_name;
use crate::inputs::{accented_username_for, username_for};
use crate::limits::TABLE_GROUPS_MAX;
use crate::operations::people::account_rows::DELETED_ACCOUNT;
use crate::operations::people::invitations::invalid_username;
use crate::operations::shared::account_sheet::SheetRow;
use crate::operations::shared::group_membership::has_chosen_members;
use crate::operations::shared::group_names::GroupLookup;
use crate::{AdminContext, OperationResult};

/// A row, with the person that it means.
pub(super) struct ListedPerson<'a> {
    pub(super) row: &'a SheetRow,
    pub(super) jid: BareJid,
    /// `None` for a new person.
    pub(super) current: Option<&'a CurrentPerson>,
    /// The name that the person gets. `None` if the row has none, or the person has it already.
    pub(super) new_name: Option<String>,
    /// The ids of the person's groups after the import, in the row's order.
    pub(super) groups: Vec<String>,
}

impl ListedPerson<'_> {
    pub(super) fn username(&self) -> &str {
        self.jid.local().unwrap_or_default()
    }

    /// The person's name after the import.
    pub(super) fn name(&self) -> Option<String> {
        self.new_name.clone().or_else(|| self.current?.name.clone())
    }

    /// The ids of the groups that the person joins.
    pub(super) fn joined_groups(&self) -> impl Iterator<Item = &String> {
        self.groups.iter().filter(|id| self.current.is_none_or(|current| !current.groups.contains(*id)))
    }

    /// The ids of the groups that the person leaves.
    pub(super) fn left_groups(&self) -> impl Iterator<Item = &String> {
        self.current.into_iter().flat_map(|current| &current.groups).filter(|id| !self.groups.contains(id))
    }

    pub(super) fn is_moved(&self) -> bool {
        self.joined_groups().chain(self.left_groups()).next().is_some()
    }

    pub(super) fn is_changed(&self) -> bool {
        let gets_password = !self.has_account() && !self.row.password.is_empty();
        self.current.is_none_or(CurrentPerson::has_expired_link)
            || gets_password
            || self.new_name.is_some()
            || self.is_moved()
    }

    /// True if the person has an account before the import.
    pub(super) fn has_account(&self) -> bool {
        self.current.is_some_and(|current| !current.is_invited())
    }
}

/// Reads the rows of one file, in their order.
pub(super) struct RowReader<'a> {
    current: &'a CurrentPeople,
    /// False if the file has no column for groups, so that everybody keeps theirs.
    has_groups: bool,
    pub(super) lookup: GroupLookup,
    /// The first line of each username, also if that row is bad.
    pub(super) lines: HashMap<String, u64>,
}

impl<'a> RowReader<'a> {
    pub(super) fn new(current: &'a CurrentPeople, has_groups: bool) -> Self {
        let lookup = current.group_lookup();
        Self { current, has_groups, lookup, lines: HashMap::new() }
    }

    /// The address of a row's person. A name means only the username that is derived from it: people choose their own
    /// names, so a search by name would let them take another person's row.
    pub(super) fn address(&self, row: &SheetRow) -> Result<BareJid, String> {
        let host = &self.current.host;
        let (typed, domain) =
            row.name.split_once('@').map_or((&*row.name, None), |(name, own)| (name, Some(own)));
        for domain in domain.into_iter().chain(row.domain.as_deref()) {
            if BareJid::new(None, domain).ok().as_ref() != Some(host) {
                return Err(format!(
                    "the row is for {domain:.60}, but this is the list of {host}; correct the row, or choose that domain"
                ));
            }
        }
        let username = if row.name.is_empty() {
            let accented =
                accented_username_for(&row.full_name).filter(|name| self.current.has_username(name));
            accented
                .or_else(|| username_for(&row.full_name))
                .ok_or("the row needs a username, or a name with letters")?
        } else {
            typed.to_owned()
        };
        let jid = BareJid::new(Some(&username), host.as_str()).map_err(|_| invalid_username(&username))?;
        // An address may follow RFC 6122, but the name of a new account must follow RFC 7622.
        let is_known = self.current.people.contains_key(jid.local().unwrap_or_default());
        let is_valid = prepare_localpart(&username).is_ok() && username.contains(char::is_alphanumeric);
        if !is_known && !is_valid {
            return Err(invalid_username(&username));
        }
        Ok(jid)
    }

    /// Reads a row. The inner error says why it is bad.
    pub(super) async fn read(
        &mut self,
        context: &AdminContext,
        row: &'a SheetRow,
    ) -> OperationResult<Result<ListedPerson<'a>, String>> {
        let checked = self.read_person(row).and_then(|person| Ok((person, self.check_groups(&row.groups)?)));
        Ok(match checked {
            Ok((person, names)) if self.has_groups => {
                self.resolve_groups(context, &names).await?.map(|groups| ListedPerson { groups, ..person })
            }
            checked => checked.map(|(person, _)| person),
        })
    }

    /// The person of a row, with the groups that they have now.
    fn read_person(&mut self, row: &'a SheetRow) -> Result<ListedPerson<'a>, String> {
        let jid = self.address(row).map_err(|problem| row.problem.clone().unwrap_or(problem))?;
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
        if self.current.deleted.contains(username) {
            return Err(DELETED_ACCOUNT.to_owned());
        }
        let current = self.current.people.get(username);
        let old_name = current.and_then(|person| person.name.as_deref());
        let is_renamed =
            !row.full_name.is_empty() && single_line(&row.full_name) != old_name.and_then(single_line);
        if is_renamed && check_name(&row.full_name).is_err() {
            return Err("the name is too long, or has an invisible control character".to_owned());
        }
        let groups = current.into_iter().flat_map(|person| person.groups.clone()).collect();
        Ok(ListedPerson { row, jid, current, new_name: is_renamed.then(|| row.full_name.clone()), groups })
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
                Some(head) if !has_chosen_members(head) => {
                    return Ok(Err(format!(
                        "the members of \"{name}\" are kept automatically; remove it from the row"
                    )));
                }
                Some(_) => {}
                None if id.len() > GROUP_NAME_BYTES_MAX => return Ok(Err(invalid_group(name))),
                None if self.current.groups.len() + self.lookup.new_groups.len() > TABLE_GROUPS_MAX => {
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
