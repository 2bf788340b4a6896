//! The subscriptions of a node, with their options (XEP-0060 6.3). Each is a record.

use super::SUBSCRIBERS;
use crate::pubsub::model::Refusal;
use crate::stanza::xep_0004_forms::{self as forms, Field, Submitted};
use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Effects, Key, Record};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Jid};

/// Subscriptions of one node.
pub(super) const SUBSCRIBERS_MAX: usize = 10_000;
/// Subscriptions of one person, each by another client.
const OF_PERSON_MAX: usize = 200;
/// Notifications in a row that a subscriber may refuse before the subscription ends (12.4).
const REFUSED_MAX: u32 = 1_000;
const OPTIONS: &str = "http://jabber.org/protocol/pubsub#subscribe_options";

/// A subscription.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Subscription {
    v: u8,
    /// True if an owner has approved the subscription, or no approval is needed.
    #[serde(rename = "approved")]
    pub is_approved: bool,
    /// True if the subscriber wants notifications.
    pub delivers: bool,
    /// True if a durable notification was left out, and the subscriber does not know yet.
    #[serde(default, rename = "gap", skip_serializing_if = "core::ops::Not::not")]
    pub has_gap: bool,
    /// The entity that receives the notifications.
    #[serde(skip)]
    pub key: Option<Key>,
    /// The number of notifications that were refused in a row.
    #[serde(skip)]
    refused: u32,
}

impl Subscription {
    /// A subscription with these options.
    pub(super) fn new(is_approved: bool, options: Option<&Submitted>) -> Result<Self, Refusal> {
        let mut subscription =
            Self { v: 1, is_approved, delivers: true, has_gap: false, key: None, refused: 0 };
        if let Some(options) = options {
            subscription.submit(options)?;
        }
        Ok(subscription)
    }

    /// The same subscription with an owner's approval.
    pub(super) fn approved(self) -> Self {
        Self { is_approved: true, ..self }
    }

    /// Applies a submitted form. Unknown options are ignored (XEP-0004 3.1).
    pub(super) fn submit(&mut self, options: &Submitted) -> Result<(), Refusal> {
        if let Some(value) = options.value("pubsub#deliver") {
            self.delivers = forms::boolean(value).ok_or(Refusal::InvalidOptions)?;
        }
        Ok(())
    }

    /// The options as a form: to be filled in, or as a result.
    pub(super) fn to_form(&self, kind: &str) -> Element {
        let value = if self.delivers { "1" } else { "0" };
        let deliver = Field::new("pubsub#deliver", "boolean", "Get notifications").with(value);
        forms::write(kind, OPTIONS, [deliver])
    }

    /// The name of its state in XML (4.2).
    pub(super) fn state(&self) -> &'static str {
        if self.is_approved { "subscribed" } else { "pending" }
    }
}

/// The default options of a subscription (6.4).
pub(crate) fn default_options() -> Element {
    Subscription::new(true, None)
        .map_or_else(|_| forms::write("result", OPTIONS, []), |it| it.to_form("result"))
}

/// The subscriptions, by the subscribed address.
#[derive(Debug, Default)]
pub(super) struct Subscribers(BTreeMap<Jid, Subscription>);

impl Subscribers {
    /// Restores the subscriptions from their records.
    pub(super) fn recover(records: &[Record], hosts: &Hosts) -> Self {
        let read = |record: &Record| {
            let jid = hosts.subscribers.address(&Jid::parse(&record.key).ok()?);
            Some((jid, stored::read::<Subscription>(&record.value)?))
        };
        let mut all = Self(records.iter().filter_map(read).collect());
        all.find(hosts);
        all
    }

    /// Finds the entities that receive the notifications.
    pub(super) fn find(&mut self, hosts: &Hosts) {
        self.0.iter_mut().for_each(|(jid, subscription)| subscription.key = hosts.reader_of(jid));
    }

    /// All of them.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Jid, &Subscription)> {
        self.0.iter()
    }

    /// The number of subscriptions.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The subscription of an address.
    pub(super) fn get(&self, jid: &Jid) -> Option<&Subscription> {
        self.0.get(jid)
    }

    /// The subscriptions of a person.
    pub(super) fn of(&self, who: &BareJid) -> impl Iterator<Item = (&Jid, &Subscription)> {
        // Addresses sort by their text, so those of one person are adjacent, and the bare one comes first.
        let start = who.to_jid();
        self.0
            .range(start..)
            .take_while(move |(jid, _)| jid.as_str().starts_with(who.as_str()))
            .filter(move |(jid, _)| jid.bare() == who.as_str())
    }

    /// The subscribers. A person with several subscriptions is listed several times.
    pub(super) fn people(&self) -> impl Iterator<Item = BareJid> {
        self.0.keys().map(Jid::to_bare)
    }

    /// Checks that this address has a subscription, or that there is room for one.
    pub(super) fn check_room(&self, jid: &Jid) -> Result<(), Refusal> {
        if self.0.contains_key(jid) {
            Ok(())
        } else if self.0.len() >= SUBSCRIBERS_MAX {
            Err(Refusal::TooManySubscriptions("This node", SUBSCRIBERS_MAX))
        } else if self.of(&jid.to_bare()).count() >= OF_PERSON_MAX {
            Err(Refusal::TooManySubscriptions("At one node, an account", OF_PERSON_MAX))
        } else {
            Ok(())
        }
    }

    /// Stores whether a subscriber has missed a notification without knowing it.
    pub(super) fn set_gap(&mut self, jid: &Jid, has_gap: bool, effects: &mut Effects) {
        if let Some(subscription) = self.0.get_mut(jid).filter(|it| it.has_gap != has_gap) {
            subscription.has_gap = has_gap;
            effects.put(SUBSCRIBERS, jid.as_str(), serde_json::json!(subscription).to_string());
        }
    }

    /// Sets a subscription, and stores it.
    pub(super) fn put(&mut self, hosts: &Hosts, jid: &Jid, given: Subscription, effects: &mut Effects) {
        effects.put(SUBSCRIBERS, jid.as_str(), stored::write_sorted(&given));
        let jid = hosts.subscribers.address(jid);
        let key = hosts.reader_of(&jid);
        self.0.insert(jid, Subscription { key, ..given });
    }

    /// Ends a subscription.
    pub(super) fn remove(&mut self, jid: &Jid, effects: &mut Effects) -> Option<Subscription> {
        let removed = self.0.remove(jid)?;
        effects.delete(SUBSCRIBERS, jid.as_str());
        Some(removed)
    }

    /// Ends all of them.
    pub(super) fn clear(&mut self, effects: &mut Effects) {
        for jid in std::mem::take(&mut self.0).into_keys() {
            effects.delete(SUBSCRIBERS, jid.as_str());
        }
    }

    /// Counts a notification that arrived or was refused. Returns whether the subscription must end, because too many
    /// were refused in a row.
    pub(super) fn note(&mut self, jid: &Jid, has_arrived: bool) -> bool {
        let Some(subscription) = self.0.get_mut(jid) else { return false };
        subscription.refused = if has_arrived { 0 } else { subscription.refused + 1 };
        subscription.refused >= REFUSED_MAX
    }
}
