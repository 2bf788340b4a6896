//! A configured app, and one call to its push service.

use std::path::PathBuf;
use std::time::SystemTime;

use bytes::Bytes;
use serde_json::Value;
use stentor_entities::protocol::push::{AppRegistration, PushNotification, PushVerdict};
use stentor_outbound::{DestinationPolicy, HttpClient, Request, Response, retry_after};
use tokio::sync::Semaphore;

use crate::apns::ApnsClient;
use crate::fcm::FcmClient;
use crate::limits::{
    CALL_TIMEOUT, CALLS_MAX, DISPLAYED_CHARS_MAX, KEY_BYTES_MAX, RESPONSE_BYTES_MAX, RETRY_AFTER_MAX,
};
use crate::web_push::WebPushClient;

/// A kind of push service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PushServiceKind {
    /// Firebase Cloud Messaging, HTTP v1.
    Fcm,
    /// Apple Push Notification service.
    Apns,
    /// Web Push (RFC 8030), which also serves UnifiedPush.
    #[default]
    WebPush,
}

impl PushServiceKind {
    /// Each kind with its name in the settings and in registrations.
    pub const NAMED: &[(&str, Self)] =
        &[("fcm", Self::Fcm), ("apns", Self::Apns), ("webpush", Self::WebPush)];

    /// Its name.
    pub fn name(self) -> &'static str {
        Self::NAMED.iter().find(|(_, service)| *service == self).map_or("", |(name, _)| name)
    }
}

/// The settings that calls need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushAppSettings {
    /// The kind of service.
    pub service: PushServiceKind,
    /// The service account of FCM as JSON, or else a P-256 key in PEM.
    pub key_file: PathBuf,
    /// For APNs: the id of the key.
    pub key_id: Option<String>,
    /// For APNs: the id of the developer's team.
    pub team_id: Option<String>,
    /// For APNs: the app's bundle id.
    pub topic: Option<String>,
    /// For Web Push: the operator's address, as a URI.
    pub contact: Option<String>,
    /// For Web Push: true if a client may name any URL.
    pub private_addresses: bool,
    /// For FCM and APNs: a base URL that overrides the default.
    pub url: Option<String>,
    /// The CA file for the service's certificate. `None`: the system's CAs.
    pub authority: Option<PathBuf>,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushCallResult {
    /// The meaning of the response.
    pub verdict: PushVerdict,
    /// A description of the response. It contains no token and no URL of a device.
    pub response: String,
}

impl PushCallResult {
    pub(crate) fn misconfigured(response: impl ToString) -> Self {
        Self { verdict: PushVerdict::Misconfigured, response: response.to_string() }
    }

    pub(crate) fn retry_later(response: impl ToString) -> Self {
        Self { verdict: PushVerdict::Later(0), response: response.to_string() }
    }

    /// Interprets a response by the rules that all services share. `reason` is the service's own error code.
    pub(crate) fn from_response(response: &Response<Bytes>, reason: Option<&str>) -> Self {
        let status = response.status();
        let verdict = match status.as_u16() {
            200..300 => PushVerdict::Accepted,
            408 | 429 | 500.. => {
                let pause = retry_after(response, SystemTime::now()).unwrap_or_default().min(RETRY_AFTER_MAX);
                PushVerdict::Later(pause.as_millis() as u64)
            }
            _ => PushVerdict::Misconfigured,
        };
        let reason = reason.or(status.canonical_reason()).unwrap_or_default().chars();
        let reason: String = reason
            .filter(|character| character.is_ascii_graphic() || *character == ' ')
            .take(DISPLAYED_CHARS_MAX)
            .collect();
        Self { verdict, response: format!("{} {reason}", status.as_u16()) }
    }

    pub(crate) fn gone_if(self, is_gone: bool) -> Self {
        Self { verdict: if is_gone { PushVerdict::Gone } else { self.verdict }, ..self }
    }
}

