//! Messages that a node sends by itself: notifications to subscribers (XEP-0060 7.1.2, 12.2 to 12.4), and reports to
//! its service.

use super::load::OUTBOX_MAX;
use super::subscribers::with_gap_notice;
use super::{ServiceNode, timer};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, EntityKey, FormatChange, ForwardConfirmation, Now};
use stentor_entity_core::UserLimits;
use stentor_entity_core::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_entity_core::node_model::{AccessModel, PubSubError, address, event, gap, shards};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{
    self, NodeListingUpdate, NodeUserRights, NodeUserUpdates, NotificationMetadata, RelayFanout,
    RelaySubscriberUpdates, ServiceShardTag,
};
use stentor_entity_core::protocol::rooms::MessageAuthor;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, MessageType, Stanza, StanzaCondition, StanzaError, StanzaErrorType, ns};

/// Bytes of notifications of one node that are not confirmed.
const OUTBOX_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Settled entries that may stay in the log until the next write, and for how many milliseconds.
const SETTLED_MAX: usize = 256;
const SETTLE_DELAY: u64 = 2_000;
/// Forwards that a node and its relays have in flight together, and at least one each. It is the budget of this
/// background work: a chat message waits behind so many in the mailboxes, and in the database.
const IN_FLIGHT_MAX: usize = 64;
/// People in one report to the service.
const USERS_PER_REPORT_MAX: usize = 500;

pub(super) fn outbox_limits() -> UserLimits {
    UserLimits { outbox_max: OUTBOX_MAX, outbox_bytes_max: OUTBOX_BYTES_MAX, ..UserLimits::default() }
}

impl ServiceNode {
    /// Checks that there is room for the notifications of one more item.
    pub(super) fn check_outbox(&self) -> Result<(), PubSubError> {
        let uses_outbox = self.node.config.is_durable() || self.subscribers.has_relays();
        let is_behind = uses_outbox && self.delivery.is_full(&outbox_limits(), &self.key);
        if is_behind { Err(PubSubError::Backlogged(OUTBOX_MAX, OUTBOX_BYTES_MAX)) } else { Ok(()) }
    }

    /// Notifies the owners of a changed subscription, if they want that (`pubsub#notify_sub`).
    pub(super) fn notify_owners(&mut self, now: Now, subscriber: &Jid, state: &str, effects: &mut Effects) {
        if !self.node.config.notifies_owners() {
            return;
        }
        let mut stanza = Stanza::message(MessageType::Headline).with_from(self.address());
        stanza.set_id(Some(&self.next_id(now)));
        stanza.push(&event::subscription(&self.name, subscriber.as_str(), state));
        for owner in self.owners().filter(|owner| *owner != subscriber.bare()) {
            stanza.set_to(Jid::parse(owner).ok());
            self.hosts.send(stanza.clone(), effects);
        }
    }

    /// Notifies all subscribers who want notifications.
    pub(super) fn notify(&mut self, now: Now, event: &Element, effects: &mut Effects) {
        self.broadcast(now, event, None, false, effects);
    }

    /// Notifies all subscribers who want notifications of a publication.
    pub(super) fn notify_published(
        &mut self,
        now: Now,
        event: &Element,
        publisher: Option<&str>,
        effects: &mut Effects,
    ) {
        let wakes = self.node.config.wakes_subscribers();
        let reports_outcome = self.node.config.reports_outcomes()
            && self.hosts.level.allows(FormatChange::NotificationOutcomes);
        let metadata = self.metadata(now.unix, publisher);
        let metadata = metadata.map(|metadata| NotificationMetadata { wakes, reports_outcome, ..metadata });
        self.broadcast(now, event, metadata, false, effects);
    }

    /// The metadata for a notification of an item that was published at the time `at`. `None` if it will not wait.
    pub(super) fn metadata(&self, at: u64, publisher: Option<&str>) -> Option<NotificationMetadata> {
        let config = &self.node.config;
        config.is_durable().then(|| NotificationMetadata {
            publisher: publisher.map(Into::into),
            expires_at: config.expiry().map(|lifetime| at.saturating_add(lifetime)),
            wakes: false,
            reports_outcome: false,
            end: None,
        })
    }

    /// Notifies all subscribers.
    pub(super) fn notify_all(&mut self, now: Now, event: &Element, effects: &mut Effects) {
        self.broadcast(now, event, None, true, effects);
    }

