//! Retracting a message also removes its other versions (XEP-0308).

use super::{A, B, C, R, configures, entered, join};
use stentor_engine::EntityCommand;
use stentor_scenarios::Scenario;

/// Sends a text under an id, as a correction if `replaces` is not empty. Returns the id that the room gives it.
fn writes(scenario: &mut Scenario, client: &str, (id, replaces): (&str, &str), text: &str) -> String {
    let replace = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{replaces}'/>");
    let content = format!("<body>{text}</body>{}", if replaces.is_empty() { "" } else { &replace });
    scenario.clear();
    scenario.sends(client, &format!("<message to='{R}' type='groupchat' id='{id}'>{content}</message>"));
    let got = scenario.take(A).concat();
    let named = got.split("<stanza-id ").nth(1).and_then(|rest| rest.split("id='").nth(1));
    named.and_then(|rest| rest.split('\'').next()).expect("a stanza id").to_owned()
}

fn moderates(scenario: &mut Scenario, name: &str) {
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{name}'>{retract}</moderate>");
    scenario.sends(A, &format!("<iq type='set' id='m' to='{R}'>{moderate}</iq>"));
}

#[test]
fn retraction_of_one_version_removes_all() {
    let cases = [Scenario::archiving as fn() -> Scenario, Scenario::new].into_iter();
    for (scenario, version, is_own) in cases.flat_map(|build| (0..8).map(move |n| (build, n / 2, n % 2 == 0)))
    {
        let mut scenario = scenario();
        scenario.come_online(&[A, B, C]);
        scenario.sends(A, &join("ann"));
        configures(&mut scenario, A, &[]);
        entered(&mut scenario, &[(B, "bob")]);
        writes(&mut scenario, B, ("1", ""), "stays earlier");
        // Some clients name the last correction, and not the first message.
        let versions = [("1", ""), ("2", "1"), ("3", "1"), ("4", "3")];
        let names = versions.map(|ids| writes(&mut scenario, B, ids, "secret"));
        writes(&mut scenario, A, ("5", "1"), "stays of another");
        writes(&mut scenario, B, ("1", ""), "stays later");
        writes(&mut scenario, B, ("6", "1"), "stays corrected");
        let name = &names[version];
        if is_own {
            let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{name}'/>");
            scenario.sends(B, &format!("<message to='{R}' type='groupchat' id='r'>{retract}</message>"));
        } else {
            moderates(&mut scenario, name);
        }
        scenario.sends(C, &join("carol"));
        for text in [scenario.take(C).concat(), scenario.log_of_room(R).concat()] {
            let counts = ["secret", "<body>stays"].map(|part| text.matches(part).count());
            assert_eq!(counts, [0, 4], "version {version}, own: {is_own}: {text}");
        }
    }
}

#[test]
fn correction_does_not_bring_back_a_moderated_message() {
    for is_reloaded in [false, true] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[A, B]);
        scenario.sends(A, &join("ann"));
        configures(&mut scenario, A, &[]);
        entered(&mut scenario, &[(B, "bob")]);
        let name = writes(&mut scenario, B, ("1", ""), "insult");
        writes(&mut scenario, B, ("2", "1"), "insult");
        moderates(&mut scenario, &name);
        if is_reloaded {
            scenario.room_dies(R);
            scenario.advance_time(30);
        }
        for version in ["1", "2"] {
            scenario.clear();
            let replace = format!("<replace xmlns='urn:xmpp:message-correct:0' id='{version}'/>");
            let content = format!("<body>insult</body>{replace}");
            scenario
                .sends(B, &format!("<message to='{R}' type='groupchat' id='c{version}'>{content}</message>"));
            assert!(!scenario.take(A).concat().contains("insult"), "{is_reloaded}");
            assert!(scenario.take(B).concat().contains("<forbidden"), "{is_reloaded}");
        }
        assert!(!scenario.log_of_room(R).concat().contains("insult"));

        // Another person has an own message with that id, and some clients use an id again.
        writes(&mut scenario, A, ("5", "1"), "stays");
        writes(&mut scenario, B, ("1", ""), "stays");
        writes(&mut scenario, B, ("6", "1"), "stays");
    }
}

#[test]
fn correction_during_a_moderation_does_not_stay() {
    // A retraction reads the message, and then its versions.
    for finished_queries in 0..2 {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[A, B, C]);
        scenario.sends(A, &join("ann"));
        configures(&mut scenario, A, &[]);
        entered(&mut scenario, &[(B, "bob"), (C, "carol")]);
        let name = writes(&mut scenario, B, ("1", ""), "insult");
        let start = |scenario: &mut Scenario| {
            moderates(scenario, &name);
            (0..finished_queries).for_each(|_| scenario.finishes_queries(false));
        };
        scenario.with_slow_queries(start, |scenario| {
            for (client, text) in [(B, "insult"), (C, "stays")] {
                let content =
                    format!("<body>{text}</body><replace xmlns='urn:xmpp:message-correct:0' id='1'/>");
                scenario
                    .sends(client, &format!("<message to='{R}' type='groupchat' id='2'>{content}</message>"));
            }
        });
        let log = scenario.log_of_room(R).concat();
        assert!(!log.contains("insult") && log.contains("stays"), "{finished_queries}: {log}");
    }
}

#[test]
fn new_account_cannot_retract_messages_of_its_removed_namesake() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, C]);
    scenario.sends(A, &join("ann"));
    configures(&mut scenario, A, &[]);
    entered(&mut scenario, &[(C, "carol")]);
    let old = writes(&mut scenario, C, ("1", ""), "essay");
    scenario.closes(C);
    scenario.advance_time(1);
    scenario.command("carol@a.example", EntityCommand::RemoveAccount);
    scenario.advance_time(1);
    scenario.come_online(&[C]);
    entered(&mut scenario, &[(C, "caroline")]);
    let correction = writes(&mut scenario, C, ("2", "1"), "scribble");
    for (name, is_refused) in [(old, true), (correction, false)] {
        scenario.clear();
        let retract = format!("<retract xmlns='urn:xmpp:message-retract:1' id='{name}'/>");
        scenario.sends(C, &format!("<message to='{R}' type='groupchat' id='r{name}'>{retract}</message>"));
        assert_eq!(scenario.take(C).concat().contains("<forbidden"), is_refused);
        assert_eq!(scenario.take(A).concat().contains("<retract"), !is_refused);
    }
    let log = scenario.log_of_room(R).concat();
    assert_eq!(["essay", "scribble", "predecessor"].map(|text| log.contains(text)), [true, false, false]);
}
