//! The data folder: `HOST/STORE/USER.dat` and `.list`, and a host's own `HOST/STORE.dat` and `.list`.

use super::files::{self, ProsodyStoreFile};
use super::stores::ProsodyImporter;
use crate::collector::ImportCollector;
use crate::error::{MigrationError, Result};
use crate::limits::FILES_LISTED_MAX;
use crate::source::entries;
use crate::spool::stable_hash;
use percent_encoding::percent_decode_str;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::Metadata;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use stentor_transfer::TransferOwner;

/// The folder of mod_http_upload. Within a host it has a list for each user. Beside the hosts it has the files, as
/// `RANDOM/NAME`.
const OLDER_UPLOADS: &str = "http_upload";

/// The stores of a host with accounts whose files are no part of an account's fingerprint. Groups are owners of their
/// own, and uploaded files are compared one by one.
const NOT_OF_ACCOUNTS: [&str; 3] = ["group_info", "groups", "uploads"];

/// True if a host in this folder has one of the usual stores.
pub(crate) fn is_data_folder(folder: &Path) -> Result<bool> {
    let stores =
        ["accounts", "roster", "config", "pubsub_nodes", "http_file_share", "uploads.list", OLDER_UPLOADS];
    Ok(entries(folder)?.iter().any(|host| stores.iter().any(|store| host.join(store).exists())))
}

/// Reads all stores. `uploads` is the data folder that has the files.
pub(crate) fn read_folder(folder: &Path, uploads: &Path, collector: &ImportCollector<'_>) -> Result {
    let importer = ProsodyImporter::new(collector, uploads);
    let mut listed = Vec::new();
    let mut list = |path: PathBuf, location: [String; 3]| {
        listed.extend(ProsodyStoreFile::new(path, location, &importer)?);
        if listed.len() < FILES_LISTED_MAX {
            Ok(())
        } else {
            files::read(&std::mem::take(&mut listed), &importer)
        }
    };
    for host in entries(folder)?.iter().filter(|host| host.is_dir() && !host.ends_with(OLDER_UPLOADS)) {
        let host_name = name(host);
        let unchanged = unchanged_accounts(host, collector)?;
        for store in entries(host)? {
            let store_name = name(&store);
            if !store.is_dir() {
                list(store, [host_name.clone(), store_name, String::new()])?;
            } else if has_users(&store) {
                let is_of_accounts = !NOT_OF_ACCOUNTS.contains(&&*store_name);
                for file in entries(&store)? {
                    let user = name(&file);
                    if !is_of_accounts || !unchanged.contains(&user) {
                        list(file, [host_name.clone(), store_name.clone(), user])?;
                    }
                }
            }
        }
    }
    files::read(&listed, &importer)?;
    read_older_uploads(folder, uploads, collector)?;
    importer.finish()
}

/// True if a store is a folder with a file for each user.
fn has_users(store: &Path) -> bool {
    store.is_dir() && !store.ends_with("http_file_share") && !store.ends_with(OLDER_UPLOADS)
}

/// The users of a host whose files have the names, sizes and times that an earlier run saw.
fn unchanged_accounts(host: &Path, collector: &ImportCollector<'_>) -> Result<BTreeSet<String>> {
    let Some(stable_before) = collector.stable_before else { return Ok(BTreeSet::new()) };
    if !host.join("accounts").is_dir() {
        return Ok(BTreeSet::new());
    }
    // `None` for a user with a file that may still change unnoticed.
    let mut fingerprints = BTreeMap::<String, Option<u64>>::new();
    for store in
        entries(host)?.iter().filter(|store| has_users(store) && !NOT_OF_ACCOUNTS.contains(&&*name(store)))
    {
        let store_name = name(store);
        for file in store.read_dir().map_err(MigrationError::for_file(store))? {
            let file = file.map_err(MigrationError::for_file(store))?;
            let hash = || {
                let metadata = file.metadata().ok().filter(Metadata::is_file)?;
                let time = metadata
                    .modified()
                    .ok()
                    .filter(|time| *time < stable_before)?
                    .duration_since(UNIX_EPOCH)
                    .ok()?;
                Some(stable_hash(&format!("{store_name} {} {}", metadata.len(), time.as_nanos())))
            };
            let sum = fingerprints.entry(name(file.file_name().as_ref())).or_insert(Some(0));
            *sum = sum.zip(hash()).map(|(sum, hash)| sum.wrapping_add(hash));
        }
    }
    let host = name(host);
    let mut unchanged = BTreeSet::new();
    for (user, fingerprint) in fingerprints {
        if let Some(fingerprint) = fingerprint
            && collector.is_unchanged(&TransferOwner::Account(format!("{user}@{host}")), fingerprint)?
        {
            unchanged.insert(user);
        }
    }
    Ok(unchanged)
}

