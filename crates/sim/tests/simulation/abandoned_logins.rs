//! The guarantees hold when clients bind a resource, and then neither read nor send. A message to such a resource
//! reaches a later login, however the session ends and wherever the account moves.

use crate::series::{self, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions};

fn check(members: usize, seeds: u64) {
    let options = SimOptions { members, has_abandoned_logins: true, ..SimOptions::default() };
    let is_reached = |coverage: &Coverage| has_all(&[coverage.abandoned_logins, coverage.attached]);
    series::check(seeds, |seed| run_seed(seed, options), is_reached);
}

#[test]
fn single_server_keeps_the_messages_of_abandoned_logins() {
    check(1, seed_count(5, 100));
}

#[test]
fn cluster_keeps_the_messages_of_abandoned_logins() {
    check(3, seed_count(2, 40));
}
