//! Servers whose certificate clients can verify: a single one, a cluster, or Prosody for comparison.

mod certificate;
mod cluster;
mod prosody;
mod stentor;

pub use crate::database::DatabaseEngine;
pub use cluster::{INITIAL_CA_FOLDER, TestCluster};
pub use stentor::StandaloneServer;

use crate::process::free_address;
use std::io;
use std::net::SocketAddr;
use std::path::Path;

/// The domain that each server under test serves.
pub const DOMAIN: &str = "chat.example";

/// A running server. It ends when this value is dropped.
pub trait TestServer: Sync {
    /// The address for clients.
    fn address(&self, tls: TlsMode) -> SocketAddr;

    /// The address for a client that has lost its connection: another member, if there is one.
    fn fallback_address(&self, tls: TlsMode) -> SocketAddr {
        self.address(tls)
    }

    /// The PEM file of the CA that signed the server's certificate.
    fn ca_file(&self) -> &Path;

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
pub fn cluster(names: &[&'static str]) -> Result<TestCluster, String> {
    cluster_on(DatabaseEngine::Postgres, names)
}

/// Creates a cluster with these members, on a database of this kind. No member is started.
///
/// # Errors
/// The database is missing, or the cluster cannot be created.
pub fn cluster_on(engine: DatabaseEngine, names: &[&'static str]) -> Result<TestCluster, String> {
    TestCluster::with_engine(engine, names)
}

/// How TLS starts on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsMode {
    /// With STARTTLS (RFC 6120 5).
    Starttls,
    /// From the first byte (XEP-0368).
    Direct,
}

/// A free address for each kind of TLS.
#[derive(Clone, Copy, Debug)]
struct ClientPorts {
    starttls: SocketAddr,
    direct: SocketAddr,
}

impl ClientPorts {
    fn free() -> io::Result<Self> {
        Ok(Self { starttls: free_address()?, direct: free_address()? })
    }

    fn address(&self, tls: TlsMode) -> SocketAddr {
        match tls {
            TlsMode::Starttls => self.starttls,
            TlsMode::Direct => self.direct,
        }
    }
}

/// The SASL mechanisms that a server offers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OfferedMechanisms {
    /// Only SCRAM. So every client that logs in has used it.
    ScramOnly,
    /// SCRAM, and PLAIN inside TLS, for clients that share no SCRAM mechanism with the server.
    PlainToo,
}

/// Starts the server `name`: `stentor`, or `prosody` to check the scenarios themselves against another server.
pub fn start(name: &str, mechanisms: OfferedMechanisms) -> Result<Box<dyn TestServer>, String> {
    match name {
        "stentor" => {
            StandaloneServer::start(mechanisms).map(|server| Box::new(server) as Box<dyn TestServer>)
        }
        "prosody" => {
            prosody::ProsodyServer::start(mechanisms).map(|server| Box::new(server) as Box<dyn TestServer>)
        }
        other => Err(format!("no such server: {other} (stentor, prosody)")),
    }
}
