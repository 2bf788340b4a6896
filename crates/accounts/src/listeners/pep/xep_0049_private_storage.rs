//! XEP-0049 Private XML Storage, version 1.2: elements that an account's clients store on the server, one for each
//! name and namespace. Others get the same response as for an account that does not exist.

use super::{PepView, xep_0402_bookmarks};
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, exclusive, query_then};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, QueryResult, StoreQuery};
use stentor_entity_core::node_model::PubSubError;
use stentor_entity_core::node_model::item::serialize_payload;
use stentor_entity_core::state::{ListenerEffects, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{IqType, StanzaCondition, StanzaError, ns};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[ns::PRIVATE],
    namespaces: &[ns::PRIVATE],
    ..ProtocolFeature::named("XEP-0049", "Private XML Storage", "1.2")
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
struct PrivateXmlRecord {
    v: u8,
    xml: String,
}

/// Handles a request of one of the account's clients.
pub(super) fn handle_request(request: &IqRequest<'_>) -> HandlerResult {
    if request.payload.children().any(|element| key(element).len() > KEY_BYTES_MAX) {
        let text =
            format!("The name and the namespace of an element can have at most {KEY_BYTES_MAX} bytes.");
        return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
    }
    match request.kind {
        IqType::Set => handle_set(request),
        _ => handle_get(request),
    }
}

/// Returns the store query for the element of this name.
pub(crate) fn element_query(name: &str, namespace: &str) -> StoreQuery {
    StoreQuery::Record { collection: PRIVATE, key: format!("{name} {namespace}").into() }
}

/// Parses the result of [`element_query`].
pub(crate) fn parse_element(query_result: Option<&QueryResult>) -> Option<Element> {
    let QueryResult::Record(Some(record)) = query_result? else { return None };
    let stored = stored::decode::<PrivateXmlRecord>(&record.value)?;
    Element::parse(&stored.xml, ns::PRIVATE).ok()
}

/// Stores an element. It replaces the one with the same name and namespace.
pub(crate) fn put(element: &Element, effects: &mut ListenerEffects<'_>) {
    effects.put(PRIVATE, key(element.root()), json(element.root()));
}

/// All elements, for an export.
pub(crate) const EXPORTED: ExportStage = ExportStage::Records(PRIVATE, |record| {
    let element =
        Element::parse(&stored::decode::<PrivateXmlRecord>(&record.value)?.xml, ns::PRIVATE).ok()?;
    Some(vec![(0, TransferRecord::Private(serialize_payload(element.root()).into()))])
});

/// Stores an imported element.
pub(super) fn import(xml: &str, effects: &mut ListenerEffects<'_>) -> ImportResult {
    let element = Element::parse(xml, "").map_err(|_| "its XML is invalid")?;
    if !has_namespace(element.root()) || key(element.root()).len() > KEY_BYTES_MAX {
        return Err(format!("it needs a namespace, which may have {KEY_BYTES_MAX} bytes with the name"));
    }
    put(&element, effects);
    Ok(())
}

/// 2.3, example 2: the requested element. It is empty if it was never stored.
fn handle_get(request: &IqRequest<'_>) -> HandlerResult {
    let mut requested = request.payload.children();
    let (Some(element), None) = (requested.next(), requested.next()) else {
        // 2.3: one at a time.
        return Err(StanzaCondition::BadRequest.into());
    };
    if !has_namespace(element) {
        return Err(StanzaCondition::NotAcceptable.into());
    }
    if xep_0402_bookmarks::is_list(element) {
        return xep_0402_bookmarks::for_private_storage();
    }
    let query = StoreQuery::Record { collection: PRIVATE, key: key(element) };
    let next = |_: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let stored = parse_element(query_result.first());
        let query = ElementBuilder::new("query", ns::PRIVATE);
        let requested = request.payload.children().next().map(ElementRef::to_element);
        let payload = stored.or(requested).map(|element| query.child(element.root()).build());
        payload.map(HandlerResponse::Payload).ok_or_else(|| StanzaCondition::BadRequest.into())
    };
    query_then(vec![query], next)
}

/// 2.3, example 1: each element replaces the one with its name and namespace.
fn handle_set(request: &IqRequest<'_>) -> HandlerResult {
    let mut elements = request.payload.children().peekable();
    if elements.peek().is_none() || !elements.all(has_namespace) {
        // 2.3: "Not Acceptable" if there is nothing to store, or an element has no namespace of its own.
        return Err(StanzaCondition::NotAcceptable.into());
    }
    if request.payload.children().any(xep_0402_bookmarks::is_list) {
        return exclusive(set_bookmarks);
    }
    let all = StoreQuery::Records { collection: PRIVATE, after: None, limit: ELEMENTS_MAX as u32 };
    let next = |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let Some(QueryResult::Records(stored)) = query_result.into_iter().next() else {
            return Err(StanzaCondition::InternalServerError.into());
        };
        let given: Vec<_> = request.payload.children().map(|element| (key(element), json(element))).collect();
        let kept = stored.iter().filter(|record| given.iter().all(|(key, _)| *key != record.key));
        let (count, bytes) =
            kept.fold((given.len(), 0), |(count, bytes), record| (count + 1, bytes + record.value.len()));
        let bytes = bytes + given.iter().map(|(_, json)| json.len()).sum::<usize>();
        for (used, max, unit) in [(count, ELEMENTS_MAX, "elements"), (bytes, BYTES_MAX, "bytes")] {
            if used > max {
                return Err(PubSubError::QuotaExceeded("Private storage", max as u64, unit).into());
            }
        }
        for (key, json) in given {
            account.out.put(PRIVATE, key, json);
        }
        Ok(HandlerResponse::Empty)
    };
    query_then(vec![all], next)
}

/// Stores the list of bookmarks, which clients send alone.
fn set_bookmarks(_: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    let mut elements = request.payload.children();
    match (elements.next(), elements.next()) {
        (Some(list), None) => {
            xep_0402_bookmarks::store_list(list.to_element(), |_, _, _| Ok(HandlerResponse::Empty))
        }
        _ => Err(StanzaCondition::BadRequest.into()),
    }
}

/// True if an element has a namespace of its own.
fn has_namespace(element: ElementRef<'_>) -> bool {
    !matches!(element.namespace(), "" | ns::PRIVATE)
}

/// The key has the name and the namespace. A name has no space, so the first space separates them.
fn key(element: ElementRef<'_>) -> Box<str> {
    format!("{} {}", element.name(), element.namespace()).into()
}

fn json(element: ElementRef<'_>) -> Vec<u8> {
    let mut xml = String::new();
    element.write_to(ns::PRIVATE, &mut xml);
    stored::encode(&PrivateXmlRecord { v: 1, xml })
}
