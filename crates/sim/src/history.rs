//! Records which messages were sent, acknowledged, delivered and refused, and which are on disk. All guarantees are
//! checked against this.

use crate::client::node;
use crate::context::{EntryPosition, SimMessageId};
use crate::coverage::Coverage;
use crate::remote_cluster::is_remote;
use crate::scripts::host_key;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use stentor_engine::{
    ClusterMemberId, CommitError, EntityEvent, EntityKey, Epoch, ForwardOutcome, LogId, OutboxEntryId, Slot,
    StoreWrite, UnsettledRanges, WriteBatch,
};
use stentor_store::LaneId;
use stentor_xmpp::{BareJid, Jid};

pub(crate) use received::ObservedDelivery;
pub(crate) use remote::RemoteDelivery;
pub(crate) use rooms::RoomMessageId;

/// A message that the server must keep.
#[derive(Debug, Default)]
struct TrackedMessage {
    from: Option<BareJid>,
    /// The client's stream on which it was last sent.
    stream: u64,
    to: Option<Jid>,
    /// True if the message was refused, and its error was in the sender's log.
    is_rejected: bool,
    is_acknowledged: bool,
    /// How often each of the sender's clients got an error, by its stream.
    errors: BTreeMap<(usize, u64), u32>,
    /// When it was first sent.
    sent_at: u64,
    /// When an error for it was last issued that is only in memory.
    error_issued_at: Option<u64>,
    /// True if the message was sent to a stream without management, where delivery is unknown.
    is_handed_over: bool,
    /// When it was first sent to a stream without management.
    handed_over_at: Option<u64>,
    /// True if it must be kept while a client that has sent nothing since its bind is the only one that was sent it.
    is_kept_for_silent_client: bool,
    /// True if it was the oldest in a full inbox, which may leave it to the archive.
    is_evictable: bool,
    /// True if the message was sent again by a client that could not know if it was handled.
    is_unconfirmed: bool,
    /// How often it was sent again in that way.
    unconfirmed_resends: u64,
    /// The streams of each client that received it.
    received: BTreeMap<usize, BTreeSet<u64>>,
    /// The clients that accepted messages when it was sent, each with its period.
    awaited: Vec<(usize, u64)>,
    /// The number of its entries in logs on disk.
    entries: u32,
}

/// The records of a run.
#[derive(Debug)]
pub(crate) struct MessageHistory {
    stores_messages: bool,
    /// True if the guarantee is checked for messages to silent clients too.
    checks_silent_clients: bool,
    messages: BTreeMap<SimMessageId, TrackedMessage>,
    /// Messages that were acknowledged, but not delivered yet.
    open: BTreeSet<SimMessageId>,
    /// The accounts that had sessions since the member started. The value tells whether one accepted messages without
    /// management.
    connected: BTreeMap<BareJid, bool>,
    entries: HashMap<EntryPosition, SimMessageId>,
    /// The last message that was first delivered without delay, by sending client, its stream, and receiving client.
    order: BTreeMap<(usize, u64, usize), u64>,
    /// The latest message that was delivered in any way, by sending client and its stream, and receiving client and its
    /// stream.
    latest: BTreeMap<[(usize, u64); 2], u64>,
    forwarded: BTreeSet<OutboxEntryId>,
    confirmed: BTreeSet<OutboxEntryId>,
    /// The last committed batch of each lane.
    lanes: BTreeMap<LaneId, u64>,
    /// The last writer in each slot.
    writers: BTreeMap<Slot, (Epoch, ClusterMemberId)>,
    /// The messages in the room, by their position in the log.
    room_messages: BTreeMap<RoomMessageId, u64>,
    /// The items of the node, by their position in it.
    items: BTreeMap<SimMessageId, u64>,
    inboxes: inboxes::InboxModel,
    streams: transient_errors::StreamProgress,
    script_messages: scripts::ScriptMessages,
    violation: Option<String>,
    is_dirty: bool,
}

