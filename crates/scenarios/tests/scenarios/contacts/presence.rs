//! RFC 6121 4: presence.

use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const A2: &str = "alice@a.example/y";
const B: &str = "bob@b.example/x";

/// 4.2, 4.4, 4.5: initial, later and unavailable presence goes to contacts and to all resources of the account, the
/// sender included.
#[test]
fn presence_reaches_contacts_and_own_resources() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends("alice@a.example", "bob@b.example");
    scenario.connects(A2);
    scenario.sends(A2, "<presence id='1'><show>chat</show><priority>5</priority></presence>");
    let initial = "from='alice@a.example/y' id='1'><show>chat</show><priority>5</priority></presence>";
    scenario.assert_received(A, &[&format!("<presence to='alice@a.example' {initial}")]);
    scenario.assert_received(B, &[&format!("<presence to='bob@b.example' {initial}")]);
    scenario.assert_received(
        A2,
        &[
            &format!("<presence to='alice@a.example' {initial}"),
            "<presence to='alice@a.example' from='alice@a.example/x'><delay …/></presence>",
            // 4.3: the response to the probe that was sent to Bob.
            "<presence to='alice@a.example/y' from='bob@b.example/x'><delay …/></presence>",
        ],
    );
    scenario.sends(A2, "<presence><show>dnd</show></presence>");
    for (client, to) in [(A, "alice@a.example"), (A2, "alice@a.example"), (B, "bob@b.example")] {
        let subsequent = format!("<presence to='{to}' from='alice@a.example/y'><show>dnd</show></presence>");
        scenario.assert_received(client, &[&subsequent]);
    }
    scenario.sends(A2, "<presence type='unavailable'><status>bye</status></presence>");
    for (client, to) in [(A, "alice@a.example"), (A2, "alice@a.example"), (B, "bob@b.example")] {
        let gone = format!(
            "<presence to='{to}' from='alice@a.example/y' type='unavailable'><status>bye</status></presence>"
        );
        scenario.assert_received(client, &[&gone]);
    }
    // 4.5.2: a second `unavailable` is ignored. Presence after it is initial presence again.
    scenario.sends(A2, "<presence type='unavailable'/>");
    scenario.assert_received(B, &[]);
    scenario.sends(A2, "<presence/>");
    scenario.assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/y'/>"]);
    // 4.5.2: the stream ends without `unavailable`.
    scenario.take(A);
    scenario.closes(A2);
    scenario
        .assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/y' type='unavailable'/>"]);
    scenario.assert_received(
        A,
        &["<presence to='alice@a.example' from='alice@a.example/y' type='unavailable'/>"],
    );
}

/// Presence goes only to subscribers.
#[test]
fn presence_goes_only_to_subscribers() {
    let mut scenario = Scenario::online(&[A, B]);
    // Alice is subscribed to Bob, but Bob is not subscribed to Alice.
    scenario.sends(A, "<presence to='bob@b.example' type='subscribe'/>");
    scenario.sends(B, "<presence to='alice@a.example' type='subscribed'/>");
    scenario.clear();
    scenario.sends(A, "<presence><show>away</show></presence>");
    scenario.assert_received(B, &[]);
    scenario.sends(B, "<presence><show>away</show></presence>");
    scenario.take(B);
    let shown = "<presence to='alice@a.example' from='bob@b.example/x'><show>away</show></presence>";
    scenario.take(A);
    scenario.sends(B, "<presence><show>away</show></presence>");
    scenario.assert_received(A, &[shown]);
    scenario.advance_time(60);
    // At login, only contacts whose presence the account is subscribed to are probed.
    scenario.closes(A);
    scenario.connects(A);
    scenario.clear();
    scenario.sends(A, "<presence/>");
    scenario.assert_received(
        A,
        &[
            "<presence to='alice@a.example' from='alice@a.example/x'/>",
            "<presence to='alice@a.example/x' from='bob@b.example/x'><show>away</show>\
             <delay xmlns='urn:xmpp:delay' from='bob@b.example' stamp='2023-11-14T22:13:20.000Z'/></presence>",
        ],
    );
    scenario.assert_received(B, &[]);
}

/// 4.7.2.3.
#[test]
fn invalid_priority_is_refused() {
    let rows = [
        ("0", true),
        ("127", true),
        ("-128", true),
        ("+1", true),
        (" 1 ", true),
        ("128", false),
        ("-129", false),
        ("", false),
        ("high", false),
        ("1.5", false),
    ];
    for (priority, is_valid) in rows {
        let mut scenario = Scenario::online(&[A]);
        scenario.sends(A, &format!("<presence id='p'><priority>{priority}</priority></presence>"));
        let head = "<presence to='alice@a.example/x' type='error' id='p'>";
        let expected = if is_valid {
            "<presence to='alice@a.example' from='alice@a.example/x' id='p'>…".to_owned()
        } else {
            error(head, "modify", "bad-request")
        };
        scenario.assert_received(A, &[&expected]);
    }
}

