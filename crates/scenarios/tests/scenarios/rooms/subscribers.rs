//! MucSub: people get a room's messages without being in it.

use super::{A, B, C, R, administers, configures, join, said, says};
use stentor_entity_core::transfer;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_scenarios::{Scenario, key, webhook};
use stentor_transfer::{ImportBatch, ImportProgress};

pub(super) const NS: &str = "urn:xmpp:mucsub:0";
pub(super) const BOB: &str = "bob@b.example";
pub(super) const LAPTOP: &str = "bob@b.example/laptop";
const SUBSCRIBES_MEMBERS: &str = "subscribemembers";

pub(super) fn request(attributes: &str, nodes: &[&str]) -> String {
    let events: String =
        nodes.iter().map(|node| format!("<event node='urn:xmpp:mucsub:nodes:{node}'/>")).collect();
    format!("<iq type='set' id='q' to='{R}'><subscribe xmlns='{NS}' {attributes}>{events}</subscribe></iq>")
}

/// Alice is in her room, and Bob subscribes to its messages.
pub(super) fn subscribed(mut scenario: Scenario, config: &[(&str, &str)]) -> Scenario {
    scenario.come_online(&[A, B, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, config);
    scenario.sends(B, &request("nick='bob'", &["messages"]));
    scenario.clear();
    scenario
}

pub(super) fn new_scenario() -> Scenario {
    subscribed(Scenario::archiving(), &[])
}

pub(super) fn speaks(scenario: &mut Scenario, texts: &[&str]) {
    for text in texts {
        scenario.sends(A, &says(text));
    }
}

pub(super) fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start).and_then(|(_, rest)| rest.split_once(end)).map_or("", |(inner, _)| inner)
}

/// The texts that a client got, except the room's notices. Those that were wrapped are in brackets.
pub(super) fn texts(scenario: &mut Scenario, client: &str) -> String {
    let text = |stanza: &String| match between(stanza, "<body>", "</body>") {
        "" => None,
        _ if stanza.contains("<no-permanent-store") => None,
        body if stanza.contains("<event") => Some(format!("[{body}]")),
        body => Some(body.to_owned()),
    };
    scenario.take(client).iter().filter_map(text).collect::<Vec<_>>().join(" ")
}

/// The client logs in with stream management.
pub(super) fn logs_in(scenario: &mut Scenario, client: &str) {
    scenario.connects(client);
    scenario.enables_sm(client, true);
    scenario.sends(client, "<presence/>");
}

/// The last text and the unread count of each of Bob's chats.
pub(super) fn chats(scenario: &mut Scenario) -> Vec<String> {
    scenario.clear();
    scenario.sends(B, "<iq type='get' id='q'><inbox xmlns='urn:xmpp:inbox:1'/></iq>");
    let chat = |stanza: String| {
        format!(
            "{} {} {}",
            between(&stanza, " jid='", "'"),
            between(&stanza, "<body>", "<"),
            between(&stanza, " unread='", "'")
        )
    };
    scenario.take(B).into_iter().filter(|stanza| stanza.contains("<entry")).map(chat).collect()
}

#[test]
fn subscriber_gets_and_sends_wrapped_messages() {
    let mut scenario = new_scenario();
    scenario.sends(C, &request("nick='carol'", &["messages", "system", "subject"]));
    let events =
        "<event node='urn:xmpp:mucsub:nodes:messages'/><event node='urn:xmpp:mucsub:nodes:subject'/>";
    scenario.assert_received(C, &[&format!("<iq to='{C}' from='{R}' type='result' id='q'><subscribe xmlns='{NS}' nick='carol'>{events}</subscribe></iq>")]);
    scenario.sends(B, &says("hi"));
    scenario.assert_received(A, &[&said(A, "bob", "hi")]);
    scenario.assert_received(
        B,
        &[&format!(
            "<message to='{BOB}' from='{R}' id='…'><event xmlns='http://jabber.org/protocol/pubsub#event'>\
             <items node='urn:xmpp:mucsub:nodes:messages'><item id='…'>\
             <message xmlns='jabber:client' to='{BOB}' from='{R}/bob' type='groupchat' id='hi'><body>hi</body>\
             <occupant-id …/><stanza-id xmlns='urn:xmpp:sid:0' by='{R}' id='…'/></message></item></items></event></message>"
        )],
    );
    scenario.clear();
    scenario.sends(A, &format!("<message to='{R}' type='groupchat'><subject>spells</subject></message>"));
    scenario
        .assert_received(C, &["…<items node='urn:xmpp:mucsub:nodes:subject'>…<subject>spells</subject>…"]);
    scenario.sends(A, &format!("<message to='{R}/bob' type='chat' id='p'><body>psst</body></message>"));
    scenario.assert_received(
        B,
        &[&format!("<message to='{BOB}' from='{R}/ann' type='chat' id='p'><body>psst</body>…")],
    );
}

