//! Domains that are added, closed and removed while the server runs, and the isolation of tenants.

use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};

use rustix::process::Signal;
use serde_json::{Map, Value, json};
use socket2::{Domain, Socket, Type};

use stentor_testkit::certificates::{certificate, write_certificate};
use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::{TestClient, TestTlsConfig};
use stentor_testkit::metrics::values;

/// The files of the default profile are beside those of the hosts.
pub(crate) const PROFILE: &str = "\n[[profile]]\ncertificate = '{domain}.crt'\nkey = '{domain}.key'\n";
const ITEMS: &str = "<query xmlns='http://jabber.org/protocol/disco#items'/>";

/// A server with [`PROFILE`].
fn start() -> CheckedServer {
    let server = CheckedServer::start(&[]);
    change_file(&server, |text| text + PROFILE);
    assert_succeeds(&server, "reload");
    server
}

/// Stops the server. The usual check of its resources counts only the entities of two hosts.
pub(crate) fn stop(mut server: CheckedServer) {
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// Waits until the first round of a job has ended.
pub(crate) fn wait_for_job(server: &CheckedServer, name: &str) {
    let has_run = |job: &Value| job["name"] == name && job["ended"].is_string();
    wait_for(name, || {
        server.run_json(&["overview"])["members"][0]["jobs"].as_array().unwrap().iter().any(has_run)
    });
}

pub(crate) fn change_file(server: &CheckedServer, change: impl FnOnce(String) -> String) {
    let path = server.folder().join("stentor.toml");
    fs::write(&path, change(fs::read_to_string(&path).unwrap())).unwrap();
}

/// Runs a command that must succeed. Returns its warnings.
#[track_caller]
pub(crate) fn assert_succeeds(server: &CheckedServer, command: &str) -> String {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{command:.80}: {stderr}");
    stderr
}

#[track_caller]
pub(crate) fn assert_fails(server: &CheckedServer, command: &str, expected: &str) {
    let output = server.command(&command.split(' ').collect::<Vec<_>>());
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains(expected), "{command}: {stderr}");
}

/// Adds a domain with a certificate of its own.
pub(crate) fn add(server: &CheckedServer, domain: &str, options: &str) {
    write_certificate(server.folder(), domain);
    assert_eq!(assert_succeeds(server, format!("domain create {domain} {options}").trim_end()), "");
}

/// The entry of a domain in the list, or null.
fn entry(server: &CheckedServer, domain: &str) -> Value {
    let list = server.run_json(&["domain", "list"]);
    list.as_array().unwrap().iter().find(|entry| entry["domain"] == domain).cloned().unwrap_or_default()
}

/// Creates the account, and logs in.
fn online(server: &CheckedServer, account: &str) -> TestClient {
    server.ensure_account(account);
    TestClient::online(server, address("domains"), &format!("{account}/a"))
}

fn send_chat(client: &mut TestClient, to: &str, text: &str) {
    client.send(&format!("<message to='{to}' type='chat' id='{text}'><body>{text}</body></message>"));
}

/// Sends a request, and returns everything received up to the end of its response.
fn send_iq(client: &mut TestClient, kind: &str, to: &str, payload: &str) -> String {
    client.send(&format!("<iq type='{kind}' to='{to}' id='ask'>{payload}</iq>"));
    client.read_until("id='ask'") + &client.sync()
}

