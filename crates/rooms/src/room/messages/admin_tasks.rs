//! A room's part in [admin tasks](stentor_entity_core::admin_tasks): it traces, removes and erases the messages of one person.

use super::moderation::{ModerationRequest, anonymous_moderation, is_retractable};
use crate::room::{Room, RoomFact, RoomQuery};
use stentor_engine::{CommandReply, Effects, LogId, LogRow, Now, QueryResult, RequestId, StoreQuery};
use stentor_entity_core::admin_tasks::erasure::ErasureCommand;
use stentor_entity_core::admin_tasks::purge::{PurgeCommand, PurgeResult, next_position};
use stentor_entity_core::admin_tasks::trace::{
    DeliveryState, TraceCommand, TraceDirection, TraceEvent, TraceView,
};
use stentor_entity_core::admin_tasks::{AdminCommand, response_payload};
use stentor_entity_core::delivery::entry::LogEntry;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::room_model::RoomAffiliation;
use stentor_xml::Element;
use stentor_xmpp::{BareJid, FullJid, Stanza};

/// The maximum number of admin tasks that wait for the store.
const PENDING_MAX: usize = 16;
/// XEP-0045 8.2: the status code for an occupant who is removed.
const KICKED: u16 = 307;

/// An admin task that waits for the store.
#[derive(Debug)]
pub(crate) struct RoomAdminTask {
    request_id: RequestId,
    request: Stanza,
    user: BareJid,
    action: RoomAdminAction,
}

#[derive(Debug)]
enum RoomAdminAction {
    Trace(TraceCommand),
    /// The position is set if the batch has all entries after it, and not only the person's.
    Purge(PurgeCommand, Option<LogId>),
    Erase(ErasureCommand),
}

impl Room {
    /// The entry of a row, if it is a message of this person.
    fn entry_by_author(&self, user: &BareJid, row: &LogRow) -> Option<(LogId, LogEntry)> {
        let entry = LogEntry::from_row(row).ok()?;
        self.is_author(user, &entry).then_some((row.id, entry))
    }

    /// Starts the admin command in a request.
    pub(crate) fn handle_admin_command(
        &mut self,
        now: Now,
        request_id: RequestId,
        request: Stanza,
        effects: &mut Effects,
    ) {
        if !self.lifecycle.exists() {
            effects.reply(request_id, CommandReply::NotFound);
            return;
        }
        let command = AdminCommand::from_stanza(&request);
        if let Some(payload) =
            command.as_ref().and_then(|command| self.execute_at_once(now, command, effects))
        {
            effects.reply(request_id, CommandReply::Response(request.result_reply(Some(&payload))));
            return;
        }
        let planned = command.and_then(|command| self.plan_admin_task(command));
        let has_capacity =
            self.queries.count(|room_query| matches!(room_query, RoomQuery::AdminTask(_))) < PENDING_MAX;
        if !has_capacity {
            effects.reply(request_id, CommandReply::Failed);
            return;
        }
        let Some((user, action, queries)) = planned else {
            effects.reply(request_id, CommandReply::Failed);
            return;
        };
        self.queries.query(
            RoomQuery::AdminTask(Box::new(RoomAdminTask { request_id, request, user, action })),
            queries,
            effects,
        );
    }

    /// Executes a command that needs no store query, and returns its response.
    fn execute_at_once(
        &mut self,
        now: Now,
        command: &AdminCommand,
        effects: &mut Effects,
    ) -> Option<Element> {
        match command {
            AdminCommand::OccupantId(user) => {
                let user = BareJid::parse(user).ok()?;
                Some(response_payload(&self.occupant_id_key.occupant_id(&user).to_string()))
            }
            AdminCommand::Mute { person, mute: Some(mute) } => {
                let is_muted = self.mute(now, &BareJid::parse(person).ok()?, mute.clone(), effects);
                Some(response_payload(&is_muted))
            }
            AdminCommand::Mute { person, mute: None } => {
                self.unmute(now, &BareJid::parse(person).ok()?, effects);
                Some(response_payload(&true))
            }
            _ => None,
        }
    }

    /// Messages that are not archived cannot be found by their author. They only matter at the end of the log, which
    /// is read whole.
    fn plan_admin_task(&self, command: AdminCommand) -> Option<(BareJid, RoomAdminAction, Vec<StoreQuery>)> {
        match command {
            AdminCommand::Trace(trace) => {
                let user = BareJid::parse(&trace.peer).ok()?;
                let end = StoreQuery::LogBefore { before: None, limit: super::log::LOAD_BATCH_SIZE };
                let queries = vec![trace.query(&user), end];
                Some((user, RoomAdminAction::Trace(trace), queries))
            }
            AdminCommand::Purge(purge) => {
                let user = BareJid::parse(&purge.sender).ok()?;
                let shown =
                    self.oldest_readable().map(|oldest| LogId(oldest.0.saturating_sub(1)).max(purge.start()));
                let shown = shown.filter(|shown| shown.next() < purge.end());
                // The index of authors lacks the messages that Prosody has stored without theirs.
                let is_indexed = shown.is_none() && !self.occupant_id_key.is_from_prosody();
                let author = is_indexed.then_some(&user);
                let query = purge.query(author, shown.unwrap_or(purge.start()));
                Some((user, RoomAdminAction::Purge(purge, shown), vec![query]))
            }
            AdminCommand::Erase(erasure) => {
                let user = BareJid::parse(&erasure.person).ok()?;
                let query = erasure.query();
                Some((user, RoomAdminAction::Erase(erasure), vec![query]))
            }
            _ => None,
        }
    }

