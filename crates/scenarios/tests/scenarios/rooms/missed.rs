//! Missed messages of a subscriber cause a webhook event, and are delivered at the next login.

use super::declarations::{ALICE, CAROL, declaration, declares, request};
use super::subscribers::{between, logs_in, texts};
use super::{A, C, R, says};
use serde_json::Value;
use stentor_engine::EntityCommand;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::conversations::{MuteChat, ReadChat, RefreshChats};
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, webhook};
use stentor_xmpp::Stanza;

/// Alice is online, and Carol is not. Both are members.
fn chat(replays_read: bool) -> Scenario {
    let mut scenario = Scenario::archiving();
    scenario.changes_profile(|profile| profile.replays_read = replays_read);
    scenario.come_online(&[A]);
    scenario.account(CAROL);
    scenario.has_webhooks(&[webhook("app", &[WebhookEventKind::RoomMessageMissed])]);
    declares(&mut scenario, R, &declaration(&[ALICE, CAROL], &[]));
    scenario
}

/// Lets the decisions fall. Returns the account and the message of each event.
fn missed(scenario: &mut Scenario) -> Vec<String> {
    scenario.advance_time(30);
    let line =
        |event: &Value| ["account", "message_id"].map(|name| event["data"][name].as_str().unwrap()).join(" ");
    scenario.receives("app").iter().map(line).collect()
}

fn acks_all(scenario: &mut Scenario, client: &str, count: &mut u32) {
    *count += scenario
        .take(client)
        .iter()
        .filter(|xml| xml.starts_with("<message") || xml.starts_with("<presence"))
        .count() as u32;
    scenario.acks(client, *count);
}

#[test]
fn event_names_only_who_has_not_got_the_message() {
    let mut scenario = chat(true);
    scenario.sends(A, &says("offline"));
    assert_eq!(missed(&mut scenario), [format!("{CAROL} offline")]);

    let mut count = 0;
    logs_in(&mut scenario, C);
    scenario.sends(A, &says("read"));
    scenario.advance_time(7);
    acks_all(&mut scenario, C, &mut count);
    assert_eq!(missed(&mut scenario), [""; 0]);

    scenario.sends(A, &says("tunnel"));
    assert_eq!(missed(&mut scenario), [format!("{CAROL} tunnel")]);
    assert_eq!(missed(&mut scenario), [""; 0]);
}

#[test]
fn event_follows_the_decision_of_push() {
    let mut scenario = chat(true);
    let reaction = "<reactions xmlns='urn:xmpp:reactions:0' id='x'/>";
    scenario.sends(A, &format!("<message to='{R}' type='groupchat' id='r'>{reaction}</message>"));
    assert_eq!(missed(&mut scenario), [""; 0]);
    scenario.command(CAROL, EntityCommand::Request(MuteChat { with: R.to_owned(), seconds: None }.to_iq()));
    scenario.sends(A, &says("muted"));
    assert_eq!(missed(&mut scenario), [""; 0]);
}

/// Alice mentions Carol. Returns the type and the kind of each event of these webhooks.
fn mentions_carol<const N: usize>(
    scenario: &mut Scenario,
    room: &str,
    webhooks: [&str; N],
) -> [Vec<String>; N] {
    scenario.advance_time(30);
    for name in webhooks {
        scenario.receives(name);
    }
    let mention = format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{CAROL}'/>");
    scenario.sends(
        A,
        &format!("<message to='{room}' type='groupchat' id='m'><body>look</body>{mention}</message>"),
    );
    scenario.advance_time(30);
    let line = |event: &Value| {
        [&event["type"], &event["data"]["kind"]].map(|value| value.as_str().unwrap()).join(" ")
    };
    webhooks.map(|name| scenario.receives(name).iter().map(line).collect())
}

#[test]
fn missed_mention_is_one_event_for_each_webhook() {
    use WebhookEventKind::{MessageOffline, RoomMessageMissed};
    let mut scenario = chat(true);
    scenario.has_webhooks(&[
        webhook("both", &[MessageOffline, RoomMessageMissed]),
        webhook("direct", &[MessageOffline]),
    ]);
    let expected = [["room.message.missed message"], ["message.offline mention"]];
    assert_eq!(mentions_carol(&mut scenario, R, ["both", "direct"]), expected);

    // This subscription is not loaded with the account.
    let room = |number: usize| format!("room{number}@rooms.a.example");
    for number in 0..150 {
        declares(&mut scenario, &room(number), &declaration(&[ALICE, CAROL], &[]));
    }
    scenario.advance_time(30);
    scenario.reloads(CAROL);
    assert_eq!(mentions_carol(&mut scenario, &room(149), ["both", "direct"]), expected);

    // A member who does not subscribe has no other event.
    scenario.connects(C);
    scenario
        .sends(C, &format!("<iq type='set' id='u' to='{R}'><unsubscribe xmlns='urn:xmpp:mucsub:0'/></iq>"));
    scenario.closes(C);
    assert_eq!(mentions_carol(&mut scenario, R, ["both", "direct"]), [["message.offline mention"]; 2]);
}

