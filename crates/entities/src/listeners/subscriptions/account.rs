//! The account's side: it keeps its subscriptions, and takes the notices of their rooms.

use super::delivery::Page;
use super::mucsub::{self, Node};
use crate::protocol::subscriptions::{Confirmed, Declined, LogEnds, Logged, NS, RoomLog};
use crate::protocol::subscriptions::{Subscription, ToSubscriber, Unlogged, Unsubscribed};
use crate::protocol::{Internal, Payload};
use crate::room::Said;
use crate::stanza::xep_0045_status::codes;
use crate::stored;
use crate::user::collection::STATE;
use crate::user::{Account, Fact, Gate, Listener, Recover, Step, Subscriptions};
use std::collections::BTreeSet;
use stentor_engine::{Heard, Key, LogId, Query, Rows};
use stentor_xmpp::{BareJid, IqType, Jid, Kind, PresenceType, Stanza, ns};

/// The beginning of the name of each subscription's record.
const SUBSCRIPTION: &str = "subscription ";
/// Subscriptions of one account.
const SUBSCRIPTIONS_MAX: usize = 1_000;
/// Milliseconds until positions that have moved are stored.
const SAVE_AFTER: u64 = 1_000;
/// The last entries that can still wake a phone, if their notices were lost.
const MISSED_MAX: u32 = 16;

/// The subscriptions of an account.
#[derive(Default)]
pub(crate) struct OfAccount {
    pub(super) all: Subscriptions,
    /// The rooms whose subscriptions differ from their records.
    pub(super) unsaved: BTreeSet<Box<str>>,
    /// The rooms whose logs are being read.
    pub(super) reading: BTreeSet<Box<str>>,
    /// True if a client may be able to take more, or may have acknowledged some.
    pub(super) is_due: bool,
    is_timer_set: bool,
}

pub(super) type Subscriber<'a> = Account<'a, OfAccount>;

impl Listener for OfAccount {
    const RECORDS: &[(&str, Recover<Self>)] = &[(SUBSCRIPTION, |it, record| {
        it.all.extend(stored::read::<Subscription>(record).map(|one| (one.room.as_str().into(), one)));
        it.is_due = true;
    })];

    #[inline]
    fn hear(account: &mut Subscriber<'_>, fact: Fact<'_>) {
        match fact {
            Fact::ClientAwake(_) | Fact::PresenceSent(_) if !account.all.is_empty() => account.is_due = true,
            Fact::EventEnds { is_gathering: false } if account.is_due => account.serve_all(),
            Fact::PresenceReceived(presence) if !account.all.is_empty() => account.follow_stay(presence),
            Fact::Retiring if !account.unsaved.is_empty() => account.save_all(),
            Fact::Leaving { .. } => {
                let rooms = account.all.keys().filter_map(|room| BareJid::parse(room).ok());
                let letters: Vec<_> = rooms.map(|room| account.decline(room)).collect();
                if !letters.is_empty() {
                    account.post(letters);
                }
            }
            _ => {}
        }
    }

    /// Takes a room's notices before the guards do, since a room that the account has blocked would repeat them.
    #[inline]
    fn judge(account: &mut Subscriber<'_>, gate: Gate, stanza: &Stanza) -> Step {
        let Some((_, child)) = (gate == Gate::First).then(|| stanza.child_in(NS)).flatten() else {
            return Step::Continue;
        };
        let notice = ToSubscriber::decode(Some(&stanza.element(child))).filter(|_| !stanza.is_error());
        if let Some((notice, room)) = notice.zip(stanza.from().map(Jid::to_bare)) {
            account.take(notice, room, stanza);
        }
        Step::TAKEN
    }

    /// Fills in a client's request for its subscriptions, since the room service does not know them.
    fn amend(account: &mut Subscriber<'_>, _: usize, stanza: &mut Stanza) {
        if stanza.kind() != Kind::Iq
            || stanza.iq_type() != IqType::Get
            || !stanza.has_child("subscriptions", ns::MUCSUB)
        {
            return;
        }
        let Some(service) = stanza.to().filter(|to| account.hosts().has_rooms(to.as_str())) else { return };
        let is_there =
            |it: &&Subscription| it.room.split_once('@').is_some_and(|(_, at)| at == service.as_str());
        let current = account.all.values().filter(|it| !it.is_over).filter(is_there);
        let list = mucsub::list(current.map(|it| (Some(&*it.room), &*it.nick, it.log.nodes)));
        stanza.remove(|child| child.namespace == ns::MUCSUB);
        stanza.push(&list);
    }

