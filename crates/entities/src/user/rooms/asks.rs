//! The questions that an account has for rooms, and when each is sent. A question is repeated until it has an answer.

use crate::seldom::{Empty, Seldom};
use stentor_xmpp::FullJid;

/// Ticks for which the answer to a request or a question is awaited at first. The pause doubles with each repeat.
const PAUSE_FIRST: u8 = 3;
const PAUSE_MAX: u8 = 12;
/// Questions of one account. Without room, a client finds its gap at the room's next message.
const ASKS_MAX: usize = 10_000;

/// A question about the stay of one client in one room.
#[derive(Debug)]
pub(super) struct Ask {
    pub client: FullJid,
    pub room: Box<str>,
    /// The client may have missed presence too.
    pub wants_changes: bool,
    /// A message that did not fit has arrived since the question was sent. It may have overtaken the answer.
    is_outdated: bool,
    /// Ticks until it is sent. At zero, it is sent as soon as the client can take the answer.
    ticks: u8,
    pause: u8,
}

#[derive(Debug, Default)]
struct Open {
    asks: Vec<Ask>,
    is_timed: bool,
}

impl Empty for Open {
    const EMPTY: &'static Self = &Self { asks: Vec::new(), is_timed: false };
}

#[derive(Debug, Default)]
pub(super) struct Asks(Seldom<Open>);

impl Asks {
    /// True if no question is open.
    pub(super) fn is_empty(&self) -> bool {
        self.0.asks.is_empty()
    }

    fn place(&self, client: &str, room: &str) -> Option<usize> {
        self.0.asks.iter().position(|ask| *ask.room == *room && ask.client.as_str() == client)
    }

    /// The open question. A new one is sent after so many ticks.
    fn open(&mut self, client: &FullJid, room: &str, ticks: u8) -> Option<&mut Ask> {
        let place = self.place(client.as_str(), room).unwrap_or(self.0.asks.len());
        if place == self.0.asks.len() && place < ASKS_MAX {
            let (client, room, pause) = (client.clone(), room.into(), PAUSE_FIRST);
            self.0.asks.push(Ask { client, room, wants_changes: false, is_outdated: false, ticks, pause });
        }
        self.0.asks.get_mut(place)
    }

    /// The client has asked to enter or to leave. The room is asked if its answer does not come.
    pub(super) fn expect(&mut self, client: &FullJid, room: &str) {
        if let Some(ask) = self.open(client, room, PAUSE_FIRST) {
            (ask.ticks, ask.pause) = (PAUSE_FIRST, PAUSE_FIRST);
        }
    }

    /// A request or a question was refused, so it is repeated at the next tick.
    pub(super) fn hasten(&mut self, client: &FullJid, room: &str) {
        if let Some(ask) = self.open(client, room, 1) {
            ask.ticks = ask.ticks.min(1);
        }
    }

    /// The client has missed a message, or got one twice.
    pub(super) fn note_gap(&mut self, client: &FullJid, room: &str) {
        if let Some(ask) = self.open(client, room, 0) {
            ask.is_outdated = true;
        }
    }

    /// The client may have missed anything. The room is asked after at most so many ticks.
    pub(super) fn doubt(&mut self, client: &FullJid, room: &str, ticks: u8, wants_changes: bool) {
        if let Some(ask) = self.open(client, room, ticks) {
            (ask.ticks, ask.is_outdated) = (ask.ticks.min(ticks), true);
            ask.wants_changes |= wants_changes;
        }
    }

    /// The room has answered. Unless the client has everything now, the next question is due.
    pub(super) fn answered(&mut self, client: &FullJid, room: &str, has_all: bool) {
        match self.open(client, room, 0) {
            Some(ask) if !has_all || ask.is_outdated => {
                (ask.ticks, ask.pause) = (0, PAUSE_FIRST);
                ask.wants_changes &= ask.is_outdated;
            }
            _ => self.forget(client.as_str(), room),
        }
    }

    /// Nothing is left to ask.
    pub(super) fn forget(&mut self, client: &str, room: &str) {
        if let Some(place) = self.place(client, room) {
            self.0.asks.swap_remove(place);
        }
    }

    /// Calls `send` for each question that is due. It returns whether it has sent the question.
    pub(super) fn send_due(&mut self, mut send: impl FnMut(&Ask) -> bool) {
        for ask in self.0.asks.iter_mut().filter(|ask| ask.ticks == 0) {
            if send(ask) {
                (ask.ticks, ask.pause, ask.is_outdated) = (ask.pause, PAUSE_MAX.min(ask.pause * 2), false);
            }
        }
    }

    /// Returns true if the timer for the next tick has to be set.
    pub(super) fn start_tick(&mut self) -> bool {
        self.0.asks.iter().any(|ask| ask.ticks > 0) && !std::mem::replace(&mut self.0.is_timed, true)
    }

    /// The timer has run out.
    pub(super) fn tick(&mut self) {
        if self.is_empty() {
            return *self = Self::default();
        }
        self.0.is_timed = false;
        self.0.asks.iter_mut().for_each(|ask| ask.ticks = ask.ticks.saturating_sub(1));
    }
}
