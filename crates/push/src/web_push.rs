//! Web Push: the request (RFC 8030), its encryption (RFC 8291, RFC 8188) and the server's proof (VAPID, RFC 8292).

use aws_lc_rs::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::agreement::{ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey, agree_ephemeral};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::hmac;
use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use stentor_entity_core::protocol::push::{PushDevice, PushNotification, PushVerdict};
use stentor_outbound::{DestinationPolicy, HttpClient, Uri};

use crate::PushCallResult;
use crate::app::{now, post};
use crate::content::{data, is_urgent, serialize_within_limit, time_to_live};
use crate::jwt::JwtSigner;
use crate::limits::DEVICE_ID_BYTES_MAX;

/// Seconds for which a VAPID token is valid. RFC 8292 2 allows a day.
const VAPID_TTL_SECONDS: u64 = 12 * 3_600;
/// RFC 8291 4: a message is one record.
const RECORD_BYTES: u32 = 4_096;

pub(crate) struct WebPushClient {
    key: JwtSigner,
    pub public_key: String,
    contact: String,
}

impl WebPushClient {
    pub(crate) fn new(pem: &[u8], contact: String) -> Result<Self, String> {
        let key = JwtSigner::es256(pem)?;
        Ok(Self { public_key: key.public_key(), key, contact })
    }

    pub(crate) async fn send(
        &self,
        client: &HttpClient,
        device: &PushDevice,
        notification: &PushNotification,
    ) -> Result<PushCallResult, PushCallResult> {
        let url = device.id().unwrap_or_default();
        let origin = origin(device);
        let proof = self
            .key
            .sign(None, &json!({ "aud": origin, "exp": now() + VAPID_TTL_SECONDS, "sub": self.contact }))?;
        let body = encrypt(
            device,
            serialize_within_limit(notification, |shortened| data(shortened).into()).into_bytes(),
        );
        let body = body.map_err(|_| {
            PushCallResult::new(PushVerdict::DeviceRejected, "p256dh or auth is not a valid key")
        })?;
        let headers = [
            ("authorization", &*format!("vapid t={proof}, k={}", self.public_key)),
            ("content-encoding", "aes128gcm"),
            ("content-type", "application/octet-stream"),
            ("ttl", &time_to_live(device, notification).to_string()),
            ("urgency", if is_urgent(device, notification) { "high" } else { "normal" }),
        ];
        let (response, _) = post(client, url, &headers, body).await?;
        Ok(PushCallResult::from_response(&response, None, verdict(response.status().as_u16())))
    }
}

/// The origin of a subscription's URL, as RFC 6454 6.2 writes it.
pub(crate) fn origin(device: &PushDevice) -> Option<String> {
    let uri: Uri = device.id()?.parse().ok()?;
    let scheme = uri.scheme_str()?;
    let port = match (scheme, uri.port_u16()) {
        ("https" | "http", None) | ("https", Some(443)) | ("http", Some(80)) => String::new(),
        ("https" | "http", Some(port)) => format!(":{port}"),
        _ => return None,
    };
    Some(format!("{scheme}://{}{port}", uri.host()?.to_ascii_lowercase()))
}

/// Checks a new registration, for an app that may call these destinations.
pub(crate) fn check_device(device: &PushDevice, policy: DestinationPolicy) -> Result<(), &'static str> {
    let url = device.id().unwrap_or_default();
    if url.len() > DEVICE_ID_BYTES_MAX || origin(device).is_none() {
        return Err("Web Push needs endpoint, a URL of at most 1000 bytes.");
    }
    if !url.parse().is_ok_and(|uri| policy.allows(&uri)) {
        return Err("The endpoint must use https and have a public address.");
    }
    if device.is_voip() {
        return Err("Web Push does not support VoIP pushes.");
    }
    match encrypt(device, Vec::new()) {
        Ok(_) => Ok(()),
        Err(Unspecified) => {
            Err("Web Push needs p256dh, a P-256 key of 65 bytes, and auth, 16 bytes, both in base64.")
        }
    }
}

/// The meaning of a status, where RFC 8030 differs from the common rules. Each subscription has its own server and is
/// bound to a key (RFC 8292 4.2), so no refusal speaks for the whole app.
pub(crate) fn verdict(status: u16) -> Option<PushVerdict> {
    match status {
        404 | 410 => Some(PushVerdict::Gone),
        406 | 408 | 413 | 429 => None,
        300..500 => Some(PushVerdict::DeviceRejected),
        _ => None,
    }
}