impl TrackedMessage {
    /// True if the sender's server has nothing more to do. The outcome of a message to the remote cluster is checked
    /// at the end of a run.
    fn has_arrived(&self) -> bool {
        let is_seen = !self.received.is_empty() || !self.errors.is_empty();
        is_seen || self.is_handed_over || self.is_evictable || self.is_remote()
    }

    /// True if a full inbox has left the message or its error to the archive, so that no client got it.
    fn is_evicted(&self) -> bool {
        self.is_evictable && self.received.is_empty() && self.errors.is_empty() && !self.is_handed_over
    }

    fn is_remote(&self) -> bool {
        self.to.as_ref().is_some_and(is_remote)
    }

    /// Marks a settled message as handed over, if it may be on its way to a stream without management.
    fn record_handed_over(&mut self, connected: &BTreeMap<BareJid, bool>) {
        self.is_handed_over |= self.may_be_handed_over(connected);
    }

    /// True if the message may have been sent to a stream without management. No delivery is guaranteed there, so a
    /// message is settled as soon as it is sent. Every stream begins without management, but only clients with early
    /// presence accept messages to their bare JID at that time. The others are silent until they enable it.
    fn may_be_handed_over(&self, connected: &BTreeMap<BareJid, bool>) -> bool {
        let (Some(from), Some(to)) = (&self.from, &self.to) else { return false };
        if self.is_rejected {
            return connected.contains_key(from);
        }
        let may_be_lost_at_login = !to.is_bare() && !self.is_kept_for_silent_client;
        connected.get(&to.to_bare()).is_some_and(|is_unmanaged| *is_unmanaged || may_be_lost_at_login)
    }
}

fn is_error(stanza: &[u8]) -> bool {
    stanza.windows(13).any(|part| part == b" type='error'")
}

impl MessageHistory {
    pub(crate) fn new(stores_messages: bool, offline_messages_max: usize) -> Self {
        Self {
            stores_messages,
            checks_silent_clients: false,
            messages: BTreeMap::new(),
            open: BTreeSet::new(),
            connected: BTreeMap::new(),
            entries: HashMap::new(),
            order: BTreeMap::new(),
            latest: BTreeMap::new(),
            forwarded: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            lanes: BTreeMap::new(),
            writers: BTreeMap::new(),
            room_messages: BTreeMap::new(),
            items: BTreeMap::new(),
            inboxes: inboxes::InboxModel::new(offline_messages_max),
            streams: transient_errors::StreamProgress::default(),
            script_messages: scripts::ScriptMessages::default(),
            violation: None,
            is_dirty: false,
        }
    }

    /// From now on, a message that was sent to a silent client does not count as delivered until a client reads it.
    pub(crate) fn check_silent_clients(&mut self) {
        self.checks_silent_clients = true;
    }

    /// From now on, a backend may serve an account, whose full inbox then evicts errors too (`docs/limits.md`).
    pub(crate) fn expect_backend(&mut self) {
        self.inboxes.has_backend = true;
    }

    /// Records a violated guarantee. Only the first one counts.
    pub(crate) fn violate(&mut self, violation: String) {
        self.violation.get_or_insert(violation);
    }

    pub(crate) fn violation(&self) -> Option<&str> {
        self.violation.as_deref()
    }

    fn message(&mut self, id: SimMessageId) -> &mut TrackedMessage {
        self.messages.entry(id).or_default()
    }

    /// A client sends a message for the first time.
    pub(crate) fn send(
        &mut self,
        id: SimMessageId,
        stream: u64,
        from: BareJid,
        to: Jid,
        awaited: Vec<(usize, u64)>,
        now: u64,
    ) {
        let message = self.messages.entry(id).or_default();
        message.is_kept_for_silent_client = self.checks_silent_clients;
        message.sent_at = now;
        message.stream = stream;
        message.from = Some(from);
        message.to = Some(to);
        message.awaited = awaited;
    }

