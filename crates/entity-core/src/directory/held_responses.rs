//! Responses of a room or node that wait until its service has confirmed the reports before them.
//!
//! In a cluster, a report and the client's next request reach the service over different links. If the client had its
//! response at once, it could read a list that lacks its change. On a single server, the arbiter passes on the
//! report before the response.

use crate::Hosts;
use crate::delivery::ReliableDelivery;
use std::collections::VecDeque;
use stentor_engine::{Effects, LogId, Now};

/// Milliseconds after which nothing waits for a report any more. It allows for one retransmission, and is shorter than
/// the time for which an account waits for a response.
const REPORT_TIMEOUT: u64 = 8_000;
/// Bytes of responses that can wait. With more, the oldest are sent at once.
const HELD_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The unconfirmed reports of an entity, and the responses behind them. Both are in order.
#[derive(Debug)]
pub struct HeldResponses<T> {
    reports: VecDeque<AwaitedReport>,
    responses: VecDeque<HeldResponse<T>>,
    bytes: usize,
    /// When the last timer fires, on the monotonic clock.
    timer_due: u64,
}

#[derive(Clone, Copy, Debug)]
struct AwaitedReport {
    id: LogId,
    /// When it times out, on the monotonic clock.
    deadline: u64,
}

#[derive(Debug)]
struct HeldResponse<T> {
    response: T,
    bytes: usize,
    /// The last report that it waits for.
    report: LogId,
}

impl<T> Default for HeldResponses<T> {
    fn default() -> Self {
        Self { reports: VecDeque::new(), responses: VecDeque::new(), bytes: 0, timer_due: 0 }
    }
}

impl<T> HeldResponses<T> {
    /// Makes later responses wait for the report with this id.
    pub fn await_report(&mut self, now: Now, id: LogId, hosts: &Hosts) {
        if hosts.is_clustered {
            self.reports.push_back(AwaitedReport { id, deadline: now.monotonic + REPORT_TIMEOUT });
        }
    }

    /// The report for which a response would have to wait now.
    pub fn last_report(&self) -> Option<LogId> {
        self.reports.back().map(|report| report.id)
    }

    /// Holds a response of this size until `report` and all earlier ones are confirmed.
    pub fn hold(&mut self, report: LogId, response: T, bytes: usize) {
        self.bytes += bytes;
        self.responses.push_back(HeldResponse { response, bytes, report });
    }

    /// The responses that wait.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.responses.iter_mut().map(|held| &mut held.response)
    }

    /// Removes and returns the responses that need not wait any longer. Call it after each event, including the timer
    /// that it sets with `timer_token`.
    pub fn take_ready(
        &mut self,
        now: Now,
        delivery: &ReliableDelivery,
        timer_token: u64,
        effects: &mut Effects,
    ) -> Vec<T> {
        let is_finished = |report: &AwaitedReport| {
            report.deadline <= now.monotonic
                || delivery.outbox_entry(report.id).is_none_or(|entry| entry.rejection.is_some())
        };
        while self.reports.front().is_some_and(is_finished) {
            self.reports.pop_front();
        }
        let Some(oldest) = self.reports.front().copied() else { return self.take_all() };
        let mut ready = Vec::new();
        loop {
            let is_full = self.bytes > HELD_BYTES_MAX;
            let Some(held) = self.responses.pop_front_if(|held| is_full || held.report < oldest.id) else {
                break;
            };
            self.bytes -= held.bytes;
            ready.push(held.response);
        }
        if !self.responses.is_empty() && self.timer_due <= now.monotonic {
            self.timer_due = oldest.deadline;
            effects.set_timer(oldest.deadline - now.monotonic, timer_token);
        }
        ready
    }

    /// Stops waiting, and returns all responses.
    pub fn take_all(&mut self) -> Vec<T> {
        std::mem::take(self).responses.into_iter().map(|held| held.response).collect()
    }
}
