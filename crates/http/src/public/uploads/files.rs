//! What operators do with uploaded files: list those of an account, rank the accounts, delete, import and export. The
//! work runs on the thread of the files, beside the requests of users.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::time::Duration;

use actix_web::web::Data;
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use stentor_transfer::{FileAnswer, FileRequest};
use tokio::sync::{mpsc, oneshot};

use super::storage::Doing;
use super::{File, Refusal, Uploads, hours, transfer};
use crate::limits::{FILE_JOBS_MAX, OWNER_DOMAINS_MAX};

/// A piece of work for the thread of the files.
pub(in crate::public) type Job = Box<dyn FnOnce(Data<Uploads>) -> LocalBoxFuture<'static, ()> + Send>;

/// The uploaded files, for any thread.
#[derive(Clone, Debug)]
pub struct Files(pub(in crate::public) mpsc::Sender<Job>);

/// Why the files could not be read or deleted. The work can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// No domain has uploads.
    #[error("no domain of this server has uploads")]
    Off,
    /// Nothing was done.
    #[error("too much work with the uploaded files is under way; try again")]
    Busy,
    /// The disk or the S3 server failed. A part of the work may be done.
    #[error("could not use the uploaded files: {0}")]
    Storage(String),
}

/// The files of one account, or of many.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Holding {
    /// The account. It is empty for a sum.
    pub account: String,
    /// The number of files.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
}

/// The accounts with the largest files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    /// The largest first.
    pub largest: Vec<Holding>,
    /// The number of accounts that have files.
    pub accounts: u64,
    /// The files of all of them.
    pub all: Holding,
}

impl Files {
    /// The files of an account, the newest first.
    ///
    /// # Errors
    /// See [`FilesError`].
    pub async fn of(&self, account: String) -> Result<Vec<File>, FilesError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut files = distinct(uploads.storage.files_of(&account).await?);
                files.sort_by_key(|file| Reverse(file.time));
                Ok(files)
            })
        })
        .await
    }

    /// Ranks the accounts of a domain, or all. This lists all files.
    ///
    /// # Errors
    /// See [`FilesError`].
    pub async fn ranking(&self, domain: Option<String>, limit: usize) -> Result<Ranking, FilesError> {
        self.run(move |uploads| Box::pin(async move { uploads.rank(domain.as_deref(), limit).await })).await
    }

    /// Deletes the file with this name, and returns it. `None` if it does not exist, or does not belong to `account` or
    /// to an account of `domain`.
    ///
    /// # Errors
    /// See [`FilesError`].
    pub async fn delete(
        &self,
        name: String,
        account: Option<String>,
        domain: Option<String>,
    ) -> Result<Option<File>, FilesError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut found = match account {
                    Some(account) => uploads.attempts_at(&name, &account).await?,
                    None => uploads.find(&name, domain.as_deref()).await?,
                };
                found.retain(|file| is_of(domain.as_deref(), file));
                Ok(uploads.delete(found).await?.pop())
            })
        })
        .await
    }

    /// Deletes the files that an account has uploaded since a time, and returns them.
    ///
    /// # Errors
    /// See [`FilesError`].
    pub async fn delete_since(&self, account: String, since: Duration) -> Result<Vec<File>, FilesError> {
        self.run(move |uploads| {
            Box::pin(async move {
                let mut files = uploads.storage.files_of(&account).await?;
                files.retain(|file| file.time >= since);
                uploads.delete(files).await
            })
        })
        .await
    }

    /// Lists, reads or stores files for an export or an import.
    ///
    /// # Errors
    /// See [`FilesError`].
    pub async fn transfer(&self, request: FileRequest) -> Result<FileAnswer, FilesError> {
        self.run(move |uploads| {
            Box::pin(
                async move { transfer::answer(&uploads, &mut *uploads.arriving.lock().await, request).await },
            )
        })
        .await
    }

    /// Notes what this process has stored, and reads what the other members have.
    pub async fn count(&self) -> Result<(), FilesError> {
        self.run(|uploads| {
            Box::pin(async move {
                let used = uploads.usage.exchange(&*uploads.storage).await?;
                used.into_iter().for_each(|used| uploads.space.set_used(used));
                Ok(())
            })
        })
        .await
    }

    /// Deletes the files that are due. One member does this for all, after [`Self::count`].
    pub async fn clean(&self) -> Result<(), FilesError> {
        self.run(|uploads| Box::pin(async move { uploads.clean().await })).await
    }

    /// Runs work on the thread of the files. It ends when this future is dropped.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(Data<Uploads>) -> Doing<'static, T> + Send + 'static,
    ) -> Result<T, FilesError> {
        let (mut answer, answered) = oneshot::channel();
        let job: Job = Box::new(move |uploads| {
            Box::pin(async move {
                tokio::select! {
                    result = work(uploads) => drop(answer.send(result.map_err(|error| error.to_string()))),
                    () = answer.closed() => {}
                }
            })
        });
        self.0.try_send(job).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => FilesError::Busy,
            mpsc::error::TrySendError::Closed(_) => FilesError::Off,
        })?;
        answered.await.map_err(|_| FilesError::Off)?.map_err(FilesError::Storage)
    }
}

