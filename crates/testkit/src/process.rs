//! Child processes that end with the test, and other helpers for processes.

use std::ffi::OsStr;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// The limits of the pause between two checks of a state that sends no event.
const POLL_PAUSE_MIN: Duration = Duration::from_millis(10);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(250);

/// Ports that Linux never assigns automatically: `net.ipv4.ip_local_port_range` begins after them. The
/// scripts for databases take theirs from 20,000 on, so none of them takes a port that a test has chosen for later.
const PORTS: Range<u16> = 15_000..20_000;
/// The distance between the first ports of two processes with consecutive process IDs.
const PORT_STRIDE: u32 = 101;

/// The setting with which tests start Stentor, so that messages cross threads also on a small machine.
pub const THREADS: [(&str, &str); 1] = [("STENTOR__RUNTIME__THREADS", "3")];

/// A command whose process the kernel kills when the thread that spawned it ends, for whatever reason.
pub fn child_command(program: impl AsRef<OsStr>) -> Command {
    // This uses setpriv from util-linux, because calling prctl between fork and exec would need unsafe code.
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL", "--"]).arg(program);
    command
}

/// A child process. It is killed when this value is dropped.
#[derive(Debug)]
pub struct ChildProcess(Child);

impl ChildProcess {
    /// Starts `command`.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        command.spawn().map(Self)
    }

    /// The child, for access to its pipes.
    pub fn child(&mut self) -> &mut Child {
        &mut self.0
    }

    /// The process ID.
    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Kills the process and waits until it has ended.
    pub fn kill(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }

    /// Waits until the process has ended. `None` if it still runs after `deadline`.
    pub fn wait(&mut self, deadline: Duration) -> Option<ExitStatus> {
        poll_until(deadline, || self.0.try_wait().ok().flatten())
    }

    /// Waits until the process accepts connections at `address`.
    pub fn wait_listening(&mut self, address: SocketAddr, deadline: Duration) -> Result<(), String> {
        let found = poll_until(deadline, || match (self.0.try_wait(), TcpStream::connect(address)) {
            (Ok(Some(status)), _) => Some(Err(format!("ended with {status} before it listened"))),
            (_, Ok(_)) => Some(Ok(())),
            _ => None,
        });
        found.unwrap_or_else(|| Err(format!("does not listen on {address} after {deadline:?}")))
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the path of one of our programs, in the target folder of the running test.
///
/// Cargo builds a program together with the tests of its package. So the tests of another package need `--workspace`,
/// as in `./scripts/test`.
pub fn built_program(program: &str) -> Result<PathBuf, String> {
    if let Some(path) = std::env::var_os(format!("CARGO_BIN_EXE_{program}")) {
        return Ok(path.into());
    }
    let path = profile_folder()?.join(program);
    if !path.is_file() {
        return Err(format!("{} is missing; run ./scripts/test, or cargo test --workspace", path.display()));
    }
    Ok(path)
}

/// Cargo's folder for the profile of the running test program, such as `target/ci`.
pub fn profile_folder() -> Result<PathBuf, String> {
    // The program is `build/PACKAGE/HASH/out/NAME` in that folder.
    let tests = std::env::current_exe().map_err(|e| e.to_string())?;
    Ok(tests.ancestors().nth(5).ok_or("the tests are not in a target folder")?.to_owned())
}

/// Runs `command` to its end and returns its output. An error contains the last lines of the output.
pub fn run(command: &mut Command) -> Result<String, String> {
    run_with_input(command.stdin(Stdio::null()), "")
}

/// Like [`run`], but writes `input` to the command's standard input, which must be piped.
pub fn run_with_input(command: &mut Command, input: &str) -> Result<String, String> {
    let name = command.get_program().to_owned();
    let fault = |e: io::Error| format!("{}: {e}", name.display());
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(fault)?;
    if let Some(mut stdin) = child.stdin.take() {
        stdin.write_all(input.as_bytes()).map_err(fault)?;
    }
    let output = child.wait_with_output().map_err(fault)?;
    let printed =
        [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).concat();
    if output.status.success() {
        return Ok(printed);
    }
    Err(format!("{} ended with {}: {}", name.display(), output.status, last_lines(&printed, 5)))
}

/// The last `count` lines of a text.
pub fn last_lines(text: &str, count: usize) -> String {
    let lines: Vec<_> = text.lines().collect();
    lines.get(lines.len().saturating_sub(count)..).unwrap_or_default().join("\n")
}

/// A free local address. Its port is outside the range from which the system assigns ports to connections. So it
/// stays free until the test uses it, even minutes later.
pub fn free_address() -> io::Result<SocketAddr> {
    static ATTEMPTS: AtomicU32 = AtomicU32::new(0);
    // Processes that run at the same time start with different ports.
    let first = std::process::id().wrapping_mul(PORT_STRIDE);
    let mut tries = (0..PORTS.len()).map(|_| {
        let number = first.wrapping_add(ATTEMPTS.fetch_add(1, Ordering::Relaxed)) % PORTS.len() as u32;
        TcpListener::bind((Ipv4Addr::LOCALHOST, PORTS.start + number as u16))?.local_addr()
    });
    tries.find(Result::is_ok).unwrap_or_else(|| Err(io::ErrorKind::AddrInUse.into()))
}

/// Calls `poll` repeatedly until it returns a value. `None` if there is none after `deadline`.
///
/// A poll may start a process, and so take the CPU from the server that the test waits for. The pause therefore grows: it
/// is a quarter of the time that has passed.
pub fn poll_until<T>(deadline: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    let (_alive, nothing) = mpsc::channel::<()>();
    loop {
        if let Some(value) = poll() {
            return Some(value);
        }
        let waited = start.elapsed();
        if waited >= deadline {
            return None;
        }
        let _ = nothing.recv_timeout((waited / 4).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX));
    }
}
