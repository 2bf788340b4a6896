//! Calls the web services of scripts, and executes their actions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::Value;
use stentor_config::ScriptConfig;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::scripts::{ScriptServiceRequest, ScriptServiceResponse};
use stentor_entity_core::scripts::{ScriptAction, WebRequest, quote_long_integers};
use stentor_entity_core::webhooks::WebhookEvent;
use stentor_outbound::{HttpClient, Uri};
use stentor_xmpp::{IqType, Stanza};
use tokio::sync::Semaphore;

use super::WebhookDispatcher;
use super::endpoint::{SigningKeys, read_keys, signed};
use super::limits::{ACTION_ATTEMPTS_MAX, SERVICE_REQUESTS_MAX, SERVICE_RESPONSE_BYTES_MAX};
use crate::{ControlErrorKind, ControlResult, JobContext};

/// A script action that is due for execution.
#[derive(Debug)]
pub struct DueScriptAction {
    /// The script's name.
    pub script: String,
    /// The host of the account or room in which the script has run.
    pub host: String,
    /// The idempotency key.
    pub id: String,
    /// The message to send, or the operation to call.
    pub action: ScriptAction,
}

/// Carries out an action. The operations are in a crate above this one.
pub type ActionExecutor = Box<dyn Fn(DueScriptAction) -> BoxFuture<'static, ControlResult<()>> + Send + Sync>;

/// The web services of one script.
pub(super) struct ScriptServiceClient {
    uris: BTreeMap<String, Uri>,
    keys: SigningKeys,
    /// `None` if the script has no services, since creating a client reads the system's CA certificates.
    client: Option<HttpClient>,
    timeout: Duration,
    permits: Semaphore,
}

impl ScriptServiceClient {
    pub(super) fn new(config: &ScriptConfig) -> Result<Self, String> {
        let uris = config.services.iter().map(|(name, url)| {
            Ok((
                name.clone(),
                url.full_url().parse().map_err(|why| format!("the URL of {name} is invalid: {why}"))?,
            ))
        });
        Ok(Self {
            uris: uris.collect::<Result<_, String>>()?,
            keys: config.secret_file.as_deref().map(read_keys).transpose()?.unwrap_or_default(),
            client: (!config.services.is_empty())
                .then(|| HttpClient::new(config.authority.as_deref()))
                .transpose()?,
            timeout: Duration::from_secs(config.answer_seconds_max),
            permits: Semaphore::new(SERVICE_REQUESTS_MAX),
        })
    }

    async fn call(&self, service_request: WebRequest) -> Result<Value, String> {
        let (uri, client) = self
            .uris
            .get(&service_request.service)
            .zip(self.client.as_ref())
            .ok_or("it is not listed in the script's services setting")?;
        let _permit = self
            .permits
            .try_acquire()
            .map_err(|_| format!("{SERVICE_REQUESTS_MAX} requests are already in flight"))?;
        let id = format!("ask_{:016x}", getrandom::u64().unwrap_or_default());
        let request = signed(uri, &self.keys, &id, Bytes::from(service_request.body.to_string()))?;
        let response = client
            .call(request, self.timeout, SERVICE_RESPONSE_BYTES_MAX)
            .await
            .map_err(|why| why.to_string())?;
        let body = response.body();
        let json = quote_long_integers(body);
        match response.status() {
            status if !status.is_success() => Err(format!("the response has the status {}", status.as_u16())),
            _ if body.is_empty() => Ok(Value::Null),
            _ => {
                serde_json::from_slice(&json).map_err(|why| format!("the response is not valid JSON: {why}"))
            }
        }
    }
}

impl JobContext {
    /// Calls a web service for the entity that has sent this request, and sends the response back to it.
    pub async fn handle_script_request(self, request: Stanza) {
        let Some((ScriptServiceRequest { id, script, request: service_request }, owner)) =
            ScriptServiceRequest::from_stanza(&request).zip(request.from().cloned())
        else {
            return;
        };
        let services = self.webhooks.endpoints.borrow().scripts.get(&script).map(Arc::clone);
        let answer = match services {
            Some(services) => services.call(service_request).await,
            None => Err("the script was removed by a reload".to_owned()),
        };
        let response =
            Stanza::iq(IqType::Result, "script").with(&ScriptServiceResponse { id, answer }.to_element());
        self.administration.respond_to_call(response.with_to(owner));
    }
}

#[derive(Deserialize)]
struct ScriptActionPayload {
    owner: String,
    action: ScriptAction,
}

impl WebhookDispatcher {
    /// Sets the function that executes actions. Actions stay queued until it is set.
    pub fn set_action_executor(&self, executor: ActionExecutor) {
        // Only the first call counts.
        let _ = self.action_executor.set(executor);
    }

    /// Carries out the actions in these events. An action that is refused counts as the script's failure. The error is
    /// the reason for trying again.
    pub(super) async fn execute_actions(
        &self,
        script: &str,
        events: &[WebhookEvent],
        attempts: u32,
    ) -> Result<(), String> {
        use ControlErrorKind::{Fault, TimedOut, TooManyRequests, Unavailable};
        let action_executor = self.action_executor.get().ok_or("the server is starting")?;
        let fail = |owner: &str, reason: &str| {
            if let Some(loaded_script) = self.administration.hosts().script(script) {
                loaded_script.record_failure(owner, reason);
            }
        };
        for event in events {
            let Ok(ScriptActionPayload { owner, action }) = ScriptActionPayload::deserialize(&event.data)
            else {
                fail("", &format!("actions were dropped because the queue was full: {}", event.data));
                continue;
            };
            let name = match &action {
                ScriptAction::Send { .. } => "send".to_owned(),
                ScriptAction::Call { operation, .. } => operation.chars().take(64).collect(),
            };
            let host = event.domain.clone().unwrap_or_default();
            let id = event.id.clone();
            let Err(error) =
                action_executor(DueScriptAction { script: script.to_owned(), host, id, action }).await
            else {
                continue;
            };
            let is_transient =
                matches!(error.kind, Fault | TimedOut | TooManyRequests | Unavailable) && !error.is_permanent;
            if is_transient && attempts < ACTION_ATTEMPTS_MAX {
                return Err(format!("{name}: {error}"));
            }
            fail(&owner, &format!("{name}: {error}"));
        }
        Ok(())
    }
}
