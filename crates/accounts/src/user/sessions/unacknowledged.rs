//! Stanzas that were sent to a client and are not acknowledged.

use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use stentor_engine::{LogId, Now, OutboundCopy};
use stentor_entity_core::stanza::xep_0203_delay;
use stentor_xmpp::Stanza;

/// Milliseconds after which a waiting message counts as delayed. A push wakes an app sooner, so the call that has woken
/// it does not look like an old one.
const DELAYED_AFTER: u64 = 30_000;

/// A stanza that was sent and is not acknowledged.
#[derive(Clone, Debug)]
pub(crate) struct UnackedStanza {
    pub bytes: Bytes,
    pub source: StanzaSource,
    /// When this user queued it, on the monotonic clock.
    pub queued_at: u64,
}

impl UnackedStanza {
    /// Adds the time to a message that has waited long (XEP-0203).
    pub(super) fn stamp_if_delayed(&mut self, now: Now, domain: &str) {
        self.stamp_by_age(now, now.monotonic.saturating_sub(self.queued_at), domain);
    }

    /// [`Self::stamp_if_delayed`] for a message that has waited so many milliseconds.
    pub(super) fn stamp_by_age(&mut self, now: Now, age: u64, domain: &str) {
        if age < DELAYED_AFTER || !self.bytes.starts_with(b"<message") {
            return;
        }
        let Some(mut message) = Stanza::from_bytes(&self.bytes) else { return };
        // An archive result or a late carbon copy has its delay inside the wrapper.
        if message.children().any(|child| child.bytes.contains("<delay ")) {
            return;
        }
        xep_0203_delay::stamp(&mut message, domain, now.unix.saturating_sub(age));
        self.bytes = message.to_bytes();
    }

    /// The copy that a session keeps.
    pub(crate) fn copy(&self) -> OutboundCopy {
        OutboundCopy { stanza: self.bytes.clone(), entry: self.source.entry() }
    }
}

/// The origin of a stanza to a client. It decides what happens if the client never acknowledges the stanza.
#[derive(Clone, Debug)]
pub(crate) enum StanzaSource {
    /// A log entry. It stays in the log.
    Log(LogId),
    /// A page of the archive (XEP-0313) with a log entry that no client had yet. The entry waits until the client
    /// acknowledges the page. Otherwise it is delivered to the next client.
    ArchivePage(LogId),
    /// A message that is only in memory, and whether a client has it. If none has, it is stored in the log.
    Memory(Arc<AtomicBool>),
    /// Presence, a response or a push. It is dropped with the stream.
    Transient,
}

impl StanzaSource {
    /// The log entry, if it is one.
    pub(crate) fn entry(&self) -> Option<LogId> {
        match self {
            Self::Log(id) => Some(*id),
            // If this user is lost, the next one delivers the entry once more. So it cannot get lost with the page.
            Self::ArchivePage(_) | Self::Memory(_) | Self::Transient => None,
        }
    }

    /// The log entry that waits for the acknowledgement of this stanza.
    pub(crate) fn pending_entry(&self) -> Option<LogId> {
        match self {
            Self::Log(id) | Self::ArchivePage(id) => Some(*id),
            Self::Memory(_) | Self::Transient => None,
        }
    }

    /// Notes that a client has the stanza.
    pub(crate) fn mark_delivered(&self) {
        if let Self::Memory(is_delivered) = self {
            is_delivered.store(true, Ordering::Relaxed);
        }
    }

    /// True if this was the last copy of a message that no client has.
    pub(crate) fn is_last(is_delivered: &Arc<AtomicBool>) -> bool {
        !is_delivered.load(Ordering::Relaxed) && Arc::strong_count(is_delivered) == 1
    }
}
