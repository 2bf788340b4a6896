//! The archive of an account or a room, as operators read it.

use crate::archive::{ArchiveIdCipher, ID_KEY_RECORD, aliases};
use crate::delivery::entry::{EntryDirection, LogEntry, contact, has_own_chat};
use crate::delivery::first_id_at;
use crate::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use crate::{Hosts, account_model, protocol, room_model};
use stentor_engine::{EntityKey, LogId, LogRow, StoreQuery, StoredRecord};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// A message in an archive.
#[derive(Clone, Debug)]
pub struct ArchivedMessage {
    /// When it was archived, as XEP-0082 writes times.
    pub time: String,
    /// The message, as it was sent.
    pub stanza: Stanza,
    /// In a room: the author's own address.
    pub author: Option<BareJid>,
}

impl ArchivedMessage {
    /// The message of a log entry. `None` if the entry is not in the archive.
    pub fn from_row(row: &LogRow) -> Option<Self> {
        let entry = LogEntry::from_row(row).ok().filter(|entry| entry.is_archived)?;
        let mut stanza = entry.stanza;
        let author = if let EntryDirection::Groupchat(by) = entry.direction { Some(by) } else { None };
        protocol::strip(&mut stanza).ok()?;
        Some(Self { time: timestamp(entry.at), stanza, author })
    }
}

/// The messages of an account's archive with one other address, as the list of chats names it.
#[derive(Clone, Debug)]
pub struct ArchivedChat(Jid);

impl ArchivedChat {
    /// The chat to which a message from this address belongs.
    pub fn new(with: &Jid, hosts: &Hosts) -> Self {
        Self(if has_own_chat(with, hosts) { with.clone() } else { with.to_bare().to_jid() })
    }

    /// The contact under which the log has the chat's entries. The occupants of a room share one.
    pub fn contact(&self) -> Box<str> {
        contact(&self.0)
    }

    /// True if an entry of the log belongs to the chat.
    pub fn contains(&self, row: &LogRow, hosts: &Hosts) -> bool {
        LogEntry::from_row(row).is_ok_and(|entry| entry.is_in_chat(&self.0, hosts))
    }
}

/// The ids by which clients know the messages of one archive.
#[derive(Debug)]
pub struct ArchiveIds(ArchiveIdCipher);

impl ArchiveIds {
    /// The query for the key with which the archive's ids are encrypted.
    pub fn query(owner: &EntityKey) -> StoreQuery {
        let collection = if matches!(owner, EntityKey::Room(_)) {
            room_model::collection::ROOM
        } else {
            account_model::collection::STATE
        };
        StoreQuery::Record { collection, key: ID_KEY_RECORD.into() }
    }

    /// Restores the key from the queried record.
    pub fn from_record(record: Option<&StoredRecord>) -> Self {
        Self(record.map(|record| ArchiveIdCipher::recover(&record.value)).unwrap_or_default())
    }

    /// The entry that has this id. `None` if the archive never issued it, as with the id of an imported message.
    pub fn entry_of(&self, id: &str) -> Option<LogId> {
        self.0.decode(id)
    }

    /// The id that this server gives an entry, also if it was imported with another one.
    pub fn own_id(&self, entry: LogId) -> String {
        self.0.encode(entry)
    }

    /// The id of an entry.
    pub fn id_for(&self, row: &LogRow) -> String {
        aliases::public_id(row, &self.0)
    }
}

/// The first log id of this time. `None` if the text is not a time in the format of XEP-0082.
pub fn first_log_id_at(time: &str) -> Option<LogId> {
    parse_timestamp(time).map(|(unix, _)| first_id_at(unix))
}
