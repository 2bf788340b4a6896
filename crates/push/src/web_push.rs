//! Web Push: the request (RFC 8030), its encryption (RFC 8291, RFC 8188) and the server's proof (VAPID, RFC 8292).

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use ring::agreement::{ECDH_P256, EphemeralPrivateKey, UnparsedPublicKey, agree_ephemeral};
use ring::error::Unspecified;
use ring::hmac;
use ring::rand::{SecureRandom, SystemRandom};
use serde_json::json;
use stentor_entities::protocol::push::{PushDevice, PushNotification};
use stentor_outbound::{HttpClient, Uri};

use crate::PushCallResult;
use crate::app::{now, post};
use crate::content::{data, is_urgent, serialize_within_limit, time_to_live};
use crate::jwt::JwtSigner;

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
        let origin =
            url.parse().ok().and_then(|uri: Uri| Some(format!("{}://{}", uri.scheme()?, uri.authority()?)));
        let origin = origin.ok_or_else(|| PushCallResult::misconfigured("the endpoint is no URL"))?;
        let proof = self
            .key
            .sign(None, &json!({ "aud": origin, "exp": now() + VAPID_TTL_SECONDS, "sub": self.contact }))?;
        let body = encrypt(
            device,
            serialize_within_limit(notification, |shortened| data(shortened).into()).into_bytes(),
        );
        let body = body.map_err(|_| PushCallResult::misconfigured("p256dh or auth is no key"))?;
        let headers = [
            ("authorization", &*format!("vapid t={proof}, k={}", self.public_key)),
            ("content-encoding", "aes128gcm"),
            ("content-type", "application/octet-stream"),
            ("ttl", &time_to_live(device, notification).to_string()),
            ("urgency", if is_urgent(device, notification) { "high" } else { "normal" }),
        ];
        let (response, _) = post(client, url, &headers, body).await?;
        Ok(PushCallResult::from_response(&response, None)
            .gone_if(matches!(response.status().as_u16(), 404 | 410)))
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
    let theirs = decoded("p256dh")?;
    let auth = decoded("auth")?;
    let random = SystemRandom::new();
    let private = EphemeralPrivateKey::generate(&ECDH_P256, &random)?;
    let mut salt = [0; 16];
    random.fill(&mut salt)?;
    let ours = private.compute_public_key()?;
    let info = [b"WebPush: info\0", &theirs[..], ours.as_ref()].concat();
    let secret: [u8; 32] =
        agree_ephemeral(private, &UnparsedPublicKey::new(&ECDH_P256, &theirs), |shared| {
            derive(&auth, shared, &info)
        })??;
    let key =
        UnboundKey::new(&AES_128_GCM, &derive::<16>(&salt, &secret, b"Content-Encoding: aes128gcm\0")?)?;
    let nonce = Nonce::assume_unique_for_key(derive(&salt, &secret, b"Content-Encoding: nonce\0")?);
    // RFC 8188 2: this byte ends the last record.
    text.push(2);
    LessSafeKey::new(key).seal_in_place_append_tag(nonce, Aad::empty(), &mut text)?;
    Ok([&salt[..], &RECORD_BYTES.to_be_bytes(), &[ours.as_ref().len() as u8], ours.as_ref(), &text].concat())
}
