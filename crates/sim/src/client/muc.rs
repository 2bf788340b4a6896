//! The actions of a client in a room (XEP-0045), and the checks of what it gets there. Some clients share one room.
//! They enter, leave, return at once, write, and change their nicknames.

use super::SimClient;
use crate::context::SimContext;
use crate::history::RoomMessageId;
use crate::member::DOMAIN;
use std::collections::BTreeSet;
use stentor_cluster::link::LinkLimits;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, Jid, MessageType, PresenceType, Stanza, ns};

/// The number of clients that use the room.
const OCCUPANTS: usize = 8;
/// The time in ms after which a client retries a request that got no response.
const RETRY_TIMEOUT: u64 = 60_000;
/// The time in ms after the end of faults and load when every client is in the room and sends its last message.
const FINAL_MESSAGE_DELAY: u64 = 300_000;
/// The id of the ping with which a client asks whether it is in the room (XEP-0410).
const SELF_PING: &str = "self-ping";

/// The prefix of the ids of the lines that a client posts at once, and their number. They are more than a room keeps
/// behind a message that waits for a script.
pub(crate) const LINE: &str = "line-";
const LINE_COUNT: u64 = 80;

/// The prefix of the namespaces that entities use only among themselves.
const INTERNAL: &[u8] = b"urn:stentor:";

/// A client that is in the room, or is entering it.
#[derive(Debug)]
pub(super) struct SimOccupant {
    nick: Box<str>,
    /// When the client asked to enter. This is also the id of its request.
    since: u64,
    /// The client has received its own presence from the room.
    is_joined: bool,
    /// The nicknames that the client sees in the room, including its own.
    seen: BTreeSet<Box<str>>,
    /// The client has received the subject, so the history is over.
    is_live: bool,
    /// The position in the log of the last message that the client received since its own presence.
    last: u64,
    /// The end of the log when the client received its own presence. It must get all later messages.
    joined_at: u64,
    has_sent_final_message: bool,
    /// The room has confirmed that the client is in it.
    is_confirmed: bool,
}

/// The address of the room.
pub(crate) fn room() -> BareJid {
    BareJid::parse(&format!("hall@rooms.{DOMAIN}")).expect("an address of letters")
}

/// True if a stanza comes from the room, or from an occupant.
pub(super) fn is_from_room(from: Option<&Jid>) -> bool {
    from.is_some_and(|from| from.bare() == room().as_str())
}

/// True once the clients send their last messages.
fn is_final_phase(sim: &SimContext) -> bool {
    sim.queue.now() > sim.plan.length + FINAL_MESSAGE_DELAY
}

/// True if the links between members hold fewer events than in production.
fn has_small_links(sim: &SimContext) -> bool {
    sim.plan.link_limits.events_max < LinkLimits::default().events_max
}

/// The lines that a client has posted just before it left the room.
#[derive(Clone, Copy, Debug)]
pub(super) struct PostedLines {
    stream: u64,
    /// The number of the first line.
    first: u64,
    /// The number of slots that had changed their owner by then.
    moves: u64,
}

impl SimClient {
    pub(super) fn uses_room(&self) -> bool {
        self.index < OCCUPANTS && self.is_available
    }

    /// Does a random action in the room, or enters it.
    pub(super) fn act_in_room(&mut self, sim: &mut SimContext) {
        let posts_lines = sim.scripts.is_some() && self.index == 0 && self.posted_lines.is_none();
        match &self.room_state {
            Some(room_state) if room_state.is_joined && posts_lines => self.post_lines_and_leave(sim),
            Some(room_state) if room_state.is_joined => match sim.random.below(10) {
                0..7 => self.send_groupchat(sim),
                7 => self.change_nick(sim),
                8 => {
                    self.leave_room(sim);
                    self.join_room(sim);
                }
                _ => self.leave_room(sim),
            },
            Some(room_state) if sim.queue.now() < room_state.since + RETRY_TIMEOUT => {}
            _ => self.join_room(sim),
        }
    }

    /// Called after the end of faults and load: the client enters the room, and stays there.
    pub(super) fn remain_in_room(&mut self, sim: &mut SimContext) {
        let is_late = is_final_phase(sim);
        match &mut self.room_state {
            Some(room_state) if room_state.is_joined => {
                let nick = room_state.nick.clone();
                if is_late && !room_state.has_sent_final_message {
                    room_state.has_sent_final_message = true;
                    self.send_groupchat(sim);
                }
                let mut ping = Stanza::iq(IqType::Get, SELF_PING);
                ping.push(&ElementBuilder::new("ping", ns::PING).build());
                self.send_to_room(ping, Some(&nick), sim);
            }
            Some(room_state) if sim.queue.now() < room_state.since + RETRY_TIMEOUT => {}
            _ => self.join_room(sim),
        }
    }

