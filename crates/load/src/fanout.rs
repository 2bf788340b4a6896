//! Groups of clients in which each stanza reaches all members: changes of presence, messages in a room, or items of a
//! node.

use std::collections::VecDeque;
use std::future::Future;
use std::time::{Duration, Instant};

use crate::check::{ArrivalOrder, SequenceTracker, StanzaTag};
use crate::element;
use crate::link::{ClientError, ClientLink};
use crate::mesh::ContactMesh;
use crate::run::{ClientGroup, LoadRun, progress};
use crate::send_times::advance_schedule;
use crate::stats::RunStats;

/// A way to send a stanza to all clients of a group.
pub(crate) trait FanoutChannel: Send + 'static {
    /// True if the sender also gets its own stanza, which is then checked.
    const REACHES_SENDER: bool;

    /// The number of clients in the group that send. These are the first ones.
    fn senders(&self, clients: u32) -> u32 {
        clients
    }

    /// The number of streams of each sender. It sends on them in turn. The order of stanzas is checked within each
    /// stream.
    fn streams(&self) -> u32 {
        1
    }

    /// Logs the clients in, and prepares them to receive the group's stanzas.
    fn set_up(
        &mut self,
        mesh: &mut ContactMesh,
        run: &LoadRun,
    ) -> impl Future<Output = Result<(), ClientError>> + Send;

    /// Writes a stanza with this identity.
    fn write(&self, stanza_tag: StanzaTag, out: &mut Vec<u8>);

    /// The identity in a stanza that a client has read.
    fn identity(text: &str) -> Option<StanzaTag>;
}

/// The speed at which the senders of a run send.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SendRate {
    /// The number of stanzas of one sender that may be in flight.
    pub(crate) window: u64,
    /// The time between two stanzas of one sender. `None` means as fast as possible.
    pub(crate) interval: Option<Duration>,
    /// The number of senders in the run.
    pub(crate) senders: u32,
}

/// A group of clients, and the stanzas of each of its senders.
pub(crate) struct FanoutGroup<M> {
    channel: M,
    mesh: ContactMesh,
    rate: SendRate,
    /// The index of the group's first sender among all senders of the run.
    index: u32,
    senders: Vec<FanoutSender>,
}

/// The stanzas of one sender, and their arrival at the other clients.
struct FanoutSender {
    account: u32,
    quota: u64,
    sent: u64,
    /// The arrivals, by client and stream.
    arrivals: Vec<Vec<SequenceTracker>>,
    /// The number of stanzas that each client has received.
    received: Vec<u64>,
    /// The sender's own index, if it does not get its own stanzas.
    own: Option<usize>,
    /// For each stanza from number `first_due` on: when it was due, and how many clients have not received it yet.
    due: VecDeque<(Instant, usize)>,
    first_due: u64,
    next_due: Instant,
}

impl<M: FanoutChannel> FanoutGroup<M> {
    pub(crate) fn new(channel: M, mesh: ContactMesh, rate: SendRate, index: u32) -> Self {
        Self { channel, mesh, rate, index, senders: Vec::new() }
    }

    fn send_due(&mut self, run: &LoadRun, now: Instant) {
        for (sender, link) in self.senders.iter_mut().zip(&mut self.mesh.links) {
            while sender.sent < sender.quota && sender.in_flight() < self.rate.window {
                let Some(due) = advance_schedule(&mut sender.next_due, self.rate.interval, now) else {
                    break;
                };
                let identity = sender.send(run, due);
                self.channel.write(identity, link.begin_stanza());
                link.end_stanza();
            }
            if sender.sent >= sender.quota {
                link.request_final_ack();
            }
        }
    }

    fn next_due(&self) -> Option<Instant> {
        self.rate.interval?;
        self.senders.iter().filter(|sender| sender.sent < sender.quota).map(|sender| sender.next_due).min()
    }

    fn receive(&mut self, run: &LoadRun, text: &mut String) -> Result<bool, ClientError> {
        let mut is_progress = false;
        for (index, link) in self.mesh.links.iter_mut().enumerate() {
            while link.next_element(text)? {
                is_progress |= receive::<M>(&mut self.senders, index, text, run);
            }
        }
        Ok(is_progress)
    }

