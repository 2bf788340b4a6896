//! A single server that is checked when its test ends: it must still serve, and have freed all that it has used.

mod baseline;
mod canary;
mod logins;
pub mod peer;
pub mod web;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::fs;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::{Arc, Mutex};

use rustix::process::{Resource, Rlimit, Signal, prlimit};
use tempfile::TempDir;

pub use baseline::ResourceBaseline;
pub use canary::{CANARY_JID, CanaryClient};
pub use logins::external;

use crate::certificates::{TestCa, write_certificate};
use crate::client::TIMEOUT;
use crate::process::{built_program, poll_until};
use crate::program::{ServerProcess, in_folder};

/// The password of every account in these tests.
pub const PASSWORD: &str = "pencil-8f3a1c";

/// A running server. It ends together with its test, and must then use no more resources than at the start.
pub struct CheckedServer {
    instance: ServerProcess,
    baseline: Option<ResourceBaseline>,
    folder: Arc<TempDir>,
    ca: Arc<TestCa>,
    settings: BTreeMap<&'static str, String>,
    /// All accounts that were created or listed, including removed ones.
    accounts: Mutex<BTreeSet<String>>,
    /// The address for connections that start with STARTTLS.
    pub starttls_address: SocketAddr,
    /// The address for connections with TLS from the first byte.
    pub direct_tls_address: SocketAddr,
    /// The HTTP address for operators.
    pub http: Option<SocketAddr>,
    /// The public HTTP port.
    pub web: Option<SocketAddr>,
    /// The address where other servers connect with TLS from the first byte.
    pub peers: Option<SocketAddr>,
}

