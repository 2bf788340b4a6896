//! Reads for many owners at once. Code asks for rows as if they were there. Rows that are missing are noted, and read
//! together. Then the code runs again, until nothing is missing.

use crate::connection::{Connection, Level};
use crate::layout::{BY_CONTACT, BY_KEY, Head, Keys, ROWS, Span, id_of, key_of};
use crate::limits::{ANSWER_TIME_MAX, FILTER_KEYS_MAX, FILTER_RANGES_MAX, READS_TOGETHER_MAX};
use crate::trouble::Trouble;
use mongodb::bson::{Document, RawDocumentBuf, Timestamp, doc};
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::LogId;
use stentor_store::Fault;
use stentor_store::limits::KEY_BYTES_MAX;

/// The documents in some ranges of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct Scan {
    /// Ascending. A backward scan has only one.
    pub(crate) spans: Vec<Span>,
    /// Only entries with this contact.
    pub(crate) contact: Option<Box<str>>,
    pub(crate) is_backward: bool,
    pub(crate) has_values: bool,
    pub(crate) limit: usize,
}

/// Why rows are not there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Gap {
    /// [`Lookups::fetch`] will read them.
    Missing,
    Failed(Fault),
}

impl From<Fault> for Gap {
    fn from(fault: Fault) -> Self {
        Self::Failed(fault)
    }
}

/// See the module.
pub(crate) struct Lookups<'a> {
    connection: &'a Connection,
    level: Level,
    rows: HashMap<String, Option<RawDocumentBuf>>,
    /// A scan that the database refuses fails alone.
    scans: HashMap<Scan, Result<Vec<RawDocumentBuf>, Fault>>,
    missing: RefCell<(BTreeSet<String>, BTreeSet<Scan>)>,
    /// A time at which all that was read was there.
    pub(crate) time: Option<Timestamp>,
}

enum Read {
    Rows(Vec<String>),
    Scan(Scan),
}

/// A filter for the documents whose field is in one of the spans.
pub(crate) fn within(field: &str, spans: &[Span]) -> Document {
    let each = spans.iter().map(|(start, end)| doc! { field: { "$gte": start, "$lt": end } });
    doc! { "$or": each.collect::<Vec<_>>() }
}

impl Scan {
    /// The first keys of a span.
    pub(crate) fn keys(span: Span, limit: usize) -> Self {
        Self { spans: vec![span], limit, ..Self::default() }
    }

