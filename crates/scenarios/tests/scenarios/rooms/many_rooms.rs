//! A seller has a room for each order. Most of them are not loaded with the account.

use super::declarations::{ALICE, CAROL, declaration, declares, describe};
use super::subscribers::{between, logs_in, texts};
use super::{A, C};
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{AccountRooms, ListAccountRooms};
use stentor_entity_core::protocol::conversations::{ListChats, ListChatsResponse};
use stentor_entity_core::protocol::declarations::SubscriptionState;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_scenarios::{Scenario, key};

/// More rooms than an account keeps in memory, and than a page of its rooms has.
const MANY: usize = 300;

fn order(number: usize) -> String {
    format!("order-{number:04}@rooms.a.example")
}

fn writes(scenario: &mut Scenario, number: usize, text: &str) {
    scenario.sends(
        A,
        &format!(
            "<message to='{}' type='groupchat' id='{text}'><body>{text}</body></message>",
            order(number)
        ),
    );
}

/// Alice is online, and shares so many rooms with the name of Carol.
fn declares_orders(scenario: &mut Scenario, count: usize) {
    scenario.come_online(&[A]);
    for number in 0..count {
        declares(scenario, &order(number), &declaration(&[ALICE, CAROL], &[]));
    }
}

fn shop(count: usize) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.account(CAROL);
    declares_orders(&mut scenario, count);
    scenario.clear();
    scenario
}

/// Carol logs in, and acknowledges until nothing more comes. Returns the sorted texts.
fn catches_up(scenario: &mut Scenario) -> Vec<String> {
    logs_in(scenario, C);
    let (mut count, mut all) = (0, Vec::new());
    loop {
        scenario.advance_time(2);
        let stanzas: Vec<String> = scenario
            .take(C)
            .into_iter()
            .filter(|xml| xml.starts_with("<message") || xml.starts_with("<presence"))
            .collect();
        if stanzas.is_empty() {
            all.retain(|text: &String| !text.is_empty());
            all.sort();
            return all;
        }
        count += stanzas.len() as u32;
        all.extend(stanzas.iter().map(|stanza| between(stanza, "<body>", "<").to_owned()));
        scenario.flushes(C, count.into());
        scenario.acks(C, count);
    }
}

fn writes_everywhere(scenario: &mut Scenario, count: usize) -> Vec<String> {
    let texts: Vec<String> = (0..count).map(|number| format!("m{number:04}")).collect();
    for (number, text) in texts.iter().enumerate() {
        writes(scenario, number, text);
    }
    texts
}

#[test]
fn seller_gets_each_message_of_each_room_once() {
    for crashes in [false, true] {
        let mut scenario = shop(MANY);
        let written = writes_everywhere(&mut scenario, MANY);
        scenario.advance_time(20);
        if crashes {
            scenario.crashes();
        }
        assert_eq!(catches_up(&mut scenario), written);
        scenario.closes(C);
        scenario.advance_time(2);
        scenario.crashes();
        assert_eq!(catches_up(&mut scenario), [""; 0]);
    }
}

#[test]
fn first_login_subscribes_to_all_rooms() {
    let mut scenario = Scenario::archiving();
    declares_orders(&mut scenario, MANY);
    let written = writes_everywhere(&mut scenario, MANY);
    scenario.account(CAROL);
    assert_eq!(catches_up(&mut scenario), written);
}

#[test]
fn login_and_first_page_read_no_more_with_more_rooms() {
    let records_read = |count: usize| {
        let mut scenario = shop(count);
        writes_everywhere(&mut scenario, count);
        catches_up(&mut scenario);
        scenario.closes(C);
        scenario.advance_time(60);
        scenario.crashes();
        let before = scenario.records_read;
        logs_in(&mut scenario, C);
        let set = "<set xmlns='http://jabber.org/protocol/rsm'><max>20</max></set>";
        scenario
            .sends(C, &format!("<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'>{set}</inbox></iq>"));
        let page = scenario.take(C).concat();
        assert_eq!(page.matches("<entry").count(), 20);
        assert!(page.contains(&format!("total='{count}'")), "{page}");
        scenario.records_read - before
    };
    let (few, many) = (records_read(50), records_read(MANY));
    assert!(many < 2 * few, "{many} records with {MANY} rooms, and {few} with 50");
}

