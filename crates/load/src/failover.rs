//! The `failover` command: clients chat while a member of the cluster is stopped or cut off. A client that loses its
//! connection reconnects at another server. There it resumes its stream (XEP-0198 5), or sends again the messages
//! that the server has not received. At the end each message must have arrived once and in order, wherever its two
//! clients were connected.

mod client;
mod outcome;
mod tracker;

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::check::SequenceTracker;
use crate::link::{ClientError, ClientLink};
use crate::run::{ClientGroup, LoadRun};
use crate::send_times::DueTimes;
use crate::stats::RunStats;

use client::FailoverClient;
pub(crate) use outcome::FailoverReport;
pub(crate) use tracker::{FailoverTracker, ReconnectPolicy};

/// The resource that each client binds.
const RESOURCE: &str = "load";

/// The properties of the chat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailoverChatParams {
    /// The maximum number of unacknowledged messages of one client.
    pub(crate) window: u32,
    /// The time between two messages of one client.
    pub(crate) interval: Duration,
    /// The number of clients in the run.
    pub(crate) clients: u32,
    /// Messages have an origin ID (XEP-0359), by which a server recognises a message that is sent again.
    pub(crate) has_origin_ids: bool,
}

/// Two clients that chat. Each runs on its own, so one continues while the other has no connection.
pub(crate) struct FailoverPair {
    number: u32,
    accounts: [u32; 2],
    params: FailoverChatParams,
    tracker: Arc<FailoverTracker>,
    links: Vec<ClientLink>,
    flows: [Mutex<FailoverFlow>; 2],
}

/// One direction of a pair: the messages that the sender sent, and those that arrived.
#[derive(Debug, Default)]
struct FailoverFlow {
    sent: u64,
    arrivals: SequenceTracker,
    due: DueTimes,
    /// The number of messages that came back as errors.
    rejected: u64,
    /// The sender sends no more messages.
    is_finished: bool,
}

impl FailoverFlow {
    /// The number of messages that were sent and have neither arrived nor been refused.
    fn in_flight(&self) -> u64 {
        self.arrivals.lost(self.sent).saturating_sub(self.rejected)
    }
}

impl FailoverPair {
    pub(crate) fn new(
        number: u32,
        first_account: u32,
        params: FailoverChatParams,
        tracker: Arc<FailoverTracker>,
    ) -> Self {
        let accounts = [first_account + 2 * number, first_account + 2 * number + 1];
        Self { number, accounts, params, tracker, links: Vec::new(), flows: Default::default() }
    }
}

impl ClientGroup for FailoverPair {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        // One permit for both. Otherwise the first client would not respond while thousands of others log in.
        let _permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        for account in self.accounts {
            let mut link = run.log_in_now(account, Some(RESOURCE)).await?;
            if !link.is_resumable() {
                let response = "it does not support stream resumption".to_owned();
                return Err(ClientError::Rejected { stage: "stream management", response });
            }
            let contacts = crate::mesh::contacts(&mut link).await?;
            self.tracker.register_client(&link.jid, &contacts);
            client::send_presence(&mut link);
            self.links.push(link);
        }
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let [first, second] = self.accounts;
        let [to_second, to_first] = &self.flows;
        let links = std::mem::take(&mut self.links);
        let mut clients: Vec<_> = links
            .into_iter()
            .zip([(first, second, to_second, to_first), (second, first, to_first, to_second)])
            .zip(self.number * 2..)
            .map(|((link, (account, partner, outgoing, incoming)), number)| {
                // The first messages are spread over the interval, so that the clients do not all send at the same
                // moment.
                let part = f64::from(number) / f64::from(self.params.clients);
                FailoverClient {
                    run,
                    tracker: &self.tracker,
                    account,
                    to: run.target.bare_jid(partner),
                    partner,
                    outgoing,
                    incoming,
                    params: self.params,
                    next_due: start + self.params.interval.mul_f64(part),
                    quota: run.share(number.into(), self.params.clients.into()),
                    deadline,
                    link,
                    ack_requested_at: None,
                    is_new_stream: false,
                    disconnected_at: None,
                }
            })
            .collect();
        let [first, second] = clients.as_mut_slice() else { return Err(ClientError::Closed) };
        let results: (Result<_, _>, Result<_, _>) = tokio::join!(first.work(), second.work());
        self.links = clients.into_iter().map(|client| client.link).collect();
        results.0.and(results.1)
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        for ((flow, from), to) in self.flows.iter().zip(self.accounts).zip(self.accounts.iter().rev()) {
            let flow = flow.lock();
            if flow.in_flight() > 0 {
                RunStats::add(&run.stats.lost, flow.in_flight());
                let from = run.target.bare_jid(from);
                let to = run.target.bare_jid(*to);
                self.tracker.record_missed(&from, &to, flow.arrivals.missing(flow.sent));
            }
        }
        let unacknowledged = self.links.iter().map(|link| u64::from(link.unacknowledged()));
        RunStats::add(&run.stats.unacknowledged, unacknowledged.sum());
    }

    fn stanza_observer(&self) -> impl FnMut(&str, &str) + Send + use<> {
        let tracker = self.tracker.clone();
        move |jid: &str, text: &str| tracker.record_presence(jid, text)
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}
