//! Reads all rows of one state, as the result of one statement. The database streams them as fast as they are consumed,
//! without a round trip in between.

use super::config::PostgresContext;
use super::names;
use super::session::{ConnectionPurpose, DatabaseError, PostgresSession, run_blocking};
use crate::backend::StoreError;
use crate::row::{OwnedRow, StoredRow};
use bytes::Bytes;
use futures_util::TryStreamExt;
use std::pin::Pin;
use std::sync::Arc;
use stentor_engine::LogId;
use tokio_postgres::types::FromSql;
use tokio_postgres::{Error, RowStream};

/// The maximum number of rows in one batch that is read from the connection.
const BATCH_ROWS_MAX: usize = 4_096;
/// The size in bytes above which a batch gets no further row.
const BATCH_BYTES_MAX: usize = 1024 * 1024;

/// The statement lasts as long as the export. Only each batch has a timeout. Without sorting, the only plan walks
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

/// Implements [`crate::StoreReader::rows`] for PostgreSQL.
pub(super) fn rows(
    context: &Arc<PostgresContext>,
    each: &mut dyn FnMut(OwnedRow) -> bool,
) -> Result<(), StoreError> {
    let mut session = PostgresSession::new(Arc::clone(context), ConnectionPurpose::Reader)?;
    let begun = run_blocking(|| {
        session.retry(context.retry_timeout, async |live| {
            live.client.batch_execute(SETTINGS).await?;
            live.client.query_raw(ROWS, [0_i32; 0]).await
        })
    });
    let mut stream = Box::pin(begun.map_err(to_store_error)?);
    let mut is_ended = false;
    while !is_ended {
        // No retry: the statement ends with the connection.
        let taken = run_blocking(|| {
            session.run(context.statement_timeout, async |_| next_batch(stream.as_mut()).await)
        });
        let (rows, is_last) = taken.map_err(to_store_error)?;
        is_ended = is_last;
        for row in &rows {
            if !each(read(row)?) {
                return Ok(());
            }
        }
    }
    Ok(())
}

/// The next rows, and whether they are the last.
async fn next_batch(mut stream: Pin<&mut RowStream>) -> Result<(Vec<tokio_postgres::Row>, bool), Error> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    while rows.len() < BATCH_ROWS_MAX && bytes < BATCH_BYTES_MAX {
        let Some(row) = stream.try_next().await? else { return Ok((rows, true)) };
        bytes += row.raw_size_bytes();
        rows.push(row);
    }
    Ok((rows, false))
}

fn read(row: &tokio_postgres::Row) -> Result<OwnedRow, StoreError> {
    let owner = names::parsed(get(row, 0)?).ok_or(StoreError::Corrupt("the name of an owner"))?;
    let number = get::<i64>(row, 1)?.unsigned_abs();
    let value = get::<Option<&[u8]>>(row, 2)?.map(Bytes::copy_from_slice);
    let row = match (value, text(row, 3)?, text(row, 4)?) {
        (None, ..) => StoredRow::Tail(LogId(number)),
        (Some(value), contact, None) => StoredRow::Entry { id: LogId(number), contact, value },
        (Some(value), key, Some(collection)) => {
            StoredRow::Record { collection, key: key.unwrap_or_default(), version: number, value }
        }
    };
    Ok(OwnedRow { owner, row })
}

fn to_store_error(error: DatabaseError) -> StoreError {
    StoreError::Engine(error.to_string())
}

fn get<'a, T: FromSql<'a>>(row: &'a tokio_postgres::Row, at: usize) -> Result<T, StoreError> {
    row.try_get(at).map_err(|error| StoreError::Engine(error.to_string()))
}

fn text(row: &tokio_postgres::Row, at: usize) -> Result<Option<Box<str>>, StoreError> {
    Ok(get::<Option<&[u8]>>(row, at)?.map(|bytes| String::from_utf8_lossy(bytes).into()))
}