    fn send_to_room(&mut self, mut stanza: Stanza, nick: Option<&str>, sim: &mut SimContext) {
        let to = match nick {
            Some(nick) => room().with_resource(nick).map(Jid::from),
            None => Ok(room().to_jid()),
        };
        stanza.set_to(to.ok());
        self.send(None, stanza, sim);
    }

    fn join_room(&mut self, sim: &mut SimContext) {
        let nick: Box<str> = format!("n{}", self.index).into();
        self.room_state = Some(SimOccupant {
            nick: nick.clone(),
            since: sim.queue.now(),
            is_joined: false,
            seen: BTreeSet::new(),
            is_live: false,
            last: 0,
            joined_at: 0,
            has_sent_final_message: false,
            is_confirmed: false,
        });
        let mut presence = Stanza::presence(PresenceType::Available);
        presence.set_id(Some(&sim.queue.now().to_string()));
        let mut join = ElementBuilder::new("x", ns::MUC);
        // The occupants and the history together can overflow a small link, which ends the session. A client that
        // cannot resume would then log in and join again until the run ends.
        if is_final_phase(sim) && has_small_links(sim) {
            let history = ElementBuilder::new("history", ns::MUC).attr("maxstanzas", "0").build();
            join = join.child(history.root());
        }
        presence.push(&join.build());
        self.send_to_room(presence, Some(&nick), sim);
    }

    fn leave_room(&mut self, sim: &mut SimContext) {
        if let Some(room_state) = self.room_state.take() {
            self.send_to_room(Stanza::presence(PresenceType::Unavailable), Some(&room_state.nick), sim);
        }
    }

    fn change_nick(&mut self, sim: &mut SimContext) {
        let Some(room_state) = &mut self.room_state else { return };
        let nick: Box<str> = format!("n{}-{}", self.index, sim.random.below(4)).into();
        room_state.nick = nick.clone();
        self.send_to_room(Stanza::presence(PresenceType::Available), Some(&nick), sim);
    }

    /// Posts many lines and leaves at once, as a bot does.
    fn post_lines_and_leave(&mut self, sim: &mut SimContext) {
        self.posted_lines =
            Some(PostedLines { stream: self.streams, first: self.sent + 1, moves: sim.coverage.moved });
        for _ in 0..LINE_COUNT {
            self.send_groupchat_with_id(LINE, sim);
        }
        self.leave_room(sim);
    }

    /// Checks an error from the room. If the first line was accepted, only a fault or a move of the account can
    /// remove the client before its last (`docs/protocol.md`).
    fn check_room_error(&self, error: &Stanza, bytes: &[u8], sim: &mut SimContext) {
        let Some(PostedLines { stream, first, moves }) = self.posted_lines else { return };
        let coverage = &sim.coverage;
        let had_fault =
            coverage.kills + coverage.failed_commits + coverage.refused_commits + coverage.faults > 0;
        if let Some(id) = error.id().filter(|id| id.starts_with(LINE))
            && stream == self.streams
            && !had_fault
            && moves == coverage.moved
            && sim.history.position_in_room(RoomMessageId { client: self.index, n: first }) > 0
            && String::from_utf8_lossy(bytes).contains("<not-acceptable")
        {
            sim.history.violate(format!("the leave of client {} has overtaken its {id}", self.index));
        }
    }

    fn send_groupchat(&mut self, sim: &mut SimContext) {
        self.send_groupchat_with_id("said-", sim);
    }

    fn send_groupchat_with_id(&mut self, prefix: &str, sim: &mut SimContext) {
        self.sent += 1;
        let id = RoomMessageId { client: self.index, n: self.sent };
        let mut stanza = Stanza::message(MessageType::Groupchat);
        stanza.set_id(Some(&format!("{prefix}{}", self.sent)));
        stanza.push(&ElementBuilder::new("body", ns::CLIENT).text(&id.to_string()).build());
        self.send_to_room(stanza, None, sim);
    }

