//! Single records of a room.

use serde::{Deserialize, Serialize};
use stentor_engine::Now;

/// The room's own record.
#[derive(Serialize, Deserialize)]
pub(super) struct RoomRecord {
    pub v: u8,
    /// When the room was created, in milliseconds since 1970 UTC.
    pub at: u64,
    pub secret: String,
    pub is_locked: bool,
    /// From format level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_user_created: bool,
    /// The occupant id of that user, which needs no erasure as an address would. From format level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creator: Option<Box<str>>,
}

/// The last log id at the time when the room last became non-anonymous.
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
