//! The admission of a client, from its connection to its resource. It waits for a permit of its address, and for
//! [login permits](super::fair_queue). Its time limits only count the time in which the server waits for the client.

use super::fair_queue::QueueTicket;
use super::pump::uptime;
use super::revocation::LoginBasis;
use super::{ConnectionPhase, Session, token};
use crate::limits::{RECHECK_DELAY_MIN, SERVER_WAIT_EXEMPTION_MIN, SERVER_WAIT_MAX, SLOW_LOGIN_THRESHOLD};
use crate::transport::SessionTransport;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{self, Poll};
use std::time::Duration;
use stentor_runtime::LatencyMetric;
use stentor_stream::StreamDeadline;
use stentor_xmpp::{BareJid, StreamCondition};

/// The state of a session that has not logged in yet.
pub(super) struct LoginProgress {
    ticket: QueueTicket,
    clock: LoginClock,
    /// The time that the client had used when the TLS handshake began.
    handshake_started_at: Duration,
    /// How long the client waited for a permit of its address. `None` while it is still waiting.
    permit_wait: Option<Duration>,
    /// True while the stream waits for a response from the server.
    pub(super) is_response_pending: bool,
    /// The stored data that was read for the last attempt. A guest has none.
    pub(super) basis: Option<LoginBasis>,
    /// The name of the mechanism by which the client has authenticated.
    pub(super) mechanism: &'static str,
    /// The account whose login the scripts have admitted. A guest that resumes a stream changes its account.
    pub(super) admitted_account: Option<BareJid>,
}

impl LoginProgress {
    /// Creates the state for a client that has just connected.
    pub(super) fn new() -> Box<Self> {
        static ARRIVALS: AtomicU64 = AtomicU64::new(0);
        Box::new(Self {
            ticket: QueueTicket::with_rank(ARRIVALS.fetch_add(1, Ordering::Relaxed)),
            clock: LoginClock::new(uptime()),
            handshake_started_at: Duration::ZERO,
            permit_wait: None,
            is_response_pending: false,
            basis: None,
            mechanism: "",
            admitted_account: None,
        })
    }
}

/// A clock that pauses while the client waits for the server, for at most [`SERVER_WAIT_MAX`] in total.
#[derive(Debug)]
struct LoginClock {
    started_at: Duration,
    waited: Duration,
    waiting_since: Option<Duration>,
}

impl LoginClock {
    fn new(now: Duration) -> Self {
        Self { started_at: now, waited: Duration::ZERO, waiting_since: None }
    }

    fn set_waiting(&mut self, is_waiting: bool, now: Duration) {
        self.waited = self.waited(now);
        self.waiting_since = is_waiting.then_some(now);
    }

    /// How long the client has waited.
    fn waited(&self, now: Duration) -> Duration {
        self.waited + self.waiting_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// The time that the client has used.
    fn used(&self, now: Duration) -> Duration {
        now.saturating_sub(self.started_at).saturating_sub(self.waited(now).min(SERVER_WAIT_MAX))
    }
}

impl Session {
    /// True if the session may run now. Otherwise it is woken when it may, or it is refused and closed.
    pub(super) fn try_admission(&mut self, context: &mut task::Context<'_>) -> bool {
        let serial = self.serial();
        let Some(login) = &mut self.login else { return true };
        if self.attachment.is_some() || self.phase != ConnectionPhase::Open || self.needs_poll {
            return true;
        }
        let now = uptime();
        if login.permit_wait.is_none() {
            match self.unauthenticated.as_mut().map_or(Poll::Ready(true), |guard| guard.poll_permit(context))
            {
                Poll::Ready(true) => login.permit_wait = Some(login.clock.waited(now)),
                Poll::Ready(false) => {
                    tracing::debug!(address = %self.address, "refused a connection: too many earlier connections \
                         from this address have not logged in. The client can retry; if the address is your \
                             load balancer, check listen.load_balancers");
                    self.phase = ConnectionPhase::Closed;
                }
                Poll::Pending => {}
            }
        }
        let has_permit =
            login.permit_wait.is_some() && login.ticket.acquire_for_login(serial, context.waker());
        login.clock.set_waiting(!has_permit, now);
        has_permit
    }

