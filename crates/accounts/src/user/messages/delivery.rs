//! How stored messages reach the resources: live, or from the log.
//!
//! Each resource remembers the last log entry that it has handled (`log_position`). It gets every later entry, even if
//! other resources have it. It gets an earlier entry only if no client has it. The earlier entry arrived before the
//! resource accepted messages, or was returned by a resource that ended. So every resource gets all messages that
//! arrive while it is online, however slowly it reads. A stream that does not acknowledge a message does not keep it
//! from other clients ([`super::stranded`]).
//!
//! An entry that one client has stays in the log while others still have to read or acknowledge it. If the user is
//! lost before their sessions have it, they get it from the next user.

use super::inbox::{InboxEntry, is_device_only};
use crate::user::feature::StanzaDirection;
use crate::user::sessions::{DeliveryMode, Resource, StanzaSource};
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User, UserContinuation};
use bytes::Bytes;
use core::ops::RangeBounds;
use stentor_engine::{Effects, LogId, LogRow, Now, StoreQuery, ToSession};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::node_model::notification::NotificationOutcome;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_entity_core::stanza::xep_0359_stanza_ids::{add_stanza_id, strip_own};
use stentor_xmpp::{Stanza, StreamCondition, StreamError};

/// The number of entries that a resource reads at once while it catches up.
const PAGE_SIZE: u32 = 50;
/// Milliseconds between a client's first stanza and its first presence. After that, it gets messages to its full
/// address even without presence.
const INITIAL_PRESENCE_TIMEOUT: u64 = 3_000;

impl InboxEntry {
    /// True if its address names this resource. A notification for a device also reaches each resource with that tag.
    pub(super) fn is_addressed_to(&self, resource: &Resource) -> bool {
        match self.addressed_resource.as_deref() {
            Some(name) if self.is_device_only => resource.has_device_name(name),
            name => name == Some(resource.name()),
        }
    }
}

impl User {
    /// Appends a message to the log, and sends it to the resources that get live messages. Others may get copies.
    pub(crate) fn store_and_deliver(&mut self, now: Now, mut entry: LogEntry, effects: &mut Effects) {
        let direction = StanzaDirection::from_entry(&entry.direction);
        let decision = self.message_handling(direction, &entry.stanza);
        entry.is_archived = decision.is_archived;
        self.link_duplicate(&mut entry);
        let is_absent = self.decide_absence(&mut entry);
        let id = self.append_incoming(&entry, effects);
        self.record_muc_private(&entry, id);
        self.await_first_presences(id, effects);
        let stamped = self.entry_with_stanza_id(id, &entry);
        let bytes = stamped.to_bytes();
        let recipients: Vec<usize> =
            (0..self.resources.len()).filter(|index| self.is_for(id, *index)).collect();
        // This comes first, so that the entry stays in the log for slow clients after one client has it.
        for index in &recipients {
            // A slow client reads from the log again, so that live messages never overtake older ones.
            if let Some(resource) = self.resources.get_mut(*index)
                && resource.delivery_mode == DeliveryMode::Live
                && resource.is_behind(&self.hosts.limits)
            {
                resource.delivery_mode = DeliveryMode::CatchingUp(None);
            }
        }
        for index in recipients {
            if self.resources.get(index).is_some_and(|resource| resource.delivery_mode == DeliveryMode::Live)
            {
                let bytes = self.split_room_notice(index, &stamped, bytes.clone(), effects);
                self.deliver_entry(index, id, bytes, effects);
            }
        }
        if decision.is_copied && !is_device_only(&entry) {
            self.send_entry_carbons(direction, id, &stamped, effects);
        }
        self.settle_one(id);
        self.emit(now, AccountFact::Stored(id, &entry), effects);
        if is_absent {
            let archived = entry.is_archived.then_some(id);
            self.emit(now, AccountFact::Missed(&entry.stanza, archived), effects);
        }
    }

