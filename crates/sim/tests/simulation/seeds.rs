//! The promises hold for a single server. Together, the runs reach every situation that the checks cover.

use crate::series::{check, many, passing};
use stentor_sim::{Options, run};

#[test]
fn the_promises_hold() {
    check(many(50, 200), |seed| passing(seed, Options::default()), |coverage| coverage.missing(1).is_empty());
}

#[test]
fn a_seed_replays() {
    for seed in 0..4 {
        assert_eq!(run(seed, Options::default()), run(seed, Options::default()), "seed {seed}");
    }
}
