//! Occupants of a room that was loaded again. The room asks each of them by a presence probe from the occupant's own
//! address in the room. The user entity answers it (RFC 6121 4.3.2). Clients that want to enter wait for the answers, at
//! most for a moment, so they see nobody who has left.
//!
//! In a cluster, the answer also says which message the client got last. Until then, the client gets none, since it may
//! have missed some before ([`catching_up`](super::catch_up)).
//!
//! So a room does not remove its occupants when the server stops, and never sends the status code 332 of XEP-0045 11.2.
//! After a planned restart, clients that resume their streams are still in the room, and so are those of other servers.
//! Nobody can write in the meantime, so they miss nothing. A client that does not resume its stream knows that it has
//! lost its rooms. If other servers were told that their users are out, each restart would make all of them enter again.

use super::{Room, timer};
use std::collections::{BTreeMap, HashMap};
use stentor_engine::{Effects, Key, LogId, Now};
use stentor_xmpp::{FullJid, PresenceType, Stanza, ns};

/// The prefix of the ids of these probes.
const ID: &str = "still-here-";
/// Milliseconds for which clients that want to enter wait for the answers.
const SETTLED_AFTER: u64 = 1_000;
/// Milliseconds after which a client that has not answered is asked again.
const AGAIN_AFTER: u64 = 30_000;
/// The same if clients get no messages before they have answered.
const AGAIN_SOON: u64 = 5_000;
/// Stanzas of clients that wait to enter. Further ones do not wait.
const DEFERRED_MAX: usize = 1_000;

/// Clients that have not answered, by the number in the id of the probe.
#[derive(Debug, Default)]
pub(super) struct Asked {
    clients: BTreeMap<u32, FullJid>,
    /// The number of each, and whether it gets no messages before it has answered.
    numbers: HashMap<FullJid, (u32, bool)>,
    /// The end of the log when the room was loaded.
    loaded_at: LogId,
    /// Presence of clients that wait to enter.
    deferred: Option<Vec<Stanza>>,
}

impl Asked {
    /// True if answers are missing, or clients wait to enter.
    pub(super) fn is_waiting(&self) -> bool {
        !self.clients.is_empty() || self.deferred.is_some()
    }

    /// True if a client gets no messages yet.
    pub(super) fn is_behind(&self, client: &FullJid) -> bool {
        self.numbers.get(client).is_some_and(|(_, is_behind)| *is_behind)
    }

    /// The end of the log when the room was loaded.
    pub(super) fn loaded_at(&self) -> LogId {
        self.loaded_at
    }

    /// A client need not answer any more. Returns whether it got no messages until now.
    pub(super) fn remove(&mut self, client: &FullJid) -> bool {
        let Some((number, was_behind)) = self.numbers.remove(client) else { return false };
        self.clients.remove(&number);
        was_behind
    }

    /// Keeps a stanza until the occupants are known. Returns false if there is no need to wait, or no room.
    pub(super) fn defer(&mut self, stanza: &Stanza) -> bool {
        let Some(deferred) = self.deferred.as_mut().filter(|deferred| deferred.len() < DEFERRED_MAX) else {
            return false;
        };
        deferred.push(stanza.clone());
        true
    }

    /// True if a stanza of this client is waiting.
    pub(super) fn defers(&self, client: &FullJid) -> bool {
        let is_its = |stanza: &Stanza| stanza.from().is_some_and(|from| from.as_str() == client.as_str());
        self.deferred.iter().flatten().any(is_its)
    }

    /// Drops the stanzas of a client that no longer wants to enter.
    pub(super) fn forget(&mut self, client: &FullJid) {
        let is_its = |stanza: &Stanza| stanza.from().is_some_and(|from| from.as_str() == client.as_str());
        self.deferred.iter_mut().for_each(|deferred| deferred.retain(|stanza| !is_its(stanza)));
    }

