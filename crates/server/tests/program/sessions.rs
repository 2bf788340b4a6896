//! Sessions of clients: through a reload, a stop and `kill -9`, between threads, and in the lists for operators.

use rustix::process::Signal;
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig};

const SM: &str = "xmlns='urn:xmpp:sm:3'";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat'><body>{body}</body></message>")
}

/// RFC 6120 4.9.3.19: a domain has moved. After a reload, the server sends new streams to the other host, once they
/// use TLS. Existing streams stay. The next reload ends this.
#[test]
fn moved_host_redirects_new_streams() {
    let server = CheckedServer::start(&[]);
    let from = address("4.9.3.19");
    server.ensure_account("stays@example.org");
    let mut stays = TestClient::online(&server, from, "stays@example.org/a");
    let file = server.folder().join("stentor.toml");
    let text = std::fs::read_to_string(&file).unwrap();
    let key = "key = \"example.org.key\"\n";
    let moved = text.replace(key, &format!("{key}see_other_host = \"[2001:db8::7]:15222\"\n"));
    std::fs::write(&file, moved).unwrap();
    server.signal(Signal::HUP);
    wait_for("the setting is in force", || {
        server.log().iter().any(|line| line.contains("setting changed") && line.contains("see_other_host"))
    });

    let error = "<stream:error><see-other-host xmlns='urn:ietf:params:xml:ns:xmpp-streams'>[2001:db8::7]:15222\
                 </see-other-host></stream:error></stream:stream>";
    let mut direct = TestClient::connect_tls(&server, from, &TestTlsConfig::new("example.org")).unwrap();
    direct.open_stream();
    let received = direct.read_to_end();
    assert!(received.ends_with(error) && received.contains("<stream:stream "), "{received}");
    // Without TLS, an attacker on the network could send this error.
    let mut clear = TestClient::connect_plain(&server, from);
    clear.open_stream();
    let features = clear.read_until("</stream:features>");
    assert!(!features.contains("see-other-host"), "{features}");
    clear.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    clear.read_until("<proceed");
    clear.read_until(">");
    clear.tls_handshake(&TestTlsConfig::new("example.org")).unwrap();
    clear.open_stream();
    assert!(clear.read_to_end().ends_with(error));
    TestClient::starttls(&server, from, "example.net");
    stays.sync();

    std::fs::write(&file, text).unwrap();
    assert!(server.command(&["reload"]).status.success());
    TestClient::online(&server, from, "stays@example.org/b");
}

