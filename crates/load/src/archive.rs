//! Clients that read their archives (XEP-0313) page by page (XEP-0059): from the first message to the last, and back.

use std::io::Write;
use std::time::Instant;

use clap::Args;

use crate::check::{SequenceTracker, StanzaTag};
use crate::element;
use crate::link::{ClientError, ClientLink, LinkInput};
use crate::run::{ClientGroup, LoadRun, progress};
use crate::shared_options::CommonArgs;
use crate::stats::RunStats;

/// The number of messages that are in flight while an archive is filled.
const IN_FLIGHT_MAX: u64 = 64;

/// The command line options of this scenario.
#[derive(Debug, Args)]
pub(crate) struct ArchiveLoadArgs {
    #[command(flatten)]
    pub(crate) common: CommonArgs,
    /// Messages to put into each archive before the measurement
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=10_000_000))]
    messages: u64,
    /// Messages on a page
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=250))]
    page: u64,
}

/// Two clients with the same messages, which the first one wrote to the second.
struct ArchivePair {
    accounts: [u32; 2],
    /// The index of the first one among the clients of the run.
    index: u32,
    clients: u32,
    messages: u64,
    page: u64,
    links: Vec<ClientLink>,
    readers: Vec<ArchiveCursor>,
}

/// A client that reads its archive, and its progress.
#[derive(Debug)]
struct ArchiveCursor {
    messages: u64,
    is_forward: bool,
    /// The messages that were read in the current direction, counted from its start.
    read: SequenceTracker,
    /// The messages of the page that is being received, in the order in which they arrive.
    page: Vec<u64>,
    /// The id at the end of the last page in the current direction.
    last_id: Option<String>,
    /// The number of pages that the client may still request.
    quota: u64,
    requested_at: Option<Instant>,
}

impl ArchiveLoadArgs {
    pub(crate) async fn run_scenario(self) -> Result<bool, String> {
        let Self { common, messages, page } = self;
        let pairs = crate::pairs(&common)?;
        let pair = |number| {
            let index = 2 * number;
            let first = common.first + index;
            ArchivePair {
                accounts: [first, first + 1],
                index,
                clients: common.clients,
                messages,
                page,
                links: Vec::new(),
                readers: Vec::new(),
            }
        };
        crate::measure("archive", &common, (0..pairs).map(pair).collect(), "page").await
    }
}

impl ArchivePair {
    /// Fills both archives: the first client writes all messages to the second.
    async fn fill(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let [sender, receiver] = self.accounts;
        let to = run.target.bare_jid(receiver);
        let mut sent = 0;
        let mut arrived = 0;
        let mut text = String::new();
        while arrived < self.messages {
            if let Some(link) = self.links.first_mut() {
                while sent < self.messages && sent - arrived < IN_FLIGHT_MAX {
                    let stanza_tag = StanzaTag { run: run.number, sender, stream: 0, n: sent };
                    let _ = write!(
                        link.begin_stanza(),
                        "<message type='chat' to='{to}' id='{stanza_tag}'><body>It was the nightingale, and not the lark, \
                         that pierced the fearful hollow of thine ear.</body></message>"
                    );
                    link.end_stanza();
                    sent += 1;
                }
            }
            let waiting = tokio::time::timeout(run.idle_timeout, progress(&mut self.links));
            waiting.await.unwrap_or(Err(ClientError::Silent(run.idle_timeout.as_secs())))?;
            for link in &mut self.links {
                while link.next_input(&mut text)? == LinkInput::Element {
                    let stanza_tag = element::attribute(&text, "id").and_then(StanzaTag::parse);
                    arrived += u64::from(stanza_tag.is_some_and(|stanza_tag| stanza_tag.run == run.number));
                }
            }
        }
        Ok(())
    }

    /// Requests the next page for each client that is not waiting for one.
    fn request_pages(&mut self, run: &LoadRun) {
        for (link, reader) in self.links.iter_mut().zip(&mut self.readers) {
            if reader.requested_at.is_none() && reader.quota > 0 {
                reader.quota -= 1;
                reader.requested_at = Some(Instant::now());
                let max = self.page;
                let from = reader.page_anchor();
                let _ = write!(
                    link.begin_stanza(),
                    "<iq type='set' id='page'><query xmlns='urn:xmpp:mam:2' queryid='page'>\
                     <set xmlns='http://jabber.org/protocol/rsm'><max>{max}</max>{from}</set></query></iq>"
                );
                link.end_stanza();
                RunStats::add(&run.stats.sent, 1);
            }
        }
    }

    fn receive(&mut self, run: &LoadRun, text: &mut String) -> Result<(), ClientError> {
        for (link, reader) in self.links.iter_mut().zip(&mut self.readers) {
            while link.next_element(text)? {
                reader.receive(run, text)?;
            }
        }
        Ok(())
    }
}

impl ArchiveCursor {
    fn new(messages: u64, quota: u64) -> Self {
        let read = SequenceTracker::default();
        let page = Vec::new();
        Self { messages, is_forward: true, read, page, last_id: None, quota, requested_at: None }
    }

    /// The start of the next page (XEP-0059 2.2, 2.3, 2.5).
    fn page_anchor(&self) -> String {
        let id = self.last_id.as_deref().unwrap_or_default();
        match (self.is_forward, id) {
            (true, "") => String::new(),
            (true, id) => format!("<after>{id}</after>"),
            (false, id) => format!("<before>{id}</before>"),
        }
    }

