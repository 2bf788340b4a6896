//! Runs the program `stentor` as a process.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::process::{ChildProcess, THREADS, built_program, child_command, poll_until};

/// The time limit for the next line of a log. It only stops tests that would hang.
const LINE_TIMEOUT: Duration = Duration::from_secs(120);

/// A command that runs in `folder`, without the settings of the test's own environment.
pub(crate) fn in_folder(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).stdin(Stdio::null());
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("STENTOR") {
            command.env_remove(name);
        }
    }
    command
}

/// Starts a server that appends its log to a file. It dies with the thread that calls this.
pub(crate) fn serve(
    configuration: &Path,
    log: &Path,
    settings: &[(String, String)],
) -> Result<ChildProcess, String> {
    let log = File::options().create(true).append(true).open(log).map_err(|e| e.to_string())?;
    let mut command = child_command(built_program("stentor")?);
    command.arg("--config").arg(configuration).arg("serve").envs(THREADS).envs(settings.iter().cloned());
    ChildProcess::spawn(command.stderr(log)).map_err(|e| e.to_string())
}

/// The program with these arguments, in `folder`. It opens no port, because tests run at the same time. It makes no
/// backups, whose events would come at any place in the log.
pub fn stentor(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = in_folder(&built_program("stentor").expect("it compiles"), folder);
    command.args(arguments).envs(THREADS).env("STENTOR__FEDERATION__ENABLED", "false");
    command.env("STENTOR__BACKUPS__ENABLED", "false");
    command.envs(
        ["LISTEN__C2S", "LISTEN__C2S_TLS", "WEB__LISTEN"].map(|name| (format!("STENTOR__{name}"), "[]")),
    );
    command
}

/// Runs the program with these arguments in `folder`, and waits for it to exit.
pub fn run(folder: &Path, arguments: &[&str]) -> Output {
    stentor(folder, arguments).output().expect("it runs")
}

/// A folder in which `stentor init example.org` has run.
pub fn initialised() -> tempfile::TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    assert!(run(folder.path(), &["init", "example.org"]).status.success());
    folder
}

/// A process of the program, with its log. It is killed when the test ends.
pub struct ServerProcess {
    /// The process.
    pub process: ChildProcess,
    lines: Arc<Mutex<Vec<String>>>,
    /// Collects the lines. It ends with the log.
    reader: JoinHandle<()>,
    /// The number of lines that the test has consumed.
    lines_read: usize,
}

impl ServerProcess {
    /// Runs `stentor serve` in a folder, and waits until it is ready.
    pub fn start(folder: &Path) -> Self {
        let mut server = Self::spawn(&mut stentor(folder, &["serve"]));
        server.wait_for("ready");
        server
    }

    /// Runs a command, and does not wait.
    pub fn spawn(command: &mut Command) -> Self {
        let mut process = ChildProcess::spawn(command.stderr(Stdio::piped())).expect("it runs");
        let log = BufReader::new(process.child().stderr.take().expect("it is piped"));
        let lines = Arc::new(Mutex::new(Vec::new()));
        let shared = Arc::clone(&lines);
        let reader = std::thread::spawn(move || {
            for line in log.lines().map_while(Result::ok) {
                shared.lock().expect("no panic").push(line);
            }
        });
        Self { process, lines, reader, lines_read: 0 }
    }

    /// All lines of the log up to now.
    pub fn log(&self) -> Vec<String> {
        self.lines.lock().expect("no panic").clone()
    }

    /// Reads the log up to the event with this message, and returns that event.
    pub fn wait_for(&mut self, message: &str) -> Value {
        self.events_until(message).pop().expect("it ends with this event")
    }

    /// Reads the log up to the event with this message, and returns all events up to it.
    pub fn events_until(&mut self, message: &str) -> Vec<Value> {
        let mut events = Vec::<Value>::new();
        while events.last().is_none_or(|event| !has_message(event, message)) {
            let line = self.next_line();
            let line =
                line.unwrap_or_else(|| panic!("the server ended before {message:?}: {:#?}", self.log()));
            events.push(serde_json::from_str(&line).unwrap_or_else(|_| panic!("no JSON: {:#?}", self.log())));
        }
        events
    }

    /// Checks that the log has no further lines.
    pub fn assert_log_ended(&mut self) {
        assert_eq!(self.next_line(), None);
    }

    /// `None` at the end of the log.
    fn next_line(&mut self) -> Option<String> {
        let line = poll_until(LINE_TIMEOUT, || {
            let is_over = self.reader.is_finished();
            let line = self.lines.lock().expect("no panic").get(self.lines_read).cloned();
            (is_over || line.is_some()).then_some(line)
        });
        self.lines_read += 1;
        line.unwrap_or_else(|| panic!("the log does not go on: {:#?}", self.log()))
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("it runs");
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_raw(self.process.id().cast_signed()).expect("it is not zero")
    }

    /// Waits for the orderly end of the process, and returns its exit code.
    pub fn wait_for_exit(mut self) -> Option<i32> {
        self.wait_for("stopped");
        self.process.child().wait().expect("it ends").code()
    }
}

/// True if the log event has this message, alone or followed by advice.
fn has_message(event: &Value, message: &str) -> bool {
    let rest = event["message"].as_str().and_then(|text| text.strip_prefix(message));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("; ") || rest.starts_with(". "))
}
