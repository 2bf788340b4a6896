//! Sessions of clients: through a reload, a stop and `kill -9`, between threads, and in the lists for operators.

use rustix::process::Signal;
use stentor_testkit::checked::{Server, address, wait_for};
use stentor_testkit::client::{Client, TlsSetup};

const SM: &str = "xmlns='urn:xmpp:sm:3'";

fn message(to: &str, body: &str) -> String {
    format!("<message to='{to}' type='chat'><body>{body}</body></message>")
}

/// RFC 6120 4.9.3.19: a domain has moved. After a reload, the server sends new streams to the other host, once they
/// use TLS. Existing streams stay. The next reload ends this.
#[test]
fn moved_host_redirects_new_streams() {
    let server = Server::start(&[]);
    let from = address("4.9.3.19");
    server.account("stays@example.org");
    let mut stays = Client::online(&server, from, "stays@example.org/a");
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
    let mut direct = Client::direct(&server, from, &TlsSetup::new("example.org")).unwrap();
    direct.open();
    let told = direct.rest();
    assert!(told.ends_with(error) && told.contains("<stream:stream "), "{told}");
    // Without TLS, an attacker on the network could send this error.
    let mut clear = Client::clear(&server, from);
    clear.open();
    let features = clear.until("</stream:features>");
    assert!(!features.contains("see-other-host"), "{features}");
    clear.send("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>");
    clear.until("<proceed");
    clear.until(">");
    clear.secure(&TlsSetup::new("example.org")).unwrap();
    clear.open();
    assert!(clear.rest().ends_with(error));
    Client::starttls(&server, from, "example.net");
    stays.settle();

    std::fs::write(&file, text).unwrap();
    assert!(server.command(&["reload"]).status.success());
    Client::online(&server, from, "stays@example.org/b");
}

/// After `kill -9`, every acknowledged stanza is still there, and the client gets the exact count.
#[test]
fn after_kill_9_the_count_is_exact() {
    let server = Server::start(&[]);
    let from = address("kill");
    server.account("kill@example.org");
    server.account("away@example.org");
    let mut client = Client::online(&server, from, "kill@example.org/a");
    let id = client.enable();
    for n in 0..150 {
        client.send(&message("away@example.org", &format!("n{n}.")));
    }
    client.send(&format!("<r {SM}/>"));
    client.until("h='150'");
    let server = server.kill_and_restart();
    let mut again = Client::authenticated(&server, from, "kill@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    let failed = again.until("<failed") + &again.until("</failed>");
    assert!(failed.contains("h='150'") && failed.contains("<item-not-found"), "{failed}");
    again.bind("a");
    let mut away = Client::bound(&server, from, "away@example.org/a");
    away.send("<presence/>");
    for n in 0..150 {
        let text = away.until("</body>");
        assert!(text.contains(&format!("<body>n{n}.</body>")), "{n}: {text}");
    }
    let rest = away.settle();
    assert!(!rest.contains("<body>"), "{rest}");
}

/// SIGTERM: the server notifies every stream, writes everything and ends. The next process has all of it, as after
/// `kill -9`.
#[test]
fn sigterm_ends_streams_and_keeps_everything() {
    let mut server = Server::start(&[]);
    let from = address("term");
    server.account("term@example.org");
    server.account("away@example.org");
    let mut client = Client::online(&server, from, "term@example.org/a");
    let mut stranger = Client::clear(&server, from);
    stranger.open();
    stranger.until("</stream:features>");
    let id = client.enable();
    for n in 0..20 {
        client.send(&message("away@example.org", &n.to_string()));
    }
    client.send(&format!("<r {SM}/>"));
    client.until("h='20'");
    client.send("<iq type='get' id='1'><ping xmlns='urn:xmpp:ping'/></iq>");
    client.until("id='1'");
    client.until(">");
    server.signal(Signal::TERM);
    let end = stranger.rest();
    assert!(end.contains("<system-shutdown") && end.ends_with("</stream:stream>"), "{end}");
    // The server does not close this stream, because a closed stream could not be resumed.
    assert_eq!(client.rest(), "");
    assert_eq!(server.ended(), Some(0));
    let server = server.restart();
    let mut again = Client::authenticated(&server, from, "term@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    let resumed = again.until("<resumed") + &again.until(">");
    assert!(resumed.contains("h='21'"), "20 messages and a ping: {resumed}");
}

/// Users and sessions on all arbiters send messages to each other. Each pair gets them in order.
#[test]
fn messages_between_arbiters_stay_in_order() {
    let server = Server::start(&[]);
    let mut clients: Vec<(String, Client)> = (0..8)
        .map(|n| {
            let jid = format!("arbiter{n}@example.org");
            server.account(&jid);
            let full = format!("{jid}/a");
            let client = Client::online(&server, address(&full), &full);
            (full, client)
        })
        .collect();
    let jids: Vec<String> = clients.iter().map(|(jid, _)| jid.clone()).collect();
    for (from, client) in &mut clients {
        let mut burst = String::new();
        for n in 0..50 {
            jids.iter().for_each(|to| burst += &message(to, &format!("{from} {n}.")));
        }
        client.send(&burst);
    }
    for (jid, client) in &mut clients {
        let mut next: std::collections::HashMap<String, u32> =
            jids.iter().map(|jid| (jid.clone(), 0)).collect();
        for _ in 0..jids.len() * 50 {
            let text = client.until("</body>");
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
    let server = Server::start(&[]);
    let jids = ["away@example.org", "juliet@example.net", "juliet@example.org", "romeo@example.org"];
    jids.iter().for_each(|jid| server.account(jid));
    let server = server.kill_and_restart();
    let here = ["juliet@example.net/b", "juliet@example.org/a", "juliet@example.org/c"];
    let _clients = here.map(|jid| Client::online(&server, address("lists"), jid));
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
