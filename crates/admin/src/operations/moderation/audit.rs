//! `stentor audit`: reads the audit log.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, LogRow};

use crate::audit::{AuditEvent, AuditOutcome, AuditRecord};
use crate::audit_index::{AuditLogReader, names_in};
use crate::cli::{CliError, CliSession, command_name, table};
use crate::inputs::DomainInput;
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::operations::domains::hosted;
use crate::registry::decode;
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget, ResultPage,
};

const DEFAULT_LIMIT: u32 = 50;

/// Show who has changed what, newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListAuditEntries {
    /// Show only entries for this domain
    #[arg(long)]
    pub domain: Option<DomainInput>,
    /// Show only entries whose caller (name or token) contains this text
    #[arg(long, value_name = "TEXT")]
    pub by: Option<String>,
    /// Show only operations whose current or former name contains this text, such as "user delete"
    #[arg(long, value_name = "TEXT")]
    pub operation: Option<String>,
    /// Show only entries about an account, room or other object whose name contains this text. An address finds
    /// only that name, without reading the whole log
    #[arg(long, value_name = "TEXT")]
    pub about: Option<String>,
    /// The number of entries to show. The API returns at most 500 per page
    #[arg(long, default_value_t = DEFAULT_LIMIT)]
    #[serde(default = "entries")]
    pub limit: u32,
    /// The id of the last entry of the previous page. Older entries follow
    #[arg(skip)]
    pub after: Option<u64>,
}

fn entries() -> u32 {
    DEFAULT_LIMIT
}

/// An entry of the audit log.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AuditEntry {
    /// The entry's id. Later entries have higher ids.
    pub id: u64,
    /// When the operation began (RFC 3339).
    pub time: String,
    /// The recorded action.
    #[serde(flatten)]
    pub event: AuditEvent,
}

impl ListAuditEntries {
    /// `name` is the name of the address in `about`, if that has one.
    fn matches(&self, event: &AuditEvent, name: Option<&String>) -> bool {
        let has = |filter: &Option<String>, text: &str| {
            filter.as_ref().is_none_or(|filter| text.to_lowercase().contains(&filter.to_lowercase()))
        };
        let is_about =
            |text: &str| has(&self.about, text) && name.is_none_or(|name| names_in(text).contains(name));
        let operation = self.operation.as_ref().map(|name| name.replace('.', " "));
        let names = [event.operation.replace('.', " "), command_name(&event.operation)];
        has(&self.by, &event.by)
            && names.iter().any(|name| has(&operation, name))
            && (self.about.as_deref().is_none_or(str::is_empty) || event.searched_texts().any(is_about))
    }
}

impl Operation for ListAuditEntries {
    const METADATA: OperationMetadata =
        OperationMetadata::new("audit", AdminRole::Administer, OperationEffect::Reads);
    type Output = ResultPage<AuditEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.domain.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let domain = caller.domain.as_deref().or(self.domain.as_deref().map(String::as_str));
        let limit = (self.limit as usize).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        let name = self.about.as_deref().and_then(|about| names_in(about).into_iter().next());
        let is_filtered =
            self.by.is_some() || self.operation.is_some() || self.about.is_some() && name.is_none();
        let batch = if is_filtered { CONTROL_PAGE_ENTRIES_MAX } else { limit } + 1;
        let entry = |row: &LogRow| {
            let AuditRecord { at, event, .. } = decode("audit log", &row.value)?;
            // A tenant sees neither the entries of an earlier one with the same domain, nor failed attempts to add it.
            let is_failed_addition =
                event.operation == hosted::AddDomain::METADATA.name && event.outcome == AuditOutcome::Failed;
            let is_visible = caller.domain.is_none()
                || !is_failed_addition && !context.is_domain_removed_since(caller.domain.as_deref(), at);
            (is_visible && self.matches(&event, name.as_ref())).then(|| AuditEntry {
                id: row.id.0,
                time: AdminContext::timestamp(at),
                event,
            })
        };
        let mut entries = Vec::new();
        let before = self.after.map_or(LogId::END, LogId).min(LogId::END);
        let mut reader = AuditLogReader::new(context, domain, name.as_deref(), before).await?;
        while entries.len() <= limit
            && let Some(rows) = reader.next_page(batch).await?
        {
            entries.extend(rows.iter().filter_map(entry));
        }
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        Ok(ResultPage::new(entries, has_more))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |AuditEntry { time, event, .. }: &AuditEntry| {
            let outcome = match event.outcome {
                AuditOutcome::Begun => "begun".to_owned(),
                AuditOutcome::Done => "done".to_owned(),
                AuditOutcome::Failed => format!("failed: {}", event.error.as_deref().unwrap_or_default()),
            };
            let about = event.subjects().join(", ");
            vec![time.clone(), event.by.clone(), event.operation.clone(), about, outcome]
        };
        table(
            &["TIME", "BY", "OPERATION", "ABOUT", "OUTCOME"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let mut all = ResultPage::new(Vec::new(), true);
        while all.has_more && self.limit > 0 {
            let page = cli_session.call(&self)?;
            self.limit = self.limit.saturating_sub(page.entries.len() as u32);
            self.after = page.entries.last().map(|last| last.id);
            all.has_more = page.has_more;
            all.entries.extend(page.entries);
        }
        cli_session.output.print(&all.entries, |_| self.format_output(&all))
    }
}
