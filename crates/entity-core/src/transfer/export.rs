//! Exports the records and the log of an entity as transfer records, a page at a time. No entity is loaded for that.

use crate::archive::{ArchiveIdCipher, ID_KEY_RECORD};
use crate::delivery::entry::{EntryDirection, LogEntry};
use crate::stanza::xep_0359_stanza_ids::strip_own;
use crate::{EntityKinds, protocol, scripts, stored};
use std::ops::Range;
use stentor_engine::{
    Collection, EntityKey, LOG, LogId, OPEN_RECORD, QueryResult, StoreQuery, StoredRecord, UnsettledRanges,
};
use stentor_transfer::{ExportCursor, ExportPage, TransferMessage, TransferRecord};
use stentor_xmpp::{Stanza, StanzaKind};

/// Records or log entries that are read at once.
const BATCH_SIZE: u32 = 100;
/// Bytes of stored values at which a page ends early.
const PAGE_BYTES: usize = 256 * 1024;

/// Turns a stored record into transfer records, each with its position.
type RecordExporter = fn(&StoredRecord) -> Option<Vec<(u64, TransferRecord)>>;

/// A kind of data that an entity exports.
#[derive(Clone, Copy)]
pub enum ExportStage {
    /// The records of a collection. The function returns `None` for one that cannot be read.
    Records(Collection, RecordExporter),
    /// The records of a collection that an export cannot hold. The function returns their kind, in the plural, and
    /// `None` for the other records.
    Omitted(Collection, fn(&StoredRecord) -> Option<&'static str>),
    /// The messages in the log. The collection has the key of their ids, and the record with this name: which messages
    /// a client has taken, or up to which one a room hides addresses.
    Log(Collection, &'static str),
}

/// The kind of a record of an account or a room, if it is a value or a timer of a script.
pub fn omitted_script_data(record: &StoredRecord) -> Option<&'static str> {
    record.key.starts_with(scripts::RECORD_PREFIX).then_some("data of scripts")
}

/// A stanza as text.
pub fn stanza_text(stanza: &Stanza) -> String {
    String::from_utf8_lossy(&stanza.to_bytes()).into_owned()
}

/// The stages that the page at `cursor` can reach. Most stages of most owners are empty or short, so they are read at once.
/// The page in the middle of a long stage has only that one.
fn page_stages(kinds: &EntityKinds, key: &EntityKey, cursor: &ExportCursor) -> Range<usize> {
    let count = (kinds.export_stages)(key).len();
    cursor.stage..if cursor.after.is_some() { count.min(cursor.stage.saturating_add(1)) } else { count }
}

/// The store queries for the page at `cursor`.
pub fn export_queries(kinds: &EntityKinds, key: &EntityKey, cursor: &ExportCursor) -> Vec<StoreQuery> {
    let stages = (kinds.export_stages)(key).get(page_stages(kinds, key, cursor)).unwrap_or_default();
    stages.iter().flat_map(|stage| stage_queries(stage, cursor.after.as_deref())).collect()
}

fn stage_queries(stage: &ExportStage, after: Option<&str>) -> Vec<StoreQuery> {
    match *stage {
        ExportStage::Records(collection, _) | ExportStage::Omitted(collection, _) => {
            vec![StoreQuery::Records { collection, after: after.map(Into::into), limit: BATCH_SIZE }]
        }
        ExportStage::Log(collection, name) => vec![
            StoreQuery::LogAfter {
                after: LogId(after.and_then(|id| id.parse().ok()).unwrap_or(0)),
                limit: BATCH_SIZE,
            },
            StoreQuery::Record { collection, key: ID_KEY_RECORD.into() },
            StoreQuery::Record { collection: LOG, key: OPEN_RECORD.into() },
            StoreQuery::Record { collection, key: name.into() },
        ],
    }
}

/// Builds the page from the results of [`export_queries`]. `None` if the store has failed.
pub fn export_page(
    kinds: &EntityKinds,
    key: &EntityKey,
    cursor: &ExportCursor,
    query_result: &[QueryResult],
) -> Option<ExportPage> {
    let stages = (kinds.export_stages)(key);
    let mut builder = PageBuilder { key, page: ExportPage::default(), bytes: 0 };
    let mut results = query_result;
    let mut next = None;
    for stage in page_stages(kinds, key, cursor) {
        let after = builder.add_stage(stages.get(stage)?, &mut results)?;
        let is_unfinished = after.is_some();
        next = Some(ExportCursor { stage: if is_unfinished { stage } else { stage + 1 }, after });
        if is_unfinished {
            break;
        }
    }
    let next = next?;
    builder.page.next = (next.stage < stages.len()).then_some(next);
    Some(builder.page)
}

/// A page, and the bytes of the stored values in it.
struct PageBuilder<'a> {
    key: &'a EntityKey,
    page: ExportPage,
    bytes: usize,
}

