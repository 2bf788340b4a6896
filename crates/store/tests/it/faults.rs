//! Faults of the database and of the connection to it, while batches are being committed. No acknowledged batch is
//! lost, and none is applied twice. A duplicate entry would be refused, because its id is not greater than the last
//! one.

use crate::databases::{DatabaseKind, test_each_database};
use crate::engines::{ROSTER, append, is_record, put, record, set, user};
use crate::members::{SharedStoreFixture, TestLane, entry, romeo, slot};
use crate::postgres::{PostgresTestServer, SqlClient, until};
use crate::proxy::{DatabaseFault, DatabaseProxy};
use std::assert_matches;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use stentor_engine::{
    CommitError, EntityKey, Epoch, LogId, Precondition, QueryResult, RegistryRequest, RegistryResponse,
    RoutingTableChange, Slot, StoreQuery,
};
use stentor_store::postgres::{PostgresConfig, PostgresOpenError, PostgresStore};
use stentor_store::{LaneId, OwnedRow, RowOwner, StoredRow};

/// A configuration with new tables, behind a proxy.
fn behind(proxy: &DatabaseProxy, server: &PostgresTestServer) -> PostgresConfig {
    let config = server.config();
    PostgresConfig { url: config.url.replace(server.address(), &proxy.address), ..config }
}

fn fixture(config: &PostgresConfig) -> SharedStoreFixture {
    let postgres = PostgresStore::open(config).unwrap();
    SharedStoreFixture { name: "postgres", shared: Box::new(postgres.clone()), other: Box::new(postgres) }
}

/// Each request of a batch is cut in turn, and then each response.
fn batch_with_lost_response_is_applied_once(kind: DatabaseKind) {
    for is_member in [true, false] {
        let database = kind.create();
        let proxy = DatabaseProxy::in_front_of(database.address());
        let handle = database.open_at(&proxy.address);
        let backend = match is_member {
            true => handle
                .shared()
                .backend(LaneId { member: database.members().only_member().0, lane: 0 })
                .unwrap(),
            false => handle.standalone().unwrap(),
        };
        let mut lane = TestLane { backend, number: 0 };
        let mut id = 0;
        // The two owners are on one shard, so the requests are sent in the same order each time.
        let is_near = |owner: &EntityKey| owner.slot().number() / 2_048 == romeo().slot().number() / 2_048;
        let refused_one = (0..).map(|n| user(&format!("u{n}@example.org"))).find(is_near).unwrap();
        let mut commit = |what: &str| {
            id += 1;
            let refused = lane.commit(vec![
                set(&romeo(), vec![append(id, "x"), put(ROSTER, "n", "v", Precondition::Any)]),
                set(&refused_one, vec![put(ROSTER, "n", "v", Precondition::Version(9))]),
            ]);
            proxy.disarm();
            assert_eq!(refused, [(refused_one.clone(), CommitError::Conflict)], "{what}");
            let query_result =
                lane.backend.reader().query(&romeo(), &[record(ROSTER, "n"), StoreQuery::Tail]);
            assert_eq!(query_result, [is_record("n", id, "v"), QueryResult::Tail(LogId(id))], "{what}");
            assert_eq!(lane.backend.failure(), None, "{what}");
        };
        commit("the first");
        let faults =
            [DatabaseFault::LoseResponses(2), DatabaseFault::LoseResponses(1), DatabaseFault::CutRequest];
        for fault in faults.into_iter().take(if is_member { 3 } else { 1 }) {
            for passing in 0.. {
                proxy.arm(fault, passing);
                commit(&format!("{}: {fault:?} after {passing} requests", database.name()));
                if !proxy.has_triggered() {
                    assert!(passing > 0, "{}: {fault:?}", database.name());
                    break;
                }
            }
        }
    }
}
test_each_database!(batch_with_lost_response_is_applied_once);

