//! The rooms of a domain that is closed, or is being removed.

use super::RoomLifecycle;
use crate::room::Room;
use crate::room::occupants::PresenceDetails;
use stentor_engine::{CommandReply, Effects, Now, StoreWrite};
use stentor_entity_core::erasure;
use stentor_xmpp::Stanza;

/// XEP-0045 11.2: the status code for an occupant who is removed because the service is shut down.
const SHUTDOWN: u16 = 332;

impl Room {
    /// Removes all occupants if the room's host is closed. Each is notified only of their own removal.
    pub(crate) fn evict_if_closed(&mut self, now: Now, effects: &mut Effects) {
        if self.occupants.is_empty() || !self.hosts.is_closed(self.jid.domain()) {
            return;
        }
        let details =
            PresenceDetails { is_unavailable: true, codes: &[SHUTDOWN], ..PresenceDetails::default() };
        for nick in self.occupants.nicks(|_| true) {
            let Some(gone) = self.occupants.remove_all(&nick, effects) else { continue };
            for client in &gone.clients {
                self.cancel_list(&client.jid, effects);
                self.probes.remove(&client.jid);
                self.fail_requests_to(&client.jid, effects);
            }
            self.send_self_presence(&gone, &details, effects);
        }
        self.shut_down_if_abandoned(now, effects);
    }

    /// Handles a request of [`erasure`]. The room ends when its reliable messages are delivered.
    pub(crate) fn erase_with_host(
        &mut self,
        now: Now,
        request: &Stanza,
        effects: &mut Effects,
    ) -> CommandReply {
        if let Some(reply) = erasure::handle_request(&self.hosts, self.jid.domain(), request, effects) {
            return reply;
        }
        self.evict_if_closed(now, effects);
        if !self.delivery.is_idle() {
            return CommandReply::Exists;
        }
        if self.lifecycle.exists() {
            self.shut_down(now, effects);
            return CommandReply::Exists;
        }
        effects.write(StoreWrite::Erase);
        self.receipts = None;
        self.lifecycle = RoomLifecycle::Vacant;
        self.delivery = self.delivery.reset();
        self.delivery.preserve_tail(effects);
        CommandReply::Done
    }
}
