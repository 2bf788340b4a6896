//! Sends a group's current state to its room and its accounts, a few at a time, until each has confirmed.
//!
//! An account that has the list of members gets only those that have changed since the group was last settled. Progress
//! is only in memory. After a crash, everybody affected by the unsettled changes gets the whole list again.

use super::group::LoadedGroup;
use super::records::{GroupMemberRecord, GroupMemberState, StoredGroup};
use crate::protocol::InternalElement;
use crate::protocol::groups::{
    GroupMembership, GroupRoomUpdate, GroupRoomUpdateAck, GroupUpdate, GroupUpdateAck,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use stentor_engine::{Effects, EntityKey, FormatChange, FormatLevel, Now};
use stentor_xmpp::BareJid;

/// Milliseconds after which an update without a response is sent again.
pub(super) const RETRY_TIMEOUT: u64 = 5_000;
/// Accounts of one group that are updated at a time. Each may write hundreds of records.
const CONCURRENT_ACCOUNTS_MAX: usize = 8;
/// People in one update of a room. The room sends a reliable message to each.
const ROOM_BATCH_SIZE: usize = 100;

/// The accounts and the room that have yet to confirm an update.
#[derive(Debug, Default)]
pub(super) struct PendingUpdates {
    accounts: BTreeSet<String>,
    /// Those of `accounts` that need the whole list of members.
    without_list: BTreeSet<String>,
    /// The members whose items on the others' rosters have changed since all accounts last confirmed.
    changed_contacts: BTreeSet<String>,
    /// The accounts whose update is in flight, each with its time on the monotonic clock.
    sent_at: BTreeMap<String, u64>,
    /// The last account that was sent an update. All others have their turn before it gets another.
    last: String,
    /// The members about whom the room has to be updated.
    room_members: BTreeSet<String>,
    /// True if the room needs an update, also one without people.
    is_room_pending: bool,
    /// When the room's in-flight update was sent.
    room_sent_at: Option<u64>,
}

impl PendingUpdates {
    /// The pending updates for everybody affected by the unsettled changes.
    pub(super) fn from_stored(stored: &StoredGroup) -> Self {
        let mut pending = Self::default();
        pending.add_since(stored, stored.head.settled + 1, None);
        pending
    }

    /// Adds everybody affected by the changes from this version on. These have changed the items of `changed_contacts`,
    /// or with `None` any.
    pub(super) fn add_since(
        &mut self,
        stored: &StoredGroup,
        version: u64,
        changed_contacts: Option<BTreeSet<String>>,
    ) {
        let head = &stored.head;
        self.is_room_pending |= head.room_changed >= version;
        for (local, member) in &stored.members {
            if head.last_change_for(member) >= version {
                self.accounts.insert(local.clone());
                if changed_contacts.is_none() || member.changed >= version {
                    self.without_list.insert(local.clone());
                }
            }
            if head.room_changed >= version || head.has_room && member.changed >= version {
                self.room_members.insert(local.clone());
            }
        }
        self.changed_contacts.extend(changed_contacts.into_iter().flatten());
    }

    pub(super) fn is_empty(&self) -> bool {
        self.accounts.is_empty() && !self.has_room_work()
    }

    fn has_room_work(&self) -> bool {
        self.is_room_pending || !self.room_members.is_empty()
    }

    /// The number of updates in flight.
    pub(super) fn in_flight_count(&self) -> usize {
        self.sent_at.len() + usize::from(self.room_sent_at.is_some())
    }

    /// Expires the updates that have timed out, so that they are sent again.
    pub(super) fn expire(&mut self, now: Now) {
        let is_late = |sent: u64| sent + RETRY_TIMEOUT <= now.monotonic;
        self.sent_at.retain(|_, sent| !is_late(*sent));
        if self.room_sent_at.is_some_and(is_late) {
            self.room_sent_at = None;
        }
    }

    fn next_account(&mut self, now: Now) -> Option<String> {
        let later = self.accounts.range::<String, _>((Excluded(&self.last), Unbounded));
        let next = later.chain(&self.accounts).find(|local| !self.sent_at.contains_key(*local))?.clone();
        self.sent_at.insert(next.clone(), now.monotonic);
        self.last.clone_from(&next);
        Some(next)
    }
}

/// The facts that all updates of a host have in common.
#[derive(Clone, Copy)]
pub(super) struct UpdateContext<'a> {
    pub now: Now,
    pub level: FormatLevel,
    pub version: u64,
    pub host: &'a str,
    /// The domain of the host's rooms.
    pub rooms: Option<&'a str>,
}

