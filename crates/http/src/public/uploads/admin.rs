//! Admin operations on uploaded files: list those of an account, rank the accounts, delete, import and export. The
//! work runs on the upload thread, alongside the requests of users.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

use actix_web::web::Data;
use futures_util::future::{LocalBoxFuture, try_join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use stentor_transfer::{FileRequest, FileResponse};
use tokio::sync::{mpsc, oneshot};

use super::storage::StorageFuture;
use super::{BucketError, UploadError, UploadManager, UploadedFile, expiry_index, transfer};
use crate::limits::{FILE_JOBS_MAX, OWNER_DOMAINS_MAX, UPLOAD_FAILURE_TTL};

/// A job for the upload thread.
pub(in crate::public) type UploadAdminJob =
    Box<dyn FnOnce(Data<UploadManager>) -> LocalBoxFuture<'static, ()> + Send>;

/// A handle for admin operations on the uploaded files, usable from any thread.
#[derive(Clone, Debug)]
pub struct UploadAdmin(pub(in crate::public) mpsc::Sender<UploadAdminJob>);

/// Why the files could not be read or deleted. The operation can be retried.
#[derive(Debug, thiserror::Error)]
pub enum UploadAdminError {
    /// No domain has uploads.
    #[error("uploads are not enabled for any domain; see file_bytes_max in [host.upload]")]
    Disabled,
    /// The job queue is full. Nothing was done.
    #[error("too many operations on uploaded files are in progress; try again")]
    Busy,
    /// The disk or the S3 server failed. A part of the work may be done.
    #[error("could not access the uploaded files: {0}. Run `stentor check` to test the upload storage")]
    Storage(String),
}

/// The files of one account, or of many.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountFileUsage {
    /// The account. It is empty for a total.
    pub account: String,
    /// The number of files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
}

/// The accounts with the largest files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsageRanking {
    /// The largest first.
    pub largest: Vec<AccountFileUsage>,
    /// The number of accounts that have files.
    pub accounts: u64,
    /// The total of all accounts.
    pub all: AccountFileUsage,
}

/// The result of a deletion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedFiles {
    /// The files, whose links no longer work.
    pub files: Vec<UploadedFile>,
    /// True if the bucket keeps them as old versions.
    pub are_versions_kept: bool,
}

impl UploadAdmin {
    /// The files of an account, the newest first.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn list(&self, account: String) -> Result<Vec<UploadedFile>, UploadAdminError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut files = distinct(uploads.storage.account_files(&account).await?);
                files.sort_by_key(|file| Reverse(file.time));
                Ok(files)
            })
        })
        .await
    }

    /// The names that the uploader gave to an account's files, by [`UploadedFile::name`]. Older files have none.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn file_names(&self, account: String) -> Result<HashMap<String, String>, UploadAdminError> {
        self.run(move |uploads| Box::pin(async move { uploads.file_names(&account).await })).await
    }

    /// Ranks the accounts of a domain, or all. This lists all files.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn ranking(
        &self,
        domain: Option<String>,
        limit: usize,
    ) -> Result<UsageRanking, UploadAdminError> {
        self.run(move |uploads| Box::pin(async move { uploads.rank(domain.as_deref(), limit).await })).await
    }

    /// Deletes the file with this name, unless it does not belong to `account` or to an account of `domain`.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn delete(
        &self,
        name: String,
        account: Option<String>,
        domain: Option<String>,
    ) -> Result<DeletedFiles, UploadAdminError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut found = match account {
                    Some(account) => uploads.upload_attempts(&name, &account).await?,
                    None => uploads.find(&name, domain.as_deref()).await?,
                };
                found.retain(|file| is_in_domain(domain.as_deref(), file));
                uploads.delete(found).await
            })
        })
        .await
    }

    /// Deletes the files that an account has uploaded since a time, and returns them.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn delete_since(
        &self,
        account: String,
        since: Duration,
    ) -> Result<Vec<UploadedFile>, UploadAdminError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut files = uploads.storage.account_files(&account).await?;
                files.retain(|file| file.time >= since);
                Ok(uploads.delete(files).await?.files)
            })
        })
        .await
    }

    /// Deletes the files of a removed account, all notes that name it, and their old versions. This lists the notes of
    /// its domain. Returns the bucket's refusal if it keeps the versions.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn erase_account(&self, account: String) -> Result<Option<BucketError>, UploadAdminError> {
        self.run(move |uploads| Box::pin(async move { uploads.erase_account(&account).await })).await
    }

    /// Lists, reads or stores files for an export or an import.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn transfer(&self, request: FileRequest) -> Result<FileResponse, UploadAdminError> {
        self.run(move |uploads| {
            Box::pin(async move {
                transfer::handle_request(&uploads, &mut *uploads.current_import.lock().await, request).await
            })
        })
        .await
    }

    /// The slots of the files of each account, for an export. One job lists them all, so that it fills no queue.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn slots_of(&self, accounts: Vec<String>) -> Result<Vec<Vec<String>>, UploadAdminError> {
        self.run(move |uploads| {
            Box::pin(async move {
                try_join_all(accounts.iter().map(|account| transfer::slots(&uploads, account))).await
            })
        })
        .await
    }

    /// Why the storage has refused the last upload, if that was recent.
    ///
    /// # Errors
    /// See [`UploadAdminError`].
    pub async fn recent_failure(&self) -> Result<Option<String>, UploadAdminError> {
        self.run(|uploads| {
            let failure = uploads.last_failure.borrow().clone();
            let recent = failure.filter(|(at, _)| at.elapsed() < UPLOAD_FAILURE_TTL);
            Box::pin(std::future::ready(Ok(recent.map(|(_, reason)| reason))))
        })
        .await
    }

    /// Records the bytes that this process has stored, and reads those of the other members.
    pub async fn sync_usage(&self) -> Result<(), UploadAdminError> {
        self.run(|uploads| {
            Box::pin(async move {
                let used = uploads.usage.sync(&*uploads.storage).await?;
                if let Some(used) = used {
                    uploads.space.set_used(used);
                }
                Ok(())
            })
        })
        .await
    }

    /// Deletes the files that are due. One member does this for all, after [`Self::sync_usage`].
    pub async fn clean(&self) -> Result<(), UploadAdminError> {
        self.run(|uploads| Box::pin(async move { uploads.clean().await })).await
    }

    /// Runs work on the upload thread. The work is cancelled when this future is dropped.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(Data<UploadManager>) -> StorageFuture<'static, T> + Send + 'static,
    ) -> Result<T, UploadAdminError> {
        let (mut result_sender, result_receiver) = oneshot::channel();
        let job: UploadAdminJob = Box::new(move |upload_manager| {
            Box::pin(async move {
                tokio::select! {
                    result = work(upload_manager) => drop(result_sender.send(result.map_err(|error| error.to_string()))),
                    () = result_sender.closed() => {}
                }
            })
        });
        self.0.try_send(job).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => UploadAdminError::Busy,
            mpsc::error::TrySendError::Closed(_) => UploadAdminError::Disabled,
        })?;
        result_receiver.await.map_err(|_| UploadAdminError::Disabled)?.map_err(UploadAdminError::Storage)
    }
}

