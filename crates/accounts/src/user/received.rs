//! Stanzas from other entities. Each passes through [`FILTERS`] until one consumes it. RFC 6121 8.5 decides what
//! happens with the rest.

use super::contacts::{SubscriptionType, hidden_from, without_directed_marker};
use super::feature::StanzaDirection;
use super::iq::RequestOrigin;
use super::messages::{AccountAvailability, AddressMatch, DeliveryDecision, decide_delivery};
use super::sessions::StanzaSource;
use super::{AccountFact, FilterStage, User};
use crate::user::messages::{is_ordinary_notification, must_store};
use bytes::Bytes;
use std::sync::Arc;
use stentor_engine::{Effects, ForwardOutcome, Now};
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_xmpp::{IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaKind, ns};

/// A stanza from another entity.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReceivedStanza<'a> {
    pub now: Now,
    pub stanza: &'a Stanza,
    /// True if the sender keeps the stanza in an outbox, and gets the outcome.
    pub is_reliable: bool,
    /// The real address of the person for whom a room or a node of this server has sent the stanza.
    pub author: Option<&'a Jid>,
    /// True if only the account's own blocklist can keep the stanza out.
    pub passes_boundaries: bool,
}

impl<'a> ReceivedStanza<'a> {
    pub(crate) fn new(now: Now, stanza: &'a Stanza, is_reliable: bool) -> Self {
        Self { now, stanza, is_reliable, author: None, passes_boundaries: false }
    }
}

/// The result of one step.
#[derive(Debug)]
pub(crate) enum FilterStep {
    /// The next step sees the stanza.
    Continue,
    /// The stanza is decided. No later step and no client sees it.
    Done(ForwardOutcome),
}

impl FilterStep {
    /// The step has accepted the stanza.
    pub(crate) const CONSUMED: Self = Self::Done(ForwardOutcome::Accepted);

    /// [`Self::CONSUMED`] if the condition holds. Otherwise the stanza continues to the next step.
    pub(crate) fn consumed_if(is_consumed: bool) -> Self {
        if is_consumed { Self::CONSUMED } else { Self::Continue }
    }
}

