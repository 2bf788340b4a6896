//! Ends the sessions of users whom their provider has disabled. Each member does so for the accounts that it serves,
//! so the cost grows with the number of users who are online. An outage ends no session.

use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_logins::{JwtProvider, LoginProvider, LoginTrace, ProviderUserStatus};
use stentor_xmpp::{BareJid, is_guest};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::login::token_expiry_cutoff;
use super::{LimitedProvider, ProviderOutcome, ProviderRegistry, ProviderScope};
use crate::job::Job;
use crate::limits::{
    ALL_DISABLED_MIN, CONCURRENT_RECHECKS_MAX, RECHECK_FAILURES_MAX, RECHECK_LISTING_TTL, RECHECK_PAGE_SIZE,
};
use crate::{ControlError, ControlResult, JobContext};

/// The job that rechecks the users of one provider.
struct RecheckJob {
    context: JobContext,
    owner: ProviderScope,
    limited: Arc<LimitedProvider>,
    /// The beginning of the next round.
    due: Instant,
}

impl JobContext {
    /// Keeps a job running for each provider. A reload begins new rounds.
    pub(crate) async fn recheck_logins(&self) {
        let mut tables = self.providers.table.subscribe();
        let start = |(provider_scope, provider): (&ProviderScope, &Arc<LimitedProvider>)| {
            let context = self.clone();
            let name = format!("logins of {}", provider_scope.name());
            let provider_scope = provider_scope.clone();
            let provider = Arc::clone(provider);
            let job = RecheckJob {
                context: self.clone(),
                owner: provider_scope,
                limited: provider,
                due: Instant::now(),
            };
            async move { context.run_job(&name, None, job).await }
        };
        loop {
            let _running: JoinSet<()> = tables.borrow_and_update().0.iter().map(start).collect();
            // The sender exists as long as the context.
            let _ = tables.changed().await;
        }
    }
}

impl ProviderRegistry {
    /// The loaded accounts of a provider. They include all that have a session here. Providers that are due together
    /// share one listing.
    async fn loaded_accounts(&self, provider_scope: &ProviderScope) -> Vec<BareJid> {
        let mut listing = self.listing.lock().await;
        let (listed, found) = &mut *listing;
        if listed.elapsed() > RECHECK_LISTING_TTL || !found.contains_key(provider_scope) {
            *found = self
                .table
                .borrow()
                .0
                .keys()
                .map(|provider_scope| (provider_scope.clone(), Vec::new()))
                .collect();
            let hosts = self.administration.hosts();
            let mut after = None;
            let mut has_more = true;
            while has_more {
                let page = self.administration.loaded_users(after, RECHECK_PAGE_SIZE).await;
                after = page.last().cloned();
                has_more = page.len() == RECHECK_PAGE_SIZE;
                for jid in page.into_iter().filter(|jid| jid.local().is_some() && !is_guest(jid)) {
                    let provider_scope =
                        hosts.domains.host(jid.domain()).map(|served| ProviderScope::from_host(served.host));
                    if let Some(accounts) =
                        provider_scope.and_then(|provider_scope| found.get_mut(&provider_scope))
                    {
                        accounts.push(jid);
                    }
                }
            }
            *listed = Instant::now();
        }
        found.remove(provider_scope).unwrap_or_default()
    }

    /// True if the account has a session, including one that waits to be resumed, or if it does not respond.
    async fn has_sessions(&self, jid: &BareJid) -> bool {
        match self.administration.request(EntityKey::User(jid.clone()), EntityCommand::ListSessions).await {
            Some(CommandReply::Sessions(sessions)) => !sessions.is_empty(),
            reply => reply != Some(CommandReply::NotFound),
        }
    }

