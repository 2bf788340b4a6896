//! The certificates from files that the server depends on. Alerts, metrics and the log all use this list. The keystore
//! has the stored certificates.

use std::path::PathBuf;
use std::time::SystemTime;

use stentor_config::Config;
use stentor_net::TlsCertificates;
use stentor_runtime::cluster::ClusterHandle;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// A certificate that is in use.
pub struct CertificateFile {
    /// Whose it is: a domain, a cluster member, or their CA.
    pub holder: String,
    path: PathBuf,
    certificate: CertificateDer<'static>,
}

impl CertificateFile {
    /// Those of the hosts that have no stored certificate, that of this member, and those of its CAs.
    pub fn in_use(
        config: &Config,
        hosts: &TlsCertificates,
        is_stored: impl Fn(&str) -> bool,
        cluster: Option<&ClusterHandle>,
    ) -> Vec<Self> {
        let mut files = Vec::new();
        for (holder, certificate) in hosts.configured() {
            if let Some(host) = config.hosts.iter().find(|host| host.domain == holder && !is_stored(&holder))
            {
                files.push(Self { holder, path: host.certificate.clone(), certificate });
            }
        }
        if let Some((member, handle)) = config.cluster.as_ref().zip(cluster) {
            let used = handle.certificates();
            for (holder, path, certificates) in [
                (format!("the cluster member {}", member.name), &member.certificate, used.chain),
                ("the cluster's CA".to_owned(), &member.authority, used.ca),
            ] {
                let file = |certificate| Self { holder: holder.clone(), path: path.clone(), certificate };
                files.extend(certificates.into_iter().map(file));
            }
        }
        files
    }

    /// The seconds until it expires. They are negative afterwards.
    pub fn seconds_left(&self) -> Option<i64> {
        Some(stentor_config::expiry(&self.path, &self.certificate, SystemTime::now())?.0)
    }

    /// The problem with its dates, if there is one.
    pub fn problem(&self) -> Option<String> {
        stentor_config::expiry(&self.path, &self.certificate, SystemTime::now())?.1
    }

    /// True if it has expired, or will so soon that the operator must be warned.
    pub fn is_expiring(&self) -> bool {
        stentor_config::is_expiring(&self.certificate, SystemTime::now())
    }

    pub(super) fn is_self_signed(&self) -> bool {
        stentor_config::is_self_signed(&self.certificate)
    }
}

impl crate::AdminContext {
    /// See [`CertificateFile::in_use`].
    pub fn certificate_files(&self) -> Vec<CertificateFile> {
        let is_stored = |host: &str| self.keystore.has_certificate(host);
        CertificateFile::in_use(&self.config(), &self.services.certificates, is_stored, self.cluster.as_ref())
    }
}
