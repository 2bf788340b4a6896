//! `scripts/cluster`, as used by a person who tries out a cluster. Each command must do its work, and print the true
//! state.

use std::fs;
use std::io::{self, BufRead, BufReader};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use stentor_cluster_tests::clients::target_folder;
use stentor_testkit::process::{self, ChildProcess, poll_until};
use stentor_testkit::tools::{NO_INSTALL, missing, require};
use tempfile::{NamedTempFile, TempDir};

type Result<T = ()> = std::result::Result<T, String>;

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts");

/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The script with its own folder. Everything that it started ends with the test.
struct ClusterScript {
    program: PathBuf,
    port: u16,
    folder: TempDir,
}

impl ClusterScript {
    fn new() -> Result<Self> {
        let program = process::built_program("stentor")?;
        let port = free_port().ok_or("no ports are free")?;
        Ok(Self { program, port, folder: TempDir::new().map_err(|e| e.to_string())? })
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(format!("{SCRIPTS}/cluster"));
        self.set_environment(&mut command);
        command.args(arguments).env_remove("STENTOR_CLUSTER_PORT");
        command
    }

    /// Sets the folder for the script's files, and the program that it starts.
    fn set_environment(&self, command: &mut Command) {
        command.env("CARGO_TARGET_DIR", self.folder.path()).env("STENTOR_PROGRAM", &self.program);
        command.envs(process::THREADS).envs([NO_INSTALL]);
    }

    /// Lets the script use an installed tool. Its folder in cargo's target folder has a name that begins with `prefix`.
    fn link_tool(&self, prefix: &str) -> Result {
        let mut result = Err(missing(&format!("target/{prefix}*")));
        for entry in fs::read_dir(target_folder()?).map_err(|e| e.to_string())?.flatten() {
            let name = entry.file_name();
            if name.to_string_lossy().starts_with(prefix) {
                symlink(entry.path(), self.folder.path().join(name)).map_err(|e| e.to_string())?;
                result = Ok(());
            }
        }
        result
    }

    fn run(&self, arguments: &[&str]) -> Result<String> {
        process::run(&mut self.command(arguments)).map_err(|error| format!("{arguments:?}: {error}"))
    }

    /// Runs `up` and returns its output. Only this command is given the port.
    fn up(&self, count: &str) -> Result<String> {
        process::run(self.command(&["up", count]).env("STENTOR_CLUSTER_PORT", self.port.to_string()))
    }

    fn assert_rejected(&self, arguments: &[&str], expected: &str) {
        let error = self.run(arguments).expect_err("it is refused");
        assert!(error.contains(expected), "{arguments:?}: {error}");
    }

    /// Waits until `status` shows the member in this state.
    fn wait_for_state(&self, member: u8, state: &str) -> Result {
        let row = format!("member {member}  127.0.0.{member}:{}  {state}\n", self.port);
        let found = poll_until(TIMEOUT, || self.run(&["status"]).ok().filter(|status| status.contains(&row)));
        found.map(drop).ok_or_else(|| format!("status does not show {row:?}: {:?}", self.run(&["status"])))
    }

    fn home(&self) -> PathBuf {
        self.folder.path().join("cluster")
    }

    /// The folder of the database.
    fn database(&self) -> Result<PathBuf> {
        let path = fs::read_to_string(self.home().join("database")).map_err(|e| e.to_string())?;
        Ok(PathBuf::from(path.trim_end()))
    }
}

impl Drop for ClusterScript {
    fn drop(&mut self) {
        if self.home().exists() {
            // If the test has already failed, that error is the one to report.
            let _ = self.run(&["down"]);
        }
    }
}

/// A process whose output is read while it runs.
struct CapturedProcess {
    _process: ChildProcess,
    output: NamedTempFile,
}

impl CapturedProcess {
    fn spawn(command: &mut Command) -> Result<Self> {
        let mut spawn = || {
            let printed = NamedTempFile::new()?;
            let output = || printed.as_file().try_clone();
            command.stdin(Stdio::null()).stdout(output()?).stderr(output()?);
            Ok(Self { _process: ChildProcess::spawn(command)?, output: printed })
        };
        spawn().map_err(|e: io::Error| e.to_string())
    }

