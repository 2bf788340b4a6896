//! An export can be imported into any engine. A damaged export is refused as a whole.

use crate::databases::DatabaseKind;
use crate::engines::*;
use bytes::Bytes;
use std::assert_matches;
use stentor_engine::{LogAppend, LogId, Precondition, StoreWrite};
use stentor_store::{
    MemoryBackend, RestoreError, RestoreSummary, StorageEngine, StoreBackend, StoreConfig, StoreOpenError,
    StoreSecret, export, import, open_backend, restore,
};

const SECRET: StoreSecret = StoreSecret([7; 32]);

/// Rows of every kind, with a removed entry, a tail beyond the last entry, and bytes that are not UTF-8.
fn fill(backend: &mut dyn StoreBackend) {
    let romeo = user("romeo@example.org");
    let juliet = user("juliet@example.org");
    let binary = LogAppend {
        id: LogId(4),
        contact: Some("é@b.org".into()),
        value: Bytes::from_static(&[0, 159, 146, 150]),
    };
    let sets = vec![
        set(
            &romeo,
            vec![
                put(ROSTER, "a", "<item a='ü'/>", Precondition::Any),
                put(ROSTER, "a", "{\"v\":1}\n", Precondition::Any),
            ],
        ),
        set(&romeo, vec![append(1, "one"), append(2, "two"), append(3, "three")]),
        set(&romeo, vec![remove(3), StoreWrite::Append(binary), append(9, "nine"), remove(9)]),
        set(&juliet, vec![append(1, ""), put(ROSTER, "", "", Precondition::Any)]),
    ];
    assert_eq!(backend.commit(&stentor_engine::WriteBatch { number: 1, sets }), []);
}

fn text_of(backend: &dyn StoreBackend) -> String {
    let mut text = Vec::new();
    export(&*backend.reader(), Some(SECRET), &mut text).unwrap();
    String::from_utf8(text).unwrap()
}

fn sorted(text: &str) -> Vec<&str> {
    let mut lines: Vec<_> = text.lines().filter(|line| !line.starts_with("{\"end\"")).collect();
    lines.sort_unstable();
    lines
}

/// Later versions must be able to read this format.
#[test]
fn export_format_never_changes() {
    let mut memory = MemoryBackend::new();
    fill(&mut memory);
    let expected = r#"{"stentor_export":9}
{"secret":{"owner":"","base64":"BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc="}}
{"entry":{"kind":"u","owner":"juliet@example.org","id":1,"value":""}}
{"record":{"kind":"u","owner":"juliet@example.org","collection":"roster","key":"","version":1,"value":""}}
{"tail":{"kind":"u","owner":"juliet@example.org","id":1}}
{"entry":{"kind":"u","owner":"romeo@example.org","id":1,"value":"one"}}
{"entry":{"kind":"u","owner":"romeo@example.org","id":2,"value":"two"}}
{"entry":{"kind":"u","owner":"romeo@example.org","id":4,"contact":"é@b.org","base64":"AJ+Slg=="}}
{"record":{"kind":"u","owner":"romeo@example.org","collection":"roster","key":"a","version":2,"value":"{\"v\":1}\n"}}
{"tail":{"kind":"u","owner":"romeo@example.org","id":9}}
"#;
    let text = text_of(&memory);
    let (rows, end) = text.split_at(text.rfind("{\"end\"").unwrap());
    assert_eq!(rows, expected);
    assert!(end.starts_with("{\"end\":{\"rows\":8,\"sha256\":\""), "{end}");
}

#[test]
fn export_moves_between_embedded_engines() {
    export_moves_between_any_two_engines(&[]);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn export_moves_to_and_from_postgres() {
    export_moves_between_any_two_engines(&[DatabaseKind::Postgres]);
}

#[test]
#[ignore = "needs MongoDB, PostgreSQL; slow"]
fn export_moves_to_and_from_mongodb() {
    export_moves_between_any_two_engines(&[DatabaseKind::Postgres, DatabaseKind::MongoDb]);
}

/// Moves an export between each pair of the embedded engines and these databases.
fn export_moves_between_any_two_engines(databases: &[DatabaseKind]) {
    let empty = || {
        EngineFixture::all()
            .into_iter()
            .chain(databases.iter().map(|kind| EngineFixture::with_database(kind.create())))
    };
    for mut from in empty() {
        fill(from.backend());
        let text = text_of(from.backend());
        for mut to in empty() {
            let what = format!("{} to {}", from.name, to.name);
            assert_eq!(
                restore(to.backend(), text.as_bytes()).unwrap(),
                RestoreSummary { rows: 8, secret: Some(SECRET) }
            );
            to.reopen();
            assert_eq!(sorted(&text_of(to.backend())), sorted(&text), "{what}");
            crate::owners::assert_index_matches_rows(&what, &*to.backend().reader());
            assert_matches!(restore(to.backend(), text.as_bytes()), Err(RestoreError::HasRows), "{what}");
            let romeo = user("romeo@example.org");
            assert_eq!(to.commit(vec![set(&romeo, vec![append(9, "used")])]).len(), 1, "{what}");
            to.write(&romeo, vec![append(10, "next"), put(ROSTER, "a", "next", Precondition::Version(2))]);
        }
    }
}

#[test]
fn import_creates_a_folder_of_any_engine() {
    for from in [StorageEngine::Memory, StorageEngine::Fjall, StorageEngine::Sled] {
        let mut engine_fixture = EngineFixture::new(from);
        fill(engine_fixture.backend());
        let text = text_of(engine_fixture.backend());
        for to in [StorageEngine::Fjall, StorageEngine::Sled] {
            let parent = tempfile::tempdir().unwrap();
            let config = StoreConfig::new(to, parent.path().join("store"));
            assert_eq!(
                import(&config, text.as_bytes()).unwrap(),
                RestoreSummary { rows: 8, secret: Some(SECRET) }
            );
            let backend = open_backend(&config).unwrap();
            assert_eq!(sorted(&text_of(&*backend)), sorted(&text), "{} to {}", from.name(), to.name());
            let again = import(&config, text.as_bytes()).unwrap_err();
            assert_matches!(again, RestoreError::NotEmpty(_), "{again}");
            assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 1, "nothing else is left");
        }
        let mut memory = MemoryBackend::new();
        restore(&mut memory, text.as_bytes()).unwrap();
        assert_eq!(sorted(&text_of(&memory)), sorted(&text), "{} to memory", from.name());
        assert_matches!(restore(&mut memory, text.as_bytes()), Err(RestoreError::HasRows));
    }
}

