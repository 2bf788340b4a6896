//! Tokens that are signed here. `rsa_samples.json` has a public key, and tokens that OpenSSL signed for it.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

use super::*;
use stentor_testkit::mock_service::MockService;

const SECRET: &str = "0123456789abcdef0123456789abcdef";

fn encoded(bytes: impl AsRef<[u8]>) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// A valid token, with these changes to its claims. A null removes one.
fn token(header: &Value, changes: &Value, sign: impl Fn(&[u8]) -> Vec<u8>) -> String {
    let mut claims =
        json!({ "sub": "juliet", "exp": get_current_timestamp() + 3_600, "iss": "app", "aud": "a.example" });
    let fields = claims.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    let message = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
    format!("{message}.{}", encoded(sign(message.as_bytes())))
}

fn by_secret(secret: &str, header: &Value, changes: &Value) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    token(header, changes, |message| hmac::sign(&key, message).as_ref().to_vec())
}

fn strict() -> JwtSettings {
    JwtSettings { issuer: Some("app".into()), audience: Some(DOMAIN.into()), ..JwtSettings::default() }
}

fn build(jwt: JwtSettings) -> Result<JwtProvider, String> {
    JwtProvider::new(&LoginSettings { jwt, timeout_seconds: 120, ..LoginSettings::default() })
}

fn with_file(
    text: &str,
    settings: impl FnOnce(Option<PathBuf>) -> JwtSettings,
) -> Result<JwtProvider, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    build(settings(Some(file.path().into())))
}

async fn check(jwt: &JwtProvider, token: &str, expected: &str) {
    let login = LoginCredentials { user: None, domain: "a.example", secret: token };
    let found = match jwt.verify(login, &mut LoginTrace::default()).await {
        Ok(person) => format!("yes: {}.", person.user),
        Err(ProviderLoginError::Denied(why)) => format!("no: {why}"),
        Err(ProviderLoginError::Expired(why)) => format!("old: {why}"),
        Err(ProviderLoginError::Unavailable(why)) => format!("down: {why}"),
    };
    assert!(found.starts_with(expected), "{token}: {found}, expected {expected}");
}

#[tokio::test]
async fn each_claim_is_checked() {
    let jwt = with_file(SECRET, |secret_file| JwtSettings { secret_file, ..strict() }).unwrap();
    let now = get_current_timestamp();
    for (changes, expected) in [
        (json!({}), "yes: juliet."),
        (json!({ "sub": "juliet@A.example", "aud": ["other", "a.example"] }), "yes: juliet."),
        (json!({ "sub": 7, "nbf": now }), "yes: 7."),
        (json!({ "sub": "juliet@b.example" }), "no: the token's sub is \"juliet@b.example\""),
        (json!({ "sub": "juliet@a.example." }), "yes: juliet."),
        (
            json!({ "events": { "http://schemas.openid.net/event/backchannel-logout": {} } }),
            "no: the token is an event token",
        ),
        (json!({ "sub": "" }), "no: the token has no string claim sub"),
        (json!({ "sub": null }), "no: the token has no string claim sub"),
        (json!({ "exp": now - 600 }), "old: the token expired"),
        (json!({ "exp": null }), "no: the token has no valid exp"),
        (json!({ "exp": "never" }), "no: the token has no valid exp"),
        (json!({ "nbf": now + 3_000 }), "no: the token is not valid for another"),
        (json!({ "iss": "other" }), "no: the token's iss is \"other\""),
        (json!({ "iss": null }), "no: the token has no valid iss"),
        (json!({ "aud": "b.example" }), "no: the token's aud is \"b.example\""),
        (json!({ "aud": [] }), "no: the token's aud"),
        (json!({ "aud": null }), "no: the token has no aud"),
    ] {
        check(&jwt, &by_secret(SECRET, &json!({ "alg": "HS256" }), &changes), expected).await;
    }
}

