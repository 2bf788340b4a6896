//! The archive of an account or a room, as operators read it.

use crate::archive::{IDS, Ids, aliases};
use crate::mail::entry::{Entry, Way};
use crate::mail::first_of;
use crate::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use crate::{protocol, room, user};
use stentor_engine::{Key, LogId, LogRow, Query, Record};
use stentor_xmpp::{BareJid, Stanza};

/// A message in an archive.
#[derive(Clone, Debug)]
pub struct Archived {
    /// When it was archived, as XEP-0082 writes times.
    pub time: String,
    /// The message, as it was sent.
    pub stanza: Stanza,
    /// In a room: the author's own address.
    pub author: Option<BareJid>,
}

impl Archived {
    /// The message of a log entry. `None` if the entry is not in the archive.
    pub fn of(row: &LogRow) -> Option<Self> {
        let entry = Entry::parse(&row.value).ok().filter(|entry| entry.is_archived)?;
        let (mut stanza, author) =
            (entry.stanza, if let Way::Said(by) = entry.way { Some(by) } else { None });
        protocol::strip(&mut stanza).ok()?;
        Some(Self { time: timestamp(entry.at), stanza, author })
    }
}

/// The ids by which clients know the messages of one archive.
#[derive(Debug)]
pub struct ArchiveIds(Ids);

impl ArchiveIds {
    /// Asks for their key.
    pub fn query(owner: &Key) -> Query {
        let collection =
            if matches!(owner, Key::Room(_)) { room::collection::ROOM } else { user::collection::STATE };
        Query::Record { collection, key: IDS.into() }
    }

    /// Reads the answer.
    pub fn read(record: Option<&Record>) -> Self {
        Self(record.map(|record| Ids::recover(&record.value)).unwrap_or_default())
    }

    /// The id of an entry.
    pub fn name(&self, row: &LogRow) -> String {
        aliases::name_of(row, &self.0)
    }
}

/// The first log id of this time. `None` if the text is not a time in the format of XEP-0082.
pub fn log_from(time: &str) -> Option<LogId> {
    parse_timestamp(time).map(|(unix, _)| first_of(unix))
}
