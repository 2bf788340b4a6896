//! The entity of a queue. It stores each event at once, so no source waits for a receiver.
//!
//! It remembers the last event of each source only in memory. After it was loaded again, it reports a gap, and the
//! source repeats all that is unconfirmed. So an event may be stored twice, but never before an earlier one.

use super::backlog::{Queued, Request, STATE, State};
use super::{Event as WebhookEvent, QUEUES, Webhook, webhook_of};
use crate::mail::newest_of_oldest;
use crate::{Hosts, stored};
use std::collections::HashMap;
use std::sync::Arc;
use stentor_engine::{Append, Ask, Command, Confirm, Effects, Entity, Epoch, Event, Forward};
use stentor_engine::{Key, LogId, Now, Outcome, Planted, Query, Reply, Retirement, Rows, Write};

/// Sources whose last event is remembered.
const SOURCES_MAX: usize = 10_000;
/// Bytes that one event removes from a queue that is too long. It is more than an event has, so a lower limit takes
/// effect step by step.
const DROPPED_BYTES_MAX: u64 = 256 * 1024;
/// Milliseconds after which [`Request::Wait`] is answered, well before its sender gives up.
const WAIT_TIME: u64 = 5_000;
/// Milliseconds between two looks at whether the settings still have the webhook.
const ORPHAN_CHECK: u64 = 10 * 60_000;
/// Milliseconds for which the events of a webhook outlive its settings. This covers a mistake in the file, and members
/// that are reloaded one after another.
const ORPHAN_KEPT: u64 = 24 * 3_600_000;

/// The tokens of timers.
mod timer {
    /// Answers the member that waits.
    pub(super) const WAIT: u64 = 0;
    /// Looks at the settings.
    pub(super) const ORPHAN: u64 = 1;
}

#[derive(Debug)]
pub(crate) struct Queue {
    key: Key,
    hosts: Arc<Hosts>,
    state: State,
    /// The last stored event of each source.
    sources: HashMap<Key, LogId>,
    /// The open [`Request::Wait`].
    waiting: Option<Ask>,
    /// For each timer: true if it runs.
    is_timed: [bool; 2],
    /// The store could not be read, so the queue confirms nothing.
    is_unreadable: bool,
}

impl Queue {
    fn webhook(&self) -> Option<&Webhook> {
        let name = webhook_of(self.key.jid())?;
        self.hosts.webhooks.iter().find(|webhook| webhook.name == name)
    }

    fn has_events(&self) -> bool {
        self.state.settled < self.state.count && self.state.removed < self.state.bytes
    }

    fn put_state(&mut self, effects: &mut Effects) {
        self.state.v = 1;
        effects.put(STATE.0, STATE.1, stored::write(&self.state));
    }

    fn forwarded(&mut self, now: Now, forward: Forward, effects: &mut Effects) {
        let Forward { name, previous, stanza } = forward;
        let last = self.sources.get(&name.sender).copied().unwrap_or_default();
        let has_gap = previous > Some(last) && !self.hosts.planted.is_on(Planted::QUEUE_AFTER_A_GAP);
        let outcome = if has_gap { Outcome::Gap } else { Outcome::Accepted };
        if outcome == Outcome::Accepted && name.id > last {
            if self.sources.len() >= SOURCES_MAX {
                let oldest = newest_of_oldest(self.sources.values().map(|id| id.0).collect());
                self.sources.retain(|_, id| id.0 > oldest);
            }
            self.sources.insert(name.sender.clone(), name.id);
            self.append(now, WebhookEvent::of(&stanza), effects);
        }
        effects.send(name.sender, Event::Confirm(Confirm { id: name.id, target: self.key.clone(), outcome }));
    }

    /// Stores an event, and drops the oldest if the queue is too long. A damaged event is stored as `null`, which
    /// counts as dropped when its turn comes.
    fn append(&mut self, now: Now, event: Option<WebhookEvent>, effects: &mut Effects) {
        self.state.count += 1;
        let queued = event.map(|event| Queued { v: 1, serial: self.state.count, at: now.unix, event });
        let (before, value) = (self.state.bytes, stored::write(&queued));
        self.state.bytes += value.len() as u64;
        effects.append(Append { id: LogId(before + 1), contact: None, value: value.into() });
        let bytes_max = self.webhook().map_or(u64::MAX, |it| it.backlog_bytes_max / u64::from(QUEUES));
        let excess = self.state.bytes.saturating_sub(bytes_max).min(before);
        self.remove(excess.min(self.state.removed + DROPPED_BYTES_MAX), effects);
        self.put_state(effects);
    }

    /// Removes the entries up to this id.
    fn remove(&mut self, last: u64, effects: &mut Effects) {
        if last > self.state.removed {
            effects.write(Write::Trim { first: LogId(self.state.removed + 1), last: LogId(last) });
            self.state.removed = last;
        }
    }

