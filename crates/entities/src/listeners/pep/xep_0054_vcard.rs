//! XEP-0054 vcard-temp, version 1.3.0: an account's vCard, which everybody can read. Its picture is the one in the
//! account's nodes (XEP-0398), and its text is also there as vCard4 (XEP-0292). So old and new clients see the same.

use super::xep_0292_vcard4::{self, NODE};
use super::xep_0398_avatars::{DATA, METADATA};
use super::{Nodes, publish};
use crate::listeners::pep;
use crate::pubsub::model::item;
use crate::state::Out;
use crate::stored;
use crate::transfer::{Stage, Taken};
use crate::user::{Answer, Feature, Reply, Request, ask};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use stentor_engine::{Collection, Query, Rows};
use stentor_transfer::Piece;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{Condition, IqType, StanzaError, ns::VCARD};

/// The specification.
pub(super) const FEATURE: Feature = Feature {
    server_features: &[VCARD],
    account_features: &[VCARD],
    namespaces: &[VCARD],
    ..Feature::named("XEP-0054", "vcard-temp", "1.3.0")
};

pub(super) const CARDS: Collection = Collection("vcard");
/// The record with the card.
const CARD: &str = "vcard-temp";
/// The record that exists if a client has written a vCard4 since. The card then only has what a vCard4 cannot express.
const REPLACED: &str = "replaced";
/// Bytes of a card without its picture.
const BYTES_MAX: usize = 192 * 1024;

/// A card as it is stored, without its picture.
#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    xml: String,
}

/// Asks for the card, and whether a vCard4 has replaced it.
pub(crate) fn queries() -> [Query; 2] {
    [CARD, REPLACED].map(|key| Query::Record { collection: CARDS, key: key.into() })
}

/// The answer to the second question.
pub(super) fn is_replaced(rows: Option<&Rows>) -> bool {
    matches!(rows, Some(Rows::Record(Some(_))))
}

/// The answer to the first question.
pub(crate) fn read(rows: Option<&Rows>) -> Option<Element> {
    let Some(Rows::Record(Some(record))) = rows else { return None };
    let stored = stored::read::<Stored>(&record.value)?;
    Element::parse(&stored.xml, VCARD).ok()
}

/// The vCard4 has changed, or there is none any more.
pub(crate) fn replace(is_there: bool, out: &mut Out<'_>) {
    if is_there {
        out.put(CARDS, REPLACED, "{}");
    } else {
        out.delete(CARDS, CARD);
        out.delete(CARDS, REPLACED);
    }
}

/// The card, for an export.
pub(crate) const EXPORTED: Stage = Stage::Records(CARDS, |record| {
    if &*record.key == REPLACED {
        return Some(vec![(0, Piece::CardIsReplaced)]);
    }
    let card = Element::parse(&stored::read::<Stored>(&record.value)?.xml, VCARD).ok()?;
    Some(vec![(0, Piece::Card(item::text_of(card.root()).into()))])
});

/// Stores an imported card. Its picture comes as items of the avatar's nodes.
pub(super) fn import(xml: &str, out: &mut Out<'_>) -> Taken {
    let card = Element::parse(xml, VCARD).map_err(|_| "its XML is invalid")?;
    let mut xml = String::new();
    card.write_to(VCARD, &mut xml);
    out.put(CARDS, CARD, stored::write(&Stored { v: 1, xml }));
    out.delete(CARDS, REPLACED);
    Ok(())
}

/// 3.1 and 3.3.
pub(super) fn get(account: &mut Nodes<'_>, request: &Request<'_>) -> Answer {
    if !account.standing().exists {
        return Err(Condition::ServiceUnavailable.into());
    }
    if request.kind == IqType::Set {
        // 3.2: only its owner can change a card.
        return Err(Condition::Forbidden.into());
    }
    let mut queries = queries().to_vec();
    queries.push(pep::query(NODE));
    if let Some(hash) = &account.avatar {
        queries.extend([pep::query(DATA), pep::query(METADATA)]);
        queries.extend([item::query(DATA, hash), item::query(METADATA, hash)]);
    }
    let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
        let photo = photo(account, request, rows.get(3..).unwrap_or_default());
        let card = read(rows.first());
        // A client has written the card as vCard4.
        let is_newer = card.is_none() || is_replaced(rows.get(1));
        let node = pep::read(rows.get(2)).filter(|node| is_newer && node.count > 0);
        let Some(node) = node.filter(|node| account.admits(node, request.from).is_ok()) else {
            return answer(account, request, card.as_ref().filter(|_| !is_newer), photo.as_ref());
        };
        let next = move |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            let last = xep_0292_vcard4::read_last(rows);
            let card = last.map(|last| xep_0292_vcard4::to_old(&last, card.as_ref()));
            answer(account, request, card.as_ref(), photo.as_ref())
        };
        ask(xep_0292_vcard4::query_last(Some(&node)), next)
    };
    ask(queries, next)
}

fn answer(
    account: &Nodes<'_>,
    request: &Request<'_>,
    card: Option<&Element>,
    photo: Option<&Element>,
) -> Answer {
    if card.is_none() && photo.is_none() && !account.sees_presence(request.from) {
        // The same answer as for an account that does not exist.
        return Err(Condition::ServiceUnavailable.into());
    }
    let answer = ElementBuilder::new("vCard", VCARD);
    let fields = card.into_iter().flat_map(Element::children);
    let answer =
        fields.filter(|field| photo.is_none() || field.name() != "PHOTO").fold(answer, ElementBuilder::child);
    let answer = photo.into_iter().map(Element::root).fold(answer, ElementBuilder::child);
    Ok(Reply::With(answer.build()))
}

