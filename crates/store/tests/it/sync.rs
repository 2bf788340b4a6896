//! Every commit ends with an `fdatasync`, and a failed one is handled as a failure. strace observes the calls from
//! outside.

use crate::engines::*;
use std::path::Path;
use std::process::Command;
use std::{env, fs};
use stentor_engine::{QueryResult, StoreQuery, WriteBatch};
use stentor_store::{StorageEngine, StoreConfig, open_backend};

const DIRECTORY: &str = "STENTOR_STORE_SYNC_DIRECTORY";
const ENGINE: &str = "STENTOR_STORE_SYNC_ENGINE";
const COMMITS: u64 = 12;

/// The process that strace observes. As a test it does nothing, unless [`traced`] has started it.
#[test]
fn child() {
    let (Ok(directory), Ok(engine)) = (env::var(DIRECTORY), env::var(ENGINE)) else { return };
    let engine = if engine == "sled" { StorageEngine::Sled } else { StorageEngine::Fjall };
    let mut backend = open_backend(&StoreConfig::new(engine, directory)).unwrap();
    // The test harness has printed the name of the test on this line.
    println!();
    for id in 1..=COMMITS {
        let sets = vec![set(&user(&format!("u{id}@example.org")), vec![append(1, "x")])];
        let refused = backend.commit(&WriteBatch { number: id, sets });
        println!("commit {id} {}", refused.is_empty());
    }
}

/// The acknowledged commits, and the number of calls of `fdatasync`.
fn traced(engine: StorageEngine, directory: &Path, inject: &str) -> (Vec<u64>, usize) {
    let works = Command::new("strace").args(["-o", "/dev/null", "true"]).output();
    assert!(
        works.is_ok_and(|output| output.status.success()),
        "strace is missing or may not trace; run ./scripts/install-test-tools"
    );
    let trace = directory.with_extension("trace");
    let output = Command::new("strace")
        .args(["-f", "-e", "trace=fdatasync", "-e", inject, "-o"])
        .arg(&trace)
        .arg(env::current_exe().unwrap())
        .args(["--exact", "sync::child", "--nocapture", "--test-threads=1"])
        .env(DIRECTORY, directory)
        .env(ENGINE, engine.name())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let commits: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("commit ")).collect();
    assert_eq!(commits.len() as u64, COMMITS, "{text}");
    let kept = commits.iter().filter_map(|line| line.strip_suffix(" true")?.parse().ok()).collect();
    let trace = fs::read_to_string(trace).unwrap();
    (kept, trace.lines().filter(|line| line.contains("fdatasync(")).count())
}

#[test]
#[ignore = "needs strace"]
fn every_commit_is_synced() {
    for engine in [StorageEngine::Fjall, StorageEngine::Sled] {
        let parent = tempfile::tempdir().unwrap();
        let watch = "inject=fdatasync:delay_enter=0";
        let (kept, syncs) = traced(engine, &parent.path().join("store"), watch);
        assert_eq!(kept, (1..=COMMITS).collect::<Vec<_>>());
        assert!(syncs as u64 >= COMMITS, "{}: {syncs} for {COMMITS} commits", engine.name());
    }
}

#[test]
#[ignore = "needs strace"]
fn failed_sync_stops_the_store() {
    for engine in [StorageEngine::Fjall, StorageEngine::Sled] {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("store");
        // The first commit is that of the new store itself.
        let (kept, _) = traced(engine, &directory, "inject=fdatasync:error=EIO:when=6");
        assert_eq!(kept, [1, 2, 3, 4], "{}", engine.name());
        // The disk works again. Everything that was acknowledged is there, and the store accepts further writes.
        let mut backend = open_backend(&StoreConfig::new(engine, &directory)).unwrap();
        for id in 1..=4 {
            let query_result =
                backend.reader().query(&user(&format!("u{id}@example.org")), &[StoreQuery::Tail]);
            assert_eq!(
                query_result,
                [QueryResult::Tail(stentor_engine::LogId(1))],
                "{}: {id}",
                engine.name()
            );
        }
        let sets = vec![set(&user("u99@example.org"), vec![append(1, "x")])];
        assert_eq!(backend.commit(&WriteBatch { number: 1, sets }), []);
    }
}