/// Does the jobs, several at a time.
pub(super) async fn work(uploads: Data<Uploads>, mut jobs: mpsc::Receiver<Job>) {
    let jobs = stream::poll_fn(|context| jobs.poll_recv(context));
    jobs.for_each_concurrent(FILE_JOBS_MAX, |job| job(uploads.clone())).await;
}

fn is_of(domain: Option<&str>, file: &File) -> bool {
    domain.is_none_or(|domain| hours::domain(&file.account) == domain)
}

/// The files without further attempts to upload them.
fn distinct(mut files: Vec<File>) -> Vec<File> {
    let mut names = HashSet::new();
    files.retain(|file| names.insert(file.name.clone()));
    files
}

impl Holding {
    fn add(&mut self, file: &File) {
        (self.files, self.bytes) = (self.files + 1, self.bytes.saturating_add(file.bytes));
    }
}

impl Uploads {
    async fn rank(&self, domain: Option<&str>, limit: usize) -> Result<Ranking, Refusal> {
        let mut ranking = Ranking::default();
        let keep_largest = |largest: &mut Vec<Holding>| {
            largest.sort_by(|one, other| (other.bytes, &one.account).cmp(&(one.bytes, &other.account)));
            largest.truncate(limit);
        };
        let mut portions = self.storage.all_files();
        while let Some(files) = portions.try_next().await? {
            for file in distinct(files).iter().filter(|file| is_of(domain, file)) {
                // The files of an account follow each other, also across portions. So only the last one is incomplete.
                if ranking.largest.last().is_none_or(|last| last.account != file.account) {
                    keep_largest(&mut ranking.largest);
                    ranking.largest.push(Holding { account: file.account.clone(), ..Holding::default() });
                    ranking.accounts += 1;
                }
                ranking.largest.last_mut().into_iter().chain([&mut ranking.all]).for_each(|it| it.add(file));
            }
        }
        keep_largest(&mut ranking.largest);
        Ok(ranking)
    }

    /// The attempts of an account to upload the file with this name.
    async fn attempts_at(&self, name: &str, account: &str) -> Result<Vec<File>, Refusal> {
        let mut files = self.storage.files_of(account).await?;
        files.retain(|file| file.name == name);
        Ok(files)
    }

    /// The same for an unknown account. A name does not show its owner, but the notes say who has uploaded something in
    /// the file's hour. Only if that fails are all files listed.
    async fn find(&self, name: &str, domain: Option<&str>) -> Result<Vec<File>, Refusal> {
        let Some(hour) = self.storage.time_of(name).await?.map(hours::hour) else { return Ok(Vec::new()) };
        let domains = domain.map_or_else(|| self.shares.domains(), |domain| vec![domain.to_owned()]);
        for domain in domains.iter().take(OWNER_DOMAINS_MAX) {
            for hour in [hour, hour + 1] {
                for note in self.storage.notes(hours::subfolder(domain, hour)).try_concat().await? {
                    let Some(account) = hours::account(&note) else { continue };
                    let found = self.attempts_at(name, &account).await?;
                    if !found.is_empty() {
                        return Ok(found);
                    }
                }
            }
        }
        let mut portions = self.storage.all_files();
        while let Some(files) = portions.try_next().await? {
            if let Some(file) = files.iter().find(|file| file.name == name) {
                return self.attempts_at(name, &file.account).await;
            }
        }
        Ok(Vec::new())
    }

    async fn delete(&self, files: Vec<File>) -> Result<Vec<File>, Refusal> {
        for file in &files {
            self.try_remove(file, "an operator has deleted it").await?;
        }
        Ok(distinct(files))
    }
}
