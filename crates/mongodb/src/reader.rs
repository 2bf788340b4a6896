//! The reading side. One read finds the heads of all owners, and answers the questions for a single record. It also tells
//! a time at which their shards had every acknowledged write. All other questions are answered from the state at that
//! time. A router's own time would not do, because it may not have heard of writes through other routers.

use crate::connection::Level;
use crate::export;
use crate::layout::{
    BY_MARK, Keys, Place, ROWS, Span, after, id_of, mark_of, mark_text, parse, value_of, version_of,
};
use crate::limits::{ANSWER_TIME_MAX, FILTER_RANGES_MAX};
use crate::lookups::{Gap, Lookups, Scan, all, within};
use crate::store::Target;
use crate::trouble::Trouble;
use mongodb::bson::{RawDocumentBuf, doc};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use stentor_engine::{Key, LOG, LogId, LogRow, OPEN, Query, Record, Rows};
use stentor_store::rules::open_runs;
use stentor_store::{Fault, List, Mark, Memory, OwnedRow, Reader, Reading};

pub(crate) struct MongoReader(pub(crate) Arc<Target>);

impl MongoReader {
    /// The answers to each question.
    fn attempt(&self, asked: &[(Key, Vec<Query>)]) -> Result<Vec<Vec<Rows>>, Trouble> {
        let owners: Vec<_> =
            asked.iter().map(|(owner, queries)| (owner, Keys::of(&owner.into()), queries)).collect();
        let mut latest = Lookups::new(&self.0.connection, Level::Committed);
        let early = latest.complete(&owners, |(owner, keys, queries), lookups| match queries.as_slice() {
            [query @ Query::Record { .. }] => Ok(Some(vec![answer(keys, query, lookups)?])),
            _ if lookups.row(keys.head())?.is_some() => Ok(None),
            _ => {
                let empty = Memory::new();
                Ok(Some(queries.iter().map(|query| empty.query(owner, query)).collect()))
            }
        })?;
        let open = owners.iter().zip(&early).filter(|(_, early)| matches!(early, Ok(None)));
        let open: Vec<_> =
            open.flat_map(|((_, keys, queries), _)| queries.iter().map(move |query| (keys, query))).collect();
        let mut snapshot =
            Lookups::new(&self.0.connection, latest.time.map_or(Level::Committed, Level::Snapshot));
        let late = snapshot.complete(&open, |(keys, query), lookups| answer(keys, query, lookups))?;
        let mut late =
            late.into_iter().map(|rows| rows.unwrap_or_else(|fault| Rows::Failed(fault.to_string())));
        let answers = asked.iter().zip(early).map(|((_, queries), early)| match early {
            Ok(Some(rows)) => rows,
            Ok(None) => late.by_ref().take(queries.len()).collect(),
            Err(fault) => vec![Rows::Failed(fault.to_string()); queries.len()],
        });
        Ok(answers.collect())
    }
}

