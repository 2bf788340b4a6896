//! Watches the messages with an address after they were traced. A watch has the times that no log has, and the messages
//! that leave nothing in a log. It is only in memory, so it ends when the user moves to another member.
//!
//! An account without a watch only finds the list empty, once for each event.

use crate::chores::trace::{Fate, MESSAGES_MAX, Side, Sighting, WATCH_MINUTES, reason_of};
use crate::stanza::xep_0334_hints::is_lasting;
use crate::user::User;
use crate::user::received::Received;
use crate::user::timer::Timer;
use stentor_engine::{Effects, Event, LogId, Now, Outcome, Sent, Write};
use stentor_xmpp::{BareJid, Jid, Kind, Stanza};

/// Watches of one account. A further one replaces the oldest.
const WATCHES_MAX: usize = 8;
/// Milliseconds for which a watch lasts.
const LASTS: u64 = WATCH_MINUTES * 60_000;

/// See the module.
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

impl User {
    /// Begins a watch, or makes it last longer.
    pub(super) fn watch(&mut self, now: Now, peer: &BareJid, effects: &mut Effects) {
        let watches = &mut self.chores.watches;
        let earlier = watches.iter().position(|watch| watch.peer == *peer).map(|at| watches.remove(at));
        if watches.len() >= WATCHES_MAX {
            watches.remove(0);
        }
        let sightings = earlier.map(|watch| watch.sightings).unwrap_or_default();
        watches.push(Watch { peer: peer.clone(), until: now.monotonic + LASTS, sightings });
        Timer::Watch.set(LASTS, effects);
    }

    /// What the watch of this peer has seen.
    pub(super) fn watched(&self, peer: &BareJid) -> &[Sighting] {
        self.chores.watches.iter().find(|watch| watch.peer == *peer).map_or(&[], |watch| &watch.sightings)
    }

    /// Notes a received message that was not stored. `tail` is the end of the log before its arrival.
    pub(crate) fn watch_received(&mut self, received: Received<'_>, outcome: &Outcome, tail: LogId) {
        let Received { now, stanza, .. } = received;
        let found = self.chores.watches.iter().position(|watch| watch.is_peer(stanza.from()));
        let Some(at) = found.filter(|_| tail == self.mail.tail() && is_watched(stanza)) else { return };
        let obstacle = stanza.from().and_then(|from| self.obstacle(from));
        let fate = match (outcome, obstacle) {
            (Outcome::Refused(error), Some(why)) => {
                Fate::Refused(format!("{}: {why}", error.condition.name()))
            }
            (Outcome::Refused(error), None) => Fate::Refused(reason_of(error, true)),
            _ if self.resources.is_empty() => {
                Fate::Refused("such a message is dropped if no client is there".into())
            }
            _ => Fate::Passed,
        };
        if let Some(watch) = self.chores.watches.get_mut(at) {
            watch.add(Sighting::of(Side::Received, stanza, now.unix, None, fate));
        }
    }

    /// Runs after each event. Notes the messages in its effects, and what has become of earlier ones.
    pub(crate) fn follow_watched(&mut self, now: Now, effects: &Effects) {
        if self.chores.is_idle() {
            return;
        }
        let mut watches = std::mem::take(&mut self.chores.watches);
        watches.retain(|watch| watch.until > now.monotonic && self.account.is_some());
        for watch in &mut watches {
            for write in effects.writes() {
                if let Write::Append(append) = write
                    && let Some(sighting) = self.sighting(&watch.peer, append.id, &append.value)
                {
                    watch.add(sighting);
                }
            }
            for sent in effects.sent() {
                if let Sent::Event(_, Event::Relay(stanza)) = sent
                    && watch.is_peer(stanza.to())
                    && stanza.from().is_some_and(|from| !from.is_bare())
                    && is_watched(stanza)
                {
                    watch.add(Sighting::of(Side::Sent, stanza, now.unix, None, Fate::Passed));
                }
            }
            watch.sightings.iter_mut().for_each(|sighting| self.update(now, sighting));
        }
        self.chores.watches = watches;
    }

    fn update(&self, now: Now, sighting: &mut Sighting) {
        if let (Some(entry), Fate::Waiting(_) | Fate::Done(None)) = (sighting.entry, &sighting.fate) {
            self.note_push(sighting);
            sighting.fate = match self.fate_of(sighting.side, LogId(entry)) {
                Fate::Done(_) => Fate::Done(Some(now.unix)),
                fate => fate,
            };
        }
    }
}
