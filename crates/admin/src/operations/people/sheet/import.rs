//! `stentor sheet import`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::address::address;
use super::report::{SheetPerson, SheetReport};
use crate::audit::list_addresses;
use crate::cli::{CliError, CliSession};
use crate::inputs::{DomainInput, InputFile};
use crate::limits::SHEET_PEOPLE_MAX;
use crate::operations::people::invitations::{DAYS_MAX, check_days};
use crate::operations::people::table_plan::{AddressedRow, CurrentPeople, TableMode, TablePlan};
use crate::operations::shared::account_sheet::{AccountSheet, SheetKind};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// The default number of days for which the invitations of an import are valid. Paper takes time to reach people.
pub const DEFAULT_DAYS: u16 = 30;

/// Make a spreadsheet the list of a domain's people, after a preview
///
/// The file needs a header row with the column `Username` or `Name`. The columns `Groups` and `Password` are
/// optional. People get the names and groups of their rows, and new people without a password get an invitation.
/// An invited person whose link has expired gets a new one.
/// Nothing changes until you repeat the import with the code of its preview.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportSheet {
    /// The .xlsx, .ods or CSV file
    #[schemars(example = &"Name,Groups\nJuliet Capulet,Class 5a\n")]
    pub file: InputFile,
    /// The domain of the people [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Disable the accounts that are not in the file, and delete the invitations of earlier imports that are not in
    /// it. Accounts with a role are kept
    #[arg(long)]
    #[serde(default)]
    pub disable_missing: bool,
    /// Enable the people in the file who had left. Suspended and banned accounts stay so
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub enable_listed: bool,
    /// Has no effect: only leaving is lifted
    #[arg(long, hide = true)]
    #[serde(default, skip_serializing)]
    #[schemars(extend("deprecated" = true))]
    pub only_leavers: bool,
    /// Days until new invitations expire
    #[arg(long, default_value_t = DEFAULT_DAYS, value_parser = clap::value_parser!(u16).range(1..=i64::from(DAYS_MAX)))]
    #[serde(default = "days")]
    #[schemars(range(min = 1, max = DAYS_MAX))]
    pub days: u16,
    /// Make the changes of the preview that had this code [default: only show the preview]
    #[arg(long, value_name = "CODE")]
    pub apply: Option<String>,
}

fn days() -> u16 {
    DEFAULT_DAYS
}

impl Operation for ImportSheet {
    const METADATA: OperationMetadata =
        OperationMetadata::new("sheet.import", AdminRole::Administer, OperationEffect::Changes)
            .long_running()
            .large_input();
    type Output = SheetReport;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
            .detail(self.apply.is_none().then(|| "preview".to_owned()))
    }

    fn validate(&self) -> OperationResult<()> {
        check_days(self.days)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<SheetReport> {
        let Self { file, host, disable_missing, enable_listed, days, apply: code, .. } = self;
        let host = context.scope(host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        context.require_open(&host)?;
        let sheet = AccountSheet::read(file, SheetKind::People, &host).await?;
        if sheet.rows.is_empty() {
            return Err(ControlError::refused("the file has no people below its header"));
        } else if sheet.rows.len() > SHEET_PEOPLE_MAX {
            return Err(ControlError::refused(format!("the file has more than {SHEET_PEOPLE_MAX} people")));
        }
        let current = CurrentPeople::read(context, &host).await?;
        let rows: Vec<AddressedRow<'_>> =
            sheet.rows.iter().map(|row| AddressedRow { row, jid: address(&current, row) }).collect();
        let mode = TableMode::List { has_groups: sheet.has_groups, disable_missing, enable_listed, days };
        let plan = TablePlan::new(context, caller, &current, &rows, mode).await?;
        let mut report = plan.report(&sheet)?;
        let Some(code) = code else { return Ok(report) };
        if report.bad_rows > 0 {
            return Err(ControlError::conflict(
                "nothing was changed, because the file has bad rows; a new preview shows them",
            ));
        }
        // A retry of an import that has succeeded finds nothing to do.
        if report.has_changes() && report.code != Some(code) {
            return Err(ControlError::conflict(
                "nothing was changed, because the people, the groups or the file have changed since the preview; \
                 check a new preview",
            ));
        }
        plan.apply(context, caller).await.map_err(|error| {
            let message =
                format!("the import has stopped halfway: {error}. Import the file again to finish it");
            error.with_message(message)
        })?;
        report.is_applied = true;
        Ok(report)
    }

    fn audit_detail(report: &SheetReport) -> Option<String> {
        if !report.is_applied {
            return None;
        }
        // The entry is cut at a fixed length, so the gravest changes come first.
        let lists: [(&str, Vec<&SheetPerson>); 6] = [
            ("disabled", report.disabled.iter().collect()),
            ("invitations deleted", report.uninvited.iter().collect()),
            ("enabled", report.enabled.iter().collect()),
            ("added", report.added.iter().map(|added| &added.person).collect()),
            ("moved", report.moved.iter().map(|moved| &moved.person).collect()),
            ("renamed", report.renamed.iter().map(|renamed| &renamed.person).collect()),
        ];
        let mut sums = Vec::new();
        let mut details = Vec::new();
        for (label, people) in lists.iter().filter(|(_, people)| !people.is_empty()) {
            let addresses: Vec<&str> = people.iter().map(|person| person.jid.as_str()).collect();
            sums.push(format!("{} {label}", people.len()));
            details.push(format!("{label}: {}", list_addresses(&addresses)));
        }
        (!sums.is_empty()).then(|| format!("{}; {}", sums.join(", "), details.join("; ")))
    }

    fn format_output(&self, report: &SheetReport) -> Vec<String> {
        let mut lines = report.lines();
        let Some(code) = &report.code else { return lines };
        lines.push(if !report.has_changes() {
            "the file changes nothing".to_owned()
        } else if !report.is_applied {
            format!("this is a preview; to make these changes, repeat the command with --apply {code}")
        } else if report.added.iter().any(|added| added.is_invited) {
            "the changes are made; `stentor invitation links` shows the invitations".to_owned()
        } else {
            "the changes are made".to_owned()
        });
        lines
    }

    fn failure(&self, report: &SheetReport) -> Option<ControlError> {
        (report.bad_rows > 0).then(|| ControlError::refused("nothing was changed; correct the bad rows"))
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.file.read()?;
        cli_session.call_and_print(&self).map(drop)
    }
}
