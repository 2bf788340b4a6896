//! XEP-0292 vCard4 Over XMPP, version 0.12.0: an account has one card. Clients read and write it in two forms: as an
//! item of a node, or as vcard-temp (XEP-0054). Each form is made from the one that was written last (section 6). It keeps
//! what only this form can express, so a client of the other kind deletes nothing that it cannot show.
//!
//! Not here: pictures, which are in nodes of their own (XEP-0084). Sounds, keys and logos are not converted.

use super::publish::PublishRequest;
use super::{PepView, xep_0054_vcard as old};
use crate::listeners::pep;
use crate::user::{HandlerResponse, HandlerResult, IqRequest, ProtocolFeature, query_then};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_entity_core::account_model::profile::{VCARD4, VCARD4_NODE};
use stentor_entity_core::node_model::item;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::ns::{PUBSUB, VCARD};

/// The specification.
pub(super) const FEATURE: ProtocolFeature = ProtocolFeature::named("XEP-0292", "vCard4 Over XMPP", "0.12.0");

/// The node with the card.
pub(super) const NODE: &str = VCARD4_NODE;
/// The id of the item that is made from the old form.
const ITEM_ID: &str = "current";

type ValueMappings = &'static [(&'static str, &'static str, &'static str)];

/// An element of both forms.
struct VCardMapping {
    /// Its name in vcard-temp, and in vCard4.
    names: (&'static str, &'static str),
    /// Its values: their names in both forms, and the beginning of a URI in vCard4. In vcard-temp, a value without a
    /// name is the text of the element itself.
    values: ValueMappings,
    /// True if it can have a kind, such as `home`.
    has_types: bool,
}

const fn row(old: &'static str, new: &'static str, value_mappings: ValueMappings) -> VCardMapping {
    VCardMapping { names: (old, new), values: value_mappings, has_types: false }
}

/// The first row with a name counts.
const MAPPINGS: &[VCardMapping] = &[
    row("FN", "fn", &[("", "text", "")]),
    row(
        "N",
        "n",
        &[
            ("FAMILY", "surname", ""),
            ("GIVEN", "given", ""),
            ("MIDDLE", "additional", ""),
            ("PREFIX", "prefix", ""),
            ("SUFFIX", "suffix", ""),
        ],
    ),
    row("NICKNAME", "nickname", &[("", "text", "")]),
    row("BDAY", "bday", &[("", "date", "")]),
    VCardMapping {
        names: ("ADR", "adr"),
        values: &[
            ("POBOX", "pobox", ""),
            ("EXTADD", "ext", ""),
            ("STREET", "street", ""),
            ("LOCALITY", "locality", ""),
            ("REGION", "region", ""),
            ("PCODE", "code", ""),
            ("CTRY", "country", ""),
        ],
        has_types: true,
    },
    VCardMapping { names: ("TEL", "tel"), values: &[("NUMBER", "uri", "tel:")], has_types: true },
    VCardMapping { names: ("EMAIL", "email"), values: &[("USERID", "text", "")], has_types: true },
    row("JABBERID", "impp", &[("", "uri", "xmpp:")]),
    row("TZ", "tz", &[("", "text", "")]),
    row("TITLE", "title", &[("", "text", "")]),
    row("ROLE", "role", &[("", "text", "")]),
    row("ORG", "org", &[("ORGNAME", "text", "")]),
    row("URL", "url", &[("", "uri", "")]),
    row("DESC", "note", &[("", "text", "")]),
    row("NOTE", "note", &[("", "text", "")]),
];

/// The kinds of addresses and numbers in vcard-temp. vCard4 has the same names in lower case.
const TYPES: &[&str] = &["HOME", "WORK", "TEXT", "VOICE", "FAX", "CELL", "VIDEO", "PAGER"];

/// Returns the store queries for the last item of the node, if `node` has one.
pub(super) fn query_last(node: Option<&stentor_entity_core::node_model::NodeRecord>) -> Vec<StoreQuery> {
    node.filter(|node| node.count > 0).map(|node| item::query_all(NODE, node.count)).into_iter().collect()
}

/// Parses the result of [`query_last`].
pub(super) fn read_last(query_result: Vec<QueryResult>) -> Option<Element> {
    item::parse_items(NODE, query_result.into_iter().next()).pop()?.1.payload()
}

/// The item with a card that a client wrote in the old form. `before` is the last item.
pub(crate) fn publication(card: &Element, before: Option<&Element>) -> PublishRequest {
    let xml = item::serialize_payload(to_vcard4(card, before).root());
    PublishRequest { node: NODE.into(), id: Some(ITEM_ID.into()), xml, options: None }
}

