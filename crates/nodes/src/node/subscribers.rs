//! The subscriptions of a node, with their options (XEP-0060 6.3). Each is a record. Those of a
//! [`relay_address`](super::relay) have a second one there.

use super::SUBSCRIBERS;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityKey, FormatChange, LogId, StoredRecord};
use stentor_entity_core::Hosts;
use stentor_entity_core::node_model::notification::NotificationSubject;
use stentor_entity_core::node_model::{EXPIRE_WITH_PRESENCE, PubSubError, address, gap};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::{RelaySubscriberUpdate, RelaySubscriberUpdates};
use stentor_entity_core::protocol::rooms::MessageAuthor;
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use stentor_entity_core::state::stored;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid, Stanza, is_resource_id, tag_address};

/// Subscriptions of one node.
const SUBSCRIBERS_MAX: usize = 100_000;
/// Subscriptions that the node notifies itself, without a relay.
const DIRECT_MAX: usize = 10_000;
/// Subscriptions of one person, each by another client.
pub(super) const PER_USER_MAX: usize = 200;
/// Notifications in a row that a subscriber may refuse before the subscription ends (12.4).
const REJECTIONS_MAX: u32 = 1_000;
const OPTIONS: &str = "http://jabber.org/protocol/pubsub#subscribe_options";

/// A subscription.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct NodeSubscription {
    v: u8,
    /// True if an owner has approved the subscription, or no approval is needed.
    #[serde(rename = "approved")]
    pub is_approved: bool,
    /// True if the subscriber has asked for a [temporary](super::temporary) subscription.
    #[serde(default, rename = "temporary", skip_serializing_if = "core::ops::Not::not")]
    pub ends_with_presence: bool,
    /// True if its resourcepart is a device's name, although it [looks like an id](Self::may_be_unnamed).
    #[serde(default, rename = "named", skip_serializing_if = "core::ops::Not::not")]
    pub is_named: bool,
    /// When it was last requested, in milliseconds since 1970 UTC. Zero if that was before the node was loaded.
    #[serde(skip)]
    pub requested_at: u64,
    /// True if the subscriber wants notifications.
    pub delivers: bool,
    /// True if a durable notification was left out, and the subscriber does not know yet.
    #[serde(default, rename = "gap", skip_serializing_if = "core::ops::Not::not")]
    pub has_gap: bool,
    /// At a relay: true if the subscription has ended, and the node's earlier notifications are still being passed on.
    #[serde(default, rename = "revoked", skip_serializing_if = "core::ops::Not::not")]
    pub is_revoked: bool,
    /// The relay that notifies the subscriber. It never changes, so that notifications keep their order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relay: Option<u16>,
    /// The entity that receives the notifications.
    #[serde(skip)]
    pub key: Option<EntityKey>,
    /// The number of notifications that were refused in a row.
    #[serde(skip)]
    refused: u32,
    /// The last notification that was refused. Only a later one can report that gap. After a load it is the end of the log.
    #[serde(skip)]
    last_skipped: LogId,
}

impl NodeSubscription {
    fn without_options(is_approved: bool) -> Self {
        Self {
            v: 1,
            is_approved,
            ends_with_presence: false,
            is_named: false,
            requested_at: 0,
            delivers: true,
            has_gap: false,
            is_revoked: false,
            relay: None,
            key: None,
            refused: 0,
            last_skipped: LogId::default(),
        }
    }

    /// A subscription with these options.
    pub(super) fn new(is_approved: bool, options: Option<&SubmittedForm>) -> Result<Self, PubSubError> {
        let mut subscription = Self::without_options(is_approved);
        if let Some(options) = options {
            subscription.submit(options)?;
        }
        Ok(subscription)
    }

    /// A relay's copy of a subscription.
    pub(super) fn from_receiver(update: &RelaySubscriberUpdate, had_gap: bool) -> Self {
        let RelaySubscriberUpdate { is_approved, delivers, has_gap, .. } = *update;
        Self { delivers, has_gap: has_gap || had_gap, ..Self::without_options(is_approved) }
    }

    /// True if the subscriber gets items.
    pub(super) fn is_notified(&self) -> bool {
        self.is_approved && self.delivers
    }

    /// True if Stentor 0.5.0 or earlier may have chosen the resourcepart of `jid`, its address. Those had no prefix.
    pub(super) fn may_be_unnamed(&self, jid: &Jid) -> bool {
        !self.is_named && jid.resource().is_some_and(is_resource_id)
    }

