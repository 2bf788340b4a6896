//! Responses of the server for itself and for accounts: XEP-0012, 0030, 0092, 0115, 0157, 0199, 0202.

use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";

/// The payload of a result, or type and condition of an error.
type ExpectedIqResult<'a> = Result<&'a str, (&'a str, &'a str)>;

#[track_caller]
fn check(scenario: &mut Scenario, to: &str, kind: &str, payload: &str, expected: ExpectedIqResult) {
    let (attribute, from) = if to.is_empty() {
        (String::new(), String::new())
    } else {
        (format!(" to='{to}'"), format!(" from='{to}'"))
    };
    scenario.sends(A, &format!("<iq type='{kind}' id='1'{attribute}>{payload}</iq>"));
    let head = |kind: &str| format!("<iq to='alice@a.example/x'{from} type='{kind}' id='1'");
    let expected = match expected {
        Ok("") => format!("{}/>", head("result")),
        Ok(payload) => format!("{}>{payload}</iq>", head("result")),
        Err((kind, condition)) => error(&format!("{}>", head("error")), kind, condition),
    };
    scenario.assert_received(A, &[&expected]);
}

const UNAVAILABLE: ExpectedIqResult = Err(("cancel", "service-unavailable"));
const NOT_ALLOWED: ExpectedIqResult = Err(("cancel", "not-allowed"));

/// All occupants of a room request the vCard of a user who joins.
#[test]
fn concurrent_vcard_requests_all_get_a_response() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(A, "<iq type='set' id='s'><vCard xmlns='vcard-temp'><FN>Alice</FN></vCard></iq>");
    let request =
        |id: usize| format!("<iq type='get' id='{id}' to='alice@a.example'><vCard xmlns='vcard-temp'/></iq>");
    scenario.sends_together(B, &(0..300).map(request).collect::<Vec<_>>());
    let got = scenario.take(B);
    assert_eq!(got.iter().filter(|response| response.contains("<FN>Alice</FN>")).count(), 300);
}

#[test]
fn server_answers_standard_requests() {
    let rows: &[(&str, &str, &str, ExpectedIqResult)] = &[
        // XEP-0199 4.1, 4.2: a ping is a get, never a set.
        ("", "get", "<ping xmlns='urn:xmpp:ping'/>", Ok("")),
        ("alice@a.example", "get", "<ping xmlns='urn:xmpp:ping'/>", Ok("")),
        ("a.example", "get", "<ping xmlns='urn:xmpp:ping'/>", Ok("")),
        ("b.example", "get", "<ping xmlns='urn:xmpp:ping'/>", Ok("")),
        ("a.example", "set", "<ping xmlns='urn:xmpp:ping'/>", NOT_ALLOWED),
        (
            "elsewhere.example",
            "get",
            "<ping xmlns='urn:xmpp:ping'/>",
            Err(("cancel", "remote-server-not-found")),
        ),
        // XEP-0092 2.
        (
            "a.example",
            "get",
            "<query xmlns='jabber:iq:version'/>",
            Ok("<query xmlns='jabber:iq:version'><name>Stentor</name><version>1.2.3</version></query>"),
        ),
        // XEP-0202 3.
        (
            "a.example",
            "get",
            "<time xmlns='urn:xmpp:time'/>",
            Ok("<time xmlns='urn:xmpp:time'><tzo>+00:00</tzo><utc>2023-11-14T22:13:20.000Z</utc></time>"),
        ),
        ("a.example", "set", "<time xmlns='urn:xmpp:time'/>", NOT_ALLOWED),
        // XEP-0012 5: the time since the server started.
        (
            "a.example",
            "get",
            "<query xmlns='jabber:iq:last'/>",
            Ok("<query xmlns='jabber:iq:last' seconds='3600'/>"),
        ),
        ("a.example", "set", "<query xmlns='jabber:iq:last'/>", NOT_ALLOWED),
        // XEP-0012 3: a client of the account is connected.
        ("", "get", "<query xmlns='jabber:iq:last'/>", Ok("<query xmlns='jabber:iq:last' seconds='0'/>")),
        // XEP-0030 3, 4.
        (
            "",
            "get",
            "<query xmlns='http://jabber.org/protocol/disco#info'/>",
            Ok("<query xmlns='http://jabber.org/protocol/disco#info'>\
                <identity category='account' type='registered'/>…</query>"),
        ),
        (
            "",
            "get",
            "<query xmlns='http://jabber.org/protocol/disco#info' node='n'/>",
            Err(("cancel", "item-not-found")),
        ),
        (
            "a.example",
            "get",
            "<query xmlns='http://jabber.org/protocol/disco#items'/>",
            Ok("<query xmlns='http://jabber.org/protocol/disco#items'>\
                <item jid='rooms.a.example' name='Rooms'/><item jid='pubsub.a.example' name='Nodes'/></query>"),
        ),
        (
            "a.example",
            "get",
            "<query xmlns='http://jabber.org/protocol/disco#items' node='n'/>",
            Err(("cancel", "item-not-found")),
        ),
        (
            "a.example",
            "get",
            "<query xmlns='http://jabber.org/protocol/disco#info' node='n'/>",
            Err(("cancel", "item-not-found")),
        ),
        // The session request of RFC 3921 has no effect.
        ("", "set", "<session xmlns='urn:ietf:params:xml:ns:xmpp-session'/>", Ok("")),
        // RFC 6120 10.3.3: an unknown request.
        ("", "get", "<anything xmlns='anything'/>", UNAVAILABLE),
        ("a.example", "set", "<anything xmlns='anything'/>", UNAVAILABLE),
    ];
    let mut scenario = Scenario::online(&[A]);
    for (to, kind, payload, expected) in rows {
        check(&mut scenario, to, kind, payload, *expected);
    }
    for kind in ["result", "error"] {
        for to in ["", " to='a.example'", " to='alice@a.example'"] {
            scenario.sends(A, &format!("<iq type='{kind}' id='1'{to}/>"));
            scenario.assert_received(A, &[]);
        }
    }
}

