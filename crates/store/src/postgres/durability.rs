//! Finds the settings with which the database would lose writes that it has confirmed.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::session::{ConnectionPurpose, PostgresConnection, PostgresSession, run_blocking};
use std::sync::Arc;
use tokio_postgres::Error;

/// The settings of this session, and the standbys. An ordinary user sees only the process and the name of a replication
/// connection. So logical replication is recognised by its slot, and backups by their names.
const SETTINGS: &str = "SELECT current_setting('fsync') = 'on', current_setting('full_page_writes') = 'on',
    current_setting('synchronous_commit'), btrim(current_setting('synchronous_standby_names')), (
        SELECT count(*) FROM pg_catalog.pg_stat_replication r
        WHERE application_name !~ '^(pg_basebackup|pg_receivewal|barman_)' AND NOT EXISTS (
            SELECT 1 FROM pg_catalog.pg_replication_slots WHERE active_pid = r.pid AND slot_type = 'logical'
        )
    )";

/// The settings that decide whether a commit survives a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DurabilitySettings {
    has_fsync: bool,
    has_full_page_writes: bool,
    /// The value in force for the store's connections, which raise `off` and `local` to `on`.
    synchronous_commit: String,
    synchronous_standby_names: String,
    /// The standbys that are connected.
    standbys: i64,
    /// The hosts in the URL. Several mean that a standby may take over, even if none is connected now.
    hosts: usize,
}

impl DurabilitySettings {
    /// Queries the database once, and changes nothing there.
    ///
    /// # Errors
    /// The settings are invalid, or the database does not respond.
    pub fn query(config: &PostgresConfig) -> Result<Self, PostgresOpenError> {
        let context = Arc::new(PostgresContext::from_config(config)?);
        let mut session = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
        let hosts = context.endpoints.len();
        run_blocking(|| {
            session.run(context.statement_timeout, async |live| query_settings(live, hosts).await)
        })
        .map_err(|error| PostgresOpenError::Database {
            location: context.location.clone(),
            reason: error.to_string(),
        })
    }

    /// Each way in which acknowledged messages could be lost, with advice for an operator.
    pub fn risks(&self) -> Vec<String> {
        let is_replicated = self.standbys > 0 || self.hosts > 1;
        let waits_for_standby = !self.synchronous_standby_names.is_empty();
        let commit = self.synchronous_commit.as_str();
        let risks = [
            (!self.has_fsync).then(|| {
                "fsync is off, so a power failure can lose acknowledged messages and damage the database. Set fsync = on"
                    .to_owned()
            }),
            (!self.has_full_page_writes).then(|| {
                "full_page_writes is off, so a power failure can damage the database. Set full_page_writes = on, unless \
                 the file system never writes a part of a page, such as ZFS"
                    .to_owned()
            }),
            (waits_for_standby && !matches!(commit, "on" | "remote_apply")).then(|| {
                format!(
                    "synchronous_commit is {commit}, so a commit does not wait for the standby's disk. A power failure \
                     of both hosts can lose acknowledged messages. Set synchronous_commit = on"
                )
            }),
            (is_replicated && !waits_for_standby).then(|| {
                "no standby is synchronous, so acknowledged messages can be lost when one takes over. Set \
                 synchronous_standby_names, or with Patroni synchronous_mode and synchronous_mode_strict"
                    .to_owned()
            }),
        ];
        risks.into_iter().flatten().collect()
    }

    /// The value of `synchronous_standby_names`, if commits wait for a standby. The database does not know whether the
    /// program that promotes standbys keeps to these.
    pub fn synchronous_standbys(&self) -> Option<&str> {
        Some(self.synchronous_standby_names.as_str()).filter(|names| !names.is_empty())
    }
}

async fn query_settings(
    connection: &mut PostgresConnection,
    hosts: usize,
) -> Result<DurabilitySettings, Error> {
    let row = connection.client.query_one(SETTINGS, &[]).await?;
    Ok(DurabilitySettings {
        has_fsync: row.try_get(0)?,
        has_full_page_writes: row.try_get(1)?,
        synchronous_commit: row.try_get(2)?,
        synchronous_standby_names: row.try_get(3)?,
        standbys: row.try_get(4)?,
        hosts,
    })
}
