//! A node of publish-subscribe (XEP-0060): its configuration, affiliations and subscriptions, and the number of its
//! items. It takes requests, and returns decisions. Each item is a record in the store ([`item`]), so a node with
//! thousands of items takes no more memory than an empty one.
//!
//! A person's nodes are records of that person's account (XEP-0163). A node of a publish-subscribe service is an
//! entity of its own, in the crate `nodes`.

pub mod address;
pub mod changes;
pub(crate) mod config;
pub mod event;
mod form;
pub mod gap;
pub mod item;
pub mod notification;
pub mod options;
pub mod overflow;
pub mod page;
pub mod records;
mod rejection;
pub mod shards;
pub mod transfer;

pub(crate) use config::PublishModel;
pub use config::{AccessModel, NodeConfig};
pub use form::roster_groups;
pub use options::NodeHost;
pub use rejection::PubSubError;

use crate::stanza::xep_0004_forms::SubmittedForm;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_xml::{Element, ElementRef as Xml};
use stentor_xmpp::ns;

/// Bytes of a node's name, and of an item's id: both are part of a key of the store.
pub const NAME_MAX: usize = 512;
/// Bytes of all items of one node.
pub const BYTES_MAX: u64 = 16 * 1024 * 1024;
/// Affiliations in a node's record, and subscriptions of a node in an account, which are there too.
const ENTITIES_MAX: usize = 5_000;

/// The child of `<pubsub/>` that says what is requested. Clients write it before or after the elements that go with it,
/// such as `<set/>` and `<publish-options/>`.
pub fn action_element(payload: &Element) -> Option<Xml<'_>> {
    let own = || payload.children().filter(|child| child.namespace() == payload.namespace());
    let is_companion = |child: &Xml<'_>| {
        child.namespace() == ns::PUBSUB && matches!(child.name(), "publish-options" | "configure" | "options")
    };
    own().find(|child| !is_companion(child)).or_else(|| own().next())
}

/// The subscription option that makes a subscription temporary, and its value for that (XEP-0060, "Temporary
/// Subscriptions").
pub const EXPIRE_WITH_PRESENCE: (&str, &str) = ("pubsub#expire", "presence");

/// The options that the payload of a publication has (7.1.5). Their form may omit its type, as Movim's does.
pub fn publish_options(payload: &Element) -> Result<Option<SubmittedForm>, PubSubError> {
    const FORM_TYPE: &str = "http://jabber.org/protocol/pubsub#publish-options";
    let options = payload.child("publish-options", ns::PUBSUB).and_then(SubmittedForm::find_in);
    match options.as_ref().and_then(SubmittedForm::form_type) {
        None | Some(FORM_TYPE) => Ok(options),
        Some(_) => Err(PubSubError::BadForm),
    }
}

/// A node as it is stored. The record has the node's name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    v: u8,
    /// The node's configuration.
    #[serde(default)]
    pub config: NodeConfig,
    /// The number of its items.
    #[serde(default)]
    pub count: u32,
    /// Bytes of their payloads.
    #[serde(default)]
    pub bytes: u64,
    /// The number of publications so far. Items are ordered by it.
    #[serde(default)]
    published: u64,
    /// The id of the last published item, if it still exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Box<str>>,
    /// Affiliations that an owner has given, by bare JID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    affiliations: BTreeMap<Box<str>, NodeAffiliation>,
    /// The affiliations in records of their own. See [`overflow`].
    #[serde(skip)]
    overflow: BTreeMap<Box<str>, NodeAffiliation>,
    /// The addresses of subscribers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    subscribers: Vec<Box<str>>,
}

/// A person's affiliation with a node (4.1). The nodes of an account have the account as their only owner, and nobody
/// else publishes there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeAffiliation {
    /// May do everything.
    Owner,
    /// May publish and read.
    Publisher,
    /// May publish, but not read.
    PublishOnly,
    /// May read a node that is closed to others.
    Member,
    /// May not read a node that is open to others.
    Outcast,
}

