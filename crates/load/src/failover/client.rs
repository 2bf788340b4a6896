//! One client of a failover run: it chats, loses its connection and comes back.

use parking_lot::Mutex;
use std::io::Write;
use std::time::{Duration, Instant};

use super::{Field, Flow, RESOURCE, Style};
use crate::check::{Arrival, Identity};
use crate::element;
use crate::link::{Link, LinkError};
use crate::resume::Return;
use crate::run::Run;
use crate::tally::Tally;

/// The pause between two attempts to come back.
const BACKOFF: Duration = Duration::from_millis(100);
/// How often a client looks whether the run is over, which no event signals. The clients of a large run look less
/// often: together, one of them in each `LOOK_OF_ANY`.
const LOOK: Duration = Duration::from_millis(200);
const LOOK_OF_ANY: Duration = Duration::from_micros(250);

/// One client of a pair.
pub(super) struct Client<'a> {
    pub(super) run: &'a Run,
    pub(super) field: &'a Field,
    pub(super) account: u32,
    /// The partner's bare JID. `partner` is the number of its account.
    pub(super) to: String,
    pub(super) partner: u32,
    pub(super) sends: &'a Mutex<Flow>,
    pub(super) receives: &'a Mutex<Flow>,
    pub(super) style: Style,
    pub(super) next_due: Instant,
    pub(super) quota: u64,
    pub(super) deadline: Option<Instant>,
    pub(super) link: Link,
    /// When the client asked for the acknowledgement that it still waits for.
    pub(super) asked: Option<Instant>,
    /// The client's first stream ended and could not be resumed. Messages may arrive again if the client received
    /// them on the first stream and could not acknowledge them.
    pub(super) is_afresh: bool,
    /// When the client lost its connection. `None` once all stanzas sent before the loss are acknowledged.
    pub(super) returning: Option<Instant>,
}

/// Sends the initial presence and asks for an acknowledgement of it.
pub(super) fn send_presence(link: &mut Link) {
    link.stanza().extend_from_slice(b"<presence/>");
    link.stanza_done();
    link.ask_for_the_rest();
}

/// How long a client has waited for an acknowledgement without reading anything. The time before it asked does not
/// count: a client that seldom gets a message reads nothing for minutes.
fn silence(asked: Option<Instant>, last_read: Instant, now: Instant) -> Duration {
    asked.map_or(Duration::ZERO, |asked| now.saturating_duration_since(asked.max(last_read)))
}

