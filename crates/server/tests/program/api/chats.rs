//! A backend reads the list of chats.

use serde_json::json;

use super::{ApiFixture, JULIET, ROMEO};

#[test]
fn backend_and_app_see_one_list_that_survives_a_kill() {
    let api = ApiFixture::start(&[]);
    api.server.ensure_account(JULIET);
    api.server.ensure_account(ROMEO);
    let send = |api: &ApiFixture, text| {
        api.call("message.send", json!({ "from": JULIET, "to": ROMEO, "text": text }))
    };
    let list = |api: &ApiFixture| api.call("chat.list", json!({ "jid": ROMEO }))["entries"][0].clone();
    let mut romeo = api.online(ROMEO);
    let first = send(&api, "one")["id"].as_str().unwrap().to_owned();
    send(&api, "two <&>");
    romeo.read_until("<body>two");
    let chat = list(&api);
    assert_eq!(chat["unread"], 2, "{chat}");
    assert_eq!((&chat["with"], &chat["last"]["text"]), (&json!(JULIET), &json!("two <&>")), "{chat}");

    let marker = format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{first}'/>");
    romeo.send(&format!("<message type='chat' to='{JULIET}'>{marker}</message>"));
    romeo.sync();
    let api = api.kill_and_restart();
    assert_eq!(list(&api)["unread"], 1);
    let mut romeo = api.online(ROMEO);
    romeo.send("<iq type='set' id='list'><inbox xmlns='erlang-solutions.com:xmpp:inbox:0'/></iq>");
    assert!(romeo.read_until("</fin>").contains("<unread-messages>1</unread-messages>"));
    drop(romeo);

    // An operator still reads the list of a disabled account.
    api.call("user.disable", json!({ "jid": ROMEO }));
    assert!(api.run(&format!("chat list {ROMEO} --unread")).contains("two <&>"));
    assert_eq!(api.call("chat.list", json!({ "jid": JULIET, "unread": true }))["entries"], json!([]));
    api.stop();
}
