//! Clients that only listen to one room or node, which somebody else feeds.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;

use crate::check::{ArrivalOrder, SequenceTracker};
use crate::element::{self, escape};
use crate::link::{ClientError, ClientLink};
use crate::resume::ResumeOutcome;
use crate::room::TargetRoom;
use crate::run::{ClientGroup, LoadRun};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::target::{ResumptionPolicy, expect_result};

/// The pause between two attempts to reconnect.
const BACKOFF: Duration = Duration::from_millis(500);

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct AudienceArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Address of the room, or of the node's service
    #[arg(long, value_name = "ADDRESS")]
    from: String,
    /// Name of the node
    #[arg(long)]
    node: Option<String>,
    /// Number of messages or items that each client expects
    #[arg(long)]
    items: u64,
}

/// One client.
struct AudienceClient {
    options: Arc<AudienceArgs>,
    account: u32,
    links: Vec<ClientLink>,
    arrivals: SequenceTracker,
    /// True if its first stream could not be resumed, so that unacknowledged messages are delivered again.
    is_new_stream: bool,
}

impl AudienceArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let options = Arc::new(self);
        let CommonArgs { first, clients, .. } = options.common;
        let target = options.common.resuming_target(ResumptionPolicy {
            seconds: 300,
            stay_away: 0,
            away_seconds: 0,
        })?;
        let client = |account| AudienceClient {
            options: Arc::clone(&options),
            account,
            links: Vec::new(),
            arrivals: SequenceTracker::default(),
            is_new_stream: false,
        };
        let all = (first..first.saturating_add(clients)).map(client).collect();
        crate::measure_at("audience", target, &options.common, all, "delivery").await
    }
}

impl AudienceClient {
    /// Connects again after the connection was lost. The client tries the other servers in turn.
    async fn reconnect(&mut self, run: &LoadRun, mut lost: ClientLink) -> Result<ClientLink, ClientError> {
        RunStats::add(&run.stats.lost_connections, 1);
        let began = Instant::now();
        let mut suspended = lost.suspend();
        let mut server = run.target.home_server(self.account);
        let _permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        loop {
            server = (server + 1) % run.target.servers.len();
            match run.target.reconnect(server, self.account, "load", &mut suspended).await {
                Ok((mut link, how)) => {
                    RunStats::add(&run.stats.reconnects, 1);
                    if matches!(how, ResumeOutcome::Rejected { .. }) {
                        self.is_new_stream = true;
                        link.begin_stanza().extend_from_slice(b"<presence/>");
                        link.end_stanza();
                    }
                    return Ok(link);
                }
                Err(error) if began.elapsed() > run.idle_timeout => return Err(error),
                Err(_) => tokio::time::sleep(BACKOFF).await,
            }
        }
    }
}

impl ClientGroup for AudienceClient {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let _permit = run.logins.acquire().await.map_err(|_| ClientError::Closed)?;
        let mut link = run.log_in_now(self.account, Some("load")).await?;
        link.begin_stanza().extend_from_slice(b"<presence/>");
        link.end_stanza();
        let AudienceArgs { from, node, .. } = &*self.options;
        if let Some(node) = node {
            let _ = write!(
                link.begin_stanza(),
                "<iq type='set' id='subscribe' to='{from}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
                 <subscribe node='{}' jid='{}'/></pubsub></iq>",
                escape(node),
                run.target.bare_jid(self.account)
            );
            link.end_stanza();
            expect_result(&mut link, "subscribing", &mut String::new()).await?;
        } else {
            TargetRoom(from.clone()).enter(&mut link, &format!("n{}", self.account), "").await?;
        }
        self.links.push(link);
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let items = self.options.items;
        let mut text = String::new();
        let mut link = self.links.pop().ok_or(ClientError::Closed)?;
        RunStats::add(&run.stats.sent, items);
        while self.arrivals.lost(items) > 0 {
            let Ok(read) = tokio::time::timeout(run.idle_timeout, link.read_element(&mut text)).await else {
                break;
            };
            if read.is_err() {
                link = self.reconnect(run, link).await?;
            } else if let Some(number) =
                element::text(&text, "numbered").and_then(|digits| digits.parse().ok())
            {
                match self.arrivals.record(number, items) {
                    ArrivalOrder::Duplicate
                        if self.is_new_stream && element::descendant(&text, "delay").is_some() => {}
                    arrival => run.stats.record_arrival(arrival),
                }
            }
        }
        self.links.push(link);
        Ok(())
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        RunStats::add(&run.stats.lost, self.arrivals.lost(self.options.items));
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}
