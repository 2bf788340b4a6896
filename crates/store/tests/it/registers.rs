//! Behaviour of every store that members can share: leases, the table, and permission to write. Each case starts with
//! an empty store.

use crate::databases::{Engines, StoreTestDatabase, test_each_engine};
use crate::engines::{ROSTER, is_record, put, record, set, user};
use crate::members::*;
use crate::mongo;
use crate::postgres::PostgresTestServer;
use std::assert_matches;
use stentor_engine::{
    ClusterMember, ClusterMemberId, CommitError, EntityKey, Epoch, Precondition, RegistryRequest,
    RegistryResponse, RoutingTable, RoutingTableChange, Slot, SlotOwner, WriteBatch, WriteSet,
};
use stentor_store::MemoryBackend;

const CASES: &[(&str, fn(&mut SharedStoreFixture))] = &[
    ("nothing is there at first", empty_store),
    ("a member joins by a new id", joining),
    ("a name in use is told", names),
    ("a lease is renewed until it is fenced", renewing),
    ("a change from another version is refused", stale_changes),
    ("a change is refused when a lease went on", renewed_meanwhile),
    ("slots move, each in the next epoch", moving),
    ("a member drains", draining),
    ("many slots move at once", moving_all),
    ("a change makes of the table what it makes of a copy", applying),
    ("a difference has only the slots that moved", differences),
    ("owners give slots away from the same version", giving),
    ("a batch is committed once", once),
    ("a batch that is not the next is refused", gaps),
    ("fencing ends the lane", fencing),
    ("who was never a member has no lane", unknown_members),
    ("a set of an older epoch is refused alone", epochs),
    ("another's slot is refused", others),
    ("one set of an older epoch refuses its owner", one_of_two),
    ("a batch of many slots", many_slots),
    ("two members write side by side", side_by_side),
    ("one change is first", races),
];

