//! `stentor user bulk`: creates the accounts of a table.

mod apply;
mod checks;
mod report;

use std::collections::HashMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xmpp::BareJid;

use super::account_rows::{BadRow, check_password};
use super::sheet_groups::SheetGroups;
use crate::cli::{CliError, CliSession, plural};
use crate::inputs::{DomainInput, TextFile};
use crate::limits::{BAD_ROWS_MAX, WALK_PAGE_SIZE};
use crate::operations::shared::account_lookup::exists;
use crate::operations::shared::account_sheet::{AccountSheet, SheetKind, SheetRow};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};
use checks::{address, check_account, check_names, needs_password};
use report::ChangedAccounts;

pub use report::BulkReport;

/// Create many accounts from a CSV file
///
/// The file needs a header row with the columns `jid` (or `username`) and `password`. Omit the passwords if
/// the domain has a login provider. The columns `name` and `groups` are optional. Existing accounts keep
/// their passwords and names, so it is safe to import the file again. Bad rows are reported and skipped.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CreateAccountsFromCsv {
    /// The CSV file
    #[schemars(example = &"username,password\njuliet,wherefore art thou\n")]
    pub file: TextFile,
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
        let sheet =
            tokio::task::spawn_blocking(move || AccountSheet::parse(&file.text, SheetKind::Accounts)).await;
        let AccountSheet { rows, account_column, has_passwords, ignored, .. } =
            sheet.map_err(ControlError::unexpected)?.map_err(ControlError::refused)?;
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
            ..BulkReport::default()
        };
        let mut lines = HashMap::new();
        let mut groups = SheetGroups::default();
        for page in rows.chunks(WALK_PAGE_SIZE) {
            let mut good = Vec::new();
            for row in page {
                let jid = address(row, &host, &account_column);
                let needs_password = match &jid {
                    Ok(jid) if row.password.is_empty() => needs_password(context, jid).await?,
                    _ => true,
                };
                let has_valid_groups = match &jid {
                    Ok(jid) if check_account(context, caller, jid).is_ok() => {
                        groups.are_valid(context, row, jid.domain()).await?
                    }
                    _ => true,
                };
                let shown = jid.as_ref().ok().map(BareJid::to_string);
                let checked = row.problem.clone().map_or(jid, Err).and_then(|jid| {
                    check_account(context, caller, &jid)?;
                    if needs_password {
                        check_password(context, &jid, &row.password)?;
                    }
                    check_names(row, has_valid_groups)?;
                    match *lines.entry(jid.clone()).or_insert(row.line) {
                        first if first == row.line => Ok(jid),
                        first => {
                            Err(format!("line {first} has the same account; remove one of the two rows"))
                        }
                    }
                });
                match checked {
                    Ok(jid) => good.push((row, jid)),
                    Err(problem) => report.add_bad(BadRow { line: row.line, jid: shown, problem }),
                }
            }
            let good = report.skip_deleted(context, good, skip_deleted).await?;
            let accounts = report.create(context, caller, good).await?;
            report.add_details(context, caller, &accounts, &mut groups).await?;
            caller.report_progress(format!(
                "{} of {} rows",
                report.created + report.existing + report.bad_rows,
                rows.len()
            ));
            tokio::task::yield_now().await;
        }
        report.warnings = [groups.warnings(context).await?, report.warnings].concat();
        report.warnings.truncate(BAD_ROWS_MAX);
        if !dry_run {
            let (added, bad_rows) = groups.apply(context, caller).await?;
            report.members_added = added as u64;
            for row in bad_rows {
                report.add_bad(row);
            }
        }
        if report.members_added == 0 {
            report.changed.grouped.clear();
        }
        report.groups = groups.addresses();
        report.bad.sort_by_key(|row| row.line);
        Ok(report)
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

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.file.read()?;
        match cli_session.call_and_print(&self)?.bad_rows {
            0 => Ok(()),
            _ => Err(CliError::new(
                ControlErrorKind::Refused,
                "correct the bad rows, and run the command again",
            )),
        }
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
