//! Visits all accounts, rooms, nodes or hosts page by page, and sends them requests. To limit the load, a walk has one page
//! in flight, and pauses for as long as it has worked.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use serde::de::DeserializeOwned;
use stentor_engine::{CommandReply, EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::admin_tasks::purge::has_rows;
use stentor_entity_core::admin_tasks::{AdminCommand, parse_response};
use stentor_entity_core::node_model::address::node_address;
use stentor_entity_core::{Hosts, erasure};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use crate::limits::{WALK_ATTEMPTS_MAX, WALK_FAILURES_MAX, WALK_PAGE_SIZE, WALK_RETRY_DELAY};
use crate::{ControlError, ControlResult, JobContext, members};

/// The kind of entities that a walk visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WalkTarget {
    /// All stored accounts.
    Accounts,
    /// The users that some member has loaded. All who have a session are among them.
    Loaded,
    /// The rooms in the directories.
    Rooms,
    /// The nodes in the directories of the publish-subscribe services.
    Nodes,
    /// The entities of the hosts themselves.
    Hosts,
}

/// A position in the list of all accounts, rooms or hosts.
pub struct EntityWalk<'a> {
    context: &'a JobContext,
    target: WalkTarget,
    /// The only host that it visits.
    scope: Option<&'a str>,
    /// The last host that it has finished.
    host: String,
    /// The number of the current host's services that it has finished.
    finished_services: usize,
    /// The last account, room or node that it has listed.
    after: Option<String>,
    is_finished: bool,
    /// When it returned its last page.
    since: Option<Instant>,
}

impl<'a> EntityWalk<'a> {
    /// A walk through one host, or through all.
    pub fn new(context: &'a JobContext, walk_target: WalkTarget, scope: Option<&'a str>) -> Self {
        Self {
            context,
            target: walk_target,
            scope,
            host: String::new(),
            finished_services: 0,
            after: None,
            is_finished: false,
            since: None,
        }
    }

    /// Skips the hosts up to and including this one.
    pub fn after_host(self, host: &str) -> Self {
        Self { host: host.to_owned(), ..self }
    }

    /// The next page. It may be empty. `None` at the end.
    pub async fn next_page(&mut self) -> ControlResult<Option<Vec<EntityKey>>> {
        if self.is_finished {
            return Ok(None);
        }
        sleep(self.since.map_or(Duration::ZERO, |since| since.elapsed().min(WALK_RETRY_DELAY))).await;
        self.since = Some(Instant::now());
        let page = match self.target {
            WalkTarget::Accounts | WalkTarget::Loaded => self.users().await?,
            WalkTarget::Rooms | WalkTarget::Nodes => self.listed().await?,
            WalkTarget::Hosts => self.hosts(),
        };
        Ok(Some(page))
    }

    async fn users(&mut self) -> ControlResult<Vec<EntityKey>> {
        let administration = &self.context.administration;
        let after = self.after.as_deref().and_then(address);
        let mut attempts = RetryAttempts::default();
        let listed = loop {
            let listed = match self.target {
                WalkTarget::Loaded => members::loaded(administration, after.clone(), WALK_PAGE_SIZE)
                    .await
                    .map(|users| users.iter().map(BareJid::to_string).collect::<Vec<_>>()),
                _ => administration
                    .accounts(self.scope, after.clone(), WALK_PAGE_SIZE)
                    .await
                    .map(|target| target.iter().map(|owner| owner.address.to_string()).collect())
                    .map_err(ControlError::internal),
            };
            match listed {
                Ok(listed) => break listed,
                Err(error) => attempts.wait_or_fail(error).await?,
            }
        };
        self.is_finished = listed.len() < WALK_PAGE_SIZE;
        self.after = listed.last().cloned();
        let is_in_scope =
            |user: &BareJid| user.local().is_some() && self.scope.is_none_or(|scope| scope == user.domain());
        Ok(listed.iter().filter_map(|user| address(user)).filter(is_in_scope).map(EntityKey::User).collect())
    }

    /// The next rooms or nodes in the directories.
    async fn listed(&mut self) -> ControlResult<Vec<EntityKey>> {
        let hosts = self.context.hosts();
        let mut page = Vec::new();
        while page.is_empty() {
            let Some(host) = self.next_host(&hosts) else { break };
            let services: Vec<BareJid> = match self.target {
                WalkTarget::Nodes => {
                    hosts.pubsub_domains(&host).iter().filter_map(|name| address(name)).collect()
                }
                _ => hosts.muc_domain(&host).and_then(address).into_iter().collect(),
            };
            if let Some(service) = services.get(self.finished_services) {
                page = self.read_directory(service).await?;
                self.finished_services += usize::from(self.after.is_none());
            }
            if self.finished_services >= services.len() {
                self.host = host;
                self.finished_services = 0;
                self.after = None;
            }
        }
        self.is_finished = self.next_host(&hosts).is_none();
        Ok(page)
    }

