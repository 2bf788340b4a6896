//! The steward manages one member's place in the cluster: its lease, the leases of others, the routing table, and
//! slots that move.
//!
//! The caller tells a [`Steward`] what happened, and the time in milliseconds of a boot-time clock. [`Steward::poll`]
//! returns what to do. Decisions depend only on the register, which is in the shared store. Gossip and messages of
//! other members only make the steward ask the register sooner.
//!
//! - **A lease** counts from the moment before its renewal was sent. Effects may leave until the time in
//!   [`Action::Lease`]. Another member is fenced if its counter stayed unchanged for longer than a lease. The
//!   readings that show this must follow each other closely. If the store was away, or this process paused, the
//!   observation starts again. The change that removes the member gives all its slots to others. It is refused if the
//!   member has renewed its lease meanwhile.
//! - **The right owner of a slot** follows from the names and weights of the table's members. Each owner moves only
//!   its own slots, and only to a member that suits the slot better, has a link with it, and was seen alive. So a move
//!   may be late if the members' knowledge differs, but slots never move back and forth without end. A slot quiesces
//!   before it moves. Moves of different owners do not refuse each other.
//! - **A gained slot** is gathering until each other member has handed over its sessions, was removed, or had no link
//!   for [`crate::limits::APART_MS`]. That takes at most [`crate::limits::GATHER_MS`].
//! - **A member has drained** when all other members use a table in which it owns nothing.
//! - **If a change has no answer**, because the store was away, the steward reads the table again to learn the
//!   result.
//! - **A store can lose changes** of the table, if a stand-by is promoted that did not have them yet. Its table is
//!   then older than that of the members. A member with a lost table ends, and joins again, because the store does
//!   not know what it did.

mod action;
mod awaited;
mod desk;
mod gathering;
mod joining;
mod member;
mod moves;
mod parting;
mod passing;
mod placement;
mod questions;
mod rendezvous;
mod watch;

pub use action::{Action, Ending, Hint, Question};

use crate::PeerMessage;
use desk::{Desk, Wish};
use member::Membership;
use stentor_engine::{MemberId, MemberInfo, Planted, RegisterReply, Slot};

#[derive(Debug)]
enum Stage {
    Joining,
    Member(Box<Membership>),
    Ended,
}

/// Manages one member's place in the cluster. See the module's documentation.
#[derive(Debug)]
pub struct Steward {
    desk: Desk,
    stage: Stage,
    now: u64,
    planted: Planted,
}

impl Steward {
    /// The steward of a process that wants to join. It starts with the first [`Steward::tick`].
    pub fn new(info: MemberInfo) -> Self {
        Self { desk: Desk::new(info), stage: Stage::Joining, now: 0, planted: Planted::default() }
    }

    /// Switches bugs on, for tests.
    #[must_use]
    pub fn planted(mut self, planted: Planted) -> Self {
        self.planted = planted;
        self
    }

    /// The next action. Call this until it returns `None`, after each call of another method.
    pub fn poll(&mut self) -> Option<Action> {
        self.desk.actions.pop_front()
    }

    /// Does everything that is due at `now`.
    pub fn tick(&mut self, now: u64) {
        self.now = now;
        let ending = match &mut self.stage {
            Stage::Joining => joining::step(now, &mut self.desk),
            Stage::Member(member) => member.step(now, &mut self.desk),
            Stage::Ended => None,
        };
        if let Some(ending) = ending {
            self.end(ending);
        }
    }

    /// When to call [`Steward::tick`] if nothing happens before. `None` after the end.
    pub fn next_deadline(&self) -> Option<u64> {
        let of_member = match &self.stage {
            Stage::Joining => None,
            Stage::Member(member) => Some(member.deadlines()),
            Stage::Ended => return None,
        };
        // Earlier deadlines were handled, or wait for something else.
        let deadlines = self.desk.questions.dues().chain(of_member.into_iter().flatten());
        deadlines.filter(|deadline| *deadline > self.now).min()
    }

    /// Handles the answer to a question of this kind. Every question must get an answer in finite time, which may be
    /// [`RegisterReply::Failed`]. Until then no other question of its kind is put.
    pub fn answered(&mut self, now: u64, question: Question, reply: RegisterReply) {
        let Some(sent) = self.desk.questions.answered(question) else { return };
        if matches!(self.stage, Stage::Ended) {
            return;
        }
        let news = News::of(question, &reply);
        let change = self.desk.answered(sent, now, question, reply);
        if self.desk.has_gone_back {
            self.went_back(now);
        }
        match (&mut self.stage, news) {
            (Stage::Joining, News::Joined(id, version)) => {
                self.desk.hear(now, version);
                let member = Membership::new(id, version, sent, &mut self.desk);
                self.stage = Stage::Member(Box::new(member));
            }
            (Stage::Member(_), News::Fenced) => self.end(member::ending(&self.desk)),
            (Stage::Member(member), News::Renewed) => member.renewed(sent, &mut self.desk),
            (Stage::Member(member), News::Leases) => member.looked(&self.desk),
            (Stage::Member(member), News::Other) => {
                if let Some((change, version)) = change {
                    member.changed(&change, version, &mut self.desk);
                }
            }
            _ => {}
        }
        self.tick(now);
    }

