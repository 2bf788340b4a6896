//! The addresses and elements from which requests are built.

use crate::actions::{Address, Affiliation, Setting};
use crate::cast::{Person, Room};
use stentor_xmpp::Stanza;

pub(super) const MUC: &str = "http://jabber.org/protocol/muc";
pub(super) const MUCSUB: &str = "urn:xmpp:mucsub:0";
pub(super) const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
pub(super) const PASSWORD: &str = "toad";
/// The word that stands before each token, and that searches look for.
pub(super) const KEYWORD: &str = "secret";

pub(super) fn nickname(person: Person, is_renamed: bool) -> String {
    [person.name(), if is_renamed { "2" } else { "" }].concat()
}

pub(super) fn occupant_jid(room: Room, nickname: &str) -> String {
    [room.jid(), "/", nickname].concat()
}

pub(super) fn jid_of(address: Address) -> String {
    match address {
        Address::Person(person) => person.jid().to_owned(),
        Address::Domain(domain) => domain.name().to_owned(),
        Address::Room(room) => room.jid().to_owned(),
        Address::Occupant(room, person) => occupant_jid(room, person.name()),
    }
}

pub(super) fn name_of(affiliation: Affiliation) -> String {
    format!("{affiliation:?}").to_lowercase()
}

pub(super) fn with_sender(xml: &str, from: &str) -> String {
    xml.replacen(' ', &format!(" from='{from}' "), 1)
}

/// A request of the operator, who has the address of the room's service.
pub(super) fn operator_iq(room: Room, kind: &str, payload: &str) -> Stanza {
    let xml = format!(
        "<iq type='{kind}' id='operator' from='{}' to='{}'>{payload}</iq>",
        room.service(),
        room.jid()
    );
    Stanza::parse(&xml).unwrap()
}

pub(super) fn field(name: &str, value: &str) -> String {
    format!("<field var='{name}'><value>{value}</value></field>")
}

pub(super) fn form(fields: &str) -> String {
    format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>")
}

pub(super) fn setting_fields(setting: Setting, is_on: bool) -> String {
    let flag = if is_on { "1" } else { "0" };
    let (name, value) = match setting {
        Setting::Public => ("publicroom", flag),
        Setting::MembersOnly => ("membersonly", flag),
        Setting::Moderated => ("moderatedroom", flag),
        Setting::Password if is_on => {
            return field("muc#roomconfig_passwordprotectedroom", flag)
                + &field("muc#roomconfig_roomsecret", PASSWORD);
        }
        Setting::Password => ("passwordprotectedroom", flag),
        Setting::NonAnonymous => ("whois", if is_on { "anyone" } else { "moderators" }),
        Setting::SubscribesMembers => return field("{urn:stentor:room-config:0}subscribemembers", flag),
        Setting::HidesHistory => return field("{urn:stentor:room-config:0}hidehistory", flag),
        Setting::ReadOnly => return field("{urn:stentor:room-config:0}readonly", flag),
    };
    field(&format!("muc#roomconfig_{name}"), value)
}

pub(super) fn admin_item(attributes: &str) -> String {
    format!("<query xmlns='{MUC}#admin'><item {attributes}/></query>")
}

pub(super) fn subscription(person: Person, attributes: &str) -> String {
    let nodes = ["messages", "subject", "presence", "affiliations", "subscribers", "config"];
    let events = nodes.map(|node| format!("<event node='urn:xmpp:mucsub:nodes:{node}'/>")).concat();
    format!("<subscribe xmlns='{MUCSUB}' nick='{}'{attributes}>{events}</subscribe>", person.name())
}

pub(super) fn marker(id: &str) -> String {
    format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>")
}

pub(super) fn pubsub(namespace_suffix: &str, content: &str) -> String {
    format!("<pubsub xmlns='{PUBSUB}{namespace_suffix}'>{content}</pubsub>")
}

pub(super) fn archive_query(is_search: bool) -> String {
    let words = if is_search { field("withtext", KEYWORD) } else { String::new() };
    let filter = form(&(field("FORM_TYPE", "urn:xmpp:mam:2") + &words));
    format!(
        "<query xmlns='urn:xmpp:mam:2'>{filter}<set xmlns='http://jabber.org/protocol/rsm'><max>250</max></set></query>"
    )
}

pub(super) fn reaction(text: &str) -> String {
    format!("<reactions xmlns='urn:xmpp:reactions:0' id='m0'><reaction>{text}</reaction></reactions>")
}
