//! The `failover` command: clients chat while a member of the cluster is stopped or cut off. A client that loses its
//! connection comes back at another server. There it resumes its stream (XEP-0198 5), or sends again the messages
//! that the server has not received. At the end each message must have arrived once and in order, wherever its two
//! clients were connected.

mod client;
mod field;
mod outcome;

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::check::Arrivals;
use crate::due::Due;
use crate::link::{Link, LinkError};
use crate::run::{Group, Run};
use crate::tally::Tally;

use client::Client;
pub(crate) use field::{Field, Plan};
pub(crate) use outcome::Outcome;

/// The resource that each client binds.
const RESOURCE: &str = "load";

/// The properties of the chat.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Style {
    /// The most messages of one client that may be unacknowledged.
    pub(crate) window: u32,
    /// The time between two messages of one client.
    pub(crate) interval: Duration,
    /// The number of clients in the run.
    pub(crate) clients: u32,
    /// Messages have an origin ID (XEP-0359), by which a server recognises a message that is sent again.
    pub(crate) has_origin_ids: bool,
}

/// Two clients that chat. Each runs on its own, so one goes on while the other has no connection.
pub(crate) struct Pair {
    number: u32,
    accounts: [u32; 2],
    style: Style,
    field: Arc<Field>,
    links: Vec<Link>,
    flows: [Mutex<Flow>; 2],
}

/// One direction of a pair: the messages that the sender sent, and those that arrived.
#[derive(Debug, Default)]
struct Flow {
    sent: u64,
    arrivals: Arrivals,
    due: Due,
    /// The number of messages that came back as errors.
    refused: u64,
    /// The sender sends no more messages.
    is_over: bool,
}

impl Flow {
    /// The number of messages that were sent and have neither arrived nor been refused.
    fn under_way(&self) -> u64 {
        self.arrivals.lost(self.sent).saturating_sub(self.refused)
    }
}

impl Pair {
    pub(crate) fn new(number: u32, first_account: u32, style: Style, field: Arc<Field>) -> Self {
        let accounts = [first_account + 2 * number, first_account + 2 * number + 1];
        Self { number, accounts, style, field, links: Vec::new(), flows: Default::default() }
    }
}

impl Group for Pair {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        // One turn for both. Otherwise the first client would answer nothing while thousands of others log in.
        let _turn = run.logins.acquire().await.map_err(|_| LinkError::Closed)?;
        for account in self.accounts {
            let mut link = run.log_in_now(account, Some(RESOURCE)).await?;
            if !link.is_resumable() {
                let answer = "it does not let streams be resumed".to_owned();
                return Err(LinkError::Refused { stage: "stream management", answer });
            }
            let contacts = crate::mesh::contacts(&mut link).await?;
            self.field.knows(&link.jid, &contacts);
            client::send_presence(&mut link);
            self.links.push(link);
        }
        Ok(())
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        let start = Instant::now();
        let deadline = run.deadline(start);
        let ([first, second], [to_second, to_first]) = (self.accounts, &self.flows);
        let links = std::mem::take(&mut self.links);
        let mut clients: Vec<_> = links
            .into_iter()
            .zip([(first, second, to_second, to_first), (second, first, to_first, to_second)])
            .zip(self.number * 2..)
            .map(|((link, (account, partner, sends, receives)), number)| {
                // The first messages are spread over the interval, so that the clients do not all send at the same
                // moment.
                let part = f64::from(number) / f64::from(self.style.clients);
                Client {
                    run,
                    field: &self.field,
                    account,
                    to: run.target.bare_jid(partner),
                    partner,
                    sends,
                    receives,
                    style: self.style,
                    next_due: start + self.style.interval.mul_f64(part),
                    quota: run.share(number.into(), self.style.clients.into()),
                    deadline,
                    link,
                    asked: None,
                    is_afresh: false,
                    returning: None,
                }
            })
            .collect();
        let [first, second] = clients.as_mut_slice() else { return Err(LinkError::Closed) };
        let results: (Result<_, _>, Result<_, _>) = tokio::join!(first.work(), second.work());
        self.links = clients.into_iter().map(|client| client.link).collect();
        results.0.and(results.1)
    }

    fn settle_accounts(&mut self, run: &Run) {
        for ((flow, from), to) in self.flows.iter().zip(self.accounts).zip(self.accounts.iter().rev()) {
            let flow = flow.lock();
            if flow.under_way() > 0 {
                Tally::add(&run.tally.lost, flow.under_way());
                let (from, to) = (run.target.bare_jid(from), run.target.bare_jid(*to));
                self.field.missed(&from, &to, flow.arrivals.missing(flow.sent));
            }
        }
        let unacknowledged = self.links.iter().map(|link| u64::from(link.unacknowledged()));
        Tally::add(&run.tally.unacknowledged, unacknowledged.sum());
    }

    fn witness(&self) -> impl FnMut(&str, &str) + Send + use<> {
        let field = self.field.clone();
        move |jid: &str, text: &str| field.reads(jid, text)
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.links
    }
}