    fn wait_for(&self, what: &str, is_there: impl Fn(&str) -> bool) -> Result {
        let output = || fs::read_to_string(self.output.path()).unwrap_or_default();
        let found = poll_until(TIMEOUT, || is_there(&output()).then_some(()));
        found.ok_or_else(|| format!("{what} is not printed: {:?}", output()))
    }
}

/// The first of several free ports for one script. Scripts that run at the same time need separate ranges. They do
/// not overlap within this process, and rarely with those of another. They are below those of `process::free_address`.
fn free_port() -> Option<u16> {
    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
    let first = std::process::id().wrapping_mul(16);
    let next = || first.wrapping_add(ATTEMPTS.fetch_add(1, Ordering::Relaxed)) % 83;
    (0..83).filter_map(|_| u16::try_from(10_000 + 60 * next()).ok()).find(|port| is_free(*port))
}

/// True if the ports that four members would use with this one are free.
fn is_free(port: u16) -> bool {
    (1..=4).all(|member| {
        let at = |above| SocketAddr::from((Ipv4Addr::new(127, 0, 0, member), port + above));
        [0, 1, 2, 3, 58].iter().all(|above| TcpListener::bind(at(*above)).is_ok())
            && UdpSocket::bind(at(59)).is_ok()
    })
}