/// The error must come before the export is read, which can take hours.
#[test]
fn directory_that_cannot_be_replaced_is_refused_before_reading() {
    let parent = tempfile::tempdir().unwrap();
    let target = parent.path().join("target");
    let link = parent.path().join("link");
    std::fs::create_dir(&target).unwrap();
    std::os::unix::fs::symlink(&target, &link).unwrap();
    let error = import(&StoreConfig::new(StorageEngine::Fjall, link), &b"no export"[..]).unwrap_err();
    assert_matches!(error, RestoreError::Rename { .. }, "{error}");
    assert!(target.exists());
}

#[test]
fn damaged_export_is_refused() {
    let mut memory = MemoryBackend::new();
    fill(&mut memory);
    let text = text_of(&memory).into_bytes();
    restore(&mut MemoryBackend::new(), &text[..]).unwrap();
    // A missing line end after the last line is accepted, because some editors omit it.
    for end in 0..text.len() - 1 {
        assert!(restore(&mut MemoryBackend::new(), &text[..end]).is_err(), "cut off at byte {end}");
    }
    for at in 0..text.len() {
        let mut changed = text.clone();
        changed[at] ^= 1;
        assert!(restore(&mut MemoryBackend::new(), &changed[..]).is_err(), "byte {at} changed");
    }
    let longer = [&text[..], b"{}\n"].concat();
    assert!(restore(&mut MemoryBackend::new(), &longer[..]).is_err());
}

#[test]
fn failed_import_prevents_an_empty_store() {
    for engine in [StorageEngine::Fjall, StorageEngine::Sled] {
        let parent = tempfile::tempdir().unwrap();
        let config = StoreConfig::new(engine, parent.path().join("store"));
        assert_matches!(import(&config, &b"no export\n"[..]), Err(RestoreError::NoExport));
        assert_eq!(std::fs::read_dir(parent.path()).unwrap().count(), 0);
        let error = import(&config, &b"{\"stentor_export\":1}\n"[..]).unwrap_err();
        assert_matches!(error, RestoreError::Truncated(1), "{error}");
        assert_eq!(std::fs::read_dir(parent.path().join("store.importing")).unwrap().count(), 0);
        assert_matches!(import(&config, &b"no export\n"[..]), Err(RestoreError::NoExport));
        assert_matches!(open_backend(&config).err(), Some(StoreOpenError::UnfinishedRestore(_)));
        // An earlier import was killed. Its files do not prevent a new one.
        drop(open_backend(&StoreConfig::new(engine, parent.path().join("store.importing"))).unwrap());
        assert_matches!(open_backend(&config).err(), Some(StoreOpenError::UnfinishedRestore(_)));
        let mut memory = MemoryBackend::new();
        fill(&mut memory);
        import(&config, text_of(&memory).as_bytes()).unwrap();
        open_backend(&config).unwrap();
    }
}

#[test]
fn import_accepts_a_path_with_a_trailing_slash() {
    let parent = tempfile::tempdir().unwrap();
    let config = StoreConfig::new(StorageEngine::Fjall, parent.path().join("store/"));
    let mut memory = MemoryBackend::new();
    fill(&mut memory);
    import(&config, text_of(&memory).as_bytes()).unwrap();
    assert!(parent.path().join("store/store.json").exists());
}

#[test]
fn import_error_names_the_line() {
    let row = |row: &str| format!("{{\"stentor_export\":1}}\n{row}\n");
    for (text, expected) in [
        ("".to_owned(), "this is not a backup of Stentor"),
        ("{\"stentor_export\":10}\n".to_owned(), "the backup has version 10, but only 1 to 9 are supported"),
        (row(r#"{"secret":{"owner":"","base64":"Bwc="}}"#), "line 2: the secret is not 32 bytes in base64"),
        (
            row(r#"{"tail":{"kind":"u","owner":"a@b.org","id":-1}}"#),
            "line 2: column 46 does not match the format of a backup",
        ),
        (
            row(r#"{"tail":{"kind":"ü","owner":"a@b.org","id":1}}"#),
            "line 2: the kind of the owner is not a letter",
        ),
        (row(r#"{"tail":{"kind":"u","owner":"a\u0000","id":1}}"#), "line 2: the owner contains a NUL byte"),
        (
            row(r#"{"entry":{"kind":"u","owner":"a","id":1,"base64":"?"}}"#),
            "line 2: its value is not valid base64",
        ),
        (row(r#"{"folder":{}}"#), "line 2: column 9 does not match the format of a backup"),
        (row(r#"{"end":{"rows":0,"sha256":""}}"#), "the backup is damaged"),
    ] {
        let error = restore(&mut MemoryBackend::new(), text.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{text}: {error}");
    }
}
