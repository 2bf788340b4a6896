//! `stentor user select`: all accounts that match a search, a group or a period, as the input of another operation.
//!
//! It reads the accounts themselves. The index of names can lag behind, and its results are cut.

use std::collections::{BTreeMap, BTreeSet};

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::DisabledRecord;
use stentor_entity_core::groups::GroupMemberState;
use stentor_xmpp::{BareJid, is_guest};

use super::user_list::DisabledEntry;
use crate::inputs::{AccountJid, DomainInput, GroupJid, TimeInput};
use crate::limits::{SEARCH_CHARS_MAX, SELECTED_ACCOUNTS_MAX, WALK_PAGE_SIZE};
use crate::operations::shared::account_lookup::exists;
use crate::operations::shared::account_state::{CreationPeriod, creation_time};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// List the addresses of all accounts that match a search, are in a group, or were created in a period
#[derive(Debug, Default, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SelectUsers {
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
    /// Select only the accounts that were created since this time, such as 2h or 2026-01-31T12:00:00Z. That leaves
    /// out those whose time is unknown, such as imported ones
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_since: Option<TimeInput>,
    /// Select only the accounts that were created before this time. That leaves out those whose time is unknown
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_before: Option<TimeInput>,
    /// Select only among these accounts
    #[arg(skip)]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub among: Vec<AccountJid>,
}

/// The accounts that were selected.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AccountSelection {
    /// All their addresses.
    pub accounts: Vec<String>,
    /// Why each of the disabled ones is disabled, by its address.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub disabled: BTreeMap<String, DisabledEntry>,
    /// In a selection by the time of creation: when each account was created (RFC 3339), by its address.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub created: BTreeMap<String, String>,
}

/// An account that a filter has passed, and its record if it is disabled.
pub(super) struct SelectedAccount {
    pub(crate) jid: BareJid,
    disabled: Option<DisabledRecord>,
    /// The time of its creation, if the filter has needed it.
    created: Option<u64>,
}

impl SelectUsers {
    fn period(&self) -> CreationPeriod {
        CreationPeriod { since: self.created_since, before: self.created_before }
    }
}

impl Operation for SelectUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.select", AdminRole::Moderate, OperationEffect::Reads)
            .long_running()
            .large_input();
    type Output = AccountSelection;

    fn target(&self) -> OperationTarget {
        let domains: BTreeSet<&str> = self.among.iter().map(|account| account.domain()).collect();
        domains
            .into_iter()
            .fold(search_target(self.host.as_ref(), self.group.as_ref()), OperationTarget::with_domain)
    }

    fn validate(&self) -> OperationResult<()> {
        if !self.among.is_empty() && (self.group.is_some() || self.host.is_some()) {
            return Err(ControlError::bad_request(
                "select among accounts, or by a group or a domain, but not both",
            ));
        }
        self.period().validate()?;
        check_search_text(self.search.as_deref().unwrap_or_default())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountSelection> {
        let host = context.scope(self.host.as_ref(), caller)?;
        let filter = AccountFilter {
            text: self.search.as_deref().unwrap_or_default(),
            is_only_disabled: self.disabled,
            period: self.period(),
        };
        let selected = match &self.group {
            Some(group) => {
                matching_members(context, group, host.as_deref(), filter, None, SELECTED_ACCOUNTS_MAX).await?
            }
            None if self.among.is_empty() => matching_accounts(context, host.as_deref(), filter).await?,
            None => matching_listed(context, &self.among, filter).await?,
        };
        let accounts = selected.iter().map(|account| account.jid.to_string()).collect();
        let created = selected
            .iter()
            .filter_map(|account| Some((account.jid.to_string(), AdminContext::timestamp(account.created?))))
            .collect();
        let disabled = selected
            .into_iter()
            .filter_map(|account| Some((account.jid.to_string(), account.disabled?.into())));
        Ok(AccountSelection { accounts, disabled: disabled.collect(), created })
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

pub(crate) fn check_search_text(text: &str) -> OperationResult<()> {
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
) -> OperationResult<Vec<SelectedAccount>> {
    if let Some(host) = host.filter(|host| *host != group.domain()) {
        return Err(ControlError::refused(format!("{group} is not a group of {host}")));
    }
    let stored = context.group(group).await?;
    let after = after.and_then(BareJid::local).unwrap_or_default();
    let listed = stored.listed_members().filter(|(local, _)| local.as_str() > after);
    let members: Vec<BareJid> =
        listed.filter_map(|(local, _)| BareJid::new(Some(local), group.domain()).ok()).collect();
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
) -> OperationResult<Vec<SelectedAccount>> {
    let mut walk = EntityWalk::new(context, WalkTarget::Accounts, host);
    let mut found = Vec::new();
    while let Some(page) = walk.next_page().await? {
        let accounts: Vec<BareJid> = page.iter().map(|key| key.jid().clone()).collect();
        found.extend(matching(context, &accounts, filter).await?);
        if found.len() > SELECTED_ACCOUNTS_MAX {
            return Err(ControlError::refused(format!(
                "more than {SELECTED_ACCOUNTS_MAX} accounts match; choose a group, a domain or a shorter period, or search for a longer text"
            )));
        }
    }
    Ok(found)
}

async fn matching_listed(
    context: &AdminContext,
    accounts: &[AccountJid],
    filter: AccountFilter<'_>,
) -> OperationResult<Vec<SelectedAccount>> {
    let mut found = Vec::new();
    for batch in accounts.chunks(WALK_PAGE_SIZE) {
        let existing = try_join_all(batch.iter().map(|account| exists(context, account))).await?;
        let existing = batch.iter().zip(existing).filter(|(_, exists)| *exists);
        let existing: Vec<BareJid> = existing.map(|(account, _)| account.0.clone()).collect();
        found.extend(matching(context, &existing, filter).await?);
    }
    Ok(found)
}

async fn matching(
    context: &AdminContext,
    accounts: &[BareJid],
    filter: AccountFilter<'_>,
) -> OperationResult<Vec<SelectedAccount>> {
    let selected = try_join_all(accounts.iter().map(|account| filter.select(context, account))).await?;
    Ok(selected.into_iter().flatten().collect())
}

/// The accounts that a selection has. Those of guests and the deleted ones are never among them.
#[derive(Clone, Copy, Default)]
pub(super) struct AccountFilter<'a> {
    /// A part of the name or address. An empty one matches every account.
    pub(crate) text: &'a str,
    pub(super) is_only_disabled: bool,
    pub(super) period: CreationPeriod,
}

impl AccountFilter<'_> {
    async fn select(
        self,
        context: &AdminContext,
        account: &BareJid,
    ) -> OperationResult<Option<SelectedAccount>> {
        let created = if self.period.is_bounded() { creation_time(context, account).await? } else { None };
        if !self.period.contains(created) {
            return Ok(None);
        }
        if is_guest(account) || !self.text.is_empty() && !context.is_found_by(account, self.text).await? {
            return Ok(None);
        }
        let disabled = context.disabled_record(account).await?;
        let is_match = match GroupMemberState::of_account(disabled.as_ref()) {
            GroupMemberState::Active => !self.is_only_disabled,
            GroupMemberState::Disabled => true,
            GroupMemberState::Deleted | GroupMemberState::Excluded => false,
        };
        Ok(is_match.then(|| SelectedAccount { jid: account.clone(), disabled, created }))
    }
}
