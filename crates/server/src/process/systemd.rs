//! Reports the server's state to the service manager: `sd_notify(3)` of systemd, for units of `Type=notify`.
//!
//! Without `NOTIFY_SOCKET` in the environment there is no such manager, and nothing is sent.

use std::ffi::{OsStr, OsString};
use std::io;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rustix::time::{ClockId, clock_gettime};

/// The variable that names the manager's socket.
const SOCKET: &str = "NOTIFY_SOCKET";

/// A state that is reported to the manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SystemdState<'a> {
    /// The server starts. The text says what it does or waits for.
    Starting(&'a str),
    /// Clients are served.
    Ready(&'a str),
    /// The configuration is read again. [`SystemdState::Reloaded`] follows, even if it was refused.
    Reloading,
    /// The reload is over, and the current configuration stays.
    Reloaded,
    /// The server ends.
    Stopping,
}

impl SystemdState<'_> {
    fn lines(self) -> String {
        match self {
            Self::Starting(what) => format!("STATUS={what}"),
            Self::Ready(what) => format!("READY=1\nSTATUS={what}"),
            // `Type=notify-reload` uses the time to distinguish this reload from an earlier one.
            Self::Reloading => format!("RELOADING=1\nMONOTONIC_USEC={}", monotonic_microseconds()),
            Self::Reloaded => "READY=1".to_owned(),
            Self::Stopping => "STOPPING=1\nSTATUS=the server is stopping".to_owned(),
        }
    }
}

/// Reports a state to the service manager, if there is one. Errors are ignored, since the server works without it.
pub(crate) fn notify(state: SystemdState<'_>) {
    let Some(socket) = std::env::var_os(SOCKET).filter(|socket| !socket.is_empty()) else { return };
    if let Err(error) = send(&socket, &state.lines()) {
        tracing::warn!(
            %error, ?socket,
            "could not notify the service manager; check NOTIFY_SOCKET and the service's unit file"
        );
    }
}

/// A name that begins with `@` belongs to the abstract namespace, which has no files.
fn send(socket: &OsStr, lines: &str) -> io::Result<()> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        #[cfg(target_os = "linux")]
        Some(name) => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(OsString::from(socket))?,
    };
    let sender = UnixDatagram::unbound()?;
    // A manager that does not read must not hold up the server.
    sender.set_nonblocking(true)?;
    sender.send_to_addr(lines.as_bytes(), &address).map(drop)
}

fn monotonic_microseconds() -> i64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec * 1_000_000 + now.tv_nsec / 1_000
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    fn received(socket: &UnixDatagram) -> String {
        let mut bytes = [0; 256];
        let length = socket.recv(&mut bytes).expect("a datagram");
        String::from_utf8_lossy(&bytes[..length]).into_owned()
    }

    #[test]
    fn states_reach_both_kinds_of_socket() {
        let folder = tempfile::tempdir().expect("a folder");
        let file = folder.path().join("notify");
        let manager = UnixDatagram::bind(&file).expect("bound");
        send(file.as_os_str(), &SystemdState::Ready("serves example.org").lines()).expect("sent");
        assert_eq!(received(&manager), "READY=1\nSTATUS=serves example.org");

        let name = format!("stentor-{}", file.display());
        let address = SocketAddr::from_abstract_name(&name).expect("short enough");
        let manager = UnixDatagram::bind_addr(&address).expect("bound");
        send(OsStr::new(&format!("@{name}")), &SystemdState::Reloading.lines()).expect("sent");
        let notification = received(&manager);
        let time = notification.strip_prefix("RELOADING=1\nMONOTONIC_USEC=").expect("a reload with its time");
        assert!(time.parse::<u64>().expect("a number") > 0);
    }
}
