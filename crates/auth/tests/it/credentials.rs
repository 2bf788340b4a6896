//! Stored credentials, and the trait that looks them up.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use stentor_auth::{
    AuthBackendError, Credential, CredentialError, CredentialFuture, CredentialLookup, CredentialSource,
    HashAlgorithm, Iterations, Salts, ServerNonce, ServerSecret, limits,
};
use stentor_xmpp::BareJid;

fn derive(password: &str) -> Credential {
    Credential::derive(password, &Salts::from_random([[1; 16], [2; 16], [3; 16]]), Iterations::default())
        .unwrap()
}

#[test]
fn stored_credential_is_read_back() {
    let json = derive("pencil").to_json();
    let read = Credential::from_json(&json).unwrap();
    assert_eq!(read.to_json(), json);
    assert!(
        [HashAlgorithm::Sha1, HashAlgorithm::Sha256, HashAlgorithm::Sha512]
            .into_iter()
            .all(|hash| read.has_keys(hash))
    );
    assert!(json.starts_with(
        r#"{"v":1,"SHA-1":{"salt":"AQEBAQEBAQEBAQEBAQEBAQ==","iterations":10000,"stored_key":""#
    ));
    assert!(json.len() < limits::CREDENTIAL_BYTES_MAX);
    assert!(!json.contains("pencil"));
    assert_eq!(Credential::default().to_json(), r#"{"v":1}"#);
    assert!(!Credential::from_json(r#"{"v":1}"#).unwrap().has_keys(HashAlgorithm::Sha1));
}

#[test]
fn equivalent_unicode_passwords_give_equal_keys() {
    // RFC 8265 4.2.2: NFC, and any space is U+0020.
    assert_eq!(derive("e\u{301}\u{a0}x").to_json(), derive("\u{e9} x").to_json());
    assert_ne!(derive("Pencil").to_json(), derive("pencil").to_json());
    assert!(Credential::derive("", &Salts::from_random([[0; 16]; 3]), Iterations::default()).is_err());
    assert!(Credential::derive("a\tb", &Salts::from_random([[0; 16]; 3]), Iterations::default()).is_err());
}

#[test]
fn keys_for_both_password_preparations_are_stored() {
    let json = derive("m\u{b2}").to_json();
    assert_eq!(json.matches("sasl_prepared").count(), 3);
    assert_eq!(Credential::from_json(&json).unwrap().to_json(), json);
    assert!(json.len() < limits::CREDENTIAL_BYTES_MAX);
    assert!(!derive("m\u{fc}").to_json().contains("sasl_prepared"));
}

#[test]
fn malformed_credentials_are_refused() {
    let key = "A".repeat(27) + "=";
    let keys = |salt: &str, iterations: &str, stored: &str, server: &str| {
        format!(
            r#"{{"v":1,"SHA-1":{{"salt":"{salt}","iterations":{iterations},"stored_key":"{stored}","server_key":"{server}"}}}}"#
        )
    };
    assert!(Credential::from_json(&keys("AA==", "4096", &key, &key)).is_ok());
    let check = |json: &str, is_expected: fn(&CredentialError) -> bool| {
        let error = Credential::from_json(json).unwrap_err();
        assert!(is_expected(&error), "{json}: {error}");
    };
    let json = |error: &CredentialError| matches!(error, CredentialError::Json(_));
    check("", json);
    check("{}", json);
    check(r#"{"v":1,"MD5":{}}"#, json);
    check(r#"{"v":1,"v":1}"#, json);
    check(r#"{"v":1} "#.repeat(2).as_str(), json);
    check(r#"{"v":1,"SHA-1":{}}"#, json);
    check(&keys("AA==", "-1", &key, &key), json);
    check(&keys("AA==", "4294967296", &key, &key), json);
    check(&"[".repeat(4_000), json);
    check(&" ".repeat(4_097), |error| matches!(error, CredentialError::TooLong));
    check(r#"{"v":2}"#, |error| matches!(error, CredentialError::Version(2)));
    let keys_error = |error: &CredentialError| matches!(error, CredentialError::Keys(HashAlgorithm::Sha1));
    check(&keys("", "4096", &key, &key), keys_error);
    check(&keys("A", "4096", &key, &key), keys_error);
    check(&keys(&"A".repeat(172), "4096", &key, &key), keys_error);
    check(&keys("AA==", "4096", "", &key), keys_error);
    check(&keys("AA==", "4096", &key, &"A".repeat(44)), keys_error);
    let count = |error: &CredentialError| {
        matches!(error, CredentialError::Iterations { hash: HashAlgorithm::Sha1, .. })
    };
    for iterations in ["0", "1", "4095", "1000001", "4294967295"] {
        check(&keys("AA==", iterations, &key, &key), count);
    }
}

#[test]
fn iterations_are_limited() {
    assert_eq!(Iterations::default().get(), 10_000);
    assert_eq!(Iterations::new(0), None);
    assert_eq!(Iterations::new(4_095), None);
    assert_eq!(Iterations::new(4_096).map(Iterations::get), Some(4_096));
    assert_eq!(Iterations::new(1_000_000).map(Iterations::get), Some(1_000_000));
    assert_eq!(Iterations::new(1_000_001), None);
}

#[test]
fn debug_output_shows_no_secret() {
    let credential = derive("pencil");
    let shown = format!("{credential:?}");
    let json: serde_json::Value = serde_json::from_str(&credential.to_json()).unwrap();
    for hash in ["SHA-1", "SHA-256", "SHA-512"] {
        for field in ["salt", "stored_key", "server_key"] {
            assert!(!shown.contains(json[hash][field].as_str().unwrap()));
        }
    }
    assert_eq!(shown.matches("ScramKeys { iterations: 10000, .. }").count(), 3);
    assert_eq!(format!("{:?}", ServerSecret::new([7; 32])), "ServerSecret(..)");
    assert_eq!(
        format!("{:?}", ServerNonce::from_random([0; 18])),
        "ServerNonce(\"AAAAAAAAAAAAAAAAAAAAAAAA\")"
    );
}

/// A directory with one account. For every other domain it returns an error. The test uses it as a trait object, and
/// drops it before it reads the result.
struct SingleAccountSource;

impl CredentialSource for SingleAccountSource {
    fn credential(&self, account: &BareJid) -> CredentialFuture {
        let result = match (account.local(), account.domain()) {
            (_, domain) if domain != "example.org" => Err(AuthBackendError::new("no such directory")),
            (Some("user"), _) => Ok(CredentialLookup::Account(Credential::default())),
            _ => Ok(CredentialLookup::not_found()),
        };
        Box::pin(async move { result })
    }
}

#[test]
fn credentials_can_be_used_as_trait_object() {
    let look_up = |account: &str| {
        let source: Arc<dyn CredentialSource> = Arc::new(SingleAccountSource);
        let mut lookup = source.credential(&BareJid::parse(account).unwrap());
        drop(source);
        match lookup.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => result.map(|found| matches!(found, CredentialLookup::Account(_))),
            Poll::Pending => panic!("it is ready"),
        }
    };
    assert_eq!(look_up("user@example.org"), Ok(true));
    assert_eq!(look_up("other@example.org"), Ok(false));
    assert_eq!(look_up("user@example.net"), Err(AuthBackendError::new("no such directory")));
}
