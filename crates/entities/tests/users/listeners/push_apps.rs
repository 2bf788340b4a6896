//! Notifications to the apps of the settings.

use crate::scene::{Scenario, key};
use stentor_engine::{Collection, EntityCommand, EntityEvent};
use stentor_entities::DomainState;
use stentor_entities::protocol::InternalElement;
use stentor_entities::protocol::accounts::DisableAccount;
use stentor_entities::protocol::push::{PushApp, PushNotification, PushRequest, PushResponse, PushVerdict};
use stentor_xmpp::{IqType, Stanza};

const PHONE: &str = "alice@a.example/phone";
const BOB: &str = "bob@b.example/desk";
const ROOM: &str = "coven@rooms.a.example";

fn registers(scenario: &mut Scenario, client: &str, fields: &[(&str, &str)]) {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'>{}</x>",
        fields.iter().map(field).collect::<String>()
    );
    let service = format!("pubsub.{}", key(client).jid().domain());
    scenario.advance_time(1);
    scenario.sends(client, &format!("<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{service}' node='n'>{form}</enable></iq>"));
}

/// Alice's phone has registered as an app of MongooseIM does, and is offline.
fn scenario(has_content: bool) -> Scenario {
    let mut scenario = Scenario::archiving();
    let app = |name: &str, service, domains: &[&str]| PushApp {
        name: name.into(),
        service,
        has_content,
        domains: domains.iter().map(|it| (*it).to_owned()).collect(),
    };
    scenario.hosts_mut().push_apps =
        [app("android", "fcm", &[]), app("web", "webpush", &["b.example"])].into();
    scenario.come_online(&[PHONE, BOB]);
    registers(&mut scenario, PHONE, &[("service", "fcm"), ("device_id", "token")]);
    scenario.closes(PHONE);
    scenario.clear();
    scenario
}

fn writes(scenario: &mut Scenario, text: &str) {
    scenario.sends(
        BOB,
        &format!("<message to='alice@a.example' type='chat' id='{text}'><body>{text}</body></message>"),
    );
}

/// The service gives each call this answer. Returns the notifications.
fn answers(scenario: &mut Scenario, verdict: PushVerdict) -> Vec<PushNotification> {
    let mut all = Vec::new();
    while let Some(call) = scenario.calls.pop() {
        let request = PushRequest::from_stanza(&call).unwrap();
        all.push(request.notification.clone());
        let push_response = PushResponse { request, verdict, answer: "answer".into() }.to_element();
        let answer = Stanza::iq(IqType::Result, "push").with_to(call.from().unwrap()).with(&push_response);
        scenario.dispatch(key(call.from().unwrap().as_str()), EntityEvent::Relay(answer));
    }
    all
}

/// Sender, text and count of the notifications, which the service accepts.
fn shown(scenario: &mut Scenario) -> Vec<String> {
    let line = |it: PushNotification| {
        let parts = [it.last_message_sender, it.last_message_body, it.message_count.map(|it| it.to_string())];
        parts.map(|part| part.unwrap_or("-".into())).join(" ")
    };
    answers(scenario, PushVerdict::Accepted).into_iter().map(line).collect()
}

#[test]
fn settings_decide_on_content_or_waking() {
    for (has_content, expected) in
        [(true, &["bob@b.example 1 1", "bob@b.example 2 2"][..]), (false, &["- - -"])]
    {
        let mut scene = scenario(has_content);
        writes(&mut scene, "1");
        writes(&mut scene, "2");
        assert_eq!(shown(&mut scene), expected);
        scene.advance_time(7_200);
        assert_eq!(shown(&mut scene), [""; 0]);
    }
}

#[test]
fn notification_is_repeated_after_a_crash() {
    let mut scene = scenario(true);
    writes(&mut scene, "1");
    let first = PushRequest::from_stanza(&scene.calls.pop().unwrap()).unwrap().notification;
    scene.restarts();
    scene.command("alice@a.example", EntityCommand::Flush);
    scene.advance_time(21);
    let again = answers(&mut scene, PushVerdict::Accepted);
    assert_eq!((again.len(), first.id.as_ref().map(String::len)), (1, Some(22)));
    assert_eq!((&again[0].id, &again[0].last_message_body), (&first.id, &None));
}

