//! `stentor room message`, and the store queries that find single messages in an archive.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::archive::aliases;
use stentor_entity_core::{ArchiveIds, ArchivedMessage};

use super::history::MessageEntry;
use super::rooms::require_room_service;
use crate::inputs::RoomJid;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Show one message of a room
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RoomMessage {
    /// The room's address
    pub room: RoomJid,
    /// The message's id, as `stentor room history` shows it
    #[arg(allow_hyphen_values = true)]
    pub id: String,
}

impl Operation for RoomMessage {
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

/// A message as text for people.
pub(super) fn line(MessageEntry { message, .. }: &MessageEntry) -> String {
    format!("{}  {}: {}", message.time, message.from.as_deref().unwrap_or_default(), message.shown_text())
}

/// Reads the archive of an account or a room from the store.
pub(super) struct ArchiveReader<'a> {
    context: &'a AdminContext,
    owner: EntityKey,
    ids: ArchiveIds,
}

impl<'a> ArchiveReader<'a> {
    pub(super) async fn open(context: &'a AdminContext, owner: EntityKey) -> OperationResult<Self> {
        let results = context.read(owner.clone(), vec![ArchiveIds::query(&owner)]).await?;
        let [QueryResult::Record(key)] = &results[..] else { return Err(ControlError::failed()) };
        Ok(Self { context, owner, ids: ArchiveIds::from_record(key.as_ref()) })
    }

    /// The message that clients know by this id.
    pub(super) async fn by_id(&self, id: &str) -> OperationResult<Option<MessageEntry>> {
        let mut entry = self.ids.entry_of(id);
        if entry.is_none() && aliases::is_valid(id) {
            let results =
                self.context.read(self.owner.clone(), vec![aliases::query(vec![id.into()])]).await?;
            if let [QueryResult::Records(records)] = &results[..] {
                entry = records.first().and_then(aliases::parse_entry_id);
            }
        }
        let Some(entry) = entry else { return Ok(None) };
        Ok(self.between(None, entry, entry.next(), 1).await?.pop())
    }

    /// The messages among the last `limit` entries from `first` until before `end`, newest first. With a contact, only
    /// those that were exchanged with that address, or that it has written in a room.
    pub(super) async fn between(
        &self,
        contact: Option<Box<str>>,
        first: LogId,
        end: LogId,
        limit: u32,
    ) -> OperationResult<Vec<MessageEntry>> {
        let after = LogId(first.0.saturating_sub(1));
        let query = StoreQuery::LogBetween { contact, after, before: end, is_backward: true, limit };
        let results = self.context.read(self.owner.clone(), vec![query]).await?;
        let [QueryResult::Log(rows)] = &results[..] else { return Err(ControlError::failed()) };
        let mut entries = Vec::new();
        for row in rows {
            let Some(found) = ArchivedMessage::from_row(row) else { continue };
            entries.push(MessageEntry::new(self.ids.id_for(row), found));
        }
        Ok(entries)
    }
}
