//! The uploaded files of users, in a folder or in a bucket of an S3 server. The members of a cluster share either.

mod admin;
mod body;
mod bucket;
mod bucket_error;
mod bucket_move;
mod cleanup;
mod erasure;
mod expiry_index;
mod file_names;
mod folder;
mod replay;
mod s3;
mod settings;
mod signing;
mod spent_slots;
mod storage;
mod transfer;
mod usage;
mod versions;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix_web::http::{ConnectionType, header};
use actix_web::rt::spawn;
use actix_web::{HttpRequest, HttpResponse, web};
use stentor_files::unix_time;
use stentor_upload::{UploadSigningKey, UploadSlot, UploadSpace};
use tokio::sync::{Mutex, Notify, mpsc};

pub use admin::{AccountFileUsage, DeletedFiles, UploadAdmin, UploadAdminError, UsageRanking};
pub use bucket_error::BucketError;
pub use bucket_move::{CopiedFiles, copy_to_bucket};
pub use settings::{
    AccessKeyReader, RemovedAccountLookup, UploadExpiryTime, UploadLocation, UploadQuota, UploadQuotaSource,
    UploadSettings, UploadSlotCheck, check_bucket,
};
pub use signing::{S3AccessKey, S3Bucket};
pub(super) use storage::UploadError;
pub use storage::UploadedFile;
pub use transfer::stored_file_name;

use body::UploadBody;
use bucket::BucketStorage;
use folder::FolderStorage;
use s3::S3Client;
use storage::UploadStorage;
use usage::UsageTracker;

/// Manages the uploaded files. It is used by one thread only.
pub(super) struct UploadManager {
    /// The file that an import is storing. The lock serializes the requests of imports and exports.
    current_import: Mutex<Option<transfer::FileImport>>,
    key: UploadSigningKey,
    storage: Box<dyn UploadStorage>,
    /// See [`UploadSettings::former_folder`].
    former_folder: Option<Arc<FolderStorage>>,
    quotas: Arc<dyn UploadQuotaSource>,
    removed: RemovedAccountLookup,
    slots: UploadSlotCheck,
    expiry_time: UploadExpiryTime,
    space: Arc<UploadSpace>,
    usage: UsageTracker,
    /// The bytes that were stored since the last full scan began.
    added: Cell<u64>,
    /// The uploads in flight by name, each with the signal that aborts it.
    attempts: RefCell<HashMap<String, Arc<Notify>>>,
    /// When and why the storage has refused a file, unless it has taken one since.
    last_failure: RefCell<Option<(Instant, String)>>,
}

impl UploadManager {
    /// Opens the storage, and starts the tasks that delete files. `removed` receives accounts that were removed,
    /// and `jobs` the admin jobs.
    pub(super) fn start(
        settings: UploadSettings,
        removed: mpsc::Receiver<String>,
        jobs: mpsc::Receiver<admin::UploadAdminJob>,
    ) -> web::Data<Self> {
        let UploadSettings { space, reserve_bytes, read_key, .. } = settings;
        let storage: Box<dyn UploadStorage> = match settings.location {
            UploadLocation::Folder(path) => {
                Box::new(Arc::new(FolderStorage { path, reserve_bytes, space: Arc::clone(&space) }))
            }
            UploadLocation::Bucket(bucket) => Box::new(BucketStorage { s3: S3Client::new(bucket), read_key }),
        };
        space.set_limit(settings.bytes_max);
        storage.refresh();
        let uploads = web::Data::new(Self {
            key: settings.key,
            storage,
            former_folder: settings.former_folder.map(FolderStorage::former),
            quotas: settings.domains,
            removed: settings.removed,
            slots: settings.slots,
            expiry_time: settings.expiry_time,
            space,
            usage: UsageTracker::new(),
            added: Cell::default(),
            attempts: RefCell::default(),
            last_failure: RefCell::default(),
            current_import: Mutex::default(),
        });
        spawn(cleanup::clean_after_removals(uploads.clone(), removed));
        spawn(cleanup::watch_space(uploads.clone()));
        spawn(admin::work(uploads.clone(), jobs));
        uploads
    }

    /// Verifies the signed ticket for a file with this name. Returns the upload slot that it encodes.
    pub(super) fn verify_ticket(&self, ticket: &str, name: &str) -> Option<UploadSlot> {
        UploadSlot::verify(ticket, name, &self.key, unix_time())
    }

