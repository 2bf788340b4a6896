//! Received messages that are not settled: the log entries with `way='in'`.

use super::absence::AbsenceWatch;
use super::drop_notices::DroppedKind;
use super::durable::is_ordinary_notification;
use super::inbox_kind::InboxEntryKind;
use super::outcomes::OutcomeTracker;
use super::rfc_6121_delivery::DeliveryDecision;
use super::xep_0359_stanza_ids::MucPrivateMessage;
use crate::user::{User, named_author};
use bytes::Bytes;
use core::ops::RangeBounds;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use stentor_engine::{
    Effects, EntityEvent, EntityKey, ForwardConfirmation, ForwardOutcome, ForwardedStanza, LogId, Now,
    StreamId,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, TargetResources};
use stentor_entity_core::delivery::{DedupKey, SettledEntry};
use stentor_entity_core::node_model::gap;
use stentor_entity_core::node_model::notification::{NotificationOutcome, NotificationSubject};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_entity_core::state::stored;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaKind};

/// The maximum number of entries that one client has, and that stay in the log for the account's other clients. When
/// there are more, the oldest are removed, and the streams of clients that would miss them end. Entries that are in
/// flight to a client still arrive, unless the user is lost.
const DELIVERED_MAX: usize = 1_000;
/// The key of the record of the entries that a client has, in the collection `state`.
pub(crate) const DELIVERED_RECORD: &str = "taken";

/// Received entries that are not settled, by position in the log.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    pub(crate) waiting: BTreeMap<LogId, InboxEntry>,
    /// The number of entries that a client has.
    delivered: usize,
    /// The number of delivered entries that the record lacks.
    unrecorded: usize,
    /// The newest entry that was settled since the user was loaded.
    newest_settled: LogId,
    /// True if the record exists.
    is_recorded: bool,
    /// True if a [backend](super::backend) has acted for the account since its last client.
    pub(crate) has_backend: bool,
    /// The entries that no client has, by their share of the limits. Notices of dropped messages are in none.
    messages: InboxUsage,
    notifications: InboxUsage,
    held_back: InboxUsage,
    /// No entry expires before this time, in milliseconds since 1970 UTC.
    pub(super) next_expiry: Option<NonZeroU64>,
    /// The notifications whose outcomes a webhook gets.
    pub(crate) outcomes: LazyBox<OutcomeTracker>,
    /// The last notification that was stored.
    pub(crate) newest_notification: LogId,
    /// The last private message from a room.
    pub(super) last_muc_private: Option<Box<MucPrivateMessage>>,
    /// The watch for messages that no client acknowledges.
    pub(crate) absence: AbsenceWatch,
}

/// How much of an inbox's limits some entries take.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct InboxUsage {
    pub count: usize,
    pub bytes: usize,
}

impl InboxUsage {
    /// True if one more entry of this size stays within these limits.
    pub(super) fn has_capacity(self, size: usize, count_max: usize, bytes_max: usize) -> bool {
        self.count < count_max && self.bytes + size <= bytes_max
    }

    fn add(&mut self, bytes: usize) {
        self.count += 1;
        self.bytes += bytes;
    }

    fn remove(&mut self, bytes: usize) {
        self.count -= 1;
        self.bytes -= bytes;
    }
}

#[derive(Debug)]
pub(crate) struct InboxEntry {
    pub(super) bytes: usize,
    /// The number of resources that were sent it, and may still acknowledge it.
    pub(crate) holders: u32,
    /// True if a client has the message. Then it only stays for others that still have to read or acknowledge it.
    pub(super) is_delivered: bool,
    /// The resource in its address. While that resource exists, no other gets the entry.
    pub(crate) addressed_resource: Option<Box<str>>,
    /// True if no other resource may get the entry, even if that one does not exist.
    pub(super) is_device_only: bool,
    /// True if the entry waited only for streams without a connection, and so is offered to other clients.
    pub(super) is_shared: bool,
    pub(super) kind: InboxEntryKind,
    /// `None` for an error, to which no block applies.
    sender: Option<Jid>,
    /// The people for whom a room has sent it: the one that it names, and the one that the room knows.
    authors: Box<[Jid]>,
    /// True if one of its [senders](Self::senders) is blocked. Then no client gets it ([`super::held_back`]).
    pub(super) is_blocked: bool,
    /// True if the entry stays in the log after it is settled.
    pub(super) is_archived: bool,
    /// For a notification: when its item expires, in milliseconds since 1970 UTC.
    pub(super) expires_at: Option<NonZeroU64>,
    /// For a notification, and for the notice of one node's gap.
    pub(super) subject: Option<Box<NotificationSubject>>,
    /// True for a notification that wakes its subscriber.
    pub(super) wakes: bool,
    /// True if its subject is a node of another server or of a component.
    pub(super) is_of_remote_node: bool,
    /// True if the entry is watched for its recipient's absence ([`LogEntry::is_watched`]).
    has_watch: bool,
    /// For a message to oneself: the stream that brought it, and its number there.
    stream_position: Option<(StreamId, u64)>,
    /// For an error: the dedup key of the message that caused it.
    original_key: Option<DedupKey>,
}

