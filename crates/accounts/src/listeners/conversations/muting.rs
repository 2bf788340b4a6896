//! The chats that the person has muted. Each chat's record has its own time. A notification cannot wait for the store,
//! so the muted chats are also listed in one record that is loaded with the account.
//!
//! That list also keeps the mute of a chat that has no record, because its messages were retracted or have expired.

use super::ConversationView;
use super::rooms::room_chat_name;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::stanza::limit;
use stentor_entity_core::state::stored;
use stentor_xmpp::{MessageType, Stanza, StanzaError};

/// The record of [`MutedChats`] in the collection `state`.
pub(super) const MUTED_RECORD: &str = "muted chats";
/// Chats that are muted at the same time.
const MUTED_MAX: usize = 1_000;

/// The names of the muted chats, each with the end of that, in milliseconds since 1970 UTC.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct MutedChats {
    until: BTreeMap<Box<str>, u64>,
}

impl MutedChats {
    /// True if the chat of a received stanza is muted at this time.
    pub(super) fn contains(&self, stanza: &Stanza, unix: u64) -> bool {
        let Some(from) = stanza.from() else { return false };
        if self.until.is_empty() {
            return false;
        }
        let is_muted = |chat: &str| self.has_chat(chat, unix);
        let is_groupchat = stanza.message_type() == MessageType::Groupchat;
        let is_private = !is_groupchat && !from.is_bare();
        is_muted(from.bare())
            || if is_private { is_muted(from.as_str()) } else { is_muted(&room_chat_name(from.bare())) }
    }

    /// True if the chat with this name is muted at this time.
    pub(super) fn has_chat(&self, chat: &str, unix: u64) -> bool {
        self.end_of(chat) > unix
    }

    /// The end of a chat's mute, in milliseconds since 1970 UTC. Zero if it has none.
    pub(super) fn end_of(&self, chat: &str) -> u64 {
        self.until.get(chat).copied().unwrap_or(0)
    }

    fn has_room_for(&self, chat: &str, unix: u64) -> bool {
        self.until.iter().filter(|(name, until)| ***name != *chat && **until > unix).count() < MUTED_MAX
    }
}

impl ConversationView<'_> {
    /// Checks that this chat can be muted.
    pub(super) fn check_mute_limit(&self, chat: &str) -> Result<(), StanzaError> {
        if self.muted.has_room_for(chat, self.now.unix) {
            Ok(())
        } else {
            Err(limit::quota("muted chats", MUTED_MAX))
        }
    }

    /// Records until when a chat is muted. `None` if it is not.
    pub(super) fn record_mute(&mut self, chat: &str, until: Option<u64>) {
        let unix = self.now.unix;
        if self.muted.until.get(chat).copied() == until
            || until.is_some() && !self.muted.has_room_for(chat, unix)
        {
            return;
        }
        let muted = &mut self.muted.until;
        muted.retain(|name, until| **name != *chat && *until > unix);
        muted.extend(until.map(|until| (chat.into(), until)));
        let record = stored::encode(&self.muted);
        self.out.put(STATE, MUTED_RECORD, record);
    }
}
