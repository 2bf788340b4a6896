//! Deletes one chat or one message from the account's own archive, for a client or an operator. Also deletes
//! the messages that a room withdraws.
//!
//! XEP-0313 has no such request, and that of XEP-0136 is deprecated and needs its collections. Clients therefore send
//! Metronome's `<purge/>`, which was made for these archives and names a chat or a message.

use super::sender_ids;
use crate::user::iq::{HandlerResponse, HandlerResult, IqRequest, RequestOrigin, exclusive, respond_with};
use crate::user::{AccountFact, User};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Effects, LogId, LogRow, Now, QueryResult, StoreQuery, StoreWrite};
use stentor_entity_core::Hosts;
use stentor_entity_core::account_model::collection::STATE;
use stentor_entity_core::archive::aliases;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::archive::{DeleteArchived, DeleteArchivedResponse, DeletionTarget};
use stentor_entity_core::stanza::notification_filter::{corrected_id, retracted_id};
use stentor_entity_core::state::stored::{self, ROWS_MAX};
use stentor_xmpp::{IqType, Jid, Stanza, StanzaCondition, StanzaError};

/// The namespace of a client's request.
pub(super) const PURGE_NS: &str = "http://metronome.im/protocol/mam-purge";
/// The record of [`DeletedRange`] in the collection `state`.
pub(super) const DELETED_RECORD: &str = "deleted";
/// Entries that are read at once.
const BATCH_SIZE: u32 = 100;

/// The first and the last entry that the person has deleted. The person's other clients may still name a deleted
/// message as the position from which they catch up, and must not get an error for that.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct DeletedRange {
    first: u64,
    last: u64,
}

impl DeletedRange {
    pub(super) fn contains(self, id: LogId) -> bool {
        (self.first..=self.last).contains(&id.0)
    }
}

/// A message with its corrections (XEP-0308). Each of them shows the text, so they are deleted together. Some clients
/// name the last correction instead of the original.
///
/// A request for a retraction (XEP-0424) also deletes the retracted message, which would otherwise be shown again. A
/// request for the message leaves its retraction, since the account's other clients may still need that.
struct MessageVersions {
    /// The entry that the request names.
    id: LogId,
    /// True if that entry is a correction or a retraction.
    is_change: bool,
    is_received: bool,
    /// The ids that the sender gave to the versions that are known so far.
    names: BTreeSet<String>,
}

impl MessageVersions {
    fn new(id: LogId, entry: &LogEntry) -> Self {
        let changed = retracted_id(&entry.stanza).or_else(|| corrected_id(&entry.stanza));
        let is_change = changed.is_some();
        Self { id, is_change, is_received: is_received(entry), names: changed.into_iter().collect() }
    }

    fn is_of_author(&self, entry: &LogEntry) -> bool {
        is_received(entry) == self.is_received && !entry.stanza.is_error()
    }

    fn has_any_name(&self, names: &[String]) -> bool {
        names.iter().any(|name| self.names.contains(name))
    }

    /// Takes the next older entry. Returns true if it is a version.
    fn add_older(&mut self, entry: &LogEntry) -> bool {
        let corrected = corrected_id(&entry.stanza);
        let is_version = self.is_of_author(entry)
            && (self.has_any_name(&sender_ids(&entry.stanza)) || self.has_any_name(corrected.as_slice()));
        if is_version {
            self.names.extend(corrected);
        }
        is_version
    }

    /// Takes the next newer entry. Returns true if it is a version.
    fn add_newer(&mut self, id: LogId, entry: &LogEntry) -> bool {
        let names = sender_ids(&entry.stanza);
        let is_version = match corrected_id(&entry.stanza) {
            _ if id == self.id || entry.duplicate_of == Some(self.id) => true,
            _ if !self.is_of_author(entry) => return false,
            Some(corrected) => self.names.contains(&corrected),
            None => self.is_change && entry.duplicate_of.unwrap_or(id) < self.id && self.has_any_name(&names),
        };
        if is_version {
            self.names.extend(names);
        } else if id > self.id {
            // The sender uses an id again, so later corrections are of another message.
            self.names.retain(|name| !names.contains(name));
        }
        is_version
    }
}

