//! Watches the messages with an address after they were traced. A watch has the times that no log has, and the messages
//! that leave nothing in a log. It is only in memory, so it ends when the user moves to another member.
//!
//! An account without a watch only finds the list empty, once for each fact.

use super::Traced;
use crate::chores::trace::{Fate, MESSAGES_MAX, Side, Sighting, WATCH_MINUTES, reason_of};
use crate::mail::entry::Way;
use crate::stanza::xep_0334_hints::is_lasting;
use crate::user::Fact;
use stentor_engine::{LogId, Outcome};
use stentor_xmpp::{BareJid, Jid, Kind, Stanza};

/// Watches of one account. A further one replaces the oldest.
const WATCHES_MAX: usize = 8;
/// Milliseconds for which a watch lasts.
const LASTS: u64 = WATCH_MINUTES * 60_000;

/// What was seen of the messages with one address.
#[derive(Debug)]
pub(super) struct Watch {
    peer: BareJid,
    /// When it ends, on the monotonic clock.
    until: u64,
    /// The oldest first.
    sightings: Vec<Sighting>,
}

impl Watch {
    fn add(&mut self, sighting: Sighting) {
        if self.sightings.len() >= 2 * MESSAGES_MAX as usize {
            self.sightings.remove(0);
        }
        self.sightings.push(sighting);
    }

    fn is_peer(&self, address: Option<&Jid>) -> bool {
        address.is_some_and(|address| address.bare() == self.peer.as_str())
    }
}

/// True for a message with content. Typing notices would displace those.
fn is_watched(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Message && !stanza.is_error() && is_lasting(stanza)
}

impl Traced<'_> {
    /// Begins a watch, or makes it last longer.
    pub(super) fn watch(&mut self, peer: &BareJid) {
        let (until, watches) = (self.now.monotonic + LASTS, &mut self.watches);
        let earlier = watches.iter().position(|watch| watch.peer == *peer).map(|at| watches.remove(at));
        if watches.len() >= WATCHES_MAX {
            watches.remove(0);
        }
        let sightings = earlier.map(|watch| watch.sightings).unwrap_or_default();
        watches.push(Watch { peer: peer.clone(), until, sightings });
        // The event of the timer ends the watch.
        self.out.set_timer(LASTS, 0);
    }

    /// The sightings of messages with this peer.
    pub(super) fn watched(&self, peer: &BareJid) -> &[Sighting] {
        self.watches.iter().find(|watch| watch.peer == *peer).map_or(&[], |watch| &watch.sightings)
    }

    /// Notes the messages of a fact. At the end of an event, it notes what has become of earlier ones.
    pub(super) fn follow(&mut self, fact: Fact<'_>) {
        let (at, mut watches) = (self.now.unix, std::mem::take(&mut self.watches));
        watches.retain(|watch| watch.until > self.now.monotonic && self.standing().exists);
        for watch in &mut watches {
            let sighting = match fact {
                Fact::Stored(id, entry) => {
                    self.sighting(&watch.peer, id, (entry.at, &entry.way, &entry.stanza))
                }
                Fact::Sent { message, id: Some(id), .. } => {
                    self.sighting(&watch.peer, id, (at, &Way::Out(None), message))
                }
                Fact::Sent { message, .. } if watch.is_peer(message.to()) && is_watched(message) => message
                    .from()
                    .filter(|from| !from.is_bare())
                    .map(|_| Sighting::of(Side::Sent, message, at, None, Fate::Passed)),
                Fact::Decided { stanza, outcome, is_logged: false }
                    if *outcome != Outcome::Waiting && watch.is_peer(stanza.from()) && is_watched(stanza) =>
                {
                    let fate = self.fate_of_unstored(stanza, outcome);
                    Some(Sighting::of(Side::Received, stanza, at, None, fate))
                }
                Fact::EventEnds { .. } => {
                    watch.sightings.iter_mut().for_each(|sighting| self.update(sighting));
                    None
                }
                _ => None,
            };
            sighting.into_iter().for_each(|sighting| watch.add(sighting));
        }
        self.watches = watches;
    }

    fn fate_of_unstored(&self, received: &Stanza, outcome: &Outcome) -> Fate {
        match (outcome, received.from().and_then(|from| self.obstacle(from))) {
            (Outcome::Refused(error), Some(why)) => {
                Fate::Refused(format!("{}: {why}", error.condition.name()))
            }
            (Outcome::Refused(error), None) => Fate::Refused(reason_of(error, true)),
            _ if self.clients().is_empty() => {
                Fate::Refused("such a message is dropped if no client is there".into())
            }
            _ => Fate::Passed,
        }
    }

    fn update(&self, sighting: &mut Sighting) {
        if let (Some(entry), Fate::Waiting(_) | Fate::Done(None)) = (sighting.entry, &sighting.fate) {
            self.note_push(sighting);
            sighting.fate = match self.fate_of(sighting.side, LogId(entry)) {
                Fate::Done(_) => Fate::Done(Some(self.now.unix)),
                fate => fate,
            };
        }
    }
}
