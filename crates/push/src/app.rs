//! A configured app, and one call to its push service.

use std::path::PathBuf;

use bytes::Bytes;
use serde_json::Value;
use stentor_entity_core::protocol::push::{AppRegistration, PushDeviceCheck, PushNotification, PushVerdict};
use stentor_outbound::{DestinationPolicy, HttpClient, Request, Response};

use crate::PushCallResult;
use crate::apns::{self, ApnsClient};
use crate::fcm::{self, FcmClient};
use crate::limits::{CALL_TIMEOUT, KEY_BYTES_MAX, RESPONSE_BYTES_MAX};
use crate::origins::{OriginTable, PushServerLimiter};
use crate::web_push::{self, WebPushClient};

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

impl PushAppSettings {
    /// The check for new registrations with this app.
    pub fn device_check(&self) -> PushDeviceCheck {
        match self.service {
            PushServiceKind::Fcm => fcm::check_device,
            PushServiceKind::Apns => apns::check_device,
            PushServiceKind::WebPush if self.private_addresses => {
                |device| web_push::check_device(device, DestinationPolicy::Named)
            }
            PushServiceKind::WebPush => |device| web_push::check_device(device, DestinationPolicy::Public),
        }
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
    origins: OriginTable,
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
        let client = HttpClient::long_lived(policy, settings.authority.as_deref())
            .map_err(|why| ("authority", why))?;
        Ok(Self { backend, client, origins: OriginTable::new() })
    }

    /// For Web Push: the key with which a browser subscribes, as its `applicationServerKey`.
    pub fn public_key(&self) -> Option<&str> {
        if let PushBackend::WebPush(web) = &self.backend { Some(&web.public_key) } else { None }
    }

    /// The servers that accept none of the app's notifications, each with its last response.
    pub fn outages(&self) -> Vec<(String, String)> {
        self.origins.outages(matches!(self.backend, PushBackend::WebPush(_)))
    }

    /// Sends one notification.
    pub async fn send(&self, to: &AppRegistration, notification: &PushNotification) -> PushCallResult {
        let name = match &self.backend {
            PushBackend::Fcm(fcm) => Some(fcm.origin.clone()),
            PushBackend::Apns(apns) => Some(apns.origin(&to.device).to_owned()),
            PushBackend::WebPush(_) => web_push::origin(&to.device),
        };
        let Some(name) = name else {
            return PushCallResult::new(PushVerdict::DeviceRejected, "the endpoint is not a valid URL");
        };
        let origin = self.origins.get(&name);
        let result = self.call(&origin, to, notification).await;
        origin.record(&notification.account, &result);
        result
    }

    async fn call(
        &self,
        origin: &PushServerLimiter,
        to: &AppRegistration,
        notification: &PushNotification,
    ) -> PushCallResult {
        let Ok(Some(_permits)) = tokio::time::timeout(CALL_TIMEOUT, self.origins.acquire(origin)).await
        else {
            return PushCallResult::retry_later("too many requests to the push service are in flight");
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
