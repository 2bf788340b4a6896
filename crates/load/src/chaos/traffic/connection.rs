//! A client's connection: it logs in at any member that answers, resumes its stream, and records which messages the
//! server has acknowledged, and how long the client waited.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use super::plan::Role;
use super::{Phase, Traffic};
use crate::chaos::history::{Millis, Wait, pause};
use crate::chaos::random::Random;
use crate::link::{Link, LinkError};
use crate::resume::{Return, Suspended};
use crate::target::Target;
use crate::transport::Io;

/// The time for the first attempt to log in. Each attempt that runs out gets more, for a slow machine.
const ATTEMPT: Millis = 4_000;
const ATTEMPT_MAX: Millis = 30_000;
/// A client that has read nothing for this time asks for an acknowledgement.
const PROBE_AFTER: Millis = 1_000;
/// It drops a connection that is silent for this time. Outside the faults it is more patient.
const SILENCE: Millis = 6_000;
const CALM_SILENCE: Millis = 30_000;
/// Shorter waits are not recorded.
const WAIT_MIN: Millis = 500;

/// A message without an acknowledgement.
pub(super) struct Unacknowledged {
    /// The number of stanzas sent on the stream, up to this one.
    count: u32,
    pub(super) message: usize,
    pub(super) stanza: String,
}

pub(super) struct Connection {
    traffic: Rc<Traffic>,
    target: Target,
    device: usize,
    account: u32,
    resource: &'static str,
    member: usize,
    pub(super) link: Link,
    suspended: Option<Suspended>,
    /// The last connection that was left half open.
    abandoned: Option<Link>,
    unacknowledged: VecDeque<Unacknowledged>,
    acknowledged: u32,
    last_read: Millis,
    waits_since: Option<Millis>,
}

impl Connection {
    pub(super) fn new(traffic: Rc<Traffic>, role: &Role) -> Result<Self, String> {
        Ok(Self {
            target: traffic.plan.target(role)?,
            traffic,
            device: role.device,
            account: role.account as u32,
            resource: role.resource(),
            member: role.device,
            link: Link::new(Io::Taken),
            suspended: None,
            abandoned: None,
            unacknowledged: VecDeque::new(),
            acknowledged: 0,
            last_read: 0,
            waits_since: None,
        })
    }

    /// Tries the members in turn until one serves the client. Returns `None` if the stream was resumed, and else the
    /// messages that the old stream did not acknowledge.
    pub(super) async fn log_in(&mut self, random: &mut Random) -> Option<Vec<Unacknowledged>> {
        self.waits_since.get_or_insert(self.traffic.now());
        let (was_resumable, mut limit, mut error) = (self.suspended.is_some(), ATTEMPT, String::new());
        let (link, how) = loop {
            self.traffic.report(self.device, self.traffic.phase(), Some(format!("a login{error}")));
            self.member = (self.member + 1) % self.target.servers.len().max(1);
            let attempt =
                self.target.come_back(self.member, self.account, self.resource, &mut self.suspended);
            match timeout(Duration::from_millis(limit), attempt).await {
                Ok(Ok(served)) => break served,
                Ok(Err(failure)) => error = format!(" ({failure})"),
                Err(_) => (error, limit) = (" (no answer)".to_owned(), (limit * 3 / 2).min(ATTEMPT_MAX)),
            }
            pause(random.within(50..250)).await;
        };
        (self.link, self.last_read) = (link, self.traffic.now());
        self.end_wait();
        let Return::Refused { unsent, .. } = how else {
            self.traffic.history.borrow_mut().resumptions += 1;
            self.note_acknowledgements();
            return None;
        };
        // The count in `<failed/>` acknowledges the messages before the unsent ones.
        while was_resumable && self.unacknowledged.len() > unsent.len() {
            self.acknowledge_oldest();
        }
        self.acknowledged = 0;
        Some(self.unacknowledged.drain(..).collect())
    }

    /// Drops the connection. The next login resumes the stream.
    pub(super) fn suspend(&mut self, is_half_open: bool) {
        self.note_acknowledgements();
        self.suspended = self.link.suspend();
        let link = std::mem::replace(&mut self.link, Link::new(Io::Taken));
        if is_half_open {
            self.abandoned = Some(link);
        }
    }

    /// Makes the next login begin a new stream.
    pub(super) fn forget_stream(&mut self) {
        self.suspended = None;
    }

    pub(super) fn send(&mut self, stanza: &str) {
        self.link.stanza().extend_from_slice(stanza.as_bytes());
        self.link.stanza_done();
        self.waits_since.get_or_insert(self.traffic.now());
    }

    pub(super) fn send_message(&mut self, message: usize, stanza: String) {
        self.send(&stanza);
        self.unacknowledged.push_back(Unacknowledged { count: self.link.sent(), message, stanza });
    }

    /// Writes, and waits until something was read or the time has come. Fails if the connection is lost or silent.
    pub(super) async fn exchange(&mut self, until: Millis) -> Result<(), LinkError> {
        let now = self.traffic.now();
        if now > self.last_read + PROBE_AFTER && !self.link.is_ack_awaited() {
            self.link.ask();
        }
        let silence = if self.traffic.phase() == Phase::Talk { SILENCE } else { CALM_SILENCE };
        match timeout(Duration::from_millis(until.saturating_sub(now)), self.link.progress()).await {
            Ok(result) => {
                self.last_read = self.traffic.now();
                result
            }
            Err(_) if now > self.last_read + silence => Err(LinkError::Silent(silence / 1000)),
            Err(_) => Ok(()),
        }
    }

    /// Records the acknowledgements that the link has read.
    pub(super) fn note_acknowledgements(&mut self) {
        let acknowledged = self.link.sent().wrapping_sub(self.link.unacknowledged());
        if acknowledged <= self.acknowledged {
            return;
        }
        self.acknowledged = acknowledged;
        while self.unacknowledged.front().is_some_and(|oldest| oldest.count <= acknowledged) {
            self.acknowledge_oldest();
        }
        self.end_wait();
        self.waits_since = (self.link.unacknowledged() > 0).then(|| self.traffic.now());
    }

    fn acknowledge_oldest(&mut self) {
        if let Some(oldest) = self.unacknowledged.pop_front() {
            self.traffic.history.borrow_mut().acknowledge(oldest.message, self.traffic.now());
        }
    }

    /// The client is served, or goes away by its own will.
    pub(super) fn end_wait(&mut self) {
        let until = self.traffic.now();
        let wait =
            self.waits_since.take().filter(|from| from + WAIT_MIN <= until).map(|from| Wait { from, until });
        self.traffic.history.borrow_mut().waits.extend(wait);
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn need(&self) -> Option<String> {
        let is_silent = self.traffic.now() > self.last_read + 3 * PROBE_AFTER;
        (self.link.unacknowledged() > 0 || is_silent).then(|| "an acknowledgement".to_owned())
    }
}
