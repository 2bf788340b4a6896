//! Attaches a session to its user's next entity when the last one is lost. The client does not notice.

use super::fair_queue::was_busy_within;
use super::pump::uptime;
use super::{Session, token};
use crate::limits::BUSY_ATTACH_TIMEOUT;
use std::time::Duration;
use stentor_engine::limits::TAKEOVER_ATTACH_TIMEOUT;

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::session::attaching";

const REATTACH_TIMEOUT: Duration = Duration::from_millis(TAKEOVER_ATTACH_TIMEOUT);

impl Session {
    /// Handles the loss of the user entity. Resends the pending request to the next entity, or hands over the session's
    /// state. The client's input waits until that entity responds.
    pub(super) fn attach(&mut self) {
        self.send_handover();
        if let Some(key) = self.key {
            stentor_runtime::on_reattached(key);
        }
    }

    fn send_handover(&mut self) {
        if let Some(session_request) = &self.pending_request {
            self.send_to_user(session_request.to_event(Some(self.address)));
            return;
        }
        let Some(attachment) = &self.attachment else { return };
        match attachment.attach(Some(self.address)) {
            Some(event) => {
                self.send_to_user(event);
                self.attaching_since = Some(uptime());
                self.set_timer(REATTACH_TIMEOUT, token::ATTACH);
            }
            None => {
                tracing::info!(target: LOG_TARGET, address = %self.address, "closed a connection without stream management, since its account has moved");
                self.disconnect_cleanly();
            }
        }
    }

    /// Called when the next user entity has accepted the attachment.
    pub(super) fn on_attached(&mut self, number: u64) {
        let Some(attachment) = &mut self.attachment else { return };
        attachment.on_attached(number);
        let enable = attachment.pending_enable_request();
        self.attaching_since = None;
        self.outbound = 0;
        self.reported = 0;
        self.unreported_bytes = 0;
        if let Some(event) = enable {
            self.send_to_user(event);
        }
        self.retry_count_query(number);
    }

    /// Closes the connection if no entity responds in time, so that the client reconnects to the member that has its
    /// stream. Under heavy load the members are only slow, so the session waits longer.
    pub(super) fn on_attach_timer(&mut self) {
        let waited = self.attaching_since.map(|since| uptime().saturating_sub(since));
        // The timer may belong to an earlier attempt.
        let Some(waited) = waited.filter(|waited| *waited >= REATTACH_TIMEOUT) else { return };
        if waited < BUSY_ATTACH_TIMEOUT && was_busy_within(REATTACH_TIMEOUT) {
            self.set_timer(REATTACH_TIMEOUT, token::ATTACH);
            return;
        }
        tracing::warn!(
            target: LOG_TARGET, address = %self.address,
            "could not reach an account's actor; closed its client's connection. The client can \
             reconnect; if this continues, check `stentor overview`"
        );
        self.on_connection_lost();
    }
}
