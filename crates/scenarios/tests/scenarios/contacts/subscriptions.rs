//! RFC 6121 3: subscriptions between two users, as seen on their streams. The states and all rows of appendix A are
//! tested with `rfc_6121_subscription`.

use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";

/// The roster push of an item to the client's resource.
fn push(to: &str, item: &str) -> String {
    format!(
        "<iq to='{to}' type='set' id='…'><query xmlns='jabber:iq:roster' ver='…'><item {item}/></query></iq>"
    )
}

/// Sends presence of this type to the other user.
fn sends_presence(scenario: &mut Scenario, from: &str, to: &str, kind: &str) {
    scenario.sends(from, &format!("<presence to='{to}' type='{kind}'/>"));
}

/// 3.1: request, approval and presence. 3.3: the end of the subscription.
#[test]
fn request_approve_unsubscribe() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(B, "<presence><show>away</show></presence>");
    scenario.clear();
    // 3.1.2: a request to a full address goes to the bare address. Its `from` is also a bare address.
    scenario
        .sends(A, "<presence to='bob@b.example/x' type='subscribe' id='1'><status>hi</status></presence>");
    scenario.assert_received(A, &[&push(A, "jid='bob@b.example' subscription='none' ask='subscribe'")]);
    scenario.assert_received(
        B,
        &["<presence to='bob@b.example' from='alice@a.example' type='subscribe' id='1'><status>hi</status>\
           </presence>"],
    );
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.assert_received(B, &[&push(B, "jid='alice@a.example' subscription='from'")]);
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='bob@b.example' type='subscribed'/>",
            &push(A, "jid='bob@b.example' subscription='to'"),
            "<presence to='alice@a.example' from='bob@b.example/x'><show>away</show></presence>",
        ],
    );
    // A subscription in the other direction makes it `both`.
    sends_presence(&mut scenario, B, "alice@a.example", "subscribe");
    sends_presence(&mut scenario, A, "bob@b.example", "subscribed");
    scenario.assert_received(
        B,
        &[
            &push(B, "jid='alice@a.example' subscription='from' ask='subscribe'"),
            "<presence to='bob@b.example' from='alice@a.example' type='subscribed'/>",
            &push(B, "jid='alice@a.example' subscription='both'"),
            "<presence to='bob@b.example' from='alice@a.example/x'/>",
        ],
    );
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='bob@b.example' type='subscribe'/>",
            &push(A, "jid='bob@b.example' subscription='both'"),
        ],
    );
    // 3.3: Bob's presence to Alice is withdrawn. His client gets the `unsubscribe` before the push (3.3.3).
    sends_presence(&mut scenario, A, "bob@b.example", "unsubscribe");
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example' from='alice@a.example' type='unsubscribe'/>",
            &push(B, "jid='alice@a.example' subscription='to'"),
        ],
    );
    scenario.assert_received(
        A,
        &[
            &push(A, "jid='bob@b.example' subscription='from'"),
            "<presence to='alice@a.example' from='bob@b.example/x' type='unavailable'/>",
        ],
    );
    // 3.2: Alice cancels Bob's subscription.
    sends_presence(&mut scenario, A, "bob@b.example", "unsubscribed");
    scenario.assert_received(A, &[&push(A, "jid='bob@b.example' subscription='none'")]);
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>",
            "<presence to='bob@b.example' from='alice@a.example' type='unsubscribed'/>",
            &push(B, "jid='alice@a.example' subscription='none'"),
        ],
    );
    // Bob gets no more presence from Alice.
    scenario.sends(A, "<presence><show>dnd</show></presence>");
    scenario.assert_received(B, &[]);
}

/// 3.2, 3.1.2: the request is denied. The contact stays on the roster, without `ask`.
#[test]
fn denied_contact_stays_on_the_roster() {
    let mut scenario = Scenario::online(&[A, B]);
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.clear();
    sends_presence(&mut scenario, B, "alice@a.example", "unsubscribed");
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='bob@b.example' type='unsubscribed'/>",
            &push(A, "jid='bob@b.example' subscription='none'"),
        ],
    );
    // 3.1.3: Bob never had an item for Alice.
    scenario.sends(B, "<iq type='get' id='g'><query xmlns='jabber:iq:roster'/></iq>");
    scenario.assert_received(
        B,
        &["<iq to='bob@b.example/x' type='result' id='g'><query xmlns='jabber:iq:roster' ver='…'/></iq>"],
    );
}

