//! XEP-0198 1.6.3 in a session: when it requests acknowledgements, and when it sends them.

use super::pump::uptime;
use super::{Session, token};
use crate::limits::{REQUEST_AFTER, TIMER_AGAIN_MIN, UNREQUESTED_MAX};
use std::time::Duration;
use stentor_engine::FromSession;
use stentor_runtime::{Figure, Latency};
use stentor_stream::rfc_6455::write_ping;
use stentor_xmpp::{Counter, IqType, Stanza, ns};

/// The state of acknowledgements in both directions.
#[derive(Debug, Default)]
pub(super) struct Acks {
    /// When the client's first `<r/>` since the last question to the user was read, if it has sent one.
    asked: Option<Duration>,
    /// The same time for the question that is under way.
    awaited: Option<Duration>,
    /// The number of questions to the user without an answer.
    owed: u32,
    /// True if the client has an `<r/>` without an answer.
    is_requested: bool,
    /// When the last `<r/>` was sent.
    requested: Option<Duration>,
    /// True if a message was sent since the last `<r/>`.
    is_message_unasked: bool,
    /// True if a timer for the next `<r/>` is set.
    is_timed: bool,
    /// True if anything was received since the last `<r/>`.
    was_heard: bool,
    /// True if the answer to the last `<r/>` was found missing, and the session has read once more since.
    is_doubted: bool,
}

/// When to send an `<r/>`.
#[derive(Debug, PartialEq, Eq)]
enum Due {
    /// Not at this time. There is nothing to acknowledge, an answer is awaited, or a timer runs.
    Not,
    /// With the next write.
    Now,
    /// After [`REQUEST_AFTER`].
    Later,
}

impl Acks {
    /// A question goes to the user.
    fn ask(&mut self) {
        self.awaited = self.awaited.or(self.asked.take());
        self.owed += 1;
    }

    /// Decides when to send an `<r/>`. `unacknowledged` includes the stanzas of the next write.
    fn consider(&mut self, unacknowledged: usize, now: Duration) -> Due {
        if unacknowledged == 0 {
            self.is_message_unasked = false;
            return Due::Not;
        }
        if self.is_requested {
            return Due::Not;
        }
        let was_asked_lately = self.requested.is_some_and(|at| now.saturating_sub(at) < REQUEST_AFTER);
        if unacknowledged >= UNREQUESTED_MAX || (self.is_message_unasked && !was_asked_lately) {
            return Due::Now;
        }
        if std::mem::replace(&mut self.is_timed, true) { Due::Not } else { Due::Later }
    }

    fn request(&mut self, now: Duration) {
        self.is_requested = true;
        self.requested = Some(now);
        self.is_message_unasked = false;
        (self.was_heard, self.is_doubted) = (false, false);
    }

    /// True if the last `<r/>` was sent at least `answer` ago, and nothing was received since.
    fn is_unanswered(&self, now: Duration, answer: Duration) -> bool {
        let is_late = self.requested.is_some_and(|at| now.saturating_sub(at) >= answer);
        self.is_requested && !self.was_heard && is_late
    }
}

impl Session {
    /// Handles an `<r/>`. Several in one read become one question, behind all stanzas of that read.
    pub(super) fn acknowledgement_requested(&mut self) {
        self.acks.asked.get_or_insert_with(uptime);
    }

    /// Asks the user which stanzas are handled, if the client has sent `<r/>` and no such question is under way.
    pub(super) fn ask_what_is_handled(&mut self) {
        if let Some(attachment) = self.attachment.as_ref().map(|a| a.number())
            && self.acks.asked.is_some()
            && self.acks.owed == 0
        {
            self.acks.ask();
            self.tell_user(FromSession::Request { attachment });
        }
    }

    /// Asks the last question, because the client has closed its stream (XEP-0198 1.6.3, 4).
    pub(super) fn ask_at_last(&mut self, attachment: u64) {
        self.acks.ask();
        self.tell_user(FromSession::Request { attachment });
    }

    /// Repeats the questions that the lost user entity did not answer, as one question.
    pub(super) fn ask_again(&mut self, attachment: u64) {
        if self.acks.owed > 0 {
            self.acks.owed = 1;
            self.tell_user(FromSession::Request { attachment });
        }
    }

    /// Handles the user's answer.
    pub(super) fn answer(&mut self, inbound: u64) {
        self.acks.owed = self.acks.owed.saturating_sub(1);
        if let Some(since) = self.acks.awaited.take() {
            stentor_runtime::observe(Latency::Acknowledgement, uptime().saturating_sub(since));
        }
        let Some(attachment) = &mut self.attachment else { return };
        attachment.confirmed(inbound);
        if let Some(stream) = &mut self.stream
            && attachment.is_managed()
        {
            stream.handled(attachment.handled().0, &mut self.output);
        }
        match self.is_closing {
            true if self.acks.owed == 0 => self.close(),
            true => {}
            false => self.ask_what_is_handled(),
        }
    }

