//! The program can open the data of released versions. `golden/README.md` describes it.

use crate::databases::{DatabaseKind, StoreTestDatabase, test_each_database};
use crate::engines::{EngineFixture, ROSTER, record, user};
use crate::mongo;
use crate::owners::{assert_index_matches_rows, everywhere, listed};
use crate::postgres::PostgresTestServer;
use mongodb::bson::{Document, doc};
use std::path::{Path, PathBuf};
use std::process::Command;
use stentor_engine::{FormatLevel, QueryResult, StoreQuery};
use stentor_store::postgres::PostgresStore;
use stentor_store::{
    OwnerList, PreloadReason, StorageEngine, StoreConfig, StoreReader, export, import, open_backend,
    raise_old_store,
};
use tokio_postgres::NoTls;

const RELEASES: [&str; 8] =
    ["f09b3d7", "2da2d77", "f7c30a5", "06ba523", "847f005", "49ead88", "0080e56", "b306cb0"];

/// The format level of a release's data, once it has been opened.
fn level_of(release: &str) -> FormatLevel {
    match release {
        "b306cb0" => FormatLevel::new(7),
        "0080e56" => FormatLevel::new(6),
        "49ead88" => FormatLevel::new(5),
        "847f005" => FormatLevel::new(4),
        "06ba523" => FormatLevel::new(3),
        "f7c30a5" => FormatLevel::new(2),
        _ => FormatLevel::V1,
    }
}

fn golden(release: &str, name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(release).join(name)
}

/// A text file, which may be compressed.
fn text(release: &str, name: &str) -> String {
    let unpack = |_| String::from_utf8(unpacked(release, name)).unwrap();
    std::fs::read_to_string(golden(release, name)).unwrap_or_else(unpack)
}

fn unpacked(release: &str, name: &str) -> Vec<u8> {
    let gzip = Command::new("gzip").arg("-dc").arg(golden(release, &format!("{name}.gz"))).output().unwrap();
    assert!(gzip.status.success(), "{release}: {name}");
    gzip.stdout
}

fn rows(backup: &str) -> Vec<&str> {
    let is_row = |line: &&str| !line.starts_with("{\"end\"") && !line.starts_with("{\"secret\"");
    let mut rows: Vec<_> = backup.lines().skip(1).filter(is_row).collect();
    rows.sort_unstable();
    rows
}

/// Checks a store that a release has written, before and after each raise of its level.
fn check_opened(release: &str, engine: &str, reader: &dyn StoreReader) {
    check(release, engine, reader, level_of(release));
    raise_old_store(&*reader.format()).unwrap();
    check_raised(release, engine, reader);
}

/// Checks a store at the level at which a server starts on it, and after the upgrade is finished.
fn check_raised(release: &str, engine: &str, reader: &dyn StoreReader) {
    check(release, engine, reader, FormatLevel::PREVIOUS);
    reader.format().set_level(FormatLevel::NEWEST).unwrap();
    check(release, engine, reader, FormatLevel::NEWEST);
}

fn check(release: &str, engine: &str, reader: &dyn StoreReader, level: FormatLevel) {
    assert_eq!(reader.format().level(), Ok(level), "{release}, {engine}");
    assert_index_matches_rows(engine, reader);
    if release == "f09b3d7" {
        // Each engine had a run of its own, so the times and ids in the rows differ.
        check_first(engine, reader);
        return;
    }
    let occupied = listed(reader, &everywhere(PreloadReason::Occupants));
    let expected_room = match release {
        "b306cb0" => "dock@",
        "0080e56" => "case@",
        "49ead88" => "deal@",
        "847f005" => "lab@",
        "06ba523" => "club@",
        _ => "hall@",
    };
    assert!(occupied.iter().any(|room| room.starts_with(expected_room)), "{engine}: {occupied:?}");
    assert_eq!(
        listed(reader, &OwnerList::Lookalikes("a1ice@example.org".into())),
        ["alice@example.org"],
        "{engine}"
    );
    let found = exported(reader);
    let expected = text(release, "backup.jsonl");
    let found = rows(&found);
    let expected = rows(&expected);
    assert_eq!(found.iter().zip(&expected).find(|(found, expected)| found != expected), None, "{engine}");
    assert!(found.len() == expected.len() && found.len() > 100, "{engine}: {} rows", found.len());
}

fn exported(reader: &dyn StoreReader) -> String {
    let mut bytes = Vec::new();
    export(reader, None, &mut bytes).unwrap();
    String::from_utf8(bytes).unwrap()
}

