//! `stentor s2s`: the connections with other servers.

use std::net::IpAddr;
use std::time::Duration;
use stentor_entity_core::protocol::remote::{self, RemoteLinkInfo, RemoteLinkList};
use stentor_entity_core::protocol::{InternalElement, InternalRequest};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_jobs::without_final_period;
use stentor_net::federation::{FederationManager, S2sConnectionInfo, S2sProbeResult};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use crate::cli::{duration, table};
use crate::inputs::DomainInput;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, PEER_CONNECT_POLL_INTERVAL, PEER_CONNECT_TIMEOUT};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the connections with other servers (in a cluster, those of this cluster member)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRemoteDomains {}

/// A connection with another server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerEntry {
    /// The remote server's domains: those that it has authenticated, or the domain that this server is
    /// connecting to.
    pub domains: Vec<String>,
    /// True if this server opened the connection. Each server sends only over the connections that it opened.
    pub is_outgoing: bool,
    /// The address of the other server, once it is reached.
    pub address: Option<IpAddr>,
    /// True if the domain was authenticated by certificate, false if by DNS (dialback). `null` until it is
    /// authenticated.
    pub by_certificate: Option<bool>,
    /// The number of stanzas that the connection has carried.
    pub stanzas: u64,
    /// Seconds since the connection was opened.
    pub age_seconds: u64,
}

impl Operation for ListRemoteDomains {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = Vec<PeerEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        Ok(list_connections(context.federation()?))
    }

    fn format_output(&self, connections: &Self::Output) -> Vec<String> {
        connections_table(connections)
    }
}

fn list_connections(federation: &FederationManager) -> Vec<PeerEntry> {
    // Take only as many as fit into a reply.
    let connections = federation.connections().into_iter().take(CONTROL_PAGE_ENTRIES_MAX);
    let entry = |connection: S2sConnectionInfo| PeerEntry {
        domains: connection.domains.into_iter().map(Into::into).collect(),
        is_outgoing: connection.is_outgoing,
        address: connection.address,
        by_certificate: connection.by_certificate,
        stanzas: connection.stanzas,
        age_seconds: connection.since.elapsed().as_secs(),
    };
    connections.map(entry).collect()
}

fn connections_table(connections: &[PeerEntry]) -> Vec<String> {
    let rows: Vec<_> = connections.iter().map(row).collect();
    table(&["DOMAIN", "MADE BY", "ADDRESS", "PROVED BY", "STANZAS", "AGE"], &rows)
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

/// Try to connect to another server, and show each step's result
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CheckRemoteDomain {
    /// The server's domain, such as example.org
    pub domain: DomainInput,
}

/// The result of an attempt to reach a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ReachReport")]
pub struct ReachabilityReport {
    /// The servers that were tried, up to the first that was reached.
    pub tried: Vec<ConnectAttemptEntry>,
    /// True if the domain was authenticated by certificate, false if by DNS (dialback). `null` if it was not
    /// reached.
    pub by_certificate: Option<bool>,
    /// Why the domain could not be reached.
    pub failure: Option<String>,
}

/// One server of a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "TriedEntry")]
pub struct ConnectAttemptEntry {
    /// The server's name.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// True if the connection uses direct TLS instead of STARTTLS.
    pub is_direct_tls: bool,
    /// Why the connection failed, if it did.
    pub failure: Option<String>,
}

impl Operation for CheckRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.check", AdminRole::Moderate, OperationEffect::Reads)
            .long_running()
            .global();
    type Output = ReachabilityReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ReachabilityReport> {
        let federation = context.federation()?;
        let result = federation.probe(&context.first_host(), &self.domain).await;
        if result.outcome.is_ok() && !context.hosts().serves(&self.domain) {
            federation.report_reachable(&self.domain);
        }
        Ok(reachability_report(result))
    }

    fn format_output(&self, report: &ReachabilityReport) -> Vec<String> {
        let proof = report
            .by_certificate
            .map(|proof| format!("{} is authenticated by {}", self.domain, proved_by(proof)));
        report.tried.iter().map(tried).chain(proof).collect()
    }

    fn failure(&self, report: &ReachabilityReport) -> Option<ControlError> {
        Some(unreachable_error(&self.domain, report.failure.as_deref()?))
    }
}

