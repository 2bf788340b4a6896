//! Makes the changes of a plan. If it stops halfway, a new plan of the same file has the remaining ones.

use std::collections::{BTreeSet, HashMap, HashSet};

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, FormatChange};
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::protocol::groups::KeepRestriction;
use stentor_entity_core::protocol::invitations::CreateInvitation;
use stentor_xmpp::BareJid;

use super::current::{CurrentPeople, CurrentPerson, PersonState};
use super::rows::ListedPerson;
use super::{TableMode, TablePlan};
use crate::inputs::{AccountJid, DisableCause, GroupJid};
use crate::limits::{CONCURRENT_CREATIONS_MAX, CONCURRENT_SHEET_CHANGES_MAX, CONTROL_PAGE_ENTRIES_MAX};
use crate::operations::people::enabling::enable_leaver;
use crate::operations::people::invitations::{expiry, new_token};
use crate::operations::people::{account_rows, groups, profiles, users};
use crate::operations::shared::invited_groups::stored_groups;
use crate::operations::shared::invited_people::query_invitations;
use crate::{AdminContext, Caller, ControlError, Operation, OperationResult};

impl TablePlan<'_> {
    /// Makes the changes. People are enabled after they have their groups, with the restrictions of these. Disabling
    /// comes last, so a failure locks nobody out. Returns the new accounts that somebody else has created meanwhile.
    pub(crate) async fn apply(
        &self,
        context: &AdminContext,
        caller: &Caller,
    ) -> OperationResult<HashSet<BareJid>> {
        let import = TableImport { context, caller, current: self.current };
        let (invited, accounts): (Vec<_>, Vec<_>) =
            self.changed.iter().partition(|person| self.is_invited(person));
        for (id, name) in &self.new_groups {
            let group = GroupJid(self.current.group_address(id)?);
            let create = groups::CreateGroup {
                group: Some(group),
                name: Some(name.clone()),
                ..groups::CreateGroup::default()
            };
            create.run(context, caller).await?;
        }
        let taken = import.create_accounts(&accounts, self.mode).await?;
        import.set_names(&accounts).await?;
        self.members.apply(context).await?;
        import.delete_invitations(self).await?;
        if let TableMode::List { days, .. } = self.mode {
            import.invite(&invited, expiry(days)).await?;
        }
        import.enable(self).await?;
        import.disable(self).await?;
        Ok(taken)
    }
}

/// An import that is being applied.
struct TableImport<'a> {
    context: &'a AdminContext,
    caller: &'a Caller,
    current: &'a CurrentPeople,
}

