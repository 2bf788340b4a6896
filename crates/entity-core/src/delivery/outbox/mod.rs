//! The entity's sent but unconfirmed messages: the log entries with `way='out'`, and their forwards.

mod events;
mod inspect;
mod limits;
mod urgency;
mod window;

pub use urgency::SettleUrgency;

use super::dedup::{exchange_key, rejection_key};
use super::entry::{EntryDirection, LogEntry};
use super::{DedupKey, ReliableDelivery};
use crate::lazy_box::LazyBox;
use crate::{Hosts, RouteTarget, timeouts, webhooks};
use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use stentor_engine::{
    Effects, EntityEvent, EntityKey, ForwardConfirmation, ForwardOutcome, ForwardedStanza, InjectedBugs,
    LogId, Now, OutboxEntryId, StoreWrite, StreamId,
};
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError};
use window::SendWindow;

/// The token of the timer that retransmits forwards. The entity hands it to [`ReliableDelivery::on_retry_timer`].
pub const RETRY_TIMER: u64 = 0;
/// Milliseconds until a retry if the recipient is unreachable. It reports when it is back, but that report may be lost.
const DEFERRED_RETRY_TIMEOUT: u64 = 60_000;
/// Milliseconds after which a message to another server is stamped with the time at which it was sent.
const DELAY_STAMP_THRESHOLD: u64 = 10_000;
/// Milliseconds after a retry in which reports of a gap are ignored. They were sent before the retry arrived.
const GAP_RETRY_INTERVAL: u64 = 1_000;
/// Entries that are searched for the last one to a recipient. If that is not enough, the outbox gets an index.
const LINEAR_SCAN_MAX: usize = 256;

/// Unconfirmed messages, by their position in the log.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// In boxes, because an empty map keeps room for eleven values.
    unsettled: BTreeMap<LogId, Box<OutboxEntry>>,
    /// An index of the unconfirmed messages by recipient. Only a large outbox has one.
    #[expect(clippy::box_collection, reason = "each account has an outbox, and hardly any an index")]
    index: Option<Box<BTreeSet<(EntityKey, LogId)>>>,
    /// The size of their stanzas in bytes, without events and those for other servers.
    bytes: usize,
    /// How many of them are events for webhooks, and their size in bytes.
    events: u16,
    event_bytes: u32,
    /// How many of them are for other servers.
    remote: usize,
    /// How many of them were refused.
    rejected: usize,
    /// Confirmed entries, which a later write settles in the log.
    settled: Vec<SettledEntry>,
    /// The highest urgency among the confirmed entries.
    settle_urgency: SettleUrgency,
    /// The receivers and ids of confirmed messages to other servers, because an error can still arrive for them.
    bounceable: Vec<DedupKey>,
    window: LazyBox<SendWindow>,
}

/// A message to be sent.
#[derive(Debug)]
pub struct OutgoingMessage {
    /// The message.
    pub stanza: Stanza,
    /// The client's stream, and the number of the stanza in it.
    pub stream_position: Option<(StreamId, u64)>,
    /// The key that identifies it if the client sends it again.
    pub dedup_key: Option<DedupKey>,
    /// True if the message stays in the log after it has arrived.
    pub is_archived: bool,
    /// True if the dedup key is not that of the stanza, so that the entry has to store it.
    pub is_changed: bool,
}

impl OutgoingMessage {
    /// A message of the entity itself, which is not archived.
    pub fn internal(stanza: Stanza) -> Self {
        Self { stanza, stream_position: None, dedup_key: None, is_archived: false, is_changed: false }
    }
}

/// A settled entry. Only the archive still needs it.
#[derive(Debug)]
pub struct SettledEntry {
    /// Its id in the log.
    pub id: LogId,
    /// True if it stays in the log.
    pub is_archived: bool,
    /// The key that identifies its message if the client sends it again.
    pub dedup_key: Option<DedupKey>,
    /// The client's stream, and the number of the stanza in it.
    pub stream_position: Option<(StreamId, u64)>,
}

