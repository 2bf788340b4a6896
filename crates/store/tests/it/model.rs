//! After any sequence of batches, every engine has the same rows as the reference in memory. The rows are also the
//! same after the engine is opened again.

use crate::databases::Database;
use crate::engines::*;
use crate::mongo;
use crate::owners::{everywhere, listed};
use crate::postgres::Server;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use stentor_engine::{Batch, Collection, Expect, Key, LOG, LogId, QUIET, Query, Write, WriteSet};
use stentor_store::limits::LOG_ID_MAX;
use stentor_store::{Engine, Having, Memory, OwnedRow, Owner, Row};

const OWNERS: [&str; 4] = ["a@b.org", "a@b.orga", "b.org", "aa@b.org"];
const COLLECTIONS: [Collection; 2] = [Collection("online"), Collection("onlinee")];
const NAMES: [&str; 5] = ["", "a", "aa", "a\0", "b"];
const CONTACTS: [Option<&str>; 4] = [None, Some("a@b.org"), Some("a@b.orga"), Some("")];
const CASES: u32 = 16;

#[derive(Clone, Debug)]
enum Step {
    Commit(Vec<(usize, Vec<Change>)>),
    Reopen,
}

/// A random write. Its ids are near the end of the log, so that most appends are accepted and most amendments find an
/// entry.
#[derive(Clone, Debug)]
enum Change {
    Put(usize, usize, String, Expected),
    Delete(usize, usize),
    Append(i8, usize, String),
    Open(Vec<(u8, u8)>),
    Quiet(bool),
    Amend(u8, Option<String>),
    Trim(u8, u8),
    Erase,
}

#[derive(Clone, Debug)]
enum Expected {
    Any,
    Absent,
    Version(u64),
}

fn changes() -> impl Strategy<Value = Change> {
    let value = || "[a-c]{0,3}";
    let expected = prop_oneof![
        6 => Just(Expected::Any),
        1 => Just(Expected::Absent),
        2 => (0..4u64).prop_map(Expected::Version),
    ];
    prop_oneof![
        8 => (0..2usize, 0..5usize, value(), expected).prop_map(|(c, k, v, e)| Change::Put(c, k, v, e)),
        3 => (0..2usize, 0..5usize).prop_map(|(c, k)| Change::Delete(c, k)),
        12 => (prop_oneof![9 => 1..3i8, 1 => -1..1i8], 0..4usize, value())
            .prop_map(|(id, contact, v)| Change::Append(id, contact, v)),
        2 => vec((0..3u8, 0..4u8), 0..4).prop_map(Change::Open),
        2 => any::<bool>().prop_map(Change::Quiet),
        8 => (0..6u8, proptest::option::of(value())).prop_map(|(id, v)| Change::Amend(id, v)),
        2 => (0..9u8, 0..4u8).prop_map(|(back, more)| Change::Trim(back, more)),
        1 => Just(Change::Erase),
    ]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let set = (0..OWNERS.len(), vec(changes(), 1..5));
    vec(prop_oneof![12 => vec(set, 0..8).prop_map(Step::Commit), 1 => Just(Step::Reopen)], 1..40)
}

#[test]
fn fjall() {
    compare(CASES, || Bench::new(Engine::Fjall));
}

