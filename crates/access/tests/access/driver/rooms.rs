//! The stanzas and commands of the actions in a room.

use super::Driver;
use super::peers::text;
use super::settings::RESERVED_NICKNAME;
use super::stanzas::{
    MUC, MUCSUB, PASSWORD, admin_item, archive_query, field, form, marker, name_of, nickname, occupant_jid,
    operator_iq, reaction, setting_fields, subscription,
};
use crate::actions::{Action, Actor, Affiliation, Content, Sender};
use crate::cast::{Device, Person, Room};
use crate::model::Model;
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::declarations::{DeclaredPerson, RoomDeclaration};
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_scenarios::bare;
use stentor_xmpp::Stanza;

/// More messages than can wait for a script in a room.
const FLOOD_COUNT: usize = 70;
/// The number and the size of messages that are more than a client gets before it has acknowledged some.
const BACKLOG_COUNT: usize = 12;
const BACKLOG_MESSAGE_BYTES: usize = 32 * 1024;

impl Driver {
    pub(super) fn request_in_room(&mut self, action: Action, room: Room, model: &Model) {
        let nickname = |person: Person| nickname(person, model.is_renamed(room, person));
        match action {
            Action::DestroyRoom { by, .. } => {
                self.administer(by, room, &format!("<query xmlns='{MUC}#owner'><destroy/></query>"));
            }
            Action::Configure { by, setting, is_on, .. } => {
                self.configure(by, room, &setting_fields(setting, is_on))
            }
            Action::NameRoom { by, .. } => {
                self.configure(by, room, &field("muc#roomconfig_roomname", &self.text()))
            }
            Action::Affiliate { by, person, affiliation, .. } => {
                self.affiliate(by, room, person.jid(), affiliation)
            }
            Action::Declare { person, affiliation, removes_others, keeps_bans, .. } => {
                let declared = DeclaredPerson {
                    jid: person.jid().to_owned(),
                    affiliation: RoomAffiliation::from_name(&name_of(affiliation)).unwrap(),
                    nick: Some(nickname(person)),
                    default_nick: None,
                    has_no_account: false,
                };
                let declaration = RoomDeclaration {
                    people: vec![declared],
                    removes_others,
                    keeps_bans,
                    ..RoomDeclaration::default()
                };
                self.request_as_service(
                    room,
                    declaration.to_iq().with_from(bare(room.service())).with_to(bare(room.jid())),
                );
            }
            Action::BanDomain { by, domain, is_on, .. } => {
                self.affiliate(
                    by,
                    room,
                    domain.name(),
                    if is_on { Affiliation::Outcast } else { Affiliation::None },
                );
            }
            Action::Join { by, has_password, .. } => self.join(by, room, has_password),
            Action::Leave { by, .. } => {
                self.send_presence(by, " type='unavailable'", &occupant_jid(room, &nickname(by.person)), "");
            }
            Action::ChangeNickname { by, is_reserved, .. } => {
                let other = self::nickname(by.person, !model.is_renamed(room, by.person));
                let wanted = if is_reserved { RESERVED_NICKNAME } else { &other };
                self.send_presence(by, "", &occupant_jid(room, wanted), "");
            }
            Action::Subscribe { by, has_password, .. } => {
                let password = if has_password { format!(" password='{PASSWORD}'") } else { String::new() };
                self.send_iq(by, "set", room.jid(), &subscription(by.person, &password));
            }
            Action::SubscribeByApi { account, .. } => {
                self.send_iq_as(
                    account,
                    room.jid(),
                    &subscription(account, &format!(" password='{PASSWORD}'")),
                );
            }
            Action::UnsubscribeByApi { account, .. } => {
                self.administer(
                    Actor::Operator,
                    room,
                    &format!("<unsubscribe xmlns='{MUCSUB}' jid='{}'/>", account.jid()),
                );
            }
            Action::SubscribeOther { by, person, .. } => {
                self.send_iq(
                    by,
                    "set",
                    room.jid(),
                    &subscription(person, &format!(" jid='{}'", person.jid())),
                );
            }
            Action::Unsubscribe { by, .. } => {
                self.send_iq(by, "set", room.jid(), &format!("<unsubscribe xmlns='{MUCSUB}'/>"));
            }
            Action::Kick { by, person, .. } => self.set_role(by, room, &nickname(person), "none"),
            Action::Mute { by, person, is_on, .. } => {
                self.set_role(by, room, &nickname(person), if is_on { "visitor" } else { "participant" });
            }

            Action::Say { by, content, .. } => {
                self.say(by, room, &self.content(content, model.last_text_in(room, Some(by.person))));
            }
            Action::Mention { by, person, .. } => {
                let reference = format!(
                    "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{}'/>",
                    person.jid()
                );
                self.say(by, room, &(self.content(Content::Text, None) + &reference));
            }
            Action::Post(_) => self.post(room, &self.content(Content::Text, None)),
            Action::SayByApi { account, .. } => {
                self.send_message(
                    Sender::Api(account),
                    "groupchat",
                    room.jid(),
                    &self.content(Content::Text, None),
                );
            }
            Action::FloodAndLeave { by, .. } => {
                for number in 0..FLOOD_COUNT {
                    self.send(
                        by,
                        &format!(
                            "<message type='groupchat' id='f{number}' to='{}'>{}</message>",
                            room.jid(),
                            reaction("+")
                        ),
                    );
                }
                self.say(by, room, &self.content(Content::Text, None));
                self.request(Action::Leave { by, room }, model);
                self.wait(10);
            }
            Action::VisitWhileCatchingUp { device, .. } => {
                for _ in 0..BACKLOG_COUNT {
                    self.post(room, &reaction(&"+".repeat(BACKLOG_MESSAGE_BYTES)));
                }
                self.settle();
                self.connect(device);
                self.join(device, room, true);
                self.request(Action::Post(room), model);
                self.request(Action::Leave { by: device, room }, model);
            }
            Action::SetSubject { by, .. } => {
                self.say(by, room, &format!("<subject>{}</subject>", self.text()))
            }
            Action::PrivateMessage { by, to, .. } => {
                let body = self.content(Content::Text, None);
                self.send_message(Sender::Client(by), "chat", &occupant_jid(room, &nickname(to)), &body);
            }
            Action::Invite { by, person, .. } => {
                let invite =
                    format!("<invite to='{}'><reason>{}</reason></invite>", person.jid(), self.text());
                self.send_message(
                    Sender::Client(by),
                    "normal",
                    room.jid(),
                    &format!("<x xmlns='{MUC}#user'>{invite}</x>"),
                );
            }
            Action::Retract { by, .. } => {
                let id = self.last_archive_id(room, model);
                let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
                self.administer(
                    by,
                    room,
                    &format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>"),
                );
            }
            Action::RetractOwn { by, .. } => {
                let id = self.marker_ids.get(&model.last_text_in(room, Some(by.person)).unwrap()).unwrap();
                self.say(by, room, &format!("<retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>"));
            }
            Action::Report { by, author, .. } => self.report(by, room, author, model),
            Action::MarkRoomRead { by, .. } => self.say(by, room, &marker(self.last_archive_id(room, model))),

            Action::ReadRoomArchive { by, is_search, .. } => {
                self.send_iq(by, "set", room.jid(), &archive_query(is_search))
            }
            Action::DiscoverRoom { by, .. } => {
                self.send_iq(by, "get", room.jid(), "<query xmlns='http://jabber.org/protocol/disco#info'/>");
            }
            Action::ExportRoom(_) => self.export(room.jid()),
            _ => unreachable!("{action:?} has no room"),
        }
    }

