//! Single records of a room.

use serde::{Deserialize, Serialize};
use stentor_engine::Now;

/// The room's own record.
#[derive(Serialize, Deserialize)]
pub(super) struct RoomRecord {
    pub v: u8,
    /// When, milliseconds since 1970 UTC.
    pub at: u64,
    pub secret: String,
    pub is_locked: bool,
}

/// The record of the end of the log when the room last began to show addresses to everybody.
#[derive(Serialize, Deserialize)]
pub(super) struct NonAnonymousSince {
    pub v: u8,
    pub after: u64,
}

/// The subject, who set it, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RoomSubject {
    v: u8,
    pub at: u64,
    /// The stanza as it was sent to occupants.
    pub stanza: String,
}

impl RoomSubject {
    /// A subject that this stanza sets at the current time.
    pub(crate) fn new(now: Now, stanza: String) -> Self {
        Self { v: 1, at: now.unix, stanza }
    }
}
