//! The steward's state that exists both before and after it has joined: its copy of the table, questions under way,
//! observed leases, and waiting actions.

use super::placement::Placement;
use super::questions::Questions;
use super::watch::Watch;
use super::{Action, Ending, Question, rendezvous};
use crate::limits::{CHANGE_PAUSE_MS, CHANGE_PAUSES_MAX};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use stentor_engine::{
    MemberId, MemberInfo, RegisterReply, RegisterRequest, Slot, Table, TableChange, TableDifference,
};

/// The runtime's request for this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Wish {
    Stay,
    Drain,
    Leave(Ending),
}

/// The state that a steward always has.
#[derive(Debug)]
pub(super) struct Desk {
    pub(super) info: MemberInfo,
    pub(super) wish: Wish,
    pub(super) table: Arc<Table>,
    /// When this member got that table.
    known: u64,
    /// True if the register has lost confirmed changes. Its table is then older than this member's.
    pub(super) has_gone_back: bool,
    pub(super) questions: Questions,
    pub(super) watch: Watch,
    pub(super) actions: VecDeque<Action>,
    /// The newest version of the table that anybody mentioned, and when.
    heard: (u64, u64),
    /// Since when this member cannot be sure that its table is current. `None` if it is sure.
    unknown: Option<u64>,
    /// True if the register's table does not follow from this member's by a difference.
    needs_whole_table: bool,
    /// The change that is under way.
    change: Option<TableChange>,
    /// How many changes in a row were refused because another member's came first.
    stale: u32,
}

impl Desk {
    pub(super) fn new(info: MemberInfo) -> Self {
        Self {
            info,
            wish: Wish::Stay,
            table: Arc::new(Table::empty()),
            known: 0,
            has_gone_back: false,
            questions: Questions::default(),
            watch: Watch::default(),
            actions: VecDeque::new(),
            heard: (0, 0),
            unknown: Some(0),
            needs_whole_table: true,
            change: None,
            stale: 0,
        }
    }

    /// Puts a question to the register, if one of this kind is allowed at this time.
    pub(super) fn ask(&mut self, now: u64, request: RegisterRequest) -> bool {
        let is_asked = self.questions.ask(now, Question::from(&request));
        if is_asked {
            self.actions.push_back(Action::Ask(request));
        }
        is_asked
    }

    /// Reads the table from the register, if a newer one may exist.
    pub(super) fn keep_table(&mut self, now: u64) {
        if self.unknown.is_some() || self.heard.0 > self.table.version() {
            let difference = RegisterRequest::Difference(self.table.version());
            self.ask(now, if self.needs_whole_table { RegisterRequest::Table } else { difference });
        }
    }

    /// True if the table can be used for decisions. It must be the newest known version, and no change may be under
    /// way.
    pub(super) fn may_decide(&self) -> bool {
        let is_known = self.unknown.is_none() && self.heard.0 <= self.table.version();
        is_known && !self.questions.is_under_way(Question::Change)
    }

    /// True if the pause after a refused change is over.
    pub(super) fn may_change(&self, now: u64) -> bool {
        self.questions.may_ask(now, Question::Change)
    }

    /// Asks the register for a change, based on this member's table.
    pub(super) fn change(&mut self, now: u64, change: TableChange) {
        let change = TableChange { base: self.table.version(), ..change };
        if self.ask(now, RegisterRequest::Change(change.clone())) {
            self.change = Some(change);
        }
    }

    /// Somebody mentioned this version of the table.
    pub(super) fn hear(&mut self, now: u64, version: u64) {
        if version > self.heard.0 {
            self.heard = (version, now);
        }
    }

    /// The register had this version when it was asked at `sent`. Versions in the register only grow, unless the
    /// store was replaced by an older copy.
    fn read_version(&mut self, sent: u64, now: u64, version: u64) {
        self.hear(now, version);
        self.has_gone_back |= sent > self.known && version < self.table.version();
    }

    /// Forgets the table, because the register has lost it.
    pub(super) fn forget_table(&mut self, now: u64) {
        (self.table, self.known, self.heard, self.has_gone_back) =
            (Arc::new(Table::empty()), now, (0, now), false);
        self.needs_whole_table = true;
        self.doubt(now);
    }

