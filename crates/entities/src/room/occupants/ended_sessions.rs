//! Clients of other servers whose stay has ended or begun anew a moment ago. Errors for the messages of the old stay may
//! still be on their way, and can arrive behind a new request to enter. They must not end the new stay. If the client
//! is really gone, the error for a later stanza removes it.

use crate::room::Room;
use std::collections::VecDeque;
use stentor_engine::Now;
use stentor_xmpp::FullJid;

/// Milliseconds for which an error may be about the stay before.
const LATE_ERROR_WINDOW: u64 = 30_000;
/// Clients that are remembered. Then the oldest is forgotten early.
const CLIENTS_MAX: usize = 1_000;

/// Each client with the end of that time, on the monotonic clock. The oldest is first.
#[derive(Debug, Default)]
pub(crate) struct RecentlyEndedSessions(VecDeque<(FullJid, u64)>);

impl Room {
    /// The stay of this client ends, or is replaced by a new one.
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

    /// True if an error of this client may be about its stay before.
    pub(crate) fn has_recent_session(&self, now: Now, client: &FullJid) -> bool {
        self.ended_sessions.0.iter().any(|(known, until)| known == client && now.monotonic < *until)
    }
}
