//! Notifications to the apps of the settings.

use crate::scene::{Scene, key};
use stentor_engine::{Collection, Command, Event};
use stentor_entities::State;
use stentor_entities::protocol::Internal;
use stentor_entities::protocol::accounts::Disable;
use stentor_entities::protocol::push::{Notification, Notified, Notify, PushApp, Verdict};
use stentor_xmpp::{IqType, Stanza};

const PHONE: &str = "alice@a.example/phone";
const BOB: &str = "bob@b.example/desk";
const ROOM: &str = "coven@rooms.a.example";

fn registers(scene: &mut Scene, client: &str, fields: &[(&str, &str)]) {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'>{}</x>",
        fields.iter().map(field).collect::<String>()
    );
    let service = format!("pubsub.{}", key(client).jid().domain());
    scene.passes(1);
    scene.sends(client, &format!("<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{service}' node='n'>{form}</enable></iq>"));
}

/// Alice's phone has registered as an app of MongooseIM does, and is offline.
fn scene(has_content: bool) -> Scene {
    let mut scene = Scene::archiving();
    let app = |name: &str, service, domains: &[&str]| PushApp {
        name: name.into(),
        service,
        has_content,
        domains: domains.iter().map(|it| (*it).to_owned()).collect(),
    };
    scene.hosts_mut().push_apps = [app("android", "fcm", &[]), app("web", "webpush", &["b.example"])].into();
    scene.come_online(&[PHONE, BOB]);
    registers(&mut scene, PHONE, &[("service", "fcm"), ("device_id", "token")]);
    scene.closes(PHONE);
    scene.clear();
    scene
}

fn writes(scene: &mut Scene, text: &str) {
    scene.sends(
        BOB,
        &format!("<message to='alice@a.example' type='chat' id='{text}'><body>{text}</body></message>"),
    );
}

/// The service gives each call this answer. Returns the notifications.
fn answers(scene: &mut Scene, verdict: Verdict) -> Vec<Notification> {
    let mut all = Vec::new();
    while let Some(call) = scene.calls.pop() {
        let request = Notify::within(&call).unwrap();
        all.push(request.notification.clone());
        let notified = Notified { request, verdict, answer: "answer".into() }.to_element();
        let answer = Stanza::iq(IqType::Result, "push").with_to(call.from().unwrap()).with(&notified);
        scene.give(key(call.from().unwrap().as_str()), Event::Relay(answer));
    }
    all
}

/// Sender, text and count of the notifications, which the service accepts.
fn shown(scene: &mut Scene) -> Vec<String> {
    let line = |it: Notification| {
        let parts = [it.last_message_sender, it.last_message_body, it.message_count.map(|it| it.to_string())];
        parts.map(|part| part.unwrap_or("-".into())).join(" ")
    };
    answers(scene, Verdict::Accepted).into_iter().map(line).collect()
}

#[test]
fn settings_decide_on_content_or_waking() {
    for (has_content, expected) in
        [(true, &["bob@b.example 1 1", "bob@b.example 2 2"][..]), (false, &["- - -"])]
    {
        let mut scene = scene(has_content);
        writes(&mut scene, "1");
        writes(&mut scene, "2");
        assert_eq!(shown(&mut scene), expected);
        scene.passes(7_200);
        assert_eq!(shown(&mut scene), [""; 0]);
    }
}

#[test]
fn notification_is_repeated_after_a_crash() {
    let mut scene = scene(true);
    writes(&mut scene, "1");
    let first = Notify::within(&scene.calls.pop().unwrap()).unwrap().notification;
    scene.restarts();
    scene.command("alice@a.example", Command::Settle);
    scene.passes(21);
    let again = answers(&mut scene, Verdict::Accepted);
    assert_eq!((again.len(), first.id.as_ref().map(String::len)), (1, Some(22)));
    assert_eq!((&again[0].id, &again[0].last_message_body), (&first.id, &None));
}

#[test]
fn only_a_gone_device_is_forgotten() {
    for (verdict, stays) in
        [(Verdict::Gone, false), (Verdict::Misconfigured, true), (Verdict::Later(0), true)]
    {
        let mut scene = scene(true);
        writes(&mut scene, "1");
        for _ in 0..48 {
            answers(&mut scene, verdict);
            scene.passes(3_600);
        }
        writes(&mut scene, "2");
        assert_eq!(shown(&mut scene).len(), usize::from(stays), "{verdict:?}");
        assert_eq!(scene.records("a.example", Collection("devices")), usize::from(stays));
    }
}

