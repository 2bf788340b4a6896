//! S091: names that look like existing ones.

use stentor_testkit::checked::{Healthy, PASSWORD, Server, address};
use stentor_testkit::client::Client;

fn register(server: &Server, username: &str) -> String {
    // Each registration comes from a new address, because an address may register only a few accounts in an hour.
    let (mut client, _) = Client::starttls(server, address(&format!("S091 {username}")), "example.net");
    client.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{username}</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    let tag = client.until(">");
    if tag.contains("type='result'") { tag } else { tag + &client.until("</iq>") }
}

#[test]
fn s091_similar_name_is_refused() {
    let server = Server::start(&[("STENTOR__HOST__1__REFUSE_LOOKALIKES", "true")]);
    let _healthy = Healthy::start(&server);
    // The rule does not apply to accounts that the administrator creates, or to names on another host.
    server.account("paypal@example.net");
    server.account("juliet@example.org");
    for (username, expected) in [
        ("paypa1", "<conflict"),
        ("PAYPA1", "<conflict"),
        ("p\u{430}yp\u{430}l", "<conflict"),
        ("paypal", "<conflict"),
        ("paypals", "type='result'"),
        ("ju1iet", "type='result'"),
        ("juliet", "<conflict"),
        ("marnie", "type='result'"),
        ("mamie", "<conflict"),
    ] {
        let answer = register(&server, username);
        assert!(answer.contains(expected), "{username}: {answer}");
    }
    server.account("ju1iet@example.org");
    // The name of a removed account is free again.
    assert!(server.command(&["user", "remove", "paypal@example.net"]).status.success());
    assert!(register(&server, "paypa1").contains("type='result'"));
    // The setting is off, which is the default.
    let server = Server::start(&[]);
    server.account("paypal@example.net");
    assert!(register(&server, "paypa1").contains("type='result'"));
}
