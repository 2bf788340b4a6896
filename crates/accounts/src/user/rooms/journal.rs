//! Messages from rooms of other servers, stored until the client has acknowledged them.
//!
//! Such a room forgets a message once this server has confirmed it. The message goes to its client through memory, like
//! one of a local room. But if the account's member dies before the session has it, nobody could send it again. So in
//! a cluster it is also written to the journal of the client's stream, with a number. The next owner of the account
//! sends the messages that the session lacks. Before each message, the session gets a snapshot with the message's
//! number and the stream's count of stanzas. If the count has grown since, the session has the message.
//!
//! The presence of other occupants counts as a message here. The list that a client gets on entering does not: if that
//! is lost, the client enters again.
//!
//! If the stream is lost as well, its messages are reported as undeliverable, for the event `room.message.offline`. If
//! somebody wants that event, a single server also keeps journals, and a journal records that it is *settled*: its
//! messages were acknowledged, or have had their events.
//!
//! A stream that is not managed (XEP-0198) has no journal, since its client has no delivery guarantee.

use crate::user::sessions::Resource;
use crate::user::{AccountFact, User};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use stentor_engine::{Effects, ForwardOutcome, Now, StreamId};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::stanza::xep_0334_hints;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_entity_core::state::stored;
use stentor_entity_core::webhooks::WebhookEventKind;
use stentor_xmpp::{Jid, MessageType, Stanza, StanzaKind};

/// The prefix of the records in the collection `state`, and the property with the number of a client's last message.
pub(crate) const JOURNAL: &str = "groupchat";
/// The property with the number of the message that is being sent, and the count of stanzas before it.
const NEXT_PROPERTY: &str = "groupchat-next";
/// The maximum number of messages of one stream. Beyond that, the oldest is dropped. If it is needed later, the client
/// is notified that it is out of its rooms.
const MESSAGES_MAX: usize = 2_000;
/// The maximum total size of one stream's messages, in bytes.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum number of messages of all streams of an account. Its user loads all records of `state` at once.
const ACCOUNT_MESSAGES_MAX: usize = 10_000;
/// The number of acknowledged messages at which they are removed without waiting for another write.
const ACKNOWLEDGED_MAX: usize = 32;
/// Milliseconds after its last message for which a journal waits for a session that has not attached.
const UNCLAIMED_TTL: u64 = 3_600_000;

/// The journals of an account's streams.
#[derive(Debug, Default)]
pub(super) struct GroupchatJournals(BTreeMap<StreamId, GroupchatJournal>);

impl ConstEmpty for GroupchatJournals {
    const EMPTY: &'static Self = &Self(BTreeMap::new());
}

#[derive(Debug, Default)]
struct GroupchatJournal {
    /// The messages with their numbers, which follow each other.
    messages: VecDeque<(u64, Stanza)>,
    bytes: usize,
    /// The time of the last message, in milliseconds since 1970 UTC.
    at: u64,
    /// True if this user has had the stream. Then the journal ends with it.
    is_claimed: bool,
    /// True if the record of the last message says so.
    is_settled: bool,
    /// The messages of others that were not settled when this user was loaded.
    recovered: Vec<Stanza>,
}

#[derive(Serialize, Deserialize)]
struct StoredJournalEntry {
    v: u8,
    stream: String,
    number: u64,
    at: u64,
    stanza: String,
    /// The client itself has sent the message.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_own: bool,
    /// This message and all earlier ones are settled.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_settled: bool,
}

impl StoredJournalEntry {
    fn new(stream: StreamId, number: u64, at: u64, stanza: &Stanza) -> Self {
        let stanza = String::from_utf8_lossy(&stanza.to_bytes()).into_owned();
        Self { v: 1, stream: stream.to_string(), number, at, stanza, is_own: false, is_settled: false }
    }
}

/// The name of a record. The names of one stream sort by number.
fn name(stream: StreamId, number: u64) -> String {
    format!("{JOURNAL} {stream} {number:020}")
}

fn stream_of(resource: &Resource) -> Option<StreamId> {
    resource.management.as_ref().map(|management| management.stream)
}

/// The number of the last message that the resource has.
fn position(resource: &Resource) -> u64 {
    resource.properties.get(JOURNAL).and_then(|number| number.parse().ok()).unwrap_or(0)
}

/// The number of stanzas that were sent on the resource's stream.
fn sent_count(resource: &Resource) -> Option<u32> {
    resource.management.as_ref().map(|management| management.queue.sent().0)
}

/// Tells the session that the next stanza is the message with this number.
fn announce(resource: &mut Resource, number: u64, effects: &mut Effects) {
    if let Some(count) = sent_count(resource) {
        resource.properties.set(NEXT_PROPERTY, Some(&format!("{number} {count}")));
        resource.send_snapshot(effects);
    }
}

