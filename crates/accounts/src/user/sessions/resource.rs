//! A resource: one client of the user, connected or waiting to resume its stream.

use super::unacknowledged::{StanzaSource, UnackedStanza};
use crate::user::contacts::SupersededApprovals;
use crate::user::messages::MissedCarbons;
use crate::user::rooms::OccupantRecords;
use crate::user::stream_order::InFlightStanzas;
use bytes::Bytes;
use core::net::IpAddr;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_engine::{Effects, LogId, Now, ResourceProperties, RoomCursors, SessionKey, StreamId, ToSession};
use stentor_entity_core::UserLimits;
use stentor_entity_core::state::ListenerStates;
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_xmpp::{FullJid, Jid, Stanza, StanzaCounter, StreamManagementError, UnackedQueue};

/// Outbound stanzas that a session has not passed to the kernel. With more, stored messages stay in the log until the
/// session has caught up.
const UNFLUSHED_MAX: u64 = 256;

/// The limit in bytes of the outbound stanzas that a session has not passed to the kernel. It is far below what a
/// session keeps for a client that does not read.
const UNFLUSHED_BYTES_MAX: usize = 256 * 1024;

/// A client of the user.
#[derive(Debug)]
pub(crate) struct Resource {
    pub jid: FullJid,
    /// When it was bound, milliseconds since 1970 UTC.
    pub since: u64,
    pub attachment: u64,
    /// The number that the attachment had at the previous user, if it comes from there. Otherwise its current number.
    /// If two sessions claim a resource, the one with the greater number is newer.
    pub original_attachment: u64,
    /// The address from which the client connects.
    pub peer: Option<IpAddr>,
    /// `None` while the stream waits to be resumed.
    pub session: Option<SessionKey>,
    /// When its connection was lost, on the monotonic clock.
    pub disconnected_at: u64,
    /// Inbound stanzas handled since the bind.
    pub handled: u64,
    /// Stanzas and bytes that were handled since the last confirmation to the session.
    pub unconfirmed: (u64, usize),
    /// Its stanzas for which later ones may have to wait.
    pub in_flight: LazyBox<InFlightStanzas>,
    /// The number of requests that the server has sent to it.
    requests: u64,
    /// Outbound stanzas of this attachment, and how many of them the session has passed on.
    sent: u64,
    flushed: u64,
    /// The sizes of the stanzas that were not passed on, and their sum.
    unflushed: VecDeque<u32>,
    unflushed_bytes: usize,
    pub management: Option<Box<StreamManagementState>>,
    pub presence: Option<Box<AvailablePresence>>,
    pub listener_data: ClientListenerData,
    /// True if the collection `online` has a record of the client.
    pub is_recorded: bool,
    /// True if the client asked for the roster, and so gets pushes (RFC 6121 2.1.6).
    pub is_interested: bool,
    /// Recipients of its directed presence, who would not get it by a subscription (RFC 6121 4.6). For a room in
    /// `occupant_records`, it has a copy of the record's address.
    pub directed: Option<Arc<BTreeSet<Jid>>>,
    /// True if the client gets errors that no client has, even if it does not accept messages. Its own errors have no
    /// room before it has acknowledged these.
    pub accepts_errors: bool,
    pub delivery_mode: DeliveryMode,
    /// True if messages that it still had to read were removed, since other clients are far ahead or it attached late.
    pub has_gap: bool,
    /// True if its connection has ended, and it only waits for the decisions about its last stanzas.
    pub is_leaving: bool,
    /// The last log entry that it has handled. It gets all later entries, even if another client has them. It gets
    /// earlier ones only if no client has them.
    pub log_position: LogId,
    /// Earlier entries that it gets although another client was sent them, unless that one acknowledges them first.
    pub offered: LazyBox<BTreeSet<LogId>>,
    /// Entries of which it still needs copies.
    pub missed: Option<Box<MissedCarbons>>,
    /// True if its client has sent nothing since it was bound. It may only listen, or its connection may be dead.
    pub is_silent: bool,
    /// Log entries that it got without stream management, and that wait until its client shows that it reads: those in
    /// pages of the archive, and those that it got while it was silent.
    pub unread: LazyBox<Vec<LogId>>,
    /// Data that features remember for it.
    pub properties: ResourceProperties,
    /// Its state in each room of this server that it has joined.
    pub occupant_records: OccupantRecords,
    /// Its positions in the messages of rooms of this server. `None` if it was in no room yet.
    pub room_cursors: Option<RoomCursors>,
}

