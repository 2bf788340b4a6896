//! A large cluster: the load on the register when a member joins or leaves, and how evenly the slots are shared.

use super::world::CoordinatorHarness;
use stentor_cluster::limits::SHARE_PERCENT_MAX;
use stentor_engine::Slot;

/// Runs until the table has these many members, and has not changed for a while.
fn run_until_stable(harness: &mut CoordinatorHarness, members: usize) {
    harness.until("all are members", |harness| harness.register.table.members().len() == members);
    for _ in 0..60 {
        let version = harness.register.table.version();
        harness.run(2_000);
        if harness.register.table.version() == version && harness.is_idle() {
            return;
        }
    }
    panic!("the table does not come to rest");
}

/// Checks the shares, and the costs since the last call.
fn check(harness: &mut CoordinatorHarness, event: &str) {
    let table = &harness.register.table;
    let costs = std::mem::take(&mut harness.register.costs);
    let members = table.members().len();
    let slots = usize::from(Slot::COUNT);
    let shares: Vec<usize> = table.members().keys().map(|id| table.slots_of(*id).count()).collect();
    let fullest = *shares.iter().max().unwrap();
    println!("{event}: {members} members, the fullest has {fullest} slots, {costs:?}");
    assert_eq!(shares.iter().sum::<usize>(), slots);
    assert!(fullest * members * 100 <= slots * SHARE_PERCENT_MAX as usize, "{event}: {fullest}");
    assert_eq!(costs.refused, 0, "{event}: {costs:?}");
    assert!(costs.changes <= 2 * members, "{event}: {costs:?}");
    assert!(costs.moved <= slots / members + 100, "{event}: {costs:?}");
    // Only a new member reads the whole table. The others read a moved slot again only if their own change overtook
    // the response.
    assert!(costs.slots_read <= slots + 2 * members * costs.moved, "{event}: {costs:?}");
}

#[test]
fn join_and_death_in_a_large_cluster_cost_few_table_changes() {
    let members = if std::env::var_os("STENTOR_FULL").is_some() { 100 } else { 30 };
    let mut harness = CoordinatorHarness::new(1);
    harness.is_reliable = true;
    for number in 1..members {
        harness.start(&format!("m{number}"));
    }
    run_until_stable(&mut harness, members - 1);
    println!("the start, by {} ms: {:?}", harness.now, std::mem::take(&mut harness.register.costs));
    harness.start("last");
    run_until_stable(&mut harness, members);
    check(&mut harness, "a member joins");
    harness.kill(3);
    let died = harness.now;
    harness.until("it is removed", |harness| harness.register.table.members().len() < members);
    harness.until("its slots are served", |harness| harness.is_current() && harness.is_gathered());
    harness.check(harness.now - died < 5_000, || format!("it took {} ms", harness.now - died));
    run_until_stable(&mut harness, members - 1);
    check(&mut harness, "a member dies");
}
