//! The promises hold between two clusters that speak with each other. The connections between them break, and so do
//! members and their connections. At the end, every acknowledged message has arrived or its sender has an error,
//! nothing more passes between the clusters, and both agree on who is available.

use crate::series::{check, has_all, many, passing};
use stentor_sim::{Coverage, Options};

/// In these runs, small limits meet crashes.
#[test]
fn two_single_servers_agree_after_faults() {
    for seed in [58, 107, 133] {
        let options = Options { is_federated: true, ..Options::default() };
        passing(seed, options);
    }
}

/// Every third run is calm.
#[test]
fn two_clusters_agree_after_faults() {
    let run = |number| {
        let (seed, is_calm) = if number % 3 == 2 { (number / 3, true) } else { (number - number / 3, false) };
        passing(seed, Options { members: 3, is_federated: true, is_calm, ..Options::default() })
    };
    let is_reached = |it: &Coverage| {
        has_all(&[
            it.kills,
            it.abroad,
            it.abroad_again,
            it.abroad_errors,
            it.abroad_breaks,
            it.abroad_contacts,
        ])
    };
    check(many(6, 18), run, is_reached);
}
