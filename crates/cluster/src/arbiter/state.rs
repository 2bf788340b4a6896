//! The data of an arbiter.

use super::broadcasts::BroadcastQueues;
use super::waiting::{HandoverProgress, PendingAttachments, RetiringSlots, ReturnedEvents, StalledEffects};
use crate::SlotRouter;
use crate::detached_streams::DetachedStreams;
use std::sync::Arc;
use stentor_engine::{ClusterMemberId, RoutingTable, Slot};
use stentor_xmpp::Stanza;

/// The arbiter's copy of the routing table, the events that wait for it, and the sessions that are to be handed over.
#[derive(Debug)]
pub struct ArbiterState {
    pub(super) number: u16,
    pub(super) arbiters: u16,
    pub(super) slots: SlotRouter,
    pub(super) attaching: PendingAttachments,
    /// The arbiters' reports about their sessions.
    pub(super) handovers: HandoverProgress,
    pub(super) retiring: RetiringSlots,
    pub(super) detached_streams: DetachedStreams,
    /// True if the timer is set that removes the records of old sessions.
    pub(super) is_expiry_scheduled: bool,
    /// Until when sessions of a member that a takeover has missed may still attach, in ms.
    pub(super) late_sessions_until: u64,
    pub(super) stalled: StalledEffects,
    pub(super) broadcasts: BroadcastQueues,
    /// Events that wait for a newer table, also those from other arbiters.
    pub(super) returned: ReturnedEvents,
}

impl ArbiterState {
    /// The data of arbiter `number` of `arbiters`. `table` is the first table, in which every slot of this member is
    /// open.
    pub fn new(number: u16, arbiters: u16, me: ClusterMemberId, table: Arc<RoutingTable>) -> Self {
        Self {
            number,
            arbiters,
            slots: SlotRouter::new(me, table),
            attaching: PendingAttachments::default(),
            handovers: HandoverProgress::new(usize::from(arbiters)),
            retiring: RetiringSlots::default(),
            detached_streams: DetachedStreams::default(),
            is_expiry_scheduled: false,
            late_sessions_until: 0,
            stalled: StalledEffects::default(),
            broadcasts: BroadcastQueues::default(),
            returned: ReturnedEvents::default(),
        }
    }

    /// The number of this arbiter in its member.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// True while a broadcast is being sent.
    pub fn is_broadcasting(&self) -> bool {
        !self.broadcasts.is_empty()
    }

    /// The next stanza of each entity that broadcasts, with the number of receivers that were not routed yet.
    pub fn broadcast_backlogs(&self) -> impl Iterator<Item = (&Stanza, usize)> {
        self.broadcasts.backlogs()
    }

    /// This member.
    pub fn me(&self) -> ClusterMemberId {
        self.slots.me()
    }

    /// The table as this arbiter knows it.
    pub fn table(&self) -> &Arc<RoutingTable> {
        self.slots.table()
    }

    /// True if this member owns the slot, and the slot is neither gathering nor about to move.
    pub fn is_open(&self, slot: Slot) -> bool {
        self.slots.open_epoch(slot).is_some()
    }
}

/// The number of the arbiter that has the entities of a slot. `arbiters` is how many there are.
pub fn arbiter_of(slot: Slot, arbiters: u16) -> u16 {
    slot.number() % arbiters.max(1)
}
