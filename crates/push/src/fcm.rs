//! Firebase Cloud Messaging, HTTP v1. A service account exchanges a signed token for a bearer token (RFC 7523).

use serde::Deserialize;
use serde_json::{Map, Value, json};
use stentor_entities::protocol::push::{PushDevice, PushNotification};
use stentor_outbound::HttpClient;
use tokio::sync::Mutex;

use crate::PushCallResult;
use crate::app::{now, post};
use crate::content::{alert, data, is_urgent, serialize_within_limit, time_to_live};
use crate::jwt::JwtSigner;

const URL: &str = "https://fcm.googleapis.com";
const SCOPE: &str = "https://www.googleapis.com/auth/firebase.messaging";
/// Seconds for which a failed login is not tried again, and by which a token is renewed before its end.
const LOGIN_RETRY_SECONDS: u64 = 10;
const RENEWAL_MARGIN_SECONDS: u64 = 300;

/// The file that Firebase's console hands out.
#[derive(Deserialize)]
struct FcmServiceAccount {
    project_id: String,
    client_email: String,
    token_uri: String,
    private_key: String,
}

pub(crate) struct FcmClient {
    url: String,
    email: String,
    token_uri: String,
    key: JwtSigner,
    /// The result of the last login, and until when it is valid.
    login: Mutex<Option<(u64, Result<String, PushCallResult>)>>,
}

impl FcmClient {
    pub(crate) fn new(file: &[u8], url: Option<&str>) -> Result<Self, String> {
        let account: FcmServiceAccount = serde_json::from_slice(file).map_err(|_| {
            "is no service account: JSON with project_id, client_email, token_uri and private_key".to_owned()
        })?;
        Ok(Self {
            url: format!("{}/v1/projects/{}/messages:send", url.unwrap_or(URL), account.project_id),
            key: JwtSigner::rs256(account.private_key.as_bytes())?,
            email: account.client_email,
            token_uri: account.token_uri,
            login: Mutex::default(),
        })
    }

    /// The value of the header `authorization`.
    async fn bearer(&self, client: &HttpClient) -> Result<String, PushCallResult> {
        let mut login = self.login.lock().await;
        if let Some((_, known)) = login.as_ref().filter(|(until, _)| now() < *until) {
            return known.clone();
        }
        let new = self.log_in(client).await;
        let lasts = new
            .as_ref()
            .map_or(LOGIN_RETRY_SECONDS, |(_, seconds)| seconds.saturating_sub(RENEWAL_MARGIN_SECONDS));
        login.insert((now().saturating_add(lasts), new.map(|(bearer, _)| bearer))).1.clone()
    }

    async fn log_in(&self, client: &HttpClient) -> Result<(String, u64), PushCallResult> {
        let claims = json!({ "iss": self.email, "scope": SCOPE, "aud": self.token_uri, "iat": now(), "exp": now() + 3_600 });
        let form = form_urlencoded::Serializer::new(String::new())
            .append_pair("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")
            .append_pair("assertion", &self.key.sign(None, &claims)?)
            .finish();
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let (response, json) = post(client, &self.token_uri, &headers, form).await?;
        let text = |name| json.get(name).and_then(Value::as_str);
        let seconds = json.get("expires_in").and_then(Value::as_u64).unwrap_or(3_600);
        let refusal = PushCallResult::from_response(&response, text("error")).response;
        let failed = if response.status().is_server_error() {
            PushCallResult::retry_later
        } else {
            PushCallResult::misconfigured
        };
        let token = text("access_token")
            .ok_or_else(|| failed(format!("{refusal}, to the service account's login")))?;
        Ok((format!("Bearer {token}"), seconds))
    }

    pub(crate) async fn send(
        &self,
        client: &HttpClient,
        device: &PushDevice,
        notification: &PushNotification,
    ) -> Result<PushCallResult, PushCallResult> {
        let headers = [("authorization", &*self.bearer(client).await?), ("content-type", "application/json")];
        let (response, json) = post(
            client,
            &self.url,
            &headers,
            serialize_within_limit(notification, |shortened| message(device, shortened)),
        )
        .await?;
        if response.status() == 401 {
            self.login.lock().await.take();
        }
        let details = json.pointer("/error/details").and_then(Value::as_array).into_iter().flatten();
        let code = details
            .filter_map(|detail| detail.get("errorCode"))
            .chain(json.pointer("/error/status"))
            .find_map(Value::as_str);
        Ok(PushCallResult::from_response(&response, code)
            .gone_if(response.status() == 404 && code == Some("UNREGISTERED")))
    }
}

/// Builds the message. Android shows a `notification` by itself, and then does not start the app. So that field is set
/// only if there is content to show.
fn message(device: &PushDevice, notification: &PushNotification) -> Value {
    let as_text = |value: Value| if value.is_string() { value } else { value.to_string().into() };
    let data: Map<_, _> =
        data(notification).into_iter().map(|(name, value)| (name, as_text(value))).collect();
    let shown = notification.last_message_sender.as_ref().zip(alert(device, notification)).map(|(sender, text)| {
        json!({
            "title": sender, "body": text, "tag": notification.id, "notification_count": notification.message_count,
            "sound": device.get("sound"), "click_action": device.get("click_action"),
        })
    });
    let priority = if is_urgent(device, notification) { "high" } else { "normal" };
    let android = json!({ "priority": priority, "ttl": format!("{}s", time_to_live(device, notification)), "notification": shown });
    let token = device.get("device_id");
    let fid = if token.is_none() { device.get("fid") } else { None };
    json!({ "message": { "token": token, "fid": fid, "data": data, "android": android } })
}
