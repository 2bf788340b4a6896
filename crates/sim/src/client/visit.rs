//! The actions of a client in a room (XEP-0045), and the checks of what it gets there. Some clients share one room.
//! They enter, leave, return at once, write, and change their nicknames.

use super::Client;
use crate::history::Said;
use crate::member::DOMAIN;
use crate::stage::Stage;
use std::collections::BTreeSet;
use stentor_cluster::link::LinkLimits;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, PresenceType, Stanza, ns};

/// The number of clients that use the room.
const GUESTS: usize = 8;
/// The time in ms after which a client repeats a request that got no answer.
const AGAIN: u64 = 60_000;
/// The time in ms after the end of faults and load when every client is in the room and sends its last message.
const LAST_WORDS: u64 = 300_000;
/// The id of the ping with which a client asks whether it is in the room (XEP-0410).
const SELF_PING: &str = "self-ping";

/// The beginning of the namespaces in which entities speak among themselves.
const INTERNAL: &[u8] = b"urn:stentor:";

/// A client that is in the room, or is entering it.
#[derive(Debug)]
pub(super) struct Visit {
    nick: Box<str>,
    /// When the client asked to enter. This is also the id of its request.
    since: u64,
    /// The client has received its own presence from the room.
    is_in: bool,
    /// The nicknames that the client sees in the room, including its own.
    seen: BTreeSet<Box<str>>,
    /// The client has received the subject, so the history is over.
    is_live: bool,
    /// The position in the log of the last message that the client received since its own presence.
    last: u64,
    /// The end of the log when the client received its own presence. It must get all later messages.
    entered_at: u64,
    has_said_last_word: bool,
    /// The room has confirmed that the client is in it.
    is_confirmed: bool,
}

/// The address of the room.
pub(crate) fn room() -> BareJid {
    BareJid::parse(&format!("hall@rooms.{DOMAIN}")).expect("an address of letters")
}

/// True if a stanza comes from the room, or from an occupant.
pub(super) fn is_of_room(from: Option<&Jid>) -> bool {
    from.is_some_and(|from| from.bare() == room().as_str())
}

impl Client {
    pub(super) fn is_guest(&self) -> bool {
        self.index < GUESTS && self.is_available
    }

    /// Does a random action in the room, or enters it.
    pub(super) fn attend(&mut self, stage: &mut Stage) {
        match &self.visit {
            Some(visit) if visit.is_in => match stage.random.below(10) {
                0..7 => self.speak(stage),
                7 => self.rename(stage),
                8 => {
                    self.leave(stage);
                    self.enter(stage);
                }
                _ => self.leave(stage),
            },
            Some(visit) if stage.queue.now() < visit.since + AGAIN => {}
            _ => self.enter(stage),
        }
    }

    /// Called after the end of faults and load: the client enters the room, and stays there.
    pub(super) fn stay(&mut self, stage: &mut Stage) {
        let is_late = stage.queue.now() > stage.plan.length + LAST_WORDS;
        match &mut self.visit {
            Some(visit) if visit.is_in => {
                let nick = visit.nick.clone();
                if is_late && !std::mem::replace(&mut visit.has_said_last_word, true) {
                    self.speak(stage);
                }
                let mut ping = Stanza::iq(IqType::Get, SELF_PING);
                ping.push(&ElementBuilder::new("ping", ns::PING).build());
                self.send_to_room(ping, Some(&nick), stage);
            }
            Some(visit) if stage.queue.now() < visit.since + AGAIN => {}
            _ => self.enter(stage),
        }
    }

    fn send_to_room(&mut self, mut stanza: Stanza, nick: Option<&str>, stage: &mut Stage) {
        let to = match nick {
            Some(nick) => room().with_resource(nick).map(Jid::from),
            None => Ok(room().to_jid()),
        };
        stanza.set_to(to.ok());
        self.send(None, stanza, stage);
    }

    fn enter(&mut self, stage: &mut Stage) {
        let nick: Box<str> = format!("n{}", self.index).into();
        self.visit = Some(Visit {
            nick: nick.clone(),
            since: stage.queue.now(),
            is_in: false,
            seen: BTreeSet::new(),
            is_live: false,
            last: 0,
            entered_at: 0,
            has_said_last_word: false,
            is_confirmed: false,
        });
        let mut presence = Stanza::presence(PresenceType::Available);
        presence.set_id(Some(&stage.queue.now().to_string()));
        presence.push(&ElementBuilder::new("x", ns::MUC).build());
        self.send_to_room(presence, Some(&nick), stage);
    }

    fn leave(&mut self, stage: &mut Stage) {
        if let Some(visit) = self.visit.take() {
            self.send_to_room(Stanza::presence(PresenceType::Unavailable), Some(&visit.nick), stage);
        }
    }

    fn rename(&mut self, stage: &mut Stage) {
        let Some(visit) = &mut self.visit else { return };
        let nick: Box<str> = format!("n{}-{}", self.index, stage.random.below(4)).into();
        visit.nick = nick.clone();
        self.send_to_room(Stanza::presence(PresenceType::Available), Some(&nick), stage);
    }

