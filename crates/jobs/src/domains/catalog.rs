//! Reads the catalog of domains from the store. No entity is loaded for that.

use stentor_config::DEFAULT_PROFILE;
use stentor_engine::{
    ClusterMemberId, DecodeError, EntityKey, LogId, LogRow, QueryResult, StoreQuery, StoredRecord,
};
use stentor_entity_core::catalog::{self, CatalogChange, DOMAINS, RULES, SALT};
use stentor_entity_core::{DomainRecord, DomainState, DomainTable, HostRules, RemovalStep};
use stentor_runtime::RuntimeHandle;
use stentor_store::{LaneId, QueryRequest, SharedStore, Store, StoreError};
use tokio::sync::oneshot;

use crate::limits::{CATALOG_CHANGES_PAGE_SIZE, CATALOG_PAGE_SIZE};
use crate::{ControlError, ControlResult};

/// The changes of the catalog after a log position.
#[derive(Debug, Default)]
pub struct CatalogChanges {
    /// The last change that is included.
    pub position: LogId,
    /// The records, in the order in which they have to be applied.
    pub domains: Vec<DomainRecord>,
    /// See [`CatalogChange::salt`]. `None` if it has not changed.
    pub salt: Option<u64>,
    /// The rules of hosts, in the order in which they have to be applied.
    rules: Vec<HostRules>,
    /// True if no other rules exist.
    has_all_rules: bool,
}

/// The whole catalog.
///
/// # Errors
/// [`crate::ControlErrorKind::Unavailable`] if the store did not respond. Otherwise the catalog cannot be read.
pub async fn read_all(store: &Store) -> ControlResult<CatalogChanges> {
    let all = records(store).await?;
    if all.position == LogId(0) { Ok(all) } else { read_log_tail(store, all).await }
}

/// The changes after a position.
pub(super) async fn read_after(store: &Store, position: LogId) -> ControlResult<CatalogChanges> {
    read_log_tail(store, CatalogChanges { position, ..CatalogChanges::default() }).await
}

/// Adds the rest of the log. If that has a gap, all records are read instead.
async fn read_log_tail(store: &Store, mut changes: CatalogChanges) -> ControlResult<CatalogChanges> {
    loop {
        let log = StoreQuery::LogAfter { after: changes.position, limit: CATALOG_CHANGES_PAGE_SIZE };
        let query_result = read(store, catalog::key(), vec![StoreQuery::Tail, log]).await?;
        let [QueryResult::Tail(tail), QueryResult::Log(entries)] = &query_result[..] else {
            return Err(unavailable());
        };
        if *tail <= changes.position {
            return Ok(changes);
        }
        if entries.is_empty() || !changes.append_log_entries(entries) {
            changes = records(store).await?;
        }
        if *tail <= changes.position {
            return Ok(changes);
        }
    }
}

impl CatalogChanges {
    /// Applies the rules to a table. If they are the complete set, the table's earlier rules are cleared first.
    pub fn apply_rules(&self, table: &mut DomainTable) {
        if self.has_all_rules {
            let cleared: Vec<_> = table.all_rules().map(|rules| HostRules::empty(&rules.host)).collect();
            for rules in &cleared {
                table.set_rules(rules);
            }
        }
        for rules in &self.rules {
            table.set_rules(rules);
        }
    }

    /// Adds entries of the log. False if one is missing, or cannot be read.
    fn append_log_entries(&mut self, entries: &[LogRow]) -> bool {
        for entry in entries {
            let Ok(change) = CatalogChange::decode(&entry.value) else { return false };
            if entry.id != self.position.next() {
                return false;
            }
            self.position = entry.id;
            self.salt = change.salt.or(self.salt);
            self.rules.extend(change.rules());
            self.domains.extend(change.domains);
        }
        true
    }
}

/// All records, with the position before the first was read. Later pages may be newer, so the log must follow.
async fn records(store: &Store) -> ControlResult<CatalogChanges> {
    let query_result = read(store, catalog::key(), vec![StoreQuery::Tail, salt_query()]).await?;
    let [QueryResult::Tail(position), QueryResult::Record(salt)] = &query_result[..] else {
        return Err(unavailable());
    };
    let salt = catalog::decode_salt(salt.as_ref()).map_err(|error| unreadable(SALT.1, error))?;
    let mut all = CatalogChanges {
        position: *position,
        salt: Some(salt),
        has_all_rules: true,
        ..CatalogChanges::default()
    };
    let mut after = None;
    let mut has_more = *position > LogId(0);
    while has_more {
        let page = page(store, catalog::key(), DOMAINS, after, CATALOG_PAGE_SIZE).await?;
        for record in &page {
            all.domains.push(decode_domain(record)?);
        }
        after = page.last().map(|last| last.key.clone());
        has_more = page.len() == CATALOG_PAGE_SIZE as usize;
    }
    let mut after = None;
    let mut has_more = *position > LogId(0);
    while has_more {
        let page = page(store, catalog::key(), RULES, after, CATALOG_PAGE_SIZE).await?;
        for record in &page {
            match HostRules::decode(record) {
                Ok(rules) => all.rules.push(rules),
                Err(DecodeError::NewerVersion) => {
                    return Err(unreadable(&record.key, DecodeError::NewerVersion));
                }
                Err(DecodeError::Corrupt) => {
                    tracing::error!(
                        host = &*record.key,
                        "the bans and room defaults of a host are damaged; set them again"
                    );
                }
            }
        }
        after = page.last().map(|last| last.key.clone());
        has_more = page.len() == CATALOG_PAGE_SIZE as usize;
    }
    // A removed domain frees its names before another one takes them.
    all.domains.sort_by_key(|record| record.state != DomainState::Removed);
    Ok(all)
}

