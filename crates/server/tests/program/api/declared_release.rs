//! A token can be created with `written_for`, as in 0.5.0, and gets the results of any other.

use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO, ROOM};

const TEAM: &str = "team@example.org";

/// A server, and a backend that declares 0.3.
struct OldBackend {
    api: ApiFixture,
    token: String,
}

impl OldBackend {
    fn start() -> Self {
        let api = ApiFixture::start(&[]);
        for jid in [JULIET, ROMEO] {
            api.server.ensure_account(jid);
        }
        Self { token: api.token("--role administer --written-for 0.3"), api }
    }

    /// A part of the result for a token that declares no release, and then for this backend.
    #[track_caller]
    fn results(&self, operation: &str, input: &Value, pointer: &str) -> Value {
        let part = |token: &String| {
            let (status, output) = self.api.call_with_token(token, operation, input);
            assert_eq!(status, 200, "{operation}: {output}");
            output.pointer(pointer).cloned()
        };
        json!([&self.api.token, &self.token].map(part))
    }
}

#[test]
fn call_can_declare_a_release_which_is_not_stored() {
    let api = ApiFixture::start(&[]);
    api.call("token.create", json!({ "name": "late", "written_for": "0.4" }));
    let tokens = api.call("token.list", json!({}));
    let late = tokens["entries"].as_array().unwrap().iter().find(|token| token["name"] == "late");
    assert_eq!(late.unwrap().get("written_for"), Some(&Value::Null));
    api.stop();
}

#[test]
fn room_without_a_message_is_a_chat_and_its_empty_id_marks_nothing_as_read() {
    let backend = OldBackend::start();
    let api = &backend.api;
    api.call("room.set", json!({ "room": ROOM, "members": [JULIET] }));
    let juliet = json!({ "jid": JULIET });
    assert_eq!(backend.results("chat.list", &juliet, "/entries/0/last_id"), json!(["", ""]));

    let read = || api.call("chat.read", json!({ "jid": JULIET, "with": ROOM, "id": "" }))["unread"].take();
    assert_eq!(read(), 0);
    api.call("room.post", json!({ "room": ROOM, "nickname": "Shop", "text": "Offer" }));
    stentor_testkit::checked::wait_for("the message", || read() == 1);
    assert_eq!(backend.results("chat.list", &juliet, "/entries/0/unread"), json!([1, 1]));
    backend.api.stop();
}

#[test]
fn deleted_account_keeps_its_groups_and_is_a_bad_row() {
    let backend = OldBackend::start();
    backend.api.call("group.create", json!({ "group": TEAM, "members": [JULIET] }));
    backend.api.call("user.trash", json!({ "accounts": [JULIET] }));
    let groups = backend.results("user.groups", &json!({ "jid": JULIET }), "/entries/0/jid");
    assert_eq!(groups, json!([TEAM, TEAM]));

    let mut bulk = json!({ "file": format!("jid,password\n{JULIET},pencil-8f3a1c\n") });
    assert_eq!(backend.results("user.bulk", &bulk, "/existing"), json!([0, 0]));
    bulk["skip_deleted"] = true.into();
    assert_eq!(backend.results("user.bulk", &bulk, "/existing"), json!([1, 1]));
    backend.api.stop();
}

#[test]
fn disabled_member_is_not_subscribed_and_an_erased_one_is_left_out() {
    let backend = OldBackend::start();
    let set = |jid: &str| json!({ "room": ROOM, "members": [jid] });
    backend.api.call("room.set", set(JULIET));
    backend.api.call("user.disable", json!({ "jid": JULIET }));
    assert_eq!(backend.results("room.set", &set(JULIET), "/members/0/subscribed"), json!([false, false]));

    backend.api.call("user.remove", json!({ "jid": ROMEO, "everywhere": true }));
    assert_eq!(backend.results("room.set", &set(ROMEO), "/members/0/affiliation"), json!(["none", "none"]));
    backend.api.stop();
}
