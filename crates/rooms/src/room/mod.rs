//! A room: XEP-0045 Multi-User Chat, version 1.35.5. Each room is an entity, on the member that owns its slot.
//!
//! The room's log is both its history and its archive. Each reader has a position in the log, from which it can catch
//! up. The list of occupants is stored, so they stay in the room if its process dies. When a room is loaded again, it
//! probes whether its occupants are still there. Messages of occupants are received by [`ReliableDelivery`], which
//! accepts or rejects each message once.
//!
//! - [`lifecycle`] creates, loads, configures and destroys the room.
//! - [`occupants`] lets clients join and leave, and sends presence and the list of occupants. In a large room, it
//!   decides who is visible.
//! - [`members`] has one record for each person with an affiliation or a subscription.
//! - [`messages`] has the log, the history and the archive, and sends messages.
//! - [`readers`] tracks the accounts and servers that read the log.
//! - [`rights`] decides who has access and who may speak, finds participants, and changes affiliations and roles.

mod fact;
mod lifecycle;
mod listener;
mod members;
mod messages;
mod occupants;
mod readers;
mod requests;
mod rights;
mod timer;
mod view;

pub(crate) use fact::RoomFact;
pub(crate) use lifecycle::RoomLifecycle;
pub(crate) use listener::RoomListener;
pub(crate) use members::{
    RoomMemberDelivery, RoomMemberTable, RoomSubscriber, SubscriberRecord, WaitingRoomMember,
};
pub(crate) use occupants::JoinRequest;
pub(crate) use requests::RoomRequest;
pub(crate) use rights::{AccessKind, AccessRequest, Participant, check_role_change};
pub(crate) use stentor_entity_core::stanza::response::IqResponse;
pub(crate) use view::RoomView;

pub use lifecycle::EXPORTED;
use lifecycle::RoomSubject;
use messages::{
    PendingClearing, PendingRetraction, RelayedMessages, RemoteRelays, RoomAdminTask, RoomHistory,
    RoomLogState,
};
use occupants::{
    OccupantIdKey, OccupantListTransfers, OccupantProbes, OccupantTable, PendingOccupantPresence,
    RecentPresenceChanges, RecentlyEndedSessions, RelayedIqs, RemoteActivity, RoomHats, UnconfirmedPresence,
    VisibilityUpdate,
};
use readers::{CatchUpReads, LaggingClients, RemoteReaders, UnreportedEntries};
use rights::{MuteTable, NoticeStyle, VoiceTable};
use std::sync::Arc;
use stentor_engine::{
    Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardOutcome, ForwardedStanza,
    InboundDelivery, InjectedBugs, LogId, Now, QueryResult, RequestId, RetireReason, StoreQuery,
};
use stentor_entity_core::Hosts;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::archive::{ArchiveExpiry, ArchiveIdCipher, ArchiveQuery};
use stentor_entity_core::delivery::ReliableDelivery;
use stentor_entity_core::directory::ParkedResponses;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::rooms::ClearRoomHistory;
use stentor_entity_core::room_model::RoomConfig;
use stentor_entity_core::state::WaitQueue;
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_entity_core::state::{ListenerStates, ParkedStanzas, PendingQueries};
use stentor_xmpp::{BareJid, Stanza, StanzaKind};
use timer::RoomTimer;

/// The work that continues when a store query completes.
enum RoomQuery {
    Archive(Box<(Stanza, ArchiveQuery)>),
    /// Old entries are removed.
    Expired,
    /// The readers at this position catch up.
    Page(LogId),
    /// The history is completed.
    OlderHistory,
    AdminTask(Box<RoomAdminTask>),
    Retraction(Box<PendingRetraction>),
    Clearing(Box<PendingClearing>),
    /// The callback of the listener with this index runs.
    Listener(u64, view::RoomQueryCallback),
}

