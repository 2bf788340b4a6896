//! The program with PostgreSQL, as a single server and as a member of a cluster.

use rustix::process::Signal;
use std::assert_matches;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use stentor_testkit::client::TIMEOUT;
use stentor_testkit::database::{MEMBER, SCRIPT, TestDatabase};
use stentor_testkit::metrics::{get, values};
use stentor_testkit::process::{ChildProcess, poll_until};
use stentor_testkit::program::{ServerProcess, initialised, run, stentor};

/// The program with this database and further settings.
pub(crate) fn on(
    postgres: &TestDatabase,
    folder: &Path,
    arguments: &[&str],
    more: &[(&str, &str)],
) -> Command {
    let mut command = stentor(folder, arguments);
    command.envs(postgres.settings(folder)).envs(more.iter().copied());
    command
}

/// Changes a setting of the database, and waits until new connections have it.
fn set(postgres: &TestDatabase, name: &str, value: &str) {
    let sql = |statement: &str| {
        let output =
            Command::new("psql").args([&postgres.url, "-XAtc", statement]).output().expect("it runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    sql(&format!("ALTER SYSTEM SET {name} = '{value}'"));
    sql("SELECT pg_reload_conf()");
    while sql(&format!("SHOW {name}")).trim_ascii() != value.as_bytes() {}
}

pub(crate) fn with_certificates() -> tempfile::TempDir {
    let folder = initialised();
    assert!(run(folder.path(), &["cluster", "init", "cluster", "--member", "a"]).status.success());
    folder
}

/// A member whose database cannot be reached.
fn waiting(folder: &Path) -> Command {
    let mut command = stentor(folder, &["serve"]);
    // No server uses this port.
    let store = [("ENGINE", "postgres"), ("URL", "postgresql://stentor@127.0.0.1:1/stentor"), ("TLS", "off")];
    command.envs(store.map(|(setting, value)| (format!("STENTOR__STORE__{setting}"), value)));
    command.envs(MEMBER.iter().copied());
    command
}

/// The member responds to its operator, accepts no clients, and can be stopped.
#[test]
fn member_reports_that_it_waits_for_the_store() {
    let folder = with_certificates();
    // No other test listens on this address, so none takes the port.
    let free = std::net::TcpListener::bind("127.0.3.1:0").expect("a free port");
    let address = free.local_addr().expect("it has one");
    drop(free);
    let listen = format!("['{address}']");
    let mut server = ServerProcess::spawn(waiting(folder.path()).env("STENTOR__LISTEN__C2S", listen));
    server.wait_for("opening the store");
    for command in [&["status"][..], &["cluster", "status"], &["cluster", "drain"], &["user", "list"]] {
        let output = run(folder.path(), command);
        assert_eq!(output.status.code(), Some(1), "{command:?}");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            stderr.contains("the server is starting: it is waiting for its database"),
            "{command:?}: {stderr}"
        );
    }
    assert!(TcpStream::connect(address).is_err(), "nobody could be served");
    assert!(run(folder.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    assert!(!folder.path().join("data/control.sock").exists());
}

/// The member reports over HTTP that it waits for its database. It can be stopped.
#[test]
fn member_waiting_for_the_store_can_stop() {
    let folder = with_certificates();
    let mut server =
        ServerProcess::spawn(waiting(folder.path()).env("STENTOR__HTTP__LISTEN", "['127.0.0.1:0']"));
    let listening = server.wait_for("listening");
    server.wait_for("opening the store");
    let mut http = TcpStream::connect(listening["address"].as_str().expect("text")).expect("it is there");
    http.write_all(b"GET /ready HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").expect("it reads");
    let mut response = String::new();
    http.read_to_string(&mut response).expect("it answers");
    assert!(
        response.starts_with("HTTP/1.1 503") && response.ends_with("\r\n\r\nthe server is starting\n"),
        "{response}"
    );
    server.signal(Signal::TERM);
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// The member ends whatever the state of its database. A second signal ends it at once.
#[test]
#[ignore = "needs PostgreSQL"]
fn member_stops_without_its_database() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let mut settings = MEMBER.to_vec();
    settings.push(("STENTOR__CONTROL__DRAIN_SECONDS", "1"));
    let mut server = ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], &settings));
    server.wait_for("ready");
    drop(postgres);
    server.signal(Signal::TERM);
    server.wait_for("stopping");
    server.signal(Signal::TERM);
    server.wait_for("got a second signal; stopping at once (acknowledged messages are on disk)");
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// Starts a server with a monitoring port.
fn monitored(
    postgres: &TestDatabase,
    folder: &Path,
    settings: &[(&str, &str)],
) -> (ServerProcess, SocketAddr) {
    let mut command = on(postgres, folder, &["serve"], settings);
    let mut server = ServerProcess::spawn(command.env("STENTOR__HTTP__LISTEN", "['127.0.0.1:0']"));
    let http = server.wait_for("listening")["address"].as_str().expect("text").parse().expect("an address");
    server.wait_for("ready");
    (server, http)
}

/// Waits until `overview` shows this state. Returns the texts of the urgent warnings of `status` about the database.
fn warnings_in_state(folder: &Path, state: &str) -> Vec<String> {
    let json = |command| -> serde_json::Value {
        serde_json::from_slice(&run(folder, &["--json", command]).stdout).expect("JSON")
    };
    let has_state = || json("overview")["members"][0]["state"] == state;
    poll_until(2 * TIMEOUT, || has_state().then_some(())).expect("the state is reached");
    let status = json("status");
    let concerns = status["concerns"].as_array().expect("a list").iter();
    let urgent = concerns.filter(|concern| concern["subject"] == "database" && concern["is_urgent"] == true);
    urgent.map(|concern| concern["text"].to_string()).collect()
}

/// Commits wait for a synchronous standby that does not exist, while reads work.
#[test]
#[ignore = "needs PostgreSQL"]
fn unfinished_write_is_reported_until_it_is_committed() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let folder = folder.path();
    let (_server, http) = monitored(&postgres, folder, &[]);
    set(&postgres, "synchronous_standby_names", "lost");
    let mut add = stentor(folder, &["user", "create", "a@example.org", "--password", "secret"]);
    let _adding = ChildProcess::spawn(add.stdout(Stdio::null()).stderr(Stdio::null())).expect("it runs");
    let warnings = warnings_in_state(folder, "stalled");
    assert_matches!(&warnings[..], [text] if text.contains("have not finished"));
    let metrics = values(http);
    assert!(metrics["stentor_store_oldest_write_seconds"] >= 10.0);
    assert_eq!(metrics[r#"stentor_health_alerts{subject="database",urgent="true"}"#], 1.0);
    let is_ready = poll_until(TIMEOUT, || (get(http, "/ready").0 == "200").then_some(()));
    assert!(is_ready.is_some(), "a load balancer must keep the server");

    set(&postgres, "synchronous_standby_names", "");
    assert_eq!(warnings_in_state(folder, "serving"), [""; 0]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn idle_single_server_without_its_database_is_not_shown_as_serving() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let folder = folder.path();
    let _server = monitored(&postgres, folder, &[]);
    warnings_in_state(folder, "serving");
    drop(postgres);
    let warnings = warnings_in_state(folder, "stalled");
    assert_matches!(&warnings[..], [text] if text.contains("has not responded"));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn member_without_its_database_is_not_shown_as_serving() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let folder = folder.path();
    let (_server, http) = monitored(&postgres, folder, MEMBER);
    warnings_in_state(folder, "serving");
    drop(postgres);
    let warnings = warnings_in_state(folder, "stalled");
    assert_matches!(&warnings[..], [text] if text.contains("cannot renew its lease"));
    assert!(String::from_utf8_lossy(&run(folder, &["overview"]).stdout).contains("stalled"));
    assert_eq!((get(http, "/ready").0, get(http, "/health").0), ("503".to_owned(), "200".to_owned()));
}

/// The accounts stay when a single server becomes a member of a cluster, and when it becomes a single server again.
#[test]
#[ignore = "needs PostgreSQL"]
fn accounts_survive_joining_and_leaving_a_cluster() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let folder = folder.path();
    let accounts = |expected: &[&str]| {
        let list = run(folder, &["user", "list", "--json"]);
        let list: Vec<serde_json::Value> = serde_json::from_slice(&list.stdout).expect("JSON");
        let names: Vec<_> = list.iter().filter_map(|user| user.get("jid")?.as_str()).collect();
        assert_eq!(names, expected);
    };
    let mut expected = Vec::new();
    for (name, settings) in [("a@example.org", &[][..]), ("b@example.org", MEMBER), ("c@example.org", &[])] {
        let mut server = ServerProcess::spawn(&mut on(&postgres, folder, &["serve"], settings));
        server.wait_for("ready");
        accounts(&expected);
        let added = run(folder, &["user", "create", name, "--password", "secret"]);
        assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr));
        expected.push(name);
        accounts(&expected);
        assert!(run(folder, &["stop"]).status.success());
        assert_eq!(server.wait_for_exit(), Some(0));
    }
    assert!(!folder.join("data/secret").exists(), "it is in the database");
}

