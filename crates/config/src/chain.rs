//! The order of a certificate chain (RFC 8446 4.4.2): the host's own certificate first, and then the issuer of each.

use std::sync::OnceLock;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

/// Sorts a chain. It may be in any order, if a file was edited by hand, or files were merged by name. The certificate
/// of `key` comes first, then each issuer. Unrelated certificates stay at the end.
pub fn sort_chain(
    chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
) -> Vec<CertificateDer<'static>> {
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    let signing = provider.key_provider.load_private_key(key.clone_key()).ok();
    let Some(own) = signing.as_ref().and_then(|key| key.public_key()) else { return chain };
    let mut rest = chain;
    let mut ordered: Vec<CertificateDer<'static>> = Vec::with_capacity(rest.len());
    while !rest.is_empty() {
        let next = match ordered.last().map(parsed) {
            None => rest.iter().position(|one| {
                parsed(one).is_some_and(|certificate| certificate.public_key().raw == own.as_ref())
            }),
            Some(last) => last.filter(|last| last.subject() != last.issuer()).and_then(|last| {
                rest.iter()
                    .position(|one| parsed(one).is_some_and(|issuer| issuer.subject() == last.issuer()))
            }),
        };
        let Some(next) = next else { break };
        ordered.push(rest.remove(next));
    }
    ordered.append(&mut rest);
    ordered
}

/// The name of an issuer whose certificate clients need, but which the chain lacks. The last certificate of the chain
/// must say where its issuer's can be downloaded (RFC 5280 4.2.2.1), as those of public CAs do. And the issuer must
/// not be a root that this system trusts.
pub(super) fn missing_issuer(chain: &[CertificateDer<'_>]) -> Option<String> {
    let last = parsed(chain.last()?)?;
    let names_issuer = last.extensions().iter().any(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityInfoAccess(access) => {
            access.accessdescs.iter().any(|one| one.access_method.to_id_string() == CA_ISSUERS)
        }
        _ => false,
    });
    if !names_issuer || last.subject() == last.issuer() {
        return None;
    }
    // Read once, since a server may have a thousand certificates.
    static ROOTS: OnceLock<RootCertStore> = OnceLock::new();
    let roots = ROOTS.get_or_init(|| {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        roots
    });
    // A small container may have no roots. Then only a single certificate certainly lacks its issuer.
    let is_known = match roots.is_empty() {
        true => chain.len() > 1,
        false => roots.roots.iter().any(|root| has_subject(root.subject.as_ref(), last.issuer().as_raw())),
    };
    (!is_known).then(|| last.issuer().to_string())
}

/// `id-ad-caIssuers`
const CA_ISSUERS: &str = "1.3.6.1.5.5.7.48.2";

/// True if a root has this name. Trust anchors store it without the header of its sequence.
fn has_subject(root: &[u8], name: &[u8]) -> bool {
    name.ends_with(root) && name.len() - root.len() <= 4
}

fn parsed<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, certificate)| certificate)
}