/// The relation of a requester to the owner, according to the owner's roster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OwnerRelation<'a> {
    /// The owner.
    Owner,
    /// Sees the owner's presence, and is in these groups of the owner's roster.
    Contact(&'a [Box<str>]),
    /// Anybody else.
    NonContact,
}

/// The position of a published item, and the number of items that it displaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ItemPlacement {
    /// The number by which items are ordered.
    pub position: u64,
    /// How many of the oldest items have to be removed.
    pub evictions: u32,
}

impl NodeRecord {
    /// An empty node.
    pub fn new(config: NodeConfig) -> Self {
        Self { v: 1, config, ..Self::default() }
    }

    /// Parses the output of [`NodeRecord::to_json`]; `None` if it is invalid.
    pub fn parse(json: &[u8]) -> Option<Self> {
        stored::decode(json)
    }

    /// Encodes the node for the store.
    pub fn to_json(&self) -> Vec<u8> {
        stored::encode(self)
    }

    /// Checks that `who`, a bare JID, may read the node and get its notifications (4.5).
    pub fn check_access(&self, who: &str, relation: &OwnerRelation<'_>) -> Result<(), PubSubError> {
        let affiliation = self.affiliation(who);
        match (relation, affiliation) {
            (OwnerRelation::Owner, _) => return Ok(()),
            (_, Some(NodeAffiliation::Owner | NodeAffiliation::Publisher | NodeAffiliation::Member)) => {
                return Ok(());
            }
            (_, Some(NodeAffiliation::Outcast | NodeAffiliation::PublishOnly)) => {
                return Err(PubSubError::Forbidden);
            }
            (_, None) => {}
        }
        match (self.config.access_model(), relation) {
            (AccessModel::Open, _) | (AccessModel::Presence, OwnerRelation::Contact(_)) => Ok(()),
            (AccessModel::Presence, _) => Err(PubSubError::PresenceRequired),
            (AccessModel::Roster, OwnerRelation::Contact(groups)) => {
                let allowed = self.config.groups();
                let is_allowed = groups.iter().any(|group| allowed.contains(&&**group));
                if is_allowed { Ok(()) } else { Err(PubSubError::NotInGroup) }
            }
            (AccessModel::Roster, _) => Err(PubSubError::NotInGroup),
            (AccessModel::Authorize, _) => Err(PubSubError::SubscriptionRequired),
            (AccessModel::Whitelist, _) => Err(PubSubError::Closed),
        }
    }

    /// Checks that `who`, a bare JID, may publish here (4.1, 16.4.4).
    pub fn check_publisher(
        &self,
        who: &str,
        is_subscribed: impl FnOnce() -> bool,
    ) -> Result<(), PubSubError> {
        let is_allowed = match (self.affiliation(who), self.config.publish_model()) {
            (Some(NodeAffiliation::Owner | NodeAffiliation::Publisher | NodeAffiliation::PublishOnly), _) => {
                true
            }
            (Some(NodeAffiliation::Outcast), _) => false,
            (_, PublishModel::Anybody) => true,
            (_, PublishModel::Subscribers) => is_subscribed(),
            (_, PublishModel::Named) => false,
        };
        if is_allowed { Ok(()) } else { Err(PubSubError::Forbidden) }
    }

    /// The affiliation that an owner has given to somebody.
    pub fn affiliation(&self, who: &str) -> Option<NodeAffiliation> {
        self.affiliations.get(who).or_else(|| self.overflow.get(who)).copied()
    }

    /// Restores the counters from the items themselves: their number, their bytes, and the greatest position.
    pub fn recount(&mut self, count: u32, bytes: u64, published: u64) {
        self.count = count;
        self.bytes = bytes;
        self.published = self.published.max(published);
    }

    /// An id for an item whose publisher chose none. No other item of this node has ever had it, and no item of an
    /// earlier node with the same name.
    pub fn next_id(&self, unix: u64) -> Box<str> {
        format!("{unix:x}-{:x}", self.published + 1).into()
    }