/// The listeners' notes about a client.
#[derive(Debug, Default)]
pub(crate) struct ClientListenerData {
    /// True if it has got what an available client gets once, from this user or the previous one.
    pub is_greeted: bool,
    pub states: ListenerStates,
}

/// How a resource gets stored messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryMode {
    /// Not yet. The client was bound a moment ago, and has sent nothing since. If the connection ends, the client may
    /// never have read from it.
    Silent,
    /// Not yet. Older messages are stored for the account, and the client gets them after its first presence. If that
    /// does not come soon, messages to its full address are delivered without them. This has the first entry of
    /// a page that was queried before, because only one page may be in flight.
    AwaitingPresence(Option<LogId>),
    /// Live, as they arrive.
    Live,
    /// From the log, until nothing waits there. This has the first entry of the page that was queried, if there is
    /// one.
    CatchingUp(Option<LogId>),
}

impl DeliveryMode {
    /// The first entry of the page that is in flight, if one is.
    pub(crate) fn queried(self) -> Option<LogId> {
        match self {
            Self::AwaitingPresence(queried) | Self::CatchingUp(queried) => queried,
            Self::Silent | Self::Live => None,
        }
    }
}

/// Presence of an available resource.
#[derive(Debug)]
pub(crate) struct AvailablePresence {
    /// The last presence from the client, without `to`, and with the `from` that the server has set.
    pub stanza: Stanza,
    pub priority: i8,
    /// When the client sent it, in milliseconds since 1970 UTC. `None` if the presence was restored from a snapshot.
    pub sent_at: Option<u64>,
    pub superseded_approvals: SupersededApprovals,
}

impl AvailablePresence {
    /// `None` if the priority is invalid (RFC 6121 4.7.2.3: an integer between -128 and +127).
    pub(crate) fn parse(stanza: Stanza) -> Option<Self> {
        let priority = match stanza.child_text("priority") {
            None => 0,
            Some(priority) => priority.trim().parse().ok()?,
        };
        Some(Self { stanza, priority, sent_at: None, superseded_approvals: SupersededApprovals::default() })
    }
}

/// The state of stream management (XEP-0198).
#[derive(Debug)]
pub(crate) struct StreamManagementState {
    pub stream: StreamId,
    pub is_resumable: bool,
    /// True if the stream was ended because its client leaves too many stanzas unacknowledged.
    pub is_overfull: bool,
    /// True if the client knows the stream's name. Then it may ask for the stream, even if the stream cannot be
    /// resumed any more.
    pub is_id_sent: bool,
    /// Seconds for which it can be resumed.
    pub max: u32,
    /// How full the queue of a sleeping client was after its last compaction, in percent of its limits.
    pub compacted: u16,
    /// Inbound stanzas before `<enable/>`.
    pub unmanaged: u64,
    /// The stanzas that the client has not acknowledged.
    pub queue: UnackedQueue<UnackedStanza>,
    /// The number of its stanzas that are stored as handled, in the log or in the record.
    pub durable: u64,
    /// The number in the record. The record outlives the log entries.
    pub recorded: u64,
    /// The attachment that resumed the stream last, or has its resource, if that is stored.
    pub superseded_by: u64,
}

impl StreamManagementState {
    /// Stream management that begins after `unmanaged` inbound stanzas.
    pub(crate) fn new(stream: StreamId, is_resumable: bool, max: u32, unmanaged: u64) -> Self {
        let queue = UnackedQueue::new();
        Self {
            stream,
            is_resumable,
            is_id_sent: is_resumable,
            is_overfull: false,
            max,
            compacted: 0,
            unmanaged,
            queue,
            durable: 0,
            recorded: 0,
            superseded_by: 0,
        }
    }
}

