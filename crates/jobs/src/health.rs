//! The health of the server's parts. Each part has a [`HealthCheck`], which returns alerts. `stentor status`, the
//! console and the metrics show these alerts, and know no part.

use std::fmt;

use futures_util::future::{BoxFuture, join_all};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::limits::{ALERT_NAMES_MAX, HEALTH_CHECK_TIMEOUT};
use crate::{
    ControlResult, JobContext, certificates, comparison, expiry_time, groups, job, providers, push, webhooks,
};

/// The checks of the parts in this crate.
pub const HEALTH_CHECKS: &[HealthCheck<JobContext>] = &[
    certificates::EXPIRY_HEALTH,
    certificates::DOMAIN_HEALTH,
    expiry_time::HEALTH,
    comparison::HEALTH,
    groups::HEALTH,
    providers::HEALTH,
    providers::ldap::HEALTH,
    push::HEALTH,
    webhooks::SCRIPT_HEALTH,
    job::HEALTH,
];

/// Something that needs attention.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Concern")]
pub struct HealthAlert {
    /// The part of the server that is affected.
    pub subject: AlertSubject,
    /// True if users suffer from it now, or very soon.
    pub is_urgent: bool,
    /// The problem and its remedy.
    pub text: String,
    /// The command that shows the details or applies the remedy, such as `stentor ldap status`. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
}

impl HealthAlert {
    /// Adds the command that helps further. The console links to a page instead, so the text does not name it.
    pub fn with_command(self, command: &str) -> Self {
        Self { command: Some(command.to_owned()), ..self }
    }
}

/// The text with its command, for a terminal.
impl fmt::Display for HealthAlert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        if let Some(command) = &self.command {
            write!(f, " Use `{command}`.")?;
        }
        Ok(())
    }
}

/// The part of the server that needs attention. Later releases add values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "Subject")]
pub enum AlertSubject {
    /// A certificate of a host.
    Certificate,
    /// The disk, or the space for uploads.
    Disk,
    /// The store.
    Database,
    /// The scheduled backups.
    Backup,
    /// A cluster member that has crashed.
    Member,
    /// A bridge or another component that is not connected.
    Component,
    /// The server has more work than it can do.
    Load,
    /// An account's queue that is full, and refuses messages.
    Queue,
    /// A webhook whose receiver accepts no events.
    Webhook,
    /// The LDAP directory of a domain.
    Directory,
    /// A group that is too large.
    Group,
    /// A service that checks logins.
    Provider,
    /// A background job.
    Job,
    /// Reports of users that nobody has dismissed.
    Report,
    /// Changed settings that wait for a restart.
    Settings,
    /// A script that fails.
    Script,
    /// A push service that accepts no notifications.
    Push,
    /// A block list that cannot be fetched.
    BlockList,
    /// A subject of a later version.
    #[serde(other)]
    Other,
}

impl AlertSubject {
    /// Each subject of this version, with its name in JSON and in metrics, and its label for people.
    pub const ALL: &[(Self, &str, &str)] = &[
        (Self::Certificate, "certificate", "Certificate"),
        (Self::Disk, "disk", "Disk"),
        (Self::Database, "database", "Database"),
        (Self::Backup, "backup", "Backup"),
        (Self::Member, "member", "Cluster member"),
        (Self::Component, "component", "Component"),
        (Self::Load, "load", "Overload"),
        (Self::Queue, "queue", "Full queue"),
        (Self::Webhook, "webhook", "Webhook"),
        (Self::Directory, "directory", "Directory"),
        (Self::Group, "group", "Groups"),
        (Self::Provider, "provider", "Logins"),
        (Self::Job, "job", "Job"),
        (Self::Report, "report", "Reports"),
        (Self::Settings, "settings", "Settings"),
        (Self::Script, "script", "Script"),
        (Self::Push, "push", "Push"),
        (Self::BlockList, "block-list", "Block list"),
    ];

    /// Its label for people.
    pub fn label(self) -> &'static str {
        Self::ALL.iter().find(|(subject, ..)| *subject == self).map_or("Problem", |(.., label)| label)
    }

    /// True if its alerts concern the whole cluster, whichever member reports them.
    pub fn is_cluster_wide(self) -> bool {
        matches!(
            self,
            Self::Member | Self::Component | Self::Webhook | Self::Directory | Self::Group | Self::Report
        )
    }

    /// An alert that can wait.
    pub fn warning(self, text: impl Into<String>) -> HealthAlert {
        HealthAlert { subject: self, is_urgent: false, text: text.into(), command: None }
    }

    /// An alert about something from which users suffer now, or very soon.
    pub fn urgent(self, text: impl Into<String>) -> HealthAlert {
        HealthAlert { is_urgent: true, ..self.warning(text) }
    }
}

/// Where a check finds its facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HealthScope {
    /// In this process. Each member runs the check.
    Process,
    /// In the store. Only the member that is asked runs the check.
    Store,
}

/// The function with which a part reports its health.
pub struct HealthCheck<C> {
    /// Where it finds its facts.
    pub scope: HealthScope,
    /// Returns the part's alerts.
    pub run: fn(&C) -> BoxFuture<'_, ControlResult<Vec<HealthAlert>>>,
}

impl<C: Sync> HealthCheck<C> {
    /// Runs the checks of this scope. One that fails or times out is skipped: a failing store has an alert of its own.
    pub async fn run_all(checks: &[Self], scope: HealthScope, context: &C) -> Vec<HealthAlert> {
        let mut running = Vec::new();
        for check in checks {
            if check.scope == scope {
                running.push(timeout(HEALTH_CHECK_TIMEOUT, (check.run)(context)));
            }
        }
        join_all(running).await.into_iter().flatten().flatten().flatten().collect()
    }
}

/// Some names, and the number of the others.
pub fn summarize_names(names: &[String]) -> String {
    let more = names.len().saturating_sub(ALERT_NAMES_MAX);
    let named = names.get(..names.len() - more).unwrap_or_default().join(", ");
    if more > 0 { format!("{named} and {more} more") } else { named }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_subjects_are_those_in_json() {
        for (subject, name, _) in AlertSubject::ALL {
            assert_eq!(serde_json::json!(subject), *name);
        }
    }
}
