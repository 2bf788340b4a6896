//! Local clients that did not get a stanza, because a link between members or the queue of their account was full. The
//! account would notice the gap at the next message, but there may be none. So a moment later, the room reports the end
//! of its log to the account, which requests the missing messages ([`catch_up`](crate::room::readers::catch_up)).

use crate::room::{Room, RoomTimer};
use std::collections::BTreeSet;
use stentor_engine::Effects;
use stentor_entity_core::protocol::occupant_session::OccupantSignal;
use stentor_xmpp::FullJid;

/// Milliseconds until the account is notified. By then, a full link usually has capacity. If not, this is retried.
const RETRY_DELAY: u64 = 1_000;
/// Clients that are remembered although they are not in the room. They may have missed their removal.
const NON_OCCUPANTS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct LaggingClients(BTreeSet<FullJid>);

impl Room {
    /// Notes that a client did not get a stanza.
    pub(crate) fn record_missed(&mut self, client: FullJid, effects: &mut Effects) {
        RoomTimer::Missed.ensure(RETRY_DELAY, effects);
        if self.missed.0.len() < NON_OCCUPANTS_MAX || self.occupants.by_client(&client).is_some() {
            self.missed.0.insert(client);
        }
    }

    /// Notifies the accounts of the clients that missed a stanza.
    pub(crate) fn notify_missed(&mut self, effects: &mut Effects) {
        for client in std::mem::take(&mut self.missed.0) {
            self.send_log_end(&client, effects);
        }
    }

    /// Reports to a client's account where the log ends, or that the client is not in the room.
    pub(crate) fn send_log_end(&self, client: &FullJid, effects: &mut Effects) {
        let last = self.occupants.by_client(client).map(|_| self.ids.encode(self.last_message));
        self.send_signal(client, OccupantSignal::LastPosition(last.as_deref()), effects);
    }
}
