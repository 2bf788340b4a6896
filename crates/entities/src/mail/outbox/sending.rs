//! Shows the messages of an outbox, for operators.

use super::{Mail, Unsettled};
use stentor_engine::{Key, LogId};
use stentor_xmpp::{Stanza, StanzaError};

/// A stanza that its recipient has not accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sending<'a> {
    pub id: LogId,
    pub target: &'a Key,
    pub stanza: &'a Stanza,
    /// When it was accepted, in milliseconds since 1970 UTC.
    pub at: u64,
    /// True if its recipient cannot be reached at the moment.
    pub waits: bool,
    /// Why it was refused, if it was.
    pub refusal: Option<&'a StanzaError>,
}

impl Unsettled {
    fn shown(&self, id: LogId) -> Sending<'_> {
        let Self { target, letter, at, waits, refused, .. } = self;
        Sending { id, target, stanza: &letter.stanza, at: *at, waits: *waits, refusal: refused.as_deref() }
    }
}

impl Mail {
    /// All stanzas of the outbox but events for webhooks, the oldest first.
    pub(crate) fn sending(&self) -> impl Iterator<Item = Sending<'_>> {
        let stanzas = self.outbox.unsettled.iter().filter(|(_, entry)| !entry.is_event());
        stanzas.map(|(id, entry)| entry.shown(*id))
    }

    /// The stanza of this log entry, if it is in the outbox.
    pub(crate) fn sending_of(&self, id: LogId) -> Option<Sending<'_>> {
        self.outbox.unsettled.get(&id).map(|entry| entry.shown(id))
    }
}
