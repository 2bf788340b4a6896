//! An erased log disappears at once, and its entries are deleted in batches.

use crate::databases::{Engines, test_each_engine};
use crate::engines::*;
use crate::members::{self, entry, romeo};
use crate::owners::everywhere;
use crate::postgres::{PostgresTestServer, SqlClient, until};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use stentor_engine::{
    Precondition, QueryResult, RoutingTableChange, Slot, StoreQuery, StoreWrite, WriteBatch,
};
use stentor_store::limits::{INLINE_ERASE_MAX, LOG_ID_MAX, SWEPT_ENTRIES_MAX};
use stentor_store::postgres::PostgresStore;
use stentor_store::{MemoryStore, OwnedRow, PreloadReason, StorageEngine, Store, StoreBackend};

const NURSE: Option<&str> = Some("nurse@example.org");

/// The engines that have a sweeper.
fn fixtures(engines: Engines) -> Vec<EngineFixture> {
    match engines {
        Engines::Embedded => [StorageEngine::Fjall, StorageEngine::Sled].map(EngineFixture::new).into(),
        Engines::Database(_) => engines.open(),
    }
}

fn entries(ids: impl Iterator<Item = u64>) -> Vec<StoreWrite> {
    ids.map(|id| append_of(id, NURSE, "old")).collect()
}

fn exported(backend: &dyn StoreBackend) -> Vec<OwnedRow> {
    let mut rows = Vec::new();
    let read = backend.reader().rows(&mut |row| {
        rows.push(row);
        true
    });
    assert_eq!(read, Ok(()));
    rows
}

/// Every kind of query and the export agree with the model.
fn check(engine_fixture: &mut EngineFixture, model: &MemoryStore) {
    let mut queries = vec![StoreQuery::Tail, StoreQuery::LogOpen { limit: 9 }, records(ROSTER, None, 9)];
    queries.extend([after(0, 9), before(None, 999), before(Some(50), 9)]);
    for contact in [None, NURSE] {
        queries.extend([false, true].map(|is_backward| between(contact, (0, LOG_ID_MAX), is_backward, 999)));
    }
    let expected: Vec<QueryResult> = queries.iter().map(|query| model.query(&romeo(), query)).collect();
    assert_eq!(
        engine_fixture.backend().reader().query(&romeo(), &queries),
        expected,
        "{}",
        engine_fixture.name
    );
    let sending = everywhere(PreloadReason::Sending);
    assert_eq!(
        engine_fixture.backend().reader().index_entries(&sending, None, 9),
        Ok(model.index_entries(&sending, None, 9)),
        "{}",
        engine_fixture.name
    );
    assert_eq!(
        exported(engine_fixture.backend()),
        model.rows().collect::<Vec<_>>(),
        "{}",
        engine_fixture.name
    );
}

fn write(engine_fixture: &mut EngineFixture, model: &mut MemoryStore, writes: Vec<StoreWrite>) {
    let sets = vec![set(&romeo(), writes)];
    assert_eq!(
        engine_fixture.commit(sets.clone()),
        model.commit(&WriteBatch { number: 0, sets }),
        "{}",
        engine_fixture.name
    );
}

/// Sweeps until nothing is left, and returns the sizes of the batches.
fn sweep(backend: &dyn StoreBackend) -> Vec<usize> {
    let mut sweeper = backend.sweeper().unwrap();
    std::iter::from_fn(|| sweeper.sweep().unwrap()).collect()
}

/// The commit deletes a fixed, small number of entries, whatever the log's size. The rest survives a restart, hidden.
fn erased_log_is_hidden_and_deleted_in_batches(engines: Engines) {
    for mut fixture in fixtures(engines) {
        for batches in [1, 6] {
            let mut model = MemoryStore::new();
            let size = (INLINE_ERASE_MAX + batches * SWEPT_ENTRIES_MAX + 7) as u64;
            write(
                &mut fixture,
                &mut model,
                vec![StoreWrite::Erase, put(ROSTER, "old", "old", Precondition::Any)],
            );
            write(&mut fixture, &mut model, entries(1..=size));
            write(&mut fixture, &mut model, vec![StoreWrite::Erase]);
            check(&mut fixture, &model);
            let again =
                vec![put(ROSTER, "new", "new", Precondition::Absent), append_of(size + 1, NURSE, "new")];
            write(&mut fixture, &mut model, again);
            fixture.reopen();
            check(&mut fixture, &model);
            let mut expected = vec![SWEPT_ENTRIES_MAX; batches];
            expected.push(7);
            assert_eq!(sweep(fixture.backend()), expected, "{}", fixture.name);
            check(&mut fixture, &model);
        }
    }
}
test_each_engine!(erased_log_is_hidden_and_deleted_in_batches);

fn short_log_needs_no_sweeper(engines: Engines) {
    for mut fixture in fixtures(engines) {
        fixture.write(&romeo(), entries(1..=INLINE_ERASE_MAX as u64));
        fixture.write(&romeo(), vec![StoreWrite::Erase]);
        assert_eq!(sweep(fixture.backend()), [0; 0], "{}", fixture.name);
    }
}
test_each_engine!(short_log_needs_no_sweeper);

