//! Finishes changes of domains in the background, also those whose command, or whose member, has ended.
//!
//! The member that owns the catalog's slot opens added domains, and erases removed ones. It does no harm if two members
//! believe so for a while. With nothing to finish, the worker reads the store only when the members change.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use stentor_engine::{MemberId, Table};
use stentor_entities::{State, catalog};
use tokio::sync::watch;

use super::Keeper;
use crate::job::Job;
use crate::limits::{DOMAIN_WORK_PAUSE, DOMAINS_AT_ONCE_MAX};
use crate::{Answer, Context, ControlError, ControlErrorKind};

/// The job that follows the catalog. At the member in charge, it also opens and erases domains.
struct Worker<'a> {
    keeper: &'a Keeper,
    tables: Option<watch::Receiver<Arc<Table>>>,
    /// The members at the beginning of the last round.
    members: Option<Members>,
}

impl Context {
    pub(crate) async fn keep_domains(&self) {
        let tables = self.keeper.member.as_ref().map(|member| member.cluster.tables());
        let worker = Worker { keeper: &self.keeper, tables, members: None };
        self.run("domains", Some(catalog::ADDRESS), worker).await;
    }
}

impl Worker<'_> {
    async fn work(&mut self, is_in_charge: bool) -> Answer<Duration> {
        let keeper = self.keeper;
        self.members = self.tables.as_mut().map(|tables| members_in(&tables.borrow_and_update()));
        keeper.catch_up().await?;
        if keeper.is_unannounced.swap(false, Ordering::SeqCst) {
            keeper.unannounced().announce().await?;
        }
        let is_agreed = match keeper.agree().await {
            Err(error) if error.kind == ControlErrorKind::Conflict => false,
            agreed => agreed.map(|()| true)?,
        };
        let passing: Vec<_> = keeper.administration.hosts().domains.passing().cloned().collect();
        if is_in_charge && !passing.is_empty() {
            let standings = keeper.ask_members().await?;
            let added = passing.iter().filter(|host| host.state == State::Adding);
            let added: Vec<_> = added.map(|host| host.domain.to_string()).collect();
            let mut opened = Ok(());
            for domains in added.chunks(DOMAINS_AT_ONCE_MAX) {
                opened = opened.and(keeper.open_added(domains, &standings).await);
            }
            for host in &passing {
                keeper.erase(host).await?;
            }
            opened?;
        }
        let is_done = is_agreed && keeper.administration.hosts().domains.passing().next().is_none();
        Ok(if is_done { Duration::MAX } else { DOMAIN_WORK_PAUSE })
    }
}

impl Job for Worker<'_> {
    async fn round(&mut self) -> Answer<Duration> {
        self.work(true).await
    }

    async fn stand_by(&mut self) -> Answer<Duration> {
        self.work(false).await
    }

    fn failed(&self, error: &ControlError, is_first: bool) -> Duration {
        if is_first {
            tracing::warn!(%error, "could not finish a change of domains; trying again");
        }
        DOMAIN_WORK_PAUSE
    }

    /// A member that has died may have told nobody of its last change. So a change of the members ends the pause too.
    async fn woken(&mut self) {
        let changed = async {
            let (tables, before) = self.tables.as_mut().zip(self.members.take())?;
            tables.wait_for(|table| members_in(table) != before).await.ok().map(drop)
        };
        tokio::select! {
            () = self.keeper.work.notified() => {}
            Some(()) = changed => {}
        }
    }
}

/// The members, and the owner of the catalog's slot.
type Members = (Vec<MemberId>, Option<MemberId>);

fn members_in(table: &Table) -> Members {
    (table.members().keys().copied().collect(), table.owner(catalog::key().slot()).member)
}
