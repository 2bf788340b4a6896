//! One statement for many queries, of any owners and kinds. A statement sees one state of the database, so it needs no
//! transaction.
//!
//! A query is one *read*, or one for each record that it names. A read takes one range of an index. The statement has a
//! part for each kind of read, which gets its reads as arrays. Parts without reads are left out, because they would
//! cost the database time.

use super::names;
use super::statement::unnest;
use bytes::Bytes;
use std::sync::OnceLock;
use stentor_engine::{Collection, EntityKey, LogId, LogRow, QueryResult, StoreQuery, StoredRecord};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Error, Row};

/// A kind of read. Its number is its index in [`PARTS`].
#[derive(Clone, Copy, Debug)]
enum ReadKind {
    Records,
    RecordsBackward,
    Forward,
    Backward,
    ContactForward,
    ContactBackward,
    Open,
    Tail,
}

/// A column of the reads of one kind.
#[derive(Clone, Copy, Debug)]
enum ReadColumn {
    /// The number of the read in the statement.
    Ix,
    Owner,
    /// The maximum number of rows.
    Limit,
    /// A collection, or a contact.
    Name,
    /// The first key, and the first one after the range.
    First,
    End,
    /// The ids before the first entry and after the last.
    After,
    Before,
}

use ReadColumn::{After, Before, End, First, Ix, Limit, Name, Owner};

const ENTRY: &str = "NULL::bytea, NULL::bytea, id, value";

/// The entries with a contact, in this order of their ids. There is a branch for each of the two indexes that a log may
/// have (`sql/0010.sql`), and only one of them runs.
///
/// Two chats can have the same hash, so the second branch also compares the names. `IS TRUE` keeps the planner from
/// using the primary key for that, which would read the owner's other chats too. `log_of` would allow it, so the
/// branch applies the floor of an erased log itself.
macro_rules! entries_with_contact {
    ($order:literal) => {
        concat!(
            "((SELECT id, value FROM log_of(q.owner) \
               WHERE (SELECT to_regclass('log_by_contact')) IS NOT NULL \
                   AND contact = q.name AND id > q.after AND id < q.before \
               ORDER BY id ",
            $order,
            " LIMIT q.most) UNION ALL (\
               SELECT id, value FROM log \
               WHERE (SELECT to_regclass('log_by_contact')) IS NULL AND contact IS NOT NULL \
                   AND hashtextextended(encode(owner || contact, 'hex'), 0) \
                       = hashtextextended(encode(q.owner || q.name, 'hex'), 0) \
                   AND (owner = q.owner AND contact = q.name) IS TRUE AND id > q.after AND id < q.before \
                   AND id >= coalesce((SELECT below FROM erasures WHERE owner = q.owner), 0) \
               ORDER BY id ",
            $order,
            " LIMIT q.most)) AS entries"
        )
    };
}

/// For each kind: the columns of its reads `q`, those of its rows, and where the rows of one read are. All rows
/// have a key, a long key, a number and a value.
const PARTS: [(&[ReadColumn], &str, &str); 8] = [
    (
        &[Ix, Owner, Limit, Name, First, End],
        "key, long_key, version, value",
        "records WHERE owner = q.owner AND collection = q.name AND key >= q.first AND key < q.stop \
         ORDER BY key LIMIT q.most",
    ),
    (
        &[Ix, Owner, Limit, Name, First, End],
        "key, long_key, version, value",
        "records WHERE owner = q.owner AND collection = q.name AND key >= q.first AND key < q.stop \
         ORDER BY key DESC LIMIT q.most",
    ),
    (
        &[Ix, Owner, Limit, After, Before],
        ENTRY,
        "log_of(q.owner) WHERE id > q.after AND id < q.before ORDER BY id LIMIT q.most",
    ),
    (
        &[Ix, Owner, Limit, After, Before],
        ENTRY,
        "log_of(q.owner) WHERE id > q.after AND id < q.before ORDER BY id DESC LIMIT q.most",
    ),
    (&[Ix, Owner, Limit, Name, After, Before], ENTRY, entries_with_contact!("ASC")),
    (&[Ix, Owner, Limit, Name, After, Before], ENTRY, entries_with_contact!("DESC")),
    // A record has the ranges of open entries, in the format of `stentor_engine::UnsettledRanges`.
    (
        &[Ix, Owner, Limit],
        ENTRY,
        "jsonb_array_elements(coalesce((\
             SELECT convert_from(value, 'UTF8')::jsonb -> 'runs' FROM records \
             WHERE owner = q.owner AND collection = 'log' AND key = 'open'\
         ), '[[0, 9223372036854775807]]')) AS runs(run) CROSS JOIN LATERAL (\
             SELECT id, value FROM log_of(q.owner) \
             WHERE id >= (run ->> 0)::bigint AND id <= (run ->> 1)::bigint \
             ORDER BY id LIMIT q.most\
         ) AS entries ORDER BY id LIMIT q.most",
    ),
    (&[Ix, Owner], "NULL::bytea, NULL::bytea, tail, NULL::bytea", "owners WHERE owner = q.owner LIMIT 1"),
];

