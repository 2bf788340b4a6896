//! Decides about each event for an entity: handle it here, send it to the member that owns the slot, or let it wait
//! while the slot moves.
//!
//! Each arbiter has one [`SlotRouter`], and consults it before every event. A slot that this member has gained is
//! *gathering* until all other members have handed over their sessions. Until then only attachments are admitted,
//! because all other decisions depend on which sessions exist. A slot that is about to move is *quiescing*: no event is
//! admitted until it has another owner. Before the first table, no slot has an owner. Neither has a slot of a removed
//! member, if nobody was there to take it. Events for a slot without an owner wait for the table that gives it one.

use crate::arbiter::is_overtaken;
use crate::limits::HELD_EVENTS_MAX;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use stentor_engine::{
    ClusterMemberId, EntityEvent, EntityKey, Epoch, FromSession, RoutingTable, Slot, TakeoverState,
};

/// The decision about an event.
#[derive(Debug)]
pub enum RouteDecision {
    /// This member owns the slot, in this epoch.
    Local(Epoch, EntityEvent),
    /// Another member owns the slot, in this epoch.
    Remote(ClusterMemberId, Epoch, EntityEvent),
    /// The event waits here until the slot is gathered, or has another owner.
    Held,
    /// The event would have to wait, but the limit is reached. The caller must reject it.
    Rejected(EntityEvent),
}

/// The changes of a newer table, for one arbiter.
#[derive(Debug, Default)]
pub struct SlotChanges {
    /// Slots with another owner or epoch. The sessions of their users must attach again.
    pub slots: HashSet<Slot>,
    /// The changed slots that this member owned. Their entities have ended, and none of their effects may be sent.
    pub lost: BTreeSet<Slot>,
    /// Events that waited for these slots, in order. They must be admitted again. Timers are not among them, because
    /// only the entity that set a timer understands it.
    pub released: Vec<(EntityKey, EntityEvent)>,
    /// Events that waited for slots which now belong to another member. They would arrive there too late, so they are
    /// to be refused.
    pub declined: Vec<(EntityKey, EntityEvent)>,
    /// Members that are no longer in the table.
    pub removed_members: BTreeSet<ClusterMemberId>,
}

