//! A large cluster: what it costs the register when a member comes or goes, and how even the shares are.

use super::world::World;
use stentor_cluster::limits::SHARE_PERCENT_MAX;
use stentor_engine::Slot;

/// Runs until the table has these many members, and has not changed for a while.
fn rest(world: &mut World, members: usize) {
    world.until("all are members", |world| world.register.table.members().len() == members);
    for _ in 0..60 {
        let version = world.register.table.version();
        world.run(2_000);
        if world.register.table.version() == version && world.is_quiet() {
            return;
        }
    }
    panic!("the table does not come to rest");
}

/// Checks the shares, and the costs since the last call.
fn check(world: &mut World, event: &str) {
    let (table, costs) = (&world.register.table, std::mem::take(&mut world.register.costs));
    let (members, slots) = (table.members().len(), usize::from(Slot::COUNT));
    let shares: Vec<usize> = table.members().keys().map(|id| table.slots_of(*id).count()).collect();
    let fullest = *shares.iter().max().unwrap();
    println!("{event}: {members} members, the fullest has {fullest} slots, {costs:?}");
    assert_eq!(shares.iter().sum::<usize>(), slots);
    assert!(fullest * members * 100 <= slots * SHARE_PERCENT_MAX as usize, "{event}: {fullest}");
    assert_eq!(costs.refused, 0, "{event}: {costs:?}");
    assert!(costs.changes <= 2 * members, "{event}: {costs:?}");
    assert!(costs.moved <= slots / members + 100, "{event}: {costs:?}");
    // Only a new member reads the whole table. The others read a moved slot again only if their own change overtook
    // the answer.
    assert!(costs.slots_read <= slots + 2 * members * costs.moved, "{event}: {costs:?}");
}

#[test]
fn one_member_of_many_comes_and_goes_cheaply() {
    let members = if std::env::var_os("STENTOR_FULL").is_some() { 100 } else { 30 };
    let mut world = World::new(1);
    world.is_calm = true;
    for number in 1..members {
        world.start(&format!("m{number}"));
    }
    rest(&mut world, members - 1);
    println!("the start, by {} ms: {:?}", world.now, std::mem::take(&mut world.register.costs));
    world.start("last");
    rest(&mut world, members);
    check(&mut world, "a member joins");
    world.kill(3);
    let died = world.now;
    world.until("it is removed", |world| world.register.table.members().len() < members);
    world.until("its slots are served", |world| world.is_current() && world.is_gathered());
    world.check(world.now - died < 5_000, || format!("it took {} ms", world.now - died));
    rest(&mut world, members - 1);
    check(&mut world, "a member dies");
}
