//! Recognises retransmitted publications. A publisher gets no response if a server dies, and sends its request again.
//!
//! The node reads no clock for this. The publisher's account stamps each publication with its current round, and with
//! the first round from which a response can be missing (`amend_node_request`). A request is a duplicate if an equal
//! one from these rounds has published an item that the node still has. Items are stored with the dedup key and the
//! round of their request, so this also works if the node itself was lost.
//!
//! Requests from other servers have no stamp, so each is a new publication. A duplicate item is better than a lost one.

use super::ServiceNode;
use std::collections::VecDeque;
use stentor_entity_core::delivery::DedupKey;
use stentor_entity_core::protocol::nodes::PublishRound;

/// Publications without an item that are remembered. They are only in memory.
const ITEMLESS_MAX: usize = 256;

/// The dedup keys and rounds of the last publications without an item, the oldest first.
#[derive(Debug, Default)]
pub(super) struct ItemlessPublications(VecDeque<(DedupKey, u64)>);

impl ItemlessPublications {
    /// Remembers a publication.
    pub(super) fn push(&mut self, dedup_key: DedupKey, round: u64) {
        if self.0.len() >= ITEMLESS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((dedup_key, round));
    }
}

impl ServiceNode {
    /// The result of the publication that a request duplicates: the id of its item, if it had one.
    pub(super) fn find_duplicate(
        &self,
        dedup_key: DedupKey,
        publish_round: PublishRound,
    ) -> Option<Option<&str>> {
        let is_duplicate =
            |(known, round): &(DedupKey, u64)| *known == dedup_key && *round >= publish_round.since;
        match self.items.published_by(dedup_key) {
            Some(header) => header.request.as_ref().is_some_and(is_duplicate).then_some(Some(&*header.id)),
            None => self.itemless_publications.0.iter().any(is_duplicate).then_some(None),
        }
    }
}
