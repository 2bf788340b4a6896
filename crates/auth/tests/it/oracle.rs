//! The client half of the `sasl` crate logs in to our server half.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

use hmac::{Hmac, KeyInit, Mac};
use sasl::client::mechanisms::{Plain, Scram};
use sasl::common::scram::{DeriveError, ScramProvider, Sha1, Sha256};
use sasl::common::{ChannelBinding, Password};
use sha2::{Digest, Sha512};
use stentor_auth::{
    ChannelBindings, Credential, CredentialLookup, Iterations, MechanismFamily, MechanismOffer, Salts,
    SaslExchange, SaslFailure, SaslSettings, SaslStep, ServerNonce, ServerSecret, StreamSecurity, limits,
};

/// SHA-512 for SCRAM. The `sasl` crate has no provider for it.
struct ScramSha512;

impl ScramProvider for ScramSha512 {
    type Secret = sasl::secret::Plain;

    fn name() -> &'static str {
        "SHA-512"
    }

    fn hash(data: &[u8]) -> Vec<u8> {
        Sha512::digest(data).to_vec()
    }

    fn hmac(data: &[u8], key: &[u8]) -> Result<Vec<u8>, digest::InvalidLength> {
        let mut mac = Hmac::<Sha512>::new_from_slice(key).unwrap();
        mac.update(data);
        Ok(mac.finalize().into_bytes().to_vec())
    }

    fn derive(password: &Password, salt: &[u8], iterations: u32) -> Result<Vec<u8>, DeriveError> {
        let Password::Plain(password) = password else { panic!("not used") };
        let mut out = vec![0; 64];
        pbkdf2::pbkdf2::<Hmac<Sha512>>(password.as_bytes(), salt, iterations, &mut out).unwrap();
        Ok(out)
    }
}

fn credential(password: &str) -> Credential {
    let salts = Salts::from_random([[1; 16], [2; 16], [3; 16]]);
    Credential::derive(password, &salts, Iterations::new(limits::ITERATIONS_MIN).unwrap()).unwrap()
}

fn offer(exporter: Option<[u8; 32]>) -> MechanismOffer {
    let bindings = ChannelBindings::new(exporter, None);
    let mut settings = SaslSettings::default();
    settings.families.push(MechanismFamily::Plain);
    MechanismOffer::new(&settings, "example.org", StreamSecurity::Tls { bindings, client: None })
}

/// Logs in to an account with the password `pencil`. Returns the account.
fn log_in(offer: &MechanismOffer, client: &mut dyn sasl::client::Mechanism) -> Result<String, SaslFailure> {
    log_in_to(&credential("pencil"), offer, client)
}

fn log_in_to(
    credential: &Credential,
    offer: &MechanismOffer,
    client: &mut dyn sasl::client::Mechanism,
) -> Result<String, SaslFailure> {
    let nonce = ServerNonce::from_random([5; limits::NONCE_RANDOM_BYTES]);
    let mut exchange = SaslExchange::start(offer, client.name(), nonce, &ServerSecret::new([0; 32]))?;
    let mut step = exchange.on_initial_response(Some(&client.initial()));
    loop {
        step = match step {
            SaslStep::Challenge(data) => exchange.on_response(&client.response(&data).unwrap()),
            SaslStep::NeedCredentials { .. } => {
                exchange.on_credentials(Ok(CredentialLookup::Account(credential.clone())))
            }
            SaslStep::Verify(check) => exchange.on_password_verdict(check.run()),
            SaslStep::CheckWithProvider(_) => panic!("the offer has no provider"),
            SaslStep::Failure(refusal) => return Err(refusal.condition()),
            SaslStep::Success { identity, data } => {
                // The client checks the server's signature.
                client.success(&data.unwrap_or_default()).unwrap();
                return Ok(identity.as_str().to_owned());
            }
        };
    }
}

