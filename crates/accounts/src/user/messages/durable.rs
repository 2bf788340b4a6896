//! Notifications that must not be lost, from the publish-subscribe services of this server (XEP-0060 8.2,
//! `pubsub#notification_type`).
//!
//! Somebody can subscribe with the address of one device. RFC 6121 8.5.3.2.1 does not let other resources have a
//! message to a resource that does not exist. So the account keeps the notification until that resource is back. A
//! device may never come back. So its notifications leave room for messages to the person, and old ones make room for
//! new ones.
//!
//! A notification follows its item, by the [`NotificationMetadata`] in it: it is withdrawn when the item expires, or
//! when its publisher is erased.

use super::drop_notices::DroppedKind;
use super::inbox::InboxEntry;
use super::last_items::ItemNotification;
use crate::user::User;
use crate::user::messages::DeliveryDecision;
use crate::user::received::{FilterStep, ReceivedStanza, rejected};
use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId, LogRow, Now};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::node_model::event;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaCondition, ns};

/// Milliseconds for which a notification waits for its device, if others need the room: 30 days.
const NOTIFICATION_TTL: u64 = 30 * 24 * 3_600 * 1_000;

/// True for a durable notification from a service of any server, unless it begins or ends a subscription.
pub(super) fn is_ordinary_notification(stanza: &Stanza) -> bool {
    let is_ordinary =
        || stanza.child("event", ns::PUBSUB_EVENT).is_some_and(|event| !event::changes_subscription(&event));
    stanza.message_type() == MessageType::Normal
        && stanza.from().is_some_and(|from| from.local().is_none())
        // The metadata spare parsing the payload.
        && (NotificationMetadata::is_in(stanza) || is_ordinary())
}

impl User {
    /// Keeps a notification for the device in its address. One to the bare JID continues like any other message, if
    /// there is room for it.
    ///
    /// A node's last item is not sent reliably. For a client that is online it is stored too, or it would overtake the
    /// notifications in the log, and be copied to other devices. It is dropped if a newer item has overtaken it.
    pub(crate) fn store_notification(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, is_reliable, .. } = received;
        if !self.is_notification(stanza) {
            return FilterStep::Continue;
        }
        let Some(to) = stanza.to() else { return FilterStep::Continue };
        if NotificationMetadata::has_expired(stanza, now.unix) {
            return FilterStep::CONSUMED;
        }
        let item = ItemNotification::from_stanza(stanza);
        if !is_reliable && item.is_some_and(|item| self.latest_notifications.has_overtaken(item)) {
            return FilterStep::CONSUMED;
        }
        let is_online = match to.resource() {
            Some(name) => self.resources.iter().any(|resource| resource.name() == name),
            None => self.resources.iter().any(|resource| resource.accepts_messages()),
        };
        if !is_reliable && !is_online {
            return FilterStep::Continue;
        }
        let delivery = if is_online { DeliveryDecision::Named } else { DeliveryDecision::Offline };
        let has_room = is_online || to.is_bare() || self.evict_device_notifications(now, effects);
        let fits = has_room
            && (self.has_capacity_for(delivery, stanza) || self.evict_for_backend(now, stanza, effects));
        if !fits {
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
        let targets = if to.is_bare() { TargetResources::Any } else { TargetResources::Device };
        self.store_and_deliver(now, LogEntry::new(now, EntryDirection::In(targets), stanza.clone()), effects);
        FilterStep::CONSUMED
    }

    /// Withdraws the notifications whose items [have expired](NotificationMetadata::has_expired). It runs before each
    /// event, so no client gets one, and none takes the room of a new one.
    pub(crate) fn withdraw_expired(&mut self, now: Now, effects: &mut Effects) {
        let Some(next_expiry) = self.inbox.next_expiry else { return };
        // A session that has yet to attach may bring a copy.
        if next_expiry.get() > now.unix || self.reattach.is_some() {
            return;
        }
        let has_expired = |entry: &InboxEntry| entry.expires_at.is_some_and(|at| at.get() <= now.unix);
        let expired = self.inbox.waiting.iter().filter(|(_, entry)| has_expired(entry));
        let is_held = expired.clone().any(|(_, entry)| entry.holders > 0);
        let expired: BTreeSet<LogId> = expired.map(|(id, _)| *id).collect();
        if is_held {
            self.erase_entries(now, &expired, effects);
        } else {
            self.erase_unsent_entries(now, &expired, effects);
        }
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

    /// Evicts old notifications if the limit is reached. Returns true if one more may wait for a device.
    fn evict_device_notifications(&mut self, now: Now, effects: &mut Effects) -> bool {
        let max = self.hosts.limits.offline_messages_max / 2;
        if self.inbox.device_only().count() < max {
            return true;
        }
        let is_old = |id: &LogId| id_timestamp(*id) + NOTIFICATION_TTL < self.hosts.expiry_time(now.unix);
        let old: Vec<LogId> = self.inbox.device_only().filter(is_old).collect();
        self.drop_offline(now, DroppedKind::Notifications, &old, effects);
        self.inbox.device_only().count() < max
    }
}
