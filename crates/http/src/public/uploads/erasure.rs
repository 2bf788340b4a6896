//! Erases all that the storage has of an account: its files, the notes that name it, and the old versions of both.

use futures_util::TryStreamExt as _;

use super::storage::UploadStorage;
use super::{BucketError, UploadError, UploadManager, expiry_index, file_names};

impl UploadManager {
    /// Returns the bucket's refusal if it keeps old versions. A failed erasure can be repeated.
    pub(super) async fn erase_account(&self, account: &str) -> Result<Option<BucketError>, UploadError> {
        self.delete(self.storage.account_files(account).await?).await?;
        erase_notes(&*self.storage, account).await?;
        let Some(former) = &self.former_folder else {
            return self.storage.erase_versions(account, &[]).await;
        };
        // Only the former folder knows the owners of files that were copied into the bucket by hand.
        let copied = former.account_files(account).await?;
        for file in &copied {
            self.storage.remove(file).await?;
        }
        let refusal = self.storage.erase_versions(account, &copied).await?;
        for file in &copied {
            former.remove(file).await?;
        }
        erase_notes(former, account).await?;
        Ok(refusal)
    }
}

/// Removes what names an account that has no files any more. This lists the notes of its domain.
async fn erase_notes(storage: &dyn UploadStorage, account: &str) -> Result<(), UploadError> {
    file_names::remove_notes_in(storage, file_names::account_folder(account)).await?;
    let mut batches = storage.list_notes(expiry_index::folder(expiry_index::domain(account)));
    while let Some(notes) = batches.try_next().await? {
        for (hour, owner) in notes.iter().filter_map(|name| expiry_index::read(name)) {
            if owner == account {
                storage.remove_note(expiry_index::path(account, hour)).await?;
            }
        }
    }
    storage.remove_owner(account).await
}
