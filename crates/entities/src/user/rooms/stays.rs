//! The stays of clients in rooms of this server. Each request to enter begins a stay with a new id. The room names that
//! id in the client's own presence, so the end of an earlier stay is never taken for the end of the current one.
//!
//! A stay is *entering* while its request is kept in a switch of the resource. It is *leaving* once the client has no
//! directed presence in the room. In both states the account repeats itself until the room has answered
//! ([`catch_up`](super::catch_up)).

use crate::protocol::stay::{Signal, plain};
use crate::stanza::xep_0045_status as status;
use crate::user::User;
use crate::user::contacts::bare_presence;
use crate::user::received::{Received, Step};
use crate::user::sessions::Resource;
use std::sync::Arc;
use stentor_engine::{Effects, Event, Key, Now, Stay};
use stentor_xmpp::{Condition, FullJid, Jid, Kind, PresenceType, Stanza, ns};

/// The prefix of the switches with requests to enter. The room's address follows.
const REQUEST: &str = "enters ";
/// Bytes of a request that is kept. The room refuses smaller ones already.
const REQUEST_BYTES_MAX: usize = 16 * 1024;

impl Resource {
    /// Its stay in this room.
    pub(super) fn stay(&self, room: &str) -> Option<Stay<'_>> {
        self.heard.as_ref()?.get(room)
    }

    /// Moves its stay in this room from one position to the next. Returns false if it is not at `after`.
    pub(super) fn advance_stay(&mut self, room: &str, after: &str, to: &str) -> bool {
        self.heard.as_mut().is_some_and(|heard| heard.advance(room, after, to))
    }

    fn set_position(&mut self, room: &str, last: Option<&str>) {
        self.heard.iter_mut().for_each(|heard| heard.set_last(room, last));
    }

    /// Its address in this room. `None` if it has left.
    pub(crate) fn address_in(&self, room: &str) -> Option<&Jid> {
        self.directed.as_ref()?.iter().find(|to| to.bare() == room)
    }

    /// Its request to enter this room, if that has no answer yet.
    pub(super) fn request_to(&self, room: &str) -> Option<Stanza> {
        Stanza::parse(self.switches.get(&format!("{REQUEST}{room}"))?).ok()
    }

    fn set_request(&mut self, room: &str, request: Option<&Stanza>) {
        let text = request.map(|request| String::from_utf8_lossy(&request.to_bytes()).into_owned());
        self.switches.set(&format!("{REQUEST}{room}"), text.as_deref());
    }

    /// Makes this its only address in the room. Returns whether that is a change.
    fn set_address(&mut self, room: &str, address: Option<&Jid>) -> bool {
        let known = self.directed.iter().flat_map(|directed| directed.iter());
        if known.filter(|to| to.bare() == room).eq(address) {
            return false;
        }
        let directed = Arc::make_mut(self.directed.get_or_insert_default());
        directed.retain(|to| to.bare() != room);
        directed.extend(address.cloned());
        true
    }
}

impl User {
    /// True for a room of this server, and for an address in it.
    fn is_room(&self, address: &Jid) -> bool {
        address.local().is_some() && self.hosts.has_rooms(address.domain())
    }

    /// The client at `index` sends directed presence. If that goes to a room, it begins, changes or ends a stay, and gets
    /// the id of the stay.
    pub(crate) fn name_stay(&mut self, now: Now, index: usize, stanza: &mut Stanza, effects: &mut Effects) {
        let Some(to) = stanza.to().filter(|to| self.is_room(to)).cloned() else {
            // The parser's note is only for the rooms of this server.
            if status::codes(stanza) == [status::OTHER_NICKNAME] {
                stanza.remove(|child| child.is("x", ns::MUC_USER));
            }
            return;
        };
        let Some(resource) = self.resources.get_mut(index) else { return };
        let (room, client) = (to.bare(), resource.jid.clone());
        if stanza.presence_type() == PresenceType::Unavailable {
            if resource.stay(room).is_some() {
                resource.set_request(room, None);
                let is_moved = resource.set_address(room, None);
                self.show_stays(now, index, is_moved, effects);
                self.rooms.asks.expect(&client, room);
            }
        } else if to.is_bare() || stanza.size() > REQUEST_BYTES_MAX {
            // The room refuses it.
        } else if stanza.has_child("x", ns::MUC) {
            self.begin_stay(index, stanza, effects);
        } else if let Some(id) = resource.stay(room).map(|stay| stay.id) {
            if let Some(join) = resource.request_to(room).and_then(|request| request.child("x", ns::MUC)) {
                // If the request has to be repeated, it shows the client as it is now.
                let mut request = stanza.clone();
                request.push(&join);
                resource.set_request(room, Some(&request));
                resource.show(effects);
            }
            Signal::Stay(id).add_to(stanza);
        }
    }

