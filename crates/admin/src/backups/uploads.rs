//! The uploaded files in a backup.
//!
//! `uploads/` has each content once, named by its SHA-256. A content that the previous backup has is a hard link to
//! that copy, so a further backup needs space only for new files. `uploads.list` has a line of JSON for each file, with
//! its paths and its time. The server needs both, and they survive any program that copies the backup.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead as _, BufReader, BufWriter, ErrorKind, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::time::{Duration, SystemTime};

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use stentor_files::{create_folder, sync_folder, sync_tree};

use super::manifest::{BackupFolder, damaged, error_at};
use super::space::{GuardedFile, WriteGuard};

const LIST_FILE: &str = "uploads.list";
const CONTENT_FOLDER: &str = "uploads";
/// The parts of the folder of uploads that a backup has. The rest are incomplete uploads.
const SAVED_FOLDERS: [&str; 3] = ["files", "owners", "notes"];
/// The part of the folder of uploads in which the server deletes leftovers.
const INCOMING_FOLDER: &str = "incoming";
const CHUNK_BYTES: usize = 64 << 10;

/// A line of the list.
#[derive(Serialize, Deserialize)]
struct SavedFile {
    /// The hard links to the file, relative to the folder of uploads.
    paths: Vec<PathBuf>,
    /// The time of the upload in milliseconds since 1970 UTC, from which its expiry counts.
    time: u64,
    sha256: String,
}

/// The uploaded files that a backup has saved.
#[derive(Default)]
pub(super) struct SavedUploads {
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) list_sha256: String,
}

/// Tells the files of a folder apart. A new file can get the inode of a deleted one, but not its time.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FileIdentity {
    device: u64,
    inode: u64,
    modified: Duration,
}

/// Copies the files of `source`, if there is one, into the backup at `draft`. `previous` is the folder of the last backup.
pub(super) fn save(
    source: Option<&Path>,
    draft: &Path,
    previous: Option<&Path>,
    guard: WriteGuard<'_>,
) -> io::Result<SavedUploads> {
    let contents = draft.join(CONTENT_FOLDER);
    create_folder(&contents, 0o700).map_err(error_at(&contents))?;
    let list_path = draft.join(LIST_FILE);
    let mut list = BufWriter::new(GuardedFile::create(&list_path, guard)?);
    let mut saved = SavedUploads::default();
    if let Some(source) = source {
        for (identity, paths) in find_files(source)? {
            // Its owner or its expiry may have deleted it meanwhile.
            let Some(mut file) = open_any(source, &paths)? else { continue };
            let sha256 = save_content(&mut file, draft, previous, guard)?;
            if paths.iter().any(|path| path.starts_with("files")) {
                saved.files += 1;
                saved.bytes += file.metadata()?.len();
            }
            let time = identity.modified.as_millis() as u64;
            serde_json::to_writer(&mut list, &SavedFile { paths, time, sha256 })?;
            list.write_all(b"\n")?;
        }
    }
    list.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?;
    sync_folder(&contents)?;
    saved.list_sha256 = hash_file(&list_path)?;
    Ok(saved)
}

/// The paths of each file in the folder of uploads.
fn find_files(source: &Path) -> io::Result<BTreeMap<FileIdentity, Vec<PathBuf>>> {
    let mut files = BTreeMap::<_, Vec<_>>::new();
    let mut folders = Vec::from(SAVED_FOLDERS.map(PathBuf::from));
    while let Some(folder) = folders.pop() {
        let absolute = source.join(&folder);
        let Some(entries) = unless_missing(fs::read_dir(&absolute)).map_err(error_at(&absolute))? else {
            continue;
        };
        for entry in entries {
            let entry = entry.map_err(error_at(&absolute))?;
            let Some(metadata) = unless_missing(entry.metadata()).map_err(error_at(&absolute))? else {
                continue;
            };
            let path = folder.join(entry.file_name());
            if metadata.is_dir() {
                folders.push(path);
            } else if metadata.is_file() {
                let modified =
                    metadata.modified()?.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
                let identity = FileIdentity { device: metadata.dev(), inode: metadata.ino(), modified };
                files.entry(identity).or_default().push(path);
            } else {
                let message = format!("{} is neither a file nor a folder; remove it", entry.path().display());
                return Err(io::Error::other(message));
            }
        }
    }
    Ok(files)
}

/// Opens a file by the first of its paths that still exists.
fn open_any(source: &Path, paths: &[PathBuf]) -> io::Result<Option<File>> {
    for path in paths {
        let path = source.join(path);
        if let Some(file) = unless_missing(File::open(&path)).map_err(error_at(&path))? {
            return Ok(Some(file));
        }
    }
    Ok(None)
}

