//! XEP-0049 Private XML Storage, version 1.2: elements that an account's clients store on the server, one for each
//! name and namespace. Others get the same answer as for an account that does not exist.

use super::{Nodes, xep_0402_bookmarks};
use crate::pubsub::model::Refusal;
use crate::pubsub::model::item::text_of;
use crate::state::Out;
use crate::stored;
use crate::transfer::{Stage, Taken};
use crate::user::{Answer, Feature, Reply, Request, ask, in_turn};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, Query, Rows};
use stentor_transfer::Piece;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{Condition, IqType, StanzaError, ns};

/// The specification.
pub(super) const FEATURE: Feature = Feature {
    server_features: &[ns::PRIVATE],
    namespaces: &[ns::PRIVATE],
    ..Feature::named("XEP-0049", "Private XML Storage", "1.2")
};

/// The namespace of its requests.
pub(crate) const NAMESPACE: &str = ns::PRIVATE;
/// One record for each element.
pub(super) const PRIVATE: Collection = Collection("private");
/// Elements of one account. Clients use only a few.
const ELEMENTS_MAX: usize = 256;
/// Bytes of all elements. The store reads all of them before it adds one.
const BYTES_MAX: usize = 1024 * 1024;
/// Bytes of the name and the namespace of an element. They are a key of the store.
const KEY_BYTES_MAX: usize = 2_048;

/// An element as it is stored.
#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    xml: String,
}

/// Answers a request of one of the account's clients.
pub(super) fn private(request: &Request<'_>) -> Answer {
    if request.payload.children().any(|element| key(element).len() > KEY_BYTES_MAX) {
        let text =
            format!("The name and the namespace of an element can have at most {KEY_BYTES_MAX} bytes.");
        return Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
    }
    match request.kind {
        IqType::Set => set(request),
        _ => get(request),
    }
}

/// Asks for the element of this name.
pub(crate) fn query_of(name: &str, namespace: &str) -> Query {
    Query::Record { collection: PRIVATE, key: format!("{name} {namespace}").into() }
}

/// The answer to [`query_of`].
pub(crate) fn read(rows: Option<&Rows>) -> Option<Element> {
    let Rows::Record(Some(record)) = rows? else { return None };
    let stored = stored::read::<Stored>(&record.value)?;
    Element::parse(&stored.xml, ns::PRIVATE).ok()
}

/// Stores an element. It replaces the one with the same name and namespace.
pub(crate) fn put(element: &Element, out: &mut Out<'_>) {
    out.put(PRIVATE, key(element.root()), json(element.root()));
}

/// All elements, for an export.
pub(crate) const EXPORTED: Stage = Stage::Records(PRIVATE, |record| {
    let element = Element::parse(&stored::read::<Stored>(&record.value)?.xml, ns::PRIVATE).ok()?;
    Some(vec![(0, Piece::Private(text_of(element.root()).into()))])
});

/// Stores an imported element.
pub(super) fn import(xml: &str, out: &mut Out<'_>) -> Taken {
    let element = Element::parse(xml, "").map_err(|_| "its XML is invalid")?;
    if !has_namespace(element.root()) || key(element.root()).len() > KEY_BYTES_MAX {
        return Err(format!("it needs a namespace, which may have {KEY_BYTES_MAX} bytes with the name"));
    }
    put(&element, out);
    Ok(())
}

/// 2.3, example 2: the requested element. It is empty if it was never stored.
fn get(request: &Request<'_>) -> Answer {
    let mut asked = request.payload.children();
    let (Some(element), None) = (asked.next(), asked.next()) else {
        // 2.3: one at a time.
        return Err(Condition::BadRequest.into());
    };
    if !has_namespace(element) {
        return Err(Condition::NotAcceptable.into());
    }
    if xep_0402_bookmarks::is_list(element) {
        return xep_0402_bookmarks::for_private_storage();
    }
    let query = Query::Record { collection: PRIVATE, key: key(element) };
    let next = |_: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let stored = read(rows.first());
        let query = ElementBuilder::new("query", ns::PRIVATE);
        let asked = request.payload.children().next().map(Node::to_element);
        let answer = stored.or(asked).map(|element| query.child(element.root()).build());
        answer.map(Reply::With).ok_or_else(|| Condition::BadRequest.into())
    };
    ask(vec![query], next)
}

/// 2.3, example 1: each element replaces the one with its name and namespace.
fn set(request: &Request<'_>) -> Answer {
    let mut elements = request.payload.children().peekable();
    if elements.peek().is_none() || !elements.all(has_namespace) {
        // 2.3: "Not Acceptable" if there is nothing to store, or an element has no namespace of its own.
        return Err(Condition::NotAcceptable.into());
    }
    if request.payload.children().any(xep_0402_bookmarks::is_list) {
        return in_turn(set_bookmarks);
    }
    let all = Query::Records { collection: PRIVATE, after: None, limit: ELEMENTS_MAX as u32 };
    let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let Some(Rows::Records(stored)) = rows.into_iter().next() else {
            return Err(Condition::InternalServerError.into());
        };
        let given: Vec<_> = request.payload.children().map(|element| (key(element), json(element))).collect();
        let kept = stored.iter().filter(|record| given.iter().all(|(key, _)| *key != record.key));
        let (count, bytes) =
            kept.fold((given.len(), 0), |(count, bytes), record| (count + 1, bytes + record.value.len()));
        let bytes = bytes + given.iter().map(|(_, json)| json.len()).sum::<usize>();
        for (used, max, unit) in [(count, ELEMENTS_MAX, "elements"), (bytes, BYTES_MAX, "bytes")] {
            if used > max {
                return Err(Refusal::NoRoom("Private storage", max as u64, unit).into());
            }
        }
        given.into_iter().for_each(|(key, json)| account.out.put(PRIVATE, key, json));
        Ok(Reply::Done)
    };
    ask(vec![all], next)
}

/// Stores the list of bookmarks, which clients send alone.
fn set_bookmarks(_: &mut Nodes<'_>, request: &Request<'_>) -> Answer {
    let mut elements = request.payload.children();
    match (elements.next(), elements.next()) {
        (Some(list), None) => xep_0402_bookmarks::take_list(list.to_element(), |_, _, _| Ok(Reply::Done)),
        _ => Err(Condition::BadRequest.into()),
    }
}

/// True if an element has a namespace of its own.
fn has_namespace(element: Node<'_>) -> bool {
    !matches!(element.namespace(), "" | ns::PRIVATE)
}

/// The key has the name and the namespace. A name has no space, so the first space separates them.
fn key(element: Node<'_>) -> Box<str> {
    format!("{} {}", element.name(), element.namespace()).into()
}

fn json(element: Node<'_>) -> Vec<u8> {
    let mut xml = String::new();
    element.write_to(ns::PRIVATE, &mut xml);
    stored::write(&Stored { v: 1, xml })
}
