//! Deletes files that have expired, exceed their account's share, or belong to a removed account, and counts the rest.

use std::collections::HashSet;
use std::time::Duration;

use actix_web::rt::time::sleep;
use actix_web::web::Data;
use futures_util::StreamExt as _;
use tokio::sync::mpsc;

use super::{File, Refusal, Uploads, now};
use crate::limits::{CLEANING_PAUSE_SHORT, REFRESH_PAUSE};

const SHARE_IS_USED: &str = "the account's share is used up";
const IS_TOO_OLD: &str = "it is too old";
pub(super) const ACCOUNT_IS_REMOVED: &str = "its account was removed";

/// Looks at all files, at the start and after each pause.
pub(super) async fn clean_regularly(uploads: Data<Uploads>, pause: Duration) {
    loop {
        let is_done = uploads.clean().await;
        sleep(if is_done { pause } else { CLEANING_PAUSE_SHORT }).await;
    }
}

/// Deletes the files of each account whose removal this process has recorded.
pub(super) async fn clean_after_removals(uploads: Data<Uploads>, mut removed: mpsc::Receiver<String>) {
    while let Some(account) = removed.recv().await {
        match uploads.storage.files_of(&account).await {
            Ok(files) => drop(uploads.sift(&files).await),
            Err(error) => {
                tracing::error!(%account, %error, "could not look for the uploads of a removed account")
            }
        }
    }
}

/// Keeps the free space up to date, and warns while files are refused.
pub(super) async fn watch_space(uploads: Data<Uploads>) {
    let (space, mut reported) = (&uploads.space, 0);
    loop {
        sleep(REFRESH_PAUSE).await;
        uploads.storage.refresh();
        let refused = space.refused() - reported;
        reported += refused;
        if refused > 0 {
            tracing::warn!(
                refused,
                used_bytes = space.used(),
                free_bytes = space.free(),
                "no room for uploads: free some space on the disk, or raise web.uploads_bytes_max"
            );
        }
    }
}

impl Uploads {
    /// Deletes the files that are due, and counts the others. Returns false if some could not be listed.
    async fn clean(&self) -> bool {
        let failed = |error: Refusal| tracing::error!(%error, "could not look for old uploads");
        let (mut kept, mut is_whole) = (0_u64, true);
        self.added.set(0);
        let mut portions = self.storage.all_files();
        while let Some(files) = portions.next().await {
            let files = files.map_err(failed);
            is_whole &= files.is_ok();
            for files in files.unwrap_or_default().chunk_by(|one, next| one.account == next.account) {
                kept = kept.saturating_add(self.sift(files).await);
            }
        }
        // A file that was stored meanwhile may count twice, until the next cleaning.
        let counted = kept.saturating_add(self.added.get());
        self.space.set_used(if is_whole { counted } else { counted.max(self.space.used()) });
        self.storage.tidy().await.map_err(failed).is_ok() && is_whole
    }

    /// Deletes those of an account's files that are due. Returns the size of the others.
    async fn sift(&self, files: &[File]) -> u64 {
        let Some(File { account, .. }) = files.first() else { return 0 };
        let (removed, keep) = ((self.removed.0)(account).await, self.share(account).keep);
        let mut kept = 0_u64;
        for file in files {
            let is_gone = if removed >= Some(file.time) {
                self.remove(file, ACCOUNT_IS_REMOVED).await
            } else {
                now().saturating_sub(file.time) > keep && self.remove(file, IS_TOO_OLD).await
            };
            kept = kept.saturating_add(if is_gone { 0 } else { file.bytes });
        }
        kept
    }

    /// Deletes the oldest files of an account until its share is large enough. The new file stays.
    pub(super) async fn make_room(&self, new: &File) -> Result<(), Refusal> {
        let mut files = self.storage.files_of(&new.account).await?;
        files.sort_by_key(|file| (file.name == new.name, file.time));
        let surplus = surplus(&files, self.share(&new.account).bytes_max);
        for file in files.iter().filter(|file| surplus.contains(&*file.name)) {
            self.remove(file, SHARE_IS_USED).await;
        }
        Ok(())
    }

    /// Deletes a file, and logs the result. Returns false if it failed.
    pub(super) async fn remove(&self, file: &File, why: &'static str) -> bool {
        let File { account, name, bytes, .. } = file;
        if let Err(error) = self.storage.remove(file).await {
            tracing::error!(%account, name, %error, why, "could not remove an uploaded file");
            return false;
        }
        self.space.set_used(self.space.used().saturating_sub(*bytes));
        tracing::info!(%account, name, bytes, why, "removed an uploaded file");
        true
    }
}

/// The names of the files that are too much for an account, out of all its files with the oldest first. The last one
/// is never among them.
fn surplus(files: &[File], bytes_max: u64) -> HashSet<&str> {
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
    use super::*;

    #[test]
    fn oldest_files_are_too_much() {
        let check = |files: &[(&str, u64)], expected: &[&str]| {
            let file = |(name, bytes): &(&str, u64)| File {
                account: "romeo@example.org".to_owned(),
                name: (*name).to_owned(),
                bytes: *bytes,
                time: Duration::ZERO,
            };
            let files: Vec<_> = files.iter().map(file).collect();
            assert_eq!(surplus(&files, 10), expected.iter().copied().collect(), "{files:?}");
        };
        check(&[], &[]);
        check(&[("a", 5), ("b", 5)], &[]);
        check(&[("a", 1), ("b", 5), ("c", 6)], &["b", "a"]);
        check(&[("a", 11)], &[]);
        check(&[("a", 5), ("b", 11)], &["a"]);
        check(&[("a", 9), ("a", 9)], &[]);
    }
}
