//! The reading side. It has its own connection, which is opened for the first question.

use super::config::Target;
use super::export;
use super::names;
use super::session::{Live, Purpose, Session, Trouble, outside};
use crate::backend::{Fault, Having, Reader};
use crate::row::{OwnedRow, Owner};
use bytes::Bytes;
use futures_util::future::{join_all, join3};
use std::borrow::Cow;
use std::sync::{Arc, Mutex, PoisonError};
use stentor_engine::{Collection, Key, LogId, LogRow, Query, Record, Rows, Slot};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Error, Row, Statement};

const RECORD: &str =
    "SELECT key, long_key, version, value FROM records WHERE owner = $1 AND collection = $2 AND key = $3";
const RECORDS: &str = "SELECT key, long_key, version, value FROM records \
                       WHERE owner = $1 AND collection = $2 AND key >= $3 ORDER BY key LIMIT $4";
const RECORDS_BETWEEN: &str = "SELECT key, long_key, version, value FROM records \
    WHERE owner = $1 AND collection = $2 AND key >= $3 AND key < $4 ORDER BY key LIMIT $5";
const RECORDS_BETWEEN_BACK: &str = "SELECT key, long_key, version, value FROM records \
    WHERE owner = $1 AND collection = $2 AND key >= $3 AND key < $4 ORDER BY key DESC LIMIT $5";
/// One look-up for each name. With `= ANY`, the planner may read the whole collection, since most are small.
const RECORDS_NAMED: &str = "SELECT found.* FROM unnest($3::bytea[]) WITH ORDINALITY AS named (name, place) \
    CROSS JOIN LATERAL (\
        SELECT key, long_key, version, value FROM records \
        WHERE owner = $1 AND collection = $2 AND key = named.name LIMIT 1\
    ) AS found ORDER BY named.place";
const LOG_AFTER: &str = "SELECT id, value FROM log_of($1) WHERE id > $2 ORDER BY id LIMIT $3";
const LOG_BEFORE: &str = "SELECT id, value FROM log_of($1) WHERE id < $2 ORDER BY id DESC LIMIT $3";
const BETWEEN: &str = "SELECT id, value FROM log_of($1) WHERE id > $2 AND id < $3 ORDER BY id LIMIT $4";
const BETWEEN_BACK: &str =
    "SELECT id, value FROM log_of($1) WHERE id > $2 AND id < $3 ORDER BY id DESC LIMIT $4";
const OF_CONTACT: &str = "SELECT id, value FROM log_of($1) \
    WHERE id > $2 AND id < $3 AND contact = $5 ORDER BY contact, id LIMIT $4";
const OF_CONTACT_BACK: &str = "SELECT id, value FROM log_of($1) \
    WHERE id > $2 AND id < $3 AND contact = $5 ORDER BY contact DESC, id DESC LIMIT $4";
/// A record has the ranges of open entries, in the format of [`stentor_engine::OpenRuns`].
const LOG_OPEN: &str = "WITH open AS (\
        SELECT convert_from(value, 'UTF8')::jsonb AS said FROM records \
        WHERE owner = $1 AND collection = 'log' AND key = 'open' \
    ), runs AS (\
        SELECT (run ->> 0)::bigint AS first, (run ->> 1)::bigint AS last \
        FROM open, jsonb_array_elements(said -> 'runs') AS run \
        UNION ALL SELECT 0, 9223372036854775807 WHERE NOT EXISTS (SELECT 1 FROM open) \
    ) \
    SELECT entries.id, entries.value FROM runs CROSS JOIN LATERAL (\
        SELECT id, value FROM log_of($1) WHERE id >= first AND id <= last ORDER BY id LIMIT $2\
    ) AS entries ORDER BY entries.id LIMIT $2";
const TAIL: &str = "SELECT tail FROM owners WHERE owner = $1";

const OWNERS_SENDING: &str = "SELECT name FROM owners o WHERE owner > $1 \
    AND EXISTS (SELECT 1 FROM log_of(o.owner)) \
    AND NOT EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = 'log' AND r.key = 'quiet') \
    ORDER BY owner LIMIT $2";
const OWNERS_WITH_RECORD: &str = "SELECT name FROM owners o WHERE owner > $1 \
    AND EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = $3) ORDER BY owner LIMIT $2";
const OWNERS_OF_SENDING: &str = "SELECT name FROM owners o WHERE owner > $1 AND slot = ANY ($3) \
    AND EXISTS (SELECT 1 FROM log_of(o.owner)) \
    AND NOT EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = 'log' AND r.key = 'quiet') \
    ORDER BY owner LIMIT $2";
const OWNERS_OF_WITH_RECORD: &str = "SELECT name FROM owners o WHERE owner > $1 AND slot = ANY ($3) \
    AND EXISTS (SELECT 1 FROM records r WHERE r.owner = o.owner AND r.collection = $4) ORDER BY owner LIMIT $2";

/// Queries that are sent without waiting for answers. With more, `join_all` would not start all of them in order.
const PIPELINED_MAX: usize = 30;

type Parameter<'a> = Box<dyn ToSql + Sync + 'a>;

