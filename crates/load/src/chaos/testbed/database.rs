//! The database of a run: one PostgreSQL that the tool runs itself, several nodes that a script runs, or the
//! files of a single server.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::ValueEnum;
use tokio::sync::watch;

use super::network::fixed;
use super::nodes::DatabaseCluster;
use super::postgres::TestbedPostgres;

pub(super) const PASSWORD_FILE: &str = "database.password";
/// The maximum number of hosts in the database's URL. Each member has one proxy per host.
pub(super) const HOSTS_MAX: usize = 3;

/// The kinds of database. One of several nodes has the name of its script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StoreKind {
    /// One PostgreSQL
    Postgres,
    /// PostgreSQL on three nodes, with Patroni and etcd
    Patroni,
    /// MongoDB with two shards on three nodes
    Mongodb,
    /// A single server with its default engine
    Fjall,
    /// A single server with sled
    Sled,
}

impl StoreKind {
    pub(crate) fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub(crate) fn has_nodes(self) -> bool {
        matches!(self, Self::Patroni | Self::Mongodb)
    }

    /// Returns whether the store is a folder of a single server.
    pub(crate) fn is_embedded(self) -> bool {
        matches!(self, Self::Fjall | Self::Sled)
    }

    /// The value of `store.engine`.
    pub(super) fn engine(self) -> &'static str {
        match self {
            Self::Postgres | Self::Patroni => "postgres",
            Self::Mongodb => "mongodb",
            Self::Fjall => "fjall",
            Self::Sled => "sled",
        }
    }
}

pub(crate) enum TestbedDatabase {
    Single(Box<TestbedPostgres>),
    MultiNode(DatabaseCluster),
    Embedded,
}

impl TestbedDatabase {
    /// For each host of the URL: the address to which its proxies lead.
    pub(super) fn hosts(&self) -> Vec<watch::Receiver<Vec<SocketAddr>>> {
        match self {
            Self::Single(postgres) => vec![postgres.primary.subscribe()],
            Self::MultiNode(nodes) => nodes.url.hosts.iter().map(|host| fixed(vec![*host])).collect(),
            Self::Embedded => Vec::new(),
        }
    }

    /// The URL for a member with these proxies. Its password is in [`PASSWORD_FILE`]. A single server has none.
    pub(super) fn url(&self, proxies: &[SocketAddr; HOSTS_MAX]) -> Option<String> {
        match self {
            Self::Single(_) => Some(format!("postgresql://stentor@{}/postgres", proxies[0])),
            Self::MultiNode(nodes) => Some(nodes.url.with_proxies(proxies)),
            Self::Embedded => None,
        }
    }

    pub(super) fn logs(&self) -> Vec<PathBuf> {
        match self {
            Self::Single(postgres) => vec![postgres.log()],
            Self::MultiNode(nodes) => nodes.logs(),
            Self::Embedded => Vec::new(),
        }
    }
}
