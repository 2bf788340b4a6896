//! Readers that send many queries in one batch, and several batches at a time.

use crate::databases::{DatabaseKind, test_each_database};
use crate::engines::*;
use crate::postgres::{PostgresTestServer, SqlClient, until};
use std::assert_matches;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use stentor_engine::{EntityKey, LOG, OPEN_RECORD, Precondition, QueryResult, StoreQuery};
use stentor_store::limits::LOOKUP_BATCH_MAX;
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{QueryRequest, StorageEngine, Store};

/// A generous timeout that only keeps a failing test from hanging.
const DEADLINE: Duration = Duration::from_secs(60);

/// Writes rows that differ for each owner. Returns the owners, each with queries of all kinds.
fn filled(engine_fixture: &mut EngineFixture, owners: u64) -> Vec<(EntityKey, Vec<StoreQuery>)> {
    let owner = |n: u64| user(&format!("{n}@example.org"));
    let rows = |n: u64| {
        let contacts =
            (0..n % 5).map(|at| put(ROSTER, &format!("c{at}"), &format!("{n}"), Precondition::Any));
        let entries = (1..=n % 7).map(|id| append_of(id, (id % 2 == 1).then_some("odd"), &format!("{n}")));
        let runs = n.is_multiple_of(3).then(|| open(&[(1, 2), (4, 9)]));
        set(&owner(n), contacts.chain(entries).chain(runs).collect())
    };
    assert_eq!(engine_fixture.commit((1..=owners).map(rows).collect()), []);
    let queries = |n: u64| {
        let mut queries = vec![
            record(ROSTER, "c1"),
            records(ROSTER, None, 9),
            records(ROSTER, Some("c0"), 2),
            after(1, 3),
            before(None, 2),
            between(Some("odd"), (0, 9), false, 2),
            between(Some("odd"), (0, 9), true, 2),
            StoreQuery::LogOpen { limit: 4 },
            StoreQuery::Tail,
        ];
        queries.rotate_left(n as usize % 9);
        queries.truncate(n as usize % 11);
        queries
    };
    (1..=owners).map(|n| (owner(n), queries(n))).collect()
}

/// Runs the requests as one batch. Returns the results, and the number of statements that they took.
fn query_batch(
    engine_fixture: &mut EngineFixture,
    requests: &[(EntityKey, Vec<StoreQuery>)],
) -> (Vec<Vec<QueryResult>>, u64) {
    let reader = engine_fixture.backend().reader();
    let count = || reader.statements().load(std::sync::atomic::Ordering::Relaxed);
    let before = count();
    let mut results = vec![None; requests.len()];
    reader.query_all(requests, &mut |at, query_result| {
        assert!(results[at].replace(query_result).is_none(), "answered twice")
    });
    (results.into_iter().map(Option::unwrap).collect(), count() - before)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn many_owners_are_read_by_one_statement() {
    let server = PostgresTestServer::shared();
    for owners in [1, 10, 100] {
        let mut postgres = EngineFixture::postgres(server);
        let mut memory = EngineFixture::new(StorageEngine::Memory);
        let requests = filled(&mut postgres, owners);
        filled(&mut memory, owners);
        assert_eq!(
            query_batch(&mut postgres, &requests),
            (query_batch(&mut memory, &requests).0, 1),
            "{owners} owners"
        );
    }
}

fn owners_read_in_one_batch_get_their_own_results(kind: DatabaseKind) {
    let mut memory = EngineFixture::new(StorageEngine::Memory);
    let requests = filled(&mut memory, 40);
    let mut engine_fixture = EngineFixture::with_database(kind.create());
    filled(&mut engine_fixture, 40);
    assert_eq!(
        query_batch(&mut engine_fixture, &requests).0,
        query_batch(&mut memory, &requests).0,
        "{}",
        engine_fixture.name
    );
}
test_each_database!(owners_read_in_one_batch_get_their_own_results);

/// Each commit changes a record, the log and its tail.
fn queries_of_a_request_see_one_state(kind: DatabaseKind) {
    let mut engine_fixture = EngineFixture::with_database(kind.create());
    let romeo = user("romeo@example.org");
    let reader = engine_fixture.backend().reader();
    let name = engine_fixture.name;
    let mut write =
        |id| engine_fixture.write(&romeo, vec![append(id, "x"), put(ROSTER, "n", "x", Precondition::Any)]);
    write(1);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for id in 2..40 {
                write(id);
            }
        });
        while !writer.is_finished() {
            let query_result =
                reader.query(&romeo, &[StoreQuery::Tail, record(ROSTER, "n"), before(None, 1)]);
            let QueryResult::Tail(tail) = query_result[0] else { panic!("{name}: {query_result:?}") };
            assert_eq!(query_result[1..], [is_record("n", tail.0, "x"), is_log(&[(tail.0, "x")])], "{name}");
        }
    });
}
test_each_database!(queries_of_a_request_see_one_state);

