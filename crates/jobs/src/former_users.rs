//! Finds the names that imported data mentions although they have no account, and gives each its
//! [record](FormerUserRecord). An import reports them as it runs. For the imports of earlier releases, a conversion reads
//! each imported account, room and node.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use stentor_engine::{Collection, EntityKey, FormatChange, QueryResult, StoreQuery, StoredRecord};
use stentor_entity_core::account_model::collection::{ACCOUNT, ROSTER};
use stentor_entity_core::account_model::{
    CREDENTIALS, DormantRights, FormerUserRecord, is_imported_removal, removed_name_query,
};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::node_model::NodeRecord;
use stentor_entity_core::node_model::item::NODES;
use stentor_entity_core::protocol::accounts::RecordFormerUser;
use stentor_entity_core::registry::RegistryRequest;
use stentor_entity_core::room_model::collection::AFFILIATIONS;
use stentor_entity_core::state::stored::ROWS_MAX;
use stentor_entity_core::transfer::{export_page, export_queries, import_state_query};
use stentor_transfer::{ExportCursor, TransferRecord};
use stentor_xmpp::{BareJid, Jid, is_guest};

use crate::limits::{CONCURRENT_AUTHORS_MAX, WALK_PAGE_SIZE};
use crate::log_pages::LogPages;
use crate::walk::{EntityWalk, WalkTarget};
use crate::{ControlError, ControlResult, JobContext};

/// The prefix of a registry record for each host whose rooms have imported messages without their authors' addresses.
const UNKNOWN_AUTHORS: &str = "unknown-authors";

/// The people whom an imported account, room or node mentions.
#[derive(Debug, Default)]
pub struct MentionedPeople {
    /// The people who have an affiliation, a subscription or a roster item.
    pub grantees: BTreeSet<BareJid>,
    /// The authors of its messages or items. A room stands for an unknown one.
    pub authors: BTreeSet<BareJid>,
}

fn bare_address(text: &str) -> Option<BareJid> {
    Jid::parse(text).ok().map(Jid::into_bare)
}

impl JobContext {
    /// True if this address is a name that can have an account here.
    pub fn is_account_name(&self, address: &BareJid) -> bool {
        address.local().is_some() && self.hosts().get(address.domain()).is_some()
    }

