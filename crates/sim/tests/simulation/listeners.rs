//! The guarantees of webhooks, push and groups hold, also while the format level rises.

use crate::series::{check, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions};

fn check_listeners(members: usize, seeds: u64) {
    let options = SimOptions { members, has_listeners: true, ..SimOptions::default() };
    let is_reached = |coverage: &Coverage| {
        has_all(&[
            coverage.kills,
            coverage.events,
            coverage.events_again,
            coverage.phones_woken,
            coverage.phones_disabled,
            coverage.shares,
            coverage.shares_lost,
        ])
    };
    check(seeds, |seed| run_seed(seed, options), is_reached);
}

#[test]
fn listener_guarantees_hold_on_a_single_server() {
    check_listeners(1, seed_count(5, 100));
}

#[test]
fn listener_guarantees_hold_in_a_cluster() {
    check_listeners(3, seed_count(1, 30));
}

#[test]
fn level_rises_only_without_old_members() {
    let options = SimOptions { members: 3, has_upgrade: true, ..SimOptions::default() };
    let is_reached =
        |coverage: &Coverage| has_all(&[coverage.raises_refused, coverage.raises, coverage.events]);
    check(seed_count(1, 30), |seed| run_seed(seed, options), is_reached);
}
