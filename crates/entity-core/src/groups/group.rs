//! One group in memory, and the rules for its changes.

use super::change::{GroupChange, GroupChangeOutcome, GroupEdit, GroupFlags, NewGroupMember};
use super::delivery::PendingUpdates;
use super::records::{
    GROUP_RECORDS, GroupImport, GroupMemberRecord, GroupMemberState, GroupRecord, MEMBERS, StoredGroup,
};
use super::{CONTACTS_MAX, MEMBERS_MAX};
use crate::stored;
use std::collections::BTreeSet;
use stentor_engine::{Effects, FormatChange, FormatLevel};

#[derive(Debug)]
pub(super) struct LoadedGroup {
    pub id: String,
    pub stored: StoredGroup,
    pub pending: PendingUpdates,
}

/// A change in progress.
pub(super) struct GroupDraft<'a> {
    group: &'a mut LoadedGroup,
    before: GroupRecord,
    version: u64,
    /// The members whose records change.
    touched: BTreeSet<String>,
    /// The members that have joined, left, been renamed, or become dormant or active.
    changed_contacts: BTreeSet<String>,
    /// True if clients see one of those changes.
    is_list_changed: bool,
}

impl LoadedGroup {
    /// A group as loaded from the store. Updates that are not known to be confirmed are pending again.
    pub(super) fn new(id: String, stored: StoredGroup) -> Self {
        Self { id, pending: PendingUpdates::from_stored(&stored), stored }
    }

    /// Adds a new account if this is a group of everybody. Returns true if that has changed the group, which then has the
    /// version `next`.
    pub(super) fn add_new_account(
        &mut self,
        account: NewGroupMember,
        next: u64,
        effects: &mut Effects,
    ) -> bool {
        let head = &self.stored.head;
        let is_known =
            self.stored.member(&account.local).is_some_and(|member| member.created >= account.created);
        if !head.exists || !head.has_everybody || is_known {
            return false;
        }
        if head.size >= MEMBERS_MAX {
            effects.limit_reached(format!(
                "The group {} has {MEMBERS_MAX} members, which is the limit, so the new account {} is not in it.",
                self.id, account.local
            ));
            return false;
        }
        let mut draft = self.draft(next);
        draft.add_member(account, false);
        draft.finish(effects)
    }

    /// Begins a change with this version.
    pub(super) fn draft(&mut self, version: u64) -> GroupDraft<'_> {
        let before = self.stored.head.clone();
        GroupDraft {
            group: self,
            before,
            version,
            touched: BTreeSet::new(),
            changed_contacts: BTreeSet::new(),
            is_list_changed: false,
        }
    }

    /// The reason for which a change is refused.
    pub(super) fn rejection(&self, change: &GroupChange) -> Option<GroupChangeOutcome> {
        let head = &self.stored.head;
        let size = match change.edit.without_flags() {
            _ if change.created.is_some_and(|meant| meant != head.created.unwrap_or(0)) => {
                return Some(GroupChangeOutcome::NotFound);
            }
            GroupEdit::Put { is_new: true, .. } if head.exists => return Some(GroupChangeOutcome::Exists),
            _ if head.exists && head.is_directory != change.is_directory => {
                return Some(GroupChangeOutcome::OtherSource);
            }
            GroupEdit::Put { members, .. } => localparts(members).len(),
            _ if !head.exists => return Some(GroupChangeOutcome::NotFound),
            GroupEdit::Remove(_) if head.has_everybody => return Some(GroupChangeOutcome::HasEverybody),
            GroupEdit::Add(users) => {
                head.size
                    + localparts(users).iter().filter(|local| self.stored.member(local).is_none()).count()
            }
            GroupEdit::Configure { .. }
            | GroupEdit::Remove(_)
            | GroupEdit::Refresh(_)
            | GroupEdit::MakeDormant
            | GroupEdit::Delete
            | GroupEdit::WithFlags(..) => 0,
        };
        (size > MEMBERS_MAX).then_some(GroupChangeOutcome::TooLarge)
    }

    pub(super) fn put_head(&self, effects: &mut Effects) {
        effects.put(GROUP_RECORDS, &*self.id, stored::encode(&self.stored.head));
    }

    pub(super) fn put_member(&self, local: &str, effects: &mut Effects) {
        if let Some(member) = self.stored.members.get(local) {
            effects.put(MEMBERS, format!("{} {local}", self.id), stored::encode(member));
        }
    }

    /// Stores that everybody has confirmed this version. Former members are removed, and so is a deleted group.
    pub(super) fn settle(&mut self, version: u64, effects: &mut Effects) {
        for (local, _) in self.stored.members.extract_if(.., |_, member| member.has_left) {
            effects.delete(MEMBERS, format!("{} {local}", self.id));
        }
        self.stored.head.settled = version;
        self.pending = PendingUpdates::default();
        // An entry that returns to the directory finds its room and its restriction by this record.
        let head = &self.stored.head;
        if head.exists || head.entry.is_some() && (head.room_since != 0 || head.is_restricted) {
            self.put_head(effects);
        } else {
            self.stored.head = GroupRecord::default();
            effects.delete(GROUP_RECORDS, &*self.id);
        }
    }
}

