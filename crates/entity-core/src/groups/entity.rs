//! The entity with the groups of a host. It loads only the groups that it changes.
//!
//! Its log has one entry, whose id is the version of the last change. The entry also makes a start or a takeover load
//! the entity, unless the record [`IDLE_RECORD`] says that all changes are confirmed.

use super::change::{GroupChange, GroupChangeOutcome, NewGroupMember};
use super::delivery::{RETRY_TIMEOUT, UpdateContext};
use super::group::LoadedGroup;
use super::records::{PENDING_GROUPS, StoredGroup};
use crate::protocol::InternalElement;
use crate::protocol::groups::{
    GroupAccountCreation, GroupMemberChange, GroupMemberRemoval, GroupRoomLoss, GroupRoomUpdateAck,
    GroupUpdateAck,
};
use crate::protocol::operators::EraseEntity;
use crate::state::PendingQueries;
use crate::stored::ROWS_MAX;
use crate::{Hosts, erasure};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use stentor_engine::{
    CommandReply, Effects, Entity, EntityCommand, EntityEvent, EntityKey, Epoch, ForwardConfirmation,
    ForwardOutcome, ForwardedStanza, IDLE_RECORD, LOG, LogAppend, LogId, Now, OutboxEntryId, QueryResult,
    RequestId, StoreQuery, StoreWrite,
};
use stentor_xmpp::Stanza;

/// Updates of all groups that are in flight at a time.
const IN_FLIGHT_MAX: usize = 32;
/// Tasks that wait for their groups to be loaded. Further requests fail, and reliable messages are retransmitted.
const QUEUED_MAX: usize = 4_096;

/// A task that needs its group in memory.
#[derive(Debug)]
enum GroupTask {
    Change(RequestId, GroupChange),
    /// The account that sent this forward is new. It was created at this time.
    Created(OutboxEntryId, u64),
    /// The account that sent this forward was removed. It was created at this time.
    Removed(OutboxEntryId, u64),
    /// The account that sent this forward may have another name or state.
    MemberChange(OutboxEntryId),
    /// The room that sent this forward has lost the member with this localpart, or has ended.
    RoomLoss(OutboxEntryId, Option<String>),
    /// The group has unconfirmed changes from before the entity was loaded.
    Resume,
}

/// The entity that stores the groups of a host, and sends their changes to its accounts and rooms.
#[derive(Debug)]
pub struct GroupService {
    key: EntityKey,
    hosts: Arc<Hosts>,
    version: u64,
    is_readable: bool,
    /// The ids in [`PENDING_GROUPS`].
    busy: BTreeSet<String>,
    cached: BTreeMap<String, LoadedGroup>,
    /// The groups that are being loaded, each with its tasks.
    loading: BTreeMap<String, Vec<GroupTask>>,
    queued_count: usize,
    queries: PendingQueries<String>,
}

impl GroupService {
    fn start_task(&mut self, id: String, task: GroupTask, effects: &mut Effects) {
        if self.cached.contains_key(&id) {
            self.run_task(&id, task, effects);
            return;
        }
        if self.queued_count >= QUEUED_MAX {
            abort_task(task, effects);
            return;
        }
        self.queued_count += 1;
        let tasks = self.loading.entry(id).or_insert_with_key(|id| {
            self.queries.query(id.clone(), StoredGroup::queries(id), effects);
            Vec::new()
        });
        tasks.push(task);
    }

    fn on_query_result(&mut self, token: u64, query_result: &[QueryResult], effects: &mut Effects) {
        let Some((id, tasks)) = self.queries.complete(token).and_then(|id| self.loading.remove_entry(&id))
        else {
            return;
        };
        self.queued_count -= tasks.len();
        let Some(stored) = StoredGroup::from_rows(query_result) else {
            for task in tasks {
                abort_task(task, effects);
            }
            return;
        };
        self.cached.insert(id.clone(), LoadedGroup::new(id.clone(), stored));
        for task in tasks {
            self.run_task(&id, task, effects);
        }
    }

