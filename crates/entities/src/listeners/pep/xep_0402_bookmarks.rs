//! XEP-0402 PEP Native Bookmarks, version 1.2.0: each room is an item of a node. Old clients only know the list of
//! XEP-0048, in a node of its own or in private storage (XEP-0049). They read and change the same rooms by that list.
//!
//! Other content of such a list stays in private storage.

use super::{Nodes, xep_0049_private_storage as private};
use crate::listeners::pep;
use crate::protocol::nodes::Bookmark;
use crate::pubsub::model::{Config, event, item};
use crate::user::{Answer, Feature, Reply, Request, after, ask};
use std::collections::BTreeSet;
use stentor_engine::Rows;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::Jid;
use stentor_xmpp::ns::{BOOKMARKS, OLD_BOOKMARKS as OLD, PUBSUB};

/// The specification.
pub(super) const FEATURE: Feature = Feature {
    account_features: &[
        "urn:xmpp:bookmarks:1#compat",
        "urn:xmpp:bookmarks:1#compat-pep",
        "urn:xmpp:bookmarks-conversion:0",
    ],
    namespaces: &[PUBSUB],
    ..Feature::named("XEP-0402", "PEP Native Bookmarks", "1.2.0")
};

/// The id of the item with the complete list (XEP-0048 4.1).
const CURRENT: &str = "current";

/// Continues with the complete list.
type WithList = fn(&mut Nodes<'_>, &Request<'_>, &Element) -> Answer;

/// True if the element is the complete list.
pub(crate) fn is_list(element: Node<'_>) -> bool {
    element.is("storage", OLD)
}

/// Answers a request to private storage with the complete list.
pub(crate) fn for_private_storage() -> Answer {
    with_list(|_, _, list| {
        Ok(Reply::With(ElementBuilder::new("query", private::NAMESPACE).child(list.root()).build()))
    })
}

/// Answers a request for the items of the node with the complete list.
pub(crate) fn as_items() -> Answer {
    with_list(|_, _, list| {
        let items = ElementBuilder::new("pubsub", PUBSUB).open("items", PUBSUB).attr("node", OLD);
        let item = items.open("item", PUBSUB).attr("id", CURRENT).child(list.root());
        Ok(Reply::With(item.build()))
    })
}

/// Notifies the user's old clients if the list has changed, because the node did. Then it answers with `reply`. An old
/// client that is not told of a removed room brings it back with the next list that it saves.
pub(crate) fn tell_old_clients(
    account: &mut Nodes<'_>,
    request: &Request<'_>,
    node: &str,
    reply: Reply,
) -> Answer {
    if node != BOOKMARKS || !account.any_client_may_want(OLD) {
        return Ok(reply);
    }
    let next = with_list(|account, request, list| {
        account.tell_list(request, list);
        Ok(Reply::Done)
    });
    after(account, request, next, |_, _, _| Ok(reply))
}

/// Changes a bookmark for the server. One that exists is not replaced. The request must have its turn.
pub(super) fn change_for_server(Bookmark { room, name, old_name }: Bookmark) -> Answer {
    let id: Box<str> = room.into();
    let Some(name) = name else { return pep::publish::remove(BOOKMARKS.into(), vec![id], true) };
    let (query, new) =
        (item::query(BOOKMARKS, &id), ElementBuilder::new("conference", BOOKMARKS).attr("name", name));
    let next = move |_: &mut Nodes<'_>, _: &Request<'_>, rows: Vec<Rows>| {
        let new = match (item::read(rows.first()).and_then(|item| item.payload()), old_name) {
            (None, None) => new.attr("autojoin", "true"),
            (Some(old), Some(name)) if old.attribute("name") == Some(&name) => {
                let new = old.attribute("autojoin").into_iter().fold(new, |new, it| new.attr("autojoin", it));
                old.children().fold(new, ElementBuilder::child)
            }
            _ => return Ok(Reply::Done),
        };
        let xml = item::text_of(new.build().root());
        let publication =
            pep::publish::Publication { node: BOOKMARKS.into(), id: Some(id), xml, options: None };
        pep::publish::put(
            publication,
            Box::new(|account, request, _| tell_old_clients(account, request, BOOKMARKS, Reply::Done)),
        )
    };
    ask(vec![query], next)
}

/// Reads all rooms, and the other content of the list.
fn with_list(with: WithList) -> Answer {
    let queries = vec![private::query_of("storage", OLD), pep::query(BOOKMARKS)];
    let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let rest = private::read(rows.first());
        let count = pep::read(rows.get(1)).map_or(0, |node| node.count);
        if count == 0 {
            return with(account, request, &list(rest.as_ref(), &[]));
        }
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let items = item::read_all(BOOKMARKS, rows.into_iter().next());
            with(account, request, &list(rest.as_ref(), &items))
        };
        ask(vec![item::query_all(BOOKMARKS, count)], next)
    };
    ask(queries, next)
}

