//! Certificates of hosts, and those with which users log in.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, OtherNameValue, RevocationReason, RevokedCertParams,
    SanType, SerialNumber, date_time_ymd,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// RFC 6120 13.7.1.4: id-on-xmppAddr.
const XMPP_ADDR: [u64; 9] = [1, 3, 6, 1, 5, 5, 7, 8, 5];

/// When certificates expire. ejabberd sets a timer for that, and cannot count the milliseconds of several centuries.
const LAST_YEAR: i32 = 2100;

/// A CA whose chains pass strict verification (RFC 5280), which is Python's default.
pub struct TestCa {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
}

/// A user's certificate and its key.
pub struct UserCertificate {
    /// The certificate.
    pub certificate: CertificateDer<'static>,
    /// Its key.
    pub key: Arc<PrivateKeyDer<'static>>,
}

impl TestCa {
    /// Creates a CA with this common name and a new key.
    pub fn generate(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_after = date_time_ymd(LAST_YEAR, 1, 1);
        let pem = params.self_signed(&key).expect("signed").pem();
        Self { issuer: Issuer::new(params, key), pem }
    }

    /// The CA's own certificate, in PEM.
    pub fn pem(&self) -> &str {
        &self.pem
    }

    /// Writes the CA's own certificate.
    pub fn write(&self, path: &Path) {
        fs::write(path, &self.pem).expect("written");
    }

    /// Writes a certificate revocation list that is valid until the year `until`.
    pub fn write_crl(&self, path: &Path, serials: &[u64], until: i32) {
        let revoked = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: date_time_ymd(2020, 1, 1),
            reason_code: Some(RevocationReason::KeyCompromise),
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(until, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: serials.iter().map(revoked).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let crl = params.signed_by(&self.issuer).expect("signed").pem().expect("PEM");
        fs::write(path, crl).expect("written");
    }

    /// Issues a certificate for these names and IP addresses, and returns it and its key in PEM. Like one of a public
    /// CA, it is only for servers.
    pub fn issue_server(&self, names: &[&str]) -> (String, String) {
        let key = KeyPair::generate().expect("a key");
        let mut params =
            CertificateParams::new(Vec::from_iter(names.iter().map(ToString::to_string))).expect("names");
        params.distinguished_name.push(DnType::CommonName, names[0]);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        params.use_authority_key_identifier_extension = true;
        params.not_after = date_time_ymd(LAST_YEAR, 1, 1);
        (params.signed_by(&key, &self.issuer).expect("signed").pem(), key.serialize_pem())
    }

    /// Issues a certificate for these addresses. `change` can alter its other fields.
    pub fn issue_user(
        &self,
        addresses: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> UserCertificate {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::default();
        let name = |address: &&str| {
            SanType::OtherName((XMPP_ADDR.to_vec(), OtherNameValue::Utf8String((*address).to_owned())))
        };
        params.subject_alt_names = addresses.iter().map(name).collect();
        change(&mut params);
        let certificate = params.signed_by(&key, &self.issuer).expect("signed").der().clone();
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        UserCertificate { certificate, key: Arc::new(key) }
    }
}

/// Writes a file that only its owner can read.
pub fn write_private(path: &Path, text: &str) {
    fs::write(path, text).expect("written");
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).expect("ours");
}

/// Writes a new certificate for the host. It replaces the old one.
pub fn write_certificate(folder: &Path, domain: &str) {
    let key = KeyPair::generate().expect("a key");
    let certificate = CertificateParams::new([domain.to_owned()]).expect("a name").self_signed(&key);
    fs::write(folder.join(format!("{domain}.crt")), certificate.expect("signed").pem()).expect("written");
    write_private(&folder.join(format!("{domain}.key")), &key.serialize_pem());
}

/// The host's certificate, as the server reads it.
pub fn certificate(folder: &Path, domain: &str) -> CertificateDer<'static> {
    let text = fs::read(folder.join(format!("{domain}.crt"))).expect("it is there");
    CertificateDer::from_pem_slice(&text).expect("a certificate")
}
