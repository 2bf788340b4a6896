//! Executes the decisions of `stentor_cluster::arbiter` in the server: with actors, their mailboxes and gates, and
//! the threads of the store.

use crate::entities::EntityHandle;
use crate::entity_actor::EntityActor;
use crate::local::{LocalArbiter, SessionMessage, now, post};
use crate::metrics::RuntimeCounter;
use crate::requester::{ResponseSender, RuntimeRequests};
use crate::router::{RouterBatch, RouterMessage};
use crate::timers::TimerTarget;
use crate::{injected_bugs, preload};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use stentor_cluster::arbiter::{
    self, ArbiterDriver, ArbiterReport, ArbiterState, MailboxResult, MetricEvent, ToArbiter, ToClusterMember,
    ToEntity,
};
use stentor_engine::limits::ENTITY_EVENTS_MAX;
use stentor_engine::{
    AbuseReport, ClusterMemberId, CommandReply, CommitOffer, DecodeError, EntityCommand, EntityEvent,
    EntityKey, Epoch, ForwardedStanza, FromSession, MailboxGate, Password, PeerCommand, RequestId,
    SessionKey, Slot, StoreQuery, SupervisorMessage, ToSession, UnreadableValue, WriteSet,
};
use stentor_entity_core::delivery::audience;
use stentor_xmpp::{Jid, Stanza};

impl LocalArbiter {
    fn count_event(&self, event: &EntityEvent) {
        let bytes = match event {
            EntityEvent::Forward(forward) => forward.stanza.size(),
            EntityEvent::Relay(stanza) | EntityEvent::Command(_, EntityCommand::Request(stanza)) => {
                stanza.size()
            }
            EntityEvent::Confirm(_) | EntityEvent::Command(..) => 0,
            _ => return,
        };
        self.increment(RuntimeCounter::EntityEvents, 1);
        self.increment(RuntimeCounter::EntityEventBytes, bytes as u64);
    }
}

impl ArbiterDriver for LocalArbiter {
    type Requester = ResponseSender;

    fn state(&mut self) -> &mut ArbiterState {
        &mut self.state
    }

    fn now(&self) -> u64 {
        now().monotonic
    }

    fn may_release(&self) -> bool {
        self.shared.may_release()
    }

    fn entity_of(&self, address: &Jid) -> Option<EntityKey> {
        self.shared.hosts().entity_of(address)
    }

    fn requests(&self) -> &RuntimeRequests {
        &self.shared.requests
    }

    fn try_deliver(&mut self, key: &EntityKey, epoch: Epoch, event: EntityEvent) -> MailboxResult {
        // By reference, because a copy of an address costs two allocations.
        let handle = self.entities.get(key);
        let Some(handle) = handle.filter(|handle| handle.epoch == epoch && handle.is_running()) else {
            return MailboxResult::NotLoaded(event);
        };
        let Some(event) = injected_bugs::corrupt_event(event) else { return MailboxResult::Accepted };
        self.count_event(&event);
        let delivery = match (key, &event) {
            (EntityKey::User(_), EntityEvent::Relay(stanza)) if audience::is_delivery(stanza) => Some(stanza),
            _ => None,
        };
        // A refusal would end the stream of a user to whom many others write. A session is limited by its window, and
        // by the backlog.
        let is_of_client = matches!((key, &event), (EntityKey::User(_), EntityEvent::Session(..)));
        // Nobody repeats a refused delivery, and an arbiter that has waited for the CPU finds thousands for one account.
        // They are limited by pacing, and by the backlog.
        let is_refusable = event.is_gated() && !is_of_client && delivery.is_none();
        let is_counted = match handle.gate.admit(is_refusable) {
            Ok(is_counted) => is_counted,
            Err(why) => return MailboxResult::Rejected(why, event),
        };
        let audience = delivery.and_then(|stanza| self.pacer.queue.audience_to_wait_for(stanza));
        if let EntityEvent::Relay(stanza) | EntityEvent::Forward(ForwardedStanza { stanza, .. }) = &event {
            self.pacer.record_stanza(stanza);
        }
        // Deliveries cause these. If they took further ones along, a flood would keep itself going.
        let is_receipt = matches!(
            event,
            EntityEvent::Session(_, FromSession::Acknowledged { .. } | FromSession::Flushed { .. })
        );
        let message = SupervisorMessage::Event(event, is_counted);
        match audience {
            Some(audience) => {
                self.pacer.queue.push(audience, handle, message);
                self.pacer.start();
            }
            None if is_receipt => handle.post_ahead(message),
            None => handle.post(message),
        }
        MailboxResult::Accepted
    }

