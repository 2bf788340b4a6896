//! In-order processing of a client's stanzas (RFC 6120 10.1). `docs/decisions/0050-stanza-order.md` gives the reasons.
//!
//! A request is *in flight* until its response is sent to the client. A later stanza that
//! [depends](stentor_entity_core::footprint) on it is [parked](parked_input). All other stanzas pass, so independent
//! requests still run concurrently.
//!
//! Presence has no response. If a stanza depends on it, the account pings the recipient, and waits for that response.
//! Presence that starts the delivery of offline messages is in flight until all are sent, or the client is behind.
//! A leave, or another change in a room, also waits for the client's [unconfirmed messages](room_messages) there.
//!
//! After a timeout, nothing waits for that recipient until it responds again, or another timeout period has passed.

mod parked_input;
mod room_messages;

use super::User;
use super::sessions::DeliveryMode;
use super::timer::UserTimer;
use crate::user::Resource;
pub(crate) use parked_input::is_transient;
use parked_input::{PARKED_LIMITS, ParkedInput, StreamWait};
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::footprint::{Access, Footprint, Scope};
use stentor_entity_core::state::WaitQueue;
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_entity_core::timeouts;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, PresenceType, Stanza, StanzaKind, ns};

/// The stanzas of one client that can be in flight. Its next stanza then waits for a response.
const IN_FLIGHT_MAX: usize = 1_024;

/// The stanzas of one client that are not finished, the oldest first.
#[derive(Debug)]
pub(crate) struct InFlightStanzas {
    stanzas: VecDeque<InFlightStanza>,
    /// The input that is parked behind them, and counts as handled.
    parked: WaitQueue<ParkedInput>,
    /// Set while the rest of the stream is parked too.
    stream_wait: Option<StreamWait>,
    /// The stanzas that have just timed out, each with a new deadline. Until then, their scopes are not tracked.
    timed_out: Vec<InFlightStanza>,
    /// The last room that the client has created, until it accepts a configuration or leaves.
    locked_room: Option<BareJid>,
}

impl ConstEmpty for InFlightStanzas {
    const EMPTY: &'static Self = &Self::new();
}

impl Default for InFlightStanzas {
    fn default() -> Self {
        Self::new()
    }
}

#[derive(Clone, Debug)]
struct InFlightStanza {
    footprint: Footprint,
    /// The address from which the response comes.
    recipient: Jid,
    end: InFlightEnd,
    /// When it times out, on the monotonic clock.
    deadline: u64,
}

/// The event that finishes a stanza in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
enum InFlightEnd {
    /// The response with this id.
    Response(Box<str>),
    /// It has no response. If a later stanza depends on it, its recipient is pinged.
    Ping,
    /// The account sees the end itself: offline messages are sent, or a room has confirmed messages.
    Observed,
}

impl InFlightStanza {
    fn is_room_messages(&self) -> bool {
        matches!(self.footprint.scope, Scope::RoomMessages(_))
    }
}

impl InFlightStanzas {
    const fn new() -> Self {
        Self {
            stanzas: VecDeque::new(),
            parked: WaitQueue::new(&PARKED_LIMITS),
            stream_wait: None,
            timed_out: Vec::new(),
            locked_room: None,
        }
    }

    /// Adds a stanza, unless its recipient has just timed out.
    fn push(&mut self, stanza: InFlightStanza) {
        if !self.has_timed_out(&stanza.footprint.scope) {
            self.stanzas.push_back(stanza);
        }
    }

    fn has_timed_out(&self, scope: &Scope) -> bool {
        self.timed_out.iter().any(|stanza| stanza.footprint.scope == *scope)
    }

