//! The directory of a store is private, and belongs to one process and one engine. Errors name the cause.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use stentor_store::{StorageEngine, StoreConfig, open_backend};

const ENGINES: [StorageEngine; 2] = [StorageEngine::Fjall, StorageEngine::Sled];

fn failure(config: &StoreConfig) -> String {
    match open_backend(config) {
        Ok(_) => panic!("it was opened"),
        Err(error) => error.to_string(),
    }
}

#[test]
fn directory_is_private() {
    for engine in ENGINES {
        let parent = tempfile::tempdir().unwrap();
        let config = StoreConfig::new(engine, parent.path().join("deep/store"));
        drop(open_backend(&config).unwrap());
        fs::set_permissions(&config.directory, fs::Permissions::from_mode(0o755)).unwrap();
        drop(open_backend(&config).unwrap());
        let mode = fs::metadata(&config.directory).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o700, "{}", engine.name());
    }
}

#[test]
fn directory_is_used_by_one_process() {
    for engine in ENGINES {
        let parent = tempfile::tempdir().unwrap();
        let config = StoreConfig::new(engine, parent.path());
        let first = open_backend(&config).unwrap();
        let reader = first.reader();
        assert!(failure(&config).contains("is in use by another process"));
        drop(first);
        assert!(failure(&config).contains("is in use by another process"), "a reader has it open");
        drop(reader);
        open_backend(&config).unwrap();
    }
}

#[test]
fn directory_belongs_to_one_engine_and_format() {
    let parent = tempfile::tempdir().unwrap();
    let config = StoreConfig::new(StorageEngine::Fjall, parent.path());
    drop(open_backend(&config).unwrap());
    let other = StoreConfig::new(StorageEngine::Sled, parent.path());
    assert!(
        failure(&other).ends_with("was created by the engine fjall, not sled; set store.engine to fjall")
    );
    for (marker, reason) in [
        (
            r#"{"format":12,"engine":"fjall"}"#,
            "format 12, but only 2 to 11 are supported; use a later version of this program",
        ),
        (r#"{"format":1,"engine":"fjall"}"#, "format 1, but only 2 to 11 are supported"),
        ("{", "EOF while parsing an object at line 1 column 1"),
    ] {
        fs::write(parent.path().join("store.json"), marker).unwrap();
        let expected = format!("{reason}. Check store.path, and the version of this program");
        assert!(failure(&config).ends_with(&expected), "{}", failure(&config));
    }
}

#[test]
fn file_instead_of_a_directory_is_refused() {
    let parent = tempfile::tempdir().unwrap();
    let config = StoreConfig::new(StorageEngine::Fjall, parent.path().join("file"));
    fs::write(&config.directory, "").unwrap();
    assert!(failure(&config).contains("file"));
}
