//! The entity of a queue. It stores each event at once, so no source waits for a receiver.
//!
//! It remembers the last event of each source only in memory. After a reload, it reports a gap, and the source
//! retransmits all unconfirmed events. So an event may be stored twice, but never before an earlier one.

use super::backlog::{QueuedEvent, STATE, WebhookQueueRequest, WebhookQueueState};
use super::{QUEUE_COUNT, Webhook, WebhookEvent, webhook_name};
use crate::delivery::eviction_threshold;
use crate::{Hosts, stored};
use std::collections::HashMap;
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardConfirmation,
    ForwardOutcome, ForwardedStanza, InjectedBugs, LogAppend, LogId, Now, QueryResult, RequestId,
    RetireReason, StoreQuery, StoreWrite,
};

/// Maximum number of sources whose last event is remembered.
const SOURCES_MAX: usize = 10_000;
/// Maximum bytes that one new event evicts from a queue that is too long. This exceeds the size of an event, so a
/// lowered limit takes effect gradually.
const DROPPED_BYTES_MAX: u64 = 256 * 1024;
/// Milliseconds after which [`WebhookQueueRequest::Wait`] gets a response, well before its sender times out.
const LONG_POLL_TIMEOUT: u64 = 5_000;
/// Milliseconds between checks that the settings still contain the webhook.
const ORPHAN_CHECK_INTERVAL: u64 = 10 * 60_000;
/// Milliseconds for which the events of a webhook outlive its settings. This covers an error in the file, and members
/// that are reloaded one after another.
const ORPHAN_TTL: u64 = 24 * 3_600_000;

/// The tokens of timers.
mod timer {
    /// Responds to the pending long poll.
    pub(super) const WAIT: u64 = 0;
    /// Checks that the settings still contain the webhook.
    pub(super) const ORPHAN: u64 = 1;
}

/// The entity that stores the events of a webhook until its receiver has them.
#[derive(Debug)]
pub struct WebhookQueue {
    key: EntityKey,
    hosts: Arc<Hosts>,
    state: WebhookQueueState,
    /// The last stored event of each source.
    sources: HashMap<EntityKey, LogId>,
    /// The pending [`WebhookQueueRequest::Wait`].
    long_poll: Option<RequestId>,
    /// The store could not be read, so the queue confirms nothing.
    is_unreadable: bool,
}

impl WebhookQueue {
    fn webhook(&self) -> Option<&Webhook> {
        let name = webhook_name(self.key.jid())?;
        self.hosts.webhooks.iter().find(|webhook| webhook.name == name)
    }

    fn has_events(&self) -> bool {
        self.state.settled < self.state.count && self.state.removed < self.state.bytes
    }

    fn put_state(&mut self, effects: &mut Effects) {
        self.state.v = 1;
        effects.put(STATE.0, STATE.1, stored::encode(&self.state));
    }

    fn handle_forward(&mut self, now: Now, forward: ForwardedStanza, effects: &mut Effects) {
        let ForwardedStanza { name, previous, stanza } = forward;
        let last = self.sources.get(&name.sender).copied().unwrap_or_default();
        let has_gap =
            previous > Some(last) && !self.hosts.injected_bugs.is_enabled(InjectedBugs::QUEUE_AFTER_A_GAP);
        let outcome = if has_gap { ForwardOutcome::Gap } else { ForwardOutcome::Accepted };
        if outcome == ForwardOutcome::Accepted && name.id > last {
            if self.sources.len() >= SOURCES_MAX {
                let oldest = eviction_threshold(self.sources.values().map(|id| id.0).collect());
                self.sources.retain(|_, id| id.0 > oldest);
            }
            self.sources.insert(name.sender.clone(), name.id);
            self.append(now, WebhookEvent::from_stanza(&stanza), effects);
        }
        effects.send(
            name.sender,
            EntityEvent::Confirm(ForwardConfirmation { id: name.id, target: self.key.clone(), outcome }),
        );
    }

    /// Stores an event, and drops the oldest if the queue is too long. A damaged event is stored as `null`, which
    /// counts as dropped when its turn comes.
    fn append(&mut self, now: Now, event: Option<WebhookEvent>, effects: &mut Effects) {
        self.state.count += 1;
        let queued = event.map(|event| QueuedEvent { v: 1, serial: self.state.count, at: now.unix, event });
        let before = self.state.bytes;
        let value = stored::encode(&queued);
        self.state.bytes += value.len() as u64;
        effects.append(LogAppend { id: LogId(before + 1), contact: None, value: value.into() });
        let bytes_max =
            self.webhook().map_or(u64::MAX, |webhook| webhook.backlog_bytes_max / u64::from(QUEUE_COUNT));
        let excess = self.state.bytes.saturating_sub(bytes_max).min(before);
        self.remove(excess.min(self.state.removed + DROPPED_BYTES_MAX), effects);
        self.put_state(effects);
    }

    /// Removes the entries up to this id.
    fn remove(&mut self, last: u64, effects: &mut Effects) {
        if last > self.state.removed {
            effects.write(StoreWrite::Trim { first: LogId(self.state.removed + 1), last: LogId(last) });
            self.state.removed = last;
        }
    }

