//! Limits the durable notifications that wait in the node's outbox for other servers, so that an unreachable server does
//! not stop the node. When a server's share is full, each of its subscribers loses the oldest notification for a new one.

use super::ServiceNode;
use super::load::OUTBOX_MAX;
use super::notify::outbox_limits;
use super::subscribers::with_gap_notice;
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityKey, FormatChange, LogId, Now};
use stentor_entity_core::node_model::gap;
use stentor_entity_core::node_model::notification::{self, NotificationOutcome};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_xmpp::{Jid, Stanza};

/// Entries for other servers at which new notifications are left out. A dropped one keeps its entry, without the payload,
/// until the queue for its server has confirmed that.
const ENTRIES_MAX: usize = 2 * OUTBOX_MAX;

/// The entries of the outbox that are for other servers.
#[derive(Default)]
struct RemoteQueues {
    entries: usize,
    by_subscriber: BTreeMap<Jid, RemoteQueue>,
}

/// The notifications of publications that wait for one subscriber.
#[derive(Default)]
struct RemoteQueue {
    oldest: Option<LogId>,
    /// The newest one that reports a gap.
    gap_notice: Option<LogId>,
}

impl ServiceNode {
    /// Makes space for these addressed notifications, and returns those that are to be sent.
    pub(super) fn admit_remote(
        &mut self,
        now: Now,
        notifications: Vec<(EntityKey, Stanza)>,
        effects: &mut Effects,
    ) -> Vec<(EntityKey, Stanza)> {
        let mut queues = None;
        let mut admitted = Vec::new();
        for (target, mut stanza) in notifications {
            let Some(to) = stanza.to().cloned() else { continue };
            let is_full = self.delivery.is_full(&outbox_limits(), &target);
            if !is_full && self.subscribers.get(&to).is_none_or(|subscription| !subscription.has_gap) {
                admitted.push((target, stanza));
                continue;
            }
            let queues: &mut RemoteQueues = queues.get_or_insert_with(|| self.remote_queues());
            let mut queue = queues.by_subscriber.remove(&to).unwrap_or_default();
            let can_drop_oldest =
                queues.entries < ENTRIES_MAX && self.hosts.level.allows(FormatChange::NotificationOutcomes);
            if is_full && !can_drop_oldest {
                self.subscribers.record_skipped(&to, self.delivery.tail());
                self.record_gap(now, &to, effects);
                self.delivery.report_unstored(now, &self.hosts, &stanza, false, effects);
                continue;
            }
            if is_full && let Some(oldest) = queue.oldest {
                self.drop_waiting(now, &to, oldest, effects);
                queue.gap_notice.take_if(|id| *id == oldest);
            }
            if queue.gap_notice.is_none()
                && let Some(subscription) = self.subscribers.get(&to)
            {
                stanza = with_gap_notice(stanza, subscription);
            }
            admitted.push((target, stanza));
        }
        admitted
    }

    fn drop_waiting(&mut self, now: Now, to: &Jid, id: LogId, effects: &mut Effects) {
        let Some(entry) = self.delivery.outbox_entry(id) else { return };
        let outcome =
            NotificationMetadata::end_of(entry.stanza, now.unix).unwrap_or(NotificationOutcome::Dropped);
        let ended = notification::ended(entry.stanza, outcome);
        self.delivery.replace(id, ended, effects);
        if outcome == NotificationOutcome::Dropped {
            self.subscribers.record_skipped(to, id);
            self.record_gap(now, to, effects);
        }
    }

    fn remote_queues(&self) -> RemoteQueues {
        let mut queues = RemoteQueues::default();
        for entry in
            self.delivery.outbox_entries().filter(|entry| matches!(entry.target, EntityKey::Domain(_)))
        {
            queues.entries += 1;
            let is_waiting = NotificationMetadata::from_stanza(entry.stanza)
                .is_some_and(|metadata| metadata.end.is_none());
            if is_waiting && let Some(to) = entry.stanza.to() {
                let queue = queues.by_subscriber.entry(to.clone()).or_default();
                queue.oldest.get_or_insert(entry.id);
                if gap::reported(entry.stanza).is_some() {
                    queue.gap_notice = Some(entry.id);
                }
            }
        }
        queues
    }
}