    pub(crate) fn command(&self) -> Document {
        let limit = i64::try_from(self.limit).unwrap_or(i64::MAX);
        let mut filter = within("_id", &self.spans);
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

impl<'a> Lookups<'a> {
    pub(crate) fn new(connection: &'a Connection, level: Level) -> Self {
        let (rows, scans) = (HashMap::new(), HashMap::new());
        Self { connection, level, rows, scans, missing: RefCell::default(), time: None }
    }

    /// The document with this key.
    pub(crate) fn row(&self, key: String) -> Result<Option<&RawDocumentBuf>, Gap> {
        match self.rows.get(&key) {
            Some(row) => Ok(row.as_ref()),
            // No such key is stored, and many of them would not fit into a filter.
            None if key.len() > KEY_BYTES_MAX + 16 => Ok(None),
            None => {
                self.missing.borrow_mut().0.insert(key);
                Err(Gap::Missing)
            }
        }
    }

    pub(crate) fn scan(&self, mut scan: Scan) -> Result<Vec<&RawDocumentBuf>, Gap> {
        let mut spans = std::mem::take(&mut scan.spans);
        spans.retain(|(start, end)| start < end);
        let mut found = Vec::new();
        for spans in spans.chunks(FILTER_RANGES_MAX) {
            let part =
                Scan { spans: spans.into(), limit: scan.limit.saturating_sub(found.len()), ..scan.clone() };
            match self.scans.get(&part) {
                Some(documents) => found.extend(documents.as_ref().map_err(Clone::clone)?),
                // To MongoDB, a limit of zero means none.
                None if part.limit == 0 => break,
                None => {
                    self.missing.borrow_mut().1.insert(part);
                    return Err(Gap::Missing);
                }
            }
        }
        Ok(found)
    }

    /// `None` if the owner has no rows at all.
    pub(crate) fn head(&self, keys: &Keys) -> Result<Option<Head>, Gap> {
        Ok(self.row(keys.head())?.map(|head| Head::read(head)).transpose()?)
    }

    /// The ids of the newest entries of a log, the newest first.
    pub(crate) fn newest(&self, keys: &Keys, head: &Head, limit: usize) -> Result<Vec<LogId>, Gap> {
        let found = self.scan(Scan { is_backward: true, ..Scan::keys(keys.log(head.generation), limit) })?;
        Ok(found.into_iter().map(|entry| id_of(entry)).collect::<Result<_, _>>()?)
    }

    /// The greatest id that a log ever had.
    pub(crate) fn tail(&self, keys: &Keys, head: &Head) -> Result<LogId, Gap> {
        if head.tail == LogId(0) {
            // The first entry of a log writes the head.
            return Ok(head.tail);
        }
        Ok(self.newest(keys, head, 1)?.into_iter().fold(head.tail, Ord::max))
    }

    /// Reads everything that was missing.
    pub(crate) fn fetch(&mut self) -> Result<(), Trouble> {
        let (keys, scans) = self.missing.take();
        let keys = Vec::from_iter(keys);
        let rows = keys.chunks(FILTER_KEYS_MAX).map(|keys| Read::Rows(keys.into()));
        let mut reads = rows.chain(scans.into_iter().map(Read::Scan)).peekable();
        while reads.peek().is_some() {
            let begin =
                |read: Read| (self.connection.find(read.command(), self.level, ANSWER_TIME_MAX), read);
            let calls: Vec<_> = reads.by_ref().take(READS_TOGETHER_MAX).map(begin).collect();
            self.connection.count(calls.len());
            for (call, read) in calls {
                let found = call.wait().map(|found| {
                    self.time = self.time.max(Some(found.time));
                    found.documents
                });
                self.keep(read, found)?;
            }
        }
        Ok(())
    }

    fn keep(&mut self, read: Read, found: Result<Vec<RawDocumentBuf>, Trouble>) -> Result<(), Trouble> {
        match (read, found) {
            (Read::Rows(keys), found) => {
                let found =
                    found?.into_iter().filter_map(|row| Some((key_of(&row).ok()?.to_owned(), Some(row))));
                self.rows.extend(keys.into_iter().map(|key| (key, None)).chain(found));
            }
            (Read::Scan(scan), Err(Trouble::Final(reason))) => {
                drop(self.scans.insert(scan, Err(Fault::Engine(reason))))
            }
            (Read::Scan(scan), found) => drop(self.scans.insert(scan, Ok(found?))),
        }
        Ok(())
    }

    /// Runs `work` for each item until it misses nothing. The results are in the order of the items.
    pub(crate) fn complete<I, T>(
        &mut self,
        items: &[I],
        mut work: impl FnMut(&I, &Self) -> Result<T, Gap>,
    ) -> Result<Vec<Result<T, Fault>>, Trouble> {
        let mut results: Vec<Option<Result<T, Fault>>> = items.iter().map(|_| None).collect();
        while results.iter().any(Option::is_none) {
            self.fetch()?;
            for (item, result) in items.iter().zip(&mut results).filter(|(_, result)| result.is_none()) {
                *result = match work(item, self) {
                    Ok(done) => Some(Ok(done)),
                    Err(Gap::Failed(fault)) => Some(Err(fault)),
                    Err(Gap::Missing) => None,
                };
            }
        }
        Ok(results.into_iter().flatten().collect())
    }
}

impl Read {
    fn command(&self) -> Document {
        match self {
            // One more than can be found, so that the first answer is known to be the last.
            Self::Rows(keys) => {
                doc! { "find": ROWS, "filter": { "_id": { "$in": keys } }, "batchSize": FILTER_KEYS_MAX as i64 + 1 }
            }
            Self::Scan(scan) => scan.command(),
        }
    }
}

/// Collects results without stopping at a missing one, so that all are read together.
pub(crate) fn all<T>(results: impl Iterator<Item = Result<T, Gap>>) -> Result<Vec<T>, Gap> {
    Vec::from_iter(results).into_iter().collect()
}
