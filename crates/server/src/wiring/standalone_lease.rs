//! Keeps a former cluster member from taking the database of a single server.
//!
//! The lease shows that a single server runs. But after a power cut, the former member can start first. So a member also
//! marks its data folder. The single server that becomes the first member of a new cluster has no such mark.

use std::path::Path;
use std::{fs, io, thread};

use stentor_store::limits::STANDALONE_LEASE_INTERVAL;
use stentor_store::{StandaloneLease, StandaloneLeaseState, remove_stopped_standalone};

use super::error::ServeError;

/// The file that marks the data folder of a server whose last start was as a cluster member.
const MEMBER_MARK: &str = "cluster-member";

/// Creates this single server's lease. Unless it is permanent, a thread renews it until the process ends.
pub(super) fn hold(
    mut lease: Box<dyn StandaloneLease>,
    data: &Path,
    is_permanent: bool,
) -> Result<(), ServeError> {
    let mark = data.join(MEMBER_MARK);
    if let Err(source) = fs::remove_file(&mark)
        && source.kind() != io::ErrorKind::NotFound
    {
        return Err(ServeError::Data { path: mark, source });
    }
    if is_permanent {
        return lease.create_permanent_lease().map_err(ServeError::Lane);
    }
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

/// Fails if a single server runs on the database that `member` is about to join, or has run there since `member` did.
pub(super) fn refuse_if_held(
    lease: &mut dyn StandaloneLease,
    member: &str,
    data: &Path,
) -> Result<(), ServeError> {
    let mark = data.join(MEMBER_MARK);
    let state = lease.read_lease().map_err(ServeError::Lane)?;
    if state == StandaloneLeaseState::Permanent {
        return Err(ServeError::PermanentLease(member.to_owned()));
    }
    if mark.exists() && state != StandaloneLeaseState::Absent {
        lease.record_refusal(member).map_err(ServeError::Lane)?;
        return Err(ServeError::FormerMember { name: member.to_owned(), mark });
    }
    let wait = || {
        tracing::info!("a single server has used the database last; checking whether it still runs");
        wait();
    };
    if !remove_stopped_standalone(lease, member, wait).map_err(ServeError::Lane)? {
        return Err(ServeError::SingleServerRuns(member.to_owned()));
    }
    // An empty file needs no space on the disk, but a member must start even if it cannot be created.
    if let Err(error) = fs::write(&mark, "") {
        tracing::warn!(%error, path = %mark.display(), "could not mark the data folder; check its disk");
    }
    Ok(())
}

#[expect(clippy::disallowed_methods, reason = "its threads only wait for the database, and are no arbiters")]
fn wait() {
    thread::sleep(STANDALONE_LEASE_INTERVAL);
}