pub(super) struct PostgresReader {
    target: Arc<Target>,
    /// A panic in a call does no harm: the next call opens another connection.
    session: Mutex<Option<Session>>,
}

impl PostgresReader {
    pub(super) fn new(target: Arc<Target>) -> Self {
        Self { target, session: Mutex::new(None) }
    }

    fn with<R: Send>(
        &self,
        call: impl FnOnce(&mut Session) -> Result<R, Trouble> + Send,
    ) -> Result<R, Trouble> {
        outside(|| {
            let mut place = self.session.lock().unwrap_or_else(PoisonError::into_inner);
            let io = |error: std::io::Error| Trouble::Refused(error.to_string());
            let mut session = match place.take() {
                Some(session) => session,
                None => Session::new(Arc::clone(&self.target), Purpose::Reader).map_err(io)?,
            };
            let answer = call(&mut session);
            *place = Some(session);
            answer
        })
    }

    fn page(&self, sql: &'static str, parameters: &[&(dyn ToSql + Sync)]) -> Result<Vec<Owner>, Fault> {
        let rows = self.with(|session| {
            session.retry(self.target.patience, async |live| {
                let statement = live.prepared(sql).await?;
                live.client.query(&statement, parameters).await
            })
        });
        let rows = rows.map_err(|trouble| Fault::Engine(trouble.to_string()))?;
        let owner = |row: &Row| names::parsed(row.try_get(0).unwrap_or_default());
        let owners: Option<Vec<_>> = rows.iter().map(owner).collect();
        owners.ok_or(Fault::Corrupt("the name of an owner"))
    }
}

impl Reader for PostgresReader {
    fn query(&self, owner: &Key, queries: &[Query]) -> Vec<Rows> {
        let (kind, address) = owner.parts();
        let name = names::name(kind, address);
        let owner = names::owner(&name);
        let asked: Vec<Asked<'_>> = queries.iter().map(|query| Asked::of(&owner, query)).collect();
        let answers = self
            .with(|session| session.retry(self.target.patience, async |live| answers(live, &asked).await));
        match answers {
            Ok(answers) => queries.iter().zip(&answers).map(|(query, rows)| read(query, rows)).collect(),
            Err(trouble) => queries.iter().map(|_| Rows::Failed(trouble.to_string())).collect(),
        }
    }

    fn rows(&self, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
        export::rows(&self.target, each)
    }

    fn owners(&self, after: Option<&Owner>, limit: usize, having: Having) -> Result<Vec<Owner>, Fault> {
        let (after, limit) = (position(after), count(limit));
        match having {
            Having::Sending => self.page(OWNERS_SENDING, &[&after, &limit]),
            Having::Record(Collection(name)) => {
                self.page(OWNERS_WITH_RECORD, &[&after, &limit, &name.as_bytes()])
            }
        }
    }

    fn owners_of(
        &self,
        slots: &[Slot],
        after: Option<&Owner>,
        limit: usize,
        having: Having,
    ) -> Result<Vec<Owner>, Fault> {
        let slots: Vec<i32> = slots.iter().map(|slot| slot.number().into()).collect();
        let (after, limit) = (position(after), count(limit));
        match having {
            Having::Sending => self.page(OWNERS_OF_SENDING, &[&after, &limit, &slots]),
            Having::Record(Collection(name)) => {
                self.page(OWNERS_OF_WITH_RECORD, &[&after, &limit, &slots, &name.as_bytes()])
            }
        }
    }
}

/// The stored name of the owner after which a page begins. The empty name comes before all others.
fn position(after: Option<&Owner>) -> Vec<u8> {
    after.map(|owner| names::owner(&names::name(owner.kind, &owner.address)).into_owned()).unwrap_or_default()
}

fn count(limit: usize) -> i64 {
    i64::try_from(limit).unwrap_or(i64::MAX)
}

/// A query as SQL.
struct Asked<'a> {
    sql: &'static str,
    parameters: Vec<Parameter<'a>>,
}

