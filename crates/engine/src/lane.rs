//! Collects write sets in batches. A lane is a writing connection of the store, with one batch in flight at a time.

use crate::limits::{BATCH_BACKGROUND_SHARE, BATCH_BYTES_MAX, BATCH_SETS_MAX};
use crate::{CommitError, CommitOffer, EntityKey, Epoch, Slot, StoreWrite, WriteSet};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// Write sets that are committed together, in order. The sets of one owner are committed completely, or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteBatch {
    /// The number of the batch in this lane, from 1. After a lost connection, it shows whether a batch was committed.
    pub number: u64,
    /// The write sets. The sets of one owner are in the order of their tickets.
    pub sets: Vec<WriteSet>,
}

/// The result of a write set. Each set that was pushed gets exactly one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitOutcome<T = ()> {
    /// The tag with which it was pushed.
    pub tag: T,
    /// The owner of the write set.
    pub owner: EntityKey,
    /// The epoch of the owner's slot in which it was written.
    pub epoch: Epoch,
    /// Its ticket.
    pub ticket: u64,
    /// The set is on disk, or it was refused, together with all later ones of this entity.
    pub result: Result<(), CommitError>,
}

/// The queue of write sets for the lanes of a member. The caller gives each set a tag, by which it finds the recipient
/// of the result.
///
/// Any lane may commit any slot. But while a batch with a slot is in flight, the later sets of that slot wait. So the
/// sets of an owner are committed in order, and a slow batch holds up only its own slots, and the sets that
/// [follow](WriteSet::offer_taken) theirs.
///
/// [Background](WriteSet::is_background) sets fill the batches for which no other set is ready. Otherwise they get only a
/// small share, so that the batch is committed soon.
///
/// After a refusal, all sets of that owner are refused until the entity is loaded again. Ticket 1 shows that. The
/// entity may have issued further sets before it learned of the refusal. They must not be committed without the
/// missing one.
#[derive(Debug)]
pub struct LaneScheduler<T = ()> {
    waiting: VecDeque<(T, Slot, WriteSet)>,
    lanes: Vec<Lane<T>>,
    busy: SlotSet,
    rejected: HashMap<EntityKey, CommitError>,
    sets_max: usize,
    /// The number of background sets in `waiting`.
    background: usize,
}

#[derive(Debug)]
struct Lane<T> {
    /// The sets of the batch in flight, with the result that they get unless they are refused.
    in_flight: Vec<(Slot, CommitOutcome<T>)>,
    /// The offers that these sets have made.
    offers: Vec<Arc<CommitOffer>>,
    batches: u64,
}

/// A set of slots, with a bit for each.
#[derive(Clone, Debug)]
struct SlotSet([u64; Slot::COUNT as usize / 64]);

impl SlotSet {
    fn contains(&self, slot: Slot) -> bool {
        self.0.get(usize::from(slot.number() / 64)).is_some_and(|bits| bits >> (slot.number() % 64) & 1 == 1)
    }

    /// True if a set has to wait for these slots. Its own slot then joins them, so that no later set overtakes it.
    fn hold_back(&mut self, slot: Slot, set: &WriteSet) -> bool {
        let waits = self.contains(slot)
            || set.offer_taken().is_some_and(|offer| self.contains(offer.sender().slot()));
        self.set(slot, waits);
        waits
    }

    fn set(&mut self, slot: Slot, is_in: bool) {
        if let Some(bits) = self.0.get_mut(usize::from(slot.number() / 64)) {
            let bit = 1 << (slot.number() % 64);
            *bits = if is_in { *bits | bit } else { *bits & !bit };
        }
    }
}

impl LaneScheduler {
    /// [`LaneScheduler::push_tagged`] for a caller that needs no tag.
    pub fn push(&mut self, set: WriteSet) -> Option<CommitOutcome> {
        self.push_tagged((), set)
    }
}

impl<T> LaneScheduler<T> {
    /// Creates `count` empty lanes, numbered from zero.
    pub fn new(count: usize) -> Self {
        let lanes =
            (0..count).map(|_| Lane { in_flight: Vec::new(), offers: Vec::new(), batches: 0 }).collect();
        Self {
            waiting: VecDeque::new(),
            lanes,
            busy: SlotSet([0; _]),
            rejected: HashMap::new(),
            sets_max: BATCH_SETS_MAX,
            background: 0,
        }
    }

