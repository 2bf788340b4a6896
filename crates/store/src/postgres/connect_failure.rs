//! Why a connection could not be opened, and which setting changes that.

use super::config::PostgresContext;
use super::error::{ConnectionLimit, DatabaseError};
use rustls::CertificateError;
use std::error::Error as _;
use std::io;
use tokio_postgres::Error;
use tokio_postgres::error::SqlState;

/// The cause of a failed connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectFailure {
    /// The host is unknown, refuses the connection, or is silent.
    Address,
    UnknownIssuer,
    OtherName,
    /// Any other fault of the database's certificate.
    Certificate,
    NoTls,
    Password,
    /// The user does not exist, or no rule admits it.
    NotAdmitted,
    UnknownDatabase,
    Full(ConnectionLimit),
    Standby,
}

impl ConnectFailure {
    /// The cause of the driver's error, if it is a known one.
    pub(super) fn of(error: &Error) -> Option<Self> {
        if let Some(refusal) = error.as_db_error() {
            return Self::of_refusal(refusal.code(), refusal.message());
        }
        let source = error.source()?;
        let Some(io_error) = source.downcast_ref::<io::Error>() else {
            // The driver has only texts for these.
            return match &*source.to_string() {
                "server does not support TLS" => Some(Self::NoTls),
                "password missing" => Some(Self::Password),
                _ => None,
            };
        };
        Some(match io_error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::InvalidCertificate(fault)) => match fault {
                CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::UnknownIssuer,
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                    Self::OtherName
                }
                _ => Self::Certificate,
            },
            _ => Self::Address,
        })
    }

    /// PgBouncer and Supavisor each use one code for all refusals, so their texts decide.
    fn of_refusal(code: &SqlState, message: &str) -> Option<Self> {
        let message = message.to_lowercase();
        let says = |texts: &[&str]| texts.iter().any(|text| message.contains(text));
        Some(match *code {
            SqlState::TOO_MANY_CONNECTIONS => Self::Full(ConnectionLimit::Database),
            SqlState::INVALID_PASSWORD => Self::Password,
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION => Self::NotAdmitted,
            SqlState::INVALID_CATALOG_NAME => Self::UnknownDatabase,
            _ if says(&["max_client_conn", "max client connections"]) => {
                Self::Full(ConnectionLimit::PoolerClients)
            }
            _ if says(&["query_wait_timeout", "max client"]) => Self::Full(ConnectionLimit::PoolSize),
            _ if says(&["authentication failed"]) => Self::Password,
            _ if says(&["ssl required", "no such user"]) => Self::NotAdmitted,
            _ if says(&["no such database"]) => Self::UnknownDatabase,
            _ => return None,
        })
    }

    /// Adds the advice to an error with this cause.
    pub(super) fn explain(self, error: DatabaseError, context: &PostgresContext) -> DatabaseError {
        let error = match self {
            Self::Full(limit) => DatabaseError::NoConnection(error.to_string(), limit),
            _ => error,
        };
        if context.is_store { error.with_advice(&self.advice(context.connections_max())) } else { error }
    }

    /// `connections` is the most that this server opens.
    fn advice(self, connections: u64) -> String {
        let advice = match self {
            Self::Full(limit) => {
                return format!(
                    "raise {} to {connections} for each server, or lower store.readers and store.lanes",
                    limit.setting()
                );
            }
            Self::Address => "check the host and the port in store.url, and the firewall",
            Self::UnknownIssuer => {
                "its certificate is not from a trusted CA: save the CA certificate of the database's provider in a \
                 file, and name that in store.authority"
            }
            Self::OtherName => {
                "use a host name of its certificate in store.url, or set store.tls = \"authority\" to check only the CA"
            }
            Self::Certificate => {
                "check the database's certificate, store.authority, and this machine's clock"
            }
            Self::NoTls => "enable TLS in the database, or set store.tls = \"off\" if it is on this machine",
            Self::Password => "check the user in store.url, and its password in store.password_file",
            Self::NotAdmitted => "check the user in store.url, store.tls, and the database's pg_hba.conf",
            Self::UnknownDatabase => "create the database, or correct its name at the end of store.url",
            Self::Standby => "name the primary in store.url",
        };
        advice.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::ConnectFailure::{Full, NotAdmitted, Password, UnknownDatabase};
    use super::ConnectionLimit::{Database, PoolSize, PoolerClients};
    use super::*;

    #[test]
    fn refusals_of_poolers_are_recognized() {
        for (code, message, expected) in [
            ("53300", "sorry, too many clients already", Some(Full(Database))),
            ("08P01", "no more connections allowed (max_client_conn)", Some(Full(PoolerClients))),
            ("XX000", "Max client connections reached", Some(Full(PoolerClients))),
            ("XX000", "(EMAXCONNSESSION) max clients reached in session mode", Some(Full(PoolSize))),
            ("08P01", "SASL authentication failed", Some(Password)),
            ("08P01", "SSL required", Some(NotAdmitted)),
            ("08P01", "no such database: chat", Some(UnknownDatabase)),
            ("57P03", "the database system is starting up", None),
        ] {
            assert_eq!(
                ConnectFailure::of_refusal(&SqlState::from_code(code), message),
                expected,
                "{message}"
            );
        }
    }
}
