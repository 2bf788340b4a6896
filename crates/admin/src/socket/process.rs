//! The process at the other end of the control socket. The operating system identifies it, because the server itself
//! cannot respond while it waits for its store.

use std::os::unix::net::UnixStream;
use std::time::Duration;

/// A server's process, as a Linux pidfd, which cannot refer to a later process.
#[cfg(target_os = "linux")]
#[derive(Debug)]
pub(crate) struct ServerProcess(std::os::fd::OwnedFd);

#[cfg(target_os = "linux")]
impl ServerProcess {
    pub(super) fn from_peer(stream: UnixStream) -> Option<Self> {
        use rustix::process::{PidfdFlags, pidfd_open};
        let credentials = rustix::net::sockopt::socket_peercred(stream).ok()?;
        pidfd_open(credentials.pid, PidfdFlags::empty()).ok().map(Self)
    }

    /// Waits until the process has ended. Returns false if that takes too long.
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        use rustix::event::{PollFd, PollFlags, Timespec, poll};
        let mut waited = [PollFd::new(&self.0, PollFlags::IN)];
        poll(&mut waited, Timespec::try_from(timeout).ok().as_ref()).is_ok_and(|count| count > 0)
    }
}

/// A server's process, identified by its PID.
#[cfg(not(target_os = "linux"))]
#[derive(Debug)]
pub(crate) struct ServerProcess(rustix::process::Pid);

#[cfg(not(target_os = "linux"))]
impl ServerProcess {
    pub(super) fn from_peer(stream: UnixStream) -> Option<Self> {
        // tokio knows the system call for each platform.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().ok()?;
        let _entered = runtime.enter();
        stream.set_nonblocking(true).ok()?;
        let number = tokio::net::UnixStream::from_std(stream).ok()?.peer_cred().ok()?.pid()?;
        rustix::process::Pid::from_raw(number).map(Self)
    }

    /// Waits until the process has ended. Returns false if that takes too long.
    #[expect(clippy::disallowed_methods, reason = "a command blocks")]
    pub(crate) fn wait(&self, timeout: Duration) -> bool {
        const PAUSE: Duration = Duration::from_millis(20);
        (0..timeout.as_millis() / PAUSE.as_millis()).any(|_| {
            std::thread::sleep(PAUSE);
            rustix::process::test_kill_process(self.0).is_err()
        })
    }
}
