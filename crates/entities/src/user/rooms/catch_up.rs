//! Messages of rooms that a client has missed, because the account was lost with its member. The account remembers the
//! last message that each client got in each room, and so does the client's session, which hands it to the next owner of
//! the account. That one asks the room for the later messages. Only in a cluster, and only for rooms of this server.

use crate::seldom::Empty;
use crate::user::User;
use crate::user::received::{Received, Step};
use crate::user::timer::Timer;
use std::collections::BTreeSet;
use stentor_engine::{Effects, Heard, Key, Now};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, FullJid, Jid, Kind, MessageType, Stanza, ns};

/// The prefix of the ids of questions to rooms. The number of the client's attachment follows. So the answer to a question
/// of an earlier owner of the account is recognised.
const ID: &str = "missed-";
/// Milliseconds for which messages wait for the room's answer.
const ANSWERS_WITHIN: u64 = 15_000;
/// Messages of one room that wait for one client. With more, the client gets them before the answer.
const WAITING_MAX: usize = 1_000;

/// A client that may have missed messages in a room.
#[derive(Debug)]
struct Gap {
    client: FullJid,
    room: BareJid,
    /// The id of the question.
    id: String,
    /// When waiting ends, on the monotonic clock.
    until: u64,
    /// Messages that have arrived since. The room repeats them behind those that are missing. So they are dropped if the
    /// account moves to another member, which gets the room's answer.
    waiting: Vec<Stanza>,
}

/// The questions to rooms that have no answer yet.
#[derive(Debug, Default)]
pub(super) struct Gaps(Vec<Gap>);

impl Empty for Gaps {
    const EMPTY: &'static Self = &Self(Vec::new());
}

impl User {
    fn is_room(&self, address: &Jid) -> bool {
        matches!(self.hosts.entity_of(address), Some(Key::Room(_)))
    }

    /// The client at `index` enters a room of this server, or changes its nickname there.
    pub(crate) fn listens_to(&mut self, index: usize, to: &Jid) {
        if self.hosts.is_clustered
            && self.is_room(to)
            && let Some(resource) = self.resources.get_mut(index)
        {
            resource.heard.get_or_insert_default();
        }
    }

    /// The last message that a client got in a room, for an answer to the room. The room then sends all later ones.
    /// `None` if the question was not from a room, or nobody remembers the message.
    pub(crate) fn last_heard(&mut self, client: &Jid, room: &Jid) -> Option<Element> {
        let resource = self.resources.iter().find(|resource| resource.jid.as_str() == client.as_str())?;
        let heard = resource.heard.as_deref()?;
        if !self.is_room(room) {
            return None;
        }
        if !self.rooms.gaps.0.is_empty() {
            self.rooms.gaps.0.retain(|gap| gap.client != resource.jid || gap.room.as_str() != room.bare());
        }
        Some(told(heard, room.bare()))
    }

    /// The client at `index` has attached to this user, which replaces a lost one. Asks its rooms for the messages that
    /// it missed.
    pub(crate) fn ask_for_missed(&mut self, now: Now, index: usize, effects: &mut Effects) {
        let Some(resource) = self.resources.get(index) else { return };
        let Some(heard) = &resource.heard else { return };
        let shown_to = resource.directed.iter().flat_map(|directed| directed.iter());
        let rooms: BTreeSet<BareJid> = shown_to.filter(|to| self.is_room(to)).map(Jid::to_bare).collect();
        let questions = rooms.into_iter().map(|room| (told(heard, room.as_str()), room));
        let questions: Vec<(Element, BareJid)> = questions.collect();
        let (client, id) = (resource.jid.clone(), format!("{ID}{}", resource.attachment));
        if !self.rooms.gaps.0.is_empty() {
            // If the client attaches a second time, the new answers cover the old ones.
            self.rooms.gaps.0.retain(|gap| gap.client != client);
        }
        if questions.is_empty() {
            return;
        }
        for (heard, room) in questions {
            let mut question = Stanza::message(MessageType::Normal);
            question.set_from(Some(client.clone().into()));
            question.set_to(Some(room.to_jid()));
            question.set_id(Some(&id));
            question.push(&heard);
            self.route(question, effects);
            let (client, id) = (client.clone(), id.clone());
            let until = now.monotonic.saturating_add(ANSWERS_WITHIN);
            self.rooms.gaps.0.push(Gap { client, room, id, until, waiting: Vec::new() });
        }
        Timer::RoomCatchUp.set(ANSWERS_WITHIN, effects);
    }

    /// Holds back a message of a room for a client that may have missed others, and takes the room's answer.
    pub(crate) fn hold_behind_missed(&mut self, received: Received<'_>, effects: &mut Effects) -> Step {
        let Received { now, stanza, .. } = received;
        if !self.hosts.is_clustered {
            return Step::Continue;
        }
        let (Kind::Message, Some(from), Some(to)) = (stanza.kind(), stanza.from(), stanza.to()) else {
            return Step::Continue;
        };
        // A room never forwards anything from its bare address.
        let is_of_room = from.is_bare() && self.hosts.has_rooms(from.domain());
        let is_answer = is_of_room && stanza.id().is_some_and(|id| id.starts_with(ID));
        let is_its = |gap: &Gap| gap.room.as_str() == from.bare() && gap.client.as_str() == to.as_str();
        let Some(place) = self.rooms.gaps.0.iter().position(is_its) else { return Step::taken_if(is_answer) };
        let Some(gap) = self.rooms.gaps.0.get_mut(place) else { return Step::taken_if(is_answer) };
        if is_answer && stanza.id() != Some(&gap.id) {
            return Step::TAKEN;
        }
        if !is_answer && stanza.message_type() != MessageType::Groupchat {
            return Step::Continue;
        }
        if !is_answer && gap.waiting.len() < WAITING_MAX {
            gap.waiting.push(stanza.clone());
            return Step::TAKEN;
        }
        let gap = self.rooms.gaps.0.swap_remove(place);
        if !is_answer || stanza.is_error() {
            self.let_through(now, gap, effects);
        }
        Step::taken_if(is_answer)
    }

    /// Ends the wait for rooms that have not answered in time.
    pub(super) fn stop_waiting_for_missed(&mut self, now: Now, effects: &mut Effects) {
        if self.rooms.gaps.0.is_empty() {
            return;
        }
        let late = self.rooms.gaps.0.extract_if(.., |gap| gap.until <= now.monotonic);
        let late: Vec<Gap> = late.collect();
        late.into_iter().for_each(|gap| self.let_through(now, gap, effects));
    }

    /// Handles the messages that have waited.
    fn let_through(&mut self, now: Now, gap: Gap, effects: &mut Effects) {
        for stanza in gap.waiting {
            self.received(now, stanza, false, effects);
        }
    }
}

/// The last message that a client got in a room, for the room.
fn told(heard: &Heard, room: &str) -> Element {
    let element = ElementBuilder::new("heard", ns::STENTOR_ROOMS);
    match heard.last(room) {
        Some(id) => element.attr("id", id).build(),
        None => element.build(),
    }
}
