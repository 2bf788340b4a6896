//! The records that a host keeps of its removed accounts. They reserve the names, and show whose files to delete
//! and which login tokens are outdated.

use super::CreationRecord;
use super::records::CREDENTIALS;
use super::records::collection::ACCOUNT;
use crate::{HostProfile, stored};
use stentor_engine::{Collection, EntityKey, QueryResult, StoreQuery, StoreWrite, StoredRecord, WriteSet};
use stentor_xmpp::BareJid;

/// One record for the localpart of each removed account.
pub const REMOVED: Collection = Collection("removed");

/// An empty record for each of those that was not erased everywhere. From format level 7: of an earlier removal, that is
/// not known.
pub const NOT_ERASED: Collection = Collection("not-erased");

/// The query for the record that exists if an account with this localpart was removed.
pub fn removed_name_query(name: &str) -> StoreQuery {
    StoreQuery::Record { collection: REMOVED, key: name.into() }
}

/// True if the result of [`removed_name_query`] reserves the name at the time `unix`.
pub fn is_name_reserved(result: Option<&QueryResult>, host: Option<&HostProfile>, unix: u64) -> bool {
    let Some(QueryResult::Record(Some(record))) = result else { return false };
    let removed = time_in(record, "at");
    removed.zip(host).is_none_or(|(at, host)| unix.saturating_sub(at) / 86_400_000 < host.removed_name_days)
}

/// True if this record of [`REMOVED`] has come with an import, so that the account was removed at another server.
pub fn is_imported_removal(removed: &StoredRecord) -> bool {
    stored::decode::<serde_json::Value>(&removed.value).is_some_and(|record| record.get("imported").is_some())
}

/// True if a token from this second (`iat`) is older than the last removal of an account with its name. `removed` is the
/// record of [`removed_name_query`], and `created` the [`CreationRecord`] of the name's present account.
///
/// A token from the second of the removal is not older, because a backend may delete, create and sign at once.
pub fn is_issued_before_removal(
    issued_at: u64,
    removed: &StoredRecord,
    created: Option<&StoredRecord>,
) -> bool {
    // Only the host's record proves a removal, but its time is that of a notice, which may have been late. The account's
    // time is the last id of its log, which a name without an account can have too.
    let noticed = time_in(removed, "at");
    let previous =
        created.and_then(CreationRecord::decode).map(|created| created.previous.unwrap_or(created.at));
    noticed.into_iter().chain(previous).min().is_some_and(|removal| issued_at < removal / 1_000)
}

/// A time in a record, in milliseconds since 1970 UTC.
pub(super) fn time_in(record: &StoredRecord, key: &str) -> Option<u64> {
    stored::decode::<serde_json::Value>(&record.value)?.get(key)?.as_u64()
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
            (EntityKey::User(account.clone()), vec![record(ACCOUNT, CREDENTIALS), CreationRecord::query()]),
        ])
    }

    /// The time up to which the files of an address are those of a removed account, in milliseconds since 1970 UTC.
    /// `None` if no account was removed, or the store could not be read.
    pub fn removed_until(results: &[QueryResult]) -> Option<u64> {
        match results {
            [QueryResult::Record(Some(_)), QueryResult::Record(None), QueryResult::Record(None)] => {
                Some(u64::MAX)
            }
            // Somebody has the name again. The new account may have been created while the clock was ahead.
            [
                QueryResult::Record(Some(removed)),
                QueryResult::Record(Some(_)),
                QueryResult::Record(Some(created)),
            ] => {
                let created = CreationRecord::decode(created)?;
                let removed_at = time_in(removed, "at").max(created.previous);
                Some(created.at.min(removed_at.unwrap_or(u64::MAX)))
            }
            _ => None,
        }
    }
}
