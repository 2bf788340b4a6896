//! Stores that refuse writes while the server runs, and a backup that is restored into a database.

use std::fs;
use std::path::Path;
use std::process::Command;

use stentor_testkit::checked::{CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::database::{MEMBER, TestDatabase};
use stentor_testkit::program::{initialised, stentor};

const SM: &str = "xmlns='urn:xmpp:sm:3'";

/// Sends messages and an ack request in one write, because the server may exit at the first message.
fn messages(client: &mut TestClient, bodies: std::ops::Range<u32>) {
    let message = |n| format!("<message to='away@example.org' type='chat'><body>n{n}.</body></message>");
    client.send(&format!("{}<r {SM}/>", bodies.map(message).collect::<String>()));
}

/// Checks that the client gets exactly these messages, in order.
fn expect_messages(client: &mut TestClient, bodies: std::ops::Range<u32>) {
    for n in bodies {
        let text = client.read_until("</body>");
        assert!(text.contains(&format!("<body>n{n}.</body>")), "{n}: {text}");
    }
    let rest = client.sync();
    assert!(!rest.contains("<body>"), "{rest}");
}

/// The disk is full. The server acknowledges nothing more, and ends with an explanation. After a restart, it has
/// everything that it acknowledged, and reports the count to the client.
#[test]
fn full_disk_loses_no_acknowledged_message() {
    let mut server = CheckedServer::start(&[]);
    let from = address("disk");
    server.ensure_account("disk@example.org");
    server.ensure_account("away@example.org");
    let mut client = TestClient::online(&server, from, "disk@example.org/a");
    let id = client.enable_sm();
    messages(&mut client, 0..20);
    client.read_until("h='20'");
    server.fill_disk();
    messages(&mut client, 20..25);
    let end = client.read_to_end();
    assert!(!end.contains("<a "), "nothing else was acknowledged: {end}");
    assert_eq!(server.wait_for_exit(), Some(1));
    wait_for("it says what to do", || {
        server.log().iter().any(|line| line.contains("start the server again"))
    });

    let server = server.kill_and_restart();
    let mut again = TestClient::authenticated(&server, from, "disk@example.org");
    again.send(&format!("<resume {SM} previd='{id}' h='0'/>"));
    let failed = again.read_until("<failed") + &again.read_until("</failed>");
    // A refused write may still be on disk as a whole. The count shows whether it is.
    let handled = failed.split("h='").nth(1).and_then(|h| h.split('\'').next()).unwrap();
    let handled: u32 = handled.parse().unwrap();
    assert!((20..=25).contains(&handled), "{failed}");
    again.bind("a");
    again.enable_sm();
    messages(&mut again, handled..25);
    again.read_until(&format!("h='{}'", 25 - handled));
    let mut away = TestClient::bound(&server, from, "away@example.org/a");
    away.send("<presence/>");
    expect_messages(&mut away, 0..25);
}

/// A backup of an embedded store is restored into the database of a cluster. The database refuses writes for a while.
/// No message is acknowledged before it is stored, and clients notice nothing else.
#[test]
#[ignore = "needs PostgreSQL"]
fn database_outage_loses_no_acknowledged_message() {
    let postgres = TestDatabase::postgres();
    let server = CheckedServer::start(&[]);
    let from = address("database");
    server.ensure_account("writer@example.org");
    server.ensure_account("away@example.org");
    let mut client = TestClient::online(&server, from, "writer@example.org/a");
    client.enable_sm();
    messages(&mut client, 0..3);
    client.read_until("h='3'");
    let before = server.folder().join("before");
    let after = server.folder().join("after");
    assert!(server.command(&["backup", before.to_str().unwrap()]).status.success());
    assert!(server.command(&["cluster", "init", "cluster", "--member", "a"]).status.success());

    let member = MEMBER.iter().map(|(name, value)| (*name, (*value).to_owned()));
    let settings = postgres.settings(server.folder()).into_iter().chain(member).collect();
    let server = server.kill_and_move(settings, &before);
    assert!(server.command(&["backup", after.to_str().unwrap()]).status.success());
    assert_eq!(accounts(&before), accounts(&after));
    let running = server.command(&["restore", before.to_str().unwrap()]);
    let stderr = String::from_utf8_lossy(&running.stderr);
    assert!(!running.status.success() && stderr.contains("the server is running"), "{stderr}");

    let mut client = TestClient::online(&server, from, "writer@example.org/a");
    client.enable_sm();
    messages(&mut client, 3..6);
    client.read_until("h='3'");
    let refusals = || server.log().iter().filter(|line| line.contains("does not allow writes")).count();
    execute(&postgres, "ALTER SYSTEM SET default_transaction_read_only = on");
    wait_for("the database refuses", || refusals() > 0);
    messages(&mut client, 6..9);
    let so_far = refusals();
    wait_for("it goes on refusing", || refusals() > so_far);
    execute(&postgres, "ALTER SYSTEM RESET default_transaction_read_only");
    client.read_until("h='6'");
    let mut away = TestClient::bound(&server, from, "away@example.org/a");
    away.send("<presence/>");
    expect_messages(&mut away, 0..9);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn server_refuses_a_database_whose_restore_did_not_finish() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let folder = folder.path();
    fs::write(folder.join("truncated"), "{\"stentor_export\":4}\n").unwrap();
    for (arguments, expected) in [
        (&["restore", "truncated"][..], "it is truncated"),
        (&["backup", "copy"][..], "the database is incomplete"),
        (&["serve"][..], "the database is incomplete"),
    ] {
        let output = stentor(folder, arguments).envs(postgres.settings(folder)).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(!output.status.success() && text.contains(expected), "{arguments:?}: {text}");
    }
}

/// The command runs in another folder with the same settings, so it does not see the server's control socket.
#[test]
#[ignore = "needs PostgreSQL"]
fn refused_restore_does_not_lock_out_the_running_server() {
    let postgres = TestDatabase::postgres();
    let server = CheckedServer::start(&[]);
    server.ensure_account("before@example.org");
    let backup = server.folder().join("backup");
    assert!(server.command(&["backup", backup.to_str().unwrap()]).status.success());
    let settings = postgres.settings(server.folder()).to_vec();
    let server = server.kill_and_move(settings, &backup);

    let other = initialised();
    let mut restore = stentor(other.path(), &["restore", backup.to_str().unwrap()]);
    let output = restore.envs(postgres.settings(other.path())).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains("already has accounts"), "{stderr}");
    let added = server.command(&["user", "create", "later@example.org", "--password", "long-secret-1"]);
    assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr));
}

/// The rows of accounts in an export. Messages are only checked to be there. Each is with its sender or with its
/// recipient, and that changes.
fn accounts(export: &Path) -> Vec<String> {
    let text = fs::read_to_string(export).unwrap();
    for body in ["n0.", "n1.", "n2."] {
        assert!(text.contains(&format!("<body>{body}</body>")), "{body}: {text}");
    }
    let is_account = |row: &&str| row.contains("\"collection\":\"account\"");
    let mut rows: Vec<String> = text.lines().filter(is_account).map(str::to_owned).collect();
    assert_eq!(rows.len(), 2, "{text}");
    rows.sort();
    rows
}

/// Runs a statement, and makes the database reload its settings.
fn execute(postgres: &TestDatabase, statement: &str) {
    for sql in [statement, "SELECT pg_reload_conf()"] {
        let output =
            Command::new("psql").args([&*postgres.url, "--quiet", "--command", sql]).output().unwrap();
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
