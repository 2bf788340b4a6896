//! Deletes files that have expired, exceed their account's quota, or belong to a removed account.
//!
//! One member deletes expired files, which it finds by their notes (`expiry_index.rs`). Occasionally it runs a full
//! scan of all files. That corrects the usage count (`usage.rs`), and finds files that a crash has left behind.

use std::collections::{BTreeSet, HashSet};

use actix_web::rt::time::sleep;
use actix_web::web::Data;
use futures_util::StreamExt as _;
use stentor_files::unix_time;
use tokio::sync::mpsc;

use super::storage::UploadStorage as _;
use super::usage::FullScanResult;
use super::{UploadError, UploadManager, UploadQuota, UploadedFile, expiry_index};
use crate::limits::REFRESH_INTERVAL;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_http::public::uploads::cleaning";

const QUOTA_EXCEEDED: &str = "the account's quota is used up";
const IS_TOO_OLD: &str = "it is too old";
pub(super) const ACCOUNT_IS_REMOVED: &str = "its account was removed";

fn log_scan_error(error: UploadError) {
    tracing::error!(
        target: LOG_TARGET, %error,
        "could not look for old uploads; retrying later. Run `stentor check` to test the upload storage"
    );
}

/// Deletes the files of each account whose removal this process has recorded.
pub(super) async fn clean_after_removals(
    upload_manager: Data<UploadManager>,
    mut removed: mpsc::Receiver<String>,
) {
    while let Some(account) = removed.recv().await {
        match upload_manager.storage.account_files(&account).await {
            Ok(files) => {
                upload_manager.remove_due_files(&files).await;
            }
            Err(error) => {
                tracing::error!(
                    target: LOG_TARGET, %account, %error,
                    "could not look for the uploads of a removed account; run `stentor check` to test the \
                     upload storage"
                )
            }
        }
    }
}

/// Keeps the free space up to date, and warns while files are refused.
pub(super) async fn watch_space(upload_manager: Data<UploadManager>) {
    let space = &upload_manager.space;
    let mut reported = 0;
    loop {
        sleep(REFRESH_INTERVAL).await;
        upload_manager.storage.refresh();
        let refused = space.rejected() - reported;
        reported += refused;
        if refused > 0 {
            tracing::warn!(
                target: LOG_TARGET, refused,
                used_bytes = space.used(),
                free_bytes = space.free(),
                "no space for uploads: free some disk space, or raise web.uploads_bytes_max"
            );
        }
    }
}

impl UploadManager {
    /// Deletes the files that are due.
    pub(super) async fn clean(&self) -> Result<(), UploadError> {
        let is_full_scan_due = self.usage.full_scan().is_none_or(|scan| scan.is_outdated());
        if is_full_scan_due {
            self.run_full_scan().await?;
            self.forget_spent_slots().await?;
        }
        let expiry_time = (self.expiry_time.0)();
        for domain in self.quotas.domains() {
            self.expire(
                &domain,
                expiry_index::hour(expiry_time.saturating_sub(self.quota(&domain).retention)),
            )
            .await?;
        }
        self.storage.clean_up(expiry_time, is_full_scan_due).await
    }

    /// Deletes the due files of the domain's accounts that have uploaded a file in the hour `last` or before.
    async fn expire(&self, domain: &str, last: u64) -> Result<(), UploadError> {
        let mut batches = self.storage.list_notes(expiry_index::folder(domain));
        while let Some(notes) = batches.next().await {
            for (hour, account) in notes?.iter().filter_map(|name| expiry_index::read(name)) {
                if hour > last {
                    return Ok(());
                }
                let files = self.storage.account_files(&account).await?;
                let kept = self.remove_due_files(&files).await;
                if kept.iter().all(|file| expiry_index::hour(file.time) > hour) && hour < last {
                    self.storage.remove_note(expiry_index::path(&account, hour)).await?;
                }
            }
        }
        Ok(())
    }

    /// Scans all files, and counts those that are kept. The first full scan also writes the notes for their hours,
    /// which an older version has not done. An account that cannot be listed does not stop the others.
    async fn run_full_scan(&self) -> Result<(), UploadError> {
        let is_first = self.usage.full_scan().is_none();
        let mut count = 0;
        let mut bytes = 0_u64;
        let mut result = Ok(());
        self.added.set(0);
        let mut batches = self.storage.all_files();
        while let Some(files) = batches.next().await {
            let files = match files {
                Ok(files) => files,
                Err(error) => {
                    result = Err(error);
                    continue;
                }
            };
            for files in files.chunk_by(|one, next| one.account == next.account) {
                let kept = self.remove_due_files(files).await;
                count += kept.len() as u64;
                bytes = kept.iter().fold(bytes, |bytes, file| bytes.saturating_add(file.bytes));
                if !is_first {
                    continue;
                }
                let notes =
                    kept.iter().map(|file| expiry_index::path(&file.account, expiry_index::hour(file.time)));
                for note in notes.collect::<BTreeSet<_>>() {
                    // Without its note, a later full scan deletes the file.
                    if let Err(error) = self.storage.create_note(note).await {
                        log_scan_error(error);
                    }
                }
            }
        }
        // A file that was stored meanwhile may count twice, until the next full scan.
        let bytes = bytes.saturating_add(self.added.get());
        if result.is_err() {
            self.space.set_used(bytes.max(self.space.used()));
            return result;
        }
        self.space.set_used(bytes);
        self.usage.publish(&*self.storage, FullScanResult { time: unix_time(), files: count, bytes }).await
    }

