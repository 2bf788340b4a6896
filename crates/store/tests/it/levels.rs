//! The format level: a store keeps it, a backup carries it, and it rises only if all members can read it.

use crate::databases::{Engines, test_each_engine};
use crate::engines::{EngineFixture, append, user};
use crate::members::{self, info};
use crate::migrations::{execute, of_version_1, on_tables};
use crate::postgres::PostgresTestServer;
use std::assert_matches;
use std::sync::Arc;
use stentor_engine::{
    ClusterMemberInfo, FormatLevel, FormatLevelRange, RegistryRequest, RegistryResponse, RoutingTableChange,
};
use stentor_store::postgres::PostgresStore;
use stentor_store::{
    FormatLevelError, MemoryBackend, StorageEngine, StoreFormat, export, remove_stopped_members, restore,
};

const LEVELS: [(FormatLevel, &str); 2] =
    [(FormatLevel::PREVIOUS, "{\"stentor_export\":8}"), (FormatLevel::NEWEST, "{\"stentor_export\":9}")];

fn format(engine_fixture: &mut EngineFixture) -> Arc<dyn StoreFormat> {
    engine_fixture.backend().reader().format()
}

fn backup(engine_fixture: &mut EngineFixture) -> String {
    let mut text = Vec::new();
    export(&*engine_fixture.backend().reader(), None, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn old_backup_is_restored_at_the_previous_level_which_persists(engines: Engines) {
    let mut old = EngineFixture::new(StorageEngine::Memory);
    format(&mut old).set_level(FormatLevel::V1).unwrap();
    old.write(&user("romeo@example.org"), vec![append(1, "one")]);
    let text = backup(&mut old);
    for mut engine_fixture in engines.open() {
        assert_eq!(
            format(&mut engine_fixture).level(),
            Ok(FormatLevel::NEWEST),
            "{}: a new store",
            engine_fixture.name
        );
        restore(engine_fixture.backend(), text.as_bytes()).unwrap();
        for (level, first_line) in LEVELS {
            if level > FormatLevel::PREVIOUS {
                format(&mut engine_fixture).set_level(level).unwrap();
            }
            engine_fixture.reopen();
            assert_eq!(format(&mut engine_fixture).level(), Ok(level), "{}", engine_fixture.name);
            let text = backup(&mut engine_fixture);
            assert!(
                text.starts_with(first_line) && text.contains("\"one\""),
                "{}: {text}",
                engine_fixture.name
            );
        }
    }
}
test_each_engine!(old_backup_is_restored_at_the_previous_level_which_persists);

fn restore_raises_the_level_of_an_empty_store(engines: Engines) {
    let text = backup(&mut EngineFixture::new(StorageEngine::Memory));
    for mut engine_fixture in engines.open() {
        format(&mut engine_fixture).set_level(FormatLevel::V1).unwrap();
        restore(engine_fixture.backend(), text.as_bytes()).unwrap();
        assert_eq!(format(&mut engine_fixture).level(), Ok(FormatLevel::NEWEST), "{}", engine_fixture.name);
    }
}
test_each_engine!(restore_raises_the_level_of_an_empty_store);

fn old_member_prevents_raising_the_level(engines: Engines) {
    check_old_member_blocks_level(engines, FormatLevel::V1, FormatLevel::PREVIOUS);
    check_old_member_blocks_level(engines, FormatLevel::PREVIOUS, FormatLevel::NEWEST);
}
test_each_engine!(old_member_prevents_raising_the_level);

/// The store has the level `before`, which is the highest that the member `old` reads.
fn check_old_member_blocks_level(engines: Engines, before: FormatLevel, after: FormatLevel) {
    let check = |mut fixture: members::SharedStoreFixture, format: Arc<dyn StoreFormat>| {
        format.set_level(before).unwrap();
        let [_, old] = [("new", FormatLevel::READABLE), ("old", FormatLevelRange(FormatLevel::V1, before))]
            .map(|(name, levels)| {
                match fixture.request(RegistryRequest::Join(ClusterMemberInfo { levels, ..info(name) })) {
                    RegistryResponse::Joined { member, .. } => member,
                    reply => panic!("{}: {reply:?}", fixture.name),
                }
            });
        let unsupported = FormatLevelError::Unsupported { level: after, members: vec!["old".into()] };
        assert_eq!(format.set_level(after), Err(unsupported), "{}", fixture.name);
        assert_eq!(format.level(), Ok(before), "{}", fixture.name);

        let left =
            RoutingTableChange { base_version: 2, removed: vec![old], ..RoutingTableChange::default() };
        fixture.check(RegistryRequest::Change(left), RegistryResponse::Changed { version: 3 });
        assert_eq!(format.set_level(after), Ok(()), "{}", fixture.name);
        assert_eq!((format.level(), fixture.table().version()), (Ok(after), 4), "{}", fixture.name);
    };
    with_shared_store(engines, check);
}

fn with_shared_store(
    engines: Engines,
    check: impl FnOnce(members::SharedStoreFixture, Arc<dyn StoreFormat>),
) {
    match engines {
        Engines::Embedded => {
            let memory = MemoryBackend::new();
            let shared = Box::new(memory.clone());
            let other = Box::new(memory.clone());
            check(
                members::SharedStoreFixture { name: "memory", shared, other },
                stentor_store::StoreReader::format(&memory),
            );
        }
        Engines::Database(kind) => {
            let database = kind.create();
            check(database.members(), database.open().standalone().unwrap().reader().format());
        }
    }
}

fn members_are_removed_only_if_all_have_stopped(engines: Engines) {
    with_shared_store(engines, |mut fixture, _| {
        let running = fixture.join("running");
        fixture.join("killed");
        let renew = || drop(fixture.other.request(&RegistryRequest::Renew(running)));
        assert_eq!(remove_stopped_members(&mut *fixture.shared, renew), Ok(false), "{}", fixture.name);
        assert_eq!(fixture.table().members().len(), 2, "{}", fixture.name);

        assert_eq!(remove_stopped_members(&mut *fixture.shared, || {}), Ok(true), "{}", fixture.name);
        assert!(fixture.table().members().is_empty(), "{}", fixture.name);
        // A member that was only paused must not continue.
        fixture.check(RegistryRequest::Renew(running), RegistryResponse::Fenced);
    });
}
test_each_engine!(members_are_removed_only_if_all_have_stopped);

/// The program of level 1 has opened the store before the level rose. These are its statement and its data.
#[test]
#[ignore = "needs PostgreSQL"]
fn member_without_levels_cannot_join_later_levels() {
    let server = PostgresTestServer::shared();
    let join = r#"INSERT INTO members (id, name, info, is_draining, lease) VALUES (1, 'old',
        '{"name":"old","link":"127.0.0.1:7000","gossip":"[::1]:7001","weight":100,"wire":[2,2],"settings":7}', false, 1)"#;
    let config = of_version_1(server, "");
    let format = PostgresStore::open(&config).unwrap().open_standalone().unwrap().reader().format();
    assert_eq!(format.level(), Ok(FormatLevel::V1), "older tables are migrated only this far");
    for level in [FormatLevel::NEWEST, FormatLevel::PREVIOUS, FormatLevel::NEWEST] {
        execute(server, &config, join);
        assert_matches!(format.set_level(level), Err(FormatLevelError::Unsupported { .. }));
        execute(server, &config, "DELETE FROM members");
        format.set_level(level).unwrap();
        let refused =
            on_tables(server, &config, async |client| client.batch_execute(join).await.unwrap_err());
        assert!(format!("{refused:?}").contains("use a later version of this program"), "{refused:?}");
        format.set_level(FormatLevel::V1).unwrap();
    }
}