/// Removes the announcement of a message. Returns the message's number, and whether it was sent.
fn take_announcement(resource: &mut Resource) -> Option<(u64, bool)> {
    let (number, count) = resource.properties.get(NEXT_PROPERTY)?.split_once(' ')?;
    let announcement = (number.parse().ok()?, count.parse().ok() != sent_count(resource));
    resource.properties.set(NEXT_PROPERTY, None);
    Some(announcement)
}

/// Records that the resource has the message with this number. Its session knows that if the message was announced.
fn advance(resource: &mut Resource, number: u64, effects: &mut Effects) {
    let is_known = take_announcement(resource) == Some((number, true));
    resource.properties.set(JOURNAL, Some(&number.to_string()));
    if !is_known {
        resource.send_snapshot(effects);
    }
}

impl Resource {
    /// Resolves the announcement of a message by the count of stanzas: in a snapshot that a session has handed over, or
    /// for a message that was not accepted. The session must forget it before it gets another stanza.
    pub(crate) fn resolve_journal_announcement(&mut self, effects: &mut Effects) {
        let Some((number, is_sent)) = take_announcement(self) else { return };
        if is_sent {
            self.properties.set(JOURNAL, Some(&number.to_string()));
        }
        self.send_snapshot(effects);
    }
}

impl GroupchatJournal {
    fn push(&mut self, number: u64, at: u64, stanza: Stanza) {
        self.bytes += stanza.size();
        self.at = at;
        self.is_settled = false;
        self.messages.push_back((number, stanza));
    }

    /// Records that no message needs an event after a crash.
    fn settle(&mut self, stream: StreamId, effects: &mut Effects) {
        if !std::mem::replace(&mut self.is_settled, true)
            && let Some((number, stanza)) = self.messages.back()
        {
            let entry = StoredJournalEntry::new(stream, *number, self.at, stanza);
            let settled = StoredJournalEntry { is_settled: true, ..entry };
            effects.put(STATE, name(stream, *number), stored::encode(&settled));
        }
    }

    /// Removes all but the last `kept` messages.
    fn keep_last(&mut self, kept: usize, stream: StreamId, effects: &mut Effects) {
        for (number, stanza) in self.messages.drain(..self.messages.len().saturating_sub(kept)) {
            self.bytes -= stanza.size();
            effects.delete(STATE, name(stream, number));
        }
    }
}

impl User {
    /// Restores a record.
    pub(crate) fn recover_journal(&mut self, value: &[u8]) {
        let Some(StoredJournalEntry { stream, number, at, stanza, is_own, is_settled, .. }) =
            stored::decode(value)
        else {
            return;
        };
        let Some((stream, stanza)) = StreamId::parse(&stream).zip(Stanza::parse(&stanza).ok()) else {
            return;
        };
        let journal = self.rooms.journals.0.entry(stream).or_default();
        if is_settled {
            journal.recovered.clear();
        } else if !is_own && stanza.kind() == StanzaKind::Message {
            journal.recovered.push(stanza.clone());
        }
        journal.push(number, at, stanza);
        journal.is_settled = is_settled;
    }

    /// True if the messages of a stream that is lost in a crash get events.
    fn reports_lost_messages(&self) -> bool {
        self.hosts.has_webhook(WebhookEventKind::RoomMessageOffline, self.jid.domain())
    }

    /// True if a stanza from another server belongs into a journal.
    fn is_for_journal(&self, stanza: &Stanza) -> bool {
        let is_needed = match stanza.kind() {
            StanzaKind::Message => {
                stanza.message_type() == MessageType::Groupchat
                    && (self.hosts.is_clustered || self.reports_lost_messages())
                    && xep_0334_hints::is_storable(stanza)
            }
            StanzaKind::Presence => self.hosts.is_clustered && self.changes_occupants(stanza),
            StanzaKind::Iq => false,
        };
        is_needed && self.stores_messages()
    }

    /// Decides a stanza from another server, and stores it if it is a room's message that was accepted.
    pub(crate) fn receive_with_journal(
        &mut self,
        now: Now,
        stanza: &Stanza,
        is_reliable: bool,
        effects: &mut Effects,
    ) -> ForwardOutcome {
        self.replay_journal(now, effects);
        if !self.is_for_journal(stanza) {
            return self.receive(now, stanza.clone(), is_reliable, effects);
        }
        if let Some(resource) =
            self.addressed_resource(stanza).and_then(|index| self.resources.get_mut(index))
        {
            let number = position(resource) + 1;
            announce(resource, number, effects);
        }
        let outcome = self.receive(now, stanza.clone(), is_reliable, effects);
        if outcome == ForwardOutcome::Accepted {
            self.add_to_journal(now, stanza, effects);
        } else if let Some(resource) =
            self.addressed_resource(stanza).and_then(|index| self.resources.get_mut(index))
        {
            resource.resolve_journal_announcement(effects);
        }
        outcome
    }

