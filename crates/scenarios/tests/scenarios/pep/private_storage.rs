//! XEP-0049: the examples of the specification, and invalid requests.

use stentor_scenarios::{Scenario, error};

const A: &str = "alice@a.example/x";
const PREFS: &str = "<exodus xmlns='exodus:prefs'><defaultnick>Hamlet</defaultnick></exodus>";

/// Sends a request with this payload, and checks the response.
#[track_caller]
fn check(scenario: &mut Scenario, kind: &str, content: &str, expected: Result<&str, (&str, &str)>) {
    scenario.sends(
        A,
        &format!("<iq type='{kind}' id='1'><query xmlns='jabber:iq:private'>{content}</query></iq>"),
    );
    let head = |kind: &str| format!("<iq to='{A}' type='{kind}' id='1'");
    let expected = match expected {
        Ok("") => format!("{}/>", head("result")),
        Ok(content) => format!("{}><query xmlns='jabber:iq:private'>{content}</query></iq>", head("result")),
        Err((kind, condition)) => error(&format!("{}>", head("error")), kind, condition),
    };
    scenario.assert_received(A, &[&expected]);
}

#[test]
fn stored_elements_can_be_retrieved() {
    let mut scenario = Scenario::online(&[A]);
    check(&mut scenario, "get", "<exodus xmlns='exodus:prefs'/>", Ok("<exodus xmlns='exodus:prefs'/>"));
    check(&mut scenario, "set", PREFS, Ok(""));
    scenario.restarts();
    scenario.come_online(&[A]);
    check(&mut scenario, "get", "<exodus xmlns='exodus:prefs'/>", Ok(PREFS));
    // An element with another name or namespace is stored separately.
    check(&mut scenario, "get", "<exodus xmlns='other'/>", Ok("<exodus xmlns='other'/>"));
    check(&mut scenario, "set", "<exodus xmlns='exodus:prefs'/>", Ok(""));
    check(&mut scenario, "get", "<exodus xmlns='exodus:prefs'/>", Ok("<exodus xmlns='exodus:prefs'/>"));
}

#[test]
fn requests_without_one_element_are_refused() {
    let mut scenario = Scenario::online(&[A]);
    check(&mut scenario, "get", "", Err(("modify", "bad-request")));
    check(&mut scenario, "get", "<a xmlns='a'/><b xmlns='b'/>", Err(("modify", "bad-request")));
    check(&mut scenario, "set", "", Err(("modify", "not-acceptable")));
    // 2.3: an element needs a namespace of its own.
    check(&mut scenario, "set", "<exodus/>", Err(("modify", "not-acceptable")));
    check(&mut scenario, "set", "<a xmlns='a'/><exodus/>", Err(("modify", "not-acceptable")));
    check(&mut scenario, "get", "<exodus/>", Err(("modify", "not-acceptable")));
}

#[test]
fn an_account_stores_a_limited_number_of_elements() {
    let mut scenario = Scenario::online(&[A]);
    for number in 0..256 {
        check(&mut scenario, "set", &format!("<e xmlns='n{number}'/>"), Ok(""));
    }
    scenario
        .sends(A, "<iq type='set' id='1'><query xmlns='jabber:iq:private'><e xmlns='more'/></query></iq>");
    scenario.assert_received(A, &["<iq …<resource-constraint …at most 256 elements.…"]);
    check(&mut scenario, "set", "<e xmlns='n3'>new</e>", Ok(""));
}

#[test]
fn bookmark_keeps_the_settings_of_its_client() {
    let mut scenario = Scenario::online(&[A]);
    for settings in ["<minimize xmlns='xmpp:gajim.org/bookmarks'>true</minimize>", ""] {
        let room =
            format!("<conference jid='r@c.example' autojoin='true'><nick>N</nick>{settings}</conference>");
        let list = format!("<storage xmlns='storage:bookmarks'>{room}</storage>");
        check(&mut scenario, "set", &list, Ok(""));
        check(&mut scenario, "get", "<storage xmlns='storage:bookmarks'/>", Ok(&list));
    }
}

#[test]
fn bookmark_list_makes_room_in_a_small_node() {
    let mut scenario = Scenario::online(&[A]);
    let pubsub = |scenario: &mut Scenario, kind: &str, content: &str| {
        let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{content}</pubsub>");
        scenario.sends(A, &format!("<iq type='{kind}' id='1'>{payload}</iq>"));
        let got = scenario.take(A).concat();
        assert!(got.contains("type='result'"), "{got}");
        got
    };
    let node = "urn:xmpp:bookmarks:1";
    let form =
        "<x xmlns='jabber:x:data' type='submit'><field var='pubsub#max_items'><value>2</value></field></x>";
    pubsub(&mut scenario, "set", &format!("<create node='{node}'/><configure>{form}</configure>"));
    let rooms =
        "<conference jid='a@c.example'/><conference jid='b@c.example'/><conference jid='c@c.example'/>";
    check(&mut scenario, "set", &format!("<storage xmlns='storage:bookmarks'>{rooms}</storage>"), Ok(""));
    let item = format!("<item id='d@c.example'><conference xmlns='{node}'/></item>");
    pubsub(&mut scenario, "set", &format!("<publish node='{node}'>{item}</publish>"));
    let got = pubsub(&mut scenario, "get", &format!("<items node='{node}'/>"));
    assert_eq!(got.matches("<item ").count(), 4, "{got}");
}

#[test]
fn bookmark_list_with_an_invalid_address_replaces_the_stored_one() {
    let mut scenario = Scenario::online(&[A]);
    for second in ["jid='two@c.example'", "jid='line 5@c.example'", "name='No address'"] {
        let rooms = format!("<conference jid='one@c.example'/><conference {second}/>");
        let list = format!("<storage xmlns='storage:bookmarks'>{rooms}</storage>");
        check(&mut scenario, "set", &list, Ok(""));
        check(&mut scenario, "get", "<storage xmlns='storage:bookmarks'/>", Ok(&list));
    }
}