    fn last_archive_id(&self, room: Room, model: &Model) -> &str {
        self.marker_ids.get(&model.last_text_in(room, None).unwrap()).unwrap()
    }

    pub(super) fn request_as_service(&mut self, room: Room, request: Stanza) -> Option<Stanza> {
        self.command(EntityKey::Room(bare(room.jid())), EntityCommand::Request(request))
    }

    fn post(&mut self, room: Room, payload: &str) {
        let head = format!("type='groupchat' id='{}' from='{}/backend'", self.stanza_id(), room.jid());
        self.submit(room.jid(), format!("<message {head}>{payload}</message>"));
    }

    pub(super) fn join(&mut self, by: Device, room: Room, has_password: bool) {
        let password = if has_password { format!("<password>{PASSWORD}</password>") } else { String::new() };
        self.send_presence(
            by,
            "",
            &occupant_jid(room, by.person.name()),
            &format!("<x xmlns='{MUC}'>{password}</x>"),
        );
    }

    fn say(&mut self, by: Device, room: Room, payload: &str) {
        self.send_message(Sender::Client(by), "groupchat", room.jid(), payload);
    }

    fn administer(&mut self, by: Actor, room: Room, payload: &str) {
        match by {
            Actor::Client(device) => self.send_iq(device, "set", room.jid(), payload),
            Actor::Operator => {
                self.request_as_service(room, operator_iq(room, "set", payload));
            }
        }
    }

    pub(super) fn configure(&mut self, by: Actor, room: Room, fields: &str) {
        self.administer(by, room, &format!("<query xmlns='{MUC}#owner'>{}</query>", form(fields)));
    }

    fn affiliate(&mut self, by: Actor, room: Room, jid: &str, affiliation: Affiliation) {
        self.administer(
            by,
            room,
            &admin_item(&format!("jid='{jid}' affiliation='{}'", name_of(affiliation))),
        );
    }

    fn set_role(&mut self, by: Device, room: Room, nickname: &str, role: &str) {
        self.administer(Actor::Client(by), room, &admin_item(&format!("nick='{nickname}' role='{role}'")));
    }

    pub(super) fn lists_as_member(&mut self, room: Room, person: Person) -> bool {
        let list =
            self.request_as_service(room, operator_iq(room, "get", &admin_item("affiliation='member'")));
        list.is_some_and(|list| text(&list).contains(person.jid()))
    }
}
