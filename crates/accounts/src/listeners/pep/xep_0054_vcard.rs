//! XEP-0054 vcard-temp, version 1.3.0: an account's vCard, which everybody can read. Its picture is the one in the
//! account's nodes (XEP-0398), and its text is also there as vCard4 (XEP-0292). So old and new clients see the same.

use super::xep_0292_vcard4::{self, NODE};
use super::xep_0398_avatars::METADATA_NODE;
use super::{PepView, owner, publish};
use crate::listeners::pep;
use crate::user::{
    HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, RequestOrigin, and_then, query_then,
};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::account_model::profile::{
    AVATAR_DATA_NODE as DATA_NODE, REPLACED_RECORD, VCARD_RECORD, VCARDS,
};
use stentor_entity_core::node_model::item;
use stentor_entity_core::state::{ListenerEffects, stored};
use stentor_entity_core::transfer::{ExportStage, ImportResult};
use stentor_transfer::TransferRecord;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::ns::VCARD;
use stentor_xmpp::{IqType, StanzaCondition, StanzaError};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature {
    server_features: &[VCARD],
    account_features: &[VCARD],
    namespaces: &[VCARD],
    ..ProtocolFeature::named("XEP-0054", "vcard-temp", "1.3.0")
};

/// Bytes of a card without its picture.
const BYTES_MAX: usize = 192 * 1024;

/// A card as it is stored, without its picture.
#[derive(Serialize, Deserialize)]
struct VCardRecord {
    v: u8,
    xml: String,
}

/// Returns the store queries for the card, and for whether a vCard4 has replaced it.
pub(crate) fn queries() -> [StoreQuery; 2] {
    [VCARD_RECORD, REPLACED_RECORD].map(|key| StoreQuery::Record { collection: VCARDS, key: key.into() })
}

/// Parses the result of the second of the `queries`: whether a vCard4 has replaced the card.
pub(super) fn is_replaced(query_result: Option<&QueryResult>) -> bool {
    matches!(query_result, Some(QueryResult::Record(Some(_))))
}

/// Parses the result of the first of the `queries`: the card.
pub(crate) fn parse_vcard(query_result: Option<&QueryResult>) -> Option<Element> {
    let Some(QueryResult::Record(Some(record))) = query_result else { return None };
    let card_record = stored::decode::<VCardRecord>(&record.value)?;
    Element::parse(&card_record.xml, VCARD).ok()
}

/// Records that the vCard4 has changed, or that there is none any more.
pub(crate) fn set_replaced(has_vcard4: bool, effects: &mut ListenerEffects<'_>) {
    if has_vcard4 {
        effects.put(VCARDS, REPLACED_RECORD, "{}");
    } else {
        effects.delete(VCARDS, VCARD_RECORD);
        effects.delete(VCARDS, REPLACED_RECORD);
    }
}

/// The card, for an export.
pub(crate) const EXPORTED: ExportStage = ExportStage::Records(VCARDS, |record| {
    if &*record.key == REPLACED_RECORD {
        return Some(vec![(0, TransferRecord::CardIsReplaced)]);
    }
    let card = Element::parse(&stored::decode::<VCardRecord>(&record.value)?.xml, VCARD).ok()?;
    Some(vec![(0, TransferRecord::Card(item::serialize_payload(card.root()).into()))])
});

/// Stores an imported card. Its picture is imported as items of the avatar's nodes.
pub(super) fn import(xml: &str, effects: &mut ListenerEffects<'_>) -> ImportResult {
    let card = Element::parse(xml, VCARD).map_err(|_| "its XML is invalid")?;
    let mut xml = String::new();
    card.write_to(VCARD, &mut xml);
    effects.put(VCARDS, VCARD_RECORD, stored::encode(&VCardRecord { v: 1, xml }));
    effects.delete(VCARDS, REPLACED_RECORD);
    Ok(())
}

