//! Webhooks, and a receiver that consumes their events as a cluster member does.

use super::Scenario;
use serde_json::{Value, json};
use stentor_engine::{
    CommandReply, EntityCommand, EntityEvent, EntityKey, QueryResult, RequestId, Slot, StoreQuery,
};
use stentor_entity_core::webhooks::backlog::{QueueHead, WebhookBatch};
use stentor_entity_core::webhooks::{QUEUE_COUNT, Webhook, WebhookEventKind, queue_key};
use stentor_store::{OwnerList, PreloadReason};

/// The size of a batch.
const BYTES: u64 = 80 * 1024;

/// The settings of a webhook that gets these kinds of events from all domains, without text.
pub fn webhook(name: &str, kinds: &[WebhookEventKind]) -> Webhook {
    let name = name.to_owned();
    let kinds = kinds.to_vec();
    Webhook { name, kinds, domains: [].into(), has_text: false, backlog_bytes_max: 1 << 30 }
}

impl Scenario {
    /// Reloads the settings with these webhooks.
    pub fn has_webhooks(&mut self, webhooks: &[Webhook]) {
        self.hosts_mut().webhooks = webhooks.into();
        self.reconfigures();
    }

    /// Takes all pending events of a webhook, queue by queue.
    pub fn receives(&mut self, webhook: &str) -> Vec<Value> {
        let mut events = Vec::new();
        for queue in (0..QUEUE_COUNT).map(|number| queue_key(webhook, number).unwrap()) {
            while let Some(batch) = self.next_batch(&queue) {
                assert!(json!(batch.events).to_string().len() < 99_000, "a body has less than 100 kB");
                events.extend(batch.events.iter().map(|event| json!(event)));
                assert_eq!(
                    self.command_entity(queue.clone(), batch.settle_request().command()),
                    Some(CommandReply::Done)
                );
            }
        }
        events
    }

    fn next_batch(&self, queue: &EntityKey) -> Option<WebhookBatch> {
        let rows = self.rows_of(queue, &self.head(queue).batch_queries(100, BYTES));
        WebhookBatch::from_rows(queue, &rows, BYTES, self.now.unix)
    }

    fn rows_of(&self, owner: &EntityKey, queries: &[StoreQuery]) -> Vec<QueryResult> {
        queries.iter().map(|query| self.memory.query(owner, query)).collect()
    }

    fn head(&self, queue: &EntityKey) -> QueueHead {
        QueueHead::from_rows(&self.rows_of(queue, &QueueHead::queries())).unwrap()
    }

    /// The number of pending events of a webhook, their size in bytes, and the number of dropped events.
    pub fn backlog(&self, webhook: &str) -> [u64; 3] {
        let heads = || (0..QUEUE_COUNT).map(|number| self.head(&queue_key(webhook, number).unwrap()));
        [QueueHead::event_count, QueueHead::bytes, QueueHead::dropped_count]
            .map(|stat| heads().map(|head| stat(&head)).sum())
    }

    /// Sends a command to any entity. Returns its reply, if there is one already.
    pub fn command_entity(&mut self, key: EntityKey, command: EntityCommand) -> Option<CommandReply> {
        self.replies.clear();
        self.dispatch(key, EntityEvent::Command(RequestId(1), command));
        self.replies.pop()
    }

    /// The process crashes. The next one loads only the entities that the store lists as having something to send.
    pub fn crashes(&mut self) {
        self.restarts();
        for entry in self.memory.index_entries(
            &OwnerList::InSlots(PreloadReason::Sending, Slot::all().collect()),
            None,
            usize::MAX,
        ) {
            self.command_entity(
                EntityKey::from_parts(entry.owner.kind, &entry.owner.address).unwrap(),
                EntityCommand::Flush,
            );
        }
    }

    /// Drops the in-memory state of the webhook queues.
    pub fn queues_die(&mut self) {
        self.shells.retain(|key, _| !key.jid().as_str().starts_with("+webhook."));
    }

    /// The number of write sets so far.
    pub fn write_sets(&self) -> u64 {
        self.batches
    }
}
