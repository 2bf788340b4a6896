//! Rooms: the store `config` has settings and affiliations, and `muc_log` the messages.

use super::push::PushImporter;
use super::stores::{milliseconds, values};
use crate::collector::ImportCollector;
use crate::error::Result;
use crate::lua::LuaValue;
use crate::xml::{self, CLIENT};
use stentor_transfer::{TransferFormFields, TransferMessage, TransferOwner, TransferRecord};
use stentor_xml::Element;

const MUC_USER: &str = "http://jabber.org/protocol/muc#user";

/// The settings that have a field with the same values.
const FIELDS: &[(&str, &str)] = &[
    ("allow_member_invites", "muc#roomconfig_allowinvites"),
    ("archiving", "muc#roomconfig_enablearchiving"),
    ("changesubject", "muc#roomconfig_changesubject"),
    ("description", "muc#roomconfig_roomdesc"),
    ("history_length", "muc#maxhistoryfetch"),
    ("language", "muc#roomconfig_lang"),
    ("members_only", "muc#roomconfig_membersonly"),
    ("moderated", "muc#roomconfig_moderatedroom"),
    ("name", "muc#roomconfig_roomname"),
    ("password", "muc#roomconfig_roomsecret"),
    ("presence_broadcast", "muc#roomconfig_presencebroadcast"),
    ("whois", "muc#roomconfig_whois"),
];
/// The settings that are read in another way.
const OTHERS: &[&str] = &[
    "allow_pm",
    "hidden",
    "locked",
    "occupant_id_salt",
    "persistent",
    "subject",
    "subject_from",
    "subject_time",
];

/// Imports the value of a room in `config`.
pub(super) fn room(
    jid: &str,
    room: &LuaValue,
    push: &mut PushImporter,
    collector: &ImportCollector<'_>,
) -> Result {
    let owner = &TransferOwner::Room(jid.to_owned());
    let data = room.get("_data");
    if data.get("destroyed").is_true() {
        return collector.report_omitted(owner, "rooms: it was destroyed, and its name is free here");
    }
    let flags = [
        ("publicroom", !data.get("hidden").is_true()),
        ("persistentroom", data.get("persistent").is_true()),
        ("passwordprotectedroom", data.get("password").text().is_some_and(|password| !password.is_empty())),
    ];
    let flag = |(name, is_on)| (format!("muc#roomconfig_{name}"), values(&LuaValue::Boolean(is_on)));
    let mut fields: TransferFormFields = flags.into_iter().map(flag).collect();
    for (name, value) in data.named().filter(|(name, _)| !OTHERS.contains(&&**name)) {
        match FIELDS.iter().find(|(known, _)| *known == name) {
            Some((_, field)) => {
                fields.insert((*field).to_owned(), values(value));
            }
            None => collector.report_changed(owner, &format!("rooms: there is no option {name} here")),
        }
    }
    if let Some(role) = data.get("allow_pm").text() {
        // Prosody 13 stores the lowest role that may send private messages.
        let senders = match role {
            "visitor" => "anyone",
            "participant" => "participants",
            "moderator" => "moderators",
            other => other,
        };
        fields.insert("muc#roomconfig_allowpm".to_owned(), vec![senders.to_owned()]);
    }
    collector.add(owner, TransferRecord::Settings { node: String::new(), fields })?;

    if let Some(subject) = data.get("subject").text() {
        let at = data.get("subject_time").number().map_or(0, milliseconds);
        let xml = xml::subject(data.get("subject_from").text().unwrap_or(jid), subject);
        collector.add(owner, TransferRecord::Subject { at, xml })?;
    }
    if let Some(salt) = data.get("occupant_id_salt").text() {
        collector.add(owner, TransferRecord::OccupantKey(format!("prosody:{salt}")))?;
    }
    // Affiliations stand beside the settings, or before 0.11 in a table of their own.
    let beside = room.named().filter(|(name, _)| {
        !["_data", "_jid", "jid", "_affiliations", "_affiliation_data"].contains(&&**name)
    });
    for (jid, affiliation) in beside.chain(room.get("_affiliations").named()) {
        let about = room.get("_affiliation_data").get(&jid);
        if about.get("hats").is_true() {
            collector.report_omitted(format!("{owner} {jid}"), "hats in rooms")?;
        }
        push.add_member(owner, &jid, about);
        let [nick, reason] =
            ["reserved_nickname", "reason"].map(|name| about.get(name).text().map(Into::into));
        let affiliation = affiliation.text().unwrap_or_default().to_owned();
        collector.add(
            owner,
            TransferRecord::Affiliation { node: String::new(), jid, affiliation, nick, reason },
        )?;
    }
    Ok(())
}

/// Imports an entry of `muc_log`. `kind` is the name of the stanza with its type.
pub(super) fn message(
    room: &str,
    kind: &str,
    mut message: TransferMessage,
    collector: &ImportCollector<'_>,
) -> Result {
    let owner = TransferOwner::Room(room.to_owned());
    if kind.starts_with("presence") {
        return collector.report_omitted(owner, "presence in the log of a room");
    }
    // Prosody stores the author's address only while the room shows addresses.
    let author = |stanza: Element| {
        Some(stanza.child("x", MUC_USER)?.child("item", MUC_USER)?.attribute("jid")?.to_owned())
    };
    message.author = Some(&message.xml)
        .filter(|xml| xml.contains(MUC_USER))
        .and_then(|xml| author(Element::parse(xml, CLIENT).ok()?));
    collector.add_archived(&owner, message)
}
