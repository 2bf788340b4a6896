//! Recognises repeated publications. A publisher gets no answer if a server dies, and then sends its request again.
//!
//! The node reads no clock for this. The publisher's account stamps each publication with its current round, and with the
//! first round from which an answer can be missing ([`crate::user::User::asks_node`]). A request is a repeat if an
//! equal one from these rounds has published an item that the node still has. Items are stored with the mark and the
//! round of their request, so this also works if the node itself was lost.
//!
//! Requests from other servers have no stamp, so each is a new publication. An item that comes twice is better than a
//! lost one.

use super::ServiceNode;
use crate::mail::Mark;
use crate::protocol::nodes::Stamp;
use std::collections::VecDeque;

/// Publications without an item that are remembered. They are only in memory.
const SIGNALS_MAX: usize = 256;

/// The marks and rounds of the last publications without an item, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Signals(VecDeque<(Mark, u64)>);

impl Signals {
    /// Remembers a publication.
    pub(super) fn add(&mut self, mark: Mark, round: u64) {
        if self.0.len() >= SIGNALS_MAX {
            self.0.pop_front();
        }
        self.0.push_back((mark, round));
    }
}

impl ServiceNode {
    /// The result of the publication that a request repeats: the id of its item, if it had one.
    pub(super) fn repeated(&self, mark: Mark, stamp: Stamp) -> Option<Option<&str>> {
        let is_it = |(known, round): &(Mark, u64)| *known == mark && *round >= stamp.since;
        match self.items.published_by(mark) {
            Some(head) => head.request.as_ref().is_some_and(is_it).then_some(Some(&*head.id)),
            None => self.signals.0.iter().any(is_it).then_some(None),
        }
    }
}
