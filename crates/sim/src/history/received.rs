//! Checks each message that a client receives, and each error for one.

use super::MessageHistory;
use crate::context::SimMessageId;
use crate::coverage::Coverage;
use stentor_xmpp::FullJid;

/// A delivery, as the client saw it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedDelivery {
    pub id: SimMessageId,
    pub client: usize,
    /// The number of the client's stream.
    pub stream: u64,
    pub is_delayed: bool,
}

impl MessageHistory {
    /// Checks that stored and live messages reach a stream in order. The client with this address must have accepted
    /// messages since its login. Call it before [`Self::receive`].
    ///
    /// A repeat has no position, and neither has a message to another device (`docs/protocol.md`).
    pub(crate) fn check_position(&mut self, delivery: ObservedDelivery, jid: &FullJid, login_began: u64) {
        let ObservedDelivery { id, client, stream, .. } = delivery;
        let Some(message) = self.messages.get(&id) else { return };
        let is_its_own = message.to.as_ref().is_some_and(|to| to.is_bare() || to.as_str() == jid.as_str());
        if !self.stores_messages || !is_its_own || message.is_unconfirmed {
            return;
        }
        let latest = self.latest.entry([(id.client, message.stream), (client, stream)]).or_default();
        let before = *latest;
        *latest = id.n.max(before);
        // A stream without management takes a message even if its connection is dead.
        let is_repeat =
            !message.received.is_empty() || message.handed_over_at.is_some_and(|at| at < login_began);
        if before > id.n && !is_repeat {
            self.violate(format!("client {client} got the stored {id} after {before} in stream {stream}"));
        }
    }

    /// A client received a message.
    pub(crate) fn receive(&mut self, delivery: ObservedDelivery, coverage: &mut Coverage) {
        let ObservedDelivery { id, client, stream, is_delayed } = delivery;
        coverage.delivered += 1;
        coverage.delayed += u64::from(is_delayed);
        let Some(message) = self.messages.get_mut(&id) else {
            self.violate(format!("client {client} got {id}, which was never sent"));
            return;
        };
        let before = message.received.entry(client).or_default();
        let is_first = before.is_empty();
        let is_first_here = before.insert(stream);
        let is_unconfirmed = message.is_unconfirmed;
        let sent_on = message.stream;
        // If messages are only in memory, one in flight to a stream that ends is bounced with an error.
        if !message.errors.is_empty() && !message.is_unconfirmed && self.stores_messages {
            self.violate(format!("client {client} got {id}, and its sender got an error"));
            return;
        }
        if is_first {
            let last = self.order.entry((id.client, sent_on, client)).or_default();
            if is_delayed || is_unconfirmed {
                return;
            }
            if *last >= id.n {
                let last = *last;
                self.violate(format!("client {client} got {id} after {last}"));
                return;
            }
            *last = id.n;
        } else if !is_first_here && (!is_unconfirmed || self.stores_messages) {
            self.violate(format!("client {client} got {id} twice in stream {stream}"));
        } else if !is_delayed && !is_unconfirmed {
            self.violate(format!("client {client} got {id} again in stream {stream}, without a delay"));
        } else {
            coverage.given_back += 1;
        }
    }

    /// A client received an error for one of its messages.
    pub(crate) fn error(&mut self, delivery: ObservedDelivery, coverage: &mut Coverage) {
        let ObservedDelivery { id, client, stream, is_delayed } = delivery;
        coverage.errors += 1;
        let message = self.message(id);
        let is_first = !message.errors.keys().any(|(other, _)| *other == client);
        let count = message.errors.entry((client, stream)).or_default();
        *count += 1;
        let is_first_here = *count == 1;
        if message.is_unconfirmed || message.is_remote() {
            return;
        }
        // If messages are only in memory, one that was received but not acknowledged is returned if there is no room.
        if !message.received.is_empty() && self.stores_messages {
            self.violate(format!("{id} has an error though somebody got it"));
        } else if !is_first_here || !(is_first || is_delayed) {
            self.violate(format!("client {client} got a second error for {id} in stream {stream}"));
        }
    }
}
