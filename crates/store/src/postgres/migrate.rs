//! Creates the tables, and migrates them to the current version.

use super::config::{PostgresError, Target};
use super::session::{Live, Session, Trouble};
use std::time::Duration;
use tokio_postgres::Error;

/// Each entry migrates the tables from the version before. Versions are counted from 1.
const MIGRATIONS: &[&str] = &[
    include_str!("sql/0001.sql"),
    include_str!("sql/0002.sql"),
    include_str!("sql/0003.sql"),
    include_str!("sql/0004.sql"),
    include_str!("sql/0005.sql"),
    include_str!("sql/0006.sql"),
];

/// The longest time for the update of the tables to a new version. It may have to create an index of all messages.
const TIME_MAX: Duration = Duration::from_secs(4 * 3_600);

/// The name in quotes for SQL.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Creates or migrates the tables. Several members may do this at the same time.
pub(super) fn run(session: &mut Session, target: &Target) -> Result<(), PostgresError> {
    let known = i32::try_from(MIGRATIONS.len()).unwrap_or(i32::MAX);
    let failed = |trouble: Trouble| PostgresError::Database {
        place: target.place.clone(),
        reason: trouble.to_string(),
    };
    // If two members create a schema or a table at the same time, one of them gets a uniqueness error, even with `IF
    // NOT EXISTS`.
    let mut tries = 0..3;
    loop {
        match session.retry(target.patience, async |live| make_versions(live, &target.schema).await) {
            Ok(()) => break,
            Err(trouble) if trouble.is_final() && tries.next().is_some() => {}
            Err(trouble) => return Err(failed(trouble)),
        }
    }
    let asked = "SELECT version FROM schema_version";
    let found = session
        .retry(target.patience, async |live| live.client.query_one(asked, &[]).await?.try_get::<_, i32>(0));
    let found = found.map_err(failed)?;
    let is_behind = found < known;
    if is_behind && found > 0 {
        tracing::info!("migrating the database's tables; with many messages this takes minutes");
    }
    let time = if is_behind { TIME_MAX } else { target.answer_time };
    let found =
        session.retry_each(target.patience, time, async |live| migrate(live).await).map_err(failed)?;
    if found > known {
        return Err(PostgresError::Newer { found, known });
    }
    super::marks::migrate(session, target).map_err(failed)
}

async fn make_versions(live: &mut Live, schema: &str) -> Result<(), Error> {
    let is_there = "SELECT 1 FROM schema_version";
    if live.client.simple_query(is_there).await.is_ok() {
        return Ok(());
    }
    // A user with access to a schema may not be allowed to create one, even if it exists.
    let named = "SELECT 1 FROM pg_catalog.pg_namespace WHERE nspname = $1";
    let is_made = live.client.query_opt(named, &[&schema]).await?.is_some();
    let schema = quoted(schema);
    let make = if is_made { String::new() } else { format!("CREATE SCHEMA IF NOT EXISTS {schema};") };
    let sql = format!(
        "{make}
         CREATE TABLE IF NOT EXISTS {schema}.schema_version (
             is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only), version integer NOT NULL
         );
         INSERT INTO {schema}.schema_version (version) VALUES (0) ON CONFLICT DO NOTHING"
    );
    live.client.batch_execute(&sql).await
}

/// Migrates the tables, and returns the version before. If several members call it, one migrates and the others wait.
async fn migrate(live: &mut Live) -> Result<i32, Error> {
    let transaction = live.client.transaction().await?;
    transaction.batch_execute("SET LOCAL statement_timeout = 0").await?;
    let row = transaction.query_one("SELECT version FROM schema_version FOR UPDATE", &[]).await?;
    let found: i32 = row.try_get(0)?;
    let done = usize::try_from(found).unwrap_or_default();
    for (version, sql) in (1i32..).zip(MIGRATIONS).skip(done) {
        transaction.batch_execute(sql).await?;
        transaction.execute("UPDATE schema_version SET version = $1", &[&version]).await?;
        tracing::info!(version, "migrated the database's tables to a new version");
    }
    transaction.commit().await?;
    Ok(found)
}
