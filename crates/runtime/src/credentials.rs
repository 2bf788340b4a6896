//! Reads credentials from the store, at the session's own member. No user entity is loaded for that.

use crate::limits::STORE_RETRY_DELAY;
use crate::start::{RuntimeHandle, RuntimeShared};
use bytes::Bytes;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use stentor_auth::{
    AuthBackendError, Credential, CredentialFuture, CredentialLookup, CredentialSource, KnownClient,
};
use stentor_engine::{EntityKey, GateError, QueryResult, StoreQuery};
use stentor_entity_core::account_model::status::generation_queries;
use stentor_entity_core::account_model::{CREDENTIALS, DISABLED, GUEST_CREDENTIALS, collection};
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
        self.query(account, credential_queries().into(), read)
    }
}

fn credential_queries() -> [StoreQuery; 2] {
    let credential = StoreQuery::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
    let disabled = StoreQuery::Record { collection: collection::STATE, key: DISABLED.into() };
    [credential, disabled]
}

/// The stored data on which a login depends.
pub struct LoginRecords {
    /// The account's credential.
    pub credential: CredentialLookup,
    /// The requested installation of a client, also if it was removed.
    pub client: Option<KnownClient>,
    /// The version of the access that these records give.
    pub version: AccessVersion,
}

/// A value that changes whenever a login is revoked: by a new password, the end of the account's generation, a new
/// account with the same name, or the removal of the installation. It is only compared, so no clocks need to agree.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessVersion {
    generation: Option<Bytes>,
    created: Option<Bytes>,
    credential: Option<Bytes>,
    /// When the installation first logged in. `None` if it was removed.
    client_since: Option<u64>,
}

impl RuntimeHandle {
    /// Reads the data for a login, in one request. `client` is the id of the installation, for a login by a token.
    pub fn login_records(&self, account: &BareJid, client: Option<&str>) -> StoreFuture<LoginRecords> {
        // The records are read one after the other. In this order, an old credential never gets a new generation.
        let mut queries = Vec::from(generation_queries());
        queries.extend(credential_queries());
        if let Some(id) = client {
            queries.push(StoreQuery::Record { collection: collection::CLIENTS, key: id.into() });
        }
        StoreCredentials::new(Arc::clone(&self.shared)).query(account, queries, read_login)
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

/// The values of the records. Fails if the store has failed to read one.
fn record_values(query_result: Vec<QueryResult>) -> Result<Vec<Option<Bytes>>, AuthBackendError> {
    let value = |result: QueryResult| match result {
        QueryResult::Record(record) => Ok(record.map(|record| record.value)),
        QueryResult::Failed(why) => Err(AuthBackendError::new(why)),
        _ => Err(unexpected_response()),
    };
    query_result.into_iter().map(value).collect()
}

fn unexpected_response() -> AuthBackendError {
    AuthBackendError::new("the store returned an unexpected response")
}

fn read(query_result: Vec<QueryResult>) -> Result<CredentialLookup, AuthBackendError> {
    let values = record_values(query_result)?;
    let [credential, disabled] = values.as_slice() else { return Err(unexpected_response()) };
    parse_credential(credential.as_ref(), disabled.is_some())
}

fn read_login(query_result: Vec<QueryResult>) -> Result<LoginRecords, AuthBackendError> {
    let values = record_values(query_result)?;
    let [generation, created, credential, disabled, client @ ..] = values.as_slice() else {
        return Err(unexpected_response());
    };
    let client: Option<&[u8]> = client.first().and_then(|value| value.as_deref());
    let version = AccessVersion {
        generation: generation.clone(),
        created: created.clone(),
        credential: credential.clone(),
        client_since: client.and_then(KnownClient::from_json).map(|client| client.since),
    };
    Ok(LoginRecords {
        credential: parse_credential(credential.as_ref(), disabled.is_some())?,
        client: client.and_then(KnownClient::from_json_with_removed),
        version,
    })
}

fn parse_credential(value: Option<&Bytes>, is_disabled: bool) -> Result<CredentialLookup, AuthBackendError> {
    let Some(value) = value else { return Ok(CredentialLookup::not_found()) };
    // A guest's account lasts for one login, which is over.
    if *value == GUEST_CREDENTIALS {
        return Ok(CredentialLookup::not_found());
    }
    let json = std::str::from_utf8(value).map_err(|error| AuthBackendError::new(error.to_string()))?;
    let lookup = if is_disabled { CredentialLookup::Disabled } else { CredentialLookup::Account };
    Credential::from_json(json).map(lookup).map_err(|error| AuthBackendError::new(error.to_string()))
}
