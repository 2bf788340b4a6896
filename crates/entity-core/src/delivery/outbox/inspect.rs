//! Shows the messages of an outbox, for operators.

use super::{OutboxEntry, ReliableDelivery};
use stentor_engine::{EntityKey, LogId};
use stentor_xmpp::{Stanza, StanzaError};

/// A stanza that its recipient has not accepted.
#[derive(Clone, Copy, Debug)]
pub struct OutboxEntryView<'a> {
    pub id: LogId,
    pub target: &'a EntityKey,
    pub stanza: &'a Stanza,
    /// When it was accepted, in milliseconds since 1970 UTC.
    pub at: u64,
    /// True if its recipient cannot be reached at the moment.
    pub is_deferred: bool,
    /// True if it was retransmitted.
    pub is_retry: bool,
    /// Why it was refused, if it was.
    pub rejection: Option<&'a StanzaError>,
}

impl OutboxEntry {
    fn view(&self, id: LogId) -> OutboxEntryView<'_> {
        let Self { target, message, accepted_at, is_deferred, is_retry, rejection, .. } = self;
        OutboxEntryView {
            id,
            target,
            stanza: &message.stanza,
            at: *accepted_at,
            is_deferred: *is_deferred,
            is_retry: *is_retry,
            rejection: rejection.as_deref(),
        }
    }
}

impl ReliableDelivery {
    /// All stanzas of the outbox but events for webhooks, the oldest first.
    pub fn outbox_entries(&self) -> impl Iterator<Item = OutboxEntryView<'_>> {
        let stanzas = self.outbox.unsettled.iter().filter(|(_, entry)| !entry.is_event());
        stanzas.map(|(id, entry)| entry.view(*id))
    }

    /// The stanza of this log entry, if it is in the outbox.
    pub fn outbox_entry(&self, id: LogId) -> Option<OutboxEntryView<'_>> {
        self.outbox.unsettled.get(&id).map(|entry| entry.view(id))
    }
}
