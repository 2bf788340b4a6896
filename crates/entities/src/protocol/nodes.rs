//! Elements between nodes, their service and accounts. Times are in milliseconds since 1970 UTC.

use super::{Children, Flag, Text, Texts};
use stentor_xmpp::{BareJid, Jid};

const NS: &str = "urn:stentor:nodes:1";
const RELATION: &str = "urn:stentor:relation:1";
const LAST_ITEMS: &str = "urn:stentor:last-items:0";

elements! { NS;
    /// From a node to its service: its creator, its title, and whether everybody may see it. A deleted node has none.
    Listed = "listing" { by: Option<Box<str>>, title: Option<Box<str>>, is_public: Option<bool> = "public" }
    /// From a node to its service: the rights of some people. A person without any has no relation with it any more.
    People = "people" { all: Vec<Person> = Children }
    /// A person's affiliation and subscriptions at a node.
    Person = "person" { jid: BareJid, affiliation: Option<Box<str>>, subscriptions: Vec<Subscription> = Children }
    /// A subscribed address, and the state of its subscription.
    Subscription = "subscription" { jid: Box<str>, state: Box<str> }
    /// From a node to its service: a change of the time at which it wants to be woken.
    #[derive(Copy)]
    Due = "due" { before: Option<u64>, after: Option<u64> }
    /// From the service to a node that has asked for this time.
    Wake = "wake" { at: u64 }
    /// Names a part of the service in a message from it or to it. Parts have no address that a stanza could name.
    Part = "part" { number: u16 }
    /// In a request on its way to a part: the relations that the service itself has stored, as JSON.
    Earlier = "earlier" { relations: String = Text }
    /// From an account: it was removed. From the service to a node: this account was.
    Removed = "removed" { jid: Option<BareJid> }
    /// To an account: the sender has given it a right.
    Granted = "granted" {}
    /// From a node to an account: whether it wants to know when clients come online.
    Follows = "follows" { is: bool }
    /// In a publication: the round in which the account has sent it. Equal requests from the round `since` on can be
    /// without an answer.
    #[derive(Copy)]
    Stamp = "round" { round: u64 = "is", since: u64 }
    /// In a request for a form: the groups of the sender's roster.
    Groups = "groups" { names: Vec<String> = Texts("group", NS) }
    /// In a notification to a contact: the contact's addresses that have subscribed. With `is_last`, interested clients
    /// have the item already.
    Subscribed = "subscribed" { is_last: bool = "last", addresses: Vec<Jid> = Texts("jid", NS) }
    /// From an account to itself: bookmarks a room, or without a name removes its bookmark. With `old_name`, none is
    /// added, but one that has this name is renamed.
    Bookmark = "bookmark" -> () { room: String, name: Option<String>, old_name: Option<String> }
    /// From a node to one of its relays: changes of subscriptions, after the end of all earlier ones if `is_cleared`.
    #[derive(Default)]
    Receivers = "receivers" { is_cleared: bool = "clear", all: Vec<Receiver> = Children }
    /// One of these changes.
    Receiver = "receiver" {
        jid: Jid,
        has_ended: bool = Flag("ended", "1"),
        is_approved: bool = Flag("approved", "1"),
        delivers: bool = Flag("delivers", "1"),
        has_gap: bool = Flag("gap", "1"),
    }
    /// In a notification to a relay: whether all its subscribers get it, and how many of them at a time.
    Spread = "spread" { is_for_all: bool = "all", window: u16 }
    /// From an account to itself: work on its nodes is due.
    Upkeep = "upkeep" {}
}

elements! { RELATION;
    /// From a node to its owner's account: how does the roster list this person?
    AskRelation = "relation" -> Relation { jid: BareJid }
    /// A contact's subscription to the account's presence, and its roster groups. An answer has no address.
    Relation = "relation" {
        jid: Option<BareJid>,
        is_contact: bool = Flag("contact", "1"),
        groups: Vec<Box<str>> = Texts("group", RELATION),
    }
    /// From a node: it asks about these people and wants their changes, or needs no more reports.
    AskRelations = "relations" { is_over: bool = Flag("end", "1"), people: Vec<Asked> = Children }
    /// One of these people.
    Asked = "person" { jid: BareJid }
    /// From the account: the answer, or a later change.
    Relations = "relations" { all: Vec<Relation> = Children }
}

elements! { LAST_ITEMS;
    /// From a client's account to a contact: the client wants the last items of these nodes.
    LastItems = "last-items" { nodes: Vec<Box<str>> = Texts("node", LAST_ITEMS) }
}
