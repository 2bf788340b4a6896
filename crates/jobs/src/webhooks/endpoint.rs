//! One request to a receiver, signed as the specification Standard Webhooks 1.0.0 says.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use hmac::{Hmac, KeyInit, Mac};
use serde::Serialize;
use sha2::{Digest, Sha256};
use stentor_config::limits::PEM_BYTES_MAX;
use stentor_config::{Config, WebhookConfig, read_webhook_secrets};
use stentor_entity_core::scripts::QUEUE_PREFIX;
use stentor_entity_core::webhooks::WebhookEvent;
use stentor_outbound::{HttpCallError, HttpClient, Request, StatusCode, Uri, header};
use tokio::time::{Instant, timeout_at};
use zeroize::Zeroizing;

use super::limits::{RESPONSE_BYTES_MAX, RETRY_AFTER_MAX};
use super::scripts::ScriptServiceClient;
use crate::JobContext;

/// The keys that sign requests.
pub(super) type SigningKeys = Vec<Zeroizing<Vec<u8>>>;

/// The receivers of a configuration, and the services of its scripts, by name.
#[derive(Clone)]
pub struct WebhookEndpoints {
    pub(super) webhooks: BTreeMap<String, Arc<WebhookEndpoint>>,
    pub(super) scripts: BTreeMap<String, Arc<ScriptServiceClient>>,
}

impl WebhookEndpoints {
    /// Reads the files of all webhooks and scripts.
    ///
    /// # Errors
    /// A file cannot be used. The text names the webhook or the script, and quotes no secret.
    pub fn new(config: &Config) -> Result<Self, String> {
        fn named<T>(noun: &str, name: &str, made: Result<T, String>) -> Result<(String, Arc<T>), String> {
            made.map(|value| (name.to_owned(), Arc::new(value)))
                .map_err(|why| format!("the {noun} {name}: {why}"))
        }
        let webhooks = config
            .webhooks
            .iter()
            .map(|webhook| named("webhook", &webhook.name, WebhookEndpoint::new(webhook)));
        let scripts = config
            .scripts
            .iter()
            .map(|script| named("script", &script.name, ScriptServiceClient::new(script)));
        Ok(Self {
            webhooks: webhooks.collect::<Result<_, _>>()?,
            scripts: scripts.collect::<Result<_, _>>()?,
        })
    }

    /// The names of all queues.
    pub(super) fn queues(&self) -> Vec<String> {
        self.webhooks
            .keys()
            .cloned()
            .chain(self.scripts.keys().map(|name| format!("{QUEUE_PREFIX}{name}")))
            .collect()
    }
}

pub(super) fn read_keys(path: &Path) -> Result<SigningKeys, String> {
    let text = stentor_files::read(path, PEM_BYTES_MAX);
    let text = text.map_err(|error| format!("its secret_file cannot be read: {error}"))?;
    read_webhook_secrets(&text.bytes).map_err(|why| format!("{} {why}", path.display()))
}

/// A request with a body in JSON. Without keys, it has no signature.
pub(super) fn signed(uri: &Uri, keys: &SigningKeys, id: &str, body: Bytes) -> Result<Request<Bytes>, String> {
    let mut request = Request::post(uri.clone());
    let timestamp = JobContext::now() / 1_000;
    if !keys.is_empty() {
        request = request.header("webhook-signature", signatures(keys, id, timestamp, &body));
    }
    let request = request.header("webhook-id", id).header("webhook-timestamp", timestamp);
    request.header(header::CONTENT_TYPE, "application/json").body(body).map_err(|error| error.to_string())
}

/// A receiver.
pub struct WebhookEndpoint {
    pub(super) config: WebhookConfig,
    uri: Uri,
    keys: SigningKeys,
    client: HttpClient,
}

/// The error when a receiver has not accepted a request.
#[derive(Debug, PartialEq, Eq)]
pub struct WebhookError {
    /// The reason, for the operator. It quotes nothing from the receiver's response.
    pub reason: String,
    /// The retry delay that the receiver has requested.
    pub retry_after: Option<Duration>,
}

impl WebhookError {
    pub(super) fn new(reason: impl ToString) -> Self {
        Self { reason: reason.to_string(), retry_after: None }
    }
}

#[derive(Serialize)]
struct WebhookBody<'a> {
    events: &'a [WebhookEvent],
}

impl WebhookEndpoint {
    fn new(config: &WebhookConfig) -> Result<Self, String> {
        let keys = read_keys(&config.secret_file)?;
        let uri = config.url.full_url().parse().map_err(|error| format!("its url is invalid: {error}"))?;
        Ok(Self { config: config.clone(), uri, keys, client: HttpClient::new(config.authority.as_deref())? })
    }

    /// Posts events, and returns the status of the response.
    ///
    /// # Errors
    /// There was no response, or its status is not from 200 to 299.
    pub async fn post(&self, events: &[WebhookEvent]) -> Result<StatusCode, WebhookError> {
        let body = serde_json::to_vec(&WebhookBody { events }).map_err(WebhookError::new)?;
        let request =
            signed(&self.uri, &self.keys, &request_id(events), body.into()).map_err(WebhookError::new)?;
        let time_max = Duration::from_secs(self.config.answer_seconds_max);
        let end = Instant::now() + time_max;
        let response = timeout_at(end, self.client.send(request)).await;
        let mut response =
            response.unwrap_or(Err(HttpCallError::TimedOut(time_max))).map_err(WebhookError::new)?;
        // The status decides. The body is read only so that the connection can be used again.
        let _ = timeout_at(end, response.body_mut().read_all(RESPONSE_BYTES_MAX)).await;
        let status = response.status();
        if status.is_success() {
            return Ok(status);
        }
        let hint = if status.is_redirection() { ", and redirects are not followed" } else { "" };
        Err(WebhookError {
            reason: format!("the response has the status {}{hint}", status.as_u16()),
            retry_after: stentor_outbound::retry_after(&response, SystemTime::now())
                .map(|delay| delay.min(RETRY_AFTER_MAX)),
        })
    }
}

/// Requests with the same id have the same events, so a receiver may skip an id that it knows.
fn request_id(events: &[WebhookEvent]) -> String {
    let hash = events.iter().fold(Sha256::new(), |hash, event| hash.chain_update(&event.id)).finalize();
    format!("msg_{:.32}", data_encoding::HEXLOWER.encode(&hash))
}

/// The value of `webhook-signature`. It has a signature for each key, so a receiver may know any of them.
fn signatures(keys: &[Zeroizing<Vec<u8>>], id: &str, timestamp: u64, body: &[u8]) -> String {
    let macs = keys.iter().filter_map(|key| Hmac::<Sha256>::new_from_slice(key).ok());
    let signed = macs.map(|mac| mac.chain_update(format!("{id}.{timestamp}.")).chain_update(body).finalize());
    signed.map(|mac| format!("v1,{}", STANDARD.encode(mac.into_bytes()))).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected value comes from the Python library `standardwebhooks`.
    #[test]
    fn signature_matches_standard_webhooks() {
        let keys = [Zeroizing::new(vec![1; 24]), Zeroizing::new(vec![2; 64])];
        assert_eq!(
            signatures(&keys, "msg_1", 1_700_000_000, "{\"é\":1}".as_bytes()),
            "v1,vZMwj46mmrDVpKFpA+bBraadswsFKAGJo6OhIGCIpUw= v1,cFNUV99IjTo0nZOZhjqp3qHGmT1cEw+OYYybW5fYUXc="
        );
    }
}
