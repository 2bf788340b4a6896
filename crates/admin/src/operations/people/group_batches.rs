//! `stentor group change-many`: the same change for many groups, such as all classes of a school.

use std::collections::BTreeSet;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::groups::ChangeGroup;
use crate::audit::list_addresses;
use crate::cli::plural;
use crate::groups::source_conflict_error;
use crate::inputs::GroupJid;
use crate::operations::shared::account_batch::with_unchanged;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Change several groups
///
/// Each of them gets a room, is restricted, or both. Their other settings stay as they are.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ChangeGroups {
    /// The groups to change
    #[arg(required = true)]
    pub groups: Vec<GroupJid>,
    /// Create a members-only room for each group that has none
    #[arg(long)]
    #[serde(default)]
    pub room: bool,
    /// Let the members reach only the people and rooms of their own groups
    #[arg(long)]
    #[serde(default)]
    pub restricted: bool,
}

/// The result of a change to several groups.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct GroupBatchReport {
    /// Always true.
    pub done: bool,
    /// The number of groups that already were as requested.
    #[serde(default)]
    pub unchanged: usize,
}

impl ChangeGroups {
    fn domains(&self) -> BTreeSet<&str> {
        self.groups.iter().map(|group| group.domain()).collect()
    }

    /// Refuses a group that cannot be changed as requested.
    async fn check(&self, context: &AdminContext, group: &GroupJid) -> OperationResult<()> {
        let is_directory = context.group_head(group).await?.is_directory;
        if !self.room {
            return Ok(());
        }
        if is_directory {
            return Err(source_conflict_error(group, false));
        }
        context.check_room_available(group).await
    }
}

impl Operation for ChangeGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.change-many", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = GroupBatchReport;

    fn target(&self) -> OperationTarget {
        let addresses: Vec<&str> = self.groups.iter().map(|group| group.as_str()).collect();
        let change = if self.restricted { "restricted" } else { "with a room" };
        let target = self.domains().into_iter().fold(OperationTarget::server(), OperationTarget::with_domain);
        target.detail(format!("{change}: {}", list_addresses(&addresses)))
    }

    fn validate(&self) -> OperationResult<()> {
        if self.groups.is_empty() {
            return Err(ControlError::bad_request("choose at least one group"));
        }
        if !self.room && !self.restricted {
            return Err(ControlError::bad_request(
                "nothing to change: choose a room, the restriction, or both",
            ));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<GroupBatchReport> {
        for group in &self.groups {
            self.check(context, group).await?;
        }
        let mut unchanged = 0;
        for (index, group) in self.groups.iter().enumerate() {
            let head = context.group_head(group).await?;
            if (head.has_room || !self.room) && (head.is_restricted || !self.restricted) {
                unchanged += 1;
            }
            let change = ChangeGroup {
                room: self.room,
                restricted: self.restricted,
                ..ChangeGroup::nothing(group.clone())
            };
            change.apply(context).await.map_err(|error| {
                error.with_context(format!("{group} and the groups after it were not changed"))
            })?;
            caller.report_progress(format!("{} of {} groups", index + 1, self.groups.len()));
        }
        Ok(GroupBatchReport { done: true, unchanged })
    }

    fn format_output(&self, report: &GroupBatchReport) -> Vec<String> {
        let changed = self.groups.len().saturating_sub(report.unchanged);
        vec![with_unchanged(format!("changed {}", plural(changed, "group")), report.unchanged)]
    }
}