    /// The register's table may differ from this member's.
    pub(super) fn doubt(&mut self, now: u64) {
        self.unknown = Some(now);
    }

    /// Handles an answer to a question that was sent at `sent`, in the same way before and after joining. Returns the
    /// change with its version, if one was made.
    pub(super) fn answered(
        &mut self,
        sent: u64,
        now: u64,
        question: Question,
        reply: RegisterReply,
    ) -> Option<(TableChange, u64)> {
        let change = if question == Question::Change { self.change.take() } else { None };
        match (question, reply) {
            (Question::Leases, RegisterReply::Leases { version, counters }) => {
                if !self.watch.read(sent, now, &counters) {
                    // The store may have been replaced by an older copy, which can have another table with the same
                    // version.
                    self.doubt(now);
                }
                self.read_version(sent, now, version);
            }
            (Question::Table, RegisterReply::Table(table)) => self.read(sent, now, table),
            (Question::Table, RegisterReply::Difference(difference)) => {
                self.read_difference(sent, now, difference)
            }
            (Question::Change, RegisterReply::Changed { version }) => {
                self.stale = 0;
                self.hear(now, version);
                self.apply(now, version, change.as_ref());
                return change.map(|change| (change, version));
            }
            (Question::Change, RegisterReply::Stale { version }) => {
                self.read_version(sent, now, version);
                // If only another change came first, the silent members need not be observed for another lease.
                let by_lease = change.iter().filter(|change| change.base == version);
                for (member, _) in by_lease.flat_map(|change| &change.unchanged) {
                    self.watch.forget(*member);
                }
                self.pause(now);
            }
            (Question::Renew, RegisterReply::Renewed { version }) => self.read_version(sent, now, version),
            (Question::Renew, RegisterReply::Fenced) | (Question::Join, RegisterReply::Joined { .. }) => {}
            (Question::Join, RegisterReply::NameInUse { .. }) => {
                self.doubt(now);
                self.questions.failed(now, question);
            }
            // `Failed`, or an answer to another question, which is treated alike.
            (question, _) => self.failed(now, question),
        }
        None
    }

    fn failed(&mut self, now: u64, question: Question) {
        self.questions.failed(now, question);
        match question {
            Question::Leases => {
                self.watch.restart();
                self.doubt(now);
            }
            // The change may have been made nevertheless.
            Question::Join | Question::Change => self.doubt(now),
            Question::Renew | Question::Table => {}
        }
    }

    fn read_difference(&mut self, sent: u64, now: u64, difference: TableDifference) {
        // This member's own change may have overtaken the answer.
        let is_overtaken = difference.version < self.table.version() && sent <= self.known;
        match self.table.updated(difference) {
            Some(table) => self.read(sent, now, table),
            None if is_overtaken => {}
            None => self.needs_whole_table = true,
        }
    }

    fn read(&mut self, sent: u64, now: u64, table: Table) {
        self.needs_whole_table = false;
        if self.unknown.is_some_and(|since| sent >= since) {
            self.unknown = None;
        }
        // The register was asked after that version was mentioned. So its table is at least as new as any member's.
        if sent > self.heard.1 {
            self.heard.0 = table.version();
        }
        if table.version() > self.table.version() {
            (self.table, self.known) = (Arc::new(table), now);
        } else if sent > self.known {
            self.has_gone_back |= table != *self.table;
        }
    }

    /// This member's own change has the same result here as in the register, unless another came between. Then the
    /// table need not be read again.
    fn apply(&mut self, now: u64, version: u64, change: Option<&TableChange>) {
        let mut table = Table::clone(&self.table);
        let is_next = change.is_some_and(|change| table.apply(change).is_ok());
        if is_next && table.version() == version {
            (self.table, self.known) = (Arc::new(table), now);
        }
    }

    /// If many members want to remove one or to leave at once, only one succeeds. So each waits for a random time.
    fn pause(&mut self, now: u64) {
        self.stale = self.stale.saturating_add(1);
        let most = 1_u64.checked_shl(self.stale).unwrap_or(u64::MAX).min(CHANGE_PAUSES_MAX);
        let chance = rendezvous::number(&self.info.name, now);
        self.questions.pause(Question::Change, now + chance % most * CHANGE_PAUSE_MS);
    }