    fn is_idle(&self) -> bool {
        self.senders.iter().all(|sender| sender.in_flight() == 0)
            && self.mesh.links.iter().all(|link| link.unacknowledged() == 0)
    }

    fn is_done(&self) -> bool {
        self.senders.iter().all(|sender| sender.sent >= sender.quota) && self.is_idle()
    }

    fn begin(&mut self, run: &LoadRun, start: Instant) {
        let SendRate { interval, senders, .. } = self.rate;
        let clients = self.mesh.links.len();
        for (index, account) in (0..self.channel.senders(self.mesh.size)).zip(self.mesh.accounts()) {
            let number = self.index + index;
            let part = f64::from(number) / f64::from(senders.max(1));
            let streams = || (0..self.channel.streams()).map(|_| SequenceTracker::default()).collect();
            self.senders.push(FanoutSender {
                account,
                quota: run.share(number.into(), senders.into()),
                sent: 0,
                arrivals: (0..clients).map(|_| streams()).collect(),
                received: vec![0; clients],
                own: if M::REACHES_SENDER { None } else { usize::try_from(index).ok() },
                due: VecDeque::new(),
                first_due: 0,
                next_due: start + interval.map_or(Duration::ZERO, |interval| interval.mul_f64(part)),
            });
        }
    }
}

/// Checks a stanza that the client with this index has read. Returns whether it belongs to this run.
fn receive<M: FanoutChannel>(
    senders: &mut [FanoutSender],
    receiver: usize,
    text: &str,
    run: &LoadRun,
) -> bool {
    RunStats::add(&run.stats.stanzas_read, 1);
    if element::name(text) != "presence" && element::attribute(text, "type") == Some("error") {
        RunStats::add(&run.stats.rejected, 1);
        return false;
    }
    let identity = M::identity(text).filter(|identity| identity.run == run.number);
    let Some(identity) = identity else { return false };
    let Some(sender) = senders.iter_mut().find(|sender| sender.account == identity.sender) else {
        RunStats::add(&run.stats.corrupted, 1);
        return true;
    };
    if sender.own == Some(receiver) {
        return false;
    }
    sender.record_arrival(receiver, identity, run);
    true
}

impl FanoutSender {
    /// The number of stanzas that have not arrived yet, for each client that gets them.
    fn missing(&self) -> impl Iterator<Item = u64> {
        let others = self.received.iter().enumerate().filter(move |(index, _)| Some(*index) != self.own);
        others.map(move |(_, received)| self.sent.saturating_sub(*received))
    }

    /// The number of stanzas that have not reached all clients yet.
    fn in_flight(&self) -> u64 {
        self.missing().max().unwrap_or(0)
    }

    fn streams(&self) -> u64 {
        self.arrivals.first().map_or(1, |streams| streams.len() as u64).max(1)
    }

    /// Counts the next stanza as sent, and returns its identity.
    fn send(&mut self, run: &LoadRun, due: Instant) -> StanzaTag {
        let streams = self.streams();
        let stream = u32::try_from(self.sent % streams).unwrap_or(0);
        let stanza_tag = StanzaTag { run: run.number, sender: self.account, stream, n: self.sent / streams };
        self.sent += 1;
        self.due.push_back((due, self.arrivals.len() - usize::from(self.own.is_some())));
        RunStats::add(&run.stats.sent, 1);
        stanza_tag
    }

    fn record_arrival(&mut self, receiver: usize, StanzaTag { stream, n, .. }: StanzaTag, run: &LoadRun) {
        let streams = self.streams();
        // The number of stanzas that were sent on this stream.
        let sent = (self.sent + streams - 1).saturating_sub(stream.into()) / streams;
        let of_receiver = self.arrivals.get_mut(receiver);
        let arrivals = usize::try_from(stream).ok().and_then(|stream| of_receiver?.get_mut(stream));
        let arrival = arrivals.map_or(ArrivalOrder::NeverSent, |arrivals| arrivals.record(n, sent));
        run.stats.record_arrival(arrival);
        if let (ArrivalOrder::InOrder | ArrivalOrder::OutOfOrder, Some(received)) =
            (arrival, self.received.get_mut(receiver))
        {
            *received += 1;
            self.record_latency(n * streams + u64::from(stream), run);
        }
    }

