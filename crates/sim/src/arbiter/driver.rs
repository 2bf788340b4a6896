//! Carries out the decisions of `stentor_cluster::arbiter` in the simulator, with its event queue.

use super::SimDriver;
use crate::client::{account, room};
use crate::context::{ClusterMemberEvent, SimContext, ToStore};
use crate::listeners::groups_key;
use crate::member::ClusterMemberEnvelope;
use crate::member_event::SimStoreQuery;
use crate::queue::SimEndpoint;
use crate::remote_cluster::{RemoteDomainRef, ToWire};
use crate::scripts::host_key;
use crate::session::SimSession;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use stentor_cluster::arbiter::{
    ArbiterDriver, ArbiterReport, ArbiterState, ArbiterTimer, MailboxResult, MetricEvent, PendingRequests,
    Requester, ToArbiter, ToClusterMember, ToEntity,
};
use stentor_engine::{
    ClusterMemberId, CommandReply, CommitOffer, EntityCommand, EntityEvent, EntityKey, Epoch, OutgoingEffect,
    Password, PeerCommand, RequestId, SessionKey, Slot, StoreQuery, SupervisorMessage, ToSession, WriteSet,
};
use stentor_xmpp::{Jid, Stanza};

/// The pending requests of one member.
pub(crate) type SimRequests = PendingRequests<SimRequester>;

/// A requester that waits for a response without a timeout.
#[derive(Debug)]
pub(crate) enum SimRequester {
    /// An operator who has requested information about a user.
    Operator,
    /// The other cluster, which has sent the stanza with this number on a connection.
    Peer(u64, u64),
    /// The worker that executes the scripts' actions in the queue with this number.
    ScriptWorker(u16),
}

impl Requester for SimRequester {
    fn is_closed(&self) -> bool {
        false
    }
}

impl SimDriver<'_> {
    fn endpoint(&self) -> SimEndpoint {
        SimEndpoint::Arbiter(self.arbiter.state.number())
    }
}

