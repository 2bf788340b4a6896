//! The configuration: one TOML file, values from the environment that replace those of the file, and a struct for
//! each component.
//!
//! All errors are reported at once, with their locations and the allowed values. Invalid TOML gets only the parser's
//! first error. Each setting is one entry in its component's table (`SETTINGS`): key, rule, and whether a reload
//! applies it.

mod access_key;
mod acme;
mod admin;
mod auth;
mod backups;
mod block_list;
mod by_domain;
mod bytestreams;
mod calls;
mod certificate;
mod chain;
mod cluster;
mod components;
mod control;
mod data;
mod dates;
mod declared_release;
mod delegated;
mod diagnostic;
mod duplicates;
mod encoding;
mod federation;
pub mod fuzz;
mod host;
mod http;
mod ldap;
pub mod limits;
mod limits_section;
mod listen;
mod listeners;
mod load;
mod log;
mod login;
mod misnamed_variables;
mod named_sections;
mod profile;
mod pubsub_domains;
mod push_app;
mod rule;
mod runtime;
mod s3;
mod script;
mod secrets;
mod setting;
mod store;
mod stream_management;
mod suggest;
#[cfg(test)]
mod tests;
mod tls;
mod tree;
mod unknown_key;
mod upload;
mod urls;
mod web;
mod webhook;

use std::path::{Path, PathBuf};

pub use acme::AcmeConfig;
pub use admin::AdminConfig;
pub use auth::{AuthConfig, MechanismSetting};
pub use backups::BackupsConfig;
pub use block_list::BlockListConfig;
pub use bytestreams::BytestreamsConfig;
pub use calls::{CallServerConfig, CallsConfig};
pub use certificate::{certificate_names, certificate_problems, covers_domain};
pub use chain::sort_chain;
pub use cluster::{
    ClusterConfig, GossipKeyBytes, GossipKeysError, MEMBER_DOMAIN, SharedSettings, describe_difference,
    is_label, is_signed_by_ca, read_gossip_keys, settings_digest,
};
pub use components::ComponentsConfig;
pub use control::ControlConfig;
pub use dates::{expiry, is_expiring, is_self_signed};
pub use diagnostic::{ConfigDiagnostic, ConfigDiagnostics, DiagnosticSeverity, SourceLocation};
pub use federation::{DomainProofPolicy, FederationConfig};
pub use host::{ContactConfig, HostConfig, RegistrationPolicy};
pub use http::HttpConfig;
pub use limits_section::LimitsConfig;
pub use listen::{ListenConfig, PublicPort};
pub use listeners::ListenerInfo;
pub use load::{ConfigError, LoadedConfig};
pub use log::{LogConfig, LogFormat};
pub use misnamed_variables::MISNAMED_PREFIX;
pub use profile::{DEFAULT_PROFILE, ProfileConfig};
pub use push_app::PushAppConfig;
pub use runtime::RuntimeConfig;
pub use s3::S3Config;
pub use script::ScriptConfig;
pub use setting::{ConfigDiff, ReloadMode, SettingChange, SettingInfo, SettingValue};
pub use stentor_logins::{LoginProviderKind, LoginSettings};
pub use stentor_store::StorageEngine;
pub use store::{ENGINES, MONGODB_STANZA_BYTES_MAX, StoreConfig, StoreEngine, StoreTls};
pub use stream_management::StreamManagementConfig;
pub use tls::{TlsConfig, TlsVersion};
pub use tree::ENVIRONMENT_PREFIX;
pub use upload::UploadConfig;
pub use urls::parse_verbatim_url;
pub use web::WebConfig;
pub use webhook::{WebhookConfig, WebhookUrl, read_webhook_secrets};

use rule::PathRule;
use setting::{ConfigSection, FieldBinding, SectionRule, SettingSpec, ValueRule, live, restart};