#[test]
#[ignore = "needs PostgreSQL"]
fn database_restart_loses_and_duplicates_nothing() {
    let server = PostgresTestServer::start();
    let mut bench = fixture(&server.config());
    let (member, mut lane) = bench.only_member();
    let acknowledged = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for id in 1..=300 {
                let sets = (0..4).map(|n| entry(&user(&format!("u{n}@example.org")), 1, id)).collect();
                assert_eq!(lane.commit(sets), [], "{id}");
                acknowledged.fetch_add(1, Ordering::Relaxed);
            }
        });
        for n in [40, 150] {
            until("more batches are acknowledged", || acknowledged.load(Ordering::Relaxed) >= n);
            server.restart();
            // The restart does not remove any member, and requests succeed.
            let renewed = bench.request(RegistryRequest::Renew(member));
            assert_matches!(renewed, RegistryResponse::Leases { .. });
        }
    });
    // A request that nobody was waiting for gets a definite result too, although it may not be sent twice.
    server.restart();
    bench.join("two");
    let lane = bench.lane(member);
    assert!((0..4).all(|n| lane.tail(&user(&format!("u{n}@example.org"))) == 300));
}

/// Batches are committed while their slot moves. After the move, the store accepts nothing more from the previous
/// owner. Everything that it acknowledged is there.
fn batch_is_committed_before_a_move_or_refused(kind: DatabaseKind) {
    let database = kind.create();
    let mut fixture = database.members();
    let members = [fixture.join("one"), fixture.join("two")];
    fixture.assign_slots(members[0], Slot::all());
    let mut lanes = members.map(|member| fixture.lane(member));
    let mut tail = 0;
    let mut epoch = 1;
    for round in 0..20 {
        let next = members[(round + 1) % 2];
        let lane = &mut lanes[round % 2];
        let base_version = fixture.table().version();
        let moves = vec![(romeo().slot(), next), (slot(1), next)];
        let change = RegistryRequest::Change(RoutingTableChange {
            base_version,
            moves,
            ..RoutingTableChange::default()
        });
        let begun = AtomicUsize::new(0);
        let (last_acknowledged, seen) = std::thread::scope(|scope| {
            let writing = scope.spawn(|| {
                for id in tail + 1.. {
                    let refused = lane.commit(vec![entry(&romeo(), epoch, id)]);
                    begun.fetch_add(1, Ordering::Relaxed);
                    if !refused.is_empty() {
                        assert_eq!(refused, [(romeo(), CommitError::Fenced)]);
                        return id - 1;
                    }
                }
                unreachable!()
            });
            until("batches are under way", || begun.load(Ordering::Relaxed) >= round);
            assert_eq!(
                fixture.shared.request(&change),
                RegistryResponse::Changed { version: base_version + 1 }
            );
            let seen = fixture.lane(next).tail(&romeo());
            (writing.join().unwrap(), seen)
        });
        assert_eq!(last_acknowledged, seen, "round {round}");
        tail = last_acknowledged;
        epoch += 1;
        assert_eq!(fixture.table().owner(romeo().slot()).epoch, Epoch(epoch));
    }
}
test_each_database!(batch_is_committed_before_a_move_or_refused);

