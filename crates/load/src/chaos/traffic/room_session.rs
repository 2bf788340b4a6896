//! A client's state in one room (XEP-0045): it joins, leaves, and keeps the list of occupants.

use std::collections::BTreeSet;

use super::stanzas::{MUC, parse_label};
use super::{TrafficState, inbox};
use crate::chaos::history::{MessageDestination, Millis, OccupancyRecord, OccupantListSnapshot};
use crate::element::{self, escape};

/// The times after which a client retries a join: without a response, and after an error.
const RETRY_TIMEOUT: Millis = 5_000;
const ERROR_DELAY: Millis = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum JoinState {
    /// The client is not in the room, and joins at that time.
    Out {
        until: Option<Millis>,
    },
    /// The client has requested to join, and retries at that time.
    Entering {
        due: Millis,
    },
    In {
        occupant_session: usize,
    },
}

pub(super) struct RoomSession {
    pub(super) room: usize,
    device: usize,
    state: JoinState,
    /// Counts the client's joins. The room's response has the id of its join, which distinguishes it from earlier ones.
    join_attempts: u64,
    occupants: BTreeSet<String>,
    error: String,
}

impl RoomSession {
    pub(super) fn new(room: usize, device: usize) -> Self {
        let state = JoinState::Out { until: None };
        Self { room, device, state, join_attempts: 0, occupants: BTreeSet::new(), error: String::new() }
    }

    pub(super) fn occupant_session(&self) -> Option<usize> {
        if let JoinState::In { occupant_session } = self.state { Some(occupant_session) } else { None }
    }

    /// Sets when a client that is not in the room joins it. `None` means never.
    pub(super) fn enter_at(&mut self, time: Option<Millis>) {
        if let JoinState::Out { until } = &mut self.state {
            *until = time;
        }
    }

    /// The presence to send now.
    pub(super) fn take_due(&mut self, traffic: &TrafficState, now: Millis) -> Option<String> {
        match self.state {
            JoinState::Out { until: Some(until) } if until <= now => {
                self.join_attempts += 1;
                self.occupants.clear();
            }
            JoinState::Entering { due } if due <= now => {}
            _ => return None,
        }
        self.state = JoinState::Entering { due: now + RETRY_TIMEOUT };
        let to = self.address(traffic);
        let id = self.join_id();
        Some(format!(
            "<presence to='{to}' id='{id}'><x xmlns='{MUC}'><history maxstanzas='0'/></x></presence>"
        ))
    }

    /// Leaves the room until that time. Returns the presence to send, if the client was in it.
    pub(super) fn leave(&mut self, traffic: &TrafficState, until: Millis) -> Option<String> {
        self.occupant_session()?;
        self.end(traffic, None, until);
        Some(format!("<presence to='{}' type='unavailable'/>", self.address(traffic)))
    }

    /// Ends the occupant session because the client's stream has ended. The client joins again on the next stream.
    pub(super) fn end_with_stream(&mut self, traffic: &TrafficState) {
        if !matches!(self.state, JoinState::Out { .. }) {
            self.end(traffic, None, 0);
        }
    }

    fn end(&mut self, traffic: &TrafficState, removal: Option<String>, until: Millis) {
        let mut history = traffic.history.borrow_mut();
        if let Some(occupant_session) = self
            .occupant_session()
            .and_then(|occupant_session| history.occupant_sessions.get_mut(occupant_session))
        {
            occupant_session.ended = Some(traffic.now());
            occupant_session.removal = removal;
        }
        traffic.pacing.borrow_mut().leave(MessageDestination::Room(self.room), self.device);
        self.state = JoinState::Out { until: Some(until) };
    }

