//! The configuration: one TOML file, values from the environment that replace those of the file, and a struct for
//! each component.
//!
//! All errors are reported at once, with their locations and the allowed values. Each setting is one entry in its
//! component's table (`SETTINGS`): key, rule, and whether a reload applies it.

mod access_key;
mod acme;
mod admin;
mod auth;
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
mod delegated;
mod diagnostic;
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
mod log;
mod login;
mod misnamed_variables;
mod named_sections;
mod profile;
mod pubsub_domains;
mod push_app;
mod repair;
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
mod upload;
mod urls;
mod web;
mod webhook;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

pub use acme::AcmeConfig;
pub use admin::AdminConfig;
pub use auth::{AuthConfig, MechanismSetting};
pub use block_list::BlockListConfig;
pub use bytestreams::BytestreamsConfig;
pub use calls::{CallServerConfig, CallsConfig};
pub use certificate::{certificate_names, certificate_problems, covers_domain};
pub use chain::sort_chain;
pub use cluster::{
    ClusterConfig, GossipKeyBytes, GossipKeysError, MEMBER_DOMAIN, describe_difference, is_label,
    is_signed_by_ca, read_gossip_keys, settings_digest,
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

use crate::limits::{CONFIG_BYTES_MAX, SOCKET_PATH_BYTES_MAX};
use rule::PathRule;
use setting::{
    ConfigReader, ConfigSection, FieldBinding, SectionRule, SettingSpec, ValueRule, live, restart,
};
use tree::ConfigTable;

/// The whole configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The folder for everything that the server writes. In the file, it is relative to the file's folder.
    pub data: PathBuf,
    /// Where clients connect.
    pub listen: ListenConfig,
    /// TLS of all hosts.
    pub tls: TlsConfig,
    /// The CA that certificates are ordered from.
    pub acme: AcmeConfig,
    /// Authentication of clients.
    pub auth: AuthConfig,
    /// Where accounts and messages are kept.
    pub store: StoreConfig,
    /// This server as a member of a cluster. `None` for a single server.
    pub cluster: Option<ClusterConfig>,
    /// The threads that serve clients.
    pub runtime: RuntimeConfig,
    /// The limits for one peer or account.
    pub limits: LimitsConfig,
    /// XEP-0198.
    pub stream_management: StreamManagementConfig,
    /// The settings of the log: its events and their format.
    pub log: LogConfig,
    /// The control socket.
    pub control: ControlConfig,
    /// Health and metrics over HTTP.
    pub http: HttpConfig,
    /// The HTTP API and the console.
    pub admin: AdminConfig,
    /// The public HTTP port.
    pub web: WebConfig,
    /// The bucket for uploaded files.
    pub s3: S3Config,
    /// Other servers.
    pub federation: FederationConfig,
    /// Components.
    pub components: ComponentsConfig,
    /// The receivers of events.
    pub webhooks: Vec<WebhookConfig>,
    /// The operator's own rules, in the order in which they run.
    pub scripts: Vec<ScriptConfig>,
    /// Lists of spammers.
    pub block_lists: Vec<BlockListConfig>,
    /// The operator's own apps, for push notifications.
    pub push_apps: Vec<PushAppConfig>,
    /// The proxy for file transfers.
    pub bytestreams: BytestreamsConfig,
    /// Servers for calls.
    pub calls: CallsConfig,
    /// The domains served, at least one.
    pub hosts: Vec<HostConfig>,
    /// The settings of stored domains. [`DEFAULT_PROFILE`] is among them.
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

/// A configuration that the server can run on.
#[derive(Clone, Debug)]
pub struct LoadedConfig {
    /// The configuration, its paths resolved.
    pub config: Config,
    /// Diagnostics that do not prevent a start.
    pub warnings: ConfigDiagnostics,
}

/// The error when a configuration cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("{}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// The file or the environment has errors. Warnings are included.
    #[error("{0}")]
    Invalid(ConfigDiagnostics),
}