/// The statement for each set of kinds, by its bits.
static STATEMENTS: [OnceLock<String>; 1 << PARTS.len()] = [const { OnceLock::new() }; 1 << PARTS.len()];

/// Greater than any stored key, since UTF-8 has no such byte.
const AFTER_ALL_KEYS: u8 = 0xff;

impl ReadColumn {
    fn name_and_type(self) -> (&'static str, &'static str) {
        match self {
            Ix => ("ix", "integer"),
            Owner => ("owner", "bytea"),
            Limit => ("most", "bigint"),
            Name => ("name", "bytea"),
            First => ("first", "bytea"),
            End => ("stop", "bytea"),
            After => ("after", "bigint"),
            Before => ("before", "bigint"),
        }
    }
}

/// The reads of one kind. Only the columns of that kind are filled.
#[derive(Debug, Default)]
struct ReadColumns {
    ix: Vec<i32>,
    owner: Vec<Vec<u8>>,
    limit: Vec<i64>,
    name: Vec<Vec<u8>>,
    first: Vec<Vec<u8>>,
    end: Vec<Vec<u8>>,
    after: Vec<i64>,
    before: Vec<i64>,
}

impl ReadColumns {
    fn push(&mut self, ix: i32, owner: &[u8], range: ReadRange<'_>, limit: u32) {
        self.ix.push(ix);
        self.owner.push(owner.into());
        self.limit.push(limit.into());
        match range {
            ReadRange::Keys(collection, first, end) => {
                self.name.push(collection.into());
                self.first.push(first);
                self.end.push(end);
            }
            ReadRange::Ids(contact, after, before) => {
                self.name.extend(contact.map(Vec::from));
                self.after.push(i64::try_from(after.0).unwrap_or(i64::MAX));
                self.before.push(i64::try_from(before.0).unwrap_or(i64::MAX));
            }
            ReadRange::Whole => {}
        }
    }

    fn get(&self, column: ReadColumn) -> &(dyn ToSql + Sync) {
        match column {
            Ix => &self.ix,
            Owner => &self.owner,
            Limit => &self.limit,
            Name => &self.name,
            First => &self.first,
            End => &self.end,
            After => &self.after,
            Before => &self.before,
        }
    }
}

/// The rows of a read.
enum ReadRange<'a> {
    /// Records of a collection, from the first key to before the second.
    Keys(&'a str, Vec<u8>, Vec<u8>),
    /// Entries between two ids, of one contact or of all.
    Ids(Option<&'a str>, LogId, LogId),
    Whole,
}

impl ReadRange<'_> {
    fn from_key(collection: Collection, key: &str) -> Self {
        Self::Keys(collection.0, names::key(key).into_owned(), next_key(key))
    }

    fn between_keys(collection: Collection, after: Option<&str>, before: Option<&str>) -> Self {
        let end = before.map_or_else(|| vec![AFTER_ALL_KEYS], |before| names::key(before).into_owned());
        Self::Keys(collection.0, after.map(next_key).unwrap_or_default(), end)
    }
}

/// The next key in order, which is this key followed by a zero byte.
fn next_key(key: &str) -> Vec<u8> {
    [&*names::key(key), &[0]].concat()
}

