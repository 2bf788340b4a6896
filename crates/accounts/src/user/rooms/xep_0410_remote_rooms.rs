//! XEP-0410 MUC Self-Ping (Schrödinger's Chat), version 1.1.0, on behalf of clients: it checks whether they are still
//! in the rooms of other servers. The server pings a room after the connection to its server broke, and after a long
//! silence. If a client is not in the room any more, the server resends the client's join request, and the client
//! gets the messages that it missed. It is notified only if the room refuses the request. Rooms of this server check
//! their occupants themselves.

mod late_joins;
mod leaving;
mod occupants;
mod reflections;

pub(super) use occupants::RemoteOccupants;

use crate::user::User;
use crate::user::contacts::bare_presence;
use crate::user::feature::ProtocolFeature;
use crate::user::received::{FilterStep, ReceivedStanza};
use crate::user::sessions::Resource;
use crate::user::timer::UserTimer;
use leaving::PendingLeave;
use occupants::RemoteOccupant;
use stentor_engine::{Effects, EntityKey, Now};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::ConnectionLossNotice;
use stentor_entity_core::stanza::xep_0045_status::{absent, with_codes};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{FullJid, IqType, Jid, PresenceType, Stanza, StanzaCondition, StanzaKind, ns};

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
/// The prefix of the ids of stanzas that the server itself sends to rooms.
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
        let mut addresses =
            self.properties.iter().filter_map(|(name, _)| name.strip_prefix(ROOM_PROPERTY_PREFIX));
        addresses.any(|address| address.split_once('/').is_some_and(|(bare, _)| bare == room))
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
        let is_remote = matches!(self.hosts.entity_of(&address.to_jid()), Some(EntityKey::Domain(_)));
        if !is_remote {
            return;
        }
        let Some(resource) = self.resources.get_mut(index) else { return };
        let password = match presence.child("x", ns::MUC) {
            Some(x) => {
                resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{address}"), Some(""));
                x.child("password", ns::MUC).map(|password| password.text()).unwrap_or_default()
            }
            None => {
                let room = address.to_bare();
                let of_room = |(name, _): &(&str, &str)| {
                    let address =
                        name.strip_prefix(ROOM_PROPERTY_PREFIX).and_then(|address| address.split_once('/'));
                    address.is_some_and(|(bare, _)| bare == room.as_str())
                };
                let Some((_, password)) = resource.properties.iter().find(of_room) else { return };
                password.to_owned()
            }
        };
        resource.properties.set(&format!("{ROOM_PROPERTY_PREFIX}{address}"), Some(&password));
        let client = resource.jid.clone();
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

    /// A client leaves a room, or all of them.
    pub(crate) fn on_remote_leave(
        &mut self,
        now: Now,
        index: usize,
        at: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        if !self.rooms.remote_occupants.pending_leaves.is_empty() {
            self.rooms.remote_occupants.cancel_late_joins(&resource.jid, at);
        }
        if self.rooms.remote_occupants.is_empty() {
            return;
        }
        let is_left = |occupant: &RemoteOccupant| {
            occupant.client == resource.jid
                && at.is_none_or(|left| left.as_str() == occupant.address.as_str())
        };
        let left: Vec<RemoteOccupant> =
            self.rooms.remote_occupants.occupants.extract_if(.., |occupant| is_left(occupant)).collect();
        if left.is_empty() {
            return;
        }
        for occupant in left {
            resource.properties.set(&format!("{ROOM_PROPERTY_PREFIX}{}", occupant.address), None);
            resource.properties.set(&format!("{JOINING_PROPERTY_PREFIX}{}", occupant.address), None);
            self.rooms.remote_occupants.watch_leaving(Some(now), occupant.client, occupant.address);
        }
        self.record_leaving(effects);
        self.schedule_self_pings(now, effects);
    }

    fn leave_remote_at(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(RemoteOccupant { client, address, .. }) =
            self.rooms.remote_occupants.occupants.get(occupant_index)
        else {
            return;
        };
        let client = client.clone();
        let address = address.to_jid();
        if let Some(index) = self.resources.iter().position(|resource| resource.jid == client) {
            self.on_remote_leave(now, index, Some(&address), effects);
            self.rooms.remote_occupants.end_checks(client.as_str(), address.as_str());
            self.record_leaving(effects);
            if let Some(resource) = self.resources.get_mut(index) {
                resource.remove_directed(&address);
                resource.send_snapshot(effects);
            }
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
        self.on_late_join(now, stanza, effects);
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
        let room = from.to_bare();
        if stanza.kind() == StanzaKind::Presence
            && let Some(text) = self.rooms.remote_occupants.on_presence(&client, from, stanza.presence_type())
        {
            self.notify_limit(&text, effects);
        }
        for occupant in
            self.rooms.remote_occupants.occupants.iter_mut().filter(|occupant| occupant.client == client)
        {
            if occupant.address.to_bare() == room && !stanza.is_error() {
                occupant.last_received = now.unix;
                if !self.resources.iter().any(|resource| occupant.is_joining(resource)) {
                    occupant.next_ping = now.monotonic + SELF_PING_INTERVAL;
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
            PresenceType::Error if occupant.is_joined && is_unreachable(stanza) => {
                // The client is not notified of an outage, since the server brings it back into the room.
                occupant.next_ping = now.monotonic + PING_RETRY_INTERVAL;
                self.schedule_self_pings(now, effects);
                return true;
            }
            PresenceType::Error => {
                let client = occupant.client.clone();
                let address = occupant.address.clone();
                self.on_ended_by_room(now, occupant_index, effects);
                if is_ours(stanza) {
                    // XEP-0045 7.2.18: the client is not in the room any more, for technical reasons.
                    self.notify_occupant_left(&client, &address, &[110, 333], effects);
                    return true;
                }
            }
            _ => {
                // XEP-0045 7.1: a client's own presence comes last, after that of all other occupants.
                occupant.is_joined = true;
                occupant.next_ping = now.monotonic + SELF_PING_INTERVAL;
                let client = occupant.client.clone();
                let unseen = std::mem::take(&mut occupant.unseen);
                let room = occupant.address.to_bare();
                // These occupants left while the room could not be reached.
                let gone = unseen.iter().filter_map(|nick| room.with_resource(nick).ok());
                for address in gone {
                    self.notify_occupant_left(&client, &address, &[], effects);
                }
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
                occupant.next_ping = now.monotonic + RECONNECT_PING_DELAY;
            }
            self.schedule_self_pings(now, effects);
        }
    }

    /// Takes a client out of all remote rooms, because it has missed messages. It can join again, and fetch them.
    pub(super) fn leave_remote_rooms(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let Some(client) = self.resources.get(index).map(|resource| resource.jid.clone()) else { return };
        let remote_occupants = self
            .rooms
            .remote_occupants
            .occupants
            .iter()
            .enumerate()
            .filter(|(_, occupant)| occupant.client == client);
        let remote_occupants: Vec<(usize, FullJid)> = remote_occupants
            .map(|(occupant_index, occupant)| (occupant_index, occupant.address.clone()))
            .collect();
        for (occupant_index, address) in remote_occupants.into_iter().rev() {
            let presence = bare_presence(PresenceType::Unavailable, client.to_jid());
            self.route(presence.with_to(address.to_jid()), effects);
            self.leave_remote_at(now, occupant_index, effects);
            self.notify_occupant_left(&client, &address, &[110, 333], effects);
        }
    }

    /// Notifies a client that the occupant with this address is not in the room any more.
    fn notify_occupant_left(
        &mut self,
        client: &FullJid,
        address: &FullJid,
        codes: &[u16],
        effects: &mut Effects,
    ) {
        let x = with_codes(absent(), codes);
        let presence = bare_presence(PresenceType::Unavailable, address.to_jid()).with_to(client.to_jid());
        self.deliver_to_addressed(presence.with(&x.build()), effects);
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
        let condition = if response.iq_type() == IqType::Error { condition_of(response) } else { None };
        match condition {
            None | Some(StanzaCondition::ServiceUnavailable | StanzaCondition::FeatureNotImplemented) => {
                occupant.next_ping = now.monotonic + SELF_PING_INTERVAL;
                if self.end_joining(occupant_index, effects) {
                    // The room has let the client in, but its response was lost.
                    self.rejoin_remote(now, occupant_index, effects);
                }
            }
            Some(condition)
                if condition == StanzaCondition::ResourceConstraint || is_unreachable(response) =>
            {
                occupant.next_ping = now.monotonic + PING_RETRY_INTERVAL;
            }
            // This includes `item-not-found`. This server knows of changed nicknames, so the room does not exist any
            // more, for example after a restart.
            Some(_) => self.rejoin_remote(now, occupant_index, effects),
        }
        self.schedule_self_pings(now, effects);
    }

    /// Resends a client's join request. The room sends the messages since the last stanza that was received from it.
    fn rejoin_remote(&mut self, now: Now, occupant_index: usize, effects: &mut Effects) {
        let Some(occupant) = self.rooms.remote_occupants.occupants.get_mut(occupant_index) else { return };
        let Some(resource) = self.resources.iter().find(|resource| resource.jid == occupant.client) else {
            return;
        };
        occupant.next_ping = now.monotonic + PING_RETRY_INTERVAL;
        occupant.unseen.append(&mut occupant.others);
        let shown = resource.presence.as_ref().map(|presence| presence.stanza.clone());
        let mut presence =
            shown.unwrap_or_else(|| bare_presence(PresenceType::Available, occupant.client.to_jid()));
        let mut x = ElementBuilder::new("x", ns::MUC);
        let password = resource
            .properties
            .get(&format!("{ROOM_PROPERTY_PREFIX}{}", occupant.address))
            .unwrap_or_default();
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
            occupant.next_ping = now.monotonic + PING_RETRY_INTERVAL;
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
