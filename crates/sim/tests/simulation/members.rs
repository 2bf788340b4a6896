//! The promises hold with several members that share a store.
//!
//! - In calm runs, only connections fail now and then. Members leave by plan and return, and no stream is lost.
//! - In 200 other runs, members die, hang, and lose each other and the store. Each of that happens at least five
//!   times while something else is failing, and members also leave by plan.
//!
//! Together, these runs must reach every situation that the checks cover.

use stentor_sim::{Coverage, Options, run};

const SEEDS: u64 = 200;

/// Runs these seeds on two threads. Returns the situations that they reached.
fn check(
    seeds: std::ops::Range<u64>,
    options: Options,
    judge: impl Fn(u64, &Coverage) + Copy + Send + 'static,
) -> Coverage {
    let half = |part: u64| {
        let seeds = seeds.clone();
        std::thread::spawn(move || {
            let mut coverage = Coverage::default();
            for seed in seeds.filter(|seed| seed % 2 == part) {
                match run(seed, options) {
                    Ok(covered) => {
                        judge(seed, &covered);
                        coverage.add(&covered);
                    }
                    Err(failure) => panic!("{failure}"),
                }
            }
            coverage
        })
    };
    let mut coverage = Coverage::default();
    for thread in [half(0), half(1)] {
        coverage.add(&thread.join().unwrap_or_else(|failure| std::panic::resume_unwind(failure)));
    }
    println!("{} seeds\n{coverage}", seeds.count());
    coverage
}

#[test]
fn promises_hold_in_a_calm_cluster() {
    let options = Options { members: 3, is_calm: true, ..Options::default() };
    let coverage = check(0..40, options, |_, _| {});
    let counts = [coverage.moved, coverage.resumes, coverage.streams_moved, coverage.streams_cut];
    assert!(counts.iter().all(|count| *count > 0), "{coverage}");
}

#[test]
fn promises_hold_despite_member_faults() {
    let options = Options { members: 3, ..Options::default() };
    let coverage = check(0..SEEDS, options, |seed, covered| {
        let Coverage { members, users, said, overlapping, kills, .. } = *covered;
        let is_enough = members >= 3 && users >= 30 && said >= 1_000 && overlapping >= 5 && kills >= 1;
        assert!(is_enough, "seed {seed} shows too little:\n{covered}");
    });
    // Only one seed in some hundred reaches this situation. `crates/cluster/tests` can create it at will.
    const RAREST: &str = "things that an owner of before said, dropped";
    let missing: Vec<_> = coverage.missing(3).into_iter().filter(|name| *name != RAREST).collect();
    assert_eq!(missing, Vec::<&str>::new(), "never came about");
}

#[test]
fn a_seed_replays() {
    for seed in 0..2 {
        let options = Options { members: 3, ..Options::default() };
        assert_eq!(run(seed, options), run(seed, options), "seed {seed}");
    }
}
