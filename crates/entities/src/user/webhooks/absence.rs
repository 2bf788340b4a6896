//! The event for a message whose recipient is absent.
//!
//! If no connected client gets a message, its event is in the same write. Otherwise its entry is marked as *watched*.
//! If the client does not acknowledge it in time, or loses its connection, the entry is read again. One write then
//! removes the mark and makes the event. So each message has at most one event, also after a crash.

use crate::mail::entry::{Entry, For, Way};
use crate::mail::time_of;
use crate::user::Due;
use crate::user::User;
use crate::user::messages::Waiting;
use crate::user::push::notable;
use crate::user::timer::Timer;
use crate::webhooks::Kind;
use stentor_engine::{Effects, LogId, Now, Query, Rows, Write};
use stentor_xmpp::{Jid, MessageType, Stanza};

/// Entries that are read at once.
const PAGE: u32 = 50;
/// Milliseconds that a connected client has to acknowledge a message. A phone that has lost its network seems
/// connected for minutes.
const ACKNOWLEDGED_WITHIN: u64 = 10_000;
/// Milliseconds between two looks at the watched entries.
const LOOK_AFTER: u64 = 5_000;

/// The state of the watch.
#[derive(Debug, Default)]
pub(crate) struct Absence {
    /// True if a watched entry may wait. Then a start or a takeover has to load the account.
    pub is_watching: bool,
    is_timed: bool,
    /// True from the question to the store until its answer, or until the timer if the store fails.
    is_reading: bool,
}

impl User {
    /// True if a connected client gets a message to this resource, or to the account.
    fn is_present(&self, named: Option<&str>) -> bool {
        match self.resources.iter().find(|resource| Some(resource.name()) == named) {
            Some(resource) => resource.session.is_some(),
            None => self.resources.iter().any(|it| it.session.is_some() && it.takes_messages()),
        }
    }

    /// True if this message has an event in case its recipient is absent.
    fn is_missed(&self, message: &Stanza) -> bool {
        self.has_webhook(Kind::MessageOffline) && notable(&self.jid, message).is_some()
    }

    /// Decides about an entry before it is appended, and marks it if it has to be watched. Returns true if its event
    /// is due now. While other entries are watched, it takes its turn behind them.
    pub(crate) fn decide_absence(&self, entry: &mut Entry) -> bool {
        let Way::In(whom @ (For::Any | For::Named)) = entry.way else { return false };
        if entry.same.is_some() || !self.is_missed(&entry.stanza) {
            return false;
        }
        let named = entry.stanza.to().and_then(Jid::resource).filter(|_| whom == For::Named);
        entry.is_watched = self.inbox.absence.is_watching || self.is_present(named);
        !entry.is_watched
    }

    /// A message that is not stored waits in the queue of a stream. It has its event only if that has no connection.
    pub(crate) fn announce_unstored(&mut self, now: Now, message: &Stanza, effects: &mut Effects) {
        if message.message_type() == MessageType::Groupchat {
            self.announce_missed_in_room(now, message, effects);
        } else if self.is_missed(message) && !self.is_present(message.to().and_then(Jid::resource)) {
            self.announce_message(now, Kind::MessageOffline, message, None, effects);
        }
    }

    fn is_overdue(&self, now: Now, id: LogId, waiting: &Waiting) -> bool {
        let is_late = time_of(id).saturating_add(ACKNOWLEDGED_WITHIN) <= now.unix;
        waiting.is_watched() && (is_late || !self.is_present(waiting.named.as_deref()))
    }

    /// Runs after each event. Reads the watched entries whose events are due.
    pub(crate) fn watch_absence(&mut self, now: Now, effects: &mut Effects) {
        let Absence { is_watching, is_timed, is_reading } = self.inbox.absence;
        if !is_watching {
            return;
        }
        self.mail.note_quiet(false, effects);
        if is_reading || self.gathering.is_some() {
            return;
        }
        if is_timed && self.resources.iter().all(|it| it.session.is_some()) && self.is_present(None) {
            // Only time can make an entry due.
            return;
        }
        if !self.has_webhook(Kind::MessageOffline) || !self.inbox.waiting.values().any(Waiting::is_watched) {
            return self.inbox.absence.is_watching = false;
        }
        if !std::mem::replace(&mut self.inbox.absence.is_timed, true) {
            Timer::Absence.set(LOOK_AFTER, effects);
        }
        self.read_overdue(now, effects);
    }

    fn read_overdue(&mut self, now: Now, effects: &mut Effects) {
        if let Some((id, _)) = self.inbox.waiting.iter().find(|(id, it)| self.is_overdue(now, **id, it)) {
            let after = LogId(id.0.saturating_sub(1));
            self.questions.ask(Due::Unacknowledged, vec![Query::LogAfter { after, limit: PAGE }], effects);
            self.inbox.absence.is_reading = true;
        }
    }

    /// The timer of the watch has run out.
    pub(crate) fn look_at_absence(&mut self) {
        (self.inbox.absence.is_timed, self.inbox.absence.is_reading) = (false, false);
    }

    /// Makes the events of the watched entries that the store has read.
    pub(crate) fn announce_unacknowledged(&mut self, now: Now, rows: &[Rows], effects: &mut Effects) {
        let [Rows::Log(rows)] = rows else { return };
        let is_overdue =
            |id: LogId| self.inbox.waiting.get(&id).is_some_and(|it| self.is_overdue(now, id, it));
        let overdue: Vec<_> = rows.iter().filter(|row| is_overdue(row.id)).collect();
        if overdue.is_empty() {
            // The next question waits for the timer, in case the store lacks the entry.
            return;
        }
        for row in overdue {
            self.inbox.end_watch(row.id);
            let Ok(mut entry) = Entry::parse(&row.value) else { continue };
            entry.is_watched = false;
            effects.write(Write::Amend { id: row.id, value: Some(entry.to_bytes()) });
            if !self.is_of_blocked(&entry.stanza) {
                let archived = Some(row.id).filter(|_| entry.is_archived);
                self.announce_message(now, Kind::MessageOffline, &entry.stanza, archived, effects);
            }
        }
        self.inbox.absence.is_reading = false;
        self.read_overdue(now, effects);
    }
}