#[test]
fn subscription_is_authorized_like_a_join() {
    let check = |config: &[(&str, &str)], attributes: &str, expected: &str| {
        let mut scenario = subscribed(Scenario::archiving(), config);
        scenario.sends(C, &request(attributes, &["messages"]));
        scenario.assert_received(C, &[&format!("<iq to='{C}' from='{R}' …{expected} …")]);
    };
    check(&[], "", "<bad-request");
    check(&[], "nick='ann'", "<conflict");
    check(&[], "nick='Bob'", "<conflict");
    check(&[], "nick='x' jid='bob@b.example'", "<forbidden");
    check(&[("membersonly", "1")], "nick='x'", "<registration-required");
    check(&[("roomsecret", "toad")], "nick='x'", "<not-authorized");
    check(&[("roomsecret", "toad")], "nick='x' password='toad'", "type='result'");

    let mut scenario = new_scenario();
    scenario.sends(C, &join("bob"));
    scenario.assert_received(C, &["…<conflict …"]);
    scenario.sends(A, &request("nick='far' jid='far@far.example'", &["messages"]));
    scenario.assert_received(A, &["…<not-allowed …Only accounts of this server…"]);
}

#[test]
fn first_subscriber_creates_the_room_and_lists_it() {
    let mut scenario = Scenario::online(&[A, B, C]);
    scenario.sends(A, &request("nick='ann'", &["messages"]));
    scenario.sends(A, &request("nick='bob' jid='bob@b.example'", &["messages"]));
    scenario.clear();
    let list = |to: &str| format!("<iq type='get' id='q' to='{to}'><subscriptions xmlns='{NS}'/></iq>");
    for (client, to, expected) in [
        (
            A,
            R,
            "<subscription jid='alice@a.example' nick='ann'>…<subscription jid='bob@b.example' nick='bob'>",
        ),
        (B, R, "<subscription nick='ann'>…<subscription nick='bob'>"),
        (C, R, "<forbidden "),
        (
            B,
            "rooms.a.example",
            "<subscription jid='coven@rooms.a.example' nick='bob'><event node='urn:xmpp:mucsub:nodes:messages'/>",
        ),
        (C, "rooms.a.example", "<subscriptions xmlns='urn:xmpp:mucsub:0'/>"),
    ] {
        scenario.sends(client, &list(to));
        scenario.assert_received(client, &[&format!("…{expected}…")]);
    }
}

#[test]
fn offline_subscriber_catches_up_without_stored_copies() {
    let mut scenario = new_scenario();
    scenario.closes(B);
    scenario.advance_time(30);
    let rows = scenario.rows(BOB);
    let all: Vec<_> = (0..250).map(|number| number.to_string()).collect();
    speaks(&mut scenario, &all.iter().map(String::as_str).collect::<Vec<_>>());
    scenario.advance_time(30);
    assert_eq!(
        (scenario.rows(BOB), scenario.timers_of(&scenario.key_of(R))),
        (rows, 1),
        "only the room's expiry is timed"
    );
    scenario.restarts();
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    scenario.flushes(B, 250);
    let got = texts(&mut scenario, B);
    assert_eq!(got, all.iter().map(|number| format!("[{number}]")).collect::<Vec<_>>().join(" "));
}

