//! The stanzas and commands of each action. `rooms.rs` has those in a room.

use super::stanzas::{
    KEYWORD, PUBSUB, archive_query, field, form, jid_of, marker, name_of, operator_iq, pubsub,
};
use super::{Driver, message_id};
use crate::actions::{AccessModel, Action, Actor, Address, Content, Sender};
use crate::cast::Node;
use crate::model::{ChatWith, Model};
use stentor_engine::EntityCommand;
use stentor_entity_core::admin_tasks::{AdminCommand, Announcement};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{
    DisableAccount, EnableAccount, RemoveDevice, RestoreAccount, TrashAccount,
};
use stentor_entity_core::protocol::rooms::CreateRoom;
use stentor_scenarios::{bare, key};

const INBOX: &str = "erlang-solutions.com:xmpp:inbox:0";
/// The time within which a failed push notification is retried.
const PUSH_RETRY_SECONDS: u64 = 60;

impl Driver {
    pub(super) fn request(&mut self, action: Action, model: &Model) {
        match action.room() {
            Some(room) => self.request_in_room(action, room, model),
            None => self.request_elsewhere(action, model),
        }
    }

    fn request_elsewhere(&mut self, action: Action, model: &Model) {
        match action {
            Action::Connect(device) => self.connect(device),
            Action::Disconnect(device) => self.disconnect(device),
            Action::Sleep(device) => self.suspend_stream(device),
            Action::LogOut(device) => {
                self.operator_request(
                    device.person,
                    RemoveDevice { id: device.resource().to_owned() }.to_iq(),
                );
            }
            Action::ChangePassword { by: Actor::Operator, account } => {
                self.command(key(account.jid()), EntityCommand::SetCredentials("{}".into(), None));
            }
            Action::ChangePassword { by: Actor::Client(by), account } => {
                let fields =
                    format!("<username>{}</username><password>a new password</password>", account.name());
                let query = format!("<query xmlns='jabber:iq:register'>{fields}</query>");
                self.send_iq(by, "set", account.domain().name(), &query);
            }
            Action::Disable { account, is_on } => {
                let request = if is_on {
                    DisableAccount { reason: None, cause: None }.to_iq()
                } else {
                    EnableAccount {}.to_iq()
                };
                self.operator_request(account, request);
            }
            Action::Trash { account, is_on } => {
                let request = if is_on {
                    TrashAccount { erase_at: u64::MAX }.to_iq()
                } else {
                    RestoreAccount {}.to_iq()
                };
                self.operator_request(account, request);
            }
            Action::RemoveAccount(person) => {
                self.command(key(person.jid()), EntityCommand::RemoveAccount);
            }
            Action::CreateAccount(person) => self.create_account(person),
            Action::ImportAccount(person) => self.import_account(person),
            Action::Befriend(one, other) => {
                self.add_contact(one, other);
                self.add_contact(other, one);
            }
            Action::Unfriend { by, contact } => {
                let item = format!("<item jid='{}' subscription='remove'/>", contact.jid());
                self.send_iq(
                    by,
                    "set",
                    by.person.jid(),
                    &format!("<query xmlns='jabber:iq:roster'>{item}</query>"),
                );
            }
            Action::Block { by, address, is_on } => {
                let name = if is_on { "block" } else { "unblock" };
                let payload =
                    format!("<{name} xmlns='urn:xmpp:blocking'><item jid='{}'/></{name}>", jid_of(address));
                self.send_iq(by, "set", by.person.jid(), &payload);
            }
            Action::GroupMember { account, is_on } => self.set_group_member(account, is_on),
            Action::Restrict { account, class, is_on } => self.restrict(account, class, is_on),
            Action::SetRule { rule, is_on } => {
                let mut rules = model.rules().clone();
                rules.retain(|other| *other != rule);
                rules.extend(is_on.then_some(rule));
                self.apply_rules(&rules);
            }
            Action::Restart { is_crash } => self.restart(is_crash),
            Action::Wait => {
                self.wait(20);
                self.scenario.drops_idle();
            }

            Action::Chat { by, to, content } => {
                let payload = self.content(content, model.last_sent(by.person(), to));
                self.send_message(by, "chat", to.jid(), &payload);
            }
            Action::ChatDuringPushOutage { by, to, is_blocked } => {
                self.is_push_down = true;
                self.request(Action::Chat { by: Sender::Client(by), to, content: Content::Text }, model);
                self.settle();
                self.is_push_down = false;
                if is_blocked {
                    let address = Address::Person(by.person);
                    self.request(Action::Block { by: to.desk(), address, is_on: true }, model);
                }
                self.wait(PUSH_RETRY_SECONDS);
            }
            Action::SendPresence { by, to } => {
                self.send_presence(by, "", &to.jid(), &format!("<status>{}</status>", self.text()));
            }
            Action::Call { by, to } => {
                let call = format!(
                    "<jingle xmlns='urn:xmpp:jingle:1' action='session-initiate' sid='{}'/>",
                    self.text()
                );
                self.send_iq(by, "set", &to.jid(), &call);
            }
            Action::RequestContact { by, to } => {
                self.send_presence(
                    by,
                    " type='subscribe'",
                    to.jid(),
                    &format!("<status>{}</status>", self.text()),
                );
            }
            Action::MarkChatRead { by, with, has_no_store_hint } => {
                let id = message_id(model.last_received(by.person, ChatWith::Person(with)).unwrap());
                let hint = if has_no_store_hint { "<no-store xmlns='urn:xmpp:hints'/>" } else { "" };
                self.send_message(Sender::Client(by), "chat", with.jid(), &(marker(&id) + hint));
            }
            Action::MuteChat { by, with, is_on } => {
                let mute = format!("<mute>{}</mute>", if is_on { 86_400 } else { 0 });
                self.send_iq(
                    by,
                    "set",
                    by.person.jid(),
                    &format!("<query xmlns='{INBOX}#conversation' jid='{}'>{mute}</query>", with.jid()),
                );
            }
            Action::DeleteChat { by, with } => {
                let purge = format!(
                    "<purge xmlns='http://metronome.im/protocol/mam-purge'><jid>{}</jid></purge>",
                    with.jid()
                );
                self.send_iq(by, "set", by.person.jid(), &purge);
            }
            Action::Announce(person) => {
                let announcement =
                    Announcement { key: self.stanza_id(), text: self.text(), is_for_online: false };
                self.command(key(person.jid()), AdminCommand::Announce(announcement).to_command());
            }
            Action::MarkAnnouncementRead(by) => {
                let id =
                    self.marker_ids.get(&model.last_received(by.person, ChatWith::Server).unwrap()).unwrap();
                self.send_message(Sender::Client(by), "chat", by.person.domain().name(), &marker(id));
            }
            Action::CreateRoom { by: Actor::Operator, room, owner } => {
                let payload = CreateRoom { owner: bare(owner.jid()) }.to_element();
                self.request_as_service(room, operator_iq(room, "set", "").with(&payload));
            }
            Action::CreateRoom { by: by @ Actor::Client(device), room, .. } => {
                self.join(device, room, false);
                self.settle();
                if !self.has_error_for(device) {
                    self.configure(by, room, "");
                }
            }

            Action::ConfigureNode { node, access } => self.configure_node(node, access, model.has_node(node)),
            Action::AffiliateAtNode { node, person, affiliation } => {
                let entry =
                    format!("<affiliation jid='{}' affiliation='{}'/>", person.jid(), name_of(affiliation));
                let list = format!("<affiliations node='{}'>{entry}</affiliations>", node.name());
                self.send_iq(node.owner.desk(), "set", &node.address(), &pubsub("#owner", &list));
            }
            Action::SubscribeToNode { by, node } => {
                let subscribe = format!("<subscribe node='{}' jid='{}'/>", node.name(), by.person.jid());
                self.send_iq(by, "set", &node.address(), &pubsub("", &subscribe));
            }
            Action::Publish { by, node } => self.publish(by, node),
            Action::ReadNode { by, node } => {
                self.send_iq(
                    by,
                    "get",
                    &node.address(),
                    &pubsub("", &format!("<items node='{}'/>", node.name())),
                );
            }

            Action::ReadArchive { by, of, is_search } => {
                self.send_iq(by, "set", of.jid(), &archive_query(is_search))
            }
            Action::ListRooms { by, room, is_search } => {
                // The directory follows its rooms with a delay.
                self.wait(10);
                let query = if is_search {
                    let fields =
                        field("FORM_TYPE", "urn:xmpp:channel-search:0:search-params") + &field("q", KEYWORD);
                    format!("<search xmlns='urn:xmpp:channel-search:0:search'>{}</search>", form(&fields))
                } else {
                    "<query xmlns='http://jabber.org/protocol/disco#items'/>".to_owned()
                };
                self.send_iq(by, "get", room.service(), &query);
            }
            Action::ListChats { by: Actor::Client(by), account } => {
                self.send_iq(by, "get", account.jid(), "<inbox xmlns='urn:xmpp:inbox:1'/>");
            }
            Action::ListChats { by: Actor::Operator, account } => self.list_chats(account),
            Action::ReadChat { account, with } => self.read_chat(account, with),
            Action::ExportAccount(person) => self.export(person.jid()),
            Action::ReadReports(person) => self.read_reports(person.domain()),
            Action::DismissReports(person) => self.dismiss_reports(person.domain()),
            _ => unreachable!("{action:?} needs a room"),
        }
    }

