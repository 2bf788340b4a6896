//! The promises hold between two clusters that speak with each other. The connections between them break, and so do
//! members and their connections. At the end, every acknowledged message has arrived or its sender has an error,
//! nothing more passes between the clusters, and both agree on who is available.

use stentor_sim::{Coverage, Options, run};

/// Runs these seeds on two threads, and returns the situations that they reached.
fn check(seeds: std::ops::Range<u64>, is_calm: bool) -> Coverage {
    let options = Options { members: 3, is_federated: true, is_calm, ..Options::default() };
    let half = |part: u64| {
        let seeds = seeds.clone().filter(move |seed| seed % 2 == part);
        std::thread::spawn(move || {
            seeds.fold(Coverage::default(), |mut coverage, seed| {
                coverage.add(&run(seed, options).unwrap_or_else(|failure| panic!("{failure}")));
                coverage
            })
        })
    };
    let mut coverage = Coverage::default();
    for thread in [half(0), half(1)] {
        coverage.add(&thread.join().unwrap_or_else(|failure| std::panic::resume_unwind(failure)));
    }
    println!("{coverage}");
    coverage
}

/// In these runs, small limits meet crashes.
#[test]
fn two_single_servers_agree_after_faults() {
    for seed in [58, 107, 133] {
        let options = Options { is_federated: true, ..Options::default() };
        run(seed, options).unwrap_or_else(|failure| panic!("{failure}"));
    }
}

#[test]
fn two_clusters_agree_after_faults() {
    let mut coverage = check(0..12, false);
    assert!(coverage.kills > 0, "{coverage}");
    coverage.add(&check(0..6, true));
    let counts = [
        coverage.abroad,
        coverage.abroad_again,
        coverage.abroad_errors,
        coverage.abroad_breaks,
        coverage.abroad_contacts,
    ];
    assert!(counts.iter().all(|count| *count > 0), "{coverage}");
}
