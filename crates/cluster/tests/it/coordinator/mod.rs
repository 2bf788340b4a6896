//! Slot coordinators with a register, delayed links, different clocks and a store that fails. A failure names its seed.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod large_cluster;
mod process;
mod register;
mod world;

use process::info;
use stentor_cluster::ClusterMembershipEnd;
use stentor_cluster::limits::{FENCE_TIMEOUT_MS, RENEW_INTERVAL_MS, UNREACHABLE_TIMEOUT_MS};
use stentor_engine::{RegistryRequest, RoutingTableChange, Slot};
use world::{CoordinatorHarness, StoreHealth};

const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

fn settled(seed: u64, names: &[&str]) -> CoordinatorHarness {
    let mut harness = CoordinatorHarness::new(seed);
    for name in names {
        harness.start(name);
    }
    harness.until("all have their share", CoordinatorHarness::is_settled);
    harness
}

/// Causes random faults for a while, then ends them. The cluster must recover, and then change nothing more.
fn run_random_faults(seed: u64) {
    let mut harness = CoordinatorHarness::new(seed);
    for name in NAMES.iter().take(1 + seed as usize % 5) {
        harness.start(name);
    }
    let mut store_until = 0;
    for _ in 0..40 {
        let pause = harness.random.between(50, 4_000);
        let kind = harness.random.between(0, 9);
        harness.run(pause);
        harness.revive();
        if harness.now >= store_until {
            harness.store = StoreHealth::Up;
        }
        let alive = harness.alive();
        let Some(at) = harness.random.pick(&alive) else {
            harness.start("a");
            continue;
        };
        match kind {
            0 | 1 => harness.kill(at),
            2 | 3 => harness.processes[at].paused = harness.now + harness.random.between(100, 9_000),
            4 => {
                harness.store =
                    if harness.random.chance(50) { StoreHealth::Failing } else { StoreHealth::Hanging };
                store_until = harness.now + harness.random.between(100, 12_000);
            }
            5 if alive.len() > 1 => {
                let clock = harness.processes[at].clock(harness.now);
                harness.processes[at].is_draining = true;
                harness.processes[at].coordinator.drain(clock);
            }
            6 => {
                let others = harness.processes[at].table.members().keys().copied().collect::<Vec<_>>();
                if let Some(other) = harness.random.pick(&others) {
                    let is_linked = harness.random.chance(50);
                    harness.link(at, other, is_linked);
                }
            }
            _ => {
                let is_used = |name: &&str| {
                    harness.alive().iter().any(|at| &*harness.processes[*at].info.name == *name)
                };
                let free: Vec<_> = NAMES.into_iter().filter(|name| !is_used(name)).collect();
                if let Some(name) = harness.random.pick(&free) {
                    harness.start(name);
                }
            }
        }
    }
    harness.store = StoreHealth::Up;
    for _ in 0..20 {
        harness.run(1_000);
        harness.revive();
    }
    if harness.alive().is_empty() {
        harness.start("a");
    }
    for at in harness.alive() {
        let members: Vec<_> = harness.register.table.members().keys().copied().collect();
        for member in members {
            harness.link(at, member, true);
        }
    }
    harness.until("all is well again", |harness| {
        let is_drained = |at: &usize| !harness.processes[*at].is_draining;
        harness.is_settled() && harness.alive().iter().all(is_drained)
    });
    // A few slots may still be moving to their new owners.
    harness.run(10_000);
    let version = harness.register.table.version();
    harness.run(20_000);
    harness.check(harness.register.table.version() == version, || "it changes without a reason".into());
    harness.check(harness.is_settled(), || "and not all is well".into());
}

#[test]
fn cluster_recovers_from_random_faults() {
    for seed in 0..8 {
        run_random_faults(seed);
    }
}

#[test]
fn store_outage_moves_no_slots() {
    for (seed, store) in [
        (1, StoreHealth::Failing),
        (2, StoreHealth::Hanging),
        (3, StoreHealth::Failing),
        (4, StoreHealth::Hanging),
        (5, StoreHealth::ReadOnly),
        (6, StoreHealth::ReadOnly),
    ] {
        let mut world = settled(seed, &NAMES[..4]);
        let version = world.register.table.version();
        world.store = store;
        world.run(20_000);
        let releases =
            world.processes.iter().any(|process| process.coordinator.may_release(process.clock(world.now)));
        world.check(!releases, || "somebody releases effects without a lease".into());
        world.store = StoreHealth::Up;
        world.run(20_000);
        world.check(world.register.table.version() == version, || "something has moved".into());
        world.check(world.is_settled(), || "not everybody goes on".into());
    }
}

