//! Errors in response to reliable messages. They are stored as durably as the messages.

use std::collections::BTreeSet;
use stentor_engine::{EntityCommand, PeerEvent};
use stentor_entity_core::UserLimits;
use stentor_scenarios::{Scenario, error};

const B: &str = "bob@b.example/x";
const B2: &str = "bob@b.example/later";
const NOBODY: &str = "nobody@a.example";

fn normal(to: &str, id: &str) -> String {
    format!("<message to='{to}' id='{id}'><body>{id}</body></message>")
}

fn assert_settled(scenario: &mut Scenario) {
    scenario.command("bob@b.example", EntityCommand::ListSessions);
    scenario.advance_time(20);
    assert_eq!(scenario.log("bob@b.example"), Vec::<String>::new(), "nothing is left");
}

/// The ids of the errors that arrived.
fn errors(got: &[String]) -> Vec<u64> {
    let errors = got.iter().filter(|stanza| stanza.contains("type='error'"));
    errors
        .map(|stanza| stanza.split("id='").nth(1).unwrap().split('\'').next().unwrap().parse().unwrap())
        .collect()
}

/// The sender's account gets the error of a refused message once, even if the client has left.
#[test]
fn error_reaches_the_account_once() {
    let mut scenario = Scenario::online(&[B]);
    scenario.enables_sm(B, true);
    scenario.sends(B, &normal("nobody@a.example", "1"));
    let head = "<message to='bob@b.example/x' from='nobody@a.example' type='error' id='1'>";
    scenario.assert_received(B, &[&error(head, "cancel", "service-unavailable")]);
    scenario.closes(B);
    scenario.restarts();
    scenario.connects("bob@b.example/later");
    scenario.sends("bob@b.example/later", "<presence/>");
    let got = scenario.take("bob@b.example/later");
    assert_eq!(got.iter().filter(|stanza| stanza.contains("type='error' id='1'")).count(), 1, "{got:?}");
    assert_settled(&mut scenario);
}

/// Limits with room for the errors of five messages: two errors, one offline message, and two in the outbox.
fn small() -> Scenario {
    let few = UserLimits { offline_messages_max: 1, errors_max: 2, outbox_max: 2, ..UserLimits::default() };
    let mut scenario = Scenario::with_limits(few);
    scenario.come_online(&[B]);
    scenario.enables_sm(B, true);
    scenario
}

/// Many more refused messages than there is room for errors. No error is lost in a crash, whoever refused the
/// message. A message whose error has no room is not handled, and its stream can be resumed.
#[test]
fn full_error_store_loses_no_error() {
    for target in [NOBODY, "bob@b.example/nobody", "who@elsewhere.example"] {
        for crashes in [false, true] {
            let mut scenario = small();
            let mut sent = 0;
            let mut ended = false;
            while !ended && sent < 100 {
                sent += 1;
                scenario.sends(B, &normal(target, &sent.to_string()));
                ended = scenario.take(B).iter().any(|got| got == "end: resource-constraint");
            }
            // Messages in the outbox count as accepted. Five of them have their errors, and two wait for room.
            let accepted = if target == NOBODY { 7 } else { 5 };
            assert_eq!((ended, sent), (true, accepted + 1), "{target}");
            // Later messages are not handled either.
            scenario.sends(B, &normal(NOBODY, "99"));
            scenario.assert_received(B, &["end: resource-constraint"]);
            scenario.loses_connection(B);
            if crashes {
                scenario.restarts();
                scenario.resumes(B, 0);
                scenario.assert_received(B, &[&format!("not resumed, handled {accepted}")]);
                scenario.connects(B2);
                scenario.sends(B2, "<presence/>");
                scenario.advance_time(10);

                assert_eq!(errors(&scenario.take(B2)), (1..=accepted).collect::<Vec<_>>(), "{target}");
            } else {
                // The client resumes and thereby acknowledges what it got. The acknowledgement makes room.
                scenario.resumes(B, 3);
                let got = scenario.take(B);
                assert_eq!(got[0], format!("resumed, handled {accepted}, acknowledged 3"));
                assert_eq!(errors(&got), (4..=accepted).collect::<Vec<_>>(), "{target}");
                scenario.sends(B, &normal(target, &sent.to_string()));
                assert_eq!(errors(&scenario.take(B)), [sent], "{target}");
                scenario.acks(B, sent as u32);
            }
            assert_settled(&mut scenario);
        }
    }
}

/// A client that takes no messages gets the errors of the account's other clients, as soon as these leave no room for
/// its own.
#[test]
fn client_gets_errors_left_by_other_clients() {
    const BOT: &str = "bob@b.example/bot";
    let mut scenario = small();
    for id in 1..=5 {
        scenario.sends(B, &normal(NOBODY, &id.to_string()));
    }
    scenario.closes(B);
    scenario.connects(BOT);
    scenario.enables_sm(BOT, true);
    for id in 6..=8 {
        scenario.sends(BOT, &normal(NOBODY, &id.to_string()));
    }
    let got = scenario.take(BOT);
    assert!(got.contains(&"end: resource-constraint".to_owned()), "{got:?}");
    scenario.loses_connection(BOT);
    scenario.resumes(BOT, 0);
    assert_eq!(errors(&scenario.take(BOT)), [1, 2, 3, 4, 5]);
    scenario.acks(BOT, 5);
    assert_eq!(errors(&scenario.take(BOT)), [6, 7]);
    scenario.sends(BOT, &normal(NOBODY, "8"));
    assert_eq!(errors(&scenario.take(BOT)), [8]);
    scenario.acks(BOT, 8);
    assert_settled(&mut scenario);
}

