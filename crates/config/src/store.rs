//! `[store]`: the storage of accounts and messages.

use std::path::PathBuf;

use stentor_store::StorageEngine;
use stentor_store::limits::LANES_MAX;

use super::Config;
use super::rule::{ChoiceRule, IntegerRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, ValueRule, live, restart};
use super::tree::{ConfigNode, ConfigTable};

/// The storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreEngine {
    /// An engine within this process, for a single server.
    Embedded(StorageEngine),
    /// PostgreSQL, or a database with its protocol, for a single server, or for the members of a cluster together.
    Postgres,
    /// MongoDB, for a single server or a cluster. Only a build with the feature `mongodb` can open it.
    MongoDb,
}

impl StoreEngine {
    /// True for a database, which several members can share.
    pub fn is_shared(self) -> bool {
        !matches!(self, Self::Embedded(_))
    }
}

/// The largest stanza with MongoDB. Its log entry is a little larger, and must fit into a document.
pub const MONGODB_STANZA_BYTES_MAX: u64 = 14 << 20;

/// The engines that [`StoreEngine::is_shared`], as a message names them.
pub(crate) const SHARED_ENGINES: &str = "with engine = \"postgres\" or \"mongodb\"";

/// The databases, and the embedded engines that this program was built with.
pub const ENGINES: &[(&str, StoreEngine)] = &[
    #[cfg(feature = "fjall")]
    ("fjall", StoreEngine::Embedded(StorageEngine::Fjall)),
    #[cfg(feature = "sled")]
    ("sled", StoreEngine::Embedded(StorageEngine::Sled)),
    ("memory", StoreEngine::Embedded(StorageEngine::Memory)),
    ("postgres", StoreEngine::Postgres),
    ("mongodb", StoreEngine::MongoDb),
];

/// How the connections to the database are protected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoreTls {
    /// By TLS. The database's certificate must be valid for its host name, and come from a trusted CA.
    #[default]
    Verify,
    /// By TLS. The database's certificate must come from the CA in the settings, and may be for any name.
    Authority,
    /// Not at all, for a database on the same machine.
    Off,
}

/// The options that hosting providers append to a PostgreSQL URL, each with the TLS mode that it selects. Those
/// without a mode require any TLS.
const URL_OPTIONS: &[(&str, Option<StoreTls>)] = &[
    ("sslmode=require", None),
    ("sslmode=verify-full", Some(StoreTls::Verify)),
    ("sslmode=verify-ca", Some(StoreTls::Authority)),
    ("sslmode=disable", Some(StoreTls::Off)),
    ("channel_binding=require", None),
];

/// The store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    /// The storage engine.
    pub engine: StoreEngine,
    /// The directory of an embedded engine's files. A relative path is relative to `data`. The `memory` engine and
    /// external databases ignore this setting.
    pub path: PathBuf,
    /// The size of the read cache. The `memory` engine and external databases ignore this setting.
    pub cache_bytes: u64,
    /// The database URL: `postgresql://USER@HOST:PORT/DATABASE`, or the same form with `mongodb://`.
    pub url: Option<String>,
    /// The file with the database user's password in its first line.
    pub password_file: Option<PathBuf>,
    /// The TLS mode of the database connections.
    pub tls: StoreTls,
    /// The maximum number of database connections that commit writes concurrently.
    pub lanes: u64,
    /// The interval for group commits under steady load. `None` batches writes only while commits queue up.
    pub gather_milliseconds: Option<u64>,
    /// True if an idle single server leaves the database alone.
    pub allow_sleep: bool,
    /// The PEM file with the CAs to trust for the database's certificate. `None` means the system's CAs.
    pub authority: Option<PathBuf>,
    /// The size of the connection pool for logins and other short reads. Zero derives the size from the number of CPU
    /// cores.
    pub readers: u64,
    /// True if only an operator finishes an upgrade.
    pub hold_upgrade: bool,
}

impl Default for StoreConfig {
    fn default() -> Self {
        // The first engine of this build. A build without any only has the memory.
        let engine =
            ENGINES.first().map_or(StoreEngine::Embedded(StorageEngine::Memory), |(_, engine)| *engine);
        Self {
            engine,
            path: PathBuf::from("store"),
            cache_bytes: 64 << 20,
            url: None,
            password_file: None,
            tls: StoreTls::default(),
            lanes: 4,
            gather_milliseconds: None,
            allow_sleep: false,
            authority: None,
            readers: 0,
            hold_upgrade: false,
        }
    }
}

