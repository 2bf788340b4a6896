//! Clients that read the directory of a service (XEP-0030 4) page by page (XEP-0059 2.2).

use std::io::Write;
use std::time::Instant;

use clap::Args;

use crate::element::{self, escape, unescape};
use crate::link::{ClientError, ClientLink};
use crate::run::{ClientGroup, LoadRun};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;
use crate::target::expect_result;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct DirectoryLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Domain of the service, such as rooms.example.org
    #[arg(long, value_name = "DOMAIN")]
    service: String,
    /// Items on a page
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..))]
    page: u16,
    /// Begin after the item with this id [default: at the first item]
    #[arg(long, value_name = "ID")]
    after: Option<String>,
}

/// One client.
struct DirectoryClient {
    account: u32,
    index: u32,
    clients: u32,
    service: String,
    page: u16,
    start: Option<String>,
    links: Vec<ClientLink>,
}

impl DirectoryLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, service, page, after } = self;
        let client = |index| DirectoryClient {
            account: common.first + index,
            index,
            clients: common.clients,
            service: service.clone(),
            page,
            start: after.clone(),
            links: Vec::new(),
        };
        crate::measure("directory", &common, (0..common.clients).map(client).collect(), "page").await
    }
}

impl DirectoryClient {
    /// Reads one page. Returns the id of its last item, or `None` if the page is not full.
    async fn read_page(&mut self, run: &LoadRun, after: Option<&str>) -> Result<Option<String>, ClientError> {
        let link = self.links.first_mut().ok_or(ClientError::Closed)?;
        let after = after.map(|id| format!("<after>{}</after>", escape(id))).unwrap_or_default();
        let _ = write!(
            link.begin_stanza(),
            "<iq type='get' id='page' to='{}'><query xmlns='http://jabber.org/protocol/disco#items'>\
             <set xmlns='http://jabber.org/protocol/rsm'><max>{}</max>{after}</set></query></iq>",
            escape(&self.service),
            self.page,
        );
        link.end_stanza();
        let mut text = String::new();
        let response = tokio::time::timeout(run.idle_timeout, expect_result(link, "directory", &mut text));
        response.await.unwrap_or(Err(ClientError::Silent(run.idle_timeout.as_secs())))?;
        let is_full = text.matches("<item ").count() == usize::from(self.page);
        if !is_full {
            return Ok(None);
        }
        Ok(element::text(&text, "last").map(|id| unescape(id).into_owned()))
    }
}

impl ClientGroup for DirectoryClient {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        self.links.push(run.log_in(self.account, Some("load")).await?);
        Ok(())
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let deadline = run.deadline(Instant::now());
        let mut after = self.start.clone();
        let mut quota = run.share(self.index.into(), self.clients.into());
        while quota > 0 && deadline.is_none_or(|deadline| Instant::now() < deadline) {
            let began = Instant::now();
            match self.read_page(run, after.as_deref()).await? {
                Some(last) => {
                    run.stats.latency(began.elapsed());
                    RunStats::add(&run.stats.sent, 1);
                    RunStats::add(&run.stats.received, 1);
                    after = Some(last);
                    quota -= 1;
                }
                None if after == self.start => {
                    let response = format!("the first page does not have {} items", self.page);
                    return Err(ClientError::Rejected { stage: "directory", response });
                }
                None => after.clone_from(&self.start),
            }
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}
