//! Batches the reads for many owners. Code looks up rows as if they were loaded. Rows that are missing are recorded,
//! and read together. Then the code runs again, until nothing is missing.

use crate::connection::{MongoConnection, ReadIsolation};
use crate::error::MongoCallError;
use crate::layout::{BY_CONTACT, BY_KEY, DocumentKeys, HeadDocument, KeyRange, ROWS, id_of, key_of};
use crate::limits::{COMMAND_TIMEOUT, CONCURRENT_READS_MAX, FILTER_KEYS_MAX, FILTER_RANGES_MAX};
use mongodb::bson::{Document, RawDocumentBuf, Timestamp, doc};
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::LogId;
use stentor_store::StoreError;
use stentor_store::limits::KEY_BYTES_MAX;

/// The documents in some ranges of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct RangeScan {
    /// Ascending. A backward scan has only one.
    pub(crate) spans: Vec<KeyRange>,
    /// Only entries with this contact.
    pub(crate) contact: Option<Box<str>>,
    pub(crate) is_backward: bool,
    pub(crate) has_values: bool,
    pub(crate) limit: usize,
}

/// Why a lookup returned no rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LookupError {
    /// The rows are not loaded yet. [`RowLoader::fetch`] will read them.
    Missing,
    Failed(StoreError),
}

impl From<StoreError> for LookupError {
    fn from(error: StoreError) -> Self {
        Self::Failed(error)
    }
}

/// A cache of rows that records the lookups it cannot serve, and then reads them in a batch.
pub(crate) struct RowLoader<'a> {
    connection: &'a MongoConnection,
    level: ReadIsolation,
    rows: HashMap<String, Option<RawDocumentBuf>>,
    /// A scan that the database refuses fails alone.
    scans: HashMap<RangeScan, Result<Vec<RawDocumentBuf>, StoreError>>,
    missing: RefCell<(BTreeSet<String>, BTreeSet<RangeScan>)>,
    /// A cluster time at which all data that was read existed.
    pub(crate) time: Option<Timestamp>,
}

enum RowLookup {
    Rows(Vec<String>),
    Scan(RangeScan),
}

/// A filter for the documents whose field is in one of the spans.
pub(crate) fn range_filter(field: &str, spans: &[KeyRange]) -> Document {
    let each = spans.iter().map(|(start, end)| doc! { field: { "$gte": start, "$lt": end } });
    doc! { "$or": each.collect::<Vec<_>>() }
}

impl RangeScan {
    /// The first keys of a span.
    pub(crate) fn keys(key_range: KeyRange, limit: usize) -> Self {
        Self { spans: vec![key_range], limit, ..Self::default() }
    }

    pub(crate) fn command(&self) -> Document {
        let limit = i64::try_from(self.limit).unwrap_or(i64::MAX);
        let mut filter = range_filter("_id", &self.spans);
        if let Some(contact) = &self.contact {
            filter.insert("c", &**contact);
        }
        doc! {
            "find": ROWS,
            "filter": filter,
            "hint": if self.contact.is_some() { BY_CONTACT } else { BY_KEY },
            "sort": { "_id": if self.is_backward { -1 } else { 1 } },
            "projection": if self.has_values { doc! {} } else { doc! { "_id": 1 } },
            "limit": limit,
            "batchSize": limit,
        }
    }
}

impl<'a> RowLoader<'a> {
    pub(crate) fn new(connection: &'a MongoConnection, read_isolation: ReadIsolation) -> Self {
        let rows = HashMap::new();
        let scans = HashMap::new();
        Self { connection, level: read_isolation, rows, scans, missing: RefCell::default(), time: None }
    }

    /// The document with this key.
    pub(crate) fn row(&self, key: String) -> Result<Option<&RawDocumentBuf>, LookupError> {
        match self.rows.get(&key) {
            Some(row) => Ok(row.as_ref()),
            // No such key is stored, and many of them would not fit into a filter.
            None if key.len() > KEY_BYTES_MAX + 16 => Ok(None),
            None => {
                self.missing.borrow_mut().0.insert(key);
                Err(LookupError::Missing)
            }
        }
    }

    pub(crate) fn scan(&self, mut scan: RangeScan) -> Result<Vec<&RawDocumentBuf>, LookupError> {
        let mut spans = std::mem::take(&mut scan.spans);
        spans.retain(|(start, end)| start < end);
        let mut found = Vec::new();
        for spans in spans.chunks(FILTER_RANGES_MAX) {
            let part = RangeScan {
                spans: spans.into(),
                limit: scan.limit.saturating_sub(found.len()),
                ..scan.clone()
            };
            match self.scans.get(&part) {
                Some(documents) => found.extend(documents.as_ref().map_err(Clone::clone)?),
                // To MongoDB, a limit of zero means none.
                None if part.limit == 0 => break,
                None => {
                    self.missing.borrow_mut().1.insert(part);
                    return Err(LookupError::Missing);
                }
            }
        }
        Ok(found)
    }

