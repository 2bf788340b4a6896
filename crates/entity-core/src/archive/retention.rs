//! Removes messages that are older than the archive should keep them (XEP-0313 3.2), the oldest first and a few at a
//! time. Entries that are not settled stay. The store knows who has such messages, and the runtime sends those entities
//! [`EntityCommand::Expire`](stentor_engine::EntityCommand::Expire). So no entity needs a timer for it.

use crate::ArchiveRetention;
use crate::delivery::{ReliableDelivery, first_id_at};
use crate::state::PendingQueries;
use stentor_engine::{CommandReply, Effects, LogId, LogRow, QueryResult, RequestId, StoreQuery, StoreWrite};

/// Entries that are removed together.
const BATCH_SIZE: u32 = 100;
/// Milliseconds between two removals.
const BATCH_INTERVAL: u64 = 100;
const DAY: u64 = 24 * 3_600 * 1_000;

/// The entity's pending queries, and the continuation to run once the old entries are read.
type RetentionQueries<'a, T> = (&'a mut PendingQueries<T>, T);

/// The state of a running removal of old entries from an entity's log.
#[derive(Debug, Default)]
pub struct ArchiveExpiry(Option<Box<ExpiryRun>>);

#[derive(Debug)]
struct ExpiryRun {
    /// The last entry that was looked at.
    after: LogId,
    /// The first entry that is kept.
    before: LogId,
    /// The command that waits for the end.
    request_id: Option<RequestId>,
    phase: RetentionPhase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RetentionPhase {
    /// The store reads the next entries.
    Reading,
    /// The store reads entries for limits that have changed since.
    Outdated,
    /// The timer runs.
    Pausing,
}

impl ArchiveRetention {
    /// The first entry that is kept at an [expiry time](crate::Hosts::expiry_time). `None` if all are kept.
    pub fn oldest_retained(self, expiry_time: u64) -> Option<LogId> {
        match self {
            Self::Days(days) => Some(first_id_at(expiry_time.saturating_sub(u64::from(days) * DAY))),
            Self::Off | Self::Forever => None,
        }
    }
}

/// Removes the entries of these consecutive rows, except those in flight. Returns the ids of the removed ones.
pub fn trim_entries(
    rows: &[LogRow],
    before: LogId,
    is_in_flight: impl Fn(LogId) -> bool,
    effects: &mut Effects,
) -> Vec<LogId> {
    let mut removed = Vec::new();
    // A result meant for an earlier entity with this address can have later entries.
    let ids: Vec<LogId> = rows.iter().map(|row| row.id).filter(|id| *id < before).collect();
    for range in ids.split(|id| is_in_flight(*id)) {
        let Some((&first, &last)) = range.first().zip(range.last()) else { continue };
        effects.write(StoreWrite::Trim { first, last });
        removed.extend(range);
    }
    for row in rows.iter().filter(|row| removed.binary_search(&row.id).is_ok()) {
        super::aliases::delete(row, effects);
    }
    removed
}

impl ArchiveExpiry {
    /// Begins to remove the entries before the first that is kept. This replaces a running removal.
    pub fn begin<T>(
        &mut self,
        oldest_retained: LogId,
        request_id: Option<RequestId>,
        queries: RetentionQueries<'_, T>,
        effects: &mut Effects,
    ) {
        let is_in_flight = self.0.is_some();
        self.cancel(effects);
        let phase = self.0.as_ref().map_or(RetentionPhase::Pausing, |run| run.phase);
        self.0 = Some(Box::new(ExpiryRun { after: LogId(0), before: oldest_retained, request_id, phase }));
        if !is_in_flight {
            self.on_timer(queries, effects);
        }
    }

    /// Stops removing entries, and replies to a pending command.
    pub fn cancel(&mut self, effects: &mut Effects) {
        let Some(run) = &mut self.0 else { return };
        run.before = LogId(0);
        if run.phase == RetentionPhase::Reading {
            run.phase = RetentionPhase::Outdated;
        }
        if let Some(request_id) = run.request_id.take() {
            effects.reply(request_id, CommandReply::Done);
        }
    }

    /// Queries the store for the next entries when the timer fires.
    pub fn on_timer<T>(&mut self, (queries, then): RetentionQueries<'_, T>, effects: &mut Effects) {
        let Some(run) = self.0.as_mut().filter(|run| run.phase == RetentionPhase::Pausing) else { return };
        run.phase = RetentionPhase::Reading;
        let after = run.after;
        let before = run.before;
        let limit = BATCH_SIZE;
        let query = StoreQuery::LogBetween { contact: None, after, before, is_backward: false, limit };
        queries.query(then, vec![query], effects);
    }

    /// Removes the old entries that the store has read, and returns them. If there may be more, it sets `timer`.
    pub fn remove(
        &mut self,
        query_result: &[QueryResult],
        is_in_flight: impl Fn(LogId) -> bool,
        delivery: &ReliableDelivery,
        timer: u64,
        effects: &mut Effects,
    ) -> Vec<LogId> {
        let Some(mut run) = self.0.take_if(|run| run.phase != RetentionPhase::Pausing) else {
            return Vec::new();
        };
        let mut removed = Vec::new();
        let reply = match query_result {
            _ if run.phase == RetentionPhase::Outdated => None,
            [QueryResult::Log(rows)] => {
                removed = trim_entries(rows, run.before, is_in_flight, effects);
                run.after = rows.last().map_or(run.after, |row| row.id);
                (rows.len() < BATCH_SIZE as usize).then_some(CommandReply::Done)
            }
            _ => Some(CommandReply::Failed),
        };
        match (reply, run.request_id) {
            (None, _) => {
                effects.set_timer(BATCH_INTERVAL, timer);
                run.phase = RetentionPhase::Pausing;
                self.0 = Some(run);
            }
            (Some(reply), Some(request_id)) => {
                if reply == CommandReply::Done {
                    delivery.end_retention_check(effects);
                }
                effects.reply(request_id, reply);
            }
            (Some(_), None) => {}
        }
        removed
    }
}