    /// True if this name is recorded as that of a former user, and has no account.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn has_dormant_rights(&self, name: &BareJid) -> ControlResult<bool> {
        if !self.is_account_name(name) {
            return Ok(false);
        }
        let record = self.read_record(&EntityKey::User(name.clone()), FormerUserRecord::query()).await?;
        Ok(matches!(FormerUserRecord::decode(record.as_ref()), Some(FormerUserRecord::Dormant(_))))
    }

    /// Records the authors of imported messages or items of a room or a node, for their exports.
    ///
    /// # Errors
    /// The store or an account has not responded.
    pub async fn add_imported_authors(
        &self,
        address: &BareJid,
        authors: BTreeSet<BareJid>,
    ) -> ControlResult<()> {
        let written_in = BTreeSet::from([address.to_string()]);
        if !self.administration.level().allows(FormatChange::FormerUsers) {
            return self
                .add_authorship(authors.into_iter().map(|author| (author, written_in.clone())).collect())
                .await;
        }
        if authors.contains(address) {
            self.record_unknown_authors(address).await?;
        }
        let rights = DormantRights { written_in, ..DormantRights::default() };
        let add = |author: BareJid| {
            let request = RecordFormerUser { rights: rights.clone(), is_taken: false };
            async move {
                if !self.is_account_name(&author) || is_guest(&author) {
                    return Ok(());
                }
                self.send_request(&author, request).await
            }
        };
        stream::iter(authors).map(Ok).try_for_each_concurrent(CONCURRENT_AUTHORS_MAX, add).await
    }

    async fn record_unknown_authors(&self, room: &BareJid) -> ControlResult<()> {
        let name = format!("{UNKNOWN_AUTHORS} {}", self.hosts().host_of_source(room.domain()));
        if self.registry_record::<serde_json::Value>(&name).await?.is_none() {
            self.update_registry(RegistryRequest::Write(vec![(name, Some(r#"{"v":1}"#.to_owned()))])).await?;
        }
        Ok(())
    }

    /// The hosts whose rooms may have imported messages without their authors' addresses.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn hosts_with_unknown_authors(&self) -> ControlResult<Vec<String>> {
        let mut hosts: Vec<String> = Vec::new();
        loop {
            let after = hosts.last().map_or("", String::as_str);
            let page = self.registry_records(UNKNOWN_AUTHORS, after, WALK_PAGE_SIZE).await?;
            hosts.extend(page.iter().filter_map(|record| Some(record.key.split_once(' ')?.1.to_owned())));
            if page.len() < WALK_PAGE_SIZE {
                return Ok(hosts);
            }
        }
    }

    /// Reads the imported accounts, rooms and nodes of a host, and records the former users whom they mention.
    ///
    /// # Errors
    /// The store or an account has not responded.
    pub async fn search_former_users(&self, host: &str) -> ControlResult<()> {
        for target in [WalkTarget::Accounts, WalkTarget::Rooms, WalkTarget::Nodes] {
            let mut walk = EntityWalk::new(self, target, Some(host));
            while let Some(page) = walk.next_page().await? {
                let mut by_name = BTreeMap::<BareJid, DormantRights>::new();
                for entity in self.filter_imported(page).await? {
                    let address = entity.jid();
                    let mentioned = self.people_mentioned_in(&entity).await?;
                    if mentioned.authors.contains(address) {
                        self.record_unknown_authors(address).await?;
                    }
                    for name in mentioned.grantees {
                        by_name.entry(name).or_default().grantors.insert(address.to_string());
                    }
                    for name in mentioned.authors {
                        by_name.entry(name).or_default().written_in.insert(address.to_string());
                    }
                }
                let record = |(name, rights)| self.record_if_former(name, rights);
                stream::iter(by_name).map(Ok).try_for_each_concurrent(CONCURRENT_AUTHORS_MAX, record).await?;
            }
        }
        Ok(())
    }

    /// An account that was removed here has ended its rights itself, so a later grant is meant for its successor.
    async fn record_if_former(&self, name: BareJid, rights: DormantRights) -> ControlResult<()> {
        if !self.is_account_name(&name) || is_guest(&name) {
            return Ok(());
        }
        let credentials = StoreQuery::Record { collection: ACCOUNT, key: CREDENTIALS.into() };
        if self.read_record(&EntityKey::User(name.clone()), credentials).await?.is_some() {
            // An earlier release may have imported the account after the room.
            if rights.written_in.is_empty() {
                return Ok(());
            }
            return self.add_authorship([(name, rights.written_in)].into()).await;
        }
        let removal = removed_name_query(name.local().unwrap_or_default());
        let removal = self.read_record(&EntityKey::User(name.to_domain()), removal).await?;
        if removal.is_some_and(|record| !is_imported_removal(&record)) {
            return Ok(());
        }
        self.send_request(&name, RecordFormerUser { rights, is_taken: false }).await
    }

    /// Returns those of these accounts, rooms or nodes that an import has created.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn filter_imported(&self, entities: Vec<EntityKey>) -> ControlResult<Vec<EntityKey>> {
        let states = entities.iter().map(|entity| self.read_record(entity, import_state_query(entity)));
        let states = try_join_all(states).await?;
        Ok(entities.into_iter().zip(states).filter_map(|(entity, state)| state.and(Some(entity))).collect())
    }

    /// Reads an imported account, room or node. An account's messages are not read.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn people_mentioned_in(&self, entity: &EntityKey) -> ControlResult<MentionedPeople> {
        let mut people = MentionedPeople::default();
        match entity {
            EntityKey::User(_) => {
                let contacts = self.read_collection(entity, ROSTER).await?;
                people.grantees.extend(contacts.iter().filter_map(|record| bare_address(&record.key)));
                for record in self.read_collection(entity, NODES).await? {
                    let Some(node) = NodeRecord::parse(&record.value) else { continue };
                    let holders = node.affiliations().map(|(who, _)| who).chain(node.subscribers());
                    people.grantees.extend(holders.filter_map(bare_address));
                }
            }
            EntityKey::Room(_) => {
                let affiliations = self.read_collection(entity, AFFILIATIONS).await?;
                people.grantees.extend(affiliations.iter().filter_map(|record| bare_address(&record.key)));
                let mut pages = LogPages::new(self, entity, None);
                while let Some(rows) = pages.next_page().await? {
                    for entry in rows.iter().filter_map(|row| LogEntry::from_row(row).ok()) {
                        if let (EntryDirection::Groupchat(author), Some(_)) = (entry.direction, entry.alias) {
                            people.authors.insert(author);
                        }
                    }
                }
            }
            _ => self.add_people_of_node(entity, &mut people).await?,
        }
        Ok(people)
    }

    async fn add_people_of_node(&self, node: &EntityKey, people: &mut MentionedPeople) -> ControlResult<()> {
        let kinds = self.hosts().kinds;
        let mut next = Some(ExportCursor::default());
        while let Some(cursor) = next {
            let results = self.read_with_retry(node, export_queries(kinds, node, &cursor)).await?;
            let page = export_page(kinds, node, &cursor, &results).ok_or_else(ControlError::failed)?;
            for (_, record) in page.pieces {
                match record {
                    TransferRecord::Affiliation { jid, .. } | TransferRecord::Subscription { jid, .. } => {
                        people.grantees.extend(bare_address(&jid));
                    }
                    TransferRecord::Item(item) => {
                        people.authors.extend(item.publisher.as_deref().and_then(bare_address))
                    }
                    _ => {}
                }
            }
            next = page.next;
        }
        Ok(())
    }

    /// Runs a query for a single record.
    ///
    /// # Errors
    /// The store has not responded.
    pub async fn read_record(
        &self,
        owner: &EntityKey,
        query: StoreQuery,
    ) -> ControlResult<Option<StoredRecord>> {
        match self.read_with_retry(owner, vec![query]).await?.pop() {
            Some(QueryResult::Record(record)) => Ok(record),
            _ => Err(ControlError::failed()),
        }
    }

    async fn read_collection(
        &self,
        owner: &EntityKey,
        collection: Collection,
    ) -> ControlResult<Vec<StoredRecord>> {
        let query = StoreQuery::Records { collection, after: None, limit: ROWS_MAX };
        match self.read_with_retry(owner, vec![query]).await?.pop() {
            Some(QueryResult::Records(records)) => Ok(records),
            _ => Err(ControlError::failed()),
        }
    }
}
