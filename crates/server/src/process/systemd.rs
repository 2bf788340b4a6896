//! Reports the server's state to the service manager: `sd_notify(3)` of systemd, for units of `Type=notify`.
//!
//! Without `NOTIFY_SOCKET` in the environment there is no such manager, and nothing is sent.

use std::io;

use sd_notify::NotifyState;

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

/// Reports a state to the service manager, if there is one. Errors are only logged, since the server works without it.
pub(crate) fn notify(state: SystemdState<'_>) {
    if let Err(error) = send(state) {
        tracing::warn!(
            %error,
            "could not notify the service manager; check NOTIFY_SOCKET and the service's unit file"
        );
    }
}

fn send(state: SystemdState<'_>) -> io::Result<()> {
    match state {
        SystemdState::Starting(what) => sd_notify::notify(&[NotifyState::Status(what)]),
        SystemdState::Ready(what) => sd_notify::notify(&[NotifyState::Ready, NotifyState::Status(what)]),
        // `Type=notify-reload` uses the time to distinguish this reload from an earlier one.
        SystemdState::Reloading => {
            sd_notify::notify(&[NotifyState::Reloading, NotifyState::monotonic_usec_now()?])
        }
        SystemdState::Reloaded => sd_notify::notify(&[NotifyState::Ready]),
        SystemdState::Stopping => {
            sd_notify::notify(&[NotifyState::Stopping, NotifyState::Status("the server is stopping")])
        }
    }
}