/// Reads the records of these domains, if they were ever stored, and the position at which they were read.
pub(super) async fn read_domains(store: &Store, domains: &[String]) -> ControlResult<CatalogChanges> {
    let keys = domains.iter().map(|domain| domain.as_str().into()).collect();
    let query_result = read(
        store,
        catalog::key(),
        vec![StoreQuery::Tail, StoreQuery::RecordsByKey { collection: DOMAINS, keys }],
    )
    .await?;
    let [QueryResult::Tail(position), QueryResult::Records(records)] = &query_result[..] else {
        return Err(unavailable());
    };
    let domains = records.iter().map(decode_domain).collect::<Result<_, _>>()?;
    Ok(CatalogChanges { position: *position, domains, ..CatalogChanges::default() })
}

/// A domain whose record is damaged counts as closed. So it is not taken for a remote one, and an operator can open
/// or remove it.
fn decode_domain(record: &StoredRecord) -> ControlResult<DomainRecord> {
    match DomainRecord::decode(record) {
        Ok(domain) => Ok(domain),
        Err(DecodeError::NewerVersion) => Err(unreadable(&record.key, DecodeError::NewerVersion)),
        Err(DecodeError::Corrupt) => {
            tracing::error!(
                domain = &*record.key,
                "the record of a domain is damaged; the domain is treated as closed. Restore it from a \
                 backup"
            );
            let mut domain = DomainRecord::new(&record.key, DEFAULT_PROFILE, None);
            domain.state = DomainState::Closed;
            Ok(domain)
        }
    }
}

/// The time up to which the uploaded files of a domain belong to a removed one, in milliseconds since 1970 UTC. That
/// also holds if the name is now a host of the configuration.
pub async fn last_removal(runtime_handle: &RuntimeHandle, domain: &str) -> ControlResult<Option<u64>> {
    let Some(record) = read_domains(runtime_handle.store(), &[domain.to_owned()]).await?.domains.pop() else {
        return Ok(None);
    };
    // This step erases the names of the removed accounts.
    Ok(if record.state == DomainState::Removing(RemovalStep::Services) {
        Some(u64::MAX)
    } else {
        record.removed_at
    })
}

/// The salt, for a process that is about to join the cluster. This blocks.
///
/// # Errors
/// The store did not respond, or the record cannot be read.
pub fn salt(store: &(impl SharedStore + ?Sized)) -> Result<u64, StoreError> {
    // Only a commit needs the lane of a member.
    let reader = store.backend(LaneId { member: ClusterMemberId(0), lane: 0 })?.reader();
    match reader.query(&catalog::key(), &[salt_query()]).pop() {
        Some(QueryResult::Record(record)) => catalog::decode_salt(record.as_ref())
            .map_err(|error| StoreError::Engine(unreadable(SALT.1, error).to_string())),
        Some(QueryResult::Failed(why)) => Err(StoreError::Engine(why)),
        _ => Err(StoreError::Engine(unavailable().to_string())),
    }
}

fn salt_query() -> StoreQuery {
    StoreQuery::Record { collection: SALT.0, key: SALT.1.into() }
}

/// The word for a state in `stentor domain list`.
pub fn state_name(state: DomainState) -> &'static str {
    match state {
        DomainState::Adding => "adding",
        DomainState::Open => "open",
        DomainState::Closed | DomainState::Removed => "closed",
        DomainState::Removing(_) => "removing",
    }
}

/// A page of an owner's records.
pub(crate) async fn page(
    store: &Store,
    owner: EntityKey,
    collection: stentor_engine::Collection,
    after: Option<Box<str>>,
    limit: u32,
) -> ControlResult<Vec<StoredRecord>> {
    match read(store, owner, vec![StoreQuery::Records { collection, after, limit }]).await?.pop() {
        Some(QueryResult::Records(records)) => Ok(records),
        _ => Err(unavailable()),
    }
}

/// Runs queries directly on the store. It does not need the runtime, which starts only when the domains are known.
pub async fn read(
    store: &Store,
    owner: EntityKey,
    queries: Vec<StoreQuery>,
) -> ControlResult<Vec<QueryResult>> {
    let (sender, receiver) = oneshot::channel();
    let reply = Box::new(move |query_result: Vec<QueryResult>| drop(sender.send(query_result)));
    store.query(QueryRequest { arbiter: u16::MAX, owner, queries, reply }).map_err(|_| unavailable())?;
    let query_result = receiver.await.map_err(|_| unavailable())?;
    match query_result
        .iter()
        .find_map(|query_result| if let QueryResult::Failed(why) = query_result { Some(why) } else { None })
    {
        Some(why) => Err(ControlError::unavailable(format!(
            "the store failed: {why}. Check the disk or the database, and try again"
        ))),
        None => Ok(query_result),
    }
}

fn unavailable() -> ControlError {
    ControlError::unavailable("the store did not respond to a domain query; try again")
}

fn unreadable(record: &str, error: DecodeError) -> ControlError {
    let why = match error {
        DecodeError::NewerVersion => "was written by a newer version of Stentor; upgrade this server",
        DecodeError::Corrupt => "is damaged; run `stentor store check`, and restore a backup",
    };
    ControlError::internal(format!("the record {record} in the domain catalog {why}"))
}
