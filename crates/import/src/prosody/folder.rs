//! The data folder: `HOST/STORE/USER.dat` and `.list`, and a host's own `HOST/STORE.dat` and `.list`.

use super::stanzas::xml_of;
use super::stores::{Entry, Place, Stores};
use crate::collector::Collector;
use crate::error::{Error, Result};
use crate::lua::{Reader, Value};
use crate::source::entries;
use percent_encoding::percent_decode_str;
use std::fs::File;
use std::path::{Path, PathBuf};
use stentor_transfer::Owner;

/// The folder of mod_http_upload. Within a host it has a list for each user. Beside the hosts it has the files, as
/// `RANDOM/NAME`.
const OLDER_UPLOADS: &str = "http_upload";

/// True if a host in this folder has one of the usual stores.
pub(crate) fn is_data_folder(folder: &Path) -> Result<bool> {
    let stores =
        ["accounts", "roster", "config", "pubsub_nodes", "http_file_share", "uploads.list", OLDER_UPLOADS];
    Ok(entries(folder)?.iter().any(|host| stores.iter().any(|store| host.join(store).exists())))
}

/// Reads all stores. `uploads` is the data folder that has the files.
pub(crate) fn read_folder(folder: &Path, uploads: &Path, collector: &Collector<'_>) -> Result {
    let stores = Stores::new(collector, uploads);
    for host in entries(folder)?.iter().filter(|host| host.is_dir() && !host.ends_with(OLDER_UPLOADS)) {
        for store in entries(host)? {
            if !store.is_dir() {
                read_file(&store, (host, &store, None), &stores)?;
            } else if !store.ends_with("http_file_share") && !store.ends_with(OLDER_UPLOADS) {
                entries(&store)?
                    .iter()
                    .try_for_each(|file| read_file(file, (host, &store, Some(file)), &stores))?;
            }
        }
    }
    read_older_uploads(folder, uploads, collector)?;
    stores.finish()
}

/// Reads only the uploaded files.
pub(crate) fn read_uploads(folder: &Path, collector: &Collector<'_>) -> Result {
    let lists = entries(folder)?.into_iter().map(|host| (host.join("uploads.list"), host));
    let stores = Stores::new(collector, folder);
    lists
        .filter(|(list, _)| list.exists())
        .try_for_each(|(list, host)| read_file(&list, (&host, &list, None), &stores))?;
    read_older_uploads(folder, folder, collector)
}

/// Reads the files of mod_http_upload in `uploads`. The lists in `folder` name their owners, also if Prosody uses SQL.
pub(super) fn read_older_uploads(folder: &Path, uploads: &Path, collector: &Collector<'_>) -> Result {
    let within = |folder: &Path| if folder.is_dir() { entries(folder) } else { Ok(Vec::new()) };
    let files = uploads.join(OLDER_UPLOADS);
    for host in within(folder)?.iter().filter(|host| !host.ends_with(OLDER_UPLOADS)) {
        for list in within(&host.join(OLDER_UPLOADS))? {
            if list.extension().is_none_or(|ending| ending != "list") {
                continue;
            }
            let owner = Owner::Account(format!("{}@{}", name(&list), name(host)));
            each_statement(&list, collector, |item| {
                // Older entries have no `dir`, and the whole path as `filename`. Only its end is used, since the file
                // becomes public.
                let text = |name| item.get(name).text().unwrap_or_default();
                let path = Path::new(text("dir")).join(text("filename"));
                let Some((slot, file)) = path.parent().and_then(Path::file_name).zip(path.file_name()) else {
                    return collector.leave_out(&owner, "files: its entry names no file");
                };
                collector.note(&format!("upload {}", slot.display()), &())?;
                collector.file(&owner, &slot.to_string_lossy(), &files.join(slot).join(file))
            })?;
        }
    }
    for slot in within(&files)? {
        if collector.noted::<()>(&format!("upload {}", name(&slot)))?.is_none() {
            collector.leave_out(slot.display(), "files: no list names their owner")?;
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

fn read_file(path: &Path, (host, store, user): (&Path, &Path, Option<&Path>), stores: &Stores<'_>) -> Result {
    let is_list = match path.extension().and_then(|ending| ending.to_str()) {
        Some("dat") => false,
        Some("list") => true,
        Some("lidx") => return Ok(()),
        _ => return stores.collector.leave_out(path.display(), "this is no file of a store"),
    };
    let place = Place { host: &name(host), store: &name(store), user: &user.map(name).unwrap_or_default() };
    each_statement(path, stores.collector, |item| {
        if !is_list {
            return stores.value(place, item);
        }
        let text = |name| item.get(name).text().unwrap_or_default();
        let seconds = item.get("when").number();
        let stamp = || crate::xml::milliseconds(item.get("attr").get("stamp").text()?);
        let at = seconds.map(super::stores::milliseconds).or_else(stamp).unwrap_or(0);
        stores.entry(place, Entry { key: text("key"), with: text("with"), at, xml: xml_of(item, true) })
    })
}

/// Calls `take` with each value in a file. A damaged file is noted and is no error, so that one run names them all.
fn each_statement(path: &Path, collector: &Collector<'_>, take: impl Fn(&Value) -> Result) -> Result {
    let mut reader = Reader::new(File::open(path).map_err(Error::of_file(path))?);
    let mut lacks_value = path.extension().is_some_and(|ending| ending == "dat");
    let damage = loop {
        match reader.statement() {
            Ok(Some(value)) => take(&value)?,
            Ok(None) if lacks_value => break "it is cut: it is empty".to_owned(),
            Ok(None) => return Ok(()),
            Err(error) => break error.to_string(),
        }
        lacks_value = false;
    };
    collector.report.borrow_mut().damaged.add(format!("{}: {damage}", path.display()));
    Ok(())
}
