//! `stentor check dns`: how others find a served domain, its rooms and nodes, and its components.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::Hosts;
use stentor_net::federation::FederationDiagnostics;

use crate::inputs::DomainInput;
use crate::operations::domains::s2s::{ReachabilityReport, reachability_report};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Check the DNS records and the certificate that clients and other servers use to reach a domain of the
/// running server
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckDns {
    /// A domain that is served, such as example.org
    pub domain: DomainInput,
}

/// How other servers find one name of this server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "NameReport")]
pub struct DnsNameReport {
    /// The name.
    pub name: String,
    /// The SRV records of the name, and the servers that each lists. `null` if the DNS lookup failed.
    pub records: Vec<(String, Option<Vec<String>>)>,
    /// The SRV records that clients look up, and the servers that each lists. Empty for a name without accounts.
    #[serde(default)]
    pub client_records: Vec<(String, Option<Vec<String>>)>,
    /// True for rooms and nodes. The server's own users reach them without DNS.
    #[serde(default)]
    pub is_optional: bool,
    /// Why the certificate is not valid for the name. `null` if it is valid.
    pub certificate: Option<String>,
    /// The result of connecting as another server would.
    pub seen: ReachabilityReport,
}

impl Operation for CheckDns {
    const METADATA: OperationMetadata =
        OperationMetadata::new("check.dns", AdminRole::Moderate, OperationEffect::Reads).long_running();
    type Output = Vec<DnsNameReport>;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain(&self.domain)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let from = self.domain.as_str();
        let names = names(&context.hosts(), from)?;
        let federation = context.federation()?;
        let mut reports = Vec::new();
        for (name, is_optional) in names {
            let FederationDiagnostics { records, certificate, attempt } =
                federation.inspect(from, &name).await;
            let clients = match name == from {
                true => federation.records(&name, ["_xmpp-client", "_xmpps-client"]).await,
                false => Vec::new(),
            };
            let [records, client_records] = [records, clients].map(|records| {
                records.into_iter().map(|(record, targets)| (record.to_owned(), targets)).collect()
            });
            let seen = reachability_report(attempt);
            reports.push(DnsNameReport { name, records, client_records, is_optional, certificate, seen });
        }
        Ok(reports)
    }

    fn format_output(&self, names: &Self::Output) -> Vec<String> {
        names.iter().flat_map(format_report).collect()
    }

    fn failure(&self, names: &Self::Output) -> Option<ControlError> {
        check_reports(names).err()
    }
}

/// The names of a served domain that other servers look up, each with whether it is optional.
fn names(hosts: &Hosts, domain: &str) -> Result<Vec<(String, bool)>, ControlError> {
    if hosts.get(domain).is_none() {
        return Err(ControlError::not_found(format!("{domain} is not served here"))
            .with_hint("`stentor s2s check` tests the connection to a remote domain"));
    }
    let is_federated =
        |name: &&str| hosts.components.get(name).is_some_and(|component| component.is_federated);
    let components =
        hosts.components.for_host(domain).filter(is_federated).map(|name| (name.to_owned(), false));
    let nodes = hosts.pubsub_domains(domain);
    let services = hosts.muc_domain(domain).into_iter().chain(nodes.iter().map(AsRef::as_ref));
    let services = services.map(|name| (name.to_owned(), true));
    Ok([(domain.to_owned(), false)].into_iter().chain(services).chain(components).collect())
}

fn check_reports(names: &[DnsNameReport]) -> OperationResult<()> {
    let broken = names.iter().filter(|name| is_broken(name) && !is_unused(name));
    let broken: Vec<_> = broken.map(|name| name.name.as_str()).collect();
    if broken.is_empty() {
        return Ok(());
    }
    let message =
        format!("other servers cannot connect, or do not trust the certificate: {}", broken.join(", "));
    Err(ControlError::refused(message))
}

fn is_broken(report: &DnsNameReport) -> bool {
    report.certificate.is_some() || report.seen.failure.is_some()
}

/// True if the operator need not offer the name to other servers, and has not published a record for it.
fn is_unused(report: &DnsNameReport) -> bool {
    report.is_optional && report.records.iter().all(|(_, servers)| servers.as_ref().is_none_or(Vec::is_empty))
}

fn are_missing(records: &[(String, Option<Vec<String>>)]) -> bool {
    !records.is_empty() && records.iter().all(|(_, servers)| servers.as_ref().is_some_and(Vec::is_empty))
}

fn format_report(report: &DnsNameReport) -> Vec<String> {
    let DnsNameReport { name, records, client_records, certificate, seen, .. } = report;
    let record = |(record, servers): &(String, Option<Vec<String>>)| {
        let servers = match servers {
            None => "the DNS lookup failed".to_owned(),
            Some(servers) if servers.is_empty() => "missing".to_owned(),
            Some(servers) => servers.join(", "),
        };
        format!("  {record}._tcp.{name} SRV: {servers}")
    };
    let without =
        are_missing(records).then(|| format!("  Without these records, others connect to {name}:5269."));
    let certificate = certificate.as_deref().unwrap_or("valid for this name");
    let seen = match (&seen.failure, seen.by_certificate) {
        (Some(why), _) => format!("cannot connect: {why}"),
        (None, Some(true)) => "can connect, and trusts the certificate".to_owned(),
        (None, _) => "can connect, but does not trust the certificate".to_owned(),
    };
    let mut lines = vec![name.clone()];
    lines.extend(client_records.iter().map(record));
    lines.extend(
        are_missing(client_records)
            .then(|| format!("  Without these records, clients connect to {name}:5222.")),
    );
    lines.extend(records.iter().map(record));
    lines.extend(without);
    lines.push(format!("  Certificate: {certificate}"));
    lines.push(format!("  Another server {seen}"));
    if is_broken(report) && is_unused(report) {
        lines.push(
            "  This name is optional. Local users can reach it anyway; only users of other servers \
                 cannot."
                .to_owned(),
        );
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The report of a name that the certificate lacks.
    fn report(is_optional: bool, servers: &[&str]) -> DnsNameReport {
        let report = serde_json::json!({
            "name": "a.example",
            "records": [["_xmpp-server", servers]],
            "client_records": [["_xmpp-client", []]],
            "is_optional": is_optional,
            "certificate": "it is for another name",
            "seen": { "tried": [] },
        });
        serde_json::from_value(report).unwrap()
    }

    #[test]
    fn optional_name_without_records_is_only_noted() {
        assert!(check_reports(&[report(true, &[])]).is_ok());
        assert!(check_reports(&[report(true, &["a.example:5269"])]).is_err());
        assert!(check_reports(&[report(false, &[])]).is_err());
        let text = format_report(&report(true, &[])).join("\n");
        for line in
            ["_xmpp-client._tcp.a.example SRV: missing", "clients connect to a.example:5222", "is optional"]
        {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
