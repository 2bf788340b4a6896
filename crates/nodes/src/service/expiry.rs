//! Wakes nodes whose items expire, so that those are deleted even if nobody uses the node.
//!
//! A node reports when it wants to be woken. The service has a record for that, ordered by time, and reads only the
//! records that are due. A woken node reports its next time, and that report removes the record. If a node does not
//! respond, the next run wakes it again.

use super::{NodeService, ServiceQuery, timer};
use std::collections::BTreeSet;
use stentor_engine::{Collection, Effects, Now, QueryResult};
use stentor_entity_core::directory::{self, query_after, query_between};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{WakeNode, WakeTimeChange};

/// An empty record for each node that wants to be woken. Its name is the time, a space, and the name of the node.
const DUE: Collection = Collection("due");
/// The number of nodes that are woken at once. The next ones follow when these have responded.
const BATCH_SIZE: usize = 64;
/// Milliseconds that the nodes of a batch have to respond.
const RESPONSE_TIMEOUT: u64 = 5_000;
/// Milliseconds between the end of a run that has woken nodes, or has failed, and the next one.
const RUN_INTERVAL: u64 = 60_000;
/// The longest wait in milliseconds. The clock may be set meanwhile.
const WAIT_MAX: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct ExpiryScheduler {
    stage: WakeRunPhase,
    /// The next run must begin by this time, in milliseconds since 1970 UTC.
    next: Option<u64>,
}

#[derive(Debug, Default)]
enum WakeRunPhase {
    /// No run is in progress.
    #[default]
    Idle,
    /// The query for the next batch is in flight.
    Reading,
    /// The nodes of a batch were woken.
    Waking {
        /// The name of the batch's last record.
        last: Box<str>,
        /// The names of the records whose nodes have not responded.
        open: BTreeSet<Box<str>>,
    },
}

impl ExpiryScheduler {
    /// True if no node wants to be woken. Otherwise the service stays loaded, so that it has only one timer.
    pub(super) fn is_empty(&self) -> bool {
        matches!(self.stage, WakeRunPhase::Idle) && self.next.is_none()
    }

    /// Plans a run by this time. Returns whether that is earlier than before.
    fn schedule(&mut self, at: u64) -> bool {
        let is_earlier = self.next.is_none_or(|next| at < next);
        if is_earlier {
            self.next = Some(at);
        }
        is_earlier
    }
}

fn set_timer(wait: u64, effects: &mut Effects) {
    effects.set_timer(wait.min(WAIT_MAX), timer::EXPIRY);
}

fn key(at: u64, node: &str) -> String {
    format!("{at:020} {node}")
}

fn split(key: &str) -> Option<(u64, &str)> {
    let (at, node) = key.split_once(' ')?;
    Some((at.parse().ok()?, node))
}

impl NodeService {
    /// Milliseconds until a run for this time. While expiry is behind the clock, it may catch up at any moment.
    fn time_until_due(&self, now: Now, at: u64) -> u64 {
        let by_expiry_time = at.saturating_sub(self.hosts.expiry_time(now.unix));
        at.saturating_sub(now.unix).max(by_expiry_time.min(RUN_INTERVAL))
    }

    /// Stores when a node wants to be woken.
    pub(super) fn change_due(&mut self, now: Now, node: &str, change: WakeTimeChange, effects: &mut Effects) {
        let before = change.before.map(|at| key(at, node));
        if let Some(before) = &before {
            effects.delete(DUE, before.as_str());
        }
        if let Some(at) = change.after {
            effects.put(DUE, key(at, node), "");
            self.load_with_slot(now, effects);
            // The clock of a node that names the same time again is behind ours.
            let at = if change.before == change.after { at.max(now.unix + RUN_INTERVAL) } else { at };
            if self.expiry.schedule(at) && matches!(self.expiry.stage, WakeRunPhase::Idle) {
                set_timer(self.time_until_due(now, at), effects);
            }
        }
        if let WakeRunPhase::Waking { last, open } = &mut self.expiry.stage
            && before.is_some_and(|before| open.remove(before.as_str()))
            && open.is_empty()
            && !self.is_retiring
        {
            let last = std::mem::take(last);
            self.query_due(now, Some(&last), effects);
        }
    }

    /// Begins a run, or continues it if a batch has timed out.
    pub(super) fn on_expiry_timer(&mut self, now: Now, effects: &mut Effects) {
        match &self.expiry.stage {
            WakeRunPhase::Idle => self.query_due(now, None, effects),
            WakeRunPhase::Waking { last, .. } => self.query_due(now, Some(&last.clone()), effects),
            WakeRunPhase::Reading => {}
        }
    }

    /// Queries the records that are due, after this one or from the start, and the first one that is not.
    pub(super) fn query_due(&mut self, now: Now, after: Option<&str>, effects: &mut Effects) {
        if after.is_none() {
            self.expiry.next = None;
        }
        self.expiry.stage = WakeRunPhase::Reading;
        effects.cancel_timer(timer::EXPIRY);
        let end = key(self.hosts.expiry_time(now.unix) + 1, "");
        let queries = vec![
            query_between(DUE, after.unwrap_or_default(), &end, BATCH_SIZE),
            query_after(DUE, Some(&end), 1),
        ];
        self.requests.query_internal(ServiceQuery::Due, queries, effects);
    }

    /// Wakes the nodes of a batch, or ends the run.
    pub(super) fn on_due_result(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let results = directory::records(query_result);
        let (due, later) = match results.as_deref() {
            Some([due, later]) => {
                (&due[..], later.first().and_then(|record| split(&record.key)).map(|(at, _)| at))
            }
            _ => (&[][..], Some(now.unix + RUN_INTERVAL)),
        };
        if let Some(last) = due.last() {
            for (at, node) in due.iter().filter_map(|record| split(&record.key)) {
                self.send_to_node(node, &WakeNode { at }.to_element(), effects);
            }
            let open = due.iter().map(|record| record.key.clone()).collect();
            self.expiry.stage = WakeRunPhase::Waking { last: last.key.clone(), open };
            self.expiry.schedule(now.unix + RUN_INTERVAL);
            set_timer(RESPONSE_TIMEOUT, effects);
            return;
        }
        self.expiry.stage = WakeRunPhase::Idle;
        if let Some(at) = later {
            self.expiry.schedule(at);
        }
        if let Some(next) = self.expiry.next {
            set_timer(self.time_until_due(now, next), effects);
        }
    }
}
