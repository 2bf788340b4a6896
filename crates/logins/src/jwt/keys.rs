//! The keys that check signatures. A key decides which algorithms it is used with, and a token never does (RFC 8725 3.1).

use std::path::Path;

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, Header};
use serde_json::Value;

use crate::files;
use crate::limits::{KEYS_MAX, SECRET_BYTES_MIN};

const PEM_BEGIN: &str = "-----BEGIN";

#[derive(Clone, Debug)]
pub(super) struct JwtKey {
    /// Its `kid`.
    pub(super) id: Option<String>,
    /// Its `alg`. Without one, all algorithms of its kind are allowed.
    algorithm: Option<Algorithm>,
    pub(super) decoding: DecodingKey,
}

impl JwtKey {
    fn unnamed(decoding: DecodingKey) -> Self {
        Self { id: None, algorithm: None, decoding }
    }

    /// True if a token with this header may be signed by this key.
    pub(super) fn matches_header(&self, header: &Header) -> bool {
        self.id.as_ref().zip(header.kid.as_ref()).is_none_or(|(own, named)| own == named)
            && self.decoding.family() == header.alg.family()
            && self.algorithm.is_none_or(|own| own == header.alg)
    }

    pub(super) fn is_secret(&self) -> bool {
        self.decoding.family() == AlgorithmFamily::Hmac
    }

    fn is_too_short(&self) -> bool {
        self.is_secret()
            && self.decoding.try_get_as_bytes().is_ok_and(|secret| secret.len() < SECRET_BYTES_MIN)
    }

    /// `None` for a key that encrypts, or is of an unknown kind (RFC 7517 5).
    fn from_jwk(jwk: &Value) -> Option<Self> {
        let text = |name| jwk.get(name).and_then(Value::as_str);
        let operations = jwk.get("key_ops").and_then(Value::as_array);
        let verifies =
            operations.is_none_or(|operations| operations.iter().any(|operation| operation == "verify"));
        if !verifies || text("use").is_some_and(|usage| usage != "sig") {
            return None;
        }
        let mut decoding = DecodingKey::from_jwk(&serde_json::from_value::<Jwk>(jwk.clone()).ok()?).ok()?;
        // RFC 7518 6.3.1.1: some issuers put a zero before the modulus. No signature is valid for such a key.
        if let DecodingKeyKind::RsaModulusExponent { n, e } = decoding.kind() {
            decoding = DecodingKey::from_rsa_raw_components(n.trim_prefix(&[0]), e);
        }
        Some(Self {
            id: text("kid").map(str::to_owned),
            algorithm: text("alg").map(str::parse).transpose().ok()?,
            decoding,
        })
    }
}

/// The keys for signatures in a JWK, or in a set of them (RFC 7517). Firebase publishes an object with a certificate
/// for each key id instead.
pub(super) fn parse_json(text: &[u8]) -> Result<Vec<JwtKey>, String> {
    let json: Value = serde_json::from_slice(text).map_err(|_| "is not valid JSON")?;
    let all = json.get("keys").and_then(Value::as_array).map_or(std::slice::from_ref(&json), Vec::as_slice);
    let none = match json.get("jwks_uri") {
        Some(_) => "is an OpenID discovery document; use the URL in its jwks_uri instead",
        None => "has no signing key",
    };
    let certificates = json.as_object().into_iter().flatten().filter_map(|(id, pem)| {
        let key = parse_pem(pem.as_str()?.as_bytes()).ok()?.into_iter().next()?;
        Some(JwtKey { id: Some(id.clone()), ..key })
    });
    check_count(all.iter().filter_map(JwtKey::from_jwk).chain(certificates).collect(), none)
}

/// All public keys and certificates, except the issuers that follow a certificate.
fn parse_pem(text: &[u8]) -> Result<Vec<JwtKey>, String> {
    if String::from_utf8_lossy(text).contains("PRIVATE KEY") {
        return Err("has a private key, but the public one is needed".to_owned());
    }
    let readers = [DecodingKey::from_rsa_pem, DecodingKey::from_ec_pem, DecodingKey::from_ed_pem];
    let mut keys = Vec::new();
    let mut issuer = None;
    let blocks = stentor_files::normalize_pem(text);
    if blocks.len() < String::from_utf8_lossy(text).matches(PEM_BEGIN).count() {
        return Err(format!("has no usable public key in PEM block {}", blocks.len() + 1));
    }
    for (number, block) in (1..).zip(blocks) {
        let (subject, next_issuer) = subject_and_issuer(&block).unzip();
        if subject.is_none() || subject != issuer {
            let key = readers.iter().find_map(|read| read(&block).ok());
            keys.push(JwtKey::unnamed(
                key.ok_or_else(|| format!("has no usable public key in PEM block {number}"))?,
            ));
        }
        issuer = next_issuer.filter(|issuer| Some(issuer) != subject.as_ref());
    }
    check_count(keys, "has neither a PEM public key nor a JWK")
}

/// The subject and the issuer, if the block is a certificate.
fn subject_and_issuer(block: &[u8]) -> Option<(String, String)> {
    let certificates = stentor_files::certificates(block).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(certificates.first()?).ok()?;
    Some((certificate.subject().to_string(), certificate.issuer().to_string()))
}

/// `none` is the error if there is no key.
fn check_count(keys: Vec<JwtKey>, none: &str) -> Result<Vec<JwtKey>, String> {
    match keys.len() {
        0 => Err(none.to_owned()),
        1..=KEYS_MAX => Ok(keys),
        _ => Err(format!("has more than {KEYS_MAX} keys")),
    }
}

/// The keys in a file: PEM or JSON.
pub(super) fn read_key_file(path: &Path) -> Result<Vec<JwtKey>, String> {
    let text = files::text(path)?;
    checked(
        path,
        if text.trim_ascii_start().starts_with(b"{") { parse_json(&text) } else { parse_pem(&text) },
    )
}

/// The shared secret in a file.
pub(super) fn read_secret_file(path: &Path) -> Result<Vec<JwtKey>, String> {
    // ejabberd keeps its secret in a JWK. Of one with several lines, the first line would be just a brace.
    let text = files::text(path)?;
    if let Ok(keys) = parse_json(&text) {
        return checked(path, Ok(keys));
    }
    let secret = files::secret(path)?;
    // The first line of a key file is the same everywhere, and so no secret.
    if secret.starts_with(PEM_BEGIN) {
        return checked(path, Err("has a PEM key; set it as key_file instead".to_owned()));
    }
    let key = DecodingKey::from_secret(secret.as_bytes()).map_err(|_| "is empty".to_owned());
    checked(path, key.map(|key| vec![JwtKey::unnamed(key)]))
}

fn checked(path: &Path, keys: Result<Vec<JwtKey>, String>) -> Result<Vec<JwtKey>, String> {
    let keys = keys.map_err(|why| format!("{} {why}", path.display()))?;
    if keys.iter().any(JwtKey::is_too_short) {
        return Err(format!(
            "{} has a secret of less than {SECRET_BYTES_MIN} bytes; use a longer secret",
            path.display()
        ));
    }
    Ok(keys)
}