/// 4.3.2, 4.3.2.1, and S109: probes.
#[test]
fn probe_response_depends_on_subscription() {
    // Columns: description, whether Bob is subscribed, Alice's presence if she exists, the address that Bob probes,
    // and the response.
    let delay = "<delay xmlns='urn:xmpp:delay' from='alice@a.example' stamp='2023-11-14T22:13:20.000Z'/>";
    let unsubscribed =
        |of: &str| format!("<presence to='bob@b.example/x' from='{of}' type='unsubscribed' id='p'/>");
    let rows: &[(&str, bool, Option<&str>, &str, String)] = &[
        (
            "available",
            true,
            Some("<presence id='1'><show>away</show></presence>"),
            "alice@a.example",
            format!(
                "<presence to='bob@b.example/x' from='alice@a.example/x' id='1'><show>away</show>{delay}</presence>"
            ),
        ),
        (
            "available, asked by full JID: only that",
            true,
            Some("<presence id='1'><show>away</show></presence>"),
            "alice@a.example/x",
            "<presence to='bob@b.example/x' from='alice@a.example/x' id='p'/>".into(),
        ),
        (
            "another full JID",
            true,
            Some("<presence id='1'/>"),
            "alice@a.example/y",
            "<presence to='bob@b.example/x' from='alice@a.example/y' type='unavailable' id='p'/>".into(),
        ),
        (
            "away",
            true,
            Some("<presence type='unavailable'><status>secret</status></presence>"),
            "alice@a.example",
            format!(
                "<presence to='bob@b.example/x' from='alice@a.example' type='unavailable' id='p'>{delay}</presence>"
            ),
        ),
        ("a stranger", false, Some("<presence/>"), "alice@a.example", unsubscribed("alice@a.example")),
        (
            "a stranger, full JID",
            false,
            Some("<presence/>"),
            "alice@a.example/x",
            unsubscribed("alice@a.example"),
        ),
        ("nobody", false, None, "nobody@a.example", unsubscribed("nobody@a.example")),
        ("nobody, full JID", false, None, "nobody@a.example/x", unsubscribed("nobody@a.example")),
    ];
    for (row, is_contact, alice, to, expected) in rows {
        let mut scenario = Scenario::online(&[B]);
        if let Some(presence) = alice {
            scenario.come_online(&[A]);
            scenario.sends(A, presence);
            if *is_contact {
                scenario.befriends("alice@a.example", "bob@b.example");
            } else {
                // Bob has requested a subscription, so his client gets the response to the probe.
                scenario.sends(B, "<presence to='alice@a.example' type='subscribe'/>");
            }
        } else {
            scenario.sends(B, "<presence to='nobody@a.example' type='subscribe'/>");
        }
        scenario.clear();
        scenario.sends(B, &format!("<presence to='{to}' type='probe' id='p'/>"));
        let got: Vec<String> =
            scenario.take(B).into_iter().filter(|stanza| stanza.starts_with("<presence ")).collect();
        // An `unsubscribed` is addressed to the account (3.2.3).
        let expected = expected.replace(
            "to='bob@b.example/x' from='alice@a.example' type='unsub",
            "to='bob@b.example' from='alice@a.example' type='unsub",
        );
        let expected = expected.replace(
            "to='bob@b.example/x' from='nobody@a.example' type='unsub",
            "to='bob@b.example' from='nobody@a.example' type='unsub",
        );
        assert_eq!(got, [expected], "RFC 6121 4.3.2: {row}");
    }
}

/// 4.6: directed presence, and the `unavailable` that ends it.
#[test]
fn unavailable_follows_directed_presence() {
    let unavailable = "<presence to='bob@b.example/x' from='alice@a.example/x' type='unavailable'/>";
    // Columns: description, the presence that Alice sends after her directed presence, and the presence that Bob
    // gets.
    let rows: &[(&str, &[&str], &[&str])] = &[
        ("broadcasts are not for him", &["<presence><show>away</show></presence>"], &[]),
        ("unavailable to all", &["<presence type='unavailable'/>"], &[unavailable]),
        ("unavailable to him", &["<presence to='bob@b.example/x' type='unavailable'/>"], &[unavailable]),
        (
            "told once",
            &["<presence to='bob@b.example/x' type='unavailable'/>", "<presence type='unavailable'/>"],
            &[unavailable],
        ),
    ];
    for (row, stanzas, expected) in rows {
        let mut scenario = Scenario::online(&[A, B]);
        scenario.sends(A, "<presence to='bob@b.example/x'><show>chat</show></presence>");
        let shown = "<presence to='bob@b.example/x' from='alice@a.example/x'><show>chat</show></presence>";
        scenario.assert_received(B, &[shown]);
        for stanza in stanzas.iter() {
            scenario.sends(A, stanza);
        }
        assert_eq!(scenario.take(B), *expected, "RFC 6121 4.6: {row}");
    }
    // 4.6.3: `unavailable` also follows if the resource is not available, and if the stream just ends.
    let mut scenario = Scenario::online(&[B]);
    scenario.account("alice@a.example");
    scenario.connects(A);
    scenario.sends(A, "<presence to='bob@b.example/x'/>");
    scenario.take(B);
    // 4.6.6: Bob may probe this resource. The response only says that it is available.
    scenario.sends(B, "<presence to='alice@a.example/x' type='probe' id='p'/>");
    scenario.assert_received(B, &["<presence to='bob@b.example/x' from='alice@a.example/x' id='p'/>"]);
    scenario.closes(A);
    scenario.assert_received(B, &[unavailable]);
    // 4.6.1: a contact who has left gets no `unavailable`.
    scenario.connects(A);
    scenario.sends(A, "<presence to='bob@b.example/x'/>");
    scenario.sends(B, "<presence to='alice@a.example/x' type='unavailable'/>");
    scenario.clear();
    scenario.closes(A);
    scenario.assert_received(B, &[]);
}

