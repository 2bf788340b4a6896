//! A database with a stand-by: when a batch is acknowledged, and how members continue after the stand-by has taken
//! over.

use crate::members::{TestLane, entry, info, romeo};
use crate::postgres::{PostgresTestServer, SqlClient, until};
use std::assert_matches;
use stentor_engine::{
    ClusterMemberId, CommitError, LogId, QueryResult, RegistryRequest, RegistryResponse, RoutingTableChange,
    Slot, StoreQuery,
};
use stentor_store::postgres::{DurabilitySettings, PostgresConfig, PostgresStore, old_primaries};
use stentor_store::{ClusterRegister, LaneId, SharedStore, StoreFailure, StoreReader};

const WAITING: &str = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";

/// A server and its stand-by.
struct ReplicatedPair {
    first: PostgresTestServer,
    second: PostgresTestServer,
    /// Connections to both.
    sql: [SqlClient; 2],
    /// The address of the server from which the stand-by replicates.
    stream: String,
}

impl ReplicatedPair {
    fn start() -> Self {
        let first = PostgresTestServer::start();
        let second = first.start_standby();
        let sql = [&first, &second].map(|server| SqlClient::new(&server.url));
        let address = first.address();
        let password = first.url.split([':', '@']).nth(2).unwrap();
        let (host, port) = address.split_once(':').unwrap();
        let stream = format!("host={host} port={port} user=stentor password={password}");
        Self { first, second, sql, stream }
    }

    fn config(&self) -> PostgresConfig {
        self.first.config_with(&self.second)
    }

    /// Stops the replication. The stand-by has everything that was committed until then.
    fn stop_replication(&self) {
        self.second.stop_replication(&self.first);
    }

    /// The server fails, and the stand-by is promoted.
    fn take_over(&mut self) {
        self.first.end();
        self.second.promote();
    }
}

/// A transaction was waiting for the stand-by when the server stopped. PostgreSQL then counts it as committed.
#[test]
#[ignore = "needs PostgreSQL"]
fn batch_waits_for_the_standby() {
    let mut pair = ReplicatedPair::start();
    pair.sql[0].set("synchronous_standby_names", "*");
    let postgres = PostgresStore::open(&pair.config()).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    pair.stop_replication();
    std::thread::scope(|scope| {
        let batch = scope.spawn(|| lane.commit(vec![entry(&romeo(), 1, 2)]));
        until("it waits for the stand-by", || pair.sql[0].number(WAITING) == 1);
        pair.first.restart();
        let sql = SqlClient::new(&pair.first.url);
        until("it waits again", || {
            assert!(!batch.is_finished(), "no stand-by has it");
            sql.number(WAITING) == 1
        });
        pair.sql[1].set("primary_conninfo", &pair.stream);
        assert_eq!(batch.join().unwrap(), []);
    });
    pair.take_over();
    assert_eq!(lane.tail(&romeo()), 2);
    assert_eq!(lane.backend.failure(), None);
}

/// Cancelling a commit that waits for the stand-by ends only the wait. The transaction is still committed.
#[test]
#[ignore = "needs PostgreSQL"]
fn cancelled_wait_does_not_confirm_the_batch() {
    let pair = ReplicatedPair::start();
    pair.sql[0].set("synchronous_standby_names", "*");
    let postgres = PostgresStore::open(&pair.config()).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    pair.stop_replication();
    std::thread::scope(|scope| {
        let batch = scope.spawn(|| lane.commit(vec![entry(&romeo(), 1, 2)]));
        let cancel =
            "SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        for _ in 0..3 {
            until("a wait is cancelled", || pair.sql[0].number(cancel) == 1);
        }
        until("it waits again", || pair.sql[0].number(WAITING) == 1);
        assert!(!batch.is_finished(), "no stand-by has it");
        pair.sql[1].set("primary_conninfo", &pair.stream);
        assert_eq!(batch.join().unwrap(), []);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn complete_standby_continues_the_lane() {
    let mut pair = ReplicatedPair::start();
    let mut postgres = PostgresStore::open(&pair.config()).unwrap();
    let member = join(&mut postgres, "one");
    let mut lane = TestLane { backend: postgres.backend(LaneId { member, lane: 0 }).unwrap(), number: 0 };
    for id in 1..=3 {
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, id)]), []);
    }
    pair.stop_replication();
    pair.take_over();
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 4)]), []);
    assert_eq!(lane.tail(&romeo()), 4);
    assert_matches!(postgres.request(&RegistryRequest::Renew(member)), RegistryResponse::Leases { .. });
}

