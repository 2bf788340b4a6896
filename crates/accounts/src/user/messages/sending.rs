//! The single path by which an account sends a message: for its clients, for a backend by the API, and for a component.

use super::must_store;
use crate::user::feature::StanzaDirection;
use crate::user::iq::RequestOrigin;
use crate::user::{AccountFact, User};
use stentor_engine::{CommandReply, Effects, EntityEvent, EntityKey, Now};
use stentor_entity_core::RouteTarget;
use stentor_entity_core::account_model::status::InactiveAccountError;
use stentor_entity_core::delivery::{DedupKey, OutgoingMessage};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::FullQueueNotice;
use stentor_entity_core::protocol::rooms::PredecessorRemoval;
use stentor_entity_core::stanza::response::StanzaResult;
use stentor_entity_core::stanza::xep_0334_hints;
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_forged;
use stentor_entity_core::state::FilterVerdict;
use stentor_entity_core::submission::StanzaSubmission;
use stentor_xmpp::{MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// Bytes by which a listener's error can be larger than its message.
const REJECTION_BYTES_MAX: usize = 8 * 1024;

impl User {
    /// Sends a message. It is archived, and the other clients get copies. A client's message has its sender, has passed
    /// the guards, and gets its error on the stream. All others come from the bare address, and get the error returned.
    pub(crate) fn send(
        &mut self,
        now: Now,
        origin: RequestOrigin,
        mut stanza: Stanza,
        effects: &mut Effects,
    ) -> StanzaResult {
        let client = origin.client();
        if client.is_none() {
            stanza.set_from(Some(self.jid.to_jid()));
            // A ban stops a component that sends in the account's name too.
            if let Err(error) = self.status().check_active()
                && error == InactiveAccountError::Disabled
            {
                return Err(StanzaError::new(StanzaCondition::NotAllowed).with_text(error.to_string()));
            }
            if let Some(error) = self.check_guards(StanzaDirection::Sent, &stanza) {
                return Err(error);
            }
            self.filter_muted(&mut stanza)?;
        }
        strip_forged(&mut stanza, &self.hosts);
        let is_reliable = self.should_store(&stanza) || self.is_stored_groupchat(&stanza, origin);
        // Only a client sends a message again.
        let dedup_key = if client.is_some() && is_reliable { DedupKey::from_stanza(&stanza) } else { None };
        if dedup_key.is_some_and(|dedup_key| self.delivery.check_duplicate(now, dedup_key, &stanza)) {
            return Ok(());
        }
        let may_retry = is_reliable && !self.has_capacity_for_error(stanza.size() + REJECTION_BYTES_MAX);
        let verdict = client.map(|index| (index, self.filter_outgoing(now, &mut stanza, may_retry, effects)));
        let is_changed = match verdict {
            None | Some((_, FilterVerdict::Pass)) => false,
            Some((_, FilterVerdict::Changed)) => true,
            Some((index, FilterVerdict::Reject(error))) => {
                self.record_uncopied(&stanza);
                self.reject_message(now, index, &stanza, is_reliable, error, effects);
                return Ok(());
            }
            Some((index, FilterVerdict::Drop)) => {
                self.persist_handled(now, index, effects);
                return Ok(());
            }
            Some((index, FilterVerdict::Wait)) => {
                self.park(index, stanza);
                return Ok(());
            }
        };
        let decision = self.message_handling(StanzaDirection::Sent, &stanza);
        if !decision.is_copied && client.is_some() {
            self.record_uncopied(&stanza);
        }
        let target = self.resolve_target(&stanza, origin, is_reliable);
        if target.as_ref().is_err_and(|error| error.condition == StanzaCondition::ResourceConstraint) {
            effects.call(FullQueueNotice { is_outbox: true }.to_iq().with_from(self.jid.to_jid()));
        }
        let target = match (target, client) {
            (Ok(target), _) => target,
            (Err(error), None) => return Err(error),
            (Err(error), Some(index)) => {
                self.reject_message(now, index, &stanza, is_reliable, error, effects);
                return Ok(());
            }
        };
        if !is_reliable {
            if decision.is_copied && target != self.key {
                self.send_transient_carbons(StanzaDirection::Sent, &stanza, effects);
            }
            self.emit(now, AccountFact::Sent { message: &stanza, id: None, is_archived: false }, effects);
            self.add_predecessor_removal(&mut stanza, &target);
            effects.send(target, EntityEvent::Relay(stanza));
            return Ok(());
        }
        if target == self.key {
            self.send_to_self(now, origin, stanza, dedup_key, effects);
            return Ok(());
        }
        if decision.is_archived {
            self.ensure_id_key(now.unix, effects);
        }
        let stream_position = client.and_then(|index| self.resources.get_mut(index)?.mark_logged());
        let mut outgoing = stanza.clone();
        let is_changed = self.add_predecessor_removal(&mut outgoing, &target) || is_changed;
        let message = OutgoingMessage {
            stanza: outgoing,
            stream_position,
            dedup_key,
            is_archived: decision.is_archived,
            is_changed,
        };
        let id = self.delivery.send(now, target, message, effects);
        let sent = AccountFact::Sent { message: &stanza, id: Some(id), is_archived: decision.is_archived };
        self.emit(now, sent, effects);
        if decision.is_copied && self.resources.len() > usize::from(client.is_some()) {
            let stamped = self.with_stanza_id(id, &stanza, decision.is_archived);
            self.send_entry_carbons(StanzaDirection::Sent, id, &stamped, effects);
        }
        Ok(())
    }

    /// Adds to a retraction in a room of this server when an earlier account with this name was removed. The room knows
    /// authors only by their addresses. Returns true if the message has changed.
    fn add_predecessor_removal(&self, message: &mut Stanza, target: &EntityKey) -> bool {
        let at = self.account.as_ref().map_or(0, |account| account.previous_removed);
        let is_needed = at > 0
            && matches!(target, EntityKey::Room(_))
            && message.message_type() == MessageType::Groupchat
            && message.has_child("retract", ns::RETRACT);
        if is_needed {
            message.push(&PredecessorRemoval { at }.to_element());
        }
        is_needed
    }

    /// The entity that gets a message, if there is room for it. Another server sends its errors later, whether there is
    /// room for them or not. So no client's message goes there while there is none.
    fn resolve_target(
        &self,
        stanza: &Stanza,
        origin: RequestOrigin,
        is_reliable: bool,
    ) -> Result<EntityKey, StanzaError> {
        let to = stanza.to().ok_or(StanzaCondition::BadRequest)?;
        let is_of_client = origin.client().is_some();
        let target = match self.hosts.resolve(to) {
            RouteTarget::Entity(target) => self.hosts.handler_key(stanza, target),
            RouteTarget::Server => return Err(StanzaCondition::ServiceUnavailable.into()),
            RouteTarget::Unroutable => return Err(StanzaCondition::RemoteServerNotFound.into()),
        };
        let limit = match &target {
            target if !is_reliable || !is_of_client && *target == self.key => None,
            EntityKey::Domain(_) if is_of_client && !self.has_capacity_for_error(0) => Some(
                "Too many errors are waiting for your client's acknowledgement. Try again later.".to_owned(),
            ),
            target => self.delivery.reached_limit(&self.hosts.limits, target),
        };
        limit.map_or(Ok(target), |text| {
            Err(StanzaError::from(StanzaCondition::ResourceConstraint).with_text(text))
        })
    }

    /// True if a message of one of the user's clients is stored until it has arrived.
    pub(crate) fn should_store(&self, stanza: &Stanza) -> bool {
        self.stores_messages() && must_store(stanza)
    }

    /// True if a message is for everybody in a room that stores it. Only a client can be in a room of another
    /// server. In a room of this server, a backend writes as a subscriber.
    fn is_stored_groupchat(&self, stanza: &Stanza, origin: RequestOrigin) -> bool {
        let is_to_room = || match stanza.to().and_then(|to| self.hosts.entity_of(to)) {
            Some(EntityKey::Room(_)) => true,
            Some(EntityKey::Domain(_)) => origin.client().is_some(),
            _ => false,
        };
        let is_storable = || xep_0334_hints::is_storable(stanza);
        stanza.message_type() == MessageType::Groupchat
            && self.stores_messages()
            && is_storable()
            && is_to_room()
    }

    /// Sends a message that a backend has submitted. It is refused if it would not be stored.
    pub(crate) fn handle_submission(
        &mut self,
        now: Now,
        request: &Stanza,
        submission: StanzaSubmission,
        effects: &mut Effects,
    ) -> CommandReply {
        let accept = |user: &mut Self, message: Stanza, effects: &mut Effects| {
            let refused = |text| Err(StanzaError::new(StanzaCondition::NotAllowed).with_text(text));
            if !user.should_store(&message) && !user.is_stored_groupchat(&message, RequestOrigin::Operator) {
                return refused(if user.stores_messages() {
                    "the message would not be stored: it has no content, or a hint or its type forbids it"
                } else {
                    "the message would not be stored: its host has keep = false"
                });
            }
            user.record_backend_use(effects);
            let id = message.id().unwrap_or_default().to_owned();
            user.send(now, RequestOrigin::Operator, message, effects).map(|()| id)
        };
        submission.process(self, |user| &mut user.receipts, now, request, effects, accept)
    }
}
