//! The coordinator's state that exists both before and after it has joined: its copy of the table, requests in flight,
//! observed leases, and pending actions.

use super::lease_monitor::LeaseMonitor;
use super::placement::SlotPlacement;
use super::requests::RegisterRequests;
use super::{ClusterMembershipEnd, CoordinatorAction, RegisterRequestKind, rendezvous};
use crate::limits::{CHANGE_BACKOFF_MS, CHANGE_BACKOFF_UNITS_MAX};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_engine::{
    ClusterMemberId, ClusterMemberInfo, RegistryRequest, RegistryResponse, RoutingTable, RoutingTableChange,
    RoutingTableDiff, Slot,
};

/// The runtime's request for this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ClusterMembershipIntent {
    Stay,
    Drain,
    Leave(ClusterMembershipEnd),
}

/// The state that a coordinator has in every phase.
#[derive(Debug)]
pub(super) struct CoordinatorState {
    pub(super) info: ClusterMemberInfo,
    pub(super) intent: ClusterMembershipIntent,
    pub(super) table: Arc<RoutingTable>,
    /// When this member got that table.
    table_received_at: u64,
    /// True if the register has lost confirmed changes. Its table is then older than this member's.
    pub(super) has_rolled_back: bool,
    pub(super) requests: RegisterRequests,
    pub(super) lease_monitor: LeaseMonitor,
    pub(super) actions: VecDeque<CoordinatorAction>,
    /// The newest version of the table that anybody mentioned, and when.
    newest_version: (u64, u64),
    /// Since when this member cannot be sure that its table is current. `None` if it is sure.
    unconfirmed_since: Option<u64>,
    /// True if the register's table does not follow from this member's by a difference.
    needs_whole_table: bool,
    /// The change that is in flight.
    change: Option<RoutingTableChange>,
    /// How many changes in a row were refused because another member's came first.
    stale_changes: u32,
}

impl CoordinatorState {
    pub(super) fn new(info: ClusterMemberInfo) -> Self {
        Self {
            info,
            intent: ClusterMembershipIntent::Stay,
            table: Arc::new(RoutingTable::empty()),
            table_received_at: 0,
            has_rolled_back: false,
            requests: RegisterRequests::default(),
            lease_monitor: LeaseMonitor::default(),
            actions: VecDeque::new(),
            newest_version: (0, 0),
            unconfirmed_since: Some(0),
            needs_whole_table: true,
            change: None,
            stale_changes: 0,
        }
    }

    /// Sends a request to the register, if one of this kind is allowed at this time. Returns whether it was sent.
    pub(super) fn send_request(&mut self, now: u64, request: RegistryRequest) -> bool {
        let is_sent = self.requests.try_start(now, RegisterRequestKind::from(&request));
        if is_sent {
            self.actions.push_back(CoordinatorAction::Request(request));
        }
        is_sent
    }

    /// Reads the table from the register, if a newer one may exist.
    pub(super) fn refresh_table(&mut self, now: u64) {
        if self.unconfirmed_since.is_some() || self.newest_version.0 > self.table.version() {
            let difference = RegistryRequest::Difference(self.table.version());
            self.send_request(now, if self.needs_whole_table { RegistryRequest::Table } else { difference });
        }
    }

    /// True if the table can be used for decisions. It must be the newest known version, and no change may be in
    /// flight.
    pub(super) fn may_decide(&self) -> bool {
        let is_known = self.unconfirmed_since.is_none() && self.newest_version.0 <= self.table.version();
        is_known && !self.requests.is_in_flight(RegisterRequestKind::Change)
    }

    /// True if the pause after a refused change is over.
    pub(super) fn may_change(&self, now: u64) -> bool {
        self.requests.may_send(now, RegisterRequestKind::Change)
    }

    /// Asks the register for a change, based on this member's table.
    pub(super) fn change(&mut self, now: u64, change: RoutingTableChange) {
        let change = RoutingTableChange { base_version: self.table.version(), ..change };
        if self.send_request(now, RegistryRequest::Change(change.clone())) {
            self.change = Some(change);
        }
    }

    /// Records that this version of the table exists.
    pub(super) fn on_version_seen(&mut self, now: u64, version: u64) {
        if version > self.newest_version.0 {
            self.newest_version = (version, now);
        }
    }

    /// Records the version that the register reported for a request sent at `sent`. Versions in the register only grow,
    /// unless the store was replaced by an older copy.
    fn read_version(&mut self, sent: u64, now: u64, version: u64) {
        self.on_version_seen(now, version);
        self.has_rolled_back |= sent > self.table_received_at && version < self.table.version();
    }

    /// Forgets the table, because the register has lost it.
    pub(super) fn forget_table(&mut self, now: u64) {
        self.table = Arc::new(RoutingTable::empty());
        self.table_received_at = now;
        self.newest_version = (0, now);
        self.has_rolled_back = false;
        self.needs_whole_table = true;
        self.mark_unconfirmed(now);
    }

