//! The keys that a provider publishes (JWKS). The last good keys stay in use while it does not respond.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

use stentor_outbound::{HttpClient, Request, StatusCode};
use tokio::time::{Instant, sleep_until};

use super::keys::{self, JwtKey};
use crate::limits::{FETCH_INTERVAL_MIN, KEYS_BYTES_MAX};
use crate::{LoginSettings, ProviderUnavailableError};

/// Fetches and caches the keys that a provider publishes.
#[derive(Debug)]
pub(super) struct JwksCache {
    pub(super) url: String,
    client: HttpClient,
    timeout: Duration,
    keys: Mutex<Arc<[JwtKey]>>,
    /// It is locked during a request, so that there is only one.
    last_fetch: tokio::sync::Mutex<Option<JwksFetch>>,
}

#[derive(Debug)]
struct JwksFetch {
    started_at: Instant,
    /// `None` while the request is in flight, and if its caller was cancelled.
    result: Option<Result<(), ProviderUnavailableError>>,
}

impl JwksCache {
    pub(super) fn new(url: &str, settings: &LoginSettings) -> Result<Self, String> {
        Ok(Self {
            url: url.to_owned(),
            client: HttpClient::new(settings.authority.as_deref())?,
            timeout: settings.timeout(),
            keys: Mutex::default(),
            last_fetch: tokio::sync::Mutex::default(),
        })
    }

    /// The last good keys.
    pub(super) fn keys(&self) -> Arc<[JwtKey]> {
        Arc::clone(&self.keys.lock())
    }

    pub(super) fn inherit(&self, before: &Self) {
        if self.url == before.url {
            *self.keys.lock() = before.keys();
        }
    }

    /// Fetches the keys with a request that starts after this call, so a new key is never rejected as unknown. All
    /// waiting callers share that request.
    pub(super) async fn refresh(&self) -> Result<(), ProviderUnavailableError> {
        let requested_at = Instant::now();
        let mut last_fetch = self.last_fetch.lock().await;
        match &*last_fetch {
            Some(JwksFetch { started_at, result: Some(result) }) if *started_at > requested_at => {
                return result.clone();
            }
            Some(JwksFetch { started_at, .. }) => sleep_until(*started_at + FETCH_INTERVAL_MIN).await,
            None => {}
        }
        let fetch = last_fetch.insert(JwksFetch { started_at: Instant::now(), result: None });
        let keys = self.fetch().await.map_err(|why| ProviderUnavailableError(format!("{}: {why}", self.url)));
        let result = match keys {
            Ok(keys) => {
                *self.keys.lock() = keys.into();
                Ok(())
            }
            Err(error) => Err(error),
        };
        fetch.result = Some(result.clone());
        result
    }

    async fn fetch(&self) -> Result<Vec<JwtKey>, String> {
        let request = Request::get(&self.url).body(Default::default()).map_err(|error| error.to_string())?;
        let response = self.client.call(request, self.timeout, KEYS_BYTES_MAX).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status() != StatusCode::OK {
            return Err(format!("the status is {}", response.status()));
        }
        let keys = keys::parse_json(response.body()).map_err(|why| format!("the response {why}"))?;
        // Everybody can read the set, and could sign with such a key.
        let public: Vec<_> = keys.into_iter().filter(|key| !key.is_secret()).collect();
        if public.is_empty() { Err("the response has no public key".to_owned()) } else { Ok(public) }
    }
}
