//! `stentor archive search`, `chat messages`, `room history`, `room retract` and `room clear-history`.
//! The first three read the store, and load no entity.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::rooms::{ClearRoomHistory, ClearedBatch};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_entity_core::room_model::versions::{other_versions, version_queries};
use stentor_entity_core::{ArchiveIds, ArchivedChat, ArchivedMessage, FullTextFilter};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{IqType, ns};

use super::archives::DeletedMessageCount;
use super::files::{DeleteFile, UploadName};
use super::linked_files::linked_files;
use super::rooms::require_room_service;
use crate::cli::{CliError, CliSession, plural};
use crate::inputs::{AccountJid, AnyJid, RoomJid};
use crate::limits::{ARCHIVE_BATCH_SIZE, ARCHIVE_PAGE_BYTES, CONTROL_PAGE_ENTRIES_MAX};
use crate::operations::programs::sending::validate_text;
use crate::operations::shared::archive_entries::MessageEntry;
use crate::operations::shared::message_lookup::{ArchiveReader, line};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, CursorPage, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Find the messages in an account's archive that contain all these words, newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SearchArchive {
    /// The account's address
    pub jid: AccountJid,
    /// The words, in any order and case
    pub text: String,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for SearchArchive {
    const METADATA: OperationMetadata =
        OperationMetadata::new("archive.search", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<MessageEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let selection = MessageSelection { text: self.text, ..MessageSelection::default() };
        find(context, EntityKey::User(self.jid.0), selection, self.limit, self.after).await
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        lines(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// List the messages between an account and one other address, newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListChatMessages {
    /// The account's address
    pub jid: AccountJid,
    /// The other address, as `stentor chat list` shows it
    pub with: AnyJid,
    /// Begin with the oldest message
    #[arg(long)]
    #[serde(default)]
    pub oldest_first: bool,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListChatMessages {
    const METADATA: OperationMetadata =
        OperationMetadata::new("chat.messages", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<MessageEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.with.to_string()).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        context.send_command(&self.jid, EntityCommand::Describe).await?;
        let hosts = context.hosts();
        if self.with.is_bare() && hosts.is_room_service(self.with.domain()) {
            return Err(ControlError::refused(format!(
                "{} is a room, which keeps its messages itself; read them with room.history (`stentor room history`)",
                self.with
            )));
        }
        if !hosts.get(self.jid.domain()).is_some_and(|host| host.has_archive()) {
            return Err(ControlError::refused(format!(
                "{} has no archive; set archive = true",
                self.jid.domain()
            )));
        }
        let chat = Some(ArchivedChat::new(&self.with, &hosts));
        let selection = MessageSelection { text: String::new(), chat, is_oldest_first: self.oldest_first };
        find(context, EntityKey::User(self.jid.0), selection, self.limit, self.after).await
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        lines(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// List or search the messages in a room's archive, newest first
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRoomMessages {
    /// The room's address
    pub room: RoomJid,
    /// List only the messages that contain all these words
    #[arg(long)]
    pub text: Option<String>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListRoomMessages {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.history", AdminRole::Moderate, OperationEffect::Discloses);
    type Output = CursorPage<MessageEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        require_room_service(context, &self.room)?;
        let room = EntityKey::Room(self.room.0);
        context.send_iq(room.clone(), IqType::Get, &ElementBuilder::new("ping", ns::PING).build()).await?;
        let selection =
            MessageSelection { text: self.text.unwrap_or_default(), ..MessageSelection::default() };
        find(context, room, selection, self.limit, self.after).await
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        lines(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Remove a message from a room's history, and from the clients that show it
///
/// The files that it or its corrections link are deleted too, if its author has uploaded them.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RetractRoomMessage {
    /// The room's address
    pub room: RoomJid,
    /// The message's id, as `stentor room history` shows it or `stentor message send` returns it
    #[arg(allow_hyphen_values = true)]
    pub id: String,
    /// A reason to show to the room's occupants
    #[arg(long)]
    pub reason: Option<String>,
}

/// The result of the removal of a message.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct RetractedMessage {
    /// Always true.
    pub done: bool,
    /// The number of files that were deleted with the message. Omitted if there were none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_files: Option<usize>,
}

/// A room's message, and then the other versions that the room retracts with it. Empty if there is no such message.
async fn read_versions(
    context: &AdminContext,
    room: &EntityKey,
    archive_id: &str,
) -> OperationResult<Vec<LogEntry>> {
    let row = ArchiveReader::open(context, room.clone()).await?.row(archive_id).await?;
    let Some(row) = row else { return Ok(Vec::new()) };
    let Ok(message) = LogEntry::from_row(&row) else { return Ok(Vec::new()) };
    // The room retracts nothing with a tombstone.
    if message.stanza.has_child("retracted", ns::RETRACT) {
        return Ok(Vec::new());
    }
    let queries = version_queries(row.id, &message).collect();
    let around = context.read(room.clone(), queries).await?;
    let others = other_versions(&message, &around).into_iter().map(|(_, entry)| entry);
    Ok([message].into_iter().chain(others).collect())
}

/// Deletes the files that belong to the versions of a room's message, and counts them.
async fn delete_linked_files(
    context: &AdminContext,
    caller: &Caller,
    versions: &[LogEntry],
) -> OperationResult<usize> {
    let Some(EntryDirection::Groupchat(author)) = versions.first().map(|entry| &entry.direction) else {
        return Ok(0);
    };
    let xml: Vec<u8> = versions.iter().flat_map(|entry| entry.stanza.to_bytes()).collect();
    let files = linked_files(context, caller, author, &String::from_utf8_lossy(&xml)).await?;
    for file in &files {
        let delete =
            DeleteFile { file: UploadName(file.name.clone()), account: Some(AccountJid(author.clone())) };
        match delete.run(context, caller).await {
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files.len())
}

impl Operation for RetractRoomMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.retract", AdminRole::Moderate, OperationEffect::Destroys);
    type Output = RetractedMessage;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).detail(self.id.clone())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<RetractedMessage> {
        require_room_service(context, &self.room)?;
        if let Some(reason) = &self.reason {
            validate_text(reason)?;
        }
        validate_text(&self.id)?;
        let room = EntityKey::Room(self.room.0.clone());
        let archive_id = context.resolve_message_id(&room, self.id.clone()).await?;
        // Their tombstones have no links.
        let versions = read_versions(context, &room, &archive_id).await?;
        let moderate = ElementBuilder::new("moderate", ns::MODERATE).attr("id", &archive_id);
        let mut moderate = moderate.open("retract", ns::RETRACT).close();
        if let Some(reason) = &self.reason {
            moderate = moderate.open("reason", ns::MODERATE).text(reason);
        }
        match context.send_iq(room, IqType::Set, &moderate.build()).await {
            Err(error) if error.kind == ControlErrorKind::NotFound => {
                Err(ControlError::not_found(format!("there is no message {:.64} in {}", self.id, self.room))
                    .with_hint("`stentor room history` shows the ids"))
            }
            result => result,
        }?;
        // An unavailable S3 server must not prevent the removal of the message, so the files come last.
        let deleted = delete_linked_files(context, caller, &versions).await.map_err(|error| {
            error.with_context("the message is removed, but its files may still be online")
        })?;
        Ok(RetractedMessage { done: true, deleted_files: (deleted > 0).then_some(deleted) })
    }

    fn format_output(&self, retracted: &RetractedMessage) -> Vec<String> {
        vec![match retracted.deleted_files {
            Some(count) => format!("the message is removed, with {}", plural(count, "file")),
            None => "the message is removed".to_owned(),
        }]
    }
}

/// Delete all messages in a room's history and archive
///
/// The room keeps its settings, members and subject. Apps keep the messages that they have received.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClearRoomMessages {
    /// The room's address
    pub room: RoomJid,
}

impl Operation for ClearRoomMessages {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.clear-history", AdminRole::Moderate, OperationEffect::Destroys)
            .long_running();
    type Output = DeletedMessageCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<DeletedMessageCount> {
        require_room_service(context, &self.room)?;
        let mut request = ClearRoomHistory { after: LogId(0), before: None };
        let mut deleted = 0;
        loop {
            let room = EntityKey::Room(self.room.0.clone());
            let response = context.send_iq(room, IqType::Set, &request.to_element()).await?;
            let batch = ClearedBatch::decode(response.as_ref()).ok_or_else(ControlError::failed)?;
            deleted += batch.messages;
            let Some(after) = batch.next else { return Ok(DeletedMessageCount { deleted }) };
            caller.report_progress(format!("deleted {}", plural(deleted, "message")));
            request = ClearRoomHistory { after, before: Some(batch.before) };
        }
    }

    fn format_output(&self, DeletedMessageCount { deleted }: &DeletedMessageCount) -> Vec<String> {
        vec![format!("deleted {}", plural(deleted, "message"))]
    }
}

/// The messages of an archive that an operation lists, and their order.
#[derive(Default)]
struct MessageSelection {
    /// The words that each message contains.
    text: String,
    chat: Option<ArchivedChat>,
    is_oldest_first: bool,
}

/// A page of the selected messages. It is short, or empty, if the request has read enough.
async fn find(
    context: &AdminContext,
    owner: EntityKey,
    MessageSelection { text, chat, is_oldest_first }: MessageSelection,
    limit: Option<u16>,
    after: Option<String>,
) -> OperationResult<CursorPage<MessageEntry>> {
    let hosts = context.hosts();
    let mut filter = FullTextFilter::parse(&text).map_err(ControlError::refused)?;
    let limit = limit.map_or(CONTROL_PAGE_ENTRIES_MAX, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
    let start = if is_oldest_first { LogId(0) } else { LogId::END };
    let position = after.map_or(Ok(start.0), |after| after.parse());
    let position =
        position.map_err(|_| ControlError::refused("`after` must be the `next` value of an earlier page"))?;
    let mut position = LogId(position).min(LogId::END);
    let mut entries = Vec::new();
    let mut bytes = 0;
    loop {
        let batch_size = filter.batch_size(ARCHIVE_BATCH_SIZE);
        let (after, before) = if is_oldest_first { (position, LogId::END) } else { (LogId(0), position) };
        let contact = chat.as_ref().map(ArchivedChat::contact);
        let log = StoreQuery::LogBetween {
            contact,
            after,
            before,
            is_backward: !is_oldest_first,
            limit: batch_size,
        };
        let results =
            context.read(owner.clone(), vec![ArchiveIds::query(&owner), filter.throttle(log)]).await?;
        let [QueryResult::Record(key), QueryResult::Log(rows)] = &results[..] else {
            return Err(ControlError::failed());
        };
        let ids = ArchiveIds::from_record(key.as_ref());
        for row in rows {
            if entries.len() >= limit || bytes > ARCHIVE_PAGE_BYTES {
                return Ok(CursorPage::from_entries(entries, Some(position.0.to_string())));
            }
            position = row.id;
            if chat.as_ref().is_none_or(|chat| chat.contains(row, &hosts))
                && let Some(found) = ArchivedMessage::from_row(row)
                && filter.matches(&found.stanza)
            {
                entries.push(MessageEntry::new(ids.id_for(row), found));
                bytes += row.value.len();
            }
        }
        let is_end = rows.len() < batch_size as usize;
        if is_end || !filter.consume_budget(rows) {
            return Ok(CursorPage::from_entries(entries, (!is_end).then(|| position.0.to_string())));
        }
    }
}

fn lines(page: &CursorPage<MessageEntry>) -> Vec<String> {
    let row = |MessageEntry { id, message, .. }: &MessageEntry| {
        vec![message.time.clone(), id.clone(), message.from.clone().unwrap_or_default(), message.shown_text()]
    };
    crate::cli::table(&["TIME", "ID", "FROM", "TEXT"], &page.entries.iter().map(row).collect::<Vec<_>>())
}

/// Show one message of a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowRoomMessage {
    /// The room's address
    pub room: RoomJid,
    /// The message's id, as `stentor room history` shows it
    #[arg(allow_hyphen_values = true)]
    pub id: String,
}

impl Operation for ShowRoomMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.message", AdminRole::Moderate, OperationEffect::Discloses);
    type Output = MessageEntry;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).detail(self.id.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<MessageEntry> {
        require_room_service(context, &self.room)?;
        let archive = ArchiveReader::open(context, EntityKey::Room(self.room.0.clone())).await?;
        let missing =
            || ControlError::not_found(format!("there is no message {:.64} in {}", self.id, self.room));
        archive.by_id(&self.id).await?.ok_or_else(missing)
    }

    fn format_output(&self, entry: &MessageEntry) -> Vec<String> {
        vec![line(entry)]
    }
}
