//! The last forward that was decided for each sender. A forward is decided once, and each duplicate gets the same
//! outcome.

use super::ReliableDelivery;
use crate::lazy_box::LazyBox;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use stentor_engine::{
    Collection, Effects, EntityEvent, ForwardConfirmation, ForwardOutcome, InjectedBugs, LogId,
    OutboxEntryId, StoredRecord,
};
use stentor_xmpp::{BareJid, StanzaCondition};

/// One record for each sender, with its last decided forward.
pub const SEEN: Collection = Collection("seen");
/// Senders whose last forward is remembered.
pub const SENDERS_MAX: usize = 10_000;
/// The number of refusals that are remembered for one sender. An account's limit of messages in flight is lower, so it
/// never retries older ones.
const REJECTED_MAX: usize = 2_048;

/// The last decided forward of each sender.
#[derive(Debug, Default)]
pub(super) struct ForwardHistory {
    /// By the sender's address, which is the key of its record. Routing cannot map every such address back to its
    /// entity: a host has none, and a domain may not be served any more.
    last: HashMap<BareJid, LastDecidedForward>,
}

/// The last decided forward of a sender. Forwards with smaller ids were decided before it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct LastDecidedForward {
    v: u8,
    id: u64,
    /// Refused forwards whose sender may not have the outcome yet. A duplicate gets the same outcome.
    refused: Vec<(u64, String)>,
}

impl ForwardHistory {
    /// Removes and returns the senders with the oldest ids, which are the least likely to retry. If one does, a
    /// message arrives twice, but none is lost.
    fn evict_oldest(&mut self) -> Vec<BareJid> {
        let last = eviction_threshold(self.last.values().map(|last| last.id).collect());
        self.last.extract_if(|_, seen| seen.id <= last).map(|(sender, _)| sender).collect()
    }
}

/// The greatest of the oldest tenth of these ids. If a full list of senders loses that many at once, and not one for
/// each new sender, few new senders cost a pass over the list.
pub fn eviction_threshold(mut ids: Vec<u64>) -> u64 {
    let index = ids.len() / 10;
    if ids.is_empty() { 0 } else { *ids.select_nth_unstable(index).1 }
}

impl ReliableDelivery {
    /// Drops all senders from memory, for an entity that reads their records when it needs them.
    pub(crate) fn unload_history(&mut self) {
        self.forward_history.last.clear();
    }

    /// True if there are records of [`SEEN`].
    pub fn has_history(&self) -> bool {
        !self.forward_history.last.is_empty() || self.inbound_streams.stored().next().is_some()
    }

    /// The senders whose last forward is remembered.
    pub fn known_senders(&self) -> BTreeSet<&BareJid> {
        self.forward_history.last.keys().collect()
    }

    /// The number of senders whose last forward is remembered.
    pub fn sender_count(&self) -> usize {
        self.forward_history.last.len()
    }

    /// Forgets a sender that will never retransmit its forwards up to `settled`, unless it has sent a later one.
    pub fn forget_sender(&mut self, sender: &BareJid, settled: LogId, effects: &mut Effects) {
        if self.forward_history.last.get(sender).is_some_and(|last| last.id <= settled.0) {
            self.forward_history.last.remove(sender);
            effects.delete(SEEN, sender.as_str());
        }
    }

    /// Like [`Self::rewrite_after_erase`], but also writes the records of [`SEEN`] again.
    pub fn rewrite_with_history(&mut self, effects: &mut Effects) {
        let forward_history = std::mem::take(&mut self.forward_history);
        let inbound_streams = std::mem::take(&mut self.inbound_streams);
        self.rewrite_after_erase(effects);
        self.forward_history = forward_history;
        self.inbound_streams = inbound_streams;
        for (name, record) in self.history_records() {
            effects.put(SEEN, name, record);
        }
    }

    /// Forgets all senders, and deletes their records.
    pub fn delete_history(&mut self, effects: &mut Effects) {
        for name in self.history_records().into_keys() {
            effects.delete(SEEN, name);
        }
        self.forward_history = ForwardHistory::default();
        self.inbound_streams = LazyBox::default();
    }

    /// The records of [`SEEN`], by name.
    fn history_records(&self) -> BTreeMap<&str, Vec<u8>> {
        let senders =
            self.forward_history.last.iter().map(|(sender, last)| (sender.as_str(), stored::encode(last)));
        senders.chain(self.inbound_streams.stored()).collect()
    }

    /// Restores a record of [`SEEN`].
    pub(crate) fn recover_sender(&mut self, sender: BareJid, value: &[u8]) {
        match stored::decode::<LastDecidedForward>(value) {
            Some(last) => drop(self.forward_history.last.insert(sender, last)),
            None => self.recover_inbound_streams(sender.as_str(), value),
        }
    }

