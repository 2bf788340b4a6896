//! The chat list, push notifications and webhooks agree on what counts, and notifications end with a device's access.

use super::push::{DESKTOP, DONE, ENABLE, PHONE, ROMEO, SERVICE, pushes};
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::admin_tasks::{AdminCommand, Announcement, AnnouncementOutcome};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{CheckReset, CreateReset, DisableAccount, EnableAccount};
use stentor_entity_core::transfer;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};
use stentor_transfer::{ImportBatch, TransferMessage, TransferOwner, TransferRecord};
use stentor_xmpp::Stanza;

const JULIET: &str = "juliet@a.example";
const ROOM: &str = "den@rooms.b.example";
const MUC: &str = "http://jabber.org/protocol/muc";
const CONVERSATION: &str = "erlang-solutions.com:xmpp:inbox:0#conversation";

/// Juliet's phone is registered for push notifications, and she has a chat list. Romeo is in his room.
fn new_scenario() -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.has_webhooks(&[webhook("offline", &[WebhookEventKind::MessageOffline])]);
    scenario.come_online(&[PHONE, DESKTOP, ROMEO, SERVICE]);
    scenario.enables_sm(PHONE, true);
    scenario.sends(PHONE, ENABLE);
    joins(&mut scenario, ROMEO, "romeo");
    let accept = format!("<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>");
    scenario.sends(ROMEO, &format!("<iq type='set' id='c' to='{ROOM}'>{accept}</iq>"));
    assert_eq!(chats(&mut scenario), [""; 0]);
    scenario
}

fn joins(scenario: &mut Scenario, client: &str, nick: &str) {
    scenario.sends(client, &format!("<presence to='{ROOM}/{nick}'><x xmlns='{MUC}'/></presence>"));
}

fn writes(scenario: &mut Scenario, client: &str, to: &str, text: &str, more: &str) {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    scenario.sends(
        client,
        &format!("<message to='{to}' type='{kind}' id='{text}'><body>{text}</body>{more}</message>"),
    );
}

/// Sends a request of Juliet's desktop client, which must succeed.
fn requests(scenario: &mut Scenario, to: &str, payload: &str) {
    scenario.sends(DESKTOP, &format!("<iq type='set' id='q' to='{to}'>{payload}</iq>"));
    let got = scenario.take(DESKTOP).concat();
    assert!(got.contains("type='result' id='q'"), "{payload}: {got}");
}

fn subscribes(scenario: &mut Scenario) {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    requests(
        scenario,
        ROOM,
        &format!("<subscribe xmlns='urn:xmpp:mucsub:0' nick='juliet'>{event}</subscribe>"),
    );
}

fn changes_chat(scenario: &mut Scenario, with: &str, properties: &str) {
    requests(scenario, JULIET, &format!("<query xmlns='{CONVERSATION}' jid='{with}'>{properties}</query>"));
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).map_or("", |(inner, _)| inner)
}

