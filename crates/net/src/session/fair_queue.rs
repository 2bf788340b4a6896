//! Fair queues for the sessions of an arbiter that wait for a permit. There are two queues.
//!
//! **Logins.** Each step of a login needs a permit. The arbiter grants a few in each round of its tasks, to the clients
//! that connected first. So connected clients are served between any two rounds, and a login that has begun is
//! finished before later ones take its time. A slow client holds no permit, so it delays no other.
//!
//! **Stanzas.** While the arbiter [is behind](stentor_runtime::is_behind), a session needs a permit to hand over its
//! input, and reads no more until then. A client that sent little is served before one that sent much (self-clocked
//! fair queueing).

use super::pump::uptime;
use crate::limits::{
    BACKLOG_POLL_INTERVAL, LOGIN_PERMIT_INTERVAL, LOGIN_PERMITS, LOGIN_PERMITS_MAX, PERMIT_COST_BYTES,
    PERMIT_COST_MAX, STANZA_PERMITS,
};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::task::Waker;
use std::thread::LocalKey;
use std::time::Duration;
use stentor_runtime::is_behind;
use tokio::task::{spawn_local, yield_now};

thread_local! {
    static LOGINS: RefCell<FairQueue> = RefCell::default();
    static STANZAS: RefCell<FairQueue> = RefCell::default();
    /// When a session last had to wait for more than one round.
    static BUSY: Cell<Option<Duration>> = const { Cell::new(None) };
}

/// The waiting sessions, by their rank and their serial number.
#[derive(Debug, Default)]
struct FairQueue {
    waiting: BTreeMap<(u64, u64), Waker>,
    /// The rank of the last session that got a permit.
    served: u64,
    /// True while a task grants permits. It ends when no session waits.
    has_task: bool,
}

impl FairQueue {
    /// Adds a session. Returns true if the caller must start the task.
    fn add(&mut self, rank: u64, serial: u64, waker: &Waker) -> bool {
        self.waiting.insert((rank, serial), waker.clone());
        !std::mem::replace(&mut self.has_task, true)
    }

    /// Grants permits to the first sessions. Returns true if others still wait. Otherwise the task must end.
    fn grant(&mut self, permits: usize) -> bool {
        for ((rank, _), waker) in std::iter::from_fn(|| self.waiting.pop_first()).take(permits) {
            self.served = self.served.max(rank);
            waker.wake();
        }
        self.has_task = !self.waiting.is_empty();
        if self.has_task {
            BUSY.set(Some(uptime()));
        }
        self.has_task
    }
}

/// A session's position in one of the queues.
#[derive(Debug, Default)]
pub(super) struct QueueTicket {
    rank: u64,
    /// True from the request for a permit until its use.
    is_requested: bool,
}

impl QueueTicket {
    /// Creates a ticket for a login. A lower rank is served first.
    pub(super) fn with_rank(rank: u64) -> Self {
        Self { rank, is_requested: false }
    }

    fn is_in(&self, queue: &'static LocalKey<RefCell<FairQueue>>, serial: u64) -> bool {
        self.is_requested && queue.with_borrow(|queue| queue.waiting.contains_key(&(self.rank, serial)))
    }

    /// Uses a permit for one step of a login. Without one, returns false, and the session is woken when it gets one.
    pub(super) fn acquire_for_login(&mut self, serial: u64, waker: &Waker) -> bool {
        if self.is_in(&LOGINS, serial) {
            return false;
        }
        if std::mem::take(&mut self.is_requested) {
            return true;
        }
        self.is_requested = true;
        if LOGINS.with_borrow_mut(|queue| queue.add(self.rank, serial, waker)) {
            spawn_local(grant_login_permits());
        }
        false
    }

    /// True if the session waits for a permit for its stanzas.
    pub(super) fn is_waiting(&self, serial: u64) -> bool {
        self.is_in(&STANZAS, serial)
    }

