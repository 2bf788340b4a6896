//! For how long only this release has used the store. An upgrade finishes by that time.
//!
//! It is a field of the record of the time for expiry, because an earlier release drops it when it writes that record,
//! and a backup leaves the record out. So a rollback and a restore begin the time anew, without their help.

use serde::{Deserialize, Serialize};
use stentor_engine::FormatLevel;

/// The time from which only one release has used the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SoleRelease {
    /// The release, by its newest format level.
    level: FormatLevel,
    /// A time for expiry. It moves with each step of that time which neither the monotonic clock nor an operator
    /// vouches for, since a wrong clock at a start looks like downtime.
    pub(super) since: u64,
}

impl SoleRelease {
    /// This release, from that time on.
    pub(super) fn since(since: u64) -> Self {
        Self { level: FormatLevel::NEWEST, since }
    }

    /// The stored time of this release. `u64::MAX` if another release has written the record, or there is none.
    pub(super) fn stored_since(stored: Option<Self>) -> u64 {
        match stored {
            Some(Self { level: FormatLevel::NEWEST, since }) => since,
            _ => u64::MAX,
        }
    }
}
