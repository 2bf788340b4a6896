//! The outcomes of the notifications in the inbox whose nodes ask for them (`report_outcomes`).
//!
//! The event is in the write that settles the entry, so a crash neither loses nor changes it. A notification that a stream
//! was sent may have arrived. If it is withdrawn or expires, no further client gets it, and that stream decides the
//! outcome: by its acknowledgement, its resumption or its end. A record lists such notifications, and is written before
//! they are sent.

use super::stranded::held_by;
use crate::user::User;
use crate::user::timer::UserTimer;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_entity_core::state::lazy_box::{ConstEmpty, LazyBox};
use stentor_entity_core::state::stored;

/// The key of the record [`SentNotifications`] in the collection `state`. From format level 8.
pub(crate) const SENT_NOTIFICATIONS_RECORD: &str = "outcomes";
/// The shortest and the longest time until the next check for expired notifications, in milliseconds. They expire by the
/// wall clock, which can be set.
const EXPIRY_CHECK_RANGE: (u64, u64) = (100, 60_000);

/// The notifications of one account whose outcomes are not reported yet.
#[derive(Debug, Default)]
pub(crate) struct OutcomeTracker {
    open: BTreeMap<LogId, TrackedNotification>,
    /// The outcomes that the current event has decided.
    decided: Vec<(TrackedNotification, NotificationOutcome)>,
    is_record_outdated: bool,
}

impl ConstEmpty for OutcomeTracker {
    const EMPTY: &'static Self =
        &Self { open: BTreeMap::new(), decided: Vec::new(), is_record_outdated: false };
}

#[derive(Debug)]
struct TrackedNotification {
    subject: NotificationSubject,
    expires: bool,
    progress: DeliveryProgress,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum DeliveryProgress {
    /// No connection was sent the notification.
    Unsent,
    /// A connection was sent it, and has not acknowledged it.
    Sent,
    /// As `Sent`, and it has this outcome unless a stream that holds it acknowledges it.
    Ending(NotificationOutcome),
}

/// The record of the notifications that may have arrived, by their log ids.
#[derive(Serialize, Deserialize)]
struct SentNotifications {
    v: u8,
    sent: Vec<(u64, DeliveryProgress)>,
}

impl OutcomeTracker {
    pub(super) fn add(&mut self, id: LogId, subject: NotificationSubject, expires: bool) {
        self.open.insert(id, TrackedNotification { subject, expires, progress: DeliveryProgress::Unsent });
    }

    pub(super) fn contains(&self, id: LogId) -> bool {
        self.open.contains_key(&id)
    }

    /// Forgets a notification whose outcome was reported before the account was loaded.
    pub(super) fn forget(&mut self, id: LogId) {
        self.open.remove(&id);
    }

    /// Restores the record [`SENT_NOTIFICATIONS_RECORD`], after the entries.
    pub(crate) fn recover(&mut self, value: &[u8]) {
        for (id, progress) in
            stored::decode::<SentNotifications>(value).into_iter().flat_map(|record| record.sent)
        {
            match self.open.get_mut(&LogId(id)) {
                Some(tracked) => tracked.progress = progress,
                None => self.is_record_outdated = true,
            }
        }
    }

    /// Decides the outcome of a notification, unless it has one. An earlier end counts unless it was delivered.
    pub(super) fn decide(&mut self, id: LogId, outcome: NotificationOutcome) {
        let Some(tracked) = self.open.remove(&id) else { return };
        self.is_record_outdated |= tracked.progress != DeliveryProgress::Unsent;
        let outcome = match tracked.progress {
            DeliveryProgress::Ending(end) if outcome != NotificationOutcome::Delivered => end,
            _ => outcome,
        };
        self.decided.push((tracked, outcome));
    }

    /// True if a connection was sent this notification.
    pub(super) fn was_sent(&self, id: LogId) -> bool {
        self.open.get(&id).is_some_and(|tracked| tracked.progress != DeliveryProgress::Unsent)
    }

    /// True if no further client may get this notification.
    pub(crate) fn is_ending(&self, id: LogId) -> bool {
        self.open.get(&id).is_some_and(|tracked| matches!(tracked.progress, DeliveryProgress::Ending(_)))
    }