impl InboxEntry {
    /// True if the message waits for a client, and none may still acknowledge it.
    pub(super) fn is_free(&self) -> bool {
        self.holders == 0 && self.is_pending()
    }

    /// True if no client has the message, and no block keeps it from them.
    pub(super) fn is_pending(&self) -> bool {
        !self.is_delivered && !self.is_blocked
    }

    /// True if no client has the message, and it waits for the end of a block.
    pub(crate) fn is_held_back(&self) -> bool {
        !self.is_delivered && self.is_blocked
    }

    /// The addresses whose block holds the message back.
    pub(super) fn senders(&self) -> impl Iterator<Item = &Jid> {
        self.sender.iter().chain(self.authors.iter())
    }

    /// True if no client has the message, and a webhook may still get an event for that.
    pub(crate) fn is_watched(&self) -> bool {
        self.has_watch && !self.is_delivered
    }

    /// Counts a resource that was sent the entry, and may still acknowledge it.
    pub(crate) fn hold(&mut self) {
        self.holders += 1;
        self.is_shared = false;
    }
}

/// True if only the device in its address may get the entry. No other client gets a copy either, since its
/// acknowledgement would settle the entry.
pub(super) fn is_device_only(entry: &LogEntry) -> bool {
    matches!(entry.direction, EntryDirection::In(TargetResources::Device))
}

/// The record of entries that a client has. They are stored as runs of adjacent entries, each by its first and last
/// id.
#[derive(Debug, Default, Serialize, Deserialize)]
struct StoredDeliveredRanges {
    v: u8,
    runs: Vec<(u64, u64)>,
}

impl Inbox {
    /// Restores a log entry. `bytes` is its size.
    pub(crate) fn recover(&mut self, id: LogId, entry: &LogEntry, bytes: usize, hosts: &Hosts) {
        let targets = match entry.direction {
            EntryDirection::In(targets) | EntryDirection::ToSelf(targets, _) => targets,
            EntryDirection::Out(_) | EntryDirection::Groupchat(_) => return,
        };
        let addressed_resource = if targets == TargetResources::Any {
            None
        } else {
            entry.stanza.to().and_then(|to| to.resource())
        };
        let addressed_resource = addressed_resource.map(Into::into);
        let stream_position = entry.direction.stream_position();
        let is_archived = entry.is_archived;
        let original_key = entry.original_key;
        let kind = InboxEntryKind::of(&entry.stanza, hosts);
        let sender = if kind.is_error() { None } else { entry.stanza.from().cloned() };
        let named = if kind.is_error() { None } else { named_author(&entry.stanza) };
        let authors = named.into_iter().chain(entry.relayed_author.as_ref().map(BareJid::to_jid)).collect();
        let metadata = NotificationMetadata::from_stanza(&entry.stanza);
        let expires_at = metadata.as_ref().and_then(|metadata| NonZeroU64::new(metadata.expires_at?));
        let subject = match kind {
            InboxEntryKind::Notification => NotificationSubject::of(&entry.stanza),
            InboxEntryKind::DropNotice(DroppedKind::Notifications) => gap::reported(&entry.stanza),
            _ => None,
        };
        if kind == InboxEntryKind::Notification {
            self.newest_notification = id;
        }
        if let Some(subject) = &subject
            && metadata.as_ref().is_some_and(|metadata| metadata.reports_outcome)
        {
            self.outcomes.add(id, subject.clone(), expires_at.is_some());
        }
        let inbox_entry = InboxEntry {
            bytes,
            holders: 0,
            is_delivered: false,
            addressed_resource,
            is_device_only: targets == TargetResources::Device,
            is_shared: false,
            kind,
            sender,
            authors,
            is_blocked: false,
            is_archived,
            expires_at,
            is_of_remote_node: subject.as_ref().is_some_and(|subject| subject.is_remote(hosts)),
            subject: subject.map(Box::new),
            wakes: metadata.is_some_and(|metadata| metadata.wakes),
            has_watch: entry.is_watched,
            stream_position,
            original_key,
        };
        self.waiting.insert(id, inbox_entry);
        if let Some(usage) = self.usage_mut(kind, false) {
            usage.add(bytes);
        }
        self.next_expiry = self.next_expiry.into_iter().chain(expires_at).min();
        self.absence.is_watching |= entry.is_watched;
    }

