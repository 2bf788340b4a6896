//! An account's archive, as operators read it.

use crate::mail::entry::Entry;
use crate::mail::first_of;
use crate::stanza::xep_0203_delay::{parse_timestamp, timestamp};
use stentor_engine::{LogId, LogRow};
use stentor_xmpp::Stanza;

/// A message in an archive.
#[derive(Clone, Debug)]
pub struct Archived {
    /// When it was archived, as XEP-0082 writes times.
    pub time: String,
    /// The message, as it was sent.
    pub stanza: Stanza,
}

impl Archived {
    /// The message of a log entry. `None` if the entry is not in the archive.
    pub fn of(row: &LogRow) -> Option<Self> {
        let entry = Entry::parse(&row.value).ok().filter(|entry| entry.is_archived)?;
        Some(Self { time: timestamp(entry.at), stanza: entry.stanza })
    }
}

/// The first log id of this time. `None` if the text is not a time in the format of XEP-0082.
pub fn log_from(time: &str) -> Option<LogId> {
    parse_timestamp(time).map(|(unix, _)| first_of(unix))
}