#[derive(Debug)]
struct OutboxEntry {
    target: EntityKey,
    message: OutgoingMessage,
    /// When it was accepted, milliseconds since 1970 UTC.
    accepted_at: u64,
    /// True if the message's recipient cannot be reached at the moment.
    is_deferred: bool,
    /// When it was last sent, on the monotonic clock, and whether that was a retry. Zero if it was not sent since
    /// the entity was loaded.
    sent_at: u64,
    is_retry: bool,
    /// For a `webhook.dropped` event that was not sent yet: its count. Otherwise zero.
    dropped_events: u32,
    /// Why it was refused. There was no room for the error yet. The message is not forwarded again, and its recipient
    /// remembers the refusal.
    rejection: Option<Box<StanzaError>>,
}

impl OutboxEntry {
    /// An entry that was not sent yet.
    fn new(target: EntityKey, accepted_at: u64, message: OutgoingMessage) -> Self {
        Self {
            target,
            message,
            accepted_at,
            is_deferred: false,
            sent_at: 0,
            is_retry: false,
            dropped_events: 0,
            rejection: None,
        }
    }
}

impl Outbox {
    fn insert(&mut self, id: LogId, entry: OutboxEntry) {
        match entry.target {
            EntityKey::Domain(_) => self.remote += 1,
            _ if entry.is_event() => {
                self.events = self.events.saturating_add(1);
                self.event_bytes = self.event_bytes.saturating_add(entry.event_bytes());
            }
            _ => self.bytes += entry.message.stanza.size(),
        }
        if let Some(index) = &mut self.index {
            index.insert((entry.target.clone(), id));
        }
        self.unsettled.insert(id, Box::new(entry));
    }

    fn remove(&mut self, id: LogId) -> Option<OutboxEntry> {
        let entry = *self.unsettled.remove(&id)?;
        match entry.target {
            EntityKey::Domain(_) => self.remote -= 1,
            _ if entry.is_event() => {
                self.events = self.events.saturating_sub(1);
                self.event_bytes = self.event_bytes.saturating_sub(entry.event_bytes());
            }
            _ => self.bytes -= entry.message.stanza.size(),
        }
        self.rejected -= usize::from(entry.rejection.is_some());
        if let Some(index) = &mut self.index {
            let was_indexed = index.remove(&(entry.target.clone(), id));
            if was_indexed && index.is_empty() {
                self.index = None;
            }
        }
        Some(entry)
    }

    /// True if a range has entries that are in flight, or whose confirmation is not stored yet.
    pub(super) fn has_open(&self, range: &RangeInclusive<LogId>) -> bool {
        self.unsettled.range(range.clone()).next().is_some()
            || self.settled.iter().any(|settled| range.contains(&settled.id))
    }

    /// The last unconfirmed message to this recipient.
    fn last_to(&mut self, target: &EntityKey) -> Option<LogId> {
        if self.index.is_none() {
            let found =
                self.unsettled.iter().rev().take(LINEAR_SCAN_MAX).find(|(_, entry)| entry.target == *target);
            if found.is_some() || self.unsettled.len() <= LINEAR_SCAN_MAX {
                return found.map(|(id, _)| *id);
            }
        }
        let all = || Box::new(self.unsettled.iter().map(|(id, entry)| (entry.target.clone(), *id)).collect());
        let last = self.index.get_or_insert_with(all).range(..=(target.clone(), LogId::END)).next_back();
        last.filter(|(to, _)| to == target).map(|(_, id)| *id)
    }
}

impl ReliableDelivery {
    /// True if no forward waits for a confirmation. Refused messages do not count, since they are in the log too.
    pub fn is_idle(&self) -> bool {
        self.outbox.unsettled.len() == self.outbox.rejected && self.bounces.is_empty()
    }

    /// True if the message with this id was neither accepted nor rejected yet.
    pub fn is_unconfirmed(&self, id: LogId) -> bool {
        self.outbox.unsettled.get(&id).is_some_and(|entry| entry.rejection.is_none())
    }

    /// Looks up the last message to this recipient that is not confirmed.
    pub fn last_unconfirmed(&mut self, target: &EntityKey) -> Option<LogId> {
        self.outbox.last_to(target)
    }

    /// The oldest message to this address with this id that is not delivered yet.
    pub fn find_in_flight(&self, to: &Jid, id: &str) -> Option<LogId> {
        let is_match = |stanza: &Stanza| stanza.id() == Some(id) && stanza.to() == Some(to);
        let mut found = self.outbox.unsettled.iter();
        found
            .find(|(_, entry)| entry.rejection.is_none() && is_match(&entry.message.stanza))
            .map(|(id, _)| *id)
    }