/// The list of all rooms, with its other content (5.3.1).
fn list(rest: Option<&Element>, items: &[(Box<str>, item::Item)]) -> Element {
    let mut list = ElementBuilder::new("storage", OLD);
    for (jid, item) in items {
        // A room that cannot be read is left out, so that clients still see the others.
        let Some(room) = item.payload() else { continue };
        list = copy(list.open("conference", OLD).attr("jid", &**jid), room.root(), OLD).close();
    }
    rest.into_iter().flat_map(Element::children).fold(list, ElementBuilder::child).build()
}

/// Copies the content that both forms of a room have.
fn copy(mut room: ElementBuilder, from: Node<'_>, namespace: &str) -> ElementBuilder {
    for name in ["name", "autojoin"] {
        if let Some(value) = from.attribute(name) {
            room = room.attr(name, value);
        }
    }
    for child in from.children().filter(|child| matches!(child.name(), "nick" | "password")) {
        room = room.open(child.name(), namespace).text(&child.text()).close();
    }
    room
}

/// Stores a complete list. Changed rooms are published or retracted one by one (5.3.2). The request must have its
/// turn.
pub(crate) fn take_list(list: Element, with: WithList) -> Answer {
    let next = move |_: &mut Nodes<'_>, _: &Request<'_>, rows: Vec<Rows>| {
        let node = pep::read(rows.first());
        let count = node.as_ref().map_or(0, |node| node.count);
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let items = item::read_all(BOOKMARKS, rows.into_iter().next());
            let changes = changes(&list, &items);
            account.change_items(request, BOOKMARKS, node, &items, changes)?;
            let others = list.children().filter(|child| !child.is("conference", OLD));
            let others = others.fold(ElementBuilder::new("storage", OLD), ElementBuilder::child);
            private::put(&others.build(), &mut account.out);
            account.tell_list(request, &list);
            with(account, request, &list)
        };
        let all = if count == 0 { Vec::new() } else { vec![item::query_all(BOOKMARKS, count)] };
        ask(all, next)
    };
    ask(vec![pep::query(BOOKMARKS)], next)
}

/// The changes that a list makes: rooms with their payloads, and rooms that are missing in it.
fn changes(list: &Element, items: &[(Box<str>, item::Item)]) -> pep::publish::Changes {
    let rooms = || list.children().filter(|child| child.is("conference", OLD));
    let mut changes = pep::publish::Changes::new();
    let mut named = BTreeSet::new();
    for room in rooms() {
        let Some(jid) = room.attribute("jid").and_then(|jid| Jid::parse(jid).ok()) else { continue };
        let before = items.iter().find(|(id, _)| **id == *jid.as_str()).and_then(|(_, item)| item.payload());
        let new = copy(ElementBuilder::new("conference", BOOKMARKS), room, BOOKMARKS);
        // 4.3: data from other clients stay.
        let kept = before
            .iter()
            .flat_map(Element::children)
            .filter(|child| !matches!(child.name(), "nick" | "password"));
        let new = kept.fold(new, ElementBuilder::child).build();
        if before.as_ref() != Some(&new) && named.insert(jid.as_str().to_owned()) {
            changes.push((jid.as_str().into(), Some(item::text_of(new.root()))));
        }
        named.insert(jid.as_str().to_owned());
    }
    // If a room of the list cannot be read, no missing room is removed.
    if named.len() == rooms().count() {
        let gone = items.iter().filter(|(id, _)| !named.contains(&**id));
        changes.extend(gone.map(|(id, _)| (id.clone(), None)));
    }
    changes
}

impl Nodes<'_> {
    /// Sends the notification of the node with the complete list.
    fn tell_list(&mut self, request: &Request<'_>, list: &Element) {
        let item = item::Item::new(0, request.now.unix, item::text_of(list.root()));
        let event = event::published(OLD, CURRENT, &item, &Config::default(), self.jid().as_str());
        self.tell_own_clients(OLD, &event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(rooms: &[(&str, &str)]) -> Vec<(Box<str>, item::Item)> {
        let item = |(number, (id, xml)): (usize, &(&str, &str))| {
            ((*id).into(), item::Item::new(number as u64, 0, (*xml).into()))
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
        let items = items(&[PLAY, ORCHARD]);
        let list = list(None, &items);
        assert_eq!(list.children().count(), 2);
        assert_eq!(changes(&list, &items), Vec::new());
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
        );
        let play = "<conference xmlns='urn:xmpp:bookmarks:1' name='Play'><extensions><x xmlns='x'/></extensions></conference>";
        let new = "<conference xmlns='urn:xmpp:bookmarks:1'/>";
        let expected = vec![
            ("play@c.example".into(), Some(play.into())),
            ("new@c.example".into(), Some(new.into())),
            ("orchard@c.example".into(), None),
        ];
        assert_eq!(got, expected);
        // A broken list removes nothing.
        assert_eq!(changes(&list("<conference/>"), &items), Vec::new());
    }
}
