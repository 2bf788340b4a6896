//! `[stream_management]`: XEP-0198.

use stentor_entity_core::UserLimits;

use super::rule::IntegerRule;
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live};
use super::tree::ConfigTable;

/// Stream management. Changes hold for streams that enable it afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamManagementConfig {
    /// How long a client can resume its stream after the connection broke. A client can ask for less.
    pub resume_seconds_max: u64,
    /// The resumption time for clients with push notifications. It applies only if it is longer than
    /// `resume_seconds_max`.
    pub push_resume_seconds_max: u64,
    /// The maximum number of unacknowledged stanzas that a session keeps in memory. Further stanzas are read from the
    /// account's log when needed.
    pub unacknowledged_max: u64,
    /// The maximum total size of the unacknowledged stanzas that a session keeps in memory.
    pub unacknowledged_bytes_max: u64,
}

impl Default for StreamManagementConfig {
    fn default() -> Self {
        let user = UserLimits::default();
        Self {
            resume_seconds_max: user.resume_seconds.into(),
            push_resume_seconds_max: user.push_resume_seconds.into(),
            unacknowledged_max: user.unacknowledged_stanzas_max as u64,
            unacknowledged_bytes_max: user.unacknowledged_bytes_max as u64,
        }
    }
}

impl ConfigSection for StreamManagementConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        live(
            "resume_seconds_max",
            &FieldBinding(
                |config: &mut Self| &mut config.resume_seconds_max,
                IntegerRule { min: 10, max: 86_400, unit: "seconds" },
            ),
        ),
        live(
            "push_resume_seconds_max",
            &FieldBinding(
                |config: &mut Self| &mut config.push_resume_seconds_max,
                IntegerRule { min: 10, max: 30 * 86_400, unit: "seconds" },
            ),
        ),
        live(
            "unacknowledged_max",
            &FieldBinding(
                |config: &mut Self| &mut config.unacknowledged_max,
                IntegerRule { min: 10, max: 100_000, unit: "stanzas" },
            ),
        ),
        live(
            "unacknowledged_bytes_max",
            &FieldBinding(
                |config: &mut Self| &mut config.unacknowledged_bytes_max,
                IntegerRule { min: 16 << 10, max: 64 << 20, unit: "bytes" },
            ),
        ),
    ];

    /// An operator who has set only `resume_seconds_max` has limited all streams.
    fn apply_dependent_defaults(&mut self, table: &ConfigTable) {
        if table.get("resume_seconds_max").is_some() && table.get("push_resume_seconds_max").is_none() {
            self.push_resume_seconds_max = self.resume_seconds_max;
        }
    }
}