    fn receive(&mut self, run: &LoadRun, text: &str) -> Result<(), ClientError> {
        RunStats::add(&run.stats.stanzas_read, 1);
        match (element::name(text), element::attribute(text, "type")) {
            ("message", _) if element::descendant(text, "result").is_some() => {
                let stanza_tag =
                    element::descendant_attribute(text, "message", "id").and_then(StanzaTag::parse);
                let stanza_tag = stanza_tag.filter(|stanza_tag| stanza_tag.run == run.number);
                self.page.extend(stanza_tag.map(|stanza_tag| stanza_tag.n));
            }
            ("iq", Some("result")) if element::attribute(text, "id") == Some("page") => {
                RunStats::add(&run.stats.received, 1);
                if let Some(requested_at) = self.requested_at.take() {
                    run.stats.latency(requested_at.elapsed());
                }
                self.check_page(run);
                let edge = element::text(text, if self.is_forward { "last" } else { "first" });
                self.last_id = edge.map(str::to_owned);
                if self.last_id.is_none()
                    || element::descendant_attribute(text, "fin", "complete") == Some("true")
                {
                    self.reverse(run);
                }
            }
            ("iq", Some("error")) => {
                return Err(ClientError::Rejected {
                    stage: "a page of the archive",
                    response: text.to_owned(),
                });
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks a page. Its messages are in the order of the archive, in both reading directions.
    fn check_page(&mut self, run: &LoadRun) {
        let mut page = std::mem::take(&mut self.page);
        if !self.is_forward {
            page.reverse();
        }
        for n in page {
            let index = if self.is_forward { Some(n) } else { (self.messages - 1).checked_sub(n) };
            run.stats.record_anomaly(self.read.record(index.unwrap_or(u64::MAX), self.messages));
        }
    }

    /// Changes the direction, after the whole archive was read.
    fn reverse(&mut self, run: &LoadRun) {
        RunStats::add(&run.stats.lost, self.read.lost(self.messages));
        self.read = SequenceTracker::default();
        self.last_id = None;
        self.is_forward = !self.is_forward;
    }
}

impl ClientGroup for ArchivePair {
    async fn set_up(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        for account in self.accounts {
            let mut link = run.log_in(account, Some("load")).await?;
            link.begin_stanza().extend_from_slice(b"<presence/>");
            link.end_stanza();
            self.links.push(link);
        }
        self.fill(run).await
    }

    async fn work(&mut self, run: &LoadRun) -> Result<(), ClientError> {
        let deadline = run.deadline(Instant::now());
        let shares = [0, 1].map(|index| run.share((self.index + index).into(), self.clients.into()));
        self.readers = shares.map(|quota| ArchiveCursor::new(self.messages, quota)).into();
        let mut text = String::new();
        loop {
            if deadline.is_none_or(|deadline| Instant::now() < deadline) {
                self.request_pages(run);
            }
            if self.readers.iter().all(|archive_cursor| archive_cursor.requested_at.is_none()) {
                return Ok(());
            }
            // A server may take long for a page.
            let waiting = tokio::time::timeout(run.idle_timeout * 6, progress(&mut self.links));
            waiting.await.unwrap_or(Err(ClientError::Silent(run.idle_timeout.as_secs() * 6)))?;
            self.receive(run, &mut text)?;
        }
    }

    fn record_final_counts(&mut self, run: &LoadRun) {
        let gaps = self.readers.iter().map(|reader| reader.read.gaps());
        RunStats::add(&run.stats.lost, gaps.sum());
    }

    fn links(&mut self) -> &mut Vec<ClientLink> {
        &mut self.links
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    /// A client reads two pages of an archive of five messages in this direction. `expected` has the counts (lost,
    /// duplicates, out of order, corrupted).
    fn check(is_forward: bool, pages: [&[u64]; 2], expected: (u64, u64, u64, u64)) {
        let run = LoadRun::for_tests();
        let mut archive_cursor = ArchiveCursor { is_forward, ..ArchiveCursor::new(5, 2) };
        for page in pages {
            archive_cursor.page = page.to_vec();
            archive_cursor.check_page(&run);
        }
        archive_cursor.reverse(&run);
        let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let RunStats { lost, duplicates, out_of_order, corrupted, .. } = &run.stats;
        let found = (load(lost), load(duplicates), load(out_of_order), load(corrupted));
        assert_eq!(found, expected, "{pages:?}");
        assert_eq!(archive_cursor.is_forward, !is_forward);
    }

    #[test]
    fn pages_are_checked_both_ways() {
        check(true, [&[0, 1, 2], &[3, 4]], (0, 0, 0, 0));
        check(false, [&[2, 3, 4], &[0, 1]], (0, 0, 0, 0));
        check(true, [&[0, 1, 2], &[2, 3, 4]], (0, 1, 0, 0));
        check(false, [&[3, 4], &[0, 1]], (1, 0, 0, 0));
        check(false, [&[4, 3, 2], &[0, 1]], (0, 0, 2, 0));
        check(true, [&[0, 1, 2], &[3, 4, 5]], (0, 0, 0, 1));
        check(false, [&[3, 4, 5], &[0, 1, 2]], (0, 0, 0, 1));
    }
}
