//! Fills a group of everybody. The host's rules name the group, so each new account asks to join it, by a message that is
//! stored with the account. Only then are the existing accounts listed, so none is missed.

use futures_util::future::try_join_all;
use stentor_engine::FormatChange;
use stentor_entity_core::HostRules;
use stentor_entity_core::account_model::RestrictionScope;
use stentor_entity_core::groups::{GroupEdit, GroupMemberState, MEMBERS_MAX, NewGroupMember};
use stentor_xmpp::{BareJid, is_guest};

use super::store::too_large;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, GROUP_ADDITION_BATCH_SIZE};
use crate::{ControlError, ControlResult, JobContext};

impl JobContext {
    /// All accounts of a group's host, without guests. Refused if a group cannot have that many members.
    pub(super) async fn everybody(&self, group: &BareJid) -> ControlResult<Vec<BareJid>> {
        let mut accounts = Vec::new();
        let mut after = None;
        loop {
            let page =
                self.administration.accounts(Some(group.domain()), after, CONTROL_PAGE_ENTRIES_MAX).await;
            let page = page.map_err(ControlError::internal)?;
            let addresses: Vec<BareJid> =
                page.iter().filter_map(|owner| BareJid::parse(&owner.address).ok()).collect();
            after = addresses.last().cloned();
            accounts.extend(
                addresses.into_iter().filter(|account| account.local().is_some() && !is_guest(account)),
            );
            if accounts.len() > MEMBERS_MAX {
                return Err(too_large(group));
            }
            if page.len() < CONTROL_PAGE_ENTRIES_MAX || after.is_none() {
                return Ok(accounts);
            }
        }
    }

    /// Adds all present and future accounts to a group that has the flag. Returns its number of members.
    pub(super) async fn add_everybody(&self, group: &BareJid) -> ControlResult<usize> {
        self.set_joined_by_new_accounts(group, true).await?;
        let stored = self.group(group).await?;
        let accounts = self.everybody(group).await?;
        let is_missing =
            |account: &&BareJid| account.local().is_some_and(|local| stored.member(local).is_none());
        let missing: Vec<&BareJid> = accounts.iter().filter(is_missing).collect();
        let mut size = stored.head.listed_size();
        for batch in missing.chunks(GROUP_ADDITION_BATCH_SIZE) {
            let members = self.automatic_members(group, batch).await?;
            size = self.change_group(group, false, GroupEdit::Add(members)).await?;
        }
        Ok(size)
    }

    /// These accounts as members of a group of everybody. A restricted one begins as excluded, so that it is neither on a
    /// roster nor in the room until it has reported that state itself.
    async fn automatic_members(
        &self,
        group: &BareJid,
        accounts: &[&BareJid],
    ) -> ControlResult<Vec<NewGroupMember>> {
        let can_exclude = self.administration.level().allows(FormatChange::AutomaticMemberships);
        let resolved = self.resolve_members(group, accounts).await?;
        let memberships =
            try_join_all(accounts.iter().map(|account| self.group_memberships(account))).await?;
        let mut members = Vec::new();
        for (member, groups) in resolved.into_iter().zip(memberships) {
            let Some(mut member) = member else { continue };
            if can_exclude && groups.scope() == RestrictionScope::NamedGroups {
                member.state = GroupMemberState::Excluded;
            }
            members.push(member);
        }
        Ok(members)
    }

    /// Sets whether new accounts ask to join a group.
    pub async fn set_joined_by_new_accounts(&self, group: &BareJid, is_joined: bool) -> ControlResult<()> {
        let id = group.local().unwrap_or_default();
        let is_named = |rules: &HostRules| rules.groups_of_everybody.contains(id);
        if !is_joined && !self.hosts().domains.rules(group.domain()).is_some_and(is_named) {
            return Ok(());
        }
        let change = |rules: &mut HostRules| {
            if is_joined {
                rules.groups_of_everybody.insert(id.to_owned());
            } else {
                rules.groups_of_everybody.remove(id);
            }
            Ok(())
        };
        self.catalog_sync.change_rules(group.domain(), change).await.map(drop)
    }
}
