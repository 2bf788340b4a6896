//! Goes through all accounts, rooms or hosts in pages, and asks them. A walk holds nobody up: it has one page under way,
//! and rests as long as it has worked.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use serde::de::DeserializeOwned;
use stentor_engine::{Key, Query, Reply, Rows};
use stentor_entities::chores::{Order, answer_in, purge::has_rows};
use stentor_entities::{Hosts, erasure};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use crate::limits::{WALK_ATTEMPTS_MAX, WALK_FAILURES_MAX, WALK_PAGE, WALK_RETRY_PAUSE};
use crate::{Answer, Context, ControlError, members};

/// What a walk visits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owners {
    /// All stored accounts.
    Accounts,
    /// The users that some member has loaded. All who have a session are among them.
    Loaded,
    /// The rooms in the directories.
    Rooms,
    /// The entities of the hosts themselves.
    Hosts,
}

/// A position in the list of all accounts, rooms or hosts.
pub struct Walk<'a> {
    context: &'a Context,
    owners: Owners,
    /// The only host that it visits.
    scope: Option<&'a str>,
    /// The last host that it has finished.
    host: String,
    /// The last account or room that it has listed.
    after: Option<String>,
    is_over: bool,
    /// When it returned its last page.
    since: Option<Instant>,
}

impl<'a> Walk<'a> {
    /// A walk through one host, or through all.
    pub fn new(context: &'a Context, owners: Owners, scope: Option<&'a str>) -> Self {
        Self { context, owners, scope, host: String::new(), after: None, is_over: false, since: None }
    }

    /// It skips the hosts up to this one.
    pub fn after_host(self, host: &str) -> Self {
        Self { host: host.to_owned(), ..self }
    }

    /// The next page. It may be empty. `None` at the end.
    pub async fn next(&mut self) -> Answer<Option<Vec<Key>>> {
        if self.is_over {
            return Ok(None);
        }
        sleep(self.since.map_or(Duration::ZERO, |since| since.elapsed().min(WALK_RETRY_PAUSE))).await;
        self.since = Some(Instant::now());
        let page = match self.owners {
            Owners::Accounts | Owners::Loaded => self.users().await?,
            Owners::Rooms => self.rooms().await?,
            Owners::Hosts => self.hosts(),
        };
        Ok(Some(page))
    }

    async fn users(&mut self) -> Answer<Vec<Key>> {
        let (administration, after) = (&self.context.administration, self.after.as_deref().and_then(address));
        let mut attempts = Attempts::default();
        let listed = loop {
            let listed = match self.owners {
                Owners::Loaded => members::loaded(administration, after.clone(), WALK_PAGE)
                    .await
                    .map(|users| users.iter().map(BareJid::to_string).collect::<Vec<_>>()),
                _ => administration
                    .accounts(self.scope, after.clone(), WALK_PAGE)
                    .await
                    .map(|owners| owners.iter().map(|owner| owner.address.to_string()).collect())
                    .map_err(ControlError::fault),
            };
            match listed {
                Ok(listed) => break listed,
                Err(error) => attempts.failed(error).await?,
            }
        };
        (self.is_over, self.after) = (listed.len() < WALK_PAGE, listed.last().cloned());
        let is_meant =
            |user: &BareJid| user.local().is_some() && self.scope.is_none_or(|it| it == user.domain());
        Ok(listed.iter().filter_map(|user| address(user)).filter(is_meant).map(Key::User).collect())
    }

    async fn rooms(&mut self) -> Answer<Vec<Key>> {
        let hosts = self.context.hosts();
        let mut rooms = Vec::new();
        while rooms.is_empty() {
            let Some(host) = self.next_host(&hosts) else { break };
            if let Some(service) = hosts.rooms_of(&host).and_then(address) {
                let after = self.after.take().map(Into::into);
                let page = Query::Records { collection: erasure::DIRECTORY, after, limit: WALK_PAGE as u32 };
                if let Some(Rows::Records(listed)) =
                    self.context.rows(&Key::Service(service), vec![page]).await?.pop()
                {
                    rooms.extend(listed.iter().filter_map(|record| address(&record.key)).map(Key::Room));
                    self.after = listed.get(WALK_PAGE - 1).map(|last| last.key.to_string());
                }
            }
            if self.after.is_none() {
                self.host = host;
            }
        }
        self.is_over = self.next_host(&hosts).is_none();
        Ok(rooms)
    }

