//! `stentor user select`: all accounts that match a search or are in a group, as the input of another operation.
//!
//! It reads the accounts themselves. The index of names can lag behind, and its results are cut.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::MemberState;
use stentor_xmpp::{BareJid, is_guest};

use crate::inputs::{DomainInput, GroupJid};
use crate::limits::{SEARCH_CHARS_MAX, SELECTED_ACCOUNTS_MAX, WALK_PAGE_SIZE};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the addresses of all accounts that match a search or are in a group
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Select {
    /// Select only the accounts that have this text in their name or address
    #[arg(long, value_name = "TEXT")]
    pub search: Option<String>,
    /// Select only the members of this group
    #[arg(long)]
    pub group: Option<GroupJid>,
    /// Select only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Select only the disabled accounts
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disabled: bool,
}

/// The accounts that were selected.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountSelection {
    /// All their addresses.
    pub accounts: Vec<String>,
}

impl Operation for Select {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.select", AdminRole::Moderate, OperationEffect::Reads).long_running();
    type Output = AccountSelection;

    fn target(&self) -> OperationTarget {
        search_target(self.host.as_ref(), self.group.as_ref())
    }

    fn validate(&self) -> OperationResult<()> {
        check_search_text(self.search.as_deref().unwrap_or_default())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountSelection> {
        let host = context.scope(self.host.as_ref(), caller)?;
        let filter = AccountFilter {
            text: self.search.as_deref().unwrap_or_default(),
            is_only_disabled: self.disabled,
        };
        let selected = match &self.group {
            Some(group) => {
                matching_members(context, group, host.as_deref(), filter, None, SELECTED_ACCOUNTS_MAX).await?
            }
            None => matching_accounts(context, host.as_deref(), filter).await?,
        };
        Ok(AccountSelection { accounts: selected.iter().map(BareJid::to_string).collect() })
    }

    fn format_output(&self, selection: &AccountSelection) -> Vec<String> {
        selection.accounts.clone()
    }
}

pub(super) fn search_target(host: Option<&DomainInput>, group: Option<&GroupJid>) -> OperationTarget {
    let target = OperationTarget::filtered(host.map(|host| host.as_str()));
    match group {
        Some(group) => target.with_domain(group.domain()),
        None => target,
    }
}

pub(super) fn check_search_text(text: &str) -> OperationResult<()> {
    if text.chars().count() > SEARCH_CHARS_MAX {
        return Err(ControlError::bad_request(format!(
            "the search text must be at most {SEARCH_CHARS_MAX} characters long"
        )));
    }
    Ok(())
}

/// The matching members of a group that follow `after`. It stops once it has found more than `limit`.
pub(super) async fn matching_members(
    context: &AdminContext,
    group: &BareJid,
    host: Option<&str>,
    filter: AccountFilter<'_>,
    after: Option<&BareJid>,
    limit: usize,
) -> OperationResult<Vec<BareJid>> {
    if let Some(host) = host.filter(|host| *host != group.domain()) {
        return Err(ControlError::refused(format!("{group} is not a group of {host}")));
    }
    let stored = context.group(group).await?;
    let after = after.and_then(BareJid::local).unwrap_or_default();
    let mut members = stored.accounts(group.domain());
    members.retain(|member| member.local() > Some(after));
    let mut found = Vec::new();
    for batch in members.chunks(WALK_PAGE_SIZE) {
        found.extend(matching(context, batch, filter).await?);
        if found.len() > limit {
            break;
        }
    }
    Ok(found)
}

async fn matching_accounts(
    context: &AdminContext,
    host: Option<&str>,
    filter: AccountFilter<'_>,
) -> OperationResult<Vec<BareJid>> {
    let mut walk = EntityWalk::new(context, WalkTarget::Accounts, host);
    let mut found = Vec::new();
    while let Some(page) = walk.next_page().await? {
        let accounts: Vec<BareJid> = page.iter().map(|key| key.jid().clone()).collect();
        found.extend(matching(context, &accounts, filter).await?);
        if found.len() > SELECTED_ACCOUNTS_MAX {
            return Err(ControlError::refused(format!(
                "more than {SELECTED_ACCOUNTS_MAX} accounts match; choose a group or a domain, or search for a longer text"
            )));
        }
    }
    Ok(found)
}

async fn matching(
    context: &AdminContext,
    accounts: &[BareJid],
    filter: AccountFilter<'_>,
) -> OperationResult<Vec<BareJid>> {
    let verdicts = try_join_all(accounts.iter().map(|account| filter.is_match(context, account))).await?;
    Ok(accounts
        .iter()
        .zip(verdicts)
        .filter(|(_, is_match)| *is_match)
        .map(|(account, _)| account.clone())
        .collect())
}

/// The accounts that a selection has. Those of guests and the deleted ones are never among them.
#[derive(Clone, Copy)]
pub(super) struct AccountFilter<'a> {
    /// A part of the name or address. An empty one matches every account.
    pub(super) text: &'a str,
    pub(super) is_only_disabled: bool,
}

impl AccountFilter<'_> {
    async fn is_match(self, context: &AdminContext, account: &BareJid) -> OperationResult<bool> {
        if is_guest(account) || !self.text.is_empty() && !context.is_found_by(account, self.text).await? {
            return Ok(false);
        }
        Ok(match MemberState::of_account(context.disabled_record(account).await?.as_ref()) {
            MemberState::Active => !self.is_only_disabled,
            MemberState::Disabled => true,
            MemberState::Deleted => false,
        })
    }
}
