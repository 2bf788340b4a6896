//! XEP-0410, version 1.1.0: what an account knows about its clients in rooms of other servers.

use super::ENTERING;
use crate::seldom::Empty;
use crate::user::sessions::Resource;
use std::collections::BTreeSet;
use stentor_xmpp::{FullJid, Jid, PresenceType};

/// The number of nicknames that are remembered for one account, for all remote rooms together. For further occupants,
/// a client may not learn that they left during an outage.
const NICKS_MAX: usize = 20_000;

/// A client in a room of another server.
#[derive(Debug)]
pub(super) struct Seat {
    pub(super) client: FullJid,
    pub(super) address: FullJid,
    /// True if the room has confirmed that the client is in it.
    pub(super) is_in: bool,
    /// When the last stanza came from the room, in milliseconds since 1970 UTC.
    pub(super) heard: u64,
    /// When the room is asked next, on the monotonic clock.
    pub(super) ask: u64,
    /// The nicknames of the other occupants that the client was shown.
    pub(super) others: BTreeSet<Box<str>>,
    /// Occupants that the client was shown before it had to enter again, and that have not been shown since.
    pub(super) unseen: BTreeSet<Box<str>>,
}

impl Seat {
    /// True if this resource is the client, and waits for the answer to its request to enter.
    pub(super) fn is_entered_by(&self, resource: &Resource) -> bool {
        resource.jid == self.client && resource.switches.get(&format!("{ENTERING}{}", self.address)).is_some()
    }
}

/// The seats of an account.
#[derive(Debug, Default)]
pub(crate) struct Seats {
    pub(super) seats: Vec<Seat>,
    /// When the timer runs out, on the monotonic clock.
    pub(super) due: Option<u64>,
    /// Clients and their addresses in rooms that they left while messages of the account were under way.
    pub(super) left: Vec<(FullJid, FullJid)>,
}

impl Empty for Seats {
    const EMPTY: &'static Self = &Self { seats: Vec::new(), due: None, left: Vec::new() };
}

impl Seats {
    /// A room has sent a client the presence of an occupant, who may be the client itself.
    pub(super) fn note(&mut self, client: &FullJid, from: &Jid, presence: PresenceType) {
        let Some(nick) = from.resource() else { return };
        let has_room = self.seats.iter().map(|seat| seat.others.len()).sum::<usize>() < NICKS_MAX;
        let is_of = |seat: &&mut Seat| seat.client == *client && seat.address.bare() == from.bare();
        for seat in self.seats.iter_mut().filter(is_of).filter(|seat| seat.address.resource() != nick) {
            match presence {
                PresenceType::Available if has_room => drop(seat.others.insert(nick.into())),
                PresenceType::Unavailable => drop(seat.others.remove(nick)),
                _ => {}
            }
            seat.unseen.remove(nick);
        }
    }

    /// True if no client is in a room of another server.
    pub(super) fn is_empty(&self) -> bool {
        self.seats.is_empty()
    }
}