    /// A notification without a recipient.
    pub(super) fn notification(
        &mut self,
        now: Now,
        event: &Element,
        metadata: Option<NotificationMetadata>,
    ) -> Stanza {
        let is_durable = self.node.config.is_durable();
        // 12.7: a headline is not stored for people who are offline.
        let kind = if is_durable { MessageType::Normal } else { MessageType::Headline };
        let mut stanza = Stanza::message(kind).with_from(self.address());
        stanza.set_id(Some(&self.next_id(now)));
        stanza.push(event);
        if is_durable {
            // The node keeps the items, so archives need not.
            stanza.push(&ElementBuilder::new("no-permanent-store", ns::HINTS).build());
        }
        if let Some(metadata) = metadata {
            stanza.push(&metadata.to_element());
        }
        stanza
    }

    fn next_id(&mut self, now: Now) -> String {
        self.event_count += 1;
        event::notification_id(&self.name, now.unix, self.event_count)
    }

    fn broadcast(
        &mut self,
        now: Now,
        event: &Element,
        metadata: Option<NotificationMetadata>,
        is_for_all: bool,
        effects: &mut Effects,
    ) {
        if self.subscribers.len() == 0 {
            return;
        }
        let is_durable = self.node.config.is_durable();
        let stanza = self.notification(now, event, metadata);
        // The publisher also gets a response.
        effects.reserve(self.subscribers.direct().len() + 1);
        let mut kept = Vec::new();
        let mut remote = Vec::new();
        let mut unroutable = Vec::new();
        for (jid, subscription) in
            self.subscribers.direct().filter(|(_, subscription)| is_for_all || subscription.is_notified())
        {
            let stanza = self.subscribers.with_giver(jid, stanza.clone().with_to(jid.clone()));
            match subscription.key.clone() {
                None => unroutable.push(stanza),
                Some(target) if !is_durable => effects.send(target, EntityEvent::Relay(stanza)),
                Some(target @ EntityKey::Domain(_)) => remote.push((target, stanza)),
                // A local account decides itself what it keeps.
                Some(target) => kept.push((target, with_gap_notice(stanza, subscription))),
            }
        }
        for stanza in &unroutable {
            self.delivery.report_unstored(now, &self.hosts, stanza, false, effects);
        }
        // The event for all is the node's deletion. No later notification could report that it was left out.
        if !is_for_all {
            remote = self.admit_remote(now, remote, effects);
        }
        kept.append(&mut remote);
        self.fan_out(now, kept, stanza, is_for_all, effects);
    }

    /// Sends the addressed messages in `direct` reliably, and has the relays pass `stanza` on to their subscribers.
    pub(super) fn fan_out(
        &mut self,
        now: Now,
        direct: Vec<(EntityKey, Stanza)>,
        stanza: Stanza,
        is_for_all: bool,
        effects: &mut Effects,
    ) {
        let window = (IN_FLIGHT_MAX / (1 + self.subscribers.relays().count())).max(1);
        self.delivery.post_windowed(now, direct, window, effects);
        if self.subscribers.has_relays() {
            self.sync_relays(now, effects);
            let relays: Vec<u16> = self.subscribers.relays().collect();
            let stanza = stanza.with(&RelayFanout { is_for_all, window: window as u16 }.to_element());
            for relay in relays {
                self.post_to_relay(now, relay, stanza.clone(), effects);
            }
        }
    }

    /// Sends the relays the changes of their subscriptions. Call it before a notification, and after each event.
    pub(super) fn sync_relays(&mut self, now: Now, effects: &mut Effects) {
        for (relay, RelaySubscriberUpdates { is_cleared, all }) in self.subscribers.take_changes() {
            if is_cleared {
                let clear = RelaySubscriberUpdates { is_cleared, all: Vec::new() };
                self.post_to_relay(now, relay, clear.to_message(self.key.jid(), &self.service), effects);
            }
            for chunk in all.chunks(USERS_PER_REPORT_MAX) {
                let changes = RelaySubscriberUpdates { is_cleared: false, all: chunk.to_vec() };
                self.subscribers.track_leaving(relay, &changes);
                self.post_to_relay(now, relay, changes.to_message(self.key.jid(), &self.service), effects);
            }
        }
    }

    fn post_to_relay(&mut self, now: Now, relay: u16, stanza: Stanza, effects: &mut Effects) {
        if let Some(relay) = address::relay_address(self.key.jid(), relay) {
            let stanza = stanza.with_to(relay.to_jid());
            self.delivery.post(now, EntityKey::Node(relay), stanza, effects);
        }
    }