    /// True if an inbox entry is for this resource.
    pub(super) fn is_for(&self, id: LogId, index: usize) -> bool {
        let (Some(waiting), Some(resource)) = (self.inbox.waiting.get(&id), self.resources.get(index)) else {
            return false;
        };
        match waiting.addressed_resource.as_deref() {
            _ if waiting.is_blocked || self.inbox.outcomes.is_ending(id) => false,
            Some(_) if waiting.is_addressed_to(resource) => true,
            Some(_) if waiting.is_device_only => false,
            Some(name) if !waiting.is_shared && self.resources.iter().any(|other| other.name() == name) => {
                false
            }
            _ => resource.accepts_messages() || (waiting.kind.is_error() && resource.accepts_errors),
        }
    }

    /// True if the resource has to get this inbox entry.
    fn is_due(&self, id: LogId, index: usize) -> bool {
        let (Some(waiting), Some(resource)) = (self.inbox.waiting.get(&id), self.resources.get(index)) else {
            return false;
        };
        // A message to another resource is for one client, and not for each later one.
        let is_its_own = waiting.addressed_resource.is_none() || waiting.is_addressed_to(resource);
        let is_shared = waiting.is_shared && resource.session.is_some();
        // An offer outlasts a lost connection. Otherwise newer entries would be queued for the stream first.
        let is_offered = (is_shared || resource.offered.contains(&id)) && !waiting.is_delivered;
        (waiting.is_free() || is_offered || (is_its_own && id > resource.log_position))
            && self.is_for(id, index)
    }

    /// The oldest entry that the resource still has to get, or of which it needs a copy.
    fn next_for(&self, index: usize) -> Option<LogId> {
        let due = self.inbox.waiting.keys().copied().find(|id| self.is_due(*id, index));
        let missed = self.resources.get(index).and_then(|resource| resource.missed.as_deref());
        due.into_iter().chain(missed.map(|missed| missed.from)).min()
    }

    /// A message as a client gets it, with the id that it has in the archive and in later deliveries. If the account
    /// has an archive, only archived messages have an id.
    pub(crate) fn with_stanza_id(&self, id: LogId, stanza: &Stanza, is_archived: bool) -> Stanza {
        let mut stanza = stanza.clone();
        strip_own(&mut stanza, &self.jid);
        NotificationMetadata::remove_from(&mut stanza);
        if is_archived || !self.has_archive() && !stanza.is_error() {
            add_stanza_id(&mut stanza, &self.jid, &self.ids.encode(id));
        }
        stanza
    }

    /// The message of a log entry as a client gets it, with its stanza id.
    pub(super) fn entry_with_stanza_id(&self, id: LogId, entry: &LogEntry) -> Stanza {
        if entry.is_archived
            && let Some(alias) = entry.alias.as_deref()
        {
            let mut stanza = entry.stanza.clone();
            add_stanza_id(&mut stanza, &self.jid, alias);
            return stanza;
        }
        self.with_stanza_id(
            entry.duplicate_of.unwrap_or(id),
            &entry.stanza,
            entry.is_archived || entry.duplicate_of.is_some(),
        )
    }

    /// Sends an entry to a resource, which keeps it until it is acknowledged. The entry is not settled here, since
    /// other resources may still need it.
    pub(super) fn deliver_entry(&mut self, index: usize, id: LogId, bytes: Bytes, effects: &mut Effects) {
        let oldest = self.oldest_in_log();
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.log_position = id.max(resource.log_position);
        resource.end_offer(id);
        let is_unmanaged = resource.deliver_entry(bytes, StanzaSource::Log(id), oldest, effects);
        if is_unmanaged {
            self.record_sent_unmanaged(index, id, effects);
        } else {
            self.hold_entry(id);
        }
    }

    /// No entry that a client has or may get is before this one. All earlier ones were removed from the log.
    fn oldest_in_log(&self) -> LogId {
        let waiting = self.inbox.waiting.first_key_value().map(|(id, _)| *id);
        let settled = self.settled.iter().map(|settled| settled.id).min();
        waiting.into_iter().chain(settled).min().unwrap_or(self.delivery.tail())
    }

