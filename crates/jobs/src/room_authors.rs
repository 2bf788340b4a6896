//! Gives each account the list of the rooms in which it has written, for its export.
//!
//! An account records such a room by itself. Earlier releases did not, so once none of them can run any more, a job
//! reads the log of each room. Until it has finished, an export searches all rooms.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, FormatLevel};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::accounts::RecordWrittenRooms;
use stentor_entity_core::registry::RegistryRequest;
use stentor_xmpp::BareJid;

use crate::health::HealthAlert;
use crate::job::Job;
use crate::limits::{CONCURRENT_AUTHORS_MAX, ROOM_AUTHORS_INTERVAL, ROOM_AUTHORS_RETRY_DELAY};
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlError, ControlResult, JobContext};

/// The registry's [`SearchRecord`].
const SEARCH_RECORD: &str = "room-authors";

/// The result of a finished search. From format level 7.
#[derive(Default, Serialize, Deserialize)]
struct SearchRecord {
    v: u8,
    /// The hosts in the configuration at that time. One that it had dropped may come back with its rooms.
    hosts: BTreeSet<String>,
}

/// The addresses of rooms, by the authors of their messages.
pub type RoomsByAuthor = BTreeMap<BareJid, BTreeSet<String>>;

struct RoomAuthorsJob<'a> {
    context: &'a JobContext,
    /// The hosts that the record is known to have.
    searched: BTreeSet<String>,
}

impl Job for RoomAuthorsJob<'_> {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        let hosts = self.context.configured_hosts();
        if self.context.administration.level() >= FormatLevel::NEWEST && !hosts.is_subset(&self.searched) {
            if !self.context.are_room_authors_recorded().await? {
                self.context.search_room_authors(hosts.clone()).await?;
            }
            self.searched = hosts;
        }
        Ok(ROOM_AUTHORS_INTERVAL)
    }

    async fn run_standby(&mut self) -> ControlResult<Duration> {
        Ok(ROOM_AUTHORS_INTERVAL)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        tracing::info!(%error, "could not record the authors of all rooms, so exports are slower; retrying");
        ROOM_AUTHORS_RETRY_DELAY
    }

    /// Exports are complete in any case.
    fn alert(_: &str, _: &ControlError) -> Option<HealthAlert> {
        None
    }
}

impl JobContext {
    pub(crate) async fn record_room_authors(&self) {
        let job = RoomAuthorsJob { context: self, searched: BTreeSet::new() };
        self.run_job("room authors", Some(SEARCH_RECORD), job).await;
    }

    /// True if each account has recorded all rooms that have its messages.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn are_room_authors_recorded(&self) -> ControlResult<bool> {
        let record: SearchRecord = self.registry_record(SEARCH_RECORD).await?.unwrap_or_default();
        Ok(self.configured_hosts().is_subset(&record.hosts))
    }

    /// Adds rooms to the records of their authors. Addresses of other servers and of removed accounts are skipped.
    ///
    /// # Errors
    /// An account has not responded.
    pub async fn add_written_rooms(&self, rooms_by_author: RoomsByAuthor) -> ControlResult<()> {
        let add = |(author, rooms): (BareJid, BTreeSet<String>)| async move {
            let is_local = author.local().is_some() && self.hosts().get(author.domain()).is_some();
            if is_local && self.administration.removed_until(author.clone()).await != Some(u64::MAX) {
                self.send_request(&author, RecordWrittenRooms { rooms: rooms.into_iter().collect() }).await?;
            }
            Ok(())
        };
        stream::iter(rooms_by_author).map(Ok).try_for_each_concurrent(CONCURRENT_AUTHORS_MAX, add).await
    }

    fn configured_hosts(&self) -> BTreeSet<String> {
        self.hosts().domains.configured().map(|served| served.host.domain.to_string()).collect()
    }

    async fn search_room_authors(&self, hosts: BTreeSet<String>) -> ControlResult<()> {
        let mut walk = EntityWalk::new(self, WalkTarget::Rooms, None);
        let mut count = 0;
        while let Some(rooms) = walk.next_page().await? {
            count += rooms.len();
            let mut rooms_by_author = RoomsByAuthor::new();
            for room in &rooms {
                for author in self.authors_of(room).await? {
                    rooms_by_author.entry(author).or_default().insert(room.jid().to_string());
                }
            }
            self.add_written_rooms(rooms_by_author).await?;
        }
        let record = serde_json::json!(SearchRecord { v: 1, hosts }).to_string();
        self.update_registry(RegistryRequest::Write(vec![(SEARCH_RECORD.to_owned(), Some(record))])).await?;
        if count > 0 {
            tracing::info!(rooms = count, "recorded who has written in each room, for exports");
        }
        Ok(())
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