    /// Sends a person a message that must not be lost, whatever the node's configuration.
    pub(super) fn send_reliably(&mut self, now: Now, to: &Jid, message: Stanza, effects: &mut Effects) {
        let Some(target) = self.hosts.entity_of(to) else { return };
        let mut stanza = message.with_from(self.address()).with_to(to.clone());
        stanza.set_id(Some(&self.next_id(now)));
        self.delivery.post(now, target, stanza, effects);
    }

    /// Removes refused messages from the log.
    pub(super) fn remove_rejected(&mut self, now: Now, effects: &mut Effects) {
        while let Some((id, stanza, error)) = self.delivery.first_rejected() {
            // An undeliverable error says nothing about its recipient's subscription.
            let to = if stanza.is_error() { None } else { stanza.to().cloned() };
            let names_giver = MessageAuthor::is_in(stanza);
            let stanza = stanza.clone();
            let error = error.clone();
            // The queue for another server does not know what it has sent on an earlier connection.
            let may_have_arrived = self
                .delivery
                .outbox_entry(id)
                .is_some_and(|entry| matches!(entry.target, EntityKey::Domain(_)));
            self.delivery.remove_rejected(id);
            effects.remove(id);
            if let Some(outcome) = NotificationOutcome::from_refusal(&error) {
                self.delivery.report_outcome(now, &self.hosts, &stanza, outcome, may_have_arrived, effects);
                continue;
            }
            self.delivery.report_unstored(now, &self.hosts, &stanza, may_have_arrived, effects);
            let Some(to) = to else { continue };
            if names_giver {
                self.subscribers.forget_giver(&to);
            }
            if names_giver && error.condition == StanzaCondition::Forbidden {
                // The owner who has given the subscription may not reach the account.
                self.drop_subscription(now, &to, effects);
            } else {
                self.subscribers.record_skipped(&to, id);
                self.on_bounce(now, &to, &error, effects);
            }
        }
    }

    /// Ends a subscription without a notice to the subscriber.
    pub(super) fn drop_subscription(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        if self.revoke_subscription(now, jid, effects) {
            self.notify_owners(now, jid, "none", effects);
            self.report_users(now, [jid.to_bare()], effects);
        }
    }

    /// Handles the confirmation of a reliable message.
    pub(super) fn on_confirm(&mut self, now: Now, confirmation: ForwardConfirmation, effects: &mut Effects) {
        let target = confirmation.target.clone();
        let id = confirmation.id;
        self.notify_after_late_report(now, &confirmation, effects);
        if let Some(stanza) = self.delivery.on_confirm(now, confirmation, effects)
            && let Some(to) = stanza.to()
        {
            if let Some(updates) = RelaySubscriberUpdates::from_stanza(&stanza) {
                self.subscribers.confirm_leaving(&updates);
                self.withdraw_after_relay(now, &updates, effects);
            }
            if MessageAuthor::is_in(&stanza) {
                self.subscribers.forget_giver(to);
            }
            self.subscribers.record_delivery(to, true);
            if gap::reported(&stanza).is_some() {
                self.subscribers.on_gap_reported(to, id, effects);
            }
            if let EntityKey::Domain(domain) = &target
                && NotificationMetadata::is_reported(&stanza)
            {
                let is_component = self.hosts.components.contains_key(domain.as_str());
                let outcome = if is_component {
                    NotificationOutcome::Delivered
                } else {
                    NotificationOutcome::Forwarded
                };
                self.delivery.report_outcome(now, &self.hosts, &stanza, outcome, true, effects);
                self.settle(now, effects);
            }
        }
        self.remove_rejected(now, effects);
        self.resume_last_items(&target, effects);
        match self.delivery.settled_count() {
            0 => {}
            SETTLED_MAX.. => self.settle(now, effects),
            _ => effects.ensure_timer(SETTLE_DELAY, timer::SETTLE),
        }
    }

    /// Handles a bounced notification (12.4). A subscriber who no longer exists loses the subscription at once. Other
    /// errors are counted. An account of this server that has no room for more at the moment stays subscribed.
    pub(super) fn on_bounce(&mut self, now: Now, to: &Jid, error: &StanzaError, effects: &mut Effects) {
        if self.subscribers.get(to).is_none() {
            return;
        }
        let is_temporary = error.kind == StanzaErrorType::Wait;
        let is_local = matches!(self.hosts.entity_or_host(to), Some(EntityKey::User(_)));
        let is_gone =
            !is_temporary && matches!(error.condition, StanzaCondition::Gone | StanzaCondition::ItemNotFound);
        // A local account that refuses a notification for good does not exist, or does not want it.
        if self.node.config.is_durable() && !is_gone && (is_temporary || !is_local) {
            self.record_gap(now, to, effects);
        }
        if is_temporary && is_local {
            return;
        }
        if is_gone {
            self.drop_subscription(now, to, effects);
        } else if self.subscribers.record_delivery(to, false) {
            self.resolve_subscription(now, to, false, effects);
        }
    }

