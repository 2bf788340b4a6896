//! Paces the deliveries to audiences, so that they wait behind chats (`docs/decisions/0061-pacing.md`).
//!
//! - [`queue`] keeps the deliveries of an arbiter, by audience.
//! - The task of this file routes a batch of broadcasts and makes a batch of deliveries in each round of the arbiter.
//! - [`congestion`] knows the audiences that are behind anywhere in the cluster, and throttles their senders.

mod congestion;
mod queue;

pub(crate) use congestion::CongestionTable;
pub use congestion::{ThrottledSender, admit, congested_audience};

use crate::limits::{
    AUDIENCE_BACKLOG_MAX, AUDIENCE_BACKLOG_MIN, AUDIENCES_BACKLOG_MAX, BACKLOG_REPORT_INTERVAL,
    BACKLOG_REPORT_LIFETIME, CHAT_MEMORY, PACER_BUSY_MAX, PACER_PAUSE,
};
use crate::local::{self, LocalArbiter};
use congestion::BacklogReport;
use queue::DeliveryQueue;
use std::collections::BTreeSet;
use std::time::Instant;
use stentor_cluster::arbiter::ArbiterDriver;
use stentor_entity_core::delivery::audience;
use stentor_xmpp::{BareJid, MessageType, Stanza};

/// An arbiter's state for pacing.
#[derive(Default)]
pub(crate) struct Pacer {
    pub queue: DeliveryQueue,
    /// The last report of this arbiter, and when it was published.
    published: Option<(BacklogReport, Instant)>,
    /// True if an entity has got a chat message since the last round.
    has_new_chat: bool,
    /// When a round has last seen that.
    chat_seen_at: Option<Instant>,
    is_running: bool,
}

impl Pacer {
    /// Records that an entity of this arbiter gets a stanza.
    pub(crate) fn record_stanza(&mut self, stanza: &Stanza) {
        self.has_new_chat |= stanza.message_type() == MessageType::Chat;
    }

    /// Starts the task, unless it runs.
    pub(crate) fn start(&mut self) {
        if !std::mem::replace(&mut self.is_running, true) {
            tokio::task::spawn_local(run());
        }
    }
}

/// The result of one round.
#[derive(PartialEq, Eq)]
enum PacerRound {
    /// More is left, and nobody chats.
    Progressed,
    /// More is left, and it competes with chats for the CPU.
    Competing,
    /// All remaining broadcasts wait for other arbiters, or for the lease.
    Paused,
    Finished,
}

async fn run() {
    let mut busy_since = Instant::now();
    let mut checked_at = busy_since;
    loop {
        let is_check_due = checked_at.elapsed() >= BACKLOG_REPORT_INTERVAL;
        if is_check_due {
            checked_at = Instant::now();
        }
        let Some(round) = local::with(|local| local.pace(is_check_due)) else { return };
        if round == PacerRound::Finished {
            return;
        }
        if round == PacerRound::Paused
            || round == PacerRound::Competing && busy_since.elapsed() >= PACER_BUSY_MAX
        {
            tokio::time::sleep(PACER_PAUSE).await;
            busy_since = Instant::now();
        } else {
            // The runtime polls the sockets, and runs the tasks that are ready, before it returns here.
            tokio::task::yield_now().await;
        }
    }
}

impl LocalArbiter {
    fn pace(&mut self, is_check_due: bool) -> PacerRound {
        let has_routed = self.decide().send_broadcasts();
        self.pacer.queue.deliver_batch();
        if std::mem::take(&mut self.pacer.has_new_chat) {
            self.pacer.chat_seen_at = Some(Instant::now());
        }
        let round = match (self.pacer.queue.is_empty(), self.state.is_broadcasting()) {
            (true, false) => PacerRound::Finished,
            (true, true) if !has_routed => PacerRound::Paused,
            _ if self.pacer.chat_seen_at.is_some_and(|at| at.elapsed() < CHAT_MEMORY) => {
                PacerRound::Competing
            }
            _ => PacerRound::Progressed,
        };
        if is_check_due || round == PacerRound::Finished {
            self.report_backlog();
        }
        self.flush();
        self.pacer.is_running = round != PacerRound::Finished;
        round
    }

    /// Tells all members which audiences are behind here, if that has changed or the last report is about to expire.
    fn report_backlog(&mut self) {
        let nothing = BacklogReport::default();
        let last = self.pacer.published.as_ref().map_or(&nothing, |(report, _)| report);
        let unrouted = self.state.broadcast_backlogs();
        let unrouted = unrouted.filter_map(|(stanza, count)| Some((audience::of_delivery(stanza)?, count)));
        let report = BacklogReport {
            undelivered: behind(self.pacer.queue.backlogs().collect(), &last.undelivered),
            unrouted: behind(unrouted.collect(), &last.unrouted),
        };
        let is_expiring =
            self.pacer.published.as_ref().is_some_and(|(_, at)| at.elapsed() >= BACKLOG_REPORT_LIFETIME / 4);
        if report != *last || is_expiring {
            self.pacer.published = (report != nothing).then(|| (report.clone(), Instant::now()));
            self.publish_backlog(report);
        }
    }
}

/// The audiences whose backlog is too long. One that `was_behind` stays so until half of the limit is left, so that
/// reports are rare and the queue does not run empty.
fn behind(backlogs: Vec<(BareJid, usize)>, was_behind: &BTreeSet<BareJid>) -> BTreeSet<BareJid> {
    let max =
        (AUDIENCES_BACKLOG_MAX / backlogs.len().max(1)).clamp(AUDIENCE_BACKLOG_MIN, AUDIENCE_BACKLOG_MAX);
    let is_behind = |(audience, count): &(BareJid, usize)| {
        *count > max || *count > max / 2 && was_behind.contains(audience)
    };
    backlogs.into_iter().filter(is_behind).map(|(audience, _)| audience).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audience_stays_behind_until_half_of_its_backlog_is_delivered() {
        let room = BareJid::parse("hall@rooms.a.example").unwrap();
        let mut state = BTreeSet::new();
        let max = AUDIENCE_BACKLOG_MAX;
        for (count, expected) in
            [(max, false), (max + 1, true), (max / 2 + 1, true), (max / 2, false), (max, false)]
        {
            state = behind(vec![(room.clone(), count)], &state);
            assert_eq!(state.contains(&room), expected, "{count}");
        }
    }
}
