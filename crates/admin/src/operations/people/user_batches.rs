//! `stentor user disable-many` and `delete-many`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::users;
use crate::inputs::{AccountJid, DisableCause, cause_parser};
use crate::operations::shared::account_batch::{
    AccountBatch, AccountBatchReport, accounts_target, validate_reason,
};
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

    fn validate(&self) -> OperationResult<()> {
        validate_reason(self.reason.as_deref())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<AccountBatchReport> {
        let mut batch = AccountBatch::new(caller, self.accounts)?;
        let cause = self.cause.unwrap_or(DisableCause::Left);
        let reason = &self.reason;
        let disable = |jid: AccountJid| async move {
            let before = context.disabled_record(&jid).await?;
            users::DisableUser { jid, cause: Some(cause), reason: reason.clone(), force: false }
                .run(context, caller)
                .await?;
            Ok(before.is_none_or(|record| !record.has_cause(cause)))
        };
        batch.change(disable).await?;
        batch.finish(Vec::new())
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("disabled")
    }

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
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

    fn failure(&self, report: &AccountBatchReport) -> Option<ControlError> {
        report.failure()
    }
}