    /// `None` if the owner has no rows at all.
    pub(crate) fn head(&self, keys: &DocumentKeys) -> Result<Option<HeadDocument>, LookupError> {
        Ok(self.row(keys.head())?.map(|head| HeadDocument::read(head)).transpose()?)
    }

    /// The ids of the newest entries of a log, the newest first.
    pub(crate) fn newest(
        &self,
        keys: &DocumentKeys,
        head: &HeadDocument,
        limit: usize,
    ) -> Result<Vec<LogId>, LookupError> {
        let found =
            self.scan(RangeScan { is_backward: true, ..RangeScan::keys(keys.log(head.generation), limit) })?;
        Ok(found.into_iter().map(|entry| id_of(entry)).collect::<Result<_, _>>()?)
    }

    /// The greatest id that a log ever had.
    pub(crate) fn tail(&self, keys: &DocumentKeys, head: &HeadDocument) -> Result<LogId, LookupError> {
        if head.tail == LogId(0) {
            // The first entry of a log writes the head.
            return Ok(head.tail);
        }
        Ok(self.newest(keys, head, 1)?.into_iter().fold(head.tail, Ord::max))
    }

    /// Reads everything that was missing.
    pub(crate) fn fetch(&mut self) -> Result<(), MongoCallError> {
        let (keys, scans) = self.missing.take();
        let keys = Vec::from_iter(keys);
        let rows = keys.chunks(FILTER_KEYS_MAX).map(|keys| RowLookup::Rows(keys.into()));
        let mut reads = rows.chain(scans.into_iter().map(RowLookup::Scan)).peekable();
        while reads.peek().is_some() {
            let begin =
                |read: RowLookup| (self.connection.find(read.command(), self.level, COMMAND_TIMEOUT), read);
            let calls: Vec<_> = reads.by_ref().take(CONCURRENT_READS_MAX).map(begin).collect();
            self.connection.count_commands(calls.len());
            for (call, read) in calls {
                let found = call.wait();
                if let Ok(found) = &found {
                    self.time = self.time.max(Some(found.time));
                }
                self.store_result(read, found.map(|found| found.documents))?;
            }
        }
        Ok(())
    }

    fn store_result(
        &mut self,
        read: RowLookup,
        found: Result<Vec<RawDocumentBuf>, MongoCallError>,
    ) -> Result<(), MongoCallError> {
        match (read, found) {
            (RowLookup::Rows(keys), found) => {
                let found =
                    found?.into_iter().filter_map(|row| Some((key_of(&row).ok()?.to_owned(), Some(row))));
                self.rows.extend(keys.into_iter().map(|key| (key, None)).chain(found));
            }
            (RowLookup::Scan(scan), Err(MongoCallError::Permanent(reason))) => {
                self.scans.insert(scan, Err(StoreError::Engine(reason)));
            }
            (RowLookup::Scan(scan), found) => {
                self.scans.insert(scan, Ok(found?));
            }
        }
        Ok(())
    }

    /// Runs `work` for each item until it misses nothing. The results are in the order of the items.
    pub(crate) fn complete<I, T>(
        &mut self,
        items: &[I],
        mut work: impl FnMut(&I, &Self) -> Result<T, LookupError>,
    ) -> Result<Vec<Result<T, StoreError>>, MongoCallError> {
        let mut results: Vec<Option<Result<T, StoreError>>> = items.iter().map(|_| None).collect();
        while results.iter().any(Option::is_none) {
            self.fetch()?;
            for (item, result) in items.iter().zip(&mut results).filter(|(_, result)| result.is_none()) {
                *result = match work(item, self) {
                    Ok(done) => Some(Ok(done)),
                    Err(LookupError::Failed(error)) => Some(Err(error)),
                    Err(LookupError::Missing) => None,
                };
            }
        }
        Ok(results.into_iter().flatten().collect())
    }
}

impl RowLookup {
    fn command(&self) -> Document {
        match self {
            // One more than can be found, so that the first response is known to be the last.
            Self::Rows(keys) => {
                doc! { "find": ROWS, "filter": { "_id": { "$in": keys } }, "batchSize": FILTER_KEYS_MAX as i64 + 1 }
            }
            Self::Scan(scan) => scan.command(),
        }
    }
}

/// Collects results without stopping at a missing one, so that all are read together.
pub(crate) fn all<T>(results: impl Iterator<Item = Result<T, LookupError>>) -> Result<Vec<T>, LookupError> {
    Vec::from_iter(results).into_iter().collect()
}
