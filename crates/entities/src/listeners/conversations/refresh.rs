//! Brings the list up to date: finds the chats that have changed, and counts each anew. The cursor moves last. A count
//! can be repeated, so a refresh may be cut off anywhere.

use super::Chats;
use super::count::{Count, synchronised};
use super::records::{Chat, Mark, Summary};
use super::rooms::{chat_of, room_of};
use crate::mail::entry::{Entry, Way, contact};
use crate::pubsub::model::item;
use crate::user::{Answer, Reply, ask};
use std::collections::BTreeSet;
use stentor_engine::{LogId, LogRow, Query, Rows};
use stentor_xmpp::{Condition, ns};

/// Rows of one question. The first for a chat has fewer, since a count usually ends at once.
const ROWS: u32 = 250;
const FIRST_ROWS: u32 = 16;
/// With this many changed chats, the cursor moves before more of the log is read.
const CHANGED_MAX: usize = 10_000;

/// The addresses of chats that have to be counted.
pub(super) type Changed = BTreeSet<Box<str>>;

/// What follows when the changed chats are counted.
type Then = Box<dyn FnOnce(&mut Chats<'_>) -> Answer + Send>;

pub(super) fn log_in(rows: Option<Rows>) -> Vec<LogRow> {
    if let Some(Rows::Log(rows)) = rows { rows } else { Vec::new() }
}

/// Refreshes the list, or builds it.
pub(super) fn begin(chats: &mut Chats<'_>) -> Answer {
    if !chats.standing().exists {
        return Err(Condition::ServiceUnavailable.into());
    }
    if chats.summary.is_none() {
        let rooms = chats.others().subscriptions().keys().map(|room| chat_of(room)).collect();
        chats.summary = Some(Summary { rooms, ..Summary::default() });
    }
    ask(vec![Query::LogAfter { after: LogId(0), limit: 1 }], |_: &mut Chats<'_>, _, mut rows| {
        drop_expired(0, log_in(rows.pop()).first().map_or(LogId::END, |row| row.id))
    })
}

/// Removes the chats whose last message is older than the log's oldest entry. Rooms have their own logs.
fn drop_expired(after: u64, oldest: LogId) -> Answer {
    ask(vec![Chat::between((after, oldest.0), false, ROWS)], move |chats: &mut Chats<'_>, _, rows| {
        let old = Chat::all_in(rows.first());
        let mut expired = old.iter().filter(|chat| room_of(&chat.with).is_none());
        expired.try_for_each(|chat| chats.put_chat(Some(chat), None))?;
        match old.last().filter(|_| old.len() == ROWS as usize) {
            Some(last) => drop_expired(last.last, oldest),
            None => read_on(LogId(chats.summary()?.cursor), Changed::new()),
        }
    })
}

fn read_on(after: LogId, mut changed: Changed) -> Answer {
    ask(vec![Query::LogAfter { after, limit: ROWS }], move |chats: &mut Chats<'_>, _, mut rows| {
        let rows = log_in(rows.pop());
        let entries = rows.iter().filter_map(|row| Entry::parse(&row.value).ok());
        changed.extend(entries.filter(|entry| entry.is_archived).filter_map(|entry| match entry.way {
            Way::In(_) => entry.stanza.from().map(contact),
            _ => entry.stanza.to().map(contact),
        }));
        let (cursor, has_more) = (rows.last().map_or(after, |row| row.id), rows.len() == ROWS as usize);
        if has_more && changed.len() < CHANGED_MAX {
            return read_on(cursor, changed);
        }
        changed.extend(chats.summary()?.marks.iter().map(|mark| mark.with.clone()));
        changed.extend(chats.summary()?.rooms.iter().cloned());
        count_all(
            chats,
            changed,
            Box::new(move |chats| {
                // An empty list is stored too, so that read marks count from now on.
                if std::mem::replace(&mut chats.summary()?.cursor, cursor.0) != cursor.0 || cursor.0 == 0 {
                    chats.put_summary();
                }
                if has_more { read_on(cursor, Changed::new()) } else { Ok(Reply::Done) }
            }),
        )
    })
}

/// Counts these chats, one after the other.
pub(super) fn count_all(chats: &mut Chats<'_>, mut changed: Changed, then: Then) -> Answer {
    let Some(with) = changed.pop_first() else { return then(chats) };
    // A later mark may name a message that this question does not find yet.
    let marks: Vec<Mark> = chats.summary()?.marks.iter().filter(|it| it.with == with).cloned().collect();
    let displayed = item::query(ns::DISPLAYED, room_of(&with).unwrap_or(&with));
    let queries = vec![Chat::query(&with), displayed, chats.older(&with, LogId::END, FIRST_ROWS)];
    let room = chats.room_log(&with).map(|(room, log)| (room, log.last));
    ask(queries, move |chats: &mut Chats<'_>, _, mut rows| {
        let old = Chat::all_in(rows.first()).pop();
        let published = item::read(rows.get(1)).and_then(|item| synchronised(&item.payload()?));
        let mut chat = old.clone().unwrap_or_else(|| Chat { with: with.clone(), ..Chat::default() });
        chat.is_flagged &= marks.is_empty();
        let ids = marks.iter().map(|mark| mark.id.to_string()).chain(published).collect();
        let count = Count::new(chat, ids, &chats.ids_of(&with), chats.jid());
        let name = with.clone();
        count_on(
            chats,
            with,
            count,
            (log_in(rows.pop()), FIRST_ROWS),
            Box::new(move |chats, count| {
                let new = count.finish(room.as_ref().map(|(room, _)| room));
                // A room that has changed during the count is counted again.
                if chats.room_log(&name).map(|(room, log)| (room, log.last)) == room {
                    chats.summary()?.rooms.remove(&name);
                }
                chats.summary()?.marks.retain(|mark| !marks.contains(mark));
                chats.put_chat(old.as_ref(), new.as_ref())?;
                count_all(chats, changed, then)
            }),
        )
    })
}

type Counted = Box<dyn FnOnce(&mut Chats<'_>, Count) -> Answer + Send>;

fn count_on(
    chats: &mut Chats<'_>,
    with: Box<str>,
    mut count: Count,
    (rows, limit): (Vec<LogRow>, u32),
    then: Counted,
) -> Answer {
    let is_done = rows.iter().any(|row| count.take(row)) || rows.len() < limit as usize;
    let Some(last) = rows.last().filter(|_| !is_done) else { return then(chats, count) };
    ask(vec![chats.older(&with, last.id, ROWS)], |chats: &mut Chats<'_>, _, mut rows| {
        count_on(chats, with, count, (log_in(rows.pop()), ROWS), then)
    })
}
