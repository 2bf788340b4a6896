//! A chat passes the parked stanzas that it does not depend on. A new login gets all chats in order.

use std::assert_matches;
use stentor_scenarios::Scenario;

const ANN: &str = "ann@a.example/phone";
const BOB: &str = "bob@a.example/desk";
const ROOM: &str = "tea@rooms.a.example";

fn chat(to: &str, text: &str) -> String {
    format!("<message to='{to}' type='chat'><body>{text}</body></message>")
}

fn bodies(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let body = |xml: &String| Some(xml.split_once("<body>")?.1.split_once('<')?.0.to_owned());
    scenario.take(client).iter().filter_map(body).collect()
}

/// Ann's last message has not reached the room, so her leave is parked.
fn with_parked_leave() -> Scenario {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.enables_sm(ANN, true);
    for (client, nickname) in [(ANN, "ann"), (BOB, "bob")] {
        let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
        scenario.sends(client, &format!("<presence to='{ROOM}/{nickname}'>{join}</presence>"));
        scenario
            .sends(client, &format!("<message to='{ROOM}' type='groupchat'><body>Hello</body></message>"));
    }
    scenario.clear();
    scenario.unreachable = Some(scenario.key_of(ROOM));
    scenario.sends(ANN, &format!("<message to='{ROOM}' type='groupchat'><body>Bye</body></message>"));
    scenario.sends(ANN, &format!("<presence to='{ROOM}/ann' type='unavailable'/>"));
    scenario
}

/// The room is reachable again. Bob gets Ann's last message, and then her leave.
#[track_caller]
fn assert_leaves_after_her_message(scenario: &mut Scenario) {
    scenario.unreachable = None;
    scenario.advance_time(10);
    scenario.assert_received(BOB, &["<message…<body>Bye</body>…", "<presence…type='unavailable'…"]);
}

#[test]
fn chats_pass_a_parked_leave_and_are_acknowledged_with_it() {
    let mut scenario = with_parked_leave();
    for text in ["One", "Two"] {
        scenario.requests_ack(ANN);
        scenario.sends(ANN, &chat(BOB, text));
    }
    assert_eq!(bodies(&mut scenario, BOB), ["One", "Two"]);
    scenario.assert_received(ANN, &[]);
    assert_leaves_after_her_message(&mut scenario);
    assert_eq!(scenario.take(ANN).iter().filter(|line| !line.starts_with('<')).count(), 2);
}

#[test]
fn next_user_handles_the_parked_leave_and_not_the_chat_that_passed_it() {
    let mut scenario = with_parked_leave();
    scenario.sends(ANN, &chat(BOB, "One"));
    scenario.reloads(ANN);
    assert_eq!(bodies(&mut scenario, BOB), ["One"]);
    assert_leaves_after_her_message(&mut scenario);
}

#[test]
fn chat_waits_for_a_parked_stanza_to_its_recipient() {
    let mut scenario = with_parked_leave();
    scenario.sends(ANN, &format!("<presence to='{BOB}'/>"));
    scenario.sends(ANN, &chat(BOB, "One"));
    scenario.assert_received(BOB, &[]);
    scenario.unreachable = None;
    scenario.advance_time(10);
    let from_ann: Vec<_> =
        scenario.take(BOB).into_iter().filter(|xml| xml.contains(&format!("from='{ANN}'"))).collect();
    assert_matches!(&from_ann[..], [first, second] if first.starts_with("<presence") && second.contains("One"));
}

