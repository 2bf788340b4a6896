//! A cluster of several members, with its own database.

mod config;

use super::{ClientPorts, DOMAIN, TestServer, TlsMode, certificate};
use crate::certificates::write_private;
use crate::database::{DatabaseEngine, TestDatabase};
use crate::process::{self, ChildProcess, free_address, poll_until};
use crate::program;
use crate::proxy::FaultProxy;
use serde_json::Value;
use std::fs::{self};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// The time after which waiting fails. It only stops tests that would hang: a cluster removes a killed member after
/// some seconds.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The folder of the certificate authority that the cluster starts with.
pub const INITIAL_CA_FOLDER: &str = "members";

/// A cluster. Some of its members may not be running.
pub struct TestCluster {
    program: PathBuf,
    files: certificate::CertificateFiles,
    members: Vec<TestClusterMember>,
    database: TestDatabase,
    standby: Option<TestDatabase>,
    /// The settings for the federation with other servers.
    federation: String,
    // This is the last field, so that the folder is deleted after the processes have ended.
    folder: TempDir,
}

struct TestClusterMember {
    name: &'static str,
    listeners: ClientPorts,
    http: SocketAddr,
    web: SocketAddr,
    /// The proxy between this member and the database.
    database: FaultProxy,
    folder: PathBuf,
    log: PathBuf,
    /// Settings as environment variables.
    environment: Vec<(String, String)>,
    process: Option<ChildProcess>,
}

