//! `stentor user set-groups`, and the changes of groups that begin with an account.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::{GroupRecord, StoredGroup};
use stentor_entity_core::protocol::accounts::ListAccountGroups;
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::consequences::check_warnings;
use super::member_plan::{GroupMemberPlan, PlannedGroupChange, PlannedPerson, ids};
use crate::audit::list_addresses;
use crate::groups::source_conflict_error;
use crate::inputs::{AccountJid, GroupJid};
use crate::limits::{GROUP_UPDATE_POLL_INTERVAL, GROUP_UPDATE_TIMEOUT};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Change an account's groups
///
/// The account joins the chosen groups, and leaves its others. It stays in the groups of an LDAP directory, and
/// in those of everybody.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetGroups {
    /// The account's address
    pub jid: AccountJid,
    /// All groups in which the account is to be
    pub groups: Vec<GroupJid>,
    /// Change nothing if there is a warning, such as a restriction that begins
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for SetGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.set-groups", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        let groups: Vec<&str> = self.groups.iter().map(|group| group.as_str()).collect();
        let detail = if groups.is_empty() { "no group".to_owned() } else { list_addresses(&groups) };
        OperationTarget::account(&self.jid).detail(detail)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let current = groups_of(context, &self.jid).await?;
        let wanted: BTreeSet<BareJid> = self.groups.into_iter().map(|group| group.0).collect();
        let domain = self.jid.domain();
        let joining = groups_to_join(context, wanted.difference(&current).cloned().collect(), domain).await?;
        let mut left = Vec::new();
        for group in current.difference(&wanted) {
            if existing_group(context, group).await?.is_some_and(|stored| has_chosen_members(&stored.head)) {
                left.push(group.clone());
            }
        }
        let plan = plan_for_account(context, &self.jid, &joining, &left).await?;
        let warnings = plan.warnings(context).await?;
        check_warnings(self.stop_on_warning, &warnings)?;
        plan.apply(context).await?;
        wait_for_groups(context, &self.jid, &joining, &left).await?;
        Ok(Done { done: true, warnings })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        done.lines("the groups are changed")
    }
}

/// The groups of which an account knows.
pub(super) async fn groups_of(
    context: &AdminContext,
    account: &BareJid,
) -> OperationResult<BTreeSet<BareJid>> {
    let list = context.send_request(account, ListAccountGroups {}).await?;
    Ok(list.addresses.iter().filter_map(|address| BareJid::parse(address).ok()).collect())
}

/// A group's records. `None` if there is no such group.
pub(super) async fn existing_group(
    context: &AdminContext,
    group: &BareJid,
) -> OperationResult<Option<StoredGroup>> {
    match context.group(group).await {
        Err(error) if error.kind == ControlErrorKind::NotFound => Ok(None),
        stored => stored.map(Some),
    }
}

/// True if administrators choose a group's members, and not a directory or the rule that everybody is one.
pub(super) fn has_chosen_members(head: &GroupRecord) -> bool {
    !head.is_directory && !head.has_everybody
}

/// Checks the groups that an account of `domain` is to join. Returns them without those that everybody is in anyway.
pub(super) async fn groups_to_join(
    context: &AdminContext,
    groups: Vec<BareJid>,
    domain: &str,
) -> OperationResult<Vec<BareJid>> {
    let mut joining = Vec::new();
    for group in groups {
        if !manual_group(context, &group, domain).await?.head.has_everybody {
            joining.push(group);
        }
    }
    Ok(joining)
}

/// The records of a group that accounts of `domain` can be added to and removed from.
pub(super) async fn editable_group(
    context: &AdminContext,
    group: &BareJid,
    domain: &str,
) -> OperationResult<StoredGroup> {
    let stored = manual_group(context, group, domain).await?;
    if stored.head.has_everybody {
        return Err(ControlError::refused(format!(
            "the group “{}” contains everybody, so nobody can move into it or out of it; choose another group",
            stored.head.name
        )));
    }
    Ok(stored)
}

/// The records of a group of `domain` that does not come from a directory.
async fn manual_group(context: &AdminContext, group: &BareJid, domain: &str) -> OperationResult<StoredGroup> {
    if group.domain() != domain {
        return Err(ControlError::refused(format!(
            "the group {group} cannot contain accounts of {domain}; choose a group of that domain"
        )));
    }
    let stored = context.group(group).await?;
    if stored.head.is_directory {
        return Err(source_conflict_error(group, false));
    }
    Ok(stored)
}

/// The plan by which an account joins some groups, and leaves others.
pub(super) async fn plan_for_account(
    context: &AdminContext,
    account: &BareJid,
    joining: &[BareJid],
    leaving: &[BareJid],
) -> OperationResult<GroupMemberPlan> {
    let member = context.administration.group_member(account).await.map_err(ControlError::unavailable)?;
    let change = member.map(|member| PlannedGroupChange {
        person: PlannedPerson::Known(member),
        before: ids(leaving),
        after: ids(joining),
    });
    GroupMemberPlan::new(context, account.domain(), Vec::from_iter(change)).await
}

/// Waits a moment until an account knows of these changes, so that the next request sees them.
pub(super) async fn wait_for_groups(
    context: &AdminContext,
    account: &BareJid,
    joined: &[BareJid],
    left: &[BareJid],
) -> OperationResult<()> {
    let knows = || async {
        let known = groups_of(context, account).await?;
        Ok(joined.iter().all(|group| known.contains(group))
            && !left.iter().any(|group| known.contains(group)))
    };
    poll_until(GROUP_UPDATE_TIMEOUT, knows).await.map(drop)
}

/// Waits until the updates between groups and accounts have made a condition true. False if it is not within `timeout`.
pub(super) async fn poll_until<F: Future<Output = OperationResult<bool>>>(
    timeout: Duration,
    condition: impl Fn() -> F,
) -> OperationResult<bool> {
    let begun = Instant::now();
    while !condition().await? {
        if begun.elapsed() >= timeout {
            return Ok(false);
        }
        sleep(GROUP_UPDATE_POLL_INTERVAL).await;
    }
    Ok(true)
}
