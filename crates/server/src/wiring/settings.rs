//! Passes the configuration to the parts of the server.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use stentor_entities::KINDS;
use stentor_entity_core::{
    ArchiveRetention, HostProfile, Hosts, IceServer, IceServers, NodeLimits, PublicHttpConfig, UploadLimits,
    UserLimits, VirtualHost,
};

use bytes::Bytes;
use rustls::RootCertStore;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use stentor_auth::{Credential, HashAlgorithm, Iterations, MechanismFamily, Salts, ServerSecret};
use stentor_config::limits::PEM_BYTES_MAX;
use stentor_config::{
    CallServerConfig, Config, ContactConfig, HostConfig, LimitsConfig, LoginProviderKind, MechanismSetting,
    RegistrationPolicy, TlsVersion, UploadConfig, sort_chain,
};
use stentor_entity_core::protocol::push::PushApp;
use stentor_net::{AddressLimits, HostCertificate, MinTlsVersion, SessionLimits};
use stentor_runtime::KeyDeriver;
use stentor_upload::UploadSigningKey;
use stentor_xml::{ElementBuilder, XmlLimits};
use stentor_xmpp::ns;
use zeroize::Zeroizing;

use super::error::{UnusableFileError, unusable_file};
use super::secret::random_secret;
use super::served::{LiveDomainTable, StreamHosts};
use crate::process;

/// The settings of the entities.
///
/// # Errors
/// The system gives no random bytes.
pub(crate) fn hosts(config: &Config, slots: &UploadSigningKey) -> Result<Hosts, UnusableFileError> {
    let limits = UserLimits {
        resources_max: count(config.limits.resources_max),
        roster_items_max: count(config.limits.roster_contacts_max),
        offline_messages_max: count(config.limits.offline_messages_max),
        offline_bytes_max: count(config.limits.offline_bytes_max),
        resume_seconds: config.stream_management.resume_seconds_max.try_into().unwrap_or(u32::MAX),
        push_resume_seconds: config.stream_management.push_resume_seconds_max.try_into().unwrap_or(u32::MAX),
        unacknowledged_stanzas_max: count(config.stream_management.unacknowledged_max),
        unacknowledged_bytes_max: count(config.stream_management.unacknowledged_bytes_max),
        ..UserLimits::default()
    };
    let entity_hosts = config.hosts.iter().map(entity_host);
    let started = stentor_files::unix_time().as_millis() as u64;
    let mut hosts = Hosts::new(&KINDS, entity_hosts.collect(), limits, env!("CARGO_PKG_VERSION"), started);
    hosts.domains.set_profiles(
        config.profiles.iter().map(|entry| (entry.name.as_str().into(), profile(&entry.settings))),
    );
    // Nothing expires until the stored time for expiry has been read.
    hosts.limit_expiry_time(0);
    hosts.is_clustered = config.cluster.is_some();
    hosts.can_undo_deletion = config.admin.undo_delete_days > 0;
    hosts.injected_bugs = stentor_runtime::injected_bug();
    hosts.nodes = NodeLimits {
        nodes_per_account_max: config.limits.nodes_per_account_max.try_into().unwrap_or(u32::MAX),
        items_per_minute_max: config.limits.items_per_minute_max.try_into().unwrap_or(u32::MAX),
    };
    hosts.unlimited_publishers.clone_from(&config.limits.unlimited);
    hosts.seed = random_secret().map_err(|error| unusable_file(Path::new("random bytes"), error))?;
    let web =
        || PublicHttpConfig { url: config.web.url(PublicHttpConfig::DOMAIN).into(), key: slots.clone() };
    hosts.web = (!config.web.listen.is_empty()).then(web);
    hosts.federation = config.federation.enabled.then(|| stentor_entity_core::FederationConfig {
        wait_milliseconds_max: config.federation.wait_seconds_max.saturating_mul(1_000),
        accepts_non_contacts: config.federation.strangers,
    });
    hosts.blocked_servers = Arc::new(config.federation.blocked.iter().cloned().collect());
    hosts.accepts_other_tenants = config.federation.strangers;
    hosts.components = super::components::configured_components(config).into_iter().collect();
    hosts.delegations = super::components::delegations(config);
    hosts.webhooks = config
        .webhooks
        .iter()
        .map(super::webhooks::for_entities)
        .chain(super::scripts::queues(config))
        .collect();
    let scripts =
        config.scripts.iter().map(|script| script.compile().map_err(|why| unusable_file(&script.file, why)));
    hosts.scripts = scripts.collect::<Result<_, _>>()?;
    let app = |app: &stentor_config::PushAppConfig| PushApp {
        name: app.name.clone(),
        service: app.calls.service.name(),
        has_content: app.content,
        domains: app.domains.clone(),
    };
    hosts.push_apps = config.push_apps.iter().map(app).collect();
    let checks = config.push_apps.iter().map(|app| (app.name.clone(), app.calls.device_check()));
    hosts.push_device_checks = Arc::new(checks.collect());
    hosts.has_proxy = !config.bytestreams.listen.is_empty();
    hosts.calls = call_servers(config)?;
    Ok(hosts)
}

