//! The records that a host keeps of its removed accounts. They reserve the names, and show whose files to delete.

use super::records::CREDENTIALS;
use super::records::collection::{ACCOUNT, STATE};
use crate::{HostProfile, stored};
use stentor_engine::{Collection, EntityKey, QueryResult, StoreQuery, StoreWrite, WriteSet};
use stentor_xmpp::BareJid;

/// One record for the localpart of each removed account.
pub const REMOVED: Collection = Collection("removed");

/// The query for the record that exists if an account with this localpart was removed.
pub fn removed_name_query(name: &str) -> StoreQuery {
    StoreQuery::Record { collection: REMOVED, key: name.into() }
}

/// True if the result of [`removed_name_query`] reserves the name at the time `unix`.
pub fn is_name_reserved(result: Option<&QueryResult>, host: Option<&HostProfile>, unix: u64) -> bool {
    let Some(QueryResult::Record(Some(record))) = result else { return false };
    let removed =
        stored::decode::<serde_json::Value>(&record.value).and_then(|value| value.get("at")?.as_u64());
    removed.zip(host).is_none_or(|(at, host)| unix.saturating_sub(at) / 86_400_000 < host.removed_name_days)
}

/// Finds the files to remove together with their account. The proof of a removal is the record that the host keeps of
/// each removed name, so the files are found even if the process dies. A missing account proves nothing: the store may
/// be empty before a restore.
#[derive(Debug)]
pub struct UploadCleanup;

impl UploadCleanup {
    /// The accounts whose removal a write set records.
    pub fn removed_by(set: &WriteSet) -> impl Iterator<Item = BareJid> {
        set.writes.iter().filter_map(|write| match (write, &set.owner) {
            (StoreWrite::Put { collection, key, .. }, EntityKey::User(host)) if *collection == REMOVED => {
                BareJid::parse(&format!("{key}@{host}")).ok()
            }
            _ => None,
        })
    }

    /// The queries whose results [`Self::removed_until`] reads, by owner. `None` if the address is a domain.
    pub fn removal_queries(account: &BareJid) -> Option<[(EntityKey, Vec<StoreQuery>); 2]> {
        let record = |collection, key: &str| StoreQuery::Record { collection, key: key.into() };
        Some([
            (EntityKey::User(account.to_domain()), vec![record(REMOVED, account.local()?)]),
            (EntityKey::User(account.clone()), vec![record(ACCOUNT, CREDENTIALS), record(STATE, "created")]),
        ])
    }

    /// The time up to which the files of an address are those of a removed account, in milliseconds since 1970 UTC.
    /// `None` if no account was removed, or the store could not be read.
    pub fn removed_until(results: &[QueryResult]) -> Option<u64> {
        match results {
            [QueryResult::Record(Some(_)), QueryResult::Record(None), QueryResult::Record(None)] => {
                Some(u64::MAX)
            }
            // Somebody has the name again.
            [
                QueryResult::Record(Some(_)),
                QueryResult::Record(Some(_)),
                QueryResult::Record(Some(created)),
            ] => stored::decode::<serde_json::Value>(&created.value)?.get("at")?.as_u64(),
            _ => None,
        }
    }
}
