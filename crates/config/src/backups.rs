//! `[backups]`: the backups that the server makes by itself.

use std::path::{Path, PathBuf};

use super::Config;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::rule::{IntegerRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, live};
use super::tree::ConfigTable;

/// The schedule of backups. They are off if there is no folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupsConfig {
    /// The folder for the backups. In the configuration file, the path is relative to `data`.
    pub folder: Option<PathBuf>,
    /// The time between two backups.
    pub interval_hours: u64,
    /// The hour of the day, in UTC, from which the intervals count.
    pub hour_utc: u64,
    /// The number of backups that are kept.
    pub keep_count: u64,
    /// The disk space that a backup leaves free.
    pub reserve_bytes: u64,
}

impl Default for BackupsConfig {
    fn default() -> Self {
        // The reserve is above that of uploads, so that uploads still work on a disk where backups have stopped.
        Self { folder: None, interval_hours: 24, hour_utc: 2, keep_count: 7, reserve_bytes: 2 << 30 }
    }
}

const INTERVAL: IntegerRule = IntegerRule { min: 1, max: 744, unit: "hours" };
const HOUR: IntegerRule = IntegerRule { min: 0, max: 23, unit: "o'clock" };
const COUNT: IntegerRule = IntegerRule { min: 1, max: 1_000, unit: "backups" };
const RESERVE: IntegerRule = IntegerRule { min: 16 << 20, max: 1 << 50, unit: "bytes" };

impl ConfigSection for BackupsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("folder", &FieldBinding(|config: &mut Self| &mut config.folder, OptionalRule(PathRule))),
        live("interval_hours", &FieldBinding(|config: &mut Self| &mut config.interval_hours, INTERVAL)),
        live("hour_utc", &FieldBinding(|config: &mut Self| &mut config.hour_utc, HOUR)),
        live("keep_count", &FieldBinding(|config: &mut Self| &mut config.keep_count, COUNT)),
        live("reserve_bytes", &FieldBinding(|config: &mut Self| &mut config.reserve_bytes, RESERVE)),
    ];
}

impl Config {
    /// The folder in which this server makes backups. `None` if it makes none.
    ///
    /// A member of a cluster makes none: the folder would be lost with that member, and no other member could say
    /// whether it has a good backup. The tools of the database do that work.
    pub fn backup_folder(&self) -> Option<&Path> {
        if self.cluster.is_some() {
            return None;
        }
        self.backups.folder.as_deref()
    }
}

/// Refuses a folder inside the data that a backup copies, and warns where backups do not do all that is expected.
pub(super) fn check(config: &Config, root: &ConfigTable, reader: &mut ConfigReader) {
    const SETTING: &[&str] = &["backups", "folder"];
    let Some(folder) = &config.backups.folder else { return };
    if folder.starts_with(&config.store.path) || folder.starts_with(&config.web.uploads) {
        let allowed = "a folder outside of store.path and web.uploads";
        reader.report_at(root, SETTING, "is inside the data that a backup copies", allowed);
    }
    let location = root.node(SETTING).map_or(SourceLocation::Whole, |node| node.location.clone());
    let mut warn = |what: &str, allowed: &str| {
        reader.within("backups.folder", |reader| reader.warn(&location, what.to_owned(), allowed.to_owned()));
    };
    if config.cluster.is_some() {
        warn(
            "has no effect in a cluster, so no backups are made. Use the tools of the database, or run \
             `stentor backup` regularly",
            "on a single server",
        );
        return;
    }
    if config.s3.bucket.is_some() {
        warn(
            "gets no uploaded files, because they are in a bucket. Back up the bucket with the tools of its provider",
            "with uploaded files in web.uploads",
        );
    }
    if config.store.embedded().is_some_and(|store| store.engine.name() == "sled") {
        warn("makes all messages wait during each backup, because the engine is sled", "with another engine");
    }
}

/// Returns a warning if this user cannot write backups. The server runs nevertheless, and reports each failed backup.
pub(super) fn check_folder(config: &Config) -> Option<ConfigDiagnostic> {
    let problem = super::data::check_writable("backups.folder", config.backup_folder()?)?;
    Some(ConfigDiagnostic { severity: DiagnosticSeverity::Warning, ..problem })
}