#[test]
fn suite() {
    for (case, run) in CASES {
        println!("memory: {case}");
        let memory = MemoryBackend::new();
        let shared = Box::new(memory.clone());
        let other = Box::new(memory);
        run(&mut SharedStoreFixture { name: "memory", shared, other });
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn on_postgres() {
    let server = PostgresTestServer::shared();
    on(|| StoreTestDatabase::postgres(server));
}

#[test]
#[ignore = "needs PostgreSQL, PgBouncer"]
fn through_a_connection_pool() {
    let pool = PostgresTestServer::pool();
    on(|| StoreTestDatabase::postgres(&pool));
}

#[test]
#[ignore = "needs MongoDB; slow"]
fn on_mongodb() {
    let server = mongo::MongoTestServer::shared();
    on(|| StoreTestDatabase::mongodb(server));
}

fn on(empty: impl Fn() -> StoreTestDatabase) {
    for (case, run) in CASES {
        let database = empty();
        println!("{}: {case}", database.name());
        run(&mut database.members());
    }
}

/// The last lane of a member is as safe as the first.
fn in_another_lane(engines: Engines) {
    LANE.set(stentor_store::limits::LANES_MAX - 1);
    match engines {
        Engines::Embedded => suite(),
        Engines::Database(kind) => {
            for run in [once, gaps, fencing, epochs] {
                let database = kind.create();
                run(&mut database.members());
            }
        }
    }
    // Tests may share a thread.
    LANE.set(0);
}
test_each_engine!(in_another_lane);

fn empty_store(fixture: &mut SharedStoreFixture) {
    fixture.check(RegistryRequest::Table, RegistryResponse::Table(RoutingTable::empty()));
    fixture.check(RegistryRequest::Leases, RegistryResponse::Leases { version: 0, counters: vec![] });
    fixture.check(RegistryRequest::Renew(ClusterMemberId(1)), RegistryResponse::Fenced);
}

fn joining(fixture: &mut SharedStoreFixture) {
    let first = fixture.request(RegistryRequest::Join(info("one")));
    let RegistryResponse::Joined { member: one, version: 1 } = first else { panic!("{first:?}") };
    let two = fixture.join("two");
    assert!(two > one);
    let table = fixture.table();
    assert_eq!(table.version(), 2);
    let member = |name| ClusterMember { info: info(name), is_draining: false };
    assert_eq!(table.members().iter().collect::<Vec<_>>(), [(&one, &member("one")), (&two, &member("two"))]);
    assert_eq!(table.owner(slot(7)), SlotOwner { member: None, epoch: Epoch(0) });
    let counters = vec![(one, 1), (two, 1)];
    fixture.check(RegistryRequest::Leases, RegistryResponse::Leases { version: 2, counters });
    // Both handles see the same table.
    assert_eq!(fixture.other.request(&RegistryRequest::Table), RegistryResponse::Table(table));
}

fn names(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    fixture.check(
        RegistryRequest::Renew(one),
        RegistryResponse::Leases { version: 1, counters: vec![(one, 2)] },
    );
    let taken = RegistryResponse::NameInUse { member: one, counter: 2 };
    fixture.check(RegistryRequest::Join(info("one")), taken);
    assert_eq!(fixture.table().version(), 1);
    fixture.change(RoutingTableChange { removed: vec![one], ..RoutingTableChange::default() });
    let again = fixture.join("one");
    assert!(again > one, "an id is never given again");
}

fn renewing(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    for counter in 2..=4 {
        let counters = vec![(one, counter), (two, 1)];
        fixture.check(RegistryRequest::Renew(one), RegistryResponse::Leases { version: 2, counters });
    }
    let counters = vec![(one, 4), (two, 1)];
    fixture.check(RegistryRequest::Leases, RegistryResponse::Leases { version: 2, counters });
    fixture.change(RoutingTableChange { removed: vec![one], ..RoutingTableChange::default() });
    fixture.check(RegistryRequest::Renew(one), RegistryResponse::Fenced);
    fixture.check(
        RegistryRequest::Renew(two),
        RegistryResponse::Leases { version: 3, counters: vec![(two, 2)] },
    );
    fixture.check(RegistryRequest::Leases, RegistryResponse::Leases { version: 3, counters: vec![(two, 2)] });
}

fn stale_changes(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    for base_version in [0, 2, u64::MAX >> 1] {
        let change =
            RoutingTableChange { base_version, moves: vec![(slot(1), one)], ..RoutingTableChange::default() };
        fixture.check(RegistryRequest::Change(change), RegistryResponse::Stale { version: 1 });
    }
    assert_eq!(fixture.table().owner(slot(1)), SlotOwner { member: None, epoch: Epoch(0) });
}

fn renewed_meanwhile(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    fixture.assign_slots(one, [slot(1), slot(2)]);
    fixture.check(
        RegistryRequest::Renew(one),
        RegistryResponse::Leases { version: 3, counters: vec![(one, 2), (two, 1)] },
    );
    let fence = |member, counter| RoutingTableChange {
        base_version: 3,
        removed: vec![one],
        unchanged: vec![(member, counter)],
        moves: vec![(slot(1), two)],
        ..RoutingTableChange::default()
    };
    for (member, counter) in [(one, 1), (one, 3), (ClusterMemberId(one.0 + 99), 1)] {
        let change = RegistryRequest::Change(fence(member, counter));
        fixture.check(change, RegistryResponse::Stale { version: 3 });
    }
    fixture.check(
        RegistryRequest::Renew(one),
        RegistryResponse::Leases { version: 3, counters: vec![(one, 3), (two, 1)] },
    );
    fixture.check(RegistryRequest::Change(fence(one, 3)), RegistryResponse::Changed { version: 4 });
    fixture.check(RegistryRequest::Renew(one), RegistryResponse::Fenced);
    let table = fixture.table();
    assert_eq!(table.member(one), None);
    assert_eq!(table.owner(slot(1)), SlotOwner { member: Some(two), epoch: Epoch(2) });
    // Slots that were not given to another member still belong to the removed one.
    assert_eq!(table.owner(slot(2)), SlotOwner { member: Some(one), epoch: Epoch(1) });
}

fn moving(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    let last = slot(Slot::COUNT - 1);
    fixture.assign_slots(one, [slot(0), last]);
    fixture.assign_slots(two, [last]);
    fixture.assign_slots(one, [last, slot(1)]);
    let table = fixture.table();
    assert_eq!(table.version(), 5);
    for (slot, member, epoch) in
        [(slot(0), Some(one), 1), (slot(1), Some(one), 1), (slot(2), None, 0), (last, Some(one), 3)]
    {
        assert_eq!(
            table.owner(slot),
            SlotOwner { member, epoch: Epoch(epoch) },
            "{}: {slot:?}",
            fixture.name
        );
    }
}

fn draining(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    fixture.change(RoutingTableChange { draining: Some(one), ..RoutingTableChange::default() });
    // A member that does not exist cannot be marked as draining.
    fixture.change(RoutingTableChange {
        draining: Some(ClusterMemberId(two.0 + 1)),
        ..RoutingTableChange::default()
    });
    let table = fixture.table();
    assert!(table.member(one).unwrap().is_draining && !table.member(two).unwrap().is_draining);
    fixture.check(
        RegistryRequest::Renew(one),
        RegistryResponse::Leases { version: 4, counters: vec![(one, 2), (two, 1)] },
    );
}

fn moving_all(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    fixture.assign_slots(one, Slot::all());
    let moves = Slot::all().map(|slot| (slot, two)).collect();
    fixture.change(RoutingTableChange { removed: vec![one], moves, ..RoutingTableChange::default() });
    let table = fixture.table();
    let owned = SlotOwner { member: Some(two), epoch: Epoch(2) };
    assert!(Slot::all().all(|slot| table.owner(slot) == owned));
    assert_eq!(table.slots_of(two).count(), usize::from(Slot::COUNT));
}

/// A member applies its own change instead of reading the new table. Both must give the same result.
fn applying(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    let all = || Slot::all().map(|slot| (slot, one)).collect();
    for change in [
        RoutingTableChange { moves: all(), ..RoutingTableChange::default() },
        RoutingTableChange {
            moves: vec![(slot(1), two), (slot(2), two), (slot(1), one)],
            ..RoutingTableChange::default()
        },
        RoutingTableChange { draining: Some(two), ..RoutingTableChange::default() },
        RoutingTableChange {
            removed: vec![two],
            moves: vec![(slot(2), one)],
            ..RoutingTableChange::default()
        },
        RoutingTableChange { removed: vec![one], draining: Some(one), ..RoutingTableChange::default() },
    ] {
        let mut copy = fixture.table();
        let change = RoutingTableChange { base_version: copy.version(), ..change };
        copy.apply(&change).unwrap();
        fixture.change(change);
        assert_eq!(fixture.table(), copy, "{}", fixture.name);
    }
}

fn differences(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    fixture.assign_slots(one, Slot::all());
    let before = fixture.table();
    fixture.assign_slots(two, [slot(7), slot(9)]);
    fixture.join("three");
    fixture.assign_slots(one, [slot(9)]);
    let RegistryResponse::Difference(difference) =
        fixture.request(RegistryRequest::Difference(before.version()))
    else {
        panic!("{}: no difference", fixture.name)
    };
    assert_eq!(difference, fixture.table().diff([slot(7), slot(9)]), "{}", fixture.name);
    assert_eq!(before.with_diff(difference.clone()), Some(fixture.table()));
    let mut lost = before.clone();
    lost.apply(&RoutingTableChange {
        base_version: before.version(),
        moves: vec![(slot(8), two)],
        ..RoutingTableChange::default()
    })
    .unwrap();
    assert_eq!(lost.with_diff(difference), None, "it has a change that the store has not");
}

fn giving(fixture: &mut SharedStoreFixture) {
    let [one, two, three, four] = ["one", "two", "three", "four"].map(|name| fixture.join(name));
    fixture.assign_slots(one, [slot(1), slot(2)]);
    fixture.assign_slots(two, [slot(3), slot(4)]);
    fixture.assign_slots(four, [slot(5)]);
    let table = fixture.table();
    let check = |fixture: &mut SharedStoreFixture, number, to, is_accepted| {
        let released = vec![(slot(number), table.owner(slot(number)))];
        let moves = vec![(slot(number), to)];
        let change = RoutingTableChange {
            base_version: table.version(),
            released,
            moves,
            ..RoutingTableChange::default()
        };
        let reply = fixture.request(RegistryRequest::Change(change));
        assert_eq!(
            matches!(reply, RegistryResponse::Changed { .. }),
            is_accepted,
            "{}: slot {number}: {reply:?}",
            fixture.name
        );
    };
    check(fixture, 1, three, true);
    check(fixture, 3, three, true);
    check(fixture, 1, two, false); // The slot has moved.
    fixture.change(RoutingTableChange {
        draining: Some(two),
        removed: vec![four],
        ..RoutingTableChange::default()
    });
    check(fixture, 2, two, false); // The next owner drains.
    check(fixture, 2, four, false); // The next owner was removed.
    check(fixture, 5, one, false); // The owner was removed.
    check(fixture, 4, two, true); // The slot stays after all.
    assert_eq!(fixture.table().slots_of(three).collect::<Vec<_>>(), [slot(1), slot(3)]);
}

fn once(fixture: &mut SharedStoreFixture) {
    let (_, mut lane) = fixture.only_member();
    let juliet = user("juliet@example.org");
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    let sets = vec![
        WriteSet { ..set(&romeo(), vec![put(ROSTER, "n", "v", Precondition::Any)]) },
        WriteSet { ..set(&juliet, vec![put(ROSTER, "n", "v", Precondition::Version(7))]) },
    ];
    let refused = lane.commit(sets.clone());
    assert_eq!(refused, [(juliet, CommitError::Conflict)], "{}", fixture.name);
    // The batch is sent again, as if its response had been lost.
    let again = lane.backend.commit(&WriteBatch { number: lane.number, sets });
    assert_eq!(again, refused, "{}", fixture.name);
    let rows = lane.backend.reader().query(&romeo(), &[record(ROSTER, "n")]);
    assert_eq!(rows, [is_record("n", 1, "v")], "{}", fixture.name);
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2)]), []);
    assert_eq!(lane.backend.failure(), None);
}

