//! Keeps all connections of a store on the newest primary.
//!
//! A primary that hung through a failover, or is started again after it, is still a primary. Its commits wait for a
//! standby that has left it, but it serves reads with old data. Each promotion starts a higher *timeline* (PostgreSQL,
//! "Continuous Archiving"). So a store that has seen one timeline uses no connection to a lower one, and it asks all
//! hosts for theirs at its start and after each failure. `old_primaries.rs` also asks them in between.

use parking_lot::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio_postgres::{Client, Error, SimpleQueryMessage};

/// How long a lower timeline is refused if no other host responds. After that it counts as a restored backup, which the
/// lanes notice by their numbers. This is longer than Patroni needs to stop an old primary, and shorter than
/// [`PostgresConfig::retry_timeout`](super::PostgresConfig::retry_timeout).
const OLD_TIMELINE_TIMEOUT: Duration = Duration::from_secs(60);

/// The name of a WAL file begins with the timeline. Ordinary users may call both functions.
const TIMELINE: &str = "SELECT left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)";

/// The timeline of a primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WalTimeline(u32);

impl WalTimeline {
    /// Queries the database's timeline. `None` if it has no timelines, or does not show them.
    pub(super) async fn query(client: &Client) -> Result<Option<Self>, Error> {
        let response = match client.simple_query(TIMELINE).await {
            Err(error) if error.as_db_error().is_some() => return Ok(None),
            response => response?,
        };
        Ok(response.iter().find_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            u32::from_str_radix(row.try_get(0).ok()??, 16).ok().map(Self)
        }))
    }
}

/// The newest primary that any connection of the store has reached.
#[derive(Default)]
pub(super) struct PrimaryTracker(Mutex<PrimaryState>);

#[derive(Default)]
struct PrimaryState {
    timeline: WalTimeline,
    /// The position of its host in the URL. `None` at the start, and after a failure.
    host: Option<usize>,
    /// The first refusal since the last accepted connection.
    refused: Option<Instant>,
}

impl PrimaryTracker {
    fn known(&self) -> MutexGuard<'_, PrimaryState> {
        self.0.lock()
    }

    /// The position in the URL of the host in use. `None` if all hosts must be asked.
    pub(super) fn host(&self) -> Option<usize> {
        self.known().host
    }

    /// Records that a connection has failed, which may be the beginning of a failover.
    pub(super) fn forget_host(&self) {
        self.known().host = None;
    }

    /// Records a new connection to the host at this position. Returns false if it must not be used.
    pub(super) fn admit(&self, host: usize, timeline: Option<WalTimeline>, now: Instant) -> bool {
        let mut primary_state = self.known();
        let timeline = timeline.unwrap_or(primary_state.timeline);
        if timeline < primary_state.timeline
            && now.duration_since(*primary_state.refused.get_or_insert(now)) < OLD_TIMELINE_TIMEOUT
        {
            return false;
        }
        *primary_state = PrimaryState { timeline, host: Some(host), refused: None };
        true
    }

    /// Records a primary that no connection uses. If it is the newest, the connections move to it.
    pub(super) fn on_primary_seen(&self, host: usize, timeline: WalTimeline) {
        let mut primary_state = self.known();
        if timeline > primary_state.timeline {
            *primary_state = PrimaryState { timeline, host: Some(host), refused: None };
        }
    }

    /// True if another primary has replaced that of an open connection.
    pub(super) fn has_replaced(&self, timeline: Option<WalTimeline>) -> bool {
        timeline.is_some_and(|timeline| timeline < self.known().timeline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_timeline_is_refused_until_only_it_remains() {
        let start = Instant::now();
        let primary = PrimaryTracker::default();
        for (second, host, timeline, is_admitted, host_in_use) in [
            (0, 0, Some(1), true, 0),
            (1, 2, Some(2), true, 2),
            (2, 0, Some(1), false, 2),
            (3, 2, None, true, 2),
            (100, 0, Some(1), false, 2),
            (159, 0, Some(1), false, 2),
            (160, 0, Some(1), true, 0),
        ] {
            let found = primary.admit(host, timeline.map(WalTimeline), start + Duration::from_secs(second));
            assert_eq!((found, primary.host()), (is_admitted, Some(host_in_use)), "{second}");
        }
        assert!(!primary.has_replaced(Some(WalTimeline(1))));
    }
}