impl TableImport<'_> {
    fn report_progress(&self, step: &str, batch_index: usize, batch_size: usize, total: usize) {
        self.caller.report_progress(format!("{step}: {} of {total}", batch_index * batch_size));
    }

    /// Returns the accounts that somebody else has just created.
    async fn create_accounts(
        &self,
        accounts: &[&ListedPerson<'_>],
        mode: TableMode,
    ) -> OperationResult<HashSet<BareJid>> {
        let mut taken = HashSet::new();
        let new: Vec<&ListedPerson<'_>> =
            accounts.iter().copied().filter(|person| !person.has_account()).collect();
        for (index, batch) in new.chunks(CONCURRENT_CREATIONS_MAX).enumerate() {
            self.report_progress("accounts", index, CONCURRENT_CREATIONS_MAX, new.len());
            let creations = batch
                .iter()
                .map(|person| account_rows::add(self.context, self.caller, person.row, &person.jid));
            for (person, is_created) in batch.iter().zip(try_join_all(creations).await?) {
                if !is_created {
                    // The preview has shown a new person, so the name's owner must not get the row's groups.
                    if mode != TableMode::Add {
                        return Err(ControlError::conflict(format!(
                            "somebody has just created {}",
                            person.jid
                        )));
                    }
                    taken.insert(person.jid.clone());
                }
                // A restricted group in the row takes the restriction over. Below format level 8, the plan has required one.
                let can_keep = self.context.administration.level().allows(FormatChange::KeptRestrictions);
                if can_keep && person.current.is_some_and(CurrentPerson::has_restricted_invitation) {
                    self.context.send_request(&person.jid, KeepRestriction { is_kept: true }).await?;
                }
            }
        }
        Ok(taken)
    }

    async fn set_names(&self, accounts: &[&ListedPerson<'_>]) -> OperationResult<()> {
        for (index, batch) in accounts.chunks(CONCURRENT_SHEET_CHANGES_MAX).enumerate() {
            self.report_progress("names", index, CONCURRENT_SHEET_CHANGES_MAX, accounts.len());
            try_join_all(batch.iter().map(|person| self.set_name(person))).await?;
        }
        Ok(())
    }

    async fn set_name(&self, person: &ListedPerson<'_>) -> OperationResult<()> {
        let name = if person.has_account() { person.new_name.clone() } else { person.name() };
        let Some(name) = name else { return Ok(()) };
        let change = |name| profiles::ChangeProfile {
            jid: AccountJid(person.jid.clone()),
            name: Some(name),
            picture: None,
        };
        // A new name replaces only the nickname if that differs from the full name. An empty one removes both.
        let state = person.current.map(|current| &current.state);
        if matches!(state, Some(PersonState::Account { has_own_nickname: true, .. })) {
            change(String::new()).run(self.context, self.caller).await?;
        }
        change(name).run(self.context, self.caller).await.map(drop)
    }

    /// Deletes the invitations of missing people, and those that an account or a new invitation replaces.
    async fn delete_invitations(&self, plan: &TablePlan<'_>) -> OperationResult<()> {
        let mut ids = Vec::new();
        let mut ended = plan.missing.clone();
        for person in &plan.changed {
            if !person.has_account() {
                ids.extend(self.current.single_invitations.get(person.username()).cloned());
            }
            if !plan.is_invited(person) {
                ended.extend(person.current);
            }
        }
        for person in ended {
            if let PersonState::Invited { id, .. } = &person.state {
                ids.push(id.clone());
            }
        }
        let host = EntityKey::User(self.current.host.clone());
        for batch in ids.chunks(CONTROL_PAGE_ENTRIES_MAX) {
            query_invitations(self.context, &host, AdminCommand::Revoke(batch.to_vec())).await?;
        }
        Ok(())
    }

    /// Stores the invitations. A person who has a valid one keeps its link and its end, because it may be printed already.
    async fn invite(&self, invited: &[&ListedPerson<'_>], new_end: u64) -> OperationResult<()> {
        let ids: BTreeSet<&String> = invited.iter().flat_map(|person| &person.groups).collect();
        let mut heads = HashMap::new();
        for id in ids {
            let head = match self.current.groups.get(id) {
                Some(head) => head.clone(),
                None => self.context.group_head(&self.current.group_address(id)?).await?,
            };
            heads.insert(id, head);
        }
        for (index, batch) in invited.chunks(CONCURRENT_SHEET_CHANGES_MAX).enumerate() {
            self.report_progress("invitations", index, CONCURRENT_SHEET_CHANGES_MAX, invited.len());
            let mut requests = Vec::new();
            for person in batch {
                let (token, ends, replaces) = match person.current.map(|current| &current.state) {
                    Some(PersonState::Invited { id, is_expired: true, .. }) => {
                        (new_token()?, new_end, Some(id.clone()))
                    }
                    Some(PersonState::Invited { token, ends, .. }) => (token.clone(), *ends, None),
                    Some(PersonState::Account { .. }) | None => (new_token()?, new_end, None),
                };
                let groups: Vec<_> =
                    person.groups.iter().filter_map(|id| Some((id.as_str(), heads.get(id)?))).collect();
                let groups = stored_groups(
                    person.current.is_some_and(CurrentPerson::has_restricted_invitation),
                    &groups,
                );
                let invitation = CreateInvitation {
                    token,
                    ends,
                    name: Some(person.username().to_owned()),
                    contact: None,
                    groups: (!groups.is_empty()).then_some(groups),
                    skeleton: Some(self.context.administration.invitation_skeleton(&person.jid)),
                    full_name: person.name(),
                    note: None,
                    keeps_token: true,
                    replaces,
                };
                requests.push(self.context.send_request(&self.current.host, invitation));
            }
            try_join_all(requests).await?;
        }
        Ok(())
    }

    async fn enable(&self, plan: &TablePlan<'_>) -> OperationResult<()> {
        for (index, batch) in plan.returning.chunks(CONCURRENT_SHEET_CHANGES_MAX).enumerate() {
            self.report_progress("enabling", index, CONCURRENT_SHEET_CHANGES_MAX, plan.returning.len());
            let accounts = batch.iter().map(|person| AccountJid(person.jid.clone()));
            try_join_all(accounts.map(|account| enable_leaver(self.context, account))).await?;
        }
        Ok(())
    }

    async fn disable(&self, plan: &TablePlan<'_>) -> OperationResult<()> {
        let accounts = plan.missing.iter().filter(|person| !person.is_invited());
        let accounts: Vec<AccountJid> = accounts.map(|person| AccountJid(person.jid.clone())).collect();
        for (index, batch) in accounts.chunks(CONCURRENT_SHEET_CHANGES_MAX).enumerate() {
            self.report_progress("disabling", index, CONCURRENT_SHEET_CHANGES_MAX, accounts.len());
            let mut requests = Vec::new();
            for jid in batch {
                let disable = users::DisableUser {
                    jid: jid.clone(),
                    cause: Some(DisableCause::Left),
                    reason: None,
                    force: false,
                };
                requests.push(disable.run(self.context, self.caller));
            }
            try_join_all(requests).await?;
        }
        Ok(())
    }
}
