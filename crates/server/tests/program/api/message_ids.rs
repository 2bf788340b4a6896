//! The id that `message.send` returns names the message in each operation and event.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use crate::domains::change_file;
use stentor_testkit::checked::wait_for;
use stentor_testkit::mock_service::MockService;

/// Starts a server with a webhook for messages.
fn start() -> (ApiFixture, MockService) {
    let api = ApiFixture::start(&[]);
    let receiver = MockService::start();
    receiver.respond_always(200, "");
    std::fs::write(api.server.folder().join("secret"), format!("whsec_{}", STANDARD.encode([7; 32])))
        .unwrap();
    let events = "events = ['message.sent', 'message.received', 'message.offline', 'room.message']";
    let webhook =
        format!("\n[[webhook]]\nname = 'b'\nurl = '{}'\nsecret_file = 'secret'\n{events}\n", receiver.url);
    change_file(&api.server, |text| text + &webhook);
    api.run("reload");
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    (api, receiver)
}

fn send(api: &ApiFixture, to: &str, text: &str) -> String {
    api.call("message.send", json!({ "from": ROMEO, "to": to, "text": text }))["id"]
        .as_str()
        .unwrap()
        .to_owned()
}

fn wait_for_events(receiver: &MockService, id: &str, count: usize) {
    let field = format!("\"message_id\":\"{id}\"");
    wait_for("the events", || receiver.requests().concat().matches(&field).count() >= count);
}

#[test]
fn id_of_a_direct_message_works_for_sender_and_recipient() {
    let (api, receiver) = start();
    let first = send(&api, JULIET, "first note");
    let second = send(&api, JULIET, "second note");
    assert_eq!(api.call("chat.read", json!({ "jid": JULIET, "with": ROMEO, "id": first }))["unread"], 1);
    wait_for_events(&receiver, &first, 3);
    for (jid, with) in [(JULIET, ROMEO), (ROMEO, JULIET)] {
        let chat = || api.call("chat.messages", json!({ "jid": jid, "with": with }));
        let page = chat();
        let found = api.call("archive.search", json!({ "jid": jid, "text": "note" }));
        let mut exported = api.call("archive.export", json!({ "jid": jid }));
        exported["entries"].as_array_mut().unwrap().reverse();
        for list in [&page, &found, &exported] {
            assert_eq!(column(list, "message_id"), [&second, &first]);
            assert_eq!(column(list, "archive_id"), column(&page, "id"));
        }
        let last = api.call("chat.list", json!({ "jid": jid }))["entries"][0]["last"].take();
        assert_eq!((&last["message_id"], &last["archive_id"]), (&json!(second), &page["entries"][0]["id"]));

        let delete =
            || api.call_with_token(&api.token, "chat.delete-message", &json!({ "jid": jid, "id": first }));
        assert_eq!(delete().1["deleted"], 1);
        assert_eq!(column(&chat(), "text"), ["second note"]);
        assert_eq!(delete().0, 404);
    }
    api.stop();
}

#[test]
fn id_of_a_room_message_names_the_original_and_not_an_imitation() {
    let (api, receiver) = start();
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    for jid in [JULIET, ROMEO] {
        api.call("room.subscribe", json!({ "room": ROOM, "jid": jid }));
    }
    let history = || api.call("room.history", json!({ "room": ROOM }));
    let retract = |id: &str| api.call("room.retract", json!({ "room": ROOM, "id": id }));
    retract(&send(&api, ROOM, "regretted at once"));
    let first = send(&api, ROOM, "first");
    let second = send(&api, ROOM, "second");
    let read =
        |id: &str| api.call("chat.read", json!({ "jid": JULIET, "with": ROOM, "id": id }))["unread"].take();
    assert_eq!([read(&first), read(&second)], [1, 0]);
    assert_eq!(column(&history(), "message_id")[..2], [&second, &first]);
    assert_eq!(
        api.call("chat.list", json!({ "jid": JULIET }))["entries"][0]["last"]["message_id"],
        json!(second)
    );
    wait_for_events(&receiver, &first, 1);

    let xml = format!("<message to='{ROOM}' type='groupchat' id='{first}'><body>imitation</body></message>");
    api.call("stanza.send", json!({ "from": JULIET, "xml": xml }));
    // The second call is a retry.
    retract(&first);
    retract(&first);
    let texts = |page: Value| column(&page, "text").join(" ").replace("- ", "").replace(" -", "");
    assert_eq!(texts(history()), "imitation second");
    api.stop();
}

/// The ids are those that a member would issue whose clock is a minute ahead, or a minute behind.
#[test]
fn id_is_found_among_many_entries_if_clocks_differ() {
    let api = ApiFixture::start(&[("STENTOR__ADMIN__REQUESTS_PER_SECOND_MAX", "100000")]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    let now = u64::from_str_radix(&send(&api, JULIET, "now")[..11], 16).unwrap();
    let ids = [now + 60_000, now - 60_000].map(|at| format!("{at:011x}0123456789abc"));
    let send_others = || {
        for _ in 0..20 {
            send(&api, JULIET, "other");
        }
    };
    send_others();
    for id in &ids {
        let xml = format!("<message to='{JULIET}' type='chat' id='{id}'><body>wanted</body></message>");
        api.call("stanza.send", json!({ "from": ROMEO, "xml": xml }));
    }
    send_others();
    for id in ids {
        assert_eq!(api.call("chat.delete-message", json!({ "jid": JULIET, "id": id }))["deleted"], 1);
    }
    assert_eq!(api.call("archive.search", json!({ "jid": JULIET, "text": "wanted" }))["entries"], json!([]));
    api.stop();
}
