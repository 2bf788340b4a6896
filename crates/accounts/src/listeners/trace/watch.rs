//! Watches the messages with an address after they were traced. A watch has the times that no log has, and the messages
//! that leave nothing in a log. It is only in memory, so it ends when the user moves to another member.
//!
//! An account without a watch only finds the list empty, once for each fact.

use super::AccountTraceView;
use crate::user::AccountFact;
use stentor_engine::{ForwardOutcome, LogId};
use stentor_entity_core::admin_tasks::trace::{
    DeliveryState, MESSAGES_MAX, TraceDirection, TraceEvent, WATCH_MINUTES, describe_error,
};
use stentor_entity_core::delivery::entry::EntryDirection;
use stentor_entity_core::stanza::xep_0334_hints::is_storable;
use stentor_xmpp::{BareJid, Jid, Stanza, StanzaKind};

/// Watches of one account. A further one replaces the oldest.
const WATCHES_MAX: usize = 8;
/// Milliseconds for which a watch lasts.
const WATCH_TTL: u64 = WATCH_MINUTES * 60_000;

/// The recorded events of the messages with one address.
#[derive(Debug)]
pub(super) struct TraceWatch {
    peer: BareJid,
    /// When it ends, on the monotonic clock.
    until: u64,
    /// The oldest first.
    events: Vec<TraceEvent>,
}

impl TraceWatch {
    fn push(&mut self, event: TraceEvent) {
        if self.events.len() >= 2 * MESSAGES_MAX as usize {
            self.events.remove(0);
        }
        self.events.push(event);
    }

    fn is_peer(&self, address: Option<&Jid>) -> bool {
        address.is_some_and(|address| address.bare() == self.peer.as_str())
    }
}

/// True for a message with content. Typing notices would displace those.
fn is_watched(stanza: &Stanza) -> bool {
    stanza.kind() == StanzaKind::Message && !stanza.is_error() && is_storable(stanza)
}

impl AccountTraceView<'_> {
    /// Begins a watch, or makes it last longer.
    pub(super) fn watch(&mut self, peer: &BareJid) {
        let until = self.now.monotonic + WATCH_TTL;
        let watches = &mut self.watches;
        let earlier = watches.iter().position(|watch| watch.peer == *peer).map(|at| watches.remove(at));
        if watches.len() >= WATCHES_MAX {
            watches.remove(0);
        }
        let events = earlier.map(|watch| watch.events).unwrap_or_default();
        watches.push(TraceWatch { peer: peer.clone(), until, events });
        // The event of the timer ends the watch.
        self.out.set_timer(WATCH_TTL, 0);
    }

    /// The recorded events of messages with this peer.
    pub(super) fn watched_events(&self, peer: &BareJid) -> &[TraceEvent] {
        self.watches.iter().find(|watch| watch.peer == *peer).map_or(&[], |watch| &watch.events)
    }

    /// Records the messages of a fact. At the end of an event, it updates the delivery state of earlier ones.
    pub(super) fn record_fact(&mut self, fact: AccountFact<'_>) {
        let at = self.now.unix;
        let mut watches = std::mem::take(&mut self.watches);
        watches.retain(|watch| watch.until > self.now.monotonic && self.status().exists);
        for watch in &mut watches {
            let event = match fact {
                AccountFact::Stored(id, entry) => {
                    self.trace_event(&watch.peer, id, (entry.at, &entry.direction, &entry.stanza))
                }
                AccountFact::Sent { message, id: Some(id), .. } => {
                    self.trace_event(&watch.peer, id, (at, &EntryDirection::Out(None), message))
                }
                AccountFact::Sent { message, .. } if watch.is_peer(message.to()) && is_watched(message) => {
                    message.from().filter(|from| !from.is_bare()).map(|_| {
                        TraceEvent::from_stanza(
                            TraceDirection::Sent,
                            message,
                            at,
                            None,
                            DeliveryState::Passed,
                        )
                    })
                }
                AccountFact::Decided { stanza, outcome, is_logged: false }
                    if *outcome != ForwardOutcome::Deferred
                        && watch.is_peer(stanza.from())
                        && is_watched(stanza) =>
                {
                    let state = self.transient_delivery_state(stanza, outcome);
                    let event = TraceEvent::from_stanza(TraceDirection::Received, stanza, at, None, state);
                    (!self.drops.ends_with(&event)).then_some(event)
                }
                AccountFact::EventEnd { .. } => {
                    for event in watch.events.iter_mut() {
                        self.update_event(event);
                    }
                    None
                }
                _ => None,
            };
            if let Some(event) = event {
                watch.push(event);
            }
        }
        self.watches = watches;
    }

    fn transient_delivery_state(&self, received: &Stanza, outcome: &ForwardOutcome) -> DeliveryState {
        match (outcome, received.from().and_then(|from| self.rejection_reason(from))) {
            (ForwardOutcome::Rejected(error), Some(why)) => {
                DeliveryState::Refused(format!("{}: {why}", error.condition.name()))
            }
            (ForwardOutcome::Rejected(error), None) => DeliveryState::Refused(describe_error(error, true)),
            _ if self.clients().is_empty() => {
                DeliveryState::Refused("this type of message is dropped if no client is connected".into())
            }
            _ => DeliveryState::Passed,
        }
    }

    fn update_event(&self, event: &mut TraceEvent) {
        if let (Some(entry), DeliveryState::Waiting(_) | DeliveryState::Done(None)) =
            (event.entry, &event.state)
        {
            self.record_push(event);
            event.state = match self.delivery_state(event.side, LogId(entry)) {
                DeliveryState::Done(_) => DeliveryState::Done(Some(self.now.unix)),
                state => state,
            };
        }
    }
}
