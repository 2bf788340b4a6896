//! Turns the differences between the listed and the stored members of all groups into one [`GroupMemberPlan`].

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_entity_core::groups::{GroupMemberState, MEMBERS_MAX, NewGroupMember};
use stentor_logins::ProviderIdentity;
use stentor_logins::ldap::{LdapUserStatus, LdapUsers};
use stentor_xmpp::BareJid;

use super::LdapSyncRound;
use super::groups::SyncedGroup;
use super::plan::LdapAccountChange;
use crate::groups::check_name;
use crate::limits::{GROUP_ACCOUNT_READ_BATCH_SIZE, WALK_FAILURES_MAX};
use crate::people_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson, warnings_of};
use crate::{ControlError, ControlResult};

/// The changes of a round, by username.
type MemberChanges = BTreeMap<String, PlannedGroupChange>;

impl LdapSyncRound<'_> {
    /// Changes the members of all groups, and reports the consequences. Returns the groups for which nothing has failed, each
    /// with true if its members have changed.
    pub(super) async fn set_members<'g>(
        &mut self,
        groups: &'g [SyncedGroup],
        ldap_users: &LdapUsers,
    ) -> ControlResult<Vec<(&'g SyncedGroup, bool)>> {
        let context = self.context;
        let mut changes = MemberChanges::new();
        let mut stored = BTreeMap::new();
        for group in groups {
            if self.compare_members(group, ldap_users, &mut changes) {
                stored.insert(group.properties.id.clone(), group.stored.clone());
            }
        }
        let changes = self.with_accounts(changes, ldap_users).await?;
        let plan = GroupMemberPlan::from_stored(self.domain, true, changes, stored)?;
        let (plan, refusals) = plan.without_refused_steps(context).await?;
        for refusal in refusals {
            self.report.problems.add(refusal.to_string());
        }
        let consequences = plan.restriction_changes(context).await?;
        let mut warnings = warnings_of(&consequences);
        self.report.consequences = consequences;
        // A room that cannot be read must not keep anybody in a group.
        match plan.group_warnings(context).await {
            Ok(more) => warnings.extend(more),
            Err(error) => self.record_failure(&"the owners of the groups' rooms", &error)?,
        }
        for warning in warnings {
            self.record_warning(warning);
        }
        let mut failures = BTreeMap::new();
        if !self.options.is_dry_run {
            failures = plan.apply_steps(context, WALK_FAILURES_MAX as usize).await;
        }
        for (group, error) in &failures {
            self.record_failure(&format!("the group {}", group.local().unwrap_or_default()), error)?;
        }
        if failures.len() >= WALK_FAILURES_MAX as usize {
            return Err(ControlError::unavailable("gave up after too many failed changes of groups"));
        }
        let complete = groups.iter().filter(|group| !failures.contains_key(&group.address));
        Ok(complete.map(|group| (group, plan.changes_group(&group.properties.id))).collect())
    }

    /// Adds the people whom a group gains or loses, and those who become dormant in it. Returns false if there are none.
    ///
    /// A disabled person is not added, because a directory can keep more leavers than a group may have members.
    fn compare_members(
        &self,
        group: &SyncedGroup,
        ldap_users: &LdapUsers,
        changes: &mut MemberChanges,
    ) -> bool {
        let SyncedGroup { properties, listed, stored, .. } = group;
        let is_joining =
            |name: &&String| stored.member(name).is_none() && self.enabled_person(name, ldap_users).is_some();
        let joining: Vec<&String> = listed.iter().filter(is_joining).collect();
        // People who were deleted over the years must not keep newcomers out.
        let is_full = stored.head.size + joining.len() > MEMBERS_MAX;
        let mut steps: Vec<_> = joining.into_iter().map(|name| (name, false, true)).collect();
        for (name, member) in stored.members() {
            let is_active = member.state.is_active();
            let stays =
                if self.unlisted.contains(name) { is_active || !is_full } else { listed.contains(name) };
            if !stays || is_active && self.is_disabling(name) {
                steps.push((name, true, stays));
            }
        }
        for &(name, is_member, is_member_after) in &steps {
            let state =
                if self.is_disabling(name) { GroupMemberState::Disabled } else { GroupMemberState::Active };
            let change = changes.entry(name.clone()).or_insert_with(|| PlannedGroupChange {
                person: PlannedPerson::Listed(name.clone(), state),
                before: BTreeSet::new(),
                after: BTreeSet::new(),
            });
            if is_member {
                change.before.insert(properties.id.clone());
            }
            if is_member_after {
                change.after.insert(properties.id.clone());
            }
        }
        !steps.is_empty()
    }

    fn is_disabling(&self, name: &str) -> bool {
        matches!(self.account_changes.get(name), Some(LdapAccountChange::Disable(_)))
    }

    /// Reads the accounts of the people who join a group. Somebody who has none, and gets none, joins nothing.
    async fn with_accounts(
        &self,
        changes: MemberChanges,
        ldap_users: &LdapUsers,
    ) -> ControlResult<Vec<PlannedGroupChange>> {
        let (mut joining, mut others): (Vec<_>, Vec<_>) =
            changes.into_values().partition(|change| !change.after.is_subset(&change.before));
        for batch in joining.chunks_mut(GROUP_ACCOUNT_READ_BATCH_SIZE) {
            let mut accounts = Vec::new();
            for change in &*batch {
                let account = BareJid::new(Some(change.person.username()), self.domain);
                accounts.push(account.map_err(ControlError::unexpected)?);
            }
            let reads = accounts.iter().map(|account| self.context.administration.group_member(account));
            let members = try_join_all(reads).await.map_err(ControlError::unavailable)?;
            for (change, member) in batch.iter_mut().zip(members) {
                let planned = self.account_changes.get(change.person.username());
                match member {
                    Some(member) => {
                        let name = self.member_name(&member.local, ldap_users).flatten();
                        change.person = PlannedPerson::Known(NewGroupMember { name, ..member });
                    }
                    None if self.options.is_dry_run && planned == Some(&LdapAccountChange::Create) => {}
                    None => change.after.clear(),
                }
            }
        }
        others.append(&mut joining);
        Ok(others)
    }

    /// The enabled person of the listing to whom the account with this localpart belongs.
    pub(super) fn enabled_person<'u>(
        &self,
        name: &str,
        ldap_users: &'u LdapUsers,
    ) -> Option<&'u ProviderIdentity> {
        match ldap_users.by_name.get(name) {
            Some(LdapUserStatus::Enabled { identity, .. }) if !self.taken.contains(name) => Some(identity),
            _ => None,
        }
    }

    /// The name that the listing gives a member, if it has a usable one. `None` if the member is no enabled person of it.
    pub(super) fn member_name(&self, local: &str, ldap_users: &LdapUsers) -> Option<Option<String>> {
        let name =
            self.enabled_person(local, ldap_users)?.name.clone().filter(|name| !name.trim().is_empty());
        if name.as_ref().is_some_and(|name| check_name(name).is_err()) {
            tracing::warn!(
                account = format!("{local}@{}", self.domain),
                "a name in the directory is too long, or has a control character; it is not used. \
                 Correct it in the directory"
            );
            return Some(None);
        }
        Some(name)
    }
}
