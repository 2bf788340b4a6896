//! The guarantees hold with several members that share a store.
//!
//! - In fault-free runs, only connections fail now and then. Members drain, leave and return, and no stream is lost.
//! - In other runs, members die, hang, and lose each other and the store. Each of that happens at least five
//!   times while something else is failing, and members also drain and leave.
//!
//! Together, these runs must reach every situation that the checks cover.

use crate::series::{check, has_all, run_seed, seed_count};
use stentor_sim::{Coverage, SimOptions, run};

#[test]
fn guarantees_hold_in_a_fault_free_cluster() {
    let options = SimOptions { members: 3, is_fault_free: true, ..SimOptions::default() };
    let is_reached = |coverage: &Coverage| {
        has_all(&[coverage.moved, coverage.resumes, coverage.streams_moved, coverage.streams_cut])
    };
    check(seed_count(8, 40), |seed| run_seed(seed, options), is_reached);
}

#[test]
fn guarantees_hold_despite_member_faults() {
    let run = |seed| {
        let covered = run_seed(seed, SimOptions { members: 3, ..SimOptions::default() });
        let Coverage { members, users, client_inputs, overlapping, kills, .. } = covered;
        let is_enough =
            members >= 3 && users >= 30 && client_inputs >= 1_000 && overlapping >= 5 && kills >= 1;
        assert!(is_enough, "seed {seed} shows too little:\n{covered}");
        covered
    };
    // Only one seed in some hundred reaches this situation. `crates/cluster/tests` can create it at will.
    const RAREST: &str = "stale events from a previous owner dropped";
    // The first five seeds find each bug that `injected_bugs.rs` plants in such a cluster. The gate runs twice as many.
    check(seed_count(10, 200), run, |coverage| coverage.missing(3).into_iter().all(|name| name == RAREST));
}

/// In this seed, the link to a paused member fills up. The sender aborts a session that cannot be resumed, and dies
/// before the session is told. The session then attaches to the next owner.
#[test]
fn guarantees_hold_if_an_aborted_session_outlives_its_owner() {
    run_seed(287, SimOptions { members: 3, ..SimOptions::default() });
}

/// In this seed, a user moves twice in a row. A session's request to attach to the first owner reaches the second one
/// after the newer request.
#[test]
fn guarantees_hold_if_an_outdated_attach_request_arrives_last() {
    run_seed(518, SimOptions { members: 3, ..SimOptions::default() });
}

/// In this seed, a client goes offline and comes back. Its user entity tells the contacts, and is lost before the
/// session gets the confirmation. The next owner sends both presence stanzas again.
#[test]
fn guarantees_hold_if_unconfirmed_presence_is_replayed() {
    run_seed(863, SimOptions { members: 3, ..SimOptions::default() });
}

#[test]
fn same_seed_gives_same_result() {
    for seed in 0..2 {
        let options = SimOptions { members: 3, ..SimOptions::default() };
        assert_eq!(run(seed, options), run(seed, options), "seed {seed}");
    }
}