    /// Sets the maximum number of write sets in a batch, which depends on the storage engine.
    pub fn with_sets_max(self, sets_max: usize) -> Self {
        Self { sets_max, ..self }
    }

    /// Adds a write set behind all others. If its entity was refused before, returns the result at once. The gates of
    /// the entities limit this queue: each admitted event adds at most one set.
    pub fn push_tagged(&mut self, tag: T, set: WriteSet) -> Option<CommitOutcome<T>> {
        if let Some(error) = self.rejected.get(&set.owner) {
            if set.ticket != 1 {
                return Some(reject(tag, set, error.clone()));
            }
            self.rejected.remove(&set.owner);
        }
        self.background += usize::from(set.is_background);
        self.waiting.push_back((tag, set.owner.slot(), set));
        None
    }

    /// The next batch of a lane, if a set is [ready](LaneScheduler::ready) and the lane has no batch in flight.
    pub fn next_batch(&mut self, lane: usize) -> Option<WriteBatch> {
        let urgent = self.urgent_slots();
        let mut share = BATCH_BACKGROUND_SHARE;
        let lane = self.lanes.get_mut(lane).filter(|lane| lane.in_flight.is_empty())?;
        let mut sets = Vec::new();
        let mut skipped = Vec::new();
        let mut bytes = 0;
        let mut busy = self.busy.clone();
        while sets.len() < self.sets_max && bytes < BATCH_BYTES_MAX {
            let Some((tag, slot, set)) = self.waiting.pop_front() else { break };
            let is_optional = urgent.as_ref().is_some_and(|urgent| !urgent.contains(slot));
            if is_optional && share == 0 {
                busy.set(slot, true);
            }
            if busy.hold_back(slot, &set) {
                skipped.push((tag, slot, set));
                continue;
            }
            share -= usize::from(is_optional);
            self.background -= usize::from(set.is_background);
            bytes += set.writes.iter().map(StoreWrite::bytes).sum::<usize>();
            let owner = set.owner.clone();
            let epoch = set.epoch;
            let ticket = set.ticket;
            lane.in_flight.push((slot, CommitOutcome { tag, owner, epoch, ticket, result: Ok(()) }));
            lane.offers.extend(set.offer_made().cloned());
            sets.push(set);
        }
        for skipped in skipped.into_iter().rev() {
            self.waiting.push_front(skipped);
        }
        if sets.is_empty() {
            return None;
        }
        for (slot, _) in lane.in_flight.iter() {
            self.busy.set(*slot, true);
        }
        lane.batches += 1;
        Some(WriteBatch { number: lane.batches, sets })
    }

    /// The slots with sets that go first, if there are such sets and background sets. A slot's earlier sets go with them.
    fn urgent_slots(&self) -> Option<SlotSet> {
        if self.background == 0 {
            return None;
        }
        let mut urgent = None;
        for (_, slot, _) in self.waiting.iter().filter(|(_, _, set)| !set.is_background) {
            urgent.get_or_insert(SlotSet([0; _])).set(*slot, true);
        }
        urgent
    }

    /// The batch of a lane is finished. If sets of an owner were refused, the sets of that owner that wait here are
    /// refused too, since their entity is lost. Returns all these results, in the order in which the sets were pushed.
    pub fn finish_batch(
        &mut self,
        lane: usize,
        rejected: &[(EntityKey, CommitError)],
    ) -> Vec<CommitOutcome<T>> {
        let Some(lane) = self.lanes.get_mut(lane) else { return Vec::new() };
        for (slot, _) in lane.in_flight.iter() {
            self.busy.set(*slot, false);
        }
        let mut outcomes: Vec<_> =
            lane.in_flight.drain(..).map(|(_, commit_outcome)| commit_outcome).collect();
        let offers = lane.offers.drain(..);
        if rejected.is_empty() {
            return outcomes;
        }
        self.rejected.extend(rejected.iter().cloned());
        let result_for =
            |owner: &EntityKey| self.rejected.get(owner).map_or(Ok(()), |error| Err(error.clone()));
        for commit_outcome in outcomes.iter_mut() {
            commit_outcome.result = result_for(&commit_outcome.owner);
        }
        for offer in offers.filter(|offer| result_for(offer.sender()).is_err()) {
            offer.reject();
        }
        for (tag, slot, set) in std::mem::take(&mut self.waiting) {
            match result_for(&set.owner) {
                Ok(()) => self.waiting.push_back((tag, slot, set)),
                Err(error) => outcomes.push(reject(tag, set, error)),
            }
        }
        self.background = self.waiting.iter().filter(|(_, _, set)| set.is_background).count();
        outcomes
    }

