//! The HTTP API and the administrators' commands work at any member, also after another one has died.

use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::thread;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::free_address;
use stentor_testkit::server::{self, DOMAIN, TestCluster, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 2] = ["a", "b"];
const PASSWORD: &str = "pencil-8f3a1c";
/// The number of senders. It is large enough that both members serve some.
const SENDERS: usize = 6;

/// Calls an API operation. Returns the status and the body of the response.
fn call_api(port: SocketAddr, token: &str, operation: &str, input: &Value) -> Result<(u16, Value)> {
    let body = input.to_string();
    let mut response = String::new();
    let head = format!("POST /api/v1/{operation} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n");
    let mut exchange = || {
        let mut stream = TcpStream::connect(port)?;
        stream.write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
        stream.read_to_string(&mut response)
    };
    exchange().map_err(|error| error.to_string())?;
    let read = || {
        Some((
            response.get(9..12)?.parse().ok()?,
            serde_json::from_str(response.split_once("\r\n\r\n")?.1).ok()?,
        ))
    };
    read().ok_or_else(|| response.clone())
}

fn message(sender: usize) -> Value {
    let from = format!("u{sender}@{DOMAIN}");
    let to = format!("boss@{DOMAIN}");
    json!({ "from": from, "to": to, "text": "once", "idempotency_key": "k" })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn any_member_serves_the_api_and_sends_only_once() -> Result {
    let mut cluster = server::cluster(&MEMBERS)?;
    let free = || free_address().map_err(|error| error.to_string());
    let [a, b] = [free()?, free()?];
    for (name, port) in MEMBERS.into_iter().zip([a, b]) {
        cluster.set(name, "ADMIN__LISTEN", &format!("['{port}']"));
    }
    cluster.start(&MEMBERS)?;
    let made = cluster.run_json("a", &["token", "create", "backend", "--role", "administer"])?;
    let text = |name: &str| made.get(name).and_then(Value::as_str).unwrap_or_default();
    let token = text("token");
    for name in (0..SENDERS).map(|number| format!("u{number}")).chain(["boss".to_owned()]) {
        let account = json!({ "jid": format!("{name}@{DOMAIN}"), "password": PASSWORD });
        assert_eq!(call_api(b, token, "user.add", &account)?.0, 200);
    }
    role_holds_at_each_member(&cluster)?;

    // Both members get each message at the same time.
    for sender in 0..SENDERS {
        let send = |port| call_api(port, token, "message.send", &message(sender));
        let responses = thread::scope(|scope| {
            [a, b].map(|port| scope.spawn(move || send(port))).map(|handle| handle.join())
        });
        assert!(responses.iter().all(|response| matches!(response, Ok(Ok((200, _))))), "{responses:?}");
    }
    cluster.kill("a");
    cluster.wait_until_stable(&["b"])?;
    for sender in 0..SENDERS {
        let (status, response) = call_api(b, token, "message.send", &message(sender))?;
        assert_eq!((status, response.get("is_repeat")), (200, Some(&json!(true))), "{response}");
    }
    let count = |operation: &str, input: Value| -> Result<usize> {
        Ok(call_api(b, token, operation, &input)?
            .1
            .get("entries")
            .and_then(Value::as_array)
            .map_or(0, Vec::len))
    };
    let archived = |name: &str| count("archive.export", json!({ "jid": format!("{name}@{DOMAIN}") }));
    // The token, the accounts, the role, and each member's first request for each message.
    assert_eq!(count("audit", json!({}))?, 1 + SENDERS + 1 + 1 + 2 * SENDERS);
    for sender in 0..SENDERS {
        assert_eq!(archived(&format!("u{sender}"))?, 1);
    }
    cluster.wait_until("the messages arrive", |_| Ok(archived("boss")? == SENDERS))?;
    cluster.run_json("b", &["token", "delete", text("id")])?;
    assert_eq!(call_api(b, token, "status", &json!({}))?.0, 401);
    Ok(())
}

/// One of the two connections is not at the member that serves the account.
fn role_holds_at_each_member(cluster: &TestCluster) -> Result {
    cluster.run_json("b", &["admin", "add", &format!("boss@{DOMAIN}"), "--role", "read"])?;
    for member in MEMBERS {
        let address = cluster.client_address(member, TlsMode::Direct);
        let mut client =
            TestClient::log_in_at(DOMAIN, address, cluster.ca_file(), ("boss", PASSWORD), member)?;
        client.try_send(&format!(
            "<iq type='set' id='1' to='{DOMAIN}'><command xmlns='http://jabber.org/protocol/commands' \
             node='http://jabber.org/protocol/admin#get-registered-users-list'>\
             <x xmlns='jabber:x:data' type='submit'/></command></iq>"
        ))?;
        let response = format!("{:?}", client.receive()?);
        assert!(response.contains(&format!("u0@{DOMAIN}")), "{response}");
        client.leave()?;
    }
    Ok(())
}