impl CheckedServer {
    /// Starts a new server for `example.org` and `example.net`. The latter allows registration. `settings` are
    /// environment variables that override the configuration.
    pub fn start(settings: &[(&'static str, &str)]) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        for domain in ["example.org", "example.net"] {
            write_certificate(folder.path(), domain);
        }
        let ca = TestCa::generate("an authority of users");
        ca.write(&folder.path().join("clients.crt"));
        ca.write_crl(&folder.path().join("clients.crl"), &[], 2090);
        fs::write(folder.path().join("stentor.toml"), CONFIGURATION).expect("written");
        let settings = settings.iter().map(|(name, value)| (*name, (*value).to_owned())).collect();
        Self::run(Arc::new(folder), Arc::new(ca), settings)
    }

    fn run(folder: Arc<TempDir>, ca: Arc<TestCa>, settings: BTreeMap<&'static str, String>) -> Self {
        // With this, a write beyond the limit on file sizes is an error, and sends no signal.
        let mut command = in_folder("sh".as_ref(), folder.path());
        command
            .args(["-c", "trap '' XFSZ; exec \"$0\" serve"])
            .arg(built_program("stentor").expect("it compiles"));
        // The allocator then returns free memory at once, so what stays resident is in use.
        command.env("MIMALLOC_PURGE_DELAY", "0");
        let mut server_process = ServerProcess::spawn(command.envs(&settings));
        let mut addresses = BTreeMap::new();
        for event in
            server_process.events_until("ready").iter().filter(|event| event["message"] == "listening")
        {
            let text = |name: &str| event[name].as_str().expect("a text").to_owned();
            addresses.insert(text("setting"), text("address").parse::<SocketAddr>().expect("an address"));
        }
        let starttls_address = addresses["listen.c2s"];
        let direct_tls_address = addresses["listen.c2s_tls"];
        let http = addresses.get("http.listen").copied();
        let web = addresses.get("web.listen").copied();
        let peers = addresses.get("federation.listen_tls").copied();
        let mut server = Self {
            instance: server_process,
            baseline: None,
            folder,
            ca,
            settings,
            accounts: Mutex::default(),
            starttls_address,
            direct_tls_address,
            http,
            web,
            peers,
        };
        server.baseline = Some(ResourceBaseline::measure(&server));
        server
    }

    fn kill(&mut self) {
        self.instance.process.child().kill().expect("it runs");
        self.wait_for_exit();
    }

    /// Kills the process by `kill -9`, and starts another one with the same data.
    pub fn kill_and_restart(self) -> Self {
        self.kill_and_restart_after(|_| {})
    }

    /// Kills the process by `kill -9`, calls `meanwhile`, and starts another process.
    pub fn kill_and_restart_after(mut self, meanwhile: impl FnOnce(&Self)) -> Self {
        self.kill();
        meanwhile(&self);
        Self::run(Arc::clone(&self.folder), Arc::clone(&self.ca), self.settings.clone())
    }

    /// Kills the process by `kill -9`, and starts another one with nothing but the data of an export, in a store of
    /// its own.
    pub fn kill_and_restore(mut self, export: &Path) -> Self {
        self.kill();
        self.settings.retain(|name, _| !name.starts_with("STENTOR__STORE__"));
        fs::remove_dir_all(self.folder.path().join("data")).expect("it is ours");
        let restored = self.command(&["restore", export.to_str().expect("UTF-8")]);
        assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
        Self::run(Arc::clone(&self.folder), Arc::clone(&self.ca), self.settings.clone())
    }

    /// Kills the process by `kill -9`, and starts another one with the store in this archive.
    pub fn kill_and_unpack(mut self, archive: &Path) -> Self {
        self.kill();
        let data = self.folder.path().join("data");
        fs::remove_dir_all(data.join("store")).expect("it is ours");
        let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(data).status();
        assert!(unpacked.expect("it runs").success());
        Self::run(Arc::clone(&self.folder), Arc::clone(&self.ca), self.settings.clone())
    }

    /// Kills the process by `kill -9`, restores the export into the store that the new settings name, and starts
    /// another process with them.
    pub fn kill_and_move(mut self, settings: Vec<(&'static str, String)>, export: &Path) -> Self {
        self.kill();
        self.settings.extend(settings);
        let export = export.to_str().expect("UTF-8");
        let restored = self.command(&["restore", export]);
        assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
        let again = self.command(&["restore", export]);
        let stderr = String::from_utf8_lossy(&again.stderr);
        assert!(!again.status.success() && stderr.contains("already has accounts"), "{stderr}");
        Self::run(Arc::clone(&self.folder), Arc::clone(&self.ca), self.settings.clone())
    }

    /// From now on, every write to a file fails.
    pub fn fill_disk(&self) {
        let nothing = Rlimit { current: Some(0), maximum: None };
        prlimit(Some(self.instance.pid()), Resource::Fsize, nothing).expect("it runs");
    }

    /// Waits for the end of this process, and starts another one with the same data.
    pub fn restart(mut self) -> Self {
        assert_eq!(self.wait_for_exit(), Some(0));
        Self::run(Arc::clone(&self.folder), Arc::clone(&self.ca), self.settings.clone())
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        self.instance.signal(signal);
    }

    /// Waits for the end of the process, and returns its exit code.
    pub fn wait_for_exit(&mut self) -> Option<i32> {
        self.baseline = None;
        self.instance.process.child().wait().expect("it ends").code()
    }

    /// The resources that the server used at the start.
    pub fn baseline(&self) -> ResourceBaseline {
        self.baseline.expect("it runs")
    }

    /// The folder with its configuration and its data.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The CA that issues certificates to users of `example.org`.
    pub fn ca(&self) -> &TestCa {
        &self.ca
    }

    /// Runs a command of the program against this server.
    pub fn command(&self, arguments: &[&str]) -> Output {
        stentor(self.folder.path(), arguments).envs(&self.settings).output().expect("it runs")
    }

    /// Runs a command that reads a file on standard input.
    pub fn command_with(&self, arguments: &[&str], input: &[u8]) -> Output {
        let file = self.folder().join("input");
        fs::write(&file, input).expect("written");
        let mut command = stentor(self.folder.path(), arguments);
        command.envs(&self.settings).stdin(fs::File::open(file).expect("it was written"));
        command.output().expect("it runs")
    }

    /// Creates an account, unless it exists.
    pub fn ensure_account(&self, jid: &str) {
        let output = self.command(&["user", "create", jid, "--password", PASSWORD]);
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success() || text.contains("already"), "{jid}: {text}");
        self.accounts.lock().expect("no panic").insert(format!("{jid:?}"));
    }

    /// Counts a room, a node or a remote domain among the entities that may stay loaded.
    pub fn allow_loaded(&self, name: &str) {
        self.accounts.lock().expect("no panic").insert(format!("{name:?}"));
    }

    /// The lines of the log up to now.
    pub fn log(&self) -> Vec<String> {
        self.instance.log()
    }

    /// Number of sessions that the server reports.
    pub fn sessions(&self) -> u64 {
        self.run_json(&["status"])["sessions"].as_u64().expect("a count")
    }

    /// Number of accounts that exist or have existed, as far as this server's tests have seen them.
    pub fn accounts(&self) -> usize {
        let users = self.run_json(&["user", "list"]);
        let jids = users.as_array().expect("a list").iter().map(|user| user["jid"].to_string());
        let mut accounts = self.accounts.lock().expect("no panic");
        accounts.extend(jids);
        accounts.len()
    }

    /// Runs a command, and returns its output as JSON.
    pub fn run_json(&self, arguments: &[&str]) -> serde_json::Value {
        let output = self.command(&[arguments, &["--json"]].concat());
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    /// True if the process has not ended.
    pub fn is_running(&mut self) -> bool {
        matches!(self.instance.process.child().try_wait(), Ok(None))
    }

    /// Resident memory in bytes, without the pages of the program's file. These grow with the code that has run, by
    /// several megabytes, and the system drops them when it likes.
    pub fn resident_bytes(&self) -> u64 {
        self.memory("RssAnon:")
    }

    /// The largest growth of resident memory while `run` runs, in bytes.
    pub fn peak_growth(&self, run: impl FnOnce()) -> u64 {
        let before = self.memory("VmRSS:");
        // proc(5): writing 5 resets the maximum.
        fs::write(format!("/proc/{}/clear_refs", self.instance.process.id()), "5").expect("it is ours");
        run();
        self.memory("VmHWM:").saturating_sub(before)
    }

    fn memory(&self, name: &str) -> u64 {
        let status =
            fs::read_to_string(format!("/proc/{}/status", self.instance.process.id())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix(name)).expect("it is there");
        line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1_024
    }

    /// Processor time that the process has used, in ticks of 10 ms.
    pub fn cpu_ticks(&self) -> u64 {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.instance.process.id())).expect("it runs");
        // proc(5): the name is in brackets and may contain spaces. utime and stime are the 12th and 13th fields after
        // it.
        let (_, fields) = stat.rsplit_once(')').expect("a name");
        fields.split_whitespace().skip(11).take(2).map(|ticks| ticks.parse::<u64>().expect("a number")).sum()
    }