    /// Adds an item with this id and size (7.1.2). `replaced` is the size of the item that had the same id, if there
    /// was one.
    pub fn publish(
        &mut self,
        id: &str,
        size: usize,
        replaced: Option<u64>,
    ) -> Result<ItemPlacement, PubSubError> {
        let before = replaced.unwrap_or(0);
        let size = size as u64;
        let count = self.count + u32::from(replaced.is_none());
        let evictions = count.saturating_sub(self.config.items_max());
        if evictions > 0 && self.config.rejects_when_full() {
            return Err(PubSubError::Full(self.config.items_max().into(), "items"));
        }
        let bytes = self.bytes.saturating_sub(before) + size;
        // If other items have to be removed, their sizes are not known yet, so this limit is not checked.
        if bytes > BYTES_MAX && evictions == 0 {
            return Err(PubSubError::Full(BYTES_MAX, "bytes"));
        }
        self.count = count;
        self.bytes = bytes;
        self.published += 1;
        self.last = Some(id.into());
        Ok(ItemPlacement { position: self.published, evictions })
    }

    /// An item of this size was removed.
    pub fn on_item_removed(&mut self, id: &str, size: u64) {
        self.count = self.count.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(size);
        if self.last.as_deref() == Some(id) {
            self.last = None;
        }
    }

    /// All items were removed (8.5).
    pub fn purge(&mut self) {
        self.count = 0;
        self.bytes = 0;
        self.last = None;
    }

    /// The addresses of subscribers.
    pub fn subscribers(&self) -> impl Iterator<Item = &str> {
        self.subscribers.iter().map(AsRef::as_ref)
    }

    /// Subscribes an address (6.1). A repeated request changes nothing.
    pub fn subscribe(&mut self, who: &str) -> Result<(), PubSubError> {
        if self.subscribers.iter().any(|subscriber| **subscriber == *who) {
            return Ok(());
        }
        if self.subscribers.len() >= ENTITIES_MAX {
            return Err(PubSubError::TooManySubscriptions("This node", ENTITIES_MAX));
        }
        self.subscribers.push(who.into());
        Ok(())
    }

    /// Ends the subscription of an address (6.2).
    pub fn unsubscribe(&mut self, who: &str) -> Result<(), PubSubError> {
        let index = self.subscribers.iter().position(|subscriber| **subscriber == *who);
        self.subscribers.remove(index.ok_or(PubSubError::NotSubscribed)?);
        Ok(())
    }

    /// Ends the affiliation and all subscriptions of a bare JID. Returns whether it had any.
    pub fn remove_user(&mut self, who: &str) -> bool {
        let before = self.subscribers.len();
        self.subscribers.retain(|subscriber| subscriber.split('/').next() != Some(who));
        self.affiliations.remove(who).is_some() || self.subscribers.len() < before
    }

    /// People with an affiliation, and which one they have.
    pub fn affiliations(&self) -> impl Iterator<Item = (&str, NodeAffiliation)> {
        self.affiliations.iter().chain(&self.overflow).map(|(who, affiliation)| (&**who, *affiliation))
    }

    /// The bare JIDs of the owners of a service's node.
    pub fn owners(&self) -> impl Iterator<Item = &str> {
        let owners =
            self.affiliations.iter().filter(|(_, affiliation)| **affiliation == NodeAffiliation::Owner);
        owners.map(|(owner, _)| &**owner)
    }

    /// Gives somebody an affiliation at an account's node, by bare JID, or takes it away (8.9.2).
    pub fn set_affiliation(
        &mut self,
        who: &str,
        affiliation: Option<NodeAffiliation>,
    ) -> Result<(), PubSubError> {
        match affiliation {
            None => {
                self.affiliations.remove(who);
            }
            Some(_) if self.affiliations.len() >= ENTITIES_MAX && !self.affiliations.contains_key(who) => {
                return Err(PubSubError::QuotaExceeded("A node", ENTITIES_MAX as u64, "affiliations"));
            }
            Some(affiliation) => {
                self.affiliations.insert(who.into(), affiliation);
            }
        }
        Ok(())
    }
}

impl NodeAffiliation {
    const ALL: [Self; 5] = [Self::Owner, Self::Publisher, Self::PublishOnly, Self::Member, Self::Outcast];