    fn handle_request(
        &mut self,
        now: Now,
        request_id: RequestId,
        request: WebhookQueueRequest,
        effects: &mut Effects,
    ) {
        match request {
            WebhookQueueRequest::Wait => {
                // Two members may send for a moment, while the queue's slot moves.
                self.respond(CommandReply::NotFound, effects);
                self.long_poll = Some(request_id);
                return;
            }
            WebhookQueueRequest::Settle(id, serial) | WebhookQueueRequest::SettleWithDrops(id, serial, _)
                if serial <= self.state.count && id <= self.state.bytes =>
            {
                // Two members may settle the same batch.
                if let WebhookQueueRequest::SettleWithDrops(.., dropped) = request
                    && serial > self.state.settled
                {
                    *self.state.reported_drops.get_or_insert_default() += dropped;
                }
                self.remove(id, effects);
                self.state.retry_at = None;
                self.state.settled = self.state.settled.max(serial);
                self.state.delivered_at = Some(now.unix);
                self.state.failure = None;
            }
            WebhookQueueRequest::Settle(..) | WebhookQueueRequest::SettleWithDrops(..) => {
                effects.reply(request_id, CommandReply::Failed);
                return;
            }
            WebhookQueueRequest::Fail(reason) => {
                let since = self.state.failure.as_ref().map_or(now.unix, |(since, _)| *since);
                self.state.failure = Some((since, reason));
            }
            WebhookQueueRequest::RetryIn(delay) => self.state.retry_at = Some(now.unix.saturating_add(delay)),
        }
        self.put_state(effects);
        effects.reply(request_id, CommandReply::Done);
    }

    fn respond(&mut self, reply: CommandReply, effects: &mut Effects) {
        if let Some(request_id) = self.long_poll.take() {
            effects.reply(request_id, reply);
        }
    }

    /// Erases the events of a webhook that has long been missing from the settings.
    /// If the webhook is configured again, they count as dropped.
    fn check_orphan(&mut self, now: Now, effects: &mut Effects) {
        let is_orphan = self.has_events() && self.webhook().is_none();
        match (self.state.orphaned_at, is_orphan) {
            (None, true) => self.state.orphaned_at = Some(now.unix),
            (Some(_), false) => self.state.orphaned_at = None,
            (Some(since), true) if since.saturating_add(ORPHAN_TTL) <= self.hosts.expiry_time(now.unix) => {
                effects.write(StoreWrite::Erase);
                self.state.removed = self.state.bytes;
                self.state.orphaned_at = None;
                let name = webhook_name(self.key.jid()).unwrap_or_default();
                effects.limit_reached(format!(
                    "The webhook {name} has not been configured for a day, so its queued events were dropped."
                ));
            }
            _ => return,
        }
        self.put_state(effects);
    }

    /// Runs after each event.
    fn advance(&mut self, now: Now, effects: &mut Effects) {
        self.check_orphan(now, effects);
        if self.state.settled < self.state.count {
            self.respond(CommandReply::Done, effects);
        }
        if self.long_poll.is_some() {
            effects.ensure_timer(LONG_POLL_TIMEOUT, timer::WAIT);
        }
        if self.has_events() {
            effects.ensure_timer(ORPHAN_CHECK_INTERVAL, timer::ORPHAN);
        }
    }
}

impl Entity for WebhookQueue {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let queue = Self {
            key,
            hosts: Arc::clone(hosts),
            state: WebhookQueueState::default(),
            sources: HashMap::new(),
            long_poll: None,
            is_unreadable: false,
        };
        (queue, vec![WebhookQueueState::query(), StoreQuery::Tail])
    }

    fn on_loaded(&mut self, _: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        let [QueryResult::Record(record), QueryResult::Tail(tail)] = &query_result[..] else {
            self.is_unreadable = true;
            return;
        };
        match record.as_ref().map(|record| stored::decode(&record.value)) {
            Some(Some(state)) => self.state = state,
            // The record is damaged. The entries are still sent, since no serial number is above its id.
            Some(None) => {
                self.state.bytes = tail.0;
                self.state.count = tail.0;
                self.put_state(effects);
            }
            None => {}
        }
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Forward(forward) => self.handle_forward(now, forward, effects),
            EntityEvent::Command(request_id, EntityCommand::Request(request)) => {
                match WebhookQueueRequest::from_stanza(&request) {
                    Some(request) => self.handle_request(now, request_id, request, effects),
                    None => effects.reply(request_id, CommandReply::Failed),
                }
            }
            EntityEvent::Command(request_id, EntityCommand::Flush) => {
                effects.reply(request_id, CommandReply::Done)
            }
            EntityEvent::Command(request_id, _) => effects.reply(request_id, CommandReply::NotFound),
            EntityEvent::Timer(timer::WAIT) => self.respond(CommandReply::NotFound, effects),
            _ => {}
        }
        self.advance(now, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.respond(CommandReply::Failed, effects);
    }

    fn retire(&mut self, _: Now, _: RetireReason, effects: &mut Effects) {
        // A move is no failure. The sender asks again, or finds that another member is in charge.
        self.respond(CommandReply::NotFound, effects);
    }

    /// A queue with events stays loaded, so that it notices the removal of its webhook. A start or a takeover loads it,
    /// as it loads every owner of a log without the record `quiet`.
    fn is_idle(&self) -> bool {
        self.long_poll.is_none() && !self.has_events()
    }

    /// An entity that could not read the store is unloaded soon, and the next event loads it again.
    fn is_vacant(&self) -> bool {
        self.is_unreadable
    }
}