fn localparts(users: &[NewGroupMember]) -> BTreeSet<&str> {
    users.iter().map(|user| user.local.as_str()).collect()
}

impl GroupDraft<'_> {
    /// Applies a change that is not [refused](LoadedGroup::rejection).
    pub(super) fn apply(&mut self, change: GroupChange, level: FormatLevel) {
        let head = &mut self.group.stored.head;
        if let Some(GroupImport::Renewable(known)) = &mut head.imported
            && !matches!(change.edit, GroupEdit::Refresh(_))
        {
            known.is_used = true;
        }
        match change.edit {
            GroupEdit::Put { name, has_room, members, imported: group_import, entry, .. } => {
                let is_imported = group_import.is_some();
                if !head.continues_with(entry.as_deref()) {
                    head.created = Some(self.version);
                    head.room_since = 0;
                    head.is_restricted = false;
                    head.lifted = 0;
                    head.has_everybody = false;
                }
                if !head.exists || is_imported {
                    head.v = 1;
                    head.exists = true;
                    head.is_directory = change.is_directory;
                    head.imported = group_import;
                }
                head.name = name;
                head.has_room = has_room;
                head.entry = entry;
                head.is_dormant = false;
                self.retain_members(&localparts(&members));
                for user in members {
                    self.add_member(user, is_imported);
                }
            }
            GroupEdit::Configure { name, has_room } => {
                let is_room_added = has_room == Some(true) && !head.has_room;
                head.name = name.unwrap_or_else(|| head.name.clone());
                head.has_room = has_room.unwrap_or(head.has_room);
                if has_room == Some(true) {
                    self.resync_room();
                }
                if is_room_added {
                    self.clear_imported();
                }
            }
            GroupEdit::Add(users) => {
                for mut user in users {
                    let known =
                        self.group.stored.member(&user.local).filter(|member| member.created == user.created);
                    user.name = user.name.or_else(|| known?.name.clone());
                    self.touched.insert(user.local.clone());
                    self.add_member(user, false);
                }
            }
            GroupEdit::Remove(locals) => {
                for local in locals.iter() {
                    self.remove_member(local);
                }
            }
            GroupEdit::Refresh(locals) => {
                for local in locals {
                    self.changed_contacts.insert(local.clone());
                    self.resync_member(local);
                }
            }
            GroupEdit::MakeDormant => head.is_dormant = true,
            GroupEdit::Delete => {
                head.exists = false;
                head.is_dormant = false;
                head.has_room = false;
                self.retain_members(&BTreeSet::new());
            }
            GroupEdit::WithFlags(flags, edit) => {
                self.apply(GroupChange { edit: *edit, ..change }, level);
                if level.allows(FormatChange::EndedGroupFlags) {
                    self.record_ending_flags(flags);
                }
                let head = self.head();
                head.is_restricted = flags.is_restricted.unwrap_or(head.is_restricted);
                head.has_everybody = flags.has_everybody.unwrap_or(head.has_everybody);
            }
        }
    }

    /// Records what restricted accounts have to know after these flags are set: that their restriction was lifted, and
    /// that they are members only because the group had everybody.
    fn record_ending_flags(&mut self, flags: GroupFlags) {
        let StoredGroup { head, members } = &mut self.group.stored;
        match flags.is_restricted {
            Some(true) => head.lifted = 0,
            Some(false) if head.is_restricted => head.lifted = self.version,
            _ => {}
        }
        if !head.has_everybody || flags.has_everybody != Some(false) {
            return;
        }
        for (local, member) in members.iter_mut().filter(|(_, member)| !member.has_left) {
            member.is_automatic = true;
            self.touched.insert(local.clone());
        }
    }

    fn add_member(&mut self, user: NewGroupMember, is_imported: bool) {
        let NewGroupMember { local, created, name, state, is_automatic } = user;
        let stored = &mut self.group.stored;
        let known = stored.member(&local).filter(|member| member.created == created);
        let is_automatic = is_automatic && known.is_none_or(|member| member.is_automatic);
        if known.is_none_or(|member| member.name != name || member.is_automatic != is_automatic) {
            let profile_name = known.and_then(|member| member.profile_name.clone());
            let state = known.map_or(state, |member| member.state);
            stored.members.insert(
                local.clone(),
                GroupMemberRecord {
                    v: 1,
                    created,
                    name,
                    profile_name,
                    state,
                    is_automatic,
                    is_imported,
                    ..GroupMemberRecord::default()
                },
            );
            self.change_contact(&local, state.is_active());
        }
    }

    /// Makes imported members ordinary ones, for a room that they have not had on the other server.
    fn clear_imported(&mut self) {
        for (local, member) in &mut self.group.stored.members {
            if std::mem::take(&mut member.is_imported) {
                self.touched.insert(local.clone());
            }
        }
    }

    /// Sets the state of a member.
    pub(super) fn set_state(&mut self, local: &str, state: GroupMemberState) {
        let Some(member) = self.group.stored.members.get_mut(local) else { return };
        if member.state != state {
            let is_visible = member.state.is_active() || state.is_active();
            member.state = state;
            self.change_contact(local, is_visible);
        }
    }

    /// Schedules an update of the accounts that see this member by the name in its profile.
    pub(super) fn rename_contact(&mut self, local: &str) {
        self.changed_contacts.insert(local.to_owned());
        self.group.stored.head.changed = self.version;
    }

    /// Records a change of a member's record that concerns the others' rosters.
    fn change_contact(&mut self, local: &str, is_visible: bool) {
        self.touched.insert(local.to_owned());
        self.changed_contacts.insert(local.to_owned());
        self.is_list_changed |= is_visible;
    }

    /// Schedules an update of one member's account.
    pub(super) fn resync_member(&mut self, local: String) {
        if self.group.stored.member(&local).is_some() {
            self.touched.insert(local);
        }
    }

    /// Removes a member.
    pub(super) fn remove_member(&mut self, local: &str) {
        if let Some(member) = self.group.stored.members.get_mut(local).filter(|member| !member.has_left) {
            member.has_left = true;
            let is_visible = member.state.is_active();
            self.change_contact(local, is_visible);
        }
    }

    fn retain_members(&mut self, kept: &BTreeSet<&str>) {
        let others = self
            .group
            .stored
            .members()
            .map(|(local, _)| local)
            .filter(|local| !kept.contains(local.as_str()));
        for local in others.cloned().collect::<Vec<_>>().iter() {
            self.remove_member(local);
        }
    }

    /// Schedules an update of the room with all members.
    pub(super) fn resync_room(&mut self) {
        self.group.stored.head.room_changed = self.version;
    }

    /// Schedules an update with the group's data that the room has lost: one member, or everything.
    pub(super) fn restore_room(&mut self, local: Option<String>) {
        match local {
            _ if !self.group.stored.head.has_room => {}
            Some(local) => self.resync_member(local),
            None => self.resync_room(),
        }
    }

    /// The group's own record.
    pub(super) fn head(&mut self) -> &mut GroupRecord {
        &mut self.group.stored.head
    }

    /// Stores the change, and records who has to be notified. Returns false if nothing has changed.
    pub(super) fn finish(self, effects: &mut Effects) -> bool {
        let Self { group, before, version, touched, changed_contacts, is_list_changed } = self;
        let count = |state| group.stored.members().filter(|(_, member)| member.state == state).count();
        let [active, disabled, deleted] =
            [GroupMemberState::Active, GroupMemberState::Disabled, GroupMemberState::Deleted].map(count);
        let excluded = count(GroupMemberState::Excluded);
        let head = &mut group.stored.head;
        head.size = active + disabled + deleted + excluded;
        head.excluded = excluded;
        head.disabled = disabled;
        head.deleted = deleted;
        if *head == before && touched.is_empty() {
            return false;
        }
        let is_display_changed = (&head.name, head.has_room, head.is_dormant)
            != (&before.name, before.has_room, before.is_dormant);
        let are_contacts_changed = is_list_changed && (head.has_contacts() || before.has_contacts());
        let is_membership_changed = is_display_changed
            || head.is_restricted != before.is_restricted
            || head.has_everybody && !before.has_everybody;
        // A new name in a profile touches no record, and is no concern of dormant members.
        let are_dormant_contacts_changed = !changed_contacts.is_disjoint(&touched)
            && (head.keeps_dormant_contacts() || before.keeps_dormant_contacts());
        if is_membership_changed || are_contacts_changed || are_dormant_contacts_changed {
            head.changed = version;
        }
        if (is_membership_changed || are_dormant_contacts_changed) && head.size > active {
            head.dormant_changed = version;
        }
        let are_all_items_changed = head.name != before.name
            || head.is_dormant != before.is_dormant
            || head.has_contacts() != before.has_contacts()
            || head.keeps_dormant_contacts() != before.keeps_dormant_contacts();
        if is_display_changed && (head.has_room || before.has_room) {
            head.room_changed = version;
        }
        if before.has_contacts() && !head.has_contacts() {
            effects.limit_reached(format!(
                "The group {} has more than {CONTACTS_MAX} members, so they are not on each other's contact lists.",
                group.id
            ));
        }
        for local in &touched {
            if let Some(member) = group.stored.members.get_mut(local) {
                member.changed = version;
            }
            group.put_member(local, effects);
        }
        group.put_head(effects);
        group.pending.add_since(&group.stored, version, (!are_all_items_changed).then_some(changed_contacts));
        true
    }
}
