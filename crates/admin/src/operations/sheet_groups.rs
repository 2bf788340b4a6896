//! The groups in a table of accounts. Each gets all its new members in one change, after the accounts are created.

use std::collections::{BTreeMap, HashMap, HashSet};

use stentor_entity_core::groups::{GroupRecord, StoredGroup};
use stentor_xmpp::BareJid;

use super::account_sheet::{GROUP_SEPARATORS, SheetRow};
use super::bulk::BadRow;
use super::groups::{self, CreateGroup, size_warning};
use crate::groups::check_name;
use crate::inputs::{AccountJid, GroupJid};
use crate::limits::{GROUP_NAME_PARTS_MAX, TABLE_GROUPS_MAX};
use crate::spreadsheet::is_blank;
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// The members that the rows of a table give to each group.
#[derive(Default)]
pub(super) struct SheetGroups {
    by_domain: HashMap<String, DomainGroups>,
    by_address: BTreeMap<String, SheetGroup>,
}

/// The groups of one domain that a cell can mean.
#[derive(Default)]
pub(super) struct DomainGroups {
    domain: String,
    /// The stored groups and the new ones, by [`name_key`].
    by_name: HashMap<String, BareJid>,
    /// The [`name_key`] of each name that several stored groups have.
    ambiguous: HashSet<String>,
    /// The addresses of the stored groups.
    stored: HashSet<BareJid>,
    /// The addresses of the groups that the table creates.
    new: HashSet<BareJid>,
}

/// Names that differ only in case or in spacing are the same.
fn name_key(name: &str) -> String {
    name.to_lowercase().split_whitespace().collect::<Vec<_>>().join(" ")
}

impl DomainGroups {
    /// The stored groups of a domain, each with its id.
    pub(super) fn new(domain: &str, stored: &[(String, GroupRecord)]) -> Self {
        let mut known = Self { domain: domain.to_owned(), ..Self::default() };
        for (id, group) in stored {
            let Some(jid) = group_address(id, domain) else { continue };
            if known.by_name.insert(name_key(&group.name), jid.clone()).is_some() {
                known.ambiguous.insert(name_key(&group.name));
            }
            known.stored.insert(jid);
        }
        known
    }

    /// Splits a cell into the names of groups. A separator inside the name or address of a stored group splits nothing.
    pub(super) fn split<'a>(&self, cell: &'a str) -> Vec<&'a str> {
        let mut names = Vec::new();
        let mut rest = cell;
        while !rest.is_empty() {
            let separators = rest.match_indices(GROUP_SEPARATORS).map(|(at, _)| at);
            let ends: Vec<usize> = separators.chain([rest.len()]).take(GROUP_NAME_PARTS_MAX).collect();
            let start = |end: usize| rest.get(..end).unwrap_or_default().trim();
            let joined = ends.iter().skip(1).rfind(|end| self.find_stored(start(**end)).is_some());
            let end = joined.or(ends.first()).copied().unwrap_or(rest.len());
            if !is_blank(start(end)) {
                names.push(start(end));
            }
            rest = rest.get(end + 1..).unwrap_or_default();
        }
        names
    }

    /// The stored group with this name or address.
    pub(super) fn find_stored(&self, name: &str) -> Option<&BareJid> {
        match self.by_name.get(&name_key(name)) {
            Some(named) => self.stored.get(named),
            None if name.contains('@') => self.stored.get(&group_address(name, &self.domain)?),
            None => None,
        }
    }

    /// True if several stored groups have this name.
    pub(super) fn is_ambiguous(&self, name: &str) -> bool {
        self.ambiguous.contains(&name_key(name))
    }

    /// True if a group of this domain can have this name, id or address.
    pub(super) fn is_valid(&self, name: &str) -> bool {
        self.find_stored(name).is_some()
            || check_name(name).is_ok() && group_address(name, &self.domain).is_some()
    }

    /// The group that a cell means: the one with this name, address or id, or else a new one. Different names can lead
    /// to the same id, so a new group's id gets a number if it is taken.
    pub(super) fn resolve(&mut self, cell: &str) -> Option<BareJid> {
        let domain = self.domain.as_str();
        let key = name_key(cell);
        if let Some(named) = self.by_name.get(&key) {
            return Some(named.clone());
        }
        let derived = group_address(cell, domain)?;
        let is_id = BareJid::new(Some(cell), domain).is_ok_and(|jid| self.stored.contains(&jid));
        if is_id {
            return Some(derived);
        }
        let mut jid = derived.clone();
        if let Some((id, _)) = cell.split_once('@') {
            if !self.stored.contains(&jid) && self.new.insert(jid.clone()) {
                self.by_name.entry(name_key(id)).or_insert_with(|| jid.clone());
            }
            return Some(jid);
        }
        let mut number = 1;
        while self.stored.contains(&jid) || self.new.contains(&jid) {
            number += 1;
            jid = BareJid::new(Some(&format!("{}-{number}", derived.local()?)), domain).ok()?;
        }
        self.new.insert(jid.clone());
        self.by_name.insert(key, jid.clone());
        Some(jid)
    }
}

