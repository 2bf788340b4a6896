//! After any sequence of batches, every engine has the same rows as the reference in memory. The rows are also the
//! same after the engine is opened again.

use crate::databases::StoreTestDatabase;
use crate::engines::*;
use crate::mongo;
use crate::owners::{everywhere, listed};
use crate::postgres::PostgresTestServer;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use stentor_engine::{
    Collection, EntityKey, IDLE_RECORD, LOG, LogId, Precondition, StoreQuery, StoreWrite, WriteBatch,
    WriteSet,
};
use stentor_store::limits::LOG_ID_MAX;
use stentor_store::{MemoryStore, OwnedRow, PreloadReason, RowOwner, StorageEngine, StoredRow};

const OWNERS: [&str; 4] = ["a@b.org", "a@b.orga", "b.org", "aa@b.org"];
const COLLECTIONS: [Collection; 2] = [Collection("online"), Collection("onlinee")];
const NAMES: [&str; 5] = ["", "a", "aa", "a\0", "b"];
const CONTACTS: [Option<&str>; 4] = [None, Some("a@b.org"), Some("a@b.orga"), Some("")];
const CASES: u32 = 16;

#[derive(Clone, Debug)]
enum ModelStep {
    Commit(Vec<(usize, Vec<ModelWrite>)>),
    Reopen,
}

/// A random write. Its ids are near the end of the log, so that most appends are accepted and most amendments find an
/// entry.
#[derive(Clone, Debug)]
enum ModelWrite {
    Put(usize, usize, String, ExpectedVersion),
    Delete(usize, usize),
    Append(i8, usize, String),
    Open(Vec<(u8, u8)>),
    Quiet(bool),
    Amend(u8, Option<String>),
    Anonymize(u8, String),
    Trim(u8, u8),
    Erase,
}

#[derive(Clone, Debug)]
enum ExpectedVersion {
    Any,
    Absent,
    Version(u64),
}

fn changes() -> impl Strategy<Value = ModelWrite> {
    let value = || "[a-c]{0,3}";
    let expected = prop_oneof![
        6 => Just(ExpectedVersion::Any),
        1 => Just(ExpectedVersion::Absent),
        2 => (0..4u64).prop_map(ExpectedVersion::Version),
    ];
    prop_oneof![
        8 => (0..2usize, 0..5usize, value(), expected).prop_map(|(c, k, v, e)| ModelWrite::Put(c, k, v, e)),
        3 => (0..2usize, 0..5usize).prop_map(|(c, k)| ModelWrite::Delete(c, k)),
        12 => (prop_oneof![9 => 1..3i8, 1 => -1..1i8], 0..4usize, value())
            .prop_map(|(id, contact, v)| ModelWrite::Append(id, contact, v)),
        2 => vec((0..3u8, 0..4u8), 0..4).prop_map(ModelWrite::Open),
        2 => any::<bool>().prop_map(ModelWrite::Quiet),
        8 => (0..6u8, proptest::option::of(value())).prop_map(|(id, v)| ModelWrite::Amend(id, v)),
        3 => (0..6u8, value()).prop_map(|(id, v)| ModelWrite::Anonymize(id, v)),
        2 => (0..9u8, 0..4u8).prop_map(|(back, more)| ModelWrite::Trim(back, more)),
        1 => Just(ModelWrite::Erase),
    ]
}

fn steps() -> impl Strategy<Value = Vec<ModelStep>> {
    let set = (0..OWNERS.len(), vec(changes(), 1..5));
    vec(prop_oneof![12 => vec(set, 0..8).prop_map(ModelStep::Commit), 1 => Just(ModelStep::Reopen)], 1..40)
}

#[test]
fn fjall() {
    compare(CASES, || EngineFixture::new(StorageEngine::Fjall));
}