#[test]
fn each_missed_message_has_one_event_after_a_crash() {
    let mut scenario = chat(true);
    let ids: Vec<String> = (0..150).map(|number| format!("m{number}")).collect();
    for id in &ids {
        scenario.sends(A, &says(id));
    }
    scenario.crashes();
    assert_eq!(missed(&mut scenario), ids.iter().map(|id| format!("{CAROL} {id}")).collect::<Vec<_>>());
}

#[test]
fn member_without_an_account_misses_messages() {
    let mut scenario = chat(true);
    declares(&mut scenario, R, &declaration(&["dave@a.example"], &[]));
    scenario.sends(A, &says("hi"));
    let mut events = missed(&mut scenario);
    events.sort();
    assert_eq!(events, [format!("{CAROL} hi"), "dave@a.example hi".to_owned()]);
}

/// Alice sends the result of a match, and the backend destroys the room at once.
fn match_ends(scenario: &mut Scenario) {
    scenario.sends(A, &says("result"));
    let destroy =
        "<iq type='set' id='d'><query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query></iq>";
    assert!(!request(scenario, R, Stanza::parse(destroy).unwrap()).is_error());
}

/// Carol's client has acknowledged an earlier message. Returns the number of its stanzas.
fn carol_plays(scenario: &mut Scenario) -> u32 {
    let mut count = 0;
    logs_in(scenario, C);
    scenario.sends(A, &says("earlier"));
    acks_all(scenario, C, &mut count);
    count
}

#[test]
fn last_message_of_a_room_reaches_a_resumed_stream() {
    for (seconds, events) in [(2, 0), (40, 1)] {
        let mut scenario = chat(true);
        let mut count = carol_plays(&mut scenario);
        scenario.loses_connection(C);
        match_ends(&mut scenario);
        scenario.advance_time(seconds);
        scenario.resumes(C, count);
        let got = scenario.take(C);
        assert_eq!(got.concat().matches("<body>result<").count(), 1, "{got:?}");
        assert!(!got.concat().contains("<body>earlier<"), "{got:?}");
        count += got.iter().filter(|xml| xml.starts_with("<message") || xml.starts_with("<presence")).count()
            as u32;
        scenario.acks(C, count);
        assert_eq!(missed(&mut scenario).len(), events);
    }
}

#[test]
fn last_message_of_a_room_reaches_a_new_login_after_a_crash() {
    let mut scenario = chat(true);
    carol_plays(&mut scenario);
    match_ends(&mut scenario);
    scenario.crashes();
    logs_in(&mut scenario, C);
    assert!(texts(&mut scenario, C).ends_with("[result]"));
}

#[test]
fn last_message_of_a_room_is_missed_unless_it_is_acknowledged() {
    let mut scenario = chat(true);
    match_ends(&mut scenario);
    assert_eq!(missed(&mut scenario), [format!("{CAROL} result")]);
    logs_in(&mut scenario, C);
    assert_eq!(texts(&mut scenario, C), "");

    for acknowledges in [true, false] {
        let mut scenario = chat(true);
        let mut count = carol_plays(&mut scenario);
        match_ends(&mut scenario);
        scenario.advance_time(3);
        if acknowledges {
            acks_all(&mut scenario, C, &mut count);
        }
        assert_eq!(missed(&mut scenario).len(), usize::from(!acknowledges));
        assert_eq!(texts(&mut scenario, C), if acknowledges { "" } else { "[result]" });
    }
}

fn writes_to_carol(scenario: &mut Scenario, text: &str) {
    scenario
        .sends(A, &format!("<message to='{CAROL}' type='chat' id='{text}'><body>{text}</body></message>"));
}