impl PageBuilder<'_> {
    /// Adds a stage from the first of `results`, and removes those. Returns the position after which the stage continues,
    /// if it has filled its batch or the page. So no stage begins on a full page. The outer
    /// `None` is a failure of the store.
    fn add_stage(&mut self, stage: &ExportStage, results: &mut &[QueryResult]) -> Option<Option<String>> {
        let Self { key, page, bytes } = self;
        let mut fits = |size: usize| {
            *bytes += size;
            *bytes - size < PAGE_BYTES
        };
        let (count, last, rest) = match (stage, *results) {
            (ExportStage::Records(collection, read), [QueryResult::Records(records), rest @ ..]) => {
                let mut last = None;
                for record in records.iter().take_while(|record| fits(record.value.len())) {
                    match read(record) {
                        Some(pieces) => page.pieces.extend(pieces),
                        None => page.unreadable.push(format!("record {} of {}", record.key, collection.0)),
                    }
                    last = Some(record);
                }
                (records.len(), last.map(|record| record.key.to_string()), rest)
            }
            (ExportStage::Omitted(_, kind), [QueryResult::Records(records), rest @ ..]) => {
                page.omitted.extend(records.iter().filter_map(kind).map(str::to_owned));
                (records.len(), records.last().map(|record| record.key.to_string()), rest)
            }
            (
                ExportStage::Log(..),
                [
                    QueryResult::Log(rows),
                    QueryResult::Record(ids),
                    QueryResult::Record(open),
                    QueryResult::Record(other),
                    rest @ ..,
                ],
            ) => {
                let log = LogExporter::new(key, ids.as_ref(), open.as_ref(), other.as_ref());
                let mut last = None;
                for row in rows.iter().take_while(|row| fits(row.value.len())) {
                    match LogEntry::from_row(row) {
                        Ok(entry) => {
                            page.pieces.extend(log.message(row.id, entry).map(|message| (row.id.0, message)))
                        }
                        Err(_) => page.unreadable.push(format!("log entry {}", row.id.0)),
                    }
                    last = Some(row.id);
                }
                (rows.len(), last.map(|id| id.0.to_string()), rest)
            }
            _ => return None,
        };
        *results = rest;
        Some(if count == BATCH_SIZE as usize || *bytes >= PAGE_BYTES { last } else { None })
    }
}

/// The records that say how the entries of a log are read.
struct LogExporter<'a> {
    key: &'a EntityKey,
    ids: ArchiveIdCipher,
    open: Option<UnsettledRanges>,
    taken: Option<UnsettledRanges>,
    hidden_until: LogId,
}

impl<'a> LogExporter<'a> {
    fn new(
        key: &'a EntityKey,
        cipher: Option<&StoredRecord>,
        open: Option<&StoredRecord>,
        other: Option<&StoredRecord>,
    ) -> Self {
        let runs = |record: Option<&StoredRecord>| stored::decode::<UnsettledRanges>(&record?.value);
        let after = || stored::decode::<serde_json::Value>(&other?.value)?.get("after")?.as_u64();
        let cipher = cipher.map(|record| ArchiveIdCipher::recover(&record.value)).unwrap_or_default();
        Self {
            key,
            ids: cipher,
            open: runs(open),
            taken: runs(other),
            hidden_until: LogId(after().unwrap_or(0)),
        }
    }

    /// The message of an entry. `None` if the entry is only a reliable message in flight, or a second copy.
    fn message(&self, id: LogId, entry: LogEntry) -> Option<TransferRecord> {
        let LogEntry { at, direction, is_archived, duplicate_of, alias, mut stanza, .. } = entry;
        let is_waiting = matches!(direction, EntryDirection::In(_) | EntryDirection::ToSelf(..))
            && self.open.as_ref().is_none_or(|open| open.contains(id))
            && !self.taken.as_ref().is_some_and(|taken| taken.contains(id));
        let author = if let EntryDirection::Groupchat(author) = direction { Some(author) } else { None };
        let has_id = is_archived || author.is_some();
        if !(has_id || is_waiting) || duplicate_of.is_some() || stanza.kind() != StanzaKind::Message {
            return None;
        }
        protocol::strip(&mut stanza).ok()?;
        strip_own(&mut stanza, self.key.jid());
        Some(TransferRecord::Message(TransferMessage {
            id: has_id.then(|| alias.map_or_else(|| self.ids.encode(id), Into::into)),
            at,
            xml: stanza_text(&stanza),
            is_archived,
            is_waiting,
            author: author.filter(|author| author != self.key.jid()).map(|author| author.to_string()),
            is_author_hidden: id <= self.hidden_until,
        }))
    }
}