#[test]
fn position_moves_only_by_acknowledgement() {
    let mut scenario = new_scenario();
    scenario.closes(B);
    logs_in(&mut scenario, B);
    let before = scenario.take(B).len() as u32;
    speaks(&mut scenario, &["1", "2", "3"]);
    scenario.acks(B, before + 1);
    scenario.advance_time(10);
    scenario.restarts();
    logs_in(&mut scenario, LAPTOP);
    assert_eq!(texts(&mut scenario, LAPTOP), "[2] [3]");
}

#[test]
fn takeover_and_resumption_duplicate_nothing() {
    let mut scenario = new_scenario();
    scenario.closes(B);
    logs_in(&mut scenario, B);
    let before = scenario.take(B).len() as u32;
    speaks(&mut scenario, &["1", "2"]);
    scenario.acks(B, before + 1);
    scenario.reloads(BOB);
    speaks(&mut scenario, &["3"]);
    assert_eq!(texts(&mut scenario, B), "[1] [2] [3]");
    scenario.loses_connection(B);
    speaks(&mut scenario, &["4"]);
    scenario.resumes(B, before + 3);
    assert_eq!(texts(&mut scenario, B), "[4]");
}

#[test]
fn stream_ending_after_a_takeover_passes_nothing_on() {
    let mut scenario = new_scenario();
    logs_in(&mut scenario, LAPTOP);
    speaks(&mut scenario, &["1"]);
    scenario.sends(LAPTOP, "<iq type='set' id='c'><enable xmlns='urn:xmpp:carbons:2'/></iq>");
    scenario.sends(
        B,
        &format!("<message to='{A}' type='chat'><body>2</body><no-store xmlns='urn:xmpp:hints'/></message>"),
    );
    assert_eq!(texts(&mut scenario, LAPTOP), "[1] 2");
    scenario.reloads(BOB);
    scenario.closes(LAPTOP);
    assert_eq!(texts(&mut scenario, B), "[1]");
}

#[test]
fn lost_notice_is_retransmitted_after_a_crash() {
    let mut scenario = new_scenario();
    scenario.sends(A, &request("nick='ann'", &["messages"]));
    scenario.sends(A, &format!("<presence to='{R}/ann' type='unavailable'/>"));
    scenario.cut_off = Some((key(BOB), Vec::new()));
    speaks(&mut scenario, &["1"]);
    scenario.cut_off = None;
    scenario.room_dies(R);
    scenario.wakes_room(R);
    scenario.advance_time(1);
    assert_eq!(texts(&mut scenario, B), "[1]");
    scenario.advance_time(30);
    assert_eq!(texts(&mut scenario, B), "");
}

#[test]
fn joining_subscriber_switches_delivery_without_gap_or_duplicate() {
    let mut scenario = new_scenario();
    scenario.closes(B);
    speaks(&mut scenario, &["1"]);
    scenario.connects(B);
    scenario.sends(B, &join("bob").replace("muc'/>", "muc'><history maxstanzas='0'/></x>"));
    logs_in(&mut scenario, LAPTOP);
    scenario.take(LAPTOP);
    speaks(&mut scenario, &["2"]);
    scenario.sends(B, "<presence/>");
    scenario.sends(B, &format!("<presence to='{R}/bob' type='unavailable'/>"));
    speaks(&mut scenario, &["3"]);
    assert_eq!([texts(&mut scenario, B), texts(&mut scenario, LAPTOP)], ["[1] 2 [3]", "[2] [3]"]);

    scenario.closes(B);
    scenario.closes(LAPTOP);
    speaks(&mut scenario, &["4"]);
    scenario.connects(B);
    scenario.sends(B, &join("bob").replace("muc'/>", "muc'><history maxstanzas='0'/></x>"));
    speaks(&mut scenario, &["5"]);
    assert_eq!(texts(&mut scenario, B), "[4] 5");
    scenario.closes(B);
    logs_in(&mut scenario, B);
    assert_eq!(texts(&mut scenario, B), "");
}

