//! The reading side. One read finds the heads of all owners, and serves the requests for a single record. It also
//! yields a time at which their shards had every acknowledged write. All other requests are served from the snapshot at
//! that time. A router's own time would not do, because it may not know of writes through other routers.

use crate::connection::ReadIsolation;
use crate::error::MongoCallError;
use crate::export;
use crate::layout::{
    BY_INDEX_ENTRY, DocumentKeys, DocumentKind, KeyRange, ROWS, after, id_of, index_key_text, parse,
    parse_index_entry, value_of, version_of,
};
use crate::limits::{COMMAND_TIMEOUT, FILTER_RANGES_MAX};
use crate::lookups::{LookupError, RangeScan, RowLoader, all, range_filter};
use crate::store::MongoContext;
use mongodb::bson::{RawDocumentBuf, doc};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use stentor_engine::{EntityKey, LOG, LogId, LogRow, OPEN_RECORD, QueryResult, StoreQuery, StoredRecord};
use stentor_store::rules::open_runs;
use stentor_store::{
    IndexEntry, MemoryStore, OutageLogger, OwnedRow, OwnerList, ReadStrategy, StoreError, StoreReader,
};

pub(crate) struct MongoReader(pub(crate) Arc<MongoContext>);

impl MongoReader {
    /// Runs the requests once, and returns the results of each.
    fn attempt(
        &self,
        requests: &[(EntityKey, Vec<StoreQuery>)],
    ) -> Result<Vec<Vec<QueryResult>>, MongoCallError> {
        let owners: Vec<_> = requests
            .iter()
            .map(|(owner, queries)| (owner, DocumentKeys::new(&owner.into()), queries))
            .collect();
        let mut latest = RowLoader::new(&self.0.connection, ReadIsolation::Committed);
        let early =
            latest.complete(&owners, |(owner, keys, queries), row_loader| match queries.as_slice() {
                [query @ StoreQuery::Record { .. }] => Ok(Some(vec![run_query(keys, query, row_loader)?])),
                _ if row_loader.row(keys.head())?.is_some() => Ok(None),
                _ => {
                    let empty = MemoryStore::new();
                    Ok(Some(queries.iter().map(|query| empty.query(owner, query)).collect()))
                }
            })?;
        let open = owners.iter().zip(&early).filter(|(_, early)| matches!(early, Ok(None)));
        let open: Vec<_> =
            open.flat_map(|((_, keys, queries), _)| queries.iter().map(move |query| (keys, query))).collect();
        let mut snapshot = RowLoader::new(
            &self.0.connection,
            latest.time.map_or(ReadIsolation::Committed, ReadIsolation::Snapshot),
        );
        let late =
            snapshot.complete(&open, |(keys, query), row_loader| run_query(keys, query, row_loader))?;
        let mut late = late
            .into_iter()
            .map(|query_result| query_result.unwrap_or_else(|error| QueryResult::Failed(error.to_string())));
        let results = requests.iter().zip(early).map(|((_, queries), early)| match early {
            Ok(Some(query_result)) => query_result,
            Ok(None) => late.by_ref().take(queries.len()).collect(),
            Err(error) => vec![QueryResult::Failed(error.to_string()); queries.len()],
        });
        Ok(results.collect())
    }
}

