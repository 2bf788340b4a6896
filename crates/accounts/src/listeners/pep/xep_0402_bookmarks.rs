//! XEP-0402 PEP Native Bookmarks, version 1.2.0: each room is an item of a node. Old clients only know the list of
//! XEP-0048, in a node of its own or in private storage (XEP-0049). They read and change the same rooms by that list.
//!
//! Other content of such a list stays in private storage. So does a room without a valid address. The rooms of
//! groups have [rules of their own](super::group_bookmarks).

use super::group_bookmarks::DefaultNickname;
use super::{PepView, xep_0049_private_storage as private};
use crate::listeners::pep;
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, and_then, query_then};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::QueryResult;
use stentor_entity_core::node_model::{NodeConfig, NodeRecord, PubSubError, event, item};
use stentor_entity_core::protocol::nodes::SetBookmark;
use stentor_transfer::bookmarks::{to_legacy, to_native};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::Jid;
use stentor_xmpp::ns::{BOOKMARKS, OLD_BOOKMARKS as OLD, PUBSUB};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    account_features: &[
        "urn:xmpp:bookmarks:1#compat",
        "urn:xmpp:bookmarks:1#compat-pep",
        "urn:xmpp:bookmarks-conversion:0",
    ],
    namespaces: &[PUBSUB],
    ..ProtocolFeature::named("XEP-0402", "PEP Native Bookmarks", "1.2.0")
};

/// The id of the item with the complete list (XEP-0048 4.1).
pub(super) const CURRENT: &str = "current";

/// An item of the node, and its id.
type Bookmark = (Box<str>, item::ItemRecord);

/// Continues with the complete list.
type BookmarkListCallback = fn(&mut PepView<'_>, &IqRequest<'_>, &Element) -> HandlerResult;

/// True if the element is the complete list.
pub(crate) fn is_list(element: ElementRef<'_>) -> bool {
    element.is("storage", OLD)
}

/// Responds to a request to private storage with the complete list.
pub(crate) fn for_private_storage() -> HandlerResult {
    with_list(|account, request, list| {
        account.mark_bookmarks_seen(request, list);
        Ok(HandlerResponse::Payload(
            ElementBuilder::new("query", private::NAMESPACE).child(list.root()).build(),
        ))
    })
}

/// Responds to a request for the items of the node with the complete list.
pub(crate) fn as_items() -> HandlerResult {
    with_list(|account, request, list| {
        account.mark_bookmarks_seen(request, list);
        let items = ElementBuilder::new("pubsub", PUBSUB).open("items", PUBSUB).attr("node", OLD);
        let item = items.open("item", PUBSUB).attr("id", CURRENT).child(list.root());
        Ok(HandlerResponse::Payload(item.build()))
    })
}

/// Continues with the node of the complete list, and with whether it is stored. That is only so if a client has created
/// or configured it. Otherwise it exists as long as [`BOOKMARKS`].
pub(super) fn with_legacy_node(
    next: impl FnOnce(&mut PepView<'_>, &IqRequest<'_>, NodeRecord, bool) -> HandlerResult + Send + 'static,
) -> HandlerResult {
    let next = |account: &mut PepView<'_>,
                request: &IqRequest<'_>,
                query_result: Vec<QueryResult>|
     -> HandlerResult {
        match (pep::parse_node(query_result.first()), pep::parse_node(query_result.get(1))) {
            (Some(node), _) => next(account, request, node, true),
            (None, Some(_)) => next(account, request, NodeRecord::new(pep::default_config(OLD)), false),
            (None, None) => Err(PubSubError::NodeNotFound.into()),
        }
    };
    query_then(vec![pep::query(OLD), pep::query(BOOKMARKS)], next)
}