/// Handles a request for a card (3.1 and 3.3).
pub(super) fn handle_get(account: &mut PepView<'_>, request: &IqRequest<'_>) -> HandlerResult {
    if !account.status().exists {
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    if request.kind == IqType::Set {
        // 3.2: only its owner can change a card.
        return Err(StanzaCondition::Forbidden.into());
    }
    let mut queries = queries().to_vec();
    queries.push(pep::query(NODE));
    if let Some(hash) = &account.avatar {
        queries.extend([pep::query(DATA_NODE), pep::query(METADATA_NODE)]);
        queries.extend([item::query(DATA_NODE, hash), item::query(METADATA_NODE, hash)]);
    }
    let next = |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let photo = photo(account, request, query_result.get(3..).unwrap_or_default());
        let card = parse_vcard(query_result.first());
        // A client has written the card as vCard4.
        let is_newer = card.is_none() || is_replaced(query_result.get(1));
        let node = pep::parse_node(query_result.get(2)).filter(|node| is_newer && node.count > 0);
        let Some(node) = node.filter(|node| account.check_access(node, request.from).is_ok()) else {
            let card = if is_newer { None } else { card.as_ref() };
            return vcard_response(account, request, card, photo.as_ref());
        };
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                let last = xep_0292_vcard4::read_last(query_result);
                let card = last.map(|last| xep_0292_vcard4::to_vcard_temp(&last, card.as_ref()));
                vcard_response(account, request, card.as_ref(), photo.as_ref())
            };
        query_then(xep_0292_vcard4::query_last(Some(&node)), next)
    };
    query_then(queries, next)
}

fn vcard_response(
    account: &PepView<'_>,
    request: &IqRequest<'_>,
    card: Option<&Element>,
    photo: Option<&Element>,
) -> HandlerResult {
    if card.is_none() && photo.is_none() && !account.sees_presence(request.from) {
        // The same response as for an account that does not exist.
        return Err(StanzaCondition::ServiceUnavailable.into());
    }
    let builder = ElementBuilder::new("vCard", VCARD);
    let fields = card.into_iter().flat_map(Element::children);
    let builder = fields
        .filter(|field| photo.is_none() || field.name() != "PHOTO")
        .fold(builder, ElementBuilder::child);
    let builder = photo.into_iter().map(Element::root).fold(builder, ElementBuilder::child);
    Ok(HandlerResponse::Payload(builder.build()))
}

/// The account's picture, if the sender may read both of its nodes (XEP-0398 7).
fn photo(account: &PepView<'_>, request: &IqRequest<'_>, query_result: &[QueryResult]) -> Option<Element> {
    let [data_node, metadata_node, data, metadata] = query_result else { return None };
    for node in [data_node, metadata_node] {
        account.check_access(&pep::parse_node(Some(node))?, request.from).ok()?;
    }
    let data = item::parse_item(Some(data))?.payload()?.text();
    let metadata = item::parse_item(Some(metadata)).and_then(|item| item.payload());
    let info = metadata.as_ref().and_then(|metadata| metadata.children().next());
    let kind = info.and_then(|info| info.attribute("type")).unwrap_or("image/png");
    let photo = ElementBuilder::new("PHOTO", VCARD).open("TYPE", VCARD).text(kind).close();
    Some(photo.open("BINVAL", VCARD).text(&data).build())
}

/// 3.2: the card replaces the earlier one completely, and its picture becomes the account's. The vCard4 keeps what old
/// clients cannot see.
pub(super) fn handle_set(_: &mut PepView<'_>, _: &IqRequest<'_>) -> HandlerResult {
    let next = |_: &mut PepView<'_>, _: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let was_public = parse_vcard(query_result.get(1)).is_some() && !is_replaced(query_result.get(2));
        let next =
            move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
                let before = xep_0292_vcard4::read_last(query_result);
                // An operator writes back the whole card to change a name or a picture. If it came from the vCard4, the
                // access model of that node must still decide who reads it.
                let is_public =
                    was_public || before.is_none() || !matches!(request.origin, RequestOrigin::Operator);
                store(account, request, before.as_ref(), is_public)
            };
        let queries = xep_0292_vcard4::query_last(pep::parse_node(query_result.first()).as_ref());
        query_then(queries, next)
    };
    query_then([pep::query(NODE)].into_iter().chain(queries()).collect(), next)
}

