//! Reliable messages. The sender's log keeps a message until the recipient has it. The recipient's log keeps it
//! until a client has it. XEP-0160, 0203, 0334, 0359.

use stentor_engine::EntityCommand;
use stentor_entity_core::UserLimits;
use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";

fn chat(to: &str, id: &str) -> String {
    format!("<message to='{to}' type='chat' id='{id}'><body>{id}</body></message>")
}

/// The message as Alice gets it at once.
fn live(to: &str, id: &str) -> String {
    format!(
        "<message to='{to}' from='bob@b.example/x' type='chat' id='{id}'><body>{id}</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='…'/></message>"
    )
}

/// The message as Alice gets it later, from the log.
fn late(to: &str, id: &str) -> String {
    format!(
        "<message to='{to}' from='bob@b.example/x' type='chat' id='{id}'><body>{id}</body>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='…'/>\
         <delay xmlns='urn:xmpp:delay' from='a.example' stamp='2023-11-14T22:13:20.000Z'/></message>"
    )
}

/// Checks that both logs are empty after delivery and some time.
fn assert_settled(scenario: &mut Scenario) {
    for account in ["alice@a.example", "bob@b.example"] {
        // Loads the entity. After a restart, the server loads entities with unsettled messages by itself.
        scenario.command(account, EntityCommand::ListSessions);
    }
    scenario.advance_time(10);
    for account in ["alice@a.example", "bob@b.example"] {
        assert_eq!(scenario.log(account), Vec::<String>::new(), "{account} has nothing left");
    }
}

/// After a message and its answer, each account has a sent and a received entry to remove.
#[test]
fn sent_and_received_messages_are_settled_by_one_commit() {
    let mut scenario = Scenario::online(&[A, B]);
    for client in [A, B] {
        scenario.enables_sm(client, true);
    }
    scenario.advance_time(60);
    scenario.sends(B, &chat("alice@a.example", "1"));
    scenario.sends(A, &chat("bob@b.example", "2"));
    for client in [A, B] {
        scenario.acks(client, 1);
    }
    let before = scenario.batches;
    assert_settled(&mut scenario);
    assert_eq!(scenario.batches - before, 2);
}

#[test]
fn steady_chat_needs_no_commit_for_settling() {
    let mut scenario = Scenario::online(&[A, B]);
    for client in [A, B] {
        scenario.enables_sm(client, true);
    }
    scenario.advance_time(60);
    let mut exchange = |number: u32| {
        for (from, client, to) in [(A, B, "bob@b.example"), (B, A, "alice@a.example")] {
            scenario.sends(from, &chat(to, &number.to_string()));
            scenario.acks(client, number);
        }
        // The pauses are shorter than the delays of settling, and the whole chat is longer.
        scenario.advance_time(u64::from(number % 2));
        scenario.batches
    };
    let before = exchange(1);
    let after = (2..=41).map(&mut exchange).max();
    assert_eq!(
        after,
        Some(before + 40 * 4),
        "each message has one commit of its sender, and one of its recipient"
    );
}

/// XEP-0160 3 to 5: stored messages go to the first client that takes messages, in order and after its presence. The
/// same holds after a restart.
#[test]
fn stored_messages_are_delivered_at_login() {
    for restarts in [false, true] {
        let mut scenario = Scenario::online(&[B]);
        scenario.account("alice@a.example");
        for id in ["1", "2", "3"] {
            scenario.sends(B, &chat("alice@a.example", id));
        }
        scenario.assert_received(B, &[]);
        if restarts {
            scenario.restarts();
        } else {
            scenario.advance_time(60);
        }
        scenario.connects(A2);
        scenario.sends(A2, "<presence><priority>-1</priority></presence>");
        scenario.assert_received(A2, &["<presence …"]);
        scenario.connects(A);
        scenario.sends(A, "<presence/>");
        let got = [late("alice@a.example", "1"), late("alice@a.example", "2"), late("alice@a.example", "3")];
        scenario.assert_received(A, &["<presence …", "<presence …", &got[0], &got[1], &got[2]]);
        scenario.assert_received(A2, &["<presence …"]);
        scenario.sends(A2, "<presence/>");
        scenario.clear();
        assert_settled(&mut scenario);
    }
}