    /// Removes the stanzas whose deadline has passed. If one had no response, later ones of its scope go with it.
    fn expire(&mut self, now: Now, effects: &mut Effects) {
        // While one room is awaited, others stay timed out. Otherwise two rooms could take turns for ever.
        let awaits_room = self.stanzas.iter().any(InFlightStanza::is_room_messages);
        self.timed_out
            .retain(|stanza| stanza.deadline > now.monotonic || awaits_room && stanza.is_room_messages());
        let (expired, pending): (VecDeque<_>, VecDeque<_>) =
            self.stanzas.drain(..).partition(|stanza| stanza.deadline <= now.monotonic);
        for stanza in expired {
            if stanza.end == InFlightEnd::Ping {
                continue;
            }
            if !self.parked.is_empty() || self.stream_wait.is_some() {
                effects.limit_reached(format!(
                    "A client's stanzas have stopped waiting for an earlier one to {}, which was not finished in time.",
                    stanza.recipient
                ));
            }
            if stanza.footprint.scope.is_other_entity() && !self.has_timed_out(&stanza.footprint.scope) {
                self.timed_out
                    .push(InFlightStanza { deadline: now.monotonic + timeouts::RESPONSE, ..stanza });
            }
        }
        for stanza in pending {
            self.push(stanza);
        }
    }

    fn is_empty(&self) -> bool {
        self.stanzas.is_empty()
            && self.parked.is_empty()
            && self.timed_out.is_empty()
            && self.locked_room.is_none()
    }

    /// Records that the client has created a room. Its first message there would unlock the room, and so list it.
    pub(crate) fn on_room_created(&mut self, room: BareJid) {
        self.locked_room = Some(room);
    }

    /// True if the stanza configures or leaves the locked room, or accepts its defaults by a message.
    fn ends_room_lock(&self, stanza: &Stanza) -> bool {
        let Some((room, to)) = self.locked_room.as_ref().zip(stanza.to()) else { return false };
        to.bare() == room.as_str()
            && match stanza.kind() {
                StanzaKind::Message => to.is_bare() && stanza.message_type() == MessageType::Groupchat,
                StanzaKind::Iq => stanza.iq_type() == IqType::Set && stanza.has_child("query", ns::MUC_OWNER),
                StanzaKind::Presence => stanza.presence_type() == PresenceType::Unavailable,
            }
    }

    fn blocks(&self, later: &Footprint) -> bool {
        match self.stanzas.back() {
            _ if self.stanzas.len() >= IN_FLIGHT_MAX => true,
            // The last one did not depend on the others. So a burst to one node costs no more as it grows.
            Some(last) if last.footprint == *later => later.depends_on(&last.footprint),
            _ => self.stanzas.iter().any(|earlier| later.depends_on(&earlier.footprint)),
        }
    }
}

impl Resource {
    /// Frees the memory of the stanzas in flight if there are none.
    fn shrink_in_flight(&mut self) {
        if self.in_flight.is_empty() {
            self.in_flight = LazyBox::default();
        }
    }

    /// Stops waiting for the matching stanzas in flight. Returns whether there were any.
    fn forget_in_flight(&mut self, is_match: impl Fn(&InFlightStanza) -> bool) -> bool {
        if !self.in_flight.stanzas.iter().any(&is_match) {
            return false;
        }
        self.in_flight.stanzas.retain(|stanza| !is_match(stanza));
        self.shrink_in_flight();
        true
    }
}

impl User {
    /// Returns true if a stanza of the resource at `index` has to wait for one in flight, and makes sure that this ends.
    fn must_wait(&mut self, now: Now, index: usize, footprint: &Footprint, effects: &mut Effects) -> bool {
        let is_blocked = |user: &Self| {
            user.resources.get(index).is_some_and(|resource| resource.in_flight.blocks(footprint))
        };
        if !is_blocked(self) {
            self.track_messages_before(now, index, footprint);
            if !is_blocked(self) {
                return false;
            }
        }
        self.ping_recipients(now, index, footprint, effects);
        self.set_order_timer(now, effects);
        true
    }

    /// Handles a stanza whose turn has come.
    fn start(
        &mut self,
        now: Now,
        index: usize,
        stanza: Stanza,
        footprint: Option<Footprint>,
        effects: &mut Effects,
    ) {
        if let Some(footprint) = footprint {
            self.track(now, index, &stanza, footprint, effects);
        }
        self.on_client_stanza(now, index, stanza, effects);
    }

