//! The format level: a store keeps it, a backup carries it, and it rises only if all members can read it.

use crate::databases::{Engines, test_each_engine};
use crate::engines::{Bench, append, user};
use crate::members::{self, info};
use crate::migrations::{execute, of_version_1, on_tables};
use crate::postgres::Server;
use std::sync::Arc;
use stentor_engine::{FormatLevel, FormatLevels, MemberInfo, RegisterReply, RegisterRequest, TableChange};
use stentor_store::postgres::Postgres;
use stentor_store::{Engine, Format, LevelError, MemoryBackend, export, restore};

const LEVELS: [(FormatLevel, &str); 3] = [
    (FormatLevel::V1, "{\"stentor_export\":2}"),
    (FormatLevel::V2, "{\"stentor_export\":3}"),
    (FormatLevel::V3, "{\"stentor_export\":4}"),
];

fn format(bench: &mut Bench) -> Arc<dyn Format> {
    bench.backend().reader().format()
}

fn backup(bench: &mut Bench) -> String {
    let mut text = Vec::new();
    export(&*bench.backend().reader(), None, &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn level_moves_with_a_backup_and_stays(engines: Engines) {
    let mut old = Bench::new(Engine::Memory);
    format(&mut old).set_level(FormatLevel::V1).unwrap();
    old.write(&user("romeo@example.org"), vec![append(1, "one")]);
    let text = backup(&mut old);
    for mut bench in engines.open() {
        assert_eq!(format(&mut bench).level(), Ok(FormatLevel::NEWEST), "{}: a new store", bench.name);
        restore(bench.backend(), text.as_bytes()).unwrap();
        for (level, first_line) in LEVELS {
            if level > FormatLevel::V1 {
                format(&mut bench).set_level(level).unwrap();
            }
            bench.reopen();
            assert_eq!(format(&mut bench).level(), Ok(level), "{}", bench.name);
            let text = backup(&mut bench);
            assert!(text.starts_with(first_line) && text.contains("\"one\""), "{}: {text}", bench.name);
        }
    }
}
test_each_engine!(level_moves_with_a_backup_and_stays);

fn restore_raises_the_level_of_an_empty_store(engines: Engines) {
    let text = backup(&mut Bench::new(Engine::Memory));
    for mut bench in engines.open() {
        format(&mut bench).set_level(FormatLevel::V1).unwrap();
        restore(bench.backend(), text.as_bytes()).unwrap();
        assert_eq!(format(&mut bench).level(), Ok(FormatLevel::NEWEST), "{}", bench.name);
    }
}
test_each_engine!(restore_raises_the_level_of_an_empty_store);

fn old_member_keeps_the_level_down(engines: Engines) {
    keeps_the_level_down(engines, FormatLevel::V1, FormatLevel::V2);
    keeps_the_level_down(engines, FormatLevel::V1, FormatLevel::V3);
    keeps_the_level_down(engines, FormatLevel::V2, FormatLevel::V3);
}
test_each_engine!(old_member_keeps_the_level_down);

/// The store has the level `before`, which is the highest that the member `old` reads.
fn keeps_the_level_down(engines: Engines, before: FormatLevel, after: FormatLevel) {
    let check = |mut bench: members::Bench, format: Arc<dyn Format>| {
        format.set_level(before).unwrap();
        let [_, old] = [("new", FormatLevel::READ), ("old", FormatLevels(FormatLevel::V1, before))].map(
            |(name, levels)| match bench.ask(RegisterRequest::Join(MemberInfo { levels, ..info(name) })) {
                RegisterReply::Joined { member, .. } => member,
                reply => panic!("{}: {reply:?}", bench.name),
            },
        );
        let unread = LevelError::Unread { level: after, members: vec!["old".into()] };
        assert_eq!(format.set_level(after), Err(unread), "{}", bench.name);
        assert_eq!(format.level(), Ok(before), "{}", bench.name);

        let left = TableChange { base: 2, removed: vec![old], ..TableChange::default() };
        bench.check(RegisterRequest::Change(left), RegisterReply::Changed { version: 3 });
        assert_eq!(format.set_level(after), Ok(()), "{}", bench.name);
        assert_eq!((format.level(), bench.table().version()), (Ok(after), 4), "{}", bench.name);
    };
    match engines {
        Engines::Embedded => {
            let memory = MemoryBackend::new();
            let shared = Box::new(memory.clone());
            let other = Box::new(memory.clone());
            check(members::Bench { name: "memory", shared, other }, stentor_store::Reader::format(&memory));
        }
        Engines::Database(kind) => {
            let database = kind.create();
            check(database.members(), database.open().alone().unwrap().reader().format());
        }
    }
}

/// The program of level 1 has opened the store before the level rose. These are its statement and its data.
#[test]
#[ignore = "needs PostgreSQL"]
fn member_without_levels_cannot_join_later_levels() {
    let server = Server::shared();
    let join = r#"INSERT INTO members (id, name, info, is_draining, lease) VALUES (1, 'old',
        '{"name":"old","link":"127.0.0.1:7000","gossip":"[::1]:7001","weight":100,"wire":[2,2],"settings":7}', false, 1)"#;
    let config = of_version_1(server, "");
    let format = Postgres::open(&config).unwrap().alone().unwrap().reader().format();
    assert_eq!(format.level(), Ok(FormatLevel::V1), "older tables are migrated only this far");
    for level in [FormatLevel::V3, FormatLevel::V2, FormatLevel::V3] {
        execute(server, &config, join);
        assert!(matches!(format.set_level(level), Err(LevelError::Unread { .. })));
        execute(server, &config, "DELETE FROM members");
        format.set_level(level).unwrap();
        let refused =
            on_tables(server, &config, async |client| client.batch_execute(join).await.unwrap_err());
        assert!(format!("{refused:?}").contains("use a later version of this program"), "{refused:?}");
        format.set_level(FormatLevel::V1).unwrap();
    }
}
