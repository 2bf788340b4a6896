//! A database for one test.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::certificates::write_private;
use crate::process;
use crate::tools::NO_INSTALL;

/// Starts and changes PostgreSQL servers.
pub const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/postgres.sh");
const MONGODB_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/lib/mongodb.sh");

/// Environment variables for the member `a`. `stentor cluster init cluster --member a` must have run in its folder.
pub const MEMBER: &[(&str, &str)] = &[
    ("STENTOR__CLUSTER__ID", "test"),
    ("STENTOR__CLUSTER__NAME", "a"),
    ("STENTOR__CLUSTER__LINK", "127.0.0.1:0"),
    ("STENTOR__CLUSTER__GOSSIP", "127.0.0.1:0"),
    ("STENTOR__CLUSTER__AUTHORITY", "cluster/authority.crt"),
    ("STENTOR__CLUSTER__CERTIFICATE", "cluster/a.crt"),
    ("STENTOR__CLUSTER__KEY", "cluster/a.key"),
    ("STENTOR__CLUSTER__GOSSIP_KEYS", "cluster/gossip.keys"),
];

/// The kind of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseEngine {
    /// One PostgreSQL server.
    Postgres,
    /// MongoDB with two shards of one server each.
    MongoDb,
}

impl DatabaseEngine {
    /// Its name in the settings, and the scheme of its URL.
    pub(crate) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Postgres => ("postgres", "postgresql://"),
            Self::MongoDb => ("mongodb", "mongodb://"),
        }
    }
}

/// A running database. The script ends it and deletes its files when the script's input closes, which also happens if
/// this process is killed.
pub struct TestDatabase {
    pub(crate) engine: DatabaseEngine,
    pub(crate) address: SocketAddr,
    pub(crate) user: String,
    pub(crate) name: String,
    pub(crate) password: String,
    /// Its URL, with the password.
    pub url: String,
    /// The folder by which the script knows it.
    pub folder: PathBuf,
    child: Child,
}

impl TestDatabase {
    /// Starts PostgreSQL. Panics if it is missing or does not start.
    pub fn postgres() -> Self {
        Self::start(DatabaseEngine::Postgres).unwrap()
    }

    /// Starts MongoDB. Panics if it is missing or does not start.
    pub fn mongodb() -> Self {
        Self::start(DatabaseEngine::MongoDb).unwrap()
    }

    /// Environment variables for a server in `folder`.
    pub fn settings(&self, folder: &Path) -> [(&'static str, String); 4] {
        let Self { user, address, name, .. } = self;
        let (engine, scheme) = self.engine.names();
        write_private(&folder.join("password"), &self.password);
        [
            ("STENTOR__STORE__ENGINE", engine.to_owned()),
            ("STENTOR__STORE__URL", format!("{scheme}{user}@{address}/{name}")),
            ("STENTOR__STORE__PASSWORD_FILE", "password".to_owned()),
            ("STENTOR__STORE__TLS", "off".to_owned()),
        ]
    }

    /// Starts a standby that follows this server.
    pub fn standby(&self) -> Result<Self, String> {
        Self::run(self.engine, "follow", Some(self))
    }

    pub(crate) fn start(engine: DatabaseEngine) -> Result<Self, String> {
        Self::run(engine, if engine == DatabaseEngine::MongoDb { "light" } else { "start" }, None)
    }

    /// Starts a standby that has all present data and does not receive later changes.
    pub(crate) fn stale_standby(&self) -> Result<Self, String> {
        let standby = self.standby()?;
        process::run(Command::new(SCRIPT).arg("part").args([&standby.folder, &self.folder]))?;
        Ok(standby)
    }

    /// Makes this standby the primary server.
    pub(crate) fn promote(&self) -> Result<(), String> {
        process::run(Command::new(SCRIPT).arg("promote").arg(&self.folder)).map(drop)
    }

    fn run(engine: DatabaseEngine, how: &str, of: Option<&Self>) -> Result<Self, String> {
        // The script may run PostgreSQL as another user, who must be able to enter the folder.
        let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir();
        let folder = folder.map_err(|e| e.to_string())?.keep();
        let script = if engine == DatabaseEngine::MongoDb { MONGODB_SCRIPT } else { SCRIPT };
        let mut command = Command::new(script);
        command
            .envs([NO_INSTALL])
            .arg(how)
            .arg(&folder)
            .args(of.map(|of| &of.folder))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|e| format!("{script}: {e}"))?;
        let mut line = String::new();
        let output = child.stdout.take().ok_or("no output")?;
        BufReader::new(output).read_line(&mut line).map_err(|e| e.to_string())?;
        let parts = line.trim_end().strip_prefix(engine.names().1).and_then(|rest| {
            let (user, location) = rest.split_once('@')?;
            let (user, password) = user.split_once(':')?;
            let (address, name) = location.split_once('/')?;
            Some(((user.to_owned(), name.to_owned()), password.to_owned(), address.parse().ok()?))
        });
        let Some(((user, name), password, address)) = parts else {
            let _ = child.wait();
            let _ = fs::remove_dir_all(&folder);
            return Err(format!(
                "{engine:?} does not start; if it is missing, run ./scripts/install-test-tools"
            ));
        };
        Ok(Self { engine, address, user, name, password, url: line.trim_end().to_owned(), folder, child })
    }
}

impl Drop for TestDatabase {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}