/// Converts the result of a connection probe into a report for the operator.
pub(crate) fn reachability_report(result: S2sProbeResult) -> ReachabilityReport {
    let tried = result.tried.into_iter().map(|tried| ConnectAttemptEntry {
        host: tried.target.host.into(),
        port: tried.target.port,
        is_direct_tls: tried.target.is_direct,
        failure: tried.failure,
    });
    let tried = tried.collect();
    match result.outcome {
        Ok(by_certificate) => {
            ReachabilityReport { tried, by_certificate: Some(by_certificate), failure: None }
        }
        Err(why) => ReachabilityReport { tried, by_certificate: None, failure: Some(why) },
    }
}

fn tried(server: &ConnectAttemptEntry) -> String {
    let ConnectAttemptEntry { host, port, is_direct_tls, failure } = server;
    let tls = if *is_direct_tls { "direct TLS" } else { "STARTTLS" };
    format!("{host}:{port}, {tls}: {}", failure.as_deref().unwrap_or("reached"))
}

fn unreachable_error(domain: &str, why: &str) -> ControlError {
    let why = without_final_period(why);
    ControlError::refused(format!(
        "{domain} cannot be reached: {why}. See \"Other servers\" in docs/troubleshooting.md"
    ))
}

/// Show what is queued for another domain, and why
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRemoteDomain {
    /// The domain
    pub domain: DomainInput,
}

impl Operation for ShowRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.show", AdminRole::Read, OperationEffect::Reads).long_running().global();
    type Output = PeerDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<PeerDetails> {
        request_peer_details(context, &self.domain, remote::ListRemoteLinks {}).await
    }

    fn format_output(&self, details: &PeerDetails) -> Vec<String> {
        details.format_output(&self.domain)
    }
}

/// Connect to another domain now, without waiting for the next attempt
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConnectToRemoteDomain {
    /// The domain
    pub domain: DomainInput,
}

impl Operation for ConnectToRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.connect", AdminRole::Moderate, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = PeerDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<PeerDetails> {
        let connect = remote::ConnectRemote { from: context.first_host().to_string() };
        let mut details = request_peer_details(context, &self.domain, connect).await?;
        let mut waited = Duration::ZERO;
        while waited < PEER_CONNECT_TIMEOUT && details.is_connecting() {
            sleep(PEER_CONNECT_POLL_INTERVAL).await;
            waited += PEER_CONNECT_POLL_INTERVAL;
            details = request_peer_details(context, &self.domain, remote::ListRemoteLinks {}).await?;
        }
        Ok(details)
    }

    fn format_output(&self, details: &PeerDetails) -> Vec<String> {
        details.format_output(&self.domain)
    }

    fn failure(&self, details: &PeerDetails) -> Option<ControlError> {
        if let Some(why) = details.links.iter().find_map(|link| link.why.as_deref()) {
            return Some(unreachable_error(&self.domain, why));
        }
        details.is_connecting().then(|| unreachable_error(&self.domain, "it has not responded yet"))
    }
}

/// Close the connections with another domain. If messages are queued, a new connection is opened
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseRemoteDomain {
    /// The domain
    pub domain: DomainInput,
}

impl Operation for CloseRemoteDomain {
    const METADATA: OperationMetadata =
        OperationMetadata::new("s2s.close", AdminRole::Moderate, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = PeerDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<PeerDetails> {
        federation_for(context, &self.domain)?.close(&self.domain);
        request_peer_details(context, &self.domain, remote::CloseRemoteLinks {}).await
    }

    fn format_output(&self, details: &PeerDetails) -> Vec<String> {
        details.format_output(&self.domain)
    }
}

/// The state of another domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerDetails {
    /// The links, one for each local domain that sends to the remote domain.
    pub links: Vec<PeerLinkEntry>,
    /// This cluster member's connections with it.
    pub connections: Vec<PeerEntry>,
}

