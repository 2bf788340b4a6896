//! Creates a certificate authority for one test run, and the server's certificate.

use super::DOMAIN;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use std::error::Error;
use std::fs::{self, Permissions};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// The paths of the PEM files for a server and its clients.
pub(super) struct CertificateFiles {
    pub(super) ca: PathBuf,
    pub(super) chain: PathBuf,
    pub(super) key: PathBuf,
}

/// Writes a certificate authority and a certificate for [`DOMAIN`] into `folder`.
pub(super) fn create(folder: &Path) -> Result<CertificateFiles, Box<dyn Error>> {
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "Authority of one test run");
    let ca_key = KeyPair::generate()?;
    let root = ca.self_signed(&ca_key)?;
    let key = KeyPair::generate()?;
    // If TLS starts with the first byte, @xmpp/client checks the certificate for the address that it connects to, not
    // for the domain.
    let mut leaf = CertificateParams::new(vec![DOMAIN.to_owned(), Ipv4Addr::LOCALHOST.to_string()])?;
    leaf.distinguished_name.push(DnType::CommonName, DOMAIN);
    let leaf = leaf.signed_by(&key, &Issuer::new(ca, ca_key))?;

    let files = ["authority.pem", "chain.pem", "key.pem"].map(|name| folder.join(name));
    let contents = [root.pem(), leaf.pem() + &root.pem(), key.serialize_pem()];
    for (file, content) in files.iter().zip(contents) {
        fs::write(file, content)?;
    }
    let [ca, chain, key] = files;
    // Servers reject a key file that other users can read.
    fs::set_permissions(&key, Permissions::from_mode(0o600))?;
    Ok(CertificateFiles { ca, chain, key })
}
