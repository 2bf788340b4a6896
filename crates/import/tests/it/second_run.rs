//! A second run reads only the newer messages of each kind of source.

use crate::records::{contents, folder_with, for_plans};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};
use stentor_import::{ImportHistory, ImportOptions, ImportSource, ImportSpool, MigrationError, read};
use stentor_transfer::ImportedOwner;

const START: u64 = 1_600_000_000;

/// A server that has imported these owners.
struct FakeImportHistory(Vec<ImportedOwner>);

impl FakeImportHistory {
    /// The server after a first run with this source.
    fn after(source: &Path) -> Self {
        let mut all = Vec::new();
        for_plans(spool(source, &Self(Vec::new())), |plan| {
            all.push(ImportedOwner {
                contents: plan.contents.clone(),
                revision: String::new(),
                is_used: false,
            });
        })
        .unwrap();
        Self(all)
    }
}

impl ImportHistory for FakeImportHistory {
    fn owners(
        &self,
        _: &str,
        take: &mut dyn FnMut(ImportedOwner) -> Result<(), MigrationError>,
    ) -> Result<(), MigrationError> {
        self.0.iter().cloned().try_for_each(take)
    }
}

fn spool(source: &Path, history: &FakeImportHistory) -> ImportSpool {
    let options = ImportOptions { domain: Some("a.example".to_owned()), ..ImportOptions::default() };
    let (spool, report) =
        read(vec![ImportSource::Path(source.to_owned())], &options, Some(history), &|_| {}).unwrap();
    report.check_damage().unwrap();
    assert!(report.left_out.is_empty(), "{report:?}");
    spool
}

/// Imports the source that `write` makes from a name and the seconds of its messages. Then imports it again, with
/// further messages and a new account.
fn check(name: &str, write: impl Fn(&[(&str, &[u64])]) -> tempfile::TempDir) {
    // The last two are within the overlap. A clock was wrong for the one in the year 2096.
    let mut times: Vec<u64> = (0..100).map(|hour| START + hour * 3_600).collect();
    let last = START + 100 * 3_600;
    times.extend([last - 60, last, 4_000_000_000]);
    let history = FakeImportHistory::after(&write(&[(name, &times)]).path().join("source"));
    for_plans(spool(&write(&[(name, &times)]).path().join("source"), &history), |plan| {
        assert_eq!(plan.contents.digests, plan.known.as_ref().unwrap().contents.digests);
    })
    .unwrap();

    times.extend([last - 1, last + 5]);
    let all = contents(
        spool(&write(&[(name, &times), ("new", &[START])]).path().join("source"), &history),
        &mut Default::default(),
    )
    .unwrap();
    let mut read: Vec<u64> =
        all.iter().filter_map(|(_, piece)| Some(piece["message"]["at"].as_u64()? / 1_000)).collect();
    read.sort_unstable();
    assert_eq!(read, [START, last - 60, last - 1, last, last + 5, 4_000_000_000]);
}

#[test]
fn folder_is_read_from_the_end() {
    check("juliet", |users| {
        let list = |times: &[u64]| -> String {
            times
                .iter()
                .map(|at| format!("item({{ name = 'message'; key = '{at}'; when = {at} }});\n"))
                .collect()
        };
        let files: Vec<_> = users
            .iter()
            .flat_map(|(name, times)| {
                // Only the second run has two users. It must not even parse the beginning.
                let damage = if users.len() > 1 && times.len() > 1 { "damage" } else { "" };
                [
                    (format!("source/a%2eexample/accounts/{name}.dat"), "return {}".to_owned()),
                    (format!("source/a%2eexample/archive/{name}.list"), damage.to_owned() + &list(times)),
                ]
            })
            .collect();
        folder_with(&files.iter().map(|(name, text)| (&**name, &**text)).collect::<Vec<_>>())
    });
}

/// A database with this schema, and a row for each message.
fn database(users: &[(&str, &[u64])], schema: &str, row: fn(&str, u64) -> String) -> tempfile::TempDir {
    let folder = folder_with(&[]);
    let rows: String = users.iter().flat_map(|(name, times)| times.iter().map(|at| row(name, *at))).collect();
    let database = rusqlite::Connection::open(folder.path().join("source")).unwrap();
    database.execute_batch(&format!("BEGIN; {schema}; {rows} COMMIT")).unwrap();
    folder
}

#[test]
fn databases_select_newer_rows() {
    // The second name would need an escape, so all rows are read, and skipped here.
    for name in ["juliet", r"d\27artagnan"] {
        check(name, |users| {
            let schema = r#"CREATE TABLE prosody (host, user, store, key, type, value);
                CREATE TABLE prosodyarchive (sort_id INTEGER PRIMARY KEY, host, user, store, key, "when", type, value)"#;
            database(users, schema, |name, at| {
                format!(
                    "INSERT INTO prosody VALUES ('a.example', '{name}', 'accounts', 'created', 'number', '1');
                     INSERT INTO prosodyarchive VALUES (NULL, 'a.example', '{name}', 'archive', '{at}', {at}, 'xml', '<message/>');"
                )
            })
        });
        check(name, |users| {
            let schema = "CREATE TABLE users (username); CREATE TABLE rosterusers (username);
                CREATE TABLE archive (username, timestamp, xml)";
            database(users, schema, |name, at| {
                format!("INSERT INTO archive VALUES ('{name}', {at}000000, '<message/>');")
            })
        });
    }
}

#[test]
fn unchanged_files_are_not_read_again() {
    let folder = folder_with(&[]);
    let write = |name: &str, content: &str, is_old: bool| {
        let path = folder.path().join("a%2eexample").join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        let second = if is_old { START } else { 4_000_000_000 };
        std::fs::File::open(path).unwrap().set_modified(UNIX_EPOCH + Duration::from_secs(second)).unwrap();
    };
    for name in ["same", "longer", "fewer", "fresh"] {
        write(&format!("accounts/{name}.dat"), "return {}", name != "fresh");
    }
    write("roster/fewer.dat", "return { ['a@b'] = {} }", true);
    let history = FakeImportHistory::after(folder.path());
    write("accounts/longer.dat", "return { }", true);
    std::fs::remove_file(folder.path().join("a%2eexample/roster/fewer.dat")).unwrap();
    let mut read = Vec::new();
    for_plans(spool(folder.path(), &history), |plan| {
        let is_same = plan.contents.digests == plan.known.as_ref().unwrap().contents.digests;
        read.push(format!("{} {} {is_same}", plan.contents.owner, plan.size()));
    })
    .unwrap();
    let expected = [
        "fewer@a.example 1 false",
        "fresh@a.example 1 true",
        "longer@a.example 1 true",
        "same@a.example 0 true",
    ];
    assert_eq!(read, expected);
}
