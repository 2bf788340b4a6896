//! Why a call to the database failed, and whether it had an effect.

use std::error::Error as _;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

/// Why a call to the database failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum DatabaseError {
    /// The call had no effect, and the next attempt may succeed. There is no connection, or the database reported
    /// this.
    #[error("{0}")]
    Transient(String),
    /// Like [`Self::Transient`]: the database or its pooler responds, but has no free connection.
    #[error("{0}")]
    NoConnection(String, ConnectionLimit),
    /// The connection was lost, or no response was received. It is unknown whether the call had an effect.
    #[error("{0}")]
    Unknown(String),
    /// The call had no effect, and another attempt would fail as well.
    #[error("{0}")]
    Permanent(String),
}

/// A limit on the number of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionLimit {
    /// That of the database itself.
    Database,
    /// That of a pooler on its own connections to the database.
    PoolSize,
    /// That of a pooler on its clients, also those that wait.
    PoolerClients,
}

impl ConnectionLimit {
    /// The setting, for an operator.
    pub fn setting(self) -> &'static str {
        match self {
            Self::Database => "the database's max_connections",
            Self::PoolSize => "the pooler's pool_size",
            Self::PoolerClients => "the pooler's max_client_conn",
        }
    }
}

impl DatabaseError {
    pub(super) fn is_permanent(&self) -> bool {
        matches!(self, Self::Permanent(_))
    }

    /// Adds what the operator can do about it.
    pub(super) fn with_advice(mut self, advice: &str) -> Self {
        let (Self::Transient(reason)
        | Self::NoConnection(reason, _)
        | Self::Unknown(reason)
        | Self::Permanent(reason)) = &mut self;
        *reason = format!("{reason}; {advice}");
        self
    }

    /// Converts the error of a connection attempt, which never has an effect.
    pub(super) fn into_connect_error(self) -> Self {
        match self {
            Self::Unknown(reason) => Self::Transient(format!("the database cannot be reached: {reason}")),
            error => error,
        }
    }
}

impl From<&Error> for DatabaseError {
    fn from(error: &Error) -> Self {
        if let Some(db_error) = error.as_db_error() {
            return from_sql_state(
                db_error.code(),
                format!("{} ({})", db_error.message(), db_error.code().code()),
            );
        }
        let source = error.source();
        let reason = source.map_or_else(|| error.to_string(), |source| format!("{error}: {source}"));
        let is_io = source.is_some_and(|source| source.is::<std::io::Error>());
        if error.is_closed() || is_io { Self::Unknown(reason) } else { Self::Permanent(reason) }
    }
}

/// The advice for an operator whose connections do not keep their sessions.
pub(super) const SESSION_POOLING_ADVICE: &str = "a connection pooler in front of the database must use session pooling (in PgBouncer, pool_mode = session)";

fn from_sql_state(code: &SqlState, reason: String) -> DatabaseError {
    match code.code().get(..2) {
        // The server is a stand-by, or is starting.
        _ if [SqlState::READ_ONLY_SQL_TRANSACTION, SqlState::CANNOT_CONNECT_NOW].contains(code) => {
            DatabaseError::Transient(reason)
        }
        // The transaction may have been committed when its time ran out, or when the server was stopped.
        Some("08" | "25" | "57") => DatabaseError::Unknown(reason),
        // A serialization failure, a deadlock, a lock, or a lack of memory or disk space.
        Some("40" | "53" | "55" | "58") => DatabaseError::Transient(reason),
        // The session lacks a prepared statement, or the setting that each batch reads.
        _ if ["26000", "42704", "22P02"].contains(&code.code()) => {
            DatabaseError::Permanent(format!("{reason}: {SESSION_POOLING_ADVICE}"))
        }
        _ => DatabaseError::Permanent(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn temporary_database_errors_are_not_permanent() {
        for (code, expected) in [
            ("40001", "not done"),
            ("53300", "not done"),
            ("55P03", "not done"),
            ("57P03", "not done"),
            ("25006", "not done"),
            ("08006", "unknown"),
            ("25P04", "unknown"),
            ("57P01", "unknown"),
            ("57014", "unknown"),
            ("28P01", "refused"),
            ("42501", "refused"),
            ("23505", "refused"),
            ("26000", "refused"),
        ] {
            let found = match from_sql_state(&SqlState::from_code(code), String::new()) {
                DatabaseError::Transient(_) | DatabaseError::NoConnection(..) => "not done",
                DatabaseError::Unknown(_) => "unknown",
                DatabaseError::Permanent(_) => "refused",
            };
            assert_eq!(found, expected, "{code}");
        }
    }
}