/// A backend changes rooms faster than they could be counted with a commit for each.
#[test]
fn changed_rooms_are_counted_in_few_commits() {
    let mut scenario = shop(MANY);
    writes_everywhere(&mut scenario, MANY);
    catches_up(&mut scenario);
    scenario.advance_time(60);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='rooms.a.example'/></block>";
    let before = scenario.batches;
    scenario.sends(C, &format!("<iq type='set' id='b'>{block}</iq>"));
    scenario.sends(C, "<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
    assert_eq!(between(&scenario.take(C).concat(), " total='", "'"), "0");
    let commits = scenario.batches - before;
    assert!(commits < MANY as u64 / 10, "{commits} commits");
}

#[test]
fn message_waits_until_its_subscription_can_be_read() {
    let mut scenario = shop(40);
    scenario.advance_time(10);
    scenario.crashes();
    scenario.come_online(&[A, C]);
    scenario.fails_queries = Some(key(CAROL));
    writes(&mut scenario, 39, "first");
    writes(&mut scenario, 39, "second");
    scenario.advance_time(3);
    assert_eq!(texts(&mut scenario, C), "");
    scenario.fails_queries = None;
    scenario.advance_time(3);
    assert_eq!(texts(&mut scenario, C), "[first] [second]");
}

#[test]
fn lists_have_all_rooms() {
    let mut scenario = shop(MANY);
    scenario.crashes();
    let (mut listed, mut after) = (Vec::new(), None);
    loop {
        let reply = scenario.command(CAROL, EntityCommand::Request(ListAccountRooms { after }.to_iq()));
        let CommandReply::Response(response) = reply else { panic!("{reply:?}") };
        let page = AccountRooms::from_stanza(&response).unwrap();
        assert!(page.addresses.iter().eq(page.subscriptions.keys()));
        listed.extend(page.addresses);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    assert_eq!(listed, (0..MANY).map(order).collect::<Vec<_>>());

    scenario.come_online(&[C]);
    scenario.sends(
        C,
        "<iq type='get' id='s' to='rooms.a.example'><subscriptions xmlns='urn:xmpp:mucsub:0'/></iq>",
    );
    assert_eq!(scenario.take(C).concat().matches("<subscription ").count(), MANY);
}

#[test]
fn removed_seller_leaves_all_rooms() {
    let mut scenario = shop(40);
    scenario.crashes();
    scenario.command(CAROL, EntityCommand::RemoveAccount);
    scenario.account(CAROL);
    for number in 0..40 {
        let (affiliation, _, subscription) = describe(&mut scenario, &order(number), CAROL);
        assert_eq!((affiliation, subscription), (RoomAffiliation::None, SubscriptionState::None));
    }
}

/// All messages have the same time, so some of the rooms have equal positions in the list.
#[test]
fn pages_of_chats_have_each_room_once() {
    let mut scenario = shop(MANY);
    writes_everywhere(&mut scenario, MANY);
    let (mut listed, mut after) = (Vec::new(), None);
    loop {
        let request = ListChats { after, limit: Some(7), is_only_unread: false };
        let reply = scenario.command(CAROL, EntityCommand::Request(request.to_iq()));
        let CommandReply::Response(response) = reply else { panic!("{reply:?}") };
        let page = ListChatsResponse::from_stanza(&response).unwrap();
        listed.extend(page.chats.into_iter().map(|chat| chat.with));
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    listed.sort();
    assert_eq!(listed, (0..MANY).map(order).collect::<Vec<_>>());
}

#[test]
fn all_chats_return_when_their_service_is_unblocked() {
    let mut scenario = shop(MANY);
    writes_everywhere(&mut scenario, MANY);
    catches_up(&mut scenario);
    for (request, total) in [("block", 0), ("unblock", MANY)] {
        let item = "<item jid='rooms.a.example'/>";
        scenario.sends(
            C,
            &format!("<iq type='set' id='b'><{request} xmlns='urn:xmpp:blocking'>{item}</{request}></iq>"),
        );
        scenario.reloads(CAROL);
        scenario.clear();
        scenario.sends(C, "<iq type='get' id='l'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
        assert_eq!(between(&scenario.take(C).concat(), " total='", "'"), total.to_string());
    }
}
