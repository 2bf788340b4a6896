//! The folder of one backup, and how to find, verify and delete it.
//!
//! | name | content |
//! |---|---|
//! | `backup.json` | the [`BackupManifest`] |
//! | `store` | the store, as `stentor backup` writes it, and from version 2 on compressed (`compression.rs`) |
//! | `uploads.list`, `uploads/` | the uploaded files (`uploads.rs`) |
//!
//! A compressed `store` has no suffix, so that scripts which copy or restore that file keep working.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use stentor_store::RestoreError;

use super::{decompressed, uploads};
use crate::limits::BACKUP_MANIFEST_BYTES_MAX;

pub(super) const MANIFEST_FILE: &str = "backup.json";
pub(super) const STORE_FILE: &str = "store";
/// The version of the folder's layout that 0.3.0 wrote.
const PLAIN_VERSION: u32 = 1;
pub(super) const COMPRESSED_VERSION: u32 = 2;

/// The description of a complete backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub struct BackupManifest {
    /// The version of the folder's layout.
    pub v: u32,
    /// The id of the server that made it.
    pub server: String,
    /// The name that its folder got. A folder with another name is a copy, or was renamed so that it is kept.
    pub name: String,
    /// When it began, in milliseconds since 1970 UTC.
    pub time: u64,
    /// False if an administrator asked for it.
    pub is_scheduled: bool,
    /// True if it was made in the default folder, because the operator had chosen none.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_default_folder: bool,
    /// True if the store had lost rows to damage.
    pub has_damage: bool,
    /// The number of rows of the store.
    pub rows: u64,
    /// The size of the file with the store.
    pub store_bytes: u64,
    /// The number of uploaded files.
    pub files: u64,
    /// The size of the uploaded files.
    pub file_bytes: u64,
    /// The SHA-256 of the list of uploaded files.
    pub list_sha256: String,
}

/// A backup on disk.
#[derive(Clone, Debug)]
pub struct BackupFolder {
    /// The path of the folder.
    pub path: PathBuf,
    /// The description in it.
    pub manifest: BackupManifest,
}

impl BackupFolder {
    /// Reads the description of the backup at `path`.
    ///
    /// # Errors
    /// It is no complete backup, or one of a later version.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = path.join(MANIFEST_FILE);
        let reader = File::open(&file).map_err(error_at(&file))?.take(BACKUP_MANIFEST_BYTES_MAX);
        let value: serde_json::Value =
            serde_json::from_reader(BufReader::new(reader)).map_err(|error| damaged(&file, error))?;
        if value.get("v").is_some_and(|version| version != PLAIN_VERSION && version != COMPRESSED_VERSION) {
            return Err(io::Error::other(format!("{}: a later version of Stentor wrote it", path.display())));
        }
        let manifest = serde_json::from_value(value).map_err(|error| damaged(&file, error))?;
        Ok(Self { path: path.to_owned(), manifest })
    }

    /// The file with the store.
    pub fn store_file(&self) -> PathBuf {
        self.path.join(STORE_FILE)
    }

    /// Reads everything as a restore does, and compares it with its checksum. This function blocks.
    ///
    /// # Errors
    /// A part is missing or damaged.
    pub fn verify(&self) -> io::Result<()> {
        let path = self.store_file();
        let store = File::open(&path).and_then(decompressed).map_err(error_at(&path))?;
        let summary = stentor_store::verify(BufReader::new(store)).map_err(|error| match error {
            RestoreError::NoExport => damaged(&path, "it does not begin like a backup"),
            error => error_at(&path)(io::Error::other(error)),
        })?;
        if summary.rows != self.manifest.rows {
            return Err(damaged(&path, "it belongs to another backup"));
        }
        uploads::verify(self)
    }

    /// Puts the uploaded files into `folder`. Other files in it stay. Call [`Self::verify`] first. This function blocks.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn restore_uploads(&self, folder: &Path) -> io::Result<()> {
        uploads::restore(self, folder)
    }

    /// True if this server made it, and it still has its name and its store.
    fn is_own(&self, server: &str) -> bool {
        let BackupManifest { name, store_bytes, .. } = &self.manifest;
        self.manifest.server == server
            && self.path.ends_with(name)
            && self.store_file().metadata().is_ok_and(|file| file.len() == *store_bytes)
    }
}

/// The backups of this server in `folder`, the newest first.
pub(super) fn list(folder: &Path, server: &str) -> io::Result<Vec<BackupFolder>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(error_at(folder))?,
    };
    let mut backups = Vec::new();
    for entry in entries {
        let entry = entry.map_err(error_at(folder))?;
        if entry.file_type().is_ok_and(|kind| kind.is_dir())
            && let Ok(backup) = BackupFolder::open(&entry.path())
            && backup.is_own(server)
        {
            backups.push(backup);
        }
    }
    backups.sort_by_key(|backup| std::cmp::Reverse(backup.manifest.time));
    Ok(backups)
}

/// The path of a backup while this server writes or deletes it.
pub(super) fn draft_path(folder: &Path, server: &str) -> PathBuf {
    folder.join(format!(".incomplete-{server}"))
}

/// Deletes the folder at [`draft_path`], if it exists.
pub(super) fn discard_draft(draft: &Path) -> io::Result<()> {
    match fs::remove_dir_all(draft) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(error_at(draft)),
    }
}

/// Deletes a backup. It becomes the draft first, so that a crash leaves no part of it under its name.
pub(super) fn delete(backup: &BackupFolder, draft: &Path) -> io::Result<()> {
    fs::rename(&backup.path, draft).map_err(error_at(&backup.path))?;
    stentor_files::sync_name(draft).map_err(error_at(draft))?;
    discard_draft(draft)
}

/// Returns a function that adds this path to an error.
pub(super) fn error_at(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

pub(super) fn damaged(path: &Path, reason: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("{} is damaged: {reason}", path.display()))
}
