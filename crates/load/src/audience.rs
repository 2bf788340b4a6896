//! Clients that only listen to one room or node, which somebody else feeds.

use std::io::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use clap::Args;

use crate::check::{Arrival, Arrivals};
use crate::common::Common;
use crate::element::{self, escape};
use crate::link::{Link, LinkError};
use crate::resume::Return;
use crate::room::Room;
use crate::run::{Group, Run};
use crate::tally::Tally;
use crate::target::{Resumption, expect_result};

/// The pause between two attempts to come back.
const BACKOFF: Duration = Duration::from_millis(500);

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: Common,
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
struct Listener {
    options: Arc<Options>,
    account: u32,
    links: Vec<Link>,
    arrivals: Arrivals,
    /// Its first stream could not be resumed, so what it had not acknowledged comes again.
    is_afresh: bool,
}

impl Options {
    pub(crate) async fn play(self) -> Result<bool, String> {
        let options = Arc::new(self);
        let Common { first, clients, .. } = options.common;
        let target =
            options.common.resuming_target(Resumption { seconds: 300, stay_away: 0, away_seconds: 0 })?;
        let listener = |account| Listener {
            options: Arc::clone(&options),
            account,
            links: Vec::new(),
            arrivals: Arrivals::default(),
            is_afresh: false,
        };
        let all = (first..first.saturating_add(clients)).map(listener).collect();
        crate::measure_at("audience", target, &options.common, all, "delivery").await
    }
}

impl Listener {
    /// Connects again after the connection was lost. The client tries the other servers in turn.
    async fn come_back(&mut self, run: &Run, mut lost: Link) -> Result<Link, LinkError> {
        Tally::add(&run.tally.lost_connections, 1);
        let (began, mut suspended, mut server) =
            (Instant::now(), lost.suspend(), run.target.home(self.account));
        let _turn = run.logins.acquire().await.map_err(|_| LinkError::Closed)?;
        loop {
            server = (server + 1) % run.target.servers.len();
            match run.target.come_back(server, self.account, "load", &mut suspended).await {
                Ok((mut link, how)) => {
                    Tally::add(&run.tally.came_back, 1);
                    if matches!(how, Return::Refused { .. }) {
                        self.is_afresh = true;
                        link.stanza().extend_from_slice(b"<presence/>");
                        link.stanza_done();
                    }
                    return Ok(link);
                }
                Err(error) if began.elapsed() > run.patience => return Err(error),
                Err(_) => tokio::time::sleep(BACKOFF).await,
            }
        }
    }
}

impl Group for Listener {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        let _turn = run.logins.acquire().await.map_err(|_| LinkError::Closed)?;
        let mut link = run.log_in_now(self.account, Some("load")).await?;
        link.stanza().extend_from_slice(b"<presence/>");
        link.stanza_done();
        let Options { from, node, .. } = &*self.options;
        if let Some(node) = node {
            let _ = write!(
                link.stanza(),
                "<iq type='set' id='subscribe' to='{from}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
                 <subscribe node='{}' jid='{}'/></pubsub></iq>",
                escape(node),
                run.target.bare_jid(self.account)
            );
            link.stanza_done();
            expect_result(&mut link, "subscribing", &mut String::new()).await?;
        } else {
            Room(from.clone()).enter(&mut link, &format!("n{}", self.account), "").await?;
        }
        self.links.push(link);
        Ok(())
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        let (items, mut text) = (self.options.items, String::new());
        let mut link = self.links.pop().ok_or(LinkError::Closed)?;
        Tally::add(&run.tally.sent, items);
        while self.arrivals.lost(items) > 0 {
            let Ok(read) = tokio::time::timeout(run.patience, link.element(&mut text)).await else { break };
            if read.is_err() {
                link = self.come_back(run, link).await?;
            } else if let Some(number) = element::text(&text, "numbered").and_then(|it| it.parse().ok()) {
                match self.arrivals.note(number, items) {
                    Arrival::Doubled if self.is_afresh && element::descendant(&text, "delay").is_some() => {}
                    arrival => run.tally.arrival(arrival),
                }
            }
        }
        self.links.push(link);
        Ok(())
    }

    fn settle_accounts(&mut self, run: &Run) {
        Tally::add(&run.tally.lost, self.arrivals.lost(self.options.items));
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.links
    }
}
