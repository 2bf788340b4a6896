//! The admission of a client, from its connection to its resource. It waits for a place of its address, and for
//! [turns](super::turns). Its time limits only count the time in which the server waits for the client.

use super::pump::uptime;
use super::turns::Turn;
use super::{Phase, Session, token};
use crate::limits::{EXCUSED_MAX, GAVE_UP_AFTER, SLOW_LOGIN, TIMER_AGAIN_MIN};
use crate::transport::Transport;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{self, Poll};
use std::time::Duration;
use stentor_auth::Found;
use stentor_runtime::Latency;
use stentor_stream::Deadline;
use stentor_xmpp::{BareJid, StreamCondition};

/// The state of a session that has not logged in yet.
pub(super) struct Login {
    turn: Turn,
    clock: Clock,
    /// The client's time when the TLS handshake began.
    handshake_from: Duration,
    /// How long it waited for a place. `None` while it does.
    placed_after: Option<Duration>,
    /// True while the stream waits for an answer of the server.
    pub(super) is_answer_awaited: bool,
    /// The credentials that were read for the last attempt, so that a new token needs no second read.
    pub(super) found: Option<(BareJid, Found)>,
    /// The name of the mechanism by which the client has authenticated.
    pub(super) mechanism: &'static str,
}

impl Login {
    /// For a client that has just connected.
    pub(super) fn new() -> Box<Self> {
        static ARRIVALS: AtomicU64 = AtomicU64::new(0);
        Box::new(Self {
            turn: Turn::ranked(ARRIVALS.fetch_add(1, Ordering::Relaxed)),
            clock: Clock::new(uptime()),
            handshake_from: Duration::ZERO,
            placed_after: None,
            is_answer_awaited: false,
            found: None,
            mechanism: "",
        })
    }
}

/// A clock that stands still while the client waits for the server, for [`EXCUSED_MAX`] in all.
#[derive(Debug)]
struct Clock {
    begun: Duration,
    waited: Duration,
    waits_since: Option<Duration>,
}

impl Clock {
    fn new(now: Duration) -> Self {
        Self { begun: now, waited: Duration::ZERO, waits_since: None }
    }

    fn set_waiting(&mut self, is_waiting: bool, now: Duration) {
        self.waited = self.waited(now);
        self.waits_since = is_waiting.then_some(now);
    }

    /// How long the client has waited.
    fn waited(&self, now: Duration) -> Duration {
        self.waited + self.waits_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// The time that the client has used.
    fn used(&self, now: Duration) -> Duration {
        now.saturating_sub(self.begun).saturating_sub(self.waited(now).min(EXCUSED_MAX))
    }
}

impl Session {
    /// True if the session may run now. Otherwise it is woken when it may, or it is refused and over.
    pub(super) fn try_admission(&mut self, context: &mut task::Context<'_>) -> bool {
        let serial = self.serial();
        let Some(login) = &mut self.login else { return true };
        if self.attachment.is_some() || self.phase != Phase::Open || self.is_settling {
            return true;
        }
        let now = uptime();
        if login.placed_after.is_none() {
            match self.unauthenticated.as_mut().map_or(Poll::Ready(true), |one| one.poll_place(context)) {
                Poll::Ready(true) => login.placed_after = Some(login.clock.waited(now)),
                Poll::Ready(false) => {
                    tracing::debug!(address = %self.address, "refused a connection: those before it do not log in");
                    self.phase = Phase::Over;
                }
                Poll::Pending => {}
            }
        }
        let has_turn = login.placed_after.is_some() && login.turn.take_for_login(serial, context.waker());
        login.clock.set_waiting(!has_turn, now);
        has_turn
    }

    /// Called after the session has run. Notes who is waited for, or that the login is over.
    pub(super) fn follow_login(&mut self) {
        let Some(login) = &mut self.login else { return };
        if self.stream.as_ref().is_some_and(|stream| stream.jid().is_some()) {
            stentor_runtime::observe(Latency::Login, uptime().saturating_sub(login.clock.begun));
            self.login = None;
        } else {
            login.clock.set_waiting(login.is_answer_awaited, uptime());
        }
    }

    /// Sets the timer for the login.
    pub(super) fn time_login(&self) {
        self.after(self.limits.login.min(SLOW_LOGIN), token::NEGOTIATION);
    }

    /// The timer for the login has gone off.
    pub(super) fn check_login(&mut self, deadline: Option<Deadline>) {
        let Some(login) = &self.login else { return };
        let used = login.clock.used(uptime());
        if let Some(unauthenticated) = self.unauthenticated.as_mut().filter(|_| used >= SLOW_LOGIN) {
            unauthenticated.note_slow();
        }
        if used < self.limits.login {
            let next = if used < SLOW_LOGIN { self.limits.login.min(SLOW_LOGIN) } else { self.limits.login };
            return self.after(next.saturating_sub(used).max(TIMER_AGAIN_MIN), token::NEGOTIATION);
        }
        match deadline {
            Some(Deadline::Negotiation) => self.fail(StreamCondition::ConnectionTimeout),
            Some(Deadline::Handshake) | None => self.phase = Phase::Over,
            _ => {}
        }
    }

    /// Sets the timer for a TLS handshake that begins now.
    pub(super) fn time_handshake(&mut self) {
        if let Some(login) = &mut self.login {
            login.handshake_from = login.clock.used(uptime());
        }
        self.after(self.limits.handshake, token::HANDSHAKE);
    }

    /// The timer for the handshake has gone off.
    pub(super) fn check_handshake(&mut self) {
        let (Transport::Handshake(_), Some(login)) = (&self.transport, &self.login) else { return };
        match (login.handshake_from + self.limits.handshake).checked_sub(login.clock.used(uptime())) {
            Some(rest) => self.after(rest.max(TIMER_AGAIN_MIN), token::HANDSHAKE),
            None => self.phase = Phase::Over,
        }
    }

    /// The session ends. If the server kept the client waiting, it is not the fault of the client's address.
    pub(super) fn end_login(&mut self) {
        if let (Some(login), Some(unauthenticated)) = (&self.login, &mut self.unauthenticated)
            && login.placed_after.is_some_and(|after| login.clock.waited(uptime()) >= after + GAVE_UP_AFTER)
        {
            unauthenticated.excuse();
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
    fn time_of_the_server_does_not_count() {
        let mut clock = Clock::new(at(100));
        clock.set_waiting(true, at(102));
        clock.set_waiting(true, at(110));
        assert_eq!(clock.used(at(160)), at(2));
        clock.set_waiting(false, at(160));
        assert_eq!((clock.used(at(163)), clock.waited(at(163))), (at(5), at(58)));
    }

    #[test]
    fn no_login_waits_for_ever() {
        let mut clock = Clock::new(at(0));
        clock.set_waiting(true, at(0));
        assert_eq!(clock.used(EXCUSED_MAX + at(30)), at(30));
    }
}
