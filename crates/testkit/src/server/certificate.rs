//! Creates a certificate authority for one test run, and the server's certificate.

use super::DOMAIN;
use crate::certificates::{TestCa, write_private};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The paths of the PEM files for a server and its clients.
pub(super) struct CertificateFiles {
    pub(super) ca: PathBuf,
    pub(super) chain: PathBuf,
    pub(super) key: PathBuf,
}

/// Writes a certificate authority and a certificate for [`DOMAIN`] into `folder`.
pub(super) fn create(folder: &Path) -> io::Result<CertificateFiles> {
    let authority = TestCa::generate("Authority of one test run");
    // If TLS starts with the first byte, @xmpp/client checks the certificate for the address that it connects to, not
    // for the domain.
    let (certificate, private_key) = authority.issue_server(&[DOMAIN, "127.0.0.1"]);
    let [ca, chain, key] = ["authority.pem", "chain.pem", "key.pem"].map(|name| folder.join(name));
    authority.write(&ca);
    fs::write(&chain, certificate + authority.pem())?;
    write_private(&key, &private_key);
    Ok(CertificateFiles { ca, chain, key })
}