fn damaged_owner_does_not_fail_the_others(kind: DatabaseKind) {
    let database = kind.create();
    let mut engine_fixture = EngineFixture::with_database(database);
    let mut requests = filled(&mut engine_fixture, 12);
    let (expected, _) = query_batch(&mut engine_fixture, &requests);
    let damaged = user("damaged@example.org");
    engine_fixture.write(&damaged, vec![put(LOG, OPEN_RECORD, "no JSON", Precondition::Any)]);
    requests.insert(5, (damaged, vec![StoreQuery::LogOpen { limit: 9 }]));
    let (mut results, _) = query_batch(&mut engine_fixture, &requests);
    assert_matches!(results.remove(5)[..], [QueryResult::Failed(_)]);
    assert_eq!(results, expected);
}
test_each_database!(damaged_owner_does_not_fail_the_others);

/// The readers that wait for a lock. The sweeper looks at the logs at the same time, and its statement is no `SELECT`.
const WAITING: &str =
    "FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE NOT granted AND query LIKE 'SELECT%'";

/// A store with these readers, whose reads of logs wait until the returned connection commits.
fn with_locked_log(server: &PostgresTestServer, readers: usize) -> (Store, SqlClient, impl Fn() -> i64) {
    let config = PostgresConfig { readers: Some(readers), ..server.config() };
    let store =
        Store::from_backend(PostgresStore::open(&config).unwrap().open_standalone().unwrap()).unwrap();
    let lock = SqlClient::new(&server.url);
    let watch = SqlClient::new(&server.url);
    let log = format!("\"{}\".log", config.schema);
    lock.run(&format!("BEGIN; LOCK TABLE {log}"));
    let waiting = format!("SELECT count(*) {WAITING} AND relation = '{log}'::regclass");
    (store, lock, move || watch.number(&waiting))
}

fn send_query(store: &Store, name: &str, query: StoreQuery) -> Receiver<Vec<QueryResult>> {
    let (sender, receiver) = channel();
    let owner = user(&format!("{name}@example.org"));
    let reply = Box::new(move |query_result| drop(sender.send(query_result)));
    assert!(store.query(QueryRequest { arbiter: 0, owner, queries: vec![query], reply }).is_ok());
    receiver
}

#[test]
#[ignore = "needs PostgreSQL"]
fn queued_queries_share_their_statements() {
    let server = PostgresTestServer::shared();
    for batches in [1, 8] {
        let (store, lock, blocked) = with_locked_log(server, 1);
        let first = send_query(&store, "first", after(0, 1));
        until("the reader waits", || blocked() == 1);
        let names = 0..batches * LOOKUP_BATCH_MAX;
        let receivers: Vec<_> = names.map(|n| send_query(&store, &n.to_string(), StoreQuery::Tail)).collect();
        lock.run("COMMIT");
        assert_eq!(first.recv_timeout(DEADLINE), Ok(vec![is_log(&[])]));
        for receiver in receivers.iter() {
            assert_eq!(receiver.recv_timeout(DEADLINE), Ok(vec![is_tail(0)]));
        }
        assert_eq!(store.statements(), 1 + batches as u64);
        store.close();
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn slow_searches_and_loads_delay_no_login() {
    let server = PostgresTestServer::shared();
    let (store, lock, blocked) = with_locked_log(server, 2);
    let search = |n: u32| send_query(&store, &n.to_string(), between(None, (0, 9), true, 51));
    let mut slow: Vec<_> = (0..100).map(search).collect();
    slow.push(send_query(&store, "large", after(0, 1)));
    until("a search and a load wait", || blocked() == 2);
    let login = send_query(&store, "juliet", record(ROSTER, "credentials"));
    assert_eq!(login.recv_timeout(DEADLINE), Ok(vec![QueryResult::Record(None)]));
    assert!(slow.iter().all(|receiver| receiver.try_recv().is_err()));
    lock.run("COMMIT");
    for receiver in slow.iter() {
        assert_eq!(receiver.recv_timeout(DEADLINE), Ok(vec![is_log(&[])]));
    }
    store.close();
}

#[test]
#[ignore = "needs PostgreSQL"]
fn spare_readers_close_their_connections() {
    let server = PostgresTestServer::shared();
    let (store, lock, blocked) = with_locked_log(server, 3);
    let receivers = [1, 2, 3].map(|n| {
        let receiver = send_query(&store, &n.to_string(), after(0, 1));
        until("one more reader waits", || blocked() == n);
        receiver
    });
    lock.run(&format!(
        "CREATE TEMPORARY TABLE readers AS \
         SELECT pid {WAITING} AND pg_backend_pid() = ANY (pg_blocking_pids(pid)); COMMIT"
    ));
    for receiver in receivers.iter() {
        assert_eq!(receiver.recv_timeout(DEADLINE), Ok(vec![is_log(&[])]));
    }
    assert_eq!(lock.number("SELECT count(*) FROM readers"), 3);
    // A trickle of queries needs only one of them.
    until("two readers have closed", || {
        assert_eq!(
            send_query(&store, "juliet", StoreQuery::Tail).recv_timeout(DEADLINE),
            Ok(vec![is_tail(0)])
        );
        std::thread::park_timeout(Duration::from_millis(200));
        lock.number("SELECT count(*) FROM readers JOIN pg_stat_activity USING (pid)") == 1
    });
    store.close();
}