/// 3.1.3: an unanswered request is stored once and unchanged. Each login shows it until it is answered, also after a
/// restart. It is not on the roster.
#[test]
fn subscription_request_is_redelivered_until_handled() {
    let mut scenario = Scenario::online(&[A]);
    scenario.account("bob@b.example");
    scenario.sends(
        A,
        "<presence to='bob@b.example' type='subscribe' id='1'><status>hi</status><n xmlns='n'>A</n></presence>",
    );
    scenario.sends(A, "<presence to='bob@b.example' type='subscribe' id='2'/>");
    let request = "<presence to='bob@b.example' from='alice@a.example' type='subscribe' id='1'>\
                   <status>hi</status><n xmlns='n'>A</n></presence>";
    for _ in 0..2 {
        scenario.connects(B);
        scenario.sends(B, "<iq type='get' id='g'><query xmlns='jabber:iq:roster'/></iq>");
        scenario.assert_received(B, &["<iq …><query xmlns='jabber:iq:roster' ver='…'/></iq>"]);
        scenario.sends(B, "<presence/>");
        scenario.assert_received(B, &["<presence to='bob@b.example' from='bob@b.example/x'/>", request]);
        // It is shown only once in a session.
        scenario.sends(B, "<presence><show>away</show></presence>");
        scenario.assert_received(
            B,
            &["<presence to='bob@b.example' from='bob@b.example/x'><show>away</show></presence>"],
        );
        scenario.closes(B);
        scenario.restarts();
    }
    scenario.connects(B);
    scenario.sends(B, "<presence/>");
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.connects("bob@b.example/y");
    scenario.sends("bob@b.example/y", "<presence/>");
    let own = "<presence to='bob@b.example' from='bob@b.example/";
    scenario.assert_received(
        "bob@b.example/y",
        &[&format!("{own}y'/>"), &format!("{own}x'><delay …/></presence>")],
    );
}

/// 2.2: requests go to available resources. Responses and pushes go to interested ones.
#[test]
fn only_interested_resources_get_roster_pushes() {
    let mut scenario = Scenario::online(&[A]);
    scenario.account("bob@b.example");
    scenario.connects("bob@b.example/interested");
    scenario
        .sends("bob@b.example/interested", "<iq type='get' id='g'><query xmlns='jabber:iq:roster'/></iq>");
    scenario.connects("bob@b.example/available");
    scenario.sends("bob@b.example/available", "<presence/>");
    scenario.clear();
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.assert_received("bob@b.example/interested", &[]);
    scenario.assert_received("bob@b.example/available", &["<presence …type='subscribe'/>"]);
    sends_presence(&mut scenario, "bob@b.example/available", "alice@a.example", "subscribed");
    scenario.assert_received(
        "bob@b.example/interested",
        &[&push("bob@b.example/interested", "jid='alice@a.example' subscription='from'")],
    );
    sends_presence(&mut scenario, A, "bob@b.example", "unsubscribe");
    scenario.assert_received("bob@b.example/available", &[]);
    scenario.assert_received(
        "bob@b.example/interested",
        &["<presence …type='unsubscribe'/>", "<iq …subscription='none'/></query></iq>"],
    );
}

/// 3.4: a pre-approval is visible on the roster, and the next request uses it. `unsubscribed` cancels it. Neither is
/// sent to the contact.
#[test]
fn pre_approval() {
    let mut scenario = Scenario::online(&[A, B]);
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.assert_received(B, &[&push(B, "jid='alice@a.example' subscription='none' approved='true'")]);
    sends_presence(&mut scenario, B, "alice@a.example", "unsubscribed");
    scenario.assert_received(B, &[&push(B, "jid='alice@a.example' subscription='none'")]);
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.take(B);
    // 4.3.2: a probe from a contact without a subscription does not cancel the pre-approval.
    scenario.sends(A, "<presence to='bob@b.example' type='probe' id='p'/>");
    scenario.assert_received(A, &[]);
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.assert_received(
        A,
        &[
            &push(A, "jid='bob@b.example' subscription='none' ask='subscribe'"),
            "<presence to='alice@a.example' from='bob@b.example' type='subscribed'/>",
            &push(A, "jid='bob@b.example' subscription='to'"),
            "<presence to='alice@a.example' from='bob@b.example/x'/>",
        ],
    );
    scenario.assert_received(B, &[&push(B, "jid='alice@a.example' subscription='from'")]);
}