/// Gives the backup the content of a file, and returns its SHA-256.
fn save_content(
    file: &mut File,
    draft: &Path,
    previous: Option<&Path>,
    guard: WriteGuard<'_>,
) -> io::Result<String> {
    guard(0)?;
    let sha256 = hash(&mut *file)?;
    let target = content_path(draft, &sha256);
    if target.exists() {
        return Ok(sha256);
    }
    // A copy that was damaged since is not passed on. Some file systems have no hard links.
    if let Some(earlier) = previous.map(|previous| content_path(previous, &sha256))
        && hash_file(&earlier).is_ok_and(|found| found == sha256)
        && fs::hard_link(&earlier, &target).is_ok()
    {
        return Ok(sha256);
    }
    io::Seek::rewind(file)?;
    let mut copy = GuardedFile::create(&target, guard)?;
    io::copy(&mut BufReader::with_capacity(CHUNK_BYTES, file), &mut copy)?;
    copy.finish()?;
    Ok(sha256)
}

/// Compares the list, and each file in it, with its checksum.
pub(super) fn verify(backup: &BackupFolder) -> io::Result<()> {
    verify_file(&backup.path.join(LIST_FILE), &backup.manifest.list_sha256)?;
    for_each_file(backup, |file| verify_file(&content_path(&backup.path, &file.sha256), &file.sha256))
}

fn verify_file(path: &Path, sha256: &str) -> io::Result<()> {
    if hash_file(path)? == sha256 { Ok(()) } else { Err(damaged(path, "it does not match its checksum")) }
}

/// Puts each file of the backup into `folder`, with its paths and its time.
pub(super) fn restore(backup: &BackupFolder, folder: &Path) -> io::Result<()> {
    let incoming = folder.join(INCOMING_FOLDER);
    create_folder(&incoming, 0o700).map_err(error_at(&incoming))?;
    let partial = incoming.join("restored");
    for_each_file(backup, |file| {
        unless_missing(fs::remove_file(&partial)).map_err(error_at(&partial))?;
        let content = content_path(&backup.path, &file.sha256);
        let mut content = File::open(&content).map_err(error_at(&content))?;
        let copy = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&partial);
        let mut copy = copy.map_err(error_at(&partial))?;
        io::copy(&mut content, &mut copy).map_err(error_at(&partial))?;
        copy.set_modified(SystemTime::UNIX_EPOCH + Duration::from_millis(file.time))?;
        for path in &file.paths {
            let path = folder.join(path);
            link(&partial, &path).map_err(error_at(&path))?;
        }
        Ok(())
    })?;
    unless_missing(fs::remove_file(&partial)).map_err(error_at(&partial))?;
    for part in SAVED_FOLDERS {
        unless_missing(sync_tree(&folder.join(part))).map_err(error_at(folder))?;
    }
    Ok(())
}

/// Makes `path` a hard link to `file`.
fn link(file: &Path, path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent()
        && !parent.exists()
    {
        create_folder(parent, 0o700)?;
    }
    unless_missing(fs::remove_file(path))?;
    fs::hard_link(file, path)
}

/// Reads the list. A line whose paths lead out of the backup or of the folder of uploads is an error.
fn for_each_file(
    backup: &BackupFolder,
    mut visit: impl FnMut(SavedFile) -> io::Result<()>,
) -> io::Result<()> {
    let path = backup.path.join(LIST_FILE);
    for line in BufReader::new(File::open(&path).map_err(error_at(&path))?).lines() {
        let line = line.map_err(error_at(&path))?;
        let file: SavedFile = serde_json::from_str(&line).map_err(|error| damaged(&path, error))?;
        let is_hash = file.sha256.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_hash || !file.paths.iter().all(|path| is_saved_path(path)) {
            return Err(damaged(&path, "it has a path that belongs to no uploaded file"));
        }
        visit(file)?;
    }
    Ok(())
}

fn is_saved_path(path: &Path) -> bool {
    SAVED_FOLDERS.iter().any(|folder| path.starts_with(folder))
        && path.components().all(|part| matches!(part, Component::Normal(_)))
}

fn content_path(backup: &Path, sha256: &str) -> PathBuf {
    backup.join(CONTENT_FOLDER).join(sha256)
}

fn hash_file(path: &Path) -> io::Result<String> {
    File::open(path).and_then(hash).map_err(error_at(path))
}

fn hash(content: impl Read) -> io::Result<String> {
    let mut content = BufReader::with_capacity(CHUNK_BYTES, content);
    let mut hash = Sha256::new();
    loop {
        let chunk = content.fill_buf()?;
        let length = chunk.len();
        if length == 0 {
            return Ok(HEXLOWER.encode(&hash.finalize()));
        }
        hash.update(chunk);
        content.consume(length);
    }
}

/// `None` if the file does not exist.
fn unless_missing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_stay_in_the_folder_of_uploads() {
        for (path, expected) in [
            ("files/ab/abc", true),
            ("owners/juliet@example.org/abc", true),
            ("files/../../secret", false),
            ("/files/abc", false),
            ("secret", false),
            ("", false),
        ] {
            assert_eq!(is_saved_path(Path::new(path)), expected, "{path}");
        }
    }
}
