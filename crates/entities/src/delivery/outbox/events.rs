//! Webhook events in an outbox. They have their own quota, so they never get a message refused, or slow its sender.

use super::{Outbox, OutboxEntry, ReliableDelivery};
use crate::Hosts;
use crate::webhooks::{EventDraft, WebhookEvent, webhook_name};
use stentor_engine::{Effects, EntityKey, Now};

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
    pub(crate) fn emit_event(
        &mut self,
        now: Now,
        hosts: &Hosts,
        event_draft: EventDraft<'_>,
        effects: &mut Effects,
    ) {
        let EventDraft { kind, data, text, identity, receiver } = event_draft;
        let source = self.key.clone();
        let domain = source.jid().domain();
        let named = hosts.webhooks.iter().filter(|webhook| Some(&webhook.name) == receiver.as_ref());
        let mut webhooks = hosts.webhooks_for(kind, domain).chain(named).peekable();
        if webhooks.peek().is_none() {
            return;
        }
        // The ids of a log outlive its owner, so a name that is used again repeats no id.
        let identity = identity.unwrap_or_else(|| format!("{} {}", self.tail().0, now.unix));
        let mut event =
            WebhookEvent::new(kind.name(), &format!("{} {identity}", source.jid()), now.unix, data);
        event.domain = Some(hosts.host_of_source(domain).to_owned());
        for webhook in webhooks {
            let Some(queue) = webhook.queue_for(&source) else { continue };
            if self.outbox.events >= EVENTS_MAX || self.outbox.event_bytes >= EVENT_BYTES_MAX {
                let name = &webhook.name;
                effects.limit_reached(format!(
                    "An event for the webhook {name} is dropped, since its queue has not stored earlier ones."
                ));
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
}
