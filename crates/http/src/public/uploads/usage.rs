//! The total size of all files, kept in notes that the members of a cluster share. A full scan counts the files. Each
//! process then records what it has added and removed since, so that full scans are rarely needed.
//!
//! | note in `usage/` | meaning |
//! |---|---|
//! | `TIME_census_FILES_BYTES` | the full scan that ended at this time, in nanoseconds since 1970 |
//! | `TIME_PROCESS_NUMBER_BYTES` | the change by a process since that scan; the note with the highest number applies |

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use stentor_files::unix_time;

use super::UploadError;
use super::storage::UploadStorage;
use crate::limits::{FULL_SCAN_FILES_PER_HOUR, FULL_SCAN_INTERVAL_MAX};

const USAGE: &str = "usage";
const FULL_SCAN: &str = "census";

/// The result of counting all files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FullScanResult {
    pub(super) time: Duration,
    pub(super) files: u64,
    pub(super) bytes: u64,
}

impl FullScanResult {
    /// True if the next full scan is due. The interval grows with the number of files.
    pub(super) fn is_outdated(&self) -> bool {
        let pause = Duration::from_secs((self.files / FULL_SCAN_FILES_PER_HOUR).saturating_mul(3_600));
        // After the clock was set back, a scan seems to be from the future.
        unix_time().abs_diff(self.time) >= pause.min(FULL_SCAN_INTERVAL_MAX)
    }
}

/// Tracks this process's contribution to the total size.
pub(super) struct UsageTracker {
    /// The name of this process in notes.
    process: String,
    /// The newest full scan that this process knows.
    full_scan: Cell<Option<FullScanResult>>,
    /// The bytes that this process has added since, less those that it has removed.
    change: Cell<i64>,
    /// The number and the bytes of its last note.
    last_recorded: Cell<(u64, i64)>,
}

/// A parsed note in `usage/`: the result of a full scan, or one process's change since that scan.
struct UsageNote<'a> {
    full_scan: Duration,
    source: &'a str,
    number: u64,
    bytes: i64,
}

impl<'a> UsageNote<'a> {
    fn parse(name: &'a str) -> Option<Self> {
        let mut parts = name.split('_');
        let full_scan = Duration::from_nanos(parts.next()?.parse().ok()?);
        Some(Self {
            full_scan,
            source: parts.next()?,
            number: parts.next()?.parse().ok()?,
            bytes: parts.next()?.parse().ok()?,
        })
    }

    fn path(&self) -> String {
        format!("{USAGE}/{}_{}_{}_{}", self.full_scan.as_nanos(), self.source, self.number, self.bytes)
    }
}

impl UsageTracker {
    pub(super) fn new() -> Self {
        let process = format!("{}-{}", unix_time().as_nanos(), std::process::id());
        Self { process, full_scan: Cell::default(), change: Cell::default(), last_recorded: Cell::default() }
    }

    /// The newest full scan that this process has seen.
    pub(super) fn full_scan(&self) -> Option<FullScanResult> {
        self.full_scan.get()
    }

    /// Records that this process has stored a file (positive `bytes`) or removed one (negative).
    pub(super) fn add(&self, bytes: i64) {
        self.change.set(self.change.get().saturating_add(bytes));
    }

    /// Records this process's change, and reads the changes of the others. Returns the size of all files, if there has
    /// been a full scan.
    pub(super) async fn sync(&self, storage: &dyn UploadStorage) -> Result<Option<u64>, UploadError> {
        let names = storage.list_notes(USAGE.to_owned()).try_concat().await?;
        let notes = || names.iter().filter_map(|name| UsageNote::parse(name));
        let scan_notes = notes().filter(|note| note.source == FULL_SCAN);
        let full_scan = scan_notes.map(|note| FullScanResult {
            time: note.full_scan,
            files: note.number,
            bytes: note.bytes.unsigned_abs(),
        });
        let Some(full_scan) = full_scan.max() else {
            self.full_scan.set(None);
            return Ok(None);
        };
        if self.full_scan.replace(Some(full_scan)).is_some_and(|known| known != full_scan) {
            // The new scan has counted nearly all of the change.
            self.change.set(0);
            self.last_recorded.set((self.last_recorded.get().0, 0));
        }
        self.record_change(storage, full_scan.time).await?;
        let mut others: Vec<_> = notes().filter(|note| note.full_scan == full_scan.time).collect();
        others.retain(|note| ![FULL_SCAN, &self.process].contains(&note.source));
        others.sort_by_key(|note| note.number);
        let others: BTreeMap<_, _> = others.iter().map(|note| (note.source, note.bytes)).collect();
        let change = others.into_values().fold(self.change.get(), i64::saturating_add);
        Ok(Some(full_scan.bytes.saturating_add_signed(change)))
    }

    async fn record_change(
        &self,
        storage: &dyn UploadStorage,
        full_scan: Duration,
    ) -> Result<(), UploadError> {
        let (number, last_recorded) = self.last_recorded.get();
        let bytes = self.change.get();
        if bytes != last_recorded {
            storage
                .create_note(UsageNote { full_scan, source: &self.process, number: number + 1, bytes }.path())
                .await?;
            self.last_recorded.set((number + 1, bytes));
            storage
                .remove_note(
                    UsageNote { full_scan, source: &self.process, number, bytes: last_recorded }.path(),
                )
                .await?;
        }
        Ok(())
    }

    /// Replaces all notes by the result of a full scan that this process has just finished.
    pub(super) async fn publish(
        &self,
        storage: &dyn UploadStorage,
        full_scan: FullScanResult,
    ) -> Result<(), UploadError> {
        self.full_scan.set(Some(full_scan));
        self.change.set(0);
        self.last_recorded.set((self.last_recorded.get().0, 0));
        let old = storage.list_notes(USAGE.to_owned()).try_concat().await?;
        let bytes = i64::try_from(full_scan.bytes).unwrap_or(i64::MAX);
        storage
            .create_note(
                UsageNote { full_scan: full_scan.time, source: FULL_SCAN, number: full_scan.files, bytes }
                    .path(),
            )
            .await?;
        for name in old {
            storage.remove_note(format!("{USAGE}/{name}")).await?;
        }
        Ok(())
    }
}