    /// Handles presence from the room.
    pub(super) fn handle_room_presence(&mut self, stanza: &Stanza, sim: &mut SimContext) {
        let Some(room_state) = &mut self.room_state else { return };
        let nick = stanza.from().and_then(Jid::resource).unwrap_or_default();
        let x = stanza.child("x", ns::MUC_USER);
        let has = |code| {
            x.as_ref().is_some_and(|x| x.children().any(|status| status.attribute("code") == Some(code)))
        };
        let is_own = has("110");
        match stanza.presence_type() {
            PresenceType::Available => {
                room_state.seen.insert(nick.into());
                let is_join_response = is_own && stanza.id() == Some(&room_state.since.to_string());
                if is_join_response && !room_state.is_joined {
                    room_state.is_joined = true;
                    sim.coverage.entered += 1;
                    room_state.joined_at = sim.history.room_message_count();
                }
                if has("201") {
                    // A message accepts the default settings of a new room. Before that, nobody else can enter.
                    self.send_groupchat(sim);
                }
            }
            // This presence belongs to an earlier occupant session, and so do those before it.
            PresenceType::Unavailable if is_own && !room_state.is_joined => room_state.seen.clear(),
            PresenceType::Unavailable if is_own && !has("303") => self.room_state = None,
            PresenceType::Unavailable => {
                room_state.seen.remove(nick);
            }
            PresenceType::Error => self.room_state = None,
            _ => {}
        }
    }

    /// Handles a message in the room. Each must be received once, in the order of the room's log, and follow the
    /// history without a gap.
    pub(super) fn handle_room_message(&mut self, stanza: &Stanza, bytes: &[u8], sim: &mut SimContext) {
        let client = self.index;
        if bytes.windows(INTERNAL.len()).any(|part| part == INTERNAL) {
            sim.history.violate(format!("client {client} gets an element of the server"));
            return;
        }
        if stanza.is_error() {
            self.check_room_error(stanza, bytes, sim);
        }
        let Some(room_state) = self.room_state.as_mut().filter(|room_state| room_state.is_joined) else {
            return;
        };
        room_state.is_live |= stanza.has_child("subject", ns::CLIENT);
        if stanza.is_error() || !sim.plan.stores_messages {
            return;
        }
        let Some(id) = RoomMessageId::find(bytes) else { return };
        let position = sim.history.position_in_room(id);
        let last = std::mem::replace(&mut room_state.last, position);
        let is_gap = position > last.max(room_state.joined_at) + 1;
        if position <= last || is_gap {
            sim.history.violate(format!("client {client} hears {id} at {position} after {last}"));
            return;
        }
        sim.coverage.room_messages += 1;
        sim.coverage.room_messages_caught_up +=
            u64::from(room_state.is_live && stanza.has_child("delay", ns::DELAY));
    }

    /// Handles the room's response to a self-ping. If the client is not in the room, it has missed its removal, and
    /// joins again.
    pub(super) fn handle_self_ping_response(&mut self, stanza: &Stanza) {
        if stanza.id() != Some(SELF_PING) {
            return;
        }
        match &mut self.room_state {
            Some(room_state) if !stanza.is_error() => room_state.is_confirmed = true,
            room_state => *room_state = None,
        }
    }
}

/// Checks the room when nothing is left to do. All clients that use it must be in it, by their own view and by the
/// room's. They must see the same occupants, and must have received everything that was said since each entered.
pub(crate) fn check_room(clients: &[SimClient], sim: &mut SimContext) {
    // If a link is full, the room later sends the presence that a client has missed. That presence is lost if the
    // room's cluster member dies first.
    let may_have_missed = has_small_links(sim);
    let participants = || clients.iter().filter(|client| client.uses_room());
    let occupants = || {
        participants()
            .filter_map(|client| client.room_state.as_ref().filter(|room_state| room_state.is_joined))
    };
    let nicks: BTreeSet<_> = occupants().map(|room_state| room_state.nick.clone()).collect();
    for client in participants() {
        let index = client.index;
        let Some(room_state) = client.room_state.as_ref().filter(|room_state| room_state.is_joined) else {
            sim.history.violate(format!("client {index} does not get into the room"));
            continue;
        };
        if !room_state.is_confirmed {
            sim.history.violate(format!("client {index} is not in the room, and was not told"));
        }
        if room_state.seen != nicks && !may_have_missed {
            let seen = &room_state.seen;
            sim.history.violate(format!("client {index} sees {seen:?} in the room, where {nicks:?} are"));
        }
        let last = room_state.last.max(room_state.joined_at);
        let end = sim.history.room_message_count();
        if last < end && sim.plan.stores_messages {
            sim.history.violate(format!("client {index} heard what was said up to {last}, but not at {end}"));
        }
    }
}
