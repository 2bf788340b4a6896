//! Each request once, as in the specification, and the service's description of itself.

use super::*;

#[test]
fn subscriber_is_notified_until_node_is_deleted() {
    let mut scenario = online_scenario();
    // 8.1.2, 6.1.1, 7.1.1, 7.1.2.1.
    assert_eq!(set(&mut scenario, HAMLET, "", &format!("<create node='{NODE}'/>")), [empty_result(HAMLET)]);
    assert_rejected(&set(&mut scenario, HORATIO, "", &format!("<create node='{NODE}'/>")), "conflict", "");
    let jid = "francisco@b.example";
    let subscribed = format!("<subscription node='{NODE}' jid='{jid}' subscription='subscribed'/>");
    assert_eq!(subscribes(&mut scenario, FRANCISCO), [result_iq(FRANCISCO, "", &subscribed)]);
    let publish_result = format!("<publish node='{NODE}'><item id='a'/></publish>");
    assert_eq!(publishes(&mut scenario, HAMLET, "a", "Soliloquy"), [result_iq(HAMLET, "", &publish_result)]);
    scenario.assert_received(FRANCISCO, &[&published(FRANCISCO, "a", "Soliloquy")]);
    // 7.2.2.1: the request says whether subscribers are notified.
    let retract = format!("<retract node='{NODE}' notify='true'><item id='a'/></retract>");
    assert_eq!(set(&mut scenario, HAMLET, "", &retract), [empty_result(HAMLET)]);
    let event = |content: &str| {
        format!(
            "<message to='{jid}' from='{SERVICE}' type='headline' id='…'><event xmlns='{NS}#event'>{content}</event></message>"
        )
    };
    scenario
        .assert_received(FRANCISCO, &[&event(&format!("<items node='{NODE}'><retract id='a'/></items>"))]);
    assert_rejected(&set(&mut scenario, HAMLET, "", &retract), "item-not-found", "");
    // 8.5, 8.4.
    publishes(&mut scenario, HAMLET, "b", "Alone");
    scenario.clear();
    assert_eq!(
        set(&mut scenario, HAMLET, "#owner", &format!("<purge node='{NODE}'/>")),
        [empty_result(HAMLET)]
    );
    scenario.assert_received(FRANCISCO, &[&event(&format!("<purge node='{NODE}'/>"))]);
    assert_rejected(
        &set(&mut scenario, FRANCISCO, "#owner", &format!("<delete node='{NODE}'/>")),
        "forbidden",
        "",
    );
    assert_eq!(
        set(&mut scenario, HAMLET, "#owner", &format!("<delete node='{NODE}'/>")),
        [empty_result(HAMLET)]
    );
    scenario.assert_received(FRANCISCO, &[&event(&format!("<delete node='{NODE}'/>"))]);
    assert_rejected(
        &get(&mut scenario, HAMLET, "", &format!("<items node='{NODE}'/>")),
        "item-not-found",
        "",
    );
    assert_eq!(get(&mut scenario, HAMLET, "", "<affiliations/>"), [result_iq(HAMLET, "", "<affiliations/>")]);
}

/// 7.1.3 and others: invalid requests, and their errors.
#[test]
fn invalid_request_gets_a_specific_error() {
    let node = format!("node='{NODE}'");
    let item = |content: &str| format!("<publish {node}><item>{content}</item></publish>");
    let cases = [
        ("6.1.3.1", "", format!("<subscribe {node} jid='other@a.example'/>"), "bad-request", "invalid-jid"),
        (
            "6.2.3.2",
            "",
            format!("<unsubscribe {node} jid='hamlet@a.example'/>"),
            "unexpected-request",
            "not-subscribed",
        ),
        ("6.3.4.3", "", format!("<options {node}/>"), "bad-request", "jid-required"),
        ("7.1.3.3", "", "<publish node='none'><item/></publish>".to_owned(), "item-not-found", ""),
        ("7.1.3.6", "", format!("<publish {node}/>"), "bad-request", "item-required"),
        ("7.1.3.6", "", item(""), "bad-request", "payload-required"),
        ("7.1.3.5", "", item(&entry("a").repeat(2)), "bad-request", "invalid-payload"),
        ("7.1.3.4", "", item(&entry(&"a".repeat(2_000))), "not-acceptable", "payload-too-big"),
        ("7.2.3.3", "", "<retract><item id='a'/></retract>".to_owned(), "bad-request", "nodeid-required"),
        ("7.2.3.4", "", format!("<retract {node}/>"), "bad-request", "item-required"),
        (
            "8.1.2",
            "",
            format!(
                "<create node='b'/><configure>{}</configure>",
                form("node_config", &[("access_model", "any")])
            ),
            "not-acceptable",
            "unsupported-access-model",
        ),
        ("8.2.3.3", "#owner", "<configure/>".to_owned(), "bad-request", "nodeid-required"),
        (
            "6.3.7",
            "",
            format!("<subscribe {node} jid='hamlet@a.example'/><options jid='hamlet@a.example'/>"),
            "bad-request",
            "",
        ),
        ("8.1.3", "", "<create node='b'/><configure node='b'/>".to_owned(), "bad-request", ""),
    ];
    let config = [("type", "http://www.w3.org/2005/Atom"), ("max_payload_size", "1028")];
    let mut scenario = with_node(&config);
    for (section, of, request, condition, own) in cases {
        println!("{section}");
        assert_rejected(&set(&mut scenario, HAMLET, of, &request), condition, own);
    }
    // 7.2.3.5, 8.5.3.3.
    let transient = form("node_config", &[("persist_items", "0")]);
    set(&mut scenario, HAMLET, "", &format!("<create node='transient'/><configure>{transient}</configure>"));
    let retract = "<retract node='transient'><item id='a'/></retract>";
    assert_rejected(&set(&mut scenario, HAMLET, "", retract), "feature-not-implemented", "unsupported");
    assert_rejected(
        &set(&mut scenario, HAMLET, "#owner", "<purge node='transient'/>"),
        "feature-not-implemented",
        "unsupported",
    );
    let options = form("publish-options", &[("access_model", "presence")]);
    let publish = format!("{}<publish-options>{options}</publish-options>", item(&entry("a")));
    assert_rejected(&set(&mut scenario, HAMLET, "", &publish), "conflict", "precondition-not-met");
}