/// HKDF with SHA-256 (RFC 5869), for at most one block.
fn derive<const N: usize>(salt: &[u8], secret: &[u8], info: &[u8]) -> Result<[u8; N], Unspecified> {
    let mac = |key: &[u8], text: &[u8]| hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text);
    mac(mac(salt, secret).as_ref(), &[info, &[1]].concat()).as_ref().first_chunk().copied().ok_or(Unspecified)
}

/// RFC 8291 3.4.
fn encrypt(device: &PushDevice, mut text: Vec<u8>) -> Result<Vec<u8>, Unspecified> {
    // Browsers write base64 for URLs, and some libraries the ordinary kind.
    let decoded = |field| {
        let text = device.get(field).ok_or(Unspecified)?.replace('+', "-").replace('/', "_");
        URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).map_err(|_| Unspecified)
    };
    // RFC 8291 3.1: the point is uncompressed.
    let theirs = <[u8; 65]>::try_from(decoded("p256dh")?).map_err(|_| Unspecified)?;
    // RFC 8291 3.2.
    let auth = <[u8; 16]>::try_from(decoded("auth")?).map_err(|_| Unspecified)?;
    let random = SystemRandom::new();
    let private = EphemeralPrivateKey::generate(&ECDH_P256, &random)?;
    let mut salt = [0; 16];
    random.fill(&mut salt)?;
    let ours = private.compute_public_key()?;
    let info = [b"WebPush: info\0", &theirs[..], ours.as_ref()].concat();
    let secret: [u8; 32] =
        agree_ephemeral(private, UnparsedPublicKey::new(&ECDH_P256, &theirs), Unspecified, |shared| {
            derive(&auth, shared, &info)
        })?;
    let key =
        UnboundKey::new(&AES_128_GCM, &derive::<16>(&salt, &secret, b"Content-Encoding: aes128gcm\0")?)?;
    let nonce = Nonce::assume_unique_for_key(derive(&salt, &secret, b"Content-Encoding: nonce\0")?);
    // RFC 8188 2: this byte ends the last record.
    text.push(2);
    LessSafeKey::new(key).seal_in_place_append_tag(nonce, Aad::empty(), &mut text)?;
    Ok([&salt[..], &RECORD_BYTES.to_be_bytes(), &[ours.as_ref().len() as u8], ours.as_ref(), &text].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The generator of P-256.
    const POINT: &str =
        "BGsX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWT-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU";

    fn device(endpoint: &str, p256dh: &str, auth: &str) -> PushDevice {
        let fields = [("endpoint", endpoint), ("p256dh", p256dh), ("auth", auth)];
        PushDevice(fields.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
    }

    #[test]
    fn subscription_that_cannot_work_is_refused() {
        let auth = &*"A".repeat(22);
        let off_the_curve = &*POINT.replace("GsX0", "GsX1");
        for (endpoint, p256dh, auth, expected) in [
            ("https://push.example/1", POINT, auth, ""),
            ("https://push.example/1", &POINT[..60], auth, "p256dh"),
            ("https://push.example/1", off_the_curve, auth, "p256dh"),
            ("https://push.example/1", "A2sX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKW", auth, "p256dh"),
            ("https://push.example/1", POINT, "AAAA", "auth"),
            ("http://push.example/1", POINT, auth, "https"),
            ("https://127.0.0.1/1", POINT, auth, "public"),
            ("ftp://push.example/1", POINT, auth, "URL"),
            ("push.example", POINT, auth, "URL"),
        ] {
            let error =
                check_device(&device(endpoint, p256dh, auth), DestinationPolicy::Public).err().unwrap_or("");
            assert!(
                error.contains(expected) && error.is_empty() == expected.is_empty(),
                "{endpoint}: {error}"
            );
        }
    }

    #[test]
    fn origin_has_no_default_port_and_no_credentials() {
        for (endpoint, expected) in [
            ("https://user:secret@Push.example:443/1", "https://push.example"),
            ("http://push.example:8080/1", "http://push.example:8080"),
        ] {
            assert_eq!(origin(&device(endpoint, "", "")).as_deref(), Some(expected));
        }
    }
}