fn answer(keys: &Keys, query: &Query, lookups: &Lookups<'_>) -> Result<Rows, Gap> {
    let records = |collection, first: &Option<Box<str>>, end: &Option<Box<str>>, is_backward, limit: u32| {
        let all = keys.collection(collection);
        let start = first.as_ref().map_or(all.0, |key| after(&keys.record(collection, key)));
        let spans = vec![(start, end.as_ref().map_or(all.1, |key| keys.record(collection, key)))];
        let found = lookups.scan(Scan {
            spans,
            contact: None,
            is_backward,
            has_values: true,
            limit: limit as usize,
        })?;
        Ok(Rows::Records(found.into_iter().map(record).collect::<Result<_, _>>()?))
    };
    // Each run is given by its first and its last id.
    let log = |runs: &[(u64, u64)], contact: Option<&str>, is_backward, limit: u32| {
        let generation = lookups.head(keys)?.unwrap_or_default().generation;
        let spans =
            runs.iter().map(|(first, last)| keys.entries(generation, LogId(*first), LogId(*last))).collect();
        let contact = contact.map(Into::into);
        let found =
            lookups.scan(Scan { spans, contact, is_backward, has_values: true, limit: limit as usize })?;
        Ok(Rows::Log(found.into_iter().map(entry).collect::<Result<_, _>>()?))
    };
    let between =
        |after: LogId, before: LogId| Vec::from_iter(after.0.checked_add(1).zip(before.0.checked_sub(1)));
    match query {
        Query::Record { collection, key } => {
            Ok(Rows::Record(lookups.row(keys.record(collection.0, key))?.map(record).transpose()?))
        }
        Query::RecordsNamed { collection, keys: names } => {
            let found = all(names.iter().map(|name| lookups.row(keys.record(collection.0, name))))?;
            Ok(Rows::Records(found.into_iter().flatten().map(record).collect::<Result<_, _>>()?))
        }
        Query::Records { collection, after, limit } => records(collection.0, after, &None, false, *limit),
        Query::RecordsBetween { collection, after, before, is_backward, limit } => {
            records(collection.0, after, before, *is_backward, *limit)
        }
        Query::LogAfter { after, limit } => log(&between(*after, LogId::END), None, false, *limit),
        Query::LogBefore { before, limit } => {
            log(&between(LogId(0), before.unwrap_or(LogId::END)), None, true, *limit)
        }
        Query::LogBetween { contact, after, before, is_backward, limit } => {
            log(&between(*after, *before), contact.as_deref(), *is_backward, *limit)
        }
        Query::LogOpen { limit } => {
            let (head, runs) = (lookups.head(keys), lookups.row(keys.record(LOG.0, OPEN)));
            let runs = head.and(runs)?.map(|runs| value_of(runs)).transpose()?;
            log(&open_runs(runs.as_deref())?, None, false, *limit)
        }
        Query::Tail => Ok(Rows::Tail(lookups.tail(keys, &lookups.head(keys)?.unwrap_or_default())?)),
        Query::Of(..) | Query::Paced(_) => {
            Err(Fault::Corrupt("a question that the readers have not split").into())
        }
    }
}

fn record(document: &RawDocumentBuf) -> Result<Record, Fault> {
    let (_, Place::Record { key, .. }) = parse(document)? else {
        return Err(Fault::Corrupt("a row that is no record"));
    };
    Ok(Record { key: key.into(), version: version_of(document)?, value: value_of(document)? })
}

fn entry(document: &RawDocumentBuf) -> Result<LogRow, Fault> {
    Ok(LogRow { id: id_of(document)?, value: value_of(document)? })
}

impl Reader for MongoReader {
    fn query(&self, owner: &Key, queries: &[Query]) -> Vec<Rows> {
        let mut answers = Vec::new();
        self.query_all(&[(owner.clone(), queries.to_vec())], &mut |_, rows| answers = rows);
        answers
    }

    fn query_all(&self, asked: &[(Key, Vec<Query>)], answer: &mut (dyn FnMut(usize, Vec<Rows>) + Send)) {
        let answers = self.0.patiently(|| self.attempt(asked)).unwrap_or_else(|trouble| {
            asked.iter().map(|(_, queries)| vec![Rows::Failed(trouble.to_string()); queries.len()]).collect()
        });
        answers.into_iter().enumerate().for_each(|(at, rows)| answer(at, rows));
    }

    fn reading(&self) -> Reading {
        Reading {
            readers: self.0.config.readers.unwrap_or_else(|| Reading::default().readers),
            is_batched: true,
        }
    }

    fn statements(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.0.connection.statements)
    }

    fn format(&self) -> Arc<dyn stentor_store::Format> {
        Arc::new(crate::level::MongoFormat(Arc::clone(&self.0)))
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        export::rows(&self.0, each)
    }

    /// Marks are beside their owners, so each shard is asked for a page.
    fn marks(&self, list: &List, last: Option<&Mark>, limit: usize) -> Result<Vec<Mark>, Fault> {
        let ranges = list.ranges(last.map(Mark::key).as_deref());
        let spans: Vec<Span> =
            ranges.iter().map(|(start, end)| (after(&mark_text(start)), mark_text(end))).collect();
        let mut marks = Vec::new();
        for spans in spans.chunks(FILTER_RANGES_MAX) {
            let rest = i64::try_from(limit.saturating_sub(marks.len())).unwrap_or(i64::MAX);
            if rest == 0 {
                break;
            }
            let filter = within("m", spans);
            let find = doc! { "find": ROWS, "filter": filter, "hint": BY_MARK, "sort": { "m": 1 }, "limit": rest, "batchSize": rest };
            let found = self.0.patiently(|| {
                self.0.connection.find(find.clone(), Level::Committed, ANSWER_TIME_MAX).wait()
            })?;
            for document in &found.documents {
                marks.push(mark_of(document)?);
            }
        }
        Ok(marks)
    }
}