#[test]
fn service_lists_and_describes_its_nodes() {
    let mut scenario = with_node(&[("title", "Princely Musings (Atom)"), ("max_items", "120")]);
    let disco = |scenario: &mut Scenario, what: &str| {
        scenario.sends(FRANCISCO, &format!("<iq type='get' id='1' to='{SERVICE}'><query xmlns='http://jabber.org/protocol/disco#{what}/></iq>"));
        scenario.take(FRANCISCO).remove(0)
    };
    let info = disco(&mut scenario, "info'");
    assert!(info.contains("<identity category='pubsub' type='service' "), "{info}");
    let listed = format!("<item jid='{SERVICE}' node='{NODE}' name='Princely Musings (Atom)'/>");
    assert!(disco(&mut scenario, "items'").contains(&listed));
    let about = disco(&mut scenario, &format!("info' node='{NODE}'"));
    let field = |name: &str, value: &str| {
        let start =
            about.split(&format!("var='pubsub#{name}'")).nth(1).unwrap_or_else(|| panic!("{name}: {about}"));
        assert!(
            start.split("</field>").next().unwrap().contains(&format!("<value>{value}</value>")),
            "{name}: {about}"
        );
    };
    field("creator", "hamlet@a.example");
    field("owner", "hamlet@a.example");
    field("creation_date", "2023-11-14T22:13:20.000Z");
    field("max_items", "120");
    field("num_subscribers", "0");
    // 8.1.1, 8.1.3: a client can send back the form that it got.
    for create in ["<create/>", "<create node=''/>"] {
        let instant = set(&mut scenario, HAMLET, "", create).remove(0);
        assert!(instant.contains("<create node='"), "{instant}");
    }
    let form = get(&mut scenario, HAMLET, "#owner", &format!("<configure node='{NODE}'/>")).remove(0);
    let form = form
        .split_once("<x ")
        .unwrap()
        .1
        .split_once("</configure>")
        .unwrap()
        .0
        .replacen("'form'", "'submit'", 1);
    let sent = format!("<configure node='{NODE}'><x {form}</configure>");
    assert_eq!(set(&mut scenario, HAMLET, "#owner", &sent), [empty_result(HAMLET)]);
}

#[test]
fn items_are_read_in_pages() {
    let mut scenario = with_node(&[]);
    for id in ["a", "b", "c", "d", "e"] {
        publishes(&mut scenario, HAMLET, id, id);
    }
    let ids = |got: Vec<String>| {
        let items =
            got[0].split("<item id='").skip(1).map(|item| item.split('\'').next().unwrap().to_owned());
        (items.collect::<String>(), got[0].contains("<count>5</count>"))
    };
    let rsm = |content: &str| format!("<set xmlns='http://jabber.org/protocol/rsm'>{content}</set>");
    let cases = [
        ("", String::new(), "abcde", false),
        (" max_items='2'", String::new(), "de", false),
        ("", rsm("<max>2</max>"), "ab", true),
        ("", rsm("<max>2</max><after>b</after>"), "cd", true),
        ("", rsm("<max>2</max><before/>"), "de", true),
        ("", rsm("<max>9</max><before>c</before>"), "ab", true),
        ("", rsm("<max>0</max>"), "", true),
    ];
    for (max, set, expected, has_count) in cases {
        let got = get(&mut scenario, FRANCISCO, "", &format!("<items node='{NODE}'{max}/>{set}"));
        assert_eq!(ids(got), (expected.to_owned(), has_count), "{max} {set}");
    }
    let named = format!("<items node='{NODE}'><item id='d'/><item id='x'/><item id='a'/></items>");
    assert_eq!(ids(get(&mut scenario, FRANCISCO, "", &named)).0, "da");
    let unknown = format!("<items node='{NODE}'/>{}", rsm("<after>x</after>"));
    assert_rejected(&get(&mut scenario, FRANCISCO, "", &unknown), "item-not-found", "");
}

