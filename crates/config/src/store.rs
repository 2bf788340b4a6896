//! `[store]`: the storage of accounts and messages.

use std::path::PathBuf;

use stentor_store::Engine;

use super::Config;
use super::rule::{File, Integer, OneOf, Optional};
use super::setting::{At, Component, Reader, Rule, Setting, restart};
use super::tree::{Node, Table};

/// The storage engine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreEngine {
    /// An engine within this process, for a single server.
    Embedded(Engine),
    /// PostgreSQL, or a database with its protocol, for a single server, or for the members of a cluster together.
    Postgres,
}

/// The engines that this program was built with.
pub const ENGINES: &[(&str, StoreEngine)] = &[
    #[cfg(feature = "fjall")]
    ("fjall", StoreEngine::Embedded(Engine::Fjall)),
    #[cfg(feature = "sled")]
    ("sled", StoreEngine::Embedded(Engine::Sled)),
    ("memory", StoreEngine::Embedded(Engine::Memory)),
    ("postgres", StoreEngine::Postgres),
];

/// How the connections to PostgreSQL are protected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StoreTls {
    /// By TLS. The database's certificate must be valid for its host name, and come from a trusted authority.
    #[default]
    Verify,
    /// Not at all, for a database on the same machine.
    Off,
}

/// The store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreConfig {
    /// The engine.
    pub engine: StoreEngine,
    /// The folder of the engine's files. A relative path is below `data`. `memory` and `postgres` do not use it.
    pub path: PathBuf,
    /// Bytes of memory for data that were read before. `memory` and `postgres` do not use it.
    pub cache_bytes: u64,
    /// The address of PostgreSQL: `postgresql://USER@HOST:PORT/DATABASE`.
    pub url: Option<String>,
    /// The file whose first line is the user's password.
    pub password_file: Option<PathBuf>,
    /// How the connections are protected.
    pub tls: StoreTls,
    /// PEM file of the authorities for the database's certificate. `None`: those of the system.
    pub authority: Option<PathBuf>,
    /// The connections to PostgreSQL for logins and other lookups. Zero: it follows from the number of cores.
    pub readers: u64,
}

impl Default for StoreConfig {
    fn default() -> Self {
        // The first engine of this build. A build without any only has the memory.
        let engine = ENGINES.first().map_or(StoreEngine::Embedded(Engine::Memory), |(_, engine)| *engine);
        Self {
            engine,
            path: PathBuf::from("store"),
            cache_bytes: 64 << 20,
            url: None,
            password_file: None,
            tls: StoreTls::default(),
            authority: None,
            readers: 0,
        }
    }
}

impl StoreConfig {
    /// The configuration of an embedded store. `None` for PostgreSQL.
    pub fn embedded(&self) -> Option<stentor_store::Config> {
        let StoreEngine::Embedded(engine) = self.engine else { return None };
        let mut config = stentor_store::Config::new(engine, &self.path);
        config.cache_bytes = self.cache_bytes;
        Some(config)
    }
}

impl Component for StoreConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        restart("engine", &At(|config: &mut Self| &mut config.engine, OneOf(ENGINES))),
        restart("path", &At(|config: &mut Self| &mut config.path, File)),
        restart(
            "cache_bytes",
            &At(
                |config: &mut Self| &mut config.cache_bytes,
                Integer { min: 1 << 20, max: 1 << 40, unit: "bytes" },
            ),
        ),
        restart("url", &At(|config: &mut Self| &mut config.url, Optional(PostgresUrl))),
        restart("password_file", &At(|config: &mut Self| &mut config.password_file, Optional(File))),
        restart(
            "tls",
            &At(
                |config: &mut Self| &mut config.tls,
                OneOf(&[("verify", StoreTls::Verify), ("off", StoreTls::Off)]),
            ),
        ),
        restart("authority", &At(|config: &mut Self| &mut config.authority, Optional(File))),
        restart(
            "readers",
            &At(|config: &mut Self| &mut config.readers, Integer { min: 0, max: 256, unit: "connections" }),
        ),
    ];
}

