//! XEP-0357: the events that wake a sleeping client, their number, and the content of the notification.

use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_scenarios::Scenario;
use stentor_xmpp::{IqType, Stanza};

pub(crate) const PHONE: &str = "juliet@a.example/phone";
pub(crate) const DESKTOP: &str = "juliet@a.example/desk";
pub(crate) const ROMEO: &str = "romeo@b.example/orchard";
/// The push service of an app.
pub(crate) const SERVICE: &str = "push@b.example/app";

pub(crate) const ENABLE: &str = "<iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='push@b.example/app' node='n1'>\
    <x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'>\
    <value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
    <field var='secret'><value>s3cret</value></field></x></enable></iq>";

/// A phone with a push registration, and a desktop client. Both are connected.
pub(crate) fn new_scenario() -> Scenario {
    let mut scenario = Scenario::online(&[PHONE, DESKTOP, ROMEO, SERVICE]);
    scenario.befriends("juliet@a.example", "romeo@b.example");
    scenario.enables_sm(PHONE, true);
    scenario.sends(PHONE, ENABLE);
    assert!(scenario.take(PHONE).concat().contains("type='result' id='e'"));
    scenario.clear();
    scenario
}

pub(super) fn says(scenario: &mut Scenario, id: &str, payload: &str) {
    scenario
        .sends(ROMEO, &format!("<message to='juliet@a.example' type='chat' id='{id}'>{payload}</message>"));
}

/// Returns the notifications that the push service received. It replies to each of them with `response`.
pub(crate) fn pushes(scenario: &mut Scenario, response: &str) -> Vec<String> {
    let got: Vec<String> =
        scenario.take(SERVICE).into_iter().filter(|stanza| stanza.contains("urn:xmpp:push:0")).collect();
    for _ in &got {
        scenario.sends(SERVICE, &format!("<iq to='juliet@a.example' id='push-0' {response}</iq>"));
    }
    got
}

pub(crate) const DONE: &str = "type='result'>";

fn refusal(kind: &str, condition: &str) -> String {
    format!(
        "type='error'><error type='{kind}'><{condition} xmlns='urn:ietf:params:xml:ns:xmpp-stanzas'/></error>"
    )
}

