//! Responses of a room or node that wait until its service has confirmed the reports before them.
//!
//! In a cluster, a report and the client's next request reach the service over different links. If the client had its
//! response at once, it could read a list that lacks its change. On a single server, the arbiter passes on the
//! report before the response.
//!
//! The requests are done already. So at a limit, and when the entity ends, the responses are sent without waiting.

use crate::delivery::ReliableDelivery;
use crate::state::{WaitLimits, WaitQueue};
use crate::{Hosts, timeouts};
use stentor_engine::{Effects, LogId};

/// The token of the timer at which the entity calls [`ParkedResponses::take_ready`].
pub const REPORTS_TIMER: u64 = 100;

const LIMITS: WaitLimits = WaitLimits {
    what: "responses that wait for a service to update its lists",
    count_max: 65_536,
    bytes_max: 4 * 1024 * 1024,
    timeout: timeouts::PARKED_REQUEST,
    timer: REPORTS_TIMER,
};

/// The unconfirmed reports of an entity, and the responses behind them, in order.
#[derive(Debug)]
pub struct ParkedResponses<T>(WaitQueue<ReportOrResponse<T>>);

#[derive(Debug)]
enum ReportOrResponse<T> {
    Report(LogId),
    Response(T),
}

fn responses<T>(items: impl IntoIterator<Item = ReportOrResponse<T>>) -> Vec<T> {
    let response = |item| if let ReportOrResponse::Response(response) = item { Some(response) } else { None };
    items.into_iter().filter_map(response).collect()
}

impl<T> Default for ParkedResponses<T> {
    fn default() -> Self {
        Self(WaitQueue::new(&LIMITS))
    }
}

impl<T> ParkedResponses<T> {
    /// Makes later responses wait for the report with this id.
    pub fn await_report(&mut self, id: LogId, hosts: &Hosts, effects: &mut Effects) {
        if hosts.is_clustered {
            // If the queue is full, the next response empties it.
            self.0.park(ReportOrResponse::Report(id), 0, effects).ok();
        }
    }

    /// The number of reports and responses.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// True if a response would not have to wait now.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Parks a response of this size behind all reports. Returns the responses that have to be sent now.
    pub fn park(&mut self, response: T, bytes: usize, effects: &mut Effects) -> Vec<T> {
        if self.is_empty() {
            return vec![response];
        }
        match self.0.park(ReportOrResponse::Response(response), bytes, effects) {
            Ok(()) => Vec::new(),
            Err(response) => responses(self.0.take_all().into_iter().chain([response])),
        }
    }

    /// The responses that wait.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.0.iter_mut().filter_map(|item| match item {
            ReportOrResponse::Report(_) => None,
            ReportOrResponse::Response(response) => Some(response),
        })
    }

    /// Removes and returns the responses that need not wait any longer. Call it after each event.
    pub fn take_ready(&mut self, delivery: &ReliableDelivery, effects: &mut Effects) -> Vec<T> {
        let is_ready = |item: &ReportOrResponse<T>| match item {
            ReportOrResponse::Report(id) => !delivery.is_unconfirmed(*id),
            ReportOrResponse::Response(_) => true,
        };
        let mut ready: Vec<_> = std::iter::from_fn(|| self.0.pop_if(is_ready)).collect();
        ready.extend(self.0.take_expired(effects));
        ready.extend(std::iter::from_fn(|| self.0.pop_if(is_ready)));
        responses(ready)
    }

    /// Stops waiting, and returns all responses.
    pub fn take_all(&mut self) -> Vec<T> {
        responses(self.0.take_all())
    }
}
