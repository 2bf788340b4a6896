//! After authentication: resource binding, passwords, resumption, stored secrets, registration.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, PASSWORD, address};
use stentor_testkit::client::TestClient;
use stentor_testkit::scram::{self, ClientChannelBinding};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S063 binding", binding),
    ("a password in a file, as Windows saves it", password_from_a_file),
    ("S066 a password is changed, an account removed", password_changed),
    ("S067 resumption of what is not one's own", resume_hijack),
    ("S068 what is stored", stored_credentials),
    ("XEP-0077 3.1: registration", registration),
    ("XEP-0445: an invitation is good for one account", invitation),
];

fn binding(server: &CheckedServer) {
    let from = address("S063");
    server.ensure_account("s063@example.org");
    let mut client = TestClient::authenticated(server, from, "s063@example.org");
    for resource in [&*"x".repeat(1_024), "\u{a0}\u{200b}\u{202e}", &"\u{e9}".repeat(512)] {
        let response = client.bind(resource);
        assert!(response.contains("<bad-request"), "{response}");
    }
    let mut client = TestClient::authenticated(server, from, "s063@example.org");
    let _ = client.send_bytes(
        format!(
            "<iq type='set' id='1'><bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'><resource>{}",
            "x".repeat(1_000_000)
        )
        .as_bytes(),
    );
    let end = client.read_to_end();
    assert!(end.contains("<policy-violation"), "{end}");
    // This resource has the maximum length of RFC 7622. The newer of two clients gets the resource.
    let long = format!("s063@example.org/{}", "x".repeat(1_023));
    let mut old = TestClient::online(server, from, &long);
    let mut new = TestClient::online(server, from, &long);
    let end = old.read_to_end();
    assert!(end.contains("<conflict") && end.ends_with("</stream:stream>"), "{end}");
    // A client that binds the same resource again and again only replaces itself. It does not affect the other
    // resources.
    for _ in 0..stentor_testkit::checked::scaled_count(50, 1_000) {
        new = TestClient::online(server, from, &long);
    }
    new.sync();
    let mut held: Vec<TestClient> =
        (0..19).map(|n| TestClient::bound(server, from, &format!("s063@example.org/{n}"))).collect();
    let mut more = TestClient::authenticated(server, from, "s063@example.org");
    let response = more.bind("twenty-first");
    assert!(response.contains("<resource-constraint"), "{response}");
    drop(held.pop());
    stentor_testkit::checked::wait_for("room for another resource", || {
        let mut again = TestClient::authenticated(server, from, "s063@example.org");
        again.bind("again").contains("<jid>")
    });
}

fn password_from_a_file(server: &CheckedServer) {
    let text = format!("{PASSWORD}\r\n");
    let utf_16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (n, bytes) in [text.clone().into_bytes(), format!("\u{feff}{text}").into(), utf_16].iter().enumerate()
    {
        let name = format!("saved{n}");
        let add = ["user", "create", &format!("{name}@example.org"), "--password-stdin"];
        assert!(server.command_with(&add, bytes).status.success(), "{name}");
        let (mut client, _) = TestClient::starttls(server, address("saved"), "example.org");
        client.authenticate("SCRAM-SHA-256", &name, PASSWORD, &ClientChannelBinding::None).unwrap();
    }
}

fn password_changed(server: &CheckedServer) {
    let from = address("S066");
    server.ensure_account("s066@example.org");
    let mut open = TestClient::online(server, from, "s066@example.org/a");
    let id = open.enable_sm();
    assert!(
        server.command(&["user", "passwd", "s066@example.org", "--password", "new-4711"]).status.success()
    );
    let end = open.read_to_end();
    assert!(end.contains("<stream:error"), "{end}");
    let log_in = |password: &str| {
        let (mut client, _) = TestClient::starttls(server, from, "example.org");
        client.authenticate("SCRAM-SHA-256", "s066", password, &ClientChannelBinding::None).map(|()| client)
    };
    assert!(log_in(PASSWORD).is_err_and(|failure| failure.contains("<not-authorized")));
    let mut new = log_in("new-4711").unwrap_or_else(|failure| panic!("{failure}"));
    // A stream from before the change of the password cannot be resumed.
    new.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/>"));
    new.read_until("<failed");
    new.read_until("</failed>");
    new.bind("b");
    assert!(server.command(&["user", "delete", "s066@example.org"]).status.success());
    let end = new.read_to_end();
    assert!(end.contains("<not-authorized"), "{end}");
    assert!(log_in("new-4711").is_err_and(|failure| failure.contains("<not-authorized")));
}