fn is_received(entry: &LogEntry) -> bool {
    matches!(entry.direction, EntryDirection::In(_))
}

/// Selects messages by their content.
type MessagePredicate = Box<dyn Fn(&Stanza) -> bool + Send>;

/// Continues after a deletion has succeeded.
type DeletionCallback = Box<dyn FnOnce(&mut User, Now, &mut Effects) + Send>;

/// The entries of a chat that are deleted.
enum DeletionScope {
    All,
    Versions(MessageVersions),
    /// The received messages from exactly the chat's address that match.
    Received(MessagePredicate, DeletionCallback),
}

/// A deletion in progress. It reads a whole chat backward, so that new messages stay. It reads the versions of a
/// message forward from the original, since each can name any earlier one.
struct Deletion {
    /// A bare address includes its resources, except those that the list shows as chats of their own.
    with: Jid,
    selection: DeletionScope,
    deleted: u64,
}

impl Deletion {
    /// The entry in a row, if it belongs to the chat.
    fn parse_entry(&self, row: &LogRow, hosts: &Hosts) -> Option<LogEntry> {
        let entry = LogEntry::from_row(row).ok()?;
        entry.is_in_chat(&self.with, hosts).then_some(entry)
    }

    /// The query for the batch beyond this entry.
    fn batch_query(&self, position: LogId, is_backward: bool) -> StoreQuery {
        let (after, before) = if is_backward { (LogId(0), position) } else { (position, LogId::END) };
        let contact = Some(contact(&self.with));
        StoreQuery::LogBetween { contact, after, before, is_backward, limit: BATCH_SIZE }
    }

    /// Reads backward from `before` to the original of a correction or a retraction, and then deletes from there.
    /// `oldest` is the oldest version so far.
    fn find_original(mut self, before: LogId, mut oldest: LogId) -> HandlerResult {
        Ok(HandlerResponse::Query(
            vec![self.batch_query(before, true)],
            Box::new(move |user, _, results, _| {
                let [QueryResult::Log(rows)] = &results[..] else {
                    return Err(StanzaCondition::InternalServerError.into());
                };
                for row in rows {
                    let Some(entry) = self.parse_entry(row, &user.hosts) else { continue };
                    if let DeletionScope::Versions(message) = &mut self.selection
                        && message.add_older(&entry)
                    {
                        oldest = entry.duplicate_of.unwrap_or(row.id);
                        if corrected_id(&entry.stanza).is_none() {
                            return self.delete_versions(oldest);
                        }
                    }
                }
                match next_position(rows) {
                    Some(before) => self.find_original(before, oldest),
                    None => self.delete_versions(oldest),
                }
            }),
        ))
    }

    fn delete_versions(self, oldest: LogId) -> HandlerResult {
        self.read_batch(LogId(oldest.0.saturating_sub(1)), true)
    }

    /// Reads the batch beyond this entry. The first batch also has the offline messages that are not archived.
    fn read_batch(self, position: LogId, is_first: bool) -> HandlerResult {
        let mut queries = vec![self.batch_query(position, matches!(self.selection, DeletionScope::All))];
        if is_first {
            queries.push(StoreQuery::LogOpen { limit: ROWS_MAX });
        }
        Ok(HandlerResponse::Query(
            queries,
            Box::new(|user, request, results, effects| self.delete_batch(user, request, &results, effects)),
        ))
    }

