//! `stentor user set-groups`, and the changes of groups that begin with an account.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::{GroupEdit, GroupRecord, StoredGroup};
use stentor_entity_core::protocol::accounts::ListAccountGroups;
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::groups::size_warning;
use super::restrictions::{lifted_warning, restricted_groups, wait_for_restriction};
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
        let restricted = restricted_groups(context, domain).await?;
        // The account joins first, so that it is never outside all groups that restrict it.
        let mut warnings = join(context, &self.jid, &joining).await?;
        if let Some(group) = joining.iter().find(|group| restricted.contains(*group)) {
            wait_for_restriction(context, group, std::slice::from_ref(&self.jid.0)).await?;
        }
        let mut left = Vec::new();
        for group in current.difference(&wanted) {
            if existing_group(context, group).await?.is_some_and(|stored| has_chosen_members(&stored.head)) {
                let local = self.jid.local().unwrap_or_default().to_owned();
                context.change_group(group, false, GroupEdit::Remove(vec![local])).await?;
                left.push(group.clone());
            }
        }
        let mut remaining = current.iter().chain(&joining).filter(|group| !left.contains(group));
        if left.iter().any(|group| restricted.contains(group))
            && !remaining.any(|group| restricted.contains(group))
        {
            warnings.extend(lifted_warning(&[self.jid.to_string()]));
        }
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

/// Adds an account to these groups, and returns the warnings about their sizes.
pub(super) async fn join(
    context: &AdminContext,
    account: &BareJid,
    groups: &[BareJid],
) -> OperationResult<Vec<String>> {
    let mut warnings = Vec::new();
    for group in groups {
        let members = context.resolve_members(group, &[account]).await?.into_iter().flatten().collect();
        let size = context.change_group(group, false, GroupEdit::Add(members)).await?;
        warnings.extend(size_warning(group.as_str(), size));
    }
    Ok(warnings)
}

/// Waits a moment until an account knows of these changes, so that the next request sees them.
pub(super) async fn wait_for_groups(
    context: &AdminContext,
    account: &BareJid,
    joined: &[BareJid],
    left: &[BareJid],
) -> OperationResult<()> {
    learns_of_groups(context, account, joined, left, GROUP_UPDATE_TIMEOUT).await.map(drop)
}

/// Waits until an account knows of these changes. False if it does not within `timeout`.
pub(super) async fn learns_of_groups(
    context: &AdminContext,
    account: &BareJid,
    joined: &[BareJid],
    left: &[BareJid],
    timeout: Duration,
) -> OperationResult<bool> {
    let begun = Instant::now();
    while begun.elapsed() < timeout {
        let known = groups_of(context, account).await?;
        if joined.iter().all(|group| known.contains(group)) && !left.iter().any(|group| known.contains(group))
        {
            return Ok(true);
        }
        sleep(GROUP_UPDATE_POLL_INTERVAL).await;
    }
    Ok(false)
}
