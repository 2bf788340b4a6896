//! Rooms: their options, which are one term, and their messages.

use super::terms::{address, text, values};
use crate::collector::ImportCollector;
use crate::erlang::ErlangTerm;
use crate::error::Result;
use crate::xml::{self, CLIENT, INVALID, serialize};
use stentor_transfer::{TransferFormFields, TransferMessage, TransferOwner, TransferRecord};
use stentor_xml::{Element, ElementBuilder, XML_NS};

/// The options that have a field with the same values, after `muc#roomconfig_`.
const FIELDS: &[(&str, &str)] = &[
    ("allow_change_subj", "changesubject"),
    ("allow_user_invites", "allowinvites"),
    ("allowpm", "allowpm"),
    ("description", "roomdesc"),
    ("lang", "lang"),
    ("mam", "enablearchiving"),
    ("max_users", "maxusers"),
    ("members_only", "membersonly"),
    ("password_protected", "passwordprotectedroom"),
    ("persistent", "persistentroom"),
    ("presence_broadcast", "presencebroadcast"),
    ("public", "publicroom"),
    ("title", "roomname"),
];
/// The options that are read in another way.
const OTHER_OPTIONS: &[&str] = &[
    "affiliations",
    "allow_private_messages",
    "anonymous",
    "hats_users",
    "members_by_default",
    "moderated",
    "password",
    "pubsub",
    "roles",
    "subject",
    "subject_author",
    "subscribers",
    "vcard",
];
/// The options whose loss needs no line in the report: ejabberd's own state, details of features that are
/// reported by `allow_voice_requests`, `captcha_protected` or `hats_users`, and `allow_subscription`, which is off by
/// default, and gives nobody a message that an occupant would not get.
const IGNORED_OPTIONS: &[&str] = &[
    "allow_subscription",
    "captcha_whitelist",
    "enable_hats",
    "hibernation_time",
    "salt",
    "vcard_xupdate",
    "voice_request_min_interval",
];
/// Options that do not exist here, each with the value for which a room loses nothing.
const FIXED_OPTIONS: &[(&str, &str)] = &[
    ("allow_private_messages_from_visitors", "anyone"),
    ("allow_query_users", "true"),
    ("allow_visitor_nickchange", "true"),
    ("allow_visitor_status", "true"),
    ("allow_voice_requests", "true"),
    ("captcha_protected", "false"),
    ("logging", "false"),
    ("public_list", "true"),
];

/// True if an option has an effect that the import does not keep. An unknown option has, unless it is empty.
fn is_lost(name: &str, value: &ErlangTerm) -> bool {
    let is_read = FIELDS.iter().any(|(known, _)| *known == name) || OTHER_OPTIONS.contains(&name);
    let is_same_here = FIXED_OPTIONS.iter().any(|(known, fixed)| *known == name && value.is_atom(fixed));
    let is_empty = value.text() == Some("");
    !(is_read || is_same_here || is_empty || IGNORED_OPTIONS.contains(&name))
}

