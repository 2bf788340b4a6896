//! `stentor s2s`: the connections with other servers.

use std::net::IpAddr;
use std::time::Duration;
use stentor_entities::protocol::remote::{self, Link, Links};
use stentor_entities::protocol::{Internal, Request};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Key, Reply};
use stentor_net::federation::{Attempt, Federation, PeerConnection};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use crate::cli::{Failure, Terminal, duration, table};
use crate::inputs::Domain;
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, PEER_CONNECT_CHECK, PEER_CONNECT_TIME};
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Operation, Role, Target,
};

/// List the connections with other servers (in a cluster, those of this member)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {}

/// A connection with another server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerEntry {
    /// The other server's domains: those that it has proved, or the one that this server wants to reach.
    pub domains: Vec<String>,
    /// True if this server made the connection, and sends by it. The other server sends by the connections that it
    /// made itself.
    pub is_outgoing: bool,
    /// The address of the other server, once it is reached.
    pub address: Option<IpAddr>,
    /// True if a certificate proved the domain, and false if DNS did. `None` until the domain is proved.
    pub by_certificate: Option<bool>,
    /// The number of stanzas that it has carried.
    pub stanzas: u64,
    /// Seconds since it began.
    pub age_seconds: u64,
}

impl Operation for List {
    const ABOUT: About = About::new("s2s.list", Role::Read, Effect::Reads).level(1);
    type Output = Vec<PeerEntry>;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        Ok(peer_connections(context.federation()?))
    }

    fn lines(&self, connections: &Self::Output) -> Vec<String> {
        connections_table(connections)
    }
}

fn peer_connections(federation: &Federation) -> Vec<PeerEntry> {
    // As many as fit into a reply.
    let connections = federation.connections().into_iter().take(CONTROL_PAGE_ENTRIES_MAX);
    let entry = |connection: PeerConnection| PeerEntry {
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
pub struct Check {
    /// The server's domain, such as example.org
    pub domain: Domain,
}

/// The result of an attempt to reach a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReachReport {
    /// The servers that were tried, up to the first that was reached.
    pub tried: Vec<TriedEntry>,
    /// True if a certificate proved the domain, and false if DNS did. `None` if the domain was not reached.
    pub by_certificate: Option<bool>,
    /// Why it was not reached.
    pub failure: Option<String>,
}

/// One server of a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TriedEntry {
    /// Its name.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// True if TLS begins with the first byte.
    pub is_direct_tls: bool,
    /// Why it was not reached, if it was not.
    pub failure: Option<String>,
}

impl Operation for Check {
    const ABOUT: About = About::new("s2s.check", Role::Moderate, Effect::Reads).level(1).long();
    type Output = ReachReport;

    fn target(&self) -> Target {
        Target::server()
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<ReachReport> {
        Ok(reach_report(context.federation()?.attempt(&context.first_host(), &self.domain).await))
    }

    fn lines(&self, report: &ReachReport) -> Vec<String> {
        let proof =
            report.by_certificate.map(|proof| format!("{} is proved by {}", self.domain, proved_by(proof)));
        report.tried.iter().map(tried).chain(proof).collect()
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        expect_reached(&self.domain, terminal.show(&self)?.failure)
    }
}

/// The result of an attempt, for the operator.
pub(super) fn reach_report(attempt: Attempt) -> ReachReport {
    let tried = attempt.tried.into_iter().map(|tried| TriedEntry {
        host: tried.target.host.into(),
        port: tried.target.port,
        is_direct_tls: tried.target.is_direct,
        failure: tried.failure,
    });
    let tried = tried.collect();
    match attempt.outcome {
        Ok(by_certificate) => ReachReport { tried, by_certificate: Some(by_certificate), failure: None },
        Err(why) => ReachReport { tried, by_certificate: None, failure: Some(why) },
    }
}

fn tried(server: &TriedEntry) -> String {
    let TriedEntry { host, port, is_direct_tls, failure } = server;
    let tls = if *is_direct_tls { "direct TLS" } else { "STARTTLS" };
    format!("{host}:{port}, {tls}: {}", failure.as_deref().unwrap_or("reached"))
}

fn expect_reached(domain: &str, failure: Option<String>) -> Result<(), Failure> {
    let refused = |why| Failure::new(ControlErrorKind::Refused, format!("{domain} cannot be reached: {why}"));
    failure.map(refused).map_or(Ok(()), Err)
}

/// Show what waits for another domain, and why
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Show {
    /// The domain
    pub domain: Domain,
}

impl Operation for Show {
    const ABOUT: About = About::new("s2s.show", Role::Read, Effect::Reads).level(1).long();
    type Output = PeerDetails;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<PeerDetails> {
        ask(context, &self.domain, remote::Show {}).await
    }

