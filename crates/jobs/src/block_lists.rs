//! Fetches block lists from their publish-subscribe nodes, and stores them in the catalog.
//!
//! A notification only causes a fetch. So `retract`, `purge` and a lost notification need no code of their own. A list
//! stays as it is while its source does not respond.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stentor_config::BlockListConfig;
use stentor_engine::{CommandReply, EntityCommand};
use stentor_entity_core::HostRules;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::operators::OnBehalfRequest;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{BareJid, IqType, Jid, Stanza, ns};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use crate::health::{AlertSubject, HealthAlert};
use crate::job::Job;
use crate::limits::{
    BLOCK_LIST_ENTRIES_MAX, BLOCK_LIST_PAGE_SIZE, BLOCK_LIST_POLL_INTERVAL, BLOCK_LIST_RESPONSE_TIMEOUT,
    BLOCK_LIST_RETRY_DELAY,
};
use crate::{ControlError, ControlResult, JobContext};

/// The member that owns this address does the periodic fetches.
const ADDRESS: &str = "+lists@stentor.invalid";

/// The sources of this member's settings.
#[derive(Default)]
pub struct BlockListSources {
    sources: Mutex<Vec<BlockListConfig>>,
    /// The services that have sent a notification since their last fetch.
    notified: Mutex<BTreeSet<String>>,
    wakeup: Notify,
}

impl BlockListSources {
    /// Applies new settings.
    pub fn configure(&self, sources: &[BlockListConfig]) {
        sources.clone_into(&mut self.sources.lock());
        self.wakeup.notify_one();
    }

    fn sources(&self) -> Vec<BlockListConfig> {
        self.sources.lock().clone()
    }

    /// Handles a notification that a host received from this address. It is ignored unless the sender is a source.
    pub fn on_notification(&self, from: &Jid) {
        if self.sources().iter().any(|source| source.service == from.as_str()) {
            self.notified.lock().insert(from.to_string());
            self.wakeup.notify_one();
        }
    }
}

struct BlockListFetcher<'a> {
    context: &'a JobContext,
    /// Each list's settings at its last fetch, and when the next is due.
    fetched: BTreeMap<String, (BlockListConfig, Instant)>,
    /// Why the last fetch of a list has failed.
    failures: BTreeMap<String, String>,
}

impl JobContext {
    pub(crate) async fn run_block_list_fetcher(&self) {
        // Most servers have no block lists, and never start this job.
        while self.block_lists.sources().is_empty() && self.hosts().block_lists().is_none() {
            self.block_lists.wakeup.notified().await;
        }
        self.run_job(
            "block lists",
            Some(ADDRESS),
            BlockListFetcher { context: self, fetched: BTreeMap::new(), failures: BTreeMap::new() },
        )
        .await;
    }
}

