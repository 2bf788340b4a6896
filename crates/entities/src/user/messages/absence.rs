//! Notices the messages whose recipient is absent, and tells [`Fact::Missed`].
//!
//! If no connected client gets a message, it is missed in the same write. Otherwise its entry is marked as *watched*.
//! If the client does not acknowledge it in time, or loses its connection, the entry is read again. One write then
//! removes the mark and has what listeners make of the fact. So a message is missed at most once, also after a crash.

use super::inbox::Waiting;
use crate::mail::entry::{Entry, For, Way};
use crate::mail::time_of;
use crate::stanza::notable::notable;
use crate::user::timer::Timer;
use crate::user::{Due, Fact, User};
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

    /// True if this message counts as missed in case its recipient is absent.
    fn is_missed(&self, message: &Stanza) -> bool {
        self.is_absence_minded() && notable(&self.jid, message).is_some()
    }

    /// Decides about an entry before it is appended, and marks it if it has to be watched. Returns true if it is
    /// missed now. While other entries are watched, it takes its turn behind them.
    pub(crate) fn decide_absence(&self, entry: &mut Entry) -> bool {
        let Way::In(whom @ (For::Any | For::Named)) = entry.way else { return false };
        if entry.same.is_some() || !self.is_missed(&entry.stanza) {
            return false;
        }
        let named = entry.stanza.to().and_then(Jid::resource).filter(|_| whom == For::Named);
        entry.is_watched = self.inbox.absence.is_watching || self.is_present(named);
        !entry.is_watched
    }

    /// A message that is not stored waits in the queue of a stream. It is missed only if that has no connection.
    pub(crate) fn tell_passed(&mut self, now: Now, message: &Stanza, effects: &mut Effects) {
        self.tell(now, Fact::Passed(message), effects);
        let is_of_room = message.message_type() == MessageType::Groupchat;
        if !is_of_room && self.is_missed(message) && !self.is_present(message.to().and_then(Jid::resource)) {
            self.tell(now, Fact::Missed(message, None), effects);
        }
    }

    fn is_overdue(&self, now: Now, id: LogId, waiting: &Waiting) -> bool {
        let is_late = time_of(id).saturating_add(ACKNOWLEDGED_WITHIN) <= now.unix;
        waiting.is_watched() && (is_late || !self.is_present(waiting.named.as_deref()))
    }

    /// Runs after each event. Reads the watched entries that are due.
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
        if !self.is_absence_minded() || !self.inbox.waiting.values().any(Waiting::is_watched) {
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

    /// Tells of the watched entries that the store has read.
    pub(crate) fn miss_unacknowledged(&mut self, now: Now, rows: &[Rows], effects: &mut Effects) {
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
                self.tell(now, Fact::Missed(&entry.stanza, archived), effects);
            }
        }
        self.inbox.absence.is_reading = false;
        self.read_overdue(now, effects);
    }
}
