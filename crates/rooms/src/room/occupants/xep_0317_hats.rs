//! XEP-0317 Hats, version 0.3.1: titles that people have in a room besides their roles, such as "presenter" or
//! "teacher". Admins create hats, and give them to people, with ad-hoc commands (XEP-0050). The room stores the hats.
//! It removes hats that clients put into their own presence. Not here: further content of a hat, and its language.

use super::presence::PresenceDetails;
use crate::room::Room;
use crate::room::requests::RoomRequest;
use serde::{Deserialize, Serialize};
use sha1::{Digest, Sha1};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::Effects;
use stentor_entity_core::room_model::collection::ROOM;
use stentor_entity_core::room_model::{RoomAffiliation, RoomConfig};
use stentor_entity_core::stanza::limit;
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0004_forms::{self as forms, FormField, SubmittedForm};
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_entity_core::state::stored;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, Jid, StanzaCondition, StanzaError, ns};

pub(crate) const NS: &str = "urn:xmpp:hats:0";
const FORM: &str = "urn:xmpp:hats:commands";
/// The key of the record.
pub(crate) const HATS_RECORD: &str = "hats";
/// The number of hats in a room.
const HATS_MAX: usize = 100;
/// The number of people who have hats.
const USERS_MAX: usize = 1_000;
/// The number of hats of one person. They are part of his presence, which every occupant gets. Some servers close a
/// connection if a stanza is too large.
const PER_USER_MAX: usize = 10;
/// The size of each text of a hat in characters.
const TEXT_MAX: usize = 256;

const JID: &str = "hats#jid";
const URI: &str = "hats#uri";
const TITLE: &str = "hats#title";
const HUE: &str = "hats#hue";

/// The commands. Each has the end of its node, its name, and the names of its fields.
const COMMANDS: &[(&str, &str, &[&str])] = &[
    ("create", "Create or update a hat", &[TITLE, URI, HUE]),
    ("destroy", "Remove a hat", &[URI]),
    ("list", "List the hats", &[]),
    ("assign", "Assign a hat to a user", &[JID, URI]),
    ("unassign", "Remove a hat from a user", &[JID, URI]),
    ("list-assigned", "List assigned hats", &[]),
];

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Hat {
    title: String,
    /// The hue of the hat's colour, as an angle.
    hue: Option<String>,
}

/// True if a text is an angle in degrees (XEP-0392).
fn is_angle(text: &str) -> bool {
    text.parse::<f64>().is_ok_and(|angle| (0.0..=360.0).contains(&angle))
}

/// The hats of a room, and the people who have them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RoomHats {
    v: u8,
    /// The hats, by URI.
    hats: BTreeMap<String, Hat>,
    /// The URIs of each person's hats, by bare JID.
    worn: BTreeMap<String, BTreeSet<String>>,
}

impl ConstEmpty for RoomHats {
    const EMPTY: &'static Self = &Self { v: 0, hats: BTreeMap::new(), worn: BTreeMap::new() };
}

impl RoomHats {
    /// The element for a person's presence that lists his hats.
    pub(crate) fn presence_element(&self, user: &BareJid) -> Option<Element> {
        let worn = self.worn.get(user.as_str())?;
        let hats = worn.iter().filter_map(|uri| Some((uri, self.hats.get(uri)?)));
        let element = hats.fold(ElementBuilder::new("hats", NS), |hats, (uri, hat)| {
            let element = hats.open("hat", NS).attr("title", hat.title.as_str()).attr("uri", uri.as_str());
            match &hat.hue {
                Some(hue) => element.attr("hue", hue.as_str()).close(),
                None => element.close(),
            }
        });
        Some(element.build())
    }

    /// The people who have hats.
    pub(crate) fn wearers(&self) -> impl Iterator<Item = BareJid> {
        self.worn.keys().filter_map(|user| BareJid::parse(user).ok())
    }

    /// True if a person has hats.
    pub(crate) fn has_hats(&self, user: &BareJid) -> bool {
        self.worn.contains_key(user.as_str())
    }

    /// The hash by which clients notice a change of the list, if there are hats (2).
    pub(crate) fn hash(&self) -> Option<String> {
        let list = self.hats.iter().map(|(uri, hat)| format!("{uri}<{}<{:?}<", hat.title, hat.hue));
        let list: String = list.collect();
        let hex = || data_encoding::HEXLOWER.encode(&Sha1::digest(&list));
        (!list.is_empty()).then(hex)
    }

