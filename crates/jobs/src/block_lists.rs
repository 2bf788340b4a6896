//! Fetches block lists from their publish-subscribe nodes, and stores them in the catalog.
//!
//! A notification only causes a fetch. So `retract`, `purge` and a lost notification need no code of their own. A list
//! stays as it is while its source does not answer.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stentor_config::BlockListConfig;
use stentor_engine::{Command, FormatLevel, Reply};
use stentor_entities::Rules;
use stentor_entities::protocol::{Internal, operators::OnBehalf};
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, ns};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::job::Job;
use crate::limits::{
    BLOCK_LIST_ANSWER_TIME, BLOCK_LIST_ENTRIES_MAX, BLOCK_LIST_PAGE, BLOCK_LIST_PAUSE, BLOCK_LIST_RETRY,
};
use crate::{Answer, Context, ControlError};

/// The member that owns this address fetches in intervals.
const ADDRESS: &str = "+lists@stentor.invalid";

/// The sources of this member's settings.
#[derive(Default)]
pub struct BlockLists {
    sources: Mutex<Vec<BlockListConfig>>,
    /// The services that have sent a notification since their last fetch.
    notified: Mutex<BTreeSet<String>>,
    woken: Notify,
}

impl BlockLists {
    /// Puts settings in force.
    pub fn configure(&self, sources: &[BlockListConfig]) {
        sources.clone_into(&mut self.sources.lock());
        self.woken.notify_one();
    }

    fn sources(&self) -> Vec<BlockListConfig> {
        self.sources.lock().clone()
    }

    /// A host has got a notification from this address. Only that of a source counts.
    pub fn notified_by(&self, from: &Jid) {
        if self.sources().iter().any(|source| source.service == from.as_str()) {
            self.notified.lock().insert(from.to_string());
            self.woken.notify_one();
        }
    }
}

struct Fetcher<'a> {
    context: &'a Context,
    /// Each list's settings at its last fetch, and when the next is due.
    fetched: BTreeMap<String, (BlockListConfig, Instant)>,
    /// Why the last fetch of a list has failed.
    failures: BTreeMap<String, String>,
}

impl Context {
    pub(crate) async fn follow_block_lists(&self) {
        self.administration.reached_level(FormatLevel::V3).await;
        // Most servers have none, and no such job.
        while self.block_lists.sources().is_empty() && self.hosts().block_lists().is_none() {
            self.block_lists.woken.notified().await;
        }
        self.run(
            "block lists",
            Some(ADDRESS),
            Fetcher { context: self, fetched: BTreeMap::new(), failures: BTreeMap::new() },
        )
        .await;
    }
}

