//! The record by which a ban knows that an account's own archive names all who have its messages.

use super::records::collection::STATE;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::StoreQuery;

/// The time from which an account's archive has each message that the account has sent to another account of this
/// server. Without the record, the archive proves nothing. From format level 8.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ArchiveCoverage {
    v: u8,
    /// In milliseconds since 1970 UTC. Zero if the archive has never lacked a message.
    pub since: u64,
}

impl ArchiveCoverage {
    /// The record's name in the collection `state`.
    pub const KEY: &str = "coverage";

    /// The record of an archive that is complete from this time on.
    pub fn new(since: u64) -> Self {
        Self { v: 1, since }
    }

    /// The query for the record.
    pub fn query() -> StoreQuery {
        StoreQuery::Record { collection: STATE, key: Self::KEY.into() }
    }

    /// `None` if the record is damaged.
    pub fn decode(value: &[u8]) -> Option<Self> {
        stored::decode(value)
    }
}