    /// Pings the recipients of the presence on which the `later` stanza depends. Any response shows that the presence
    /// was handled.
    fn ping_recipients(&mut self, now: Now, index: usize, later: &Footprint, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let id = format!("order-{}", resource.attachment);
        let is_full = resource.in_flight.stanzas.len() >= IN_FLIGHT_MAX;
        for earlier in &mut resource.in_flight.stanzas {
            if earlier.end == InFlightEnd::Ping && (is_full || later.depends_on(&earlier.footprint)) {
                earlier.end = InFlightEnd::Response(id.as_str().into());
                earlier.deadline = now.monotonic + timeouts::RESPONSE;
                let ping = Stanza::iq(IqType::Get, &id).with(&ElementBuilder::new("ping", ns::PING).build());
                self.hosts.send(ping.with_from(&self.jid).with_to(earlier.recipient.clone()), effects);
            }
        }
    }

    /// Records a stanza that is about to be handled, if later ones can depend on it.
    fn track(
        &mut self,
        now: Now,
        index: usize,
        stanza: &Stanza,
        footprint: Footprint,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if let Scope::Roster(Some(contact)) = &footprint.scope {
            let contact = contact.to_jid();
            return self.track_presence(now, index, &contact, footprint, effects);
        }
        let ends_room_lock = resource.in_flight.ends_room_lock(stanza);
        if ends_room_lock {
            resource.in_flight.locked_room = None;
        }
        // A room that this join creates has not recorded the unconfirmed message. It would report a gap before the next.
        let follows_unconfirmed_message = footprint.access == Access::Join
            && matches!(&footprint.scope, Scope::Entity(room) if self.delivery.last_unconfirmed(room).is_some());
        let footprint = if follows_unconfirmed_message {
            Footprint::deferred(footprint.scope, Access::Join)
        } else {
            footprint
        };
        match (stanza.kind(), stanza.to()) {
            _ if footprint.scope == Scope::JoinedRooms => {
                for to in resource.directed.clone().iter().flat_map(|directed| directed.iter()) {
                    if let Some(room @ EntityKey::Room(_)) = self.hosts.entity_of(to) {
                        let leave = Footprint::immediate(Scope::Entity(room), Access::Write);
                        self.track_presence(now, index, to, leave, effects);
                    }
                }
            }
            _ if footprint.scope == Scope::Unrelated => {}
            (StanzaKind::Presence, Some(to)) => self.track_presence(now, index, to, footprint, effects),
            (StanzaKind::Message, Some(to)) if ends_room_lock => {
                self.track_presence(now, index, to, footprint, effects)
            }
            (StanzaKind::Iq, to) => resource.in_flight.push(InFlightStanza {
                footprint,
                recipient: to.cloned().unwrap_or_else(|| self.jid.to_jid()),
                end: InFlightEnd::Response(stanza.id().unwrap_or_default().into()),
                deadline: now.monotonic + timeouts::RESPONSE,
            }),
            (StanzaKind::Presence, None) | (StanzaKind::Message, _) => {}
        }
    }

    /// Records presence, or another stanza that has no response.
    fn track_presence(
        &mut self,
        now: Now,
        index: usize,
        to: &Jid,
        footprint: Footprint,
        effects: &mut Effects,
    ) {
        let is_local = matches!(self.hosts.entity_of(to), Some(EntityKey::User(_) | EntityKey::Room(_)));
        // A ping does not cross a boundary. A blocked contact is tracked, since its removal cancels its subscriptions.
        if !is_local || self.is_beyond_boundary(to) || to.bare() == self.jid.as_str() {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let recipient = to.to_bare().to_jid();
        resource.in_flight.stanzas.retain(|earlier| {
            earlier.end != InFlightEnd::Ping
                || earlier.recipient != recipient
                || earlier.footprint.scope != footprint.scope
        });
        let deadline = now.monotonic + timeouts::RESPONSE;
        resource.in_flight.push(InFlightStanza { footprint, recipient, end: InFlightEnd::Ping, deadline });
        self.set_order_timer(now, effects);
    }

    /// Records that the presence of the resource at `index` waits for the store, if it has offline messages to deliver.
    pub(super) fn track_offline_delivery(&mut self, now: Now, index: usize) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if matches!(resource.delivery_mode, DeliveryMode::CatchingUp(Some(_))) {
            resource.in_flight.push(InFlightStanza {
                footprint: Footprint::deferred(Scope::OfflineMessages, Access::Write),
                recipient: self.jid.to_jid(),
                end: InFlightEnd::Observed,
                deadline: now.monotonic + timeouts::RESPONSE,
            });
        }
    }

