//! The files of the data folder. One thread parses them, while the caller's thread puts their values into the spool.

use super::stanzas::to_xml;
use super::stores::{ProsodyImporter, ProsodyListEntry, ProsodyLocation, milliseconds};
use crate::error::{MigrationError, Result};
use crate::limits::PARSER_BATCH_BYTES;
use crate::lua::{LuaParser, LuaValue};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, sync_channel};

/// The text between two entries of a list. No string has it, since Prosody escapes the line ends in those.
const ENTRY_SEPARATOR: &[u8] = b");\nitem(";
/// Bytes in which that text is searched at once. They hold a usual entry or two.
const PROBE_BYTES: u64 = 1_024;

/// A file of a store.
pub(super) struct ProsodyStoreFile {
    path: PathBuf,
    /// The host, the store and the user.
    location: [String; 3],
    is_list: bool,
    /// See [`ProsodyImporter::since`].
    since: u64,
}

/// A part of a file.
enum FileItem {
    Value(LuaValue),
    Entry(ProsodyListEntry),
    Damage(String),
}

type FileItemBatch<'a> = Vec<(&'a ProsodyStoreFile, FileItem)>;

impl ProsodyStoreFile {
    /// `None` if the file has no data of a store.
    pub(super) fn new(
        path: PathBuf,
        location: [String; 3],
        importer: &ProsodyImporter<'_>,
    ) -> Result<Option<Self>> {
        let is_list = match path.extension().and_then(|ending| ending.to_str()) {
            Some("dat") => false,
            Some("list") => true,
            Some("lidx") => return Ok(None),
            _ => {
                return importer
                    .collector
                    .report_omitted(path.display(), "this is not a Prosody store file")
                    .map(|()| None);
            }
        };
        let file = Self { path, location, is_list, since: 0 };
        Ok(Some(Self { since: importer.since(file.location())?, ..file }))
    }

    fn location(&self) -> ProsodyLocation<'_> {
        let [host, store, user] = &self.location;
        ProsodyLocation { host, store, user }
    }
}

/// Reads these files, in order. A damaged file is noted and is no error, so that one run names them all.
pub(super) fn read(files: &[ProsodyStoreFile], importer: &ProsodyImporter<'_>) -> Result {
    std::thread::scope(|scope| {
        let (sender, batches) = sync_channel(2);
        let parser = std::thread::Builder::new().spawn_scoped(scope, move || parse(files, &sender));
        let failed = |reason: &dyn std::fmt::Display| {
            MigrationError::unreadable("the thread that parses files", reason)
        };
        let parser = parser.map_err(|error| failed(&error))?;
        for (file, file_item) in batches.into_iter().flatten() {
            match file_item {
                FileItem::Value(value) => importer.add_value(file.location(), &value)?,
                FileItem::Entry(entry) => importer.add_entry(file.location(), entry)?,
                FileItem::Damage(damage) => importer.collector.report.borrow_mut().damaged.add(damage),
            }
        }
        parser.join().map_err(|_| failed(&"it has failed"))?
    })
}

fn parse<'a>(files: &'a [ProsodyStoreFile], sender: &SyncSender<FileItemBatch<'a>>) -> Result {
    // The receiver is only dropped after an error of its own, which is the one that is returned.
    let send =
        |batch| sender.send(batch).map_err(|_| MigrationError::unreadable("the spool", "it has failed"));
    let mut batch = Vec::new();
    let mut bytes = 0;
    for file in files {
        let damage = for_each_statement(&file.path, file.since, |value, size| {
            batch.push((
                file,
                if file.is_list { FileItem::Entry(parse_entry(&value)) } else { FileItem::Value(value) },
            ));
            bytes += size;
            if bytes >= PARSER_BATCH_BYTES {
                bytes = 0;
                send(std::mem::take(&mut batch))?;
            }
            Ok(())
        })?;
        batch.extend(damage.map(|damage| (file, FileItem::Damage(damage))));
    }
    send(batch)
}

fn entry_time(item: &LuaValue) -> u64 {
    let stamp = || crate::xml::milliseconds(item.get("attr").get("stamp").text()?);
    item.get("when").number().map(milliseconds).or_else(stamp).unwrap_or(0)
}

fn parse_entry(item: &LuaValue) -> ProsodyListEntry {
    let text = |name| item.get(name).text().unwrap_or_default().to_owned();
    ProsodyListEntry { key: text("key"), with: text("with"), at: entry_time(item), xml: to_xml(item, true) }
}

/// Calls `take` with the values in a file, each with its size. It may skip entries that are older than `since`. Returns
/// the damage, if the file has any.
pub(super) fn for_each_statement(
    path: &Path,
    since: u64,
    mut take: impl FnMut(LuaValue, usize) -> Result,
) -> Result<Option<String>> {
    let file = match File::open(path) {
        // A running server removes files, such as that of the messages which it has just delivered.
        Err(error) if error.kind() == io::ErrorKind::NotFound && !path.is_symlink() => return Ok(None),
        file => file.map_err(MigrationError::for_file(path))?,
    };
    let (start, mut reader) = skip_older(&file, since).map_err(MigrationError::for_file(path))?;
    let mut lacks_value = path.extension().is_some_and(|ending| ending == "dat");
    let damage = loop {
        match reader.next_statement() {
            Ok(Some(value)) => take(value, reader.bytes())?,
            Ok(None) if lacks_value => break "it is truncated: it is empty".to_owned(),
            Ok(None) => return Ok(None),
            Err(error) if start > 0 => break format!("{error}, counted from byte {start}"),
            Err(error) => break error.to_string(),
        }
        lacks_value = false;
    };
    Ok(Some(format!("{}: {damage}", path.display())))
}

/// Returns a parser that starts after an entry that is older than `since`, or else at the beginning, and its start
/// offset. The search goes back from the end in growing steps, so its cost depends only on the newer entries.
fn skip_older(file: &File, since: u64) -> io::Result<(u64, LuaParser<&File>)> {
    if since == 0 {
        return Ok((0, LuaParser::new(file)));
    }
    let length = file.metadata()?.len();
    let mut back = PROBE_BYTES;
    let mut seeker = file;
    while back < length {
        let mut probe = [0; PROBE_BYTES as usize];
        let at = seeker.seek(SeekFrom::Start(length - back))?;
        let read = seeker.read(&mut probe)?;
        if let Some(end) = probe.get(..read).and_then(|bytes| {
            bytes.windows(ENTRY_SEPARATOR.len()).position(|window| window == ENTRY_SEPARATOR)
        }) {
            let start = seeker.seek(SeekFrom::Start(at + end as u64 + 2))?;
            let mut lua_parser = LuaParser::new(file);
            if lua_parser
                .next_statement()
                .is_ok_and(|item| item.is_some_and(|item| (1..since).contains(&entry_time(&item))))
            {
                return Ok((start, lua_parser));
            }
        }
        back *= 2;
    }
    seeker.rewind()?;
    Ok((0, LuaParser::new(file)))
}
