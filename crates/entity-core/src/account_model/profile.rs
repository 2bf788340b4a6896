//! Reads an account's names and picture from the store, so that a list of people loads no account. Also names a new account.

use super::records::CREDENTIALS;
use super::records::collection::{ACCOUNT, STATE};
use crate::node_model::item::{self, ITEMS, NODES};
use crate::node_model::{AccessModel, NodeRecord};
use crate::protocol::InternalElement;
use crate::protocol::operators::OnBehalfRequest;
use crate::stored;
use serde_json::Value;
use stentor_engine::{Collection, EntityCommand, QueryResult, StoreQuery};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Stanza, ns};

/// The node with the nickname (XEP-0172), which is also the namespace of its item.
pub const NICK_NODE: &str = "http://jabber.org/protocol/nick";
/// The node with the pictures (XEP-0084). The id of each is its hash.
pub const AVATAR_DATA_NODE: &str = "urn:xmpp:avatar:data";
/// The node with the vCard4 (XEP-0292).
pub const VCARD4_NODE: &str = "urn:xmpp:vcard4";
/// The namespace of a vCard4.
pub const VCARD4: &str = "urn:ietf:params:xml:ns:vcard-4.0";
/// The collection with the vCard of XEP-0054.
pub const VCARDS: Collection = Collection("vcard");
/// The record with that vCard.
pub const VCARD_RECORD: &str = "vcard-temp";
/// The record that exists if a client has written a vCard4 since. The card then only has what a vCard4 cannot express.
pub const REPLACED_RECORD: &str = "replaced";
/// The record of the picture's hash, in the collection `state`.
pub const AVATAR_RECORD: &str = "avatar";
/// The record whose key `assigned` has the name that an administrator has given the account, in the collection `state`.
/// From format level 7.
pub const NAME_RECORD: &str = "name";

/// Items of a node among which the newest is looked for. Clients keep only one.
const ITEMS_MAX: u32 = 8;
/// Characters of a name that lists show. A longer one ends with an ellipsis.
const NAME_CHARS_MAX: usize = 100;

/// An account's names and picture.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProfileSummary {
    /// The name that an administrator has given the account. Rosters have it in place of the other names.
    pub assigned_name: Option<String>,
    /// The name that the account publishes for its contacts.
    pub nickname: Option<String>,
    /// The full name in its vCard.
    pub full_name: Option<String>,
    /// The SHA-1 of its picture, in hexadecimal.
    pub picture_hash: Option<String>,
}

impl ProfileSummary {
    /// The full name, followed by the nickname if that is not a part of it.
    pub fn name(&self) -> Option<String> {
        match (&self.full_name, &self.nickname) {
            (Some(full_name), Some(nickname)) if !full_name.contains(nickname) => {
                Some(format!("{full_name} ({nickname})"))
            }
            (full_name, nickname) => full_name.as_ref().or(nickname.as_ref()).cloned(),
        }
    }

    /// The store queries whose results [`Self::read`] takes.
    pub fn queries() -> Vec<StoreQuery> {
        let record = |collection, key: &str| StoreQuery::Record { collection, key: key.into() };
        vec![
            record(ACCOUNT, CREDENTIALS),
            assigned_name_query(),
            record(STATE, AVATAR_RECORD),
            record(VCARDS, VCARD_RECORD),
            items_query(VCARD4_NODE),
            items_query(NICK_NODE),
        ]
    }

    /// Parses the query results. `None` if there is no account.
    pub fn read(results: Vec<QueryResult>) -> Option<Self> {
        let [QueryResult::Record(Some(_)), assigned, avatar, vcard, vcard4, nick] =
            <[QueryResult; 6]>::try_from(results).ok()?
        else {
            return None;
        };
        let vcard = record_text(&vcard, "xml").and_then(|xml| Element::parse(&xml, ns::VCARD).ok());
        let vcard4 = newest_payload(VCARD4_NODE, vcard4);
        // A vCard4 is never older than the other form.
        let card_field = |name: &str, old_name: &str| match &vcard4 {
            // Earlier versions could store an empty name before the real one.
            Some(card) => {
                let mut fields = card.children().filter(|field| field.is(name, VCARD4));
                fields.find_map(|field| single_line(&field.child("text", VCARD4)?.text()))
            }
            None => single_line(&vcard.as_ref()?.child(old_name, ns::VCARD)?.text()),
        };
        let published = newest_payload(NICK_NODE, nick).and_then(|nick| single_line(&nick.text()));
        Some(Self {
            assigned_name: assigned_name(&assigned),
            nickname: published.or_else(|| card_field("nickname", "NICKNAME")),
            full_name: card_field("fn", "FN"),
            picture_hash: record_text(&avatar, "hash"),
        })
    }
}

