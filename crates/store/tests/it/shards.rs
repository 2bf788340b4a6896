//! Behaviour specific to MongoDB: shards, ranges that move, snapshots that expire, and authentication.

use crate::engines::*;
use crate::members::{TestLane, entry, romeo};
use crate::mongo::{MongoTestDatabase, MongoTestServer};
use crate::owners::listed;
use crate::postgres::until;
use bytes::Bytes;
use mongodb::bson::doc;
use std::assert_matches;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use stentor_engine::{
    Collection, CommitError, EntityKey, LogAppend, LogId, LogRow, Precondition, QueryResult, Slot,
    StoreQuery, StoreWrite,
};
use stentor_mongodb::limits::VALUE_BYTES_MAX;
use stentor_mongodb::{MongoConfig, MongoStore, risks};
use stentor_store::limits::LOG_ID_MAX;
use stentor_store::{MemoryBackend, OwnerList, PreloadReason, StoreReader};

/// A router has one fail point, so tests take turns.
static FAIL_POINT: Mutex<()> = Mutex::new(());

fn lane(database: &MongoTestDatabase) -> TestLane {
    TestLane { backend: MongoStore::open(&database.config()).unwrap().open_standalone().unwrap(), number: 0 }
}

fn users(count: usize) -> Vec<EntityKey> {
    (0..count).map(|number| user(&format!("u{number}@example.org"))).collect()
}

fn exported(reader: &dyn StoreReader) -> Result<u64, String> {
    let summary = stentor_store::export(reader, None, &mut std::io::sink());
    summary.map(|summary| summary.rows).map_err(|error| error.to_string())
}

#[test]
#[ignore = "needs MongoDB"]
fn each_of_two_shards_takes_half_of_the_writes() {
    let server = MongoTestServer::shared();
    let database = server.database();
    assert_eq!(lane(&database).commit(users(1_000).iter().map(|owner| entry(owner, 1, 1)).collect()), []);
    let count = doc! { "count": "rows", "query": { "v": { "$exists": true } } };
    let entries = server.shards().map(|shard| shard.run(&database.name, count.clone()).get_i32("n").unwrap());
    assert!(entries.iter().all(|entries| (400..=600).contains(entries)), "{entries:?}");
}

/// For each shard: the lane's document, the entries, the records, and the commit.
#[test]
#[ignore = "needs MongoDB"]
fn ordinary_batch_needs_four_commands_a_shard() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let mut lane = lane(&database);
    let statements = lane.backend.reader().statements();
    let mut commands = |owners, id| {
        let writes = vec![append_of(id, Some("a@b.org"), "v"), put(ROSTER, "seen", "v", Precondition::Any)];
        let before = statements.load(Ordering::Relaxed);
        assert_eq!(lane.commit(users(owners).iter().map(|owner| set(owner, writes.clone())).collect()), []);
        statements.load(Ordering::Relaxed) - before
    };
    commands(256, 1);
    assert_eq!([commands(16, 2), commands(256, 3)], [8, 8]);
}

#[test]
#[ignore = "needs MongoDB"]
fn reads_examine_only_what_they_return() {
    let server = MongoTestServer::shared();
    let database = server.own_database();
    let shards = server.shards();
    let mut lane = lane(&database);
    let contact = |id: u64| Some(if id.is_multiple_of(50) { "rare" } else { "often" });
    let mut writes: Vec<StoreWrite> = (1..=1_000).map(|id| append_of(id, contact(id), "v")).collect();
    writes.extend((0..1_000).map(|number| put(ROSTER, &number.to_string(), "v", Precondition::Any)));
    writes.push(open(&[(5, 5), (100, 400), (900, LOG_ID_MAX)]));
    let online = |owner| set(owner, vec![put(Collection("online"), "x", "v", Precondition::Any)]);
    assert_eq!(lane.commit(users(1_000).iter().map(online).chain([set(&romeo(), writes)]).collect()), []);

    for shard in shards.iter() {
        drop(shard.run(&database.name, doc! { "profile": 2 }));
    }
    let reader = lane.backend.reader();
    let all = (0, LOG_ID_MAX);
    let mut queries =
        vec![StoreQuery::Tail, StoreQuery::LogOpen { limit: 5 }, after(500, 5), before(None, 5)];
    queries.extend([
        records(ROSTER, Some("5"), 5),
        between(Some("rare"), all, true, 5),
        between(Some("no"), all, false, 5),
    ]);
    assert!(
        !reader
            .query(&romeo(), &queries)
            .iter()
            .any(|query_result| matches!(query_result, QueryResult::Failed(_)))
    );
    let slots = Slot::all().filter(|slot| slot.number() % 400 < 200).collect();
    assert_eq!(
        reader.index_entries(&OwnerList::InSlots(PreloadReason::Online, slots), None, 5).unwrap().len(),
        5
    );
    let reads: Vec<_> =
        shards.iter().flat_map(|shard| shard.find(&database.name, "system.profile")).collect();
    // The profile also has MongoDB's own commands, and reads that a router must retry. These examine nothing.
    let reads = reads.iter().filter(|read| read.contains_key("keysExamined"));
    let reads: Vec<_> = reads.filter(|read| read.get_str("ns").unwrap().ends_with(".rows")).collect();
    assert!(reads.len() > queries.len(), "{reads:?}");
    for read in reads {
        let examined = ["keysExamined", "docsExamined"].map(|count| read.get_i32(count).unwrap());
        assert!(examined.iter().all(|count| *count <= 20), "{read}");
    }
}