/// The account's picture, if the sender may read both of its nodes (XEP-0398 7).
fn photo(account: &Nodes<'_>, request: &Request<'_>, rows: &[Rows]) -> Option<Element> {
    let [data_node, metadata_node, data, metadata] = rows else { return None };
    for node in [data_node, metadata_node] {
        account.admits(&pep::read(Some(node))?, request.from).ok()?;
    }
    let data = item::read(Some(data))?.payload()?.text();
    let metadata = item::read(Some(metadata)).and_then(|item| item.payload());
    let info = metadata.as_ref().and_then(|metadata| metadata.children().next());
    let kind = info.and_then(|info| info.attribute("type")).unwrap_or("image/png");
    let photo = ElementBuilder::new("PHOTO", VCARD).open("TYPE", VCARD).text(kind).close();
    Some(photo.open("BINVAL", VCARD).text(&data).build())
}

/// 3.2: the card replaces the earlier one completely, and its picture becomes the account's. The vCard4 keeps what old
/// clients cannot see.
pub(super) fn set(_: &mut Nodes<'_>, _: &Request<'_>) -> Answer {
    let next = |_: &mut Nodes<'_>, _: &Request<'_>, rows: Vec<Rows>| {
        let next = |account: &mut Nodes<'_>, request: &Request<'_>, rows: Vec<Rows>| {
            store(account, request, xep_0292_vcard4::read_last(rows).as_ref())
        };
        let queries = xep_0292_vcard4::query_last(pep::read(rows.first()).as_ref());
        ask(queries, next)
    };
    ask(vec![pep::query(NODE)], next)
}

/// Stores the card. `before` is the last vCard4.
fn store(account: &mut Nodes<'_>, request: &Request<'_>, before: Option<&Element>) -> Answer {
    let card = &request.payload;
    // A picture at another address stays in the card.
    let is_link =
        |photo: &Node<'_>| photo.child("EXTVAL", VCARD).is_some() && photo.child("BINVAL", VCARD).is_none();
    let others = card.children().filter(|child| child.name() != "PHOTO" || is_link(child));
    let others = others.fold(ElementBuilder::new("vCard", VCARD), ElementBuilder::child).build();
    let mut xml = String::new();
    others.write_to(VCARD, &mut xml);
    if xml.len() > BYTES_MAX {
        let text = format!("A vCard can have at most {BYTES_MAX} bytes besides its picture.");
        return Err(StanzaError::new(Condition::NotAcceptable).with_text(text));
    }
    // New clients get the card too. Its publication marks the record as replaced, so this comes first.
    let publication_of_card = xep_0292_vcard4::publication(&others, before);
    let record = move |account: &mut Nodes<'_>, _: &Request<'_>, _: &str| {
        account.out.put(CARDS, CARD, stored::write(&Stored { v: 1, xml }));
        account.out.delete(CARDS, REPLACED);
        Ok(Reply::Done)
    };
    let store = move |_: &mut Nodes<'_>, _: &Request<'_>, _: &str| {
        publish::put(publication_of_card, Box::new(record))
    };
    let picture = card.child("PHOTO", VCARD).map_or(Ok(None), Picture::read)?;
    if picture.as_ref().map(|picture| picture.hash.as_str()) == account.avatar.as_deref() {
        return store(account, request, "");
    }
    let publication = |node: &str, id: &str, payload: Element| publish::Publication {
        node: node.into(),
        id: Some(id.into()),
        xml: item::text_of(payload.root()),
        options: None,
    };
    let metadata = ElementBuilder::new("metadata", METADATA);
    let Some(Picture { hash, kind, bytes, base64 }) = picture else {
        // XEP-0084 3.5.
        return publish::put(publication(METADATA, "none", metadata.build()), Box::new(store));
    };
    // XEP-0398 3.2: first the data, then the metadata.
    let data = ElementBuilder::new("data", DATA).text(&base64).build();
    let info = metadata.open("info", METADATA).attr("bytes", bytes.to_string()).attr("id", &hash);
    let metadata = publication(METADATA, &hash, info.attr("type", kind).build());
    publish::put(publication(DATA, &hash, data), Box::new(|_, _, _| publish::put(metadata, Box::new(store))))
}

/// The picture of a card.
struct Picture {
    /// SHA-1 of its data, in hexadecimal.
    hash: String,
    kind: &'static str,
    bytes: usize,
    base64: String,
}

impl Picture {
    /// `None` if the element has no data.
    fn read(photo: Node<'_>) -> Result<Option<Self>, StanzaError> {
        // XEP-0153 4.5: white space is ignored.
        let text = photo.child("BINVAL", VCARD).map(Node::text).unwrap_or_default();
        let base64: String = text.split_ascii_whitespace().collect();
        let invalid =
            |_| StanzaError::new(Condition::NotAcceptable).with_text("The picture is not valid Base64.");
        let data = STANDARD.decode(&base64).map_err(invalid)?;
        if data.is_empty() {
            return Ok(None);
        }
        let hash = data_encoding::HEXLOWER.encode(&Sha1::digest(&data));
        // XEP-0153 5: the type of the picture comes from its data, not from the card.
        let kind = match data.as_slice() {
            [0xff, 0xd8, ..] => "image/jpeg",
            [b'G', b'I', b'F', ..] => "image/gif",
            [b'R', b'I', b'F', b'F', ..] => "image/webp",
            _ => "image/png",
        };
        Ok(Some(Self { hash, kind, bytes: data.len(), base64 }))
    }
}
