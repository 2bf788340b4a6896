//! Reads credentials from the store, at the session's own member. No user entity is loaded for that.

use crate::limits::STORE_RETRY_DELAY;
use crate::start::RuntimeShared;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use stentor_auth::{
    AuthBackendError, Credential, CredentialFuture, CredentialLookup, CredentialSource, KnownClient,
    KnownClientFuture,
};
use stentor_engine::{EntityKey, GateError, QueryResult, StoreQuery};
use stentor_entities::user::{CREDENTIALS, DISABLED, GUEST_CREDENTIALS, collection};
use stentor_store::QueryRequest;
use stentor_xmpp::BareJid;
use tokio::sync::oneshot;

/// Reads the credentials of accounts.
#[derive(Clone)]
pub struct StoreCredentials {
    shared: Arc<RuntimeShared>,
}

impl StoreCredentials {
    /// Creates a source that reads from the store of this runtime.
    pub fn new(shared: Arc<RuntimeShared>) -> Self {
        Self { shared }
    }
}

impl CredentialSource for StoreCredentials {
    fn credential(&self, account: &BareJid) -> CredentialFuture {
        let credential = StoreQuery::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
        let disabled = StoreQuery::Record { collection: collection::STATE, key: DISABLED.into() };
        self.query(account, vec![credential, disabled], read)
    }

    fn client(&self, account: &BareJid, id: &str) -> KnownClientFuture {
        let query = StoreQuery::Record { collection: collection::CLIENTS, key: id.into() };
        self.query(account, vec![query], |query_result| match query_result.into_iter().next() {
            Some(QueryResult::Record(record)) => {
                Ok(record.and_then(|record| KnownClient::from_json_with_removed(&record.value)))
            }
            Some(QueryResult::Failed(why)) => Err(AuthBackendError::new(why)),
            _ => Err(AuthBackendError::new("the store returned an unexpected response")),
        })
    }
}

/// The future result of a store query.
type StoreFuture<T> = Pin<Box<dyn Future<Output = Result<T, AuthBackendError>> + Send>>;

impl StoreCredentials {
    fn query<T: Send + 'static>(
        &self,
        account: &BareJid,
        queries: Vec<StoreQuery>,
        read: fn(Vec<QueryResult>) -> Result<T, AuthBackendError>,
    ) -> StoreFuture<T> {
        let (sender, receiver) = oneshot::channel();
        let reply = Box::new(move |query_result: Vec<QueryResult>| {
            // Parsed here, on a reader's thread. The session may have ended.
            let _ = sender.send(read(query_result));
        });
        let request =
            QueryRequest { arbiter: u16::MAX, owner: EntityKey::User(account.clone()), queries, reply };
        let shared = Arc::clone(&self.shared);
        let mut submitted = self.shared.store.query(request);
        Box::pin(async move {
            // After a takeover the store may be full of loads for clients that are connected. A login waits for them.
            while let Err((GateError::Full, request)) = submitted {
                tokio::time::sleep(STORE_RETRY_DELAY).await;
                submitted = shared.store.query(request);
            }
            submitted.map_err(|(why, _)| AuthBackendError::new(why.to_string()))?;
            receiver.await.map_err(|_| AuthBackendError::new("the store did not respond"))?
        })
    }
}

fn read(query_result: Vec<QueryResult>) -> Result<CredentialLookup, AuthBackendError> {
    let mut query_result = query_result.into_iter();
    match (query_result.next(), query_result.next()) {
        (Some(QueryResult::Record(None)), Some(QueryResult::Record(_))) => Ok(CredentialLookup::not_found()),
        // A guest's account lasts for one login, which is over.
        (Some(QueryResult::Record(Some(record))), _) if record.value == GUEST_CREDENTIALS => {
            Ok(CredentialLookup::not_found())
        }
        (Some(QueryResult::Record(Some(record))), Some(QueryResult::Record(disabled))) => {
            let json = std::str::from_utf8(&record.value)
                .map_err(|error| AuthBackendError::new(error.to_string()))?;
            let lookup =
                if disabled.is_some() { CredentialLookup::Disabled } else { CredentialLookup::Account };
            Credential::from_json(json).map(lookup).map_err(|error| AuthBackendError::new(error.to_string()))
        }
        (Some(QueryResult::Failed(why)), _) | (_, Some(QueryResult::Failed(why))) => {
            Err(AuthBackendError::new(why))
        }
        _ => Err(AuthBackendError::new("the store returned an unexpected response")),
    }
}