    /// Moves a notification from one state to the next, if it is in the first.
    fn advance(&mut self, id: LogId, from: DeliveryProgress, to: DeliveryProgress) {
        if let Some(tracked) = self.open.get_mut(&id)
            && tracked.progress == from
        {
            tracked.progress = to;
            self.is_record_outdated = true;
        }
    }

    /// Gives a notification that was sent this outcome, unless it is acknowledged.
    pub(super) fn begin_ending(&mut self, id: LogId, outcome: NotificationOutcome) {
        self.advance(id, DeliveryProgress::Sent, DeliveryProgress::Ending(outcome));
    }

    /// True if an outcome can become due without any event for the account. Then a start or a takeover has to load it.
    pub(crate) fn is_watching(&self) -> bool {
        self.open
            .values()
            .any(|tracked| tracked.expires || matches!(tracked.progress, DeliveryProgress::Ending(_)))
    }

    fn is_empty(&self) -> bool {
        self.open.is_empty() && self.decided.is_empty() && !self.is_record_outdated
    }

    fn store_record(&mut self, effects: &mut Effects) {
        if !std::mem::take(&mut self.is_record_outdated) {
            return;
        }
        let all = self.open.iter().map(|(id, tracked)| (id.0, tracked.progress));
        let sent: Vec<_> = all.filter(|(_, progress)| *progress != DeliveryProgress::Unsent).collect();
        if sent.is_empty() {
            effects.delete(STATE, SENT_NOTIFICATIONS_RECORD);
        } else {
            effects.put(STATE, SENT_NOTIFICATIONS_RECORD, stored::encode(&SentNotifications { v: 1, sent }));
        }
    }
}

impl User {
    /// The entries that connected clients were sent, and may still acknowledge.
    pub(super) fn held_by_connected(&self) -> BTreeSet<LogId> {
        let connected = self.resources.iter().filter(|resource| resource.session.is_some());
        connected.flat_map(|resource| held_by(resource).chain(resource.unread.iter().copied())).collect()
    }

    /// Notes which notifications connected clients were sent.
    pub(super) fn track_sent_notifications(&mut self) {
        if self.inbox.outcomes.open.is_empty() {
            return;
        }
        for id in self.held_by_connected() {
            self.inbox.outcomes.advance(id, DeliveryProgress::Unsent, DeliveryProgress::Sent);
        }
    }

    /// Runs after each event. Reports the outcomes that it has decided, and stores which notifications were sent.
    pub(crate) fn report_outcomes(&mut self, now: Now, effects: &mut Effects) {
        if self.inbox.outcomes.is_empty() {
            return;
        }
        self.track_sent_notifications();
        self.erase_released(now, effects);
        let decided = std::mem::take(&mut self.inbox.outcomes.decided);
        for (tracked, outcome) in &decided {
            let may_have_arrived =
                *outcome == NotificationOutcome::Delivered || tracked.progress != DeliveryProgress::Unsent;
            self.delivery.emit_outcome(
                now,
                &self.hosts,
                &tracked.subject,
                *outcome,
                may_have_arrived,
                effects,
            );
        }
        if !decided.is_empty() {
            self.write_settled(now, effects);
        }
        self.inbox.outcomes.store_record(effects);
        if self.inbox.outcomes.is_watching() {
            self.delivery.record_idle(false, effects);
            if let Some(at) = self.inbox.next_expiry {
                let after =
                    at.get().saturating_sub(now.unix).clamp(EXPIRY_CHECK_RANGE.0, EXPIRY_CHECK_RANGE.1);
                UserTimer::NotificationExpiry.ensure(after, effects);
            }
        } else if self.inbox.outcomes.is_empty() {
            self.inbox.outcomes = LazyBox::default();
        }
    }

    /// Erases the ending notifications that no stream can acknowledge any more.
    fn erase_released(&mut self, now: Now, effects: &mut Effects) {
        // A session that has yet to attach may bring a copy.
        if self.reattach.is_some() {
            return;
        }
        let is_released =
            |id: &LogId| self.inbox.outcomes.is_ending(*id) && self.inbox.is_held(*id) == Some(false);
        let released: BTreeSet<LogId> =
            self.inbox.outcomes.open.keys().copied().filter(is_released).collect();
        self.erase_unsent_entries(now, &released, effects);
    }
}
