//! The format level, which is the version of the tables.

use super::config::Target;
use super::migrate::{self, VERSIONS};
use super::session::{Live, Purpose, Session, outside};
use crate::backend::Fault;
use crate::format::{Format, LevelError, check_members};
use std::sync::Arc;
use stentor_engine::{FormatLevel, MemberInfo};
use tokio_postgres::Error;

/// Renewals of leases wait behind a statement that waits for a lock on their table. So it gives up soon, and is repeated.
const LOCK_TIME: &str = "SET LOCAL lock_timeout = '500ms'";

/// Each call has a connection of its own, because calls are rare.
pub(super) struct PostgresFormat(pub(super) Arc<Target>);

impl PostgresFormat {
    fn ask<R: Send>(&self, call: impl AsyncFnMut(&mut Live) -> Result<R, Error> + Send) -> Result<R, Fault> {
        let mut session = Session::new(Arc::clone(&self.0), Purpose::Register)?;
        outside(|| session.retry(self.0.patience, call)).map_err(|trouble| Fault::Engine(trouble.to_string()))
    }
}

impl Format for PostgresFormat {
    fn level(&self) -> Result<FormatLevel, Fault> {
        self.ask(migrate::version).map(|version| VERSIONS.level(version.unsigned_abs()))
    }

    fn set_level(&self, level: FormatLevel) -> Result<(), LevelError> {
        self.ask(async |live| set_level(live, level).await)?
    }
}

async fn set_level(live: &mut Live, level: FormatLevel) -> Result<Result<(), LevelError>, Error> {
    let transaction = live.client.transaction().await?;
    // The same lock as for a member that joins.
    transaction.query_one("SELECT version FROM cluster FOR UPDATE", &[]).await?;
    let rows = transaction.query("SELECT info FROM members", &[]).await?;
    let members: Option<Vec<MemberInfo>> =
        rows.iter().map(|row| serde_json::from_str(row.try_get(0).ok()?).ok()).collect();
    let members = members.ok_or(Fault::Corrupt("what a member says of itself").into());
    if let Err(refusal) = members.and_then(|members| check_members(&members, level)) {
        return transaction.rollback().await.map(|()| Err(refusal));
    }
    transaction.batch_execute(LOCK_TIME).await?;
    let (found, wanted) = (migrate::lock_version(&transaction).await?, migrate::version_of(level));
    migrate::apply(&transaction, found, wanted).await?;
    transaction.execute("UPDATE schema_version SET version = $1", &[&wanted]).await?;
    if !rows.is_empty() {
        transaction.execute("UPDATE cluster SET version = version + 1", &[]).await?;
    }
    transaction.commit().await.map(Ok)
}
