//! The thread of a lane and the readers. The test lets each commit through separately.

use crate::engines::*;
use std::assert_matches;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use stentor_engine::{
    CommitError, EntityKey, GateError, Precondition, QueryResult, StoreQuery, WriteBatch, WriteSet,
};
use stentor_store::limits::SETS_WAITING_MAX;
use stentor_store::{
    CommitListener, CommitResult, MemoryBackend, OwnedRow, OwnerList, QueryRequest, RejectedOwner,
    StorageEngine, Store, StoreBackend, StoreConfig, StoreError, StoreFailure, StoreReader,
};

/// A backend that reports each batch, and then waits for an instruction.
struct GatedBackend {
    memory: MemoryBackend,
    failure: Option<StoreFailure>,
    begun: Sender<usize>,
    go: Receiver<GateCommand>,
}

enum GateCommand {
    Commit,
    Fail,
    Panic,
}

impl StoreBackend for GatedBackend {
    fn commit(&mut self, batch: &WriteBatch) -> Vec<RejectedOwner> {
        self.begun.send(batch.sets.len()).unwrap();
        match self.go.recv().unwrap() {
            GateCommand::Commit => self.memory.commit(batch),
            GateCommand::Fail => {
                self.failure = Some(StoreFailure::Broken("disk".to_owned()));
                let error = CommitError::Store("disk".to_owned());
                batch.sets.iter().map(|set| (set.owner.clone(), error.clone())).collect()
            }
            GateCommand::Panic => panic!("as planned"),
        }
    }
    fn reader(&self) -> Box<dyn StoreReader> {
        self.memory.reader()
    }
    fn failure(&self) -> Option<StoreFailure> {
        self.failure.clone()
    }
    fn restore(&mut self, rows: Vec<OwnedRow>) -> Result<(), StoreError> {
        self.memory.restore(rows)
    }
}

#[derive(Debug, PartialEq)]
enum ListenerCall {
    Committed(Vec<(EntityKey, u64, bool)>),
    Capacity,
}

struct RecordingListener(Mutex<Sender<ListenerCall>>);

impl CommitListener for RecordingListener {
    fn on_committed(&self, results: Vec<CommitResult>) {
        let results = results.into_iter().map(|set| (set.owner, set.ticket, set.result.is_ok())).collect();
        self.0.lock().unwrap().send(ListenerCall::Committed(results)).unwrap();
    }
    fn on_capacity(&self) {
        self.0.lock().unwrap().send(ListenerCall::Capacity).unwrap();
    }
}

fn listen(store: &Store, arbiter: u16) -> Receiver<ListenerCall> {
    let (received, listener) = channel();
    store.register(arbiter, Arc::new(RecordingListener(Mutex::new(received))));
    listener
}

fn gated() -> (Store, Receiver<usize>, Sender<GateCommand>) {
    let (begun, begins) = channel();
    let (gate_command, goes) = channel();
    let backend = GatedBackend { memory: MemoryBackend::new(), failure: None, begun, go: goes };
    (Store::from_backend(Box::new(backend)).unwrap(), begins, gate_command)
}

fn numbered(owner: &EntityKey, ticket: u64) -> WriteSet {
    WriteSet { ticket, ..set(owner, vec![append(ticket, "x")]) }
}

fn run_queries(store: &Store, owner: &EntityKey, queries: Vec<StoreQuery>) -> Vec<QueryResult> {
    let (sender, receiver) = channel();
    let reply = Box::new(move |query_result| sender.send(query_result).unwrap());
    let request = QueryRequest { arbiter: 0, owner: owner.clone(), queries, reply };
    assert!(store.query(request).is_ok());
    receiver.recv().unwrap()
}

#[test]
fn waiting_writes_form_the_next_batch() {
    let (store, begins, gate_command) = gated();
    let first = listen(&store, 0);
    let second = listen(&store, 3);
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    store.write(0, numbered(&romeo, 1)).unwrap();
    assert_eq!(begins.recv(), Ok(1));
    for ticket in 2..=4 {
        store.write(0, numbered(&romeo, ticket)).unwrap();
    }
    store.write(3, numbered(&juliet, 1)).unwrap();
    gate_command.send(GateCommand::Commit).unwrap();
    assert_eq!(first.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 1, true)])));
    assert_eq!(begins.recv(), Ok(4));
    assert_eq!(run_queries(&store, &romeo, vec![StoreQuery::Tail]), [is_tail(1)], "not what is under way");
    gate_command.send(GateCommand::Commit).unwrap();
    // Each arbiter gets one message with all its results.
    let results = (2..=4).map(|ticket| (romeo.clone(), ticket, true)).collect();
    assert_eq!(first.recv(), Ok(ListenerCall::Committed(results)));
    assert_eq!(second.recv(), Ok(ListenerCall::Committed(vec![(juliet.clone(), 1, true)])));
    assert_eq!(
        run_queries(&store, &romeo, vec![StoreQuery::Tail, before(None, 1)]),
        [is_tail(4), is_log(&[(4, "x")])]
    );
    store.close();
    assert!(first.try_recv().is_err());
}

