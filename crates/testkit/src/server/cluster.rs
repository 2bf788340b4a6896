//! A cluster of several members, with its own database.

mod config;

use super::{DOMAIN, Listeners, Server, Tls, certificate};
use crate::certificates::write_private;
use crate::database::{Database, Engine};
use crate::process::{self, Process, free_address, until};
use crate::program;
use crate::proxy::Proxy;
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
const DEADLINE: Duration = Duration::from_secs(60);

/// The folder of the certificate authority that the cluster starts with.
pub const MADE: &str = "members";

/// A cluster. Some of its members may not be running.
pub struct Cluster {
    program: PathBuf,
    files: certificate::Certificate,
    members: Vec<Member>,
    database: Database,
    standby: Option<Database>,
    /// The settings for the federation with other servers.
    federation: String,
    // This is the last field, so that the folder is deleted after the processes have ended.
    folder: TempDir,
}

struct Member {
    name: &'static str,
    listeners: Listeners,
    http: SocketAddr,
    web: SocketAddr,
    /// The proxy between this member and the database.
    database: Proxy,
    folder: PathBuf,
    log: PathBuf,
    /// Settings as environment variables.
    environment: Vec<(String, String)>,
    process: Option<Process>,
}

impl Cluster {
    /// Creates a cluster with members of these names. No member is started.
    ///
    /// # Errors
    /// PostgreSQL is missing, or the cluster cannot be created.
    pub fn new(names: &[&'static str]) -> Result<Self, String> {
        Self::on(Engine::Postgres, names)
    }

    pub(super) fn on(engine: Engine, names: &[&'static str]) -> Result<Self, String> {
        let program = process::built("stentor")?;
        let database = Database::start(engine)?;
        let folder = TempDir::new().map_err(|e| e.to_string())?;
        let path = folder.path();
        let files = certificate::create(path).map_err(|e| e.to_string())?;
        write_private(&path.join("password"), &database.password);
        let member = |name: &'static str| -> Result<Member, String> {
            let folder = path.join(name);
            fs::create_dir(&folder).map_err(|e| e.to_string())?;
            let listeners = Listeners::free().map_err(|e| e.to_string())?;
            let http = free_address().map_err(|e| e.to_string())?;
            let web = free_address().map_err(|e| e.to_string())?;
            let proxy = Proxy::start(database.address).map_err(|e| e.to_string())?;
            let log = folder.join("log");
            Ok(Member {
                name,
                listeners,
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
        cluster.make_authority(MADE)?;
        names.iter().try_for_each(|name| cluster.give_all(MADE, name))?;
        Ok(cluster)
    }

    /// Creates a certificate authority for the cluster, a gossip key, and a certificate for each member, in the
    /// folder `folder`.
    pub fn make_authority(&self, folder: &str) -> Result<(), String> {
        let of_members = self.members.iter().flat_map(|member| ["--member", member.name]);
        self.run(&["cluster", "init", folder].into_iter().chain(of_members).collect::<Vec<_>>()).map(drop)
    }

    /// Copies `files` from `folder` to a member.
    pub fn give(&self, folder: &str, name: &str, files: &[&str]) -> Result<(), String> {
        let to = self.keys_of(name);
        fs::create_dir_all(&to).map_err(|e| e.to_string())?;
        files.iter().try_for_each(|file| {
            let from = self.folder.path().join(folder).join(file);
            fs::copy(&from, to.join(file)).map(drop).map_err(|e| format!("{}: {e}", from.display()))
        })
    }

    /// Copies the authority's certificate, the gossip keys, and the member's own certificate and key to a member.
    pub fn give_all(&self, folder: &str, name: &str) -> Result<(), String> {
        self.give(folder, name, &["authority.crt", "gossip.keys"])?;
        self.give_own(folder, name)
    }

    /// Copies the member's own certificate and key to it.
    pub fn give_own(&self, folder: &str, name: &str) -> Result<(), String> {
        self.give(folder, name, &[&format!("{name}.crt"), &format!("{name}.key")])
    }

    /// Replaces the certificate of the host by one of another authority, in the same files. Returns the path of a
    /// copy of the former authority's certificate.
    pub fn renew_host(&self) -> Result<PathBuf, String> {
        let before = self.folder.path().join("authority-before.pem");
        fs::copy(&self.files.authority, &before).map_err(|e| e.to_string())?;
        certificate::create(self.folder.path()).map_err(|e| e.to_string())?;
        Ok(before)
    }

    /// The folder with a member's certificate and key, the authority's certificate and the gossip keys.
    pub fn keys_of(&self, name: &str) -> PathBuf {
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

    /// Sets the settings for the federation with other servers. They apply to members that are started later.
    pub fn federate(&mut self, settings: &str) {
        settings.clone_into(&mut self.federation);
    }

    /// Adds a setting, such as `LOG__FILTER`, for the next start of a member.
    pub fn set(&mut self, name: &str, setting: &str, value: &str) {
        self.member_mut(name).environment.push((format!("STENTOR__{setting}"), value.to_owned()));
    }

    /// A command that runs `stentor` with a member's configuration.
    fn command(&self, name: &str) -> Command {
        let mut command = Command::new(&self.program);
        command.arg("--config").arg(self.member(name).folder.join("stentor.toml"));
        command
    }

    /// Starts a member without waiting for it. `of_host` is added to the settings of its host.
    pub fn launch(&mut self, name: &str, of_host: &str) -> Result<(), String> {
        let file = self.configure(name, of_host)?;
        let member = self.member_mut(name);
        member.process = Some(program::serve(&file, &member.log, &member.environment)?);
        Ok(())
    }

    /// Starts members, and waits until all running members are settled.
    pub fn start(&mut self, names: &[&str]) -> Result<(), String> {
        names.iter().try_for_each(|name| self.launch(name, ""))?;
        let running: Vec<_> =
            self.members.iter().filter(|member| member.process.is_some()).map(|member| member.name).collect();
        self.settled(&running)
    }

    /// Gives the member's next process its own proxy to the database, on which it waits until [`Proxy::restore`].
    /// Returns the proxy of the running process.
    pub fn change_database_of(&mut self, name: &str) -> Result<Proxy, String> {
        let next = Proxy::start(self.database.address).map_err(|e| e.to_string())?;
        next.hold();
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
        self.members.iter().for_each(|member| member.database.redirect(self.database.address));
        Ok(())
    }

    fn member(&self, name: &str) -> &Member {
        self.members.iter().find(|member| member.name == name).expect("it is one of those that were named")
    }

    fn member_mut(&mut self, name: &str) -> &mut Member {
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
    pub fn ended(&mut self, name: &str) -> Result<ExitStatus, String> {
        let mut process = self.member_mut(name).process.take().ok_or("it does not run")?;
        process.wait(DEADLINE).ok_or_else(|| format!("{name} does not end: {}", self.log_of(name)))
    }

    /// Runs a `stentor` command with a member's configuration, and returns its JSON output.
    ///
    /// # Errors
    /// The error output of the command.
    pub fn ask(&self, name: &str, arguments: &[&str]) -> Result<Value, String> {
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
        let location = self.ask(name, &["cluster", "locate", &format!("{localpart}@{DOMAIN}")])?;
        location
            .get("member")
            .and_then(|member| member.as_str())
            .map(str::to_owned)
            .ok_or_else(|| format!("nobody: {location}"))
    }

    /// Waits until each of these members sees exactly these members, all of them linked and serving slots, and every
    /// slot is served.
    pub fn settled(&self, names: &[&str]) -> Result<(), String> {
        let mut names = names.to_vec();
        names.sort_unstable();
        for name in &names {
            let mut last = Err("it was not asked".to_owned());
            let settled = until(DEADLINE, || {
                last = self.ask(name, &["cluster", "status"]);
                last.as_ref().is_ok_and(|report| is_settled(report, &names)).then_some(())
            });
            if settled.is_none() {
                return Err(format!("{name} does not see {names:?}: {last:?}\n{}", self.log_of(name)));
            }
        }
        Ok(())
    }

    /// Waits until `holds` returns `true`.
    ///
    /// # Errors
    /// It does not become true in time, or `holds` fails.
    pub fn until(&self, what: &str, holds: impl Fn(&Self) -> Result<bool, String>) -> Result<(), String> {
        until(DEADLINE, || match holds(self) {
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
    pub fn log_of(&self, name: &str) -> String {
        process::last_lines(&self.whole_log_of(name), 40)
    }

    /// The whole log of a member.
    pub fn whole_log_of(&self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(&self.member(name).log).unwrap_or_default()).into_owned()
    }

    /// The proxy between a member and the database.
    pub fn database_of(&self, name: &str) -> &Proxy {
        &self.member(name).database
    }

    /// The address for health checks and metrics at a member.
    pub fn http_of(&self, name: &str) -> SocketAddr {
        self.member(name).http
    }

    /// The address for browsers at a member.
    pub fn web_of(&self, name: &str) -> SocketAddr {
        self.member(name).web
    }

    /// The address for XMPP clients at a member.
    pub fn address_of(&self, name: &str, tls: Tls) -> SocketAddr {
        self.member(name).listeners.address(tls)
    }
}

/// A test that fails by an error shows only that. The members' warnings mostly name the cause.
impl Drop for Cluster {
    fn drop(&mut self) {
        for member in &self.members {
            let log = self.whole_log_of(member.name);
            let warnings: Vec<_> =
                log.lines().filter(|it| it.contains("WARN") || it.contains("ERROR")).collect();
            process::last_lines(&warnings.join("\n"), 10)
                .lines()
                .for_each(|it| println!("{}: {it}", member.name));
        }
    }
}

fn is_settled(report: &Value, names: &[&str]) -> bool {
    let Some(members) = report["members"].as_array() else { return false };
    let mut seen: Vec<_> = members.iter().filter_map(|member| member["name"].as_str()).collect();
    seen.sort_unstable();
    let slots: u64 = members.iter().filter_map(|member| member["slots"].as_u64()).sum();
    let are_linked = members.iter().all(|member| member["is_linked"] == true && member["slots"] != 0);
    seen == names && are_linked && slots == 4_096 && report["gathering"] == 0 && report["quiescing"] == 0
}

/// Clients with STARTTLS connect to the first member, clients with TLS from the first byte to the second one.
impl Server for Cluster {
    fn address(&self, tls: Tls) -> SocketAddr {
        let member = match tls {
            Tls::Starttls => self.members.first(),
            Tls::Direct => self.members.get(1),
        };
        member.expect("it has two members at least").listeners.address(tls)
    }

    fn elsewhere(&self, tls: Tls) -> SocketAddr {
        self.members.last().expect("it has two members at least").listeners.address(tls)
    }

    fn authority(&self) -> &Path {
        &self.files.authority
    }

    fn log(&self) -> &Path {
        self.members.first().map_or(self.folder.path(), |member| &member.log)
    }

    fn add_user(&self, localpart: &str, password: &str) -> Result<(), String> {
        let running = self.members.iter().find(|member| member.process.is_some());
        let name = running.ok_or("no member runs")?.name;
        self.ask(name, &["user", "add", &format!("{localpart}@{DOMAIN}"), "--password", password]).map(drop)
    }
}