    /// Finishes the presence that has waited for offline messages, unless the store reads another page of them.
    pub(super) fn finish_offline_delivery(&mut self, index: usize) {
        if let Some(resource) = self.resources.get_mut(index)
            && !matches!(resource.delivery_mode, DeliveryMode::CatchingUp(Some(_)))
        {
            resource.forget_in_flight(|stanza| stanza.footprint.scope == Scope::OfflineMessages);
        }
    }

    /// Finishes the stanza to which this is the response, if one is in flight.
    pub(super) fn finish_in_flight(&mut self, response: &Stanza) {
        if matches!(response.iq_type(), IqType::Result | IqType::Error) {
            self.stop_waiting_for(response.to(), response.from(), response.id());
        }
    }

    /// Lets later stanzas pass the request with these attributes. A bare `sender` stands for all clients.
    pub(super) fn stop_waiting_for(
        &mut self,
        sender: Option<&Jid>,
        recipient: Option<&Jid>,
        id: Option<&str>,
    ) {
        let recipient = recipient.map_or(self.jid.as_str(), Jid::bare);
        let name = sender.and_then(Jid::resource);
        let is_match = |stanza: &InFlightStanza| {
            matches!(&stanza.end, InFlightEnd::Response(awaited) if **awaited == *id.unwrap_or_default())
                && stanza.recipient.bare() == recipient
        };
        for resource in &mut self.resources {
            if !resource.in_flight.timed_out.is_empty() {
                resource.in_flight.timed_out.retain(|stanza| stanza.recipient.bare() != recipient);
                resource.shrink_in_flight();
            }
            if name.is_none_or(|name| name == resource.name())
                && let Some(position) = resource.in_flight.stanzas.iter().position(is_match)
            {
                resource.in_flight.stanzas.remove(position);
                resource.shrink_in_flight();
            }
        }
    }

    /// Stops waiting for other entities, because a retiring user gets no responses. Returns whether it has waited.
    pub(super) fn stop_waiting_for_others(&mut self) -> bool {
        let mut has_waited = false;
        for resource in &mut self.resources {
            // Unless they count as timed out, the released stanza would track these messages again.
            let messages = resource.in_flight.stanzas.iter().filter(|stanza| stanza.is_room_messages());
            let messages: Vec<InFlightStanza> = messages.cloned().collect();
            if !messages.is_empty() {
                resource.in_flight.timed_out.extend(messages);
            }
            has_waited |=
                resource.forget_in_flight(|stanza| !matches!(stanza.footprint.scope, Scope::Account(_)));
        }
        has_waited
    }

    /// Called when the timer [`UserTimer::Order`] fires.
    pub(super) fn on_order_timer(&mut self, now: Now, effects: &mut Effects) {
        for resource in &mut self.resources {
            if !resource.in_flight.is_empty() {
                resource.in_flight.expire(now, effects);
                resource.shrink_in_flight();
            }
        }
        self.set_order_timer(now, effects);
    }

    /// Sets the timer for the next timeout, unless it is set.
    fn set_order_timer(&self, now: Now, effects: &mut Effects) {
        if UserTimer::Order.is_set(effects) {
            return;
        }
        let in_flight = self
            .resources
            .iter()
            .flat_map(|resource| resource.in_flight.stanzas.iter().chain(&resource.in_flight.timed_out));
        if let Some(deadline) = in_flight.map(|stanza| stanza.deadline).min() {
            // A stanza that is tracked later can have an earlier deadline than a room's messages.
            let delay = deadline.saturating_sub(now.monotonic).min(timeouts::RESPONSE);
            // The extra second joins the timeouts of a burst.
            UserTimer::Order.set(delay + 1_000, effects);
        }
    }
}