    /// Returns this subscription with an owner's approval.
    pub(super) fn approved(self) -> Self {
        Self { is_approved: true, ..self }
    }

    /// Returns a relay's copy of this subscription after its revocation.
    pub(super) fn revoked(self) -> Self {
        Self { is_revoked: true, ..self }
    }

    /// Applies a submitted form. Unknown options are ignored (XEP-0004 3.1).
    pub(super) fn submit(&mut self, options: &SubmittedForm) -> Result<(), PubSubError> {
        if let Some(value) = options.value("pubsub#deliver") {
            self.delivers = forms::parse_bool(value).ok_or(PubSubError::InvalidOptions)?;
        }
        let (expire, presence) = EXPIRE_WITH_PRESENCE;
        if options.values(expire).is_some() {
            self.ends_with_presence = match options.value(expire).unwrap_or_default() {
                "" => false,
                value if value == presence => true,
                _ => return Err(PubSubError::Unsupported("leased-subscription")),
            };
        }
        Ok(())
    }

    /// The options as a form: to be filled in, or as a result.
    pub(super) fn to_form(&self, kind: &str) -> Element {
        let value = if self.delivers { "1" } else { "0" };
        let deliver = FormField::new("pubsub#deliver", "boolean", "Get notifications").with_value(value);
        let mut fields = vec![deliver];
        if self.ends_with_presence {
            let (expire, presence) = EXPIRE_WITH_PRESENCE;
            fields
                .push(FormField::new(expire, "text-single", "End of the subscription").with_value(presence));
        }
        forms::write(kind, OPTIONS, fields)
    }

    /// The name of its state in XML (4.2).
    pub(super) fn state(&self) -> &'static str {
        if self.is_approved { "subscribed" } else { "pending" }
    }
}

/// The default options of a subscription (6.4).
pub(crate) fn default_options() -> Element {
    NodeSubscription::new(true, None)
        .map_or_else(|_| forms::write("result", OPTIONS, []), |subscription| subscription.to_form("result"))
}

/// An addressed notification for this subscription. It says so if earlier ones were left out.
pub(super) fn with_gap_notice(mut stanza: Stanza, subscription: &NodeSubscription) -> Stanza {
    if subscription.has_gap
        && let Some(subject) = NotificationSubject::of(&stanza)
    {
        gap::add_headers(&mut stanza, &subject);
    }
    stanza
}

/// The entries for the addresses of one person.
fn addresses_of<'a, T>(all: &'a BTreeMap<Jid, T>, who: &BareJid) -> impl Iterator<Item = (&'a Jid, &'a T)> {
    // Addresses sort by their text, so those of one person are adjacent, and the bare one comes first.
    all.range(who.to_jid()..)
        .take_while(move |(jid, _)| jid.as_str().starts_with(who.as_str()))
        .filter(move |(jid, _)| jid.bare() == who.as_str())
}

/// The subscriptions of a node or of a relay, by the subscribed address.
#[derive(Debug, Default)]
pub(super) struct SubscriptionTable {
    direct: BTreeMap<Jid, NodeSubscription>,
    relayed: BTreeMap<Jid, NodeSubscription>,
    /// The number of subscriptions of each relay that has some.
    relays: BTreeMap<u16, usize>,
    /// The changes of subscriptions that were not sent to their relays yet.
    changes: BTreeMap<u16, RelaySubscriberUpdates>,
    /// The addresses whose relays have not confirmed the end of their subscriptions yet.
    leaving: BTreeMap<Jid, LeavingSubscriber>,
    /// The owners who have subscribed these addresses, until the accounts have accepted or refused the notices.
    givers: BTreeMap<Jid, Jid>,
    can_have_relays: bool,
}

/// A former subscriber for whom a relay may still have notifications.
#[derive(Debug)]
struct LeavingSubscriber {
    relay: u16,
    /// The number of its unsubscriptions that the relay has not confirmed.
    unconfirmed: usize,
}

impl SubscriptionTable {
    /// An empty table for the node with this address.
    pub(super) fn for_node(node: &BareJid) -> Self {
        Self { can_have_relays: address::relay_address(node, 0).is_some(), ..Self::default() }
    }

    /// Restores the subscriptions from their records. `tail` is the last notification that may have been refused.
    pub(super) fn recover(&mut self, records: &[StoredRecord], tail: LogId, hosts: &Hosts) {
        for record in records {
            if let Some((jid, subscription)) = Jid::parse(&record.key).ok().zip(stored::decode(&record.value))
            {
                self.insert(hosts, &jid, NodeSubscription { last_skipped: tail, ..subscription });
            }
        }
    }