    fn request(&mut self, now: Now, ask: Ask, request: Request, effects: &mut Effects) {
        match request {
            Request::Wait => {
                // Two members may send for a moment, while the queue's slot moves.
                self.answer(Reply::NotFound, effects);
                return self.waiting = Some(ask);
            }
            Request::Settle(id, serial) if serial <= self.state.count && id <= self.state.bytes => {
                self.remove(id, effects);
                self.state.settled = self.state.settled.max(serial);
                (self.state.delivered_at, self.state.failure) = (Some(now.unix), None);
            }
            Request::Settle(..) => return effects.reply(ask, Reply::Failed),
            Request::Fail(reason) => {
                let since = self.state.failure.as_ref().map_or(now.unix, |(since, _)| *since);
                self.state.failure = Some((since, reason));
            }
        }
        self.put_state(effects);
        effects.reply(ask, Reply::Done);
    }

    fn answer(&mut self, reply: Reply, effects: &mut Effects) {
        if let Some(ask) = self.waiting.take() {
            effects.reply(ask, reply);
        }
    }

    /// Erases the events of a webhook that the settings have lacked for long. If it returns, they count as dropped.
    fn check_orphan(&mut self, now: Now, effects: &mut Effects) {
        let is_orphan = self.has_events() && self.webhook().is_none();
        match (self.state.orphaned_at, is_orphan) {
            (None, true) => self.state.orphaned_at = Some(now.unix),
            (Some(_), false) => self.state.orphaned_at = None,
            (Some(since), true) if since.saturating_add(ORPHAN_KEPT) <= now.unix => {
                effects.write(Write::Erase);
                (self.state.removed, self.state.orphaned_at) = (self.state.bytes, None);
                let name = webhook_of(self.key.jid()).unwrap_or_default();
                effects.limit_reached(format!(
                    "The settings have had no webhook {name} for a day, so the events that waited for it are dropped."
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
            self.answer(Reply::Done, effects);
        }
        let wanted = [
            (timer::WAIT, WAIT_TIME, self.waiting.is_some()),
            (timer::ORPHAN, ORPHAN_CHECK, self.has_events()),
        ];
        for ((token, after, is_wanted), is_timed) in wanted.into_iter().zip(&mut self.is_timed) {
            if is_wanted && !std::mem::replace(is_timed, true) {
                effects.timer(after, token);
            }
        }
    }
}

impl Entity for Queue {
    type Context = Arc<Hosts>;

    fn new(key: Key, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let queue = Self {
            key,
            hosts: Arc::clone(hosts),
            state: State::default(),
            sources: HashMap::new(),
            waiting: None,
            is_timed: [false; 2],
            is_unreadable: false,
        };
        (queue, vec![State::query(), Query::Tail])
    }

    fn loaded(&mut self, _: Now, rows: Vec<Rows>, effects: &mut Effects) {
        let [Rows::Record(record), Rows::Tail(tail)] = &rows[..] else { return self.is_unreadable = true };
        match record.as_ref().map(|record| stored::read(&record.value)) {
            Some(Some(state)) => self.state = state,
            // The record is damaged. The entries are still sent, since no serial number is above its id.
            Some(None) => {
                (self.state.bytes, self.state.count) = (tail.0, tail.0);
                self.put_state(effects);
            }
            None => {}
        }
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if self.is_unreadable {
            return self.hosts.decline(event, effects);
        }
        match event {
            Event::Forward(forward) => self.forwarded(now, forward, effects),
            Event::Command(ask, Command::Request(request)) => match Request::of(&request) {
                Some(request) => self.request(now, ask, request, effects),
                None => effects.reply(ask, Reply::Failed),
            },
            Event::Command(ask, Command::Settle) => effects.reply(ask, Reply::Done),
            Event::Command(ask, _) => effects.reply(ask, Reply::NotFound),
            Event::Timer(timer::WAIT) => {
                self.is_timed[0] = false;
                self.answer(Reply::NotFound, effects);
            }
            Event::Timer(timer::ORPHAN) => self.is_timed[1] = false,
            _ => {}
        }
        self.advance(now, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.answer(Reply::Failed, effects);
    }

    fn retire(&mut self, _: Now, _: Retirement, effects: &mut Effects) {
        self.answer(Reply::Failed, effects);
    }

    /// A queue with events stays loaded, so that it notices the end of its webhook. A start or a takeover loads it,
    /// as it loads every owner of a log without the record `quiet`.
    fn is_idle(&self) -> bool {
        self.waiting.is_none() && !self.has_events()
    }

    /// An entity that could not read the store ends soon, and the next event loads it again.
    fn is_vacant(&self) -> bool {
        self.is_unreadable
    }
}
