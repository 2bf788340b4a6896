//! A phone seems connected, and does not acknowledge a message. It is woken even if its account is lost meanwhile.

use super::push::{self, DESKTOP, DONE, PHONE, ROMEO, SERVICE, pushes};
use super::sleeping;
use std::assert_matches;
use stentor_engine::EntityCommand;
use stentor_entity_core::account_model::SUSPENDED;
use stentor_scenarios::Scenario;

const JULIET: &str = "juliet@a.example";

type Fault = fn(&mut Scenario);

/// Ways in which an account is lost. The phone's session survives only the takeovers.
const FAULTS: [(&str, Fault); 4] = [
    ("planned restart", |scenario| {
        scenario.restarts_as_planned();
        starts(scenario);
    }),
    ("crash", |scenario| {
        scenario.restarts();
        starts(scenario);
    }),
    ("takeover", |scenario| {
        scenario.moves(JULIET);
        scenario.attaches(PHONE);
        scenario.gathered(JULIET);
    }),
    ("planned move", |scenario| {
        scenario.hands_over(JULIET);
        scenario.attaches(PHONE);
        scenario.gathered(JULIET);
    }),
];

/// A new process loads the account only if the store lists it.
fn starts(scenario: &mut Scenario) {
    scenario.connects(SERVICE);
    if scenario.records(JULIET, SUSPENDED) > 0 {
        scenario.command(JULIET, EntityCommand::Flush);
    }
}

/// The notifications of the next minute.
fn pushes_after_a_while(scenario: &mut Scenario) -> Vec<String> {
    let mut all = Vec::new();
    for _ in 0..6 {
        scenario.advance_time(10);
        all.extend(pushes(scenario, DONE));
    }
    all
}

#[test]
fn unacknowledged_chat_wakes_the_phone_after_a_fault() {
    for (name, fault) in FAULTS {
        let mut scenario = push::new_scenario();
        push::says(&mut scenario, "1", "<body>Where are you?</body>");
        fault(&mut scenario);
        let got = pushes_after_a_while(&mut scenario);
        assert_matches!(&*got, [push] if push.contains("New message"), "{name}: {got:?}");
        assert_eq!(scenario.records(JULIET, SUSPENDED), 0, "{name}");
    }
}

#[test]
fn acknowledged_chat_wakes_nobody_after_a_fault() {
    for (name, fault) in FAULTS {
        let mut scenario = push::new_scenario();
        push::says(&mut scenario, "1", "<body>Where are you?</body>");
        // The first stanza was the response to its registration.
        let count = 1 + scenario.take(PHONE).len() as u32;
        scenario.acks(PHONE, count);
        scenario.advance_time(3);
        fault(&mut scenario);
        assert_eq!(pushes_after_a_while(&mut scenario), [""; 0], "{name}");
    }
}

#[test]
fn unacknowledged_room_message_wakes_the_phone_after_a_fault() {
    for (name, fault) in FAULTS {
        let mut scenario = Scenario::online(&[PHONE, ROMEO, SERVICE]);
        sleeping::join(&mut scenario);
        sleeping::says(&mut scenario, "dinner");
        fault(&mut scenario);
        // After a crash, the stream is lost, and the phone is asked to connect.
        scenario.command(JULIET, EntityCommand::Flush);
        let got = pushes_after_a_while(&mut scenario);
        let is_expected = |push: &String| push.contains("New message") == (name != "crash");
        assert_matches!(&*got, [push] if is_expected(push), "{name}: {got:?}");
    }
}

#[test]
fn muted_chat_stays_silent_after_a_crash() {
    let mut scenario = push::new_scenario();
    scenario.sends(
        DESKTOP,
        "<iq type='set' id='m'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
         <item id='romeo@b.example'><conference xmlns='urn:xmpp:bookmarks:1'><extensions>\
         <notify xmlns='urn:xmpp:notification-settings:1'><never/></notify></extensions></conference></item>\
         </publish></pubsub></iq>",
    );
    push::says(&mut scenario, "1", "<body>hi</body>");
    scenario.restarts();
    starts(&mut scenario);
    assert_eq!(pushes_after_a_while(&mut scenario), [""; 0]);
    assert_eq!(scenario.records(JULIET, SUSPENDED), 0);
}

#[test]
fn waiting_for_acknowledgements_adds_no_commit() {
    let commits = |has_push: bool| {
        let mut scenario = Scenario::online(&[PHONE, ROMEO, SERVICE]);
        let mut count = sleeping::join(&mut scenario);
        if !has_push {
            scenario.sends(
                PHONE,
                &format!("<iq type='set' id='d'><disable xmlns='urn:xmpp:push:0' jid='{SERVICE}'/></iq>"),
            );
        }
        scenario.advance_time(60);
        let before = scenario.batches;
        for number in 0..10 {
            let id = number.to_string();
            match number % 2 {
                0 => push::says(&mut scenario, &id, "<body>hi</body>"),
                _ => sleeping::says(&mut scenario, &id),
            }
            count += scenario.take(PHONE).len() as u32;
            scenario.acks(PHONE, count);
            scenario.advance_time(15);
        }
        assert_eq!(pushes(&mut scenario, DONE), [""; 0]);
        scenario.batches - before
    };
    assert_eq!(commits(true), commits(false));
}
