//! Counts a chat from its newest entry backward, until it has the last message and meets one that is read.
//!
//! A message is read if the person has replied after it, or has marked it or a later one (XEP-0333, XEP-0490).
//! Imported history is read too. Receipts, reactions and corrections do not count as messages, and neither does a
//! retracted one, or one in a room's log that the account would not deliver.

use super::ConversationView;
use super::records::ChatRecord;
use crate::user::sender_ids;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{LogId, LogRow};
use stentor_entity_core::archive::ArchiveIdCipher;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, has_own_chat};
use stentor_entity_core::protocol::conversations::ChatFolder;
use stentor_entity_core::stanza::message_kind::read_marker_id;
use stentor_entity_core::stanza::notification_filter::{
    corrected_id, is_mediated_invitation, message_notification_kind, retracted_id,
};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, MessageType, Stanza, ns};

/// The highest count. Apps show it as "999+".
const UNREAD_MAX: u64 = 999;
/// Entries that are read for one chat. Reactions and receipts stand between its messages.
const ENTRIES_MAX: usize = 10_000;

/// The id of the message that an item of the account's node says was read (XEP-0490).
pub(super) fn synced_marker_id(item: &Element) -> Option<String> {
    Some(item.child("stanza-id", ns::STANZA_IDS)?.attribute("id")?.to_owned())
}

/// True for the response with which the person declines an invitation to a room.
fn is_decline(message: &Stanza) -> bool {
    message.child("x", ns::MUC_USER).is_some_and(|x| x.child("decline", ns::MUC_USER).is_some())
}

/// True for a message with which the person accepts or rejects a call (XEP-0353, XEP-0482).
fn is_call_response(message: &Stanza) -> bool {
    message.children().any(|child| {
        matches!(child.namespace, "urn:xmpp:jingle-message:0" | "urn:xmpp:call-invites:0")
            && matches!(child.name, "proceed" | "accept" | "reject")
    })
}

/// The state of a running count of one chat's unread messages.
pub(super) struct UnreadCounter {
    chat: ChatRecord,
    /// The last message before this count.
    previous: u64,
    /// The ids in read markers, and the entries that the archive ids among them name.
    markers: BTreeSet<String>,
    marked: BTreeSet<LogId>,
    cipher: ArchiveIdCipher,
    /// Ids with their authors, and the entry that corrects each. `None` is a retraction.
    changed: BTreeMap<(Option<BareJid>, String), Option<LogId>>,
    /// The other chats whose entries the log has under the same contact: a room, and the occupants in it.
    other_chats: BTreeSet<Box<str>>,
    /// True if the chat's last message belongs to one of them. Below format level 4, they were all one chat.
    is_split: bool,
    /// A room's invitations up to this entry were taken up, and are no messages of the chat.
    taken_up: LogId,
    /// The newest entry that a marker names.
    newest_marked: Option<LogId>,
    /// Until it has found a marked entry, the count goes on down to this one, also past a reply.
    marker_search_end: Option<LogId>,
    is_read: bool,
    entries: usize,
}

impl UnreadCounter {
    pub(super) fn new(
        view: &ConversationView<'_>,
        chat: ChatRecord,
        markers: BTreeSet<String>,
        taken_up: LogId,
        marker_search_end: Option<LogId>,
    ) -> Self {
        let cipher = view.archive_ids(&chat.with);
        let marked = markers.iter().filter_map(|id| cipher.decode(id)).collect();
        let previous = chat.last;
        let chat = ChatRecord { last: 0, shown: 0, behind: 0, ..chat };
        Self {
            chat,
            previous,
            markers,
            marked,
            cipher,
            changed: BTreeMap::new(),
            other_chats: BTreeSet::new(),
            is_split: false,
            taken_up,
            newest_marked: None,
            marker_search_end,
            is_read: false,
            entries: 0,
        }
    }

    /// Processes the next older entry. Returns true if the count needs no further one.
    pub(super) fn process_row(&mut self, view: &ConversationView<'_>, row: &LogRow) -> bool {
        if view.gap_at(&self.chat.with, row.id).is_some() {
            return false;
        }
        self.entries += 1;
        match LogEntry::from_row(row) {
            Ok(entry) if matches!(entry.direction, EntryDirection::Groupchat(_)) => {
                self.count_entry(view, row.id, &entry)
            }
            Ok(entry) if entry.is_archived => match view.chat_of(&entry) {
                Some(other) if other != self.chat.with => {
                    self.is_split |= row.id.0 == self.previous;
                    self.other_chats.insert(other);
                }
                _ => self.count_entry(view, row.id, &entry),
            },
            _ => {}
        }
        let seeks_marker =
            self.newest_marked.is_none() && self.marker_search_end.is_some_and(|end| end < row.id);
        let is_complete = self.chat.last != 0 && self.is_read && !seeks_marker;
        is_complete || self.chat.behind >= UNREAD_MAX || self.entries >= ENTRIES_MAX
    }

