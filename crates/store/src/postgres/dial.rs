//! Connects to a host of the database. It may have several addresses. The next one is tried as soon as the last one has
//! refused, or was silent for a moment. The first that accepts writes is used.

use super::config::PostgresContext;
use super::connect_failure::ConnectFailure;
use super::error::{ConnectionLimit, DatabaseError};
use futures_util::future::{Either, select};
use futures_util::stream::{FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::fmt;
use std::future::Future;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;
use tokio_postgres::config::Host;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Connection, SimpleQueryMessage, Socket};
use tokio_postgres_rustls::MakeRustlsConnect;

/// How long an address may be silent before the next one is tried as well.
const CONNECTION_ATTEMPT_DELAY: Duration = Duration::from_millis(500);
/// How long the first statement may take. A pooler accepts each login, and holds that statement back until it has a
/// free connection. This is less than the time for the whole attempt, so that the cause is known.
const FIRST_RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// The request that asks whether a server supports TLS (PostgreSQL, "Message Formats", `SSLRequest`).
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

/// A client, and the future that drives its I/O.
pub(super) type RawConnection =
    (Client, Connection<Socket, <MakeRustlsConnect as MakeTlsConnect<Socket>>::Stream>);

/// A host of the URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PostgresEndpoint {
    pub(super) host: Host,
    /// Its address, if the URL has one.
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

impl fmt::Display for PostgresEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Host::Tcp(name) if name.contains(':') => write!(f, "[{name}]:{}", self.port),
            Host::Tcp(name) => write!(f, "{name}:{}", self.port),
            Host::Unix(path) => write!(f, "{}:{}", path.display(), self.port),
        }
    }
}

/// The logins of one session for which a pooler had no free connection, by the address of a host or the path of a socket.
///
/// PgBouncer does not notice that a waiting client has gone, and keeps its slot for two minutes. So the next attempt
/// continues such a login instead of adding another.
#[derive(Default)]
pub(super) struct QueuedLogins(Mutex<HashMap<String, RawConnection>>);

/// Connects to the first host that accepts writes.
pub(super) async fn connect_any(context: &PostgresContext) -> Result<RawConnection, DatabaseError> {
    let queued = QueuedLogins::default();
    first(context.endpoints.iter().map(|endpoint| connect(context, endpoint, &queued))).await
}

/// Connects to a host, if it accepts writes.
pub(super) async fn connect(
    context: &PostgresContext,
    endpoint: &PostgresEndpoint,
    queued: &QueuedLogins,
) -> Result<RawConnection, DatabaseError> {
    let with = async |config| connect_host(context, config, endpoint, queued).await;
    let (config, verbatim) = context.configs();
    match (with(&config).await, &verbatim) {
        (Err(error @ DatabaseError::NoConnection(..)), _) => Err(error),
        // The blanks or quotes in the password file may belong to the password. Another address may have failed
        // for another reason, so the kind of any other error is no guide.
        (Err(error), Some(verbatim)) => with(verbatim).await.map_err(|other| combine_errors(error, &other)),
        (raw_connection, _) => raw_connection,
    }
}

async fn connect_host(
    context: &PostgresContext,
    config: &Config,
    endpoint: &PostgresEndpoint,
    queued: &QueuedLogins,
) -> Result<RawConnection, DatabaseError> {
    let named = match &endpoint.host {
        Host::Unix(path) => {
            let mut config = config.clone();
            return open(context, config.host_path(path).port(endpoint.port), endpoint, None, queued).await;
        }
        Host::Tcp(name) => name,
    };
    let addresses: Vec<SocketAddr> = match endpoint.address {
        Some(address) => vec![(address, endpoint.port).into()],
        None => {
            let unknown = |error| {
                let error = DatabaseError::Transient(format!("the host {named:?} cannot be found: {error}"));
                ConnectFailure::Address.explain(error, context)
            };
            lookup_host((&**named, endpoint.port)).await.map_err(unknown)?.collect()
        }
    };
    first(addresses.into_iter().map(async |address| {
        let mut config = config.clone();
        config.host(named).hostaddr(address.ip()).port(address.port());
        open(context, &config, endpoint, Some(address), queued).await
    }))
    .await
}

async fn open(
    context: &PostgresContext,
    config: &Config,
    endpoint: &PostgresEndpoint,
    address: Option<SocketAddr>,
    queued: &QueuedLogins,
) -> Result<RawConnection, DatabaseError> {
    let key = address.map_or_else(|| endpoint.to_string(), |address| address.to_string());
    let earlier = queued.0.lock().remove(&key);
    let mut raw_connection = match earlier {
        Some(raw_connection) => raw_connection,
        None => log_in(context, config, address).await?,
    };
    let Ok(is_read_only) =
        timeout(FIRST_RESPONSE_TIMEOUT, query_read_only(context, &mut raw_connection)).await
    else {
        queued.0.lock().insert(key, raw_connection);
        let reason = "the login was accepted, but no statement is run, so a pooler has no free connection or has \
                      lost its database";
        let failure = ConnectFailure::Full(ConnectionLimit::PoolSize);
        return Err(failure.explain(DatabaseError::Transient(reason.to_owned()), context));
    };
    if !is_read_only? {
        return Ok(raw_connection);
    }
    // The driver's own check would drop the connection to a standby without a goodbye, which the standby would log at
    // each survey of the hosts.
    let (client, connection) = raw_connection;
    drop(client);
    // The result only says how the connection has ended.
    let _ = connection.await;
    let error = DatabaseError::Unknown("the database does not allow writes".to_owned());
    Err(ConnectFailure::Standby.explain(error, context))
}

