//! Elements between nodes, their service and accounts. Times are in milliseconds since 1970 UTC.

use super::{ChildElements, FlagAttribute, InternalElement, TextChildren, TextContent};
use crate::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_xmpp::{BareJid, Jid, Stanza};

pub(super) const NS: &str = "urn:stentor:nodes:1";
const RELATION: &str = "urn:stentor:relation:1";
const LAST_ITEMS: &str = "urn:stentor:last-items:0";

elements! { NS;
    /// From a node to its service: its creator, its title, and whether everybody may see it. A deleted node has none.
    NodeListingUpdate = "listing" { by: Option<Box<str>>, title: Option<Box<str>>, is_public: Option<bool> = "public" }
    /// From a node to its service: the rights of some people. A person without any has no relation with it any more.
    NodeUserUpdates = "people" { all: Vec<NodeUserRights> = ChildElements }
    /// A person's affiliation and subscriptions at a node.
    NodeUserRights = "person" { jid: BareJid, affiliation: Option<Box<str>>, subscriptions: Vec<NodeSubscriptionInfo> = ChildElements }
    /// A subscribed address, and the state of its subscription.
    NodeSubscriptionInfo = "subscription" { jid: Box<str>, state: Box<str> }
    /// From a node to its service: a change of the time at which it wants to be woken.
    #[derive(Copy)]
    WakeTimeChange = "due" { before: Option<u64>, after: Option<u64> }
    /// From the service to a node that has asked for this time.
    WakeNode = "wake" { at: u64 }
    /// Names a shard of the service in a message from it or to it. Shards have no address that a stanza could name.
    ServiceShardTag = "part" { number: u16 }
    /// In a request on its way to a shard: the relations that the service itself has stored, as JSON.
    LegacyRelations = "earlier" { relations: String = TextContent }
    /// From an account: it was removed. From the service to a node: this account was.
    /// With `keeps_node`, from format level 8, a node stays even if it loses its last owner.
    NodeUserRemoval = "removed" { jid: Option<BareJid>, keeps_node: bool = FlagAttribute("keep", "true") }
    /// To an account: the sender has given it a right, at this time. Notices from before format level 4 lack it.
    GrantNotice = "granted" { at: Option<u64> }
    /// From a node to an account: whether it wants to know when clients come online.
    PresenceInterest = "follows" { is: bool }
    /// From a node to an account, from format level 8: the subscription of this address ends with its session, and with
    /// `ends_with_presence` also when its client becomes unavailable.
    TemporarySubscriptionNotice = "temporary" { jid: Jid, ends_with_presence: bool = FlagAttribute("presence", "1") }
    /// In an account's request to unsubscribe: it applies only if the subscription is still temporary.
    OnlyIfTemporary = "if-temporary" {}
    /// In a publication: the round in which the account has sent it. Equal requests from the round `since` on can be
    /// without a response.
    #[derive(Copy)]
    PublishRound = "round" { round: u64 = "is", since: u64 }
    /// In a request for a form: the groups of the sender's roster.
    RosterGroupNames = "groups" { names: Vec<String> = TextChildren("group", NS) }
    /// In a notification to a contact: the contact's addresses that have subscribed. With `is_last`, interested clients
    /// have the item already.
    SubscribedAddresses = "subscribed" { is_last: bool = "last", addresses: Vec<Jid> = TextChildren("jid", NS) }
    /// From an account to itself: bookmarks a room, or without a name removes its bookmark. With `old_name`, none is
    /// added, but one that has this name is renamed.
    SetBookmark = "bookmark" -> () { room: String, name: Option<String>, old_name: Option<String> }
    /// From a node to one of its relays: changes of subscriptions, after the end of all earlier ones if `is_cleared`.
    #[derive(Default)]
    RelaySubscriberUpdates = "receivers" { is_cleared: bool = "clear", all: Vec<RelaySubscriberUpdate> = ChildElements }
    /// A change of one subscription at a relay. One that has ended and is not approved was revoked.
    RelaySubscriberUpdate = "receiver" {
        jid: Jid,
        has_ended: bool = FlagAttribute("ended", "1"),
        is_approved: bool = FlagAttribute("approved", "1"),
        delivers: bool = FlagAttribute("delivers", "1"),
        has_gap: bool = FlagAttribute("gap", "1"),
    }
    /// In a notification to a relay: whether all its subscribers get it, and how many of them at a time.
    RelayFanout = "spread" { is_for_all: bool = "all", window: u16 }
    /// From a node to a relay, in the last item for one subscriber: the relay passes it on.
    RelayedLastItem = "last-item" { to: Jid }
    /// In a durable notification of an item, from format level 7. It stays there while the notification waits, and is
    /// removed before a client or another server gets it.
    NotificationMetadata = "metadata" {
        publisher: Option<Box<str>> = "by",
        expires_at: Option<u64> = "until",
        /// True if the notification counts like a message for push and for the webhooks about absence.
        wakes: bool = FlagAttribute("wake", "1"),
        /// True if a webhook gets the outcome. From format level 8.
        reports_outcome: bool = FlagAttribute("report", "1"),
        /// Set if the notification [has ended](crate::node_model::notification::ended) on its way.
        end: Option<NotificationOutcome>,
    }
    /// From a node to a subscribed address, from format level 8: the notifications of these items must not be delivered.
    /// Without items, that holds for all publications.
    NotificationWithdrawal = "withdrawal" {
        node: Box<str>,
        /// If set, notifications that were sent after this time stay.
        until: Option<u64>,
        items: Vec<Box<str>> = TextChildren("item", NS),
    }
    /// From an account to itself: work on its nodes is due.
    PepMaintenance = "upkeep" {}
}

