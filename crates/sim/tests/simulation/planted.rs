//! The simulator's checks find bugs that are switched on for the test.

use stentor_engine::Planted;
use stentor_sim::{Options, run};

const SEEDS: u64 = 200;

/// Runs seeds with this bug until a failure contains the expected text.
fn check(members: usize, planted: Planted, expected: &str) {
    let options = Options { members, planted, ..Options::default() };
    let mut failures = Vec::new();
    for seed in 0..SEEDS {
        let Err(failure) = run(seed, options) else { continue };
        if failure.what.contains(expected) {
            return;
        }
        failures.push(failure);
    }
    panic!("{planted:?} was not caught for {expected:?}: {failures:?}");
}

#[test]
fn acknowledgement_before_commit_is_caught() {
    check(1, Planted::ACKNOWLEDGE_BEFORE_COMMIT, "was acknowledged and is nowhere");
}

#[test]
fn missing_deduplication_is_caught() {
    check(1, Planted::SKIP_THE_DEDUPE, "twice in stream");
}

#[test]
fn forgetting_messages_on_disconnect_is_caught() {
    check(1, Planted::FORGET_ON_DISCONNECT, "was acknowledged and is nowhere");
}

#[test]
fn write_by_previous_owner_is_caught() {
    check(3, Planted::IGNORE_THE_EPOCH, "was written in");
}

#[test]
fn message_dropped_by_full_queue_is_caught() {
    check(3, Planted::DROP_WHEN_FULL, "was acknowledged and is nowhere");
}

#[test]
fn resumption_without_resending_is_caught() {
    check(3, Planted::RESUME_WITHOUT_RESENDING, "was acknowledged and is nowhere");
}

#[test]
fn forward_without_predecessor_is_caught() {
    check(3, Planted::FORWARD_WITHOUT_PREDECESSOR, "was acknowledged and is nowhere");
}

#[test]
fn service_after_the_lease_is_caught() {
    check(3, Planted::SERVE_AFTER_THE_LEASE, "serves");
}
