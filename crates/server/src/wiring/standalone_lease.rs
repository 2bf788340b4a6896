//! Keeps a former cluster member from taking the database of a single server.

use std::thread;

use stentor_store::limits::STANDALONE_LEASE_INTERVAL;
use stentor_store::{StandaloneLease, remove_stopped_standalone};

use super::error::ServeError;

/// Creates this single server's lease, and renews it on a thread until the process ends.
pub(super) fn hold(mut lease: Box<dyn StandaloneLease>) -> Result<(), ServeError> {
    lease.create_lease().map_err(ServeError::Lane)?;
    let renew = move || {
        loop {
            match lease.renew_lease() {
                Ok(None) => {}
                Ok(Some(name)) => tracing::warn!(
                    name,
                    "refused a cluster member that started on this server's database; disable the service on \
                     that machine"
                ),
                // A database that fails has log lines of its own.
                Err(error) => tracing::debug!(%error, "could not renew this server's lease; retrying"),
            }
            wait();
        }
    };
    let spawned = thread::Builder::new().name("stentor-lease".to_owned()).spawn(renew);
    spawned.map(drop).map_err(|error| ServeError::TaskFailed(error.to_string()))
}

/// Fails if a single server runs on the database that `member` is about to join.
pub(super) fn refuse_if_held(lease: &mut dyn StandaloneLease, member: &str) -> Result<(), ServeError> {
    let wait = || {
        tracing::info!("a single server has used the database last; checking whether it still runs");
        wait();
    };
    if remove_stopped_standalone(lease, member, wait).map_err(ServeError::Lane)? {
        return Ok(());
    }
    Err(ServeError::SingleServerRuns(member.to_owned()))
}

#[expect(clippy::disallowed_methods, reason = "its threads only wait for the database, and are no arbiters")]
fn wait() {
    thread::sleep(STANDALONE_LEASE_INTERVAL);
}
