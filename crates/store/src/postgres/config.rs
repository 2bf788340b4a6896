//! The settings for the connection to the database.

use super::dial::PostgresEndpoint;
use super::primary::PrimaryTracker;
use crate::limits::LANES_MAX;
use crate::outage::OutageLogger;
use crate::readers::ReadStrategy;
use rustls::{ClientConfig, RootCertStore};
use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;
use tokio_postgres::config::{Host, SslMode};
use tokio_postgres_rustls::MakeRustlsConnect;

/// The settings for the connection to the database. Its `Debug` does not show the password.
#[derive(Clone)]
pub struct PostgresConfig {
    /// `postgresql://user:password@host:port/database`. There may be several hosts (`host1:port1,host2:port2`). The
    /// one that accepts writes is used.
    ///
    /// Some parameters of PostgreSQL's own programs are supported. `sslmode` can be `disable` or `require`. `require`
    /// also checks the server's certificate and name, like `verify-full`. `verify-ca` leaves out the name.
    /// Without `sslmode`, TLS is required except for sockets and addresses of this machine. `sslrootcert` has the same
    /// meaning as `ca_file`.
    pub url: String,
    /// The password, if the URL does not contain it.
    pub password: Option<String>,
    /// A file with the password in its first line. It is read for each connection, so the password can be changed
    /// while the server runs. If the file cannot be read, `password` is used.
    pub password_file: Option<PathBuf>,
    /// True to use TLS, like `sslmode=require`. `None`: as in the URL.
    pub is_tls: Option<bool>,
    /// The CAs that are trusted for the server's certificate, as PEM. Without it, the system's CAs are used.
    pub ca_file: Option<PathBuf>,
    /// The schema for the tables. It is created if it does not exist. With different schemas, several clusters can
    /// share a database.
    pub schema: String,
    /// The number of lanes, up to [`LANES_MAX`].
    pub lanes: u16,
    /// The value for [`StoreBackend::batch_delay`](crate::StoreBackend::batch_delay).
    pub batch_delay: Option<Duration>,
    /// How long a batch waits for a database that cannot be reached, before the store fails. The default is two
    /// minutes, which is enough for a restart or the promotion of a stand-by.
    pub retry_timeout: Duration,
    /// The number of [readers](ReadStrategy::readers). `None`: it follows from the number of cores.
    pub readers: Option<usize>,
}

impl PostgresConfig {
    /// The default settings.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            password: None,
            password_file: None,
            is_tls: None,
            ca_file: None,
            schema: "stentor".to_owned(),
            lanes: 4,
            batch_delay: None,
            retry_timeout: Duration::from_secs(120),
            readers: None,
        }
    }
}

impl fmt::Debug for PostgresConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            url,
            password: _,
            password_file,
            is_tls,
            ca_file,
            schema,
            lanes,
            batch_delay,
            retry_timeout,
            readers,
        } = self;
        let location = url.rsplit_once('@').map_or(&**url, |(_, location)| location);
        f.debug_struct("PostgresConfig")
            .field("place", &location)
            .field("password_file", password_file)
            .field("is_tls", is_tls)
            .field("ca_file", ca_file)
            .field("schema", schema)
            .field("lanes", lanes)
            .field("batch_delay", batch_delay)
            .field("patience", retry_timeout)
            .field("readers", readers)
            .finish_non_exhaustive()
    }
}

/// Why the store cannot be opened. The database was not changed, except for the completed part of an interrupted
/// migration, from which the next one continues.
#[derive(Debug, thiserror::Error)]
pub enum PostgresOpenError {
    /// The URL is invalid, or has an unsupported parameter.
    #[error("the URL of the database cannot be used: {0}. Correct the URL")]
    Url(String),
    /// The CA certificates cannot be read.
    #[error(
        "the database's CA certificates cannot be read: {0}. Check store.authority, or sslrootcert in the \
         URL"
    )]
    CaCertificates(String),
    /// The database refuses the connection, or cannot be reached.
    #[error("the database at {location}: {reason}")]
    Database {
        /// Its hosts.
        location: String,
        /// The database's message.
        reason: String,
    },
    /// The tables belong to a later version of this program.
    #[error(
        "the tables have version {found}, and this program knows versions up to {known}: \
         use a later version of this program"
    )]
    Newer {
        /// The version of the tables.
        found: i32,
        /// The latest version that this program knows.
        known: i32,
    },
    /// A server without a cluster opens the store of a cluster.
    #[error(
        "the store belongs to a cluster that has the member {0}: start this server as a member of that cluster, or \
         drain its members first"
    )]
    HasMembers(String),
    /// A member of a cluster opens the store of another.
    #[error(
        "the store belongs to the cluster {0:?}, which still has members (running or not): use another database or \
         schema, or drain those members first"
    )]
    OtherCluster(String),
    /// A thread or a timer could not be created.
    #[error("{0}")]
    Io(#[from] std::io::Error),
}

