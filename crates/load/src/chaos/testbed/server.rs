//! One process of Stentor: a member, or the second server.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::timeout;

use super::disk::DiskImage;
use super::process::{self, CleanupGuard, FrozenProcess, GuardedProcess, KillSignal};
use super::{PROCESS_TIMEOUT, write};
use crate::chaos::history::{Millis, pause};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StopMethod {
    Kill,
    /// SIGTERM, at which a member moves its accounts to the others.
    Drain,
}

/// The program under test.
pub(super) struct ServerBinary {
    pub(super) path: PathBuf,
    pub(super) guard: Rc<CleanupGuard>,
    /// libfaketime, if the run shifts clocks.
    pub(super) faketime: Option<PathBuf>,
}

impl ServerBinary {
    /// A command of the program at this path. The user's variables must not change its settings.
    fn command(&self, path: &Path) -> Command {
        let mut command = Command::new(path);
        for (name, _) in std::env::vars_os() {
            if name.to_str().is_some_and(|name| name.starts_with("STENTOR__") || name == "STENTOR_CONFIG") {
                command.env_remove(name);
            }
        }
        command.env_remove("NOTIFY_SOCKET").current_dir(&self.guard.folder);
        command
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String, String> {
        process::run(&self.guard, self.command(&self.path).args(arguments)).await
    }
}

pub(crate) struct TestbedServer {
    /// Also the name of its files.
    pub(crate) name: String,
    program: Rc<ServerBinary>,
    /// The executable for its next start.
    path: RefCell<PathBuf>,
    /// The address at which it serves `/ready` and `/metrics`.
    http: SocketAddr,
    /// The disk with its data, if the run cuts the power.
    disk: Option<DiskImage>,
    process: RefCell<Option<GuardedProcess>>,
    fault_lock: Mutex<()>,
}

impl TestbedServer {
    pub(super) fn new(
        name: String,
        server_binary: Rc<ServerBinary>,
        http: SocketAddr,
        disk: Option<DiskImage>,
    ) -> Self {
        let path = RefCell::new(server_binary.path.clone());
        Self {
            name,
            program: server_binary,
            path,
            http,
            disk,
            process: RefCell::default(),
            fault_lock: Mutex::default(),
        }
    }

    pub(super) fn file(&self, extension: &str) -> PathBuf {
        self.program.guard.folder.join(format!("{}.{extension}", self.name))
    }

    /// Takes the lock that serializes the faults of this server.
    pub(crate) async fn fault_lock(&self) -> MutexGuard<'_, ()> {
        self.fault_lock.lock().await
    }

    /// Sets the program for its next starts, and for its commands.
    pub(crate) fn use_program(&self, path: &Path) {
        self.path.replace(path.to_owned());
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = self.program.command(&self.path.borrow());
        command.arg("--config").arg(self.file("toml")).args(arguments);
        command
    }

    /// Runs a command with its settings, and returns the output.
    pub(crate) async fn run_command(&self, arguments: &[&str]) -> Result<String, String> {
        process::run(&self.program.guard, &mut self.command(arguments)).await
    }

