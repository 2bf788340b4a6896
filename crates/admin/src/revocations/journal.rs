//! The journal: the log of revocations as a file in the data folder, with a copy among the backups. Each line is an entry
//! in JSON. Its functions block.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use stentor_auth::ServerSecret;
use stentor_entity_core::state::stored;
use stentor_xmpp::BareJid;

use super::entry::{Revocation, RevocationEntry, compact};
use crate::limits::REVOCATIONS_APPENDED_MIN;

/// The first character of a pseudonym. No address begins with it.
const PSEUDONYM_PREFIX: char = '/';

/// The journal of one server, or of one cluster.
#[derive(Clone)]
pub struct RevocationJournal {
    secret: ServerSecret,
    data: PathBuf,
    /// The number of entries that may still be appended before the file is compacted.
    capacity: usize,
    /// The copy that has the same entries as the file.
    current_copy: Option<PathBuf>,
}

/// The entries that were read from the journal's files.
#[derive(Default)]
pub(super) struct JournalContents {
    pub(super) entries: Vec<RevocationEntry>,
    /// A sentence about each file that could not be read whole.
    pub(super) warnings: Vec<String>,
}

impl RevocationJournal {
    /// The journal in this data folder.
    pub fn new(secret: ServerSecret, data: &Path) -> Self {
        Self { secret, data: data.to_owned(), capacity: 0, current_copy: None }
    }

    /// The file in the data folder.
    pub fn path(&self) -> PathBuf {
        self.path_in(&self.data)
    }

    /// The name depends on the secret, because several servers can share a folder of backups.
    fn path_in(&self, folder: &Path) -> PathBuf {
        folder.join(format!("revocations-{:.8}", self.digest("")))
    }

    fn digest(&self, text: &str) -> String {
        HEXLOWER.encode(&self.secret.derive(&format!("revocations\0{text}")))
    }

    /// The keyed digest that replaces a local person's address, so that no erased address stays in plain text.
    pub(super) fn pseudonym(&self, person: &BareJid) -> String {
        format!("{PSEUDONYM_PREFIX}{:.32}@{}", self.digest(person.as_str()), person.domain())
    }

    /// The domain in a pseudonym. `None` for a plain address.
    pub(super) fn pseudonym_domain(name: &str) -> Option<&str> {
        Some(name.strip_prefix(PSEUDONYM_PREFIX)?.split_once('@')?.1)
    }

    /// Reads the file, and its copies in these folders.
    pub(super) fn read(&self, folders: &[&Path]) -> JournalContents {
        let mut contents = JournalContents::default();
        for folder in std::iter::once(&*self.data).chain(folders.iter().copied()) {
            let path = self.path_in(folder);
            match read_file(&path) {
                Ok((entries, 0)) => contents.entries.extend(entries),
                Ok((entries, damaged)) => {
                    contents.entries.extend(entries);
                    contents
                        .warnings
                        .push(format!("{}: damaged lines are skipped ({damaged})", path.display()));
                }
                Err(error) => contents.warnings.push(format!("{} cannot be read: {error}", path.display())),
            }
        }
        contents.entries = compact(contents.entries);
        contents
    }

    /// Adds entries to the file. `now` is the time for expiry.
    pub(super) fn add(
        &mut self,
        new: &[RevocationEntry],
        backups: Option<&Path>,
        now: u64,
    ) -> io::Result<()> {
        let has_erasure = new.iter().any(|entry| matches!(entry.revocation, Revocation::Erasure { .. }));
        let copy = backups.filter(|folder| folder.is_dir()).map(|folder| self.path_in(folder));
        let current_copy = self.current_copy.take();
        let is_appended = !has_erasure && new.len() <= self.capacity;
        if is_appended {
            append(&self.path(), new)?;
            self.capacity -= new.len();
        } else {
            let (mut entries, _) = read_file(&self.path())?;
            entries.extend(copy.iter().flat_map(|copy| read_file(copy).unwrap_or_default().0));
            entries.extend_from_slice(new);
            entries = compact(entries);
            entries.retain(|entry| entry.until.is_none_or(|until| until > now));
            replace(&self.path(), &encode(&entries))?;
            self.capacity = entries.len().max(REVOCATIONS_APPENDED_MIN);
        }
        let Some(copy) = copy.filter(|copy| *copy != self.path()) else { return Ok(()) };
        let copied = if is_appended && current_copy.as_ref() == Some(&copy) && copy.exists() {
            append(&copy, new)
        } else {
            fs::read(self.path()).and_then(|bytes| replace(&copy, &bytes))
        };
        match copied {
            Ok(()) => self.current_copy = Some(copy),
            Err(error) => tracing::warn!(
                path = %copy.display(), %error,
                "could not copy the revocations to the folder of backups; check its disk and its permissions"
            ),
        }
        Ok(())
    }
}

/// The entries of a file, which need not exist, and the number of its damaged lines.
fn read_file(path: &Path) -> io::Result<(Vec<RevocationEntry>, usize)> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        bytes => bytes?,
    };
    let lines = || bytes.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    let entries: Vec<RevocationEntry> = lines().filter_map(stored::decode).collect();
    let damaged = lines().count() - entries.len();
    Ok((entries, damaged))
}

/// Each entry begins a line, so that it also follows one that a crash has cut off.
fn encode(entries: &[RevocationEntry]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for entry in entries {
        bytes.push(b'\n');
        bytes.extend_from_slice(&stored::encode(entry));
    }
    bytes
}

fn append(path: &Path, entries: &[RevocationEntry]) -> io::Result<()> {
    let mut file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    file.write_all(&encode(entries))?;
    file.sync_data()
}

fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let draft = path.with_extension("draft");
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&draft)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(draft, path)?;
    stentor_files::sync_name(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(id: u64, until: Option<u64>) -> RevocationEntry {
        RevocationEntry {
            v: 1,
            id,
            until,
            revocation: Revocation::Token { id: id.to_string(), expires: until },
        }
    }

    #[test]
    fn either_file_has_all_entries_also_after_a_line_was_cut_off() {
        let [data, backups] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut journal = RevocationJournal::new(ServerSecret::new([1; 32]), data.path());
        journal.add(&[token(1, Some(5)), token(2, Some(50))], None, 10).unwrap();
        OpenOptions::new().append(true).open(journal.path()).unwrap().write_all(b"\n{\"v\":1,").unwrap();
        for id in [3, 4] {
            journal.add(&[token(id, None)], Some(backups.path()), 10).unwrap();
        }
        let ids = |contents: JournalContents| Vec::from_iter(contents.entries.iter().map(|entry| entry.id));
        assert_eq!(journal.read(&[]).warnings.len(), 1);
        assert_eq!(ids(journal.read(&[])), [2, 3, 4]);
        fs::remove_file(journal.path()).unwrap();
        assert_eq!(ids(journal.read(&[backups.path()])), [2, 3, 4]);
        let other = RevocationJournal::new(ServerSecret::new([2; 32]), data.path());
        assert!(other.read(&[backups.path()]).entries.is_empty());
    }
}
