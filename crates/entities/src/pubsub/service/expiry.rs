//! Wakes nodes whose items expire, so that those are deleted even if nobody uses the node.
//!
//! A node reports when it wants to be woken. The service has a record for that, ordered by time, and reads only the
//! records that are due. A woken node reports its next time, and that report removes the record. If a node does not
//! answer, the next run wakes it again.

use super::{NodeService, Work, timer};
use crate::directory::{self, between, following};
use crate::protocol::nodes::Due;
use crate::protocol::{Internal, nodes::Wake};
use std::collections::BTreeSet;
use stentor_engine::{Collection, Effects, Now, Rows};

/// An empty record for each node that wants to be woken. Its name is the time, a space, and the name of the node.
const DUE: Collection = Collection("due");
/// The number of nodes that are woken at once. The next ones follow when these have answered.
const PORTION: usize = 64;
/// Milliseconds that a portion has for its answers.
const ANSWER_TIME: u64 = 5_000;
/// Milliseconds between the end of a run that has woken nodes, or has failed, and the next one.
const PAUSE: u64 = 60_000;
/// The longest wait in milliseconds. The clock may be set meanwhile.
const WAIT_MAX: u64 = 3_600_000;

#[derive(Debug, Default)]
pub(super) struct Expiry {
    stage: Stage,
    /// The next run must begin by this time, in milliseconds since 1970 UTC.
    next: Option<u64>,
    /// The number of timers that were set. Only the last one counts.
    timers: u64,
}

#[derive(Debug, Default)]
enum Stage {
    /// No run is under way.
    #[default]
    Resting,
    /// The store is asked for the next portion.
    Reading,
    /// The nodes of a portion were woken.
    Waking {
        /// The name of the portion's last record.
        last: Box<str>,
        /// The names of the records whose nodes have not answered.
        open: BTreeSet<Box<str>>,
    },
}

impl Expiry {
    /// True if no node wants to be woken. Otherwise the service stays loaded, so that it has only one timer.
    pub(super) fn is_empty(&self) -> bool {
        matches!(self.stage, Stage::Resting) && self.next.is_none()
    }

    /// Plans a run by this time. Returns whether that is earlier than before.
    fn plan(&mut self, at: u64) -> bool {
        let is_earlier = self.next.is_none_or(|next| at < next);
        if is_earlier {
            self.next = Some(at);
        }
        is_earlier
    }

    fn set_timer(&mut self, wait: u64, effects: &mut Effects) {
        self.timers += 1;
        effects.timer(wait.min(WAIT_MAX), timer::EXPIRY + self.timers);
    }
}

fn key(at: u64, node: &str) -> String {
    format!("{at:020} {node}")
}

fn split(key: &str) -> Option<(u64, &str)> {
    let (at, node) = key.split_once(' ')?;
    Some((at.parse().ok()?, node))
}

impl NodeService {
    /// Stores when a node wants to be woken.
    pub(super) fn change_due(&mut self, now: Now, node: &str, due: Due, effects: &mut Effects) {
        let before = due.before.map(|at| key(at, node));
        if let Some(before) = &before {
            effects.delete(DUE, before.as_str());
        }
        if let Some(at) = due.after {
            effects.put(DUE, key(at, node), "");
            self.load_with_slot(now, effects);
            // The clock of a node that names the same time again is behind ours.
            let at = if due.before == due.after { at.max(now.unix + PAUSE) } else { at };
            if self.expiry.plan(at) && matches!(self.expiry.stage, Stage::Resting) {
                self.expiry.set_timer(at.saturating_sub(now.unix), effects);
            }
        }
        if let Stage::Waking { last, open } = &mut self.expiry.stage
            && before.is_some_and(|before| open.remove(before.as_str()))
            && open.is_empty()
            && !self.is_retiring
        {
            let last = std::mem::take(last);
            self.read_due(now, Some(&last), effects);
        }
    }

    /// Begins a run, or goes on with it if a portion has had its time.
    pub(super) fn expiry_runs_out(&mut self, now: Now, number: u64, effects: &mut Effects) {
        match &self.expiry.stage {
            _ if number != timer::EXPIRY + self.expiry.timers => {}
            Stage::Resting => self.read_due(now, None, effects),
            Stage::Waking { last, .. } => self.read_due(now, Some(&last.clone()), effects),
            Stage::Reading => {}
        }
    }

    /// Asks for the records that are due, after this one or from the start, and for the first one that is not.
    pub(super) fn read_due(&mut self, now: Now, after: Option<&str>, effects: &mut Effects) {
        if after.is_none() {
            self.expiry.next = None;
        }
        self.expiry.stage = Stage::Reading;
        self.expiry.timers += 1;
        let end = key(now.unix + 1, "");
        let queries =
            vec![between(DUE, after.unwrap_or_default(), &end, PORTION), following(DUE, Some(&end), 1)];
        self.requests.ask_own(Work::Due, queries, effects);
    }

    /// Wakes the nodes of a portion, or ends the run.
    pub(super) fn take_due(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let answers = directory::records(rows);
        let (due, later) = match answers.as_deref() {
            Some([due, later]) => {
                (&due[..], later.first().and_then(|record| split(&record.key)).map(|(at, _)| at))
            }
            _ => (&[][..], Some(now.unix + PAUSE)),
        };
        if let Some(last) = due.last() {
            for (at, node) in due.iter().filter_map(|record| split(&record.key)) {
                self.send_to_node(node, &Wake { at }.to_element(), effects);
            }
            let open = due.iter().map(|record| record.key.clone()).collect();
            self.expiry.stage = Stage::Waking { last: last.key.clone(), open };
            self.expiry.plan(now.unix + PAUSE);
            return self.expiry.set_timer(ANSWER_TIME, effects);
        }
        self.expiry.stage = Stage::Resting;
        if let Some(at) = later {
            self.expiry.plan(at);
        }
        if let Some(next) = self.expiry.next {
            self.expiry.set_timer(next.saturating_sub(now.unix), effects);
        }
    }
}