/// Checks settings that depend on each other. Each mistake is reported at its place.
pub(super) fn check(config: &Config, root: &Table, reader: &mut Reader) {
    let store = &config.store;
    let is_shared = store.engine == StoreEngine::Postgres;
    let engine = ENGINES.iter().find(|(_, engine)| *engine == store.engine).map_or("", |(name, _)| name);
    if is_shared && store.url.is_none() && root.node(&["store", "url"]).is_none() {
        let allowed = "url, such as \"postgresql://stentor@db.example.org:5432/stentor\"";
        reader.at(root, &["store", "engine"], "is \"postgres\", but url is missing", allowed);
    }
    if store.tls == StoreTls::Off && store.authority.is_some() {
        reader.at(root, &["store", "authority"], "has no effect with tls = \"off\"", "only one of the two");
    }
    for key in ["url", "password_file", "tls", "authority", "readers"] {
        if !is_shared && root.node(&["store", key]).is_some() {
            let what = format!("has no effect with the engine {engine:?}");
            reader.at(root, &["store", key], &what, "with engine = \"postgres\"");
        }
    }
}

/// The address of PostgreSQL. It must not contain a password, which would be visible in logs, lists of processes and
/// copies of the file.
struct PostgresUrl;

impl Rule<String> for PostgresUrl {
    fn allowed(&self) -> String {
        "postgresql://USER@HOST:PORT/DATABASE, the password in password_file".to_owned()
    }

    fn read(&self, node: &Node, reader: &mut Reader) -> Option<String> {
        let text = reader.text(node, || self.allowed())?;
        match url(text) {
            Ok(()) => return Some(text.to_owned()),
            Err(UrlMistake::Hidden(what)) => reader.mistake(&node.place, what.to_owned(), self.allowed()),
            Err(UrlMistake::Malformed(why)) => {
                reader.mistake(&node.place, format!("is {text:?}: {why}"), self.allowed());
            }
        }
        None
    }

    fn show(&self, value: &String) -> String {
        value.clone()
    }
}

enum UrlMistake {
    /// The text may have a password, so it is not shown.
    Hidden(&'static str),
    Malformed(&'static str),
}

fn url<'a>(text: &'a str) -> Result<(), UrlMistake> {
    let rest = ["postgresql://", "postgres://"].iter().find_map(|scheme| text.strip_prefix(scheme));
    let rest = rest.ok_or(UrlMistake::Hidden("does not begin with postgresql://"))?;
    let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
    // The last @ separates them, as in other programs, since a password may have one too.
    let (user, host) = authority.rsplit_once('@').unwrap_or(("", authority));
    if user.contains(':') || text.to_ascii_lowercase().contains("password=") {
        return Err(UrlMistake::Hidden("has a password in it"));
    }
    let malformed = |why| Err(UrlMistake::Malformed(why));
    // Colons within brackets are part of the address.
    let place = |host: &'a str| match host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, Some(port)),
        _ => (host, None),
    };
    let is_port = |port: &str| port.parse::<std::num::NonZeroU16>().is_ok();
    let mut places = host.split(',').map(place);
    match () {
        () if !text.bytes().all(|byte| byte.is_ascii_graphic()) => {
            malformed("write spaces and letters beyond ASCII with %, such as %20")
        }
        () if user.is_empty() => malformed("it names no user"),
        () if places.clone().any(|(name, _)| name.is_empty()) => malformed("it names no host"),
        () if places.any(|(_, port)| port.is_some_and(|port| !is_port(port))) => {
            malformed("the port is no number from 1 to 65535")
        }
        () if database.is_empty() => malformed("it names no database"),
        () if database.contains(['/', '?', '#']) => malformed("nothing may follow the database's name"),
        () => Ok(()),
    }
}
