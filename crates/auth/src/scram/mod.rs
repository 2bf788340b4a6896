//! The server's side of SCRAM (RFC 5802, RFC 7677), with XEP-0474 0.5.0. The `-PLUS` variants support the types of
//! [`ChannelBindingType`]. After a failure, no `server-final-message` is sent (RFC 5802 5.1, attribute `e`).

mod message;

pub(crate) use message::decode_sasl_name;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use stentor_xmpp::BareJid;

use crate::channel_binding::{ChannelBindingType, offer_hash};
use crate::credential::ScramKeys;
use crate::exchange::{ExchangeState, SaslStep, identity};
use crate::hash::SecretKey;
use crate::limits::NONCE_RANDOM_BYTES;
use crate::{CredentialLookup, HashAlgorithm, LoginRefusal, MechanismOffer, SaslFailure, ServerSecret};
use message::{ChannelBindingFlag, ClientFinalMessage, ClientFirstMessage};

/// The server's part of a nonce. It must be used for one exchange only.
#[derive(Debug)]
pub struct ServerNonce(String);

impl ServerNonce {
    /// Creates the nonce from bytes of the system's random number generator.
    pub fn from_random(random: [u8; NONCE_RANDOM_BYTES]) -> Self {
        Self(STANDARD_NO_PAD.encode(random))
    }

    /// The nonce's random bytes, for use in place of the nonce for another purpose.
    pub(crate) fn bytes(&self) -> [u8; 16] {
        let mut bytes = STANDARD_NO_PAD.decode(&self.0).unwrap_or_default();
        bytes.resize(16, 0);
        bytes.try_into().unwrap_or_default()
    }

    /// A nonce as text. `None` if it is not `printable` (RFC 5802 7).
    #[cfg(test)]
    pub(crate) fn from_text(text: &str) -> Option<Self> {
        message::is_printable(text).then(|| Self(text.to_owned()))
    }
}

/// The state before the client's first message.
pub(crate) struct ScramStart {
    pub(crate) hash: HashAlgorithm,
    pub(crate) is_plus: bool,
    pub(crate) offer: MechanismOffer,
    pub(crate) nonce: ServerNonce,
    pub(crate) secret: ServerSecret,
}

/// The state while the keys are looked up.
pub(crate) struct ScramLookup {
    start: ScramStart,
    pub(crate) identity: BareJid,
    /// The value that the client must send in `c=`: `gs2-header` and the channel binding data.
    binding_input: SecretKey,
    client_first_bare: String,
    /// Both parts of the nonce.
    nonce: String,
}

/// The state before the client's final message.
pub(crate) struct ScramChallenge {
    hash: HashAlgorithm,
    identity: BareJid,
    binding_input: SecretKey,
    nonce: String,
    /// `AuthMessage` up to the comma before the client's final message.
    messages: String,
    keys: ScramKeys,
    /// Why the keys are fake. `None` if they are the account's.
    fake_reason: Option<LoginRefusal>,
}

impl ScramStart {
    pub(crate) fn on_client_first(self, message: &[u8]) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
        let first = ClientFirstMessage::parse(message)?;
        let identity = identity(&first.username, first.authzid.as_deref(), &self.offer.domain)?;
        let binding = self.binding(first.flag, &identity)?;
        let mut binding_input = first.gs2_header.as_bytes().to_vec();
        binding_input.extend_from_slice(binding);
        let scram_lookup = ScramLookup {
            binding_input: SecretKey::new(binding_input),
            client_first_bare: first.bare.to_owned(),
            nonce: format!("{}{}", first.nonce, self.nonce.0),
            identity: identity.clone(),
            start: self,
        };
        Ok((ExchangeState::ScramLookup(Box::new(scram_lookup)), SaslStep::NeedCredentials { identity }))
    }

    /// The channel binding data. Empty without channel binding (RFC 5802 6).
    fn binding(&self, flag: ChannelBindingFlag<'_>, account: &BareJid) -> Result<&[u8], LoginRefusal> {
        match flag {
            // The client supports channel binding, but did not see it in the offer. So an attacker has removed it.
            ChannelBindingFlag::NotOffered if self.offer.offers_plus() => {
                Err(LoginRefusal::ChannelBindingDowngrade(account.clone()))
            }
            ChannelBindingFlag::NotOffered | ChannelBindingFlag::Unsupported if !self.is_plus => Ok(&[]),
            ChannelBindingFlag::Used(name) if self.is_plus => ChannelBindingType::ALL
                .into_iter()
                .find(|kind| kind.name() == name)
                .and_then(|kind| self.offer.bindings.data(kind))
                .ok_or_else(|| LoginRefusal::UnsupportedChannelBinding(account.clone())),
            // The flag does not match the chosen mechanism (RFC 5801 5).
            _ => Err(SaslFailure::MalformedRequest.into()),
        }
    }
}