#[test]
fn login_skips_what_a_backend_has_marked_as_read() {
    for (replays_read, expected) in [(true, "d1 d2 [r1] [r2]"), (false, "d2 [r2]")] {
        let mut scenario = chat(replays_read);
        scenario.sends(A, &says("r1"));
        writes_to_carol(&mut scenario, "d1");
        for with in [R, ALICE] {
            scenario.command(
                CAROL,
                EntityCommand::Request(ReadChat { with: with.to_owned(), up_to: None }.to_iq()),
            );
        }
        scenario.sends(A, &says("r2"));
        writes_to_carol(&mut scenario, "d2");
        scenario.crashes();
        scenario.advance_time(10);
        assert_eq!(texts_at_login(&mut scenario), expected);
    }
}

#[test]
fn login_skips_corrections_and_retractions_at_the_end_of_a_read_chat() {
    let mut scenario = chat(false);
    for (to, kind) in [(R, "groupchat"), (CAROL, "chat")] {
        for (id, more) in [
            ("first", ""),
            ("second", ""),
            ("fixed", "<replace xmlns='urn:xmpp:message-correct:0' id='first'/>"),
            ("gone", "<retract xmlns='urn:xmpp:message-retract:1' id='second'/>"),
        ] {
            let content = format!("<body>{id}</body>{more}");
            scenario.sends(A, &format!("<message to='{to}' type='{kind}' id='{id}'>{content}</message>"));
        }
    }
    for with in [R, ALICE] {
        scenario
            .command(CAROL, EntityCommand::Request(ReadChat { with: with.to_owned(), up_to: None }.to_iq()));
    }
    writes_to_carol(&mut scenario, "new");
    logs_in(&mut scenario, C);
    assert_eq!(texts(&mut scenario, C), "new");
}

fn replies_in_both_chats(scenario: &mut Scenario, client: &str) {
    for (to, kind) in [(R, "groupchat"), (ALICE, "chat")] {
        let reply = format!("<message to='{to}' type='{kind}' id='{kind}'><body>reply</body></message>");
        scenario.sends(client, &reply);
    }
}

/// The texts that Carol gets at a login, without her replies. Those of the room come last.
fn texts_at_login(scenario: &mut Scenario) -> String {
    logs_in(scenario, C);
    let got = texts(scenario, C);
    let mut got: Vec<&str> = got.split(' ').filter(|text| !text.contains("reply")).collect();
    got.sort_by_key(|text| text.starts_with('['));
    got.join(" ")
}

#[test]
fn reply_does_not_swallow_a_message_that_no_client_has_received() {
    for has_list in [false, true] {
        let mut scenario = chat(false);
        if has_list {
            scenario.command(CAROL, EntityCommand::Request(RefreshChats { ticket: None }.to_iq()));
        }
        scenario.sends(A, &says("r1"));
        writes_to_carol(&mut scenario, "d1");
        let web = "carol@a.example/web";
        scenario.connects(web);
        replies_in_both_chats(&mut scenario, web);
        scenario.closes(web);
        assert_eq!(missed(&mut scenario), [format!("{CAROL} r1")]);
        scenario.advance_time(60);
        assert_eq!(texts_at_login(&mut scenario), "d1 [r1]");
    }
}

#[test]
fn marker_before_a_reply_skips_only_the_marked_messages() {
    let mut scenario = chat(false);
    for number in [1, 2] {
        scenario.sends(A, &says(&format!("r{number}")));
        writes_to_carol(&mut scenario, &format!("d{number}"));
    }
    let web = "carol@a.example/web";
    scenario.connects(web);
    for (to, kind, id) in [(R, "groupchat", "r1"), (ALICE, "chat", "d1")] {
        let marker = format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>");
        scenario.sends(web, &format!("<message to='{to}' type='{kind}' id='read'>{marker}</message>"));
    }
    replies_in_both_chats(&mut scenario, web);
    scenario.closes(web);
    assert_eq!(texts_at_login(&mut scenario), "d2 [r2]");
}

#[test]
fn login_skips_what_another_client_has_read_in_the_archive() {
    let mut scenario = chat(false);
    scenario.sends(A, &says("r1"));
    let web = "carol@a.example/web";
    scenario.connects(web);
    scenario.sends(web, &format!("<iq type='set' id='m' to='{R}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    let id = between(between(&scenario.take(web).concat(), "<result", ">"), " id='", "'").to_owned();
    let marker = format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>");
    scenario.sends(web, &format!("<message to='{R}' type='groupchat' id='d'>{marker}</message>"));
    scenario.closes(web);
    scenario.sends(A, &says("r2"));
    logs_in(&mut scenario, C);
    assert_eq!(texts(&mut scenario, C), "[r2]");
}
