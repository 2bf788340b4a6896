//! A webhook and its receiver. Each delivered message has an event of its sender and one of its recipient. An event
//! may be delivered again, but only with the same id. The first deliveries from one source are in order.

use crate::client::account;
use crate::context::{ClusterMemberEvent, ProcessId, SimContext, SimMessageId};
use crate::history::MessageHistory;
use crate::member::DOMAIN;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{EntityEvent as ToEntity, EntityKey, RequestId};
use stentor_entity_core::webhooks::backlog::{QueueHead, WebhookBatch};
use stentor_entity_core::webhooks::{QUEUE_COUNT, Webhook, WebhookEvent, WebhookEventKind, queue_key};
use stentor_store::MemoryStore;
use stentor_xmpp::Jid;

const NAME: &str = "sim";
/// The maximum number of events and of bytes in a batch.
const BATCH_MAX: (u32, u64) = (200, 1 << 20);

/// The subject of an event: its kind, its account and its message.
type EventSubject = (String, String, SimMessageId);

/// The events that are expected, and those that have arrived.
#[derive(Debug, Default)]
pub(super) struct WebhookChecker {
    /// The events that must arrive if their message is delivered.
    expected: Vec<EventSubject>,
    ids: BTreeSet<String>,
    /// The first arrivals, in order.
    arrived: Vec<EventSubject>,
}

/// The settings of the webhook.
pub(crate) fn webhook() -> Webhook {
    Webhook {
        name: NAME.to_owned(),
        kinds: vec![
            WebhookEventKind::MessageSent,
            WebhookEventKind::MessageReceived,
            WebhookEventKind::MessageOffline,
        ],
        domains: BTreeSet::new(),
        has_text: false,
        backlog_bytes_max: u64::MAX,
    }
}

/// The oldest events of a queue, if it has any.
pub(crate) fn read_batch(store: &MemoryStore, queue: &EntityKey) -> Option<WebhookBatch> {
    let read =
        |queries: Vec<_>| -> Vec<_> { queries.iter().map(|query| store.query(queue, query)).collect() };
    let (events_max, bytes_max) = BATCH_MAX;
    let head = QueueHead::from_rows(&read(QueueHead::queries()))?;
    WebhookBatch::from_rows(queue, &read(head.batch_queries(events_max, bytes_max)), bytes_max, 0)
}

fn subject(event: &WebhookEvent) -> Option<EventSubject> {
    let field = |name| event.data.get(name)?.as_str();
    let id = SimMessageId::after("m:", field("message_id")?.as_bytes())?;
    Some((event.kind.clone(), field("account")?.to_owned(), id))
}

impl WebhookChecker {
    pub(super) fn record_message(&mut self, id: SimMessageId, from: u64, to: &Jid) {
        let from = account(from);
        self.expected.push((WebhookEventKind::MessageSent.name().to_owned(), from.to_string(), id));
        if to.domain() == DOMAIN && to.to_bare() != from {
            self.expected.push((
                WebhookEventKind::MessageReceived.name().to_owned(),
                to.bare().to_owned(),
                id,
            ));
        }
    }

    pub(super) fn check(&self, history: &MessageHistory) -> Result<(), String> {
        let mut last = BTreeMap::new();
        for (kind, source, id) in &self.arrived {
            let Some(stream) = history.only_stream(*id) else { continue };
            let before = last.insert((kind, source, id.client, stream), id.n).unwrap_or(0);
            // A later message can be missed first, if the earlier one went to a client that never acknowledges it.
            if before == id.n || before > id.n && kind != WebhookEventKind::MessageOffline.name() {
                return Err(format!("the webhook got {kind} of {source} for {id} after {before}"));
            }
        }
        let arrived: BTreeSet<_> = self.arrived.iter().collect();
        let missing = self
            .expected
            .iter()
            .find(|expected| history.is_delivered(expected.2) && !arrived.contains(expected));
        missing.map_or(Ok(()), |(kind, source, id)| {
            Err(format!("the webhook lacks {kind} of {source} for {id}"))
        })
    }
}

impl SimContext {
    /// Stands in for the webhook workers: reads a batch of each queue from the store, and settles it at this member.
    pub(crate) fn drain_queues(&mut self, process_id: ProcessId) {
        for queue in (0..QUEUE_COUNT).filter_map(|number| queue_key(NAME, number)) {
            let batch = read_batch(self.disk.durable(), &queue);
            let (Some(batch), Some(listeners)) = (batch, &mut self.listeners) else { continue };
            for event in &batch.events {
                if listeners.webhooks.ids.insert(event.id.clone()) {
                    self.coverage.events += 1;
                    listeners.webhooks.arrived.extend(subject(event));
                } else {
                    self.coverage.events_again += 1;
                }
            }
            self.send_connection_event(
                process_id,
                0,
                ClusterMemberEvent::Event(
                    queue,
                    ToEntity::Command(RequestId(0), batch.settle_request().command()),
                ),
            );
        }
    }
}
