//! Tells the room and the accounts of a group how it is now, a few at a time, until each has confirmed.
//!
//! Progress is only in memory. After a crash, everybody whom the unsettled changes concern is told again.

use super::group::Group;
use super::records::Stored;
use crate::protocol::Internal;
use crate::protocol::groups::{Membership, RoomUpdate, RoomUpdated, Update, Updated};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use stentor_engine::{Effects, Key, Now};
use stentor_xmpp::BareJid;

/// Milliseconds after which an update without an answer is sent again.
pub(super) const REPEAT_AFTER: u64 = 5_000;
/// Accounts of one group that are told at a time. Each may write hundreds of records.
const ACCOUNTS_AT_ONCE: usize = 8;
/// People in one update of a room. The room sends mail to each.
const ROOM_PORTION: usize = 100;

/// Those who have yet to confirm.
#[derive(Debug, Default)]
pub(super) struct Due {
    accounts: BTreeSet<String>,
    /// The accounts whose update is under way, each with its time on the monotonic clock.
    asked: BTreeMap<String, u64>,
    /// The last account that was asked. All others have their turn before it is asked again.
    last: String,
    /// The people of whom the room has to be told.
    people: BTreeSet<String>,
    /// True if the room needs an update, also one without people.
    is_room_due: bool,
    /// When the update of the room that is under way was sent.
    room_asked: Option<u64>,
}

impl Due {
    /// Everybody whom the unsettled changes concern.
    pub(super) fn of(stored: &Stored) -> Self {
        let mut due = Self::default();
        due.add(stored, stored.head.settled + 1);
        due
    }

    /// Adds everybody whom the changes from this version on concern.
    pub(super) fn add(&mut self, stored: &Stored, version: u64) {
        let head = &stored.head;
        self.is_room_due |= head.room_changed >= version;
        for (local, member) in &stored.members {
            if head.changed.max(member.changed) >= version {
                self.accounts.insert(local.clone());
            }
            if head.room_changed >= version || head.has_room && member.changed >= version {
                self.people.insert(local.clone());
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.accounts.is_empty() && !self.has_room_work()
    }

    fn has_room_work(&self) -> bool {
        self.is_room_due || !self.people.is_empty()
    }

    /// The number of updates that are under way.
    pub(super) fn under_way(&self) -> usize {
        self.asked.len() + usize::from(self.room_asked.is_some())
    }

    /// Gives up the updates that have waited too long, so that they are sent again.
    pub(super) fn expire(&mut self, now: Now) {
        let is_late = |sent: u64| sent + REPEAT_AFTER <= now.monotonic;
        self.asked.retain(|_, sent| !is_late(*sent));
        self.room_asked.take_if(|sent| is_late(*sent));
    }

    fn next_account(&mut self, now: Now) -> Option<String> {
        let later = self.accounts.range::<String, _>((Excluded(&self.last), Unbounded));
        let next = later.chain(&self.accounts).find(|local| !self.asked.contains_key(*local))?.clone();
        self.asked.insert(next.clone(), now.monotonic);
        self.last.clone_from(&next);
        Some(next)
    }
}

/// The facts that all updates of a host have in common.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    pub now: Now,
    pub version: u64,
    pub host: &'a str,
    /// The domain of the host's rooms.
    pub rooms: Option<&'a str>,
}

impl Group {
    /// Sends at most `most` updates. The room comes first, so that a client may enter when it gets its bookmark.
    pub(super) fn send(&mut self, sender: Sender<'_>, most: usize, effects: &mut Effects) {
        let room = sender.rooms.and_then(|rooms| BareJid::new(Some(&self.id), rooms).ok());
        match &room {
            Some(room) if self.due.has_room_work() => return self.send_to_room(sender, room, effects),
            Some(_) => {}
            None => (self.due.is_room_due, self.due.people) = Default::default(),
        }
        for _ in 0..most.min(ACCOUNTS_AT_ONCE.saturating_sub(self.due.asked.len())) {
            let Some(local) = self.due.next_account(sender.now) else { return };
            match BareJid::new(Some(&local), sender.host).ok().zip(self.update(sender, &local, room.as_ref()))
            {
                Some((account, update)) => update.send(Key::User(account), effects),
                None => drop((self.due.accounts.remove(&local), self.due.asked.remove(&local))),
            }
        }
    }

    fn update(&self, sender: Sender<'_>, local: &str, room: Option<&BareJid>) -> Option<Update> {
        let (head, member) = (&self.stored.head, self.stored.members.get(local)?);
        let membership = (!member.has_left).then(|| Membership {
            created: member.created,
            name: head.name.clone(),
            room: room.filter(|_| head.has_room).map(BareJid::to_string),
        });
        let mut contacts = Vec::new();
        if !member.has_left && head.has_contacts() {
            let others = self.stored.members().filter(|(other, _)| *other != local);
            contacts.extend(others.map(|(other, member)| (other.clone(), member.name.clone())));
        }
        let (id, version, is_imported) = (self.id.clone(), sender.version, member.is_imported);
        Some(Update { id, version, membership, is_imported, contacts })
    }

    fn send_to_room(&mut self, sender: Sender<'_>, room: &BareJid, effects: &mut Effects) {
        if self.due.room_asked.is_some() {
            return;
        }
        self.due.room_asked = Some(sender.now.monotonic);
        let head = &self.stored.head;
        let person = |local: &String| (local.clone(), head.has_room && self.stored.member(local).is_some());
        let update = RoomUpdate {
            host: sender.host.to_owned(),
            version: sender.version,
            created: head.created,
            name: head.name.clone(),
            is_wanted: head.has_room,
            is_imported: head.imported.is_some() && head.room_since == 0,
            people: self.due.people.iter().take(ROOM_PORTION).map(person).collect(),
        };
        update.send(Key::Room(room.clone()), effects);
    }

    /// Takes an account's answer. Returns true if that has changed the group, which then has the version `next`.
    pub(super) fn account_answered(&mut self, answer: &Updated, next: u64, effects: &mut Effects) -> bool {
        let local = &answer.local;
        self.due.asked.remove(local);
        let Some(member) = self.stored.members.get_mut(local) else { return false };
        if answer.version < self.stored.head.changed.max(member.changed) || !self.due.accounts.remove(local) {
            return false;
        }
        let Some(missing) = answer.missing else {
            let mut draft = self.draft(next);
            draft.leave(local);
            return draft.finish(effects);
        };
        if std::mem::replace(&mut member.missing, missing) != missing {
            self.put_member(local, effects);
        }
        false
    }

    /// The same for the room's answer.
    pub(super) fn room_answered(&mut self, answer: &RoomUpdated, next: u64, effects: &mut Effects) -> bool {
        self.due.room_asked = None;
        let Stored { head, members } = &self.stored;
        if answer.version < head.room_changed {
            return false;
        }
        self.due.is_room_due = false;
        for local in &answer.people {
            if members.get(local).is_none_or(|member| member.changed <= answer.version) {
                self.due.people.remove(local);
            }
        }
        if !head.has_room || answer.since == Some(head.room_since) {
            return false;
        }
        if answer.since.is_none() {
            effects
                .limit_reached(format!("The group {} has no room: another room has its address.", self.id));
        }
        let mut draft = self.draft(next);
        match answer.since {
            Some(since) => {
                // The room is new, so it may lack the members of earlier updates.
                draft.head().room_since = since;
                draft.fill_room();
            }
            None => draft.head().has_room = false,
        }
        draft.finish(effects)
    }
}
