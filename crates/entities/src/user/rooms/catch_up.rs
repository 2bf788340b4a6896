//! Gives a client the messages of a room once, and in the order of the room's log. Each message names the one before
//! it. If that is not the last one that the client got, the message is dropped, and the account asks the room for
//! everything behind the client's position. The room answers page by page, as fast as the client takes them.

use super::asks::Asks;
use super::stays::has_no_room;
use crate::protocol::stay::{Signal, plain};
use crate::user::contacts::bare_presence;
use crate::user::received::Step;
use crate::user::sessions::Resource;
use crate::user::timer::Timer;
use crate::user::{Fact, User};
use stentor_engine::{Effects, Event, Key, Now};
use stentor_xmpp::{BareJid, FullJid, Jid, MessageType, PresenceType, Stanza, ns};

/// The id of questions to rooms, by which their errors are recognised.
const ID: &str = "stay-question";
/// Milliseconds of a tick, in which [`Asks`] counts.
const TICK: u64 = 1_000;
/// Ticks over which the questions of all accounts are spread after the loss of a member.
const SPREAD: usize = 4;

impl User {
    /// The client at `index` has attached to this user, which replaces a lost one. Asks its rooms what it has missed.
    pub(crate) fn ask_for_missed(&mut self, index: usize) {
        if let Some(resource) = self.resources.get(index) {
            doubt(&mut self.rooms.asks, resource, 0, true);
        }
    }

    /// A member was lost, and may have taken stanzas of rooms with it. `gave`: it had this account before.
    pub(crate) fn doubt_stays(&mut self, gave: bool) {
        let ticks = 2 + self.jid.as_str().bytes().map(usize::from).sum::<usize>() % SPREAD;
        for resource in &self.resources {
            doubt(&mut self.rooms.asks, resource, ticks as u8, gave);
        }
    }

    /// Called after each event. Sends the questions that are due.
    pub(super) fn ask_due(&mut self, effects: &mut Effects) {
        if self.rooms.asks.is_empty() || self.gathering.is_some() {
            return;
        }
        let (resources, limits) = (&self.resources, &self.hosts.limits);
        self.rooms.asks.send_due(|ask| {
            let Ok(room) = BareJid::parse(&ask.room) else { return true };
            let resource = resources.iter().find(|resource| resource.jid == ask.client);
            let stay = resource.and_then(|resource| resource.stay(&ask.room));
            let mut after = None;
            match resource.filter(|resource| resource.address_in(&ask.room).is_some()) {
                None => Self::leave_again(&ask.client, Key::Room(room.clone()), effects),
                Some(resource) if resource.request_to(&ask.room).is_some() => {}
                // A stream that waits to be resumed takes messages too, so that they can wake its client.
                Some(it) if it.has_room(limits) || it.session.is_none() && !it.is_behind(limits) => {
                    after = stay.and_then(|stay| stay.last);
                }
                Some(_) => return false,
            }
            let mut question = Stanza::message(MessageType::Normal).with_from(&ask.client).with_to(&room);
            question.set_id(Some(ID));
            let stay = stay.map_or(0, |stay| stay.id);
            Signal::Ask { stay, after, wants_changes: ask.wants_changes }.add_to(&mut question);
            effects.send(Key::Room(room), Event::Relay(question));
            true
        });
        if self.rooms.asks.start_tick() {
            Timer::RoomCatchUp.set(TICK, effects);
        }
    }