#[test]
fn new_login_gets_chats_in_order_whatever_another_device_holds() {
    const LAPTOP: &str = "ann@a.example/laptop";
    for (second_to, is_sent_after_login) in [(ANN, false), (LAPTOP, false), (ANN, true)] {
        let mut scenario = Scenario::online(&[ANN, LAPTOP, BOB]);
        for device in [LAPTOP, ANN] {
            scenario.enables_sm(device, true);
            scenario.loses_connection(device);
        }
        let write = |scenario: &mut Scenario| {
            for (to, text) in [("ann@a.example", "1"), (second_to, "2"), ("ann@a.example", "3")] {
                scenario.sends(BOB, &chat(to, text));
            }
        };
        if !is_sent_after_login {
            write(&mut scenario);
        }
        scenario.connects(ANN);
        scenario.sends(ANN, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
        if is_sent_after_login {
            write(&mut scenario);
        }
        scenario.sends(ANN, "<presence/>");
        assert_eq!(bodies(&mut scenario, ANN), ["1", "2", "3"], "{second_to} {is_sent_after_login}");
    }
}

#[test]
fn new_login_gets_chats_in_order_if_its_account_moves_before_its_presence() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.loses_connection(ANN);
    scenario.connects(ANN);
    scenario.enables_sm(ANN, true);
    scenario.sends(BOB, &chat("ann@a.example", "1"));
    scenario.sends(BOB, &chat(ANN, "2"));
    scenario.moves("ann@a.example");
    scenario.attaches(ANN);
    scenario.gathered("ann@a.example");
    scenario.sends(ANN, "<presence/>");
    assert_eq!(bodies(&mut scenario, ANN), ["1", "2"]);
}

#[test]
fn new_login_gets_the_chats_to_its_address_that_went_to_another_device() {
    const LAPTOP: &str = "ann@a.example/laptop";
    for second_to in ["ann@a.example", ANN] {
        let mut scenario = Scenario::online(&[ANN, LAPTOP, BOB]);
        scenario.enables_sm(LAPTOP, true);
        scenario.enables_sm(ANN, false);
        scenario.sends(BOB, &chat(ANN, "1"));
        scenario.loses_connection(ANN);
        scenario.connects(ANN);
        scenario.enables_sm(ANN, true);
        scenario.sends(BOB, &chat(second_to, "2"));
        scenario.sends(ANN, "<presence/>");
        assert_eq!(bodies(&mut scenario, ANN), ["1", "2"], "{second_to}");
    }
}

/// The laptop holds the first chat, and the account moves before the phone has read it from the store.
#[test]
fn new_login_gets_chats_in_order_if_its_account_moves_after_its_presence() {
    const LAPTOP: &str = "ann@a.example/laptop";
    let mut scenario = Scenario::online(&[ANN, LAPTOP, BOB]);
    scenario.enables_sm(LAPTOP, true);
    scenario.closes(ANN);
    scenario.sends(BOB, &chat("ann@a.example", "1"));
    scenario.connects(ANN);
    scenario.enables_sm(ANN, true);
    scenario.with_slow_queries(
        |scenario| scenario.sends(ANN, "<presence/>"),
        |scenario| {
            scenario.moves("ann@a.example");
            scenario.attaches(LAPTOP);
            scenario.attaches(ANN);
            scenario.gathered("ann@a.example");
        },
    );
    scenario.sends(BOB, &chat(ANN, "2"));
    scenario.closes(LAPTOP);
    assert_eq!(bodies(&mut scenario, ANN), ["1", "2"]);
}

/// The first chat is being read when the second makes the login wait for its presence. A second page must not be read
/// beside the first: the first one's result would then show that the third chat is not in the log.
#[test]
fn new_login_gets_all_chats_if_pages_overtake_each_other() {
    let mut scenario = Scenario::online(&[ANN, BOB]);
    scenario.finishes_queries(false);
    scenario.connects(ANN);
    scenario.sends(BOB, &chat(ANN, "1"));
    scenario.enables_sm(ANN, true);
    scenario.sends(BOB, &chat("ann@a.example", "2"));
    scenario.sends(ANN, "<presence/>");
    scenario.sends(BOB, &chat(ANN, "3"));
    for _ in 0..3 {
        scenario.finishes_queries(true);
    }
    assert_eq!(bodies(&mut scenario, ANN), ["1", "2", "3"]);
}