    /// Entries that clients have and that may still be in the log.
    pub(crate) fn delivered_in_log(&self) -> Vec<LogId> {
        let settled = self.settled.iter().map(|settled| settled.id);
        let mut delivered: Vec<LogId> = settled.chain(self.inbox.delivered()).collect();
        delivered.sort_unstable();
        delivered
    }

    /// Records that a client has this entry. If it is an error, the message that caused it may be sent again.
    pub(crate) fn mark_delivered(&mut self, id: LogId) {
        if let Some(dedup_key) = self.inbox.mark_delivered(id) {
            self.delivery.forget_dedup_key(dedup_key);
        }
    }

    /// A client has acknowledged this entry. It is settled once no other client needs it.
    pub(crate) fn on_entry_acknowledged(&mut self, id: LogId) {
        self.release_entry(id);
        self.mark_delivered(id);
        self.settle_one(id);
    }

    pub(super) fn settle_one(&mut self, id: LogId) {
        self.settle_within(id..=id);
    }

    /// Settles the entries that a client has and no other needs.
    pub(crate) fn settle_acknowledged(&mut self) {
        self.settle_within(..);
    }

    fn settle_within(&mut self, range: impl RangeBounds<LogId>) {
        if self.reattach.is_some() {
            return;
        }
        let is_lagging = |resource: &&Resource| matches!(resource.delivery_mode, DeliveryMode::CatchingUp(_));
        let lagging = self.resources.iter().filter(is_lagging);
        let lagging = lagging.map(|resource| resource.log_position).min();
        self.settled.extend(self.inbox.sweep(range, lagging));
        let excess = self.inbox.excess();
        if excess.is_empty() {
            return;
        }
        for index in 0..self.resources.len() {
            let is_missed = excess.iter().any(|id| self.is_due(*id, index));
            if let Some(resource) = self.resources.get_mut(index) {
                resource.has_gap |=
                    is_missed && matches!(resource.delivery_mode, DeliveryMode::CatchingUp(_));
            }
        }
        self.settled.extend(self.inbox.remove_delivered(&excess));
    }

    /// Called after each event. Ends the streams that have a gap. A client cannot detect a gap on a stream that
    /// continues, but reads the archive after a new login.
    pub(crate) fn end_streams_with_gap(&mut self, now: Now, effects: &mut Effects) {
        while let Some(index) = self.resources.iter().position(|resource| resource.has_gap) {
            // Without its session the resource counts as lost, so its client is reminded of its rooms.
            if let Some(session) = self.resources.get_mut(index).and_then(|resource| resource.session.take())
            {
                let text = "this client has missed messages that your other clients have received; reconnect and \
                            catch up from the archive";
                let error = StreamError::new(StreamCondition::ResourceConstraint).with_text(text);
                effects.send_to_session(session, ToSession::End(error));
            }
            self.end_resource(now, index, None, effects);
        }
    }

    /// A resource no longer keeps this entry. If no client has it, it waits again.
    pub(crate) fn release_entry(&mut self, id: LogId) {
        if let Some(waiting) = self.inbox.waiting.get_mut(&id) {
            waiting.holders = waiting.holders.saturating_sub(1);
        }
    }

