//! Apple Push Notification service, by HTTP/2 and a signed token.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use stentor_entity_core::protocol::push::{AppRegistration, PushDevice, PushNotification, PushVerdict};
use stentor_outbound::HttpClient;
use tokio::sync::Mutex;

use crate::PushCallResult;
use crate::app::{now, post};
use crate::content::{alert, data, is_urgent, serialize_within_limit, time_to_live, title};
use crate::jwt::JwtSigner;
use crate::limits::DEVICE_ID_BYTES_MAX;

const URL: &str = "https://api.push.apple.com";
/// For the builds of developers, which register with the `mode` `dev`.
const SANDBOX_URL: &str = "https://api.sandbox.push.apple.com";
/// Seconds for which a token is used. Apple demands 20 to 60 minutes.
const TOKEN_TTL_SECONDS: u64 = 40 * 60;
const TOKEN_AGE_SECONDS_MIN: u64 = 20 * 60;
/// Milliseconds after which Apple allows the retry of a notification that has got a status of 500 or more.
const SERVER_ERROR_DELAY: u64 = 15 * 60_000;

pub(crate) struct ApnsClient {
    url: Option<String>,
    key: JwtSigner,
    key_id: String,
    team_id: String,
    topic: String,
    /// The value of the header `authorization`, and when it was signed.
    bearer: Mutex<(u64, String)>,
}

impl ApnsClient {
    pub(crate) fn new(
        pem: &[u8],
        (key_id, team_id): (String, String),
        topic: String,
        url: Option<&str>,
    ) -> Result<Self, String> {
        let url = url.map(str::to_owned);
        let key = JwtSigner::es256(pem)?;
        Ok(Self { url, key, key_id, team_id, topic, bearer: Mutex::default() })
    }

    async fn bearer(&self) -> Result<String, PushCallResult> {
        let mut bearer = self.bearer.lock().await;
        let now = now();
        if now.abs_diff(bearer.0) >= TOKEN_TTL_SECONDS {
            let token = self.key.sign(Some(&self.key_id), &json!({ "iss": self.team_id, "iat": now }))?;
            *bearer = (now, format!("bearer {token}"));
        }
        Ok(bearer.1.clone())
    }

    pub(crate) fn origin(&self, device: &PushDevice) -> &str {
        self.url.as_deref().unwrap_or(if device.get("mode") == Some("dev") { SANDBOX_URL } else { URL })
    }

    /// Discards a token that Apple takes for expired, as it does if its clock is ahead of ours.
    async fn discard_bearer(&self) {
        let mut bearer = self.bearer.lock().await;
        if now().abs_diff(bearer.0) >= TOKEN_AGE_SECONDS_MIN {
            bearer.0 = 0;
        }
    }

    pub(crate) async fn send(
        &self,
        client: &HttpClient,
        to: &AppRegistration,
        notification: &PushNotification,
    ) -> Result<PushCallResult, PushCallResult> {
        let device = &to.device;
        let origin = self.origin(device);
        let url = format!(
            "{origin}/3/device/{}",
            utf8_percent_encode(device.id().unwrap_or_default(), NON_ALPHANUMERIC)
        );
        let bearer = self.bearer().await?;
        let mut headers = delivery_headers(device, notification);
        headers.push(("authorization", bearer));
        headers
            .push(("apns-topic", format!("{}{}", self.topic, if device.is_voip() { ".voip" } else { "" })));
        let headers: Vec<_> = headers.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let (response, json) = post(
            client,
            &url,
            &headers,
            serialize_within_limit(notification, |shortened| payload(device, shortened)),
        )
        .await?;
        let reason = json.get("reason").and_then(Value::as_str);
        if reason == Some("ExpiredProviderToken") {
            self.discard_bearer().await;
        }
        // A device that has registered again since that time still exists.
        let is_renewed = json.get("timestamp").and_then(Value::as_u64).is_some_and(|ended| ended < to.since);
        let verdict = verdict(response.status().as_u16(), reason, is_renewed);
        Ok(PushCallResult::from_response(&response, reason, verdict))
    }
}

/// Checks a new registration. Apple does not fix the length of a token.
pub(crate) fn check_device(device: &PushDevice) -> Result<(), &'static str> {
    let token = device.id().unwrap_or_default();
    let is_valid = token.len() <= DEVICE_ID_BYTES_MAX
        && token.len().is_multiple_of(2)
        && token.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_valid {
        return Err("APNs needs the device's token in device_id, as hexadecimal digits without spaces.");
    }
    Ok(())
}

/// The meaning of a response, where Apple's rules differ from the common ones.
pub(crate) fn verdict(status: u16, reason: Option<&str>, is_renewed: bool) -> Option<PushVerdict> {
    Some(match (status, reason.unwrap_or_default()) {
        (410, "Unregistered" | "ExpiredToken") if is_renewed => PushVerdict::DeviceRejected,
        (410, "Unregistered" | "ExpiredToken") => PushVerdict::Gone,
        (_, "BadDeviceToken" | "DeviceTokenNotForTopic" | "Forbidden") => PushVerdict::DeviceRejected,
        (_, "BadCollapseId" | "BadExpirationDate" | "PayloadEmpty" | "PayloadTooLarge") => {
            PushVerdict::MessageRejected
        }
        (_, "IdleTimeout") => PushVerdict::Later(0),
        (500.., _) => PushVerdict::MessageLater(SERVER_ERROR_DELAY),
        _ => return None,
    })
}

/// The headers that say how a notification is delivered. FCM passes them on for an iPhone.
pub(crate) fn delivery_headers(
    device: &PushDevice,
    notification: &PushNotification,
) -> Vec<(&'static str, String)> {
    let is_shown = alert(device, notification).is_some();
    let expiration = now() + time_to_live(device, notification);
    let (push_type, priority, expiration) = match () {
        // A call that cannot be delivered at once is not delivered at all.
        () if device.is_voip() => ("voip", 10, 0),
        () if is_shown && is_urgent(device, notification) => ("alert", 10, expiration),
        () if is_shown || notification.kind == PushNotification::BADGE => ("alert", 5, expiration),
        () => ("background", 5, expiration),
    };
    let mut headers = vec![
        ("apns-push-type", push_type.to_owned()),
        ("apns-priority", priority.to_string()),
        ("apns-expiration", expiration.to_string()),
    ];
    // A retry replaces the first notification. Remote rooms may use arbitrary ids.
    let id = notification.id.as_deref().filter(|id| id.bytes().all(|byte| byte.is_ascii_graphic()));
    headers.extend(id.map(|id| ("apns-collapse-id", id.to_owned())));
    headers
}

/// The part of the payload that iOS reads. It rarely starts an app for a notification that shows nothing, so a
/// notification without a text gets a generic one, which the app may replace.
pub(crate) fn aps(device: &PushDevice, notification: &PushNotification) -> Value {
    if notification.kind == PushNotification::BADGE {
        return json!({ "badge": notification.message_count });
    }
    let Some(text) = alert(device, notification) else { return json!({ "content-available": 1 }) };
    let is_mutable = notification.last_message_body.is_none() || device.is_set("mutable_content");
    json!({
        "alert": { "title": title(notification), "body": text },
        "badge": notification.message_count, "sound": device.get("sound").unwrap_or("default"),
        "category": device.get("click_action"), "mutable-content": is_mutable.then_some(1),
    })
}

fn payload(device: &PushDevice, notification: &PushNotification) -> Value {
    let aps = if device.is_voip() { json!({}) } else { aps(device, notification) };
    data(notification).into_iter().chain([("aps".to_owned(), aps)]).collect()
}
