//! The chat list has each subscribed room, with its name and whether it is closed.

use super::declarations::{ALICE, CAROL, chat, declaration, declares};
use super::subscribers::between;
use super::{A, C, R, says};
use stentor_engine::{CommandReply, EntityCommand, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::{ChatSummary, ListChats, ListChatsResponse};
use stentor_entity_core::protocol::declarations::RoomDeclaration;
use stentor_entity_core::protocol::subscriptions::{RoomDetails, SUBSCRIPTION_PREFIX};
use stentor_scenarios::{Scenario, key};

const INBOX: &str = "<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'/></iq>";

fn chats_of_carol(scenario: &mut Scenario) -> Vec<ChatSummary> {
    let request = ListChats { after: None, limit: None, is_only_unread: false };
    let reply = scenario.command(CAROL, EntityCommand::Request(request.to_iq()));
    let CommandReply::Response(response) = reply else { panic!("{reply:?}") };
    ListChatsResponse::from_stanza(&response).unwrap().chats
}

fn details(name: &str, is_closed: bool) -> Option<RoomDetails> {
    Some(RoomDetails { name: name.to_owned(), is_closed })
}

fn sets(scenario: &mut Scenario, settings: &[(&str, &str)]) {
    declares(scenario, R, &declaration(&[], settings));
}

/// Carol is online, and is added to a room that has a message.
fn assigned() -> Scenario {
    let mut scenario = chat(&[("roomname", "Ticket")]);
    scenario.come_online(&[C]);
    scenario.sends(A, &says("earlier"));
    declares(&mut scenario, R, &declaration(&[CAROL], &[]));
    scenario.clear();
    scenario
}

#[test]
fn room_is_listed_from_the_start_of_the_subscription_to_its_end() {
    let mut scenario = assigned();
    scenario.sends(C, INBOX);
    scenario.assert_received(
        C,
        &[
            &format!(
                "<message to='{C}' from='{CAROL}'><entry xmlns='urn:xmpp:inbox:1' unread='0' jid='{R}' id=''>\
                 <room xmlns='urn:stentor:inbox:0' jid='{R}' name='Ticket' closed='false'/></entry>\
                 <result xmlns='urn:xmpp:mam:2' queryid='l' id=''><forwarded …><delay …/>\
                 <message xmlns='jabber:client' to='{CAROL}' from='{R}' type='groupchat'/></forwarded></result></message>"
            ),
            "…total='1' unread='0'…",
        ],
    );
    scenario.sends(C, "<iq type='set' id='m'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>");
    scenario.assert_received(C, &["…name='Ticket' closed='false'/></result>…", "…<count>1</count>…"]);

    scenario.sends(A, &says("later"));
    let [listed] = &chats_of_carol(&mut scenario)[..] else { panic!() };
    assert_eq!((between(&listed.stanza, "<body>", "<"), listed.unread), ("later", 1));
    assert_eq!(listed.room, details("Ticket", false));
    declares(&mut scenario, R, &RoomDeclaration { removes_others: true, ..declaration(&[ALICE], &[]) });
    assert!(chats_of_carol(&mut scenario).is_empty());
}

#[test]
fn room_without_a_message_is_sorted_by_the_start_of_its_subscription() {
    let mut scenario = chat(&[]);
    scenario.account(CAROL);
    let writes = |scenario: &mut Scenario, from: &str| {
        scenario.advance_time(5);
        scenario.come_online(&[from]);
        scenario.sends(from, &format!("<message to='{CAROL}' type='chat'><body>hi</body></message>"));
        scenario.advance_time(5);
    };
    writes(&mut scenario, "dave@a.example/x");
    declares(&mut scenario, R, &declaration(&[CAROL], &[]));
    writes(&mut scenario, "erin@a.example/x");
    sets(&mut scenario, &[("roomname", "Renamed")]);
    let order: Vec<String> = chats_of_carol(&mut scenario).into_iter().map(|chat| chat.with).collect();
    assert_eq!(order, ["erin@a.example", R, "dave@a.example"]);
}

#[test]
fn only_a_client_that_has_requested_the_list_learns_of_a_change() {
    const STANDARD: &str = "carol@a.example/standard";
    let mut scenario = assigned();
    scenario.come_online(&[STANDARD]);
    scenario.sends(C, INBOX);
    scenario.reloads(CAROL);
    for (setting, attributes) in [
        (("readonly", "1"), "name='Ticket' closed='true'"),
        (("roomname", ""), "closed='true'"),
        (("readonly", "0"), "closed='false'"),
    ] {
        scenario.clear();
        sets(&mut scenario, &[setting]);
        sets(&mut scenario, &[setting, ("roomdesc", attributes)]);
        let room = format!("<room xmlns='urn:stentor:inbox:0' jid='{R}' {attributes}/>");
        scenario.assert_received(C, &[&format!("<message to='{C}' from='{CAROL}'>{room}</message>")]);
        scenario.assert_received(STANDARD, &[]);
    }
}

#[test]
fn changes_wait_as_one_while_the_outbox_is_full() {
    let mut scenario = assigned();
    scenario.hosts_mut().limits.outbox_max = 3;
    scenario.reconfigures();
    scenario.sends(C, INBOX);
    scenario.unreachable = Some(key(CAROL));
    for number in 1..=20 {
        sets(&mut scenario, &[("roomname", &number.to_string())]);
    }
    scenario.clear();
    scenario.room_dies(R);
    scenario.unreachable = None;
    scenario.wakes_room(R);
    scenario.advance_time(120);
    assert!(scenario.take(C).len() <= 5);
    assert_eq!(chats_of_carol(&mut scenario)[0].room, details("20", false));
}

#[test]
fn change_reaches_a_subscription_that_is_not_loaded() {
    let mut scenario = Scenario::archiving();
    scenario.account(CAROL);
    for number in 0..40 {
        declares(&mut scenario, &format!("order-{number}@rooms.a.example"), &declaration(&[CAROL], &[]));
    }
    declares(&mut scenario, R, &declaration(&[CAROL], &[]));
    scenario.crashes();
    sets(&mut scenario, &[("readonly", "1")]);
    scenario.crashes();
    let chats = chats_of_carol(&mut scenario);
    assert_eq!(chats.len(), 41);
    assert_eq!(chats.iter().find(|chat| chat.with == R).unwrap().room, details("", true));
}

#[test]
fn subscription_from_before_the_upgrade_has_its_details() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, C]);
    declares(&mut scenario, R, &declaration(&[ALICE, CAROL], &[("roomname", "Ticket")]));
    scenario.sends(A, &says("hi"));
    sets(&mut scenario, &[("readonly", "1")]);
    // Format level 6 has added the last fields of the record, `details` and `since`.
    let name = format!("{SUBSCRIPTION_PREFIX}{R}");
    let query = StoreQuery::Record { collection: STATE, key: name.as_str().into() };
    let [QueryResult::Record(Some(record))] = &scenario.read(CAROL, &[query])[..] else {
        panic!("no record")
    };
    let (older_fields, _) = str::from_utf8(&record.value).unwrap().split_once(r#","details":"#).unwrap();
    scenario.stores(CAROL, (STATE.0, &name), &format!("{older_fields}}}"));
    scenario.restarts();
    assert_eq!(chats_of_carol(&mut scenario)[0].room, details("Ticket", true));
    sets(&mut scenario, &[("readonly", "0")]);
    assert_eq!(chats_of_carol(&mut scenario)[0].room, details("Ticket", false));
}

#[test]
fn room_information_shows_that_the_room_is_closed() {
    let mut scenario = assigned();
    for (value, is_shown) in [("1", true), ("0", false)] {
        sets(&mut scenario, &[("readonly", value)]);
        scenario.sends(C, &super::discovers_room());
        assert_eq!(scenario.take(C).concat().contains("{urn:stentor:room-config:0}readonly"), is_shown);
    }
}
