//! Webhook events in an outbox. They have their own quota, so they never get a message refused, or slow its sender.
//!
//! Events beyond the quota are dropped, and counted in a `webhook.dropped` event. That event is amended as long as it
//! was not sent. It is sent when the earlier events are confirmed, or a later one is accepted.

use super::{Outbox, OutboxEntry, OutgoingMessage, ReliableDelivery};
use crate::Hosts;
use crate::delivery::entry::{EntryDirection, LogEntry};
use crate::webhooks::{EventDraft, WebhookEvent, webhook_name};
use stentor_engine::{Effects, EntityKey, Now, StoreWrite};

/// Unconfirmed events of one source. They pile up only while the member of a queue is unreachable.
const EVENTS_MAX: u16 = 10_000;
/// The total size in bytes of one source's unconfirmed events.
const EVENT_BYTES_MAX: u32 = 32 * 1024 * 1024;

impl OutboxEntry {
    /// True if it carries an event.
    pub(super) fn is_event(&self) -> bool {
        matches!(&self.target, EntityKey::Service(address) if webhook_name(address).is_some())
    }

    /// The size of its stanza, for the count of [`EVENT_BYTES_MAX`].
    pub(super) fn event_bytes(&self) -> u32 {
        u32::try_from(self.message.stanza.size()).unwrap_or(u32::MAX)
    }
}

impl Outbox {
    /// The number of unconfirmed stanzas, without events.
    pub(super) fn message_count(&self) -> usize {
        self.unsettled.len().saturating_sub(self.events.into())
    }
}

impl ReliableDelivery {
    /// Sends an event to each webhook that wants it. Call this in the write set of the change.
    pub fn emit_event(
        &mut self,
        now: Now,
        hosts: &Hosts,
        event_draft: EventDraft<'_>,
        effects: &mut Effects,
    ) {
        let source = self.key.clone();
        self.emit_event_for(now, hosts, source.jid().domain(), event_draft, effects);
    }

    /// Like [`Self::emit_event`], for an event that belongs to this domain, which need not be the entity's own.
    pub(crate) fn emit_event_for(
        &mut self,
        now: Now,
        hosts: &Hosts,
        domain: &str,
        event_draft: EventDraft<'_>,
        effects: &mut Effects,
    ) {
        let EventDraft { kind, text, .. } = event_draft;
        let source = self.key.clone();
        let named =
            hosts.webhooks.iter().filter(|webhook| Some(&webhook.name) == event_draft.receiver.as_ref());
        let subscribed =
            hosts.webhooks_for(kind, domain).filter(|webhook| !event_draft.is_redundant_for(&webhook.kinds));
        let webhooks: Vec<_> = subscribed.chain(named).collect();
        if webhooks.is_empty() {
            return;
        }
        // The ids of a log outlive its owner, so a name that is used again repeats no id.
        let identity = event_draft.identity.unwrap_or_else(|| format!("{} {}", self.tail().0, now.unix));
        let mut event = WebhookEvent::new(
            kind.name(),
            &format!("{} {identity}", source.jid()),
            now.unix,
            event_draft.data,
        );
        event.domain = Some(hosts.host_of_source(domain).to_owned());
        for webhook in webhooks {
            let Some(queue) = webhook.queue_for(&source) else { continue };
            if self.outbox.events >= EVENTS_MAX || self.outbox.event_bytes >= EVENT_BYTES_MAX {
                let name = &webhook.name;
                effects.limit_reached(format!(
                    "An event for the webhook {name} was dropped, because its queue has not stored the earlier \
                     events yet. Check the load on the store."
                ));
                self.count_dropped_event(now, queue, effects);
                continue;
            }
            let mut event = event.clone();
            if webhook.has_text
                && let Some(text) = text
            {
                text.add_to(&mut event.data);
            }
            let stanza = event.into_stanza(&queue);
            self.post(now, queue, stanza, effects);
        }
    }

    /// Adds one to the unsent `webhook.dropped` event at the end of this queue's events, or appends such an event.
    fn count_dropped_event(&mut self, now: Now, queue: EntityKey, effects: &mut Effects) {
        let last = self.outbox.last_to(&queue);
        let before =
            last.and_then(|id| self.outbox.unsettled.get(&id)).map_or(0, |entry| entry.dropped_events);
        let unsent = if before > 0 { last } else { None };
        let id = unsent.unwrap_or_else(|| self.next_id(now.unix));
        let dropped_events = before.saturating_add(1);
        let identity = format!("{} {} {}", queue.jid(), self.key.jid(), id.0);
        let stanza = WebhookEvent::dropped(&identity, now.unix, dropped_events.into()).into_stanza(&queue);
        let log_entry = LogEntry::new(now, EntryDirection::Out(None), stanza.clone());
        if unsent.is_some() {
            self.outbox.remove(id);
            effects.write(StoreWrite::Amend { id, value: Some(log_entry.to_bytes()) });
        } else {
            self.record_idle(false, effects);
            effects.append(log_entry.to_append(id));
        }
        let entry = OutboxEntry::new(queue, now.unix, OutgoingMessage::internal(stanza));
        self.outbox.insert(id, OutboxEntry { dropped_events, ..entry });
        self.schedule_retry(effects);
    }
}