/// Handles a request for the items of the node. A card that was written in the old form can be read by everybody. So if
/// there is no node, or the sender may not read it, the item is made from that.
pub(crate) fn items(verb: ElementRef<'_>) -> HandlerResult {
    let verb = verb.to_element();
    let next = move |account: &mut PepView<'_>, request: &IqRequest<'_>, query_result: Vec<QueryResult>| {
        let is_readable = pep::parse_node(query_result.first())
            .is_some_and(|node| account.check_access(&node, request.from).is_ok());
        let card = old::parse_vcard(query_result.get(1));
        let card = if is_readable || old::is_replaced(query_result.get(2)) { None } else { card };
        let mut ids = verb.children().filter_map(|item| item.attribute("id")).peekable();
        match card {
            Some(card) if ids.peek().is_none() || ids.any(|id| id == ITEM_ID) => {
                let list = ElementBuilder::new("pubsub", PUBSUB).open("items", PUBSUB).attr("node", NODE);
                let item = list.open("item", PUBSUB).attr("id", ITEM_ID).child(to_vcard4(&card, None).root());
                Ok(HandlerResponse::Payload(item.build()))
            }
            _ => pep::read::items(verb.root()),
        }
    };
    let [card, is_replaced] = old::queries();
    query_then(vec![pep::query(NODE), card, is_replaced], next)
}

/// Converts the card to vCard4. Keeps the content that only `before`, the stored vCard4, can express.
fn to_vcard4(card: &Element, before: Option<&Element>) -> Element {
    let mut all = merge_elements(card, before, element_to_vcard4, element_to_vcard_temp);
    // Readers take the first name, so the empty one of an earlier conversion must not stay.
    all.retain(|element| element.root().name() != "fn" || element_to_vcard_temp(element.root()).is_some());
    if all.iter().all(|element| element.root().name() != "fn") {
        // RFC 6350 6.2.1: every card has this.
        all.insert(0, ElementBuilder::new("fn", VCARD4).open("text", VCARD4).close().build());
    }
    build_card("vcard", VCARD4, &all)
}

/// Converts the card to vcard-temp. Keeps the content that only `before`, the stored vcard-temp, can express.
pub(super) fn to_vcard_temp(card: &Element, before: Option<&Element>) -> Element {
    build_card("vCard", VCARD, &merge_elements(card, before, element_to_vcard_temp, element_to_vcard4))
}

fn build_card(name: &str, namespace: &str, elements: &[Element]) -> Element {
    let card = ElementBuilder::new(name, namespace);
    elements.iter().map(Element::root).fold(card, ElementBuilder::child).build()
}