/// The whole configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The data directory, which holds everything that the server writes. In the configuration file, the path is
    /// relative to that file's directory.
    pub data: PathBuf,
    /// The addresses where clients connect.
    pub listen: ListenConfig,
    /// The TLS settings that all hosts share.
    pub tls: TlsConfig,
    /// The CA that certificates are ordered from.
    pub acme: AcmeConfig,
    /// Authentication of clients.
    pub auth: AuthConfig,
    /// The store for accounts and messages.
    pub store: StoreConfig,
    /// The backups that the server makes by itself.
    pub backups: BackupsConfig,
    /// This server as a member of a cluster. `None` for a single server.
    pub cluster: Option<ClusterConfig>,
    /// The threads that serve clients.
    pub runtime: RuntimeConfig,
    /// The limits for one peer or account.
    pub limits: LimitsConfig,
    /// The settings of stream management (XEP-0198).
    pub stream_management: StreamManagementConfig,
    /// The settings of the log: its events and their format.
    pub log: LogConfig,
    /// The control socket.
    pub control: ControlConfig,
    /// The monitoring port, for health checks and metrics.
    pub http: HttpConfig,
    /// The HTTP API and the console.
    pub admin: AdminConfig,
    /// The public HTTP port.
    pub web: WebConfig,
    /// The bucket for uploaded files.
    pub s3: S3Config,
    /// The settings for server-to-server connections.
    pub federation: FederationConfig,
    /// The settings for external components (XEP-0114).
    pub components: ComponentsConfig,
    /// The HTTP endpoints that receive events.
    pub webhooks: Vec<WebhookConfig>,
    /// The operator's Luau scripts, in the order in which they run.
    pub scripts: Vec<ScriptConfig>,
    /// The spam block lists that the server subscribes to.
    pub block_lists: Vec<BlockListConfig>,
    /// The operator's own apps, for push notifications.
    pub push_apps: Vec<PushAppConfig>,
    /// The proxy for file transfers.
    pub bytestreams: BytestreamsConfig,
    /// The STUN and TURN servers for voice and video calls.
    pub calls: CallsConfig,
    /// The domains served, at least one.
    pub hosts: Vec<HostConfig>,
    /// The profiles, which hold the settings of stored domains. The list always includes [`DEFAULT_PROFILE`].
    pub profiles: Vec<ProfileConfig>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            data: PathBuf::from("data"),
            listen: ListenConfig::default(),
            tls: TlsConfig::default(),
            acme: AcmeConfig::default(),
            auth: AuthConfig::default(),
            store: StoreConfig::default(),
            backups: BackupsConfig::default(),
            cluster: None,
            runtime: RuntimeConfig::default(),
            limits: LimitsConfig::default(),
            stream_management: StreamManagementConfig::default(),
            log: LogConfig::default(),
            control: ControlConfig::default(),
            http: HttpConfig::default(),
            admin: AdminConfig::default(),
            web: WebConfig::default(),
            s3: S3Config::default(),
            federation: FederationConfig::default(),
            components: ComponentsConfig::default(),
            webhooks: Vec::new(),
            scripts: Vec::new(),
            block_lists: Vec::new(),
            push_apps: Vec::new(),
            bytestreams: BytestreamsConfig::default(),
            calls: CallsConfig::default(),
            hosts: Vec::new(),
            profiles: Vec::new(),
        }
    }
}

impl ConfigSection for Config {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("data", &FieldBinding(|config: &mut Self| &mut config.data, PathRule)),
        live("listen", &FieldBinding(|config: &mut Self| &mut config.listen, SectionRule)),
        live("tls", &FieldBinding(|config: &mut Self| &mut config.tls, SectionRule)),
        live("acme", &FieldBinding(|config: &mut Self| &mut config.acme, SectionRule)),
        live("auth", &FieldBinding(|config: &mut Self| &mut config.auth, SectionRule)),
        live("store", &FieldBinding(|config: &mut Self| &mut config.store, SectionRule)),
        live("backups", &FieldBinding(|config: &mut Self| &mut config.backups, SectionRule)),
        live("cluster", &FieldBinding(|config: &mut Self| &mut config.cluster, cluster::ClusterSectionRule)),
        live("runtime", &FieldBinding(|config: &mut Self| &mut config.runtime, SectionRule)),
        live("limits", &FieldBinding(|config: &mut Self| &mut config.limits, SectionRule)),
        live(
            "stream_management",
            &FieldBinding(|config: &mut Self| &mut config.stream_management, SectionRule),
        ),
        live("log", &FieldBinding(|config: &mut Self| &mut config.log, SectionRule)),
        live("control", &FieldBinding(|config: &mut Self| &mut config.control, SectionRule)),
        live("http", &FieldBinding(|config: &mut Self| &mut config.http, SectionRule)),
        live("admin", &FieldBinding(|config: &mut Self| &mut config.admin, SectionRule)),
        live("web", &FieldBinding(|config: &mut Self| &mut config.web, SectionRule)),
        live("s3", &FieldBinding(|config: &mut Self| &mut config.s3, SectionRule)),
        live("federation", &FieldBinding(|config: &mut Self| &mut config.federation, SectionRule)),
        live("components", &FieldBinding(|config: &mut Self| &mut config.components, SectionRule)),
        live(
            "webhook",
            &FieldBinding(|config: &mut Self| &mut config.webhooks, named_sections::NamedSectionListRule),
        ),
        live(
            "script",
            &FieldBinding(|config: &mut Self| &mut config.scripts, named_sections::NamedSectionListRule),
        ),
        live(
            "block_list",
            &FieldBinding(|config: &mut Self| &mut config.block_lists, named_sections::NamedSectionListRule),
        ),
        live(
            "push_app",
            &FieldBinding(|config: &mut Self| &mut config.push_apps, named_sections::NamedSectionListRule),
        ),
        live("bytestreams", &FieldBinding(|config: &mut Self| &mut config.bytestreams, SectionRule)),
        live("calls", &FieldBinding(|config: &mut Self| &mut config.calls, SectionRule)),
        live("host", &FieldBinding(|config: &mut Self| &mut config.hosts, host::HostListRule)),
        live("profile", &FieldBinding(|config: &mut Self| &mut config.profiles, profile::ProfileListRule)),
    ];
    const REQUIRED: &'static [&'static str] = &["host"];
}

