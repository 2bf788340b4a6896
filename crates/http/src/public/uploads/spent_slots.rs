//! Keeps the owner of a deleted file from uploading it again with its slot, which stays valid for some minutes. Each such
//! slot has a note: `spent/DIGEST/HOUR`, with the [digest](name_digest) of the file's name and the hour of its deletion.

use futures_util::TryStreamExt as _;
use stentor_files::unix_time;

use super::storage::name_digest;
use super::{UploadError, UploadManager, UploadedFile, expiry_index};
use crate::limits::SPENT_SLOT_TTL;

const FOLDER: &str = "spent";

fn folder(file: &UploadedFile) -> String {
    format!("{FOLDER}/{}", name_digest(&file.name))
}

impl UploadManager {
    /// Called before a file is deleted. A failure is only logged, since a deletion has to work on a full disk.
    pub(super) async fn record_spent_slot(&self, file: &UploadedFile) {
        let now = unix_time();
        if now.saturating_sub(file.time) < SPENT_SLOT_TTL
            && let Err(error) =
                self.storage.create_note(format!("{}/{}", folder(file), expiry_index::hour(now))).await
        {
            tracing::error!(
                %error,
                "could not record the deletion of a new upload, so its owner can repeat it for five minutes; run \
                 `stentor check` to test the upload storage"
            );
        }
    }

    /// True if the file was deleted before. An upload does not fail because of its note.
    pub(super) async fn is_slot_spent(&self, file: &UploadedFile) -> bool {
        let notes = self.storage.list_notes(folder(file)).try_concat().await.inspect_err(|error| {
            tracing::error!(
                %error,
                "could not check whether an upload repeats a deleted one; run `stentor check` to test the upload storage"
            );
        });
        notes.is_ok_and(|notes| !notes.is_empty())
    }

    /// Removes the notes of slots that have expired.
    pub(super) async fn forget_spent_slots(&self) -> Result<(), UploadError> {
        let first_kept = expiry_index::hour((self.expiry_time.0)().saturating_sub(SPENT_SLOT_TTL));
        for note in self.storage.list_notes(FOLDER.to_owned()).try_concat().await? {
            let hour = note.split_once('/').and_then(|(_, hour)| hour.parse::<u64>().ok());
            if hour.is_some_and(|hour| hour < first_kept) {
                self.storage.remove_note(format!("{FOLDER}/{note}")).await?;
            }
        }
        Ok(())
    }
}
