//! Paces the durable notifications of a large node, so that chats do not queue behind them.
//!
//! This is delay-based congestion control, as in TCP Vegas. A confirmation that takes longer than the fastest one has
//! waited in queues of threads or of the store, and chats wait in the same queues. The sender pauses in proportion to
//! that delay. So notifications are fast on an idle cluster, and slow down on a busy one.

use stentor_engine::{Effects, EntityKey, ForwardConfirmation, ForwardOutcome, LogId, Now};

/// Forwards that all relays of a node have in flight together. A sender's share of them is its *window*.
pub(super) const IN_FLIGHT_MAX: usize = 256;
/// The number of those that wait in queues, on average.
const QUEUED_TARGET: usize = 8;
/// Forwards that one sender sends without waiting for a confirmation.
const BURST_MAX: usize = 8;
/// The longest pause in milliseconds, so that notifications progress under any load. A forward that is not confirmed
/// within this time no longer holds back others.
const PAUSE_MAX: u64 = 1_000;
const MICROS_PER_MILLI: u64 = 1_000;

/// Decides when one sender may send its next forward. Times are on the monotonic clock.
#[derive(Debug)]
pub(super) struct ForwardPacer {
    window: usize,
    /// The forwards that may be in flight. It starts low, because all relays begin at the same time.
    limit: usize,
    /// Oldest first.
    in_flight: Vec<SentForward>,
    /// The shortest time from a forward to its confirmation, in milliseconds.
    base_round_trip: u64,
    paused_until_micros: u64,
    /// When the last timer that was set fires.
    timer_at: u64,
}

#[derive(Debug)]
struct SentForward {
    target: EntityKey,
    id: LogId,
    at: u64,
}

impl ForwardPacer {
    pub(super) fn new(window: usize) -> Self {
        Self {
            window: window.max(1),
            limit: (window / 4).clamp(1, BURST_MAX),
            in_flight: Vec::new(),
            base_round_trip: u64::MAX,
            paused_until_micros: 0,
            timer_at: 0,
        }
    }

    /// True if a forward may be sent now. Otherwise call it again after each confirmation, and after the timer `token`.
    pub(super) fn poll_ready(&mut self, now: Now, token: u64, effects: &mut Effects) -> bool {
        self.in_flight.retain(|sent| sent.at + PAUSE_MAX > now.monotonic);
        let mut ready_at = self.paused_until_micros / MICROS_PER_MILLI;
        if self.in_flight.len() >= self.limit
            && let Some(oldest) = self.in_flight.first()
        {
            ready_at = ready_at.max(oldest.at + PAUSE_MAX);
        }
        if ready_at <= now.monotonic {
            return true;
        }
        if self.timer_at <= now.monotonic || ready_at < self.timer_at {
            self.timer_at = ready_at;
            effects.set_timer(ready_at - now.monotonic, token);
        }
        false
    }

    /// Records that a forward was sent.
    pub(super) fn on_sent(&mut self, now: Now, target: EntityKey, id: LogId) {
        self.in_flight.push(SentForward { target, id, at: now.monotonic });
    }

    /// Records a confirmation. Only an accepted forward is timed, because other outcomes may need no write.
    pub(super) fn on_confirm(&mut self, now: Now, confirmation: &ForwardConfirmation) {
        let is_confirmed =
            |sent: &SentForward| sent.id == confirmation.id && sent.target == confirmation.target;
        let Some(index) = self.in_flight.iter().position(is_confirmed) else { return };
        let sent = self.in_flight.remove(index);
        if !matches!(confirmation.outcome, ForwardOutcome::Accepted) {
            return;
        }
        let round_trip = now.monotonic.saturating_sub(sent.at);
        self.base_round_trip = self.base_round_trip.min(round_trip);
        // One millisecond is the resolution of the clock.
        let delay = (round_trip - self.base_round_trip).saturating_sub(1);
        if delay == 0 {
            self.limit = (self.limit + 1).min(self.window).min(BURST_MAX);
        } else {
            self.limit = (self.limit / 2).max(1);
            self.extend_pause(now, delay);
        }
    }

