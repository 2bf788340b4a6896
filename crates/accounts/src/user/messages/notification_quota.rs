//! The limits of the notifications in an inbox. They have a quota of their own, so they and messages never displace each
//! other. When it is used up, the node with the most waiting notifications loses its oldest. So a busy node cannot
//! displace a quiet one, and each subscriber ends with the newest value.

use super::DeliveryDecision;
use super::inbox_kind::InboxEntryKind;
use crate::user::User;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, LogId, Now};
use stentor_entity_core::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_xmpp::Stanza;

/// A notification that competes for the quota.
#[derive(Clone, Copy)]
struct QueuedNotification<'a> {
    /// [`LogId::END`] for the one that arrives.
    id: LogId,
    subject: &'a NotificationSubject,
    bytes: usize,
    wakes: bool,
    is_remote: bool,
}

/// The limit that is reached. It decides what "the most" means.
#[derive(Clone, Copy)]
enum QuotaLimit {
    Count,
    Bytes,
}

impl QuotaLimit {
    fn weigh(self, notification: &QueuedNotification<'_>) -> usize {
        match self {
            Self::Count => 1,
            Self::Bytes => notification.bytes,
        }
    }

    /// The oldest notification of the heaviest group. `queue` is in order, and ends with the notification that arrives,
    /// which counts for its group and is never chosen. Among equals, a group that wakes nobody loses first, and then the
    /// group of the new notification.
    fn oldest_of_heaviest<'a, K: Ord>(
        self,
        queue: impl Iterator<Item = QueuedNotification<'a>>,
        group: impl Fn(&'a NotificationSubject) -> K,
    ) -> Option<QueuedNotification<'a>> {
        let mut groups = BTreeMap::new();
        for notification in queue {
            let (_, weight, newest) =
                groups.entry(group(notification.subject)).or_insert((notification, 0, notification.id));
            *weight += self.weigh(&notification);
            *newest = notification.id;
        }
        let stored = groups.into_values().filter(|(oldest, ..)| oldest.id != LogId::END);
        let heaviest = stored.max_by_key(|(oldest, weight, newest)| {
            (*weight, !oldest.wakes, *newest == LogId::END, Reverse(oldest.id))
        });
        heaviest.map(|(oldest, ..)| oldest)
    }

    /// Chooses the notification that is dropped: first its node, and then the device with the most of that node.
    ///
    /// Anybody on another server can invent nodes. So while those have more than half of the queue, one of them loses.
    fn choose<'a>(self, queue: &[QueuedNotification<'a>]) -> Option<QueuedNotification<'a>> {
        let all = || queue.iter().copied();
        let weight = |is_remote| -> usize {
            all().filter(|queued| queued.is_remote == is_remote).map(|queued| self.weigh(&queued)).sum()
        };
        let node = |subject: &'a NotificationSubject| (&*subject.node, subject.service.as_str());
        let mut oldest = None;
        if weight(true) > weight(false) {
            oldest = self.oldest_of_heaviest(all().filter(|queued| queued.is_remote), node);
        }
        let loser = node(oldest.or_else(|| self.oldest_of_heaviest(all(), node))?.subject);
        let of_node = all().filter(|queued| node(queued.subject) == loser);
        self.oldest_of_heaviest(of_node, |subject| subject.subscriber.as_str())
    }
}

impl User {
    /// Drops as many notifications as this new one needs, and reports the gaps. Returns false if the new one is dropped
    /// instead, because it would not even fit into an empty queue.
    pub(crate) fn admit_notification(
        &mut self,
        now: Now,
        delivery: DeliveryDecision,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> bool {
        if self.has_capacity_for(delivery, stanza) {
            return true;
        }
        let Some(subject) = NotificationSubject::of(stanza) else { return false };
        let Some(dropped) = self.displaced_by(delivery, &subject, stanza.size()) else {
            self.report_gap(now, &subject, effects);
            return false;
        };
        let ids = dropped.keys().copied().collect();
        self.end_notifications(now, &ids, NotificationOutcome::Dropped, effects);
        for subject in dropped.values() {
            self.report_gap(now, subject, effects);
        }
        true
    }

    /// The notifications that have to go for a new one of this size. `None` if that would not be enough.
    ///
    /// Those that a stream may still acknowledge neither count nor are dropped. The stream's own limits bound them.
    fn displaced_by(
        &self,
        delivery: DeliveryDecision,
        new: &NotificationSubject,
        size: usize,
    ) -> Option<BTreeMap<LogId, NotificationSubject>> {
        let in_flight: BTreeSet<LogId> = self.held_by_connected();
        let mut queue = Vec::new();
        for (id, entry) in &self.inbox.waiting {
            let may_arrive =
                entry.holders > 0 && (in_flight.contains(id) || self.inbox.outcomes.was_sent(*id));
            if entry.kind == InboxEntryKind::Notification
                && entry.is_pending()
                && !may_arrive
                && let Some(subject) = entry.subject.as_deref()
            {
                let is_remote = entry.is_of_remote_node;
                queue.push(QueuedNotification {
                    id: *id,
                    subject,
                    bytes: entry.bytes,
                    wakes: entry.wakes,
                    is_remote,
                });
            }
        }
        let limits = &self.hosts.limits;
        // More may wait from the time when the client was connected. Those are replaced one by one.
        let mut count_max = limits.offline_messages_max.max(queue.len());
        let mut bytes_max = limits.offline_bytes_max;
        if delivery != DeliveryDecision::Offline {
            count_max = count_max.max(limits.online_messages_max);
            bytes_max = bytes_max.max(limits.online_bytes_max);
        }
        if size > bytes_max {
            return None;
        }
        let is_remote = new.is_remote(&self.hosts);
        queue.push(QueuedNotification { id: LogId::END, subject: new, bytes: size, wakes: false, is_remote });
        let mut displaced = BTreeMap::new();
        loop {
            let limit = if queue.iter().map(|queued| queued.bytes).sum::<usize>() > bytes_max {
                QuotaLimit::Bytes
            } else if queue.len() > count_max {
                QuotaLimit::Count
            } else {
                return Some(displaced);
            };
            let chosen = limit.choose(&queue)?;
            displaced.insert(chosen.id, chosen.subject.clone());
            queue.retain(|queued| queued.id != chosen.id);
        }
    }
}
