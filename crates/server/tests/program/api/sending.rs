//! A backend sends messages, posts and items.

use serde_json::{Value, json};
use std::assert_matches;

use super::{ApiFixture, JULIET, ROMEO, ROOM, request};

const ATOM: &str = "<entry xmlns='http://www.w3.org/2005/Atom'><title>once</title></entry>";

fn pubsub(kind: &str, request: &str) -> String {
    let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{request}</pubsub>");
    format!("<iq type='{kind}' id='node' to='pubsub.example.org'>{payload}</iq>")
}

fn enter(nickname: &str) -> String {
    format!("<presence to='{ROOM}/{nickname}'><x xmlns='http://jabber.org/protocol/muc'/></presence>")
}

/// A server with two accounts, a room, and Juliet's node `news`.
fn start() -> ApiFixture {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    let mut juliet = api.online(JULIET);
    juliet.send(&pubsub("set", "<create node='news'/>"));
    juliet.read_until("id='node'");
    api
}

#[test]
fn accepted_request_survives_a_kill_and_retry_is_idempotent() {
    let api = start();
    let requests = [
        ("message.send", json!({ "from": JULIET, "to": ROMEO, "text": "once <&>" })),
        ("room.post", json!({ "room": ROOM, "nickname": "Bot", "text": "once <&>" })),
        ("node.publish", json!({ "from": JULIET, "node": "news", "xml": ATOM })),
    ];
    let send = |api: &ApiFixture, operation: &str, input: &Value| {
        api.send_raw(&request(&api.token, operation, "Idempotency-Key: k\r\n", &input.to_string()))
    };
    // Concurrent duplicates also take effect only once.
    let first = requests.each_ref().map(|(operation, input)| {
        let token = &api.token;
        let address = api.address;
        let one = || {
            super::exchange(
                super::connect(address),
                &request(token, operation, "Idempotency-Key: k\r\n", &input.to_string()),
            )
        };
        let responses = std::thread::scope(|scope| {
            [(); 4].map(|()| scope.spawn(one)).map(|thread| thread.join().unwrap())
        });
        assert!(responses.iter().all(|(status, _)| matches!(status, 200 | 503)), "{responses:?}");
        let new: Vec<_> = responses.iter().filter(|(_, response)| response["is_repeat"] == false).collect();
        assert_eq!(new.len(), 1, "{responses:?}");
        new[0].1["id"].as_str().unwrap().to_owned()
    });
    let api = api.kill_and_restart();
    for ((operation, input), id) in requests.iter().zip(&first) {
        assert_eq!(
            send(&api, operation, input),
            (200, json!({ "id": id, "is_repeat": true })),
            "{operation}"
        );
        // `null` is no key, so the header counts. A key in the body overrides the header.
        for (in_header, in_body) in [("k", Value::Null), ("other", json!("k"))] {
            let mut input = input.clone();
            input["idempotency_key"] = in_body;
            let header = format!("Idempotency-Key: {in_header}\r\n");
            let response = api.send_raw(&request(&api.token, operation, &header, &input.to_string()));
            assert_eq!(response, (200, json!({ "id": id, "is_repeat": true })), "{operation} {input}");
        }
        let other = serde_json::from_str(&input.to_string().replace("once", "other")).unwrap();
        assert_eq!(send(&api, operation, &other).0, 422, "{operation}");
    }

    let mut romeo = api.online(ROMEO);
    romeo.send(&enter("Romeo"));
    let history = romeo.read_until("<subject");
    let posts: Vec<_> =
        history.split("<message ").filter(|message| message.contains(&format!("{ROOM}/Bot"))).collect();
    assert_matches!(posts[..], [post] if post.contains("once &lt;&amp;") && post.contains(&first[1]), "{history}");
    romeo.send(&pubsub("get", "<items node='news'/>"));
    let items = romeo.read_until("</items>");
    assert_eq!((items.matches("<title>once").count(), items.contains(&first[2])), (1, true), "{items}");
    for account in [JULIET, ROMEO] {
        let archive = api.call("archive.export", json!({ "jid": account }));
        assert_matches!(&archive["entries"].as_array().unwrap()[..], [one] if one["text"] == "once <&>", "{archive}");
    }
    drop(romeo);
    api.stop();
}

#[test]
fn sent_content_is_delivered_at_once_or_returns_an_error() {
    let api = start();
    let mut romeo = api.online(ROMEO);
    romeo.send(&enter("Romeo"));
    romeo.read_until("<subject");
    romeo.send(&pubsub("set", &format!("<subscribe node='news' jid='{ROMEO}'/>")));
    romeo.read_until("subscribed");
    let link = "<x xmlns='jabber:x:oob'><url>https://example.org/a</url></x>";
    api.call("message.send", json!({ "from": JULIET, "to": ROMEO, "text": "direct", "xml": link }));
    romeo.read_until(&format!("<body>direct</body>{link}"));
    api.call("room.post", json!({ "room": ROOM, "nickname": "Bot", "text": "to all" }));
    romeo.read_until("<body>to all</body>");
    assert_eq!(
        api.call("node.publish", json!({ "from": JULIET, "node": "news", "xml": ATOM, "id": "7" }))["id"],
        "7"
    );
    romeo.read_until("<title>once");

    let message = |to: &str, text: &str, xml: Option<&str>| json!({ "from": JULIET, "to": to, "text": text, "xml": xml });
    for (operation, input, expected) in [
        ("message.send", message("nobody@example.org", "a", None), 404),
        ("message.send", message(ROOM, "a", None), 422),
        ("message.send", message(ROMEO, "a\0", None), 400),
        ("message.send", message(ROMEO, "a", Some("<a")), 400),
        ("message.send", message(ROMEO, "a", Some("<removed xmlns='urn:stentor:rooms:1'/>")), 400),
        ("message.send", message(ROMEO, "a", Some("<no-store xmlns='urn:xmpp:hints'/>")), 422),
        ("message.send", json!({ "from": "nobody@example.org", "to": ROMEO, "text": "a" }), 404),
        ("room.post", json!({ "room": ROOM, "nickname": "Romeo", "text": "a" }), 409),
        ("room.post", json!({ "room": "no@rooms.example.org", "nickname": "Bot", "text": "a" }), 404),
        ("node.publish", json!({ "from": ROMEO, "node": "news", "xml": ATOM }), 422),
        ("node.publish", json!({ "from": JULIET, "node": "none", "xml": ATOM }), 404),
    ] {
        let (status, response) = api.call_with_token(&api.token, operation, &input);
        assert_eq!(status, expected, "{operation} {input}: {response}");
    }
    let (status, response) =
        api.call_with_token(&api.token, "message.send", &message("example.org", "a", None));
    assert!(status == 404 && response.to_string().contains("a user or a room"), "{response}");
    drop(romeo);
    api.stop();
}
