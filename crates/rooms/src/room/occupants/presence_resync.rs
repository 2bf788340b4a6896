//! Resends presence that an occupant did not get, because his slot was about to move, or because a link between
//! members was full. Presence is not in a log, so his list would stay wrong. A moment later, the room sends him the
//! current state instead.

use super::presence::PresenceDetails;
use crate::room::{Room, RoomTimer};
use std::collections::BTreeSet;
use stentor_engine::Effects;
use stentor_entity_core::room_model::VISIBLE_LIMIT;
use stentor_entity_core::stanza::xep_0045_status::absent;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::{FullJid, Jid, PresenceType, Stanza};

/// The milliseconds until an entry is sent again. By then, a full link usually has capacity. If not, the stanza is
/// rejected and retried again.
const RETRY_DELAY: u64 = 2_000;
/// The entries that are remembered one by one. It is also the number of further stanzas that are sent at a time.
const PENDING_MAX: usize = 4_096;
/// The nicknames that are remembered beyond that: all that a room shows, and as many that have left.
pub(crate) const NICKS_MAX: usize = 2 * VISIBLE_LIMIT;

/// Presence that clients did not get.
#[derive(Debug, Default)]
pub(crate) struct PendingOccupantPresence {
    /// Clients, each with a nickname.
    entries: BTreeSet<(FullJid, Box<str>)>,
    /// The clients and the nicknames of further entries. Each of these clients gets all of these nicknames. A full link
    /// refuses the same presence for many clients, so this sends little more than is needed.
    clients: BTreeSet<FullJid>,
    nicks: BTreeSet<Box<str>>,
}

impl ConstEmpty for PendingOccupantPresence {
    const EMPTY: &'static Self =
        &Self { entries: BTreeSet::new(), clients: BTreeSet::new(), nicks: BTreeSet::new() };
}

impl PendingOccupantPresence {
    /// True if nothing has to be resent.
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.nicks.is_empty()
    }

    /// The client gets the presence of this nickname a moment later.
    pub(crate) fn add(&mut self, client: FullJid, nick: &str, effects: &mut Effects) {
        RoomTimer::PendingPresence.ensure(RETRY_DELAY, effects);
        if self.entries.len() < PENDING_MAX {
            self.entries.insert((client, nick.into()));
        } else if self.nicks.len() < NICKS_MAX || self.nicks.contains(nick) {
            self.clients.insert(client);
            self.nicks.insert(nick.into());
        } else {
            effects.limit_reached(format!(
                "A room resends the presence of at most {NICKS_MAX} nicknames. A client shows an outdated occupant \
                 list until it rejoins."
            ));
        }
    }
}

impl Room {
    /// Notes that this client did not get the presence of this address. The client must be in the room, or entering.
    /// Otherwise, an outsider could fill the list.
    pub(crate) fn queue_presence_resend(
        &mut self,
        client: FullJid,
        address: Option<&Jid>,
        effects: &mut Effects,
    ) {
        let Some(nick) = address.and_then(Jid::resource) else { return };
        if self.occupants.by_client(&client).is_none() && !self.occupant_lists.is_admitted(&client) {
            if !self.is_remote(&client) {
                // It may have missed its removal.
                self.record_missed(client, effects);
            }
            return;
        }
        self.pending_presence.add(client, nick, effects);
    }

    /// Sends the current state to the clients with pending presence, or the next batch of it.
    pub(crate) fn resend_pending_presence(&mut self, effects: &mut Effects) {
        for (client, nick) in std::mem::take(&mut self.pending_presence.entries) {
            self.send_current_presence(&client, &nick, effects);
        }
        for _ in 0..PENDING_MAX.div_ceil(self.pending_presence.clients.len().max(1)) {
            let Some(nick) = self.pending_presence.nicks.pop_first() else { break };
            for client in self.pending_presence.clients.iter() {
                self.send_current_presence(client, &nick, effects);
            }
        }
        if self.pending_presence.nicks.is_empty() {
            self.pending_presence.clients.clear();
        } else {
            RoomTimer::PendingPresence.set(RETRY_DELAY, effects);
        }
    }

    /// The room moves to another member. Sends as much as the links may take at once.
    pub(crate) fn flush_pending_presence(&mut self, effects: &mut Effects) {
        self.resend_pending_presence(effects);
        if !self.pending_presence.is_empty() {
            effects.limit_reached(format!(
                "A room that moves to another server resends at most {} presence stanzas. {} clients may show an \
                 outdated occupant list until they rejoin.",
                2 * PENDING_MAX,
                self.pending_presence.clients.len()
            ));
        }
    }

    /// Sends a client the current presence of a nickname.
    pub(crate) fn send_current_presence(&self, client: &FullJid, nick: &str, effects: &mut Effects) {
        // An entering client has no presence of its own yet.
        let own = self.occupants.by_client(client).map(|own| &own.address);
        let Some(address) = own.or_else(|| self.occupant_lists.address_of(client)) else { return };
        let sees_addresses = self.sees_addresses(self.role_of(client, address));
        let presence = match self.occupants.get(nick) {
            Some(other) if own == Some(&other.address) || other.is_visible => {
                let is_own = own == Some(&other.address);
                let mut presence =
                    self.presence_of(other, &PresenceDetails::default(), sees_addresses, is_own);
                if is_own && let Some(session) = self.occupants.session_of(client) {
                    session.add_to(&mut presence);
                }
                presence
            }
            _ => self.unavailable_presence(nick),
        };
        self.send_to(&presence, client, effects);
    }

    /// Presence that says that nobody has this nickname, without any detail.
    fn unavailable_presence(&self, nick: &str) -> Stanza {
        let mut stanza = Stanza::presence(PresenceType::Unavailable).with(&absent().build());
        stanza.set_from(self.jid.with_resource(nick).ok().map(Jid::from));
        stanza
    }
}
