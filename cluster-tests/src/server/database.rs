//! A database for one test.

use std::fs::{self, Permissions};
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::process;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/lib/postgres.sh");
const MONGODB_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/lib/mongodb.sh");

/// The kind of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// One PostgreSQL server.
    Postgres,
    /// MongoDB with two shards of one server each.
    MongoDb,
}

impl Engine {
    /// Its name in the settings, and the scheme of its URL.
    pub(super) fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Postgres => ("postgres", "postgresql://"),
            Self::MongoDb => ("mongodb", "mongodb://"),
        }
    }
}

/// A running database. The script ends it and deletes its files when the script's input closes, which also happens if
/// this process is killed.
pub(super) struct Database {
    pub(super) engine: Engine,
    pub(super) address: SocketAddr,
    pub(super) user: String,
    pub(super) name: String,
    pub(super) password: String,
    folder: PathBuf,
    child: Child,
}

impl Database {
    pub(super) fn start(engine: Engine) -> Result<Self, String> {
        Self::run(engine, if engine == Engine::MongoDb { "light" } else { "start" }, None)
    }

    /// Starts a standby that has all present data and does not receive later changes.
    pub(super) fn stale_standby(&self) -> Result<Self, String> {
        let standby = Self::run(self.engine, "follow", Some(self))?;
        process::run(Command::new(SCRIPT).arg("part").args([&standby.folder, &self.folder]))?;
        Ok(standby)
    }

    /// Makes this standby the primary server.
    pub(super) fn promote(&self) -> Result<(), String> {
        process::run(Command::new(SCRIPT).arg("promote").arg(&self.folder)).map(drop)
    }

    fn run(engine: Engine, how: &str, of: Option<&Self>) -> Result<Self, String> {
        // The script may run PostgreSQL as another user, who must be able to enter the folder.
        let folder = tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir();
        let folder = folder.map_err(|e| e.to_string())?.keep();
        let script = if engine == Engine::MongoDb { MONGODB_SCRIPT } else { SCRIPT };
        let mut command = Command::new(script);
        command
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
            let (user, place) = rest.split_once('@')?;
            let (user, password) = user.split_once(':')?;
            let (address, name) = place.split_once('/')?;
            Some(((user.to_owned(), name.to_owned()), password.to_owned(), address.parse().ok()?))
        });
        let Some(((user, name), password, address)) = parts else {
            let _ = child.wait();
            let _ = fs::remove_dir_all(&folder);
            return Err(format!("{engine:?} cannot be had here; the reason stands above"));
        };
        Ok(Self { engine, address, user, name, password, folder, child })
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}