/// A stand-by database was promoted without the last changes. Other changes may have been made since.
#[test]
fn members_rejoin_after_the_store_lost_their_table() {
    for (seed, changes_since) in [(12, 0), (13, 1), (14, 2), (15, 9)] {
        let mut harness = settled(seed, &NAMES[..3]);
        let mut older = harness.register.clone();
        harness.start("d");
        harness.until("the fourth has its share", CoordinatorHarness::is_settled);
        let lost = harness.register.table.version() - older.table.version();
        for number in 0..changes_since.min(lost + 1) {
            older.handle(&RegistryRequest::Join(info(&format!("since{number}"))));
        }
        harness.store = StoreHealth::Hanging;
        harness.run(3_000);
        harness.register = older;
        harness.store = StoreHealth::Up;
        harness.kill(1);
        for _ in 0..15 {
            harness.run(1_000);
            harness.revive();
        }
        harness.until("all have their share again", CoordinatorHarness::is_settled);
    }
}

#[test]
fn simultaneous_deaths_need_few_table_changes() {
    let mut harness = settled(5, &NAMES[..5]);
    let version = harness.register.table.version();
    for at in 1..4 {
        harness.kill(at);
    }
    let died = harness.now;
    harness.until("the others have all", |harness| {
        let owners =
            |slot| harness.register.table.owner(slot).member.and_then(|id| harness.register.table.member(id));
        harness.register.table.members().len() == 2 && Slot::all().all(|slot| owners(slot).is_some())
    });
    harness.check(harness.now - died < 6_000, || format!("it took {} ms", harness.now - died));
    harness.check(harness.register.table.version() - version <= 3, || "each was taken out alone".into());
    harness.until("they have their share", CoordinatorHarness::is_settled);
}

#[test]
fn renewals_alone_find_a_dead_member_in_time() {
    for seed in 0..20 {
        let mut harness = settled(seed, &["a", "b", "c"]);
        harness.register.costs.lease_readings = 0;
        harness.run(10_000 + 25 * seed);
        assert_eq!(harness.register.costs.lease_readings, 0, "seed {seed}");
        harness.kill(2);
        let killed_at = harness.now;
        harness.until("the member is removed", |harness| harness.register.table.members().len() == 2);
        let limit = FENCE_TIMEOUT_MS + 2 * RENEW_INTERVAL_MS;
        assert!(harness.now - killed_at <= limit, "seed {seed}: {} ms", harness.now - killed_at);
    }
}

#[test]
fn restarted_member_gets_its_slots_back() {
    let mut harness = settled(6, &NAMES[..3]);
    let id = harness.processes[1].id.unwrap();
    let had: Vec<_> = harness.register.table.slots_of(id).collect();
    harness.kill(1);
    let at = harness.start("b");
    harness.until("it is back", CoordinatorHarness::is_settled);
    let id = harness.processes[at].id.unwrap();
    assert_eq!(harness.register.table.slots_of(id).collect::<Vec<_>>(), had);
}

#[test]
fn drained_member_leaves_without_slots() {
    let mut harness = settled(7, &NAMES[..3]);
    let clock = harness.processes[0].clock(harness.now);
    let id = harness.processes[0].id.unwrap();
    harness.processes[0].coordinator.drain(clock);
    harness.until("it has drained", |harness| harness.processes[0].has_drained);
    for other in &harness.processes[1..] {
        assert_eq!(other.table.slots_of(id).count(), 0, "nobody sends it anything more");
    }
    harness.until("it has left", |harness| harness.processes[0].ending == Some(ClusterMembershipEnd::Left));
    harness.until("the others have their share", CoordinatorHarness::is_settled);
    // The remaining members leave too. Then a new one starts, and gets all slots.
    for at in [1, 2] {
        let clock = harness.processes[at].clock(harness.now);
        harness.processes[at].coordinator.drain(clock);
        harness
            .until("it has left", |harness| harness.processes[at].ending == Some(ClusterMembershipEnd::Left));
    }
    assert!(harness.register.table.members().is_empty());
    harness.start("d");
    harness.until("it has all", CoordinatorHarness::is_settled);
}

/// An example is a member whose certificate the others do not trust.
#[test]
fn unreachable_member_does_not_block_takeover() {
    (11..21).for_each(take_over_beside_unreachable_member);
}

