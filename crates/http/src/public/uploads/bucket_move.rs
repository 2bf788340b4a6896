//! Copies the files of a folder into a bucket, with their owners, times and names.

use std::path::PathBuf;
use std::sync::Arc;

use actix_web::error::PayloadError;
use actix_web::rt::System;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use super::body::{UploadBody, UploadPayload};
use super::bucket::BucketStorage;
use super::folder::FolderStorage;
use super::s3::S3Client;
use super::storage::UploadStorage;
use super::{S3Bucket, UploadAdminError, UploadError, UploadedFile, expiry_index, file_names};
use crate::limits::FILE_JOBS_MAX;

/// The result of [`copy_to_bucket`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopiedFiles {
    /// The files that were sent to the bucket.
    pub sent: u64,
    /// The files that it had already. They now have their owners.
    pub present: u64,
}

/// Copies all files but those that were deleted from the bucket, and changes nothing in the folder. Blocks the thread
/// until it has finished.
///
/// # Errors
/// The disk or the S3 server failed. Another call continues.
pub fn copy_to_bucket(folder: PathBuf, bucket: S3Bucket) -> Result<CopiedFiles, UploadAdminError> {
    let copy = async {
        let bucket = BucketStorage { s3: S3Client::new(bucket), read_key: None };
        copy_all(&FolderStorage::former(folder), &bucket).await
    };
    System::new().block_on(copy).map_err(|error| UploadAdminError::Storage(error.to_string()))
}

async fn copy_all(folder: &Arc<FolderStorage>, bucket: &BucketStorage) -> Result<CopiedFiles, UploadError> {
    let files = folder.all_files().map_ok(|files| stream::iter(files).map(Ok)).try_flatten();
    let mut results =
        files.map_ok(|file| copy_file(folder, bucket, file)).try_buffer_unordered(FILE_JOBS_MAX);
    let mut total = CopiedFiles::default();
    while let Some(CopiedFiles { sent, present }) = results.try_next().await? {
        total.sent += sent;
        total.present += present;
    }
    Ok(total)
}

async fn copy_file(
    folder: &Arc<FolderStorage>,
    bucket: &BucketStorage,
    file: UploadedFile,
) -> Result<CopiedFiles, UploadError> {
    // A crash can leave an owner's link to a file that was never published.
    if folder.describe(&file.name).await?.is_none() || bucket.was_deleted(&file.name).await? {
        return Ok(CopiedFiles::default());
    }
    let body = UploadBody::new(content(folder, &file.name), file.bytes, Arc::default(), Arc::default());
    let copied = match UploadStorage::store(bucket, &file, body).await {
        Ok(()) => CopiedFiles { sent: 1, present: 0 },
        Err(UploadError::AlreadyExists) => {
            bucket.record_owner(&file).await?;
            CopiedFiles { sent: 0, present: 1 }
        }
        Err(error) => return Err(error),
    };
    let names = file_names::file_folder(&file);
    for name in folder.list_notes(names.clone()).try_concat().await? {
        bucket.create_note(format!("{names}/{name}")).await?;
    }
    bucket.create_note(expiry_index::path(&file.account, expiry_index::hour(file.time))).await?;
    bucket.record_arrival(&file.name).await?;
    Ok(copied)
}

fn content(folder: &Arc<FolderStorage>, name: &str) -> UploadPayload {
    let start = (Arc::clone(folder), name.to_owned(), 0);
    let chunks = stream::try_unfold(start, |(folder, name, offset)| async move {
        let chunk = folder.read(&name, offset).await.map_err(|error| {
            tracing::error!(name, %error, "could not read an uploaded file; check the disk and the file's permissions");
            PayloadError::Incomplete(None)
        })?;
        let next = offset + chunk.len() as u64;
        Ok((next > offset).then(|| (chunk.into(), (folder, name, next))))
    });
    chunks.boxed_local()
}
