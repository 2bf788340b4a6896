//! Checks how other servers find a domain of this server: its DNS records, its certificate, and a test connection.

use super::Federation;
use super::certificate::{ascii, judge};
use super::overview::Attempt;

/// The result of the checks.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// Each SRV record that other servers ask for, and the servers in it. `None` if DNS does not answer.
    pub records: Vec<(&'static str, Option<Vec<String>>)>,
    /// Why the certificate does not prove the domain. `None` if it does.
    pub certificate: Option<String>,
    /// The result of a connection like that of another server.
    pub attempt: Attempt,
}

impl Federation {
    /// Runs the checks, see [`Inspection`]. The connection uses the domain `from`, which this server must serve as
    /// well.
    pub async fn inspect(&self, from: &str, domain: &str) -> Inspection {
        let records = self.records(domain, ["_xmpp-server", "_xmpps-server"]).await;
        let tls = self.tls.load();
        let own = tls.certificate(domain);
        let certificate = judge(own.as_ref().map(|own| &*own.cert), &tls.authorities)(domain).err();
        Inspection { records, certificate, attempt: self.attempt(from, domain).await }
    }

    /// These SRV records of a domain, as in [`Inspection::records`].
    pub async fn records(
        &self,
        domain: &str,
        services: [&'static str; 2],
    ) -> Vec<(&'static str, Option<Vec<String>>)> {
        let mut records = Vec::new();
        for service in services {
            let found = match ascii(domain) {
                Some(name) => self.finder.services(service, &name).await,
                None => None,
            };
            let targets = found.map(|services| {
                let servers = services.iter().map(|service| &service.target);
                servers.map(|target| format!("{}:{}", target.host, target.port)).collect()
            });
            records.push((service, targets));
        }
        records
    }
}