    /// The owner of these accounts may count live sessions as lost. Then messages for them may be delivered only to
    /// other sessions.
    pub(crate) fn on_partition(&mut self, is_concerned: impl Fn(&BareJid) -> bool) {
        for message in self.messages.values_mut() {
            if message.to.as_ref().is_some_and(|to| is_concerned(&to.to_bare())) {
                message.awaited.clear();
            }
        }
    }

    /// A client sends a message again on another stream.
    pub(crate) fn resend(&mut self, id: SimMessageId, stream: u64, is_unconfirmed: bool) {
        let message = self.message(id);
        message.stream = stream;
        message.is_unconfirmed |= is_unconfirmed;
        message.unconfirmed_resends += u64::from(is_unconfirmed);
        if message.is_acknowledged {
            self.violate(format!("{id} was sent again though it was acknowledged: the checker is wrong"));
        }
    }

    /// True if a rejected message was sent again. The server then treats it as a new one, which may succeed.
    pub(crate) fn is_retried(&self, id: SimMessageId) -> bool {
        self.messages.get(&id).is_some_and(|message| message.is_rejected && message.is_unconfirmed)
    }

    /// How often the server may have treated this message as a new one.
    pub(crate) fn attempts(&self, id: SimMessageId) -> u64 {
        let rejected = self.messages.get(&id).filter(|message| message.is_rejected);
        1 + rejected.map_or(0, |message| message.unconfirmed_resends)
    }

    /// The messages of an account.
    pub(crate) fn sent_by(&self, account: &BareJid) -> impl Iterator<Item = SimMessageId> {
        self.messages
            .iter()
            .filter(move |(_, message)| message.from.as_ref() == Some(account))
            .map(|(id, _)| *id)
    }

    /// True if a client has received this message.
    pub(crate) fn is_delivered(&self, id: SimMessageId) -> bool {
        self.messages.get(&id).is_some_and(|message| !message.received.is_empty())
    }

    /// The stream on which the server received this message. `None` if it may have received it twice.
    pub(crate) fn only_stream(&self, id: SimMessageId) -> Option<u64> {
        self.messages.get(&id).filter(|message| !message.is_unconfirmed).map(|message| message.stream)
    }

    /// The server has acknowledged a message.
    pub(crate) fn acknowledge(&mut self, id: SimMessageId) {
        self.message(id).is_acknowledged = true;
        self.open.insert(id);
        self.is_dirty = true;
    }

    /// A session begins.
    pub(crate) fn connected(&mut self, user: &EntityKey, is_unmanaged: bool) {
        *self.connected.entry(user.jid().clone()).or_default() |= is_unmanaged;
    }

    /// A message, or its error, was sent to a stream without management.
    pub(crate) fn handed_over(&mut self, stanza: &[u8], now: u64) {
        let Some(id) = SimMessageId::find(stanza) else { return };
        let message = self.messages.entry(id).or_default();
        message.handed_over_at.get_or_insert(now);
        if is_error(stanza) {
            // The message was refused, so no client is owed it, even if its sender never reads the error.
            message.awaited.clear();
        }
        if message.is_kept_for_silent_client {
            message.record_handed_over(&self.connected);
        } else {
            message.is_handed_over = true;
        }
    }

    /// An entity has released an effect.
    pub(crate) fn on_effect_sent(&mut self, to: &EntityKey, event: &EntityEvent, coverage: &mut Coverage) {
        let confirm = match event {
            EntityEvent::Forward(forward) => {
                coverage.retries += u64::from(!self.forwarded.insert(forward.name.clone()));
                let sender = &forward.name.sender;
                coverage.relayed += u64::from(matches!(sender, EntityKey::Node(_)) && *sender != node());
                return;
            }
            EntityEvent::Confirm(confirm) => confirm,
            _ => return,
        };
        if confirm.outcome == ForwardOutcome::Gap {
            coverage.gaps += 1;
            return;
        }
        let name = OutboxEntryId { sender: to.clone(), id: confirm.id };
        coverage.dedupe_hits += u64::from(!self.confirmed.insert(name));
    }

