//! Apple Push Notification service, by HTTP/2 and a signed token.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use stentor_entities::protocol::push::{AppRegistration, PushDevice, PushNotification};
use stentor_outbound::HttpClient;
use tokio::sync::Mutex;

use crate::PushCallResult;
use crate::app::{now, post};
use crate::content::{alert, data, is_set, is_urgent, serialize_within_limit, time_to_live};
use crate::jwt::JwtSigner;

const URL: &str = "https://api.push.apple.com";
/// For the builds of developers, which register with the `mode` `dev`.
const SANDBOX_URL: &str = "https://api.sandbox.push.apple.com";
/// Seconds for which a token is used. Apple demands 20 to 60 minutes.
const TOKEN_TTL_SECONDS: u64 = 40 * 60;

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

    pub(crate) async fn send(
        &self,
        client: &HttpClient,
        to: &AppRegistration,
        notification: &PushNotification,
    ) -> Result<PushCallResult, PushCallResult> {
        let device = &to.device;
        let origin =
            self.url.as_deref().unwrap_or(if device.get("mode") == Some("dev") { SANDBOX_URL } else { URL });
        let url = format!(
            "{origin}/3/device/{}",
            utf8_percent_encode(device.id().unwrap_or_default(), NON_ALPHANUMERIC)
        );
        let is_shown = alert(device, notification).is_some();
        let bearer = self.bearer().await?;
        let expiration = (now() + time_to_live(device, notification)).to_string();
        let mut headers = vec![
            ("authorization", &*bearer),
            ("apns-topic", &self.topic),
            ("apns-push-type", if is_shown { "alert" } else { "background" }),
            ("apns-priority", if is_shown && is_urgent(device, notification) { "10" } else { "5" }),
            ("apns-expiration", &expiration),
        ];
        // A retry replaces the first notification. Remote rooms may use arbitrary ids.
        let id = notification.id.as_deref().filter(|id| id.bytes().all(|byte| byte.is_ascii_graphic()));
        headers.extend(id.map(|id| ("apns-collapse-id", id)));
        let (response, json) = post(
            client,
            &url,
            &headers,
            serialize_within_limit(notification, |shortened| payload(device, shortened)),
        )
        .await?;
        let reason = json.get("reason").and_then(Value::as_str);
        // A device that has registered again since that time still exists.
        let is_renewed = json.get("timestamp").and_then(Value::as_u64).is_some_and(|ended| ended < to.since);
        let is_gone = response.status() == 410 && matches!(reason, Some("Unregistered" | "ExpiredToken"));
        Ok(PushCallResult::from_response(&response, reason).gone_if(is_gone && !is_renewed))
    }
}

/// Builds the payload. iOS rarely starts an app for a notification that shows nothing, so a notification without a
/// text gets a generic one, which the app may replace.
fn payload(device: &PushDevice, notification: &PushNotification) -> Value {
    let aps = alert(device, notification).map_or(json!({ "content-available": 1 }), |text| {
        let is_mutable = notification.last_message_body.is_none() || is_set(device, "mutable_content");
        json!({
            "alert": { "title": notification.last_message_sender, "body": text },
            "badge": notification.message_count, "sound": device.get("sound").unwrap_or("default"),
            "category": device.get("click_action"), "mutable-content": is_mutable.then_some(1),
        })
    });
    data(notification).into_iter().chain([("aps".to_owned(), aps)]).collect()
}