impl Client<'_> {
    /// Chats until the quota is reached and all messages have arrived. After each loss of its connection the client
    /// comes back.
    pub(super) async fn work(&mut self) -> Result<(), LinkError> {
        let result = loop {
            match self.chat().await {
                Ok(()) => break Ok(()),
                Err(error) => {
                    if let Err(error) = self.come_back(&error).await {
                        break Err(error);
                    }
                }
            }
        };
        self.sends.lock().is_over = true;
        result
    }

    /// Chats until all is done. Fails if the connection is lost.
    async fn chat(&mut self) -> Result<(), LinkError> {
        let mut text = String::new();
        let mut last_read = Instant::now();
        let mut last_progress = last_read;
        loop {
            let now = Instant::now();
            if self.field.is_over() || self.deadline.is_some_and(|deadline| now >= deadline) {
                self.quota = 0;
            }
            self.send_due(now);
            let is_done = self.check_done();
            self.note_acknowledgement(now);
            if is_done || now > last_progress + self.run.patience {
                return Ok(());
            }
            if silence(self.asked, last_read, now) > self.field.plan.silence {
                return Err(LinkError::Silent(self.field.plan.silence.as_secs()));
            }
            match tokio::time::timeout_at(self.wake(now).into(), self.link.progress()).await {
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

    /// When the client must go on if it reads nothing. A message that is overdue waits for an acknowledgement.
    fn wake(&self, now: Instant) -> Instant {
        let look = now + LOOK.max(LOOK_OF_ANY * self.style.clients);
        if self.next_due > now { look.min(self.next_due) } else { look }
    }

    /// Measures the time between a request for an acknowledgement and the answer on the same connection.
    fn note_acknowledgement(&mut self, now: Instant) {
        if self.link.is_ack_awaited() {
            self.asked.get_or_insert(now);
        } else if let Some(asked) = self.asked.take() {
            self.field.acknowledged(asked);
        }
    }

    /// Returns whether neither client of the pair sends any more messages.
    fn is_over(&self) -> bool {
        self.sends.lock().sent >= self.quota && self.receives.lock().is_over
    }

    /// Returns whether this client has nothing to send and waits for nothing, and all other clients as well.
    fn check_done(&mut self) -> bool {
        let is_all_sent = self.sends.lock().sent >= self.quota;
        if is_all_sent {
            self.link.ask_for_the_rest();
        }
        let is_all_acknowledged = self.link.unacknowledged() == 0;
        let mut sends = self.sends.lock();
        sends.is_over |= is_all_sent && is_all_acknowledged;
        let is_over = sends.is_over;
        drop(sends);
        let receives = self.receives.lock();
        let is_done = is_over && receives.is_over && receives.under_way() == 0;
        drop(receives);
        self.field.are_all_done(&self.link.jid, is_done)
    }

    /// Puts the next messages into the output, as many as the window and the rate allow.
    fn send_due(&mut self, now: Instant) {
        let mut flow = self.sends.lock();
        while flow.sent < self.quota && self.next_due <= now && self.link.unacknowledged() < self.style.window
        {
            let n = flow.sent;
            flow.sent += 1;
            flow.due.push(self.next_due);
            self.next_due += self.style.interval;
            Tally::add(&self.run.tally.sent, 1);
            let identity = Identity { run: self.run.number, sender: self.account, stream: 0, n };
            let origin = if self.style.has_origin_ids {
                format!("<origin-id xmlns='urn:xmpp:sid:0' id='{identity}'/>")
            } else {
                String::new()
            };
            // Writing to a Vec cannot fail.
            let _ = write!(
                self.link.stanza(),
                "<message type='chat' to='{}' id='{identity}'><body>on it goes</body>{origin}</message>",
                self.to
            );
            self.link.stanza_done();
        }
    }

    /// Handles all that was read. Returns whether it was progress: a message of this run or an acknowledgement.
    fn receive(&mut self, text: &mut String) -> Result<bool, LinkError> {
        let unacknowledged = self.link.unacknowledged();
        let mut is_progress = false;
        while self.link.next_element(text)? {
            is_progress |= self.take(text);
        }
        if self.link.unacknowledged() == 0
            && let Some(lost) = self.returning.take()
        {
            self.field.settled(lost);
        }
        Ok(is_progress || self.link.unacknowledged() != unacknowledged)
    }

    /// Checks one stanza. Returns whether it was a message of this run.
    fn take(&mut self, text: &str) -> bool {
        let tally = &self.run.tally;
        Tally::add(&tally.stanzas_read, 1);
        let kind = element::attribute(text, "type");
        self.field.reads(&self.link.jid, text);
        let identity = element::attribute(text, "id").and_then(Identity::parse);
        let Some(identity) = identity.filter(|identity| identity.run == self.run.number) else {
            return false;
        };
        if kind == Some("error") && identity.sender == self.account {
            self.sends.lock().refused += 1;
            Tally::add(&tally.refused, 1);
        } else if identity.sender != self.partner {
            Tally::add(&tally.corrupted, 1);
        } else {
            let mut flow = self.receives.lock();
            let sent = flow.sent;
            match flow.arrivals.note(identity.n, sent) {
                // The client received the message on its first stream, but that stream ended before the client could
                // acknowledge it (XEP-0198 5: a failed resumption).
                Arrival::Doubled if self.is_afresh && element::descendant(text, "delay").is_some() => {
                    self.field.repeated();
                }
                arrival => tally.arrival(arrival),
            }
            if let Some(due) = flow.due.take(identity.n) {
                tally.latency(due.elapsed());
            }
        }
        true
    }

    /// Connects again after the connection was lost. The client tries the other servers in turn.
    async fn come_back(&mut self, error: &LinkError) -> Result<(), LinkError> {
        let lost = Instant::now();
        self.asked = None;
        Tally::add(&self.run.tally.lost_connections, 1);
        let stays_away = self.field.lost(&self.link.jid, self.account, error, lost);
        while stays_away && lost.elapsed() < self.field.plan.away && !self.field.is_told(&self.link.jid) {
            tokio::time::sleep(BACKOFF).await;
        }
        let (began, target) = (Instant::now(), &self.run.target);
        let jid = self.link.jid.clone();
        let mut suspended = self.link.suspend();
        let mut server = target.home(self.account);
        loop {
            server = (server + 1) % target.servers.len();
            let coming = target.come_back(server, self.account, RESOURCE, &mut suspended);
            let limit = self.field.plan.attempt;
            let result = match tokio::time::timeout(limit, coming).await {
                Ok(result) => result,
                Err(_) => Err(LinkError::Timeout(limit.as_secs())),
            };
            match result {
                Ok((link, how)) => {
                    self.link = link;
                    self.returned(lost, how, stays_away);
                    return Ok(());
                }
                Err(error) if began.elapsed() > self.field.plan.give_up => {
                    self.link.jid = jid;
                    return Err(error);
                }
                Err(error) => self.field.attempt_failed(&error),
            }
            tokio::time::sleep(BACKOFF).await;
        }
    }

    /// Goes on with the next connection. If the stream was not resumed, the client sends its presence and the
    /// unacknowledged messages again.
    fn returned(&mut self, lost: Instant, how: Return, stayed_away: bool) {
        Tally::add(&self.run.tally.came_back, 1);
        self.field.returned(&self.link.jid, lost, &how, stayed_away);
        self.returning = (!stayed_away).then_some(lost);
        let Return::Refused { unsent, .. } = how else { return };
        self.is_afresh = true;
        send_presence(&mut self.link);
        for stanza in unsent {
            self.link.stanza().extend_from_slice(&stanza);
            self.link.stanza_done();
        }
        self.link.ask_for_the_rest();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_begins_with_the_request() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for (asked, last_read, expected) in
            [(None, 0, 0), (Some(59), 0, 1), (Some(10), 0, 50), (Some(10), 40, 20)]
        {
            assert_eq!(
                silence(asked.map(at), at(last_read), at(60)).as_secs(),
                expected,
                "{asked:?} {last_read}"
            );
        }
    }
}
