//! The reports of a host's users (XEP-0377), as the host's own entity stores them.
//!
//! A report is in two lists: that of all reports, and that of the reported address, or of both its room and its author.
//! Its id is derived from its content and its time, so a duplicate report is stored once. Ids sort the newest first.
//! The copies of its messages are in a record of their own, so that no list reads them.

use super::{parse_timestamp, truncate_text};
use crate::archive::{ArchiveIdCipher, aliases};
use crate::delivery::DedupKey;
use crate::transfer::{ExportStage, stanza_text};
use crate::{ArchivedMessage, stored};
use serde::{Deserialize, Serialize};
use stentor_engine::{Collection, LogId, LogRow, QueryResult, StoreQuery};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, Stanza, ns};

/// Both lists. The first part of a key names the list.
const REPORTS: Collection = Collection("reports");
/// Ends each part of a key. No address has this character.
const KEY_SEPARATOR: char = '\u{1}';
/// The last millisecond that an id can name.
const TIME_MAX: u64 = (1 << 48) - 1;
/// Days for which a report stays, unless an operator dismisses it.
pub const RETENTION_DAYS: u64 = 90;
/// The last messages of the reported person that belong to a report that names none.
pub const LATEST_MESSAGES_MAX: usize = 5;
/// Bytes of a message that is copied whole. Of a larger one, the copy has the beginning of its text, and says so.
const COPY_BYTES_MAX: usize = 4_096;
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
    /// The person behind it, if a room of the same host has hidden the author.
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
    /// The reported messages. The reporter's account or the room reads them, and then sends the report again. No record
    /// of a list has them. From format level 7.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<MessageCopy>,
}

/// A reported message as it was at the time of the report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageCopy {
    /// Its id in its archive.
    pub id: String,
    time: String,
    author: Option<String>,
    xml: String,
}

/// The record with the copies of one report.
#[derive(Serialize, Deserialize)]
struct ReportCopiesRecord {
    v: u8,
    messages: Vec<MessageCopy>,
}

impl MessageCopy {
    /// The copy of the message in this entry of an archive.
    pub fn new(row: &LogRow, message: &ArchivedMessage, ids: &ArchiveIdCipher) -> Self {
        let mut stanza = message.stanza.clone();
        if stanza.size() > COPY_BYTES_MAX {
            stanza.remove(|_| true);
            for name in ["subject", "body"] {
                let Some(text) = message.stanza.child_text(name) else { continue };
                let text = truncate_text(&text, COPY_BYTES_MAX);
                stanza.push(&ElementBuilder::new(name, ns::CLIENT).text(&text).build());
            }
            // A room finds the author by it.
            if let Some(occupant_id) = message.stanza.child("occupant-id", ns::OCCUPANT_ID) {
                stanza.push(&occupant_id);
            }
        }
        Self {
            id: aliases::public_id(row, ids),
            time: message.time.clone(),
            author: message.author.as_ref().map(BareJid::to_string),
            xml: stanza_text(&stanza),
        }
    }

    /// The message. `None` if the copy is damaged.
    pub fn message(&self) -> Option<ArchivedMessage> {
        let author = self.author.as_deref().and_then(|author| BareJid::parse(author).ok());
        Some(ArchivedMessage { time: self.time.clone(), stanza: Stanza::parse(&self.xml).ok()?, author })
    }
}

/// The query for one entry of a log. Its result has no other entry.
pub fn entry_query(id: LogId) -> StoreQuery {
    let after = LogId(id.0.saturating_sub(1));
    StoreQuery::LogBetween { contact: None, after, before: id.next(), is_backward: false, limit: 1 }
}

/// The entries in the results of queries of a log.
pub fn found_entries(query_result: &[QueryResult]) -> impl Iterator<Item = &LogRow> {
    query_result.iter().flat_map(|result| if let QueryResult::Log(rows) = result { &rows[..] } else { &[] })
}

fn copies_key(id: &str) -> String {
    format!("copies{KEY_SEPARATOR}{id}")
}

/// The query for the copies of the report with this id.
pub fn copies_query(id: &str) -> StoreQuery {
    StoreQuery::Record { collection: REPORTS, key: copies_key(id).into() }
}

/// The copies in the result of [`copies_query`].
pub fn parse_copies(query_result: &QueryResult) -> Vec<MessageCopy> {
    let QueryResult::Record(Some(record)) = query_result else { return Vec::new() };
    stored::decode_checked::<ReportCopiesRecord>(&record.value)
        .map(|copies| copies.messages)
        .unwrap_or_default()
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

    /// True if it names a message in the reporter's own archive.
    pub fn names_private_message(&self) -> bool {
        self.messages.iter().any(|reference| parse_timestamp(reference).is_some())
    }

    /// True if no list shows it any more at `now`.
    pub fn is_expired(&self, now: u64) -> bool {
        self.id() >= first_expired_id(now)
    }

    fn list_keys(&self) -> Vec<String> {
        let abouts = self.reported.split('/').next().into_iter().chain(self.author.as_deref());
        [None].into_iter().chain(abouts.map(Some)).map(|about| key_prefix(about) + &self.id()).collect()
    }

    /// The names of all records that it can have.
    pub fn keys(&self) -> impl Iterator<Item = (Collection, String)> + use<> {
        self.list_keys().into_iter().chain([copies_key(&self.id())]).map(|key| (REPORTS, key))
    }

    /// Its records: one in each list, and one with its copies if it has any.
    pub fn records(&self) -> Vec<(Collection, String, Vec<u8>)> {
        let mut listed = self.clone();
        let messages = std::mem::take(&mut listed.copies);
        let value = stored::encode(&listed);
        let mut records: Vec<_> =
            self.list_keys().into_iter().map(|key| (REPORTS, key, value.clone())).collect();
        if !messages.is_empty() {
            records.push((
                REPORTS,
                copies_key(&self.id()),
                stored::encode(&ReportCopiesRecord { v: 1, messages }),
            ));
        }
        records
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