    fn speak(&mut self, stage: &mut Stage) {
        self.sent += 1;
        let said = Said { client: self.index, n: self.sent };
        let mut stanza = Stanza::message(MessageType::Groupchat);
        stanza.set_id(Some(&format!("said-{}", self.sent)));
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(&said.to_string()).build());
        self.send_to_room(stanza, None, stage);
    }

    /// Handles presence from the room.
    pub(super) fn told_in_room(&mut self, stanza: &Stanza, stage: &mut Stage) {
        let Some(visit) = &mut self.visit else { return };
        let nick = stanza.from().and_then(Jid::resource).unwrap_or_default();
        let x = stanza.child("x", ns::MUC_USER);
        let has = |code| {
            x.as_ref().is_some_and(|x| x.children().any(|status| status.attribute("code") == Some(code)))
        };
        let is_own = has("110");
        match stanza.presence_type() {
            PresenceType::Available => {
                visit.seen.insert(nick.into());
                let is_answer = is_own && stanza.id() == Some(&visit.since.to_string());
                if is_answer && !std::mem::replace(&mut visit.is_in, true) {
                    stage.coverage.entered += 1;
                    visit.entered_at = stage.history.said_in_room();
                }
                if has("201") {
                    // A message accepts the default settings of a new room. Before that, nobody else can enter.
                    self.speak(stage);
                }
            }
            // This presence belongs to an earlier visit, and so do those before it.
            PresenceType::Unavailable if is_own && !visit.is_in => visit.seen.clear(),
            PresenceType::Unavailable if is_own && !has("303") => self.visit = None,
            PresenceType::Unavailable => {
                visit.seen.remove(nick);
            }
            PresenceType::Error => self.visit = None,
            _ => {}
        }
    }

    /// Handles a message in the room. Each must come once, in the order of the room's log, and behind the history without
    /// a gap.
    pub(super) fn hears(&mut self, stanza: &Stanza, bytes: &[u8], stage: &mut Stage) {
        let client = self.index;
        if bytes.windows(INTERNAL.len()).any(|part| part == INTERNAL) {
            return stage.history.violate(format!("client {client} gets an element of the server"));
        }
        let Some(visit) = self.visit.as_mut().filter(|visit| visit.is_in) else { return };
        visit.is_live |= stanza.has_child("subject", ns::CLIENT);
        let Some(said) = Said::find(bytes).filter(|_| !stanza.is_error() && stage.plan.keeps) else { return };
        let place = stage.history.place_in_room(said);
        let last = std::mem::replace(&mut visit.last, place);
        let is_gap = place > last.max(visit.entered_at) + 1;
        if place <= last || is_gap {
            return stage.history.violate(format!("client {client} hears {said} at {place} after {last}"));
        }
        stage.coverage.heard += 1;
        stage.coverage.heard_late += u64::from(visit.is_live && stanza.has_child("delay", ns::DELAY));
    }

    /// Handles the room's answer to whether the client is in it. If it is not, the client missed its removal, and
    /// enters again.
    pub(super) fn told_whether_in(&mut self, stanza: &Stanza) {
        if stanza.id() != Some(SELF_PING) {
            return;
        }
        match &mut self.visit {
            Some(visit) if !stanza.is_error() => visit.is_confirmed = true,
            visit => *visit = None,
        }
    }
}

/// Checks the room when nothing is left to do. All clients that use it must be in it, by their own view and by the
/// room's. They must see the same occupants, and must have received everything that was said since each entered.
pub(crate) fn check_room(clients: &[Client], stage: &mut Stage) {
    // If a link has no room, the room sends later the presence that a client has missed. It forgets this if its member dies before.
    let may_have_missed = stage.plan.link_limits.events_max < LinkLimits::default().events_max;
    let guests = || clients.iter().filter(|client| client.is_guest());
    let visits = || guests().filter_map(|client| client.visit.as_ref().filter(|visit| visit.is_in));
    let nicks: BTreeSet<_> = visits().map(|visit| visit.nick.clone()).collect();
    for client in guests() {
        let index = client.index;
        let Some(visit) = client.visit.as_ref().filter(|visit| visit.is_in) else {
            stage.history.violate(format!("client {index} does not get into the room"));
            continue;
        };
        if !visit.is_confirmed {
            stage.history.violate(format!("client {index} is not in the room, and was not told"));
        }
        if visit.seen != nicks && !may_have_missed {
            let seen = &visit.seen;
            stage.history.violate(format!("client {index} sees {seen:?} in the room, where {nicks:?} are"));
        }
        let (last, end) = (visit.last.max(visit.entered_at), stage.history.said_in_room());
        if last < end && stage.plan.keeps {
            stage
                .history
                .violate(format!("client {index} heard what was said up to {last}, but not at {end}"));
        }
    }
}
