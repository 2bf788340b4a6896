//! A backend creates nodes, and subscribes accounts to them.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, column};
use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::TestClient;

const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
const SERVICE: &str = "pubsub.example.org";

#[test]
fn node_is_managed_through_the_api_alone() {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO].iter() {
        api.server.ensure_account(jid);
    }
    let status =
        |operation, jid| api.call_with_token(&api.token, operation, &json!({ "jid": jid, "node": "news" })).0;
    let create = |option| json!({ "jid": JULIET, "node": "news", "options": [option] });
    assert_eq!(api.call_with_token(&api.token, "node.create", &create("colour=red")).0, 422);
    for (option, warning) in [
        ("max_items=0", "max_items is 1 "),
        ("pubsub#max_items=50000", "max_items is 10000 "),
        ("max_payload_size=1000000", "max_payload_size is 196608 "),
    ] {
        let done = api.call("node.create", create(option));
        assert!(done["warnings"][0].as_str().unwrap().starts_with(warning), "{done}");
        assert_eq!(status("node.delete", JULIET), 200);
    }
    let options = ["title=News", "pubsub#notification_type=normal"];
    api.call("node.create", json!({ "jid": JULIET, "node": "news", "options": options }));
    assert_eq!([status("node.create", JULIET), status("node.subscribe", ROMEO)], [409, 200]);
    api.call("node.publish", json!({ "from": JULIET, "node": "news", "xml": "<a xmlns='urn:example'/>" }));
    // Because of the option, the notification was stored as an offline message.
    let mut romeo = TestClient::bound(&api.server, address("api"), &format!("{ROMEO}/a"));
    romeo.send("<presence/>");
    romeo.read_until("urn:example");
    drop(romeo);
    let list = |jid| api.call("node.list", json!({ "jid": jid }))["entries"].clone();
    wait_for("the lists", || {
        list(JULIET) == json!([{ "node": "news", "affiliation": "owner", "subscription": null }])
            && list(ROMEO) == json!([{ "node": "news", "affiliation": null, "subscription": "subscribed" }])
    });
    assert_eq!([status("node.unsubscribe", ROMEO), status("node.delete", ROMEO)], [200, 422]);
    assert_eq!([status("node.delete", JULIET), status("node.subscribe", ROMEO)], [200, 404]);
    api.stop();
}

#[test]
fn nodes_of_a_disabled_account_are_managed_but_it_cannot_publish() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("user.disable", json!({ "jid": JULIET }));
    let node = json!({ "jid": JULIET, "node": "news" });
    api.call("node.create", node.clone());
    api.call("node.subscribe", node.clone());
    wait_for("the list", || {
        api.call("node.list", json!({ "jid": JULIET }))["entries"]
            == json!([{ "node": "news", "affiliation": "owner", "subscription": "subscribed" }])
    });
    let payload = "<a xmlns='urn:example'/>";
    let item = json!({ "from": JULIET, "node": "news", "xml": payload });
    assert_eq!(api.call_with_token(&api.token, "node.publish", &item).0, 422);
    let publish = format!(
        "<iq type='set' id='p' to='{SERVICE}'><pubsub xmlns='{PUBSUB}'><publish node='news'>\
         <item>{payload}</item></publish></pubsub></iq>"
    );
    let (_, response) =
        api.call_with_token(&api.token, "stanza.send", &json!({ "from": JULIET, "xml": publish }));
    assert!(response.to_string().contains("the sender is disabled"), "{response}");
    api.call("node.unsubscribe", node.clone());
    api.call("node.delete", node);
    api.stop();
}

#[test]
fn repeated_option_of_a_new_node_makes_a_list() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let options = ["roster_groups_allowed=Family", "roster_groups_allowed=Friends", "title=Old", "title=New"];
    api.call("node.create", json!({ "jid": JULIET, "node": "news", "options": options }));
    let xml = format!(
        "<iq type='get' id='c' to='{SERVICE}'><pubsub xmlns='{PUBSUB}#owner'><configure node='news'/></pubsub></iq>"
    );
    let form = api.call("stanza.send", json!({ "from": JULIET, "xml": xml })).to_string();
    assert!(form.contains("<value>Family</value><value>Friends</value>"), "{form}");
    assert!(form.contains("<value>New</value>"), "{form}");
    api.stop();
}

