//! Creates the tables, and migrates those that are older than format levels. Only `level.rs` migrates them further.

use super::config::{PostgresContext, PostgresOpenError};
use super::session::{DatabaseError, PostgresConnection, PostgresSession};
use crate::format::LevelNumbering;
use std::time::Duration;
use stentor_engine::FormatLevel;
use tokio_postgres::{Error, Transaction};

/// Each entry migrates the tables from the version before. Versions are counted from 1.
///
/// From version 8 on, an entry runs while members work, so it must be quick. It only adds, and may be repeated: a restore
/// gives new tables the version of its backup.
const MIGRATIONS: &[&str] = &[
    include_str!("sql/0001.sql"),
    include_str!("sql/0002.sql"),
    include_str!("sql/0003.sql"),
    include_str!("sql/0004.sql"),
    include_str!("sql/0005.sql"),
    include_str!("sql/0006.sql"),
    include_str!("sql/0007.sql"),
    include_str!("sql/0008.sql"),
    include_str!("sql/0009.sql"),
    include_str!("sql/0010.sql"),
    include_str!("sql/0011.sql"),
    include_str!("sql/0012.sql"),
    include_str!("sql/0013.sql"),
    include_str!("sql/0014.sql"),
];

/// The versions of the format levels.
pub(super) const VERSIONS: LevelNumbering = LevelNumbering(7);

const _: () =
    assert!(MIGRATIONS.len() == VERSIONS.number(FormatLevel::NEWEST) as usize, "each level has a version");

/// The longest time for the update of the tables to a new version. It may have to create an index of all messages.
const MIGRATION_TIMEOUT: Duration = Duration::from_secs(4 * 3_600);

/// The name in quotes for SQL.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Creates or migrates the tables. Several members may do this at the same time.
pub(super) fn run(session: &mut PostgresSession, context: &PostgresContext) -> Result<(), PostgresOpenError> {
    let known = version_of(FormatLevel::NEWEST);
    let failed = |error: DatabaseError| PostgresOpenError::Database {
        location: context.location.clone(),
        reason: error.to_string(),
    };
    // If two members create a schema or a table at the same time, one of them gets a uniqueness error, even with `IF
    // NOT EXISTS`.
    let mut tries = 0..3;
    loop {
        match session
            .retry(context.retry_timeout, async |live| create_version_table(live, &context.schema).await)
        {
            Ok(()) => break,
            Err(error) if error.is_permanent() && tries.next().is_some() => {}
            Err(error) => return Err(failed(error)),
        }
    }
    let found = session.retry(context.retry_timeout, version).map_err(failed)?;
    let is_behind = found < version_at_start(found);
    if is_behind && found > 0 {
        tracing::info!("migrating the database's tables; with many messages this takes minutes");
    }
    let time = if is_behind { MIGRATION_TIMEOUT } else { context.statement_timeout };
    let found =
        session.retry_each(context.retry_timeout, time, async |live| migrate(live).await).map_err(failed)?;
    if found > known {
        return Err(PostgresOpenError::Newer { found, known });
    }
    super::owner_index::migrate(session, context).map_err(failed)
}

async fn create_version_table(connection: &mut PostgresConnection, schema: &str) -> Result<(), Error> {
    let is_there = "SELECT 1 FROM schema_version";
    if connection.client.simple_query(is_there).await.is_ok() {
        return Ok(());
    }
    // A user with access to a schema may not be allowed to create one, even if it exists.
    let named = "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1";
    let is_made = connection.client.query_opt(named, &[&schema]).await?.is_some();
    let schema = quoted(schema);
    let make = if is_made { String::new() } else { format!("CREATE SCHEMA IF NOT EXISTS {schema};") };
    let sql = format!(
        "{make}
         CREATE TABLE IF NOT EXISTS {schema}.schema_version (
             is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only), version integer NOT NULL
         );
         INSERT INTO {schema}.schema_version (version) VALUES (0) ON CONFLICT DO NOTHING"
    );
    connection.client.batch_execute(&sql).await
}

/// Migrates the tables, and returns the version before. If several members call it, one migrates and the others wait.
async fn migrate(connection: &mut PostgresConnection) -> Result<i32, Error> {
    let transaction = connection.client.transaction().await?;
    transaction.batch_execute("SET LOCAL statement_timeout = 0").await?;
    let found = lock_version(&transaction).await?;
    apply(&transaction, found, version_at_start(found)).await?;
    transaction.commit().await?;
    Ok(found)
}

/// The version that a server needs of tables that have this one. New tables get the newest level.
fn version_at_start(found: i32) -> i32 {
    version_of(if found == 0 { FormatLevel::NEWEST } else { FormatLevel::READABLE.0 })
}

pub(super) fn version_of(level: FormatLevel) -> i32 {
    VERSIONS.number(level).cast_signed()
}

pub(super) async fn version(connection: &mut PostgresConnection) -> Result<i32, Error> {
    connection.client.query_one("SELECT version FROM schema_version", &[]).await?.try_get(0)
}

/// The level of the tables. `None` if they are not created yet.
pub(super) async fn stored_level(connection: &mut PostgresConnection) -> Result<Option<FormatLevel>, Error> {
    let exists = "SELECT to_regclass('schema_version') IS NOT NULL";
    if !connection.client.query_one(exists, &[]).await?.try_get::<_, bool>(0)? {
        return Ok(None);
    }
    let found = version(connection).await?;
    Ok((found > 0).then(|| VERSIONS.level(found.unsigned_abs())))
}

pub(super) async fn lock_version(transaction: &Transaction<'_>) -> Result<i32, Error> {
    transaction.query_one("SELECT version FROM schema_version FOR UPDATE", &[]).await?.try_get(0)
}

/// Runs the migrations after the version `found`, up to `wanted`.
pub(super) async fn apply(transaction: &Transaction<'_>, found: i32, wanted: i32) -> Result<(), Error> {
    for (version, sql) in (1..=wanted).zip(MIGRATIONS).filter(|(version, _)| *version > found) {
        transaction.batch_execute(sql).await?;
        transaction.execute("UPDATE schema_version SET version = $1", &[&version]).await?;
        tracing::info!(version, "migrated the database's tables to a new version");
    }
    Ok(())
}