    /// The next page of a service's directory. After the last one, `after` is `None`.
    async fn read_directory(&mut self, service: &BareJid) -> ControlResult<Vec<EntityKey>> {
        let after = self.after.take().map(Into::into);
        let query =
            StoreQuery::Records { collection: erasure::DIRECTORY, after, limit: WALK_PAGE_SIZE as u32 };
        let mut results =
            self.context.read_with_retry(&EntityKey::Service(service.clone()), vec![query]).await?;
        let Some(QueryResult::Records(listed)) = results.pop() else { return Ok(Vec::new()) };
        self.after = listed.get(WALK_PAGE_SIZE - 1).map(|last| last.key.to_string());
        let keys = listed.iter().filter_map(|record| match self.target {
            WalkTarget::Nodes => node_address(service, &record.key).map(EntityKey::Node),
            _ => address(&record.key).map(EntityKey::Room),
        });
        Ok(keys.collect())
    }

    fn hosts(&mut self) -> Vec<EntityKey> {
        let hosts = self.context.hosts();
        let mut page = Vec::new();
        while page.len() < WALK_PAGE_SIZE
            && let Some(host) = self.next_host(&hosts)
        {
            page.extend(address(&host).map(EntityKey::User));
            self.host = host;
        }
        self.is_finished = self.next_host(&hosts).is_none();
        page
    }

    fn next_host(&self, hosts: &Hosts) -> Option<String> {
        if let Some(only) = self.scope {
            return (*only > *self.host).then(|| only.to_owned());
        }
        let listed =
            hosts.domains.configured().map(|served| served.host).filter(|host| *host.domain > *self.host);
        let stored = hosts.domains.stored_after(&self.host).next().map(Arc::as_ref);
        listed.chain(stored).map(|host| &*host.domain).min().map(str::to_owned)
    }
}

fn address(text: &str) -> Option<BareJid> {
    BareJid::parse(text).ok()
}

/// Counts the attempts at one step. A step can fail during a takeover of its owner, or while the store is busy.
#[derive(Default)]
struct RetryAttempts(u32);

impl RetryAttempts {
    /// Waits for the next attempt, or returns the error of the last.
    async fn wait_or_fail(&mut self, error: ControlError) -> ControlResult<()> {
        self.0 += 1;
        if self.0 >= WALK_ATTEMPTS_MAX {
            return Err(error);
        }
        sleep(WALK_RETRY_DELAY).await;
        Ok(())
    }
}

/// Counts and logs an owner that has failed. A walk tolerates a few failures.
///
/// # Errors
/// Too many have failed.
pub fn record_failure(failed: &mut u64, owner: &EntityKey, error: &ControlError) -> ControlResult<()> {
    tracing::warn!(
        owner = %owner.jid(), %error,
        "a command had to skip an account or a room; fix the cause in the error field, and run the \
         command again"
    );
    *failed += 1;
    if *failed < WALK_FAILURES_MAX {
        return Ok(());
    }
    Err(ControlError::internal(format!(
        "gave up after too many accounts or rooms failed ({failed}); repeat the command: {error}"
    )))
}

impl JobContext {
    /// Calls [`Self::read`], and retries if it fails.
    pub async fn read_with_retry(
        &self,
        owner: &EntityKey,
        queries: Vec<StoreQuery>,
    ) -> ControlResult<Vec<QueryResult>> {
        let mut attempts = RetryAttempts::default();
        loop {
            match self.read(owner.clone(), queries.clone()).await {
                Ok(results) => return Ok(results),
                Err(error) => attempts.wait_or_fail(error).await?,
            }
        }
    }

    /// Returns the owners for which the queries find a row in the store.
    pub async fn filter_with_rows(
        &self,
        owners: Vec<EntityKey>,
        queries: &[StoreQuery],
    ) -> ControlResult<Vec<EntityKey>> {
        let results =
            try_join_all(owners.iter().map(|owner| self.read_with_retry(owner, queries.to_vec()))).await?;
        Ok(owners
            .into_iter()
            .zip(results)
            .filter(|(_, rows)| has_rows(rows))
            .map(|(owner, _)| owner)
            .collect())
    }

    /// Sends an admin command to an entity, and returns its response. `None` if the entity does not exist.
    pub async fn run_task<T: DeserializeOwned>(
        &self,
        owner: &EntityKey,
        admin_command: AdminCommand,
    ) -> ControlResult<Option<T>> {
        let mut attempts = RetryAttempts::default();
        loop {
            match self.administration.request(owner.clone(), admin_command.to_command()).await {
                Some(CommandReply::NotFound) => return Ok(None),
                Some(CommandReply::Response(response)) if !response.is_error() => {
                    return parse_response(&response).map(Some).ok_or_else(ControlError::failed);
                }
                _ => {
                    attempts
                        .wait_or_fail(ControlError::internal(format!("{} does not respond", owner.jid())))
                        .await?
                }
            }
        }
    }
}
