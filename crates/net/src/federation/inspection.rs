//! Checks how other servers find a domain of this server: its DNS records, its certificate, and a test connection.

use super::FederationManager;
use super::certificate::{ascii, domain_verifier};
use super::failure::S2sError;
use super::registry::S2sProbeResult;
use super::resolve::S2sResolver;

/// The result of the checks.
#[derive(Clone, Debug)]
pub struct FederationDiagnostics {
    /// Each SRV record that other servers query, and the servers in it. `None` if DNS does not respond.
    pub records: Vec<(&'static str, Option<Vec<String>>)>,
    /// Why the certificate does not prove the domain. `None` if it does.
    pub certificate: Option<String>,
    /// The result of a connection like that of another server.
    pub attempt: S2sProbeResult,
}

impl FederationManager {
    /// Runs the checks, see [`FederationDiagnostics`]. The test connection is opened from the domain `from`, which this
    /// server must also serve.
    pub async fn inspect(&self, from: &str, domain: &str) -> FederationDiagnostics {
        let records = self.records(domain, ["_xmpp-server", "_xmpps-server"]).await;
        let tls = self.tls.load();
        let own = tls.certificate(domain);
        let certificate = domain_verifier(own.as_ref().map(|own| &*own.cert), &tls.roots)(domain).err();
        let mut attempt = self.probe_with(&S2sResolver::without_hosts_file(), from, domain).await;
        if let Err(reason) = &mut attempt.outcome
            && *reason == S2sError::Private.to_string()
        {
            reason.push_str(
                ". If public DNS has the right address, a resolver on this machine, such as systemd-resolved, may \
                 have taken this one from /etc/hosts",
            );
        }
        FederationDiagnostics { records, certificate, attempt }
    }

    /// Looks up these SRV records of a domain, as in [`FederationDiagnostics::records`].
    pub async fn records(
        &self,
        domain: &str,
        services: [&'static str; 2],
    ) -> Vec<(&'static str, Option<Vec<String>>)> {
        let mut records = Vec::new();
        for service in services {
            let found = match ascii(domain) {
                Some(name) => self.resolver.lookup_srv(service, &name).await,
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
