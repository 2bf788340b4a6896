//! The calls that a client of the account has answered. The caller then begins the Jingle session, whose request must
//! not ring again: iOS makes an app report each VoIP push as a new call.
//!
//! They are not stored, because that request follows within a moment.

use std::collections::VecDeque;
use stentor_xmpp::Stanza;

/// Calls that are remembered. A person answers one at a time, on each device.
const CALLS_MAX: usize = 8;
/// Bytes of the id of a remembered call. Clients use about 40.
const ID_BYTES_MAX: usize = 256;

/// The session ids of the last answered calls, the oldest first.
#[derive(Debug, Default)]
pub(super) struct AnsweredCalls(VecDeque<String>);

/// The id of the session that a message accepts, by XEP-0353 or XEP-0482.
fn accepted_session(message: &Stanza) -> Option<String> {
    if let Some(proceed) = message.child("proceed", "urn:xmpp:jingle-message:0") {
        return proceed.attribute("id").map(str::to_owned);
    }
    let accept = message.child("accept", "urn:xmpp:call-invites:0")?;
    accept.child("jingle", "urn:xmpp:call-invites:0")?.attribute("sid").map(str::to_owned)
}

impl AnsweredCalls {
    /// Remembers the call that a sent message answers, if any.
    pub(super) fn record(&mut self, sent: &Stanza) {
        let Some(id) = accepted_session(sent) else { return };
        if id.len() > ID_BYTES_MAX {
            return;
        }
        if self.0.len() >= CALLS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(id);
    }

    /// True for a Jingle request in the session of an answered call.
    pub(super) fn has_session_of(&self, stanza: &Stanza) -> bool {
        let Some(jingle) = stanza.child("jingle", "urn:xmpp:jingle:1") else { return false };
        self.0.iter().any(|id| jingle.attribute("sid") == Some(id))
    }
}
