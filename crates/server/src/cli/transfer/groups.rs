//! Makes the import of nodes wait for the imported groups.
//!
//! A group fills the rosters of its members in the background. An imported node ends the subscriptions that its owner's
//! roster does not allow, so that roster must be complete first.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

use stentor_admin::ControlErrorKind;
use stentor_admin::cli::{CliError, CliErrorKind, CliSession};
use stentor_admin::operations::people::group_list;

use super::server::{ProgressTicker, call};

/// The longest wait for one group. The largest group with contacts writes 249,500 roster items.
const GROUP_TIMEOUT: Duration = Duration::from_secs(30 * 60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The imported groups whose changes may not have reached their members yet: the address, and when the wait for the
/// group began. All threads share that time, so they time out together.
#[derive(Default)]
pub(super) struct PendingGroups(Mutex<Vec<(String, Option<Instant>)>>);

impl PendingGroups {
    pub(super) fn add(&self, group: &str) {
        self.0.lock().push((group.to_owned(), None));
    }

    /// Waits until the members of all groups have their contacts. One thread polls, and the others wait for it.
    pub(super) fn wait(&self, cli_session: &CliSession) -> Result<(), CliError> {
        let mut groups = self.0.lock();
        while let Some((group, started)) = groups.last_mut() {
            let started = *started.get_or_insert_with(Instant::now);
            wait_for_group(cli_session, group, started)?;
            groups.pop();
        }
        Ok(())
    }
}

#[expect(clippy::disallowed_methods, reason = "a command has nothing else to do, and is no arbiter")]
fn wait_for_group(cli_session: &CliSession, address: &str, started: Instant) -> Result<(), CliError> {
    // A group with an invalid address was not imported.
    let Ok(group) = address.parse() else { return Ok(()) };
    let show = group_list::ShowGroup { group, invited: false };
    let ticker = ProgressTicker::new(cli_session.output);
    while started.elapsed() < GROUP_TIMEOUT {
        match call(cli_session, &show) {
            Ok(details) if details.pending > 0 => {}
            // A second run may have deleted the group.
            Ok(_) | Err(CliError { kind: CliErrorKind::Refused(ControlErrorKind::NotFound), .. }) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
        ticker.tick(|| format!("waiting until the members of {address} have their contacts"));
        std::thread::sleep(POLL_INTERVAL);
    }
    let message = format!(
        "the nodes cannot be imported yet, because the group {address} is still updating its members; \
         `stentor group show {address}` shows whether it has finished"
    );
    Err(CliError::new(ControlErrorKind::TimedOut, message))
}
