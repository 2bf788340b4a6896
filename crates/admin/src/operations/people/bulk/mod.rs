//! `stentor user bulk`: creates the accounts of a table.

mod checks;
mod report;

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::table_plan::{AddressedRow, CurrentPeople, TableMode, TablePlan};
use crate::cli::{CliError, CliSession, plural};
use crate::inputs::{DomainInput, InputFile};
use crate::limits::WALK_PAGE_SIZE;
use crate::operations::shared::account_lookup::exists;
use crate::operations::shared::account_sheet::{AccountSheet, SheetKind, SheetRow};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};
use checks::{address, check_account};
use report::ChangedAccounts;

pub use report::BulkReport;

/// Create many accounts from a spreadsheet
///
/// The file needs a header row with the columns `jid` (or `username`) and `password`. Omit the passwords if
/// the domain has a login provider. The columns `name` and `groups` are optional. Existing accounts keep
/// their passwords and names, so it is safe to import the file again. Bad rows are reported and skipped.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateAccountsFromCsv {
    /// The .xlsx, .ods or CSV file
    #[schemars(example = &"username,password\njuliet,wherefore art thou\n")]
    pub file: InputFile,
    /// The domain for usernames that have none [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Create nothing, and only check the file
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
    /// Count the row of a deleted account that can still be restored as existing, instead of as bad
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_deleted: bool,
}

impl Operation for CreateAccountsFromCsv {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.bulk", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = BulkReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
            .detail(self.dry_run.then(|| "dry run".to_owned()))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<BulkReport> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        let changed =
            ChangedAccounts { host: self.host.is_some().then(|| host.clone()), ..ChangedAccounts::default() };
        let Self { file, dry_run, skip_deleted, .. } = self;
        let AccountSheet { rows, account_column, has_passwords, ignored, warnings, .. } =
            AccountSheet::read(file, SheetKind::Accounts, &host).await?;
        let has_provider = |row| {
            address(row, &host, &account_column)
                .is_ok_and(|jid| context.providers.for_domain(jid.domain()).is_some())
        };
        let has_details = rows.iter().any(|row| !row.full_name.is_empty() || !row.groups.is_empty());
        if !has_passwords && !has_details && !rows.iter().take(WALK_PAGE_SIZE).any(has_provider) {
            require_existing_account(context, caller, &rows, &host, &account_column).await?;
        }
        let mut report = BulkReport {
            is_dry_run: dry_run,
            ignored_columns: ignored,
            account_column: account_column.clone(),
            changed,
            warnings,
            ..BulkReport::default()
        };
        let mut by_domain: BTreeMap<String, Vec<AddressedRow<'_>>> = BTreeMap::new();
        for page in rows.chunks(WALK_PAGE_SIZE) {
            for row in page {
                let addressed = AddressedRow { row, jid: address(row, &host, &account_column) };
                match addressed.jid.clone().and_then(|jid| check_account(context, caller, &jid).and(Ok(jid)))
                {
                    Ok(jid) => by_domain.entry(jid.domain().to_owned()).or_default().push(addressed),
                    Err(problem) => report.bad.push(addressed.to_bad(row.problem.clone().unwrap_or(problem))),
                }
            }
            tokio::task::yield_now().await;
        }
        let mut tables = Vec::new();
        for (domain, mut rows) in by_domain {
            let current = CurrentPeople::read_named(context, &domain, &rows).await?;
            if skip_deleted {
                report.existing += rows.extract_if(.., |row| current.is_deleted(row)).count() as u64;
            }
            tables.push((current, rows));
        }
        // A plan can be refused, so all are made before the first change.
        let mut plans = Vec::new();
        for (current, rows) in &tables {
            plans.push(TablePlan::new(context, caller, current, rows, TableMode::Add).await?);
        }
        for plan in &plans {
            report.add_plan(plan);
            if !dry_run {
                let taken = plan.apply(context, caller).await?;
                report.add_applied(plan, &taken);
            }
        }
        Ok(report.finish())
    }

    fn created_name(report: &BulkReport) -> Option<String> {
        (!report.is_dry_run).then(|| plural(report.created, "account"))
    }

    fn audit_detail(report: &BulkReport) -> Option<String> {
        report.changed.describe()
    }

    fn format_output(&self, report: &BulkReport) -> Vec<String> {
        report.lines()
    }

    fn failure(&self, report: &BulkReport) -> Option<ControlError> {
        (report.bad_rows > 0)
            .then(|| ControlError::refused("correct the bad rows, and run the command again"))
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.file.read()?;
        cli_session.call_and_print(&self).map(drop)
    }
}

/// Refuses a file without passwords if none of its first rows names an account that exists.
async fn require_existing_account(
    context: &AdminContext,
    caller: &Caller,
    rows: &[SheetRow],
    host: &str,
    column: &str,
) -> OperationResult<()> {
    for row in rows.iter().take(WALK_PAGE_SIZE) {
        let Ok(jid) = address(row, host, column) else { continue };
        if check_account(context, caller, &jid).is_ok() && exists(context, &jid).await? {
            return Ok(());
        }
    }
    Err(ControlError::refused("the file has no column password, which new accounts need: add that column"))
}