/// Passes each read of a query to `read`, with its kind and its limit.
fn reads<'a>(query: &'a StoreQuery, mut read: impl FnMut(ReadKind, ReadRange<'a>, u32)) {
    match query {
        StoreQuery::Record { collection, key } => {
            read(ReadKind::Records, ReadRange::from_key(*collection, key), 1)
        }
        StoreQuery::RecordsByKey { collection, keys } => {
            for key in keys.iter() {
                read(ReadKind::Records, ReadRange::from_key(*collection, key), 1);
            }
        }
        StoreQuery::Records { collection, after, limit } => {
            read(ReadKind::Records, ReadRange::between_keys(*collection, after.as_deref(), None), *limit);
        }
        StoreQuery::RecordsBetween { collection, after, before, is_backward, limit } => {
            let kind = if *is_backward { ReadKind::RecordsBackward } else { ReadKind::Records };
            read(kind, ReadRange::between_keys(*collection, after.as_deref(), before.as_deref()), *limit);
        }
        StoreQuery::LogAfter { after, limit } => {
            read(ReadKind::Forward, ReadRange::Ids(None, *after, LogId::END), *limit)
        }
        StoreQuery::LogBefore { before, limit } => {
            read(ReadKind::Backward, ReadRange::Ids(None, LogId(0), before.unwrap_or(LogId::END)), *limit);
        }
        StoreQuery::LogBetween { contact, after, before, is_backward, limit } => {
            let kind = match (contact.is_some(), is_backward) {
                (false, false) => ReadKind::Forward,
                (false, true) => ReadKind::Backward,
                (true, false) => ReadKind::ContactForward,
                (true, true) => ReadKind::ContactBackward,
            };
            read(kind, ReadRange::Ids(contact.as_deref(), *after, *before), *limit);
        }
        StoreQuery::LogOpen { limit } => read(ReadKind::Open, ReadRange::Whole, *limit),
        StoreQuery::Tail | StoreQuery::ForOwner(..) | StoreQuery::Throttled(_) => {
            read(ReadKind::Tail, ReadRange::Whole, 1)
        }
    }
}

/// The statement for some requests, each an owner with its queries.
pub(super) struct SelectStatement<'a> {
    requests: &'a [(EntityKey, Vec<StoreQuery>)],
    parts: [ReadColumns; PARTS.len()],
}

impl<'a> SelectStatement<'a> {
    pub(super) fn new(requests: &'a [(EntityKey, Vec<StoreQuery>)]) -> Self {
        let mut parts: [ReadColumns; PARTS.len()] = Default::default();
        let mut ix = 0;
        for (owner, queries) in requests {
            let (kind, address) = owner.parts();
            let name = names::name(kind, address);
            let owner = names::owner(&name);
            for query in queries {
                reads(query, |kind, range, limit| {
                    if let Some(columns) = parts.get_mut(kind as usize) {
                        columns.push(ix, &owner, range, limit);
                    }
                    ix += 1;
                });
            }
        }
        Self { requests, parts }
    }

    /// The statement. `None` if nothing is to be read.
    pub(super) fn statement(&self) -> Option<&'static str> {
        let kinds = self.parts.iter().rev().fold(0, |bits, part| bits * 2 + usize::from(!part.ix.is_empty()));
        if kinds == 0 {
            return None;
        }
        let statement = STATEMENTS.get(kinds)?;
        Some(statement.get_or_init(|| render(kinds)))
    }

    /// The parameters of the statement.
    pub(super) fn parameters(&self) -> Vec<&(dyn ToSql + Sync)> {
        let used_parts = self.parts.iter().zip(&PARTS).filter(|(part, _)| !part.ix.is_empty());
        used_parts.flat_map(|(part, (columns, ..))| columns.iter().map(|column| part.get(*column))).collect()
    }

    /// The results of each request, from the rows of the statement.
    ///
    /// # Errors
    /// A column has another type than this program gave it.
    pub(super) fn results(&self, rows: &[Row]) -> Result<Vec<Vec<QueryResult>>, Error> {
        let mut found: Vec<Vec<&Row>> = vec![Vec::new(); self.parts.iter().map(|part| part.ix.len()).sum()];
        for row in rows {
            let ix = row.try_get::<_, i32>(0)?.unsigned_abs() as usize;
            if let Some(read_rows) = found.get_mut(ix) {
                read_rows.push(row);
            }
        }
        let mut found = found.into_iter();
        let request_results = |(_, queries): &(EntityKey, Vec<StoreQuery>)| {
            queries.iter().map(|query| build_result(query, &mut found)).collect()
        };
        self.requests.iter().map(request_results).collect()
    }
}

