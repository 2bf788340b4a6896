//! Finishes changes of domains in the background, also those whose command, or whose member, has ended.
//!
//! The member that owns the catalog's slot opens added domains, and erases removed ones. It does no harm if two members
//! believe so for a while. With nothing to finish, the worker reads the store only when the members change.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use stentor_engine::{MemberId, Table};
use stentor_entities::{State, catalog};
use tokio::sync::watch;
use tokio::time::sleep;

use super::Keeper;
use crate::limits::{DOMAIN_WORK_PAUSE, DOMAINS_AT_ONCE_MAX};
use crate::{ControlError, ControlErrorKind};

impl Keeper {
    /// Runs until the future is dropped.
    pub async fn run(self: Arc<Self>) {
        let mut tables = self.member.as_ref().map(|member| member.cluster.tables());
        let mut has_failed = false;
        loop {
            let members = tables.as_mut().map(|tables| members_in(&tables.borrow_and_update()));
            let round = self.round().await;
            if let Some(error) = round.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(%error, "could not finish a change of domains; trying again");
            }
            has_failed = round.is_err();
            tokio::select! {
                () = self.work.notified() => {}
                () = changed(tables.as_mut().zip(members)) => {}
                () = sleep(DOMAIN_WORK_PAUSE), if round != Ok(true) => {}
            }
        }
    }

    /// Returns true if nothing is left for this member.
    async fn round(&self) -> Result<bool, ControlError> {
        self.catch_up().await?;
        if self.is_unannounced.swap(false, Ordering::SeqCst) {
            self.unannounced().announce().await?;
        }
        let is_agreed = match self.agree().await {
            Err(error) if error.kind == ControlErrorKind::Conflict => false,
            agreed => agreed.map(|()| true)?,
        };
        let passing: Vec<_> = self.administration.hosts().domains.passing().cloned().collect();
        if passing.is_empty() {
            return Ok(is_agreed);
        }
        if !self.is_in_charge().await {
            return Ok(false);
        }
        let standings = self.ask_members().await?;
        let added = passing.iter().filter(|host| host.state == State::Adding);
        let added: Vec<_> = added.map(|host| host.domain.to_string()).collect();
        let mut opened = Ok(());
        for domains in added.chunks(DOMAINS_AT_ONCE_MAX) {
            opened = opened.and(self.open_added(domains, &standings).await);
        }
        for host in &passing {
            self.erase(host).await?;
        }
        opened.map(|()| is_agreed && self.administration.hosts().domains.passing().next().is_none())
    }

    pub(super) async fn is_in_charge(&self) -> bool {
        self.administration.is_in_charge_of(catalog::ADDRESS).await
    }
}

/// The members, and the owner of the catalog's slot.
type Members = (Vec<MemberId>, Option<MemberId>);

fn members_in(table: &Table) -> Members {
    (table.members().keys().copied().collect(), table.owner(catalog::key().slot()).member)
}

/// Resolves when the members differ from these. A member that has died may have told nobody of its last change.
async fn changed(tables: Option<(&mut watch::Receiver<Arc<Table>>, Members)>) {
    if let Some((tables, before)) = tables
        && tables.wait_for(|table| members_in(table) != before).await.is_ok()
    {
        return;
    }
    std::future::pending().await
}