    /// Notes that a subscriber has missed a notification. A later one reports that. A local account then emits the event.
    pub(super) fn record_gap(&mut self, now: Now, jid: &Jid, effects: &mut Effects) {
        let is_new_and_remote = self.subscribers.get(jid).is_some_and(|subscription| {
            !subscription.has_gap && matches!(subscription.key, Some(EntityKey::Domain(_)))
        });
        if is_new_and_remote {
            let subject = NotificationSubject::of_subscription(self.address(), &self.name, jid.clone());
            self.delivery.emit_gap(now, &self.hosts, &subject, effects);
        }
        self.subscribers.set_gap(jid, true, effects);
    }

    /// Removes settled entries from the log.
    pub(super) fn settle(&mut self, now: Now, effects: &mut Effects) {
        for settled in self.delivery.take_settled(now, effects) {
            effects.remove(settled.id);
        }
    }

    /// Reports to the service how the node is listed, or that it was deleted.
    pub(super) fn report_listing(&mut self, now: Now, effects: &mut Effects) {
        let is_public = self.node.config.access_model() != AccessModel::Whitelist;
        let by = self.creation.as_ref().map(|creation| (*creation.by).into());
        let (title, is_public) = by.as_ref().map(|_| (self.node.config.title().into(), is_public)).unzip();
        let listing = NodeListingUpdate { by, title, is_public }.to_element();
        self.report_change(now, None, listing, effects);
    }

    /// Reports to the service the affiliations and subscriptions of these people.
    pub(super) fn report_users(&mut self, now: Now, users: impl Into<Vec<BareJid>>, effects: &mut Effects) {
        let users = users.into();
        self.notify_other_hosts(now, &users, effects);
        if self.node.config.sends_last_on_presence() {
            self.notify_presence_interest(now, users.clone(), effects);
        }
        let mut by_shard: BTreeMap<Option<u16>, Vec<NodeUserRights>> = BTreeMap::new();
        for who in users {
            by_shard.entry(self.shard_for(&who)).or_default().push(self.user_relations(who));
        }
        for (shard, users) in by_shard {
            for users in users.chunks(USERS_PER_REPORT_MAX) {
                let updates = NodeUserUpdates { all: users.to_vec() }.to_element();
                self.report_change(now, shard, updates, effects);
            }
        }
    }

    /// Sends a report that changes a list of the service. Responses wait until it is confirmed.
    fn report_change(&mut self, now: Now, shard: Option<u16>, content: Element, effects: &mut Effects) {
        self.send_to_service(now, shard, content, effects);
        self.parked_responses.await_report(self.delivery.tail(), &self.hosts, effects);
    }

    /// The shard of the service to which the node reports this person.
    pub(super) fn shard_for(&self, who: &BareJid) -> Option<u16> {
        self.has_shards.then(|| shards::for_user(who))
    }

    /// A person's affiliation and subscriptions.
    pub(super) fn user_relations(&self, jid: BareJid) -> NodeUserRights {
        let subscriptions = self.subscribers.for_user(&jid);
        let subscriptions = subscriptions
            .map(|(jid, subscription)| nodes::NodeSubscriptionInfo {
                jid: jid.as_str().into(),
                state: subscription.state().into(),
            })
            .collect();
        let affiliation = if self.creation.is_some() { self.node.affiliation(jid.as_str()) } else { None };
        NodeUserRights {
            affiliation: affiliation.map(|affiliation| affiliation.name().into()),
            subscriptions,
            jid,
        }
    }

    /// Sends a report to the service, or to one of its shards.
    pub(super) fn send_to_service(
        &mut self,
        now: Now,
        shard: Option<u16>,
        content: Element,
        effects: &mut Effects,
    ) {
        let stanza = Stanza::message(MessageType::Normal).with_from(self.key.jid());
        let mut stanza = stanza.with_to(self.address()).with(&content);
        if let Some(shard) = shard {
            stanza.push(&ServiceShardTag { number: shard }.to_element());
        }
        self.delivery.post(now, shards::key(&self.service, shard), stanza, effects);
    }
}