fn check<S: ScramProvider>() {
    let run = |password: &str, channel_binding: ChannelBinding, exporter| {
        let mut client = Scram::<S>::new("user", password.to_owned(), channel_binding).unwrap();
        log_in(&offer(exporter), &mut client)
    };
    let user = Ok("user@example.org".to_owned());
    let exporter = || ChannelBinding::TlsExporter(vec![9; 32]);
    let refused = Err(SaslFailure::NotAuthorized);
    // The channel binding flags `n`, `y` and `p` of RFC 5802 6.
    assert_eq!(run("pencil", ChannelBinding::None, None), user);
    assert_eq!(run("pencil", ChannelBinding::None, Some([9; 32])), user);
    assert_eq!(run("pencil", ChannelBinding::Unsupported, None), user);
    assert_eq!(run("pencil", exporter(), Some([9; 32])), user);
    assert_eq!(run("pencil", ChannelBinding::Unsupported, Some([9; 32])), refused);
    assert_eq!(run("pencil", exporter(), Some([8; 32])), refused);
    assert_eq!(run("pencil", exporter(), None), Err(SaslFailure::InvalidMechanism));
    assert_eq!(run("pen", ChannelBinding::None, None), refused);
    assert_eq!(run("pen", exporter(), Some([9; 32])), refused);
}

#[test]
fn scram_sha_1() {
    check::<Sha1>();
}

#[test]
fn scram_sha_256() {
    check::<Sha256>();
}

#[test]
fn scram_sha_512() {
    check::<ScramSha512>();
}

#[test]
fn plain() {
    let offer = offer(None);
    let log_in = |password| log_in(&offer, &mut Plain::new("user", password));
    assert_eq!(log_in("pencil"), Ok("user@example.org".to_owned()));
    assert_eq!(log_in("pen"), Err(SaslFailure::NotAuthorized));
}

#[test]
fn both_password_preparations_can_log_in() {
    let offer = offer(None);
    for (password, sasl_prepared) in [
        ("10m²", "10m2"),
        ("5µm", "5\u{3bc}m"),
        ("nº1", "no1"),
        ("wait…", "wait..."),
        ("ｐａｓｓ", "pass"),
        ("Grüße", "Grüße"),
    ] {
        let credential = credential(password);
        for typed in [password, sasl_prepared, "other"] {
            let expected = if typed == "other" {
                Err(SaslFailure::NotAuthorized)
            } else {
                Ok("user@example.org".to_owned())
            };
            let mut scram = Scram::<Sha256>::new("user", typed, ChannelBinding::None).unwrap();
            assert_eq!(log_in_to(&credential, &offer, &mut scram), expected, "SCRAM: {password} as {typed}");
            let mut plain = Plain::new("user", typed);
            assert_eq!(log_in_to(&credential, &offer, &mut plain), expected, "PLAIN: {password} as {typed}");
        }
    }
}

/// Older versions stored only the keys of the password as RFC 8265 prepares it. Their accounts still accept what their
/// clients send.
#[test]
fn credentials_of_older_versions_still_work() {
    let offer = offer(None);
    for password in ["10m²", "5µm", "nº1"] {
        let mut stored: serde_json::Value = serde_json::from_str(&credential(password).to_json()).unwrap();
        for keys in stored.as_object_mut().unwrap().values_mut().filter_map(|keys| keys.as_object_mut()) {
            assert!(keys.remove("sasl_prepared").is_some());
        }
        let credential = Credential::from_json(&stored.to_string()).unwrap();
        let expected = Ok("user@example.org".to_owned());
        let mut scram = Scram::<Sha256>::new("user", password, ChannelBinding::None).unwrap();
        assert_eq!(log_in_to(&credential, &offer, &mut scram), expected, "SCRAM: {password}");
        let mut plain = Plain::new("user", password);
        assert_eq!(log_in_to(&credential, &offer, &mut plain), expected, "PLAIN: {password}");
    }
}