impl StoreConfig {
    /// How the connections are protected: as the URL says, or else as `tls` does.
    pub fn effective_tls(&self) -> StoreTls {
        self.modes_in_url().filter_map(|(_, mode)| *mode).next_back().unwrap_or(self.tls)
    }

    fn modes_in_url(&self) -> impl DoubleEndedIterator<Item = &(&str, Option<StoreTls>)> {
        let words = self.url.as_deref().unwrap_or_default().split(['?', '&']);
        words.filter_map(|word| URL_OPTIONS.iter().find(|(option, _)| *option == word))
    }

    /// The configuration of an embedded store. `None` for a database.
    pub fn embedded(&self) -> Option<stentor_store::StoreConfig> {
        let StoreEngine::Embedded(engine) = self.engine else { return None };
        let mut config = stentor_store::StoreConfig::new(engine, &self.path);
        config.cache_bytes = self.cache_bytes;
        Some(config)
    }
}

impl ConfigSection for StoreConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("engine", &FieldBinding(|config: &mut Self| &mut config.engine, ChoiceRule(ENGINES))),
        restart("path", &FieldBinding(|config: &mut Self| &mut config.path, PathRule)),
        restart(
            "cache_bytes",
            &FieldBinding(
                |config: &mut Self| &mut config.cache_bytes,
                IntegerRule { min: 1 << 20, max: 1 << 40, unit: "bytes" },
            ),
        ),
        live(
            "hold_upgrade",
            &FieldBinding(|config: &mut Self| &mut config.hold_upgrade, super::rule::BoolRule),
        ),
        restart("url", &FieldBinding(|config: &mut Self| &mut config.url, OptionalRule(DatabaseUrlRule))),
        restart(
            "password_file",
            &FieldBinding(|config: &mut Self| &mut config.password_file, OptionalRule(PathRule)),
        ),
        restart(
            "tls",
            &FieldBinding(
                |config: &mut Self| &mut config.tls,
                ChoiceRule(&[
                    ("verify", StoreTls::Verify),
                    ("authority", StoreTls::Authority),
                    ("off", StoreTls::Off),
                ]),
            ),
        ),
        restart(
            "authority",
            &FieldBinding(|config: &mut Self| &mut config.authority, OptionalRule(PathRule)),
        ),
        restart(
            "readers",
            &FieldBinding(
                |config: &mut Self| &mut config.readers,
                IntegerRule { min: 0, max: 256, unit: "connections" },
            ),
        ),
        restart(
            "lanes",
            &FieldBinding(
                |config: &mut Self| &mut config.lanes,
                IntegerRule { min: 1, max: LANES_MAX as u64, unit: "connections" },
            ),
        ),
        restart(
            "allow_sleep",
            &FieldBinding(|config: &mut Self| &mut config.allow_sleep, super::rule::BoolRule),
        ),
        restart(
            "gather_milliseconds",
            &FieldBinding(
                |config: &mut Self| &mut config.gather_milliseconds,
                OptionalRule(IntegerRule { min: 0, max: 100, unit: "milliseconds" }),
            ),
        ),
    ];
}

/// Checks settings that depend on each other. Each error is reported at its location.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    let store = &config.store;
    let is_shared = store.engine.is_shared();
    let engine = ENGINES.iter().find(|(_, engine)| *engine == store.engine).map_or("", |(name, _)| name);
    let is_mongodb = store.engine == StoreEngine::MongoDb;
    let example = match is_mongodb {
        true => "url, such as \"mongodb://stentor@db.example.org:27017/stentor\"",
        false => "url, such as \"postgresql://stentor@db.example.org:5432/stentor\"",
    };
    if is_shared && store.url.is_none() && root.node(&["store", "url"]).is_none() {
        reader.report_at(root, &["store", "engine"], &format!("is {engine:?}, but url is missing"), example);
    }
    if is_shared && store.url.as_ref().is_some_and(|url| url.starts_with(MONGODB) != is_mongodb) {
        reader.report_at(
            root,
            &["store", "url"],
            &format!("does not match the engine {engine:?}"),
            &format!("a {example}"),
        );
    }
    if is_mongodb && config.limits.stanza_bytes_max > MONGODB_STANZA_BYTES_MAX {
        let allowed = format!("up to {MONGODB_STANZA_BYTES_MAX} bytes with this engine");
        reader.report_at(
            root,
            &["limits", "stanza_bytes_max"],
            "exceeds the maximum size of a MongoDB document",
            &allowed,
        );
    }
    if store.allow_sleep && config.cluster.is_some() {
        let message = "is true, but the members of a cluster renew their leases all the time";
        reader.report_at(root, &["store", "allow_sleep"], message, "false");
    }
    check_tls(store, root, reader);
    for key in
        ["url", "password_file", "tls", "authority", "readers", "lanes", "gather_milliseconds", "allow_sleep"]
    {
        if !is_shared && root.node(&["store", key]).is_some() {
            let what = format!("has no effect with the engine {engine:?}");
            reader.report_at(root, &["store", key], &what, SHARED_ENGINES);
        }
    }
}