    fn delete_batch(
        mut self,
        user: &mut User,
        request: &IqRequest<'_>,
        results: &[QueryResult],
        effects: &mut Effects,
    ) -> HandlerResult {
        let (archived, open) = match results {
            [QueryResult::Log(archived)] => (archived, &[][..]),
            [QueryResult::Log(archived), QueryResult::Log(open)] => (archived, &open[..]),
            _ => return Err(StanzaCondition::InternalServerError.into()),
        };
        let parse = |row: &LogRow| Some((row.id, self.parse_entry(row, &user.hosts)?));
        let waiting = open.iter().filter(|row| user.inbox.waiting.contains_key(&row.id));
        let mut entries = BTreeMap::new();
        // A withdrawn message must not be delivered, even if it lies before the part of the archive that is read.
        let is_withdrawal = matches!(self.selection, DeletionScope::Received(..));
        entries.extend(waiting.filter_map(parse).filter(|(_, entry)| is_withdrawal || !entry.is_archived));
        entries.extend(archived.iter().filter_map(parse).filter(|(_, entry)| entry.is_archived));
        match &mut self.selection {
            DeletionScope::All => {}
            DeletionScope::Versions(message) => entries.retain(|id, entry| message.add_newer(*id, entry)),
            DeletionScope::Received(predicate, _) => entries.retain(|_, entry| {
                is_received(entry) && entry.stanza.from() == Some(&self.with) && predicate(&entry.stanza)
            }),
        }
        self.deleted += entries.len() as u64;
        user.delete_entries(request.now, entries, effects);
        if let Some(position) = next_position(archived) {
            return self.read_batch(position, false);
        }
        match self.selection {
            DeletionScope::All => user.emit(request.now, AccountFact::ChatDeleted(&self.with), effects),
            DeletionScope::Versions(_) => {}
            DeletionScope::Received(_, on_done) => on_done(user, request.now, effects),
        }
        respond(request, self.deleted)
    }
}

/// The entry beyond which the next batch begins, unless this batch is the last.
fn next_position(rows: &[LogRow]) -> Option<LogId> {
    if rows.len() == BATCH_SIZE as usize { rows.last().map(|row| row.id) } else { None }
}

/// Handles a client's request.
pub(super) fn handle_purge(user: &mut User, request: &IqRequest<'_>, effects: &mut Effects) -> HandlerResult {
    if request.kind != IqType::Set || request.payload.name() != "purge" {
        return Err(StanzaCondition::BadRequest.into());
    }
    let children: Vec<_> = request.payload.children().collect();
    let target = match children[..] {
        [id] if id.is("id", PURGE_NS) => DeletionTarget::Message(id.text().trim().to_owned()),
        [jid] if jid.is("jid", PURGE_NS) => DeletionTarget::Chat(jid.text().trim().to_owned()),
        _ => {
            let text = "Specify either one chat in <jid/>, or one message in <id/>.";
            return Err(StanzaError::new(StanzaCondition::FeatureNotImplemented).with_text(text));
        }
    };
    begin(user, request.now, target, effects)
}

/// Handles an operator's request.
pub(super) fn handle_operator(
    user: &mut User,
    request: &IqRequest<'_>,
    effects: &mut Effects,
) -> HandlerResult {
    let DeleteArchived { target } = request.decode()?;
    begin(user, request.now, target, effects)
}

/// An operator gets the number of deleted messages. A request for messages that are gone succeeds, so it can be retried.
fn respond(request: &IqRequest<'_>, deleted: u64) -> HandlerResult {
    match request.origin {
        RequestOrigin::Operator => respond_with(&DeleteArchivedResponse { deleted }),
        // Nobody waits for a response.
        RequestOrigin::Server => Ok(HandlerResponse::Deferred),
        _ => Ok(HandlerResponse::Empty),
    }
}

fn begin(user: &mut User, now: Now, target: DeletionTarget, effects: &mut Effects) -> HandlerResult {
    user.emit(now, AccountFact::Deleting, effects);
    // The list of chats must not be counted meanwhile.
    exclusive(|user, _, _| match target {
        DeletionTarget::Chat(with) => {
            let with = Jid::parse(&with).map_err(|_| StanzaCondition::JidMalformed)?;
            Deletion { with, selection: DeletionScope::All, deleted: 0 }.read_batch(LogId::END, true)
        }
        DeletionTarget::Message(id) => match user.ids.decode(&id) {
            Some(id) => delete_message(id),
            None => delete_imported(&id),
        },
    })
}