fn run_query(
    keys: &DocumentKeys,
    query: &StoreQuery,
    row_loader: &RowLoader<'_>,
) -> Result<QueryResult, LookupError> {
    let records = |collection, first: &Option<Box<str>>, end: &Option<Box<str>>, is_backward, limit: u32| {
        let all = keys.collection(collection);
        let start = first.as_ref().map_or(all.0, |key| after(&keys.record(collection, key)));
        let spans = vec![(start, end.as_ref().map_or(all.1, |key| keys.record(collection, key)))];
        let found = row_loader.scan(RangeScan {
            spans,
            contact: None,
            is_backward,
            has_values: true,
            limit: limit as usize,
        })?;
        Ok(QueryResult::Records(found.into_iter().map(record).collect::<Result<_, _>>()?))
    };
    // Each run is given by its first and its last id.
    let log = |runs: &[(u64, u64)], contact: Option<&str>, is_backward, limit: u32| {
        let generation = row_loader.head(keys)?.unwrap_or_default().generation;
        let spans =
            runs.iter().map(|(first, last)| keys.entries(generation, LogId(*first), LogId(*last))).collect();
        let contact = contact.map(Into::into);
        let found = row_loader.scan(RangeScan {
            spans,
            contact,
            is_backward,
            has_values: true,
            limit: limit as usize,
        })?;
        Ok(QueryResult::Log(found.into_iter().map(entry).collect::<Result<_, _>>()?))
    };
    let between =
        |after: LogId, before: LogId| Vec::from_iter(after.0.checked_add(1).zip(before.0.checked_sub(1)));
    match query {
        StoreQuery::Record { collection, key } => {
            Ok(QueryResult::Record(row_loader.row(keys.record(collection.0, key))?.map(record).transpose()?))
        }
        StoreQuery::RecordsByKey { collection, keys: names } => {
            let found = all(names.iter().map(|name| row_loader.row(keys.record(collection.0, name))))?;
            Ok(QueryResult::Records(found.into_iter().flatten().map(record).collect::<Result<_, _>>()?))
        }
        StoreQuery::Records { collection, after, limit } => {
            records(collection.0, after, &None, false, *limit)
        }
        StoreQuery::RecordsBetween { collection, after, before, is_backward, limit } => {
            records(collection.0, after, before, *is_backward, *limit)
        }
        StoreQuery::LogAfter { after, limit } => log(&between(*after, LogId::END), None, false, *limit),
        StoreQuery::LogBefore { before, limit } => {
            log(&between(LogId(0), before.unwrap_or(LogId::END)), None, true, *limit)
        }
        StoreQuery::LogBetween { contact, after, before, is_backward, limit } => {
            log(&between(*after, *before), contact.as_deref(), *is_backward, *limit)
        }
        StoreQuery::LogOpen { limit } => {
            let head = row_loader.head(keys);
            let runs = row_loader.row(keys.record(LOG.0, OPEN_RECORD));
            let runs = head.and(runs)?.map(|runs| value_of(runs)).transpose()?;
            log(&open_runs(runs.as_deref())?, None, false, *limit)
        }
        StoreQuery::Tail => {
            Ok(QueryResult::Tail(row_loader.tail(keys, &row_loader.head(keys)?.unwrap_or_default())?))
        }
        StoreQuery::ForOwner(..) | StoreQuery::Throttled(_) => {
            Err(StoreError::Corrupt("a question that the readers have not split").into())
        }
    }
}

fn record(document: &RawDocumentBuf) -> Result<StoredRecord, StoreError> {
    let (_, DocumentKind::Record { key, .. }) = parse(document)? else {
        return Err(StoreError::Corrupt("expected a record, but found another kind of row"));
    };
    Ok(StoredRecord { key: key.into(), version: version_of(document)?, value: value_of(document)? })
}

fn entry(document: &RawDocumentBuf) -> Result<LogRow, StoreError> {
    Ok(LogRow::new(id_of(document)?, value_of(document)?))
}

impl StoreReader for MongoReader {
    fn query(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        let mut results = Vec::new();
        self.query_all(&[(owner.clone(), queries.to_vec())], &mut |_, query_result| results = query_result);
        results
    }

    fn query_all(
        &self,
        requests: &[(EntityKey, Vec<StoreQuery>)],
        on_result: &mut (dyn FnMut(usize, Vec<QueryResult>) + Send),
    ) {
        let results = self.0.with_retries(|| self.attempt(requests)).unwrap_or_else(|error| {
            requests
                .iter()
                .map(|(_, queries)| vec![QueryResult::Failed(error.to_string()); queries.len()])
                .collect()
        });
        for (at, query_result) in results.into_iter().enumerate() {
            on_result(at, query_result);
        }
    }

    fn read_strategy(&self) -> ReadStrategy {
        ReadStrategy {
            readers: self.0.config.readers.unwrap_or_else(|| ReadStrategy::default().readers),
            is_batched: true,
        }
    }

    fn outage(&self) -> Arc<OutageLogger> {
        Arc::clone(&self.0.connection.outage)
    }

    fn statements(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.0.connection.statements)
    }

    fn format(&self) -> Arc<dyn stentor_store::StoreFormat> {
        Arc::new(crate::level::MongoFormat(Arc::clone(&self.0)))
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), StoreError> {
        export::rows(&self.0, each)
    }

    /// Index entries are stored with their owners, so each shard is queried for a page.
    fn index_entries(
        &self,
        list: &OwnerList,
        last: Option<&IndexEntry>,
        limit: usize,
    ) -> Result<Vec<IndexEntry>, StoreError> {
        let ranges = list.ranges(last.map(IndexEntry::key).as_deref());
        let spans: Vec<KeyRange> =
            ranges.iter().map(|(start, end)| (after(&index_key_text(start)), index_key_text(end))).collect();
        let mut entries = Vec::new();
        for spans in spans.chunks(FILTER_RANGES_MAX) {
            let rest = i64::try_from(limit.saturating_sub(entries.len())).unwrap_or(i64::MAX);
            if rest == 0 {
                break;
            }
            let filter = range_filter("m", spans);
            let find = doc! { "find": ROWS, "filter": filter, "hint": BY_INDEX_ENTRY, "sort": { "m": 1 }, "limit": rest, "batchSize": rest };
            let found = self.0.with_retries(|| {
                self.0.connection.find(find.clone(), ReadIsolation::Committed, COMMAND_TIMEOUT).wait()
            })?;
            for document in &found.documents {
                entries.push(parse_index_entry(document)?);
            }
        }
        Ok(entries)
    }
}
