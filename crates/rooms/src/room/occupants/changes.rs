//! Nicknames whose presence has changed. If a member dies, some occupants may not have got the change: those of the
//! room's member, or those whose accounts the member served. So each client that catches up is shown the changes of the
//! last seconds once more (`readers/catch_up.rs`). Only in a cluster.
//!
//! A takeover can last longer, for example while the store is down. So the room also keeps
//! older changes. Each has a *position*, which grows with each change and continues after a takeover. When changes stop
//! being recent, the room reports the last of their positions to the accounts. After its own takeover, an account asks
//! for the changes after that position.
//!
//! Positions count the milliseconds for which the room was loaded, from the time of its first change. So no two clocks
//! are compared. In records from before format level 4, a position is the time of the wall clock.

use crate::room::{Room, RoomTimer};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_entity_core::room_model::collection::{LEFT, ROOM};
use stentor_entity_core::state::stored;
use stentor_xmpp::FullJid;

/// Milliseconds for which a change is recent. A takeover usually takes less.
const CHANGE_TTL: u64 = 20_000;
/// Milliseconds by which the clocks of members may differ, for changes that have no [`CHANGING_RECORD`].
const CLOCK_SKEW_MAX: u64 = 300_000;
/// The number of older changes that are kept.
const OLDER_MAX: usize = 1_000;
/// The record of [`ROOM`] that exists while there are recent changes.
const CHANGING_RECORD: &str = "changing";
/// The record of [`ROOM`] with the last position that was reported to accounts.
const REPORTED_RECORD: &str = "presence-position";

#[derive(Debug, Default)]
pub(crate) struct RecentPresenceChanges {
    /// The last change of each nickname that has a recent one.
    at: BTreeMap<Box<str>, PresenceChange>,
    /// The position of the last change of other nicknames.
    older: BTreeMap<Box<str>, u64>,
    /// The last change of all.
    last: Option<PresenceChange>,
    /// The position of the last change that is not recent any more.
    reported: u64,
    /// The position of the last change for which `older` had no room.
    forgotten_at: u64,
    /// True if the store has the [`CHANGING_RECORD`].
    is_marked: bool,
}

#[derive(Clone, Copy, Debug)]
struct PresenceChange {
    position: u64,
    /// When it happened or was loaded, on the monotonic clock.
    monotonic: u64,
}

/// The [`REPORTED_RECORD`], and a record of [`LEFT`]. Those from before format level 4 are empty.
#[derive(Serialize, Deserialize)]
struct PositionRecord {
    v: u8,
    at: u64,
}

fn stored_position(record: &StoredRecord) -> Option<u64> {
    stored::decode::<PositionRecord>(&record.value).map(|stored| stored.at)
}

impl RecentPresenceChanges {
    /// Restores from the records of [`ROOM`] whether the previous entity had recent changes, and what it has reported.
    pub(crate) fn recover(&mut self, records: &[StoredRecord]) {
        let find = |name: &str| records.iter().find(|record| &*record.key == name);
        self.is_marked = find(CHANGING_RECORD).is_some();
        self.reported = find(REPORTED_RECORD).and_then(stored_position).unwrap_or_default();
    }
}

impl Room {
    /// The position for the changes of the current event.
    pub(crate) fn next_presence_position(&self, now: Now) -> u64 {
        match self.presence_changes.last {
            Some(last) if self.hosts.is_clustered => {
                last.position.saturating_add(now.monotonic.saturating_sub(last.monotonic).max(1))
            }
            _ => now.unix,
        }
    }

    /// The position after which a client that enters now may need changes. `None` if the room keeps no older ones.
    pub(super) fn reported_presence_position(&self) -> Option<u64> {
        self.hosts.is_clustered.then_some(self.presence_changes.reported)
    }

    /// The room was loaded. Restores the changes of clients that are in it, with the positions of their records, and
    /// the nicknames that had disappeared.
    pub(crate) fn recover_changes(&mut self, now: Now, here: &[(FullJid, u64)], left: &[StoredRecord]) {
        let positions = here.iter().map(|(_, at)| *at).chain(left.iter().filter_map(stored_position));
        let newest = positions.fold(self.presence_changes.reported, u64::max);
        let recovered = |position| PresenceChange { position, monotonic: now.monotonic };
        let mut since = newest.saturating_sub(CHANGE_TTL);
        let is_marked = self.presence_changes.is_marked;
        if !is_marked {
            since = since.max(now.unix.saturating_sub(CLOCK_SKEW_MAX));
        }
        let keeps_older = self.hosts.is_clustered;
        let changes = &mut self.presence_changes;
        changes.last = (newest > 0).then_some(recovered(newest));
        for record in left {
            let nick: Box<str> = record.key.as_ref().into();
            match stored_position(record) {
                Some(at) if at < since || !is_marked => {
                    changes.older.insert(nick, at);
                }
                at => {
                    changes.at.insert(nick, recovered(at.unwrap_or(newest)));
                }
            }
        }
        for (client, at) in here {
            let Some(occupant) = self.occupants.by_client(client) else { continue };
            if *at >= since {
                let change = changes.at.entry(occupant.nick().into()).or_insert(recovered(*at));
                change.position = (*at).max(change.position);
            } else if keeps_older && occupant.is_visible {
                let last = changes.older.entry(occupant.nick().into()).or_default();
                *last = (*at).max(*last);
            }
        }
        changes.older.retain(|nick, _| !changes.at.contains_key(nick));
        changes.reported = changes.older.values().copied().fold(changes.reported, u64::max);
    }

