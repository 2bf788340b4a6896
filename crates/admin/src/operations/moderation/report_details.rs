//! `stentor report show`: one report, with the messages that it is about.
//!
//! The messages are read from the archive of the reporter or of the room. The report's copies stand in for those that were
//! removed there.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, LogId};
use stentor_entity_core::admin_tasks::reports::{self, LATEST_MESSAGES_MAX, MessageCopy};
use stentor_entity_core::delivery::entry::contact;
use stentor_entity_core::first_log_id_at;
use stentor_xmpp::{BareJid, Jid};

use super::reports::{ReportEntry, ReportId, entry, report_lines};
use crate::cli::{CliError, CliSession};
use crate::operations::messages::files::FileEntry;
use crate::operations::messages::linked_files::linked_files;
use crate::operations::people::person_names::NameTable;
use crate::operations::shared::archive_entries::MessageEntry;
use crate::operations::shared::message_lookup::{ArchiveReader, line};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Entries of an archive among which the messages of the reported address are looked for.
const SEARCHED_ENTRIES_MAX: u32 = 50;

/// Show one report, with its messages
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowReport {
    /// The report's id
    pub id: ReportId,
}

/// One report.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct ReportDetails {
    /// The fields that `report list` returns.
    pub report: ReportEntry,
    /// The reported messages, oldest first. If the report names none, these are the last ones before the report, as far
    /// as the caller may read that archive.
    pub messages: Vec<MessageEntry>,
    /// The ids of those that were removed from their archive since, and that only the report still has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    /// The files that these messages link, that their authors have uploaded, and that are still online.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileEntry>,
}

impl Operation for ShowReport {
    const METADATA: OperationMetadata =
        OperationMetadata::new("report.show", AdminRole::Moderate, OperationEffect::Discloses);
    type Output = ReportDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain(self.id.1.domain()).detail(self.id.to_string())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<ReportDetails> {
        let ReportId(id, host) = &self.id;
        context.require_served(host.domain())?;
        let host = EntityKey::User(host.clone());
        let queries = vec![reports::query_by_ids(std::slice::from_ref(id)), reports::copies_query(id)];
        let mut results = context.read(host.clone(), queries).await?;
        let copies = results.pop().as_ref().map(reports::parse_copies).unwrap_or_default();
        let stored = reports::parse_reports(&results).0.pop();
        let report = entry(&host, stored.ok_or_else(|| self.id.not_found())?);
        let reporter = BareJid::parse(&report.reporter).map_err(ControlError::internal)?;
        let reported = BareJid::parse(&report.reported).map_err(ControlError::internal)?;
        // The rooms of another tenant stay closed.
        let is_own_room = context.hosts().muc_domain(reporter.domain()) == Some(reported.domain());
        let archives = ReportArchives {
            own: ArchiveReader::open(context, EntityKey::User(reporter.clone())).await?,
            room: if is_own_room {
                Some(ArchiveReader::open(context, EntityKey::Room(reported)).await?)
            } else {
                None
            },
        };
        let mut messages = if report.messages.is_empty() {
            let may_read_own = caller.role == AdminRole::Administer
                && context.require_rights_over(caller, &reporter).await.is_ok();
            archives.latest(&report, may_read_own).await?
        } else {
            archives.named(&report, &copies).await?
        };
        archives.add_copied(&mut messages, &copies).await?;
        let removed = restore_removed(&mut messages, &copies);
        messages.sort_by(|one, other| (&one.message.time, &one.id).cmp(&(&other.message.time, &other.id)));
        messages.dedup();
        let files = files_of(context, caller, &report, &messages).await;
        Ok(ReportDetails { report, messages, removed, files })
    }

    fn format_output(&self, details: &ReportDetails) -> Vec<String> {
        details.lines(&NameTable::default())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let details = cli_session.call(&self)?;
        let names = NameTable::fetch(cli_session, details.report.people())?;
        cli_session.output.print(&details, |details| details.lines(&names))
    }
}

impl ReportDetails {
    fn lines(&self, names: &NameTable) -> Vec<String> {
        let mut lines = report_lines(&self.report, names);
        for entry in &self.messages {
            let mark = if self.removed.contains(&entry.id) { "  (removed since)" } else { "" };
            lines.push(line(entry) + mark);
        }
        lines.extend(self.files.iter().map(|file| format!("file that is still online: {}", file.name)));
        lines
    }
}

