//! Messages that wait only for streams without a connection. Such a stream may wait for days, and its client may never
//! return. So the account's other clients get these messages too. The stream keeps them, in case it is resumed.
//!
//! A connection can also be dead without the server's notice. So a new client gets all unacknowledged messages to the
//! account. Otherwise it would get them when that stream ends, behind newer ones.

use crate::user::User;
use crate::user::sessions::Resource;
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, LogId};

/// The stranded messages that other clients get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StrandedScope {
    /// Messages to the account. After a short loss of a connection, a message to one resource is for no other.
    ToAccount,
    /// All, including messages to the resource of a stream without a connection, as if the stream had ended.
    All,
}

/// The log entries that a resource was sent and has not acknowledged.
pub(super) fn held_by(resource: &Resource) -> impl Iterator<Item = LogId> {
    let queue = resource.management.iter().flat_map(|management| management.queue.iter());
    queue.filter_map(|pending| pending.source.pending_entry())
}

impl User {
    /// Offers stranded messages to the connected clients.
    pub(crate) fn share_stranded(&mut self, scope: StrandedScope, effects: &mut Effects) {
        let disconnected = || self.resources.iter().filter(|resource| resource.session.is_none());
        if !(1..self.resources.len()).contains(&disconnected().count()) {
            return;
        }
        let mut held: BTreeMap<LogId, u32> = BTreeMap::new();
        for id in disconnected().flat_map(held_by) {
            *held.entry(id).or_default() += 1;
        }
        let mut is_any = false;
        for (id, waiting) in &mut self.inbox.waiting {
            let is_in_scope = waiting.addressed_resource.as_deref().is_none_or(|name| {
                // An error refers to a message that this client has sent, so it stays with the stream.
                let is_private = waiting.is_device_only || waiting.kind.is_error();
                scope == StrandedScope::All
                    && !is_private
                    && disconnected().any(|resource| resource.name() == name)
            });
            if is_in_scope && !waiting.is_delivered && waiting.holders == held.get(id).copied().unwrap_or(0) {
                waiting.is_shared = true;
                is_any = true;
            }
        }
        if is_any {
            self.deliver_waiting(effects);
        }
    }

    /// Called when the resource at `index` begins to accept messages to the account.
    pub(crate) fn begin_accepting(&mut self, index: usize) {
        self.offer_undelivered(index);
        if let Some(resource) = self.resources.get_mut(index) {
            resource.log_position = self.delivery.tail();
        }
    }

    /// Offers a new client the messages to it and to the account that only other streams have, without an acknowledgement.
    pub(crate) fn offer_undelivered(&mut self, index: usize) {
        let Some(resource) = self.resources.get_mut(index) else { return };
        let waiting = self.inbox.waiting.iter().filter(|(_, entry)| {
            !entry.is_delivered && (entry.addressed_resource.is_none() || entry.is_addressed_to(resource))
        });
        let mut offered: BTreeSet<LogId> = waiting.map(|(id, _)| *id).collect();
        for id in held_by(resource).chain(resource.unread.iter().copied()) {
            offered.remove(&id);
        }
        resource.offered = offered.into();
    }

    /// The stream at `index` was resumed, and its client gets its messages again.
    pub(crate) fn unshare(&mut self, index: usize) {
        let Some(resource) = self.resources.get(index) else { return };
        let addressed_entries = self
            .inbox
            .waiting
            .values_mut()
            .filter(|entry| entry.addressed_resource.as_deref() == Some(resource.name()));
        for waiting in addressed_entries {
            waiting.is_shared = false;
        }
        for id in held_by(resource) {
            if let Some(waiting) = self.inbox.waiting.get_mut(&id) {
                waiting.is_shared = false;
            }
        }
    }
}