    /// Makes an unconfirmed message leave the log once it has arrived. Returns false if the outbox does not have it.
    pub fn unarchive(&mut self, id: LogId) -> bool {
        let Some(entry) = self.outbox.unsettled.get_mut(&id) else { return false };
        entry.message.is_archived = false;
        true
    }

    /// Replaces the stanza of an unconfirmed message of the entity itself. The queue for another server gets it at once,
    /// because it may hold the earlier stanza for long.
    pub fn replace(&mut self, id: LogId, stanza: Stanza, effects: &mut Effects) {
        if !self.is_unconfirmed(id) {
            return;
        }
        let Some(mut entry) = self.outbox.remove(id) else { return };
        let accepted = Now { unix: entry.accepted_at, ..Now::default() };
        let log_entry = LogEntry::new(accepted, EntryDirection::Out(None), stanza.clone());
        effects.write(StoreWrite::Amend { id, value: Some(log_entry.to_bytes()) });
        entry.message.stanza = stanza.clone();
        let target = entry.target.clone();
        self.outbox.insert(id, entry);
        if matches!(target, EntityKey::Domain(_)) {
            let before = self.outbox.unsettled.range(..id).rfind(|(_, entry)| entry.target == target);
            let previous = before.map(|(id, _)| *id);
            let name = OutboxEntryId { sender: self.key.clone(), id };
            effects.send(target, EntityEvent::Forward(ForwardedStanza { name, previous, stanza }));
        }
    }

    /// Restores a log entry with `way='out'`. If the recipient's domain has left the settings, the message counts as
    /// refused, so that its sender gets one error.
    pub fn recover_sent(&mut self, id: LogId, at: u64, message: OutgoingMessage, hosts: &Hosts) {
        if let Some(queue) = webhooks::target_queue(&message.stanza) {
            self.outbox.insert(id, OutboxEntry::new(queue, at, message));
            return;
        }
        let Some(to) = message.stanza.to() else { return };
        let entry = match hosts.resolve(to) {
            RouteTarget::Entity(target) => {
                OutboxEntry::new(hosts.handler_key(&message.stanza, target), at, message)
            }
            RouteTarget::Server => OutboxEntry::new(EntityKey::User(to.to_bare()), at, message),
            RouteTarget::Unroutable => {
                self.outbox.rejected += 1;
                let rejection = Some(Box::new(StanzaCondition::RemoteServerNotFound.into()));
                OutboxEntry {
                    rejection,
                    ..OutboxEntry::new(EntityKey::Domain(to.to_bare().to_domain()), at, message)
                }
            }
        };
        self.outbox.insert(id, entry);
    }

    /// Returns true if the message with this dedup key was accepted in the last day, and has had no error since.
    pub fn check_duplicate(&mut self, now: Now, dedup_key: DedupKey, stanza: &Stanza) -> bool {
        if !self.dedup_cache.contains(now, dedup_key) {
            return false;
        }
        let is_refused = self.dedup_cache.take_rejected(stanza);
        if is_refused {
            // If the message is held back, its client sends it once more.
            self.dedup_cache.forget(dedup_key);
        }
        !is_refused
    }

    /// Stores that an error was received for a message, in the same write as that error.
    pub fn record_rejection(&mut self, now: Now, error: &Stanza, effects: &mut Effects) {
        if let Some(dedup_key) = rejection_key(error.from(), error.id()) {
            self.record_accepted(now, dedup_key, effects);
        }
    }

    /// Records an error for a message that was already delivered. The error is from another server, or from a client
    /// of the recipient.
    pub fn on_late_error(&mut self, error: &Stanza) {
        self.dedup_cache.on_late_error(error);
    }

    /// Another server has accepted this message of a client, but can still refuse it. The write that removes the
    /// message from the log also records its receiver and id.
    pub fn track_bounceable(&mut self, now: Now, stanza: &Stanza) {
        if let Some(sent) = exchange_key(stanza.to(), stanza.id()) {
            self.dedup_cache.add(now.unix, sent);
            self.outbox.bounceable.push(sent);
        }
    }