/// The link from a served domain to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerLinkEntry {
    /// The served domain.
    pub from: String,
    /// `idle`, `connecting`, `open` or `away`.
    pub state: String,
    /// Stanzas that are queued, or that the remote server has not acknowledged.
    pub waiting: u64,
    /// Seconds until the next attempt, if the state is `away`.
    pub retry_seconds: Option<u64>,
    /// The reason, if the state is `away`.
    pub why: Option<String>,
}

impl PeerDetails {
    fn is_connecting(&self) -> bool {
        self.links.iter().any(|link| link.state == "connecting")
    }

    fn format_output(&self, domain: &str) -> Vec<String> {
        let mut lines: Vec<_> = self.links.iter().map(|link| link_line(link, domain)).collect();
        if lines.is_empty() {
            lines.push(format!("nothing is queued for {domain}"));
        }
        if !self.connections.is_empty() {
            lines.extend(connections_table(&self.connections));
        }
        lines
    }
}

fn link_line(link: &PeerLinkEntry, domain: &str) -> String {
    let PeerLinkEntry { from, state, waiting, retry_seconds, why } = link;
    let state = match &**state {
        "open" => "connected",
        "connecting" => "connecting",
        "away" => "not reached",
        _ => "not connected",
    };
    let why = why.as_ref().map(|why| format!(": {}.", without_final_period(why))).unwrap_or_default();
    let retry = retry_seconds.map(|seconds| format!(" The next attempt is in {}.", duration(seconds)));
    let retry = retry.unwrap_or_default();
    format!("{from} to {domain}: {state}, {waiting} waiting{why}{retry}")
}

/// Returns the federation manager. Fails for a domain that this server itself serves, but accepts components,
/// because they have connections.
pub(super) fn federation_for<'a>(
    context: &'a AdminContext,
    domain: &str,
) -> OperationResult<&'a FederationManager> {
    if context.hosts().serves(domain) {
        return Err(ControlError::bad_request(format!(
            "{domain} is served here, so there is no connection to it; specify a remote domain"
        )));
    }
    context.federation()
}

/// Sends a request to the domain's entity, on whichever member it is.
async fn request_peer_details(
    context: &AdminContext,
    domain: &DomainInput,
    request: impl InternalRequest<Response = RemoteLinkList>,
) -> OperationResult<PeerDetails> {
    let federation = federation_for(context, domain)?;
    let list = links(context, domain, request).await?;
    let mut connections = list_connections(federation);
    connections.retain(|connection| connection.domains.contains(domain));
    Ok(PeerDetails { links: list, connections })
}

/// Sends a request to the entity of a remote server or a component, and returns its links.
pub(crate) async fn links(
    context: &AdminContext,
    domain: &str,
    request: impl InternalRequest<Response = RemoteLinkList>,
) -> OperationResult<Vec<PeerLinkEntry>> {
    let address = BareJid::parse(domain).map_err(ControlError::bad_request)?;
    let mut request = request.to_command(&address);
    request.set_id(Some("operator"));
    let reply =
        context.administration.request(EntityKey::Domain(address), EntityCommand::Request(request)).await;
    let Some(CommandReply::Response(response)) = reply else {
        let message = "the cluster member that is connected to this domain did not respond; try again";
        return Err(ControlError::unavailable(message));
    };
    Ok(RemoteLinkList::from_stanza(&response).into_iter().flat_map(|list| list.all).map(link).collect())
}

fn link(RemoteLinkInfo { from, state, waiting, seconds, why }: RemoteLinkInfo) -> PeerLinkEntry {
    PeerLinkEntry {
        from,
        state,
        waiting,
        retry_seconds: seconds,
        why: Some(why).filter(|why| !why.is_empty()),
    }
}

#[cfg(test)]
mod tests {
    use super::unreachable_error;

    #[test]
    fn reason_is_followed_by_one_period() {
        for reason in ["it is blocked", "it is blocked."] {
            let message = unreachable_error("example.net", reason).message;
            assert!(message.contains(": it is blocked. See "), "{message}");
        }
    }
}