    fn run_task(&mut self, id: &str, task: GroupTask, effects: &mut Effects) {
        match task {
            GroupTask::Change(request_id, change) => {
                let mut outcome = GroupChangeOutcome::NotFound;
                let level = self.hosts.level;
                self.modify_group(id, effects, |group, next, effects| {
                    if let Some(refusal) = group.rejection(&change) {
                        outcome = refusal;
                        return false;
                    }
                    let mut draft = group.draft(next);
                    draft.apply(change, level);
                    let is_changed = draft.finish(effects);
                    outcome = GroupChangeOutcome::Stored(group.stored.head.listed_size());
                    is_changed
                });
                effects.reply(request_id, CommandReply::Response(outcome.to_iq()));
            }
            GroupTask::Created(name, created) => {
                let local = name.sender.jid().local().unwrap_or_default().to_owned();
                let account = NewGroupMember { local, created, ..NewGroupMember::default() };
                self.modify_group(id, effects, |group, next, effects| {
                    group.add_new_account(account, next, effects)
                });
                self.confirm(name, effects);
            }
            GroupTask::Removed(name, created) => {
                let local = name.sender.jid().local().unwrap_or_default();
                self.modify_group(id, effects, |group, next, effects| {
                    if group.stored.member(local).is_none_or(|member| member.created != created) {
                        return false;
                    }
                    let mut draft = group.draft(next);
                    draft.remove_member(local);
                    draft.finish(effects)
                });
                self.confirm(name, effects);
            }
            GroupTask::MemberChange(name) => {
                let local = name.sender.jid().local().unwrap_or_default().to_owned();
                self.modify_group(id, effects, |group, next, effects| {
                    let mut draft = group.draft(next);
                    draft.resync_member(local);
                    draft.finish(effects)
                });
                self.confirm(name, effects);
            }
            GroupTask::RoomLoss(name, local) => {
                self.modify_group(id, effects, |group, next, effects| {
                    let mut draft = group.draft(next);
                    draft.restore_room(local);
                    draft.finish(effects)
                });
                self.confirm(name, effects);
            }
            GroupTask::Resume => {}
        }
    }

    /// Calls `edit` with a cached group and the next version. `edit` returns true if it has used that version.
    fn modify_group(
        &mut self,
        id: &str,
        effects: &mut Effects,
        edit: impl FnOnce(&mut LoadedGroup, u64, &mut Effects) -> bool,
    ) {
        let Some(group) = self.cached.get_mut(id) else { return };
        let is_changed = edit(group, self.version + 1, effects);
        if !is_changed {
            return;
        }
        effects.append(LogAppend { id: LogId(self.version + 1), contact: None, value: "{\"v\":1}".into() });
        effects.remove(LogId(self.version));
        self.version += 1;
        if self.busy.is_empty() {
            effects.delete(LOG, IDLE_RECORD);
        }
        if self.busy.insert(id.to_owned()) {
            effects.put(PENDING_GROUPS, id, "");
        }
    }

    /// Handles a forward from an account, or from a room. Duplicates are harmless, so no sender is remembered.
    fn handle_forward(&mut self, stanza: ForwardedStanza, effects: &mut Effects) {
        if let Some(GroupMemberRemoval { id, created }) = GroupMemberRemoval::from_stanza(&stanza.stanza) {
            self.start_task(id, GroupTask::Removed(stanza.name, created), effects);
        } else if let Some(GroupAccountCreation { id, created }) =
            GroupAccountCreation::from_stanza(&stanza.stanza)
        {
            self.start_task(id, GroupTask::Created(stanza.name, created), effects);
        } else if let Some(GroupMemberChange { id }) = GroupMemberChange::from_stanza(&stanza.stanza) {
            self.start_task(id, GroupTask::MemberChange(stanza.name), effects);
        } else if let Some(GroupRoomLoss { id, local }) = GroupRoomLoss::from_stanza(&stanza.stanza) {
            self.start_task(id, GroupTask::RoomLoss(stanza.name, local), effects);
        } else {
            self.confirm(stanza.name, effects);
        }
    }

    fn confirm(&self, name: OutboxEntryId, effects: &mut Effects) {
        let confirmation =
            ForwardConfirmation { id: name.id, target: self.key.clone(), outcome: ForwardOutcome::Accepted };
        effects.send(name.sender, EntityEvent::Confirm(confirmation));
    }

    fn handle_response(&mut self, stanza: &Stanza, effects: &mut Effects) {
        if let Some(response) = GroupUpdateAck::from_stanza(stanza) {
            self.modify_group(&response.id, effects, |group, next, effects| {
                group.on_account_response(&response, next, effects)
            });
        } else if let Some(response) = GroupRoomUpdateAck::from_stanza(stanza) {
            self.modify_group(&response.id, effects, |group, next, effects| {
                group.on_room_response(&response, next, effects)
            });
        }
    }

    fn handle_command(&mut self, request_id: RequestId, command: EntityCommand, effects: &mut Effects) {
        let host = self.key.jid().domain();
        let reply = match command {
            EntityCommand::Request(request) if EraseEntity::is_in(&request) => {
                erasure::handle_request(&self.hosts, host, &request, effects)
                    .unwrap_or_else(|| self.erase(effects))
            }
            EntityCommand::Request(request) => match GroupChange::from_stanza(&request) {
                Some(change) if !self.hosts.is_closed(host) => {
                    self.start_task(change.id.clone(), GroupTask::Change(request_id, change), effects);
                    return;
                }
                _ => CommandReply::Failed,
            },
            EntityCommand::Flush => CommandReply::Done,
            _ => CommandReply::NotFound,
        };
        effects.reply(request_id, reply);
    }