/// 4.6.1: a subscriber gets presence once, even if directed presence was sent too.
#[test]
fn subscriber_gets_unavailable_once() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(A, "<presence to='bob@b.example'/>");
    scenario.befriends("alice@a.example", "bob@b.example");
    scenario.sends(A, "<presence to='alice@a.example/y'/>");
    scenario.sends(A, "<presence type='unavailable'/>");
    scenario
        .assert_received(B, &["<presence to='bob@b.example' from='alice@a.example/x' type='unavailable'/>"]);
    scenario.assert_received(
        A,
        &["<presence to='alice@a.example' from='alice@a.example/x' type='unavailable'/>"],
    );
}

/// S109: a non-contact sends requests to the bare and the full address of an account. Except for the address, each
/// response has the same bytes as for an account that does not exist.
#[test]
fn non_contact_cannot_detect_an_account() {
    let requests = [
        "<presence to='TO' type='probe' id='1'/>",
        "<presence to='TO' type='subscribe' id='1'/>",
        "<presence to='TO' type='unsubscribe' id='1'/>",
        "<presence to='TO' type='subscribed' id='1'/>",
        "<presence to='TO' type='unsubscribed' id='1'/>",
        "<presence to='TO' id='1'/>",
        "<presence to='TO' type='unavailable' id='1'/>",
        "<iq to='TO' type='get' id='1'><query xmlns='jabber:iq:last'/></iq>",
        "<iq to='TO' type='get' id='1'><query xmlns='jabber:iq:version'/></iq>",
        "<iq to='TO' type='get' id='1'><query xmlns='jabber:iq:roster'/></iq>",
        "<iq to='TO' type='set' id='1'><query xmlns='jabber:iq:register'><remove/></query></iq>",
        "<iq to='TO' type='get' id='1'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>",
        "<iq to='TO' type='get' id='1'><query xmlns='http://jabber.org/protocol/disco#items' node='n'/></iq>",
        "<iq to='TO' type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>",
        "<iq to='TO' type='set' id='1'><anything xmlns='anything'/></iq>",
        "<message to='TO' type='groupchat' id='1'><body>b</body></message>",
        "<message to='TO' type='headline' id='1'><body>b</body></message>",
    ];
    for request in requests {
        for resource in ["", "/x"] {
            let responses = |name: &str| {
                let mut scenario = Scenario::online(&[A, B]);
                let to = format!("{name}@a.example{resource}");
                scenario.sends(B, &request.replace("TO", &to));
                let responses = scenario.take(B).into_iter().map(|response| response.replace(name, "NAME"));
                responses.collect::<Vec<_>>()
            };
            let alice = responses("alice");
            let nobody = responses("nobody");
            if request.starts_with("<presence ") || resource.is_empty() {
                assert_eq!(alice, nobody, "S109: {request} to …{resource}");
            } else {
                // The resource exists, so the stanza is delivered to it, as file transfer and ad-hoc commands need.
                // The server itself does not respond.
                assert!(alice.is_empty() || alice == nobody, "S109: {request} to …{resource}: {alice:?}");
            }
        }
    }
}

/// A server ignores presence and probes that are sent to it.
#[test]
fn server_ignores_presence_and_probes() {
    let mut scenario = Scenario::online(&[A]);
    for stanza in ["<presence to='b.example'/>", "<presence to='b.example' type='probe'/>"] {
        scenario.sends(A, stanza);
        scenario.assert_received(A, &[]);
    }
    // 4.7.1: presence of these types needs an address.
    for kind in ["probe", "subscribe", "subscribed", "unsubscribe", "unsubscribed"] {
        scenario.sends(A, &format!("<presence type='{kind}' id='1'/>"));
        let head = "<presence to='alice@a.example/x' type='error' id='1'>";
        scenario.assert_received(A, &[&error(head, "modify", "bad-request")]);
    }
}
