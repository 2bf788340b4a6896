//! A backend creates nodes, and subscribes accounts to them.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO};
use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::TestClient;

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
    api.call("node.create", create("notification_type=normal"));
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
