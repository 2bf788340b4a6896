//! XEP-0355 as a transcript: a component handles requests on behalf of its host and the host's accounts.

use stentor_entity_core::{ComponentConfig, ComponentPrivileges, NamespaceDelegation};
use stentor_scenarios::Scenario;

const JULIET: &str = "juliet@a.example/balcony";
const ROMEO: &str = "romeo@a.example/orchard";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const MOOD: &str = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish \
                    node='http://jabber.org/protocol/mood'><item><mood xmlns='http://jabber.org/protocol/mood'>\
                    <annoyed/><text>curse my nurse!</text></mood></item></publish></pubsub>";
const DONE: &str = "<pubsub xmlns='http://jabber.org/protocol/pubsub'/>";

/// Two clients of a host, and a component to which these namespaces are delegated. It is not connected yet.
fn new_scenario(namespaces: &[&str], privileges: ComponentPrivileges) -> Scenario {
    let mut scenario = Scenario::new();
    for domain in ["pubsub.c.example", "people.c.example", "other.c.example"] {
        let component =
            ComponentConfig { host: "a.example".into(), is_federated: false, privileges, connections_max: 1 };
        scenario.hosts_mut().components.insert(domain.into(), component);
    }
    let delegation = |namespace: &&str| NamespaceDelegation {
        namespace: (*namespace).into(),
        host: "a.example".into(),
        component: "pubsub.c.example".into(),
        domains: vec!["pubsub.c.example".into(), "people.c.example".into()],
    };
    scenario.hosts_mut().delegations = namespaces.iter().map(delegation).collect();
    scenario.come_online(&[JULIET, ROMEO]);
    scenario
}

/// Builds a [`new_scenario`] and connects its components.
fn connected(namespaces: &[&str], privileges: ComponentPrivileges) -> Scenario {
    let mut scenario = new_scenario(namespaces, privileges);
    for domain in ["pubsub.c.example", "people.c.example", "other.c.example"] {
        scenario.component_connects(domain);
    }
    scenario.sent_to_components();
    scenario
}

/// The component sends this reply to a delegated request.
fn reply_from_component(scenario: &mut Scenario, request: &str, reply: &str) {
    let text = format!(
        "<iq from='pubsub.c.example' to='a.example' id='{}' type='result'>\
         <delegation xmlns='urn:xmpp:delegation:2'><forwarded xmlns='urn:xmpp:forward:0'>{reply}</forwarded>\
         </delegation></iq>",
        id(request)
    );
    scenario.arrives(&text);
}

/// The id of a stanza.
fn id(stanza: &str) -> &str {
    stanza.split(" id='").nth(1).and_then(|rest| rest.split('\'').next()).unwrap()
}

/// 4.2.
#[test]
fn component_learns_its_namespaces() {
    let mut scenario = new_scenario(&["urn:xmpp:mam:2", PUBSUB], ComponentPrivileges::default());
    scenario.component_connects("pubsub.c.example");
    assert_eq!(
        scenario.take_component_stanza(),
        "<message to='pubsub.c.example' from='a.example'><delegation xmlns='urn:xmpp:delegation:2'>\
         <delegated namespace='urn:xmpp:mam:2'/><delegated namespace='http://jabber.org/protocol/pubsub'/>\
         </delegation></message>"
    );
    scenario.component_connects("other.c.example");
    assert!(scenario.sent_to_components().is_empty(), "it has no namespace");
}

/// 4.3: the examples of the specification.
#[test]
fn component_responds_for_the_account() {
    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    scenario.sends(JULIET, &format!("<iq id='pep1' type='set'>{MOOD}</iq>"));
    scenario.assert_received(JULIET, &[]);
    let request = scenario.take_component_stanza();
    assert_eq!(
        request,
        format!(
            "<iq to='pubsub.c.example' from='a.example' type='set' id='{}'>\
             <delegation xmlns='urn:xmpp:delegation:2'><forwarded xmlns='urn:xmpp:forward:0'>\
             <iq xmlns='jabber:client' from='{JULIET}' type='set' id='pep1'>{MOOD}</iq></forwarded></delegation></iq>",
            id(&request)
        )
    );
    let reply = format!("<iq to='{JULIET}' id='pep1' type='result' xmlns='jabber:client'>{DONE}</iq>");
    reply_from_component(&mut scenario, &request, &reply);
    scenario.assert_received(JULIET, &[&format!("<iq to='{JULIET}' type='result' id='pep1'>{DONE}</iq>")]);
    reply_from_component(&mut scenario, &request, &reply);
    scenario.assert_received(JULIET, &[]);
}

