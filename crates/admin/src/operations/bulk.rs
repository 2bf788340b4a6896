//! `stentor user bulk`: creates the accounts of a table.

use std::collections::HashMap;

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::{CREDENTIALS, collection};
use stentor_jobs::limits::GROUP_NAME_BYTES_MAX;
use stentor_runtime::PasswordOrigin;
use stentor_xmpp::{BareJid, prepare_localpart, prepare_password};

use super::account_sheet::{AccountSheet, SheetKind, SheetRow};
use super::sheet_groups::SheetGroups;
use super::{profiles, users};
use crate::audit::list_addresses;
use crate::cli::{CliError, CliSession, plural};
use crate::groups::check_name;
use crate::inputs::{AccountJid, DomainInput, PasswordInput, TextFile};
use crate::limits::{BAD_ROWS_MAX, CONCURRENT_CREATIONS_MAX, CONCURRENT_NAME_CHANGES_MAX, WALK_PAGE_SIZE};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The column that holds the accounts only if the file has no better one. It often holds people's names instead.
const AMBIGUOUS_COLUMN: &str = "name";

/// The problem of a row whose account is deleted, and can still be restored.
pub(super) const DELETED_ACCOUNT: &str = "this account is deleted. Restore it under “Deleted accounts” or with `stentor user restore`, or remove the row. \
     Another person with this name needs a username of their own";

/// Create many accounts from a CSV file
///
/// The file needs a header row with the columns `jid` (or `username`) and `password`. Omit the passwords if
/// the domain has a login provider. The columns `name` and `groups` are optional. Existing accounts keep
/// their passwords and names, so it is safe to import the file again. Bad rows are reported and skipped.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Bulk {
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

/// The result of a CSV import.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BulkReport {
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// Accounts that were created, or would be.
    pub created: u64,
    /// Accounts that already existed. They keep their passwords.
    pub existing: u64,
    /// The number of rows that were skipped.
    pub bad_rows: u64,
    /// The first 1,000 skipped rows.
    pub bad: Vec<BadRow>,
    /// The columns that were not used.
    pub ignored_columns: Vec<String>,
    /// The groups that get members from the file, or would.
    #[serde(default)]
    pub groups: Vec<String>,
    /// The column from which the accounts were taken, in lower case and without separators.
    #[serde(default)]
    pub account_column: String,
    /// Accounts whose name was set from the file. Zero in a dry run.
    #[serde(default)]
    pub names_set: u64,
    /// Members that were added to groups. Zero in a dry run.
    #[serde(default)]
    pub members_added: u64,
    /// The first 1,000 warnings about groups, and about the names and passwords of new accounts. These accounts are still created.
    #[serde(default)]
    pub warnings: Vec<String>,
    #[serde(skip)]
    changed: ChangedAccounts,
}

/// The accounts that an import has changed, for the audit log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ChangedAccounts {
    created: Vec<BareJid>,
    named: Vec<BareJid>,
    /// The accounts whose rows have groups, if any group got a new member.
    grouped: Vec<BareJid>,
    /// The domain that the input names. Its administrators can read the entry, so it names no other domain's account.
    host: Option<String>,
}

