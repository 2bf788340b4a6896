//! The format level, which is the version of the tables.

use super::config::PostgresContext;
use super::migrate::{self, VERSIONS};
use super::session::{ConnectionPurpose, PostgresConnection, PostgresSession, run_blocking};
use crate::backend::StoreError;
use crate::format::{FormatLevelError, StoreFormat, check_members};
use std::sync::Arc;
use stentor_engine::{ClusterMemberInfo, FormatLevel};
use tokio_postgres::Error;

/// Lease renewals queue behind a statement that waits for a lock on their table. So it times out soon, and is retried.
const SET_LOCK_TIMEOUT: &str = "SET LOCAL lock_timeout = '500ms'";

/// Each call has a connection of its own, because calls are rare.
pub(super) struct PostgresFormat(pub(super) Arc<PostgresContext>);

impl PostgresFormat {
    fn run<R: Send>(
        &self,
        call: impl AsyncFnMut(&mut PostgresConnection) -> Result<R, Error> + Send,
    ) -> Result<R, StoreError> {
        let mut session = PostgresSession::new(Arc::clone(&self.0), ConnectionPurpose::Register)?;
        run_blocking(|| session.retry(self.0.retry_timeout, call))
            .map_err(|error| StoreError::Engine(error.to_string()))
    }
}

impl StoreFormat for PostgresFormat {
    fn level(&self) -> Result<FormatLevel, StoreError> {
        self.run(migrate::version).map(|version| VERSIONS.level(version.unsigned_abs()))
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), FormatLevelError> {
        self.run(async |live| set_level(live, level).await)?
    }
}

async fn set_level(
    connection: &mut PostgresConnection,
    level: FormatLevel,
) -> Result<Result<(), FormatLevelError>, Error> {
    let transaction = connection.client.transaction().await?;
    // A joining member takes this lock too.
    transaction.query_one("SELECT version FROM cluster FOR UPDATE", &[]).await?;
    let rows = transaction.query("SELECT info FROM members", &[]).await?;
    let members: Option<Vec<ClusterMemberInfo>> =
        rows.iter().map(|row| serde_json::from_str(row.try_get(0).ok()?).ok()).collect();
    let members = members.ok_or(StoreError::Corrupt("the record of a cluster member").into());
    if let Err(refusal) = members.and_then(|members| check_members(&members, level)) {
        return transaction.rollback().await.map(|()| Err(refusal));
    }
    transaction.batch_execute(SET_LOCK_TIMEOUT).await?;
    let found = migrate::lock_version(&transaction).await?;
    let wanted = migrate::version_of(level);
    migrate::apply(&transaction, found, wanted).await?;
    transaction.execute("UPDATE schema_version SET version = $1", &[&wanted]).await?;
    if !rows.is_empty() {
        transaction.execute("UPDATE cluster SET version = version + 1", &[]).await?;
    }
    transaction.commit().await.map(Ok)
}
