//! Requests on the control socket about rooms. The server sends a room the requests that its owners would send, in
//! the name of the room's own service. A room never refuses those.

use std::collections::{BTreeMap, BTreeSet};

use stentor_engine::{Command, Key, Reply};
use stentor_entities::xep_0004_forms::{self as forms, Field, Submitted};
use stentor_runtime::Administration;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Condition, IqType, Jid, Stanza, StanzaError, ns};

use crate::control::{
    ControlError, ControlErrorKind, ControlResponse, RoomAction, RoomDetails, RoomEntry, RoomMember, RoomPage,
};

type Answer = Result<ControlResponse, ControlError>;

/// The prefixes of settings in a room's form.
const PREFIXES: [&str; 3] = ["muc#roomconfig_", "muc#", stentor_entities::OWN_ROOM_FIELDS];

/// Sends a request to a room, or to a service. `None` for a result without a payload.
async fn ask(
    administration: &Administration,
    key: Key,
    kind: IqType,
    payload: &Element,
) -> Result<Option<Element>, ControlError> {
    let address = key.jid().clone();
    let mut request = Stanza::iq(kind, "operator");
    request.set_from(Some(address.to_domain().to_jid()));
    request.set_to(Some(address.to_jid()));
    request.push(payload);
    let error = |kind, message: String| Err(ControlError::new(kind, message));
    let answer = match administration.ask(key, Command::Request(request)).await {
        Some(Reply::Answer(answer)) => answer,
        Some(Reply::Done) => return Ok(None),
        Some(Reply::Exists) => {
            return error(ControlErrorKind::Conflict, format!("there is a room {address} already"));
        }
        Some(Reply::NotFound) => {
            return error(ControlErrorKind::NotFound, format!("there is no room {address}"));
        }
        _ => {
            let message = "the server could not carry it out; its log says why";
            return error(ControlErrorKind::Fault, message.to_owned());
        }
    };
    if answer.iq_type() != IqType::Error {
        return Ok(answer.payload());
    }
    let condition = answer.child("error", ns::CLIENT).and_then(|element| StanzaError::parse(element.root()));
    match condition.map(|error| error.condition) {
        Some(Condition::ItemNotFound) => {
            error(ControlErrorKind::NotFound, format!("there is no room {address}"))
        }
        condition => {
            let name = condition.map_or("nothing", Condition::name);
            error(ControlErrorKind::Refused, format!("{address} refuses it: {name}"))
        }
    }
}

/// A page of the rooms of a service, hidden ones too.
pub(crate) async fn list(
    administration: &Administration,
    service: BareJid,
    after: Option<BareJid>,
) -> Answer {
    let mut set = ElementBuilder::new("query", ns::DISCO_ITEMS).open("set", ns::RESULT_SETS);
    if let Some(after) = after {
        set = set.open("after", ns::RESULT_SETS).text(after.as_str()).close();
    }
    let query = ask(administration, Key::Service(service), IqType::Get, &set.build()).await?;
    let items = query.iter().flat_map(Element::children).filter(|item| item.is("item", ns::DISCO_ITEMS));
    let entry = |item: stentor_xml::Node<'_>| {
        let name = item.attribute("name").unwrap_or_default().to_owned();
        Some(RoomEntry { jid: BareJid::parse(item.attribute("jid")?).ok()?, name })
    };
    let entries: Vec<RoomEntry> = items.filter_map(entry).collect();
    let has_more = !entries.is_empty();
    Ok(ControlResponse::Rooms(RoomPage { entries, has_more }))
}

/// Handles a request about a room.
pub(crate) async fn act(administration: &Administration, room: BareJid, action: RoomAction) -> Answer {
    let payload = match action {
        RoomAction::Show => return show(administration, room).await,
        RoomAction::Create { owner } => {
            ElementBuilder::new("found", ns::STENTOR_ROOMS).attr("owner", owner.as_str()).build()
        }
        RoomAction::Destroy { reason } => {
            let mut destroy = ElementBuilder::new("query", ns::MUC_OWNER).open("destroy", ns::MUC_OWNER);
            if let Some(reason) = reason {
                destroy = destroy.open("reason", ns::MUC_OWNER).text(&reason).close();
            }
            destroy.build()
        }
        RoomAction::Affiliate { person, affiliation } => {
            let item = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
            item.attr("jid", person.as_str()).attr("affiliation", affiliation).build()
        }
        RoomAction::Configure { settings } => configuration(administration, &room, &settings).await?,
    };
    ask(administration, Key::Room(room), IqType::Set, &payload).await?;
    Ok(ControlResponse::Done)
}

