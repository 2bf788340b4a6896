//! A queue that refuses messages shows in the server's status.

use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO};
use stentor_testkit::checked::wait_for;

#[test]
fn status_names_the_account_whose_queue_refuses_messages() {
    let api = ApiFixture::start(&[("STENTOR__LIMITS__OFFLINE_MESSAGES_MAX", "1")]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    let send = || api.call("message.send", json!({ "from": ROMEO, "to": JULIET, "text": "hello" }));
    let subject = |status: Value| {
        let concerns = status["concerns"].as_array().unwrap();
        let about_queue = concerns.iter().find(|concern| concern["text"].to_string().contains(JULIET));
        about_queue.map(|concern| json!([concern["subject"], concern["part"]]))
    };
    let is_reported = || subject(api.call("status", json!({}))).is_some();
    send();
    assert!(!is_reported());
    send();
    wait_for("the alert", is_reported);
    assert_eq!(subject(api.call("status", json!({}))), Some(json!(["queue", "queue"])));
    assert_eq!(subject(api.server.run_json(&["status"])), Some(json!(["queue", null])));
    let output = api.server.command(&["status"]);
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains(&format!("Messages to {JULIET} were refused")), "{printed}");
    api.stop();
}
