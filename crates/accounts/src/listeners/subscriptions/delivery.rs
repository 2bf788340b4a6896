//! Gives each client the messages of a subscribed room once, and in order.
//!
//! Each client has a *cursor*: the last message that it was sent. Its session knows the cursor too, so it survives a
//! takeover. A new client begins at the account's *position*, which moves when any client acknowledges. A client that
//! enters the room gets wrapped messages up to the start of its occupant session. From there the cursor follows that.

use super::account::{AccountMucSubView, entries_query};
use super::last_messages::last_page;
use super::received::ReceivedRanges;
use crate::user::Resource;
use stentor_engine::{LogId, QueryResult, RoomCursors};
use stentor_entity_core::protocol::subscriptions::RoomLogRange;
use stentor_entity_core::room_model::{RoomMessage, config_query, parse_config};
use stentor_entity_core::stanza::mucsub::{self, MucSubNode};
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xmpp::{BareJid, Stanza};

/// Log entries that are read for a page.
const PAGE_SIZE: u32 = 100;
/// Rooms whose logs one account reads at once.
const CONCURRENT_READS_MAX: usize = 4;

/// All messages that the log has after `after`, up to `end`.
pub(super) struct SubscriptionPage {
    pub after: u64,
    pub messages: Vec<RoomMessage>,
    /// Zero if further entries may follow.
    pub end: u64,
    pub is_live: bool,
}

/// A client's position in a room's log.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct SubscriberCursor {
    at: u64,
    /// The last message before the client's occupant session, if it is in the room.
    until: Option<u64>,
    /// The last message before those that the client has received in the room, or before a gap of the subscription.
    next_skip: Option<u64>,
}

impl SubscriberCursor {
    /// The last message that the client is to get wrapped.
    fn limit(self, log: &RoomLogRange) -> u64 {
        [self.until, self.next_skip].into_iter().flatten().fold(log.last, u64::min)
    }
}

/// The id up to which the client has acknowledged the room's messages. Without stream management, all sent ones count.
fn acknowledged(client: &Resource, room: &BareJid, log: &RoomLogRange, cursor: SubscriberCursor) -> u64 {
    let queue = client.management.iter().flat_map(|management| management.queue.iter());
    let positions = queue.filter_map(|pending| RoomCursors::position_in(&pending.bytes));
    let open =
        positions.filter(|(of, _)| *of == room.as_str().as_bytes()).filter_map(|(_, id)| log.ids.decode(id));
    open.map(|id| id.0.saturating_sub(1)).fold(cursor.at.min(log.last), u64::min)
}

/// True if the client is in the room, or has a cursor there and has not acknowledged all messages.
pub(super) fn is_in_use_by(client: &Resource, room: &BareJid, log: &RoomLogRange) -> bool {
    let Some(cursors) = &client.room_cursors else { return false };
    let position =
        cursors.get(&RoomCursors::cursor_name(room.as_str())).and_then(|cursor| log.ids.decode(cursor.last?));
    let is_behind = |at: LogId| {
        acknowledged(client, room, log, SubscriberCursor { at: at.0, until: None, next_skip: None })
            < log.last
    };
    cursors.get(room.as_str()).is_some() || position.is_some_and(is_behind)
}

