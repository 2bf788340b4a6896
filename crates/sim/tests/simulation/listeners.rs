//! Webhooks, push and groups keep their promises, also while the format level rises.

use crate::series::{check, has_all, many, passing};
use stentor_sim::{Coverage, Options};

fn check_listeners(members: usize, seeds: u64) {
    let options = Options { members, has_listeners: true, ..Options::default() };
    let is_reached = |it: &Coverage| {
        has_all(&[
            it.kills,
            it.events,
            it.events_again,
            it.phones_woken,
            it.phones_disabled,
            it.shares,
            it.shares_lost,
        ])
    };
    check(seeds, |seed| passing(seed, options), is_reached);
}

#[test]
fn listeners_of_a_single_server_keep_their_promises() {
    check_listeners(1, many(5, 100));
}

#[test]
fn listeners_in_a_cluster_keep_their_promises() {
    check_listeners(3, many(1, 30));
}

#[test]
fn level_rises_only_without_old_members() {
    let options = Options { members: 3, has_upgrade: true, ..Options::default() };
    let is_reached = |it: &Coverage| has_all(&[it.raises_refused, it.raises, it.events]);
    check(many(1, 30), |seed| passing(seed, options), is_reached);
}
