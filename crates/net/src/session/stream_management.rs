//! XEP-0198 1.6.3 in a session: when it requests acknowledgements, and when it sends them.

use super::pump::uptime;
use super::{Session, token};
use crate::limits::{ACK_REQUEST_BURST, ACK_REQUEST_DELAY, RECHECK_DELAY_MIN, UNREQUESTED_MAX};
use std::time::Duration;
use stentor_engine::FromSession;
use stentor_runtime::{LatencyMetric, RuntimeCounter};
use stentor_stream::rfc_6455::write_ping;
use stentor_xmpp::{IqType, Stanza, StanzaCounter, ns};

/// The target of this module's log events. Operators name it in `log.filter`, so it does not follow the module's path.
const LOG_TARGET: &str = "stentor_net::session::management";

/// The state of acknowledgements in both directions.
#[derive(Debug, Default)]
pub(super) struct AckState {
    /// When the client's first `<r/>` since the last query to the user entity was read, if it has sent one.
    client_request_at: Option<Duration>,
    /// When the `<r/>` that caused the query in flight was read.
    in_flight_since: Option<Duration>,
    /// The number of queries to the user entity that have no response yet.
    pending_queries: u32,
    /// The state of the server's last `<r/>`.
    request: AckRequestState,
    /// When the `<r/>`s so far would have ended, at one for each [`ACK_REQUEST_DELAY`].
    paced_until: Duration,
    /// True if a message was sent since the last `<r/>`.
    has_unrequested_message: bool,
    /// True if a timer for the next `<r/>` is set.
    is_timer_set: bool,
}

/// The state of the server's last `<r/>`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum AckRequestState {
    /// It has its `<a/>`, or none was sent.
    #[default]
    Answered,
    /// Its `<a/>` acknowledged nothing new, and no stanza was sent since. A client that counts too few stanzas, as
    /// xmpp.js 0.14 does, would otherwise get the next `<r/>` at once, without end.
    AnsweredWithoutProgress,
    /// It was sent at this time, and nothing was received since.
    Sent(Duration),
    /// It has timed out, and the session reads once more. On a busy arbiter the timer can overtake input that came in time.
    Overdue,
    /// It has no `<a/>` yet, but other input has shown that the client is connected.
    ClientAlive,
}

impl AckRequestState {
    /// True if its `<a/>` is awaited.
    fn is_pending(self) -> bool {
        match self {
            Self::Answered | Self::AnsweredWithoutProgress => false,
            Self::Sent(_) | Self::Overdue | Self::ClientAlive => true,
        }
    }

    /// Records that the client is connected.
    fn on_input(&mut self) {
        if self.is_pending() {
            *self = Self::ClientAlive;
        }
    }

    /// True if it was sent at least `timeout` ago, and nothing was received since.
    fn is_timed_out(self, now: Duration, timeout: Duration) -> bool {
        match self {
            Self::Sent(at) => now.saturating_sub(at) >= timeout,
            Self::Overdue => true,
            Self::Answered | Self::AnsweredWithoutProgress | Self::ClientAlive => false,
        }
    }
}

/// When to send an `<r/>`.
#[derive(Debug, PartialEq, Eq)]
enum AckRequestTiming {
    /// Not at this time. There is nothing to acknowledge, a response is pending, or a timer is running.
    Not,
    /// With the next write.
    Now,
    /// After [`ACK_REQUEST_DELAY`].
    Later,
}

impl AckState {
    /// Records that a query is sent to the user entity.
    fn record_query(&mut self) {
        self.in_flight_since = self.in_flight_since.or(self.client_request_at.take());
        self.pending_queries += 1;
    }

    /// Decides when to send an `<r/>`. `unacknowledged` includes the stanzas of the next write.
    fn request_timing(&mut self, unacknowledged: usize, now: Duration) -> AckRequestTiming {
        if unacknowledged == 0 {
            self.has_unrequested_message = false;
            return AckRequestTiming::Not;
        }
        if self.request.is_pending() {
            return AckRequestTiming::Not;
        }
        let is_within_burst =
            self.paced_until + ACK_REQUEST_DELAY <= now + ACK_REQUEST_DELAY * ACK_REQUEST_BURST;
        let has_many =
            unacknowledged >= UNREQUESTED_MAX && self.request != AckRequestState::AnsweredWithoutProgress;
        if has_many || (self.has_unrequested_message && is_within_burst) {
            return AckRequestTiming::Now;
        }
        if self.is_timer_set {
            return AckRequestTiming::Not;
        }
        self.is_timer_set = true;
        AckRequestTiming::Later
    }