    fn record_latency(&mut self, number: u64, run: &LoadRun) {
        let index = number.checked_sub(self.first_due).and_then(|at| usize::try_from(at).ok());
        if let Some((due, waiting)) = index.and_then(|at| self.due.get_mut(at)) {
            *waiting = waiting.saturating_sub(1);
            run.stats.latency(due.elapsed());
        }
        while let Some((_, 0)) = self.due.front() {
            self.due.pop_front();
            self.first_due += 1;
        }
    }
}

impl<M: FanoutChannel> ClientGroup for FanoutGroup<M> {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        self.channel.set_up(&mut self.mesh, run).await
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        self.begin(run, start);
        let mut text = String::new();
        let mut last_progress = start;
        let timer = tokio::time::sleep(run.idle_timeout);
        tokio::pin!(timer);
        loop {
            let now = Instant::now();
            if deadline.is_some_and(|deadline| now >= deadline) {
                for sender in self.senders.iter_mut() {
                    sender.quota = sender.sent;
                }
            }
            if self.is_idle() {
                last_progress = now;
            }
            self.send_due(run, now);
            if self.is_done() || now > last_progress + run.idle_timeout {
                return Ok(());
            }
            let stalled = last_progress + run.idle_timeout;
            let next = self.next_due().unwrap_or(stalled).min(deadline.unwrap_or(stalled));
            timer.as_mut().reset((next.max(now) + Duration::from_micros(100)).into());
            tokio::select! {
                result = progress(&mut self.mesh.links) => {
                    result?;
                    if self.receive(run, &mut text)? { last_progress = Instant::now(); }
                }
                () = &mut timer => {}
            }
        }
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        RunStats::add(&run.stats.lost, self.senders.iter().flat_map(FanoutSender::missing).sum());
        let unacknowledged = self.mesh.links.iter().map(|link| u64::from(link.unacknowledged()));
        RunStats::add(&run.stats.unacknowledged, unacknowledged.sum());
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.mesh.links
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// Client 0 sends five stanzas on two streams to two clients. `arrived` are the ones that arrive, as (client,
    /// stream, n). `expected` has the counts (received, lost, duplicates, out of order, corrupted).
    fn check(own: Option<usize>, arrived: &[(usize, u32, u64)], expected: (u64, u64, u64, u64, u64)) {
        let run = LoadRun::for_tests();
        let now = Instant::now();
        let mut sender = FanoutSender {
            account: 0,
            quota: 5,
            sent: 0,
            arrivals: (0..2).map(|_| vec![SequenceTracker::default(), SequenceTracker::default()]).collect(),
            received: vec![0; 2],
            own,
            due: VecDeque::new(),
            first_due: 0,
            next_due: now,
        };
        let sent: Vec<_> = (0..5).map(|_| sender.send(&run, now)).map(|i| (i.stream, i.n)).collect();
        assert_eq!(sent, [(0, 0), (1, 0), (0, 1), (1, 1), (0, 2)]);
        for &(receiver, stream, n) in arrived {
            sender.record_arrival(receiver, StanzaTag { run: run.number, sender: 0, stream, n }, &run);
        }
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let stats = &run.stats;
        let found = (
            load(&stats.received),
            sender.in_flight(),
            load(&stats.duplicates),
            load(&stats.out_of_order),
            load(&stats.corrupted),
        );
        assert_eq!(found, expected, "{arrived:?}");
    }

    #[test]
    fn each_stream_has_its_own_order() {
        let all = |client| [(client, 1, 0), (client, 0, 0), (client, 0, 1), (client, 0, 2), (client, 1, 1)];
        check(None, &[all(0), all(1)].concat(), (10, 0, 0, 0, 0));
        check(Some(0), &all(1), (5, 0, 0, 0, 0));
        check(None, &all(1), (5, 5, 0, 0, 0));
        check(Some(0), &[(1, 0, 1), (1, 0, 0), (1, 0, 0)], (2, 3, 1, 1, 0));
        check(Some(0), &[(1, 1, 2), (1, 2, 0), (9, 0, 0)], (0, 5, 0, 0, 3));
    }
}
