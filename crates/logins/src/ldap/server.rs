//! One server of a directory, with its unused connections and its breaker.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stentor_files::SecretLine;
use tokio_rustls::TlsConnector;

use super::breaker::CircuitBreaker;
use super::connection::{LdapCallError, LdapConnection};
use super::limits::IDLE_TIMEOUT;
use super::results::{INVALID_CREDENTIALS, SUCCESS, describe};
use super::url::LdapUrl;
use crate::LoginTrace;

/// The account with which the server searches.
pub(super) struct SearchAccount {
    pub(super) dn: String,
    pub(super) password: SecretLine,
}

/// One server of a directory, with its idle connections and its circuit breaker.
pub(super) struct LdapServer {
    pub(super) url: LdapUrl,
    /// `None`: connections are not encrypted.
    tls: Option<TlsConnector>,
    /// `None`: searches are anonymous.
    search_account: Option<Arc<SearchAccount>>,
    breaker: Mutex<CircuitBreaker>,
    /// The newest is last. Their number never exceeds the peak number of concurrent requests.
    idle: Mutex<Vec<(Instant, LdapConnection)>>,
}

impl LdapServer {
    pub(super) fn new(
        url: LdapUrl,
        tls: Option<TlsConnector>,
        search_account: Option<Arc<SearchAccount>>,
    ) -> Self {
        Self { url, tls, search_account, breaker: Mutex::default(), idle: Mutex::default() }
    }

    /// A new connection that is ready to search.
    pub(super) async fn connect(
        &self,
        login_trace: &mut LoginTrace,
    ) -> Result<LdapConnection, LdapCallError> {
        let mut connection = LdapConnection::open(&self.url, self.tls.as_ref()).await?;
        let security = if self.tls.is_some() { "with TLS and a valid certificate" } else { "without TLS" };
        login_trace.record(format_args!("connected to {}, {security}", self.url));
        self.bind_search_account(&mut connection, login_trace).await?;
        Ok(connection)
    }

    /// An unused connection that is ready to search, or else a new one.
    pub(super) async fn acquire(
        &self,
        login_trace: &mut LoginTrace,
    ) -> Result<LdapConnection, LdapCallError> {
        let unused = {
            let mut idle = self.idle.lock();
            idle.retain(|(since, _)| since.elapsed() < IDLE_TIMEOUT);
            idle.pop()
        };
        let Some((_, mut connection)) = unused else { return self.connect(login_trace).await };
        login_trace.record(format_args!("reused an open connection to {}", self.url));
        // It may be bound as the last person. This also shows whether the server has closed it.
        match self.bind_search_account(&mut connection, login_trace).await {
            Err(LdapCallError::Connection(_)) => self.connect(login_trace).await,
            bound => bound.map(|()| connection),
        }
    }

    /// Keeps a connection for a later request.
    pub(super) fn release(&self, connection: LdapConnection) {
        self.idle.lock().push((Instant::now(), connection));
    }

    async fn bind_search_account(
        &self,
        connection: &mut LdapConnection,
        login_trace: &mut LoginTrace,
    ) -> Result<(), LdapCallError> {
        let search_account = self.search_account.as_deref();
        let (dn, password) =
            search_account.map_or(("", ""), |account| (account.dn.as_str(), account.password.plain.as_str()));
        let mut result = connection.bind(dn, password).await?;
        if let Some(verbatim) = search_account.and_then(|account| account.password.verbatim.as_ref())
            && result.rc == INVALID_CREDENTIALS
        {
            result = connection.bind(dn, verbatim).await?;
        }
        let who = if dn.is_empty() { "anonymous" } else { dn };
        if result.rc != SUCCESS {
            return Err(LdapCallError::Server(format!(
                "the bind as {who} (bind_dn) failed: {}",
                describe(&result)
            )));
        }
        login_trace.record(format_args!("bound as {who}"));
        Ok(())
    }

    /// True from a failure until the next response.
    pub(super) fn is_down(&self) -> bool {
        self.breaker.lock().is_open()
    }

    /// See [`CircuitBreaker::try_request`].
    pub(super) fn try_request(&self, time_max: Duration) -> Result<(), String> {
        self.breaker.lock().try_request(Instant::now(), time_max)
    }

    /// Reports the result of a request to the breaker. An error that concerns only this request does not open it.
    pub(super) fn record<T>(&self, result: &Result<T, LdapCallError>) {
        if let Err(LdapCallError::Connection(reason) | LdapCallError::Server(reason)) = result {
            self.idle.lock().clear();
            if self.breaker.lock().record_failure(Instant::now(), reason.clone()) {
                tracing::warn!(
                    server = %self.url, reason,
                    "an LDAP server has failed; check that it is running and reachable, then run `stentor \
                     check login`"
                );
            }
        } else if self.breaker.lock().record_success() {
            tracing::info!(server = %self.url, "an LDAP server is responding again");
        }
    }
}
