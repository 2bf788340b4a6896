//! The signatures of tokens, by `ring`. The back ends of `jsonwebtoken` would each add a second library of cryptography.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::signature::{Error, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::hmac;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};

static RING: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::UnsupportedAlgorithm.into()),
    verifier_factory: |algorithm, key| Ok(Box::new(RingVerifier { algorithm: *algorithm, key: key.clone() })),
    // Only code that writes keys calls these.
    key_utils: KeyUtils::new_unimplemented(),
};

/// Must be called before a token is checked.
pub(super) fn install() {
    // It fails if it has been called before.
    let _ = RING.install_default();
}

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

impl RingVerifier {
    fn is_signed(&self, message: &[u8], signed: &[u8]) -> bool {
        let bytes = self.key.try_get_as_bytes().unwrap_or_default();
        let by_secret = |hash| hmac::verify(&hmac::Key::new(hash, bytes), message, signed);
        let by_key = |kind: &'static dyn VerificationAlgorithm| {
            UnparsedPublicKey::new(kind, bytes).verify(message, signed)
        };
        let by_rsa = |kind: &'static signature::RsaParameters| match self.key.kind() {
            DecodingKeyKind::RsaModulusExponent { n, e } => {
                // Some issuers write the sign of the number too, which ring refuses.
                let n = n.strip_prefix(&[0]).unwrap_or(n);
                RsaPublicKeyComponents { n, e: e.as_slice() }.verify(kind, message, signed)
            }
            DecodingKeyKind::SecretOrDer(_) => by_key(kind),
        };
        let checked = match self.algorithm {
            // Otherwise a public key could serve as a secret.
            algorithm if algorithm.family() != self.key.family() => return false,
            Algorithm::HS256 => by_secret(hmac::HMAC_SHA256),
            Algorithm::HS384 => by_secret(hmac::HMAC_SHA384),
            Algorithm::HS512 => by_secret(hmac::HMAC_SHA512),
            Algorithm::ES256 => by_key(&signature::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => by_key(&signature::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => by_key(&signature::ED25519),
            Algorithm::RS256 => by_rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => by_rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => by_rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => by_rsa(&signature::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => by_rsa(&signature::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => by_rsa(&signature::RSA_PSS_2048_8192_SHA512),
            _ => return false,
        };
        checked.is_ok()
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), Error> {
        self.is_signed(message, signed).then_some(()).ok_or_else(Error::new)
    }
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}