fn check_tls(store: &StoreConfig, root: &ConfigTable, reader: &mut ConfigReader) {
    let protection = store.effective_tls();
    let is_written = root.node(&["store", "tls"]).is_some();
    let contradicts = |mode: Option<_>| mode.map_or(store.tls == StoreTls::Off, |mode| mode != store.tls);
    let (key, what, allowed) = match protection {
        _ if is_written && store.modes_in_url().any(|(_, mode)| contradicts(*mode)) => {
            ("tls", "contradicts the parameters in url", "only one of the two")
        }
        StoreTls::Off if store.authority.is_some() => {
            ("authority", "has no effect with tls = \"off\"", "only one of the two")
        }
        StoreTls::Authority if store.engine == StoreEngine::MongoDb => {
            ("tls", "cannot skip host name verification with MongoDB", "\"verify\", \"off\"")
        }
        StoreTls::Authority if store.authority.is_none() && root.node(&["store", "authority"]).is_none() => (
            if is_written { "tls" } else { "url" },
            "verifies only the CA, but authority is not set",
            "this mode together with the CA certificate's file in authority",
        ),
        _ => return,
    };
    reader.report_at(root, &["store", key], what, allowed);
}

/// The address of a database. It must not contain a password, which would be visible in logs, lists of processes and
/// copies of the file.
struct DatabaseUrlRule;

impl ValueRule<String> for DatabaseUrlRule {
    fn allowed(&self) -> String {
        "postgresql://USER@HOST:PORT/DATABASE or the same with mongodb://; put the password in \
         password_file"
            .to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        match url(text) {
            Ok(()) => return Some(text.to_owned()),
            Err(DatabaseUrlError::Hidden(what)) => {
                reader.report(&node.location, what.to_owned(), self.allowed())
            }
            Err(DatabaseUrlError::Malformed(why)) => {
                reader.report(&node.location, format!("is {text:?}: {why}"), self.allowed());
            }
        }
        None
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

const MONGODB: &str = "mongodb://";

enum DatabaseUrlError {
    /// The text may have a password, so it is not shown.
    Hidden(&'static str),
    Malformed(&'static str),
}

fn url<'a>(text: &'a str) -> Result<(), DatabaseUrlError> {
    let rest = ["postgresql://", "postgres://", MONGODB].iter().find_map(|scheme| text.strip_prefix(scheme));
    let rest = rest.ok_or(DatabaseUrlError::Hidden("does not begin with postgresql:// or mongodb://"))?;
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    let is_known = |option: &str| match text.starts_with(MONGODB) {
        // MongoDB's user may be defined in another database.
        true => option.starts_with("authSource=") && !option.contains(';'),
        false => URL_OPTIONS.iter().any(|(known, _)| *known == option),
    };
    let database = match database.split_once('?') {
        Some((name, options)) if options.split('&').all(is_known) => name,
        _ => database,
    };
    // The last @ separates them, as in other programs, since a password may have one too.
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if user.contains(':') || text.to_ascii_lowercase().contains("password=") {
        return Err(DatabaseUrlError::Hidden("has a password in it"));
    }
    let malformed = |why| Err(DatabaseUrlError::Malformed(why));
    // Colons within brackets are part of the address.
    let split_port = |host: &'a str| match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, Some(port)),
        _ => (host, None),
    };
    let is_port = |port: &str| port.parse::<std::num::NonZeroU16>().is_ok();
    let mut hosts = host.split(',').map(split_port);
    match () {
        () if !text.bytes().all(|byte| byte.is_ascii_graphic()) => {
            malformed("percent-encode spaces and non-ASCII characters, such as %20")
        }
        () if user.is_empty() => malformed("the user is missing"),
        () if hosts.clone().any(|(name, _)| name.is_empty()) => malformed("the host is missing"),
        () if hosts.any(|(_, port)| port.is_some_and(|port| !is_port(port))) => {
            malformed("the port is not a number from 1 to 65535")
        }
        () if database.is_empty() => malformed("the database name is missing"),
        () if database.contains(['/', '?', '#']) => malformed(
            "the only supported parameters are sslmode (require, verify-full, verify-ca, disable) \
             and channel_binding=require, or authSource with MongoDB",
        ),
        () => Ok(()),
    }
}
