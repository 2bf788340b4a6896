//! The record of an account's creation. It tells the account from earlier ones with the same name.

use super::records::collection::STATE;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{Effects, StoreQuery, StoredRecord};

/// When an account was created. Its times are in milliseconds since 1970 UTC.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct CreationRecord {
    v: u8,
    /// The time of the creation.
    pub at: u64,
    /// 1, or absent in the record of an early version.
    #[serde(default)]
    services: u8,
    /// When an earlier account with this name was removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previous: Option<u64>,
}

impl CreationRecord {
    /// The record's name in the collection `state`.
    pub const KEY: &str = "created";

    /// The record of a new account.
    pub fn new(at: u64, previous: Option<u64>) -> Self {
        Self { v: 1, at, services: 1, previous }
    }

    /// The query for the record.
    pub fn query() -> StoreQuery {
        StoreQuery::Record { collection: STATE, key: Self::KEY.into() }
    }

    /// `None` if the record is damaged.
    pub fn decode(record: &StoredRecord) -> Option<Self> {
        stored::decode(&record.value)
    }

    /// The time of the creation in the result of [`Self::query`]. Zero if it is not on record.
    pub fn time_of(record: Option<&StoredRecord>) -> u64 {
        record.and_then(Self::decode).map_or(0, |creation| creation.at)
    }

    /// Writes the record.
    pub fn put(&self, effects: &mut Effects) {
        effects.put(STATE, Self::KEY, stored::encode(self));
    }

    /// False for an account from a version in which nodes did not notify it of its rights at other hosts' services.
    pub fn knows_services(&self) -> bool {
        self.services != 0
    }
}