    /// By Little's law, the forwards in queues are the rate times the queueing delay. So this pause for each forward
    /// keeps the sender within its share of [`QUEUED_TARGET`].
    fn extend_pause(&mut self, now: Now, delay: u64) {
        let pause = delay * MICROS_PER_MILLI * IN_FLIGHT_MAX as u64 / (QUEUED_TARGET * self.window) as u64;
        let start = self.paused_until_micros.max(now.monotonic * MICROS_PER_MILLI);
        self.paused_until_micros = (start + pause).min((now.monotonic + PAUSE_MAX) * MICROS_PER_MILLI);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::VecDeque;
    use stentor_xmpp::BareJid;

    const RELAYS: usize = 50;
    const FORWARDS_PER_RELAY: u64 = 200;
    /// Milliseconds that a confirmation takes after its forward has left the queue.
    const LATENCY: u64 = 3;

    fn account() -> EntityKey {
        EntityKey::User(BareJid::parse("juliet@example.org").unwrap())
    }

    fn at(monotonic: u64) -> Now {
        Now { monotonic, unix: 0 }
    }

    /// Runs all relays of a node against one queue that serves `capacity` forwards per millisecond. Returns the length
    /// of the queue in each millisecond, sorted.
    fn queue_lengths(capacity: usize) -> Vec<usize> {
        let target = account();
        let mut relays: Vec<(ForwardPacer, u64)> =
            (0..RELAYS).map(|_| (ForwardPacer::new(IN_FLIGHT_MAX.div_ceil(RELAYS)), 0)).collect();
        let mut queue: VecDeque<(usize, LogId)> = VecDeque::new();
        let mut served: VecDeque<(u64, usize, LogId)> = VecDeque::new();
        let mut lengths = Vec::new();
        let mut now = 0;
        while relays.iter().any(|(_, sent)| *sent < FORWARDS_PER_RELAY) {
            now += 1;
            while served.front().is_some_and(|(due, ..)| *due <= now) {
                let (_, relay, id) = served.pop_front().unwrap();
                let confirmation =
                    ForwardConfirmation { id, target: target.clone(), outcome: ForwardOutcome::Accepted };
                relays.get_mut(relay).unwrap().0.on_confirm(at(now), &confirmation);
            }
            for (relay, (pacer, sent)) in relays.iter_mut().enumerate() {
                while *sent < FORWARDS_PER_RELAY && pacer.poll_ready(at(now), 0, &mut Effects::new()) {
                    *sent += 1;
                    pacer.on_sent(at(now), target.clone(), LogId(*sent));
                    queue.push_back((relay, LogId(*sent)));
                }
            }
            let count = capacity.min(queue.len());
            served.extend(queue.drain(..count).map(|(relay, id)| (now + LATENCY, relay, id)));
            lengths.push(queue.len());
        }
        lengths.sort_unstable();
        lengths
    }

    #[test]
    fn busy_cluster_keeps_a_short_queue_and_stays_in_use() {
        let lengths = queue_lengths(2);
        let median = *lengths.get(lengths.len() / 2).unwrap();
        assert!(median <= 2 * QUEUED_TARGET, "{median} forwards wait");
        assert!(lengths.len() < RELAYS * FORWARDS_PER_RELAY as usize, "{} ms", lengths.len());
    }

    #[test]
    fn idle_cluster_causes_no_pauses() {
        let round_trips = queue_lengths(usize::MAX).len() as u64 / LATENCY;
        assert!(round_trips <= FORWARDS_PER_RELAY / 5, "{round_trips}");
    }

    #[test]
    fn silent_account_holds_back_others_only_briefly() {
        let mut pacer = ForwardPacer::new(1);
        let mut effects = Effects::new();
        pacer.on_sent(at(1), account(), LogId(1));
        assert!(!pacer.poll_ready(at(PAUSE_MAX), 0, &mut effects));
        assert!(pacer.poll_ready(at(PAUSE_MAX + 1), 0, &mut effects));
    }
}
