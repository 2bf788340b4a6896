//! The `chat` command: pairs of clients send each other messages, at a given rate or as fast as possible.

use std::io::Write;
use std::time::{Duration, Instant};

use crate::check::{SequenceTracker, StanzaTag};
use crate::element;
use crate::link::{ClientError, ClientLink};
use crate::random::SplitMix64;
use crate::run::{ClientGroup, LoadRun, progress};
use crate::send_times::{DueTimes, advance_schedule};
use crate::stats::RunStats;

/// The properties of the messages of a run, and how fast they are sent.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChatParams {
    /// The maximum number of messages in flight in one direction of one pair.
    pub(crate) window: u64,
    /// The time between two messages of one direction. `None`: as fast as possible.
    pub(crate) interval: Option<Duration>,
    /// The times between messages are random, and `interval` is their mean.
    pub(crate) is_independent: bool,
    /// The length of the message text, in bytes.
    pub(crate) body_bytes: usize,
    /// Messages are addressed to the full JID of the contact instead of its bare JID.
    pub(crate) is_to_full_jid: bool,
    /// The number of clients that write in the run. If one client of each pair is at another domain, only the other
    /// one writes. Otherwise both do.
    pub(crate) senders: u32,
}

impl ChatParams {
    /// The time from one message of a direction to the next.
    fn next_interval(&self, rng: &mut SplitMix64) -> Option<Duration> {
        let mean = self.interval?;
        Some(if self.is_independent { rng.exponential(mean) } else { mean })
    }
}

/// The text that message bodies are made of.
const FILLER: &str =
    "the quick brown fox jumps over the lazy dog and then it rests for a while in the shade ";

/// Two clients that send messages to each other.
pub(crate) struct ChatPair {
    params: ChatParams,
    accounts: [u32; 2],
    number: u32,
    links: Vec<ClientLink>,
    flows: Vec<ChatFlow>,
    body: String,
    rng: SplitMix64,
}

/// One direction of a pair. Its index is that of the sending client.
struct ChatFlow {
    sender: u32,
    to: String,
    quota: u64,
    sent: u64,
    arrivals: SequenceTracker,
    due: DueTimes,
    next_due: Instant,
    rejected: u64,
}

impl ChatPair {
    pub(crate) fn new(number: u32, first_account: u32, params: ChatParams) -> Self {
        let accounts = [first_account + 2 * number, first_account + 2 * number + 1];
        let body = FILLER.chars().cycle().take(params.body_bytes).collect();
        let rng = SplitMix64::new(0, number as usize);
        Self { params, accounts, number, links: Vec::new(), flows: Vec::new(), body, rng }
    }

    /// Puts the next messages into the output, as many as the window and the rate allow.
    fn send_due(&mut self, run: &LoadRun, now: Instant) {
        for (flow, link) in self.flows.iter_mut().zip(&mut self.links) {
            while flow.sent < flow.quota && flow.in_flight() < self.params.window {
                let interval = self.params.next_interval(&mut self.rng);
                let Some(due) = advance_schedule(&mut flow.next_due, interval, now) else {
                    break;
                };
                flow.send(link, run, due, &self.body);
            }
            if flow.sent >= flow.quota {
                link.request_final_ack();
            }
        }
    }

    /// The moment at which the rate allows the next message. `None` without a rate.
    fn next_due(&self) -> Option<Instant> {
        self.params.interval?;
        self.flows.iter().filter(|flow| flow.sent < flow.quota).map(|flow| flow.next_due).min()
    }

    /// Handles all that was read. Returns whether a message of this pair was among it.
    fn receive(&mut self, run: &LoadRun, text: &mut String) -> Result<bool, ClientError> {
        let mut is_progress = false;
        for (index, link) in self.links.iter_mut().enumerate() {
            while link.next_element(text)? {
                is_progress |= receive(&mut self.flows, index, text, run, &self.body);
            }
        }
        Ok(is_progress)
    }

    /// Returns whether no message is in flight and the server has acknowledged every stanza.
    fn is_idle(&self) -> bool {
        self.flows.iter().all(|flow| flow.in_flight() == 0)
            && self.links.iter().all(|link| link.unacknowledged() == 0)
    }

