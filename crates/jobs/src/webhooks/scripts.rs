//! Asks the web services of scripts, and carries out their actions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::Value;
use stentor_config::ScriptConfig;
use stentor_entities::protocol::Internal;
use stentor_entities::protocol::scripts::{Answered, Asks};
use stentor_entities::scripts::{Action, Question};
use stentor_entities::webhooks::Event;
use stentor_outbound::{HttpClient, Uri};
use stentor_xmpp::{IqType, Stanza};
use tokio::sync::Semaphore;

use super::Webhooks;
use super::endpoint::{Keys, read_keys, signed};
use super::limits::{ACTION_ATTEMPTS_MAX, QUESTIONS_MAX, SERVICE_ANSWER_BYTES_MAX};
use crate::{Answer, Context, ControlErrorKind};

/// An action whose turn has come.
#[derive(Debug)]
pub struct Due {
    /// The script's name.
    pub script: String,
    /// The host of the account or room in which the script has run.
    pub host: String,
    /// The idempotency key.
    pub id: String,
    /// The message to send, or the operation to call.
    pub action: Action,
}

/// Carries out an action. The operations are in a crate above this one.
pub type Performer = Box<dyn Fn(Due) -> BoxFuture<'static, Answer<()>> + Send + Sync>;

/// The web services of one script.
pub(super) struct Services {
    uris: BTreeMap<String, Uri>,
    keys: Keys,
    /// `None` without services, since a client reads the system's authorities.
    client: Option<HttpClient>,
    time_max: Duration,
    places: Semaphore,
}

impl Services {
    pub(super) fn new(config: &ScriptConfig) -> Result<Self, String> {
        let uris = config.services.iter().map(|(name, url)| {
            Ok((
                name.clone(),
                url.whole().parse().map_err(|why| format!("the URL of {name} is invalid: {why}"))?,
            ))
        });
        Ok(Self {
            uris: uris.collect::<Result<_, String>>()?,
            keys: config.secret_file.as_deref().map(read_keys).transpose()?.unwrap_or_default(),
            client: (!config.services.is_empty())
                .then(|| HttpClient::new(config.authority.as_deref()))
                .transpose()?,
            time_max: Duration::from_secs(config.answer_seconds_max),
            places: Semaphore::new(QUESTIONS_MAX),
        })
    }

    async fn ask(&self, question: Question) -> Result<Value, String> {
        let (uri, client) =
            self.uris.get(&question.service).zip(self.client.as_ref()).ok_or("it is not in the settings")?;
        let _place =
            self.places.try_acquire().map_err(|_| format!("{QUESTIONS_MAX} questions are under way"))?;
        let id = format!("ask_{:016x}", getrandom::u64().unwrap_or_default());
        let request = signed(uri, &self.keys, &id, Bytes::from(question.body.to_string()))?;
        let answer = client
            .call(request, self.time_max, SERVICE_ANSWER_BYTES_MAX)
            .await
            .map_err(|why| why.to_string())?;
        match answer.status() {
            status if !status.is_success() => Err(format!("the answer has the status {}", status.as_u16())),
            _ if answer.body().is_empty() => Ok(Value::Null),
            _ => serde_json::from_slice(answer.body()).map_err(|why| format!("the answer is no JSON: {why}")),
        }
    }
}

impl Context {
    /// Asks a web service for the entity that has sent this request, and tells it the answer.
    pub async fn ask_for_script(self, request: Stanza) {
        let Some((Asks { id, script, question }, owner)) =
            Asks::within(&request).zip(request.from().cloned())
        else {
            return;
        };
        let services = self.webhooks.endpoints.borrow().scripts.get(&script).map(Arc::clone);
        let answer = match services {
            Some(services) => services.ask(question).await,
            None => Err("a reload has removed the script".to_owned()),
        };
        let answered = Stanza::iq(IqType::Result, "script").with(&Answered { id, answer }.to_element());
        self.administration.answer_call(answered.with_to(owner));
    }
}

#[derive(Deserialize)]
struct Data {
    owner: String,
    action: Action,
}

impl Webhooks {
    /// Sets the function that carries out actions. They wait until then.
    pub fn perform_by(&self, performer: Performer) {
        // Only the first call counts.
        let _ = self.performer.set(performer);
    }

    /// Carries out the actions in these events. An action that is refused counts as the script's failure. The error is
    /// the reason for trying again.
    pub(super) async fn perform(&self, script: &str, events: &[Event], attempts: u32) -> Result<(), String> {
        use ControlErrorKind::{Fault, TimedOut, TooManyRequests, Unavailable};
        let performer = self.performer.get().ok_or("the server starts")?;
        let fail = |owner: &str, reason: &str| {
            self.administration.hosts().script(script).into_iter().for_each(|it| it.fail(owner, reason))
        };
        for event in events {
            let Ok(Data { owner, action }) = Data::deserialize(&event.data) else {
                fail("", &format!("actions were dropped, since too many waited: {}", event.data));
                continue;
            };
            let name = match &action {
                Action::Send { .. } => "send".to_owned(),
                Action::Call { operation, .. } => operation.chars().take(64).collect(),
            };
            let (host, id) = (event.domain.clone().unwrap_or_default(), event.id.clone());
            let Err(error) = performer(Due { script: script.to_owned(), host, id, action }).await else {
                continue;
            };
            let may_pass =
                matches!(error.kind, Fault | TimedOut | TooManyRequests | Unavailable) && !error.is_lasting;
            if may_pass && attempts < ACTION_ATTEMPTS_MAX {
                return Err(format!("{name}: {error}"));
            }
            fail(&owner, &format!("{name}: {error}"));
        }
        Ok(())
    }
}
