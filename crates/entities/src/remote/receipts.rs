//! Reports to a room whether the peer has handled its presence (`room/unconfirmed.rs`).

use super::RemoteDomain;
use crate::protocol::occupant_session::PresenceReceipt;
use std::collections::HashMap;
use stentor_engine::{Effects, EntityEvent, EntityKey};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Rooms whose round is remembered. Other rooms retransmit their last presence.
const ROOMS_MAX: usize = 100_000;

/// For each room, the last round whose beginning this entity has seen.
#[derive(Debug, Default)]
pub(super) struct PresenceRounds(HashMap<BareJid, u64>);

impl RemoteDomain {
    /// Handles the beginning of a round, or a room's request for a receipt. Returns false for other stanzas. While presence
    /// of the room is pending, there is no response, and the room retries.
    pub(super) fn handle_receipt(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some((receipt, room)) = PresenceReceipt::parse(stanza).zip(stanza.from().map(Jid::to_bare))
        else {
            return false;
        };
        let response = match receipt {
            PresenceReceipt::Begin(round) => {
                if self.rounds.0.len() >= ROOMS_MAX {
                    self.rounds.0.clear();
                }
                self.rounds.0.insert(room, round);
                return true;
            }
            PresenceReceipt::Request { round, .. } if self.rounds.0.get(&room) != Some(&round) => {
                PresenceReceipt::Lost(round)
            }
            PresenceReceipt::Request { round, change }
                if !self.links.values().any(|link| link.has_presence_of(&room)) =>
            {
                PresenceReceipt::Confirmed { round, change }
            }
            _ => return true,
        };
        let response = response.to_message(&self.domain, &room);
        effects.send(EntityKey::Room(room), EntityEvent::Relay(response));
        true
    }
}
