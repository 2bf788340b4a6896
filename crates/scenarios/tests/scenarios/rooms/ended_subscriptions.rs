//! Message delivery after a room subscription ends or is renewed.

use super::subscribers::{BOB, LAPTOP, NS, chats, logs_in, new_scenario, request, speaks, subscribed, texts};
use super::{A, B, C, R, administers, configures, join, says};
use stentor_engine::EntityCommand;
use stentor_entity_core::account_model::collection::STATE;
use stentor_scenarios::{Scenario, key};

#[test]
fn ended_subscription_delivers_no_later_message() {
    let check = |config: &[(&str, &str)], end: fn(&mut Scenario), expected: &str| {
        let mut scenario = subscribed(Scenario::archiving(), config);
        scenario.sends(B, "<presence type='unavailable'/>");
        speaks(&mut scenario, &["before"]);
        end(&mut scenario);
        speaks(&mut scenario, &["after"]);
        scenario.advance_time(30);
        scenario.sends(B, "<presence/>");
        assert_eq!(texts(&mut scenario, B), expected);
        scenario.sends(B, &says("mine"));
        scenario.assert_received(B, &["…type='error'…"]);
        scenario.advance_time(30);
        assert!(
            !scenario.memory.rows().any(|row| format!("{row:?}").contains("subscription ")),
            "a record is left"
        );
    };
    check(
        &[],
        |scenario| administers(scenario, A, "set", "<item affiliation='outcast' jid='bob@b.example'/>"),
        "[before]",
    );
    check(
        &[],
        |scenario| administers(scenario, A, "set", "<item affiliation='outcast' jid='b.example'/>"),
        "[before]",
    );
    check(&[], |scenario| configures(scenario, A, &[("membersonly", "1")]), "[before]");
    check(
        &[],
        |scenario| {
            scenario.sends(B, &format!("<iq type='set' id='u' to='{R}'><unsubscribe xmlns='{NS}'/></iq>"))
        },
        "[before]",
    );
    let destroy = |scenario: &mut Scenario| {
        let query = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
        scenario.sends(A, &format!("<iq type='set' id='d' to='{R}'>{query}</iq>"));
    };
    check(&[], destroy, "");
}

/// While Bob has no available client, he is kicked and subscribes again so many times.
fn subscribed_with_gaps(gaps: usize) -> Scenario {
    let mut scenario = new_scenario();
    scenario.sends(B, "<presence type='unavailable'/>");
    for number in 1..=gaps {
        speaks(&mut scenario, &[&number.to_string()]);
        administers(&mut scenario, A, "set", "<item nick='bob' role='none'/>");
        speaks(&mut scenario, &["secret"]);
        scenario.sends(B, &request("nick='bob'", &["messages"]));
    }
    scenario
}

#[test]
fn renewed_subscription_skips_the_messages_in_between() {
    let mut scenario = subscribed_with_gaps(2);
    assert!(!chats(&mut scenario).concat().contains("secret"));
    speaks(&mut scenario, &["3"]);
    assert_eq!(chats(&mut scenario), [format!("{R} 3 1")]);
    scenario.advance_time(30);
    scenario.restarts();
    logs_in(&mut scenario, B);
    scenario.advance_time(2);
    assert_eq!(texts(&mut scenario, B), "[1] [2] [3]");
}

/// The end of the first subscription is delayed, also beyond the loss of the room.
#[test]
fn notice_does_not_overtake_the_end_of_an_earlier_subscription() {
    for is_room_lost in [false, true] {
        let mut scenario = new_scenario();
        scenario.unreachable = Some(key(BOB));
        administers(&mut scenario, A, "set", "<item nick='bob' role='none'/>");
        speaks(&mut scenario, &["secret"]);
        scenario.sends(A, &request(&format!("jid='{BOB}' nick='bob'"), &["messages"]));
        if is_room_lost {
            scenario.room_dies(R);
            scenario.wakes_room(R);
        }
        scenario.unreachable = None;
        speaks(&mut scenario, &["1"]);
        scenario.advance_time(30);
        assert_eq!(texts(&mut scenario, B), "[1]");
    }
}

#[test]
fn subscription_with_too_many_gaps_reports_undelivered_messages() {
    let mut scenario = subscribed_with_gaps(101);
    speaks(&mut scenario, &["last"]);
    scenario.sends(B, "<presence/>");
    let got = texts(&mut scenario, B);
    assert!(got.contains("[2]") && !got.contains("secret"), "{got}");
    assert!(scenario.limits_reached.concat().contains("were not delivered"));
}

#[test]
fn next_holder_of_a_name_inherits_no_subscription() {
    let mut scenario = new_scenario();
    scenario.commands(key(BOB), EntityCommand::RemoveAccount);
    scenario.come_online(&[B]);
    speaks(&mut scenario, &["1"]);
    scenario.sends(C, &join("bob"));
    assert_eq!([texts(&mut scenario, B), texts(&mut scenario, C)], ["", "1"]);
}

#[test]
fn ended_subscription_still_serves_the_device_that_is_behind() {
    let mut scenario = new_scenario();
    scenario.come_online(&[LAPTOP]);
    scenario.sends(LAPTOP, &join("bob"));
    let records = scenario.records(BOB, STATE);
    let end = format!("<iq type='set' id='q' to='{R}'><unsubscribe xmlns='{NS}'/></iq>");
    // After such a renewal, the room sends no notice. So the other device needs a read of the log.
    let stanzas = [end.clone(), request("nick='bob'", &["messages"]), says("bye"), end];
    scenario.with_slow_queries(|scenario| scenario.sends_together(LAPTOP, &stanzas), |_| {});
    assert_eq!(texts(&mut scenario, B), "[bye]");
    scenario.advance_time(2);
    assert_eq!(scenario.records(BOB, STATE), records - 1, "the subscription is deleted afterwards");
}
