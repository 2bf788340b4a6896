//! The records of the chat list. A chat and the totals are written together, so a crash counts nothing twice.

use super::ConversationView;
use crate::user::AccountFact;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use stentor_engine::{Collection, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::protocol::conversations::ChatFolder;
use stentor_entity_core::state::stored;
use stentor_xmpp::StanzaCondition;

/// The record of [`ChatListSummary`] in the collection `state`.
pub(super) const SUMMARY: &str = "chats";
/// Each [`ChatRecord`] under its address, and again under its last message.
pub(super) const BY_ADDRESS: Collection = Collection("chats");
const BY_LAST: Collection = Collection("latest");

/// The state of a list.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct ChatListSummary {
    /// The log is summed up as far as this entry.
    pub cursor: u64,
    pub chats: u64,
    pub unread_chats: u64,
    pub unread_messages: u64,
    pub marks: Vec<ReadMarker>,
    /// The chats that have to be counted, besides those with new entries in the log.
    #[serde(rename = "rooms", default, skip_serializing_if = "BTreeSet::is_empty")]
    pub changed: BTreeSet<Box<str>>,
    /// How often the log has lost entries of unknown chats since the unread chats were last counted.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub prunings: u64,
    /// How often all rooms became due for a count since those that are not loaded with the account were last counted.
    /// From format level 6.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub room_recounts: u64,
    /// No direct chat whose last message has expired is left up to this entry.
    #[serde(default, skip_serializing_if = "stored::is_zero")]
    pub expired: u64,
}

/// A read marker that is not counted yet. It names a message by the sender's id, or by that of the archive.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ReadMarker {
    pub with: Box<str>,
    pub id: Box<str>,
}

/// The messages with one address. Messages are named by their entries in the log.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ChatRecord {
    /// The address. That of a subscribed room ends with a slash, and its entries are those of the room's log.
    pub with: Box<str>,
    /// The last message, its time in milliseconds since 1970 UTC, and its last correction or else itself. A
    /// subscribed room without a message has the start of the subscription, and shows entry zero. From format level 6.
    pub last: u64,
    pub at: u64,
    pub shown: u64,
    /// All is read up to this entry.
    pub read: u64,
    /// The number of messages after `read`.
    pub behind: u64,
    /// True if the person has made it unread by hand.
    pub is_flagged: bool,
    pub folder: ChatFolder,
    /// In milliseconds since 1970 UTC.
    pub muted_until: u64,
}

impl ChatRecord {
    /// The other address.
    pub(super) fn address(&self) -> &str {
        super::rooms::room_for_chat(&self.with).unwrap_or(&self.with)
    }

    /// Its key in the order of last messages. Entries of two logs can have the same number.
    fn sort_key(&self) -> String {
        format!(
            "{:016x}{}",
            self.last,
            super::rooms::room_for_chat(&self.with).map_or(String::new(), |room| format!(" {room}"))
        )
    }

    /// False for a subscribed room that is listed although it has no message to show.
    pub(super) fn has_message(&self) -> bool {
        self.shown != 0
    }

    pub(super) fn unread(&self) -> u64 {
        self.behind.max(self.is_flagged.into())
    }

    pub(super) fn muted_until(&self, now: u64) -> Option<u64> {
        Some(self.muted_until).filter(|until| *until > now)
    }

    /// The query for the chats with these names.
    pub(super) fn query(names: impl IntoIterator<Item = Box<str>>) -> StoreQuery {
        StoreQuery::RecordsByKey { collection: BY_ADDRESS, keys: names.into_iter().collect() }
    }

    /// The query for chats whose last message lies between two entries.
    pub(super) fn query_between((after, before): (u64, u64), is_backward: bool, limit: u32) -> StoreQuery {
        let after = Some(format!("{after:016x}~").into());
        let before = Some(format!("{before:016x}").into());
        StoreQuery::RecordsBetween { collection: BY_LAST, after, before, is_backward, limit }
    }

    /// The chats in the result of `query` or `query_between`.
    pub(super) fn from_rows(query_result: Option<&QueryResult>) -> Vec<Self> {
        let Some(QueryResult::Records(records)) = query_result else { return Vec::new() };
        records.iter().filter_map(|record| stored::decode(&record.value)).collect()
    }
}

impl ConversationView<'_> {
    /// The summary, during a request.
    ///
    /// # Errors
    /// The account was removed while the request waited for the store.
    pub(super) fn summary(&mut self) -> Result<&mut ChatListSummary, StanzaCondition> {
        self.summary.as_mut().ok_or(StanzaCondition::ServiceUnavailable)
    }

    pub(super) fn put_summary(&mut self) {
        if let Some(value) = self.summary.as_ref().map(stored::encode) {
            self.out.put(STATE, SUMMARY, value);
        }
    }

    /// Replaces a chat. `None` stands for one that is not in the list. A chat that leaves the list stays muted.
    pub(super) fn put_chat(
        &mut self,
        old: Option<&ChatRecord>,
        new: Option<&ChatRecord>,
    ) -> Result<(), StanzaCondition> {
        self.replace_chat(old, new)?;
        self.put_summary();
        Ok(())
    }

    /// [`Self::put_chat`] for a caller that stores the summary itself, in the same event.
    pub(super) fn replace_chat(
        &mut self,
        old: Option<&ChatRecord>,
        new: Option<&ChatRecord>,
    ) -> Result<(), StanzaCondition> {
        let summary = self.summary()?;
        let change = |total: &mut u64, part: fn(&ChatRecord) -> u64| {
            *total = (*total + new.map_or(0, part)).saturating_sub(old.map_or(0, part));
        };
        change(&mut summary.chats, |_| 1);
        change(&mut summary.unread_chats, |chat| chat.unread().min(1));
        change(&mut summary.unread_messages, ChatRecord::unread);
        if new.map_or(0, ChatRecord::unread) < old.map_or(0, ChatRecord::unread) {
            self.emit(AccountFact::UnreadDecreased);
        }
        if let Some(old) = old.filter(|old| new.is_none_or(|new| new.last != old.last)) {
            self.out.delete(BY_LAST, old.sort_key());
        }
        match (old, new) {
            (Some(old), None) => self.out.delete(BY_ADDRESS, &*old.with),
            (_, Some(new)) if old != Some(new) => {
                self.out.put(BY_ADDRESS, &*new.with, stored::encode(new));
                self.out.put(BY_LAST, new.sort_key(), stored::encode(new));
            }
            _ => {}
        }
        if let Some(new) = new {
            let muted_until = new.muted_until(self.now.unix);
            self.record_mute(&new.with, muted_until);
        }
        Ok(())
    }
}
