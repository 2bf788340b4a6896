//! Messages that the entity sent and nobody has confirmed: the log entries with `way='out'`, and their forwards.

mod events;
mod limits;
mod sending;

use super::entry::{Entry, Way};
use super::resent::{exchange, refusal};
use super::{Mail, Mark};
use crate::{Hosts, Responsible, webhooks};
use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use stentor_engine::{Confirm, Effects, Event, Forward, ForwardName, Key};
use stentor_engine::{LogId, Now, Outcome, Planted, StreamId};
use stentor_xmpp::{Condition, Jid, Stanza, StanzaError};

/// The token of the timer by which forwards are repeated. The entity hands it to [`Mail::repeat_due`].
pub(crate) const REPEAT: u64 = 0;
/// Milliseconds after which an unconfirmed forward is sent again.
const REPEAT_AFTER: u64 = 5_000;
/// The same if the recipient cannot be reached. It reports when it can, but that report may be lost.
const OFFER_AFTER: u64 = 60_000;
/// Milliseconds after which a message to another server is stamped with the time at which it was sent.
const DELAYED_AFTER: u64 = 10_000;
/// Milliseconds after a repeat in which reports of a gap are ignored. They were sent before the repeat arrived.
const GAP_PAUSE: u64 = 1_000;
/// Entries that are searched for the last one to a recipient. If that is not enough, the outbox gets an index.
const SEARCHED_MAX: usize = 256;

/// Unconfirmed messages, by their position in the log.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// In boxes, because an empty map keeps room for eleven values.
    unsettled: BTreeMap<LogId, Box<Unsettled>>,
    /// The same by recipient, only in a large outbox.
    #[expect(clippy::box_collection, reason = "each account has an outbox, and hardly any an index")]
    index: Option<Box<BTreeSet<(Key, LogId)>>>,
    /// The size of their stanzas in bytes, without events and those for other servers.
    bytes: usize,
    /// How many of them are events for webhooks, and their size in bytes.
    events: u16,
    event_bytes: u32,
    /// How many of them are for other servers.
    remote: usize,
    /// How many of them were refused.
    refused: usize,
    is_repeat_due: bool,
    /// Confirmed entries, which a later write settles in the log.
    settled: Vec<Settled>,
    /// True if one of the confirmed messages went to another server. The other server would show the message twice if
    /// it were sent again after a crash.
    has_left: bool,
    /// The receivers and ids of such messages, because an error can still come for them.
    answerable: Vec<Mark>,
}

/// A message to be sent.
#[derive(Debug)]
pub(crate) struct Letter {
    pub stanza: Stanza,
    /// The client's stream, and the number of the stanza in it.
    pub counted: Option<(StreamId, u64)>,
    /// The mark that identifies it if the client sends it again.
    pub mark: Option<Mark>,
    /// True if the message stays in the log after it has arrived.
    pub is_archived: bool,
    /// True if the mark is not that of the stanza, so that the entry has to name it.
    pub is_changed: bool,
}

impl Letter {
    /// A message of the entity itself, which is not archived.
    pub(crate) fn own(stanza: Stanza) -> Self {
        Self { stanza, counted: None, mark: None, is_archived: false, is_changed: false }
    }
}

/// A settled entry. Only the archive still needs it.
#[derive(Debug)]
pub(crate) struct Settled {
    pub id: LogId,
    pub is_archived: bool,
    /// The mark that identifies its message if the client sends it again.
    pub mark: Option<Mark>,
    /// The client's stream, and the number of the stanza in it.
    pub counted: Option<(StreamId, u64)>,
}

#[derive(Debug)]
struct Unsettled {
    target: Key,
    letter: Letter,
    /// When it was accepted, milliseconds since 1970 UTC.
    at: u64,
    /// True if the message's recipient cannot be reached at the moment.
    waits: bool,
    /// When it was last sent, on the monotonic clock, and whether that was a repeat. Zero if it was not sent since
    /// the entity was loaded.
    sent: u64,
    is_repeated: bool,
    /// Why it was refused. There was no room for the error yet. The message is not forwarded again, and its recipient
    /// remembers the refusal.
    refused: Option<Box<StanzaError>>,
}