    fn go_on(account: &mut Subscriber<'_>, _: u64) {
        (account.is_timer_set, account.is_due) = (false, true);
        account.save_all();
    }

    fn subscriptions(&self) -> Option<&Subscriptions> {
        Some(&self.all)
    }

    fn is_idle(&self) -> bool {
        !self.is_timer_set && self.reading.is_empty()
    }
}

/// Asks for a room's entries behind `after`, up to the last that the account may read.
pub(super) fn entries(
    room: &BareJid,
    after: u64,
    log: &RoomLog,
    is_backward: bool,
    limit: u32,
) -> Vec<Query> {
    let (after, before) = (LogId(after), LogId(log.last).next());
    let between = Query::LogBetween { contact: None, after, before, is_backward, limit };
    vec![Query::Of(Key::Room(room.clone()), Box::new(between))]
}

impl Subscriber<'_> {
    fn decline(&self, room: BareJid) -> (Key, Stanza) {
        let message = Declined {}.to_message(self.jid(), &room);
        (Key::Room(room), message)
    }

    fn take(&mut self, notice: ToSubscriber, room: BareJid, stanza: &Stanza) {
        let (name, known) = (room.as_str(), self.all.get(room.as_str()).map(|it| it.log));
        match (notice, known) {
            (ToSubscriber::Subscription(new), _) => self.begin(room, new),
            (ToSubscriber::LogEnds(_), None) => {
                let (room, message) = self.decline(room);
                self.out.relay(room, message);
            }
            (_, None) => {}
            (ToSubscriber::Logged(Logged { after, id, by }), Some(log)) => {
                let mut stanza = stanza.clone();
                Logged::remove_from(&mut stanza);
                self.wake_for_missed(&room, &log, after.0);
                self.move_end(name, id.0);
                let said = vec![Said { id, after, at: self.now.unix, stanza: stanza.clone() }];
                self.serve_room(&room, Some(&Page { after: after.0, said, end: id.0, is_live: true }));
                if id.0 > log.last {
                    self.tell_passed(&log, &by, &stanza);
                }
            }
            // The phones are woken first. The room asks again.
            (ToSubscriber::LogEnds(LogEnds { id }), Some(log)) if id.0 > log.last => {
                self.wake_for_missed(&room, &log, id.0);
                self.move_end(name, id.0);
                self.serve_room(&room, None);
            }
            (ToSubscriber::LogEnds(LogEnds { id }), Some(_)) => {
                self.save(name);
                let confirmed = Confirmed { id }.to_message(self.jid(), &room);
                self.out.relay(Key::Room(room), confirmed);
            }
            (ToSubscriber::Unlogged(Unlogged {}), Some(_)) => self.pass_unlogged(name, stanza),
            (ToSubscriber::Unsubscribed(Unsubscribed { last }), Some(_)) => {
                if let Some(it) = self.all.get_mut(name) {
                    it.is_over = true;
                    it.log.last = last.map_or(it.log.position, |last| last.0);
                }
                self.note_change(name);
                self.serve_room(&room, None);
                self.save(name);
            }
        }
    }

    /// Stores a new or changed subscription. One that still has messages to deliver keeps its position.
    fn begin(&mut self, room: BareJid, mut new: Subscription) {
        let old = self.all.get(room.as_str()).map(|it| it.log);
        let is_full = old.is_none() && self.all.len() >= SUBSCRIPTIONS_MAX;
        if is_full {
            self.tell_of_limit(&format!(
                "An account may subscribe to {SUBSCRIPTIONS_MAX} rooms. The subscription to {room} has ended."
            ));
        }
        if is_full || !self.standing().exists {
            let (room, message) = self.decline(room);
            return self.out.relay(room, message);
        }
        if let Some(RoomLog { start, position, .. }) = old {
            (new.log.start, new.log.position) = (start, position);
        }
        self.all.insert(room.as_str().into(), new);
        self.note_change(room.as_str());
        self.save(room.as_str());
        self.is_due = true;
    }

    fn note_change(&mut self, room: &str) {
        self.note_unsaved(room);
        self.tell(Fact::Subscription(room));
    }

    pub(super) fn note_unsaved(&mut self, room: &str) {
        if !self.unsaved.contains(room) {
            self.unsaved.insert(room.into());
        }
    }

    /// The room's log reaches this far. The room asks until that is stored.
    fn move_end(&mut self, room: &str, last: u64) {
        if let Some(it) = self.all.get_mut(room).filter(|it| it.log.last < last) {
            it.log.last = last;
            self.note_change(room);
        }
    }

    /// Stores the positions soon, and tries again what has failed.
    pub(super) fn set_timer(&mut self) {
        if !std::mem::replace(&mut self.is_timer_set, true) {
            self.out.set_timer(SAVE_AFTER, 0);
        }
    }

    fn save_all(&mut self) {
        self.unsaved.clone().iter().for_each(|room| self.save(room));
    }

    /// Stores a subscription that has changed. Deletes one that is over and has nothing more to deliver.
    fn save(&mut self, room: &str) {
        let is_unsaved = self.unsaved.remove(room);
        let Some(it) = self.all.get(room).filter(|_| is_unsaved) else { return };
        let (name, record) = (format!("{SUBSCRIPTION}{room}"), stored::write(it));
        let cursor = Heard::cursor_name(room);
        if !it.is_over || it.log.position < it.log.last {
            return self.out.put(STATE, name, record);
        }
        self.all.remove(room);
        self.out.delete(STATE, name);
        for client in 0..self.clients().len() {
            self.mark_client(client, |_, heard| heard.as_mut().map(|heard| heard.end(&cursor)).is_some());
        }
    }

    /// Tells the listeners of a message, so that it wakes phones.
    fn tell_passed(&mut self, log: &RoomLog, by: &BareJid, message: &Stanza) {
        let is_wanted = by != self.jid() && Node::Messages.is_in(log.nodes) && !self.is_of_blocked(message);
        if is_wanted && self.standing().may_act().is_ok() {
            self.tell(Fact::Passed(message));
        }
    }

    /// The same for the messages up to `last` whose notices were lost.
    fn wake_for_missed(&mut self, room: &BareJid, log: &RoomLog, last: u64) {
        if last <= log.last || self.others().wakeable().is_empty() {
            return;
        }
        let (room, log, queries) =
            (room.clone(), *log, entries(room, log.last, &RoomLog { last, ..*log }, true, MISSED_MAX));
        self.read(queries, move |account, rows| {
            let [Rows::Log(rows)] = &rows[..] else { return };
            for (said, by) in rows.iter().rev().filter_map(|row| Said::in_row(row, &room, &log.ids)) {
                account.tell_passed(&log, &by, &said.stanza.with_to(account.jid()));
            }
        });
    }

    /// Hands an event that is not stored to the connected clients outside the room.
    fn pass_unlogged(&mut self, room: &str, event: &Stanza) {
        let mut event = event.clone();
        Unlogged::remove_from(&mut event);
        for index in 0..self.clients().len() {
            let is_meant = self.clients().get(index).is_some_and(|client| {
                client.takes_messages()
                    && client.has_room(&self.hosts().limits)
                    && client.address_in(room).is_none()
            });
            if is_meant && !self.is_of_blocked(&event) {
                self.deliver(index, &event);
            }
        }
    }

    /// A client gets its own presence in a room. Its stay has begun or is about to end, so its cursor has to follow.
    fn follow_stay(&mut self, presence: &Stanza) {
        let room = presence.from().filter(|from| self.all.contains_key(from.bare())).map(Jid::to_bare);
        let Some(room) = room.filter(|_| codes(presence).contains(&110)) else { return };
        let client =
            self.clients().iter().position(|it| presence.to().and_then(Jid::resource) == Some(it.name()));
        if let Some(client) = client {
            self.cursor(client, room.as_str(), presence.presence_type() == PresenceType::Available);
            self.is_due = true;
        }
    }
}