impl Resource {
    /// A resource that was just bound.
    pub(crate) fn new(jid: FullJid, session: Option<SessionKey>, attachment: u64, since: u64) -> Self {
        Self {
            jid,
            since,
            attachment,
            original_attachment: attachment,
            peer: None,
            session,
            disconnected_at: 0,
            handled: 0,
            unconfirmed: (0, 0),
            in_flight: LazyBox::default(),
            requests: 0,
            sent: 0,
            flushed: 0,
            unflushed: VecDeque::new(),
            unflushed_bytes: 0,
            management: None,
            presence: None,
            listener_data: ClientListenerData::default(),
            is_recorded: false,
            is_interested: false,
            directed: None,
            accepts_errors: false,
            delivery_mode: DeliveryMode::Live,
            has_gap: false,
            is_leaving: false,
            log_position: LogId(0),
            offered: LazyBox::default(),
            missed: None,
            is_silent: false,
            unread: LazyBox::default(),
            properties: ResourceProperties::default(),
            occupant_records: OccupantRecords::default(),
            room_cursors: None,
        }
    }

    /// Stops offering an entry to the resource, since it has received it.
    pub(crate) fn end_offer(&mut self, id: LogId) {
        if self.offered.contains(&id) {
            self.offered.remove(&id);
        }
    }

    /// The resourcepart of its address.
    pub(crate) fn name(&self) -> &str {
        self.jid.resource()
    }

    /// True if `name` is its resourcepart or its tag. Several resources can share a tag.
    pub(crate) fn has_device_name(&self, name: &str) -> bool {
        stentor_xmpp::has_device_name(self.name(), name)
    }

    /// Priority of its presence if it is available.
    pub(crate) fn priority(&self) -> Option<i8> {
        self.presence.as_ref().map(|available| available.priority)
    }

    /// True if others can see the resource.
    pub(crate) fn is_visible(&self) -> bool {
        self.presence.is_some() || self.directed.as_ref().is_some_and(|directed| !directed.is_empty())
    }