impl Config {
    /// Compares the running configuration with a new one: the changes that a reload applies, and those that need a
    /// restart.
    pub fn diff(running: &Self, new: &Self) -> ConfigDiff {
        let compare = |old: &Self, new: &Self| {
            let mut diff = ConfigDiff::default();
            SectionRule.compare("", ReloadMode::Live, &mut old.clone(), &mut new.clone(), &mut diff);
            diff
        };
        let reloaded = running.reloaded(new);
        let left = compare(&reloaded, new);
        ConfigDiff {
            applied: compare(running, &reloaded).applied,
            needs_restart: [left.needs_restart, left.applied].concat(),
        }
    }

    /// The configuration after a reload: this one, with the settings of `new` that can change at run time.
    pub fn reloaded(&self, new: &Self) -> Self {
        let mut config = self.clone();
        SectionRule.apply(ReloadMode::Live, &mut config, &mut new.clone());
        config.withdraw_rights_of_moved_components(self);
        if !self.has_uploads() {
            // The server has started without storage for uploads.
            for host in config.host_settings() {
                host.upload.file_bytes_max = 0;
            }
        }
        config
    }

    /// All settings, in the order of the tables.
    pub fn settings() -> Vec<SettingInfo> {
        let mut list = Vec::new();
        ValueRule::<Self>::list(&SectionRule, "", ReloadMode::Live, &mut list);
        list
    }

    /// All settings with their values. Secrets are in files, of which it has only the names. The query of a URL is left
    /// out, since it may hold a key.
    pub fn values(&self) -> Vec<SettingValue> {
        let mut list = Vec::new();
        SectionRule.values("", &mut self.clone(), &mut Self::default(), &mut list);
        for SettingValue { value, .. } in
            list.iter_mut().filter(|setting_value| setting_value.value.contains("://"))
        {
            if let Some((before, _)) = value.split_once('?') {
                *value = format!("{before}?…");
            }
        }
        list
    }

    /// All settings of a host: its own section, or its profile.
    pub fn host_config(&self, host: &stentor_entity_core::VirtualHost) -> Option<HostConfig> {
        match host.profile_name() {
            Some(name) => Some(self.profile(name)?.host_config(&host.domain)),
            None => self.hosts.iter().find(|listed| *listed.domain == *host.domain).cloned(),
        }
    }

    /// The settings of all hosts and profiles.
    fn host_settings(&mut self) -> impl Iterator<Item = &mut HostConfig> {
        self.hosts.iter_mut().chain(self.profiles.iter_mut().map(|profile| &mut profile.settings))
    }

    /// Makes paths independent of the current folder. `data` and the files of hosts are relative to `base`, the
    /// folder of the configuration's file. Files that the server writes are relative to `data`.
    fn resolve(&mut self, base: &Path) {
        self.data = base.join(&self.data);
        self.store.path = self.data.join(&self.store.path);
        self.backups.folder = self.backups.folder.as_ref().map(|folder| self.data.join(folder));
        self.backups.default_folder = self.default_backup_folder();
        self.control.socket = self.data.join(&self.control.socket);
        for path in [&mut self.web.chat, &mut self.web.uploads] {
            *path = self.data.join(&path);
        }
        let named = [
            &mut self.store.password_file,
            &mut self.store.authority,
            &mut self.tls.secret_file,
            &mut self.acme.authority,
            &mut self.web.logo,
            &mut self.calls.secret_file,
            &mut self.s3.credentials_file,
        ];
        for path in named {
            *path = path.as_ref().map(|path| base.join(path));
        }
        if let Some(cluster) = &mut self.cluster {
            cluster.resolve(base);
        }
        for webhook in self.webhooks.iter_mut() {
            webhook.resolve(base);
        }
        for script in self.scripts.iter_mut() {
            script.resolve(base);
        }
        for app in self.push_apps.iter_mut() {
            app.resolve(base);
        }
        for path in self.components.secrets.values_mut() {
            *path = base.join(&path);
        }
        for path in self.federation.authorities.iter_mut() {
            *path = base.join(&path);
        }
        for host in self.host_settings() {
            for path in [&mut host.certificate, &mut host.key] {
                // An empty path was reported already. It must not become the folder.
                if !path.as_os_str().is_empty() {
                    *path = base.join(&path);
                }
            }
            host.client_authorities = host.client_authorities.as_ref().map(|path| base.join(path));
            login::resolve(&mut host.login, base);
            for path in host.client_crls.iter_mut() {
                *path = base.join(&path);
            }
        }
    }
}