/// Converts the elements of a card that was written in another form than `before`. An element of `before` stays if the
/// other form has nothing for it, or still has the same. Only new and changed elements are converted.
fn merge_elements(
    card: &Element,
    before: Option<&Element>,
    convert: fn(ElementRef<'_>) -> Option<Element>,
    back: fn(ElementRef<'_>) -> Option<Element>,
) -> Vec<Element> {
    let mut written: Vec<ElementRef<'_>> = card.children().collect();
    let mut all = Vec::new();
    for old in before.into_iter().flat_map(Element::children) {
        let shown = back(old).map(|shown| item::serialize_payload(shown.root()));
        // Written elements are compared as the conversion would write them. So other spaces are no difference.
        let same = |other: &ElementRef<'_>| {
            let again = convert(*other).and_then(|other| back(other.root()));
            again.map(|again| item::serialize_payload(again.root())) == shown
        };
        match shown.as_ref().map(|_| written.iter().position(same)) {
            None => all.push(old.to_element()),
            Some(Some(index)) => {
                written.remove(index);
                all.push(old.to_element());
            }
            Some(None) => {}
        }
    }
    all.extend(written.into_iter().filter_map(convert));
    all
}

/// An element of vcard-temp as vCard4. `None` if vCard4 has nothing for it here.
fn element_to_vcard4(old: ElementRef<'_>) -> Option<Element> {
    let row = MAPPINGS.iter().find(|row| row.names.0 == old.name())?;
    let text = |name: &str| match name {
        "" => Some(old.text()),
        name => old.child(name, VCARD).map(ElementRef::text),
    };
    let values = row.values.iter().filter_map(|(name, new, start)| Some((new, start, text(name)?)));
    let mut values = values.filter(|(.., text)| !text.trim().is_empty()).peekable();
    values.peek()?;
    let mut new = ElementBuilder::new(row.names.1, VCARD4);
    let types: Vec<&&str> = TYPES.iter().filter(|name| old.child(name, VCARD).is_some()).collect();
    let is_preferred = old.child("PREF", VCARD).is_some();
    if row.has_types && (is_preferred || !types.is_empty()) {
        new = new.open("parameters", VCARD4);
        if !types.is_empty() {
            let list = new.open("type", VCARD4);
            let add = |list: ElementBuilder, name: &&str| {
                list.open("text", VCARD4).text(&name.to_lowercase()).close()
            };
            new = types.into_iter().fold(list, add).close();
        }
        if is_preferred {
            new = new.open("pref", VCARD4).open("integer", VCARD4).text("1").close().close();
        }
        new = new.close();
    }
    for (name, start, text) in values {
        new = new.open(name, VCARD4).text(&format!("{start}{}", text.trim())).close();
    }
    Some(new.build())
}

/// An element of vCard4 as vcard-temp. `None` if vcard-temp has nothing for it.
fn element_to_vcard_temp(new: ElementRef<'_>) -> Option<Element> {
    let row = MAPPINGS.iter().find(|row| row.names.1 == new.name())?;
    let is_only = row.values.len() == 1;
    // A single value can have several types: a birthday is a date or a text.
    let text = |name: &str| {
        let mut values = new.children().filter(|child| child.name() != "parameters");
        values.find(|child| is_only || child.name() == name).map(ElementRef::text)
    };
    let values = row.values.iter().filter_map(|(old, name, start)| {
        let text = text(name)?;
        match text.strip_prefix(start) {
            Some(rest) => Some((old, rest.to_owned())),
            // A phone number can be a text. An address of another network is no JID.
            None => (*start == "tel:").then_some((old, text)),
        }
    });
    let mut values = values.filter(|(_, text)| !text.trim().is_empty()).peekable();
    values.peek()?;
    let mut old = ElementBuilder::new(row.names.0, VCARD);
    if row.has_types
        && let Some(parameters) = new.child("parameters", VCARD4)
    {
        let types = parameters.child("type", VCARD4);
        let types: Vec<String> =
            types.iter().flat_map(|types| types.children()).map(ElementRef::text).collect();
        let known = TYPES.iter().filter(|name| types.iter().any(|kind| kind.eq_ignore_ascii_case(name)));
        old = known.fold(old, |old, name| old.open(name, VCARD).close());
        if parameters.child("pref", VCARD4).is_some() {
            old = old.open("PREF", VCARD).close();
        }
    }
    for (name, text) in values {
        old = match *name {
            "" => old.text(&text),
            name => old.open(name, VCARD).text(&text).close(),
        };
    }
    Some(old.build())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Section 6, with the elements of the specification's example in section 3.1.
    #[test]
    fn vcard_temp_and_vcard4_convert_both_ways() {
        let check = |old: &str, new: &str| {
            let old = Element::parse(&format!("<vCard xmlns='{VCARD}'><FN>P</FN>{old}</vCard>"), "").unwrap();
            let new = format!("<vcard xmlns='{VCARD4}'><fn><text>P</text></fn>{new}</vcard>");
            let new = Element::parse(&new, "").unwrap();
            let text = |card: &Element| item::serialize_payload(card.root());
            assert_eq!(text(&to_vcard4(&old, None)), text(&new));
            assert_eq!(text(&to_vcard_temp(&new, None)), text(&old));
        };
        check("", "");
        check(
            "<N><FAMILY>Saint-Andre</FAMILY><GIVEN>Peter</GIVEN></N><NICKNAME>stpeter</NICKNAME>",
            "<n><surname>Saint-Andre</surname><given>Peter</given></n><nickname><text>stpeter</text></nickname>",
        );
        check("<BDAY>1966-08-06</BDAY>", "<bday><date>1966-08-06</date></bday>");
        check(
            "<ADR><WORK/><PREF/><LOCALITY>Denver</LOCALITY><CTRY>USA</CTRY></ADR>",
            "<adr><parameters><type><text>work</text></type><pref><integer>1</integer></pref></parameters>\
             <locality>Denver</locality><country>USA</country></adr>",
        );
        check(
            "<TEL><HOME/><VOICE/><NUMBER>+1-303-555-1212</NUMBER></TEL>",
            "<tel><parameters><type><text>home</text><text>voice</text></type></parameters>\
             <uri>tel:+1-303-555-1212</uri></tel>",
        );
        check(
            "<EMAIL><USERID>stpeter@jabber.org</USERID></EMAIL><JABBERID>stpeter@jabber.org</JABBERID>",
            "<email><text>stpeter@jabber.org</text></email><impp><uri>xmpp:stpeter@jabber.org</uri></impp>",
        );
        check(
            "<ORG><ORGNAME>XSF</ORGNAME></ORG><URL>https://stpeter.im/</URL><DESC>a &lt; b</DESC>",
            "<org><text>XSF</text></org><url><uri>https://stpeter.im/</uri></url><note><text>a &lt; b</text></note>",
        );
    }

    #[test]
    fn unknown_elements_are_left_out() {
        let old = |new: &str| {
            let new = format!("<vcard xmlns='{VCARD4}'>{new}</vcard>");
            item::serialize_payload(to_vcard_temp(&Element::parse(&new, "").unwrap(), None).root())
        };
        assert_eq!(
            &*old("<impp><uri>sip:a@b.c</uri></impp><sound/><n/><fn><text/></fn>"),
            "<vCard xmlns='vcard-temp'/>"
        );
        assert!(old("<tel><text>112</text></tel>").contains("<NUMBER>112</NUMBER>"));
    }
}
