//! Options, forms and pages as blog clients and libraries use them, in accounts and at the service
//! (XEP-0060 6.5.4, 7.1.5, 8.2, 16.4).

use super::*;
use stentor_engine::{Collection, EntityKey};

/// The options with which Movim publishes a post.
const POST: &[(&str, &str)] = &[
    ("persist_items", "true"),
    ("max_items", "max"),
    ("itemreply", "publisher"),
    ("notify_sub", "true"),
    ("notify_retract", "true"),
    ("type", "urn:xmpp:pubsub-social-feed:1"),
    ("access_model", "open"),
];

fn ids(response: &str) -> String {
    response.split("<item id='").skip(1).filter_map(|item| item.split('\'').next()).collect()
}

fn reads(scenario: &mut Scenario, home: &str) -> String {
    requests_at(scenario, (HAMLET, home), "get", "", &format!("<items node='{NODE}'/>"))
}

#[test]
fn blog_options_name_publishers_and_report_subscribers() {
    for home in HOMES {
        let mut scenario = online_scenario();
        if home == SERVICE {
            creates_at(&mut scenario, home, POST);
        }
        let got = publishes_at(&mut scenario, home, "a", "a", POST);
        assert!(got.contains("type='result'"), "{home}: {got}");
        let item = "<item id='a' publisher='hamlet@a.example'>";
        assert!(reads(&mut scenario, home).contains(item), "{home}");
        for (verb, state) in [("subscribe", "subscribed"), ("unsubscribe", "none")] {
            let request = format!("<{verb} node='{NODE}' jid='francisco@b.example'/>");
            let got = requests_at(&mut scenario, (FRANCISCO, home), "set", "", &request);
            assert_eq!(got.contains(item), verb == "subscribe", "{home}: {got}");
            let event =
                format!("<subscription node='{NODE}' jid='francisco@b.example' subscription='{state}'/>");
            scenario.assert_received(HAMLET, &[&format!("<message …{event}…")]);
        }
    }
}

/// 7.1.5: clients try again without options after this error.
#[test]
fn unknown_publish_option_is_a_conflict() {
    let got = publishes_at(&mut online_scenario(), HOMES[1], "a", "a", &[("no_such_option", "1")]);
    assert_rejected(&[got], "conflict", "precondition-not-met");
}

#[test]
fn expired_items_of_an_account_are_deleted() {
    let mut scenario = online_scenario();
    let home = HOMES[1];
    let story = [("max_items", "max"), ("item_expire", "86400")];
    let stored = |scenario: &Scenario| scenario.records(home, Collection("items"));
    for id in ["a", "b"] {
        publishes_at(&mut scenario, home, id, id, &story);
        scenario.advance_time(50_000);
    }
    assert_eq!((stored(&scenario), ids(&reads(&mut scenario, home)).as_str()), (1, "b"));
    // The timer is lost with the server.
    scenario.restarts();
    scenario.advance_time(50_000);
    scenario.connects(HAMLET);
    assert_eq!((ids(&reads(&mut scenario, home)).as_str(), stored(&scenario)), ("", 0));
}

#[test]
fn items_outlast_a_leap_of_the_clock() {
    let owners = [EntityKey::Node(retention::node()), EntityKey::User(stentor_scenarios::bare(HOMES[1]))];
    for (home, owner) in HOMES.into_iter().zip(owners) {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("max_items", "max"), ("item_expire", "3600")]);
        publishes_at(&mut scenario, home, "a", "a", &[]);
        scenario.hosts().limit_expiry_time(scenario.now.unix);
        scenario.advance_time(2 * 3_600);
        reads(&mut scenario, home);
        assert_eq!(scenario.records_of(&owner, Collection("items")), 1);
        scenario.hosts().limit_expiry_time(u64::MAX);
        reads(&mut scenario, home);
        assert_eq!(scenario.records_of(&owner, Collection("items")), 0);
    }
}