    /// The share of the limits that an entry takes until a client has it.
    fn usage_mut(&mut self, kind: InboxEntryKind, is_blocked: bool) -> Option<&mut InboxUsage> {
        match kind {
            InboxEntryKind::DropNotice(_) => None,
            _ if is_blocked => Some(&mut self.held_back),
            InboxEntryKind::Notification => Some(&mut self.notifications),
            _ => Some(&mut self.messages),
        }
    }

    /// Sets whether a block applies to an entry.
    pub(super) fn set_blocked(&mut self, id: LogId, is_blocked: bool) {
        let Some(entry) = self.waiting.get_mut(&id) else { return };
        let was_blocked = std::mem::replace(&mut entry.is_blocked, is_blocked);
        let InboxEntry { kind, bytes, is_delivered, .. } = *entry;
        if is_delivered {
            return;
        }
        if let Some(usage) = self.usage_mut(kind, was_blocked) {
            usage.remove(bytes);
        }
        if let Some(usage) = self.usage_mut(kind, is_blocked) {
            usage.add(bytes);
        }
    }

    /// Stops watching an entry whose event has been emitted.
    pub(crate) fn end_watch(&mut self, id: LogId) {
        if let Some(waiting) = self.waiting.get_mut(&id) {
            waiting.has_watch = false;
        }
    }

    /// Restores from the record which entries a client has. Returns the dedup keys of the messages whose errors are
    /// among them.
    pub(crate) fn recover_delivered(&mut self, value: &[u8]) -> Vec<DedupKey> {
        let mut dedup_keys = Vec::new();
        let record = stored::decode::<StoredDeliveredRanges>(value);
        for (first, last) in record.into_iter().flat_map(|record| record.runs) {
            // The start alone, since a range panics if it ends before it begins.
            let ids: Vec<LogId> =
                self.waiting.range(LogId(first)..).map(|(id, _)| *id).take_while(|id| id.0 <= last).collect();
            for id in ids {
                if self.outcomes.contains(id) {
                    self.outcomes.forget(id);
                }
                dedup_keys.extend(self.mark_delivered(id));
            }
        }
        self.unrecorded = 0;
        self.is_recorded = true;
        dedup_keys
    }

    /// The number of entries that a client has and the record lacks. It is 1 if the record exists and should not.
    pub(crate) fn unrecorded(&self) -> usize {
        if self.delivered == 0 { usize::from(self.is_recorded) } else { self.unrecorded }
    }

    /// The content of the record. `None` if there should be no record.
    pub(crate) fn encode_delivered(&mut self) -> Option<String> {
        let mut runs: Vec<(u64, u64)> = Vec::new();
        let mut is_in_run = false;
        for (id, waiting) in &self.waiting {
            match runs.last_mut() {
                _ if !waiting.is_delivered => {}
                Some((_, last)) if is_in_run => *last = id.0,
                _ => runs.push((id.0, id.0)),
            }
            is_in_run = waiting.is_delivered;
        }
        self.unrecorded = 0;
        self.is_recorded = !runs.is_empty();
        (!runs.is_empty()).then(|| serde_json::json!(StoredDeliveredRanges { v: 1, runs }).to_string())
    }

    /// The number of messages that no client has, without those held back and notices of dropped messages.
    pub(crate) fn len(&self) -> usize {
        self.messages.count + self.notifications.count
    }

    /// The entries that count against a message. Notifications do not, so they keep none out, and none of them has to
    /// be evicted for one.
    pub(super) fn message_usage(&self) -> InboxUsage {
        self.messages
    }

    /// The entries that wait for the end of a block. They count against no other message.
    pub(super) fn held_back_usage(&self) -> InboxUsage {
        self.held_back
    }

    /// The entries that count against this stanza.
    pub(super) fn usage_for(&self, stanza: &Stanza) -> InboxUsage {
        if is_ordinary_notification(stanza) { self.notifications } else { self.messages }
    }

    /// The notices of this kind that a client has yet to get, so that they also cover a new loss. One that a stream holds
    /// does not: its client may have read it before, and can acknowledge it even after a lost connection.
    pub(super) fn unsent_notices(&self, kind: DroppedKind) -> impl Iterator<Item = &InboxEntry> {
        self.waiting.values().filter(move |entry| {
            entry.kind == InboxEntryKind::DropNotice(kind) && !entry.is_delivered && entry.holders == 0
        })
    }

