//! The SASL mechanisms HT-SHA-256-EXPR, -ENDP and -NONE (draft-schmaus-kitten-sasl-ht-09). A client proves with its
//! first message that it has a token. The server's response proves that the server has it too.

use stentor_xmpp::BareJid;

use crate::channel_binding::ChannelBindingType;
use crate::exchange::identity;
use crate::{HashAlgorithm, LoginRefusal, Mechanism, MechanismOffer, SaslFailure};

/// The channel binding of each mechanism, the stronger first.
const MECHANISMS: [Option<ChannelBindingType>; 3] =
    [Some(ChannelBindingType::TlsExporter), Some(ChannelBindingType::TlsServerEndPoint), None];

/// A client's proof that it has a token, not yet verified. Debug output shows only the mechanism and the account.
pub struct TokenProof {
    binding: Option<ChannelBindingType>,
    data: Vec<u8>,
    identity: BareJid,
    proof: Vec<u8>,
}

impl MechanismOffer {
    /// The mechanisms for tokens on this stream. There are none without TLS.
    pub fn token_mechanisms(&self) -> impl Iterator<Item = Mechanism> + '_ {
        let is_available = |binding: &Option<ChannelBindingType>| match binding {
            Some(binding) => self.bindings.data(*binding).is_some(),
            None => true,
        };
        MECHANISMS
            .into_iter()
            .filter(move |binding| self.is_tls && is_available(binding))
            .map(Mechanism::HashedToken)
    }

    /// Reads a client's message for one of these mechanisms.
    ///
    /// # Errors
    /// The mechanism is not offered, or the message is malformed.
    pub fn token_proof(&self, mechanism: &str, message: &[u8]) -> Result<TokenProof, LoginRefusal> {
        let offered = self.token_mechanisms().find(|offered| offered.name() == mechanism);
        let Some(Mechanism::HashedToken(binding)) = offered else {
            return Err(SaslFailure::InvalidMechanism.into());
        };
        let end = message.iter().position(|byte| *byte == 0).ok_or(SaslFailure::MalformedRequest)?;
        let (username, proof) = message.split_at(end);
        let username = std::str::from_utf8(username).map_err(|_| SaslFailure::MalformedRequest)?;
        let identity = identity(username, None, &self.domain)?;
        let data = binding.and_then(|binding| self.bindings.data(binding)).unwrap_or_default().to_vec();
        Ok(TokenProof { binding, data, identity, proof: proof.get(1..).unwrap_or_default().to_vec() })
    }
}

impl TokenProof {
    /// The account that the client names.
    pub fn identity(&self) -> &BareJid {
        &self.identity
    }

    /// The mechanism of the proof. A token is valid only for one mechanism (XEP-0484 3.4).
    pub fn mechanism(&self) -> Mechanism {
        Mechanism::HashedToken(self.binding)
    }

    /// Verifies the client's proof and returns the server's own. `None` if the client does not have this token.
    pub fn check(&self, token: &str) -> Option<Vec<u8>> {
        let proof_for = |role: &[u8]| HashAlgorithm::Sha256.hmac(token.as_bytes(), &[role, &self.data]);
        proof_for(b"Initiator")
            .constant_time_eq(&self.proof)
            .then(|| proof_for(b"Responder").as_bytes().to_vec())
    }
}

impl std::fmt::Debug for TokenProof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenProof")
            .field("mechanism", &self.mechanism().name())
            .field("identity", &self.identity)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ChannelBindings, SaslSettings, StreamSecurity};

    #[test]
    fn token_proof_is_valid_on_one_connection_only() {
        let offer = |exporter| {
            let security =
                StreamSecurity::Tls { bindings: ChannelBindings::new(exporter, None), client: None };
            MechanismOffer::new(&SaslSettings::default(), "a.example", security)
        };
        let message = |data: &[u8]| {
            let proof = HashAlgorithm::Sha256.hmac(b"secret", &[b"Initiator", data]);
            [b"juliet\0", proof.as_bytes()].concat()
        };
        let bound = offer(Some([7; 32]));
        let plain = offer(None);
        let names =
            |offer: &MechanismOffer| offer.token_mechanisms().map(Mechanism::name).collect::<Vec<_>>();
        assert_eq!(names(&bound), ["HT-SHA-256-EXPR", "HT-SHA-256-NONE"]);
        assert_eq!(names(&plain), ["HT-SHA-256-NONE"]);
        let proof = bound.token_proof("HT-SHA-256-EXPR", &message(&[7; 32])).unwrap();
        assert_eq!(proof.identity().as_str(), "juliet@a.example");
        assert!(proof.check("secret").is_some() && proof.check("another").is_none());
        let proof = bound.token_proof("HT-SHA-256-EXPR", &message(&[8; 32])).unwrap();
        assert!(proof.check("secret").is_none(), "it is bound to another connection");
        assert!(plain.token_proof("HT-SHA-256-NONE", &message(&[])).unwrap().check("secret").is_some());
        assert_eq!(
            plain.token_proof("HT-SHA-256-EXPR", b"a\0b").unwrap_err().condition(),
            SaslFailure::InvalidMechanism
        );
        assert_eq!(
            plain.token_proof("HT-SHA-256-NONE", b"a").unwrap_err().condition(),
            SaslFailure::MalformedRequest
        );
    }
}