fn resume_hijack(server: &CheckedServer) {
    let from = address("S067");
    server.ensure_account("s067@example.org");
    server.ensure_account("thief@example.org");
    let mut owner = TestClient::online(server, from, "s067@example.org/a");
    let id = owner.enable_sm();
    assert!(id.len() >= 22, "128 bits take that many characters: {id}");
    let mut thief = TestClient::authenticated(server, from, "thief@example.org");
    let zeros = "0".repeat(32);
    for previd in [&id, &id.to_uppercase(), &format!("{id} "), "", &zeros, &"x".repeat(4_000)] {
        thief.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{previd}' h='0'/>"));
        thief.read_until("<failed");
        let failed = thief.read_until("</failed>");
        assert!(failed.contains("<item-not-found") && !failed.contains(" h="), "{previd}: {failed}");
    }
    // A client cannot resume before it has authenticated. `nothing_before_tls` tests this without TLS.
    let (mut unauthenticated, _) = TestClient::starttls(server, from, "example.org");
    unauthenticated.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/>"));
    let _ = unauthenticated.send_bytes(b"</stream:stream>");
    let end = unauthenticated.read_to_end();
    assert!(end.contains("<unexpected-request") && !end.contains("<resumed"), "{end}");
    owner.sync();
    // A closed stream cannot be resumed.
    owner.send("</stream:stream>");
    owner.read_to_end();
    let mut again = TestClient::authenticated(server, from, "s067@example.org");
    again.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/>"));
    again.read_until("<failed");
    again.read_until("<item-not-found");
}

fn stored_credentials(server: &CheckedServer) {
    server.ensure_account("s068@example.org");
    let mut folders = vec![server.folder().join("data")];
    let mut files = 0;
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
            let kind = entry.file_type().unwrap();
            if kind.is_dir() {
                folders.push(entry.path());
            } else if kind.is_file() {
                files += 1;
                let bytes = std::fs::read(entry.path()).unwrap();
                let found = memchr::memmem::find(&bytes, PASSWORD.as_bytes()).is_some();
                assert!(!found, "a password in {}", entry.path().display());
            }
        }
    }
    assert!(files > 0);
    // A copy of the store has only SCRAM keys of the account, derived with many iterations.
    let path = server.folder().join("s068");
    assert!(server.command(&["backup", path.to_str().unwrap()]).status.success());
    let export = std::fs::read_to_string(&path).unwrap();
    assert!(!export.contains(PASSWORD));
    let row = export.lines().find(|line| line.contains("s068@example.org") && line.contains("stored_key"));
    let row = row.expect("its credentials").replace("\\\"", "\"");
    let after = |name: &str| -> Vec<String> {
        let name = format!("\"{name}\":");
        let values = row.split(&name).skip(1).map(|rest| rest.trim_start_matches('"'));
        values.map(|rest| rest.split(['"', ',', '}']).next().unwrap().to_owned()).collect()
    };
    let iterations: Vec<u32> = after("iterations").iter().map(|count| count.parse().unwrap()).collect();
    assert!(!iterations.is_empty() && iterations.iter().all(|count| *count >= 10_000), "{iterations:?}");
    // None of these values can be used as a password.
    let kept: Vec<String> = ["stored_key", "server_key", "salt"].into_iter().flat_map(after).collect();
    assert_eq!(kept.len(), 3 * iterations.len(), "{row}");
    for (n, text) in kept.iter().enumerate() {
        let from = address(&format!("S068 {n}"));
        let (mut client, _) = TestClient::starttls(server, from, "example.org");
        let plain = BASE64.encode(format!("\0s068\0{text}"));
        client.send(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"
        ));
        let failure = scram::response(&mut client).unwrap_err();
        assert!(failure.contains("<not-authorized"), "{failure}");
    }
}

