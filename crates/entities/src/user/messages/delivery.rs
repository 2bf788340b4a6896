//! How stored messages reach the resources: live, or from the log.
//!
//! Each resource remembers the last log entry that it has handled (`reached`). It gets every later entry, even if
//! other resources have it. It gets an earlier entry only if no client has it. The earlier entry arrived before the
//! resource accepted messages, or was returned by a resource that ended. So every resource gets all messages that
//! arrive while it is online, however slowly it reads. A stream that does not acknowledge a message does not keep it
//! from other clients ([`super::stranded`]).
//!
//! An entry that one client has stays in the log while others still have to read or acknowledge it. If the user is
//! lost before their sessions have it, they get it from the next user.

use super::inbox::{TAKEN_MAX, is_of_device};
use super::xep_0359_stanza_ids;
use crate::mail::entry::Entry;
use crate::stanza::xep_0203_delay;
use crate::user::feature::Passing;
use crate::user::sessions::{Reading, Resource, Source};
use crate::user::timer::Timer;
use crate::user::{Due, Fact, User};
use bytes::Bytes;
use core::ops::RangeBounds;
use stentor_engine::{Effects, LogId, LogRow, Now, Query, ToSession};
use stentor_xmpp::{Stanza, StreamCondition, StreamError};

/// Entries that a resource reads at once while it catches up.
const PAGE: u32 = 50;
/// Milliseconds between a client's first stanza and its first presence. After that, it gets messages to its full
/// address even without presence.
const ARRIVAL_TIME: u64 = 3_000;
/// Milliseconds between binding and the first message, for a client that sends nothing. In this time it can enable
/// stream management, without which a message is lost if the connection breaks.
const SILENCE_TIME: u64 = 3_000;

impl Resource {
    /// The client has sent nothing since it was bound. Stored messages wait a moment for it.
    pub(crate) fn begin_silent(&mut self, effects: &mut Effects) {
        (self.reading, self.is_unheard) = (Reading::Silent, true);
        Timer::Silence(self.attachment).set(SILENCE_TIME, effects);
    }
}

impl User {
    /// Appends a message to the log, and sends it to the resources that get live messages. Others may get copies.
    pub(crate) fn take_in(&mut self, now: Now, mut entry: Entry, effects: &mut Effects) {
        let passing = Passing::of(&entry.way);
        let decision = self.decide(passing, &entry.stanza);
        entry.is_archived = decision.is_archived;
        self.note_repeated(&mut entry);
        let is_absent = self.decide_absence(&mut entry);
        let id = self.append_in(&entry, effects);
        self.note_whispered(&entry, id);
        let stamped = self.stamped_entry(id, &entry);
        let bytes = stamped.to_bytes();
        let takers: Vec<usize> = (0..self.resources.len()).filter(|index| self.is_for(id, *index)).collect();
        // This comes first, so that the entry stays in the log for slow clients after one client has it.
        for index in &takers {
            // A slow client reads from the log again, so that live messages never overtake older ones.
            if let Some(resource) = self.resources.get_mut(*index)
                && resource.reading == Reading::Live
                && resource.is_behind(&self.hosts.limits)
            {
                resource.reading = Reading::CatchingUp(None);
            }
        }
        for index in takers {
            if self.resources.get(index).is_some_and(|resource| resource.reading == Reading::Live) {
                self.hand_out(index, id, bytes.clone(), effects);
            }
        }
        if decision.is_copied && !is_of_device(&entry) {
            self.copy_entry(passing, id, &stamped, effects);
        }
        self.settle_one(id);
        self.tell(now, Fact::Stored(id, &entry), effects);
        if is_absent {
            let archived = Some(id).filter(|_| entry.is_archived);
            self.tell(now, Fact::Missed(&entry.stanza, archived), effects);
        }
    }

    /// True if an entry that waits is for this resource.
    pub(super) fn is_for(&self, id: LogId, index: usize) -> bool {
        let (Some(waiting), Some(resource)) = (self.inbox.waiting.get(&id), self.resources.get(index)) else {
            return false;
        };
        match waiting.named.as_deref() {
            Some(name) if name == resource.name() => true,
            Some(_) if waiting.is_of_device => false,
            Some(name) if !waiting.is_shared && self.resources.iter().any(|it| it.name() == name) => false,
            _ => resource.takes_messages() || (waiting.is_error && resource.takes_errors),
        }
    }

