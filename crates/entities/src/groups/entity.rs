//! The entity with the groups of a host. It loads only the groups that it changes.
//!
//! Its log has one entry, whose id is the version of the last change. The entry also makes a start or a takeover load
//! the entity, unless the record [`QUIET`] says that all changes are confirmed.

use super::change::{Change, Verdict};
use super::delivery::{REPEAT_AFTER, Sender};
use super::group::Group;
use super::records::{BUSY, Stored};
use crate::protocol::Internal;
use crate::protocol::groups::{Removed, RoomLoss, RoomUpdated, Updated};
use crate::protocol::operators::Erase;
use crate::state::Questions;
use crate::stored::ROWS_MAX;
use crate::{Hosts, erasure};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{Append, Ask, Command, Confirm, Effects, Entity, Epoch, Event, Forward, ForwardName};
use stentor_engine::{Key, LOG, LogId, Now, Outcome, QUIET, Query, Reply, Rows, Write};
use stentor_xmpp::Stanza;

/// Updates of all groups that are under way at a time.
const UNDER_WAY_MAX: usize = 32;
/// Tasks that wait for their groups to be loaded. Further requests fail, and mail comes again.
const WAITING_MAX: usize = 4_096;

/// Something that needs its group in memory.
#[derive(Debug)]
enum Task {
    Change(Ask, Change),
    /// The account that sent this mail was removed. It was created at this time.
    Removed(ForwardName, u64),
    /// The room that sent this mail has lost the member with this localpart, or has ended.
    RoomLoss(ForwardName, Option<String>),
    /// The group has unconfirmed changes from before the entity was loaded.
    Resume,
}

#[derive(Debug)]
pub(crate) struct Groups {
    key: Key,
    hosts: Arc<Hosts>,
    version: u64,
    is_readable: bool,
    /// The ids in [`BUSY`].
    busy: BTreeSet<String>,
    open: BTreeMap<String, Group>,
    /// The groups that are being loaded, each with its tasks.
    loading: BTreeMap<String, Vec<Task>>,
    waiting: usize,
    questions: Questions<String>,
    is_timed: bool,
}

impl Groups {
    fn begin(&mut self, id: String, task: Task, effects: &mut Effects) {
        if self.open.contains_key(&id) {
            return self.carry_out(&id, task, effects);
        } else if self.waiting >= WAITING_MAX {
            return give_up(task, effects);
        }
        self.waiting += 1;
        let tasks = self.loading.entry(id).or_insert_with_key(|id| {
            self.questions.ask(id.clone(), Stored::queries(id), effects);
            Vec::new()
        });
        tasks.push(task);
    }

    fn found(&mut self, question: u64, rows: &[Rows], effects: &mut Effects) {
        let Some((id, tasks)) =
            self.questions.answered(question).and_then(|id| self.loading.remove_entry(&id))
        else {
            return;
        };
        self.waiting -= tasks.len();
        let Some(stored) = Stored::read(rows) else {
            return tasks.into_iter().for_each(|task| give_up(task, effects));
        };
        self.open.insert(id.clone(), Group::new(id.clone(), stored));
        tasks.into_iter().for_each(|task| self.carry_out(&id, task, effects));
    }

    fn carry_out(&mut self, id: &str, task: Task, effects: &mut Effects) {
        match task {
            Task::Change(ask, change) => {
                let (mut verdict, level) = (Verdict::NotFound, self.hosts.level);
                self.change(id, effects, |group, next, effects| {
                    if let Some(refusal) = group.refusal(&change) {
                        verdict = refusal;
                        return false;
                    }
                    let mut draft = group.draft(next);
                    draft.apply(change, level);
                    let is_changed = draft.finish(effects);
                    verdict = Verdict::Stored(group.stored.head.size);
                    is_changed
                });
                effects.reply(ask, Reply::Answer(verdict.to_iq()));
            }
            Task::Removed(name, created) => {
                let local = name.sender.jid().local().unwrap_or_default();
                self.change(id, effects, |group, next, effects| {
                    group.stored.member(local).is_some_and(|member| member.created == created) && {
                        let mut draft = group.draft(next);
                        draft.leave(local);
                        draft.finish(effects)
                    }
                });
                self.confirm(name, effects);
            }
            Task::RoomLoss(name, local) => {
                self.change(id, effects, |group, next, effects| {
                    let mut draft = group.draft(next);
                    draft.restore_room(local);
                    draft.finish(effects)
                });
                self.confirm(name, effects);
            }
            Task::Resume => {}
        }
    }

    /// Calls `edit` with a group that is in memory, and with the next version. It returns true if it has used that.
    fn change(
        &mut self,
        id: &str,
        effects: &mut Effects,
        edit: impl FnOnce(&mut Group, u64, &mut Effects) -> bool,
    ) {
        if !self.open.get_mut(id).is_some_and(|group| edit(group, self.version + 1, effects)) {
            return;
        }
        effects.append(Append { id: LogId(self.version + 1), contact: None, value: "{\"v\":1}".into() });
        effects.remove(LogId(self.version));
        self.version += 1;
        if self.busy.is_empty() {
            effects.delete(LOG, QUIET);
        }
        if self.busy.insert(id.to_owned()) {
            effects.put(BUSY, id, "");
        }
    }

    /// Mail from a removed account or a room does no harm twice, so no sender is remembered.
    fn forwarded(&mut self, forward: Forward, effects: &mut Effects) {
        if let Some(Removed { id, created }) = Removed::within(&forward.stanza) {
            self.begin(id, Task::Removed(forward.name, created), effects);
        } else if let Some(RoomLoss { id, local }) = RoomLoss::within(&forward.stanza) {
            self.begin(id, Task::RoomLoss(forward.name, local), effects);
        } else {
            self.confirm(forward.name, effects);
        }
    }