impl ChangedAccounts {
    fn describe(&self) -> Option<String> {
        let is_visible = |jid: &&BareJid| self.host.as_deref().is_none_or(|host| host == jid.domain());
        let mut parts = Vec::new();
        for (label, accounts) in
            [("created", &self.created), ("names set", &self.named), ("in groups", &self.grouped)]
        {
            let addresses: Vec<&str> = accounts.iter().filter(is_visible).map(BareJid::as_str).collect();
            if !addresses.is_empty() {
                parts.push(format!("{label}: {}", list_addresses(&addresses)));
            }
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

/// A row that was skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BadRow {
    /// The row's line number in the file, starting at 1.
    pub line: u64,
    /// The row's address, if it is valid.
    pub jid: Option<String>,
    /// The row's error. Only the column `name` is quoted, because another cell may hold a
    /// password.
    pub problem: String,
}

impl BadRow {
    /// The row as a line of a command's output.
    pub(super) fn describe(&self) -> String {
        let Self { line, jid, problem } = self;
        format!("line {line}{}: {problem}", jid.iter().map(|jid| format!(" ({jid})")).collect::<String>())
    }
}

impl Operation for Bulk {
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
        let Self { file, dry_run, .. } = self;
        let skips_deleted = self.skip_deleted || caller.is_before_0_4();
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
                    Ok(jid) if check(context, caller, jid).is_ok() => {
                        groups.are_valid(context, row, jid.domain()).await?
                    }
                    _ => true,
                };
                let shown = jid.as_ref().ok().map(BareJid::to_string);
                let checked = row.problem.clone().map_or(jid, Err).and_then(|jid| {
                    check(context, caller, &jid)?;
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
            let good = report.skip_deleted(context, good, skips_deleted).await?;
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
        let mut lines: Vec<String> = report.bad.iter().map(BadRow::describe).collect();
        let more = report.bad_rows - report.bad.len() as u64;
        lines.extend((more > 0).then(|| format!("and {}", plural(more, "more bad row"))));
        lines.extend(report.warnings.iter().map(|warning| format!("warning: {warning}")));
        if report.account_column == AMBIGUOUS_COLUMN {
            lines.push(
                "the column \"name\" was taken as the account; if it holds people's names, add a column \"username\"".to_owned(),
            );
        }
        let ignored = report.ignored_columns.join(", ");
        lines.extend((!ignored.is_empty()).then(|| format!("ignored columns: {ignored}")));
        if !report.groups.is_empty() {
            lines.push(format!("groups: {}", report.groups.join(", ")));
        }
        let BulkReport { created, existing, bad_rows, names_set, members_added, .. } = report;
        if *names_set > 0 || *members_added > 0 {
            lines.push(format!("names set: {names_set}; group members added: {members_added}"));
        }
        let verb = if report.is_dry_run { "dry run: to create" } else { "created" };
        lines.push(format!("{verb}: {created}; exist already: {existing}; bad rows: {bad_rows}"));
        lines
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

/// The account of a row. `host` is the domain if the row has none, and `column` is the column of the accounts.
fn address(row: &SheetRow, host: &str, column: &str) -> Result<BareJid, String> {
    let (name, own) = row.name.split_once('@').map_or((&*row.name, None), |(name, own)| (name, Some(own)));
    if name.is_empty() {
        return Err("the name is missing".to_owned());
    }
    let domain = own.or(row.domain.as_deref()).unwrap_or(host);
    // An address may follow RFC 6122, but the name of an account must follow RFC 7622.
    let jid = prepare_localpart(name).and_then(|_| BareJid::new(Some(name), domain));
    let jid = jid.map_err(|error| {
        let cell = if column == AMBIGUOUS_COLUMN { format!("\"{name:.60}\" ") } else { String::new() };
        format!("the address is invalid: {error} ({cell}in the column \"{column}\")")
    })?;
    match row.domain.as_deref().map(|domain| BareJid::new(None, domain)) {
        Some(other) if other.as_ref().ok() != Some(&jid.to_domain()) => {
            Err("the row has two different domains; use the same domain in both columns".to_owned())
        }
        _ => Ok(jid),
    }
}

fn check(context: &AdminContext, caller: &Caller, jid: &BareJid) -> Result<(), String> {
    if let Some(own) = caller.domain.as_ref().filter(|own| *own != jid.domain()) {
        return Err(format!(
            "your rights are limited to the domain {own}; ask an administrator of the whole server"
        ));
    }
    context
        .require_served(jid.domain())
        .and_then(|()| context.require_open(jid.domain()))
        .map_err(|error| error.message)?;
    if stentor_xmpp::is_guest(jid) {
        return Err("this name is reserved for guests; choose another name".to_owned());
    }
    Ok(())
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
        if check(context, caller, &jid).is_ok() && exists(context, &jid).await? {
            return Ok(());
        }
    }
    Err(ControlError::refused("the file has no column password, which new accounts need: add that column"))
}

/// True if a row for this account must have a password: the account is new, and no provider checks its logins.
async fn needs_password(context: &AdminContext, jid: &BareJid) -> OperationResult<bool> {
    let domain = jid.domain();
    if context.require_served(domain).is_err() || context.require_no_provider(domain).is_err() {
        return Ok(false);
    }
    Ok(!exists(context, jid).await?)
}

pub(super) fn check_password(context: &AdminContext, jid: &BareJid, password: &str) -> Result<(), String> {
    context.require_no_provider(jid.domain()).map_err(|error| error.message)?;
    match prepare_password(password) {
        Ok(_) => context.administration.check_password_length(password, PasswordOrigin::Program),
        Err(_) if password.is_empty() => Err("the password is missing".to_owned()),
        Err(_) => Err("the password is too long, or contains characters that are not allowed; choose \
                 another password"
            .to_owned()),
    }
}

/// The warning for a password that a web page would refuse. `None` for an empty one.
pub(super) fn password_warning(context: &AdminContext, password: &str) -> Option<String> {
    let is_short = context.administration.check_password_length(password, PasswordOrigin::Page).is_err();
    (is_short && !password.is_empty()).then(|| "the password is short, and so easy to guess".to_owned())
}

/// The warnings about an account that is about to be created.
async fn account_warnings(
    context: &AdminContext,
    row: &SheetRow,
    jid: &BareJid,
) -> OperationResult<Vec<String>> {
    let mut warnings: Vec<String> = users::spelling_warning(jid).into_iter().collect();
    warnings.extend(password_warning(context, &row.password));
    if context.administration.is_reserved_by_invitation(jid).await.map_err(ControlError::unexpected)? {
        warnings
            .push("an invitation reserves this name, and stops working once the account exists".to_owned());
    }
    Ok(warnings)
}

/// Checks the person's name, and words the error for invalid groups.
fn check_names(row: &SheetRow, has_valid_groups: bool) -> Result<(), String> {
    let limit = format!("1 to {GROUP_NAME_BYTES_MAX} bytes, and no control characters");
    if !row.full_name.is_empty() && check_name(&row.full_name).is_err() {
        return Err(format!("the person's name must have {limit}"));
    }
    if !has_valid_groups {
        return Err(format!("a group must be of the account's domain, and its name must have {limit}"));
    }
    Ok(())
}

impl BulkReport {
    fn add_bad(&mut self, row: BadRow) {
        self.bad_rows += 1;
        if self.bad.len() < BAD_ROWS_MAX {
            self.bad.push(row);
        }
    }

    /// Gives the accounts that have no name the one in their row, and notes their groups.
    async fn add_details(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        accounts: &[(&SheetRow, BareJid)],
        groups: &mut SheetGroups,
    ) -> OperationResult<()> {
        let mut named = Vec::new();
        for (row, jid) in accounts {
            if row.full_name.is_empty() && row.groups.is_empty() {
                continue;
            }
            match context.require_rights_over(caller, jid).await {
                Err(error) if error.kind == ControlErrorKind::Forbidden => {
                    self.add_bad(BadRow {
                        line: row.line,
                        jid: Some(jid.to_string()),
                        problem: error.message,
                    });
                    continue;
                }
                result => result?,
            }
            groups.add_row(context, row, jid).await?;
            if !row.groups.is_empty() {
                self.changed.grouped.push(jid.clone());
            }
            if !row.full_name.is_empty() && !self.is_dry_run {
                named.push((jid, &row.full_name));
            }
        }
        for batch in named.chunks(CONCURRENT_NAME_CHANGES_MAX) {
            let changes =
                try_join_all(batch.iter().map(|(jid, name)| set_missing_name(context, caller, jid, name)))
                    .await?;
            for ((jid, _), is_set) in batch.iter().zip(changes) {
                if is_set {
                    self.names_set += 1;
                    self.changed.named.push(BareJid::clone(jid));
                }
            }
        }
        Ok(())
    }

    /// Returns the rows that do not name a deleted account, and counts the others as existing or as bad.
    async fn skip_deleted<'a>(
        &mut self,
        context: &AdminContext,
        rows: Vec<(&'a SheetRow, BareJid)>,
        count_as_existing: bool,
    ) -> OperationResult<Vec<(&'a SheetRow, BareJid)>> {
        let deletions = try_join_all(rows.iter().map(|(_, jid)| context.pending_deletion(jid))).await?;
        let mut others = Vec::new();
        for ((row, jid), deletion) in rows.into_iter().zip(deletions) {
            if deletion.is_some() && count_as_existing {
                self.existing += 1;
            } else if deletion.is_some() {
                self.add_bad(BadRow {
                    line: row.line,
                    jid: Some(jid.to_string()),
                    problem: DELETED_ACCOUNT.to_owned(),
                });
            } else {
                others.push((row, jid));
            }
        }
        Ok(others)
    }

    /// Creates the accounts that do not exist, and returns the rows that are not bad. Accounts that exist cost no
    /// hashing, so a retry is quick.
    async fn create<'a>(
        &mut self,
        context: &AdminContext,
        caller: &Caller,
        rows: Vec<(&'a SheetRow, BareJid)>,
    ) -> OperationResult<Vec<(&'a SheetRow, BareJid)>> {
        let found = try_join_all(rows.iter().map(|(_, jid)| exists(context, jid))).await?;
        let new: Vec<_> =
            rows.iter().zip(&found).filter(|(_, exists)| !**exists).map(|(row, _)| row).collect();
        self.existing += (rows.len() - new.len()) as u64;
        let reserved = try_join_all(new.iter().map(|(_, jid)| context.providers.is_reserved(jid))).await?;
        let mut free = Vec::new();
        let mut accepted = rows.clone();
        for (candidate @ (row, jid), is_reserved) in new.into_iter().zip(reserved) {
            if is_reserved {
                let problem = "this account was removed, so its name is reserved; to reuse the name, create \
                         the account separately"
                    .to_owned();
                self.add_bad(BadRow { line: row.line, jid: Some(jid.to_string()), problem });
                accepted.retain(|(_, other)| other != jid);
            } else {
                free.push(candidate);
            }
        }
        let warnings =
            try_join_all(free.iter().map(|(row, jid)| account_warnings(context, row, jid))).await?;
        for ((row, _), warnings) in free.iter().zip(warnings) {
            self.warnings.extend(warnings.iter().map(|warning| format!("line {}: {warning}", row.line)));
        }
        self.warnings.truncate(BAD_ROWS_MAX);
        if self.is_dry_run {
            self.created += free.len() as u64;
            return Ok(accepted);
        }
        for batch in free.chunks(CONCURRENT_CREATIONS_MAX) {
            let results = try_join_all(batch.iter().map(|(row, jid)| add(context, caller, row, jid))).await?;
            for ((_, jid), is_created) in batch.iter().zip(results) {
                if is_created {
                    self.created += 1;
                    self.changed.created.push(BareJid::clone(jid));
                } else {
                    self.existing += 1;
                }
            }
        }
        Ok(accepted)
    }
}

/// Sets the name of an account, unless it has one already. Returns true if it was set.
async fn set_missing_name(
    context: &AdminContext,
    caller: &Caller,
    jid: &BareJid,
    name: &str,
) -> OperationResult<bool> {
    let profile = context.profile_summary(jid).await?;
    let is_missing = profile.is_some_and(|profile| profile.full_name.is_none() && profile.nickname.is_none());
    if is_missing {
        let change =
            profiles::Change { jid: AccountJid(jid.clone()), name: Some(name.to_owned()), picture: None };
        change.run(context, caller).await?;
    }
    Ok(is_missing)
}

/// True if the store has this account.
pub(super) async fn exists(context: &AdminContext, jid: &BareJid) -> OperationResult<bool> {
    let credentials = StoreQuery::Record { collection: collection::ACCOUNT, key: CREDENTIALS.into() };
    Ok(matches!(
        context.read_with_retry(&EntityKey::User(jid.clone()), vec![credentials]).await?[..],
        [QueryResult::Record(Some(_))]
    ))
}

/// Creates the account of a row. Returns false if somebody has just taken the name.
pub(super) async fn add(
    context: &AdminContext,
    caller: &Caller,
    row: &SheetRow,
    jid: &BareJid,
) -> OperationResult<bool> {
    let add = users::Add {
        jid: AccountJid(jid.clone()),
        password: if row.password.is_empty() {
            PasswordInput::default()
        } else {
            PasswordInput::new(row.password.clone())
        },
        no_password: false,
    };
    match add.run(context, caller).await {
        Ok(_) => Ok(true),
        Err(error) if error.kind == ControlErrorKind::Conflict => Ok(false),
        Err(error) => {
            let message =
                format!("line {} ({jid}): {error}; importing the file again continues from here", row.line);
            Err(ControlError { message, ..error })
        }
    }
}
