//! Finds the private messages and invitations that rooms have passed between a person and other accounts, for a ban or
//! an erasure. It reads the store, and loads no account.
//!
//! An account records the authors of such messages. Those from before format level 8, and imported ones, are recognised by
//! the person's identity in a room that still exists.

use std::collections::{BTreeMap, BTreeSet};

use stentor_engine::{EntityKey, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::ArchiveIds;
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_entity_core::admin_tasks::AdminCommand;
use stentor_entity_core::delivery::SEEN;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::archive::{DeleteArchived, DeletionTarget};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_transfer::ExportCursor;
use stentor_xmpp::{BareJid, Jid, ns};

use crate::limits::ROOM_LOOKUPS_MAX;
use crate::log_pages::LogPages;
use crate::operations::shared::authored_messages::message_page;
use crate::{AdminContext, ControlError, ControlErrorKind, OperationResult};

/// How a person appears in a room. What the room passes on to other accounts does not have the person's own address.
pub(super) struct RoomIdentity {
    /// The id of XEP-0421, and those that an old server has put into the person's messages.
    pub occupant_ids: BTreeSet<String>,
    /// The addresses in the room, `room@service/nickname`, from which the person has written, each with the time of its
    /// last message.
    pub addresses: BTreeMap<String, u64>,
}

/// A person's identities, by the address of the room.
pub(super) type RoomIdentities = BTreeMap<String, RoomIdentity>;

/// The person's identity in each of these rooms that still exists.
pub(super) async fn identities(
    context: &AdminContext,
    rooms: &[EntityKey],
    person: &BareJid,
) -> OperationResult<RoomIdentities> {
    let mut all = RoomIdentities::new();
    for room in rooms {
        let command = AdminCommand::OccupantId(person.to_string());
        let Some(occupant_id) = context.run_task(room, command).await? else { continue };
        let mut occupant_ids = BTreeSet::<String>::from([occupant_id]);
        let mut addresses = BTreeMap::new();
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let (messages, following) = message_page(context, room, person, &cursor).await?;
            for (_, message) in messages {
                if let Some(element) = message.stanza.child("occupant-id", ns::OCCUPANT_ID) {
                    occupant_ids.extend(element.attribute("id").map(str::to_owned));
                }
                if let Some(from) = message.stanza.from()
                    && !from.is_bare()
                {
                    let last = addresses.entry(from.to_string()).or_insert(message.at);
                    *last = message.at.max(*last);
                }
            }
            next = following;
        }
        all.insert(room.jid().to_string(), RoomIdentity { occupant_ids, addresses });
    }
    Ok(all)
}

/// The search for what rooms have passed between a person and other accounts.
pub(super) struct RelayedSearch<'a> {
    pub person: &'a BareJid,
    pub identities: &'a RoomIdentities,
}

/// An entry of an account's log whose other side is a room of the person, or a nickname in it.
pub(super) struct RoomChatEntry {
    /// Its archive id.
    pub id: String,
    pub entry: LogEntry,
    /// True if it is not settled.
    pub is_waiting: bool,
}

/// The check whether an account may have received a message from one of some rooms. It takes one query, whereas the log
/// takes one for each room.
pub(super) struct RoomProbe<'a> {
    rooms: &'a BTreeSet<String>,
    /// The number of senders from which an account may have forgotten a room.
    senders_max: usize,
}

impl<'a> RoomProbe<'a> {
    pub(super) fn new(context: &AdminContext, rooms: &'a BTreeSet<String>) -> Self {
        // An account forgets rooms only beyond this limit. Erasures may have taken some senders away since.
        Self { rooms, senders_max: context.hosts().limits.preloaded_rooms_max * 3 / 4 }
    }

    /// The query for an account's senders. `None` if there are no rooms.
    pub(super) fn query(&self) -> Option<StoreQuery> {
        let query = StoreQuery::Records { collection: SEEN, after: None, limit: self.senders_max as u32 };
        (!self.rooms.is_empty()).then_some(query)
    }

    /// True if the account's log has to be read, judging by the results of [`Self::query`]. An account does not remember
    /// the senders of imported messages.
    pub(super) fn is_positive(&self, results: &[QueryResult], is_imported: bool) -> bool {
        let [QueryResult::Records(senders)] = results else { return false };
        is_imported
            || senders.len() >= self.senders_max
            || senders.iter().any(|sender| self.rooms.contains(&*sender.key))
    }
}

