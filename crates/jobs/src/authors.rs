//! Gives each account the list of the rooms and nodes in which it has written, for its export.
//!
//! An account records them by itself. Before format level 7 it did not, so a job reads the log of each room and the
//! items of each node. Until it has finished, an export searches them all.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use stentor_engine::EntityKey;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::accounts::RecordAuthorship;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;

use crate::health::HealthAlert;
use crate::item_pages::ItemPages;
use crate::job::Job;
use crate::limits::{AUTHORS_INTERVAL, AUTHORS_RETRY_DELAY, CONCURRENT_AUTHORS_MAX};
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlError, ControlErrorKind, ControlResult, JobContext};

/// The registry's [`SearchRecord`].
const SEARCH_RECORD: &str = "authors";

/// The result of a finished search. From format level 7.
#[derive(Default, Serialize, Deserialize)]
struct SearchRecord {
    v: u8,
    /// The hosts in the configuration at that time. One that it had dropped may come back with its rooms.
    hosts: BTreeSet<String>,
}

/// The addresses of rooms and nodes, by the authors of their messages and items.
pub type AddressesByAuthor = BTreeMap<BareJid, BTreeSet<String>>;

struct AuthorsJob<'a> {
    context: &'a JobContext,
    /// The hosts that the record is known to have.
    searched: BTreeSet<String>,
}

impl Job for AuthorsJob<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        let hosts = self.context.configured_hosts();
        if !hosts.is_subset(&self.searched) {
            if !self.context.are_authors_recorded().await? {
                self.context.search_authors(hosts.clone()).await?;
            }
            self.searched = hosts;
        }
        Ok(AUTHORS_INTERVAL)
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        Ok(AUTHORS_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::info!(%error, "could not record the authors of all rooms and nodes, so exports are slower; retrying");
        AUTHORS_RETRY_DELAY
    }

    /// Exports are complete in any case.
    fn alert(_: &str, _: &ControlError) -> Option<HealthAlert> {
        None
    }
}

impl JobContext {
    pub(crate) async fn record_authors(&self) {
        let job = AuthorsJob { context: self, searched: BTreeSet::new() };
        self.run_job("authors", Some(SEARCH_RECORD), job).await;
    }

    /// True if each account has recorded all rooms and nodes that have its messages or items.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn are_authors_recorded(&self) -> ControlResult<bool> {
        let record: SearchRecord = self.registry_record(SEARCH_RECORD).await?.unwrap_or_default();
        Ok(self.configured_hosts().is_subset(&record.hosts))
    }

    /// Adds rooms and nodes to the records of their authors. An author without an account here is skipped: one
    /// of another server, a deleted one, or a guest who has left.
    ///
    /// # Errors
    /// An account has not responded.
    pub async fn add_authorship(&self, by_author: AddressesByAuthor) -> ControlResult<()> {
        let add = |(author, addresses): (BareJid, BTreeSet<String>)| async move {
            if author.local().is_none() || self.hosts().get(author.domain()).is_none() {
                return Ok(());
            }
            let request = RecordAuthorship { addresses: addresses.into_iter().collect() };
            match self.send_request(&author, request).await {
                Err(error) if error.kind == ControlErrorKind::NotFound => Ok(()),
                result => result,
            }
        };
        stream::iter(by_author).map(Ok).try_for_each_concurrent(CONCURRENT_AUTHORS_MAX, add).await
    }

    fn configured_hosts(&self) -> BTreeSet<String> {
        self.hosts().domains.configured().map(|served| served.host.domain.to_string()).collect()
    }

    async fn search_authors(&self, hosts: BTreeSet<String>) -> ControlResult<()> {
        let count = self.search_all(WalkTarget::Rooms).await? + self.search_all(WalkTarget::Nodes).await?;
        let record = serde_json::json!(SearchRecord { v: 1, hosts }).to_string();
        self.update_registry(RegistryRequest::Write(vec![(SEARCH_RECORD.to_owned(), Some(record))])).await?;
        if count > 0 {
            tracing::info!(count, "recorded who has written in each room and node, for exports");
        }
        Ok(())
    }

    /// Records the authors of all rooms or of all nodes, and returns how many of those there are.
    async fn search_all(&self, target: WalkTarget) -> ControlResult<usize> {
        let mut walk = EntityWalk::new(self, target, None);
        let mut count = 0;
        while let Some(page) = walk.next_page().await? {
            count += page.len();
            let mut by_author = AddressesByAuthor::new();
            for entity in &page {
                let authors = match entity {
                    EntityKey::Node(_) => self.publishers_of(entity).await?,
                    _ => self.authors_of(entity).await?,
                };
                for author in authors {
                    by_author.entry(author).or_default().insert(entity.jid().to_string());
                }
            }
            self.add_authorship(by_author).await?;
        }
        Ok(count)
    }

    async fn publishers_of(&self, node: &EntityKey) -> ControlResult<BTreeSet<BareJid>> {
        let mut publishers = BTreeSet::new();
        let mut pages = ItemPages::new(self, node);
        while let Some(items) = pages.next_page().await? {
            publishers.extend(items.iter().filter_map(|(_, item)| BareJid::parse(item.by.as_deref()?).ok()));
        }
        Ok(publishers)
    }

    async fn authors_of(&self, room: &EntityKey) -> ControlResult<BTreeSet<BareJid>> {
        let mut authors = BTreeSet::new();
        let mut pages = LogPages::new(self, room, None);
        while let Some(rows) = pages.next_page().await? {
            for row in &rows {
                if let Ok(LogEntry { direction: EntryDirection::Groupchat(author), .. }) =
                    LogEntry::from_row(row)
                {
                    authors.insert(author);
                }
            }
        }
        Ok(authors)
    }
}