    fn record_request(&mut self, now: Duration) {
        self.request = AckRequestState::Sent(now);
        self.paced_until =
            (self.paced_until.max(now) + ACK_REQUEST_DELAY).min(now + ACK_REQUEST_DELAY * ACK_REQUEST_BURST);
        self.has_unrequested_message = false;
    }
}

impl Session {
    /// Handles an `<r/>`. Several in one read become one query, which follows all stanzas of that read.
    pub(super) fn on_ack_request(&mut self) {
        self.acks.client_request_at.get_or_insert_with(uptime);
    }

    /// Queries the user entity for the handled count, if the client has sent `<r/>` and no query is in flight.
    pub(super) fn query_handled_count(&mut self) {
        if let Some(attachment) = self.attachment.as_ref().map(|attached| attached.number())
            && self.acks.client_request_at.is_some()
            && self.acks.pending_queries == 0
        {
            self.acks.record_query();
            self.send_to_user(FromSession::AckRequest { attachment });
        }
    }

    /// Sends the last query for the handled count, because the client has closed its stream (XEP-0198 1.6.3, 4).
    pub(super) fn query_final_count(&mut self, attachment: u64) {
        self.acks.record_query();
        self.send_to_user(FromSession::AckRequest { attachment });
    }

    /// Retries the queries to which the lost user entity did not respond, as a single query.
    pub(super) fn retry_count_query(&mut self, attachment: u64) {
        if self.acks.pending_queries > 0 {
            self.acks.pending_queries = 1;
            self.send_to_user(FromSession::AckRequest { attachment });
        }
    }

    /// Handles the user entity's response to a query for the handled count.
    pub(super) fn on_handled_count(&mut self, inbound: u64) {
        self.acks.pending_queries = self.acks.pending_queries.saturating_sub(1);
        if let Some(since) = self.acks.in_flight_since.take() {
            stentor_runtime::observe(LatencyMetric::Acknowledgement, uptime().saturating_sub(since));
        }
        let Some(attachment) = &mut self.attachment else { return };
        attachment.confirmed(inbound);
        if let Some(stream) = &mut self.stream
            && attachment.is_managed()
        {
            stream.send_ack(attachment.handled().0, &mut self.output);
        }
        match self.is_closing {
            true if self.acks.pending_queries == 0 => self.close(),
            true => {}
            false => self.query_handled_count(),
        }
    }

    /// Handles an `<a/>`.
    pub(super) fn on_ack(&mut self, h: StanzaCounter) {
        self.acks.request = AckRequestState::Answered;
        let Some(attachment) = &mut self.attachment else { return };
        let (before, _) = attachment.unacknowledged();
        if let Err(error) = attachment.on_ack(h) {
            if let Some(stream) = &mut self.stream {
                stream.handled_count_too_high(error, &mut self.output);
            }
            return;
        }
        if attachment.unacknowledged().0 == before {
            self.acks.request = AckRequestState::AnsweredWithoutProgress;
        }
        let attachment = attachment.number();
        self.send_to_user(FromSession::Acknowledged { attachment, h });
    }

    /// Counts a stanza that is sent to the client.
    pub(super) fn count_sent(&mut self, stanza: &[u8]) {
        let metric = RuntimeCounter::sent(stanza);
        stentor_runtime::increment(metric, 1);
        if self.acks.request == AckRequestState::AnsweredWithoutProgress {
            self.acks.request = AckRequestState::Answered;
        }
        self.acks.has_unrequested_message |= metric == RuntimeCounter::MessagesSent;
    }

    /// Called before each write. An `<r/>` is sent along with a message, because the client may disconnect right
    /// after it, and would then get an unacknowledged message again. If there are many messages, not each gets one.
    /// For other stanzas the `<r/>` follows a little later.
    pub(super) fn maybe_request_ack(&mut self) {
        let unacknowledged = self.attachment.as_ref().map_or(0, |attached| attached.unacknowledged().0);
        match self.acks.request_timing(unacknowledged, uptime()) {
            AckRequestTiming::Not => {}
            AckRequestTiming::Now => self.send_ack_request(),
            AckRequestTiming::Later => self.set_timer(ACK_REQUEST_DELAY, token::ACK_REQUEST),
        }
    }

    /// Handles the expiry of the timer for the next `<r/>`.
    pub(super) fn on_ack_request_timer(&mut self) {
        self.acks.is_timer_set = false;
        let is_due = self.attachment.as_ref().is_some_and(|attached| attached.unacknowledged().0 > 0);
        if is_due && !self.acks.request.is_pending() && !self.can_defer_output() {
            self.send_ack_request();
        }
    }

