//! `stentor s2s`: connections with other servers.

use super::accounts::{duration, unexpected};
use super::arguments::OthersCommand;
use super::output::{Failure, Output, table};
use crate::control::{
    ControlClient, ControlErrorKind, ControlRequest, ControlResponse, NameReport, PeerAction, PeerDetails,
    PeerEntry, PeerLinkEntry, TriedEntry,
};

pub(super) fn run(
    command: OthersCommand,
    client: &mut ControlClient,
    output: &Output,
) -> Result<(), Failure> {
    match command {
        OthersCommand::List => list(client, output),
        OthersCommand::Check { domain } => check(client, domain, output),
        OthersCommand::Show { domain } => act(client, domain, PeerAction::Show, output),
        OthersCommand::Connect { domain } => act(client, domain, PeerAction::Connect, output),
        OthersCommand::Close { domain } => act(client, domain, PeerAction::Close, output),
    }
}

fn list(client: &mut ControlClient, output: &Output) -> Result<(), Failure> {
    match client.ask(&ControlRequest::PeerList)? {
        ControlResponse::Peers(connections) => {
            output.print(&connections, |connections| connections_table(connections))
        }
        other => Err(unexpected(&other)),
    }
}

fn connections_table(connections: &[PeerEntry]) -> Vec<String> {
    let rows: Vec<_> = connections.iter().map(row).collect();
    table(&["DOMAIN", "MADE BY", "ADDRESS", "PROVED BY", "STANZAS", "AGE"], &rows)
}

fn act(
    client: &mut ControlClient,
    domain: String,
    action: PeerAction,
    output: &Output,
) -> Result<(), Failure> {
    let details = match client.ask(&ControlRequest::Peer { domain: domain.clone(), action })? {
        ControlResponse::Peer(details) => details,
        other => return Err(unexpected(&other)),
    };
    output.print(&details, |PeerDetails { links, connections }| {
        let mut lines: Vec<_> = links.iter().map(|it| link(it, &domain)).collect();
        if lines.is_empty() {
            lines.push(format!("nothing waits for {domain}"));
        }
        if !connections.is_empty() {
            lines.extend(connections_table(connections));
        }
        lines
    })?;
    let away = details.links.into_iter().find_map(|link| link.why).filter(|_| action == PeerAction::Connect);
    match away {
        Some(why) => {
            Err(Failure::new(ControlErrorKind::Refused, format!("{domain} cannot be reached: {why}")))
        }
        None => Ok(()),
    }
}

fn link(link: &PeerLinkEntry, domain: &str) -> String {
    let PeerLinkEntry { from, state, waiting, retry_seconds, why } = link;
    let state = match &**state {
        "open" => "connected",
        "connecting" => "connecting",
        "away" => "not reached",
        _ => "not connected",
    };
    let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let retry = retry_seconds.map(|seconds| format!(" The next attempt is in {}.", duration(seconds)));
    let retry = retry.unwrap_or_default();
    format!("{from} to {domain}: {state}, {waiting} waiting{why}{retry}")
}

/// `stentor check dns`
pub(super) fn check_dns(client: &mut ControlClient, domain: String, output: &Output) -> Result<(), Failure> {
    let names = match client.ask(&ControlRequest::DnsCheck { domain })? {
        ControlResponse::Found(names) => names,
        other => return Err(unexpected(&other)),
    };
    output.print(&names, |names| names.iter().flat_map(found).collect())?;
    verdict(&names)
}

fn verdict(names: &[NameReport]) -> Result<(), Failure> {
    let broken = names.iter().filter(|name| is_broken(name) && !is_unused(name));
    let broken: Vec<_> = broken.map(|name| name.name.as_str()).collect();
    if broken.is_empty() {
        return Ok(());
    }
    let message =
        format!("other servers cannot connect, or do not trust the certificate: {}", broken.join(", "));
    Err(Failure::new(ControlErrorKind::Refused, message))
}

fn is_broken(report: &NameReport) -> bool {
    report.certificate.is_some() || report.seen.failure.is_some()
}

/// True if the operator need not offer the name to other servers, and has not published a record for it.
fn is_unused(report: &NameReport) -> bool {
    report.is_optional && report.records.iter().all(|(_, servers)| servers.as_ref().is_none_or(Vec::is_empty))
}

fn are_missing(records: &[(String, Option<Vec<String>>)]) -> bool {
    !records.is_empty() && records.iter().all(|(_, servers)| servers.as_ref().is_some_and(Vec::is_empty))
}

fn found(report: &NameReport) -> Vec<String> {
    let NameReport { name, records, client_records, certificate, seen, .. } = report;
    let record = |(record, servers): &(String, Option<Vec<String>>)| {
        let servers = match servers {
            None => "DNS does not answer".to_owned(),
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
            "  This name is optional. Your own users reach it; only users of other servers do not."
                .to_owned(),
        );
    }
    lines
}

fn row(connection: &PeerEntry) -> Vec<String> {
    let unknown = || "-".to_owned();
    vec![
        if connection.domains.is_empty() { unknown() } else { connection.domains.join(", ") },
        if connection.is_outgoing { "us" } else { "them" }.to_owned(),
        connection.address.map_or_else(unknown, |address| address.to_string()),
        connection.by_certificate.map_or_else(unknown, |proof| proved_by(proof).to_owned()),
        connection.stanzas.to_string(),
        duration(connection.age_seconds),
    ]
}

fn proved_by(by_certificate: bool) -> &'static str {
    if by_certificate { "certificate" } else { "DNS" }
}

fn check(client: &mut ControlClient, domain: String, output: &Output) -> Result<(), Failure> {
    let report = match client.ask(&ControlRequest::PeerCheck { domain: domain.clone() })? {
        ControlResponse::Reached(report) => report,
        other => return Err(unexpected(&other)),
    };
    output.print(&report, |report| {
        let mut lines: Vec<_> = report.tried.iter().map(tried).collect();
        lines
            .extend(report.by_certificate.map(|proof| format!("{domain} is proved by {}", proved_by(proof))));
        lines
    })?;
    match report.failure {
        Some(why) => {
            Err(Failure::new(ControlErrorKind::Refused, format!("{domain} cannot be reached: {why}")))
        }
        None => Ok(()),
    }
}

fn tried(server: &TriedEntry) -> String {
    let TriedEntry { host, port, is_direct_tls, failure } = server;
    let tls = if *is_direct_tls { "direct TLS" } else { "STARTTLS" };
    format!("{host}:{port}, {tls}: {}", failure.as_deref().unwrap_or("reached"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The report of a name that the certificate lacks.
    fn report(is_optional: bool, servers: &[&str]) -> NameReport {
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
        assert!(verdict(&[report(true, &[])]).is_ok());
        assert!(verdict(&[report(true, &["a.example:5269"])]).is_err());
        assert!(verdict(&[report(false, &[])]).is_err());
        let text = found(&report(true, &[])).join("\n");
        for line in
            ["_xmpp-client._tcp.a.example SRV: missing", "clients connect to a.example:5222", "is optional"]
        {
            assert!(text.contains(line), "{line}: {text}");
        }
    }
}