    /// Every resource reads the entries that wait for it, oldest first.
    pub(crate) fn deliver_waiting(&mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            self.begin_catch_up(index, effects);
        }
    }

    /// A resource reads the entries that wait for it, before it gets live messages.
    pub(crate) fn begin_catch_up(&mut self, index: usize, effects: &mut Effects) {
        if let Some(resource) = self.resources.get_mut(index)
            && resource.delivery_mode == DeliveryMode::Live
        {
            resource.delivery_mode = DeliveryMode::CatchingUp(None);
            self.continue_catch_up(index, effects);
        }
    }

    /// The client of a resource has sent something. From then on, it can get messages to its full address. If older
    /// messages are stored, it waits for its first presence, which brings them.
    pub(crate) fn on_client_activity(&mut self, index: usize, effects: &mut Effects) {
        let Some(resource) = self.resources.get(index) else { return };
        let is_first = resource.delivery_mode == DeliveryMode::Silent;
        let may_be_paused = resource.is_silent;
        // On a managed stream, only an acknowledgement proves that the client reads.
        if resource.management.is_none() {
            self.confirm_read(index);
        }
        if is_first && !self.expect_first_presence(index, effects) {
            self.start_delivery(index, effects);
        } else if may_be_paused {
            self.continue_catch_up(index, effects);
        }
    }

    /// Starts the time for a client's first presence. Returns true if its messages wait for that, behind stored ones.
    pub(crate) fn expect_first_presence(&mut self, index: usize, effects: &mut Effects) -> bool {
        // The presence of a client that is held back cannot arrive before it has acknowledged its errors.
        let is_expected = |resource: &&Resource| resource.presence.is_none() && !resource.accepts_errors;
        let Some(resource) = self.resources.get(index).filter(is_expected) else { return false };
        UserTimer::InitialPresence(resource.attachment).set(INITIAL_PRESENCE_TIMEOUT, effects);
        let are_stored = self.inbox.waiting.keys().any(|id| self.comes_with_presence(*id, index));
        if are_stored {
            self.await_presence(index);
        }
        are_stored
    }

    /// True if the resource would get this entry only after its first presence, even if other streams have it too.
    fn comes_with_presence(&self, id: LogId, index: usize) -> bool {
        let Some(waiting) = self.inbox.waiting.get(&id) else { return false };
        let is_for_any = |name: &str| {
            let owner = self.resources.iter().enumerate().find(|(_, resource)| resource.name() == name);
            !waiting.is_device_only && owner.is_none_or(|(at, owner)| at != index && owner.session.is_none())
        };
        waiting.is_pending()
            && waiting.addressed_resource.as_deref().is_none_or(is_for_any)
            && !self.is_for(id, index)
    }

    fn await_presence(&mut self, index: usize) {
        if let Some(resource) = self.resources.get_mut(index) {
            resource.delivery_mode = DeliveryMode::AwaitingPresence(resource.delivery_mode.queried());
        }
    }

    /// Keeps later messages behind a new entry, for each client whose first presence is still expected.
    fn await_first_presences(&mut self, id: LogId, effects: &Effects) {
        for index in 0..self.resources.len() {
            let is_new = |resource: &Resource| {
                resource.presence.is_none() && UserTimer::InitialPresence(resource.attachment).is_set(effects)
            };
            if self.resources.get(index).is_some_and(is_new) && self.comes_with_presence(id, index) {
                self.await_presence(index);
            }
        }
    }

    /// Starts delivery to a resource that has received nothing yet.
    pub(crate) fn start_delivery(&mut self, index: usize, effects: &mut Effects) {
        if let Some(resource) = self.resources.get_mut(index)
            && matches!(resource.delivery_mode, DeliveryMode::Silent | DeliveryMode::AwaitingPresence(_))
        {
            resource.delivery_mode = DeliveryMode::CatchingUp(resource.delivery_mode.queried());
            self.offer_undelivered(index);
            self.continue_catch_up(index, effects);
        }
    }

    /// Queries the next page for a resource that catches up. If nothing is left, the resource gets live messages.
    pub(crate) fn continue_catch_up(&mut self, index: usize, effects: &mut Effects) {
        let is_reading = |resource: &Resource| resource.delivery_mode == DeliveryMode::CatchingUp(None);
        if self.reattach.is_some() || !self.resources.get(index).is_some_and(is_reading) {
            return;
        }
        let next = self.next_for(index);
        let Some(resource) = self.resources.get_mut(index) else { return };
        match next {
            None => {
                resource.delivery_mode = DeliveryMode::Live;
                resource.log_position = self.delivery.tail();
                resource.offered = Default::default();
                self.settle_acknowledged();
            }
            Some(id) if resource.session.is_some() && !resource.is_behind(&self.hosts.limits) => {
                resource.delivery_mode = DeliveryMode::CatchingUp(Some(id));
                if let Some(missed) = &mut resource.missed {
                    missed.queried_until = missed.until;
                }
                let after = LogId(id.0.saturating_sub(1));
                let page = UserContinuation::Page(resource.attachment);
                self.queries.query(page, vec![StoreQuery::LogAfter { after, limit: PAGE_SIZE }], effects);
            }
            // Reading continues when the session has passed on more stanzas, when the client has acknowledged some,
            // or when the stream is resumed.
            Some(_) => {}
        }
    }

    /// True if a page that begins at `first` could overtake older entries, and has to be read again.
    ///
    /// An older entry can become due during the query: the client sends its presence, or another stream ends or loses
    /// its connection. And a stream without a connection would skip the entries that other streams share.
    fn is_page_outdated(&self, first: LogId, index: usize) -> bool {
        let is_disconnected = self.resources.get(index).is_some_and(|resource| resource.session.is_none());
        is_disconnected || self.next_for(index).is_some_and(|next| next < first)
    }

    /// Handles a page of the log for the resource with this attachment. `rows` is `None` if it could not be read.
    pub(crate) fn on_page(&mut self, attachment: u64, rows: Option<&[LogRow]>, effects: &mut Effects) {
        let Some(index) = self.resources.iter().position(|r| r.attachment == attachment) else { return };
        let Some(resource) = self.resources.get_mut(index) else { return };
        if let DeliveryMode::AwaitingPresence(queried) = &mut resource.delivery_mode {
            *queried = None;
            return;
        }
        let queried = resource.delivery_mode.queried();
        let is_outdated = queried.is_some_and(|first| self.is_page_outdated(first, index));
        let rows = if is_outdated { None } else { rows };
        for row in rows.into_iter().flatten() {
            if self.resources.get(index).is_none_or(|resource| resource.is_behind(&self.hosts.limits)) {
                break;
            }
            if self.is_due(row.id, index) {
                self.deliver_row(index, row, effects);
            } else if self.has_missed(row.id, index) {
                self.send_row_carbon(index, row, effects);
            }
            self.advance_missed(row.id, index);
        }
        if let Some(rows) = rows {
            self.end_missed(index, rows.len() < PAGE_SIZE as usize, rows.last().map(|row| row.id));
        }
        self.settle_acknowledged();
        if let (Some(queried), Some(rows)) = (queried, rows)
            && rows.iter().all(|row| row.id != queried)
        {
            self.inbox.forget(queried);
        }
        if let Some(resource) = self.resources.get_mut(index)
            && queried.is_some()
        {
            resource.delivery_mode = DeliveryMode::CatchingUp(None);
            self.continue_catch_up(index, effects);
        }
        self.finish_offline_delivery(index);
    }

    fn deliver_row(&mut self, index: usize, row: &LogRow, effects: &mut Effects) {
        let Ok(entry) = LogEntry::from_row(row) else { return self.inbox.forget(row.id) };
        // An imported entry may be older than the block list.
        if self.apply_blocks_to(row.id) {
            return;
        }
        if self.is_from_blocked(&entry.stanza) {
            // A boundary was drawn after the message had arrived. The archive still has it.
            if let Some(resource) = self.resources.get_mut(index) {
                resource.log_position = row.id.max(resource.log_position);
            }
            self.inbox.decide_outcome(row.id, NotificationOutcome::Dropped);
            return self.mark_delivered(row.id);
        }
        let mut stanza = self.entry_with_stanza_id(row.id, &entry);
        xep_0203_delay::stamp_in_transit(&mut stanza, self.jid.domain(), entry.at);
        let bytes = self.split_room_notice(index, &stanza, stanza.to_bytes(), effects);
        self.deliver_entry(index, row.id, bytes, effects);
    }
}