/// A field of a room's form.
struct Setting {
    /// Its full name.
    name: String,
    /// True if it can have several values.
    takes_several: bool,
    values: Vec<String>,
}

/// The form that a room would show an owner, by the short names of its fields.
async fn settings(
    administration: &Administration,
    room: &BareJid,
) -> Result<BTreeMap<String, Setting>, ControlError> {
    let query = ElementBuilder::new("query", ns::MUC_OWNER).build();
    let query = ask(administration, Key::Room(room.clone()), IqType::Get, &query).await?;
    let several: BTreeSet<String> = query.iter().flat_map(fields_of_several).collect();
    let form = query.and_then(|query| Submitted::within(query.root())).unwrap_or_default();
    let short = |name: &str| {
        let stripped = PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix));
        stripped.unwrap_or(name).to_owned()
    };
    let setting = |(name, values): (&str, &[String])| {
        let takes_several = several.contains(name);
        (short(name), Setting { name: name.to_owned(), takes_several, values: values.to_vec() })
    };
    Ok(form.fields().map(setting).collect())
}

/// The names of the fields of a form that can have several values (XEP-0004 3.3).
fn fields_of_several(query: &Element) -> Vec<String> {
    let form = query.child("x", ns::DATA_FORMS);
    let fields = form.iter().flat_map(|form| form.children());
    let several = fields.filter(|field| field.attribute("type").is_some_and(|kind| kind.ends_with("-multi")));
    several.filter_map(|field| field.attribute("var").map(ToOwned::to_owned)).collect()
}

/// The form with only these settings.
async fn configuration(
    administration: &Administration,
    room: &BareJid,
    changes: &[(String, String)],
) -> Result<Element, ControlError> {
    let known = settings(administration, room).await?;
    let mut fields = Vec::new();
    for (name, value) in changes {
        let Some(setting) = known.get(name) else {
            let names: Vec<&str> = known.keys().map(String::as_str).collect();
            let message = format!("a room has no setting {name}; it has: {}", names.join(", "));
            return Err(ControlError::new(ControlErrorKind::Refused, message));
        };
        let values = match setting.takes_several {
            true => value.split(',').map(str::trim).collect(),
            false => vec![value.as_str()],
        };
        fields.push(Field { name: &setting.name, values, ..Field::default() });
    }
    let form = forms::write("submit", ns::MUC_ROOMCONFIG, fields);
    Ok(ElementBuilder::new("query", ns::MUC_OWNER).child(form.root()).build())
}

async fn show(administration: &Administration, room: BareJid) -> Answer {
    let settings = settings(administration, &room).await?;
    let mut people = Vec::new();
    for affiliation in ["owner", "admin", "member", "outcast"] {
        let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
        let query = query.attr("affiliation", affiliation).build();
        let answer = ask(administration, Key::Room(room.clone()), IqType::Get, &query).await?;
        let jid = |item: stentor_xml::Node<'_>| BareJid::parse(item.attribute("jid")?).ok();
        let affiliation = affiliation.to_owned();
        people.extend(
            answer
                .iter()
                .flat_map(Element::children)
                .filter_map(|item| Some(RoomMember { jid: jid(item)?, affiliation: affiliation.clone() })),
        );
    }
    let (mut occupants, mut nicknames) = (Vec::new(), BTreeMap::new());
    for role in ["moderator", "participant", "visitor"] {
        let query = ElementBuilder::new("query", ns::MUC_ADMIN).open("item", ns::MUC_ADMIN);
        let query = query.attr("role", role).build();
        let answer = ask(administration, Key::Room(room.clone()), IqType::Get, &query).await?;
        for item in answer.iter().flat_map(Element::children) {
            let Some(jid) = item.attribute("jid").and_then(|jid| Jid::parse(jid).ok()) else { continue };
            occupants.push(jid.to_string());
            nicknames.extend(item.attribute("nick").map(|nick| (jid.to_string(), nick.to_owned())));
        }
    }
    let settings = settings.into_iter().map(|(name, setting)| (name, setting.values.join(", "))).collect();
    Ok(ControlResponse::Room(RoomDetails { jid: room, settings, people, occupants, nicknames }))
}