/// The backlog is longer than one page. A new message does not overtake it.
#[test]
fn new_message_does_not_overtake_a_long_backlog() {
    let mut scenario = Scenario::online(&[B]);
    scenario.account("alice@a.example");
    for n in 0..170 {
        scenario.sends(B, &chat("alice@a.example", &n.to_string()));
    }
    scenario.connects(A);
    scenario.enables_sm(A, true);
    scenario.sends(A, "<presence/>");
    let mut got = scenario.take(A);
    scenario.sends(B, &chat("alice@a.example", "170"));
    for flushed in [60, 120, 180, 240] {
        scenario.flushes(A, flushed);
        got.extend(scenario.take(A));
    }
    let ids: Vec<&str> = got.iter().filter_map(|m| m.split("<body>").nth(1)?.split('<').next()).collect();
    let expected: Vec<String> = (0..171).map(|n| n.to_string()).collect();
    assert_eq!(ids, expected);
    scenario.acks(A, got.len() as u32);
    assert_settled(&mut scenario);
}

/// XEP-0160 3, XEP-0334 4: which messages are stored.
#[test]
fn type_and_hints_decide_what_is_stored() {
    const BODY: &str = "<body>b</body>";
    let rows: &[(&str, String, bool)] = &[
        ("chat", BODY.into(), true),
        ("normal", BODY.into(), true),
        ("headline", BODY.into(), false),
        ("groupchat", BODY.into(), false),
        ("chat", format!("{BODY}<no-store xmlns='urn:xmpp:hints'/>"), false),
        ("chat", format!("{BODY}<no-permanent-store xmlns='urn:xmpp:hints'/>"), true),
        ("chat", format!("{BODY}<no-copy xmlns='urn:xmpp:hints'/>"), true),
        ("chat", "<composing xmlns='http://jabber.org/protocol/chatstates'/>".into(), false),
        (
            "chat",
            "<composing xmlns='http://jabber.org/protocol/chatstates'/><thread>t</thread>".into(),
            false,
        ),
        (
            "chat",
            "<active xmlns='http://jabber.org/protocol/chatstates'/><store xmlns='urn:xmpp:hints'/>".into(),
            true,
        ),
        ("normal", "<received xmlns='urn:xmpp:receipts' id='1'/>".into(), true),
    ];
    for (kind, payload, waits) in rows {
        let mut scenario = Scenario::online(&[B]);
        scenario.account("alice@a.example");
        scenario.sends(B, &format!("<message to='alice@a.example' type='{kind}'>{payload}</message>"));
        scenario.connects(A);
        scenario.sends(A, "<presence/>");
        let got = scenario.take(A).iter().any(|stanza| stanza.starts_with("<message "));
        assert_eq!(got, *waits, "{kind} {payload}");
    }
}

/// S113: the quota is checked before a message is stored. A refused message gets one error and leaves no row. Later
/// messages are refused in the same way.
#[test]
fn message_beyond_the_quota_is_refused() {
    let limits = [
        UserLimits { offline_messages_max: 2, ..UserLimits::default() },
        UserLimits { offline_bytes_max: 500, ..UserLimits::default() },
    ];
    for limits in limits {
        let mut scenario = Scenario::with_limits(limits);
        scenario.come_online(&[B]);
        scenario.account("alice@a.example");
        for id in ["1", "2"] {
            scenario.sends(B, &chat("alice@a.example", id));
        }
        scenario.assert_received(B, &[]);
        let rows = scenario.rows("alice@a.example");
        for id in ["3", "4"] {
            scenario.sends(B, &chat("alice@a.example", id));
            let head =
                format!("<message to='bob@b.example/x' from='alice@a.example' type='error' id='{id}'>");
            scenario.assert_received(
                B,
                &[&stentor_scenarios::error_with_text(&head, "cancel", "service-unavailable", "at most")],
            );
        }
        assert_eq!(scenario.rows("alice@a.example"), rows, "S113: no row");
        assert_eq!(scenario.log("alice@a.example").len(), 2);
        scenario.come_online(&[A]);
        scenario.sends(B, &chat("alice@a.example", "5"));
        scenario.assert_received(A, &[&live("alice@a.example", "5")]);
        assert_settled(&mut scenario);
    }
}

/// With an offline quota of zero, connected clients still get their messages, and other messages bounce.
#[test]
fn quota_of_zero_does_not_stop_online_users() {
    let limits = [
        UserLimits { offline_messages_max: 0, ..UserLimits::default() },
        UserLimits { offline_bytes_max: 0, ..UserLimits::default() },
    ];
    for limits in limits {
        let mut scenario = Scenario::with_limits(limits);
        scenario.come_online(&[A, B]);
        scenario.sends(B, &chat("alice@a.example", "1"));
        scenario.assert_received(A, &[&live("alice@a.example", "1")]);
        scenario.closes(A);
        scenario.sends(B, &chat("alice@a.example", "2"));
        let head = "<message to='bob@b.example/x' from='alice@a.example' type='error' id='2'>";
        scenario.assert_received(
            B,
            &[&stentor_scenarios::error_with_text(head, "cancel", "service-unavailable", "at most")],
        );
        assert_settled(&mut scenario);
    }
}