/// A room that is destroyed appends its undelivered reliable messages again, with the old ids.
fn new_entries_may_reuse_erased_ids(engines: Engines) {
    let id = || 1..400_u64;
    let change = prop_oneof![
        1 => Just(StoreWrite::Erase),
        3 => id().prop_map(|id| append_of(id, NURSE, "new")),
        1 => id().prop_map(|id| append(id, "new")),
        1 => id().prop_map(|id| amend(id, "amended")),
        1 => id().prop_map(remove),
        1 => id().prop_map(|id| StoreWrite::Trim { first: stentor_engine::LogId(id), last: stentor_engine::LogId(id + 50) }),
    ];
    let steps = vec(proptest::option::weighted(0.8, vec(change, 1..4)), 1..5);
    for fixture in fixtures(engines) {
        let fixture = std::cell::RefCell::new(fixture);
        let config = ProptestConfig { cases: 6, failure_persistence: None, ..ProptestConfig::default() };
        let run = TestRunner::new(config).run(&steps, |steps| {
            let fixture = &mut *fixture.borrow_mut();
            let mut model = MemoryStore::new();
            write(fixture, &mut model, [vec![StoreWrite::Erase], entries(1..400)].concat());
            write(fixture, &mut model, vec![StoreWrite::Erase]);
            for step in steps {
                match step {
                    Some(writes) => write(fixture, &mut model, writes),
                    None => drop(fixture.backend().sweeper().unwrap().sweep().unwrap()),
                }
                check(fixture, &model);
            }
            sweep(fixture.backend());
            check(fixture, &model);
            Ok(())
        });
        run.unwrap();
    }
}
test_each_engine!(new_entries_may_reuse_erased_ids);

fn changing_an_erased_entry_does_not_revive_it(engines: Engines) {
    for mut fixture in fixtures(engines) {
        let mut model = MemoryStore::new();
        write(&mut fixture, &mut model, entries(1..200));
        write(&mut fixture, &mut model, vec![StoreWrite::Erase]);
        for writes in [
            vec![
                amend(90, "amended"),
                remove(80),
                amend(70, "amended"),
                append(70, "new"),
                append(80, "new"),
            ],
            vec![StoreWrite::Erase],
            vec![append(3, "new"), remove(3)],
            vec![append(4, "new")],
        ] {
            write(&mut fixture, &mut model, writes);
            check(&mut fixture, &model);
        }
    }
}
test_each_engine!(changing_an_erased_entry_does_not_revive_it);

/// The entry is too old to be deleted by the erasure itself, so the sweeper must find its row by contact.
fn entry_changed_in_the_erasing_batch_leaves_no_rows(engines: Engines) {
    for mut fixture in fixtures(engines) {
        let mut model = MemoryStore::new();
        write(&mut fixture, &mut model, entries(1..200));
        write(&mut fixture, &mut model, vec![amend(9, "amended"), remove(8), StoreWrite::Erase]);
        sweep(fixture.backend());
        check(&mut fixture, &model);
    }
}
test_each_engine!(entry_changed_in_the_erasing_batch_leaves_no_rows);

#[test]
#[ignore = "needs PostgreSQL"]
fn another_member_finishes_the_sweep() {
    let server = PostgresTestServer::shared();
    let config = server.config();
    let postgres = PostgresStore::open(&config).unwrap();
    let shared = Box::new(postgres.clone());
    let other = Box::new(postgres);
    let mut fixture = members::SharedStoreFixture { name: "postgres", shared, other };
    let (one, mut lane) = fixture.only_member();
    assert_eq!(lane.commit(vec![set(&romeo(), entries(1..=1_000))]), []);
    assert_eq!(lane.commit(vec![set(&romeo(), vec![StoreWrite::Erase])]), []);
    assert_eq!(lane.backend.sweeper().unwrap().sweep(), Ok(Some(SWEPT_ENTRIES_MAX)));
    let two = fixture.join("two");
    let moves = Slot::all().map(|slot| (slot, two)).collect();
    fixture.change(RoutingTableChange { moves, removed: vec![one], ..RoutingTableChange::default() });
    assert_eq!(fixture.lane(two).commit(vec![entry(&romeo(), 2, 2_000)]), []);

    let sql = SqlClient::new(&server.url);
    let rows = |table: &str| sql.number(&format!("SELECT count(*) FROM \"{}\".{table}", config.schema));
    assert_eq!(rows("log"), (1_001 - INLINE_ERASE_MAX - SWEPT_ENTRIES_MAX) as i64);
    assert_eq!(rows("shown_log"), 1);
    let store = Store::from_backend(fixture.lane(two).backend).unwrap();
    until("the floor is gone", || rows("erasures") == 0);
    assert_eq!(rows("log"), 1);
    store.close();
}