/// The settings for making a connection.
pub(super) struct PostgresContext {
    /// Everything except the hosts.
    config: tokio_postgres::Config,
    password_file: Option<PathBuf>,
    pub(super) endpoints: Vec<PostgresEndpoint>,
    /// False for the database of another program, which has no settings under `[store]`.
    pub(super) is_store: bool,
    /// True if a connection has succeeded before. Then a refusal may be temporary.
    pub(super) has_connected: AtomicBool,
    pub(super) primary: PrimaryTracker,
    pub(super) outage: Arc<OutageLogger>,
    pub(super) tls: MakeRustlsConnect,
    pub(super) schema: String,
    pub(super) lanes: u16,
    pub(super) batch_delay: Option<Duration>,
    pub(super) retry_timeout: Duration,
    /// The longest time for a statement.
    pub(super) statement_timeout: Duration,
    /// The hosts, for messages.
    pub(super) location: String,
    pub(super) reading: ReadStrategy,
    /// Counts the statements of all lanes and readers.
    pub(super) statements: Arc<AtomicU64>,
}

/// The longest time for a statement. Also the longest time for which another one can hold a lock.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// The longest time to connect to an address, unless the URL names another one.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// PostgreSQL's default port.
const DEFAULT_PORT: u16 = 5432;

/// The limit of bytes that are read from a password file. Only its first line is used.
const PASSWORD_BYTES_MAX: u64 = 64 << 10;

/// How the connections are protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TlsVerification {
    Off,
    /// TLS is used, but the certificate may be for any name.
    VerifyCa,
    VerifyFull,
}

impl PostgresContext {
    pub(super) fn from_config(config: &PostgresConfig) -> Result<Self, PostgresOpenError> {
        let (url, verification, ca_file) = split(&config.url)?;
        let bad = |error: tokio_postgres::Error| {
            // The message of this error contains no password.
            let source = std::error::Error::source(&error).map(|source| format!(": {source}"));
            PostgresOpenError::Url(format!("{error}{}", source.unwrap_or_default()))
        };
        let parsed = tokio_postgres::Config::from_str(&url).map_err(bad)?;
        let host_endpoints = endpoints(&parsed)?;
        let mut settings = without_hosts(&parsed);
        if let Some(password) = &config.password {
            settings.password(password);
        }
        settings.tcp_user_timeout(STATEMENT_TIMEOUT);
        let is_tls = config.is_tls.or(verification.map(|verification| verification != TlsVerification::Off));
        let is_tls = is_tls.unwrap_or_else(|| !hosts(&parsed).iter().all(is_local));
        settings.ssl_mode(if is_tls { SslMode::Require } else { SslMode::Disable });
        let verification = if is_tls {
            verification
                .filter(|verification| *verification != TlsVerification::Off)
                .unwrap_or(TlsVerification::VerifyFull)
        } else {
            TlsVerification::Off
        };
        let tls = client_config(verification, config.ca_file.clone().or(ca_file))
            .map_err(PostgresOpenError::CaCertificates)?;
        Ok(Self {
            config: settings,
            password_file: config.password_file.clone(),
            endpoints: host_endpoints,
            is_store: true,
            has_connected: AtomicBool::new(false),
            primary: PrimaryTracker::default(),
            outage: Arc::default(),
            tls: MakeRustlsConnect::new(tls),
            schema: config.schema.clone(),
            lanes: config.lanes.clamp(1, LANES_MAX),
            batch_delay: config.batch_delay,
            retry_timeout: config.retry_timeout,
            statement_timeout: STATEMENT_TIMEOUT,
            reading: ReadStrategy {
                readers: config.readers.unwrap_or_else(|| ReadStrategy::default().readers),
                is_batched: true,
            },
            statements: Arc::default(),
            location: hosts(&parsed).iter().map(shown).collect::<Vec<_>>().join(", "),
        })
    }

