//! A server with several lanes.

use crate::databases::{DatabaseKind, test_each_database};
use crate::engines::*;
use crate::members::{TestLane, entry, romeo};
use crate::postgres::{PostgresTestServer, SqlClient, until};
use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use stentor_engine::limits::BATCH_SETS_MAX;
use stentor_engine::{CommitError, EntityKey, WriteBatch, WriteSet};
use stentor_store::postgres::PostgresStore;
use stentor_store::{
    CommitListener, CommitResult, MemoryBackend, OwnedRow, RejectedOwner, Store, StoreBackend, StoreError,
    StoreFailure, StoreReader,
};

struct ResultSender(Sender<CommitResult>);

impl CommitListener for ResultSender {
    fn on_committed(&self, results: Vec<CommitResult>) {
        for result in results {
            self.0.send(result).unwrap();
        }
    }
    fn on_capacity(&self) {}
}

fn open(backend: Box<dyn StoreBackend>) -> (Store, Receiver<CommitResult>) {
    let store = Store::from_backend(backend).unwrap();
    let (result_sender, received) = channel();
    store.register(0, Arc::new(ResultSender(result_sender)));
    (store, received)
}

fn write(store: &Store, owner: &EntityKey, ticket: u64) {
    store.write(0, WriteSet { ticket, ..entry(owner, 1, ticket) }).unwrap();
}

fn next(received: &Receiver<CommitResult>) -> (EntityKey, u64, Result<(), CommitError>) {
    let CommitResult { owner, ticket, result, .. } = received.recv_timeout(Duration::from_secs(60)).unwrap();
    (owner, ticket, result)
}

fn users(count: usize) -> Vec<EntityKey> {
    (0..count).map(|number| user(&format!("u{number}@example.org"))).collect()
}

/// A lock on one owner's row stands for a long statement.
#[test]
#[ignore = "needs PostgreSQL"]
fn slow_batch_blocks_only_its_slots() {
    let server = PostgresTestServer::shared();
    let config = server.config();
    let (store, received) = open(PostgresStore::open(&config).unwrap().open_standalone().unwrap());
    let juliet = user("juliet@example.org");
    write(&store, &romeo(), 1);
    assert_eq!(next(&received), (romeo(), 1, Ok(())));
    let sql = SqlClient::new(&server.url);
    sql.run(&format!("SET search_path TO \"{}\"; BEGIN; SELECT 1 FROM owners FOR UPDATE", config.schema));
    write(&store, &romeo(), 2);
    let waiting = "SELECT count(*) FROM pg_locks WHERE NOT granted \
                   AND transactionid::text::bigint = pg_current_xact_id()::text::bigint";
    until("the batch waits", || sql.number(waiting) == 1);
    write(&store, &romeo(), 3);
    for ticket in 1..=3 {
        write(&store, &juliet, ticket);
        assert_eq!(next(&received), (juliet.clone(), ticket, Ok(())));
    }
    sql.run("COMMIT");
    assert_eq!([next(&received), next(&received)], [(romeo(), 2, Ok(())), (romeo(), 3, Ok(()))]);
    assert_eq!(sql.number("SELECT count(*) FROM lanes WHERE number > 0"), 2);
    store.close();
}

/// A lock on the rows of two lanes blocks their batches.
#[test]
#[ignore = "needs PostgreSQL"]
fn spare_lane_disconnects_and_reconnects() {
    let server = PostgresTestServer::shared();
    let config = server.config();
    let (store, received) = open(PostgresStore::open(&config).unwrap().open_standalone().unwrap());
    let sql = SqlClient::new(&server.url);
    let juliet = user("juliet@example.org");
    sql.run(&format!("SET search_path TO \"{}\"", config.schema));
    let blocked = "FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
    let use_both = |ticket| {
        sql.run("BEGIN; SELECT 1 FROM lanes WHERE lane < 2 FOR UPDATE");
        for (count, owner) in [(1, &romeo()), (2, &juliet)] {
            write(&store, owner, ticket);
            until("one more lane waits", || sql.number(&format!("SELECT count(*) {blocked}")) == count);
        }
        sql.run(&format!("CREATE TEMPORARY TABLE used{ticket} AS SELECT pid {blocked}; COMMIT"));
        assert_eq!([next(&received).2, next(&received).2], [Ok(()), Ok(())]);
    };
    use_both(1);
    until("one lane has closed", || {
        sql.number("SELECT count(*) FROM used1 JOIN pg_stat_activity USING (pid)") == 1
    });
    use_both(2);
    assert_eq!(sql.number("SELECT count(*) FROM used1 JOIN used2 USING (pid)"), 1);
    store.close();
}

/// An entry that overtook an earlier one would make the store refuse that one.
fn owners_keep_their_order_across_lanes(kind: DatabaseKind) {
    let database = kind.create();
    let (store, received) = open(database.open().standalone().unwrap());
    let owners = users(700);
    for ticket in 1..=6 {
        for owner in owners.iter() {
            write(&store, owner, ticket);
        }
    }
    store.close();
    let mut tickets = HashMap::new();
    for CommitResult { owner, ticket, result, .. } in received.try_iter() {
        assert_eq!((tickets.insert(owner, ticket).unwrap_or(0) + 1, result), (ticket, Ok(())));
    }
    assert!(tickets.len() == 700 && tickets.values().all(|last| *last == 6));
    let stored =
        stentor_store::export(&*database.open().standalone().unwrap().reader(), None, &mut std::io::sink());
    assert_eq!(stored.unwrap().rows, 700 * (6 + 1), "six entries and a tail each");
}
test_each_database!(owners_keep_their_order_across_lanes);