impl<'a> Asked<'a> {
    fn of(owner: &'a [u8], query: &'a Query) -> Self {
        let (sql, mut parameters): (_, Vec<Parameter<'a>>) = match query {
            Query::Record { collection, key } => {
                (RECORD, vec![Box::new(collection.0.as_bytes()), bytes(names::key(key))])
            }
            Query::Records { collection, after, limit } => {
                // Appending a zero byte gives the next string in order.
                let from = after.as_ref().map(|after| [&*names::key(after), &[0]].concat());
                let from: Parameter<'a> = Box::new(from.unwrap_or_default());
                (RECORDS, vec![Box::new(collection.0.as_bytes()), from, Box::new(i64::from(*limit))])
            }
            Query::RecordsBetween { collection, after, before, is_backward, limit } => {
                let from = after.as_ref().map(|after| [&*names::key(after), &[0]].concat());
                // No text begins with this byte.
                let end = before.as_ref().map_or(Cow::Borrowed(&[0xff][..]), |before| names::key(before));
                let (from, limit) = (Box::new(from.unwrap_or_default()), Box::new(i64::from(*limit)));
                let sql = if *is_backward { RECORDS_BETWEEN_BACK } else { RECORDS_BETWEEN };
                (sql, vec![Box::new(collection.0.as_bytes()), from, bytes(end), limit])
            }
            Query::RecordsNamed { collection, keys } => {
                let keys: Vec<Cow<'a, [u8]>> = keys.iter().map(|key| names::key(key)).collect();
                (RECORDS_NAMED, vec![Box::new(collection.0.as_bytes()), Box::new(keys)])
            }
            Query::LogAfter { after, limit } => {
                let after = i64::try_from(after.0).unwrap_or(i64::MAX);
                (LOG_AFTER, vec![Box::new(after), Box::new(i64::from(*limit))])
            }
            Query::LogBefore { before, limit } => {
                let before = before.map_or(i64::MAX, |id| i64::try_from(id.0).unwrap_or(i64::MAX));
                (LOG_BEFORE, vec![Box::new(before), Box::new(i64::from(*limit))])
            }
            Query::LogBetween { contact, after, before, is_backward, limit } => {
                let [after, before] = [after, before].map(|id| i64::try_from(id.0).unwrap_or(i64::MAX));
                let mut parameters: Vec<Parameter<'a>> =
                    vec![Box::new(after), Box::new(before), Box::new(i64::from(*limit))];
                parameters.extend(contact.as_ref().map(|contact| bytes(contact.as_bytes().into())));
                let sql = match (contact.is_some(), is_backward) {
                    (false, false) => BETWEEN,
                    (false, true) => BETWEEN_BACK,
                    (true, false) => OF_CONTACT,
                    (true, true) => OF_CONTACT_BACK,
                };
                (sql, parameters)
            }
            Query::LogOpen { limit } => (LOG_OPEN, vec![Box::new(i64::from(*limit))]),
            Query::Tail => (TAIL, vec![]),
        };
        parameters.insert(0, Box::new(owner));
        Self { sql, parameters }
    }
}

fn bytes<'a>(name: Cow<'a, [u8]>) -> Parameter<'a> {
    Box::new(name)
}

/// Sends all queries in one round trip. Several queries are one transaction, so that they see the same state.
async fn answers(live: &mut Live, asked: &[Asked<'_>]) -> Result<Vec<Vec<Row>>, Error> {
    let mut statements: Vec<(Statement, &[Parameter<'_>])> = Vec::with_capacity(asked.len());
    for Asked { sql, parameters } in asked {
        statements.push((live.prepared(sql).await?, parameters));
    }
    let client = &live.client;
    let query = async |(statement, parameters): &(Statement, &[Parameter<'_>])| {
        let parameters: Vec<&(dyn ToSql + Sync)> = parameters.iter().map(|value| &**value).collect();
        client.query(statement, &parameters).await
    };
    if let [one] = &statements[..] {
        return Ok(vec![query(one).await?]);
    }
    let begin = client.batch_execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY");
    if statements.len() > PIPELINED_MAX {
        begin.await?;
        let mut answers = Vec::with_capacity(statements.len());
        for statement in &statements {
            answers.push(query(statement).await?);
        }
        client.batch_execute("COMMIT").await?;
        return Ok(answers);
    }
    // They are sent in the order in which they are first polled.
    let queries = join_all(statements.iter().map(query));
    let (begun, answers, ended) = join3(begin, queries, client.batch_execute("COMMIT")).await;
    begun.and(ended)?;
    answers.into_iter().collect()
}

fn read(query: &Query, rows: &[Row]) -> Rows {
    let read = match query {
        Query::Record { .. } => rows.first().map(record).transpose().map(Rows::Record),
        Query::Records { .. } | Query::RecordsBetween { .. } | Query::RecordsNamed { .. } => {
            rows.iter().map(record).collect::<Result<_, _>>().map(Rows::Records)
        }
        Query::LogAfter { .. }
        | Query::LogBefore { .. }
        | Query::LogBetween { .. }
        | Query::LogOpen { .. } => rows.iter().map(log_row).collect::<Result<_, _>>().map(Rows::Log),
        Query::Tail => rows.first().map_or(Ok(LogId(0)), |row| row.try_get(0).map(id)).map(Rows::Tail),
    };
    read.unwrap_or_else(|error| Rows::Failed(error.to_string()))
}

fn record(row: &Row) -> Result<Record, Error> {
    let version: i64 = row.try_get(2)?;
    Ok(Record { key: key(row)?, version: version.unsigned_abs(), value: value(row, 3)? })
}

fn log_row(row: &Row) -> Result<LogRow, Error> {
    Ok(LogRow { id: id(row.try_get(0)?), value: value(row, 1)? })
}

fn id(id: i64) -> LogId {
    LogId(id.unsigned_abs())
}

fn value(row: &Row, at: usize) -> Result<Bytes, Error> {
    row.try_get(at).map(Bytes::copy_from_slice)
}

/// The key from the first two columns. Stored keys are always valid strings.
fn key(row: &Row) -> Result<Box<str>, Error> {
    let (short, long): (&[u8], Option<&[u8]>) = (row.try_get(0)?, row.try_get(1)?);
    Ok(String::from_utf8_lossy(long.unwrap_or(short)).into())
}
