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

/// Every third run is free of faults.
#[test]
fn two_clusters_agree_after_faults() {
    // Errors between the clusters are rare. Without a seed that has them, the series would need about 90 runs.
    const SEED_WITH_ERRORS: u64 = 62;
    let run = |number: u64| {
        let (seed, is_fault_free) = match number.checked_sub(1) {
            None => (SEED_WITH_ERRORS, false),
            Some(number) if number % 3 == 2 => (number / 3, true),
            Some(number) => (number - number / 3, false),
        };
        run_seed(seed, SimOptions { members: 3, is_federated: true, is_fault_free, ..SimOptions::default() })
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
    check(seed_count(7, 19), run, is_reached);
}
