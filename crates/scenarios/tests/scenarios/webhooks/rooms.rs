//! The events of rooms.

use super::*;
use serde_json::json;
use std::collections::BTreeSet;

const ROOM: &str = "ball@rooms.a.example";

fn enters(scenario: &mut Scenario, client: &str, nick: &str) {
    scenario.sends(
        client,
        &format!("<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
}

fn send_muc_request(scenario: &mut Scenario, role: &str, content: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#{role}'>{content}</query>");
    scenario.sends(JULIET, &format!("<iq type='set' id='q' to='{ROOM}'>{query}</iq>"));
}

fn shows_addresses_to(scenario: &mut Scenario, whom: &str) {
    let field = format!("<field var='muc#roomconfig_whois'><value>{whom}</value></field>");
    send_muc_request(scenario, "owner", &format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>"));
}

fn affiliates(scenario: &mut Scenario, jid: &str, affiliation: &str) {
    send_muc_request(scenario, "admin", &format!("<item jid='{jid}' affiliation='{affiliation}'/>"));
}

fn says(scenario: &mut Scenario, client: &str, id: &str) {
    scenario.sends(
        client,
        &format!("<message to='{ROOM}' type='groupchat' id='{id}'><body>{id}</body></message>"),
    );
}

/// Juliet is in her anonymous room, of which Romeo is a member.
fn ball(kinds: &[WebhookEventKind]) -> Scenario {
    let mut scenario = webhook_scenario(kinds);
    enters(&mut scenario, JULIET, "j");
    shows_addresses_to(&mut scenario, "moderators");
    affiliates(&mut scenario, ROMEOS, "member");
    scenario
}

#[test]
fn destroyed_and_recreated_room_has_all_lifecycle_events() {
    let mut scenario = ball(&[WebhookEventKind::RoomCreated, WebhookEventKind::RoomDestroyed]);
    send_muc_request(&mut scenario, "owner", "<destroy/>");
    // This room is never opened.
    enters(&mut scenario, JULIET, "j");
    send_muc_request(&mut scenario, "owner", "<x xmlns='jabber:x:data' type='cancel'/>");
    enters(&mut scenario, JULIET, "j");
    shows_addresses_to(&mut scenario, "anyone");
    scenario.loses_forwards = true;
    send_muc_request(&mut scenario, "owner", "<destroy/>");
    scenario.loses_forwards = false;
    scenario.crashes();
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["room.created", "room.destroyed"].repeat(2));
    assert_eq!(BTreeSet::from_iter(each(&events, "/id")).len(), 4);
    assert_eq!(
        (&events[0]["domain"], &events[0]["data"]),
        (&json!("a.example"), &json!({ "room": ROOM, "owner": "juliet@a.example" }))
    );
}

#[test]
fn anonymous_room_keeps_the_author_secret() {
    let mut scenario = ball(&[]);
    let kinds = [WebhookEventKind::RoomMessage, WebhookEventKind::RoomMessageOffline];
    scenario
        .has_webhooks(&[stentor_entity_core::webhooks::Webhook { has_text: true, ..webhook(HOOK, &kinds) }]);
    says(&mut scenario, JULIET, "1");
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["room.message", "room.message.offline"]);
    assert_eq!(each(&events, "/data/from"), [format!("{ROOM}/j"), format!("{ROOM}/j")]);
    assert!(
        !json!(events).to_string().contains("juliet") && !json!(events).to_string().contains("stentor"),
        "{events:#?}"
    );
    shows_addresses_to(&mut scenario, "anyone");
    says(&mut scenario, JULIET, "2");
    assert_eq!(each(&scenario.receives(HOOK), "/data/author"), ["juliet@a.example"; 2]);
}

#[test]
fn subject_has_its_own_event_and_is_no_message() {
    use WebhookEventKind::{RoomMessage, RoomMessageOffline, RoomSubject};
    for (kinds, expected) in
        [(&[RoomMessage, RoomMessageOffline], &[][..]), (&[RoomMessage, RoomSubject], &["room.subject"])]
    {
        let mut scenario = ball(&[]);
        scenario.has_webhooks(&[stentor_entity_core::webhooks::Webhook {
            has_text: true,
            ..webhook(HOOK, kinds)
        }]);
        scenario
            .sends(JULIET, &format!("<message to='{ROOM}' type='groupchat'><subject>a</subject></message>"));
        let events = scenario.receives(HOOK);
        assert_eq!(each(&events, "/type"), expected, "{kinds:?}");
        for event in events {
            assert!(event["data"]["xml"].as_str().unwrap().contains("<subject>a</subject>"), "{event}");
            assert_eq!(event["data"]["subject"], "a", "{event}");
        }
    }
}

#[test]
fn event_names_each_absent_member_once() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    affiliates(&mut scenario, "tybalt@a.example", "outcast");
    let mut members: Vec<_> = (0..100).map(|n| format!("{n:0>600}@a.example")).collect();
    for member in members.iter() {
        affiliates(&mut scenario, member, "member");
    }
    members.push(ROMEOS.to_owned());
    says(&mut scenario, JULIET, "1");
    scenario.sends(JULIET, &format!("<message to='{ROOM}' type='groupchat'><subject>a</subject></message>"));
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/data/message_id"), ["1"; 3]);
    let absent = events.iter().flat_map(|event| event["data"]["absent"].as_array().unwrap());
    assert_eq!(absent.map(|jid| jid.as_str().unwrap()).collect::<Vec<_>>(), members);
}

