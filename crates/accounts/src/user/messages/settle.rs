//! Removes settled entries from the log. The removal is combined with another write, if there is one soon.

use super::inbox::DELIVERED_RECORD;
use crate::user::User;
use crate::user::load::put_stream;
use crate::user::timer::UserTimer;
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use stentor_engine::LogRow;
use stentor_engine::{Effects, InjectedBugs, LogId, Now, StreamId};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::delivery::{SettleUrgency, SettledEntry};
use stentor_xmpp::Jid;

/// Milliseconds after which settled entries are removed, even if nothing else is written.
const SETTLE_DELAY: u64 = 2_000;
/// The number of settled entries at which they are removed at once, without waiting for another write.
const SETTLED_MAX: usize = 64;
/// Milliseconds after which settled entries of sent messages are removed. This may be longer: after a crash such a
/// message is forwarded once more, which no client notices. And several dedup keys are stored in one write.
const SETTLE_SENT_DELAY: u64 = 10_000;
/// The number of settled entries of sent messages at which they are removed together.
const SETTLED_SENT_MAX: usize = 16;

impl User {
    /// Settles the archived messages of a chat among these rows, which the person has read. A client that was sent one
    /// may still acknowledge it.
    pub(crate) fn settle_read(&mut self, now: Now, with: &Jid, rows: &[LogRow], effects: &mut Effects) {
        for row in rows {
            let is_waiting = self.inbox.waiting.get(&row.id).is_some_and(|entry| {
                entry.is_archived && entry.holders == 0 && !entry.kind.is_error() && !entry.is_device_only
            });
            if is_waiting && LogEntry::from_row(row).is_ok_and(|entry| entry.is_in_chat(with, &self.hosts)) {
                self.mark_delivered(row.id);
            }
        }
        self.settle_acknowledged();
        self.write_settled(now, effects);
    }

    /// Called when the timer for received messages fires. Sent messages join its write, and so need no commit of their
    /// own in an ordinary chat.
    pub(crate) fn settle_received(&mut self, now: Now, effects: &mut Effects) {
        self.write_settled_received(now, effects);
        self.record_delivered(effects);
        if !effects.writes().is_empty() && self.delivery.settled_count() > 0 {
            self.write_settled_sent(now, effects);
        }
    }

    /// Removes the settled entries of messages to rooms, before the account may become a participant of a room. That
    /// can be a new room at the address of a destroyed one, which would accept the old messages after a crash.
    pub(crate) fn settle_sent_to_rooms(&mut self, now: Now, effects: &mut Effects) {
        if self.delivery.settle_urgency() >= SettleUrgency::BeforeRoomJoin {
            self.write_settled_sent(now, effects);
        }
    }

    /// Settles the entries that one client has, and that stayed for streams which did not survive a restart. Otherwise
    /// they would stay open until the next login, and retention would skip them.
    ///
    /// This cannot be done while loading, since sessions may still attach. So each command does it: commands wait for
    /// those sessions, and both the preload and retention send one.
    pub(crate) fn settle_after_lost_streams(&mut self, now: Now, effects: &mut Effects) {
        if !self.resources.is_empty() {
            return;
        }
        let settled_before = self.settled.len();
        self.settle_acknowledged();
        if self.settled.len() > settled_before {
            self.write_settled_received(now, effects);
            self.record_delivered(effects);
        }
    }

    /// Informs the store if no client is connected and nothing is to be sent. Then this user need not be loaded at start.
    pub(crate) fn record_idle_if_quiet(&mut self, effects: &mut Effects) {
        // Entries that are not settled are retransmitted after a crash. That must happen at once, while their
        // recipients still recognise them, and not at the next login.
        let is_quiet =
            self.delivery.is_idle() && self.delivery.settled_count() == 0 && !self.inbox.absence.is_watching;
        if self.resources.is_empty()
            && self.account.is_some()
            && is_quiet
            && !self.inbox.outcomes.is_watching()
        {
            self.delivery.record_idle(true, effects);
        }
    }

