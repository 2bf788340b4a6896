//! Tests that only the right message succeeds.

use proptest::prelude::*;
use std::assert_matches;

use super::*;

const CLIENT_FIRST: &str = "p=tls-exporter,,n=user,r=abc";

/// An exchange after its challenge, and the message that makes it succeed.
fn challenged(credential: &Credential) -> (SaslExchange, String) {
    let mut exchange = start(&tls(bindings()), "SCRAM-SHA-1-PLUS", "srv");
    exchange.on_response(CLIENT_FIRST.as_bytes());
    let server_first = challenge(exchange.on_credentials(Ok(CredentialLookup::Account(credential.clone()))));
    let last = client_final(HashAlgorithm::Sha1, "pencil", CLIENT_FIRST, &server_first, &[9; 32]);
    (exchange, last)
}

proptest! {
    #[test]
    fn a_mutated_message_never_succeeds(at in any::<prop::sample::Index>(), byte in any::<u8>(), kind in 0..3) {
        let credential = credential();
        let (mut exchange, last) = challenged(credential);
        let mut bytes = last.clone().into_bytes();
        let at = at.index(bytes.len());
        match kind {
            0 => bytes[at] = byte,
            1 => bytes.insert(at, byte),
            _ => { bytes.remove(at); }
        }
        prop_assume!(bytes != last.as_bytes());
        prop_assert!(matches!(exchange.on_response(&bytes), SaslStep::Failure(_)));
        prop_assert!(matches!(exchange.on_response(last.as_bytes()), SaslStep::Failure(_)));
    }

    #[test]
    fn another_proof_never_succeeds(proof in prop::collection::vec(any::<u8>(), 0..40)) {
        let (mut exchange, last) = challenged(credential());
        let (without_proof, right) = last.split_once(",p=").unwrap();
        let proof = STANDARD.encode(proof);
        prop_assume!(proof != right);
        let step = exchange.on_response(format!("{without_proof},p={proof}").as_bytes());
        prop_assert!(matches!(step, SaslStep::Failure(refusal) if refusal.condition() == SaslFailure::NotAuthorized));
    }

    #[test]
    fn an_unknown_account_never_succeeds(password in "[a-z]{1,8}") {
        let mut exchange = start(&tls(bindings()), "SCRAM-SHA-1-PLUS", "srv");
        exchange.on_response(CLIENT_FIRST.as_bytes());
        let server_first = challenge(exchange.on_credentials(Ok(CredentialLookup::not_found())));
        // With fewer iterations than requested, the proof is still wrong.
        let quick = server_first.replace("i=10000", "i=1");
        let last = client_final(HashAlgorithm::Sha1, &password, CLIENT_FIRST, &quick, &[9; 32]);
        prop_assert!(matches!(exchange.on_response(last.as_bytes()), SaslStep::Failure(refusal) if refusal.condition() == SaslFailure::NotAuthorized));
    }
}

#[test]
fn disabled_account_is_revealed_only_with_correct_password() {
    for (password, expected) in
        [("pencil", SaslFailure::AccountDisabled), ("crayon", SaslFailure::NotAuthorized)]
    {
        let mut exchange = start(&tls(bindings()), "SCRAM-SHA-1-PLUS", "srv");
        exchange.on_response(CLIENT_FIRST.as_bytes());
        let server_first =
            challenge(exchange.on_credentials(Ok(CredentialLookup::Disabled(credential().clone()))));
        let last = client_final(HashAlgorithm::Sha1, password, CLIENT_FIRST, &server_first, &[9; 32]);
        let step = exchange.on_response(last.as_bytes());
        assert_matches!(&step, SaslStep::Failure(refusal) if refusal.condition() == expected, "{password}: {step:?}");
    }
}

fn credential() -> &'static Credential {
    static CREDENTIAL: std::sync::LazyLock<Credential> = std::sync::LazyLock::new(pencil);
    &CREDENTIAL
}