#[test]
fn messages_of_visits_during_catch_up_come_once() {
    let mut scenario = new_scenario();
    scenario.closes(B);
    let all: Vec<_> = (0..500).map(|number| number.to_string()).collect();
    speaks(&mut scenario, &all.iter().map(String::as_str).collect::<Vec<_>>());
    logs_in(&mut scenario, B);
    for (inside, outside) in [("in-1", "out-1"), ("in-2", "out-2")] {
        scenario.sends(B, &join("bob").replace("muc'/>", "muc'><history maxstanzas='0'/></x>"));
        speaks(&mut scenario, &[inside]);
        scenario.sends(B, &format!("<presence to='{R}/bob' type='unavailable'/>"));
        speaks(&mut scenario, &[outside]);
    }
    let mut stanzas = scenario.take(B);
    let before_takeover = stanzas.len();
    assert!(!stanzas.concat().contains("<body>499<"), "the client has caught up too early");
    scenario.reloads(BOB);
    for _ in 0..10 {
        stanzas.extend(scenario.take(B));
        scenario.flushes(B, (stanzas.len() - before_takeover) as u64);
        scenario.acks(B, stanzas.len() as u32);
        scenario.advance_time(2);
    }
    let mut got: Vec<_> = stanzas.iter().map(|stanza| between(stanza, "<body>", "<")).collect();
    got.retain(|text| !text.is_empty());
    got.sort_unstable();
    let mut expected: Vec<_> =
        all.iter().map(String::as_str).chain(["in-1", "in-2", "out-1", "out-2"]).collect();
    expected.sort_unstable();
    assert_eq!(got, expected);
}

#[test]
fn export_and_import_keep_subscriptions() {
    let source = new_scenario();
    let room = source.key_of(R);
    let (pieces, _) = source.exports(R);

    let mut scenario = Scenario::online(&[A, B]);
    let batch = ImportBatch { source: "export".to_owned(), pieces, is_last: true, ..ImportBatch::default() };
    let reply = scenario.commands(room, transfer::request(&batch));
    assert_eq!(transfer::parse_progress(&reply), Some((ImportProgress::Finished, true)));
    scenario.assert_received(B, &[]);
    scenario.sends(A, &join("ann"));
    speaks(&mut scenario, &["1"]);
    assert_eq!(texts(&mut scenario, B), "[1]");
    scenario.clear();
    scenario.sends(B, &says("2"));
    scenario.assert_received(A, &[&said(A, "bob", "2")]);
}

#[test]
fn subscriber_is_notified_of_expired_messages() {
    let mut scenario = subscribed(Scenario::archiving_for(1), &[]);
    scenario.closes(B);
    speaks(&mut scenario, &["old"]);
    scenario.advance_time(3 * 86_400);
    scenario.expires();
    speaks(&mut scenario, &["new"]);
    logs_in(&mut scenario, B);
    assert_eq!(
        texts(&mut scenario, B),
        format!(
            "[new] Some messages in {R} were removed from its history before they could be delivered to you."
        )
    );
}

#[test]
fn room_subscribes_its_members() {
    let mut scenario = super::room(&[], &[]);
    administers(&mut scenario, A, "set", "<item affiliation='member' jid='bob@b.example'/>");
    configures(&mut scenario, A, &[(SUBSCRIBES_MEMBERS, "1")]);
    speaks(&mut scenario, &["1"]);
    administers(&mut scenario, A, "set", "<item affiliation='member' jid='carol@a.example'/>");
    administers(&mut scenario, A, "set", "<item affiliation='none' jid='bob@b.example'/>");
    speaks(&mut scenario, &["2"]);
    assert_eq!([A, B, C].map(|client| texts(&mut scenario, client)), ["1 2", "[1]", "[2]"]);
}