    fn is_done(&self) -> bool {
        self.flows.iter().all(|flow| flow.sent >= flow.quota) && self.is_idle()
    }
}

/// Checks one stanza. `receiver` is the index of the client that read it. Returns whether the stanza belongs to this
/// run.
fn receive(flows: &mut [ChatFlow], receiver: usize, text: &str, run: &LoadRun, body: &str) -> bool {
    RunStats::add(&run.stats.stanzas_read, 1);
    let stanza_tag = element::attribute(text, "id").and_then(StanzaTag::parse);
    let Some(stanza_tag) = stanza_tag.filter(|stanza_tag| stanza_tag.run == run.number) else { return false };
    let Some(index) = flows.iter().position(|flow| flow.sender == stanza_tag.sender) else { return false };
    let Some(flow) = flows.get_mut(index) else { return false };
    if element::attribute(text, "type") == Some("error") {
        flow.rejected += 1;
        RunStats::add(&run.stats.rejected, 1);
    } else if index == receiver || element::text(text, "body") != Some(body) {
        RunStats::add(&run.stats.corrupted, 1);
    } else {
        run.stats.record_arrival(flow.arrivals.record(stanza_tag.n, flow.sent));
        if let Some(due) = flow.due.take(stanza_tag.n) {
            run.stats.latency(due.elapsed());
        }
    }
    true
}

impl ChatFlow {
    /// The number of messages that were sent and have neither arrived nor been refused.
    fn in_flight(&self) -> u64 {
        self.arrivals.lost(self.sent).saturating_sub(self.rejected)
    }

    fn send(&mut self, link: &mut ClientLink, run: &LoadRun, due: Instant, body: &str) {
        let stanza_tag = StanzaTag { run: run.number, sender: self.sender, stream: 0, n: self.sent };
        self.sent += 1;
        self.due.push(due);
        RunStats::add(&run.stats.sent, 1);
        let to = &self.to;
        // Writing to a Vec cannot fail.
        let _ = write!(
            link.begin_stanza(),
            "<message type='chat' to='{to}' id='{stanza_tag}'><body>{body}</body>\
             <active xmlns='http://jabber.org/protocol/chatstates'/>\
             <request xmlns='urn:xmpp:receipts'/></message>"
        );
        link.end_stanza();
    }
}

impl ClientGroup for ChatPair {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for account in self.accounts {
            let mut link = run.log_in(account, Some("load")).await?;
            link.begin_stanza().extend_from_slice(b"<presence/>");
            link.end_stanza();
            link.request_final_ack();
            self.links.push(link);
        }
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let senders = u64::from(self.params.senders);
        let writing = if run.target.remote.is_some() { 1 } else { 2 };
        for (index, sender) in (0..).zip(self.accounts) {
            let number = u64::from(self.number) * writing + index;
            let other = 1 - usize::try_from(index).unwrap_or(0);
            let to = match self.links.get(other) {
                Some(link) if self.params.is_to_full_jid => link.jid.clone(),
                _ => run.target.bare_jid(self.accounts.get(other).copied().unwrap_or(sender)),
            };
            // The first messages are spread over the interval, so that the clients do not all send at the same
            // moment.
            let offset = self
                .params
                .interval
                .map_or(Duration::ZERO, |interval| interval.mul_f64(number as f64 / senders as f64));
            self.flows.push(ChatFlow {
                sender,
                to,
                quota: if index < writing { run.share(number, senders) } else { 0 },
                sent: 0,
                arrivals: SequenceTracker::default(),
                due: DueTimes::default(),
                next_due: start + offset,
                rejected: 0,
            });
        }
        let mut text = String::new();
        let mut last_progress = start;
        let timer = tokio::time::sleep(run.idle_timeout);
        tokio::pin!(timer);
        loop {
            let now = Instant::now();
            if deadline.is_some_and(|deadline| now >= deadline) {
                for flow in self.flows.iter_mut() {
                    flow.quota = flow.sent;
                }
            }
            self.send_due(run, now);
            if self.is_idle() {
                last_progress = now;
            }
            if self.is_done() || now > last_progress + run.idle_timeout {
                return Ok(());
            }
            let next = self
                .next_due()
                .unwrap_or(last_progress + run.idle_timeout)
                .min(deadline.unwrap_or(now + run.idle_timeout));
            timer.as_mut().reset((next.max(now) + Duration::from_micros(100)).into());
            tokio::select! {
                result = progress(&mut self.links) => {
                    result?;
                    if self.receive(run, &mut text)? { last_progress = Instant::now(); }
                }
                () = &mut timer => {}
            }
        }
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        RunStats::add(&run.stats.lost, self.flows.iter().map(ChatFlow::in_flight).sum());
        RunStats::add(
            &run.stats.unacknowledged,
            self.links.iter().map(|link| u64::from(link.unacknowledged())).sum(),
        );
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    fn flow(sender: u32, sent: u64, now: Instant) -> ChatFlow {
        let mut due = DueTimes::default();
        for _ in 0..sent {
            due.push(now);
        }
        ChatFlow {
            sender,
            to: String::new(),
            quota: sent,
            sent,
            arrivals: SequenceTracker::default(),
            due,
            next_due: now,
            rejected: 0,
        }
    }

