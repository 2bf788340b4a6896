//! Child processes that end with the run, however it ends.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{DirBuilder, File};
use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::rc::Rc;

use rustix::process::{Pid, Signal, kill_process};

use crate::chaos::history::pause;

/// Waits until its input is closed, which also happens if this program is killed. Then it sends the signals of the last
/// line, each written as `SIGNAL:PID`, has the database's script stop its nodes, unmounts the database's disks, and
/// deletes the folder.
const CLEANUP_SCRIPT: &str = r#"
trap '' INT TERM HUP
while read -r line; do orders=$line; done
for order in $orders; do kill -s "${order%:*}" "${order#*:}"; kill -s CONT "${order#*:}"; done
[ -z "$orders" ] || sleep 1
[ -z "$2" ] || "$2" stop "$1/$3" || exit
for disk in "$1/$3"/*.disk; do [ ! -d "$disk" ] || umount -l "$disk"; done
for attempt in 1 2 3 4 5; do rm -rf "$1" && break; sleep 1; done
"#;

/// The folder of the database, within that of the run.
pub(super) const DATABASE_FOLDER: &str = "database";

/// The folder of a run, and the process that cleans up if this program cannot.
pub(super) struct CleanupGuard {
    pub(super) folder: PathBuf,
    shell: RefCell<Child>,
    pending_signals: RefCell<BTreeSet<(u32, &'static str)>>,
}

impl CleanupGuard {
    /// Creates the folder. PostgreSQL may run as another user, who must be able to pass through it. `script`
    /// is that of a database of several nodes.
    pub(super) fn new(folder: PathBuf, script: Option<&Path>) -> Result<Rc<Self>, String> {
        let failed = |error| format!("{}: {error}", folder.display());
        DirBuilder::new().mode(0o700).create(&folder).map_err(failed)?;
        let mut shell = Command::new("sh");
        shell.args(["-c", CLEANUP_SCRIPT, "guard"]).arg(&folder);
        shell.arg(script.unwrap_or(Path::new(""))).arg(DATABASE_FOLDER).process_group(0);
        let shell = shell
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(failed)?;
        std::fs::set_permissions(&folder, std::os::unix::fs::PermissionsExt::from_mode(0o711))
            .map_err(failed)?;
        Ok(Rc::new(Self { folder, shell: RefCell::new(shell), pending_signals: RefCell::default() }))
    }

    fn set_exit_signal(&self, pid: u32, signal: &'static str, is_due: bool) {
        let mut pending_signals = self.pending_signals.borrow_mut();
        if is_due {
            pending_signals.insert((pid, signal));
        } else {
            pending_signals.remove(&(pid, signal));
        }
        let line: String = pending_signals.iter().map(|(pid, signal)| format!("{signal}:{pid} ")).collect();
        if let Some(input) = &mut self.shell.borrow_mut().stdin {
            // Without the guard, each process still ends when it is dropped.
            let _ = input.write_all(format!("{line}\n").as_bytes());
        }
    }
}

impl Drop for CleanupGuard {
    fn drop(&mut self) {
        // This closes the guard's input first.
        let _ = self.shell.get_mut().wait();
    }
}

/// The signal that ends a process at once.
#[derive(Clone, Copy)]
pub(super) enum KillSignal {
    Kill,
    /// PostgreSQL then ends its children, without writing anything, and frees its shared memory.
    Quit,
}

impl KillSignal {
    fn signal(self) -> (Signal, &'static str) {
        match self {
            Self::Kill => (Signal::KILL, "KILL"),
            Self::Quit => (Signal::QUIT, "QUIT"),
        }
    }
}

/// A child process. It is ended when this value is dropped.
pub(super) struct GuardedProcess {
    child: Child,
    kill_signal: KillSignal,
    guard: Rc<CleanupGuard>,
    /// Files outside the folder of the run, which are deleted when the process has ended.
    pub(super) leftovers: Vec<String>,
}

impl GuardedProcess {
    /// Starts the command in its own process group, which Ctrl-C does not reach. Its output is appended to `log`.
    pub(super) fn spawn(
        guard: &Rc<CleanupGuard>,
        command: &mut Command,
        log: &Path,
        kill_signal: KillSignal,
    ) -> Result<Self, String> {
        let name = command.get_program().display().to_string();
        let failed = |error| format!("cannot start {name}: {error}");
        let log = File::options().create(true).append(true).open(log).map_err(failed)?;
        command.stdin(Stdio::null()).stdout(log.try_clone().map_err(failed)?).stderr(log).process_group(0);
        let child = command.spawn().map_err(failed)?;
        guard.set_exit_signal(child.id(), kill_signal.signal().1, true);
        Ok(Self { child, kill_signal, guard: guard.clone(), leftovers: Vec::new() })
    }

    pub(super) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(super) fn signal(&mut self, signal: Signal) {
        if self.status().is_none() {
            send_signal(self.id(), signal);
        }
    }

    /// The exit status of the process. `None` while it runs.
    pub(super) fn status(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().ok().flatten()?;
        self.guard.set_exit_signal(self.id(), self.kill_signal.signal().1, false);
        Some(status)
    }

    pub(super) async fn wait(&mut self) -> ExitStatus {
        loop {
            match self.status() {
                Some(status) => return status,
                None => pause(20).await,
            }
        }
    }

    /// Ends the process, without blocking the clients meanwhile.
    pub(super) async fn terminate(mut self) {
        self.signal(self.kill_signal.signal().0);
        self.wait().await;
    }
}

impl Drop for GuardedProcess {
    fn drop(&mut self) {
        self.signal(self.kill_signal.signal().0);
        self.signal(Signal::CONT);
        let _ = self.child.wait();
        for file in self.leftovers.iter() {
            drop(std::fs::remove_file(file));
        }
        self.guard.set_exit_signal(self.id(), self.kill_signal.signal().1, false);
    }
}

/// A process that is frozen until this value is dropped.
pub(super) struct FrozenProcess(u32, Rc<CleanupGuard>);

impl FrozenProcess {
    pub(super) fn new(guard: &Rc<CleanupGuard>, pid: u32) -> Self {
        guard.set_exit_signal(pid, "CONT", true);
        send_signal(pid, Signal::STOP);
        Self(pid, guard.clone())
    }
}

impl Drop for FrozenProcess {
    fn drop(&mut self) {
        send_signal(self.0, Signal::CONT);
        self.1.set_exit_signal(self.0, "CONT", false);
    }
}

pub(super) fn send_signal(process: u32, signal: Signal) {
    if let Some(pid) = process.try_into().ok().and_then(Pid::from_raw) {
        // It fails only if the process has ended.
        let _ = kill_process(pid, signal);
    }
}

/// The children of a process.
pub(super) fn children(parent: u32) -> Vec<u32> {
    let is_child = |pid: &u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        stat.rsplit_once(") ").and_then(|(_, fields)| fields.split(' ').nth(1)?.parse().ok()) == Some(parent)
    };
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).filter(is_child).collect()
}

/// Runs a command to its end, and returns its output.
pub(super) async fn run(guard: &Rc<CleanupGuard>, command: &mut Command) -> Result<String, String> {
    let number = crate::random::system_random()?;
    let log = guard.folder.join(format!("output-{number:x}"));
    let status = GuardedProcess::spawn(guard, command, &log, KillSignal::Kill)?.wait().await;
    let output = std::fs::read_to_string(&log).unwrap_or_default();
    let _ = std::fs::remove_file(&log);
    let name = command.get_program().display();
    if status.success() {
        Ok(output)
    } else {
        Err(format!("{name} ended with {status}: {}", output.trim_end()))
    }
}

/// The last lines of a log.
pub(super) fn tail(log: &Path) -> String {
    let text = std::fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let mut lines: Vec<&str> = text.lines().rev().take(5).collect();
    lines.reverse();
    lines.join("\n")
}