/// Tries to enter a room, and returns what arrives up to the end of the client's own presence, or of the error.
fn enter_room(client: &mut TestClient, room: &str) -> String {
    client.send(&format!(
        "<presence to='{room}/me' id='in'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    ));
    client.read_until("id='in'") + &client.read_until("</presence>")
}

fn create_node(client: &mut TestClient, service: &str, node: &str) -> String {
    send_iq(
        client,
        "set",
        service,
        &format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><create node='{node}'/></pubsub>"),
    )
}

/// The kinds of rows that a backup has for a domain and its services.
fn rows_of(server: &CheckedServer, domain: &str) -> BTreeSet<String> {
    assert_succeeds(server, "backup backup");
    let path = server.folder().join("backup");
    let backup = fs::read_to_string(&path).unwrap();
    fs::remove_file(path).unwrap();
    let rows =
        backup.lines().filter_map(|line| serde_json::from_str::<Map<String, Value>>(line).ok()).flatten();
    let of_domain =
        rows.filter(|(_, row)| row["owner"].as_str().is_some_and(|owner| owner.ends_with(domain)));
    of_domain.map(|(kind, _)| kind).collect()
}

#[track_caller]
fn assert_unknown(server: &CheckedServer, domain: &str) {
    let mut client = TestClient::connect_plain(server, address("unknown domain"));
    client.domain = domain.to_owned();
    client.open_stream();
    assert!(client.read_to_end().contains("<host-unknown"), "{domain}");
}

/// True if the client got this certificate in the handshake.
pub(crate) fn is_certificate_served(server: &CheckedServer, mut client: TestClient, file: &str) -> bool {
    client.tls().conn.peer_certificates() == Some(&[certificate(server.folder(), file)])
}

#[test]
fn added_domain_is_served_also_after_a_restart() {
    let server = start();
    // Her account is loaded before the domain exists.
    let mut juliet = online(&server, "juliet@example.org");
    assert_unknown(&server, "a.example");
    add(&server, "a.example", "");
    let mut anna = online(&server, "anna@a.example");
    send_chat(&mut juliet, "anna@a.example", "welcome");
    anna.read_until("<body>welcome</body>");
    send_chat(&mut anna, "juliet@example.org", "thanks");
    juliet.read_until("<body>thanks</body>");
    let services = send_iq(&mut anna, "get", "a.example", ITEMS);
    assert!(services.contains("rooms.a.example") && services.contains("pubsub.a.example"), "{services}");
    assert!(enter_room(&mut anna, "hall@rooms.a.example").contains("code='201'"));
    assert!(is_certificate_served(&server, anna, "a.example"));
    let direct =
        TestClient::connect_tls(&server, address("domains"), &TestTlsConfig::new("a.example")).unwrap();
    assert!(is_certificate_served(&server, direct, "a.example"));
    drop(juliet);

    let server = server.kill_and_restart();
    let expected =
        json!({ "domain": "a.example", "state": "open", "step": null, "profile": "default", "tenant": null });
    assert_eq!(entry(&server, "a.example"), expected);
    assert_eq!(entry(&server, "example.org")["tenant"], "operator");
    online(&server, "anna@a.example").echo_headline("anna@a.example/a");

    let backup = server.folder().join("backup");
    assert_succeeds(&server, &format!("backup {}", backup.display()));
    let server = server.kill_and_restore(&backup);
    online(&server, "anna@a.example").echo_headline("anna@a.example/a");
    stop(server);
}

#[test]
fn further_pubsub_service_is_reserved_exported_erased_and_imported() {
    let server = CheckedServer::start(&[]);
    change_file(&server, |text| text + PROFILE + "pubsub_domain = ['pubsub.{domain}', 'spaces.{domain}']\n");
    let server = server.kill_and_restart();
    add(&server, "a.example", "");
    assert_fails(&server, "domain create spaces.a.example", "spaces.a.example belongs to a.example");
    let mut anna = online(&server, "anna@a.example");
    assert!(send_iq(&mut anna, "get", "a.example", ITEMS).contains("spaces.a.example"));
    // The second service has the name that sorts first.
    let nodes = [("pubsub.a.example", "news"), ("spaces.a.example", "club")];
    for (service, node) in nodes {
        assert!(create_node(&mut anna, service, node).contains("type='result'"));
        assert!(send_iq(&mut anna, "get", service, ITEMS).contains(node));
    }
    let export = server.folder().join("export");
    assert_succeeds(&server, &format!("export a.example --folder {}", export.display()));

    assert_succeeds(&server, "domain delete a.example --wait");
    wait_for("only the ends of logs are left", || {
        rows_of(&server, "a.example").iter().all(|kind| kind == "tail")
    });

    add(&server, "a.example", "");
    assert_succeeds(&server, &format!("import {}", export.display()));
    let mut anna = online(&server, "anna@a.example");
    for (service, node) in nodes {
        let listed = send_iq(&mut anna, "get", service, ITEMS);
        assert!(listed.contains(node) && listed.matches("<item ").count() == 1, "{listed}");
    }
    drop(anna);
    stop(server);
}

#[test]
fn invalid_commands_change_nothing() {
    let server = start();
    add(&server, "a.example", "");
    let before = server.run_json(&["domain", "list"]);
    for (command, expected) in [
        ("domain create b.example a.example", "a.example is already a domain of this server"),
        ("domain create b.example b.example", "b.example is listed twice"),
        ("domain create example.org", "example.org is already a domain of this server"),
        ("domain create rooms.a.example", "rooms.a.example belongs to a.example"),
        ("domain create upload.example.org", "upload.example.org belongs to example.org"),
        ("domain create 127.0.0.1", "rooms.127.0.0.1 is not a valid domain"),
        ("domain create b@b.example", "a domain must not contain @"),
        ("domain create b.example --profile gold", "no [[profile]] with the name gold"),
        ("domain create b.example --tenant A/B", "a tenant name must consist of"),
        ("domain close example.org", "is a [[host]] in the configuration"),
        ("domain delete example.org", "is a [[host]] in the configuration"),
        ("domain delete b.example", "there is no domain b.example"),
        ("domain open rooms.a.example", "there is no domain rooms.a.example"),
    ] {
        assert_fails(&server, command, expected);
    }
    assert_eq!(server.run_json(&["domain", "list"]), before);
    let warning = assert_succeeds(&server, "domain create b.example");
    assert!(
        warning.contains("certificate of b.example") && warning.contains("b.example.crt cannot be read"),
        "{warning}"
    );
    stop(server);
}

#[test]
fn closed_domain_refuses_and_keeps_its_data() {
    let server = start();
    add(&server, "a.example", "");
    server.ensure_account("away@a.example");
    assert_succeeds(&server, "room create hall@rooms.a.example --owner away@a.example");
    let mut anna = online(&server, "anna@a.example");
    let mut juliet = online(&server, "juliet@example.org");
    enter_room(&mut juliet, "hall@rooms.a.example");
    // The account responds to this after it has stored the message.
    send_chat(&mut juliet, "away@a.example", "before");
    wait_for("it waits", || server.run_json(&["user", "show", "away@a.example"])["offline_messages"] == 1);

    assert_succeeds(&server, "domain close a.example");
    assert!(anna.read_to_end().contains("<host-gone"));
    juliet.read_until("code='332'");
    assert_unknown(&server, "a.example");
    send_chat(&mut juliet, "away@a.example", "meanwhile");
    assert!(juliet.read_until("This domain is closed.").contains("id='meanwhile'"));
    assert!(enter_room(&mut juliet, "hall@rooms.a.example").contains("<recipient-unavailable"));
    assert_fails(&server, "user create new@a.example --password secret-word", "a.example is not open");
    assert_fails(&server, "announce meanwhile --domain a.example", "a.example is not open");
    assert_succeeds(&server, "announce meanwhile");
    drop(juliet);

    let server = server.kill_and_restart();
    assert_unknown(&server, "a.example");
    assert_succeeds(&server, "domain open a.example");
    let mut away = TestClient::bound(&server, address("domains"), "away@a.example/a");
    away.send("<presence/>");
    let received = away.read_until("<body>before</body>") + &away.sync();
    assert!(!received.contains("meanwhile"), "{received}");
    assert!(enter_room(&mut away, "hall@rooms.a.example").contains("affiliation='owner'"));
    drop(away);
    stop(server);
}

#[test]
fn removal_erases_all_and_bounces_offline_messages() {
    let server = start();
    add(&server, "a.example", "");
    add(&server, "b.example", "");
    let mut anna = online(&server, "anna@a.example");
    let mut bert = online(&server, "bert@b.example");
    server.ensure_account("away@a.example");
    assert_succeeds(&server, "user befriend anna@a.example bert@b.example");
    assert_succeeds(&server, "group create staff@a.example anna@a.example away@a.example --room");
    assert_succeeds(&server, "room create hall@rooms.a.example --owner anna@a.example");
    enter_room(&mut anna, "hall@rooms.a.example");
    anna.send("<message to='hall@rooms.a.example' type='groupchat'><body>said</body></message>");
    anna.read_until("<body>said</body>");
    // More than one page of the removal.
    for number in 0..140 {
        assert!(
            create_node(&mut anna, "pubsub.a.example", &format!("Node {number}")).contains("type='result'")
        );
    }
    send_chat(&mut bert, "away@a.example", "unread");
    // The other message is the notice of the group's room.
    wait_for("it waits", || server.run_json(&["user", "show", "away@a.example"])["offline_messages"] == 2);
    drop(bert);
    wait_for("he is away", || server.sessions() == 1);

    assert_succeeds(&server, "domain delete a.example --wait");
    assert!(anna.read_to_end().contains("<host-gone"));
    assert_eq!(entry(&server, "a.example"), Value::Null);
    let mut bert = TestClient::bound(&server, address("domains"), "bert@b.example/other");
    bert.send("<presence/>");
    let error = bert.read_until("was removed before the message was delivered");
    assert!(error.contains("id='unread'") && error.contains("<gone"), "{error}");
    let roster = send_iq(&mut bert, "get", "bert@b.example", "<query xmlns='jabber:iq:roster'/>");
    assert!(roster.contains("subscription='none'"), "{roster}");

    // The nodes that ended with their owner drop their delivered reports a moment later.
    wait_for("only the ends of logs are left", || {
        rows_of(&server, "a.example") == ["tail".to_owned()].into()
    });

    add(&server, "a.example", "");
    assert_eq!(server.run_json(&["user", "list", "--domain", "a.example"]), json!([]));
    assert_eq!(server.run_json(&["group", "list", "--domain", "a.example"]), json!([]));
    let mut next = online(&server, "anna@a.example");
    assert!(!send_iq(&mut next, "get", "pubsub.a.example", ITEMS).contains("<item "));
    assert!(create_node(&mut next, "pubsub.a.example", "Node 1").contains("type='result'"));
    assert!(enter_room(&mut next, "hall@rooms.a.example").contains("code='201'"));
    send_chat(&mut next, "bert@b.example", "new");
    bert.read_until("<body>new</body>");
    drop((next, bert));
    stop(server);
}

#[test]
fn removal_waits_for_outboxes_and_survives_a_crash() {
    // The socket is bound, so no other program listens there. It does not listen either.
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).unwrap();
    let closed = socket.local_addr().unwrap().as_socket().unwrap();
    let federated =
        format!("enabled = true\nlisten = []\nlisten_tls = []\nservers = {{ 'far.example' = '{closed}' }}");
    let server = start();
    change_file(&server, |text| text.replace("\nenabled = false", &format!("\n{federated}")));
    let server = server.kill_and_restart();
    add(&server, "a.example", "");
    server.ensure_account("away@a.example");
    let mut anna = online(&server, "anna@a.example");
    anna.enable_sm();
    send_chat(&mut anna, "romeo@far.example", "acknowledged");
    anna.send("<r xmlns='urn:xmpp:sm:3'/>");
    anna.read_until("h='1'");

    assert_succeeds(&server, "domain delete a.example");
    let accounts = |server: &CheckedServer| server.run_json(&["user", "list", "--domain", "a.example"]);
    wait_for("the other account is erased", || accounts(&server).as_array().unwrap().len() == 1);
    drop(anna);
    let server = server.kill_and_restart();
    assert_eq!(accounts(&server)[0]["jid"], "anna@a.example");
    assert_eq!(entry(&server, "a.example")["step"], "accounts");
    wait_for("it is sent again", || {
        server.run_json(&["s2s", "show", "far.example"])["links"][0]["waiting"] == 1
    });
    assert_fails(&server, "domain create a.example", "a.example is still being removed");
    assert_fails(&server, "domain open a.example", "a.example is being removed");

    // Now the message is refused, and nothing holds the removal up.
    change_file(&server, |text| text.replace(&federated, "enabled = false"));
    let server = server.kill_and_restart();
    wait_for("it is removed", || entry(&server, "a.example").is_null());
    assert_eq!(server.run_json(&["user", "list"]), json!([]));
    stop(server);
}

#[test]
fn directories_are_private_to_their_tenant() {
    let server = start();
    add(&server, "a.example", "--tenant acme");
    add(&server, "b.example", "--tenant acme");
    add(&server, "c.example", "");
    add(&server, "d.example", "");
    let search = "<search xmlns='urn:xmpp:channel-search:0:search'><x xmlns='jabber:x:data' type='submit'>\
                  <field var='FORM_TYPE'><value>urn:xmpp:channel-search:0:search-params</value></field>\
                  <field var='all'><value>1</value></field></x></search>";
    for (own, other, is_shared) in [
        ("a.example", "a.example", true),
        ("b.example", "a.example", true),
        ("c.example", "a.example", false),
        ("c.example", "d.example", false),
        ("example.org", "a.example", false),
        ("c.example", "example.org", false),
        // As before there were tenants.
        ("example.net", "example.org", true),
    ] {
        let mut client = online(&server, &format!("user@{own}"));
        let rooms = format!("rooms.{other}");
        let nodes = format!("pubsub.{other}");
        let responses = [
            send_iq(&mut client, "get", &rooms, ITEMS),
            send_iq(&mut client, "get", &rooms, search),
            send_iq(&mut client, "get", &nodes, ITEMS),
            create_node(&mut client, &nodes, own),
            enter_room(&mut client, &format!("{own}@{rooms}")),
        ];
        for response in responses {
            assert_eq!(!response.contains("type='error'"), is_shared, "{own} at {other}: {response}");
        }
    }
    stop(server);
}

#[test]
fn reload_adds_and_drops_hosts() {
    const HOST: &str =
        "[[host]]\ndomain = 'h.example'\ncertificate = 'h.example.crt'\nkey = 'h.example.key'\n";
    let server = start();
    let reload = || server.run_json(&["reload"])["changes"].clone();
    let changed = |old, new| json!({ "applied": [{ "setting": "host.h.example", "old": old, "new": new }], "needs_restart": [] });
    write_certificate(server.folder(), "h.example");
    change_file(&server, |text| text + HOST);
    assert_eq!(reload(), changed("not served", "served"));
    let mut hans = online(&server, "hans@h.example");
    let mut juliet = online(&server, "juliet@example.org");
    send_chat(&mut hans, "juliet@example.org", "here");
    juliet.read_until("<body>here</body>");

    change_file(&server, |text| text.replace(HOST, ""));
    assert_eq!(reload(), changed("served", "not served"));
    assert!(hans.read_to_end().contains("<host-gone"));
    assert_unknown(&server, "h.example");
    send_chat(&mut juliet, "hans@h.example", "gone");
    juliet.read_until("<remote-server-not-found");

    // The data has stayed, and becomes that of a stored domain.
    change_file(&server, |text| {
        text + "[[profile]]\nname = 'gold'\ncertificate = 'example.net.crt'\nkey = 'example.net.key'\n"
    });
    assert_succeeds(&server, "reload");
    assert_succeeds(&server, "domain create h.example --profile gold");
    assert!(is_certificate_served(
        &server,
        TestClient::online(&server, address("domains"), "hans@h.example/a"),
        "example.net"
    ));
    change_file(&server, |text| text.replace("'example.net.", "'h.example.") + "registration = 'open'\n");
    assert_succeeds(&server, "reload");
    let (mut unauthenticated, _) = TestClient::starttls(&server, address("domains"), "h.example");
    unauthenticated.send("<iq type='get' id='form'><query xmlns='jabber:iq:register'/></iq>");
    unauthenticated.read_until("<username");
    assert!(is_certificate_served(&server, unauthenticated, "h.example"));

    change_file(&server, |text| text.replace("'gold'", "'silver'"));
    assert_fails(&server, "reload", "stored domains (1) have the profile gold");
    change_file(&server, |text| text.replace("'silver'", "'gold'") + HOST);
    assert_fails(&server, "reload", "h.example, which belongs to the stored domain h.example");
    drop(juliet);
    stop(server);
}

/// The entities that a login loads, the write sets that it stores, and the bytes of two errors. Also checks the cost of a
/// reload. The server must have just started.
pub(crate) fn costs(server: &CheckedServer, account: &str) -> [f64; 3] {
    let count = || {
        let metrics = values(server.http.unwrap());
        [metrics["stentor_entities"], metrics["stentor_store_write_sets_total{outcome=\"committed\"}"]]
    };
    // The conversions at the start write to the registry, whose entity then stays loaded for a second.
    wait_for_job(server, "authors");
    wait_for("no entity is loaded", || count()[0] == 0.0);
    let start = count();
    let client = TestClient::online(server, address("domains"), &format!("{account}/a"));
    let login = count();
    assert_succeeds(server, "reload");
    let reload = count();
    // The second one can be stored after the command has ended.
    assert!(reload[1] - login[1] <= 2.0, "a reload stores two write sets: {login:?}, then {reload:?}");
    assert!(reload[0] - login[0] <= 1.0, "a reload loads only the registry: {login:?}, then {reload:?}");
    wait_for("the registry has stopped", || count()[0] == login[0]);
    drop(client);
    let error = server.command(&["user", "show", "nobody@nowhere.example"]).stderr.len()
        + server.command(&["user", "list", "--domain", "nowhere.example"]).stderr.len();
    [login[0] - start[0], login[1] - start[1], error as f64]
}

#[test]
fn ten_thousand_domains_add_no_login_cost() {
    let server = start();
    write_certificate(server.folder(), "*.many.example");
    let wildcard =
        "[[profile]]\nname = 'many'\ncertificate = '*.many.example.crt'\nkey = '*.many.example.key'\n";
    change_file(&server, |text| text + wildcard);
    assert_succeeds(&server, "reload");
    assert_succeeds(&server, "domain create d0.many.example --profile many");
    server.ensure_account("one@d0.many.example");
    let server = server.kill_and_restart();
    let with_one = costs(&server, "one@d0.many.example");

    let domains: Vec<_> = (1..10_000).map(|number| format!("d{number}.many.example")).collect();
    assert_eq!(assert_succeeds(&server, &format!("domain create {} --profile many", domains.join(" "))), "");
    server.ensure_account("two@d9999.many.example");
    let server = server.kill_and_restart();
    assert_eq!(costs(&server, "two@d9999.many.example"), with_one);
    println!("entities and write sets of a login, and bytes of errors: {with_one:?}");
    assert_eq!(server.run_json(&["domain", "list"]).as_array().unwrap().len(), 10_002);
    assert_eq!(server.run_json(&["status"])["stored_domains"], 10_000);

    // All these domains share one certificate in memory.
    TestClient::starttls(&server, address("domains"), "d1.many.example");
    let shared = certificate(server.folder(), "*.many.example");
    write_certificate(server.folder(), "*.many.example");
    let (mut client, _) = TestClient::starttls(&server, address("domains"), "d2.many.example");
    assert_eq!(client.tls().conn.peer_certificates(), Some(&[shared][..]));
    drop(client);
    stop(server);
}