impl TestCluster {
    /// Creates a cluster with members of these names. No member is started.
    ///
    /// # Errors
    /// PostgreSQL is missing, or the cluster cannot be created.
    pub fn new(names: &[&'static str]) -> Result<Self, String> {
        Self::with_engine(DatabaseEngine::Postgres, names)
    }

    pub(super) fn with_engine(engine: DatabaseEngine, names: &[&'static str]) -> Result<Self, String> {
        let program = process::built_program("stentor")?;
        let database = TestDatabase::start(engine)?;
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let path = folder.path();
        let files = certificate::create(path).map_err(|e| e.to_string())?;
        write_private(&path.join("password"), &database.password);
        let member = |name: &'static str| -> Result<TestClusterMember, String> {
            let folder = path.join(name);
            fs::create_dir(&folder).map_err(|e| e.to_string())?;
            let client_ports = ClientPorts::free().map_err(|e| e.to_string())?;
            let http = free_address().map_err(|e| e.to_string())?;
            let web = free_address().map_err(|e| e.to_string())?;
            let proxy = FaultProxy::start(database.address).map_err(|e| e.to_string())?;
            let log = folder.join("log");
            Ok(TestClusterMember {
                name,
                listeners: client_ports,
                http,
                web,
                database: proxy,
                log,
                folder,
                environment: Vec::new(),
                process: None,
            })
        };
        let members = names.iter().map(|name| member(name)).collect::<Result<_, _>>()?;
        let federation = "enabled = false".to_owned();
        let cluster = Self { program, files, members, database, standby: None, federation, folder };
        cluster.create_ca(INITIAL_CA_FOLDER)?;
        names.iter().try_for_each(|name| cluster.copy_all_keys(INITIAL_CA_FOLDER, name))?;
        Ok(cluster)
    }

    /// Creates a certificate authority for the cluster, a gossip key, and a certificate for each member, in the
    /// folder `folder`.
    pub fn create_ca(&self, folder: &str) -> Result<(), String> {
        let of_members = self.members.iter().flat_map(|member| ["--member", member.name]);
        self.run(&["cluster", "init", folder].into_iter().chain(of_members).collect::<Vec<_>>()).map(drop)
    }

    /// Copies `files` from `folder` to a member.
    pub fn copy_files(&self, folder: &str, name: &str, files: &[&str]) -> Result<(), String> {
        let to = self.key_folder(name);
        fs::create_dir_all(&to).map_err(|e| e.to_string())?;
        files.iter().try_for_each(|file| {
            let from = self.folder.path().join(folder).join(file);
            fs::copy(&from, to.join(file)).map(drop).map_err(|e| format!("{}: {e}", from.display()))
        })
    }

    /// Copies the CA certificate, the gossip keys, and the member's own certificate and key to a member.
    pub fn copy_all_keys(&self, folder: &str, name: &str) -> Result<(), String> {
        self.copy_files(folder, name, &["authority.crt", "gossip.keys"])?;
        self.copy_member_keys(folder, name)
    }

    /// Copies the member's own certificate and key to it.
    pub fn copy_member_keys(&self, folder: &str, name: &str) -> Result<(), String> {
        self.copy_files(folder, name, &[&format!("{name}.crt"), &format!("{name}.key")])
    }

    /// Replaces the certificate of the host by one from another CA, in the same files. Returns the path of a copy of
    /// the former CA certificate.
    pub fn renew_host_certificate(&self) -> Result<PathBuf, String> {
        let before = self.folder.path().join("authority-before.pem");
        fs::copy(&self.files.ca, &before).map_err(|e| e.to_string())?;
        certificate::create(self.folder.path()).map_err(|e| e.to_string())?;
        Ok(before)
    }

    /// The folder with a member's certificate and key, the CA certificate and the gossip keys.
    pub fn key_folder(&self, name: &str) -> PathBuf {
        self.member(name).folder.join("cluster")
    }

    /// The folder that contains all files of the cluster.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs `stentor` with these arguments in the cluster's folder, and returns its output.
    pub fn run(&self, arguments: &[&str]) -> Result<String, String> {
        process::run(Command::new(&self.program).current_dir(self.folder.path()).args(arguments))
    }

    /// Restores a backup into the store. Call this before any member runs.
    pub fn restore(&self, backup: &str) -> Result<(), String> {
        let Some(first) = self.members.first() else { return Err("there are no members".to_owned()) };
        self.configure(first.name, "")?;
        let file = self.folder.path().join("accounts");
        fs::write(&file, backup).map_err(|e| e.to_string())?;
        process::run(self.command(first.name).arg("restore").arg(&file)).map(drop)
    }

    /// Runs SQL on the store's tables in PostgreSQL, and returns the rows.
    pub fn sql(&self, statements: &str) -> Result<String, String> {
        let statements = format!("SET search_path = stentor; {statements}");
        process::run(Command::new("psql").args([&self.database.url, "-XAtqc", &statements]))
    }

    /// Sets the settings for the federation with other servers. They apply to members that are started later.
    pub fn federate(&mut self, settings: &str) {
        settings.clone_into(&mut self.federation);
    }

    /// Adds a setting, such as `LOG__FILTER`, for the next start of a member.
    pub fn set(&mut self, name: &str, setting: &str, value: &str) {
        self.set_variable(name, &format!("STENTOR__{setting}"), value);
    }

    /// Adds an environment variable for the next start of a member.
    pub fn set_variable(&mut self, name: &str, variable: &str, value: &str) {
        self.member_mut(name).environment.push((variable.to_owned(), value.to_owned()));
    }

    /// Gives a running member's host these settings, and reloads it. Returns the report of the reload.
    pub fn reload(&self, name: &str, host_settings: &str) -> Result<Value, String> {
        self.configure(name, host_settings)?;
        self.run_json(name, &["reload"])
    }

    /// A command that runs `stentor` with a member's configuration.
    fn command(&self, name: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("--config").arg(self.member(name).folder.join("stentor.toml"));
        command
    }

    /// Starts a member without waiting for it. `host_settings` is added to the settings of its host.
    pub fn launch(&mut self, name: &str, host_settings: &str) -> Result<(), String> {
        let file = self.configure(name, host_settings)?;
        let member = self.member_mut(name);
        member.process = Some(program::serve(&file, &member.log, &member.environment)?);
        Ok(())
    }

    /// Starts members, and waits until all running members are settled.
    pub fn start(&mut self, names: &[&str]) -> Result<(), String> {
        names.iter().try_for_each(|name| self.launch(name, ""))?;
        let running: Vec<_> =
            self.members.iter().filter(|member| member.process.is_some()).map(|member| member.name).collect();
        self.wait_until_stable(&running)
    }

    /// Gives the member's next process its own proxy to the database, on which it waits until [`FaultProxy::restore`].
    /// Returns the proxy of the running process.
    pub fn replace_database_proxy(&mut self, name: &str) -> Result<FaultProxy, String> {
        let next = FaultProxy::start(self.database.address).map_err(|e| e.to_string())?;
        next.pause_new_connections();
        let before = std::mem::replace(&mut self.member_mut(name).database, next);
        self.configure(name, "")?;
        Ok(before)
    }

    /// Adds a standby to the database. It has all present data and does not receive later changes.
    pub fn add_stale_standby(&mut self) -> Result<(), String> {
        self.standby = Some(self.database.stale_standby()?);
        Ok(())
    }

    /// Stops the database and lets its standby take its place.
    pub fn fail_over(&mut self) -> Result<(), String> {
        self.database = self.standby.take().ok_or("the database has no stand-by")?;
        self.database.promote()?;
        for member in self.members.iter() {
            member.database.redirect(self.database.address);
        }
        Ok(())
    }

    fn member(&self, name: &str) -> &TestClusterMember {
        self.members.iter().find(|member| member.name == name).expect("it is one of those that were named")
    }

    fn member_mut(&mut self, name: &str) -> &mut TestClusterMember {
        self.members
            .iter_mut()
            .find(|member| member.name == name)
            .expect("it is one of those that were named")
    }

    /// Sends a signal, such as `STOP`, to a member's process.
    pub fn signal(&self, name: &str, signal: &str) -> Result<(), String> {
        let number = self.member(name).process.as_ref().ok_or("it does not run")?.id().to_string();
        // The shell has `kill` built in, and a minimal system has no such program.
        process::run(Command::new("sh").arg("-c").arg(format!("kill -s {signal} {number}"))).map(drop)
    }

    /// Kills a member's process, like a power failure.
    pub fn kill(&mut self, name: &str) {
        self.member_mut(name).process = None;
    }

    /// Waits until a member's process has ended.
    pub fn wait_for_exit(&mut self, name: &str) -> Result<ExitStatus, String> {
        let mut process = self.member_mut(name).process.take().ok_or("it does not run")?;
        process.wait(TIMEOUT).ok_or_else(|| format!("{name} does not end: {}", self.log_tail(name)))
    }

    /// Runs a `stentor` command with a member's configuration, and returns its JSON output.
    ///
    /// # Errors
    /// The error output of the command.
    pub fn run_json(&self, name: &str, arguments: &[&str]) -> Result<Value, String> {
        let mut command = self.command(name);
        let output = command.arg("--json").args(arguments).stdin(Stdio::null()).output();
        let output = output.map_err(|e| e.to_string())?;
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|e| e.to_string())
    }