/// Sends the complete list to the user's client that requests last items (XEP-0163 4.3.4). Some clients never ask for the
/// list. Without it, they would save one that lacks all rooms.
pub(super) fn send_as_last_item() -> HandlerResult {
    with_legacy_node(|_, _, node, _| {
        if !node.config.sends_last_on_presence() {
            return Ok(HandlerResponse::Deferred);
        }
        with_list(|account, request, list| {
            let item = list_item(request, list);
            let last = account.last_item_notification(OLD, &NodeRecord::default(), CURRENT, &item);
            account.send_copy(&last, request.from.clone());
            Ok(HandlerResponse::Deferred)
        })
    })
}

/// The complete list as an item that is published now.
fn list_item(request: &IqRequest<'_>, list: &Element) -> item::ItemRecord {
    item::ItemRecord::new(0, request.now.unix, item::serialize_payload(list.root()))
}

/// Notifies the user's legacy clients if the list has changed, because the node did. Then it returns `response`. A
/// legacy client that is not notified of a removed room restores it with the next list that it saves.
pub(crate) fn notify_legacy_clients(
    account: &mut PepView<'_>,
    request: &IqRequest<'_>,
    node: &str,
    response: HandlerResponse,
) -> HandlerResult {
    if node != BOOKMARKS || !account.any_client_may_want(OLD) {
        return Ok(response);
    }
    let next = with_list(|account, request, list| {
        account.notify_list(request, list);
        Ok(HandlerResponse::Empty)
    });
    and_then(account, request, next, |_, _, _| Ok(response))
}

/// Changes a bookmark for the server. One that exists is not replaced. The request must have exclusive access.
pub(super) fn change_for_server(SetBookmark { room, name, old_name }: SetBookmark) -> HandlerResult {
    with_bookmarks(move |account, _, _, items| {
        let existing = BookmarkIndex::new(&items).find(&room);
        let id: Box<str> = existing.map_or_else(|| room.as_str().into(), |(id, _)| id.clone());
        let Some(name) = name else {
            account.set_bookmark_unseen(&room, false);
            return pep::publish::remove_items(BOOKMARKS.into(), vec![id], true);
        };
        let is_new = existing.is_none();
        let new = ElementBuilder::new("conference", BOOKMARKS).attr("name", name);
        let new = match (existing.and_then(|(_, item)| item.payload()), old_name) {
            (None, None) => new.attr("autojoin", "true"),
            (Some(old), Some(name)) if old.attribute("name") == Some(&name) => {
                let new = match old.attribute("autojoin") {
                    Some(autojoin) => new.attr("autojoin", autojoin),
                    None => new,
                };
                old.children().fold(new, ElementBuilder::child)
            }
            _ => return Ok(HandlerResponse::Empty),
        };
        let xml = item::serialize_payload(new.build().root());
        let publication =
            pep::publish::PublishRequest { node: BOOKMARKS.into(), id: Some(id), xml, options: None };
        pep::publish::publish_item(
            publication,
            Box::new(move |account, request, _| {
                if is_new {
                    account.set_bookmark_unseen(&room, true);
                }
                notify_legacy_clients(account, request, BOOKMARKS, HandlerResponse::Empty)
            }),
        )
    })
}

/// Reads the node of the bookmarks and its items, and continues with them.
fn with_bookmarks(
    with: impl FnOnce(&mut PepView<'_>, &IqRequest<'_>, Option<NodeRecord>, Vec<Bookmark>) -> HandlerResult
    + Send
    + 'static,
) -> HandlerResult {
    let next = move |_: &mut PepView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let node = pep::parse_node(query_result.first());
        let count = node.as_ref().map_or(0, |node| node.count);
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                with(account, request, node, item::parse_items(BOOKMARKS, query_result.into_iter().next()))
            };
        let all = if count == 0 { Vec::new() } else { vec![item::query_all(BOOKMARKS, count)] };
        query_then(all, next)
    };
    query_then(vec![pep::query(BOOKMARKS)], next)
}

/// Finds the bookmark of a room. Clients choose the ids of items, so these need not be normalized addresses.
#[derive(Default)]
struct BookmarkIndex<'a> {
    by_id: BTreeMap<&'a str, &'a Bookmark>,
    by_room: BTreeMap<Jid, &'a Bookmark>,
}