    /// The current settings for a connection, without a host. The second value has the password file's line verbatim,
    /// if that differs from the parsed password.
    pub(super) fn configs(&self) -> (tokio_postgres::Config, Option<tokio_postgres::Config>) {
        let with = |password: &str| self.config.clone().password(password).clone();
        if let Some(file) = &self.password_file {
            match read_password(file) {
                Ok(read) => return (with(&read.plain), read.verbatim.map(|verbatim| with(&verbatim))),
                Err(error) => {
                    let file = file.display();
                    tracing::warn!(
                        %file, %error,
                        "could not read the database's password; using the previous one. Check \
                         store.password_file and its permissions"
                    );
                }
            }
        }
        (self.config.clone(), None)
    }
}

fn read_password(file: &Path) -> std::io::Result<stentor_files::SecretLine> {
    let text = stentor_files::read(file, PASSWORD_BYTES_MAX)?;
    stentor_files::parse_secret_line(&text.bytes).map_err(|why| std::io::Error::other(format!("it {why}")))
}

/// The hosts of a URL. The driver treats several hosts after `host=` as one, so they are split here.
fn hosts(url: &tokio_postgres::Config) -> Vec<Host> {
    let apart = |host: &Host| match host {
        Host::Tcp(names) => names.split(',').map(|name| Host::Tcp(name.to_owned())).collect(),
        Host::Unix(path) => vec![Host::Unix(path.clone())],
    };
    url.get_hosts().iter().flat_map(apart).collect()
}

/// The hosts of a URL, each with its port.
fn endpoints(url: &tokio_postgres::Config) -> Result<Vec<PostgresEndpoint>, PostgresOpenError> {
    let hosts = hosts(url);
    let addresses = url.get_hostaddrs();
    let ports = url.get_ports();
    let bad = |reason: &str| Err(PostgresOpenError::Url(reason.to_owned()));
    if hosts.is_empty() {
        return bad("it specifies no host");
    }
    if ports.len() > 1 && ports.len() != hosts.len()
        || !addresses.is_empty() && addresses.len() != hosts.len()
    {
        return bad("it must have one port and one address for each host");
    }
    let location = |(at, host): (usize, &Host)| PostgresEndpoint {
        host: host.clone(),
        address: addresses.get(at).copied(),
        port: ports.get(at).or(ports.first()).copied().unwrap_or(DEFAULT_PORT),
    };
    Ok(hosts.iter().enumerate().map(location).collect())
}

/// The other settings of a URL. The driver can add hosts to its settings, but not remove them.
fn without_hosts(url: &tokio_postgres::Config) -> tokio_postgres::Config {
    let mut config = tokio_postgres::Config::new();
    config.application_name(url.get_application_name().unwrap_or("stentor"));
    config.connect_timeout(url.get_connect_timeout().copied().unwrap_or(CONNECT_TIMEOUT));
    config.channel_binding(url.get_channel_binding());
    config.ssl_negotiation(url.get_ssl_negotiation());
    config.keepalives(url.get_keepalives());
    config.keepalives_idle(url.get_keepalives_idle());
    if let Some(user) = url.get_user() {
        config.user(user);
    }
    if let Some(password) = url.get_password() {
        config.password(password);
    }
    if let Some(name) = url.get_dbname() {
        config.dbname(name);
    }
    if let Some(options) = url.get_options() {
        config.options(options);
    }
    if let Some(interval) = url.get_keepalives_interval() {
        config.keepalives_interval(interval);
    }
    if let Some(retries) = url.get_keepalives_retries() {
        config.keepalives_retries(retries);
    }
    config
}

/// Splits a URL into the part for the driver, and the TLS settings that are handled here.
fn split(url: &str) -> Result<(String, Option<TlsVerification>, Option<PathBuf>), PostgresOpenError> {
    if !url.starts_with("postgresql://") && !url.starts_with("postgres://") {
        return Err(PostgresOpenError::Url("it must begin with postgresql://".to_owned()));
    }
    let Some((location, query)) = url.split_once('?') else { return Ok((url.to_owned(), None, None)) };
    let mut rest = Vec::new();
    let mut verification = None;
    let mut ca_file = None;
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        match pair.split_once('=') {
            Some(("sslmode", "disable")) => verification = Some(TlsVerification::Off),
            Some(("sslmode", "verify-ca")) => verification = Some(TlsVerification::VerifyCa),
            Some(("sslmode", "require" | "verify-full")) => verification = Some(TlsVerification::VerifyFull),
            Some(("sslmode", other)) => {
                let reason = format!(
                    "sslmode={other} is not secure; use require, which verifies the certificate, or disable"
                );
                return Err(PostgresOpenError::Url(reason));
            }
            Some(("sslrootcert", file)) => ca_file = Some(PathBuf::from(file)),
            _ => rest.push(pair),
        }
    }
    let url = if rest.is_empty() { location.to_owned() } else { format!("{location}?{}", rest.join("&")) };
    Ok((url, verification, ca_file))
}

