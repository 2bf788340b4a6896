//! Writes import sources, and returns the records that are read from them.

use parking_lot::Mutex;
use serde_json::{Value, json};
use std::path::Path;
use stentor_import::{
    ImportOptions, ImportSource, ImportSpool, MigrationError, MigrationReport, OwnerImportPlan, read,
};

/// Writes `files` to a temporary folder and reads `source` in it. Returns each record as JSON, with its owner.
pub(crate) fn pieces(
    files: &[(&str, &str)],
    source: &str,
) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    pieces_of(&folder_with(files).path().join(source))
}

pub(crate) fn folder_with(files: &[(&str, &str)]) -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in files {
        let path = folder.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }
    folder
}

/// Reads an SQLite file that is filled by `statements` and placed next to `files`.
pub(crate) fn pieces_in_sql(
    statements: &str,
    files: &[(&str, &str)],
) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    let folder = folder_with(files);
    let path = folder.path().join("old.sqlite");
    rusqlite::Connection::open(&path).unwrap().execute_batch(statements).unwrap();
    pieces_of(&path)
}

fn pieces_of(source: &Path) -> Result<(Vec<(String, Value)>, MigrationReport), MigrationError> {
    let (spool, mut report) =
        read(vec![ImportSource::Path(source.to_owned())], &ImportOptions::default(), None, &|_| {})?;
    report.check_damage()?;
    Ok((contents(spool, &mut report)?, report))
}

/// Returns each record of the spool as JSON, with its owner.
pub(crate) fn contents(
    spool: ImportSpool,
    report: &mut MigrationReport,
) -> Result<Vec<(String, Value)>, MigrationError> {
    let mut all = Vec::new();
    for_plans(spool, |plan| {
        let owner = plan.contents.owner.to_string();
        plan.report_duplicates(report);
        while let Some(mut written) = plan.next_batch().unwrap() {
            written.complete().unwrap();
            let whole: stentor_transfer::ImportBatch = serde_json::from_str(&written.to_json()).unwrap();
            assert_eq!(json!(whole), json!(written.batch));
            all.extend(written.batch.pieces.iter().map(|piece| (owner.clone(), json!(piece))));
        }
        all.extend(plan.files().map(|file| (owner.clone(), json!({ "file": file.unwrap().0 }))));
    })?;
    Ok(all)
}

/// Calls `take` with the plan of each owner, in the year 2030.
pub(crate) fn for_plans(
    spool: ImportSpool,
    mut take: impl FnMut(&mut OwnerImportPlan<'_>),
) -> Result<(), MigrationError> {
    let spool = Mutex::new(spool);
    let mut last = None;
    loop {
        last = spool.lock().owner_after(last.as_ref())?;
        let Some(owner) = &last else { return Ok(()) };
        take(&mut OwnerImportPlan::new(&spool, owner, 1_900_000_000_000)?);
    }
}

/// Returns the records of `owner` that have this kind.
pub(crate) fn pieces_by_kind(all: &[(String, Value)], owner: &str, kind: &str) -> Vec<Value> {
    all.iter().filter(|(name, _)| name == owner).filter_map(|(_, piece)| piece.get(kind).cloned()).collect()
}
