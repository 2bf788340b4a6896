//! Local clients that did not get a stanza, because a link between members or the queue of their account was full. The
//! account would notice the gap at the next message, but there may be none. So a moment later, the room tells the account
//! where its log ends, and the account asks for what it lacks ([`catch_up`](crate::room::readers::catch_up)).

use crate::protocol::stay::Signal;
use crate::room::{Room, Timer};
use std::collections::BTreeSet;
use stentor_engine::Effects;
use stentor_xmpp::FullJid;

/// Milliseconds until the account is told. By then, a full link usually has room. If not, this is repeated.
const AGAIN_AFTER: u64 = 1_000;
/// Clients that are remembered although they are not in the room. They may have missed their removal.
const STRANGERS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Missed(BTreeSet<FullJid>);

impl Room {
    /// Notes that a client did not get a stanza.
    pub(crate) fn note_missed(&mut self, client: FullJid, effects: &mut Effects) {
        if self.missed.0.is_empty() {
            Timer::Missed.set(AGAIN_AFTER, effects);
        }
        if self.missed.0.len() < STRANGERS_MAX || self.occupants.of(&client).is_some() {
            self.missed.0.insert(client);
        }
    }

    /// Tells the accounts of these clients.
    pub(crate) fn remind_missed(&mut self, effects: &mut Effects) {
        for client in std::mem::take(&mut self.missed.0) {
            self.tell_last(&client, effects);
        }
    }

    /// Tells a client's account where the log ends, or that the client is not in the room.
    pub(crate) fn tell_last(&self, client: &FullJid, effects: &mut Effects) {
        let last = self.occupants.of(client).map(|_| self.ids.text(self.last_said));
        self.signal(client, Signal::Last(last.as_deref()), effects);
    }
}