    /// Takes a hat from one person, or from everybody. Returns those who had it.
    fn unassign(&mut self, uri: &str, only: Option<&str>) -> BTreeSet<String> {
        let mut taken = BTreeSet::new();
        for (user, worn) in &mut self.worn {
            if only.is_none_or(|only| only == user) && worn.remove(uri) {
                taken.insert(user.clone());
            }
        }
        self.worn.retain(|_, worn| !worn.is_empty());
        taken
    }

    fn assignees(&self, uri: &str) -> BTreeSet<String> {
        let worn = self.worn.iter().filter(|(_, worn)| worn.contains(uri));
        worn.map(|(user, _)| user.clone()).collect()
    }

    /// Carries out a command that changes hats. Returns the people whose hats have changed.
    fn apply_command(
        &mut self,
        room: &Room,
        name: &str,
        form: &SubmittedForm,
    ) -> Result<BTreeSet<String>, StanzaError> {
        let text = |field| {
            let text = form.value(field).map(str::trim).filter(|text| !text.is_empty());
            if text.is_some_and(|text| text.chars().count() > TEXT_MAX) {
                Err(limit::reached(StanzaCondition::NotAcceptable, "characters in a hat's field", TEXT_MAX))
            } else {
                Ok(text)
            }
        };
        let uri = text(URI)?.ok_or(StanzaCondition::BadRequest)?;
        let user = || {
            let jid = form.value(JID).ok_or(StanzaCondition::BadRequest)?;
            room.resolve_address(jid.trim()).map(|user| user.as_str().to_owned())
        };
        if name != "create" && !self.hats.contains_key(uri) {
            return Err(StanzaCondition::ItemNotFound.into());
        }
        match name {
            "create" => {
                let title = text(TITLE)?.ok_or(StanzaCondition::BadRequest)?;
                let hue = text(HUE)?;
                if hue.is_some_and(|hue| !is_angle(hue)) {
                    let text =
                        "The colour must be a hue angle: a number from 0 to 360, such as 120 or 327.5.";
                    return Err(StanzaError::new(StanzaCondition::NotAcceptable).with_text(text));
                }
                if !self.hats.contains_key(uri) && self.hats.len() >= HATS_MAX {
                    return Err(limit::quota("hats in a room", HATS_MAX));
                }
                let hat = Hat { title: title.to_owned(), hue: hue.map(ToOwned::to_owned) };
                self.hats.insert(uri.to_owned(), hat);
                Ok(self.assignees(uri))
            }
            "destroy" => {
                self.hats.remove(uri);
                Ok(self.unassign(uri, None))
            }
            "assign" => {
                let user = user()?;
                if !self.worn.contains_key(&user) && self.worn.len() >= USERS_MAX {
                    return Err(limit::quota("people with hats", USERS_MAX));
                }
                let worn = self.worn.entry(user.clone()).or_default();
                if !worn.contains(uri) && worn.len() >= PER_USER_MAX {
                    return Err(limit::quota("hats of a person", PER_USER_MAX));
                }
                worn.insert(uri.to_owned());
                Ok(BTreeSet::from([user]))
            }
            _ => Ok(self.unassign(uri, Some(&user()?))),
        }
    }

    /// A table with a row for each hat, or for each hat of each person.
    fn table(&self, is_by_user: bool) -> Element {
        let line = |uri: &str, hat: &Hat| {
            let hue = hat.hue.clone().unwrap_or_default();
            vec![(URI, uri.to_owned()), (TITLE, hat.title.clone()), (HUE, hue)]
        };
        let lines: Vec<Vec<(&str, String)>> = if is_by_user {
            let worn = self.worn.iter().flat_map(|(user, worn)| worn.iter().map(move |uri| (user, uri)));
            let found = worn.filter_map(|(user, uri)| Some((user, uri, self.hats.get(uri)?)));
            found.map(|(user, uri, hat)| [vec![(JID, user.clone())], line(uri, hat)].concat()).collect()
        } else {
            self.hats.iter().map(|(uri, hat)| line(uri, hat)).collect()
        };
        let columns = [JID, URI, TITLE, HUE].into_iter().skip(usize::from(!is_by_user));
        let field = |form: ElementBuilder, name| form.open("field", ns::DATA_FORMS).attr("var", name);
        let mut form = ElementBuilder::new("x", ns::DATA_FORMS).attr("type", "result");
        form = form.open("reported", ns::DATA_FORMS);
        form = columns.fold(form, |form, name| field(form, name).close()).close();
        for line in lines {
            form = line.iter().fold(form.open("item", ns::DATA_FORMS), |form, (name, value)| {
                field(form, name).open("value", ns::DATA_FORMS).text(value).close().close()
            });
            form = form.close();
        }
        form.build()
    }