#[test]
fn unsubscribing_an_account_includes_its_devices() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let node = json!({ "jid": JULIET, "node": "news" });
    api.call("node.create", node.clone());
    api.call("node.subscribe", node.clone());
    let send = |kind: &str, action: &str| {
        let xml = format!(
            "<iq type='{kind}' id='s' to='{SERVICE}'><pubsub xmlns='{PUBSUB}'>{action}</pubsub></iq>"
        );
        api.call("stanza.send", json!({ "from": JULIET, "xml": xml })).to_string()
    };
    send("set", &format!("<subscribe node='news' jid='{JULIET}/phone'/>"));
    let count = || send("get", "<subscriptions node='news'/>").matches("<subscription ").count();
    assert_eq!(count(), 2);
    api.call("node.unsubscribe", node.clone());
    assert_eq!(count(), 0);
    assert_eq!(api.call_with_token(&api.token, "node.unsubscribe", &node).0, 422);
    api.stop();
}

/// The service responds with at most 1,000 nodes at a time.
#[test]
fn list_continues_after_the_first_page_of_the_service() {
    let api = ApiFixture::start(&[("STENTOR__LIMITS__NODES_PER_ACCOUNT_MAX", "2000")]);
    api.server.ensure_account(JULIET);
    let names: Vec<String> = (0..1_001).map(|number| format!("n{number:04}")).collect();
    let mut juliet = api.online(JULIET);
    for name in &names {
        juliet.send(&format!(
            "<iq type='set' id='{name}' to='{SERVICE}'><pubsub xmlns='{PUBSUB}'><create node='{name}'/></pubsub></iq>"
        ));
        juliet.read_until(&format!("id='{name}'"));
    }
    drop(juliet);
    wait_for("the whole list", || {
        let list = api.run(&format!("node list {JULIET}"));
        let listed = list.lines().filter(|line| line.contains("owner"));
        listed.filter_map(|line| line.split_whitespace().next()).eq(names.iter().map(String::as_str))
    });
    api.stop();
}

#[test]
fn new_node_inherits_no_idempotency_key() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    let node = json!({ "jid": JULIET, "node": "news" });
    let item =
        json!({ "from": JULIET, "node": "news", "xml": "<a xmlns='urn:example'/>", "idempotency_key": "k" });
    for _ in 0..2 {
        api.call("node.create", node.clone());
        assert_eq!(api.call("node.publish", item.clone())["is_repeat"], false);
        assert_eq!(api.call("node.publish", item.clone())["is_repeat"], true);
        api.call("node.delete", node.clone());
    }
    api.stop();
}

#[test]
fn child_of_a_payload_stays_without_a_namespace() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("node.create", json!({ "jid": JULIET, "node": "news" }));
    let payload = "<s:a xmlns:s='urn:example'><line>5</line></s:a>";
    api.call("node.publish", json!({ "from": JULIET, "node": "news", "xml": payload }));
    let xml = format!(
        "<iq type='get' id='i' to='{SERVICE}'><pubsub xmlns='{PUBSUB}'><items node='news'/></pubsub></iq>"
    );
    let items = api.call("stanza.send", json!({ "from": JULIET, "xml": xml })).to_string();
    assert!(items.contains("<line xmlns=''>5</line>"), "{items}");
    api.stop();
}

#[test]
fn xml_of_a_backend_cannot_multiply_a_long_namespace() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("node.create", json!({ "jid": JULIET, "node": "news" }));
    let payload =
        format!("<a xmlns='urn:example' xmlns:p='{}'>{}</a>", "n".repeat(10_000), "<p:b/>".repeat(300));
    let message = format!("<message to='{JULIET}'>{payload}</message>");
    for (operation, request) in [
        ("stanza.send", json!({ "from": JULIET, "xml": message })),
        ("node.publish", json!({ "from": JULIET, "node": "news", "xml": payload })),
    ] {
        let (status, response) = api.call_with_token(&api.token, operation, &request);
        assert!(status == 400 && response.to_string().contains("PrefixedBytes"), "{operation}: {response}");
    }
    api.stop();
}

#[test]
fn item_keeps_a_prefix_that_the_request_declares_for_a_value() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("node.create", json!({ "jid": JULIET, "node": "news" }));
    let mut juliet = api.online(JULIET);
    juliet.send(&format!(
        "<iq type='set' id='typed' to='{SERVICE}' xmlns:p='urn:types'><pubsub xmlns='{PUBSUB}'>\
         <publish node='news'><item><a xmlns='urn:example' type='p:T'/></item></publish></pubsub></iq>"
    ));
    juliet.read_until("id='typed'");
    let items = api.call("node.items", json!({ "host": "example.org", "node": "news" })).to_string();
    assert!(items.contains("type='p:T' xmlns:p='urn:types'"), "{items}");
    drop(juliet);
    api.stop();
}