    fn hosts(&mut self) -> Vec<Key> {
        let hosts = self.context.hosts();
        let mut page = Vec::new();
        while let Some(host) = self.next_host(&hosts).filter(|_| page.len() < WALK_PAGE) {
            page.extend(address(&host).map(Key::User));
            self.host = host;
        }
        self.is_over = self.next_host(&hosts).is_none();
        page
    }

    fn next_host(&self, hosts: &Hosts) -> Option<String> {
        if let Some(only) = self.scope {
            return (*only > *self.host).then(|| only.to_owned());
        }
        let listed =
            hosts.domains.listed().map(|served| served.host).filter(|host| *host.domain > *self.host);
        let stored = hosts.domains.stored_after(&self.host).next().map(Arc::as_ref);
        listed.chain(stored).map(|host| &*host.domain).min().map(str::to_owned)
    }
}

fn address(text: &str) -> Option<BareJid> {
    BareJid::parse(text).ok()
}

/// The attempts at one step. A member may be taking over its owner, or the store may be busy.
#[derive(Default)]
struct Attempts(u32);

impl Attempts {
    /// Waits for the next attempt, or returns the error of the last.
    async fn failed(&mut self, error: ControlError) -> Answer<()> {
        self.0 += 1;
        if self.0 >= WALK_ATTEMPTS_MAX {
            return Err(error);
        }
        sleep(WALK_RETRY_PAUSE).await;
        Ok(())
    }
}

/// Counts an owner that has failed, and names it in the log. A walk goes on without a few.
///
/// # Errors
/// Too many have failed.
pub fn note_failure(failed: &mut u64, owner: &Key, error: &ControlError) -> Answer<()> {
    tracing::warn!(owner = %owner.jid(), %error, "a command had to leave out an account or a room");
    *failed += 1;
    if *failed < WALK_FAILURES_MAX {
        return Ok(());
    }
    Err(ControlError::fault(format!(
        "gave up after {failed} accounts or rooms had failed; repeat the command: {error}"
    )))
}

impl Context {
    /// As [`Self::read`], with several attempts.
    pub async fn rows(&self, owner: &Key, queries: Vec<Query>) -> Answer<Vec<Rows>> {
        let mut attempts = Attempts::default();
        loop {
            match self.read(owner.clone(), queries.clone()).await {
                Ok(rows) => return Ok(rows),
                Err(error) => attempts.failed(error).await?,
            }
        }
    }

    /// Those of these owners for which the store has a row.
    pub async fn having(&self, owners: Vec<Key>, queries: &[Query]) -> Answer<Vec<Key>> {
        let answers = try_join_all(owners.iter().map(|owner| self.rows(owner, queries.to_vec()))).await?;
        Ok(owners
            .into_iter()
            .zip(answers)
            .filter(|(_, rows)| has_rows(rows))
            .map(|(owner, _)| owner)
            .collect())
    }

    /// An entity's answer to an order. `None` if nothing exists at its address.
    pub async fn order<T: DeserializeOwned>(&self, owner: &Key, order: Order) -> Answer<Option<T>> {
        let mut attempts = Attempts::default();
        loop {
            match self.administration.ask(owner.clone(), order.command()).await {
                Some(Reply::NotFound) => return Ok(None),
                Some(Reply::Answer(answer)) if !answer.is_error() => {
                    return answer_in(&answer).map(Some).ok_or_else(ControlError::failed);
                }
                _ => attempts.failed(ControlError::fault(format!("{} does not answer", owner.jid()))).await?,
            }
        }
    }
}