impl AccountMucSubView<'_> {
    pub(super) fn deliver_all(&mut self) {
        self.is_due = false;
        if !self.clients().is_empty() {
            self.load_rooms_of_clients();
            let rooms = self.all.keys().filter(|room| self.overflow.is_served(room));
            for room in rooms.filter_map(|room| BareJid::parse(room).ok()).collect::<Vec<_>>() {
                self.deliver_room(&room, None);
            }
        }
        self.close_due_logs();
        self.trim_overflow();
        self.read_backlog();
    }

    /// Delivers as much of a page as the clients can take, moves the position, and reads on for those that are behind.
    pub(super) fn deliver_room(&mut self, room: &BareJid, page: Option<&SubscriptionPage>) {
        let Some(subscription) = self.all.get(room.as_str()) else { return };
        let log = subscription.log;
        let last_page = last_page(subscription);
        let page = last_page.as_ref().or(page);
        let mut position = log.position;
        let mut wanted = None::<u64>;
        for index in 0..self.clients().len() {
            let Some(mut cursor) = self.cursor(index, room.as_str(), false) else { continue };
            if let Some(page) = page.filter(|page| page.after <= cursor.at) {
                cursor.at = self.deliver_page(index, room, &log, cursor, page);
                self.set_cursor(index, room.as_str(), &log, cursor, false);
            }
            let Some(client) = self.clients().get(index) else { continue };
            if cursor.at > position {
                position = position.max(acknowledged(client, room, &log, cursor));
            }
            if cursor.at >= cursor.limit(&log) || client.session.is_none() {
                continue;
            }
            match client.has_capacity(&self.hosts().limits) {
                true => wanted = Some(wanted.map_or(cursor.at, |other| other.min(cursor.at))),
                false => self.is_due = true,
            }
        }
        if position > log.position
            && let Some(subscription) = self.all.get_mut(room.as_str())
        {
            subscription.log.position = position;
            self.mark_unsaved(room.as_str());
            self.set_timer();
        }
        if let Some(after) = wanted
            && last_page.is_none()
        {
            self.read_page(room.clone(), log, after, after);
        } else if !self.unsaved.contains(room.as_str()) && self.check_finished(room.as_str()) {
            self.mark_unsaved(room.as_str());
            self.set_timer();
        }
    }

    /// Returns true if a subscription is over, a client has acknowledged its messages, and each client was sent them,
    /// also one that has yet to resume its stream. It brings their cursors up to date.
    pub(super) fn check_finished(&mut self, room: &str) -> bool {
        let Some(subscription) = self.all.get(room) else { return false };
        if !subscription.is_over || subscription.has_undelivered() {
            return false;
        }
        let log = subscription.log;
        for index in 0..self.clients().len() {
            if self.cursor(index, room, false).is_some_and(|cursor| cursor.at < cursor.limit(&log)) {
                return false;
            }
        }
        true
    }

    /// The cursor of a client that takes the room's messages. With `is_entering`, its occupant session begins now.
    pub(super) fn cursor(&mut self, index: usize, room: &str, is_entering: bool) -> Option<SubscriberCursor> {
        let client = self.clients().get(index)?;
        let subscription = self.all.get(room)?;
        let log = subscription.log;
        let line = |name: &str| {
            let line = client.room_cursors.as_ref()?.get(name)?;
            Some(SubscriberCursor {
                at: log.ids.decode(line.last?)?.0,
                until: line.id.checked_sub(1),
                next_skip: None,
            })
        };
        let known = line(&RoomCursors::cursor_name(room));
        let session = line(room).map(|session| session.at);
        let is_served = client.accepts_messages() || session.is_some();
        let before = known.or(is_served.then_some(SubscriberCursor {
            at: log.position,
            until: None,
            next_skip: None,
        }))?;
        let until =
            session.map(|session| if is_entering { session } else { before.until.unwrap_or(session) });
        let mut received = ReceivedRanges::read(&client.properties);
        if let Some((until, session)) = until.zip(session)
            && before.at < until
            && until < session
        {
            received.record(room, until, session);
        }
        let mut at = received.skip(room, before.at.max(log.start));
        while subscription.skip_gaps(at) > at {
            at = received.skip(room, subscription.skip_gaps(at));
        }
        let at = match session {
            Some(session) if until <= Some(at) => session.max(at),
            _ => at,
        };
        let next_skip = [received.next_start(room), subscription.next_gap(at)].into_iter().flatten().min();
        let cursor = SubscriberCursor { at, until, next_skip: None };
        if received.is_changed {
            self.update_client(index, |properties, _| {
                received.store_in(properties);
                false
            });
        }
        if known != Some(cursor) || received.is_changed {
            let is_new = received.is_changed || known.is_none_or(|known| known.until != until);
            self.set_cursor(index, room, &log, cursor, is_new);
        }
        is_served.then_some(SubscriberCursor { next_skip, ..cursor })
    }

    /// Sets a client's cursor. The session is only notified if `is_new`, because it reads the position from the
    /// messages that it writes.
    fn set_cursor(
        &mut self,
        index: usize,
        room: &str,
        log: &RoomLogRange,
        cursor: SubscriberCursor,
        is_new: bool,
    ) {
        let name = RoomCursors::cursor_name(room);
        self.update_client(index, |_, cursors| {
            let cursors = cursors.get_or_insert_default();
            if is_new {
                cursors.begin(&name, cursor.until.map_or(0, |until| until + 1));
            }
            cursors.set_last(&name, Some(&log.ids.encode(LogId(cursor.at))));
            is_new
        });
    }

    /// Delivers the messages of a page after a client's cursor, while the client keeps up. Returns the last one.
    fn deliver_page(
        &mut self,
        index: usize,
        room: &BareJid,
        log: &RoomLogRange,
        cursor: SubscriberCursor,
        page: &SubscriptionPage,
    ) -> u64 {
        let mut at = cursor.at;
        let limit = cursor.limit(log);
        let mut has_lost = false;
        let mut due = page
            .messages
            .iter()
            .filter(|message| message.id.0 > cursor.at && message.id.0 <= limit)
            .peekable();
        // A stream that waits to be resumed cannot read the messages of an ended room later, so it takes them now.
        let is_last_page = self.all.get(room.as_str()).is_some_and(|own| !own.last_messages.is_empty());
        let is_ready = |account: &Self| {
            let client = account.clients().get(index);
            client.is_some_and(|client| {
                (client.session.is_some() || is_last_page) && !client.is_behind(&account.hosts().limits)
            })
        };
        while let Some(message) = due.next_if(|_| is_ready(self)) {
            has_lost |= message.after.0 > at;
            at = message.id.0;
            if let Some(event) = self.wrap_message(room, log, message, page.is_live) {
                self.deliver(index, &event);
            }
        }
        if due.peek().is_none() && at < page.end.min(limit) {
            has_lost = true;
            at = page.end.min(limit);
        }
        if has_lost {
            self.report_loss(room);
        }
        at
    }

    /// Tells the person that messages have left the room's log undelivered, unless the room wants no texts of the server.
    fn report_loss(&mut self, room: &BareJid) {
        let text = format!(
            "Some messages in {room} were removed from its history before they could be delivered to you."
        );
        let notice = text.clone();
        let is_reading = self.query(vec![config_query(room.clone())], move |account, results| {
            if parse_config(results.first()).is_none_or(|config| !config.has_silent_changes) {
                account.notify_limit(&notice);
            }
        });
        if !is_reading {
            self.out.limit_reached(text);
        }
    }

    /// A message as the subscriber gets it. `None` if it is not wanted.
    fn wrap_message(
        &self,
        room: &BareJid,
        log: &RoomLogRange,
        room_message: &RoomMessage,
        is_live: bool,
    ) -> Option<Stanza> {
        let message = room_message.stanza.clone().with_to(self.jid());
        let node = MucSubNode::for_message(&room_message.stanza);
        if !node.is_in(log.nodes) || room_message.is_retracted() || self.is_from_blocked(&message) {
            return None;
        }
        let mut event =
            mucsub::event(room, node, Some(&log.ids.encode(room_message.id)), &mucsub::payload(&message)?);
        if !is_live {
            xep_0203_delay::stamp(&mut event, room.as_str(), room_message.at);
        }
        Some(event.with_to(self.jid()))
    }

    /// Reads the page after `after` from the store, without the room. It has no message before the entry `from`.
    fn read_page(&mut self, room: BareJid, log: RoomLogRange, after: u64, from: u64) {
        if self.reading.len() >= CONCURRENT_READS_MAX {
            self.waiting_reads.insert(room);
            return;
        }
        let name: Box<str> = room.as_str().into();
        if !self.reading.insert(name.clone()) {
            return;
        }
        let is_reading =
            self.query(entries_query(&room, from, &log, false, PAGE_SIZE), move |account, query_result| {
                account.reading.remove(room.as_str());
                let [QueryResult::Log(rows)] = &query_result[..] else {
                    account.set_timer();
                    return;
                };
                let messages: Vec<_> = rows
                    .iter()
                    .filter_map(|row| Some(RoomMessage::from_row(row, &room, &log.ids)?.0))
                    .collect();
                let last_of_full_page = if rows.len() == PAGE_SIZE as usize { rows.last() } else { None };
                match last_of_full_page {
                    // The room's log also has entries of reliable delivery between its messages.
                    Some(last) if messages.is_empty() => account.read_page(room, log, after, last.id.0),
                    last => {
                        let end = if last.is_some() { 0 } else { log.last };
                        account.deliver_room(
                            &room,
                            Some(&SubscriptionPage { after, messages, end, is_live: false }),
                        );
                        account.read_next();
                    }
                }
            });
        if !is_reading {
            self.reading.remove(&name);
            self.set_timer();
        }
    }

    /// Goes on with the rooms that wait for a read. All rooms are only checked again after the last one.
    fn read_next(&mut self) {
        while self.reading.len() < CONCURRENT_READS_MAX
            && let Some(room) = self.waiting_reads.pop_first()
        {
            self.deliver_room(&room, None);
        }
        self.is_due |= self.reading.is_empty();
    }
}
