//! The signed tokens by which the server proves its identity to a service (RFC 7519).

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair, RSA_PKCS1_SHA256, RsaKeyPair,
};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Value, json};

use crate::PushCallResult;

/// A private key.
pub(crate) enum JwtSigner {
    Es256(EcdsaKeyPair),
    Rs256(RsaKeyPair),
}

impl JwtSigner {
    /// Reads a P-256 key. The error is phrased to follow the file's name.
    pub(crate) fn es256(pem: &[u8]) -> Result<Self, String> {
        let der = stentor_files::private_key(pem).map_err(|why| format!("has no key: {why}"))?;
        let key = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, der.secret_der());
        key.map(Self::Es256).map_err(|_| {
            "has no P-256 key in PKCS #8 format; create one with `openssl genpkey -algorithm EC \
             -pkeyopt ec_paramgen_curve:P-256`"
                .to_owned()
        })
    }

    /// Reads an RSA key. The error is phrased to follow the file's name.
    pub(crate) fn rs256(pem: &[u8]) -> Result<Self, String> {
        let der = stentor_files::private_key(pem).map_err(|why| format!("has no key: {why}"))?;
        RsaKeyPair::from_pkcs8(der.secret_der())
            .map(Self::Rs256)
            .map_err(|why| format!("has no usable RSA key: {why}"))
    }

    /// The public key, in base64 for URLs.
    pub(crate) fn public_key(&self) -> String {
        match self {
            Self::Es256(key) => URL_SAFE_NO_PAD.encode(key.public_key()),
            Self::Rs256(key) => URL_SAFE_NO_PAD.encode(key.public_key()),
        }
    }

    /// A token with these claims.
    pub(crate) fn sign(&self, key_id: Option<&str>, claims: &Value) -> Result<String, PushCallResult> {
        let algorithm = if matches!(self, Self::Es256(_)) { "ES256" } else { "RS256" };
        let header = key_id
            .map_or(json!({ "alg": algorithm, "typ": "JWT" }), |id| json!({ "alg": algorithm, "kid": id }));
        let text = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let random = SystemRandom::new();
        let signature = match self {
            Self::Es256(key) => {
                key.sign(&random, text.as_bytes()).map(|signature| signature.as_ref().to_vec())
            }
            Self::Rs256(key) => {
                let mut signature = vec![0; key.public_modulus_len()];
                key.sign(&RSA_PKCS1_SHA256, &random, text.as_bytes(), &mut signature).map(|()| signature)
            }
        };
        let signature =
            signature.map_err(|_| PushCallResult::retry_later("the token could not be signed"))?;
        Ok(format!("{text}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}
