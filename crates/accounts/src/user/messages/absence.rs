//! Detects the messages whose recipient is absent, and emits [`AccountFact::Missed`].
//!
//! If no connected client gets a message, it is missed in the same write. Otherwise its entry is marked as *watched*.
//! If the client does not acknowledge it in time, or loses its connection, the entry is read again. One write then
//! removes the flag and has the listeners' writes for the fact. So a message is missed at most once, even after a
//! crash.

use super::inbox::InboxEntry;
use crate::user::ACK_TIMEOUT;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User, UserContinuation};
use stentor_engine::{Effects, LogId, Now, QueryResult, StoreQuery, StoreWrite};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_xmpp::{Jid, MessageType, Stanza};

/// The number of entries that are read at once.
const PAGE_SIZE: u32 = 50;
/// Milliseconds between two checks of the watched entries.
const CHECK_INTERVAL: u64 = 5_000;

/// The state of the watch.
#[derive(Debug, Default)]
pub(crate) struct AbsenceWatch {
    /// True if a watched entry may wait. Then a start or a takeover has to load the account.
    pub is_watching: bool,
    /// True while the store query is in flight, or until the timer fires if the store fails.
    is_reading: bool,
}

impl User {
    /// True if a connected client gets a message to this resource, or to the account.
    fn is_present(&self, named: Option<&str>) -> bool {
        match self.resources.iter().find(|resource| Some(resource.name()) == named) {
            Some(resource) => resource.session.is_some(),
            None => self
                .resources
                .iter()
                .any(|resource| resource.session.is_some() && resource.accepts_messages()),
        }
    }

    /// True if a connected client gets an entry for this resource. With `is_device_only`, no other one does.
    fn is_reached(&self, named: Option<&str>, is_device_only: bool) -> bool {
        match named {
            Some(name) if is_device_only => self
                .resources
                .iter()
                .any(|resource| resource.session.is_some() && resource.has_device_name(name)),
            _ => self.is_present(named),
        }
    }

    /// True if this message counts as missed in case its recipient is absent.
    fn is_missed(&self, message: &Stanza, unix: u64) -> bool {
        self.is_absence_watched() && self.notification_kind(message, unix).is_some()
    }

    /// Decides about an entry before it is appended, and marks it if it has to be watched. Returns true if it is
    /// missed now. While other entries are watched, it is queued behind them.
    pub(crate) fn decide_absence(&self, entry: &mut LogEntry) -> bool {
        let EntryDirection::In(targets) = entry.direction else { return false };
        let is_device_only = targets == TargetResources::Device;
        if entry.duplicate_of.is_some()
            || !self.is_missed(&entry.stanza, entry.at)
            || is_device_only && !NotificationMetadata::is_waking(&entry.stanza)
        {
            return false;
        }
        let named =
            if targets == TargetResources::Any { None } else { entry.stanza.to().and_then(Jid::resource) };
        entry.is_watched = self.inbox.absence.is_watching || self.is_reached(named, is_device_only);
        !entry.is_watched
    }

    /// A message that is not stored waits in the queue of a stream. It is missed only if that has no connection.
    pub(crate) fn report_transient(&mut self, now: Now, message: &Stanza, effects: &mut Effects) {
        self.emit(now, AccountFact::DeliveredTransient(message), effects);
        let is_of_room = message.message_type() == MessageType::Groupchat;
        if !is_of_room
            && self.is_missed(message, now.unix)
            && !self.is_present(message.to().and_then(Jid::resource))
        {
            self.emit(now, AccountFact::Missed(message, None), effects);
        }
    }

    fn is_overdue(&self, now: Now, id: LogId, inbox_entry: &InboxEntry) -> bool {
        let is_late = id_timestamp(id).saturating_add(ACK_TIMEOUT) <= now.unix;
        let named = inbox_entry.addressed_resource.as_deref();
        inbox_entry.is_watched() && (is_late || !self.is_reached(named, inbox_entry.is_device_only))
    }

    /// Runs after each event. Reads the watched entries that are due.
    pub(crate) fn watch_absence(&mut self, now: Now, effects: &mut Effects) {
        let AbsenceWatch { is_watching, is_reading } = self.inbox.absence;
        if !is_watching {
            return;
        }
        self.delivery.record_idle(false, effects);
        if is_reading || self.reattach.is_some() {
            return;
        }
        if UserTimer::Absence.is_set(effects)
            && self.resources.iter().all(|resource| resource.session.is_some())
            && self.is_present(None)
        {
            // Only time can make an entry due.
            return;
        }
        if !self.is_absence_watched() || !self.inbox.waiting.values().any(InboxEntry::is_watched) {
            self.inbox.absence.is_watching = false;
            return;
        }
        UserTimer::Absence.ensure(CHECK_INTERVAL, effects);
        self.read_overdue(now, effects);
    }

    fn read_overdue(&mut self, now: Now, effects: &mut Effects) {
        if let Some((id, _)) = self.inbox.waiting.iter().find(|(id, entry)| self.is_overdue(now, **id, entry))
        {
            let after = LogId(id.0.saturating_sub(1));
            self.queries.query(
                UserContinuation::Unacknowledged,
                vec![StoreQuery::LogAfter { after, limit: PAGE_SIZE }],
                effects,
            );
            self.inbox.absence.is_reading = true;
        }
    }

    /// Called when the timer of the watch fires.
    pub(crate) fn on_absence_timer(&mut self) {
        self.inbox.absence.is_reading = false;
    }

    /// Reports the overdue entries among those that the store has read as missed.
    pub(crate) fn report_missed(&mut self, now: Now, query_result: &[QueryResult], effects: &mut Effects) {
        let [QueryResult::Log(query_result)] = query_result else { return };
        let is_overdue =
            |id: LogId| self.inbox.waiting.get(&id).is_some_and(|entry| self.is_overdue(now, id, entry));
        let overdue: Vec<_> = query_result.iter().filter(|row| is_overdue(row.id)).collect();
        if overdue.is_empty() {
            // The next query waits for the timer, in case the store lacks the entry.
            return;
        }
        for row in overdue {
            self.inbox.end_watch(row.id);
            let Ok(mut entry) = LogEntry::from_row(row) else { continue };
            entry.is_watched = false;
            effects.write(StoreWrite::Amend { id: row.id, value: Some(entry.to_bytes()) });
            if self.is_missed(&entry.stanza, now.unix) {
                let archived = entry.is_archived.then_some(row.id);
                self.emit(now, AccountFact::Missed(&entry.stanza, archived), effects);
            }
        }
        self.inbox.absence.is_reading = false;
        self.read_overdue(now, effects);
    }
}