/// Imports the options of a room.
pub(super) fn room(jid: &str, options: &ErlangTerm, collector: &ImportCollector<'_>) -> Result {
    let owner = &TransferOwner::Room(jid.to_owned());
    // With `members_by_default`, everybody who enters a moderated room has voice.
    let is_moderated =
        options.get("moderated").is_atom("true") && options.get("members_by_default").is_atom("false");
    collector.add(
        owner,
        TransferRecord::Settings { node: String::new(), fields: fields(options, is_moderated) },
    )?;
    for option in options.parts() {
        let name = text(option.at(0));
        if is_lost(&name, option.at(1)) {
            collector.report_changed(owner, &format!("rooms: there is no option {name} here"));
        }
    }
    let is_given =
        |role: &&ErlangTerm| role.at(1).is_atom(if is_moderated { "participant" } else { "visitor" });
    let voices = if is_moderated { "voices in rooms" } else { "revoked voices in rooms" };
    let hats = options.get("hats_users").parts().iter().map(|person| (person, "hats in rooms"));
    for (person, reason) in
        hats.chain(options.get("roles").parts().iter().filter(is_given).map(|person| (person, voices)))
    {
        collector.report_omitted(format!("{jid} {}", address(person.at(0))), reason)?;
    }

    for person in options.get("affiliations").parts() {
        let (affiliation, reason) = match person.at(1) {
            ErlangTerm::Tuple(_) => {
                (text(person.at(1).at(0)), Some(text(person.at(1).at(1))).filter(|reason| !reason.is_empty()))
            }
            affiliation => (text(affiliation), None),
        };
        let node = String::new();
        let jid = address(person.at(0));
        collector.add(owner, TransferRecord::Affiliation { node, jid, affiliation, nick: None, reason })?;
    }
    for person in options.get("subscribers").parts() {
        subscriber(jid, address(person.at(0)), text(person.at(1)), person.at(2), collector)?;
    }
    // Newer versions have the subject in several languages, and its author with the real address.
    let first = |term: &ErlangTerm, at| if term.parts().is_empty() { text(term) } else { text(term.at(at)) };
    let subject = match options.get("subject") {
        ErlangTerm::List(texts) => texts.first().map(|subject| first(subject, 2)).unwrap_or_default(),
        subject => text(subject),
    };
    if !subject.is_empty() {
        let xml = xml::subject(&occupant(jid, &first(options.get("subject_author"), 0)), &subject);
        collector.add(owner, TransferRecord::Subject { at: 0, xml })?;
    }
    match text(options.get("vcard")) {
        card if card.is_empty() => Ok(()),
        card => collector.add(owner, TransferRecord::Card(card)),
    }
}

/// Imports a subscriber of a room (MucSub). `nodes` is the list of the names of the wanted nodes.
pub(super) fn subscriber(
    room: &str,
    jid: String,
    nick: String,
    nodes: &ErlangTerm,
    collector: &ImportCollector<'_>,
) -> Result {
    let nodes = nodes.parts().iter().map(text).collect();
    collector.add(&TransferOwner::Room(room.to_owned()), TransferRecord::RoomSubscriber { jid, nick, nodes })
}

fn fields(options: &ErlangTerm, is_moderated: bool) -> TransferFormFields {
    let given = FIELDS
        .iter()
        .map(|(name, field)| (*field, options.get(name)))
        .filter(|(_, value)| **value != ErlangTerm::Other);
    let mut fields: Vec<_> = given.map(|(field, value)| (field, values(value))).collect();
    let mut set = |field, value: &str| fields.push((field, vec![value.to_owned()]));
    set("moderatedroom", if is_moderated { "1" } else { "0" });
    set("whois", if options.get("anonymous").is_atom("false") { "anyone" } else { "moderators" });
    if options.get("allow_private_messages").is_atom("false") {
        set("allowpm", "none");
    }
    let node_uri = text(options.get("pubsub"));
    if !node_uri.is_empty() {
        set("pubsub", &node_uri);
    }
    // A room keeps its password while it is not asked for.
    if options.get("password_protected").is_atom("true") {
        set("roomsecret", &text(options.get("password")));
    }
    fields.into_iter().map(|(field, values)| (format!("muc#roomconfig_{field}"), values)).collect()
}

fn occupant(room: &str, nick: &str) -> String {
    if nick.is_empty() { room.to_owned() } else { format!("{room}/{nick}") }
}

/// Imports a message of the archive. It is stored with its author's real address, also in an anonymous room. It comes
/// from the nickname here.
pub(super) fn message(
    room: &str,
    [author, nick]: [&str; 2],
    position: u64,
    message: TransferMessage,
    collector: &ImportCollector<'_>,
) -> Result {
    let owner = TransferOwner::Room(room.to_owned());
    let Ok(stored) = Element::parse(&message.xml, CLIENT) else {
        return collector.report_omitted(owner, &format!("messages in rooms: {INVALID}"));
    };
    let kept = ["type", "id"].into_iter().filter_map(|name| Some((name, stored.attribute(name)?)));
    let kept = kept.chain(stored.root().attribute_in(XML_NS, "lang").map(|language| ("xml:lang", language)));
    let stanza = ElementBuilder::new("message", CLIENT).attr("from", occupant(room, nick));
    let stanza = kept.fold(stanza, |stanza, (name, value)| stanza.attr(name, value));
    let xml = serialize(stored.children().fold(stanza, ElementBuilder::child).build().root());
    let message = TransferMessage { xml, author: Some(author.to_owned()), ..message };
    collector.add_at(&owner, position, TransferRecord::Message(message))
}
