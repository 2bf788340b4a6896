//! XEP-0077: a client changes its account's password, and removes the account.

use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";

fn set(scenario: &mut Scenario, to: &str, payload: &str) {
    scenario.sends(
        A,
        &format!("<iq type='set' id='1'{to}><query xmlns='jabber:iq:register'>{payload}</query></iq>"),
    );
}

#[test]
fn registration_query_reports_existing_account() {
    let mut scenario = Scenario::online(&[A]);
    scenario.sends(A, "<iq type='get' id='1' to='a.example'><query xmlns='jabber:iq:register'/></iq>");
    scenario.assert_received(
        A,
        &["<iq to='alice@a.example/x' from='a.example' type='result' id='1'>\
           <query xmlns='jabber:iq:register'><registered/><instructions>You have an account. To change its password, give your username and the new \
           password.</instructions><username>alice</username><password/></query></iq>"],
    );
}

/// 3.3: the other sessions of the account end. The one that changed the password continues.
#[test]
fn password_change_ends_other_sessions() {
    for to in ["", " to='a.example'", " to='alice@a.example'"] {
        let mut scenario = Scenario::online(&[A, A2]);
        set(&mut scenario, to, "<username>Alice</username><password>new</password>");
        scenario.assert_received(
            A,
            &["<iq to='alice@a.example/x'… type='result' id='1'/>", "<presence …/y' type='unavailable'/>"],
        );
        scenario.assert_received(A2, &["end: reset"]);
        let credentials = scenario.memory.rows().any(|row| format!("{row:?}").contains("\\\"new\\\":1"));
        assert!(credentials, "the new keys are stored");
    }
    let rows = [
        ("<username>alice</username>", "modify", "bad-request"),
        ("<password>new</password>", "modify", "bad-request"),
        ("<username>alice</username><password/>", "modify", "not-acceptable"),
        ("<username>bob</username><password>new</password>", "auth", "forbidden"),
        ("", "modify", "bad-request"),
    ];
    let mut scenario = Scenario::online(&[A, A2]);
    for (payload, kind, condition) in rows {
        set(&mut scenario, "", payload);
        let head = "<iq to='alice@a.example/x' type='error' id='1'>";
        scenario.assert_received(A, &[&error(head, kind, condition)]);
        scenario.assert_received(A2, &[]);
    }
}

/// Requests that were in flight when the account was removed must not store anything for the next owner of the name.
#[test]
fn nothing_is_written_after_removal() {
    let mut scenario = Scenario::online(&[A]);
    let publish = "<publish node='urn:xmpp:bookmarks:1'><item id='den@rooms.a.example'>\
                   <conference xmlns='urn:xmpp:bookmarks:1'/></item></publish>";
    let iq = |payload: &str| format!("<iq type='set' id='1'>{payload}</iq>");
    scenario.sends_together(
        A,
        &[
            iq(&format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{publish}</pubsub>")),
            iq("<vCard xmlns='vcard-temp'><FN>Alice</FN></vCard>"),
            iq("<query xmlns='jabber:iq:private'><notes xmlns='x:notes'>secret</notes></query>"),
            iq("<query xmlns='jabber:iq:register'><remove/></query>"),
        ],
    );
    assert_eq!(scenario.take(A).last().unwrap(), "end: not-authorized");
    scenario.advance_time(10);
    assert_eq!(scenario.rows("alice@a.example"), 0);
}

/// 3.2: the account, its roster and its messages are deleted, and its subscriptions end.
#[test]
fn removed_account_leaves_no_data() {
    const B: &str = "bob@b.example/x";
    let mut scenario = Scenario::online(&[A, A2, B]);
    scenario.befriends("alice@a.example", "bob@b.example");
    set(&mut scenario, "", "<remove/><username>alice</username>");
    scenario.assert_received(
        A,
        &[&error("<iq to='alice@a.example/x' type='error' id='1'>", "modify", "bad-request")],
    );
    set(&mut scenario, " to='b.example'", "<remove/>");
    let head = "<iq to='alice@a.example/x' from='b.example' type='error' id='1'>";
    scenario.assert_received(A, &[&error(head, "cancel", "service-unavailable")]);
    set(&mut scenario, "", "<remove/>");
    let got = scenario.take(A);
    assert_eq!(got.first().unwrap(), "<iq to='alice@a.example/x' type='result' id='1'/>");
    assert_eq!(got.last().unwrap(), "end: not-authorized");
    assert_eq!(scenario.take(A2).last().unwrap(), "end: not-authorized");
    let got = scenario.take(B).join("\n");
    for expected in [
        "from='alice@a.example/x' type='unavailable'",
        "from='alice@a.example/y' type='unavailable'",
        "from='alice@a.example' type='unsubscribe'",
        "from='alice@a.example' type='unsubscribed'",
        "subscription='none'",
    ] {
        assert!(got.contains(expected), "{expected}: {got}");
    }
    scenario.advance_time(stentor_scenarios::SENDERS_RETENTION_SECONDS);
    assert_eq!(scenario.rows("alice@a.example"), 0);
    scenario.connects(A);
    scenario.assert_received(A, &["no resource: not-allowed"]);
}
