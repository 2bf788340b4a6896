//! `stentor user unrestrict`, and the waits until a change of a restriction is in force.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::FormatChange;
use stentor_entity_core::groups::GroupEdit;
use stentor_entity_core::protocol::groups::KeepRestriction;
use stentor_xmpp::BareJid;

use crate::groups::{group_address, poll_until};
use crate::inputs::AccountJid;
use crate::limits::{RESTRICTION_UPDATE_TIMEOUT, WALK_PAGE_SIZE};
use crate::operations::shared::account_batch::{AccountBatch, AccountBatchReport, accounts_target};
use crate::operations::shared::invited_groups::GroupInvitations;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Lift the restriction of accounts
///
/// An account stays restricted after it leaves its last restricted group. An account that is still in a
/// restricted group is skipped.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnrestrictUsers {
    /// The accounts, also of people who are only invited
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
}

impl Operation for UnrestrictUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.unrestrict", AdminRole::Administer, OperationEffect::Changes)
            .waits_for(FormatChange::KeptRestrictions)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let invited = &unrestrict_invited(context, &batch.accounts).await?;
        let lift = |account: AccountJid| async move {
            if invited.contains(&account.0) { Ok(true) } else { unrestrict(context, account.0).await }
        };
        batch.change(lift).await?;
        batch.finish(Vec::new())
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("lifted the restriction of")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}

/// Lifts the restriction of those of these people who have only an invitation, and returns them.
async fn unrestrict_invited(
    context: &AdminContext,
    accounts: &[AccountJid],
) -> OperationResult<BTreeSet<BareJid>> {
    let mut missing: BTreeMap<&str, BTreeSet<BareJid>> = BTreeMap::new();
    for batch in accounts.chunks(WALK_PAGE_SIZE) {
        let found =
            try_join_all(batch.iter().map(|account| context.administration.group_member(account))).await;
        for (account, member) in batch.iter().zip(found.map_err(ControlError::unavailable)?) {
            if member.is_none() && context.require_served(account.domain()).is_ok() {
                missing.entry(account.domain()).or_default().insert(account.0.clone());
            }
        }
    }
    let mut lifted = BTreeSet::new();
    for (domain, accounts) in missing {
        let invitations = GroupInvitations::read(context, domain).await?;
        lifted.extend(invitations.lift_restrictions(context, &accounts).await?);
    }
    Ok(lifted)
}

/// Lifts the restriction that an account keeps from a former group. Returns false if it had none.
async fn unrestrict(context: &AdminContext, account: BareJid) -> OperationResult<bool> {
    let username = account.local().unwrap_or_default();
    let mut dormant = Vec::new();
    for id in context.group_memberships(&account).await?.restricting_groups() {
        let group = group_address(id, account.domain())?;
        let stored = context.existing_group(&group).await?.unwrap_or_default();
        if stored.head.is_dormant {
            dormant.push(group);
        } else if stored.head.is_restricted && stored.member(username).is_some() {
            return Err(ControlError::refused(format!(
                "{account} is in the restricted group “{}”; remove the account from it first",
                stored.head.name
            )));
        }
    }
    // The directory no longer has these groups, so nobody can remove the account there.
    for group in dormant {
        context.change_group(&group, true, GroupEdit::Remove(vec![username.to_owned()])).await?;
    }
    // An account that learns only afterwards that it has left a restricted group would be restricted again.
    let has_left_all =
        || async { Ok(context.group_memberships(&account).await?.restricting_groups().next().is_none()) };
    if !poll_until(RESTRICTION_UPDATE_TIMEOUT, has_left_all).await? {
        return Err(ControlError::unavailable(format!(
            "the last change of its groups has not reached {account} yet; try again in a moment"
        )));
    }
    let was_kept = context.group_memberships(&account).await?.keeps_restriction();
    context.send_request(&account, KeepRestriction { is_kept: false }).await?;
    Ok(was_kept)
}
