//! An engine is killed under load at any moment. When it is opened again, it has everything that it acknowledged, and
//! each write set is there as a whole or not at all.
//!
//! This covers crashes of the process, which the page cache survives. After a power cut, the data depends on the
//! `fdatasync` at the end of every commit.

use crate::engines::*;
use crate::postgres::PostgresTestServer;
use std::collections::BTreeMap;
use std::env;
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::sync::Arc;
use stentor_engine::{CommitError, EntityKey, LogId, Precondition, QueryResult, StoreQuery, WriteSet};
use stentor_store::postgres::{PostgresConfig, PostgresStore};
use stentor_store::{
    CommitListener, CommitResult, StorageEngine, Store, StoreBackend, StoreConfig, StoreReader, open_backend,
};

/// The directory or the URL of the store.
const LOCATION: &str = "STENTOR_STORE_KILL_PLACE";
const ENGINE: &str = "STENTOR_STORE_KILL_ENGINE";
const OWNERS: u64 = 7;
const ROUNDS: u64 = 8;

fn open(engine: &str, location: &str) -> Box<dyn StoreBackend> {
    let engine = match engine {
        "fjall" => StorageEngine::Fjall,
        "sled" => StorageEngine::Sled,
        _ => return PostgresStore::open(&PostgresConfig::new(location)).unwrap().open_standalone().unwrap(),
    };
    open_backend(&StoreConfig::new(engine, location)).unwrap()
}

fn owner(n: u64) -> EntityKey {
    user(&format!("u{}@example.org", n % OWNERS))
}

/// The n-th write set. Its rows, of several kinds, must appear together.
fn nth(n: u64, ticket: u64) -> WriteSet {
    let id = n / OWNERS + 1;
    let value = format!("{id}:{}", "x".repeat((n % 900) as usize));
    let mut writes = vec![append(id, &value), put(ROSTER, "n", &id.to_string(), Precondition::Any)];
    if id.is_multiple_of(3) {
        writes.push(remove(id - 1));
    }
    WriteSet { ticket, ..set(&owner(n), writes) }
}

/// Prints each acknowledgement that it receives.
struct AckPrinter;

impl CommitListener for AckPrinter {
    fn on_committed(&self, results: Vec<CommitResult>) {
        let mut out = std::io::stdout().lock();
        for CommitResult { owner, ticket, result, .. } in results {
            assert_eq!(result, Ok::<(), CommitError>(()));
            writeln!(out, "ack {} {ticket}", owner.jid()).unwrap();
        }
        out.flush().unwrap();
    }
    fn on_capacity(&self) {}
}

/// The process that is killed. As a test it does nothing, unless [`survives`] has started it.
#[test]
fn child() {
    let (Ok(location), Ok(engine)) = (env::var(LOCATION), env::var(ENGINE)) else { return };
    let store = Store::from_backend(open(&engine, &location)).unwrap();
    store.register(0, Arc::new(AckPrinter));
    // The test harness has printed the name of the test on this line.
    println!();
    // Each owner continues after its own last entry. Tickets are equal to log ids here.
    let tails: Vec<u64> = (0..OWNERS).map(|n| tail(&store, &owner(n))).collect();
    let mut n = 0;
    loop {
        for (of, tail) in tails.iter().enumerate() {
            let id = tail + n;
            let mut set = nth(id * OWNERS + of as u64, id + 1);
            while let Err((_, given_back)) = store.write(0, set) {
                set = given_back;
                std::thread::yield_now();
            }
        }
        n += 1;
    }
}

fn tail(store: &Store, owner: &EntityKey) -> u64 {
    let (sender, receiver) = std::sync::mpsc::channel();
    let reply = Box::new(move |query_result: Vec<QueryResult>| sender.send(query_result).unwrap());
    let queries = vec![StoreQuery::Tail];
    let request = stentor_store::QueryRequest { arbiter: 0, owner: owner.clone(), queries, reply };
    assert!(store.query(request).is_ok());
    match receiver.recv().unwrap()[..] {
        [QueryResult::Tail(LogId(id))] => id,
        ref query_result => panic!("{query_result:?}"),
    }
}

#[test]
fn fjall_survives() {
    survives("fjall", tempfile::tempdir().unwrap().path().to_str().unwrap());
}

#[test]
fn sled_survives() {
    survives("sled", tempfile::tempdir().unwrap().path().to_str().unwrap());
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_survives() {
    let server = PostgresTestServer::shared();
    survives("postgres", &server.url);
}

fn survives(engine: &str, location: &str) {
    let mut acknowledged = BTreeMap::new();
    for round in 0..ROUNDS {
        // The number of acknowledgements after which the process is killed. It differs in each round.
        let lines = if round == 0 { 0 } else { 37 * round * round + 11 };
        run_and_kill(engine, location, lines, &mut acknowledged);
        let backend = open(engine, location);
        let reader = backend.reader();
        for n in 0..OWNERS {
            let least = acknowledged.get(&owner(n).jid().to_string()).copied().unwrap_or(0);
            check_complete(engine, &*reader, n, least);
        }
    }
    assert_eq!(acknowledged.len() as u64, OWNERS, "every owner was acknowledged");
}

fn run_and_kill(engine: &str, location: &str, lines: u64, acknowledged: &mut BTreeMap<String, u64>) {
    let mut child = Command::new(env::current_exe().unwrap())
        .args(["--exact", "kill::child", "--nocapture", "--test-threads=1"])
        .env(LOCATION, location)
        .env(ENGINE, engine)
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut seen = 0;
    let mut is_killed = false;
    // Lines that were printed before the process was killed count too.
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        if seen >= lines && !is_killed {
            child.kill().unwrap();
            is_killed = true;
        }
        let line = line.unwrap();
        let Some(ack) = line.strip_prefix("ack ") else { continue };
        // The last line may be incomplete.
        let Some((owner, Ok(ticket))) = ack.split_once(' ').map(|(owner, ticket)| (owner, ticket.parse()))
        else {
            continue;
        };
        let known = acknowledged.entry(owner.to_owned()).or_insert(0);
        *known = (*known).max(ticket);
        seen += 1;
    }
    assert!(is_killed, "it ended by itself");
    child.wait().unwrap();
}

/// Checks that an owner's rows come from its first write sets, with none missing. At least the acknowledged ones must
/// be there.
fn check_complete(name: &str, reader: &dyn StoreReader, n: u64, least: u64) {
    let owner = owner(n);
    let queries = [StoreQuery::Tail, after(0, u32::MAX), record(ROSTER, "n")];
    let query_result = reader.query(&owner, &queries);
    let [QueryResult::Tail(LogId(tail)), QueryResult::Log(log), QueryResult::Record(record)] =
        &query_result[..]
    else {
        panic!("{name}: {query_result:?}")
    };
    assert!(*tail >= least, "{name}: {owner:?}: {least} was acknowledged, {tail} is there");
    if *tail == 0 {
        assert!(log.is_empty() && record.is_none());
        return;
    }
    let expected: Vec<u64> = (1..=*tail).filter(|id| !((id + 1).is_multiple_of(3) && id < tail)).collect();
    let found: Vec<u64> = log.iter().map(|row| row.id.0).collect();
    assert_eq!(found, expected, "{name}: {owner:?}");
    for row in log {
        assert!(row.value.starts_with(format!("{}:", row.id.0).as_bytes()));
    }
    let record = record.as_ref().unwrap();
    assert_eq!((record.version, &record.value[..]), (*tail, tail.to_string().as_bytes()));
}