/// After `kill -9`, every acknowledged stanza is still there, and the client gets the exact count.
#[test]
fn after_kill_9_the_count_is_exact() {
    let server = CheckedServer::start(&[]);
    let from = address("kill");
    server.ensure_account("kill@example.org");
    server.ensure_account("away@example.org");
    let mut client = TestClient::online(&server, from, "kill@example.org/a");
    let id = client.enable_sm();
    for n in 0..150 {
        client.send(&message("away@example.org", &format!("n{n}.")));
    }
    client.send(&format!("<r {SM}/>"));
    client.read_until("h='150'");
    let server = server.kill_and_restart();
    let mut again = TestClient::authenticated(&server, from, "kill@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    let failed = again.read_until("<failed") + &again.read_until("</failed>");
    assert!(failed.contains("h='150'") && failed.contains("<item-not-found"), "{failed}");
    again.bind("a");
    let mut away = TestClient::bound(&server, from, "away@example.org/a");
    away.send("<presence/>");
    for n in 0..150 {
        let text = away.read_until("</body>");
        assert!(text.contains(&format!("<body>n{n}.</body>")), "{n}: {text}");
    }
    let rest = away.sync();
    assert!(!rest.contains("<body>"), "{rest}");
}

/// SIGTERM: the server notifies every stream, writes everything and ends. The next process has all of it, as after
/// `kill -9`.
#[test]
fn sigterm_ends_streams_and_keeps_everything() {
    let mut server = CheckedServer::start(&[]);
    let from = address("term");
    server.ensure_account("term@example.org");
    server.ensure_account("away@example.org");
    let mut client = TestClient::online(&server, from, "term@example.org/a");
    let mut unauthenticated = TestClient::connect_plain(&server, from);
    unauthenticated.open_stream();
    unauthenticated.read_until("</stream:features>");
    let id = client.enable_sm();
    for n in 0..20 {
        client.send(&message("away@example.org", &n.to_string()));
    }
    client.send(&format!("<r {SM}/>"));
    client.read_until("h='20'");
    client.send("<iq type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>");
    client.read_until("id='1'");
    client.read_until(">");
    server.signal(Signal::TERM);
    let end = unauthenticated.read_to_end();
    assert!(end.contains("<system-shutdown") && end.ends_with("</stream:stream>"), "{end}");
    // The server does not close this stream, because a closed stream could not be resumed.
    assert_eq!(client.read_to_end(), "");
    assert_eq!(server.wait_for_exit(), Some(0));
    let server = server.restart();
    let mut again = TestClient::authenticated(&server, from, "term@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    let resumed = again.read_until("<resumed") + &again.read_until(">");
    assert!(resumed.contains("h='21'"), "20 messages and a ping: {resumed}");
}

/// A client that has sent nothing since it was bound may have given up its login. The stream error of a shutdown does
/// not show that it has read its messages.
#[test]
fn sigterm_keeps_the_messages_of_a_silent_client() {
    let mut server = CheckedServer::start(&[]);
    let from = address("silent");
    server.ensure_account("silent@example.org");
    server.ensure_account("writer@example.org");
    let mut writer = TestClient::online(&server, from, "writer@example.org/a");
    let mut silent = TestClient::authenticated(&server, from, "silent@example.org");
    silent.bind("a");
    writer.send(&message("silent@example.org/a", "kept"));
    silent.read_until("<body>kept</body>");
    drop(writer);

    server.signal(Signal::TERM);
    let end = silent.read_to_end();
    assert!(end.contains("<system-shutdown"), "{end}");
    drop(silent);
    assert_eq!(server.wait_for_exit(), Some(0));

    let server = server.restart();
    let mut again = TestClient::bound(&server, from, "silent@example.org/a");
    again.send("<presence/>");
    again.read_until("<body>kept</body>");
}

/// Users and sessions on all arbiters send messages to each other. Each pair gets them in order.
#[test]
fn messages_between_arbiters_stay_in_order() {
    let server = CheckedServer::start(&[]);
    let mut clients: Vec<(String, TestClient)> = (0..8)
        .map(|n| {
            let jid = format!("arbiter{n}@example.org");
            server.ensure_account(&jid);
            let full = format!("{jid}/a");
            let client = TestClient::online(&server, address(&full), &full);
            (full, client)
        })
        .collect();
    let jids: Vec<String> = clients.iter().map(|(jid, _)| jid.clone()).collect();
    for (from, client) in &mut clients {
        let mut burst = String::new();
        for n in 0..50 {
            for to in jids.iter() {
                burst += &message(to, &format!("{from} {n}."));
            }
        }
        client.send(&burst);
    }
    for (jid, client) in &mut clients {
        let mut next: std::collections::HashMap<String, u32> =
            jids.iter().map(|jid| (jid.clone(), 0)).collect();
        for _ in 0..jids.len() * 50 {
            let text = client.read_until("</body>");
            let (from, n) = text.rsplit("<body>").next().unwrap().split_once(' ').unwrap();
            let expected = next.get_mut(from).unwrap();
            assert!(n.starts_with(&format!("{expected}.")), "{jid} from {from}: {n}, not {expected}");
            *expected += 1;
        }
    }
}

/// The lists show each account with its sessions, also accounts that are not loaded.
#[test]
fn accounts_and_sessions_are_listed() {
    let server = CheckedServer::start(&[]);
    let jids = ["away@example.org", "juliet@example.net", "juliet@example.org", "romeo@example.org"];
    for jid in jids.iter() {
        server.ensure_account(jid);
    }
    let server = server.kill_and_restart();
    let here = ["juliet@example.net/b", "juliet@example.org/a", "juliet@example.org/c"];
    let _clients = here.map(|jid| TestClient::online(&server, address("lists"), jid));
    let list = |arguments: &[&str]| {
        let output = server.command(&[arguments, &["--json"]].concat());
        let list: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        list.as_array().unwrap().clone()
    };
    let users = list(&["user", "list"]);
    let users: Vec<_> = users
        .iter()
        .map(|user| (user["jid"].as_str().unwrap(), user["sessions"].as_u64().unwrap()))
        .collect();
    assert_eq!(users, [(jids[0], 0), (jids[1], 1), (jids[2], 2), (jids[3], 0)]);
    let sessions = list(&["session", "list"]);
    let sessions: Vec<_> = sessions.iter().map(|session| session["jid"].as_str().unwrap()).collect();
    assert_eq!(sessions, here);
    assert_eq!(list(&["session", "list", "--user", "romeo@example.org"]).len(), 0);
    let nobody = server.command(&["session", "list", "--user", "nobody@example.org"]);
    assert_eq!(nobody.status.code(), Some(1));
}
