//! A backend reads one chat, marks it as read, and mutes it.

use serde_json::{Value, json};
use stentor_testkit::checked::wait_for;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};

const NURSE: &str = "nurse@example.org";

/// Juliet has got three messages from Romeo, and one from the nurse in between.
fn start() -> ApiFixture {
    let api = ApiFixture::start(&[]);
    for jid in [JULIET, ROMEO, NURSE] {
        api.server.ensure_account(jid);
    }
    for (from, text) in [(ROMEO, "one"), (NURSE, "other"), (ROMEO, "two"), (ROMEO, "three")] {
        api.call("message.send", json!({ "from": from, "to": JULIET, "text": text }));
    }
    api
}

fn refusal(api: &ApiFixture, operation: &str, input: Value) -> (u16, String) {
    let (status, error) = api.call_with_token(&api.token, operation, &input);
    (status, error["error"].as_str().unwrap_or_default().to_owned())
}

#[test]
fn chat_is_read_in_pages_from_either_end() {
    let api = start();
    for (oldest_first, expected) in [(false, ["three two", "one"]), (true, ["one two", "three"])] {
        let page = |after: &Value| {
            let input = json!({ "jid": JULIET, "with": ROMEO, "limit": 2, "after": after, "oldest_first": oldest_first });
            api.call("chat.messages", input)
        };
        let first = page(&Value::Null);
        let second = page(&first["next"]);
        assert_eq!([column(&first, "text").join(" "), column(&second, "text").join(" ")], expected);
        assert_eq!(second["has_more"], false);
    }
    let printed = api.run(&format!("chat messages {JULIET} {NURSE}"));
    assert!(printed.contains("other") && !printed.contains("three"), "{printed}");
    let (status, text) = refusal(&api, "chat.messages", json!({ "jid": JULIET, "with": ROOM }));
    assert!(status == 422 && text.contains("room.history"), "{text}");
    assert_eq!(refusal(&api, "chat.messages", json!({ "jid": "no@example.org", "with": ROMEO })).0, 404);

    let query = |set: &str| {
        let xml = format!("<iq type='set' id='1'><query xmlns='urn:xmpp:mam:2'>{set}</query></iq>");
        json!({ "from": JULIET, "xml": xml })
    };
    let (status, text) = refusal(&api, "stanza.send", query(""));
    assert!(status == 422 && text.contains("chat messages"), "{text}");
    let counted =
        api.call("stanza.send", query("<set xmlns='http://jabber.org/protocol/rsm'><max>0</max></set>"));
    assert!(counted["answer"].as_str().unwrap().contains("<count>4</count>"), "{counted}");
    api.stop();
}

#[test]
fn read_mark_and_mute_show_in_the_list_and_survive_a_kill() {
    let api = start();
    let id_of = |with, index: usize| {
        api.call("chat.messages", json!({ "jid": JULIET, "with": with }))["entries"][index]["id"].clone()
    };
    let up_to = |id: Value| json!({ "jid": JULIET, "with": ROMEO, "id": id });
    assert_eq!(api.call("chat.read", up_to(id_of(ROMEO, 1)))["unread"], 1);
    assert_eq!(api.call("chat.read", up_to(id_of(ROMEO, 2)))["unread"], 1, "a mark never moves back");
    assert_eq!(api.call("chat.read", up_to(json!("")))["unread"], 1, "the empty id is before all messages");
    for unknown in [id_of(NURSE, 0), json!("x")] {
        assert_eq!(refusal(&api, "chat.read", up_to(unknown)).0, 404);
    }
    assert!(api.run(&format!("chat read {JULIET} {NURSE}")).contains("0 unread messages"));
    assert_eq!(api.call("chat.read", json!({ "jid": JULIET, "with": "new@example.org" }))["unread"], 0);
    let muted = api.call("chat.mute", json!({ "jid": JULIET, "with": ROMEO }));

    let api = api.kill_and_restart();
    let list = api.call("chat.list", json!({ "jid": JULIET, "unread": true }));
    assert_eq!((column(&list, "with"), &list["entries"][0]["unread"]), (vec![ROMEO], &json!(1)));
    assert_eq!(column(&list, "muted_until"), [muted["muted_until"].as_str().unwrap()]);
    assert!(api.run(&format!("chat mute {JULIET} {ROMEO} --seconds 0")).contains("not muted"));
    assert_eq!(column(&api.call("chat.list", json!({ "jid": JULIET })), "muted_until"), ["-", "-"]);
    api.stop();
}

#[test]
fn reading_a_room_settles_the_mention_that_is_listed_for_it() {
    let api = ApiFixture::start(&[("STENTOR__HOST__0__REPLAY_READ_MESSAGES", "false")]);
    for jid in [JULIET, ROMEO] {
        api.server.ensure_account(jid);
    }
    api.call("room.set", json!({ "room": ROOM, "members": [JULIET, ROMEO] }));
    let romeo = api.online(ROMEO);
    // The ban ends the subscription, so that the mention stands for the room in the list.
    api.call("user.ban", json!({ "jid": ROMEO, "destroy_rooms": false }));
    let waiting = || api.call("user.show", json!({ "jid": ROMEO }))["offline_messages"].as_u64().unwrap();
    let before = waiting();
    let mut juliet = api.online(JULIET);
    let mention = format!("<reference xmlns='urn:xmpp:reference:0' type='mention' uri='xmpp:{ROMEO}'/>");
    juliet.send(&format!("<message to='{ROOM}' type='groupchat'><body>look</body>{mention}</message>"));
    wait_for("the mention waits", || waiting() > before);
    api.call("chat.read", json!({ "jid": ROMEO, "with": ROOM }));
    wait_for("the mention is settled", || waiting() <= before);
    drop((juliet, romeo));
    api.stop();
}
