//! The users in a client's certificate (RFC 6120 13.7.1.4, XEP-0178).

use stentor_xmpp::BareJid;
use x509_parser::certificate::X509Certificate;
use x509_parser::der_parser::asn1_rs::{Any, Tag, oid};
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer;

use crate::limits::CERTIFICATE_ADDRESSES_MAX;

/// The users in a client's certificate: the `id-on-xmppAddr` entries of its subjectAltName that are bare JIDs with a
/// localpart. All other kinds of names are ignored, except the common name for hosts that enable it.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ClientIdentities(Vec<BareJid>);

impl ClientIdentities {
    /// Reads a certificate (DER). **The caller must have verified** its chain, validity and purpose (clientAuth).
    /// Malformed entries are ignored.
    ///
    /// A certificate without any `id-on-xmppAddr` and with exactly one common name identifies the account of that name
    /// at each of `common_name_domains`. A common name that is a whole address applies only to its own domain.
    ///
    /// # Errors
    /// The input is not a certificate, or it names more than [`CERTIFICATE_ADDRESSES_MAX`] users.
    pub fn from_certificate<'d>(
        der: &[u8],
        common_name_domains: impl IntoIterator<Item = &'d str>,
    ) -> Result<Self, CertificateError> {
        let (rest, certificate) = X509Certificate::from_der(der).map_err(|_| CertificateError::Malformed)?;
        if !rest.is_empty() {
            return Err(CertificateError::Malformed);
        }
        let names = certificate.subject_alternative_name().map_err(|_| CertificateError::Malformed)?;
        let names = names.iter().flat_map(|extension| &extension.value.general_names);
        let mut addresses = names
            .filter_map(|name| match name {
                GeneralName::OtherName(kind, value) if *kind == oid!(1.3.6.1.5.5.7.8.5) => Some(value),
                _ => None,
            })
            .peekable();
        if addresses.peek().is_none() {
            let accounts = common_name_domains
                .into_iter()
                .filter_map(|domain| account_from_common_name(&certificate, domain));
            return Ok(Self(accounts.collect()));
        }
        let mut identities = Vec::new();
        for jid in addresses.filter_map(|value| xmpp_address(value)) {
            if identities.len() == CERTIFICATE_ADDRESSES_MAX {
                return Err(CertificateError::TooMany);
            }
            if !identities.contains(&jid) {
                identities.push(jid);
            }
        }
        Ok(Self(identities))
    }

    /// Keeps only the users whose domain `is_wanted` accepts.
    #[must_use]
    pub fn retain_domains(mut self, is_wanted: impl Fn(&str) -> bool) -> Self {
        self.0.retain(|jid| is_wanted(jid.domain()));
        self
    }

    /// True if the certificate names this user.
    pub fn contains(&self, user: &BareJid) -> bool {
        self.0.contains(user)
    }

    /// The users of this domain, which must be prepared.
    pub(crate) fn for_domain(&self, domain: &str) -> Vec<BareJid> {
        self.0.iter().filter(|jid| jid.domain() == domain).cloned().collect()
    }
}

/// The account at `domain` that the subject's only common name stands for.
fn account_from_common_name(certificate: &X509Certificate<'_>, domain: &str) -> Option<BareJid> {
    let mut names = certificate.subject().iter_common_name();
    let (Some(name), None) = (names.next(), names.next()) else { return None };
    let name = name.as_str().ok().filter(|name| !name.contains('/'))?;
    let address = if name.contains('@') { name.to_owned() } else { format!("{name}@{domain}") };
    BareJid::parse(&address).ok().filter(|jid| jid.local().is_some() && jid.domain() == domain)
}

/// The bare JID in the value of an id-on-xmppAddr, which must be `[0] EXPLICIT UTF8String`.
fn xmpp_address(value: &[u8]) -> Option<BareJid> {
    let (rest, explicit) = Any::from_der(value).ok()?;
    if !rest.is_empty() || explicit.class() != x509_parser::der_parser::asn1_rs::Class::ContextSpecific {
        return None;
    }
    let (rest, text) = Any::from_der(explicit.data).ok()?;
    if !rest.is_empty() || explicit.tag() != Tag(0) || text.tag() != Tag::Utf8String {
        return None;
    }
    let address = std::str::from_utf8(text.data).ok()?;
    BareJid::parse(address).ok().filter(|jid| jid.local().is_some())
}

/// Why a certificate cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// The input is not an X.509 certificate in DER, has trailing bytes, or has two subjectAltNames.
    #[error("not a certificate")]
    Malformed,
    /// The certificate names too many users.
    #[error("the certificate lists more than {CERTIFICATE_ADDRESSES_MAX} users")]
    TooMany,
}
