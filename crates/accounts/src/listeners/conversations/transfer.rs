//! The export and the import of the boxes, mutes and unread flags of chats. The rest of the list is counted from the archive.
//!
//! A chat has no record until it is counted, so its imported properties are stored apart until then.

use super::ConversationView;
use super::records::{BY_ADDRESS, ChatRecord};
use super::refresh::{BATCH_SIZE, log_rows};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Collection, LogId, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::conversations::ChatFolder;
use stentor_entity_core::state::stored;
use stentor_entity_core::transfer::{ExportStage, ImportResult, invalid_address};
use stentor_transfer::TransferRecord;
use stentor_xmpp::Jid;

/// Each [`ImportedChat`] under the name of its chat.
const IMPORTED: Collection = Collection("imported");

/// If a chat is in both collections, the later record replaces the earlier one.
pub(super) const EXPORTED: &[ExportStage] =
    &[ExportStage::Records(BY_ADDRESS, export), ExportStage::Records(IMPORTED, export)];

/// The properties of a chat that an export contains. A stored [`ChatRecord`] has the same fields.
#[derive(Serialize, Deserialize)]
pub(super) struct ImportedChat {
    folder: ChatFolder,
    /// In milliseconds since 1970 UTC.
    muted_until: u64,
    /// The time of the last message, in milliseconds since 1970 UTC.
    at: u64,
    /// True if the user has marked the chat as unread.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_flagged: bool,
}

impl ImportedChat {
    /// The query for the imported properties of the chat with this name.
    pub(super) fn query(chat: &str) -> StoreQuery {
        StoreQuery::RecordsByKey { collection: IMPORTED, keys: [chat.into()].into_iter().collect() }
    }

    /// Parses the result of `query`.
    pub(super) fn from_rows(query_result: Option<&QueryResult>) -> Option<Self> {
        let Some(QueryResult::Records(records)) = query_result else { return None };
        stored::decode(&records.first()?.value)
    }
}

/// The transfer record of a chat, if it has a box, a mute or a flag. `None` if the stored record cannot be read.
fn export(record: &StoredRecord) -> Option<Vec<(u64, TransferRecord)>> {
    let ImportedChat { folder, muted_until, at, is_flagged } = stored::decode(&record.value)?;
    if folder == ChatFolder::Inbox && muted_until == 0 && !is_flagged {
        return Some(Vec::new());
    }
    let with = record.key.to_string();
    let folder = folder.name().to_owned();
    Some(vec![(0, TransferRecord::Chat { with, folder, muted_until, at, is_flagged })])
}

impl ConversationView<'_> {
    /// Stores the imported properties of a chat. Its mute applies at once.
    pub(super) fn import_chat(
        &mut self,
        with: &str,
        folder: &str,
        muted_until: u64,
        at: u64,
        is_flagged: bool,
    ) -> ImportResult {
        if !self.hosts().get(self.jid().domain()).is_some_and(|host| host.has_archive()) {
            return Err("the domain has no archive: set archive = true".to_owned());
        }
        Jid::parse(super::rooms::room_for_chat(with).unwrap_or(with)).map_err(invalid_address)?;
        let folder = ChatFolder::parse(folder).ok_or_else(|| "the box is unknown".to_owned())?;
        let record = stored::encode(&ImportedChat { folder, muted_until, at, is_flagged });
        self.out.put(IMPORTED, with, record);
        let unix = self.now.unix;
        self.record_mute(with, Some(muted_until).filter(|until| *until > unix));
        self.ensure_summary();
        self.put_summary();
        // The first refresh counts all chats anyway.
        if self.summary.as_ref().is_some_and(|summary| summary.cursor > 0) {
            self.record_change(with.into());
        }
        Ok(())
    }

    /// Marks these entries as read, as all imported history is. They were offline messages when they were imported.
    pub(super) fn mark_imported_as_read(&mut self, mut entries: Vec<u64>) {
        entries.sort_unstable();
        let later = entries.split_off(entries.len().min(BATCH_SIZE as usize));
        let query = |id: &u64| StoreQuery::LogAfter { after: LogId(id.saturating_sub(1)), limit: 1 };
        let is_reading = self.query(entries.iter().map(query).collect(), move |view, results| {
            let rows = results.into_iter().flat_map(|result| log_rows(Some(result)));
            let found = rows
                .filter(|row| entries.contains(&row.id.0))
                .filter_map(|row| LogEntry::from_row(&row).ok());
            let newest: BTreeMap<_, _> = found
                .filter(|entry| entry.is_archived)
                .filter_map(|entry| Some((view.chat_of(&entry)?, entry.alias?)))
                .collect();
            for (chat, alias) in newest {
                view.record_chat_marker(chat, &alias);
            }
            if !later.is_empty() {
                view.mark_imported_as_read(later);
            }
        });
        if !is_reading {
            self.out.limit_reached("The account is busy, so an imported chat may stay unread in the list.");
        }
    }

    /// Moves imported properties into the record of their chat, which has just been counted.
    pub(super) fn apply_imported(&mut self, imported: &ImportedChat, chat: &mut ChatRecord) {
        let has_left_archive = imported.folder == ChatFolder::Archive && chat.at > imported.at;
        chat.folder = if has_left_archive { ChatFolder::Inbox } else { imported.folder };
        chat.muted_until = imported.muted_until;
        // A later message is either unread itself, or the user's reply.
        chat.is_flagged |= imported.is_flagged && chat.at <= imported.at;
        self.out.delete(IMPORTED, &*chat.with);
    }
}
