//! Messages that wait for a stream without a connection, and the account's other clients.

use crate::Scenario;

const ACCOUNT: &str = "alice@a.example";
const PHONE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";
const BOB: &str = "bob@b.example/x";

fn writes(scenario: &mut Scenario, to: &str, text: &str) {
    scenario.sends(BOB, &format!("<message to='{to}' type='chat' id='{text}'><body>{text}</body></message>"));
}

fn bodies(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let got = scenario.take(client);
    got.iter().filter_map(|it| Some(it.split("<body>").nth(1)?.split('<').next()?.to_owned())).collect()
}

/// The phone has a stream that can be resumed, and has not acknowledged two messages.
fn scenario() -> Scenario {
    let mut scenario = Scenario::online(&[PHONE, BOB]);
    scenario.enables_sm(PHONE, true);
    writes(&mut scenario, ACCOUNT, "bare");
    writes(&mut scenario, PHONE, "full");
    scenario.clear();
    scenario
}

fn logs_in(scenario: &mut Scenario) -> Vec<String> {
    scenario.connects(LAPTOP);
    scenario.enables_sm(LAPTOP, true);
    scenario.sends(LAPTOP, "<presence/>");
    bodies(scenario, LAPTOP)
}

#[test]
fn device_that_logs_in_gets_stranded_messages() {
    let mut scene = scenario();
    scene.loses_connection(PHONE);
    assert_eq!(logs_in(&mut scene), ["bare", "full"]);
    scene.closes(LAPTOP);
    assert_eq!(logs_in(&mut scene), ["bare", "full"], "it had not acknowledged them");
    scene.resumes(PHONE, 0);
    assert_eq!(bodies(&mut scene, PHONE), ["bare", "full"], "the stream has kept them");
    scene.loses_connection(PHONE);
    scene.advance_time(601);
    assert!(bodies(&mut scene, LAPTOP).is_empty(), "once in a stream");
}

#[test]
fn login_beside_a_dead_connection_keeps_the_order() {
    let mut scene = scenario();
    assert_eq!(logs_in(&mut scene), ["bare"], "the phone seems connected");
    writes(&mut scene, ACCOUNT, "later");
    scene.loses_connection(PHONE);
    assert_eq!(bodies(&mut scene, LAPTOP), ["later"]);
    scene.advance_time(601);
    assert_eq!(bodies(&mut scene, LAPTOP), ["full"]);
}

#[test]
fn resumed_stream_gets_no_stranded_message_twice() {
    let mut scene = scenario();
    scene.connects(LAPTOP);
    scene.loses_connection(PHONE);
    scene.resumes(PHONE, 0);
    scene.closes(LAPTOP);
    assert_eq!(bodies(&mut scene, PHONE), ["bare", "full"]);
}

#[test]
fn client_that_is_available_again_gets_nothing_twice() {
    let mut scene = scenario();
    scene.sends(PHONE, "<presence type='unavailable'/>");
    scene.sends(PHONE, "<presence/>");
    assert_eq!(bodies(&mut scene, PHONE), [""; 0]);
}
