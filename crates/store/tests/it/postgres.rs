//! A temporary private PostgreSQL.

use std::fs::Permissions;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use stentor_store::postgres::PostgresConfig;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/postgres.sh");
const NOT_STARTED: &str = "PostgreSQL does not start; if it is missing, run ./scripts/install-test-tools";

/// A running PostgreSQL. It ends and its files are deleted when the input of `child` is closed. The input is also
/// closed when this process ends or is killed.
pub(crate) struct PostgresTestServer {
    pub(crate) url: String,
    child: Child,
    directory: PathBuf,
}

static SHARED: LazyLock<Option<PostgresTestServer>> = LazyLock::new(PostgresTestServer::try_start);
static SCHEMAS: AtomicU32 = AtomicU32::new(0);

impl PostgresTestServer {
    /// Starts a server for one test. Panics if PostgreSQL is missing.
    pub(crate) fn start() -> Self {
        Self::try_start().expect(NOT_STARTED)
    }

    /// One server for all tests of this process, except those that stop it.
    pub(crate) fn shared() -> &'static Self {
        SHARED.as_ref().expect(NOT_STARTED)
    }

    fn try_start() -> Option<Self> {
        Self::run("start", None)
    }

    /// Starts a stand-by of this server. It replicates, and commits do not wait for it.
    pub(crate) fn start_standby(&self) -> Self {
        Self::run("follow", Some(&self.directory)).expect("a server can have a stand-by")
    }

    /// PgBouncer in front of the shared server.
    pub(crate) fn pool() -> Self {
        Self::run("pool", Some(&Self::shared().directory))
            .expect("PgBouncer does not start; if it is missing, run ./scripts/install-test-tools")
    }

    fn run(how: &str, of: Option<&Path>) -> Option<Self> {
        // PostgreSQL may run as another user, who must be able to enter this folder.
        let directory =
            tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir().unwrap().keep();
        let mut child = Command::new(SCRIPT)
            .env("STENTOR_NO_INSTALL", "1")
            .arg(how)
            .arg(&directory)
            .args(of)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut url = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut url).unwrap();
        if url.is_empty() {
            child.wait().unwrap();
            let _ = std::fs::remove_dir_all(&directory);
            return None;
        }
        Some(Self { url: url.trim_end().to_owned(), child, directory })
    }

    /// A configuration with new tables.
    pub(crate) fn config(&self) -> PostgresConfig {
        let schema = format!("test {}", SCHEMAS.fetch_add(1, Ordering::Relaxed));
        PostgresConfig { schema, ..PostgresConfig::new(&self.url) }
    }

    pub(crate) fn address(&self) -> &str {
        self.url.split(['@', '/']).find(|part| part.starts_with("127.0.0.1:")).unwrap()
    }

    /// Restarts the server as after a crash. Requests in flight are cut.
    pub(crate) fn restart(&self) {
        self.run_script("restart", None);
    }

    /// Waits until this stand-by has everything, and then stops its replication.
    pub(crate) fn stop_replication(&self, of: &Self) {
        self.run_script("part", Some(of));
    }

    /// Promotes this stand-by to a server that accepts writes.
    pub(crate) fn promote(&self) {
        self.run_script("promote", None);
    }

    fn run_script(&self, what: &str, of: Option<&Self>) {
        let of = of.map(|of| &of.directory);
        assert!(Command::new(SCRIPT).arg(what).arg(&self.directory).args(of).status().unwrap().success());
    }

    /// A configuration with the addresses of both servers. The program uses the one that accepts writes.
    pub(crate) fn config_with(&self, other: &Self) -> PostgresConfig {
        let both = format!("{},{}", self.address(), other.address());
        let config = self.config();
        PostgresConfig { url: config.url.replace(self.address(), &both), ..config }
    }

    /// Stops the server like a crash, and deletes its files.
    pub(crate) fn end(&mut self) {
        drop(self.child.stdin.take());
        self.child.wait().unwrap();
    }
}

/// A connection that the test itself uses.
pub(crate) struct SqlClient {
    runtime: tokio::runtime::Runtime,
    client: tokio_postgres::Client,
}

impl SqlClient {
    pub(crate) fn new(url: &str) -> Self {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let client = runtime.block_on(async {
            let (client, connection) = tokio_postgres::connect(url, tokio_postgres::NoTls).await.unwrap();
            tokio::spawn(connection);
            client
        });
        Self { runtime, client }
    }

    pub(crate) fn run(&self, sql: &str) {
        self.runtime.block_on(self.client.batch_execute(sql)).unwrap();
    }

    /// The number that a query returns.
    pub(crate) fn number(&self, sql: &str) -> i64 {
        self.runtime.block_on(self.client.query_one(sql, &[])).unwrap().get(0)
    }

    /// Changes a setting of the server.
    pub(crate) fn set(&self, name: &str, value: &str) {
        self.run(&format!("ALTER SYSTEM SET {name} = '{value}'"));
        self.run("SELECT pg_reload_conf()");
    }
}

/// Waits until the condition holds.
pub(crate) fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "it never came to this: {what}");
        // Without a pause, the polling would take a core from the work that the test waits for.
        std::thread::park_timeout(Duration::from_millis(2));
    }
}

impl Drop for PostgresTestServer {
    fn drop(&mut self) {
        self.end();
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn stopped_test_database_leaves_no_files() {
    let mut postgres = PostgresTestServer::start();
    drop(TcpStream::connect(postgres.address()).unwrap());
    postgres.end();
    assert!(TcpStream::connect(postgres.address()).is_err());
    assert!(!Path::new(&postgres.directory).exists());
}