/// The report that an operator gets about the push registrations.
fn report(scenario: &mut Scenario) -> String {
    let mut request = Stanza::iq(IqType::Get, "1");
    request.push(&stentor_xml::ElementBuilder::new("clients", "urn:xmpp:push:0").build());
    match scenario.command("juliet@a.example", EntityCommand::Request(request)) {
        CommandReply::Response(response) => String::from_utf8(response.to_bytes().to_vec()).unwrap(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn user_is_notified_of_evicted_registration() {
    let mut scenario = new_scenario();
    for number in 2..=21 {
        scenario.sends(DESKTOP, &ENABLE.replace("push@", &format!("push{number}@")));
        let got = scenario.take(DESKTOP).concat();
        assert_eq!(got.contains("of the client phone, was removed"), number == 21, "{got}");
    }
}

#[test]
fn thousand_stanzas_wake_a_sleeping_client_once() {
    let mut scenario = new_scenario();
    scenario.loses_connection(PHONE);
    let mixed = [
        "<composing xmlns='http://jabber.org/protocol/chatstates'/>",
        "<body>Wherefore art thou?</body>",
        "<received xmlns='urn:xmpp:receipts' id='1'/>",
        "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>",
        "<encrypted xmlns='eu.siacs.conversations.axolotl'><header/></encrypted>",
    ];
    for number in 0..1_000 {
        match number % 6 {
            5 => scenario.sends(ROMEO, "<presence><show>away</show></presence>"),
            kind => says(&mut scenario, &number.to_string(), mixed[kind]),
        }
    }
    let got = pushes(&mut scenario, DONE);
    assert_eq!(got.len(), 1, "{got:?}");
    // 7, 10: the notification has neither the sender nor the text. It has the data that the service asked for.
    let notification = &got[0];
    assert!(notification.contains("<publish node='n1'>") && notification.contains("<value>s3cret</value>"));
    assert!(!notification.contains("romeo") && !notification.contains("Wherefore"), "{notification}");
    // A call is announced at once, every time.
    says(&mut scenario, "call", "<propose xmlns='urn:xmpp:jingle-message:0' id='a'/>");
    assert_matches!(&*pushes(&mut scenario, DONE), [call] if call.contains("Incoming call"));
    // The client returns and goes to sleep again.
    scenario.resumes(PHONE, 0);
    scenario.loses_connection(PHONE);
    says(&mut scenario, "later", "<body>Good night!</body>");
    says(&mut scenario, "later still", "<body>Good night!</body>");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
}

#[test]
fn client_that_only_seems_connected_is_woken() {
    let mut scenario = new_scenario();
    let sent = |scenario: &mut Scenario| scenario.take(PHONE).len() as u32;
    says(&mut scenario, "1", "<body>hi</body>");
    // The first stanza was the response to its registration.
    let count = 1 + sent(&mut scenario);
    scenario.acks(PHONE, count);
    scenario.advance_time(60);
    assert!(pushes(&mut scenario, DONE).is_empty(), "it is awake");
    says(&mut scenario, "2", "<body>hello?</body>");
    assert!(pushes(&mut scenario, DONE).is_empty(), "it has some seconds");
    scenario.advance_time(60);
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
    // A call does not wait for that time to pass.
    says(&mut scenario, "3", "<propose xmlns='urn:xmpp:jingle-message:0' id='a'/>");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
    let count = count + sent(&mut scenario);
    scenario.acks(PHONE, count);
    scenario.loses_connection(PHONE);
    says(&mut scenario, "4", "<body>Are you there?</body>");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1, "it was back");
}

#[test]
fn registration_survives_failures_and_restarts() {
    let mut scenario = new_scenario();
    scenario.loses_connection(PHONE);
    for number in 0..20 {
        says(&mut scenario, &format!("w{number}"), "<body>hi</body>");
        assert_eq!(pushes(&mut scenario, &refusal("wait", "resource-constraint")).len(), 1, "{number}");
    }
    assert!(report(&mut scenario).contains("error='resource-constraint'"));
    scenario.restarts();
    // The push service cannot be reached. This does not count as a refusal.
    for number in 0..5 {
        says_again(&mut scenario, &format!("n{number}"));
    }
    assert!(!report(&mut scenario).contains("off='true'"));
    scenario.connects(SERVICE);
    for number in 0..3 {
        says_again(&mut scenario, &format!("r{number}"));
        assert_eq!(pushes(&mut scenario, &refusal("cancel", "item-not-found")).len(), 1, "{number}");
    }
    says_again(&mut scenario, "r3");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1, "the fault was short");
}

#[test]
fn only_hours_of_refusals_turn_push_off() {
    let mut scenario = new_scenario();
    scenario.closes(PHONE);
    let refused = refusal("cancel", "item-not-found");
    for hour in 0..7 {
        assert!(!report(&mut scenario).contains("off='true'"), "{hour}");
        says(&mut scenario, &format!("h{hour}"), "<body>hi</body>");
        assert_eq!(pushes(&mut scenario, &refused).len(), 1, "{hour}");
        scenario.advance_time(3_600);
        scenario.take(SERVICE);
    }
    assert!(report(&mut scenario).contains("off='true'"));
    says(&mut scenario, "off", "<body>hi</body>");
    assert!(pushes(&mut scenario, DONE).is_empty());
    // 7.1: a retry after a day.
    scenario.advance_time(24 * 3_600);
    says(&mut scenario, "again", "<body>hi</body>");
    assert_eq!(pushes(&mut scenario, DONE).len(), 1);
    assert!(!report(&mut scenario).contains("off='true'"));
}

#[test]
fn notification_is_retried_until_the_service_accepts() {
    let mut scenario = new_scenario();
    scenario.closes(PHONE);
    says(&mut scenario, "call", "<propose xmlns='urn:xmpp:jingle-message:0' id='a'/>");
    assert_eq!(pushes(&mut scenario, &refusal("wait", "recipient-unavailable")).len(), 1);
    scenario.advance_time(30);
    assert_matches!(&*scenario.take(SERVICE), [late] if late.contains("New message"), "it does not ring");
    scenario.advance_time(120);
    assert_eq!(scenario.take(SERVICE).len(), 1, "there was no answer");
    scenario.restarts();
    scenario.connects(SERVICE);
    report(&mut scenario);
    scenario.advance_time(20);
    assert_eq!(pushes(&mut scenario, DONE).len(), 1, "the next process goes on");
    scenario.advance_time(24 * 3_600);
    assert!(pushes(&mut scenario, DONE).is_empty());
}

#[test]
fn retries_to_unresponsive_service_are_limited() {
    let mut scenario = new_scenario();
    scenario.closes(PHONE);
    says(&mut scenario, "1", "<body>hi</body>");
    scenario.advance_time(24 * 3_600);
    assert_eq!(scenario.take(SERVICE).len(), 8);
    assert_eq!(
        scenario.limits_reached,
        [format!(
            "The push service {SERVICE} has not accepted a notification after 8 attempts. Check that the service \
             is reachable."
        )]
    );
}

#[test]
fn new_message_wakes_again_after_some_minutes() {
    let mut scenario = new_scenario();
    scenario.closes(PHONE);
    for (number, expected) in [1, 0, 1].into_iter().enumerate() {
        says(&mut scenario, &number.to_string(), "<body>hi</body>");
        assert_eq!(pushes(&mut scenario, DONE).len(), expected, "{number}");
        scenario.advance_time(200);
    }
}

fn says_again(scenario: &mut Scenario, id: &str) {
    scenario.connects(ROMEO);
    says(scenario, id, "<body>hi</body>");
}

#[test]
fn blocked_people_and_muted_chats_wake_nobody() {
    let mut scenario = new_scenario();
    scenario.sends(
        DESKTOP,
        "<iq type='set' id='m'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
         <item id='romeo@b.example'><conference xmlns='urn:xmpp:bookmarks:1'><extensions>\
         <notify xmlns='urn:xmpp:notification-settings:1'><always identity-category='client' identity-type='pc'/>\
         <never/></notify></extensions></conference></item></publish></pubsub></iq>",
    );
    assert!(scenario.take(DESKTOP).concat().contains("type='result' id='m'"));
    scenario.loses_connection(PHONE);
    says(&mut scenario, "1", "<body>hi</body>");
    assert!(pushes(&mut scenario, DONE).is_empty(), "it is muted");
    scenario.sends(
        DESKTOP,
        "<iq type='set' id='b'><block xmlns='urn:xmpp:blocking'><item jid='push@b.example'/></block></iq>",
    );
    scenario.sends(SERVICE, "<message to='juliet@a.example' type='chat' id='2'><body>hi</body></message>");
    assert!(pushes(&mut scenario, DONE).is_empty(), "he is blocked");
}

#[test]
fn client_has_one_registration() {
    let mut scenario = new_scenario();
    for number in 0..20 {
        scenario.sends(PHONE, &ENABLE.replace("n1", &format!("n{number}")));
    }
    assert_eq!(report(&mut scenario).matches("<client ").count(), 1);
    for number in 0..20 {
        let client = format!("juliet@a.example/{number}");
        scenario.connects(&client);
        scenario.sends(&client, &ENABLE.replace("n1", &format!("m{number}")));
        scenario.closes(&client);
    }
    assert_eq!(report(&mut scenario).matches("<client ").count(), 20, "the oldest give way");
    scenario.sends(
        PHONE,
        "<iq type='set' id='d'><disable xmlns='urn:xmpp:push:0' jid='push@b.example/app'/></iq>",
    );
    assert_eq!(report(&mut scenario).matches("<client ").count(), 0);
    scenario.sends(PHONE, ENABLE);
    assert_eq!(scenario.command("juliet@a.example", EntityCommand::RemoveAccount), CommandReply::Done);
    scenario.account("juliet@a.example");
    assert_eq!(report(&mut scenario).matches("<client ").count(), 0, "of the account before nothing is left");
    scenario.connects(PHONE);
    scenario.sends(PHONE, "<iq type='set' id='d'><enable xmlns='urn:xmpp:push:0'/></iq>");
    assert!(scenario.take(PHONE).concat().contains("<jid-malformed"));
}
