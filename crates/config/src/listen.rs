//! `[listen]`: where clients connect, and the load balancers in front of all public ports.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use stentor_net::TrustedProxy;

use super::Config;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity};
use super::rule::{ChoiceRule, ListSettingRule, ListenAddressRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, restart};
use super::tree::ConfigTable;
use super::web::PROXIES;

/// The addresses to listen on. IPv6 sockets accept no IPv4 connections here, so both families are listed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListenConfig {
    /// The addresses for client connections with mandatory STARTTLS (RFC 6120 5).
    pub c2s: Vec<SocketAddr>,
    /// The addresses for client connections with direct TLS (XEP-0368).
    pub c2s_tls: Vec<SocketAddr>,
    /// The addresses for client connections through a load balancer that terminates TLS. These ports are unencrypted,
    /// so only `load_balancers` can connect.
    pub c2s_proxied: Vec<SocketAddr>,
    /// The addresses or networks of the load balancers. Every connection from a load balancer must begin with a PROXY
    /// protocol header, which carries the client's real address.
    pub load_balancers: Vec<TrustedProxy>,
    /// The kinds of ports on which the server expects a PROXY header from the load balancers.
    pub load_balanced: Vec<PublicPort>,
    /// The settings of other sections whose default is on loopback, because clients can connect only there.
    pub loopback_only: Vec<&'static str>,
}

/// A kind of port that a load balancer can be in front of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PublicPort {
    /// Those of `[listen]`.
    Clients,
    /// Those of `[federation]`.
    Servers,
    /// Those of `[components]`.
    Components,
    /// Those of `[web]`.
    Web,
}

const PUBLIC_PORTS: &[(&str, PublicPort)] = &[
    ("clients", PublicPort::Clients),
    ("servers", PublicPort::Servers),
    ("components", PublicPort::Components),
    ("web", PublicPort::Web),
];

impl ListenConfig {
    /// The load balancers in front of this kind of port.
    pub fn load_balancers_for(&self, port: PublicPort) -> &[TrustedProxy] {
        if self.load_balanced.contains(&port) { &self.load_balancers } else { &[] }
    }
}

impl Default for ListenConfig {
    fn default() -> Self {
        Self {
            c2s: any_address(5222),
            c2s_tls: any_address(5223),
            c2s_proxied: Vec::new(),
            load_balancers: Vec::new(),
            load_balanced: PUBLIC_PORTS.iter().map(|(_, port)| *port).collect(),
            loopback_only: Vec::new(),
        }
    }
}

pub(super) fn any_address(port: u16) -> Vec<SocketAddr> {
    let any = [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];
    any.map(|ip| SocketAddr::new(ip, port)).to_vec()
}

pub(super) const ADDRESSES: ListSettingRule<ListenAddressRule> =
    ListSettingRule { item: ListenAddressRule, min: 0, max: 16 };

impl ConfigSection for ListenConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("c2s", &FieldBinding(|config: &mut Self| &mut config.c2s, ADDRESSES)),
        restart("c2s_tls", &FieldBinding(|config: &mut Self| &mut config.c2s_tls, ADDRESSES)),
        restart("c2s_proxied", &FieldBinding(|config: &mut Self| &mut config.c2s_proxied, ADDRESSES)),
        restart("load_balancers", &FieldBinding(|config: &mut Self| &mut config.load_balancers, PROXIES)),
        restart(
            "load_balanced",
            &FieldBinding(
                |config: &mut Self| &mut config.load_balanced,
                ListSettingRule { item: ChoiceRule(PUBLIC_PORTS), min: 1, max: PUBLIC_PORTS.len() },
            ),
        ),
    ];
}

/// Refuses a port without TLS that nobody could use. Warns if there is no address for clients. A server without one
/// runs, but that is hardly intended.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    if !config.listen.c2s_proxied.is_empty()
        && let Some(proxied) = root.node(&["listen", "c2s_proxied"])
    {
        if config.listen.load_balancers_for(PublicPort::Clients).is_empty() {
            reader.diagnostics.push(ConfigDiagnostic {
                severity: DiagnosticSeverity::Error,
                location: proxied.location.clone(),
                setting: "listen.c2s_proxied".to_owned(),
                message: "accepts only load balancers, but none is configured for clients".to_owned(),
                allowed: "addresses in load_balancers, with \"clients\" in load_balanced".to_owned(),
            });
        }
        return;
    }
    let Some(last) = root.node(&["listen", "c2s_tls"]) else { return };
    if config.listen.c2s.is_empty() && config.listen.c2s_tls.is_empty() && config.web.listen.is_empty() {
        reader.diagnostics.push(ConfigDiagnostic {
            severity: DiagnosticSeverity::Warning,
            location: last.location.clone(),
            setting: "listen".to_owned(),
            message: "has no address: no client can connect".to_owned(),
            allowed: "an address in c2s or c2s_tls".to_owned(),
        });
    }
}
