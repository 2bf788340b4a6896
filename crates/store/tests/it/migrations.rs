//! A database of version 1 is upgraded, and keeps all its data. The rows here are as that version wrote them.

use crate::engines::{ROSTER, after, append, is_log, is_record, is_tail, put, record, set, user};
use crate::members::{SharedStoreFixture, entry, info, romeo, slot};
use crate::postgres::PostgresTestServer;
use std::assert_matches;
use stentor_engine::{
    ClusterMember, ClusterMemberId, CommitError, Epoch, Precondition, RegistryRequest, RegistryResponse,
    SlotOwner, StoreQuery, WriteBatch,
};
use stentor_store::postgres::{PostgresConfig, PostgresOpenError, PostgresStore};
use tokio_postgres::{NoTls, Row};

const VERSION_1: &str = include_str!("../../src/postgres/sql/0001.sql");

/// The rows of a single server after two batches.
const STANDALONE: &str = r"
    UPDATE cluster SET secret = decode(repeat('07', 32), 'hex');
    INSERT INTO lanes VALUES (0, 0, 2, 1, '{}', '{}');
    INSERT INTO owners VALUES
        ('uromeo@example.org', 'uromeo@example.org', 1140, 3),
        ('ujuliet@example.org', 'ujuliet@example.org', 1478, 7);
    INSERT INTO records VALUES
        ('uromeo@example.org', 'roster', 'juliet@example.org', NULL, 2, 'to'),
        ('ujuliet@example.org', 'roster', repeat('k', 1869)::bytea || sha256(repeat('k', 3000)::bytea),
            repeat('k', 3000)::bytea, 1, 'long');
    INSERT INTO log VALUES
        ('uromeo@example.org', 1, 'first'), ('uromeo@example.org', 2, 'second'), ('ujuliet@example.org', 7, '\xc3a9');
";

/// The rows of two members. The first one has given a slot to the second, and a later write to that slot was refused.
const MEMBERS: &str = r#"
    UPDATE cluster SET version = 4, last_member = 2;
    INSERT INTO members VALUES
        (1, 'one', '{"name":"one","link":"127.0.0.1:7000","gossip":"[::1]:7001","weight":100,"wire":[1,2],"settings":18446744073709551614}', false, 2),
        (2, 'two', '{"name":"two","link":"127.0.0.1:7000","gossip":"[::1]:7001","weight":100,"wire":[1,2],"settings":18446744073709551614}', true, 1);
    INSERT INTO slots VALUES (1140, 1, 1), (1478, 2, 2);
    INSERT INTO lanes VALUES (1, 0, 2, 1, '{1}', '{}'), (2, 0, 0, 0, '{}', '{}');
    INSERT INTO owners VALUES ('uromeo@example.org', 'uromeo@example.org', 1140, 2);
    INSERT INTO log VALUES ('uromeo@example.org', 1, 'x'), ('uromeo@example.org', 2, 'x');
"#;

/// Executes statements on the tables, without the program under test.
pub(crate) fn execute(server: &PostgresTestServer, config: &PostgresConfig, sql: &str) {
    on_tables(server, config, async |client| client.batch_execute(sql).await.unwrap());
}

pub(crate) fn one_row(server: &PostgresTestServer, config: &PostgresConfig, sql: &str) -> Row {
    on_tables(server, config, async |client| client.query_one(sql, &[]).await.unwrap())
}

pub(crate) fn on_tables<T>(
    server: &PostgresTestServer,
    config: &PostgresConfig,
    run: impl AsyncFnOnce(&tokio_postgres::Client) -> T,
) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (client, connection) = tokio_postgres::connect(&server.url, NoTls).await.unwrap();
        tokio::spawn(connection);
        let path = format!("SET search_path TO \"{}\"", config.schema);
        client.batch_execute(&path).await.unwrap();
        run(&client).await
    })
}

/// Creates tables of version 1 with these rows.
pub(crate) fn of_version_1(server: &PostgresTestServer, rows: &str) -> PostgresConfig {
    let config = server.config();
    let schema = format!(
        "CREATE SCHEMA \"{}\";
         CREATE TABLE schema_version (
             is_only boolean PRIMARY KEY DEFAULT true CHECK (is_only), version integer NOT NULL
         );
         INSERT INTO schema_version (version) VALUES (1);",
        config.schema
    );
    execute(server, &config, &(schema + VERSION_1 + rows));
    config
}

fn version(server: &PostgresTestServer, config: &PostgresConfig) -> i32 {
    one_row(server, config, "SELECT version FROM schema_version").get(0)
}

/// The version of format level 1, to which older tables are migrated.
const MIGRATED: i32 = 7;

/// The version of tables that the program has just created.
fn current(server: &PostgresTestServer) -> i32 {
    let config = server.config();
    PostgresStore::open(&config).unwrap();
    version(server, &config)
}