impl LoadedGroup {
    /// Sends at most `limit` updates. The room comes first, so that a client may enter when it gets its bookmark.
    pub(super) fn send_updates(&mut self, context: UpdateContext<'_>, limit: usize, effects: &mut Effects) {
        let room = context.rooms.and_then(|rooms| BareJid::new(Some(&self.id), rooms).ok());
        match &room {
            Some(room) if self.pending.has_room_work() => {
                self.send_to_room(context, room, effects);
                return;
            }
            Some(_) => {}
            None => {
                self.pending.is_room_pending = false;
                self.pending.room_members.clear();
            }
        }
        for _ in 0..limit.min(CONCURRENT_ACCOUNTS_MAX.saturating_sub(self.pending.sent_at.len())) {
            let Some(local) = self.pending.next_account(context.now) else { return };
            match BareJid::new(Some(&local), context.host).ok().zip(self.build_update(
                context,
                &local,
                room.as_ref(),
            )) {
                Some((account, update)) => update.send(EntityKey::User(account), effects),
                None => {
                    self.pending.accounts.remove(&local);
                    self.pending.sent_at.remove(&local);
                }
            }
        }
    }

    fn build_update(
        &self,
        context: UpdateContext<'_>,
        local: &str,
        room: Option<&BareJid>,
    ) -> Option<GroupUpdate> {
        let head = &self.stored.head;
        let member = self.stored.members.get(local)?;
        let has_room = head.has_room && !head.is_dormant && member.state != GroupMemberState::Excluded;
        let membership = (!member.has_left).then(|| GroupMembership {
            created: member.created,
            name: head.name.clone(),
            room: if has_room { room.map(BareJid::to_string) } else { None },
            is_restricted: head.is_restricted,
            is_dormant: head.is_dormant,
            is_automatic: member.is_automatic
                || head.has_everybody && context.level.allows(FormatChange::AutomaticMemberships),
        });
        let mut update = GroupUpdate {
            id: self.id.clone(),
            version: context.version,
            membership,
            // The account may have missed the updates between the lifting and its leaving.
            is_restriction_lifted: head.lifted != 0 && (!member.has_left || member.changed >= head.lifted),
            is_imported: member.is_imported,
            contacts: Vec::new(),
            named_by_group: Vec::new(),
            dormant: Vec::new(),
            removed: None,
        };
        if !member.has_left && head.has_contacts() {
            self.add_contacts(&mut update, local, member);
        }
        Some(update)
    }

    /// Adds the other members to the update for this one.
    fn add_contacts(&self, update: &mut GroupUpdate, local: &str, member: &GroupMemberRecord) {
        let keeps_dormant = self.stored.head.keeps_dormant_contacts();
        // A roster that was full may have room now.
        let is_partial = member.missing == 0 && !self.pending.without_list.contains(local);
        let others: Vec<&String> = match is_partial {
            true => self.pending.changed_contacts.iter().collect(),
            false if member.state.is_active() || keeps_dormant => self.stored.members.keys().collect(),
            false => Vec::new(),
        };
        let mut removed = Vec::new();
        for other in others.into_iter().filter(|other| *other != local) {
            let are_both_active =
                |contact: &GroupMemberRecord| contact.state.is_active() && member.state.is_active();
            match self.stored.member(other) {
                // A hidden item would still count as a contact, for scripts and the archive.
                Some(contact) if are_both_active(contact) && self.stored.head.is_dormant => {
                    removed.push(other.clone());
                }
                Some(contact) if are_both_active(contact) => {
                    let name = contact.name.as_ref().or(contact.profile_name.as_ref());
                    update.contacts.push((other.clone(), name.cloned()));
                    if contact.name.is_some() {
                        update.named_by_group.push(other.clone());
                    }
                }
                Some(_) if keeps_dormant => update.dormant.push(other.clone()),
                _ => removed.push(other.clone()),
            }
        }
        update.removed = is_partial.then_some(removed);
    }

