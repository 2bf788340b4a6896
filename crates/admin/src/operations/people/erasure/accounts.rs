//! The other accounts' part of an erasure: their chats with the person, the private messages and invitations that
//! rooms have passed between the two, and the waiting notifications of the person's items. The person's own archive may
//! be incomplete, so each account is probed.

use std::collections::BTreeMap;

use stentor_engine::{EntityKey, LogId, LogRow, QueryResult, StoreQuery};
use stentor_entity_core::ArchiveIds;
use stentor_entity_core::account_model::collection::ROSTER;
use stentor_entity_core::delivery::SEEN;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::archive::{DeleteArchived, DeletionTarget};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::{BareJid, FullJid, Jid, Stanza, ns};

use super::erase_at;
use super::nodes::notified_addresses;
use super::rooms::{RoomIdentities, RoomIdentity, has_later_holder};
use crate::limits::ROOM_LOOKUPS_MAX;
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{AdminContext, Caller, ControlError, ControlErrorKind, OperationResult};

/// Erases the person from the accounts of a host, or of all hosts. Only those that have something are loaded.
pub(super) async fn erase_from_all(
    context: &AdminContext,
    caller: &Caller,
    scope: Option<&str>,
    person: &BareJid,
    identities: &RoomIdentities,
) -> OperationResult<()> {
    let mut partner_probe = correspondence_probe(Some(contact(&person.to_jid())));
    partner_probe.push(StoreQuery::Record { collection: ROSTER, key: person.as_str().into() });
    let room_probe: Vec<StoreQuery> =
        room_contacts(identities).into_iter().flat_map(correspondence_probe).collect();
    let mut walk = EntityWalk::new(context, WalkTarget::Accounts, scope);
    let mut searched = 0;
    while let Some(page) = walk.next_page().await? {
        if !room_probe.is_empty() {
            for account in context.filter_with_rows(page.clone(), &room_probe).await? {
                let targets = find_relayed(context, &account, person, identities).await?;
                if !targets.is_empty() {
                    erase_from(context, &account, person, targets).await?;
                }
            }
        }
        searched += page.len();
        for account in context.filter_with_rows(page.clone(), &partner_probe).await? {
            erase_from(context, &account, person, vec![DeletionTarget::Chat(person.to_string())]).await?;
        }
        for account in context.filter_with_rows(page, &[StoreQuery::LogOpen { limit: 1 }]).await? {
            if !notified_addresses(context, &account, person).await?.is_empty() {
                erase_at(context, &account, person).await?;
            }
        }
        caller.report_progress(format!("searched {searched} accounts"));
    }
    Ok(())
}

/// The queries that find a row if an account may have messages with this address. Without one, any message counts.
fn correspondence_probe(contact: Option<Box<str>>) -> Vec<StoreQuery> {
    // A waiting message that is not archived has no contact, but the account remembers its sender.
    let sender = contact.clone().map(|key| StoreQuery::Record { collection: SEEN, key });
    let last =
        StoreQuery::LogBetween { contact, after: LogId(0), before: LogId::END, is_backward: true, limit: 1 };
    sender.into_iter().chain([last]).collect()
}

/// The contacts under which an account's log has the messages with these rooms. `None` stands for the whole log.
fn room_contacts(identities: &RoomIdentities) -> Vec<Option<Box<str>>> {
    if identities.len() > ROOM_LOOKUPS_MAX {
        return vec![None];
    }
    identities.keys().filter_map(|room| Jid::parse(room).ok()).map(|room| Some(contact(&room))).collect()
}

