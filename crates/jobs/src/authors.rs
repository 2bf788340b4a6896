//! Gives each account the list of the rooms and nodes in which it has written, for its export.
//!
//! An account records them by itself. Before format level 7 it did not, so a conversion reads the log of each room and the
//! items of each node. Until it has finished, an export searches them all.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use stentor_engine::EntityKey;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::accounts::RecordAuthorship;
use stentor_xmpp::BareJid;

use crate::item_pages::ItemPages;
use crate::limits::CONCURRENT_AUTHORS_MAX;
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlErrorKind, ControlResult, JobContext};

/// The addresses of rooms and nodes, by the authors of their messages and items.
pub type AddressesByAuthor = BTreeMap<BareJid, BTreeSet<String>>;

impl JobContext {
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

    /// Reads all rooms and nodes, and adds each to the records of its authors.
    ///
    /// # Errors
    /// The store or an account has not responded.
    pub async fn search_authors(&self) -> ControlResult<()> {
        let count = self.search_all(WalkTarget::Rooms).await? + self.search_all(WalkTarget::Nodes).await?;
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