    /// The register's table may differ from this member's.
    pub(super) fn mark_unconfirmed(&mut self, now: u64) {
        self.unconfirmed_since = Some(now);
    }

    /// Handles the response to a request that was sent at `sent`, in the same way before and after joining. Returns the
    /// change with its version, if one was made.
    pub(super) fn on_reply(
        &mut self,
        sent: u64,
        now: u64,
        kind: RegisterRequestKind,
        reply: RegistryResponse,
    ) -> Option<(RoutingTableChange, u64)> {
        let change = if kind == RegisterRequestKind::Change { self.change.take() } else { None };
        match (kind, reply) {
            (
                RegisterRequestKind::Renew | RegisterRequestKind::Leases,
                RegistryResponse::Leases { version, counters },
            ) => {
                if !self.lease_monitor.record(sent, now, &counters) {
                    // The store may have been replaced by an older copy, which can have another table with the same
                    // version.
                    self.mark_unconfirmed(now);
                }
                self.read_version(sent, now, version);
            }
            (RegisterRequestKind::Table, RegistryResponse::Table(table)) => self.read_table(sent, now, table),
            (RegisterRequestKind::Table, RegistryResponse::Difference(difference)) => {
                self.read_difference(sent, now, difference)
            }
            (RegisterRequestKind::Change, RegistryResponse::Changed { version }) => {
                self.stale_changes = 0;
                self.on_version_seen(now, version);
                self.apply(now, version, change.as_ref());
                return change.map(|change| (change, version));
            }
            (RegisterRequestKind::Change, RegistryResponse::Stale { version }) => {
                self.read_version(sent, now, version);
                // If only another change came first, the silent members need not be observed for another lease.
                if let Some(change) = &change
                    && change.base_version == version
                {
                    for (member, _) in &change.unchanged {
                        self.lease_monitor.forget(*member);
                    }
                }
                self.back_off(now);
            }
            (RegisterRequestKind::Renew, RegistryResponse::Fenced)
            | (RegisterRequestKind::Join, RegistryResponse::Joined { .. }) => {}
            (RegisterRequestKind::Join, RegistryResponse::NameInUse { .. }) => {
                self.mark_unconfirmed(now);
                self.requests.on_failure(now, kind);
            }
            // `Failed`, or a response to another kind of request, which is treated as a failure.
            (kind, _) => self.on_request_failed(now, kind),
        }
        None
    }

    fn on_request_failed(&mut self, now: u64, kind: RegisterRequestKind) {
        self.requests.on_failure(now, kind);
        match kind {
            RegisterRequestKind::Leases => {
                self.lease_monitor.restart();
                self.mark_unconfirmed(now);
            }
            // The change may have been made nevertheless.
            RegisterRequestKind::Join | RegisterRequestKind::Change => self.mark_unconfirmed(now),
            RegisterRequestKind::Renew | RegisterRequestKind::Table => {}
        }
    }

    fn read_difference(&mut self, sent: u64, now: u64, difference: RoutingTableDiff) {
        // This member's own change may have overtaken the response.
        let is_overtaken = difference.version < self.table.version() && sent <= self.table_received_at;
        match self.table.with_diff(difference) {
            Some(table) => self.read_table(sent, now, table),
            None if is_overtaken => {}
            None => self.needs_whole_table = true,
        }
    }

    fn read_table(&mut self, sent: u64, now: u64, table: RoutingTable) {
        self.needs_whole_table = false;
        if self.unconfirmed_since.is_some_and(|since| sent >= since) {
            self.unconfirmed_since = None;
        }
        // The register was queried after that version was mentioned. So its table is at least as new as any member's.
        if sent > self.newest_version.1 {
            self.newest_version.0 = table.version();
        }
        if table.version() > self.table.version() {
            self.table = Arc::new(table);
            self.table_received_at = now;
        } else if sent > self.table_received_at {
            self.has_rolled_back |= table != *self.table;
        }
    }

    /// Applies this member's own change to its table, which saves reading the table again. The result is the same as in
    /// the register, unless another change came between.
    fn apply(&mut self, now: u64, version: u64, change: Option<&RoutingTableChange>) {
        let mut table = RoutingTable::clone(&self.table);
        let is_next = change.is_some_and(|change| table.apply(change).is_ok());
        if is_next && table.version() == version {
            self.table = Arc::new(table);
            self.table_received_at = now;
        }
    }

    /// If many members want to remove one or to leave at once, only one succeeds. So each waits for a random time.
    fn back_off(&mut self, now: u64) {
        self.stale_changes = self.stale_changes.saturating_add(1);
        let units_max =
            1_u64.checked_shl(self.stale_changes).unwrap_or(u64::MAX).min(CHANGE_BACKOFF_UNITS_MAX);
        let random = rendezvous::number(&self.info.name, now);
        self.requests.delay_until(RegisterRequestKind::Change, now + random % units_max * CHANGE_BACKOFF_MS);
    }

