//! A user: an account with its roster, its log, and its connected resources.
//!
//! [`sent`] handles the stanzas of its sessions, and decides where each goes. A stanza that must be kept is sent by
//! [`ReliableDelivery`], others directly. [`received`] handles the stanzas of others. It decides by RFC 6121 8.5, and
//! passes them to the inbox in [`messages`] if they must be kept, or else directly to resources. [`sessions`] handles
//! attachments. Listeners receive each [`AccountFact`] through an [`AccountView`]. Each subject has a folder, which
//! others use only through its `mod.rs`. Each specification has a file of its own.

mod account;
mod admin_tasks;
mod boundaries;
mod contacts;
mod fact;
mod feature;
mod features;
mod iq;
mod listener;
mod load;
mod messages;
mod notices;
mod notifications;
mod pacing;
mod parking;
mod reach;
mod received;
mod remote;
mod rooms;
mod sent;
mod services;
mod sessions;
mod stream_order;
mod timer;
mod view;
mod xep_0227_transfer;
mod xep_0492_muted;

use account::{AccountMetadata, PasswordChange};
use contacts::{Blocklist, OnlineRecords, PendingPresenceResync, PreauthTokens, RecentUnavailable, Roster};
use iq::{PendingIqs, SuspendedIq};
use load::EndedStream;
use messages::{ArchivePreferences, DeletedRange, Inbox, LatestNotifications, UncopiedMessages};
use pacing::BackpressureState;
use rooms::UserRoomState;
use sessions::ReattachState;
use std::collections::BTreeMap;
use std::sync::Arc;
use stentor_engine::{
    self as engine, Effects, Entity, EntityEvent, EntityKey, Epoch, FromSession, InjectedBugs, Now,
    QueryResult, RetireReason, SessionHandover, SessionKey, StoreQuery, StreamId, ToSession,
};
use stentor_entity_core::account_model::DisabledRecord;
use stentor_entity_core::archive::{ArchiveExpiry, ArchiveIdCipher};
use stentor_entity_core::delivery::{ReliableDelivery, SettledEntry};
use stentor_entity_core::mutes::MuteRecord;
use stentor_entity_core::state::lazy_box::LazyBox;
use stentor_entity_core::state::{ListenerStates, ParkedStanzas, PendingQueries};
use stentor_entity_core::{HostProfile, Hosts};
use stentor_xmpp::{BareJid, FullJid, StreamCondition};

pub(crate) use contacts::{RosterSubscription, SubscriptionActor, SubscriptionChange, bare_presence};
pub(crate) use fact::{AccountFact, FilterStage};
pub(crate) use feature::IqTarget;
pub(crate) use feature::ProtocolFeature;
pub(crate) use features::FEATURES;
pub(crate) use iq::{HandlerResponse, HandlerResult, IqRequest, RequestOrigin, require_get, respond_with};
pub(crate) use listener::{
    AccountListener, RoomSubscriptions, WakeableClient, features as listeners_features,
};
pub(crate) use messages::{is_marker, must_store, sender_ids};
pub(crate) use notifications::ACK_TIMEOUT;
pub(crate) use reach::named_author;
pub(crate) use received::FilterStep;
pub use services::server_caps;
pub(crate) use sessions::Resource;
pub(crate) use view::{AccountView, and_then, exclusive, query_then, with_subscriptions};
pub use xep_0227_transfer::{EXPORTED, personal_collections};
pub(crate) use xep_0492_muted::mentions;

/// The work that continues when a query has its result.
enum UserContinuation {
    Request(Box<SuspendedIq>),
    /// The resource with this attachment catches up.
    Page(u64),
    /// Old entries are removed.
    Expired,
    /// Watched entries count as missed.
    Unacknowledged,
    /// The listener with this index continues.
    Listener(u64, view::ListenerContinuation),
    Password(Box<PasswordChange>),
}

