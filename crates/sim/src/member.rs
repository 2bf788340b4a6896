//! The part of a process that serves clients. It uses the server's own shells, entities, slots, lane and gates, in a
//! loop instead of actors. This module simulates the rest of `stentor_runtime`: arbiters, mailboxes, and the store's
//! threads.

use crate::arbiter::{SimArbiter, SimDriver, SimRequester, SimRequests};
use crate::context::{ClusterMemberEvent, FromClient, SimContext, ToStore};
use crate::listeners::webhook;
use crate::load::ClusterMemberMemory;
use crate::session::SimSession;
use crate::{remote_cluster, scripts};
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_cluster::arbiter::{ArbiterDriver, ArbiterReport, ArbiterState, ToClusterMember};
use stentor_engine::{
    ClusterMemberId, CommitError, CommitOutcome, EntityCommand, EntityEvent, EntityKey, FormatLevel,
    InjectedBugs, LaneScheduler, RoutingTable, WriteBatch,
};
use stentor_entities::KINDS;
use stentor_entity_core::{
    ArchiveRetention, HostProfile, Hosts, InboundDispatch, InboundQueue, UserLimits, VirtualHost,
};
use stentor_store::{LaneId, reject_orphans};

/// The domain that the server serves.
pub(crate) const DOMAIN: &str = "example.org";

/// The process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessExit;

/// One incarnation of a member.
#[derive(Debug)]
pub(crate) struct SimClusterMember {
    /// Its lane, if the store is shared.
    lane_id: Option<LaneId>,
    hosts: Arc<Hosts>,
    arbiters: Vec<SimArbiter>,
    requests: Arc<SimRequests>,
    /// The stanzas of each connection from the remote cluster, and when its retry timer expires.
    incoming: BTreeMap<u64, (InboundQueue, Option<u64>)>,
    lane: LaneScheduler,
    /// The batch in flight, with its rejected owners.
    batch: Option<(Vec<(EntityKey, CommitError)>, WriteBatch)>,
}

/// A message for another member.
#[derive(Debug)]
pub(crate) struct ClusterMemberEnvelope {
    /// The arbiter that sends it, and the version of that arbiter's table.
    pub from: u16,
    pub table: u64,
    pub to: ClusterMemberId,
    pub message: ToClusterMember,
}

/// The results of an event for the rest of the process.
#[derive(Debug, Default)]
pub(crate) struct ClusterMemberOutput {
    pub envelopes: Vec<ClusterMemberEnvelope>,
    pub reports: Vec<ArbiterReport>,
}

impl SimClusterMember {
    /// Starts a member with its first table. All its own slots are open.
    pub(crate) fn start(
        me: ClusterMemberId,
        table: &Arc<RoutingTable>,
        sim: &mut SimContext,
        injected_bugs: InjectedBugs,
    ) -> Self {
        sim.serving.push(sim.current_process);
        let host = VirtualHost::new(
            DOMAIN,
            HostProfile {
                keep: sim.plan.stores_messages,
                archive: if sim.plan.has_archives() {
                    ArchiveRetention::Forever
                } else {
                    ArchiveRetention::Off
                },
                ..HostProfile::default()
            },
        );
        let limits = UserLimits {
            offline_messages_max: sim.plan.offline_messages_max,
            online_messages_max: sim.plan.offline_messages_max,
            outbox_max: sim.plan.outbox_max,
            errors_max: sim.plan.errors_max,
            resume_seconds: sim.plan.resume_seconds,
            // The stream of a phone has to end within the run.
            push_resume_seconds: 2 * sim.plan.resume_seconds,
            ..UserLimits::default()
        };
        let mut hosts = Hosts::new(&KINDS, vec![host], limits, "0", sim.time().unix);
        hosts.injected_bugs = injected_bugs;
        hosts.broadcast_batch_max = 2;
        hosts.relay_subscriptions_max = if sim.is_shared() { 4 } else { 1 };
        if !injected_bugs.is_enabled(InjectedBugs::IGNORE_THE_LEVEL) {
            hosts.level = sim.level();
        }
        let webhooks = sim.listeners.iter().map(|_| webhook());
        hosts.webhooks = webhooks.chain(sim.scripts.iter().map(|_| scripts::action_queues())).collect();
        hosts.scripts = sim.scripts.iter().flat_map(|_| scripts::scripts()).collect();
        hosts.is_clustered = sim.is_shared();
        hosts.federation = sim.remote.as_ref().map(|_| remote_cluster::settings());
        let hosts = Arc::new(hosts);
        let count = sim.plan.arbiters;
        let requests = Arc::new(SimRequests::default());
        let arbiters = (0..count)
            .map(|number| {
                let state = ArbiterState::new(number, count, me, Arc::clone(table));
                SimArbiter::new(state, Arc::clone(&hosts), Arc::clone(&requests))
            })
            .collect();
        let lane_id = sim.is_shared().then_some(LaneId { member: me, lane: 0 });
        Self {
            lane_id,
            hosts,
            arbiters,
            requests,
            incoming: BTreeMap::new(),
            lane: LaneScheduler::new(1),
            batch: None,
        }
    }

