//! XEP-0410 MUC Self-Ping (Schrödinger's Chat), version 1.1.0, on behalf of clients: it checks whether they are still
//! in the rooms of other servers. The server asks a room after the connection to its server broke, and after a long
//! silence. If a client is not in the room any more, the server repeats the client's request to enter, and the client
//! gets the messages that it missed. It is notified only if the room refuses the request. Rooms of this server check
//! their occupants themselves.

mod leaving;
mod reflections;
mod seats;

pub(super) use seats::Seats;

use crate::protocol::{Internal, remote::Broken};
use crate::stanza::xep_0045_status::{absent, with_codes};
use crate::stanza::xep_0203_delay::timestamp;
use crate::user::User;
use crate::user::contacts::bare_presence;
use crate::user::feature::Feature;
use crate::user::received::{Received, Step};
use crate::user::timer::Timer;
use leaving::Left;
use seats::Seat;
use stentor_engine::{Effects, Key, Now};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, FullJid, IqType, Jid, Kind, PresenceType, Stanza, ns};

pub(crate) const FEATURE: Feature = Feature {
    records: &[(leaving::RECORD, |user, record| user.rooms.seats.recover_leaving(record))],
    is_idle: |user| user.rooms.seats.left.iter().all(|left| left.due().is_none()),
    on_timer: |user, now, timer, effects| {
        if timer == Timer::SelfPing {
            user.ask_rooms(now, effects);
        }
    },
    ..Feature::named("XEP-0410", "MUC Self-Ping (Schrödinger's Chat)", "1.1.0")
};

/// The prefix of the switches that remember a client's rooms. The address in the room follows. The value is the
/// password with which the client entered.
const SWITCH: &str = "room ";
/// The same for rooms that have not answered the client's request to enter.
const ENTERING: &str = "entering ";
/// The prefix of the ids of stanzas that the server itself sends to rooms.
const ID: &str = "still-in-";
/// Milliseconds of silence after which the room is asked (3.1).
const SILENT: u64 = 15 * 60_000;
/// Milliseconds after which an unanswered question is repeated.
const AGAIN: u64 = 60_000;
/// Milliseconds between the loss of a connection and the question. The other server may be restarting.
const BROKEN: u64 = 10_000;
/// Rooms of one account that are checked.
const SEATS_MAX: usize = 1_000;

impl User {
    /// A client sends directed presence. With it, it may enter a room of another server, or change its nickname
    /// there.
    pub(crate) fn takes_seat(&mut self, now: Now, index: usize, presence: &Stanza, effects: &mut Effects) {
        let Some(address) = presence.to().and_then(Jid::to_full) else { return };
        let is_remote = matches!(self.hosts.entity_of(&address.to_jid()), Some(Key::Domain(_)));
        let Some(resource) = self.resources.get_mut(index).filter(|_| is_remote) else { return };
        let password = match presence.child("x", ns::MUC) {
            Some(x) => {
                resource.switches.set(&format!("{ENTERING}{address}"), Some(""));
                x.child("password", ns::MUC).map(|password| password.text()).unwrap_or_default()
            }
            None => {
                let room = address.to_bare();
                let of_room = |(name, _): &(&str, &str)| {
                    let address = name.strip_prefix(SWITCH).and_then(|address| address.split_once('/'));
                    address.is_some_and(|(of, _)| of == room.as_str())
                };
                let Some((_, password)) = resource.switches.iter().find(of_room) else { return };
                password.to_owned()
            }
        };
        resource.switches.set(&format!("{SWITCH}{address}"), Some(&password));
        if self.rooms.seats.add(now, &resource.jid, &address, false) {
            self.schedule_rooms(now, effects);
        } else {
            let text = format!(
                "The limit of rooms on other servers that the server watches for your clients is {SEATS_MAX}. \
                 After an outage, you have to enter {} again yourself.",
                address.bare()
            );
            self.tell_of_limit(&text, effects);
        }
    }

    /// Starts to check every client that is in such a room, according to its switches.
    pub(crate) fn find_seats(&mut self, now: Now, is_in: bool, effects: &mut Effects) {
        for resource in &self.resources {
            for (name, _) in resource.switches.iter() {
                let Some(address) = name.strip_prefix(SWITCH).and_then(|of| FullJid::parse(of).ok()) else {
                    continue;
                };
                self.rooms.seats.add(now, &resource.jid, &address, is_in);
            }
        }
        self.schedule_rooms(now, effects);
    }