/// The store queries whose results [`public_name`] takes.
pub fn public_name_queries() -> [StoreQuery; 2] {
    [VCARD_RECORD, REPLACED_RECORD].map(|key| StoreQuery::Record { collection: VCARDS, key: key.into() })
}

/// The name that everybody may read: that in the vCard of XEP-0054, unless a vCard4 has replaced it. The nodes with the
/// other names may be only for contacts.
pub fn public_name(results: &[QueryResult]) -> Option<String> {
    let [vcard, QueryResult::Record(None)] = results else { return None };
    let vcard = Element::parse(&record_text(vcard, "xml")?, ns::VCARD).ok()?;
    ["FN", "NICKNAME"].into_iter().find_map(|field| single_line(&vcard.child(field, ns::VCARD)?.text()))
}

/// The store queries whose results [`contact_name`] takes.
pub fn contact_name_queries() -> Vec<StoreQuery> {
    let node = StoreQuery::Record { collection: NODES, key: NICK_NODE.into() };
    [assigned_name_query(), node, items_query(NICK_NODE)].into_iter().chain(public_name_queries()).collect()
}

/// The name under which the server puts an account on a roster: the one that an administrator has given it, or else that
/// in its profile. Apps show it in place of the nickname, so the latter is the nickname, if all contacts may read that.
/// Otherwise it is the public name.
pub fn contact_name(results: Vec<QueryResult>) -> Option<String> {
    let [assigned, node, items, public @ ..] = <[QueryResult; 5]>::try_from(results).ok()?;
    if let Some(name) = assigned_name(&assigned) {
        return Some(name);
    }
    if let QueryResult::Record(Some(node)) = node
        && let Some(node) = NodeRecord::parse(&node.value)
        && matches!(node.config.access_model(), AccessModel::Open | AccessModel::Presence)
        && let Some(nickname) = newest_payload(NICK_NODE, items).and_then(|nick| single_line(&nick.text()))
    {
        return Some(nickname);
    }
    public_name(&public)
}

/// The name of a contact that an operator or an invitation has added: its [`contact_name`], or else its username.
pub fn contact_name_or_username(account: &BareJid, results: Vec<QueryResult>) -> String {
    contact_name(results).unwrap_or_else(|| account.local().unwrap_or_else(|| account.domain()).to_owned())
}

fn assigned_name_query() -> StoreQuery {
    StoreQuery::Record { collection: STATE, key: NAME_RECORD.into() }
}

fn assigned_name(result: &QueryResult) -> Option<String> {
    record_text(result, "assigned")
}

/// The commands that give a new account its name, in the vCard and as the nickname. They replace the whole vCard.
pub fn naming_commands(account: &BareJid, name: &str) -> [EntityCommand; 2] {
    let card = ElementBuilder::new("vCard", ns::VCARD).open("FN", ns::VCARD).text(name).close();
    let card = card.open("NICKNAME", ns::VCARD).text(name).build();
    let publish =
        ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB).attr("node", NICK_NODE);
    let nick =
        publish.open("item", ns::PUBSUB).attr("id", "current").open("nick", NICK_NODE).text(name).build();
    [card, nick].map(|payload| {
        let request = Stanza::iq(IqType::Set, "name").with_to(account.to_jid()).with(&payload);
        let xml = String::from_utf8_lossy(&request.to_bytes()).into_owned();
        EntityCommand::Request(OnBehalfRequest { xml }.to_iq())
    })
}

/// A string in the JSON of a record.
fn record_text(result: &QueryResult, key: &str) -> Option<String> {
    let QueryResult::Record(Some(record)) = result else { return None };
    Some(stored::decode::<Value>(&record.value)?.get(key)?.as_str()?.to_owned())
}

fn items_query(node: &str) -> StoreQuery {
    StoreQuery::RecordsBetween {
        collection: ITEMS,
        after: Some(item::key(node, "")),
        before: Some(item::key(node, "\u{10ffff}")),
        is_backward: false,
        limit: ITEMS_MAX,
    }
}

fn newest_payload(node: &str, result: QueryResult) -> Option<Element> {
    let (_, newest) = item::parse_items(node, Some(result)).pop()?;
    newest.payload()
}

/// A name as one line of bounded length. `None` if it is blank.
pub fn single_line(text: &str) -> Option<String> {
    let mut name = text.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((end, _)) = name.char_indices().nth(NAME_CHARS_MAX) {
        name.truncate(end);
        name.push('…');
    }
    (!name.is_empty()).then_some(name)
}