    /// Removes settled entries together with another write, or soon.
    pub(crate) fn settle_lazily(&mut self, now: Now, effects: &mut Effects) {
        let is_urgent = self.delivery.settle_urgency() == SettleUrgency::Immediate;
        // A confirmation writes nothing itself. So the write before the last one takes the entries along.
        let settled_max = SETTLED_SENT_MAX - usize::from(!effects.writes().is_empty());
        if is_urgent || self.delivery.settled_count() >= settled_max {
            self.write_settled_sent(now, effects);
        }
        self.record_idle_if_quiet(effects);
        if self.inbox.unrecorded() >= SETTLED_MAX {
            self.record_delivered(effects);
        }
        if !self.settled.is_empty() && (!effects.writes().is_empty() || self.settled.len() >= SETTLED_MAX) {
            self.write_settled_received(now, effects);
        }
        // A timer that was left from earlier entries would give the next ones less time to find a write.
        let has_received = !self.settled.is_empty() || self.inbox.unrecorded() > 0;
        let may_wait = !self.hosts.injected_bugs.is_enabled(InjectedBugs::CANCEL_SETTLING);
        for (timer, delay, is_needed) in [
            (UserTimer::SettleSent, SETTLE_SENT_DELAY, self.delivery.settled_count() > 0),
            (UserTimer::SettleReceived, SETTLE_DELAY, has_received),
        ] {
            if is_needed && may_wait { timer.ensure(delay, effects) } else { timer.cancel(effects) }
        }
    }

    /// Removes all settled entries.
    pub(crate) fn write_settled(&mut self, now: Now, effects: &mut Effects) {
        self.write_settled_received(now, effects);
        self.record_delivered(effects);
        self.write_settled_sent(now, effects);
    }

    /// Stores which entries one client has and others still need. So that client does not get them again if this user
    /// is lost.
    fn record_delivered(&mut self, effects: &mut Effects) {
        if self.inbox.unrecorded() == 0 {
            return;
        }
        match self.inbox.encode_delivered() {
            Some(record) => effects.put(STATE, DELIVERED_RECORD, record),
            None => effects.delete(STATE, DELIVERED_RECORD),
        }
    }

    /// Removes settled entries of received messages.
    fn write_settled_received(&mut self, now: Now, effects: &mut Effects) {
        let settled = std::mem::take(&mut self.settled);
        self.remove_entries(now, settled, effects);
    }

    /// Removes settled entries of sent messages.
    pub(crate) fn write_settled_sent(&mut self, now: Now, effects: &mut Effects) {
        let settled = self.delivery.take_settled(now, effects);
        self.remove_entries(now, settled, effects);
    }

    /// Removes entries from the log, or marks archived ones as settled. If they show how many stanzas of a stream
    /// were handled, the number is stored in a record.
    fn remove_entries(&mut self, now: Now, entries: Vec<SettledEntry>, effects: &mut Effects) {
        let mut counts: BTreeMap<StreamId, u64> = BTreeMap::new();
        let inbox = &self.inbox;
        let settled = &self.settled;
        let has_open = |range: &RangeInclusive<LogId>| {
            inbox.waiting.range(range.clone()).next().is_some()
                || settled.iter().any(|settled| range.contains(&settled.id))
        };
        for SettledEntry { id, is_archived, stream_position, .. } in entries {
            match is_archived {
                true => self.delivery.mark_settled(id, has_open),
                false => effects.remove(id),
            }
            if let Some((stream, count)) = stream_position {
                let highest = counts.entry(stream).or_default();
                *highest = count.max(*highest);
            }
        }
        self.delivery.record_unsettled(effects);
        for (stream, count) in counts {
            self.record_handled(now, stream, count, effects);
        }
    }

    /// Stores that this many stanzas of a stream were handled, unless the record has the number already.
    pub(crate) fn record_handled(&mut self, now: Now, stream: StreamId, count: u64, effects: &mut Effects) {
        let mut managements = self.resources.iter_mut().filter_map(|resource| resource.management.as_mut());
        let (count, by, recorded) = match managements.find(|management| management.stream == stream) {
            Some(management) => (count, management.superseded_by, &mut management.recorded),
            None => {
                let Some(ended) = self.streams.get_mut(&stream) else { return };
                (count.max(ended.handled.unwrap_or(0)), ended.superseded_by, &mut ended.recorded)
            }
        };
        if *recorded >= count {
            return;
        }
        *recorded = count;
        put_stream(now, stream, Some(count), by, effects);
    }
}