#[test]
fn refused_owner_can_write_after_a_reload() {
    let (store, begins, gate_command) = gated();
    let received = listen(&store, 0);
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    store.write(0, WriteSet { ticket: 1, ..set(&romeo, vec![append(0, "conflict")]) }).unwrap();
    begins.recv().unwrap();
    store.write(0, numbered(&romeo, 2)).unwrap();
    store.write(0, numbered(&juliet, 1)).unwrap();
    gate_command.send(GateCommand::Commit).unwrap();
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 1, false)])));
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 2, false)])));
    gate_command.send(GateCommand::Commit).unwrap();
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(juliet, 1, true)])));
    store.write(0, numbered(&romeo, 3)).unwrap();
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 3, false)])));
    store.write(0, numbered(&romeo, 1)).unwrap();
    gate_command.send(GateCommand::Commit).unwrap();
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo, 1, true)])));
    store.close();
}

#[test]
fn oldest_write_ages_until_it_is_committed() {
    let (store, begins, gate_command) = gated();
    let received = listen(&store, 0);
    let romeo = user("romeo@example.org");
    store.write(0, numbered(&romeo, 1)).unwrap();
    let accepted = Instant::now();
    begins.recv().unwrap();
    let waited = accepted.elapsed();
    assert!(store.oldest_write_age() >= waited && !waited.is_zero());
    gate_command.send(GateCommand::Commit).unwrap();
    received.recv().unwrap();
    assert!(store.oldest_write_age().is_zero());
    store.close();
}

#[test]
fn write_that_is_refused_again_stays_unfinished() {
    let (store, _begins, gate_command) = gated();
    let received = listen(&store, 0);
    let romeo = user("romeo@example.org");
    let write = |id| {
        store.write(0, WriteSet { ticket: 1, ..set(&romeo, vec![append(id, "x")]) }).unwrap();
        gate_command.send(GateCommand::Commit).unwrap();
        received.recv().unwrap();
        store.oldest_write_age().is_zero()
    };
    // The id 0 conflicts.
    assert_eq!([0, 0, 1].map(write), [true, false, true]);
    store.close();
}

#[test]
fn full_queue_reports_when_room_is_free() {
    let (store, begins, gate_command) = gated();
    let received = listen(&store, 0);
    let other = listen(&store, 1);
    let romeo = user("romeo@example.org");
    store.write(0, numbered(&romeo, 1)).unwrap();
    begins.recv().unwrap();
    let mut taken = 1;
    let given_back = loop {
        match store.write(0, numbered(&romeo, taken + 1)) {
            Ok(()) => taken += 1,
            Err(given_back) => break given_back,
        }
    };
    assert_eq!(given_back, (GateError::Full, numbered(&romeo, taken + 1)));
    assert_eq!(taken, SETS_WAITING_MAX as u64 + 1);
    assert_eq!(store.waiting(), (SETS_WAITING_MAX, 0));
    gate_command.send(GateCommand::Commit).unwrap();
    assert_matches!(received.recv(), Ok(ListenerCall::Committed(_)));
    assert_eq!(received.recv(), Ok(ListenerCall::Capacity));
    store.write(0, given_back.1).unwrap();
    assert!(other.try_recv().is_err(), "it was not refused");
    drop(begins);
    drop(gate_command);
    drop(store);
}

