//! XEP-0410 MUC Self-Ping (Schrödinger's Chat), version 1.1.0, on behalf of clients: it checks whether they are still
//! in the rooms of other servers. The server pings a room after the connection to its server broke, and after a long
//! silence. If a client is not in the room any more, the server tells it so, with the status code 333. It never joins
//! on its own: only the client knows which messages it lacks, and can configure a room that its join creates. Rooms
//! of this server check their occupants themselves.

mod addresses;
mod leaving;
mod occupants;
mod reflections;

pub(super) use occupants::RemoteOccupants;

use super::self_unavailable;
use crate::user::contacts::bare_presence;
use crate::user::feature::ProtocolFeature;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::sessions::Resource;
use crate::user::timer::UserTimer;
use crate::user::{AccountFact, User};
use leaving::PendingLeave;
use occupants::{PingState, RemoteOccupant};
use stentor_engine::{Effects, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::ConnectionLossNotice;
use stentor_entity_core::stanza::xep_0045_status::{SELF_PRESENCE, TECHNICAL_REMOVAL};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{
    FullJid, IqType, Jid, MessageType, PresenceType, Stanza, StanzaCondition, StanzaKind, ns,
};

pub(crate) const FEATURE: ProtocolFeature = ProtocolFeature {
    records: &[(leaving::RECORD, |user, record| user.rooms.remote_occupants.recover_leaving(record))],
    is_idle: |user| user.rooms.remote_occupants.pending_leaves.iter().all(|leave| leave.due().is_none()),
    on_timer: |user, now, timer, effects| {
        if timer == UserTimer::SelfPing {
            user.send_self_pings(now, effects);
        }
    },
    ..ProtocolFeature::named("XEP-0410", "MUC Self-Ping (Schrödinger's Chat)", "1.1.0")
};

/// The prefix of the properties that remember a client's rooms. The address in the room follows. The value is the
/// password with which the client entered.
const ROOM_PROPERTY_PREFIX: &str = "room ";
/// The prefix of the properties for rooms that have not responded to the client's join request. The address in the
/// room follows.
const JOINING_PROPERTY_PREFIX: &str = "entering ";
/// The prefix of the ids of stanzas that the server itself sends to rooms. The time on the monotonic clock follows.
const ID_PREFIX: &str = "still-in-";
/// Milliseconds of silence after which the room is pinged (3.1).
const SELF_PING_INTERVAL: u64 = 15 * 60_000;
/// Milliseconds after which a ping without a response is retried.
const PING_RETRY_INTERVAL: u64 = 60_000;
/// Milliseconds between the loss of a connection and the ping. The other server may be restarting.
const RECONNECT_PING_DELAY: u64 = 10_000;
/// The maximum number of rooms of one account that are checked.
const REMOTE_OCCUPANTS_MAX: usize = 1_000;

impl Resource {
    /// True if the client has asked to join this room of another server, and has not left it. Plain directed presence
    /// does not count, since its recipient may be a person.
    pub(crate) fn is_in_remote_room(&self, room: &str) -> bool {
        self.room_password(room).is_some()
    }

    /// The password with which the client has asked to join this room of another server. It is empty if there is none.
    fn room_password(&self, room: &str) -> Option<&str> {
        let is_in_room = |name: &str| {
            let address = name.strip_prefix(ROOM_PROPERTY_PREFIX).and_then(|address| address.split_once('/'));
            address.is_some_and(|(bare, _)| bare == room)
        };
        self.properties.iter().find(|(name, _)| is_in_room(name)).map(|(_, password)| password)
    }
}

impl User {
    /// A client sends directed presence. With it, it may enter a room of another server, or change its nickname
    /// there.
    pub(crate) fn on_remote_join(
        &mut self,
        now: Now,
        index: usize,
        presence: &Stanza,
        effects: &mut Effects,
    ) {
        let Some(address) = presence.to().and_then(Jid::to_full) else { return };
        if !self.hosts.is_remote(&address.to_jid()) {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let password = match presence.child("x", ns::MUC) {
            Some(x) => {
                resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{address}"), Some(""));
                x.child("password", ns::MUC).map(|password| password.text()).unwrap_or_default()
            }
            None => {
                let Some(password) = resource.room_password(address.bare()) else { return };
                password.to_owned()
            }
        };
        resource.properties.set(&format!("{ROOM_PROPERTY_PREFIX}{address}"), Some(&password));
        let client = resource.jid.clone();
        if presence.has_child("x", ns::MUC) {
            self.rooms.remote_occupants.ignore_pings(&client, &address);
        }
        self.monitor_occupant(now, &client, &address, effects);
    }

    /// Starts to check a client in a room, or notifies the account that it has too many.
    fn monitor_occupant(&mut self, now: Now, client: &FullJid, address: &FullJid, effects: &mut Effects) {
        if self.rooms.remote_occupants.add(now, client, address, false) {
            self.schedule_self_pings(now, effects);
        } else {
            let text = format!(
                "The server monitors at most {REMOTE_OCCUPANTS_MAX} rooms on other servers for your clients. After \
                 an outage, you have to rejoin {} yourself.",
                address.bare()
            );
            self.notify_limit(&text, effects);
        }
    }

    /// Starts to check every client that is in a remote room, according to its properties.
    pub(crate) fn restore_remote_occupants(&mut self, now: Now, is_joined: bool, effects: &mut Effects) {
        for resource in &self.resources {
            for (name, _) in resource.properties.iter() {
                let Some(address) =
                    name.strip_prefix(ROOM_PROPERTY_PREFIX).and_then(|text| FullJid::parse(text).ok())
                else {
                    continue;
                };
                self.rooms.remote_occupants.add(now, &resource.jid, &address, is_joined);
            }
        }
        self.schedule_self_pings(now, effects);
    }

    /// A client leaves the room of this address, or all rooms. It is in a room only once, so the nickname does not matter.
    pub(crate) fn on_remote_leave(
        &mut self,
        now: Now,
        index: usize,
        at: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get(index) else { return };
        if !self.rooms.remote_occupants.pending_leaves.is_empty() {
            self.rooms.remote_occupants.cancel_late_joins(&resource.jid, at);
        }
        let is_left = |address: &FullJid| at.is_none_or(|left| left.bare() == address.bare());
        let left = self.remove_remote_occupants(index, is_left);
        if left.is_empty() {
            return;
        }
        for occupant in left {
            self.rooms.remote_occupants.watch_leaving(Some(now), occupant.client, occupant.address);
        }
        // If the client becomes unavailable, the caller records that.
        if at.is_some()
            && let Some(resource) = self.resources.get(index)
        {
            resource.send_snapshot(effects);
            self.record_online(now, index, true, effects);
        }
        self.record_leaving(effects);
        self.schedule_self_pings(now, effects);
    }

    /// Makes a client forget those of its addresses in remote rooms that `is_removed` selects. Returns their occupants.
    /// The caller sends the snapshot.
    fn remove_remote_occupants(
        &mut self,
        index: usize,
        is_removed: impl Fn(&FullJid) -> bool,
    ) -> Vec<RemoteOccupant> {
        let Some(resource) = self.resources.get_mut(index) else { return Vec::new() };
        if self.rooms.remote_occupants.is_empty() {
            return Vec::new();
        }
        let is_match =
            |occupant: &mut RemoteOccupant| occupant.client == resource.jid && is_removed(&occupant.address);
        let removed: Vec<_> = self.rooms.remote_occupants.occupants.extract_if(.., is_match).collect();
        for RemoteOccupant { address, .. } in &removed {
            resource.properties.set(&format!("{ROOM_PROPERTY_PREFIX}{address}"), None);
            resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{address}"), None);
            resource.remove_directed(&address.to_jid());
        }
        removed
    }

    /// Ends an occupant session that the client itself has not left. No `unavailable` is resent for it.
    fn end_remote_occupant(&mut self, now: Now, client: &FullJid, address: &FullJid, effects: &mut Effects) {
        let Some(index) = self.resources.iter().position(|resource| resource.jid == *client) else { return };
        self.remove_remote_occupants(index, |other| other == address);
        self.rooms.remote_occupants.watch_leaving(Some(now), client.clone(), address.clone());
        self.rooms.remote_occupants.end_checks(client.as_str(), address.as_str());
        self.record_leaving(effects);
        if let Some(resource) = self.resources.get(index) {
            resource.send_snapshot(effects);
        }
    }

    /// Notes a stanza that may come from a remote room, and consumes the ones that are only for the server.
    pub(crate) fn watch_remote_rooms(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { now, stanza, .. } = received;
        self.on_reflection(now, stanza, effects);
        self.follow_address(now, stanza, effects);
        self.on_leave_presence(stanza);
        let Some(from) = stanza.from() else { return FilterStep::Continue };
        // This notice can also arrive after the last client has left its remote rooms.
        if stanza.kind() == StanzaKind::Message
            && from.local().is_none()
            && ConnectionLossNotice::is_in(stanza)
        {
            self.recheck_remote_rooms(now, Some(from.domain()), effects);
            return FilterStep::CONSUMED;
        }
        if self.rooms.remote_occupants.is_empty() {
            return FilterStep::Continue;
        }
        let Some(client) = stanza.to().and_then(Jid::to_full) else { return FilterStep::Continue };
        if is_for_occupants(stanza) {
            for occupant in self.rooms.remote_occupants.occupants.iter_mut() {
                if occupant.client == client && occupant.address.bare() == from.bare() {
                    occupant.last_received = now.unix;
                    if !self.resources.iter().any(|resource| occupant.is_joining(resource)) {
                        occupant.postpone_ping(now);
                    }
                }
            }
        }
        let is_own = |occupant: &RemoteOccupant| {
            occupant.client == client && occupant.address.as_str() == from.as_str()
        };
        let Some(occupant_index) = self.rooms.remote_occupants.occupants.iter().position(is_own) else {
            return FilterStep::Continue;
        };
        match stanza.kind() {
            StanzaKind::Iq if is_ours(stanza) => {
                self.on_self_ping_response(now, occupant_index, stanza, effects);
                FilterStep::CONSUMED
            }
            StanzaKind::Presence => {
                FilterStep::consumed_if(self.on_remote_self_presence(now, occupant_index, stanza, effects))
            }
            StanzaKind::Message | StanzaKind::Iq => FilterStep::Continue,
        }
    }

    /// True for the presence of another occupant, in a room that has let the recipient in.
    pub(super) fn changes_occupants(&self, presence: &Stanza) -> bool {
        let Some((from, to)) = presence.from().zip(presence.to()) else { return false };
        let is_match = |occupant: &&RemoteOccupant| {
            occupant.client.as_str() == to.as_str() && occupant.address.bare() == from.bare()
        };
        let mut remote_occupants = self.rooms.remote_occupants.occupants.iter().filter(is_match).peekable();
        let is_anothers = |occupant: &RemoteOccupant| {
            occupant.address.as_str() != from.as_str()
                && !self.resources.iter().any(|resource| occupant.is_joining(resource))
        };
        matches!(presence.presence_type(), PresenceType::Available | PresenceType::Unavailable)
            && remote_occupants.peek().is_some()
            && remote_occupants.all(is_anothers)
    }

    /// Handles the client's own presence in the room. Returns true if no later step may see it.
    fn on_remote_self_presence(
        &mut self,
        now: Now,
        occupant_index: usize,
        stanza: &Stanza,
        effects: &mut Effects,
    ) -> bool {
        self.on_leave_echo(now, occupant_index, stanza, effects);
        let Some(occupant) = self.rooms.remote_occupants.occupants.get_mut(occupant_index) else {
            return false;
        };
        match stanza.presence_type() {
            // The room responds in order. So this ends an earlier occupant session, and the join response follows.
            PresenceType::Unavailable
                if self.resources.iter().any(|resource| occupant.is_joining(resource)) =>
            {
                self.deliver_to_addressed(stanza.clone(), effects);
                return true;
            }
            PresenceType::Unavailable => self.on_ended_by_room(now, occupant_index, effects),
            PresenceType::Error
                if occupant.is_joined && (is_unreachable(stanza) || stanza.is_temporary_error()) =>
            {
                // The client may still be in the room after the outage, or after a presence that was only declined.
                occupant.ping_after(now, PING_RETRY_INTERVAL);
                self.schedule_self_pings(now, effects);
                return is_unreachable(stanza) || is_ours(stanza);
            }
            PresenceType::Error if is_ours(stanza) => {
                self.on_occupant_lost(now, occupant_index, effects);
                return true;
            }
            PresenceType::Error => self.on_ended_by_room(now, occupant_index, effects),
            _ => {
                // XEP-0045 7.1: a client's own presence comes last, after that of all other occupants.
                occupant.is_joined = true;
                occupant.postpone_ping(now);
                self.end_joining(occupant_index, effects);
            }
        }
        false
    }

    /// Ends this occupant's wait for the response to its join request. Returns whether it was waiting.
    fn end_joining(&mut self, occupant_index: usize, effects: &mut Effects) -> bool {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get(occupant_index) else { return false };
        let Some(resource) = self.resources.iter_mut().find(|resource| occupant.is_joining(resource)) else {
            return false;
        };
        resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{}", occupant.address), None);
        resource.send_snapshot(effects);
        true
    }

    /// A connection to this domain has broken, or any connection may have. Its rooms are pinged soon.
    pub(crate) fn recheck_remote_rooms(&mut self, now: Now, domain: Option<&str>, effects: &mut Effects) {
        if !self.rooms.remote_occupants.is_empty() {
            let is_match = |occupant: &&mut RemoteOccupant| {
                domain.is_none_or(|domain| occupant.address.domain() == domain)
            };
            let remote_occupants = self.rooms.remote_occupants.occupants.iter_mut().filter(is_match);
            for occupant in remote_occupants {
                occupant.ping_after(now, RECONNECT_PING_DELAY);
            }
            self.schedule_self_pings(now, effects);
        }
    }

    /// Takes a client out of all remote rooms, because it has missed messages. It can join again, and fetch them.
    pub(super) fn leave_remote_rooms(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let Some(client) = self.resources.get(index).map(|resource| resource.jid.clone()) else { return };
        let occupants = self.rooms.remote_occupants.occupants.iter();
        let of_client = occupants.filter(|occupant| occupant.client == client);
        let addresses: Vec<FullJid> = of_client.map(|occupant| occupant.address.clone()).collect();
        for address in addresses {
            let presence = bare_presence(PresenceType::Unavailable, client.to_jid());
            self.route(presence.with_to(address.to_jid()), effects);
            self.end_remote_occupant(now, &client, &address, effects);
            self.notify_removal(now, &client, &address, effects);
        }
    }

    /// The room does not have this occupant, and the client does not know it yet.
    fn on_occupant_lost(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get(occupant_index) else { return };
        let client = occupant.client.clone();
        let address = occupant.address.clone();
        self.on_ended_by_room(now, occupant_index, effects);
        self.notify_removal(now, &client, &address, effects);
    }

    /// Notifies a client in the room's name that it is not in the room any more.
    fn notify_removal(&mut self, now: Now, client: &FullJid, address: &FullJid, effects: &mut Effects) {
        let presence = self_unavailable(address.to_jid(), client, &[SELF_PRESENCE, TECHNICAL_REMOVAL]);
        self.emit(now, AccountFact::PresenceReceived(&presence), effects);
        self.deliver_to_addressed(presence, effects);
    }

    /// 3.2: handles the response to a ping.
    fn on_self_ping_response(
        &mut self,
        now: Now,
        occupant_index: usize,
        response: &Stanza,
        effects: &mut Effects,
    ) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get_mut(occupant_index) else { return };
        let sent_at = response.id().and_then(|id| id.strip_prefix(ID_PREFIX)?.parse().ok());
        if !sent_at.is_some_and(|sent_at| occupant.awaits_response(sent_at)) {
            return;
        }
        let condition = if response.iq_type() == IqType::Error { condition_of(response) } else { None };
        match condition {
            None | Some(StanzaCondition::ServiceUnavailable | StanzaCondition::FeatureNotImplemented) => {
                occupant.ping_state = PingState::Idle;
                occupant.postpone_ping(now);
                if self.end_joining(occupant_index, effects) {
                    self.repeat_join(now, occupant_index, effects);
                }
            }
            Some(condition)
                if condition == StanzaCondition::ResourceConstraint || is_unreachable(response) =>
            {
                occupant.ping_after(now, PING_RETRY_INTERVAL);
            }
            // This includes `item-not-found`. This server knows of changed nicknames, so the room does not exist any
            // more, for example after a restart.
            Some(_) => self.on_occupant_lost(now, occupant_index, effects),
        }
        self.schedule_self_pings(now, effects);
    }

    /// Resends the join request of a client that the room has let in, because the response was lost. The client still
    /// waits for it. The history is limited to the time after the room's last stanza.
    fn repeat_join(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get_mut(occupant_index) else { return };
        let Some(resource) = self.resources.iter().find(|resource| resource.jid == occupant.client) else {
            return;
        };
        occupant.next_ping = now.monotonic + PING_RETRY_INTERVAL;
        let shown = resource.presence.as_ref().map(|presence| presence.stanza.clone());
        let mut presence =
            shown.unwrap_or_else(|| bare_presence(PresenceType::Available, occupant.client.to_jid()));
        let mut x = ElementBuilder::new("x", ns::MUC);
        let password = resource.room_password(occupant.address.bare()).unwrap_or_default();
        if !password.is_empty() {
            x = x.open("password", ns::MUC).text(password).close();
        }
        x = x.open("history", ns::MUC).attr("since", timestamp(occupant.last_received)).close();
        presence.remove(|child| child.is("x", ns::MUC));
        presence.push(&x.build());
        presence.set_to(Some(occupant.address.to_jid()));
        presence.set_id(Some(&format!("{ID_PREFIX}{}", now.monotonic)));
        self.route(presence, effects);
    }

    /// Pings the rooms that have been silent for too long.
    pub(super) fn send_self_pings(&mut self, now: Now, effects: &mut Effects) {
        let mut pings = Vec::new();
        for occupant in self
            .rooms
            .remote_occupants
            .occupants
            .iter_mut()
            .filter(|occupant| occupant.next_ping <= now.monotonic)
        {
            occupant.record_ping(now);
            let mut ping =
                Stanza::iq(IqType::Get, &format!("{ID_PREFIX}{}", now.monotonic)).with_from(&occupant.client);
            ping.set_to(Some(occupant.address.to_jid()));
            ping.push(&ElementBuilder::new("ping", ns::PING).build());
            pings.push(ping);
        }
        for ping in pings {
            self.route(ping, effects);
        }
        self.retry_leaves(now, effects);
        self.schedule_self_pings(now, effects);
    }

    fn schedule_self_pings(&self, now: Now, effects: &mut Effects) {
        let next = self.rooms.remote_occupants.occupants.iter().map(|occupant| occupant.next_ping);
        let next =
            next.chain(self.rooms.remote_occupants.pending_leaves.iter().filter_map(PendingLeave::due)).min();
        if let Some(next) = next {
            UserTimer::SelfPing.ensure(next.saturating_sub(now.monotonic), effects);
        }
    }
}

/// True for a stanza that a room sends only to its occupants.
fn is_for_occupants(stanza: &Stanza) -> bool {
    match stanza.kind() {
        StanzaKind::Message => stanza.message_type() == MessageType::Groupchat,
        StanzaKind::Presence => !stanza.is_error(),
        StanzaKind::Iq => false,
    }
}

fn condition_of(stanza: &Stanza) -> Option<StanzaCondition> {
    stanza.error().map(|error| error.condition)
}

fn is_unreachable(stanza: &Stanza) -> bool {
    matches!(
        condition_of(stanza),
        Some(StanzaCondition::RemoteServerNotFound | StanzaCondition::RemoteServerTimeout)
    )
}

/// True for the response to a stanza that the account has sent for its client.
fn is_ours(stanza: &Stanza) -> bool {
    stanza.id().is_some_and(|id| id.starts_with(ID_PREFIX))
}
