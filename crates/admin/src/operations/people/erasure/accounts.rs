//! The other accounts' part of an erasure: their chats with the person, the private messages and invitations that
//! rooms have passed between the two, and the waiting notifications of the person's items. The person's own archive may
//! be incomplete, so each account is probed.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use stentor_engine::{EntityKey, LogId, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::ROSTER;
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_entity_core::admin_tasks::purge::has_rows;
use stentor_entity_core::delivery::SEEN;
use stentor_entity_core::delivery::entry::{EntryDirection, contact};
use stentor_entity_core::protocol::archive::DeletionTarget;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_entity_core::transfer::import_state_query;
use stentor_xmpp::{BareJid, FullJid, ns};

use super::erase_at;
use super::nodes::notified_addresses;
use super::rooms::{has_later_holder, senders_to};
use crate::limits::CONCURRENT_ACCOUNT_CHANGES_MAX;
use crate::operations::people::relayed_messages::{
    RelayedSearch, RoomChatEntry, RoomIdentities, RoomProbe, delete_messages, read_room_chats,
};
use crate::operations::shared::imported_people::waiting_peers;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, OperationResult};

/// Erases the person from the accounts of a host, or of all hosts. Only those that have something are loaded.
pub(super) async fn erase_from_all(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    person: &BareJid,
    identities: &RoomIdentities,
) -> OperationResult<()> {
    let rooms: BTreeSet<String> = identities.keys().cloned().collect();
    let room_senders = senders_to(context, &rooms).await?;
    let erasure =
        AccountErasure { context, search: RelayedSearch { person, identities }, rooms, room_senders };
    let mut walk = EntityWalk::new(context, WalkTarget::Accounts, scope);
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        for batch in page.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
            try_join_all(batch.iter().map(|account| erasure.erase(account))).await?;
        }
        searched += page.len();
        caller.report_progress(format!("searched {searched} accounts"));
    }
    Ok(())
}

struct AccountErasure<'a> {
    context: &'a AdminContext,
    search: RelayedSearch<'a>,
    /// The addresses of the person's rooms.
    rooms: BTreeSet<String>,
    /// The addresses of all senders in these rooms. `None` if the list is not known.
    room_senders: Option<BTreeSet<String>>,
}

/// The signs that an account has something of the person.
struct AccountTraces {
    /// True if it has the person as a contact, or a chat with them.
    is_partner: bool,
    /// Its records of what rooms have passed on for the person.
    authors: Vec<RelayedAuthor>,
    /// True if it may have messages with the person's rooms.
    has_room_chats: bool,
    /// True if messages wait in its log, which may be notifications of the person's items.
    has_waiting: bool,
}

impl AccountErasure<'_> {
    /// Reads an account with one request, whose cost does not grow with the number of the person's rooms.
    async fn probe(&self, account: &EntityKey) -> OperationResult<AccountTraces> {
        let person = self.search.person;
        let record = |collection| StoreQuery::Record { collection, key: person.as_str().into() };
        let contact = Some(contact(&person.to_jid()));
        let mut queries = vec![
            // A waiting message that is not archived has no contact, but the account remembers its sender.
            record(SEEN),
            record(ROSTER),
            StoreQuery::LogBetween {
                contact,
                after: LogId(0),
                before: LogId::END,
                is_backward: true,
                limit: 1,
            },
            RelayedAuthor::query(person, ROWS_MAX),
            StoreQuery::LogOpen { limit: 1 },
        ];
        let room_probe = RoomProbe::new(self.context, &self.rooms);
        if let Some(senders) = room_probe.query() {
            queries.extend([import_state_query(account), senders]);
        }
        let results = self.context.read_with_retry(account, queries).await?;
        let Some((partner, [authors, QueryResult::Log(waiting), rest @ ..])) = results.split_at_checked(3)
        else {
            return Err(ControlError::failed());
        };
        let has_waiting = !waiting.is_empty();
        let (is_imported, rooms) = match rest {
            [QueryResult::Record(import), rooms @ ..] => (import.is_some(), rooms),
            // Without rooms, an import matters only for offline messages.
            _ => (
                has_waiting
                    && self.context.read_record(account, import_state_query(account)).await?.is_some(),
                rest,
            ),
        };
        let is_partner = has_rows(partner)
            || has_waiting
                && is_imported
                && waiting_peers(self.context, account).await?.contains(person.as_str());
        let is_sender =
            self.room_senders.as_ref().is_none_or(|senders| senders.contains(account.jid().as_str()));
        let has_room_chats = is_sender || room_probe.is_positive(rooms, is_imported);
        Ok(AccountTraces { is_partner, authors: RelayedAuthor::read(authors), has_room_chats, has_waiting })
    }

    async fn erase(&self, account: &EntityKey) -> OperationResult<()> {
        let traces = self.probe(account).await?;
        let (context, person) = (self.context, self.search.person);
        if traces.has_room_chats || !traces.authors.is_empty() {
            let mut relayed = RelayedMessages::default();
            for entry in read_room_chats(context, account, &self.rooms, &traces.authors).await? {
                relayed.add(&self.search, entry);
            }
            let targets = relayed.into_targets(context).await?;
            if !traces.authors.is_empty() || !targets.is_empty() {
                erase_from(context, account, person, targets).await?;
            }
        }
        if traces.is_partner {
            erase_from(context, account, person, vec![DeletionTarget::Chat(person.to_string())]).await?;
        }
        if traces.has_waiting && !notified_addresses(context, account, person).await?.is_empty() {
            erase_at(context, account, person).await?;
        }
        Ok(())
    }
}