    /// True if an error refers to a message that another server has accepted, or is about to accept. Each accepted
    /// message is matched only once.
    pub fn match_error(&mut self, error: &Stanza) -> bool {
        let is_in_flight =
            || error.from().zip(error.id()).is_some_and(|(from, id)| self.find_in_flight(from, id).is_some());
        is_in_flight()
            || exchange_key(error.from(), error.id()).is_some_and(|sent| self.dedup_cache.take(sent))
    }

    /// Records the dedup key of a message that was accepted without the outbox. The key is stored at once.
    pub fn record_accepted(&mut self, now: Now, dedup_key: DedupKey, effects: &mut Effects) {
        self.dedup_cache.add(now.unix, dedup_key);
        self.dedup_cache.record(now, &[dedup_key], effects);
    }

    /// Resets the state of an entity that has erased everything else ([`ReliableDelivery::reset`]). In-flight messages
    /// are written again with their ids, so their recipients still detect duplicates. They leave nothing behind.
    pub fn rewrite_after_erase(&mut self, effects: &mut Effects) {
        let mut before = std::mem::replace(self, self.reset()).outbox;
        for (id, unsettled) in &mut before.unsettled {
            let OutgoingMessage { stream_position, dedup_key, is_archived, .. } = &mut unsettled.message;
            *stream_position = None;
            *dedup_key = None;
            *is_archived = false;
            let now = Now { unix: unsettled.accepted_at, ..Now::default() };
            effects.append(
                LogEntry::new(now, EntryDirection::Out(None), unsettled.message.stanza.clone())
                    .to_append(*id),
            );
            self.unsettled.is_used = true;
        }
        self.outbox = Outbox { settled: Vec::new(), bounceable: Vec::new(), ..before };
    }

    /// True if a forward names the one before it.
    fn links_previous(&self) -> bool {
        !self.injected_bugs.is_enabled(InjectedBugs::FORWARD_WITHOUT_PREDECESSOR)
    }

    /// Sends a message of the entity itself, which is not archived.
    pub fn post(&mut self, now: Now, target: EntityKey, stanza: Stanza, effects: &mut Effects) {
        self.send(now, target, OutgoingMessage::internal(stanza), effects);
    }

    /// Sends several messages of the entity itself, which are not archived.
    pub fn post_all(&mut self, now: Now, stanzas: Vec<(EntityKey, Stanza)>, effects: &mut Effects) {
        for (target, stanza) in stanzas {
            self.post(now, target, stanza, effects);
        }
    }

    /// Appends a stanza to the log, which is also the outbox, and forwards it after that write. Returns its log id.
    pub fn send(
        &mut self,
        now: Now,
        target: EntityKey,
        message: OutgoingMessage,
        effects: &mut Effects,
    ) -> LogId {
        let stanza = message.stanza.clone();
        let (id, previous) = self.append_outgoing(now, target.clone(), message, effects);
        let name = OutboxEntryId { sender: self.key.clone(), id };
        effects.send(target, EntityEvent::Forward(ForwardedStanza { name, previous, stanza }));
        self.schedule_retry(effects);
        id
    }

    /// Appends a stanza to the log and the outbox. Returns its log id, and that of the message which it follows.
    fn append_outgoing(
        &mut self,
        now: Now,
        target: EntityKey,
        message: OutgoingMessage,
        effects: &mut Effects,
    ) -> (LogId, Option<LogId>) {
        let last = self.outbox.last_to(&target);
        let previous = if self.links_previous() { last } else { None };
        if let Some(dedup_key) = message.dedup_key {
            self.dedup_cache.add(now.unix, dedup_key);
        }
        self.record_idle(false, effects);
        let id = self.next_id(now.unix);
        let stanza = message.stanza.clone();
        let mut entry = LogEntry::new(now, EntryDirection::Out(message.stream_position), stanza);
        entry.is_archived = message.is_archived;
        entry.original_key = if message.is_changed { message.dedup_key } else { None };
        effects.append(entry.to_append(id));
        let entry = OutboxEntry::new(target, now.unix, message);
        self.outbox.insert(id, OutboxEntry { sent_at: now.monotonic, ..entry });
        (id, previous)
    }