/// Joins a member, and gives it all slots.
fn join(postgres: &mut PostgresStore, name: &str) -> ClusterMemberId {
    let RegistryResponse::Joined { member, version } = postgres.request(&RegistryRequest::Join(info(name)))
    else {
        panic!("{name} does not join")
    };
    let moves = Slot::all().map(|slot| (slot, member)).collect();
    let change = RoutingTableChange { base_version: version, moves, ..RoutingTableChange::default() };
    assert_eq!(
        postgres.request(&RegistryRequest::Change(change)),
        RegistryResponse::Changed { version: version + 1 }
    );
    member
}

/// The stand-by lacks some commits. A process that knows of them can commit nothing more. A process that opens the
/// store again continues with the data that is there.
#[test]
#[ignore = "needs PostgreSQL"]
fn standby_without_last_commits_stops_the_lane() {
    let mut pair = ReplicatedPair::start();
    let mut postgres = PostgresStore::open(&pair.config()).unwrap();
    let standalone = PostgresConfig { schema: "alone".to_owned(), ..pair.config() };
    let standalone = PostgresStore::open(&standalone).unwrap();
    let member = join(&mut postgres, "one");
    let lane_of = |member| postgres.backend(LaneId { member, lane: 0 }).unwrap();
    let mut lanes = [standalone.open_standalone().unwrap(), lane_of(member)]
        .map(|backend| TestLane { backend, number: 0 });
    for lane in &mut lanes {
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    }
    pair.stop_replication();
    for lane in &mut lanes {
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2)]), []);
    }
    pair.take_over();
    for lane in &mut lanes {
        let refused = lane.commit(vec![entry(&romeo(), 1, 3)]);
        assert_matches!(refused[..], [(_, CommitError::Store(_))]);
        assert_matches!(
            lane.backend.failure(),
            Some(StoreFailure::WentBack(_)),
            "{:?}",
            lane.backend.failure()
        );
        assert_eq!(lane.tail(&romeo()), 1);
    }
    let mut lane = TestLane { backend: standalone.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2)]), []);
}

/// The stand-by also lacks the record of who opened the store last.
#[test]
#[ignore = "needs PostgreSQL"]
fn standby_that_missed_the_last_open_stops_the_lane() {
    let mut pair = ReplicatedPair::start();
    let postgres = PostgresStore::open(&pair.config()).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    for id in 1..=9 {
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, id)]), []);
    }
    pair.stop_replication();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 10)]), []);
    pair.take_over();
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 11)]).len(), 1);
    assert_matches!(lane.backend.failure(), Some(StoreFailure::WentBack(_)), "{:?}", lane.backend.failure());
}

/// The lane that lost a batch may stay idle. No other lane may write on top of the gap.
#[test]
#[ignore = "needs PostgreSQL"]
fn loss_in_one_lane_stops_the_others() {
    let mut pair = ReplicatedPair::start();
    let mut postgres = PostgresStore::open(&pair.config()).unwrap();
    let standalone =
        PostgresStore::open(&PostgresConfig { schema: "alone".to_owned(), ..pair.config() }).unwrap();
    let member = join(&mut postgres, "one");
    let firsts =
        [standalone.open_standalone().unwrap(), postgres.backend(LaneId { member, lane: 0 }).unwrap()];
    let mut servers = firsts
        .map(|first| [first.extra_lanes().remove(0), first].map(|backend| TestLane { backend, number: 0 }));
    for [_, first] in &mut servers {
        assert_eq!(first.commit(vec![entry(&romeo(), 1, 1)]), []);
    }
    pair.stop_replication();
    for [second, first] in &mut servers {
        assert_eq!(second.commit(vec![entry(&romeo(), 1, 2)]), []);
        assert_eq!(first.backend.failure(), None);
    }
    pair.take_over();
    for [_, first] in &mut servers {
        assert_eq!(first.commit(vec![entry(&romeo(), 1, 3)]).len(), 1);
        assert_matches!(
            first.backend.failure(),
            Some(StoreFailure::WentBack(_)),
            "{:?}",
            first.backend.failure()
        );
        assert_eq!(first.tail(&romeo()), 1);
    }
}