    /// Stores the body as the file of a slot, and deletes the account's oldest files if its quota is exceeded.
    pub(super) async fn store(
        &self,
        slot: UploadSlot,
        name: String,
        file_name: &str,
        payload: web::Payload,
    ) -> Result<(), UploadError> {
        let file = UploadedFile { account: slot.account.clone(), name, bytes: slot.bytes, time: unix_time() };
        self.receive(&file, Box::pin(payload)).await?;
        self.record_new_file(&file);
        // This is checked last, because the account can be removed during the upload.
        if (self.removed.0)(&file.account).await >= Some(Duration::from_millis(slot.issued_at)) {
            self.remove(&file, cleanup::ACCOUNT_IS_REMOVED).await;
            return Err(UploadError::AccountRemoved);
        }
        if !(self.slots.0)(&slot).await || self.is_slot_spent(&file).await {
            self.remove(&file, "its upload slot was revoked").await;
            return Err(UploadError::SlotRevoked);
        }
        self.store_file_name(&file, file_name).await;
        // The storage may have given the file a later timestamp than the start of the upload.
        if let Err(error) =
            self.storage.create_note(expiry_index::path(&file.account, expiry_index::hour(unix_time()))).await
        {
            tracing::error!(
                %error,
                "could not record the time of an upload; it may be deleted up to a week late. Check the \
                 permissions and free space of the upload storage"
            );
        }
        if let Err(error) = self.enforce_quota(&file).await {
            tracing::error!(
                %error,
                "could not look for an account's oldest uploads; run `stentor check` to test the upload \
                 storage"
            );
        }
        Ok(())
    }

    /// Counts a file that this process has stored.
    fn record_new_file(&self, file: &UploadedFile) {
        self.record_usage(file.bytes.cast_signed());
        self.added.set(self.added.get().saturating_add(file.bytes));
    }

    /// Counts the bytes of a file that this process has stored, or has removed if they are negative.
    fn record_usage(&self, bytes: i64) {
        self.space.set_used(self.space.used().saturating_add_signed(bytes));
        self.usage.add(bytes);
    }

    /// Receives a file. This aborts an older attempt, whose client has probably lost its network.
    async fn receive(&self, file: &UploadedFile, payload: body::UploadPayload) -> Result<(), UploadError> {
        if !self.space.admit(file.bytes, 0) {
            return Err(UploadError::Full);
        }
        let replaced = Arc::new(Notify::new());
        if let Some(older) = self.attempts.borrow_mut().insert(file.name.clone(), Arc::clone(&replaced)) {
            older.notify_one();
        }
        let body = UploadBody::new(payload, file.bytes, Arc::clone(&self.space), Arc::clone(&replaced));
        let stored = self.storage.store(file, body).await;
        match &stored {
            Ok(()) => *self.last_failure.borrow_mut() = None,
            Err(error @ (UploadError::Disk(_) | UploadError::Bucket(_))) => {
                self.space.record_failure();
                *self.last_failure.borrow_mut() = Some((Instant::now(), error.to_string()));
            }
            Err(_) => {}
        }
        let mut attempts = self.attempts.borrow_mut();
        if attempts.get(&file.name).is_some_and(|newest| Arc::ptr_eq(newest, &replaced)) {
            attempts.remove(&file.name);
        }
        stored
    }

    /// Serves the file whose URL has this random part, even if the URL was issued by another server.
    pub(super) async fn serve(&self, slot: &str, request: &HttpRequest) -> Result<HttpResponse, UploadError> {
        let mut response = self.storage.serve(&stored_file_name(slot), request).await?;
        // Dino 0.4 reads an encrypted file until the connection ends, and ignores the file's length.
        if request
            .headers()
            .get(header::USER_AGENT)
            .is_some_and(|agent| agent.as_bytes().starts_with(b"Dino"))
        {
            response.head_mut().set_connection_type(ConnectionType::Close);
        }
        Ok(response)
    }

    /// The limits for the files of an account. If its domain is not served any more, the account cannot upload new
    /// files. Its files stay, as its messages do: the domain may be missing in the configuration by mistake.
    fn quota(&self, account: &str) -> UploadQuota {
        self.quotas.quota(expiry_index::domain(account)).unwrap_or(UploadQuota {
            bytes_max: 0,
            retention: Duration::MAX,
            outlives_account: false,
        })
    }
}
