//! The promises hold between two clusters that speak with each other. The connections between them break, and so do
//! members and their connections. At the end, every acknowledged message has arrived or its sender has an error,
//! nothing more passes between the clusters, and both agree on who is available.

use crate::series::{check, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions};

/// In these runs, small limits meet crashes.
#[test]
fn two_single_servers_agree_after_faults() {
    for seed in [58, 107, 133] {
        let options = SimOptions { is_federated: true, ..SimOptions::default() };
        run_seed(seed, options);
    }
}

/// Every third run is calm.
#[test]
fn two_clusters_agree_after_faults() {
    let run = |number| {
        let (seed, is_fault_free) =
            if number % 3 == 2 { (number / 3, true) } else { (number - number / 3, false) };
        run_seed(seed, SimOptions { members: 3, is_federated: true, is_fault_free, ..SimOptions::default() })
    };
    let is_reached = |it: &Coverage| {
        has_all(&[
            it.kills,
            it.remote_acknowledged,
            it.remote_retries,
            it.remote_errors,
            it.remote_breaks,
            it.remote_contacts,
        ])
    };
    check(seed_count(6, 18), run, is_reached);
}
