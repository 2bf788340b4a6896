//! Handles stanzas from the user's own clients, and decides where each goes.

use super::contacts::SubscriptionType;
use super::feature::StanzaDirection;
use super::iq::RequestOrigin;
use super::sessions::StanzaSource;
use super::{AccountFact, IqTarget, User};
use stentor_engine::{Effects, EntityEvent, EntityKey, FromSession, Now, ToSession};
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::state::FilterVerdict;
use stentor_entity_core::{RouteTarget, protocol};
use stentor_xmpp::{
    IqType, Jid, PresenceType, Stanza, StanzaCondition, StanzaError, StanzaKind, StreamCondition, StreamError,
};

/// Inbound stanzas that are handled without a confirmation to the session. The session's window is several times as
/// large.
const UNCONFIRMED_STANZAS_MAX: u64 = 16;
/// Bytes of inbound stanzas that are handled without a confirmation to the session.
const UNCONFIRMED_BYTES_MAX: usize = 32 * 1024;

/// Where a stanza goes.
enum StanzaDestination {
    /// This account, or this server on its behalf.
    Own,
    /// A served domain itself.
    Server,
    /// Another entity, or a resource of this account.
    Entity(EntityKey),
    /// No entity is responsible for the address.
    Unroutable,
}

impl User {
    /// The index of the resource with this attachment.
    pub(super) fn index_of(&self, attachment: u64) -> Option<usize> {
        self.resources.iter().position(|resource| resource.attachment == attachment)
    }

    /// Responds to a stanza of somebody else with an error, unless it must not get one.
    pub(super) fn bounce(&self, stanza: &Stanza, error: impl Into<StanzaError>, effects: &mut Effects) {
        if let Some(reply) = stanza.error_reply(error.into()) {
            self.route(reply, effects);
        }
    }

    /// Handles the stanzas of one read, numbered from `first`. Stanzas that a session retransmits are skipped if they
    /// were handled before.
    pub(crate) fn on_inbound(
        &mut self,
        now: Now,
        index: usize,
        first: u64,
        stanzas: Vec<Stanza>,
        effects: &mut Effects,
    ) {
        let Some(attachment) = self.resources.get(index).map(|r| r.attachment) else { return };
        if self.has_gap(index, first) {
            return self.end_at_gap(index, effects);
        }
        self.on_client_activity(index, effects);
        let mut is_immediate = false;
        let mut stanzas = stanzas.into_iter();
        for (number, stanza) in (first..).zip(&mut stanzas) {
            // A stanza may end a resource, by a conflict or the removal of the account.
            let Some(index) = self.index_of(attachment) else { return };
            let Some(resource) = self.resources.get_mut(index) else { return };
            if number <= resource.handled {
                continue;
            }
            resource.handled = number;
            resource.unconfirmed.0 += 1;
            resource.unconfirmed.1 += stanza.size();
            is_immediate |= stanza.kind() != StanzaKind::Message;
            self.handle_in_order(now, index, number, stanza, effects);
            if self.is_held_back(attachment, number) {
                let rest = FromSession::Inbound { attachment, first: number + 1, stanzas: stanzas.collect() };
                self.parked.append_for_client(attachment, [rest]);
                if !is_immediate {
                    return;
                }
                break;
            }
        }
        if let Some(index) = self.index_of(attachment) {
            self.confirm_handled(index, is_immediate, effects);
        }
    }

    /// True if stanzas before this number are missing, because the user's gate refused them.
    fn has_gap(&self, index: usize, number: u64) -> bool {
        self.resources.get(index).is_none_or(|resource| number > resource.handled + 1)
    }

    /// Ends a stream with a gap. Its client sends all stanzas from the gap on again, after it has resumed the stream.
    fn end_at_gap(&self, index: usize, effects: &mut Effects) {
        if let Some(session) = self.resources.get(index).and_then(|resource| resource.session) {
            effects.send_to_session(session, ToSession::End(StreamCondition::ResourceConstraint.into()));
        }
    }

