//! A phone with push sleeps for days, and is woken for the messages of its rooms.

use super::push::{DESKTOP, DONE, ENABLE, PHONE, ROMEO, SERVICE, pushes};
use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::UserLimits;
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_scenarios::Scenario;

const ROOM: &str = "family@rooms.a.example";
const HOUR: u64 = 3_600;

fn enters(scenario: &mut Scenario, client: &str, nick: &str) {
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    scenario.sends(client, &format!("<presence to='{ROOM}/{nick}'>{x}</presence>"));
}

/// The phone is in a room with Romeo, and has acknowledged everything. Returns its count.
pub(super) fn join(scenario: &mut Scenario) -> u32 {
    enters(scenario, ROMEO, "romeo");
    let query =
        "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/>";
    scenario.sends(ROMEO, &format!("<iq type='set' id='c' to='{ROOM}'>{query}</query></iq>"));
    scenario.enables_sm(PHONE, true);
    scenario.sends(PHONE, ENABLE);
    enters(scenario, PHONE, "juliet");
    let got = scenario.take(PHONE);
    assert!(got.concat().contains("code='110'"), "{got:?}");
    scenario.acks(PHONE, got.len() as u32);
    got.len() as u32
}

fn sleeping_phone(limits: UserLimits) -> (Scenario, u32) {
    let mut scenario = Scenario::with_limits(limits);
    scenario.come_online(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scenario);
    scenario.loses_connection(PHONE);
    (scenario, count)
}

pub(super) fn says(scenario: &mut Scenario, text: &str) {
    scenario.sends(
        ROMEO,
        &format!("<message to='{ROOM}' type='groupchat' id='{text}'><body>{text}</body></message>"),
    );
}

/// For each notification that the service got, whether it has a text to show.
fn woken(scenario: &mut Scenario) -> Vec<bool> {
    pushes(scenario, DONE).iter().map(|push| push.contains("last-message-body")).collect()
}

fn resumes(scenario: &mut Scenario, count: u32) -> Vec<String> {
    scenario.resumes(PHONE, count);
    let got = scenario.take(PHONE);
    assert!(got.concat().starts_with("resumed"), "{got:?}");
    got
}

#[test]
fn room_wakes_a_phone_after_two_days() {
    let (mut scenario, count) = sleeping_phone(UserLimits::default());
    scenario.advance_time(48 * HOUR);
    assert!(woken(&mut scenario).is_empty());
    says(&mut scenario, "dinner");
    assert_eq!(woken(&mut scenario), [true]);
    assert!(resumes(&mut scenario, count).concat().contains("<body>dinner"));
}

#[test]
fn phone_is_woken_once_before_resumption_expires() {
    let (mut scenario, count) =
        sleeping_phone(UserLimits { push_resume_seconds: 600, ..UserLimits::default() });
    scenario.advance_time(479);
    assert!(woken(&mut scenario).is_empty());
    scenario.advance_time(1);
    assert_eq!(woken(&mut scenario), [false]);
    resumes(&mut scenario, count);
    scenario.loses_connection(PHONE);
    scenario.advance_time(480);
    assert_eq!(woken(&mut scenario), [false], "the time has begun anew");
    scenario.advance_time(HOUR);
    assert!(woken(&mut scenario).is_empty());
    scenario.resumes(PHONE, count);
    scenario.assert_received(PHONE, &["not resumed…"]);
}

#[test]
fn sleeping_session_survives_restart_but_still_expires() {
    let (mut scenario, count) = sleeping_phone(UserLimits::default());
    scenario.advance_time(48 * HOUR);
    scenario.restarts_as_planned();
    scenario.come_online(&[ROMEO, SERVICE]);
    enters(&mut scenario, ROMEO, "romeo");
    scenario.advance_time(HOUR);
    says(&mut scenario, "dinner");
    assert_eq!(woken(&mut scenario), [true]);
    scenario.advance_time(22 * HOUR);
    assert_eq!(woken(&mut scenario), [false]);
    assert!(resumes(&mut scenario, count).concat().contains("<body>dinner"));
}

#[test]
fn resumed_message_keeps_its_time_after_a_takeover() {
    let mut scenario = Scenario::clustered(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scenario);
    let sent = timestamp(scenario.now.unix);
    scenario.sends(ROMEO, &format!("<message to='{PHONE}' type='chat' id='1'><body>lunch</body></message>"));
    scenario.advance_time(HOUR);
    scenario.reloads(PHONE.split_once('/').unwrap().0);
    scenario.loses_connection(PHONE);
    scenario.clear();
    let got = resumes(&mut scenario, count).concat();
    assert!(got.contains(&format!("stamp='{sent}'")), "{sent}: {got}");
}

