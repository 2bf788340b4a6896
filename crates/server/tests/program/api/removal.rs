//! A backend deletes an account together with what it has written in rooms.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use stentor_testkit::checked::wait_for;

const LEFT_ROOM: &str = "left@rooms.example.org";
const OTHER_TENANTS_ROOM: &str = "hall@rooms.example.net";
const NURSE: &str = "nurse@example.org";

#[test]
fn removal_takes_the_messages_from_the_callers_rooms_only_on_request() {
    let api = ApiFixture::start(&[]);
    let people = [JULIET, ROMEO, NURSE];
    let rooms = [ROOM, LEFT_ROOM, OTHER_TENANTS_ROOM];
    for jid in people {
        api.server.ensure_account(jid);
    }
    for room in rooms {
        api.call("room.create", json!({ "room": room, "owner": JULIET }));
        for jid in people {
            api.call("room.subscribe", json!({ "room": room, "jid": jid }));
            api.call("message.send", json!({ "from": jid, "to": room, "text": jid }));
        }
    }
    api.call("room.unsubscribe", json!({ "room": LEFT_ROOM, "jid": ROMEO }));
    wait_for("the rooms in the list", || column(&api.call("room.list", json!({})), "jid").len() == 2);

    api.call("user.remove", json!({ "jid": NURSE }));
    let tenant = api.token("--role administer --domain example.org");
    let remove =
        || api.call_with_token(&tenant, "user.remove", &json!({ "jid": ROMEO, "room_messages": true })).0;
    assert_eq!([remove(), remove()], [200, 404]);
    let authors = |room| {
        let history = api.call("room.history", json!({ "room": room, "text": "@example.org" }));
        column(&history, "text").join(" ").replace("@example.org", "")
    };
    assert_eq!(rooms.map(authors), ["nurse juliet", "nurse juliet", "nurse romeo juliet"]);
    api.stop();
}
