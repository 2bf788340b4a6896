//! The resources that a server uses before a test, and the check that it uses no more after the test's clients have
//! left. A server that several cases of a test share is checked after each.

use super::{CheckedServer, address, scaled_count, wait_for};
use crate::client::TestClient;
use crate::metrics::values;

/// Limit on the memory that may stay in use: caches, records of addresses, and memory that the allocator keeps. With
/// the number of connections of S022, the allocator keeps much. `connection_load.rs` checks that further connections
/// add nothing.
const RETAINED_BYTES_MAX: u64 = 24 * 1_024 * 1_024;
/// Files of the store, or connections to it, that may have been opened in the meantime.
const FILES_MAX: usize = 24;
/// Threads that may still run: those for blocking work, such as deriving keys, which end after some seconds, and one
/// of the store.
const POOL_MAX: usize = 4;

/// Entities of the hosts: each host, its service for rooms and its service for nodes. They stay loaded like accounts.
const HOSTS: usize = 6;
/// The entity that stores the audit log. Each command that changes something loads it.
const REGISTRY: usize = 1;

/// A client that logs in after the last test case, and must be served.
const AFTER: &str = "after@example.org/phone";

/// The resources that a server used at the start.
#[derive(Clone, Copy, Debug)]
pub struct ResourceBaseline {
    descriptors: usize,
    threads: usize,
    resident: u64,
}

impl ResourceBaseline {
    pub(super) fn measure(server: &CheckedServer) -> Self {
        Self {
            descriptors: server.descriptors(),
            threads: server.threads(),
            resident: server.resident_bytes(),
        }
    }

    /// Bytes of memory that the server uses beyond the start.
    pub fn memory_growth(&self, server: &CheckedServer) -> u64 {
        server.resident_bytes().saturating_sub(self.resident)
    }

    /// Waits until the server uses no more descriptors, threads, actors and memory than at the start. `clients` is
    /// the number of connections that may still be open.
    pub fn wait_until_restored(&self, server: &CheckedServer, clients: usize) {
        wait_for("descriptors are closed", || server.descriptors() <= self.descriptors + FILES_MAX + clients);
        wait_for("threads end", || server.threads() <= self.threads + POOL_MAX);
        // An account stays loaded for one minute after its last use. Names without an account do not.
        let accounts = server.accounts();
        let most = [
            ("connections", clients),
            ("sessions", clients),
            ("entities", accounts + HOSTS + REGISTRY),
            ("store_write_sets_waiting", 0),
            ("store_queries_waiting", 0),
        ];
        for (name, most) in most {
            let metric = |http| values(http)[&format!("stentor_{name}")];
            wait_for(name, || server.http.is_none_or(|http| metric(http) <= most as f64));
        }
        let kept = self.memory_growth(server);
        assert!(kept < scaled_count(1, 16) as u64 * RETAINED_BYTES_MAX, "{kept} bytes are left behind");
    }

    /// Checks a server after its last test case.
    pub(super) fn assert_restored(&self, server: &CheckedServer) {
        server.ensure_account("after@example.org");
        TestClient::online(server, address("after"), AFTER).echo_headline(AFTER);
        self.wait_until_restored(server, 0);
        println!("{} kB are left behind", self.memory_growth(server) / 1_024);
    }
}
