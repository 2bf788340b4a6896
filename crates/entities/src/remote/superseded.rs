//! Stanzas that are not repeated after a broken connection, because later ones have replaced them.
//!
//! The peer may have handled a stanza without acknowledging it. Most repeats do little harm. But if a client has left a
//! room and entered again, a repeat of the first `unavailable` would end its new stay, and the messages of its old stay
//! would arrive in the new one. An error for one of these messages would make the room remove the client.
//!
//! The departures of other occupants are repeated in any case. The client may have got their arrivals.

use super::link::Item;
use crate::stanza::xep_0045_status::{NEW_NICKNAME, OWN, codes};
use std::collections::HashSet;
use stentor_xmpp::{BareJid, Jid, Kind, PresenceType, Stanza, ns};

/// The presence that follows a stanza. It learns the stanzas from the newest to the oldest.
#[derive(Default)]
pub(super) struct Later {
    /// The sender and the recipient of each available presence.
    available: HashSet<(Jid, Jid)>,
    /// Clients, each with a room that it has asked to enter.
    entering: HashSet<(Jid, BareJid)>,
    /// Rooms, each with a client whose stay has ended, and who has entered again.
    renewed: HashSet<(BareJid, Jid)>,
}

impl Later {
    /// Begins with the stanzas that were never sent.
    pub(super) fn of<'a>(waiting: impl IntoIterator<Item = &'a Item>) -> Self {
        let mut later = Self::default();
        waiting.into_iter().for_each(|item| later.note(&item.stanza));
        later
    }

    fn note(&mut self, stanza: &Stanza) {
        let ends = stanza.from().zip(stanza.to()).filter(|_| is_presence(stanza, PresenceType::Available));
        let Some((from, to)) = ends else { return };
        self.available.insert((from.clone(), to.clone()));
        if stanza.has_child("x", ns::MUC) {
            self.entering.insert((from.clone(), to.to_bare()));
        }
    }

    /// Learns the next older stanza. Returns true if it must not be repeated.
    pub(super) fn supersedes(&mut self, item: &Item) -> bool {
        let stanza = &item.stanza;
        let ends = stanza.from().cloned().zip(stanza.to().cloned()).filter(|_| item.name.is_none());
        let Some((from, to)) = ends else { return false };
        let stay = (from.to_bare(), to.clone());
        let is_departure = || is_presence(stanza, PresenceType::Unavailable) && !codes(stanza).contains(&OWN);
        if self.renewed.contains(&stay) && !is_departure() {
            return item.is_groupchat() || stanza.kind() == Kind::Presence;
        }
        if item.is_error() {
            return self.entering.contains(&(from, to.to_bare()));
        }
        self.note(stanza);
        if is_presence(stanza, PresenceType::Unavailable) && self.available.contains(&(from, to)) {
            if ends_stay(stanza) {
                self.renewed.insert(stay);
            }
            return true;
        }
        false
    }
}

fn is_presence(stanza: &Stanza, kind: PresenceType) -> bool {
    stanza.kind() == Kind::Presence && stanza.presence_type() == kind
}

/// True if a room's `unavailable` is about its recipient, and is no change of the nickname.
fn ends_stay(presence: &Stanza) -> bool {
    let codes = codes(presence);
    codes.contains(&OWN) && !codes.contains(&NEW_NICKNAME)
}