#[test]
#[ignore = "needs PostgreSQL"]
fn records_and_logs_are_kept() {
    let server = PostgresTestServer::shared();
    let config = of_version_1(server, STANDALONE);
    let postgres = PostgresStore::open(&config).unwrap();
    assert_eq!(version(server, &config), MIGRATED);
    assert_eq!(postgres.secret([9; 32]).unwrap(), [7; 32]);
    let mut lane = postgres.open_standalone().unwrap();
    let juliet = user("juliet@example.org");
    let long = "k".repeat(3_000);
    for (owner, query, expected) in [
        (&romeo(), record(ROSTER, "juliet@example.org"), is_record("juliet@example.org", 2, "to")),
        (&romeo(), after(0, 9), is_log(&[(1, "first"), (2, "second")])),
        (&romeo(), StoreQuery::Tail, is_tail(3)),
        (&juliet, record(ROSTER, &long), is_record(&long, 1, "long")),
        (&juliet, after(0, 9), is_log(&[(7, "é")])),
    ] {
        assert_eq!(
            lane.reader().query(owner, std::slice::from_ref(&query)),
            [expected],
            "{owner:?}: {query:?}"
        );
    }
    // The store accepts further writes.
    let writes =
        vec![put(ROSTER, "juliet@example.org", "both", Precondition::Version(2)), append(4, "fourth")];
    assert_eq!(lane.commit(&WriteBatch { number: 1, sets: vec![set(&romeo(), writes)] }), []);
    drop(PostgresStore::open(&config).unwrap());
    assert_eq!(
        lane.reader().query(&romeo(), &[after(1, 9), record(ROSTER, "juliet@example.org")]),
        [is_log(&[(2, "second"), (4, "fourth")]), is_record("juliet@example.org", 3, "both")]
    );
}

#[test]
#[ignore = "needs PostgreSQL"]
fn members_keep_their_slots_leases_and_lanes() {
    let server = PostgresTestServer::shared();
    let postgres = PostgresStore::open(&of_version_1(server, MEMBERS)).unwrap();
    let taken = postgres.open_standalone().map(|_| ()).unwrap_err();
    assert_matches!(&taken, PostgresOpenError::HasMembers(member) if member == "one", "{taken}");
    // Version 1 did not store the name of the cluster. The first member that starts sets it.
    postgres.claim("capulet").unwrap();
    let refused = postgres.claim("montague").unwrap_err();
    assert_matches!(&refused, PostgresOpenError::OtherCluster(name) if name == "capulet", "{refused}");

    let one = ClusterMemberId(1);
    let two = ClusterMemberId(2);
    let shared = Box::new(postgres.clone());
    let other = Box::new(postgres);
    let mut fixture = SharedStoreFixture { name: "version 1", shared, other };
    let table = fixture.table();
    let member = |name, is_draining| ClusterMember { info: info(name), is_draining };
    let members = [(&one, &member("one", false)), (&two, &member("two", true))];
    assert_eq!(table.members().iter().collect::<Vec<_>>(), members);
    for (number, member, epoch) in [(1_140, Some(one), 1), (1_478, Some(two), 2), (0, None, 0)] {
        assert_eq!(table.owner(slot(number)), SlotOwner { member, epoch: Epoch(epoch) }, "{number}");
    }
    fixture.check(
        RegistryRequest::Leases,
        RegistryResponse::Leases { version: 4, counters: vec![(one, 2), (two, 1)] },
    );
    fixture.check(
        RegistryRequest::Renew(one),
        RegistryResponse::Leases { version: 4, counters: vec![(one, 3), (two, 1)] },
    );

    // Its last batch gets the same result again, and the next one is accepted.
    let juliet = user("juliet@example.org");
    let mut lane = fixture.lane(one);
    lane.number = 1;
    let refused = [(juliet.clone(), CommitError::Fenced)];
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2), entry(&juliet, 1, 1)]), refused);
    assert_eq!(lane.tail(&romeo()), 2);
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 3)]), []);
    assert_eq!(fixture.lane(two).commit(vec![entry(&juliet, 2, 1)]), []);
    let three = fixture.join("three");
    assert_eq!(three, ClusterMemberId(3));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn simultaneous_upgrades_succeed() {
    let server = PostgresTestServer::shared();
    let config = of_version_1(server, MEMBERS);
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| PostgresStore::open(&config).unwrap().claim("capulet").unwrap());
        }
    });
    assert_eq!(version(server, &config), MIGRATED);
}

/// Two versions of the program use one database. The older one explains what to do, and changes nothing.
#[test]
#[ignore = "needs PostgreSQL"]
fn a_newer_database_is_refused() {
    let server = PostgresTestServer::shared();
    let config = of_version_1(server, STANDALONE);
    PostgresStore::open(&config).unwrap();
    let current = current(server);
    execute(server, &config, &format!("UPDATE schema_version SET version = {current} + 1"));
    let refused = PostgresStore::open(&config).map(|_| ()).unwrap_err();
    let PostgresOpenError::Newer { found, known } = refused else { panic!("{refused}") };
    assert_eq!((found, known), (current + 1, current));
    let message = refused.to_string();
    assert!(
        message.contains(&found.to_string()) && message.contains("use a later version of this program"),
        "{message}"
    );
    assert_eq!(version(server, &config), found);
    let rows: i64 = one_row(server, &config, "SELECT count(*) FROM log").get(0);
    assert_eq!(rows, 3);
}
