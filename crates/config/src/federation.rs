//! `[federation]`: communication with other servers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use super::by_domain::DomainMapRule;
use super::listen::{ADDRESSES, any_address};
use super::rule::{BoolRule, ChoiceRule, DomainRule, HostPortRule, IntegerRule, ListSettingRule, PathRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live, restart};
use crate::limits::DOMAIN_RULES_MAX;

/// How other domains prove who they are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DomainProofPolicy {
    /// By a valid certificate.
    #[default]
    Certificate,
    /// By a valid certificate, or by dialback (XEP-0220).
    Either,
}

/// Settings for communication with other servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FederationConfig {
    /// True if this server federates with other servers.
    pub enabled: bool,
    /// The addresses where other servers connect with mandatory STARTTLS.
    pub listen: Vec<SocketAddr>,
    /// The addresses where other servers connect with direct TLS (XEP-0368).
    pub listen_tls: Vec<SocketAddr>,
    /// How a remote domain must authenticate, unless the domain is listed in `certificate` or `either`.
    pub proof: DomainProofPolicy,
    /// The remote domains that must authenticate with a valid certificate.
    pub certificate: Vec<String>,
    /// The remote domains that may authenticate with either a valid certificate or dialback.
    pub either: Vec<String>,
    /// The remote domains that this server does not federate with. Their subdomains are blocked too.
    pub blocked: Vec<String>,
    /// The PEM files with the CAs to trust for other servers' certificates. An empty list means the system's CAs.
    pub authorities: Vec<PathBuf>,
    /// How long a message is queued for a server that cannot be reached.
    pub wait_seconds_max: u64,
    /// True if the server also connects to domains that resolve to loopback or private addresses.
    pub private_addresses: bool,
    /// True if users get messages from people on other servers who are not on their rosters.
    pub strangers: bool,
    /// The rate limit for incoming data per remote domain.
    pub bytes_per_second_max: u64,
    /// True if one connection is used for both directions when the other server supports it (XEP-0288).
    pub bidirectional: bool,
    /// Fixed server addresses for some domains, as `host` or `host:port`. A fixed address overrides DNS.
    pub servers: BTreeMap<String, String>,
}

impl Default for FederationConfig {
    fn default() -> Self {
        Self {
            enabled: true,
            listen: any_address(5269),
            listen_tls: any_address(5270),
            proof: DomainProofPolicy::Certificate,
            certificate: Vec::new(),
            either: Vec::new(),
            blocked: Vec::new(),
            authorities: Vec::new(),
            wait_seconds_max: 86_400,
            private_addresses: false,
            strangers: true,
            bytes_per_second_max: 1_000_000,
            bidirectional: true,
            servers: BTreeMap::new(),
        }
    }
}

const DOMAINS: ListSettingRule<DomainRule> =
    ListSettingRule { item: DomainRule, min: 0, max: DOMAIN_RULES_MAX };

const SERVERS: DomainMapRule<HostPortRule> = DomainMapRule {
    item: HostPortRule,
    allowed: "a table of domains and their servers, such as \"example.org\" = \"xmpp.example.org:5269\"",
};

impl ConfigSection for FederationConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("enabled", &FieldBinding(|config: &mut Self| &mut config.enabled, BoolRule)),
        restart("listen", &FieldBinding(|config: &mut Self| &mut config.listen, ADDRESSES)),
        restart("listen_tls", &FieldBinding(|config: &mut Self| &mut config.listen_tls, ADDRESSES)),
        live(
            "proof",
            &FieldBinding(
                |config: &mut Self| &mut config.proof,
                ChoiceRule(&[
                    ("certificate", DomainProofPolicy::Certificate),
                    ("either", DomainProofPolicy::Either),
                ]),
            ),
        ),
        live("certificate", &FieldBinding(|config: &mut Self| &mut config.certificate, DOMAINS)),
        live("either", &FieldBinding(|config: &mut Self| &mut config.either, DOMAINS)),
        live("blocked", &FieldBinding(|config: &mut Self| &mut config.blocked, DOMAINS)),
        live(
            "authorities",
            &FieldBinding(
                |config: &mut Self| &mut config.authorities,
                ListSettingRule { item: PathRule, min: 0, max: 16 },
            ),
        ),
        live(
            "wait_seconds_max",
            &FieldBinding(
                |config: &mut Self| &mut config.wait_seconds_max,
                IntegerRule { min: 10, max: 30 * 86_400, unit: "seconds" },
            ),
        ),
        live("strangers", &FieldBinding(|config: &mut Self| &mut config.strangers, BoolRule)),
        live(
            "bytes_per_second_max",
            &FieldBinding(
                |config: &mut Self| &mut config.bytes_per_second_max,
                IntegerRule { min: 1_000, max: 1_000_000_000, unit: "bytes per second" },
            ),
        ),
        live("private_addresses", &FieldBinding(|config: &mut Self| &mut config.private_addresses, BoolRule)),
        live("bidirectional", &FieldBinding(|config: &mut Self| &mut config.bidirectional, BoolRule)),
        live("servers", &FieldBinding(|config: &mut Self| &mut config.servers, SERVERS)),
    ];
}