    /// Handles a presence, which may be from this room.
    pub(super) fn on_presence(&mut self, traffic: &TrafficState, text: &str) {
        let from = element::attribute(text, "from").and_then(|from| from.split_once('/'));
        let Some((_, nickname)) = from.filter(|(room, _)| *room == traffic.topology.room_jid(self.room))
        else {
            return;
        };
        let now = traffic.now();
        let is_own = nickname == traffic.topology.nickname(self.device);
        let is_response = element::attribute(text, "id") == Some(&self.join_id());
        match (element::attribute(text, "type"), self.state) {
            (Some("error"), JoinState::Entering { .. }) => {
                self.error = format!(" (it got {})", inbox::condition(text));
                self.state = JoinState::Entering { due: now + ERROR_DELAY };
            }
            (Some("unavailable"), JoinState::In { .. }) if is_own => {
                self.end(traffic, Some(format!("the status codes {}", status_codes(text))), now)
            }
            // The end of an earlier occupant session. The list so far belongs to that session.
            (Some("unavailable"), _) if is_own => self.occupants.clear(),
            (Some("unavailable"), _) => {
                self.occupants.remove(nickname);
            }
            (None, state) => {
                self.occupants.insert(nickname.to_owned());
                if is_own && is_response && matches!(state, JoinState::Entering { .. }) {
                    self.begin_session(traffic, now);
                }
            }
            _ => {}
        }
    }

    /// Handles a message, which may be an error from this room. A room that was lost in a crash notifies nobody. Its
    /// occupants learn it from the error for their next message, and join again (XEP-0045 7.4, XEP-0410 1).
    pub(super) fn on_error(&mut self, traffic: &TrafficState, text: &str) {
        let Some(occupant_session) = self.occupant_session() else { return };
        if element::attribute(text, "type") != Some("error") {
            return;
        }
        let is_of_this_session = |number: usize| {
            let history = traffic.history.borrow();
            history.messages.get(number).zip(history.occupant_sessions.get(occupant_session)).is_some_and(
                |(message, occupant_session)| {
                    // The error for a device that has gone can reach another device of its account.
                    history.device_of(message.stream) == self.device
                        && message.to == MessageDestination::Room(self.room)
                        && message.sent >= occupant_session.entered
                },
            )
        };
        let number = element::attribute(text, "id").and_then(|id| parse_label(traffic, id));
        let condition = inbox::condition(text);
        if matches!(condition, "not-acceptable" | "item-not-found") && number.is_some_and(is_of_this_session)
        {
            self.end(traffic, Some(format!("the error {condition} for a message")), traffic.now());
        }
    }

    fn begin_session(&mut self, traffic: &TrafficState, entered: Millis) {
        let mut history = traffic.history.borrow_mut();
        self.state = JoinState::In { occupant_session: history.occupant_sessions.len() };
        history.occupant_sessions.push(OccupancyRecord {
            device: self.device,
            room: self.room,
            entered,
            ended: None,
            removal: None,
        });
        traffic.pacing.borrow_mut().join(MessageDestination::Room(self.room), self.device);
        self.error.clear();
    }

    /// The occupants that the client sees, if it is in the room.
    pub(super) fn occupant_list(&self) -> Option<OccupantListSnapshot> {
        self.occupant_session().map(|_| OccupantListSnapshot {
            device: self.device,
            room: self.room,
            nicknames: self.occupants.clone(),
        })
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn waiting_for(&self, traffic: &TrafficState) -> Option<String> {
        matches!(self.state, JoinState::Entering { .. } | JoinState::Out { until: Some(_) })
            .then(|| format!("its entry into {}{}", traffic.topology.room_jid(self.room), self.error))
    }

    fn address(&self, traffic: &TrafficState) -> String {
        escape(&format!(
            "{}/{}",
            traffic.topology.room_jid(self.room),
            traffic.topology.nickname(self.device)
        ))
        .into_owned()
    }

    fn join_id(&self) -> String {
        format!("enter-{}", self.join_attempts)
    }
}

fn status_codes(presence: &str) -> String {
    let statuses = std::iter::successors(element::descendant(presence, "status"), |rest| {
        element::descendant(rest, "status")
    });
    statuses.filter_map(|status| element::attribute(status, "code")).collect::<Vec<_>>().join(", ")
}
