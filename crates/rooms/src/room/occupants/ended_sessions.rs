//! Clients of other servers whose occupant session has just ended or restarted. Errors for messages of the old session
//! may still be in flight, and can arrive after a new join request. They must not end the new session. If the client
//! is really gone, the error for a later stanza removes it.

use crate::room::Room;
use std::collections::VecDeque;
use stentor_engine::Now;
use stentor_xmpp::FullJid;

/// Milliseconds for which an error may be about the previous occupant session.
const LATE_ERROR_WINDOW: u64 = 30_000;
/// The maximum number of remembered clients. Beyond that, the oldest is forgotten early.
const CLIENTS_MAX: usize = 1_000;

/// Each client with the end of its window for late errors, on the monotonic clock. The oldest is first.
#[derive(Debug, Default)]
pub(crate) struct RecentlyEndedSessions(VecDeque<(FullJid, u64)>);

impl Room {
    /// Records that the occupant session of this client ends, or is replaced by a new one.
    pub(crate) fn record_session_end(&mut self, now: Now, client: &FullJid) {
        if self.is_remote(client) {
            let clients = &mut self.ended_sessions.0;
            while clients.pop_front_if(|(_, until)| *until <= now.monotonic).is_some() {}
            if clients.len() >= CLIENTS_MAX {
                clients.pop_front();
            }
            clients.push_back((client.clone(), now.monotonic + LATE_ERROR_WINDOW));
        }
    }

    /// True if an error of this client may be about its previous occupant session.
    pub(crate) fn has_recent_session(&self, now: Now, client: &FullJid) -> bool {
        self.ended_sessions.0.iter().any(|(known, until)| known == client && now.monotonic < *until)
    }
}