impl<'a> BookmarkIndex<'a> {
    fn new(items: &'a [Bookmark]) -> Self {
        let mut index = Self::default();
        for bookmark in items {
            let id: &str = &bookmark.0;
            index.by_id.insert(id, bookmark);
            if let Ok(room) = Jid::parse(id) {
                index.by_room.entry(room).or_insert(bookmark);
            }
        }
        index
    }

    /// The bookmark with this spelling, or else the first one of the same room.
    fn find(&self, room: &str) -> Option<&'a Bookmark> {
        let exact = self.by_id.get(room).copied();
        exact.or_else(|| self.by_room.get(&Jid::parse(room).ok()?).copied())
    }

    /// The id of the item for a child of a list. `None` if it is no room, or a new one without a valid address.
    fn item_id(&self, child: ElementRef<'_>) -> Option<Box<str>> {
        if !child.is("conference", OLD) {
            return None;
        }
        let address = child.attribute("jid")?;
        match self.find(address) {
            Some((id, _)) => Some(id.clone()),
            None => Jid::parse(address).ok().map(|jid| jid.as_str().into()),
        }
    }
}

/// Reads all rooms, and the other content of the list.
fn with_list(with: BookmarkListCallback) -> HandlerResult {
    let queries = vec![private::element_query("storage", OLD), pep::query(BOOKMARKS)];
    let next = move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let rest = private::parse_element(query_result.first());
        let count = pep::parse_node(query_result.get(1)).map_or(0, |node| node.count);
        if count == 0 {
            return with(account, request, &list(rest.as_ref(), &[], &DefaultNickname::default()));
        }
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                let items = item::parse_items(BOOKMARKS, query_result.into_iter().next());
                let list = list(rest.as_ref(), &items, &account.default_nickname());
                with(account, request, &list)
            };
        query_then(vec![item::query_all(BOOKMARKS, count)], next)
    };
    query_then(queries, next)
}

/// The list of these rooms, followed by the content of `rest` (5.3.1).
fn list(rest: Option<&Element>, items: &[Bookmark], nickname: &DefaultNickname) -> Element {
    let mut list = ElementBuilder::new("storage", OLD);
    for (jid, item) in items {
        // A room that cannot be read is left out, so that clients still see the others.
        let Some(room) = item.payload() else { continue };
        list = list.child(nickname.add_to(to_legacy(jid, &room)).root());
    }
    rest.into_iter().flat_map(Element::children).fold(list, ElementBuilder::child).build()
}

/// Stores a complete list. Changed rooms are published or retracted one by one (5.3.2). The request must have
/// exclusive access.
pub(crate) fn store_list(saved: Element, with: BookmarkListCallback) -> HandlerResult {
    with_bookmarks(move |account, request, node, items| {
        account.mark_bookmarks_seen(request, &saved);
        let nickname = account.default_nickname();
        let unseen = items.iter().filter(|(room, _)| account.is_bookmark_unseen(request, room));
        let list = list(Some(&saved), &unseen.cloned().collect::<Vec<_>>(), &nickname);
        let changes = changes(&list, &items, &nickname);
        account.change_items(request, BOOKMARKS, node, &items, changes)?;
        let index = BookmarkIndex::new(&items);
        let others = list.children().filter(|child| index.item_id(*child).is_none());
        let others = others.fold(ElementBuilder::new("storage", OLD), ElementBuilder::child);
        private::put(&others.build(), &mut account.out);
        account.notify_list(request, &list);
        with(account, request, &list)
    })
}

