//! An error of a push service concerns one notification, one device or the whole app.

use super::push_apps::{BOB, PHONE, new_scenario, registers, respond, responds_to_calls, shown, writes};
use std::collections::BTreeSet;
use stentor_engine::EntityCommand;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::push::{PushRequest, PushVerdict};
use stentor_scenarios::Scenario;

const ALICE: &str = "alice@a.example";

/// Responds only to the request that is in flight now. Returns its text.
fn responds_once(scenario: &mut Scenario, verdict: PushVerdict) -> Option<String> {
    assert_eq!(scenario.calls.len(), 1);
    let call = scenario.calls.remove(0);
    respond(scenario, &call, verdict).last_message_body
}

fn shown_after(scenario: &mut Scenario, seconds: u64) -> Vec<String> {
    scenario.advance_time(seconds);
    shown(scenario)
}

#[test]
fn rejected_notification_loses_its_text_and_does_not_block_later_ones() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "long");
    writes(&mut scenario, "short");
    assert_eq!(responds_once(&mut scenario, PushVerdict::MessageRejected).as_deref(), Some("long"));
    assert_eq!(responds_once(&mut scenario, PushVerdict::MessageRejected), None);
    assert_eq!(shown(&mut scenario), ["bob@b.example short 2"]);
    assert_eq!(scenario.limits_reached, ["A push notification was dropped. Its service responded: answer"]);
}

#[test]
fn postponed_notification_waits_alone_and_across_a_takeover() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    responds_once(&mut scenario, PushVerdict::MessageLater(900_000));
    writes(&mut scenario, "2");
    assert_eq!(shown(&mut scenario), ["bob@b.example 2 2"]);
    scenario.moves(ALICE);
    scenario.gathered(ALICE);
    scenario.advance_time(899);
    assert!(scenario.calls.is_empty());
    let accepted: Vec<_> = (0..46).flat_map(|_| shown_after(&mut scenario, 10)).collect();
    assert_eq!(accepted, ["bob@b.example - 2"]);
}

#[test]
fn rejected_device_gets_no_retry_and_stays_registered() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    responds_once(&mut scenario, PushVerdict::DeviceRejected);
    scenario.advance_time(7_200);
    assert!(scenario.calls.is_empty());
    writes(&mut scenario, "2");
    assert_eq!(shown(&mut scenario), ["bob@b.example 2 2"]);
}

#[test]
fn retries_of_many_devices_are_spread_and_respect_the_pause() {
    let mut scenario = new_scenario(false);
    for number in 0..10 {
        let client = format!("user{number}@a.example/phone");
        scenario.come_online(&[&client]);
        registers(&mut scenario, &client, &[("app", "android"), ("device_id", &client)]);
        scenario.closes(&client);
    }
    for number in 0..10 {
        scenario.sends(
            BOB,
            &format!("<message to='user{number}@a.example' type='chat'><body>Hi</body></message>"),
        );
    }
    assert_eq!(responds_to_calls(&mut scenario, PushVerdict::Later(60_000)).len(), 10);
    let mut seconds = Vec::new();
    for second in 1..=90 {
        seconds.extend(shown_after(&mut scenario, 1).iter().map(|_| second));
    }
    assert!(seconds.len() == 10 && seconds[0] >= 60, "{seconds:?}");
    assert!(BTreeSet::from_iter(&seconds).len() >= 5, "{seconds:?}");
}

#[test]
fn ten_minute_outage_with_a_takeover_loses_no_notification() {
    for failure in [
        Some(PushVerdict::Later(0)),
        Some(PushVerdict::Later(60_000)),
        Some(PushVerdict::MessageLater(900_000)),
        Some(PushVerdict::Misconfigured),
        // The service does not respond at all.
        None,
    ] {
        let mut scenario = new_scenario(true);
        for step in 0..60 {
            writes(&mut scenario, &step.to_string());
            if step == 30 {
                scenario.moves(ALICE);
                scenario.gathered(ALICE);
            }
            match failure {
                Some(verdict) => drop(responds_to_calls(&mut scenario, verdict)),
                None => scenario.calls.clear(),
            }
            scenario.advance_time(10);
        }
        scenario.calls.clear();
        let mut ids = BTreeSet::new();
        for _ in 0..180 {
            scenario.advance_time(10);
            let accepted = responds_to_calls(&mut scenario, PushVerdict::Accepted);
            ids.extend(accepted.into_iter().map(|notification| notification.id.unwrap()));
        }
        assert_eq!(ids.len(), 60, "{failure:?}");
    }
}