/// The user of a bare JID.
#[derive(Debug)]
pub struct User {
    key: EntityKey,
    epoch: Epoch,
    jid: BareJid,
    hosts: Arc<Hosts>,
    /// The settings of its host. `None` if its domain is not served.
    host: Option<Arc<HostProfile>>,
    /// True if its host is closed, or is not served.
    is_closed: bool,
    /// True from a reload that seals or unseals somebody whom a client sees, until the next event.
    are_seals_changed: bool,
    /// The earlier settings, from a change of the blocked servers until the next event.
    hosts_before_blocks: Option<Arc<Hosts>>,
    /// `None` if the account does not exist. Then everything is refused.
    account: Option<AccountMetadata>,
    /// An operator has disabled the account.
    disabled: Option<Box<DisabledRecord>>,
    /// Set while an operator's mute lasts.
    mute: Option<Box<MuteRecord>>,
    /// In a cluster: the sessions that may not attach again.
    revoked_sessions: Option<Box<account::RevokedSessions>>,
    /// Set if an operator has given the account a role (XEP-0133). The role may have ended.
    role: Option<Box<stentor_entity_core::account_model::status::RoleScope>>,
    /// Set if the account was imported, or is being imported.
    imported: Option<Box<stentor_entity_core::transfer::ImportState>>,
    /// Set while the name has no account, if imported data mentions it.
    dormant_rights: Option<Box<stentor_entity_core::account_model::DormantRights>>,
    /// Set once a backend has submitted a stanza with an idempotency key.
    receipts: Option<Box<stentor_entity_core::submission::RecentReceipts>>,
    roster: Roster,
    resources: Vec<Resource>,
    /// Set while sessions of the previous user are expected to attach.
    reattach: Option<Box<ReattachState>>,
    /// Unknown sessions that were asked to attach.
    unknown_sessions: Vec<SessionKey>,
    /// When it was loaded, on the monotonic clock, if the previous owner gave the slot away. Then contacts know
    /// everything that this owner sent.
    handover_at: Option<u64>,
    online: OnlineRecords,
    /// Resources that ended recently.
    ended: Vec<FullJid>,
    pending_presence: PendingPresenceResync,
    recent_unavailable: RecentUnavailable,
    expiry: ArchiveExpiry,
    /// The last number given to an attachment.
    last_attachment: u64,
    delivery: ReliableDelivery,
    backpressure: LazyBox<BackpressureState>,
    parked: LazyBox<ParkedStanzas>,
    inbox: Inbox,
    /// Settled entries of received messages, which a later write removes from the log.
    settled: Vec<SettledEntry>,
    /// The key of the names that clients use for log entries.
    ids: ArchiveIdCipher,
    /// Set once the person has deleted messages from the archive.
    deleted: Option<Box<DeletedRange>>,
    /// The blocked addresses (XEP-0191).
    blocklist: Blocklist,
    /// The account's choice of what is archived, if it has made one (XEP-0441).
    preferences: Option<Box<ArchivePreferences>>,
    uncopied: LazyBox<UncopiedMessages>,
    latest_notifications: LazyBox<LatestNotifications>,
    /// Tokens of people whom the user has invited (XEP-0379).
    preauth_tokens: LazyBox<PreauthTokens>,
    /// Streams that have ended.
    streams: BTreeMap<StreamId, EndedStream>,
    queries: PendingQueries<UserContinuation>,
    /// Requests that wait for the exclusive lock, or for their response.
    pending_iqs: LazyBox<PendingIqs>,
    rooms: UserRoomState,
    listeners: ListenerStates,
    /// When the last resource ended, and its last status text (XEP-0012).
    last_activity: Option<(u64, Box<str>)>,
    /// The store could not be read, so the user decides nothing.
    is_unreadable: bool,
}