    /// Asks the member `name` which member serves an account.
    pub fn locate(&self, name: &str, localpart: &str) -> Result<String, String> {
        let location = self.run_json(name, &["cluster", "locate", &format!("{localpart}@{DOMAIN}")])?;
        location
            .get("member")
            .and_then(|member| member.as_str())
            .map(str::to_owned)
            .ok_or_else(|| format!("nobody: {location}"))
    }

    /// Waits until each of these members sees exactly these members, all of them linked and serving slots, and every
    /// slot is served.
    pub fn wait_until_stable(&self, names: &[&str]) -> Result<(), String> {
        let mut names = names.to_vec();
        names.sort_unstable();
        for name in &names {
            let mut last = Err("it was not asked".to_owned());
            let settled = poll_until(TIMEOUT, || {
                last = self.run_json(name, &["cluster", "status"]);
                last.as_ref().is_ok_and(|report| is_stable(report, &names)).then_some(())
            });
            if settled.is_none() {
                return Err(format!("{name} does not see {names:?}: {last:?}\n{}", self.log_tail(name)));
            }
        }
        Ok(())
    }

    /// Waits until `holds` returns `true`.
    ///
    /// # Errors
    /// It does not become true in time, or `holds` fails.
    pub fn wait_until(
        &self,
        what: &str,
        holds: impl Fn(&Self) -> Result<bool, String>,
    ) -> Result<(), String> {
        poll_until(TIMEOUT, || match holds(self) {
            Ok(holds) => holds.then_some(Ok(())),
            Err(error) => Some(Err(error)),
        })
        .unwrap_or_else(|| Err(format!("not so: {what}")))
    }

