//! `[host.upload]`: the limits for uploads by a host's accounts (XEP-0363).

use super::rule::{BoolRule, IntegerRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live};
use super::{Config, HostConfig};

/// The limits for uploads by a host's accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UploadConfig {
    /// The maximum file size. Zero disables uploads.
    pub file_bytes_max: u64,
    /// The storage quota per account. The server deletes the account's oldest files to make space.
    pub account_bytes_max: u64,
    /// The retention period: the server deletes a file after this many days. The default follows the archive.
    pub keep_days: u64,
    /// True if the files of a deleted account stay until they expire, as its messages do.
    pub keep_after_deletion: bool,
}

impl Default for UploadConfig {
    fn default() -> Self {
        Self {
            file_bytes_max: 100 * 1024 * 1024,
            account_bytes_max: 1024 * 1024 * 1024,
            keep_days: DAYS.max,
            keep_after_deletion: false,
        }
    }
}

const BYTES: IntegerRule = IntegerRule { min: 0, max: 1 << 50, unit: "bytes" };
const DAYS: IntegerRule = IntegerRule { min: 1, max: 36_500, unit: "days" };

/// The shortest default of `keep_days`. A recipient who is offline gets the message even if the archive no longer has it.
const DEFAULT_DAYS_MIN: u64 = 30;

impl ConfigSection for UploadConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live("file_bytes_max", &FieldBinding(|config: &mut Self| &mut config.file_bytes_max, BYTES)),
        live("account_bytes_max", &FieldBinding(|config: &mut Self| &mut config.account_bytes_max, BYTES)),
        live("keep_days", &FieldBinding(|config: &mut Self| &mut config.keep_days, DAYS)),
        live(
            "keep_after_deletion",
            &FieldBinding(|config: &mut Self| &mut config.keep_after_deletion, BoolRule),
        ),
    ];
}

/// The domain of a host's upload service. `None` if its accounts may not upload files.
pub(super) fn upload_domain(config: &Config, host: &HostConfig) -> Option<String> {
    let has_uploads = host.upload.file_bytes_max > 0 && !config.web.listen.is_empty();
    has_uploads.then(|| format!("upload.{}", host.domain))
}

impl HostConfig {
    /// The days for which files are kept by default: as long as the archived messages that link to them.
    pub(super) fn default_keep_days(&self) -> u64 {
        match self.archive_days {
            _ if !self.keep || !self.archive => DEFAULT_DAYS_MIN,
            0 => DAYS.max,
            days => days.max(DEFAULT_DAYS_MIN),
        }
    }
}

impl Config {
    /// True if a host or a profile allows uploads.
    pub fn has_uploads(&self) -> bool {
        let profiles = self.profiles.iter().map(|profile| &profile.settings);
        self.hosts.iter().chain(profiles).any(|host| host.upload.file_bytes_max > 0)
    }
}