    /// Handles the recipient's confirmation of a forward. Returns the stanza if it was accepted.
    pub fn on_confirm(
        &mut self,
        now: Now,
        confirmation: ForwardConfirmation,
        effects: &mut Effects,
    ) -> Option<Stanza> {
        if !self.bounces.is_empty() {
            self.on_bounce_stored(&confirmation, effects);
        }
        self.advance_window(now, Some(confirmation.id), effects);
        match confirmation.outcome {
            ForwardOutcome::Gap => self.retry_after_gap(now, &confirmation.target, effects),
            ForwardOutcome::Deferred => {
                if let Some(entry) = self.outbox.unsettled.get_mut(&confirmation.id) {
                    entry.is_deferred = true;
                }
            }
            ForwardOutcome::Accepted => {
                let OutboxEntry { target, message, .. } = self.outbox.remove(confirmation.id)?;
                let OutgoingMessage { stanza, stream_position, dedup_key, is_archived, .. } = message;
                let urgency = SettleUrgency::of(&target, &stanza);
                self.outbox.settle_urgency = self.outbox.settle_urgency.max(urgency);
                self.outbox.settled.push(SettledEntry {
                    id: confirmation.id,
                    is_archived,
                    dedup_key,
                    stream_position,
                });
                return Some(stanza);
            }
            ForwardOutcome::Rejected(error) => {
                if let Some(entry) = self.outbox.unsettled.get_mut(&confirmation.id)
                    && entry.rejection.replace(Box::new(error)).is_none()
                {
                    self.outbox.rejected += 1;
                }
            }
        }
        None
    }

    /// The oldest refused stanza, and why it was refused. It counts against the limits until it is
    /// [removed](ReliableDelivery::remove_rejected). After a crash it is forwarded again, and refused for the same
    /// reason.
    pub fn first_rejected(&self) -> Option<(LogId, &Stanza, &StanzaError)> {
        if self.outbox.rejected == 0 {
            return None;
        }
        let mut entries = self.outbox.unsettled.iter();
        entries.find_map(|(id, entry)| Some((*id, &entry.message.stanza, entry.rejection.as_deref()?)))
    }

    /// Removes a refused stanza whose error is in the log. The caller settles the entry that this returns. The dedup
    /// key stays until it is [forgotten](ReliableDelivery::forget_dedup_key): a client that has not seen the error may
    /// send the message again, and then gets only that error.
    pub fn remove_rejected(&mut self, id: LogId) -> Option<SettledEntry> {
        let OutgoingMessage { stream_position, dedup_key, is_archived, .. } = self.outbox.remove(id)?.message;
        Some(SettledEntry { id, is_archived, dedup_key, stream_position })
    }

    /// Forgets the dedup key of a refused message. Its client has the error, and may send the message again. Only one
    /// copy is removed: after a load, a later attempt that was accepted can have the same key.
    pub fn forget_dedup_key(&mut self, dedup_key: DedupKey) {
        self.dedup_cache.take(dedup_key);
    }

    /// The number of confirmed messages whose entries are not settled in the log yet.
    pub fn settled_count(&self) -> usize {
        self.outbox.settled.len()
    }

    /// How soon the confirmed entries must be settled in the log.
    pub fn settle_urgency(&self) -> SettleUrgency {
        self.outbox.settle_urgency
    }

    /// Returns the confirmed entries, which the caller settles in the log. Their dedup keys are stored.
    pub fn take_settled(&mut self, now: Now, effects: &mut Effects) -> Vec<SettledEntry> {
        self.outbox.settle_urgency = SettleUrgency::Lazy;
        let settled = std::mem::take(&mut self.outbox.settled);
        let mut dedup_keys: Vec<DedupKey> = settled.iter().filter_map(|settled| settled.dedup_key).collect();
        dedup_keys.append(&mut self.outbox.bounceable);
        if !dedup_keys.is_empty() {
            self.dedup_cache.record(now, &dedup_keys, effects);
        }
        settled
    }

    /// The recipient is missing a message, and reports that for each later message. The first report causes all of
    /// them to be retransmitted. Further reports are ignored until that retry can have arrived, so that retries do not
    /// multiply.
    fn retry_after_gap(&mut self, now: Now, target: &EntityKey, effects: &mut Effects) {
        let missing = self.outbox.unsettled.values().find(|entry| entry.target == *target);
        if missing.is_some_and(|entry| !entry.is_retry || entry.sent_at + GAP_RETRY_INTERVAL <= now.monotonic)
        {
            self.retry(now, Some(target), effects);
            return;
        }
        // This may be the only report that the recipient is reachable again. So the timer retries the messages soon.
        let own = self.outbox.unsettled.values_mut().filter(|entry| entry.target == *target);
        for entry in own {
            entry.is_deferred = false;
        }
    }

