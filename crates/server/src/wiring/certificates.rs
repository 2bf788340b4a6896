//! Certificates that expire while the server runs. Once a day, the server loads those that were renewed without a reload,
//! and warns of those that were not renewed.

use stentor_admin::AdminContext;
use stentor_admin::monitor::CertificateFile;
use stentor_config::Config;
use stentor_http::Metric;
use stentor_jobs::certificates::Keystore;
use stentor_net::TlsCertificates;
use stentor_runtime::cluster::ClusterHandle;

use super::error::ServeError;
use super::{LiveDomainTable, federation, load_certificates, settings};
use crate::running::ConnectionServices;

/// Loads renewed certificates, and warns of others.
pub(crate) fn check_certificates(
    config: &Config,
    connections: &ConnectionServices,
    cluster: Option<&ClusterHandle>,
) {
    match load(config, connections) {
        Ok(true) => tracing::info!("loaded renewed certificates"),
        Ok(false) => {}
        Err(error) => tracing::error!(
            %error,
            "could not load the certificates; the old ones stay in use. Correct the error, and run \
             `stentor reload`"
        ),
    }
    let services = &connections.services;
    let keystore = &connections.jobs.keystore;
    let files = CertificateFile::in_use(
        config,
        &services.certificates,
        |host| keystore.has_certificate(host),
        cluster,
    );
    for warning in files.iter().filter_map(CertificateFile::problem) {
        tracing::warn!(%warning, "certificate");
    }
    warn_of_certificates(config, keystore);
}

/// Warns of stored certificates that expire, and of hosts that have no certificate and get none.
pub(crate) fn warn_of_certificates(config: &Config, keystore: &Keystore) {
    let bare = config.hosts.iter().filter(|host| !host.acme && !config.tls.reads_files(host));
    let bare = bare.map(|host| &host.domain).filter(|domain| !keystore.has_certificate(domain));
    let bare = bare.map(|domain| {
        format!("{domain} uses a self-signed certificate until you run `stentor certificate add`")
    });
    for warning in bare.chain(keystore.warnings()) {
        tracing::warn!(%warning, "certificate");
    }
}

fn load(config: &Config, connections: &ConnectionServices) -> Result<bool, ServeError> {
    let ConnectionServices { services, federation, jobs, .. } = connections;
    if !is_renewed(config, &services.certificates)? {
        return Ok(false);
    }
    let renewed = load_certificates(config, &LiveDomainTable(services.runtime.clone()), &jobs.keystore)?;
    let peers = federation.as_ref().map(|_| federation::peer_tls(config, &renewed)).transpose()?;
    services.certificates.replace(renewed);
    if let Some((federation, tls)) = federation.as_ref().zip(peers) {
        federation.replace_tls(tls);
    }
    Ok(true)
}

/// True if a certificate in the files differs from that in use.
fn is_renewed(config: &Config, used: &TlsCertificates) -> Result<bool, ServeError> {
    let used = used.configured();
    let found = settings::certificates(config)?;
    let is_used = |domain: &str, leaf: Option<&_>| {
        used.iter().any(|(host, certificate)| host == domain && Some(certificate) == leaf)
    };
    // A host without files gets another self-signed certificate each time.
    let mut in_files = config.hosts.iter().zip(&found).filter(|(host, _)| config.tls.reads_files(host));
    Ok(!in_files.all(|(_, found)| is_used(&found.domain, found.chain.first())))
}

pub(crate) fn metrics(context: &AdminContext) -> [Metric; 5] {
    let keystore = &context.keystore;
    let files = context.certificate_files();
    let stored = keystore.expiring(1).into_iter().map(|(_, seconds)| seconds);
    let first =
        stored.chain(files.iter().filter_map(CertificateFile::seconds_left)).min().unwrap_or_default();
    let counts = keystore.stats();
    let expiring = files.iter().filter(|file| file.is_expiring()).count() + keystore.warnings().len();
    [
        ("stentor_certificate_expiry_seconds", "Seconds until the first certificate expires", first as f64),
        ("stentor_certificates_expiring", "Certificates that expire soon", expiring as f64),
        ("stentor_certificates_stored", "Certificates in the store", counts.stored as f64),
        (
            "stentor_certificate_keys_unreadable",
            "Stored keys that this server cannot decrypt, because it lacks their secret",
            counts.unreadable as f64,
        ),
        ("stentor_certificate_orders_failing", "Domains whose last order has failed", counts.failing as f64),
    ]
    .map(|(name, help, value)| Metric::gauge(name, help, value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};
    use std::os::unix::fs::PermissionsExt;
    use std::path::Path;

    #[derive(Debug)]
    struct NoServices;

    impl stentor_net::CertificateSource for NoServices {
        fn host_for_domain(&self, _: &str) -> Option<Box<str>> {
            None
        }

        fn certificate_for_host(&self, _: &str) -> Option<std::sync::Arc<rustls::sign::CertifiedKey>> {
            None
        }
    }

    #[test]
    fn renewed_certificate_is_found() {
        let folder = tempfile::tempdir().expect("a folder");
        let write = |year| {
            let mut params = CertificateParams::new(["example.org".to_owned()]).expect("a name");
            params.not_after = date_time_ymd(year, 1, 1);
            let key = KeyPair::generate().expect("a key");
            let certificate = params.self_signed(&key).expect("signed");
            for (name, text) in [("a.crt", certificate.pem()), ("a.key", key.serialize_pem())] {
                let path = folder.path().join(name);
                std::fs::write(&path, text).expect("written");
                std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).expect("set");
            }
        };
        let text = "[[host]]\ndomain = 'example.org'\ncertificate = 'a.crt'\nkey = 'a.key'\n";
        let config = Config::parse(&folder.path().join("s.toml"), text, &[]).expect("valid").config;
        write(2001);
        let load = || {
            let found = settings::certificates(&config).expect("readable");
            TlsCertificates::new(found, Box::new(NoServices), settings::oldest_tls(&config)).expect("usable")
        };
        let used = load();
        assert!(!is_renewed(&config, &used).expect("readable"));
        let files =
            |used: &TlsCertificates, is_stored| CertificateFile::in_use(&config, used, |_| is_stored, None);
        let expired = files(&used, false).remove(0);
        assert!(expired.seconds_left() < Some(0) && expired.problem().unwrap().contains("a.crt expired on"));
        assert!(files(&used, true).is_empty());
        write(4_000);
        assert!(is_renewed(&config, &used).expect("readable"));
        let next = load();
        let renewed = files(&next, false).remove(0);
        assert!(renewed.seconds_left() > Some(0) && renewed.problem().is_none());
        std::fs::remove_file(Path::new(&config.hosts.first().expect("one").key)).expect("removed");
        assert!(is_renewed(&config, &next).is_err());
    }
}
