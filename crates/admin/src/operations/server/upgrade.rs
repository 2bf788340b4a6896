//! `stentor cluster upgrade status` and `finish`: the format level, also of a single server.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatLevel;
use stentor_store::FormatLevelError;

use crate::cli::{CliError, CliSession, table};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Show the format level, and which cluster members still run an older version
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowUpgradeStatus {}

/// The progress of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpgradeReport {
    /// The active format level.
    pub level: u16,
    /// The level that `finish` raises to: the newest level that this server supports.
    pub newest_level: u16,
    /// True if the active level is the newest level.
    pub is_finished: bool,
    /// When the upgrade finishes by itself (RFC 3339). `null` if it is finished, if a cluster member runs an older
    /// version, or if the setting `store.hold_upgrade` holds it back.
    #[serde(default)]
    pub finishes_at: Option<String>,
    /// The cluster members, by their names. A single server has none.
    pub members: Vec<ClusterMemberLevels>,
}

/// The format levels that a cluster member supports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "MemberLevels")]
pub struct ClusterMemberLevels {
    /// The cluster member.
    pub name: String,
    /// The lowest supported level.
    pub lowest_level: u16,
    /// The highest supported level.
    pub highest_level: u16,
}

impl UpgradeReport {
    pub(super) fn collect(context: &AdminContext) -> Self {
        let table = context.cluster.as_ref().map(|cluster| cluster.table());
        let members =
            table.iter().flat_map(|table| table.members().values()).map(|member| ClusterMemberLevels {
                name: member.info.name.to_string(),
                lowest_level: member.info.levels.0.number(),
                highest_level: member.info.levels.1.number(),
            });
        let mut members: Vec<_> = members.collect();
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let level = context.administration.level().number();
        let newest_level = FormatLevel::NEWEST.number();
        let remaining = context.time_until_upgrade_finishes();
        let finishes_at =
            remaining.map(|time| AdminContext::timestamp(AdminContext::now() + time.as_millis() as u64));
        Self { level, newest_level, is_finished: level == newest_level, finishes_at, members }
    }

    /// Returns a line with the format level and the operator's next step. `installed_level` is the newest level of the
    /// program that prints it, which can be newer than the running server.
    pub(super) fn advice(&self, installed_level: u16) -> String {
        let Self { level, newest_level, finishes_at, members, .. } = self;
        if *newest_level < installed_level {
            return format!(
                "format level {level}: this server still runs an older version. Restart it first"
            );
        }
        let below = |level: u16| {
            let members = members.iter().filter(|member| member.highest_level < level);
            Some(members.map(|member| &*member.name).collect::<Vec<_>>().join(", "))
                .filter(|names| !names.is_empty())
        };
        let goal = members.iter().map(|member| member.highest_level).fold(*newest_level, u16::max);
        match (below(goal), finishes_at) {
            (Some(old), _) => format!("format level {level}: upgrade {old} first"),
            (None, _) if self.is_finished => format!("format level {level}: the upgrade is finished"),
            (None, Some(time)) => {
                format!(
                    "format level {level}: you can go back until {time}, when the upgrade finishes by itself"
                )
            }
            (None, None) => format!(
                "format level {level}: you can go back, or run `stentor cluster upgrade finish` for level {goal}"
            ),
        }
    }
}

impl Operation for ShowUpgradeStatus {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.upgrade.status", AdminRole::Read, OperationEffect::Reads).global();
    type Output = UpgradeReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<UpgradeReport> {
        Ok(UpgradeReport::collect(context))
    }

    fn format_output(&self, report: &UpgradeReport) -> Vec<String> {
        let row = |ClusterMemberLevels { name, lowest_level, highest_level }: &ClusterMemberLevels| {
            let levels = (*lowest_level..=*highest_level).map(|level| level.to_string());
            vec![name.clone(), levels.collect::<Vec<_>>().join(", ")]
        };
        let rows: Vec<_> = report.members.iter().map(row).collect();
        let mut lines = if rows.is_empty() { Vec::new() } else { table(&["MEMBER", "READS LEVELS"], &rows) };
        lines.push(report.advice(FormatLevel::NEWEST.number()));
        lines
    }
}

/// Raise the format level, which turns on the new features. The previous version cannot run afterwards
///
/// The step is refused while any cluster member runs the previous version. It ends when all cluster
/// members use the new level. Without this command, an upgrade finishes after a week in which only the
/// new version has run.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishUpgrade {}

impl Operation for FinishUpgrade {
    const METADATA: OperationMetadata =
        OperationMetadata::new("cluster.upgrade.finish", AdminRole::Administer, OperationEffect::Destroys)
            .global()
            .long_running();
    type Output = UpgradeReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::server()
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<UpgradeReport> {
        context.administration.raise_level().await.map_err(|error| match error {
            FormatLevelError::Unsupported { .. } => {
                ControlError::conflict(format!("{error}. Upgrade or stop them first"))
            }
            FormatLevelError::Store(_) => {
                ControlError::unavailable(format!("the store failed: {error}. Run the command again"))
            }
        })?;
        if let Some(cluster) = &context.cluster {
            crate::upgrade::propagate_format_level(&context.administration, cluster).await.map_err(
                |silent| {
                    let message = format!(
                        "the format level is raised, but {silent} did not respond; cluster members \
                         switch to the new level automatically. Run the command again to convert old data"
                    );
                    ControlError::new(ControlErrorKind::TimedOut, message)
                },
            )?;
        }
        context.run_enabled_conversions().await.map_err(|error| {
            let message = format!(
                "the format level is raised, but not all old data is converted: {error}. Run the command again"
            );
            error.with_message(message)
        })?;
        Ok(UpgradeReport::collect(context))
    }

    fn format_output(&self, report: &UpgradeReport) -> Vec<String> {
        vec![report.advice(FormatLevel::NEWEST.number())]
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        // An older server knows nothing of this program's level, and would report success.
        let status = cli_session.call(&ShowUpgradeStatus {})?;
        let installed_level = FormatLevel::NEWEST.number();
        if status.newest_level < installed_level {
            return Err(CliError::new(ControlErrorKind::Conflict, status.advice(installed_level)));
        }
        cli_session.call_and_print(&self).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_next_step() {
        for (level, highest, expected) in [
            (
                1,
                &[][..],
                "format level 1: you can go back, or run `stentor cluster upgrade finish` for level 2",
            ),
            (
                1,
                &[2, 2],
                "format level 1: you can go back, or run `stentor cluster upgrade finish` for level 2",
            ),
            (1, &[1, 2, 1], "format level 1: upgrade a, c first"),
            (2, &[2, 2], "format level 2: the upgrade is finished"),
            // This member is the old one.
            (2, &[2, 3], "format level 2: upgrade a first"),
        ] {
            let member = |(name, &highest_level): (char, &u16)| ClusterMemberLevels {
                name: name.into(),
                lowest_level: 1,
                highest_level,
            };
            let members = ('a'..).zip(highest).map(member).collect();
            let report =
                UpgradeReport { level, newest_level: 2, is_finished: level == 2, finishes_at: None, members };
            assert_eq!(report.advice(2), expected);
            assert!(report.advice(3).contains("still runs an older version"));
        }
    }
}
