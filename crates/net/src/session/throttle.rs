//! Stops reading from a client while the room, the node or the contacts to which it sends are behind with its deliveries
//! (`docs/decisions/0061-pacing.md`). Nothing is refused: its further stanzas wait in the socket.

use super::{Session, token};
use std::time::Duration;
use stentor_runtime::timeouts::THROTTLE_POLL;
use stentor_xmpp::Stanza;

impl Session {
    /// Throttles the client after this stanza, if its audience is behind.
    pub(super) fn throttle_after(&mut self, stanza: &Stanza) {
        let Some(user) = &self.user else { return };
        if let Some(audience) = stentor_runtime::congested_audience(user.jid(), stanza) {
            self.congested_audience = Some(Box::new(audience));
            self.set_timer(Duration::from_millis(THROTTLE_POLL), token::THROTTLE);
        }
    }

    /// Lets the client continue, or sets the timer again.
    pub(super) fn on_throttle_timer(&mut self) {
        let Some((user, audience)) = self.user.as_ref().zip(self.congested_audience.as_deref()) else {
            return;
        };
        if stentor_runtime::admit(user.jid(), audience) {
            self.congested_audience = None;
        } else {
            self.set_timer(Duration::from_millis(THROTTLE_POLL), token::THROTTLE);
        }
    }
}