    /// The change that removes these silent members. It gives their slots, and slots without an owner, to `fit`
    /// members. If there is no fit member, it gives them to members that are not known to be silent.
    pub(super) fn fence(&self, silent: &[(MemberId, u64)], is_fit: impl Fn(MemberId) -> bool) -> TableChange {
        let removed: Vec<MemberId> = silent.iter().map(|(member, _)| *member).collect();
        let moves = self.give_out(&removed, is_fit);
        TableChange { moves, removed, unchanged: silent.to_vec(), ..TableChange::default() }
    }

    /// The next owners of slots that belong to removed members or to nobody.
    pub(super) fn give_out(
        &self,
        removed: &[MemberId],
        is_fit: impl Fn(MemberId) -> bool,
    ) -> Vec<(Slot, MemberId)> {
        let stay = |member: MemberId| !removed.contains(&member);
        let mut takers = self.takers(|member| stay(member) && is_fit(member));
        if takers.is_empty() {
            takers = self.takers(|member| stay(member) && self.watch.silent(member).is_none());
        }
        let placement = Placement::of(&self.takers(stay));
        let remain: BTreeSet<MemberId> =
            self.table.members().keys().copied().filter(|id| stay(*id)).collect();
        Slot::all()
            .filter(|slot| self.table.owner(*slot).member.is_none_or(|owner| !remain.contains(&owner)))
            .filter_map(|slot| placement.best(&takers, slot).map(|taker| (slot, taker)))
            .collect()
    }

    /// The `is_fit` members that may be given slots. Members that drain may not.
    pub(super) fn takers(&self, is_fit: impl Fn(MemberId) -> bool) -> Vec<(MemberId, &MemberInfo)> {
        let fit = self.table.members().iter().filter(|(id, member)| !member.is_draining && is_fit(**id));
        fit.map(|(id, member)| (*id, &member.info)).collect()
    }

    /// Members other than `me` that `me` may fence at this time. It depends on how many live members come before
    /// `me`.
    pub(super) fn silent(&self, me: Option<MemberId>) -> Vec<(MemberId, u64)> {
        let others = || self.table.members().keys().copied().filter(|id| Some(*id) != me);
        let before = self.before(me);
        if !others().any(|id| self.watch.silent_behind(id, before).is_some()) {
            return Vec::new();
        }
        others().filter_map(|id| self.watch.silent(id).map(|counter| (id, counter))).collect()
    }

    /// How many live members come before `me`. They do first what one member must do for all. For a process that has
    /// not joined, that is all live members.
    pub(super) fn before(&self, me: Option<MemberId>) -> usize {
        let comes_before = |id: MemberId| me.is_none_or(|me| id < me) && self.watch.silent(id).is_none();
        self.table.members().keys().filter(|id| comes_before(**id)).count()
    }

    /// Members with which this one cannot share a cluster. For each, how this one's membership ends if the other is
    /// alive.
    pub(super) fn opposed(&self, me: Option<MemberId>) -> Vec<(MemberId, Ending)> {
        let ours = &self.info;
        let opposes = |theirs: &MemberInfo| {
            if theirs.name == ours.name {
                Some(Ending::NameInUse { name: ours.name.clone() })
            } else if theirs.settings != ours.settings {
                let (name, other) = (ours.name.clone(), theirs.name.clone());
                Some(Ending::SettingsDiffer { name, other, theirs: theirs.settings })
            } else if theirs.wire.0 > ours.wire.1 || ours.wire.0 > theirs.wire.1 {
                let (name, other) = (ours.name.clone(), theirs.name.clone());
                Some(Ending::WireDiffers { name, ours: ours.wire, other, theirs: theirs.wire })
            } else {
                None
            }
        };
        let others = self.table.members().iter().filter(|(id, _)| Some(**id) != me);
        others.filter_map(|(id, member)| opposes(&member.info).map(|ending| (*id, ending))).collect()
    }
}