impl ScramLookup {
    pub(crate) fn on_credentials(self, lookup: CredentialLookup) -> (ExchangeState, SaslStep) {
        let ScramStart { hash, offer, secret, .. } = self.start;
        let fake = secret.fake_keys(hash, &self.identity, offer.iterations);
        let (credential, exists) = lookup.into_parts();
        // In both cases one set of keys is copied and both are dropped, so the time is the same.
        let real = credential.keys(hash);
        let real = if exists { real } else { None };
        let fake_reason = LoginRefusal::for_fake_keys(exists, real.is_some());
        let keys = real.unwrap_or(&fake).clone();
        let salt = STANDARD.encode(&keys.salt);
        let mut server_first = format!("r={},s={salt},i={}", self.nonce, keys.iterations.get());
        if offer.downgrade_protection {
            server_first.push_str(",h=");
            server_first.push_str(&STANDARD.encode(downgrade_protection_hash(&offer, hash).as_bytes()));
        }
        let challenge = ScramChallenge {
            hash,
            identity: self.identity,
            binding_input: self.binding_input,
            nonce: self.nonce,
            messages: format!("{},{server_first},", self.client_first_bare),
            keys,
            fake_reason,
        };
        (ExchangeState::ScramChallenged(Box::new(challenge)), SaslStep::Challenge(server_first.into_bytes()))
    }
}

fn downgrade_protection_hash(offer: &MechanismOffer, hash: HashAlgorithm) -> SecretKey {
    let mechanisms: Vec<_> = offer.mechanisms().iter().map(|mechanism| mechanism.name()).collect();
    let bindings: Vec<_> = offer.channel_bindings().into_iter().map(ChannelBindingType::name).collect();
    offer_hash(hash, &mechanisms, &bindings)
}

impl ScramChallenge {
    pub(crate) fn on_client_final(self, message: &[u8]) -> Result<(ExchangeState, SaslStep), LoginRefusal> {
        let last = ClientFinalMessage::parse(message)?;
        let auth_message: [&[u8]; 2] = [self.messages.as_bytes(), last.without_proof.as_bytes()];
        let proven = self.keys.verify_proof(|stored_key| {
            let signature = self.hash.hmac(stored_key.as_bytes(), &auth_message);
            let client_key = signature.xor(&last.proof);
            stored_key.constant_time_eq(self.hash.digest(client_key.as_bytes()).as_bytes())
        });
        let is_proof_length = last.proof.len() == self.hash.output_bytes();
        let is_binding = self.binding_input.constant_time_eq(&last.channel_binding);
        let is_nonce = SecretKey::new(self.nonce.into_bytes()).constant_time_eq(last.nonce.as_bytes());
        // All comparisons are done by now, so the time does not depend on which of them has failed.
        let server_key = match (self.fake_reason, proven) {
            _ if !is_binding => return Err(LoginRefusal::WrongChannelBinding),
            _ if !is_nonce => return Err(LoginRefusal::WrongNonce),
            (Some(reason), _) => return Err(reason),
            (None, Some(server_key)) if is_proof_length => server_key,
            (None, _) => return Err(LoginRefusal::WrongPassword),
        };
        let signature = self.hash.hmac(server_key.as_bytes(), &auth_message);
        let data = format!("v={}", STANDARD.encode(signature.as_bytes())).into_bytes();
        Ok((ExchangeState::Done, SaslStep::Success { identity: self.identity, data: Some(data) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{challenge, client_final, pencil, start, tls};
    use std::assert_matches;

    /// The check fails even if the fake keys happen to match the password.
    #[test]
    fn unknown_account_fails_even_with_right_keys() {
        let check = |fake_reason| {
            let client_first = "n,,n=user,r=abc";
            let mut exchange = start(&tls(Default::default()), "SCRAM-SHA-1", "srv");
            exchange.on_response(client_first.as_bytes());
            let server_first = challenge(exchange.on_credentials(Ok(CredentialLookup::Account(pencil()))));
            let last = client_final(HashAlgorithm::Sha1, "pencil", client_first, &server_first, b"");
            let ExchangeState::ScramChallenged(mut challenged) = exchange.into_state() else { panic!() };
            challenged.fake_reason = fake_reason;
            challenged.on_client_final(last.as_bytes()).is_ok()
        };
        assert!(check(None));
        assert!(!check(Some(LoginRefusal::UnknownAccount)));
    }

    #[test]
    fn name_without_account_tries_its_stringprep_form() {
        for (typed, lookup, account) in [
            ("straße", vec![CredentialLookup::not_found()], "strasse"),
            ("οδος", vec![CredentialLookup::not_found()], "οδοσ"),
            ("straße", Vec::new(), "straße"),
        ] {
            let client_first = format!("n,,n={typed},r=abc");
            let mut exchange = start(&tls(Default::default()), "SCRAM-SHA-1", "srv");
            exchange.on_response(client_first.as_bytes());
            for lookup in lookup {
                assert_matches!(exchange.on_credentials(Ok(lookup)), SaslStep::NeedCredentials { .. });
            }
            let server_first = challenge(exchange.on_credentials(Ok(CredentialLookup::Account(pencil()))));
            let last = client_final(HashAlgorithm::Sha1, "pencil", &client_first, &server_first, b"");
            let SaslStep::Success { identity, .. } = exchange.on_response(last.as_bytes()) else { panic!() };
            assert_eq!(identity.local(), Some(account));
        }
    }
}