fn gaps(fixture: &mut SharedStoreFixture) {
    let (_, mut lane) = fixture.only_member();
    for _ in 0..3 {
        let id = lane.number + 1;
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, id)]), []);
    }
    for number in [0, 1, 2, 5] {
        let refused = lane.backend.commit(&WriteBatch { number, sets: vec![entry(&romeo(), 1, 9)] });
        assert_matches!(refused[..], [(_, CommitError::Store(_))], "{}: {number}: {refused:?}", fixture.name);
        assert_eq!(lane.tail(&romeo()), 3, "{}", fixture.name);
    }
}

fn fencing(fixture: &mut SharedStoreFixture) {
    let (one, mut lane) = fixture.only_member();
    let two = fixture.join("two");
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    // The removed member may not write to any slot, even if nobody has taken it over.
    fixture.change(RoutingTableChange { removed: vec![one], ..RoutingTableChange::default() });
    let other = user("juliet@example.org");
    let sets = vec![entry(&romeo(), 1, 2), entry(&other, 1, 1), entry(&romeo(), 1, 3)];
    let mut refused = lane.commit(sets.clone());
    refused.sort_by_key(|(owner, _)| owner.clone());
    let all = [(other.clone(), CommitError::Fenced), (romeo(), CommitError::Fenced)];
    assert_eq!(refused, all, "{}", fixture.name);
    assert!(lane.backend.failure().is_some(), "{}", fixture.name);
    let mut successor = fixture.lane(two);
    assert_eq!((successor.tail(&romeo()), successor.tail(&other)), (1, 0), "{}", fixture.name);
    // Its writes are also refused if the removed member opens its lane again.
    let mut lane = fixture.lane(one);
    assert_eq!(lane.commit(sets).len(), 2, "{}", fixture.name);
    fixture.assign_slots(two, [romeo().slot()]);
    assert_eq!(successor.commit(vec![entry(&romeo(), 2, 2)]), [], "{}", fixture.name);
    assert_eq!(successor.backend.failure(), None);
}