    /// The host is removed. Its accounts and rooms are erased already, so nobody remembers a version.
    fn erase(&mut self, effects: &mut Effects) -> CommandReply {
        effects.write(StoreWrite::Erase);
        self.abort_all(effects);
        self.version = 0;
        self.busy.clear();
        self.cached.clear();
        CommandReply::Done
    }

    fn abort_all(&mut self, effects: &mut Effects) {
        self.queued_count = 0;
        let tasks = std::mem::take(&mut self.loading).into_values().flatten();
        for task in tasks {
            abort_task(task, effects);
        }
    }

    /// Retries the updates that have timed out, and frees the memory of groups without work.
    fn tick(&mut self, now: Now, effects: &mut Effects) {
        self.cached.retain(|id, _| self.busy.contains(id));
        for group in self.cached.values_mut() {
            group.pending.expire(now);
        }
        let absent =
            self.busy.iter().filter(|id| !self.cached.contains_key(*id) && !self.loading.contains_key(*id));
        for id in absent.cloned().collect::<Vec<_>>() {
            self.start_task(id, GroupTask::Resume, effects);
        }
    }

    /// Runs after each event. It sends the next updates, and settles the groups that need no more.
    fn advance(&mut self, now: Now, effects: &mut Effects) {
        let host = self.key.jid().domain();
        let update_context = UpdateContext {
            now,
            level: self.hosts.level,
            version: self.version,
            host,
            rooms: self.hosts.muc_domain(host),
        };
        let limit = if self.hosts.is_closed(host) { 0 } else { IN_FLIGHT_MAX };
        let mut in_flight: usize = self.cached.values().map(|group| group.pending.in_flight_count()).sum();
        for group in self.cached.values_mut() {
            if in_flight < limit {
                let before = group.pending.in_flight_count();
                group.send_updates(update_context, limit - in_flight, effects);
                in_flight += group.pending.in_flight_count() - before;
            }
            if group.pending.is_empty() && self.busy.remove(&group.id) {
                group.settle(self.version, effects);
                effects.delete(PENDING_GROUPS, &*group.id);
                if self.busy.is_empty() {
                    effects.put(LOG, IDLE_RECORD, "{\"v\":1}");
                }
            }
        }
        if !self.busy.is_empty() || !self.cached.is_empty() {
            effects.ensure_timer(RETRY_TIMEOUT, 0);
        }
    }
}

fn abort_task(task: GroupTask, effects: &mut Effects) {
    if let GroupTask::Change(request_id, _) = task {
        effects.reply(request_id, CommandReply::Failed);
    }
}

impl Entity for GroupService {
    type Context = Arc<Hosts>;

    fn new(key: EntityKey, _: Epoch, hosts: &Arc<Hosts>) -> (Self, Vec<StoreQuery>) {
        let groups = Self {
            key,
            hosts: Arc::clone(hosts),
            version: 0,
            is_readable: false,
            busy: BTreeSet::new(),
            cached: BTreeMap::new(),
            loading: BTreeMap::new(),
            queued_count: 0,
            queries: PendingQueries::default(),
        };
        (
            groups,
            vec![
                StoreQuery::Tail,
                StoreQuery::Records { collection: PENDING_GROUPS, after: None, limit: ROWS_MAX },
            ],
        )
    }

    fn on_loaded(&mut self, now: Now, query_result: Vec<QueryResult>, effects: &mut Effects) {
        if let [QueryResult::Tail(tail), QueryResult::Records(busy)] = &query_result[..] {
            self.version = tail.0;
            self.is_readable = true;
            self.busy = busy.iter().map(|record| record.key.to_string()).collect();
            self.tick(now, effects);
            self.advance(now, effects);
        }
    }

    fn handle(&mut self, now: Now, event: EntityEvent, effects: &mut Effects) {
        if !self.is_readable {
            self.hosts.reject_unavailable(event, effects);
            return;
        }
        match event {
            EntityEvent::Command(request_id, command) => self.handle_command(request_id, command, effects),
            EntityEvent::Forward(forward) => self.handle_forward(forward, effects),
            EntityEvent::Relay(stanza) => self.handle_response(&stanza, effects),
            EntityEvent::Rows(token, rows) => self.on_query_result(token, &rows, effects),
            EntityEvent::Timer(_) => self.tick(now, effects),
            _ => {}
        }
        self.advance(now, effects);
    }

    fn reconfigure(&mut self, hosts: &Arc<Hosts>) {
        self.hosts = Arc::clone(hosts);
    }

    fn abandon(mut self, effects: &mut Effects) {
        self.abort_all(effects);
    }

    fn is_idle(&self) -> bool {
        self.busy.is_empty() && self.loading.is_empty()
    }

    /// Loading takes only one round trip to the store, so the entity need not stay in memory.
    fn is_vacant(&self) -> bool {
        self.is_idle() && self.cached.is_empty()
    }
}
