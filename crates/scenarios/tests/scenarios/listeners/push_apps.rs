//! Push notifications to the apps that are configured in the settings.

use std::collections::BTreeMap;
use stentor_engine::{Collection, EntityCommand, EntityEvent};
use stentor_entity_core::DomainState;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::DisableAccount;
use stentor_entity_core::protocol::archive::{DeleteArchived, DeletionTarget};
use stentor_entity_core::protocol::push::{
    PushApp, PushDeviceCheck, PushNotification, PushRequest, PushResponse, PushVerdict,
};
use stentor_scenarios::{Scenario, key};
use stentor_xmpp::{IqType, Stanza};

pub(super) const PHONE: &str = "alice@a.example/phone";
pub(super) const BOB: &str = "bob@b.example/desk";
pub(super) const ROOM: &str = "coven@rooms.a.example";

pub(super) fn registers(scenario: &mut Scenario, client: &str, fields: &[(&str, &str)]) {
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
pub(super) fn new_scenario(has_content: bool) -> Scenario {
    let mut scenario = Scenario::archiving();
    let app = |name: &str, service, domains: &[&str]| PushApp {
        name: name.into(),
        service,
        has_content,
        domains: domains.iter().map(|domain| (*domain).to_owned()).collect(),
    };
    scenario.hosts_mut().push_apps =
        [app("android", "fcm", &[]), app("ios", "apns", &[]), app("web", "webpush", &["b.example"])].into();
    let needs_keys: PushDeviceCheck = |device| device.get("p256dh").map(drop).ok_or("It needs keys.");
    scenario.hosts_mut().push_device_checks = BTreeMap::from([("web".to_owned(), needs_keys)]).into();
    scenario.come_online(&[PHONE, BOB]);
    registers(&mut scenario, PHONE, &[("service", "fcm"), ("device_id", "token")]);
    scenario.closes(PHONE);
    scenario.clear();
    scenario
}

pub(super) fn writes(scenario: &mut Scenario, text: &str) {
    scenario.sends(
        BOB,
        &format!("<message to='alice@a.example' type='chat' id='{text}'><body>{text}</body></message>"),
    );
}

/// Responds to one call to the push service. Returns its notification.
pub(super) fn respond(scenario: &mut Scenario, call: &Stanza, verdict: PushVerdict) -> PushNotification {
    let request = PushRequest::from_stanza(call).unwrap();
    let notification = request.notification.clone();
    let push_response = PushResponse { request, verdict, answer: "answer".into() }.to_element();
    let response = Stanza::iq(IqType::Result, "push").with_to(call.from().unwrap()).with(&push_response);
    scenario.dispatch(key(call.from().unwrap().as_str()), EntityEvent::Relay(response));
    notification
}

/// Responds to each pending call to the push service with this verdict. Returns the notifications.
pub(super) fn responds_to_calls(scenario: &mut Scenario, verdict: PushVerdict) -> Vec<PushNotification> {
    let mut all = Vec::new();
    while let Some(call) = scenario.calls.pop() {
        all.push(respond(scenario, &call, verdict));
    }
    all
}

/// Sender, text and count of the notifications, which the service accepts.
pub(super) fn shown(scenario: &mut Scenario) -> Vec<String> {
    let line = |notification: PushNotification| {
        let count = notification.message_count.map(|count| count.to_string());
        let parts = [notification.last_message_sender, notification.last_message_body, count];
        parts.map(|part| part.unwrap_or("-".into())).join(" ")
    };
    responds_to_calls(scenario, PushVerdict::Accepted).into_iter().map(line).collect()
}

#[test]
fn settings_decide_whether_push_has_content() {
    for (has_content, expected) in
        [(true, &["bob@b.example 1 1", "bob@b.example 2 2"][..]), (false, &["- - -"])]
    {
        let mut scenario = new_scenario(has_content);
        writes(&mut scenario, "1");
        writes(&mut scenario, "2");
        assert_eq!(shown(&mut scenario), expected);
        scenario.advance_time(7_200);
        assert_eq!(shown(&mut scenario), [""; 0]);
    }
}

#[test]
fn notification_is_retried_after_a_crash() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    let first = PushRequest::from_stanza(&scenario.calls.pop().unwrap()).unwrap().notification;
    scenario.restarts();
    scenario.command("alice@a.example", EntityCommand::Flush);
    scenario.advance_time(21);
    let again = responds_to_calls(&mut scenario, PushVerdict::Accepted);
    assert_eq!((again.len(), first.id.as_ref().map(String::len)), (1, Some(22)));
    assert_eq!((&again[0].id, &again[0].last_message_body), (&first.id, &None));
}

