//! A client's place in one room (XEP-0045): it enters, leaves, and keeps the list of occupants.

use std::collections::BTreeSet;

use super::stanzas::{MUC, labelled};
use super::{Traffic, inbox};
use crate::chaos::history::{Address, Millis, Stay, View};
use crate::element::{self, escape};

/// The time after which a client asks again to enter, without an answer and after an error.
const REPEAT_AFTER: Millis = 5_000;
const ERROR_PAUSE: Millis = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The client is out, and enters at that time.
    Out {
        until: Option<Millis>,
    },
    /// It has asked to enter, and asks again at that time.
    Entering {
        due: Millis,
    },
    In {
        stay: usize,
    },
}

pub(super) struct Seat {
    pub(super) room: usize,
    device: usize,
    state: State,
    /// Counts the client's wishes to enter. The room's answer has the wish's id, which tells it from answers to earlier ones.
    wishes: u64,
    occupants: BTreeSet<String>,
    error: String,
}

impl Seat {
    pub(super) fn new(room: usize, device: usize) -> Self {
        let state = State::Out { until: None };
        Self { room, device, state, wishes: 0, occupants: BTreeSet::new(), error: String::new() }
    }

    pub(super) fn stay(&self) -> Option<usize> {
        if let State::In { stay } = self.state { Some(stay) } else { None }
    }

    /// Sets when a client that is out enters. `None`: never.
    pub(super) fn enter_at(&mut self, time: Option<Millis>) {
        if let State::Out { until } = &mut self.state {
            *until = time;
        }
    }

    /// The presence to send now.
    pub(super) fn take_due(&mut self, traffic: &Traffic, now: Millis) -> Option<String> {
        match self.state {
            State::Out { until: Some(until) } if until <= now => {
                self.wishes += 1;
                self.occupants.clear();
            }
            State::Entering { due } if due <= now => {}
            _ => return None,
        }
        self.state = State::Entering { due: now + REPEAT_AFTER };
        let (to, id) = (self.address(traffic), self.wish_id());
        Some(format!(
            "<presence to='{to}' id='{id}'><x xmlns='{MUC}'><history maxstanzas='0'/></x></presence>"
        ))
    }

    /// Leaves the room until that time. Returns the presence to send, if the client was in it.
    pub(super) fn leave(&mut self, traffic: &Traffic, until: Millis) -> Option<String> {
        self.stay()?;
        self.end(traffic, None, until);
        Some(format!("<presence to='{}' type='unavailable'/>", self.address(traffic)))
    }

    /// The client's stream has ended, and with it the stay. It enters again on the next stream.
    pub(super) fn end_with_stream(&mut self, traffic: &Traffic) {
        if !matches!(self.state, State::Out { .. }) {
            self.end(traffic, None, 0);
        }
    }

    fn end(&mut self, traffic: &Traffic, removal: Option<String>, until: Millis) {
        let mut history = traffic.history.borrow_mut();
        if let Some(stay) = self.stay().and_then(|stay| history.stays.get_mut(stay)) {
            (stay.ended, stay.removal) = (Some(traffic.now()), removal);
        }
        traffic.pacing.borrow_mut().leave(Address::Room(self.room), self.device);
        self.state = State::Out { until: Some(until) };
    }

    /// Handles a presence, which may be from this room.
    pub(super) fn take_presence(&mut self, traffic: &Traffic, text: &str) {
        let from = element::attribute(text, "from").and_then(|from| from.split_once('/'));
        let Some((_, nickname)) = from.filter(|(room, _)| *room == traffic.cast.room_jid(self.room)) else {
            return;
        };
        let (now, is_own) = (traffic.now(), nickname == traffic.cast.nickname(self.device));
        let is_answer = element::attribute(text, "id") == Some(&self.wish_id());
        match (element::attribute(text, "type"), self.state) {
            (Some("error"), State::Entering { .. }) => {
                self.error = format!(" (it got {})", inbox::condition(text));
                self.state = State::Entering { due: now + ERROR_PAUSE };
            }
            (Some("unavailable"), State::In { .. }) if is_own => {
                self.end(traffic, Some(format!("the status codes {}", status_codes(text))), now)
            }
            // The end of an earlier stay. The list so far belongs to that stay.
            (Some("unavailable"), _) if is_own => self.occupants.clear(),
            (Some("unavailable"), _) => drop(self.occupants.remove(nickname)),
            (None, state) => {
                self.occupants.insert(nickname.to_owned());
                if is_own && is_answer && matches!(state, State::Entering { .. }) {
                    self.begin_stay(traffic, now);
                }
            }
            _ => {}
        }
    }

    /// Handles a message, which may be an error from this room. A room that was lost in a crash tells nobody. Its
    /// occupants learn it from the error for their next message, and enter again (XEP-0045 7.4, XEP-0410 1).
    pub(super) fn take_error(&mut self, traffic: &Traffic, text: &str) {
        let Some(stay) = self.stay().filter(|_| element::attribute(text, "type") == Some("error")) else {
            return;
        };
        let is_of_this_stay = |number: usize| {
            let history = traffic.history.borrow();
            history.messages.get(number).zip(history.stays.get(stay)).is_some_and(|(message, stay)| {
                // The error for a device that has gone can reach another device of its account.
                history.device_of(message.stream) == self.device
                    && message.to == Address::Room(self.room)
                    && message.sent >= stay.entered
            })
        };
        let number = element::attribute(text, "id").and_then(|id| labelled(traffic, id));
        let condition = inbox::condition(text);
        if matches!(condition, "not-acceptable" | "item-not-found") && number.is_some_and(is_of_this_stay) {
            self.end(traffic, Some(format!("the error {condition} for a message")), traffic.now());
        }
    }

    fn begin_stay(&mut self, traffic: &Traffic, entered: Millis) {
        let mut history = traffic.history.borrow_mut();
        self.state = State::In { stay: history.stays.len() };
        history.stays.push(Stay {
            device: self.device,
            room: self.room,
            entered,
            ended: None,
            removal: None,
        });
        traffic.pacing.borrow_mut().join(Address::Room(self.room), self.device);
        self.error.clear();
    }

    /// Whom the client sees, if it is in the room.
    pub(super) fn view(&self) -> Option<View> {
        self.stay().map(|_| View { device: self.device, room: self.room, nicknames: self.occupants.clone() })
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn need(&self, traffic: &Traffic) -> Option<String> {
        matches!(self.state, State::Entering { .. } | State::Out { until: Some(_) })
            .then(|| format!("its entry into {}{}", traffic.cast.room_jid(self.room), self.error))
    }

    fn address(&self, traffic: &Traffic) -> String {
        escape(&format!("{}/{}", traffic.cast.room_jid(self.room), traffic.cast.nickname(self.device)))
            .into_owned()
    }

    fn wish_id(&self) -> String {
        format!("enter-{}", self.wishes)
    }
}

fn status_codes(presence: &str) -> String {
    let statuses = std::iter::successors(element::descendant(presence, "status"), |rest| {
        element::descendant(rest, "status")
    });
    statuses.filter_map(|status| element::attribute(status, "code")).collect::<Vec<_>>().join(", ")
}
