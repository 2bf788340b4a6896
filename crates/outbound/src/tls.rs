//! The certificates that a connection to another service trusts.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use crate::limits::CA_FILE_BYTES_MAX;

/// TLS settings that trust the certificates in the file `ca_file`, or those of the system if there is none. The file
/// may have the service's own certificate.
///
/// # Errors
/// The file cannot be read or has no certificate. The text names the file.
pub fn tls_client(ca_file: Option<&Path>) -> Result<ClientConfig, String> {
    config(ca_file, true)
}

/// Like [`tls_client`], but the certificate may be for any name. So the CA must sign for nobody else.
///
/// # Errors
/// The file cannot be read or has no certificate. The text names the file.
pub fn tls_client_for_any_name(ca_file: &Path) -> Result<ClientConfig, String> {
    config(Some(ca_file), false)
}

fn config(ca_file: Option<&Path>, checks_name: bool) -> Result<ClientConfig, String> {
    let read = |path: &Path| {
        let unusable = |why: &dyn Display| format!("{}: {why}", path.display());
        let text = stentor_files::read(path, CA_FILE_BYTES_MAX).map_err(|why| unusable(&why))?;
        stentor_files::certificates(&text.bytes).map_err(|why| unusable(&why))
    };
    let verifier = Arc::new(ServiceCertVerifier::new(ca_file.map(read).transpose()?, checks_name));
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let tls = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let tls = tls.map_err(|error| error.to_string())?.dangerous();
    Ok(tls.with_custom_certificate_verifier(verifier).with_no_client_auth())
}

/// Checks a service's certificate. rustls alone refuses one from `openssl req -x509`, which is marked as a CA.
#[derive(Debug)]
struct ServiceCertVerifier {
    roots: RootCertStore,
    /// The certificates in the operator's file.
    pinned: Vec<CertificateDer<'static>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServiceCertVerifier {
    fn new(pinned: Option<Vec<CertificateDer<'static>>>, checks_name: bool) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            pinned.clone().unwrap_or_else(|| rustls_native_certs::load_native_certs().certs),
        );
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        Self { roots, pinned: pinned.unwrap_or_default(), checks_name, algorithms }
    }
}

impl ServerCertVerifier for ServiceCertVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{
            Expired, ExpiredContext, NotValidForNameContext, NotValidYet, NotValidYetContext,
        };
        let parsed = ParsedCertificate::try_from(end_entity)?;
        let is_pinned = self.pinned.contains(end_entity);
        let all = self.algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, all) {
            // The dates are checked first. A pinned certificate needs no issuer.
            Err(Error::InvalidCertificate(why))
                if is_pinned
                    && !matches!(
                        why,
                        Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. }
                    ) => {}
            checked => checked?,
        }
        match verify_server_name(&parsed, name) {
            _ if !self.checks_name => {}
            // The certificate has its name only in its subject, which rustls does not read.
            Err(Error::InvalidCertificate(NotValidForNameContext { presented, .. }))
                if is_pinned && presented.is_empty() => {}
            checked => checked?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

    /// A self-signed certificate as `openssl req -x509` makes it.
    fn self_signed(names: &[&str], last_year: i32) -> (CertificateDer<'static>, Issuer<'static, KeyPair>) {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        let key = KeyPair::generate().unwrap();
        params.distinguished_name.push(DnType::CommonName, "database");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = date_time_ymd(last_year, 1, 1);
        (params.self_signed(&key).unwrap().into(), Issuer::new(params, key))
    }

    #[test]
    fn pinned_certificate_or_its_ca_is_trusted() {
        // The verdicts with the check of the name, and without it.
        let check = |listed: &CertificateDer<'static>, shown: &CertificateDer<'_>| {
            [true, false].map(|checks_name| {
                let verifier = ServiceCertVerifier::new(Some(vec![listed.clone()]), checks_name);
                verifier
                    .verify_server_cert(shown, &[], &"db.example".try_into().unwrap(), &[], UnixTime::now())
                    .is_ok()
            })
        };
        for (names, last_year, expected) in [
            (&["db.example"][..], 3000, [true, true]),
            (&[], 3000, [true, true]),
            (&["other.example"], 3000, [false, true]),
            (&["db.example"], 2000, [false, false]),
        ] {
            let (own, _) = self_signed(names, last_year);
            let (other, _) = self_signed(names, last_year);
            assert_eq!(
                (check(&own, &own), check(&other, &own)),
                (expected, [false; 2]),
                "{names:?} {last_year}"
            );
        }
        let (ca_file, issuer) = self_signed(&[], 3000);
        let (other, _) = self_signed(&[], 3000);
        for (names, expected) in [(vec!["db.example".to_owned()], [true, true]), (vec![], [false, true])] {
            let signed = CertificateParams::new(names)
                .unwrap()
                .signed_by(&KeyPair::generate().unwrap(), &issuer)
                .unwrap();
            assert_eq!((check(&ca_file, signed.der()), check(&other, signed.der())), (expected, [false; 2]));
        }
    }
}