impl Fetcher<'_> {
    /// Sends a request in the name of the first host, and returns the payload of its result.
    async fn ask(
        &self,
        source: &BlockListConfig,
        kind: IqType,
        payload: impl FnOnce(&BareJid) -> Element,
    ) -> Answer<Option<Element>> {
        let hosts = self.context.hosts();
        let host = hosts
            .domains
            .listed()
            .next()
            .and_then(|it| BareJid::parse(&it.host.domain).ok())
            .ok_or_else(ControlError::failed)?;
        let service = Jid::parse(&source.service).map_err(ControlError::bad_request)?;
        let xml = Stanza::iq(kind, "list").with_to(service).with(&payload(&host)).to_bytes();
        let command = Command::Request(OnBehalf { xml: String::from_utf8_lossy(&xml).into_owned() }.to_iq());
        let Ok(Ok(Reply::Answer(answer))) =
            timeout(BLOCK_LIST_ANSWER_TIME, self.context.ask(&host, command)).await
        else {
            return Err(ControlError::timed_out(format!("{} does not answer", source.service)));
        };
        match answer.error() {
            Some(error) => {
                Err(ControlError::refused(format!("{} answers {}", source.service, error.condition.name())))
            }
            None => Ok(answer.payload()),
        }
    }

    /// All entries of a list, page by page (XEP-0059).
    async fn entries(&self, source: &BlockListConfig) -> Answer<BTreeSet<u64>> {
        let (mut entries, mut after) = (BTreeSet::new(), None::<String>);
        loop {
            let query = ElementBuilder::new("pubsub", ns::PUBSUB)
                .open("items", ns::PUBSUB)
                .attr("node", &source.node)
                .close();
            let set = query
                .open("set", ns::RESULT_SETS)
                .open("max", ns::RESULT_SETS)
                .text(&BLOCK_LIST_PAGE.to_string())
                .close();
            let set = after.iter().fold(set, |set, after| set.open("after", ns::RESULT_SETS).text(after));
            let page = self.ask(source, IqType::Get, |_| set.build()).await?;
            let items = page.as_ref().and_then(|page| page.child("items", ns::PUBSUB));
            let items = items
                .ok_or_else(|| ControlError::refused(format!("{} answers without items", source.service)))?;
            let before = entries.len();
            entries.extend(items.children().filter_map(|item| item.attribute("id")).map(Rules::entry));
            if entries.len() > BLOCK_LIST_ENTRIES_MAX {
                return Err(too_many());
            }
            after = page
                .as_ref()
                .and_then(|page| page.child("set", ns::RESULT_SETS)?.child("last", ns::RESULT_SETS))
                .map(|it| it.text());
            if after.is_none() || entries.len() == before {
                return Ok(entries);
            }
        }
    }

    async fn fetch(&self, source: &BlockListConfig, subscribes: bool) -> Answer<()> {
        if subscribes {
            let subscribe = ElementBuilder::new("pubsub", ns::PUBSUB)
                .open("subscribe", ns::PUBSUB)
                .attr("node", &source.node);
            // Without a subscription, the intervals remain.
            let _ = self.ask(source, IqType::Set, |host| subscribe.attr("jid", host.as_str()).build()).await;
        }
        let entries = self.entries(source).await?;
        self.change(|lists| drop(lists.insert(source.name.clone(), entries.clone()))).await
    }

    async fn change(&self, change: impl Fn(&mut BTreeMap<String, BTreeSet<u64>>)) -> Answer<()> {
        let change = |rules: &mut Rules| {
            let before = rules.lists.clone();
            change(&mut rules.lists);
            if rules.lists != before {
                rules.revision = Context::now().max(rules.revision + 1);
            }
            if rules.lists.values().map(BTreeSet::len).sum::<usize>() > BLOCK_LIST_ENTRIES_MAX {
                Err(too_many())
            } else {
                Ok(())
            }
        };
        self.context.keeper.change_rules(Rules::LISTS, change).await.map(drop)
    }

    /// Fetches the lists whose services have sent a notification, and those that are due.
    async fn fetch_all(&mut self, is_in_charge: bool) -> Answer<Duration> {
        let (lists, sources) = (&self.context.block_lists, self.context.block_lists.sources());
        let notified = std::mem::take(&mut *lists.notified.lock());
        let is_named = |name: &String| sources.iter().any(|source| source.name == *name);
        self.failures.retain(|name, _| is_in_charge && is_named(name));
        if is_in_charge && self.context.hosts().block_lists().is_some_and(|it| !it.lists.keys().all(is_named))
        {
            self.change(|lists| lists.retain(|name, _| is_named(name))).await?;
        }
        for source in &sources {
            let known = self.fetched.get(&source.name).filter(|(settings, _)| settings == source);
            if !(notified.contains(&source.service)
                || is_in_charge && known.is_none_or(|(_, due)| *due <= Instant::now()))
            {
                continue;
            }
            let subscribes = is_in_charge && (known.is_none() || self.failures.contains_key(&source.name));
            let pause = match self.fetch(source, subscribes).await {
                Ok(()) => {
                    self.failures.remove(&source.name);
                    Duration::MAX
                }
                Err(error) => {
                    self.failures.insert(source.name.clone(), error.message);
                    BLOCK_LIST_RETRY
                }
            };
            let due = Instant::now() + pause.min(Duration::from_secs(source.refresh_seconds));
            self.fetched.insert(source.name.clone(), (source.clone(), due));
        }
        let failures: Vec<_> = self.failures.iter().map(|(name, why)| format!("{name}: {why}")).collect();
        if failures.is_empty() {
            Ok(BLOCK_LIST_PAUSE)
        } else {
            Err(ControlError::unavailable(failures.join("; ")))
        }
    }
}

fn too_many() -> ControlError {
    ControlError::refused(format!("all block lists together can have {BLOCK_LIST_ENTRIES_MAX} entries"))
}

impl Job for Fetcher<'_> {
    async fn round(&mut self) -> Answer<Duration> {
        self.fetch_all(true).await
    }

    async fn stand_by(&mut self) -> Answer<Duration> {
        self.fetch_all(false).await
    }

    fn failed(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(%error, "could not fetch a block list; the stored one stays in force");
        }
        BLOCK_LIST_PAUSE
    }

    /// Notifications come in bursts.
    async fn woken(&mut self) {
        self.context.block_lists.woken.notified().await;
        sleep(Duration::from_millis(500)).await;
    }
}
