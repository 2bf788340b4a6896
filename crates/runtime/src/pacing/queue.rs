//! The deliveries that an arbiter has accepted, and has not put into their mailboxes yet.
//!
//! They wait at their [`EntityHandle`], which posts them before any other message. So an entity gets its events in the
//! order of their arrival, and only its turn is delayed. It gets all that wait at once, and its session writes them together.

use crate::entities::EntityHandle;
use crate::limits::{DELIVERIES_QUEUED_MAX, DELIVERY_BATCH_SIZE};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use stentor_engine::SupervisorMessage;
use stentor_entity_core::delivery::audience;
use stentor_xmpp::{BareJid, Stanza};

/// The recipients that have deliveries waiting, by audience.
#[derive(Default)]
pub(crate) struct DeliveryQueue {
    audiences: BTreeMap<BareJid, AudienceQueue>,
    /// The last stanza that was queued, with its audience. Finding that can mean parsing the stanza.
    last: Option<(Stanza, BareJid)>,
    /// The deliveries that have passed the queue since the last batch.
    passed: usize,
}

#[derive(Default)]
struct AudienceQueue {
    recipients: VecDeque<Rc<EntityHandle>>,
    /// Each waiting delivery has a reference, so they are counted also if another message takes them along.
    ticket: Rc<()>,
}

impl AudienceQueue {
    fn len(&self) -> usize {
        Rc::strong_count(&self.ticket) - 1
    }
}

impl DeliveryQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.audiences.is_empty()
    }

    /// The audience behind which this delivery has to wait. A few pass an empty queue.
    pub(crate) fn audience_to_wait_for(&mut self, stanza: &Stanza) -> Option<BareJid> {
        if self.is_empty() && self.passed < DELIVERY_BATCH_SIZE {
            self.passed += 1;
            return None;
        }
        if !self.last.as_ref().is_some_and(|(last, _)| last.is_same_except_to(stanza)) {
            self.last = audience::of_delivery(stanza).map(|audience| (stanza.clone(), audience));
        }
        self.last.as_ref().map(|(_, audience)| audience.clone())
    }

    /// Queues a delivery. Beyond the limit it is posted, so that the arbiter falls behind, and its sessions stop reading.
    pub(crate) fn push(
        &mut self,
        audience: BareJid,
        recipient: &Rc<EntityHandle>,
        message: SupervisorMessage,
    ) {
        let queue = self.audiences.entry(audience).or_default();
        if queue.len().max(queue.recipients.len()) >= DELIVERIES_QUEUED_MAX {
            return recipient.post(message);
        }
        if !recipient.is_queued_with(&queue.ticket) {
            queue.recipients.push_back(Rc::clone(recipient));
        }
        recipient.queue(message, Rc::clone(&queue.ticket));
    }

    /// Posts a batch. Each audience gets a share, and at least one recipient, so a small room does not wait for a large one.
    pub(super) fn deliver_batch(&mut self) {
        let share = DELIVERY_BATCH_SIZE.div_ceil(self.audiences.len().max(1));
        self.audiences.retain(|_, queue| {
            let mut posted = 0;
            while posted < share
                && let Some(recipient) = queue.recipients.pop_front()
            {
                posted += recipient.post_queued();
            }
            !queue.recipients.is_empty()
        });
        self.passed = 0;
        self.last = None;
    }

    /// The number of waiting deliveries of each audience.
    pub(super) fn backlogs(&self) -> impl Iterator<Item = (BareJid, usize)> {
        self.audiences.iter().map(|(audience, queue)| (audience.clone(), queue.len()))
    }
}