    /// The outcome for a forward that must not be decided, since it was decided before, or the one before it is
    /// missing. `None` if the forward is to be decided.
    pub fn known_outcome(&self, name: &OutboxEntryId, previous: Option<LogId>) -> Option<ForwardOutcome> {
        if self.injected_bugs.is_enabled(InjectedBugs::SKIP_THE_DEDUPE) {
            return None;
        }
        let last = self.forward_history.last.get(name.sender.jid());
        let last_id = last.map_or(0, |last| last.id);
        if name.id.0 > last_id {
            return previous.is_some_and(|previous| previous.0 > last_id).then_some(ForwardOutcome::Gap);
        }
        let rejected = last.and_then(|last| last.refused.iter().find(|(id, _)| *id == name.id.0));
        Some(rejected.map_or(ForwardOutcome::Accepted, |(_, condition)| {
            ForwardOutcome::Rejected(
                StanzaCondition::from_name(condition).unwrap_or(StanzaCondition::UndefinedCondition).into(),
            )
        }))
    }

    /// Stores the outcome of a forward, and sends it to the sender.
    pub fn record_and_confirm(
        &mut self,
        name: OutboxEntryId,
        previous: Option<LogId>,
        outcome: ForwardOutcome,
        effects: &mut Effects,
    ) {
        self.record_outcome(&name, previous, &outcome, effects);
        self.confirm(name, outcome, effects);
    }

    /// Stores the outcome of a forward without sending it.
    pub fn record_outcome(
        &mut self,
        name: &OutboxEntryId,
        previous: Option<LogId>,
        outcome: &ForwardOutcome,
        effects: &mut Effects,
    ) {
        if self.forward_history.last.len() >= SENDERS_MAX
            && !self.forward_history.last.contains_key(name.sender.jid())
        {
            for oldest in self.forward_history.evict_oldest() {
                effects.delete(SEEN, oldest.as_str());
            }
            effects.limit_reached(format!(
                "Duplicate detection is limited to {SENDERS_MAX} senders. The least recent senders are no longer \
                 tracked."
            ));
        }
        let last = self.forward_history.last.entry(name.sender.jid().clone()).or_default();
        last.v = 1;
        last.id = name.id.0;
        if previous.is_none() {
            last.refused.clear();
        }
        if let ForwardOutcome::Rejected(error) = outcome {
            // This record is written with each message. Without a limit it would grow for a sender that always has
            // messages in flight.
            let excess = (last.refused.len() + 1).saturating_sub(REJECTED_MAX);
            last.refused.drain(..excess);
            last.refused.push((name.id.0, error.condition.name().to_owned()));
        }
        effects.put(SEEN, name.sender.jid().as_str(), stored::encode(last));
    }

    /// Sends the outcome of a forward to its sender.
    pub fn confirm(&self, name: OutboxEntryId, outcome: ForwardOutcome, effects: &mut Effects) {
        let confirmation = ForwardConfirmation { id: name.id, target: self.key.clone(), outcome };
        effects.send(name.sender, EntityEvent::Confirm(confirmation));
    }

    /// Restores the records of all senders.
    pub fn recover_history(&mut self, records: &[StoredRecord]) {
        for record in records {
            if let Ok(sender) = BareJid::parse(&record.key) {
                self.recover_sender(sender, &record.value);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stentor_engine::EntityKey;

    #[test]
    fn oldest_senders_are_evicted_at_the_limit() {
        let sender = |number: usize| EntityKey::User(BareJid::parse(&format!("{number}@b.example")).unwrap());
        let mut delivery = ReliableDelivery::new(sender(0), InjectedBugs::default());
        let tenth = SENDERS_MAX / 10;
        let mut decide = |number: usize| {
            let name = OutboxEntryId { sender: sender(number), id: LogId(number as u64) };
            delivery.record_and_confirm(name, None, ForwardOutcome::Accepted, &mut Effects::new());
            let is_known = |number| delivery.forward_history.last.contains_key(sender(number).jid());
            (delivery.forward_history.last.len(), is_known(tenth), is_known(tenth + 2))
        };
        let full = (1..=SENDERS_MAX).map(&mut decide).last();
        assert_eq!(full, Some((SENDERS_MAX, true, true)));
        assert_eq!(decide(SENDERS_MAX + 1), (SENDERS_MAX - tenth, false, true));
    }

    /// The limit also holds for a sender that always has messages in flight.
    #[test]
    fn refusals_are_bounded() {
        let user = |jid| EntityKey::User(BareJid::parse(jid).unwrap());
        let name = |id| OutboxEntryId { sender: user("bob@b.example"), id: LogId(id) };
        let mut delivery = ReliableDelivery::new(user("alice@a.example"), InjectedBugs::default());
        let most = REJECTED_MAX as u64;
        for id in 1..=2 * most {
            let outcome = ForwardOutcome::Rejected(StanzaCondition::ServiceUnavailable.into());
            delivery.record_and_confirm(name(id), Some(LogId(id - 1)), outcome, &mut Effects::new());
        }
        let is_refused =
            |id| matches!(delivery.known_outcome(&name(id), None), Some(ForwardOutcome::Rejected(_)));
        assert_eq!([most, most + 1, 2 * most].map(is_refused), [false, true, true]);
    }
}
