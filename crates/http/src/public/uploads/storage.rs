//! The interface to a storage backend for uploaded files, and its errors.

use std::io;
use std::time::Duration;

use actix_web::http::StatusCode;
use actix_web::{HttpRequest, HttpResponse};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::future::LocalBoxFuture;
use futures_util::stream::LocalBoxStream;
use sha2::{Digest as _, Sha256};

use super::BucketError;
use super::body::UploadBody;

/// The folder of notes, relative to the storage root.
pub(super) const NOTES: &str = "notes";

/// The future that a storage operation returns.
pub(super) type StorageFuture<'a, T> = LocalBoxFuture<'a, Result<T, UploadError>>;

/// A stored file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadedFile {
    /// The bare address of its owner. It is empty for a file that was copied into the storage by hand.
    pub account: String,
    /// The part of its link that identifies it.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// The time of its upload, since 1970.
    pub time: Duration,
}

/// A storage backend for uploaded files. It enforces no limits.
pub(super) trait UploadStorage {
    /// Stores the body as this file. The file is durable when this returns. An incomplete body leaves no file.
    fn store<'a>(&'a self, file: &'a UploadedFile, body: UploadBody) -> StorageFuture<'a, ()>;

    /// Responds to a request for a file, or for a range of it.
    fn serve<'a>(&'a self, name: &'a str, request: &'a HttpRequest) -> StorageFuture<'a, HttpResponse>;

    /// The size and the time of the file with this name, without an account. `None` if it does not exist.
    fn describe<'a>(&'a self, name: &'a str) -> StorageFuture<'a, Option<UploadedFile>>;

    /// Reads a chunk of a file from `offset`, for an export. It is empty past the end of the file.
    fn read<'a>(&'a self, name: &'a str, offset: u64) -> StorageFuture<'a, Vec<u8>>;

    /// The files of an account. A file is listed once for each attempt to upload it that was not cleaned up.
    fn account_files<'a>(&'a self, account: &'a str) -> StorageFuture<'a, Vec<UploadedFile>>;

    /// The files of all accounts, in batches. The files of one account are consecutive.
    fn all_files(&self) -> LocalBoxStream<'_, Result<Vec<UploadedFile>, UploadError>>;

    /// Removes a file. It need not exist. Returns true if the storage keeps it as an old version.
    fn remove<'a>(&'a self, file: &'a UploadedFile) -> StorageFuture<'a, bool>;

    /// Deletes the old versions of an account's files and notes, and of the `unowned` files. Returns the refusal if
    /// there are versions, and they cannot be deleted.
    fn erase_versions<'a>(
        &'a self,
        _account: &'a str,
        _unowned: &'a [UploadedFile],
    ) -> StorageFuture<'a, Option<BucketError>> {
        Box::pin(async { Ok(None) })
    }

    /// Removes what names an account that has no files any more, apart from notes.
    fn remove_owner<'a>(&'a self, _account: &'a str) -> StorageFuture<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Creates a note: an empty file below [`NOTES`] whose path encodes the data. A crash may lose it.
    fn create_note(&self, path: String) -> StorageFuture<'_, ()>;

    /// Removes a note. It need not exist.
    fn remove_note(&self, path: String) -> StorageFuture<'_, ()>;

    /// The paths of the notes within a folder and its direct subfolders, in batches. Subfolders are read lazily, in
    /// the order of their names.
    fn list_notes(&self, folder: String) -> LocalBoxStream<'_, Result<Vec<String>, UploadError>>;

    /// Removes the leftovers of uploads, but no stored files. With `is_thorough`, this may scan every account.
    fn clean_up(&self, _expiry_time: Duration, _is_thorough: bool) -> StorageFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Picks up external changes to the free space of a disk or to an access key.
    fn refresh(&self);
}

/// The path of a file, relative to the storage root. `None` if the name is invalid.
pub(super) fn path(name: &str) -> Option<String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if name.len() != 32 || !name.bytes().all(is_plain) {
        return None;
    }
    let shard = name.get(..2)?;
    Some(format!("files/{shard}/{name}"))
}

/// What stands for a file in a note that outlasts an erasure, and so may have neither the owner nor the link.
pub(super) fn name_digest(name: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(name))
}

/// Why a file was not stored or not read.
#[derive(Debug, thiserror::Error)]
pub(in crate::public) enum UploadError {
    /// It does not exist.
    #[error("there is no such file")]
    NotFound,
    /// It exists.
    #[error("the file exists")]
    AlreadyExists,
    /// The limit for all files is reached, or the disk has only its reserve left. Nothing was stored.
    #[error("there is no space for the file")]
    Full,
    /// The account was disabled or got another password since it was given the slot, or an operator has deleted the
    /// slot's file. The file was deleted again.
    #[error("the upload slot was revoked")]
    SlotRevoked,
    /// The slot is that of a removed account. The file was deleted again.
    #[error("the account was removed")]
    AccountRemoved,
    /// The body's size differed from the slot's, or the upload stalled or was replaced by a retry. Nothing was stored.
    #[error("the upload was interrupted")]
    Interrupted,
    /// The disk failed.
    #[error(transparent)]
    Disk(#[from] io::Error),
    /// The S3 server refused, or did not respond.
    #[error(transparent)]
    Bucket(#[from] BucketError),
}

impl UploadError {
    /// The status and the text for the client.
    pub(in crate::public) fn status_and_text(&self) -> (StatusCode, &'static str) {
        match self {
            Self::NotFound => (StatusCode::NOT_FOUND, "This file does not exist, or was deleted."),
            Self::AlreadyExists => (
                StatusCode::CONFLICT,
                "This file was already uploaded. Request a new slot to upload it again.",
            ),
            Self::Full => (
                StatusCode::INSUFFICIENT_STORAGE,
                "The server has no space for this file. Contact the server's administrator.",
            ),
            Self::SlotRevoked => {
                (StatusCode::FORBIDDEN, "This upload slot is no longer valid. Request a new slot.")
            }
            Self::AccountRemoved => {
                (StatusCode::FORBIDDEN, "The account that requested this upload slot was deleted.")
            }
            Self::Interrupted => (StatusCode::BAD_REQUEST, "The upload was interrupted. Try again."),
            Self::Disk(_) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                "The server cannot access its file storage. Contact the server's administrator.",
            ),
            Self::Bucket(BucketError::Unavailable { .. }) => {
                (StatusCode::SERVICE_UNAVAILABLE, "The file storage is not available. Try again later.")
            }
            Self::Bucket(BucketError::Rejected { .. } | BucketError::WrongRegion { .. }) => (
                StatusCode::BAD_GATEWAY,
                "The file storage refused the request. Contact the server's administrator.",
            ),
        }
    }
}
