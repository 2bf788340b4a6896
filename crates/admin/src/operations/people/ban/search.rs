//! Searches all rooms and accounts for what banned senders have sent, in one pass for any number of senders.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::ROSTER;
use stentor_entity_core::account_model::relayed_authors::RelayedAuthor;
use stentor_entity_core::admin_tasks::purge::PurgeResult;
use stentor_entity_core::delivery::SEEN;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::protocol::archive::DeletionTarget;
use stentor_entity_core::room_model::SUBSCRIBER_PREFIX;
use stentor_entity_core::room_model::collection::{AFFILIATIONS, OCCUPANTS, ROOM};
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_entity_core::transfer::import_state_query;
use stentor_xmpp::BareJid;

use super::purge::{BannedSenders, record_keys, visit_log};
use super::{PurgeMode, RemovedData, SenderPurge};
use crate::OperationResult;
use crate::limits::SENDER_PROBES_MAX;
use crate::operations::people::relayed_messages::{
    RelayedSearch, RoomChatEntry, RoomIdentities, RoomProbe, delete_messages, identities, read_room_chats,
};
use crate::walk::{EntityWalk, WalkTarget, record_failure};

impl SenderPurge<'_> {
    /// Removes what the senders have sent. Returns the rooms whose only owner is one of them.
    pub(in crate::operations) async fn search(
        &self,
        senders: &BannedSenders,
        removed: &mut RemovedData,
    ) -> OperationResult<Vec<BareJid>> {
        let mut search = SenderSearch::new(self, senders);
        // Rooms come first, since more people see those messages.
        let owned = search.purge_rooms(removed).await?;
        search.purge_accounts(removed).await?;
        Ok(owned)
    }
}

struct SenderSearch<'a> {
    purge: &'a SenderPurge<'a>,
    senders: &'a BannedSenders,
    /// The domains of the senders that are single addresses.
    domains: BTreeSet<BareJid>,
    /// The earliest time of any sender.
    since: u64,
    /// The identities of each person in the rooms that were searched.
    identities: BTreeMap<BareJid, RoomIdentities>,
    /// The addresses of those rooms.
    rooms: BTreeSet<String>,
}

impl<'a> SenderSearch<'a> {
    fn new(purge: &'a SenderPurge<'a>, senders: &'a BannedSenders) -> Self {
        let people = senders.keys().filter(|sender| sender.local().is_some());
        Self {
            purge,
            senders,
            domains: people.map(BareJid::to_domain).collect(),
            since: senders.values().copied().min().unwrap_or(0),
            identities: BTreeMap::new(),
            rooms: BTreeSet::new(),
        }
    }

    /// The time from which a person's messages are removed. `None` if neither the person nor their domain is banned.
    fn since_of(&self, person: &BareJid) -> Option<u64> {
        [person.clone(), person.to_domain()]
            .iter()
            .filter_map(|sender| self.senders.get(sender).copied())
            .min()
    }

    async fn purge_rooms(&mut self, removed: &mut RemovedData) -> OperationResult<Vec<BareJid>> {
        let mut walk = EntityWalk::new(self.purge.context, WalkTarget::Rooms, self.purge.scope);
        let mut owned = Vec::new();
        let mut searched = 0;
        while let Some(page) = walk.next_page().await? {
            let results = join_all(page.iter().map(|room| self.purge_room(room))).await;
            for (room, result) in page.iter().zip(results) {
                match result {
                    Ok((purged, found)) => {
                        removed.record_purge(room, purged);
                        if purged.is_sole_owner {
                            owned.push(room.jid().clone());
                        }
                        for (person, identity) in found {
                            self.rooms.extend(identity.keys().cloned());
                            self.identities.entry(person).or_default().extend(identity);
                        }
                    }
                    Err(error) => record_failure(&mut removed.failed, room, &error)?,
                }
            }
            searched += page.len();
            self.purge.caller.report_progress(format!("searched {searched} rooms"));
        }
        Ok(owned)
    }

    /// Removes the senders' messages from a room. Also returns their identities there.
    async fn purge_room(
        &self,
        room: &EntityKey,
    ) -> OperationResult<(PurgeResult, Vec<(BareJid, RoomIdentities)>)> {
        let people = self.senders_in(room).await?;
        let mut found = Vec::new();
        for person in people.keys() {
            found.push((
                person.clone(),
                identities(self.purge.context, std::slice::from_ref(room), person).await?,
            ));
        }
        Ok((self.purge.purge_place(room, &people).await?, found))
    }

    async fn purge_accounts(&self, removed: &mut RemovedData) -> OperationResult<()> {
        let mut walk = EntityWalk::new(self.purge.context, WalkTarget::Accounts, self.purge.scope);
        let mut searched = 0;
        while let Some(page) = walk.next_page().await? {
            let results = join_all(page.iter().map(|account| self.purge_account(account))).await;
            for (account, result) in page.iter().zip(results) {
                match result {
                    Ok(purged) => removed.record_purge(account, purged),
                    Err(error) => record_failure(&mut removed.failed, account, &error)?,
                }
            }
            searched += page.len();
            self.purge.caller.report_progress(format!("searched {searched} accounts"));
        }
        Ok(())
    }