    /// Its name in XML (4.1).
    pub const fn name(self) -> &'static str {
        match self {
            Self::Owner => "owner",
            Self::Publisher => "publisher",
            Self::PublishOnly => "publish-only",
            Self::Member => "member",
            Self::Outcast => "outcast",
        }
    }

    /// The affiliation with this name in XML. `none` gives `Some(None)`, an unknown name gives `None`.
    pub(crate) fn parse(name: &str) -> Option<Option<Self>> {
        let known = Self::ALL.into_iter().find(|affiliation| affiliation.name() == name);
        if name == "none" { Some(None) } else { known.map(Some) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 4.5: (access model, the result for a friend, for a servant, for a non-contact).
    #[test]
    fn access_model_decides_who_may_read() {
        use PubSubError::{Closed, NotInGroup, PresenceRequired};
        let cases = [
            ("open", Ok(()), Ok(()), Ok(())),
            ("presence", Ok(()), Ok(()), Err(PresenceRequired)),
            ("roster", Ok(()), Err(NotInGroup), Err(NotInGroup)),
            ("whitelist", Err(Closed), Err(Closed), Err(Closed)),
        ];
        let friends = ["Friends".into()];
        let servants = ["Servants".into()];
        for (model, friend, servant, non_contact) in cases {
            let mut node = NodeRecord::new(NodeConfig::with_options(&[
                ("access_model", model),
                ("roster_groups_allowed", "Friends"),
            ]));
            assert_eq!(node.check_access("a@b", &OwnerRelation::Contact(&friends)), friend, "{model}");
            assert_eq!(node.check_access("a@b", &OwnerRelation::Contact(&servants)), servant, "{model}");
            assert_eq!(node.check_access("a@b", &OwnerRelation::NonContact), non_contact, "{model}");
            assert_eq!(node.check_access("a@b", &OwnerRelation::Owner), Ok(()), "{model}");
            node.set_affiliation("a@b", Some(NodeAffiliation::Member)).unwrap();
            node.set_affiliation("c@d", Some(NodeAffiliation::Outcast)).unwrap();
            assert_eq!(node.check_access("a@b", &OwnerRelation::NonContact), Ok(()), "{model}: a member");
            assert_eq!(
                node.check_access("c@d", &OwnerRelation::Contact(&friends)),
                Err(PubSubError::Forbidden),
                "{model}"
            );
        }
    }

    #[test]
    fn full_node_drops_the_oldest_or_refuses() {
        let mut singleton = NodeRecord::new(NodeConfig::default());
        assert_eq!(singleton.publish("a", 10, None), Ok(ItemPlacement { position: 1, evictions: 0 }));
        assert_eq!(singleton.publish("a", 12, Some(10)), Ok(ItemPlacement { position: 2, evictions: 0 }));
        assert_eq!(singleton.publish("b", 5, None), Ok(ItemPlacement { position: 3, evictions: 1 }));
        singleton.on_item_removed("a", 12);
        assert_eq!((singleton.count, singleton.bytes, singleton.last.as_deref()), (1, 5, Some("b")));

        let mut keeps_all = NodeRecord::new(NodeConfig::with_options(&[("max_items", "max")]));
        for number in 0..options::ITEMS_MAX {
            keeps_all.publish(&number.to_string(), 1, None).unwrap();
        }
        assert_eq!(keeps_all.publish("one more", 1, None), Err(PubSubError::Full(10_000, "items")));
        assert!(keeps_all.publish("7", 1, Some(1)).is_ok(), "one that is there can change");
    }

    #[test]
    fn stored_node_is_read_back() {
        let mut node = NodeRecord::new(NodeConfig::with_options(&[("title", "Princely Musings")]));
        node.publish("a", 3, None).unwrap();
        node.subscribe("romeo@example.net").unwrap();
        node.set_affiliation("a@b", Some(NodeAffiliation::Member)).unwrap();
        assert_eq!(NodeRecord::parse(&node.to_json()), Some(node));
    }
}
