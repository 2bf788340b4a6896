//! Confirmations for senders that keep their messages until they have arrived. A duplicate gets the same outcome.

use super::RemoteDomain;
use super::limits::{
    DEFERRED_SENDERS_MAX, REJECTED_MAX, RETRY_BATCH_SIZE, SENDERS_MAX, WAITING_BYTES_MAX, WAITING_MAX,
};
use std::collections::{BTreeSet, HashMap, VecDeque};
use stentor_engine::{
    Effects, EntityEvent, EntityKey, FormatChange, ForwardConfirmation, ForwardOutcome, LogId, OutboxEntryId,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::eviction_threshold;
use stentor_entity_core::node_model::notification::NotificationOutcome;
use stentor_xmpp::{MessageType, Stanza, StanzaCondition, StanzaError, StanzaKind, ns};

/// The last message that was accepted from each sender, and messages that were refused lately.
#[derive(Debug, Default)]
pub(super) struct RemoteForwardHistory {
    last: HashMap<EntityKey, LogId>,
    rejected: VecDeque<(OutboxEntryId, StanzaError)>,
    /// Senders with messages that found the queue full.
    deferred_senders: BTreeSet<EntityKey>,
}

impl RemoteForwardHistory {
    /// The outcome of a message that was handled before, and is no longer queued.
    pub(super) fn known_outcome(&self, name: &OutboxEntryId) -> Option<ForwardOutcome> {
        if self.last.get(&name.sender).is_none_or(|last| name.id > *last) {
            return None;
        }
        let rejected = self.rejected.iter().find(|(rejected, _)| rejected == name);
        Some(rejected.map_or(ForwardOutcome::Accepted, |(_, why)| ForwardOutcome::Rejected(why.clone())))
    }

    /// True if the message before this one is missing.
    pub(super) fn has_gap(&self, name: &OutboxEntryId, previous: Option<LogId>) -> bool {
        previous > self.last.get(&name.sender).copied()
    }

    pub(super) fn record(&mut self, name: &OutboxEntryId) {
        if self.last.len() >= SENDERS_MAX && !self.last.contains_key(&name.sender) {
            // The senders with the oldest ids are the least likely to retry.
            let oldest = eviction_threshold(self.last.values().map(|id| id.0).collect());
            self.last.retain(|_, id| id.0 > oldest);
        }
        // A message that waited too long is refused after later ones were accepted. So the last id may already be
        // greater.
        let last = self.last.entry(name.sender.clone()).or_insert(name.id);
        *last = name.id.max(*last);
    }
}

impl RemoteDomain {
    /// Leaves the message with its sender, who is asked to retry when the queue has capacity. While the connection
    /// `is_open`, the message counts as in flight, so that its sender slows down.
    pub(super) fn defer(&mut self, name: OutboxEntryId, is_open: bool, effects: &mut Effects) {
        if self.forwards.deferred_senders.len() < DEFERRED_SENDERS_MAX {
            self.forwards.deferred_senders.insert(name.sender.clone());
        }
        if !is_open {
            self.confirm(name, ForwardOutcome::Deferred, effects);
        }
    }

    /// Asks some senders to send their messages again. Returns whether there are more such senders.
    pub(super) fn request_retries(&mut self, effects: &mut Effects) -> bool {
        for _ in 0..RETRY_BATCH_SIZE {
            let Some(sender) = self.forwards.deferred_senders.pop_first() else { return false };
            self.confirm(OutboxEntryId { sender, id: LogId(0) }, ForwardOutcome::Gap, effects);
        }
        !self.forwards.deferred_senders.is_empty()
    }

    /// True if some senders still have to be asked to retry.
    pub(super) fn has_parked_senders(&self) -> bool {
        !self.forwards.deferred_senders.is_empty()
    }

    pub(super) fn confirm(&self, name: OutboxEntryId, outcome: ForwardOutcome, effects: &mut Effects) {
        let confirmation = ForwardConfirmation { id: name.id, target: self.key.clone(), outcome };
        effects.send(name.sender, EntityEvent::Confirm(confirmation));
    }

    pub(super) fn confirm_rejected(&mut self, name: OutboxEntryId, why: StanzaError, effects: &mut Effects) {
        if self.forwards.rejected.len() >= REJECTED_MAX {
            self.forwards.rejected.pop_front();
        }
        self.forwards.record(&name);
        self.forwards.rejected.push_back((name.clone(), why.clone()));
        self.confirm(name, ForwardOutcome::Rejected(why), effects);
    }

    /// Tells a node that its notification has ended here. A node of the previous release would count a refusal against
    /// the subscription.
    pub(super) fn confirm_unsent(
        &mut self,
        name: OutboxEntryId,
        end: NotificationOutcome,
        effects: &mut Effects,
    ) {
        if self.hosts.level.allows(FormatChange::NotificationOutcomes) {
            self.confirm_rejected(name, end.to_refusal(), effects);
        } else {
            self.confirm(name, ForwardOutcome::Accepted, effects);
        }
    }

    /// Sends an error for a stanza that its sender does not keep. Errors and results get no response (RFC 6120
    /// 8.3.1).
    pub(super) fn bounce(&self, stanza: &Stanza, why: StanzaError, effects: &mut Effects) {
        let Some(reply) = stanza.error_reply(why) else { return };
        let sender = reply.to().and_then(|to| self.hosts.entity_of(to));
        if let Some(sender) = sender.or_else(|| self.hosts.delegation_requester(&reply)) {
            effects.send(sender, EntityEvent::Relay(reply));
        }
    }
}

/// The error for a stanza that finds the queue full.
pub(super) fn queue_full_error() -> StanzaError {
    let mebibytes = WAITING_BYTES_MAX >> 20;
    let text = format!(
        "The limit is reached: {WAITING_MAX} stanzas or {mebibytes} MiB are queued for this domain. Try again \
             later."
    );
    StanzaError::from(StanzaCondition::ResourceConstraint).with_text(text)
}

/// The error for a stanza after a permanent failure of the connection. A room is told that the server cannot be reached,
/// so that it removes the occupant. It would ignore the `policy-violation` of a block, which usually is about one stanza.
pub(super) fn permanent_error(stanza: &Stanza, why: &StanzaError, hosts: &Hosts) -> StanzaError {
    let is_for_occupant = match stanza.kind() {
        StanzaKind::Presence => true,
        StanzaKind::Message => stanza.message_type() == MessageType::Groupchat,
        StanzaKind::Iq => false,
    };
    if is_for_occupant && stanza.from().is_some_and(|from| hosts.is_room_service(from.domain())) {
        StanzaCondition::RemoteServerNotFound.into()
    } else {
        why.clone()
    }
}

/// The error for a sender whose domain is not served any more.
pub(super) fn unserved_sender_error() -> StanzaError {
    StanzaCondition::Forbidden.into()
}

/// When a message was sent that has waited with its sender, according to the stamp of the sender's server (XEP-0203).
pub(super) fn sent_at(stanza: &Stanza) -> Option<u64> {
    let domain = stanza.from()?.domain();
    let delay = stanza.children().filter(|child| child.is("delay", ns::DELAY));
    let mut delay = delay.map(|child| stanza.element(child));
    let stamp = delay.find(|delay| delay.attribute("from") == Some(domain))?;
    let time: jiff::Timestamp = stamp.attribute("stamp")?.parse().ok()?;
    u64::try_from(time.as_millisecond()).ok()
}