/// A message was refused because the recipient's queue was full. It stays refused when there is room again.
#[test]
fn refused_message_stays_refused() {
    let mut scenario = small();
    scenario.account("alice@a.example");
    for id in 0..=7 {
        scenario.sends(B, &normal("alice@a.example", &id.to_string()));
    }
    scenario.restarts();
    scenario.come_online(&["alice@a.example/x"]);
    scenario.connects(B2);
    scenario.sends(B2, "<presence/>");
    scenario.advance_time(10);
    let got: BTreeSet<u64> = errors(&scenario.take(B2)).into_iter().collect();
    assert_eq!(got, (1..=7).collect());
    assert_settled(&mut scenario);
}

/// A remote server can reject a message after receiving it. The message may then be sent again, once for each error.
#[test]
fn message_rejected_after_delivery_may_be_resent() {
    const A: &str = "alice@a.example/x";
    let mut scenario = Scenario::online(&[A, B]);
    let origin = "<origin-id xmlns='urn:xmpp:sid:0' id='1'/>";
    let message =
        format!("<message to='alice@a.example' type='chat' id='1'><body>1</body>{origin}</message>");
    scenario.sends(B, &message);
    scenario.sends(B, &message);
    assert_eq!(scenario.take(A).len(), 1, "the second is known");
    scenario.sends(
        A,
        &error("<message to='bob@b.example/x' type='error' id='1'>", "wait", "resource-constraint"),
    );
    scenario.sends(B, &message);
    scenario.sends(B, &message);
    assert_eq!(scenario.take(A).len(), 1, "it is tried once more");
}

/// `B` is online. Another client of its account is slow, so that errors stay in the log after `B` has them.
fn with_slow_client(mut scenario: Scenario) -> Scenario {
    const SLOW: &str = "bob@b.example/slow";
    scenario.come_online(&[B, SLOW]);
    scenario.enables_sm(SLOW, true);
    for _ in 0..UserLimits::default().unacknowledged_stanzas_max {
        scenario.sends(SLOW, "<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    }
    scenario.sends(B, &normal(SLOW, "0"));
    scenario
}

fn with_origin_id(to: &str) -> String {
    let origin = "<origin-id xmlns='urn:xmpp:sid:0' id='1'/>";
    format!("<message to='{to}' id='1'><body>1</body>{origin}</message>")
}

#[test]
fn error_of_the_first_attempt_leaves_the_dedup_key_of_the_second() {
    const A: &str = "alice@a.example/x";
    let mut scenario = with_slow_client(Scenario::new());
    let message = with_origin_id("alice@a.example");
    scenario.sends(B, &message);
    assert_eq!(errors(&scenario.take(B)), [1]);
    scenario.come_online(&[A]);
    scenario.sends(B, &message);
    assert_eq!(scenario.take(A).len(), 1);

    scenario.advance_time(20);
    scenario.restarts_as_planned();
    scenario.come_online(&[A, B]);
    scenario.sends(B, &message);
    scenario.assert_received(A, &[]);
}

/// The dedup key of the first attempt is still stored then.
#[test]
fn message_that_both_servers_refused_may_be_resent_after_a_reload() {
    const ROMEO: &str = "romeo@there.example";
    let blocking = |verb: &str| {
        format!("<iq type='set' id='b'><{verb} xmlns='urn:xmpp:blocking'><item jid='{ROMEO}'/></{verb}></iq>")
    };
    let mut scenario = with_slow_client(Scenario::federated(&[]));
    let message = with_origin_id(ROMEO);
    scenario.sends(B, &message);
    let link = scenario.reaches("there.example");
    assert_eq!(scenario.sent_to_remote().len(), 1);
    scenario.peer_event("there.example", PeerEvent::Handled(link, 1));
    scenario.advance_time(20);
    let head = format!("<message from='{ROMEO}' to='{B}' type='error' id='1'>");
    scenario.arrives(&error(&head, "wait", "resource-constraint"));
    for stanza in [&blocking("block"), &message, &blocking("unblock")] {
        scenario.sends(B, stanza);
    }
    assert_eq!(errors(&scenario.take(B)), [1, 1]);

    scenario.advance_time(20);
    scenario.reloads("bob@b.example");
    scenario.sends(B, &message);
    let sent = scenario.sent_to_remote();
    assert_eq!(sent.iter().filter(|stanza| stanza.contains("<origin-id")).count(), 1, "{sent:?}");
}

/// Without stream management, errors are not guaranteed, and the stream continues.
#[test]
fn unmanaged_stream_continues_without_room_for_errors() {
    let few = UserLimits { offline_messages_max: 0, errors_max: 0, outbox_max: 0, ..UserLimits::default() };
    let mut scenario = Scenario::with_limits(few);
    scenario.come_online(&[B]);
    scenario.sends(B, &normal(NOBODY, "1"));
    let head = "<message to='bob@b.example/x' from='nobody@a.example' type='error' id='1'>";
    scenario.assert_received(
        B,
        &[&format!(
            "{head}<error type='wait'><resource-constraint …0 of your messages are still being delivered…"
        )],
    );
}

/// Its presence is behind the message that is not handled, and each resumption would begin the wait for it anew.
#[test]
fn errors_of_a_held_back_client_do_not_wait_for_its_presence() {
    let mut scenario = small();
    scenario.closes(B);
    scenario.come_online(&["ann@a.example/x"]);
    scenario.sends("ann@a.example/x", &normal("bob@b.example", "stored"));
    scenario.connects(B2);
    scenario.enables_sm(B2, true);
    for id in 1..=5 {
        scenario.sends(B2, &normal("who@elsewhere.example", &id.to_string()));
    }
    assert!(scenario.take(B2).iter().any(|got| got == "end: resource-constraint"));
    scenario.loses_connection(B2);
    scenario.resumes(B2, 0);
    assert_eq!(errors(&scenario.take(B2)), [1, 2, 3, 4]);
}
