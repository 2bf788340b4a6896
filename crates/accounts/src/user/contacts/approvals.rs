//! Presence follows the approval of a subscription only when the contact has confirmed that (RFC 6121 3.1.5). It must
//! not undo the directed presence that a client sends to the contact in between.

use std::collections::BTreeSet;
use stentor_engine::{Effects, LogId};
use stentor_xmpp::{Jid, Stanza};

/// The presences to full JIDs that are kept for one client.
const PRESENCES_MAX: usize = 16;

/// The approvals in the outbox whose contacts have got directed presence of one client since.
#[derive(Debug, Default)]
pub(crate) struct SupersededApprovals {
    /// The presence went to the contact's bare JID.
    by_bare: BTreeSet<LogId>,
    /// These presences went to full JIDs. The contact's other clients still need the general presence.
    by_full: Vec<(LogId, Stanza)>,
}

impl SupersededApprovals {
    /// Records directed presence to a contact whose approval has this entry.
    pub(super) fn record(&mut self, approval: LogId, presence: &Stanza, effects: &mut Effects) {
        if presence.to().is_none_or(Jid::is_bare) {
            self.by_bare.insert(approval);
            return;
        }
        self.by_full.retain(|(id, earlier)| *id != approval || earlier.to() != presence.to());
        if self.by_full.len() < PRESENCES_MAX {
            self.by_full.push((approval, presence.clone()));
        } else {
            effects.limit_reached(format!(
                "A client has sent directed presence to more than {PRESENCES_MAX} clients of contacts who do not \
                 have their approval yet, so its general presence will replace some of it."
            ));
        }
    }

    /// Forgets the approvals that have left the outbox.
    pub(super) fn retain(&mut self, is_pending: impl Fn(LogId) -> bool) {
        self.by_bare.retain(|id| is_pending(*id));
        self.by_full.retain(|(id, _)| is_pending(*id));
    }

    /// The stanzas that follow this approval, given the client's general presence with the contact's address.
    pub(super) fn presence_after(&self, approval: LogId, general: Stanza) -> Vec<Stanza> {
        if self.by_bare.contains(&approval) {
            return Vec::new();
        }
        let directed = self.by_full.iter().filter(|(id, _)| *id == approval);
        [general].into_iter().chain(directed.map(|(_, presence)| presence.clone())).collect()
    }
}