fn unknown_id() -> StanzaError {
    StanzaError::new(StanzaCondition::ItemNotFound).with_text("The archive has no message with this id.")
}

/// Deletes the message that had this id at its old server.
fn delete_imported(alias: &str) -> HandlerResult {
    if !aliases::is_valid(alias) {
        return Err(unknown_id());
    }
    Ok(HandlerResponse::Query(
        vec![aliases::query(vec![alias.into()])],
        Box::new(|_, _, results, _| {
            let [QueryResult::Records(records)] = &results[..] else { return Err(unknown_id()) };
            delete_message(records.first().and_then(aliases::parse_entry_id).ok_or_else(unknown_id)?)
        }),
    ))
}

fn delete_message(id: LogId) -> HandlerResult {
    Ok(HandlerResponse::Query(
        vec![StoreQuery::LogAfter { after: LogId(id.0.saturating_sub(1)), limit: 1 }],
        Box::new(move |user, request, results, _| {
            let [QueryResult::Log(rows)] = &results[..] else { return Err(unknown_id()) };
            let entry = rows.iter().find(|row| row.id == id).and_then(|row| LogEntry::from_row(row).ok());
            let Some((entry, peer)) = entry.as_ref().and_then(|entry| Some((entry, entry.peer()?))) else {
                return respond(request, 0);
            };
            // A correction can come from another client of its author, but not from another occupant of a room.
            let is_in_room = user.hosts.is_room_service(peer.domain());
            let with = if is_in_room { peer.clone() } else { peer.to_bare().to_jid() };
            let message = MessageVersions::new(id, entry);
            let is_change = message.is_change;
            let deletion = Deletion { with, selection: DeletionScope::Versions(message), deleted: 0 };
            if is_change { deletion.find_original(id, id) } else { deletion.delete_versions(id) }
        }),
    ))
}

impl User {
    /// Deletes the messages from exactly this address that `predicate` selects. Reads only the waiting messages, and
    /// the chat with `sender` after the entry `after`. If the deletion fails, `on_done` is not called.
    pub(crate) fn delete_received(
        &mut self,
        now: Now,
        sender: Jid,
        after: LogId,
        predicate: MessagePredicate,
        on_done: DeletionCallback,
        effects: &mut Effects,
    ) {
        if self.is_removed() {
            return;
        }
        let target = DeletionTarget::Chat(sender.to_string());
        // The request only holds the place in the queue. It is not dispatched.
        let request = DeleteArchived { target }.to_command(&self.jid);
        let deletion =
            Deletion { with: sender, selection: DeletionScope::Received(predicate, on_done), deleted: 0 };
        self.emit(now, AccountFact::Deleting, effects);
        self.run_exclusive_for_server(
            now,
            &request,
            move |_, _, _| deletion.read_batch(after, true),
            effects,
        );
    }

    /// Removes entries from the archive, and from all that still waits for the account's clients. A sent message that
    /// is in flight still reaches its recipient.
    fn delete_entries(&mut self, now: Now, entries: BTreeMap<LogId, LogEntry>, effects: &mut Effects) {
        let Some((first, last)) = entries.keys().next().zip(entries.keys().next_back()) else { return };
        let before =
            self.deleted.as_deref().copied().unwrap_or(DeletedRange { first: first.0, last: last.0 });
        let range = DeletedRange { first: before.first.min(first.0), last: before.last.max(last.0) };
        effects.put(STATE, DELETED_RECORD, stored::encode(&range));
        self.deleted = Some(Box::new(range));
        let ids: BTreeSet<LogId> = entries.keys().copied().collect();
        for (id, mut entry) in entries {
            self.emit(now, AccountFact::Deleted(&entry), effects);
            if let Some(alias) = entry.alias.as_deref() {
                aliases::delete_alias(alias, effects);
            }
            if self.delivery.unarchive(id) {
                entry.is_archived = false;
                effects.write(StoreWrite::Amend { id, value: Some(entry.to_bytes()) });
            }
        }
        self.erase_entries(now, &ids, effects);
    }
}