    /// True if messages to the bare JID reach the resource (RFC 6121 8.5.2.1: available, priority not negative).
    pub(crate) fn accepts_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority >= 0)
    }

    /// Sends a stanza to the client, or keeps it until the stream is resumed.
    pub(crate) fn deliver(&mut self, bytes: Bytes, source: StanzaSource, effects: &mut Effects) {
        self.deliver_entry(bytes, source, LogId::default(), effects);
    }

    /// Sends the client a stanza that may be a log entry, or keeps it until the stream is resumed. The log has no entry
    /// before `waiting` any more. Returns whether this settles the entry. It does if the stream is not managed.
    pub(crate) fn deliver_entry(
        &mut self,
        bytes: Bytes,
        source: StanzaSource,
        waiting: LogId,
        effects: &mut Effects,
    ) -> bool {
        let entry = source.entry();
        let is_settled = self.management.is_none();
        if is_settled {
            source.mark_delivered();
        }
        if let Some(management) = &mut self.management {
            let stanza = UnackedStanza { bytes: bytes.clone(), source, queued_at: effects.now() };
            management.queue.push(stanza, bytes.len());
        }
        if let Some(session) = self.session {
            self.sent += 1;
            let size = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
            self.unflushed.push_back(size);
            self.unflushed_bytes += size as usize;
            let attachment = self.attachment;
            effects
                .send_to_session(session, ToSession::Outbound { attachment, stanza: bytes, entry, waiting });
        }
        is_settled
    }

    /// Adds the time to the messages that have waited long. It is called before the queue is sent again, and before it
    /// passes to the next user, which does not learn when its stanzas were queued.
    pub(crate) fn stamp_delayed(&mut self, now: Now) {
        let Some(management) = &mut self.management else { return };
        for stanza in management.queue.iter_mut() {
            stanza.stamp_if_delayed(now, self.jid.domain());
        }
    }

    /// The session has passed on this many stanzas of the attachment.
    pub(crate) fn flushed(&mut self, outbound: u64) {
        while self.flushed < outbound.min(self.sent) {
            self.flushed += 1;
            self.unflushed_bytes -= self.unflushed.pop_front().unwrap_or(0) as usize;
        }
        if self.unflushed.is_empty() {
            self.unflushed = VecDeque::new();
        }
    }

    /// True if the resource's session or client is slow. Then stored messages wait in the log, until the session has
    /// passed on more stanzas, or the client has acknowledged more.
    pub(crate) fn is_behind(&self, limits: &UserLimits) -> bool {
        let is_full = self.management.as_ref().is_some_and(|management| {
            management.queue.len() >= limits.unacknowledged_stanzas_max
                || management.queue.bytes() >= limits.unacknowledged_bytes_max
        });
        is_full
            || self.is_leaving
            || self.is_paused(limits)
            || self.sent - self.flushed >= UNFLUSHED_MAX
            || self.unflushed_bytes >= UNFLUSHED_BYTES_MAX
    }

    /// True if the client is connected, and has accepted nearly everything that it was sent. The limits leave some
    /// room, because a session reports several sent stanzas together.
    pub(crate) fn has_capacity(&self, limits: &UserLimits) -> bool {
        let has_acknowledged = self.management.as_ref().is_none_or(|management| {
            management.queue.len() <= limits.unacknowledged_stanzas_max / 4
                && management.queue.bytes() <= limits.unacknowledged_bytes_max / 4
        });
        let is_passed_on = self.sent - self.flushed <= UNFLUSHED_MAX * 3 / 4
            && self.unflushed_bytes <= UNFLUSHED_BYTES_MAX / 2;
        self.session.is_some() && has_acknowledged && is_passed_on
    }

    /// Another session takes over. The numbers of outbound stanzas start again.
    pub(crate) fn attach(&mut self, session: SessionKey, attachment: u64) {
        self.session = Some(session);
        self.attachment = attachment;
        self.original_attachment = attachment;
        self.sent = 0;
        self.flushed = 0;
        self.unflushed = VecDeque::new();
        self.unflushed_bytes = 0;
        if self.delivery_mode != DeliveryMode::Live {
            // A page that is in flight belongs to the old attachment.
            self.delivery_mode = DeliveryMode::CatchingUp(None);
        }
    }

    /// The client has handled all stanzas up to `h`. Returns the origins of the stanzas that this acknowledges.
    pub(crate) fn on_ack(&mut self, h: StanzaCounter) -> Result<Vec<StanzaSource>, StreamManagementError> {
        let mut settled = Vec::new();
        if let Some(management) = &mut self.management {
            management.queue.acknowledge(h, |pending| settled.push(pending.source))?;
        }
        Ok(settled)
    }

    /// Stanzas handled since `<enable/>`, as XEP-0198 counts them. After the writes of the current event, this is
    /// also the stored count.
    pub(crate) fn counter(&self) -> Option<(StreamId, u64)> {
        self.management.as_ref().map(|m| (m.stream, self.handled.saturating_sub(m.unmanaged)))
    }

    /// The count of a stanza that is about to be logged. Its entry contains the count.
    pub(crate) fn mark_logged(&mut self) -> Option<(StreamId, u64)> {
        let counter = self.counter();
        if let (Some(management), Some((_, count))) = (&mut self.management, counter) {
            management.durable = count;
        }
        counter
    }

    /// An id for a request of the server to this client.
    pub(crate) fn next_iq_id(&mut self) -> String {
        self.requests += 1;
        format!("{:x}-{:x}", self.attachment, self.requests)
    }

    /// True if the client sent directed presence to this entity, or to its account (RFC 6121 4.6).
    pub(crate) fn has_directed_presence(&self, to: &Jid) -> bool {
        let to_bare = || to.to_bare().to_jid();
        self.directed.as_ref().is_some_and(|directed| directed.contains(to) || directed.contains(&to_bare()))
    }

    /// Remembers a recipient of directed presence. Returns false if there is no room.
    pub(crate) fn add_directed(&mut self, to: Jid, max: usize) -> bool {
        let directed = Arc::make_mut(self.directed.get_or_insert_default());
        if directed.len() >= max && !directed.contains(&to) {
            return false;
        }
        directed.insert(to);
        true
    }

    /// Forgets a recipient of directed presence. Returns whether it was one.
    pub(crate) fn remove_directed(&mut self, to: &Jid) -> bool {
        let directed = self.directed.as_mut().filter(|directed| directed.contains(to));
        directed.is_some_and(|directed| Arc::make_mut(directed).remove(to))
    }
}
