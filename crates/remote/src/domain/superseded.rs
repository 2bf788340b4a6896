//! Stanzas that are not retransmitted after a broken connection, because later ones have replaced them.
//!
//! The peer may have handled a stanza without acknowledging it. Most duplicates do little harm. But if a client has
//! left a room and entered again, a duplicate of the first `unavailable` would end its new occupant session, and the
//! old session's messages would arrive in the new one. An error for one of them would make the room remove the client.
//!
//! The departures of other occupants are always retransmitted. The client may have received their arrivals.

use super::link::QueuedStanza;
use std::collections::HashSet;
use stentor_entity_core::stanza::xep_0045_status::{NICKNAME_CHANGED, SELF_PRESENCE, codes};
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaKind, ns};

/// The presence that follows a stanza. It observes the stanzas from the newest to the oldest.
#[derive(Default)]
pub(super) struct SupersedingPresence {
    /// The sender and the recipient of each available presence.
    available: HashSet<(Jid, Jid)>,
    /// Clients, each with a room that it has asked to enter.
    joining: HashSet<(Jid, BareJid)>,
    /// Rooms, each with a client whose occupant session has ended, and who has entered again.
    rejoined: HashSet<(BareJid, Jid)>,
}

impl SupersedingPresence {
    /// Begins with the stanzas that were never sent.
    pub(super) fn new<'a>(waiting: impl IntoIterator<Item = &'a QueuedStanza>) -> Self {
        let mut later = Self::default();
        for queued_stanza in waiting {
            later.observe(&queued_stanza.stanza);
        }
        later
    }

    fn observe(&mut self, stanza: &Stanza) {
        if !is_presence(stanza, PresenceType::Available) {
            return;
        }
        let Some((from, to)) = stanza.from().zip(stanza.to()) else { return };
        self.available.insert((from.clone(), to.clone()));
        if stanza.has_child("x", ns::MUC) {
            self.joining.insert((from.clone(), to.to_bare()));
        }
    }

    /// Observes the next older stanza. Returns true if it must not be retransmitted.
    pub(super) fn supersedes(&mut self, queued_stanza: &QueuedStanza) -> bool {
        let stanza = &queued_stanza.stanza;
        if queued_stanza.name.is_some() {
            return false;
        }
        let Some((from, to)) = stanza.from().cloned().zip(stanza.to().cloned()) else { return false };
        let occupant_session = (from.to_bare(), to.clone());
        let is_departure =
            || is_presence(stanza, PresenceType::Unavailable) && !codes(stanza).contains(&SELF_PRESENCE);
        if self.rejoined.contains(&occupant_session) && !is_departure() {
            return queued_stanza.is_groupchat() || stanza.kind() == StanzaKind::Presence;
        }
        if queued_stanza.is_error() {
            return self.joining.contains(&(from, to.to_bare()));
        }
        self.observe(stanza);
        if is_presence(stanza, PresenceType::Unavailable) && self.available.contains(&(from, to)) {
            if ends_occupant_session(stanza) {
                self.rejoined.insert(occupant_session);
            }
            return true;
        }
        false
    }
}

fn is_presence(stanza: &Stanza, kind: PresenceType) -> bool {
    stanza.kind() == StanzaKind::Presence && stanza.presence_type() == kind
}

/// True if a room's `unavailable` is about its recipient, and is no change of the nickname.
fn ends_occupant_session(presence: &Stanza) -> bool {
    let codes = codes(presence);
    codes.contains(&SELF_PRESENCE) && !codes.contains(&NICKNAME_CHANGED)
}