/// Deletes these messages, and then the account's other records of the person.
async fn erase_from(
    context: &AdminContext,
    account: &EntityKey,
    person: &BareJid,
    targets: Vec<DeletionTarget>,
) -> OperationResult<()> {
    delete_messages(context, account, targets).await?;
    erase_at(context, account, person).await
}

/// Collects the entries of an account's log that rooms have passed from or to the person.
#[derive(Default)]
struct RelayedMessages {
    /// The archive ids of the invitations and declines.
    invitations: Vec<String>,
    /// The private chats in the person's rooms, by the occupant's address.
    chats: BTreeMap<String, PrivateChat>,
}

/// The private messages with one nickname. Several people may have had it.
#[derive(Default)]
struct PrivateChat {
    /// When the person last wrote under this nickname, in the room or in this chat. `None` if they never did.
    last_use: Option<u64>,
    /// The archive id and the time of each message to the nickname, and of each imported one from it that has no
    /// occupant id.
    by_nickname: Vec<(String, u64)>,
    /// The archive ids of the messages that the person has written.
    received: Vec<String>,
    /// True if a message has another occupant id.
    has_other_author: bool,
}

impl RelayedMessages {
    fn add(&mut self, search: &RelayedSearch<'_>, RoomChatEntry { id, entry, .. }: RoomChatEntry) {
        let Some(peer) = entry.peer() else { return };
        let is_received = matches!(entry.direction, EntryDirection::In(_));
        if peer.is_bare() {
            if search.is_by_person(&entry) || !is_received && search.is_invitation_of_person(&entry) {
                self.invitations.push(id);
            }
            return;
        }
        let chat = self.chats.entry(peer.to_string()).or_default();
        if let Some(identity) = search.identities.get(peer.bare()) {
            chat.last_use = chat.last_use.max(identity.addresses.get(peer.as_str()).copied());
        }
        if !is_received {
            chat.by_nickname.push((id, entry.at));
        } else if search.is_by_person(&entry) {
            chat.received.push(id);
            chat.last_use = chat.last_use.max(Some(entry.at));
        } else if entry.stanza.has_child("occupant-id", ns::OCCUPANT_ID) {
            chat.has_other_author = true;
        } else if entry.alias.is_some() {
            chat.by_nickname.push((id, entry.at));
        }
    }

    /// A chat is deleted whole, unless somebody else has written in it, or may have got its last messages.
    async fn into_targets(self, context: &AdminContext) -> OperationResult<Vec<DeletionTarget>> {
        let mut targets: Vec<_> = self.invitations.into_iter().map(DeletionTarget::Message).collect();
        for (with, chat) in self.chats {
            let (Some(last_use), Ok(address)) = (chat.last_use, FullJid::parse(&with)) else { continue };
            let (earlier, later): (Vec<_>, Vec<_>) =
                chat.by_nickname.into_iter().partition(|(_, at)| *at <= last_use);
            let mut ids = chat.received;
            if !chat.has_other_author {
                if later.is_empty() || !has_later_holder(context, &address, last_use).await? {
                    targets.push(DeletionTarget::Chat(with));
                    continue;
                }
                ids.extend(earlier.into_iter().map(|(id, _)| id));
            }
            targets.extend(ids.into_iter().map(DeletionTarget::Message));
        }
        Ok(targets)
    }
}