/// Runs the jobs, several at a time.
pub(super) async fn work(upload_manager: Data<UploadManager>, mut jobs: mpsc::Receiver<UploadAdminJob>) {
    let jobs = stream::poll_fn(|context| jobs.poll_recv(context));
    jobs.for_each_concurrent(FILE_JOBS_MAX, |job| job(upload_manager.clone())).await;
}

fn is_in_domain(domain: Option<&str>, file: &UploadedFile) -> bool {
    domain.is_none_or(|domain| expiry_index::domain(&file.account) == domain)
}

/// Keeps one entry for each file name, and drops those of further upload attempts.
fn distinct(mut files: Vec<UploadedFile>) -> Vec<UploadedFile> {
    let mut names = HashSet::new();
    files.retain(|file| names.insert(file.name.clone()));
    files
}

impl AccountFileUsage {
    fn add(&mut self, file: &UploadedFile) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(file.bytes);
    }
}

impl UploadManager {
    async fn rank(&self, domain: Option<&str>, limit: usize) -> Result<UsageRanking, UploadError> {
        let mut ranking = UsageRanking::default();
        let keep_largest = |largest: &mut Vec<AccountFileUsage>| {
            largest.sort_by(|one, other| (other.bytes, &one.account).cmp(&(one.bytes, &other.account)));
            largest.truncate(limit);
        };
        let mut batches = self.storage.all_files();
        while let Some(files) = batches.try_next().await? {
            for file in distinct(files).iter().filter(|file| is_in_domain(domain, file)) {
                // The files of an account are consecutive, also across batches. So only the last entry is incomplete.
                if ranking.largest.last().is_none_or(|last| last.account != file.account) {
                    keep_largest(&mut ranking.largest);
                    ranking.largest.push(AccountFileUsage {
                        account: file.account.clone(),
                        ..AccountFileUsage::default()
                    });
                    ranking.accounts += 1;
                }
                if let Some(last) = ranking.largest.last_mut() {
                    last.add(file);
                }
                ranking.all.add(file);
            }
        }
        keep_largest(&mut ranking.largest);
        Ok(ranking)
    }

    /// The attempts of an account to upload the file with this name.
    async fn upload_attempts(&self, name: &str, account: &str) -> Result<Vec<UploadedFile>, UploadError> {
        let mut files = self.storage.account_files(account).await?;
        files.retain(|file| file.name == name);
        Ok(files)
    }

    /// The upload attempts for the file with this name, whose account is unknown. A name does not show its owner, but
    /// the expiry notes say who has uploaded something in the file's hour. Only if that fails are all files listed.
    async fn find(&self, name: &str, domain: Option<&str>) -> Result<Vec<UploadedFile>, UploadError> {
        let Some(unowned) = self.storage.describe(name).await? else { return Ok(Vec::new()) };
        let hour = expiry_index::hour(unowned.time);
        let domains = domain.map_or_else(|| self.quotas.domains(), |domain| vec![domain.to_owned()]);
        for domain in domains.iter().take(OWNER_DOMAINS_MAX) {
            for hour in [hour, hour + 1] {
                for note in
                    self.storage.list_notes(expiry_index::subfolder(domain, hour)).try_concat().await?
                {
                    let Some(account) = expiry_index::account(&note) else { continue };
                    let found = self.upload_attempts(name, &account).await?;
                    if !found.is_empty() {
                        return Ok(found);
                    }
                }
            }
        }
        let mut batches = self.storage.all_files();
        while let Some(files) = batches.try_next().await? {
            if let Some(file) = files.iter().find(|file| file.name == name) {
                return self.upload_attempts(name, &file.account).await;
            }
        }
        Ok(vec![unowned])
    }

    pub(super) async fn delete(&self, files: Vec<UploadedFile>) -> Result<DeletedFiles, UploadError> {
        let mut are_versions_kept = false;
        for file in &files {
            self.record_spent_slot(file).await;
            are_versions_kept |= self.try_remove(file, "an operator deleted it").await?;
        }
        Ok(DeletedFiles { files: distinct(files), are_versions_kept })
    }
}
