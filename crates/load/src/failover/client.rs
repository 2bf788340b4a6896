//! One client of a failover run: it chats, loses its connection and reconnects.

use parking_lot::Mutex;
use std::io::Write;
use std::time::{Duration, Instant};

use super::{FailoverChatParams, FailoverFlow, FailoverTracker, RESOURCE};
use crate::check::{ArrivalOrder, StanzaTag};
use crate::element;
use crate::link::{ClientError, ClientLink};
use crate::resume::ResumeOutcome;
use crate::run::LoadRun;
use crate::stats::RunStats;

/// The pause between two attempts to reconnect.
const BACKOFF: Duration = Duration::from_millis(100);
/// How often a client polls whether the run is over, which no event signals. The clients of a large run poll less
/// often: together, once in each `SHARED_POLL_INTERVAL`.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const SHARED_POLL_INTERVAL: Duration = Duration::from_micros(250);

/// One client of a pair.
pub(super) struct FailoverClient<'a> {
    pub(super) run: &'a LoadRun,
    pub(super) tracker: &'a FailoverTracker,
    pub(super) account: u32,
    /// The partner's bare JID. `partner` is the number of its account.
    pub(super) to: String,
    pub(super) partner: u32,
    pub(super) outgoing: &'a Mutex<FailoverFlow>,
    pub(super) incoming: &'a Mutex<FailoverFlow>,
    pub(super) params: FailoverChatParams,
    pub(super) next_due: Instant,
    pub(super) quota: u64,
    pub(super) deadline: Option<Instant>,
    pub(super) link: ClientLink,
    /// When the client requested the acknowledgement that it still waits for.
    pub(super) ack_requested_at: Option<Instant>,
    /// The client's first stream ended and could not be resumed. Messages may arrive again if the client received
    /// them on the first stream and could not acknowledge them.
    pub(super) is_new_stream: bool,
    /// When the client lost its connection. `None` once all stanzas sent before the loss are acknowledged.
    pub(super) disconnected_at: Option<Instant>,
}

/// Sends the initial presence and requests an acknowledgement of it.
pub(super) fn send_presence(link: &mut ClientLink) {
    link.begin_stanza().extend_from_slice(b"<presence/>");
    link.end_stanza();
    link.request_final_ack();
}

/// How long a client has waited for an acknowledgement without reading anything. The time before its request does not
/// count: a client that rarely gets a message reads nothing for minutes.
fn silence(requested_at: Option<Instant>, last_read: Instant, now: Instant) -> Duration {
    requested_at
        .map_or(Duration::ZERO, |requested_at| now.saturating_duration_since(requested_at.max(last_read)))
}

