//! The last stanzas that scripts have dropped. They leave nothing in a log, and nobody gets an error. So only this
//! record can explain them later.

use super::AccountTraceView;
use serde::{Deserialize, Serialize};
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::admin_tasks::trace::{DeliveryState, TraceDirection, TraceEvent};
use stentor_entity_core::state::stored;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// The record of [`RecentDrops`] in the collection `state`.
pub(super) const DROPS_RECORD: &str = "dropped";
/// Drops that an account remembers. The record is written for each one, and is loaded with the account.
const DROPS_MAX: usize = 20;

/// The events of the last drops, each with the bare address of the other side. The oldest comes first.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct RecentDrops {
    events: Vec<(String, TraceEvent)>,
}

impl RecentDrops {
    /// The drops of stanzas from or to this address.
    pub(super) fn with(&self, peer: &BareJid) -> impl Iterator<Item = &TraceEvent> {
        self.events.iter().filter(move |(other, _)| other == peer.as_str()).map(|(_, event)| event)
    }

    /// True if this event is about the stanza that was dropped last.
    pub(super) fn ends_with(&self, event: &TraceEvent) -> bool {
        self.events
            .last()
            .is_some_and(|(_, last)| (last.side, last.at, &last.id) == (event.side, event.at, &event.id))
    }
}

impl AccountTraceView<'_> {
    /// Records that a script has dropped a stanza from `peer`, or with `is_sent` one to it.
    pub(super) fn record_drop(&mut self, stanza: &Stanza, peer: &Jid, is_sent: bool, script: &str) {
        let direction = if is_sent { TraceDirection::Sent } else { TraceDirection::Received };
        let state = DeliveryState::Refused(format!("the script {script} dropped it, without an error"));
        let event = TraceEvent::from_stanza(direction, stanza, self.now.unix, None, state);
        let events = &mut self.drops.events;
        if events.len() >= DROPS_MAX {
            events.remove(0);
        }
        events.push((peer.bare().to_owned(), event));
        let record = stored::encode(&self.drops);
        self.out.put(STATE, DROPS_RECORD, record);
    }
}
