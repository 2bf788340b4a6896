//! The command line options that all scenarios have.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use clap::Args;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, ServerName};

use crate::run::WorkQuota;
use crate::scram::ScramKeyCache;
use crate::target::{LoadTarget, MechanismChoice, ResumptionPolicy};
use crate::tls::{TrustPolicy, connector};

/// The options of all subcommands.
#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("trust").required(true).args(["insecure", "ca"])))]
pub(crate) struct CommonArgs {
    /// The XMPP domain of the accounts
    #[arg(long)]
    pub(crate) domain: String,
    /// Host or address, and port, to connect to. For a cluster, give one for each member: repeat the option or
    /// separate them by commas. The clients log in at them in turn, so the two clients of a pair use different
    /// members [default: the domain, port 5222 or 5223]
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    connect: Vec<String>,
    /// TLS from the first byte (port 5223) instead of STARTTLS
    #[arg(long)]
    direct_tls: bool,
    /// Connect by WebSocket (RFC 7395), with this path, such as /ws
    #[arg(long, value_name = "PATH", conflicts_with = "direct_tls")]
    websocket: Option<String>,
    /// Accept any certificate
    #[arg(long)]
    insecure: bool,
    /// PEM file of certificates to trust: the server's own certificate, or that of its certificate authority
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// SASL mechanism
    #[arg(long, value_enum, default_value = "auto")]
    mechanism: MechanismChoice,
    /// Localpart of the accounts; {} stands for the account's number
    #[arg(long, default_value = "load{}")]
    user: String,
    /// Password of the accounts; {} stands for the account's number
    #[arg(long, default_value = "secret{}", env = "STENTOR_LOAD_PASSWORD", hide_env_values = true)]
    password: String,
    /// Number of the first account
    #[arg(long, default_value_t = 0, value_name = "NUMBER")]
    pub(crate) first: u32,
    /// Number of clients
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) clients: u32,
    /// Duration of the measurement in seconds [default: 30]
    #[arg(long)]
    seconds: Option<f64>,
    /// Number of messages, presence changes or logins, instead of a duration
    #[arg(long, conflicts_with = "seconds")]
    count: Option<u64>,
    /// Use stream management (XEP-0198)
    #[arg(long)]
    sm: bool,
    /// With --sm, ask for an acknowledgement after this number of stanzas
    #[arg(long, default_value_t = 5, value_name = "STANZAS")]
    ack_every: u32,
    /// Process of the server, on this machine. Its child processes are included. For a cluster, give the process of
    /// each member and of the store (the first process of PostgreSQL): repeat the option or separate them by commas.
    /// The report shows each process and their sum
    #[arg(long, value_name = "PID", value_delimiter = ',')]
    pub(crate) server_pid: Vec<u32>,
    /// Number of concurrent logins
    #[arg(long, default_value_t = 16, value_name = "LOGINS")]
    pub(crate) login_concurrency: usize,
    /// Seconds after which a login times out
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    login_timeout: SecondsArg,
    /// Seconds without incoming traffic after which missing messages count as lost
    #[arg(long, default_value = "10", value_name = "SECONDS")]
    pub(crate) patience: SecondsArg,
    /// Seconds without incoming traffic that must pass before the measurement begins
    #[arg(long, default_value = "1", value_name = "SECONDS")]
    pub(crate) settle: SecondsArg,
    /// After the logins, print "ready" to standard error, and begin the measurement only when a line is read from
    /// standard input, or it ends. So several runs can begin together
    #[arg(long)]
    pub(crate) start_on_input: bool,
    /// Local address to connect from. Several are used in turn. More than about 28,000 connections need several
    #[arg(long, value_name = "ADDRESS")]
    source: Vec<IpAddr>,
    /// Print the report as JSON
    #[arg(long)]
    pub(crate) json: bool,
    /// Print no progress line
    #[arg(long)]
    pub(crate) quiet: bool,
    /// Time between two progress lines
    #[arg(long, default_value_t = 1000, value_name = "MILLISECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=60_000))]
    pub(crate) progress_interval: u64,
}

/// A number of seconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SecondsArg(pub(crate) Duration);

impl FromStr for SecondsArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let seconds: f64 = text.parse().map_err(|_| "not a number".to_owned())?;
        Duration::try_from_secs_f64(seconds).map(Self).map_err(|error| error.to_string())
    }
}