/// Once the single server has crashed, the member joins, and a new start of that server explains why it cannot.
#[test]
#[ignore = "needs PostgreSQL"]
fn member_does_not_stop_a_single_server() {
    let postgres = TestDatabase::postgres();
    let one = initialised();
    let other = with_certificates();
    let mut first = ServerProcess::spawn(&mut on(&postgres, one.path(), &["serve"], &[]));
    first.wait_for("ready");
    let refused = on(&postgres, other.path(), &["serve"], MEMBER).output().expect("it runs");
    let why = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(3), "systemd must not retry: {why}");
    assert!(
        why.contains("a single server is running on this database, so the member a does not join"),
        "{why}"
    );
    assert_eq!(
        first.wait_for("refused a cluster member that started on this server's database")["name"],
        "a"
    );
    assert!(run(one.path(), &["user", "create", "a@example.org", "--password", "secret"]).status.success());

    first.signal(Signal::KILL);
    first.process.child().wait().expect("it ends");
    let mut second = ServerProcess::spawn(&mut on(&postgres, other.path(), &["serve"], MEMBER));
    second.wait_for("ready");
    assert!(run(other.path(), &["user", "show", "a@example.org"]).status.success());
    let third = on(&postgres, one.path(), &["serve"], &[]).output().expect("it runs");
    assert_eq!(third.status.code(), Some(1));
    let why = String::from_utf8_lossy(&third.stderr);
    assert!(
        why.contains("belongs to a cluster that has the member a: start this server as a member"),
        "{why}"
    );
    assert!(run(other.path(), &["stop"]).status.success());
    assert_eq!(second.wait_for_exit(), Some(0));

    // Back to a single server. After a power cut, the former member starts first.
    let start_and_stop = |folder: &Path, settings| {
        let mut server = ServerProcess::spawn(&mut on(&postgres, folder, &["serve"], settings));
        server.wait_for("ready");
        assert!(run(folder, &["stop"]).status.success());
        assert_eq!(server.wait_for_exit(), Some(0));
    };
    start_and_stop(one.path(), &[]);
    let refused = on(&postgres, other.path(), &["serve"], MEMBER).output().expect("it runs");
    let why = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(3), "{why}");
    assert!(why.contains("has used this database since the member a last ran"), "{why}");
    start_and_stop(one.path(), &[]);
    // A former member that has become the single server can found a cluster again.
    start_and_stop(other.path(), &[]);
    start_and_stop(other.path(), MEMBER);
}