    /// Handles an event.
    pub(crate) fn handle(
        &mut self,
        event: ClusterMemberEvent,
        sim: &mut SimContext,
        out: &mut ClusterMemberOutput,
    ) -> Result<(), ProcessExit> {
        match event {
            ClusterMemberEvent::Set(set) => {
                if let Some(settled) = self.lane.push(set) {
                    self.report(vec![settled], sim, out);
                }
                self.commit(sim);
            }
            ClusterMemberEvent::Committed { fails: true } => {
                sim.coverage.failed_commits += 1;
                return Err(ProcessExit);
            }
            ClusterMemberEvent::Committed { fails: false } => {
                sim.disk.sync();
                if let Some((_, batch)) = &self.batch {
                    sim.history.on_durable(batch);
                }
                self.on_committed(Vec::new(), sim, out);
            }
            ClusterMemberEvent::Rejected(refused) => {
                if self.lane_id.is_some_and(|lane| !sim.disk.applied().has_lane(lane)) {
                    // The store has refused this member for good, because it was fenced.
                    return Err(ProcessExit);
                }
                self.on_committed(refused, sim, out);
            }
            ClusterMemberEvent::Wire(serial, FromClient::Open { client, slow, is_unmanaged, user }) => {
                sim.history.connected(&user, is_unmanaged);
                let arbiter = (serial % u64::from(sim.plan.arbiters)) as u16;
                if let Some(arbiter) = self.arbiters.get_mut(usize::from(arbiter)) {
                    arbiter.open(serial, |key| {
                        let mut session = SimSession::new(key, client, slow, user);
                        session.check_idle(sim);
                        session
                    });
                }
            }
            ClusterMemberEvent::OperatorRequest(user) => {
                if let Some(request_id) = self.requests.register(SimRequester::Operator) {
                    let request = EntityEvent::Command(request_id, EntityCommand::Describe);
                    return self.handle(ClusterMemberEvent::Event(user, request), sim, out);
                }
            }
            ClusterMemberEvent::ScriptAction(queue, submission) => {
                if let Some(request_id) = self.requests.register(SimRequester::ScriptWorker(queue)) {
                    let request = EntityEvent::Command(request_id, submission);
                    return self.handle(ClusterMemberEvent::Event(scripts::host_key(), request), sim, out);
                }
            }
            ClusterMemberEvent::RemoteStanza(connection, stanza) => {
                let new = || (InboundQueue::new(connection), None);
                self.incoming.entry(connection).or_insert_with(new).0.push(&self.hosts, stanza);
                return self.dispatch_remote_stanzas(connection, sim, out);
            }
            ClusterMemberEvent::Delivered(connection, number, reply) => {
                if let Some((inbound_queue, _)) = self.incoming.get_mut(&connection) {
                    inbound_queue.on_reply(sim.time().monotonic, number, Some(&reply));
                }
                return self.dispatch_remote_stanzas(connection, sim, out);
            }
            ClusterMemberEvent::Retry(connection) => {
                return self.dispatch_remote_stanzas(connection, sim, out);
            }
            event => {
                let number = arbiter_of(&event, sim);
                if let Some(arbiter) = number.and_then(|number| self.arbiters.get_mut(usize::from(number))) {
                    SimDriver { arbiter, sim, out }.handle(event);
                }
            }
        }
        Ok(())
    }

