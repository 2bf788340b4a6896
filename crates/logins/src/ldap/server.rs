//! One server of a directory, with its unused connections and its breaker.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_files::SecretLine;
use tokio_rustls::TlsConnector;

use super::breaker::Breaker;
use super::connection::{Connection, Failure};
use super::limits::IDLE_TIME;
use super::results::{INVALID_CREDENTIALS, SUCCESS, describe};
use super::url::ServerUrl;
use crate::Steps;

/// The account with which the server searches.
pub(super) struct Searcher {
    pub(super) dn: String,
    pub(super) password: SecretLine,
}

/// See the module.
pub(super) struct Server {
    pub(super) url: ServerUrl,
    /// `None`: connections are not encrypted.
    tls: Option<TlsConnector>,
    /// `None`: searches are anonymous.
    searcher: Option<Arc<Searcher>>,
    breaker: Mutex<Breaker>,
    /// The newest is last. There are no more than there were questions at one time.
    idle: Mutex<Vec<(Instant, Connection)>>,
}

impl Server {
    pub(super) fn new(url: ServerUrl, tls: Option<TlsConnector>, searcher: Option<Arc<Searcher>>) -> Self {
        Self { url, tls, searcher, breaker: Mutex::default(), idle: Mutex::default() }
    }

    /// A new connection that is ready to search.
    pub(super) async fn connect(&self, steps: &mut Steps) -> Result<Connection, Failure> {
        let mut connection = Connection::open(&self.url, self.tls.as_ref()).await?;
        let security = if self.tls.is_some() { "with TLS and a valid certificate" } else { "without TLS" };
        steps.note(format_args!("connected to {}, {security}", self.url));
        self.bind_searcher(&mut connection, steps).await?;
        Ok(connection)
    }

    /// An unused connection that is ready to search, or else a new one.
    pub(super) async fn reuse(&self, steps: &mut Steps) -> Result<Connection, Failure> {
        let unused = {
            let mut idle = self.idle.lock();
            idle.retain(|(since, _)| since.elapsed() < IDLE_TIME);
            idle.pop()
        };
        let Some((_, mut connection)) = unused else { return self.connect(steps).await };
        steps.note(format_args!("took an open connection to {}", self.url));
        // It may be bound as the last person. This also shows whether the server has closed it.
        match self.bind_searcher(&mut connection, steps).await {
            Err(Failure::Connection(_)) => self.connect(steps).await,
            bound => bound.map(|()| connection),
        }
    }

    /// Keeps a connection for a later question.
    pub(super) fn keep(&self, connection: Connection) {
        self.idle.lock().push((Instant::now(), connection));
    }

    async fn bind_searcher(&self, connection: &mut Connection, steps: &mut Steps) -> Result<(), Failure> {
        let searcher = self.searcher.as_deref();
        let (dn, password) = searcher.map_or(("", ""), |it| (it.dn.as_str(), it.password.plain.as_str()));
        let mut result = connection.bind(dn, password).await?;
        if let Some(verbatim) = searcher.and_then(|it| it.password.verbatim.as_ref())
            && result.rc == INVALID_CREDENTIALS
        {
            result = connection.bind(dn, verbatim).await?;
        }
        let who = if dn.is_empty() { "anonymous" } else { dn };
        if result.rc != SUCCESS {
            return Err(Failure::Server(format!(
                "the bind as {who} (bind_dn) failed: {}",
                describe(&result)
            )));
        }
        steps.note(format_args!("bound as {who}"));
        Ok(())
    }

    /// True from a failure until the next answer.
    pub(super) fn is_down(&self) -> bool {
        self.breaker.lock().is_open()
    }

    /// See [`Breaker::pass`].
    pub(super) fn pass(&self, time_max: Duration) -> Result<(), String> {
        self.breaker.lock().pass(Instant::now(), time_max)
    }

    /// Tells the breaker how a question has ended. One question that fails does not keep others from the server.
    pub(super) fn record<T>(&self, result: &Result<T, Failure>) {
        if let Err(Failure::Connection(reason) | Failure::Server(reason)) = result {
            self.idle.lock().clear();
            if self.breaker.lock().failed(Instant::now(), reason.clone()) {
                tracing::warn!(server = %self.url, reason, "an LDAP server has failed");
            }
        } else if self.breaker.lock().succeeded() {
            tracing::info!(server = %self.url, "an LDAP server answers again");
        }
    }
}
