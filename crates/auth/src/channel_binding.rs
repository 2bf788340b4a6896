//! Channel bindings of TLS 1.3: `tls-exporter` (RFC 9266) and `tls-server-end-point` (RFC 5929 4). TLS 1.3 has no
//! `tls-unique`.

use std::fmt;

use x509_parser::certificate::X509Certificate;
use x509_parser::oid_registry as oids;
use x509_parser::prelude::FromDer;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::AlgorithmIdentifier;

use crate::HashAlgorithm;

/// A type of channel binding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ChannelBindingType {
    /// Keying material exported from the connection itself (RFC 9266).
    TlsExporter,
    /// The hash of the server's certificate (RFC 5929 4).
    TlsServerEndPoint,
}

impl ChannelBindingType {
    /// Both types, the stronger first.
    pub const ALL: [Self; 2] = [Self::TlsExporter, Self::TlsServerEndPoint];

    /// The registered name of the type.
    pub fn name(self) -> &'static str {
        match self {
            Self::TlsExporter => "tls-exporter",
            Self::TlsServerEndPoint => "tls-server-end-point",
        }
    }
}

/// The channel bindings of a connection.
#[derive(Clone, Default)]
pub struct ChannelBindings {
    pub(crate) tls_exporter: Option<Vec<u8>>,
    pub(crate) tls_server_end_point: Option<Vec<u8>>,
}

impl ChannelBindings {
    /// `tls_exporter` is keying material exported with the label `EXPORTER-Channel-Binding` and no context (RFC 9266
    /// 2). `tls_server_end_point` is the result of [`tls_server_end_point`] for the server's certificate on this
    /// connection.
    pub fn new(tls_exporter: Option<[u8; 32]>, tls_server_end_point: Option<Vec<u8>>) -> Self {
        Self { tls_exporter: tls_exporter.map(Vec::from), tls_server_end_point }
    }

    /// The data of this type, if the connection has it.
    pub(crate) fn data(&self, kind: ChannelBindingType) -> Option<&[u8]> {
        match kind {
            ChannelBindingType::TlsExporter => self.tls_exporter.as_deref(),
            ChannelBindingType::TlsServerEndPoint => self.tls_server_end_point.as_deref(),
        }
    }

    /// The types that the connection has, the stronger first.
    pub(crate) fn types(&self) -> impl Iterator<Item = ChannelBindingType> + '_ {
        ChannelBindingType::ALL.into_iter().filter(|kind| self.data(*kind).is_some())
    }
}

impl fmt::Debug for ChannelBindings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.types().map(ChannelBindingType::name)).finish()
    }
}

/// The `tls-server-end-point` channel binding of a server's certificate (DER): the certificate hashed with the hash
/// function of its signature. SHA-256 replaces MD5 and SHA-1 (RFC 5929 4.1). `None` if the input is not a certificate,
/// or if the signature has no separate hash function (Ed25519), for which RFC 5929 defines no binding.
pub fn tls_server_end_point(certificate: &[u8]) -> Option<Vec<u8>> {
    let (rest, parsed) = X509Certificate::from_der(certificate).ok()?;
    if !rest.is_empty() {
        return None;
    }
    use sha2::Digest;
    Some(match signature_hash(&parsed.signature_algorithm)? {
        SignatureHash::Sha256 => sha2::Sha256::digest(certificate).to_vec(),
        SignatureHash::Sha384 => sha2::Sha384::digest(certificate).to_vec(),
        SignatureHash::Sha512 => sha2::Sha512::digest(certificate).to_vec(),
    })
}

/// The hash function of a certificate's signature. MD5 and SHA-1 are mapped to SHA-256.
enum SignatureHash {
    Sha256,
    Sha384,
    Sha512,
}

fn signature_hash(algorithm: &AlgorithmIdentifier<'_>) -> Option<SignatureHash> {
    let oid = &algorithm.algorithm;
    let is_one_of = |known: &[oids::Oid<'_>]| known.contains(oid);
    if is_one_of(&[
        oids::OID_PKCS1_MD5WITHRSAENC,
        oids::OID_PKCS1_SHA1WITHRSA,
        oids::OID_PKCS1_SHA256WITHRSA,
        oids::OID_SIG_ECDSA_WITH_SHA256,
    ]) {
        return Some(SignatureHash::Sha256);
    }
    if is_one_of(&[oids::OID_PKCS1_SHA384WITHRSA, oids::OID_SIG_ECDSA_WITH_SHA384]) {
        return Some(SignatureHash::Sha384);
    }
    if is_one_of(&[oids::OID_PKCS1_SHA512WITHRSA, oids::OID_SIG_ECDSA_WITH_SHA512]) {
        return Some(SignatureHash::Sha512);
    }
    if !is_one_of(&[oids::OID_PKCS1_RSASSAPSS]) {
        return None;
    }
    let parameters = RsaSsaPssParams::try_from(algorithm.parameters.as_ref()?).ok()?;
    let hash = parameters.hash_algorithm_oid();
    [
        (oids::OID_HASH_SHA1, SignatureHash::Sha256),
        (oids::OID_NIST_HASH_SHA256, SignatureHash::Sha256),
        (oids::OID_NIST_HASH_SHA384, SignatureHash::Sha384),
        (oids::OID_NIST_HASH_SHA512, SignatureHash::Sha512),
    ]
    .into_iter()
    .find_map(|(oid, function)| (oid == *hash).then_some(function))
}

/// XEP-0474 0.5.0: the hash of the offered mechanisms and channel bindings, which the client compares with those that
/// it received. Both lists are sorted by octets and joined by U+001E. U+001F separates them, if there are channel
/// bindings.
pub(crate) fn offer_hash(
    hash: HashAlgorithm,
    mechanisms: &[&str],
    bindings: &[&str],
) -> crate::hash::SecretKey {
    let sorted = |names: &[&str]| {
        let mut names = names.to_vec();
        names.sort_unstable();
        names.join("\u{1e}")
    };
    let mut text = sorted(mechanisms);
    if !bindings.is_empty() {
        text.push('\u{1f}');
        text.push_str(&sorted(bindings));
    }
    hash.digest(text.as_bytes())
}