/// The room at one address. It is vacant until somebody creates it.
#[derive(Debug)]
pub struct Room {
    jid: BareJid,
    hosts: Arc<Hosts>,
    lifecycle: RoomLifecycle,
    /// Set if the room was imported, or is being imported.
    imported: Option<Box<stentor_entity_core::transfer::ImportState>>,
    /// While a batch of an import adds messages: the last message before them.
    imported_after: Option<LogId>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<stentor_entity_core::submission::RecentReceipts>>,
    expiry: ArchiveExpiry,
    /// When it was created, in milliseconds since 1970 UTC.
    created_at: u64,
    /// True if a user has created it, and no backend has taken it over.
    is_user_created: bool,
    /// The occupant id of the user who has created it. `None` also in a room from before format level 8.
    creator: Option<Box<str>>,
    config: RoomConfig,
    /// The key for the ids of occupants.
    occupant_id_key: OccupantIdKey,
    subject: Option<RoomSubject>,
    members: RoomMemberTable,
    hats: LazyBox<RoomHats>,
    occupants: OccupantTable,
    presence_changes: RecentPresenceChanges,
    visibility: VisibilityUpdate,
    occupant_lists: OccupantListTransfers,
    history: RoomHistory,
    log: RoomLogState,
    /// The last message in the log.
    last_message: LogId,
    /// The end of the log when the room last began to show addresses to everybody.
    non_anonymous_since: LogId,
    page_reads: CatchUpReads,
    remote_readers: RemoteReaders,
    unconfirmed: LazyBox<UnconfirmedPresence>,
    ended_sessions: RecentlyEndedSessions,
    /// The key of the names that clients use for log entries.
    ids: ArchiveIdCipher,
    unreported: UnreportedEntries,
    queries: PendingQueries<RoomQuery>,
    /// Requests to the archive that wait for their turn.
    archive_requests: WaitQueue<Stanza>,
    delivery: ReliableDelivery,
    parked_responses: ParkedResponses<Stanza>,
    relayed_messages: RelayedMessages,
    remote_relays: RemoteRelays,
    relayed_iqs: LazyBox<RelayedIqs>,
    voices: VoiceTable,
    mutes: LazyBox<MuteTable>,
    probes: OccupantProbes,
    remote_activity: RemoteActivity,
    /// The nicknames whose presence a client did not get.
    pending_presence: LazyBox<PendingOccupantPresence>,
    missed: LaggingClients,
    listeners: ListenerStates,
    parked: LazyBox<ParkedStanzas>,
    /// Set for one event, if its notices do not follow the configuration.
    notice_style: Option<Box<NoticeStyle>>,
    /// False until the participants were checked against the current bans, block lists and scripts.
    are_rules_applied: bool,
    /// The store could not be read, so the room decides nothing.
    is_unreadable: bool,
}

