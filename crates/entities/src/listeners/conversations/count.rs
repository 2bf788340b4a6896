//! Counts a chat from its newest entry backward, until it has the last message and meets one that is read.
//!
//! A message is read if the person has replied after it, or has marked it or a later one (XEP-0333, XEP-0490).
//! Receipts, reactions and corrections do not count as messages, and neither does a retracted one.

use super::records::ChatRecord;
use crate::archive::ArchiveIdCipher;
use crate::delivery::entry::{EntryDirection, LogEntry};
use crate::protocol::conversations::ChatFolder;
use crate::stanza::notification_filter::message_notification_kind;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{LogId, LogRow};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, MessageType, Stanza, ns};

/// The highest count. Apps show it as "999+".
const UNREAD_MAX: u64 = 999;
/// Entries that are read for one chat. Reactions and receipts stand between its messages.
const ENTRIES_MAX: usize = 10_000;
/// XEP-0308.
const CORRECTION_NS: &str = "urn:xmpp:message-correct:0";

/// The id of the message that a marker says was read (XEP-0333).
pub(super) fn displayed_marker_id(message: &Stanza) -> Option<String> {
    child_id(message, "displayed", ns::MARKERS)
}

/// The id of the message that an item of the account's node says was read (XEP-0490).
pub(super) fn synced_marker_id(item: &Element) -> Option<String> {
    Some(item.child("stanza-id", ns::STANZA_IDS)?.attribute("id")?.to_owned())
}

fn child_id(message: &Stanza, name: &str, namespace: &str) -> Option<String> {
    Some(message.child(name, namespace)?.attribute("id")?.to_owned())
}

/// The state of a running count of one chat's unread messages.
pub(super) struct UnreadCounter {
    chat: ChatRecord,
    /// The last message before this count.
    previous: u64,
    /// The ids in read markers, and the entries that the archive ids among them name.
    markers: BTreeSet<String>,
    marked: BTreeSet<LogId>,
    /// Ids with their authors, and the entry that corrects each. `None` is a retraction.
    changed: BTreeMap<(Option<BareJid>, String), Option<LogId>>,
    own: BareJid,
    is_read: bool,
    entries: usize,
}

impl UnreadCounter {
    pub(super) fn new(
        chat: ChatRecord,
        markers: BTreeSet<String>,
        cipher: &ArchiveIdCipher,
        own: &BareJid,
    ) -> Self {
        let marked = markers.iter().filter_map(|id| cipher.decode(id)).collect();
        let previous = chat.last;
        let chat = ChatRecord { last: 0, behind: 0, ..chat };
        Self {
            chat,
            previous,
            markers,
            marked,
            changed: BTreeMap::new(),
            own: own.clone(),
            is_read: false,
            entries: 0,
        }
    }

    /// Processes the next older entry. Returns true if the count needs no further one.
    pub(super) fn process_row(&mut self, row: &LogRow) -> bool {
        self.entries += 1;
        if let Some(entry) = LogEntry::parse(&row.value)
            .ok()
            .filter(|entry| entry.is_archived || matches!(entry.direction, EntryDirection::Groupchat(_)))
        {
            self.count_entry(row.id, &entry);
        }
        self.chat.last != 0 && self.is_read || self.chat.behind >= UNREAD_MAX || self.entries >= ENTRIES_MAX
    }

    fn count_entry(&mut self, id: LogId, entry: &LogEntry) {
        let message = &entry.stanza;
        // The other side of a chat needs no name.
        let author = match &entry.direction {
            EntryDirection::Groupchat(by) => Some(by.clone()),
            _ if matches!(message.message_type(), MessageType::Error | MessageType::Groupchat) => return,
            EntryDirection::In(_) => None,
            EntryDirection::Out(_) | EntryDirection::ToSelf(..) => Some(self.own.clone()),
        };
        let is_own = author.as_ref() == Some(&self.own);
        let names = [message.id().map(str::to_owned), child_id(message, "origin-id", ns::STANZA_IDS)];
        let names = || names.iter().flatten();
        let is_marked = self.marked.contains(&id)
            || entry.alias.as_deref().is_some_and(|alias| self.markers.contains(alias))
            || !is_own && names().any(|name| self.markers.contains(name));
        if is_marked || id.0 <= self.chat.read {
            self.mark_read_up_to(id);
        }
        if is_own {
            self.markers.extend(displayed_marker_id(message));
        }
        if let Some(retracted) = child_id(message, "retract", ns::RETRACT) {
            self.changed.insert((author, retracted), None);
        } else if let Some(corrected) = child_id(message, "replace", CORRECTION_NS) {
            self.changed.entry((author, corrected)).or_insert(Some(id));
        } else if message_notification_kind(message).is_some() {
            if is_own {
                self.mark_read_up_to(id);
            }
            let change = names().find_map(|name| self.changed.get(&(author.clone(), name.clone())));
            let Some(shown) = change.copied().unwrap_or(Some(id)) else { return };
            if self.chat.last == 0 {
                self.chat.last = id.0;
                self.chat.at = entry.at;
                self.chat.shown = shown.0;
            }
            self.chat.behind += u64::from(!self.is_read);
        }
    }

    fn mark_read_up_to(&mut self, id: LogId) {
        self.is_read = true;
        if id.0 > self.chat.read {
            self.chat.read = id.0;
            self.chat.is_flagged = false;
        }
    }

    /// The chat, unless it has no message any more. A new message brings it back from the archived ones.
    pub(super) fn finish(mut self, room: Option<&BareJid>) -> Option<ChatRecord> {
        if self.chat.last != 0
            && let Some(room) = room
        {
            self.chat.last = super::rooms::sort_position(room, self.chat.last);
        }
        if self.chat.last > self.previous && self.chat.folder == ChatFolder::Archive {
            self.chat.folder = ChatFolder::Inbox;
        }
        Some(self.chat).filter(|chat| chat.last != 0)
    }
}
