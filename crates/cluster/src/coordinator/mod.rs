//! The slot coordinator manages one member's membership in the cluster: its lease, the leases of others, the routing
//! table, and slots that move.
//!
//! The caller reports events to a [`SlotCoordinator`], with the time in milliseconds of a boot-time clock.
//! [`SlotCoordinator::poll`] returns what to do. Decisions depend only on the register, which is in the shared store.
//! Gossip and messages of other members only make the coordinator query the register sooner.
//!
//! - **A lease** counts from the moment before its renewal was sent. Effects may be sent until the time in
//!   [`CoordinatorAction::Lease`]. Another member is fenced if its counter stayed unchanged for longer than a lease.
//!   The readings that show this must follow each other closely. If the store was unavailable, or this process paused,
//!   the observation starts again. The change that removes the member gives all its slots to others. It is refused if
//!   the member has renewed its lease meanwhile.
//! - **The target owner of a slot** follows from the names and weights of the table's members. Each owner moves only
//!   its own slots, and only to a member that suits the slot better, has a link with it, and was seen alive. So a move
//!   may be late if the members' knowledge differs, but slots never move back and forth without end. A slot quiesces
//!   before it moves. Moves of different owners do not conflict.
//! - **A gained slot** is gathering until each other member has handed over its sessions, was removed, or had no link
//!   for [`crate::limits::UNLINKED_TIMEOUT_MS`]. That takes at most [`crate::limits::GATHER_TIMEOUT_MS`].
//! - **A member has drained** when all other members use a table in which it owns nothing.
//! - **If a change gets no response**, because the store was unavailable, the coordinator reads the table again to
//!   learn the result.
//! - **A store can lose changes** of the table, if a stand-by is promoted that did not have them yet. Its table is
//!   then older than that of the members. A member with a lost table ends, and joins again, because the store does
//!   not know what it did.

mod action;
mod awaited_members;
mod drain_barrier;
mod gathering;
mod joining;
mod lease_monitor;
mod member;
mod move_barrier;
mod moves;
mod placement;
mod rendezvous;
mod requests;
mod state;

pub use action::{ClusterMembershipEnd, CoordinatorAction, GossipHint, RegisterRequestKind};

use crate::PeerMessage;
use member::ActiveClusterMembership;
use state::{ClusterMembershipIntent, CoordinatorState};
use stentor_engine::{ClusterMemberId, ClusterMemberInfo, InjectedBugs, RegistryResponse, Slot};

#[derive(Debug)]
enum ClusterMembershipPhase {
    Joining,
    Member(Box<ActiveClusterMembership>),
    Ended,
}

/// The state machine for one member's cluster membership: leases, the routing table, and slots that move.
#[derive(Debug)]
pub struct SlotCoordinator {
    state: CoordinatorState,
    phase: ClusterMembershipPhase,
    now: u64,
    injected_bugs: InjectedBugs,
}

impl SlotCoordinator {
    /// Creates the coordinator of a process that wants to join. It starts with the first [`SlotCoordinator::tick`].
    pub fn new(info: ClusterMemberInfo) -> Self {
        Self {
            state: CoordinatorState::new(info),
            phase: ClusterMembershipPhase::Joining,
            now: 0,
            injected_bugs: InjectedBugs::default(),
        }
    }

    /// Enables injected bugs, for tests.
    #[must_use]
    pub fn injected_bugs(mut self, injected_bugs: InjectedBugs) -> Self {
        self.injected_bugs = injected_bugs;
        self
    }

    /// The next action. Call this until it returns `None`, after each call of another method.
    pub fn poll(&mut self) -> Option<CoordinatorAction> {
        self.state.actions.pop_front()
    }

    /// Does everything that is due at `now`.
    pub fn tick(&mut self, now: u64) {
        self.now = now;
        let ending = match &mut self.phase {
            ClusterMembershipPhase::Joining => joining::step(now, &mut self.state),
            ClusterMembershipPhase::Member(member) => member.step(now, &mut self.state),
            ClusterMembershipPhase::Ended => None,
        };
        if let Some(ending) = ending {
            self.end(ending);
        }
    }