    /// Continues an admin task with the query results.
    pub(crate) fn resume_admin_task(
        &mut self,
        now: Now,
        task: RoomAdminTask,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let RoomAdminTask { request_id, request, user, action } = task;
        let payload = match (action, query_result) {
            _ if !self.lifecycle.exists() => {
                effects.reply(request_id, CommandReply::NotFound);
                return;
            }
            (RoomAdminAction::Trace(trace), [QueryResult::Log(archived), QueryResult::Log(end)]) => {
                self.trace_view(&trace, &user, archived, end)
            }
            (RoomAdminAction::Purge(purge, shown), [QueryResult::Log(query_result)]) => {
                let older = shown.filter(|shown| *shown > purge.start()).map(|shown| shown.next().0);
                let next = next_position(query_result).or(older);
                response_payload(&PurgeResult {
                    next,
                    ..self.purge(now, &purge, &user, query_result, effects)
                })
            }
            (RoomAdminAction::Erase(erasure), [QueryResult::Log(rows)]) => {
                response_payload(&self.erase_person(now, &erasure, &user, rows, effects))
            }
            _ => {
                effects.reply(request_id, CommandReply::Failed);
                return;
            }
        };
        effects.reply(request_id, CommandReply::Response(request.result_reply(Some(&payload))));
    }

    fn trace_view(
        &self,
        trace: &TraceCommand,
        user: &BareJid,
        archived: &[LogRow],
        end: &[LogRow],
    ) -> Element {
        let event = |(id, LogEntry { at, stanza, .. })| {
            TraceEvent::from_stanza(
                TraceDirection::Received,
                &stanza,
                at,
                Some(id),
                DeliveryState::Done(Some(at)),
            )
        };
        let events = archived.iter().chain(end).filter_map(|row| self.entry_by_author(user, row)).map(event);
        let view =
            TraceView::from_events(trace, events.collect(), archived.len() >= trace.events_max() as usize);
        let room = &self.jid;
        let obstacle = match self.members.effective(user) {
            RoomAffiliation::Outcast => Some(format!("{user} is banned from {room}")),
            _ => self.participants_of(user).is_empty().then(|| format!("{user} is not in {room}")),
        };
        response_payload(&TraceView { obstacle, ..view })
    }

    fn clients_of(&self, user: &BareJid) -> Vec<FullJid> {
        self.occupants.clients().of_user(user).collect()
    }

    /// Replaces the person's messages in a batch by tombstones, and removes the person from the room.
    fn purge(
        &mut self,
        now: Now,
        command: &PurgeCommand,
        user: &BareJid,
        rows: &[LogRow],
        effects: &mut Effects,
    ) -> PurgeResult {
        let predicate =
            |(_, entry): &(LogId, LogEntry)| entry.at >= command.since && is_retractable(&entry.stanza);
        let spam: Vec<_> =
            rows.iter().filter_map(|row| self.entry_by_author(user, row)).filter(predicate).collect();
        let is_sole_owner = self.members.list(RoomAffiliation::Owner).map(|(owner, _)| owner).eq([user]);
        let purge_result =
            PurgeResult { archived: spam.len() as u64, is_sole_owner, ..PurgeResult::default() };
        if command.is_dry {
            return purge_result;
        }
        for (number, (id, entry)) in (0..).zip(spam) {
            if number < command.retractions {
                let message_id = entry.alias.as_deref().map_or_else(|| self.ids.encode(id), str::to_owned);
                let user = self.jid.clone();
                self.apply_moderation(
                    now,
                    id,
                    entry,
                    &ModerationRequest { message_id, user, by: None, reason: None },
                    effects,
                );
            } else {
                let stamp = stentor_entity_core::stanza::xep_0203_delay::timestamp(now.unix);
                self.replace_with_tombstone(now, id, entry, &anonymous_moderation(&stamp), effects);
            }
        }
        if self.subject.as_ref().is_some_and(|subject| subject.at >= command.since) {
            self.erase_subject_by(user, effects);
        }
        self.emit_fact(now, RoomFact::Banned(user), effects);
        for client in self.clients_of(user) {
            self.drop_client(now, &client, &[KICKED], effects);
        }
        purge_result
    }
}