/// Such a server renews no lease, so a member cannot tell whether it has stopped.
#[test]
#[ignore = "needs PostgreSQL"]
fn server_that_lets_its_database_sleep_keeps_members_off_it() {
    let postgres = TestDatabase::postgres();
    let (single, member) = (initialised(), with_certificates());
    let mut server = ServerProcess::spawn(&mut on(
        &postgres,
        single.path(),
        &["serve"],
        &[("STENTOR__STORE__ALLOW_SLEEP", "true")],
    ));
    server.wait_for("ready");
    let refused = on(&postgres, member.path(), &["serve"], MEMBER).output().expect("it runs");
    let why = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(3), "{why}");
    assert!(why.contains("belongs to a single server with store.allow_sleep"), "{why}");
    assert!(
        run(single.path(), &["user", "create", "a@example.org", "--password", "secret"]).status.success()
    );
    assert!(run(single.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));

    for (folder, settings) in [(single.path(), &[][..]), (member.path(), MEMBER)] {
        let mut server = ServerProcess::spawn(&mut on(&postgres, folder, &["serve"], settings));
        server.wait_for("ready");
        assert!(run(folder, &["stop"]).status.success());
        assert_eq!(server.wait_for_exit(), Some(0));
    }
}

/// A stand-by takes over, and lacks the last account. The server restarts by itself, and continues with the data that is
/// there.
#[test]
#[ignore = "needs PostgreSQL"]
fn single_server_continues_on_a_promoted_standby() {
    let first = TestDatabase::postgres();
    let second = first.standby().expect("the first one runs too");
    let folder = initialised();
    let folder = folder.path();
    let [one, other] = [&first, &second].map(|server| server.url.split(['@', '/']).nth(3).expect("a port"));
    let url = format!("postgresql://stentor@{one},{other}/postgres");
    let mut server =
        ServerProcess::spawn(&mut on(&first, folder, &["serve"], &[("STENTOR__STORE__URL", &url)]));
    server.wait_for("ready");
    let add = |name: &str| run(folder, &["user", "create", name, "--password", "secret"]).status.success();
    let change = |how: &str, folders: &[&Path]| {
        assert!(Command::new(SCRIPT).arg(how).args(folders).status().expect("it runs").success(), "{how}");
    };
    assert!(add("kept@example.org"));
    change("part", &[&second.folder, &first.folder]);
    assert!(add("lost@example.org"));
    drop(first);
    change("promote", &[&second.folder]);
    assert!(!add("refused@example.org"), "the server knows more than the database");
    server.wait_for("restarting the server");
    server.wait_for("ready");
    assert!(!add("kept@example.org"), "it exists");
    assert!(add("lost@example.org"));
    assert!(run(folder, &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// The old primary is started again after a failover, and the URL names it first. Its commits would wait for ever.
#[test]
#[ignore = "needs PostgreSQL"]
fn restarted_member_avoids_and_names_an_old_primary() {
    let first = TestDatabase::postgres();
    let second = first.standby().expect("the first one runs too");
    set(&first, "synchronous_standby_names", "walreceiver");
    let folder = with_certificates();
    let folder = folder.path();
    let [old, new] = [&first, &second].map(|server| server.url.split(['@', '/']).nth(3).expect("a port"));
    let url = format!("postgresql://stentor@{old},{new}/postgres");
    let settings = [MEMBER, &[("STENTOR__STORE__URL", url.as_str())]].concat();
    let check = || on(&first, folder, &["check", "database"], &settings).output().expect("it runs");
    let mut server = ServerProcess::spawn(&mut on(&first, folder, &["serve"], &settings));
    server.wait_for("ready");
    assert!(run(folder, &["user", "create", "a@example.org", "--password", "secret"]).status.success());
    assert!(check().status.success());
    server.signal(Signal::KILL);
    server.process.child().wait().expect("it ends");
    for (how, folders) in [
        ("part", &[&second.folder, &first.folder][..]),
        ("promote", &[&second.folder]),
        ("restart", &[&first.folder]),
    ] {
        assert!(Command::new(SCRIPT).arg(how).args(folders).status().expect("it runs").success(), "{how}");
    }

    let mut server = ServerProcess::spawn(&mut on(&first, folder, &["serve"], &settings));
    assert_eq!(server.wait_for("an old primary of the database still accepts writes")["host"], old);
    server.wait_for("ready");
    assert!(run(folder, &["user", "show", "a@example.org"]).status.success());
    assert!(run(folder, &["user", "create", "b@example.org", "--password", "secret"]).status.success());
    let checked = check();
    let why = String::from_utf8_lossy(&checked.stderr);
    assert!(
        checked.status.code() == Some(1) && why.contains(&format!("still accepts writes: {old}.")),
        "{why}"
    );
}

/// A machine without a server only reads the database, so the running server must stay connected.
#[test]
#[ignore = "needs PostgreSQL"]
fn backup_from_another_machine_does_not_lock_out_the_server() {
    let postgres = TestDatabase::postgres();
    let one = initialised();
    let other = initialised();
    let mut server = ServerProcess::spawn(&mut on(&postgres, one.path(), &["serve"], &[]));
    server.wait_for("ready");
    let kept = on(&postgres, other.path(), &["backup", "kept"], &[]).output().expect("it runs");
    assert!(kept.status.success(), "{}", String::from_utf8_lossy(&kept.stderr));
    let added = run(one.path(), &["user", "create", "a@example.org", "--password", "secret"]);
    assert!(added.status.success(), "{}", String::from_utf8_lossy(&added.stderr));
    assert!(run(one.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// The store has the accounts of another cluster, even while none of its members runs.
#[test]
#[ignore = "needs PostgreSQL"]
fn store_of_another_cluster_is_refused() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let serves = |settings: &[(&str, &str)]| {
        let mut server = ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], settings));
        server.wait_for("ready");
        server
    };
    serves(MEMBER).signal(Signal::KILL);
    let other = [MEMBER, &[("STENTOR__CLUSTER__ID", "other")]].concat();
    let refused = on(&postgres, folder.path(), &["serve"], &other).output().expect("it runs");
    assert_eq!(refused.status.code(), Some(1));
    let why = String::from_utf8_lossy(&refused.stderr);
    assert!(
        why.contains("the store belongs to the cluster") && why.contains("drain those members first"),
        "{why}"
    );
    // When all members have left, another cluster may use the store.
    for settings in [MEMBER, &other] {
        let server = serves(settings);
        assert!(run(folder.path(), &["stop"]).status.success());
        assert_eq!(server.wait_for_exit(), Some(0));
    }
}

/// Quotes and blanks around the password may be a decoration, or belong to it.
#[test]
#[ignore = "needs PostgreSQL"]
fn password_file_works_both_trimmed_and_verbatim() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let settings = postgres.settings(folder.path());
    // Only a database that a server has used can be backed up.
    let mut server = ServerProcess::spawn(stentor(folder.path(), &["serve"]).envs(settings.clone()));
    server.wait_for("ready");
    assert!(run(folder.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
    let file = folder.path().join("password");
    let line = format!("\"{}\" ", std::fs::read_to_string(&file).expect("it is there"));
    std::fs::write(&file, format!("{line}\n")).expect("written");
    let backs_up = || {
        let output =
            stentor(folder.path(), &["backup", "-"]).envs(settings.clone()).output().expect("it runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    };
    backs_up();
    let change = format!("ALTER ROLE stentor PASSWORD '{line}'");
    assert!(Command::new("psql").args([&postgres.url, "-qc", &change]).status().expect("it runs").success());
    backs_up();
}

/// The database of the tests allows 60 connections, of which 3 are for its administrators.
#[test]
#[ignore = "needs PostgreSQL"]
fn too_few_connections_are_reported() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let run_with = |arguments: &[&str], readers, name| {
        let more = [("STENTOR__STORE__READERS", readers), ("STENTOR__CLUSTER__NAME", name)];
        on(&postgres, folder.path(), arguments, &[MEMBER, &more].concat())
    };
    let check = |readers, name| {
        let checked = run_with(&["check", "database"], readers, name).output().expect("it runs");
        (
            checked.status.code(),
            String::from_utf8_lossy(&[checked.stdout, checked.stderr].concat()).into_owned(),
        )
    };
    let fine =
        "this server opens up to 15 connections to the database; it allows 57, which is enough for 3\n";
    assert_eq!(check("4", "a"), (Some(0), fine.to_owned()));
    let mut server = ServerProcess::spawn(&mut run_with(&["serve"], "40", "a"));
    let log = format!("{:?}", server.events_until("ready"));
    assert!(log.contains("Raise max_connections by at least 12"), "{log}");
    let (code, text) = check("14", "b");
    assert_eq!(code, Some(1), "{text}");
    assert!(
        text.contains(
            "2 cluster members open up to 60 connections to the database, 30 each, but it allows only 57"
        ),
        "{text}"
    );
    assert!(run(folder.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

/// As in a failover, no host accepts writes for longer than a lease. Each connection tries again many times.
#[test]
#[ignore = "needs PostgreSQL"]
fn outage_logs_three_lines() {
    let postgres = TestDatabase::postgres();
    let folder = with_certificates();
    let mut server = ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], MEMBER));
    server.wait_for("ready");
    let add =
        |name: &str| run(folder.path(), &["user", "create", name, "--password", "secret"]).status.success();
    assert!(add("before@example.org"));
    server.wait_for("the operator ran a command");

    let expected = [
        "the database did not respond; retrying. If this continues, check the database and the network",
        "the store did not respond to a request from the cluster thread; retrying. If this continues, \
         check the database",
        "the database is responding again",
    ];
    set(&postgres, "default_transaction_read_only", "on");
    let mut log = server.events_until(expected[1]);
    set(&postgres, "default_transaction_read_only", "off");
    log.extend(server.events_until(expected[2]));
    assert!(add("after@example.org"));
    log.extend(server.events_until("the operator ran a command"));
    log.pop();
    assert_eq!(log.iter().map(|event| &event["message"]).collect::<Vec<_>>(), expected);
}

/// The warnings change no exit code, and the server starts.
#[test]
#[ignore = "needs PostgreSQL"]
fn database_that_could_lose_writes_is_reported() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    let warnings = |arguments: &[&str], more: &[(&str, &str)]| {
        let checked = on(&postgres, folder.path(), arguments, more).output().expect("it runs");
        let warnings = String::from_utf8_lossy(&checked.stderr).into_owned();
        assert_eq!(checked.status.code(), Some(0), "{warnings}");
        warnings
    };
    assert_eq!(warnings(&["check"], &[]), "");
    let unchecked = warnings(&["check"], &[("STENTOR__STORE__TLS", "verify")]);
    assert!(unchecked.starts_with("stentor: database: could not check its settings: "), "{unchecked}");

    set(&postgres, "fsync", "off");
    for arguments in [&["check"][..], &["check", "database"]] {
        let warned = warnings(arguments, &[]);
        assert!(
            warned.starts_with("stentor: database: fsync is off") && warned.lines().count() == 1,
            "{warned}"
        );
    }
    assert!(warnings(&["check", "--json"], &[]).starts_with(r#"{"warning":"database: fsync is off"#));
    let mut server = ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], &[]));
    let log = format!("{:?}", server.events_until("ready"));
    assert!(log.contains("could lose acknowledged messages") && log.contains("fsync is off"), "{log}");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn unused_database_is_not_backed_up() {
    let postgres = TestDatabase::postgres();
    let folder = initialised();
    for arguments in [["backup", "kept"], ["store", "check"]] {
        let refused = on(&postgres, folder.path(), &arguments, &[]).output().expect("it runs");
        let error = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && error.contains("no server has used it"), "{error}");
    }
    assert!(!folder.path().join("kept").exists());
}
