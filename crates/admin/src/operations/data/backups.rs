//! `stentor backups list` and `create`: the backups that the server makes and keeps by itself.

use std::path::PathBuf;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::backups::{BackupFolder, BackupStatus};
use crate::cli::{plural, table};
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// List the backups that the server keeps
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListBackups {}

/// The backups of a server.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupList {
    /// The settings of the backups. `null` if the server makes none.
    pub schedule: Option<BackupSchedule>,
    /// The state of the backups. `null` if the server makes none.
    pub status: Option<BackupStatus>,
    /// True for a member of a cluster, which makes no backups.
    pub is_cluster: bool,
    /// The verified backups, the newest first.
    pub backups: Vec<BackupEntry>,
}

/// The settings of scheduled backups.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupSchedule {
    /// The folder on the server's machine that holds the backups.
    pub folder: PathBuf,
    /// The time between two backups.
    pub interval_hours: u64,
    /// The number of backups that are kept.
    pub keep_count: u64,
    /// False if the uploaded files are in a bucket, which the backups do not include.
    pub has_uploads: bool,
}

/// A verified backup.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct BackupEntry {
    /// The backup's name.
    pub name: String,
    /// The backup's folder on the server's machine, which `stentor restore` takes.
    pub path: PathBuf,
    /// When the backup began (RFC 3339).
    pub time: String,
    /// False if an administrator asked for it.
    pub is_scheduled: bool,
    /// The number of uploaded files in the backup.
    pub files: u64,
    /// The size of the store and the uploaded files. Backups share the files that they have in common.
    pub bytes: u64,
}

impl From<BackupFolder> for BackupEntry {
    fn from(BackupFolder { path, manifest }: BackupFolder) -> Self {
        Self {
            name: manifest.name,
            path: std::path::absolute(&path).unwrap_or(path),
            time: AdminContext::timestamp(manifest.time),
            is_scheduled: manifest.is_scheduled,
            files: manifest.files,
            bytes: manifest.store_bytes.saturating_add(manifest.file_bytes),
        }
    }
}

impl Operation for ListBackups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("backups.list", AdminRole::Read, OperationEffect::Reads).global();
    type Output = BackupList;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<BackupList> {
        let backups = context.read_backups().await?;
        let config = context.config();
        let schedule = config.backup_folder().map(|folder| BackupSchedule {
            folder: std::path::absolute(folder).unwrap_or_else(|_| folder.to_owned()),
            interval_hours: config.backups.interval_hours,
            keep_count: config.backups.keep_count,
            has_uploads: config.s3.bucket.is_none(),
        });
        Ok(BackupList {
            schedule,
            status: BackupStatus::collect(context),
            is_cluster: context.cluster.is_some(),
            backups: backups.into_iter().map(BackupEntry::from).collect(),
        })
    }

    fn format_output(&self, list: &BackupList) -> Vec<String> {
        let Some(status) = &list.status else {
            let reason = if list.is_cluster {
                "the members of a cluster make none"
            } else {
                "backups.enabled is false, or the store is not embedded and backups.folder is not set"
            };
            return vec![format!("no backups are scheduled: {reason}")];
        };
        let row = |entry: &BackupEntry| {
            let megabytes = format!("{:.1} MB", entry.bytes as f64 / 1e6);
            vec![entry.time.clone(), megabytes, entry.files.to_string(), entry.path.display().to_string()]
        };
        let rows: Vec<_> = list.backups.iter().map(row).collect();
        let mut lines = table(&["TIME", "SIZE", "FILES", "PATH"], &rows);
        lines.extend(status.alerts().iter().map(|alert| format!("attention: {}", alert.text)));
        lines
    }
}

/// Back up now
///
/// The server saves all data with the uploaded files, and verifies the backup. It then deletes the oldest one, if there
/// are more than it keeps. People can go on chatting meanwhile.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateBackup {}

impl Operation for CreateBackup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("backups.create", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .global();
    type Output = BackupEntry;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<BackupEntry> {
        context.make_backup(false).await.map(BackupEntry::from)
    }

    fn created_name(entry: &BackupEntry) -> Option<String> {
        Some(entry.name.clone())
    }

    fn format_output(&self, entry: &BackupEntry) -> Vec<String> {
        vec![format!(
            "the backup {} is made and verified, with {}",
            entry.name,
            plural(entry.files, "uploaded file")
        )]
    }
}
