//! XEP-0410, version 1.1.0: what an account knows about its clients in rooms of other servers.

use super::leaving::PendingLeave;
use super::{
    JOINING_PROPERTY_PREFIX, PING_RETRY_INTERVAL, RECONNECT_PING_DELAY, REMOTE_OCCUPANTS_MAX,
    SELF_PING_INTERVAL,
};
use crate::user::sessions::Resource;
use stentor_engine::Now;
use stentor_entity_core::state::lazy_box::ConstEmpty;
use stentor_xmpp::FullJid;

/// Where the check of an occupant stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PingState {
    /// Only silence causes a ping.
    Idle,
    /// The room may have removed the client. Its stanzas prove nothing, because they can be older than that.
    Due,
    /// The response to a ping from this time on decides. The time is on the monotonic clock.
    Sent { since: u64 },
}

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
    pub(super) ping_state: PingState,
}

impl RemoteOccupant {
    /// Schedules a ping that no stanza of the room postpones. `delay` is in milliseconds.
    pub(super) fn ping_after(&mut self, now: Now, delay: u64) {
        self.ping_state = PingState::Due;
        self.next_ping = now.monotonic + delay;
    }

    /// Notes that a ping is sent, and schedules its retry.
    pub(super) fn record_ping(&mut self, now: Now) {
        self.next_ping = now.monotonic + PING_RETRY_INTERVAL;
        if !matches!(self.ping_state, PingState::Sent { .. }) {
            self.ping_state = PingState::Sent { since: now.monotonic };
        }
    }

    /// True if the response to the ping from this time, on the monotonic clock, is not outdated.
    pub(super) fn awaits_response(&self, sent_at: u64) -> bool {
        matches!(self.ping_state, PingState::Sent { since } if since <= sent_at)
    }

    /// Begins a new period of silence, unless a ping is due in any case.
    pub(super) fn postpone_ping(&mut self, now: Now) {
        if self.ping_state != PingState::Due {
            self.next_ping = now.monotonic + SELF_PING_INTERVAL;
        }
    }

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
}

impl ConstEmpty for RemoteOccupants {
    const EMPTY: &'static Self =
        &Self { occupants: Vec::new(), pending_leaves: Vec::new(), has_record: false };
}

impl RemoteOccupants {
    /// Starts to check a client in a room, unless that happens already. Returns false if there are too many.
    pub(super) fn add(&mut self, now: Now, client: &FullJid, address: &FullJid, is_joined: bool) -> bool {
        let is_known =
            self.occupants.iter().any(|occupant| occupant.client == *client && occupant.address == *address);
        if is_known || self.occupants.len() >= REMOTE_OCCUPANTS_MAX {
            return is_known;
        }
        let mut occupant = RemoteOccupant {
            client: client.clone(),
            address: address.clone(),
            is_joined,
            last_received: now.unix,
            next_ping: now.monotonic + SELF_PING_INTERVAL,
            ping_state: PingState::Idle,
        };
        // If another process had this user, only that one knew the state of the connection.
        if is_joined {
            occupant.ping_after(now, RECONNECT_PING_DELAY);
        }
        self.occupants.push(occupant);
        true
    }

    /// The client asks to join. The response to an earlier ping does not say whether that succeeds.
    pub(super) fn ignore_pings(&mut self, client: &FullJid, address: &FullJid) {
        for occupant in &mut self.occupants {
            if occupant.client == *client
                && occupant.address == *address
                && matches!(occupant.ping_state, PingState::Sent { .. })
            {
                occupant.ping_state = PingState::Due;
            }
        }
    }

    /// True if no client is in a room of another server.
    pub(super) fn is_empty(&self) -> bool {
        self.occupants.is_empty()
    }
}