    /// True if the resource has to get this waiting entry.
    fn is_due(&self, id: LogId, index: usize) -> bool {
        let (Some(waiting), Some(resource)) = (self.inbox.waiting.get(&id), self.resources.get(index)) else {
            return false;
        };
        // A message to another resource is for one client, and not for each later one.
        let is_its_own = waiting.named.as_deref().is_none_or(|name| name == resource.name());
        let is_offered = waiting.is_shared || resource.offered.contains(&id);
        let is_offered = is_offered && !waiting.is_taken && resource.session.is_some();
        (waiting.is_free() || is_offered || (is_its_own && id > resource.reached)) && self.is_for(id, index)
    }

    /// The oldest entry that the resource still has to get, or of which it needs a copy.
    fn next_for(&self, index: usize) -> Option<LogId> {
        let due = self.inbox.waiting.keys().copied().find(|id| self.is_due(*id, index));
        let missed = self.resources.get(index).and_then(|resource| resource.missed.as_deref());
        due.into_iter().chain(missed.map(|missed| missed.from)).min()
    }

    /// A message as a client gets it, with the id that it has in the archive and in later deliveries. If the account
    /// has an archive, only archived messages have an id.
    pub(crate) fn stamped(&self, id: LogId, stanza: &Stanza, is_archived: bool) -> Stanza {
        let mut stanza = stanza.clone();
        xep_0359_stanza_ids::strip_own(&mut stanza, &self.jid);
        if is_archived || !self.has_archive() && !stanza.is_error() {
            xep_0359_stanza_ids::add_stanza_id(&mut stanza, &self.jid, &self.ids.text(id));
        }
        stanza
    }

    /// The same for a log entry.
    pub(super) fn stamped_entry(&self, id: LogId, entry: &Entry) -> Stanza {
        if let Some(alias) = entry.alias.as_deref().filter(|_| entry.is_archived) {
            let mut stanza = entry.stanza.clone();
            xep_0359_stanza_ids::add_stanza_id(&mut stanza, &self.jid, alias);
            return stanza;
        }
        self.stamped(entry.same.unwrap_or(id), &entry.stanza, entry.is_archived || entry.same.is_some())
    }

    /// Sends an entry to a resource, which keeps it until it is acknowledged. The entry is not settled here, since
    /// other resources may still need it.
    pub(super) fn hand_out(&mut self, index: usize, id: LogId, bytes: Bytes, effects: &mut Effects) {
        let oldest = self.oldest_in_log();
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.reached = id.max(resource.reached);
        resource.end_offer(id);
        let is_unmanaged = resource.deliver_entry(bytes, Source::Log(id), oldest, effects);
        // A client that only listens must not fill its inbox.
        let is_doubted =
            resource.is_unheard && resource.unread.len() < self.hosts.limits.offline_messages_max / 2;
        match self.inbox.waiting.get_mut(&id) {
            Some(waiting) if !is_unmanaged => waiting.hold(),
            Some(waiting) if is_doubted => {
                waiting.hold();
                resource.unread.push(id);
            }
            _ if is_unmanaged => self.note_taken(id),
            _ => {}
        }
    }

    /// No entry that a client has or may get is before this one. All earlier ones were removed from the log.
    fn oldest_in_log(&self) -> LogId {
        let waiting = self.inbox.waiting.first_key_value().map(|(id, _)| *id);
        let settled = self.settled.iter().map(|settled| settled.id).min();
        waiting.into_iter().chain(settled).min().unwrap_or(self.mail.tail())
    }

    /// Entries that clients have and that may still be in the log.
    pub(crate) fn taken_in_log(&self) -> Vec<LogId> {
        let settled = self.settled.iter().map(|settled| settled.id);
        let mut taken: Vec<LogId> = settled.chain(self.inbox.taken()).collect();
        taken.sort_unstable();
        taken
    }

    /// A client has this entry. If it is an error, the message that it answers may be sent again.
    pub(crate) fn note_taken(&mut self, id: LogId) {
        if let Some(mark) = self.inbox.take(id) {
            self.mail.forget_mark(mark);
        }
    }

