//! Messages that wait only for streams without a connection. Such a stream may wait for days, and its client may never
//! return. So the account's other clients get these messages too. The stream keeps them, in case it is resumed.

use crate::user::User;
use crate::user::sessions::Resource;
use std::collections::BTreeMap;
use stentor_engine::{Effects, LogId};

/// The stranded messages that other clients get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stranded {
    /// Those to the account. After a short loss of a connection, a message to one resource is for no other.
    ToAccount,
    /// Also those to the resource of such a stream, as if the stream had ended.
    All,
}

/// The log entries that a resource was sent and has not acknowledged.
fn held_by(resource: &Resource) -> impl Iterator<Item = LogId> {
    let queue = resource.management.iter().flat_map(|management| management.queue.iter());
    queue.filter_map(|pending| pending.source.waiting())
}

impl User {
    /// Offers stranded messages to the connected clients.
    pub(crate) fn share_stranded(&mut self, which: Stranded, effects: &mut Effects) {
        let away = || self.resources.iter().filter(|resource| resource.session.is_none());
        if !(1..self.resources.len()).contains(&away().count()) {
            return;
        }
        let mut held: BTreeMap<LogId, u32> = BTreeMap::new();
        away().flat_map(held_by).for_each(|id| *held.entry(id).or_default() += 1);
        let mut is_any = false;
        for (id, waiting) in &mut self.inbox.waiting {
            let is_meant = waiting.named.as_deref().is_none_or(|name| {
                // An error answers what this client has sent, so it stays with the stream.
                let is_private = waiting.is_of_device || waiting.is_error;
                which == Stranded::All && !is_private && away().any(|resource| resource.name() == name)
            });
            if is_meant && !waiting.is_taken && waiting.holders == held.get(id).copied().unwrap_or(0) {
                waiting.is_shared = true;
                is_any = true;
            }
        }
        if is_any {
            self.offer_waiting(effects);
        }
    }

    /// The stream at `index` was resumed, and its client gets its messages again.
    pub(crate) fn unshare(&mut self, index: usize) {
        let Some(resource) = self.resources.get(index) else { return };
        let named = self.inbox.waiting.values_mut().filter(|it| it.named.as_deref() == Some(resource.name()));
        named.for_each(|waiting| waiting.is_shared = false);
        for id in held_by(resource) {
            if let Some(waiting) = self.inbox.waiting.get_mut(&id) {
                waiting.is_shared = false;
            }
        }
    }
}
