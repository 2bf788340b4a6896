//! Leases, lanes and the routing table, as plain maps.

use super::Memory;
use crate::backend::Refusal;
use crate::limits::LANES_MAX;
use crate::register::{LaneId, Register};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use stentor_engine::{
    Batch, CommitError, Key, MemberId, MemberInfo, Planted, RegisterReply, RegisterRequest, Slot, Table,
    TableChange,
};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Members {
    pub(super) table: Arc<Table>,
    /// For each slot, the version of the table by which it last moved.
    moved: Arc<BTreeMap<Slot, u64>>,
    leases: BTreeMap<MemberId, u64>,
    lanes: BTreeMap<LaneId, Last>,
    /// The last member id that was assigned.
    last: u64,
    pub(super) planted: Planted,
}

/// The last batch of a lane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Last {
    number: u64,
    refused: Vec<Refusal>,
}

impl Default for Members {
    fn default() -> Self {
        let table = Arc::new(Table::empty());
        Self {
            table,
            moved: Arc::default(),
            leases: BTreeMap::new(),
            lanes: BTreeMap::new(),
            last: 0,
            planted: Planted::default(),
        }
    }
}

impl Members {
    pub(super) fn ignores_epochs(&self) -> bool {
        self.planted.is_on(Planted::IGNORE_THE_EPOCH)
    }

    /// Counts the batch. Returns an error if it must not be committed, with the answer.
    pub(super) fn advance(&mut self, lane: LaneId, batch: &Batch) -> Result<(), Vec<Refusal>> {
        let refuse = |error: CommitError| {
            let owners: HashSet<&Key> = batch.sets.iter().map(|set| &set.owner).collect();
            Err(owners.into_iter().map(|owner| (owner.clone(), error.clone())).collect())
        };
        let ignores_epochs = self.ignores_epochs();
        match self.lanes.get_mut(&lane) {
            None if ignores_epochs => Ok(()),
            None => refuse(CommitError::Fenced),
            Some(last) if last.number + 1 == batch.number => {
                last.number = batch.number;
                Ok(())
            }
            Some(last) if last.number == batch.number => Err(last.refused.clone()),
            Some(_) => refuse(CommitError::Store("this is not the lane's next batch".to_owned())),
        }
    }

    /// Stores the answer to the last batch.
    pub(super) fn answered(&mut self, lane: LaneId, refused: &[Refusal]) {
        if let Some(last) = self.lanes.get_mut(&lane) {
            last.refused = refused.to_vec();
        }
    }

    fn join(&mut self, info: &MemberInfo) -> RegisterReply {
        let mut members = self.table.members().iter();
        if let Some((&member, _)) = members.find(|(_, member)| member.info.name == info.name) {
            let counter = self.leases.get(&member).copied().unwrap_or_default();
            return RegisterReply::NameInUse { member, counter };
        }
        self.last += 1;
        let member = MemberId(self.last);
        Arc::make_mut(&mut self.table).join(member, info.clone());
        self.leases.insert(member, 1);
        self.lanes.extend((0..LANES_MAX).map(|lane| (LaneId { member, lane }, Last::default())));
        RegisterReply::Joined { member, version: self.table.version() }
    }

    fn renew(&mut self, member: MemberId) -> RegisterReply {
        let Some(counter) = self.leases.get_mut(&member) else { return RegisterReply::Fenced };
        *counter += 1;
        RegisterReply::Renewed { version: self.table.version() }
    }

    fn change(&mut self, change: &TableChange) -> RegisterReply {
        let is_unchanged = |(member, counter): &(MemberId, u64)| self.leases.get(member) == Some(counter);
        if !change.unchanged.iter().all(is_unchanged) || Arc::make_mut(&mut self.table).apply(change).is_err()
        {
            return RegisterReply::Stale { version: self.table.version() };
        }
        let version = self.table.version();
        Arc::make_mut(&mut self.moved).extend(change.moves.iter().map(|(slot, _)| (*slot, version)));
        for member in &change.removed {
            self.leases.remove(member);
        }
        self.lanes.retain(|lane, _| !change.removed.contains(&lane.member));
        RegisterReply::Changed { version }
    }
}

impl Memory {
    /// The routing table.
    pub fn table(&self) -> &Arc<Table> {
        &self.members.table
    }

    /// Switches bugs on, for tests.
    pub fn plant(&mut self, planted: Planted) {
        self.members.planted = planted;
    }

    /// True if the lane belongs to a member that was not fenced.
    pub fn has_lane(&self, lane: LaneId) -> bool {
        self.members.lanes.contains_key(&lane)
    }
}

impl Register for Memory {
    fn ask(&mut self, request: &RegisterRequest) -> RegisterReply {
        let members = &mut self.members;
        match request {
            RegisterRequest::Join(info) => members.join(info),
            RegisterRequest::Renew(member) => members.renew(*member),
            RegisterRequest::Leases => RegisterReply::Leases {
                version: members.table.version(),
                counters: members.leases.iter().map(|(&member, &counter)| (member, counter)).collect(),
            },
            RegisterRequest::Table => RegisterReply::Table((*members.table).clone()),
            RegisterRequest::Difference(since) => {
                let moved = members.moved.iter().filter(|(_, version)| *version > since);
                RegisterReply::Difference(members.table.difference(moved.map(|(slot, _)| *slot)))
            }
            RegisterRequest::Change(change) => members.change(change),
        }
    }
}