impl Unsettled {
    /// An entry that was not sent yet.
    fn new(target: Key, at: u64, letter: Letter) -> Self {
        Self { target, letter, at, waits: false, sent: 0, is_repeated: false, refused: None }
    }
}

impl Outbox {
    fn insert(&mut self, id: LogId, entry: Unsettled) {
        match entry.target {
            Key::Domain(_) => self.remote += 1,
            _ if entry.is_event() => {
                self.events = self.events.saturating_add(1);
                self.event_bytes = self.event_bytes.saturating_add(entry.event_bytes());
            }
            _ => self.bytes += entry.letter.stanza.size(),
        }
        if let Some(index) = &mut self.index {
            index.insert((entry.target.clone(), id));
        }
        self.unsettled.insert(id, Box::new(entry));
    }

    fn remove(&mut self, id: LogId) -> Option<Unsettled> {
        let entry = *self.unsettled.remove(&id)?;
        match entry.target {
            Key::Domain(_) => self.remote -= 1,
            _ if entry.is_event() => {
                self.events = self.events.saturating_sub(1);
                self.event_bytes = self.event_bytes.saturating_sub(entry.event_bytes());
            }
            _ => self.bytes -= entry.letter.stanza.size(),
        }
        self.refused -= usize::from(entry.refused.is_some());
        self.index.take_if(|index| index.remove(&(entry.target.clone(), id)) && index.is_empty());
        Some(entry)
    }

    /// True if a range has entries that are under way, or whose end is not stored yet.
    pub(super) fn has_open(&self, range: &RangeInclusive<LogId>) -> bool {
        self.unsettled.range(range.clone()).next().is_some()
            || self.settled.iter().any(|settled| range.contains(&settled.id))
    }

    /// The last unconfirmed message to this recipient.
    fn last_to(&mut self, target: &Key) -> Option<LogId> {
        if self.index.is_none() {
            let found = self.unsettled.iter().rev().take(SEARCHED_MAX).find(|(_, it)| it.target == *target);
            if found.is_some() || self.unsettled.len() <= SEARCHED_MAX {
                return found.map(|(id, _)| *id);
            }
        }
        let all = || Box::new(self.unsettled.iter().map(|(id, it)| (it.target.clone(), *id)).collect());
        let last = self.index.get_or_insert_with(all).range(..=(target.clone(), LogId::END)).next_back();
        last.filter(|(to, _)| to == target).map(|(_, id)| *id)
    }
}

impl Mail {
    /// True if no forward waits for an answer. Refused messages do not count, since they are in the log too.
    pub(crate) fn is_quiet(&self) -> bool {
        self.outbox.unsettled.len() == self.outbox.refused
    }

    /// The oldest message to this address with this id that is not delivered yet.
    pub(crate) fn under_way(&self, to: &Jid, id: &str) -> Option<LogId> {
        let is_it = |stanza: &Stanza| stanza.id() == Some(id) && stanza.to() == Some(to);
        let mut found = self.outbox.unsettled.iter();
        found.find(|(_, entry)| entry.refused.is_none() && is_it(&entry.letter.stanza)).map(|(id, _)| *id)
    }

    /// Restores a log entry with `way='out'`. If the recipient's domain has left the settings, the message counts as
    /// refused, so that its sender gets one error.
    pub(crate) fn recover_sent(&mut self, id: LogId, at: u64, letter: Letter, hosts: &Hosts) {
        if let Some(queue) = webhooks::addressed_queue(&letter.stanza) {
            return self.outbox.insert(id, Unsettled::new(queue, at, letter));
        }
        let Some(to) = letter.stanza.to() else { return };
        let entry = match hosts.responsible(to) {
            Responsible::Entity(target) => Unsettled::new(hosts.named_in(&letter.stanza, target), at, letter),
            Responsible::Server => Unsettled::new(Key::User(to.to_bare()), at, letter),
            Responsible::Nobody => {
                self.outbox.refused += 1;
                let refused = Some(Box::new(Condition::RemoteServerNotFound.into()));
                Unsettled { refused, ..Unsettled::new(Key::Domain(to.to_bare().to_domain()), at, letter) }
            }
        };
        self.outbox.insert(id, entry);
    }