    /// The entries that no client has, in order.
    pub(crate) fn undelivered(&self) -> impl Iterator<Item = LogId> {
        self.waiting.iter().filter(|(_, waiting)| !waiting.is_delivered).map(|(id, _)| *id)
    }

    /// `None` if an entry waits for no client. Otherwise true if a client was sent it, and may still acknowledge it.
    pub(crate) fn is_held(&self, id: LogId) -> Option<bool> {
        self.waiting.get(&id).filter(|waiting| !waiting.is_delivered).map(|waiting| waiting.holders > 0)
    }

    /// Forgets an entry that cannot be read or is removed, so that it is not offered again. This does not change the
    /// log.
    pub(crate) fn forget(&mut self, id: LogId) {
        self.decide_outcome(id, NotificationOutcome::Dropped);
        self.mark_delivered(id);
        if self.waiting.remove(&id).is_some() {
            self.delivered -= 1;
        }
    }

    /// Entries that a client has, and that stay for others.
    pub(crate) fn delivered(&self) -> impl Iterator<Item = LogId> {
        self.waiting.iter().filter(|(_, waiting)| waiting.is_delivered).map(|(id, _)| *id)
    }

    /// Decides the outcome of an entry, if it has to have one. Call it before an entry that no client has got is marked
    /// as delivered.
    pub(crate) fn decide_outcome(&mut self, id: LogId, outcome: NotificationOutcome) {
        if self.outcomes.contains(id) {
            self.outcomes.decide(id, outcome);
        }
    }

    /// Records that a client has this entry. It only stays for other clients that need it. If it is an error, returns
    /// the dedup key of the message that caused it.
    pub(crate) fn mark_delivered(&mut self, id: LogId) -> Option<DedupKey> {
        let waiting = self.waiting.get_mut(&id).filter(|waiting| !waiting.is_delivered)?;
        waiting.is_delivered = true;
        let InboxEntry { kind, bytes, is_blocked, original_key, .. } = *waiting;
        if let Some(usage) = self.usage_mut(kind, is_blocked) {
            usage.remove(bytes);
        }
        self.delivered += 1;
        self.unrecorded += 1;
        self.decide_outcome(id, NotificationOutcome::Delivered);
        original_key
    }

    /// Removes entries of a range that a client has and no other needs. Some resources still have to read what
    /// follows `lagging`, so later entries stay. Returns the removed entries.
    pub(super) fn sweep(
        &mut self,
        range: impl RangeBounds<LogId>,
        lagging: Option<LogId>,
    ) -> Vec<SettledEntry> {
        if self.delivered == 0 {
            return Vec::new();
        }
        let is_settled = |id: &LogId, inbox_entry: &mut InboxEntry| {
            inbox_entry.is_delivered
                && inbox_entry.holders == 0
                && lagging.is_none_or(|lagging| *id <= lagging)
        };
        let swept = self.waiting.extract_if(range, is_settled).collect();
        self.settled(swept)
    }

    /// True if an entry after this position was settled since the user was loaded, and so is offered to nobody.
    pub(crate) fn has_settled_after(&self, position: LogId) -> bool {
        self.newest_settled > position
    }

    /// The oldest entries that a client has, as far as there are too many.
    pub(super) fn excess(&self) -> Vec<LogId> {
        self.delivered().take(self.delivered.saturating_sub(DELIVERED_MAX)).collect()
    }

    /// Removes entries that a client has, even if others need them. Returns them.
    pub(super) fn remove_delivered(&mut self, ids: &[LogId]) -> Vec<SettledEntry> {
        let removed = ids.iter().filter_map(|id| self.waiting.remove_entry(id)).collect();
        self.settled(removed)
    }

    fn settled(&mut self, swept: Vec<(LogId, InboxEntry)>) -> Vec<SettledEntry> {
        self.delivered -= swept.len();
        self.newest_settled = swept.iter().map(|(id, _)| *id).fold(self.newest_settled, LogId::max);
        if self.delivered == 0 {
            self.unrecorded = 0;
        }
        let settled = |(id, InboxEntry { is_archived, stream_position, .. })| SettledEntry {
            id,
            is_archived,
            dedup_key: None,
            stream_position,
        };
        swept.into_iter().map(settled).collect()
    }
}