    fn insert(&mut self, hosts: &Hosts, jid: &Jid, mut subscription: NodeSubscription) {
        if let Some(relay) = subscription.relay {
            *self.relays.entry(relay).or_default() +=
                usize::from(self.relayed.insert(jid.clone(), subscription).is_none());
        } else {
            let jid = hosts.subscribers.intern(jid);
            subscription.key = hosts.entity_or_host(&jid);
            self.direct.insert(jid, subscription);
        }
    }

    /// Notes that an owner subscribes this address. An account of this server decides whether the owner may reach it.
    pub(super) fn record_giver(&mut self, hosts: &Hosts, jid: &Jid, giver: &Jid) {
        if matches!(hosts.entity_of(jid), Some(EntityKey::User(_))) {
            self.givers.insert(jid.clone(), giver.clone());
        }
    }

    /// Names the owner who has subscribed this address in a message to it, while the account has not decided.
    pub(super) fn with_giver(&self, jid: &Jid, message: Stanza) -> Stanza {
        match self.givers.get(jid) {
            Some(giver) => message.with(&MessageAuthor { jid: giver.clone() }.to_element()),
            None => message,
        }
    }

    /// Notes that the account has decided about the subscription of this address.
    pub(super) fn forget_giver(&mut self, jid: &Jid) {
        self.givers.remove(jid);
    }

    /// Finds the entities that receive the notifications.
    pub(super) fn resolve_keys(&mut self, hosts: &Hosts) {
        for (jid, subscription) in self.direct.iter_mut() {
            subscription.key = hosts.entity_or_host(jid);
        }
    }

