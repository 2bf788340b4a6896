//! Forwards that are sent a few at a time, so that a chat message does not wait behind all of them in the mailboxes and in
//! the database. They are in the log and in the outbox from the start, like all others.

use super::{OutgoingMessage, RETRY_TIMER, ReliableDelivery};
use crate::lazy_box::ConstEmpty;
use std::collections::BTreeMap;
use stentor_engine::{Effects, EntityEvent, EntityKey, ForwardedStanza, LogId, Now, OutboxEntryId};
use stentor_xmpp::Stanza;

/// Milliseconds after which an unconfirmed forward leaves the window, so that silent recipients do not stop the others.
const SLOW_AFTER: u64 = 250;

/// The state of the forwards that are sent a few at a time.
#[derive(Debug, Default)]
pub(super) struct SendWindow {
    size: usize,
    /// The forwards that were not sent yet, each with the message that it follows.
    queued: BTreeMap<LogId, Option<LogId>>,
    /// The forwards in the window, each with the time at which it becomes slow.
    in_flight: BTreeMap<LogId, u64>,
}

impl ConstEmpty for SendWindow {
    const EMPTY: &'static Self = &Self { size: 0, queued: BTreeMap::new(), in_flight: BTreeMap::new() };
}

impl SendWindow {
    /// True if this forward waits for its first transmission.
    pub(super) fn is_queued(&self, id: LogId) -> bool {
        self.queued.contains_key(&id)
    }
}

impl ReliableDelivery {
    /// Sends several messages of the entity itself, of which at most `window` are unconfirmed at a time. Those for other
    /// servers are sent at once, because they cost no write here.
    pub fn post_windowed(
        &mut self,
        now: Now,
        stanzas: Vec<(EntityKey, Stanza)>,
        window: usize,
        effects: &mut Effects,
    ) {
        if stanzas.len() <= window && self.outbox.window.queued.is_empty() {
            return self.post_all(now, stanzas, effects);
        }
        self.outbox.window.size = window;
        for (target, stanza) in stanzas {
            if matches!(target, EntityKey::Domain(_)) {
                self.post(now, target, stanza, effects);
                continue;
            }
            let (id, previous) =
                self.append_outgoing(now, target, OutgoingMessage::internal(stanza), effects);
            self.outbox.window.queued.insert(id, previous);
        }
        self.advance_window(now, None, effects);
    }

    /// Frees the places of the `answered` forward and of the slow ones, and sends queued forwards in their place.
    pub(super) fn advance_window(&mut self, now: Now, answered: Option<LogId>, effects: &mut Effects) {
        if self.outbox.window.queued.is_empty() {
            self.outbox.window = Default::default();
            return;
        }
        let window = &mut *self.outbox.window;
        window.in_flight.retain(|id, slow_at| Some(*id) != answered && *slow_at > now.monotonic);
        while window.in_flight.len() < window.size
            && let Some((id, previous)) = window.queued.pop_first()
        {
            // The report of a gap makes the outbox send a queued forward ahead of its turn.
            let Some(entry) = self.outbox.unsettled.get_mut(&id).filter(|entry| !entry.is_retry) else {
                continue;
            };
            entry.sent_at = now.monotonic;
            window.in_flight.insert(id, now.monotonic + SLOW_AFTER);
            let name = OutboxEntryId { sender: self.key.clone(), id };
            let forward = ForwardedStanza { name, previous, stanza: entry.message.stanza.clone() };
            effects.send(entry.target.clone(), EntityEvent::Forward(forward));
        }
        effects.ensure_timer(SLOW_AFTER, RETRY_TIMER);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeouts;
    use stentor_engine::{ForwardConfirmation, ForwardOutcome, InjectedBugs, OutgoingEffect};
    use stentor_xmpp::{BareJid, MessageType};

    fn user(number: usize) -> EntityKey {
        EntityKey::User(BareJid::parse(&format!("u{number}@a.example")).unwrap())
    }

    fn at(monotonic: u64) -> Now {
        Now { monotonic, unix: 1 }
    }

    /// The recipients and ids of the forwards that a step sends.
    fn forwards(step: impl FnOnce(&mut Effects)) -> (Vec<EntityKey>, Vec<LogId>) {
        let mut effects = Effects::new();
        step(&mut effects);
        let forward = |effect: &OutgoingEffect| match effect {
            OutgoingEffect::Event(to, EntityEvent::Forward(forward)) => Some((to.clone(), forward.name.id)),
            _ => None,
        };
        effects.outgoing().iter().filter_map(forward).unzip()
    }

    #[test]
    fn confirmations_and_silence_advance_the_window() {
        let mut delivery = ReliableDelivery::new(user(99), InjectedBugs::default());
        let stanzas = (0..8).map(|number| (user(number), Stanza::message(MessageType::Normal))).collect();
        let (first, ids) = forwards(|effects| delivery.post_windowed(at(1), stanzas, 2, effects));
        assert_eq!(first, [user(0), user(1)]);

        let confirmation =
            ForwardConfirmation { id: ids[0], target: user(0), outcome: ForwardOutcome::Accepted };
        let (next, _) = forwards(|effects| drop(delivery.on_confirm(at(2), confirmation, effects)));
        assert_eq!(next, [user(2)]);

        let (after_silence, _) = forwards(|effects| delivery.on_retry_timer(at(2 + SLOW_AFTER), effects));
        assert_eq!(after_silence, [user(3), user(4)]);

        let (retried, _) =
            forwards(|effects| delivery.on_retry_timer(at(2 + timeouts::FORWARD_RETRY), effects));
        assert_eq!(retried, [user(5), user(6), user(1), user(2)], "the last one is still queued");
    }
}