#[test]
fn page_is_found_in_both_orders() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("max_items", "max")]);
        for id in "abcdef".chars() {
            publishes_at(&mut scenario, home, &id.to_string(), "a", &[]);
        }
        for (page, expected) in
            [("<before>e</before>", "cd"), ("<before/>", "ef"), ("<after>a</after>", "bc"), ("", "ab")]
        {
            let set = format!("<set xmlns='http://jabber.org/protocol/rsm'><max>2</max>{page}</set>");
            let items = format!("<items node='{NODE}'/>");
            for request in [format!("{set}{items}"), format!("{items}{set}")] {
                let got = requests_at(&mut scenario, (HAMLET, home), "get", "", &request);
                assert_eq!(
                    (ids(&got).as_str(), got.contains("<count>6</count>")),
                    (expected, true),
                    "{home} {request}"
                );
            }
        }
    }
}

/// 6.5.4
#[test]
fn truncated_response_includes_result_set() {
    for home in HOMES {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[("max_items", "max")]);
        for id in "abcd".chars() {
            publishes_at(&mut scenario, home, &id.to_string(), &"a".repeat(150_000), &[]);
        }
        let got = reads(&mut scenario, home);
        assert_eq!(ids(&got), "bcd", "{home}");
        assert!(got.contains("<first>b</first><last>d</last><count>4</count>"), "{home}");
    }
}

/// The registered type of a field (16.4.3, 16.4.4). `None` if the field is not registered.
fn registered(name: &str) -> Option<&'static str> {
    let types = [
        (
            "boolean",
            "deliver_notifications deliver_payloads notify_config notify_delete notify_retract notify_sub persist_items purge_offline subscribe",
        ),
        (
            "text-single",
            "creation_date description item_expire max_items max_payload_size num_subscribers title type",
        ),
        (
            "list-single",
            "access_model itemreply language notification_type publish_model publish_node_full send_last_published_item",
        ),
        ("list-multi", "roster_groups_allowed"),
        ("jid-single", "creator"),
        ("jid-multi", "contact owner publisher"),
    ];
    types.into_iter().find(|(_, names)| names.split(' ').any(|known| known == name)).map(|(kind, _)| kind)
}

/// XEP-0068 3.4
#[test]
fn fields_have_their_registered_types() {
    for home in HOMES {
        let mut scenario = online_scenario();
        let item = "<item jid='horatio@a.example'><group>Friends</group></item>";
        scenario.sends(
            HAMLET,
            &format!("<iq type='set' id='g'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
        );
        creates_at(&mut scenario, home, &[("language", "da"), ("contact", "horatio@a.example")]);
        let config = requests_at(
            &mut scenario,
            (HAMLET, home),
            "get",
            "#owner",
            &format!("<configure node='{NODE}'/>"),
        );
        for choice in ["Friends", "da"] {
            assert!(config.contains(&format!("'><value>{choice}</value></option>")), "{home}: {config}");
        }
        let info = format!("<query xmlns='http://jabber.org/protocol/disco#info' node='{NODE}'/>");
        scenario.sends(HAMLET, &format!("<iq type='get' id='1' to='{home}'>{info}</iq>"));
        let both = config + &scenario.take(HAMLET).concat();
        assert_eq!(both.matches("'pubsub#language'").count(), 2, "{home}");
        for field in both.split("<field var='pubsub#").skip(1) {
            let parts: Vec<&str> = field.split('\'').collect();
            assert_eq!(Some(parts[2]), registered(parts[0]), "{home}: {}", parts[0]);
        }
    }
}

/// Smack reads the size as an integer.
#[test]
fn form_has_no_word_as_the_size_of_payloads() {
    for (home, shown) in HOMES.into_iter().zip(["<value>196608</value>", ""]) {
        let mut scenario = online_scenario();
        creates_at(&mut scenario, home, &[]);
        let configure = |form: &str| format!("<configure node='{NODE}'>{form}</configure>");
        let before = requests_at(&mut scenario, (HAMLET, home), "get", "#owner", &configure(""));
        let field = before.split("<field ").find(|field| field.contains("max_payload_size")).unwrap();
        assert!(field.contains(shown) && field.contains("<value>") != shown.is_empty(), "{field}");
        let field = format!("<field var='pubsub#max_payload_size'>{shown}</field></x>");
        let submit = configure(&form("node_config", &[]).replace("</x>", &field));
        assert!(
            requests_at(&mut scenario, (HAMLET, home), "set", "#owner", &submit).contains("type='result'")
        );
        assert_eq!(requests_at(&mut scenario, (HAMLET, home), "get", "#owner", &configure("")), before);
    }
}