#[test]
fn call_overtakes_the_request_in_flight() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    let propose = "<propose xmlns='urn:xmpp:jingle-message:0' id='a'/>";
    scenario.sends(BOB, &format!("<message to='{ALICE}' type='chat' id='c'>{propose}</message>"));
    let kind = |call| PushRequest::from_stanza(call).unwrap().notification.kind;
    assert_eq!(scenario.calls.iter().map(kind).collect::<Vec<_>>(), ["message", "call"]);
    scenario.calls.reverse();
    assert_eq!(shown(&mut scenario).len(), 2);
}

#[test]
fn app_without_content_is_woken_once_after_an_outage() {
    let mut scenario = new_scenario(false);
    for number in 0..5 {
        writes(&mut scenario, &number.to_string());
        responds_to_calls(&mut scenario, PushVerdict::Later(60_000));
    }
    scenario.advance_time(91);
    assert_eq!(shown(&mut scenario).len(), 1);
    scenario.connects(PHONE);
    scenario.advance_time(3_600);
    assert!(scenario.calls.is_empty());
}

#[test]
fn message_right_after_the_deletion_of_a_muted_chat_is_pushed() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "1");
    shown(&mut scenario);
    let laptop = "alice@a.example/laptop";
    scenario.come_online(&[laptop]);
    for payload in [
        "<query xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='bob@b.example'><mute>86400</mute></query>",
        "<purge xmlns='http://metronome.im/protocol/mam-purge'><jid>bob@b.example</jid></purge>",
    ] {
        scenario.sends(laptop, &format!("<iq type='set' id='q'>{payload}</iq>"));
    }
    writes(&mut scenario, "2");
    assert_eq!(shown(&mut scenario), ["bob@b.example 2 1"]);
}

#[test]
fn notification_is_not_retried_after_its_sender_is_blocked() {
    let mut scenario = new_scenario(true);
    writes(&mut scenario, "abuse");
    responds_once(&mut scenario, PushVerdict::Later(0));
    let laptop = "alice@a.example/laptop";
    scenario.come_online(&[laptop]);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bob@b.example'/></block>";
    scenario.sends(laptop, &format!("<iq type='set' id='b'>{block}</iq>"));
    let pushed: Vec<_> = (0..20).flat_map(|_| shown_after(&mut scenario, 10)).collect();
    assert!(pushed.iter().all(|line| !line.contains("bob@b.example")), "{pushed:?}");
}

#[test]
fn notification_is_not_retried_after_its_chat_is_muted() {
    let in_list = "<query xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='bob@b.example'>\
        <mute>86400</mute></query>";
    let by_bookmark = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
        <item id='bob@b.example'><conference xmlns='urn:xmpp:bookmarks:1'><extensions>\
        <notify xmlns='urn:xmpp:notification-settings:1'><never/></notify></extensions></conference></item>\
        </publish></pubsub>";
    let other_bookmark = by_bookmark.replace("never", "always");
    for (request, expected) in [(in_list, 0), (by_bookmark, 0), (&other_bookmark, 1)] {
        let mut scenario = new_scenario(true);
        writes(&mut scenario, "noise");
        responds_once(&mut scenario, PushVerdict::Later(0));
        let laptop = "alice@a.example/laptop";
        scenario.come_online(&[laptop]);
        scenario.sends(laptop, &format!("<iq type='set' id='m'>{request}</iq>"));
        let pushed: Vec<_> = (0..20).flat_map(|_| shown_after(&mut scenario, 10)).collect();
        assert_eq!(pushed.len(), expected, "{request}: {pushed:?}");
    }
}

#[test]
fn chat_that_was_muted_after_its_message_stays_silent_after_a_crash() {
    for is_muted in [false, true] {
        let mut scenario = new_scenario(true);
        let laptop = "alice@a.example/laptop";
        scenario.come_online(&[PHONE, laptop]);
        scenario.enables_sm(PHONE, true);
        writes(&mut scenario, "1");
        if is_muted {
            let query = "<query xmlns='erlang-solutions.com:xmpp:inbox:0#conversation' jid='bob@b.example'>\
                <mute>86400</mute></query>";
            scenario.sends(laptop, &format!("<iq type='set' id='q'>{query}</iq>"));
        }
        scenario.restarts();
        scenario.command(ALICE, EntityCommand::Flush);
        let pushed: Vec<_> = (0..6).flat_map(|_| shown_after(&mut scenario, 10)).collect();
        assert_eq!(pushed.len(), usize::from(!is_muted), "{pushed:?}");
    }
}