type InboundFilter = fn(&mut User, ReceivedStanza<'_>, &mut Effects) -> FilterStep;
/// Classes of stanzas, with a bit for each.
type StanzaClasses = u8;

const MESSAGE: StanzaClasses = 1;
const PRESENCE: StanzaClasses = 2;
const IQ: StanzaClasses = 4;
const ANY: StanzaClasses = MESSAGE | PRESENCE | IQ;
/// A message of a room's log, which [`User::handle_occupant_signal`] has unwrapped. Its children are not commands to
/// the account.
const ROOM_LOG: StanzaClasses = 8;

/// Everything that sees a received stanza before its delivery, in order, each with the classes that it wants.
const FILTERS: &[(StanzaClasses, InboundFilter)] = &[
    // These three come first, since they remove elements that no other step may store or deliver.
    (ANY, User::filter_at_boundary),
    (MESSAGE | IQ, User::extract_author),
    (ANY, User::handle_occupant_signal),
    (ANY | ROOM_LOG, User::watch_remote_rooms),
    (MESSAGE, User::handle_domain_reachable),
    (MESSAGE, User::handle_settle_request),
    (MESSAGE, User::handle_forwards_settled),
    (MESSAGE, User::handle_invitation_end),
    (MESSAGE, User::handle_withdrawal),
    (ANY, |user, received, effects| user.filter_incoming(FilterStage::First, received, effects)),
    (ANY | ROOM_LOG, User::apply_guards),
    (ANY, |user, received, effects| user.filter_incoming(FilterStage::Guarded, received, effects)),
    (MESSAGE, User::handle_account_removal),
    (MESSAGE | ROOM_LOG, User::reject_without_account),
    (MESSAGE | ROOM_LOG, User::reject_non_contact),
    (MESSAGE, User::filter_given_subscription),
    (MESSAGE, |user, received, effects| user.filter_incoming(FilterStage::Admitted, received, effects)),
    (MESSAGE, User::store_late_error),
    (MESSAGE, User::store_local_notification),
    // After the reliable messages of rooms and nodes, which a domain needs when it is opened again.
    (ANY | ROOM_LOG, User::reject_if_closed),
    (PRESENCE, User::handle_presence_overflow),
    (MESSAGE | PRESENCE, User::filter_by_actor),
    (MESSAGE, User::store_remote_notification),
    (IQ, User::filter_relayed_request),
    (ANY, |user, received, effects| user.filter_incoming(FilterStage::Last, received, effects)),
    (IQ, User::handle_list_ping),
];

fn class_of(stanza: &Stanza) -> StanzaClasses {
    match stanza.kind() {
        StanzaKind::Message => MESSAGE,
        StanzaKind::Presence => PRESENCE,
        StanzaKind::Iq => IQ,
    }
}

impl User {
    /// Decides one stanza. If `is_reliable`, the sender keeps it in an outbox, and gets the outcome. Otherwise, a
    /// refusal is sent as an error stanza.
    pub(crate) fn receive(
        &mut self,
        now: Now,
        stanza: Stanza,
        is_reliable: bool,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        self.receive_as(class_of(&stanza), ReceivedStanza::new(now, &stanza, is_reliable), effects)
    }

    /// Decides a room's message of the class [`ROOM_LOG`].
    pub(crate) fn receive_unwrapped(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) {
        self.receive_as(ROOM_LOG, ReceivedStanza::new(now, &stanza, false), effects);
    }

    fn receive_as(
        &mut self,
        class: StanzaClasses,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        let tail = self.delivery.tail();
        let outcome = match self.check_sender_groups(received, effects) {
            Ok(stanza) => self.run_filters_as(class, ReceivedStanza { stanza: &stanza, ..received }, effects),
            Err(outcome) => outcome,
        };
        if matches!(outcome, ForwardOutcome::Deferred) {
            self.parked.park(received.stanza);
        }
        let decided = AccountFact::Decided {
            stanza: received.stanza,
            outcome: &outcome,
            is_logged: tail != self.delivery.tail(),
        };
        self.emit(received.now, decided, effects);
        if received.is_reliable
            && outcome == ForwardOutcome::Accepted
            && self.inbox.newest_notification <= tail
        {
            self.delivery.report_unstored(received.now, &self.hosts, received.stanza, false, effects);
        }
        if !received.is_reliable
            && let ForwardOutcome::Rejected(error) = &outcome
        {
            self.bounce(received.stanza, error.clone(), effects);
        }
        outcome
    }

    /// Passes a stanza through all steps, and delivers it if none consumes it.
    pub(crate) fn run_filters(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        self.run_filters_as(class_of(received.stanza), received, effects)
    }

    fn run_filters_as(
        &mut self,
        class: StanzaClasses,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        let ReceivedStanza { now, stanza, .. } = received;
        for (_, step) in FILTERS.iter().filter(|(wanted, _)| wanted & class != 0) {
            if let FilterStep::Done(outcome) = step(self, received, effects) {
                return outcome;
            }
        }
        match stanza.kind() {
            StanzaKind::Message => self.receive_message(received, effects),
            StanzaKind::Presence => self.receive_presence(now, stanza, effects),
            StanzaKind::Iq => self.receive_iq(now, stanza, effects),
        }
    }

    /// Refuses a stanza that the guard of a feature refuses.
    fn apply_guards(&mut self, received: ReceivedStanza<'_>, effects: &mut Effects) -> FilterStep {
        let ReceivedStanza { now, stanza, is_reliable, passes_boundaries, .. } = received;
        if passes_boundaries && stanza.from().is_some_and(|from| !self.is_on_blocklist(from)) {
            return FilterStep::Continue;
        }
        let Some(error) = self.check_guards(StanzaDirection::Received, stanza) else {
            return FilterStep::Continue;
        };
        match stanza.kind() {
            StanzaKind::Presence if self.is_removal_at_boundary(stanza) => FilterStep::Continue,
            // XEP-0191 3.3: presence from a blocked sender gets no response.
            StanzaKind::Presence => {
                self.on_blocked_presence(now, stanza, effects);
                FilterStep::CONSUMED
            }
            StanzaKind::Message if self.is_from_blocked_occupant(stanza, is_reliable) => FilterStep::CONSUMED,
            StanzaKind::Message => FilterStep::Done(ForwardOutcome::Rejected(error)),
            StanzaKind::Iq => {
                // The sender may have been blocked after the request. Later stanzas must not wait for this response.
                self.finish_in_flight(stanza);
                FilterStep::Done(ForwardOutcome::Rejected(error))
            }
        }
    }

    /// RFC 6121 8.5.1: the sender gets an error, so that no message disappears silently. Table 1 ignores headlines.
    fn reject_without_account(&mut self, received: ReceivedStanza<'_>, _: &mut Effects) -> FilterStep {
        match received.stanza.message_type() {
            _ if self.account.is_some() => FilterStep::Continue,
            MessageType::Error | MessageType::Headline => FilterStep::CONSUMED,
            _ => FilterStep::Done(rejected(StanzaCondition::ServiceUnavailable)),
        }
    }

    /// The index of the resource in the stanza's address, if it exists.
    pub(crate) fn addressed_resource(&self, stanza: &Stanza) -> Option<usize> {
        self.address_match(stanza).1
    }

    fn address_match(&self, stanza: &Stanza) -> (AddressMatch, Option<usize>) {
        let Some(name) = stanza.to().and_then(|to| to.resource()) else { return (AddressMatch::Bare, None) };
        match self.resources.iter().position(|resource| resource.name() == name) {
            Some(index) => (AddressMatch::Match, Some(index)),
            None => (AddressMatch::NoMatch, None),
        }
    }

    fn availability(&self) -> AccountAvailability {
        let priorities = || self.resources.iter().filter_map(|resource| resource.priority());
        match priorities().max() {
            None => AccountAvailability::None,
            Some(i8::MIN..=-1) => AccountAvailability::Negative,
            Some(_) => AccountAvailability::NonNegative,
        }
    }

    fn delivery_decision(&self, stanza: &Stanza) -> (DeliveryDecision, Option<usize>) {
        let (addressed, index) = self.address_match(stanza);
        (decide_delivery(stanza.message_type(), addressed, self.availability()), index)
    }

    /// Stores a message of the account to itself. One log entry serves as outbox, delivery
    /// decision and inbox entry, so nothing is forwarded or confirmed.
    pub(crate) fn send_to_self(
        &mut self,
        now: Now,
        origin: RequestOrigin,
        stanza: Stanza,
        dedup_key: Option<DedupKey>,
        effects: &mut Effects,
    ) {
        let delivery = self.delivery_decision(&stanza).0;
        let client = origin.client();
        let targets = match delivery {
            DeliveryDecision::Named => TargetResources::Addressed,
            DeliveryDecision::All | DeliveryDecision::Offline => TargetResources::Any,
            DeliveryDecision::Ignore => return,
            DeliveryDecision::Reject => {
                return self.reject_reliable(
                    now,
                    client,
                    &stanza,
                    StanzaCondition::ServiceUnavailable,
                    effects,
                );
            }
        };
        if !self.has_capacity_for(delivery, &stanza) && !self.evict_for_backend(now, &stanza, effects) {
            self.report_full_inbox(effects);
            return self.reject_reliable(now, client, &stanza, self.inbox_full_error(), effects);
        }
        let stream_position = client.and_then(|index| self.resources.get_mut(index)?.mark_logged());
        if let Some(dedup_key) = dedup_key {
            // The dedup key is stored at once, because entries of the inbox are settled without one.
            self.delivery.record_accepted(now, dedup_key, effects);
        }
        self.store_and_deliver(
            now,
            LogEntry::new(now, EntryDirection::ToSelf(targets, stream_position), stanza),
            effects,
        );
    }

    fn receive_message(&mut self, received: ReceivedStanza<'_>, effects: &mut Effects) -> ForwardOutcome {
        let ReceivedStanza { now, stanza, is_reliable, .. } = received;
        if let Some(tag) = self.notified_tag(stanza) {
            self.deliver_to_tag(tag, stanza, effects);
            self.emit(now, AccountFact::DeliveredTransient(stanza), effects);
            return ForwardOutcome::Accepted;
        }
        let (delivery, index) = self.delivery_decision(stanza);
        match delivery {
            DeliveryDecision::Reject => return rejected(StanzaCondition::ServiceUnavailable),
            DeliveryDecision::Ignore => return ForwardOutcome::Accepted,
            // A text must not disappear silently. A typing notice may.
            DeliveryDecision::Offline if !must_store(stanza) => {
                let has_text = stanza.has_child("body", ns::CLIENT);
                return if has_text {
                    rejected(StanzaCondition::ServiceUnavailable)
                } else {
                    ForwardOutcome::Accepted
                };
            }
            _ => {}
        }
        let decision = self.message_handling(StanzaDirection::Received, stanza);
        if is_reliable || delivery == DeliveryDecision::Offline {
            if is_ordinary_notification(stanza) {
                if !self.admit_notification(now, delivery, stanza, effects) {
                    return ForwardOutcome::Accepted;
                }
            } else if !self.has_capacity_for(delivery, stanza)
                && !self.evict_from_inbox(now, stanza, decision.is_archived, effects)
            {
                self.report_full_inbox(effects);
                if is_reliable {
                    self.report_refused(now, stanza, effects);
                }
                // XEP-0160 3: if the queue is full, the message is refused without being stored.
                return ForwardOutcome::Rejected(self.inbox_full_error());
            }
            let targets = if delivery == DeliveryDecision::Named {
                TargetResources::Addressed
            } else {
                TargetResources::Any
            };
            let mut entry = LogEntry::new(now, EntryDirection::In(targets), stanza.clone());
            entry.relayed_author = self.record_relayed_author(received, effects);
            self.store_and_deliver(now, entry, effects);
            return ForwardOutcome::Accepted;
        }
        let bytes = stanza.to_bytes();
        let source =
            if must_store(stanza) { StanzaSource::Memory(Arc::default()) } else { StanzaSource::Transient };
        match index {
            Some(named) => self.deliver_transient(named, stanza, bytes, source, effects),
            None => {
                for recipient in 0..self.resources.len() {
                    if self.resources.get(recipient).is_some_and(|resource| resource.accepts_messages()) {
                        self.deliver_transient(recipient, stanza, bytes.clone(), source.clone(), effects);
                    }
                }
            }
        }
        if decision.is_copied {
            self.send_transient_carbons(StanzaDirection::Received, stanza, effects);
        }
        self.report_transient(now, stanza, effects);
        ForwardOutcome::Accepted
    }

    /// The tag in the address of a node's notification that is not durable, if a client has that tag.
    fn notified_tag<'a>(&self, stanza: &'a Stanza) -> Option<&'a str> {
        if stanza.message_type() != MessageType::Headline {
            return None;
        }
        let name = stanza.to()?.resource()?;
        let is_tag =
            self.resources.iter().any(|resource| resource.name() != name && resource.has_device_name(name));
        (is_tag && stanza.has_child("event", ns::PUBSUB_EVENT)).then_some(name)
    }

    fn deliver_to_tag(&mut self, tag: &str, notification: &Stanza, effects: &mut Effects) {
        let bytes = notification.to_bytes();
        for index in 0..self.resources.len() {
            if self.resources.get(index).is_some_and(|resource| resource.has_device_name(tag)) {
                self.deliver_transient(index, notification, bytes.clone(), StanzaSource::Transient, effects);
            }
        }
    }

    /// Delivers a message that is not stored to the resource at `index`.
    fn deliver_transient(
        &mut self,
        index: usize,
        message: &Stanza,
        bytes: Bytes,
        source: StanzaSource,
        effects: &mut Effects,
    ) {
        let bytes = self.split_room_notice(index, message, bytes, effects);
        if let Some(resource) = self.resources.get_mut(index) {
            resource.deliver(bytes, source, effects);
            self.check_queue(index, effects);
        }
    }

    fn receive_presence(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> ForwardOutcome {
        let kind = stanza.presence_type();
        match SubscriptionType::from_presence(kind) {
            // RFC 6121 8.5.3.2.2.
            Some(subscription)
                if subscription != SubscriptionType::Subscribe
                    && self.address_match(stanza).0 == AddressMatch::NoMatch => {}
            Some(subscription) => self.on_inbound_subscription(now, subscription, stanza, effects),
            None if kind == PresenceType::Probe => self.on_probe(now, stanza, effects),
            None => self.receive_availability(now, stanza, effects),
        }
        ForwardOutcome::Accepted
    }

    /// Handles presence that says whether somebody is available.
    pub(super) fn receive_availability(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        if !self.check_duplicate_unavailable(now, stanza) {
            let stanza = without_directed_marker(stanza);
            let (stanza, hidden) = hidden_from(&stanza);
            self.emit(now, AccountFact::PresenceReceived(&stanza), effects);
            self.deliver_presence(&stanza, &hidden, effects);
        }
    }

    /// Why a message from this address would be refused now.
    pub(super) fn rejection_reason(&self, from: &Jid) -> Option<String> {
        let own = &self.jid;
        let other = from.bare();
        Some(match () {
            () if self.is_closed => format!("the domain {} is closed", own.domain()),
            () if self.hosts.is_banned(other, own.domain()) => format!("{other} is banned"),
            () if self.is_beyond_boundary(from) => format!("{own} is sealed off or restricted from {other}"),
            () if self.is_blocked(from) => format!("{own} has blocked {other}"),
            () if self.is_unwanted_non_contact(from) => {
                format!("{other} is not a contact of {own}, and messages from strangers are refused")
            }
            () if self.resources.is_empty()
                && !self.has_offline_capacity(1)
                && !self.is_served_by_backend() =>
            {
                format!("the inbox of {own} is full")
            }
            () => return None,
        })
    }

    fn receive_iq(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> ForwardOutcome {
        let is_request = matches!(stanza.iq_type(), IqType::Get | IqType::Set);
        match self.address_match(stanza) {
            // 8.5.3.1 would refuse requests from non-contacts. But file transfer and ad-hoc commands need their
            // delivery, and only somebody who was shown the resource knows it. Roster requests are not delivered,
            // since only the server changes rosters.
            (AddressMatch::Match, Some(index)) if !is_request || !stanza.has_child("query", ns::ROSTER) => {
                if is_request {
                    self.expect_response(index, stanza, effects);
                }
                self.reply(index, stanza, effects);
                self.emit(now, AccountFact::DeliveredTransient(stanza), effects);
                ForwardOutcome::Accepted
            }
            // RFC 6121 8.5.2.1.3: the server responds for the account.
            (AddressMatch::Bare, _) if is_request => self.handle_other_iq(now, stanza, effects),
            // Only the server and operators send requests in the account's name.
            (AddressMatch::Bare, _) => {
                self.finish_in_flight(stanza);
                if !self.pending_iqs.has_no_operator_request() {
                    self.pending_iqs.respond_to_operator(stanza, effects);
                }
                self.emit(now, AccountFact::IqResponse(None, stanza), effects);
                ForwardOutcome::Accepted
            }
            _ if is_request => rejected(StanzaCondition::ServiceUnavailable),
            _ => ForwardOutcome::Accepted,
        }
    }

    /// Delivers a stanza to the resource in its address, if that still exists.
    pub(crate) fn deliver_to_addressed(&mut self, stanza: Stanza, effects: &mut Effects) {
        if let Some(index) = self.addressed_resource(&stanza) {
            self.reply(index, &stanza, effects);
        }
    }
}

/// A refusal with this error condition.
pub(crate) fn rejected(condition: StanzaCondition) -> ForwardOutcome {
    ForwardOutcome::Rejected(condition.into())
}
