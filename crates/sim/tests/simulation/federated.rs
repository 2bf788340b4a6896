//! The guarantees hold between two federated clusters. The connections between them break, and so do
//! members and their connections. At the end, every acknowledged message has arrived or its sender has an error,
//! nothing more passes between the clusters, and both agree on who is available.

use crate::series::{check, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions};

/// These seeds combine small limits with crashes.
#[test]
fn two_single_servers_agree_after_faults() {
    for seed in [58, 107, 133] {
        let options = SimOptions { is_federated: true, ..SimOptions::default() };
        run_seed(seed, options);
    }
}

/// Of each three runs, one has small inboxes and one is free of faults. Without small inboxes, only about one run in a
/// hundred has an error between the clusters.
#[test]
fn two_clusters_agree_after_faults() {
    let run = |seed: u64| {
        let options = SimOptions {
            members: 3,
            is_federated: true,
            has_small_inboxes: seed % 3 == 1,
            is_fault_free: seed % 3 == 2,
            ..SimOptions::default()
        };
        run_seed(seed, options)
    };
    let is_reached = |coverage: &Coverage| {
        has_all(&[
            coverage.kills,
            coverage.remote_acknowledged,
            coverage.remote_retries,
            coverage.remote_errors,
            coverage.remote_breaks,
            coverage.remote_contacts,
        ])
    };
    check(seed_count(3, 19), run, is_reached);
}
