//! Where 0.3.0 and 0.4.0 conflict, a token that declares `written_for` gets the results of its release.

use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO, ROOM};

const TEAM: &str = "team@example.org";

/// A server, and a backend of 0.3.0.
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
fn token_keeps_its_release_and_an_unknown_one_is_refused() {
    let api = OldBackend::start().api.kill_and_restart();
    assert!(api.call("token.list", json!({})).to_string().contains(r#""written_for":"0.3""#));
    let input = json!({ "name": "late", "written_for": "9.9" });
    let (status, error) = api.call_with_token(&api.token, "token.create", &input);
    assert!(status == 400 && error["error"].as_str().unwrap().contains(r#""0.3", "0.4""#), "{error}");
    api.stop();
}

#[test]
fn room_without_a_message_is_no_chat_for_0_3_and_its_empty_id_marks_nothing_as_read() {
    let backend = OldBackend::start();
    let api = &backend.api;
    api.call("room.set", json!({ "room": ROOM, "members": [JULIET] }));
    let juliet = json!({ "jid": JULIET });
    assert_eq!(backend.results("chat.list", &juliet, "/entries/0/last_id"), json!(["", null]));

    let read = || api.call("chat.read", json!({ "jid": JULIET, "with": ROOM, "id": "" }))["unread"].take();
    assert_eq!(read(), 0);
    api.call("room.post", json!({ "room": ROOM, "nickname": "Shop", "text": "Offer" }));
    stentor_testkit::checked::wait_for("the message", || read() == 1);
    assert_eq!(backend.results("chat.list", &juliet, "/entries/0/unread"), json!([1, 1]));
    backend.api.stop();
}

#[test]
fn deleted_account_is_in_no_group_and_is_no_bad_row_for_0_3() {
    let backend = OldBackend::start();
    backend.api.call("group.create", json!({ "group": TEAM, "members": [JULIET] }));
    backend.api.call("user.trash", json!({ "accounts": [JULIET] }));
    let groups = backend.results("user.groups", &json!({ "jid": JULIET }), "/entries/0/jid");
    assert_eq!(groups, json!([TEAM, null]));

    let mut bulk = json!({ "file": format!("jid,password\n{JULIET},pencil-8f3a1c\n") });
    assert_eq!(backend.results("user.bulk", &bulk, "/existing"), json!([0, 1]));
    bulk["skip_deleted"] = true.into();
    assert_eq!(backend.results("user.bulk", &bulk, "/existing"), json!([1, 1]));
    backend.api.stop();
}

#[test]
fn disabled_member_is_subscribed_and_an_erased_one_is_added_for_0_3() {
    let backend = OldBackend::start();
    let set = |jid: &str| json!({ "room": ROOM, "members": [jid] });
    backend.api.call("room.set", set(JULIET));
    backend.api.call("user.disable", json!({ "jid": JULIET }));
    assert_eq!(backend.results("room.set", &set(JULIET), "/members/0/subscribed"), json!([false, true]));

    backend.api.call("user.remove", json!({ "jid": ROMEO, "everywhere": true }));
    assert_eq!(backend.results("room.set", &set(ROMEO), "/members/0/affiliation"), json!(["none", "member"]));
    backend.api.stop();
}
