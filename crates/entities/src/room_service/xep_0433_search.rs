//! XEP-0433 Extended Channel Search, version 0.1.0: finds public rooms of this service by words in their names,
//! descriptions and addresses. The number of people in a room may be some minutes old.

use super::{Listing, RoomService};
use crate::stanza::xep_0004_forms::{self as forms, Field, Submitted, boolean};
use crate::stanza::xep_0059_paging::{Page, set};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, ErrorType, StanzaError, ns::CHANNEL_SEARCH as NS};

const PARAMETERS: &str = "urn:xmpp:channel-search:0:search-params";
const BY_ADDRESS: &str = "{urn:xmpp:channel-search:0:order}address";
const BY_USERS: &str = "{urn:xmpp:channel-search:0:order}nusers";
/// The type of all rooms in search results.
const MUC: &str = "xep-0045";
/// Rooms in one answer.
const PAGE_MAX: usize = 100;
/// Words of one search.
const WORDS_MAX: usize = 16;

/// The criteria of a search.
struct Wanted {
    /// In lower case. A room must match all of them. Without words, all rooms match.
    words: Vec<String>,
    in_name: bool,
    in_description: bool,
    in_address: bool,
}

impl RoomService {
    /// 4.2: answers a request without a form with the possible fields, and one with a form with the rooms that match.
    pub(super) fn search(&self, payload: &Element) -> Result<Element, StanzaError> {
        let Some(form) = Submitted::within(payload.root()) else { return Ok(template()) };
        let wanted = Wanted::read(&form)?;
        let is_by_users = match form.value("key").unwrap_or(BY_USERS) {
            BY_USERS => true,
            BY_ADDRESS => false,
            _ => return Err(refusal(Condition::FeatureNotImplemented, "invalid-sort-key")),
        };
        let is_of_ours =
            form.values("types").is_none_or(|types| types.is_empty() || types.iter().any(|kind| kind == MUC));
        let mut found: Vec<(&BareJid, &Listing)> = self.rooms.iter().collect();
        found.retain(|(room, listing)| is_of_ours && listing.is_public && wanted.fits(room, listing));
        if is_by_users {
            found.sort_by_key(|(_, listing)| std::cmp::Reverse(listing.users));
        }
        let place = |room: &str| {
            found.iter().position(|(found, _)| found.as_str() == room).ok_or(Condition::ItemNotFound)
        };
        let set_asked = payload.child("set", stentor_xmpp::ns::RESULT_SETS);
        let page = Page::parse(set_asked, PAGE_MAX, place)?;
        let (first, end) = (page.after.map_or(0, |after| after + 1), page.before.unwrap_or(found.len()));
        let range = match page.is_backward {
            true => end.saturating_sub(page.max)..end,
            false => first..end.min(first + page.max),
        };
        let shown = found.get(range).unwrap_or_default();
        let result = shown.iter().fold(ElementBuilder::new("result", NS), item);
        let address = |(room, _): &(&BareJid, &Listing)| room.to_string();
        let edges = shown.first().map(address).zip(shown.last().map(address));
        Ok(result.child(set(edges, Some(found.len())).root()).build())
    }
}

impl Wanted {
    fn read(form: &Submitted) -> Result<Self, StanzaError> {
        let flag = |name| form.value(name).and_then(boolean);
        let given = form.value("q").filter(|text| !text.is_empty());
        let text = given.map(str::trim).filter(|text| !text.is_empty());
        let words = match (text, flag("all").unwrap_or(false)) {
            (Some(_), true) => return Err(refusal(Condition::BadRequest, "conflicting-fields")),
            (None, false) if given.is_some() => {
                return Err(refusal(Condition::BadRequest, "invalid-search-terms"));
            }
            (None, false) => {
                let error = refusal(Condition::BadRequest, "no-search-conditions");
                return Err(error.with_type(ErrorType::Cancel));
            }
            (Some(text), false) if text.split_whitespace().count() > WORDS_MAX => {
                let error = refusal(Condition::BadRequest, "invalid-search-terms");
                return Err(error.with_text(format!("The limit of words in a search is {WORDS_MAX}.")));
            }
            (text, _) => text.unwrap_or_default().split_whitespace().map(str::to_lowercase).collect(),
        };
        Ok(Self {
            words,
            in_name: flag("sinname").unwrap_or(true),
            in_description: flag("sindescription").unwrap_or(true),
            // The table of the specification has another name for this field than the example.
            in_address: flag("sinaddress").or(flag("sinaddr")).unwrap_or(true),
        })
    }

    fn fits(&self, room: &BareJid, listing: &Listing) -> bool {
        let places = [
            (self.in_name, listing.name.as_str()),
            (self.in_description, listing.description.as_str()),
            (self.in_address, room.as_str()),
        ];
        let places = places.into_iter().filter(|(is_searched, _)| *is_searched);
        let places: Vec<String> = places.map(|(_, text)| text.to_lowercase()).collect();
        self.words.iter().all(|word| places.iter().any(|place| place.contains(word)))
    }
}

fn item(result: ElementBuilder, (room, listing): &(&BareJid, &Listing)) -> ElementBuilder {
    let mut item = result.open("item", NS).attr("address", room.as_str());
    let mode = if listing.is_non_anonymous {
        "{urn:xmpp:channel-search:0:anonymity}none"
    } else {
        "muc_semianonymous"
    };
    let texts = [
        ("name", if listing.name.is_empty() { room.local().unwrap_or_default() } else { &listing.name }),
        ("description", &listing.description),
        ("language", &listing.language),
        ("service-type", MUC),
        ("anonymity-mode", mode),
    ];
    for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
        item = item.open(name, NS).text(text).close();
    }
    item = item.open("nusers", NS).text(&listing.users.to_string()).close();
    if listing.is_open {
        item = item.open("is-open", NS).close();
    }
    item.close()
}

/// 4.2.1: all fields with their defaults.
fn template() -> Element {
    let flag = |name, label| Field { name, kind: "boolean", label, values: vec!["true"], ..Field::default() };
    let fields = [
        Field { name: "q", kind: "text-single", label: "Search for", ..Field::default() },
        Field { name: "all", kind: "boolean", label: "All rooms", ..Field::default() },
        flag("sinname", "Search in names"),
        flag("sindescription", "Search in descriptions"),
        flag("sinaddress", "Search in addresses"),
        Field {
            name: "types",
            kind: "list-multi",
            label: "Kinds of rooms",
            options: &[MUC],
            values: vec![MUC],
            is_required: false,
        },
        Field {
            name: "key",
            kind: "list-single",
            label: "Sort by",
            options: &[BY_USERS, BY_ADDRESS],
            values: vec![BY_USERS],
            is_required: false,
        },
    ];
    ElementBuilder::new("search", NS).child(forms::write("form", PARAMETERS, fields).root()).build()
}

fn refusal(condition: Condition, why: &str) -> StanzaError {
    let why = format!("<{why} xmlns='urn:xmpp:channel-search:0:error'/>");
    StanzaError::new(condition).with_type(ErrorType::Modify).with_application(why)
}