#[test]
fn sled() {
    compare(CASES, || EngineFixture::new(StorageEngine::Sled));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres() {
    let server = PostgresTestServer::shared();
    compare(CASES, || EngineFixture::postgres(server));
}

/// Each query is a command of its own there, so only the full size has many cases.
#[test]
#[ignore = "needs MongoDB; slow"]
fn mongodb() {
    let server = mongo::MongoTestServer::shared();
    let cases = if std::env::var_os("STENTOR_FULL").is_some() { CASES } else { 2 };
    compare(cases, || EngineFixture::with_database(StoreTestDatabase::mongodb(server)));
}

fn compare(cases: u32, new: impl Fn() -> EngineFixture) {
    let config = ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
    TestRunner::new(config)
        .run(&steps(), |steps| {
            let mut engine_fixture = new();
            let mut model = MemoryStore::new();
            for step in steps {
                match step {
                    ModelStep::Reopen => engine_fixture.reopen(),
                    ModelStep::Commit(sets) => {
                        let sets = written(&model, &sets);
                        let refused = engine_fixture.commit(sets.clone());
                        prop_assert_eq!(refused, model.commit(&WriteBatch { number: 0, sets }));
                    }
                }
                check_queries(&mut engine_fixture, &model)?;
            }
            engine_fixture.reopen();
            check_queries(&mut engine_fixture, &model)?;
            check_rows(&mut engine_fixture, &model)?;
            check_owners(&mut engine_fixture, &model)
        })
        .unwrap();
}

fn written(model: &MemoryStore, sets: &[(usize, Vec<ModelWrite>)]) -> Vec<WriteSet> {
    let mut tails: Vec<u64> = OWNERS.iter().map(|owner| tail(model, &user(owner))).collect();
    sets.iter()
        .map(|(owner, changes)| {
            let tail = &mut tails[*owner];
            set(&user(OWNERS[*owner]), changes.iter().map(|model_write| write(model_write, tail)).collect())
        })
        .collect()
}

fn tail(model: &MemoryStore, owner: &EntityKey) -> u64 {
    match model.query(owner, &StoreQuery::Tail) {
        stentor_engine::QueryResult::Tail(id) => id.0,
        rows => panic!("{rows:?}"),
    }
}

fn write(model_write: &ModelWrite, tail: &mut u64) -> StoreWrite {
    match model_write {
        ModelWrite::Put(collection, key, value, expected) => {
            let precondition = match expected {
                ExpectedVersion::Any => Precondition::Any,
                ExpectedVersion::Absent => Precondition::Absent,
                ExpectedVersion::Version(version) => Precondition::Version(*version),
            };
            put(COLLECTIONS[*collection], NAMES[*key], value, precondition)
        }
        ModelWrite::Delete(collection, key) => delete(COLLECTIONS[*collection], NAMES[*key]),
        ModelWrite::Append(further, contact, value) => {
            *tail = tail.saturating_add_signed((*further).into());
            append_of(*tail, CONTACTS[*contact], value)
        }
        ModelWrite::Open(runs) => {
            // Each run is given by its distance from the previous one and by its length. The last run has no end.
            let mut last = 0;
            let mut runs: Vec<_> = runs
                .iter()
                .map(|(gap, length)| {
                    let first = last + 1 + u64::from(*gap);
                    last = first + u64::from(*length);
                    (first, last)
                })
                .collect();
            runs.push((tail.saturating_sub(1).max(last + 1), LogId::END.0));
            open(&runs)
        }
        ModelWrite::Quiet(true) => put(LOG, IDLE_RECORD, "{}", Precondition::Any),
        ModelWrite::Quiet(false) => delete(LOG, IDLE_RECORD),
        ModelWrite::Amend(back, value) => {
            let id = tail.saturating_sub((*back).into());
            value.as_ref().map_or_else(|| remove(id), |value| amend(id, value))
        }
        ModelWrite::Anonymize(back, value) => StoreWrite::Anonymize {
            id: LogId(tail.saturating_sub((*back).into())),
            value: value.clone().into(),
        },
        ModelWrite::Trim(back, more) => {
            let first = tail.saturating_sub((*back).into());
            StoreWrite::Trim { first: LogId(first), last: LogId(first + u64::from(*more)) }
        }
        ModelWrite::Erase => {
            *tail = 0;
            StoreWrite::Erase
        }
    }
}

fn check_queries(engine_fixture: &mut EngineFixture, model: &MemoryStore) -> Result<(), TestCaseError> {
    let mut queries = vec![StoreQuery::Tail, before(None, 3), after(2, 2), before(Some(5), 2)];
    queries.extend([StoreQuery::LogOpen { limit: 99 }, StoreQuery::LogOpen { limit: 2 }]);
    for contact in CONTACTS {
        for (span, limit) in [((0, LOG_ID_MAX), 99), ((0, LOG_ID_MAX), 2), ((2, 6), 9), ((3, 3), 9)] {
            queries.extend([false, true].map(|is_backward| between(contact, span, is_backward, limit)));
        }
    }
    for collection in COLLECTIONS {
        queries.extend([records(collection, None, 9), records(collection, Some("a"), 2)]);
        queries.extend(NAMES.map(|name| record(collection, name)));
        queries.push(StoreQuery::RecordsByKey { collection, keys: NAMES.map(Into::into).into() });
        for (after, before, is_backward, limit) in [
            (None, None, true, 2),
            (None, Some("aa"), true, 9),
            (Some(""), Some("b"), false, 2),
            (Some("b"), Some("a"), false, 9),
        ] {
            let after = after.map(Into::into);
            let before = before.map(Into::into);
            queries.push(StoreQuery::RecordsBetween { collection, after, before, is_backward, limit });
        }
    }
    let reader = engine_fixture.backend().reader();
    for owner in OWNERS.map(user) {
        let results = reader.query(&owner, &queries);
        for (query, result) in queries.iter().zip(results) {
            prop_assert_eq!(result, model.query(&owner, query), "{:?} {:?}", owner, query);
        }
    }
    Ok(())
}

/// Compares all rows. Their order within an owner does not matter.
fn check_rows(engine_fixture: &mut EngineFixture, model: &MemoryStore) -> Result<(), TestCaseError> {
    let mut rows = Vec::new();
    let all = engine_fixture.backend().reader().rows(&mut |row| {
        rows.push(row);
        true
    });
    prop_assert_eq!(all, Ok(()));
    prop_assert_eq!(sorted(rows), sorted(model.rows().collect()));
    Ok(())
}

/// Compares the lists of owners, page by page.
fn check_owners(engine_fixture: &mut EngineFixture, model: &MemoryStore) -> Result<(), TestCaseError> {
    let reader = engine_fixture.backend().reader();
    let is_idle = |owner: &RowOwner| {
        let key = EntityKey::from_parts(owner.kind, &owner.address).unwrap();
        model.query(&key, &record(LOG, IDLE_RECORD)) != stentor_engine::QueryResult::Record(None)
    };
    for preload_reason in [PreloadReason::Sending, PreloadReason::Online] {
        let mut expected: Vec<RowOwner> = Vec::new();
        for OwnedRow { owner, row } in model.rows() {
            let has_reason = match (&row, preload_reason) {
                (StoredRow::Entry { .. }, PreloadReason::Sending) => !is_idle(&owner),
                (StoredRow::Record { collection, .. }, PreloadReason::Online) => {
                    **collection == *COLLECTIONS[0].0
                }
                _ => false,
            };
            if has_reason && expected.last() != Some(&owner) {
                expected.push(owner);
            }
        }
        expected.sort_by_key(RowOwner::slot);
        let expected: Vec<String> = expected.into_iter().map(|owner| owner.address.into()).collect();
        let owners = listed(&*reader, &everywhere(preload_reason));
        prop_assert_eq!(owners, expected, "{:?}", preload_reason);
    }
    Ok(())
}

fn sorted(rows: Vec<OwnedRow>) -> Vec<String> {
    let mut rows: Vec<_> = rows.into_iter().map(|row| format!("{row:?}")).collect();
    rows.sort();
    rows
}