impl Config {
    /// Reads the file at `path`, replaces values by those of `environment`, and checks the files that are named, at the
    /// time `now`.
    pub fn load(
        path: &Path,
        environment: &[(String, String)],
        now: SystemTime,
    ) -> Result<LoadedConfig, ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        let (mut config, mut diagnostics, root) = read(path, &text, environment);
        diagnostics.extend(script::load(&mut config, &root));
        for (index, host) in config.hosts.iter().enumerate() {
            let node = root.get("host").and_then(|hosts| hosts.item(index));
            diagnostics.extend(certificate::check(host, &config.tls, &format!("host.{index}"), node, now));
        }
        for (index, profile) in
            config.profiles.iter().enumerate().filter(|(_, profile)| profile.has_one_certificate())
        {
            let node = root.get("profile").and_then(|profiles| profiles.item(index));
            let name = format!("profile.{index}");
            diagnostics.extend(certificate::check(&profile.settings, &config.tls, &name, node, now));
        }
        diagnostics.extend(cluster::check_files(&config, &root, now));
        diagnostics.extend(webhook::check_files(&config, &root));
        diagnostics.extend(push_app::check_files(&config, &root));
        diagnostics.extend(config.web.check_logo(root.get("web")));
        diagnostics.extend(secrets::check(&config, &root));
        diagnostics.extend(login::check_files(&config, &root));
        diagnostics.extend(s3::check_key(&config.s3, root.get("s3")));
        finish(path, config, diagnostics)
    }

    /// Like [`Config::load`], and also checks the data folder and probes the S3 bucket. A server that starts or runs
    /// notices problems with either by itself.
    ///
    /// # Errors
    /// The file cannot be read, or the configuration has errors. An unused section counts as an error.
    pub fn check(
        path: &Path,
        environment: &[(String, String)],
        now: SystemTime,
    ) -> Result<LoadedConfig, ConfigError> {
        let LoadedConfig { config, warnings } = Self::load(path, environment, now)?;
        let mut diagnostics = warnings.list().to_vec();
        for diagnostic in
            diagnostics.iter_mut().filter(|diagnostic| diagnostic.severity == DiagnosticSeverity::Unused)
        {
            diagnostic.severity = DiagnosticSeverity::Error;
        }
        diagnostics.extend(data::check(&config));
        diagnostics.extend(s3::probe_bucket(&config.s3));
        finish(path, config, diagnostics)
    }

    /// Like [`Config::load`], without checking the certificates.
    ///
    /// # Errors
    /// The file cannot be read, or the configuration has errors.
    pub fn read(path: &Path, environment: &[(String, String)]) -> Result<LoadedConfig, ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        Self::parse(path, &text, environment)
    }

    /// The path of the control socket of the server with the configuration at `path`, as far as it can be read. Also
    /// returns the diagnostics that make this path uncertain.
    ///
    /// # Errors
    /// The file cannot be read.
    pub fn control_socket_path(
        path: &Path,
        environment: &[(String, String)],
    ) -> Result<(PathBuf, ConfigDiagnostics), ConfigError> {
        let text =
            read_file(path).map_err(|source| ConfigError::Unreadable { path: path.to_owned(), source })?;
        let (config, diagnostics, _) = read(path, &text, environment);
        Ok((config.control.socket, ConfigDiagnostics::new(path, diagnostics)))
    }

    /// [`Config::load`], with `text` as the content of the file at `path`. It reads no file.
    pub fn parse(
        path: &Path,
        text: &str,
        environment: &[(String, String)],
    ) -> Result<LoadedConfig, ConfigError> {
        let (config, diagnostics, _) = read(path, text, environment);
        finish(path, config, diagnostics)
    }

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
    pub fn host_config(&self, host: &stentor_entities::VirtualHost) -> Option<HostConfig> {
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

/// Reads the file. Characters that are not UTF-8 become U+FFFD. In comments they do not matter, and elsewhere their
/// locations are reported.
fn read_file(path: &Path) -> std::io::Result<String> {
    let text = stentor_files::read(path, CONFIG_BYTES_MAX)?;
    Ok(String::from_utf8_lossy(&text.bytes).into_owned())
}

/// Returns the configuration, its diagnostics, and the tree from which it was read.
fn read(
    path: &Path,
    text: &str,
    environment: &[(String, String)],
) -> (Config, Vec<ConfigDiagnostic>, ConfigTable) {
    let mut reader = ConfigReader::default();
    let mut root = tree::parse(text, &mut reader.diagnostics);
    let broken: Vec<SourceLocation> =
        reader.diagnostics.iter().map(|diagnostic| diagnostic.location.clone()).collect();
    reader.is_partial = !broken.is_empty();
    tree::apply_environment(&mut root, environment, &mut reader.diagnostics);
    misnamed_variables::check(environment, &mut reader.diagnostics);
    let mut config: Config = reader.read_section(&root, &SourceLocation::Whole);
    config.add_default_profile();
    config.resolve(path.parent().unwrap_or(Path::new("")));
    check_socket(&config, &root, &mut reader);
    if !reader.is_partial {
        listeners::adapt_defaults(&mut config, &root, &mut reader);
        listeners::check_proxied(&config, &root, &mut reader);
        listen::check(&config, &root, &mut reader);
        components::check(&config, &root, &mut reader);
        webhook::check(&config, &root, &mut reader);
        store::check(&config, &root, &mut reader);
        s3::check(&config, &root, &mut reader);
        acme::check(&config, &root, &mut reader);
        cluster::check(&config, &root, &mut reader);
    }
    if reader.is_partial {
        // Other errors on a broken line are only caused by its repair.
        let syntax = broken.len();
        let mut index = 0;
        reader.diagnostics.retain(|diagnostic| {
            index += 1;
            index <= syntax || !broken.iter().any(|location| location.is_on_same_line(&diagnostic.location))
        });
    }
    encoding::check(&root, &mut reader.diagnostics);
    (config, reader.diagnostics, root)
}

/// Checks the length of the socket's path. An error is reported where the socket is named, or else where its folder is.
fn check_socket(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let bytes = config.control.socket.as_os_str().len();
    if bytes > SOCKET_PATH_BYTES_MAX {
        let named = root.node(&["control", "socket"]).or_else(|| root.node(&["data"]));
        let location = named.map_or(SourceLocation::Whole, |node| node.location.clone());
        let what = format!("is {}, which is {bytes} bytes long", config.control.socket.display());
        let allowed = format!(
            "a full path of at most {SOCKET_PATH_BYTES_MAX} bytes, such as \
             \"/run/stentor/control.sock\""
        );
        reader.within("control.socket", |reader| reader.report(&location, what, allowed));
    }
}

fn finish(
    path: &Path,
    config: Config,
    diagnostics: Vec<ConfigDiagnostic>,
) -> Result<LoadedConfig, ConfigError> {
    let diagnostics = ConfigDiagnostics::new(path, diagnostics);
    if diagnostics.is_fatal() {
        Err(ConfigError::Invalid(diagnostics))
    } else {
        Ok(LoadedConfig { config, warnings: diagnostics })
    }
}
