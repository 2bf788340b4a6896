//! The delivery guarantee holds with scripts that reject, change, count and send messages, and call a web service.

use crate::series::{check, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions};

fn check_scripts(members: usize, seeds: u64) {
    let options = SimOptions { members, has_scripts: true, ..SimOptions::default() };
    let is_reached = |coverage: &Coverage| {
        has_all(&[
            coverage.kills,
            coverage.resumes,
            coverage.script_requests,
            coverage.script_requests_lost,
            coverage.script_messages,
        ])
    };
    check(seeds, |seed| run_seed(seed, options), is_reached);
}

#[test]
fn guarantees_hold_with_scripts_on_a_single_server() {
    check_scripts(1, seed_count(5, 100));
}

#[test]
fn guarantees_hold_with_scripts_in_a_cluster() {
    check_scripts(3, seed_count(2, 30));
}

/// A client asks to enter a room, and its next message waits for a script while its stream breaks.
#[test]
fn presence_before_a_waiting_message_is_not_duplicated() {
    run_seed(83, SimOptions { members: 1, has_scripts: true, ..SimOptions::default() });
}

/// A script refuses a message on a server that keeps none, and the error is lost with a stream without management.
#[test]
fn refused_message_is_not_awaited_if_its_error_is_lost() {
    run_seed(224, SimOptions { members: 1, has_scripts: true, ..SimOptions::default() });
}

/// The room's gate refuses a line, and the client leaves before the retransmission.
#[test]
fn leave_does_not_overtake_a_line_that_a_full_gate_refused() {
    run_seed(369, SimOptions { members: 1, has_scripts: true, ..SimOptions::default() });
}
