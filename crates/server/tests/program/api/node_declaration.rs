//! `node.set`, `node.show` and `node.items` at their edges, and the words of a node's refusals.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, column, refusal};
use crate::domains::{PROFILE, add, change_file};

const ANN: &str = "ann@example.net";

fn start() -> ApiFixture {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO] {
        api.server.ensure_account(jid);
    }
    api
}

#[test]
fn bad_declaration_names_its_fault_and_creates_no_node() {
    let api = start();
    let device = format!("{JULIET}/van");
    for (mut input, status, sentence) in [
        (json!({ "subscriber": [JULIET] }), 400, "unknown field `subscriber`"),
        (json!({ "publishers": [device] }), 400, "rights belong to accounts"),
        (json!({ "subscribers": [device], "remove": [JULIET] }), 400, "both named and removed"),
        (json!({ "subscribers": [device], "remove": [device] }), 400, "both named and removed"),
        (json!({ "options": ["colour=red"] }), 422, "a node has no option colour"),
        (json!({ "options": ["item_expire=soon"] }), 422, "item_expire must be a number"),
        (json!({ "options": ["access_model=private"] }), 422, "access_model must be open,"),
        (json!({ "options": ["title=a\u{0}b"] }), 400, "character"),
        (json!({ "node": "" }), 400, "empty"),
        (json!({ "node": "X".repeat(400) }), 400, "too long"),
        (json!({ "host": "example.com" }), 404, "not served here"),
    ] {
        input.as_object_mut().unwrap().entry("node").or_insert("van".into());
        let found = refusal(&api, &api.token, "node.set", &input);
        assert!(found.0 == status && found.1.contains(sentence), "{input}: {found:?}");
        assert_eq!(refusal(&api, &api.token, "node.show", &json!({ "node": "van" })).0, 404);
    }
    api.stop();
}

#[test]
fn backend_declares_reads_and_deletes_a_node() {
    let api = start();
    let declaration = json!({
        "node": "van", "options": ["max_items=3"], "publishers": [JULIET, ROMEO], "subscribers": [format!("{ROMEO}/desk")],
    });
    let members = json!([
        { "jid": JULIET, "affiliation": "publish-only", "subscriptions": [] },
        { "jid": ROMEO, "affiliation": "publisher", "subscriptions": [format!("{ROMEO}/desk")] },
    ]);
    for created in [true, false] {
        let expected =
            json!({ "created": created, "members": members, "user_created": false, "warnings": [] });
        assert_eq!(api.call("node.set", declaration.clone()), expected);
    }
    assert_eq!(column(&api.call("node.list", json!({ "jid": JULIET })), "node"), ["van"]);
    for id in ["c", "a", "d", "b"] {
        let xml = format!("<at xmlns='urn:example'>{id} &amp; more</at>");
        api.call("node.publish", json!({ "from": JULIET, "node": "van", "id": id, "xml": xml }));
    }
    let first = api.call("node.items", json!({ "node": "van", "limit": 2 }));
    assert_eq!((column(&first, "id"), column(&first, "publisher")), (vec!["b", "d"], vec![JULIET; 2]));
    assert_eq!(first["entries"][0]["xml"], "<at xmlns='urn:example'>b &amp; more</at>");
    let rest = api
        .call("node.items", json!({ "node": "van", "host": "pubsub.example.org", "after": first["next"] }));
    assert_eq!((column(&rest, "id"), &rest["has_more"]), (vec!["a"], &json!(false)));

    // What `node.show` returns can be declared again.
    let shown = api.call("node.show", json!({ "node": "van" }));
    assert_eq!((&shown["members"], &shown["items"], &shown["creator"]), (&members, &json!(3), &json!(null)));
    api.call("node.set", json!({ "node": "van", "options": shown["options"] }));
    assert_eq!(api.call("node.show", json!({ "node": "van" })), shown);
    assert_eq!(api.run("node delete van").trim(), "the node is deleted");
    assert_eq!(api.call("node.list", json!({ "jid": JULIET }))["entries"], json!([]));
    api.stop();
}

#[test]
fn default_size_of_payloads_is_shown_as_a_number() {
    let api = start();
    api.call("node.set", json!({ "node": "van" }));
    let shown = api.run("node show van");
    assert!(shown.contains("max_payload_size=196608\n"), "{shown}");
    api.stop();
}

#[test]
fn operator_sees_and_takes_over_the_node_of_a_user() {
    let api = start();
    let mut romeo = api.online(ROMEO);
    let create = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='van'/></pubsub>";
    stentor_testkit::client::send_iq(&mut romeo, "pubsub.example.org", "set", create);
    assert!(api.run("node show van").contains(&format!("owners: {ROMEO}")));
    let (status, text) = refusal(&api, &api.token, "node.set", &json!({ "node": "van" }));
    assert!(status == 409 && text.contains(ROMEO) && text.contains("take_over"), "{status} {text}");
    let kept =
        api.call("node.set", json!({ "node": "van", "if_user_created": "keep" }))["warnings"].to_string();
    assert!(kept.contains("has created this node") && kept.contains("not named may read"), "{kept}");
    let taken = api.call("node.set", json!({ "node": "van", "if_user_created": "take_over" }));
    assert_eq!(taken, json!({ "created": true, "members": [], "user_created": true, "warnings": [] }));
    assert_eq!(api.call("node.show", json!({ "node": "van" }))["owners"], json!([]));
    drop(romeo);
    api.stop();
}

