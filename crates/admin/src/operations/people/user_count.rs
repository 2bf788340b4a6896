//! `stentor user count`: how many people use the server.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::user_list::ListUsers;
use crate::cli::plural;
use crate::inputs::DomainInput;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

const SECONDS_PER_DAY: u64 = 86_400;

/// Count the accounts, and those that were recently active
///
/// This reads every account. An account is active if it has a session, or has logged in or out during the
/// period.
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
    /// The accounts that have a session.
    pub online: u64,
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
        let mut account_counts = AccountCounts::default();
        let mut after = None;
        loop {
            let page = ListUsers { host: self.host.clone(), prefix: None, limit: None, after }
                .run(context, caller)
                .await?;
            for user in &page.entries {
                let within = |days| {
                    u64::from(user.seen_seconds.is_some_and(|seconds| seconds < days * SECONDS_PER_DAY))
                };
                account_counts.accounts += 1;
                account_counts.online += u64::from(user.sessions > 0);
                account_counts.day += within(1);
                account_counts.week += within(7);
                account_counts.month += within(30);
                account_counts.disabled += u64::from(user.is_disabled);
                if user.is_disabled && account_counts.disabled_accounts.len() < CONTROL_PAGE_ENTRIES_MAX {
                    account_counts.disabled_accounts.push(user.jid.clone());
                }
            }
            after =
                if page.has_more { page.entries.last().and_then(|last| last.jid.parse().ok()) } else { None };
            if after.is_none() {
                return Ok(account_counts);
            }
            caller.report_progress(format!("counted {}", plural(account_counts.accounts, "account")));
        }
    }

    fn format_output(
        &self,
        AccountCounts { accounts, online, day, week, month, disabled, .. }: &AccountCounts,
    ) -> Vec<String> {
        vec![
            format!("accounts:  {accounts}, of which {disabled} are disabled"),
            format!("online:    {online}"),
            format!("active:    {day} in a day, {week} in a week, {month} in a month"),
        ]
    }
}
