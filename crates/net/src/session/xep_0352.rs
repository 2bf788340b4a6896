//! XEP-0352 Client State Indication, version 1.0.0. While a client is inactive, presence and typing notices wait in
//! its output. They keep their order. They are sent before the next important stanza, when the client is active
//! again, or when there are many.

use super::{ConnectionPhase, Session};
use crate::limits::{IDLE_OUTPUT_BYTES_MAX, IDLE_OUTPUT_MAX};
use std::task::{Context, Poll};
use stentor_xmpp::{PresenceType, Stanza, StanzaKind, ns};

/// The client's state, and the stanzas that wait because of it.
#[derive(Debug, Default)]
pub(super) struct CsiState {
    is_inactive: bool,
    /// The number and the bytes of stanzas in the output that can wait.
    waiting: (usize, usize),
}

impl CsiState {
    /// Records whether the client reports itself as active.
    pub(super) fn set_active(&mut self, is_active: bool) {
        self.is_inactive = !is_active;
    }

    pub(super) fn is_active(&self) -> bool {
        !self.is_inactive
    }

    /// Counts a stanza that was added to the output with this number of bytes.
    pub(super) fn record_stanza(&mut self, stanza: &[u8], bytes: usize) {
        if self.is_inactive && can_wait(stanza) {
            self.waiting.0 += 1;
            self.waiting.1 += bytes;
        }
    }

    /// Resets the counts after the output was written.
    pub(super) fn on_flushed(&mut self) {
        self.waiting = (0, 0);
    }

    /// True if the output of this size consists only of stanzas that can wait, and is not too large.
    fn can_wait(&self, output: usize) -> bool {
        let (stanzas, bytes) = self.waiting;
        self.is_inactive
            && bytes > 0
            && bytes == output
            && stanzas < IDLE_OUTPUT_MAX
            && bytes < IDLE_OUTPUT_BYTES_MAX
    }
}

impl Session {
    /// True if the whole output can wait.
    pub(super) fn can_defer_output(&self) -> bool {
        self.phase == ConnectionPhase::Open && self.client_state.can_wait(self.output.len())
    }

    /// Flushes only bytes that were written before.
    pub(super) fn flush_previous_output(&mut self, context: &mut Context<'_>) {
        if let Poll::Ready(Err(_)) = self.transport.poll_flush(context) {
            self.on_connection_lost();
        }
    }
}

/// True if a stanza can wait: presence of others, and messages that only contain a typing notice.
fn can_wait(stanza: &[u8]) -> bool {
    let Some(stanza) = Stanza::from_bytes(stanza) else { return false };
    match stanza.kind() {
        StanzaKind::Presence => {
            let is_availability =
                matches!(stanza.presence_type(), PresenceType::Available | PresenceType::Unavailable);
            // A client learns from its own presence that it has entered a room.
            let is_own = stanza.child("x", ns::ROOM_USER).is_some_and(|x| {
                x.children().any(|status| {
                    status.is("status", ns::ROOM_USER) && status.attribute("code") == Some("110")
                })
            });
            is_availability && !is_own
        }
        StanzaKind::Message => {
            let is_deferrable = stanza.children().all(|child| {
                matches!(child.namespace, ns::CHAT_STATES | ns::HINTS | ns::STANZA_IDS)
                    || child.name == "thread"
            });
            is_deferrable && stanza.children().any(|child| child.namespace == ns::CHAT_STATES)
        }
        StanzaKind::Iq => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn important_stanzas_do_not_wait() {
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";
        let own = "<x xmlns='http://jabber.org/protocol/muc#user'><status code='110'/></x>";
        for (stanza, waits) in [
            ("<presence from='a@b/c'/>".to_owned(), true),
            ("<presence from='a@b/c' type='unavailable'/>".to_owned(), true),
            ("<presence from='a@b' type='subscribe'/>".to_owned(), false),
            ("<presence from='a@b' type='error'/>".to_owned(), false),
            (format!("<presence from='a@b/c'>{own}</presence>"), false),
            (format!("<message from='a@b/c'>{typing}<thread>1</thread></message>"), true),
            (format!("<message from='a@b/c'>{typing}<body>x</body></message>"), false),
            (
                "<message from='a@b/c'><received xmlns='urn:xmpp:receipts' id='1'/></message>".to_owned(),
                false,
            ),
            ("<message from='a@b/c'/>".to_owned(), false),
            ("<iq from='a@b/c' type='get' id='1'/>".to_owned(), false),
        ] {
            assert_eq!(can_wait(stanza.as_bytes()), waits, "{stanza}");
        }
    }

    #[test]
    fn presence_does_not_delay_other_output() {
        let presence = b"<presence from='a@b/c'/>";
        let mut state = CsiState::default();
        state.record_stanza(presence, 24);
        assert!(!state.can_wait(24), "the client is active");
        state.set_active(false);
        state.record_stanza(presence, 24);
        assert!(state.can_wait(24));
        assert!(!state.can_wait(30), "there is something else");
        for _ in 1..IDLE_OUTPUT_MAX {
            state.record_stanza(presence, 24);
        }
        assert!(!state.can_wait(24 * IDLE_OUTPUT_MAX), "there are many");
        state.on_flushed();
        state.record_stanza(presence, 24);
        state.set_active(true);
        assert!(!state.can_wait(24));
    }
}
