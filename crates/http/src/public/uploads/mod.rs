//! The uploaded files of users, in a folder or in a bucket of an S3 server. The members of a cluster share either.

mod body;
mod bucket;
mod cleaning;
mod files;
mod folder;
mod hours;
mod replay;
mod s3;
mod settings;
mod signing;
mod storage;
mod transfer;
mod usage;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use actix_web::rt::spawn;
use actix_web::{HttpRequest, HttpResponse, web};
use stentor_files::unix_time;
use stentor_upload::{Slot, SlotKey, Space};
use tokio::sync::{Mutex, Notify, mpsc};

pub use files::{Files, FilesError, Holding, Ranking};
pub use s3::BucketError;
pub use settings::{
    ReadKey, RemovedAccounts, Share, Shares, SlotCheck, UploadPlace, UploadSettings, check_bucket,
};
pub use signing::{AccessKey, Bucket};
pub use storage::File;
pub(super) use storage::Refusal;

use crate::limits::UNSERVED_TIME;
use body::Body;
use bucket::BucketStorage;
use folder::Folder;
use s3::S3;
use storage::Storage;
use usage::Usage;

/// The uploaded files. They are used by one thread.
pub(super) struct Uploads {
    /// The file that an import is storing. Requests of imports and exports take turns.
    arriving: Mutex<Option<transfer::Arriving>>,
    key: SlotKey,
    storage: Box<dyn Storage>,
    shares: Arc<dyn Shares>,
    removed: RemovedAccounts,
    slots: SlotCheck,
    space: Arc<Space>,
    usage: Usage,
    /// The bytes that were stored since the last count of all files began.
    added: Cell<u64>,
    /// The uploads under way by their names, each with the signal that ends it.
    attempts: RefCell<HashMap<String, Arc<Notify>>>,
}

impl Uploads {
    /// Opens the storage, and starts the tasks that delete files. `removed` receives accounts that were removed,
    /// and `jobs` the work of operators.
    pub(super) fn start(
        settings: UploadSettings,
        removed: mpsc::Receiver<String>,
        jobs: mpsc::Receiver<files::Job>,
    ) -> web::Data<Self> {
        let UploadSettings { space, reserve_bytes, read_key, .. } = settings;
        let storage: Box<dyn Storage> = match settings.place {
            UploadPlace::Folder(path) => {
                Box::new(Arc::new(Folder { path, reserve_bytes, space: Arc::clone(&space) }))
            }
            UploadPlace::Bucket(bucket) => Box::new(BucketStorage { s3: S3::new(bucket), read_key }),
        };
        space.set_limit(settings.bytes_max);
        storage.refresh();
        let uploads = web::Data::new(Self {
            key: settings.key,
            storage,
            shares: settings.domains,
            removed: settings.removed,
            slots: settings.slots,
            space,
            usage: Usage::new(),
            added: Cell::default(),
            attempts: RefCell::default(),
            arriving: Mutex::default(),
        });
        spawn(cleaning::clean_after_removals(uploads.clone(), removed));
        spawn(cleaning::watch_space(uploads.clone()));
        spawn(files::work(uploads.clone(), jobs));
        uploads
    }

    /// Checks a signed permission for a file with this name. Returns its content.
    pub(super) fn check(&self, ticket: &str, name: &str) -> Option<Slot> {
        Slot::check(ticket, name, &self.key, unix_time())
    }

    /// Stores the body as the file of a slot, and deletes the account's oldest files if its share is used up.
    pub(super) async fn store(&self, slot: Slot, name: String, payload: web::Payload) -> Result<(), Refusal> {
        let file = File { account: slot.account, name, bytes: slot.bytes, time: unix_time() };
        self.receive(&file, Box::pin(payload)).await?;
        self.count_new(&file);
        // This is asked last, because the account can be removed during the upload.
        if (self.removed.0)(&file.account).await >= Some(Duration::from_millis(slot.given)) {
            self.remove(&file, cleaning::ACCOUNT_IS_REMOVED).await;
            return Err(Refusal::Removed);
        }
        if !(self.slots.0)(&file.account, slot.given).await {
            self.remove(&file, "its slot has ended").await;
            return Err(Refusal::Ended);
        }
        // The storage may have given the file a later time than that of its beginning.
        if let Err(error) = self.storage.note(hours::path(&file.account, hours::hour(unix_time()))).await {
            tracing::error!(%error, "could not note the time of an upload; it may be deleted up to a week late");
        }
        if let Err(error) = self.make_room(&file).await {
            tracing::error!(%error, "could not look for an account's oldest uploads");
        }
        Ok(())
    }

    /// Counts a file that this process has stored.
    fn count_new(&self, file: &File) {
        self.count(file.bytes.cast_signed());
        self.added.set(self.added.get().saturating_add(file.bytes));
    }

    /// Counts the bytes of a file that this process has stored, or has removed if they are negative.
    fn count(&self, bytes: i64) {
        self.space.set_used(self.space.used().saturating_add_signed(bytes));
        self.usage.add(bytes);
    }

    /// Receives a file. This ends an older attempt, whose client has probably lost its network.
    async fn receive(&self, file: &File, payload: body::Payload) -> Result<(), Refusal> {
        if !self.space.admit(file.bytes, 0) {
            return Err(Refusal::Full);
        }
        let replaced = Arc::new(Notify::new());
        if let Some(older) = self.attempts.borrow_mut().insert(file.name.clone(), Arc::clone(&replaced)) {
            older.notify_one();
        }
        let body = Body::new(payload, file.bytes, Arc::clone(&self.space), Arc::clone(&replaced));
        let stored = self.storage.store(file, body).await;
        let mut attempts = self.attempts.borrow_mut();
        if attempts.get(&file.name).is_some_and(|newest| Arc::ptr_eq(newest, &replaced)) {
            attempts.remove(&file.name);
        }
        stored
    }

    /// Answers a request for the file whose address has this random part, also if it was another server's.
    pub(super) async fn serve(&self, slot: &str, request: &HttpRequest) -> Result<HttpResponse, Refusal> {
        self.storage.serve(&transfer::name_of(slot), request).await
    }

    /// The limits for the files of an account. If its domain is not served any more, the account cannot upload new
    /// files.
    fn share(&self, account: &str) -> Share {
        self.shares.of(hours::domain(account)).unwrap_or(Share { bytes_max: 0, keep: UNSERVED_TIME })
    }
}