fn unknown_members(fixture: &mut SharedStoreFixture) {
    fixture.only_member();
    let mut lane = fixture.lane(ClusterMemberId(1_000_000));
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), [(romeo(), CommitError::Fenced)]);
    assert_eq!(lane.tail(&romeo()), 0);
}

fn epochs(fixture: &mut SharedStoreFixture) {
    let (one, mut lane) = fixture.only_member();
    let juliet = user("juliet@example.org");
    assert_ne!(romeo().slot(), juliet.slot());
    fixture.assign_slots(one, [romeo().slot()]);
    for epoch in [0, 1, 3] {
        let id = lane.number + 1;
        let refused = lane.commit(vec![entry(&romeo(), epoch, id), entry(&juliet, 1, id)]);
        assert_eq!(refused, [(romeo(), CommitError::Fenced)], "{}: {epoch}", fixture.name);
    }
    assert_eq!((lane.tail(&romeo()), lane.tail(&juliet)), (0, 3), "{}", fixture.name);
    assert_eq!(lane.commit(vec![entry(&romeo(), 2, 1)]), []);
    assert_eq!(lane.backend.failure(), None);
}

fn others(fixture: &mut SharedStoreFixture) {
    let (_, mut lane) = fixture.only_member();
    let two = fixture.join("two");
    fixture.assign_slots(two, [romeo().slot()]);
    for epoch in [1, 2] {
        let refused = lane.commit(vec![entry(&romeo(), epoch, 1)]);
        assert_eq!(refused, [(romeo(), CommitError::Fenced)], "{}: {epoch}", fixture.name);
    }
    assert_eq!(fixture.lane(two).commit(vec![entry(&romeo(), 2, 1)]), [], "{}", fixture.name);
    assert_eq!(lane.tail(&romeo()), 1);
}