/// A primary that hung through the failover wakes up, and still responds.
#[test]
#[ignore = "needs PostgreSQL"]
fn replaced_primary_is_not_read() {
    let pair = ReplicatedPair::start();
    let postgres = PostgresStore::open(&pair.config()).unwrap();
    let mut lane = TestLane { backend: postgres.open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    let idle = lane.backend.reader();
    let tail = |reader: &dyn StoreReader| reader.query(&romeo(), &[StoreQuery::Tail]);
    assert_eq!(tail(&*idle), [QueryResult::Tail(LogId(1))]);

    pair.stop_replication();
    pair.second.promote();
    let set_read_only = |value: &str| {
        pair.sql[0].set("default_transaction_read_only", value);
        let is_set = format!("SELECT count(*) WHERE current_setting('transaction_read_only') = '{value}'");
        until("the setting is in force", || SqlClient::new(&pair.first.url).number(&is_set) == 1);
    };
    set_read_only("on");
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2)]), []);
    set_read_only("off");
    for reader in [idle, lane.backend.reader()] {
        assert_eq!(tail(&*reader), [QueryResult::Tail(LogId(2))]);
    }

    // The old primary is now the only host that accepts a connection.
    pair.sql[1].run("ALTER ROLE stentor NOLOGIN");
    let refusal = postgres.clone().request(&RegistryRequest::Leases);
    let RegistryResponse::Failed(reason) = refusal else { panic!("{refusal:?}") };
    assert!(reason.contains("the primary before the last failover"), "{reason}");
}

/// A new process knows no timeline, and its URL names the old primary first.
#[test]
#[ignore = "needs PostgreSQL"]
fn restarted_old_primary_is_named_and_not_used() {
    let pair = ReplicatedPair::start();
    let config = pair.config();
    pair.sql[0].set("synchronous_standby_names", "*");
    let open = |config: &PostgresConfig| TestLane {
        backend: PostgresStore::open(config).unwrap().open_standalone().unwrap(),
        number: 0,
    };
    assert_eq!(open(&config).commit(vec![entry(&romeo(), 1, 1)]), []);
    assert!(old_primaries(&config).unwrap().is_empty(), "a standby is none");
    pair.stop_replication();
    pair.second.promote();
    pair.first.restart();

    assert_eq!(open(&config).commit(vec![entry(&romeo(), 1, 2)]), []);
    let only_new = PostgresConfig { url: pair.second.url.clone(), ..config.clone() };
    assert_eq!(open(&only_new).tail(&romeo()), 2);
    assert_eq!(Vec::from_iter(old_primaries(&config).unwrap()), [pair.first.address()]);
}

/// The promotion breaks no connection to the old primary.
#[test]
#[ignore = "needs PostgreSQL"]
fn open_store_moves_to_a_promoted_standby() {
    let pair = ReplicatedPair::start();
    let config = pair.config();
    let mut postgres = PostgresStore::open(&config).unwrap();
    pair.stop_replication();
    pair.second.promote();
    let only_new = PostgresConfig { url: pair.second.url.clone(), ..config.clone() };
    join(&mut PostgresStore::open(&only_new).unwrap(), "one");
    until("it reads from the new primary", || {
        let leases = postgres.request(&RegistryRequest::Leases);
        matches!(leases, RegistryResponse::Leases { counters, .. } if counters.len() == 1)
    });
}

/// An ordinary user sees less of the standbys than the database's administrator.
#[test]
#[ignore = "needs PostgreSQL"]
fn unsafe_settings_are_found() {
    let mut pair = ReplicatedPair::start();
    let admin = &pair.sql[0];
    admin.run("CREATE USER ordinary PASSWORD 'secret'");
    let url = |hosts: &str| PostgresConfig::new(format!("postgresql://ordinary:secret@{hosts}/postgres"));
    let one = url(pair.first.address());
    let both = url(&format!("{},{}", pair.first.address(), pair.second.address()));
    let becomes = |config: &PostgresConfig, expected: &[&str]| {
        until(&format!("the risks are {expected:?}"), || {
            let risks = DurabilitySettings::query(config).unwrap().risks();
            risks.iter().map(|risk| risk.split(',').next().unwrap()).eq(expected.iter().copied())
        });
    };
    becomes(&one, &["no standby is synchronous"]);
    for (name, value, expected) in [
        ("synchronous_standby_names", "*", &[][..]),
        ("synchronous_commit", "remote_write", &["synchronous_commit is remote_write"]),
        // The store's connections raise it.
        ("synchronous_commit", "off", &[]),
        ("fsync", "off", &["fsync is off"]),
        ("full_page_writes", "off", &["fsync is off", "full_page_writes is off"]),
        ("fsync", "on", &["full_page_writes is off"]),
        ("full_page_writes", "on", &[]),
        ("synchronous_standby_names", "", &["no standby is synchronous"]),
    ] {
        admin.set(name, value);
        becomes(&one, expected);
    }
    pair.second.end();
    becomes(&one, &[]);
    becomes(&both, &["no standby is synchronous"]);
}
