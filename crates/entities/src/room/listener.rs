//! The trait of a room's listeners, and the room's calls to them.

use super::requests::Request;
use super::{Admission, Fact, InRoom, Room, Subscribers};
use crate::listeners::each_of_room as each;
use crate::stanza::answer::{Answer, Answered};
use crate::state::{Verdict, is_named, timer_of};
use crate::transfer::{Stage, Taken};
use crate::user::Recover;
use std::any::TypeId;
use stentor_engine::{Effects, Now, Record};
use stentor_transfer::Piece;
use stentor_xml::Element;
use stentor_xmpp::{Jid, Stanza, StanzaError};

/// A feature of rooms. A value of the type is its state for one room.
pub(crate) trait Listener: Default + Send + 'static {
    /// The names of its records in the collection `room`, which arrive with the room.
    const RECORDS: &[(&str, Recover<Self>)] = &[];
    /// Its own collections, for an export.
    const EXPORTED: &[Stage] = &[];
    /// True if its state stays when the room's data is erased.
    const OUTLIVES_ROOM: bool = false;

    /// Something has happened.
    fn hear(_: &mut InRoom<'_, Self>, _: Fact<'_>) {}

    /// May refuse a request to enter or to create the room, or let it wait. The sender is not banned.
    fn admit(_: &mut InRoom<'_, Self>, _request: &Stanza, _: &mut Admission) -> Verdict {
        Verdict::Pass
    }

    /// May change or refuse an occupant's message, or let it wait. The occupant has the right to send it.
    fn vet(_: &mut InRoom<'_, Self>, _: &mut Stanza) -> Verdict {
        Verdict::Pass
    }

    /// True while a stanza of this sender has to wait, after [`Verdict::Wait`].
    fn waits_for(&self, _sender: &Jid) -> bool {
        false
    }

    /// True if nothing would be lost with its state. Only then may the room be unloaded.
    fn is_idle(&self) -> bool {
        true
    }

    /// May take an IQ, or a message from a bare address, before the room reads it, also if the room does not exist.
    fn take(_: &mut InRoom<'_, Self>, _: &Stanza) -> bool {
        false
    }

    /// May answer a request with this sender and payload, which the room does not know.
    fn answer(
        _: &mut InRoom<'_, Self>,
        _: &Stanza,
        _: &Jid,
        _: &Element,
    ) -> Option<Result<Answer, StanzaError>> {
        None
    }

    /// A field of the room's information for this viewer: its name and its values.
    fn describe(_: &InRoom<'_, Self>, _: &Jid) -> Option<(&'static str, Vec<String>)> {
        None
    }

    /// Its timer with this number has run out.
    fn go_on(_: &mut InRoom<'_, Self>, _timer: u64) {}

    /// May store an imported piece.
    fn import(_: &mut InRoom<'_, Self>, _: &Piece) -> Option<Taken> {
        None
    }

    /// The people who follow the room without being in it.
    fn subscribers(&self) -> Option<&Subscribers> {
        None
    }

    /// True if it decides who belongs to the room. Then the room needs no owner.
    fn governs(&self) -> bool {
        false
    }
}

/// The place of a listener in the list, from 1.
pub(super) fn place_of<Meant: Listener>() -> u64 {
    let mut place = 0;
    each!(L => {
        place += 1;
        if TypeId::of::<L>() == TypeId::of::<Meant>() {
            return place;
        }
    });
    place
}