/// 5.5, XEP-0059: service discovery lists the items in pages, and includes the result set.
#[test]
fn items_are_discovered_in_pages() {
    let mut scenario = with_node(&[("max_items", "1100")]);
    for number in 0..1_001 {
        publishes(&mut scenario, HAMLET, &number.to_string(), "a");
    }
    let mut disco_items = |set: &str| {
        let query =
            format!("<query xmlns='http://jabber.org/protocol/disco#items' node='{NODE}'>{set}</query>");
        scenario.sends(FRANCISCO, &format!("<iq type='get' id='1' to='{SERVICE}'>{query}</iq>"));
        let got = scenario.take(FRANCISCO).remove(0);
        let last = got.split_once("<last>").map(|(_, last)| last.split_once('<').unwrap().0.to_owned());
        (got.matches("<item ").count(), last, got.contains("<count>1001</count>"))
    };
    let set = |content: &str| format!("<set xmlns='http://jabber.org/protocol/rsm'>{content}</set>");
    assert_eq!(disco_items(""), (1_000, Some("1000".into()), true));
    assert_eq!(disco_items(&set("<max>10</max>")), (10, Some("9".into()), true));
    assert_eq!(disco_items(&set("<max>10</max><after>995</after>")), (5, Some("1000".into()), true));
}

/// XEP-0248 7.1.3.1.
#[test]
fn collections_are_refused() {
    let mut scenario = with_node(&[]);
    for field in [("node_type", "collection"), ("collection", "parent")] {
        let form = form("node_config", &[field]);
        for (to, of, verb) in [
            (SERVICE, "", format!("<create node='all'/><configure>{form}</configure>")),
            (SERVICE, "#owner", format!("<configure node='{NODE}'>{form}</configure>")),
            ("hamlet@a.example", "", format!("<create node='all'/><configure>{form}</configure>")),
        ] {
            let pubsub = format!("<pubsub xmlns='{NS}{of}'>{verb}</pubsub>");
            scenario.sends(HAMLET, &format!("<iq type='set' id='1' to='{to}'>{pubsub}</iq>"));
            let got = scenario.take(HAMLET);
            assert_rejected(&got, "feature-not-implemented", "unsupported");
            assert!(got[0].contains("feature='collections'"), "{got:?}");
        }
    }
}

/// 8.4.1: the notification names the location that replaces a deleted node.
#[test]
fn deleted_node_names_its_replacement() {
    let mut scenario = with_node(&[]);
    subscribes(&mut scenario, FRANCISCO);
    let redirect = "<redirect uri='xmpp:hamlet@a.example?;node=blog'/>";
    let delete = format!("<delete node='{NODE}'>{redirect}</delete>");
    assert_eq!(set(&mut scenario, HAMLET, "#owner", &delete), [empty_result(HAMLET)]);
    scenario.assert_received(FRANCISCO, &[&format!("<message …<event …>{delete}</event></message>")]);
}

/// 7.1.3.4: the default limit is below the limit of a stanza, and the metadata has it as a number.
#[test]
fn long_payload_gets_an_error() {
    let mut scenario = with_node(&[]);
    let info = format!("<query xmlns='http://jabber.org/protocol/disco#info' node='{NODE}'/>");
    scenario.sends(HAMLET, &format!("<iq type='get' id='1' to='{SERVICE}'>{info}</iq>"));
    let info = scenario.take(HAMLET).remove(0);
    let size_max = info.split_once("pubsub#max_payload_size").unwrap().1.split_once("<value>").unwrap().1;
    let size_max: usize = size_max.split_once('<').unwrap().0.parse().unwrap();
    let empty = entry("").len();
    assert!(
        publishes(&mut scenario, HAMLET, "a", &"a".repeat(size_max - empty))[0].contains("type='result'")
    );
    let longer = "a".repeat(size_max + 1 - empty);
    assert_rejected(&publishes(&mut scenario, HAMLET, "b", &longer), "not-acceptable", "payload-too-big");
    assert!(longer.len() + 10_000 < 256 * 1_024, "a stanza has room for it");
}