fn new_server_fences_every_lane(kind: DatabaseKind) {
    let database = kind.create();
    let handle = database.open();
    let lane = |backend| TestLane { backend, number: 0 };
    let mut lanes: Vec<TestLane> = handle.standalone().unwrap().extra_lanes().into_iter().map(lane).collect();
    assert_eq!(lanes.len(), 3);
    assert_eq!(lanes[0].commit(vec![entry(&romeo(), 1, 1)]), []);
    let mut successor = lane(handle.standalone().unwrap().extra_lanes().remove(0));
    for lane in &mut lanes {
        assert_eq!(lane.commit(vec![entry(&romeo(), 1, 2)]), [(romeo(), CommitError::Fenced)]);
    }
    assert_eq!(successor.commit(vec![entry(&romeo(), 1, 2)]), []);
}
test_each_database!(new_server_fences_every_lane);

/// Two lanes in memory. A batch reports its lane and size, and then waits for the gate of its lane.
#[derive(Clone)]
struct GatedLane {
    lane: usize,
    memory: MemoryBackend,
    gates: Arc<[Mutex<()>; 2]>,
    begun: Sender<(usize, usize)>,
    can_connect: bool,
    batch_delay: Duration,
}

fn gated(can_connect: bool, batch_delay: Duration) -> (GatedLane, Receiver<(usize, usize)>) {
    let (begun, begins) = channel();
    let memory = MemoryBackend::new();
    (GatedLane { lane: 0, memory, gates: Arc::default(), begun, can_connect, batch_delay }, begins)
}

impl StoreBackend for GatedLane {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        self.begun.send((self.lane, batch.sets.len())).unwrap();
        drop(self.gates[self.lane].lock());
        self.memory.commit(batch)
    }
    fn reader(&self) -> Box<dyn StoreReader> {
        self.memory.reader()
    }
    fn failure(&self) -> Option<StoreFailure> {
        None
    }
    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        self.begun.send((self.lane, rows.len())).unwrap();
        self.memory.restore(rows)
    }
    fn extra_lanes(&self) -> Vec<Box<dyn StoreBackend>> {
        vec![Box::new(Self { lane: 1, ..self.clone() })]
    }
    fn connect(&mut self) -> Result<(), StoreError> {
        self.begun.send((self.lane, 0)).unwrap();
        if self.can_connect { Ok(()) } else { Err(StoreError::Engine("too many clients".to_owned())) }
    }
    fn batch_delay(&self) -> Option<Duration> {
        Some(self.batch_delay)
    }
}

#[test]
fn lane_without_a_connection_gets_no_batch() {
    let (backend, begins) = gated(false, Duration::ZERO);
    let gates = Arc::clone(&backend.gates);
    let (store, received) = open(Box::new(backend));
    let gate = gates[0].lock();
    write(&store, &romeo(), 1);
    assert_eq!(begins.recv(), Ok((0, 1)));
    for owner in users(BATCH_SETS_MAX).iter() {
        write(&store, owner, 1);
    }
    assert_eq!(begins.recv(), Ok((1, 0)), "it tries to connect");
    drop(gate);
    store.close();
    assert_eq!(begins.try_iter().collect::<Vec<_>>(), [(0, BATCH_SETS_MAX)]);
    assert_eq!(received.try_iter().filter(|set| set.result.is_ok()).count(), BATCH_SETS_MAX + 1);
}

/// Even with a long time for gathering, a write without steady traffic does not wait, and needs no second lane.
#[test]
fn lone_writes_use_the_first_lane_at_once() {
    let (backend, begins) = gated(true, Duration::from_secs(3_600));
    let (store, received) = open(Box::new(backend));
    for ticket in 1..=5 {
        write(&store, &romeo(), ticket);
        assert_eq!(next(&received), (romeo(), ticket, Ok(())));
    }
    store.close();
    assert_eq!(begins.try_iter().collect::<Vec<_>>(), [(0, 1); 5]);
}

#[test]
fn restore_uses_every_lane_in_large_batches() {
    let mut source = MemoryBackend::new();
    let sets =
        users(100).iter().map(|owner| set(owner, (1..=99).map(|id| append(id, "x")).collect())).collect();
    assert_eq!(source.commit(&WriteBatch { number: 1, sets }), []);
    let exported = |backend: &dyn StoreBackend| {
        let mut text = Vec::new();
        stentor_store::export(&*backend.reader(), None, &mut text).unwrap();
        text
    };
    let (mut backend, begins) = gated(true, Duration::ZERO);
    let text = exported(&source);
    assert_eq!(stentor_store::restore(&mut backend, &text[..]).unwrap().rows, 10_000);
    let batches: Vec<_> = begins.try_iter().filter(|(_, rows)| *rows > 0).collect();
    assert!(
        batches.len() <= 4 && [0, 1].iter().all(|lane| batches.iter().any(|(by, _)| by == lane)),
        "{batches:?}"
    );
    assert!(exported(&backend) == text);
}