#[tokio::test]
async fn time_of_issue_is_read_in_whole_seconds() {
    let jwt = with_file(SECRET, |secret_file| JwtSettings { secret_file, ..strict() }).unwrap();
    for (iat, expected) in
        [(json!(7), Some(7)), (json!(7.9), Some(7)), (json!(-7), Some(0)), (json!(null), None)]
    {
        let token = by_secret(SECRET, &json!({ "alg": "HS256" }), &json!({ "iat": iat }));
        let login = LoginCredentials { user: None, domain: "a.example", secret: &token };
        assert_eq!(jwt.verify(login, &mut LoginTrace::default()).await.unwrap().issued_at, expected, "{iat}");
    }
}

#[tokio::test]
async fn forged_and_malformed_tokens_are_refused() {
    let jwt = with_file(SECRET, |secret_file| JwtSettings { secret_file, ..strict() }).unwrap();
    let plain = json!({ "alg": "HS256" });
    let same = json!({});
    let own_key = json!({ "alg": "HS256", "jwk": { "kty": "oct", "k": encoded("other") } });
    for (token, expected) in [
        (token(&json!({ "alg": "none" }), &same, |_| Vec::new()), "no: this is not a JWT"),
        (token(&plain, &same, |_| Vec::new()), "no: the token's signature is invalid"),
        (by_secret("other", &plain, &json!({ "exp": 1 })), "no: the token's signature is invalid"),
        (by_secret("other", &own_key, &same), "no: the token's signature is invalid"),
        (by_secret(SECRET, &json!({ "alg": "RS256" }), &same), "no: no key matches"),
        (by_secret(SECRET, &json!({ "alg": "HS256", "crit": ["x"] }), &same), "no: the token is malformed"),
        (by_secret(SECRET, &plain, &same) + ".x", "no: this is not a JWT"),
        ("a password".to_owned(), "no: this is not a JWT"),
    ] {
        check(&jwt, &token, expected).await;
    }
}

#[tokio::test]
async fn token_for_a_profile_must_name_its_domain() {
    let shared = |secret_file| JwtSettings { secret_file, is_shared: true, ..JwtSettings::default() };
    let jwt = with_file(SECRET, shared).unwrap();
    for (sub, expected) in [("juliet", "no: the token would be valid"), ("juliet@a.example", "yes: juliet.")]
    {
        check(
            &jwt,
            &by_secret(SECRET, &json!({ "alg": "HS256" }), &json!({ "sub": sub, "aud": null })),
            expected,
        )
        .await;
    }
}

#[tokio::test]
async fn public_key_is_never_a_secret() {
    let samples: Value = serde_json::from_str(include_str!("rsa_samples.json")).unwrap();
    let sample = |name: &str| samples[name].as_str().unwrap();
    let modulus = URL_SAFE_NO_PAD.decode(sample("n")).unwrap();
    let [jwk, padded_jwk] = [modulus.trim_prefix(&[0]).to_vec(), [&[0], modulus.trim_prefix(&[0])].concat()]
        .map(|n| json!({ "kty": "RSA", "alg": "RS256", "n": encoded(n), "e": "AQAB" }).to_string());
    let refused = "no: no key matches";
    for (key, by_pss) in [(sample("pem"), "yes: juliet."), (&jwk, refused), (&padded_jwk, refused)] {
        let jwt = with_file(key, |key_file| JwtSettings { key_file, ..JwtSettings::default() }).unwrap();
        check(&jwt, sample("RS256"), "yes: juliet.").await;
        check(&jwt, sample("PS256"), by_pss).await;
        check(
            &jwt,
            &by_secret(key, &json!({ "alg": "HS256" }), &json!({ "aud": null })),
            "no: no key matches",
        )
        .await;
    }
    for (text, expected) in [(sample("pem"), "set it as key_file"), ("short", "less than 32 bytes")] {
        let refused = with_file(text, |secret_file| JwtSettings { secret_file, ..strict() }).unwrap_err();
        assert!(refused.contains(expected), "{refused}");
    }
}