    /// Handles an `<a/>`.
    pub(super) fn acknowledged(&mut self, h: Counter) {
        self.acks.is_requested = false;
        let Some(attachment) = &mut self.attachment else { return };
        if let Err(error) = attachment.acknowledged(h) {
            if let Some(stream) = &mut self.stream {
                stream.handled_count_too_high(error, &mut self.output);
            }
            return;
        }
        let attachment = attachment.number();
        self.tell_user(FromSession::Acknowledged { attachment, h });
    }

    /// Counts a stanza that is sent to the client.
    pub(super) fn count_sent(&mut self, stanza: &[u8]) {
        let figure = Figure::sent(stanza);
        stentor_runtime::tally(figure, 1);
        self.acks.is_message_unasked |= figure == Figure::MessagesSent;
    }

    /// Called before each write. An `<r/>` is sent along with a message, because the client may disconnect right
    /// after it, and would then get an unacknowledged message again. If there are many messages, not each gets one.
    /// For other stanzas the `<r/>` follows a little later.
    pub(super) fn consider_request(&mut self) {
        let unacknowledged = self.attachment.as_ref().map_or(0, |a| a.unacknowledged().0);
        match self.acks.consider(unacknowledged, uptime()) {
            Due::Not => {}
            Due::Now => self.request(),
            Due::Later => self.after(REQUEST_AFTER, token::REQUEST),
        }
    }

    /// The timer for the next `<r/>` has gone off.
    pub(super) fn request_acknowledgement(&mut self) {
        self.acks.is_timed = false;
        let is_due = self.attachment.as_ref().is_some_and(|a| a.unacknowledged().0 > 0);
        if is_due && !self.acks.is_requested && !self.is_resting() {
            self.request();
        }
    }

    fn request(&mut self) {
        if let Some(stream) = &mut self.stream {
            stream.request_ack(&mut self.output);
            self.acks.request(uptime());
            self.after(self.limits.answer, token::ANSWER);
        }
    }

    /// Something was received.
    pub(super) fn heard(&mut self) {
        self.silence.heard(uptime());
        self.acks.was_heard = true;
    }

    /// Closes the connection if the client did not react to an `<r/>` in time.
    pub(super) fn check_answer(&mut self) {
        self.acks.was_heard |= self.is_held_up();
        // The timer may belong to an earlier `<r/>`.
        if self.acks.is_unanswered(uptime(), self.limits.answer) {
            // On a busy arbiter the timer can overtake input that came in time.
            if !std::mem::replace(&mut self.acks.is_doubted, true) {
                return self.after(TIMER_AGAIN_MIN, token::ANSWER);
            }
            tracing::debug!(address = %self.address, "a client does not acknowledge; its connection is given up");
            self.lose();
        }
    }

    /// Checks whether a silent client is still connected (XEP-0198 4, or XEP-0199 4.1).
    pub(super) fn ask_whether_there(&mut self) {
        let Some(attachment) = &self.attachment else { return };
        if self.websocket.is_some() {
            return write_ping(&mut self.output);
        }
        if attachment.is_managed() {
            return self.request();
        }
        let mut ping = Stanza::iq(IqType::Get, "ping");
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

    fn with_message() -> Acks {
        Acks { is_message_unasked: true, ..Acks::default() }
    }

    #[test]
    fn message_requests_an_acknowledgement_at_once() {
        let mut acks = with_message();
        assert_eq!(acks.consider(1, at(0)), Due::Now);
        acks.request(at(0));
        assert_eq!(acks.consider(2, at(0)), Due::Not, "it has not answered");
    }

    #[test]
    fn other_stanzas_request_an_acknowledgement_later() {
        let mut acks = Acks::default();
        assert_eq!(acks.consider(0, at(0)), Due::Not);
        assert_eq!(acks.consider(1, at(0)), Due::Later);
        assert_eq!(acks.consider(UNREQUESTED_MAX - 1, at(0)), Due::Not, "the timer runs");
        assert_eq!(acks.consider(UNREQUESTED_MAX, at(0)), Due::Now);
    }

    #[test]
    fn many_messages_cause_few_requests() {
        let mut acks = with_message();
        acks.request(at(7));
        for n in 0..150 {
            // Each `<r/>` is answered at once.
            acks.is_requested = false;
            acks.is_message_unasked = true;
            assert_ne!(acks.consider(1, at(7 + 10 * n)), Due::Now, "{n}");
        }
        assert_eq!(acks.consider(1, at(1_507)), Due::Now);
    }

    #[test]
    fn acknowledged_stanzas_need_no_request() {
        let mut acks = with_message();
        assert_eq!(acks.consider(0, at(0)), Due::Not);
        assert_eq!(acks.consider(1, at(0)), Due::Later, "presence");
    }

    #[test]
    fn silence_after_a_request_counts_as_unanswered() {
        let mut acks = Acks::default();
        assert!(!acks.is_unanswered(at(60), at(30)), "nobody asked");
        acks.request(at(60));
        assert!(!acks.is_unanswered(at(89), at(30)));
        assert!(acks.is_unanswered(at(90), at(30)));
        acks.was_heard = true;
        assert!(!acks.is_unanswered(at(90), at(30)));
    }
}
