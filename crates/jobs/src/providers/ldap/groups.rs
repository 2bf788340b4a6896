//! Makes the directory's groups at a domain follow a listing: it creates the new ones, changes all members by one plan, sets
//! the properties, and makes the missing groups dormant. A group returns only once its members are right.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_engine::FormatChange;
use stentor_entity_core::groups::{GroupEdit, GroupFlags, GroupRecord, NewGroupMember, StoredGroup};
use stentor_logins::ldap::{LdapGroup, LdapListing, LdapUsers};
use stentor_xmpp::BareJid;

use super::LdapSyncRound;
use super::hold::hold_back;
use super::matching::{GroupMatch, GroupMatches, is_active};
use super::round::require_open;
use crate::groups::{DirectoryGroup, check_name, directory_groups, group_address, group_id};
use crate::limits::GROUP_ACCOUNT_READ_BATCH_SIZE;
use crate::{ControlError, ControlErrorKind, ControlResult};

/// The groups of a listing, and the stored ones as they were before the round.
pub(super) struct GroupComparison {
    matches: GroupMatches,
    /// The records of the matched groups, by id.
    stored: BTreeMap<String, StoredGroup>,
    /// The ids of all groups that the directory has had.
    used: BTreeSet<String>,
    /// The number of stored groups that are active.
    active: usize,
}

/// A listed group that exists, or would after a dry run.
pub(super) struct SyncedGroup {
    pub(super) address: BareJid,
    pub(super) properties: DirectoryGroup,
    /// The localparts of the people whom the listing has in it.
    pub(super) listed: BTreeSet<String>,
    /// Its records before the round. Those of a new group have only its name and its restriction.
    pub(super) stored: StoredGroup,
}