    /// The change that removes these silent members. It gives their slots, and slots without an owner, to eligible
    /// members. If no member is eligible, it gives them to members that are not known to be silent.
    pub(super) fn fence(
        &self,
        silent: &[(ClusterMemberId, u64)],
        is_eligible: impl Fn(ClusterMemberId) -> bool,
    ) -> RoutingTableChange {
        let removed: Vec<ClusterMemberId> = silent.iter().map(|(member, _)| *member).collect();
        let moves = self.assign_slots(&removed, is_eligible);
        RoutingTableChange { moves, removed, unchanged: silent.to_vec(), ..RoutingTableChange::default() }
    }

    /// The next owners of slots that belong to removed members or to nobody.
    pub(super) fn assign_slots(
        &self,
        removed: &[ClusterMemberId],
        is_eligible: impl Fn(ClusterMemberId) -> bool,
    ) -> Vec<(Slot, ClusterMemberId)> {
        let stay = |member: ClusterMemberId| !removed.contains(&member);
        let mut candidates = self.eligible_members(|member| stay(member) && is_eligible(member));
        if candidates.is_empty() {
            candidates =
                self.eligible_members(|member| stay(member) && self.lease_monitor.silent(member).is_none());
        }
        let placement = SlotPlacement::new(&self.eligible_members(stay));
        let remain: BTreeSet<ClusterMemberId> =
            self.table.members().keys().copied().filter(|id| stay(*id)).collect();
        Slot::all()
            .filter(|slot| self.table.owner(*slot).member.is_none_or(|owner| !remain.contains(&owner)))
            .filter_map(|slot| placement.best_owner(&candidates, slot).map(|new_owner| (slot, new_owner)))
            .collect()
    }

    /// The `is_eligible` members that may be given slots. Members that drain may not.
    pub(super) fn eligible_members(
        &self,
        is_eligible: impl Fn(ClusterMemberId) -> bool,
    ) -> Vec<(ClusterMemberId, &ClusterMemberInfo)> {
        let eligible =
            self.table.members().iter().filter(|(id, member)| !member.is_draining && is_eligible(**id));
        eligible.map(|(id, member)| (*id, &member.info)).collect()
    }

    /// Members other than `me` that `me` may fence at this time. It depends on how many live members come before
    /// `me`.
    pub(super) fn silent_members(&self, me: Option<ClusterMemberId>) -> Vec<(ClusterMemberId, u64)> {
        let others = || self.table.members().keys().copied().filter(|id| Some(*id) != me);
        let before = self.rank(me);
        if !others().any(|id| self.lease_monitor.silent_behind(id, before).is_some()) {
            return Vec::new();
        }
        others().filter_map(|id| self.lease_monitor.silent(id).map(|counter| (id, counter))).collect()
    }

    /// The number of live members with a lower id than `me`. They act first when one member must act for all. For a
    /// process that has not joined, that is all live members.
    pub(super) fn rank(&self, me: Option<ClusterMemberId>) -> usize {
        let comes_before =
            |id: ClusterMemberId| me.is_none_or(|me| id < me) && self.lease_monitor.silent(id).is_none();
        self.table.members().keys().filter(|id| comes_before(**id)).count()
    }

    /// Members with which this one cannot share a cluster. For each, how this one's membership ends if the other is
    /// alive.
    pub(super) fn incompatible_members(
        &self,
        me: Option<ClusterMemberId>,
    ) -> Vec<(ClusterMemberId, ClusterMembershipEnd)> {
        let ours = &self.info;
        let conflict_with = |theirs: &ClusterMemberInfo| {
            if theirs.name == ours.name {
                Some(ClusterMembershipEnd::NameInUse { name: ours.name.clone() })
            } else if theirs.settings_digest != ours.settings_digest {
                let name = ours.name.clone();
                let other = theirs.name.clone();
                Some(ClusterMembershipEnd::SettingsDiffer { name, other, theirs: theirs.settings_digest })
            } else if theirs.wire_versions.0 > ours.wire_versions.1
                || ours.wire_versions.0 > theirs.wire_versions.1
            {
                let name = ours.name.clone();
                let other = theirs.name.clone();
                Some(ClusterMembershipEnd::WireDiffers {
                    name,
                    ours: ours.wire_versions,
                    other,
                    theirs: theirs.wire_versions,
                })
            } else {
                None
            }
        };
        let others = self.table.members().iter().filter(|(id, _)| Some(**id) != me);
        others
            .filter_map(|(id, member)| {
                conflict_with(&member.info).map(|membership_end| (*id, membership_end))
            })
            .collect()
    }
}