impl SlotChanges {
    fn release(&mut self, events: Vec<(EntityKey, EntityEvent)>, is_ours: bool) {
        for (key, event) in events {
            match event {
                EntityEvent::Timer(_) => {}
                event if !is_ours && is_overtaken(&event) => self.declined.push((key, event)),
                event => self.released.push((key, event)),
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HoldReason {
    Gathering,
    Quiescing,
    Unowned,
}

#[derive(Debug)]
struct HeldSlot {
    reason: HoldReason,
    events: Vec<(EntityKey, EntityEvent)>,
}

impl HeldSlot {
    fn new(reason: HoldReason) -> Self {
        Self { reason, events: Vec::new() }
    }
}

/// Routes an arbiter's events by slot, and holds them while a slot is gathering, quiescing or without an owner.
#[derive(Debug)]
pub struct SlotRouter {
    me: ClusterMemberId,
    table: Arc<RoutingTable>,
    /// This member's slots that are gathering or quiescing, and slots without an owner for which events wait. The
    /// first member has all slots in here at once, so this is a map without reserved memory.
    held: BTreeMap<Slot, HeldSlot>,
    waiting: usize,
    /// Slots that their last owner gave to this member on purpose. The value is that owner, as long as it may still
    /// be lost.
    given: BTreeMap<Slot, Option<ClusterMemberId>>,
}

impl SlotRouter {
    /// Creates a router from the first table. All slots of this member are open.
    pub fn new(me: ClusterMemberId, table: Arc<RoutingTable>) -> Self {
        Self { me, table, held: BTreeMap::new(), waiting: 0, given: BTreeMap::new() }
    }

    /// The table that this arbiter uses.
    pub fn table(&self) -> &Arc<RoutingTable> {
        &self.table
    }

    /// This member.
    pub fn me(&self) -> ClusterMemberId {
        self.me
    }

    /// The epoch of a slot, if this member owns it.
    pub fn owned_epoch(&self, slot: Slot) -> Option<Epoch> {
        let owner = self.table.owner(slot);
        (owner.member == Some(self.me)).then_some(owner.epoch)
    }

    /// Decides about an event for an entity. Events that an entity causes for itself, such as rows and timers, are
    /// not passed in here.
    pub fn admit(&mut self, key: &EntityKey, event: EntityEvent) -> RouteDecision {
        let slot = key.slot();
        let owner = self.table.owner(slot);
        // A single server is not in its table's list of members.
        let member = owner.member.filter(|member| *member == self.me || self.table.member(*member).is_some());
        match (member, self.held.get(&slot).map(|held| held.reason)) {
            (Some(member), _) if member != self.me => RouteDecision::Remote(member, owner.epoch, event),
            (Some(_), None) => RouteDecision::Local(owner.epoch, event),
            (Some(_), Some(HoldReason::Gathering)) if is_attachment_event(key, &event) => {
                RouteDecision::Local(owner.epoch, event)
            }
            _ if self.waiting >= HELD_EVENTS_MAX => RouteDecision::Rejected(event),
            _ => {
                self.waiting += 1;
                let held = self.held.entry(slot).or_insert_with(|| HeldSlot::new(HoldReason::Unowned));
                held.events.push((key.clone(), event));
                RouteDecision::Held
            }
        }
    }

    /// The first event for an entity that is loaded in this slot, if it needs one. If the slot gathers, the entity
    /// also gets [`EntityEvent::ReattachComplete`] when [`SlotRouter::finish_gathering`] opens the slot.
    pub fn taken_over(&self, slot: Slot) -> Option<TakeoverState> {
        let awaits_reattach = self.is_gathering(slot);
        let is_graceful = self.given.contains_key(&slot);
        (awaits_reattach || is_graceful).then(|| TakeoverState {
            awaits_reattach,
            is_graceful,
            ..TakeoverState::default()
        })
    }

    /// True if this member owns the slot, and the slot gathers.
    pub fn is_gathering(&self, slot: Slot) -> bool {
        self.held.get(&slot).is_some_and(|held| held.reason == HoldReason::Gathering)
    }

    /// True if this member owns the slot, and the slot is about to move.
    pub fn is_quiescing(&self, slot: Slot) -> bool {
        self.held.get(&slot).is_some_and(|held| held.reason == HoldReason::Quiescing)
    }

    /// True if an event from another member was sent for the current epoch of a slot that this member owns. If not,
    /// it must be returned. Its sender then sends it again by a newer table.
    pub fn is_current(&self, key: &EntityKey, epoch: Epoch) -> bool {
        self.owned_epoch(key.slot()) == Some(epoch)
    }

    /// The epoch of a slot that this member owns, and for which no event waits.
    pub fn open_epoch(&self, slot: Slot) -> Option<Epoch> {
        if self.held.contains_key(&slot) {
            return None;
        }
        self.owned_epoch(slot)
    }

    /// True if this epoch of a slot is over. The message then comes from a former owner.
    pub fn is_stale(&self, slot: Slot, epoch: Epoch) -> bool {
        epoch < self.table.owner(slot).epoch
    }

    /// Installs a newer table. Slots that this member gains by it are gathering.
    pub fn install(&mut self, table: Arc<RoutingTable>) -> SlotChanges {
        let mut slot_changes = SlotChanges::default();
        if table.version() <= self.table.version() {
            return slot_changes;
        }
        for slot in Slot::all() {
            let before = self.table.owner(slot);
            let after = table.owner(slot);
            if before == after {
                continue;
            }
            slot_changes.slots.insert(slot);
            if before.member == Some(self.me) {
                slot_changes.lost.insert(slot);
            }
            if let Some(held) = self.held.remove(&slot) {
                self.waiting -= held.events.len();
                slot_changes.release(held.events, after.member == Some(self.me));
            }
            self.given.remove(&slot);
            if after.member == Some(self.me) {
                self.held.insert(slot, HeldSlot::new(HoldReason::Gathering));
                // Only its owner can give away the slot of a living member.
                let giver = before.member.filter(|member| table.member(*member).is_some());
                if giver.is_some() && after.epoch.0 == before.epoch.0 + 1 {
                    self.given.insert(slot, giver);
                }
            }
        }
        for (id, member) in self.table.members() {
            if table.member(*id).is_none() {
                slot_changes.removed_members.insert(*id);
                if member.is_draining {
                    // The member drained, and left only after all others had its last messages. So it is not lost.
                    for giver in self.given.values_mut() {
                        *giver = giver.filter(|giver| giver != id);
                    }
                }
            }
        }
        self.table = table;
        slot_changes
    }

    /// All members have handed over their sessions of these slots. Returns the events that waited, in order.
    pub fn finish_gathering(
        &mut self,
        slots: impl IntoIterator<Item = Slot>,
    ) -> Vec<(EntityKey, EntityEvent)> {
        let mut released = Vec::new();
        for slot in slots {
            if self.is_gathering(slot)
                && let Some(held) = self.held.remove(&slot)
            {
                self.waiting -= held.events.len();
                released.extend(held.events);
            }
        }
        released
    }

    /// These slots are about to move. Returns those of them that this member owns and that were open. They accept no
    /// more events.
    pub fn quiesce(&mut self, slots: impl IntoIterator<Item = Slot>) -> Vec<Slot> {
        let mut begun = Vec::new();
        for slot in slots {
            if self.owned_epoch(slot).is_some() && !self.held.contains_key(&slot) {
                self.held.insert(slot, HeldSlot::new(HoldReason::Quiescing));
                begun.push(slot);
            }
        }
        begun
    }

    /// A member was removed, and waiting events of its sessions are dropped. Returns the slots that it had given to
    /// this member and that no longer count as given, because the member was lost.
    pub fn on_member_removed(&mut self, member: ClusterMemberId) -> BTreeSet<Slot> {
        for held in self.held.values_mut() {
            let before = held.events.len();
            held.events.retain(|(_, event)| event.session().is_none_or(|session| session.member != member));
            self.waiting -= before - held.events.len();
        }
        self.given.extract_if(.., |_, giver| *giver == Some(member)).map(|(slot, _)| slot).collect()
    }

    /// The number of waiting events.
    pub fn waiting(&self) -> usize {
        self.waiting
    }
}

/// True if a session reports to the slot's next owner, or ends.
fn is_attachment_event(key: &EntityKey, event: &EntityEvent) -> bool {
    use FromSession::{Aborted, Attach, Bind, Detached};
    match event {
        EntityEvent::Session(_, Attach(_) | Aborted | Detached { .. }) => true,
        // The connection of a component or another server has no state to hand over, so it binds again. If that
        // waited behind stanzas for the domain, they would find it disconnected.
        EntityEvent::Session(_, Bind { .. }) => matches!(key, EntityKey::Domain(_)),
        _ => false,
    }
}