    fn post(&mut self, key: &EntityKey, epoch: Epoch, message: SupervisorMessage) {
        if let Some(handle) = self.entities.get(key).filter(|handle| handle.epoch == epoch) {
            handle.post(message);
        }
    }

    fn load(&mut self, key: &EntityKey, epoch: Epoch) {
        let gate = Arc::new(MailboxGate::new(ENTITY_EVENTS_MAX));
        let address = EntityActor::spawn(key.clone(), epoch, Arc::clone(&self.shared), Arc::clone(&gate));
        self.entities.insert(key.clone(), EntityHandle::new(address, gate, epoch));
    }

    fn notify_entities(&mut self, mut notification_for: impl FnMut(&EntityKey) -> Option<ToEntity>) {
        for (key, handle) in self.entities.iter() {
            match notification_for(key) {
                Some(ToEntity::Event(event)) => {
                    handle.post(SupervisorMessage::Event(event, handle.gate.enter().is_ok()));
                }
                Some(ToEntity::Retire) => handle.post(SupervisorMessage::Retire),
                None => {}
            }
        }
    }

    fn drop_entities(&mut self, slots: &BTreeSet<Slot>) {
        self.entities.retain(|key, handle| {
            let is_lost = slots.contains(&key.slot());
            if is_lost {
                handle.drop_entity();
            }
            !is_lost
        });
    }

    fn sessions_in(&self, is_selected: impl Fn(Slot) -> bool) -> BTreeSet<u64> {
        let sessions = self.sessions.iter().filter(|(_, (_, user))| user.is_some_and(&is_selected));
        sessions.map(|(serial, _)| *serial).collect()
    }

    fn send_to_session(&mut self, serial: u64, message: ToSession) {
        injected_bugs::send_to_session(serial, message, |serial, message| {
            if let Some((recipient, _)) = self.sessions.get(&serial) {
                post(recipient, SessionMessage::User(message));
            }
        });
    }

    fn abort_session(&mut self, serial: u64) {
        if let Some((recipient, _)) = self.sessions.get(&serial) {
            post(recipient, SessionMessage::Lost);
        }
    }

    fn next_session_key(&mut self) -> SessionKey {
        self.serial += 1;
        SessionKey { member: self.shared.member, arbiter: self.state.number(), serial: self.serial }
    }

    fn send_to_arbiter(&mut self, arbiter: u16, message: ToArbiter) {
        if let Some(queue) = self.outgoing.get_mut(usize::from(arbiter)) {
            queue.push(RouterMessage::Arbiter(message));
        }
    }

    fn send_to_member(&mut self, member: ClusterMemberId, message: ToClusterMember) {
        self.increment(RuntimeCounter::SentToMembers, 1);
        self.outgoing_members.entry(member).or_default().push(message);
    }

    fn flush_to_arbiter(&mut self, arbiter: u16) {
        let index = usize::from(arbiter);
        if let Some((router, queue)) = self.shared.routers.get(index).zip(self.outgoing.get_mut(index)) {
            router.send(RouterBatch(std::mem::take(queue)));
        }
    }

    fn flush(&mut self) {
        self.send_outgoing();
    }

    fn report(&mut self, report: ArbiterReport) {
        self.shared.report(report);
    }

    fn write(&mut self, mut set: WriteSet, offer: Option<Arc<CommitOffer>>) {
        injected_bugs::corrupt_writes(&mut set);
        self.commit(set, offer);
    }

    fn query_store(&mut self, owner: &EntityKey, epoch: Epoch, queries: Vec<StoreQuery>, token: Option<u64>) {
        self.query(owner, epoch, queries, token);
    }

    fn set_timer(&mut self, milliseconds: u64, timer: arbiter::ArbiterTimer) {
        self.timers.insert(Duration::from_millis(milliseconds), TimerTarget::Arbiter(timer));
    }

    fn schedule_broadcasts(&mut self) {
        self.pacer.start();
    }

    fn is_broadcast_paused(&self, stanza: &Stanza) -> bool {
        self.shared.congestion.is_paused(stanza)
    }

