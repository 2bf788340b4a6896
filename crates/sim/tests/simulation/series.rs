//! A series of seeds, and the situations that they reach.

use stentor_sim::{Coverage, SimOptions, run};

/// The maximum number of seeds in a series.
const SEEDS_MAX: u64 = 200;

/// The number of seeds: `gate` by default, and `full` with `STENTOR_FULL=1`.
pub(crate) fn seed_count(gate: u64, full: u64) -> u64 {
    if std::env::var_os("STENTOR_FULL").is_some() { full } else { gate }
}

/// Runs a seed, and panics if a guarantee is violated.
pub(crate) fn run_seed(seed: u64, options: SimOptions) -> Coverage {
    run(seed, options).unwrap_or_else(|failure| panic!("{failure}"))
}

/// Runs `seeds` seeds, and then further ones until the coverage is reached. A change of the server changes
/// what a seed does, so a short series of a fixed length would miss a rare situation now and then.
pub(crate) fn check(seeds: u64, run: impl Fn(u64) -> Coverage, is_reached: impl Fn(&Coverage) -> bool) {
    let mut coverage = Coverage::default();
    for seed in 0..SEEDS_MAX {
        coverage.add(&run(seed));
        if seed + 1 >= seeds && is_reached(&coverage) {
            println!("{} seeds\n{coverage}", seed + 1);
            return;
        }
    }
    panic!("a situation never came about in {SEEDS_MAX} seeds:\n{coverage}");
}

/// True if no count is zero.
pub(crate) fn has_all(counts: &[u64]) -> bool {
    !counts.contains(&0)
}
