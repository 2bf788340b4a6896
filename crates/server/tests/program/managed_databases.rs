//! The program on a provider's PostgreSQL: behind PgBouncer, and with wrong settings.

use std::fs::Permissions;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Child, Command, Stdio};

use stentor_testkit::checked::wait_for;
use stentor_testkit::database::{MEMBER, SCRIPT, TestDatabase};
use stentor_testkit::program::{ServerProcess, run, stentor};

use crate::postgres::{on, with_certificates};

const URL: &str = "STENTOR__STORE__URL";

struct Pooler {
    script: Child,
    url: String,
    _sockets: tempfile::TempDir,
}

impl Pooler {
    fn start(postgres: &TestDatabase, mode: &str, size: usize) -> Self {
        // PgBouncer may run as another user, who must be able to enter its folder.
        let sockets = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir().unwrap();
        let mut script = Command::new(SCRIPT);
        script.arg("pool").arg(sockets.path()).arg(&postgres.folder);
        script.env("POOL_MODE", mode).env("POOL_SIZE", size.to_string());
        let mut script = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(script.stdout.take().unwrap()).read_line(&mut url).unwrap();
        Self { script, url: url.trim().to_owned(), _sockets: sockets }
    }

    /// Asks for a connection of the pool, and keeps it until its input is closed.
    fn request(&self) -> Child {
        let mut psql = Command::new("psql");
        psql.args([&self.url, "-XAt", "-c", "SELECT 1", "-f", "-"]);
        psql.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap()
    }

    /// Runs a command of PgBouncer's own console.
    fn console(&self, command: &str) -> String {
        let console = self.url.replace("6432/postgres", "6432/pgbouncer");
        let output = Command::new("psql").args([&console, "-XAtc", command]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    fn waiting_clients(&self) -> usize {
        self.console("SHOW CLIENTS").matches("|waiting|").count()
    }

    /// Like [`Self::request`], and waits until it has one.
    fn occupy(&self) -> Child {
        let mut psql = self.request();
        BufReader::new(psql.stdout.as_mut().unwrap()).read_line(&mut String::new()).unwrap();
        psql
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        // This closes the script's input, which ends PgBouncer.
        self.script.wait().unwrap();
    }
}

/// The exit code and the output of `check database`.
fn check(postgres: &TestDatabase, settings: &[(&str, &str)]) -> (Option<i32>, String) {
    let folder = with_certificates();
    let checked = on(postgres, folder.path(), &["check", "database"], settings).output().unwrap();
    (checked.status.code(), String::from_utf8([checked.stdout, checked.stderr].concat()).unwrap())
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer"]
fn check_measures_the_mode_and_the_size_of_a_pool() {
    let postgres = TestDatabase::postgres();
    for (mode, size, code, text) in [
        ("session", 15, 0, "grants them: pool_size must be at least 15"),
        ("session", 14, 1, "grants only 14 connections"),
        ("transaction", 20, 1, "pool_mode = session"),
        ("statement", 20, 1, "pool_mode = session"),
    ] {
        let pooler = Pooler::start(&postgres, mode, size);
        let (found, said) = check(&postgres, &[(URL, &pooler.url), ("STENTOR__STORE__READERS", "4")]);
        assert!(found == Some(code) && said.contains(text), "{mode}, {size}: {found:?} {said}");
    }
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer"]
fn check_names_the_limit_on_clients_if_that_is_too_low() {
    let postgres = TestDatabase::postgres();
    let pooler = Pooler::start(&postgres, "session", 20);
    pooler.console("SET max_client_conn = 8");
    let (code, said) = check(&postgres, &[(URL, &pooler.url), ("STENTOR__STORE__READERS", "4")]);
    assert!(code == Some(1) && said.contains("max_client_conn") && !said.contains("pool_size"), "{said}");
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer"]
fn retries_take_one_place_in_the_queue_of_a_full_pool() {
    let postgres = TestDatabase::postgres();
    let pooler = Pooler::start(&postgres, "session", 1);
    let mut other = pooler.occupy();
    let folder = with_certificates();
    let mut server =
        ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], &[(URL, &pooler.url)]));
    // It is logged after the second attempt.
    server.wait_for("waiting for a free connection to the database; change a setting in the reason field");
    assert_eq!(pooler.waiting_clients(), 1);
    pooler.console("SET default_pool_size = 40");
    other.wait().unwrap();
    server.wait_for("ready");
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer"]
fn member_says_that_it_waits_for_a_connection_and_keeps_its_lease() {
    let postgres = TestDatabase::postgres();
    let pooler = Pooler::start(&postgres, "session", 15);
    let others: Vec<_> = (0..12).map(|_| pooler.occupy()).collect();
    let folder = with_certificates();
    let settings = [MEMBER, &[(URL, &pooler.url), ("STENTOR__STORE__READERS", "4")]].concat();
    let mut server = ServerProcess::spawn(&mut on(&postgres, folder.path(), &["serve"], &settings));
    let waiting = "waiting for a free connection to the database; change a setting in the reason field";
    let log = format!("{:?}", server.events_until(waiting));
    assert!(log.contains("pool_size") && !log.contains("joining") && !log.contains("be reached"), "{log}");
    for mut other in others {
        other.wait().unwrap();
    }
    server.wait_for("ready");
    assert!(
        run(folder.path(), &["user", "create", "ann@example.org", "--password", "correct horse"])
            .status
            .success()
    );

    // One of these has to wait, so the pool is full. A backup needs a connection of its own.
    let occupied: Vec<_> = (0..15).map(|_| pooler.request()).collect();
    wait_for("the pool is full", || pooler.waiting_clients() > 0);
    let mut backup = stentor(folder.path(), &["backup", "kept"]).stdout(Stdio::null()).spawn().unwrap();
    server.wait_for(waiting);
    let status = String::from_utf8(run(folder.path(), &["status"]).stdout).unwrap();
    assert!(status.contains("waits for a free connection") && !status.contains("lease, so"), "{status}");
    for mut other in occupied {
        other.kill().unwrap();
        other.wait().unwrap();
    }
    assert!(backup.wait().unwrap().success());
    assert!(run(folder.path(), &["stop"]).status.success());
    assert_eq!(server.wait_for_exit(), Some(0));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn each_failed_connection_names_its_setting() {
    let postgres = TestDatabase::postgres();
    let address = postgres.url.rsplit_once('@').unwrap().1.split_once('/').unwrap().0;
    for (setting, value, expected) in [
        (URL, "postgresql://stentor@127.0.0.1:1/postgres".to_owned(), "the host and the port in store.url"),
        (URL, format!("postgresql://stentor@{address}/missing"), "its name at the end of store.url"),
        (URL, format!("postgresql://nobody@{address}/postgres"), "store.password_file"),
        ("STENTOR__STORE__TLS", "verify".to_owned(), "store.tls = \"off\""),
    ] {
        let (code, said) = check(&postgres, &[(setting, &value)]);
        assert!(code != Some(0) && said.contains(expected), "{value}: {said}");
    }
}
