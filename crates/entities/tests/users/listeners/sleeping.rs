//! A phone with push sleeps for days, and is woken for the messages of its rooms.

use super::push::{DESK, DONE, ENABLE, PHONE, ROMEO, SERVICE, pushes};
use crate::Scene;
use stentor_engine::{Command, Reply};
use stentor_entities::UserLimits;

const ROOM: &str = "family@rooms.a.example";
const HOUR: u64 = 3_600;

fn enters(scene: &mut Scene, client: &str, nick: &str) {
    let x = "<x xmlns='http://jabber.org/protocol/muc'/>";
    scene.sends(client, &format!("<presence to='{ROOM}/{nick}'>{x}</presence>"));
}

/// The phone is in a room with Romeo, and has acknowledged everything. Returns its count.
fn join(scene: &mut Scene) -> u32 {
    enters(scene, ROMEO, "romeo");
    let query =
        "<query xmlns='http://jabber.org/protocol/muc#owner'><x xmlns='jabber:x:data' type='submit'/>";
    scene.sends(ROMEO, &format!("<iq type='set' id='c' to='{ROOM}'>{query}</query></iq>"));
    scene.enables(PHONE, true);
    scene.sends(PHONE, ENABLE);
    enters(scene, PHONE, "juliet");
    let got = scene.take(PHONE);
    assert!(got.concat().contains("code='110'"), "{got:?}");
    scene.acks(PHONE, got.len() as u32);
    got.len() as u32
}

fn sleeping_phone(limits: UserLimits) -> (Scene, u32) {
    let mut scene = Scene::with(limits);
    scene.come_online(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scene);
    scene.drops(PHONE);
    (scene, count)
}

fn says(scene: &mut Scene, text: &str) {
    scene.sends(
        ROMEO,
        &format!("<message to='{ROOM}' type='groupchat' id='{text}'><body>{text}</body></message>"),
    );
}

/// For each notification that the service got, whether it has a text to show.
fn woken(scene: &mut Scene) -> Vec<bool> {
    pushes(scene, DONE).iter().map(|push| push.contains("last-message-body")).collect()
}

fn resumes(scene: &mut Scene, count: u32) -> Vec<String> {
    scene.resumes(PHONE, count);
    let got = scene.take(PHONE);
    assert!(got.concat().starts_with("resumed"), "{got:?}");
    got
}

#[test]
fn room_wakes_a_phone_after_two_days() {
    let (mut scene, count) = sleeping_phone(UserLimits::default());
    scene.passes(48 * HOUR);
    assert!(woken(&mut scene).is_empty());
    says(&mut scene, "dinner");
    assert_eq!(woken(&mut scene), [true]);
    assert!(resumes(&mut scene, count).concat().contains("<body>dinner"));
}

#[test]
fn phone_is_woken_once_before_its_time_ends() {
    let (mut scene, count) = sleeping_phone(UserLimits { push_resume_seconds: 600, ..UserLimits::default() });
    scene.passes(479);
    assert!(woken(&mut scene).is_empty());
    scene.passes(1);
    assert_eq!(woken(&mut scene), [false]);
    resumes(&mut scene, count);
    scene.drops(PHONE);
    scene.passes(480);
    assert_eq!(woken(&mut scene), [false], "the time has begun anew");
    scene.passes(HOUR);
    assert!(woken(&mut scene).is_empty());
    scene.resumes(PHONE, count);
    scene.gets(PHONE, &["not resumed…"]);
}

#[test]
fn sleep_outlasts_a_restart_but_still_ends() {
    let (mut scene, count) = sleeping_phone(UserLimits::default());
    scene.passes(48 * HOUR);
    scene.restarts_as_planned();
    scene.come_online(&[ROMEO, SERVICE]);
    enters(&mut scene, ROMEO, "romeo");
    scene.passes(HOUR);
    says(&mut scene, "dinner");
    assert_eq!(woken(&mut scene), [true]);
    scene.passes(22 * HOUR);
    assert_eq!(woken(&mut scene), [false]);
    assert!(resumes(&mut scene, count).concat().contains("<body>dinner"));
}

#[test]
fn sleep_outlasts_a_planned_move() {
    let mut scene = Scene::clustered(&[PHONE, ROMEO, SERVICE]);
    let count = join(&mut scene);
    scene.drops(PHONE);
    scene.is_given_away(PHONE);
    scene.passes(48 * HOUR);
    assert!(woken(&mut scene).is_empty());
    says(&mut scene, "dinner");
    assert_eq!(woken(&mut scene), [true]);
    assert!(resumes(&mut scene, count).concat().contains("<body>dinner"));
}