impl User {
    /// Handles a stanza that must not be lost. It is decided once, and each retransmission gets the same outcome.
    pub(crate) fn on_forward(&mut self, now: Now, forward: ForwardedStanza, effects: &mut Effects) {
        if self.is_delegated_bounce(&forward.stanza) {
            return self.delivery.accept_bounce(now, &self.hosts, forward, effects);
        }
        let ForwardedStanza { name, previous, stanza } = forward;
        // An address without an account records no outcomes, so it cannot see a gap. It still knows the last outcomes of
        // a removed account.
        let exists = self.account.is_some();
        let known_outcome = self.delivery.known_outcome(&name, if exists { previous } else { None });
        if matches!(name.sender, EntityKey::Room(_)) {
            self.settle_sent_to_rooms(now, effects);
        }
        match known_outcome {
            Some(outcome) => self.delivery.confirm(name, outcome, effects),
            None => match self.receive(now, stanza, true, effects) {
                ForwardOutcome::Deferred => self
                    .parked
                    .wrap_last(|stanza| EntityEvent::Forward(ForwardedStanza { name, previous, stanza })),
                outcome if exists => self.delivery.record_and_confirm(name, previous, outcome, effects),
                outcome => self.delivery.confirm(name, outcome, effects),
            },
        }
    }

    /// Handles the recipient's confirmation of one of our forwards.
    pub(crate) fn on_confirm(&mut self, now: Now, confirmation: ForwardConfirmation, effects: &mut Effects) {
        self.finish_room_message(now, &confirmation);
        let id = confirmation.id;
        if let Some(stanza) = self.delivery.on_confirm(now, confirmation, effects) {
            self.on_subscription_delivered(now, id, &stanza, effects);
            // A late error for a backend's message is needed only for its event.
            let is_tracked = |from: &Jid| {
                !from.is_bare() || self.hosts.has_webhook(WebhookEventKind::MessageRefused, self.jid.domain())
            };
            let is_tracked = stanza.kind() == StanzaKind::Message && stanza.from().is_some_and(is_tracked);
            let target = stanza.to().and_then(|to| self.hosts.entity_of(to));
            if is_tracked && matches!(target, Some(EntityKey::Domain(_))) {
                self.delivery.track_bounceable(now, &stanza);
            }
        }
        self.bounce_rejected(now, effects);
    }

    /// Passes the errors of refused messages to clients, one for each, as long as there is room. An error is as safe
    /// as its message was. One write settles the message and appends the error, and the error stays until a client
    /// has it.
    pub(crate) fn bounce_rejected(&mut self, now: Now, effects: &mut Effects) {
        while let Some((id, stanza, error)) = self.delivery.first_rejected() {
            // Clients did not send messages that have the server's address, such as reports to the operator.
            let is_own = stanza.from().is_none_or(|from| from.to_bare() == self.jid);
            let reply = if is_own && !self.is_removed() { stanza.error_reply(error.clone()) } else { None };
            if let Some(reply) = &reply
                && !self.has_capacity_for_error(reply.size())
                && !self.evict_for_backend(now, reply, effects)
            {
                return;
            }
            // The same write appends the error.
            let Some(settled) = self.delivery.remove_rejected(id) else { return };
            let dedup_key = settled.dedup_key;
            self.settled.push(settled);
            match reply {
                Some(reply) => {
                    self.store_and_deliver(now, LogEntry::error_reply(now, reply, dedup_key), effects)
                }
                None => {
                    if let Some(dedup_key) = dedup_key {
                        self.delivery.forget_dedup_key(dedup_key);
                    }
                }
            }
        }
    }

    /// Appends a message to the log.
    pub(crate) fn append_incoming(&mut self, entry: &LogEntry, effects: &mut Effects) -> LogId {
        self.ensure_id_key(entry.at, effects);
        let id = self.delivery.next_id(entry.at);
        let append = entry.to_append(id);
        self.inbox.recover(id, entry, append.value.len(), &self.hosts);
        self.apply_blocks_to(id);
        effects.append(append);
        id
    }

    /// Stores a message that was only in memory, and whose client has ended. Other clients read it from the log. If
    /// the log is full, its sender gets an error. The message is parsed again from the sent bytes. This is rare, and
    /// saves a second copy.
    pub(crate) fn store_returned(&mut self, now: Now, bytes: &Bytes, effects: &mut Effects) {
        let Some(stanza) = Stanza::from_bytes(bytes) else { return };
        if self.has_capacity_for(DeliveryDecision::Offline, &stanza) {
            self.append_incoming(
                &LogEntry::new(now, EntryDirection::In(TargetResources::Any), stanza),
                effects,
            );
        } else {
            self.report_full_inbox(effects);
            self.bounce(&stanza, self.inbox_full_error(), effects);
        }
    }
}
