//! Firebase Cloud Messaging, HTTP v1. A service account exchanges a signed token for a bearer token (RFC 7523).

use serde::Deserialize;
use serde_json::{Map, Value, json};
use stentor_entity_core::protocol::push::{PushDevice, PushNotification, PushVerdict};
use stentor_outbound::HttpClient;
use tokio::sync::Mutex;

use crate::app::{now, post};
use crate::content::{alert, data, is_urgent, serialize_within_limit, time_to_live, title};
use crate::jwt::JwtSigner;
use crate::limits::DEVICE_ID_BYTES_MAX;
use crate::{PushCallResult, apns};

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
    pub origin: String,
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
            "is not a service account key: expected JSON with project_id, client_email, token_uri \
             and private_key"
                .to_owned()
        })?;
        let origin = url.unwrap_or(URL);
        Ok(Self {
            origin: origin.to_owned(),
            url: format!("{origin}/v1/projects/{}/messages:send", account.project_id),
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
        let refusal = PushCallResult::from_response(&response, text("error"), None).response;
        let failed = if response.status().is_server_error() {
            PushCallResult::retry_later
        } else {
            PushCallResult::misconfigured
        };
        let token = text("access_token")
            .ok_or_else(|| failed(format!("{refusal}, in response to the service account's login")))?;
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
        let details = json.pointer("/error/details").and_then(Value::as_array).into_iter().flatten();
        let code = details
            .filter_map(|detail| detail.get("errorCode"))
            .chain(json.pointer("/error/status"))
            .find_map(Value::as_str);
        // With that code, it is Apple that refuses the project's key.
        if response.status() == 401 && code != Some("THIRD_PARTY_AUTH_ERROR") {
            self.login.lock().await.take();
        }
        let verdict = verdict(response.status().as_u16(), code, json.get("error").unwrap_or(&Value::Null));
        Ok(PushCallResult::from_response(&response, code, verdict))
    }
}

/// Checks a new registration. Google does not document the form of a token.
pub(crate) fn check_device(device: &PushDevice) -> Result<(), &'static str> {
    let token = device.get("device_id").or(device.get("fid"));
    let is_valid =
        |token: &str| token.len() <= DEVICE_ID_BYTES_MAX && token.bytes().all(|byte| byte.is_ascii_graphic());
    if !token.is_some_and(is_valid) {
        return Err("FCM needs the device's token in device_id, or its fid, without spaces.");
    }
    if device.is_voip() {
        return Err("FCM cannot send VoIP pushes. Register the PushKit token with an APNs app.");
    }
    Ok(())
}

/// The meaning of a response with this error, where Google's rules differ from the common ones.
pub(crate) fn verdict(status: u16, code: Option<&str>, error: &Value) -> Option<PushVerdict> {
    Some(match (status, code?) {
        (404, "UNREGISTERED") => PushVerdict::Gone,
        (_, "SENDER_ID_MISMATCH") => PushVerdict::DeviceRejected,
        // The code is the same for a bad token and a bad message. The description or the named field differs.
        (_, "INVALID_ARGUMENT") if error.to_string().contains("token") => PushVerdict::DeviceRejected,
        (_, "INVALID_ARGUMENT") => PushVerdict::MessageRejected,
        _ => return None,
    })
}

/// Builds the message. Android shows a `notification` by itself, and then does not start the app. So that field is set
/// only if there is content to show. The server does not know the kind of phone, and FCM picks the part for it.
fn message(device: &PushDevice, notification: &PushNotification) -> Value {
    let as_text = |value: Value| if value.is_string() { value } else { value.to_string().into() };
    let data: Map<_, _> =
        data(notification).into_iter().map(|(name, value)| (name, as_text(value))).collect();
    // Without `notification_count`, because launchers add up the counts of all notifications in the tray.
    let shown = title(notification).zip(alert(device, notification)).map(|(title, text)| {
        json!({
            "title": title, "body": text, "tag": notification.id,
            "sound": device.get("sound"), "click_action": device.get("click_action"),
        })
    });
    let priority = if is_urgent(device, notification) { "high" } else { "normal" };
    let android = json!({ "priority": priority, "ttl": format!("{}s", time_to_live(device, notification)), "notification": shown });
    let headers: Value = apns::delivery_headers(device, notification).into_iter().collect();
    let iphone = json!({ "headers": headers, "payload": { "aps": apns::aps(device, notification) } });
    let token = device.get("device_id");
    let fid = if token.is_none() { device.get("fid") } else { None };
    json!({ "message": { "token": token, "fid": fid, "data": data, "android": android, "apns": iphone } })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_count_is_only_data_on_android() {
        let notification = PushNotification {
            kind: "message".into(),
            title: Some("Romeo".into()),
            message_count: Some(5),
            ..PushNotification::default()
        };
        let sent = &message(&PushDevice::default(), &notification)["message"];
        assert_eq!(sent["data"]["message-count"], "5");
        let shown = &sent["android"]["notification"];
        assert_eq!([&shown["title"], &shown["notification_count"]], [&json!("Romeo"), &Value::Null]);
    }
}