#[test]
fn only_a_gone_device_is_forgotten() {
    for (verdict, stays) in
        [(PushVerdict::Gone, false), (PushVerdict::Misconfigured, true), (PushVerdict::Later(0), true)]
    {
        let mut scenario = new_scenario(true);
        writes(&mut scenario, "1");
        for _ in 0..48 {
            responds_to_calls(&mut scenario, verdict);
            scenario.advance_time(3_600);
        }
        writes(&mut scenario, "2");
        assert_eq!(shown(&mut scenario).len(), usize::from(stays), "{verdict:?}");
        assert_eq!(scenario.records("a.example", Collection("devices")), usize::from(stays));
    }
}

#[test]
fn newer_registration_survives_gone_response() {
    let mut scenario = new_scenario(false);
    writes(&mut scenario, "1");
    scenario.connects(PHONE);
    registers(&mut scenario, PHONE, &[("app", "android"), ("device_id", "token")]);
    scenario.closes(PHONE);
    responds_to_calls(&mut scenario, PushVerdict::Gone);
    writes(&mut scenario, "2");
    assert_eq!(shown(&mut scenario).len(), 1);
}

#[test]
fn retry_delay_from_service_is_honored() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    responds_to_calls(&mut scenario, PushVerdict::Later(600_000));
    writes(&mut scenario, "2");
    scenario.advance_time(599);
    assert!(scenario.calls.is_empty());
    // The jitter adds up to a half.
    let mut accepted = Vec::new();
    for _ in 0..31 {
        scenario.advance_time(10);
        accepted.extend(shown(&mut scenario));
    }
    assert_eq!(accepted, ["bob@b.example 1 2", "bob@b.example 2 2"]);
}

fn deletes(scenario: &mut Scenario, target: DeletionTarget) {
    scenario.command("alice@a.example", EntityCommand::Request(DeleteArchived { target }.to_iq()));
}

/// The texts of the notifications that the service gets and accepts within a quarter of an hour.
fn retried_texts(scenario: &mut Scenario) -> Vec<Option<String>> {
    let mut texts = Vec::new();
    for _ in 0..95 {
        scenario.advance_time(10);
        let accepted = responds_to_calls(scenario, PushVerdict::Accepted);
        texts.extend(accepted.into_iter().map(|notification| notification.last_message_body));
    }
    texts
}

#[test]
fn retry_has_no_text_of_a_deleted_message() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    let postponed = responds_to_calls(&mut scenario, PushVerdict::Later(600_000)).remove(0);
    writes(&mut scenario, "2");
    deletes(&mut scenario, DeletionTarget::Message(postponed.id.unwrap()));
    assert_eq!(retried_texts(&mut scenario), [None, Some("2".to_owned())]);
}

#[test]
fn waiting_notification_has_no_text_of_a_retracted_message() {
    for is_connected in [false, true] {
        let mut scenario = new_scenario(true);
        if is_connected {
            scenario.come_online(&[PHONE]);
            scenario.enables_sm(PHONE, true);
        }
        writes(&mut scenario, "1");
        responds_to_calls(&mut scenario, PushVerdict::Later(0));
        let retract = "<retract xmlns='urn:xmpp:message-retract:1' id='1'/><body>gone</body>";
        scenario.sends(BOB, &format!("<message to='alice@a.example' type='chat'>{retract}</message>"));
        let texts = retried_texts(&mut scenario);
        assert!(!texts.is_empty() && texts.iter().all(Option::is_none), "{is_connected}: {texts:?}");
    }
}

#[test]
fn only_the_authors_retraction_removes_the_text_of_an_occupants_message() {
    const CAROL: &str = "carol@b.example/desk";
    let private = |id: &str, content: &str| {
        let marker = "<x xmlns='http://jabber.org/protocol/muc#user'/>";
        format!("<message to='{ROOM}/ann' type='chat' id='{id}'>{content}{marker}</message>")
    };
    for (retracting, has_text) in [(CAROL, true), (BOB, false)] {
        let mut scenario = new_scenario(true);
        scenario.come_online(&[PHONE, CAROL]);
        scenario.sends(BOB, &subscribe("nick='bob'"));
        for (client, nick) in [(BOB, "bob"), (CAROL, "carol"), (PHONE, "ann")] {
            let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
            scenario.sends(client, &format!("<presence to='{ROOM}/{nick}'>{join}</presence>"));
        }
        scenario.enables_sm(PHONE, true);
        scenario.sends(BOB, &private("1", "<body>hi</body>"));
        scenario.sends(retracting, &private("2", "<retract xmlns='urn:xmpp:message-retract:1' id='1'/>"));
        let texts = retried_texts(&mut scenario);
        assert!(!texts.is_empty(), "{retracting}");
        assert_eq!(texts.contains(&Some("hi".to_owned())), has_text, "{retracting}: {texts:?}");
    }
}

