//! A remote domain: another server, treated as a slow recipient.
//!
//! A message stays in its sender's log until the peer has handled it. The peer confirms that by XEP-0198, or by its
//! response to a ping that was sent after the message (XEP-0199). Until then, the message is sent again on each new
//! connection, with the same id. When its time to live is over, its sender gets one error. Changes of subscriptions
//! are sent in the same way.
//!
//! Errors of messages, and other presence, are also sent again until the peer has handled them. While presence waits,
//! only the last state is kept. The stanzas of rooms wait only through a short outage ([`outage`]).
//!
//! Requests wait while a connection is being made. During a pause between attempts, they fail at once.
//!
//! A component is a remote domain too, but connects by itself ([`component`]).
//!
//! This entity stores nothing. If it is lost, the senders retransmit their messages. In a planned move, presence and
//! errors go to the next entity of the domain ([`inherited`]), and no message is sent twice ([`drain`]).

mod admin;
mod component;
mod conflicts;
mod connections;
mod drain;
mod inherited;
mod limits;
mod link;
mod outage;
mod outcome;
mod peer_connection;
mod purge;
mod readers;
mod receipts;
mod room_users;
mod sending;
mod superseded;
mod watchers;
mod xep_0288_offers;

use conflicts::ConflictingConnections;
use drain::DrainState;
use inherited::InheritedStanzaFilter;
use limits::POLL_INTERVAL_RANGE;
use link::{RemoteLink, RemoteLinkState};
use outage::OutageKind;
use outcome::RemoteForwardHistory;
use peer_connection::PeerConnection;
use readers::RemoteRoomCursors;
use receipts::PresenceRounds;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardOutcome,
    ForwardedStanza, InjectedBugs, Now, OutboxEntryId, PeerCommand, PeerConnectionId, QueryResult,
    RetireReason, SessionKey, StoreQuery, ToSession,
};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::nodes::NotificationMetadata;
use stentor_entity_core::protocol::occupant_session::{PresenceReceipt, RoomLogAdvance};
use stentor_entity_core::protocol::remote::ReflectionNotice;
use stentor_entity_core::{Hosts, PresenceAccess};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The only timer. It checks what is due.
const POLL_TIMER: u64 = 0;

/// The entity that sends to another server.
#[derive(Debug)]
pub struct RemoteDomain {
    key: EntityKey,
    domain: BareJid,
    hosts: Arc<Hosts>,
    /// The links, by the served domain that sends. A component can have several ([`connections`]).
    links: BTreeMap<Box<str>, RemoteLink>,
    /// For each served domain: the stream that the other server opened, and on which it accepts stanzas from that
    /// domain.
    offers: BTreeMap<Box<str>, SessionKey>,
    /// The last number given to a connection.
    last_connection: PeerConnectionId,
    forwards: RemoteForwardHistory,
    /// Users whose clients are in rooms of this domain.
    room_users: BTreeSet<BareJid>,
    readers: RemoteRoomCursors,
    rounds: PresenceRounds,
    /// Set while stanzas of the previous entity may arrive.
    inherited_filter: Option<InheritedStanzaFilter>,
    drain: DrainState,
    /// True once the entity has dropped its queued stanzas, because it moves or the process stops.
    is_retired: bool,
    /// Further connections of the component, while it is not known whether the earlier ones still work.
    conflicts: ConflictingConnections,
}