    /// Returns true if the message with this mark was accepted in the last day, and no error has come for it since.
    pub(crate) fn recognise_resent(&mut self, now: Now, mark: Mark, stanza: &Stanza) -> bool {
        if !self.accepted.has(now, mark) {
            return false;
        }
        let is_refused = self.accepted.take_refused(stanza);
        if is_refused {
            // If the message is held back, its client sends it once more.
            self.accepted.forget(mark);
        }
        !is_refused
    }

    /// Stores that an error has come for a message, together with that error.
    pub(crate) fn record_refusal(&mut self, now: Now, error: &Stanza, effects: &mut Effects) {
        if let Some(mark) = refusal(error.from(), error.id()) {
            self.accept(now, mark, effects);
        }
    }

    /// Notes an error for a message that had already arrived. The error comes from another server, or from a client
    /// of the recipient.
    pub(crate) fn refused_later(&mut self, error: &Stanza) {
        self.accepted.refused_later(error);
    }

    /// Another server has accepted this message of a client, but can still refuse it. The write that removes the
    /// message from the log also records its receiver and id.
    pub(crate) fn may_be_refused(&mut self, now: Now, stanza: &Stanza) {
        if let Some(sent) = exchange(stanza.to(), stanza.id()) {
            self.accepted.add(now.unix, sent);
            self.outbox.answerable.push(sent);
        }
    }

    /// True if an error answers a message that another server has accepted, or is about to accept. Each accepted
    /// message is matched only once.
    pub(crate) fn match_error(&mut self, error: &Stanza) -> bool {
        let is_under_way =
            || error.from().zip(error.id()).is_some_and(|(from, id)| self.under_way(from, id).is_some());
        is_under_way() || exchange(error.from(), error.id()).is_some_and(|sent| self.accepted.take(sent))
    }

    /// Remembers the mark of a message that was accepted without the outbox. The mark is stored at once.
    pub(crate) fn accept(&mut self, now: Now, mark: Mark, effects: &mut Effects) {
        self.accepted.add(now.unix, mark);
        self.accepted.record(now, &[mark], effects);
    }

    /// The mail of an entity that has erased everything else ([`Mail::anew`]). Messages that are under way are written
    /// again with their ids, so their recipients still recognise a repeat. They leave nothing behind.
    pub(crate) fn outlive_erasure(&mut self, effects: &mut Effects) {
        let mut before = std::mem::replace(self, self.anew()).outbox;
        for (id, unsettled) in &mut before.unsettled {
            let Letter { counted, mark, is_archived, .. } = &mut unsettled.letter;
            (*counted, *mark, *is_archived) = (None, None, false);
            let now = Now { unix: unsettled.at, ..Now::default() };
            effects.append(Entry::new(now, Way::Out(None), unsettled.letter.stanza.clone()).append(*id));
            self.open.is_used = true;
        }
        self.outbox = Outbox { settled: Vec::new(), answerable: Vec::new(), ..before };
    }

    /// True if a forward names the one before it.
    fn names_previous(&self) -> bool {
        !self.planted.is_on(Planted::FORWARD_WITHOUT_PREDECESSOR)
    }

    /// Sends a message of the entity itself, which is not archived.
    pub(crate) fn post(&mut self, now: Now, target: Key, stanza: Stanza, effects: &mut Effects) {
        self.send(now, target, Letter::own(stanza), effects);
    }

    /// The same for many messages.
    pub(crate) fn post_all(&mut self, now: Now, stanzas: Vec<(Key, Stanza)>, effects: &mut Effects) {
        stanzas.into_iter().for_each(|(target, stanza)| self.post(now, target, stanza, effects));
    }

