//! `stentor user count`: how many people use the server.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::is_online;
use stentor_xmpp::BareJid;

use crate::inputs::DomainInput;
use crate::limits::{ACTIVITY_DAYS_MAX, CONTROL_PAGE_ENTRIES_MAX};
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, members,
};

/// Count the accounts, and those that were recently active
///
/// An account is active if it has a session, or has logged in or out during the period. The first count after a
/// start reads every account, and later ones read only the accounts that have changed.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CountUsers {
    /// Count only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// Numbers of accounts.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Counted")]
pub struct AccountCounts {
    /// All accounts.
    pub accounts: u64,
    /// The accounts that have a connected client.
    pub online: u64,
    /// The accounts that are not online, and have a session that waits to be resumed.
    #[serde(default)]
    pub resumable: u64,
    /// The accounts that were active in the last 24 hours.
    pub day: u64,
    /// The accounts that were active in the last 7 days.
    pub week: u64,
    /// The accounts that were active in the last 30 days.
    pub month: u64,
    /// The disabled accounts.
    pub disabled: u64,
    /// The addresses of the first 500 disabled accounts.
    pub disabled_accounts: Vec<String>,
}

impl Operation for CountUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.count", AdminRole::Read, OperationEffect::Reads).long_running();
    type Output = AccountCounts;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountCounts> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let scope = scope.as_deref();
        let (mut online, mut resumable) = accounts_with_sessions(context, scope).await?;
        let mut census = context.census.lock().await;
        census.refresh(context, caller, scope).await?;
        online.retain(|account| census.contains(account));
        resumable.retain(|account| census.contains(account));
        let with_session = [&online[..], &resumable[..]].concat();
        let (disabled, disabled_accounts) = census.disabled(scope, CONTROL_PAGE_ENTRIES_MAX);
        Ok(AccountCounts {
            accounts: census.count(scope),
            online: online.len() as u64,
            resumable: resumable.len() as u64,
            day: census.count_active(scope, &with_session, 1),
            week: census.count_active(scope, &with_session, 7),
            month: census.count_active(scope, &with_session, ACTIVITY_DAYS_MAX),
            disabled,
            disabled_accounts,
        })
    }

    fn format_output(
        &self,
        AccountCounts { accounts, online, resumable, day, week, month, disabled, .. }: &AccountCounts,
    ) -> Vec<String> {
        let waiting =
            if *resumable > 0 { format!(", and {resumable} waiting to resume") } else { String::new() };
        vec![
            format!("accounts:  {accounts}, of which {disabled} are disabled"),
            format!("online:    {online}{waiting}"),
            format!("active:    {day} in a day, {week} in a week, {month} in a month"),
        ]
    }
}

/// The accounts of a domain, or of all domains, that are online, and those whose sessions all wait to be resumed.
async fn accounts_with_sessions(
    context: &AdminContext,
    scope: Option<&str>,
) -> OperationResult<(Vec<BareJid>, Vec<BareJid>)> {
    let mut online = Vec::new();
    let mut resumable = Vec::new();
    let mut walk = EntityWalk::new(context, WalkTarget::Loaded, scope);
    while let Some(page) = walk.next_page().await? {
        let loaded: Vec<BareJid> = page.iter().map(|key| key.jid().clone()).collect();
        let sessions = members::sessions(&context.administration, &loaded).await;
        for (account, sessions) in loaded.into_iter().zip(sessions) {
            let sessions = sessions.unwrap_or_default();
            if is_online(&sessions) {
                online.push(account);
            } else if !sessions.is_empty() {
                resumable.push(account);
            }
        }
    }
    Ok((online, resumable))
}