/// Reads an account's messages with these rooms, and with the rooms of these records. The newest comes first.
pub(super) async fn read_room_chats(
    context: &AdminContext,
    account: &EntityKey,
    rooms: &BTreeSet<String>,
    authors: &[RelayedAuthor],
) -> OperationResult<Vec<RoomChatEntry>> {
    let queries = vec![ArchiveIds::query(account), StoreQuery::LogOpen { limit: ROWS_MAX }];
    let results = context.read_with_retry(account, queries).await?;
    let [QueryResult::Record(key), QueryResult::Log(waiting)] = &results[..] else {
        return Err(ControlError::failed());
    };
    let ids = ArchiveIds::from_record(key.as_ref());
    let mut rooms = rooms.clone();
    for record in authors {
        rooms.extend(record.from.split('/').next().map(str::to_owned));
    }
    let mut entries = BTreeMap::new();
    let mut add_rows = |rows: &[LogRow], is_waiting: bool| {
        for row in rows {
            if let Ok(entry) = LogEntry::from_row(row)
                && entry.peer().is_some_and(|peer| rooms.contains(peer.bare()))
            {
                // The old id of an imported offline message leads to nothing, unless that is archived.
                let id = ids.own_id(row.id);
                entries.entry(row.id).or_insert(RoomChatEntry { id, entry, is_waiting });
            }
        }
    };
    add_rows(waiting, true);
    for contact in room_contacts(rooms.iter()) {
        let mut pages = LogPages::new(context, account, contact);
        while let Some(rows) = pages.next_page().await? {
            add_rows(&rows, false);
        }
    }
    Ok(entries.into_values().rev().collect())
}

impl RelayedSearch<'_> {
    /// True if the account has received the entry, and the person has written it.
    pub(super) fn is_by_person(&self, entry: &LogEntry) -> bool {
        if !matches!(entry.direction, EntryDirection::In(_)) || entry.stanza.is_error() {
            return false;
        }
        if let Some(author) = &entry.relayed_author {
            return author == self.person;
        }
        let Some(from) = entry.stanza.from() else { return false };
        if from.is_bare() {
            return self.is_invitation_of_person(entry);
        }
        let Some(identity) = self.identities.get(from.bare()) else { return false };
        match entry.stanza.child("occupant-id", ns::OCCUPANT_ID) {
            Some(element) => element.attribute("id").is_some_and(|id| identity.occupant_ids.contains(id)),
            // An old server without occupant ids has left only the nickname.
            None => {
                let last_use = identity.addresses.get(from.as_str());
                entry.alias.is_some() && last_use.is_some_and(|last_use| entry.at <= *last_use)
            }
        }
    }

    /// True for a mediated invitation or decline (XEP-0045 7.8.2) that names the person as its sender or its recipient.
    pub(super) fn is_invitation_of_person(&self, entry: &LogEntry) -> bool {
        let Some(x) = entry.stanza.child("x", ns::MUC_USER) else { return false };
        let identity = entry.peer().and_then(|room| self.identities.get(room.bare()));
        let is_person = |address: &str| {
            identity.is_some_and(|identity| identity.addresses.contains_key(address))
                || Jid::parse(address).is_ok_and(|jid| jid.bare() == self.person.as_str())
        };
        let mut invitations = x.children().filter(|child| matches!(child.name(), "invite" | "decline"));
        invitations
            .any(|child| child.attribute("from").or_else(|| child.attribute("to")).is_some_and(is_person))
    }
}

/// The contacts under which an account's log has the messages with these rooms. `None` stands for the whole log.
fn room_contacts<'a>(rooms: impl ExactSizeIterator<Item = &'a String>) -> Vec<Option<Box<str>>> {
    if rooms.len() > ROOM_LOOKUPS_MAX {
        return vec![None];
    }
    rooms.filter_map(|room| Jid::parse(room).ok()).map(|room| Some(contact(&room))).collect()
}

/// Deletes these messages from an account.
pub(super) async fn delete_messages(
    context: &AdminContext,
    account: &EntityKey,
    targets: Vec<DeletionTarget>,
) -> OperationResult<()> {
    for target in targets {
        match context.send_request(account.jid(), DeleteArchived { target }).await {
            // The account may have been removed meanwhile.
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}