    /// When to call [`SlotCoordinator::tick`] if nothing happens before. `None` after the end.
    pub fn next_deadline(&self) -> Option<u64> {
        let of_member = match &self.phase {
            ClusterMembershipPhase::Joining => None,
            ClusterMembershipPhase::Member(member) => Some(member.deadlines()),
            ClusterMembershipPhase::Ended => return None,
        };
        // Earlier deadlines were handled, or wait for something else.
        let deadlines = self.state.requests.deadlines().chain(of_member.into_iter().flatten());
        deadlines.filter(|deadline| *deadline > self.now).min()
    }

    /// Handles the response to a request of this kind. Every request must get a response in finite time, which may be
    /// [`RegistryResponse::Failed`]. Until then no other request of its kind is sent.
    pub fn on_reply(&mut self, now: u64, kind: RegisterRequestKind, mut reply: RegistryResponse) {
        let Some(sent) = self.state.requests.on_reply(kind) else { return };
        if matches!(self.phase, ClusterMembershipPhase::Ended) {
            return;
        }
        if self.injected_bugs.is_enabled(InjectedBugs::IGNORE_RENEWED_COUNTERS)
            && let (RegisterRequestKind::Renew, RegistryResponse::Leases { counters, .. }) =
                (kind, &mut reply)
        {
            counters.clear();
        }
        let update = ClusterMembershipUpdate::from_reply(kind, &reply);
        let change = self.state.on_reply(sent, now, kind, reply);
        if self.state.has_rolled_back {
            self.on_rollback(now);
        }
        match (&mut self.phase, update) {
            (ClusterMembershipPhase::Joining, ClusterMembershipUpdate::Joined(id, version)) => {
                self.state.on_version_seen(now, version);
                let member = ActiveClusterMembership::new(id, version, sent, &mut self.state);
                self.phase = ClusterMembershipPhase::Member(Box::new(member));
            }
            (ClusterMembershipPhase::Member(_), ClusterMembershipUpdate::Fenced) => {
                self.end(member::ending(&self.state))
            }
            (ClusterMembershipPhase::Member(member), ClusterMembershipUpdate::Renewed) => {
                self.state.requests.on_renewed(sent);
                member.on_renewed(sent, &mut self.state);
                member.on_leases_read(&self.state);
            }
            (ClusterMembershipPhase::Member(member), ClusterMembershipUpdate::Leases) => {
                member.on_leases_read(&self.state)
            }
            (ClusterMembershipPhase::Member(member), ClusterMembershipUpdate::Other) => {
                if let Some((change, version)) = change {
                    member.on_change_applied(&change, version, &mut self.state);
                }
            }
            _ => {}
        }
        self.tick(now);
    }

    /// Another member sent a message about the cluster over its link.
    pub fn handle_peer_message(&mut self, now: u64, from: ClusterMemberId, message: &PeerMessage) {
        if let ClusterMembershipPhase::Member(member) = &mut self.phase {
            member.handle_peer_message(now, from, message, &mut self.state);
        }
        self.tick(now);
    }

    /// Handles a hint from gossip, from the status of a link, or from a store response to another part of the program.
    pub fn on_hint(&mut self, now: u64, hint: GossipHint) {
        match hint {
            GossipHint::Suspected(_) => self.state.requests.demand(RegisterRequestKind::Leases),
            GossipHint::Version(version) => self.state.on_version_seen(now, version),
        }
        self.tick(now);
    }

    /// The link with a member has come up, or is down.
    pub fn on_link_changed(&mut self, now: u64, member: ClusterMemberId, is_linked: bool) {
        if let ClusterMembershipPhase::Member(membership) = &mut self.phase {
            membership.on_link_changed(now, member, is_linked, &mut self.state);
        }
        self.tick(now);
    }