    fn form(&self, wanted: &[&str]) -> Element {
        let hats: Vec<_> = self.hats.iter().map(|(uri, hat)| (uri.as_str(), hat.title.as_str())).collect();
        let fields = wanted.iter().map(|name| match *name {
            URI if !wanted.contains(&TITLE) => {
                FormField { options: &hats, ..FormField::new(name, "list-single", "Hat") }
            }
            JID => FormField::new(name, "jid-single", "Address"),
            TITLE => FormField::new(name, "text-single", "Title"),
            HUE => FormField::new(name, "text-single", "Colour (hue angle)"),
            _ => FormField::new(name, "text-single", "URI"),
        });
        forms::write("form", FORM, fields.map(|field| FormField { is_required: field.name != HUE, ..field }))
    }
}

impl Room {
    /// The commands that this person may use (XEP-0050 2.2).
    pub(crate) fn commands(&self, from: &Jid) -> Element {
        let query = ElementBuilder::new("query", ns::DISCO_ITEMS).attr("node", ns::COMMANDS);
        if self.affiliation_of(from) < RoomAffiliation::Admin {
            return query.build();
        }
        let item = |query: ElementBuilder, (node, name, _): &(&str, &str, &[&str])| {
            let item = query.open("item", ns::DISCO_ITEMS).attr("jid", self.jid.as_str());
            item.attr("node", format!("{FORM}:{node}")).attr("name", *name).close()
        };
        COMMANDS.iter().fold(query, item).build()
    }

    /// Runs a command of an admin.
    pub(crate) fn execute_command(&mut self, request: RoomRequest<'_>, effects: &mut Effects) -> IqResult {
        let RoomRequest { now, from, payload, .. } = request;
        let node = payload.attribute("node").unwrap_or_default();
        let name = node.strip_prefix(FORM).and_then(|name| name.strip_prefix(':'));
        let command = COMMANDS.iter().find(|(known, ..)| Some(*known) == name);
        let (name, _, wanted) = command.ok_or(StanzaCondition::ItemNotFound)?;
        if self.affiliation_of(from) < RoomAffiliation::Admin {
            return Err(StanzaCondition::Forbidden.into());
        }
        let form = SubmittedForm::find_in(payload.root());
        let is_cancelled = forms::cancels_command(payload.root());
        let (status, content) = match form {
            _ if is_cancelled => ("canceled", None),
            _ if wanted.is_empty() => ("completed", Some(self.hats.table(*name == "list-assigned"))),
            None => ("executing", Some(self.hats.form(wanted))),
            Some(form) => {
                let mut hats = self.hats.clone();
                let changed = hats.apply_command(self, name, &form)?;
                let users = changed.iter().filter_map(|user| BareJid::parse(user).ok());
                let users: Vec<_> = users.map(|user| (self.has_data_about(&user), user)).collect();
                self.hats = hats;
                self.hats.v = 1;
                effects.put(ROOM, HATS_RECORD, stored::encode_sorted(&*self.hats));
                for (had_data, user) in users {
                    self.notify_membership(now, &user, had_data, effects);
                }
                self.broadcast_hats(&changed, effects);
                ("completed", None)
            }
        };
        let session = self.hosts.command_session_id(Some(payload));
        let iq_response =
            ElementBuilder::new("command", ns::COMMANDS).attr("node", node).attr("sessionid", session);
        let mut iq_response = iq_response.attr("status", status);
        if let Some(form) = &content {
            iq_response = iq_response.child(form.root());
        }
        Ok(IqResponse::Payload(iq_response.build()))
    }

    /// An account was removed. Deletes its hats, because another person may take the name later.
    pub(crate) fn remove_hats(&mut self, user: &BareJid, effects: &mut Effects) {
        if self.hats.worn.remove(user.as_str()).is_some() {
            effects.put(ROOM, HATS_RECORD, stored::encode_sorted(&*self.hats));
        }
    }

    /// Shows the changed hats to the occupants.
    fn broadcast_hats(&self, changed: &BTreeSet<String>, effects: &mut Effects) {
        for occupant in
            self.occupants.iter().filter(|occupant| changed.contains(occupant.bare_jid().as_str()))
        {
            self.broadcast_presence(occupant, &PresenceDetails::default(), effects);
        }
        self.broadcast_status(&[RoomConfig::CHANGED], effects);
    }
}
