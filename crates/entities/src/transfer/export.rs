//! Reads the records and the log of an entity as pieces, a page at a time. No entity is loaded for that.

use crate::archive::{IDS, Ids};
use crate::mail::entry::{Entry, Way};
use crate::{protocol, pubsub, room, stored, user};
use stentor_engine::{Collection, Key, LOG, LogId, OPEN, OpenRuns, Query, Record, Rows};
use stentor_transfer::{Cursor, Message, Page, Piece};
use stentor_xmpp::{Kind, Stanza};

/// Records or log entries that are read at once.
const ROWS: u32 = 100;
/// Bytes of stored values at which a page ends early.
const PAGE_BYTES: usize = 256 * 1024;

/// Turns a record into pieces, each with its position.
type ReadRecord = fn(&Record) -> Option<Vec<(u64, Piece)>>;

/// A kind of data that an entity exports.
#[derive(Clone, Copy)]
pub(crate) enum Stage {
    /// The records of a collection. The function returns `None` for one that cannot be read.
    Records(Collection, ReadRecord),
    /// The messages in the log. The collection has the key of their ids, and the record with this name: which messages
    /// a client has taken, or up to which one a room hides addresses.
    Log(Collection, &'static str),
}

fn stages(key: &Key) -> &'static [Stage] {
    match key {
        Key::User(_) => &user::EXPORTED,
        Key::Room(_) => &room::EXPORTED,
        Key::Node(_) => pubsub::node::EXPORTED,
        Key::Service(_) | Key::Domain(_) => &[],
    }
}

/// A stanza as text.
pub(crate) fn stored_text(stanza: &Stanza) -> String {
    String::from_utf8_lossy(&stanza.to_bytes()).into_owned()
}

/// The questions to the store for the page at `cursor`.
pub fn export_queries(key: &Key, cursor: &Cursor) -> Vec<Query> {
    let after = cursor.after.as_deref();
    match stages(key).get(cursor.stage) {
        Some(&Stage::Records(collection, _)) => {
            vec![Query::Records { collection, after: after.map(Into::into), limit: ROWS }]
        }
        Some(&Stage::Log(collection, name)) => vec![
            Query::LogAfter { after: LogId(after.and_then(|id| id.parse().ok()).unwrap_or(0)), limit: ROWS },
            Query::Record { collection, key: IDS.into() },
            Query::Record { collection: LOG, key: OPEN.into() },
            Query::Record { collection, key: name.into() },
        ],
        None => Vec::new(),
    }
}

/// The page that the answers to [`export_queries`] make. `None` if the store has failed.
pub fn export_page(key: &Key, cursor: &Cursor, rows: &[Rows]) -> Option<Page> {
    let (mut page, mut bytes, mut last) = (Page::default(), 0, None);
    let mut fits = |size: usize| {
        bytes += size;
        bytes - size < PAGE_BYTES
    };
    let count = match (stages(key).get(cursor.stage)?, rows) {
        (Stage::Records(collection, read), [Rows::Records(records)]) => {
            for record in records.iter().take_while(|record| fits(record.value.len())) {
                match read(record) {
                    Some(pieces) => page.pieces.extend(pieces),
                    None => page.unreadable.push(format!("record {} of {}", record.key, collection.0)),
                }
                last = Some(record.key.to_string());
            }
            records.len()
        }
        (Stage::Log(..), [Rows::Log(rows), Rows::Record(ids), Rows::Record(open), Rows::Record(other)]) => {
            let log = Log::of(key, ids.as_ref(), open.as_ref(), other.as_ref());
            for row in rows.iter().take_while(|row| fits(row.value.len())) {
                match Entry::parse(&row.value) {
                    Ok(entry) => page.pieces.extend(log.message(row.id, entry).map(|it| (row.id.0, it))),
                    Err(_) => page.unreadable.push(format!("log entry {}", row.id.0)),
                }
                last = Some(row.id.0.to_string());
            }
            rows.len()
        }
        _ => return None,
    };
    page.next = match count == ROWS as usize || bytes >= PAGE_BYTES {
        true => Some(Cursor { stage: cursor.stage, after: last }),
        false => {
            Some(Cursor { stage: cursor.stage + 1, after: None }).filter(|it| it.stage < stages(key).len())
        }
    };
    Some(page)
}

/// The records that say how the entries of a log are read.
struct Log<'a> {
    key: &'a Key,
    ids: Ids,
    open: Option<OpenRuns>,
    taken: Option<OpenRuns>,
    hidden_until: LogId,
}

impl<'a> Log<'a> {
    fn of(key: &'a Key, ids: Option<&Record>, open: Option<&Record>, other: Option<&Record>) -> Self {
        let runs = |record: Option<&Record>| stored::read::<OpenRuns>(&record?.value);
        let after = || stored::read::<serde_json::Value>(&other?.value)?.get("after")?.as_u64();
        let ids = ids.map(|record| Ids::recover(&record.value)).unwrap_or_default();
        Self { key, ids, open: runs(open), taken: runs(other), hidden_until: LogId(after().unwrap_or(0)) }
    }

    /// The message of an entry. `None` if the entry is only mail that is under way, or a second copy.
    fn message(&self, id: LogId, entry: Entry) -> Option<Piece> {
        let Entry { at, way, is_archived, same, alias, mut stanza, .. } = entry;
        let is_waiting = matches!(way, Way::In(_) | Way::Own(..))
            && self.open.as_ref().is_none_or(|open| open.contains(id))
            && !self.taken.as_ref().is_some_and(|taken| taken.contains(id));
        let author = if let Way::Said(author) = way { Some(author) } else { None };
        let has_id = is_archived || author.is_some();
        if !(has_id || is_waiting) || same.is_some() || stanza.kind() != Kind::Message {
            return None;
        }
        protocol::strip(&mut stanza).ok()?;
        user::strip_own(&mut stanza, self.key.jid());
        Some(Piece::Message(Message {
            id: has_id.then(|| alias.map_or_else(|| self.ids.text(id), Into::into)),
            at,
            xml: stored_text(&stanza),
            is_archived,
            is_waiting,
            author: author.filter(|author| author != self.key.jid()).map(|author| author.to_string()),
            is_author_hidden: id <= self.hidden_until,
        }))
    }
}