    pub(crate) fn start(&self) -> Result<(), String> {
        let mut command = self.command(&["serve"]);
        if let Some(disk) = &self.disk {
            let serve = std::mem::replace(&mut command, self.program.command(Path::new("unshare")));
            command.args(disk.mount_arguments()).arg(serve.get_program()).args(serve.get_args());
        }
        if let Some(library) = &self.program.faketime {
            let clock = self.file("clock");
            if !clock.exists() {
                set_clock(&clock, 0)?;
            }
            command.env("LD_PRELOAD", library).env("FAKETIME_TIMESTAMP_FILE", clock);
            command.env("FAKETIME_CACHE_DURATION", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        let mut process =
            GuardedProcess::spawn(&self.program.guard, &mut command, &self.file("log"), KillSignal::Kill)?;
        if self.program.faketime.is_some() {
            process.leftovers = ["faketime_shm", "sem.faketime_sem"]
                .map(|name| format!("/dev/shm/{name}_{}", process.id()))
                .into();
        }
        write(&self.file("pid"), &process.id().to_string())?;
        self.process.replace(Some(process));
        Ok(())
    }

    /// Starts the server again if it has ended by itself, as systemd would. Returns how it ended.
    pub(super) fn restart_if_exited(&self) -> Result<Option<String>, String> {
        let Some(ended) = self.exit_reason() else { return Ok(None) };
        self.start()?;
        Ok(Some(ended))
    }

    fn exit_reason(&self) -> Option<String> {
        let status = self.process.borrow_mut().as_mut()?.status()?;
        Some(format!(
            "{} exited unexpectedly with {status}:\n{}",
            self.name,
            process::tail(&self.file("log"))
        ))
    }

    /// Requests a path of its monitoring port. Returns the body, if the response has the status 200.
    pub(crate) async fn get(&self, path: &str) -> Option<String> {
        let mut socket = TcpStream::connect(self.http).await.ok()?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n");
        socket.write_all(request.as_bytes()).await.ok()?;
        let mut response = String::new();
        socket.read_to_string(&mut response).await.ok()?;
        let (_, body) = response.strip_prefix("HTTP/1.1 200")?.split_once("\r\n\r\n")?;
        Some(body.to_owned())
    }

    /// Waits until clients can log in.
    pub(crate) async fn wait_ready(&self) -> Result<(), String> {
        let began = Instant::now();
        while !matches!(timeout(Duration::from_secs(5), self.get("/ready")).await, Ok(Some(_))) {
            if began.elapsed() > PROCESS_TIMEOUT {
                return Err(format!(
                    "{} did not become ready:\n{}",
                    self.name,
                    process::tail(&self.file("log"))
                ));
            }
            pause(100).await;
        }
        Ok(())
    }

    /// Waits until clients can log in after the first start. It fails as soon as the process exits.
    pub(super) async fn wait_first_ready(&self) -> Result<(), String> {
        let ended = async {
            loop {
                match self.exit_reason() {
                    Some(ended) => return Err(ended),
                    None => pause(100).await,
                }
            }
        };
        tokio::select! { result = self.wait_ready() => result, result = ended => result }
    }

    pub(crate) async fn stop(&self, stop: StopMethod) {
        let Some(mut process) = self.process.take() else { return };
        if stop == StopMethod::Drain {
            process.signal(Signal::TERM);
            // systemd also kills a process that does not stop.
            let _ = timeout(PROCESS_TIMEOUT, process.wait()).await;
        }
        process.terminate().await;
    }

    /// Kills the server, discards all data that it has not synced, and starts it again after `duration`.
    pub(crate) async fn cut_power(&self, duration: Millis) -> Result<(), String> {
        let _lock = self.fault_lock().await;
        let disk = self.disk.as_ref().ok_or("the server has no disk of its own")?;
        let mut process = self.process.take().ok_or("the server is not running")?;
        process.signal(Signal::STOP);
        disk.cut_power(process.terminate()).await?;
        pause(duration).await;
        self.start()?;
        self.wait_ready().await
    }

    /// Starts the server, and drains it when it has been ready for this time.
    pub(crate) async fn run_for(&self, duration: Millis) -> Result<(), String> {
        let _lock = self.fault_lock().await;
        self.start()?;
        self.wait_ready().await?;
        pause(duration).await;
        self.stop(StopMethod::Drain).await;
        Ok(())
    }

    pub(crate) async fn freeze(&self, duration: Millis) -> Result<(), String> {
        let _lock = self.fault_lock().await;
        let frozen = self
            .process
            .borrow()
            .as_ref()
            .map(|process| FrozenProcess::new(&self.program.guard, process.id()));
        pause(duration).await;
        drop(frozen);
        Ok(())
    }

    /// Shifts the server's wall clock by `seconds`, for `duration`.
    pub(crate) async fn shift_clock(&self, seconds: i64, duration: Millis) -> Result<(), String> {
        set_clock(&self.file("clock"), seconds)?;
        pause(duration).await;
        set_clock(&self.file("clock"), 0)
    }
}

/// Replaces the file in one step, because the server may read it at any time.
fn set_clock(file: &Path, seconds: i64) -> Result<(), String> {
    let next = file.with_extension("next");
    write(&next, &format!("{seconds:+}\n"))?;
    std::fs::rename(next, file).map_err(|error| format!("{}: {error}", file.display()))
}

/// The library that makes a process see another time of day.
pub(super) fn find_faketime() -> Option<PathBuf> {
    let by_architecture =
        std::fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
    let folders = by_architecture.chain(["/usr/lib", "/usr/lib64", "/usr/local/lib"].map(PathBuf::from));
    folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1")).find(|library| library.exists())
}