/// After the move, the lane's shard placement is outdated, and its transactions reach both shards.
#[test]
#[ignore = "needs MongoDB"]
fn range_moves_to_another_shard_under_writes() {
    let server = MongoTestServer::shared();
    let database = server.own_database();
    let router = server.router();
    let mut lane = lane(&database);
    let owners = users(32);
    let acknowledged = AtomicU64::new(0);
    let is_moved = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut rest = 3;
            for id in 1.. {
                assert_eq!(lane.commit(owners.iter().map(|owner| entry(owner, 1, id)).collect()), [], "{id}");
                acknowledged.store(id, Ordering::Relaxed);
                rest -= u8::from(is_moved.load(Ordering::Relaxed));
                if rest == 0 {
                    break;
                }
            }
        });
        until("a batch is committed", || acknowledged.load(Ordering::Relaxed) > 0);
        // One of the shards has the range already.
        let first_shard_count = server.shards()[0]
            .run(&database.name, doc! { "count": "rows", "query": { "_id": { "$lt": "7" } } });
        let to = if first_shard_count.get_i32("n").unwrap() > 0 { "b" } else { "config" };
        let rows = format!("{}.rows", database.name);
        let moving =
            doc! { "moveRange": rows, "toShard": to, "min": { "_id": "200" }, "max": { "_id": "600" } };
        let moved = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| router.move_range(&moving)));
        is_moved.store(true, Ordering::Relaxed);
        moved.unwrap();
    });
    let last = acknowledged.into_inner();
    let reader = lane.backend.reader();
    let entries: Vec<_> = (1..=last).map(|id| (id, "x")).collect();
    for owner in &owners {
        assert_eq!(reader.query(owner, &[after(0, u32::MAX)]), [is_log(&entries)], "{owner:?}");
    }
    assert_eq!(exported(&*reader), Ok(32 * (last + 1)));
    assert_eq!(listed(&*reader, &crate::owners::everywhere(PreloadReason::Sending)).len(), 32);
}

#[test]
#[ignore = "needs MongoDB"]
fn export_outlives_its_snapshot_only_without_writes() {
    let server = MongoTestServer::shared();
    let database = server.own_database();
    let router = server.router();
    let _turn = FAIL_POINT.lock();
    let mut lane = lane(&database);
    assert_eq!(lane.commit(users(20).iter().map(|owner| entry(owner, 1, 1)).collect()), []);
    for is_written in [false, true] {
        let mut rows = 0;
        let read = lane.backend.reader().rows(&mut |_| {
            rows += 1;
            if rows == 1 {
                assert_eq!(lane.commit(Vec::from_iter(is_written.then(|| entry(&romeo(), 1, 1)))), []);
                // The router fails the next page with `SnapshotTooOld`.
                let data = doc! { "failCommands": ["find"], "namespace": format!("{}.rows", database.name), "errorCode": 239 };
                router.run("admin", doc! { "configureFailPoint": "failCommand", "mode": { "times": 1 }, "data": data });
            }
            true
        });
        match read {
            Ok(()) => assert_eq!((is_written, rows), (false, 40)),
            Err(error) => {
                assert!(is_written && error.to_string().contains("stop them for the backup"), "{error}")
            }
        }
    }
}

#[test]
#[ignore = "needs MongoDB"]
fn transaction_too_large_for_the_cache_is_halved() {
    let server = MongoTestServer::shared();
    let database = server.own_database();
    let router = server.router();
    let _turn = FAIL_POINT.lock();
    let mut lane = lane(&database);
    // The router fails the next writes with `TransactionTooLargeForCache`.
    let data = doc! { "failCommands": ["insert", "update"], "namespace": format!("{}.rows", database.name), "errorCode": 388 };
    let refuse = |times: i32| {
        router.run(
            "admin",
            doc! { "configureFailPoint": "failCommand", "mode": { "times": times }, "data": &data },
        )
    };
    refuse(1);
    assert_eq!(lane.commit(users(20).iter().map(|owner| entry(owner, 1, 1)).collect()), []);
    assert!(users(20).iter().all(|owner| lane.tail(owner) == 1));
    refuse(3);
    assert_eq!(lane.commit(vec![entry(&user("juliet@example.org"), 1, 1)]), [], "one owner is retried");
    refuse(4);
    let refused = lane.commit(vec![entry(&romeo(), 1, 1)]);
    assert_matches!(&refused[..], [(_, CommitError::Store(_))]);
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), [], "the lane goes on");
}

