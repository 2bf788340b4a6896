//! Clients that send one message each and disconnect. The recipient does not fetch the messages. This measures the cost
//! of offline messages.

use std::io::Write;
use std::time::Duration;

use clap::Args;

use crate::element::escape;
use crate::link::{ClientError, ClientLink};
use crate::run::{ClientGroup, LoadRun, WorkQuota};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::target::expect_result;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct OfflineLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// The address to which the clients write
    #[arg(long, value_name = "JID")]
    to: String,
}

/// One client.
struct OneShotSender {
    account: u32,
    to: String,
    no_links: Vec<ClientLink>,
}

impl OfflineLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, to } = self;
        let sender = |account| OneShotSender { account, to: escape(&to).into_owned(), no_links: Vec::new() };
        let groups = (common.first..common.first + common.clients).map(sender).collect();
        crate::measure("letters", &common, groups, "message").await
    }
}

impl ClientGroup for OneShotSender {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let mut link = run.log_in(self.account, Some("load")).await?;
        let _ = write!(
            link.begin_stanza(),
            "<message type='chat' to='{}' id='letter'><body>Are you there?</body></message>",
            self.to
        );
        link.end_stanza();
        RunStats::add(&run.stats.sent, 1);
        // The response to this request arrives after any error for the message.
        let domain = escape(&run.target.domain);
        let _ = write!(
            link.begin_stanza(),
            "<iq type='get' id='ping' to='{domain}'><ping xmlns='urn:xmpp:ping'/></iq>"
        );
        link.end_stanza();
        expect_result(&mut link, "ping", &mut String::new()).await?;
        RunStats::add(&run.stats.received, 1);
        let _ = tokio::time::timeout(Duration::from_secs(5), link.close()).await;
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        if let WorkQuota::For(duration) = run.quota {
            tokio::time::sleep(duration).await;
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.no_links
    }
}
