//! Passes the configuration for other servers to the parts that need it.

use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_entity_core::HostRules;

use rustls::RootCertStore;
use stentor_auth::DialbackSecret;
use stentor_config::{Config, DomainProofPolicy, FederationConfig};
use stentor_http::{Metric, MetricKind};
use stentor_net::federation::{
    FederationDialer, FederationManager, FederationSettings, S2sTarget, S2sTlsConfig,
};
use stentor_net::{AddressLimiter, AddressLimits, TlsCertificates};
use stentor_runtime::Runtime;
use stentor_stream::server::{LocalDomains, PeerRule, PeerRules, ReceivingStreamSettings};
use stentor_xml::XmlLimits;

use super::error::{ServeError, UnusableFileError, unusable_file};
use super::served::LiveDomainTable;
use super::settings::{chain, oldest_tls};

/// The port of other servers, unless another is configured.
const PORT: u16 = 5269;

/// Lets the remote domains of the runtime connect to other servers. `None` if this server does not communicate with
/// others.
pub(crate) fn start_federation(
    config: &Config,
    runtime: &Runtime,
    certificates: &TlsCertificates,
    secret: DialbackSecret,
) -> Result<Option<Arc<FederationManager>>, ServeError> {
    if !config.federation.enabled {
        return Ok(None);
    }
    let limiter = AddressLimiter::new(AddressLimits::default());
    let federation = FederationManager::new(
        federation_settings(
            config,
            Arc::new(LiveDomainTable(runtime.handle())),
            runtime.handle().hosts().domains.rules(HostRules::ALL),
            secret,
        ),
        peer_tls(config, certificates)?,
        limiter,
        runtime.handle(),
    );
    let federation = Arc::new(federation);
    runtime.shared().set_dialer(Arc::new(FederationDialer(Arc::clone(&federation))));
    Ok(Some(federation))
}

/// The settings that can change at a reload.
pub(crate) fn federation_settings(
    config: &Config,
    hosts: Arc<dyn LocalDomains>,
    stored: Option<&HostRules>,
    secret: DialbackSecret,
) -> FederationSettings {
    let federation = &config.federation;
    let streams = ReceivingStreamSettings {
        hosts,
        rules: rules(federation, stored),
        secret,
        authenticated_limits: XmlLimits::SERVER,
        block_list_sources: config.block_lists.iter().map(|list| list.service.as_str().into()).collect(),
        unauthenticated_limits: XmlLimits::BEFORE_AUTHENTICATION,
        is_bidirectional: federation.bidirectional,
    };
    let targets =
        federation.servers.iter().map(|(domain, server)| (domain.as_str().into(), vec![target(server)]));
    FederationSettings {
        streams: Arc::new(streams),
        targets: targets.collect(),
        private_addresses: federation.private_addresses,
        bytes_per_second_max: federation.bytes_per_second_max.try_into().unwrap_or(u32::MAX),
    }
}

fn rules(federation: &FederationConfig, stored: Option<&HostRules>) -> PeerRules {
    let others = match federation.proof {
        DomainProofPolicy::Certificate => PeerRule::Certificate,
        DomainProofPolicy::Either => PeerRule::Either,
    };
    let lists = [
        (&federation.either, PeerRule::Either),
        (&federation.certificate, PeerRule::Certificate),
        // This comes last, so that it wins if a domain is in two lists.
        (&federation.blocked, PeerRule::Blocked),
    ];
    let named =
        lists.into_iter().flat_map(|(domains, rule)| domains.iter().map(move |domain| (domain, rule)));
    let named = named
        .chain(stored.into_iter().flat_map(|rules| &rules.blocked).map(|domain| (domain, PeerRule::Blocked)));
    let domains: BTreeMap<_, _> = named.map(|(domain, rule)| (domain.as_str().into(), rule)).collect();
    PeerRules { others, domains }
}

/// Reads `host` or `host:port`. The configuration has checked the text.
fn target(server: &str) -> S2sTarget {
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().unwrap_or(PORT)),
        _ => (server, PORT),
    };
    S2sTarget { host: host.trim_matches(['[', ']']).into(), port, is_direct: false }
}

/// Builds the TLS configuration for federation: this server's certificates, and the CAs trusted for other servers.
pub(crate) fn peer_tls(config: &Config, certificates: &TlsCertificates) -> Result<S2sTlsConfig, ServeError> {
    Ok(S2sTlsConfig::new(certificates, root_certificates(&config.federation)?, oldest_tls(config))?)
}

fn root_certificates(federation: &FederationConfig) -> Result<RootCertStore, UnusableFileError> {
    let mut root_certificates = RootCertStore::empty();
    for path in &federation.authorities {
        for authority in chain(path)? {
            root_certificates.add(authority).map_err(|error| unusable_file(path, error))?;
        }
    }
    if federation.authorities.is_empty() {
        root_certificates.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    }
    Ok(root_certificates)
}

/// The number of connections with other servers, by state.
pub(crate) fn metric(federation: Option<&FederationManager>) -> Metric {
    let mut counts =
        BTreeMap::from(["connecting", "sending", "receiving", "unproved"].map(|state| (state, 0_u32)));
    for connection in federation.into_iter().flat_map(FederationManager::connections) {
        let state = match (connection.is_outgoing, connection.by_certificate) {
            (true, None) => "connecting",
            (true, Some(_)) => "sending",
            (false, None) => "unproved",
            (false, Some(_)) => "receiving",
        };
        *counts.entry(state).or_default() += 1;
    }
    let sample = |(state, count): (&str, u32)| (vec![("state", state.to_owned())], count.into());
    Metric {
        name: "stentor_server_connections",
        help: "Connections with other servers",
        kind: MetricKind::Gauge,
        samples: counts.into_iter().map(sample).collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn private_addresses_are_allowed_by_their_setting() {
        for is_allowed in [false, true] {
            let text =
                format!("[federation]\nprivate_addresses = {is_allowed}\n[[host]]\ndomain = 'example.org'\n");
            let config = Config::parse(Path::new("s.toml"), &text, &[]).expect("no mistakes").config;
            let settings = federation_settings(
                &config,
                Arc::new(std::collections::BTreeSet::new()),
                None,
                DialbackSecret::new(&[0; 32]),
            );
            assert_eq!(settings.private_addresses, is_allowed);
        }
    }
}