    /// A client has acknowledged this entry. It is settled once no other client needs it.
    pub(crate) fn taken(&mut self, id: LogId) {
        self.given_back(id);
        self.note_taken(id);
        self.settle_one(id);
    }

    fn settle_one(&mut self, id: LogId) {
        self.settle_within(id..=id);
    }

    /// Settles the entries that a client has and no other needs.
    pub(crate) fn settle_taken(&mut self) {
        self.settle_within(..);
    }

    fn settle_within(&mut self, range: impl RangeBounds<LogId>) {
        if self.gathering.is_some() {
            return;
        }
        let is_lagging = |resource: &&Resource| matches!(resource.reading, Reading::CatchingUp(_));
        let lagging = self.resources.iter().filter(is_lagging);
        let lagging = lagging.map(|resource| resource.reached).min();
        self.settled.extend(self.inbox.sweep(range, lagging));
        let excess = self.inbox.excess();
        if excess.is_empty() {
            return;
        }
        for index in 0..self.resources.len() {
            let is_missed = excess.iter().any(|id| self.is_due(*id, index));
            if let Some(resource) = self.resources.get_mut(index) {
                resource.is_overrun |= is_missed && matches!(resource.reading, Reading::CatchingUp(_));
            }
        }
        self.settled.extend(self.inbox.remove_taken(&excess));
    }

    /// Called after each event. Ends the streams that have a gap. A client notices none on a stream that goes on, but
    /// reads the archive after a new login.
    pub(crate) fn end_overrun(&mut self, now: Now, effects: &mut Effects) {
        while let Some(index) = self.resources.iter().position(|resource| resource.is_overrun) {
            // Without its session the resource counts as lost, so its client is reminded of its rooms.
            if let Some(session) = self.resources.get_mut(index).and_then(|it| it.session.take()) {
                let text = format!("your other clients are more than {TAKEN_MAX} messages ahead");
                let error = StreamError::new(StreamCondition::ResourceConstraint).with_text(text);
                effects.session(session, ToSession::End(error));
            }
            self.end_resource(now, index, None, effects);
        }
    }

    /// A resource no longer keeps this entry. If no client has it, it waits again.
    pub(crate) fn given_back(&mut self, id: LogId) {
        if let Some(waiting) = self.inbox.waiting.get_mut(&id) {
            waiting.holders = waiting.holders.saturating_sub(1);
        }
    }