    /// Deletes those of an account's files that are due. Returns the others.
    async fn remove_due_files<'a>(&self, files: &'a [UploadedFile]) -> Vec<&'a UploadedFile> {
        let Some(UploadedFile { account, .. }) = files.first() else { return Vec::new() };
        let UploadQuota { retention, outlives_account, .. } = self.quota(account);
        let removed = if outlives_account { None } else { (self.removed.0)(account).await };
        let expiry_time = (self.expiry_time.0)();
        let mut kept = Vec::new();
        for file in files {
            let is_gone = if removed >= Some(file.time) {
                self.remove(file, ACCOUNT_IS_REMOVED).await
            } else if expiry_time.saturating_sub(file.time) > retention {
                self.remove(file, IS_TOO_OLD).await
            } else {
                false
            };
            if !is_gone {
                kept.push(file);
            }
        }
        kept
    }

    /// Deletes the oldest files of an account until it is within its quota. The new file is kept.
    pub(super) async fn enforce_quota(&self, new: &UploadedFile) -> Result<(), UploadError> {
        let mut files = self.storage.account_files(&new.account).await?;
        files.sort_by_key(|file| (file.name == new.name, file.time));
        let surplus = files_over_quota(&files, self.quota(&new.account).bytes_max);
        for file in files.iter().filter(|file| surplus.contains(&*file.name)) {
            self.remove(file, QUOTA_EXCEEDED).await;
        }
        Ok(())
    }

    /// Deletes a file, and logs the result. Returns false if it failed.
    pub(super) async fn remove(&self, file: &UploadedFile, why: &'static str) -> bool {
        let removed = self.try_remove(file, why).await;
        if let Err(error) = &removed {
            let UploadedFile { account, name, .. } = file;
            tracing::error!(
                target: LOG_TARGET, %account, name, %error, why,
                "could not remove an uploaded file; run `stentor check` to test the upload storage"
            );
        }
        removed.is_ok()
    }

    /// Otherwise another copy of the former folder into the bucket would bring the file back.
    async fn remove_former_copy(&self, file: &UploadedFile) {
        let Some(former) = &self.former_folder else { return };
        if matches!(former.describe(&file.name).await, Ok(Some(_)))
            && let Err(error) = former.remove(file).await
        {
            tracing::warn!(
                target: LOG_TARGET, name = file.name, %error,
                "could not remove a file from the former folder of uploads; delete that folder"
            );
        }
    }

    /// Deletes a file and logs the deletion. Returns true if the storage keeps it as an old version.
    pub(super) async fn try_remove(
        &self,
        file: &UploadedFile,
        why: &'static str,
    ) -> Result<bool, UploadError> {
        let UploadedFile { account, name, bytes, .. } = file;
        let is_version_kept = self.storage.remove(file).await?;
        self.remove_former_copy(file).await;
        if !account.is_empty() {
            self.remove_file_name(file).await;
            self.record_usage(bytes.cast_signed().saturating_neg());
        }
        tracing::info!(target: LOG_TARGET, %account, name, bytes, why, "removed an uploaded file");
        Ok(is_version_kept)
    }
}

/// The names of the files that exceed an account's quota. `files` are all its files, the oldest first. The last one is
/// never included.
fn files_over_quota(files: &[UploadedFile], bytes_max: u64) -> HashSet<&str> {
    // If the server died during an upload, there may be another attempt with the same file.
    let mut names = HashSet::new();
    let files = files.iter().rev().filter(|file| names.insert(&file.name));
    let sums = files.scan(0_u64, |sum, file| {
        *sum = sum.saturating_add(file.bytes);
        Some((*sum, file))
    });
    sums.skip(1).filter(|(sum, _)| *sum > bytes_max).map(|(_, file)| &*file.name).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn oldest_files_exceed_the_quota() {
        let check = |files: &[(&str, u64)], expected: &[&str]| {
            let file = |(name, bytes): &(&str, u64)| UploadedFile {
                account: "romeo@example.org".to_owned(),
                name: (*name).to_owned(),
                bytes: *bytes,
                time: Duration::ZERO,
            };
            let files: Vec<_> = files.iter().map(file).collect();
            assert_eq!(files_over_quota(&files, 10), expected.iter().copied().collect(), "{files:?}");
        };
        check(&[], &[]);
        check(&[("a", 5), ("b", 5)], &[]);
        check(&[("a", 1), ("b", 5), ("c", 6)], &["b", "a"]);
        check(&[("a", 11)], &[]);
        check(&[("a", 5), ("b", 11)], &["a"]);
        check(&[("a", 9), ("a", 9)], &[]);
    }
}
