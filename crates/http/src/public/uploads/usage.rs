//! The size of all files, as notes that the members of a cluster share. A census counts the files. Each process then
//! notes what it has added and removed since, so that nobody has to count again soon.
//!
//! | note in `usage/` | meaning |
//! |---|---|
//! | `TIME_census_FILES_BYTES` | the census that ended at this time, in nanoseconds since 1970 |
//! | `TIME_PROCESS_NUMBER_BYTES` | the change by a process since that census; its highest number counts |

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use stentor_files::unix_time;

use super::Refusal;
use super::storage::Storage;
use crate::limits::{CENSUS_FILES_AN_HOUR, CENSUS_PAUSE_MAX};

const USAGE: &str = "usage";
const CENSUS: &str = "census";

/// The result of counting all files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Census {
    pub(super) time: Duration,
    pub(super) files: u64,
    pub(super) bytes: u64,
}

impl Census {
    /// True if it is time for the next one. The more files there are, the longer that takes.
    pub(super) fn is_outdated(&self) -> bool {
        let pause = Duration::from_secs((self.files / CENSUS_FILES_AN_HOUR).saturating_mul(3_600));
        // After the clock was set back, a census seems to be from the future.
        unix_time().abs_diff(self.time) >= pause.min(CENSUS_PAUSE_MAX)
    }
}

/// This process's part in the count.
pub(super) struct Usage {
    /// The name of this process in notes.
    process: String,
    /// The census that this process knows.
    census: Cell<Option<Census>>,
    /// The bytes that this process has added since, less those that it has removed.
    change: Cell<i64>,
    /// The number and the bytes of its last note.
    noted: Cell<(u64, i64)>,
}

/// A note, see the module.
struct Note<'a> {
    census: Duration,
    source: &'a str,
    number: u64,
    bytes: i64,
}

impl<'a> Note<'a> {
    fn read(name: &'a str) -> Option<Self> {
        let mut parts = name.split('_');
        let census = Duration::from_nanos(parts.next()?.parse().ok()?);
        Some(Self {
            census,
            source: parts.next()?,
            number: parts.next()?.parse().ok()?,
            bytes: parts.next()?.parse().ok()?,
        })
    }

    fn path(&self) -> String {
        format!("{USAGE}/{}_{}_{}_{}", self.census.as_nanos(), self.source, self.number, self.bytes)
    }
}

impl Usage {
    pub(super) fn new() -> Self {
        let process = format!("{}-{}", unix_time().as_nanos(), std::process::id());
        Self { process, census: Cell::default(), change: Cell::default(), noted: Cell::default() }
    }

    /// The newest census that this process has seen.
    pub(super) fn census(&self) -> Option<Census> {
        self.census.get()
    }

    /// This process has stored a file, or removed one.
    pub(super) fn add(&self, bytes: i64) {
        self.change.set(self.change.get().saturating_add(bytes));
    }

    /// Notes the change by this process, and reads those of the others. Returns the size of all files, if there has
    /// been a census.
    pub(super) async fn exchange(&self, storage: &dyn Storage) -> Result<Option<u64>, Refusal> {
        let names = storage.notes(USAGE.to_owned()).try_concat().await?;
        let notes = || names.iter().filter_map(|name| Note::read(name));
        let censuses = notes().filter(|note| note.source == CENSUS);
        let census = censuses.map(|note| Census {
            time: note.census,
            files: note.number,
            bytes: note.bytes.unsigned_abs(),
        });
        let Some(census) = census.max() else {
            self.census.set(None);
            return Ok(None);
        };
        if self.census.replace(Some(census)).is_some_and(|known| known != census) {
            // The new census has counted nearly all of the change.
            self.change.set(0);
            self.noted.set((self.noted.get().0, 0));
        }
        self.note_change(storage, census.time).await?;
        let mut others: Vec<_> = notes().filter(|note| note.census == census.time).collect();
        others.retain(|note| ![CENSUS, &self.process].contains(&note.source));
        others.sort_by_key(|note| note.number);
        let others: BTreeMap<_, _> = others.iter().map(|note| (note.source, note.bytes)).collect();
        let change = others.into_values().fold(self.change.get(), i64::saturating_add);
        Ok(Some(census.bytes.saturating_add_signed(change)))
    }

    async fn note_change(&self, storage: &dyn Storage, census: Duration) -> Result<(), Refusal> {
        let ((number, noted), bytes) = (self.noted.get(), self.change.get());
        if bytes != noted {
            storage.note(Note { census, source: &self.process, number: number + 1, bytes }.path()).await?;
            self.noted.set((number + 1, bytes));
            storage.forget(Note { census, source: &self.process, number, bytes: noted }.path()).await?;
        }
        Ok(())
    }

    /// Replaces all notes by that of a census, which this process has just ended.
    pub(super) async fn publish(&self, storage: &dyn Storage, census: Census) -> Result<(), Refusal> {
        self.census.set(Some(census));
        self.change.set(0);
        self.noted.set((self.noted.get().0, 0));
        let old = storage.notes(USAGE.to_owned()).try_concat().await?;
        let bytes = i64::try_from(census.bytes).unwrap_or(i64::MAX);
        storage
            .note(Note { census: census.time, source: CENSUS, number: census.files, bytes }.path())
            .await?;
        for name in old {
            storage.forget(format!("{USAGE}/{name}")).await?;
        }
        Ok(())
    }
}
