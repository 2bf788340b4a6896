//! Many clients at once, on a member with PostgreSQL: they all log in, or send more than the database takes.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use stentor_net::limits::STANZA_PERMITS;
use stentor_runtime::limits::{BACKLOG_BYTES_PER_UNIT, BACKLOG_MAX};

use stentor_testkit::checked::{CheckedServer, PASSWORD, address, wait_for};
use stentor_testkit::client::{TIMEOUT, TestClient};
use stentor_testkit::database::{MEMBER, TestDatabase};
use stentor_testkit::metrics::{get, values};

const ACCOUNTS: usize = 48;

/// A member with these settings, and with accounts of which none is loaded.
fn member(postgres: &TestDatabase, more: &[(&'static str, &str)]) -> CheckedServer {
    let server = CheckedServer::start(&[("STENTOR__RUNTIME__THREADS", "1")]);
    for n in 0..ACCOUNTS {
        server.ensure_account(&format!("u{n}@example.org"));
    }
    let backup = server.folder().join("backup");
    assert!(server.command(&["backup", backup.to_str().unwrap()]).status.success());
    assert!(server.command(&["cluster", "init", "cluster", "--member", "a"]).status.success());
    let more = MEMBER.iter().chain(more).map(|(name, value)| (*name, (*value).to_owned()));
    let settings = postgres.settings(server.folder()).into_iter().chain(more).collect();
    server.kill_and_move(settings, &backup)
}

fn stop(mut server: CheckedServer) {
    assert!(server.command(&["stop", "--now"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

fn metric(server: &CheckedServer, name: &str) -> usize {
    values(server.http.unwrap())[name] as usize
}

/// Waits for the first round of the jobs that still read the store after the member is ready. The job "retention"
/// begins when the preload has ended, so this waits for the preload too.
fn wait_for_startup_reads(server: &CheckedServer) {
    let jobs =
        || server.run_json(&["overview"])["members"][0]["jobs"].as_array().cloned().unwrap_or_default();
    for name in ["domains", "keystore", "retention", "trash"] {
        let has_run = |job: &Value| job["name"] == name && job["ended"].is_string();
        wait_for(&format!("the job {name} has run"), || jobs().iter().any(has_run));
    }
}

/// Statements that use this table wait until this is dropped.
struct TableLock(Child);

impl TableLock {
    fn table(postgres: &TestDatabase, table: &str) -> Self {
        let mut psql = Command::new("psql");
        psql.args([&*postgres.url, "-qtA"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut psql = psql.spawn().unwrap();
        writeln!(psql.stdin.as_mut().unwrap(), "BEGIN; LOCK TABLE stentor.{table}; SELECT 'locked';")
            .unwrap();
        let mut response = String::new();
        BufReader::new(psql.stdout.as_mut().unwrap()).read_line(&mut response).unwrap();
        assert_eq!(response, "locked\n");
        Self(psql)
    }
}

impl Drop for TableLock {
    fn drop(&mut self) {
        drop(self.0.stdin.take());
        let _ = self.0.wait();
    }
}

/// Logs in from the address that all clients share, and sends presence.
fn online(server: &CheckedServer, n: usize) -> TestClient {
    use base64::Engine as _;
    let (mut client, _) = TestClient::starttls(server, address("storm"), "example.org");
    let plain = base64::engine::general_purpose::STANDARD.encode(format!("\0u{n}\0{PASSWORD}"));
    client.send(&format!("<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{plain}</auth>"));
    client.read_until("<success");
    client.open_stream();
    client.read_until("</stream:features>");
    assert!(client.bind("a").contains("type='result'"));
    client.send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>");
    client.sync();
    client
}

/// The clients of these accounts log in at once. `meanwhile` runs when they have begun.
fn storm(
    server: &CheckedServer,
    accounts: std::ops::Range<usize>,
    meanwhile: impl FnOnce(),
) -> Vec<TestClient> {
    std::thread::scope(|scope| {
        let clients: Vec<_> = accounts.map(|n| scope.spawn(move || online(server, n))).collect();
        meanwhile();
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn storm_is_admitted_with_few_statements() {
    let postgres = TestDatabase::postgres();
    let limits = [
        ("STENTOR__LIMITS__UNAUTHENTICATED_PER_ADDRESS_MAX", "6"),
        ("STENTOR__LIMITS__LOGIN_SECONDS_MAX", "5"),
    ];
    let server = member(&postgres, &limits);
    wait_for_startup_reads(&server);
    let mut inside = Vec::new();
    for accounts in [0..8, 8..36] {
        let logins = accounts.len();
        let before = metric(&server, "stentor_store_statements_total");
        inside.extend(storm(&server, accounts, || {}));
        let statements = metric(&server, "stentor_store_statements_total") - before;
        println!("{statements} statements for {logins} logins");
        // A login that shares no statement needs four: it reads the credential, loads the account, reads the
        // credential again to catch a revocation, and commits the presence. The fifth leaves room for the health
        // checks of a request for metrics (up to four), a lane's first read, and the keystore's read once a minute.
        assert!((1..=5 * logins).contains(&statements), "{statements} statements for {logins} logins");
    }

    // The database keeps clients waiting for longer than a login may take, and others wait behind them.
    let table_lock = TableLock::table(&postgres, "records");
    storm(&server, 36..ACCOUNTS, || {
        wait_for("all have connected", || metric(&server, "stentor_connections") == ACCOUNTS);
        let mut silent = TestClient::connect_plain(&server, address("silent"));
        for client in inside.iter_mut() {
            drop(client.sync());
        }
        assert!(silent.read_to_end().contains("<connection-timeout"), "it came later, and its time is over");
        drop(table_lock);
    });
    for client in inside.iter_mut() {
        drop(client.sync());
    }
    drop(inside);
    stop(server);
}

/// Sends messages to the partner, and reads those of the partner. Responds to the server's pings.
fn chat(mut client: TestClient, n: usize, messages: usize, may_begin: &AtomicBool) {
    let started = Instant::now();
    while !may_begin.load(Ordering::Relaxed) {
        assert!(started.elapsed() < 9 * TIMEOUT, "the test has failed before");
        client.send(" ");
        std::thread::park_timeout(Duration::from_millis(100));
    }
    let text = "x".repeat(BACKLOG_BYTES_PER_UNIT);
    for m in 0..messages {
        client.send(&format!(
            "<message to='u{}@example.org' type='chat'><body>{m}.{text}</body></message>",
            n ^ 1
        ));
    }
    let mut next = 0;
    while next < messages {
        assert!(started.elapsed() < 12 * TIMEOUT, "only {next} messages have arrived");
        let tag = client.read_until(">");
        assert!(!tag.contains("error"), "{tag}{}", client.read_until(">"));
        if tag.contains("urn:xmpp:ping") {
            client.send(" ");
        } else if tag.ends_with("</body>") {
            assert_eq!(tag, format!("{next}.{text}</body>"));
            next += 1;
        }
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn overload_slows_senders_and_drops_nobody() {
    const MESSAGES: usize = 56;
    /// Each message counts twice, for its size. A turn hands over one read, which has four of them.
    const ACCEPTED_MAX: usize = BACKLOG_MAX / 2 + 2 * 4 * STANZA_PERMITS;
    const _: () = assert!(ACCEPTED_MAX < (ACCOUNTS - 2) * MESSAGES);
    let postgres = TestDatabase::postgres();
    let limits = [("STENTOR__LIMITS__IDLE_SECONDS", "5"), ("STENTOR__LIMITS__ANSWER_SECONDS_MAX", "3")];
    let server = member(&postgres, &limits);
    let accepted = || metric(&server, "stentor_stanzas_received_total{kind=\"message\"}");
    let senders = ACCOUNTS - 2;
    let may_begin = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        for n in 0..senders {
            let client = online(&server, n);
            scope.spawn(move || chat(client, n, MESSAGES, may_begin));
        }
        let mut silent = online(&server, senders);
        let table_lock = TableLock::table(&postgres, "log");
        may_begin.store(true, Ordering::Relaxed);
        wait_for("the member is behind", || accepted() >= BACKLOG_MAX / 4);
        // The senders are as silent as this client, because the server does not read them.
        assert!(silent.read_to_end().contains("urn:xmpp:ping"), "it does not answer, and is given up");
        assert!(accepted() <= ACCEPTED_MAX, "{} messages wait in the server", accepted());
        assert_eq!(
            get(server.http.unwrap(), "/ready").0,
            "200",
            "the member has its lease, and reads credentials"
        );
        drop(table_lock);
    });
    assert_eq!(accepted(), senders * MESSAGES);
    assert_eq!(metric(&server, "stentor_events_refused_total"), 0);
    stop(server);
}