#[test]
fn only_a_gone_device_is_forgotten() {
    for (verdict, stays) in
        [(PushVerdict::Gone, false), (PushVerdict::Misconfigured, true), (PushVerdict::Later(0), true)]
    {
        let mut scene = scenario(true);
        writes(&mut scene, "1");
        for _ in 0..48 {
            answers(&mut scene, verdict);
            scene.advance_time(3_600);
        }
        writes(&mut scene, "2");
        assert_eq!(shown(&mut scene).len(), usize::from(stays), "{verdict:?}");
        assert_eq!(scene.records("a.example", Collection("devices")), usize::from(stays));
    }
}

#[test]
fn newer_registration_outlasts_the_answer() {
    let mut scene = scenario(false);
    writes(&mut scene, "1");
    scene.connects(PHONE);
    registers(&mut scene, PHONE, &[("app", "android"), ("device_id", "token")]);
    scene.closes(PHONE);
    answers(&mut scene, PushVerdict::Gone);
    writes(&mut scene, "2");
    assert_eq!(shown(&mut scene).len(), 1);
}

#[test]
fn pause_that_the_service_asks_for_is_kept() {
    let mut scene = scenario(true);
    writes(&mut scene, "1");
    answers(&mut scene, PushVerdict::Later(600_000));
    writes(&mut scene, "2");
    scene.advance_time(599);
    assert!(scene.calls.is_empty());
    scene.advance_time(2);
    assert_eq!(shown(&mut scene), ["bob@b.example 1 2", "bob@b.example 2 2"]);
}

#[test]
fn device_leaves_its_earlier_account() {
    let mut scene = scenario(true);
    scene.come_online(&["bob@b.example/phone"]);
    registers(&mut scene, "bob@b.example/phone", &[("app", "android"), ("device_id", "token")]);
    writes(&mut scene, "1");
    assert_eq!(shown(&mut scene), [""; 0]);
    assert_eq!(scene.records("a.example", Collection("devices")), 1);
    scene.command("bob@b.example", EntityCommand::RemoveAccount);
    assert_eq!(scene.records("a.example", Collection("devices")), 0);
}

#[test]
fn wrong_registration_is_refused() {
    let mut scene = scenario(true);
    scene.connects(PHONE);
    for (client, app, expected) in
        [(PHONE, "none", "item-not-found"), (PHONE, "web", "item-not-found"), (BOB, "web", "bad-request")]
    {
        registers(&mut scene, client, &[("app", app), ("endpoint", "https://push.example/1")]);
        scene.assert_received(client, &[&format!("…<{expected} …")]);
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
    let mut scene = scenario(true);
    scene.sends(BOB, &subscribe("nick='bob'"));
    scene.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    scene.sends(BOB, &says("1"));
    assert_eq!(shown(&mut scene), [format!("{ROOM}/bob 1 1")]);
    scene.cut_off = Some((key("alice@a.example"), Vec::new()));
    scene.sends(BOB, &says("2"));
    scene.cut_off = None;
    scene.advance_time(30);
    assert_eq!(shown(&mut scene), [format!("{ROOM}/bob 2 2")]);
}

#[test]
fn room_wakes_no_closed_or_disabled_subscriber() {
    const ANNA: &str = "anna@t.example/phone";
    let mut scene = scenario(false);
    scene.stores_domain("t.example", DomainState::Open);
    scene.come_online(&[ANNA]);
    registers(&mut scene, ANNA, &[("app", "android"), ("device_id", "other")]);
    scene.sends(BOB, &subscribe("nick='bob'"));
    scene.clear();
    // Nobody subscribes an account of another tenant.
    scene.sends(BOB, &subscribe("nick='anna' jid='anna@t.example'"));
    scene.assert_received(BOB, &["…<forbidden …"]);
    scene.sends(ANNA, &subscribe("nick='anna'"));
    scene.closes(ANNA);
    let wakes = |scene: &mut Scenario, text: &str| {
        scene.advance_time(600);
        scene.sends(BOB, &says(text));
        shown(scene).len()
    };
    scene.stores_domain("t.example", DomainState::Closed);
    assert_eq!(wakes(&mut scene, "1"), 0);
    scene.stores_domain("t.example", DomainState::Open);
    assert_eq!(wakes(&mut scene, "2"), 1);
    scene.command("anna@t.example", EntityCommand::Request(DisableAccount { reason: None }.to_iq()));
    assert_eq!(wakes(&mut scene, "3"), 0);
}

/// ChatSecure names the same `endpoint` on each device.
#[test]
fn devices_of_another_service_differ_by_node() {
    let mut scene = scenario(false);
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