impl Entity for User {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, epoch: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let jid = key.jid().clone();
        let host = hosts.get(jid.domain()).cloned();
        let delivery = ReliableDelivery::new(key.clone(), hosts.injected_bugs);
        let user = Self {
            is_closed: hosts.is_closed(jid.domain()),
            are_seals_changed: false,
            hosts_before_blocks: None,
            key,
            epoch,
            jid,
            hosts: hosts.clone(),
            host,
            account: None,
            disabled: None,
            mute: None,
            revoked_sessions: None,
            role: None,
            imported: None,
            dormant_rights: None,
            receipts: None,
            roster: Roster::default(),
            resources: Vec::new(),
            reattach: None,
            handover_at: None,
            unknown_sessions: Vec::new(),
            online: OnlineRecords::default(),
            ended: Vec::new(),
            pending_presence: PendingPresenceResync::default(),
            recent_unavailable: RecentUnavailable::default(),
            expiry: ArchiveExpiry::default(),
            last_attachment: 0,
            delivery,
            backpressure: LazyBox::default(),
            parked: LazyBox::default(),
            inbox: Inbox::default(),
            settled: Vec::new(),
            ids: ArchiveIdCipher::default(),
            deleted: None,
            blocklist: Blocklist::default(),
            preferences: None,
            uncopied: LazyBox::default(),
            latest_notifications: LazyBox::default(),
            preauth_tokens: LazyBox::default(),
            streams: BTreeMap::new(),
            queries: PendingQueries::default(),
            pending_iqs: LazyBox::default(),
            rooms: UserRoomState::default(),
            listeners: ListenerStates::default(),
            last_activity: None,
            is_unreadable: false,
        };
        let queries = load::queries(&user.hosts);
        (user, queries)
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        self.load(now, query_result, effects);
        self.add_sender_groups(effects);
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if self.is_unreadable {
            return self.reject_unavailable(event, effects);
        }
        self.end_expired_mute(now, effects);
        match &event {
            EntityEvent::MemberLost { .. } => self.recheck_remote_rooms(now, None, effects),
            // Chats go before the notifications of nodes.
            EntityEvent::Forward(forward) if matches!(forward.name.sender, EntityKey::Node(_)) => {
                effects.mark_as_background()
            }
            _ => {}
        }
        if let Some(event) = self.park_during_reattach(now, event, effects) {
            self.notify_lost_resources(now, effects);
            self.dispatch_event(now, event, effects);
        }
        self.finish_event(now, effects);
        self.add_sender_groups(effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.are_seals_changed |= self.has_other_seals(hosts);
        if !hosts.blocks_same_servers(&self.hosts) {
            self.hosts_before_blocks.get_or_insert_with(|| Arc::clone(&self.hosts));
        }
        self.host = hosts.get(self.jid.domain()).cloned();
        self.is_closed = hosts.is_closed(self.jid.domain());
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        for index in 0..self.resources.len() {
            self.on_unavailable(Now::default(), index, None, effects);
        }
        for session in self.resources.iter().filter_map(|resource| resource.session) {
            effects.send_to_session(session, ToSession::End(StreamCondition::InternalServerError.into()));
        }
        self.pending_iqs.fail_all(effects);
        self.reject_parked(effects);
        self.add_sender_groups(effects);
        for event in self.reattach.into_iter().flat_map(|reattach| reattach.parked) {
            if let EntityEvent::Command(request_id, _) = event {
                effects.reply(request_id, engine::CommandReply::Failed);
            }
        }
    }

    fn hand_over(mut self, effects: &mut Effects) -> Vec<EntityEvent> {
        self.reject_parked(effects);
        self.into_takeover_events(effects)
    }

    fn retire(&mut self, now: Now, _: RetireReason, effects: &mut Effects) {
        while self.stop_waiting_for_others() && (!self.parked.is_empty() || self.has_parked_input()) {
            self.finish_event(now, effects);
        }
        self.release_backpressure(now, effects);
        self.reject_parked(effects);
        self.confirm_all(effects);
        self.delivery.flush_bounces(effects);
        self.record_notified(now, effects);
        self.emit(now, AccountFact::Retiring, effects);
        for resource in self.resources.iter_mut() {
            resource.stamp_delayed(now);
        }
        self.store_suspended(now, effects);
        self.write_settled(now, effects);
        self.record_idle_if_quiet(effects);
        self.flush_resyncs(now, effects);
        self.add_sender_groups(effects);
    }

    fn is_idle(&self) -> bool {
        self.resources.is_empty()
            && self.reattach.is_none()
            && self.parked.is_empty()
            && self.delivery.is_idle()
            && self.online.is_empty()
            && self.pending_presence.is_empty()
            && self.are_listeners_idle()
            && self.settled.is_empty()
            && self.inbox.unrecorded() == 0
            && !self.inbox.absence.is_watching
            && !self.inbox.outcomes.is_watching()
            && self.delivery.settled_count() == 0
            && FEATURES.iter().all(|feature| (feature.is_idle)(self))
    }

