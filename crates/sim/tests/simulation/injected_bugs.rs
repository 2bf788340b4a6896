//! The simulator's checks find bugs that are injected for the test.

use stentor_engine::InjectedBugs;
use stentor_sim::{SimOptions, run};

const SEEDS: u64 = 200;

/// Runs seeds with this bug until a failure contains the expected text.
fn check(members: usize, injected_bugs: InjectedBugs, expected: &str) {
    check_with(SimOptions { members, injected_bugs, ..SimOptions::default() }, expected);
}

/// Runs a single server with a webhook, push, groups and this bug, until a failure contains the expected text.
fn check_listeners(injected_bugs: InjectedBugs, expected: &str) {
    check_with(SimOptions { has_listeners: true, injected_bugs, ..SimOptions::default() }, expected);
}

/// Runs a single server with scripts and this bug, until a failure contains the expected text.
fn check_scripts(injected_bugs: InjectedBugs, expected: &str) {
    check_with(SimOptions { has_scripts: true, injected_bugs, ..SimOptions::default() }, expected);
}

fn check_with(options: SimOptions, expected: &str) {
    let mut failures = Vec::new();
    for seed in 0..SEEDS {
        let Err(failure) = run(seed, options) else { continue };
        if failure.what.contains(expected) {
            println!("{failure}");
            return;
        }
        failures.push(failure);
    }
    panic!("{options:?} was not caught for {expected:?}: {failures:?}");
}

#[test]
fn acknowledgement_before_commit_is_caught() {
    check(1, InjectedBugs::ACKNOWLEDGE_BEFORE_COMMIT, "was acknowledged and is nowhere");
}

#[test]
fn missing_deduplication_is_caught() {
    check(1, InjectedBugs::SKIP_THE_DEDUPE, "twice in stream");
    // A cluster also repeats the forwards that a removed member had not acknowledged yet.
    check(3, InjectedBugs::SKIP_THE_DEDUPE, "twice");
}

#[test]
fn recipient_committed_alone_is_caught() {
    check(1, InjectedBugs::COMMIT_THE_RECIPIENT_ALONE, "twice");
}

#[test]
fn forgetting_messages_on_disconnect_is_caught() {
    check(1, InjectedBugs::FORGET_ON_DISCONNECT, "was acknowledged and is nowhere");
}

#[test]
fn write_by_previous_owner_is_caught() {
    check(3, InjectedBugs::IGNORE_THE_EPOCH, "was written in");
}

#[test]
fn message_dropped_by_full_queue_is_caught() {
    check(3, InjectedBugs::DROP_WHEN_FULL, "was acknowledged and is nowhere");
}

#[test]
fn resumption_without_resending_is_caught() {
    check(3, InjectedBugs::RESUME_WITHOUT_RESENDING, "was acknowledged and is nowhere");
}

#[test]
fn forward_without_predecessor_is_caught() {
    check(3, InjectedBugs::FORWARD_WITHOUT_PREDECESSOR, "was acknowledged and is nowhere");
}

#[test]
fn unread_message_settled_after_a_move_is_caught() {
    let injected_bugs = InjectedBugs::SETTLE_UNREAD_AFTER_A_MOVE;
    let options = SimOptions { members: 3, is_fault_free: true, injected_bugs, ..SimOptions::default() };
    check_with(SimOptions { has_abandoned_logins: true, ..options }, "was acknowledged and is nowhere");
}

#[test]
fn service_after_the_lease_is_caught() {
    check(3, InjectedBugs::SERVE_AFTER_THE_LEASE, "serves");
}

#[test]
fn renewal_that_reads_no_leases_is_caught() {
    check(3, InjectedBugs::IGNORE_RENEWED_COUNTERS, "asked about a user");
}

#[test]
fn cancelled_settling_is_caught() {
    check(3, InjectedBugs::CANCEL_SETTLING, "is still in");
}

#[test]
fn event_lost_in_a_gap_is_caught() {
    check_listeners(InjectedBugs::QUEUE_AFTER_A_GAP, "the webhook lacks");
}

#[test]
fn push_after_disabling_is_caught() {
    check_listeners(InjectedBugs::DISABLE_PUSH_IN_MEMORY, "after it had disabled push");
}

#[test]
fn contact_kept_after_leaving_is_caught() {
    check_listeners(InjectedBugs::KEEP_CONTACTS_OF_A_GROUP, "by its groups");
}

#[test]
fn write_before_its_level_is_caught() {
    let injected_bugs = InjectedBugs::IGNORE_THE_LEVEL;
    check_with(
        SimOptions { members: 3, has_upgrade: true, injected_bugs, ..SimOptions::default() },
        "before the level allowed it",
    );
}

#[test]
fn relay_that_forgets_its_subscribers_is_caught() {
    let injected_bugs = InjectedBugs::FORGET_RELAYED_SUBSCRIBERS;
    check_with(
        SimOptions { has_devices: true, injected_bugs, ..SimOptions::default() },
        "never got the item",
    );
}

#[test]
fn script_message_accepted_twice_is_caught() {
    check_scripts(InjectedBugs::FORGET_SCRIPT_MESSAGES, "has the script's message about");
}

#[test]
fn effects_of_a_waiting_hook_are_caught() {
    check_scripts(InjectedBugs::APPLY_WAITING_HOOKS, "has the script's message about");
}