#[tokio::test]
async fn published_keys_rotate_and_survive_an_outage() {
    let random = SystemRandom::new();
    let curve = &ECDSA_P256_SHA256_FIXED_SIGNING;
    let old = EcdsaKeyPair::generate(curve).unwrap();
    let new = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
    let (x, y) = old.public_key().as_ref()[1..].split_at(32);
    let old_key = json!({ "kty": "EC", "crv": "P-256", "kid": "old", "x": encoded(x), "y": encoded(y) });
    let new_key = |usage| json!({ "kty": "OKP", "crv": "Ed25519", "kid": "new", "use": usage, "x": encoded(new.public_key()) });
    let secret_key = json!({ "kty": "oct", "kid": "old", "k": encoded(SECRET) });
    let by_old = token(&json!({ "alg": "ES256", "kid": "old" }), &json!({}), |message| {
        old.sign(&random, message).unwrap().as_ref().to_vec()
    });
    let by_new = token(&json!({ "alg": "EdDSA", "kid": "new" }), &json!({}), |message| {
        new.sign(message).as_ref().to_vec()
    });
    let service = MockService::start();
    let build = || build(JwtSettings { jwks_url: Some(service.url.clone()), ..strict() }).unwrap();
    let jwt = build();

    service.respond_always(
        200,
        &json!({ "keys": [{ "kty": "new kind" }, new_key("enc"), old_key, secret_key] }).to_string(),
    );
    check(&jwt, &by_old, "yes").await;
    check(
        &jwt,
        &by_secret(SECRET, &json!({ "alg": "HS256", "kid": "old" }), &json!({})),
        "no: no key matches",
    )
    .await;
    assert_eq!(service.requests().len(), 1);
    futures_util::future::join_all((0..50).map(|_| check(&jwt, &by_new, "no: no key matches"))).await;
    assert!(service.requests().len() <= 3, "those who wait share a request");

    service.respond_always(200, r#"{"keys":[]}"#);
    let reloaded = build();
    reloaded.inherit(&jwt);
    check(&reloaded, &by_new, "down").await;
    check(&reloaded, &by_old, "yes").await;

    service.respond_always(200, &json!({ "keys": [new_key("sig")] }).to_string());
    check(&reloaded, &by_new, "yes").await;
    check(&reloaded, &by_old, "no: no key matches").await;
}

/// S189
#[tokio::test]
async fn settings_decide_who_a_token_admits() {
    let email = JwtSettings { user_claim: "email".into(), ..strict() };
    let required = vec![("realm.roles".into(), "chat".into())];
    let required = JwtSettings { required_claims: required, ..strict() };
    let suffix = JwtSettings { name_suffix: Some("@münchen.example".into()), ..strict() };
    let shared = JwtSettings { is_shared: true, audience: Some("a.example".into()), ..suffix.clone() };
    for (settings, typ, changes, expected) in [
        (&email, "JWT", json!({ "email": "b@a.example", "email_verified": true }), "yes: b."),
        (&email, "JWT", json!({ "email": "b@a.example", "email_verified": false }), "no: the token says"),
        (&email, "JWT", json!({ "email": "b@a.example", "email_verified": "false" }), "no: the token says"),
        (&email, "logout+jwt", json!({ "email": "b@a.example" }), "no: the token is an event token"),
        (&required, "JWT", json!({ "realm": { "roles": ["mail", "chat"] }, "email_verified": false }), "yes"),
        (&required, "JWT", json!({ "realm.roles": "chat" }), "yes"),
        (
            &required,
            "JWT",
            json!({ "realm": { "roles": ["mail"] } }),
            "no: the token has no claim realm.roles",
        ),
        (&suffix, "JWT", json!({ "sub": "b@XN--mnchen-3ya.example" }), "yes: b."),
        (&suffix, "JWT", json!({ "sub": "b@a.example" }), "no: the token's sub"),
        (&suffix, "JWT", json!({ "sub": "b" }), "no: the token's sub"),
        (&shared, "JWT", json!({ "sub": "b@münchen.example" }), "no: the token would be valid"),
    ] {
        let jwt = with_file(SECRET, |secret_file| JwtSettings { secret_file, ..settings.clone() }).unwrap();
        check(&jwt, &by_secret(SECRET, &json!({ "alg": "HS256", "typ": typ }), &changes), expected).await;
    }
}

#[tokio::test]
async fn all_keys_in_pem_count_except_issuers() {
    let keys = [(); 4].map(|()| rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap());
    let [first, leaf, authority, last] = &keys;
    let named = |name: &str| {
        let mut parameters = rcgen::CertificateParams::default();
        parameters.distinguished_name.push(rcgen::DnType::CommonName, name);
        parameters
    };
    let issued = named("leaf").signed_by(leaf, &rcgen::Issuer::new(named("authority"), authority)).unwrap();
    let root = named("authority").self_signed(authority).unwrap();
    let text = [first.public_key_pem(), issued.pem(), root.pem(), last.public_key_pem()].concat();
    let read = |text: &str| with_file(text, |key_file| JwtSettings { key_file, ..strict() });
    let jwt = read(&text).unwrap();
    for (key, expected) in keys.iter().zip(["yes", "yes", "no", "yes"]) {
        let sign = |message: &[u8]| rcgen::SigningKey::sign(key, message).unwrap();
        check(&jwt, &token(&json!({ "alg": "EdDSA" }), &json!({}), sign), expected).await;
    }
    assert!(read(&format!("{text}-----BEGIN PUBLIC KEY-----\nAA")).unwrap_err().contains("block 5"));
}

/// Firebase signs with RS256, and publishes a certificate for each of its current key ids.
#[tokio::test]
async fn certificates_of_firebase_are_keys_with_ids() {
    let [a1, b2] = [(); 2].map(|()| rcgen::KeyPair::generate_for(&rcgen::PKCS_RSA_SHA256).unwrap());
    let certificate =
        |key: &rcgen::KeyPair| rcgen::CertificateParams::default().self_signed(key).unwrap().pem();
    let service = MockService::start();
    service.respond_always(200, &json!({ "a1": certificate(&a1), "b2": certificate(&b2) }).to_string());
    let jwt = build(JwtSettings { jwks_url: Some(service.url.clone()), ..strict() }).unwrap();
    for (id, key, expected) in [("a1", &a1, "yes"), ("b2", &b2, "yes"), ("b2", &a1, "no"), ("c3", &a1, "no")]
    {
        let sign = |message: &[u8]| rcgen::SigningKey::sign(key, message).unwrap();
        check(&jwt, &token(&json!({ "alg": "RS256", "kid": id }), &json!({}), sign), expected).await;
    }
}

#[tokio::test]
async fn keys_are_read_as_people_paste_them() {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();
    let sign = |message: &[u8]| rcgen::SigningKey::sign(&key, message).unwrap();
    let signed = token(&json!({ "alg": "EdDSA" }), &json!({}), sign);
    for line_end in ["\\n", "\r\n", " ", "", "\n    "] {
        let text = format!("\u{feff}\"{}\"", key.public_key_pem().replace('\n', line_end));
        let jwt = with_file(&text, |key_file| JwtSettings { key_file, ..strict() }).unwrap();
        check(&jwt, &signed, "yes").await;
    }

    let jwk = json!({ "kty": "oct", "k": encoded(SECRET) });
    for text in [SECRET.to_owned(), jwk.to_string(), format!("{jwk:#}")] {
        let jwt = with_file(&text, |secret_file| JwtSettings { secret_file, ..strict() }).unwrap();
        check(&jwt, &by_secret(SECRET, &json!({ "alg": "HS256" }), &json!({})), "yes").await;
    }
}

#[tokio::test]
async fn subject_is_the_id_if_the_keys_are_published() {
    let person = json!({ "sub": "17", "name": "juliet", "id": "18" });
    for (is_published, user_claim, id_claim, claims, expected) in [
        (true, "name", None, &person, Some("17")),
        (true, "name", Some("id"), &person, Some("18")),
        (true, "name", None, &json!({ "name": "juliet" }), None),
        (true, "sub", None, &person, None),
        (false, "name", None, &person, None),
    ] {
        let mut jwt =
            build(JwtSettings { jwks_url: Some("http://127.0.0.1:9/keys".into()), ..strict() }).unwrap();
        jwt.settings.jwks_url.take_if(|_| !is_published);
        jwt.settings.user_claim = user_claim.to_owned();
        jwt.settings.id_claim = id_claim.map(str::to_owned);
        let identity = jwt.user_from_claims(claims, "a.example").unwrap();
        assert_eq!(identity.id.as_deref(), expected, "{is_published} {user_claim} {id_claim:?}");
    }
}