#[test]
fn resumed_room_message_keeps_its_time_after_a_takeover() {
    let mut scenario = Scenario::clustered(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scenario);
    let mut times = Vec::new();
    for text in ["lunch", "dinner"] {
        times.push(timestamp(scenario.now.unix));
        says(&mut scenario, text);
        scenario.advance_time(HOUR);
    }
    scenario.reloads(PHONE.split_once('/').unwrap().0);
    scenario.loses_connection(PHONE);
    scenario.clear();
    let got = resumes(&mut scenario, count);
    for (text, time) in ["<body>lunch", "<body>dinner"].into_iter().zip(times) {
        let message = got.iter().find(|stanza| stanza.contains(text)).expect(text);
        assert!(message.contains(&format!("stamp='{time}'")), "{time}: {message}");
    }
}

#[test]
fn resumed_message_keeps_its_time_after_a_long_planned_stop() {
    let (mut scenario, count) = sleeping_phone(UserLimits::default());
    let sent = timestamp(scenario.now.unix);
    says(&mut scenario, "lunch");
    scenario.stops_as_planned();
    scenario.now.unix += HOUR * 1_000;
    scenario.restarts();
    let got = resumes(&mut scenario, count).concat();
    assert!(got.contains(&format!("stamp='{sent}'")), "{sent}: {got}");
}

#[test]
fn sleeping_session_survives_planned_move() {
    let mut scenario = Scenario::clustered(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scenario);
    scenario.loses_connection(PHONE);
    scenario.hands_over_and_attaches(PHONE);
    scenario.advance_time(48 * HOUR);
    assert!(woken(&mut scenario).is_empty());
    says(&mut scenario, "dinner");
    assert_eq!(woken(&mut scenario), [true]);
    assert!(resumes(&mut scenario, count).concat().contains("<body>dinner"));
}

#[test]
fn phone_is_woken_when_a_crash_ends_its_stream() {
    let (mut scenario, _) = sleeping_phone(UserLimits::default());
    scenario.restarts();
    scenario.come_online(&[SERVICE]);
    scenario.wakes_room(ROOM);
    scenario.advance_time(20);
    assert_eq!(woken(&mut scenario), [false]);
    scenario.restarts();
    scenario.come_online(&[SERVICE, DESKTOP]);
    scenario.advance_time(HOUR);
    assert!(woken(&mut scenario).is_empty(), "once");
}

#[test]
fn phone_that_has_ignored_a_notification_is_woken_after_a_crash() {
    let (mut scenario, _) = sleeping_phone(UserLimits::default());
    says(&mut scenario, "dinner");
    assert_eq!(woken(&mut scenario), [true]);
    scenario.restarts();
    scenario.come_online(&[SERVICE]);
    scenario.wakes_room(ROOM);
    scenario.advance_time(20);
    assert_eq!(woken(&mut scenario), [false]);
}

#[test]
fn phone_is_woken_when_its_member_dies() {
    let mut scenario = Scenario::clustered(&[PHONE, ROMEO, SERVICE]);
    join(&mut scenario);
    scenario.loses_connection(PHONE);
    scenario.moves(PHONE);
    scenario.gathered(PHONE);
    scenario.advance_time(20);
    assert_eq!(woken(&mut scenario), [false]);
}

#[test]
fn phone_that_leaves_or_is_kicked_is_not_woken() {
    for is_kicked in [false, true] {
        let (mut scenario, count) = sleeping_phone(UserLimits::default());
        if is_kicked {
            assert_eq!(
                scenario.command("juliet@a.example", EntityCommand::Kick(None, "go".into())),
                CommandReply::Done
            );
        } else {
            resumes(&mut scenario, count);
            scenario.closes(PHONE);
        }
        scenario.advance_time(HOUR);
        assert!(woken(&mut scenario).is_empty(), "{is_kicked}");
    }
}