#[test]
fn occupant_without_connection_counts_as_absent() {
    const TABLET: &str = "romeo@b.example/tablet";
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    for client in [ROMEO, TABLET] {
        connect_resumable(&mut scenario, client);
        enters(&mut scenario, client, "r");
    }
    scenario.loses_connection(TABLET);
    says(&mut scenario, ROMEO, "own");
    says(&mut scenario, JULIET, "unacknowledged");
    assert_events(&mut scenario, &[]);
    scenario.loses_connection(ROMEO);
    says(&mut scenario, JULIET, "asleep");
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/data/message_id"), ["unacknowledged", "asleep"]);
    assert_eq!(each(&events, "/data/absent/0"), [ROMEOS; 2]);

    scenario.resumes(ROMEO, 0);
    scenario.loses_connection(ROMEO);
    assert_eq!(each(&scenario.receives(HOOK), "/id"), each(&events, "/id"), "a repeat has the same id");
}

#[test]
fn occupant_lost_in_a_crash_counts_as_absent() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    connect_resumable(&mut scenario, ROMEO);
    enters(&mut scenario, ROMEO, "r");
    scenario.loses_connection(ROMEO);
    scenario.forgets(ROMEOS);
    says(&mut scenario, JULIET, "while the room has him");
    says(&mut scenario, JULIET, "after that");
    let events = scenario.receives(HOOK);
    // His account makes one event, and the room the other.
    let ids = each(&events, "/data/message_id");
    assert!(
        ["while the room has him", "after that"].iter().all(|id| ids.iter().any(|event_id| event_id == id)),
        "{ids:?}"
    );
    assert_eq!(BTreeSet::from_iter(each(&events, "/id")).len(), 2, "a repeat has the same id");
    assert_eq!(BTreeSet::from_iter(each(&events, "/data/absent/0")), BTreeSet::from([ROMEOS]));
}

#[test]
fn blocked_occupant_causes_no_event_for_detached_stream() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    connect_resumable(&mut scenario, ROMEO);
    enters(&mut scenario, ROMEO, "r");
    let item = format!("<item jid='{ROOM}/j'/>");
    scenario
        .sends(ROMEO, &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"));
    scenario.loses_connection(ROMEO);
    says(&mut scenario, JULIET, "1");
    assert_events(&mut scenario, &[]);
}

#[test]
fn messages_in_flight_at_a_crash_get_their_events() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    send_muc_request(
        &mut scenario,
        "owner",
        "<x xmlns='jabber:x:data' type='submit'><field var='muc#roomconfig_persistentroom'><value>1</value></field></x>",
    );
    connect_resumable(&mut scenario, ROMEO);
    enters(&mut scenario, ROMEO, "r");
    says(&mut scenario, JULIET, "acknowledged");
    let count = scenario.take(ROMEO).len();
    scenario.acks(ROMEO, count as u32);
    says(&mut scenario, JULIET, "before the update");
    scenario.advance_time(31);
    says(&mut scenario, ROMEO, "own");
    says(&mut scenario, JULIET, "after the update");
    assert_events(&mut scenario, &[]);
    scenario.forgets(ROMEOS);
    scenario.room_dies(ROOM);
    scenario.wakes_room(ROOM);
    let events = scenario.receives(HOOK);
    assert_eq!(each(&events, "/data/message_id"), ["before the update", "after the update"]);
    assert_eq!(each(&events, "/data/absent/0"), [ROMEOS; 2]);
    scenario.advance_time(60);
    scenario.forgets(ROMEOS);
    scenario.come_online(&[ROMEO]);
    assert_events(&mut scenario, &[]);
}