/// The most dangerous order: a batch begins and reads the old owners. Then a change that already holds the locks of
/// the lanes moves the slots. The test executes the statements itself, because the register takes only an instant
/// between these steps.
#[test]
#[ignore = "needs PostgreSQL"]
fn batch_overtaken_by_a_move_is_refused() {
    let server = PostgresTestServer::shared();
    let config = server.config();
    let mut bench = fixture(&config);
    let (_, mut lane) = bench.only_member();
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let client = runtime.block_on(async {
        let (client, connection) = tokio_postgres::connect(&server.url, tokio_postgres::NoTls).await.unwrap();
        tokio::spawn(connection);
        client
    });
    let run = |sql: &str| runtime.block_on(client.batch_execute(sql)).unwrap();
    run(&format!("SET search_path TO \"{}\"; BEGIN; UPDATE lanes SET moves = moves + 1", config.schema));
    let waiting = "SELECT 1 FROM pg_locks WHERE NOT granted \
                   AND transactionid::text::bigint = pg_current_xact_id()::text::bigint";
    let refused = std::thread::scope(|scope| {
        let batch = scope.spawn(|| lane.commit(vec![entry(&romeo(), 1, 2)]));
        while runtime.block_on(client.query(waiting, &[])).unwrap().is_empty() {
            assert!(!batch.is_finished(), "it did not wait for its lane");
            std::thread::yield_now();
        }
        run("UPDATE slots SET epoch = epoch + 1; COMMIT");
        batch.join().unwrap()
    });
    assert_eq!(refused, [(romeo(), CommitError::Fenced)]);
    assert_eq!(lane.tail(&romeo()), 1);
    assert_eq!(lane.commit(vec![entry(&romeo(), 2, 2)]), [], "of the new epoch");
}

fn single_server_excludes_others_and_members(kind: DatabaseKind) {
    let database = kind.create();
    let standalone = || database.open().standalone().map(|backend| TestLane { backend, number: 0 });
    let mut first = standalone().unwrap();
    assert_eq!(first.commit(vec![entry(&romeo(), 1, 1)]), []);
    let mut second = standalone().unwrap();
    assert_eq!(first.commit(vec![entry(&romeo(), 1, 2)]), [(romeo(), CommitError::Fenced)]);
    assert!(first.backend.failure().is_some());
    assert_eq!(second.commit(vec![entry(&romeo(), 1, 2)]), []);
    database.members().join("one");
    assert_eq!(second.commit(vec![entry(&romeo(), 1, 3)]), [(romeo(), CommitError::Fenced)]);
    assert!(standalone().is_err_and(|refused| refused.contains("has the member one:")));
}
test_each_database!(single_server_excludes_others_and_members);

/// A refused change releases its locks at once.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_refused_change_keeps_no_locks() {
    let server = PostgresTestServer::shared();
    let name = "refused_change";
    let config = server.config();
    let config = PostgresConfig { url: format!("{}?application_name={name}", config.url), ..config };
    let mut bench = fixture(&config);
    let one = bench.join("one");
    let stale =
        RoutingTableChange { base_version: 99, moves: vec![(slot(1), one)], ..RoutingTableChange::default() };
    let in_use = RegistryRequest::Join(crate::members::info("one"));
    let sql = SqlClient::new(&server.url);
    let open = format!(
        "SELECT count(*) FROM pg_stat_activity WHERE application_name = '{name}' AND state LIKE 'idle in transaction%'"
    );
    for request in [RegistryRequest::Change(stale), in_use] {
        let reply = bench.request(request);
        assert_matches!(reply, RegistryResponse::Stale { .. } | RegistryResponse::NameInUse { .. });
        assert_eq!(sql.number(&open), 0, "after {reply:?}");
    }
    let postgres = PostgresStore::open(&config).unwrap();
    assert_matches!(postgres.open_standalone().err(), Some(PostgresOpenError::HasMembers(_)));
    assert_eq!(sql.number(&open), 0, "after a server that is no member");
}

/// The host accepts connections and sends nothing.
#[test]
#[ignore = "needs PostgreSQL"]
fn silent_host_is_skipped() {
    let server = PostgresTestServer::shared();
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let both = format!("{},{}", silent.local_addr().unwrap(), server.address());
    let config = server.config();
    let url = config.url.replace(server.address(), &both);
    let config = PostgresConfig { url, retry_timeout: Duration::from_millis(100), ..config };
    let postgres = PostgresStore::open(&config).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
}

