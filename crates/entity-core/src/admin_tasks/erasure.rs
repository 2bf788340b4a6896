//! Erases what other entities have of a removed account.
//!
//! - A room makes the person's messages anonymous tombstones.
//! - An account removes the roster item, and the notifications of the person's items. Its messages are deleted as the
//!   account's owner would delete them.
//! - A node removes the person's items, and their notifications for other servers. So does such a server's queue.
//!
//! Rooms and accounts also forget the person as a sender. So the command may be sent only once the removed account
//! will retransmit nothing.

use super::purge::BATCH_SIZE;
use serde::{Deserialize, Serialize};
use stentor_engine::{LogId, StoreQuery};

/// The command to erase a batch of what an entity has of a person.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErasureCommand {
    /// The bare address of the removed account.
    pub person: String,
    /// [`ErasureResult::next`] of the previous batch.
    pub before: Option<u64>,
}

/// The result of one batch of an erasure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasureResult {
    /// The position of the next batch, if there is one.
    pub next: Option<u64>,
}

impl ErasureCommand {
    /// The exclusive upper bound of this batch of a log.
    pub fn end(&self) -> LogId {
        self.before.map_or(LogId::END, LogId)
    }

    /// The query for this batch of a log. [`next_position`](super::purge::next_position) finds the next one.
    pub fn query(&self) -> StoreQuery {
        StoreQuery::LogBefore { before: self.before.map(LogId), limit: BATCH_SIZE }
    }
}
