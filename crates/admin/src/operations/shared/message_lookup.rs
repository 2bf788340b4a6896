//! The store queries that find single messages in an archive.

use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::reports::entry_query;
use stentor_entity_core::archive::aliases;
use stentor_entity_core::{ArchiveIds, ArchivedMessage};

use super::archive_entries::MessageEntry;
use crate::{AdminContext, ControlError, OperationResult};

/// A message as text for people.
pub(crate) fn line(MessageEntry { message, .. }: &MessageEntry) -> String {
    format!("{}  {}: {}", message.time, message.from.as_deref().unwrap_or_default(), message.shown_text())
}

/// Reads the archive of an account or a room from the store.
pub(crate) struct ArchiveReader<'a> {
    context: &'a AdminContext,
    owner: EntityKey,
    ids: ArchiveIds,
}

impl<'a> ArchiveReader<'a> {
    pub(crate) async fn open(context: &'a AdminContext, owner: EntityKey) -> OperationResult<Self> {
        let results = context.read(owner.clone(), vec![ArchiveIds::query(&owner)]).await?;
        let [QueryResult::Record(key)] = &results[..] else { return Err(ControlError::failed()) };
        Ok(Self { context, owner, ids: ArchiveIds::from_record(key.as_ref()) })
    }

    /// The message that clients know by this id.
    pub(crate) async fn by_id(&self, id: &str) -> OperationResult<Option<MessageEntry>> {
        let Some(row) = self.row(id).await? else { return Ok(None) };
        Ok(ArchivedMessage::from_row(&row).map(|found| MessageEntry::new(self.ids.id_for(&row), found)))
    }

    /// The log entry that clients know by this id. It need not be archived.
    pub(crate) async fn row(&self, id: &str) -> OperationResult<Option<LogRow>> {
        let mut entry = self.ids.entry_of(id);
        if entry.is_none() && aliases::is_valid(id) {
            let results =
                self.context.read(self.owner.clone(), vec![aliases::query(vec![id.into()])]).await?;
            if let [QueryResult::Records(records)] = &results[..] {
                entry = records.first().and_then(aliases::parse_entry_id);
            }
        }
        let Some(entry) = entry else { return Ok(None) };
        let mut results = self.context.read(self.owner.clone(), vec![entry_query(entry)]).await?;
        let Some(QueryResult::Log(rows)) = results.pop() else { return Err(ControlError::failed()) };
        Ok(rows.into_iter().next())
    }

    /// The messages among the last `limit` entries from `first` until before `end`, newest first. With a contact, only
    /// those that were exchanged with that address, or that it has written in a room.
    pub(crate) async fn between(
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
