//! `stentor user disable-many` and `delete-many`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::users;
use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, DisableCause, cause_parser};
use crate::limits::BATCH_REASON_BYTES_MAX;
use crate::operations::shared::account_batch::{AccountBatch, AccountBatchReport, accounts_target};
use crate::operations::shared::room_owners;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Disable several accounts
///
/// They are logged out, and cannot log in until you enable them again. Their data is kept.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DisableUsers {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
    /// Why: the people have left, are suspended or are banned. Each cause is lifted by itself [default: left]
    #[arg(long, value_parser = cause_parser())]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<DisableCause>,
    /// A reason to show in their apps
    #[arg(long)]
    pub reason: Option<String>,
}

impl Operation for DisableUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.disable-many", AdminRole::Moderate, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    /// The input may be large, but each account stores the reason.
    fn validate(&self) -> OperationResult<()> {
        if self.reason.as_ref().is_some_and(|reason| reason.len() > BATCH_REASON_BYTES_MAX) {
            return Err(ControlError::bad_request(format!(
                "the reason can have at most {BATCH_REASON_BYTES_MAX} bytes"
            )));
        }
        Ok(())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let cause = self.cause.or(Some(DisableCause::Left));
        let disable = |jid| users::DisableUser { jid, cause, reason: self.reason.clone(), force: false };
        batch.step(|jid| disable(jid).run(context, caller)).await?;
        batch.finish(Vec::new())
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("disabled")
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.call_and_print(&self)?.exit_status()
    }
}

/// Delete several accounts with their own chats and contacts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteUsers {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
}

impl Operation for DeleteUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.delete-many", AdminRole::Administer, OperationEffect::Destroys)
            .long_running()
            .large_input();
    type Output = AccountBatchReport;

    fn target(&self) -> OperationTarget {
        accounts_target(&self.accounts)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let warnings = room_owners::warnings(context, caller, &batch.accounts).await;
        batch.step(|jid| users::RemoveUser::account(jid).run(context, caller)).await?;
        batch.finish(warnings)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("deleted")
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.call_and_print(&self)?.exit_status()
    }
}