/// A message to oneself is one entry of the log. It serves both as outbox and as stored message.
#[test]
fn message_to_oneself_is_stored_once() {
    let mut scenario = Scenario::online(&[A]);
    scenario.enables_sm(A, true);
    scenario.sends(A, &chat("alice@a.example", "1"));
    let log = scenario.log("alice@a.example");
    assert_eq!(log.len(), 1, "{log:?}");
    assert!(log[0].contains(" way='own' to='any' stream='") && log[0].contains(" count='1'"), "{log:?}");
    scenario
        .assert_received(A, &["<message to='alice@a.example' from='alice@a.example/x' type='chat' id='1'>…"]);
    // The message waits for an acknowledgement. After a crash, the number of handled stanzas is still known.
    scenario.restarts();
    scenario.resumes(A, 0);
    scenario.assert_received(A, &["not resumed, handled 1"]);
    scenario.come_online(&[A2]);
    assert_settled(&mut scenario);

    // A message can name another resource of one's own account. It is refused if that resource is missing.
    scenario.come_online(&[A]);
    scenario.sends(A2, &chat(A, "2"));
    scenario.assert_received(A2, &[]);
    scenario.assert_received(
        A,
        &["<message to='alice@a.example/x' from='alice@a.example/y' type='chat' id='2'>…"],
    );
    scenario.sends(A2, "<message to='alice@a.example/none' id='3'><body>b</body></message>");
    let head = "<message to='alice@a.example/y' from='alice@a.example/none' type='error' id='3'>";
    scenario.assert_received(A2, &[&error(head, "cancel", "service-unavailable")]);
    assert_settled(&mut scenario);
}

/// S104: forged elements that only the server may write are removed, with a namespace prefix or without. Elements of
/// others stay.
#[test]
fn forged_ids_and_delays_are_removed() {
    let ours = [
        "<stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='1'/>",
        "<p:stanza-id by='ALICE@A.example' id='2'/>",
        "<stanza-id xmlns='urn:xmpp:sid:0' by='b.example' id='3'/>",
        "<stanza-id xmlns='urn:xmpp:sid:0' id='4'/>",
        "<p:stanza-id by='@' id='5'/>",
        "<delay xmlns='urn:xmpp:delay' from='a.example' stamp='2001-01-01T00:00:00Z'/>",
        "<q:delay from='a.example' stamp='2001-01-01T00:00:00Z'/>",
        "<q:delay from='alice@a.example' stamp='9999-12-31T23:59:59Z'/>",
        "<delay xmlns='urn:xmpp:delay' from='b.example' stamp='2001-01-01T00:00:00Z'/>",
        "<q:delay from='bob@b.example/x' stamp='x'/>",
    ]
    .concat();
    let theirs = "<p:stanza-id by='room@c.example' id='6'/><origin-id xmlns='urn:xmpp:sid:0' id='7'/>\
                  <q:delay from='room@c.example' stamp='2001-01-01T00:00:00Z'/>";
    for (payload, tail) in [
        ("<body>b</body>", "<stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='…'/></message>"),
        ("<no-store xmlns='urn:xmpp:hints'/>", "</message>"),
    ] {
        let mut scenario = Scenario::online(&[A, B]);
        let declared = "xmlns:p='urn:xmpp:sid:0' xmlns:q='urn:xmpp:delay'";
        scenario
            .sends(B, &format!("<message to='alice@a.example' {declared}>{ours}{payload}{theirs}</message>"));
        let got = format!(
            "<message to='alice@a.example' from='bob@b.example/x' {declared}>{payload}{theirs}{tail}"
        );
        scenario.assert_received(A, &[&got]);
    }
}

/// S115: a clock outside the calendar's range gives the last possible date, and no panic.
#[test]
fn extreme_clock_causes_no_panic() {
    for unix in [0, u64::MAX / 2_048, 253_402_300_800_000, i64::MAX as u64] {
        let mut scenario = Scenario::new();
        scenario.now.unix = unix.min(u64::MAX >> 11);
        scenario.come_online(&[B]);
        scenario.account("alice@a.example");
        scenario.sends(B, &chat("alice@a.example", "1"));
        scenario.connects(A);
        scenario.sends(A, "<presence/>");
        let got = scenario.take(A).pop().unwrap();
        assert!(got.contains("<delay xmlns='urn:xmpp:delay' from='a.example' stamp='"), "{got}");
        scenario.sends(A, "<presence type='unavailable'/>");
        scenario.sends(A, "<iq type='get' id='1'><query xmlns='jabber:iq:last'/></iq>");
        scenario.sends(A, "<iq type='get' to='a.example' id='1'><time xmlns='urn:xmpp:time'/></iq>");
        assert_eq!(scenario.take(A).len(), 3);
    }
}