/// The name of the new group that a cell gives by its name or its address.
pub(super) fn new_group_name(cell: &str) -> String {
    cell.split('@').next().unwrap_or_default().to_owned()
}

struct SheetGroup {
    jid: GroupJid,
    /// The name that the group gets if it is new.
    name: String,
    /// The first line that has it.
    line: u64,
    members: Vec<AccountJid>,
}

/// The address of the group that a cell gives by its address, its id or a new name. `None` if it is not one of `domain`.
pub(super) fn group_address(cell: &str, domain: &str) -> Option<BareJid> {
    if cell.contains('@') {
        return cell.parse::<GroupJid>().ok().map(|group| group.0).filter(|group| group.domain() == domain);
    }
    let is_separator = |character: char| character.is_whitespace() || "\"&'/:<>".contains(character);
    let words: Vec<&str> = cell.split(is_separator).filter(|word| !word.is_empty()).collect();
    BareJid::new(Some(&words.join("-")), domain).ok()
}

impl SheetGroups {
    async fn of_domain(
        &mut self,
        context: &AdminContext,
        domain: &str,
    ) -> OperationResult<&mut DomainGroups> {
        if !self.by_domain.contains_key(domain) {
            let stored = context.groups(domain, None, TABLE_GROUPS_MAX).await?;
            self.by_domain.insert(domain.to_owned(), DomainGroups::new(domain, &stored));
        }
        Ok(self.by_domain.entry(domain.to_owned()).or_default())
    }

    /// True if all groups of a row can be groups of this domain.
    pub(super) async fn are_valid(
        &mut self,
        context: &AdminContext,
        row: &SheetRow,
        domain: &str,
    ) -> OperationResult<bool> {
        if row.groups.is_empty() {
            return Ok(true);
        }
        let known = self.of_domain(context, domain).await?;
        Ok(known.split(&row.groups).into_iter().all(|name| known.is_valid(name)))
    }

    /// Notes the groups of a row. The name of an existing group means that group, whatever its id is.
    pub(super) async fn add_row(
        &mut self,
        context: &AdminContext,
        row: &SheetRow,
        account: &BareJid,
    ) -> OperationResult<()> {
        if row.groups.is_empty() {
            return Ok(());
        }
        let known = self.of_domain(context, account.domain()).await?;
        let cells = known.split(&row.groups);
        let resolved: Vec<_> =
            cells.into_iter().filter_map(|cell| Some((cell, known.resolve(cell)?))).collect();
        for (cell, jid) in resolved {
            let group = self.by_address.entry(jid.to_string()).or_insert_with(|| SheetGroup {
                jid: GroupJid(jid),
                name: new_group_name(cell),
                line: row.line,
                members: Vec::new(),
            });
            if group.members.last().is_none_or(|last| last.0 != *account) {
                group.members.push(AccountJid(account.clone()));
            }
        }
        Ok(())
    }

    /// A warning for each group that is too large for shared contacts once it has its new members.
    pub(super) async fn size_warnings(&self, context: &AdminContext) -> OperationResult<Vec<String>> {
        let mut warnings = Vec::new();
        for group in self.by_address.values() {
            let stored = match context.group(&group.jid).await {
                Err(error) if error.kind == ControlErrorKind::NotFound => StoredGroup::default(),
                result => result?,
            };
            let is_new = |member: &&AccountJid| stored.member(member.local().unwrap_or_default()).is_none();
            let size = stored.head.size + group.members.iter().filter(is_new).count();
            warnings.extend(size_warning(&group.name, size));
        }
        Ok(warnings)
    }

    pub(super) fn addresses(&self) -> Vec<String> {
        self.by_address.keys().cloned().collect()
    }

    /// Adds the members, and creates the groups that do not exist. Returns the number of new members, and a bad
    /// row for each group that refuses.
    pub(super) async fn apply(
        &self,
        context: &AdminContext,
        caller: &Caller,
    ) -> OperationResult<(usize, Vec<BadRow>)> {
        let mut added = 0;
        let mut bad_rows = Vec::new();
        for group in self.by_address.values() {
            match group.apply(context, caller).await {
                Err(error)
                    if matches!(error.kind, ControlErrorKind::Refused | ControlErrorKind::Conflict) =>
                {
                    let problem = format!("the accounts exist, but none was added to {}: {error}", group.jid);
                    bad_rows.push(BadRow { line: group.line, jid: None, problem });
                }
                result => added += result?,
            }
        }
        Ok((added, bad_rows))
    }
}

impl SheetGroup {
    /// Returns the number of members by which the group has grown.
    async fn apply(&self, context: &AdminContext, caller: &Caller) -> OperationResult<usize> {
        let group = self.jid.clone();
        let members = self.members.clone();
        match context.group(&self.jid).await {
            Ok(stored) => {
                let add = groups::Add { group, members, name: None };
                let size = add.run(context, caller).await?;
                Ok(size.members.saturating_sub(stored.head.size))
            }
            Err(error) if error.kind == ControlErrorKind::NotFound => {
                let create = CreateGroup {
                    group: Some(group),
                    members,
                    name: Some(self.name.clone()),
                    ..CreateGroup::default()
                };
                Ok(create.run(context, caller).await?.members)
            }
            Err(error) => Err(error),
        }
    }
}
