//! Reports to a room whether the peer has handled its presence (`rooms/src/room/occupants/unconfirmed.rs`).

use super::RemoteDomain;
use std::collections::{BTreeSet, HashMap};
use stentor_engine::{Effects, EntityEvent, EntityKey};
use stentor_entity_core::protocol::occupant_session::PresenceReceipt;
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Rooms whose round is remembered. Other rooms retransmit their last presence.
const ROOMS_MAX: usize = 100_000;

#[derive(Debug, Default)]
pub(super) struct PresenceRounds {
    /// For each room, the last round whose beginning this entity has seen.
    current: HashMap<BareJid, u64>,
    /// The rooms that wait for a receipt of their current round, each with the change that it has asked about.
    requested: HashMap<BareJid, u64>,
}

impl RemoteDomain {
    /// Handles the beginning of a round, or a room's request for a receipt. Returns false for other stanzas. While presence
    /// of the room is pending, the response waits.
    pub(super) fn handle_receipt(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some((receipt, room)) = PresenceReceipt::parse(stanza).zip(stanza.from().map(Jid::to_bare))
        else {
            return false;
        };
        match receipt {
            PresenceReceipt::Begin(round) => {
                if self.rounds.current.len() >= ROOMS_MAX {
                    self.rounds = PresenceRounds::default();
                }
                self.rounds.requested.remove(&room);
                self.rounds.current.insert(room, round);
            }
            PresenceReceipt::Request { round, .. } if self.rounds.current.get(&room) != Some(&round) => {
                self.send_receipt(room, PresenceReceipt::Lost(round), effects);
            }
            PresenceReceipt::Request { change, .. } => {
                self.rounds.requested.insert(room.clone(), change);
                self.confirm_if_handled(room, effects);
            }
            PresenceReceipt::Confirmed { .. } | PresenceReceipt::Lost(_) => {}
        }
        true
    }

    /// The peer has handled these stanzas. Sends the receipts that have waited for them.
    pub(super) fn send_due_receipts(&mut self, stanzas: &[Stanza], effects: &mut Effects) {
        if self.rounds.requested.is_empty() {
            return;
        }
        let senders: BTreeSet<BareJid> = stanzas.iter().filter_map(Stanza::from).map(Jid::to_bare).collect();
        for sender in senders {
            self.confirm_if_handled(sender, effects);
        }
    }

    fn confirm_if_handled(&mut self, room: BareJid, effects: &mut Effects) {
        let Some((&change, &round)) = self.rounds.requested.get(&room).zip(self.rounds.current.get(&room))
        else {
            return;
        };
        if !self.links.values().any(|link| link.has_presence_of(&room)) {
            self.rounds.requested.remove(&room);
            self.send_receipt(room, PresenceReceipt::Confirmed { round, change }, effects);
        }
    }

    fn send_receipt(&self, room: BareJid, receipt: PresenceReceipt, effects: &mut Effects) {
        let response = receipt.to_message(&self.domain, &room);
        effects.send(EntityKey::Room(room), EntityEvent::Relay(response));
    }
}