/// An account was removed and created again. Its messages do not count as duplicates of the earlier account's.
#[test]
fn recreated_account_can_send_messages() {
    let mut scenario = Scenario::online(&[A, B]);
    for id in ["1", "2", "3"] {
        scenario.sends(B, &chat("alice@a.example", id));
    }
    scenario.command("bob@b.example", EntityCommand::RemoveAccount);
    scenario.advance_time(60);
    scenario.come_online(&[B]);
    scenario.sends(B, &chat("alice@a.example", "4"));
    scenario.assert_received(A, &[&live("alice@a.example", "4")]);
}

/// Nothing is stored for an account that does not exist.
#[test]
fn missing_account_stores_nothing() {
    let mut scenario = Scenario::online(&[B]);
    for id in ["1", "2", "3"] {
        scenario.sends(B, &chat("nobody@a.example", id));
        scenario.assert_received(B, &["<message …type='error'…"]);
    }
    scenario.sends(B, "<presence to='nobody@a.example' type='subscribe'/>");
    assert_eq!(scenario.rows("nobody@a.example"), 0);
    assert_settled(&mut scenario);
}

/// A client that does not know whether its message arrived sends it again on a new stream, perhaps with `<delay/>`.
/// For one day, the duplicate is not delivered, also after a restart. A message with other content, or one that was
/// rejected, is not a duplicate.
#[test]
fn duplicate_message_is_delivered_once() {
    let message = |to: &str, origin: &str, body: &str, delay: &str| {
        let origin = format!("<origin-id xmlns='urn:xmpp:sid:0' id='{origin}'/>");
        format!("<message to='{to}' type='chat' id='1'><body>{body}</body>{origin}{delay}</message>")
    };
    let delay = "<delay xmlns='urn:xmpp:delay' stamp='2023-11-14T22:13:20Z'/>";
    let alice = "alice@a.example";
    for way in ["closed", "dropped and restarted", "restarted before it was settled"] {
        let mut scenario = Scenario::online(&[A, B]);
        scenario.sends(B, &message(alice, "1", "b", ""));
        assert_eq!(scenario.take(A).len(), 1);
        match way {
            "closed" => scenario.closes(B),
            "restarted before it was settled" => scenario.restarts(),
            _ => {
                scenario.loses_connection(B);
                scenario.advance_time(400);
                scenario.restarts();
            }
        }
        scenario.come_online(&[A, B]);
        scenario.sends(B, &message(alice, "1", "b", delay));
        scenario.sends(B, &message(alice, "1", "b", ""));
        assert_eq!(scenario.take(A).len(), 0, "{way}");
        for other in [message(alice, "2", "b", ""), message(alice, "1", "c", ""), message(A, "1", "b", "")] {
            scenario.sends(B, &other);
            assert_eq!(scenario.take(A).len(), 1, "{way}: {other}");
        }
        scenario.advance_time(25 * 3_600);
        scenario.sends(B, &message(alice, "1", "b", delay));
        assert_eq!(scenario.take(A).len(), 1, "{way}, a day later");
    }
    let mut scenario = Scenario::online(&[B]);
    for _ in 0..2 {
        scenario.sends(B, &message("nobody@a.example", "1", "b", ""));
        scenario.assert_received(B, &["<message …type='error'…"]);
    }
    // Without an origin-id, no message counts as a duplicate.
    scenario.come_online(&[A]);
    for _ in 0..2 {
        scenario.sends(B, &chat(alice, "1"));
        assert_eq!(scenario.take(A).len(), 1);
    }
    // Many messages are remembered, and a crash loses none of them.
    for n in 0..300 {
        scenario.sends(B, &message(alice, &n.to_string(), "b", ""));
    }
    scenario.restarts();
    scenario.come_online(&[A, B]);
    scenario.advance_time(60);
    scenario.clear();
    for n in 0..300 {
        scenario.sends(B, &message(alice, &n.to_string(), "b", delay));
    }
    scenario.assert_received(A, &[]);
    // Messages to oneself are deduplicated too, even if a client received them long ago.
    scenario.sends(A, &message(alice, "own", "b", ""));
    assert_eq!(scenario.take(A).len(), 1);
    scenario.advance_time(60);
    scenario.restarts();
    scenario.come_online(&[A, B]);
    scenario.sends(A, &message(alice, "own", "b", delay));
    scenario.assert_received(A, &[]);
    // Records older than a day are deleted together with the next write.
    let rows = scenario.rows("bob@b.example");
    scenario.advance_time(26 * 3_600);
    scenario.sends(B, &message(alice, "new", "b", ""));
    scenario.advance_time(60);
    assert!(scenario.rows("bob@b.example") <= rows - 4, "{} after {rows}", scenario.rows("bob@b.example"));
}
