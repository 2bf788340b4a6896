//! The names that uploaders gave to their files, for administrators. Each is a note: `names/ACCOUNT/FILE/NAME`, with
//! the account and the name in base64. An upload or a removal does not fail because of its note.

use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::TryStreamExt as _;

use super::storage::UploadStorage;
use super::{UploadError, UploadManager, UploadedFile};

/// Bytes of a name that are kept. In base64, they still fit into the 255 bytes of a directory entry.
const NAME_BYTES_MAX: usize = 180;

pub(super) fn account_folder(account: &str) -> String {
    format!("names/{}", URL_SAFE_NO_PAD.encode(account))
}

pub(super) fn file_folder(file: &UploadedFile) -> String {
    format!("{}/{}", account_folder(&file.account), file.name)
}

/// Shortens a name at its beginning, so that it keeps its extension.
fn shorten(name: &str) -> String {
    match name.ceil_char_boundary(name.len().saturating_sub(NAME_BYTES_MAX)) {
        0 => name.to_owned(),
        start => format!("…{}", name.get(start..).unwrap_or_default()),
    }
}

fn decode_name(encoded: &str) -> Option<String> {
    String::from_utf8(URL_SAFE_NO_PAD.decode(encoded).ok()?).ok()
}

fn parse_note(note: &str) -> Option<(String, String)> {
    let (file, name) = note.split_once('/')?;
    Some((file.to_owned(), decode_name(name)?))
}

/// Removes all notes within a folder.
pub(super) async fn remove_notes_in(storage: &dyn UploadStorage, folder: String) -> Result<(), UploadError> {
    for note in storage.list_notes(folder.clone()).try_concat().await? {
        storage.remove_note(format!("{folder}/{note}")).await?;
    }
    Ok(())
}

impl UploadManager {
    pub(super) async fn store_file_name(&self, file: &UploadedFile, name: &str) {
        let note = format!("{}/{}", file_folder(file), URL_SAFE_NO_PAD.encode(shorten(name)));
        if let Err(error) = self.storage.create_note(note).await {
            tracing::error!(
                %error,
                "could not store the name of an uploaded file; run `stentor check` to test the upload \
                 storage"
            );
        }
    }

    pub(super) async fn remove_file_name(&self, file: &UploadedFile) {
        if let Err(error) = remove_notes_in(&*self.storage, file_folder(file)).await {
            tracing::error!(
                %error,
                "could not remove the name of an uploaded file; run `stentor check` to test the upload \
                 storage"
            );
        }
    }

    /// The name of the account's file whose link has this random part.
    pub(super) async fn read_file_name(
        &self,
        account: &str,
        file: &str,
    ) -> Result<Option<String>, UploadError> {
        let folder = format!("{}/{file}", account_folder(account));
        let notes = self.storage.list_notes(folder).try_concat().await?;
        Ok(notes.iter().find_map(|note| decode_name(note)))
    }

    /// The names of an account's files, by the random parts of their links.
    pub(super) async fn file_names(&self, account: &str) -> Result<HashMap<String, String>, UploadError> {
        let notes = self.storage.list_notes(account_folder(account)).try_concat().await?;
        Ok(notes.iter().filter_map(|note| parse_note(note)).collect())
    }
}