    /// Uses a permit for input of this size. Without one, returns false, and the session is woken when it gets one.
    pub(super) fn acquire_for_stanzas(&mut self, serial: u64, bytes: usize, waker: &Waker) -> bool {
        if self.is_waiting(serial) {
            return false;
        }
        let (is_first, served) = STANZAS.with_borrow(|queue| (queue.waiting.is_empty(), queue.served));
        let was_granted = std::mem::take(&mut self.is_requested);
        if was_granted || (is_first && !is_behind()) {
            return true;
        }
        self.is_requested = true;
        self.rank = self.rank.max(served) + (1 + bytes / PERMIT_COST_BYTES).min(PERMIT_COST_MAX) as u64;
        if STANZAS.with_borrow_mut(|queue| queue.add(self.rank, serial, waker)) {
            spawn_local(grant_stanza_permits());
        }
        false
    }
}

/// True if sessions of this arbiter had to wait for permits within this time.
pub(super) fn was_busy_within(time: Duration) -> bool {
    BUSY.get().is_some_and(|at| uptime().saturating_sub(at) < time)
}

async fn grant_login_permits() {
    let mut permits = LOGIN_PERMITS;
    while LOGINS.with_borrow_mut(|queue| queue.grant(permits)) {
        let round_started_at = uptime();
        yield_now().await;
        // Long rounds get more permits, so that logins progress however much other clients send.
        let due = uptime().saturating_sub(round_started_at).div_duration_f32(LOGIN_PERMIT_INTERVAL) as usize;
        permits = due.clamp(LOGIN_PERMITS, LOGIN_PERMITS_MAX);
    }
}

async fn grant_stanza_permits() {
    loop {
        let permits = if is_behind() { 0 } else { STANZA_PERMITS };
        if !STANZAS.with_borrow_mut(|queue| queue.grant(permits)) {
            return;
        }
        match permits {
            0 => tokio::time::sleep(BACKLOG_POLL_INTERVAL).await,
            _ => yield_now().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::rc::Rc;
    use std::task::Poll;

    fn ready_if(has_permit: bool) -> Poll<()> {
        if has_permit { Poll::Ready(()) } else { Poll::Pending }
    }

    #[test]
    fn logins_finish_in_order_between_other_work() {
        const CLIENTS: u64 = 2_000;
        const STEPS: usize = 4;
        let steps = Rc::new(RefCell::new(Vec::new()));
        actix_rt::System::new().block_on(async {
            // The tasks run in the opposite order of the arrivals.
            for rank in (0..CLIENTS).rev() {
                let steps = Rc::clone(&steps);
                let mut ticket = QueueTicket::with_rank(rank);
                spawn_local(async move {
                    for _ in 0..STEPS {
                        poll_fn(|context| ready_if(ticket.acquire_for_login(rank, context.waker()))).await;
                        steps.borrow_mut().push(rank);
                    }
                });
            }
            // This task stands for a client that is connected.
            let mut seen = 0;
            while seen < CLIENTS as usize * STEPS {
                yield_now().await;
                let now = steps.borrow().len();
                assert!(now - seen <= LOGIN_PERMITS_MAX, "{} steps in one round", now - seen);
                seen = now;
            }
        });
        // No login takes a step while more than a few rounds of earlier ones have not begun.
        for (done, rank) in steps.borrow().iter().enumerate() {
            assert!(*rank as usize <= done / STEPS + 4 * LOGIN_PERMITS_MAX, "{rank} after {done} steps");
        }
    }

    #[test]
    fn short_input_is_served_before_a_flood() {
        actix_rt::System::new().block_on(async {
            // While any session waits, all sessions need a permit.
            STANZAS.with_borrow_mut(|queue| queue.add(u64::MAX, 0, Waker::noop()));
            let mut tickets: Vec<(u64, QueueTicket)> =
                (1..=3).map(|serial| (serial, QueueTicket::default())).collect();
            for ((serial, ticket), bytes) in tickets.iter_mut().zip([16_000, 16_000, 100]) {
                assert!(!ticket.acquire_for_stanzas(*serial, bytes, Waker::noop()));
            }
            for expected in [[true, true, false], [false, true, false], [false; 3]] {
                STANZAS.with_borrow_mut(|queue| queue.grant(1));
                let waits: Vec<bool> =
                    tickets.iter().map(|(serial, ticket)| ticket.is_waiting(*serial)).collect();
                assert_eq!(waits, expected);
            }
        });
    }
}