/// The changes that a list makes: rooms with their payloads, and rooms that are missing in it.
fn changes(list: &Element, items: &[Bookmark], nickname: &DefaultNickname) -> pep::publish::ItemChanges {
    let mut changes = pep::publish::ItemChanges::new();
    let mut named = BTreeSet::new();
    let index = BookmarkIndex::new(items);
    for room in list.children() {
        let Some(id) = index.item_id(room) else { continue };
        let before = index.find(&id).and_then(|(_, item)| item.payload());
        let new = to_native(nickname.remove_from(room, before.as_ref()).root(), before.as_ref());
        let is_first = named.insert(id.clone());
        if is_first && before.as_ref() != Some(&new) {
            changes.push((id, Some(item::serialize_payload(new.root()))));
        }
    }
    let gone = items.iter().filter(|(id, _)| !named.contains(id));
    changes.extend(gone.map(|(id, _)| (id.clone(), None)));
    changes
}

impl PepView<'_> {
    /// Sends the notification of the node with the complete list.
    fn notify_list(&mut self, request: &IqRequest<'_>, list: &Element) {
        let item = list_item(request, list);
        let event = event::published(OLD, CURRENT, &item, &NodeConfig::default(), self.jid().as_str());
        self.notify_own_clients(OLD, &event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(rooms: &[(&str, &str)]) -> Vec<(Box<str>, item::ItemRecord)> {
        let item = |(number, (id, xml)): (usize, &(&str, &str))| {
            ((*id).into(), item::ItemRecord::new(number as u64, 0, (*xml).into()))
        };
        rooms.iter().enumerate().map(item).collect()
    }

    const PLAY: (&str, &str) = (
        "play@c.example",
        "<conference xmlns='urn:xmpp:bookmarks:1' name='The Play' autojoin='true'><nick>JC</nick><extensions><x xmlns='x'/></extensions></conference>",
    );
    const ORCHARD: (&str, &str) = ("orchard@c.example", "<conference xmlns='urn:xmpp:bookmarks:1'/>");

    #[test]
    fn returned_bookmark_list_changes_nothing() {
        let items = items(&[PLAY, ORCHARD, ("not valid@c.example", ORCHARD.1)]);
        let list = list(None, &items, &DefaultNickname::default());
        assert_eq!(list.children().count(), 3);
        assert_eq!(changes(&list, &items, &DefaultNickname::default()), Vec::new());
    }

    #[test]
    fn bookmark_is_found_by_any_spelling_of_its_room() {
        let items = items(&[("Team@c.example", ORCHARD.1), ORCHARD]);
        let renamed = "<conference xmlns='urn:xmpp:bookmarks:1' name='T'/>";
        for room in ["Team@c.example", "team@c.example", "TEAM@c.example"] {
            let changes_with = |other: &str| {
                let list =
                    format!("<storage xmlns='{OLD}'><conference jid='{room}' name='T'/>{other}</storage>");
                changes(&Element::parse(&list, "").unwrap(), &items, &DefaultNickname::default())
            };
            let mut expected: pep::publish::ItemChanges =
                vec![("Team@c.example".into(), Some(renamed.into()))];
            assert_eq!(changes_with("<conference jid='orchard@c.example'/>"), expected);
            // A room that is listed twice does not prevent the removal of another.
            expected.push((ORCHARD.0.into(), None));
            assert_eq!(changes_with("<conference jid='team@c.example'/>"), expected);
        }
    }

    #[test]
    fn only_changed_bookmarks_are_published() {
        let items = items(&[PLAY, ORCHARD]);
        let list = |rooms: &str| {
            Element::parse(&format!("<storage xmlns='storage:bookmarks'>{rooms}</storage>"), "").unwrap()
        };
        let got = changes(
            &list("<conference jid='play@c.example' name='Play'/><conference jid='new@c.example'/>"),
            &items,
            &DefaultNickname::default(),
        );
        let play = "<conference xmlns='urn:xmpp:bookmarks:1' name='Play'><extensions><x xmlns='x'/></extensions></conference>";
        let new = "<conference xmlns='urn:xmpp:bookmarks:1'/>";
        let expected = vec![
            ("play@c.example".into(), Some(play.into())),
            ("new@c.example".into(), Some(new.into())),
            ("orchard@c.example".into(), None),
        ];
        assert_eq!(got, expected);
    }
}