/// The files that belong to a report's messages. The report can be read without them, so a failure is only logged.
async fn files_of(
    context: &AdminContext,
    caller: &Caller,
    report: &ReportEntry,
    messages: &[MessageEntry],
) -> Vec<FileEntry> {
    let mut xml_by_author: BTreeMap<&str, String> = BTreeMap::new();
    for entry in messages {
        let author = entry.author.as_deref().unwrap_or(report.offender());
        xml_by_author.entry(author).or_default().push_str(&entry.message.stanza);
    }
    let mut files = Vec::new();
    for (author, xml) in xml_by_author {
        let Ok(author) = BareJid::parse(author) else { continue };
        match linked_files(context, caller, &author, &xml).await {
            Ok(found) => files.extend(found),
            Err(error) => tracing::warn!(%error, "could not list the files of a reported message"),
        }
    }
    files
}

/// Puts each copy in the place of its message, if the archive has removed that. Returns the ids of these.
fn restore_removed(messages: &mut Vec<MessageEntry>, copies: &[MessageCopy]) -> Vec<String> {
    let mut removed = Vec::new();
    for copy in copies {
        let Some(entry) = copy.message().map(|message| MessageEntry::new(copy.id.clone(), message)) else {
            continue;
        };
        let is_intact = messages.iter().any(|stored| stored.id == copy.id && !stored.message.is_removed);
        if !is_intact && !entry.message.is_removed && !entry.message.is_removal_notice {
            messages.retain(|stored| stored.id != copy.id);
            messages.push(entry);
            removed.push(copy.id.clone());
        }
    }
    removed
}

/// The archives in which the messages of a report can be.
struct ReportArchives<'a> {
    /// The reporter's archive.
    own: ArchiveReader<'a>,
    /// The archive of the reported room, if that belongs to the reporter's domain.
    room: Option<ArchiveReader<'a>>,
}

impl ReportArchives<'_> {
    /// The messages that the reporter has named. The report has the time of a private message, and the id of a room's.
    async fn named(
        &self,
        report: &ReportEntry,
        copies: &[MessageCopy],
    ) -> OperationResult<Vec<MessageEntry>> {
        let mut messages = Vec::new();
        for reference in &report.messages {
            if let Some(first) = first_log_id_at(reference) {
                let found =
                    self.own.between(None, first, next_millisecond(first), SEARCHED_ENTRIES_MAX).await?;
                messages.extend(found.into_iter().filter(|entry| is_from_reported(entry, report)));
            } else if let Some(room) = &self.room {
                messages.extend(room.by_id(reference).await?);
            }
        }
        // A reporter can name anybody's messages. Only the author's are copied.
        if report.author.is_some() {
            messages.retain(|entry| {
                entry.author == report.author || copies.iter().any(|copy| copy.id == entry.id)
            });
        }
        Ok(messages)
    }

    /// Adds the room's messages that only the copies name, such as a subject from before the last messages.
    async fn add_copied(
        &self,
        messages: &mut Vec<MessageEntry>,
        copies: &[MessageCopy],
    ) -> OperationResult<()> {
        let Some(room) = &self.room else { return Ok(()) };
        for copy in copies {
            if messages.iter().all(|entry| entry.id != copy.id) {
                messages.extend(room.by_id(&copy.id).await?);
            }
        }
        Ok(())
    }

    /// The last messages of the reported person before the report. The reporter has not handed these over, so the
    /// private ones need the right to read the reporter's archive.
    async fn latest(&self, report: &ReportEntry, may_read_own: bool) -> OperationResult<Vec<MessageEntry>> {
        let (archive, sender) = match (&self.room, &report.author) {
            (Some(room), Some(author)) => (room, author),
            (None, _) if may_read_own => (&self.own, &report.reported),
            _ => return Ok(Vec::new()),
        };
        let sender = Jid::parse(sender).map_err(ControlError::internal)?;
        let end = first_log_id_at(&report.time).map(next_millisecond).ok_or_else(ControlError::failed)?;
        let mut messages =
            archive.between(Some(contact(&sender)), LogId(0), end, SEARCHED_ENTRIES_MAX).await?;
        messages.retain(|entry| is_from_reported(entry, report) && !entry.message.is_removal_notice);
        messages.truncate(LATEST_MESSAGES_MAX);
        Ok(messages)
    }
}

/// The first id after the millisecond that begins with `first`.
fn next_millisecond(first: LogId) -> LogId {
    LogId(first.0.saturating_add(1 << LogId::SERIAL_BITS)).min(LogId::END)
}

fn is_from_reported(entry: &MessageEntry, report: &ReportEntry) -> bool {
    let sender = entry.message.from.as_deref().and_then(|from| Jid::parse(from).ok());
    sender.is_some_and(|sender| sender.bare() == report.reported || sender.domain() == report.reported)
}