    fn send_ack_request(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.request_ack(&mut self.output);
            self.acks.record_request(uptime());
            self.set_timer(self.limits.response_timeout, token::ACK_TIMEOUT);
        }
    }

    /// Records that input was received.
    pub(super) fn record_input(&mut self) {
        self.liveness.input_received(uptime());
        self.acks.request.on_input();
    }

    /// Closes the connection if the client did not react to an `<r/>` in time.
    pub(super) fn on_ack_timeout(&mut self) {
        if self.is_blocked_by_server() {
            self.acks.request.on_input();
        }
        // The timer may belong to an earlier `<r/>`.
        if self.acks.request.is_timed_out(uptime(), self.limits.response_timeout) {
            if self.acks.request != AckRequestState::Overdue {
                self.acks.request = AckRequestState::Overdue;
                self.set_timer(RECHECK_DELAY_MIN, token::ACK_TIMEOUT);
                return;
            }
            tracing::debug!(target: LOG_TARGET, address = %self.address, "a client is not acknowledging stanzas; \
                 closed its connection. The client can reconnect, so no action is needed");
            self.on_connection_lost();
        }
    }

    /// Checks whether a silent client is still connected (XEP-0198 4, or XEP-0199 4.1).
    pub(super) fn send_liveness_probe(&mut self) {
        let Some(attachment) = &self.attachment else { return };
        if self.websocket.is_some() {
            write_ping(&mut self.output);
            return;
        }
        if attachment.is_managed() {
            self.send_ack_request();
            return;
        }
        let mut ping = Stanza::iq(IqType::Get, "ping").with_from(attachment.jid().to_bare().to_domain());
        ping.set_to(Some(attachment.jid().clone().into()));
        ping.push(&stentor_xml::ElementBuilder::new("ping", ns::PING).build());
        self.write_stanza(&ping.to_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    fn with_message() -> AckState {
        AckState { has_unrequested_message: true, ..AckState::default() }
    }

    #[test]
    fn message_requests_an_acknowledgement_at_once() {
        let mut acks = with_message();
        assert_eq!(acks.request_timing(1, at(0)), AckRequestTiming::Now);
        acks.record_request(at(0));
        assert_eq!(acks.request_timing(2, at(0)), AckRequestTiming::Not, "it has not answered");
    }

    #[test]
    fn other_stanzas_request_an_acknowledgement_later() {
        let mut ack_state = AckState::default();
        assert_eq!(ack_state.request_timing(0, at(0)), AckRequestTiming::Not);
        assert_eq!(ack_state.request_timing(1, at(0)), AckRequestTiming::Later);
        assert_eq!(
            ack_state.request_timing(UNREQUESTED_MAX - 1, at(0)),
            AckRequestTiming::Not,
            "the timer runs"
        );
        assert_eq!(ack_state.request_timing(UNREQUESTED_MAX, at(0)), AckRequestTiming::Now);
    }

    #[test]
    fn few_messages_get_a_request_each_and_many_get_few() {
        let mut acks = with_message();
        for n in 0..ACK_REQUEST_BURST {
            acks.request = AckRequestState::Answered;
            acks.has_unrequested_message = true;
            assert_eq!(acks.request_timing(1, at(7)), AckRequestTiming::Now, "{n}");
            acks.record_request(at(7));
        }
        for n in 0..150 {
            // The client responds to each `<r/>` at once.
            acks.request = AckRequestState::Answered;
            acks.has_unrequested_message = true;
            assert_ne!(acks.request_timing(1, at(7 + 10 * n)), AckRequestTiming::Now, "{n}");
        }
        assert_eq!(acks.request_timing(1, at(1_507)), AckRequestTiming::Now);
    }

    #[test]
    fn client_that_acknowledges_nothing_new_is_asked_again_only_later() {
        let mut acks = AckState { request: AckRequestState::AnsweredWithoutProgress, ..AckState::default() };
        assert_eq!(acks.request_timing(UNREQUESTED_MAX, at(0)), AckRequestTiming::Later);
    }

    #[test]
    fn acknowledged_stanzas_need_no_request() {
        let mut acks = with_message();
        assert_eq!(acks.request_timing(0, at(0)), AckRequestTiming::Not);
        assert_eq!(acks.request_timing(1, at(0)), AckRequestTiming::Later, "presence");
    }

    #[test]
    fn silence_after_a_request_times_out() {
        let mut ack_state = AckState::default();
        assert!(!ack_state.request.is_timed_out(at(60), at(30)), "nobody asked");
        ack_state.record_request(at(60));
        assert!(!ack_state.request.is_timed_out(at(89), at(30)));
        assert!(ack_state.request.is_timed_out(at(90), at(30)));
        ack_state.request.on_input();
        assert!(!ack_state.request.is_timed_out(at(90), at(30)));
    }
}
