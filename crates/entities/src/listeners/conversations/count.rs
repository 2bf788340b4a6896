//! Counts a chat from its newest entry backward, until it has the last message and meets one that is read.
//!
//! A message is read if the person has answered behind it, or has marked it or a later one (XEP-0333, XEP-0490).
//! Receipts, reactions and corrections are no messages, and a retracted one is gone.

use super::records::Chat;
use crate::archive::Ids;
use crate::mail::entry::{Entry, Way};
use crate::protocol::conversations::Folder;
use crate::stanza::notable::notable_message;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{LogId, LogRow};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, MessageType, Stanza, ns};

/// The highest count. Apps show it as "999+".
const UNREAD_MAX: u64 = 999;
/// Entries that are read for one chat. Reactions and receipts stand between its messages.
const ENTRIES_MAX: usize = 10_000;
/// XEP-0308.
const CORRECT: &str = "urn:xmpp:message-correct:0";

/// The message that a marker says was read (XEP-0333).
pub(super) fn displayed(message: &Stanza) -> Option<String> {
    id_in(message, "displayed", ns::MARKERS)
}

/// The same for an item of the account's node (XEP-0490).
pub(super) fn synchronised(displayed: &Element) -> Option<String> {
    Some(displayed.child("stanza-id", ns::STANZA_IDS)?.attribute("id")?.to_owned())
}

fn id_in(message: &Stanza, name: &str, namespace: &str) -> Option<String> {
    Some(message.child(name, namespace)?.attribute("id")?.to_owned())
}

/// A count that is under way.
pub(super) struct Count {
    chat: Chat,
    /// The last message before this count.
    previous: u64,
    /// The ids in read marks, and the entries that those of the archive name.
    marks: BTreeSet<String>,
    marked: BTreeSet<LogId>,
    /// Ids with their authors, and the entry that corrects each. `None` is a retraction.
    changed: BTreeMap<(Option<BareJid>, String), Option<LogId>>,
    own: BareJid,
    is_read: bool,
    entries: usize,
}

impl Count {
    pub(super) fn new(chat: Chat, marks: BTreeSet<String>, ids: &Ids, own: &BareJid) -> Self {
        let marked = marks.iter().filter_map(|id| ids.parse(id)).collect();
        let (previous, chat) = (chat.last, Chat { last: 0, behind: 0, ..chat });
        Self {
            chat,
            previous,
            marks,
            marked,
            changed: BTreeMap::new(),
            own: own.clone(),
            is_read: false,
            entries: 0,
        }
    }

    /// Takes the next older entry. Returns true if the count needs no further one.
    pub(super) fn take(&mut self, row: &LogRow) -> bool {
        self.entries += 1;
        if let Some(entry) =
            Entry::parse(&row.value).ok().filter(|it| it.is_archived || matches!(it.way, Way::Said(_)))
        {
            self.count(row.id, &entry);
        }
        self.chat.last != 0 && self.is_read || self.chat.behind >= UNREAD_MAX || self.entries >= ENTRIES_MAX
    }

    fn count(&mut self, id: LogId, entry: &Entry) {
        let message = &entry.stanza;
        // The other side of a chat needs no name.
        let author = match &entry.way {
            Way::Said(by) => Some(by.clone()),
            _ if matches!(message.message_type(), MessageType::Error | MessageType::Groupchat) => return,
            Way::In(_) => None,
            Way::Out(_) | Way::Own(..) => Some(self.own.clone()),
        };
        let is_own = author.as_ref() == Some(&self.own);
        let names = [message.id().map(str::to_owned), id_in(message, "origin-id", ns::STANZA_IDS)];
        let names = || names.iter().flatten();
        let is_marked = self.marked.contains(&id)
            || entry.alias.as_deref().is_some_and(|alias| self.marks.contains(alias))
            || !is_own && names().any(|name| self.marks.contains(name));
        if is_marked || id.0 <= self.chat.read {
            self.read_up_to(id);
        }
        self.marks.extend(displayed(message).filter(|_| is_own));
        if let Some(retracted) = id_in(message, "retract", ns::RETRACT) {
            self.changed.insert((author, retracted), None);
        } else if let Some(corrected) = id_in(message, "replace", CORRECT) {
            self.changed.entry((author, corrected)).or_insert(Some(id));
        } else if notable_message(message).is_some() {
            if is_own {
                self.read_up_to(id);
            }
            let change = names().find_map(|name| self.changed.get(&(author.clone(), name.clone())));
            let Some(shown) = change.copied().unwrap_or(Some(id)) else { return };
            if self.chat.last == 0 {
                (self.chat.last, self.chat.at, self.chat.shown) = (id.0, entry.at, shown.0);
            }
            self.chat.behind += u64::from(!self.is_read);
        }
    }

    fn read_up_to(&mut self, id: LogId) {
        self.is_read = true;
        if id.0 > self.chat.read {
            (self.chat.read, self.chat.is_flagged) = (id.0, false);
        }
    }

    /// The chat, unless it has no message any more. A new message brings it back from the archived ones.
    pub(super) fn finish(mut self, room: Option<&BareJid>) -> Option<Chat> {
        if let Some(room) = room.filter(|_| self.chat.last != 0) {
            self.chat.last = super::rooms::place_of(room, self.chat.last);
        }
        if self.chat.last > self.previous && self.chat.folder == Folder::Archive {
            self.chat.folder = Folder::Inbox;
        }
        Some(self.chat).filter(|chat| chat.last != 0)
    }
}