    /// Removes what the senders have sent to an account, directly or through rooms.
    async fn purge_account(&self, account: &EntityKey) -> OperationResult<PurgeResult> {
        let mut all = self.purge.purge_place(account, &self.senders_in(account).await?).await?;
        let mut targets = Vec::new();
        for RoomChatEntry { id, entry, is_waiting } in self.room_chats(account).await? {
            let Some(author) = self.banned_author(&entry) else { continue };
            if self.purge.is_lifted(author).await? {
                continue;
            }
            targets.push(DeletionTarget::Message(id));
            // A room sends a private message once for each client.
            if entry.duplicate_of.is_none() {
                all.waiting += u64::from(is_waiting);
                all.archived += u64::from(!is_waiting);
            }
        }
        if self.purge.mode != PurgeMode::DryRun {
            delete_messages(self.purge.context, account, targets).await?;
        }
        Ok(all)
    }

    /// The senders of which a room or an account may have something. For a room, these are single addresses.
    ///
    /// A few addresses are looked up one by one. For a list or a domain, this reads whom the place knows.
    async fn senders_in(&self, place: &EntityKey) -> OperationResult<BannedSenders> {
        if self.senders.len() <= SENDER_PROBES_MAX
            && self.senders.keys().all(|sender| sender.local().is_some())
        {
            return self.purge.probe(place, self.senders.clone()).await;
        }
        let is_room = matches!(place, EntityKey::Room(_));
        let (known, is_imported) = self.known_addresses(place).await?;
        let mut found = BannedSenders::new();
        if is_room && is_imported {
            // Only an occupant id identifies the author of some imported messages.
            let mut people = self.senders.clone();
            people.retain(|sender, _| sender.local().is_some());
            found = self.purge.probe(place, people).await?;
        }
        for address in known {
            if is_room && address.local().is_some() {
                found.extend(self.since_of(&address).map(|since| (address, since)));
            } else if !is_room {
                // The purge of a domain includes its addresses.
                let sender =
                    [address.to_domain(), address].into_iter().find(|one| self.senders.contains_key(one));
                found.extend(sender.and_then(|sender| Some((sender.clone(), self.since_of(&sender)?))));
            }
        }
        Ok(found)
    }

    /// The addresses and domains that a room or an account knows, which include each sender that has reached it. Also
    /// returns whether it was imported.
    async fn known_addresses(&self, place: &EntityKey) -> OperationResult<(BTreeSet<BareJid>, bool)> {
        let context = self.purge.context;
        let is_room = matches!(place, EntityKey::Room(_));
        let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
        let mut queries = vec![all(SEEN)];
        queries.extend(if is_room {
            vec![all(AFFILIATIONS), all(OCCUPANTS), all(ROOM)]
        } else {
            vec![all(ROSTER)]
        });
        queries.push(import_state_query(place));
        let mut results = context.read_with_retry(place, queries).await?;
        let is_imported = matches!(results.pop(), Some(QueryResult::Record(Some(_))));
        let mut known = BTreeSet::new();
        if is_room && let Some(QueryResult::Records(records)) = results.pop() {
            let subscribers = records.iter().filter_map(|record| record.key.strip_prefix(SUBSCRIBER_PREFIX));
            known.extend(subscribers.filter_map(|subscriber| BareJid::parse(subscriber).ok()));
        }
        known.extend(record_keys(&results));
        let hosts = context.hosts();
        let forgets = |domain: &str| hosts.get(domain).is_some_and(|host| !host.keep);
        // The records name only the domain of a remote sender, and nobody for imported messages or from a host that keeps
        // none. A room also forgets the earliest of very many senders.
        let is_unnamed = |domain: &BareJid| {
            known.contains(domain) || forgets(domain.as_str()) || is_room && hosts.serves(domain.as_str())
        };
        let needs_log = is_imported
            || forgets(hosts.host_of_source(place.jid().domain()))
            || self.domains.iter().any(is_unnamed)
            || is_room
                && known
                    .iter()
                    .any(|address| address.local().is_none() && self.senders.contains_key(address));
        if needs_log {
            visit_log(context, place, self.since, |entry| match entry.direction {
                EntryDirection::Groupchat(author) => known.extend([author]),
                _ => known.extend(entry.peer().map(|peer| peer.to_bare())),
            })
            .await?;
        }
        Ok((known, is_imported))
    }

    /// An account's messages with the rooms through which a sender may have written to it.
    async fn room_chats(&self, account: &EntityKey) -> OperationResult<Vec<RoomChatEntry>> {
        let context = self.purge.context;
        let room_probe = RoomProbe::new(context, &self.rooms);
        let mut queries = Vec::from_iter(room_probe.query());
        queries.extend([import_state_query(account), RelayedAuthor::query_all(ROWS_MAX)]);
        let mut results = context.read_with_retry(account, queries).await?;
        let mut authors = results.pop().as_ref().map(RelayedAuthor::read).unwrap_or_default();
        authors.retain(|record| {
            BareJid::parse(&record.author).is_ok_and(|author| self.since_of(&author).is_some())
        });
        let is_imported = matches!(results.pop(), Some(QueryResult::Record(Some(_))));
        if authors.is_empty() && !room_probe.is_positive(&results, is_imported) {
            return Ok(Vec::new());
        }
        read_room_chats(context, account, &self.rooms, &authors).await
    }

    /// The banned person for whom a room has passed on this message, if it is within their time.
    fn banned_author<'e>(&'e self, entry: &'e LogEntry) -> Option<&'e BareJid> {
        let no_identities = RoomIdentities::new();
        let is_author = |person: &&BareJid| {
            let identities = self.identities.get(*person).unwrap_or(&no_identities);
            self.since_of(person).is_some_and(|since| entry.at >= since)
                && RelayedSearch { person, identities }.is_by_person(entry)
        };
        match &entry.relayed_author {
            Some(author) => Some(author).filter(is_author),
            None => self.identities.keys().chain(self.senders.keys()).find(is_author),
        }
    }
}
