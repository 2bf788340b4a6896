//! The account's side of stanzas from users of other servers.

use super::User;
use super::received::{FilterStep, ReceivedStanza};
use stentor_engine::{
    Effects, EntityCommand, EntityEvent, EntityKey, ForwardOutcome, InboundDelivery, Now, RequestId,
};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::stanza::rfc_6121_subscriptions::changes_subscription;
use stentor_xmpp::{MessageType, Stanza, StanzaCondition, StanzaKind};

/// A copy of an error without its text, and without the message that it may quote.
fn truncate_error(error: &Stanza) -> Option<Stanza> {
    let mut message = Stanza::message(MessageType::Normal);
    message.set_from(error.to().cloned());
    message.set_to(error.from().cloned());
    message.set_id(error.id());
    message.error_reply(error.error().map_or(StanzaCondition::UndefinedCondition, |why| why.condition).into())
}

impl User {
    /// Handles a stanza from another server or a component, once. The reply is sent after the writes. A refusal is sent
    /// as an error stanza.
    pub(crate) fn deliver_from_remote(
        &mut self,
        now: Now,
        request_id: RequestId,
        delivery: InboundDelivery,
        effects: &mut Effects,
    ) {
        if !self.delivery.begin_inbound(request_id, &delivery, effects) {
            return;
        }
        let stanza = &delivery.stanza;
        if self.is_delegated_bounce(stanza) {
            self.delivery.store_bounce(now, &self.hosts, stanza.clone(), effects);
            return self.delivery.finish_inbound(request_id, delivery, effects);
        }
        let is_reliable = match stanza.kind() {
            StanzaKind::Message => self.should_store(stanza),
            StanzaKind::Presence => self.stores_messages() && changes_subscription(stanza.presence_type()),
            StanzaKind::Iq => false,
        };
        match self.receive_with_journal(now, stanza, is_reliable, effects) {
            ForwardOutcome::Rejected(error) if is_reliable => {
                if let Some(reply) = stanza.error_reply(error) {
                    self.send_remote_error(now, reply, effects);
                }
            }
            ForwardOutcome::Deferred => {
                return self
                    .parked
                    .wrap_last(|_| EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)));
            }
            ForwardOutcome::Accepted | ForwardOutcome::Rejected(_) | ForwardOutcome::Gap => {}
        }
        self.delivery.finish_inbound(request_id, delivery, effects);
    }

    /// Sends an error to another server. That server forgets its message as soon as this one has handled it. So the
    /// error of a message is stored until it has arrived.
    fn send_remote_error(&mut self, now: Now, error: Stanza, effects: &mut Effects) {
        if error.kind() != StanzaKind::Message {
            self.route(error, effects);
        } else if self.account.is_some() {
            self.delivery.store_bounce(now, &self.hosts, error, effects);
        } else {
            self.delivery.delegate_bounce(now, &self.hosts, error, effects);
        }
    }

    /// True if this is the entity of a host, and the stanza is an error that it is to send to another server.
    pub(crate) fn is_delegated_bounce(&self, stanza: &Stanza) -> bool {
        let target = || stanza.to().and_then(|to| self.hosts.entity_of(to));
        self.jid.local().is_none() && stanza.is_error() && matches!(target(), Some(EntityKey::Domain(_)))
    }

    /// Stores an error for a message that another server had already accepted. It stays like the errors that this
    /// server makes, until a client has received it. This can be another client than the sender. The same holds for a
    /// message that a removed account returns. Any other error is handled like other stanzas.
    ///
    /// The other server cannot be asked to wait for room. So the error is stored even without room, but then only with
    /// its condition. Such errors are few: each refers to one message, and the sender is held back meanwhile.
    pub(crate) fn store_late_error(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza: error, is_reliable, .. } = received;
        if !error.is_error() {
            return FilterStep::Continue;
        }
        self.delivery.on_late_error(error);
        // Errors of clients do not arrive by reliable delivery.
        let is_account = |from| matches!(self.hosts.entity_of(from), Some(EntityKey::User(_)));
        let is_returned = is_reliable && error.from().is_some_and(is_account);
        if !self.stores_outgoing() || !(is_returned || self.delivery.match_error(error)) {
            return FilterStep::Continue;
        }
        self.delivery.record_rejection(now, error, effects);
        let short = if self.has_capacity_for_error(error.size()) { None } else { truncate_error(error) };
        self.store_and_deliver(
            now,
            LogEntry::error_reply(now, short.unwrap_or_else(|| error.clone()), None),
            effects,
        );
        FilterStep::CONSUMED
    }
}
