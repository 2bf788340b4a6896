//! The data folder: `HOST/STORE/USER.dat` and `.list`, and a host's own `HOST/STORE.dat` and `.list`.

use super::stanzas::xml_of;
use super::stores::{Entry, Place, Stores};
use crate::collector::Collector;
use crate::error::{Error, Result};
use crate::lua::Reader;
use crate::source::entries;
use percent_encoding::percent_decode_str;
use std::fs::File;
use std::path::{Path, PathBuf};

/// True if a host in this folder has one of the usual stores.
pub(crate) fn is_data_folder(folder: &Path) -> Result<bool> {
    let stores = ["accounts", "roster", "config", "pubsub_nodes", "http_file_share", "uploads.list"];
    Ok(entries(folder)?.iter().any(|host| stores.iter().any(|store| host.join(store).exists())))
}

/// Reads all stores. `uploads` is the data folder that has the files.
pub(crate) fn read_folder(folder: &Path, uploads: &Path, collector: &Collector<'_>) -> Result {
    let stores = Stores { collector, uploads };
    for host in entries(folder)?.iter().filter(|host| host.is_dir()) {
        for store in entries(host)? {
            if !store.is_dir() {
                read_file(&store, (host, &store, None), &stores)?;
            } else if !store.ends_with("http_file_share") {
                entries(&store)?
                    .iter()
                    .try_for_each(|file| read_file(file, (host, &store, Some(file)), &stores))?;
            }
        }
    }
    Ok(())
}

/// Reads only the uploaded files.
pub(crate) fn read_uploads(folder: &Path, collector: &Collector<'_>) -> Result {
    let lists = entries(folder)?.into_iter().map(|host| (host.join("uploads.list"), host));
    let stores = Stores { collector, uploads: folder };
    lists
        .filter(|(list, _)| list.exists())
        .try_for_each(|(list, host)| read_file(&list, (&host, &list, None), &stores))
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
    let mut reader = Reader::new(File::open(path).map_err(Error::of_file(path))?);
    let mut next = || reader.statement().map_err(|error| Error::unreadable(path.display(), error));
    if !is_list {
        return stores.value(
            place,
            &next()?.ok_or_else(|| Error::unreadable(path.display(), "it is cut: it is empty"))?,
        );
    }
    while let Some(item) = next()? {
        let text = |name| item.get(name).text().unwrap_or_default();
        let seconds = item.get("when").number();
        let stamp = || crate::xml::milliseconds(item.get("attr").get("stamp").text()?);
        let at = seconds.map(super::stores::milliseconds).or_else(stamp).unwrap_or(0);
        stores.entry(place, Entry { key: text("key"), with: text("with"), at, xml: xml_of(&item, true) })?;
    }
    Ok(())
}
