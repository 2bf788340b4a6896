//! The groups in a table of accounts. Each gets all its new members in one change, after the accounts are created.

use std::collections::{BTreeMap, HashMap};

use stentor_entity_core::groups::GroupMemberState;
use stentor_xmpp::BareJid;

use super::account_rows::BadRow;
use super::groups::{self, CreateGroup};
use crate::inputs::{AccountJid, GroupJid};
use crate::operations::shared::account_sheet::SheetRow;
use crate::operations::shared::group_names::{GroupLookup, group_address};
use crate::operations::shared::member_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson};
use crate::{AdminContext, Caller, ControlErrorKind, Operation, OperationResult};

/// The members that the rows of a table give to each group.
#[derive(Default)]
pub(super) struct SheetGroups {
    by_domain: HashMap<String, GroupLookup>,
    by_address: BTreeMap<String, SheetGroup>,
}

struct SheetGroup {
    jid: GroupJid,
    /// The name that the group gets if it is new.
    name: Option<String>,
    /// The first line that has it.
    line: u64,
    members: Vec<AccountJid>,
}

impl SheetGroups {
    async fn of_domain(&mut self, context: &AdminContext, domain: &str) -> OperationResult<&mut GroupLookup> {
        if !self.by_domain.contains_key(domain) {
            self.by_domain.insert(domain.to_owned(), GroupLookup::read(context, domain).await?);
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
        let mut resolved = Vec::new();
        for cell in known.split(&row.groups) {
            let id = known.resolve(context, cell).await?;
            resolved.push((group_address(&id, account.domain())?, known.new_groups.get(&id).cloned()));
        }
        for (jid, name) in resolved {
            let group = self.by_address.entry(jid.to_string()).or_insert_with(|| SheetGroup {
                jid: GroupJid(jid),
                name,
                line: row.line,
                members: Vec::new(),
            });
            if group.members.last().is_none_or(|last| last.0 != *account) {
                group.members.push(AccountJid(account.clone()));
            }
        }
        Ok(())
    }

    /// The warnings about the groups that the cells mean, and about what the new members mean for them.
    pub(super) async fn warnings(&self, context: &AdminContext) -> OperationResult<Vec<String>> {
        let mut warnings = Vec::new();
        for group in self.by_address.values() {
            let joining = group.members.iter().map(|account| {
                let username = account.local().unwrap_or_default().to_owned();
                PlannedGroupChange::joining(
                    PlannedPerson::Listed(username, GroupMemberState::Active),
                    &group.jid,
                )
            });
            let mut plan = GroupMemberPlan::new(context, group.jid.domain(), joining.collect()).await?;
            if let Some(lookup) = self.by_domain.get(group.jid.domain()) {
                plan.name_new_groups(&lookup.new_groups);
            }
            warnings.extend(plan.warnings(context).await?);
        }
        warnings.extend(self.by_domain.values().flat_map(|lookup| lookup.warnings.iter().cloned()));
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
                let add = groups::AddGroupMembers { group, members, name: None, stop_on_warning: false };
                let size = add.run(context, caller).await?;
                Ok(size.members.saturating_sub(stored.head.listed_size()))
            }
            Err(error) if error.kind == ControlErrorKind::NotFound => {
                let create = CreateGroup {
                    group: Some(group),
                    members,
                    name: self.name.clone(),
                    ..CreateGroup::default()
                };
                Ok(create.run(context, caller).await?.members)
            }
            Err(error) => Err(error),
        }
    }
}