    fn send_to_room(&mut self, context: UpdateContext<'_>, room: &BareJid, effects: &mut Effects) {
        if self.pending.room_sent_at.is_some() {
            return;
        }
        self.pending.room_sent_at = Some(context.now.monotonic);
        let head = &self.stored.head;
        let is_in_room =
            |member: &GroupMemberRecord| head.has_room && member.state != GroupMemberState::Excluded;
        let user = |local: &String| (local.clone(), self.stored.member(local).is_some_and(is_in_room));
        let batch = self.pending.room_members.iter().take(ROOM_BATCH_SIZE);
        // Some apps have no bookmarks, and learn of the room only by a notice. Imported members know their room.
        let is_announced =
            |local: &&String| self.stored.member(local).is_some_and(|member| !member.is_imported);
        let update = GroupRoomUpdate {
            host: context.host.to_owned(),
            version: context.version,
            created: head.created,
            name: head.name.clone(),
            is_wanted: head.has_room,
            is_dormant: head.is_dormant,
            is_imported: head.imported.is_some() && head.room_since == 0,
            people: batch.clone().map(user).collect(),
            announced: batch.filter(is_announced).cloned().collect(),
        };
        update.send(EntityKey::Room(room.clone()), effects);
    }

    /// Handles an account's response. Returns true if that has changed the group, which then has the version `next`.
    pub(super) fn on_account_response(
        &mut self,
        response: &GroupUpdateAck,
        next: u64,
        effects: &mut Effects,
    ) -> bool {
        let local = &response.local;
        self.pending.sent_at.remove(local);
        // A report counts although other members have changed since. Otherwise each report would void those in flight.
        let reporter = self.stored.member(local).filter(|member| response.version >= member.changed);
        let is_report = reporter.is_some() && response.missing.is_some();
        let has_new_state = is_report && reporter.is_some_and(|member| member.state != response.state);
        let is_renamed = is_report && self.store_profile_name(response, effects);
        let is_refused = self.confirm_account(response, effects);
        if !has_new_state && !is_renamed && !is_refused {
            return false;
        }
        let mut draft = self.draft(next);
        if is_refused {
            draft.remove_member(local);
        }
        if has_new_state {
            draft.set_state(local, response.state);
        }
        if is_renamed {
            draft.rename_contact(local);
        }
        draft.finish(effects)
    }

    /// Stores the name in a response. Returns true if the others now see another name.
    fn store_profile_name(&mut self, response: &GroupUpdateAck, effects: &mut Effects) -> bool {
        let Some(member) = self.stored.members.get_mut(&response.local) else { return false };
        if !self.stored.head.has_contacts() || member.profile_name == response.profile_name {
            return false;
        }
        member.profile_name.clone_from(&response.profile_name);
        let is_shown = member.name.is_none() && member.state.is_active();
        self.put_member(&response.local, effects);
        is_shown
    }

    /// Ends the wait for an account, if it has responded to the latest state. Returns true if it cannot be a member.
    fn confirm_account(&mut self, response: &GroupUpdateAck, effects: &mut Effects) -> bool {
        let local = &response.local;
        let Some(member) = self.stored.members.get_mut(local) else { return false };
        if response.version < self.stored.head.last_change_for(member) || !self.pending.accounts.remove(local)
        {
            return false;
        }
        self.pending.without_list.remove(local);
        let Some(missing) = response.missing else { return true };
        if std::mem::replace(&mut member.missing, missing) != missing {
            self.put_member(local, effects);
        }
        false
    }

    /// Handles the room's response. Returns true if that has changed the group, which then has the version `next`.
    pub(super) fn on_room_response(
        &mut self,
        response: &GroupRoomUpdateAck,
        next: u64,
        effects: &mut Effects,
    ) -> bool {
        self.pending.room_sent_at = None;
        let StoredGroup { head, members } = &self.stored;
        if response.version < head.room_changed {
            return false;
        }
        self.pending.is_room_pending = false;
        for local in &response.people {
            if members.get(local).is_none_or(|member| member.changed <= response.version) {
                self.pending.room_members.remove(local);
            }
        }
        if !head.has_room || response.since == Some(head.room_since) {
            return false;
        }
        if response.since.is_none() {
            effects.limit_reached(format!(
                "The group {} has no room, because another room already uses its address. Delete that \
                     room to free the address.",
                self.id
            ));
        }
        let mut draft = self.draft(next);
        match response.since {
            Some(since) => {
                // The room is new, so it may lack the members of earlier updates.
                draft.head().room_since = since;
                draft.resync_room();
            }
            None => draft.head().has_room = false,
        }
        draft.finish(effects)
    }
}