pub(crate) fn call_servers(config: &Config) -> Result<IceServers, UnusableFileError> {
    let server = |server: &CallServerConfig| IceServer {
        kind: server.kind.into(),
        host: server.host.as_str().into(),
        port: server.port,
        transport: server.transport.into(),
    };
    let secret = config.calls.secret_file.as_deref().map(secret_line).transpose()?;
    let secret = secret.map(|secret| secret.plain.as_bytes().into());
    Ok(IceServers { servers: config.calls.servers.iter().map(server).collect(), secret })
}

fn entity_host(settings: &HostConfig) -> VirtualHost {
    let mut host = VirtualHost::new(&settings.domain, profile(settings));
    host.rooms = settings.effective_rooms_domain().map_or(host.rooms, Into::into);
    host.nodes = settings.effective_pubsub_domains().into_iter().next().map_or(host.nodes, Into::into);
    host
}

fn profile(host: &HostConfig) -> HostProfile {
    let UploadConfig { file_bytes_max, account_bytes_max, keep_days, keep_after_deletion } = host.upload;
    HostProfile {
        keep: host.keep,
        archive: match host.archive_days {
            _ if !host.archive => ArchiveRetention::Off,
            0 => ArchiveRetention::Forever,
            days => ArchiveRetention::Days(days.try_into().unwrap_or(u32::MAX)),
        },
        contacts: contacts(&host.contact),
        registration: host.registration == RegistrationPolicy::Open,
        users_invite: host.users_invite && host.registration != RegistrationPolicy::Off,
        users_delete_account: host.users_delete_account,
        removed_name_days: host.removed_name_days,
        has_provider: host.login.has_provider(),
        is_sealed: host.sealed,
        has_direct_chats: host.direct_chats,
        has_guests: host.anonymous,
        has_rooms: host.rooms,
        room_creators: host.room_creators,
        locks_new_rooms: host.lock_new_rooms,
        replays_read: host.replay_read_messages,
        has_nodes: host.pubsub,
        node_creators: host.node_creators,
        device_offline_seconds: host.device_offline_seconds,
        further_node_domains: host.pubsub_domain.iter().skip(1).map(|name| name.as_str().into()).collect(),
        uploads: UploadLimits { file_bytes_max, account_bytes_max, keep_days, keep_after_deletion },
    }
}

fn contacts(contact: &ContactConfig) -> Vec<(String, Vec<String>)> {
    let named = [
        ("abuse-addresses", &contact.abuse),
        ("admin-addresses", &contact.admin),
        ("feedback-addresses", &contact.feedback),
        ("sales-addresses", &contact.sales),
        ("security-addresses", &contact.security),
        ("status-addresses", &contact.status),
        ("support-addresses", &contact.support),
    ];
    let given = named.into_iter().filter(|(_, addresses)| !addresses.is_empty());
    given.map(|(name, addresses)| (name.to_owned(), addresses.clone())).collect()
}

/// The settings of client streams.
pub(crate) fn stream_settings(
    config: &Config,
    table: &LiveDomainTable,
    secret: ServerSecret,
) -> stentor_stream::ClientStreamSettings {
    let hosts = Box::new(StreamHosts::new(table.clone(), config.clone()));
    let mut settings = stentor_stream::ClientStreamSettings::with_host_source(secret, hosts);
    let limits = &config.limits;
    settings.bound_limits = XmlLimits {
        stanza_bytes_max: limits.stanza_bytes_max.try_into().unwrap_or(u32::MAX),
        depth_max: limits.depth_max.try_into().unwrap_or(u16::MAX),
        attributes_max: limits.attributes_max.try_into().unwrap_or(u16::MAX),
        namespaces_max: limits.namespaces_max.try_into().unwrap_or(u16::MAX),
        ..settings.bound_limits
    };
    settings.unbound_limits = XmlLimits {
        stanza_bytes_max: limits.unauthenticated_bytes_max.try_into().unwrap_or(u32::MAX),
        elements_max: limits.unauthenticated_elements_max.try_into().unwrap_or(u32::MAX),
        ..settings.unbound_limits
    };
    settings.authentications_max = config.auth.attempts_max.try_into().unwrap_or(u8::MAX);
    let seconds = |setting: u64| Some(setting.try_into().unwrap_or(u32::MAX));
    settings.idle_seconds = seconds(limits.idle_seconds);
    settings.unbound_idle_seconds = seconds(limits.idle_seconds.min(limits.login_seconds_max));
    settings
}

