//! The rooms of a domain that is closed, or is being removed.

use super::Stage;
use crate::erasure;
use crate::room::Room;
use crate::room::occupants::Notice;
use stentor_engine::{Effects, Now, Reply, Write};
use stentor_xmpp::Stanza;

/// XEP-0045 11.2: the status code for an occupant who is removed because the service is shut down.
const SHUTDOWN: u16 = 332;

impl Room {
    /// Removes all occupants if the room's host is closed. Each is told only of their own removal.
    pub(crate) fn empty_if_closed(&mut self, now: Now, effects: &mut Effects) {
        if self.occupants.is_empty() || !self.hosts.is_closed(self.jid.domain()) {
            return;
        }
        let notice = Notice { is_gone: true, codes: &[SHUTDOWN], ..Notice::default() };
        for nick in self.occupants.nicks(|_| true) {
            let Some(gone) = self.occupants.remove_all(&nick, effects) else { continue };
            for client in &gone.clients {
                self.forget_list(&client.jid, effects);
                self.asked.remove(&client.jid);
                self.end_requests_to(&client.jid, effects);
            }
            self.show_self(&gone, &notice, effects);
        }
        self.end_if_left(now, effects);
    }

    /// Handles a request of [`erasure`]. The room ends when its mail has arrived.
    pub(crate) fn erase_with_host(&mut self, now: Now, request: &Stanza, effects: &mut Effects) -> Reply {
        if let Some(reply) = erasure::answer(&self.hosts, self.jid.domain(), request, effects) {
            return reply;
        }
        self.empty_if_closed(now, effects);
        if !self.mail.is_quiet() {
            return Reply::Exists;
        }
        if self.stage.exists() {
            self.end(now, effects);
            return Reply::Exists;
        }
        effects.write(Write::Erase);
        (self.stage, self.mail) = (Stage::Vacant, self.mail.anew());
        self.mail.keep_tail(effects);
        Reply::Done
    }
}