    /// Stores a room's message that was just delivered.
    fn add_to_journal(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        let resource = self.addressed_resource(stanza).and_then(|index| self.resources.get_mut(index));
        let Some((stream, resource)) = resource.and_then(|resource| Some((stream_of(resource)?, resource)))
        else {
            return;
        };
        let number = position(resource) + 1;
        let at = now.unix;
        advance(resource, number, effects);
        let is_own = stanza.from().is_some_and(|from| resource.occupant_jid(from.bare()) == Some(from));
        let stored = StoredJournalEntry { is_own, ..StoredJournalEntry::new(stream, number, at, stanza) };
        effects.put(STATE, name(stream, number), stored::encode(&stored));
        let journals = &mut self.rooms.journals.0;
        let all: usize = journals.values().map(|journal| journal.messages.len()).sum();
        let journal = journals.entry(stream).or_default();
        let others = all - journal.messages.len();
        journal.is_claimed = true;
        journal.push(number, at, stanza.clone());
        let kept = ACCOUNT_MESSAGES_MAX.saturating_sub(others).clamp(1, MESSAGES_MAX);
        journal.keep_last(kept, stream, effects);
        while journal.bytes > BYTES_MAX && journal.messages.len() > 1 {
            journal.keep_last(journal.messages.len() - 1, stream, effects);
        }
    }

    /// Sends each client the messages that the lost user had stored, and that its session lacks.
    fn replay_journal(&mut self, now: Now, effects: &mut Effects) {
        if self.rooms.journals.0.is_empty() {
            return;
        }
        for index in 0..self.resources.len() {
            let Some(resource) = self.resources.get(index) else { return };
            let Some(journal) = stream_of(resource).and_then(|stream| self.rooms.journals.0.get(&stream))
            else {
                continue;
            };
            let position = position(resource);
            let first = journal.messages.partition_point(|(number, _)| *number <= position);
            let missed: Vec<(u64, Stanza)> = journal.messages.range(first..).cloned().collect();
            let Some(((next, _), (last, _))) = missed.first().zip(missed.last()) else { continue };
            let has_gap = *next > position + 1;
            let last = *last;
            // An announcement would hide the gap from the next owner.
            let announces = !has_gap;
            for (number, stanza) in missed {
                if announces && let Some(resource) = self.resources.get_mut(index) {
                    announce(resource, number, effects);
                }
                self.receive(now, stanza, false, effects);
                if announces && let Some(resource) = self.resources.get_mut(index) {
                    advance(resource, number, effects);
                }
            }
            if has_gap {
                self.leave_remote_rooms(now, index, effects);
            }
            if let Some(resource) = self.resources.get_mut(index) {
                advance(resource, last, effects);
            }
        }
    }

    /// Replays missed messages, and removes messages that nobody needs any more. Called at the end of each event.
    pub(crate) fn maintain_journal(&mut self, now: Now, effects: &mut Effects) {
        if self.rooms.journals.0.is_empty() || self.reattach.is_some() {
            return;
        }
        self.replay_journal(now, effects);
        let is_writing = !effects.writes().is_empty();
        let reports_lost = self.reports_lost_messages();
        let mut lost = Vec::new();
        self.rooms.journals.0.retain(|stream, journal| {
            let resource = self.resources.iter().find(|resource| stream_of(resource) == Some(*stream));
            let recovered = std::mem::take(&mut journal.recovered);
            if reports_lost && resource.is_none() {
                lost.extend(recovered);
            }
            let is_in_flight = resource.is_some_and(|resource| {
                let mut unacknowledged =
                    resource.management.iter().flat_map(|management| management.queue.iter());
                resource.session.is_some() && unacknowledged.next().is_some()
            });
            match resource.and_then(|resource| Some((resource.session, resource.management.as_deref()?))) {
                // Nothing is acknowledged. The queue says nothing, since that of a sleeping client is compacted.
                Some((None, _)) => journal.is_claimed = true,
                Some((_, management)) => {
                    journal.is_claimed = true;
                    // No more messages are unacknowledged than stanzas. One more stays, since the client can
                    // acknowledge a message whose number has not reached the session.
                    let kept = management.queue.len() + 1;
                    if is_writing || journal.messages.len() >= kept + ACKNOWLEDGED_MAX {
                        journal.keep_last(kept, *stream, effects);
                    }
                }
                None if journal.is_claimed
                    || journal.at + UNCLAIMED_TTL < self.hosts.expiry_time(now.unix) =>
                {
                    journal.keep_last(0, *stream, effects);
                }
                None => {}
            }
            if reports_lost && !is_in_flight {
                journal.settle(*stream, effects);
            }
            !journal.messages.is_empty()
        });
        for message in &lost {
            let room = message.from().map_or("", Jid::bare);
            self.emit(now, AccountFact::Undeliverable { message, room }, effects);
        }
    }
}
