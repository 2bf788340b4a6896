//! A backend searches archives, and removes a message from a room.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use stentor_testkit::client::{TestClient, send_iq};

#[test]
fn search_pages_from_the_newest_message() {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO].iter() {
        api.server.ensure_account(jid);
    }
    for text in ["Große Äpfel", "pears", "ÄPFEL sind grosse Früchte"] {
        api.call("message.send", json!({ "from": JULIET, "to": ROMEO, "text": text }));
    }
    let search = |after| {
        api.call(
            "archive.search",
            json!({ "jid": JULIET, "text": "äpfel GROSSE", "limit": 1, "after": after }),
        )
    };
    let first = search(json!(null));
    let second = search(first["next"].clone());
    assert_eq!(
        [column(&first, "text"), column(&second, "text")],
        [["ÄPFEL sind grosse Früchte"], ["Große Äpfel"]]
    );
    assert_eq!(second["has_more"], false);
    let last = api.call("chat.list", json!({ "jid": JULIET }));
    assert_eq!(column(&first, "id"), column(&last, "last_id"));
    api.stop();
}

#[test]
fn deleted_message_and_chat_leave_search_list_and_export() {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO].iter() {
        api.server.ensure_account(jid);
    }
    for text in ["first note", "second note"] {
        api.call("message.send", json!({ "from": JULIET, "to": ROMEO, "text": text }));
    }
    let search = || api.call("archive.search", json!({ "jid": JULIET, "text": "note" }));
    let found = search();
    let message = json!({ "jid": JULIET, "id": column(&found, "id")[0] });
    for expected in [1, 0] {
        assert_eq!(api.call("chat.delete-message", message.clone())["deleted"], expected);
    }
    assert_eq!(column(&search(), "text"), ["first note"]);
    assert_eq!(
        api.call_with_token(&api.token, "chat.delete-message", &json!({ "jid": JULIET, "id": "x" })).0,
        404
    );
    assert!(api.run(&format!("chat delete {JULIET} {ROMEO}")).contains("deleted 1 message"));
    assert_eq!(column(&api.call("chat.list", json!({ "jid": JULIET })), "with"), [""; 0]);
    assert!(!api.run(&format!("archive export {JULIET}")).contains("note"));
    api.stop();
}

#[test]
fn retracted_message_is_removed_from_history_search_and_clients() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    let mut juliet = api.online(JULIET);
    juliet.send(&format!("<presence to='{ROOM}/j'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    juliet.read_until("<subject");
    for text in ["buy pills", "hello"] {
        juliet.send(&format!("<message to='{ROOM}' type='groupchat'><body>{text}</body></message>"));
        juliet.read_until(text);
    }
    let finds = |client: &mut TestClient, text: &str| {
        let field = format!("<field var='{{urn:xmpp:fulltext:0}}fulltext'><value>{text}</value></field>");
        let query = format!(
            "<query xmlns='urn:xmpp:mam:2'><x xmlns='jabber:x:data' type='submit'>{field}</x></query>"
        );
        send_iq(client, ROOM, "set", &query)
    };
    let found = api.call("room.history", json!({ "room": ROOM, "text": "PILLS" }));
    assert_eq!([column(&found, "text"), column(&found, "author")], [["buy pills"], [JULIET]]);
    assert!(!found.to_string().contains("urn:stentor"), "{found}");
    let id = column(&found, "id")[0];
    assert!(finds(&mut juliet, "pills").contains(&format!("<first>{id}")));

    let retract = |id| {
        api.call_with_token(&api.token, "room.retract", &json!({ "room": ROOM, "id": id, "reason": "spam" }))
            .0
    };
    assert_eq!([retract(id), retract(id), retract("x")], [200, 200, 404]);
    juliet.read_until("<reason>spam");
    assert!(!finds(&mut juliet, "pills").contains("<first>"));
    let entries = api.call("room.history", json!({ "room": ROOM }))["entries"].take();
    assert_eq!([&entries[0]["kind"], &entries[0]["target_archive_id"]], ["retraction", id], "{entries}");
    let target = entries.as_array().unwrap().iter().find(|entry| entry["archive_id"] == id).unwrap();
    assert_eq!((&target["kind"], &target["is_removed"]), (&json!("message"), &json!(true)));
    let history = api.run(&format!("room history {ROOM}"));
    assert!(history.contains("hello") && !history.contains("pills"), "{history}");
    assert_eq!(
        api.call_with_token(&api.token, "room.history", &json!({ "room": "no@rooms.example.org" })).0,
        404
    );
    drop(juliet);
    api.stop();
}
