//! Messages that are queued for a disconnected stream, and their delivery to the account's other clients.

use stentor_scenarios::Scenario;

const ACCOUNT: &str = "alice@a.example";
const PHONE: &str = "alice@a.example/phone";
const LAPTOP: &str = "alice@a.example/laptop";
const BOB: &str = "bob@b.example/x";

fn writes(scenario: &mut Scenario, to: &str, text: &str) {
    scenario.sends(BOB, &format!("<message to='{to}' type='chat' id='{text}'><body>{text}</body></message>"));
}

fn bodies(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let got = scenario.take(client);
    got.iter()
        .filter_map(|stanza| Some(stanza.split("<body>").nth(1)?.split('<').next()?.to_owned()))
        .collect()
}

/// The phone has a stream that can be resumed, and has not acknowledged two messages.
fn new_scenario() -> Scenario {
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
    let mut scenario = new_scenario();
    scenario.loses_connection(PHONE);
    assert_eq!(logs_in(&mut scenario), ["bare", "full"]);
    scenario.closes(LAPTOP);
    assert_eq!(logs_in(&mut scenario), ["bare", "full"], "it had not acknowledged them");
    scenario.resumes(PHONE, 0);
    assert_eq!(bodies(&mut scenario, PHONE), ["bare", "full"], "the stream has kept them");
    scenario.loses_connection(PHONE);
    scenario.advance_time(601);
    assert!(bodies(&mut scenario, LAPTOP).is_empty(), "once in a stream");
}

#[test]
fn login_during_dead_connection_keeps_message_order() {
    let mut scenario = new_scenario();
    assert_eq!(logs_in(&mut scenario), ["bare"], "the phone seems connected");
    writes(&mut scenario, ACCOUNT, "later");
    scenario.loses_connection(PHONE);
    assert_eq!(bodies(&mut scenario, LAPTOP), ["later"]);
    scenario.advance_time(601);
    assert_eq!(bodies(&mut scenario, LAPTOP), ["full"]);
}

/// The laptop's page begins at the message to its full address. Its presence then makes an older message due.
#[test]
fn presence_during_a_query_keeps_message_order() {
    let mut scenario = Scenario::online(&[PHONE, BOB]);
    scenario.enables_sm(PHONE, true);
    scenario.connects(LAPTOP);
    scenario.enables_sm(LAPTOP, true);
    writes(&mut scenario, ACCOUNT, "first");
    writes(&mut scenario, LAPTOP, "second");
    writes(&mut scenario, ACCOUNT, "third");
    scenario.loses_connection(LAPTOP);
    scenario.connects(LAPTOP);
    scenario.with_slow_queries(
        |scenario| {
            scenario.enables_sm(LAPTOP, true);
            // The wait for its presence ends.
            scenario.advance_time(3);
        },
        |scenario| scenario.sends(LAPTOP, "<presence/>"),
    );
    assert_eq!(bodies(&mut scenario, LAPTOP), ["first", "second", "third"]);
}

/// The laptop's page begins at the message to the account. The end of the tablet's stream then returns an older one.
#[test]
fn end_of_another_stream_during_a_query_keeps_message_order() {
    const TABLET: &str = "alice@a.example/tablet";
    let mut scenario = Scenario::online(&[TABLET, BOB]);
    scenario.enables_sm(TABLET, true);
    writes(&mut scenario, TABLET, "first");
    writes(&mut scenario, ACCOUNT, "second");
    scenario.connects(LAPTOP);
    scenario.enables_sm(LAPTOP, true);
    scenario.with_slow_queries(
        |scenario| scenario.sends(LAPTOP, "<presence/>"),
        |scenario| scenario.closes(TABLET),
    );
    assert_eq!(bodies(&mut scenario, LAPTOP), ["first", "second"]);
}

#[test]
fn lost_connection_during_a_query_keeps_message_order() {
    let mut scenario = new_scenario();
    scenario.connects(LAPTOP);
    scenario.enables_sm(LAPTOP, true);
    scenario.with_slow_queries(
        |scenario| scenario.sends(LAPTOP, "<presence/>"),
        |scenario| scenario.loses_connection(LAPTOP),
    );
    writes(&mut scenario, ACCOUNT, "later");
    scenario.resumes(LAPTOP, 0);
    assert_eq!(bodies(&mut scenario, LAPTOP), ["bare", "later"]);
}

#[test]
fn resumed_stream_gets_no_stranded_message_twice() {
    let mut scenario = new_scenario();
    scenario.connects(LAPTOP);
    scenario.loses_connection(PHONE);
    scenario.resumes(PHONE, 0);
    scenario.closes(LAPTOP);
    assert_eq!(bodies(&mut scenario, PHONE), ["bare", "full"]);
}

#[test]
fn client_that_is_available_again_gets_nothing_twice() {
    let mut scenario = new_scenario();
    scenario.sends(PHONE, "<presence type='unavailable'/>");
    scenario.sends(PHONE, "<presence/>");
    assert_eq!(bodies(&mut scenario, PHONE), [""; 0]);
}