    /// True if this batch was committed before.
    pub(crate) fn is_duplicate(&self, lane: LaneId, number: u64) -> bool {
        self.lanes.get(&lane).is_some_and(|last| *last >= number)
    }

    /// A batch was committed to the shared store, except for these owners.
    pub(crate) fn on_lane_commit(
        &mut self,
        lane: LaneId,
        batch: &WriteBatch,
        refused: &[(EntityKey, CommitError)],
        coverage: &mut Coverage,
    ) {
        self.lanes.insert(lane, batch.number);
        let mut taken = batch.clone();
        taken.sets.retain(|set| !refused.iter().any(|(owner, _)| *owner == set.owner));
        for (owner, error) in refused {
            match error {
                CommitError::Fenced => coverage.fenced += 1,
                CommitError::Orphaned => {}
                // Two workers have submitted a script's message, and the store refuses the second receipt.
                CommitError::Conflict if *owner == host_key() => {}
                // The last writer is known, and was either fenced or this member.
                error => self.violate(format!("the store refused a write of {}: {error}", owner.jid())),
            }
        }
        for set in &taken.sets {
            let slot = set.owner.slot();
            let writer = (set.epoch, lane.member);
            let last = *self.writers.entry(slot).or_insert(writer);
            if set.epoch < last.0 || set.epoch == last.0 && lane.member != last.1 {
                self.violate(format!("{slot:?} was written in {writer:?} after {last:?}"));
            }
            self.writers.insert(slot, writer);
        }
        self.on_durable(&taken);
    }

    /// A batch is on disk.
    pub(crate) fn on_durable(&mut self, batch: &WriteBatch) {
        // Moved out temporarily, because a copy for each batch would be slow with many accounts.
        let connected = std::mem::take(&mut self.connected);
        for set in &batch.sets {
            for id in self.inboxes.apply(set) {
                self.message(id).is_evictable = true;
            }
            for write in &set.writes {
                match write {
                    StoreWrite::Put { collection, key, .. } => {
                        self.record_item(*collection, key);
                        if let Some(runs) = archives::runs(write, archives::TAKEN_RUNS) {
                            self.hand_over(&set.owner, &runs, &connected);
                        }
                        let Some(runs) = archives::runs(write, archives::OPEN_RUNS) else { continue };
                        let closed = self
                            .entries
                            .extract_if(|(owner, id), _| *owner == set.owner && !runs.contains(*id));
                        let closed: Vec<SimMessageId> = closed.map(|(_, id)| id).collect();
                        for id in closed {
                            self.on_entry_settled(id, &set.owner, &connected);
                        }
                    }
                    StoreWrite::Append(append) => {
                        self.on_entry_appended(set.owner.clone(), append.id, &append.value);
                        self.record_room_entry(&set.owner, &append.value);
                        self.record_script_message(&set.owner, &append.value);
                    }
                    StoreWrite::Trim { first, last } => {
                        let removed = self
                            .entries
                            .extract_if(|(owner, id), _| *owner == set.owner && (first..=last).contains(&id));
                        let removed: Vec<SimMessageId> = removed.map(|(_, id)| id).collect();
                        for id in removed {
                            self.on_entry_settled(id, &set.owner, &connected);
                        }
                    }
                    StoreWrite::Amend { id, value: None, .. } => {
                        let position = (set.owner.clone(), *id);
                        if let Some(id) = self.entries.remove(&position) {
                            self.on_entry_settled(id, &set.owner, &connected);
                        }
                    }
                    _ => {}
                }
            }
        }
        self.connected = connected;
    }