#[test]
fn declaration_warns_of_missing_accounts_and_leaves_out_erased_ones() {
    let api = start();
    api.call("user.remove", json!({ "jid": ROMEO, "everywhere": true }));
    let declared = api.call("node.set", json!({ "node": "van", "subscribers": ["new@example.org", ROMEO] }));
    assert_eq!(declared["members"].as_array().unwrap().len(), 1, "{declared}");
    let warnings = declared["warnings"].to_string();
    assert!(
        warnings.contains("new@example.org has no account") && warnings.contains("was erased"),
        "{warnings}"
    );
    api.stop();
}

#[test]
fn declaration_warns_of_mistyped_addresses() {
    let api = start();
    let typos = json!({ "node": "van", "subscribers": ["romeo"], "remove": ["rommeo@example.org", JULIET] });
    let expected = json!([
        "romeo is no account that this server can reach; write name@domain",
        "rommeo@example.org has no account; check the spelling in `remove`",
    ]);
    assert_eq!(api.call("node.set", typos)["warnings"], expected);
    api.stop();
}

#[test]
fn one_device_of_an_account_is_removed() {
    let api = start();
    let [first, second] = [1, 2].map(|number| format!("{ROMEO}/van-{number}"));
    api.call("node.set", json!({ "node": "van", "subscribers": [first, second] }));
    for _ in 0..2 {
        api.call("node.set", json!({ "node": "van", "remove": [first] }));
        let members = json!([{ "jid": ROMEO, "affiliation": "member", "subscriptions": [second] }]);
        assert_eq!(api.call("node.show", json!({ "node": "van" }))["members"], members);
    }
    api.stop();
}

#[test]
fn refusal_of_a_node_says_what_to_do() {
    let api = start();
    api.call("node.set", json!({ "node": "van" }));
    let of_juliet = json!({ "jid": JULIET, "node": "van" });
    let item = |node| json!({ "from": JULIET, "node": node, "xml": "<a xmlns='urn:example'/>" });
    for (operation, input, status, sentence) in [
        ("node.create", &of_juliet, 409, "`node show` names its owners"),
        ("node.subscribe", &of_juliet, 422, "the node is private"),
        ("node.unsubscribe", &of_juliet, 422, "is not subscribed"),
        ("node.delete", &of_juliet, 422, "`node show` lists the rights"),
        ("node.publish", &item("van"), 422, "`node set` gives them"),
        ("node.publish", &item("bus"), 404, "create it with `node set`"),
    ] {
        let found = refusal(&api, &api.token, operation, input);
        assert!(found.0 == status && found.1.contains(sentence), "{operation}: {found:?}");
    }
    api.stop();
}

#[test]
fn token_of_a_domain_reaches_only_its_own_nodes_and_accounts() {
    let api = start();
    api.server.ensure_account(ANN);
    let token = api.token("--role administer --domain example.net");
    let status = |operation, input| refusal(&api, &token, operation, &input).0;
    api.call("node.set", json!({ "node": "van" }));
    for operation in ["node.set", "node.show", "node.items", "node.delete"] {
        for host in ["example.org", "pubsub.example.org"] {
            assert_eq!(status(operation, json!({ "node": "van", "host": host })), 403, "{operation} {host}");
        }
    }
    assert_eq!(status("node.show", json!({ "node": "van" })), 404);
    assert_eq!(status("node.set", json!({ "node": "van", "subscribers": [JULIET] })), 403);
    assert_eq!(status("node.set", json!({ "node": "van", "subscribers": [ANN] })), 200);
    api.stop();
}

#[test]
fn null_as_the_owner_deletes_no_node() {
    let api = start();
    api.call("node.create", json!({ "jid": JULIET, "node": "van" }));
    assert_eq!(refusal(&api, &api.token, "node.delete", &json!({ "jid": null, "node": "van" })).0, 400);
    let (_, description) =
        api.send_raw("GET /api/v1/openapi.json HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    let body = &description["paths"]["/api/v1/node.delete"]["post"]["requestBody"];
    let schema = &body["content"]["application/json"]["schema"];
    assert_eq!(schema["properties"]["jid"]["type"], "string");
    assert_eq!(schema["required"], json!(["node"]));
    assert_eq!(api.run("node delete van").trim(), "the node is deleted");
    api.stop();
}

#[test]
fn declaration_warns_of_a_person_of_a_sealed_domain() {
    let api = start();
    change_file(&api.server, |text| text + PROFILE + "sealed = true\n");
    api.run("reload");
    add(&api.server, "customer.example", "--tenant customer");
    let eve = "eve@customer.example";
    api.server.ensure_account(eve);
    let warnings = |input| api.call("node.set", input)["warnings"].clone();
    let found = warnings(json!({ "node": "van", "subscribers": [eve] })).to_string();
    assert!(found.contains("sealed") && found.contains("pass `host`"), "{found}");
    assert_eq!(warnings(json!({ "node": "van", "remove": [eve] })), json!([]));
    let at_home = json!({ "node": "van", "host": "customer.example", "subscribers": [eve] });
    assert_eq!(warnings(at_home), json!([]));
    api.stop();
}

#[test]
fn subscription_that_awaits_approval_is_shown_as_pending() {
    let api = start();
    api.call("node.create", json!({ "jid": JULIET, "node": "van", "options": ["access_model=authorize"] }));
    api.call("node.subscribe", json!({ "jid": ROMEO, "node": "van" }));
    let romeo =
        json!({ "jid": ROMEO, "affiliation": "none", "subscriptions": [], "pending_subscriptions": [ROMEO] });
    assert_eq!(api.call("node.show", json!({ "node": "van" }))["members"][1], romeo);
    let shown = api.run("node show van");
    assert!(shown.lines().any(|line| line.starts_with(ROMEO) && line.ends_with("pending")), "{shown}");
    api.stop();
}
