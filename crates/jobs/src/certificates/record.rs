//! The records of the keystore. A certificate's record is named by its domain, or by a wildcard such as
//! `*.example.org`. A CA's record is named `acme ` and the URL of its directory. Times are seconds since 1970 UTC.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use stentor_config::{certificate_names, sort_chain};
use x509_parser::prelude::{FromDer, X509Certificate};
use zeroize::Zeroizing;

use super::limits::CHAIN_BYTES_MAX;
use super::secrets::{KeystoreSecrets, SealedKey};

/// The keystore's record for one name: a domain, a wildcard or a CA.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct KeystoreRecord {
    v: u8,
    /// The key of the certificate, or the credentials of the account.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<SealedKey>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) certificate: Option<StoredCertificate>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) order: AcmeOrderState,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(super) authority: CaState,
}

impl Default for KeystoreRecord {
    fn default() -> Self {
        Self {
            v: 1,
            key: None,
            certificate: None,
            order: AcmeOrderState::default(),
            authority: CaState::default(),
        }
    }
}

/// A certificate with its issuers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct StoredCertificate {
    /// The certificates in DER, the domain's own first.
    pub(super) chain: Vec<Base64Bytes>,
    /// Its names, in ASCII.
    pub(super) names: Vec<String>,
    pub(super) expires: u64,
    /// When ACME replaces it.
    pub(super) renews: u64,
    /// The directory of the CA that it was ordered from. `None` if an operator has added it.
    pub(super) directory: Option<String>,
}

/// The state of a domain's orders.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct AcmeOrderState {
    /// A random number of the attempt that runs, or that was interrupted. Only that attempt can store its result.
    pub(super) claim: Option<u64>,
    /// The key authorizations that members serve for that attempt (RFC 8555 8.1).
    pub(super) challenges: Vec<String>,
    /// True if an operator has asked for a new certificate.
    pub(super) is_asked: bool,
    /// The attempts since the last success.
    pub(super) attempts: u32,
    /// The time of the next attempt.
    pub(super) retries: u64,
    /// The CA has asked not to order before this time.
    pub(super) limited_until: u64,
    /// Why the last attempt failed.
    pub(super) error: Option<String>,
    /// The names that the certificate lacks, each with the reason.
    pub(super) missing: BTreeMap<String, String>,
    /// When those names are tried again, the next time first.
    pub(super) missing_retries: Vec<u64>,
}

/// The state of the server's account and rate limits at a CA.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct CaState {
    /// The account's contact addresses.
    pub(super) contact: Vec<String>,
    /// The hourly rate limit: each order advances this time by its share of an hour. In milliseconds.
    pub(super) booked_until: u64,
    /// No order begins before this time, because the CA is overloaded, or a limit of the account was reached.
    pub(super) paused_until: u64,
    /// No new certificate is ordered for each of these names (in ASCII), or for its subdomains, before its time.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) paused_names: BTreeMap<String, u64>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

pub(super) fn ca_record_name(directory: &str) -> String {
    format!("acme {directory}")
}

pub(super) fn now() -> u64 {
    stentor_files::unix_time().as_secs()
}

impl StoredCertificate {
    /// Reads a chain and its key, both in PEM, and checks that they can be used now. Returns the key in DER.
    pub(super) fn from_pem(chain: &[u8], key: &[u8], now: u64) -> Result<(Self, Zeroizing<Vec<u8>>), String> {
        let chain = stentor_files::certificates(chain).map_err(|why| format!("the certificate {why}"))?;
        let key = stentor_files::private_key(key).map_err(|why| format!("the key {why}"))?;
        if chain.iter().map(|one| one.len()).sum::<usize>() > CHAIN_BYTES_MAX {
            return Err(format!("the certificate chain is larger than {CHAIN_BYTES_MAX} bytes"));
        }
        let chain = sort_chain(chain, &key);
        let der = Zeroizing::new(key.secret_der().to_vec());
        let leaf = chain.first().ok_or("there is no certificate")?;
        let (_, parsed) =
            X509Certificate::from_der(leaf).map_err(|_| "the certificate is not an X.509 certificate")?;
        let ends = parsed.validity().not_after;
        let expires = u64::try_from(ends.timestamp()).ok().filter(|expires| *expires > now);
        let expires = expires.ok_or_else(|| format!("the certificate expired on {ends}"))?;
        let mut names = certificate_names(leaf);
        names.sort();
        let certificate = Self {
            chain: chain.iter().map(|one| Base64Bytes(Bytes::copy_from_slice(one))).collect(),
            names,
            expires,
            // The last third is left for attempts that fail.
            renews: expires - (expires - now) / 3,
            directory: None,
        };
        certificate.with_key(&der).map_err(|why| format!("the key does not match the certificate: {why}"))?;
        Ok((certificate, der))
    }

    /// When it was stored, to within a few seconds. It follows from the time of its renewal.
    pub(super) fn stored_at(&self) -> u64 {
        self.expires.saturating_sub(self.expires.saturating_sub(self.renews).saturating_mul(3))
    }

    /// The domain's own certificate.
    pub(super) fn leaf(&self) -> CertificateDer<'_> {
        self.chain.first().map_or(&[][..], |leaf| &leaf.0).into()
    }

    fn with_key(&self, key: &[u8]) -> Result<CertifiedKey, String> {
        let key = PrivateKeyDer::try_from(key)?.clone_key();
        let chain = self.chain.iter().map(|one| one.0.to_vec().into()).collect();
        CertifiedKey::from_der(chain, key, &aws_lc_rs::default_provider()).map_err(|error| error.to_string())
    }
}

impl KeystoreRecord {
    /// A certificate, with no order open.
    pub(super) fn new(certificate: StoredCertificate, key: SealedKey) -> Self {
        Self { key: Some(key), certificate: Some(certificate), ..Self::default() }
    }

    pub(super) fn with_key(&self, key: SealedKey) -> Self {
        Self { key: Some(key), ..self.clone() }
    }

    /// The certificate, if one of the secrets has encrypted its key.
    pub(super) fn usable_certificate(&self, secrets: &KeystoreSecrets) -> Option<&StoredCertificate> {
        let key = self.key.as_ref()?;
        if secrets.contains(&key.by) { self.certificate.as_ref() } else { None }
    }

    /// The certificate and the decrypted key of the record `name`.
    pub(super) fn certified_key(&self, name: &str, secrets: &KeystoreSecrets) -> Option<CertifiedKey> {
        self.certificate.as_ref()?.with_key(&secrets.open(name, self.key.as_ref()?)?).ok()
    }
}

/// Bytes that are stored in base64.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Base64Bytes(pub(super) Bytes);

impl Serialize for Base64Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Base64Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes = STANDARD.decode(String::deserialize(deserializer)?).map_err(de::Error::custom)?;
        Ok(Self(bytes.into()))
    }
}