/// The processes whose command line contains this text.
fn processes_with(part: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        // Processes may end in the meantime. One that has ended but was not waited for has an empty command line.
        let line = fs::read(entry.path().join("cmdline")).unwrap_or_default();
        if String::from_utf8_lossy(&line).replace('\0', " ").contains(part) {
            found.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    found
}

/// Waits until the folders are deleted and their processes have ended.
fn wait_until_removed(folders: &[&Path]) -> Result {
    let left = |folder: &&&Path| folder.exists() || !processes_with(&folder.to_string_lossy()).is_empty();
    poll_until(TIMEOUT, || folders.iter().find(left).is_none().then_some(())).ok_or_else(|| {
        let processes = folders.iter().flat_map(|folder| processes_with(&folder.to_string_lossy()));
        format!("of {folders:?} not all is gone; processes: {:?}", processes.collect::<Vec<_>>())
    })
}

#[test]
#[ignore = "needs PostgreSQL"]
fn script_starts_changes_and_stops_a_cluster() -> Result {
    let script = ClusterScript::new()?;
    check_invalid_commands_are_rejected(&script)?;

    let output = script.up("2")?;
    let second = format!("member 2    127.0.0.2, STARTTLS on port {}", script.port);
    for expected in ["alice@localhost    password ", "bob@localhost is served by m", &second] {
        assert!(output.contains(expected), "{expected}: {output}");
    }
    // The later commands find the port by themselves.
    script.wait_for_state(1, "running")?;
    script.wait_for_state(2, "running")?;
    script.assert_rejected(&["up"], "there is already a cluster");

    script.run(&["kill", "1"])?;
    script.wait_for_state(1, "dead")?;
    script.assert_rejected(&["kill", "1"], "member 1 is not running");
    script.run(&["start", "1"])?;
    script.wait_for_state(1, "running")?;

    let output = script.run(&["add"])?;
    assert!(output.starts_with(&format!("member 3  127.0.0.3:{}\n", script.port)), "{output}");
    assert!(output.contains("alice@localhost is served by m"), "{output}");
    let members = script.run(&["stentor", "3", "--json", "cluster", "members"])?;
    assert_eq!((members.matches("\"slots\": ").count(), members.matches("\"slots\": 0").count()), (3, 0));
    let logs = CapturedProcess::spawn(&mut script.command(&["logs", "3"]))?;
    logs.wait_for("the log so far", |printed| !printed.is_empty())?;
    script.run(&["drain", "3"])?;
    script.wait_for_state(3, "dead")?;
    let log = fs::read_to_string(script.home().join("3/log")).map_err(|e| e.to_string())?;
    logs.wait_for("the log to its end", |printed| {
        printed.trim_end().ends_with(&process::last_lines(&log, 3))
    })?;
    drop(logs);
    script.assert_rejected(&["drain", "3"], "member 3 is not running");

    script.run(&["pause", "2"])?;
    script.wait_for_state(2, "paused")?;
    script.assert_rejected(
        &["drain", "2"],
        "member 2 is paused; continue it first with scripts/cluster resume 2",
    );
    script.run(&["resume", "2"])?;
    script.wait_for_state(2, "running")?;
    assert!(script.run(&["stentor", "1", "user", "list"])?.contains("bob@localhost"));

    let becomes = |is_linked: bool| {
        let has_link_state = || {
            let members = script.run(&["stentor", "1", "cluster", "members"]).ok()?;
            let line = members.lines().find(|line| line.starts_with("m2 "))?;
            (if is_linked {
                line.contains("linked") && !line.contains("not ")
            } else {
                !line.contains("linked")
            })
            .then_some(())
        };
        poll_until(TIMEOUT, has_link_state).ok_or(format!("linked is not {is_linked}"))
    };
    script.run(&["partition", "2"])?;
    becomes(false)?;
    script.run(&["heal"])?;
    becomes(true)?;

    // Kills the process that should stop the database.
    let database = script.database()?;
    let supervisor = processes_with(&format!("postgres.sh start {}", database.display()));
    process::run(Command::new("sh").args(["-c", "kill -9 \"$@\"", "sh"]).args(supervisor))?;
    script.run(&["down"])?;
    assert!(!script.home().exists() && !database.exists());
    wait_until_removed(&[&script.home(), &database])?;
    script.assert_rejected(&["status"], "there is no cluster; start one with scripts/cluster up");
    Ok(())
}

fn check_invalid_commands_are_rejected(script: &ClusterScript) -> Result {
    script.assert_rejected(&["status", "extra"], "unknown argument: extra. See --help");
    script.assert_rejected(&["add", "3"], "unknown argument: 3. See --help");
    script.assert_rejected(&["down"], "there is no cluster");

    // Leaves the state of a script that was killed.
    fs::create_dir(script.home()).map_err(|e| e.to_string())?;
    for arguments in [&["up"][..], &["status"], &["add"]] {
        script.assert_rejected(arguments, "scripts/cluster down deletes what it left");
    }
    script.run(&["down"])?;

    let taken = TcpListener::bind((Ipv4Addr::new(127, 0, 0, 2), script.port)).map_err(|e| e.to_string())?;
    let error = script.up("2").expect_err("a port is taken");
    assert!(error.contains("member 2 did not start, because a port is in use"), "{error}");
    assert!(!error.contains("Killed") && !script.home().exists(), "{error}");
    drop(taken);
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL, Converse.js, curl"]
fn killing_the_script_stops_its_cluster() -> Result {
    let script = ClusterScript::new()?;
    script.link_tool("chat-")?;
    let mut command = process::child_command(format!("{SCRIPTS}/run"));
    script.set_environment(
        command.args(["--cluster", "3"]).env("STENTOR_CLUSTER_PORT", script.port.to_string()),
    );
    let run = CapturedProcess::spawn(&mut command)?;
    run.wait_for("how to go on", |output| output.contains("cluster kill ") && output.ends_with('\n'))?;
    hint_shows_a_takeover(&script, &fs::read_to_string(run.output.path()).map_err(|e| e.to_string())?)?;

    let home = script.home();
    let database = script.database()?;
    assert_eq!(processes_with(&format!("--config {}/", home.display())).len(), 3, "its members");
    assert!(!processes_with(&format!("-D {}/", database.display())).is_empty(), "its database");
    // The processes are killed as by `kill -9`.
    drop(run);
    wait_until_removed(&[&home, &database])
}

/// The hint names the member that serves alice, and the chat page of another member.
fn hint_shows_a_takeover(script: &ClusterScript, printed: &str) -> Result {
    let victim = printed.trim_end().rsplit(' ').next().unwrap_or_default();
    let location = script.run(&["stentor", "1", "cluster", "locate", "alice@localhost"])?;
    assert!(location.contains(&format!("is served by m{victim}")), "{location}{printed}");
    let url = printed.split(' ').find(|word| word.ends_with("/chat/")).ok_or("the hint has no chat page")?;
    assert!(!url.contains(&format!("127.0.0.{victim}:")), "{printed}");
    require("curl")?;
    let get = |url: String| {
        process::run(Command::new("curl").args(["--silent", "--fail", "--insecure", "--noproxy", "*", &url]))
    };
    assert!(get(url.to_owned())?.contains("start.js"));
    let websocket = url.replace("https:", "wss:").replace("/chat/", "/ws");
    assert!(get(format!("{url}settings.json"))?.contains(&websocket));
    Ok(())
}

#[test]
fn script_refuses_a_wrong_store_or_database_command() -> Result {
    let script = ClusterScript::new()?;
    script.assert_rejected(&["up", "--store", "other"], "--store must be postgres, patroni or mongodb");
    script.assert_rejected(&["database", "kill", "primary"], "there is no database of several nodes");
    Ok(())
}

#[test]
#[ignore = "needs Patroni, MongoDB; slow"]
fn script_runs_databases_of_three_nodes() -> Result {
    survives_its_primary("patroni", "switch")?;
    survives_its_primary("mongodb", "add-shard")
}

/// `change` is the planned change that this database has.
fn survives_its_primary(store: &str, change: &str) -> Result {
    let script = ClusterScript::new()?;
    if store == "mongodb" {
        script.link_tool("mongodb-")?;
    }
    let mut command = process::child_command(format!("{SCRIPTS}/run"));
    script.set_environment(command.args(["--cluster", "3", "--store", store]));
    let run = CapturedProcess::spawn(command.env("STENTOR_CLUSTER_PORT", script.port.to_string()))?;
    // The nodes take longer to start than one timeout allows.
    for _ in 0..5 {
        if run.wait_for("", |printed| printed.contains("Ctrl-C")).is_ok() {
            break;
        }
    }
    run.wait_for("how to see a failover", |printed| printed.contains("database kill primary"))?;
    let checked =
        script.command(&["stentor", "1", "check", "database"]).output().map_err(|e| e.to_string())?;
    assert!(checked.status.success() && checked.stderr.is_empty(), "it is safe: {checked:?}");

    let killed = script.run(&["database", "kill", "primary"])?;
    let node = killed.trim_end().rsplit(' ').next().unwrap_or_default();
    assert!(script.run(&["status"])?.contains(&format!("database  {node}  dead\n")));
    // An attempt that timed out may have added the account.
    let has_account = |name: &str| {
        let add = || script.run(&["stentor", "2", "user", "create", name, "--password", "pencil-8f3a1c"]);
        let show = || script.run(&["stentor", "3", "user", "show", name]);
        poll_until(2 * TIMEOUT, || add().or_else(|_| show()).ok()).ok_or(format!("{name}: {:?}", show()))
    };
    has_account("carol@localhost")?;
    script.run(&["database", "start", node])?;
    script.assert_rejected(&["database", "start", node], "is already running");
    script.run(&["database", change])?;
    has_account("dave@localhost")?;
    assert_eq!(script.run(&["stentor", "1", "user", "list"])?.matches("@localhost").count(), 4);

    let home = script.home();
    let database = script.database()?;
    // The script is killed as by `kill -9`.
    drop(run);
    wait_until_removed(&[&home, &database])
}

#[test]
fn down_keeps_a_database_that_does_not_stop() -> Result {
    let script = ClusterScript::new()?;
    let database = script.folder.path().join("database");
    let data = database.join("data");
    let mut server = Command::new("sh");
    server.args(["-c", "trap '' QUIT; echo deaf; read never", "sh"]).arg(&data);
    let started = ChildProcess::spawn(server.stdin(Stdio::piped()).stdout(Stdio::piped()));
    let mut server = started.map_err(|e| e.to_string())?;
    let mut line = String::new();
    let output = server.child().stdout.take().ok_or("it has an output")?;
    BufReader::new(output).read_line(&mut line).map_err(|e| e.to_string())?;

    // Leaves the state of a script that was killed, together with the process that should stop the database.
    let mut prepare = || {
        fs::create_dir_all(&data)?;
        fs::write(data.join("postmaster.pid"), format!("{}\n", server.child().id()))?;
        fs::create_dir(script.home())?;
        fs::write(script.home().join("database"), database.as_os_str().as_encoded_bytes())
    };
    prepare().map_err(|e: io::Error| e.to_string())?;
    script.assert_rejected(&["down"], "does not end");
    assert!(script.home().exists() && database.exists());

    drop(server);
    script.run(&["down"])?;
    assert!(!script.home().exists() && !database.exists());
    Ok(())
}
