//! Body of a fuzz target. The input is used as a client's messages, a stored credential and a certificate. Nothing
//! may panic, and nobody may log in without the password.

use std::assert_matches;
use std::sync::LazyLock;

use stentor_auth::{
    ChannelBindings, ClientIdentities, Credential, Iterations, LoginRefusal, MechanismFamily, MechanismOffer,
    Salts, SaslExchange, SaslFailure, SaslSettings, SaslStep, ServerNonce, ServerSecret, StreamSecurity,
    limits, payload, tls_server_end_point,
};

const MECHANISMS: [&str; 8] = [
    "SCRAM-SHA-1",
    "SCRAM-SHA-256",
    "SCRAM-SHA-512",
    "SCRAM-SHA-1-PLUS",
    "SCRAM-SHA-256-PLUS",
    "SCRAM-SHA-512-PLUS",
    "PLAIN",
    "EXTERNAL",
];

static CREDENTIAL: LazyLock<Credential> = LazyLock::new(|| {
    let iterations = Iterations::new(limits::ITERATIONS_MIN).expect("the least that is allowed");
    Credential::derive("what nobody guesses: 8Tq0vZ\u{e9}", &Salts::from_random([[1; 16]; 3]), iterations)
        .expect("a password")
});

static OFFER: LazyLock<MechanismOffer> = LazyLock::new(|| {
    let mut settings = SaslSettings::default();
    settings.families.push(MechanismFamily::Plain);
    let bindings = ChannelBindings::new(Some([1; 32]), Some(vec![2; 32]));
    MechanismOffer::new(&settings, "example.org", StreamSecurity::Tls { bindings, client: None })
});

/// A message for a provider never logs in by itself, and passes on no empty secret and no account of another domain.
fn for_provider(message: &[u8]) {
    let settings = SaslSettings {
        families: vec![MechanismFamily::Plain, MechanismFamily::OAuthBearer],
        has_provider: true,
        ..SaslSettings::default()
    };
    let offer = MechanismOffer::new(
        &settings,
        "example.org",
        StreamSecurity::Tls { bindings: ChannelBindings::default(), client: None },
    );
    let as_header = [b"n,a=", message, b",\x01auth=Bearer t\x01\x01"].concat();
    for (mechanism, message) in [("PLAIN", message), ("OAUTHBEARER", message), ("OAUTHBEARER", &as_header)] {
        let nonce = ServerNonce::from_random([0; limits::NONCE_RANDOM_BYTES]);
        let mut exchange = SaslExchange::start(&offer, mechanism, nonce, &ServerSecret::new([0; 32]))
            .expect("it is offered");
        match exchange.on_response(message) {
            SaslStep::CheckWithProvider(login) => {
                assert!(!login.secret.is_empty());
                assert!(
                    login.account.is_none_or(|jid| jid.local().is_some() && jid.domain() == "example.org")
                );
            }
            step => assert_matches!(step, SaslStep::Challenge(_) | SaslStep::Failure(_)),
        }
    }
}

/// The first byte chooses the mechanism, and whether the account exists. The rest are messages, separated by
/// newlines. Returns the number of messages that were understood.
pub(crate) fn exchange(data: &[u8]) -> usize {
    let _ = Credential::from_json(&String::from_utf8_lossy(data));
    let _ = ClientIdentities::from_certificate(data, ["example.org"]);
    let _ = tls_server_end_point(data);
    let text = String::from_utf8_lossy(data);
    if let Ok(Some(decoded)) = payload::decode_initial(&text) {
        assert_eq!(payload::encode_success(&decoded), text, "base64 has one form");
    }

    let Some((choice, rest)) = data.split_first() else { return 0 };
    for_provider(rest);
    let mechanism = MECHANISMS[usize::from(choice % 8)];
    let nonce = ServerNonce::from_random([0; limits::NONCE_RANDOM_BYTES]);
    let Ok(mut exchange) = SaslExchange::start(&OFFER, mechanism, nonce, &ServerSecret::new([5; 32])) else {
        assert_eq!(mechanism, "EXTERNAL");
        return 0;
    };
    let mut understood = 0;
    for message in rest.split(|byte| *byte == b'\n') {
        let mut step = exchange.on_response(message);
        if let SaslStep::NeedCredentials { identity } = step {
            assert_eq!(identity.domain(), "example.org");
            assert!(identity.local().is_some());
            step = exchange.on_credentials(Ok((choice & 8 == 0).then(|| CREDENTIAL.clone()).into()));
        }
        match step {
            SaslStep::Challenge(challenge) => {
                assert!(challenge.len() < 2 * limits::MESSAGE_BYTES_MAX);
                assert!(!challenge.contains(&0));
                understood += 1;
            }
            // PBKDF2 is slow, and its only input from the client is the password.
            SaslStep::Verify(_) | SaslStep::CheckWithProvider(_) => return understood + 1,
            SaslStep::Failure(_) => {
                let again = exchange.on_response(message);
                assert_matches!(
                    again,
                    SaslStep::Failure(LoginRefusal::Condition(SaslFailure::MalformedRequest))
                );
                return understood;
            }
            SaslStep::NeedCredentials { .. } | SaslStep::Success { .. } => panic!("{step:?}"),
        }
    }
    understood
}
