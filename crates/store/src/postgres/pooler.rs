//! Detects a connection pooler that does not give each connection a session of its own.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::error::{DatabaseError, SESSION_POOLING_ADVICE};
use super::session::{ConnectionPurpose, PostgresSession, run_blocking};
use std::sync::Arc;
use std::time::Duration;
use tokio_postgres::SimpleQueryMessage;

/// Describes the problem if connections share the database's sessions, and so lose their settings and prepared
/// statements. `None` if each has its own. It opens two connections, and changes nothing in the database.
///
/// # Errors
/// The settings are invalid, or the database does not respond.
pub fn pooler_problem(config: &PostgresConfig) -> Result<Option<String>, PostgresOpenError> {
    let context = Arc::new(PostgresContext::from_config(config)?);
    let mut first = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
    let mut second = PostgresSession::new(Arc::clone(&context), ConnectionPurpose::Register)?;
    let timeout = context.statement_timeout;
    let is_shared = run_blocking(|| {
        // A pooler that reuses its last session gives it to both connections. One that rotates its sessions gives the
        // first connection another one each time.
        let process = backend_process(&mut first, timeout)?;
        let has_changed = backend_process(&mut first, timeout)? != process;
        Ok(has_changed || backend_process(&mut second, timeout)? == process)
    });
    let failed = |error: DatabaseError| PostgresOpenError::Database {
        location: context.location.clone(),
        reason: error.to_string(),
    };
    let problem = format!("connections share the database's sessions: {SESSION_POOLING_ADVICE}");
    Ok(is_shared.map_err(failed)?.then_some(problem))
}

/// The id of the process that serves the connection's next statement.
fn backend_process(
    session: &mut PostgresSession,
    timeout: Duration,
) -> Result<Option<String>, DatabaseError> {
    let messages =
        session.run(timeout, async |live| live.client.simple_query("SELECT pg_backend_pid()").await)?;
    Ok(messages.iter().find_map(|message| match message {
        SimpleQueryMessage::Row(row) => row.try_get(0).ok().flatten().map(str::to_owned),
        _ => None,
    }))
}
