//! Behaviour that all storage engines must share. Each case starts with an empty store.

use crate::databases::StoreTestDatabase;
use crate::engines::*;
use crate::postgres::PostgresTestServer;
use crate::{log, mongo, owners};
use bytes::Bytes;
use std::assert_matches;
use stentor_engine::{
    Collection, CommitError, LogAppend, LogId, LogRow, Precondition, QueryResult, StoreQuery, StoreWrite,
};
use stentor_store::limits::{KEY_BYTES_MAX, LOG_ID_MAX};

/// The cases, in a good order for reading.
const CASES: &[(&str, fn(&mut EngineFixture))] = &[
    ("nothing is there at first", empty_store),
    ("records have versions", versions),
    ("records are expected", expectations),
    ("records are listed by name", listing),
    ("a log is read forward, backward and by page", paging),
    ("a log is read by contact", log::contacts),
    ("the entries under way are those that a record names", log::open_entries),
    ("log ids only grow", log_ids),
    ("entries are amended and removed", amending),
    ("erase leaves nothing", erasing),
    ("a refused owner is split off whole", rejected_owner_is_isolated),
    ("sets of one owner apply in order", ordering),
    ("writes see those before them in the batch", read_your_writes),
    ("owners whose names begin alike are apart", alike),
    ("owners are listed by what they have", owners::cases),
    ("values are any bytes", any_bytes),
    ("long names are refused, alone", long_names),
    ("readers live beside commits", readers_see_later_commits),
];