    /// Sends the stanzas of a connection from the other cluster that are due, and acknowledges those that are handled.
    fn dispatch_remote_stanzas(
        &mut self,
        connection: u64,
        sim: &mut SimContext,
        out: &mut ClusterMemberOutput,
    ) -> Result<(), ProcessExit> {
        let Some((incoming, timer)) = self.incoming.get_mut(&connection) else { return Ok(()) };
        let now = sim.time().monotonic;
        // Senders are throttled for an eighth of the time.
        let dispatches = incoming.dispatch(now, |_, _| !(now / 16).is_multiple_of(8));
        sim.handled(connection, incoming.handled());
        if timer.is_some_and(|at| at <= now) {
            *timer = None;
        }
        if let Some(due) = incoming.next_deadline().filter(|due| timer.is_none_or(|at| *due < at)) {
            *timer = Some(due);
            sim.after(due.saturating_sub(now), ClusterMemberEvent::Retry(connection));
        }
        for dispatch in dispatches {
            let (key, event) = match dispatch {
                InboundDispatch::Relay(key, stanza) => (key, EntityEvent::Relay(stanza)),
                InboundDispatch::Deliver(key, delivery) => {
                    let requester = SimRequester::Peer(connection, delivery.number);
                    let Some(request_id) = self.requests.register(requester) else { continue };
                    (key, EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)))
                }
            };
            self.handle(ClusterMemberEvent::Event(key, event), sim, out)?;
        }
        Ok(())
    }

    /// Handles a message from this arbiter to another member that did not fit on the link.
    pub(crate) fn on_send_failed(
        &mut self,
        from: u16,
        item: ToClusterMember,
        sim: &mut SimContext,
        out: &mut ClusterMemberOutput,
    ) {
        if let Some(arbiter) = self.arbiters.get_mut(usize::from(from)) {
            SimDriver { arbiter, sim, out }.on_send_failed(item);
        }
    }

    /// The active format level.
    pub(crate) fn level(&self) -> FormatLevel {
        self.hosts.level
    }

    /// Activates a format level. Every later event is handled with it.
    pub(crate) fn set_level(&mut self, level: FormatLevel) {
        Arc::make_mut(&mut self.hosts).level = level;
        for arbiter in self.arbiters.iter_mut() {
            arbiter.hosts = Arc::clone(&self.hosts);
        }
    }

    /// The pending requests, which the member's arbiters share.
    pub(crate) fn requests(&self) -> &SimRequests {
        &self.requests
    }

    /// Moves the users and sessions of all arbiters into `memory`.
    pub(crate) fn move_memory_into(&mut self, memory: &mut ClusterMemberMemory) {
        for arbiter in self.arbiters.iter_mut() {
            arbiter.move_memory_into(memory);
        }
    }

    /// The batch in flight to the member's own disk.
    pub(crate) fn batch(&self) -> Option<&WriteBatch> {
        self.batch.as_ref().map(|(_, batch)| batch)
    }

    /// Begins the next batch, if there is one and none is in flight.
    fn commit(&mut self, sim: &mut SimContext) {
        let Some(mut batch) = self.lane.next_batch(0) else { return };
        let mut refused = Vec::new();
        if sim.random.chance(sim.plan.commit_refused)
            && let Some(set) = sim.random.pick(&batch.sets)
        {
            refused.push((set.owner.clone(), CommitError::Conflict));
        }
        reject_orphans(&batch, &mut refused);
        batch.sets.retain(|set| !refused.iter().any(|(owner, _)| *owner == set.owner));
        sim.trace(|| format!("batch {}: {} sets, {refused:?}", batch.number, batch.sets.len()));
        for set in &batch.sets {
            let owner = set.owner.jid();
            let epoch = set.epoch.0;
            sim.trace(|| format!("  {owner} {epoch}.{}: {:?}", set.ticket, set.writes));
        }
        match self.lane_id {
            Some(lane) => sim.send_to_store(ToStore::Commit(lane, batch.clone())),
            None => {
                for (owner, error) in sim.disk.write(batch.clone()) {
                    // A single member can have no earlier writer that conflicts with it.
                    let violation = format!("the store refused a write of {}: {error}", owner.jid());
                    sim.history.violate(violation);
                }
                let fails = sim.random.chance(sim.plan.commit_fails);
                let delay = sim.random.below(sim.plan.commit_time_max + 1);
                sim.after(delay, ClusterMemberEvent::Committed { fails });
            }
        }
        self.batch = Some((refused, batch));
    }

    /// Handles the commit of the batch in flight. The owners in `also` were rejected by the store.
    fn on_committed(
        &mut self,
        also: Vec<(EntityKey, CommitError)>,
        sim: &mut SimContext,
        out: &mut ClusterMemberOutput,
    ) {
        let Some((mut refused, _)) = self.batch.take() else { return };
        refused.extend(also);
        let settled = self.lane.finish_batch(0, &refused);
        self.report(settled, sim, out);
        self.commit(sim);
    }

    fn report(
        &mut self,
        commit_outcome: Vec<CommitOutcome>,
        sim: &mut SimContext,
        out: &mut ClusterMemberOutput,
    ) {
        for CommitOutcome { owner, epoch, ticket, result, .. } in commit_outcome {
            if let Some(arbiter) = self.arbiters.get_mut(usize::from(sim.arbiter_of(&owner))) {
                SimDriver { arbiter, sim, out }.decide().on_committed(&owner, epoch, ticket, result);
            }
        }
    }
}