impl LdapSyncRound<'_> {
    /// Reads the stored groups. That precedes the changes of accounts, which reach the groups at any time, so that the plan
    /// sees who was active. `None` if the round leaves the groups alone.
    pub(super) async fn compare_groups(
        &mut self,
        listing: &LdapListing,
    ) -> ControlResult<Option<GroupComparison>> {
        let Some(groups) = &listing.groups else { return Ok(None) };
        let groups = groups
            .as_ref()
            .map_err(|why| ControlError::unavailable(format!("the groups were not changed: {why}")))?;
        // Lost rights to the groups, or to their members, look like this. So does a move to another directory.
        let mut members = groups.iter().flat_map(|group| &group.members);
        let has_users = members.any(|name| self.enabled_person(name, &listing.users).is_some());
        if !has_users && !self.options.is_forced {
            let problem = "no group below group_base has any users, so no group was changed; check group_base \
             and group_filter, or sync with --force";
            self.report.problems.add(problem.to_owned());
            return Ok(None);
        }
        self.report_progress(format!("comparing groups ({})", groups.len()));
        let heads = directory_groups(&self.context.administration, self.domain).await?;
        let used = heads.iter().map(|(id, _)| id.clone()).collect();
        let active = heads.iter().filter(|(_, head)| is_active(head)).count();
        let matches = GroupMatches::new(groups, heads, self.options.relinks);
        let mut addresses = Vec::new();
        for id in matches.pairs.iter().filter_map(|pair| pair.id.as_ref()) {
            addresses.push(group_address(id, self.domain)?);
        }
        let mut stored = BTreeMap::new();
        for batch in addresses.chunks(GROUP_ACCOUNT_READ_BATCH_SIZE) {
            let read = try_join_all(batch.iter().map(|address| self.context.stored_group(address))).await?;
            for (address, group) in batch.iter().zip(read) {
                stored.insert(address.local().unwrap_or_default().to_owned(), group);
            }
        }
        Ok(Some(GroupComparison { matches, stored, used, active }))
    }

    pub(super) async fn set_groups(
        &mut self,
        comparison: GroupComparison,
        ldap_users: &LdapUsers,
    ) -> ControlResult<()> {
        let GroupComparison { matches, mut stored, mut used, active } = comparison;
        let GroupMatches { mut pairs, ambiguous, missing } = matches;
        for GroupMatch { listed: LdapGroup { dn, name, .. }, .. } in ambiguous {
            self.report.problems.add(format!("{dn}: several groups have the name {name:?}"));
        }
        self.limit_missing_groups(&missing, active);
        // A new group would take the place of a held one for good, and `--relink` could no longer match the two.
        if !self.held.groups.is_empty() {
            pairs.retain(|pair| pair.id.is_some());
        }
        let mut groups = Vec::new();
        for pair in pairs {
            require_open(self.context, self.domain)?;
            let dn = pair.listed.dn.clone();
            let records = pair.id.as_ref().and_then(|id| stored.remove(id)).unwrap_or_default();
            match self.prepare_group(pair, records, &mut used).await {
                Ok(group) => groups.push(group),
                Err(error) => self.record_failure(&dn, &error)?,
            }
        }
        for (group, are_members_changed) in self.set_members(&groups, ldap_users).await? {
            let id = &group.properties.id;
            let enabled = group.listed.iter().filter(|name| self.enabled_person(name, ldap_users).is_some());
            let line = format!("{id} ({})", enabled.count());
            self.report.groups.add(line);
            match self.set_properties(group, ldap_users).await {
                Ok(false) if !are_members_changed => {}
                Ok(_) => self.report.groups_changed.add(id.clone()),
                Err(error) => self.record_failure(&format!("the group {id}"), &error)?,
            }
        }
        for (id, head) in missing {
            if self.options.is_dry_run {
                self.report.groups_removed.add(id);
            } else if !self.held.groups.contains(&id) {
                match self.make_dormant(&id, &head).await {
                    Ok(()) => self.report.groups_removed.add(id),
                    Err(error) => self.record_failure(&format!("the group {id}"), &error)?,
                }
            }
        }
        Ok(())
    }

    /// Holds back the loss of too many of the `active` groups.
    fn limit_missing_groups(&mut self, missing: &BTreeMap<String, GroupRecord>, active: usize) {
        let allowed = self.losses_max(active);
        self.held.groups = hold_back(&missing.keys().cloned().collect(), &self.held.groups, allowed);
        if !self.held.groups.is_empty() {
            self.errors.push(format!(
                "the directory lacks {} of {active} groups, but disable_percent_max allows {allowed}; run \
                 `stentor ldap sync` with --dry-run to list them, or with --force to make them dormant",
                missing.len()
            ));
        }
    }

    /// Decides the properties of a group, and creates it without members if it does not exist. A new one gets an id that is
    /// not `used`.
    async fn prepare_group(
        &mut self,
        GroupMatch { listed, id, is_restricted }: GroupMatch,
        mut stored: StoredGroup,
        used: &mut BTreeSet<String>,
    ) -> ControlResult<SyncedGroup> {
        let unfit = || ControlError::refused(format!("{:?} is not a valid group name", listed.name));
        let is_new = id.is_none();
        let id = id.or_else(|| group_id(&listed.name)).ok_or_else(unfit)?;
        // An invalid name must not block the update, or people who have left the group would stay in it.
        let name = if is_new || check_name(&listed.name).is_ok() { listed.name } else { id.clone() };
        check_name(&name)?;
        let entry = listed.id.or_else(|| stored.head.entry.clone());
        let mut properties = DirectoryGroup { id, entry, name, has_room: self.ldap.settings().group_rooms };
        if is_new {
            properties.id = self.context.free_group_id(self.domain, &properties, used).await?;
            used.insert(properties.id.clone());
            // Another round may just have created it.
            stored = self.context.stored_group(&group_address(&properties.id, self.domain)?).await?;
        }
        let address = group_address(&properties.id, self.domain)?;
        let earlier = Some(&stored.head).filter(|head| head.continues_with(properties.entry.as_deref()));
        if properties.has_room
            && !stored.head.has_room
            && let Some(refusal) = self.context.room_rejection(&address, earlier).await?
        {
            self.report.problems.add(format!("the group {} has no room: {refusal}", properties.id));
            properties.has_room = false;
        }
        if !stored.head.exists {
            self.create_group(&address, &properties, is_restricted).await?;
            if is_new && is_restricted {
                self.record_warning(format!(
                    "the new group {} inherits the restriction of an earlier group “{}”",
                    properties.id, properties.name
                ));
            }
            stored = StoredGroup::default();
            stored.head.name.clone_from(&properties.name);
            stored.head.is_restricted = is_restricted;
        }
        Ok(SyncedGroup { address, properties, listed: listed.members, stored })
    }

    async fn create_group(
        &self,
        address: &BareJid,
        group: &DirectoryGroup,
        is_restricted: bool,
    ) -> ControlResult<()> {
        if self.options.is_dry_run {
            return Ok(());
        }
        let flags = GroupFlags { is_restricted: is_restricted.then_some(true), has_everybody: None };
        match self
            .context
            .change_group_with_flags(address, true, group.to_edit(Vec::new(), true), flags)
            .await
        {
            // Another round was quicker. If it was an operator, the next step fails.
            Err(error) if error.kind == ControlErrorKind::Conflict => Ok(()),
            result => result.map(drop),
        }
    }

    /// Sets the properties of a group and the names of its members, and makes it active. Returns true if it is new, or if
    /// they have differed.
    async fn set_properties(&self, group: &SyncedGroup, ldap_users: &LdapUsers) -> ControlResult<bool> {
        let SyncedGroup { address, properties, stored, .. } = group;
        if !stored.head.exists {
            return Ok(true);
        }
        let is_same = properties.is_stored_as(&stored.head)
            && stored.members().all(|(local, member)| {
                self.member_name(local, ldap_users).is_none_or(|name| name == member.name)
            });
        if is_same || self.options.is_dry_run {
            return Ok(!is_same);
        }
        let current = self.context.stored_group(address).await?;
        let mut members = Vec::new();
        for (local, member) in current.members() {
            let name = self.member_name(local, ldap_users).unwrap_or_else(|| member.name.clone());
            members.push(NewGroupMember { name, ..member.to_new_member(local) });
        }
        self.context.change_group(address, true, properties.to_edit(members, false)).await.and(Ok(true))
    }

    /// Makes a missing group dormant. Below that format level it is deleted instead, unless it restricts somebody.
    async fn make_dormant(&self, id: &str, head: &GroupRecord) -> ControlResult<()> {
        let level = self.context.administration.level();
        let edit = match level.require(FormatChange::DormantGroups, "keeping its restriction") {
            Ok(()) => GroupEdit::MakeDormant,
            Err(error) if head.is_restricted => return Err(ControlError::refused(error)),
            Err(_) => GroupEdit::Delete,
        };
        match self.context.change_group(&group_address(id, self.domain)?, true, edit).await {
            Err(error) if error.kind == ControlErrorKind::NotFound => Ok(()),
            result => result.map(drop),
        }
    }
}