impl Entity for RemoteDomain {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let domain = key.jid().clone();
        let domain = Self {
            key,
            domain,
            hosts: Arc::clone(hosts),
            links: BTreeMap::new(),
            offers: BTreeMap::new(),
            last_connection: PeerConnectionId(0),
            forwards: RemoteForwardHistory::default(),
            room_users: BTreeSet::new(),
            readers: RemoteRoomCursors::default(),
            rounds: PresenceRounds::default(),
            inherited_filter: None,
            drain: DrainState::default(),
            is_retired: false,
            conflicts: ConflictingConnections::default(),
        };
        (domain, Vec::new())
    }

    fn on_loaded(&mut self, now: Now, _: Vec<QueryResult>, _: &mut Effects) {
        // Greater than all numbers of an earlier entity, since nobody makes 256 connections in a millisecond.
        self.last_connection = PeerConnectionId(now.monotonic.saturating_mul(256));
        self.inherited_filter = self.hosts.is_clustered.then(|| InheritedStanzaFilter::new(now));
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        let is_timer = matches!(event, EntityEvent::Timer(_));
        if self.inherited_filter.as_ref().is_some_and(|filter| filter.is_expired(now)) {
            self.inherited_filter = None;
        }
        match event {
            // A retired entity would report the dropped stanzas as handled. Their senders retry with the next entity.
            EntityEvent::Forward(_) if self.is_retired => {}
            EntityEvent::Relay(stanza)
                if self.is_retired
                    && (RoomLogAdvance::is_in(&stanza) || PresenceReceipt::parse(&stanza).is_some()) => {}
            EntityEvent::Forward(forward) => self.on_forward(now, forward, effects),
            // The entity's only requests are its pings.
            EntityEvent::Relay(stanza) if self.is_response_from_peer(&stanza) => {
                self.on_ping_response(now, &stanza, effects);
            }
            EntityEvent::Relay(stanza) if ReflectionNotice::is_in(&stanza) => {
                self.on_reflection(&stanza, effects);
            }
            EntityEvent::Relay(stanza)
                if self.inherit_watcher(&stanza) || self.handle_advance(now, &stanza, effects) => {}
            EntityEvent::Relay(stanza)
                if self.handle_receipt(&stanza, effects) || self.comes_later(&stanza) => {}
            EntityEvent::Relay(mut stanza) => {
                match (inherited::take_marker(&mut stanza), &mut self.inherited_filter) {
                    (true, Some(inherited_filter)) if inherited_filter.supersedes(&stanza) => {}
                    (false, Some(inherited_filter)) => {
                        inherited_filter.observe(&stanza);
                        self.on_relay(now, stanza, effects);
                    }
                    _ => self.on_relay(now, stanza, effects),
                }
            }
            EntityEvent::Peer(peer_event) => self.on_peer_event(now, peer_event, effects),
            EntityEvent::Command(request_id, EntityCommand::Request(request)) => {
                let reply = self
                    .purge(&request, effects)
                    .unwrap_or_else(|| self.handle_admin_request(now, &request, effects));
                effects.reply(request_id, reply);
            }
            EntityEvent::Command(request_id, command) => {
                if matches!(command, EntityCommand::PeerConnected) {
                    // In most cases the peer offers its stream in the next moment, and no other one is needed.
                    let at = now.monotonic + POLL_INTERVAL_RANGE.0;
                    let until = now.unix.saturating_add(self.message_ttl());
                    for link in self.links.values_mut() {
                        link.resume_at(at);
                        link.watchers.resume_retrying(until);
                    }
                }
                effects.reply(request_id, CommandReply::Done);
            }
            EntityEvent::Session(session, message) => self.on_session_event(now, session, &message, effects),
            EntityEvent::MemberLost { member, .. } => self.on_member_lost(member, effects),
            EntityEvent::Confirm(notice) => {
                if let Some(inherited_filter) = &mut self.inherited_filter {
                    inherited_filter.arrived.insert(OutboxEntryId { sender: notice.target, id: notice.id });
                }
            }
            EntityEvent::Timer(_)
            | EntityEvent::Rows(..)
            | EntityEvent::KeysDerived(..)
            | EntityEvent::TakenOver(_)
            | EntityEvent::ReattachComplete { .. } => {}
        }
        self.poll(now, is_timer, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(self, effects: &mut Effects) {
        self.close_all(effects);
    }

    fn hand_over(self, effects: &mut Effects) -> Vec<EntityEvent> {
        self.close_all(effects);
        self.links.into_values().flat_map(RemoteLink::into_handover_stanzas).map(EntityEvent::Relay).collect()
    }

    fn retire(&mut self, now: Now, why: RetireReason, effects: &mut Effects) {
        if why == RetireReason::Move && !self.drain(now, effects) {
            return;
        }
        self.close_all(effects);
        self.is_retired = true;
        let links = std::mem::take(&mut self.links);
        if why == RetireReason::Move {
            let inherited_stanzas = links
                .into_values()
                .flat_map(RemoteLink::into_handover_stanzas)
                .map(inherited::mark_inherited);
            for stanza in inherited_stanzas {
                effects.send(self.key.clone(), EntityEvent::Relay(stanza));
            }
        }
        self.offers.clear();
    }

    fn is_draining(&self) -> bool {
        self.has_unacknowledged()
    }

    fn is_idle(&self) -> bool {
        self.links.values().all(RemoteLink::is_idle) && self.offers.is_empty()
    }

    fn is_vacant(&self) -> bool {
        self.links.is_empty() && self.offers.is_empty()
    }

    fn injected_bugs(&self) -> InjectedBugs {
        self.hosts.injected_bugs
    }
}

impl RemoteDomain {
    /// True if the domain has sent this stanza in response to this server. A component can also send from one of its
    /// addresses to another, and such a stanza is delivered like any other.
    fn is_response_from_peer(&self, stanza: &Stanza) -> bool {
        let is_at_peer = |address: &Jid| address.domain() == self.domain.as_str();
        stanza.from().is_some_and(is_at_peer) && !(self.is_component() && stanza.to().is_some_and(is_at_peer))
    }

    /// Handles a message that its sender keeps until it has arrived.
    fn on_forward(&mut self, now: Now, forward: ForwardedStanza, effects: &mut Effects) {
        let ForwardedStanza { name, previous, stanza } = forward;
        let Some(from) = self.link_key(&stanza) else {
            self.confirm_rejected(name, outcome::unserved_sender_error(), effects);
            return;
        };
        let link = self.links.entry(from).or_default();
        let is_backing_off = matches!(link.state, RemoteLinkState::Backoff { .. });
        let end = NotificationMetadata::end_of(&stanza, now.unix);
        if link.contains(&name) {
            if let Some(end) = end
                && !link.take_waiting(|queued| queued.name.as_ref() == Some(&name)).is_empty()
            {
                self.confirm_unsent(name, end, effects);
            } else if is_backing_off {
                self.confirm(name, ForwardOutcome::Deferred, effects);
            }
            return;
        }
        if let Some(outcome) = self.forwards.known_outcome(&name) {
            self.confirm(name, outcome, effects);
            return;
        }
        if let RemoteLinkState::Backoff { why, is_permanent: true, .. } = &link.state {
            let why = why.clone();
            if self.forwards.has_gap(&name, previous) {
                // An earlier message of this sender found the queue full. If this one were rejected, that one would
                // count as accepted.
                self.confirm(name, ForwardOutcome::Gap, effects);
                return;
            }
            self.confirm_rejected(name, why, effects);
            return;
        }
        if link.is_full() {
            let is_open = matches!(link.state, RemoteLinkState::Open(_));
            self.defer(name, is_open, effects);
            return;
        }
        if self.forwards.has_gap(&name, previous) {
            self.confirm(name, ForwardOutcome::Gap, effects);
            return;
        }
        self.forwards.record(&name);
        if let Some(end) = end {
            self.confirm_unsent(name, end, effects);
            return;
        }
        let at = outcome::sent_at(&stanza).unwrap_or(now.unix);
        let item = link.new_item(stanza, Some(name.clone()), at);
        link.push(item);
        if is_backing_off {
            self.confirm(name, ForwardOutcome::Deferred, effects);
        }
    }

    /// Handles a stanza that its sender does not keep.
    fn on_relay(&mut self, now: Now, stanza: Stanza, effects: &mut Effects) {
        if self.hosts.leaks_to_banned(&stanza) {
            return;
        }
        let Some(from) = self.link_key(&stanza) else {
            // The sender's domain is not served any more. A component gets an error, another server does not.
            let is_component = |from: &Jid| self.hosts.components.contains_key(from.domain());
            if stanza.from().is_some_and(is_component) {
                let why = outcome::unserved_sender_error()
                    .with_text("The component is not allowed to communicate with other servers.");
                self.bounce(&stanza, why, effects);
            }
            return;
        };
        self.track_room_user(&stanza);
        let component = self.hosts.components.get(self.domain.as_str());
        // Several users can have the same contact. Other presence is sent again, since a user may log in with it.
        let is_component = component.is_some();
        let has_contacts =
            component.is_some_and(|component| component.privileges.presence == PresenceAccess::Contacts);
        self.links.entry(from.clone()).or_default();
        self.track_watcher(&from, &stanza, effects);
        let link = self.links.entry(from).or_default();
        let item = link.new_item(stanza, None, now.unix);
        let (refused, why) = match &link.state {
            RemoteLinkState::Backoff { why, is_permanent: true, .. } => {
                let why = outcome::permanent_error(&item.stanza, why, &self.hosts);
                (Some(item), why)
            }
            RemoteLinkState::Backoff { why, .. } => {
                let why = why.clone();
                (OutageKind::from_link(link, now, is_component).admit(link, item), why)
            }
            _ if has_contacts && link.is_presence_sent(&item.stanza) => return,
            _ if link.is_full_of_relayed() => {
                (Some(item).filter(|item| !item.is_transient()), outcome::queue_full_error())
            }
            _ => {
                link.push(item);
                return;
            }
        };
        if let Some(item) = refused {
            self.bounce(&item.stanza, why, effects);
        }
    }

    /// The key of the link that carries a stanza. It is the sender's domain. A component's connections are for the senders
    /// of all domains.
    fn link_key(&self, stanza: &Stanza) -> Option<Box<str>> {
        if let Some(component) = self.hosts.components.get(self.domain.as_str()) {
            return Some(self.choose_connection(&component.host, stanza));
        }
        let domain = stanza.from()?.domain();
        let is_federated =
            || self.hosts.components.get(domain).is_some_and(|component| component.is_federated);
        (self.hosts.serves(domain) || is_federated()).then(|| domain.into())
    }

    /// How long a message waits for the domain, in milliseconds.
    fn message_ttl(&self) -> u64 {
        let federation = self.hosts.federation.as_ref();
        federation.map_or(limits::COMPONENT_MESSAGE_TTL, |federation| federation.wait_milliseconds_max)
    }

    fn close_all(&self, effects: &mut Effects) {
        self.hand_over_offers(effects);
        self.hand_over_conflicting(effects);
        for link in self.links.values() {
            match &link.state {
                state if self.is_bidi(state) => {}
                RemoteLinkState::Connecting(link) => effects.send_peer_command(PeerCommand::Close(*link)),
                // The component's stream goes on. Its session attaches to the next entity of the domain.
                RemoteLinkState::Open(PeerConnection { session: Some(session), .. }) => {
                    effects.send_to_session(*session, ToSession::Reattach);
                }
                RemoteLinkState::Open(connection) => connection.close(effects),
                RemoteLinkState::Idle | RemoteLinkState::Backoff { .. } => {}
            }
        }
    }

    /// Makes the next check run within this time.
    fn schedule_poll(after: u64, effects: &mut Effects) {
        effects.ensure_timer(after.clamp(POLL_INTERVAL_RANGE.0, POLL_INTERVAL_RANGE.1), POLL_TIMER);
    }
}
