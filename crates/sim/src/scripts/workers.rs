//! Stands in for the workers that send the messages of scripts. A worker submits the oldest action of its queue to the
//! host, unless the store has its receipt. It continues with the next one when the host has replied.

use super::COUNTING;
use crate::context::{ClusterMemberEvent, ProcessId, SimContext};
use crate::listeners::read_batch;
use crate::member::DOMAIN;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{CommandReply, EntityEvent, EntityKey, QueryResult, RequestId, StoreQuery};
use stentor_entity_core::scripts::{QUEUE_PREFIX, ScriptAction};
use stentor_entity_core::submission::{RECEIPTS, StanzaSubmission};
use stentor_entity_core::webhooks::{QUEUE_COUNT, Webhook, WebhookEvent, queue_key};
use stentor_xmpp::BareJid;

/// Milliseconds after which a worker gives up. A request to a member that is then removed gets no reply.
const REPLY_TIMEOUT: u64 = 30_000;

/// The queues whose worker waits for a reply, each with the worker's process and its deadline.
#[derive(Debug, Default)]
pub(crate) struct ScriptWorkers(BTreeMap<u16, (ProcessId, u64)>);

/// The entity in whose name scripts send.
pub(crate) fn host_key() -> EntityKey {
    EntityKey::User(BareJid::parse(DOMAIN).expect("a domain of letters"))
}

/// The settings of the queues for the script's actions.
pub(crate) fn action_queues() -> Webhook {
    Webhook {
        name: format!("{QUEUE_PREFIX}{COUNTING}"),
        kinds: Vec::new(),
        domains: BTreeSet::new(),
        has_text: true,
        backlog_bytes_max: u64::MAX,
    }
}

fn submission(event: &WebhookEvent) -> Option<StanzaSubmission> {
    let action = serde_json::from_value(event.data.get("action")?.clone()).ok()?;
    let ScriptAction::Send { to, text } = action else { return None };
    let id = &event.id;
    let stanza = format!("<message type='chat' to='{to}' id='{id}'><body>{text}</body></message>");
    Some(StanzaSubmission { stanza, receipt: Some((id.clone(), text)), expired: Vec::new() })
}

impl SimContext {
    /// Starts a worker at this process for each queue that has none.
    pub(crate) fn start_script_workers(&mut self, process_id: ProcessId) {
        let Some(ScriptWorkers(waiting)) = &mut self.scripts else { return };
        waiting.retain(|_, (worker, deadline)| self.serving.contains(worker) && self.queue.now() < *deadline);
        let idle: Vec<u16> = (0..QUEUE_COUNT).filter(|number| !waiting.contains_key(number)).collect();
        for number in idle {
            self.run_script_worker(number, process_id);
        }
    }

    /// Handles the host's reply to a worker. After a failure, the queue waits for the next worker.
    pub(crate) fn on_script_action_reply(&mut self, number: u16, reply: &CommandReply) {
        let Some(ScriptWorkers(waiting)) = &mut self.scripts else { return };
        if waiting.get(&number).map(|(worker, _)| *worker) != Some(self.current_process) {
            return;
        }
        waiting.remove(&number);
        if matches!(reply, CommandReply::Response(response) if !response.is_error()) {
            self.coverage.script_messages += 1;
            self.run_script_worker(number, self.current_process);
        }
    }

    fn run_script_worker(&mut self, number: u16, process_id: ProcessId) {
        // A host that keeps no messages refuses those of scripts.
        if !self.plan.stores_messages {
            return;
        }
        let Some(queue) = queue_key(&action_queues().name, number) else { return };
        let Some(batch) = read_batch(self.disk.durable(), &queue) else { return };
        let host = host_key();
        let has_receipt = |event: &WebhookEvent| {
            let query = StoreQuery::Record { collection: RECEIPTS, key: event.id.as_str().into() };
            matches!(self.disk.durable().query(&host, &query), QueryResult::Record(Some(_)))
        };
        let next = batch.events.iter().filter(|event| !has_receipt(event)).find_map(submission);
        let event = match (next, &mut self.scripts) {
            (Some(submission), Some(ScriptWorkers(waiting))) => {
                waiting.insert(number, (process_id, self.queue.now() + REPLY_TIMEOUT));
                ClusterMemberEvent::ScriptAction(number, submission.command())
            }
            _ => ClusterMemberEvent::Event(
                queue,
                EntityEvent::Command(RequestId(0), batch.settle_request().command()),
            ),
        };
        self.send_connection_event(process_id, 0, event);
    }
}