enum PushBackend {
    Fcm(Box<FcmClient>),
    Apns(ApnsClient),
    WebPush(WebPushClient),
}

/// An app with its key and its connections.
pub struct PushApp {
    backend: PushBackend,
    client: HttpClient,
    permits: Semaphore,
}

impl PushApp {
    /// Reads the key.
    ///
    /// # Errors
    /// The name of the setting that is wrong, and the reason. It quotes no key.
    pub fn new(settings: &PushAppSettings) -> Result<Self, (&'static str, String)> {
        let unusable = |why: String| ("key_file", format!("{} {why}", settings.key_file.display()));
        let key = stentor_files::read(&settings.key_file, KEY_BYTES_MAX);
        let key = key.map_err(|why| unusable(format!("cannot be read: {why}")))?.bytes;
        let needed = |name, value: &Option<String>| {
            value
                .clone()
                .ok_or_else(|| (name, format!("is missing, and {} needs it", settings.service.name())))
        };
        let url = settings.url.as_deref().map(|url| url.trim_end_matches('/'));
        let (backend, policy) = match settings.service {
            PushServiceKind::Fcm => (
                PushBackend::Fcm(Box::new(FcmClient::new(&key, url).map_err(unusable)?)),
                DestinationPolicy::Named,
            ),
            PushServiceKind::Apns => {
                let ids = (needed("key_id", &settings.key_id)?, needed("team_id", &settings.team_id)?);
                let apns =
                    ApnsClient::new(&key, ids, needed("topic", &settings.topic)?, url).map_err(unusable)?;
                (PushBackend::Apns(apns), DestinationPolicy::NamedHttp2)
            }
            PushServiceKind::WebPush => {
                let web =
                    WebPushClient::new(&key, needed("contact", &settings.contact)?).map_err(unusable)?;
                (
                    PushBackend::WebPush(web),
                    if settings.private_addresses {
                        DestinationPolicy::Named
                    } else {
                        DestinationPolicy::Public
                    },
                )
            }
        };
        let client = HttpClient::with_policy(policy, settings.authority.as_deref())
            .map_err(|why| ("authority", why))?;
        Ok(Self { backend, client, permits: Semaphore::new(CALLS_MAX) })
    }

    /// For Web Push: the key with which a browser subscribes, as its `applicationServerKey`.
    pub fn public_key(&self) -> Option<&str> {
        if let PushBackend::WebPush(web) = &self.backend { Some(&web.public_key) } else { None }
    }

    /// Sends one notification.
    pub async fn send(&self, to: &AppRegistration, notification: &PushNotification) -> PushCallResult {
        let Ok(Ok(_permit)) = tokio::time::timeout(CALL_TIMEOUT, self.permits.acquire()).await else {
            return PushCallResult::retry_later(format!("{CALLS_MAX} calls are under way"));
        };
        let result = match &self.backend {
            PushBackend::Fcm(fcm) => fcm.send(&self.client, &to.device, notification).await,
            PushBackend::Apns(apns) => apns.send(&self.client, to, notification).await,
            PushBackend::WebPush(web) => web.send(&self.client, &to.device, notification).await,
        };
        result.unwrap_or_else(|failure| failure)
    }
}

/// Posts a body. Returns the response, and its body as JSON. An error page is not JSON, and gives `null`.
pub(crate) async fn post(
    client: &HttpClient,
    url: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Result<(Response<Bytes>, Value), PushCallResult> {
    let request =
        headers.iter().fold(Request::post(url), |request, (name, value)| request.header(*name, *value));
    let request = request.body(body.into()).map_err(PushCallResult::misconfigured)?;
    let response =
        client.call(request, CALL_TIMEOUT, RESPONSE_BYTES_MAX).await.map_err(PushCallResult::retry_later)?;
    let json = serde_json::from_slice(response.body()).unwrap_or_default();
    Ok((response, json))
}

/// Seconds since 1970 UTC.
pub(crate) fn now() -> u64 {
    stentor_files::unix_time().as_secs()
}