/// The time between two operations of one sender, if `parts` senders make `rate` operations a second together. `None`
/// without a rate.
pub(crate) fn interval(rate: Option<f64>, parts: u32) -> Option<Duration> {
    let seconds = f64::from(parts) / rate?;
    Duration::try_from_secs_f64(seconds).ok().filter(|interval| !interval.is_zero())
}

impl CommonArgs {
    /// Returns whether --seconds or --count was given.
    pub(crate) fn has_quota(&self) -> bool {
        self.seconds.is_some() || self.count.is_some()
    }

    pub(crate) fn quota(&self) -> WorkQuota {
        let default = Duration::from_secs(30);
        match self.count {
            Some(count) => WorkQuota::Operations(count),
            None => {
                WorkQuota::For(Duration::try_from_secs_f64(self.seconds.unwrap_or(30.0)).unwrap_or(default))
            }
        }
    }

    /// The target of a run in which every account with an odd number is at another server, with that domain.
    ///
    /// # Errors
    /// A message if an address cannot be resolved, or if the domain or the TLS options are invalid.
    pub(crate) fn target_with(&self, domain: String, connect: &str) -> Result<LoadTarget, String> {
        let servers = vec![resolve(connect)?];
        let server_name = server_name(&domain)?;
        let remote = LoadTarget { domain, servers, server_name, ..self.target()? };
        Ok(LoadTarget { remote: Some(Box::new(remote)), ..self.target()? })
    }

    /// The target for clients that resume their streams.
    ///
    /// # Errors
    /// A message if an address cannot be resolved, or if the domain or the TLS options are invalid.
    pub(crate) fn resuming_target(&self, resumption: ResumptionPolicy) -> Result<LoadTarget, String> {
        let resumption = Some(resumption);
        let stream_management = Some(self.ack_every);
        Ok(LoadTarget { resumption, stream_management, ..self.target()? })
    }

    pub(crate) fn target(&self) -> Result<LoadTarget, String> {
        let port = if self.direct_tls { 5223 } else { 5222 };
        let servers = match self.connect.as_slice() {
            [] => vec![resolve(&format!("{}:{port}", self.domain))?],
            servers => servers.iter().map(|server| resolve(server)).collect::<Result<_, _>>()?,
        };
        let trust = match &self.ca {
            Some(file) => TrustPolicy::Certificates(certificates(file)?),
            None => TrustPolicy::Anyone,
        };
        Ok(LoadTarget {
            domain: self.domain.clone(),
            servers,
            is_direct_tls: self.direct_tls,
            websocket: self.websocket.clone(),
            bosh: None,
            connector: connector(trust, self.direct_tls).map_err(|error| error.to_string())?,
            server_name: server_name(&self.domain)?,
            sources: self.source.clone(),
            next_source: AtomicUsize::new(0),
            mechanism: self.mechanism,
            keys: ScramKeyCache::default(),
            resumption: None,
            stream_management: self.sm.then_some(self.ack_every),
            login_timeout: self.login_timeout.0,
            user: self.user.clone(),
            password: self.password.clone(),
            remote: None,
        })
    }
}

pub(crate) fn server_name(domain: &str) -> Result<ServerName<'static>, String> {
    ServerName::try_from(domain.to_owned()).map_err(|_| format!("{domain}: not a valid TLS server name"))
}

pub(crate) fn resolve(connect: &str) -> Result<SocketAddr, String> {
    let mut addresses = connect.to_socket_addrs().map_err(|error| format!("{connect}: {error}"))?;
    addresses.next().ok_or_else(|| format!("{connect}: no address"))
}

#[expect(clippy::disallowed_methods, reason = "no code of the server is used here")]
pub(crate) fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let file_error = |error: &dyn std::fmt::Display| format!("{}: {error}", file.display());
    let read = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let certificates = read.map_err(|error| file_error(&error))?;
    if certificates.is_empty() {
        Err(file_error(&"the file contains no certificate"))
    } else {
        Ok(certificates)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_become_intervals() {
        for (rate, parts, expected) in [
            (None, 4, None),
            (Some(2.0), 4, Some(Duration::from_secs(2))),
            (Some(0.0), 4, None),
            (Some(-1.0), 4, None),
            (Some(f64::NAN), 4, None),
        ] {
            assert_eq!(interval(rate, parts), expected, "{rate:?} of {parts}");
        }
    }
}