    fn count_entry(&mut self, view: &ConversationView<'_>, id: LogId, entry: &LogEntry) {
        let message = &entry.stanza;
        // The other side of a chat needs no name.
        let author = match &entry.direction {
            EntryDirection::Groupchat(by) => Some(by.clone()),
            _ if message.message_type() == MessageType::Error => return self.note_error(view, message),
            _ if message.message_type() == MessageType::Groupchat => return,
            EntryDirection::In(_) => None,
            EntryDirection::Out(_) | EntryDirection::ToSelf(..) => Some(view.jid().clone()),
        };
        let is_own = author.as_ref() == Some(view.jid());
        let mut names = sender_ids(message);
        let is_marked = self.marked.contains(&id)
            || entry.alias.as_deref().is_some_and(|alias| self.markers.contains(alias))
            || !is_own && names.iter().any(|name| self.markers.contains(name));
        if is_marked {
            self.newest_marked.get_or_insert(id);
        }
        let is_response = is_own && (is_decline(message) || is_call_response(message));
        if is_marked || entry.is_read || is_response || id.0 <= self.chat.read {
            self.mark_read_up_to(id);
        }
        if is_own && let Some(marked_id) = read_marker_id(message) {
            self.marked.extend(self.cipher.decode(&marked_id));
            self.markers.insert(marked_id);
        }
        // The account's own log has only messages that have reached it.
        let counts = || match &entry.direction {
            EntryDirection::Groupchat(by) if !is_own => view.counts(message, by),
            _ if id <= self.taken_up && is_mediated_invitation(message) => false,
            _ => message_notification_kind(message).is_some(),
        };
        if let Some(retracted) = retracted_id(message) {
            self.changed.insert((author, retracted), None);
        } else if let Some(corrected) = corrected_id(message) {
            // Some clients name the last correction instead of the original.
            names.push(corrected.clone());
            let latest = self.latest_version(id, author.as_ref(), names);
            self.changed.insert((author, corrected), latest);
        } else if counts() {
            if is_own {
                self.mark_read_up_to(id);
            }
            let Some(shown) = self.latest_version(id, author.as_ref(), names) else { return };
            if self.chat.last == 0 {
                self.chat.last = id.0;
                self.chat.at = entry.at;
                self.chat.shown = shown.0;
            }
            self.chat.behind += u64::from(!self.is_read);
        }
    }

    /// A private message that a room has refused counts like a retracted one. Its nickname may not even exist.
    fn note_error(&mut self, view: &ConversationView<'_>, error: &Stanza) {
        let is_from_occupant =
            error.from().is_some_and(|from| !from.is_bare() && has_own_chat(from, view.hosts()));
        if is_from_occupant && let Some(id) = error.id() {
            self.changed.insert((Some(view.jid().clone()), id.to_owned()), None);
        }
    }

    /// The newest correction that names one of these ids, or else the entry `id` itself. `None` if one was retracted.
    fn latest_version(&self, id: LogId, author: Option<&BareJid>, names: Vec<String>) -> Option<LogId> {
        let mut latest = id;
        for name in names {
            if let Some(change) = self.changed.get(&(author.cloned(), name)) {
                latest = latest.max((*change)?);
            }
        }
        Some(latest)
    }

    fn mark_read_up_to(&mut self, id: LogId) {
        self.is_read = true;
        if id.0 > self.chat.read {
            self.chat.read = id.0;
            self.chat.is_flagged = false;
        }
    }

    /// The newest entry that a marker names, among those that the count has met.
    pub(super) fn newest_marked(&self) -> Option<LogId> {
        self.newest_marked
    }

    /// The chats that were part of this one, and now need records of their own.
    pub(super) fn take_split_chats(&mut self) -> BTreeSet<Box<str>> {
        if self.is_split { std::mem::take(&mut self.other_chats) } else { BTreeSet::new() }
    }

    /// The chat, which may have no message. A new message brings it back from the archived ones.
    pub(super) fn finish(mut self, room: Option<&BareJid>) -> ChatRecord {
        if self.chat.last != 0
            && let Some(room) = room
        {
            self.chat.last = super::rooms::sort_position(room, self.chat.last);
        }
        if self.chat.last > self.previous && self.chat.folder == ChatFolder::Archive {
            self.chat.folder = ChatFolder::Inbox;
        }
        self.chat
    }
}
