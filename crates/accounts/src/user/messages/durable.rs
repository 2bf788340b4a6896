//! Notifications that must not be lost, from publish-subscribe services (XEP-0060 8.2, `pubsub#notification_type`).
//!
//! Somebody can subscribe with the address of one device. RFC 6121 8.5.3.2.1 does not let other resources have a
//! message to a resource that does not exist. So the account keeps the notification until that resource is back, within
//! the [quota](super::notification_quota).
//!
//! A notification of this server follows its item and its subscription. It ends when the item expires or its publisher is
//! erased, by the [`NotificationMetadata`] in it, and when its node sends a [`NotificationWithdrawal`].

use super::inbox::InboxEntry;
use super::last_items::ItemNotification;
use crate::user::User;
use crate::user::messages::{DeliveryDecision, must_store};
use crate::user::received::{FilterStep, ReceivedStanza, rejected};
use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId, LogRow, Now};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_entity_core::node_model::{event, gap};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{NotificationMetadata, NotificationWithdrawal};
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCondition, ns};

/// True for a durable notification from a service of any server, unless it begins or ends a subscription.
pub(crate) fn is_ordinary_notification(stanza: &Stanza) -> bool {
    let is_ordinary =
        || stanza.child("event", ns::PUBSUB_EVENT).is_some_and(|event| !event::changes_subscription(&event));
    stanza.message_type() == MessageType::Normal
        && stanza.from().is_some_and(|from| from.local().is_none())
        // The metadata spare parsing the payload.
        && (NotificationMetadata::is_in(stanza) || is_ordinary())
}

impl User {
    /// Handles a notification from a service of this server. No rule about its sender applies any more.
    pub(crate) fn store_local_notification(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        if !self.is_notification(received.stanza) {
            return FilterStep::Continue;
        }
        self.store_notification(received, effects)
    }

    /// Handles a notification from another server or a component, which has passed all rules about its sender.
    pub(crate) fn store_remote_notification(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let stanza = received.stanza;
        if !is_ordinary_notification(stanza) || self.is_notification(stanza) || !must_store(stanza) {
            return FilterStep::Continue;
        }
        self.store_notification(ReceivedStanza { is_reliable: true, ..received }, effects)
    }

    /// Keeps a notification for the device in its address. One to the bare JID continues like any other message.
    ///
    /// A node's last item is not sent reliably. For a client that is online it is stored too, or it would overtake the
    /// notifications in the log, and be copied to other devices. It is dropped if a newer item has overtaken it.
    fn store_notification(&mut self, received: ReceivedStanza<'_>, effects: &mut Effects) -> FilterStep {
        let ReceivedStanza { now, stanza, is_reliable, .. } = received;
        let Some(to) = stanza.to() else { return FilterStep::Continue };
        if let Some(subject) = gap::reported(stanza)
            && stanza.from() == Some(&subject.service)
        {
            self.report_gap(now, &subject, effects);
        }
        if NotificationMetadata::end_of(stanza, now.unix).is_some() {
            return FilterStep::CONSUMED;
        }
        let item = ItemNotification::from_stanza(stanza);
        if !is_reliable && item.is_some_and(|item| self.latest_notifications.has_overtaken(item)) {
            return FilterStep::CONSUMED;
        }
        let is_online = match to.resource() {
            Some(name) => self.resources.iter().any(|resource| resource.has_device_name(name)),
            None => self.resources.iter().any(|resource| resource.accepts_messages()),
        };
        if !is_reliable && !is_online {
            return FilterStep::Continue;
        }
        let delivery = if is_online { DeliveryDecision::Named } else { DeliveryDecision::Offline };
        let is_ordinary = is_ordinary_notification(stanza);
        if !is_ordinary
            && !self.has_capacity_for(delivery, stanza)
            && !self.evict_for_backend(now, stanza, effects)
        {
            self.report_full_inbox(effects);
            self.report_refused(now, stanza, effects);
            // The type of this error is `wait`, so the subscription does not end.
            return FilterStep::Done(rejected(StanzaCondition::ResourceConstraint));
        }
        if is_reliable && let Some(item) = item {
            self.latest_notifications.record(item);
        }
        if to.is_bare() && is_reliable {
            return FilterStep::Continue;
        }
        if is_ordinary && !self.admit_notification(now, delivery, stanza, effects) {
            return FilterStep::CONSUMED;
        }
        let targets = if to.is_bare() { TargetResources::Any } else { TargetResources::Device };
        self.store_and_deliver(now, LogEntry::new(now, EntryDirection::In(targets), stanza.clone()), effects);
        FilterStep::CONSUMED
    }