#[test]
fn temporary_room_that_ends_in_a_crash_has_its_late_events() {
    for is_clustered in [false, true] {
        let mut scenario = webhook_scenario(&[WebhookEventKind::RoomMessageOffline]);
        scenario.hosts_mut().is_clustered = is_clustered;
        scenario.reconfigures();
        enters(&mut scenario, JULIET, "j");
        shows_addresses_to(&mut scenario, "moderators");
        connect_resumable(&mut scenario, ROMEO);
        enters(&mut scenario, ROMEO, "r");
        says(&mut scenario, JULIET, "unacknowledged");
        scenario.sends(JULIET, &format!("<presence to='{ROOM}/j' type='unavailable'/>"));
        scenario.forgets(ROMEOS);
        scenario.room_dies(ROOM);
        scenario.wakes_room(ROOM);
        assert_events(&mut scenario, &["unacknowledged"]);
    }
}

#[test]
fn messages_of_a_remote_room_in_flight_at_a_crash_get_their_events() {
    const REMOTE: &str = "den@rooms.there.example";
    let arrives = |scenario: &mut Scenario, nick: &str, id: &str| {
        let head = format!("<message from='{REMOTE}/{nick}' to='{ROMEO}' type='groupchat' id='{id}'>");
        scenario.arrives(&format!("{head}<body>{id}</body></message>"));
    };
    for is_clustered in [false, true] {
        let mut scenario = Scenario::federated_as(is_clustered, &[]);
        scenario.has_webhooks(&[webhook(HOOK, &[WebhookEventKind::RoomMessageOffline])]);
        connect_resumable(&mut scenario, ROMEO);
        let join =
            format!("<presence to='{REMOTE}/r'><x xmlns='http://jabber.org/protocol/muc'/></presence>");
        scenario.sends(ROMEO, &join);
        let own = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
        scenario.arrives(&format!("<presence from='{REMOTE}/r' to='{ROMEO}'>{own}</presence>"));
        arrives(&mut scenario, "j", "acknowledged");
        let count = scenario.take(ROMEO).iter().filter(|got| got.contains(REMOTE)).count();
        scenario.acks(ROMEO, count as u32);
        arrives(&mut scenario, "r", "own");
        arrives(&mut scenario, "j", "unacknowledged");
        assert_events(&mut scenario, &[]);
        for expected in [&["unacknowledged"][..], &[]] {
            scenario.forgets(ROMEOS);
            scenario.command(ROMEOS, stentor_engine::EntityCommand::Flush);
            assert_events(&mut scenario, expected);
        }
    }
}

#[test]
fn client_that_survives_a_takeover_causes_no_event() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    connect_resumable(&mut scenario, ROMEO);
    enters(&mut scenario, ROMEO, "r");
    says(&mut scenario, JULIET, "1");
    scenario.moves(ROMEOS);
    scenario.attaches(ROMEO);
    scenario.gathered(ROMEOS);
    scenario.advance_time(60);
    assert_events(&mut scenario, &[]);
}

#[test]
fn message_from_the_holder_of_a_refused_nickname_counts_as_missed() {
    let mut scenario = ball(&[WebhookEventKind::RoomMessageOffline]);
    connect_resumable(&mut scenario, ROMEO);
    enters(&mut scenario, ROMEO, "r");
    scenario.sends(ROMEO, &format!("<presence to='{ROOM}/j'/>"));
    assert!(scenario.take(ROMEO).concat().contains("<conflict "));
    scenario.loses_connection(ROMEO);
    says(&mut scenario, JULIET, "1");
    assert_eq!(each(&scenario.receives(HOOK), "/data/absent/0"), [ROMEOS]);
}