    fn is_vacant(&self) -> bool {
        // A served domain needs no account to respond.
        self.account.is_none() && (self.host.is_none() || self.jid.local().is_some())
    }

    fn streams(&self) -> Vec<(Option<SessionKey>, SessionHandover)> {
        self.resources.iter().filter_map(|resource| resource.handover(|| self.delivered_in_log())).collect()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl User {
    /// True if the host stores what its accounts send and get.
    fn stores_messages(&self) -> bool {
        self.host.as_ref().is_some_and(|host| host.keep)
    }

    /// Does the work that an event may have made due.
    fn finish_event(&mut self, now: Now, effects: &mut Effects) {
        while self.reattach.is_none() {
            if !self.parked.is_empty() {
                self.unpark(now, effects);
            }
            // A parked stream may have waited for that input.
            if !self.resume_input(now, effects) {
                break;
            }
        }
        self.end_sessions_if_closed(now, effects);
        self.apply_seals(now, effects);
        self.respond_to_room_pings(effects);
        self.bounce_rejected(now, effects);
        self.drop_excess_held_back(effects);
        self.end_streams_with_gap(now, effects);
        self.check_sleeping_clients(now, effects);
        self.emit(now, AccountFact::EventEnd { is_reattaching: self.reattach.is_some() }, effects);
        self.report_outcomes(now, effects);
        self.watch_absence(now, effects);
        self.settle_lazily(now, effects);
        self.update_backpressure(now, effects);
        self.maintain_journal(now, effects);
        self.delivery.record_skew(effects);
        self.remove_guest_if_done(now, effects);
    }

    /// Continues with the results of a store query.
    fn on_rows(&mut self, now: Now, token: u64, query_result: Vec<QueryResult>, effects: &mut Effects) {
        match (self.queries.complete(token), &query_result[..]) {
            (Some(UserContinuation::Request(suspended)), _) => {
                self.resume_request(now, *suspended, query_result, effects)
            }
            (Some(UserContinuation::Page(attachment)), [QueryResult::Log(query_result)]) => {
                self.on_page(attachment, Some(query_result), effects)
            }
            (Some(UserContinuation::Page(attachment)), _) => self.on_page_failed(attachment, effects),
            (Some(UserContinuation::Expired), _) => self.remove_expired(now, &query_result, effects),
            (Some(UserContinuation::Unacknowledged), _) => self.report_missed(now, &query_result, effects),
            (Some(UserContinuation::Listener(_, continuation)), _) => {
                continuation(self, now, query_result, effects)
            }
            (Some(UserContinuation::Password(_)) | None, _) => {}
        }
    }

    fn dispatch_event(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        self.withdraw_expired(now, effects);
        self.follow_server_blocks(effects);
        let Some(event) = self.pass_or_park(event, effects) else { return };
        match event {
            EntityEvent::Session(session, FromSession::AckRequest { attachment })
                if self.needs_backpressure() =>
            {
                self.withhold_ack(session, attachment);
            }
            EntityEvent::Session(session, event) => self.on_session_event(now, session, event, effects),
            EntityEvent::Forward(forward) => self.on_forward(now, forward, effects),
            EntityEvent::Confirm(confirm) => self.on_confirm(now, confirm, effects),
            EntityEvent::Relay(stanza) => {
                self.receive(now, stanza, false, effects);
            }
            EntityEvent::Rows(token, rows) => self.on_rows(now, token, rows, effects),
            EntityEvent::Timer(token) => self.on_timer(now, token, effects),
            EntityEvent::KeysDerived(token, credentials) => {
                self.on_keys_derived(now, token, credentials, effects)
            }
            EntityEvent::Command(request_id, command) => {
                self.settle_after_lost_streams(now, effects);
                self.on_command(now, request_id, command, effects);
            }
            EntityEvent::MemberLost { member, was_previous_owner } => {
                self.recheck_occupant_sessions(was_previous_owner);
                self.on_member_lost(now, member, was_previous_owner, effects);
            }
            EntityEvent::TakenOver(_) | EntityEvent::ReattachComplete { .. } | EntityEvent::Peer(_) => {}
        }
    }
}