#[test]
fn newer_registration_outlasts_the_answer() {
    let mut scene = scene(false);
    writes(&mut scene, "1");
    scene.connects(PHONE);
    registers(&mut scene, PHONE, &[("app", "android"), ("device_id", "token")]);
    scene.closes(PHONE);
    answers(&mut scene, Verdict::Gone);
    writes(&mut scene, "2");
    assert_eq!(shown(&mut scene).len(), 1);
}

#[test]
fn pause_that_the_service_asks_for_is_kept() {
    let mut scene = scene(true);
    writes(&mut scene, "1");
    answers(&mut scene, Verdict::Later(600_000));
    writes(&mut scene, "2");
    scene.passes(599);
    assert!(scene.calls.is_empty());
    scene.passes(2);
    assert_eq!(shown(&mut scene), ["bob@b.example 1 2", "bob@b.example 2 2"]);
}

#[test]
fn device_leaves_its_earlier_account() {
    let mut scene = scene(true);
    scene.come_online(&["bob@b.example/phone"]);
    registers(&mut scene, "bob@b.example/phone", &[("app", "android"), ("device_id", "token")]);
    writes(&mut scene, "1");
    assert_eq!(shown(&mut scene), [""; 0]);
    assert_eq!(scene.records("a.example", Collection("devices")), 1);
    scene.command("bob@b.example", Command::RemoveAccount);
    assert_eq!(scene.records("a.example", Collection("devices")), 0);
}

#[test]
fn wrong_registration_is_refused() {
    let mut scene = scene(true);
    scene.connects(PHONE);
    for (client, app, expected) in
        [(PHONE, "none", "item-not-found"), (PHONE, "web", "item-not-found"), (BOB, "web", "bad-request")]
    {
        registers(&mut scene, client, &[("app", app), ("endpoint", "https://push.example/1")]);
        scene.gets(client, &[&format!("…<{expected} …")]);
    }
}

fn subscribe(attributes: &str) -> String {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    format!(
        "<iq type='set' id='s' to='{ROOM}'><subscribe xmlns='urn:xmpp:mucsub:0' {attributes}>{event}</subscribe></iq>"
    )
}

fn says(text: &str) -> String {
    format!("<message to='{ROOM}' type='groupchat' id='{text}'><body>{text}</body></message>")
}

#[test]
fn message_of_a_subscribed_room_is_shown() {
    let mut scene = scene(true);
    scene.sends(BOB, &subscribe("nick='bob'"));
    scene.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    scene.sends(BOB, &says("1"));
    assert_eq!(shown(&mut scene), [format!("{ROOM}/bob 1 1")]);
    scene.cut_off = Some((key("alice@a.example"), Vec::new()));
    scene.sends(BOB, &says("2"));
    scene.cut_off = None;
    scene.passes(30);
    assert_eq!(shown(&mut scene), [format!("{ROOM}/bob 2 2")]);
}

#[test]
fn room_wakes_no_closed_or_disabled_subscriber() {
    const ANNA: &str = "anna@t.example/phone";
    let mut scene = scene(false);
    scene.stores_domain("t.example", State::Open);
    scene.come_online(&[ANNA]);
    registers(&mut scene, ANNA, &[("app", "android"), ("device_id", "other")]);
    scene.sends(BOB, &subscribe("nick='bob'"));
    scene.clear();
    // Nobody subscribes an account of another tenant.
    scene.sends(BOB, &subscribe("nick='anna' jid='anna@t.example'"));
    scene.gets(BOB, &["…<forbidden …"]);
    scene.sends(ANNA, &subscribe("nick='anna'"));
    scene.closes(ANNA);
    let wakes = |scene: &mut Scene, text: &str| {
        scene.passes(600);
        scene.sends(BOB, &says(text));
        shown(scene).len()
    };
    scene.stores_domain("t.example", State::Closed);
    assert_eq!(wakes(&mut scene, "1"), 0);
    scene.stores_domain("t.example", State::Open);
    assert_eq!(wakes(&mut scene, "2"), 1);
    scene.command("anna@t.example", Command::Request(Disable { reason: None }.to_iq()));
    assert_eq!(wakes(&mut scene, "3"), 0);
}

/// ChatSecure names the same `endpoint` on each device.
#[test]
fn devices_of_another_service_differ_by_node() {
    let mut scene = scene(false);
    for name in ["one", "two"] {
        let client = format!("alice@a.example/{name}");
        scene.connects(&client);
        let enable = format!(
            "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{BOB}' node='{name}'>\
             <x xmlns='jabber:x:data' type='submit'><field var='endpoint'><value>https://push.example/</value></field></x>\
             </enable></iq>"
        );
        scene.sends(&client, &enable);
        scene.closes(&client);
    }
    writes(&mut scene, "1");
    assert_eq!(scene.take(BOB).iter().filter(|it| it.contains("urn:xmpp:push:0")).count(), 2);
}
