//! Waits until the restriction of a group is in force, and says who keeps one.

use crate::health::summarize_names;
use futures_util::future::try_join_all;
use stentor_xmpp::BareJid;

use crate::groups::poll_until;
use crate::limits::{CONCURRENT_ACCOUNT_CHANGES_MAX, RESTRICTION_UPDATE_TIMEOUT, WALK_PAGE_SIZE};
use crate::plural;
use crate::{ControlError, ControlResult, JobContext};

/// The warning for the members of a group who keep the restriction of a former group.
pub async fn kept_restriction_warning(
    context: &JobContext,
    group: &BareJid,
) -> ControlResult<Option<String>> {
    let mut kept = Vec::new();
    for batch in context.group(group).await?.accounts(group.domain()).chunks(WALK_PAGE_SIZE) {
        let memberships =
            try_join_all(batch.iter().map(|account| context.group_memberships(account))).await?;
        for (account, groups) in batch.iter().zip(memberships) {
            if groups.has_former_restriction() {
                kept.push(account.to_string());
            }
        }
    }
    if kept.is_empty() {
        return Ok(None);
    }
    Ok(Some(format!(
        "the restriction of a former group stays for {} ({}). To lift it, use `stentor user unrestrict`",
        plural(kept.len(), "account"),
        summarize_names(&kept)
    )))
}

/// Waits until the restriction of a group is in force for these members. Each group informs its members at its own pace,
/// so an account could otherwise be reached after the response, or learn first that it has left another group.
pub(super) async fn wait_for_restriction(
    context: &JobContext,
    group: &BareJid,
    usernames: &[String],
) -> ControlResult<()> {
    for batch in usernames.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
        let waits = batch.iter().map(|username| {
            poll_until(RESTRICTION_UPDATE_TIMEOUT, || is_restricted_by(context, group, username))
        });
        let outcomes = try_join_all(waits).await?;
        if !outcomes.contains(&false) {
            continue;
        }
        // Somebody may have left meanwhile.
        let stored = context.group(group).await?;
        if batch
            .iter()
            .zip(outcomes)
            .any(|(username, is_in_force)| !is_in_force && stored.member(username).is_some())
        {
            return Err(ControlError::unavailable(format!(
                "the restriction of {group} has not reached all its members yet; try again in a moment"
            )));
        }
    }
    Ok(())
}

/// Waits until the restriction of a group is in force for all its members.
pub async fn wait_for_restriction_of_all(context: &JobContext, group: &BareJid) -> ControlResult<()> {
    let usernames: Vec<String> =
        context.group(group).await?.members().map(|(username, _)| username.clone()).collect();
    wait_for_restriction(context, group, &usernames).await
}

async fn is_restricted_by(context: &JobContext, group: &BareJid, username: &str) -> ControlResult<bool> {
    let account = BareJid::new(Some(username), group.domain()).map_err(ControlError::unexpected)?;
    Ok(context.group_memberships(&account).await?.restricting_groups().any(|id| group.local() == Some(id)))
}