fn take_over_beside_unreachable_member(seed: u64) {
    let mut harness = settled(seed, &NAMES[..4]);
    // A lost message would cost a timeout of its own.
    harness.is_reliable = true;
    let at = harness.start("f");
    harness.processes[at].is_isolated = true;
    harness.until("it is a member", |harness| harness.processes[at].id.is_some());
    harness.run(UNREACHABLE_TIMEOUT_MS + 2_000);
    let have_all = |harness: &CoordinatorHarness| {
        let alive = harness.alive();
        alive.iter().all(|at| harness.processes[*at].gathering.is_empty())
            && alive
                .iter()
                .map(|at| Slot::all().filter(|slot| harness.processes[*at].owns(*slot)).count())
                .sum::<usize>()
                == usize::from(Slot::COUNT)
    };
    harness.kill(0);
    let died = harness.now;
    harness.until("the others have all", have_all);
    harness.check(harness.now - died < 7_000, || format!("it took {} ms", harness.now - died));
    // The same member does not delay one that drains.
    let clock = harness.processes[1].clock(harness.now);
    harness.processes[1].coordinator.drain(clock);
    let began = harness.now;
    harness.until("it has left", |harness| harness.processes[1].ending == Some(ClusterMembershipEnd::Left));
    harness.check(harness.now - began < 8_000, || format!("to leave took {} ms", harness.now - began));
}

/// The two that are cut off from each other both reach the store, so neither is removed.
#[test]
fn lost_link_does_not_delay_takeover() {
    for (seed, before) in [(16, 0), (17, 20_000)] {
        let mut world = settled(seed, &NAMES[..4]);
        world.is_reliable = true;
        world.run(5_000);
        world.cut(0, 2);
        world.run(before);
        world.kill(1);
        let died = world.now;
        world.until("it is removed", |world| world.register.table.members().len() == 3);
        world.until("its slots are served", |world| world.is_current() && world.is_gathered());
        world.check(world.now - died < 5_500, || format!("it took {} ms", world.now - died));
    }
}

/// The store is replaced so quickly that no request fails, and is at a higher version before a member reads it.
#[test]
fn difference_to_another_history_is_not_applied() {
    let mut harness = settled(18, &NAMES[..2]);
    harness.run(5_000);
    let mut other = harness.register.clone();
    let id = harness.processes[0].id.unwrap();
    let mut own = other.table.slots_of(id).collect::<Vec<_>>().into_iter();
    let mut next_epoch = |register: &mut register::MemoryRegister| {
        let base_version = register.table.version();
        let moves = vec![(own.next().unwrap(), id)];
        register.handle(&RegistryRequest::Change(RoutingTableChange {
            base_version,
            moves,
            ..RoutingTableChange::default()
        }));
    };
    next_epoch(&mut harness.register);
    harness.until("all have the change", CoordinatorHarness::is_current);
    next_epoch(&mut other);
    next_epoch(&mut other);
    harness.register = other;
    harness.until("all have the newer table", CoordinatorHarness::is_current);
    assert!(harness.processes.iter().all(|process| *process.table == harness.register.table));
}

#[test]
fn refused_member_reports_the_reason() {
    let mut world = settled(8, &NAMES[..2]);
    let version = world.register.table.version();
    let named = |name: &str| info(name);
    let expected = [
        (named("a"), ClusterMembershipEnd::NameInUse { name: "a".into() }),
        (
            stentor_engine::ClusterMemberInfo { settings_digest: 8, ..named("c") },
            ClusterMembershipEnd::SettingsDiffer {
                name: "c".into(),
                other: "a".into(),
                theirs: named("a").settings_digest,
            },
        ),
        (
            stentor_engine::ClusterMemberInfo { wire_versions: (2, 3), ..named("c") },
            ClusterMembershipEnd::WireDiffers {
                name: "c".into(),
                ours: (2, 3),
                other: "a".into(),
                theirs: (1, 1),
            },
        ),
    ];
    for (info, membership_end) in expected {
        let at = world.start("x");
        world.processes[at].coordinator = stentor_cluster::SlotCoordinator::new(info);
        world.until("it says why", |world| world.processes[at].ending.is_some());
        assert_eq!(world.processes[at].ending, Some(membership_end));
    }
    assert_eq!(world.register.table.version(), version);
}

#[test]
fn settings_of_dead_members_do_not_matter() {
    let mut harness = settled(9, &NAMES[..2]);
    harness.kill(0);
    harness.kill(1);
    let at = harness.start("c");
    harness.processes[at].coordinator =
        stentor_cluster::SlotCoordinator::new(stentor_engine::ClusterMemberInfo {
            settings_digest: 8,
            ..info("c")
        });
    harness.until("it has all", CoordinatorHarness::is_settled);
}
