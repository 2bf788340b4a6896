//! The promises hold when clients use carbons and a durable node. Each device that has subscribed gets each item, and
//! no other device does. No stream gets a message, its copy or an item twice.

use stentor_sim::{Coverage, Options, run};

fn check(members: usize, seeds: u64) {
    let mut coverage = Coverage::default();
    for seed in 0..seeds {
        let options = Options { members, has_devices: true, ..Options::default() };
        coverage.add(&run(seed, options).unwrap_or_else(|failure| panic!("{failure}")));
    }
    assert!(coverage.carbons > 0 && coverage.notifications > 0 && coverage.kills > 0, "{coverage}");
}

#[test]
fn devices_of_a_single_server_get_everything() {
    check(1, 20);
}

#[test]
fn devices_in_a_cluster_get_everything() {
    check(3, 4);
}
