//! `[backups]`: the backups that the server makes by itself.

use std::path::{Path, PathBuf};

use super::data::check_writable;
use super::diagnostic::{ConfigDiagnostic, DiagnosticSeverity, SourceLocation};
use super::rule::{BoolRule, IntegerRule, OptionalRule, PathRule};
use super::setting::{ConfigReader, ConfigSection, FieldBinding, SettingSpec, live};
use super::tree::ConfigTable;
use super::{Config, StorageEngine};

/// The folder that has the data in the package and the container.
const INSTALLED_DATA: &str = "/var/lib/stentor";
/// The folder that the package and the container have for backups. It outlasts a purge, and the volume of the data.
const INSTALLED_FOLDER: &str = "/var/backups/stentor";

/// The schedule of backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupsConfig {
    /// False if the server makes no backups, whatever the other settings are.
    pub enabled: bool,
    /// The folder that the operator has chosen. In the configuration file, the path is relative to `data`.
    pub folder: Option<PathBuf>,
    /// The folder if the operator has chosen none. Only an embedded store has one: a database has its own backups.
    pub default_folder: Option<PathBuf>,
    /// The time between two backups.
    pub interval_hours: u64,
    /// The hour of the day, in UTC, from which the intervals count.
    pub hour_utc: u64,
    /// The number of backups that are kept.
    pub keep_count: u64,
    /// The reserve that the operator has chosen. [`Self::reserve_bytes()`] is the one in force.
    pub reserve_bytes: Option<u64>,
}

impl BackupsConfig {
    /// The disk space that a backup leaves free.
    pub fn reserve_bytes(&self) -> u64 {
        // The default is above the reserve of uploads, so that uploads still work on a disk where backups have stopped.
        self.reserve_bytes.unwrap_or(2 << 30)
    }

    /// True if the backups take at most half of the free space, because the operator has given them neither a folder
    /// nor a reserve.
    pub fn is_limited_to_half(&self) -> bool {
        self.folder.is_none() && self.reserve_bytes.is_none()
    }
}

impl Default for BackupsConfig {
    fn default() -> Self {
        Self {
            enabled: true,
            folder: None,
            default_folder: None,
            interval_hours: 24,
            hour_utc: 2,
            keep_count: 7,
            reserve_bytes: None,
        }
    }
}

const INTERVAL: IntegerRule = IntegerRule { min: 1, max: 744, unit: "hours" };
const HOUR: IntegerRule = IntegerRule { min: 0, max: 23, unit: "o'clock" };
const COUNT: IntegerRule = IntegerRule { min: 1, max: 1_000, unit: "backups" };
const RESERVE: IntegerRule = IntegerRule { min: 16 << 20, max: 1 << 50, unit: "bytes" };

impl ConfigSection for BackupsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("enabled", &FieldBinding(|config: &mut Self| &mut config.enabled, BoolRule)),
        live("folder", &FieldBinding(|config: &mut Self| &mut config.folder, OptionalRule(PathRule))),
        live("interval_hours", &FieldBinding(|config: &mut Self| &mut config.interval_hours, INTERVAL)),
        live("hour_utc", &FieldBinding(|config: &mut Self| &mut config.hour_utc, HOUR)),
        live("keep_count", &FieldBinding(|config: &mut Self| &mut config.keep_count, COUNT)),
        live(
            "reserve_bytes",
            &FieldBinding(|config: &mut Self| &mut config.reserve_bytes, OptionalRule(RESERVE)),
        ),
    ];
}

impl Config {
    /// The folder in which this server makes backups. `None` if it makes none.
    ///
    /// A member of a cluster makes none: the folder would be lost with that member, and no other member could say
    /// whether it has a good backup. The tools of the database do that work.
    pub fn backup_folder(&self) -> Option<&Path> {
        if self.cluster.is_some() || !self.backups.enabled {
            return None;
        }
        self.backups.folder.as_deref().or(self.backups.default_folder.as_deref())
    }

