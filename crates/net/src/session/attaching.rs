//! Attaches a session to its user's next entity when the last one is lost. The client does not notice.

use super::pump::uptime;
use super::turns::was_busy_within;
use super::{Session, token};
use crate::limits::ATTACH_TIME_BUSY_MAX;
use std::time::Duration;
use stentor_engine::limits::ATTACH_TIME_MAX;

const TIME_MAX: Duration = Duration::from_millis(ATTACH_TIME_MAX);

impl Session {
    /// The user entity was lost. Repeats the unanswered request to the next one, or hands over the session's state.
    /// The client's input waits until that entity answers.
    pub(super) fn attach(&mut self) {
        self.hand_over();
        if let Some(key) = self.key {
            stentor_runtime::reattached(key);
        }
    }

    fn hand_over(&mut self) {
        if let Some(asking) = &self.asking {
            return self.tell_user(asking.event(Some(self.address)));
        }
        let Some(attachment) = &self.attachment else { return };
        match attachment.attach(Some(self.address)) {
            Some(event) => {
                self.tell_user(event);
                self.attaching = Some(uptime());
                self.after(TIME_MAX, token::ATTACH);
            }
            None => {
                tracing::info!(address = %self.address, "closed a connection without stream management, since its account has moved");
                self.let_go();
            }
        }
    }

    /// The next user entity has accepted the attachment.
    pub(super) fn attached(&mut self, number: u64, inbound: u64) {
        let Some(attachment) = &mut self.attachment else { return };
        attachment.attached(number, inbound);
        let enable = attachment.asks_to_enable();
        self.attaching = None;
        (self.outbound, self.reported, self.unreported_bytes) = (0, 0, 0);
        if let Some(event) = enable {
            self.tell_user(event);
        }
        self.ask_again(number);
    }

    /// If no entity answers in time, the connection is closed, so that the client reconnects to the member that has
    /// its stream. In a storm the members are only slow, and the session waits longer.
    pub(super) fn check_attaching(&mut self) {
        let waited = self.attaching.map(|since| uptime().saturating_sub(since));
        // The timer may belong to an earlier attempt.
        let Some(waited) = waited.filter(|waited| *waited >= TIME_MAX) else { return };
        if waited < ATTACH_TIME_BUSY_MAX && was_busy_within(TIME_MAX) {
            return self.after(TIME_MAX, token::ATTACH);
        }
        tracing::warn!(address = %self.address, "could not reach an account's actor; closed its client's connection");
        self.lose();
    }
}