/// PostgreSQL sends this error first if it cannot start a process. A permanent refusal ends the test.
#[test]
fn overloaded_database_is_retried() {
    const OVERLOADED: &[u8] = b"Ecould not fork new process for connection: Cannot allocate memory\n\0";
    for (is_tls, refusal) in [(true, &b"N"[..]), (false, b"E\0\0\0\x17SFATAL\0C28P01\0Mno\0\0")] {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("postgresql://stentor@{}/postgres", listener.local_addr().unwrap());
        let connections = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&connections);
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let mut client = client.unwrap();
                let is_overloaded = count.fetch_add(1, Ordering::Relaxed) < 4;
                let _ = client.read(&mut [0; 512]);
                let _ = client.write_all(if is_overloaded { OVERLOADED } else { refusal });
            }
        });
        let retry_timeout = Duration::from_secs(60);
        let config = PostgresConfig { is_tls: Some(is_tls), retry_timeout, ..PostgresConfig::new(url) };
        let refused = PostgresStore::open(&config).map(|_| ()).unwrap_err();
        // Each attempt opens a new connection and checks again whether TLS is available.
        assert!(connections.load(Ordering::Relaxed) > 4, "TLS: {is_tls}: {refused}");
    }
}

#[test]
#[ignore = "needs PostgreSQL"]
fn database_password_can_change_at_runtime() {
    let server = PostgresTestServer::shared();
    let sql = SqlClient::new(&server.url);
    sql.run("CREATE ROLE changing LOGIN SUPERUSER PASSWORD 'one'");
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    std::fs::write(&file, "one\n").unwrap();
    let proxy = DatabaseProxy::in_front_of(server.address());
    let url = format!("postgresql://changing@{}/postgres", proxy.address);
    let config = PostgresConfig { url, password_file: Some(file.clone()), ..server.config() };
    let postgres = PostgresStore::open(&config).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    sql.run("ALTER ROLE changing PASSWORD 'two'");
    sql.run("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'changing'");
    let before = proxy.connections();
    std::thread::scope(|scope| {
        let batch = scope.spawn(|| lane.commit(vec![entry(&romeo(), 1, 2)]));
        until("it is refused", || proxy.connections() > before + 1);
        std::fs::write(&file, "two\n").unwrap();
        assert_eq!(batch.join().unwrap(), []);
    });
    let wrong = PostgresConfig { password: Some("three".to_owned()), password_file: None, ..config };
    let refused = PostgresStore::open(&wrong).map(|_| ()).unwrap_err().to_string();
    assert!(refused.contains("28P01"), "{refused}");
}

/// The number of requests does not grow with the number of rows, so the time depends mainly on the connection.
#[test]
#[ignore = "needs PostgreSQL"]
fn restore_and_export_need_few_requests() {
    let server = PostgresTestServer::shared();
    let proxy = DatabaseProxy::in_front_of(server.address());
    let postgres = PostgresStore::open(&behind(&proxy, server)).unwrap();
    let mut backend = postgres.open_standalone().unwrap();
    let row = |n: u64| OwnedRow {
        owner: RowOwner::from(&user(&format!("u{}@example.org", n % 100))),
        row: StoredRow::Entry { id: LogId(n + 1), contact: None, value: "value".into() },
    };
    let before = proxy.requests();
    backend.restore((0..1_000).map(row).collect()).unwrap();
    let requests = proxy.requests() - before;
    assert!(requests < 50, "{requests}");
    assert_eq!(
        backend.reader().query(&user("u99@example.org"), &[StoreQuery::Tail]),
        [QueryResult::Tail(LogId(1_000))]
    );

    // The batch is written again, as after a lost response.
    backend.restore((0..10_000).map(row).collect()).unwrap();
    // An export also connects once, to read the format level.
    let before = proxy.requests();
    let exported = stentor_store::export(&*backend.reader(), None, &mut std::io::sink()).unwrap();
    let requests = proxy.requests() - before;
    assert!(exported.rows == 10_100 && requests < 50, "{} rows in {requests} requests", exported.rows);
}