fn registration(server: &CheckedServer) {
    let register = |client: &mut TestClient, username: &str, password: &str| {
        client.send(&format!(
            "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{username}</username>\
             <password>{password}</password></query></iq>"
        ));
        let tag = client.read_until(">");
        if tag.contains("type='result'") { tag } else { tag + &client.read_until("</iq>") }
    };
    // S032: registration needs TLS, which `nothing_before_tls` tests. The host must also allow it, or the client must
    // have an invitation.
    let (mut client, features) = TestClient::starttls(server, address("0077 off"), "example.org");
    assert!(features.contains("urn:xmpp:ibr-token:0"), "{features}");
    assert!(features.contains("<register xmlns='urn:xmpp:invite'/>"), "{features}");
    client.send("<iq type='get' id='1'><query xmlns='jabber:iq:register'/></iq>");
    let response = client.read_until("</iq>");
    assert!(
        response.contains("<username/>"),
        "a guest may read the form before he shows his token: {response}"
    );
    assert!(register(&mut client, "new", PASSWORD).contains("<service-unavailable"));
    assert!(client.authenticate("SCRAM-SHA-256", "new", PASSWORD, &ClientChannelBinding::None).is_err());

    let from = address("0077 on");
    let (mut client, features) = TestClient::starttls(server, from, "example.net");
    assert!(features.contains("http://jabber.org/features/iq-register"), "{features}");
    client.send("<iq type='get' id='form'><query xmlns='jabber:iq:register'/></iq>");
    let form = client.read_until("</iq>");
    assert!(
        form.contains("id='form'") && form.contains("<username/>") && form.contains("<password/>"),
        "{form}"
    );
    let response = register(&mut client, "new", PASSWORD);
    assert!(response.contains("type='result'"), "{response}");
    client.authenticate("SCRAM-SHA-256", "new", PASSWORD, &ClientChannelBinding::None).unwrap();
    client.bind("a");

    let (mut client, _) = TestClient::starttls(server, from, "example.net");
    for (username, password, expected) in [
        ("", PASSWORD, "<not-acceptable"),
        ("a@b", PASSWORD, "<not-acceptable"),
        ("x", "", "<not-acceptable"),
        ("x", "too short", "at least 10 characters"),
        ("x@example.net", PASSWORD, "<not-acceptable"),
        ("NEW", "another password", "<conflict"),
        ("new", "another password", "<conflict"),
        ("newer", PASSWORD, "type='result'"),
        ("newest", PASSWORD, "type='result'"),
        ("one_too_many", PASSWORD, "<resource-constraint"),
    ] {
        let response = register(&mut client, username, password);
        assert!(response.contains(expected), "{username}: {response}");
    }
    let (mut client, _) = TestClient::starttls(server, from, "example.net");
    client.send("<iq type='set' id='remove'><query xmlns='jabber:iq:register'><remove/></query></iq>");
    let response = client.read_until("</iq>");
    assert!(response.contains("<unexpected-request"), "nobody is registered on this stream: {response}");
    // The account with this name still has its password.
    client.authenticate("SCRAM-SHA-256", "new", PASSWORD, &ClientChannelBinding::None).unwrap();
}

fn invitation(server: &CheckedServer) {
    server.ensure_account("host0445@example.org");
    let invited = server.run_json(&["invitation", "create", "host0445@example.org"]);
    let uri = invited["uri"].as_str().unwrap();
    assert!(uri.starts_with("xmpp:host0445@example.org?roster;preauth=") && uri.ends_with(";ibr=y"), "{uri}");
    let token = uri.split_once("preauth=").unwrap().1.trim_end_matches(";ibr=y");
    let from = address("0445");
    let send_set = |client: &mut TestClient, request: &str| {
        client.send(&format!("<iq type='set' id='1'>{request}</iq>"));
        let tag = client.read_until(">");
        if tag.contains("type='result'") { tag } else { tag + &client.read_until("</iq>") }
    };
    let preauth = |token: &str| format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
    let register = |name: &str| {
        format!(
            "<query xmlns='jabber:iq:register'><username>{name}</username><password>{PASSWORD}</password></query>"
        )
    };
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    assert!(send_set(&mut client, &register("guest0445")).contains("<service-unavailable"));
    assert!(send_set(&mut client, &preauth("guessed")).contains("<item-not-found"));
    assert!(send_set(&mut client, &preauth(token)).contains("type='result'"));
    // The invitation stays valid if the chosen name is taken, or if the guest disconnects.
    assert!(send_set(&mut client, &register("host0445")).contains("<conflict"));
    drop(client);
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    assert!(send_set(&mut client, &preauth(token)).contains("type='result'"));
    let response = send_set(&mut client, &register("guest0445"));
    assert!(response.contains("type='result'"), "{response}");
    assert!(!send_set(&mut client, &register("second0445")).contains("type='result'"));
    client.authenticate("SCRAM-SHA-256", "guest0445", PASSWORD, &ClientChannelBinding::None).unwrap();
    client.bind("a");
    client.send("<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    let roster = client.read_until("</iq>");
    assert!(roster.contains("host0445@example.org") && roster.contains("subscription='both'"), "{roster}");
    let (mut client, _) = TestClient::starttls(server, from, "example.org");
    assert!(send_set(&mut client, &preauth(token)).contains("<item-not-found"), "it is used up");

    // A name that an invitation reserves is not available to others.
    let promised =
        server.run_json(&["invitation", "create", "--domain", "example.net", "--name", "promised0445"]);
    let uri = promised["uri"].as_str().unwrap();
    assert!(uri.starts_with("xmpp:promised0445@example.net?register;preauth="), "{uri}");
    let (mut client, _) = TestClient::starttls(server, address("0445 promised"), "example.net");
    assert!(send_set(&mut client, &register("promised0445")).contains("<conflict"));
    assert!(send_set(&mut client, &preauth(uri.split_once("preauth=").unwrap().1)).contains("type='result'"));
    assert!(send_set(&mut client, &register("another0445")).contains("<not-acceptable"));
    assert!(send_set(&mut client, &register("promised0445")).contains("type='result'"));
}