    /// Clients 4 and 5 sent each other three messages. Checks the counts after client 5 reads `texts`: (received,
    /// lost, duplicates, out of order, corrupted, refused). RUN in a text stands for the run's number.
    fn check(texts: &[&str], expected: (u64, u64, u64, u64, u64, u64)) {
        let run = LoadRun::for_tests();
        let now = Instant::now();
        let mut flows = [flow(4, 3, now), flow(5, 3, now)];
        for text in texts {
            receive(&mut flows, 1, &text.replace("RUN", &format!("{:08x}", run.number)), &run, "hi");
        }
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let stats = &run.stats;
        let found = (
            load(&stats.received),
            flows[0].in_flight(),
            load(&stats.duplicates),
            load(&stats.out_of_order),
            load(&stats.corrupted),
            load(&stats.rejected),
        );
        assert_eq!(found, expected, "{texts:?}");
    }

    #[test]
    fn lost_duplicated_and_reordered_messages_are_counted() {
        let [zero, one, two] = [
            "<message id='load-RUN-4-0-0' type='chat'><body>hi</body></message>",
            "<message id='load-RUN-4-0-1' type='chat'><body>hi</body></message>",
            "<message id='load-RUN-4-0-2' type='chat'><body>hi</body></message>",
        ];
        check(&[zero, one, two], (3, 0, 0, 0, 0, 0));
        check(&[zero, two], (2, 1, 0, 0, 0, 0));
        check(&[zero, one, one, two, zero], (3, 0, 2, 0, 0, 0));
        check(&[one, zero, two], (3, 0, 0, 1, 0, 0));
        let changed = "<message id='load-RUN-4-0-1' type='chat'><body>ho</body></message>";
        check(&[zero, changed, two], (2, 1, 0, 0, 1, 0));
        let never_sent = "<message id='load-RUN-4-0-3' type='chat'><body>hi</body></message>";
        check(&[zero, one, two, never_sent], (3, 0, 0, 0, 1, 0));
        let own = "<message id='load-RUN-5-0-0' type='chat'><body>hi</body></message>";
        check(&[zero, one, two, own], (3, 0, 0, 0, 1, 0));
        let refused = "<message id='load-RUN-5-0-0' type='error'><body>hi</body></message>";
        check(&[zero, one, two, refused], (3, 0, 0, 0, 0, 1));
        let of_another_run = "<message id='load-xRUN-4-0-0' type='chat'><body>hi</body></message>";
        check(&[of_another_run, "<presence/>", zero, one, two], (3, 0, 0, 0, 0, 0));
    }

    #[test]
    fn a_refused_message_is_not_lost() {
        let run = LoadRun::for_tests();
        let mut flows = [flow(4, 1, Instant::now()), flow(5, 1, Instant::now())];
        let text = format!("<message id='load-{:08x}-4-0-0' type='error'/>", run.number);
        assert!(receive(&mut flows, 0, &text, &run, "hi"));
        assert_eq!((flows[0].in_flight(), flows[1].in_flight()), (0, 1));
    }
}