impl ArbiterDriver for SimDriver<'_> {
    type Requester = SimRequester;

    const BROADCAST_BATCH_SIZE: usize = 1;

    fn state(&mut self) -> &mut ArbiterState {
        &mut self.arbiter.state
    }

    fn now(&self) -> u64 {
        self.sim.time().monotonic
    }

    fn may_release(&self) -> bool {
        self.sim.may_release
    }

    fn entity_of(&self, address: &Jid) -> Option<EntityKey> {
        self.arbiter.hosts.entity_of(address)
    }

    fn requests(&self) -> &SimRequests {
        &self.arbiter.requests
    }

    fn try_deliver(&mut self, key: &EntityKey, epoch: Epoch, event: EntityEvent) -> MailboxResult {
        let Some(actor) = self.arbiter.entities.get(key).filter(|actor| actor.supervisor.epoch() == epoch)
        else {
            return MailboxResult::NotLoaded(event);
        };
        if matches!(event, EntityEvent::Forward(_)) && self.sim.random.chance(self.sim.plan.forward_refused) {
            // Simulates a full gate. The sender's outbox sends the message again.
            self.sim.coverage.refused_forwards += 1;
            return MailboxResult::Accepted;
        }
        self.sim.trace(|| format!("to {} in {epoch:?}: {}", key.jid(), describe(&event)));
        match actor.supervisor.gate().admit(event.is_gated()) {
            Ok(is_counted) => {
                actor.post(key, SupervisorMessage::Event(event, is_counted), self.sim);
                MailboxResult::Accepted
            }
            Err(reason) => MailboxResult::Rejected(reason, event),
        }
    }

    fn post(&mut self, key: &EntityKey, epoch: Epoch, message: SupervisorMessage) {
        if let Some(actor) = self.arbiter.entities.get(key).filter(|actor| actor.supervisor.epoch() == epoch)
        {
            actor.post(key, message, self.sim);
        }
    }

    fn load(&mut self, key: &EntityKey, epoch: Epoch) {
        self.spawn(key, epoch);
    }

    fn notify_entities(&mut self, mut notify: impl FnMut(&EntityKey) -> Option<ToEntity>) {
        for (key, actor) in &self.arbiter.entities {
            let message = match notify(key) {
                Some(ToEntity::Event(event)) => {
                    SupervisorMessage::Event(event, actor.supervisor.gate().enter().is_ok())
                }
                Some(ToEntity::Retire) => SupervisorMessage::Retire,
                None => continue,
            };
            actor.post(key, message, self.sim);
        }
    }

    fn drop_entities(&mut self, slots: &BTreeSet<Slot>) {
        self.arbiter.entities.retain(|key, _| !slots.contains(&key.slot()));
    }

    fn sessions_in(&self, is_selected: impl Fn(Slot) -> bool) -> BTreeSet<u64> {
        let is_concerned = |session: &SimSession| !session.is_over() && is_selected(session.slot());
        let sessions = self.arbiter.sessions.iter().filter(|(_, session)| is_concerned(session));
        sessions.map(|(serial, _)| *serial).collect()
    }

    fn send_to_session(&mut self, serial: u64, message: ToSession) {
        self.sim.send(
            self.endpoint(),
            SimEndpoint::Session(serial),
            ClusterMemberEvent::Session(serial, message),
        );
    }

    fn abort_session(&mut self, serial: u64) {
        self.sim.coverage.unreachable += 1;
        self.sim.send(self.endpoint(), SimEndpoint::Session(serial), ClusterMemberEvent::Cut(serial));
    }

    fn next_session_key(&mut self) -> SessionKey {
        self.arbiter.actors += 1;
        // The sessions of clients get their numbers from the other end of the range.
        self.arbiter.session_key(u64::MAX - self.arbiter.actors)
    }

    fn send_to_arbiter(&mut self, arbiter: u16, message: ToArbiter) {
        self.sim.send(
            self.endpoint(),
            SimEndpoint::Arbiter(arbiter),
            ClusterMemberEvent::Arbiter(arbiter, message),
        );
    }

    fn send_to_member(&mut self, member: ClusterMemberId, message: ToClusterMember) {
        let state = &self.arbiter.state;
        let from = state.number();
        let table = state.table().version();
        self.out.envelopes.push(ClusterMemberEnvelope { from, table, to: member, message });
    }

    /// Nothing to do: everything that an arbiter sends is in the queue at once.
    fn flush_to_arbiter(&mut self, _: u16) {}

    fn flush(&mut self) {}

    fn report(&mut self, report: ArbiterReport) {
        self.out.reports.push(report);
    }

    fn write(&mut self, mut set: WriteSet, offer: Option<Arc<CommitOffer>>) {
        self.arbiter.hosts.injected_bugs.corrupt_writes(&mut set);
        self.sim.check_level(&set.owner, set.epoch, self.arbiter.hosts.level);
        // All arbiters write into one queue.
        self.sim.send(SimEndpoint::Process, SimEndpoint::Store, ClusterMemberEvent::Set(set));
        if let Some(offer) = offer {
            let to = SimEndpoint::Arbiter(self.sim.arbiter_of(&offer.recipient));
            self.sim.send(
                self.endpoint(),
                to,
                ClusterMemberEvent::Offer(self.arbiter.state.table().version(), offer),
            );
        }
    }

    fn query_store(&mut self, owner: &EntityKey, epoch: Epoch, queries: Vec<StoreQuery>, token: Option<u64>) {
        self.sim.send_to_store(ToStore::Read(SimStoreQuery { key: owner.clone(), epoch, token, queries }));
    }

    fn set_timer(&mut self, milliseconds: u64, timer: ArbiterTimer) {
        self.sim.after(milliseconds, ClusterMemberEvent::Timer(self.arbiter.state.number(), timer));
    }

    fn schedule_broadcasts(&mut self) {
        self.sim.after(1, ClusterMemberEvent::Broadcasts(self.arbiter.state.number()));
    }

    /// Receivers are behind for an eighth of the time.
    fn is_broadcast_paused(&self, _: &Stanza) -> bool {
        (self.now() / 16).is_multiple_of(8)
    }

    /// Not used: no user of the simulator changes a password.
    fn derive_keys(&mut self, _: &EntityKey, _: Epoch, _: u64, _: Password) {}

    fn send_peer_command(&mut self, owner: &EntityKey, epoch: Epoch, command: PeerCommand) {
        let home = RemoteDomainRef { process_id: self.sim.current_process, key: owner.clone(), epoch };
        self.sim.send_to_wire(ToWire::Command(home, command));
    }

    fn reply(&mut self, requester: SimRequester, reply: CommandReply) {
        if let SimRequester::Peer(connection, number) = requester {
            self.sim.after(0, ClusterMemberEvent::Delivered(connection, number, reply));
            return;
        }
        if let SimRequester::ScriptWorker(queue) = requester {
            self.sim.on_script_action_reply(queue, &reply);
            return;
        }
        self.sim.coverage.operator_responses += 1;
        if !matches!(reply, CommandReply::Account { .. } | CommandReply::Failed) {
            self.sim.history.violate(format!("asked about a user, and was told {reply:?}"));
        }
    }

    fn deliver_member_response(&mut self, _: SimRequester, _: Bytes) {}

    /// Not used: members of the simulator send no requests to each other.
    fn handle_member_request(&mut self, _: ClusterMemberId, _: RequestId, _: Bytes) {}

    /// The server loads only entities that have work to do. The simulator loads all of them.
    fn preload(&mut self, slots: BTreeSet<Slot>) {
        let users = (0..self.sim.plan.accounts).map(|number| EntityKey::User(account(number)));
        // A simulation with a crowd has no accounts to check here, and no room.
        let all = users.chain((self.sim.plan.accounts > 0).then(|| EntityKey::Room(room())));
        let all = all.chain(self.sim.nodes_to_preload());
        let all = all.chain(self.sim.listeners.is_some().then(groups_key));
        let all = all.chain(self.sim.scripts.is_some().then(host_key));
        let concerned: Vec<EntityKey> = all.filter(|key| slots.contains(&key.slot())).collect();
        for user in concerned {
            let flush = EntityEvent::Command(RequestId(0), EntityCommand::Flush);
            self.decide().dispatch(stentor_cluster::wire::EventSource::Member, user, flush);
        }
    }

    fn record_metric(&mut self, event: MetricEvent) {
        let coverage = &mut self.sim.coverage;
        match event {
            MetricEvent::Rejected(_) => coverage.refused_events += 1,
            MetricEvent::Held => coverage.held += 1,
            MetricEvent::Stale(_) => coverage.stale += 1,
            MetricEvent::Returned => coverage.returned += 1,
            MetricEvent::Overtaken => coverage.overtaken += 1,
            MetricEvent::Withheld => coverage.stalled += 1,
            MetricEvent::StreamMoved => coverage.streams_moved += 1,
            MetricEvent::StreamInterrupted => coverage.streams_cut += 1,
            MetricEvent::Unreadable(owner, value) => {
                panic!("{owner:?} cannot read what it stored: {value:?}")
            }
            MetricEvent::ServerCall(request) => self.sim.serve_script(&request),
            MetricEvent::FromMembers(_)
            | MetricEvent::Released
            | MetricEvent::Reported(_)
            | MetricEvent::LimitReached(..) => {}
        }
    }

    fn on_effect_sent(&mut self, owner: &EntityKey, epoch: Epoch, effect: &OutgoingEffect) {
        let sim: &mut SimContext = self.sim;
        sim.check_release(owner, self.arbiter.state.me(), epoch);
        if let OutgoingEffect::Session(session, ToSession::Attached { inbound, .. }) = effect {
            sim.presence.on_replay(*session, *inbound);
        }
        if let OutgoingEffect::Session(session, ToSession::Bound { jid, .. }) = effect
            && let Some(listeners) = &mut sim.listeners
        {
            listeners.push.record_bound(jid, session.serial);
        }
        if let OutgoingEffect::Event(key, event) = effect {
            sim.trace(|| format!("{} -> {}: {event:?}", owner.jid(), key.jid()));
            sim.history.on_effect_sent(key, event, &mut sim.coverage);
            sim.check_level(owner, epoch, self.arbiter.hosts.level);
            if let EntityEvent::Relay(stanza) = event {
                sim.record_notification(stanza);
                sim.record_last_item(stanza);
                sim.history.record_transient_error(stanza, sim.queue.now());
            }
        }
    }
}

/// The event in a short form for traces.
fn describe(event: &EntityEvent) -> String {
    let mut text = format!("{event:?}");
    text.truncate(text.floor_char_boundary(120));
    text
}
