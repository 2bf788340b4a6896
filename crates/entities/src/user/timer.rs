//! The timers of a user, and the removal of settled entries from the log.

use super::collection::STATE;
use super::load::put_stream;
use super::messages::{self, TAKEN};
use super::{User, push};
use crate::archive::Expiry;
use crate::mail::{REPEAT, Settled};
use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use stentor_engine::{Effects, LogId, Now, Rows, StreamId};

/// Removes settled entries from the log. 0 is [`REPEAT`].
const SETTLE: u64 = 1;
/// Ends the wait for sessions that are expected to attach.
pub(crate) const GATHERED: u64 = 2;
/// Removes the records of ended resources, some time after contacts were notified.
pub(crate) const ONLINE: u64 = 3;
/// Exchanges presence with all contacts, since some may have been lost with the previous owner.
pub(crate) const PROBE: u64 = 4;
/// Removes settled entries of sent messages from the log.
const SETTLE_SENT: u64 = 5;
/// Exchanges presence with contacts that may have missed some.
pub(crate) const OWED: u64 = 6;
/// Removes old entries from the archive.
pub(crate) const EXPIRE: u64 = 7;
/// Asks rooms of other servers whether clients are still there.
pub(crate) const ROOMS: u64 = 8;
/// Ends questions to components that have waited too long.
pub(crate) const DELEGATED: u64 = 9;
/// Ends the wait for messages that clients missed in rooms.
pub(crate) const MISSED: u64 = 10;
/// Ends the wait for clients of contacts whose server was lost.
pub(crate) const DOUBTED: u64 = 11;
/// The numbers of attachments have at most this many bits.
pub(crate) const ATTACHMENT_BITS: u32 = 61;
/// Tokens from here on belong to a lost stream. The rest is its attachment.
const EXPIRY: u64 = 1 << 62;
/// Tokens with this bit belong to a page of the log that could not be read.
const READ_AGAIN: u64 = 1 << ATTACHMENT_BITS;
/// Tokens with this bit belong to a client that has not sent presence yet.
const ARRIVAL: u64 = 1 << 63;
/// Milliseconds until a page that could not be read is asked for again.
pub(crate) const READ_AGAIN_AFTER: u64 = 5_000;

/// Milliseconds after which settled entries are removed, even if nothing else is written.
const SETTLE_AFTER: u64 = 2_000;
/// Settled entries that are removed at once, and do not wait for another write.
const SETTLED_MAX: usize = 64;
/// The same for sent messages. It may be longer: after a crash such a message is forwarded once more, which no client
/// notices. And several marks are stored in one write.
const SETTLE_SENT_AFTER: u64 = 10_000;
/// Settled entries of sent messages that are removed together.
const SETTLED_SENT_MAX: usize = 16;

/// The token of a lost stream's time limit.
pub(crate) fn expiry(attachment: u64) -> u64 {
    EXPIRY | attachment
}

/// The token of a client that may never send presence.
pub(crate) fn arrival(attachment: u64) -> u64 {
    ARRIVAL | attachment
}

/// The token of a page to be read again.
pub(crate) fn read_again(attachment: u64) -> u64 {
    READ_AGAIN | attachment
}

impl User {
    /// A timer has run out.
    pub(crate) fn timer(&mut self, now: Now, token: u64, effects: &mut Effects) {
        match token {
            REPEAT => self.mail.repeat_due(now, effects),
            SETTLE => {
                self.is_settle_due = false;
                self.write_taken(now, effects);
                self.record_taken(effects);
            }
            SETTLE_SENT => {
                self.is_sent_settle_due = false;
                self.write_sent(now, effects);
            }
            GATHERED => self.stop_expecting(now, effects),
            ONLINE => self.remove_online(now, effects),
            PROBE => self.exchange_if_due(effects),
            OWED => self.pay(effects),
            EXPIRE if Expiry::is_due(now, self.asked_for_old) => {
                self.asked_for_old = now.monotonic;
                self.expire(now, effects);
            }
            EXPIRE => {}
            push::AWAITED..=push::AWAITED_LAST => self.check_awaited(now, token, effects),
            ROOMS => self.ask_rooms(now, effects),
            DELEGATED => self.end_delegated(now, effects),
            DOUBTED => self.end_doubts(now, effects),
            MISSED => self.stop_waiting_for_missed(now, effects),
            _ if token & ARRIVAL != 0 => {
                let attachment = token & !ARRIVAL;
                let index = self.resources.iter().position(|resource| resource.attachment == attachment);
                if let Some(index) = index {
                    self.arrived(index, effects);
                }
            }
            _ if token & READ_AGAIN != 0 => self.page(token & !READ_AGAIN, None, effects),
            _ => self.expired(now, token & !EXPIRY, effects),
        }
    }