    /// Returns the stanzas that waited. Later ones do not wait.
    pub(super) fn take_deferred(&mut self) -> Vec<Stanza> {
        self.deferred.take().unwrap_or_default()
    }
}

impl Room {
    /// Asks the occupants that were stored.
    pub(super) fn ask(&mut self, restored: Vec<FullJid>, effects: &mut Effects) {
        let (foreign, restored): (Vec<_>, Vec<_>) =
            restored.into_iter().partition(|client| self.is_foreign(client));
        if !foreign.is_empty() {
            // Other servers do not answer a room's probe. They only report that a client does not exist, so the
            // clients get a message instead.
            foreign.iter().for_each(|client| self.try_foreign(client, effects));
            self.look_after_foreign(effects);
        }
        if restored.is_empty() {
            return;
        }
        let is_behind = |client: &FullJid| {
            self.hosts.is_clustered && matches!(self.hosts.entity_of(&client.to_jid()), Some(Key::User(_)))
        };
        let numbers =
            (0..).zip(&restored).map(|(number, client)| (client.clone(), (number, is_behind(client))));
        self.asked.numbers = numbers.collect();
        self.asked.loaded_at = self.mail.tail();
        self.asked.clients = (0..).zip(restored).collect();
        self.asked.deferred = Some(Vec::new());
        effects.timer(SETTLED_AFTER, timer::SETTLED);
        self.ask_again(effects);
    }

    /// Asks clients that have not answered, and sets the timer to ask again.
    pub(super) fn ask_again(&self, effects: &mut Effects) {
        for (number, client) in &self.asked.clients {
            let Some(occupant) = self.occupants.of(client) else { continue };
            let mut probe = Stanza::presence(PresenceType::Probe);
            probe.set_from(Some(occupant.address.clone().into()));
            probe.set_id(Some(&format!("{ID}{number}")));
            self.send_to(&probe, client, effects);
        }
        if !self.asked.clients.is_empty() {
            let is_any_behind = self.asked.numbers.values().any(|(_, is_behind)| *is_behind);
            let after = if is_any_behind { AGAIN_SOON } else { AGAIN_AFTER };
            effects.timer(after, timer::ASK_AGAIN);
        }
    }

    /// Handles the answer to such a probe. Returns false if this presence is none. A client that is offline leaves
    /// the room.
    pub(super) fn answered(&mut self, now: Now, stanza: &Stanza, effects: &mut Effects) -> bool {
        let number = stanza.id().and_then(|id| id.strip_prefix(ID)?.parse::<u32>().ok());
        let Some(number) = number else { return false };
        let client = self.asked.clients.get(&number);
        let is_his = |client: &&FullJid| stanza.from().is_some_and(|from| from.bare() == client.bare());
        let Some(client) = client.filter(is_his).cloned() else { return true };
        // After an error, the client is asked again later.
        if stanza.presence_type() == PresenceType::Error {
            return true;
        }
        let was_behind = self.asked.remove(&client);
        if stanza.presence_type() != PresenceType::Available {
            self.drop_client(now, &client, &[333], effects);
        } else if was_behind {
            let heard = stanza.child("heard", ns::STENTOR_ROOMS);
            self.catch_up(now, &client, heard.as_ref().map(|heard| heard.root()), effects);
        }
        if self.asked.clients.is_empty() {
            self.settled(now, effects);
        }
        true
    }

    /// The occupants are known, or the time is over. Clients that waited can enter.
    pub(super) fn settled(&mut self, now: Now, effects: &mut Effects) {
        for stanza in self.asked.take_deferred() {
            self.presence(now, &stanza, effects);
        }
    }

    /// A client has sent presence, so it need not be asked. But if it has not entered again, the last message that it got
    /// is still to be found out.
    pub(super) fn note_presence(&mut self, from: &FullJid, has_entered: bool) {
        if has_entered || !self.asked.is_behind(from) {
            self.asked.remove(from);
        }
    }
}