/// The arbiter that handles an event.
fn arbiter_of(event: &ClusterMemberEvent, sim: &SimContext) -> Option<u16> {
    Some(match event {
        ClusterMemberEvent::Event(key, _)
        | ClusterMemberEvent::Mailbox(key, ..)
        | ClusterMemberEvent::Rows(key, ..)
        | ClusterMemberEvent::Peer(key, ..) => sim.arbiter_of(key),
        ClusterMemberEvent::Offer(_, offer) => sim.arbiter_of(&offer.recipient),
        ClusterMemberEvent::Session(serial, _)
        | ClusterMemberEvent::Wire(serial, _)
        | ClusterMemberEvent::Flushed(serial, _)
        | ClusterMemberEvent::Cut(serial)
        | ClusterMemberEvent::SessionTimer(serial, _) => (serial % u64::from(sim.plan.arbiters)) as u16,
        ClusterMemberEvent::Arbiter(arbiter, _)
        | ClusterMemberEvent::Timer(arbiter, _)
        | ClusterMemberEvent::Broadcasts(arbiter)
        | ClusterMemberEvent::End(arbiter) => *arbiter,
        ClusterMemberEvent::OperatorRequest(_)
        | ClusterMemberEvent::ScriptAction(..)
        | ClusterMemberEvent::RemoteStanza(..)
        | ClusterMemberEvent::Delivered(..)
        | ClusterMemberEvent::Retry(_)
        | ClusterMemberEvent::Set(_)
        | ClusterMemberEvent::Committed { .. }
        | ClusterMemberEvent::Rejected(_) => return None,
    })
}
