//! The settings for uploads, and what they need from the rest of the server.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use actix_web::rt::System;
use stentor_upload::{UploadSigningKey, UploadSlot, UploadSpace};

use super::s3::S3Client;
use super::{BucketError, S3AccessKey, S3Bucket, folder};
use crate::LocalFuture;

/// The settings for uploads.
#[derive(Clone, Debug)]
pub struct UploadSettings {
    /// Where the files are kept.
    pub location: UploadLocation,
    /// With a bucket: the folder that had the files before. It need not exist. Deletions reach it too.
    pub former_folder: Option<PathBuf>,
    /// The key that signs upload slots.
    pub key: UploadSigningKey,
    /// The limits for the accounts of each domain.
    pub domains: Arc<dyn UploadQuotaSource>,
    /// The size of all files together, in bytes. `None`: no limit.
    pub bytes_max: Option<u64>,
    /// The bytes to keep free on the disk of a folder. `None`: derived from the size of the disk.
    pub reserve_bytes: Option<u64>,
    /// Receives the used and the free space.
    pub space: Arc<UploadSpace>,
    /// Finds out which files belong to removed accounts.
    pub removed: RemovedAccountLookup,
    /// Checks whether an upload slot is still valid.
    pub slots: UploadSlotCheck,
    /// Tells the time by which files expire.
    pub expiry_time: UploadExpiryTime,
    /// Reads the access key of a bucket again. A temporary key is replaced while the server runs.
    pub read_key: Option<AccessKeyReader>,
}

/// Looks up a JID. Returns the Unix time up to which its files belong to a removed account, or `None` if no account
/// was removed or that is not known.
#[derive(Clone)]
pub struct RemovedAccountLookup(pub Arc<RemovalLookupFn>);

type RemovalLookupFn = dyn Fn(&str) -> LocalFuture<'static, Option<Duration>> + Send + Sync;

impl fmt::Debug for RemovedAccountLookup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RemovedAccounts")
    }
}

/// Returns the Unix time by which files expire. It stays behind a clock that has leapt forward.
#[derive(Clone)]
pub struct UploadExpiryTime(pub Arc<dyn Fn() -> Duration + Send + Sync>);

impl fmt::Debug for UploadExpiryTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ExpiryTime")
    }
}

/// Checks that an upload slot was not revoked.
#[derive(Clone)]
pub struct UploadSlotCheck(pub Arc<SlotCheckFn>);

type SlotCheckFn = dyn Fn(&UploadSlot) -> LocalFuture<'static, bool> + Send + Sync;

impl fmt::Debug for UploadSlotCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SlotCheck")
    }
}

/// Reads the current access key. With `None`, the last one stays in use.
#[derive(Clone)]
pub struct AccessKeyReader(pub Arc<dyn Fn() -> Option<S3AccessKey> + Send + Sync>);

impl fmt::Debug for AccessKeyReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ReadKey")
    }
}

/// Where uploaded files are stored.
#[derive(Clone, Debug)]
pub enum UploadLocation {
    /// A folder.
    Folder(PathBuf),
    /// A bucket of an S3 server.
    Bucket(S3Bucket),
}

impl UploadLocation {
    /// Creates the folder if it does not exist. A bucket must exist.
    ///
    /// # Errors
    /// The folder could not be created.
    pub fn prepare(&self) -> io::Result<()> {
        match self {
            Self::Folder(path) => folder::create_all(path),
            Self::Bucket(_) => Ok(()),
        }
    }
}

/// Lists the bucket, and writes, reads and deletes an object in it. Blocks the thread until the check has finished.
/// Returns true if the bucket keeps deleted objects as old versions.
///
/// # Errors
/// The server refused, or did not respond in time.
pub fn check_bucket(bucket: S3Bucket) -> Result<bool, BucketError> {
    System::new().block_on(async { S3Client::new(bucket).check().await })
}

/// Finds the limits for the accounts of each domain. Domains can change while the server runs.
pub trait UploadQuotaSource: fmt::Debug + Send + Sync {
    /// The limits of a domain. `None` if it is not served.
    fn quota(&self, domain: &str) -> Option<UploadQuota>;

    /// The domains whose files expire.
    fn domains(&self) -> Vec<String>;
}

/// The limits for the files of an account.
#[derive(Clone, Copy, Debug)]
pub struct UploadQuota {
    /// The size of all its files in bytes. The oldest are removed to make room.
    pub bytes_max: u64,
    /// How long a file is kept.
    pub retention: Duration,
    /// True if a file is kept after the removal of its account.
    pub outlives_account: bool,
}
