//! Reads from the store the groups of which an account knows.

use crate::protocol::groups::GroupMembership;
use crate::stored;
use serde::Deserialize;
use std::collections::BTreeMap;
use stentor_engine::QueryResult;

/// The account's groups by id, in the result of [`restriction_query`](crate::groups::restriction_query).
pub fn known_groups(query_result: &[QueryResult]) -> BTreeMap<String, GroupMembership> {
    #[derive(Deserialize)]
    struct StoredGroupMemberships {
        groups: BTreeMap<String, GroupMembership>,
    }
    let [QueryResult::Record(Some(record))] = query_result else { return BTreeMap::new() };
    stored::decode::<StoredGroupMemberships>(&record.value)
        .map(|memberships| memberships.groups)
        .unwrap_or_default()
}
