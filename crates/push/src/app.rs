//! An app of the settings, and one call to its service.

use std::path::PathBuf;
use std::time::SystemTime;

use bytes::Bytes;
use serde_json::Value;
use stentor_entities::protocol::push::{Notification, Registered, Verdict};
use stentor_outbound::{HttpClient, Reach, Request, Response, retry_after};
use tokio::sync::Semaphore;

use crate::apns::Apns;
use crate::fcm::Fcm;
use crate::limits::{ANSWER_BYTES_MAX, CALL_TIME, CALLS_MAX, KEY_BYTES_MAX, PAUSE_MAX, SHOWN_MAX};
use crate::web_push::WebPush;

/// A kind of push service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Service {
    /// Firebase Cloud Messaging, HTTP v1.
    Fcm,
    /// Apple Push Notification service.
    Apns,
    /// Web Push (RFC 8030), which also serves UnifiedPush.
    #[default]
    WebPush,
}

impl Service {
    /// Each with its name in the settings and in registrations.
    pub const NAMED: &[(&str, Self)] =
        &[("fcm", Self::Fcm), ("apns", Self::Apns), ("webpush", Self::WebPush)];

    /// Its name.
    pub fn name(self) -> &'static str {
        Self::NAMED.iter().find(|(_, service)| *service == self).map_or("", |(name, _)| name)
    }
}

/// The settings that calls need.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppSettings {
    /// The kind of service.
    pub service: Service,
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
    /// For FCM and APNs: the beginning of the URL, in place of the usual one.
    pub url: Option<String>,
    /// The authorities for the service's certificate. `None`: those of the system.
    pub authority: Option<PathBuf>,
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Its meaning.
    pub verdict: Verdict,
    /// The answer in words. It has no token and no URL of a device.
    pub answer: String,
}

impl Outcome {
    pub(crate) fn misconfigured(answer: impl ToString) -> Self {
        Self { verdict: Verdict::Misconfigured, answer: answer.to_string() }
    }

    pub(crate) fn later(answer: impl ToString) -> Self {
        Self { verdict: Verdict::Later(0), answer: answer.to_string() }
    }

    /// The meaning that an answer has for all services. `reason` is the service's own word for it.
    pub(crate) fn of(answer: &Response<Bytes>, reason: Option<&str>) -> Self {
        let status = answer.status();
        let verdict = match status.as_u16() {
            200..300 => Verdict::Accepted,
            408 | 429 | 500.. => {
                let pause = retry_after(answer, SystemTime::now()).unwrap_or_default().min(PAUSE_MAX);
                Verdict::Later(pause.as_millis() as u64)
            }
            _ => Verdict::Misconfigured,
        };
        let reason = reason.or(status.canonical_reason()).unwrap_or_default().chars();
        let reason: String =
            reason.filter(|it| it.is_ascii_graphic() || *it == ' ').take(SHOWN_MAX).collect();
        Self { verdict, answer: format!("{} {reason}", status.as_u16()) }
    }

    pub(crate) fn gone_if(self, is_gone: bool) -> Self {
        Self { verdict: if is_gone { Verdict::Gone } else { self.verdict }, ..self }
    }
}

enum Kind {
    Fcm(Box<Fcm>),
    Apns(Apns),
    WebPush(WebPush),
}

/// An app with its key and its connections.
pub struct App {
    kind: Kind,
    client: HttpClient,
    places: Semaphore,
}

impl App {
    /// Reads the key.
    ///
    /// # Errors
    /// The name of the setting that is wrong, and the reason. It quotes no key.
    pub fn new(settings: &AppSettings) -> Result<Self, (&'static str, String)> {
        let unusable = |why: String| ("key_file", format!("{} {why}", settings.key_file.display()));
        let key = stentor_files::read(&settings.key_file, KEY_BYTES_MAX);
        let key = key.map_err(|why| unusable(format!("cannot be read: {why}")))?.bytes;
        let needed = |name, value: &Option<String>| {
            value
                .clone()
                .ok_or_else(|| (name, format!("is missing, and {} needs it", settings.service.name())))
        };
        let url = settings.url.as_deref().map(|url| url.trim_end_matches('/'));
        let (kind, reach) = match settings.service {
            Service::Fcm => (Kind::Fcm(Box::new(Fcm::new(&key, url).map_err(unusable)?)), Reach::Named),
            Service::Apns => {
                let ids = (needed("key_id", &settings.key_id)?, needed("team_id", &settings.team_id)?);
                let apns = Apns::new(&key, ids, needed("topic", &settings.topic)?, url).map_err(unusable)?;
                (Kind::Apns(apns), Reach::NamedHttp2)
            }
            Service::WebPush => {
                let web = WebPush::new(&key, needed("contact", &settings.contact)?).map_err(unusable)?;
                (Kind::WebPush(web), if settings.private_addresses { Reach::Named } else { Reach::Public })
            }
        };
        let client =
            HttpClient::reaching(reach, settings.authority.as_deref()).map_err(|why| ("authority", why))?;
        Ok(Self { kind, client, places: Semaphore::new(CALLS_MAX) })
    }

    /// For Web Push: the key with which a browser subscribes, as its `applicationServerKey`.
    pub fn public_key(&self) -> Option<&str> {
        if let Kind::WebPush(web) = &self.kind { Some(&web.public_key) } else { None }
    }

    /// Sends one notification.
    pub async fn send(&self, to: &Registered, notification: &Notification) -> Outcome {
        let Ok(Ok(_place)) = tokio::time::timeout(CALL_TIME, self.places.acquire()).await else {
            return Outcome::later(format!("{CALLS_MAX} calls are under way"));
        };
        let outcome = match &self.kind {
            Kind::Fcm(fcm) => fcm.send(&self.client, &to.device, notification).await,
            Kind::Apns(apns) => apns.send(&self.client, to, notification).await,
            Kind::WebPush(web) => web.send(&self.client, &to.device, notification).await,
        };
        outcome.unwrap_or_else(|failure| failure)
    }
}

/// Posts a body. Returns the answer, and its body as JSON. An error page is no JSON, and counts as `null`.
pub(crate) async fn post(
    client: &HttpClient,
    url: &str,
    headers: &[(&str, &str)],
    body: impl Into<Bytes>,
) -> Result<(Response<Bytes>, Value), Outcome> {
    let request =
        headers.iter().fold(Request::post(url), |request, (name, value)| request.header(*name, *value));
    let request = request.body(body.into()).map_err(Outcome::misconfigured)?;
    let answer = client.call(request, CALL_TIME, ANSWER_BYTES_MAX).await.map_err(Outcome::later)?;
    let json = serde_json::from_slice(answer.body()).unwrap_or_default();
    Ok((answer, json))
}

/// Seconds since 1970 UTC.
pub(crate) fn now() -> u64 {
    stentor_files::unix_time().as_secs()
}
