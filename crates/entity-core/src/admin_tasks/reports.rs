//! The reports of a host's users (XEP-0377), as the host's own entity stores them.
//!
//! A report is in two lists: that of all reports, and that of the reported address, or of both its room and its author.
//! Its id is derived from its content and its time, so a duplicate report is stored once. Ids sort the newest first.

use crate::delivery::DedupKey;
use crate::stored;
use crate::transfer::ExportStage;
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, QueryResult, StoreQuery};

/// Both lists. The first part of a key names the list.
const REPORTS: Collection = Collection("reports");
/// Ends each part of a key. No address has this character.
const KEY_SEPARATOR: char = '\u{1}';
/// The last millisecond that an id can name.
const TIME_MAX: u64 = (1 << 48) - 1;
/// Days for which a report stays, unless an operator dismisses it.
pub const RETENTION_DAYS: u64 = 90;
/// An export only counts the reports.
pub const OMITTED_REPORTS: ExportStage = ExportStage::Omitted(REPORTS, |record| {
    record.key.starts_with(&key_prefix(None)).then_some("abuse reports")
});

/// A user's report about an address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserReport {
    /// The version of the record's format.
    pub v: u8,
    /// When it was made, in milliseconds since 1970 UTC.
    pub at: u64,
    /// The account of the user.
    pub reporter: String,
    /// The address that the user has blocked. It may have a resource.
    pub reported: String,
    /// The person behind it, if it is a nickname in a room of the same host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// `spam`, `abuse`, `none`, or another reason that the client has named.
    pub reason: String,
    /// The user's comment.
    pub comment: String,
    /// The times of the reported messages, or their ids if the account does not know them.
    pub messages: Vec<String>,
    /// The number of further messages.
    pub more: u64,
}

/// The key prefix of a list: of the reports about a bare address, or of all.
fn key_prefix(about: Option<&str>) -> String {
    about.map_or_else(
        || format!("all{KEY_SEPARATOR}"),
        |about| format!("about{KEY_SEPARATOR}{about}{KEY_SEPARATOR}"),
    )
}

/// The first id of the reports that have expired.
fn first_expired_id(now: u64) -> String {
    format!("{:012x}", TIME_MAX.saturating_sub(now.saturating_sub(RETENTION_DAYS * 24 * 3_600_000)))
}

impl UserReport {
    /// Its id: 20 hexadecimal digits.
    pub fn id(&self) -> String {
        let dedup_key = DedupKey::from_parts([&*self.reporter, &*self.reported]).to_string();
        format!("{:012x}{dedup_key:.8}", TIME_MAX.saturating_sub(self.at))
    }

    fn keys(&self) -> Vec<String> {
        let abouts = self.reported.split('/').next().into_iter().chain(self.author.as_deref());
        [None].into_iter().chain(abouts.map(Some)).map(|about| key_prefix(about) + &self.id()).collect()
    }

    /// Its records, one in each list.
    pub fn records(&self) -> impl Iterator<Item = (Collection, String, Vec<u8>)> + use<> {
        let value = stored::encode(self);
        self.keys().into_iter().map(move |key| (REPORTS, key, value.clone()))
    }
}

/// The query for a host's unexpired reports after the id `after`: those about a bare address, or all.
pub fn page_query(about: Option<&str>, after: Option<&str>, limit: u32, now: u64) -> StoreQuery {
    let prefix = key_prefix(about);
    let after = Some(format!("{prefix}{}", after.unwrap_or_default()).into());
    let before = Some(format!("{prefix}{}", first_expired_id(now)).into());
    StoreQuery::RecordsBetween { collection: REPORTS, after, before, is_backward: false, limit }
}

/// The query for up to `limit` expired reports.
pub fn expired_query(limit: u32, now: u64) -> StoreQuery {
    let prefix = key_prefix(None);
    let after = format!("{prefix}{}", first_expired_id(now));
    let before = format!("{prefix}g");
    let after = Some(after.into());
    let before = Some(before.into());
    StoreQuery::RecordsBetween { collection: REPORTS, after, before, is_backward: true, limit }
}

/// The query for the reports with these ids.
pub fn query_by_ids(ids: &[String]) -> StoreQuery {
    StoreQuery::RecordsByKey {
        collection: REPORTS,
        keys: ids.iter().map(|id| (key_prefix(None) + id).into()).collect(),
    }
}

/// The reports in a query result, and the id of its last record. Damaged records are left out.
pub fn parse_reports(query_result: &[QueryResult]) -> (Vec<UserReport>, Option<String>) {
    let [QueryResult::Records(records)] = query_result else { return (Vec::new(), None) };
    let last = records.last().and_then(|record| record.key.rsplit(KEY_SEPARATOR).next()).map(str::to_owned);
    (records.iter().filter_map(|record| stored::decode_checked(&record.value).ok()).collect(), last)
}