#[test]
fn retry_has_no_content_after_it_was_disabled() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    responds_to_calls(&mut scenario, PushVerdict::Later(0));
    let app = PushApp { name: "android".into(), service: "fcm", has_content: false, domains: Vec::new() };
    scenario.hosts_mut().push_apps = [app].into();
    scenario.reconfigures();
    assert_eq!(retried_texts(&mut scenario), [None]);
}

#[test]
fn retry_has_no_text_of_purged_spam() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    responds_to_calls(&mut scenario, PushVerdict::Later(0));
    let sender = "bob@b.example".to_owned();
    let purge = PurgeCommand { sender, since: 0, before: None, retractions: 0, is_dry: false };
    scenario.admin_command::<PurgeResult>("alice@a.example", AdminCommand::Purge(purge));
    assert_eq!(retried_texts(&mut scenario), [None]);
}

#[test]
fn deleted_message_wakes_no_client_that_has_not_acknowledged_it() {
    for is_deleted in [false, true] {
        let mut scenario = new_scenario(true);
        scenario.come_online(&[PHONE]);
        scenario.enables_sm(PHONE, true);
        writes(&mut scenario, "1");
        if is_deleted {
            deletes(&mut scenario, DeletionTarget::Chat("bob@b.example".to_owned()));
        }
        scenario.advance_time(11);
        assert_eq!(shown(&mut scenario).len(), usize::from(!is_deleted), "{is_deleted}");
    }
}

#[test]
fn device_is_unregistered_from_previous_account() {
    let mut scenario = new_scenario(true);
    scenario.come_online(&["bob@b.example/phone"]);
    registers(&mut scenario, "bob@b.example/phone", &[("app", "android"), ("device_id", "token")]);
    writes(&mut scenario, "1");
    assert_eq!(shown(&mut scenario), [""; 0]);
    assert_eq!(scenario.records("a.example", Collection("devices")), 1);
    scenario.command("bob@b.example", EntityCommand::RemoveAccount);
    assert_eq!(scenario.records("a.example", Collection("devices")), 0);
}

#[test]
fn wrong_registration_is_refused() {
    let mut scenario = new_scenario(true);
    scenario.connects(PHONE);
    for (client, app, expected) in
        [(PHONE, "none", "item-not-found"), (PHONE, "web", "item-not-found"), (BOB, "web", "bad-request")]
    {
        registers(&mut scenario, client, &[("app", app), ("endpoint", "https://push.example/1")]);
        scenario.assert_received(client, &[&format!("…<{expected} …")]);
    }
    registers(&mut scenario, PHONE, &[("service", "fcm"), ("token", "misspelled")]);
    scenario.assert_received(PHONE, &["…<bad-request …device_id…"]);
}

pub(super) fn subscribe(attributes: &str) -> String {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    format!(
        "<iq type='set' id='s' to='{ROOM}'><subscribe xmlns='urn:xmpp:mucsub:0' {attributes}>{event}</subscribe></iq>"
    )
}

pub(super) fn says(text: &str) -> String {
    format!("<message to='{ROOM}' type='groupchat' id='{text}'><body>{text}</body></message>")
}

#[test]
fn message_of_a_subscribed_room_is_shown() {
    let mut scenario = new_scenario(true);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    scenario.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    assert_eq!(shown(&mut scenario), [format!("{ROOM} You now get the messages of the room {ROOM}. 0")]);
    scenario.sends(BOB, &says("1"));
    assert_eq!(shown(&mut scenario), [format!("{ROOM}/bob 1 1")]);
    scenario.cut_off = Some((key("alice@a.example"), Vec::new()));
    scenario.sends(BOB, &says("2"));
    scenario.cut_off = None;
    scenario.advance_time(30);
    assert_eq!(shown(&mut scenario), [format!("{ROOM}/bob 2 2")]);
}

#[test]
fn retry_has_no_text_of_a_room() {
    let mut scenario = new_scenario(true);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    scenario.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    responds_to_calls(&mut scenario, PushVerdict::Accepted);
    scenario.sends(BOB, &says("1"));
    responds_to_calls(&mut scenario, PushVerdict::Later(0));
    scenario.sends(BOB, &says("2"));
    writes(&mut scenario, "3");
    assert_eq!(retried_texts(&mut scenario), [None, None, Some("3".to_owned())]);
}