/// The name and the values of a field in the room's information.
type InfoField = (&'static str, Vec<String>);

impl Room {
    /// Tells all listeners a fact.
    pub(super) fn tell(&mut self, now: Now, fact: Fact<'_>, effects: &mut Effects) {
        each!(L => L::hear(&mut InRoom::new(self, now, effects), fact));
    }

    /// Asks the listeners about a request to enter. `None` if it waits.
    pub(super) fn vet_entry(
        &mut self,
        now: Now,
        request: &Stanza,
        effects: &mut Effects,
    ) -> Result<Option<Admission>, StanzaError> {
        let mut admission = Admission::default();
        each!(L => if !L::admit(&mut InRoom::new(self, now, effects), request, &mut admission).passes(request, &mut self.parked)? {
            return Ok(None);
        });
        Ok(Some(admission))
    }

    /// The same for a message.
    pub(super) fn vet(
        &mut self,
        now: Now,
        mut message: Stanza,
        effects: &mut Effects,
    ) -> Result<Option<Stanza>, StanzaError> {
        each!(L => if !L::vet(&mut InRoom::new(self, now, effects), &mut message).passes(&message, &mut self.parked)? {
            return Ok(None);
        });
        Ok(Some(message))
    }

    /// Decides the stanzas for which no listener waits any more.
    pub(super) fn unpark(&mut self, now: Now, effects: &mut Effects) {
        for sender in self.parked.senders() {
            let mut waits = false;
            each!(L => waits |= self.listeners.get().is_some_and(|it| L::waits_for(it, &sender)));
            let line = (!waits).then(|| self.parked.release(&sender)).flatten();
            line.into_iter().flat_map(|line| line.events).for_each(|event| self.take(now, event, effects));
        }
    }

    pub(super) fn are_listeners_idle(&self) -> bool {
        let mut are_idle = self.parked.is_empty();
        each!(L => are_idle &= self.listeners.get().is_none_or(L::is_idle));
        are_idle
    }

    pub(super) fn offer_to_listeners(&mut self, now: Now, iq: &Stanza, effects: &mut Effects) -> bool {
        let mut is_taken = false;
        each!(L => is_taken = is_taken || L::take(&mut InRoom::new(self, now, effects), iq));
        is_taken
    }

    pub(super) fn ask_listeners(&mut self, request: Request<'_>, effects: &mut Effects) -> Option<Answered> {
        let Request { now, stanza, from, payload } = request;
        let mut answer = None;
        each!(L => answer = answer.or_else(|| L::answer(&mut InRoom::new(self, now, effects), stanza, from, payload)));
        answer
    }

    pub(super) fn described(&mut self, now: Now, viewer: &Jid, effects: &mut Effects) -> Vec<InfoField> {
        let mut fields = Vec::new();
        each!(L => fields.extend(L::describe(&InRoom::new(self, now, effects), viewer)));
        fields
    }

    /// A timer has run out that is not the core's.
    pub(super) fn wake_listener(&mut self, now: Now, token: u64, effects: &mut Effects) {
        let (place, timer) = timer_of(token);
        each!(L => if place == place_of::<L>() { L::go_on(&mut InRoom::new(self, now, effects), timer) });
    }

    pub(super) fn recover_listeners(&mut self, record: &Record) {
        each!(L => if let Some((_, recover)) = L::RECORDS.iter().find(|(name, _)| is_named(&record.key, name)) {
            recover(self.listeners.entry(), &record.value);
        });
    }

    /// The room's data was erased.
    pub(super) fn reset_listeners(&mut self) {
        each!(L => if !L::OUTLIVES_ROOM { self.listeners.remove::<L>() });
    }

    pub(super) fn import_by_listener(&mut self, now: Now, piece: &Piece, effects: &mut Effects) -> Taken {
        let mut taken = None;
        each!(L => taken = taken.or_else(|| L::import(&mut InRoom::new(self, now, effects), piece)));
        taken.unwrap_or_else(|| Err("a room has no such data".to_owned()))
    }

    pub(super) fn subscribers(&self) -> &Subscribers {
        let mut found = None;
        each!(L => found = found.or_else(|| self.listeners.get().and_then(L::subscribers)));
        found.unwrap_or(Subscribers::NONE)
    }

    pub(super) fn is_governed(&self) -> bool {
        let mut is_governed = false;
        each!(L => is_governed |= self.listeners.get().is_some_and(L::governs));
        is_governed
    }
}