    fn begin_stay(&mut self, index: usize, request: &mut Stanza, effects: &mut Effects) {
        let id = self.next_attachment();
        let Some((resource, to)) = self.resources.get_mut(index).zip(request.to().cloned()) else { return };
        if !resource.heard.get_or_insert_default().begin(to.bare(), id) {
            return;
        }
        if resource.address_in(to.bare()).is_none() {
            resource.set_address(to.bare(), Some(&to));
        }
        resource.set_request(to.bare(), Some(request));
        resource.show(effects);
        self.rooms.asks.expect(&resource.jid, to.bare());
        Signal::Stay(id).add_to(request);
    }

    /// The request of the client at `index` was lost, or the room's answer was. Repeats it, for a new stay.
    pub(super) fn enter_again(&mut self, index: usize, mut request: Stanza, effects: &mut Effects) {
        self.begin_stay(index, &mut request, effects);
        self.relay_or_refuse(index, request, effects);
    }

    /// The client at `index` becomes unavailable, and so leaves all its rooms.
    pub(crate) fn leaves_stays(&mut self, index: usize) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let stays = resource.heard.iter().flat_map(|heard| heard.iter());
        for room in stays.map(|stay| stay.room.to_owned()).collect::<Vec<_>>() {
            resource.set_request(&room, None);
            self.rooms.asks.expect(&resource.jid, &room);
        }
    }

    /// Tells a room once more that a client has left.
    pub(super) fn leave_again(client: &FullJid, room: Key, effects: &mut Effects) {
        let leave = bare_presence(PresenceType::Unavailable, client.to_jid()).with_to(room.jid());
        effects.send(room, Event::Relay(leave));
    }

    /// Forgets the stay of the client at `index` in this room.
    pub(super) fn end_stay(&mut self, now: Now, index: usize, room: &str, effects: &mut Effects) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        resource.heard.iter_mut().for_each(|heard| heard.end(room));
        resource.set_request(room, None);
        let is_moved = resource.set_address(room, None);
        self.rooms.asks.forget(resource.jid.as_str(), room);
        self.show_stays(now, index, is_moved, effects);
    }

    /// Hands changed stays to the session. `is_moved`: an address in a room has changed too.
    fn show_stays(&mut self, now: Now, index: usize, is_moved: bool, effects: &mut Effects) {
        self.resources.get(index).into_iter().for_each(|resource| resource.show(effects));
        if is_moved {
            self.record_online(now, index, true, effects);
        }
    }

    /// True if this address is in a room in which the client at `index` has a stay.
    fn has_stay_at(&self, index: usize, address: &Jid) -> bool {
        self.resources.get(index).is_some_and(|resource| resource.stay(address.bare()).is_some())
    }

    /// Takes the stanzas of a room that concern a client's stay. Those that the client is to get pass through all steps
    /// again, without their [`Signal`].
    pub(crate) fn follow_stay(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, .. } = received;
        let from = stanza.from().filter(|from| self.is_room(from));
        let Some((from, to)) = from.zip(stanza.to()).filter(|(_, to)| !to.is_bare()) else {
            return Step::Continue;
        };
        let signal = match stanza.kind() {
            Kind::Iq => return Step::Continue,
            Kind::Message => return self.take_room_message(now, stanza, effects),
            Kind::Presence => Signal::of(stanza),
        };
        let Some(signal) = signal else { return self.take_room_presence(now, stanza, from.bare(), effects) };
        match self.named_resource(stanza).filter(|index| self.has_stay_at(*index, from)) {
            Some(index) => self.take_own_presence(now, index, stanza, signal, effects),
            // It is about an earlier client with this address.
            None if stanza.presence_type() == PresenceType::Unavailable && !is_renaming(stanza) => {
                self.rooms.asks.forget(to.as_str(), from.bare());
                self.pass_to_client(now, stanza, effects);
            }
            None => {}
        }
        Step::TAKEN
    }

    /// Takes a room's probe, and an error that does not come from the room itself.
    fn take_room_presence(&mut self, now: Now, stanza: &Stanza, room: &str, effects: &mut Effects) -> Step {
        if !matches!(stanza.presence_type(), PresenceType::Probe | PresenceType::Error) {
            return Step::Continue;
        }
        let index = self.named_resource(stanza);
        let resource = index.and_then(|index| self.resources.get(index));
        let Some((index, resource)) = index.zip(resource.filter(|it| it.stay(room).is_some())) else {
            return Step::Continue;
        };
        let is_leaving = resource.address_in(room).is_none();
        match stanza.presence_type() {
            PresenceType::Probe if !is_leaving => {
                let mut answer = bare_presence(PresenceType::Available, resource.jid.to_jid());
                answer.set_to(stanza.from().cloned());
                answer.set_id(stanza.id());
                self.route(answer, effects);
                Step::TAKEN
            }
            PresenceType::Error if is_leaving || resource.request_to(room).is_some() => {
                let has_no_room = has_no_room(stanza);
                if has_no_room {
                    self.rooms.asks.hasten(&resource.jid, room);
                } else if is_leaving || resource.stay(room).is_some_and(|stay| stay.last.is_none()) {
                    self.end_stay(now, index, room, effects);
                }
                Step::taken_if(has_no_room)
            }
            // One of several attempts was refused, and another one has succeeded.
            _ => Step::taken_if(has_no_room(stanza) && stanza.has_child("x", ns::MUC)),
        }
    }

    /// Handles the room's presence about the client at `index` itself.
    fn take_own_presence(
        &mut self,
        now: Now,
        index: usize,
        stanza: &Stanza,
        signal: Signal<'_>,
        effects: &mut Effects,
    ) {
        let Some((resource, from)) = self.resources.get_mut(index).zip(stanza.from()) else { return };
        let room = from.bare();
        let (is_leaving, is_entering) =
            (resource.address_in(room).is_none(), resource.request_to(room).is_some());
        let Some(stay) = resource.stay(room) else { return };
        let (current, has_begun) = (stay.id, stay.last.is_some());
        let is_gone = stanza.presence_type() == PresenceType::Unavailable;
        let mut is_moved = false;
        match signal {
            Signal::Welcome { stay: id, position } => {
                resource.set_position(room, Some(position));
                if id == current && !is_leaving {
                    resource.set_request(room, None);
                    is_moved = resource.set_address(room, Some(from));
                    self.rooms.asks.forget(resource.jid.as_str(), room);
                }
            }
            Signal::Refusal { stay: id, kept } if id == current && is_entering => {
                let Some(kept) = kept.filter(|_| has_begun) else {
                    let client = resource.jid.clone();
                    self.end_stay(now, index, room, effects);
                    if kept.is_some() {
                        // The room has missed the end of an earlier stay.
                        self.rooms.asks.expect(&client, room);
                    }
                    return self.pass_to_client(now, stanza, effects);
                };
                resource.heard.get_or_insert_default().begin(room, kept);
                resource.set_request(room, None);
            }
            // The client has missed the beginning of its stay, and enters again.
            Signal::Stay(id) if !has_begun && id == current && is_entering => return,
            Signal::Stay(id) if is_gone && !is_renaming(stanza) => {
                if id == current || is_leaving {
                    self.pass_to_client(now, stanza, effects);
                    return self.end_stay(now, index, room, effects);
                }
                // The stay before the one that the client has asked for is over.
                if is_entering {
                    resource.set_position(room, None);
                }
            }
            Signal::Stay(id) if id == current && !is_gone && !is_leaving => {
                is_moved = resource.set_address(room, Some(from));
                if !is_moved {
                    return self.pass_to_client(now, stanza, effects);
                }
            }
            _ => return self.pass_to_client(now, stanza, effects),
        }
        // The session must not take the client for an occupant before it has this presence.
        self.pass_to_client(now, stanza, effects);
        self.show_stays(now, index, is_moved, effects);
    }

    /// Handles a room's stanza like any other.
    pub(super) fn pass_to_client(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) {
        self.received(now, plain(stanza), false, effects);
    }
}

/// True for the `unavailable` of a nickname that an occupant changes (XEP-0045 7.6).
fn is_renaming(presence: &Stanza) -> bool {
    crate::stanza::xep_0045_status::codes(presence).contains(&303)
}

/// True for the error with which the server refuses a stanza while a queue is full, or a room moves.
pub(super) fn has_no_room(error: &Stanza) -> bool {
    error.error().is_some_and(|error| error.condition == Condition::ResourceConstraint)
}