    fn confirm(&self, name: ForwardName, effects: &mut Effects) {
        let confirm = Confirm { id: name.id, target: self.key.clone(), outcome: Outcome::Accepted };
        effects.send(name.sender, Event::Confirm(confirm));
    }

    fn answered(&mut self, stanza: &Stanza, effects: &mut Effects) {
        if let Some(answer) = Updated::within(stanza) {
            self.change(&answer.id, effects, |group, next, effects| {
                group.account_answered(&answer, next, effects)
            });
        } else if let Some(answer) = RoomUpdated::within(stanza) {
            self.change(&answer.id, effects, |group, next, effects| {
                group.room_answered(&answer, next, effects)
            });
        }
    }

    fn command(&mut self, ask: Ask, command: Command, effects: &mut Effects) {
        let host = self.key.jid().domain();
        let reply = match command {
            Command::Request(request) if Erase::is_in(&request) => {
                erasure::answer(&self.hosts, host, &request, effects).unwrap_or_else(|| self.erase(effects))
            }
            Command::Request(request) => match Change::within(&request) {
                Some(change) if !self.hosts.is_closed(host) => {
                    return self.begin(change.id.clone(), Task::Change(ask, change), effects);
                }
                _ => Reply::Failed,
            },
            Command::Settle => Reply::Done,
            _ => Reply::NotFound,
        };
        effects.reply(ask, reply);
    }

    /// The host is removed. Its accounts and rooms are erased already, so nobody remembers a version.
    fn erase(&mut self, effects: &mut Effects) -> Reply {
        effects.write(Write::Erase);
        self.give_up_all(effects);
        (self.version, self.busy, self.open) = Default::default();
        Reply::Done
    }

    fn give_up_all(&mut self, effects: &mut Effects) {
        self.waiting = 0;
        let tasks = std::mem::take(&mut self.loading).into_values().flatten();
        tasks.for_each(|task| give_up(task, effects));
    }

    /// Repeats what had no answer, and frees the memory of groups without work.
    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.open.retain(|id, _| self.busy.contains(id));
        self.open.values_mut().for_each(|group| group.due.expire(now));
        let absent =
            self.busy.iter().filter(|id| !self.open.contains_key(*id) && !self.loading.contains_key(*id));
        for id in absent.cloned().collect::<Vec<_>>() {
            self.begin(id, Task::Resume, effects);
        }
    }

    /// Runs after each event. It sends the next updates, and settles the groups that need no more.
    fn advance(&mut self, now: Now, effects: &mut Effects) {
        let host = self.key.jid().domain();
        let sender = Sender { now, version: self.version, host, rooms: self.hosts.rooms_of(host) };
        let most = if self.hosts.is_closed(host) { 0 } else { UNDER_WAY_MAX };
        let mut under_way: usize = self.open.values().map(|group| group.due.under_way()).sum();
        for group in self.open.values_mut() {
            if under_way < most {
                let before = group.due.under_way();
                group.send(sender, most - under_way, effects);
                under_way += group.due.under_way() - before;
            }
            if group.due.is_empty() && self.busy.remove(&group.id) {
                group.settle(self.version, effects);
                effects.delete(BUSY, &*group.id);
                if self.busy.is_empty() {
                    effects.put(LOG, QUIET, "{\"v\":1}");
                }
            }
        }
        if !(self.is_timed || self.busy.is_empty() && self.open.is_empty()) {
            self.is_timed = true;
            effects.timer(REPEAT_AFTER, 0);
        }
    }
}

fn give_up(task: Task, effects: &mut Effects) {
    if let Task::Change(ask, _) = task {
        effects.reply(ask, Reply::Failed);
    }
}

impl Entity for Groups {
    type Context = Arc<Hosts>;

    fn new(key: Key, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<Query>) {
        let groups = Self {
            key,
            hosts: Arc::clone(hosts),
            version: 0,
            is_readable: false,
            busy: BTreeSet::new(),
            open: BTreeMap::new(),
            loading: BTreeMap::new(),
            waiting: 0,
            questions: Questions::default(),
            is_timed: false,
        };
        (groups, vec![Query::Tail, Query::Records { collection: BUSY, after: None, limit: ROWS_MAX }])
    }

    fn loaded(&mut self, now: Now, rows: Vec<Rows>, effects: &mut Effects) {
        if let [Rows::Tail(tail), Rows::Records(busy)] = &rows[..] {
            (self.version, self.is_readable) = (tail.0, true);
            self.busy = busy.iter().map(|record| record.key.to_string()).collect();
            self.tick(now, effects);
            self.advance(now, effects);
        }
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Effects) {
        if !self.is_readable {
            return self.hosts.decline(event, effects);
        }
        match event {
            Event::Command(ask, command) => self.command(ask, command, effects),
            Event::Forward(forward) => self.forwarded(forward, effects),
            Event::Relay(stanza) => self.answered(&stanza, effects),
            Event::Rows(question, rows) => self.found(question, &rows, effects),
            Event::Timer(_) => {
                self.is_timed = false;
                self.tick(now, effects);
            }
            _ => {}
        }
        self.advance(now, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.give_up_all(effects);
    }

    fn is_idle(&self) -> bool {
        self.busy.is_empty() && self.loading.is_empty()
    }

    /// It is loaded by one question to the store, so it need not stay in memory.
    fn is_vacant(&self) -> bool {
        self.is_idle() && self.open.is_empty()
    }
}
