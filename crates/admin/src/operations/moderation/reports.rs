//! `stentor report`: the reports of users about spam and abuse (XEP-0377).

use std::fmt;
use std::str::FromStr;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::reports::{self, UserReport};
use stentor_entity_core::admin_tasks::{AdminCommand, format_timestamp};
use stentor_jobs::health::{AlertSubject, HealthAlert, HealthCheck, HealthScope};
use stentor_xmpp::BareJid;

use crate::cli::{CliError, CliSession};
use crate::inputs::{AccountOrDomainJid, DomainInput, text_input};
use crate::limits::REPORTS_PAGE_SIZE;
use crate::listing::{CursorPage, PerHostList};
use crate::operations::people::person_names::NameTable;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Names a report: `ID@DOMAIN`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportId(pub(crate) String, pub(crate) BareJid);

impl ReportId {
    pub(super) fn not_found(&self) -> ControlError {
        ControlError::not_found(format!("there is no report {self}; it may already have been dismissed"))
    }
}

impl FromStr for ReportId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts = text
            .split_once('@')
            .filter(|(id, _)| id.len() == 20 && id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let id =
            parts.and_then(|(id, host)| Some(Self(id.to_ascii_lowercase(), BareJid::new(None, host).ok()?)));
        id.ok_or("specify an id from `stentor report list`")
    }
}

impl fmt::Display for ReportId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.0, self.1)
    }
}

text_input!(ReportId, "ReportId", "report", "fe6412345678abcdef01@example.org");

/// List users' reports of spam and abuse, newest first within each domain
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListReports {
    /// List only the reports by users of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// List only the reports about this address
    #[arg(long)]
    pub about: Option<AccountOrDomainJid>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
    /// The maximum number of entries per page
    #[arg(skip)]
    pub limit: Option<u16>,
}

/// A report in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ReportEntry {
    /// The report's id, which is used to dismiss it.
    pub id: String,
    /// When the report was made.
    pub time: String,
    /// The account that made the report.
    pub reporter: String,
    /// The bare address that was reported.
    pub reported: String,
    /// The resource of the reported address, if the report includes one. In a room, this is the nickname.
    pub resource: Option<String>,
    /// The person behind that nickname, or the author of a reported invitation, if the room belongs to the reporter's domain.
    pub author: Option<String>,
    /// `spam`, `abuse`, `none`, or another reason that the client gave.
    pub reason: String,
    /// The reporter's comment.
    pub comment: String,
    /// The times of the reported messages, or their ids if the account does not know them.
    pub messages: Vec<String>,
    /// The number of further reported messages.
    pub more_messages: u64,
}

impl ReportEntry {
    /// The address of the person behind the report, as far as it is known.
    pub fn offender(&self) -> &str {
        self.author.as_deref().unwrap_or(&self.reported)
    }

    /// The addresses of the reporter and of the offender.
    pub(super) fn people(&self) -> [&str; 2] {
        [self.reporter.as_str(), self.offender()]
    }

    /// The report in a few words.
    pub(crate) fn describe(&self) -> String {
        format!("{} by {} about {} ({})", self.id, self.reporter, self.offender(), self.reason)
    }
}

pub(crate) fn entry(host: &EntityKey, report: UserReport) -> ReportEntry {
    let id = ReportId(report.id(), host.jid().clone()).to_string();
    let UserReport { at, reporter, reported, author, reason, comment, messages, more, .. } = report;
    let (reported, resource) = match reported.split_once('/') {
        Some((bare, resource)) => (bare.to_owned(), Some(resource.to_owned())),
        None => (reported, None),
    };
    ReportEntry {
        id,
        time: format_timestamp(at),
        reporter,
        reported,
        resource,
        author,
        reason,
        comment,
        messages,
        more_messages: more,
    }
}

/// Returns a host's reports after the id `after`, and the id of the last one if more may follow.
async fn page(
    context: &AdminContext,
    host: &EntityKey,
    about: Option<&str>,
    after: Option<&str>,
    limit: u32,
) -> OperationResult<(Vec<UserReport>, Option<String>)> {
    let query_result = context
        .read_with_retry(host, vec![reports::page_query(about, after, limit, AdminContext::now())])
        .await?;
    let is_full =
        matches!(&query_result[..], [QueryResult::Records(records)] if records.len() >= limit as usize);
    let (found, last) = reports::parse_reports(&query_result);
    Ok((found, if is_full { last } else { None }))
}

impl PerHostList for ListReports {
    type Entry = ReportEntry;