impl Entity for Room {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let room = Self {
            jid: key.jid().clone(),
            hosts: Arc::clone(hosts),
            lifecycle: RoomLifecycle::Vacant,
            imported: None,
            imported_after: None,
            receipts: None,
            expiry: ArchiveExpiry::default(),
            created_at: 0,
            is_user_created: false,
            creator: None,
            config: RoomConfig::default(),
            occupant_id_key: OccupantIdKey::default(),
            subject: None,
            members: RoomMemberTable::default(),
            hats: LazyBox::default(),
            occupants: OccupantTable::default(),
            presence_changes: RecentPresenceChanges::default(),
            visibility: VisibilityUpdate::default(),
            occupant_lists: OccupantListTransfers::default(),
            history: RoomHistory::default(),
            log: RoomLogState::default(),
            last_message: LogId::default(),
            non_anonymous_since: LogId::default(),
            page_reads: CatchUpReads::default(),
            remote_readers: RemoteReaders::default(),
            unconfirmed: LazyBox::default(),
            ended_sessions: RecentlyEndedSessions::default(),
            ids: ArchiveIdCipher::default(),
            unreported: UnreportedEntries::default(),
            queries: PendingQueries::default(),
            archive_requests: WaitQueue::new(&messages::ARCHIVE_QUEUE_LIMITS),
            delivery: ReliableDelivery::new(key, hosts.injected_bugs),
            parked_responses: ParkedResponses::default(),
            relayed_messages: RelayedMessages::default(),
            remote_relays: RemoteRelays::default(),
            relayed_iqs: LazyBox::default(),
            voices: VoiceTable::default(),
            mutes: LazyBox::default(),
            probes: OccupantProbes::default(),
            remote_activity: RemoteActivity::default(),
            pending_presence: LazyBox::default(),
            missed: LaggingClients::default(),
            listeners: ListenerStates::default(),
            parked: LazyBox::default(),
            notice_style: None,
            are_rules_applied: false,
            is_unreadable: false,
        };
        (room, lifecycle::queries())
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        self.load(now, query_result, effects);
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        if self.hosts.is_clustered {
            let position = self.next_presence_position(now);
            self.occupants.begin_event(position);
        }
        if !self.are_rules_applied {
            self.apply_server_rules(now, effects);
        }
        self.end_expired_mutes(now, effects);
        self.dispatch_event(now, event, effects);
        if !self.parked.is_empty() {
            self.resume_parked(now, effects);
        }
        if !self.occupants.is_empty() {
            stentor_entity_core::transfer::Importer::record_use(self, effects);
        }
        self.evict_if_closed(now, effects);
        self.update_visibility(effects);
        self.schedule_mute_end(now, effects);
        let changed = self.occupants.take_changed();
        self.record_unconfirmed(now, &changed, effects);
        self.emit_fact(now, RoomFact::PresenceChanged(&changed), effects);
        self.record_changes(now, changed, effects);
        self.emit_fact(now, RoomFact::EventHandled, effects);
        self.release_responses(effects);
        self.notice_style = None;
        self.report_settled(now, effects);
        self.delivery.record_skew(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        if self.has_other_rules(hosts) {
            self.are_rules_applied = false;
        }
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.reject_parked(effects);
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<EntityEvent> {
        self.reject_parked(effects);
        self.flush_responses(effects);
        let reading = self.queries.into_all().filter_map(|query| match query {
            RoomQuery::Archive(query) => Some(EntityEvent::Relay(query.0)),
            _ => None,
        });
        let joins = self.probes.joins.hand_over().chain(self.occupant_lists.take_requests());
        joins.chain(reading).chain(self.archive_requests.hand_over()).collect()
    }

    fn retire(&mut self, now: Now, _: RetireReason, effects: &mut Effects) {
        // Clients that wait to enter do so here, so that they are stored for the next owner of the slot.
        self.admit_parked(now, effects);
        self.probes.joins.refuse_all(&self.hosts, effects);
        self.reject_parked(effects);
        self.flush_lists(now, effects);
        let changed = self.occupants.take_changed();
        self.record_unconfirmed(now, &changed, effects);
        self.flush_pending_presence(effects);
        self.delivery.flush_bounces(effects);
        self.notify_missed(effects);
        self.flush_responses(effects);
    }

    fn is_idle(&self) -> bool {
        self.occupants.is_empty()
            && self.delivery.is_idle()
            && !self.probes.is_waiting()
            && self.occupant_lists.is_empty()
            && self.queries.is_empty()
            && self.page_reads.is_empty()
            && self.are_listeners_idle()
    }

    fn is_vacant(&self) -> bool {
        matches!(self.lifecycle, RoomLifecycle::Vacant)
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl Room {
    fn dispatch_event(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        let passed = if self.parked.is_empty() {
            Some(event)
        } else {
            self.parked.pass_or_park(event, &self.hosts, effects)
        };
        let Some(event) = passed else { return };
        match event {
            EntityEvent::Forward(forward) => self.handle_forward(now, forward, effects),
            EntityEvent::Relay(stanza) => _ = self.handle_stanza(now, stanza, effects),
            EntityEvent::Confirm(confirm) => self.on_confirm(now, confirm, effects),
            EntityEvent::Rows(token, rows) => match self.queries.complete(token) {
                Some(RoomQuery::Archive(archive_query)) => {
                    self.resume_archive_query(*archive_query, rows, effects)
                }
                Some(RoomQuery::Expired) => self.remove_expired(&rows, effects),
                Some(RoomQuery::Page(position)) => self.on_page_result(now, position, &rows, effects),
                Some(RoomQuery::OlderHistory) => self.load_older(now, &rows, effects),
                Some(RoomQuery::AdminTask(task)) => self.resume_admin_task(now, *task, &rows, effects),
                Some(RoomQuery::Retraction(retraction)) => {
                    self.resume_retraction(now, *retraction, &rows, effects)
                }
                Some(RoomQuery::Clearing(clearing)) => self.clear_batch(now, &clearing, &rows, effects),
                Some(RoomQuery::Listener(_, then)) => then(self, now, rows, effects),
                None => {}
            },
            EntityEvent::Timer(token) => RoomTimer::dispatch(self, now, token, effects),
            EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)) => {
                self.deliver_remote(now, request_id, delivery, effects)
            }
            EntityEvent::Command(request_id, EntityCommand::Expire) => {
                self.expire_and_respond(now, request_id, effects)
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if AdminCommand::is_in(&request) =>
            {
                self.handle_admin_command(now, request_id, request, effects);
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if request.has_child("moderate", stentor_xmpp::ns::MODERATE) =>
            {
                self.moderate_as_operator(request_id, request, effects);
            }
            EntityEvent::Command(request_id, EntityCommand::Request(request))
                if ClearRoomHistory::is_in(&request) =>
            {
                self.begin_clearing(request_id, request, effects);
            }
            EntityEvent::Command(request_id, command) => {
                let reply = self.handle_command(now, command, effects);
                effects.reply(request_id, reply);
            }
            _ => {}
        }
    }

    /// Handles a stanza from a user of another server, once.
    fn deliver_remote(
        &mut self,
        now: Now,
        request_id: RequestId,
        delivery: InboundDelivery,
        effects: &mut Effects,
    ) {
        if !self.delivery.begin_inbound(request_id, &delivery, effects) {
            return;
        }
        if self.handle_stanza(now, delivery.stanza.clone(), effects) {
            self.delivery.finish_inbound(request_id, delivery, effects);
        } else {
            self.parked.wrap_last(|_| EntityEvent::Command(request_id, EntityCommand::Deliver(delivery)));
        }
    }

    /// Declines the stanzas that wait for a listener, since the room ends or moves.
    fn reject_parked(&mut self, effects: &mut Effects) {
        std::mem::take(&mut self.parked).reject(&self.hosts, effects);
    }

    /// Handles a message that must not be lost. It is decided once, and each duplicate gets the same outcome.
    fn handle_forward(&mut self, now: Now, forward: ForwardedStanza, effects: &mut Effects) {
        let ForwardedStanza { name, previous, stanza } = forward;
        if stanza.kind() != StanzaKind::Message {
            // Nobody can subscribe to a room's presence. The confirmation only stops the sender from retrying.
            self.delivery.confirm(name, ForwardOutcome::Accepted, effects);
            return;
        }
        // The outcome for a room that does not exist is always the same, so it need not be remembered.
        let is_remembered = self.lifecycle.exists();
        if is_remembered && let Some(outcome) = self.delivery.known_outcome(&name, previous) {
            return self.delivery.confirm(name, outcome, effects);
        }
        match self.handle_message(now, stanza, effects) {
            ForwardOutcome::Deferred => self
                .parked
                .wrap_last(|stanza| EntityEvent::Forward(ForwardedStanza { name, previous, stanza })),
            outcome if is_remembered => self.delivery.record_and_confirm(name, previous, outcome, effects),
            outcome => self.delivery.confirm(name, outcome, effects),
        }
    }

    /// Returns false for a message that waits for a listener.
    fn handle_stanza(&mut self, now: Now, mut stanza: Stanza, effects: &mut Effects) -> bool {
        if self.hosts.reject_if_closed(self.jid.domain(), &stanza, effects) {
            return true;
        }
        if !stanza.is_error() {
            self.record_activity(stanza.from(), effects);
        }
        // A message can also arrive by reliable delivery, so `handle_message` filters it.
        if stanza.kind() != StanzaKind::Message
            && let Err(error) = self.filter_muted(&mut stanza)
        {
            self.hosts.reject(&stanza, error, effects);
            return true;
        }
        match stanza.kind() {
            StanzaKind::Presence => self.handle_presence(now, &stanza, effects),
            StanzaKind::Iq => self.handle_iq(now, &stanza, effects),
            StanzaKind::Message => match self.handle_message(now, stanza.clone(), effects) {
                ForwardOutcome::Rejected(error) => {
                    let exists = self.lifecycle.exists();
                    self.delivery.reject_message(now, &self.hosts, &stanza, error, exists, effects);
                }
                outcome => return outcome != ForwardOutcome::Deferred,
            },
        }
        true
    }
}