    /// Another member sent a message about the cluster over its link.
    pub fn told(&mut self, now: u64, from: MemberId, message: &PeerMessage) {
        if let Stage::Member(member) = &mut self.stage {
            member.told(now, from, message, &mut self.desk);
        }
        self.tick(now);
    }

    /// A hint from gossip, from the status of a link, or from an answer of the store to another part of the program.
    pub fn hint(&mut self, now: u64, hint: Hint) {
        match hint {
            Hint::Suspected(_) => self.desk.questions.hurry(Question::Leases),
            Hint::Version(version) => self.desk.hear(now, version),
        }
        self.tick(now);
    }

    /// The link with a member has come up, or is down.
    pub fn linked(&mut self, now: u64, member: MemberId, is_linked: bool) {
        if let Stage::Member(membership) = &mut self.stage {
            membership.linked(now, member, is_linked, &mut self.desk);
        }
        self.tick(now);
    }

    /// The link with a member is down because nothing came on it for seconds. That time counts as time without a
    /// link. Call this after [`Steward::linked`].
    pub fn was_silent(&mut self, now: u64, member: MemberId) {
        if let Stage::Member(membership) = &mut self.stage {
            membership.was_silent(now, member);
        }
    }

    /// Nothing of a slot that quiesces is under way here any more. All messages of its entities are on the links.
    pub fn quiet(&mut self, now: u64, slot: Slot) {
        if let Stage::Member(member) = &mut self.stage {
            member.quiet(slot);
        }
        self.tick(now);
    }

    /// All local sessions whose users' slots moved by this version have attached to the next owners, and their
    /// messages are on the links. Must be called for every installed table, or for a newer one instead.
    pub fn handed_over(&mut self, now: u64, version: u64) {
        if let Stage::Member(member) = &mut self.stage {
            member.handed_over(version, &mut self.desk);
        }
        self.tick(now);
    }

    /// Starts to give all slots away. [`Action::Drained`] follows when none is left. A process that has not joined
    /// will not do so.
    pub fn drain(&mut self, now: u64) {
        if self.desk.wish == Wish::Stay {
            self.desk.wish = Wish::Drain;
        }
        self.tick(now);
    }

    /// Removes this member from the cluster, and gives its remaining slots to others at once. No effect may leave any
    /// more. [`Action::Ended`] follows at the end. If the process stops before, the others fence this member later.
    pub fn leave(&mut self, now: u64) {
        if !matches!(self.desk.wish, Wish::Leave(_)) {
            self.desk.wish = Wish::Leave(Ending::Left);
        }
        self.tick(now);
    }

    /// True if effects may leave: the lease is valid on the local clock.
    pub fn may_release(&self, now: u64) -> bool {
        match &self.stage {
            Stage::Member(_) if self.planted.is_on(Planted::SERVE_AFTER_THE_LEASE) => true,
            Stage::Member(member) => now < member.lease() && !matches!(self.desk.wish, Wish::Leave(_)),
            Stage::Joining | Stage::Ended => false,
        }
    }

    /// This member's table is no longer that of the register.
    fn went_back(&mut self, now: u64) {
        self.desk.forget_table(now);
        if matches!(self.stage, Stage::Member(_)) {
            let ending = match &self.desk.wish {
                Wish::Leave(ending) => ending.clone(),
                Wish::Stay | Wish::Drain => Ending::WentBack,
            };
            self.end(ending);
        }
    }

    fn end(&mut self, ending: Ending) {
        self.stage = Stage::Ended;
        self.desk.actions.push_back(Action::Ended(ending));
    }
}

/// The part of an answer that depends on whether the steward has joined.
enum News {
    Joined(MemberId, u64),
    Renewed,
    Fenced,
    Leases,
    Other,
}

impl News {
    fn of(question: Question, reply: &RegisterReply) -> Self {
        match (question, reply) {
            (Question::Join, RegisterReply::Joined { member, version }) => Self::Joined(*member, *version),
            (Question::Renew, RegisterReply::Renewed { .. }) => Self::Renewed,
            (Question::Renew, RegisterReply::Fenced) => Self::Fenced,
            (Question::Leases, _) => Self::Leases,
            _ => Self::Other,
        }
    }
}