#[test]
fn mentioned_subscriber_gets_one_notification() {
    let mut scenario = new_scenario(true);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    let item = "<item jid='alice@a.example' affiliation='member'/>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
    scenario.sends(BOB, &format!("<iq type='set' id='a' to='{ROOM}'>{query}</iq>"));
    let senders_of_mention = |scenario: &mut Scenario| {
        responds_to_calls(scenario, PushVerdict::Accepted);
        let mention = "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:alice@a.example'/>";
        scenario.sends(
            BOB,
            &format!("<message to='{ROOM}' type='groupchat'><body>look</body>{mention}</message>"),
        );
        let accepted = responds_to_calls(scenario, PushVerdict::Accepted).into_iter();
        accepted.filter_map(|notification| notification.last_message_sender).collect::<Vec<_>>()
    };
    assert_eq!(senders_of_mention(&mut scenario), [format!("{ROOM}/bob")]);
    scenario.sends(BOB, &subscribe("nick='ann' jid='alice@a.example'"));
    assert_eq!(senders_of_mention(&mut scenario), [format!("{ROOM}/bob")]);
}

#[test]
fn mention_shows_its_text_but_not_in_a_retry() {
    let mut scenario = new_scenario(true);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    let item = "<item jid='alice@a.example' affiliation='member'/>";
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#admin'>{item}</query>");
    scenario.sends(BOB, &format!("<iq type='set' id='a' to='{ROOM}'>{query}</iq>"));
    responds_to_calls(&mut scenario, PushVerdict::Accepted);
    let mention = "<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:alice@a.example'/>";
    scenario
        .sends(BOB, &format!("<message to='{ROOM}' type='groupchat'><body>look</body>{mention}</message>"));
    let postponed = responds_to_calls(&mut scenario, PushVerdict::Later(0)).remove(0);
    assert_eq!(postponed.last_message_body.as_deref(), Some("look"));
    assert_eq!(postponed.title.as_deref(), Some("bob @ coven"));
    assert_eq!(retried_texts(&mut scenario), [None]);
}

#[test]
fn room_wakes_no_closed_or_disabled_subscriber() {
    const ANNA: &str = "anna@t.example/phone";
    let mut scenario = new_scenario(false);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.come_online(&[ANNA]);
    registers(&mut scenario, ANNA, &[("app", "android"), ("device_id", "other")]);
    scenario.sends(BOB, &subscribe("nick='bob'"));
    scenario.clear();
    // A user cannot subscribe an account of another tenant.
    scenario.sends(BOB, &subscribe("nick='anna' jid='anna@t.example'"));
    scenario.assert_received(BOB, &["…<forbidden …"]);
    scenario.sends(ANNA, &subscribe("nick='anna'"));
    scenario.closes(ANNA);
    let wakes = |scenario: &mut Scenario, text: &str| {
        scenario.advance_time(600);
        scenario.sends(BOB, &says(text));
        shown(scenario).len()
    };
    scenario.stores_domain("t.example", DomainState::Closed);
    assert_eq!(wakes(&mut scenario, "1"), 0);
    scenario.stores_domain("t.example", DomainState::Open);
    assert_eq!(wakes(&mut scenario, "2"), 1);
    scenario.command(
        "anna@t.example",
        EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()),
    );
    assert_eq!(wakes(&mut scenario, "3"), 0);
}

#[test]
fn closed_domain_retries_no_notification() {
    const ANNA: &str = "anna@t.example/phone";
    let mut scenario = new_scenario(true);
    scenario.stores_domain("t.example", DomainState::Open);
    scenario.come_online(&[ANNA]);
    registers(&mut scenario, ANNA, &[("app", "android"), ("device_id", "other")]);
    scenario.closes(ANNA);
    scenario.sends(BOB, "<message to='anna@t.example' type='chat'><body>hi</body></message>");
    // The service does not respond.
    assert_eq!(std::mem::take(&mut scenario.calls).len(), 1);
    scenario.stores_domain("t.example", DomainState::Closed);
    scenario.advance_time(600);
    assert_eq!(scenario.calls.len(), 0);
}

/// ChatSecure names the same `endpoint` on each device.
#[test]
fn devices_of_another_service_differ_by_node() {
    let mut scenario = new_scenario(false);
    for name in ["one", "two"] {
        let client = format!("alice@a.example/{name}");
        scenario.connects(&client);
        let enable = format!(
            "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{BOB}' node='{name}'>\
             <x xmlns='jabber:x:data' type='submit'><field var='endpoint'><value>https://push.example/</value></field></x>\
             </enable></iq>"
        );
        scenario.sends(&client, &enable);
        scenario.closes(&client);
    }
    writes(&mut scenario, "1");
    assert_eq!(scenario.take(BOB).iter().filter(|stanza| stanza.contains("urn:xmpp:push:0")).count(), 2);
}