async fn log_in(
    context: &PostgresContext,
    config: &Config,
    address: Option<SocketAddr>,
) -> Result<RawConnection, DatabaseError> {
    let error = match config.connect(context.tls.clone()).await {
        Ok(raw_connection) => return Ok(raw_connection),
        Err(error) => error,
    };
    let Some(failure) = ConnectFailure::of(&error) else { return Err(DatabaseError::from(&error)) };
    // The driver reports a server without TLS for any response but "yes".
    if let Some(address) = address
        && failure == ConnectFailure::NoTls
        && !has_no_tls(address).await
    {
        let error = DatabaseError::Transient("the database has reached its connection limit".to_owned());
        return Err(ConnectFailure::Full(ConnectionLimit::Database).explain(error, context));
    }
    Err(failure.explain(DatabaseError::from(&error), context))
}

/// Runs the first statement of a connection.
async fn query_read_only(
    context: &PostgresContext,
    (client, connection): &mut RawConnection,
) -> Result<bool, DatabaseError> {
    let query = client.simple_query("SHOW transaction_read_only");
    let response = match select(pin!(query), connection).await {
        Either::Left((Ok(response), _)) => response,
        Either::Left((Err(error), _)) | Either::Right((Err(error), _)) => {
            let failed = DatabaseError::from(&error);
            return Err(match ConnectFailure::of(&error) {
                Some(failure) => failure.explain(failed, context),
                None => failed,
            });
        }
        Either::Right(_) => return Err(DatabaseError::Unknown("connection closed".to_owned())),
    };
    let is_on = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::Row(row) if matches!(row.try_get(0), Ok(Some("on"))));
    Ok(response.iter().any(is_on))
}

/// Checks again whether a server supports TLS. A server that cannot start a process responds to the first request with
/// an error.
async fn has_no_tls(address: SocketAddr) -> bool {
    let response = async {
        let mut stream = TcpStream::connect(address).await?;
        stream.write_all(&SSL_REQUEST).await?;
        stream.read_u8().await
    };
    response.await.is_ok_and(|response| response == b'N')
}

/// The first attempt that succeeds. Each begins once the one before it has failed or used up its head start. If one
/// failure may be temporary, so is the common result.
async fn first<T>(
    mut attempts: impl Iterator<Item = impl Future<Output = Result<T, DatabaseError>>>,
) -> Result<T, DatabaseError> {
    let mut in_flight = FuturesUnordered::new();
    let mut failed: Option<DatabaseError> = None;
    loop {
        let next = attempts.next();
        let ended = if next.is_none() {
            in_flight.next().await
        } else {
            in_flight.extend(next);
            match timeout(CONNECTION_ATTEMPT_DELAY, in_flight.next()).await {
                Ok(ended) => ended,
                Err(_) => continue,
            }
        };
        match ended {
            Some(Ok(connected)) => return Ok(connected),
            Some(Err(error)) => {
                failed = Some(failed.map_or(error.clone(), |before| combine_errors(before, &error)))
            }
            None => {
                let nowhere = || DatabaseError::Transient("the database's host has no address".to_owned());
                return Err(failed.unwrap_or_else(nowhere));
            }
        }
    }
}

/// The error of two failed attempts. It is permanent only if both are. A host without a free connection may be the
/// primary, so the errors of the others are left out then.
pub(super) fn combine_errors(one: DatabaseError, other: &DatabaseError) -> DatabaseError {
    let reason = if one == *other { one.to_string() } else { format!("{one}; {other}") };
    match (&one, other) {
        (DatabaseError::NoConnection(..), _) => one,
        (_, DatabaseError::NoConnection(..)) => other.clone(),
        (DatabaseError::Permanent(_), DatabaseError::Permanent(_)) => DatabaseError::Permanent(reason),
        _ => DatabaseError::Transient(reason),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use std::pin::Pin;

    type ConnectAttempt = Pin<Box<dyn Future<Output = Result<u8, DatabaseError>>>>;

    fn check(attempts: Vec<ConnectAttempt>, expected: Result<u8, DatabaseError>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        assert_eq!(runtime.block_on(first(attempts.into_iter())), expected);
    }

    #[test]
    fn unavailable_address_falls_back_to_the_next() {
        let transient = || DatabaseError::Transient("passes".to_owned());
        let permanent = || DatabaseError::Permanent("final".to_owned());
        let fails = |error| -> ConnectAttempt { Box::pin(ready(Err(error))) };
        check(vec![Box::pin(ready(Ok(1))), Box::pin(ready(Ok(2)))], Ok(1));
        check(vec![Box::pin(pending()), Box::pin(ready(Ok(2)))], Ok(2));
        check(vec![Box::pin(pending()), fails(permanent()), Box::pin(ready(Ok(3)))], Ok(3));
        check(vec![fails(permanent()), fails(permanent())], Err(permanent()));
        check(
            vec![fails(permanent()), fails(transient())],
            Err(DatabaseError::Transient("final; passes".to_owned())),
        );
        check(vec![], Err(DatabaseError::Transient("the database's host has no address".to_owned())));
    }
}
