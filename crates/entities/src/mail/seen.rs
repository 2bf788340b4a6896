//! The last forward that was decided for each sender. A forward is decided once, and each repeat gets the same
//! answer.

use super::Mail;
use crate::{Hosts, stored};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use stentor_engine::Record;
use stentor_engine::{Collection, Confirm, Effects, Event, ForwardName, Key, LogId, Outcome, Planted};
use stentor_xmpp::{Condition, Jid};

/// One record for each sender, with its last decided forward.
pub(crate) const SEEN: Collection = Collection("seen");
/// Senders whose last forward is remembered.
const SENDERS_MAX: usize = 10_000;
/// The number of refusals that are remembered for one sender. An account can have fewer messages under way, so it
/// never asks again about older ones.
const REFUSED_MAX: usize = 2_048;

/// The last decided forward of each sender.
#[derive(Debug, Default)]
pub(super) struct Seen {
    last: HashMap<Key, Last>,
}

/// The last decided forward of a sender. Forwards with smaller ids were decided before it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Last {
    v: u8,
    id: u64,
    /// Refused forwards whose sender may not have the answer yet. A repeat gets the same answer.
    refused: Vec<(u64, String)>,
}

impl Seen {
    /// Removes and returns the senders with the oldest ids, which are the least likely to repeat. If one does, a
    /// message arrives twice, but none is lost.
    fn forget_oldest(&mut self) -> Vec<Key> {
        let last = newest_of_oldest(self.last.values().map(|last| last.id).collect());
        self.last.extract_if(|_, seen| seen.id <= last).map(|(sender, _)| sender).collect()
    }
}

/// The greatest of the oldest tenth of these ids. If a full list of senders loses that many at once, and not one for
/// each new sender, few new senders cost a pass over the list.
pub(crate) fn newest_of_oldest(mut ids: Vec<u64>) -> u64 {
    let place = ids.len() / 10;
    if ids.is_empty() { 0 } else { *ids.select_nth_unstable(place).1 }
}

impl Mail {
    /// Drops all senders from memory, for an entity that reads their records when it needs them.
    pub(crate) fn unload_seen(&mut self) {
        self.seen.last.clear();
    }

    /// Restores a record of [`SEEN`].
    pub(crate) fn recover_seen(&mut self, sender: Key, value: &[u8]) {
        match stored::read::<Last>(value) {
            Some(last) => drop(self.seen.last.insert(sender, last)),
            None => self.recover_deliveries(sender.jid().as_str(), value),
        }
    }

    /// The answer to a forward that must not be decided, since it was decided before, or the one before it is
    /// missing. `None` if the forward is to be decided.
    pub(crate) fn known(&self, name: &ForwardName, previous: Option<LogId>) -> Option<Outcome> {
        if self.planted.is_on(Planted::SKIP_THE_DEDUPE) {
            return None;
        }
        let last = self.seen.last.get(&name.sender);
        let last_id = last.map_or(0, |last| last.id);
        if name.id.0 > last_id {
            return previous.is_some_and(|previous| previous.0 > last_id).then_some(Outcome::Gap);
        }
        let refused = last.and_then(|last| last.refused.iter().find(|(id, _)| *id == name.id.0));
        Some(refused.map_or(Outcome::Accepted, |(_, condition)| {
            Outcome::Refused(Condition::from_name(condition).unwrap_or(Condition::UndefinedCondition).into())
        }))
    }

    /// Stores the outcome of a forward, and sends it to the sender.
    pub(crate) fn decided(
        &mut self,
        name: ForwardName,
        previous: Option<LogId>,
        outcome: Outcome,
        effects: &mut Effects,
    ) {
        self.record_outcome(&name, previous, &outcome, effects);
        self.confirm(name, outcome, effects);
    }

    /// Only stores the outcome.
    pub(crate) fn record_outcome(
        &mut self,
        name: &ForwardName,
        previous: Option<LogId>,
        outcome: &Outcome,
        effects: &mut Effects,
    ) {
        if self.seen.last.len() >= SENDERS_MAX && !self.seen.last.contains_key(&name.sender) {
            for oldest in self.seen.forget_oldest() {
                effects.delete(SEEN, oldest.jid().as_str());
            }
        }
        let last = self.seen.last.entry(name.sender.clone()).or_default();
        last.v = 1;
        last.id = name.id.0;
        if previous.is_none() {
            last.refused.clear();
        }
        if let Outcome::Refused(error) = outcome {
            // This record is written with each message. Without a limit it would grow for a sender that always has
            // messages under way.
            let excess = (last.refused.len() + 1).saturating_sub(REFUSED_MAX);
            last.refused.drain(..excess);
            last.refused.push((name.id.0, error.condition.name().to_owned()));
        }
        effects.put(SEEN, name.sender.jid().as_str(), stored::write(last));
    }

    /// Sends the outcome of a forward to its sender.
    pub(crate) fn confirm(&self, name: ForwardName, outcome: Outcome, effects: &mut Effects) {
        let confirm = Confirm { id: name.id, target: self.key.clone(), outcome };
        effects.send(name.sender, Event::Confirm(confirm));
    }

    /// Restores the records of all senders.
    pub(crate) fn recover_all_seen(&mut self, records: &[Record], hosts: &Hosts) {
        for record in records {
            if let Some(sender) = Jid::parse(&record.key).ok().and_then(|sender| hosts.entity_of(&sender)) {
                self.recover_seen(sender, &record.value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_xmpp::BareJid;

    #[test]
    fn oldest_senders_are_forgotten_when_there_are_too_many() {
        let sender = |number: usize| Key::User(BareJid::parse(&format!("{number}@b.example")).unwrap());
        let (mut mail, tenth) = (Mail::new(sender(0), Planted::default()), SENDERS_MAX / 10);
        let mut decide = |number: usize| {
            let name = ForwardName { sender: sender(number), id: LogId(number as u64) };
            mail.decided(name, None, Outcome::Accepted, &mut Effects::new());
            let is_known = |number| mail.seen.last.contains_key(&sender(number));
            (mail.seen.last.len(), is_known(tenth), is_known(tenth + 2))
        };
        let full = (1..=SENDERS_MAX).map(&mut decide).last();
        assert_eq!(full, Some((SENDERS_MAX, true, true)));
        assert_eq!(decide(SENDERS_MAX + 1), (SENDERS_MAX - tenth, false, true));
    }

    /// Also for a sender that always has messages under way.
    #[test]
    fn refusals_are_bounded() {
        let user = |jid| Key::User(BareJid::parse(jid).unwrap());
        let name = |id| ForwardName { sender: user("bob@b.example"), id: LogId(id) };
        let mut mail = Mail::new(user("alice@a.example"), Planted::default());
        let most = REFUSED_MAX as u64;
        for id in 1..=2 * most {
            let outcome = Outcome::Refused(Condition::ServiceUnavailable.into());
            mail.decided(name(id), Some(LogId(id - 1)), outcome, &mut Effects::new());
        }
        let is_refused = |id| matches!(mail.known(&name(id), None), Some(Outcome::Refused(_)));
        assert_eq!([most, most + 1, 2 * most].map(is_refused), [false, true, true]);
    }
}