impl BlockListFetcher<'_> {
    /// Sends a request in the name of the first host, and returns the payload of its result.
    async fn send_request(
        &self,
        source: &BlockListConfig,
        kind: IqType,
        payload: impl FnOnce(&BareJid) -> Element,
    ) -> ControlResult<Option<Element>> {
        let hosts = self.context.hosts();
        let host = hosts
            .domains
            .configured()
            .next()
            .and_then(|served| BareJid::parse(&served.host.domain).ok())
            .ok_or_else(ControlError::failed)?;
        let service = Jid::parse(&source.service).map_err(ControlError::bad_request)?;
        let xml = Stanza::iq(kind, "list").with_to(service).with(&payload(&host)).to_bytes();
        let command = EntityCommand::Request(
            OnBehalfRequest { xml: String::from_utf8_lossy(&xml).into_owned() }.to_iq(),
        );
        let Ok(Ok(CommandReply::Response(response))) =
            timeout(BLOCK_LIST_RESPONSE_TIMEOUT, self.context.send_command(&host, command)).await
        else {
            return Err(ControlError::timed_out(format!("{} does not respond", source.service)));
        };
        match response.error() {
            Some(error) => Err(ControlError::refused(format!(
                "{} responded with {}",
                source.service,
                error.condition.name()
            ))),
            None => Ok(response.payload()),
        }
    }

    /// All entries of a list, page by page (XEP-0059). Only the items' ids are requested (XEP-0060 5.5), because Prosody
    /// has no pages, and sends the whole list in one stanza.
    async fn fetch_entries(&self, source: &BlockListConfig) -> ControlResult<BTreeSet<u64>> {
        let mut entries = BTreeSet::new();
        let mut after = None::<String>;
        loop {
            let set = ElementBuilder::new("query", ns::DISCO_ITEMS)
                .attr("node", &source.node)
                .open("set", ns::RESULT_SETS)
                .open("max", ns::RESULT_SETS)
                .text(&BLOCK_LIST_PAGE_SIZE.to_string())
                .close();
            let set = after.iter().fold(set, |set, after| set.open("after", ns::RESULT_SETS).text(after));
            let page = self.send_request(source, IqType::Get, |_| set.build()).await?;
            let page = page.filter(|page| page.namespace() == ns::DISCO_ITEMS).ok_or_else(|| {
                ControlError::refused(format!("{} responded without items", source.service))
            })?;
            let before = entries.len();
            entries.extend(
                page.children().filter_map(|item| item.attribute("name")).map(HostRules::block_list_entry),
            );
            if entries.len() > BLOCK_LIST_ENTRIES_MAX {
                return Err(too_many_entries_error());
            }
            let last = page.child("set", ns::RESULT_SETS).and_then(|set| set.child("last", ns::RESULT_SETS));
            after = last.map(|last| last.text());
            if after.is_none() || entries.len() == before {
                return Ok(entries);
            }
        }
    }

    async fn fetch(&self, source: &BlockListConfig, subscribes: bool) -> ControlResult<()> {
        if subscribes {
            let subscribe = ElementBuilder::new("pubsub", ns::PUBSUB)
                .open("subscribe", ns::PUBSUB)
                .attr("node", &source.node);
            // If the subscription fails, the periodic fetches still work.
            let _ = self
                .send_request(source, IqType::Set, |host| subscribe.attr("jid", host.as_str()).build())
                .await;
        }
        let entries = self.fetch_entries(source).await?;
        self.update_lists(|lists| {
            lists.insert(source.name.clone(), entries.clone());
        })
        .await
    }

    async fn update_lists(&self, change: impl Fn(&mut BTreeMap<String, BTreeSet<u64>>)) -> ControlResult<()> {
        let change = |rules: &mut HostRules| {
            let before = rules.lists.clone();
            change(&mut rules.lists);
            if rules.lists != before {
                rules.revision = JobContext::now().max(rules.revision + 1);
            }
            if rules.lists.values().map(BTreeSet::len).sum::<usize>() > BLOCK_LIST_ENTRIES_MAX {
                Err(too_many_entries_error())
            } else {
                Ok(())
            }
        };
        self.context.catalog_sync.change_rules(HostRules::LISTS, change).await.map(drop)
    }

    /// Fetches the lists whose services have sent a notification, and those that are due.
    async fn fetch_all(&mut self, is_in_charge: bool) -> ControlResult<Duration> {
        let lists = &self.context.block_lists;
        let sources = self.context.block_lists.sources();
        let notified = std::mem::take(&mut *lists.notified.lock());
        let is_named = |name: &String| sources.iter().any(|source| source.name == *name);
        self.failures.retain(|name, _| is_in_charge && is_named(name));
        // A list that is configured again has lost its stored copy, so it must not wait for its old schedule.
        self.fetched.retain(|name, _| is_in_charge && is_named(name));
        if is_in_charge
            && self.context.hosts().block_lists().is_some_and(|rules| !rules.lists.keys().all(is_named))
        {
            self.update_lists(|lists| lists.retain(|name, _| is_named(name))).await?;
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
                    self.failures.insert(source.name.clone(), error.to_string());
                    BLOCK_LIST_RETRY_DELAY
                }
            };
            let due = Instant::now() + pause.min(Duration::from_secs(source.refresh_seconds));
            self.fetched.insert(source.name.clone(), (source.clone(), due));
        }
        let failures: Vec<_> = self.failures.iter().map(|(name, why)| format!("{name}: {why}")).collect();
        if failures.is_empty() {
            Ok(BLOCK_LIST_POLL_INTERVAL)
        } else {
            Err(ControlError::unavailable(failures.join("; ")))
        }
    }
}

fn too_many_entries_error() -> ControlError {
    ControlError::refused(format!(
        "all block lists together can have at most {BLOCK_LIST_ENTRIES_MAX} entries"
    ))
}

impl Job for BlockListFetcher<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        self.fetch_all(true).await
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        self.fetch_all(false).await
    }

    fn on_failure(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(
                %error,
                "could not fetch a block list; the stored copy stays in effect. Retrying; if this \
                 continues, check the service and node of the [[block_list]]"
            );
        }
        BLOCK_LIST_POLL_INTERVAL
    }

    fn alert(_: &str, error: &ControlError) -> Option<HealthAlert> {
        let text = format!(
            "A block list cannot be fetched, so the stored copy stays in effect: {error}. \
            The server retries automatically; if this continues, check the service and node of the \
            [[block_list]]"
        );
        Some(AlertSubject::BlockList.warning(text))
    }

    /// Waits for a notification, and then briefly for more, because they arrive in bursts.
    async fn wait_for_wakeup(&mut self) {
        self.context.block_lists.wakeup.notified().await;
        sleep(Duration::from_millis(500)).await;
    }
}
