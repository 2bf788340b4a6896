//! The record of an affiliation with a room.

use super::privileges::RoomAffiliation;
use super::records::collection::AFFILIATIONS;
use crate::stored;
use serde::{Deserialize, Serialize};
use stentor_engine::{QueryResult, StoreQuery};
use stentor_xmpp::BareJid;

/// The stored affiliation of somebody.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AffiliationRecord {
    /// The version of the record's format.
    pub v: u8,
    /// The affiliation.
    pub affiliation: RoomAffiliation,
    /// The reserved nickname. Nobody else may use it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nick: Option<String>,
    /// The reason that was given for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// True if the person is a member only because somebody has invited him, and has not entered yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invited: bool,
    /// In a room that hides its history: the last message that the person may not read. Otherwise zero.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub joined_after: u64,
    /// In an imported room: true if it was set after the import, and so is not a former user's. From format level 8.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_set_here: bool,
}

impl AffiliationRecord {
    /// An affiliation without a nickname or a reason.
    pub fn new(affiliation: RoomAffiliation) -> Self {
        Self {
            v: 1,
            affiliation,
            nick: None,
            reason: None,
            is_invited: false,
            joined_after: 0,
            is_set_here: false,
        }
    }
}

/// The query for a person's affiliation in a room's records. See [`is_room_member`].
pub fn affiliation_query(user: &BareJid) -> StoreQuery {
    StoreQuery::Record { collection: AFFILIATIONS, key: user.as_str().into() }
}

/// True if the results of an [`affiliation_query`] show a member, an admin or an owner.
pub fn is_room_member(results: &[QueryResult]) -> bool {
    let [QueryResult::Record(Some(record))] = results else { return false };
    stored::decode::<AffiliationRecord>(&record.value)
        .is_some_and(|record| record.affiliation > RoomAffiliation::None)
}
