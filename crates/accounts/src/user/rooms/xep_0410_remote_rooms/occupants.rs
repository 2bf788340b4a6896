//! XEP-0410, version 1.1.0: what an account knows about its clients in rooms of other servers.

use super::leaving::PendingLeave;
use super::{JOINING_PROPERTY_PREFIX, RECONNECT_PING_DELAY, REMOTE_OCCUPANTS_MAX, SELF_PING_INTERVAL};
use crate::user::sessions::Resource;
use std::collections::BTreeSet;
use stentor_engine::Now;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::{FullJid, Jid, PresenceType};

/// The number of nicknames that are remembered for one account, for all remote rooms together. For further occupants,
/// a client may not learn that they left during an outage.
const NICKS_MAX: usize = 100_000;

/// A client in a room of another server.
#[derive(Debug)]
pub(super) struct RemoteOccupant {
    pub(super) client: FullJid,
    pub(super) address: FullJid,
    /// True if the room has confirmed that the client is in it.
    pub(super) is_joined: bool,
    /// When the last stanza came from the room, in milliseconds since 1970 UTC.
    pub(super) last_received: u64,
    /// When the room is pinged next, on the monotonic clock.
    pub(super) next_ping: u64,
    /// The nicknames of the other occupants that the client was shown.
    pub(super) others: BTreeSet<Box<str>>,
    /// Occupants that the client was shown before it had to enter again, and that have not been shown since.
    pub(super) unseen: BTreeSet<Box<str>>,
}

impl RemoteOccupant {
    /// True if this resource is the client, and waits for the response to its join request.
    pub(super) fn is_joining(&self, resource: &Resource) -> bool {
        resource.jid == self.client
            && resource.properties.get(&format!("{JOINING_PROPERTY_PREFIX}{}", self.address)).is_some()
    }
}

/// The account's clients in remote rooms.
#[derive(Debug, Default)]
pub(crate) struct RemoteOccupants {
    pub(super) occupants: Vec<RemoteOccupant>,
    /// The leaves that happened recently, or while messages of the account were in flight.
    pub(super) pending_leaves: Vec<PendingLeave>,
    /// True if the store has a record of pending leaves.
    pub(super) has_record: bool,
    /// True if the account was notified that it has reached [`NICKS_MAX`].
    is_nick_limit_reported: bool,
}

impl ConstEmpty for RemoteOccupants {
    const EMPTY: &'static Self = &Self {
        occupants: Vec::new(),
        pending_leaves: Vec::new(),
        has_record: false,
        is_nick_limit_reported: false,
    };
}

impl RemoteOccupants {
    /// Starts to check a client in a room, unless that happens already. Returns false if there are too many.
    pub(super) fn add(&mut self, now: Now, client: &FullJid, address: &FullJid, is_joined: bool) -> bool {
        let is_known =
            self.occupants.iter().any(|occupant| occupant.client == *client && occupant.address == *address);
        if is_known || self.occupants.len() >= REMOTE_OCCUPANTS_MAX {
            return is_known;
        }
        // If another process had this user, only that one knew the state of the connection.
        let next_ping = now.monotonic + if is_joined { RECONNECT_PING_DELAY } else { SELF_PING_INTERVAL };
        let client = client.clone();
        let address = address.clone();
        let others = BTreeSet::new();
        let unseen = BTreeSet::new();
        self.occupants.push(RemoteOccupant {
            client,
            address,
            is_joined,
            last_received: now.unix,
            next_ping,
            others,
            unseen,
        });
        true
    }

    /// A room has sent a client the presence of an occupant, who may be the client itself. Returns a notice for the
    /// account, the first time that there is no room for a nickname.
    pub(super) fn on_presence(
        &mut self,
        client: &FullJid,
        from: &Jid,
        presence: PresenceType,
    ) -> Option<String> {
        let nick = from.resource()?;
        let has_room = self.occupants.iter().map(|occupant| occupant.others.len()).sum::<usize>() < NICKS_MAX;
        let is_match = |occupant: &&mut RemoteOccupant| {
            occupant.client == *client && occupant.address.bare() == from.bare()
        };
        for occupant in
            self.occupants.iter_mut().filter(is_match).filter(|occupant| occupant.address.resource() != nick)
        {
            match presence {
                PresenceType::Available if has_room => {
                    occupant.others.insert(nick.into());
                }
                PresenceType::Unavailable => {
                    occupant.others.remove(nick);
                }
                _ => {}
            }
            occupant.unseen.remove(nick);
        }
        if has_room || self.is_nick_limit_reported {
            return None;
        }
        self.is_nick_limit_reported = true;
        Some(format!(
            "The server tracks at most {NICKS_MAX} occupants in your rooms on other servers. After an outage, these \
             rooms may show people who have left, until you rejoin."
        ))
    }

    /// True if no client is in a room of another server.
    pub(super) fn is_empty(&self) -> bool {
        self.occupants.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nickname_limit_is_reported_once() {
        let jid = |text| FullJid::parse(text).expect("an address");
        let client = jid("a@a.example/x");
        let mut occupants = RemoteOccupants::default();
        occupants.add(Now::default(), &client, &jid("den@b.example/ann"), true);
        for occupant in occupants.occupants.iter_mut() {
            occupant.others.extend((1..NICKS_MAX).map(|number| number.to_string().into()));
        }
        let others = ["den@b.example/x", "den@b.example/y", "den@b.example/z"];
        let notices =
            others.map(|other| occupants.on_presence(&client, &jid(other).to_jid(), PresenceType::Available));
        assert_eq!(
            notices.map(|text| text.is_some_and(|text| text.contains("100000"))),
            [false, true, false]
        );
    }
}
