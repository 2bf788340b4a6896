//! A member hangs in the middle of a transaction. The others go on without it, and nothing that it sends later counts.

use crate::databases::{DatabaseKind, test_each_database};
use crate::engines::{ROSTER, after, append, is_log, is_record, put, record, set};
use crate::members::{TestLane, entry, romeo};
use crate::postgres::until;
use crate::proxy::{DatabaseFault, DatabaseProxy};
use stentor_engine::{
    CommitError, Epoch, Precondition, RegistryRequest, RegistryResponse, RoutingTableChange, WriteSet,
};
use stentor_store::LaneId;

/// Both members write the same rows.
fn message(epoch: u64, id: u64, value: &str) -> Vec<WriteSet> {
    let writes = vec![append(id, value), put(ROSTER, "last", value, Precondition::Any)];
    vec![WriteSet { epoch: Epoch(epoch), ..set(&romeo(), writes) }]
}

/// The member hangs before each request of a batch in turn. It is removed, or only loses the slot.
fn member_hanging_in_a_batch_does_not_block_others(kind: DatabaseKind) {
    let database = kind.create();
    let mut fixture = database.members();
    let proxy = DatabaseProxy::in_front_of(database.address());
    let hanging = database.open_at(&proxy.address).shared();
    let successor = fixture.join("heir");
    let mut successor_lane = fixture.lane(successor);
    let mut id = 0;
    for is_removed in [true, false] {
        for passing in 0.. {
            let what = format!("{}, removed: {is_removed}, after {passing} requests", fixture.name);
            let member = fixture.join(&what);
            fixture.assign_slots(member, [romeo().slot()]);
            let epoch = fixture.table().owner(romeo().slot()).epoch.0;
            let mut lane =
                TestLane { backend: hanging.backend(LaneId { member, lane: 0 }).unwrap(), number: 0 };
            id += 2;
            assert_eq!(lane.commit(message(epoch, id - 1, "first")), [], "{what}");
            proxy.arm(DatabaseFault::Hold, passing);
            let refused = std::thread::scope(|scope| {
                let batch = scope.spawn(|| lane.commit(message(epoch, id, "late")));
                until("it hangs or is done", || proxy.has_triggered() || batch.is_finished());
                if proxy.has_triggered() {
                    let removed = Vec::from_iter(is_removed.then_some(member));
                    fixture.change(RoutingTableChange {
                        removed,
                        moves: vec![(romeo().slot(), successor)],
                        ..RoutingTableChange::default()
                    });
                    assert_eq!(successor_lane.commit(message(epoch + 1, id, "heir")), [], "{what}");
                }
                proxy.disarm();
                batch.join().unwrap()
            });
            if !proxy.has_triggered() {
                assert!(passing > 0 && refused.is_empty(), "{what}");
                break;
            }
            assert_eq!(refused, [(romeo(), CommitError::Fenced)], "{what}");
            assert_eq!(lane.backend.failure().is_some(), is_removed, "{what}");
            let rows =
                successor_lane.backend.reader().query(&romeo(), &[after(id - 1, 9), record(ROSTER, "last")]);
            assert_eq!(rows, [is_log(&[(id, "heir")]), is_record("last", id, "heir")], "{what}");
        }
    }
}
test_each_database!(member_hanging_in_a_batch_does_not_block_others);

/// The change takes a slot from a third member. A member that gets a table with the change can rely on it.
fn member_hanging_in_a_change_does_not_block_others(kind: DatabaseKind) {
    let database = kind.create();
    let mut fixture = database.members();
    let proxy = DatabaseProxy::in_front_of(database.address());
    let (owner, mut lane) = fixture.only_member();
    let taker = fixture.join("taker");
    for (id, passing) in (1..).step_by(2).zip([1, 2, 4]) {
        let what = format!("{}, after {passing} requests", fixture.name);
        fixture.assign_slots(owner, [romeo().slot()]);
        let table = fixture.table();
        let epoch = table.owner(romeo().slot()).epoch.0;
        assert_eq!(lane.commit(vec![entry(&romeo(), epoch, id)]), [], "{what}");
        let change = RoutingTableChange {
            base_version: table.version(),
            moves: vec![(romeo().slot(), taker)],
            ..RoutingTableChange::default()
        };
        let mut hanging = database.open_at(&proxy.address).shared();
        proxy.arm(DatabaseFault::Hold, passing);
        let settled = std::thread::scope(|scope| {
            scope.spawn(|| hanging.request(&RegistryRequest::Change(change)));
            until("it hangs", || proxy.has_triggered());
            let is_moved = fixture.table().owner(romeo().slot()).member == Some(taker);
            let expected = Vec::from_iter(is_moved.then_some((romeo(), CommitError::Fenced)));
            assert_eq!(lane.commit(vec![entry(&romeo(), epoch, id + 1)]), expected, "{what}");
            until("another change is made", || {
                let change = RoutingTableChange {
                    base_version: fixture.table().version(),
                    ..RoutingTableChange::default()
                };
                matches!(fixture.request(RegistryRequest::Change(change)), RegistryResponse::Changed { .. })
            });
            let settled = fixture.table();
            proxy.disarm();
            settled
        });
        assert_eq!(fixture.table(), settled, "{what}");
    }
}
test_each_database!(member_hanging_in_a_change_does_not_block_others);
