//! Reads the groups of an account, checks which ones it may join, and waits until a change has reached it.

use std::collections::BTreeSet;

use stentor_entity_core::groups::{GroupRecord, StoredGroup};
use stentor_entity_core::protocol::accounts::ListAccountGroups;
use stentor_xmpp::BareJid;

use crate::groups::{poll_until, source_conflict_error};
use crate::limits::GROUP_UPDATE_TIMEOUT;
use crate::{AdminContext, ControlError, OperationResult};

/// The groups of which an account knows.
pub(crate) async fn groups_of(
    context: &AdminContext,
    account: &BareJid,
) -> OperationResult<BTreeSet<BareJid>> {
    let list = context.send_request(account, ListAccountGroups {}).await?;
    Ok(list.addresses.iter().filter_map(|address| BareJid::parse(address).ok()).collect())
}

/// True if administrators choose a group's members, and not a directory or the rule that everybody is one.
pub(crate) fn has_chosen_members(head: &GroupRecord) -> bool {
    !head.is_directory && !head.has_everybody
}

/// Checks the groups that an account of `domain` is to join. Returns them without those that everybody is in anyway.
pub(crate) async fn groups_to_join(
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
pub(crate) async fn editable_group(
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

/// Waits a moment until an account knows of these changes, so that the next request sees them.
pub(crate) async fn wait_for_groups(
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