#[test]
fn closing_commits_accepted_writes() {
    let (store, begins, gate_command) = gated();
    let received = listen(&store, 0);
    let romeo = user("romeo@example.org");
    store.write(0, numbered(&romeo, 1)).unwrap();
    begins.recv().unwrap();
    store.write(0, numbered(&romeo, 2)).unwrap();
    let closing = std::thread::spawn({
        let store = store.clone();
        move || store.close()
    });
    let nurse = user("nurse@example.org");
    let mut batches = 2;
    while store.write(0, numbered(&nurse, 1)).is_ok() {
        batches += 1;
        std::thread::yield_now();
    }
    // There are at most as many batches as write sets. The thread may end before it needs all of these instructions.
    for _ in 0..batches {
        let _ = gate_command.send(GateCommand::Commit);
    }
    closing.join().unwrap();
    assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 1, true)])));
    match received.recv() {
        Ok(ListenerCall::Committed(results)) => assert_eq!(results[0], (romeo.clone(), 2, true)),
        other => panic!("{other:?}"),
    }
    assert_eq!(store.write(0, numbered(&romeo, 3)), Err((GateError::Closed, numbered(&romeo, 3))));
}

#[test]
fn failed_engine_refuses_every_set() {
    for (how, reason) in [(GateCommand::Fail, "disk"), (GateCommand::Panic, "the engine panicked")] {
        let (store, _begins, gate_command) = gated();
        assert_eq!(store.failure(), None);
        let received = listen(&store, 0);
        let romeo = user("romeo@example.org");
        store.write(0, numbered(&romeo, 1)).unwrap();
        gate_command.send(how).unwrap();
        assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo.clone(), 1, false)])));
        assert_eq!(store.failure(), Some(StoreFailure::Broken(reason.to_owned())));
        drop(gate_command);
        store.write(0, numbered(&romeo, 2)).unwrap();
        assert_eq!(received.recv(), Ok(ListenerCall::Committed(vec![(romeo, 2, false)])));
        store.close();
    }
}

/// A slow disk: during each write, another thread reads the list of owners.
struct ListingWriter(Store);

impl std::io::Write for ListingWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let store = self.0.clone();
        let (sender, receiver) = channel();
        std::thread::spawn(move || {
            sender.send(store.index_entries(&OwnerList::Accounts, None, 9).map(|all| all.len()))
        });
        assert_eq!(receiver.recv_timeout(std::time::Duration::from_secs(30)), Ok(Ok(0)));
        Ok(bytes.len())
    }
    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

#[test]
fn owners_can_be_listed_during_an_export() {
    let store = Store::from_backend(Box::new(MemoryBackend::new())).unwrap();
    store.export(&mut ListingWriter(store.clone())).unwrap();
    store.close();
}

#[test]
fn export_during_writes_is_consistent() {
    for engine in [StorageEngine::Memory, StorageEngine::Fjall, StorageEngine::Sled] {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&StoreConfig::new(engine, directory.path())).unwrap();
        let received = listen(&store, 0);
        let owners = [user("a@example.org"), user("b@example.org"), user("z@example.org")];
        // Every batch writes to all owners, so an export must show them in the same state.
        let writing = std::thread::spawn({
            let store = store.clone();
            let owners = owners.clone();
            move || {
                for ticket in 1..=200 {
                    let value = ticket.to_string();
                    let writes = vec![append(ticket, &value), put(ROSTER, "n", &value, Precondition::Any)];
                    for owner in &owners {
                        store.write(0, WriteSet { ticket, ..set(owner, writes.clone()) }).unwrap();
                    }
                }
            }
        });
        for _ in 0..5 {
            let mut text = Vec::new();
            store.export(&mut text).unwrap();
            let mut copy = MemoryBackend::new();
            stentor_store::restore(&mut copy, &text[..]).unwrap();
            for owner in &owners {
                let query_result = copy.reader().query(owner, &[StoreQuery::Tail, record(ROSTER, "n")]);
                match &query_result[..] {
                    [QueryResult::Tail(tail), QueryResult::Record(Some(record))] => {
                        assert_eq!(record.value, tail.0.to_string(), "{}", engine.name());
                        assert_eq!(record.version, tail.0, "{}", engine.name());
                    }
                    query_result => {
                        assert_eq!(query_result, [is_tail(0), QueryResult::Record(None)], "{}", engine.name())
                    }
                }
            }
        }
        writing.join().unwrap();
        let mut left = 600;
        while left > 0 {
            match received.recv().unwrap() {
                ListenerCall::Committed(results) => {
                    left -= results.iter().filter(|(_, _, is_ok)| *is_ok).count()
                }
                ListenerCall::Capacity => {}
            }
        }
        assert_eq!(run_queries(&store, &owners[0], vec![StoreQuery::Tail]), [is_tail(200)]);
        store.close();
    }
}
