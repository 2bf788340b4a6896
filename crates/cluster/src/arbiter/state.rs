//! The data of an arbiter.

use super::broadcasts::Broadcasts;
use super::waiting::{Attaching, HandOvers, Retiring, Returned, Stalled};
use crate::Slots;
use crate::unattended::Unattended;
use std::sync::Arc;
use stentor_engine::{MemberId, Slot, Table};

/// The arbiter's copy of the routing table, the events that wait for it, and the sessions that are to be handed over.
#[derive(Debug)]
pub struct ArbiterState {
    pub(super) number: u16,
    pub(super) arbiters: u16,
    pub(super) slots: Slots,
    pub(super) attaching: Attaching,
    /// The arbiters' reports about their sessions.
    pub(super) hand_overs: HandOvers,
    pub(super) retiring: Retiring,
    pub(super) unattended: Unattended,
    /// True if the timer is set that removes the records of old sessions.
    pub(super) is_forgetting: bool,
    pub(super) stalled: Stalled,
    pub(super) broadcasts: Broadcasts,
    /// Events that wait for a newer table, also those from other arbiters.
    pub(super) returned: Returned,
}

impl ArbiterState {
    /// The data of arbiter `number` of `arbiters`. `table` is the first table, in which every slot of this member is
    /// open.
    pub fn new(number: u16, arbiters: u16, me: MemberId, table: Arc<Table>) -> Self {
        Self {
            number,
            arbiters,
            slots: Slots::new(me, table),
            attaching: Attaching::default(),
            hand_overs: HandOvers::new(usize::from(arbiters)),
            retiring: Retiring::default(),
            unattended: Unattended::default(),
            is_forgetting: false,
            stalled: Stalled::default(),
            broadcasts: Broadcasts::default(),
            returned: Returned::default(),
        }
    }

    /// The number of this arbiter in its member.
    pub fn number(&self) -> u16 {
        self.number
    }

    /// True while a broadcast is being handed out.
    pub fn is_broadcasting(&self) -> bool {
        !self.broadcasts.is_empty()
    }

    /// This member.
    pub fn me(&self) -> MemberId {
        self.slots.me()
    }

    /// The table as this arbiter knows it.
    pub fn table(&self) -> &Arc<Table> {
        self.slots.table()
    }
}

/// The number of the arbiter that has the entities of a slot. `arbiters` is how many there are.
pub fn arbiter_of(slot: Slot, arbiters: u16) -> u16 {
    slot.number() % arbiters.max(1)
}
