//! The guarantees hold when clients use carbons and a durable node with relays. Each device that has subscribed gets
//! each item in order, or the notice of a gap, and no other device does. No stream gets a message, its copy or an item twice.

use crate::series::{self, has_all, run_seed};
use stentor_sim::{Coverage, SimOptions};

fn check(members: usize, seeds: u64) {
    let options = SimOptions { members, has_devices: true, ..SimOptions::default() };
    let is_reached = |coverage: &Coverage| {
        let Coverage { carbons, relayed, renewals, last_items, gap_notices, kills, .. } = *coverage;
        // Only single servers have small inboxes.
        has_all(&[carbons, relayed, renewals, last_items, kills]) && (members > 1 || gap_notices > 0)
    };
    series::check(seeds, |seed| run_seed(seed, options), is_reached);
}

#[test]
fn single_server_delivers_items_and_carbons_to_devices() {
    check(1, 20);
}

#[test]
fn cluster_delivers_items_and_carbons_to_devices() {
    check(3, 4);
}

/// A last item waits at the former owner of its subscriber's slot, while the next item goes to the new owner.
#[test]
fn last_item_does_not_follow_a_newer_item_when_a_slot_moves() {
    run_seed(81, SimOptions { members: 3, has_devices: true, ..SimOptions::default() });
}

/// The server crashes while a relay holds more notifications for an account than its inbox has room for.
#[test]
fn relay_delivers_its_backlog_after_a_restart() {
    run_seed(139, SimOptions { members: 1, has_devices: true, ..SimOptions::default() });
}