fn render(kinds: usize) -> String {
    let mut numbers = 1..;
    let used_parts = PARTS.iter().enumerate().filter(|(at, _)| kinds & (1 << at) != 0);
    let part = |(_, (columns, row, source)): (usize, &(&[ReadColumn], &str, &str))| {
        let columns = || columns.iter().map(|column| column.name_and_type());
        let arrays: Vec<String> =
            columns().zip(&mut numbers).map(|((_, of), n)| format!("${n}::{of}[]")).collect();
        let names: Vec<&str> = columns().map(|(name, _)| name).collect();
        let reads = unnest(&arrays);
        let names = names.join(", ");
        format!(
            "SELECT q.ix, r.* FROM {reads} AS q({names}) \
             CROSS JOIN LATERAL (SELECT {row} FROM {source}) AS r(key, long_key, number, value)"
        )
    };
    used_parts.map(part).collect::<Vec<_>>().join(" UNION ALL ")
}

/// The result of a query, from the rows of the next reads. The statement promises no order, so they are sorted here.
fn build_result<'a>(
    query: &StoreQuery,
    found: &mut impl Iterator<Item = Vec<&'a Row>>,
) -> Result<QueryResult, Error> {
    let count = if let StoreQuery::RecordsByKey { keys, .. } = query { keys.len() } else { 1 };
    let mut rows: Vec<&Row> = found.take(count).flatten().collect();
    match query {
        StoreQuery::Record { .. } => {
            return rows.pop().map(record).transpose().map(QueryResult::Record);
        }
        StoreQuery::Tail => {
            return rows.pop().map_or(Ok(0), number).map(|tail| QueryResult::Tail(LogId(tail)));
        }
        StoreQuery::ForOwner(..) | StoreQuery::Throttled(_) => {
            return Ok(QueryResult::Failed("a question that the readers have not split".to_owned()));
        }
        StoreQuery::RecordsByKey { .. } => {}
        StoreQuery::Records { .. } | StoreQuery::RecordsBetween { .. } => {
            rows.sort_by_key(|row| row.try_get::<_, &[u8]>(1).unwrap_or_default());
        }
        StoreQuery::LogAfter { .. }
        | StoreQuery::LogBefore { .. }
        | StoreQuery::LogBetween { .. }
        | StoreQuery::LogOpen { .. } => {
            rows.sort_by_key(|row| number(row).unwrap_or_default());
        }
    }
    if let StoreQuery::LogBefore { .. }
    | StoreQuery::LogBetween { is_backward: true, .. }
    | StoreQuery::RecordsBetween { is_backward: true, .. } = query
    {
        rows.reverse();
    }
    match query {
        StoreQuery::Records { .. } | StoreQuery::RecordsBetween { .. } | StoreQuery::RecordsByKey { .. } => {
            rows.into_iter().map(record).collect::<Result<_, _>>().map(QueryResult::Records)
        }
        _ => rows.into_iter().map(entry).collect::<Result<_, _>>().map(QueryResult::Log),
    }
}

fn record(row: &Row) -> Result<StoredRecord, Error> {
    let short: &[u8] = row.try_get(1)?;
    let long: Option<&[u8]> = row.try_get(2)?;
    // Stored keys are always valid strings.
    let key = String::from_utf8_lossy(long.unwrap_or(short)).into();
    Ok(StoredRecord { key, version: number(row)?, value: value(row)? })
}

fn entry(row: &Row) -> Result<LogRow, Error> {
    Ok(LogRow::new(LogId(number(row)?), value(row)?))
}

fn number(row: &Row) -> Result<u64, Error> {
    row.try_get(3).map(i64::unsigned_abs)
}

fn value(row: &Row) -> Result<Bytes, Error> {
    row.try_get(4).map(Bytes::copy_from_slice)
}
