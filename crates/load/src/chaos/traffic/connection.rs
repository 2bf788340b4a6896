//! A client's connection: it logs in at any member that responds, resumes its stream, and records which messages the
//! server has acknowledged, and how long the client waited.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::timeout;

use super::plan::DeviceRole;
use super::{TrafficPhase, TrafficState};
use crate::chaos::history::{Millis, WaitInterval, pause};
use crate::link::{ClientError, ClientLink};
use crate::random::SplitMix64;
use crate::resume::{ResumeOutcome, SuspendedClientStream};
use crate::target::LoadTarget;
use crate::transport::LinkTransport;

/// The timeout of the first login attempt. It grows with each attempt that times out, for a slow machine.
const LOGIN_TIMEOUT: Millis = 4_000;
const LOGIN_TIMEOUT_MAX: Millis = 30_000;
/// A client that has read nothing for this time requests an acknowledgement.
const PROBE_DELAY: Millis = 1_000;
/// A client drops a connection that is silent for this time. Phases without faults have the longer timeout.
const SILENCE_TIMEOUT: Millis = 6_000;
const FAULT_FREE_SILENCE_TIMEOUT: Millis = 30_000;
/// Shorter waits are not recorded.
const WAIT_MIN: Millis = 500;

/// A message without an acknowledgement.
pub(super) struct UnackedMessage {
    /// The number of stanzas sent on the stream, up to this one.
    count: u32,
    pub(super) message: usize,
    pub(super) stanza: String,
}

pub(super) struct ResumingConnection {
    traffic: Rc<TrafficState>,
    target: LoadTarget,
    device: usize,
    account: u32,
    resource: &'static str,
    member: usize,
    pub(super) link: ClientLink,
    suspended: Option<SuspendedClientStream>,
    /// The last connection that was left half open.
    abandoned: Option<ClientLink>,
    unacknowledged: VecDeque<UnackedMessage>,
    acknowledged: u32,
    last_read: Millis,
    waits_since: Option<Millis>,
}

impl ResumingConnection {
    pub(super) fn new(traffic: Rc<TrafficState>, role: &DeviceRole) -> Result<Self, String> {
        Ok(Self {
            target: traffic.plan.target(role)?,
            traffic,
            device: role.device,
            account: role.account as u32,
            resource: role.resource(),
            member: role.device,
            link: ClientLink::new(LinkTransport::Taken),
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
    pub(super) async fn log_in(&mut self, rng: &mut SplitMix64) -> Option<Vec<UnackedMessage>> {
        self.waits_since.get_or_insert(self.traffic.now());
        let was_resumable = self.suspended.is_some();
        let mut limit = LOGIN_TIMEOUT;
        let mut error = String::new();
        let (link, how) = loop {
            self.traffic.report(self.device, self.traffic.phase(), Some(format!("a login{error}")));
            self.member = (self.member + 1) % self.target.servers.len().max(1);
            let attempt =
                self.target.reconnect(self.member, self.account, self.resource, &mut self.suspended);
            match timeout(Duration::from_millis(limit), attempt).await {
                Ok(Ok(served)) => break served,
                Ok(Err(failure)) => error = format!(" ({failure})"),
                Err(_) => {
                    error = " (no answer)".to_owned();
                    limit = (limit * 3 / 2).min(LOGIN_TIMEOUT_MAX);
                }
            }
            pause(rng.within(50..250)).await;
        };
        self.link = link;
        self.last_read = self.traffic.now();
        self.end_wait();
        let ResumeOutcome::Rejected { unsent, .. } = how else {
            self.traffic.history.borrow_mut().resumptions += 1;
            self.record_acknowledgements();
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
        self.record_acknowledgements();
        self.suspended = self.link.suspend();
        let link = std::mem::replace(&mut self.link, ClientLink::new(LinkTransport::Taken));
        if is_half_open {
            self.abandoned = Some(link);
        }
    }

    /// Makes the next login begin a new stream.
    pub(super) fn forget_stream(&mut self) {
        self.suspended = None;
    }

    pub(super) fn send(&mut self, stanza: &str) {
        self.link.begin_stanza().extend_from_slice(stanza.as_bytes());
        self.link.end_stanza();
        self.waits_since.get_or_insert(self.traffic.now());
    }

    pub(super) fn send_message(&mut self, message: usize, stanza: String) {
        self.send(&stanza);
        self.unacknowledged.push_back(UnackedMessage { count: self.link.sent(), message, stanza });
    }

    /// Writes, and waits until something was read or the time has come. Fails if the connection is lost or silent.
    pub(super) async fn exchange(&mut self, until: Millis) -> Result<(), ClientError> {
        let now = self.traffic.now();
        if now > self.last_read + PROBE_DELAY && !self.link.is_ack_awaited() {
            self.link.request_ack();
        }
        let silence = if self.traffic.phase() == TrafficPhase::Talk {
            SILENCE_TIMEOUT
        } else {
            FAULT_FREE_SILENCE_TIMEOUT
        };
        match timeout(Duration::from_millis(until.saturating_sub(now)), self.link.progress()).await {
            Ok(result) => {
                self.last_read = self.traffic.now();
                result
            }
            Err(_) if now > self.last_read + silence => Err(ClientError::Silent(silence / 1000)),
            Err(_) => Ok(()),
        }
    }

    /// Records the acknowledgements that the link has read.
    pub(super) fn record_acknowledgements(&mut self) {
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
            self.traffic.history.borrow_mut().record_ack(oldest.message, self.traffic.now());
        }
    }

    /// Ends the current wait, because the client was served or disconnects voluntarily.
    pub(super) fn end_wait(&mut self) {
        let until = self.traffic.now();
        let wait = self
            .waits_since
            .take()
            .filter(|from| from + WAIT_MIN <= until)
            .map(|from| WaitInterval { from, until });
        self.traffic.history.borrow_mut().waits.extend(wait);
    }

    /// Describes what the client is waiting for, if anything.
    pub(super) fn waiting_for(&self) -> Option<String> {
        let is_silent = self.traffic.now() > self.last_read + 3 * PROBE_DELAY;
        (self.link.unacknowledged() > 0 || is_silent).then(|| "an acknowledgement".to_owned())
    }
}
