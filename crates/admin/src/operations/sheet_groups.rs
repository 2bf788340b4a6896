//! The groups in a table of accounts. Each gets all its new members in one change, after the accounts are created.

use std::collections::{BTreeMap, HashMap, HashSet};

use stentor_xmpp::BareJid;

use super::account_sheet::SheetRow;
use super::bulk::BadRow;
use super::groups;
use crate::inputs::{AccountJid, GroupJid};
use crate::limits::TABLE_GROUPS_MAX;
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// The members that the rows of a table give to each group.
#[derive(Default)]
pub(super) struct SheetGroups {
    by_domain: HashMap<String, DomainGroups>,
    by_address: BTreeMap<String, SheetGroup>,
}

/// The groups of one domain that a cell can mean.
#[derive(Default)]
struct DomainGroups {
    /// The stored groups and the new ones, by [`name_key`].
    by_name: HashMap<String, BareJid>,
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
    /// The group that a cell means: the one with this name, address or id, or else a new one. Different names can lead
    /// to the same id, so a new group's id gets a number if it is taken.
    fn resolve(&mut self, cell: &str, domain: &str) -> Option<BareJid> {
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
    /// Notes the groups of a row. The name of an existing group means that group, whatever its id is.
    pub(super) async fn add_row(
        &mut self,
        context: &AdminContext,
        row: &SheetRow,
        account: &BareJid,
    ) -> OperationResult<()> {
        let domain = account.domain();
        if !row.groups.is_empty() && !self.by_domain.contains_key(domain) {
            let mut known = DomainGroups::default();
            for (id, group) in context.groups(domain, None, TABLE_GROUPS_MAX).await? {
                let Some(jid) = group_address(&id, domain) else { continue };
                known.by_name.insert(name_key(&group.name), jid.clone());
                known.stored.insert(jid);
            }
            self.by_domain.insert(domain.to_owned(), known);
        }
        let Some(known) = self.by_domain.get_mut(domain) else { return Ok(()) };
        for cell in &row.groups {
            let Some(jid) = known.resolve(cell, domain) else { continue };
            let group = self.by_address.entry(jid.to_string()).or_insert_with(|| SheetGroup {
                jid: GroupJid(jid),
                name: cell.split('@').next().unwrap_or_default().to_owned(),
                line: row.line,
                members: Vec::new(),
            });
            if group.members.last().is_none_or(|last| last.0 != *account) {
                group.members.push(AccountJid(account.clone()));
            }
        }
        Ok(())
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
                let create = groups::Create { group, members, name: Some(self.name.clone()), room: false };
                Ok(create.run(context, caller).await?.members)
            }
            Err(error) => Err(error),
        }
    }
}
