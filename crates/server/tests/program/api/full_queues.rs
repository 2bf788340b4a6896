//! A queue that refuses messages shows in the server's status.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO};
use stentor_testkit::checked::wait_for;

#[test]
fn status_names_the_account_whose_queue_refuses_messages() {
    let api = ApiFixture::start(&[("STENTOR__LIMITS__OFFLINE_MESSAGES_MAX", "1")]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    let send = || api.call("message.send", json!({ "from": ROMEO, "to": JULIET, "text": "hello" }));
    let is_reported = || api.call("status", json!({}))["concerns"].to_string().contains("\"queue\"");
    send();
    assert!(!is_reported());
    send();
    wait_for("the alert", is_reported);
    let output = api.server.command(&["status"]);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains(&format!("Messages to {JULIET} were refused")), "{printed}");
    api.stop();
}
