//! The slot coordinator after joining: its lease, the slots that it owns, gains and gives away, and the removal of
//! silent members.

use super::drain_barrier::DrainBarrier;
use super::gathering::GatheringSlots;
use super::move_barrier::MoveBarrier;
use super::moves::SlotMoves;
use super::placement::SlotPlacement;
use super::state::{ClusterMembershipIntent, CoordinatorState};
use super::{ClusterMembershipEnd, CoordinatorAction};
use crate::PeerMessage;
use crate::limits::{
    LEASE_MS, OBSERVATION_GAP_MS, UNLINKED_AFTER_SILENCE_MS, UNLINKED_TIMEOUT_MS, UNREACHABLE_TIMEOUT_MS,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{ClusterMemberId, RegistryRequest, RoutingTable, RoutingTableChange, Slot};

/// The state of a coordinator that has joined.
#[derive(Debug)]
pub(super) struct ActiveClusterMembership {
    me: ClusterMemberId,
    /// The version of the table by which it became a member. Older versions do not contain it.
    since: u64,
    /// When its lease runs out, on the local clock.
    lease: u64,
    /// The table that the runtime uses. Empty before the first one that contains this member.
    installed: Arc<RoutingTable>,
    /// How many slots this member owns in it.
    owned: usize,
    /// True if the installed table has slots without an owner.
    has_orphans: bool,
    gathering: GatheringSlots,
    moves: SlotMoves,
    move_barrier: MoveBarrier,
    drain_barrier: DrainBarrier,
    placement: SlotPlacement,
    /// True if the target owners of this member's slots may have changed.
    is_changed: bool,
    /// The members that could be given slots when this was last checked.
    eligible_members: Vec<ClusterMemberId>,
    /// The other members. The value is when to report one as unreachable next. `None` while there is a link.
    links: BTreeMap<ClusterMemberId, Option<u64>>,
    /// Members that never had a link with this one. The value is true once that has lasted for
    /// [`UNREACHABLE_TIMEOUT_MS`].
    unlinked: BTreeMap<ClusterMemberId, bool>,
    /// The version up to which all sessions of this member have attached.
    handed_over: u64,
    /// The members that wait for this one to hand over, each with the version.
    awaited: BTreeMap<ClusterMemberId, u64>,
    has_drained: bool,
    /// When [`ActiveClusterMembership::step`] was last called.
    last_step_at: u64,
}

impl ActiveClusterMembership {
    /// Creates the state of a process that became a member in table version `since`, and starts its lease.
    pub(super) fn new(
        me: ClusterMemberId,
        since: u64,
        requested_at: u64,
        state: &mut CoordinatorState,
    ) -> Self {
        let mut this = Self {
            me,
            since,
            lease: 0,
            installed: Arc::new(RoutingTable::empty()),
            owned: 0,
            has_orphans: false,
            gathering: GatheringSlots::default(),
            moves: SlotMoves::default(),
            move_barrier: MoveBarrier::default(),
            drain_barrier: DrainBarrier::default(),
            placement: SlotPlacement::default(),
            is_changed: false,
            eligible_members: Vec::new(),
            links: BTreeMap::new(),
            unlinked: BTreeMap::new(),
            handed_over: 0,
            awaited: BTreeMap::new(),
            has_drained: false,
            last_step_at: requested_at,
        };
        state.actions.push_back(CoordinatorAction::Joined(me));
        this.on_renewed(requested_at, state);
        this
    }

    /// Extends the lease after a renewal that was sent at `requested_at`. The lease counts from that time.
    pub(super) fn on_renewed(&mut self, requested_at: u64, state: &mut CoordinatorState) {
        let has_lapsed = self.lease != 0 && requested_at >= self.lease;
        // The store may have refused all renewals while it still answered readings. The others need time to renew too.
        if has_lapsed {
            state.lease_monitor.restart();
        }
        self.lease = self.lease.max(requested_at + LEASE_MS);
        if !matches!(state.intent, ClusterMembershipIntent::Leave(_)) {
            state.actions.push_back(CoordinatorAction::Lease { until: self.lease });
        }
    }

    /// The leases were read, or could not be read. So the members that may be given slots can have changed.
    pub(super) fn on_leases_read(&mut self, state: &CoordinatorState) {
        let eligible_members = state.eligible_members(|member| self.is_eligible(member, state));
        self.is_changed |= !eligible_members.iter().map(|(id, _)| id).eq(&self.eligible_members);
    }

    pub(super) fn lease(&self) -> u64 {
        self.lease
    }

    /// Does everything that is possible at `now`. Returns the reason if the membership is over.
    pub(super) fn step(&mut self, now: u64, state: &mut CoordinatorState) -> Option<ClusterMembershipEnd> {
        let is_newer = state.table.version() > self.installed.version();
        if is_newer && state.table.version() >= self.since {
            // The same id can only belong to another member if the store has lost the first assignment.
            let me = state.table.member(self.me);
            if me.is_none_or(|member| member.info.name != state.info.name) {
                return Some(ending(state));
            }
            self.install(now, state);
        }
        state.send_request(now, RegistryRequest::Renew(self.me));
        state.send_request(now, RegistryRequest::Leases);
        state.refresh_table(now);
        self.report_unreachable(now, state);
        // After a pause of this process, first handle what others have handed over meanwhile.
        let elapsed = now.saturating_sub(self.last_step_at);
        self.last_step_at = now;
        if elapsed > OBSERVATION_GAP_MS {
            self.gathering.postpone(elapsed);
        }
        for (slots, missed) in self.gathering.take_completed(now) {
            self.is_changed = true;
            state.actions.push_back(CoordinatorAction::Gathered { slots, missed });
        }
        self.advance_move_barrier(now, state);
        if self.is_installed() && state.may_decide() {
            self.decide(now, state);
        }
        None
    }

    /// Handles a message of another member.
    pub(super) fn handle_peer_message(
        &mut self,
        now: u64,
        from: ClusterMemberId,
        message: &PeerMessage,
        state: &mut CoordinatorState,
    ) {
        match message {
            PeerMessage::Version(version) => {
                state.on_version_seen(now, *version);
                let awaited = self.awaited.entry(from).or_default();
                *awaited = (*awaited).max(*version);
                self.confirm_handovers(state);
            }
            PeerMessage::HandedOver { version } => {
                self.gathering.on_handed_over(from, *version);
                self.drain_barrier.on_handed_over(from, *version);
            }
            PeerMessage::MoveBarrier(number) => {
                state.actions.push_back(CoordinatorAction::Send(from, PeerMessage::MoveBarrierAck(*number)));
            }
            PeerMessage::MoveBarrierAck(number) => self.move_barrier.on_ack(from, *number),
            PeerMessage::Membership(_) => {}
        }
    }

    /// All sessions of this member have attached up to this version.
    pub(super) fn handed_over(&mut self, version: u64, state: &mut CoordinatorState) {
        self.handed_over = self.handed_over.max(version);
        self.gathering.on_handed_over(self.me, version);
        self.confirm_handovers(state);
    }

    fn confirm_handovers(&mut self, state: &mut CoordinatorState) {
        let version = self.handed_over;
        self.awaited.retain(|member, awaited| {
            let is_done = *awaited <= version;
            if is_done {
                let message = PeerMessage::HandedOver { version };
                state.actions.push_back(CoordinatorAction::Send(*member, message));
            }
            !is_done
        });
    }

    /// The link with a member has come up, or was lost.
    pub(super) fn on_link_changed(
        &mut self,
        now: u64,
        member: ClusterMemberId,
        is_linked: bool,
        state: &mut CoordinatorState,
    ) {
        self.is_changed = true;
        if is_linked {
            self.unlinked.remove(&member);
            self.gathering.on_link_up(member);
        }
        let Some(unreachable_at) = self.links.get_mut(&member) else { return };
        if !is_linked {
            unreachable_at.get_or_insert(now + UNREACHABLE_TIMEOUT_MS);
            self.gathering.unlinked(member, now + UNLINKED_TIMEOUT_MS);
            self.drain_barrier.on_member_removed(member);
        } else if unreachable_at.take().is_some()
            && let Some(version) = self.gathering.awaited_version(member)
        {
            // An earlier message may have been lost.
            state.actions.push_back(CoordinatorAction::Send(member, PeerMessage::Version(version)));
        }
    }

    /// The link with a member was lost after a long silence.
    pub(super) fn on_link_timeout(&mut self, now: u64, member: ClusterMemberId) {
        if self.links.get(&member).is_some_and(Option::is_some) {
            self.gathering.unlinked(member, now + UNLINKED_AFTER_SILENCE_MS);
        }
    }

    /// Reports members that had no link for [`UNREACHABLE_TIMEOUT_MS`], and again after each such time.
    fn report_unreachable(&mut self, now: u64, state: &mut CoordinatorState) {
        for (member, unreachable_at) in &mut self.links {
            if unreachable_at.is_some_and(|at| at <= now) {
                *unreachable_at = Some(now + UNREACHABLE_TIMEOUT_MS);
                state.actions.push_back(CoordinatorAction::Unreachable(*member));
                if let Some(has_timed_out) = self.unlinked.get_mut(member) {
                    *has_timed_out = true;
                }
            }
        }
    }

    /// The members whose responses are needed: they may have something to hand over, or messages in flight to them. A
    /// member without slots that never had a link has neither, for example one with an untrusted certificate. Waiting
    /// for it would only delay the others.
    fn members_to_await(&self) -> BTreeSet<ClusterMemberId> {
        let is_uninvolved = |id: &ClusterMemberId| {
            self.unlinked.get(id) == Some(&true) && self.installed.slots_of(*id).next().is_none()
        };
        self.links.keys().copied().filter(|id| !is_uninvolved(id)).collect()
    }

    /// Records that this slot has no event or effect in flight at this member.
    pub(super) fn on_quiesced(&mut self, slot: Slot) {
        self.move_barrier.ended(slot);
    }

    /// Asks the other members whether they have received all messages from the slots that are about to move. Slots
    /// may move once all members have acknowledged.
    fn advance_move_barrier(&mut self, now: u64, state: &mut CoordinatorState) {
        loop {
            for slot in self.move_barrier.take_quiesced(now) {
                self.moves.on_quiesced(now, slot);
            }
            if !self.move_barrier.is_due() {
                break;
            }
            let others = self.members_to_await();
            let Some(number) = self.move_barrier.start_request(now, others.iter().copied()) else { break };
            for id in others {
                state.actions.push_back(CoordinatorAction::Send(id, PeerMessage::MoveBarrier(number)));
            }
        }
    }

    /// Notifies the new owners of slots that this member's own change has become this version of the table.
    pub(super) fn on_change_applied(
        &self,
        change: &RoutingTableChange,
        version: u64,
        state: &mut CoordinatorState,
    ) {
        let new_owners: BTreeSet<ClusterMemberId> = change.moves.iter().map(|(_, taker)| *taker).collect();
        for new_owner in new_owners.into_iter().filter(|new_owner| *new_owner != self.me) {
            let message = PeerMessage::Version(version);
            state.actions.push_back(CoordinatorAction::Send(new_owner, message));
        }
    }

    /// The times at which something must be done, unless something else happens before.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = u64> {
        let unreachable = self.links.values().filter_map(|at| *at);
        let deadlines = [self.moves.deadline(), self.move_barrier.deadline(), self.drain_barrier.deadline()];
        deadlines.into_iter().flatten().chain(unreachable).chain(self.gathering.deadlines())
    }

    fn is_installed(&self) -> bool {
        self.installed.version() >= self.since
    }

    fn install(&mut self, now: u64, state: &mut CoordinatorState) {
        let before = core::mem::replace(&mut self.installed, Arc::clone(&state.table));
        let after = &self.installed;
        let is_first = before.version() < self.since;
        let others: BTreeSet<ClusterMemberId> =
            after.members().keys().copied().filter(|id| *id != self.me).collect();
        for id in others.iter().filter(|id| before.member(**id).is_none()) {
            self.links.insert(*id, Some(now + UNREACHABLE_TIMEOUT_MS));
            self.unlinked.insert(*id, false);
            self.gathering.unlinked(*id, now + UNLINKED_TIMEOUT_MS);
            if let Some(member) = after.member(*id) {
                state.actions.push_back(CoordinatorAction::Connect(*id, member.info.clone()));
            }
        }
        state.actions.push_back(CoordinatorAction::Install(Arc::clone(after)));
        for gone in before.members().keys().filter(|id| after.member(**id).is_none()) {
            self.gathering.on_member_removed(*gone);
            self.drain_barrier.on_member_removed(*gone);
            self.move_barrier.on_member_removed(*gone);
            self.links.remove(gone);
            self.unlinked.remove(gone);
            self.awaited.remove(gone);
            state.actions.push_back(CoordinatorAction::MemberRemoved(*gone));
        }
        let mut gained = BTreeSet::new();
        self.owned = 0;
        self.has_orphans = false;
        for slot in Slot::all() {
            let old_owner = before.owner(slot);
            let new_owner = after.owner(slot);
            self.owned += usize::from(new_owner.member == Some(self.me));
            self.has_orphans |= new_owner.member.is_none_or(|owner| after.member(owner).is_none());
            if old_owner == new_owner {
                continue;
            }
            if old_owner.member == Some(self.me) {
                self.gathering.on_slot_lost(slot);
                self.moves.on_slot_lost(slot);
                self.move_barrier.on_slot_lost(slot);
            }
            if new_owner.member == Some(self.me) {
                gained.insert(slot);
            }
        }
        let is_draining = after.member(self.me).is_some_and(|member| member.is_draining);
        let has_none = is_draining && self.owned == 0;
        if !has_none {
            self.drain_barrier.cancel();
        }
        let linked = self.links.iter().filter(|(_, unreachable_at)| unreachable_at.is_none());
        let linked = linked.map(|(member, _)| *member).collect();
        let is_barrier_started = has_none && self.drain_barrier.begin(now, after.version(), linked);
        if is_first || is_barrier_started || !gained.is_empty() {
            let announce =
                |id: &ClusterMemberId| CoordinatorAction::Send(*id, PeerMessage::Version(after.version()));
            state.actions.extend(others.iter().map(announce));
        }
        // Its own sessions must attach as well.
        let members_to_await = self.members_to_await().into_iter().chain([self.me]).collect();
        self.gathering.gained(now, after.version(), gained, members_to_await);
        self.is_changed = true;
        if is_first {
            // Look for an incompatible member that joined at the same time, but has a lower id.
            let incompatible =
                state.incompatible_members(Some(self.me)).into_iter().find(|(id, _)| *id < self.me);
            if let Some((_, ending)) = incompatible {
                state.intent = ClusterMembershipIntent::Leave(ending);
            }
        }
    }

    /// True if other members live, but this one never had a link with any of them. If it fenced one, it would give
    /// all slots to itself, where nobody can reach it.
    fn is_isolated(&self, state: &CoordinatorState) -> bool {
        self.links.len() == self.unlinked.len()
            && self.links.keys().any(|id| state.lease_monitor.is_fresh(*id))
    }

    /// True if a member may be given slots. It must be this member, or have a link with this one and have renewed its
    /// lease recently.
    fn is_eligible(&self, member: ClusterMemberId, state: &CoordinatorState) -> bool {
        member == self.me || self.links.get(&member) == Some(&None) && state.lease_monitor.is_fresh(member)
    }

    /// Decides what to change. The table is the newest known version.
    fn decide(&mut self, now: u64, state: &mut CoordinatorState) {
        if matches!(state.intent, ClusterMembershipIntent::Leave(_)) {
            if !state.may_change(now) {
                return;
            }
            let removed = vec![self.me];
            let moves = state.assign_slots(&removed, |member| self.is_eligible(member, state));
            state.change(now, RoutingTableChange { removed, moves, ..RoutingTableChange::default() });
            return;
        }
        if now >= self.lease {
            // A member without a valid lease must not fence others.
            return;
        }
        let silent = state.silent_members(Some(self.me));
        let is_to_fence = !silent.is_empty() || self.has_orphans && state.rank(Some(self.me)) == 0;
        if is_to_fence && !self.is_isolated(state) {
            if !state.may_change(now) {
                return;
            }
            let change = state.fence(&silent, |member| self.is_eligible(member, state));
            if !change.removed.is_empty() || !change.moves.is_empty() {
                state.change(now, change);
                return;
            }
        }
        let is_draining = self.installed.member(self.me).is_some_and(|member| member.is_draining);
        if state.intent == ClusterMembershipIntent::Drain && !is_draining {
            state
                .change(now, RoutingTableChange { draining: Some(self.me), ..RoutingTableChange::default() });
            return;
        }
        if core::mem::take(&mut self.is_changed) {
            self.start_moves(state);
        }
        if is_draining && !self.has_drained && self.has_nothing_to_give(now, state) {
            self.has_drained = true;
            state.actions.push_back(CoordinatorAction::Drained);
        }
        let moves = self.moves.ready(now);
        if !moves.is_empty() {
            let released = moves.iter().map(|(slot, _)| (*slot, self.installed.owner(*slot))).collect();
            state.change(now, RoutingTableChange { released, moves, ..RoutingTableChange::default() });
        }
    }

    /// Starts to move each slot that belongs to another member. Slots that are still gathering stay.
    fn start_moves(&mut self, state: &mut CoordinatorState) {
        let eligible_members = state.eligible_members(|member| self.is_eligible(member, state));
        self.eligible_members = eligible_members.iter().map(|(id, _)| *id).collect();
        self.placement.update(&state.eligible_members(|_| true));
        let elsewhere = |slot: &Slot| {
            let new_owner = self.placement.best_owner(&eligible_members, *slot)?;
            (new_owner != self.me && !self.gathering.contains(*slot)).then_some((*slot, new_owner))
        };
        let wanted = self.installed.slots_of(self.me).filter_map(|slot| elsewhere(&slot)).collect();
        let begin = self.moves.set_targets(self.me, &wanted);
        if !begin.is_empty() {
            state.actions.push_back(CoordinatorAction::Quiesce(begin));
        }
    }

    fn has_nothing_to_give(&self, now: u64, state: &CoordinatorState) -> bool {
        let has_takers =
            state.eligible_members(|member| member != self.me).iter().any(|(_, info)| info.weight > 0);
        self.drain_barrier.is_finished(now) || self.owned > 0 && !has_takers && self.moves.is_empty()
    }
}

/// Why this member is no longer in the table.
pub(super) fn ending(state: &CoordinatorState) -> ClusterMembershipEnd {
    match &state.intent {
        ClusterMembershipIntent::Leave(membership_end) => membership_end.clone(),
        ClusterMembershipIntent::Stay | ClusterMembershipIntent::Drain => ClusterMembershipEnd::Fenced,
    }
}
