//! A stall: this server acknowledges nothing to some or all of its users, because it cannot write.
//!
//! It is read from memory whenever somebody asks. So it needs no response of the store, and ends with its cause.

use stentor_jobs::health::{AlertSubject, HealthAlert};
use stentor_runtime::RuntimeHandle;

use crate::limits::WRITE_AGE_MAX;

/// The alert about the current stall, if there is one.
pub(super) fn alert(runtime_handle: &RuntimeHandle) -> Option<HealthAlert> {
    if !runtime_handle.has_lease() {
        let text = "This cluster member cannot renew its lease, so it has stopped sending. Check the database and \
                    the network.";
        return Some(AlertSubject::Database.urgent(text));
    }
    if runtime_handle.store().oldest_write_age() >= WRITE_AGE_MAX {
        return Some(AlertSubject::Database.urgent(format!(
            "Writes to the store have not finished for more than {} seconds, so messages are not acknowledged. Check \
             the log, the free space of the database's disk, and its standbys.",
            WRITE_AGE_MAX.as_secs()
        )));
    }
    if runtime_handle.store().database_silence() >= WRITE_AGE_MAX {
        return Some(AlertSubject::Database.urgent(format!(
            "The database has not responded for more than {} seconds, so nobody can log in. The log has its error.",
            WRITE_AGE_MAX.as_secs()
        )));
    }
    None
}

/// These alerts, which may be from a cache, behind the alert about the current stall.
pub(super) fn prepend_to(alerts: Vec<HealthAlert>, runtime_handle: &RuntimeHandle) -> Vec<HealthAlert> {
    alert(runtime_handle).into_iter().chain(alerts).collect()
}