/// 2.5.2: removal ends both subscriptions.
#[test]
fn removed_contact_loses_both_subscriptions() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends("alice@a.example", "bob@b.example");
    scenario.sends(
        A,
        "<iq type='set' id='s'><query xmlns='jabber:iq:roster'>\
         <item jid='bob@b.example' subscription='remove'/></query></iq>",
    );
    scenario.assert_received(
        B,
        &[
            "<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>",
            "<presence to='bob@b.example' from='alice@a.example' type='unsubscribe'/>",
            &push(B, "jid='alice@a.example' subscription='to'"),
            "<presence to='bob@b.example' from='alice@a.example' type='unsubscribed'/>",
            &push(B, "jid='alice@a.example' subscription='none'"),
        ],
    );
    scenario.assert_received(
        A,
        &[
            &push(A, "jid='bob@b.example' subscription='remove'"),
            "<iq to='alice@a.example/x' type='result' id='s'/>",
            "<presence to='alice@a.example' from='bob@b.example/x' type='unavailable'/>",
        ],
    );
}

/// S110: responses without a request change nothing, and are not shown.
#[test]
fn unsolicited_responses_change_nothing() {
    for kind in ["subscribed", "unsubscribe", "unsubscribed"] {
        let mut scenario = Scenario::online(&[A, B]);
        sends_presence(&mut scenario, A, "bob@b.example", kind);
        scenario.assert_received(B, &[]);
        scenario.sends(B, "<iq type='get' id='g'><query xmlns='jabber:iq:roster'/></iq>");
        scenario.assert_received(B, &["<iq …><query xmlns='jabber:iq:roster' ver='…'/></iq>"]);
    }
    // Presence to the sender's own account, and to a server.
    let mut scenario = Scenario::online(&[A]);
    for kind in ["subscribe", "subscribed", "unsubscribe", "unsubscribed"] {
        sends_presence(&mut scenario, A, "alice@a.example", kind);
        scenario.assert_received(A, &[]);
        sends_presence(&mut scenario, A, "b.example", kind);
        let head = "<presence to='alice@a.example/x' from='b.example' type='error'>";
        scenario.assert_received(A, &[&error(head, "cancel", "service-unavailable")]);
    }
}

/// A crash between request and response loses neither.
#[test]
fn subscription_survives_a_restart() {
    let mut scenario = Scenario::online(&[A, B]);
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.restarts();
    scenario.come_online(&[B]);
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.restarts();
    scenario.connects(A);
    scenario.sends(A, "<iq type='get' id='g'><query xmlns='jabber:iq:roster'/></iq>");
    scenario.assert_received(A, &["<iq …><item jid='bob@b.example' subscription='to'/></query></iq>"]);
}

/// 3.1.5: after a late approval, presence goes to the clients that are available then.
#[test]
fn presence_follows_a_late_approval() {
    let mut scenario = Scenario::online(&[A, B]);
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.loses_forwards = true;
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    scenario.closes(A);
    scenario.come_online(&[A]);
    scenario.assert_received(A, &[]);
    scenario.loses_forwards = false;
    scenario.advance_time(10);
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='bob@b.example' type='subscribed'/>",
            &push(A, "jid='bob@b.example' subscription='to'"),
            "<presence to='alice@a.example' from='bob@b.example/x'/>",
        ],
    );
    // If the approval was cancelled before it arrived, no presence follows.
    let mut scenario = Scenario::online(&[A, B]);
    sends_presence(&mut scenario, A, "bob@b.example", "subscribe");
    scenario.loses_forwards = true;
    sends_presence(&mut scenario, B, "alice@a.example", "subscribed");
    sends_presence(&mut scenario, B, "alice@a.example", "unsubscribed");
    scenario.clear();
    scenario.loses_forwards = false;
    scenario.advance_time(10);
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='bob@b.example' type='subscribed'/>",
            &push(A, "jid='bob@b.example' subscription='to'"),
            "<presence to='alice@a.example' from='bob@b.example' type='unsubscribed'/>",
            &push(A, "jid='bob@b.example' subscription='none'"),
        ],
    );
}

#[test]
fn request_beyond_a_limit_gets_an_error() {
    let mut scenario = Scenario::new();
    scenario.account("star@a.example");
    let mut subscribe = |number: usize, status: &str| {
        let fan = format!("fan{number}@b.example/x");
        scenario.account(stentor_scenarios::bare(&fan).as_str());
        scenario.connects(&fan);
        scenario.sends(&fan, "<presence/>");
        scenario.sends(
            &fan,
            &format!("<presence to='star@a.example' type='subscribe'><status>{status}</status></presence>"),
        );
        scenario.take(&fan).into_iter().find(|stanza| stanza.contains("type='error'"))
    };
    assert!(subscribe(0, &"x".repeat(9_000)).unwrap().contains("8192 bytes"));
    for number in 1..=500 {
        assert_eq!(subscribe(number, "hi"), None);
    }
    assert!(subscribe(501, "hi").unwrap().contains("500 pending subscription requests"));
}