fn is_local(host: &Host) -> bool {
    match host {
        Host::Unix(_) => true,
        Host::Tcp(name) => name.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback()),
    }
}

fn shown(host: &Host) -> String {
    match host {
        Host::Unix(path) => path.display().to_string(),
        Host::Tcp(name) => name.clone(),
    }
}

fn client_config(verification: TlsVerification, ca_file: Option<PathBuf>) -> Result<ClientConfig, String> {
    match (verification, ca_file) {
        (TlsVerification::Off, _) => {
            let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
            let unused = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
            let unused = unused.map_err(|error| error.to_string())?;
            Ok(unused.with_root_certificates(RootCertStore::empty()).with_no_client_auth())
        }
        (TlsVerification::VerifyFull, file) => stentor_outbound::tls_client(file.as_deref()),
        (TlsVerification::VerifyCa, Some(file)) => stentor_outbound::tls_client_for_any_name(&file),
        (TlsVerification::VerifyCa, None) => {
            Err("sslmode=verify-ca needs a CA file; set sslrootcert".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unencrypted_database_url_must_be_explicit() {
        for (url, is_tls) in [
            ("postgresql://a:b@127.0.0.1:5432/c", Some(false)),
            ("postgres://a@[::1]/c?sslmode=disable", Some(false)),
            ("postgresql://a@/c?host=/run/postgresql", Some(false)),
            ("postgresql://a@db.example.org/c?sslmode=disable&connect_timeout=1", Some(false)),
            ("postgresql://a@127.0.0.1/c?sslmode=prefer", None),
            ("postgresql://a@127.0.0.1/c?sslmode=verify-ca", None),
            ("host=127.0.0.1 user=a", None),
            ("postgresql://a@127.0.0.1/c?what=this", None),
            ("postgresql://a@127.0.0.1/c?sslmode=require&sslrootcert=/nowhere/at/all.pem", None),
        ] {
            let context = PostgresContext::from_config(&PostgresConfig::new(url));
            let is = context.ok().map(|context| context.config.get_ssl_mode() == SslMode::Require);
            assert_eq!(is, is_tls, "{url}");
        }
        let (_, verification, file) =
            split("postgresql://a@b/c?sslmode=verify-full&sslrootcert=/x&application_name=y").unwrap();
        assert_eq!((verification, file), (Some(TlsVerification::VerifyFull), Some(PathBuf::from("/x"))));
    }

    #[test]
    fn ports_are_matched_to_their_hosts() {
        for (url, expected) in [
            ("postgresql://a@[::1]/c", Some("::1:5432")),
            ("postgresql://a@one:1,two:2/c?sslmode=disable", Some("one:1 two:2")),
            ("postgresql://a@/c?sslmode=disable&host=one,two&port=7", Some("one:7 two:7")),
            ("postgresql://a@/c?sslmode=disable&host=one,two,three&port=7,8", None),
            ("postgresql:///c", None),
        ] {
            let named = |location: &PostgresEndpoint| format!("{}:{}", shown(&location.host), location.port);
            let context = PostgresContext::from_config(&PostgresConfig::new(url)).ok();
            let found =
                context.map(|context| context.endpoints.iter().map(named).collect::<Vec<_>>().join(" "));
            assert_eq!(found.as_deref(), expected, "{url}");
        }
    }

    /// The file is read as when the server starts.
    #[test]
    fn password_file_is_parsed_regardless_of_editor_conventions() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["secret", "secret\n", "secret\r\nmore", "\u{feff}secret\n", "\n# mine\n 'secret' \n"] {
            std::fs::write(file.path(), text).unwrap();
            assert_eq!(*read_password(file.path()).unwrap().plain, "secret", "{text:?}");
        }
        std::fs::write(file.path(), "\n").unwrap();
        assert!(read_password(file.path()).is_err());
    }

    #[test]
    fn passwords_are_not_shown() {
        let mut config = PostgresConfig::new("postgresql://romeo:secret@db.example.org/c");
        config.password = Some("secret".to_owned());
        let shown = format!("{config:?}");
        assert!(!shown.contains("secret") && shown.contains("db.example.org"), "{shown}");
    }
}