    /// Every resource reads the entries that wait for it, oldest first.
    pub(crate) fn offer_waiting(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            self.begin_reading(index, effects);
        }
    }

    /// A resource reads the entries that wait for it, before it gets live messages.
    pub(crate) fn begin_reading(&mut self, index: usize, effects: &mut Effects) {
        if let Some(resource) = self.resources.get_mut(index)
            && resource.reading == Reading::Live
        {
            resource.reading = Reading::CatchingUp(None);
            self.read_on(index, effects);
        }
    }

    /// The client of a resource has sent something. From then on, it can get messages to its full address. If older
    /// messages are stored, it waits for its first presence, which brings them.
    pub(crate) fn speaks(&mut self, index: usize, effects: &mut Effects) {
        // On a managed stream, only an acknowledgement proves that the client reads.
        if self.resources.get(index).is_some_and(|resource| resource.management.is_none()) {
            self.note_read(index);
        }
        let are_stored =
            self.inbox.waiting.values().any(|waiting| waiting.is_free() && waiting.named.is_none());
        let Some(resource) = self.resources.get_mut(index).filter(|r| r.reading == Reading::Silent) else {
            return;
        };
        if are_stored {
            resource.reading = Reading::Arriving;
            Timer::Arrival(resource.attachment).set(ARRIVAL_TIME, effects);
        } else {
            self.arrived(index, effects);
        }
    }

    /// The client has shown that it reads what it was sent without stream management.
    pub(crate) fn note_read(&mut self, index: usize) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.is_unheard = false;
        let unread = std::mem::take(&mut resource.unread);
        unread.iter().for_each(|id| self.taken(*id));
    }

    /// RFC 6121 8.5.3.1: a client that has still sent nothing gets the messages to its full address.
    pub(crate) fn only_listens(&mut self, attachment: u64, effects: &mut Effects) {
        let is_it = |it: &Resource| it.attachment == attachment && it.reading == Reading::Silent;
        if let Some(index) = self.resources.iter().position(is_it) {
            self.arrived(index, effects);
        }
    }

    /// A resource that has read nothing yet begins to read.
    pub(crate) fn arrived(&mut self, index: usize, effects: &mut Effects) {
        if let Some(resource) = self.resources.get_mut(index)
            && matches!(resource.reading, Reading::Silent | Reading::Arriving)
        {
            resource.reading = Reading::CatchingUp(None);
            self.read_on(index, effects);
        }
    }

    /// Asks for the next page of a resource that catches up. If nothing is left, the resource gets live messages.
    pub(crate) fn read_on(&mut self, index: usize, effects: &mut Effects) {
        let is_reading = |resource: &Resource| resource.reading == Reading::CatchingUp(None);
        if self.gathering.is_some() || !self.resources.get(index).is_some_and(is_reading) {
            return;
        }
        let next = self.next_for(index);
        let Some(resource) = self.resources.get_mut(index) else { return };
        match next {
            None => {
                resource.reading = Reading::Live;
                (resource.reached, resource.offered) = (self.mail.tail(), Default::default());
                self.settle_taken();
            }
            Some(id) if resource.session.is_some() && !resource.is_behind(&self.hosts.limits) => {
                resource.reading = Reading::CatchingUp(Some(id));
                if let Some(missed) = &mut resource.missed {
                    missed.asked = missed.until;
                }
                let after = LogId(id.0.saturating_sub(1));
                let page = Due::Page(resource.attachment);
                self.questions.ask(page, vec![Query::LogAfter { after, limit: PAGE }], effects);
            }
            // Reading continues when the session has passed on more stanzas, when the client has acknowledged some,
            // or when the stream is resumed.
            Some(_) => {}
        }
    }

    /// Handles a page of the log for the resource with this attachment. `rows` is `None` if it could not be read.
    pub(crate) fn page(&mut self, attachment: u64, rows: Option<&[LogRow]>, effects: &mut Effects) {
        let Some(index) = self.resources.iter().position(|r| r.attachment == attachment) else { return };
        let Some(resource) = self.resources.get_mut(index) else { return };
        let asked = match resource.reading {
            Reading::CatchingUp(asked) => asked,
            Reading::Silent | Reading::Arriving | Reading::Live => None,
        };
        for row in rows.into_iter().flatten() {
            if self.resources.get(index).is_none_or(|resource| resource.is_behind(&self.hosts.limits)) {
                break;
            }
            if self.is_due(row.id, index) {
                self.hand_out_row(index, row, effects);
            } else if self.has_missed(row.id, index) {
                self.copy_row(index, row, effects);
            }
            self.passed_by(row.id, index);
        }
        if let Some(rows) = rows {
            self.end_missed(index, rows.len() < PAGE as usize, rows.last().map(|row| row.id));
        }
        self.settle_taken();
        if let (Some(asked), Some(rows)) = (asked, rows)
            && rows.iter().all(|row| row.id != asked)
        {
            self.inbox.forget(asked);
        }
        if let Some(resource) = self.resources.get_mut(index)
            && asked.is_some()
        {
            resource.reading = Reading::CatchingUp(None);
            self.read_on(index, effects);
        }
    }

    fn hand_out_row(&mut self, index: usize, row: &LogRow, effects: &mut Effects) {
        let Ok(entry) = Entry::parse(&row.value) else { return self.inbox.forget(row.id) };
        if self.is_of_blocked(&entry.stanza) {
            // XEP-0191 3.3: the sender was blocked after the message had arrived. The archive still has it.
            if let Some(resource) = self.resources.get_mut(index) {
                resource.reached = row.id.max(resource.reached);
            }
            return self.note_taken(row.id);
        }
        let mut stanza = self.stamped_entry(row.id, &entry);
        xep_0203_delay::stamp(&mut stanza, self.jid.domain(), entry.at);
        self.hand_out(index, row.id, stanza.to_bytes(), effects);
    }
}
