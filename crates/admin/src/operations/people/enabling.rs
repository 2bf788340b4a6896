//! `stentor user enable` and `enable-many`. Each lifts some causes of a disabling, and leaves the others.

use std::fmt;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::{DisabledRecord, Disabling};
use stentor_entity_core::protocol::accounts::{EnableAccount, EnableIfAllowed};
use stentor_xmpp::BareJid;

use crate::inputs::{AccountJid, DisableCause};
use crate::operations::shared::account_batch::{AccountBatch, AccountBatchReport, accounts_target};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Done, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Enable an account that is suspended, or whose person has left
///
/// A ban stays until `stentor user unban` lifts it.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnableUser {
    /// The account's address
    pub jid: AccountJid,
}

impl Operation for EnableUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.enable", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        // If the provider has given the name to another person, this hands the account over with its data.
        if context.providers.external_state(&self.jid).await?.is_some_and(|state| state.suspension.is_some())
        {
            caller.require_administrator("enabling an account that its login provider has disabled")?;
        }
        let before = context.disabled_record(&self.jid).await?;
        if let Some(record) = before.filter(|record| record.deletion.is_none())
            && let [only] = record.disablings()
            && only.cause == DisableCause::Banned
        {
            return Err(ControlError::conflict(stays_disabled(&self.jid, only)));
        }
        // The provider can disable the account after that check, so the account repeats it.
        if caller.role < AdminRole::Administer {
            context.send_request(&self.jid, EnableIfAllowed { only_leaver: false, only_ban: false }).await?;
        } else {
            context.send_request(&self.jid, EnableAccount {}).await?;
        }
        Ok(Done { done: true, warnings: remaining_causes(context, &self.jid).await? })
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        if done.warnings.is_empty() {
            vec!["the account is enabled".to_owned()]
        } else {
            done.warnings.clone()
        }
    }
}

/// Enable several accounts whose people have left
///
/// Accounts that are also suspended, banned or disabled by their login provider stay so, and are reported as skipped.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnableUsers {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
    /// Has no effect: only leaving is lifted
    #[arg(long, hide = true)]
    #[serde(default, skip_serializing)]
    #[schemars(extend("deprecated" = true))]
    pub only_leavers: bool,
    /// Has no effect: there are no warnings
    #[arg(long, hide = true)]
    #[serde(default, skip_serializing)]
    #[schemars(extend("deprecated" = true))]
    pub stop_on_warning: bool,
}

impl Operation for EnableUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.enable-many", AdminRole::Moderate, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        batch.change(|account| enable_leaver(context, account)).await?;
        batch.finish(Vec::new())
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("enabled")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}

/// Lifts an account's leaving, and returns whether it had left. Fails if it stays disabled for another cause.
pub(super) async fn enable_leaver(context: &AdminContext, account: AccountJid) -> OperationResult<bool> {
    let mut record = context.disabled_record(&account).await?.unwrap_or_else(|| DisabledRecord::new(0));
    let has_left = record.lift(|disabling| disabling.operator_cause() == Some(DisableCause::Left));
    // The account itself refuses if it is deleted.
    let remaining = if record.deletion.is_some() { None } else { record.disablings().first() };
    if has_left || remaining.is_none() {
        context.send_request(&account, EnableIfAllowed { only_leaver: true, only_ban: false }).await?;
    }
    match remaining {
        None => Ok(has_left),
        Some(disabling) if disabling.by.is_some() => {
            Err(ControlError::forbidden(stays_disabled("it", disabling)))
        }
        Some(disabling) => Err(ControlError::conflict(stays_disabled("it", disabling))),
    }
}

/// A sentence for each cause for which an account is still disabled.
pub(super) async fn remaining_causes(
    context: &AdminContext,
    account: &BareJid,
) -> OperationResult<Vec<String>> {
    let record = context.disabled_record(account).await?;
    let disablings = record.iter().flat_map(DisabledRecord::disablings);
    Ok(disablings.map(|disabling| stays_disabled(account, disabling)).collect())
}

/// Says that an account stays disabled for this cause, and what lifts it.
fn stays_disabled(account: impl fmt::Display, disabling: &Disabling) -> String {
    let cause = disabling.cause;
    let why = cause.describe(disabling.reason.as_deref());
    match cause {
        _ if disabling.by.is_some() => {
            format!(
                "{account} stays disabled by its login provider; an administrator can enable it by itself"
            )
        }
        DisableCause::Left => format!("{account} stays disabled ({why}) until you enable it"),
        DisableCause::Suspended => format!("{account} is {why}, and stays so; you can enable it by itself"),
        DisableCause::Banned => format!("{account} is {why}, and stays so until you lift the ban"),
    }
}
