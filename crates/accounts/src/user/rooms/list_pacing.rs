//! Rooms of this server send a ping to a client after each chunk of a long list, to find out when it has arrived
//! (`rooms/src/room/occupants/lists.rs`). The client's user responds to the ping when there is room for the next chunk.
//! So the client itself need not respond, and never has more unacknowledged stanzas than its limit allows.

use crate::user::User;
use crate::user::received::{FilterStep, ReceivedStanza};
use stentor_engine::Effects;
use stentor_xmpp::{IqType, Jid, Stanza, ns};

/// The number of pings that may wait. Further ones get their response at once.
const PENDING_PINGS_MAX: usize = 256;

/// The pings of rooms that wait until a client has capacity.
#[derive(Debug, Default)]
pub(super) struct PendingRoomPings(Vec<Stanza>);

impl User {
    /// Consumes a request if it is a room's pacing ping to a client that exists.
    pub(crate) fn handle_list_ping(
        &mut self,
        received: ReceivedStanza<'_>,
        effects: &mut Effects,
    ) -> FilterStep {
        let ReceivedStanza { stanza, .. } = received;
        let is_of_room = |from: &Jid| {
            from.is_bare() && from.local().is_some() && self.hosts.is_room_service(from.domain())
        };
        let is_list_ping = stanza.iq_type() == IqType::Get
            && stanza.has_child("ping", ns::PING)
            && stanza.from().is_some_and(is_of_room)
            && self.addressed_resource(stanza).is_some();
        if is_list_ping {
            // If the same room sends several pings to the same client, only the last one counts.
            self.rooms.pings.0.retain(|other| (other.from(), other.to()) != (stanza.from(), stanza.to()));
            self.rooms.pings.0.push(stanza.clone());
            if self.rooms.pings.0.len() > PENDING_PINGS_MAX {
                let oldest = self.rooms.pings.0.remove(0);
                self.route(oldest.result_reply(None), effects);
            }
        }
        FilterStep::consumed_if(is_list_ping)
    }

    /// Called after each event. Responds to the pings for clients that have capacity again, and removes those for
    /// clients that have left. Also sends the account's own sync requests.
    pub(crate) fn respond_to_room_pings(&mut self, effects: &mut Effects) {
        self.send_due_sync_requests(effects);
        if self.rooms.pings.0.is_empty() {
            return;
        }
        for ping in std::mem::take(&mut self.rooms.pings.0) {
            let predicate = |name: &str| ping.to().and_then(Jid::resource) == Some(name);
            match self.resources.iter().find(|resource| predicate(resource.name())) {
                Some(resource) if resource.has_capacity(&self.hosts.limits) => {
                    self.route(ping.result_reply(None), effects);
                }
                Some(_) => self.rooms.pings.0.push(ping),
                None => {}
            }
        }
    }
}