#[test]
fn busy_room_presence_does_not_fill_queue() {
    let limits = UserLimits { unacknowledged_stanzas_max: 50, ..UserLimits::default() };
    let (mut scenario, count) = sleeping_phone(limits);
    let shows = |scenario: &mut Scenario, number: u32| {
        scenario.sends(ROMEO, &format!("<presence to='{ROOM}/romeo'><status>{number}</status></presence>"));
    };
    // The client has counted the first three, so they must keep their positions in the queue.
    resumes(&mut scenario, count);
    for number in 0..3 {
        shows(&mut scenario, number);
    }
    scenario.loses_connection(PHONE);
    for number in 3..1_000 {
        shows(&mut scenario, number);
    }
    assert!(woken(&mut scenario).is_empty());
    says(&mut scenario, "dinner");
    assert_eq!(woken(&mut scenario), [true]);
    scenario.take(PHONE);
    let got = resumes(&mut scenario, count + 3);
    assert!(got.len() < 12, "{got:?}");
    assert_matches!(&*got, [.., last, said] if last.contains(">999<") && said.contains(">dinner<"));
}

#[test]
fn full_queue_wakes_the_phone_and_then_ends() {
    let limits = UserLimits { unacknowledged_stanzas_max: 50, ..UserLimits::default() };
    let (mut scenario, count) = sleeping_phone(limits);
    let news = format!("<message to='{PHONE}' type='headline'><body>news</body></message>");
    for _ in 0..35 {
        scenario.sends(ROMEO, &news);
    }
    assert_eq!(woken(&mut scenario), [false]);
    for _ in 0..25 {
        scenario.sends(ROMEO, &news);
    }
    scenario.resumes(PHONE, count);
    scenario.assert_received(PHONE, &["not resumed…"]);
}

#[test]
fn stanzas_for_sleeping_phone_are_rerouted_after_timeout() {
    let (mut scenario, count) = sleeping_phone(UserLimits::default());
    scenario.come_online(&[DESKTOP]);
    scenario
        .sends(ROMEO, &format!("<iq type='get' id='v' to='{PHONE}'><query xmlns='jabber:iq:version'/></iq>"));
    scenario.sends(ROMEO, &format!("<message to='{PHONE}' type='chat' id='m'><body>hi</body></message>"));
    scenario.advance_time(600);
    scenario.assert_received(ROMEO, &["<iq …type='error' id='v'>…<service-unavailable …"]);
    scenario.assert_received(DESKTOP, &["<message …<body>hi</body>…"]);
    let got = resumes(&mut scenario, count).concat();
    assert!(got.contains("<body>hi") && !got.contains("id='v'"), "{got}");
}

/// A resumed stream would hide the gap from its client.
#[test]
fn stream_that_would_miss_messages_ends() {
    let limits = UserLimits { unacknowledged_stanzas_max: 10, ..UserLimits::default() };
    let (mut scenario, count) = sleeping_phone(limits);
    scenario.come_online(&[DESKTOP]);
    for number in 0..1_020 {
        let body = format!("<body>{number}</body>");
        scenario.sends(
            ROMEO,
            &format!("<message to='juliet@a.example' type='chat' id='{number}'>{body}</message>"),
        );
        scenario.flushes(DESKTOP, u64::MAX);
    }
    scenario.resumes(PHONE, count);
    scenario.assert_received(PHONE, &["not resumed…"]);
}

#[test]
fn delayed_room_message_wakes_the_phone() {
    let (mut scenario, _) = sleeping_phone(UserLimits::default());
    scenario.send_to_room(
        ROOM,
        &format!("<message from='{ROMEO}' to='{ROOM}' type='groupchat'><body>lost</body></message>"),
    );
    assert_eq!(woken(&mut scenario), [false; 0]);
    says(&mut scenario, "shows the gap");
    scenario.advance_time(5);
    assert_eq!(woken(&mut scenario), [true]);
}

#[test]
fn mention_of_the_current_nickname_wakes_although_the_bookmark_has_another() {
    let (mut scenario, _) = sleeping_phone(UserLimits::default());
    let notify = "<notify xmlns='urn:xmpp:notification-settings:1'><on-mention/></notify>";
    let bookmark = format!(
        "<conference xmlns='urn:xmpp:bookmarks:1'><nick>jules</nick><extensions>{notify}</extensions></conference>"
    );
    let publish =
        format!("<publish node='urn:xmpp:bookmarks:1'><item id='{ROOM}'>{bookmark}</item></publish>");
    let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>");
    scenario.come_online(&[DESKTOP]);
    scenario.sends(DESKTOP, &format!("<iq type='set' id='p'>{pubsub}</iq>"));
    says(&mut scenario, "dinner");
    assert!(woken(&mut scenario).is_empty());
    says(&mut scenario, "juliet");
    assert_eq!(woken(&mut scenario), [true]);
}