    /// Handles rows from the log, for a resource that catches up, or for another question.
    pub(crate) fn rows(&mut self, now: Now, token: u64, rows: Vec<Rows>, effects: &mut Effects) {
        match token {
            messages::EXPIRED => return self.remove_expired(now, &rows, effects),
            _ if token & messages::EXPIRED != 0 => {
                return self.considered(now, token, &rows, effects);
            }
            _ => {}
        }
        match rows.into_iter().next() {
            Some(Rows::Log(rows)) => self.page(token, Some(&rows), effects),
            _ => self.page_failed(token, effects),
        }
    }

    /// Removes settled entries together with another write, or soon. If no client is connected and nothing is to be
    /// sent, the store is informed. Then this user need not be loaded at start.
    pub(crate) fn settle_along(&mut self, now: Now, effects: &mut Effects) {
        if self.resources.is_empty() && self.account.is_some() && self.mail.is_quiet() {
            self.mail.note_quiet(true, effects);
        }
        if self.mail.settled() >= SETTLED_SENT_MAX || self.mail.has_left() {
            self.write_sent(now, effects);
        } else if self.mail.settled() > 0 && !self.is_sent_settle_due {
            self.is_sent_settle_due = true;
            effects.timer(SETTLE_SENT_AFTER, SETTLE_SENT);
        }
        if self.inbox.unrecorded() >= SETTLED_MAX {
            self.record_taken(effects);
        }
        if !self.settled.is_empty() && (!effects.writes().is_empty() || self.settled.len() >= SETTLED_MAX) {
            self.write_taken(now, effects);
        }
        let is_due = !self.settled.is_empty() || self.inbox.unrecorded() > 0;
        if is_due && !self.is_settle_due {
            self.is_settle_due = true;
            effects.timer(SETTLE_AFTER, SETTLE);
        }
    }

    /// Removes all settled entries.
    pub(crate) fn write_settled(&mut self, now: Now, effects: &mut Effects) {
        self.write_taken(now, effects);
        self.record_taken(effects);
        self.write_sent(now, effects);
    }

    /// Stores which entries one client has and others still need. So that client does not get them again if this user
    /// is lost.
    fn record_taken(&mut self, effects: &mut Effects) {
        if self.inbox.unrecorded() == 0 {
            return;
        }
        match self.inbox.record_taken() {
            Some(record) => effects.put(STATE, TAKEN, record),
            None => effects.delete(STATE, TAKEN),
        }
    }

    /// Removes settled entries of received messages.
    fn write_taken(&mut self, now: Now, effects: &mut Effects) {
        let settled = std::mem::take(&mut self.settled);
        self.remove_entries(now, settled, effects);
    }

    /// Removes settled entries of sent messages.
    fn write_sent(&mut self, now: Now, effects: &mut Effects) {
        let settled = self.mail.take_settled(now, effects);
        self.remove_entries(now, settled, effects);
    }

    /// Removes entries from the log, or marks archived ones as settled. If they show how many stanzas of a stream
    /// were handled, the number is stored in a record.
    fn remove_entries(&mut self, now: Now, entries: Vec<Settled>, effects: &mut Effects) {
        let mut counts: BTreeMap<StreamId, u64> = BTreeMap::new();
        let (inbox, settled) = (&self.inbox, &self.settled);
        let has_open = |range: &RangeInclusive<LogId>| {
            inbox.waiting.range(range.clone()).next().is_some()
                || settled.iter().any(|settled| range.contains(&settled.id))
        };
        for Settled { id, is_archived, counted, .. } in entries {
            match is_archived {
                true => self.mail.close(id, has_open),
                false => effects.remove(id),
            }
            if let Some((stream, count)) = counted {
                let highest = counts.entry(stream).or_default();
                *highest = count.max(*highest);
            }
        }
        self.mail.record_open(effects);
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
                let Some(over) = self.streams.get_mut(&stream) else { return };
                (count.max(over.handled.unwrap_or(0)), over.superseded_by, &mut over.recorded)
            }
        };
        if *recorded >= count {
            return;
        }
        *recorded = count;
        put_stream(now, stream, Some(count), by, effects);
    }
}