    /// A client leaves a room, or all of them.
    pub(crate) fn leaves_seat(&mut self, now: Now, index: usize, at: Option<&Jid>, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index).filter(|_| !self.rooms.seats.is_empty()) else {
            return;
        };
        let is_left = |seat: &Seat| {
            seat.client == resource.jid && at.is_none_or(|left| left.as_str() == seat.address.as_str())
        };
        let left: Vec<Seat> = self.rooms.seats.seats.extract_if(.., |seat| is_left(seat)).collect();
        if left.is_empty() {
            return;
        }
        for seat in left {
            resource.switches.set(&format!("{SWITCH}{}", seat.address), None);
            resource.switches.set(&format!("{ENTERING}{}", seat.address), None);
            self.rooms.seats.watch_leaving(Some(now), seat.client, seat.address);
        }
        self.record_leaving(effects);
        self.schedule_rooms(now, effects);
    }

    fn leaves_at(&mut self, now: Now, place: usize, effects: &mut Effects) {
        let Some(Seat { client, address, .. }) = self.rooms.seats.seats.get(place) else { return };
        let (client, address) = (client.clone(), address.to_jid());
        if let Some(index) = self.resources.iter().position(|resource| resource.jid == client) {
            self.leaves_seat(now, index, Some(&address), effects);
            self.rooms.seats.end_checks(client.as_str(), address.as_str());
            self.record_leaving(effects);
            if let Some(resource) = self.resources.get_mut(index) {
                resource.forget_directed(&address);
                resource.show(effects);
            }
        }
    }

    /// Notes a stanza that may come from such a room, and takes those that are only for the server.
    pub(crate) fn watch_remote_rooms(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, .. } = received;
        self.note_reflection(now, stanza, effects);
        self.note_leaving(stanza);
        let Some(from) = stanza.from().filter(|_| !self.rooms.seats.is_empty()) else {
            return Step::Continue;
        };
        if stanza.kind() == Kind::Message && Broken::is_in(stanza) {
            self.doubt_seats(now, Some(from.domain()), effects);
            return Step::TAKEN;
        }
        let Some(client) = stanza.to().and_then(Jid::to_full) else { return Step::Continue };
        let room = from.to_bare();
        if stanza.kind() == Kind::Presence
            && let Some(text) = self.rooms.seats.note(&client, from, stanza.presence_type())
        {
            self.tell_of_limit(&text, effects);
        }
        for seat in self.rooms.seats.seats.iter_mut().filter(|seat| seat.client == client) {
            if seat.address.to_bare() == room && !stanza.is_error() {
                seat.heard = now.unix;
                if !self.resources.iter().any(|resource| seat.is_entered_by(resource)) {
                    seat.ask = now.monotonic + SILENT;
                }
            }
        }
        let is_own = |seat: &Seat| seat.client == client && seat.address.as_str() == from.as_str();
        let Some(place) = self.rooms.seats.seats.iter().position(is_own) else { return Step::Continue };
        match stanza.kind() {
            Kind::Iq if is_ours(stanza) => {
                self.room_answers(now, place, stanza, effects);
                Step::TAKEN
            }
            Kind::Presence => Step::taken_if(self.room_shows(now, place, stanza, effects)),
            Kind::Message | Kind::Iq => Step::Continue,
        }
    }

    /// True for the presence of another occupant, in a room that has let the recipient in.
    pub(super) fn changes_occupants(&self, presence: &Stanza) -> bool {
        let Some((from, to)) = presence.from().zip(presence.to()) else { return false };
        let is_of = |seat: &&Seat| seat.client.as_str() == to.as_str() && seat.address.bare() == from.bare();
        let mut seats = self.rooms.seats.seats.iter().filter(is_of).peekable();
        let is_anothers = |seat: &Seat| {
            seat.address.as_str() != from.as_str() && !self.resources.iter().any(|it| seat.is_entered_by(it))
        };
        matches!(presence.presence_type(), PresenceType::Available | PresenceType::Unavailable)
            && seats.peek().is_some()
            && seats.all(is_anothers)
    }

    /// Handles the client's own presence in the room. Returns true if no later step may see it.
    fn room_shows(&mut self, now: Now, place: usize, stanza: &Stanza, effects: &mut Effects) -> bool {
        self.note_echo(now, place, stanza, effects);
        let Some(seat) = self.rooms.seats.seats.get_mut(place) else { return false };
        match stanza.presence_type() {
            // The room answers in order. So this ends an earlier stay, and the answer to the request follows.
            PresenceType::Unavailable if self.resources.iter().any(|it| seat.is_entered_by(it)) => {
                self.deliver_to_named(stanza.clone(), effects);
                return true;
            }
            PresenceType::Unavailable => self.leaves_at(now, place, effects),
            PresenceType::Error if seat.is_in && is_unreachable(stanza) => {
                // The client is not notified of an outage, since the server brings it back into the room.
                seat.ask = now.monotonic + AGAIN;
                self.schedule_rooms(now, effects);
                return true;
            }
            PresenceType::Error => {
                let (client, address) = (seat.client.clone(), seat.address.clone());
                self.leaves_at(now, place, effects);
                if is_ours(stanza) {
                    // XEP-0045 7.2.18: the client is not in the room any more, for technical reasons.
                    self.show_gone(&client, &address, &[110, 333], effects);
                    return true;
                }
            }
            _ => {
                // XEP-0045 7.1: a client's own presence comes last, after that of all other occupants.
                (seat.is_in, seat.ask) = (true, now.monotonic + SILENT);
                let (client, unseen) = (seat.client.clone(), std::mem::take(&mut seat.unseen));
                let room = seat.address.to_bare();
                // These occupants left while the room could not be reached.
                let gone = unseen.iter().filter_map(|nick| room.with_resource(nick).ok());
                gone.for_each(|address| self.show_gone(&client, &address, &[], effects));
                self.end_entering(place, effects);
            }
        }
        false
    }

    /// The client at this place waits no longer for the answer to its request to enter. Returns whether it did.
    fn end_entering(&mut self, place: usize, effects: &mut Effects) -> bool {
        let Some(seat) = self.rooms.seats.seats.get(place) else { return false };
        let Some(resource) = self.resources.iter_mut().find(|it| seat.is_entered_by(it)) else {
            return false;
        };
        resource.switches.set(&format!("{ENTERING}{}", seat.address), None);
        resource.show(effects);
        true
    }

    /// A connection to this domain has broken, or any connection may have. Its rooms are asked soon.
    pub(crate) fn doubt_seats(&mut self, now: Now, domain: Option<&str>, effects: &mut Effects) {
        if !self.rooms.seats.is_empty() {
            let is_of = |seat: &&mut Seat| domain.is_none_or(|domain| seat.address.domain() == domain);
            let seats = self.rooms.seats.seats.iter_mut().filter(is_of);
            seats.for_each(|seat| seat.ask = now.monotonic + BROKEN);
            self.schedule_rooms(now, effects);
        }
    }

    /// Takes a client out of all these rooms, because it has missed messages. It can enter again, and fetch them.
    pub(super) fn unseat(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let Some(client) = self.resources.get(index).map(|resource| resource.jid.clone()) else { return };
        let seats = self.rooms.seats.seats.iter().enumerate().filter(|(_, seat)| seat.client == client);
        let seats: Vec<(usize, FullJid)> = seats.map(|(place, seat)| (place, seat.address.clone())).collect();
        for (place, address) in seats.into_iter().rev() {
            let presence = bare_presence(PresenceType::Unavailable, client.to_jid());
            self.route(presence.with_to(address.to_jid()), effects);
            self.leaves_at(now, place, effects);
            self.show_gone(&client, &address, &[110, 333], effects);
        }
    }

    /// Notifies a client that the occupant with this address is not in the room any more.
    fn show_gone(&mut self, client: &FullJid, address: &FullJid, codes: &[u16], effects: &mut Effects) {
        let x = with_codes(absent(), codes);
        let told = bare_presence(PresenceType::Unavailable, address.to_jid()).with_to(client.to_jid());
        self.deliver_to_named(told.with(&x.build()), effects);
    }

    /// 3.2: handles the answer to a ping.
    fn room_answers(&mut self, now: Now, place: usize, answer: &Stanza, effects: &mut Effects) {
        let Some(seat) = self.rooms.seats.seats.get_mut(place) else { return };
        let condition = condition_of(answer).filter(|_| answer.iq_type() == IqType::Error);
        match condition {
            None | Some(Condition::ServiceUnavailable | Condition::FeatureNotImplemented) => {
                seat.ask = now.monotonic + SILENT;
                if self.end_entering(place, effects) {
                    // The room has let the client in, but its answer was lost.
                    self.enters_again(now, place, effects);
                }
            }
            Some(condition) if condition == Condition::ResourceConstraint || is_unreachable(answer) => {
                seat.ask = now.monotonic + AGAIN;
            }
            // This includes `item-not-found`. This server knows of changed nicknames, so the room does not exist any
            // more, for example after a restart.
            Some(_) => self.enters_again(now, place, effects),
        }
        self.schedule_rooms(now, effects);
    }

    /// Repeats a client's request to enter. The room sends the messages since it was last heard.
    fn enters_again(&mut self, now: Now, place: usize, effects: &mut Effects) {
        let Some(seat) = self.rooms.seats.seats.get_mut(place) else { return };
        let Some(resource) = self.resources.iter().find(|resource| resource.jid == seat.client) else {
            return;
        };
        seat.ask = now.monotonic + AGAIN;
        seat.unseen.append(&mut seat.others);
        let shown = resource.presence.as_ref().map(|presence| presence.stanza.clone());
        let mut presence =
            shown.unwrap_or_else(|| bare_presence(PresenceType::Available, seat.client.to_jid()));
        let mut x = ElementBuilder::new("x", ns::MUC);
        let password = resource.switches.get(&format!("{SWITCH}{}", seat.address)).unwrap_or_default();
        if !password.is_empty() {
            x = x.open("password", ns::MUC).text(password).close();
        }
        x = x.open("history", ns::MUC).attr("since", timestamp(seat.heard)).close();
        presence.remove(|child| child.is("x", ns::MUC));
        presence.push(&x.build());
        presence.set_to(Some(seat.address.to_jid()));
        presence.set_id(Some(&format!("{ID}{}", now.monotonic)));
        self.route(presence, effects);
    }

    /// Asks the rooms that have been silent for too long.
    pub(super) fn ask_rooms(&mut self, now: Now, effects: &mut Effects) {
        self.rooms.seats.due = None;
        let mut pings = Vec::new();
        for seat in self.rooms.seats.seats.iter_mut().filter(|seat| seat.ask <= now.monotonic) {
            seat.ask = now.monotonic + AGAIN;
            let mut ping = Stanza::iq(IqType::Get, &format!("{ID}{}", now.monotonic)).with_from(&seat.client);
            ping.set_to(Some(seat.address.to_jid()));
            ping.push(&ElementBuilder::new("ping", ns::PING).build());
            pings.push(ping);
        }
        pings.into_iter().for_each(|ping| self.route(ping, effects));
        self.repeat_leaving(now, effects);
        self.schedule_rooms(now, effects);
    }

    fn schedule_rooms(&mut self, now: Now, effects: &mut Effects) {
        let next = self.rooms.seats.seats.iter().map(|seat| seat.ask);
        let next = next.chain(self.rooms.seats.left.iter().filter_map(Left::due)).min();
        if let Some(next) = next.filter(|next| self.rooms.seats.due.is_none_or(|due| *next < due)) {
            self.rooms.seats.due = Some(next);
            Timer::SelfPing.set(next.saturating_sub(now.monotonic), effects);
        }
    }
}

fn condition_of(stanza: &Stanza) -> Option<Condition> {
    stanza.error().map(|error| error.condition)
}

fn is_unreachable(stanza: &Stanza) -> bool {
    matches!(condition_of(stanza), Some(Condition::RemoteServerNotFound | Condition::RemoteServerTimeout))
}

/// True for the answer to a stanza that the account has sent for its client.
fn is_ours(stanza: &Stanza) -> bool {
    stanza.id().is_some_and(|id| id.starts_with(ID))
}
