//! Checks whether a certificate proves a domain (RFC 6120 13.7.2, RFC 9525, XEP-0178 1.2).
//!
//! The certificate of another server must be valid for servers, whichever side connected, because public CAs issue
//! no others for this purpose. A client-only certificate proves no domain.

use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::sync::Arc;
use stentor_stream::server::DomainVerifier;
use webpki::{EndEntityCert, Error, KeyUsage, VerifiedPath};
use x509_parser::der_parser::asn1_rs::{Any, Class, Oid, Tag, oid};
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{FromDer, X509Certificate};

/// Returns a function that checks domains against the peer's certificates. The peer's own certificate is the first.
/// The chain is verified once.
pub(super) fn domain_verifier(chain: Option<&[CertificateDer<'_>]>, roots: &RootCertStore) -> DomainVerifier {
    let proof = match chain.and_then(<[_]>::split_first) {
        None => Err("the server presented no certificate".to_owned()),
        Some((leaf, others)) => verify_chain(leaf, others, roots, UnixTime::now())
            .map(|is_constrained| (leaf.clone().into_owned(), is_constrained)),
    };
    Arc::new(move |domain| {
        let (leaf, is_constrained) = proof.as_ref().map_err(Clone::clone)?;
        if covers(leaf, *is_constrained, domain) {
            return Ok(());
        }
        Err(format!("the certificate is not for {domain}"))
    })
}

/// Verifies the chain up to a trusted CA. Returns whether an issuer in it has name constraints.
pub(super) fn verify_chain(
    leaf: &CertificateDer<'_>,
    others: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: UnixTime,
) -> Result<bool, String> {
    let certificate = EndEntityCert::try_from(leaf).map_err(describe_error)?;
    let algorithms = webpki::ALL_VERIFICATION_ALGS;
    let usage = KeyUsage::server_auth();
    let path = certificate.verify_for_usage(algorithms, &roots.roots, others, now, usage, None, None);
    match path {
        Ok(path) => Ok(is_constrained(&path)),
        // Many tools mark a self-signed certificate as a CA. webpki checks the dates before it objects to that.
        Err(Error::CaUsedAsEndEntity) if is_unconstrained_root(leaf, roots) => Ok(false),
        Err(Error::CaUsedAsEndEntity) if certificate.issuer() == certificate.subject() => {
            Err(describe_error(Error::UnknownIssuer))
        }
        Err(error) => Err(describe_error(error)),
    }
}

/// True if the certificate has the name and the key of a trusted CA without name constraints. The peer has proved that
/// it has this key, so it could as well have issued any certificate to itself.
fn is_unconstrained_root(leaf: &CertificateDer<'_>, roots: &RootCertStore) -> bool {
    webpki::anchor_from_trusted_cert(leaf)
        .is_ok_and(|anchor| anchor.name_constraints.is_none() && roots.roots.contains(&anchor.to_owned()))
}

/// True if an issuer has name constraints. webpki checks them only for DNS names, so other kinds of names must not be
/// accepted then.
fn is_constrained(path: &VerifiedPath<'_>) -> bool {
    let has_constraints = |der: &[u8]| {
        X509Certificate::from_der(der).map_or(true, |(_, certificate)| {
            let mut extensions = certificate.extensions().iter();
            extensions
                .any(|extension| matches!(extension.parsed_extension(), ParsedExtension::NameConstraints(_)))
        })
    };
    path.anchor().name_constraints.is_some()
        || path.intermediate_certificates().any(|certificate| has_constraints(&certificate.der()))
}

/// Describes a verification error in plain English.
fn describe_error(error: Error) -> String {
    match error {
        Error::CertExpired { .. } => "the certificate has expired".to_owned(),
        Error::CertNotValidYet { .. } => "the certificate is not valid yet".to_owned(),
        Error::UnknownIssuer => "the certificate is not signed by a CA that this server trusts".to_owned(),
        Error::CaUsedAsEndEntity => "the certificate is for a CA (CA:TRUE), and not for a server".to_owned(),
        Error::RequiredEkuNotFoundContext(_) => {
            "the certificate is not valid for server authentication".to_owned()
        }
        error => format!("the certificate is not valid: {error}"),
    }
}

/// RFC 6120 13.7.1.2: a DNS name, an SRV name or an XMPP address proves the domain. The Common Name does not.
fn covers(leaf: &CertificateDer<'_>, is_constrained: bool, domain: &str) -> bool {
    let Some(ascii) = ascii(domain) else { return false };
    let by_name = EndEntityCert::try_from(leaf).ok().zip(ServerName::try_from(ascii.as_str()).ok());
    if by_name.is_some_and(|(leaf, name)| leaf.verify_is_valid_for_subject_name(&name).is_ok()) {
        return true;
    }
    !is_constrained && covers_by_other_name(leaf, domain, &ascii).unwrap_or(false)
}

fn covers_by_other_name(leaf: &CertificateDer<'_>, domain: &str, ascii: &str) -> Option<bool> {
    const SRV_NAME: Oid<'static> = oid!(1.3.6.1.5.5.7.8.7);
    const XMPP_ADDRESS: Oid<'static> = oid!(1.3.6.1.5.5.7.8.5);
    let (_, certificate) = X509Certificate::from_der(leaf).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let service = format!("_xmpp-server.{ascii}");
    Some(names.value.general_names.iter().any(|name| match name {
        GeneralName::OtherName(kind, value) if *kind == SRV_NAME => {
            other_name(value, Tag::Ia5String).is_some_and(|name| name.eq_ignore_ascii_case(&service))
        }
        GeneralName::OtherName(kind, value) if *kind == XMPP_ADDRESS => {
            let name = other_name(value, Tag::Utf8String);
            name.and_then(|name| stentor_xmpp::prepare_domainpart(name).ok())
                .is_some_and(|name| name == domain)
        }
        _ => false,
    }))
}

/// The text with this tag inside `[0] EXPLICIT`.
fn other_name(value: &[u8], tag: Tag) -> Option<&str> {
    let (rest, explicit) = Any::from_der(value).ok()?;
    if !rest.is_empty() || explicit.class() != Class::ContextSpecific || explicit.tag() != Tag(0) {
        return None;
    }
    let (rest, text) = Any::from_der(explicit.data).ok()?;
    (rest.is_empty() && text.tag() == tag).then(|| std::str::from_utf8(text.data).ok()).flatten()
}

/// The domain in the form for DNS, TLS and certificates: A-labels, and IP addresses without brackets.
pub(super) fn ascii(domain: &str) -> Option<String> {
    match domain.strip_circumfix('[', ']') {
        Some(address) => Some(address.to_owned()),
        None => idna::domain_to_ascii(domain).ok().filter(|name| !name.is_empty()),
    }
}

#[cfg(test)]
mod tests;