#[test]
#[ignore = "needs MongoDB"]
fn oversized_value_rejects_only_its_owner() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let mut lane = lane(&database);
    let juliet = user("juliet@example.org");
    let value = |bytes| Bytes::from(vec![b'x'; bytes]);
    let long =
        |id, bytes| StoreWrite::Append(LogAppend { id: LogId(id), contact: None, value: value(bytes) });
    let sizes = [VALUE_BYTES_MAX, 2 << 20];
    let refused = lane.commit(vec![
        set(&romeo(), vec![long(1, sizes[0]), long(2, sizes[1])]),
        set(&juliet, vec![long(1, VALUE_BYTES_MAX + 1)]),
    ]);
    assert_matches!(&refused[..], [(owner, CommitError::Store(_))] if *owner == juliet);
    // Together they are more than one response can carry.
    let expected = (1..).zip(sizes).map(|(id, bytes)| LogRow::new(LogId(id), value(bytes))).collect();
    assert!(lane.backend.reader().query(&romeo(), &[after(0, 9)]) == [QueryResult::Log(expected)]);
    let mut text = Vec::new();
    stentor_store::export(&*lane.backend.reader(), None, &mut text).unwrap();
    assert_eq!(stentor_store::restore(&mut MemoryBackend::new(), &text[..]).unwrap().rows, 3);
}

#[test]
#[ignore = "needs MongoDB"]
fn lost_commits_are_noticed() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let mut lane = lane(&database);
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);
    let back = doc! { "q": { "session": { "$exists": true } }, "u": { "$inc": { "n": -1 } }, "multi": true };
    server.router().run(&database.name, doc! { "update": "rows", "updates": [back] });
    assert_matches!(lane.commit(vec![entry(&romeo(), 1, 2)])[..], [(_, CommitError::Store(_))]);
    assert_matches!(lane.backend.failure(), Some(stentor_store::StoreFailure::WentBack(_)));
}

#[test]
#[ignore = "needs MongoDB"]
fn later_format_is_refused() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let later = doc! { "q": {}, "u": { "$inc": { "format": 1 } } };
    server.router().run(&database.name, doc! { "update": "register", "updates": [later] });
    let refused = MongoStore::open(&database.config()).unwrap_err().to_string();
    assert!(refused.contains("use a later version of this program"), "{refused}");
}

#[test]
#[ignore = "needs MongoDB"]
fn password_and_certificate_are_checked() {
    let server = MongoTestServer::shared();
    let database = server.database();
    let ca_file = Some(server.directory.join("authority.pem"));
    let good = MongoConfig { is_tls: true, ca_file, ..database.config() };
    let second = MongoConfig {
        passwords: [vec!["wrong".to_owned()], good.passwords.clone()].concat(),
        ..good.clone()
    };
    let mut lane =
        TestLane { backend: MongoStore::open(&second).unwrap().open_standalone().unwrap(), number: 0 };
    assert_eq!(lane.commit(vec![entry(&romeo(), 1, 1)]), []);

    let without_retries = MongoConfig { retry_timeout: Duration::ZERO, ..good.clone() };
    for (config, expected) in [
        (MongoConfig { passwords: vec!["wrong".to_owned()], ..good.clone() }, "Authentication failed"),
        (
            MongoConfig {
                url: good.url.replace("stentor@", "").replace("?authSource=stentor", ""),
                ..good.clone()
            },
            "privileges",
        ),
        (MongoConfig { ca_file: None, ..without_retries.clone() }, "UnknownIssuer"),
        (
            MongoConfig { url: good.url.replace("127.0.0.1", "localhost"), ..without_retries },
            "not valid for name",
        ),
    ] {
        let refused = MongoStore::open(&config).unwrap_err().to_string();
        assert!(refused.contains(expected) && !refused.contains(&good.passwords[0]), "{expected}: {refused}");
    }
}

#[test]
#[ignore = "needs MongoDB"]
fn shards_of_one_server_are_a_risk() {
    let server = MongoTestServer::shared();
    let risks = risks(&server.own_database().config()).unwrap();
    assert!(
        risks.len() == 2 && risks.iter().all(|risk| risk.contains("1 of its 1 data-bearing servers")),
        "{risks:?}"
    );
}