fn one_of_two(fixture: &mut SharedStoreFixture) {
    let (one, mut lane) = fixture.only_member();
    fixture.assign_slots(one, [romeo().slot()]);
    let refused = lane.commit(vec![entry(&romeo(), 2, 1), entry(&romeo(), 1, 2)]);
    assert_eq!(refused, [(romeo(), CommitError::Fenced)], "{}", fixture.name);
    assert_eq!(lane.tail(&romeo()), 0);
}

fn many_slots(fixture: &mut SharedStoreFixture) {
    let (one, mut lane) = fixture.only_member();
    let owners: Vec<EntityKey> = (0..250).map(|n| user(&format!("u{n}@example.org"))).collect();
    // Owners in odd slots now belong to a newer epoch.
    let is_moved = |slot: Slot| slot.number() % 2 == 1;
    fixture.assign_slots(one, Slot::all().filter(|slot| is_moved(*slot)));
    let mut refused = lane.commit(owners.iter().map(|owner| entry(owner, 1, 1)).collect());
    refused.sort_by_key(|(owner, _)| owner.clone());
    let mut expected: Vec<_> = owners
        .iter()
        .filter(|owner| is_moved(owner.slot()))
        .map(|owner| (owner.clone(), CommitError::Fenced))
        .collect();
    expected.sort_by_key(|(owner, _)| owner.clone());
    assert_eq!(refused, expected, "{}", fixture.name);
    for owner in &owners {
        assert_eq!(lane.tail(owner), u64::from(!is_moved(owner.slot())), "{}: {owner:?}", fixture.name);
    }
}

fn side_by_side(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    fixture.assign_slots(one, Slot::all().filter(|slot| slot.number() % 2 == 0));
    fixture.assign_slots(two, Slot::all().filter(|slot| slot.number() % 2 == 1));
    let owners: Vec<EntityKey> = (0..16).map(|n| user(&format!("u{n}@example.org"))).collect();
    let lanes = [fixture.lane(one), fixture.lane(two)];
    std::thread::scope(|scope| {
        for (odd, mut lane) in (0..).zip(lanes) {
            let mine: Vec<&EntityKey> =
                owners.iter().filter(|owner| owner.slot().number() % 2 == odd).collect();
            scope.spawn(move || {
                for id in 1..=10 {
                    assert_eq!(lane.commit(mine.iter().map(|owner| entry(owner, 1, id)).collect()), []);
                }
            });
        }
    });
    let lane = fixture.lane(one);
    assert!(owners.iter().all(|owner| lane.tail(owner) == 10), "{}", fixture.name);
}

fn races(fixture: &mut SharedStoreFixture) {
    let one = fixture.join("one");
    let two = fixture.join("two");
    let change = |to| {
        RegistryRequest::Change(RoutingTableChange {
            base_version: 2,
            moves: vec![(slot(1), to)],
            ..RoutingTableChange::default()
        })
    };
    let SharedStoreFixture { shared, other, .. } = fixture;
    let replies = std::thread::scope(|scope| {
        let first = scope.spawn(|| shared.request(&change(one)));
        let second = scope.spawn(|| other.request(&change(two)));
        [first.join().unwrap(), second.join().unwrap()]
    });
    let changed = RegistryResponse::Changed { version: 3 };
    let winners: Vec<_> = replies.iter().map(|reply| *reply == changed).collect();
    assert!(winners == [true, false] || winners == [false, true], "{}: {replies:?}", fixture.name);
    assert!(replies.contains(&RegistryResponse::Stale { version: 3 }), "{}: {replies:?}", fixture.name);
    let owner = if winners[0] { one } else { two };
    assert_eq!(fixture.table().owner(slot(1)), SlotOwner { member: Some(owner), epoch: Epoch(1) });
}