/// The settings of one host for client streams. `keyless` names the mechanisms for which its imported accounts have no keys.
pub(super) fn stream_host(
    config: &Config,
    host: &HostConfig,
    keyless: &BTreeSet<String>,
) -> stentor_stream::VirtualHost {
    let mut stream = stentor_stream::VirtualHost::new(host.domain.as_str());
    stream.authentication = stentor_auth::SaslSettings {
        families: families(config, host, keyless),
        has_provider: host.login.has_provider(),
        openid_configuration: host.login.openid_configuration(&host.domain),
        iterations: iterations(config),
        ..stentor_auth::SaslSettings::default()
    };
    if host.anonymous {
        // This comes last, so that people who have an account use it.
        stream.authentication.families.push(MechanismFamily::Anonymous);
    }
    stream.sasl2 = true;
    stream.registration = host.registration == RegistrationPolicy::Open;
    stream.invitations = host.registration != RegistrationPolicy::Off;
    stream.refuse_lookalikes = host.refuse_lookalikes;
    stream.see_other_host.clone_from(&host.see_other_host);
    stream.features = vec![
        ElementBuilder::new("ver", ns::ROSTER_VERSIONING).build(),
        ElementBuilder::new("sub", ns::PRE_APPROVAL).build(),
        ElementBuilder::new("csi", ns::CLIENT_STATE).build(),
    ];
    // XEP-0115: a client that knows the hash does not ask for the features. Those of components can change.
    let has_delegated = |component: &String| config.host_of_component(component) == host.domain;
    if !config.components.delegated.keys().any(has_delegated) {
        stream.features.push(stentor_accounts::server_caps(&profile(host)));
    }
    stream
}

fn families(config: &Config, host: &HostConfig, keyless: &BTreeSet<String>) -> Vec<MechanismFamily> {
    let configured = host.effective_mechanisms(&config.auth, keyless).into_iter();
    let bearer = (host.login.provider == LoginProviderKind::Jwt).then_some(MechanismFamily::OAuthBearer);
    configured.filter_map(|mechanism| family(mechanism, host)).chain(bearer).collect()
}

fn family(mechanism: MechanismSetting, host: &HostConfig) -> Option<MechanismFamily> {
    Some(match mechanism {
        MechanismSetting::ScramSha512 => MechanismFamily::Scram(HashAlgorithm::Sha512),
        MechanismSetting::ScramSha256 => MechanismFamily::Scram(HashAlgorithm::Sha256),
        MechanismSetting::ScramSha1 => MechanismFamily::Scram(HashAlgorithm::Sha1),
        MechanismSetting::Plain => MechanismFamily::Plain,
        MechanismSetting::External => {
            return host.client_authorities.is_some().then_some(MechanismFamily::External);
        }
    })
}

fn iterations(config: &Config) -> Iterations {
    u32::try_from(config.auth.scram_iterations).ok().and_then(Iterations::new).unwrap_or_default()
}

/// Derives the keys of new passwords.
pub(crate) fn derive(config: &Config) -> KeyDeriver {
    let iterations = iterations(config);
    Arc::new(move |password| {
        let mut random = [[0; 16]; 3];
        for salt in &mut random {
            getrandom::fill(salt).ok()?;
        }
        let credential = Credential::derive(password, &Salts::from_random(random), iterations).ok()?;
        Some(Bytes::from(credential.to_json()))
    })
}

/// The certificates of all hosts, beginning with the first, and the CAs for their client certificates.
pub(crate) fn certificates(config: &Config) -> Result<Vec<HostCertificate>, UnusableFileError> {
    config.hosts.iter().map(|host| certificate(config, host)).collect()
}