    /// The value of a member's metric, such as `stentor_ready`. Include the labels, if the metric has any.
    pub fn metric(&self, name: &str, metric: &str) -> Result<u64, String> {
        let mut text = String::new();
        let mut http = TcpStream::connect(self.member(name).http).map_err(|e| e.to_string())?;
        http.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
            .and_then(|()| http.read_to_string(&mut text))
            .map_err(|e| e.to_string())?;
        let mut values = text.lines().filter_map(|line| line.strip_prefix(metric)?.trim().parse().ok());
        values.next().ok_or_else(|| format!("{name} tells no {metric}: {text}"))
    }

    /// The last lines of a member's log.
    pub fn log_tail(&self, name: &str) -> String {
        process::last_lines(&self.full_log(name), 40)
    }

    /// The whole log of a member.
    pub fn full_log(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(&self.member(name).log).unwrap_or_default()).into_owned()
    }

    /// The proxy between a member and the database.
    pub fn database_proxy(&self, name: &str) -> &FaultProxy {
        &self.member(name).database
    }

    /// The address for health checks and metrics at a member.
    pub fn http_address(&self, name: &str) -> SocketAddr {
        self.member(name).http
    }

    /// The address for browsers at a member.
    pub fn web_address(&self, name: &str) -> SocketAddr {
        self.member(name).web
    }

    /// The address for XMPP clients at a member.
    pub fn client_address(&self, name: &str, tls: TlsMode) -> SocketAddr {
        self.member(name).listeners.address(tls)
    }
}

/// Prints the members' last warnings. They usually name the cause if a test fails with nothing but an error.
impl Drop for TestCluster {
    fn drop(&mut self) {
        for member in &self.members {
            let log = self.full_log(member.name);
            let warnings: Vec<_> =
                log.lines().filter(|line| line.contains("WARN") || line.contains("ERROR")).collect();
            for line in process::last_lines(&warnings.join("\n"), 10).lines() {
                println!("{}: {line}", member.name);
            }
        }
    }
}

fn is_stable(report: &Value, names: &[&str]) -> bool {
    let Some(members) = report["members"].as_array() else { return false };
    let mut seen: Vec<_> = members.iter().filter_map(|member| member["name"].as_str()).collect();
    seen.sort_unstable();
    let slots: u64 = members.iter().filter_map(|member| member["slots"].as_u64()).sum();
    let are_linked = members.iter().all(|member| member["is_linked"] == true && member["slots"] != 0);
    seen == names && are_linked && slots == 4_096 && report["gathering"] == 0 && report["quiescing"] == 0
}

/// Clients with STARTTLS connect to the first member, clients with TLS from the first byte to the second one.
impl TestServer for TestCluster {
    fn address(&self, tls: TlsMode) -> SocketAddr {
        let member = match tls {
            TlsMode::Starttls => self.members.first(),
            TlsMode::Direct => self.members.get(1),
        };
        member.expect("it has two members at least").listeners.address(tls)
    }

    fn fallback_address(&self, tls: TlsMode) -> SocketAddr {
        self.members.last().expect("it has two members at least").listeners.address(tls)
    }

    fn ca_file(&self) -> &Path {
        &self.files.ca
    }

    fn log(&self) -> &Path {
        self.members.first().map_or(self.folder.path(), |member| &member.log)
    }

    fn add_user(&self, localpart: &str, password: &str) -> Result<(), String> {
        let running = self.members.iter().find(|member| member.process.is_some());
        let name = running.ok_or("no member runs")?.name;
        self.run_json(name, &["user", "create", &format!("{localpart}@{DOMAIN}"), "--password", password])
            .map(drop)
    }
}