    fn probe_queries(&self) -> Vec<StoreQuery> {
        vec![reports::page_query(self.about.as_deref().map(BareJid::as_str), None, 1, AdminContext::now())]
    }

    async fn read_page(
        &self,
        context: &AdminContext,
        host: &EntityKey,
        after: Option<&str>,
        limit: u32,
    ) -> OperationResult<(Vec<ReportEntry>, Option<String>)> {
        let (found, next) =
            page(context, host, self.about.as_deref().map(BareJid::as_str), after, limit).await?;
        Ok((found.into_iter().map(|report| entry(host, report)).collect(), next))
    }
}

impl Operation for ListReports {
    const METADATA: OperationMetadata =
        OperationMetadata::new("report.list", AdminRole::Moderate, OperationEffect::Reads).long_running();
    type Output = CursorPage<ReportEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let limit = self.limit.unwrap_or(REPORTS_PAGE_SIZE).min(REPORTS_PAGE_SIZE);
        CursorPage::read(context, &self, scope.as_deref(), self.after.as_deref(), Some(limit)).await
    }

    fn format_output(&self, listing: &Self::Output) -> Vec<String> {
        list_lines(&listing.entries, &NameTable::default())
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let reports = cli_session.fetch_all_cursor_pages(&mut self, |list| &mut list.after)?;
        let names = NameTable::fetch(cli_session, reports.iter().flat_map(ReportEntry::people))?;
        cli_session.output.print(&reports, |reports| list_lines(reports, &names))
    }
}

fn list_lines(reports: &[ReportEntry], names: &NameTable) -> Vec<String> {
    let lines: Vec<String> = reports.iter().flat_map(|report| report_lines(report, names)).collect();
    if lines.is_empty() { vec!["there are no reports".to_owned()] } else { lines }
}

/// A report as text for people.
pub(super) fn report_lines(report: &ReportEntry, names: &NameTable) -> Vec<String> {
    let ReportEntry { id, time, reporter, reported, reason, .. } = report;
    let resource: String = report.resource.iter().map(|resource| format!("/{resource}")).collect();
    let mut lines = vec![
        format!("{time}  {reporter} reported {reported}{resource}: {reason}"),
        format!("  id:        {id}"),
    ];
    lines.extend(report.author.iter().map(|author| format!("  author:    {author}")));
    lines.extend(names.label(report.offender()).map(|name| format!("  about:     {name}")));
    lines.extend(names.label(reporter).map(|name| format!("  by:        {name}")));
    lines.extend(report.comment.lines().map(|line| format!("  comment:   {line}")));
    let more = (report.more_messages > 0).then(|| format!("and {} more", report.more_messages));
    let messages: Vec<String> = report.messages.iter().cloned().chain(more).collect();
    lines.extend((!messages.is_empty()).then(|| format!("  messages:  {}", messages.join(", "))));
    lines
}

/// Reports that there are open reports.
pub(crate) const HEALTH: HealthCheck<AdminContext> =
    HealthCheck { scope: HealthScope::Store, run: |context| Box::pin(alerts(context)) };

async fn alerts(context: &AdminContext) -> OperationResult<Vec<HealthAlert>> {
    let list = ListReports { host: None, about: None, after: None, limit: Some(REPORTS_PAGE_SIZE) };
    let page = list.run(context, &Caller::operator()).await?;
    let text = match (page.entries.len(), page.has_more) {
        (0, _) => return Ok(Vec::new()),
        (1, _) => "A report of spam or abuse is open.".to_owned(),
        (count, false) => format!("{count} reports of spam or abuse are open."),
        (count, true) => format!("At least {count} reports of spam or abuse are open."),
    };
    Ok(vec![AlertSubject::Report.warning(text)])
}

/// Dismiss a report, or all reports about one address
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DismissReport {
    /// The report's id
    #[arg(required_unless_present = "about", conflicts_with_all = ["about", "host"])]
    pub id: Option<ReportId>,
    /// Dismiss all reports about this address instead
    #[arg(long)]
    pub about: Option<AccountOrDomainJid>,
    /// With an address: only the reports by users of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
}

/// The result of a dismissal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Dismissed")]
pub struct DismissedReportCount {
    /// The number of reports that were dismissed.
    pub dismissed: u64,
}

/// Dismisses the reports about an address, at one host or at all. A dry run only counts them.
pub(crate) async fn dismiss_about(
    context: &AdminContext,
    about: &BareJid,
    scope: Option<&str>,
    is_dry_run: bool,
) -> OperationResult<u64> {
    let about = Some(about.as_str());
    let query = |after: Option<&str>, limit| reports::page_query(about, after, limit, AdminContext::now());
    let mut count = 0;
    dismiss_matching(context, scope, query, |_| true, is_dry_run, |_, _| count += 1).await?;
    Ok(count)
}