/// XEP-0030 8: a non-contact gets the same response whether or not the account exists.
#[test]
fn non_contact_gets_no_disco_items() {
    for account in ["alice@a.example", "nobody@a.example"] {
        for node in ["", " node='n'"] {
            let mut scenario = Scenario::online(&[A, B]);
            let query = format!("<query xmlns='http://jabber.org/protocol/disco#items'{node}/>");
            scenario.sends(B, &format!("<iq type='get' id='1' to='{account}'>{query}</iq>"));
            let empty = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
            scenario.assert_received(
                B,
                &[&format!("<iq to='{B}' from='{account}' type='result' id='1'>{empty}</iq>")],
            );
        }
    }
}

/// XEP-0030 3, XEP-0157 2: the server lists each feature once, and the contact addresses of the host.
#[test]
fn the_server_describes_itself() {
    let mut scenario = Scenario::online(&[A]);
    scenario.sends(
        A,
        "<iq type='get' id='1' to='b.example'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>",
    );
    let got = scenario.take(A).pop().unwrap();
    let features: Vec<&str> =
        got.split("<feature var='").skip(1).filter_map(|f| f.split('\'').next()).collect();
    for feature in [
        "http://jabber.org/protocol/caps",
        "http://jabber.org/protocol/disco#info",
        "http://jabber.org/protocol/disco#items",
        "http://jabber.org/protocol/pubsub#filtered-notifications",
        "http://jabber.org/protocol/pubsub#publish-options",
        "jabber:iq:last",
        "jabber:iq:register",
        "jabber:iq:version",
        "msgoffline",
        "urn:xmpp:ping",
        "urn:xmpp:time",
    ] {
        assert_eq!(features.iter().filter(|other| **other == feature).count(), 1, "{feature}: {got}");
    }
    assert!(got.contains("<identity category='server' type='im' name='Stentor'/>"), "{got}");
    assert!(got.contains("<identity category='pubsub' type='pep'/>"), "{got}");
    let form = "<x xmlns='jabber:x:data' type='result'>\
                <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/network/serverinfo</value></field>\
                <field var='abuse-addresses' type='list-multi'><value>xmpp:abuse@b.example</value></field></x>";
    assert!(got.contains(form), "{got}");
}

/// XEP-0115 6.2, 6.3: the stream features name a node. It has the same features as the server.
#[test]
fn capabilities_node_has_the_servers_features() {
    let contacts = vec![("abuse-addresses".to_owned(), vec!["mailto:abuse@a.example".to_owned()])];
    let host = stentor_entity_core::HostProfile { contacts, ..Default::default() };
    let caps = stentor_accounts::server_caps(&host);
    assert_eq!(caps.attribute("hash"), Some("sha-1"));
    let node = format!("{}#{}", caps.attribute("node").unwrap(), caps.attribute("ver").unwrap());
    let mut scenario = Scenario::online(&[A]);
    let mut request = |node: &str| {
        let query = format!("<query xmlns='http://jabber.org/protocol/disco#info'{node}/>");
        scenario.sends(A, &format!("<iq type='get' id='1' to='a.example'>{query}</iq>"));
        scenario.take(A).pop().unwrap()
    };
    let node = format!(" node='{node}'");
    assert_eq!(request(&node).replace(&node, ""), request(""));
    assert!(request(&node).contains(&node));
}

/// XEP-0012 3: contacts who see an account's presence can ask how long it has been away, and with which status.
#[test]
fn last_activity() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.befriends("alice@a.example", "bob@b.example");
    let request = "<query xmlns='jabber:iq:last'/>";
    check(&mut scenario, "bob@b.example", "get", request, Ok("<query xmlns='jabber:iq:last' seconds='0'/>"));
    scenario.sends(B, "<presence type='unavailable'><status>home</status></presence>");
    scenario.closes(B);
    scenario.clear();
    scenario.advance_time(903);
    let away = Ok("<query xmlns='jabber:iq:last' seconds='903'>home</query>");
    check(&mut scenario, "bob@b.example", "get", request, away);
    scenario.restarts();
    scenario.come_online(&[A]);
    let away = Ok("<query xmlns='jabber:iq:last' seconds='904'>home</query>");
    check(&mut scenario, "bob@b.example", "get", request, away);
    scenario.account("carol@b.example");
    check(&mut scenario, "carol@b.example", "get", request, UNAVAILABLE);
    check(&mut scenario, "nobody@b.example", "get", request, UNAVAILABLE);
}