    /// Confirms handled stanzas to the session from time to time, so that it can send more. With `is_immediate`, it
    /// does so at once. This is for stanzas that are in no log: otherwise the session would hand them over to the next
    /// user, although they were handled.
    pub(crate) fn confirm_handled(&mut self, index: usize, is_immediate: bool, effects: &mut Effects) {
        if !is_immediate && self.needs_backpressure() {
            return self.withhold_confirmation();
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        if is_immediate
            || resource.unconfirmed.0 >= UNCONFIRMED_STANZAS_MAX
            || resource.unconfirmed.1 >= UNCONFIRMED_BYTES_MAX
        {
            resource.unconfirmed = (0, 0);
            let attachment = resource.attachment;
            let inbound = resource.confirmable();
            if let Some(session) = resource.session {
                effects.send_to_session(session, ToSession::Confirmed { attachment, inbound });
            }
        }
    }

    /// A stanza that the session handled itself.
    pub(crate) fn on_handled_locally(
        &mut self,
        index: usize,
        number: u64,
        reply: Option<Stanza>,
        effects: &mut Effects,
    ) {
        if self.has_gap(index, number) {
            return self.end_at_gap(index, effects);
        }
        self.on_client_activity(index, effects);
        let Some(resource) = self.resources.get_mut(index) else { return };
        if number > resource.handled {
            resource.handled = number;
            resource.unconfirmed.0 += 1;
            if let Some(reply) = &reply {
                self.reply(index, reply, effects);
            }
            self.confirm_handled(index, true, effects);
        }
    }

    /// Handles one stanza of the resource at `index`.
    pub(crate) fn on_client_stanza(
        &mut self,
        now: Now,
        index: usize,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get(index) else { return };
        // RFC 6120 8.1.2.1: the server stamps the full JID, whatever the client wrote.
        stanza.set_from(Some(resource.jid.clone().into()));
        if let Err(condition) = protocol::strip(&mut stanza) {
            return self.reject(index, &stanza, condition, effects);
        }
        let refusal = self.check_guards(StanzaDirection::Sent, &stanza);
        let refusal = refusal.or_else(|| self.check_direct_chat(index, &stanza));
        if let Some(error) = refusal.or_else(|| self.filter_muted_client(index, &mut stanza).err()) {
            self.record_uncopied(&stanza);
            return self.reject_message(now, index, &stanza, self.should_store(&stanza), error, effects);
        }
        match stanza.kind() {
            StanzaKind::Message => self.on_client_message(now, index, stanza, effects),
            StanzaKind::Presence => self.on_client_presence(now, index, stanza, effects),
            StanzaKind::Iq => self.on_client_iq(now, index, stanza, effects),
        }
    }

    fn destination(&self, to: Option<&Jid>) -> StanzaDestination {
        let Some(to) = to else { return StanzaDestination::Own };
        match self.hosts.resolve(to) {
            RouteTarget::Server => StanzaDestination::Server,
            RouteTarget::Entity(key) if to.is_bare() && key == self.key => StanzaDestination::Own,
            RouteTarget::Entity(key) => StanzaDestination::Entity(key),
            RouteTarget::Unroutable => StanzaDestination::Unroutable,
        }
    }

    fn on_client_message(&mut self, now: Now, index: usize, mut stanza: Stanza, effects: &mut Effects) {
        if stanza.to().is_none() {
            // RFC 6120 10.3.1: as if sent to the sender's bare JID.
            stanza.set_to(Some(self.jid.to_jid()));
        }
        self.rewrite_outgoing(now, index, &mut stanza, effects);
        // A client gets its error on the stream.
        self.send(now, RequestOrigin::Client(index), stanza, effects).ok();
    }

    /// Refuses a stanza of a client. The error is stored if the stanza would have been.
    pub(crate) fn reject_message(
        &mut self,
        now: Now,
        index: usize,
        stanza: &Stanza,
        is_reliable: bool,
        error: StanzaError,
        effects: &mut Effects,
    ) {
        self.emit(now, AccountFact::SendRefused(stanza), effects);
        match is_reliable {
            true => self.reject_reliable(now, Some(index), stanza, error, effects),
            false => self.reject(index, stanza, error, effects),
        }
    }

    /// Refuses a message that would have been stored, by an error that is stored. If there is no room for the error
    /// and the stream is managed, the message counts as not handled. Its client sends it again after it has
    /// acknowledged earlier errors.
    pub(crate) fn reject_reliable(
        &mut self,
        now: Now,
        client: Option<usize>,
        stanza: &Stanza,
        error: impl Into<StanzaError>,
        effects: &mut Effects,
    ) {
        if let Some(reply) = stanza.error_reply(error.into()) {
            let is_managed = |index: &usize| {
                self.resources.get(*index).is_some_and(|resource| resource.management.is_some())
            };
            if self.has_capacity_for_error(reply.size()) {
                let dedup_key = DedupKey::from_stanza(stanza);
                if let Some(dedup_key) = dedup_key {
                    self.delivery.recover_dedup_key(now.unix, dedup_key);
                }
                self.store_and_deliver(now, LogEntry::error_reply(now, reply, dedup_key), effects);
            } else if let Some(index) = client.filter(is_managed) {
                return self.hold_back(index, effects);
            } else {
                self.deliver_to_addressed(reply, effects);
            }
        }
        // This is in the same write as the error, since the client must get both or none.
        if let Some(index) = client {
            self.persist_handled(now, index, effects);
        }
    }

    /// Treats the last stanza of a resource as not handled, and ends the stream. To resume it, the client
    /// acknowledges what it has. The session cannot just wait, because the acknowledgement arrives after the stanza.
    /// A client that cannot resume streams, and acknowledges nothing before it sends again, makes no progress.
    fn hold_back(&mut self, index: usize, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.handled = resource.handled.saturating_sub(1);
        resource.accepts_errors = true;
        if let Some(session) = resource.session {
            let text = "too many errors are waiting for your client's acknowledgement";
            let error = StreamError::new(StreamCondition::ResourceConstraint).with_text(text);
            effects.send_to_session(session, ToSession::End(error));
        }
        self.start_delivery(index, effects);
        self.begin_catch_up(index, effects);
    }

    /// True if the stanza with this number counts as not handled. Then no later stanza can be handled.
    pub(crate) fn is_held_back(&self, attachment: u64, number: u64) -> bool {
        self.resources.iter().any(|r| r.attachment == attachment && r.handled < number)
    }

    fn on_client_presence(&mut self, now: Now, index: usize, stanza: Stanza, effects: &mut Effects) {
        let kind = stanza.presence_type();
        let subscription = SubscriptionType::from_presence(kind);
        match (kind, stanza.to().is_some(), subscription) {
            (PresenceType::Subscribe, true, _) => self.on_contact_request(now, index, stanza, effects),
            (_, true, Some(kind)) => self.on_outbound_subscription(now, index, kind, stanza, effects),
            (PresenceType::Available, false, _) => self.on_available(now, index, stanza, effects),
            (PresenceType::Unavailable, false, _) => self.on_unavailable(now, index, Some(stanza), effects),
            (PresenceType::Available | PresenceType::Unavailable, true, _) => {
                self.on_directed_presence(now, index, stanza, effects);
            }
            // RFC 6121 4.3: clients should not send probes. Errors go to any address.
            (_, true, None) => self.relay_or_reject(index, stanza, effects),
            (_, false, _) => self.reject(index, &stanza, StanzaCondition::BadRequest, effects),
        }
    }

    /// Sends a client's request to become a contact, if the listeners let it pass.
    fn on_contact_request(&mut self, now: Now, index: usize, mut request: Stanza, effects: &mut Effects) {
        match self.filter_outgoing(now, &mut request, false, effects) {
            FilterVerdict::Pass | FilterVerdict::Changed => {
                self.on_outbound_subscription(now, index, SubscriptionType::Subscribe, request, effects)
            }
            FilterVerdict::Reject(error) => self.reject(index, &request, error, effects),
            FilterVerdict::Drop => {}
            FilterVerdict::Wait => self.park(index, request),
        }
    }

    fn on_client_iq(&mut self, now: Now, index: usize, mut stanza: Stanza, effects: &mut Effects) {
        let is_request = matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        match self.destination(stanza.to()) {
            StanzaDestination::Own | StanzaDestination::Server if is_request => self.dispatch_iq(
                now,
                RequestOrigin::Client(index),
                IqTarget::for_own_request(&stanza, &self.hosts),
                &stanza,
                effects,
            ),
            StanzaDestination::Own => self.emit(now, AccountFact::IqResponse(Some(index), &stanza), effects),
            StanzaDestination::Server => {}
            StanzaDestination::Entity(target) => {
                self.rewrite_outgoing(now, index, &mut stanza, effects);
                effects.send(self.hosts.handler_key(&stanza, target), EntityEvent::Relay(stanza));
            }
            StanzaDestination::Unroutable => {
                self.reject(index, &stanza, StanzaCondition::RemoteServerNotFound, effects)
            }
        }
    }

    /// Sends a stanza that is not stored, or refuses it.
    pub(crate) fn relay_or_reject(&mut self, index: usize, stanza: Stanza, effects: &mut Effects) {
        match self.destination(stanza.to()) {
            StanzaDestination::Own => effects.send(self.key.clone(), EntityEvent::Relay(stanza)),
            StanzaDestination::Entity(target) => effects.send(target, EntityEvent::Relay(stanza)),
            StanzaDestination::Server => {}
            StanzaDestination::Unroutable => {
                self.reject(index, &stanza, StanzaCondition::RemoteServerNotFound, effects)
            }
        }
    }

    /// Responds to a stanza of the resource at `index` with an error, if it may get one.
    pub(crate) fn reject(
        &mut self,
        index: usize,
        stanza: &Stanza,
        error: impl Into<StanzaError>,
        effects: &mut Effects,
    ) {
        if let Some(reply) = stanza.error_reply(error.into()) {
            self.reply(index, &reply, effects);
        }
    }

    /// Sends a transient stanza to the resource at `index`. It is dropped when the stream ends.
    pub(crate) fn reply(&mut self, index: usize, reply: &Stanza, effects: &mut Effects) {
        if reply.kind() == StanzaKind::Iq {
            self.finish_in_flight(reply);
        }
        if let Some(resource) = self.resources.get_mut(index) {
            resource.deliver(reply.to_bytes(), StanzaSource::Transient, effects);
        }
        self.check_queue(index, effects);
    }

    /// Sends a stanza to another entity. It is dropped if no entity is responsible for its address.
    pub(crate) fn route(&self, mut stanza: Stanza, effects: &mut Effects) {
        if self.hides_from(&stanza) || self.hosts.is_blocked_by_ban(&stanza) {
            return;
        }
        if let StanzaDestination::Entity(target) = self.destination(stanza.to()) {
            let after = self.hide_from_clients(&mut stanza, &target);
            effects.send(target, EntityEvent::Relay(stanza));
            for (target, stanza) in after {
                effects.send(target, EntityEvent::Relay(stanza));
            }
        } else if stanza.to().is_some_and(|to| to.to_bare() == self.jid) {
            effects.send(self.key.clone(), EntityEvent::Relay(stanza));
        }
    }
}