    /// The folder for backups if none is chosen. The paths must be resolved.
    pub(super) fn default_backup_folder(&self) -> Option<PathBuf> {
        if self.store.embedded()?.engine == StorageEngine::Memory {
            return None;
        }
        Some(default_folder(&self.data, Path::new(INSTALLED_FOLDER)))
    }
}

fn default_folder(data: &Path, installed: &Path) -> PathBuf {
    // In a container with `--user`, the installed folder belongs to somebody else.
    let is_usable = || installed.is_dir() && check_writable("backups.folder", installed).is_none();
    if data.starts_with(INSTALLED_DATA) && is_usable() { installed.to_owned() } else { data.join("backups") }
}

/// Refuses a folder inside the data that a backup copies, and warns where backups do not do all that is expected.
pub(super) fn check(config: &mut Config, root: &ConfigTable, reader: &mut ConfigReader) {
    const SETTING: &[&str] = &["backups", "folder"];
    const OUTSIDE: &str = "a folder outside of store.path and web.uploads";
    let BackupsConfig { enabled: true, folder: chosen, default_folder, .. } = &config.backups else { return };
    let Some(folder) = chosen.as_ref().or(default_folder.as_ref()) else { return };
    let is_inside = folder.starts_with(&config.store.path) || folder.starts_with(&config.web.uploads);
    if is_inside && chosen.is_some() {
        reader.report_at(root, SETTING, "is inside the data that a backup copies", OUTSIDE);
    }
    let location = root.node(SETTING).map_or(SourceLocation::Whole, |node| node.location.clone());
    let mut warn = |what: &str, allowed: &str| {
        reader.within("backups.folder", |reader| reader.warn(&location, what.to_owned(), allowed.to_owned()));
    };
    if is_inside && chosen.is_none() {
        warn(
            "is not set, and its default is inside the data that a backup copies, so no backups are made",
            OUTSIDE,
        );
        config.backups.default_folder = None;
        return;
    }
    if config.cluster.is_some() && chosen.is_none() {
        return;
    }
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
    let problem = check_writable("backups.folder", config.backup_folder()?)?;
    Some(ConfigDiagnostic { severity: DiagnosticSeverity::Warning, ..problem })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn embedded_store_is_backed_up_unless_that_is_turned_off() {
        let database = "store = { engine = 'postgres', url = 'postgresql://a@localhost/a' }\n";
        for (settings, expected) in [
            ("", Some(("/etc/data/backups", true))),
            ("backups.reserve_bytes = 16_777_216", Some(("/etc/data/backups", false))),
            ("backups.folder = '/mnt'", Some(("/mnt", false))),
            ("backups = { enabled = false, folder = '/mnt' }", None),
            ("backups.enabled = false", None),
            ("store.engine = 'memory'", None),
            ("store.path = '.'", None),
            (database, None),
            (&format!("{database}backups.folder = '/mnt'"), Some(("/mnt", false))),
        ] {
            let text = format!("{settings}\n[[host]]\ndomain = 'a.example'");
            let config = Config::parse(Path::new("/etc/s.toml"), &text, &[]).expect(settings).config;
            let folder = config.backup_folder().and_then(Path::to_str);
            assert_eq!(folder.zip(Some(config.backups.is_limited_to_half())), expected, "{settings}");
        }
    }

    #[test]
    fn installed_server_uses_the_installed_folder_if_that_exists() {
        let installed = tempfile::tempdir().unwrap();
        let installed = installed.path();
        for (data, candidate, expected) in [
            ("/var/lib/stentor", installed, installed),
            ("/var/lib/stentor/data", installed, installed),
            ("/var/lib/stentor", &installed.join("missing"), Path::new("/var/lib/stentor/backups")),
            ("/srv/chat/data", installed, Path::new("/srv/chat/data/backups")),
        ] {
            assert_eq!(default_folder(Path::new(data), candidate), expected);
        }
        let unit = include_str!("../../../packaging/stentor.service");
        assert!(unit.contains(&format!("\nReadWritePaths=-{INSTALLED_FOLDER}\n")));
    }
}
