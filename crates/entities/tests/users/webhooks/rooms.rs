//! The events of rooms.

use super::*;
use serde_json::json;
use std::collections::BTreeSet;

const ROOM: &str = "ball@rooms.a.example";

fn enters(scene: &mut Scene, client: &str, nick: &str) {
    scene.sends(
        client,
        &format!("<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
}

fn asks(scene: &mut Scene, role: &str, content: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#{role}'>{content}</query>");
    scene.sends(JULIET, &format!("<iq type='set' id='q' to='{ROOM}'>{query}</iq>"));
}

fn shows_addresses_to(scene: &mut Scene, whom: &str) {
    let field = format!("<field var='muc#roomconfig_whois'><value>{whom}</value></field>");
    asks(scene, "owner", &format!("<x xmlns='jabber:x:data' type='submit'>{field}</x>"));
}

fn affiliates(scene: &mut Scene, jid: &str, affiliation: &str) {
    asks(scene, "admin", &format!("<item jid='{jid}' affiliation='{affiliation}'/>"));
}

fn says(scene: &mut Scene, client: &str, id: &str) {
    scene.sends(
        client,
        &format!("<message to='{ROOM}' type='groupchat' id='{id}'><body>{id}</body></message>"),
    );
}

/// Juliet is in her anonymous room, of which Romeo is a member.
fn ball(kinds: &[Kind]) -> Scene {
    let mut scene = verona(kinds);
    enters(&mut scene, JULIET, "j");
    shows_addresses_to(&mut scene, "moderators");
    affiliates(&mut scene, ROMEOS, "member");
    scene
}

#[test]
fn room_has_events_through_destruction_and_return() {
    let mut scene = ball(&[Kind::RoomCreated, Kind::RoomDestroyed]);
    asks(&mut scene, "owner", "<destroy/>");
    // This room is never opened.
    enters(&mut scene, JULIET, "j");
    asks(&mut scene, "owner", "<x xmlns='jabber:x:data' type='cancel'/>");
    enters(&mut scene, JULIET, "j");
    shows_addresses_to(&mut scene, "anyone");
    scene.loses_forwards = true;
    asks(&mut scene, "owner", "<destroy/>");
    scene.loses_forwards = false;
    scene.crashes();
    let events = scene.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["room.created", "room.destroyed"].repeat(2));
    assert_eq!(BTreeSet::from_iter(each(&events, "/id")).len(), 4);
    assert_eq!(
        (&events[0]["domain"], &events[0]["data"]),
        (&json!("a.example"), &json!({ "room": ROOM, "owner": "juliet@a.example" }))
    );
}

#[test]
fn anonymous_room_keeps_the_author_secret() {
    let mut scene = ball(&[]);
    let kinds = [Kind::RoomMessage, Kind::RoomMessageOffline];
    scene.has_webhooks(&[stentor_entities::webhooks::Webhook { has_text: true, ..webhook(HOOK, &kinds) }]);
    says(&mut scene, JULIET, "1");
    let events = scene.receives(HOOK);
    assert_eq!(each(&events, "/type"), ["room.message", "room.message.offline"]);
    assert_eq!(each(&events, "/data/from"), [format!("{ROOM}/j"), format!("{ROOM}/j")]);
    assert!(
        !json!(events).to_string().contains("juliet") && !json!(events).to_string().contains("stentor"),
        "{events:#?}"
    );
    shows_addresses_to(&mut scene, "anyone");
    says(&mut scene, JULIET, "2");
    assert_eq!(each(&scene.receives(HOOK), "/data/author"), ["juliet@a.example"; 2]);
}

#[test]
fn event_names_each_absent_member_once() {
    let mut scene = ball(&[Kind::RoomMessageOffline]);
    affiliates(&mut scene, "tybalt@a.example", "outcast");
    let mut members: Vec<_> = (0..100).map(|n| format!("{n:0>600}@a.example")).collect();
    members.iter().for_each(|member| affiliates(&mut scene, member, "member"));
    members.push(ROMEOS.to_owned());
    says(&mut scene, JULIET, "1");
    scene.sends(JULIET, &format!("<message to='{ROOM}' type='groupchat'><subject>a</subject></message>"));
    let events = scene.receives(HOOK);
    assert_eq!(each(&events, "/data/message_id"), ["1"; 3]);
    let absent = events.iter().flat_map(|event| event["data"]["absent"].as_array().unwrap());
    assert_eq!(absent.map(|jid| jid.as_str().unwrap()).collect::<Vec<_>>(), members);
}

#[test]
fn occupant_without_connection_counts_as_absent() {
    const TABLET: &str = "romeo@b.example/tablet";
    let mut scene = ball(&[Kind::RoomMessageOffline]);
    for client in [ROMEO, TABLET] {
        comes_managed(&mut scene, client);
        enters(&mut scene, client, "r");
    }
    scene.drops(TABLET);
    says(&mut scene, ROMEO, "own");
    says(&mut scene, JULIET, "unacknowledged");
    has_events(&mut scene, &[]);
    scene.drops(ROMEO);
    says(&mut scene, JULIET, "asleep");
    let events = scene.receives(HOOK);
    assert_eq!(each(&events, "/data/message_id"), ["unacknowledged", "asleep"]);
    assert_eq!(each(&events, "/data/absent/0"), [ROMEOS; 2]);

    scene.resumes(ROMEO, 0);
    scene.drops(ROMEO);
    assert_eq!(each(&scene.receives(HOOK), "/id"), each(&events, "/id"), "a repeat has the same id");
}

#[test]
fn occupant_lost_in_a_crash_counts_as_absent() {
    let mut scene = ball(&[Kind::RoomMessageOffline]);
    comes_managed(&mut scene, ROMEO);
    enters(&mut scene, ROMEO, "r");
    scene.drops(ROMEO);
    scene.forgets(ROMEOS);
    says(&mut scene, JULIET, "while the room has him");
    says(&mut scene, JULIET, "after that");
    let events = scene.receives(HOOK);
    // His account makes one event, and the room the other.
    let ids = each(&events, "/data/message_id");
    assert!(
        ["while the room has him", "after that"].iter().all(|id| ids.iter().any(|it| it == id)),
        "{ids:?}"
    );
    assert_eq!(each(&events, "/data/absent/0"), [ROMEOS; 2]);
}

#[test]
fn blocked_occupant_causes_no_event_for_sleeper() {
    let mut scene = ball(&[Kind::RoomMessageOffline]);
    comes_managed(&mut scene, ROMEO);
    enters(&mut scene, ROMEO, "r");
    let item = format!("<item jid='{ROOM}/j'/>");
    scene
        .sends(ROMEO, &format!("<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'>{item}</block></iq>"));
    scene.drops(ROMEO);
    says(&mut scene, JULIET, "1");
    has_events(&mut scene, &[]);
}