impl NotificationMetadata {
    /// The outcome of a notification that must not be delivered any more.
    ///
    /// It expires by the wall clock. The [expiry time](crate::Hosts::expiry_time) lags after a downtime, just when a fleet
    /// fetches its commands. It still protects the item itself.
    pub fn end_of(stanza: &Stanza, unix: u64) -> Option<NotificationOutcome> {
        let metadata = Self::from_stanza(stanza)?;
        let has_expired = metadata.expires_at.is_some_and(|at| at <= unix);
        metadata.end.or(has_expired.then_some(NotificationOutcome::Expired))
    }

    /// True for a notification whose outcome a webhook gets.
    pub fn is_reported(stanza: &Stanza) -> bool {
        Self::from_stanza(stanza).is_some_and(|metadata| metadata.reports_outcome)
    }

    /// True for a notification of an item that this bare address has published.
    pub fn is_published_by(stanza: &Stanza, person: &str) -> bool {
        Self::from_stanza(stanza).is_some_and(|metadata| metadata.publisher.as_deref() == Some(person))
    }

    /// True for a notification that wakes its subscriber.
    pub fn is_waking(stanza: &Stanza) -> bool {
        Self::from_stanza(stanza).is_some_and(|metadata| metadata.wakes)
    }
}

impl NotificationWithdrawal {
    /// True if it applies to a notification with this subject. The caller compares the service and the subscriber.
    pub fn covers(&self, subject: &NotificationSubject) -> bool {
        let is_named =
            self.items.is_empty() || subject.item.as_ref().is_some_and(|id| self.items.contains(id));
        let is_later = self.until.is_some_and(|until| subject.sent_at() > Some(until));
        subject.is_publication && subject.node == self.node && is_named && !is_later
    }
}

impl RelaySubscriberUpdate {
    /// True if the subscriber has ended the subscription, and still gets the notifications before this change.
    pub fn is_unsubscription(&self) -> bool {
        self.has_ended && self.is_approved
    }

    /// True if the subscription ends at once.
    pub fn is_revocation(&self) -> bool {
        self.has_ended && !self.is_approved
    }
}

elements! { RELATION;
    /// From a node to its owner's account: how does the roster list this person?
    GetRosterRelation = "relation" -> RosterRelationInfo { jid: BareJid }
    /// A contact's subscription to the account's presence, and its roster groups. A response has no address.
    RosterRelationInfo = "relation" {
        jid: Option<BareJid>,
        is_contact: bool = FlagAttribute("contact", "1"),
        groups: Vec<Box<str>> = TextChildren("group", RELATION),
    }
    /// From a node: it asks about these people and wants their changes, or needs no more reports.
    WatchRosterRelations = "relations" { is_over: bool = FlagAttribute("end", "1"), people: Vec<WatchedContact> = ChildElements }
    /// A person whose roster relation a node watches.
    WatchedContact = "person" { jid: BareJid }
    /// From the account: the requested relations, or a later change.
    RosterRelations = "relations" { all: Vec<RosterRelationInfo> = ChildElements }
}

elements! { LAST_ITEMS;
    /// From a client's account to a contact: the client wants the last items of these nodes. With
    /// `includes_subscribed`, also those of the nodes to which it has subscribed.
    LastItemsRequest = "last-items" {
        includes_subscribed: bool = FlagAttribute("subscribed", "1"),
        nodes: Vec<Box<str>> = TextChildren("node", LAST_ITEMS),
    }
}

impl NodeUserRights {
    /// True if the person has an affiliation or a subscription.
    pub fn has_relation(&self) -> bool {
        self.affiliation.is_some() || !self.subscriptions.is_empty()
    }
}