    /// The link with a member is down because nothing was received for seconds. That time counts as time without a
    /// link. Call this after [`SlotCoordinator::on_link_changed`].
    pub fn on_link_timeout(&mut self, now: u64, member: ClusterMemberId) {
        if let ClusterMembershipPhase::Member(membership) = &mut self.phase {
            membership.on_link_timeout(now, member);
        }
    }

    /// Reports that a quiescing slot has no more work in flight here. All messages of its entities are on the links.
    pub fn on_quiesced(&mut self, now: u64, slot: Slot) {
        if let ClusterMembershipPhase::Member(member) = &mut self.phase {
            member.on_quiesced(slot);
        }
        self.tick(now);
    }

    /// All local sessions whose users' slots moved by this version have attached to the next owners, and their
    /// messages are on the links. Must be called for every installed table, or for a newer one instead.
    pub fn on_handed_over(&mut self, now: u64, version: u64) {
        if let ClusterMembershipPhase::Member(member) = &mut self.phase {
            member.handed_over(version, &mut self.state);
        }
        self.tick(now);
    }

    /// Starts to give all slots away. [`CoordinatorAction::Drained`] follows when none is left. A process that has not
    /// joined yet gives up joining.
    pub fn drain(&mut self, now: u64) {
        if self.state.intent == ClusterMembershipIntent::Stay {
            self.state.intent = ClusterMembershipIntent::Drain;
        }
        self.tick(now);
    }

    /// Removes this member from the cluster, and gives its remaining slots to others at once. No effect may be sent any
    /// more. [`CoordinatorAction::Ended`] follows at the end. If the process stops before, the others fence this member
    /// later.
    pub fn leave(&mut self, now: u64) {
        if !matches!(self.state.intent, ClusterMembershipIntent::Leave(_)) {
            self.state.intent = ClusterMembershipIntent::Leave(ClusterMembershipEnd::Left);
        }
        self.tick(now);
    }

    /// True if effects may be sent: the lease is valid on the local clock.
    pub fn may_release(&self, now: u64) -> bool {
        match &self.phase {
            ClusterMembershipPhase::Member(_)
                if self.injected_bugs.is_enabled(InjectedBugs::SERVE_AFTER_THE_LEASE) =>
            {
                true
            }
            ClusterMembershipPhase::Member(member) => {
                now < member.lease() && !matches!(self.state.intent, ClusterMembershipIntent::Leave(_))
            }
            ClusterMembershipPhase::Joining | ClusterMembershipPhase::Ended => false,
        }
    }

    /// This member's table is no longer that of the register.
    fn on_rollback(&mut self, now: u64) {
        self.state.forget_table(now);
        if matches!(self.phase, ClusterMembershipPhase::Member(_)) {
            let membership_end = match &self.state.intent {
                ClusterMembershipIntent::Leave(membership_end) => membership_end.clone(),
                ClusterMembershipIntent::Stay | ClusterMembershipIntent::Drain => {
                    ClusterMembershipEnd::WentBack
                }
            };
            self.end(membership_end);
        }
    }

    fn end(&mut self, membership_end: ClusterMembershipEnd) {
        self.phase = ClusterMembershipPhase::Ended;
        self.state.actions.push_back(CoordinatorAction::Ended(membership_end));
    }
}

/// The part of a response whose handling depends on whether the coordinator has joined.
enum ClusterMembershipUpdate {
    Joined(ClusterMemberId, u64),
    Renewed,
    Fenced,
    Leases,
    Other,
}

impl ClusterMembershipUpdate {
    fn from_reply(kind: RegisterRequestKind, reply: &RegistryResponse) -> Self {
        match (kind, reply) {
            (RegisterRequestKind::Join, RegistryResponse::Joined { member, version }) => {
                Self::Joined(*member, *version)
            }
            (RegisterRequestKind::Renew, RegistryResponse::Leases { .. }) => Self::Renewed,
            (RegisterRequestKind::Renew, RegistryResponse::Fenced) => Self::Fenced,
            (RegisterRequestKind::Leases, _) => Self::Leases,
            _ => Self::Other,
        }
    }
}