    /// Appends a stanza to the log, which is also the outbox, and forwards it after that write. Returns its log id.
    pub(crate) fn send(&mut self, now: Now, target: Key, letter: Letter, effects: &mut Effects) -> LogId {
        let previous = self.outbox.last_to(&target).filter(|_| self.names_previous());
        if let Some(mark) = letter.mark {
            self.accepted.add(now.unix, mark);
        }
        self.note_quiet(false, effects);
        let id = self.next_id(now.unix);
        let stanza = letter.stanza.clone();
        let mut entry = Entry::new(now, Way::Out(letter.counted), stanza.clone());
        (entry.is_archived, entry.answers) = (letter.is_archived, letter.mark.filter(|_| letter.is_changed));
        effects.append(entry.append(id));
        let entry = Unsettled::new(target.clone(), now.unix, letter);
        self.outbox.insert(id, Unsettled { sent: now.monotonic, ..entry });
        let name = ForwardName { sender: self.key.clone(), id };
        effects.send(target, Event::Forward(Forward { name, previous, stanza }));
        self.schedule_repeat(effects);
        id
    }

    /// Handles the recipient's answer to a forward. Returns the stanza if it has arrived.
    pub(crate) fn confirmed(&mut self, now: Now, confirm: Confirm, effects: &mut Effects) -> Option<Stanza> {
        match confirm.outcome {
            Outcome::Gap => self.repeat_after_gap(now, &confirm.target, effects),
            Outcome::Waiting => {
                if let Some(entry) = self.outbox.unsettled.get_mut(&confirm.id) {
                    entry.waits = true;
                }
            }
            Outcome::Accepted => {
                let Unsettled { target, letter, .. } = self.outbox.remove(confirm.id)?;
                let Letter { stanza, counted, mark, is_archived, .. } = letter;
                self.outbox.has_left |= matches!(target, Key::Domain(_));
                self.outbox.settled.push(Settled { id: confirm.id, is_archived, mark, counted });
                return Some(stanza);
            }
            Outcome::Refused(error) => {
                if let Some(entry) = self.outbox.unsettled.get_mut(&confirm.id)
                    && entry.refused.replace(Box::new(error)).is_none()
                {
                    self.outbox.refused += 1;
                }
            }
        }
        None
    }

    /// The oldest refused stanza, and why it was refused. It takes room until it is [withdrawn](Mail::withdraw).
    /// After a crash it is forwarded again, and refused again for the same reason.
    pub(crate) fn first_refused(&self) -> Option<(LogId, &Stanza, &StanzaError)> {
        let mut entries = self.outbox.unsettled.iter().filter(|_| self.outbox.refused > 0);
        entries.find_map(|(id, entry)| Some((*id, &entry.letter.stanza, entry.refused.as_deref()?)))
    }

    /// Removes a refused stanza whose error is in the log. The caller settles the entry that this returns. The mark
    /// stays until it is [forgotten](Mail::forget_mark): a client that has not seen the error may send the message
    /// again, and then gets only that error.
    pub(crate) fn withdraw(&mut self, id: LogId) -> Option<Settled> {
        let Letter { counted, mark, is_archived, .. } = self.outbox.remove(id)?.letter;
        Some(Settled { id, is_archived, mark, counted })
    }

    /// Forgets the mark of a refused message. Its client has the error, and may send the message again.
    pub(crate) fn forget_mark(&mut self, mark: Mark) {
        self.accepted.forget(mark);
    }

    /// The number of confirmed messages whose entries are not settled in the log yet.
    pub(crate) fn settled(&self) -> usize {
        self.outbox.settled.len()
    }

    /// True if confirmed entries have to be settled at once.
    pub(crate) fn has_left(&self) -> bool {
        self.outbox.has_left
    }

    /// Returns the confirmed entries, which the caller settles in the log. The marks of their messages are stored.
    pub(crate) fn take_settled(&mut self, now: Now, effects: &mut Effects) -> Vec<Settled> {
        self.outbox.has_left = false;
        let settled = std::mem::take(&mut self.outbox.settled);
        let mut marks: Vec<Mark> = settled.iter().filter_map(|settled| settled.mark).collect();
        marks.append(&mut self.outbox.answerable);
        if !marks.is_empty() {
            self.accepted.record(now, &marks, effects);
        }
        settled
    }