impl FailoverClient<'_> {
    /// Chats until the quota is reached and all messages have arrived. After each loss of its connection the client
    /// reconnects.
    pub(super) async fn work(&mut self) -> Result<(), ClientError> {
        let result = loop {
            match self.chat().await {
                Ok(()) => break Ok(()),
                Err(error) => {
                    if let Err(error) = self.reconnect(&error).await {
                        break Err(error);
                    }
                }
            }
        };
        self.outgoing.lock().is_finished = true;
        result
    }

    /// Chats until all is done. Fails if the connection is lost.
    async fn chat(&mut self) -> Result<(), ClientError> {
        let mut text = String::new();
        let mut last_read = Instant::now();
        let mut last_progress = last_read;
        loop {
            let now = Instant::now();
            if self.tracker.is_over() || self.deadline.is_some_and(|deadline| now >= deadline) {
                self.quota = 0;
            }
            self.send_due(now);
            let is_done = self.check_done();
            self.record_ack_latency(now);
            if is_done || now > last_progress + self.run.idle_timeout {
                return Ok(());
            }
            if silence(self.ack_requested_at, last_read, now) > self.tracker.policy.silence_timeout {
                return Err(ClientError::Silent(self.tracker.policy.silence_timeout.as_secs()));
            }
            match tokio::time::timeout_at(self.next_wakeup(now).into(), self.link.progress()).await {
                Ok(result) => {
                    result?;
                    last_read = Instant::now();
                    if self.receive(&mut text)? {
                        last_progress = last_read;
                    }
                }
                Err(_) if !self.is_over() => last_progress = Instant::now(),
                Err(_) => {}
            }
        }
    }

    /// When the client must wake up if it reads nothing. A message that is overdue waits for an acknowledgement.
    fn next_wakeup(&self, now: Instant) -> Instant {
        let next_poll = now + POLL_INTERVAL.max(SHARED_POLL_INTERVAL * self.params.clients);
        if self.next_due > now { next_poll.min(self.next_due) } else { next_poll }
    }

    /// Measures the time between a request for an acknowledgement and the response on the same connection.
    fn record_ack_latency(&mut self, now: Instant) {
        if self.link.is_ack_awaited() {
            self.ack_requested_at.get_or_insert(now);
        } else if let Some(requested_at) = self.ack_requested_at.take() {
            self.tracker.record_ack(requested_at);
        }
    }

    /// Returns whether neither client of the pair sends any more messages.
    fn is_over(&self) -> bool {
        self.outgoing.lock().sent >= self.quota && self.incoming.lock().is_finished
    }

    /// Returns whether this client has nothing to send and waits for nothing, and all other clients as well.
    fn check_done(&mut self) -> bool {
        let is_all_sent = self.outgoing.lock().sent >= self.quota;
        if is_all_sent {
            self.link.request_final_ack();
        }
        let is_all_acknowledged = self.link.unacknowledged() == 0;
        let mut outgoing = self.outgoing.lock();
        outgoing.is_finished |= is_all_sent && is_all_acknowledged;
        let is_finished = outgoing.is_finished;
        drop(outgoing);
        let incoming = self.incoming.lock();
        let is_done = is_finished && incoming.is_finished && incoming.in_flight() == 0;
        drop(incoming);
        self.tracker.are_all_done(&self.link.jid, is_done)
    }

    /// Puts the next messages into the output, as many as the window and the rate allow.
    fn send_due(&mut self, now: Instant) {
        let mut flow = self.outgoing.lock();
        while flow.sent < self.quota
            && self.next_due <= now
            && self.link.unacknowledged() < self.params.window
        {
            let n = flow.sent;
            flow.sent += 1;
            flow.due.push(self.next_due);
            self.next_due += self.params.interval;
            RunStats::add(&self.run.stats.sent, 1);
            let stanza_tag = StanzaTag { run: self.run.number, sender: self.account, stream: 0, n };
            let origin = if self.params.has_origin_ids {
                format!("<origin-id xmlns='urn:xmpp:sid:0' id='{stanza_tag}'/>")
            } else {
                String::new()
            };
            // Writing to a Vec cannot fail.
            let _ = write!(
                self.link.begin_stanza(),
                "<message type='chat' to='{}' id='{stanza_tag}'><body>on it goes</body>{origin}</message>",
                self.to
            );
            self.link.end_stanza();
        }
    }

    /// Handles all that was read. Returns whether it was progress: a message of this run or an acknowledgement.
    fn receive(&mut self, text: &mut String) -> Result<bool, ClientError> {
        let unacknowledged = self.link.unacknowledged();
        let mut is_progress = false;
        while self.link.next_element(text)? {
            is_progress |= self.on_stanza(text);
        }
        if self.link.unacknowledged() == 0
            && let Some(lost) = self.disconnected_at.take()
        {
            self.tracker.record_settled(lost);
        }
        Ok(is_progress || self.link.unacknowledged() != unacknowledged)
    }

    /// Checks one stanza. Returns whether it was a message of this run.
    fn on_stanza(&mut self, text: &str) -> bool {
        let stats = &self.run.stats;
        RunStats::add(&stats.stanzas_read, 1);
        let kind = element::attribute(text, "type");
        self.tracker.record_presence(&self.link.jid, text);
        let stanza_tag = element::attribute(text, "id").and_then(StanzaTag::parse);
        let Some(stanza_tag) = stanza_tag.filter(|stanza_tag| stanza_tag.run == self.run.number) else {
            return false;
        };
        if kind == Some("error") && stanza_tag.sender == self.account {
            self.outgoing.lock().rejected += 1;
            RunStats::add(&stats.rejected, 1);
        } else if stanza_tag.sender != self.partner {
            RunStats::add(&stats.corrupted, 1);
        } else {
            let mut flow = self.incoming.lock();
            let sent = flow.sent;
            match flow.arrivals.record(stanza_tag.n, sent) {
                // The client received the message on its first stream, but that stream ended before the client could
                // acknowledge it (XEP-0198 5: a failed resumption).
                ArrivalOrder::Duplicate
                    if self.is_new_stream && element::descendant(text, "delay").is_some() =>
                {
                    self.tracker.record_duplicate();
                }
                arrival => stats.record_arrival(arrival),
            }
            if let Some(due) = flow.due.take(stanza_tag.n) {
                stats.latency(due.elapsed());
            }
        }
        true
    }

    /// Connects again after the connection was lost. The client tries the other servers in turn.
    async fn reconnect(&mut self, error: &ClientError) -> Result<(), ClientError> {
        let lost = Instant::now();
        self.ack_requested_at = None;
        RunStats::add(&self.run.stats.lost_connections, 1);
        let stays_away = self.tracker.record_loss(&self.link.jid, self.account, error, lost);
        while stays_away
            && lost.elapsed() < self.tracker.policy.away_max
            && !self.tracker.are_contacts_notified(&self.link.jid)
        {
            tokio::time::sleep(BACKOFF).await;
        }
        let began = Instant::now();
        let target = &self.run.target;
        let jid = self.link.jid.clone();
        let mut suspended = self.link.suspend();
        let mut server = target.home_server(self.account);
        loop {
            server = (server + 1) % target.servers.len();
            let attempt = target.reconnect(server, self.account, RESOURCE, &mut suspended);
            let limit = self.tracker.policy.attempt_timeout;
            let result = match tokio::time::timeout(limit, attempt).await {
                Ok(result) => result,
                Err(_) => Err(ClientError::Timeout(limit.as_secs())),
            };
            match result {
                Ok((link, outcome)) => {
                    self.link = link;
                    self.on_reconnected(lost, outcome, stays_away);
                    return Ok(());
                }
                Err(error) if began.elapsed() > self.tracker.policy.give_up_timeout => {
                    self.link.jid = jid;
                    return Err(error);
                }
                Err(error) => self.tracker.record_failed_attempt(&error),
            }
            tokio::time::sleep(BACKOFF).await;
        }
    }

    /// Continues on the new connection. If the stream was not resumed, the client sends its presence and the
    /// unacknowledged messages again.
    fn on_reconnected(&mut self, lost: Instant, outcome: ResumeOutcome, stayed_away: bool) {
        RunStats::add(&self.run.stats.reconnects, 1);
        self.tracker.record_reconnect(&self.link.jid, lost, &outcome, stayed_away);
        self.disconnected_at = (!stayed_away).then_some(lost);
        let ResumeOutcome::Rejected { unsent, .. } = outcome else { return };
        self.is_new_stream = true;
        send_presence(&mut self.link);
        for stanza in unsent {
            self.link.begin_stanza().extend_from_slice(&stanza);
            self.link.end_stanza();
        }
        self.link.request_final_ack();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_begins_with_the_request() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (requested_at, last_read, expected) in
            [(None, 0, 0), (Some(59), 0, 1), (Some(10), 0, 50), (Some(10), 40, 20)]
        {
            assert_eq!(
                silence(requested_at.map(at), at(last_read), at(60)).as_secs(),
                expected,
                "{requested_at:?} {last_read}"
            );
        }
    }
}