#[test]
fn status_of_a_limit_says_whether_to_retry() {
    let api = ApiFixture::start(&[("STENTOR__LIMITS__ITEMS_PER_MINUTE_MAX", "1")]);
    api.server.ensure_account(JULIET);
    api.call("node.set", json!({ "node": "news", "publishers": [JULIET] }));
    let item = json!({ "from": JULIET, "node": "news", "xml": "<a xmlns='urn:example'/>" });
    // A new minute can begin between two of them.
    let mut statuses = (0..3).map(|_| api.call_with_token(&api.token, "node.publish", &item).0);
    assert_eq!(statuses.find(|status| *status != 200), Some(429));
    let owners: Vec<String> = (0..5_001).map(|number| format!("u{number}@example.org")).collect();
    let (status, error) =
        api.call_with_token(&api.token, "node.set", &json!({ "node": "news", "owners": owners }));
    assert_eq!(status, 422, "{error}");
    api.stop();
}

#[test]
fn all_nodes_are_listed_in_pages_and_by_prefix() {
    let api = ApiFixture::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "100000")]);
    api.server.ensure_account(JULIET);
    api.call("node.create", json!({ "jid": JULIET, "node": "Zoë" }));
    for node in ["readings", "readings/", "readings/boiler", "readings/ü", "readings0", "gone"] {
        api.call("node.set", json!({ "node": node }));
    }
    api.call("node.delete", json!({ "node": "gone" }));
    let names = |input| column(&api.call("node.list", input), "node").join(" ");
    assert_eq!(names(json!({})), "Zoë readings readings/ readings/boiler readings/ü readings0");
    assert_eq!(names(json!({ "prefix": "readings/" })), "readings/ readings/boiler readings/ü");
    assert_eq!(
        names(json!({ "host": SERVICE, "prefix": "readings/", "after": "readings/" })),
        "readings/boiler readings/ü"
    );
    assert_eq!(names(json!({ "prefix": "readings/", "after": "z" })), "");
    for input in [json!({ "jid": null }), json!({ "jid": JULIET, "prefix": "r" }), json!({ "prefix": "\0" })]
    {
        assert_eq!(api.call_with_token(&api.token, "node.list", &input).0, 400, "{input}");
    }
    for number in 0..501 {
        api.call("node.set", json!({ "node": format!("van/{number:03}") }));
    }
    let first = api.call("node.list", json!({ "prefix": "van/" }));
    assert_eq!(names(json!({ "prefix": "van/", "after": first["next"] })), "van/500");
    assert_eq!(api.run("node list").lines().count(), 1 + 6 + 501);
    api.stop();
}

#[test]
fn items_are_read_by_time() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("node.set", json!({ "node": "news", "publishers": [JULIET] }));
    let last_time = || api.call("node.items", json!({ "node": "news" }))["entries"][0]["published"].clone();
    let mut times = Vec::new();
    for id in ["a", "b", "c", "d"] {
        let item = json!({ "from": JULIET, "node": "news", "id": id, "xml": "<a xmlns='urn:example'/>" });
        wait_for("a later millisecond", || {
            api.call("node.publish", item.clone());
            times.last() != Some(&last_time())
        });
        times.push(last_time());
    }
    let mut input = json!({ "node": "news", "since": times[1], "until": times[3], "limit": 1 });
    let first = api.call("node.items", input.clone());
    input["after"] = first["next"].clone();
    let second = api.call("node.items", input);
    assert_eq!([column(&first, "id"), column(&second, "id")], [["c"], ["b"]]);
    assert_eq!(second["has_more"], false);
    assert_eq!(column(&api.call("node.items", json!({ "node": "news", "since": "1h" })), "id").len(), 4);
    assert_eq!(api.call("node.items", json!({ "node": "news", "until": "1h" }))["entries"], json!([]));
    api.stop();
}

#[test]
fn routine_calls_of_a_token_have_one_audit_entry_for_each_target() {
    let api = ApiFixture::start(&[]);
    let item = json!({ "from": JULIET, "node": "news", "xml": "<a xmlns='urn:example'/>" });
    for jid in [JULIET, ROMEO] {
        api.server.ensure_account(jid);
    }
    assert_eq!(api.call_with_token(&api.token, "node.items", &json!({ "node": "news" })).0, 404);
    api.call("node.set", json!({ "node": "news", "publishers": [JULIET] }));
    for _ in 0..3 {
        api.call("node.publish", item.clone());
        api.call("node.items", json!({ "node": "news" }));
        api.call("chat.list", json!({ "jid": JULIET }));
        api.call("chat.list", json!({ "jid": ROMEO }));
    }
    api.call_with_token(&api.token("--role administer"), "chat.list", &json!({ "jid": ROMEO }));
    api.run("node items news");
    api.run("node items news");
    let expected =
        "node.items node.items chat.list chat.list chat.list node.items node.publish node.set node.items";
    let page = api.call("audit", json!({ "domain": "example.org", "limit": 9 }));
    assert_eq!(column(&page, "operation").join(" "), expected);
    api.stop();
}