#[test]
fn phone_is_woken_when_a_crash_ends_its_stream() {
    let (mut scene, _) = sleeping_phone(UserLimits::default());
    scene.restarts();
    scene.come_online(&[SERVICE]);
    scene.wakes_room(ROOM);
    scene.passes(20);
    assert_eq!(woken(&mut scene), [false]);
    scene.restarts();
    scene.come_online(&[SERVICE, DESK]);
    scene.passes(HOUR);
    assert!(woken(&mut scene).is_empty(), "once");
}

#[test]
fn phone_is_woken_when_its_member_dies() {
    let mut scene = Scene::clustered(&[PHONE, ROMEO, SERVICE]);
    join(&mut scene);
    scene.drops(PHONE);
    scene.moves(PHONE);
    scene.gathered(PHONE);
    scene.passes(20);
    assert_eq!(woken(&mut scene), [false]);
}

#[test]
fn phone_that_leaves_or_is_kicked_is_not_woken() {
    for is_kicked in [false, true] {
        let (mut scene, count) = sleeping_phone(UserLimits::default());
        if is_kicked {
            assert_eq!(scene.command("juliet@a.example", Command::Kick(None, "go".into())), Reply::Done);
        } else {
            resumes(&mut scene, count);
            scene.closes(PHONE);
        }
        scene.passes(HOUR);
        assert!(woken(&mut scene).is_empty(), "{is_kicked}");
    }
}

#[test]
fn presence_of_a_busy_room_takes_no_room() {
    let limits = UserLimits { unacknowledged_stanzas_max: 50, ..UserLimits::default() };
    let (mut scene, count) = sleeping_phone(limits);
    let shows = |scene: &mut Scene, number: u32| {
        scene.sends(ROMEO, &format!("<presence to='{ROOM}/romeo'><status>{number}</status></presence>"));
    };
    // The client has counted the first three, so they must keep their places.
    resumes(&mut scene, count);
    (0..3).for_each(|number| shows(&mut scene, number));
    scene.drops(PHONE);
    (3..1_000).for_each(|number| shows(&mut scene, number));
    assert!(woken(&mut scene).is_empty());
    says(&mut scene, "dinner");
    assert_eq!(woken(&mut scene), [true]);
    scene.take(PHONE);
    let got = resumes(&mut scene, count + 3);
    assert!(got.len() < 12, "{got:?}");
    assert!(
        matches!(&*got, [.., last, said] if last.contains(">999<") && said.contains(">dinner<")),
        "{got:?}"
    );
}

#[test]
fn full_queue_wakes_the_phone_and_then_ends() {
    let limits = UserLimits { unacknowledged_stanzas_max: 50, ..UserLimits::default() };
    let (mut scene, count) = sleeping_phone(limits);
    let news = format!("<message to='{PHONE}' type='headline'><body>news</body></message>");
    (0..35).for_each(|_| scene.sends(ROMEO, &news));
    assert_eq!(woken(&mut scene), [false]);
    (0..25).for_each(|_| scene.sends(ROMEO, &news));
    scene.resumes(PHONE, count);
    scene.gets(PHONE, &["not resumed…"]);
}

#[test]
fn others_do_not_wait_days_for_a_phone() {
    let (mut scene, count) = sleeping_phone(UserLimits::default());
    scene.come_online(&[DESK]);
    scene
        .sends(ROMEO, &format!("<iq type='get' id='v' to='{PHONE}'><query xmlns='jabber:iq:version'/></iq>"));
    scene.sends(ROMEO, &format!("<message to='{PHONE}' type='chat' id='m'><body>hi</body></message>"));
    scene.passes(600);
    scene.gets(ROMEO, &["<iq …type='error' id='v'>…<service-unavailable …"]);
    scene.gets(DESK, &["<message …<body>hi</body>…"]);
    let got = resumes(&mut scene, count).concat();
    assert!(got.contains("<body>hi") && !got.contains("id='v'"), "{got}");
}

/// A resumed stream would hide the gap from its client.
#[test]
fn stream_that_would_miss_messages_ends() {
    let limits = UserLimits { unacknowledged_stanzas_max: 10, ..UserLimits::default() };
    let (mut scene, count) = sleeping_phone(limits);
    scene.come_online(&[DESK]);
    for number in 0..1_020 {
        let body = format!("<body>{number}</body>");
        scene.sends(
            ROMEO,
            &format!("<message to='juliet@a.example' type='chat' id='{number}'>{body}</message>"),
        );
        scene.flushes(DESK, u64::MAX);
    }
    scene.resumes(PHONE, count);
    scene.gets(PHONE, &["not resumed…"]);
}

#[test]
fn message_that_was_held_up_wakes_the_phone() {
    let (mut scene, _) = sleeping_phone(UserLimits::default());
    scene.tells_room(
        ROOM,
        &format!("<message from='{ROMEO}' to='{ROOM}' type='groupchat'><body>lost</body></message>"),
    );
    assert_eq!(woken(&mut scene), [false; 0]);
    says(&mut scene, "shows the gap");
    scene.passes(5);
    assert_eq!(woken(&mut scene), [true]);
}
