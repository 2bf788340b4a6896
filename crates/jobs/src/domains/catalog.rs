//! Reads the catalog of domains from the store. No entity is loaded for that.

use stentor_config::DEFAULT_PROFILE;
use stentor_engine::{Flaw, Key, LogId, LogRow, MemberId, Query, Record, Rows};
use stentor_entities::catalog::{self, Change, DOMAINS, RULES, SALT};
use stentor_entities::{DomainRecord, Domains, RemovalStep, Rules, State};
use stentor_runtime::Administration;
use stentor_store::{Fault, LaneId, Question, Shared, Store};
use tokio::sync::oneshot;

use crate::limits::{CATALOG_CHANGES_PAGE, CATALOG_PAGE};
use crate::{Answer, ControlError};

/// What the catalog has after a position.
#[derive(Debug, Default)]
pub struct Changes {
    /// The last change that is included.
    pub position: LogId,
    /// The records, in the order in which they have to be applied.
    pub domains: Vec<DomainRecord>,
    /// See [`Change::salt`]. `None` if it has not changed.
    pub salt: Option<u64>,
    /// The rules of hosts, in the order in which they have to be applied.
    rules: Vec<Rules>,
    /// True if no other rules exist.
    has_all_rules: bool,
}

/// The whole catalog.
///
/// # Errors
/// [`crate::ControlErrorKind::Unavailable`] if the store did not answer. Otherwise the catalog cannot be read.
pub async fn read_all(store: &Store) -> Answer<Changes> {
    let all = records(store).await?;
    if all.position == LogId(0) { Ok(all) } else { follow(store, all).await }
}

/// The changes after a position.
pub(super) async fn read_after(store: &Store, position: LogId) -> Answer<Changes> {
    follow(store, Changes { position, ..Changes::default() }).await
}

/// Adds the rest of the log. If that has a gap, all records are read instead.
async fn follow(store: &Store, mut changes: Changes) -> Answer<Changes> {
    loop {
        let log = Query::LogAfter { after: changes.position, limit: CATALOG_CHANGES_PAGE };
        let rows = read(store, catalog::key(), vec![Query::Tail, log]).await?;
        let [Rows::Tail(tail), Rows::Log(entries)] = &rows[..] else { return Err(unavailable()) };
        if *tail <= changes.position {
            return Ok(changes);
        }
        if entries.is_empty() || !changes.add(entries) {
            changes = records(store).await?;
        }
        if *tail <= changes.position {
            return Ok(changes);
        }
    }
}

impl Changes {
    /// Gives a table the rules.
    pub fn apply_rules(&self, table: &mut Domains) {
        let earlier = table.all_rules().filter(|_| self.has_all_rules).map(|rules| Rules::none(&rules.host));
        for rules in earlier.collect::<Vec<_>>().iter().chain(&self.rules) {
            table.set_rules(rules);
        }
    }

    /// Adds entries of the log. False if one is missing, or cannot be read.
    fn add(&mut self, entries: &[LogRow]) -> bool {
        entries.iter().all(|entry| {
            let change = Change::read(&entry.value).ok().filter(|_| entry.id == self.position.next());
            let Some(change) = change else { return false };
            (self.position, self.salt) = (entry.id, change.salt.or(self.salt));
            self.rules.extend(change.rules());
            self.domains.extend(change.domains);
            true
        })
    }
}

/// All records, with the position before the first was read. Later pages may be newer, so the log must follow.
async fn records(store: &Store) -> Answer<Changes> {
    let rows = read(store, catalog::key(), vec![Query::Tail, salt_query()]).await?;
    let [Rows::Tail(position), Rows::Record(salt)] = &rows[..] else { return Err(unavailable()) };
    let salt = catalog::salt_in(salt.as_ref()).map_err(|flaw| unreadable(SALT.1, flaw))?;
    let mut all =
        Changes { position: *position, salt: Some(salt), has_all_rules: true, ..Changes::default() };
    let (mut after, mut has_more) = (None, *position > LogId(0));
    while has_more {
        let page = page(store, catalog::key(), DOMAINS, after, CATALOG_PAGE).await?;
        for record in &page {
            all.domains.push(domain_in(record)?);
        }
        (after, has_more) = (page.last().map(|last| last.key.clone()), page.len() == CATALOG_PAGE as usize);
    }
    let (mut after, mut has_more) = (None, *position > LogId(0));
    while has_more {
        let page = page(store, catalog::key(), RULES, after, CATALOG_PAGE).await?;
        for record in &page {
            match Rules::read(record) {
                Ok(rules) => all.rules.push(rules),
                Err(Flaw::Newer) => return Err(unreadable(&record.key, Flaw::Newer)),
                Err(Flaw::Damaged) => {
                    tracing::error!(
                        host = &*record.key,
                        "the bans and room defaults of a host are damaged; set them again"
                    );
                }
            }
        }
        (after, has_more) = (page.last().map(|last| last.key.clone()), page.len() == CATALOG_PAGE as usize);
    }
    // A removed domain frees its names before another one takes them.
    all.domains.sort_by_key(|record| record.state != State::Removed);
    Ok(all)
}