/// Reads only the uploaded files.
pub(crate) fn read_uploads(folder: &Path, collector: &ImportCollector<'_>) -> Result {
    let importer = ProsodyImporter::new(collector, folder);
    for host in entries(folder)?.iter().filter(|host| host.is_dir()) {
        let location = [name(host), "uploads".to_owned(), String::new()];
        files::read(
            ProsodyStoreFile::new(host.join("uploads.list"), location, &importer)?.as_slice(),
            &importer,
        )?;
    }
    read_older_uploads(folder, folder, collector)
}

/// Reads the files of mod_http_upload in `uploads`. The lists in `folder` name their owners, also if Prosody uses SQL.
pub(super) fn read_older_uploads(folder: &Path, uploads: &Path, collector: &ImportCollector<'_>) -> Result {
    let within = |folder: &Path| if folder.is_dir() { entries(folder) } else { Ok(Vec::new()) };
    let files = uploads.join(OLDER_UPLOADS);
    for host in within(folder)?.iter().filter(|host| !host.ends_with(OLDER_UPLOADS)) {
        for list in within(&host.join(OLDER_UPLOADS))? {
            if list.extension().is_none_or(|ending| ending != "list") {
                continue;
            }
            let owner = TransferOwner::Account(format!("{}@{}", name(&list), name(host)));
            let damage = files::for_each_statement(&list, 0, |item, _| {
                // Older entries have no `dir`, and the whole path as `filename`. Only its end is used, since the file
                // becomes public.
                let text = |name| item.get(name).text().unwrap_or_default();
                let path = Path::new(text("dir")).join(text("filename"));
                let Some((slot, file)) = path.parent().and_then(Path::file_name).zip(path.file_name()) else {
                    return collector.report_omitted(&owner, "files: its entry names no file");
                };
                collector.remember(&format!("upload {}", slot.display()), &())?;
                collector.add_file(
                    &owner,
                    &slot.to_string_lossy(),
                    file.to_str(),
                    &files.join(slot).join(file),
                )
            })?;
            if let Some(damage) = damage {
                collector.report.borrow_mut().damaged.add(damage);
            }
        }
    }
    for slot in within(&files)? {
        if collector.remembered::<()>(&format!("upload {}", name(&slot)))?.is_none() {
            collector.report_omitted(slot.display(), "files: no list names their owner")?;
        }
    }
    Ok(())
}

/// The path of an uploaded file within a data folder.
pub(super) fn upload_path(folder: &Path, host: &str, slot: &str) -> PathBuf {
    let encoded = |name: &str| -> String {
        let byte = |byte: u8| {
            if byte.is_ascii_alphanumeric() { char::from(byte).to_string() } else { format!("%{byte:02x}") }
        };
        name.bytes().map(byte).collect()
    };
    folder.join(encoded(host)).join("http_file_share").join(encoded(slot) + ".bin")
}

/// The name that a path ends in. Prosody escapes every dot in a name, so a dot begins the file's ending.
fn name(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(".dat").or_else(|| name.strip_suffix(".list")).unwrap_or(&name);
    percent_decode_str(name).decode_utf8_lossy().into_owned()
}
