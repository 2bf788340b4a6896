//! Messages to and from other members, and messages that could not be sent.

use super::driver::{ArbiterDriver, MetricEvent, RejectReason, ToEntity};
use super::requests::{PendingRequests, Requester};
use super::waiting::{ArbiterBarrier, is_overtaken};
use super::{Arbiter, arbiter_of};
use crate::wire::EventSource;
use bytes::Bytes;
use stentor_engine::{
    ClusterMemberId, CommandReply, EntityEvent, EntityKey, Epoch, FromSession, RequestId, SessionKey, Slot,
    ToSession,
};
use stentor_xmpp::{StreamCondition, StreamError};

/// A message for another member.
#[derive(Debug)]
pub enum ToClusterMember {
    /// An event for an entity that the receiver owns.
    Event {
        /// The sender.
        source: EventSource,
        /// The target entity.
        key: EntityKey,
        /// The epoch in which, as far as the sender knows, the receiver owns the entity's slot.
        epoch: Epoch,
        /// The event to deliver.
        event: EntityEvent,
    },
    /// A message for a session of that member.
    Session {
        /// The sending user. `None` in messages from other members, where it is not needed.
        owner: Option<EntityKey>,
        /// The user's slot, and the epoch in which it was loaded.
        source: (Slot, Epoch),
        /// The target session.
        session: SessionKey,
        /// The message to deliver.
        message: ToSession,
    },
    /// An entity's reply to a request of that member.
    Reply(RequestId, CommandReply),
    /// A request to the member itself.
    Request(RequestId, Bytes),
    /// The response to a request that was addressed to the member itself. Empty if it has none.
    Response(RequestId, Bytes),
    /// An event that is returned, because the receiver does not own its target in that epoch. Its sender routes it
    /// again, by a newer table.
    Returned {
        /// The version of the receiver's table.
        version: u64,
        /// The event's target.
        key: EntityKey,
        /// The returned event.
        event: EntityEvent,
    },
}

impl ToClusterMember {
    /// The number of the receiver's arbiter that handles this message. `arbiters` is how many there are.
    fn arbiter(&self, arbiters: u16) -> u16 {
        match self {
            Self::Event { key, .. } | Self::Returned { key, .. } => arbiter_of(key.slot(), arbiters),
            Self::Session { session, .. } => session.arbiter,
            Self::Reply(..) | Self::Request(..) | Self::Response(..) => 0,
        }
    }
}

/// Distributes messages of another member among this member's arbiters.
pub fn group_by_arbiter<A: Requester>(
    arbiters: u16,
    requests: &PendingRequests<A>,
    items: Vec<ToClusterMember>,
) -> Vec<Vec<ToClusterMember>> {
    let mut sorted: Vec<Vec<ToClusterMember>> = (0..arbiters).map(|_| Vec::new()).collect();
    for item in items {
        if let ToClusterMember::Returned { event: EntityEvent::Command(request_id, _), .. } = &item {
            // Record first that the request is back here. Otherwise it would fail if the other member is lost next.
            requests.set_responder(*request_id, None);
        }
        if let Some(items) = sorted.get_mut(usize::from(item.arbiter(arbiters))) {
            items.push(item);
        }
    }
    sorted
}

impl<D: ArbiterDriver> Arbiter<'_, D> {
    /// Handles a message that did not fit on a link, so that its sender learns of the loss.
    pub fn on_send_failed(&mut self, item: ToClusterMember) {
        match item {
            ToClusterMember::Event { key, event, .. } | ToClusterMember::Returned { key, event, .. } => {
                self.reject(RejectReason::Member, &key, event);
            }
            // The session has missed a message, so it must end before it gets another. Its client then resumes. The
            // message that ends it is always accepted, unless its member was removed.
            ToClusterMember::Session { source, owner: Some(owner), session, message } => {
                if !matches!(message, ToSession::End(_)) {
                    let error = StreamError::new(StreamCondition::ResourceConstraint);
                    self.send_to_session(&owner, source.1, session, ToSession::End(error));
                }
                self.dispatch(
                    EventSource::Member,
                    owner,
                    EntityEvent::Session(session, FromSession::Aborted),
                );
            }
            ToClusterMember::Request(request_id, _) => self.on_member_response(request_id, None),
            ToClusterMember::Session { owner: None, .. }
            | ToClusterMember::Reply(..)
            | ToClusterMember::Response(..) => {}
        }
    }

    /// Handles messages from another member, whose table was not newer than this arbiter's.
    pub(super) fn handle_member_messages(&mut self, member: ClusterMemberId, items: Vec<ToClusterMember>) {
        self.driver.record_metric(MetricEvent::FromMembers(items.len()));
        for item in items {
            match item {
                ToClusterMember::Event { source: EventSource::Entity(slot, epoch), .. }
                | ToClusterMember::Session { source: (slot, epoch), .. }
                    if self.driver.state().slots.is_stale(slot, epoch) =>
                {
                    self.driver.record_metric(MetricEvent::Stale(Some(member)));
                }
                ToClusterMember::Event { source, key, epoch, event } => {
                    if self.driver.state().slots.is_current(&key, epoch) {
                        if let Some(event) = self.register_remote_request(member, event) {
                            self.dispatch(source, key, event);
                        }
                    } else {
                        self.driver.record_metric(MetricEvent::Returned);
                        let version = self.driver.state().slots.table().version();
                        self.driver.send_to_member(member, ToClusterMember::Returned { version, key, event });
                    }
                }
                ToClusterMember::Session { source, session, message, .. } => {
                    self.send_to_local_session(source, session, message);
                }
                ToClusterMember::Reply(request_id, reply) => self.deliver_reply(request_id, reply),
                ToClusterMember::Request(request_id, request) => {
                    self.driver.handle_member_request(member, request_id, request)
                }
                ToClusterMember::Response(request_id, response) => {
                    self.on_member_response(request_id, Some(response))
                }
                ToClusterMember::Returned { key, event, .. } if is_overtaken(&event) => {
                    self.driver.record_metric(MetricEvent::Overtaken);
                    self.decline(&key, event);
                }
                ToClusterMember::Returned { version, key, event } => {
                    self.dispatch_versioned(version, EventSource::Member, key, event);
                }
            }
        }
    }

    /// Assigns a local id to a request of another member. If too many requests are pending, the request fails and is
    /// not executed: its reply could not be delivered, and the other member would retry.
    fn register_remote_request(
        &mut self,
        member: ClusterMemberId,
        event: EntityEvent,
    ) -> Option<EntityEvent> {
        let EntityEvent::Command(request_id, command) = event else { return Some(event) };
        let local_id = self.driver.requests().register_remote(member, request_id);
        if local_id.is_none() {
            self.driver.send_to_member(member, ToClusterMember::Reply(request_id, CommandReply::Failed));
        }
        local_id.map(|local_id| EntityEvent::Command(local_id, command))
    }

    /// A member was removed, and its sessions with it. Their events are dropped, and entities detach them.
    pub(super) fn on_member_removed(&mut self, member: ClusterMemberId, barrier: &ArbiterBarrier) {
        let state = self.driver.state();
        let given = state.slots.on_member_removed(member);
        state.returned.on_member_removed(member);
        self.driver.notify_entities(|key| {
            Some(ToEntity::Event(EntityEvent::MemberLost {
                member,
                was_previous_owner: given.contains(&key.slot()),
            }))
        });
        if barrier.is_last() {
            self.driver.requests().on_member_removed(member);
        }
        // The messages that the member had not accepted were returned before this.
        self.driver.state().attaching.on_member_removed(member);
        self.notify_attached();
    }
}