/// 4.3: a reply with a wrong address, id or type is not forwarded. A component's error becomes a server error.
#[test]
fn wrong_reply_becomes_an_error() {
    let to = format!("to='{JULIET}'");
    let id = "id='1'";
    let result = "type='result'";
    for (reply, is_right) in [
        (format!("<iq {to} {id} {result} xmlns='jabber:client'/>"), true),
        (format!("<iq {to} {id} {result} from='a.example' xmlns='jabber:client'>{DONE}</iq>"), true),
        (format!("<iq {to} {id} {result} from='b.example' xmlns='jabber:client'/>"), false),
        (format!("<iq to='{ROMEO}' {id} {result} xmlns='jabber:client'/>"), false),
        (format!("<iq {id} {result} xmlns='jabber:client'/>"), false),
        (format!("<iq {to} id='2' {result} xmlns='jabber:client'/>"), false),
        (format!("<iq {to} {id} type='error' xmlns='jabber:client'/>"), false),
        (format!("<iq {to} {id} type='set' xmlns='jabber:client'/>"), false),
        (format!("<iq {to} {id} {result} xmlns='jabber:client'>{DONE}{DONE}</iq>"), false),
        (String::new(), false),
    ] {
        let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
        scenario.sends(JULIET, &format!("<iq id='1' type='set' to='a.example'>{MOOD}</iq>"));
        let request = scenario.take_component_stanza();
        reply_from_component(&mut scenario, &request, &reply);
        let got = scenario.take(JULIET);
        assert_eq!(got.len(), 1, "{reply}: {got:?}");
        assert!(got[0].starts_with(&format!("<iq to='{JULIET}' from='a.example'")), "{reply}: {got:?}");
        assert_eq!(got[0].contains("type='result' id='1'"), is_right, "{reply}: {got:?}");
        assert_eq!(got[0].contains("<service-unavailable"), !is_right, "{reply}: {got:?}");
        scenario.assert_received(ROMEO, &[]);
    }
}

/// 4.3, N.B. 1 and 2.
#[test]
fn request_fails_without_the_component() {
    let request = format!("<iq id='1' type='set'>{MOOD}</iq>");
    let mut scenario = new_scenario(&[PUBSUB], ComponentPrivileges::default());
    scenario.sends(JULIET, &request);
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("<service-unavailable"), "it is away: {got}");

    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    scenario.sends(JULIET, &request);
    let delegated = scenario.take_component_stanza();
    let error =
        |from: &str| format!("<iq from='{from}' to='a.example' id='{}' type='error'/>", id(&delegated));
    scenario.arrives(&error("other.c.example"));
    scenario.assert_received(JULIET, &[]);
    scenario.arrives(&error("pubsub.c.example"));
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("<service-unavailable"), "it has refused: {got}");

    scenario.sends(JULIET, &request);
    scenario.advance_time(59);
    scenario.assert_received(JULIET, &[]);
    scenario.advance_time(1);
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("<service-unavailable"), "it does not answer: {got}");
}

#[test]
fn request_fails_when_the_account_moves() {
    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    scenario.sends(JULIET, &format!("<iq id='1' type='set'>{MOOD}</iq>"));
    scenario.hands_over(JULIET);
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("<service-unavailable"), "{got}");
}

/// 4.3: requests to the host and to bare addresses there are forwarded.
#[test]
fn only_requests_to_the_host_and_its_accounts_are_forwarded() {
    for (to, is_forwarded) in [
        ("a.example", true),
        ("juliet@a.example", true),
        ("romeo@a.example", true),
        (ROMEO, false),
        ("b.example", false),
        ("nobody@a.example", false),
    ] {
        let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
        scenario.sends(JULIET, &format!("<iq id='1' type='get' to='{to}'>{DONE}</iq>"));
        let sent = scenario.sent_to_components();
        assert_eq!(sent.len(), usize::from(is_forwarded), "{to}: {sent:?}");
        if let Some(request) = sent.first() {
            let reply = format!(
                "<iq to='{JULIET}' from='{to}' id='1' type='result' xmlns='jabber:client'>{DONE}</iq>"
            );
            reply_from_component(&mut scenario, request, &reply);
            scenario.assert_received(
                JULIET,
                &[&format!("<iq to='{JULIET}' from='{to}' type='result' id='1'>{DONE}</iq>")],
            );
        }
    }
}

