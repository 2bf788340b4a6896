//! The interface to the library foca: its settings, its timers and the messages that it sends.

use core::cmp::Reverse;
use core::net::SocketAddr;
use core::num::{NonZeroU8, NonZeroUsize};
use core::time::Duration;
use foca::{Notification, PeriodicParams, Runtime, Timer};
use std::collections::BinaryHeap;

use super::identity::GossipIdentity;
use super::{PREFIX_BYTES, seal};
use crate::limits::{
    GOSSIP_DATAGRAM_BYTES_MAX, GOSSIP_PROBE_INTERVAL, GOSSIP_PROBE_TIMEOUT, GOSSIP_SUSPICION_TIMEOUT,
    GOSSIP_TICK,
};

const MESSAGE_BYTES_MAX: NonZeroUsize =
    NonZeroUsize::new(GOSSIP_DATAGRAM_BYTES_MAX - seal::OVERHEAD_BYTES - PREFIX_BYTES).unwrap();

/// How long a dead member is remembered. Another member may still report it as alive during that time.
const DOWN_MEMBER_TTL: Duration = Duration::from_secs(3_600);

/// foca's settings for a cluster of this size. Only the number of times an update is passed on depends on the size.
pub(super) fn config(members: usize) -> foca::Config {
    // Each round doubles the number of members that know an update. foca's own formula, 4 * log10(n + 1), is never
    // below this number.
    let rounds = usize::BITS - members.leading_zeros() + 4;
    foca::Config {
        probe_period: GOSSIP_PROBE_INTERVAL,
        probe_rtt: GOSSIP_PROBE_TIMEOUT,
        suspect_to_down_after: GOSSIP_SUSPICION_TIMEOUT,
        max_transmissions: u8::try_from(rounds).ok().and_then(NonZeroU8::new).unwrap_or(NonZeroU8::MAX),
        remove_down_after: Some(DOWN_MEMBER_TTL),
        max_packet_size: MESSAGE_BYTES_MAX,
        notify_down_members: true,
        // `Gossip` itself announces this member to the members of the routing table.
        periodic_announce: None,
        periodic_announce_to_down_members: None,
        periodic_gossip: Some(PeriodicParams {
            frequency: GOSSIP_TICK,
            num_members: const { NonZeroUsize::new(3).unwrap() },
        }),
        ..foca::Config::simple()
    }
}

/// foca's timers by time. Timers of the same time are in foca's own order.
#[derive(Debug, Default)]
pub(super) struct FocaTimers {
    heap: BinaryHeap<Reverse<(Duration, Timer<GossipIdentity>)>>,
}

impl FocaTimers {
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        self.heap.peek().map(|Reverse((due, _))| *due)
    }

    /// The next timer that is due.
    pub(super) fn pop_due(&mut self, now: Duration) -> Option<Timer<GossipIdentity>> {
        if self.next_deadline()? > now {
            return None;
        }
        self.heap.pop().map(|Reverse((_, timer))| timer)
    }
}

/// Collects the messages and timers that foca requests during one call.
pub(super) struct FocaRuntime<'a> {
    pub(super) now: Duration,
    pub(super) timers: &'a mut FocaTimers,
    pub(super) sends: Vec<(SocketAddr, Vec<u8>)>,
}

impl Runtime<GossipIdentity> for FocaRuntime<'_> {
    /// Ignored, because `Gossip` compares foca's whole list of members instead.
    fn notify(&mut self, _: Notification<'_, GossipIdentity>) {}

    fn send_to(&mut self, to: GossipIdentity, data: &[u8]) {
        self.sends.push((to.address, data.to_vec()));
    }

    fn submit_after(&mut self, event: Timer<GossipIdentity>, after: Duration) {
        self.timers.heap.push(Reverse((self.now + after, event)));
    }
}