    fn lines(&self, details: &PeerDetails) -> Vec<String> {
        details.lines(&self.domain)
    }
}

/// Connect to another domain now, without waiting for the next attempt
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Connect {
    /// The domain
    pub domain: Domain,
}

impl Operation for Connect {
    const ABOUT: About = About::new("s2s.connect", Role::Moderate, Effect::Changes).level(1).long();
    type Output = PeerDetails;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<PeerDetails> {
        let connect = remote::Connect { from: context.first_host().to_string() };
        let (mut details, mut waited) = (ask(context, &self.domain, connect).await?, Duration::ZERO);
        while waited < PEER_CONNECT_TIME && details.links.iter().any(|link| link.state == "connecting") {
            sleep(PEER_CONNECT_CHECK).await;
            waited += PEER_CONNECT_CHECK;
            details = ask(context, &self.domain, remote::Show {}).await?;
        }
        Ok(details)
    }

    fn lines(&self, details: &PeerDetails) -> Vec<String> {
        details.lines(&self.domain)
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        expect_reached(&self.domain, terminal.show(&self)?.links.into_iter().find_map(|link| link.why))
    }
}

/// Close the connections with another domain. Waiting messages open a new one
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Close {
    /// The domain
    pub domain: Domain,
}

impl Operation for Close {
    const ABOUT: About = About::new("s2s.close", Role::Moderate, Effect::Changes).level(1).long();
    type Output = PeerDetails;

    fn target(&self) -> Target {
        Target::server().detail(self.domain.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<PeerDetails> {
        federation_for(context, &self.domain)?.close(&self.domain);
        ask(context, &self.domain, remote::Close {}).await
    }

    fn lines(&self, details: &PeerDetails) -> Vec<String> {
        details.lines(&self.domain)
    }
}

/// The state of another domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerDetails {
    /// The links, by the domain of this cluster that sends.
    pub links: Vec<PeerLinkEntry>,
    /// This member's connections with it.
    pub connections: Vec<PeerEntry>,
}

/// The link from a served domain to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerLinkEntry {
    /// The served domain.
    pub from: String,
    /// `idle`, `connecting`, `open` or `away`.
    pub state: String,
    /// Stanzas that wait, or that the other server has not acknowledged.
    pub waiting: u64,
    /// Seconds until the next attempt, if it is away.
    pub retry_seconds: Option<u64>,
    /// The reason, if it is away.
    pub why: Option<String>,
}

impl PeerDetails {
    fn lines(&self, domain: &str) -> Vec<String> {
        let mut lines: Vec<_> = self.links.iter().map(|it| link_line(it, domain)).collect();
        if lines.is_empty() {
            lines.push(format!("nothing waits for {domain}"));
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
    let why = why.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
    let retry = retry_seconds.map(|seconds| format!(" The next attempt is in {}.", duration(seconds)));
    let retry = retry.unwrap_or_default();
    format!("{from} to {domain}: {state}, {waiting} waiting{why}{retry}")
}

/// Refuses a domain that this server itself serves. Components have connections.
pub(super) fn federation_for<'a>(context: &'a Context, domain: &str) -> Answer<&'a Federation> {
    if context.hosts().serves(domain) {
        return Err(ControlError::bad_request(format!(
            "{domain} is served here, so there is no connection to it"
        )));
    }
    context.federation()
}

/// Sends a request to the domain's entity, on whichever member it is.
async fn ask(
    context: &Context,
    domain: &Domain,
    request: impl Request<Answer = Links>,
) -> Answer<PeerDetails> {
    let federation = federation_for(context, domain)?;
    let links = links(context, domain, request).await?;
    let mut connections = peer_connections(federation);
    connections.retain(|connection| connection.domains.contains(domain));
    Ok(PeerDetails { links, connections })
}

/// Asks the entity of another server or of a component.
pub(super) async fn links(
    context: &Context,
    domain: &str,
    request: impl Request<Answer = Links>,
) -> Answer<Vec<PeerLinkEntry>> {
    let address = BareJid::parse(domain).map_err(ControlError::bad_request)?;
    let mut request = request.to_order(&address);
    request.set_id(Some("operator"));
    let reply = context.administration.ask(Key::Domain(address), Command::Request(request)).await;
    let Some(Reply::Answer(answer)) = reply else {
        let message = "the member that is connected to this domain does not answer; try again";
        return Err(ControlError::unavailable(message));
    };
    Ok(Links::within(&answer).into_iter().flat_map(|links| links.all).map(link).collect())
}

fn link(Link { from, state, waiting, seconds, why }: Link) -> PeerLinkEntry {
    PeerLinkEntry {
        from,
        state,
        waiting,
        retry_seconds: seconds,
        why: Some(why).filter(|why| !why.is_empty()),
    }
}