    /// Records these entries as handed to a client. They stay in the log for other clients.
    fn hand_over(&mut self, owner: &EntityKey, runs: &UnsettledRanges, connected: &BTreeMap<BareJid, bool>) {
        let taken = self.entries.iter().filter(|((of, id), _)| of == owner && runs.contains(*id));
        for id in taken.map(|(_, id)| *id).collect::<Vec<_>>() {
            let message = self.message(id);
            if message.to.as_ref().is_some_and(|to| to.to_bare() == *owner.jid()) {
                message.record_handed_over(connected);
            }
        }
    }

    /// An entry of this message was settled.
    fn on_entry_settled(&mut self, id: SimMessageId, owner: &EntityKey, connected: &BTreeMap<BareJid, bool>) {
        let message = self.message(id);
        message.entries = message.entries.saturating_sub(1);
        if message.is_rejected || message.to.as_ref().is_some_and(|to| to.to_bare() == *owner.jid()) {
            message.record_handed_over(connected);
        }
        self.is_dirty = true;
    }

    fn on_entry_appended(&mut self, owner: EntityKey, at: LogId, value: &[u8]) {
        let Some(id) = SimMessageId::find(value) else { return };
        self.entries.insert((owner, at), id);
        let message = self.message(id);
        message.entries += 1;
        message.is_rejected |= is_error(value);
    }

    /// Checks after each step that every acknowledged message is in a log or was delivered.
    pub(crate) fn check(&mut self) {
        if !std::mem::take(&mut self.is_dirty) || !self.stores_messages {
            return;
        }
        let mut lost = None;
        let messages = &self.messages;
        self.open.retain(|id| {
            let Some(message) = messages.get(id) else { return false };
            let is_over = message.has_arrived();
            if !is_over && message.entries == 0 {
                lost = Some(*id);
            }
            !is_over
        });
        if let Some(id) = lost {
            let to = self.message(id).to.clone();
            self.violate(format!("{id} to {to:?} was acknowledged and is nowhere"));
        }
    }

    /// Checks at the end of a run that every acknowledged message was delivered, and that none is lost or undecided.
    pub(crate) fn check_final(&mut self, may_lose: bool, is_ready: impl Fn(usize, u64) -> bool) {
        let mut violations = Vec::new();
        for (id, message) in &self.messages {
            let has_arrived = message.has_arrived();
            if message.is_acknowledged && !has_arrived && !may_lose && !self.may_lose_error(*id, message) {
                violations.push(format!("{id} to {:?} was acknowledged and nobody got it", message.to));
            }
            // An error that is only in memory has no log entry, and can be lost with a stream without management.
            let is_refused =
                !message.errors.is_empty() || message.is_rejected || message.error_issued_at.is_some();
            if has_arrived && !is_refused && !may_lose {
                for (client, period) in &message.awaited {
                    if is_ready(*client, *period) && !message.received.contains_key(client) {
                        violations.push(format!("client {client} was ready for {id} and never got it"));
                    }
                }
            }
            let inbox = if message.is_rejected {
                message.from.clone()
            } else {
                message.to.as_ref().map(Jid::to_bare)
            };
            if let Some(account) = inbox
                && message.is_evicted()
                && !self.inboxes.has_notice(&EntityKey::User(account.clone()))
            {
                violations.push(format!("{id} was evicted from the inbox of {account} without a notice"));
            }
            if message.entries > 0 {
                violations.push(format!("{id} is still in {} logs", message.entries));
            }
        }
        for violation in violations {
            self.violate(violation);
        }
    }

    /// Adds the numbers of messages to the coverage.
    pub(crate) fn count(&self, coverage: &mut Coverage) {
        coverage.messages += self.messages.len() as u64;
        coverage.acknowledged +=
            self.messages.values().filter(|message| message.is_acknowledged).count() as u64;
        coverage.evicted += self.messages.values().filter(|message| message.is_evicted()).count() as u64;
    }
}

mod archives;
mod inboxes;
mod items;
mod received;
mod remote;
mod rooms;
mod scripts;
#[cfg(test)]
mod tests;
mod transient_errors;