    pub(super) fn wait(&mut self, seconds: u64) {
        for _ in 0..seconds / 5 {
            self.scenario.advance_time(5);
            self.exchange();
        }
    }

    fn configure_node(&mut self, node: Node, access: AccessModel, exists: bool) {
        let fields = field("FORM_TYPE", &format!("{PUBSUB}#node_config"))
            + &field("pubsub#access_model", &format!("{access:?}").to_lowercase());
        let name = node.name();
        let payload = if exists {
            pubsub("#owner", &format!("<configure node='{name}'>{}</configure>", form(&fields)))
        } else {
            pubsub("", &format!("<create node='{name}'/><configure>{}</configure>", form(&fields)))
        };
        self.send_iq(node.owner.desk(), "set", &node.address(), &payload);
    }

    fn publish(&mut self, by: Sender, node: Node) {
        let id = self.stanza_id();
        let item = format!("<item id='{id}'><entry xmlns='urn:example:entry'>{}</entry></item>", self.text());
        let payload = pubsub("", &format!("<publish node='{}'>{item}</publish>", node.name()));
        match by {
            Sender::Client(device) => self.send_iq(device, "set", &node.address(), &payload),
            Sender::Api(person) | Sender::Component(person) => {
                self.send_iq_as(person, &node.address(), &payload)
            }
        }
    }
}
