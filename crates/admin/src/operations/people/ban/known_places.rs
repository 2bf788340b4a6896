//! Finds the rooms and accounts that have something of a local account, from that account's own records.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::{join_all, try_join_all};
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::collection::{AUTHORSHIP, ROSTER};
use stentor_entity_core::account_model::{ArchiveCoverage, FormerUserRecord};
use stentor_entity_core::delivery::entry::EntryDirection;
use stentor_entity_core::protocol::accounts::ListAccountRooms;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_xmpp::BareJid;

use super::purge::{record_keys, visit_log};
use super::{RemovedData, SenderPurge};
use crate::limits::{CONCURRENT_ACCOUNT_CHANGES_MAX, WALK_PAGE_SIZE};
use crate::walk::record_failure;
use crate::{AdminContext, ControlError, ControlErrorKind, OperationResult};

/// Splits accounts into those whose records lead to all their messages since this time, and the others.
pub(super) async fn partition_by_coverage(
    context: &AdminContext,
    accounts: Vec<BareJid>,
    since: u64,
) -> OperationResult<(Vec<BareJid>, Vec<BareJid>)> {
    let (mut covered, mut uncovered) = (Vec::new(), Vec::new());
    for batch in accounts.chunks(WALK_PAGE_SIZE) {
        let results = try_join_all(batch.iter().map(|account| is_covered(context, account, since))).await?;
        for (account, is_covered) in batch.iter().cloned().zip(results) {
            if is_covered { covered.push(account) } else { uncovered.push(account) }
        }
    }
    Ok((covered, uncovered))
}

async fn is_covered(context: &AdminContext, account: &BareJid, since: u64) -> OperationResult<bool> {
    let queries = vec![ArchiveCoverage::query(), FormerUserRecord::query()];
    let results = context.read_with_retry(&EntityKey::User(account.clone()), queries).await?;
    let [QueryResult::Record(coverage), QueryResult::Record(former_user)] = &results[..] else {
        return Err(ControlError::failed());
    };
    let coverage = coverage.as_ref().and_then(|record| ArchiveCoverage::decode(&record.value));
    // Only others have the messages of a former user of an old server.
    Ok(former_user.is_none() && coverage.is_some_and(|coverage| coverage.since <= since))
}

/// Rooms and accounts, each with the senders that may have reached it.
pub(super) struct KnownPlaces(BTreeMap<EntityKey, Vec<BareJid>>);

impl KnownPlaces {
    /// The places of these accounts within the scope of a purge.
    pub(super) async fn read(
        purge: &SenderPurge<'_>,
        senders: &[BareJid],
        since: u64,
    ) -> OperationResult<Self> {
        let hosts = purge.context.hosts();
        let mut places: BTreeMap<EntityKey, Vec<BareJid>> = BTreeMap::new();
        for batch in senders.chunks(CONCURRENT_ACCOUNT_CHANGES_MAX) {
            let peers =
                try_join_all(batch.iter().map(|sender| peers_of(purge.context, sender, since))).await?;
            for (sender, peers) in batch.iter().zip(peers) {
                for peer in peers {
                    let domain = peer.domain();
                    if peer.local().is_none()
                        || purge.scope.is_some_and(|host| hosts.host_of_source(domain) != host)
                    {
                        continue;
                    }
                    if hosts.is_room_service(domain) {
                        places.entry(EntityKey::Room(peer)).or_default().push(sender.clone());
                    } else if hosts.get(domain).is_some() {
                        places.entry(EntityKey::User(peer)).or_default().push(sender.clone());
                    }
                }
            }
        }
        Ok(Self(places))
    }

    /// Removes what the senders have sent there. Returns the rooms whose only owner is one of them.
    pub(super) async fn purge(
        self,
        purge: &SenderPurge<'_>,
        since: u64,
        removed: &mut RemovedData,
    ) -> OperationResult<Vec<BareJid>> {
        let mut places = Vec::from_iter(self.0);
        // Rooms come first, since more people see those messages.
        places.sort_by_key(|(place, _)| !matches!(place, EntityKey::Room(_)));
        let mut owned = Vec::new();
        for page in places.chunks(WALK_PAGE_SIZE) {
            let results = join_all(page.iter().map(|(place, senders)| async move {
                let candidates = senders.iter().map(|sender| (sender.clone(), since)).collect();
                purge.purge_place(place, &purge.probe(place, candidates).await?).await
            }));
            for ((place, _), result) in page.iter().zip(results.await) {
                match result {
                    Ok(purged) => {
                        removed.record_purge(place, purged);
                        if purged.is_sole_owner {
                            owned.push(place.jid().clone());
                        }
                    }
                    Err(error) => record_failure(&mut removed.failed, place, &error)?,
                }
            }
        }
        Ok(owned)
    }
}

/// The recipients in an account's log, its contacts, and the rooms in which it has written or has a place.
async fn peers_of(
    context: &AdminContext,
    account: &BareJid,
    since: u64,
) -> OperationResult<BTreeSet<BareJid>> {
    let key = EntityKey::User(account.clone());
    let all = |collection| StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
    let mut peers = record_keys(&context.read_with_retry(&key, vec![all(ROSTER), all(AUTHORSHIP)]).await?);
    visit_log(context, &key, since, |entry| {
        if matches!(entry.direction, EntryDirection::Out(_)) {
            peers.extend(entry.peer().map(|peer| peer.to_bare()));
        }
    })
    .await?;
    let mut after = None;
    loop {
        let page = match context.send_request(account, ListAccountRooms { after }).await {
            Err(error) if error.kind == ControlErrorKind::NotFound => return Ok(peers),
            page => page?,
        };
        let rooms = page.addresses.iter().chain(page.subscriptions.keys());
        peers.extend(rooms.filter_map(|room| BareJid::parse(room).ok()));
        after = page.next;
        if after.is_none() {
            return Ok(peers);
        }
    }
}
