//! The work that an arbiter has accepted and not finished: events in the mailboxes of its entities, and writes that the
//! store has not finished. While there is too much, its sessions accept no further stanzas. So the time that a message
//! waits inside the server does not grow with the number of clients that send.

use crate::limits::{BACKLOG_BYTES_PER_UNIT, BACKLOG_ITEM_WEIGHT_MAX, BACKLOG_MAX, LINK_CHECK_INTERVAL};
use crate::local;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use stentor_engine::{EntityEvent, FromSession, StoreWrite, WriteSet};
use stentor_xmpp::Stanza;

thread_local! {
    static BACKLOG: Cell<usize> = const { Cell::new(0) };
    /// The number of guards, including those without weight.
    static GUARDS: Cell<usize> = const { Cell::new(0) };
    /// The write sets in flight, oldest first.
    static SETS: RefCell<VecDeque<BacklogGuard>> = const { RefCell::new(VecDeque::new()) };
    /// Messages to other members since the links last had room.
    static SENT: Cell<usize> = const { Cell::new(0) };
}

/// A part of this arbiter's backlog. It counts until it is dropped, which must happen on the same thread.
#[derive(Debug)]
pub(crate) struct BacklogGuard(usize);

impl BacklogGuard {
    fn new(weight: usize) -> Self {
        BACKLOG.set(BACKLOG.get() + weight);
        GUARDS.set(GUARDS.get() + 1);
        Self(weight)
    }

    /// Creates a guard for work that causes no backpressure, but must be done before the server stops.
    pub(crate) fn weightless() -> Self {
        Self::new(0)
    }

    /// Creates a guard for stanzas or writes of one account, with these sizes.
    fn from_sizes(sizes: impl ExactSizeIterator<Item = usize>) -> Self {
        Self::new((sizes.len() + sizes.sum::<usize>() / BACKLOG_BYTES_PER_UNIT).min(BACKLOG_ITEM_WEIGHT_MAX))
    }

    /// Creates a guard for an event in a mailbox.
    pub(crate) fn from_event(event: &EntityEvent) -> Self {
        match event {
            EntityEvent::Session(_, FromSession::Inbound { stanzas, .. }) => {
                Self::from_sizes(stanzas.iter().map(Stanza::size))
            }
            _ => Self::new(1),
        }
    }
}

impl Drop for BacklogGuard {
    fn drop(&mut self) {
        BACKLOG.set(BACKLOG.get().saturating_sub(self.0));
        GUARDS.set(GUARDS.get().saturating_sub(1));
    }
}

/// Records that a write set was sent to the store.
pub(crate) fn record_write_started(set: &WriteSet) {
    SETS.with_borrow_mut(|sets| {
        sets.push_back(BacklogGuard::from_sizes(set.writes.iter().map(StoreWrite::bytes)))
    });
}

/// Records that a write set has finished. It need not be the oldest, but each finishes once, so the sum stays right.
pub(crate) fn record_write_finished() {
    SETS.with_borrow_mut(VecDeque::pop_front);
}

/// Records that messages were put on the link to another member.
pub(crate) fn sent(count: usize) {
    SENT.set(SENT.get().saturating_add(count));
}

/// True if this arbiter has no message in an entity's mailbox, and no write in flight.
pub(crate) fn is_empty() -> bool {
    GUARDS.get() == 0
}

/// True if this arbiter has too much to do, or another member does not keep up with it.
pub fn is_behind() -> bool {
    BACKLOG.get() >= BACKLOG_MAX || has_congested_link()
}

/// True if a link is congested. The links are behind locks, so they are only checked after many messages.
fn has_congested_link() -> bool {
    if SENT.get() < LINK_CHECK_INTERVAL {
        return false;
    }
    let is_congested = local::with(|local| local.shared.has_congested_link()).unwrap_or(false);
    if !is_congested {
        SENT.set(0);
    }
    is_congested
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entity_actor::EntityEnvelope;
    use stentor_engine::{EntityKey, Epoch, SupervisorMessage};
    use stentor_xmpp::BareJid;

    fn set(writes: usize) -> WriteSet {
        let owner = EntityKey::User(BareJid::parse("juliet@example.org").unwrap());
        WriteSet {
            owner,
            epoch: Epoch(1),
            ticket: 1,
            writes: vec![StoreWrite::Erase; writes],
            offer_role: None,
            is_background: false,
        }
    }

    #[test]
    fn pending_writes_and_events_add_up() {
        for _ in 1..BACKLOG_MAX {
            record_write_started(&set(1));
        }
        assert!(!is_behind());
        let event = BacklogGuard::from_event(&EntityEvent::ReattachComplete { has_missed_members: false });
        assert!(is_behind());
        drop(event);
        assert!(!is_behind());
        for _ in 1..BACKLOG_MAX {
            record_write_finished();
        }
        assert_eq!(BACKLOG.get(), 0);
    }

    /// Otherwise the store could close before an account has written the streams that the next process resumes.
    #[test]
    fn arbiter_is_not_idle_before_its_entities_have_shut_down() {
        let envelope = EntityEnvelope::new(SupervisorMessage::Shutdown);
        assert!(!is_empty());
        drop(envelope);
        assert!(is_empty());
    }

    #[test]
    fn one_large_write_causes_no_backpressure() {
        record_write_started(&set(2 * BACKLOG_MAX));
        assert!(!is_behind());
    }
}