    /// Called after the session has run. Records which side is being waited for, or that the login is complete.
    pub(super) fn update_login_progress(&mut self) {
        let Some(login) = &mut self.login else { return };
        if self.stream.as_ref().is_some_and(|stream| stream.jid().is_some()) {
            stentor_runtime::observe(LatencyMetric::Login, uptime().saturating_sub(login.clock.started_at));
            self.login = None;
        } else {
            login.clock.set_waiting(login.is_response_pending, uptime());
        }
    }

    /// Sets the timer for the login.
    pub(super) fn set_login_timer(&self) {
        self.set_timer(self.limits.login_timeout.min(SLOW_LOGIN_THRESHOLD), token::NEGOTIATION);
    }

    /// Handles the expiry of the login timer.
    pub(super) fn on_login_timer(&mut self, deadline: Option<StreamDeadline>) {
        let Some(login) = &self.login else { return };
        let used = login.clock.used(uptime());
        if used >= SLOW_LOGIN_THRESHOLD
            && let Some(unauthenticated) = &mut self.unauthenticated
        {
            unauthenticated.record_slow();
        }
        if used < self.limits.login_timeout {
            let next = if used < SLOW_LOGIN_THRESHOLD {
                self.limits.login_timeout.min(SLOW_LOGIN_THRESHOLD)
            } else {
                self.limits.login_timeout
            };
            self.set_timer(next.saturating_sub(used).max(RECHECK_DELAY_MIN), token::NEGOTIATION);
            return;
        }
        match deadline {
            Some(StreamDeadline::Negotiation) => self.fail(StreamCondition::ConnectionTimeout),
            Some(StreamDeadline::Handshake) | None => self.phase = ConnectionPhase::Closed,
            _ => {}
        }
    }

    /// Sets the timer for a TLS handshake that begins now.
    pub(super) fn set_handshake_timer(&mut self) {
        if let Some(login) = &mut self.login {
            login.handshake_started_at = login.clock.used(uptime());
        }
        self.set_timer(self.limits.handshake_timeout, token::HANDSHAKE);
    }

    /// Handles the expiry of the handshake timer.
    pub(super) fn on_handshake_timer(&mut self) {
        let (SessionTransport::Handshake(_), Some(login)) = (&self.transport, &self.login) else { return };
        match (login.handshake_started_at + self.limits.handshake_timeout)
            .checked_sub(login.clock.used(uptime()))
        {
            Some(rest) => self.set_timer(rest.max(RECHECK_DELAY_MIN), token::HANDSHAKE),
            None => self.phase = ConnectionPhase::Closed,
        }
    }

    /// Called when the session ends. If the server kept the client waiting, the end does not count against its address.
    pub(super) fn end_login(&mut self) {
        if let (Some(login), Some(unauthenticated)) = (&self.login, &mut self.unauthenticated)
            && login
                .permit_wait
                .is_some_and(|after| login.clock.waited(uptime()) >= after + SERVER_WAIT_EXEMPTION_MIN)
        {
            unauthenticated.exempt();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn waiting_for_the_server_does_not_count() {
        let mut clock = LoginClock::new(at(100));
        clock.set_waiting(true, at(102));
        clock.set_waiting(true, at(110));
        assert_eq!(clock.used(at(160)), at(2));
        clock.set_waiting(false, at(160));
        assert_eq!((clock.used(at(163)), clock.waited(at(163))), (at(5), at(58)));
    }

    #[test]
    fn waiting_beyond_the_maximum_counts() {
        let mut clock = LoginClock::new(at(0));
        clock.set_waiting(true, at(0));
        assert_eq!(clock.used(SERVER_WAIT_MAX + at(30)), at(30));
    }
}