    fn derive_keys(&mut self, owner: &EntityKey, epoch: Epoch, token: u64, password: Password) {
        let shared = Arc::clone(&self.shared);
        let owner = owner.clone();
        let arbiter = self.state.number();
        tokio::task::spawn_local(async move {
            let keys = match shared.check_password_length(&password.0, crate::PasswordOrigin::App) {
                Ok(()) => shared
                    .derive(password.0)
                    .await
                    .ok_or_else(|| "The password cannot be used. Choose a different one.".into()),
                Err(why) => Err(format!("Too short: {why}.").into()),
            };
            shared.post(arbiter, RouterMessage::Own(owner, epoch, EntityEvent::KeysDerived(token, keys)));
        });
    }

    fn send_peer_command(&mut self, owner: &EntityKey, epoch: Epoch, command: PeerCommand) {
        if let Some(extra) = injected_bugs::extra_command(&command) {
            self.shared.send_peer_command(owner, epoch, extra);
        }
        self.shared.send_peer_command(owner, epoch, command);
    }

    fn reply(&mut self, requester: ResponseSender, reply: CommandReply) {
        if let ResponseSender::Entity(requester) = requester {
            let _ = requester.send(reply);
        }
    }

    fn deliver_member_response(&mut self, requester: ResponseSender, response: Bytes) {
        if let ResponseSender::Member(requester) = requester {
            let _ = requester.send(response);
        }
    }

    fn handle_member_request(&mut self, member: ClusterMemberId, request_id: RequestId, request: Bytes) {
        self.respond_to_member(member, request_id, request);
    }

    fn preload(&mut self, slots: BTreeSet<Slot>) {
        preload::preload(&self.shared, slots);
    }

    fn record_metric(&mut self, event: MetricEvent) {
        match event {
            MetricEvent::Rejected(why) => {
                self.increment(RuntimeCounter::Refused, 1);
                if let Some(suppressed) = self.rejections.check(Instant::now()) {
                    tracing::warn!(
                        %why, unsaid = suppressed,
                        "refused an event for an entity; if this continues, check the server's load with \
                         `stentor overview`"
                    );
                }
            }
            MetricEvent::FromMembers(items) => self.increment(RuntimeCounter::TakenFromMembers, items as u64),
            MetricEvent::Stale(Some(member)) => {
                self.increment(RuntimeCounter::Stale, 1);
                tracing::debug!(member = member.0, "dropped a stale event from a slot's previous owner");
            }
            MetricEvent::ServerCall(request) => self.shared.call_handler.handle(request),
            MetricEvent::Withheld => self.increment(RuntimeCounter::Withheld, 1),
            MetricEvent::Released => self.increment(RuntimeCounter::Released, 1),
            MetricEvent::Reported(AbuseReport { reporter, reported, reason, messages }) => {
                self.increment(RuntimeCounter::from_report(reason), 1);
                tracing::info!(%reporter, %reported, ?reason, messages, "a user blocked and reported an address");
            }
            MetricEvent::LimitReached(owner, limit) => {
                self.increment(RuntimeCounter::LimitsReached, 1);
                if let Some(suppressed) = self.limits_reached.check(Instant::now()) {
                    tracing::warn!(
                        owner = %owner.jid(), limit, unsaid = suppressed,
                        "a limit was reached; look up the limit field in docs/limits.md"
                    );
                }
            }
            MetricEvent::Unreadable(
                owner,
                UnreadableValue { location, error: DecodeError::NewerVersion },
            ) => {
                self.increment(RuntimeCounter::NewerValues, 1);
                tracing::error!(owner = %owner.jid(), place = location, "refused to read data written by a newer \
                     version of stentor; upgrade this server");
            }
            MetricEvent::Unreadable(owner, UnreadableValue { location, error: DecodeError::Corrupt }) => {
                self.increment(RuntimeCounter::DamagedValues, 1);
                tracing::error!(
                    owner = %owner.jid(), place = location,
                    "stored data is damaged; it is kept, and not used. Run `stentor store check`, and \
                     restore a backup to recover it"
                );
            }
            MetricEvent::Held
            | MetricEvent::Stale(None)
            | MetricEvent::Returned
            | MetricEvent::Overtaken
            | MetricEvent::StreamMoved
            | MetricEvent::StreamInterrupted => {}
        }
    }
}