#[test]
fn sled() {
    compare(CASES, || Bench::new(Engine::Sled));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres() {
    let server = Server::shared();
    compare(CASES, || Bench::postgres(server));
}

/// Each query is a command of its own there, so only the full size has many cases.
#[test]
#[ignore = "needs MongoDB; slow"]
fn mongodb() {
    let server = mongo::Server::shared();
    let cases = if std::env::var_os("STENTOR_FULL").is_some() { CASES } else { 2 };
    compare(cases, || Bench::on(Database::mongodb(server)));
}

fn compare(cases: u32, new: impl Fn() -> Bench) {
    let config = ProptestConfig { cases, failure_persistence: None, ..ProptestConfig::default() };
    TestRunner::new(config)
        .run(&steps(), |steps| {
            let (mut bench, mut model) = (new(), Memory::new());
            for step in steps {
                match step {
                    Step::Reopen => bench.reopen(),
                    Step::Commit(sets) => {
                        let sets = written(&model, &sets);
                        let refused = bench.commit(sets.clone());
                        prop_assert_eq!(refused, model.commit(&Batch { number: 0, sets }));
                    }
                }
                check_answers(&mut bench, &model)?;
            }
            bench.reopen();
            check_answers(&mut bench, &model)?;
            check_rows(&mut bench, &model)?;
            check_owners(&mut bench, &model)
        })
        .unwrap();
}

fn written(model: &Memory, sets: &[(usize, Vec<Change>)]) -> Vec<WriteSet> {
    let mut tails: Vec<u64> = OWNERS.iter().map(|owner| tail(model, &user(owner))).collect();
    sets.iter()
        .map(|(owner, changes)| {
            let tail = &mut tails[*owner];
            set(&user(OWNERS[*owner]), changes.iter().map(|change| write(change, tail)).collect())
        })
        .collect()
}

fn tail(model: &Memory, owner: &Key) -> u64 {
    match model.query(owner, &Query::Tail) {
        stentor_engine::Rows::Tail(id) => id.0,
        rows => panic!("{rows:?}"),
    }
}

fn write(change: &Change, tail: &mut u64) -> Write {
    match change {
        Change::Put(collection, key, value, expected) => {
            let expect = match expected {
                Expected::Any => Expect::Any,
                Expected::Absent => Expect::Absent,
                Expected::Version(version) => Expect::Version(*version),
            };
            put(COLLECTIONS[*collection], NAMES[*key], value, expect)
        }
        Change::Delete(collection, key) => delete(COLLECTIONS[*collection], NAMES[*key]),
        Change::Append(further, contact, value) => {
            *tail = tail.saturating_add_signed((*further).into());
            append_of(*tail, CONTACTS[*contact], value)
        }
        Change::Open(runs) => {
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
        Change::Quiet(true) => put(LOG, QUIET, "{}", Expect::Any),
        Change::Quiet(false) => delete(LOG, QUIET),
        Change::Amend(back, value) => {
            let id = tail.saturating_sub((*back).into());
            value.as_ref().map_or_else(|| remove(id), |value| amend(id, value))
        }
        Change::Trim(back, more) => {
            let first = tail.saturating_sub((*back).into());
            Write::Trim { first: LogId(first), last: LogId(first + u64::from(*more)) }
        }
        Change::Erase => {
            *tail = 0;
            Write::Erase
        }
    }
}

fn check_answers(bench: &mut Bench, model: &Memory) -> Result<(), TestCaseError> {
    let mut queries = vec![Query::Tail, before(None, 3), after(2, 2), before(Some(5), 2)];
    queries.extend([Query::LogOpen { limit: 99 }, Query::LogOpen { limit: 2 }]);
    for contact in CONTACTS {
        for (span, limit) in [((0, LOG_ID_MAX), 99), ((0, LOG_ID_MAX), 2), ((2, 6), 9), ((3, 3), 9)] {
            queries.extend([false, true].map(|is_backward| between(contact, span, is_backward, limit)));
        }
    }
    for collection in COLLECTIONS {
        queries.extend([records(collection, None, 9), records(collection, Some("a"), 2)]);
        queries.extend(NAMES.map(|name| record(collection, name)));
        queries.push(Query::RecordsNamed { collection, keys: NAMES.map(Into::into).into() });
        for (after, before, is_backward, limit) in [
            (None, None, true, 2),
            (None, Some("aa"), true, 9),
            (Some(""), Some("b"), false, 2),
            (Some("b"), Some("a"), false, 9),
        ] {
            let (after, before) = (after.map(Into::into), before.map(Into::into));
            queries.push(Query::RecordsBetween { collection, after, before, is_backward, limit });
        }
    }
    let reader = bench.backend().reader();
    for owner in OWNERS.map(user) {
        let answers = reader.query(&owner, &queries);
        for (query, answer) in queries.iter().zip(answers) {
            prop_assert_eq!(answer, model.query(&owner, query), "{:?} {:?}", owner, query);
        }
    }
    Ok(())
}

/// Compares all rows. Their order within an owner does not matter.
fn check_rows(bench: &mut Bench, model: &Memory) -> Result<(), TestCaseError> {
    let mut rows = Vec::new();
    let all = bench.backend().reader().rows(&mut |row| {
        rows.push(row);
        true
    });
    prop_assert_eq!(all, Ok(()));
    prop_assert_eq!(sorted(rows), sorted(model.rows().collect()));
    Ok(())
}

/// Compares the lists of owners, page by page.
fn check_owners(bench: &mut Bench, model: &Memory) -> Result<(), TestCaseError> {
    let reader = bench.backend().reader();
    let is_quiet = |owner: &Owner| {
        let key = Key::from_parts(owner.kind, &owner.address).unwrap();
        model.query(&key, &record(LOG, QUIET)) != stentor_engine::Rows::Record(None)
    };
    for having in [Having::Sending, Having::Online] {
        let mut expected: Vec<Owner> = Vec::new();
        for OwnedRow { owner, row } in model.rows() {
            let is_had = match (&row, having) {
                (Row::Entry { .. }, Having::Sending) => !is_quiet(&owner),
                (Row::Record { collection, .. }, Having::Online) => **collection == *COLLECTIONS[0].0,
                _ => false,
            };
            if is_had && expected.last() != Some(&owner) {
                expected.push(owner);
            }
        }
        expected.sort_by_key(Owner::slot);
        let expected: Vec<String> = expected.into_iter().map(|owner| owner.address.into()).collect();
        let owners = listed(&*reader, &everywhere(having));
        prop_assert_eq!(owners, expected, "{:?}", having);
    }
    Ok(())
}

fn sorted(rows: Vec<OwnedRow>) -> Vec<String> {
    let mut rows: Vec<_> = rows.into_iter().map(|row| format!("{row:?}")).collect();
    rows.sort();
    rows
}
