//! The guarantees hold for a single server. Together, the runs reach every situation that the checks cover.

use crate::series::{check, run_seed, seed_count};
use stentor_sim::{SimOptions, run};

#[test]
fn guarantees_hold_on_a_single_server() {
    // The first 70 seeds find each bug that `injected_bugs.rs` plants in such a server.
    check(
        seed_count(70, 200),
        |seed| run_seed(seed, SimOptions::default()),
        |coverage| coverage.missing(1).is_empty(),
    );
}

#[test]
fn same_seed_gives_same_result() {
    for seed in 0..4 {
        assert_eq!(run(seed, SimOptions::default()), run(seed, SimOptions::default()), "seed {seed}");
    }
}
