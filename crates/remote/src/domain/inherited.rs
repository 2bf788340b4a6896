//! Stanzas that the previous entity of the domain has passed on in a planned move. Newer stanzas have waited for the
//! slot meanwhile, and arrive first. So an inherited stanza is dropped if a newer one has replaced it. Otherwise old
//! presence would arrive last, or would end the next occupant session in a room.

use std::collections::{HashMap, HashSet};
use stentor_engine::{Now, OutboxEntryId};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::remote::InheritedMarker;
use stentor_entity_core::stanza::xep_0045_status::{SELF_PRESENCE, codes};
use stentor_xmpp::{BareJid, Jid, PresenceType, Stanza, StanzaKind, ns};

/// Milliseconds after the loading of an entity in which inherited stanzas can arrive.
const ARRIVAL_TIMEOUT: u64 = 30_000;
/// The maximum number of newer presences that are remembered. Further presence supersedes nothing.
const NEWER_MAX: usize = 10_000;

/// The presence that an entity has received since it was loaded, and the messages that it must not send again.
#[derive(Debug)]
pub(super) struct InheritedStanzaFilter {
    /// When the filter expires, on the monotonic clock.
    until: u64,
    /// The sender and the recipient of each presence. True if one of their presences did more than change the status.
    address_pairs: HashMap<(Jid, Jid), bool>,
    /// Clients, each with a room that it has asked to enter.
    joining: HashSet<(Jid, BareJid)>,
    /// Messages that the peer has acknowledged to the previous entity.
    pub(super) arrived: HashSet<OutboxEntryId>,
}

impl InheritedStanzaFilter {
    /// Creates the filter for an entity that was just loaded.
    pub(super) fn new(now: Now) -> Self {
        Self {
            until: now.monotonic + ARRIVAL_TIMEOUT,
            address_pairs: HashMap::new(),
            joining: HashSet::new(),
            arrived: HashSet::new(),
        }
    }

    /// True if no inherited stanza is expected any more.
    pub(super) fn is_expired(&self, now: Now) -> bool {
        self.until <= now.monotonic
    }

    /// Records a stanza that is not inherited.
    pub(super) fn observe(&mut self, stanza: &Stanza) {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else { return };
        if is_availability(stanza) && self.address_pairs.len() < NEWER_MAX {
            let is_entering = stanza.has_child("x", ns::MUC);
            *self.address_pairs.entry((from.clone(), to.clone())).or_default() |=
                is_entering || stanza.presence_type() == PresenceType::Unavailable;
            if is_entering {
                self.joining.insert((from.clone(), to.to_bare()));
            }
        }
    }

    /// True if this inherited stanza must not be sent.
    pub(super) fn supersedes(&self, stanza: &Stanza) -> bool {
        let Some((from, to)) = stanza.from().zip(stanza.to()) else { return false };
        if stanza.is_error() {
            return self.joining.contains(&(from.clone(), to.to_bare()));
        }
        // A new status replaces neither a join request, nor the room's response to it.
        let is_entry = stanza.has_child("x", ns::MUC)
            || stanza.presence_type() == PresenceType::Available && codes(stanza).contains(&SELF_PRESENCE);
        let has_newer = |to: Jid| {
            self.address_pairs.get(&(from.clone(), to)).is_some_and(|is_more| *is_more || !is_entry)
        };
        // An account passes presence on to all its clients, so that replaces what one of them was sent.
        is_availability(stanza) && (has_newer(to.clone()) || has_newer(to.to_bare().to_jid()))
    }
}

/// Marks a stanza for the next entity.
pub(super) fn mark_inherited(mut stanza: Stanza) -> Stanza {
    stanza.push(&InheritedMarker {}.to_element());
    stanza
}

/// Removes the marker of an inherited stanza. Returns whether the stanza had it.
pub(super) fn take_marker(stanza: &mut Stanza) -> bool {
    let is_marked = InheritedMarker::is_in(stanza);
    if is_marked {
        InheritedMarker::remove_from(stanza);
    }
    is_marked
}

fn is_availability(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Presence
        && matches!(stanza.presence_type(), PresenceType::Available | PresenceType::Unavailable)
}
