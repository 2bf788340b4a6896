//! A backend manages the subscribers of a room, writes there as one, and clears the history.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO, ROOM, column};
use stentor_testkit::checked::wait_for;

#[test]
fn backend_subscribes_writes_and_clears_the_history() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    let mut juliet = api.online(JULIET);
    let status = |operation, input| api.call_with_token(&api.token, operation, &input).0;
    let romeo = json!({ "room": ROOM, "jid": ROMEO });
    let message = json!({ "from": ROMEO, "to": ROOM, "text": "hello" });
    assert_eq!(status("room.subscribe", romeo.clone()), 404);
    api.call("room.create", json!({ "room": ROOM, "owner": JULIET }));
    juliet.send(&format!("<presence to='{ROOM}/j'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    juliet.read_until("<subject");
    api.run(&format!("room change {ROOM} membersonly=1 passwordprotectedroom=1 roomsecret=x"));
    assert_ne!(status("room.subscribe", romeo.clone()), 200);
    assert_ne!(status("message.send", message.clone()), 200);

    api.run(&format!("room affiliate {ROOM} {ROMEO} member"));
    api.call("room.subscribe", romeo.clone());
    assert_eq!(
        api.call("room.subscribers", json!({ "room": ROOM }))["entries"],
        json!([{ "jid": ROMEO, "nickname": "romeo" }])
    );
    assert_eq!(
        api.call("user.rooms", json!({ "jid": ROMEO }))["entries"],
        json!([{ "jid": ROOM, "subscribed_as": "romeo" }])
    );
    let shown = api.call("room.show", json!({ "room": ROOM }));
    let occupant = shown["occupants"][0].as_str().unwrap();
    assert_eq!((&shown["occupants"], &shown["nicknames"]), (&json!([occupant]), &json!({ occupant: "j" })));
    api.call("message.send", message);
    assert!(juliet.read_until("<body>hello").contains(&format!("from='{ROOM}/romeo'")));

    wait_for("the new settings in the list", || {
        api.call("room.list", json!({}))["entries"][0]["is_open"] == false
    });
    let listed = &api.call("room.list", json!({}))["entries"][0];
    assert_eq!((&listed["is_public"], &listed["occupants"]), (&json!(true), &json!(1)));

    assert_eq!(api.call("room.clear-history", json!({ "room": ROOM }))["deleted"], 1);
    assert!(column(&api.call("room.history", json!({ "room": ROOM })), "id").is_empty());
    api.call("room.unsubscribe", romeo);
    assert!(column(&api.call("room.subscribers", json!({ "room": ROOM })), "jid").is_empty());
    drop(juliet);
    api.stop();
}
