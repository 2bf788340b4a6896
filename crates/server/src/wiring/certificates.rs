//! Certificates that expire while the server runs. Once a day, the server loads those that were renewed without a reload,
//! and warns of those that were not renewed.

use std::time::SystemTime;

use stentor_config::{Config, expiry};
use stentor_http::Metric;
use stentor_net::Certificates;

use super::error::ServeError;
use super::{Table, federation, load_certificates, settings};
use crate::running::Connections;

/// Loads renewed certificates, and warns of others.
pub(crate) fn check_certificates(config: &Config, connections: &Connections) {
    match load(config, connections) {
        Ok(true) => tracing::info!("loaded renewed certificates"),
        Ok(false) => {}
        Err(error) => tracing::error!(%error, "could not load the certificates; the old ones stay in use"),
    }
    for warning in warnings(config, &connections.services.certificates) {
        tracing::warn!(%warning, "certificate");
    }
}

fn load(config: &Config, connections: &Connections) -> Result<bool, ServeError> {
    let Connections { services, federation } = connections;
    if !is_renewed(config, &services.certificates)? {
        return Ok(false);
    }
    let renewed = load_certificates(config, &Table(services.administration.clone()))?;
    let peers = federation.as_ref().map(|_| federation::peer_tls(config, &renewed)).transpose()?;
    services.certificates.replace(renewed);
    if let Some((federation, tls)) = federation.as_ref().zip(peers) {
        federation.tls.store(tls.into());
    }
    Ok(true)
}

/// True if a certificate in the files differs from that in use.
fn is_renewed(config: &Config, used: &Certificates) -> Result<bool, ServeError> {
    let used = used.shown();
    let found = settings::certificates(config)?;
    let is_used =
        |domain: &str, leaf: Option<&_>| used.iter().any(|(of, it)| of == domain && Some(it) == leaf);
    Ok(!found.iter().all(|found| is_used(&found.domain, found.chain.first())))
}

fn warnings(config: &Config, used: &Certificates) -> Vec<String> {
    let now = SystemTime::now();
    let warning = |(domain, leaf)| {
        let host = config.hosts.iter().find(|host| host.domain == domain)?;
        expiry(&host.certificate, &leaf, now)?.1
    };
    used.shown().into_iter().filter_map(warning).collect()
}

/// The time until the first certificate in use expires.
pub(crate) fn metric(used: &Certificates) -> Metric {
    let now = SystemTime::now();
    let left = used.shown().into_iter().filter_map(|(_, leaf)| expiry("".as_ref(), &leaf, now));
    let first = left.map(|(seconds, _)| seconds).min().unwrap_or_default();
    let help = "Seconds until the first certificate expires";
    Metric::gauge("stentor_certificate_expiry_seconds", help, first as f64)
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
        fn host_of(&self, _: &str) -> Option<Box<str>> {
            None
        }

        fn certificate_of(&self, _: &str) -> Option<std::sync::Arc<rustls::sign::CertifiedKey>> {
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
            Certificates::new(found, Box::new(NoServices), settings::oldest_tls(&config)).expect("usable")
        };
        let used = load();
        assert!(!is_renewed(&config, &used).expect("readable"));
        let is_over = |used: &Certificates| metric(used).samples.iter().all(|(_, seconds)| *seconds < 0.0);
        assert!(is_over(&used) && warnings(&config, &used).concat().contains("a.crt expired on"));
        write(4_000);
        assert!(is_renewed(&config, &used).expect("readable"));
        let next = load();
        assert!(!is_over(&next) && warnings(&config, &next).is_empty());
        std::fs::remove_file(Path::new(&config.hosts.first().expect("one").key)).expect("removed");
        assert!(is_renewed(&config, &next).is_err());
    }
}
