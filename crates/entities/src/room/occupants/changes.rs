//! Nicknames whose presence has changed in the last seconds. If a member dies, some occupants may not have got the
//! change: those of the room's member, or those whose accounts the member served. So each client that catches up is shown
//! these nicknames once more (`readers/catch_up.rs`). Only in a cluster.

use crate::room::collection::LEFT;
use crate::room::{Room, RoomTimer};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Now, StoredRecord};
use stentor_xmpp::FullJid;

/// Milliseconds for which a change is remembered. This is longer than it takes until another member serves the accounts
/// and rooms of a dead one.
const CHANGE_TTL: u64 = 20_000;
/// Milliseconds by which the clocks of members may differ.
const CLOCK_SKEW_MAX: u64 = 300_000;

/// When each nickname has changed last, on the monotonic clock.
#[derive(Debug, Default)]
pub(crate) struct RecentPresenceChanges {
    at: BTreeMap<Box<str>, u64>,
    is_timer_set: bool,
}

impl Room {
    /// The room was loaded. Restores the changes of clients that are in it, with the times of their records, and the
    /// nicknames that had disappeared. Another member may have written the times, so they are compared with each other.
    pub(crate) fn recover_changes(&mut self, now: Now, here: &[(FullJid, u64)], left: &[StoredRecord]) {
        let last = here.iter().map(|(_, at)| *at).max().unwrap_or_default();
        let since = last.saturating_sub(CHANGE_TTL).max(now.unix.saturating_sub(CLOCK_SKEW_MAX));
        let here = here.iter().filter(|(_, at)| *at >= since);
        let here = here.filter_map(|(client, _)| Some(self.occupants.by_client(client)?.nick().into()));
        let changed = left.iter().map(|record| record.key.as_ref().into()).chain(here);
        self.presence_changes.at = changed.map(|nick| (nick, now.monotonic)).collect();
    }

    /// Called after each event. Records the changed nicknames. That of somebody who has left is stored, since the room has
    /// no other record of it.
    pub(crate) fn record_changes(&mut self, now: Now, changed: Vec<Box<str>>, effects: &mut Effects) {
        if self.hosts.is_clustered {
            for nick in changed {
                if self.occupants.get(&nick).is_none() {
                    effects.put(LEFT, nick.as_ref(), "");
                }
                self.presence_changes.at.insert(nick, now.monotonic);
            }
        }
        if !self.presence_changes.at.is_empty() && !self.presence_changes.is_timer_set {
            self.presence_changes.is_timer_set = true;
            RoomTimer::Changes.set(CHANGE_TTL, effects);
        }
    }

    /// Forgets old changes.
    pub(crate) fn expire_changes(&mut self, now: Now, effects: &mut Effects) {
        self.presence_changes.is_timer_set = false;
        for (nick, _) in
            self.presence_changes.at.extract_if(.., |_, at| at.saturating_add(CHANGE_TTL) <= now.monotonic)
        {
            effects.delete(LEFT, nick);
        }
    }

    /// Shows a client the nicknames that have changed.
    pub(crate) fn send_changes(&self, client: &FullJid, effects: &mut Effects) {
        for nick in self.presence_changes.at.keys() {
            self.send_current_presence(client, nick, effects);
        }
    }
}
