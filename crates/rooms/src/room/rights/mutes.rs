//! [Mutes](stentor_entity_core::mutes) in a room. A muted person is a visitor (XEP-0045 8.4), which apps know how to
//! show. The filter does not depend on that role, so it also applies to admins and owners, who stay moderators.
//!
//! A muted account filters its own stanzas. It leaves its nickname to the room, and marks its requests for that.

use super::Participant;
use crate::room::occupants::PresenceDetails;
use crate::room::{Room, RoomTimer};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::mutes::{
    MUTED_PREFIX, Mute, MuteRecord, MuteScope, ROOM_MUTES_MAX, neutral_address, room_key, strip_presence,
    strip_text,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::MutedSender;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::room_model::{OccupantRole, RoomAffiliation};
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, FullJid, Stanza, StanzaCondition, StanzaError};

/// The muted people of a room.
#[derive(Debug, Default)]
pub(crate) struct MuteTable {
    records: BTreeMap<BareJid, MuteRecord>,
    /// No mute ends before this time, in milliseconds since 1970 UTC.
    next_end: u64,
}

impl ConstEmpty for MuteTable {
    const EMPTY: &'static Self = &Self { records: BTreeMap::new(), next_end: 0 };
}

impl MuteTable {
    /// Restores the mutes from the records of [`ROOM`].
    pub(crate) fn recover(records: &[StoredRecord]) -> LazyBox<Self> {
        let mut table = LazyBox::<Self>::default();
        for record in records {
            if let Some(Ok(user)) = record.key.strip_prefix(MUTED_PREFIX).map(BareJid::parse)
                && let Some(mute) = stored::decode(&record.value)
            {
                table.records.insert(user, mute);
            }
        }
        table
    }

    /// The muted people.
    pub(crate) fn people(&self) -> impl Iterator<Item = &BareJid> {
        self.records.keys()
    }

    /// True if this person is muted.
    pub(crate) fn contains(&self, user: &BareJid) -> bool {
        self.records.contains_key(user)
    }

    fn of_sender(&self, stanza: &Stanza) -> Option<&MuteRecord> {
        if self.records.is_empty() {
            return None;
        }
        self.records.get(&stanza.from()?.to_bare())
    }
}

impl Room {
    /// Mutes a person, who need not be in the room. Returns false if the room has too many mutes.
    pub(crate) fn mute(&mut self, now: Now, user: &BareJid, mute: Mute, effects: &mut Effects) -> bool {
        if !self.mutes.contains(user) && self.mutes.records.len() >= ROOM_MUTES_MAX {
            return false;
        }
        let had_data = self.has_data_about(user);
        let nicks = self.occupants.nicks_of(user);
        let record = MuteRecord::new(mute, self.mutes.records.get(user), nicks.clone());
        effects.put(ROOM, room_key(user), stored::encode_sorted(&record));
        self.mutes.next_end = self.mutes.next_end.min(record.mute.until);
        self.mutes.records.insert(user.clone(), record);
        self.notify_membership(now, user, had_data, effects);
        let reason = self.mute_reason(user);
        let details = PresenceDetails { reason: reason.as_deref(), ..PresenceDetails::default() };
        for nick in nicks {
            self.occupants.change_presence(&nick, strip_presence, effects);
            if let Some(role) = self.occupants.get(&nick).map(|occupant| occupant.role) {
                self.set_role(&nick, role, &details, effects);
            }
        }
        true
    }

    /// Lifts a person's mute. An occupant gets the role with which they would enter.
    pub(crate) fn unmute(&mut self, now: Now, user: &BareJid, effects: &mut Effects) {
        if !self.mutes.contains(user) {
            return;
        }
        self.mutes.records.remove(user);
        effects.delete(ROOM, room_key(user));
        self.notify_membership(now, user, true, effects);
        let role = self.initial_role(user);
        for nick in self.occupants.nicks_of(user) {
            if self.occupants.get(&nick).is_some_and(|occupant| occupant.role < role) {
                self.set_role(&nick, role, &PresenceDetails::default(), effects);
            }
        }
    }

