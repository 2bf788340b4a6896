//! `stentor archive`: exports and deletes the messages of an account.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::{ArchiveIds, ArchivedMessage};
use stentor_runtime::RuntimeHandle;

use crate::cli::{CliError, CliSession, plural, write};
use crate::inputs::AccountJid;
use crate::limits::{ARCHIVE_PAGE_BYTES, CONTROL_PAGE_ENTRIES_MAX};
use crate::operations::shared::archive_entries::ArchiveEntry;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Print the messages in an account's archive, oldest first. Each line is a JSON object
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExportArchive {
    /// The account's address
    pub jid: AccountJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    #[serde(default)]
    pub after: u64,
}

/// A page of an account's archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ArchivePage {
    /// The messages, oldest first.
    pub entries: Vec<ArchiveEntry>,
    /// The cursor for the next page. `null` on the last page.
    pub next: Option<u64>,
}

impl Operation for ExportArchive {
    const METADATA: OperationMetadata =
        OperationMetadata::new("archive.export", AdminRole::Administer, OperationEffect::Discloses);
    type Output = ArchivePage;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after > 0)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<ArchivePage> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let after = LogId(self.after).min(LogId::END);
        let account = EntityKey::User(self.jid.0);
        let (rows, has_more) = read(&context.administration, account.clone(), after, LogId::END).await?;
        // The key is stored with the first entry, so it is read after the entries.
        let results = context.read(account.clone(), vec![ArchiveIds::query(&account)]).await?;
        let [QueryResult::Record(key)] = &results[..] else { return Err(ControlError::failed()) };
        Ok(page(&rows, has_more, &ArchiveIds::from_record(key.as_ref())))
    }

    fn format_output(&self, page: &ArchivePage) -> Vec<String> {
        page.entries.iter().map(|entry| serde_json::json!(entry).to_string()).collect()
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        loop {
            let page = cli_session.call(&self)?;
            write(self.format_output(&page).iter().flat_map(|line| [line.as_bytes(), b"\n"]))?;
            let Some(next) = page.next else { return Ok(()) };
            self.after = next;
        }
    }
}

/// Delete the messages in an account's archive
///
/// Undelivered messages are kept. The archives of the account's contacts are not affected.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteArchive {
    /// The account's address
    pub jid: AccountJid,
    /// Delete only messages older than this, such as 2026-01-31 or 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME")]
    pub before: Option<String>,
}

/// Messages that were deleted.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Deleted")]
pub struct DeletedMessageCount {
    /// The number of deleted messages.
    pub deleted: u64,
}

impl DeletedMessageCount {
    /// The output of a command.
    pub(crate) fn lines(self) -> Vec<String> {
        vec![format!("deleted {}", plural(self.deleted, "message"))]
    }
}

impl DeleteArchive {
    /// A day begins at midnight, UTC.
    fn time(&self) -> Option<String> {
        self.before.clone().map(|time| if time.len() == 10 { time + "T00:00:00Z" } else { time })
    }
}

impl Operation for DeleteArchive {
    const METADATA: OperationMetadata =
        OperationMetadata::new("archive.delete", AdminRole::Administer, OperationEffect::Destroys)
            .long_running();
    type Output = DeletedMessageCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.time())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<DeletedMessageCount> {
        let end = self.time().map_or(Ok(LogId::END), |time| {
            let message = format!("{time:?} is not a valid time; use the format 2026-01-31T12:00:00Z");
            stentor_entity_core::first_log_id_at(&time).ok_or_else(|| ControlError::refused(message))
        })?;
        let jid = self.jid.0;
        context.send_command(&jid, EntityCommand::Describe).await?;
        // This stores which messages were delivered.
        context.send_command(&jid, EntityCommand::Flush).await?;
        let mut deleted = 0_u64;
        let mut after = LogId(0);
        loop {
            let (ids, has_more) =
                next_archived_ids(context, EntityKey::User(jid.clone()), &mut after, end).await?;
            deleted += ids.len() as u64;
            context.send_command(&jid, EntityCommand::RemoveArchived(ids)).await?;
            if !has_more {
                break;
            }
        }
        // Entries that are left are not delivered yet, so they do not count. Nor do messages that have arrived since.
        let end = after.next();
        let mut after = LogId(0);
        loop {
            let (ids, has_more) =
                next_archived_ids(context, EntityKey::User(jid.clone()), &mut after, end).await?;
            deleted = deleted.saturating_sub(ids.len() as u64);
            if !has_more {
                break;
            }
        }
        Ok(DeletedMessageCount { deleted })
    }

    fn format_output(&self, count: &DeletedMessageCount) -> Vec<String> {
        count.lines()
    }

    /// Its JSON is only the number.
    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.before = self.time();
        let count = cli_session.call(&self)?;
        cli_session.output.print(&count.deleted, |_| self.format_output(&count))
    }
}

/// The ids of the archived messages in the next page of an account's log, and whether more may follow. Advances `after`
/// to the end of that page.
async fn next_archived_ids(
    context: &AdminContext,
    account: EntityKey,
    after: &mut LogId,
    before: LogId,
) -> OperationResult<(Vec<LogId>, bool)> {
    let (rows, has_more) = read(&context.administration, account, *after, before).await?;
    if let Some(last) = rows.last() {
        *after = last.id;
    }
    let archived = rows.iter().filter(|row| ArchivedMessage::from_row(row).is_some());
    Ok((archived.map(|row| row.id).collect(), has_more))
}

/// A page of an account's log, and whether more may follow.
pub(crate) async fn read(
    runtime_handle: &RuntimeHandle,
    account: EntityKey,
    after: LogId,
    before: LogId,
) -> OperationResult<(Vec<LogRow>, bool)> {
    let limit = CONTROL_PAGE_ENTRIES_MAX as u32;
    let query = StoreQuery::LogBetween { contact: None, after, before, is_backward: false, limit };
    match runtime_handle.read(account, vec![query]).await.into_iter().next() {
        Some(QueryResult::Log(rows)) => {
            let has_more = rows.len() == CONTROL_PAGE_ENTRIES_MAX;
            Ok((rows, has_more))
        }
        _ => Err(ControlError::internal("the store could not be read; see the server's log for the reason")),
    }
}

/// The messages of these rows, as many as fit into a reply.
fn page(rows: &[LogRow], has_more: bool, ids: &ArchiveIds) -> ArchivePage {
    let mut page = ArchivePage { entries: Vec::new(), next: None };
    let mut bytes = 0;
    for row in rows {
        if bytes > ARCHIVE_PAGE_BYTES {
            return page;
        }
        page.next = Some(row.id.0);
        let Some(message) = ArchivedMessage::from_row(row) else { continue };
        let entry = ArchiveEntry::new(ids.id_for(row), message);
        bytes += entry.stanza.len();
        page.entries.push(entry);
    }
    if !has_more {
        page.next = None;
    }
    page
}