#[test]
fn suite() {
    for engine in EngineFixture::all().iter().map(|engine_fixture| engine_fixture.name) {
        for (case, run) in CASES {
            let mut engine_fixture = EngineFixture::all()
                .into_iter()
                .find(|engine_fixture| engine_fixture.name == engine)
                .unwrap();
            println!("{engine}: {case}");
            run(&mut engine_fixture);
        }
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
#[ignore = "needs MongoDB"]
fn on_mongodb() {
    let server = mongo::MongoTestServer::shared();
    on(|| StoreTestDatabase::mongodb(server));
}

fn on(empty: impl Fn() -> StoreTestDatabase) {
    for (case, run) in CASES {
        let mut engine_fixture = EngineFixture::with_database(empty());
        println!("{}: {case}", engine_fixture.name);
        run(&mut engine_fixture);
    }
}

fn empty_store(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    for _ in 0..2 {
        for (query, expected) in [
            (record(ROSTER, "x"), QueryResult::Record(None)),
            (records(ROSTER, None, 9), QueryResult::Records(vec![])),
            (after(0, 9), is_log(&[])),
            (after(u64::MAX, 9), is_log(&[])),
            (before(None, 9), is_log(&[])),
            (before(Some(0), 9), is_log(&[])),
            (StoreQuery::Tail, is_tail(0)),
        ] {
            engine_fixture.check("empty", &romeo, query, expected);
        }
        // None of these writes finds anything. This is no error.
        engine_fixture.write(&romeo, vec![delete(ROSTER, "x"), remove(1), amend(1, "x"), StoreWrite::Erase]);
        engine_fixture.reopen();
    }
    assert_eq!(engine_fixture.commit(vec![]), []);
}

fn versions(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    for (value, version) in [("one", 1), ("two", 2), ("", 3)] {
        engine_fixture.write(&romeo, vec![put(ROSTER, "juliet", value, Precondition::Any)]);
        engine_fixture.check(
            "counted",
            &romeo,
            record(ROSTER, "juliet"),
            is_record("juliet", version, value),
        );
        engine_fixture.reopen();
        engine_fixture.check("kept", &romeo, record(ROSTER, "juliet"), is_record("juliet", version, value));
    }
    engine_fixture.check(
        "another collection",
        &romeo,
        record(Collection("vcard"), "juliet"),
        QueryResult::Record(None),
    );
    engine_fixture.write(&romeo, vec![delete(ROSTER, "juliet")]);
    engine_fixture.check("deleted", &romeo, record(ROSTER, "juliet"), QueryResult::Record(None));
    engine_fixture.write(&romeo, vec![put(ROSTER, "juliet", "again", Precondition::Any)]);
    engine_fixture.check("from 1 again", &romeo, record(ROSTER, "juliet"), is_record("juliet", 1, "again"));
}

fn expectations(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    // Columns: the expected version, and whether the write is accepted. The versions of the record are 0, then 1, 2,
    // and absent.
    for (precondition, is_accepted) in [
        (Precondition::Version(0), false),
        (Precondition::Version(1), false),
        (Precondition::Absent, true),
        (Precondition::Absent, false),
        (Precondition::Version(2), false),
        (Precondition::Version(0), false),
        (Precondition::Version(1), true),
        (Precondition::Version(1), false),
        (Precondition::Version(2), true),
        (Precondition::Any, true),
    ] {
        let refused = engine_fixture.commit(vec![set(&romeo, vec![put(ROSTER, "a", "v", precondition)])]);
        let expected = if is_accepted { vec![] } else { vec![(romeo.clone(), CommitError::Conflict)] };
        assert_eq!(refused, expected, "{}: {precondition:?}", engine_fixture.name);
        engine_fixture.reopen();
    }
    engine_fixture.check("four were taken", &romeo, record(ROSTER, "a"), is_record("a", 4, "v"));
}

fn listing(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let names = ["", "a", "a\0b", "aa", "b", "é", "日本"];
    let writes = names.iter().rev().map(|name| put(ROSTER, name, name, Precondition::Any)).collect();
    engine_fixture.write(&romeo, writes);
    // Collections with similar names, sorted before and after this one.
    for (collection, key) in [("roste", "r"), ("rosterx", "a"), ("", "roster")] {
        engine_fixture.write(&romeo, vec![put(Collection(collection), key, "no", Precondition::Any)]);
    }
    let query_result =
        |names: &[&str]| QueryResult::Records(names.iter().map(|name| row(name, 1, name)).collect());
    for (after, limit, expected) in [
        (None, 99, &names[..]),
        (None, 7, &names[..]),
        (None, 2, &names[..2]),
        (None, 0, &[]),
        (Some(""), 2, &names[1..3]),
        (Some("a"), 99, &names[2..]),
        (Some("a\0"), 1, &names[2..3]),
        (Some("aaa"), 99, &names[4..]),
        (Some("日本"), 99, &[]),
        (Some("\u{10ffff}"), 99, &[]),
    ] {
        engine_fixture.check("page", &romeo, records(ROSTER, after, limit), query_result(expected));
    }
}

fn paging(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    // These ids are in the right order only if their bytes are big-endian.
    let ids = [1, 2, 255, 256, 65_536, LOG_ID_MAX];
    for id in ids {
        engine_fixture.write(&romeo, vec![append(id, &format!("entry {id}"))]);
    }
    engine_fixture.reopen();
    let texts: Vec<_> = ids.iter().map(|id| (*id, format!("entry {id}"))).collect();
    let up: Vec<_> = texts.iter().map(|(id, text)| (*id, &**text)).collect();
    let down: Vec<_> = up.iter().rev().copied().collect();
    for (query, expected) in [
        (after(0, 99), &up[..]),
        (after(0, 2), &up[..2]),
        (after(2, 2), &up[2..4]),
        (after(3, 1), &up[2..3]),
        (after(256, 99), &up[4..]),
        (after(LOG_ID_MAX, 99), &[]),
        (after(u64::MAX, 99), &[]),
        (after(0, 0), &[]),
        (before(None, 99), &down[..]),
        (before(None, 1), &down[..1]),
        (before(Some(LOG_ID_MAX), 2), &down[1..3]),
        (before(Some(u64::MAX), 1), &down[..1]),
        (before(Some(256), 99), &down[3..]),
        (before(Some(3), 1), &down[4..5]),
        (before(Some(1), 99), &[]),
        (before(Some(0), 99), &[]),
        (before(None, 0), &[]),
    ] {
        engine_fixture.check("page", &romeo, query, is_log(expected));
    }
    engine_fixture.check("the last", &romeo, StoreQuery::Tail, is_tail(LOG_ID_MAX));
}

fn log_ids(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    for (id, is_accepted) in
        [(0, false), (5, true), (5, false), (4, false), (6, true), (100, true), (99, false)]
    {
        let refused = engine_fixture.commit(vec![set(&romeo, vec![append(id, "x")])]);
        assert_eq!(refused.is_empty(), is_accepted, "{}: id {id}", engine_fixture.name);
        engine_fixture.reopen();
    }
    engine_fixture.write(&romeo, vec![remove(100), remove(6)]);
    engine_fixture.reopen();
    engine_fixture.check("removed ids count", &romeo, StoreQuery::Tail, is_tail(100));
    let refused = engine_fixture.commit(vec![set(&romeo, vec![append(100, "x")])]);
    assert_eq!(refused, [(romeo, CommitError::Conflict)]);
}

fn amending(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    engine_fixture.write(&romeo, vec![append(1, "one"), append(2, "two"), append(4, "four")]);
    engine_fixture.write(&romeo, vec![amend(1, "ONE"), amend(3, "never was"), amend(4, "")]);
    engine_fixture.reopen();
    engine_fixture.check("amended", &romeo, after(0, 9), is_log(&[(1, "ONE"), (2, "two"), (4, "")]));
    engine_fixture.write(&romeo, vec![remove(2), remove(4), amend(2, "not back"), amend(4, "not back")]);
    engine_fixture.reopen();
    engine_fixture.check("removed for good", &romeo, after(0, 9), is_log(&[(1, "ONE")]));
    engine_fixture.check("backward", &romeo, before(None, 9), is_log(&[(1, "ONE")]));
    engine_fixture.check("so does the tail", &romeo, StoreQuery::Tail, is_tail(4));
}

fn erasing(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    let everything =
        || vec![put(ROSTER, "a", "1", Precondition::Any), append(7, "x"), append(8, "y"), remove(7)];
    engine_fixture.write(&romeo, everything());
    engine_fixture.write(&juliet, everything());
    engine_fixture.reopen();
    let mut writes = vec![put(ROSTER, "b", "gone with it", Precondition::Any), StoreWrite::Erase];
    writes.extend([append(1, "after"), put(ROSTER, "a", "after", Precondition::Absent)]);
    engine_fixture.write(&romeo, writes);
    for _ in 0..2 {
        engine_fixture.check(
            "records",
            &romeo,
            records(ROSTER, None, 9),
            QueryResult::Records(vec![row("a", 1, "after")]),
        );
        engine_fixture.check("log", &romeo, after(0, 9), is_log(&[(1, "after")]));
        engine_fixture.check("tail", &romeo, StoreQuery::Tail, is_tail(1));
        engine_fixture.check("another's", &juliet, record(ROSTER, "a"), is_record("a", 1, "1"));
        engine_fixture.check("another's", &juliet, after(0, 9), is_log(&[(8, "y")]));
        engine_fixture.reopen();
    }
    engine_fixture.write(&romeo, vec![StoreWrite::Erase]);
    engine_fixture.check("all", &romeo, StoreQuery::Tail, is_tail(0));
    engine_fixture.check("all", &romeo, records(ROSTER, None, 9), QueryResult::Records(vec![]));
}

fn rejected_owner_is_isolated(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    let nurse = user("nurse@example.org");
    engine_fixture.write(&juliet, vec![append(5, "before")]);
    let refused = engine_fixture.commit(vec![
        set(&juliet, vec![put(ROSTER, "a", "lost", Precondition::Any), append(6, "lost")]),
        set(&romeo, vec![append(1, "kept")]),
        set(&juliet, vec![put(ROSTER, "b", "lost", Precondition::Any), append(5, "conflict")]),
        set(&nurse, vec![put(ROSTER, "a", "conflict", Precondition::Version(3))]),
        set(&romeo, vec![append(2, "kept")]),
        set(&juliet, vec![append(9, "lost")]),
    ]);
    assert_eq!(refused, [(juliet.clone(), CommitError::Conflict), (nurse.clone(), CommitError::Conflict)]);
    for _ in 0..2 {
        engine_fixture.check("others", &romeo, after(0, 9), is_log(&[(1, "kept"), (2, "kept")]));
        engine_fixture.check("none of its sets", &juliet, after(0, 9), is_log(&[(5, "before")]));
        engine_fixture.check(
            "none of its sets",
            &juliet,
            records(ROSTER, None, 9),
            QueryResult::Records(vec![]),
        );
        engine_fixture.check(
            "none of its sets",
            &nurse,
            records(ROSTER, None, 9),
            QueryResult::Records(vec![]),
        );
        engine_fixture.reopen();
    }
    engine_fixture.write(&juliet, vec![append(6, "afresh")]);
}

fn ordering(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let sets = (1..=50)
        .map(|n| {
            let writes = vec![append(n, &n.to_string()), put(ROSTER, "a", &n.to_string(), Precondition::Any)];
            set(&romeo, writes)
        })
        .collect();
    assert_eq!(engine_fixture.commit(sets), []);
    engine_fixture.reopen();
    engine_fixture.check("the last one stands", &romeo, record(ROSTER, "a"), is_record("a", 50, "50"));
    engine_fixture.check("and the last entry", &romeo, before(None, 1), is_log(&[(50, "50")]));
}

fn read_your_writes(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let refused = engine_fixture.commit(vec![
        set(&romeo, vec![put(ROSTER, "a", "1", Precondition::Absent), append(1, "1")]),
        set(&romeo, vec![put(ROSTER, "a", "2", Precondition::Version(1)), amend(1, "2")]),
        set(&romeo, vec![delete(ROSTER, "a"), put(ROSTER, "a", "3", Precondition::Absent), remove(1)]),
        set(&romeo, vec![put(ROSTER, "a", "4", Precondition::Version(1)), append(2, "2"), remove(1)]),
    ]);
    assert_eq!(refused, []);
    engine_fixture.check("put twice since", &romeo, record(ROSTER, "a"), is_record("a", 2, "4"));
    engine_fixture.check("gone", &romeo, after(0, 9), is_log(&[(2, "2")]));
}

fn alike(engine_fixture: &mut EngineFixture) {
    let addresses = ["a.org", "a@a.org", "a@a.orga", "aa@a.org", "a@aa.org"];
    for (n, address) in addresses.iter().enumerate() {
        let n = n as u64 + 1;
        let writes = vec![put(ROSTER, "k", address, Precondition::Absent), append(n, address)];
        engine_fixture.write(&user(address), writes);
    }
    for (n, address) in addresses.iter().enumerate() {
        let owner = user(address);
        let n = n as u64 + 1;
        engine_fixture.check(
            "records",
            &owner,
            records(ROSTER, None, 9),
            QueryResult::Records(vec![row("k", 1, address)]),
        );
        engine_fixture.check("forward", &owner, after(0, 9), is_log(&[(n, address)]));
        engine_fixture.check("backward", &owner, before(None, 9), is_log(&[(n, address)]));
        engine_fixture.check("tail", &owner, StoreQuery::Tail, is_tail(n));
    }
    engine_fixture.write(&user("a@a.org"), vec![StoreWrite::Erase]);
    for address in ["a.org", "a@a.orga", "aa@a.org", "a@aa.org"] {
        engine_fixture.check("not erased", &user(address), record(ROSTER, "k"), is_record("k", 1, address));
    }
}

fn any_bytes(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let all: Bytes = (0..=255).cycle().take(300_000).collect::<Vec<u8>>().into();
    let append = LogAppend { id: LogId(1), contact: None, value: all.clone() };
    let put = StoreWrite::Put {
        collection: ROSTER,
        key: "k".into(),
        value: all.clone(),
        expect: Precondition::Any,
    };
    engine_fixture.write(&romeo, vec![StoreWrite::Append(append), put]);
    engine_fixture.reopen();
    let log = QueryResult::Log(vec![LogRow::new(LogId(1), all.clone())]);
    engine_fixture.check("log", &romeo, after(0, 1), log);
    match engine_fixture.query(&romeo, record(ROSTER, "k")) {
        QueryResult::Record(Some(record)) => assert_eq!(record.value, all),
        query_result => panic!("{}: {query_result:?}", engine_fixture.name),
    }
}

fn long_names(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    let long = "x".repeat(KEY_BYTES_MAX);
    for write in [
        put(ROSTER, &long, "", Precondition::Any),
        delete(ROSTER, &long),
        put(Collection("a\0b"), "", "", Precondition::Any),
        append(LOG_ID_MAX + 1, ""),
    ] {
        let refused =
            engine_fixture.commit(vec![set(&romeo, vec![write]), set(&juliet, vec![delete(ROSTER, "a")])]);
        assert_matches!(&refused[..], [(owner, CommitError::Store(_))] if *owner == romeo, "{}: {refused:?}",
            engine_fixture.name);
    }
    assert_eq!(engine_fixture.backend().failure(), None);
    let fits = "x".repeat(KEY_BYTES_MAX / 2);
    engine_fixture.write(&romeo, vec![put(ROSTER, &fits, "v", Precondition::Any)]);
    engine_fixture.check("a long name", &romeo, record(ROSTER, &fits), is_record(&fits, 1, "v"));
    // An engine with a shorter limit on keys must still distinguish these names.
    let alike = ["a", "b"].map(|end| format!("{}{end}", "y".repeat(KEY_BYTES_MAX / 4)));
    engine_fixture
        .write(&romeo, alike.iter().map(|name| put(ROSTER, name, "v", Precondition::Absent)).collect());
    for name in &alike {
        engine_fixture.check("names that begin alike", &romeo, record(ROSTER, name), is_record(name, 1, "v"));
    }
    engine_fixture.check(
        "one that is not there",
        &romeo,
        record(ROSTER, &alike[0][1..]),
        QueryResult::Record(None),
    );
    engine_fixture.check("an impossible question", &romeo, record(ROSTER, &long), QueryResult::Record(None));
}

fn readers_see_later_commits(engine_fixture: &mut EngineFixture) {
    let romeo = user("romeo@example.org");
    let reader = engine_fixture.backend().reader();
    for id in 1..=3 {
        engine_fixture.write(&romeo, vec![append(id, "x")]);
        let rows = reader.query(&romeo, &[StoreQuery::Tail, before(None, 1)]);
        assert_eq!(rows, [is_tail(id), is_log(&[(id, "x")])], "{}", engine_fixture.name);
    }
}