fn check_first(engine: &str, reader: &dyn StoreReader) {
    let backup = exported(reader);
    let accounts = ["alice@a.example", "bob@a.example", "carol@a.example"];
    assert_eq!(listed(reader, &OwnerList::Accounts), accounts, "{engine}");
    let mut sending = listed(reader, &everywhere(PreloadReason::Sending));
    sending.sort();
    assert_eq!(sending, ["alice@a.example", "carol@a.example"], "{engine}: all with entries are woken");
    let QueryResult::Record(Some(bob)) =
        reader.query(&user("alice@a.example"), &[record(ROSTER, "bob@a.example")]).remove(0)
    else {
        panic!("{engine}: Bob is not on the roster")
    };
    let expected = r#"{"v":1,"name":"Bob","groups":["Friends"],"subscription":"both","listed":true}"#;
    assert_eq!(bob.value, expected, "{engine}");
    let waiting = ["waits 1", "waits 2", "waits 3", "waits 4", "under way 2"];
    for (owner, expected) in [
        ("alice@a.example", &["under way 1", "under way 2"][..]),
        ("bob@a.example", &[]),
        ("carol@a.example", &waiting),
    ] {
        // The old data does not list the unsettled entries, so all of them count as unsettled.
        let query_result = reader.query(&user(owner), &[StoreQuery::LogOpen { limit: 9 }, StoreQuery::Tail]);
        let [QueryResult::Log(log), QueryResult::Tail(tail)] = &query_result[..] else {
            panic!("{engine}: {query_result:?}")
        };
        let bodies = log.iter().map(|row| {
            // A restore compresses the entries, and only an export undoes that.
            let entry = format!(r#""owner":"{owner}","id":{},"#, row.id.0);
            let text = backup.lines().find(|line| line.contains(&entry)).unwrap();
            let (_, body) = text.split_once("<body>").unwrap();
            body.split_once("</body>").unwrap().0.to_owned()
        });
        assert_eq!(bodies.collect::<Vec<_>>(), expected, "{engine}: {owner}");
        assert!(log.iter().all(|row| row.id <= *tail), "{engine}: {owner}");
    }
}

#[test]
fn old_engine_folders_are_migrated() {
    for release in RELEASES {
        for engine in [StorageEngine::Fjall, StorageEngine::Sled] {
            let folder = tempfile::tempdir().unwrap();
            let archive = golden(release, &format!("{}.tar.gz", engine.name()));
            let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).status();
            assert!(unpacked.unwrap().success());
            let config = StoreConfig::new(engine, folder.path().join("store"));
            let migrated = level_of(release).number() + 3;
            let written = if level_of(release) == FormatLevel::V1 { 2 } else { migrated };
            for format in [written, migrated] {
                let marker = std::fs::read_to_string(config.directory.join("store.json")).unwrap();
                assert!(marker.contains(&format!("\"format\":{format},")), "{release}: {marker}");
                check(release, engine.name(), &*open_backend(&config).unwrap().reader(), level_of(release));
            }
            check_opened(release, engine.name(), &*open_backend(&config).unwrap().reader());
        }
    }
}

#[test]
fn old_backup_can_be_restored() {
    for release in RELEASES {
        let backup = text(release, "backup.jsonl");
        for engine in [StorageEngine::Fjall, StorageEngine::Sled] {
            let folder = tempfile::tempdir().unwrap();
            let config = StoreConfig::new(engine, folder.path().join("store"));
            let has_secret = import(&config, backup.as_bytes()).unwrap().secret.is_some();
            assert_eq!(has_secret, level_of(release) > FormatLevel::V1);
            check_raised(release, "a backup", &*open_backend(&config).unwrap().reader());
        }
    }
}

fn old_backup_can_be_restored_into_a_database(kind: DatabaseKind) {
    for release in RELEASES {
        let backup = text(release, "backup.jsonl");
        let mut engine_fixture = EngineFixture::with_database(kind.create());
        stentor_store::restore(engine_fixture.backend(), backup.as_bytes()).unwrap();
        check_raised(
            release,
            &format!("a backup in {}", engine_fixture.name),
            &*engine_fixture.backend().reader(),
        );
    }
}
test_each_database!(old_backup_can_be_restored_into_a_database);

#[test]
#[ignore = "needs PostgreSQL"]
fn old_database_is_migrated() {
    let server = PostgresTestServer::shared();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for release in RELEASES {
        let config = server.config();
        // The dump uses the default schema. The test puts its own in its place.
        let schema = format!("\"{}\"", config.schema);
        let dump = text(release, "postgres.sql")
            .replace("CREATE SCHEMA stentor", &format!("CREATE SCHEMA {schema}"));
        let dump = dump.replace("stentor.", &format!("{schema}."));
        let (client, connection) = runtime.block_on(tokio_postgres::connect(&server.url, NoTls)).unwrap();
        runtime.spawn(connection);
        runtime.block_on(client.batch_execute(&dump)).unwrap();
        assert_eq!(PostgresStore::stored_level(&config).unwrap(), Some(level_of(release)));
        let postgres = PostgresStore::open(&config).unwrap();
        check_opened(release, "PostgreSQL", &*postgres.open_standalone().unwrap().reader());
        let version =
            runtime.block_on(client.query_one(&format!("SELECT version FROM {schema}.schema_version"), &[]));
        assert!(version.unwrap().get::<_, i32>(0) > 3, "{release} would still open it");
    }
}

#[test]
#[ignore = "needs MongoDB"]
fn old_collections_of_mongodb_are_read() {
    let server = mongo::MongoTestServer::shared();
    for release in ["f7c30a5", "06ba523", "847f005", "49ead88", "0080e56", "b306cb0"] {
        let database = server.own_database();
        let router = server.router();
        let commands = unpacked(release, "mongodb.bson");
        let mut rest = &commands[..];
        while !rest.is_empty() {
            router.run(&database.name, Document::from_reader(&mut rest).unwrap());
        }
        router
            .run("admin", doc! { "shardCollection": format!("{}.rows", database.name), "key": { "_id": 1 } });
        let mut engine_fixture = EngineFixture::with_database(StoreTestDatabase::Mongo(database));
        check_opened(release, "MongoDB", &*engine_fixture.backend().reader());
    }
}
