//! Makes the directory's groups at a domain equal to a listing.

use std::collections::BTreeSet;

use stentor_logins::ldap::{LdapGroup, LdapUserStatus, LdapUsers};

use super::LdapSyncRound;
use super::matching::GroupMatches;
use super::round::require_open;
use crate::groups::{DirectoryGroup, check_name, group_id};
use crate::limits::EXTERNAL_ID_BYTES_MAX;
use crate::{ControlError, ControlResult};

impl LdapSyncRound<'_> {
    pub(super) async fn set_groups(
        &mut self,
        groups: &[LdapGroup],
        ldap_users: &LdapUsers,
    ) -> ControlResult<()> {
        // Lost rights to the groups, or to their members, look like this. So does a move to another directory.
        let has_users = groups.iter().flat_map(|group| &group.members).any(|name| {
            !self.taken.contains(name)
                && matches!(ldap_users.by_name.get(name), Some(LdapUserStatus::Enabled { .. }))
        });
        if !has_users && !self.options.is_forced {
            let problem = "no group below group_base has any users, so no group was changed; check group_base \
             and group_filter, or sync with --force";
            self.report.problems.add(problem.to_owned());
            return Ok(());
        }
        let mut groups = groups.to_vec();
        for group in &mut groups {
            if group.id.as_ref().is_some_and(|id| id.len() > EXTERNAL_ID_BYTES_MAX) {
                group.id = None;
            }
        }
        let stored = self.context.directory_groups(self.domain).await?;
        let mut used: BTreeSet<String> = stored.iter().map(|(id, _)| id.clone()).collect();
        let GroupMatches { pairs, ambiguous, removed } =
            GroupMatches::new(groups, stored, self.options.relinks);
        for LdapGroup { dn, name, .. } in ambiguous {
            self.report.problems.add(format!("{dn}: several groups have the name {name:?}"));
        }
        for (group, id) in pairs {
            require_open(self.context, self.domain)?;
            if let Err(error) = self.set_group(id, &group, ldap_users, &mut used).await {
                self.record_failure(&group.dn, &error)?;
            }
        }
        for id in removed {
            if !self.options.is_dry_run
                && let Err(error) = self.context.remove_directory_group(self.domain, &id).await
            {
                self.record_failure(&format!("the group {id}"), &error)?;
                continue;
            }
            self.report.groups_removed.add(id);
        }
        Ok(())
    }

    /// A group without an `id` is new, and gets one that is not `used`.
    async fn set_group(
        &mut self,
        id: Option<String>,
        group: &LdapGroup,
        ldap_users: &LdapUsers,
        used: &mut BTreeSet<String>,
    ) -> ControlResult<()> {
        let mut members = Vec::new();
        let mut disabled = Vec::new();
        for name in group.members.iter().filter(|name| !self.taken.contains(*name)) {
            match (self.jid(name), ldap_users.by_name.get(name)) {
                (Some(jid), Some(LdapUserStatus::Enabled { identity, .. })) => {
                    members.push((jid, identity.name.clone()))
                }
                (Some(_), Some(LdapUserStatus::Disabled { .. })) => disabled.push(name.clone()),
                _ => {}
            }
        }
        let unfit = || ControlError::refused(format!("{:?} is not a valid group name", group.name));
        let is_new = id.is_none();
        let id = id.or_else(|| group_id(&group.name)).ok_or_else(unfit)?;
        // An invalid name must not block the update, or people who have left the group would stay in it.
        let name = if is_new || check_name(&group.name).is_ok() { group.name.clone() } else { id.clone() };
        let entry = group.id.clone();
        let has_room = self.ldap.settings().group_rooms;
        let mut group = DirectoryGroup { id, entry, name, members, disabled, has_room };
        if is_new {
            group.id = self.context.free_group_id(self.domain, &group, used).await?;
            used.insert(group.id.clone());
        }
        self.report.groups.add(format!("{} ({})", group.id, group.members.len()));
        let (is_changed, refusal) =
            self.context.set_directory_group(self.domain, &group, self.options.is_dry_run).await?;
        if let Some(refusal) = refusal {
            self.report.problems.add(format!("the group {} has no room: {refusal}", group.id));
        }
        if is_changed {
            self.report.groups_changed.add(group.id);
        }
        Ok(())
    }
}