    /// The recipient misses a message, and reports that for each message behind it. The first report causes all of
    /// them to be sent again. Further reports are ignored until that repeat can have arrived, so that repeats do not
    /// multiply.
    fn repeat_after_gap(&mut self, now: Now, target: &Key, effects: &mut Effects) {
        let missing = self.outbox.unsettled.values().find(|entry| entry.target == *target);
        if missing.is_some_and(|entry| !entry.is_repeated || entry.sent + GAP_PAUSE <= now.monotonic) {
            return self.repeat(now, Some(target), effects);
        }
        // This may be the only report that the recipient can be reached again. So the timer repeats the messages soon.
        let own = self.outbox.unsettled.values_mut().filter(|entry| entry.target == *target);
        own.for_each(|entry| entry.waits = false);
    }

    /// The timer [`REPEAT`] has run out.
    pub(crate) fn repeat_due(&mut self, now: Now, effects: &mut Effects) {
        self.outbox.is_repeat_due = false;
        self.repeat(now, None, effects);
    }

    /// Forwards messages again: all to the recipient `only`, or else those that have waited too long.
    pub(crate) fn repeat(&mut self, now: Now, only: Option<&Key>, effects: &mut Effects) {
        let is_due = |entry: &Unsettled| match only {
            Some(target) => entry.target == *target,
            None if entry.refused.is_some() => false,
            None if entry.waits => entry.sent + OFFER_AFTER <= now.monotonic,
            None => entry.sent == 0 || entry.sent + REPEAT_AFTER <= now.monotonic,
        };
        let is_named = self.names_previous();
        let (mut last, mut due) = (HashMap::new(), Vec::new());
        for (id, entry) in &self.outbox.unsettled {
            let previous = last.insert(&entry.target, *id);
            if is_due(entry) {
                due.push((*id, previous.filter(|_| is_named)));
            }
        }
        for (id, previous) in due {
            let Some(entry) = self.outbox.unsettled.get_mut(&id) else { continue };
            entry.sent = now.monotonic;
            (entry.is_repeated, entry.waits) = (true, false);
            let (target, mut stanza) = (entry.target.clone(), entry.letter.stanza.clone());
            if matches!(target, Key::Domain(_)) && entry.at + DELAYED_AFTER <= now.unix {
                // This shows the remote domain, and the recipient, how long the message has waited.
                crate::stanza::xep_0203_delay::stamp(&mut stanza, self.key.jid().domain(), entry.at);
            }
            let name = ForwardName { sender: self.key.clone(), id };
            effects.send(target, Event::Forward(Forward { name, previous, stanza }));
        }
        self.schedule_repeat(effects);
    }

    fn schedule_repeat(&mut self, effects: &mut Effects) {
        if !self.is_quiet() && !self.outbox.is_repeat_due {
            self.outbox.is_repeat_due = true;
            effects.timer(REPEAT_AFTER, REPEAT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::Sent;
    use stentor_xmpp::{BareJid, MessageType};

    #[test]
    fn call_right_after_a_repeat_is_not_lost() {
        let jid = |text| BareJid::parse(text).unwrap();
        let (target, at) = (Key::Domain(jid("b.example")), |monotonic| Now { monotonic, unix: 1 });
        let mut mail = Mail::new(Key::User(jid("a@a.example")), Planted::default());
        let letter = Letter::own(Stanza::message(MessageType::Chat));
        let id = mail.send(at(1), target.clone(), letter, &mut Effects::new());
        for outcome in [Outcome::Gap, Outcome::Waiting, Outcome::Gap] {
            mail.confirmed(at(2), Confirm { id, target: target.clone(), outcome }, &mut Effects::new());
        }
        let mut effects = Effects::new();
        mail.repeat_due(at(2 + REPEAT_AFTER), &mut effects);
        assert!(matches!(effects.sent(), [Sent::Event(_, Event::Forward(_))]), "{effects:?}");
    }
}