fn certificate(config: &Config, host: &HostConfig) -> Result<HostCertificate, UnusableFileError> {
    let mut client_cas = RootCertStore::empty();
    if let Some(path) = &host.client_authorities {
        for authority in chain(path)? {
            client_cas.add(authority).map_err(|error| unusable_file(path, error))?;
        }
    }
    let mut client_crls = Vec::new();
    for path in &host.client_crls {
        let crls =
            stentor_files::revocation_lists(&text(path)?).map_err(|error| unusable_file(path, error))?;
        client_crls.extend(crls);
    }
    let (chain, key) = if config.tls.reads_files(host) {
        identity(&host.certificate, &host.key)?
    } else {
        self_signed(host)?
    };
    let domain = host.domain.clone();
    let client_common_names = host.client_common_names;
    Ok(HostCertificate { domain, chain, key, client_cas, client_crls, client_common_names })
}

/// Generates the self-signed certificate that a host without files presents until it has a stored one.
fn self_signed(
    host: &HostConfig,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), UnusableFileError> {
    let name = idna::domain_to_ascii(&host.domain).unwrap_or_default();
    let made = rcgen::generate_simple_self_signed([name])
        .map_err(|error| unusable_file(&host.certificate, error))?;
    Ok((vec![made.cert.der().clone()], PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into())))
}

/// The oldest version of TLS that is accepted.
pub(crate) fn oldest_tls(config: &Config) -> MinTlsVersion {
    match config.tls.version_min {
        TlsVersion::V1_2 => MinTlsVersion::V1_2,
        TlsVersion::V1_3 => MinTlsVersion::V1_3,
    }
}

/// The certificates in a PEM file.
pub(crate) fn chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, UnusableFileError> {
    stentor_files::certificates(&text(path)?).map_err(|error| unusable_file(path, error))
}

/// The chain in the PEM file `certificate`, in the order that others expect, and the private key in the PEM file
/// `key`.
pub(crate) fn identity(
    certificate: &Path,
    key: &Path,
) -> Result<(Vec<CertificateDer<'static>>, PrivateKeyDer<'static>), UnusableFileError> {
    let private = stentor_files::private_key(&text(key)?).map_err(|error| unusable_file(key, error))?;
    Ok((sort_chain(chain(certificate)?, &private), private))
}

/// The text of a file with certificates, keys or a password.
pub(crate) fn text(path: &Path) -> Result<Zeroizing<Vec<u8>>, UnusableFileError> {
    let text = stentor_files::read(path, PEM_BYTES_MAX).map_err(|error| unusable_file(path, error))?;
    Ok(text.bytes)
}

/// The password or secret in a file.
pub(crate) fn secret_line(path: &Path) -> Result<stentor_files::SecretLine, UnusableFileError> {
    stentor_files::parse_secret_line(&text(path)?).map_err(|why| unusable_file(path, why))
}

/// The limits of a connection.
pub(crate) fn session_limits(config: &Config) -> SessionLimits {
    let limit = |bytes: u64| u32::try_from(bytes).unwrap_or(u32::MAX);
    let LimitsConfig { bytes_per_second, burst_bytes, .. } = config.limits;
    SessionLimits {
        rate: (bytes_per_second > 0).then(|| (limit(bytes_per_second), limit(burst_bytes))),
        unlimited: config.limits.unlimited.clone(),
        handshake_timeout: Duration::from_secs(config.limits.handshake_seconds_max),
        login_timeout: Duration::from_secs(config.limits.login_seconds_max),
        idle_timeout: Duration::from_secs(config.limits.idle_seconds),
        response_timeout: Duration::from_secs(config.limits.answer_seconds_max),
    }
}

/// The limits of all connections from one address.
pub(crate) fn address_limits(config: &Config) -> AddressLimits {
    AddressLimits {
        unauthenticated_max: count(config.limits.unauthenticated_per_address_max),
        fruitless_per_minute_max: config.limits.fruitless_per_minute_max.try_into().unwrap_or(u32::MAX),
        streams_max: count(process::streams_allowed(config.limits.streams_max)),
        // All clients may reconnect at once.
        unauthenticated_total_max: usize::MAX,
        registrations_per_hour_max: config.limits.registrations_per_hour_max.try_into().unwrap_or(u32::MAX),
    }
}

/// A setting as a count.
pub(crate) fn count(setting: u64) -> usize {
    usize::try_from(setting).unwrap_or(usize::MAX)
}
