//! Servers whose certificate clients can verify: a single one, a cluster, or Prosody for comparison.

mod certificate;
mod cluster;
mod prosody;
mod stentor;

pub use crate::database::Engine;
pub use cluster::{Cluster, MADE};
pub use stentor::Stentor;

use crate::process::free_address;
use std::io;
use std::net::SocketAddr;
use std::path::Path;

/// The domain that each server under test serves.
pub const DOMAIN: &str = "chat.example";

/// A running server. It ends when this value is dropped.
pub trait Server: Sync {
    /// The address for clients.
    fn address(&self, tls: Tls) -> SocketAddr;

    /// The address for a client that has lost its connection: another member, if there is one.
    fn elsewhere(&self, tls: Tls) -> SocketAddr {
        self.address(tls)
    }

    /// The PEM file of the authority that signed the server's certificate.
    fn authority(&self) -> &Path;

    /// The server's log file.
    fn log(&self) -> &Path;

    /// Kills the server's process and starts it again with the data on disk.
    fn restart(&mut self) -> Result<(), String> {
        Err("this server is not restarted".to_owned())
    }

    /// Creates the account `localpart` at [`DOMAIN`].
    fn add_user(&self, localpart: &str, password: &str) -> Result<(), String>;
}

/// Creates a cluster with these members, on PostgreSQL. No member is started.
///
/// # Errors
/// PostgreSQL is missing, or the cluster cannot be created.
pub fn cluster(names: &[&'static str]) -> Result<Cluster, String> {
    cluster_on(Engine::Postgres, names)
}

/// Creates a cluster with these members, on a database of this kind. No member is started.
///
/// # Errors
/// The database is missing, or the cluster cannot be created.
pub fn cluster_on(engine: Engine, names: &[&'static str]) -> Result<Cluster, String> {
    Cluster::on(engine, names)
}

/// How TLS starts on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tls {
    /// With STARTTLS (RFC 6120 5).
    Starttls,
    /// From the first byte (XEP-0368).
    Direct,
}

/// A free address for each kind of TLS.
#[derive(Clone, Copy, Debug)]
struct Listeners {
    starttls: SocketAddr,
    direct: SocketAddr,
}

impl Listeners {
    fn free() -> io::Result<Self> {
        Ok(Self { starttls: free_address()?, direct: free_address()? })
    }

    fn address(&self, tls: Tls) -> SocketAddr {
        match tls {
            Tls::Starttls => self.starttls,
            Tls::Direct => self.direct,
        }
    }
}

/// The SASL mechanisms that a server offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanisms {
    /// Only SCRAM. So every client that logs in has used it.
    ScramOnly,
    /// SCRAM, and PLAIN inside TLS, for clients that share no SCRAM mechanism with the server.
    PlainToo,
}

/// Starts the server `name`: `stentor`, or `prosody` to check the scenarios themselves against another server.
pub fn start(name: &str, mechanisms: Mechanisms) -> Result<Box<dyn Server>, String> {
    match name {
        "stentor" => Stentor::start(mechanisms).map(|server| Box::new(server) as Box<dyn Server>),
        "prosody" => prosody::Prosody::start(mechanisms).map(|server| Box::new(server) as Box<dyn Server>),
        other => Err(format!("no such server: {other} (stentor, prosody)")),
    }
}
