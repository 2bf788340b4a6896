//! Reads all rows of one state, as the answer to one statement. The database sends them as fast as they are taken,
//! without a round trip in between.

use super::config::Target;
use super::names;
use super::session::{Purpose, Session, Trouble, outside};
use crate::backend::Fault;
use crate::row::{OwnedRow, Row};
use bytes::Bytes;
use futures_util::TryStreamExt;
use std::pin::Pin;
use std::sync::Arc;
use stentor_engine::LogId;
use tokio_postgres::types::FromSql;
use tokio_postgres::{Error, RowStream};

/// Rows that are taken from the connection in one go.
const PORTION_ROWS_MAX: usize = 4_096;
/// Their bytes, above which a portion gets no further row.
const PORTION_BYTES_MAX: usize = 1024 * 1024;

/// The statement lasts as long as the export. Only each portion has a time limit. Without sorting, the only plan walks
/// along the indexes, so the first row comes at once.
const SETTINGS: &str =
    "SET statement_timeout = 0; SET enable_sort = off; SET max_parallel_workers_per_gather = 0";

/// Each owner's entries, records and tail. The columns are the owner's name, the id or version, the value, the contact
/// or key, and the collection. A tail has no value, and only a record has a collection.
const ROWS: &str = "SELECT o.name, r.* FROM owners o CROSS JOIN LATERAL (
        (SELECT id, value, contact, NULL::bytea FROM log_of(o.owner) ORDER BY id)
        UNION ALL (
            SELECT version, value, coalesce(long_key, key), collection FROM records
            WHERE owner = o.owner ORDER BY collection, key
        )
        UNION ALL SELECT o.tail, NULL, NULL, NULL WHERE o.tail > 0
    ) AS r ORDER BY o.owner";

/// See [`crate::Reader::rows`].
pub(super) fn rows(target: &Arc<Target>, each: &mut dyn FnMut(OwnedRow) -> bool) -> Result<(), Fault> {
    let mut session = Session::new(Arc::clone(target), Purpose::Reader)?;
    let begun = outside(|| {
        session.retry(target.patience, async |live| {
            live.client.batch_execute(SETTINGS).await?;
            live.client.query_raw(ROWS, [0_i32; 0]).await
        })
    });
    let (mut stream, mut is_ended) = (Box::pin(begun.map_err(fault)?), false);
    while !is_ended {
        // Not repeated: the statement ends with the connection.
        let taken = outside(|| session.run(target.answer_time, async |_| portion(stream.as_mut()).await));
        let rows;
        (rows, is_ended) = taken.map_err(fault)?;
        for row in &rows {
            if !each(read(row)?) {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The next rows, and whether they are the last.
async fn portion(mut stream: Pin<&mut RowStream>) -> Result<(Vec<tokio_postgres::Row>, bool), Error> {
    let (mut rows, mut bytes) = (Vec::new(), 0);
    while rows.len() < PORTION_ROWS_MAX && bytes < PORTION_BYTES_MAX {
        let Some(row) = stream.try_next().await? else { return Ok((rows, true)) };
        bytes += row.raw_size_bytes();
        rows.push(row);
    }
    Ok((rows, false))
}

fn read(row: &tokio_postgres::Row) -> Result<OwnedRow, Fault> {
    let owner = names::parsed(get(row, 0)?).ok_or(Fault::Corrupt("the name of an owner"))?;
    let number = get::<i64>(row, 1)?.unsigned_abs();
    let value = get::<Option<&[u8]>>(row, 2)?.map(Bytes::copy_from_slice);
    let row = match (value, text(row, 3)?, text(row, 4)?) {
        (None, ..) => Row::Tail(LogId(number)),
        (Some(value), contact, None) => Row::Entry { id: LogId(number), contact, value },
        (Some(value), key, Some(collection)) => {
            Row::Record { collection, key: key.unwrap_or_default(), version: number, value }
        }
    };
    Ok(OwnedRow { owner, row })
}

fn fault(trouble: Trouble) -> Fault {
    Fault::Engine(trouble.to_string())
}

fn get<'a, T: FromSql<'a>>(row: &'a tokio_postgres::Row, at: usize) -> Result<T, Fault> {
    row.try_get(at).map_err(|error| Fault::Engine(error.to_string()))
}

fn text(row: &tokio_postgres::Row, at: usize) -> Result<Option<Box<str>>, Fault> {
    Ok(get::<Option<&[u8]>>(row, at)?.map(|bytes| String::from_utf8_lossy(bytes).into()))
}
