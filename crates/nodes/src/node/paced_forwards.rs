//! The durable notifications that a large node sends to local accounts itself. They are in its outbox from the start,
//! and are [paced](super::pacer) like those of its relays.

use super::load::OUTBOX_MAX;
use super::pacer::{ForwardPacer, IN_FLIGHT_MAX};
use super::{ServiceNode, timer};
use std::collections::VecDeque;
use stentor_engine::{Effects, EntityKey, ForwardConfirmation, Now};
use stentor_entity_core::delivery::HeldForward;
use stentor_xmpp::Stanza;

/// Above this number, forwards are sent without pacing. So pacing alone never fills the outbox, and refuses no item.
const HELD_MAX: usize = OUTBOX_MAX / 2;

/// The forwards that were not sent yet, oldest first. A node has this state only while there are some.
#[derive(Debug)]
pub(super) struct PacedForwards {
    held: VecDeque<HeldForward>,
    pacer: ForwardPacer,
}

impl ServiceNode {
    /// Stores durable notifications, and sends them at once unless the node is large.
    pub(super) fn post_notifications(
        &mut self,
        now: Now,
        notifications: Vec<(EntityKey, Stanza)>,
        effects: &mut Effects,
    ) {
        if notifications.is_empty() || (self.paced.is_none() && !self.subscribers.has_relays()) {
            self.delivery.post_all(now, notifications, effects);
            return;
        }
        let paced = self.paced.get_or_insert_with(|| {
            Box::new(PacedForwards { held: VecDeque::new(), pacer: ForwardPacer::new(IN_FLIGHT_MAX) })
        });
        for (target, stanza) in notifications {
            if matches!(target, EntityKey::User(_)) {
                paced.held.push_back(self.delivery.hold(now, target, stanza, effects));
            } else {
                self.delivery.post(now, target, stanza, effects);
            }
        }
        self.send_paced(now, effects);
    }

    /// Passes a confirmation to the pacer, and sends what it then allows.
    pub(super) fn pace_after(&mut self, now: Now, confirmation: &ForwardConfirmation, effects: &mut Effects) {
        if let Some(paced) = &mut self.paced {
            paced.pacer.on_confirm(now, confirmation);
            self.send_paced(now, effects);
        }
    }

    /// Sends the forwards that the pacer allows.
    pub(super) fn send_paced(&mut self, now: Now, effects: &mut Effects) {
        let Some(paced) = &mut self.paced else { return };
        while let Some(&forward) = paced.held.front() {
            let is_over_limit = paced.held.len() > HELD_MAX;
            if !is_over_limit && !paced.pacer.poll_ready(now, timer::PACE, effects) {
                return;
            }
            paced.held.pop_front();
            if let Some(target) = self.delivery.release(now, forward, effects)
                && !is_over_limit
            {
                paced.pacer.on_sent(now, target, forward.id);
            }
        }
        self.paced = None;
    }
}