/// The records of those of these domains that were ever stored, and the position at which they were read.
pub(super) async fn named(store: &Store, domains: &[String]) -> Answer<Changes> {
    let keys = domains.iter().map(|domain| domain.as_str().into()).collect();
    let rows =
        read(store, catalog::key(), vec![Query::Tail, Query::RecordsNamed { collection: DOMAINS, keys }])
            .await?;
    let [Rows::Tail(position), Rows::Records(records)] = &rows[..] else { return Err(unavailable()) };
    let domains = records.iter().map(domain_in).collect::<Result<_, _>>()?;
    Ok(Changes { position: *position, domains, ..Changes::default() })
}

/// A domain whose record is damaged counts as closed. So it is not taken for a remote one, and an operator can open
/// or remove it.
fn domain_in(record: &Record) -> Answer<DomainRecord> {
    match DomainRecord::read(record) {
        Ok(domain) => Ok(domain),
        Err(Flaw::Newer) => Err(unreadable(&record.key, Flaw::Newer)),
        Err(Flaw::Damaged) => {
            tracing::error!(
                domain = &*record.key,
                "the record of a domain is damaged; the domain counts as closed"
            );
            let mut domain = DomainRecord::new(&record.key, DEFAULT_PROFILE, None);
            domain.state = State::Closed;
            Ok(domain)
        }
    }
}

/// The time up to which the uploaded files of a domain belong to a removed one, in milliseconds since 1970 UTC.
pub async fn last_removal(administration: &Administration, domain: &str) -> Answer<Option<u64>> {
    if administration.hosts().domains.host(domain).is_some_and(|it| it.host.profile_name().is_none()) {
        return Ok(None);
    }
    let Some(record) = named(administration.store(), &[domain.to_owned()]).await?.domains.pop() else {
        return Ok(None);
    };
    // This step erases the names of the removed accounts.
    Ok(if record.state == State::Removing(RemovalStep::Services) {
        Some(u64::MAX)
    } else {
        record.removed_at
    })
}

/// The salt, for a process that is about to join the cluster. This blocks.
///
/// # Errors
/// The store did not answer, or the record cannot be read.
pub fn salt(store: &(impl Shared + ?Sized)) -> Result<u64, Fault> {
    // Only a commit needs the lane of a member.
    let reader = store.backend(LaneId { member: MemberId(0), lane: 0 })?.reader();
    match reader.query(&catalog::key(), &[salt_query()]).pop() {
        Some(Rows::Record(record)) => {
            catalog::salt_in(record.as_ref()).map_err(|flaw| Fault::Engine(unreadable(SALT.1, flaw).message))
        }
        Some(Rows::Failed(why)) => Err(Fault::Engine(why)),
        _ => Err(Fault::Engine(unavailable().message)),
    }
}

fn salt_query() -> Query {
    Query::Record { collection: SALT.0, key: SALT.1.into() }
}

/// The word for a state in `stentor domain list`.
pub fn state_name(state: State) -> &'static str {
    match state {
        State::Adding => "adding",
        State::Open => "open",
        State::Closed | State::Removed => "closed",
        State::Removing(_) => "removing",
    }
}

/// A page of an owner's records.
pub(crate) async fn page(
    store: &Store,
    owner: Key,
    collection: stentor_engine::Collection,
    after: Option<Box<str>>,
    limit: u32,
) -> Answer<Vec<Record>> {
    match read(store, owner, vec![Query::Records { collection, after, limit }]).await?.pop() {
        Some(Rows::Records(records)) => Ok(records),
        _ => Err(unavailable()),
    }
}

/// The store's answers. It needs no runtime, which starts only when the domains are known.
pub(crate) async fn read(store: &Store, owner: Key, queries: Vec<Query>) -> Answer<Vec<Rows>> {
    let (answer, answered) = oneshot::channel();
    let reply = Box::new(move |rows: Vec<Rows>| drop(answer.send(rows)));
    store.query(Question { arbiter: u16::MAX, owner, queries, reply }).map_err(|_| unavailable())?;
    let rows = answered.await.map_err(|_| unavailable())?;
    match rows.iter().find_map(|rows| if let Rows::Failed(why) = rows { Some(why) } else { None }) {
        Some(why) => Err(ControlError::unavailable(format!("the store failed: {why}"))),
        None => Ok(rows),
    }
}

fn unavailable() -> ControlError {
    ControlError::unavailable("the store did not answer a question about domains")
}

fn unreadable(record: &str, flaw: Flaw) -> ControlError {
    let why = match flaw {
        Flaw::Newer => "was written by a newer version of Stentor",
        Flaw::Damaged => "is damaged",
    };
    ControlError::fault(format!("the record {record} in the catalog of domains {why}"))
}