/// Stores the card. `before` is the last vCard4. Unless `is_public`, only those who may read the vCard4 get the card.
fn store(
    account: &mut PepView<'_>,
    request: &IqRequest<'_>,
    before: Option<&Element>,
    is_public: bool,
) -> HandlerResult {
    let card = &request.payload;
    // A picture at another address stays in the card.
    let is_link = |photo: &ElementRef<'_>| {
        photo.child("EXTVAL", VCARD).is_some() && photo.child("BINVAL", VCARD).is_none()
    };
    let others = card.children().filter(|child| child.name() != "PHOTO" || is_link(child));
    let others = others.fold(ElementBuilder::new("vCard", VCARD), ElementBuilder::child).build();
    let mut xml = String::new();
    others.write_to(VCARD, &mut xml);
    if xml.len() > BYTES_MAX {
        let text = format!("A vCard can have at most {BYTES_MAX} bytes besides its picture.");
        return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
    }
    // New clients get the card too. Its publication marks the record as replaced, so this comes first.
    let publication_of_card = xep_0292_vcard4::publication(&others, before);
    let record = move |account: &mut PepView<'_>, _: &IqRequest<'_>, _: &str| {
        account.out.put(VCARDS, VCARD_RECORD, stored::encode(&VCardRecord { v: 1, xml }));
        if is_public {
            account.out.delete(VCARDS, REPLACED_RECORD);
        }
        Ok(HandlerResponse::Empty)
    };
    let store = move |_: &mut PepView<'_>, _: &IqRequest<'_>, _: &str| {
        publish::publish_item(publication_of_card, Box::new(record))
    };
    let card_photo = card.child("PHOTO", VCARD).map_or(Ok(None), VCardPhoto::parse)?;
    if card_photo.as_ref().map(|card_photo| card_photo.hash.as_str()) == account.avatar.as_deref() {
        return store(account, request, "");
    }
    let publication = |node: &str, id: &str, payload: Element| publish::PublishRequest {
        node: node.into(),
        id: Some(id.into()),
        xml: item::serialize_payload(payload.root()),
        options: None,
    };
    let metadata = ElementBuilder::new("metadata", METADATA_NODE);
    let Some(VCardPhoto { hash, mime_type, bytes, base64 }) = card_photo else {
        // XEP-0084 3.5.
        let no_picture = publication(METADATA_NODE, "none", metadata.build());
        // Empty metadata only hide the picture: anybody could still read its data. The purge comes first, so that a
        // retry after a crash still finds a picture to remove. Its only error is that there is no such node.
        return and_then(account, request, owner::purge(DATA_NODE), move |_, _, _| {
            publish::publish_item(no_picture, Box::new(store))
        });
    };
    // XEP-0398 3.2: first the data, then the metadata.
    let data = ElementBuilder::new("data", DATA_NODE).text(&base64).build();
    let info = metadata.open("info", METADATA_NODE).attr("bytes", bytes.to_string()).attr("id", &hash);
    let metadata = publication(METADATA_NODE, &hash, info.attr("type", mime_type).build());
    publish::publish_item(
        publication(DATA_NODE, &hash, data),
        Box::new(|_, _, _| publish::publish_item(metadata, Box::new(store))),
    )
}

/// The picture of a card.
struct VCardPhoto {
    /// SHA-1 of its data, in hexadecimal.
    hash: String,
    mime_type: &'static str,
    bytes: usize,
    base64: String,
}

impl VCardPhoto {
    /// `None` if the element has no data.
    fn parse(photo: ElementRef<'_>) -> Result<Option<Self>, StanzaError> {
        // XEP-0153 4.5: white space is ignored.
        let text = photo.child("BINVAL", VCARD).map(ElementRef::text).unwrap_or_default();
        let base64: String = text.split_ascii_whitespace().collect();
        let invalid = |_| {
            StanzaError::new(StanzaCondition::NotAcceptable)
                .with_text("The picture is not valid Base64. Encode it again.")
        };
        let data = STANDARD.decode(&base64).map_err(invalid)?;
        if data.is_empty() {
            return Ok(None);
        }
        let hash = data_encoding::HEXLOWER.encode(&Sha1::digest(&data));
        // XEP-0153 5: the type of the picture comes from its data, not from the card.
        let mime_type = match data.as_slice() {
            [0xff, 0xd8, ..] => "image/jpeg",
            [b'G', b'I', b'F', ..] => "image/gif",
            [b'R', b'I', b'F', b'F', ..] => "image/webp",
            _ => "image/png",
        };
        Ok(Some(Self { hash, mime_type, bytes: data.len(), base64 }))
    }
}
