//! Reads all rows of one state, in pages.
//!
//! By default, MongoDB discards a snapshot after five minutes. If nothing was committed meanwhile, the present state is
//! the same, and the export continues with it. So a store of any size can be exported while its servers are stopped.

use crate::cluster;
use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::layout::{
    BY_INDEX_ENTRY, BY_KEY, DocumentKind, HeadDocument, KeyRange, ROWS, after, is_lane, key_of, parse,
    value_of, version_of, writers_range,
};
use crate::limits::{COMMAND_TIMEOUT, EXPORT_ROWS_MAX};
use crate::lookups::range_filter;
use crate::store::MongoContext;
use mongodb::bson::{Document, RawDocumentBuf, doc};
use stentor_engine::LogId;
use stentor_store::{OwnedRow, RowOwner, StoreError, StoredRow};

/// One state of the store.
struct ExportSnapshot {
    level: ReadIsolation,
    /// Every commit changes one of these: the revision of the cluster's document, and the numbers of all lanes.
    counters: (Option<Document>, Vec<RawDocumentBuf>),
}

impl ExportSnapshot {
    fn take(connection: &MongoConnection) -> Result<Self, MongoCallError> {
        let filter = range_filter("m", &[writers_range()]);
        let lanes = doc! { "find": ROWS, "filter": filter, "hint": BY_INDEX_ENTRY, "sort": { "_id": 1 }, "projection": { "n": 1 } };
        // This read goes to all shards, so its time includes every acknowledged write.
        let read_isolation = ReadIsolation::Snapshot(
            connection.find(lanes.clone(), ReadIsolation::Committed, COMMAND_TIMEOUT).wait()?.time,
        );
        let revision = cluster::fields(connection, doc! { "revision": 1 }, read_isolation, COMMAND_TIMEOUT)?;
        Ok(Self {
            level: read_isolation,
            counters: (revision, connection.find(lanes, read_isolation, COMMAND_TIMEOUT).wait()?.documents),
        })
    }

    /// The first documents of a span. Only an empty page is the last.
    fn page(
        &mut self,
        connection: &MongoConnection,
        key_range: &KeyRange,
    ) -> Result<Vec<RawDocumentBuf>, MongoCallError> {
        let find = doc! {
            "find": ROWS,
            "filter": range_filter("_id", std::slice::from_ref(key_range)),
            "hint": BY_KEY,
            "sort": { "_id": 1 },
            "limit": EXPORT_ROWS_MAX,
            "batchSize": EXPORT_ROWS_MAX,
            "singleBatch": true,
        };
        let found = connection.find(find, self.level, COMMAND_TIMEOUT).wait();
        if matches!(found, Err(MongoCallError::Outdated(_))) {
            let present = Self::take(connection)?;
            if present.counters != self.counters {
                return Err(MongoCallError::Permanent(
                    "MongoDB no longer has the snapshot from which this backup began, and servers have written \
                     since: stop them for the backup, or raise minSnapshotHistoryWindowInSeconds on all shards"
                        .to_owned(),
                ));
            }
            *self = present;
        }
        Ok(found?.documents)
    }
}

/// Implements [`stentor_store::StoreReader::rows`] for MongoDB.
pub(crate) fn rows(
    mongo_context: &MongoContext,
    each: &mut dyn FnMut(OwnedRow) -> bool,
) -> Result<(), StoreError> {
    let mut snapshot = mongo_context.with_retries(|| ExportSnapshot::take(&mongo_context.connection))?;
    let mut owner_cursor = OwnerCursor::default();
    for mut span in mongo_context.placement().spans() {
        loop {
            let page = mongo_context.with_retries(|| snapshot.page(&mongo_context.connection, &span))?;
            let Some(last) = page.last() else { break };
            span.0 = after(key_of(last)?);
            for document in &page {
                if !owner_cursor.read(document)?.into_iter().flatten().all(&mut *each) {
                    return Ok(());
                }
            }
        }
    }
    if let Some(tail) = owner_cursor.end() {
        each(tail);
    }
    Ok(())
}

/// The owner whose documents are being read. Its head comes first.
#[derive(Default)]
struct OwnerCursor {
    owner: Option<RowOwner>,
    head: HeadDocument,
}

impl OwnerCursor {
    /// The tail of the previous owner if this document is another's, and the row of this document if it is one.
    fn read(&mut self, document: &RawDocumentBuf) -> Result<[Option<OwnedRow>; 2], StoreError> {
        if is_lane(key_of(document)?) {
            return Ok([None, None]);
        }
        let (owner, document_kind) = parse(document)?;
        let tail = if self.owner.as_ref() == Some(&owner) { None } else { self.end() };
        self.owner.get_or_insert_with(|| owner.clone());
        let row = match document_kind {
            DocumentKind::Head => {
                self.head = HeadDocument::read(document)?;
                None
            }
            DocumentKind::Entry { generation, id } if generation == self.head.generation => {
                self.head.tail = self.head.tail.max(id);
                Some(StoredRow::Entry {
                    id,
                    contact: document.get_str("c").ok().map(Into::into),
                    value: value_of(document)?,
                })
            }
            DocumentKind::Record { collection, key } => {
                let version = version_of(document)?;
                let value = value_of(document)?;
                Some(StoredRow::Record { collection: collection.into(), key: key.into(), version, value })
            }
            DocumentKind::Entry { .. } | DocumentKind::IndexEntry | DocumentKind::Erasure { .. } => None,
        };
        Ok([tail, row.map(|row| OwnedRow { owner, row })])
    }

    /// Finishes the current owner, and returns its tail row if it has one.
    fn end(&mut self) -> Option<OwnedRow> {
        let Self { owner, head } = std::mem::take(self);
        if head.tail > LogId(0) {
            owner.map(|owner| OwnedRow { owner, row: StoredRow::Tail(head.tail) })
        } else {
            None
        }
    }
}