    /// Handles a node's withdrawal. It is accepted whatever the account's state, since it only removes.
    pub(crate) fn handle_withdrawal(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let stanza = received.stanza;
        let Some(withdrawal) = NotificationWithdrawal::from_stanza(stanza) else {
            return FilterStep::Continue;
        };
        let is_covered = |subject: &NotificationSubject| {
            stanza.from() == Some(&subject.service)
                && stanza.to() == Some(&subject.subscriber)
                && withdrawal.covers(subject)
        };
        let withdrawn =
            self.inbox.waiting.iter().filter(|(_, entry)| entry.subject.as_deref().is_some_and(is_covered));
        let withdrawn: BTreeSet<LogId> = withdrawn.map(|(id, _)| *id).collect();
        self.end_notifications(received.now, &withdrawn, NotificationOutcome::Withdrawn, effects);
        FilterStep::CONSUMED
    }

    /// Keeps these notifications from all clients that do not have them yet. One that the archive has stays there.
    pub(super) fn end_notifications(
        &mut self,
        now: Now,
        ids: &BTreeSet<LogId>,
        outcome: NotificationOutcome,
        effects: &mut Effects,
    ) {
        self.track_sent_notifications();
        let mut erased = BTreeSet::new();
        let mut is_held = false;
        for id in ids.iter().copied() {
            let Some(entry) = self.inbox.waiting.get_mut(&id) else { continue };
            entry.expires_at = None;
            let InboxEntry { holders, is_archived, .. } = *entry;
            if is_archived {
                self.mark_delivered(id);
                self.settle_one(id);
            } else if holders > 0 && self.inbox.outcomes.was_sent(id) {
                self.inbox.outcomes.begin_ending(id, outcome);
            } else {
                self.inbox.decide_outcome(id, outcome);
                is_held |= holders > 0;
                erased.insert(id);
            }
        }
        if is_held {
            self.erase_entries(now, &erased, effects);
        } else {
            self.erase_unsent_entries(now, &erased, effects);
        }
    }

    /// Withdraws the notifications whose items [have expired](NotificationMetadata::end_of). It runs before each event,
    /// so no client gets one, and none takes the room of a new one.
    pub(crate) fn withdraw_expired(&mut self, now: Now, effects: &mut Effects) {
        let Some(next_expiry) = self.inbox.next_expiry else { return };
        // A session that has yet to attach may bring a copy.
        if next_expiry.get() > now.unix || self.reattach.is_some() {
            return;
        }
        let has_expired = |entry: &InboxEntry| entry.expires_at.is_some_and(|at| at.get() <= now.unix);
        let expired = self.inbox.waiting.iter().filter(|(_, entry)| has_expired(entry));
        let expired: BTreeSet<LogId> = expired.map(|(id, _)| *id).collect();
        self.end_notifications(now, &expired, NotificationOutcome::Expired, effects);
        self.inbox.next_expiry = self.inbox.waiting.values().filter_map(|entry| entry.expires_at).min();
    }

    /// Withdraws the notifications among these rows whose items this person has published.
    pub(crate) fn withdraw_published_by(
        &mut self,
        now: Now,
        person: &str,
        rows: &[LogRow],
        effects: &mut Effects,
    ) {
        let is_own = |row: &&LogRow| {
            LogEntry::from_row(row)
                .is_ok_and(|entry| NotificationMetadata::is_published_by(&entry.stanza, person))
        };
        self.erase_entries(now, &rows.iter().filter(is_own).map(|row| row.id).collect(), effects);
    }

    /// True if a message is a durable notification from a service of this server.
    fn is_notification(&self, stanza: &Stanza) -> bool {
        let is_service = |from: &Jid| from.local().is_none() && self.hosts.is_pubsub_service(from.domain());
        stanza.message_type() == MessageType::Normal
            && stanza.from().is_some_and(is_service)
            && stanza.has_child("event", ns::PUBSUB_EVENT)
    }

    /// The resources that may get an imported offline message. A notification for one device stays with it, if its id
    /// shows that Stentor has sent it. Other servers give their offline messages to any client.
    pub(super) fn imported_targets(&self, stanza: &Stanza) -> TargetResources {
        if stanza.to().is_none_or(|to| to.is_bare()) || !self.is_notification(stanza) {
            return TargetResources::Any;
        }
        let event = stanza.child("event", ns::PUBSUB_EVENT);
        let prefix = event.as_ref().and_then(event::node_name).map(event::id_prefix);
        match stanza.id().zip(prefix) {
            Some((id, prefix)) if id.starts_with(&prefix) => TargetResources::Device,
            _ => TargetResources::Any,
        }
    }
}