/// 4.3.1: the server itself handles the component's requests, also those on a user's behalf or from its other domain.
#[test]
fn component_does_not_get_its_own_requests() {
    let nodes = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='n'/></pubsub>";
    let inner = |to: &str| {
        format!(
            "<privileged_iq xmlns='urn:xmpp:privilege:2'><iq xmlns='jabber:client' type='get' id='2'{to}>{nodes}</iq>\
             </privileged_iq>"
        )
    };
    let own = inner("");
    let other = inner(" to='romeo@a.example'");
    for (from, payload, is_forwarded) in [
        ("pubsub.c.example", nodes, false),
        ("people.c.example", nodes, false),
        ("pubsub.c.example", &own, false),
        ("pubsub.c.example", &other, false),
        ("other.c.example", nodes, true),
        ("other.c.example", &own, true),
        ("other.c.example", &other, true),
    ] {
        let mut scenario = connected(&[PUBSUB], ComponentPrivileges::BRIDGE);
        scenario
            .arrives(&format!("<iq type='get' id='1' from='{from}' to='juliet@a.example'>{payload}</iq>"));
        let got = scenario.take_component_stanza();
        assert_eq!(got.contains("urn:xmpp:delegation:2"), is_forwarded, "{from} {payload}: {got}");
        assert_eq!(got.contains(&format!("<iq to='{from}'")), !is_forwarded, "{from} {payload}: {got}");
    }
}

/// 4.3.1: the component changes the roster, for which it has the privilege. Then the client gets the change.
#[test]
fn component_filters_the_roster() {
    let mut scenario = connected(&["jabber:iq:roster"], ComponentPrivileges::BRIDGE);
    scenario.connects("juliet@a.example/new");
    scenario.sends("juliet@a.example/new", "<iq id='1' type='get'><query xmlns='jabber:iq:roster'/></iq>");
    assert!(scenario.take_component_stanza().contains("urn:xmpp:delegation:2"));
    scenario.clear();
    scenario.arrives(
        "<iq to='juliet@a.example' from='pubsub.c.example' id='roster2' type='set'>\
         <query xmlns='jabber:iq:roster'><item jid='romeo@a.example' name='My Romeo'><group>Rivals</group></item>\
         </query></iq>",
    );
    let got = scenario.take("juliet@a.example/new").concat();
    assert!(got.contains("<group>Rivals</group>"), "{got}");
    let sent = scenario.sent_to_components().concat();
    assert!(sent.contains("type='result' id='roster2'"), "{sent}");
}

/// An account has a limit for its own clients, and another for everybody else.
#[test]
fn account_has_a_limit_of_open_requests() {
    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    for _ in 0..64 {
        scenario.sends(JULIET, &format!("<iq id='1' type='set'>{MOOD}</iq>"));
    }
    scenario.assert_received(JULIET, &[]);
    let requests = scenario.sent_to_components();
    scenario.sends(JULIET, &format!("<iq id='2' type='set'>{MOOD}</iq>"));
    let got = scenario.take(JULIET).concat();
    assert!(got.contains("<resource-constraint"), "{got}");
    assert!(scenario.sent_to_components().is_empty());
    scenario.sends(ROMEO, &format!("<iq id='3' type='get' to='juliet@a.example'>{DONE}</iq>"));
    assert!(scenario.take_component_stanza().contains("urn:xmpp:delegation:2"), "Romeo's request has room");
    reply_from_component(&mut scenario, &requests[0], "");
    scenario.clear();
    scenario.sends(JULIET, &format!("<iq id='4' type='set'>{MOOD}</iq>"));
    assert!(scenario.take_component_stanza().contains("urn:xmpp:delegation:2"), "an answer makes room");
}

/// A delegation is the administrator's choice, and no user notices it.
#[test]
fn blocked_component_still_handles_delegated_requests() {
    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='pubsub.c.example'/></block>";
    scenario.sends(JULIET, &format!("<iq id='0' type='set'>{block}</iq>"));
    scenario.clear();
    scenario.sent_to_components();
    scenario.sends(JULIET, &format!("<iq id='1' type='set'>{MOOD}</iq>"));
    let request = scenario.take_component_stanza();
    reply_from_component(
        &mut scenario,
        &request,
        &format!("<iq to='{JULIET}' id='1' type='result' xmlns='jabber:client'/>"),
    );
    scenario.assert_received(JULIET, &[&format!("<iq to='{JULIET}' type='result' id='1'/>")]);
}