    /// Ends sessions whose token is too old. An issuer cannot be queried about a user, but it gives no new token to a
    /// disabled one.
    async fn end_expired_sessions(&self, jwt: &JwtProvider, accounts: Vec<BareJid>) -> Result<(), String> {
        // While the issuer is down, nobody could get a new token.
        jwt.refresh(&mut LoginTrace::default()).await.map_err(|why| why.0)?;
        let before = token_expiry_cutoff(jwt);
        let expire = |jid: BareJid| async move {
            if self.has_sessions(&jid).await { self.expire_sessions(&jid, before).await } else { Ok(()) }
        };
        let results = stream::iter(accounts).map(expire).buffer_unordered(CONCURRENT_RECHECKS_MAX);
        results.fold(Ok(()), |all, one| async { all.and(one) }).await.map_err(|error| error.to_string())
    }

    /// Queries the status of each account that has a session. Half of the call permits stay free for logins.
    async fn recheck_accounts(
        &self,
        provider: &LimitedProvider,
        accounts: Vec<BareJid>,
    ) -> Result<(), String> {
        let query_status = |jid: BareJid| async move {
            let user = jid.local()?;
            let mut login_trace = LoginTrace::default();
            if !self.has_sessions(&jid).await {
                return None;
            }
            let status = provider.account_status(user, jid.domain(), &mut login_trace).await;
            Some((jid, status))
        };
        let concurrency = (provider.calls_max / 2).clamp(1, CONCURRENT_RECHECKS_MAX);
        let mut responses = stream::iter(accounts).map(query_status).buffer_unordered(concurrency);
        let mut disabled = Vec::new();
        let mut has_enabled = false;
        let mut failures = 0;
        let mut result = Ok(());
        while failures < RECHECK_FAILURES_MAX
            && let Some(response) = responses.next().await
        {
            let Some((jid, status)) = response else { continue };
            failures = if status.is_ok() { 0 } else { failures + 1 };
            match status {
                Ok(ProviderUserStatus::Enabled(person)) => {
                    has_enabled = true;
                    // This notices a name that has passed to another person.
                    result = result
                        .and(self.admit(&jid, &person).await.map(drop).map_err(|error| error.to_string()));
                }
                Ok(ProviderUserStatus::Disabled(reason)) => disabled.push((jid, reason)),
                Ok(ProviderUserStatus::Unknown) => {}
                Err(why) => result = Err(why.0),
            }
        }
        drop(responses);
        if !has_enabled && disabled.len() >= ALL_DISABLED_MIN {
            return Err(format!(
                "the service knows none of the checked users ({}), so it may have lost its data; \
                 check the service",
                disabled.len()
            ));
        }
        for (jid, reason) in disabled {
            result = result.and(self.suspend(&jid, &reason).await.map_err(|error| error.to_string()));
        }
        result
    }
}

impl Job for RecheckJob {
    async fn run_round(&mut self) -> ControlResult<Duration> {
        self.due = Instant::now() + self.limited.recheck_interval;
        let Self { context, owner, limited, due } = &*self;
        let providers = &context.providers;
        let result = match &limited.provider {
            LoginProvider::Ldap(ldap) => super::ldap::sync_domains(context, owner, ldap).await,
            LoginProvider::Jwt(jwt) => {
                providers.end_expired_sessions(jwt, providers.loaded_accounts(owner).await).await
            }
            LoginProvider::Http(_) => {
                providers.recheck_accounts(limited, providers.loaded_accounts(owner).await).await
            }
        };
        providers.record_outcome(if result.is_ok() {
            ProviderOutcome::Rechecked
        } else {
            ProviderOutcome::RecheckFailed
        });
        result.map(|()| *due - Instant::now()).map_err(ControlError::unavailable)
    }

    fn on_failure(&self, error: &ControlError, _: bool) -> Duration {
        let provider = self.owner.name();
        let reason = error.to_string();
        tracing::warn!(
            provider,
            reason,
            "could not check which users a login provider has disabled; retrying at the next interval. \
             Check that the provider is reachable"
        );
        self.due - Instant::now()
    }
}
