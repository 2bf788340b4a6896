//! The record of a name that imported data mentions, although the import has brought no account for it.
//!
//! Rooms, nodes and rosters know people only by their addresses. A removed account tells them to forget it, but one that
//! was deleted on the old server never has. It may also just be missing: a later run or a login provider can bring it.
//! So its rights stay where they are, and the name remembers these places until it gets an account.

use super::records::collection::STATE;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, StoreQuery, StoredRecord};
use stentor_transfer::DormantSubscription;

/// The state of a former user's name. From format level 8.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum FormerUserRecord {
    /// The name has no account.
    Dormant(DormantRights),
    /// The account belongs to somebody else, so nothing imported is its own.
    Taken,
}

/// The places at which imported data names a former user. Each is the address of an entity.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DormantRights {
    /// The accounts, rooms and nodes at which the name has an affiliation or a subscription.
    pub grantors: BTreeSet<String>,
    /// The subscriptions to rooms. A room keeps none without an account, so they wait here.
    pub subscriptions: BTreeMap<String, DormantSubscription>,
    /// The rooms and nodes that have the person's messages or items.
    pub written_in: BTreeSet<String>,
}

impl DormantRights {
    /// Adds the places that another run or another batch has found.
    pub fn merge(&mut self, other: Self) {
        self.grantors.extend(other.grantors);
        self.subscriptions.extend(other.subscriptions);
        self.written_in.extend(other.written_in);
    }
}

impl FormerUserRecord {
    /// The record's name in the collection `state`.
    pub const KEY: &str = "former-user";

    /// The query for the record.
    pub fn query() -> StoreQuery {
        StoreQuery::Record { collection: STATE, key: Self::KEY.into() }
    }

    /// Decodes the result of [`Self::query`].
    pub fn decode(record: Option<&StoredRecord>) -> Option<Self> {
        stored::decode(&record?.value)
    }

    /// Writes the record.
    pub fn put(&self, effects: &mut Effects) {
        effects.put(STATE, Self::KEY, stored::encode(self));
    }
}