#[test]
fn unstored_events_reach_only_connected_clients() {
    let mut scenario = new_scenario();
    scenario
        .sends(B, &request("nick='bob'", &["messages", "presence", "subscribers", "config", "affiliations"]));
    let typing = format!(
        "<message to='{R}' type='groupchat'><composing xmlns='http://jabber.org/protocol/chatstates'/></message>"
    );
    let happens = |scenario: &mut Scenario| {
        scenario.clear();
        scenario.sends(A, &typing);
        scenario.sends(A, &format!("<presence to='{R}/ann'><show>away</show></presence>"));
        scenario.sends(C, &request("nick='carol'", &[]));
        configures(scenario, A, &[("whois", "anyone")]);
        administers(scenario, A, "set", "<item affiliation='member' jid='carol@a.example'/>");
    };
    happens(&mut scenario);
    scenario.assert_received(
        B,
        &[
            "…nodes:messages'><item><message …<composing …",
            "…nodes:presence'><item><presence …/ann'><show>away</show>…",
            "…nodes:subscribers'><item><subscribe xmlns='urn:xmpp:mucsub:0' nick='carol'/>…",
            "…nodes:config'>…<status code='172'/>…",
            "…nodes:affiliations'>…affiliation='member' jid='carol@a.example'…",
        ],
    );
    scenario.closes(B);
    happens(&mut scenario);
    logs_in(&mut scenario, B);
    assert!(!scenario.take(B).concat().contains("mucsub"));
}

#[test]
fn chat_list_counts_unread_room_messages() {
    let mut scenario = new_scenario();
    speaks(&mut scenario, &["1", "2"]);
    assert_eq!(chats(&mut scenario), [format!("{R} 2 2")]);
    scenario.advance_time(1);
    scenario.sends(C, "<message to='bob@b.example' type='chat' id='c'><body>c</body></message>");
    scenario.advance_time(1);
    speaks(&mut scenario, &["3", "4"]);
    let id = between(
        &scenario.take(B).into_iter().find(|stanza| stanza.contains(">3<")).unwrap(),
        "<item id='",
        "'",
    )
    .to_owned();
    assert_eq!(chats(&mut scenario), [format!("{R} 4 4"), "carol@a.example c 1".to_owned()]);
    scenario.sends(B, &format!("<message to='{R}' type='groupchat' id='d'><displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/></message>"));
    assert_eq!(chats(&mut scenario)[0], format!("{R} 4 1"));
    scenario.sends(B, &says("mine"));
    assert_eq!(chats(&mut scenario)[0], format!("{R} mine 0"));
    administers(&mut scenario, A, "set", "<item affiliation='outcast' jid='bob@b.example'/>");
    assert_eq!(chats(&mut scenario), ["carol@a.example c 1"]);
}

#[test]
fn webhook_names_absent_subscribers() {
    let mut scenario = new_scenario();
    scenario.has_webhooks(&[webhook("all", &[WebhookEventKind::RoomMessageOffline])]);
    speaks(&mut scenario, &["1"]);
    scenario.sends(B, &says("own"));
    let absent: Vec<_> =
        scenario.receives("all").iter().map(|event| event["data"]["absent"].to_string()).collect();
    assert_eq!(absent, [r#"["bob@b.example"]"#]);
}

#[test]
fn role_lists_name_each_subscriber_once() {
    fn count(scenario: &mut Scenario, role: &str) -> usize {
        scenario.clear();
        administers(scenario, A, "get", &format!("<item role='{role}'/>"));
        scenario.take(A).concat().matches("nick='bob'").count()
    }
    let counts =
        |scenario: &mut Scenario| ["visitor", "participant", "moderator"].map(|role| count(scenario, role));
    let mut scenario = subscribed(Scenario::archiving(), &[("moderatedroom", "1")]);
    assert_eq!(counts(&mut scenario), [1, 0, 0]);
    administers(&mut scenario, A, "set", "<item nick='bob' role='participant'/>");
    assert_eq!(counts(&mut scenario), [0, 1, 0]);
    administers(&mut scenario, A, "set", "<item jid='bob@b.example' affiliation='admin'/>");
    assert_eq!(counts(&mut scenario), [0, 0, 1]);
    scenario.sends(B, &join("bob"));
    assert_eq!(counts(&mut scenario), [0, 0, 1]);
}
