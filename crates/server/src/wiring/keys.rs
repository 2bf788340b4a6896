//! Tells TLS which certificate a domain shows.

use stentor_config::Config;
use stentor_net::{CertificateSource, Certificates};

use super::error::ServeError;
use super::served::Table;
use super::settings::{certificates, oldest_tls};

/// Reads the certificates of the hosts in the configuration.
pub(crate) fn load_certificates(config: &Config, table: &Table) -> Result<Certificates, ServeError> {
    let source = Box::new(Keys { table: table.clone() });
    Ok(Certificates::new(certificates(config)?, source, oldest_tls(config))?)
}

#[derive(Debug)]
struct Keys {
    table: Table,
}

impl CertificateSource for Keys {
    fn host_of(&self, domain: &str) -> Option<Box<str>> {
        self.table.reachable_host(domain)
    }
}
