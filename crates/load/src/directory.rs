//! Clients that read the directory of a service (XEP-0030 4) page by page (XEP-0059 2.2).

use std::io::Write;
use std::time::Instant;

use clap::Args;

use crate::common::Common;
use crate::element::{self, escape, unescape};
use crate::link::{Link, LinkError};
use crate::run::{Group, Run};
use crate::tally::Tally;
use crate::target::expect_result;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct Options {
    #[command(flatten)]
    pub(crate) common: Common,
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
struct Reader {
    account: u32,
    place: u32,
    clients: u32,
    service: String,
    page: u16,
    start: Option<String>,
    links: Vec<Link>,
}

impl Options {
    pub(crate) async fn play(self) -> Result<bool, String> {
        let Self { common, service, page, after } = self;
        let reader = |place| Reader {
            account: common.first + place,
            place,
            clients: common.clients,
            service: service.clone(),
            page,
            start: after.clone(),
            links: Vec::new(),
        };
        crate::measure("directory", &common, (0..common.clients).map(reader).collect(), "page").await
    }
}

impl Reader {
    /// Reads one page. Returns the id of its last item, or `None` if the page is not full.
    async fn read(&mut self, run: &Run, after: Option<&str>) -> Result<Option<String>, LinkError> {
        let link = self.links.first_mut().ok_or(LinkError::Closed)?;
        let after = after.map(|id| format!("<after>{}</after>", escape(id))).unwrap_or_default();
        let _ = write!(
            link.stanza(),
            "<iq type='get' id='page' to='{}'><query xmlns='http://jabber.org/protocol/disco#items'>\
             <set xmlns='http://jabber.org/protocol/rsm'><max>{}</max>{after}</set></query></iq>",
            escape(&self.service),
            self.page,
        );
        link.stanza_done();
        let mut text = String::new();
        let answer = tokio::time::timeout(run.patience, expect_result(link, "directory", &mut text));
        answer.await.unwrap_or(Err(LinkError::Silent(run.patience.as_secs())))?;
        let is_full = text.matches("<item ").count() == usize::from(self.page);
        Ok(element::text(&text, "last").filter(|_| is_full).map(|id| unescape(id).into_owned()))
    }
}

impl Group for Reader {
    async fn enter(&mut self, run: &Run) -> Result<(), LinkError> {
        self.links.push(run.log_in(self.account, Some("load")).await?);
        Ok(())
    }

    async fn work(&mut self, run: &Run) -> Result<(), LinkError> {
        let (deadline, mut after) = (run.deadline(Instant::now()), self.start.clone());
        let mut quota = run.share(self.place.into(), self.clients.into());
        while quota > 0 && deadline.is_none_or(|deadline| Instant::now() < deadline) {
            let began = Instant::now();
            match self.read(run, after.as_deref()).await? {
                Some(last) => {
                    run.tally.latency(began.elapsed());
                    Tally::add(&run.tally.sent, 1);
                    Tally::add(&run.tally.received, 1);
                    (after, quota) = (Some(last), quota - 1);
                }
                None if after == self.start => {
                    let answer = format!("the first page does not have {} items", self.page);
                    return Err(LinkError::Refused { stage: "directory", answer });
                }
                None => after.clone_from(&self.start),
            }
        }
        Ok(())
    }

    fn links(&mut self) -> &mut Vec<Link> {
        &mut self.links
    }
}