/// Clients choose the ids of their own requests to a component.
#[test]
fn client_gets_the_response_to_its_own_request() {
    let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
    let id = "delegated-1-1-juliet@a.example";
    scenario.sends(JULIET, &format!("<iq id='{id}' type='get' to='pubsub.c.example'>{DONE}</iq>"));
    assert!(!scenario.take_component_stanza().contains("urn:xmpp:delegation:2"));
    scenario.arrives(&format!("<iq id='{id}' type='result' to='{JULIET}' from='pubsub.c.example'/>"));
    scenario.assert_received(
        JULIET,
        &[&format!("<iq to='{JULIET}' from='pubsub.c.example' type='result' id='{id}'/>")],
    );
}

/// 7.2: the component's features replace those of the server, for the server and for accounts.
#[test]
fn discovery_shows_the_features_of_the_component() {
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    for (to, node) in [("a.example", "::"), ("juliet@a.example", ":bare:")] {
        let disco_request = format!("<iq id='disco1' type='get' to='{to}'>{query}</iq>");
        let mut scenario = connected(&[PUBSUB], ComponentPrivileges::default());
        scenario.sends(JULIET, &disco_request);
        scenario.assert_received(JULIET, &[]);
        let request = scenario.take_component_stanza();
        let node = format!("urn:xmpp:delegation:2{node}http://jabber.org/protocol/pubsub");
        let expected_query =
            format!("<query xmlns='http://jabber.org/protocol/disco#info' node='{node}'/></iq>");
        assert!(request.ends_with(&expected_query), "{request}");
        scenario.arrives(&format!(
            "<iq from='pubsub.c.example' to='a.example' id='{}' type='result'>\
             <query xmlns='http://jabber.org/protocol/disco#info' node='{node}'><identity category='pubsub' \
             type='pep'/><feature var='http://jabber.org/protocol/pubsub#publish'/>\
             <feature var='http://jabber.org/protocol/disco#info'/><x xmlns='jabber:x:data' type='result'/></query></iq>",
            id(&request)
        ));
        let got = scenario.take(JULIET).concat();
        assert_eq!(got.contains("<feature var='urn:xmpp:delegation:2'/>"), to == "a.example", "{got}");
        for once in
            ["pubsub#publish'", "disco#info'/>", "type='pep'", "<x xmlns='jabber:x:data' type='result'/>"]
        {
            assert_eq!(got.matches(once).count(), 1, "{to} {once}: {got}");
        }
        assert!(!got.contains("pubsub#auto-create") && !got.contains("urn:xmpp:bookmarks:1#compat"), "{got}");

        scenario.sends(JULIET, &disco_request);
        scenario.advance_time(5);
        let got = scenario.take(JULIET).concat();
        assert!(got.contains("type='result'") && !got.contains("pubsub"), "it does not answer: {got}");
        let mut scenario = new_scenario(&[PUBSUB], ComponentPrivileges::default());
        scenario.sends(JULIET, &disco_request);
        let got = scenario.take(JULIET).concat();
        assert!(got.contains("type='result'") && !got.contains("pubsub"), "it is away: {got}");
    }
}

/// 7.2.4, 7.2.5.
#[test]
fn disco_of_account_nodes_is_delegated() {
    let names = ["urn:xmpp:delegation:2:bare:disco#info:*", "urn:xmpp:delegation:2:bare:disco#items:*"];
    for (query, to, is_forwarded) in [
        ("info' node='urn:xmpp:microblog:0", "juliet@a.example", true),
        ("items", "juliet@a.example", true),
        ("items' node='urn:xmpp:microblog:0", "juliet@a.example", true),
        ("info", "juliet@a.example", false),
        ("items", "a.example", false),
    ] {
        let mut scenario = connected(&names, ComponentPrivileges::default());
        let query = format!("<query xmlns='http://jabber.org/protocol/disco#{query}'/>");
        scenario.sends(JULIET, &format!("<iq id='1' type='get' to='{to}'>{query}</iq>"));
        let got = scenario.take(JULIET);
        let sent = scenario.sent_to_components();
        assert_eq!((got.len(), sent.len()), if is_forwarded { (0, 1) } else { (1, 0) }, "{query} {to}");
    }
}