    /// Handles a message from a room, or from an address in it.
    pub(super) fn take_room_message(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> Step {
        let (room, signal) = (stanza.from().map_or("", Jid::bare), Signal::of(stanza));
        if stanza.is_error() && stanza.id() == Some(ID) {
            if !has_no_room(stanza) {
                // The room cannot be read. Its next message shows a gap, if there is one.
                stanza.to().into_iter().for_each(|client| self.rooms.asks.forget(client.as_str(), room));
            }
            return Step::TAKEN;
        }
        let index = self.named_resource(stanza);
        let resource = index.and_then(|index| self.resources.get_mut(index));
        let Some((index, resource)) = index.zip(resource) else {
            return self.take_without_stay(now, stanza, room, effects);
        };
        if let Some(Signal::Said { after, id }) = signal
            && resource.advance_stay(room, after, id.unwrap_or(after))
        {
            self.received_unwrapped(now, plain(stanza), effects);
            self.wake_if_held_up(now, stanza, effects);
            return Step::TAKEN;
        }
        let Some(stay) = resource.stay(room) else {
            return self.take_without_stay(now, stanza, room, effects);
        };
        match signal {
            // The client has missed the beginning of its stay. It gets the subject when it has entered again.
            None => {
                let is_groupchat = stanza.message_type() == MessageType::Groupchat;
                return Step::taken_if(stay.last.is_none() && is_groupchat);
            }
            Some(Signal::Last(last)) if last.is_some() && last == stay.last => {}
            Some(Signal::Said { .. } | Signal::Last(_)) => self.rooms.asks.note_gap(&resource.jid, room),
            Some(Signal::Page { stay: of, after, id, has_more }) if of == stay.id => {
                let is_whole = resource.advance_stay(room, after, id);
                let is_in = resource.address_in(room).is_some() && resource.request_to(room).is_none();
                if is_in {
                    self.rooms.asks.answered(&resource.jid, room, is_whole && !has_more);
                }
            }
            Some(Signal::Out(of)) if of == stay.id => self.take_out(now, index, stanza, room, effects),
            Some(_) => {}
        }
        Step::TAKEN
    }

    /// A room's message with a delay counts as history, and wakes nobody. But one that comes by catching up is new.
    fn wake_if_held_up(&mut self, now: Now, message: &Stanza, effects: &mut Effects) {
        if message.has_child("delay", ns::DELAY) && !self.is_of_blocked(message) {
            let mut live = plain(message);
            live.remove(|child| child.is("delay", ns::DELAY));
            self.tell_passed(now, &live, effects);
        }
    }

    /// Handles such a message for a client that has no stay in the room, or does not exist.
    fn take_without_stay(&mut self, now: Now, stanza: &Stanza, room: &str, effects: &mut Effects) -> Step {
        let resource = self.named_resource(stanza).and_then(|index| self.resources.get(index));
        let Some((signal, client)) = Signal::of(stanza).zip(stanza.to().and_then(Jid::to_full)) else {
            return Step::Continue;
        };
        match (signal, resource.map(|resource| resource.address_in(room).is_some())) {
            // The error removes the client from the room.
            (Signal::Said { .. }, None) => {
                self.tell(now, Fact::Undeliverable { message: stanza, room }, effects);
                self.pass_to_client(now, stanza, effects);
            }
            // The client entered before a restart, with a version of the server that had no stays.
            (Signal::Said { .. }, Some(true)) => self.pass_to_client(now, stanza, effects),
            (Signal::Said { .. } | Signal::Last(Some(_)), None | Some(false)) => {
                self.rooms.asks.note_gap(&client, room);
            }
            (Signal::Out(_), _) => self.rooms.asks.forget(client.as_str(), room),
            _ => {}
        }
        Step::TAKEN
    }

    /// The room does not know the stay of the client at `index`. Its answer has the elements for a presence that says so.
    fn take_out(&mut self, now: Now, index: usize, answer: &Stanza, room: &str, effects: &mut Effects) {
        let Some(resource) = self.resources.get(index) else { return };
        if let Some(request) = resource.request_to(room) {
            return self.enter_again(index, request, effects);
        }
        // Without the elements, this answers a question from the time when the client was entering.
        let is_removal = answer.has_child("x", ns::MUC_USER);
        match resource.address_in(room) {
            Some(address) if is_removal => {
                let removal = removal(address, &resource.jid, answer);
                self.pass_to_client(now, &removal, effects);
            }
            Some(_) if resource.stay(room).is_some_and(|stay| stay.last.is_some()) => return,
            _ => {}
        }
        self.end_stay(now, index, room, effects);
    }
}

fn doubt(asks: &mut Asks, resource: &Resource, ticks: u8, wants_changes: bool) {
    for stay in resource.heard.iter().flat_map(|heard| heard.iter()) {
        asks.doubt(&resource.jid, stay.room, ticks, wants_changes);
    }
}

/// The presence that tells a client that it is not in a room, with the elements of the room's answer.
fn removal(address: &Jid, client: &FullJid, answer: &Stanza) -> Stanza {
    let mut removal = bare_presence(PresenceType::Unavailable, address.clone()).with_to(client.to_jid());
    answer.children().for_each(|child| removal.push(&answer.element(child)));
    removal
}
