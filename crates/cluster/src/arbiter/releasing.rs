//! Sends the effects of entities, and delivers replies to their requesters.

use super::driver::{ArbiterDriver, ArbiterTimer, MetricEvent};
use super::requests::RequestOrigin;
use super::{Arbiter, ToClusterMember};
use crate::wire::EventSource;
use bytes::Bytes;
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityKey, Epoch, OutgoingEffect, RequestId, ShellOutput,
};

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Carries out the outputs of an entity's shell, in order.
    pub fn execute(&mut self, owner: &EntityKey, epoch: Epoch, outputs: Vec<ShellOutput>) {
        for output in outputs {
            match output {
                ShellOutput::Write(set) => {
                    let offer = set
                        .offer_made()
                        .filter(|offer| self.epoch_for_offer(&offer.recipient, 0).is_some())
                        .cloned();
                    self.driver.write(set, offer);
                }
                ShellOutput::Load(queries) => self.driver.query_store(owner, epoch, queries, None),
                ShellOutput::Timer(after, token) => {
                    self.driver.set_timer(after, ArbiterTimer::Entity(owner.clone(), epoch, token));
                }
                ShellOutput::Send(sent)
                    if self.driver.state().stalled.is_empty() && self.driver.may_release() =>
                {
                    self.release(owner, epoch, sent);
                }
                ShellOutput::Send(sent) => {
                    self.driver.record_metric(MetricEvent::Withheld);
                    self.driver.state().stalled.push(owner.clone(), epoch, sent);
                }
            }
        }
    }

    /// The epoch of an entity of this member, unless an offer to it could overtake an event that waits here. `version`
    /// is that of the table by which the offer was sent.
    pub fn epoch_for_offer(&mut self, key: &EntityKey, version: u64) -> Option<Epoch> {
        let state = self.driver.state();
        if !state.stalled.is_empty() || version > state.table().version() {
            return None;
        }
        state.slots.open_epoch(key.slot())
    }

    /// The lease is valid again. Sends the effects that have waited, except for those of slots that have moved.
    pub(super) fn resume_releasing(&mut self) {
        while self.driver.may_release()
            && let Some((owner, epoch, sent)) = self.driver.state().stalled.pop()
        {
            self.driver.record_metric(MetricEvent::Released);
            self.release(&owner, epoch, sent);
        }
        self.report_quiesced();
    }

    fn release(&mut self, owner: &EntityKey, epoch: Epoch, effect: OutgoingEffect) {
        if self.driver.state().broadcasts.must_queue(owner, &effect) {
            self.enqueue(owner, epoch, effect);
        } else {
            self.send_now(owner, epoch, effect);
        }
    }

    pub(super) fn send_now(&mut self, owner: &EntityKey, epoch: Epoch, effect: OutgoingEffect) {
        let slot = owner.slot();
        if self.driver.state().slots.is_stale(slot, epoch) {
            // The slot has moved, and this effect comes from the entity's old mailbox.
            return;
        }
        self.driver.on_effect_sent(owner, epoch, &effect);
        match effect {
            OutgoingEffect::Event(key, event) => self.dispatch(EventSource::Entity(slot, epoch), key, event),
            OutgoingEffect::Broadcast(_) => self.enqueue(owner, epoch, effect),
            OutgoingEffect::Session(session, message) => self.send_to_session(owner, epoch, session, message),
            OutgoingEffect::Reply(request_id, reply) => self.deliver_reply(request_id, reply),
            OutgoingEffect::Query(token, queries) => {
                self.driver.query_store(owner, epoch, queries, Some(token))
            }
            OutgoingEffect::Peer(command) => self.driver.send_peer_command(owner, epoch, command),
            OutgoingEffect::DeriveKeys(token, password) => {
                self.driver.derive_keys(owner, epoch, token, password)
            }
            OutgoingEffect::Call(request) => self.driver.record_metric(MetricEvent::ServerCall(request)),
            OutgoingEffect::Unreadable(value) => {
                self.driver.record_metric(MetricEvent::Unreadable(owner.clone(), value))
            }
            OutgoingEffect::LimitReached(text) => {
                self.driver.record_metric(MetricEvent::LimitReached(owner.clone(), text))
            }
            OutgoingEffect::AbuseReport(report) => self.driver.record_metric(MetricEvent::Reported(report)),
        }
    }

    /// Delivers an entity's reply to the requester, in this process or at another member.
    pub(super) fn deliver_reply(&mut self, request_id: RequestId, reply: CommandReply) {
        match self.driver.requests().take(request_id) {
            Some(RequestOrigin::Local(requester)) => self.driver.reply(requester, reply),
            Some(RequestOrigin::Member(member, request_id)) => {
                self.driver.send_to_member(member, ToClusterMember::Reply(request_id, reply))
            }
            None => {}
        }
    }

    /// Sends a request that is addressed to another member itself. If too many requests are pending, `requester` is
    /// dropped.
    pub fn send_member_request(&mut self, member: ClusterMemberId, requester: D::Requester, request: Bytes) {
        if let Some(request_id) = self.driver.requests().register(requester) {
            self.driver.requests().set_responder(request_id, Some(member));
            self.driver.send_to_member(member, ToClusterMember::Request(request_id, request));
        }
    }

    /// Handles another member's response. It is `None` if the request could not be sent.
    pub(super) fn on_member_response(&mut self, request_id: RequestId, response: Option<Bytes>) {
        if let (Some(RequestOrigin::Local(requester)), Some(response)) =
            (self.driver.requests().take(request_id), response)
        {
            self.driver.deliver_member_response(requester, response);
        }
    }
}