/// Dismisses the reports about all addresses at a domain, and counts them.
pub(crate) async fn dismiss_about_domain(
    context: &AdminContext,
    domain: &BareJid,
    scope: Option<&str>,
    is_dry_run: bool,
) -> OperationResult<u64> {
    let is_at_domain =
        |address: &String| stentor_xmpp::Jid::parse(address).is_ok_and(|jid| jid.domain() == domain.as_str());
    let is_about =
        |report: &UserReport| is_at_domain(&report.reported) || report.author.iter().any(is_at_domain);
    let query = |after: Option<&str>, limit| reports::page_query(None, after, limit, AdminContext::now());
    let mut count = 0;
    dismiss_matching(context, scope, query, is_about, is_dry_run, |_, _| count += 1).await?;
    Ok(count)
}

/// Dismisses the reports by a person and about a person, and returns those that were open. Expired ones are still stored, and
/// are dismissed too.
pub(crate) async fn dismiss_involving(
    context: &AdminContext,
    person: &BareJid,
    scope: Option<&str>,
) -> OperationResult<Vec<ReportEntry>> {
    let person = Some(person.as_str());
    let involves = |report: &UserReport| {
        [Some(report.reporter.as_str()), report.reported.split('/').next(), report.author.as_deref()]
            .contains(&person)
    };
    let query = |after: Option<&str>, limit| reports::page_query(None, after, limit, 0);
    let mut open = Vec::new();
    let on_match = |host: &EntityKey, report: UserReport| {
        if !report.is_expired(AdminContext::now()) {
            open.push(entry(host, report));
        }
    };
    dismiss_matching(context, scope, query, involves, false, on_match).await?;
    Ok(open)
}

/// Dismisses the reports of a list that `predicate` selects, and calls `on_match` with each and its host. `query` reads a page of the list.
async fn dismiss_matching(
    context: &AdminContext,
    scope: Option<&str>,
    query: impl Fn(Option<&str>, u32) -> StoreQuery + Sync,
    predicate: impl Fn(&UserReport) -> bool + Sync,
    is_dry_run: bool,
    mut on_match: impl FnMut(&EntityKey, UserReport) + Send,
) -> OperationResult<()> {
    let mut walk = EntityWalk::new(context, WalkTarget::Hosts, scope);
    while let Some(hosts) = walk.next_page().await? {
        for host in context.filter_with_rows(hosts, &[query(None, 1)]).await? {
            let mut after = None;
            loop {
                let page = query(after.as_deref(), REPORTS_PAGE_SIZE.into());
                let (mut found, last) =
                    reports::parse_reports(&context.read_with_retry(&host, vec![page]).await?);
                found.retain(&predicate);
                let ids: Vec<String> = found.iter().map(UserReport::id).collect();
                if !is_dry_run && !ids.is_empty() {
                    context.run_task::<u64>(&host, AdminCommand::Dismiss(ids)).await?;
                }
                for report in found {
                    on_match(&host, report);
                }
                after = last;
                if after.is_none() {
                    break;
                }
            }
        }
    }
    Ok(())
}

impl Operation for DismissReport {
    const METADATA: OperationMetadata =
        OperationMetadata::new("report.dismiss", AdminRole::Moderate, OperationEffect::Destroys)
            .long_running();
    type Output = DismissedReportCount;

    fn target(&self) -> OperationTarget {
        let target = OperationTarget::filtered(self.host.as_deref().map(String::as_str));
        let target = self.about.iter().fold(target, OperationTarget::with_audited_account);
        self.id.iter().fold(target, |target, id| target.with_domain(id.1.domain()).detail(id.to_string()))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<DismissedReportCount> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let dismissed = match (self.id, self.about) {
            (None, Some(about)) => dismiss_about(context, &about, scope.as_deref(), false).await?,
            (Some(id), None) => {
                context.require_served(id.1.domain())?;
                let count = context
                    .run_task(&EntityKey::User(id.1.clone()), AdminCommand::Dismiss(vec![id.0.clone()]))
                    .await?;
                count.filter(|count| *count > 0).ok_or_else(|| id.not_found())?
            }
            _ => return Err(ControlError::refused("specify either a report or an address")),
        };
        Ok(DismissedReportCount { dismissed })
    }

    fn format_output(&self, DismissedReportCount { dismissed }: &DismissedReportCount) -> Vec<String> {
        vec![format!("dismissed reports: {dismissed}")]
    }
}