    /// Called after each event. Records the changed nicknames. That of somebody who has left is stored, since the room has
    /// no other record of it.
    pub(crate) fn record_changes(&mut self, now: Now, changed: Vec<Box<str>>, effects: &mut Effects) {
        if self.hosts.is_clustered && !changed.is_empty() {
            let change =
                PresenceChange { position: self.next_presence_position(now), monotonic: now.monotonic };
            self.presence_changes.last = Some(change);
            let departure = stored::encode(&PositionRecord { v: 1, at: change.position });
            for nick in changed {
                if self.occupants.get(&nick).is_none() {
                    effects.put(LEFT, nick.as_ref(), departure.clone());
                }
                self.presence_changes.older.remove(&nick);
                self.presence_changes.at.insert(nick, change);
            }
            if self.lifecycle.exists() && !self.presence_changes.is_marked {
                self.presence_changes.is_marked = true;
                effects.put(ROOM, CHANGING_RECORD, "");
            }
        }
        if self.presence_changes.is_marked || !self.presence_changes.at.is_empty() {
            RoomTimer::Changes.ensure(CHANGE_TTL, effects);
        }
    }

    /// Deletes the record of a nickname that has disappeared, for the erasure of its owner.
    pub(crate) fn erase_departure(&self, nick: &str, effects: &mut Effects) {
        if self.presence_changes.at.contains_key(nick) || self.presence_changes.older.contains_key(nick) {
            effects.delete(LEFT, nick);
        }
    }

    /// Ends the time in which changes are recent, and forgets the oldest if there are too many.
    pub(crate) fn expire_changes(&mut self, now: Now, effects: &mut Effects) {
        let older_max = if self.hosts.is_clustered && !self.occupants.is_empty() { OLDER_MAX } else { 0 };
        let changes = &mut self.presence_changes;
        let reported_before = changes.reported;
        let is_expired =
            |change: &PresenceChange| change.monotonic.saturating_add(CHANGE_TTL) <= now.monotonic;
        for (nick, change) in changes.at.extract_if(.., |_, change| is_expired(change)) {
            changes.older.insert(nick, change.position);
            changes.reported = changes.reported.max(change.position);
        }
        if changes.older.len() > older_max {
            let mut oldest: Vec<(u64, Box<str>)> =
                changes.older.iter().map(|(nick, at)| (*at, nick.clone())).collect();
            oldest.sort_unstable();
            oldest.truncate(oldest.len() - older_max);
            for (at, nick) in oldest {
                changes.older.remove(&nick);
                changes.forgotten_at = at;
                effects.delete(LEFT, nick);
            }
        }
        if changes.at.is_empty() && changes.is_marked {
            changes.is_marked = false;
            effects.delete(ROOM, CHANGING_RECORD);
        }
        if older_max > 0 && changes.reported > reported_before {
            self.report_presence_position(effects);
        }
    }

    /// Tells the accounts of local clients up to which position they were sent the changes.
    fn report_presence_position(&self, effects: &mut Effects) {
        let position = self.presence_changes.reported;
        effects.put(ROOM, REPORTED_RECORD, stored::encode(&PositionRecord { v: 1, at: position }));
        let mut report = self.empty_message();
        OccupantSignal::PresencePosition(position).add_to(&mut report);
        for clients in self.occupants.clients().by_domain() {
            if self.remote_domain_key(clients).is_none() {
                self.hosts.broadcast(&report, clients, &[], effects);
            }
        }
    }

    /// Shows a client the nicknames that have changed recently.
    pub(crate) fn send_changes(&self, client: &FullJid, effects: &mut Effects) {
        for nick in self.presence_changes.at.keys() {
            self.send_current_presence(client, nick, effects);
        }
    }

    /// Shows a client the nicknames whose changes are not recent any more, and follow this position.
    pub(crate) fn send_older_changes(&self, client: &FullJid, since: u64, effects: &mut Effects) {
        for (nick, at) in &self.presence_changes.older {
            if *at > since {
                self.send_current_presence(client, nick, effects);
            }
        }
        if self.presence_changes.forgotten_at > since {
            effects.limit_reached(format!(
                "After a long takeover, a room resends at most {OLDER_MAX} presence changes. A client may show an \
                 outdated occupant list until it rejoins."
            ));
        }
    }
}