/// Deletes these messages, and then the account's other records of the person.
async fn erase_from(
    context: &AdminContext,
    account: &EntityKey,
    person: &BareJid,
    targets: Vec<DeletionTarget>,
) -> OperationResult<()> {
    for target in targets {
        match context.send_request(account.jid(), DeleteArchived { target }).await {
            // The account may have been removed meanwhile.
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    erase_at(context, account, person).await
}

/// Finds what rooms have passed between an account and the person.
async fn find_relayed(
    context: &AdminContext,
    account: &EntityKey,
    person: &BareJid,
    identities: &RoomIdentities,
) -> OperationResult<Vec<DeletionTarget>> {
    let queries = vec![ArchiveIds::query(account), StoreQuery::LogOpen { limit: ROWS_MAX }];
    let results = context.read_with_retry(account, queries).await?;
    let [QueryResult::Record(key), QueryResult::Log(waiting)] = &results[..] else {
        return Err(ControlError::failed());
    };
    let mut relayed = RelayedMessages::new(person, identities, ArchiveIds::from_record(key.as_ref()));
    relayed.add_rows(waiting);
    for contact in room_contacts(identities) {
        let mut pages = LogPages::new(context, account, contact);
        while let Some(rows) = pages.next_page().await? {
            relayed.add_rows(&rows);
        }
    }
    relayed.into_targets(context).await
}

/// Collects the entries of an account's log that rooms have passed from or to the person.
struct RelayedMessages<'a> {
    person: &'a BareJid,
    identities: &'a RoomIdentities,
    ids: ArchiveIds,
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
    /// The archive id and the time of each message to the nickname.
    sent: Vec<(String, u64)>,
    /// The archive ids of the messages that have the person's occupant id.
    received: Vec<String>,
    /// True if a message has another occupant id.
    has_other_author: bool,
}

impl<'a> RelayedMessages<'a> {
    fn new(person: &'a BareJid, identities: &'a RoomIdentities, ids: ArchiveIds) -> Self {
        Self { person, identities, ids, invitations: Vec::new(), chats: BTreeMap::new() }
    }

    fn add_rows(&mut self, rows: &[LogRow]) {
        for row in rows {
            let Ok(entry) = LogEntry::from_row(row) else { continue };
            let Some(peer) = entry.peer() else { continue };
            let Some(identity) = self.identities.get(peer.bare()) else { continue };
            if peer.is_bare() {
                if is_invitation_of(&entry.stanza, self.person, identity) {
                    self.invitations.push(self.ids.id_for(row));
                }
                continue;
            }
            let chat = self.chats.entry(peer.to_string()).or_default();
            chat.last_use = chat.last_use.max(identity.addresses.get(peer.as_str()).copied());
            if !matches!(entry.direction, EntryDirection::In(_)) {
                chat.sent.push((self.ids.id_for(row), entry.at));
            } else if let Some(author) = entry.stanza.child("occupant-id", ns::OCCUPANT_ID) {
                if author.attribute("id") == Some(&identity.occupant_id) {
                    chat.received.push(self.ids.id_for(row));
                    chat.last_use = chat.last_use.max(Some(entry.at));
                } else {
                    chat.has_other_author = true;
                }
            }
        }
    }

    /// A chat is deleted whole, unless somebody else has written in it, or may have got its last messages.
    async fn into_targets(self, context: &AdminContext) -> OperationResult<Vec<DeletionTarget>> {
        let mut targets: Vec<_> = self.invitations.into_iter().map(DeletionTarget::Message).collect();
        for (with, chat) in self.chats {
            let (Some(last_use), Ok(address)) = (chat.last_use, FullJid::parse(&with)) else { continue };
            let (earlier, later): (Vec<_>, Vec<_>) =
                chat.sent.into_iter().partition(|(_, at)| *at <= last_use);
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

/// True for a mediated invitation or decline (XEP-0045 7.8.2) from the person, or to the person.
fn is_invitation_of(message: &Stanza, person: &BareJid, identity: &RoomIdentity) -> bool {
    let Some(x) = message.child("x", ns::MUC_USER) else { return false };
    let is_person = |address: &str| {
        identity.addresses.contains_key(address)
            || Jid::parse(address).is_ok_and(|jid| jid.bare() == person.as_str())
    };
    let mut invitations = x.children().filter(|child| matches!(child.name(), "invite" | "decline"));
    invitations.any(|child| child.attribute("from").or_else(|| child.attribute("to")).is_some_and(is_person))
}
