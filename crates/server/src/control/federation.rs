//! Reports about other servers.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

/// A connection with another server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

/// The result of an attempt to reach a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachReport {
    /// The servers that were tried, up to the first that was reached.
    pub tried: Vec<TriedEntry>,
    /// True if a certificate proved the domain, and false if DNS did. `None` if the domain was not reached.
    pub by_certificate: Option<bool>,
    /// Why it was not reached.
    pub failure: Option<String>,
}

/// One server of a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

/// A request about the connections with another domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PeerAction {
    /// Only show them.
    Show,
    /// Connect at once, even during a pause.
    Connect,
    /// Close them.
    Close,
}

/// The state of another domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerDetails {
    /// The links, by the domain of this cluster that sends.
    pub links: Vec<PeerLinkEntry>,
    /// This member's connections with it.
    pub connections: Vec<PeerEntry>,
}

/// The link from a served domain to another one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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

/// How other servers find one name of this server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NameReport {
    /// The name.
    pub name: String,
    /// The SRV records of the name, and the servers that each lists. `None` if DNS did not answer.
    pub records: Vec<(String, Option<Vec<String>>)>,
    /// The same for the records that clients ask for. Empty for a name without accounts.
    #[serde(default)]
    pub client_records: Vec<(String, Option<Vec<String>>)>,
    /// True for rooms and nodes. The server's own users reach them without DNS.
    #[serde(default)]
    pub is_optional: bool,
    /// Why the certificate does not prove the name. `None` if it does.
    pub certificate: Option<String>,
    /// The result of connecting as another server would.
    pub seen: ReachReport,
}
