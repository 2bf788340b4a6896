//! S091: names that look like existing ones.

use stentor_testkit::checked::{CanaryClient, CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;

fn register(server: &CheckedServer, username: &str) -> String {
    // Each registration comes from a new address, because an address may register only a few accounts in an hour.
    let (mut client, _) = TestClient::starttls(server, address(&format!("S091 {username}")), "example.net");
    client.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{username}</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    let tag = client.read_until(">");
    if tag.contains("type='result'") { tag } else { tag + &client.read_until("</iq>") }
}

#[test]
fn s091_similar_name_is_refused() {
    let server = CheckedServer::start(&[]);
    let _healthy = CanaryClient::start(&server);
    // The rule does not apply to accounts that the administrator creates, or to names on another host.
    server.ensure_account("paypal@example.net");
    server.ensure_account("juliet@example.org");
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
        let response = register(&server, username);
        assert!(response.contains(expected), "{username}: {response}");
    }
    // An invitation cannot reserve a name that the registration would refuse.
    for (name, is_created) in [("paypa1", false), ("wei\u{df}", false), ("weiss", true)] {
        let output = server.command(&["invitation", "create", "--domain", "example.net", "--name", name]);
        assert_eq!(output.status.success(), is_created, "{name}: {output:?}");
    }
    // A reserved name is protected like an account's.
    assert!(
        server
            .command(&["invitation", "create", "--domain", "example.net", "--name", "kim"])
            .status
            .success()
    );
    assert!(register(&server, "kirn").contains("<conflict"));
    assert!(
        !server
            .command(&["invitation", "create", "--domain", "example.net", "--name", "kirn"])
            .status
            .success()
    );
    let table = server.folder().join("accounts.csv");
    std::fs::write(&table, format!("jid,password\nkim@example.net,{PASSWORD}\n")).unwrap();
    let output = server.command(&["user", "bulk", table.to_str().unwrap()]);
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("the earlier invitation for kim@"),
        "{output:?}"
    );
    server.ensure_account("ju1iet@example.org");
    // The name of a removed account is free again.
    assert!(server.command(&["user", "delete", "paypal@example.net"]).status.success());
    assert!(register(&server, "paypa1").contains("type='result'"));
    // The setting is off.
    let server = CheckedServer::start(&[("STENTOR__HOST__1__REFUSE_LOOKALIKES", "false")]);
    server.ensure_account("paypal@example.net");
    assert!(register(&server, "paypa1").contains("type='result'"));
}

/// Such an invitation may also be from a time when lookalikes were allowed.
#[test]
fn invited_guest_keeps_a_reserved_name_that_has_a_lookalike() {
    let server = CheckedServer::start(&[]);
    let invited = server.run_json(&["invitation", "create", "--domain", "example.net", "--name", "mamie"]);
    server.ensure_account("marnie@example.net");
    assert!(!register(&server, "mamie").contains("type='result'"));
    let token = invited["uri"].as_str().unwrap().split_once("preauth=").unwrap().1;
    let (mut guest, _) = TestClient::starttls(&server, address("S091 guest"), "example.net");
    let fields = format!("<username>mamie</username><password>{PASSWORD}</password>");
    for request in [
        format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>"),
        format!("<query xmlns='jabber:iq:register'>{fields}</query>"),
    ] {
        guest.send(&format!("<iq type='set' id='1'>{request}</iq>"));
        assert!(guest.read_until(">").contains("type='result'"), "{request}");
    }
}