    /// All subscriptions.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Jid, &NodeSubscription)> {
        self.direct.iter().chain(&self.relayed)
    }

    /// The subscriptions without a relay.
    pub(super) fn direct(&self) -> impl ExactSizeIterator<Item = (&Jid, &NodeSubscription)> {
        self.direct.iter()
    }

    /// The relays that have subscriptions.
    pub(super) fn relays(&self) -> impl Iterator<Item = u16> {
        self.relays.keys().copied()
    }

    /// True if any relay has subscriptions.
    pub(super) fn has_relays(&self) -> bool {
        !self.relays.is_empty()
    }

    /// The changes since the last call, by relay.
    pub(super) fn take_changes(&mut self) -> BTreeMap<u16, RelaySubscriberUpdates> {
        std::mem::take(&mut self.changes)
    }

    fn queue_relay_change(&mut self, jid: &Jid, subscription: &NodeSubscription, has_ended: bool) {
        let NodeSubscription { is_approved, delivers, has_gap, relay: Some(relay), .. } = *subscription
        else {
            return;
        };
        let change = RelaySubscriberUpdate { jid: jid.clone(), has_ended, is_approved, delivers, has_gap };
        self.changes.entry(relay).or_default().all.push(change);
    }

    /// The number of subscriptions.
    pub(super) fn len(&self) -> usize {
        self.direct.len() + self.relayed.len()
    }

    /// The subscription of an address.
    pub(super) fn get(&self, jid: &Jid) -> Option<&NodeSubscription> {
        self.direct.get(jid).or_else(|| self.relayed.get(jid))
    }

    /// The subscriptions that reach a client: those of its address, of its tag, and of its bare address.
    pub(super) fn for_client(&self, jid: &Jid) -> impl Iterator<Item = &NodeSubscription> + use<'_> {
        let of_tag = tag_address(jid).and_then(|device| self.get(&device));
        self.get(jid).into_iter().chain(of_tag).chain(self.get(&jid.to_bare().to_jid()))
    }

    /// The subscriptions of a person.
    pub(super) fn for_user(&self, who: &BareJid) -> impl Iterator<Item = (&Jid, &NodeSubscription)> {
        addresses_of(&self.direct, who).chain(addresses_of(&self.relayed, who))
    }

    /// The subscribers. A person with several subscriptions is listed several times.
    pub(super) fn users(&self) -> impl Iterator<Item = BareJid> {
        self.iter().map(|(jid, _)| jid.to_bare())
    }

    /// True if a new subscription gets a relay while the node notifies this many by itself.
    fn needs_relay(&self, hosts: &Hosts, jid: &Jid, direct: usize) -> bool {
        self.can_have_relays
            && direct >= hosts.relay_subscriptions_max
            && matches!(hosts.entity_of(jid), Some(EntityKey::User(_)))
    }

    /// The relay for a new subscription, if it gets one: the first with room, and without another of this person. An
    /// address that has just left a relay returns to it, so that new notifications follow the earlier ones.
    fn relay_for(&self, hosts: &Hosts, jid: &Jid) -> Option<u16> {
        if let Some(leaving) = self.leaving.get(jid) {
            return Some(leaving.relay);
        }
        let relay_max = hosts.relay_subscriptions_max;
        if !self.needs_relay(hosts, jid, self.direct.len()) {
            return None;
        }
        let who = jid.to_bare();
        let subscribed = self.for_user(&who).filter_map(|(_, subscription)| subscription.relay);
        let leaving = addresses_of(&self.leaving, &who).map(|(_, leaving)| leaving.relay);
        let own: Vec<u16> = subscribed.chain(leaving).collect();
        (0..=u16::MAX).find(|relay| {
            self.relays.get(relay).is_none_or(|count| *count < relay_max) && !own.contains(relay)
        })
    }

    /// The number of a person's subscriptions that count against their limit. Closed web pages may have used it up under
    /// an earlier release, and the next page has to subscribe before these can end.
    pub(super) fn counted_for(&self, who: &BareJid) -> usize {
        let unnamed = self.for_user(who).filter(|(jid, subscription)| subscription.may_be_unnamed(jid));
        self.for_user(who).count() - unnamed.count().min(PER_USER_MAX)
    }

    /// Checks that this address has a subscription, or that there is room for one.
    pub(super) fn check_capacity(&self, hosts: &Hosts, jid: &Jid) -> Result<(), PubSubError> {
        self.check_capacity_for_all(hosts, [jid])
    }

    /// Checks that there is room for all of these addresses that have no subscription. They must be distinct.
    pub(super) fn check_capacity_for_all<'a>(
        &self,
        hosts: &Hosts,
        addresses: impl IntoIterator<Item = &'a Jid>,
    ) -> Result<(), PubSubError> {
        let mut direct = self.direct.len();
        let mut by_user = BTreeMap::new();
        for (added, jid) in addresses.into_iter().filter(|jid| self.get(jid).is_none()).enumerate() {
            let own = by_user.entry(jid.bare()).or_insert_with(|| self.counted_for(&jid.to_bare()));
            let is_direct = !self.leaving.contains_key(jid) && !self.needs_relay(hosts, jid, direct);
            if self.len() + added >= SUBSCRIBERS_MAX {
                return Err(PubSubError::TooManySubscriptions("This node", SUBSCRIBERS_MAX));
            } else if is_direct && direct >= DIRECT_MAX {
                return Err(PubSubError::TooManySubscriptions("This node", DIRECT_MAX));
            } else if *own >= PER_USER_MAX {
                return Err(PubSubError::TooManySubscriptions("At one node, an account", PER_USER_MAX));
            }
            direct += usize::from(is_direct);
            *own += 1;
        }
        Ok(())
    }

    /// Stores whether a subscriber has missed a notification without knowing it. A relay stores that for its own.
    pub(super) fn set_gap(&mut self, jid: &Jid, has_gap: bool, effects: &mut Effects) {
        if let Some(subscription) =
            self.direct.get_mut(jid).filter(|subscription| subscription.has_gap != has_gap)
        {
            subscription.has_gap = has_gap;
            if has_gap {
                effects.limit_reached(format!(
                    "Too many notifications are queued for {jid}, so some were skipped."
                ));
            }
            effects.put(SUBSCRIBERS, jid.as_str(), serde_json::json!(subscription).to_string());
        } else if has_gap && let Some(subscription) = self.relayed.get(jid).cloned() {
            self.queue_relay_change(jid, &NodeSubscription { has_gap, ..subscription }, false);
        }
    }

    /// Notes that a subscriber has refused this notification.
    pub(super) fn record_skipped(&mut self, jid: &Jid, id: LogId) {
        if let Some(subscription) = self.direct.get_mut(jid) {
            subscription.last_skipped = subscription.last_skipped.max(id);
        }
    }

    /// A subscriber has accepted this notification with the notice of a gap. The gap stays if it has refused a later one,
    /// whose confirmation came first.
    pub(super) fn on_gap_reported(&mut self, jid: &Jid, id: LogId, effects: &mut Effects) {
        if self.direct.get(jid).is_some_and(|subscription| subscription.last_skipped < id) {
            self.set_gap(jid, false, effects);
        }
    }

    /// Sets a subscription, and stores it.
    pub(super) fn put(
        &mut self,
        hosts: &Hosts,
        jid: &Jid,
        mut given: NodeSubscription,
        effects: &mut Effects,
    ) {
        given.relay = self.get(jid).map_or_else(|| self.relay_for(hosts, jid), |known| known.relay);
        self.store(hosts, jid, given, effects);
    }

    /// Sets a subscription like [`Self::put`], but assigns no new relay unless the node has no room. This is for an
    /// account that has not confirmed earlier messages of the node, which a relay's messages could overtake.
    pub(super) fn put_direct(
        &mut self,
        hosts: &Hosts,
        jid: &Jid,
        given: NodeSubscription,
        effects: &mut Effects,
    ) {
        if self.get(jid).is_none() && !self.leaving.contains_key(jid) && self.direct.len() < DIRECT_MAX {
            self.store(hosts, jid, given, effects);
        } else {
            self.put(hosts, jid, given, effects);
        }
    }

    fn store(&mut self, hosts: &Hosts, jid: &Jid, mut given: NodeSubscription, effects: &mut Effects) {
        if !hosts.level.allows(FormatChange::DeviceSubscriptions) {
            given.ends_with_presence = false;
            given.is_named = false;
        }
        effects.put(SUBSCRIBERS, jid.as_str(), stored::encode_sorted(&given));
        self.queue_relay_change(jid, &given, false);
        self.insert(hosts, jid, given);
    }

    /// Revokes a subscription. Its relay withdraws the notifications that it has not sent yet.
    pub(super) fn remove(&mut self, jid: &Jid, effects: &mut Effects) -> Option<NodeSubscription> {
        let removed = self.take(jid, effects)?;
        self.queue_relay_change(jid, &NodeSubscription { is_approved: false, ..removed.clone() }, true);
        Some(removed)
    }

    /// Ends a subscription at its subscriber's request. Earlier notifications still arrive.
    pub(super) fn unsubscribe(&mut self, jid: &Jid, effects: &mut Effects) -> Option<NodeSubscription> {
        let removed = self.take(jid, effects)?;
        self.queue_relay_change(jid, &removed, true);
        Some(removed)
    }

    /// Records the unsubscriptions in a message that is in flight to a relay.
    pub(super) fn track_leaving(&mut self, relay: u16, updates: &RelaySubscriberUpdates) {
        for update in updates.all.iter().filter(|update| update.is_unsubscription()) {
            let leaving = self.leaving.entry(update.jid.clone());
            leaving.or_insert(LeavingSubscriber { relay, unconfirmed: 0 }).unconfirmed += 1;
        }
    }

    /// Forgets the unsubscriptions in a message that a relay has confirmed.
    pub(super) fn confirm_leaving(&mut self, updates: &RelaySubscriberUpdates) {
        for update in updates.all.iter().filter(|update| update.is_unsubscription()) {
            let Some(leaving) = self.leaving.get_mut(&update.jid) else { continue };
            leaving.unconfirmed -= 1;
            if leaving.unconfirmed == 0 {
                self.leaving.remove(&update.jid);
            }
        }
    }

    fn take(&mut self, jid: &Jid, effects: &mut Effects) -> Option<NodeSubscription> {
        let removed = self.direct.remove(jid).or_else(|| self.relayed.remove(jid))?;
        effects.delete(SUBSCRIBERS, jid.as_str());
        if let Some(count) = removed.relay.and_then(|relay| self.relays.get_mut(&relay)) {
            *count -= 1;
            self.relays.retain(|_, count| *count > 0);
        }
        Some(removed)
    }

    /// Ends all subscriptions, after the notifications that are in flight.
    pub(super) fn clear(&mut self, effects: &mut Effects) {
        for (jid, _) in std::mem::take(&mut self.direct).into_iter().chain(std::mem::take(&mut self.relayed))
        {
            effects.delete(SUBSCRIBERS, jid.as_str());
        }
        for relay in std::mem::take(&mut self.relays).into_keys() {
            self.changes.insert(relay, RelaySubscriberUpdates { is_cleared: true, all: Vec::new() });
        }
    }

    /// Counts a notification that arrived or was refused. Returns whether the subscription must end, because too many
    /// were refused in a row.
    pub(super) fn record_delivery(&mut self, jid: &Jid, has_arrived: bool) -> bool {
        let Some(subscription) = self.direct.get_mut(jid).or_else(|| self.relayed.get_mut(jid)) else {
            return false;
        };
        subscription.refused = if has_arrived { 0 } else { subscription.refused + 1 };
        subscription.refused >= REJECTIONS_MAX
    }
}