    /// Handles the timer [`RETRY_TIMER`].
    pub fn on_retry_timer(&mut self, now: Now, effects: &mut Effects) {
        if !self.bounces.is_empty() {
            self.retry_bounces(effects);
        }
        self.advance_window(now, None, effects);
        self.retry(now, None, effects);
    }

    /// Forwards messages again: all to the recipient `only`, or else those that have waited too long.
    pub fn retry(&mut self, now: Now, only: Option<&EntityKey>, effects: &mut Effects) {
        let is_due = |entry: &OutboxEntry| match only {
            Some(target) => entry.target == *target,
            None if entry.rejection.is_some() => false,
            None if entry.is_deferred => entry.sent_at + DEFERRED_RETRY_TIMEOUT <= now.monotonic,
            None => entry.sent_at == 0 || entry.sent_at + timeouts::FORWARD_RETRY <= now.monotonic,
        };
        let links_previous = self.links_previous();
        let mut last = HashMap::new();
        let mut due = Vec::new();
        for (id, entry) in &self.outbox.unsettled {
            let previous = last.insert(&entry.target, *id);
            if is_due(entry) && (only.is_some() || !self.outbox.window.is_queued(*id)) {
                due.push((*id, if links_previous { previous } else { None }));
            }
        }
        // A count of dropped events can still grow while it is the last entry, and the queue has not stored the others.
        due.retain(|(id, previous)| {
            let counter = self.outbox.unsettled.get(id).filter(|entry| entry.dropped_events > 0);
            previous.is_none() || counter.is_none_or(|entry| last.get(&entry.target) != Some(id))
        });
        for (id, previous) in due {
            let Some(entry) = self.outbox.unsettled.get_mut(&id) else { continue };
            entry.sent_at = now.monotonic;
            entry.is_retry = true;
            entry.dropped_events = 0;
            entry.is_deferred = false;
            let target = entry.target.clone();
            let mut stanza = entry.message.stanza.clone();
            if matches!(target, EntityKey::Domain(_)) && entry.accepted_at + DELAY_STAMP_THRESHOLD <= now.unix
            {
                // This shows the remote domain, and the recipient, how long the message has waited.
                crate::stanza::xep_0203_delay::add(&mut stanza, self.key.jid().domain(), entry.accepted_at);
            }
            let name = OutboxEntryId { sender: self.key.clone(), id };
            effects.send(target, EntityEvent::Forward(ForwardedStanza { name, previous, stanza }));
        }
        self.schedule_retry(effects);
    }

    pub(super) fn schedule_retry(&self, effects: &mut Effects) {
        if !self.is_idle() {
            effects.ensure_timer(timeouts::FORWARD_RETRY, RETRY_TIMER);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;
    use stentor_engine::OutgoingEffect;
    use stentor_xmpp::{BareJid, MessageType};

    #[test]
    fn gap_reported_right_after_a_retry_is_retried_soon() {
        let jid = |text| BareJid::parse(text).unwrap();
        let target = EntityKey::Domain(jid("b.example"));
        let at = |monotonic| Now { monotonic, unix: 1 };
        let mut delivery =
            ReliableDelivery::new(EntityKey::User(jid("a@a.example")), InjectedBugs::default());
        let message = OutgoingMessage::internal(Stanza::message(MessageType::Chat));
        let id = delivery.send(at(1), target.clone(), message, &mut Effects::new());
        for outcome in [ForwardOutcome::Gap, ForwardOutcome::Deferred, ForwardOutcome::Gap] {
            delivery.on_confirm(
                at(2),
                ForwardConfirmation { id, target: target.clone(), outcome },
                &mut Effects::new(),
            );
        }
        let mut effects = Effects::new();
        delivery.on_retry_timer(at(2 + timeouts::FORWARD_RETRY), &mut effects);
        assert_matches!(
            effects.outgoing(),
            [OutgoingEffect::Event(_, EntityEvent::Forward(_))],
            "{effects:?}"
        );
    }
}