    /// Open file descriptors.
    pub fn descriptors(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.instance.process.id())).expect("it runs").count()
    }

    /// The number of its threads.
    pub fn threads(&self) -> usize {
        fs::read_dir(format!("/proc/{}/task", self.instance.process.id())).expect("it runs").count()
    }
}

impl Drop for CheckedServer {
    /// Runs the checks that apply to every server. They run when the server is dropped, after its clients, so no test
    /// can omit them.
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        if let Some(baseline) = self.baseline {
            assert!(self.is_running(), "the server did not outlive its row: {:#?}", self.log());
            baseline.assert_restored(self);
        }
        let log = self.log();
        assert!(!log.iter().any(|line| line.contains("panicked")), "{log:#?}");
        // S046: no secret in the log.
        assert!(!log.iter().any(|line| line.contains(PASSWORD)), "{log:#?}");
    }
}

/// The number of connections or stanzas in a test: `gate` by default, and `full` with `STENTOR_FULL=1`.
pub fn scaled_count(gate: usize, full: usize) -> usize {
    if std::env::var_os("STENTOR_FULL").is_some() { full } else { gate }
}

/// Waits until the condition holds.
pub fn wait_for(what: &str, condition: impl Fn() -> bool) {
    assert!(poll_until(TIMEOUT, || condition().then_some(())).is_some(), "waited in vain: {what}");
}

fn stentor(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = in_folder(&built_program("stentor").expect("it compiles"), folder);
    command.args(arguments);
    command
}

/// The configuration of every server in these tests.
pub const CONFIGURATION: &str = include_str!("stentor.toml");

/// A local address for one test. The server counts connections and failures by address, so tests must not share one.
pub fn address(test_name: &str) -> IpAddr {
    let mut text = String::from("127.");
    let hash =
        test_name.bytes().fold(7_u32, |hash, byte| hash.wrapping_mul(31).wrapping_add(u32::from(byte)));
    let [a, b, c, _] = hash.to_le_bytes();
    let _ = write!(text, "{}.{}.{}", a.max(1), b, c.clamp(1, 254));
    text.parse().expect("an address")
}
