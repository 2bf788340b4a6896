//! `stentor user enable` and `enable-many`, and what it means to enable many people at once.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::DisabledRecord;
use stentor_entity_core::protocol::accounts::{EnableAccount, EnableIfAllowed};
use stentor_jobs::health::summarize_names;
use stentor_xmpp::BareJid;

use super::consequences::{Consequence, ConsequenceKind, check_warnings, warnings_of};
use super::user_batches::{AccountBatch, AccountBatchReport, accounts_target};
use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountJid, DisableCause};
use crate::limits::WALK_PAGE_SIZE;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Enable a disabled account again
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Enable {
    /// The account's address
    pub jid: AccountJid,
}

impl Operation for Enable {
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
        // The provider can disable the account after that check, so the account repeats it.
        if caller.role < AdminRole::Administer {
            context.send_request(&self.jid, EnableIfAllowed { only_leaver: false }).await?;
        } else {
            context.send_request(&self.jid, EnableAccount {}).await?;
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the account is enabled".to_owned()]
    }
}

/// Enable several disabled accounts
///
/// An account that its login provider has disabled is skipped. Enable it by itself.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EnableMany {
    /// The accounts
    #[arg(required = true)]
    pub accounts: Vec<AccountJid>,
    /// Enable only people who have left, and skip those who are suspended or banned
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_leavers: bool,
    /// Change nothing if there is a warning, such as a suspension that ends
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stop_on_warning: bool,
}

impl Operation for EnableMany {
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
        let mut warnings = Vec::new();
        if !self.only_leavers {
            let disabled = disabled_by_operators(context, &batch.accounts).await?;
            warnings =
                warnings_of(&consequences(disabled.iter().map(|(account, record)| (*account, record))));
        }
        check_warnings(self.stop_on_warning, &warnings)?;
        batch.step(|account| enable_among_many(context, account, self.only_leavers)).await?;
        batch.finish(warnings)
    }

    fn format_output(&self, report: &AccountBatchReport) -> Vec<String> {
        report.lines("enabled")
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.call_and_print(&self)?.exit_status()
    }
}

/// Those of these accounts that an operator has disabled and not deleted, each with its record.
async fn disabled_by_operators<'a>(
    context: &AdminContext,
    accounts: &'a [AccountJid],
) -> OperationResult<Vec<(&'a BareJid, DisabledRecord)>> {
    let mut disabled = Vec::new();
    for batch in accounts.chunks(WALK_PAGE_SIZE) {
        let records = try_join_all(batch.iter().map(|account| context.disabled_record(account))).await?;
        for (account, record) in batch.iter().zip(records) {
            if let Some(record) = record
                && record.by.is_none()
                && record.deletion.is_none()
            {
                disabled.push((&account.0, record));
            }
        }
    }
    Ok(disabled)
}

/// The consequences of enabling these accounts: one with a warning for each reason of a ban or a suspension, and then one for
/// all leavers.
pub(super) fn consequences<'a>(
    accounts: impl IntoIterator<Item = (&'a BareJid, &'a DisabledRecord)>,
) -> Vec<Consequence> {
    let accounts: Vec<_> = accounts.into_iter().collect();
    let with_cause =
        |cause: DisableCause| accounts.iter().filter(move |(_, record)| record.cause() == cause.into());
    let mut all = Vec::new();
    for (cause, kind) in [
        (DisableCause::Banned, ConsequenceKind::BanEnds),
        (DisableCause::Suspended, ConsequenceKind::SuspensionEnds),
    ] {
        let by_reason = with_cause(cause)
            .map(|(account, record)| (record.reason.as_deref().map(Into::into), account.to_string()));
        for cohort in
            Consequence::new(kind, by_reason).into_iter().flat_map(|consequence| consequence.cohorts)
        {
            let warning = format!(
                "this enables who was {}: {}",
                cause.describe(cohort.label.as_deref()),
                summarize_names(&cohort.people)
            );
            all.push(Consequence { kind, warning: Some(warning), cohorts: vec![cohort] });
        }
    }
    let leavers = with_cause(DisableCause::Left).map(|(account, _)| (None, account.to_string()));
    all.extend(Consequence::new(ConsequenceKind::LeaverReturns, leavers));
    all
}

/// Enables an account as one of many. That never overrules a login provider, which may have given the name to another person.
pub(super) async fn enable_among_many(
    context: &AdminContext,
    account: AccountJid,
    only_leaver: bool,
) -> OperationResult<()> {
    // The account checks this again, for a suspension that begins meanwhile. An account on a member of 0.4.0 does not.
    if only_leaver
        && let Some(record) = context.disabled_record(&account).await?
        && let cause @ (DisableCause::Suspended | DisableCause::Banned) = record.cause().into()
    {
        return Err(ControlError::conflict(format!(
            "it is {}, and stays so; you can enable it by itself",
            cause.describe(record.reason.as_deref())
        )));
    }
    match context.send_request(&account, EnableIfAllowed { only_leaver }).await {
        Err(error) if error.kind == ControlErrorKind::Forbidden => Err(ControlError {
            message: "its login provider has disabled it; an administrator can enable it by itself"
                .to_owned(),
            ..error
        }),
        result => result,
    }
}