/// The address, the unread count and the last text of each of Juliet's chats, sorted by address.
fn chats(scenario: &mut Scenario) -> Vec<String> {
    scenario.take(DESKTOP);
    scenario.sends(DESKTOP, "<iq type='get' id='q'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
    let chat = |stanza: String| {
        [(" jid='", "'"), (" unread='", "'"), ("<body>", "<")]
            .map(|(start, end)| between(&stanza, start, end))
            .join(" ")
    };
    let mut all: Vec<_> =
        scenario.take(DESKTOP).into_iter().filter(|stanza| stanza.contains("<entry")).map(chat).collect();
    all.sort();
    all
}

#[test]
fn new_password_ends_the_push_registrations_of_other_devices() {
    for (except, expected) in [(None, 0), (Some("desk"), 0), (Some("phone"), 1)] {
        let mut scenario = new_scenario();
        scenario.loses_connection(PHONE);
        scenario.command(JULIET, EntityCommand::SetCredentials("{}".into(), except.map(Into::into)));
        writes(&mut scenario, ROMEO, JULIET, "secret", "");
        assert_eq!(pushes(&mut scenario, DONE).len(), expected, "{except:?}");
    }
}

#[test]
fn enabling_an_account_does_not_restore_its_reset_link() {
    let mut scenario = new_scenario();
    let mut succeeds = |request: Stanza| {
        let reply = scenario.command(JULIET, EntityCommand::Request(request));
        matches!(reply, CommandReply::Response(response) if !response.is_error())
    };
    let check = CheckReset { token: "token".into() }.to_iq();
    assert!(succeeds(CreateReset { token: "token".into(), ends: u64::MAX }.to_iq()));
    assert!(succeeds(check.clone()));
    assert!(succeeds(DisableAccount { reason: None, cause: None }.to_iq()));
    assert!(succeeds(EnableAccount {}.to_iq()));
    assert!(!succeeds(check));
}

#[test]
fn muted_chat_counts_but_notifies_nobody_until_its_time_is_over() {
    let mut scenario = new_scenario();
    writes(&mut scenario, DESKTOP, "romeo@b.example", "hello", "");
    changes_chat(&mut scenario, "romeo@b.example", "<mute>3600</mute>");
    scenario.closes(PHONE);
    scenario.closes(DESKTOP);
    scenario.restarts();
    scenario.come_online(&[ROMEO, SERVICE]);
    for (text, expected) in [("muted", 0), ("later", 1)] {
        writes(&mut scenario, ROMEO, JULIET, text, "");
        assert_eq!(pushes(&mut scenario, DONE).len(), expected, "{text}");
        assert_eq!(scenario.receives("offline").len(), expected, "{text}");
        scenario.advance_time(3_601);
    }
    scenario.come_online(&[DESKTOP]);
    assert_eq!(chats(&mut scenario), ["romeo@b.example 2 later"]);
}

#[test]
fn late_message_in_a_room_counts_and_notifies() {
    let mut scenario = new_scenario();
    subscribes(&mut scenario);
    scenario.closes(PHONE);
    writes(
        &mut scenario,
        ROMEO,
        ROOM,
        "late",
        "<delay xmlns='urn:xmpp:delay' stamp='2023-11-14T22:00:00Z'/>",
    );
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 1 late")]);
}

#[test]
fn own_message_in_a_room_and_a_correction_wake_no_phone() {
    let mut scenario = new_scenario();
    joins(&mut scenario, PHONE, "phone");
    joins(&mut scenario, DESKTOP, "desk");
    scenario.loses_connection(PHONE);
    writes(&mut scenario, DESKTOP, ROOM, "mine", "");
    writes(&mut scenario, ROMEO, JULIET, "better", "<replace xmlns='urn:xmpp:message-correct:0' id='old'/>");
    assert_eq!(pushes(&mut scenario, DONE).len(), 0);
    writes(&mut scenario, ROMEO, ROOM, "his", "");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
}

#[test]
fn blocked_occupant_leaves_the_list() {
    let mut scenario = new_scenario();
    subscribes(&mut scenario);
    writes(&mut scenario, DESKTOP, ROOM, "hello", "");
    writes(&mut scenario, ROMEO, ROOM, "insult", "");
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 1 insult")]);
    requests(
        &mut scenario,
        JULIET,
        &format!("<block xmlns='urn:xmpp:blocking'><item jid='{ROOM}/romeo'/></block>"),
    );
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 0 hello")]);
    writes(&mut scenario, ROMEO, ROOM, "another", "");
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 0 hello")]);
}

fn invites_juliet(scenario: &mut Scenario) {
    let invite = format!("<x xmlns='{MUC}#user'><invite to='{JULIET}'/></x>");
    scenario.sends(ROMEO, &format!("<message to='{ROOM}'>{invite}</message>"));
}

#[test]
fn invitation_room_and_private_messages_never_share_an_address() {
    let mut scenario = new_scenario();
    invites_juliet(&mut scenario);
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 1 You are invited to the room {ROOM}.")]);
    subscribes(&mut scenario);
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 0 ")]);
    writes(&mut scenario, ROMEO, ROOM, "welcome", "");
    writes(&mut scenario, ROMEO, &format!("{ROOM}/juliet"), "psst", "");
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 1 welcome"), format!("{ROOM}/romeo 1 psst")]);
    changes_chat(&mut scenario, ROOM, "<read>true</read>");
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 0 welcome"), format!("{ROOM}/romeo 1 psst")]);
    changes_chat(&mut scenario, &format!("{ROOM}/romeo"), "<read>true</read>");
    requests(&mut scenario, ROOM, "<unsubscribe xmlns='urn:xmpp:mucsub:0'/>");
    assert_eq!(chats(&mut scenario), [format!("{ROOM}/romeo 0 psst")]);
}

#[test]
fn refused_private_message_begins_no_chat() {
    let mut scenario = new_scenario();
    joins(&mut scenario, DESKTOP, "juliet");
    writes(&mut scenario, DESKTOP, &format!("{ROOM}/romeo"), "psst", "");
    writes(&mut scenario, DESKTOP, &format!("{ROOM}/nobody"), "anyone", "");
    assert!(scenario.take(DESKTOP).concat().contains("<item-not-found"));
    assert_eq!(chats(&mut scenario), [format!("{ROOM}/romeo 0 psst")]);
    scenario.sends(DESKTOP, "<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'/></iq>");
    let archive = scenario.take(DESKTOP).concat();
    assert!(archive.contains("<body>anyone") && archive.contains("<item-not-found"), "{archive}");
}

#[test]
fn declined_invitation_is_read() {
    let mut scenario = new_scenario();
    invites_juliet(&mut scenario);
    let decline = format!("<x xmlns='{MUC}#user'><decline to='{ROOM}/romeo'/></x>");
    scenario.sends(DESKTOP, &format!("<message to='{ROOM}'>{decline}</message>"));
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 0 You are invited to the room {ROOM}.")]);
}

#[test]
fn private_messages_from_before_level_4_stay_in_the_list() {
    let mut scenario = new_scenario();
    joins(&mut scenario, DESKTOP, "juliet");
    writes(&mut scenario, ROMEO, &format!("{ROOM}/juliet"), "psst", "");
    let occupant = format!("{ROOM}/romeo");
    assert_eq!(chats(&mut scenario), [format!("{occupant} 1 psst")]);
    for collection in ["chats", "latest"] {
        scenario.rewrites_records(&stentor_scenarios::key(DESKTOP), collection, |key, value| {
            *key = key.replace(&occupant, ROOM);
            value["with"] = ROOM.into();
            true
        });
    }
    assert_eq!(chats(&mut scenario), [format!("{ROOM} 1 psst")]);
    invites_juliet(&mut scenario);
    assert_eq!(
        chats(&mut scenario),
        [format!("{ROOM} 1 You are invited to the room {ROOM}."), format!("{ROOM}/romeo 1 psst")]
    );
}

#[test]
fn marker_counts_even_if_it_is_refused() {
    for marker in ["displayed", "acknowledged"] {
        let mut scenario = new_scenario();
        let announcement =
            Announcement { key: "key".into(), text: "maintenance".into(), is_for_online: false };
        let _: Option<AnnouncementOutcome> =
            scenario.admin_command(JULIET, AdminCommand::Announce(announcement));
        let id = between(&scenario.take(DESKTOP).concat(), " id='", "'").to_owned();
        assert_eq!(chats(&mut scenario), ["a.example 1 maintenance"]);
        let marker = format!("<{marker} xmlns='urn:xmpp:chat-markers:0' id='{id}'/>");
        scenario.sends(DESKTOP, &format!("<message to='a.example' type='chat'>{marker}</message>"));
        assert_eq!(chats(&mut scenario), ["a.example 0 maintenance"], "{marker}");
    }
}

#[test]
fn only_imported_messages_that_still_waited_are_unread() {
    let mut scenario = Scenario::archiving();
    let message = |from: &str, text: &str, is_waiting| {
        let xml = format!("<message from='{from}@far.example/x' type='chat'><body>{text}</body></message>");
        TransferRecord::Message(TransferMessage {
            xml,
            is_archived: true,
            is_waiting,
            ..TransferMessage::default()
        })
    };
    let pieces =
        vec![message("ann", "old", false), message("bob", "old", false), message("bob", "new", true)];
    let batch = ImportBatch { source: "old".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    let owner = transfer::owner_key(&TransferOwner::Account(JULIET.into())).unwrap();
    scenario.commands(owner, transfer::request(&batch));
    scenario.come_online(&[DESKTOP]);
    assert_eq!(chats(&mut scenario), ["ann@far.example 0 old", "bob@far.example 1 new"]);
}
