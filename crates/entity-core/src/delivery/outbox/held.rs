//! Messages that are stored at once and forwarded later, so that their sender can pace them.
//!
//! To the recipient, this is a forward that is slow to arrive. Only memory knows that a message is held, so a reloaded
//! entity forwards it like any other. So does the retry after a gap.

use super::{OutgoingMessage, ReliableDelivery};
use stentor_engine::{Effects, EntityEvent, EntityKey, ForwardId, ForwardedStanza, LogId, Now};
use stentor_xmpp::Stanza;

/// A message of the outbox that waits for [`ReliableDelivery::release`].
#[derive(Clone, Copy, Debug)]
pub struct HeldForward {
    /// Its entry in the log.
    pub id: LogId,
    previous: Option<LogId>,
}

impl ReliableDelivery {
    /// Stores a message of the entity itself, without forwarding it. Release the messages in the same order.
    pub fn hold(
        &mut self,
        now: Now,
        target: EntityKey,
        stanza: Stanza,
        effects: &mut Effects,
    ) -> HeldForward {
        let (id, previous) = self.append_outgoing(now, target, OutgoingMessage::internal(stanza), effects);
        if let Some(entry) = self.outbox.unsettled.get_mut(&id) {
            entry.is_held = true;
        }
        self.schedule_retry(effects);
        HeldForward { id, previous }
    }

    /// Forwards a held message, and returns its recipient. `None` if a retry has forwarded it already.
    pub fn release(&mut self, now: Now, held: HeldForward, effects: &mut Effects) -> Option<EntityKey> {
        let HeldForward { id, previous } = held;
        let entry = self.outbox.unsettled.get_mut(&id).filter(|entry| entry.is_held)?;
        entry.is_held = false;
        entry.sent_at = now.monotonic;
        let name = ForwardId { sender: self.key.clone(), id };
        let stanza = entry.message.stanza.clone();
        effects.send(entry.target.clone(), EntityEvent::Forward(ForwardedStanza { name, previous, stanza }));
        Some(entry.target.clone())
    }
}