    /// Lifts the mutes whose time is over. It runs before each event.
    pub(crate) fn end_expired_mutes(&mut self, now: Now, effects: &mut Effects) {
        if self.mutes.records.is_empty() || now.unix < self.mutes.next_end {
            return;
        }
        let expired = self.mutes.records.iter().filter(|(_, record)| record.mute.until <= now.unix);
        for user in expired.map(|(user, _)| user.clone()).collect::<Vec<_>>() {
            self.unmute(now, &user, effects);
        }
        self.mutes.next_end = self.mutes.records.values().map(|record| record.mute.until).min().unwrap_or(0);
    }

    /// Causes an event when the next mute ends, if there are occupants who would see that. It runs after each event.
    pub(crate) fn schedule_mute_end(&self, now: Now, effects: &mut Effects) {
        if !self.mutes.records.is_empty() && !self.occupants.is_empty() {
            RoomTimer::MuteEnd.ensure(self.mutes.next_end.saturating_sub(now.unix), effects);
        }
    }

    /// The reason for a muted occupant's role. All occupants get it, so it lacks the moderator's own words.
    pub(crate) fn mute_reason(&self, user: &BareJid) -> Option<String> {
        Some(format!("Muted until {}.", self.mutes.records.get(user)?.mute.end_text()))
    }

    /// This role, or the lower one that a mute leaves of it.
    pub(crate) fn limit_role(&self, user: &BareJid, role: OccupantRole) -> OccupantRole {
        if self.mutes.contains(user) && self.members.effective(user) < RoomAffiliation::Admin {
            role.min(OccupantRole::Visitor)
        } else {
            role
        }
    }

    /// Refuses to give a muted person voice. Only the end of the mute does that.
    pub(super) fn check_role_of_muted(&self, user: &BareJid, role: OccupantRole) -> StanzaResult {
        match self.mute_reason(user) {
            Some(reason) if self.limit_role(user, role) != role => {
                Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(reason))
            }
            _ => Ok(()),
        }
    }

    /// The role that decides whether a participant may send a message. A muted person's message has passed the filter,
    /// so it is a receipt, a retraction or the like, which the mute must not stop.
    pub(crate) fn sending_role(&self, sender: &Participant) -> OccupantRole {
        if self.mutes.contains(&sender.user) {
            sender.role.max(self.role_without_mute(&sender.user))
        } else {
            sender.role
        }
    }

    /// Applies the mute of its sender to a stanza.
    pub(crate) fn filter_muted(&self, stanza: &mut Stanza) -> StanzaResult {
        match self.mutes.of_sender(stanza) {
            Some(record) if !strip_text(stanza) => Err(record.mute.error(MuteScope::Room(&self.jid))),
            _ => Ok(()),
        }
    }

    /// Refuses the request for another nickname or a new room, if its sender is muted here or everywhere.
    pub(crate) fn check_not_muted(&self, request: &Stanza) -> StanzaResult {
        if let Some(MutedSender { until, .. }) = MutedSender::from_stanza(request) {
            return Err(Mute { until, reason: None }.presence_error(MuteScope::Account));
        }
        match self.mutes.of_sender(request) {
            Some(record) => Err(record.mute.presence_error(MuteScope::Room(&self.jid))),
            None => Ok(()),
        }
    }

    /// The address under which a request lets `user` enter or subscribe. If its sender is muted, a new nickname is
    /// replaced by one that the room knows for that person, or else by a neutral one (7.2.2).
    pub(crate) fn permitted_address(&self, request: &Stanza, user: &BareJid, wanted: FullJid) -> FullJid {
        let record = self.mutes.of_sender(request);
        let is_new = record.is_some_and(|record| !record.is_known_nickname(user, wanted.resource()))
            || MutedSender::from_stanza(request).is_some_and(|sender| !sender.is_known_nickname);
        if !is_new || self.hosts.is_operator_request(request) {
            return wanted;
        }
        let mut known = self.occupants.nicks_of(user);
        known.extend(self.members.nick(user).map(str::to_owned));
        known.extend(self.mutes.records.get(user).into_iter().flat_map(|record| record.nicknames.clone()));
        if known.iter().any(|nick| nick == wanted.resource()) {
            return wanted;
        }
        let free = known.iter().find(|nick| !self.is_nick_taken(nick, user));
        free.and_then(|nick| self.jid.with_resource(nick).ok())
            .unwrap_or_else(|| neutral_address(&self.hosts, &self.jid, user))
    }
}
