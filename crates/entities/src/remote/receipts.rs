//! Tells a room whether the peer has handled its presence (`room/unconfirmed.rs`).

use super::RemoteDomain;
use crate::protocol::stay::Receipt;
use std::collections::HashMap;
use stentor_engine::{Effects, Event, Key};
use stentor_xmpp::{BareJid, Jid, Stanza};

/// Rooms whose round is remembered. Others repeat their last presence.
const ROOMS_MAX: usize = 100_000;

/// For each room, the last round whose beginning this entity has seen.
#[derive(Debug, Default)]
pub(super) struct Rounds(HashMap<BareJid, u64>);

impl RemoteDomain {
    /// Handles the beginning of a round, or a room's question. Returns false for other stanzas. While presence of the
    /// room waits, there is no answer, and the room asks again.
    pub(super) fn gives_receipt(&mut self, stanza: &Stanza, effects: &mut Effects) -> bool {
        let Some((receipt, room)) = Receipt::of(stanza).zip(stanza.from().map(Jid::to_bare)) else {
            return false;
        };
        let answer = match receipt {
            Receipt::Begin(round) => {
                if self.rounds.0.len() >= ROOMS_MAX {
                    self.rounds.0.clear();
                }
                self.rounds.0.insert(room, round);
                return true;
            }
            Receipt::Ask { round, .. } if self.rounds.0.get(&room) != Some(&round) => Receipt::Lost(round),
            Receipt::Ask { round, change } if !self.links.values().any(|it| it.has_presence_of(&room)) => {
                Receipt::Confirmed { round, change }
            }
            _ => return true,
        };
        let answer = answer.message(&self.domain, &room);
        effects.send(Key::Room(room), Event::Relay(answer));
        true
    }
}
