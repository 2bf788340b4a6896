//! Reliable delivery between entities. A message stays in the sender's log until the recipient has confirmed it. Until
//! then it is retransmitted. The recipient accepts it only once.
//!
//! An entity has one [`ReliableDelivery`]. It passes events to it, and gets back what it has to decide.
//! `ReliableDelivery` never calls the entity. It manages:
//!
//! - the ids of the entity's log ([`ids`])
//! - which entries are not settled ([`unsettled`])
//! - sent messages that are not confirmed ([`outbox`])
//! - the last message that was decided for each sender ([`forward_history`])
//! - the last stanza that was handled from each stream of another server ([`inbound_streams`])
//! - dedup keys, which identify messages that clients send again ([`dedup`])
//! - errors for messages from other servers ([`bounces`])

pub mod audience;
mod bounces;
mod dedup;
pub mod entry;
mod forward_history;
mod ids;
mod inbound_queue;
mod inbound_streams;
mod outbox;
mod request_confirmations;
mod unsettled;

pub use dedup::{DedupKey, SENT, exchange_key};
pub use forward_history::{SEEN, SENDERS_MAX, eviction_threshold};
pub(crate) use ids::first_id_at;
pub use ids::id_timestamp;
pub(crate) use inbound_queue::{DECLINED, has_next_substream};
pub use inbound_queue::{InboundDispatch, InboundQueue};
pub use outbox::{OutgoingMessage, RETRY_TIMER, SettleUrgency, SettledEntry};
pub(crate) use request_confirmations::RequestConfirmations;

use crate::lazy_box::LazyBox;
use bounces::DelegatedBounces;
use dedup::DedupCache;
use forward_history::ForwardHistory;
use ids::LogIdAllocator;
use inbound_streams::InboundStreams;
use outbox::Outbox;
use stentor_engine::{EntityKey, InjectedBugs};
use unsettled::UnsettledEntries;

/// An entity's part in reliable delivery: its outbox, and what it knows of the messages that it has accepted.
#[derive(Debug)]
pub struct ReliableDelivery {
    key: EntityKey,
    injected_bugs: InjectedBugs,
    ids: LogIdAllocator,
    unsettled: UnsettledEntries,
    outbox: Outbox,
    dedup_cache: LazyBox<DedupCache>,
    forward_history: ForwardHistory,
    inbound_streams: LazyBox<InboundStreams>,
    bounces: LazyBox<DelegatedBounces>,
}

impl ReliableDelivery {
    /// The delivery state of the entity with this key, before its first message.
    pub fn new(key: EntityKey, injected_bugs: InjectedBugs) -> Self {
        let outbox = Outbox::default();
        let dedup_cache = LazyBox::default();
        let forward_history = ForwardHistory::default();
        let allocator = LogIdAllocator::default();
        let unsettled = UnsettledEntries::default();
        let inbound_streams = LazyBox::default();
        Self {
            key,
            injected_bugs,
            ids: allocator,
            unsettled,
            outbox,
            dedup_cache,
            forward_history,
            inbound_streams,
            bounces: LazyBox::default(),
        }
    }

    /// Empty state for an entity that starts again after its end. Its log is empty, but new messages must not reuse
    /// the ids of old ones: their receivers remember those ids, and the clock may stand still or go back.
    pub fn reset(&self) -> Self {
        Self { ids: self.ids.reset(), ..Self::new(self.key.clone(), self.injected_bugs) }
    }
}