    /// The number of background sets that wait.
    pub fn background(&self) -> usize {
        self.background
    }

    /// The number of sets that wait.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The number of sets that wait, and that no batch holds back. It is counted up to the size of a batch.
    pub fn ready(&self) -> usize {
        let mut busy = self.busy.clone();
        self.waiting.iter().filter(|(_, slot, set)| !busy.hold_back(*slot, set)).take(self.sets_max).count()
    }
}

fn reject<T>(tag: T, set: WriteSet, error: CommitError) -> CommitOutcome<T> {
    if let Some(offer) = set.offer_made() {
        offer.reject();
    }
    CommitOutcome { tag, owner: set.owner, epoch: set.epoch, ticket: set.ticket, result: Err(error) }
}

impl StoreWrite {
    /// The size of its value in bytes.
    pub fn bytes(&self) -> usize {
        match self {
            Self::Put { value, .. } | Self::Anonymize { value, .. } => value.len(),
            Self::Append(append) => append.value.len(),
            Self::Amend { value, .. } => value.as_ref().map_or(0, |v| v.len()),
            Self::Delete { .. } | Self::Trim { .. } | Self::Erase => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Epoch;
    use stentor_xmpp::BareJid;

    fn set(name: &str, ticket: u64) -> WriteSet {
        WriteSet {
            owner: key(name),
            epoch: Epoch(1),
            ticket,
            writes: vec![StoreWrite::Erase],
            offer_role: None,
            is_background: false,
        }
    }

    fn key(name: &str) -> EntityKey {
        EntityKey::User(BareJid::parse(&format!("{name}@example.org")).unwrap())
    }

    fn summarize(commit_outcome: &[CommitOutcome]) -> Vec<(String, u64, bool)> {
        let local = |owner: &EntityKey| owner.jid().local().unwrap_or_default().to_owned();
        commit_outcome.iter().map(|set| (local(&set.owner), set.ticket, set.result.is_ok())).collect()
    }

    fn expected(rows: &[(&str, u64, bool)]) -> Vec<(String, u64, bool)> {
        rows.iter().map(|(name, ticket, is_ok)| ((*name).to_owned(), *ticket, *is_ok)).collect()
    }

    #[test]
    fn batches_are_committed_one_at_a_time() {
        let mut lane = LaneScheduler::new(1);
        assert_eq!(lane.next_batch(0), None);
        lane.push(set("a", 1));
        lane.push(set("b", 1));
        assert_eq!(lane.next_batch(0), Some(WriteBatch { number: 1, sets: vec![set("a", 1), set("b", 1)] }));
        lane.push(set("a", 2));
        assert_eq!(lane.next_batch(0), None, "one is under way");
        assert_eq!(summarize(&lane.finish_batch(0, &[])), expected(&[("a", 1, true), ("b", 1, true)]));
        assert_eq!(lane.next_batch(0), Some(WriteBatch { number: 2, sets: vec![set("a", 2)] }));
        assert_eq!(summarize(&lane.finish_batch(0, &[])), expected(&[("a", 2, true)]));
    }

    #[test]
    fn second_lane_passes_only_busy_slots() {
        let mut lane_scheduler = LaneScheduler::new(2);
        lane_scheduler.push(set("a", 1));
        lane_scheduler.next_batch(0);
        lane_scheduler.push(set("a", 2));
        assert_eq!((lane_scheduler.ready(), lane_scheduler.next_batch(1)), (0, None));
        lane_scheduler.push(set("b", 1));
        lane_scheduler.push(set("a", 3));
        assert_eq!((lane_scheduler.waiting(), lane_scheduler.ready()), (3, 1));
        assert_eq!(lane_scheduler.next_batch(1), Some(WriteBatch { number: 1, sets: vec![set("b", 1)] }));
        lane_scheduler.push(set("b", 2));
        assert_eq!(summarize(&lane_scheduler.finish_batch(0, &[])), expected(&[("a", 1, true)]));
        assert_eq!(
            lane_scheduler.next_batch(0),
            Some(WriteBatch { number: 2, sets: vec![set("a", 2), set("a", 3)] })
        );
        let settled = lane_scheduler.finish_batch(1, &[(key("b"), CommitError::Conflict)]);
        assert_eq!(summarize(&settled), expected(&[("b", 1, false), ("b", 2, false)]));
        assert_eq!(
            summarize(&lane_scheduler.finish_batch(0, &[])),
            expected(&[("a", 2, true), ("a", 3, true)])
        );
        lane_scheduler.push(set("b", 3));
        assert_eq!(lane_scheduler.waiting(), 0, "the refusal holds for every lane");
    }

    #[test]
    fn chat_passes_notifications_and_they_fill_the_other_batches() {
        let mut lane = LaneScheduler::new(1);
        for number in 0..1_000 {
            lane.push(WriteSet { is_background: true, ..set(&format!("reader{number}"), 1) });
        }
        lane.push(set("reader999", 2));
        let first = lane.next_batch(0).unwrap().sets;
        let of_chat = first.iter().filter(|set| set.owner == key("reader999"));
        assert_eq!(of_chat.map(|set| set.ticket).collect::<Vec<_>>(), [1, 2]);
        assert!(
            (BATCH_BACKGROUND_SHARE..2 * BATCH_BACKGROUND_SHARE).contains(&first.len()),
            "{}",
            first.len()
        );
        lane.finish_batch(0, &[]);
        assert_eq!(lane.next_batch(0).map(|batch| batch.sets.len()), Some(BATCH_SETS_MAX));
        assert_eq!(lane.background(), 1_001 - first.len() - BATCH_SETS_MAX);
    }

    #[test]
    fn size_of_a_batch_is_limited() {
        let mut lane = LaneScheduler::new(1);
        for ticket in 1..=BATCH_SETS_MAX as u64 + 1 {
            lane.push(set("a", ticket));
        }
        assert_eq!(lane.next_batch(0).map(|batch| batch.sets.len()), Some(BATCH_SETS_MAX));
        assert_eq!(lane.waiting(), 1);

        let mut lane = LaneScheduler::new(1);
        for ticket in 1..=3 {
            let value = Some(vec![0; BATCH_BYTES_MAX / 2].into());
            let writes = vec![StoreWrite::Amend { id: crate::LogId(1), value }];
            lane.push(WriteSet {
                owner: key("a"),
                epoch: Epoch(1),
                ticket,
                writes,
                offer_role: None,
                is_background: false,
            });
        }
        assert_eq!(lane.next_batch(0).map(|batch| batch.sets.len()), Some(2));
    }

    #[test]
    fn refused_owner_stays_refused_until_reloaded() {
        let mut lane = LaneScheduler::new(1);
        lane.push(set("a", 1));
        lane.push(set("b", 1));
        lane.next_batch(0);
        lane.push(set("a", 2));
        lane.push(set("b", 2));
        let settled = lane.finish_batch(0, &[(key("a"), CommitError::Conflict)]);
        assert_eq!(summarize(&settled), expected(&[("a", 1, false), ("b", 1, true), ("a", 2, false)]));

        // The entity issued it before it learned of the refusal.
        let late = lane.push(set("a", 3)).expect("an answer at once");
        assert_eq!((late.ticket, late.result), (3, Err(CommitError::Conflict)));
        // This is from the entity that was loaded again.
        assert_eq!(lane.push(set("a", 1)), None);
        assert_eq!(lane.push(set("a", 2)), None);
        assert_eq!(lane.next_batch(0).map(|batch| batch.sets.len()), Some(3));
        assert_eq!(
            summarize(&lane.finish_batch(0, &[])),
            expected(&[("b", 2, true), ("a", 1, true), ("a", 2, true)])
        );
    }

    #[test]
    fn reloaded_entity_can_be_refused_again() {
        let mut lane = LaneScheduler::new(1);
        for _ in 0..2 {
            assert_eq!(lane.push(set("a", 1)), None);
            lane.next_batch(0);
            let settled = lane.finish_batch(0, &[(key("a"), CommitError::Conflict)]);
            assert_eq!(summarize(&settled), expected(&[("a", 1, false)]));
        }
    }
}
